//! The demo's cluster: its configuration, and child processes of this binary on loopback, in two regions.

use crate::ports;
use anyhow::{Context as _, Result};
use client::api::admin::DemoStatus;
use local_cluster::{INITIAL_MEMBERS, Member, Node, NodeConfig, Ports, Signal, toml_path};
use serde_json::json;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;

/// Number of auction shards.
pub(crate) const SHARDS: u32 = 16;
const CERTIFICATE_DAYS: u32 = 365;
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for a node's graceful shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(8);
/// The directory in which nodes leave requests for the demo (`crate::supervisor`, `crate::experiments`).
const CONTROL_DIR: &str = "control";

/// The nodes that the console can add, in order.
#[rustfmt::skip]
const ADDED_MEMBERS: [Member; 5] = [
    Member { id: 4, zone: "d", region: "tokyo" },
    Member { id: 5, zone: "e", region: "seoul" },
    Member { id: 6, zone: "f", region: "tokyo" },
    Member { id: 7, zone: "g", region: "seoul" },
    Member { id: 8, zone: "h", region: "tokyo" },
];

/// The processes of a demo.
pub(crate) struct Cluster {
    /// The nodes, in the order of `INITIAL_MEMBERS` and `ADDED_MEMBERS`.
    pub(crate) nodes: Vec<Node>,
    /// The certificate directory, if TLS is enabled.
    pub(crate) tls_dir: Option<PathBuf>,
    /// Environment variables of every node.
    pub(crate) variables: Vec<(&'static str, String)>,
    pub(crate) dir: PathBuf,
    binary: PathBuf,
    http: reqwest::Client,
    ports_file: Option<PathBuf>,
}

impl Cluster {
    /// Writes each node's configuration and certificate, without starting any node. Nodes that an earlier demo in
    /// `dir` added are included, because they hold replicas.
    pub(crate) fn prepare(dir: &Path, base: Option<u16>, ports_file: Option<PathBuf>, plain: bool) -> Result<Cluster> {
        let binary = std::env::current_exe().context("finding this program")?;
        let tls_dir = (!plain).then(|| dir.join("tls"));
        let nodes = write_configs(dir, base, tls_dir.as_deref())?;
        if let Some(tls_dir) = &tls_dir {
            local_cluster::issue_certificates(&binary, tls_dir, Some("demo"), Some(CERTIFICATE_DAYS))?;
        }
        // An earlier demo may have left requests and results. On the first run there is nothing to remove.
        let _ = std::fs::remove_dir_all(dir.join(CONTROL_DIR));
        std::fs::create_dir_all(dir.join(CONTROL_DIR)).context("creating the control directory")?;
        let http = client::tls::http().timeout(Duration::from_secs(1)).build();
        let mut cluster = Cluster {
            nodes,
            tls_dir,
            variables: Vec::new(),
            dir: dir.to_owned(),
            binary,
            http: http.context("creating an HTTP client")?,
            ports_file,
        };
        let was_added = |member: &&Member| Node::home_in(dir, member.id).exists();
        for _ in ADDED_MEMBERS.iter().take_while(was_added) {
            cluster.add_node()?;
        }
        Ok(cluster)
    }

    /// Writes the configuration and certificate of one more node, which joins when it starts. Returns its index.
    pub(crate) fn add_node(&mut self) -> Result<usize> {
        let index = self.nodes.len();
        let member = ADDED_MEMBERS.get(index - INITIAL_MEMBERS.len());
        let member = *member.with_context(|| format!("the demo runs at most {index} nodes"))?;
        let home = Node::home_in(&self.dir, member.id);
        std::fs::create_dir_all(&home).with_context(|| format!("creating {}", home.display()))?;
        let ports = ports::load_or_allocate(&home, 1, None)?[0];
        if let Some(tls_dir) = &self.tls_dir {
            local_cluster::issue_node_certificate(&self.binary, tls_dir, member.id, Some(CERTIFICATE_DAYS))?;
        }
        let seeds: Vec<&str> = self.nodes.iter().map(|node| node.grpc.as_str()).collect();
        let join = local_cluster::join_line(&seeds);
        let node = write_config(&self.dir, member, ports, &join, self.tls_dir.as_deref())?;
        self.nodes.push(node);
        Ok(index)
    }

    /// Whether a node has left this request. Removes it.
    pub(crate) fn take_request(&self, name: &str) -> bool {
        std::fs::remove_file(self.dir.join(CONTROL_DIR).join(name)).is_ok()
    }

    /// Writes the file from which the nodes serve `GET /api/v1/admin/demo`.
    pub(crate) fn publish_status(&self, status: &DemoStatus) -> Result<()> {
        let path = self.dir.join(CONTROL_DIR).join("status.json");
        write_atomically(&path, &serde_json::to_string(status)?)
    }

    /// Starts a node without waiting for it.
    pub(crate) fn spawn(&mut self, index: usize) -> Result<()> {
        // Use a separate process group, so that Ctrl-C reaches only the parent, which drains the children.
        self.nodes[index].spawn(Command::new(&self.binary).process_group(0).envs(self.variables.clone()))
    }

