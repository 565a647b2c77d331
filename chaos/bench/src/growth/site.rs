//! The processes of an aged site: its nodes, identity provider and push service.

use super::{cost::ThreadTimes, push_sink::PushSink};
use crate::overload::metrics::Metrics;
use anyhow::{Context as _, Result, bail, ensure};
use fake_login::FakeLogin;
use harness::{clock::find_faketime, cluster::PORT_RANGE};
use local_cluster::{INITIAL_MEMBERS, Node, NodeConfig, Ports, Signal};
use serde::{Deserialize, Serialize};
use std::{
    net::{Ipv4Addr, TcpListener},
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant, SystemTime},
};
use tokio::time::sleep;

pub(super) const SHARDS: u32 = 4;
const TIMEOUT: Duration = Duration::from_secs(600);
const PORT_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Longer than the head start that a request has over its job.
const QUIET_PERIOD: Duration = Duration::from_millis(1_200);
/// The most that a node without work uses in that period. Indexing has no counter, so this detects it.
const QUIET_CPU: Duration = Duration::from_millis(200);
/// A quiet node releases the WAL segments that snapshots cover after a few seconds.
const IDLE_AFTER_SNAPSHOTS: Duration = Duration::from_secs(10);
/// What a node logs at the end of a scrub round.
const SCRUBBED: &str = "scrubbed erased data";
const WORK_COUNTERS: [&str; 3] = [
    "rushroom_commerce_jobs_total",
    "rushroom_node_archived_events_total",
    "rushroom_cold_paged_out_auctions_total",
];
/// Sessions, and so push subscriptions, last the whole year. A month takes seconds, so auctions must go cold quickly.
const CONFIG: &str = "[auth]\ntoken_s = 86400\nsession_days = 3650\n\n[payments]\nprovider = 'fake'\n\n\
    [raft]\ncold_after_ms = 1000\n\n[log]\nsegment_bytes = 16777216\n\n[admin]\nhttp = true\n";

/// What a site's data depends on. The cluster map has the nodes' ports, an account's id is derived from the identity
/// provider's, and a subscription names the push service's.
#[derive(Serialize, Deserialize)]
pub(super) struct Layout {
    secret: String,
    login_port: u16,
    push_port: u16,
    node_ports: Vec<[u16; 4]>,
}

impl Layout {
    pub(super) fn random(nodes: usize) -> Result<Layout> {
        let ports = Ports::random(nodes + 1, PORT_RANGE)?;
        let to_array = |ports: &Ports| [ports.http, ports.grpc, ports.media, ports.trunk];
        Ok(Layout {
            secret: format!("{:032x}{:032x}", rand::random::<u128>(), rand::random::<u128>()),
            login_port: ports[nodes].http,
            push_port: ports[nodes].grpc,
            node_ports: ports[..nodes].iter().map(to_array).collect(),
        })
    }

