//! The test cluster: real `rushroom node` processes in a temporary directory, which tests start, kill and restart. The
//! nodes exit with the test process, however it ends.

#![allow(dead_code)]

pub(crate) mod audit;
pub(crate) mod browser;
pub(crate) mod certificates;
pub(crate) mod http;
pub(crate) mod oidc;
pub(crate) mod photos;
pub(crate) mod s3;
pub(crate) mod s3_proxy;
#[path = "../../../.ci/services/service.rs"]
pub(crate) mod service;
pub(crate) mod tampering_proxy;

pub(crate) use local_cluster::Node;
pub(crate) use testkit::polling::TIMEOUT;

use client::media::{HttpSignaling, Publisher, PublisherOptions};
use client::{Api, ApiOptions, Role, Session, wire::NewAuction};
use local_cluster::{INITIAL_MEMBERS, Member, NodeConfig, PortBlock, Ports, Signal};
use serde_json::Value;
use std::path::PathBuf;
use std::process::{Command, ExitStatus};
use std::sync::Arc;
use std::time::{Duration, Instant};
use testkit::polling::{Poller, retry, wait_for};

/// The environment of a machine without a system CA store.
pub(crate) const NO_CA_CERTIFICATES: [(&str, &str); 2] =
    [("SSL_CERT_FILE", "/dev/null"), ("SSL_CERT_DIR", "/nonexistent")];

/// Config for tests that kill no node and need all nodes ready throughout. Under parallel tests a node can be
/// descheduled for longer than the default 300 ms, which causes an election and makes nodes unready.
pub(crate) const NO_ELECTIONS: &str = "[raft]\nelection_max_ms = 10000";

/// Below the ports of `rushroom demo`, the test services and the ephemeral range.
pub(crate) const PORT_RANGE: std::ops::Range<u16> = 11_000..20_000;

/// The default WAL segment size of test nodes.
const SEGMENT_BYTES: u64 = 4_194_304;

/// Number of auction shards in a test cluster.
pub(crate) const SHARDS: u32 = 8;

/// The cluster secret, which tests also use to mint tokens.
pub(crate) const SECRET: &str = "5bd1e995a1b2c3d4e5f60718293a4b5c6d7e8f90a1b2c3d4e5f60718293a4b5c";

pub(crate) struct Cluster {
    /// Declared first, so that the processes are killed before their directory and ports are released.
    pub(crate) nodes: Vec<Node>,
    /// A library for `LD_PRELOAD`. It receives the node's directory in `SHIM_DIR`.
    preload: Option<PathBuf>,
    /// Extra environment variables for the nodes.
    environment: Vec<(String, String)>,
    dir: tempfile::TempDir,
    ports: PortBlock,
}

fn owned(environment: &[(&str, &str)]) -> Vec<(String, String)> {
    let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    environment.iter().map(owned).collect()
}

/// Waits until the `/readyz` body mentions `what` (or, if `wanted` is false, no longer does). The node must stay ready.
pub(crate) async fn wait_for_warning(node: &Node, what: &str, wanted: bool) {
    let poller = Poller::every_ms(100);
    loop {
        let ready = http::get(format!("{}/readyz", node.http)).await.unwrap();
        let (status, body) = (ready.status().as_u16(), ready.text().await.unwrap());
        assert_eq!(status, 200, "{body}");
        if body.contains(what) == wanted {
            return;
        }
        retry!(poller, "{what}, {wanted}: {body}").await;
    }
}

/// Waits until `/readyz` of `node` responds with `status` and a body that contains `text`.
pub(crate) async fn wait_for_readyz(node: &Node, status: u16, text: &str) {
    let http = http::client();
    let poller = Poller::every_ms(50);
    loop {
        let (code, body) = match http.get(format!("{}/readyz", node.http)).send().await {
            Ok(response) => (response.status().as_u16(), response.text().await.unwrap()),
            Err(error) => (0, error.to_string()),
        };
        if code == status && body.contains(text) {
            return;
        }
        retry!(poller, "node {}: {code} {body}", node.id).await;
    }
}

impl Cluster {
    /// Starts three nodes and waits until they are ready. `extra` is TOML appended after the `[log]` section. In it,
    /// `{id}` expands to the node id, and lines that start with `media.` move to `[media]`.
    pub(crate) async fn start(extra: &str) -> Cluster {
        Cluster::start_with_disk(extra, SEGMENT_BYTES, None).await
    }

    /// Like `start`, with the given WAL segment size and `LD_PRELOAD` library.
    pub(crate) async fn start_with_disk(extra: &str, segment_bytes: u64, preload: Option<PathBuf>) -> Cluster {
        let mut cluster = Cluster::prepare(extra, segment_bytes);
        cluster.preload = preload;
        cluster.start_all().await;
        cluster
    }

