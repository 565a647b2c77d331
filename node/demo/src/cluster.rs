//! The demo's cluster: its configuration, and three child processes of this binary on loopback, in two regions.

use crate::ports;
use anyhow::{Context as _, Result};
use local_cluster::{INITIAL_MEMBERS, Node, NodeConfig, Signal, toml_path};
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

/// The processes of a demo.
pub(crate) struct Cluster {
    /// The nodes, in the order of `INITIAL_MEMBERS`.
    pub(crate) nodes: Vec<Node>,
    /// The certificate directory, if TLS is enabled.
    pub(crate) tls_dir: Option<PathBuf>,
    binary: PathBuf,
    ports_file: Option<PathBuf>,
}

impl Cluster {
    /// Writes each node's configuration and certificate, without starting any node.
    pub(crate) fn prepare(dir: &Path, base: Option<u16>, ports_file: Option<PathBuf>, plain: bool) -> Result<Cluster> {
        let binary = std::env::current_exe().context("finding this program")?;
        let tls_dir = (!plain).then(|| dir.join("tls"));
        let nodes = write_configs(dir, base, tls_dir.as_deref())?;
        if let Some(tls_dir) = &tls_dir {
            local_cluster::issue_certificates(&binary, tls_dir, Some("demo"), Some(CERTIFICATE_DAYS))?;
        }
        Ok(Cluster {
            nodes,
            tls_dir,
            binary,
            ports_file,
        })
    }

    /// Starts the nodes that are not running, and waits until all are ready.
    pub(crate) async fn start(&mut self) -> Result<()> {
        for node in self.nodes.iter_mut().filter(|node| node.pid().is_none()) {
            // Use a separate process group, so that Ctrl-C reaches only the parent, which drains the children.
            node.spawn(Command::new(&self.binary).process_group(0))?;
        }
        let http = client::tls::http().timeout(Duration::from_secs(1)).build();
        let http = http.context("creating an HTTP client")?;
        local_cluster::wait_until_all_ready(&mut self.nodes, &http, READY_TIMEOUT).await?;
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

    /// The nodes' base URLs, by node index.
    pub(crate) fn urls(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.http.clone()).collect()
    }

    fn write_ports_file(&self) -> Result<()> {
        let Some(path) = &self.ports_file else { return Ok(()) };
        let nodes = self.nodes.iter().zip(INITIAL_MEMBERS).map(|(node, member)| {
            json!({
                "id": node.id, "http": node.http, "grpc": node.grpc, "pid": node.pid(),
                "region": member.region, "log": node.log_file,
            })
        });
        // Write and rename, so that a reader never sees a partial file.
        let temporary = path.with_extension("new");
        std::fs::write(&temporary, json!({"nodes": nodes.collect::<Vec<_>>()}).to_string())?;
        std::fs::rename(&temporary, path).with_context(|| format!("writing {}", path.display()))
    }
}

/// Writes the config files of a demo in `dir`, with ports from `base_port` upwards and certificates from `tls_dir`.
pub fn write_configs(dir: &Path, base_port: Option<u16>, tls_dir: Option<&Path>) -> Result<Vec<Node>> {
    std::fs::create_dir_all(dir).with_context(|| format!("creating {}", dir.display()))?;
    let all_ports = ports::load_or_allocate(dir, INITIAL_MEMBERS.len() as u16, base_port)?;
    let secret = load_or_create_secret(dir)?;
    let bootstrap = local_cluster::bootstrap_lines(SHARDS, &all_ports);
    let [recordings, items] = ["recordings", "items"].map(|name| toml_path("file://", &dir.join(name)));
    let nodes = INITIAL_MEMBERS.into_iter().zip(all_ports).map(|(member, ports)| {
        let tls = tls_dir
            .map(|dir| local_cluster::tls_section(dir, member.id))
            .unwrap_or_default();
        let media = format!(
            "ip = '127.0.0.1'\ntcp_port = {}\nrecord = true\nrecord_to = {recordings}",
            ports.media
        );
        let extra =
            format!("[items]\nstore = {items}\n\n[auth]\nguest_sellers = true\n\n[demo]\nenabled = true\n{tls}");
        let config = NodeConfig {
            member,
            ports,
            secret: &secret,
            cluster: &bootstrap,
            media: &media,
            extra: &extra,
        };
        Node::create(dir, &config)
    });
    nodes.collect()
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
