//! `rushroom admin restore` and `unsafe-recover`: recreates a shard from a backup or a surviving replica.
//!
//! ```text
//!   restore:         object store --> CLI verifies --> target node: verify again, fence, install, bootstrap
//!   unsafe-recover:  list the replicas --(--force)--> node with the longest log: fence, install, bootstrap
//! ```
//!
//! Both commands print their plan first. An interrupted run leaves the shard fenced on all nodes (`[shard_sealed]` in
//! `admin status`), and running the same command again resumes it.
//!
//! Neither command waits for the other replicas. The reconciler rebuilds them, as it does after any replica loss.

use super::args::{AdminArgs, RecoverArgs, RestoreArgs};
use super::client::{NodeClient, RequestError};
use super::run::{print_refusal_json, progress_bar};
use super::tables;
use crate::admin::convert::ClusterOverview;
use crate::admin::json;
use crate::cli::{print_stderr, print_stdout};
use crate::storage::backup::{BackupEntry, BackupManifest, BackupStore};
use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use placement::{NodeId, ShardId};
use proto::cluster::v1 as pb;
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    fmt::Write as _,
    process::ExitCode,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

/// Interval between progress reports.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// Restores one shard from the named backup, or from its newest one.
pub(crate) async fn restore(
    client: &NodeClient,
    shard: ShardId,
    request: &RestoreArgs,
    args: &AdminArgs,
) -> Result<ExitCode> {
    let overview = client.overview().await?;
    if shard == ShardId::META || shard.0 > overview.map.shards {
        bail!(
            "[unknown_shard] cannot restore shard {}: the auction shards are 1 to {}",
            shard.0,
            overview.map.shards
        );
    }
    let store = BackupStore::open(&request.from)?;
    let name = match &request.name {
        Some(name) => name.clone(),
        None => newest_backup(&store, shard)
            .await?
            .with_context(|| format!("[backup_missing] the location has no backup of shard {}", shard.0))?,
    };
    // Verify the whole backup before changing anything in the cluster.
    let (manifest, _, body) = store.read(&name).await?;
    check_compatible(&manifest, &overview, shard)?;
    let node = target_node(&overview, shard, request.on)?;
    let (auctions, index) = (manifest.auctions, manifest.index);
    let age = tables::ago(manifest.taken_ms, crate::wall_clock::wall_ms());
    print_stderr(&format!(
        "restoring shard {} on node {} from a backup taken {age} ({auctions} auctions, log index {index})",
        shard.0, node.0
    ));
    if request.dry_run {
        print_stderr("dry run: nothing was changed");
        if args.json {
            let output = json!({
                "shard": shard.0, "node": node.0, "backup": name, "taken_ms": manifest.taken_ms, "index": index,
                "auctions": auctions, "done": false,
            });
            print_stdout(&format!("{output:#}\n"))?;
        }
        return Ok(ExitCode::SUCCESS);
    }
    let head = request_header(shard, request.force.as_deref(), args);
    send_and_report(client, &overview, node, head, Some(body), args).await
}

/// The name of a shard's newest backup that has a valid manifest.
pub(crate) async fn newest_backup(store: &BackupStore, shard: ShardId) -> Result<Option<String>> {
    let listed = store.list(Some(shard.0)).await?;
    let is_valid = |listed: &BackupEntry| match &listed.manifest {
        Some(Err(why)) => {
            print_stderr(&format!("skipping a corrupt backup: {why}"));
            false
        }
        manifest => manifest.is_some(),
    };
    Ok(listed
        .into_iter()
        .rfind(is_valid)
        .map(|newest_backup| newest_backup.name))
}

