//! The cluster under test: its nodes, and the network, disks, clocks and services that faults act on.
//!
//! Faults overlap, so they share one `Testbed` on the main thread, and no borrow lasts across an `await`. Nodes must be
//! started from that thread, because the kernel ties their parent-death signal to it.

mod admin;
mod digests;
mod environment;
pub(crate) mod network;
pub(crate) mod sandbox;
pub(crate) mod storage;
mod wan;

pub(crate) use admin::Placement;
pub(crate) use environment::{BACKUP_PREFIX, Environment};

use super::plan::{NodeSpec, Role, Topology};
use anyhow::{Context as _, Result, bail, ensure};
use client::{Api, ApiOptions};
use harness::cluster::{self, PORT_RANGE};
use local_cluster::{Node, NodeConfig, Ports, Signal};
use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
    path::{Path, PathBuf},
    process::{Command, ExitStatus},
    time::{Duration, Instant},
};

/// How long a node may take to stop, or to become ready.
const NODE_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// How to set up a testbed.
#[derive(Clone)]
pub(crate) struct Options {
    pub(crate) dir: PathBuf,
    pub(crate) binary: PathBuf,
    pub(crate) shards: u32,
    pub(crate) tls: bool,
    pub(crate) secret: String,
}

/// The nodes of a run, running or stopped.
pub(crate) struct Testbed {
    /// Declared first, so that the nodes die before their disks and services go away.
    nodes: RefCell<BTreeMap<u64, Node>>,
    /// The shard nodes in service. A node is added when it has joined, and removed before it is decommissioned.
    pub(crate) members: RefCell<BTreeSet<u64>>,
    pub(crate) topology: Topology,
    pub(crate) options: Options,
    pub(crate) environment: Environment,
    /// The nodes that start with another binary than `options.binary`.
    pub(crate) upgraded: RefCell<BTreeMap<u64, PathBuf>>,
    /// A cluster version that every node has reached.
    pub(crate) cluster_version: Cell<u32>,
    admin_requests: Cell<usize>,
    http: reqwest::Client,
}

impl Testbed {
    /// Starts the nodes of `topology` and waits until they are ready.
    pub(crate) async fn start(options: Options, topology: &Topology, environment: Environment) -> Result<Testbed> {
        let testbed = Testbed {
            nodes: RefCell::default(),
            members: RefCell::new(topology.ids_with(Role::Shard).into_iter().collect()),
            topology: topology.clone(),
            upgraded: RefCell::default(),
            options,
            environment,
            cluster_version: Cell::new(0),
            admin_requests: Cell::new(0),
            http: client::tls::http().pool_max_idle_per_host(0).build()?,
        };
        if testbed.options.tls {
            local_cluster::issue_certificates(&testbed.options.binary, &testbed.tls_dir(), Some("chaos"), None)?;
        }
        let (initial, stateless): (Vec<_>, Vec<_>) = topology.nodes().iter().partition(|node| node.has(Role::Shard));
        let ports = Ports::random(initial.len(), PORT_RANGE)?;
        let members = initial.iter().zip(&ports);
        let members = members.map(|(node, ports)| (node.member(), testbed.address(node.id), *ports));
        let bootstrap = local_cluster::bootstrap_lines_for(testbed.options.shards, members);
        for (node, ports) in initial.iter().zip(ports) {
            testbed.launch(node, ports, &bootstrap)?;
        }
        for node in initial {
            testbed.wait_until_ready(node.id).await?;
        }
        for node in stateless {
            testbed.join(node)?;
            testbed.wait_until_ready(node.id).await?;
        }
        // The nodes have sized themselves for their quota. An overload applies it again.
        testbed.environment.limit_cpu(None)?;
        Ok(testbed)
    }

    /// Starts a new node that joins through the current members, without waiting for it.
    pub(crate) fn join(&self, node: &NodeSpec) -> Result<()> {
        let seeds: Result<Vec<_>> = self.member_ids().into_iter().map(|id| self.grpc(id)).collect();
        let join = local_cluster::join_line(&[&seeds?.join(",")]);
        self.launch(node, Ports::random(1, PORT_RANGE)?[0], &join)
    }

    fn launch(&self, node: &NodeSpec, ports: Ports, cluster: &str) -> Result<()> {
        let process = self.create_node(node, self.address(node.id), ports, &self.options.dir, cluster)?;
        self.environment.prepare_node(node, &process.home)?;
        self.nodes.borrow_mut().insert(node.id, process);
        self.spawn(node.id)
    }

