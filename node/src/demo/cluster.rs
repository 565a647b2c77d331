//! Launches and supervises three `rushroom node` processes on loopback, in two regions.
//!
//! Each child has a directory with its configuration and log. A parent that is killed cannot clean up, so each child
//! asks the kernel to kill it when the parent exits (`--die-with`).

use super::ports::{self, Ports};
use crate::tls::{Identity, issue};
use anyhow::{Context as _, Result, bail};
use serde_json::json;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::process::{Child, Command};

/// The (id, zone, region) of each node. A node's `place` is its index in this array.
pub(super) const NODES: [(u64, &str, &str); 3] = [(1, "a", "seoul"), (2, "b", "seoul"), (3, "c", "tokyo")];
/// Validity period of the demo's certificates.
const CERTIFICATE_VALIDITY: time::Duration = time::Duration::days(365);
/// Number of auction shards.
pub(super) const SHARDS: u32 = 16;
/// Timeout for the nodes to become ready.
const READY: Duration = Duration::from_secs(30);
/// Number of log lines included in a startup error.
const LAST_WORDS: usize = 12;
/// Readiness poll interval.
const LOOK: Duration = Duration::from_millis(50);
/// Timeout for a child's graceful shutdown.
const DRAIN: Duration = Duration::from_secs(8);

/// One node process of the demo.
pub(super) struct Node {
    /// The node id.
    pub(super) id: u64,
    /// The media region.
    pub(super) region: &'static str,
    /// The ports that it listens on.
    pub(super) ports: Ports,
    dir: PathBuf,
    child: Option<Child>,
}

impl Node {
    /// Base URL for clients.
    pub(super) fn http(&self) -> String {
        format!("http://127.0.0.1:{}", self.ports.http)
    }

    /// The path of the node's log file.
    pub(super) fn log(&self) -> PathBuf {
        self.dir.join("node.log")
    }

    /// The tail of the log. Errors quote it, because a temporary directory is deleted on exit.
    fn last_words(&self) -> String {
        let text = std::fs::read_to_string(self.log()).unwrap_or_default();
        let lines: Vec<_> = text.lines().collect();
        lines[lines.len().saturating_sub(LAST_WORDS)..].join("\n")
    }

    fn pid(&self) -> Option<u32> {
        self.child.as_ref().and_then(Child::id)
    }
}

/// The processes of a demo.
pub(super) struct Cluster {
    /// The nodes, in the order of `NODES`.
    pub(super) nodes: Vec<Node>,
    /// The certificate directory, if TLS is enabled.
    certificates: Option<PathBuf>,
    exe: PathBuf,
    http: reqwest::Client,
    ports_file: Option<PathBuf>,
}

impl Cluster {
    /// Writes each node's configuration, without starting any process.
    pub(super) fn prepare(dir: &Path, base: Option<u16>, ports_file: Option<PathBuf>, plain: bool) -> Result<Cluster> {
        std::fs::create_dir_all(dir).with_context(|| format!("making {}", dir.display()))?;
        let ports = ports::load_or_allocate(dir, NODES.len() as u16, base)?;
        let secret = secret(dir)?;
        let certificates = (!plain).then(|| certificates(&dir.join("tls"))).transpose()?;
        let mut nodes = Vec::new();
        for ((id, zone, region), ports_of) in NODES.into_iter().zip(&ports) {
            let home = dir.join(format!("node{id}"));
            std::fs::create_dir_all(&home).with_context(|| format!("making {}", home.display()))?;
            let settings =
                settings(id, zone, region, &home, &ports, *ports_of, &secret) + &tls(certificates.as_deref(), id);
            write_private(&home.join("node.toml"), &settings)?;
            nodes.push(Node {
                id,
                region,
                ports: *ports_of,
                dir: home,
                child: None,
            });
        }
        let exe = std::env::current_exe().context("finding this program")?;
        let http = reqwest::Client::builder()
            .timeout(Duration::from_secs(1))
            .build()
            .context("an HTTP client")?;
        Ok(Cluster {
            nodes,
            certificates,
            exe,
            http,
            ports_file,
        })
    }

    /// The certificate directory, if TLS is enabled.
    pub(super) fn certificates(&self) -> Option<&Path> {
        self.certificates.as_deref()
    }

    /// Starts all nodes and waits until they are ready.
    pub(super) async fn start(&mut self) -> Result<()> {
        for index in 0..self.nodes.len() {
            self.spawn(index)?;
        }
        self.ready().await
    }