/// Checks that the backup is of this shard and shard count. The count decides which shard owns an auction.
pub(crate) fn check_compatible(manifest: &BackupManifest, overview: &ClusterOverview, shard: ShardId) -> Result<()> {
    if manifest.shard != shard.0 {
        bail!(
            "[other_shard] this is a backup of shard {}, not of shard {}",
            manifest.shard,
            shard.0
        );
    }
    if manifest.shards != overview.map.shards {
        let (theirs, ours) = (manifest.shards, overview.map.shards);
        bail!("[other_cluster] the backup is from a cluster with {theirs} shards, but this one has {ours}");
    }
    Ok(())
}

/// Picks the target node: `named` if given, else a live node with a replica, else any live node that accepts shards.
pub(crate) fn target_node(overview: &ClusterOverview, shard: ShardId, named: Option<u64>) -> Result<NodeId> {
    if let Some(node) = named {
        return Ok(NodeId(node));
    }
    // Resume an interrupted restore on the same node.
    if let Some(seal) = overview.map.rebalance.fenced.get(&shard) {
        return Ok(seal.node);
    }
    let has = overview.map.replicas_of(shard).iter().map(|replica| replica.0);
    let takes = overview
        .map
        .nodes
        .keys()
        .copied()
        .filter(|node| overview.map.effective_weight(*node) > 0);
    let mut alive = has.chain(takes).filter(|node| overview.alive.contains(node));
    alive
        .next()
        .context("no reachable node can host the shard; choose one with --on NODE")
}

/// The state of one replica of the shard to recover.
struct ReplicaState {
    node: NodeId,
    /// Raft role, applied index and last log index. `Ok(None)` if the node has no open replica.
    log: Result<Option<(String, u64, u64)>, RequestError>,
}

/// Unsafe recovery: recreates a shard that lost its quorum from one replica. Without `--force`, only prints the plan.
pub(crate) async fn recover(client: &NodeClient, request: &RecoverArgs, args: &AdminArgs) -> Result<ExitCode> {
    let shard = ShardId(request.shard);
    let overview = client.overview().await?;
    if shard.0 > overview.map.shards {
        bail!("[unknown_shard] the shards are 0 to {}", overview.map.shards);
    }
    let states = replica_states(client, &overview, shard).await;
    if !args.json {
        print_stdout(&replicas_table(&overview, shard, &states))?;
    }
    let sealed = overview.map.rebalance.fenced.get(&shard).map(|seal| seal.node);
    let most = states
        .iter()
        .filter_map(|one| Some((one.log.as_ref().ok()?.as_ref()?.2, one.node)));
    let node = request.on.map(NodeId).or(sealed).or(most.max().map(|most| most.1));
    let node = node.with_context(|| {
        format!(
            "[nothing_here] no reachable node has an open replica of shard {}; to recover from an offline one, pass --on NODE",
            shard.0
        )
    })?;
    let mut head = request_header(shard, request.force.as_deref(), args);
    head.give_up_unreadable = request.give_up_unreadable;
    if request.force.is_none() || request.dry_run {
        let reply = dry_run_recovery(client, &overview, node, head).await?;
        if args.json {
            let output = json!({
                "shard": shard.0, "node": node.0, "replicas": replicas_json(&overview, &states), "lost": lost_json(&reply),
                "would_be": json::parse_refusal(&reply.refused), "done": false,
            });
            print_stdout(&format!("{output:#}\n"))?;
        } else {
            print_stdout(&lost_lines(&reply.lost.unwrap_or_default()))?;
        }
        print_stderr(&format!(
            "nothing was changed; pass --force REASON to recreate shard {} from node {} and discard its other replicas",
            shard.0, node.0
        ));
        return Ok(if request.dry_run {
            ExitCode::SUCCESS
        } else {
            ExitCode::FAILURE
        });
    }
    send_and_report(client, &overview, node, head, None, args).await
}