    /// Like `start`, with extra environment variables.
    pub(crate) async fn start_with(extra: &str, environment: &[(&str, &str)]) -> Cluster {
        let mut cluster = Cluster::prepare(extra, SEGMENT_BYTES);
        cluster.environment = owned(environment);
        cluster.start_all().await;
        cluster
    }

    /// The entries of `admin status` for all shards but the meta shard.
    pub(crate) fn auction_shards(&self) -> Vec<Value> {
        admin_json(&self.nodes[0], &["status"])["shards"].as_array().unwrap()[1..].to_vec()
    }

    /// Waits until each auction shard is led by its preferred leader. A node that started late gets its leaderships by a
    /// transfer some seconds later.
    pub(crate) async fn wait_for_preferred_leaders(&self) {
        self.wait_for_preferred_leaders_of(|_| true).await;
    }

    /// Like `wait_for_preferred_leaders`, for the selected shards only.
    pub(crate) async fn wait_for_preferred_leaders_of(&self, is_selected: impl Fn(&Value) -> bool) {
        let poller = Poller::every_ms(200);
        loop {
            let mut shards = self.auction_shards();
            shards.retain(&is_selected);
            if shards.iter().all(|shard| shard["leader"] == shard["replicas"][0]) {
                return;
            }
            retry!(poller, "not the preferred leaders: {shards:?}").await;
        }
    }

    /// Writes the config of three initial members without starting them.
    pub(crate) fn prepare(extra: &str, segment_bytes: u64) -> Cluster {
        let mut cluster = Cluster::empty();
        let ports = INITIAL_MEMBERS.map(|_| cluster.ports.take().unwrap());
        let bootstrap = local_cluster::bootstrap_lines(SHARDS, &ports);
        for (member, ports) in INITIAL_MEMBERS.into_iter().zip(ports) {
            cluster.write_config(member, ports, &bootstrap, segment_bytes, extra);
        }
        cluster
    }

    /// A cluster without nodes yet.
    pub(crate) fn empty() -> Cluster {
        Cluster {
            nodes: Vec::new(),
            preload: None,
            environment: Vec::new(),
            dir: tempfile::tempdir().unwrap(),
            ports: PortBlock::reserve(PORT_RANGE),
        }
    }

    fn write_config(&mut self, member: Member, ports: Ports, cluster: &str, segment_bytes: u64, extra: &str) {
        let extra = extra.replace("{id}", &member.id.to_string());
        let media: Vec<&str> = extra.lines().filter_map(|line| line.strip_prefix("media.")).collect();
        let rest: Vec<&str> = extra.lines().filter(|line| !line.starts_with("media.")).collect();
        let config = NodeConfig {
            member,
            ports,
            secret: SECRET,
            cluster,
            media: &media.join("\n"),
            extra: &format!("[log]\nsegment_bytes = {segment_bytes}\n{}", rest.join("\n")),
        };
        self.nodes.push(Node::create(self.dir.path(), &config).unwrap());
    }

    /// Starts a single-node cluster.
    pub(crate) async fn single_node(extra: &str) -> Cluster {
        Cluster::single_node_with(extra, &[]).await
    }

    /// Like `single_node`, with extra environment variables.
    pub(crate) async fn single_node_with(extra: &str, environment: &[(&str, &str)]) -> Cluster {
        let mut cluster = Cluster::empty();
        cluster.environment = owned(environment);
        cluster.add(1, "a", &format!("shards = {SHARDS}"), extra);
        cluster.start_all().await;
        cluster
    }

    /// Starts a new node that joins through the first node, and waits until it is ready.
    pub(crate) async fn join(&mut self, id: u64, zone: &str) {
        self.join_with(id, zone, "").await;
    }

    /// Like `join`, with extra config.
    pub(crate) async fn join_with(&mut self, id: u64, zone: &str, extra: &str) {
        let join = format!("join = '{}'", self.nodes[0].grpc);
        self.add(id, zone, &join, extra);
        self.start_all().await;
    }

    /// Writes the config of a new node. `cluster` holds the `[cluster]` lines that bootstrap or join a cluster.
    pub(crate) fn add(&mut self, id: u64, zone: &str, cluster: &str, extra: &str) {
        let (region, ports) = ("tokyo", self.ports.take().unwrap());
        self.write_config(Member { id, zone, region }, ports, cluster, SEGMENT_BYTES, extra);
    }