    /// Starts one node again, and waits until it is ready.
    pub(super) async fn restart(&mut self, index: usize) -> Result<()> {
        self.spawn(index)?;
        self.ready().await
    }

    fn spawn(&mut self, index: usize) -> Result<()> {
        let node = &mut self.nodes[index];
        let log = std::fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(node.dir.join("node.log"));
        let log = log.with_context(|| format!("the log of node {}", node.id))?;
        let child = Command::new(&self.exe)
            .arg("node")
            .arg("--config")
            .arg(node.dir.join("node.toml"))
            .arg("--die-with")
            .arg(std::process::id().to_string())
            .stdin(Stdio::null())
            .stdout(Stdio::from(log.try_clone()?))
            .stderr(Stdio::from(log))
            // Use a separate process group, so that Ctrl-C reaches only the parent, which drains the children.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("starting node {}", node.id))?;
        node.child = Some(child);
        Ok(())
    }

    async fn ready(&mut self) -> Result<()> {
        let until = tokio::time::Instant::now() + READY;
        for index in 0..self.nodes.len() {
            loop {
                let node = &mut self.nodes[index];
                let Some(child) = &mut node.child else { break };
                if let Some(status) = child.try_wait()? {
                    bail!(
                        "node {} ended while starting ({status})\n{}",
                        node.id,
                        node.last_words()
                    );
                }
                let answer = self.http.get(format!("{}/readyz", node.http())).send().await;
                if answer.is_ok_and(|a| a.status().is_success()) {
                    break;
                }
                if tokio::time::Instant::now() >= until {
                    bail!("node {} is not ready after {READY:?}\n{}", node.id, node.last_words());
                }
                tokio::time::sleep(LOOK).await;
            }
        }
        self.write_ports_file()
    }

    /// Sends SIGKILL to a node and waits for it to exit.
    pub(super) async fn kill(&mut self, index: usize) -> Result<()> {
        if let Some(mut child) = self.nodes[index].child.take() {
            child
                .kill()
                .await
                .with_context(|| format!("killing node {}", self.nodes[index].id))?;
        }
        Ok(())
    }

    /// Reaps a node that exited on its own, and returns its index and exit status.
    pub(super) fn reap_exited(&mut self) -> Option<(usize, std::process::ExitStatus)> {
        for (index, node) in self.nodes.iter_mut().enumerate() {
            if let Some(Ok(Some(status))) = node.child.as_mut().map(Child::try_wait) {
                node.child = None;
                return Some((index, status));
            }
        }
        None
    }

    /// Logs and counts the panics in all nodes' logs.
    pub(super) fn panic_count(&self) -> Result<u64> {
        let mut panic_count = 0;
        for node in &self.nodes {
            let log = std::fs::read_to_string(node.log()).with_context(|| format!("the log of node {}", node.id))?;
            for line in log.lines().filter(|l| l.contains("panicked at")) {
                tracing::error!(node = node.id, line, "a node panicked");
                panic_count += 1;
            }
        }
        Ok(panic_count)
    }

    /// Sends SIGTERM to all nodes, and kills each one that does not exit within `DRAIN`.
    pub(super) async fn stop(&mut self) {
        for node in &self.nodes {
            let pid = node
                .pid()
                .and_then(|pid| rustix::process::Pid::from_raw(pid.cast_signed()));
            if let Some(pid) = pid {
                // An error means that the child has already exited.
                let _ = rustix::process::kill_process(pid, rustix::process::Signal::TERM);
            }
        }
        for node in &mut self.nodes {
            let Some(mut child) = node.child.take() else { continue };
            if tokio::time::timeout(DRAIN, child.wait()).await.is_err() {
                let _ = child.kill().await;
            }
        }
    }

    /// The nodes' base URLs, in the order of `NODES`.
    pub(super) fn urls(&self) -> Vec<String> {
        self.nodes.iter().map(Node::http).collect()
    }

    fn write_ports_file(&self) -> Result<()> {
        let Some(path) = &self.ports_file else { return Ok(()) };
        let nodes: Vec<_> = self
            .nodes
            .iter()
            .map(|n| {
                let grpc = format!("127.0.0.1:{}", n.ports.grpc);
                json!({"id": n.id, "http": n.http(), "grpc": grpc, "pid": n.pid(), "region": n.region, "log": n.log()})
            })
            .collect();
        // Write and rename, so that a reader never sees a partial file.
        let fresh = path.with_extension("new");
        std::fs::write(&fresh, json!({"nodes": nodes}).to_string())?;
        std::fs::rename(&fresh, path).with_context(|| format!("writing {}", path.display()))
    }
}

