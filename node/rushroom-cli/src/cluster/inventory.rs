//! The hosts of a cluster, and the settings that follow from them for each one.

use anyhow::{Context as _, Result, bail, ensure};
use rushroom_config as config;
use rushroom_config::{Flags, KEYS};
use rushroom_tls::Identity;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _};
use std::str::FromStr;

/// The Debian package's configuration directory.
pub(super) const CONFIG_DIR: &str = "/etc/rushroom";
const GRPC_PORT: u16 = 8081;
const METRICS_PORT: u16 = 8082;
const VIEWER_PORT: u16 = 5000;
const TRUNK_PORT: u16 = 5001;
const PUBLISHER_PORT: u16 = 5100;

/// Settings that differ between hosts or appear in `cluster.initial_members`, so `--set` cannot override them.
const GENERATED_KEYS: [&str; 22] = [
    "node.id",
    "node.roles",
    "node.zone",
    "node.region",
    "node.dir",
    "http.listen",
    "http.url",
    "http.tls_cert",
    "http.tls_key",
    "grpc.listen",
    "grpc.advertise",
    "tls.ca",
    "tls.cert",
    "tls.key",
    "media.ip",
    "media.secondary_ip",
    "media.announce",
    "media.trunk_port",
    "cluster.initial_members",
    "cluster.join",
    "cluster.secret",
    "cluster.secret_file",
];

pub(super) fn ensure_shared(key: &str) -> Result<()> {
    ensure!(
        !GENERATED_KEYS.contains(&key),
        "--set cannot set {key} for all hosts; use the matching option, or edit the generated files"
    );
    Ok(())
}

/// A host as given on the command line: `IP`, `NAME` or `NAME=IP`.
#[derive(Clone, Debug)]
pub(super) struct HostSpec {
    name: String,
    ip: Option<IpAddr>,
}

impl FromStr for HostSpec {
    type Err = String;

    fn from_str(text: &str) -> Result<HostSpec, String> {
        let (name, ip) = match text.trim().split_once('=') {
            Some((name, ip)) => (
                name,
                Some(
                    ip.parse::<IpAddr>()
                        .map_err(|_| format!("`{ip}` is not an IP address"))?,
                ),
            ),
            None => (text.trim(), text.trim().parse::<IpAddr>().ok()),
        };
        let is_label = |label: &str| {
            let is_plain = label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-');
            is_plain && (1..=63).contains(&label.len()) && !label.starts_with('-')
        };
        let name = name.to_ascii_lowercase();
        if name.parse::<IpAddr>().is_err() && !name.split('.').all(is_label) {
            return Err("expected an IP address, a DNS name or NAME=IP, without a port or scheme".into());
        }
        if name.ends_with("rushroom.internal") {
            return Err("names under rushroom.internal are reserved for the identities of nodes".into());
        }
        Ok(HostSpec { name, ip })
    }
}

impl HostSpec {
    /// Looks up the address if it was not given, preferring IPv4. The host has all roles.
    pub(super) fn resolve(&self, id: u64, zone: Option<String>, region: &str) -> Result<Host> {
        let name = &self.name;
        let lookup = || {
            let addresses = (name.as_str(), 0).to_socket_addrs().ok()?;
            addresses.map(|address| address.ip()).min_by_key(IpAddr::is_ipv6)
        };
        let ip = self.ip.or_else(lookup);
        Ok(Host {
            id,
            name: name.clone(),
            ip: ip.with_context(|| format!("cannot resolve {name}; give its address as {name}=IP"))?,
            uses_dns: self.ip.is_none(),
            zone: zone.unwrap_or_else(|| format!("z{id}")),
            region: region.to_owned(),
            roles: ["shard", "edge", "sfu"].map(String::from).into(),
            is_initial_member: false,
        })
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Host {
    pub(super) id: u64,
    pub(super) name: String,
    pub(super) ip: IpAddr,
    /// Whether nodes and operators connect to `name`, and not to `ip`.
    #[serde(default, rename = "dns", skip_serializing_if = "std::ops::Not::not")]
    uses_dns: bool,
    pub(super) zone: String,
    pub(super) region: String,
    pub(super) roles: Vec<String>,
    #[serde(rename = "initial_member")]
    pub(super) is_initial_member: bool,
}

impl Host {
    pub(super) fn has_role(&self, role: &str) -> bool {
        self.roles.iter().any(|name| name == role)
    }

    pub(super) fn identity(&self) -> Identity {
        if self.has_role("shard") {
            Identity::Node(self.id)
        } else {
            Identity::StatelessNode(self.id)
        }
    }

    /// The address at which nodes and operators reach this host.
    pub(super) fn grpc(&self) -> String {
        if self.uses_dns {
            format!("{}:{GRPC_PORT}", self.name)
        } else {
            SocketAddr::new(self.ip, GRPC_PORT).to_string()
        }
    }
}

/// Where the HTTPS certificates come from.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Https {
    ClusterCa,
    /// One pair from the operator, for all hosts.
    Provided,
    Off,
}

/// The content of `cluster.toml`. Later releases must be able to read it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Inventory {
    pub(super) operator: String,
    pub(super) days: u32,
    pub(super) https: Https,
    pub(super) port: u16,
    pub(super) config_dir: String,
    pub(super) data_dir: String,
    /// Settings for all hosts, in the syntax of `--set`.
    pub(super) settings: BTreeMap<String, String>,
    pub(super) hosts: Vec<Host>,
}