/// Dry-runs the recovery on `node`, to learn whether it would be rejected and which auctions would be lost.
async fn dry_run_recovery(
    client: &NodeClient,
    overview: &ClusterOverview,
    node: NodeId,
    mut head: pb::RestoreHeader,
) -> Result<pb::RestoreReply> {
    head.dry_run = true;
    // Supply a placeholder reason, so that a missing `--force` does not hide the other findings.
    head.force.get_or_insert_with(|| "dry run".to_owned());
    let reply = client
        .restore(grpc_address(overview, node)?, head, None, &Arc::default())
        .await?;
    if !reply.refused.is_empty() {
        print_stderr(&format!("the recovery would be refused {}", reply.refused));
    }
    Ok(reply)
}

fn grpc_address(overview: &ClusterOverview, node: NodeId) -> Result<&str> {
    let known = overview.map.nodes.get(&node);
    let known = known.with_context(|| format!("[unknown_node] there is no node {}", node.0))?;
    Ok(&known.grpc)
}

/// Formats the lost auctions, one per line.
fn lost_lines(lost: &proto::log::v1::LostAuctions) -> String {
    let mut text = String::new();
    for one in &lost.auctions {
        let _ = writeln!(text, "lost: {} ({})", one.auction, one.what);
    }
    if lost.unnamed > 0 {
        let _ = writeln!(text, "lost: {} more auctions, with unknown ids", lost.unnamed);
    }
    text
}

fn lost_json(reply: &pb::RestoreReply) -> Value {
    let lost = reply.lost.clone().unwrap_or_default();
    let named: BTreeMap<&str, &str> = lost.auctions.iter().map(|one| (&*one.auction, &*one.what)).collect();
    json!({"auctions": named, "unnamed": lost.unnamed})
}

async fn replica_states(client: &NodeClient, overview: &ClusterOverview, shard: ShardId) -> Vec<ReplicaState> {
    let mut states = Vec::new();
    for (node, _) in overview.map.replicas_of(shard) {
        let address = overview.map.nodes.get(node).map_or("", |known| &known.grpc);
        let status = async { client.connect_to(address).await?.status().await };
        let has = status.await.map(|status| {
            let mut replicas = status.replicas.into_iter();
            let replica = replicas.find(|replica| replica.shard == shard.0)?;
            Some((replica.role, replica.applied, replica.last))
        });
        states.push(ReplicaState { node: *node, log: has });
    }
    states
}

fn replicas_json(overview: &ClusterOverview, states: &[ReplicaState]) -> Vec<Value> {
    let one = |one: &ReplicaState| {
        let (node, standing) = (one.node.0, overview.map.node_state(one.node).as_str());
        match &one.log {
            Ok(Some((role, applied, last))) => {
                json!({"node": node, "standing": standing, "role": role, "applied": applied, "last": last})
            }
            Ok(None) => json!({"node": node, "standing": standing, "role": "closed"}),
            Err(_) => json!({"node": node, "standing": standing, "role": "silent"}),
        }
    };
    states.iter().map(one).collect()
}

fn replicas_table(overview: &ClusterOverview, shard: ShardId, states: &[ReplicaState]) -> String {
    let rows = states.iter().map(|one| {
        let mut row = vec![
            one.node.0.to_string(),
            overview.map.node_state(one.node).as_str().to_owned(),
        ];
        row.extend(match &one.log {
            Ok(Some((role, applied, last))) => [role.clone(), applied.to_string(), last.to_string()],
            Ok(None) => ["offline".to_owned(), "-".into(), "-".into()],
            Err(_) => ["unreachable".to_owned(), "-".into(), "-".into()],
        });
        row
    });
    let rows: Vec<Vec<String>> = rows.collect();
    let surviving = states.iter().filter(|one| matches!(one.log, Ok(Some(_)))).count();
    let summary = if surviving * 2 > states.len() {
        "A majority of the replicas is reachable, so no recovery is needed.".to_owned()
    } else {
        format!(
            "{surviving} of {} replicas survive. Recovery loses all writes after the last index below, even acknowledged ones.\n\
             Unreachable nodes must never be restarted with their old data.",
            states.len()
        )
    };
    let table = tables::table(&["node", "state", "replica", "applied", "last index"], &rows);
    format!("shard {}\n{summary}\n\n{table}", shard.0)
}