    /// Configures a process for the machine of node `machine`, which joins through `seed`. The caller owns it.
    pub(crate) fn create_guest(
        &self,
        node: &NodeSpec,
        machine: u64,
        grpc_port: Option<u16>,
        seed: u64,
    ) -> Result<Node> {
        let dir = self.home(machine).join("guest");
        if dir.exists() {
            std::fs::remove_dir_all(&dir)?;
        }
        let mut ports = Ports::random(1, PORT_RANGE)?[0];
        ports.grpc = grpc_port.unwrap_or(ports.grpc);
        let join = local_cluster::join_line(&[self.grpc(seed)?.as_str()]);
        self.create_node(node, self.address(machine), ports, &dir, &join)
    }

    fn create_node(&self, node: &NodeSpec, ip: Ipv4Addr, ports: Ports, dir: &Path, cluster: &str) -> Result<Node> {
        let binary = &self.options.binary;
        let id = node.id;
        let mut extra = "[auth]\nguest_sellers = true\n\n[demo]\nenabled = true\n".to_owned();
        if self.options.tls {
            if !node.has(Role::Shard) {
                local_cluster::issue_stateless_certificate(binary, &self.tls_dir(), id)?;
            } else if !self.tls_dir().join(format!("node-{id}.crt")).exists() {
                local_cluster::issue_node_certificate(binary, &self.tls_dir(), id, None)?;
            }
            extra += &local_cluster::tls_section(&self.tls_dir(), id);
        }
        let config = NodeConfig {
            member: node.member(),
            ports,
            secret: &self.options.secret,
            cluster,
            media: &format!("ip = '{ip}'"),
            extra: &extra,
        };
        Node::create_on(ip, dir, &config, &node.role_names())
    }

    /// Makes a node run `RUSHROOM_NEXT_BIN` from its next start.
    pub(crate) fn install_next(&self, id: u64) -> Result<()> {
        let path = std::env::var_os("RUSHROOM_NEXT_BIN")
            .context("RUSHROOM_NEXT_BIN must name the `rushroom` binary to upgrade to (see `make roll`)")?;
        self.upgraded.borrow_mut().insert(id, path.into());
        Ok(())
    }

    fn binary(&self, id: u64) -> PathBuf {
        self.upgraded.borrow().get(&id).unwrap_or(&self.options.binary).clone()
    }

    fn tls_dir(&self) -> PathBuf {
        self.options.dir.join("tls")
    }

    pub(crate) fn address(&self, id: u64) -> Ipv4Addr {
        self.environment.address(id)
    }

    pub(crate) fn home(&self, id: u64) -> PathBuf {
        Node::home_in(&self.options.dir, id)
    }

    /// Every node that the run has started, including decommissioned ones.
    pub(crate) fn node_ids(&self) -> Vec<u64> {
        self.nodes.borrow().keys().copied().collect()
    }

    pub(crate) fn member_ids(&self) -> Vec<u64> {
        self.members.borrow().iter().copied().collect()
    }

    pub(crate) fn stateless_ids(&self) -> Vec<u64> {
        let ids = self.node_ids().into_iter();
        ids.filter(|id| *id >= cluster::FIRST_STATELESS_ID).collect()
    }

    /// Calls `action` with a node.
    pub(crate) fn with<T>(&self, id: u64, action: impl FnOnce(&mut Node) -> Result<T>) -> Result<T> {
        let mut nodes = self.nodes.borrow_mut();
        action(nodes.get_mut(&id).with_context(|| format!("there is no node {id}"))?)
    }

    pub(crate) fn url(&self, id: u64) -> Result<String> {
        self.with(id, |node| Ok(node.http.clone()))
    }

    pub(crate) fn grpc(&self, id: u64) -> Result<String> {
        self.with(id, |node| Ok(node.grpc.clone()))
    }

    pub(crate) fn read_log(&self, id: u64) -> Result<String> {
        self.with(id, |node| Ok(node.read_log()))
    }

    /// An API client for the nodes `ids`.
    pub(crate) fn api(&self, ids: &[u64], options: ApiOptions) -> Result<Api> {
        let nodes = ids.iter().map(|id| self.url(*id)).collect::<Result<_>>()?;
        Ok(Api::new(ApiOptions { nodes, ..options })?)
    }

    /// The body that a node returns for `path` on a new connection, whatever the status.
    pub(crate) async fn get(&self, id: u64, path: &str, timeout: Duration) -> Result<String> {
        let request = self.http.get(self.url(id)? + path).timeout(timeout);
        Ok(request.send().await?.text().await?)
    }