    /// Replaces text in a node's config file. The change takes effect at the next start.
    pub(crate) fn edit_config(&self, index: usize, part: &str, by: &str) {
        let path = &self.nodes[index].config_file;
        let text = std::fs::read_to_string(path).unwrap();
        assert!(text.contains(part), "{part:?} isn't in {text}");
        std::fs::write(path, text.replacen(part, by, 1)).unwrap();
    }

    /// From its next start, the node votes without a peer that stays down, as if an operator had ended its wait.
    pub(crate) fn stop_waiting_soon(&self, index: usize) {
        self.edit_config(index, "[cluster]", "[cluster]\nstop_waiting_after_ms = 3000");
    }

    /// Assigns new ports to a stopped node, as if it had moved to another machine.
    pub(crate) fn relocate(&mut self, index: usize) {
        let ports = self.ports.take().unwrap();
        let node = &mut self.nodes[index];
        let (http, grpc) = (format!("127.0.0.1:{}", ports.http), format!("127.0.0.1:{}", ports.grpc));
        let text = std::fs::read_to_string(&node.config_file).unwrap();
        let old = node.http.trim_start_matches("http://");
        std::fs::write(&node.config_file, text.replace(old, &http).replace(&node.grpc, &grpc)).unwrap();
        (node.http, node.grpc) = (format!("http://{http}"), grpc);
    }

    /// Starts the nodes that are not running, without waiting for them.
    pub(crate) fn spawn_all(&mut self) {
        (0..self.nodes.len()).for_each(|index| self.spawn(index));
    }

    /// Starts one node unless it is running, without waiting for it.
    pub(crate) fn spawn(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        if node.pid().is_some() {
            return;
        }
        let mut command = Command::new(env!("CARGO_BIN_EXE_rushroom"));
        if let Some(library) = &self.preload {
            command.env("LD_PRELOAD", library).env("SHIM_DIR", &node.home);
        }
        // Most tests create auctions, and few run an identity provider.
        command.env("RUSHROOM_AUTH_GUEST_SELLERS", "true");
        node.spawn(command.envs(self.environment.iter().cloned())).unwrap();
    }

    /// Starts the stopped nodes and waits until all nodes are ready.
    pub(crate) async fn start_all(&mut self) {
        self.spawn_all();
        let http = http::builder().timeout(Duration::from_secs(2)).build().unwrap();
        local_cluster::wait_until_all_ready(&mut self.nodes, &http, TIMEOUT)
            .await
            .unwrap();
    }

    /// Sends SIGKILL to all these nodes before waiting for any of them.
    pub(crate) fn kill(&mut self, indexes: &[usize]) {
        for index in indexes {
            self.nodes[*index].signal(Signal::KILL).unwrap();
        }
        for index in indexes {
            self.nodes[*index].kill().unwrap();
        }
    }

    /// Waits for the node at `index` to exit by itself. Returns its exit status and log.
    pub(crate) async fn wait_for_exit(&mut self, index: usize) -> (ExitStatus, String) {
        let node = &mut self.nodes[index];
        (node.wait_for_exit(TIMEOUT).await.unwrap(), node.read_log())
    }

    /// A client that tries the node at `index` first.
    pub(crate) fn api(&self, index: usize) -> Api {
        let nodes = self.nodes.iter().map(|n| n.http.clone()).collect();
        Api::new(ApiOptions {
            nodes,
            first: index,
            ..ApiOptions::default()
        })
        .unwrap()
    }

    /// The logs of all nodes, concatenated.
    pub(crate) fn logs(&self) -> String {
        self.nodes.iter().map(Node::read_log).collect()
    }

    pub(crate) fn assert_no_panic(&self) {
        let panics: Vec<String> = self.nodes.iter().flat_map(Node::panics).collect();
        assert!(panics.is_empty(), "{panics:#?}");
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // The log files are deleted with the directory, so print their tails first.
            for node in &self.nodes {
                eprintln!("--- node {}\n{}", node.id, node.log_tail(40));
            }
        }
    }
}

/// Creates guest sessions for a seller and `n` bidders.
pub(crate) async fn create_users(api: &Api, n: usize) -> (Session, Vec<Session>) {
    let seller = api.guest("seller", Role::Seller).await.unwrap();
    let mut bidders = Vec::new();
    for i in 0..n {
        bidders.push(api.guest(&format!("bidder{i}"), Role::Bidder).await.unwrap());
    }
    (seller, bidders)
}

/// An auction that runs for `duration_ms`, with no reserve and default rush and soft-close settings.
pub(crate) fn auction(id: &str, duration_ms: u64) -> NewAuction {
    NewAuction {
        id: Some(id.into()),
        title: "A test".into(),
        currency: "KRW".into(),
        start_price: 1_000,
        increments: Some(vec![[0, 100]]),
        duration_ms,
        guests: Some(true),
        ..NewAuction::default()
    }
}

