//! `rushroom demo`: runs the `demo` crate, with the export parser of `rushroom verify` for its smoke test.

use super::verify;
use anyhow::Result;
use std::process::ExitCode;

pub(crate) use ::demo::DemoArgs;

/// The demo's default log filter. A visitor sees no warnings, because the bots' retries during a kill are expected.
pub(super) fn log_filter(args: &DemoArgs) -> &'static str {
    if args.is_interactive() {
        "off,demo=error"
    } else {
        "warn,rtc=error,rtc_ice=error,rtc_dtls=error,webrtc=error,demo::smoke=info"
    }
}

pub(super) async fn run(args: DemoArgs) -> Result<ExitCode> {
    let parse_export: ::demo::ExportParser = |text| {
        let export = verify::read(text)?;
        Ok((export.head, export.events))
    };
    ::demo::run(args, parse_export).await
}

#[cfg(test)]
mod tests {
    use rushroom_config as config;
    use rushroom_config::TomlFile;

    #[test]
    fn every_node_config_is_valid() {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("a \"quoted\" folder");
        let nodes = ::demo::write_configs(&dir, Some(9000), Some(&dir.join("tls"))).unwrap();
        assert_eq!(nodes.len(), 3);
        for node in &nodes {
            let file = TomlFile::parse("node.toml", &std::fs::read_to_string(&node.config_file).unwrap());
            let config = config::read(&[&file]).map_err(|f| format!("{f:?}")).unwrap();
            assert_eq!(
                (
                    config.node_id,
                    config.initial_members().len(),
                    config.demo_enabled,
                    config.auth_guest_sellers
                ),
                (node.id, 3, true, true)
            );
        }
    }
}