impl Inventory {
    /// Adds a host that can work together with the others.
    pub(super) fn add(&mut self, host: Host) -> Result<()> {
        let (name, ip) = (&host.name, host.ip);
        ensure!(
            !ip.is_unspecified() && !ip.is_multicast(),
            "{ip} is not the address of a host"
        );
        for label in [&host.zone, &host.region] {
            let is_plain = label.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c));
            ensure!(
                is_plain && (1..=64).contains(&label.len()),
                "`{label}` is not a zone or region; use 1 to 64 letters, digits and - _ ."
            );
        }
        for other in &self.hosts {
            ensure!(
                other.name != *name,
                "{name} is already in the cluster; to add a decommissioned host again, delete it from cluster.toml and pass a new --id"
            );
            ensure!(other.ip != ip, "{name} and {} have the same address, {ip}", other.name);
            ensure!(other.id != host.id, "node id {} belongs to {}", host.id, other.name);
            ensure!(
                other.ip.is_loopback() == ip.is_loopback() && other.ip.is_ipv4() == ip.is_ipv4(),
                "{name} ({ip}) and {} ({}) could not reach each other; give routable addresses of one IP family as NAME=IP",
                other.name,
                other.ip
            );
        }
        self.hosts.push(host);
        Ok(())
    }

    pub(super) fn config_dir(&self, host: &Host) -> String {
        self.config_dir.trim_end_matches('/').replace("{host}", &host.name)
    }

    /// The validity period of new certificates.
    pub(super) fn validity(&self) -> jiff::SignedDuration {
        jiff::SignedDuration::from_hours(24 * i64::from(self.days))
    }

    /// The DNS names and IP addresses in the HTTPS certificate that the cluster's CA issues to `host`.
    pub(super) fn https_names(&self, host: &Host) -> Vec<String> {
        let mut names = vec![host.name.clone(), host.ip.to_string()];
        names.extend(self.settings.get("auth.url").and_then(|url| config::host(url)));
        names.sort();
        names.dedup();
        names
    }

    /// The base URL at which browsers reach `host` itself.
    pub(super) fn url(&self, host: &Host) -> String {
        let (scheme, default_port) = if self.https == Https::Off {
            ("http", 80)
        } else {
            ("https", 443)
        };
        let name = &host.name;
        let name = if name.contains(':') {
            format!("[{name}]")
        } else {
            name.clone()
        };
        if self.port == default_port {
            format!("{scheme}://{name}")
        } else {
            format!("{scheme}://{name}:{}", self.port)
        }
    }

    /// The complete settings of `host`, in the syntax of `--set`.
    pub(super) fn settings_of(&self, host: &Host) -> BTreeMap<String, String> {
        let (id, dir) = (host.id, self.config_dir(host));
        // Browsers may arrive on another interface than the peers. Loopback hosts share a machine and its ports.
        let public: IpAddr = match host.ip {
            ip if ip.is_loopback() => ip,
            IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        // A name can lead to another interface later, and Debian resolves a host's own name to a loopback address.
        let grpc_ip = if host.uses_dns { public } else { host.ip };
        let mut settings = vec![
            ("node.id", id.to_string()),
            ("node.roles", host.roles.join(";")),
            ("node.zone", host.zone.clone()),
            ("node.region", host.region.clone()),
            ("node.dir", self.data_dir.replace("{host}", &host.name)),
            ("http.listen", SocketAddr::new(public, self.port).to_string()),
            ("http.url", self.url(host)),
            (
                "http.metrics_listen",
                SocketAddr::new(host.ip, METRICS_PORT).to_string(),
            ),
            ("grpc.listen", SocketAddr::new(grpc_ip, GRPC_PORT).to_string()),
            ("tls.ca", format!("{dir}/ca.crt")),
            ("tls.cert", format!("{dir}/node-{id}.crt")),
            ("tls.key", format!("{dir}/node-{id}.key")),
            ("media.ip", host.ip.to_string()),
            ("media.udp_port", VIEWER_PORT.to_string()),
            ("media.tcp_port", VIEWER_PORT.to_string()),
            ("media.trunk_port", TRUNK_PORT.to_string()),
            ("media.publisher_port", PUBLISHER_PORT.to_string()),
            ("cluster.secret_file", format!("{dir}/cluster.secret")),
            ("admin.http", "true".to_owned()),
            self.membership(host),
        ];
        if host.uses_dns && !host.is_initial_member {
            settings.push(("grpc.advertise", host.grpc()));
        }
        if self.https != Https::Off {
            settings.push(("http.tls_cert", format!("{dir}/https.crt")));
            settings.push(("http.tls_key", format!("{dir}/https.key")));
        }
        let generated = settings.into_iter().map(|(key, value)| (key.to_owned(), value));
        generated.chain(self.settings.clone()).collect()
    }

    /// The setting through which `host` finds its cluster.
    fn membership(&self, host: &Host) -> (&'static str, String) {
        if !host.is_initial_member {
            let seeds = self
                .hosts
                .iter()
                .filter(|seed| seed.has_role("shard") && seed.id != host.id);
            let seeds: Vec<String> = seeds.map(Host::grpc).collect();
            return ("cluster.join", seeds.join(","));
        }
        let row = |member: &Host| {
            let Host { id, zone, region, .. } = member;
            let (grpc, http, trunk) = (member.grpc(), self.url(member), SocketAddr::new(member.ip, TRUNK_PORT));
            format!("id={id} zone={zone} region={region} grpc={grpc} http={http} trunk={trunk}")
        };
        let rows: Vec<String> = self
            .hosts
            .iter()
            .filter(|member| member.is_initial_member)
            .map(row)
            .collect();
        ("cluster.initial_members", rows.join(";"))
    }

    /// Parses the settings of `host` as its node will. Secret files exist only there, so each gets a random value.
    pub(super) fn config_of(&self, host: &Host) -> Result<config::Config> {
        let mut settings = self.settings_of(host);
        for key in KEYS {
            if key.file_key().is_some_and(|name| settings.remove(&name).is_some()) {
                let placeholder = hex::encode(rand::random::<[u8; 32]>());
                let direct = settings.insert(key.name.to_owned(), placeholder);
                ensure!(direct.is_none(), "set only one of {0} and {0}_file", key.name);
            }
        }
        let pairs: Vec<String> = settings.iter().map(|(key, value)| format!("{key}={value}")).collect();
        match config::read(&[&Flags::parse(&pairs)]) {
            Ok(config) => Ok(config),
            Err(errors) => {
                let errors: Vec<String> = errors.iter().map(|e| format!("{}: {}", e.key, e.message)).collect();
                bail!(
                    "the configuration of {} would be invalid: {}",
                    host.name,
                    errors.join("; ")
                )
            }
        }
    }

    /// Checks the configurations of `hosts`, and returns the distinct warnings.
    pub(super) fn validate(&self, hosts: &[Host]) -> Result<Vec<String>> {
        for (option, dir) in [("--config-dir", &self.config_dir), ("--data-dir", &self.data_dir)] {
            ensure!(dir.starts_with('/'), "{option} must be an absolute path");
            let shares_a_machine = self.hosts.len() > 1 && self.hosts[0].ip.is_loopback();
            ensure!(
                !shares_a_machine || dir.contains("{host}"),
                "these hosts are one machine, so {option} must contain {{host}} to keep their files apart"
            );
        }
        let mut warnings = Vec::new();
        for host in hosts {
            for warning in self.config_of(host)?.warnings() {
                warnings.push(format!("{}: {}", warning.key, warning.message));
            }
        }
        let mut zones: Vec<&String> = self
            .hosts
            .iter()
            .filter(|h| h.has_role("shard"))
            .map(|h| &h.zone)
            .collect();
        zones.sort();
        zones.dedup();
        if zones.len() < 3 {
            warnings.push("with shard nodes in fewer than three zones, the loss of one zone can stop auctions".into());
        }
        warnings.sort();
        warnings.dedup();
        Ok(warnings)
    }
}