/// A clock sample from an accepted bid: the shard clock read `ct` at some instant between `sent` and `got`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClockSample {
    pub(crate) sent: Instant,
    pub(crate) got: Instant,
    pub(crate) ct: u64,
    /// The auction's deadline after the bid.
    pub(crate) ends_at: u64,
}

/// Places a bid that must be accepted and returns it as a clock sample.
pub(crate) async fn sample_bid(api: &Api, id: &str, amount: u64, key: &str) -> ClockSample {
    let sent = Instant::now();
    let verdict = api.bid(id, amount, key).await.unwrap();
    assert!(verdict.ok, "{verdict:?}");
    ClockSample {
        sent,
        got: Instant::now(),
        ct: verdict.ct,
        ends_at: verdict.ends_at.unwrap(),
    }
}

/// The most a shard clock may gain on real time before it counts as a jump. The `chaos` checkers use the same bound.
const GAIN_MAX_MS: f64 = 20.0;

/// Asserts that a shard clock was continuous across the disruption `what`, and prints the measured bounds. The clock
/// may stall, but it must not go backwards. It must not gain on real time either, because that would take bidding time
/// away.
pub(crate) fn assert_clock_continuous(what: &str, before: &[ClockSample], after: &[ClockSample]) {
    let ms = |from: Instant, to: Instant| to.saturating_duration_since(from).as_secs_f64() * 1e3;
    let (mut gained, mut stalled) = (f64::MIN, f64::MAX);
    for (b, a) in before.iter().flat_map(|b| after.iter().map(move |a| (b, a))) {
        assert!(
            a.ct >= b.ct,
            "{what}: the clock went back by {} ms: {b:?}, {a:?}",
            b.ct - a.ct
        );
        let advanced = (a.ct - b.ct) as f64;
        gained = gained.max(advanced - ms(b.sent, a.got));
        stalled = stalled.min(ms(b.sent, a.got) - advanced);
    }
    assert!(
        gained <= GAIN_MAX_MS,
        "{what}: the clock gained {gained:.1} ms on real time"
    );
    eprintln!(
        "{what}: the clock never went back, gained at most {:.1} ms, and stalled for at most {stalled:.0} ms",
        gained.max(0.0)
    );
}

/// Starts a WHIP publisher on the node at `index`.
pub(crate) fn publish(cluster: &Cluster, index: usize, auction: &str, token: &str) -> Publisher {
    let url = format!("{}/whip/{auction}", cluster.nodes[index].http);
    let signal = HttpSignaling::new(vec![url], Some(token.into())).unwrap();
    Publisher::start(PublisherOptions::default(), Arc::new(signal)).unwrap()
}

/// Polls `/api/v1/auctions/{path}` on the node at `index` until the body satisfies `wanted`.
pub(crate) async fn poll_json(
    cluster: &Cluster,
    index: usize,
    path: &str,
    wanted: impl Fn(&Value) -> bool,
) -> serde_json::Value {
    let url = format!("{}/api/v1/auctions/{path}", cluster.nodes[index].http);
    // A restarting node may not be listening yet.
    let fetch = async || match http::get(&url).await {
        Ok(response) => response.json().await.unwrap_or_default(),
        Err(_) => Value::Null,
    };
    wait_for(fetch, wanted).await
}

/// Runs `rushroom admin` through `node`, and returns its exit code, stdout and stderr.
pub(crate) fn run_admin(node: &Node, args: &[&str]) -> (i32, String, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_rushroom"))
        .args(["admin", "--node", &node.grpc, "--who", "olga"])
        .args(args)
        .output()
        .unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (
        output.status.code().unwrap(),
        text(&output.stdout),
        text(&output.stderr),
    )
}

/// The `--json` output of an admin command that must succeed.
#[track_caller]
pub(crate) fn admin_json(node: &Node, args: &[&str]) -> serde_json::Value {
    let (code, stdout, stderr) = run_admin(node, &[&["--json"], args].concat());
    assert_eq!(code, 0, "{args:?} through node {}: {stderr}{stdout}", node.id);
    serde_json::from_str(&stdout).unwrap()
}

pub(crate) fn shipping_address() -> client::ShippingAddress {
    client::ShippingAddress {
        name: "Ann".into(),
        phone: "010-1234-5678".into(),
        country: "KR".into(),
        postal_code: "06236".into(),
        line1: "1 Road".into(),
        ..Default::default()
    }
}