    pub(crate) async fn is_ready(&self, index: usize) -> bool {
        let response = self.http.get(format!("{}/readyz", self.nodes[index].http)).send().await;
        response.is_ok_and(|response| response.status().is_success())
    }

    /// Starts the nodes that are not running, and waits until the initial members are ready.
    pub(crate) async fn start(&mut self) -> Result<()> {
        for index in 0..self.nodes.len() {
            if self.nodes[index].pid().is_none() {
                self.spawn(index)?;
            }
        }
        let initial = &mut self.nodes[..INITIAL_MEMBERS.len()];
        local_cluster::wait_until_all_ready(initial, &self.http, READY_TIMEOUT).await?;
        self.write_ports_file()
    }

    /// Reaps a node that exited on its own, and returns its index and exit status.
    pub(crate) fn reap_exited(&mut self) -> Option<(usize, ExitStatus)> {
        let mut nodes = self.nodes.iter_mut().enumerate();
        nodes.find_map(|(index, node)| Some((index, node.reap().ok()??)))
    }

    /// Logs and counts the panics in all nodes' logs.
    pub(crate) fn panic_count(&self) -> u64 {
        let panics: Vec<String> = self.nodes.iter().flat_map(Node::panics).collect();
        for line in &panics {
            tracing::error!(line, "a node panicked");
        }
        panics.len() as u64
    }

    /// Sends SIGTERM to all nodes, and kills each one that does not exit within `DRAIN_TIMEOUT`.
    pub(crate) async fn stop(&mut self) {
        // Signalling or killing fails only if the node is not running.
        for node in &self.nodes {
            let _ = node.signal(Signal::TERM);
        }
        for node in &mut self.nodes {
            if node.wait_for_exit(DRAIN_TIMEOUT).await.is_err() {
                let _ = node.kill();
            }
        }
    }

    /// The initial members' base URLs, by node index.
    pub(crate) fn urls(&self) -> Vec<String> {
        self.nodes
            .iter()
            .take(INITIAL_MEMBERS.len())
            .map(|node| node.http.clone())
            .collect()
    }

    pub(crate) fn write_ports_file(&self) -> Result<()> {
        let Some(path) = &self.ports_file else { return Ok(()) };
        let members = INITIAL_MEMBERS.into_iter().chain(ADDED_MEMBERS);
        let nodes = self.nodes.iter().zip(members).map(|(node, member)| {
            json!({
                "id": node.id, "http": node.http, "grpc": node.grpc, "pid": node.pid(),
                "region": member.region, "log": node.log_file,
            })
        });
        write_atomically(path, &json!({"nodes": nodes.collect::<Vec<_>>()}).to_string())
    }
}

/// Writes and renames, so that a reader never sees a partial file.
pub(crate) fn write_atomically(path: &Path, text: &str) -> Result<()> {
    let temporary = path.with_extension("new");
    let written = std::fs::write(&temporary, text).and_then(|()| std::fs::rename(&temporary, path));
    written.with_context(|| format!("writing {}", path.display()))
}

/// Writes the config files of a demo in `dir`, with ports from `base_port` upwards and certificates from `tls_dir`.
pub fn write_configs(dir: &Path, base_port: Option<u16>, tls_dir: Option<&Path>) -> Result<Vec<Node>> {
    std::fs::create_dir_all(dir).with_context(|| format!("creating {}", dir.display()))?;
    let all_ports = ports::load_or_allocate(dir, INITIAL_MEMBERS.len() as u16, base_port)?;
    let bootstrap = local_cluster::bootstrap_lines(SHARDS, &all_ports);
    let members = INITIAL_MEMBERS.into_iter().zip(all_ports);
    members
        .map(|(member, ports)| write_config(dir, member, ports, &bootstrap, tls_dir))
        .collect()
}

/// `cluster` holds the `[cluster]` lines that bootstrap or join the cluster.
fn write_config(dir: &Path, member: Member, ports: Ports, cluster: &str, tls_dir: Option<&Path>) -> Result<Node> {
    let [recordings, items] = ["recordings", "items"].map(|name| toml_path("file://", &dir.join(name)));
    let control = toml_path("", &dir.join(CONTROL_DIR));
    let tls = tls_dir
        .map(|dir| local_cluster::tls_section(dir, member.id))
        .unwrap_or_default();
    let media = format!(
        "ip = '127.0.0.1'\ntcp_port = {}\nrecord = true\nrecord_to = {recordings}",
        ports.media
    );
    let extra = format!(
        "[items]\nstore = {items}\n\n[auth]\nguest_sellers = true\n\n\
         [demo]\nenabled = true\ncontrol_dir = {control}\n{tls}"
    );
    let secret = load_or_create_secret(dir)?;
    let config = NodeConfig {
        member,
        ports,
        secret: &secret,
        cluster,
        media: &media,
        extra: &extra,
    };
    Node::create(dir, &config)
}

/// The cluster secret is stored in `dir`, so that tokens survive a restart of the demo.
fn load_or_create_secret(dir: &Path) -> Result<String> {
    let path = dir.join("secret");
    if let Ok(text) = std::fs::read_to_string(&path) {
        return Ok(text);
    }
    let text = hex::encode(rand::random::<[u8; 32]>());
    local_cluster::write_private(&path, &text)?;
    Ok(text)
}
