//! Starts etcd and BullMQ as child processes, and runs their load generators.
//!
//! ```text
//!   harness --> etcd x 3                       harness --> redis-server, worker.mjs
//!           '-> load --endpoints … --> leader          '-> load.mjs --> redis <--> worker
//! ```
//!
//! A load generator prints `from` and `until` around its measured interval, and the servers' CPU time is read at those
//! lines. Nothing is installed here: the error for a missing program says how to get it.

use crate::resource_usage::{CpuSnapshot, CpuTime};
use anyhow::{Context as _, Result, ensure};
use harness::{
    cluster,
    process::{LineProcess, supervised_command},
};
use serde_json::Value;
use std::{
    collections::BTreeSet,
    ffi::OsStr,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use tokio::{
    net::TcpStream,
    process::{Child, Command},
};

const START_TIMEOUT: Duration = Duration::from_secs(30);
/// How much longer than its measured interval a load generator may take.
const SLACK: Duration = Duration::from_secs(60);

/// Paths and versions of the baselines' programs.
#[derive(Debug, Default)]
pub(super) struct Tools {
    etcd: PathBuf,
    load: PathBuf,
    bullmq: PathBuf,
    pub(super) etcd_version: String,
    pub(super) redis_version: String,
}

impl Tools {
    /// Locates all programs. The error lists every one that is missing.
    pub(super) fn find(peers: &Path) -> Result<Tools> {
        let (etcd, load, bullmq) = (peers.join("bin/etcd"), peers.join("bin/load"), peers.join("bullmq"));
        let mut missing = Vec::new();
        for path in [&etcd, &load, &bullmq.join("node_modules/bullmq/package.json")] {
            if !path.is_file() {
                missing.push(format!(
                    "{} (`make bench-peers` builds it; needs Go 1.27, Node.js 26 and npm)",
                    path.display()
                ));
            }
        }
        let redis_version = version("redis-server");
        if redis_version.is_none() {
            missing.push("redis-server (Debian: apt-get install redis-server)".into());
        }
        if version("node").is_none() {
            missing.push("node (Debian: apt-get install nodejs npm)".into());
        }
        let etcd_version = version(&etcd);
        ensure!(
            missing.is_empty(),
            "missing programs for the baselines:\n  {}",
            missing.join("\n  ")
        );
        Ok(Tools {
            // Absolute paths do not depend on a child's working directory.
            etcd: etcd.canonicalize()?,
            load: load.canonicalize()?,
            bullmq: bullmq.canonicalize()?,
            etcd_version: etcd_version.context("etcd --version failed")?,
            redis_version: redis_version.unwrap_or_default(),
        })
    }
}

/// The first line of a program's `--version` output.
fn version(program: impl AsRef<OsStr>) -> Option<String> {
    let out = std::process::Command::new(program).arg("--version").output().ok()?;
    let text = String::from_utf8_lossy(&out.stdout);
    let line = out.status.success().then(|| text.lines().next())??;
    Some(line.trim().to_owned())
}

/// A running system to compare with.
pub(super) trait Baseline {
    /// Its server processes.
    fn pids(&self) -> Vec<u32>;
    /// Its load generator, without the arguments for clients, payload and duration.
    fn load(&self) -> Command;
    /// The JSON key under which the load generator reports its rate.
    fn rate(&self) -> &'static str;
}

/// An etcd cluster of three members on loopback.
pub(super) struct Etcd {
    members: Vec<Child>,
    urls: Vec<String>,
    load: PathBuf,
    /// Number of connections that the clients share.
    connections: usize,
}

impl Etcd {
    pub(super) async fn start(tools: &Tools, dir: &Path, connections: usize) -> Result<Etcd> {
        let ports = free_ports(9)?;
        let urls =
            |three: &[u16]| -> Vec<String> { three.iter().map(|port| format!("http://127.0.0.1:{port}")).collect() };
        let (urls, peers, health) = (urls(&ports[..3]), urls(&ports[3..6]), urls(&ports[6..]));
        let all = peers.iter().enumerate().map(|(n, peer)| format!("m{n}={peer}"));
        let all = all.collect::<Vec<_>>().join(",");
        let mut members = Vec::new();
        for (n, ((url, peer), health)) in urls.iter().zip(&peers).zip(&health).enumerate() {
            let mut command = supervised_command(&tools.etcd);
            command
                .args(["--name", &format!("m{n}"), "--log-level", "warn"])
                .arg("--data-dir")
                .arg(dir.join(format!("m{n}")))
                .args(["--listen-client-urls", url, "--advertise-client-urls", url])
                // As etcd recommends for production: a port of its own makes gRPC faster.
                .args(["--listen-client-http-urls", health])
                .args(["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer])
                .args(["--initial-cluster", &all, "--initial-cluster-token", "bench"]);
            members.push(spawn(command, &dir.join(format!("m{n}.log")))?);
        }
        let etcd = Etcd {
            members,
            urls,
            load: tools.load.clone(),
            connections,
        };
        for (n, url) in health.iter().enumerate() {
            let log = dir.join(format!("m{n}.log"));
            wait_until_healthy(url)
                .await
                .with_context(|| format!("etcd: {}", tail(&log)))?;
        }
        Ok(etcd)
    }
}

impl Baseline for Etcd {
    fn pids(&self) -> Vec<u32> {
        self.members.iter().filter_map(Child::id).collect()
    }

    fn load(&self) -> Command {
        let mut command = supervised_command(&self.load);
        command.args(["--endpoints", &self.urls.join(",")]);
        command.args(["--connections", &self.connections.to_string()]);
        command
    }

    fn rate(&self) -> &'static str {
        "puts_per_s"
    }
}

/// A Redis that fsyncs every write, and one BullMQ worker.
pub(super) struct Bullmq {
    redis: Child,
    worker: LineProcess,
    port: u16,
    scripts: PathBuf,
}

impl Bullmq {
    pub(super) async fn start(tools: &Tools, dir: &Path) -> Result<Bullmq> {
        let port = free_ports(1)?[0];
        let mut command = supervised_command("redis-server");
        command
            .args(["--port", &port.to_string(), "--bind", "127.0.0.1", "--daemonize", "no"])
            .args(["--appendonly", "yes", "--appendfsync", "always", "--save", ""])
            .arg("--dir")
            .arg(dir);
        let redis = spawn(command, &dir.join("redis.log"))?;
        let log = dir.join("redis.log");
        wait_for_port(port)
            .await
            .with_context(|| format!("redis-server: {}", tail(&log)))?;
        let mut command = supervised_command("node");
        command
            .arg(tools.bullmq.join("worker.mjs"))
            .args(["--port", &port.to_string()]);
        let mut worker = LineProcess::start(command)?;
        worker
            .expect("ready", START_TIMEOUT)
            .await
            .context("the queue's worker")?;
        let scripts = tools.bullmq.clone();
        Ok(Bullmq {
            redis,
            worker,
            port,
            scripts,
        })
    }
}

impl Baseline for Bullmq {
    fn pids(&self) -> Vec<u32> {
        [&self.redis, &self.worker.child]
            .into_iter()
            .filter_map(Child::id)
            .collect()
    }

    fn load(&self) -> Command {
        let mut command = supervised_command("node");
        command
            .arg(self.scripts.join("load.mjs"))
            .args(["--port", &self.port.to_string()]);
        command
    }

    fn rate(&self) -> &'static str {
        "jobs_per_s"
    }
}

/// Runs a baseline's load generator. Returns its results and the CPU time used during its measured interval.
pub(super) async fn load(
    baseline: &impl Baseline,
    clients: usize,
    payload: usize,
    seconds: u64,
) -> Result<(Value, CpuTime)> {
    let mut command = baseline.load();
    for (name, value) in [("--clients", clients), ("--payload", payload)] {
        command.args([name, &value.to_string()]);
    }
    command.args(["--seconds", &seconds.to_string()]);
    let mut program = LineProcess::start(command)?;
    let (servers, load) = (baseline.pids(), [program.pid()?]);
    let groups: [&[u32]; 2] = [&servers, &load];
    program.expect("from", SLACK).await?;
    let before = CpuSnapshot::now(&groups)?;
    program.expect("until", SLACK + Duration::from_secs(seconds)).await?;
    let spent = before.since(&groups)?;
    let figures = serde_json::from_str(&program.line(SLACK).await?)?;
    ensure!(program.child.wait().await?.success(), "the load generator failed");
    Ok((figures, spent))
}

fn spawn(mut command: Command, log: &Path) -> Result<Child> {
    let log = std::fs::File::create(log)?;
    let command = command.stdout(log.try_clone()?).stderr(log);
    let name = format!("{:?}", command.as_std().get_program());
    command.spawn().context(name)
}

/// The last lines of a log, for error messages.
fn tail(log: &Path) -> String {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(5)..].join("\n")
}

fn free_ports(count: usize) -> Result<Vec<u16>> {
    let mut ports = BTreeSet::new();
    while ports.len() < count {
        ports.insert(cluster::free_port()?);
    }
    Ok(ports.into_iter().collect())
}

async fn wait_for_port(port: u16) -> Result<()> {
    poll_until(START_TIMEOUT, async || {
        TcpStream::connect(("127.0.0.1", port)).await.is_ok()
    })
    .await
}

/// Waits until etcd reports that it is healthy, which implies a leader.
async fn wait_until_healthy(url: &str) -> Result<()> {
    let url = format!("{url}/health");
    poll_until(START_TIMEOUT, async || {
        let response = reqwest::get(&url).await.and_then(reqwest::Response::error_for_status);
        response.is_ok()
    })
    .await
}

async fn poll_until(within: Duration, mut ready: impl AsyncFnMut() -> bool) -> Result<()> {
    let end = Instant::now() + within;
    while !ready().await {
        ensure!(Instant::now() < end, "not ready after {within:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}
