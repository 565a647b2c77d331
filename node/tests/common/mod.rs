//! The test cluster: real `rushroom node` processes in a temporary directory, which tests start, kill and restart. The
//! nodes exit with the test process, however it ends.

#![allow(dead_code)]

pub(crate) mod browser;
pub(crate) mod oidc;
mod ports;
pub(crate) mod s3;
#[path = "../../../.ci/services/service.rs"]
pub(crate) mod service;
pub(crate) mod tampering_proxy;

use client::media::{HttpSignaling, Publisher, PublisherOptions};
use client::{Api, ApiOptions, Role, Session, wire::NewAuction};
use ports::Ports;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Timeout for any event that must happen.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// Config for tests that kill no node and need all nodes ready throughout. Under parallel tests a node can be
/// descheduled for longer than the default 300 ms, which causes an election and makes nodes unready.
pub(crate) const NO_ELECTIONS: &str = "[raft]\nelection_max_ms = 10000";

/// (id, zone, region).
const NODES: [(u64, &str, &str); 3] = [(1, "a", "seoul"), (2, "b", "seoul"), (3, "c", "tokyo")];

/// Number of auction shards in a test cluster.
pub(crate) const SHARDS: u32 = 8;

/// The cluster secret, which tests also use to mint tokens.
pub(crate) const SECRET: &str = "5bd1e995a1b2c3d4e5f60718293a4b5c6d7e8f90a1b2c3d4e5f60718293a4b5c";

pub(crate) struct Node {
    pub(crate) id: u64,
    pub(crate) http: String,
    pub(crate) grpc: String,
    /// The directory that holds the node's config, log file and data.
    pub(crate) home: PathBuf,
    pub(crate) config_file: PathBuf,
    log: PathBuf,
    child: Option<Child>,
}

impl Node {
    /// The contents of the node's log file.
    pub(crate) fn read_log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap()
    }
}

pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Node>,
    /// A library for `LD_PRELOAD`. It receives the node's directory in `SHIM_DIR`.
    preload: Option<PathBuf>,
    /// Extra environment variables for the nodes.
    environment: Vec<(String, String)>,
    dir: tempfile::TempDir,
    ports: Ports,
}

fn owned(environment: &[(&str, &str)]) -> Vec<(String, String)> {
    let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    environment.iter().map(owned).collect()
}