pub(crate) fn request_header(shard: ShardId, force: Option<&str>, args: &AdminArgs) -> pb::RestoreHeader {
    pb::RestoreHeader {
        shard: shard.0,
        who: args.who.clone(),
        force: force.map(str::to_owned),
        size: None,
        give_up_unreadable: false,
        dry_run: false,
    }
}

/// Awaits `work` and periodically prints progress to stderr.
async fn with_progress<T>(progress: impl Fn(Duration) -> String, work: impl Future<Output = T>) -> T {
    let began = Instant::now();
    let mut ticker = tokio::time::interval_at((began + PROGRESS_INTERVAL).into(), PROGRESS_INTERVAL);
    tokio::pin!(work);
    loop {
        tokio::select! {
            done = &mut work => return done,
            _ = ticker.tick() => print_stderr(&progress(began.elapsed())),
        }
    }
}

/// The progress line of a restore that has uploaded `sent` of `of` bytes.
fn progress_line(sent: u64, of: u64, took: Duration) -> String {
    const MIB: u64 = 1 << 20;
    let seconds = took.as_secs();
    if sent < of {
        let bar = progress_bar((sent / 1024) as usize, (of / 1024) as usize);
        return format!("{bar} {} of {} MiB uploaded after {seconds} s", sent / MIB, of / MIB);
    }
    format!("verifying and installing the shard: {seconds} s so far")
}

/// Sends a restore or recovery request to `node`, with progress on stderr.
pub(crate) async fn send(
    client: &NodeClient,
    overview: &ClusterOverview,
    node: NodeId,
    mut head: pb::RestoreHeader,
    image: Option<Bytes>,
) -> Result<pb::RestoreReply> {
    let address = grpc_address(overview, node)?;
    head.size = image.as_ref().map(|image| image.len() as u64);
    let (of, sent) = (head.size.unwrap_or_default(), Arc::new(AtomicU64::new(0)));
    let reply = with_progress(
        |took| progress_line(sent.load(Ordering::Relaxed), of, took),
        client.restore(address, head, image, &sent),
    )
    .await?;
    Ok(reply)
}

async fn send_and_report(
    client: &NodeClient,
    overview: &ClusterOverview,
    node: NodeId,
    head: pb::RestoreHeader,
    image: Option<Bytes>,
    args: &AdminArgs,
) -> Result<ExitCode> {
    let shard = ShardId(head.shard);
    let reply = send(client, overview, node, head, image).await?;
    if !reply.refused.is_empty() {
        if args.json {
            print_refusal_json(&reply.refused)?;
        }
        print_stderr(&format!("refused {}", reply.refused));
        return Ok(ExitCode::FAILURE);
    }
    let (replica, index, auctions, epoch) = (reply.replica, reply.index, reply.auctions, reply.epoch);
    if args.json {
        let output = json!({
            "shard": shard.0, "node": node.0, "replica": replica, "index": index, "auctions": auctions, "epoch": epoch,
            "lost": lost_json(&reply), "done": true,
        });
        return print_stdout(&format!("{output:#}\n"));
    }
    print_stdout(&lost_lines(&reply.lost.unwrap_or_default()))?;
    print_stdout(&format!(
        "recreated shard {} on node {} as replica {replica}: {auctions} auctions, log index {index}, feed epoch {epoch}\n\
         its other replicas are rebuilt automatically; follow them with `plan show`\n",
        shard.0, node.0
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_line_reports_upload_then_install() {
        let took = Duration::from_secs(4);
        for (sent, of, expect) in [
            (0, 0, "verifying and installing the shard: 4 s so far"),
            (
                8 << 20,
                16 << 20,
                "[############............] 8 of 16 MiB uploaded after 4 s",
            ),
            (16 << 20, 16 << 20, "verifying and installing the shard: 4 s so far"),
        ] {
            assert_eq!(progress_line(sent, of, took), expect);
        }
    }
}
