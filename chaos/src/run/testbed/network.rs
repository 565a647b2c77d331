//! The network of a sandbox: one namespace per node, joined by a bridge.
//!
//! ```text
//!   node N (127.0.0.10+N) --veth-- lan (127.0.0.1: clients and services)
//!        '--- or, while delayed -- slow --tap-- wirefilter --tap--'
//! ```
//!
//! The addresses are loopback addresses, routed with `route_localnet`. Nodes, clients and services therefore need the
//! same settings as without namespaces, and no packet can leave the machine. Delay comes from VDE's `wirefilter`,
//! because many kernels lack netem.

use super::sandbox::{require, run};
use anyhow::{Context as _, Result};
use harness::process::supervised_command;
use std::{
    ffi::OsStr,
    net::Ipv4Addr,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};
use tokio::process::Child;

/// One-way delay of the slow link. Each packet also has a jitter of up to a quarter of it.
pub(crate) const DELAY: Duration = Duration::from_millis(40);

const ROUTE_LOOPBACK: &str = "echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet";
const VDE_SOCKET: &str = "/run/vde";

pub(super) fn address(id: u64) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, 0, 10 + id as u8)
}

/// A command that runs `program` in a node's namespace, under the same process id.
pub(super) fn command_in(id: u64, program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("nsenter");
    command.arg(format!("--net=/run/netns/node{id}")).arg(program);
    command
}

pub(super) fn ip(batch: &str) -> Result<()> {
    run(Command::new("ip").args(["-batch", "-"]), batch).map(drop)
}

pub(super) fn create_bridge() -> Result<()> {
    run(Command::new("sh").args(["-c", ROUTE_LOOPBACK]), "")?;
    // Without a fixed MAC address, a bridge takes a new one as ports come and go.
    ip(
        "link set lo up\naddress flush dev lo\nlink add lan address 02:00:00:00:00:01 type bridge\n\
        address add 127.0.0.1/24 dev lan\nlink set lan up\n",
    )
}

pub(super) fn add_node(id: u64) -> Result<()> {
    let (name, address) = (format!("node{id}"), address(id));
    ip(&format!(
        "netns add {name}\nlink add {name} type veth peer name eth0 netns {name}\nlink set {name} master lan up\n"
    ))?;
    let script = format!("{ROUTE_LOOPBACK} && ip -batch -");
    let batch = format!("link set lo up\naddress flush dev lo\naddress add {address}/24 dev eth0\nlink set eth0 up\n");
    run(command_in(id, "sh").args(["-c", &script]), &batch).map(drop)
}

/// Starts the slow link. It works for as long as the returned processes are kept.
pub(super) async fn start_slow_link() -> Result<[Child; 2]> {
    require("vde_switch", "vde-switch")?;
    require("wirefilter", "vde-wirefilter")?;
    ip(
        "link add slow type bridge\nlink set slow up\ntuntap add slow-tap mode tap\ntuntap add lan-tap mode tap\n\
        link set slow-tap master slow up\nlink set lan-tap master lan up\n",
    )?;
    let spawn = |program, args: &[&str]| {
        let mut command = supervised_command(program);
        // Both programs exit at the end of their input.
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        command.args(args).spawn()
    };
    let hub = spawn("vde_switch", &["--hub", "--tap", "slow-tap", "--sock", VDE_SOCKET])?;
    let listening = async || Ok(Path::new(VDE_SOCKET).join("ctl").metadata()?);
    let listening = super::retry(Duration::from_secs(5), Duration::from_millis(20), listening).await;
    listening.context("vde_switch did not start")?;
    let (ends, delay) = (format!("{VDE_SOCKET}:tap://lan-tap"), DELAY.as_millis());
    let filter = spawn("wirefilter", &["-v", &ends, "-d", &format!("{delay}+{}", delay / 4)])?;
    Ok([hub, filter])
}

/// Moves a node behind the slow link, or back.
pub(crate) fn set_delayed(id: u64, is_delayed: bool) -> Result<()> {
    let bridge = if is_delayed { "slow" } else { "lan" };
    ip(&format!("link set node{id} master {bridge}\n"))
}

/// An nftables table that drops packets as they arrive, so that their sender gets no error.
pub(crate) struct PacketFilter {
    /// `None` is the clients' namespace.
    node: Option<u64>,
    table: String,
}

impl PacketFilter {
    /// Drops `percent` of the packets from `senders`. `name` distinguishes the filters of overlapping faults.
    pub(crate) fn install(name: u64, node: u64, senders: &[u64], percent: u64) -> Result<PacketFilter> {
        let rule = format!("{} numgen random mod 100 <= {}", sent_by(senders), percent - 1);
        PacketFilter::with_rules(name, Some(node), &[rule])
    }

    /// Drops all packets from `senders`, and the clients' UDP.
    pub(crate) fn isolate(name: u64, node: u64, senders: &[u64]) -> Result<PacketFilter> {
        let rules = [sent_by(senders), "ip saddr 127.0.0.1 ip protocol udp".into()];
        PacketFilter::with_rules(name, Some(node), &rules)
    }

    /// Drops the UDP that `senders` send to clients.
    pub(crate) fn block_video_from(name: u64, senders: &[u64]) -> Result<PacketFilter> {
        PacketFilter::with_rules(name, None, &[sent_by(senders) + " ip protocol udp"])
    }

    fn with_rules(name: u64, node: Option<u64>, rules: &[String]) -> Result<PacketFilter> {
        let (table, rules) = (format!("fault{name}"), rules.join(" counter drop\n"));
        let script = format!(
            "table ip {table} {{\nchain input {{\ntype filter hook input priority 0\n{rules} counter drop\n}}\n}}\n"
        );
        let filter = PacketFilter { node, table };
        run(filter.nft().args(["-f", "-"]), &script)?;
        Ok(filter)
    }

    fn nft(&self) -> Command {
        self.node
            .map_or_else(|| Command::new("nft"), |node| command_in(node, "nft"))
    }

    /// Removes the filter, and returns the number of packets that its first rule dropped.
    pub(crate) fn remove(self) -> Result<u64> {
        let nft = |verb| run(self.nft().args([verb, "table", "ip", &self.table]), "");
        let listing = nft("list")?;
        nft("delete")?;
        let mut words = listing.split_whitespace().skip_while(|word| *word != "packets");
        Ok(words.nth(1).context("nft listed no counter")?.parse()?)
    }
}

fn sent_by(nodes: &[u64]) -> String {
    let addresses: Vec<_> = nodes.iter().map(|id| address(*id).to_string()).collect();
    format!("ip saddr {{ {} }}", addresses.join(", "))
}
