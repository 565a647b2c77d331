//! Operations through the admin API. A fault may delay an operation or get it refused, but it must succeed in the end.

use super::Effect;
use crate::run::{
    plan::{NodeSpec, Role},
    role_log::RoleLog,
    testbed::{Placement, Testbed, retry},
};
use anyhow::{Context as _, Result, ensure};
use harness::{clock, cluster::FIRST_STATELESS_ID};
use judge::history::Nanos;
use std::{
    cell::{Cell, RefCell},
    process::Stdio,
    time::Duration,
};

const BACKUP_TIMEOUT: Duration = Duration::from_secs(60);
/// Asks the harness to restart a node, and returns when it has done so.
const RESTART_COMMAND: &str = "touch restart-{node}; while [ -e restart-{node} ]; do sleep 0.05; done";

/// A backup of all shards that reported success.
pub(crate) struct Backup {
    pub(crate) name: String,
    pub(crate) url: String,
    pub(crate) began: Nanos,
}

fn replicas_on(placement: &Placement, id: u64) -> usize {
    let shards = placement
        .iter()
        .filter(|(shard, nodes)| **shard > 0 && nodes.contains(&id));
    shards.count()
}

pub(super) async fn join(testbed: &Testbed, role_log: &RoleLog, id: u64) -> Result<Effect> {
    ensure!(id < FIRST_STATELESS_ID, "the ids of shard nodes are used up");
    let model = testbed.topology.nodes().iter().find(|node| node.has(Role::Shard));
    testbed.join(&NodeSpec {
        id,
        zone: format!("z{id}"),
        ..model.context("the plan has no shard node")?.clone()
    })?;
    role_log.follow(testbed, id)?;
    testbed.wait_until_ready(id).await?;
    testbed.members.borrow_mut().insert(id);
    let replicas = replicas_on(&testbed.wait_until_healthy().await?, id);
    Ok(Effect::new(
        replicas > 0,
        format!("the new node received {replicas} replicas"),
    ))
}

pub(super) async fn drain(testbed: &Testbed, id: u64) -> Result<Effect> {
    let before = replicas_on(&testbed.placement().await?, id);
    let drained = replicas_on(&testbed.change(&format!("node drain {id}")).await?, id);
    let resumed = replicas_on(&testbed.change(&format!("node resume {id}")).await?, id);
    let evidence = format!("the node had {before} replicas, {drained} when drained, and {resumed} when resumed");
    Ok(Effect::new(drained < before, evidence))
}

pub(super) async fn rebalance(testbed: &Testbed, shard: u32, id: u64) -> Result<Effect> {
    let skewed = testbed.change(&format!("shard exclude {shard} {id}")).await?;
    // Lifting the override plans the move back. Cancelling that plan leaves the work to `rebalance`.
    let clear = format!("shard clear-override {shard} {id}");
    for command in ["pause", &clear, "plan cancel", "rebalance resume"] {
        testbed.submit(command).await?;
    }
    let balanced = testbed.change("rebalance").await?;
    let moved = balanced
        .iter()
        .filter(|(shard, nodes)| skewed.get(shard) != Some(nodes))
        .count();
    Ok(Effect::new(
        moved > 0,
        format!("rebalancing changed the nodes of {moved} shards"),
    ))
}

pub(super) async fn decommission(testbed: &Testbed, id: u64) -> Result<Effect> {
    testbed.members.borrow_mut().remove(&id);
    let before = replicas_on(&testbed.placement().await?, id);
    let left = replicas_on(&testbed.change(&format!("node decommission {id}")).await?, id);
    ensure!(left == 0, "the decommissioned node still has {left} replicas");
    testbed.stop(id).await?;
    Ok(Effect::new(
        before > 0,
        format!("{before} replicas moved to other nodes"),
    ))
}

/// An operator trusts a backup if `backup` or `backup verify` succeeds, so either counts as reporting success.
pub(super) async fn back_up(testbed: &Testbed, id: u64, backups: &RefCell<Vec<Backup>>) -> Result<Effect> {
    let attempts = Cell::new(0);
    let attempt = async || {
        attempts.set(attempts.get() + 1);
        let name = format!("backup-{id}-{}", attempts.get());
        let dir = testbed.options.dir.join("backups").join(&name);
        std::fs::create_dir_all(&dir)?;
        let (url, began) = (format!("file://{}", dir.display()), clock::now());
        let taken = testbed.admin(&["backup", "--all", "--to", &url]).await;
        let verified = testbed.admin(&["backup", "verify", &url]).await;
        taken.or(verified).inspect_err(|error| tracing::info!("{error:#}"))?;
        Ok(Backup { name, url, began })
    };
    let backup = retry(BACKUP_TIMEOUT, Duration::from_millis(500), attempt).await?;
    let evidence = format!("{} reported success at attempt {}", backup.name, attempts.get());
    backups.borrow_mut().push(backup);
    Ok(Effect::Observed(evidence))
}

pub(super) async fn rolling_restart(testbed: &Testbed) -> Result<Effect> {
    let dir = &testbed.options.dir;
    let mut command = testbed.admin_command()?;
    command.args(["rolling-restart", "--quiet-wait", "2", "--command", RESTART_COMMAND]);
    command.current_dir(dir).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut output = std::pin::pin!(command.spawn()?.wait_with_output());
    let mut restarted = Vec::new();
    let output = loop {
        if let Ok(output) = tokio::time::timeout(Duration::from_millis(50), &mut output).await {
            break output?;
        }
        for id in testbed.member_ids() {
            let request = dir.join(format!("restart-{id}"));
            if request.exists() {
                testbed.stop(id).await?;
                testbed.restart(id).await?;
                std::fs::remove_file(request)?;
                restarted.push(id);
            }
        }
    };
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success(),
        "`admin rolling-restart` failed: {}",
        stderr.trim()
    );
    let is_complete = restarted.len() == testbed.member_ids().len();
    Ok(Effect::new(is_complete, format!("restarted nodes {restarted:?}")))
}
