//! `rushroom admin rolling-restart`: runs the operator's restart command for one node at a time.
//!
//! Before each restart, and after the last, all nodes must be alive, all shards able to commit, and no move
//! in progress. Each restart also needs approval (`Change::Restart`), which is recorded in the audit log. The cluster
//! rejects it if a shard would lose its quorum of open replicas that have the log, or if an auction that the node leads
//! closes within 30 s. `--force` overrides that. A stopping node transfers its leaderships by itself.
//!
//! A node that leads many busy shards may always have an imminent close. While it waits, its shards with live auctions
//! are transferred one by one, each when it has no imminent close, and a temporary override keeps them away. After
//! `--quiet-wait` the remaining transfers are forced. The restart itself is not, so the quorum check still applies.

use super::args::{AdminArgs, RollingRestartArgs};
use super::client::NodeClient;
use super::output::{print_rejection_json, refusal_line};
use crate::{print_stderr, write_stdout};
use anyhow::{Context as _, Result};
use placement::{ChangeRejection, NodeId, NodeState, ShardId};
use proto::cluster::v1 as pb;
use rushroom_admin::convert::ClusterOverview;
use rushroom_admin::rejection::{self, Rejection, RejectionCode};
use serde_json::json;
use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Poll interval.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A transferred leadership stays with its successor for this long plus `--timeout`. Then it may move back.
const TRANSFER_OVERRIDE_TTL: Duration = Duration::from_secs(120);

/// Returns the reason why the cluster is unhealthy, or `None` if it is healthy.
pub(crate) fn health_problem(o: &ClusterOverview) -> Option<String> {
    let gone = |node: &&NodeId| o.map.node_state(**node) == NodeState::Decommissioned;
    if let Some(node) = o.map.nodes.keys().find(|node| !gone(node) && !o.alive.contains(node)) {
        return Some(format!("node {} is unreachable", node.0));
    }
    let outages = o.health.iter().filter(|(_, shard)| !shard.can_commit());
    if let Some(outage) = placement::describe_problems(outages).into_iter().next() {
        return Some(outage);
    }
    let moves = o.map.rebalance.moves.len();
    (moves > 0).then(|| format!("{moves} replica moves are in progress"))
}