/// Waits until the `/readyz` body mentions `what` (or, if `wanted` is false, no longer does). The node must stay ready.
pub(crate) async fn wait_for_warning(node: &Node, what: &str, wanted: bool) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let ready = reqwest::get(format!("{}/readyz", node.http)).await.unwrap();
        let (status, body) = (ready.status().as_u16(), ready.text().await.unwrap());
        assert_eq!(status, 200, "{body}");
        if body.contains(what) == wanted {
            return;
        }
        assert!(Instant::now() < deadline, "{what}, {wanted}: {body}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Waits until `/readyz` of `node` responds with `status` and a body that contains `text`.
pub(crate) async fn wait_for_readyz(node: &Node, status: u16, text: &str) {
    let http = client::tls::http().build().unwrap();
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let (code, body) = match http.get(format!("{}/readyz", node.http)).send().await {
            Ok(response) => (response.status().as_u16(), response.text().await.unwrap()),
            Err(error) => (0, error.to_string()),
        };
        if code == status && body.contains(text) {
            return;
        }
        assert!(Instant::now() < deadline, "node {}: {code} {body}", node.id);
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

impl Cluster {
    /// Starts three nodes and waits until they are ready. `more` is TOML appended after the `[log]` section. In it,
    /// `{id}` expands to the node id, and lines that start with `media.` move to `[media]`.
    pub(crate) async fn start(more: &str) -> Cluster {
        Cluster::start_with_disk(more, 4_194_304, None).await
    }

    /// Like `start`, with the given WAL segment size and `LD_PRELOAD` library.
    pub(crate) async fn start_with_disk(more: &str, segment_bytes: u64, preload: Option<PathBuf>) -> Cluster {
        let mut cluster = Cluster::prepare(more, segment_bytes);
        cluster.preload = preload;
        cluster.start_all().await;
        cluster
    }

    /// Like `start`, with extra environment variables.
    pub(crate) async fn start_with(more: &str, environment: &[(&str, &str)]) -> Cluster {
        let mut cluster = Cluster::prepare(more, 4_194_304);
        cluster.environment = owned(environment);
        cluster.start_all().await;
        cluster
    }

    /// Waits until each auction shard is led by its preferred leader. A node that started late gets its leaderships by a
    /// transfer some seconds later.
    pub(crate) async fn wait_for_preferred_leaders(&self) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let status = admin_json(&self.nodes[0], &["status"]);
            let shards = &status["shards"].as_array().unwrap()[1..];
            if shards.iter().all(|shard| shard["leader"] == shard["replicas"][0]) {
                return;
            }
            assert!(Instant::now() < deadline, "not the preferred leaders: {shards:?}");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    /// Writes the config of three initial members without starting them.
    pub(crate) fn prepare(more: &str, segment_bytes: u64) -> Cluster {
        let dir = tempfile::tempdir().unwrap();
        let media: String = more
            .lines()
            .filter_map(|line| line.strip_prefix("media."))
            .map(|line| format!("{line}\n"))
            .collect();
        let more: String = more
            .lines()
            .filter(|line| !line.starts_with("media."))
            .map(|line| format!("{line}\n"))
            .collect();
        let mut block = Ports::claim();
        let ports = block.take(12);
        let founders: Vec<String> = NODES
            .iter()
            .enumerate()
            .map(|(i, (id, zone, region))| {
                let (http, grpc, trunk) = (ports[i], ports[3 + i], ports[9 + i]);
                format!(
                    "\"id={id} zone={zone} region={region} grpc=127.0.0.1:{grpc} http=http://127.0.0.1:{http} trunk=127.0.0.1:{trunk}\""
                )
            })
            .collect();
        let nodes = NODES.iter().enumerate().map(|(i, (id, zone, region))| {
            let home = dir.path().join(format!("node{id}"));
            std::fs::create_dir_all(&home).unwrap();
            let settings = home.join("node.toml");
            let text = format!(
                "[node]\nid = {id}\nzone = '{zone}'\nregion = '{region}'\ndir = '{}'\n[http]\nlisten = '127.0.0.1:{}'\n\
                 [grpc]\nlisten = '127.0.0.1:{}'\n[media]\nudp_port = {}\ntrunk_port = {}\n{media}\
                 [cluster]\nshards = {SHARDS}\nsecret = '{SECRET}'\ninitial_members = [{}]\n[log]\nsegment_bytes = {segment_bytes}\n{more}\n",
                home.join("data").display(),
                ports[i],
                ports[3 + i],
                ports[6 + i],
                ports[9 + i],
                founders.join(", "),
                more = more.replace("{id}", &id.to_string()),
            );
            std::fs::write(&settings, text).unwrap();
            let grpc = format!("127.0.0.1:{}", ports[3 + i]);
            let (http, log) = (format!("http://127.0.0.1:{}", ports[i]), home.join("log"));
            Node { id: *id, http, grpc, home, config_file: settings, log, child: None }
        });
        Cluster {
            nodes: nodes.collect(),
            preload: None,
            environment: Vec::new(),
            dir,
            ports: block,
        }
    }

    /// Starts a single-node cluster.
    pub(crate) async fn single_node(more: &str) -> Cluster {
        Cluster::single_node_with(more, &[]).await
    }

    /// Like `alone`, with extra environment variables.
    pub(crate) async fn single_node_with(more: &str, environment: &[(&str, &str)]) -> Cluster {
        let mut cluster = Cluster {
            nodes: Vec::new(),
            preload: None,
            environment: owned(environment),
            dir: tempfile::tempdir().unwrap(),
            ports: Ports::claim(),
        };
        cluster.add(1, "a", &format!("shards = {SHARDS}"), more);
        cluster.start_all().await;
        cluster
    }

    /// Starts a new node that joins through the first node, and waits until it is ready.
    pub(crate) async fn join(&mut self, id: u64, zone: &str) {
        self.join_with(id, zone, "").await;
    }

    /// Like `admit`, with extra config.
    pub(crate) async fn join_with(&mut self, id: u64, zone: &str, more: &str) {
        let join = format!("join = '{}'", self.nodes[0].grpc);
        self.add(id, zone, &join, more);
        self.start_all().await;
    }

    /// Writes the config of a new node. `cluster` holds the `[cluster]` lines that bootstrap or join a cluster.
    pub(crate) fn add(&mut self, id: u64, zone: &str, cluster: &str, more: &str) {
        let ports = self.ports.take(4);
        let home = self.dir.path().join(format!("node{id}"));
        std::fs::create_dir_all(&home).unwrap();
        let settings = home.join("node.toml");
        let text = format!(
            "[node]\nid = {id}\nzone = '{zone}'\nregion = 'tokyo'\ndir = '{}'\n[http]\nlisten = '127.0.0.1:{}'\n\
             [grpc]\nlisten = '127.0.0.1:{}'\n[media]\nudp_port = {}\ntrunk_port = {}\n\
             [cluster]\nsecret = '{SECRET}'\n{cluster}\n[log]\nsegment_bytes = 4194304\n{more}\n",
            home.join("data").display(),
            ports[0],
            ports[1],
            ports[2],
            ports[3],
            more = more.replace("{id}", &id.to_string()),
        );
        std::fs::write(&settings, text).unwrap();
        let (http, grpc) = (
            format!("http://127.0.0.1:{}", ports[0]),
            format!("127.0.0.1:{}", ports[1]),
        );
        let log = home.join("log");
        self.nodes.push(Node {
            id,
            http,
            grpc,
            home,
            config_file: settings,
            log,
            child: None,
        });
    }

    /// Replaces text in a node's config file. The change takes effect at the next start.
    pub(crate) fn edit_config(&self, index: usize, part: &str, by: &str) {
        let path = &self.nodes[index].config_file;
        let text = std::fs::read_to_string(path).unwrap();
        assert!(text.contains(part), "{part:?} isn't in {text}");
        std::fs::write(path, text.replacen(part, by, 1)).unwrap();
    }

    /// Assigns new ports to a stopped node, as if it had moved to another machine.
    pub(crate) fn relocate(&mut self, index: usize) {
        let ports = self.ports.take(2);
        let node = &mut self.nodes[index];
        let (http, grpc) = (format!("127.0.0.1:{}", ports[0]), format!("127.0.0.1:{}", ports[1]));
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
        if node.child.is_none() {
            let log = std::fs::OpenOptions::new()
                .create(true)
                .append(true)
                .open(&node.log)
                .unwrap();
            let mut command = Command::new(env!("CARGO_BIN_EXE_rushroom"));
            if let Some(library) = &self.preload {
                command.env("LD_PRELOAD", library).env("SHIM_DIR", &node.home);
            }
            // Most tests create auctions, and few run an identity provider.
            let child = command
                .env("RUSHROOM_AUTH_GUEST_SELLERS", "true")
                .envs(self.environment.iter().cloned())
                .args(["node", "--die-with", &std::process::id().to_string(), "--config"])
                .arg(&node.config_file)
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(log)
                .spawn()
                .unwrap();
            node.child = Some(child);
        }
    }

    /// Starts the stopped nodes and waits until all nodes are ready.
    pub(crate) async fn start_all(&mut self) {
        self.spawn_all();
        let http = client::tls::http().build().unwrap();
        let deadline = Instant::now() + TIMEOUT;
        for i in 0..self.nodes.len() {
            loop {
                let node = &mut self.nodes[i];
                let ended = node.child.as_mut().unwrap().try_wait().unwrap();
                assert!(
                    ended.is_none(),
                    "node {} ended: {ended:?}\n{}",
                    node.id,
                    tail(&node.log)
                );
                let response = http
                    .get(format!("{}/readyz", node.http))
                    .timeout(Duration::from_secs(2))
                    .send()
                    .await;
                if response.is_ok_and(|a| a.status().is_success()) {
                    break;
                }
                assert!(
                    Instant::now() < deadline,
                    "node {} is not ready\n{}",
                    node.id,
                    tail(&node.log)
                );
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    }

    /// Sends SIGKILL to all these nodes before waiting for any of them.
    pub(crate) fn kill(&mut self, indexes: &[usize]) {
        for index in indexes {
            self.nodes[*index].child.as_mut().unwrap().kill().unwrap();
        }
        for index in indexes {
            self.nodes[*index].child.take().unwrap().wait().unwrap();
        }
    }

    /// Waits for the node at index `place` to exit by itself. Returns its exit status and log.
    pub(crate) async fn wait_for_exit(&mut self, index: usize) -> (ExitStatus, String) {
        let deadline = Instant::now() + TIMEOUT;
        let node = &mut self.nodes[index];
        loop {
            if let Some(status) = node.child.as_mut().unwrap().try_wait().unwrap() {
                node.child = None;
                return (status, std::fs::read_to_string(&node.log).unwrap());
            }
            assert!(
                Instant::now() < deadline,
                "node {} goes on\n{}",
                node.id,
                tail(&node.log)
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// A client that tries the node at index `place` first.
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
        for node in &self.nodes {
            let log = node.read_log();
            let line = log.lines().find(|l| l.contains("panicked at"));
            assert!(line.is_none(), "node {}: {line:?}\n{}", node.id, tail(&node.log));
        }
    }
}

fn tail(log: &std::path::Path) -> String {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<_> = text.lines().collect();
    lines[lines.len().saturating_sub(40)..].join("\n")
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // The log files are deleted with the directory, so print their tails first.
            for node in &self.nodes {
                eprintln!("--- node {}\n{}", node.id, tail(&node.log));
            }
        }
        for child in self.nodes.iter_mut().filter_map(|n| n.child.as_mut()) {
            let _ = child.kill();
            let _ = child.wait();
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

/// Starts a WHIP publisher on the node at index `place`.
pub(crate) fn publish(cluster: &Cluster, index: usize, auction: &str, token: &str) -> Publisher {
    let url = format!("{}/whip/{auction}", cluster.nodes[index].http);
    let signal = HttpSignaling::new(vec![url], Some(token.into())).unwrap();
    Publisher::start(PublisherOptions::default(), Arc::new(signal)).unwrap()
}

/// Polls `/api/v1/auctions/{path}` on the node at index `place` until the body satisfies `wanted`.
pub(crate) async fn poll_json(
    cluster: &Cluster,
    index: usize,
    path: &str,
    wanted: impl Fn(&serde_json::Value) -> bool,
) -> serde_json::Value {
    let url = format!("{}/api/v1/auctions/{path}", cluster.nodes[index].http);
    let deadline = Instant::now() + TIMEOUT;
    loop {
        // A restarting node may not be listening yet.
        let response = match reqwest::get(&url).await {
            Ok(response) => response.json().await.unwrap_or_default(),
            Err(_) => serde_json::Value::Null,
        };
        if wanted(&response) {
            return response;
        }
        assert!(Instant::now() < deadline, "{path}: {response:#}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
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
