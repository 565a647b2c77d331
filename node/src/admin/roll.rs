//! `rushroom admin rolling-restart`: runs the operator's restart command for one node at a time.
//!
//! Before each restart, and after the last, all nodes must be alive, all shards must have a leader, and no move may be
//! in progress. Each restart also needs approval (`Change::Restart`), which is recorded in the audit log. The cluster
//! rejects it if a shard would lose its quorum of open replicas that have the log, or if an auction that the node leads
//! closes within 30 s. `--force` overrides that. A stopping node transfers its leaderships by itself.
//!
//! A node that leads many busy shards may always have an imminent close. While it waits, its shards with live auctions
//! are transferred one by one, each when it has no imminent close, and a temporary override keeps them away. After
//! `--quiet-wait` the remaining transfers are forced. The restart itself is not, so the quorum check still applies.

use super::args::{AdminArgs, Roll};
use super::client::Client;
use super::run::{refused, told};
use super::wire::Overview;
use crate::cli::{complain, say};
use anyhow::{Context as _, Result};
use placement::{NodeId, Refusal, ShardId, Standing};
use proto::cluster::v1 as pb;
use serde_json::json;
use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Poll interval.
const LOOK: Duration = Duration::from_millis(250);
/// A transferred leadership stays with its successor for this long plus `--timeout`. Then it may move back.
const ASIDE: Duration = Duration::from_secs(120);

/// Returns the reason why the cluster is unhealthy, or `None` if it is healthy.
pub(super) fn not_whole(o: &Overview) -> Option<String> {
    let gone = |node: &&NodeId| o.map.standing(**node) == Standing::Decommissioned;
    if let Some(node) = o.map.nodes.keys().find(|node| !gone(node) && !o.alive.contains(node)) {
        return Some(format!("node {} doesn't answer", node.0));
    }
    if let Some(shard) = o.map.placement.keys().find(|shard| !o.leaders.contains_key(shard)) {
        return Some(format!("shard {} has no leader", shard.0));
    }
    let moves = o.map.steering.moves.len();
    (moves > 0).then(|| format!("{moves} moves are under way"))
}

