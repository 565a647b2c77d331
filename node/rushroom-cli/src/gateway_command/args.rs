//! The flags and variables of `rushroom gateway`. The listeners' variables have the names of MediaMTX.
//!
//! Values are parsed here and not by clap, because a wrong one must exit with `EX_CONFIG`.

use clap::Args;
use gateway::{
    DEFAULT_MAX_STREAMS, DEFAULT_SRT_LATENCY, RtmpsSettings, Settings, SrtSettings, StartError, ToolSettings,
};
use rushroom_app::gateway_role::rtmps_settings;
use rushroom_config::is_service_link;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::net::{Ipv6Addr, SocketAddr, ToSocketAddrs as _};
use std::path::PathBuf;
use std::time::Duration;

/// It has no flag, because other users can read a process's arguments.
pub(super) const SRT_PASSPHRASE: &str = "MTX_PATHDEFAULTS_SRTPUBLISHPASSPHRASE";
const LOG_FILTER: &str = "info,rtc=error,rtc_ice=error,rtc_dtls=error";

#[derive(Args)]
pub(crate) struct GatewayArgs {
    /// The cluster's URL without a path, such as that of its load balancer. Required.
    #[arg(long, env = "RUSHROOM_URL", hide_env_values = true)]
    url: Option<String>,
    /// `false` closes the RTMP and RTMPS listeners.
    #[arg(long, env = "MTX_RTMP", value_name = "BOOL", default_value = "true")]
    rtmp: String,
    /// Listen address for RTMP, as HOST:PORT or :PORT.
    #[arg(long, env = "MTX_RTMPADDRESS", value_name = "ADDRESS", default_value = ":1935")]
    rtmp_address: String,
    /// `no` accepts only RTMP, `strict` only RTMPS, and `optional` both.
    #[arg(long, env = "MTX_RTMPENCRYPTION", value_name = "MODE", default_value = "no")]
    rtmp_encryption: String,
    /// Listen address for RTMPS.
    #[arg(long, env = "MTX_RTMPSADDRESS", value_name = "ADDRESS", default_value = ":1936")]
    rtmps_address: String,
    /// PEM certificate chain for RTMPS. Reloaded every minute.
    #[arg(long, env = "MTX_RTMPSERVERCERT", value_name = "FILE")]
    tls_cert: Option<String>,
    /// PEM private key of that certificate.
    #[arg(long, env = "MTX_RTMPSERVERKEY", value_name = "FILE", hide_env_values = true)]
    tls_key: Option<String>,
    /// `false` closes the SRT listener.
    #[arg(long, env = "MTX_SRT", value_name = "BOOL", default_value = "true")]
    srt: String,
    /// UDP listen address for SRT.
    #[arg(long, env = "MTX_SRTADDRESS", value_name = "ADDRESS", default_value = ":8890")]
    srt_address: String,
    /// How long SRT waits for a retransmission, from 20 to 8000. An encoder may request more.
    #[arg(long, env = "GATEWAY_SRT_LATENCY_MS", value_name = "MS")]
    #[arg(default_value_t = DEFAULT_SRT_LATENCY.as_millis().to_string())]
    srt_latency_ms: String,
    /// The ffmpeg program. Defaults to the one on the PATH.
    #[arg(long, env = "WHIP_FFMPEG", value_name = "PROGRAM")]
    ffmpeg: Option<OsString>,
    /// Cores that all transcoders share. Defaults to half of them; 0 turns transcoding off.
    #[arg(long, env = "GATEWAY_TRANSCODE_CORES", value_name = "N")]
    transcode_cores: Option<String>,
    /// Streams that are transcoded at once. Defaults to one for each of those cores.
    #[arg(long, env = "GATEWAY_TRANSCODE_STREAMS", value_name = "N")]
    transcode_streams: Option<String>,
    /// Add a low simulcast layer for viewers on slow links, while the transcoding budget allows it.
    #[arg(long, env = "GATEWAY_LOW_LAYER", value_name = "BOOL", default_value = "true")]
    low_layer: String,
    /// Maximum streams. One seller may have 8.
    #[arg(long, env = "GATEWAY_MAX_STREAMS", value_name = "N", default_value_t = DEFAULT_MAX_STREAMS.to_string())]
    max_streams: String,
    /// Private listen address for /metrics. Off by default.
    #[arg(long, env = "GATEWAY_METRICS_ADDRESS", value_name = "ADDRESS")]
    metrics_address: Option<String>,
    /// Log filter, in the syntax of telemetry.log.
    #[arg(long, env = "GATEWAY_LOG", value_name = "FILTER", default_value = LOG_FILTER)]
    pub(super) log: String,
    /// Check the settings, ffmpeg, its sandbox and SRT, and exit.
    #[arg(long)]
    pub(super) check: bool,
    /// Kill the gateway when its parent, the process with this id, exits. Used by the demo.
    #[arg(long, value_name = "PID", hide = true)]
    pub(super) die_with: Option<u32>,
}

