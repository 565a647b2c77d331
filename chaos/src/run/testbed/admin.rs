//! Runs `rushroom admin` against the testbed, and decides whether the cluster is healthy.

use super::{Testbed, retry};
use anyhow::{Context as _, Result, ensure};
use client::wire::Cluster;
use serde::Deserialize;
use std::{
    cell::Cell,
    collections::{BTreeMap, BTreeSet},
    process::{Output, Stdio},
    time::Duration,
};
use tokio::process::Command;

/// Timeout of a command that does not wait for replica moves.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the cluster may take to accept a command, or to become healthy.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_INTERVAL: Duration = Duration::from_millis(300);

/// Refusals of a repeated command whose earlier attempt took effect, although its response was lost.
const ALREADY_DONE: [&str; 3] = ["[nothing_to_cancel]", "[not_there]", "[gone]"];

/// The nodes that hold each shard.
pub(crate) type Placement = BTreeMap<u32, BTreeSet<u64>>;

/// The output of `admin --json status`.
#[derive(Deserialize)]
struct Status {
    #[serde(default)]
    may_be_old: bool,
    moves: Vec<serde_json::Value>,
    nodes: Vec<NodeStatus>,
    shards: Vec<ShardStatus>,
}

#[derive(Deserialize)]
struct NodeStatus {
    id: u64,
    #[serde(default)]
    decommissioning: bool,
}

#[derive(Deserialize)]
struct ShardStatus {
    id: u32,
    replicas: BTreeSet<u64>,
    goal: Option<BTreeSet<u64>>,
}

impl Testbed {
    /// An admin command without its arguments. Successive commands go to different members.
    pub(crate) fn admin_command(&self) -> Result<Command> {
        let members = self.member_ids();
        let turn = self.admin_requests.replace(self.admin_requests.get() + 1);
        self.admin_command_at(members[turn % members.len()])
    }

    pub(crate) fn admin_command_at(&self, id: u64) -> Result<Command> {
        let mut command = Command::new(self.binary(id));
        command.args(["admin", "--who", "chaos", "--node", &self.grpc(id)?]);
        if self.options.tls {
            let files = [
                ("--ca", "ca.crt"),
                ("--cert", "operator-chaos.crt"),
                ("--key", "operator-chaos.key"),
            ];
            for (flag, file) in files {
                command.arg(flag).arg(self.tls_dir().join(file));
            }
        }
        if let Ok(store) = self.environment.backup_store() {
            command.envs(store.credentials());
        }
        command.stdin(Stdio::null()).kill_on_drop(true);
        Ok(command)
    }

    /// Runs an admin command once, and fails unless it succeeds.
    pub(crate) async fn admin(&self, args: &[&str]) -> Result<Output> {
        self.admin_within(COMMAND_TIMEOUT, args).await
    }

    /// Like [`Testbed::admin`], with another timeout.
    pub(crate) async fn admin_within(&self, timeout: Duration, args: &[&str]) -> Result<Output> {
        let (name, mut command) = (args.join(" "), self.admin_command()?);
        let output = tokio::time::timeout(timeout, command.args(args).output()).await;
        let output = output.with_context(|| format!("`admin {name}` timed out"))??;
        let [stderr, stdout] = [&output.stderr, &output.stdout].map(|text| String::from_utf8_lossy(text));
        ensure!(
            output.status.success(),
            "`admin {name}` failed: {}",
            (stderr + stdout).trim()
        );
        Ok(output)
    }

    /// Repeats a placement command until it is accepted, as an operator does during a fault.
    pub(crate) async fn submit(&self, args: &str) -> Result<()> {
        let (args, is_retry) = (args.split(' ').collect::<Vec<_>>(), Cell::new(false));
        let attempt = async || {
            let Err(error) = self.admin(&args).await else {
                return Ok(());
            };
            tracing::info!("{error:#}");
            let is_done = ALREADY_DONE.iter().any(|code| error.to_string().contains(code));
            if is_retry.replace(true) && is_done {
                Ok(())
            } else {
                Err(error)
            }
        };
        retry(RECOVERY_TIMEOUT, RETRY_INTERVAL, attempt).await
    }