    /// The servers of a dropped site close their listeners a moment later.
    async fn wait_for_free_ports(&self) -> Result<()> {
        let deadline = Instant::now() + PORT_TIMEOUT;
        for port in self
            .node_ports
            .concat()
            .into_iter()
            .chain([self.login_port, self.push_port])
        {
            while TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_err() {
                ensure!(Instant::now() < deadline, "the site needs port {port}, which is in use");
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }
}

pub(super) struct Site {
    pub(super) nodes: Vec<Node>,
    pub(super) login: FakeLogin,
    pub(super) push: PushSink,
    pub(super) http: reqwest::Client,
    /// The operator's account id, from the next start on.
    pub(super) operator: String,
    /// More environment variables, from the next start on.
    pub(super) variables: Vec<(&'static str, String)>,
    binary: PathBuf,
    /// The scrub rounds of all nodes before their latest start.
    earlier_scrub_rounds: usize,
}

impl Site {
    /// Configures the nodes in `dir` without starting them. Their data is kept.
    pub(super) async fn create(dir: &Path, layout: &Layout, binary: &Path) -> Result<Site> {
        layout.wait_for_free_ports().await?;
        let to_ports = |&[http, grpc, media, trunk]: &[u16; 4]| Ports {
            http,
            grpc,
            media,
            trunk,
        };
        let ports: Vec<Ports> = layout.node_ports.iter().map(to_ports).collect();
        let bootstrap = local_cluster::bootstrap_lines(SHARDS, &ports);
        let mut nodes = Vec::new();
        for (member, ports) in INITIAL_MEMBERS.into_iter().zip(ports) {
            let config = NodeConfig {
                member,
                ports,
                secret: &layout.secret,
                cluster: &bootstrap,
                media: "ip = '127.0.0.1'",
                extra: CONFIG,
            };
            nodes.push(Node::create(dir, &config)?);
        }
        Ok(Site {
            nodes,
            login: FakeLogin::start(layout.login_port).await?,
            push: PushSink::start(layout.push_port).await?,
            http: client::tls::http().no_proxy().timeout(TIMEOUT).build()?,
            operator: String::new(),
            variables: Vec::new(),
            binary: binary.into(),
            earlier_scrub_rounds: 0,
        })
    }

    /// Starts the nodes, and waits until they have no work left.
    pub(super) async fn start(&mut self) -> Result<()> {
        self.start_with(&[]).await?;
        self.wait_until_quiet().await
    }

    /// Starts the nodes with wall clocks that are `days` behind.
    pub(super) async fn start_in_past(&mut self, days: usize) -> Result<()> {
        let library = find_faketime()?.display().to_string();
        let offset = format!("-{days}d");
        let variables = [
            ("LD_PRELOAD", library.as_str()),
            ("FAKETIME", offset.as_str()),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
            ("NO_FAKE_STAT", "1"),
        ];
        self.start_with(&variables).await
    }

    async fn start_with(&mut self, variables: &[(&str, &str)]) -> Result<()> {
        self.earlier_scrub_rounds = self.scrub_rounds();
        for node in &mut self.nodes {
            let mut command = Command::new(&self.binary);
            command
                .envs(self.login.node_variables())
                .envs(self.variables.iter().cloned())
                .envs(variables.iter().copied());
            command.env("RUSHROOM_PUSH_SERVICES", &self.push.origin);
            command.env("RUSHROOM_AUTH_OPERATORS", &self.operator);
            node.spawn(command.env_remove("RUSHROOM_BIN"))?;
        }
        local_cluster::wait_until_all_ready(&mut self.nodes, &self.http, TIMEOUT).await
    }

    pub(super) async fn stop(&mut self) -> Result<()> {
        self.nodes.iter().try_for_each(|node| node.signal(Signal::TERM))?;
        for node in &mut self.nodes {
            node.wait_for_exit(TIMEOUT).await?;
            let panics = node.panics();
            ensure!(panics.is_empty(), "a node panicked: {panics:?}");
        }
        Ok(())
    }

    /// Covers a stopped site's logs with snapshots, by running it briefly with a short snapshot interval.
    pub(super) async fn take_snapshots(&mut self) -> Result<()> {
        let started_at = SystemTime::now();
        self.start_with(&[("RUSHROOM_RAFT_SNAPSHOT_AFTER_S", "1")]).await?;
        let is_new = |file: &Path| {
            file.metadata()
                .and_then(|file| file.modified())
                .is_ok_and(|at| at > started_at)
        };
        for node in &self.nodes {
            for shard in 1..=SHARDS {
                let file = node.home.join(format!("data/raft/snapshots/shard-{shard:04}.snap"));
                while !is_new(&file) {
                    ensure!(started_at.elapsed()? < TIMEOUT, "shard {shard} took no snapshot");
                    sleep(POLL_INTERVAL).await;
                }
            }
        }
        sleep(IDLE_AFTER_SNAPSHOTS).await;
        self.stop().await
    }

    fn scrub_rounds(&self) -> usize {
        self.nodes
            .iter()
            .map(|node| node.read_log().matches(SCRUBBED).count())
            .sum()
    }

    /// Waits for the round that each node begins a minute after its start. It must cover all writes so far.
    pub(super) async fn wait_for_scrub_round(&self) -> Result<()> {
        ensure!(
            self.scrub_rounds() == self.earlier_scrub_rounds,
            "the load did not finish before the first scrub round; use a machine that is less busy"
        );
        let expected = self.earlier_scrub_rounds + self.nodes.len();
        wait_for("a scrub round", async || Ok(self.scrub_rounds() >= expected)).await
    }

    pub(super) async fn wait_until_quiet(&self) -> Result<()> {
        self.wait_until_quiet_for(1).await
    }

    /// Waits for this many consecutive periods without work.
    pub(super) async fn wait_until_quiet_for(&self, periods: usize) -> Result<()> {
        let mut quiet_periods = 0;
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            let before = self.metrics().await?;
            let cpu = ThreadTimes::now(&self.pids())?;
            sleep(QUIET_PERIOD).await;
            let is_idle = cpu.elapsed()? < QUIET_CPU * self.nodes.len() as u32;
            let work = self.metrics().await?.since(&before);
            let is_quiet = is_idle && WORK_COUNTERS.iter().all(|name| work.sum(name).unwrap_or(0.0) == 0.0);
            quiet_periods = if is_quiet { quiet_periods + 1 } else { 0 };
            if quiet_periods == periods {
                return Ok(());
            }
        }
        bail!("the nodes are still busy after {TIMEOUT:?} without requests")
    }

    pub(super) fn first_pid(&self) -> Result<u32> {
        self.nodes[0].pid().context("the node is not running")
    }

    pub(super) fn pids(&self) -> Vec<u32> {
        self.nodes.iter().filter_map(Node::pid).collect()
    }

    pub(super) async fn metrics(&self) -> Result<Metrics> {
        let mut metrics = Metrics::default();
        for node in &self.nodes {
            let response = self.http.get(format!("{}/metrics", node.http)).send().await?;
            metrics.add(&response.error_for_status()?.text().await?);
        }
        Ok(metrics)
    }
}

pub(super) async fn wait_for(what: &str, is_done: impl AsyncFn() -> Result<bool>) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    while !is_done().await? {
        ensure!(Instant::now() < deadline, "waited {TIMEOUT:?} for {what}");
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