impl GatewayArgs {
    /// The settings of a listener that is off are not checked.
    pub(super) fn settings(&self, srt_passphrase: OsString) -> Result<Settings, StartError> {
        let encryption = self.rtmp_encryption.as_str();
        let allows_plain = matches!(encryption, "no" | "false" | "optional");
        let allows_tls = matches!(encryption, "optional" | "strict" | "yes" | "true");
        require(
            allows_plain || allows_tls,
            "MTX_RTMPENCRYPTION must be no, optional or strict",
        )?;
        let max_streams = parse_count("GATEWAY_MAX_STREAMS", &self.max_streams)?;
        require(max_streams > 0, "GATEWAY_MAX_STREAMS must be at least 1")?;
        let has_rtmp = parse_switch(&self.rtmp).unwrap_or(true);
        let has_srt = parse_switch(&self.srt).unwrap_or(true);
        let rtmp_addresses = || parse_addresses("MTX_RTMPADDRESS", &self.rtmp_address);
        Ok(Settings {
            cluster_url: parse_cluster_url(self.url.as_deref().unwrap_or_default())?,
            rtmp: (has_rtmp && allows_plain)
                .then(rtmp_addresses)
                .transpose()?
                .unwrap_or_default(),
            rtmps: (has_rtmp && allows_tls).then(|| self.rtmps_listener()).transpose()?,
            srt: has_srt.then(|| self.srt_listener(&srt_passphrase)).transpose()?,
            tools: self.tools()?,
            max_streams,
        })
    }

    pub(super) fn metrics_address(&self) -> Result<Option<SocketAddr>, StartError> {
        let text = self.metrics_address.as_deref().filter(|text| !text.is_empty());
        text.map(|text| parse_address("GATEWAY_METRICS_ADDRESS", text))
            .transpose()
    }

    fn rtmps_listener(&self) -> Result<RtmpsSettings, StartError> {
        let rule = "MTX_RTMPSERVERCERT and MTX_RTMPSERVERKEY must name PEM files";
        let cert = self.tls_cert.as_deref().ok_or_else(|| invalid(rule))?;
        let key = self.tls_key.as_deref().ok_or_else(|| invalid(rule))?;
        let addresses = parse_addresses("MTX_RTMPSADDRESS", &self.rtmps_address)?;
        rtmps_settings(addresses, cert, key).map_err(|error| invalid(&format!("{rule}: {error}")))
    }

    fn srt_listener(&self, passphrase: &OsStr) -> Result<SrtSettings, StartError> {
        let passphrase = passphrase.to_str().filter(|text| matches!(text.len(), 0 | 10..=79));
        let passphrase =
            passphrase.ok_or_else(|| invalid(&format!("{SRT_PASSPHRASE} must have 10 to 79 bytes of UTF-8")))?;
        let latency_ms = parse_count("GATEWAY_SRT_LATENCY_MS", &self.srt_latency_ms)?;
        require(
            (20..=8_000).contains(&latency_ms),
            "GATEWAY_SRT_LATENCY_MS must be between 20 and 8000",
        )?;
        Ok(SrtSettings {
            address: parse_address("MTX_SRTADDRESS", &self.srt_address)?,
            passphrase: (!passphrase.is_empty()).then(|| passphrase.to_owned()),
            latency: Duration::from_millis(latency_ms as u64),
        })
    }

