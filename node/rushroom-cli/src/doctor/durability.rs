//! Warns about data that has a single copy, and about a backup that anyone with access to its store can read.

use super::Finding;
use rushroom_app::has_peers;
use rushroom_config::Config;

pub(super) fn check(config: &Config) -> Vec<Finding> {
    let (mut findings, roles) = (Vec::new(), config.node_roles);
    if roles.shard && config.items_store.is_empty() && has_peers(config) {
        findings.push(Finding::warning(
            "item media",
            "this node keeps the only copy of its images and videos, which are unavailable while it is down",
            "set items.store to a bucket or directory that all nodes share",
        ));
    }
    let writes_media = roles.edge && !config.items_store.is_empty();
    let writes_recordings = roles.sfu && config.media_record && config.backup_recordings;
    if !(roles.shard || writes_media || writes_recordings) {
        return findings;
    }
    findings.push(if config.backup_url.is_empty() {
        Finding::warning(
            "backup",
            "continuous backup is off, so a restore loses everything since the last manual backup",
            "set backup.url on all nodes",
        )
    } else if config.backup_recipients.is_empty() {
        Finding::warning(
            "backup",
            "the backup is not encrypted, and holds buyers' addresses and hidden maximum bids",
            "set backup.recipients on all nodes to a public key from `age-keygen`",
        )
    } else {
        Finding::ok("backup", "continuous backup is on, and encrypted")
    });
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use rushroom_config::{Flags, read};

    #[test]
    #[expect(deprecated, reason = "backups are encrypted to X25519 keys")]
    fn each_missing_safeguard_is_named() {
        let key = format!("backup.recipients={}", age::x25519::Identity::generate().to_public());
        let secret = format!("cluster.secret={}", hex::encode(rand::random::<[u8; 32]>()));
        let (join, url, store) = (
            "cluster.join=127.0.0.2:1",
            "backup.url=file:///b",
            "items.store=file:///i",
        );
        for (settings, expected) in [
            (&[][..], &["set backup.url"][..]),
            (&[url], &["set backup.recipients"]),
            (&[url, &key], &[]),
            (&[join, url, &key], &["set items.store"]),
            (&[join, url, &key, store], &[]),
            (&[join, "node.roles=sfu"], &[]),
            (&[join, "node.roles=edge", store], &["set backup.url"]),
        ] {
            let flags: Vec<String> = settings
                .iter()
                .map(ToString::to_string)
                .chain([secret.clone()])
                .collect();
            let findings = check(&read(&[&Flags::parse(&flags)]).unwrap());
            let fixes: Vec<&str> = findings.iter().filter_map(|finding| finding.fix.as_deref()).collect();
            let is_expected = fixes.iter().zip(expected).all(|(fix, start)| fix.starts_with(start));
            assert!(is_expected && fixes.len() == expected.len(), "{settings:?}: {fixes:?}");
        }
    }
}