/// Writes a file that only its owner may read.
fn write_private(path: &Path, text: &str) -> Result<()> {
    use std::io::Write as _;
    use std::os::unix::fs::OpenOptionsExt as _;
    let file = std::fs::OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(path);
    file.and_then(|mut f| f.write_all(text.as_bytes()))
        .with_context(|| format!("writing {}", path.display()))
}

/// Loads or creates the token secret. It is stored in `dir`, so that tokens survive a restart of the demo.
fn secret(dir: &Path) -> Result<String> {
    std::fs::create_dir_all(dir).with_context(|| format!("making {}", dir.display()))?;
    let path = dir.join("secret");
    if let Ok(text) = std::fs::read_to_string(&path) {
        return Ok(text);
    }
    let text = hex::encode(rand::random::<[u8; 32]>());
    write_private(&path, &text)?;
    Ok(text)
}

/// Creates the demo's CA if there is none, and issues fresh certificates for the nodes and an operator.
fn certificates(dir: &Path) -> Result<PathBuf> {
    if !dir.join("ca.crt").exists() {
        issue::create_ca(dir, CERTIFICATE_VALIDITY)?;
    }
    let nodes = NODES.iter().map(|(id, ..)| Identity::Node(*id));
    for whom in nodes.chain([Identity::Operator("demo".into())]) {
        issue::issue_certificate(dir, &whom, CERTIFICATE_VALIDITY, dir)?;
    }
    Ok(dir.to_path_buf())
}

fn tls(certificates: Option<&Path>, id: u64) -> String {
    let Some(certificates) = certificates else {
        return String::new();
    };
    let file = |name: String| toml::Value::String(certificates.join(name).display().to_string());
    let (ca, cert, key) = (
        file("ca.crt".into()),
        file(format!("node-{id}.crt")),
        file(format!("node-{id}.key")),
    );
    format!("\n[tls]\nca = {ca}\ncert = {cert}\nkey = {key}\n")
}

fn settings(id: u64, zone: &str, region: &str, home: &Path, all: &[Ports], own: Ports, secret: &str) -> String {
    let mut founders = String::new();
    for ((id, zone, region), p) in NODES.iter().zip(all) {
        let _ = writeln!(
            founders,
            "  \"id={id} zone={zone} region={region} grpc=127.0.0.1:{} http=http://127.0.0.1:{} trunk=127.0.0.1:{}\",",
            p.grpc, p.http, p.trunk
        );
    }
    let data = toml::Value::String(home.join("data").display().to_string());
    let recordings = home.with_file_name("recordings");
    let recordings = toml::Value::String(format!("file://{}", recordings.display()));
    let items = toml::Value::String(format!("file://{}", home.with_file_name("items").display()));
    format!(
        "[node]\nid = {id}\nzone = \"{zone}\"\nregion = \"{region}\"\ndir = {data}\n\n\
         [http]\nlisten = \"127.0.0.1:{}\"\n\n[grpc]\nlisten = \"127.0.0.1:{}\"\n\n\
         [media]\nip = \"127.0.0.1\"\nudp_port = {}\ntcp_port = {}\ntrunk_port = {}\nrecord = true\nrecord_to = {recordings}\n\n\
         [items]\nstore = {items}\n\n\
         [cluster]\nshards = {SHARDS}\nsecret = \"{secret}\"\ninitial_members = [\n{founders}]\n\n\
         [auth]\nguest_sellers = true\n\n[demo]\nenabled = true\n",
        own.http, own.grpc, own.media, own.media, own.trunk
    )
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::config::{self, TomlFile};

    #[test]
    fn every_node_config_is_valid() {
        let ports = ports::pick(3, Some(9000)).unwrap();
        for ((id, zone, region), own) in NODES.into_iter().zip(&ports) {
            let text = settings(
                id,
                zone,
                region,
                Path::new("/tmp/a \"quoted\" folder"),
                &ports,
                *own,
                &"ab".repeat(32),
            );
            let text = text + &tls(Some(Path::new("/tmp/a \"quoted\" folder/tls")), id);
            let file = TomlFile::parse("node.toml", &text);
            let config = config::read(&[&file]).map_err(|f| format!("{f:?}")).unwrap();
            assert_eq!(
                (
                    config.node_id,
                    config.initial_members().len(),
                    config.demo_enabled,
                    config.auth_guest_sellers
                ),
                (id, 3, true, true)
            );
        }
    }
}
