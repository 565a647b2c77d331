//! The config files and TLS certificates of a local cluster.

use crate::Ports;
use anyhow::{Context as _, Result, ensure};
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::process::Command;

/// A node's id and location.
#[derive(Clone, Copy, Debug)]
pub struct Member<'a> {
    /// The node id.
    pub id: u64,
    /// The failure domain.
    pub zone: &'a str,
    /// The media region.
    pub region: &'a str,
}

/// The nodes that bootstrap a cluster: three zones in two regions.
#[rustfmt::skip]
pub const INITIAL_MEMBERS: [Member; 3] = [
    Member { id: 1, zone: "a", region: "seoul" },
    Member { id: 2, zone: "b", region: "seoul" },
    Member { id: 3, zone: "c", region: "tokyo" },
];

/// The contents of one node's config file.
pub struct NodeConfig<'a> {
    /// The node's id and location.
    pub member: Member<'a>,
    /// The ports that it listens on.
    pub ports: Ports,
    /// The cluster secret.
    pub secret: &'a str,
    /// The `[cluster]` lines that bootstrap or join a cluster.
    pub cluster: &'a str,
    /// Additional `[media]` lines.
    pub media: &'a str,
    /// Additional sections.
    pub extra: &'a str,
}

impl NodeConfig<'_> {
    /// The file's text, for a node whose directory is `home`. Without `roles` it has the default ones.
    pub fn to_toml(&self, home: &Path, ip: Ipv4Addr, roles: &[&str]) -> String {
        let roles = match roles {
            [] => String::new(),
            roles => format!("roles = {roles:?}\n"),
        };
        let (Member { id, zone, region }, ports) = (self.member, self.ports);
        let dir = toml_path("", &home.join("data"));
        format!(
            "[node]\nid = {id}\nzone = '{zone}'\nregion = '{region}'\ndir = {dir}\n{roles}\n\
             [http]\nlisten = '{ip}:{}'\n\n[grpc]\nlisten = '{ip}:{}'\n\n\
             [media]\nudp_port = {}\ntrunk_port = {}\n{}\n\n\
             [cluster]\nsecret = '{}'\n{}\n\n{}\n",
            ports.http, ports.grpc, ports.media, ports.trunk, self.media, self.secret, self.cluster, self.extra
        )
    }
}

/// The `[cluster]` lines that bootstrap [`INITIAL_MEMBERS`], which advertise `ports`.
pub fn bootstrap_lines(shards: u32, ports: &[Ports]) -> String {
    let members = INITIAL_MEMBERS.into_iter().zip(ports);
    bootstrap_lines_for(
        shards,
        members.map(|(member, ports)| (member, Ipv4Addr::LOCALHOST, *ports)),
    )
}

/// The `[cluster]` lines that bootstrap any set of nodes.
pub fn bootstrap_lines_for<'a>(shards: u32, members: impl Iterator<Item = (Member<'a>, Ipv4Addr, Ports)>) -> String {
    let entry = |(Member { id, zone, region }, ip, Ports { http, grpc, trunk, .. })| {
        format!(
            "  'id={id} zone={zone} region={region} grpc={ip}:{grpc} http=http://{ip}:{http} trunk={ip}:{trunk}',\n"
        )
    };
    let members: String = members.map(entry).collect();
    format!("shards = {shards}\ninitial_members = [\n{members}]")
}

/// The `[cluster]` line that joins a cluster through the nodes with these gRPC addresses.
pub fn join_line(addresses: &[&str]) -> String {
    format!("join = '{}'", addresses.join(","))
}

/// A path as a quoted TOML string, after a prefix such as `file://`.
pub fn toml_path(prefix: &str, path: &Path) -> String {
    toml::Value::String(format!("{prefix}{}", path.display())).to_string()
}

/// The `[tls]` section of node `id`, for the files that [`issue_certificates`] wrote to `dir`.
pub fn tls_section(dir: &Path, id: u64) -> String {
    let file = |name: &str| toml_path("", &dir.join(name));
    let (cert, key) = (file(&format!("node-{id}.crt")), file(&format!("node-{id}.key")));
    format!("\n[tls]\nca = {}\ncert = {cert}\nkey = {key}\n", file("ca.crt"))
}

/// Creates a CA in `dir` unless there is one, and issues certificates for [`INITIAL_MEMBERS`] and `operator`. `days`
/// overrides the binary's default validity periods.
pub fn issue_certificates(binary: &Path, dir: &Path, operator: Option<&str>, days: Option<u32>) -> Result<()> {
    let run = |args: &[&str]| run_certificate_command(binary, dir, args, days);
    if !dir.join("ca.crt").exists() {
        run(&["init-ca"])?;
    }
    let ca = dir.display().to_string();
    for member in INITIAL_MEMBERS {
        run(&["cert", "--ca", &ca, "--node", &member.id.to_string()])?;
    }
    operator.map_or(Ok(()), |name| run(&["cert", "--ca", &ca, "--operator", name]))
}

/// Issues the certificate of a shard node that joins later, from the CA in `dir`.
pub fn issue_node_certificate(binary: &Path, dir: &Path, id: u64, days: Option<u32>) -> Result<()> {
    let (ca, id) = (dir.display().to_string(), id.to_string());
    run_certificate_command(binary, dir, &["cert", "--ca", &ca, "--node", &id], days)
}

/// Issues the certificate of a stateless node from the CA in `dir`.
pub fn issue_stateless_certificate(binary: &Path, dir: &Path, id: u64) -> Result<()> {
    let (ca, id) = (dir.display().to_string(), id.to_string());
    run_certificate_command(binary, dir, &["cert", "--ca", &ca, "--node", &id, "--stateless"], None)
}

fn run_certificate_command(binary: &Path, dir: &Path, args: &[&str], days: Option<u32>) -> Result<()> {
    let mut command = Command::new(binary);
    command.arg("node").args(args).arg("--out").arg(dir);
    command.args(days.map(|days| format!("--days={days}")));
    let output = command
        .output()
        .with_context(|| format!("starting {}", binary.display()))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success(),
        "`rushroom node {}` failed: {stderr}",
        args.join(" ")
    );
    Ok(())
}

/// Writes a file that only its owner may read.
pub fn write_private(path: &Path, text: &str) -> Result<()> {
    let mut options = std::fs::OpenOptions::new();
    let file = options.write(true).create(true).truncate(true).mode(0o600).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes()))
        .with_context(|| format!("writing {}", path.display()))
}