    fn tools(&self) -> Result<ToolSettings, StartError> {
        let ffmpeg = self.ffmpeg.as_deref().filter(|path| !path.is_empty());
        let count = |name: &str, text: Option<&str>| text.map(|text| parse_count(name, text)).transpose();
        Ok(ToolSettings {
            ffmpeg: ffmpeg.map_or_else(|| "ffmpeg".into(), PathBuf::from),
            transcode_cores: count("GATEWAY_TRANSCODE_CORES", self.transcode_cores.as_deref())?,
            transcode_streams: count("GATEWAY_TRANSCODE_STREAMS", self.transcode_streams.as_deref())?,
            low_layer: parse_switch(&self.low_layer)
                .ok_or_else(|| invalid("GATEWAY_LOW_LAYER must be true or false"))?,
        })
    }
}

/// Refuses the variables that look like settings of the gateway and would have no effect.
pub(super) fn refuse_unknown_variables(vars: impl Iterator<Item = (OsString, OsString)>) -> Result<(), StartError> {
    let text = |text: OsString| text.to_string_lossy().into_owned();
    let environment: BTreeMap<String, String> = vars.map(|(name, value)| (text(name), text(value))).collect();
    let command = GatewayArgs::augment_args(clap::Command::new("gateway"));
    let is_known = |name: &str| {
        name == SRT_PASSPHRASE
            || command
                .get_arguments()
                .any(|flag| flag.get_env() == Some(OsStr::new(name)))
    };
    let unknown: Vec<&str> = environment
        .keys()
        .map(String::as_str)
        .filter(|name| name.starts_with("MTX_") || *name == "FFPROBE")
        .filter(|name| !is_known(name) && !is_service_link(name, &environment))
        .collect();
    require(
        unknown.is_empty(),
        &format!(
            "{}: unknown setting (CHANGELOG.md lists the removed ones)",
            unknown.join(", ")
        ),
    )
}

fn invalid(message: &str) -> StartError {
    StartError::Invalid(message.to_owned())
}

fn require(holds: bool, rule: &str) -> Result<(), StartError> {
    if holds { Ok(()) } else { Err(invalid(rule)) }
}

fn parse_switch(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "yes" | "true" => Some(true),
        "no" | "false" => Some(false),
        _ => None,
    }
}

fn parse_count(name: &str, text: &str) -> Result<usize, StartError> {
    text.parse()
        .map_err(|_| invalid(&format!("{name} must be a whole number, not {text:?}")))
}

fn parse_cluster_url(text: &str) -> Result<String, StartError> {
    let url = text.strip_suffix('/').unwrap_or(text);
    let authority = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
    let is_plain = authority.is_some_and(|text| !text.contains(|c: char| c.is_whitespace() || "/?#@".contains(c)));
    require(
        is_plain && reqwest::Url::parse(url).is_ok(),
        "set RUSHROOM_URL to the cluster's URL without a path, such as https://auctions.example.com",
    )?;
    Ok(url.to_owned())
}

/// A host name stands for the address that the resolver prefers.
fn parse_address(name: &str, text: &str) -> Result<SocketAddr, StartError> {
    Ok(resolve(name, text)?[0])
}

/// IPv4 comes first, because the first address must be usable.
fn parse_addresses(name: &str, text: &str) -> Result<Vec<SocketAddr>, StartError> {
    let mut addresses = resolve(name, text)?;
    addresses.sort_by_key(SocketAddr::is_ipv6);
    addresses.dedup();
    Ok(addresses)
}