    /// Submits a placement command and waits for its moves.
    pub(crate) async fn change(&self, args: &str) -> Result<Placement> {
        self.submit(args).await?;
        self.wait_until_healthy().await
    }

    /// The cluster version according to one member.
    pub(crate) async fn read_cluster_version(&self, id: u64) -> Result<u32> {
        let reply = self.read_versions(id).await?;
        let version = serde_json::from_value(reply["cluster_version"].clone());
        version.with_context(|| format!("node {id} reports no cluster version: {reply}"))
    }

    /// The highest cluster version that any member supports, according to one member.
    pub(crate) async fn read_newest_version(&self, id: u64) -> Result<u32> {
        let reply = self.read_versions(id).await?;
        let nodes = reply["nodes"].as_array().into_iter().flatten();
        let newest = nodes.filter_map(|node| node["knows_up_to"].as_u64()).max();
        let newest = newest.with_context(|| format!("node {id} reports no builds: {reply}"))?;
        Ok(newest.try_into()?)
    }

    async fn read_versions(&self, id: u64) -> Result<serde_json::Value> {
        let mut command = self.admin_command_at(id)?;
        let output = command.args(["--json", "cluster", "version"]).output().await?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        serde_json::from_slice(&output.stdout)
            .with_context(|| format!("node {id} reports no versions: {}", stderr.trim()))
    }

    /// A node's view of the cluster, which includes the roles of its own replicas.
    pub(crate) async fn cluster_view(&self, id: u64) -> Result<Cluster> {
        let body = self.get(id, "/api/v1/cluster", Duration::from_secs(1)).await?;
        serde_json::from_str(&body).with_context(|| format!("node {id} returned {body}"))
    }

    /// The placement according to the first member that responds.
    pub(crate) async fn placement(&self) -> Result<Placement> {
        for id in self.member_ids() {
            if let Ok(view) = self.cluster_view(id).await {
                let shards = view.shards.into_iter();
                return Ok(shards.map(|s| (s.id, s.replicas.into_iter().collect())).collect());
            }
        }
        None.context("no shard node responds")
    }

    /// Waits until all nodes are ready, no replica is left to move, and every replica votes.
    pub(crate) async fn wait_until_healthy(&self) -> Result<Placement> {
        let healthy = retry(RECOVERY_TIMEOUT, RETRY_INTERVAL, async || self.check_health().await).await;
        healthy.with_context(|| format!("the cluster is not healthy after {RECOVERY_TIMEOUT:?}"))
    }

    async fn check_health(&self) -> Result<Placement> {
        for id in self.member_ids().into_iter().chain(self.stateless_ids()) {
            self.check_ready(id).await?;
        }
        let status: Status = serde_json::from_slice(&self.admin(&["--json", "status"]).await?.stdout)?;
        ensure!(!status.may_be_old, "the leader of the meta shard does not respond");
        if let Some(first) = status.moves.first() {
            anyhow::bail!("a replica is moving: {first}");
        }
        if let Some(leaving) = status.nodes.iter().find(|node| node.decommissioning) {
            anyhow::bail!("node {} has not handed its data over", leaving.id);
        }
        let mut views = BTreeMap::new();
        for id in self.member_ids() {
            views.insert(id, self.cluster_view(id).await?);
        }
        for ShardStatus { id, replicas, goal } in status.shards.iter().filter(|shard| shard.id > 0) {
            let is_placed = goal.as_ref().is_none_or(|goal| goal == replicas);
            ensure!(is_placed, "shard {id} is on {replicas:?}, and belongs on {goal:?}");
            let role = |node| views.get(node)?.shards.iter().find(|s| s.id == *id)?.role.as_deref();
            let roles: Vec<_> = replicas.iter().map(role).collect();
            let count = |role| roles.iter().filter(|other| **other == Some(role)).count();
            let all_vote = count("leader") == 1 && count("follower") == roles.len() - 1;
            ensure!(all_vote, "the replicas of shard {id} on {replicas:?} are {roles:?}");
        }
        Ok(status.shards.into_iter().map(|s| (s.id, s.replicas)).collect())
    }
}
