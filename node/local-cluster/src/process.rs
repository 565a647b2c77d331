//! One `rushroom node` process and its directory, which holds `node.toml`, `node.log` and `data`.
//!
//! No node outlives its parent: `Drop` kills it, and `--die-with` covers a parent that crashes.

use crate::{NodeConfig, Signal, write_private};
use anyhow::{Context as _, Result, bail, ensure};
use rustix::process::{Pid, kill_process};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// Log lines quoted in an error, because the log may be in a temporary directory that is deleted on exit.
const ERROR_LOG_LINES: usize = 12;

/// A configured node, running or stopped.
pub struct Node {
    /// The node id.
    pub id: u64,
    /// The base URL for clients.
    pub http: String,
    /// The gRPC address, for other nodes and the admin CLI.
    pub grpc: String,
    /// The node's directory.
    pub home: PathBuf,
    /// The config file.
    pub config_file: PathBuf,
    /// The file to which the output of every start is appended.
    pub log_file: PathBuf,
    child: Option<Child>,
}

impl Node {
    /// The directory of node `id` in a cluster's directory.
    pub fn home_in(cluster_dir: &Path, id: u64) -> PathBuf {
        cluster_dir.join(format!("node{id}"))
    }

    /// Writes a node's config file without starting it. Existing data is kept.
    pub fn create(cluster_dir: &Path, config: &NodeConfig) -> Result<Node> {
        Node::create_with_roles(cluster_dir, config, &[])
    }

    /// Like [`Node::create`], for a node that runs only `roles`, such as `["edge"]`. Without `shard`, `config.cluster`
    /// must be a [`join_line`](crate::join_line).
    pub fn create_with_roles(cluster_dir: &Path, config: &NodeConfig, roles: &[&str]) -> Result<Node> {
        Node::create_on(Ipv4Addr::LOCALHOST, cluster_dir, config, roles)
    }

    /// Like [`Node::create_with_roles`], for a node that listens on `ip`.
    pub fn create_on(ip: Ipv4Addr, cluster_dir: &Path, config: &NodeConfig, roles: &[&str]) -> Result<Node> {
        let home = Node::home_in(cluster_dir, config.member.id);
        std::fs::create_dir_all(&home).with_context(|| format!("creating {}", home.display()))?;
        let config_file = home.join("node.toml");
        write_private(&config_file, &config.to_toml(&home, ip, roles))?;
        Ok(Node {
            id: config.member.id,
            http: format!("http://{ip}:{}", config.ports.http),
            grpc: format!("{ip}:{}", config.ports.grpc),
            log_file: home.join("node.log"),
            home,
            config_file,
            child: None,
        })
    }

    /// Starts the node without waiting for it. `command` gives the binary and its environment. The calling thread must
    /// outlive the node, because the kernel ties the parent-death signal to that thread.
    pub fn spawn(&mut self, command: &mut Command) -> Result<()> {
        ensure!(self.child.is_none(), "node {} is already running", self.id);
        let log = std::fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(&self.log_file);
        let log = log.with_context(|| format!("opening {}", self.log_file.display()))?;
        command.args(["node", "--die-with", &std::process::id().to_string(), "--config"]);
        command.arg(&self.config_file);
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let child = command.spawn();
        self.child = Some(child.with_context(|| format!("starting {}", command.get_program().display()))?);
        Ok(())
    }

    /// The process id, from `spawn` until the process is reaped.
    pub fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Sends a signal to the process.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        let pid = self.pid().and_then(|pid| Pid::from_raw(pid.cast_signed()));
        let pid = pid.with_context(|| format!("node {} is not running", self.id))?;
        kill_process(pid, signal).with_context(|| format!("sending {signal:?} to node {}", self.id))
    }

    /// Kills the process with SIGKILL and reaps it.
    pub fn kill(&mut self) -> Result<()> {
        let mut child = self
            .child
            .take()
            .with_context(|| format!("node {} is not running", self.id))?;
        child.kill()?;
        child.wait()?;
        Ok(())
    }

    /// Reaps the process if it has exited, so that the node can be started again.
    pub fn reap(&mut self) -> Result<Option<ExitStatus>> {
        let status = self.child.as_mut().map(Child::try_wait).transpose()?.flatten();
        if status.is_some() {
            self.child = None;
        }
        Ok(status)
    }

    /// Waits for the process to exit, and reaps it.
    pub async fn wait_for_exit(&mut self, timeout: Duration) -> Result<ExitStatus> {
        ensure!(self.child.is_some(), "node {} is not running", self.id);
        let deadline = Instant::now() + timeout;
        loop {
            if let Some(status) = self.reap()? {
                return Ok(status);
            }
            if Instant::now() >= deadline {
                bail!(self.describe_failure(&format!("has not exited after {timeout:?}")));
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Calls `is_ready` every `interval` until it returns true. Fails if the process exits or the deadline passes.
    pub async fn wait_until_ready<F: Future<Output = bool>>(
        &mut self,
        deadline: Instant,
        interval: Duration,
        is_ready: impl Fn() -> F,
    ) -> Result<()> {
        loop {
            if let Some(status) = self.reap()? {
                bail!(self.describe_failure(&format!("exited while starting ({status})")));
            }
            if is_ready().await {
                return Ok(());
            }
            if Instant::now() >= deadline {
                bail!(self.describe_failure("did not become ready in time"));
            }
            tokio::time::sleep(interval).await;
        }
    }

    /// The whole log, which is empty before the first start.
    pub fn read_log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log_file).unwrap_or_default()).into_owned()
    }

    /// The last `count` lines of the log.
    pub fn log_tail(&self, count: usize) -> String {
        let log = self.read_log();
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(count)..].join("\n")
    }

    /// The location and message of each panic in the log, prefixed with the node id.
    pub fn panics(&self) -> Vec<String> {
        let log = self.read_log();
        let next_lines = log.lines().skip(1).chain([""]);
        log.lines()
            .zip(next_lines)
            .filter(|(line, _)| line.contains("panicked at"))
            .map(|(location, message)| format!("node {}: {location} {message}", self.id))
            .collect()
    }

    fn describe_failure(&self, failure: &str) -> String {
        let (path, tail) = (self.log_file.display(), self.log_tail(ERROR_LOG_LINES));
        format!("node {} {failure}; {path} ends with:\n{tail}", self.id)
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // An error means that the node is not running.
        let _ = self.kill();
    }
}

/// Waits until `/readyz` succeeds on each node in turn. `timeout` covers all nodes, and `http` must have a request
/// timeout.
pub async fn wait_until_all_ready(nodes: &mut [Node], http: &reqwest::Client, timeout: Duration) -> Result<()> {
    let deadline = Instant::now() + timeout;
    for node in nodes {
        let url = &format!("{}/readyz", node.http);
        let is_ready = move || async move {
            let response = http.get(url).send().await;
            response.is_ok_and(|response| response.status().is_success())
        };
        node.wait_until_ready(deadline, Duration::from_millis(50), is_ready)
            .await?;
    }
    Ok(())
}