/// Returns at least one address.
fn resolve(name: &str, text: &str) -> Result<Vec<SocketAddr>, StartError> {
    let malformed = || invalid(&format!("{name} must be HOST:PORT or :PORT"));
    let (host, port) = text.rsplit_once(':').ok_or_else(malformed)?;
    let port: u16 = port.parse().map_err(|_| malformed())?;
    let host = host.trim_matches(['[', ']']);
    if host.is_empty() {
        return Ok(vec![SocketAddr::from((Ipv6Addr::UNSPECIFIED, port))]);
    }
    let addresses: Vec<SocketAddr> = (host, port).to_socket_addrs().into_iter().flatten().collect();
    if addresses.is_empty() {
        return Err(StartError::Failed(format!("{name}: cannot resolve {host}")));
    }
    Ok(addresses)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::FromArgMatches as _;

    fn read(flags: &str, passphrase: &str) -> Result<Settings, StartError> {
        let command = GatewayArgs::augment_args(clap::Command::new("gateway")).args_override_self(true);
        let line = format!("gateway --url=https://shop.example/ {flags}");
        let matches = command.try_get_matches_from(line.split_whitespace()).unwrap();
        GatewayArgs::from_arg_matches(&matches)
            .unwrap()
            .settings(passphrase.into())
    }

    #[test]
    fn listeners_can_be_moved_and_closed() {
        let moved = read("--srt-address=[::1]:9890 --ffmpeg=", "").unwrap();
        assert_eq!(moved.cluster_url, "https://shop.example");
        assert_eq!(moved.rtmp[0].to_string(), "[::]:1935");
        assert_eq!(moved.srt.unwrap().address.to_string(), "[::1]:9890");
        assert_eq!(moved.tools.ffmpeg.to_str(), Some("ffmpeg"));
        let closed = read("--rtmp=No --rtmp-encryption=optional --srt=false", "short").unwrap();
        assert!(closed.rtmp.is_empty() && closed.rtmps.is_none() && closed.srt.is_none());
    }

    #[test]
    fn a_wrong_value_is_a_configuration_error_that_names_its_variable() {
        for (flags, passphrase, variable) in [
            ("--url=https://ann:hidden@shop.example", "", "RUSHROOM_URL"),
            ("--rtmp-address=:65536", "", "MTX_RTMPADDRESS"),
            ("--rtmp-encryption=strict", "", "MTX_RTMPSERVERCERT"),
            ("--srt-latency-ms=2000000", "", "GATEWAY_SRT_LATENCY_MS"),
            ("--transcode-cores=-1", "", "GATEWAY_TRANSCODE_CORES"),
            ("--low-layer=maybe", "", "GATEWAY_LOW_LAYER"),
            ("--max-streams=0", "", "GATEWAY_MAX_STREAMS"),
            ("", "hidden", SRT_PASSPHRASE),
        ] {
            let Err(StartError::Invalid(message)) = read(flags, passphrase) else {
                panic!("{variable} was accepted");
            };
            assert!(message.contains(variable) && !message.contains("hidden"), "{message}");
        }
    }

    #[test]
    fn a_removed_variable_is_refused_with_a_pointer_to_the_changelog() {
        let check = |name: &str| refuse_unknown_variables([(name.into(), "1".into())].into_iter());
        for name in ["FFPROBE", "MTX_LOGLEVEL"] {
            let Err(StartError::Invalid(message)) = check(name) else {
                panic!("{name} was accepted");
            };
            assert!(message.contains(name) && message.contains("CHANGELOG.md"), "{message}");
        }
        for name in ["MTX_SRT", SRT_PASSPHRASE, "PATH", "MTX_SERVICE_HOST"] {
            assert!(check(name).is_ok(), "{name}");
        }
    }

    #[test]
    fn a_host_name_gives_rtmp_every_address_and_srt_the_first() {
        let settings = read("--rtmp-address=localhost:1935 --srt-address=localhost:8890", "").unwrap();
        let preferred = "localhost:8890".to_socket_addrs().unwrap().next();
        assert_eq!(settings.srt.map(|srt| srt.address), preferred);
        assert!(settings.rtmp[0].is_ipv4());
        for address in "localhost:1935".to_socket_addrs().unwrap() {
            assert!(settings.rtmp.contains(&address), "{address}");
        }
    }
}