    /// The value of a node's metric without labels.
    pub(crate) async fn metric(&self, id: u64, name: &str) -> Option<f64> {
        let text = self.get(id, "/metrics", Duration::from_secs(1)).await.ok()?;
        let value = |line: &str| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok();
        text.lines().find_map(value)
    }

    /// Starts a stopped node.
    pub(crate) fn spawn(&self, id: u64) -> Result<()> {
        self.spawn_with(id, &[])
    }

    /// Like [`Testbed::spawn`], with further environment variables.
    pub(crate) fn spawn_with(&self, id: u64, variables: &[(&str, PathBuf)]) -> Result<()> {
        let mut command = self.node_command(id);
        command.envs(variables.iter().cloned());
        self.with(id, |node| node.spawn(&mut command))
    }

    /// The command that runs a node's binary on its machine.
    pub(crate) fn node_command(&self, id: u64) -> Command {
        self.environment.node_command(id, &self.home(id), &self.binary(id))
    }

    /// Starts a stopped node and waits until it is ready.
    pub(crate) async fn restart(&self, id: u64) -> Result<()> {
        self.spawn(id)?;
        self.wait_until_ready(id).await
    }

    /// Whether a node's process is running. Reaps it if it has exited.
    pub(crate) fn is_running(&self, id: u64) -> Result<bool> {
        self.with(id, |node| Ok(node.reap()?.is_none() && node.pid().is_some()))
    }

    /// Stops a node with SIGTERM, and waits for a successful exit.
    pub(crate) async fn stop(&self, id: u64) -> Result<()> {
        self.with(id, |node| node.signal(Signal::TERM))?;
        let status = self.wait_for_exit(id).await?;
        ensure!(status.success(), "node {id} did not stop cleanly: {status}");
        Ok(())
    }

    pub(crate) async fn wait_for_exit(&self, id: u64) -> Result<ExitStatus> {
        let exited = async || self.with(id, Node::reap)?.context("it is still running");
        let status = retry(NODE_TIMEOUT, POLL_INTERVAL, exited).await;
        status.with_context(|| format!("node {id} did not exit"))
    }

    /// Waits until a node is ready. Fails at once if it exits.
    pub(crate) async fn wait_until_ready(&self, id: u64) -> Result<()> {
        let ready_or_exited = async || match self.is_running(id)? {
            true => self.check_ready(id).await.map(|()| true),
            false => Ok(false),
        };
        let is_ready = retry(NODE_TIMEOUT, POLL_INTERVAL, ready_or_exited).await?;
        let log = self.with(id, |node| Ok(node.log_tail(5)))?;
        ensure!(is_ready, "node {id} has exited; its log ends with:\n{log}");
        Ok(())
    }

    async fn check_ready(&self, id: u64) -> Result<()> {
        let response = self.get(id, "/readyz", Duration::from_secs(2)).await;
        match response.with_context(|| format!("node {id} does not respond"))? {
            body if body.contains(r#""ready":true"#) => Ok(()),
            body => bail!("node {id} is not ready: {body}"),
        }
    }

    /// Panic messages in the nodes' logs.
    pub(crate) fn panics(&self) -> Vec<String> {
        self.nodes.borrow().values().flat_map(Node::panics).collect()
    }

    /// Kills every node.
    pub(crate) fn shut_down(&self) {
        for node in self.nodes.borrow_mut().values_mut() {
            // An error means that the node is not running.
            let _ = node.kill();
        }
    }
}

/// Repeats `attempt` until it succeeds. Returns its last error after `timeout`.
pub(crate) async fn retry<T, F: Future<Output = Result<T>>>(
    timeout: Duration,
    interval: Duration,
    mut attempt: impl FnMut() -> F,
) -> Result<T> {
    let deadline = Instant::now() + timeout;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => tokio::time::sleep(interval).await,
            result => return result,
        }
    }
}

/// Removes what an earlier run left in `dir`. Its nodes had other addresses and another CA.
pub(crate) fn clear_output(dir: &Path) -> Result<()> {
    std::fs::create_dir_all(dir).with_context(|| format!("creating {}", dir.display()))?;
    let is_earlier_run = dir.join("node1/node.toml").exists();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        let is_ours = ["tls", "backups", "restores", "services", "items"]
            .map(|name| dir.join(name))
            .contains(&path);
        if path.join("node.toml").exists() || (is_earlier_run && is_ours) {
            std::fs::remove_dir_all(&path).with_context(|| format!("removing {}", path.display()))?;
        }
    }
    Ok(())
}
