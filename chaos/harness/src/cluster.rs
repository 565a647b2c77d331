//! A local cluster of `rushroom node` processes on loopback, which can be killed, paused and restarted. It starts with
//! three shard nodes.
//!
//! `local_cluster` runs the processes. This module adds the harness's configuration and addresses nodes by id. A panic
//! in a node's log fails the run.

use crate::cpu_quota::CpuQuota;
use anyhow::{Context as _, Result, ensure};
use client::{Api, ApiOptions};
use local_cluster::{INITIAL_MEMBERS, Member, Node, NodeConfig, Ports, Signal};
use std::{
    ops::Range,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

/// Below the kernel's ephemeral ports.
pub const PORT_RANGE: Range<u16> = 12_000..30_000;

/// The lowest id of a node without the `shard` role.
pub const FIRST_STATELESS_ID: u64 = 101;

/// How to set up a cluster.
#[derive(Clone)]
pub struct Options {
    /// Directory for the nodes' data, configuration and logs.
    pub dir: PathBuf,
    /// Number of auction shards.
    pub shards: u32,
    /// Whether nodes use mutual TLS, with a CA created for this run.
    pub tls: bool,
    /// The nodes that advertise a proxy's port instead of their own gRPC port: (node, port).
    pub proxy_ports: Vec<(u64, u16)>,
    /// TOML appended to each node's configuration.
    pub extra_config: String,
}

/// The nodes of a local cluster, running or stopped.
pub struct Cluster {
    binary: PathBuf,
    options: Options,
    secret: String,
    /// Environment variables of every node.
    variables: Vec<(String, String)>,
    /// The shard nodes, followed by the stateless ones.
    nodes: Vec<Node>,
    /// The cgroups of the initial members, if they are limited. Declared last, so that the nodes exit first.
    quotas: Vec<CpuQuota>,
}

impl Cluster {
    /// Writes the configuration and starts all nodes, without waiting for readiness.
    pub fn start(binary: &Path, options: &Options) -> Result<Cluster> {
        Cluster::start_with_variables(binary, options, Vec::new())
    }

    /// Like [`Cluster::start`], with environment variables for every node.
    pub fn start_with_variables(binary: &Path, options: &Options, variables: Vec<(String, String)>) -> Result<Cluster> {
        Cluster::start_limited(binary, options, variables, None)
    }

    /// Like [`Cluster::start_with_variables`], with each initial member limited to `cores` of CPU time.
    pub fn start_limited(
        binary: &Path,
        options: &Options,
        variables: Vec<(String, String)>,
        cores: Option<f64>,
    ) -> Result<Cluster> {
        let quotas = INITIAL_MEMBERS.iter().filter_map(|_| cores.map(CpuQuota::create));
        let quotas = quotas.collect::<Result<_>>()?;
        let ports = Ports::random(INITIAL_MEMBERS.len(), PORT_RANGE)?;
        let mut advertised = ports.clone();
        for &(id, proxy_port) in &options.proxy_ports {
            advertised[id as usize - 1].grpc = proxy_port;
        }
        let bootstrap = local_cluster::bootstrap_lines(options.shards, &advertised);
        if options.tls {
            let tls_dir = options.dir.join("tls");
            if tls_dir.exists() {
                std::fs::remove_dir_all(&tls_dir)?;
            }
            local_cluster::issue_certificates(binary, &tls_dir, None, None)?;
        }
        let mut cluster = Cluster {
            binary: binary.into(),
            options: options.clone(),
            secret: format!("{:032x}{:032x}", rand::random::<u128>(), rand::random::<u128>()),
            variables,
            nodes: Vec::new(),
            quotas,
        };
        for (member, ports) in INITIAL_MEMBERS.into_iter().zip(ports) {
            let home = Node::home_in(&options.dir, member.id);
            // Data from an earlier run has other addresses in its cluster map.
            if home.join("node.toml").exists() {
                std::fs::remove_dir_all(&home)?;
            }
            cluster.write_config(member, ports, &bootstrap, &[])?;
        }
        for member in INITIAL_MEMBERS {
            cluster.spawn(member.id)?;
        }
        Ok(cluster)
    }

    /// Starts an additional node in a new zone. It joins through the first node.
    pub fn join(&mut self, id: u64) -> Result<()> {
        let (zone, region) = (&format!("z{id}"), INITIAL_MEMBERS[0].region);
        let join = local_cluster::join_line(&[&self.grpc(1)?]);
        self.write_config(
            Member { id, zone, region },
            Ports::random(1, PORT_RANGE)?[0],
            &join,
            &[],
        )?;
        self.spawn(id)
    }

    /// Starts a node with one role other than `shard`, waits until it is ready and returns its base URL.
    pub async fn add_stateless(&mut self, id: u64, role: &str, region: &str) -> Result<String> {
        let seeds = self.nodes[..INITIAL_MEMBERS.len()]
            .iter()
            .map(|node| node.grpc.as_str());
        let join = local_cluster::join_line(&seeds.collect::<Vec<_>>());
        if self.options.tls {
            local_cluster::issue_stateless_certificate(&self.binary, &self.options.dir.join("tls"), id)?;
        }
        let member = Member { id, zone: "a", region };
        self.write_config(member, Ports::random(1, PORT_RANGE)?[0], &join, &[role])?;
        self.spawn(id)?;
        self.ready(id, Duration::from_secs(30)).await?;
        Ok(self.node(id)?.http.clone())
    }

    fn write_config(&mut self, member: Member, ports: Ports, cluster: &str, roles: &[&str]) -> Result<()> {
        let Options {
            dir, tls, extra_config, ..
        } = &self.options;
        let mut extra = format!("[auth]\nguest_sellers = true\n\n[demo]\nenabled = true\n{extra_config}");
        if *tls {
            extra += &local_cluster::tls_section(&dir.join("tls"), member.id);
        }
        let config = NodeConfig {
            member,
            ports,
            secret: &self.secret,
            cluster,
            media: "ip = '127.0.0.1'",
            extra: &extra,
        };
        self.nodes.push(Node::create_with_roles(dir, &config, roles)?);
        Ok(())
    }

    /// Changes the limit of a cluster from [`Cluster::start_limited`]. `None` lifts it.
    pub fn limit_cpu(&self, cores: Option<f64>) -> Result<()> {
        self.quotas.iter().try_for_each(|quota| quota.set(cores))
    }

    /// Sets the binary for subsequent starts.
    pub fn use_binary(&mut self, binary: &Path) {
        self.binary = binary.into();
    }

    /// The binary for subsequent starts.
    pub fn binary(&self) -> &Path {
        &self.binary
    }

    /// Sets or removes an environment variable of the nodes that start from now on.
    pub fn set_variable(&mut self, name: &str, value: Option<&str>) {
        self.variables.retain(|(other, _)| other != name);
        self.variables.extend(value.map(|value| (name.into(), value.into())));
    }

    /// A node's gRPC address, for other nodes and the admin CLI.
    pub fn grpc(&mut self, id: u64) -> Result<String> {
        Ok(self.node(id)?.grpc.clone())
    }

    /// The paths of a node's configuration and log.
    pub fn files(&mut self, id: u64) -> Result<(PathBuf, PathBuf)> {
        let node = self.node(id)?;
        Ok((node.config_file.clone(), node.log_file.clone()))
    }

    /// The shard nodes' base URLs, in order of id.
    pub fn urls(&self) -> Vec<String> {
        let shard_nodes = self.nodes.iter().filter(|node| node.id < FIRST_STATELESS_ID);
        shard_nodes.map(|node| node.http.clone()).collect()
    }

    /// The process id of a running node.
    pub fn pid(&mut self, id: u64) -> Result<u32> {
        self.node(id)?.pid().context("the node is not running")
    }

    /// Process ids of the running nodes, in order of node id.
    pub fn pids(&self) -> Vec<u32> {
        self.nodes.iter().filter_map(Node::pid).collect()
    }

    /// An API client for all nodes, with `attempt` as the timeout of each request.
    pub fn api(&self, attempt: Duration, seed: u64) -> Result<Api> {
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
    pub fn spawn(&mut self, id: u64) -> Result<()> {
        let mut quotas = INITIAL_MEMBERS.iter().zip(&self.quotas);
        let mut command = match quotas.find(|(member, _)| member.id == id) {
            Some((_, quota)) => quota.command(&self.binary),
            None => Command::new(&self.binary),
        };
        command.envs(self.variables.iter().cloned());
        self.node(id)?
            .spawn(command.env_remove("RUSHROOM_BIN").env("RUST_BACKTRACE", "1"))
    }

    /// Kills a node with SIGKILL and reaps it.
    pub fn kill(&mut self, id: u64) -> Result<()> {
        self.node(id)?.kill()
    }

    /// Stops a node gracefully with SIGTERM, and waits for a successful exit.
    pub async fn stop(&mut self, id: u64, within: Duration) -> Result<()> {
        self.node(id)?.signal(Signal::TERM)?;
        let status = self.node(id)?.wait_for_exit(within).await?;
        ensure!(status.success(), "node {id} did not stop cleanly: {status}");
        Ok(())
    }

    /// Reaps a node that has exited, so that it can be started again.
    pub fn forget_ended(&mut self, id: u64) -> Result<()> {
        self.node(id)?.reap().map(drop)
    }

    /// Pauses a node with SIGSTOP, or resumes it with SIGCONT.
    pub fn freeze(&mut self, id: u64, frozen: bool) -> Result<()> {
        self.node(id)?.signal(if frozen { Signal::STOP } else { Signal::CONT })
    }

    /// Waits until a node reports that it is ready.
    pub async fn ready(&mut self, id: u64, within: Duration) -> Result<()> {
        let node = self.node(id)?;
        let api = Api::new(ApiOptions {
            nodes: vec![node.http.clone()],
            ..ApiOptions::default()
        })?;
        let (deadline, interval) = (Instant::now() + within, Duration::from_millis(20));
        node.wait_until_ready(deadline, interval, || api.ready(0)).await
    }

    /// Waits until the three initial members are ready.
    pub async fn all_ready(&mut self) -> Result<()> {
        for id in 1..=3 {
            self.ready(id, Duration::from_secs(30)).await?;
        }
        Ok(())
    }

    /// Panic messages in the nodes' logs.
    pub fn panics(&self) -> Vec<String> {
        self.nodes.iter().flat_map(Node::panics).collect()
    }
}

/// A random free port below the ephemeral range.
pub fn free_port() -> Result<u16> {
    local_cluster::random_free_port(PORT_RANGE, &[])
}

/// The binary under test: `RUSHROOM_BIN` if set, otherwise a fresh release build.
pub fn binary() -> Result<PathBuf> {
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