/// Runs the rolling restart. The exit code is 1 if it stops early.
pub(super) async fn roll(client: &Client, how: &Roll, args: &AdminArgs) -> Result<ExitCode> {
    let first = client.overview().await?;
    let order = match order(&first, how) {
        Ok(order) => order,
        Err(unknown) => {
            if args.json {
                refused(&format!("[{}] {unknown}", unknown.code()))?;
            }
            complain(&format!("refused [{}]: {unknown}", unknown.code()));
            return Ok(ExitCode::FAILURE);
        }
    };
    let mut done = Vec::new();
    let stopped = if how.dry_run {
        show(client, &order, how, args).await?;
        None
    } else {
        one_by_one(client, &first, &order, how, args, &mut done).await?
    };
    match &stopped {
        Some(why) => complain(why),
        None if how.dry_run => {}
        None => complain("done"),
    }
    if args.json {
        let done: Vec<u64> = done.iter().map(|node: &NodeId| node.0).collect();
        say(&format!("{:#}\n", json!({"restarted": done, "stopped": stopped})))?;
    }
    Ok(if stopped.is_none() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// The default order skips decommissioned nodes and ends with the meta shard's leader, so that it changes only once.
fn order(first: &Overview, how: &Roll) -> Result<Vec<NodeId>, Refusal> {
    let wanted: Vec<NodeId> = how.nodes.iter().copied().map(NodeId).collect();
    if let Some(unknown) = wanted.iter().find(|node| !first.map.nodes.contains_key(node)) {
        return Err(Refusal::UnknownNode(*unknown));
    }
    if !wanted.is_empty() {
        return Ok(wanted);
    }
    let here = |node: &NodeId| first.map.standing(*node) != Standing::Decommissioned;
    let mut all: Vec<NodeId> = first.map.nodes.keys().copied().filter(here).collect();
    all.sort_by_key(|node| first.leaders.get(&placement::ShardId::META) == Some(node));
    Ok(all)
}

/// Restarts the nodes in order. Returns the reason if it stops early.
async fn one_by_one(
    client: &Client,
    first: &Overview,
    order: &[NodeId],
    how: &Roll,
    args: &AdminArgs,
    done: &mut Vec<NodeId>,
) -> Result<Option<String>> {
    for (i, node) in order.iter().enumerate() {
        if let Some(why) = until_whole(client, first, how).await {
            return Ok(Some(format!("stopped before node {}: {why}", node.0)));
        }
        if let Some(why) = until_allowed(client, *node, how, args).await? {
            return Ok(Some(format!("stopped before node {}: {why}", node.0)));
        }
        let command = how.command.replace("{node}", &node.0.to_string());
        complain(&format!("[{}/{}] node {}: {command}", i + 1, order.len(), node.0));
        let mut shell = tokio::process::Command::new("sh");
        let status = shell.arg("-c").arg(&command).status().await;
        let status = status.with_context(|| format!("running {command}"))?;
        if !status.success() {
            return Ok(Some(format!(
                "stopped at node {}: its command ended with {status}",
                node.0
            )));
        }
        done.push(*node);
    }
    let missing = until_whole(client, first, how).await;
    Ok(missing.map(|why| format!("the last node did not come back whole: {why}")))
}

/// Dry run: prints each restart command and whatever currently blocks it.
async fn show(client: &Client, order: &[NodeId], how: &Roll, args: &AdminArgs) -> Result<()> {
    for node in order {
        let command = how.command.replace("{node}", &node.0.to_string());
        complain(&format!("would wait until all is whole, then run: {command}"));
        if let Some(refused) = ask(client, *node, how, args, true).await? {
            complain(&format!("now it would wait: node {}: {}", node.0, told(&refused)));
        }
    }
    Ok(())
}

/// Requests approval to restart `node`, and returns the rejection, if any. An approval is recorded in the audit log.
async fn ask(
    client: &Client,
    node: NodeId,
    how: &Roll,
    args: &AdminArgs,
    dry_run: bool,
) -> Result<Option<pb::Refused>> {
    let request = pb::ChangeRequest {
        change: Some(pb::change_request::Change::Restart(node.0)),
        who: args.who.clone(),
        force: how.force.clone(),
        dry_run,
        ..pb::ChangeRequest::default()
    };
    Ok(client.change(request).await?.refused)
}

/// Waits until the restart of `node` is approved. Returns the reason on a timeout or a permanent rejection.
async fn until_allowed(client: &Client, node: NodeId, how: &Roll, args: &AdminArgs) -> Result<Option<String>> {
    let started = Instant::now();
    let deadline = started + Duration::from_secs(how.timeout);
    let mut waits = None;
    loop {
        let Some(refused) = ask(client, node, how, args, false).await? else {
            return Ok(None);
        };
        if !refused.may_be_forced {
            return Ok(Some(told(&refused)));
        }
        if refused.code == "closes_soon" {
            let overdue = how.quiet_wait < how.timeout && started.elapsed().as_secs() >= how.quiet_wait;
            step_aside(client, node, overdue, how, args).await?;
        }
        if Instant::now() > deadline {
            return Ok(Some(told(&refused)));
        }
        if waits.as_ref() != Some(&refused.code) {
            complain(&format!("node {} waits: {}", node.0, refused.why));
            waits = Some(refused.code);
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Transfers the node's shards with live auctions. Those with an imminent close stay, unless the wait is `overdue`.
async fn step_aside(client: &Client, node: NodeId, overdue: bool, how: &Roll, args: &AdminArgs) -> Result<()> {
    let overview = client.overview().await?;
    let Some(known) = overview.map.nodes.get(&node) else {
        return Ok(());
    };
    let status = client.elsewhere(&known.grpc).await?.status().await?;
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
        let heirs = others.filter(|other| *other != node && overview.alive.contains(other));
        // An override cannot prefer a node that is draining or has weight 0. Without one, the leader picks a successor.
        let heirs = heirs.filter(|heir| overview.map.share(*heir) > 0);
        let heir = heirs.min_by_key(|heir| leads.get(heir).copied().unwrap_or_default());
        let request = |force, dry_run| pb::TransferRequest {
            shard,
            to: heir.map(|heir| heir.0),
            who: args.who.clone(),
            force,
            dry_run,
            for_ms: Some(ASIDE.as_millis() as u64 + how.timeout.saturating_mul(1_000)),
        };
        // A shard without a live auction can block the restart too, with another timer. It is only probed here.
        let mut refused = client.transfer(request(None, !live)).await?.refused;
        if overdue && refused.as_ref().is_some_and(|refused| refused.code == "closes_soon") {
            let reason = format!("no quiet moment within {} s of a rolling restart", how.quiet_wait);
            refused = client.transfer(request(Some(reason), false)).await?.refused;
        } else if !live {
            continue;
        }
        // A refused transfer is tried again at the next poll.
        if let (None, Some(heir)) = (refused, heir) {
            *leads.entry(heir).or_default() += 1;
            complain(&format!("node {}: shard {shard} is led by node {}", node.0, heir.0));
        }
    }
    Ok(())
}

/// Waits until every node reports a healthy cluster. On a timeout, returns the remaining problem.
async fn until_whole(client: &Client, first: &Overview, how: &Roll) -> Option<String> {
    let deadline = Instant::now() + Duration::from_secs(how.timeout);
    loop {
        let missing = missing(client, first).await?;
        if Instant::now() > deadline {
            return Some(missing);
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Returns the first problem that any node reports. A restarted node sees its peers as alive before they see it.
async fn missing(client: &Client, first: &Overview) -> Option<String> {
    for node in first.map.nodes.values() {
        if first.map.standing(node.id) == Standing::Decommissioned {
            continue;
        }
        let overview = match client.elsewhere(&node.grpc).await {
            Ok(client) => client.overview().await,
            Err(error) => Err(error),
        };
        match overview {
            Ok(overview) => {
                if let Some(why) = not_whole(&overview) {
                    return Some(format!("by node {}'s word, {why}", node.id.0));
                }
            }
            Err(error) => return Some(error.to_string()),
        }
    }
    None
}
