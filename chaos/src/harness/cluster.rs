//! A local cluster of three `rushroom node` processes on loopback, which can be killed, paused and restarted.
//!
//! No node outlives the harness: `Drop` kills them, and `--die-with` covers a crash. Ports are below the ephemeral
//! range, so that an outgoing connection cannot take a node's port during a restart. Each node's output is appended to
//! its own log file, and a panic there fails the run.

use anyhow::{Context as _, Result, bail, ensure};
use client::{Api, ApiOptions, SeededRng};
use rustix::process::{Pid, Signal, kill_process};
use std::{
    fmt::Write as _,
    net::{TcpListener, UdpSocket},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

/// The initial members: (id, zone, region).
const NODES: [(u64, &str, &str); 3] = [(1, "a", "seoul"), (2, "b", "seoul"), (3, "c", "tokyo")];
/// Port range, below the kernel's ephemeral ports.
const PORTS: (u64, u64) = (12_000, 30_000);

/// A node in a different region than node `id`.
pub(crate) fn far_from(id: u64) -> u64 {
    let region = |id| NODES.iter().find(|node| node.0 == id).map(|node| node.2);
    let far = NODES.iter().find(|node| Some(node.2) != region(id));
    far.map_or(id, |node| node.0)
}

/// How to set up a cluster.
pub(crate) struct Options {
    /// Directory for the nodes' data, configuration and logs.
    pub(crate) dir: PathBuf,
    pub(crate) shards: u32,
    /// Whether nodes use mutual TLS, with a CA created for this run.
    pub(crate) tls: bool,
    /// Seeds the ports and the cluster secret.
    pub(crate) seed: u64,
    /// A node that advertises a proxy's port instead of its own gRPC port: (node, port).
    pub(crate) proxy_port: Option<(u64, u16)>,
    /// TOML appended to each node's configuration.
    pub(crate) extra_config: String,
}

struct Node {
    id: u64,
    http: String,
    grpc: String,
    config_path: PathBuf,
    log: PathBuf,
    child: Option<Child>,
}

/// The nodes of a local cluster, running or stopped.
pub(crate) struct Cluster {
    binary: PathBuf,
    nodes: Vec<Node>,
}

impl Cluster {
    /// Writes the configuration and starts all nodes, without waiting for readiness.
    pub(crate) fn start(binary: &Path, options: &Options) -> Result<Cluster> {
        // Mix in the process id, so that two harnesses with the same seed pick different ports.
        let mut rng = SeededRng::new(options.seed ^ (u64::from(std::process::id()) << 32));
        let ports: Vec<[u16; 4]> = NODES.iter().map(|_| node_ports(&mut rng)).collect::<Result<_>>()?;
        let secret: String = (0..4).fold(String::new(), |mut text, _| {
            let _ = write!(text, "{:016x}", rng.next_u64());
            text
        });
        let mut members = String::new();
        for ((id, zone, region), [http, grpc, _, trunk]) in NODES.iter().zip(&ports) {
            let grpc = options
                .proxy_port
                .filter(|proxy| proxy.0 == *id)
                .map_or(*grpc, |proxy| proxy.1);
            let _ = writeln!(
                members,
                "  \"id={id} zone={zone} region={region} grpc=127.0.0.1:{grpc} http=http://127.0.0.1:{http} trunk=127.0.0.1:{trunk}\","
            );
        }
        let tls_dir = options.dir.join("tls");
        if options.tls {
            issue_certificates(binary, &tls_dir)?;
        }
        let mut cluster = Cluster {
            binary: binary.into(),
            nodes: Vec::new(),
        };
        for ((id, zone, region), [http, grpc, media, trunk]) in NODES.iter().zip(&ports) {
            let node_dir = options.dir.join(format!("node{id}"));
            // Data from an earlier run has other addresses in its cluster map.
            if node_dir.join("node.toml").exists() {
                std::fs::remove_dir_all(&node_dir)?;
            }
            std::fs::create_dir_all(&node_dir)?;
            let data = toml::Value::String(node_dir.join("data").display().to_string());
            let text = format!(
                "[node]\nid = {id}\nzone = \"{zone}\"\nregion = \"{region}\"\ndir = {data}\n\n\
                 [http]\nlisten = \"127.0.0.1:{http}\"\n\n[grpc]\nlisten = \"127.0.0.1:{grpc}\"\n\n\
                 [media]\nip = \"127.0.0.1\"\nudp_port = {media}\ntrunk_port = {trunk}\n\n\
                 [cluster]\nshards = {}\nsecret = \"{secret}\"\nfounders = [\n{members}]\n\n\
                 [auth]\nguest_sellers = true\n\n[demo]\nenabled = true\n",
                options.shards
            );
            let text = text + &options.extra_config;
            let text = if options.tls {
                text + &tls_config(&tls_dir, *id)
            } else {
                text
            };
            let config_path = node_dir.join("node.toml");
            std::fs::write(&config_path, text)?;
            let (http, log) = (format!("http://127.0.0.1:{http}"), node_dir.join("node.log"));
            let grpc = format!("127.0.0.1:{grpc}");
            cluster.nodes.push(Node {
                id: *id,
                http,
                grpc,
                config_path,
                log,
                child: None,
            });
        }
        for id in 1..=3 {
            cluster.spawn(id)?;
        }
        Ok(cluster)
    }

    /// Starts an additional node in a new zone. It joins through the first node.
    pub(crate) fn join(&mut self, id: u64) -> Result<()> {
        let mut rng = SeededRng::new(id ^ (u64::from(std::process::id()) << 32));
        let ports = node_ports(&mut rng)?;
        let first = self.nodes.first().context("there is no node to join through")?;
        let node_dir = first
            .config_path
            .parent()
            .and_then(Path::parent)
            .context("the first node has no parent directory")?;
        let node_dir = node_dir.join(format!("node{id}"));
        std::fs::create_dir_all(&node_dir)?;
        let template = std::fs::read_to_string(&first.config_path)?.parse()?;
        let text = joiner_config(template, id, &node_dir, ports, &first.grpc)?;
        let node = Node {
            id,
            http: format!("http://127.0.0.1:{}", ports[0]),
            grpc: format!("127.0.0.1:{}", ports[1]),
            config_path: node_dir.join("node.toml"),
            log: node_dir.join("node.log"),
            child: None,
        };
        std::fs::write(&node.config_path, text)?;
        self.nodes.push(node);
        self.spawn(id)
    }

    /// Sets the binary for subsequent starts.
    pub(crate) fn use_binary(&mut self, binary: &Path) {
        self.binary = binary.into();
    }

    pub(crate) fn binary(&self) -> &Path {
        &self.binary
    }

    /// A node's gRPC address, for other nodes and the admin CLI.
    pub(crate) fn grpc(&mut self, id: u64) -> Result<String> {
        Ok(self.node(id)?.grpc.clone())
    }

    /// The paths of a node's configuration and log.
    pub(crate) fn files(&mut self, id: u64) -> Result<(PathBuf, PathBuf)> {
        let node = self.node(id)?;
        Ok((node.config_path.clone(), node.log.clone()))
    }

    /// Base URLs, in order of id.
    pub(crate) fn urls(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.http.clone()).collect()
    }

    /// Process ids of the running nodes, in order of node id.
    pub(crate) fn pids(&self) -> Vec<u32> {
        let children = self.nodes.iter().filter_map(|node| node.child.as_ref());
        children.map(Child::id).collect()
    }

    /// An API client for all nodes, with `attempt` as the timeout of each request.
    pub(crate) fn api(&self, attempt: Duration, seed: u64) -> Result<Api> {
        Ok(Api::new(ApiOptions {
            nodes: self.urls(),
            attempt,
            seed,
            ..ApiOptions::default()
        })?)
    }

    fn node(&mut self, id: u64) -> Result<&mut Node> {
        self.nodes.iter_mut().find(|node| node.id == id).context("no such node")
    }

    /// Starts a stopped node. Call it on the main thread: the parent-death signal is tied to the spawning thread.
    pub(crate) fn spawn(&mut self, id: u64) -> Result<()> {
        let binary = self.binary.clone();
        let node = self.node(id)?;
        ensure!(node.child.is_none(), "node {id} is already running");
        let log = std::fs::OpenOptions::new().create(true).append(true).open(&node.log)?;
        let child = Command::new(&binary)
            .args(["node", "--config"])
            .arg(&node.config_path)
            .args(["--die-with", &std::process::id().to_string()])
            .env_remove("RUSHROOM_BIN")
            .env("RUST_BACKTRACE", "1")
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .with_context(|| format!("starting {}", binary.display()))?;
        node.child = Some(child);
        Ok(())
    }

    /// Kills a node with SIGKILL and reaps it.
    pub(crate) fn kill(&mut self, id: u64) -> Result<()> {
        let child = self.node(id)?.child.take();
        let Some(mut child) = child else {
            bail!("node {id} is not running")
        };
        child.kill()?;
        child.wait()?;
        Ok(())
    }

    /// Stops a node gracefully with SIGTERM, and waits for a successful exit.
    pub(crate) async fn stop(&mut self, id: u64, within: Duration) -> Result<()> {
        let child = self.node(id)?.child.as_mut().context("the node is not running")?;
        let pid = Pid::from_raw(i32::try_from(child.id())?).context("invalid process id")?;
        kill_process(pid, Signal::TERM)?;
        let status = self.ended(id, within).await?;
        ensure!(status.success(), "node {id} did not stop cleanly: {status}");
        Ok(())
    }

    /// Waits for a node to exit.
    pub(crate) async fn ended(&mut self, id: u64, within: Duration) -> Result<std::process::ExitStatus> {
        let until = Instant::now() + within;
        let node = self.node(id)?;
        let child = node.child.as_mut().context("the node is not running")?;
        loop {
            if let Some(status) = child.try_wait()? {
                node.child = None;
                return Ok(status);
            }
            ensure!(Instant::now() < until, "node {id} has not exited after {within:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Reaps a node that has exited, so that it can be started again.
    pub(crate) fn forget_ended(&mut self, id: u64) -> Result<()> {
        let node = self.node(id)?;
        let ended = node.child.as_mut().map(Child::try_wait).transpose()?.flatten();
        if ended.is_some() {
            node.child = None;
        }
        Ok(())
    }

    /// Pauses a node with SIGSTOP, or resumes it with SIGCONT.
    pub(crate) fn freeze(&mut self, id: u64, frozen: bool) -> Result<()> {
        let child = self.node(id)?.child.as_ref().context("the node is not running")?;
        let pid = Pid::from_raw(i32::try_from(child.id())?).context("invalid process id")?;
        kill_process(pid, if frozen { Signal::STOP } else { Signal::CONT })?;
        Ok(())
    }

    /// Waits until a node reports that it is ready.
    pub(crate) async fn ready(&mut self, id: u64, api: &Api, within: Duration) -> Result<()> {
        let until = Instant::now() + within;
        let index = self
            .nodes
            .iter()
            .position(|node| node.id == id)
            .context("no such node")?;
        loop {
            if api.ready(index).await {
                return Ok(());
            }
            let node = self.node(id)?;
            if let Some(status) = node.child.as_mut().map(Child::try_wait).transpose()?.flatten() {
                bail!("node {id} exited unexpectedly: {status}; see {}", node.log.display());
            }
            ensure!(
                Instant::now() < until,
                "node {id} isn't ready after {within:?}; see {}",
                node.log.display()
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until the three initial members are ready.
    pub(crate) async fn all_ready(&mut self, api: &Api) -> Result<()> {
        for id in 1..=3 {
            self.ready(id, api, Duration::from_secs(30)).await?;
        }
        Ok(())
    }

    /// Panic messages in the nodes' logs.
    pub(crate) fn panics(&self) -> Vec<String> {
        let mut found = Vec::new();
        for node in &self.nodes {
            let text = std::fs::read_to_string(&node.log).unwrap_or_default();
            let lines = text.lines().filter(|line| line.contains("panicked at"));
            found.extend(lines.map(|line| format!("node {}: {line}", node.id)));
        }
        found
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for child in self.nodes.iter_mut().filter_map(|node| node.child.as_mut()) {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Derives a joining node's configuration from that of an initial member.
fn joiner_config(
    mut template: toml::Table,
    id: u64,
    node_dir: &Path,
    [http, grpc, media, trunk]: [u16; 4],
    seed_node: &str,
) -> Result<String> {
    let string = |text: String| toml::Value::String(text);
    let sections = [
        ("node", "id", toml::Value::Integer(id.cast_signed())),
        ("node", "zone", string(format!("z{id}"))),
        ("node", "dir", string(node_dir.join("data").display().to_string())),
        ("http", "listen", string(format!("127.0.0.1:{http}"))),
        ("grpc", "listen", string(format!("127.0.0.1:{grpc}"))),
        ("media", "udp_port", toml::Value::Integer(media.into())),
        ("media", "trunk_port", toml::Value::Integer(trunk.into())),
        ("cluster", "join", string(seed_node.to_owned())),
    ];
    for (section, key, value) in sections {
        let table = template.get_mut(section).and_then(toml::Value::as_table_mut);
        table.context("a section is missing")?.insert(key.into(), value);
    }
    if let Some(cluster) = template.get_mut("cluster").and_then(toml::Value::as_table_mut) {
        cluster.remove("founders");
        cluster.remove("shards");
    }
    Ok(template.to_string())
}

/// Free ports for one node: HTTP, gRPC, media and trunk.
fn node_ports(rng: &mut SeededRng) -> Result<[u16; 4]> {
    let (http, grpc) = (free_tcp_port(rng)?, free_tcp_port(rng)?);
    Ok([http, grpc, free_udp_port(rng)?, free_udp_port(rng)?])
}

/// A free TCP port below the ephemeral range.
pub(crate) fn free_tcp_port(rng: &mut SeededRng) -> Result<u16> {
    pick_port(rng, |port| TcpListener::bind(("127.0.0.1", port)).is_ok())
}

fn free_udp_port(rng: &mut SeededRng) -> Result<u16> {
    pick_port(rng, |port| UdpSocket::bind(("127.0.0.1", port)).is_ok())
}

fn pick_port(rng: &mut SeededRng, free: impl Fn(u16) -> bool) -> Result<u16> {
    for _ in 0..200 {
        let port = u16::try_from(rng.between(PORTS.0, PORTS.1))?;
        if free(port) {
            return Ok(port);
        }
    }
    bail!("no free port in {PORTS:?}")
}

/// The binary under test: `RUSHROOM_BIN` if set, otherwise a fresh release build.
pub(crate) fn binary() -> Result<PathBuf> {
    if let Some(path) = std::env::var_os("RUSHROOM_BIN") {
        return Ok(path.into());
    }
    tracing::info!("building the node (set RUSHROOM_BIN to skip this)");
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let out = Command::new(cargo)
        .args([
            "build",
            "--release",
            "-p",
            "node",
            "--message-format",
            "json-render-diagnostics",
        ])
        .stderr(Stdio::inherit())
        .output()
        .context("running cargo")?;
    ensure!(out.status.success(), "building the node failed");
    let text = String::from_utf8_lossy(&out.stdout);
    let path = text.lines().rev().find_map(|line| {
        let message: serde_json::Value = serde_json::from_str(line).ok()?;
        let ours = message["target"]["name"] == "rushroom";
        message["executable"].as_str().filter(|_| ours).map(PathBuf::from)
    });
    path.context("cargo named no executable")
}

/// Creates a CA and node certificates with the `rushroom` CLI.
fn issue_certificates(binary: &Path, tls_dir: &Path) -> Result<()> {
    let make = |args: &[&str]| -> Result<()> {
        let made = Command::new(binary)
            .arg("node")
            .args(args)
            .arg("--out")
            .arg(tls_dir)
            .output();
        let made = made.with_context(|| format!("starting {}", binary.display()))?;
        ensure!(
            made.status.success(),
            "{args:?}: {}",
            String::from_utf8_lossy(&made.stderr)
        );
        Ok(())
    };
    if tls_dir.exists() {
        std::fs::remove_dir_all(tls_dir)?;
    }
    make(&["init-ca"])?;
    let ca = tls_dir.display().to_string();
    for (id, ..) in NODES {
        make(&["cert", "--ca", &ca, "--node", &id.to_string()])?;
    }
    Ok(())
}

fn tls_config(tls_dir: &Path, id: u64) -> String {
    let file = |name: String| toml::Value::String(tls_dir.join(name).display().to_string());
    let (ca, cert, key) = (
        file("ca.crt".into()),
        file(format!("node-{id}.crt")),
        file(format!("node-{id}.key")),
    );
    format!("\n[tls]\nca = {ca}\ncert = {cert}\nkey = {key}\n")
}