/// Runs the rolling restart. The exit code is 1 if it stops early.
pub(crate) async fn run(client: &NodeClient, options: &RollingRestartArgs, args: &AdminArgs) -> Result<ExitCode> {
    let initial = client.overview().await?;
    let order = match order(&initial, options) {
        Ok(order) => order,
        Err(unknown) => {
            if args.json {
                print_rejection_json(rejection::from_placement(&unknown))?;
            }
            print_stderr(&format!("refused [{}]: {unknown}", unknown.code()));
            return Ok(ExitCode::FAILURE);
        }
    };
    let mut done = Vec::new();
    let stopped = if options.dry_run {
        print_plan(client, &order, options, args).await?;
        None
    } else {
        restart_in_order(client, &initial, &order, options, args, &mut done).await?
    };
    match &stopped {
        Some(why) => print_stderr(why),
        None if options.dry_run => {}
        None => print_stderr("rolling restart complete"),
    }
    if args.json {
        let done: Vec<u64> = done.iter().map(|node: &NodeId| node.0).collect();
        write_stdout(&format!("{:#}\n", json!({"restarted": done, "stopped": stopped})))?;
    }
    Ok(if stopped.is_none() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// The default order skips decommissioned nodes and ends with the meta shard's leader, so that it changes only once.
fn order(initial: &ClusterOverview, options: &RollingRestartArgs) -> Result<Vec<NodeId>, ChangeRejection> {
    let wanted: Vec<NodeId> = options.nodes.iter().copied().map(NodeId).collect();
    if let Some(unknown) = wanted.iter().find(|node| !initial.map.nodes.contains_key(node)) {
        return Err(ChangeRejection::UnknownNode(*unknown));
    }
    if !wanted.is_empty() {
        return Ok(wanted);
    }
    let here = |node: &NodeId| initial.map.node_state(*node) != NodeState::Decommissioned;
    let mut all: Vec<NodeId> = initial.map.nodes.keys().copied().filter(here).collect();
    all.sort_by_key(|node| initial.leaders.get(&placement::ShardId::META) == Some(node));
    Ok(all)
}

/// Restarts the nodes in order. Returns the reason if it stops early.
async fn restart_in_order(
    client: &NodeClient,
    initial: &ClusterOverview,
    order: &[NodeId],
    options: &RollingRestartArgs,
    args: &AdminArgs,
    done: &mut Vec<NodeId>,
) -> Result<Option<String>> {
    for (i, node) in order.iter().enumerate() {
        if let Some(why) = wait_until_healthy(client, initial, options).await {
            return Ok(Some(format!("stopped before node {}: {why}", node.0)));
        }
        if let Some(why) = wait_for_approval(client, *node, options, args).await? {
            return Ok(Some(format!("stopped before node {}: {why}", node.0)));
        }
        let command = options.command.replace("{node}", &node.0.to_string());
        print_stderr(&format!("[{}/{}] node {}: {command}", i + 1, order.len(), node.0));
        let mut shell = tokio::process::Command::new("sh");
        let status = shell.arg("-c").arg(&command).status().await;
        let status = status.with_context(|| format!("running {command}"))?;
        if !status.success() {
            return Ok(Some(format!(
                "stopped at node {}: the restart command failed with {status}",
                node.0
            )));
        }
        done.push(*node);
    }
    let problem = wait_until_healthy(client, initial, options).await;
    Ok(problem.map(|why| format!("the cluster is not healthy after the last restart: {why}")))
}

/// Dry run: prints each restart command and whatever currently blocks it.
async fn print_plan(
    client: &NodeClient,
    order: &[NodeId],
    options: &RollingRestartArgs,
    args: &AdminArgs,
) -> Result<()> {
    for node in order {
        let command = options.command.replace("{node}", &node.0.to_string());
        print_stderr(&format!("would wait for a healthy cluster, then run: {command}"));
        if let Some(refused) = request_approval(client, *node, options, args, true).await? {
            print_stderr(&format!(
                "node {} is currently blocked: {}",
                node.0,
                refusal_line(&refused)
            ));
        }
    }
    Ok(())
}

/// Requests approval to restart `node`, and returns the rejection, if any. An approval is recorded in the audit log.
async fn request_approval(
    client: &NodeClient,
    node: NodeId,
    options: &RollingRestartArgs,
    args: &AdminArgs,
    dry_run: bool,
) -> Result<Option<Rejection>> {
    let request = pb::ChangeRequest {
        change: Some(pb::change_request::Change::Restart(node.0)),
        who: args.who.clone(),
        force: options.force.clone(),
        dry_run,
        ..pb::ChangeRequest::default()
    };
    Ok(client.change(request).await?.refused.as_ref().map(rejection::decode))
}

/// Waits until the restart of `node` is approved. Returns the reason on a timeout or a permanent rejection.
async fn wait_for_approval(
    client: &NodeClient,
    node: NodeId,
    options: &RollingRestartArgs,
    args: &AdminArgs,
) -> Result<Option<String>> {
    let started = Instant::now();
    let deadline = started + Duration::from_secs(options.timeout);
    let mut waits = None;
    loop {
        let Some(refused) = request_approval(client, node, options, args, false).await? else {
            return Ok(None);
        };
        if !refused.may_be_forced {
            return Ok(Some(refusal_line(&refused)));
        }
        if RejectionCode::ClosesSoon.matches(&refused) {
            let overdue = options.quiet_wait < options.timeout && started.elapsed().as_secs() >= options.quiet_wait;
            transfer_busy_shards(client, node, overdue, options, args).await?;
        }
        if Instant::now() > deadline {
            return Ok(Some(refusal_line(&refused)));
        }
        if waits.as_ref() != Some(&refused.code) {
            print_stderr(&format!("waiting to restart node {}: {}", node.0, refused.reason));
            waits = Some(refused.code);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Transfers the node's shards with live auctions. Those with an imminent close stay, unless the wait is `overdue`.
async fn transfer_busy_shards(
    client: &NodeClient,
    node: NodeId,
    overdue: bool,
    options: &RollingRestartArgs,
    args: &AdminArgs,
) -> Result<()> {
    let overview = client.overview().await?;
    let Some(known) = overview.map.nodes.get(&node) else {
        return Ok(());
    };
    let status = client.connect_to(&known.grpc).await?.status().await?;
    let mut leads: BTreeMap<NodeId, usize> = BTreeMap::new();
    overview
        .leaders
        .values()
        .for_each(|leader| *leads.entry(*leader).or_default() += 1);
    for replica in status.replicas.iter().filter(|replica| replica.role == "leader") {
        let (shard, live) = (replica.shard, replica.auctions_live > 0);
        if !live && !overdue {
            continue;
        }
        let others = overview.map.replicas_of(ShardId(shard)).iter().map(|replica| replica.0);
        let candidates = others.filter(|other| *other != node && overview.alive.contains(other));
        // An override cannot prefer a node that is draining or has weight 0. Without one, the leader picks a successor.
        let candidates = candidates.filter(|successor| overview.map.effective_weight(*successor) > 0);
        let successor = candidates.min_by_key(|successor| leads.get(successor).copied().unwrap_or_default());
        let request = |force, dry_run| pb::TransferRequest {
            shard,
            to: successor.map(|successor| successor.0),
            who: args.who.clone(),
            force,
            dry_run,
            for_ms: Some(TRANSFER_OVERRIDE_TTL.as_millis() as u64 + options.timeout.saturating_mul(1_000)),
        };
        // A shard without a live auction can block the restart too, with another timer. It is only probed here.
        let mut refused = client.transfer(request(None, !live)).await?.refused;
        let first = refused.as_ref().map(rejection::decode);
        if overdue && first.is_some_and(|first| RejectionCode::ClosesSoon.matches(&first)) {
            let reason = format!(
                "rolling restart: a close was still imminent after {} s",
                options.quiet_wait
            );
            refused = client.transfer(request(Some(reason), false)).await?.refused;
        } else if !live {
            continue;
        }
        // A refused transfer is tried again at the next poll.
        if let (None, Some(successor)) = (refused, successor) {
            *leads.entry(successor).or_default() += 1;
            print_stderr(&format!(
                "node {}: transferred leadership of shard {shard} to node {}",
                node.0, successor.0
            ));
        }
    }
    Ok(())
}

/// Waits until every node reports a healthy cluster. On a timeout, returns the remaining problem.
async fn wait_until_healthy(
    client: &NodeClient,
    initial: &ClusterOverview,
    options: &RollingRestartArgs,
) -> Option<String> {
    let deadline = Instant::now() + Duration::from_secs(options.timeout);
    loop {
        let problem = first_problem(client, initial).await?;
        if Instant::now() > deadline {
            return Some(problem);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the first problem that any node reports. A restarted node sees its peers as alive before they see it.
async fn first_problem(client: &NodeClient, initial: &ClusterOverview) -> Option<String> {
    for node in initial.map.nodes.values() {
        if initial.map.node_state(node.id) == NodeState::Decommissioned {
            continue;
        }
        let overview = match client.connect_to(&node.grpc).await {
            Ok(client) => client.overview().await,
            Err(error) => Err(error),
        };
        match overview {
            Ok(overview) => {
                if let Some(why) = health_problem(&overview) {
                    return Some(format!("node {} reports: {why}", node.id.0));
                }
            }
            Err(error) => return Some(error.to_string()),
        }
    }
    None
}
