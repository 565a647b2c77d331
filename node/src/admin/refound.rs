//! `rushroom admin restore` and `unsafe-recover`: recreates ("refounds") a shard from a backup or a surviving replica.
//!
//! ```text
//!   restore:         object store --> CLI verifies --> target node: verify again, fence, install, bootstrap
//!   unsafe-recover:  list the replicas --(--force)--> node with the longest log: fence, install, bootstrap
//! ```
//!
//! Both commands print their plan first. An interrupted run leaves the shard fenced on all nodes (`[shard_sealed]` in
//! `admin status`), and running the same command again resumes it.
//!
//! Neither command waits for the other replicas. The mover rebuilds them, as it does after any replica loss.

use super::args::{AdminArgs, Recover, Restore};
use super::client::{Client, NotReached};
use super::run::{bar, refused};
use super::wire::Overview;
use super::{json, tables};
use crate::backup::{Listed, Manifest, Store};
use crate::cli::{complain, say};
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
const TOLD_EVERY: Duration = Duration::from_secs(2);

/// Restores one shard from the named backup, or from its newest one.
pub(super) async fn restore(client: &Client, shard: ShardId, what: &Restore, args: &AdminArgs) -> Result<ExitCode> {
    let overview = client.overview().await?;
    if shard == ShardId::META || shard.0 > overview.map.shards {
        bail!(
            "[unknown_shard] shard {} can't be restored: there are shards 1 to {}",
            shard.0,
            overview.map.shards
        );
    }
    let store = Store::open(&what.from)?;
    let name = match &what.name {
        Some(name) => name.clone(),
        None => newest(&store, shard)
            .await?
            .with_context(|| format!("[backup_missing] no backup of shard {} lies there", shard.0))?,
    };
    // Verify the whole backup before changing anything in the cluster.
    let (manifest, _, body) = store.read(&name).await?;
    fits(&manifest, &overview, shard)?;
    let node = chosen(&overview, shard, what.on)?;
    let (auctions, index) = (manifest.auctions, manifest.index);
    let age = tables::ago(manifest.taken_ms, super::wall_ms());
    complain(&format!(
        "shard {}: {auctions} auctions up to entry {index}, taken {age}, to node {}",
        shard.0, node.0
    ));
    if what.dry_run {
        complain("nothing was done");
        if args.json {
            let told = json!({
                "shard": shard.0, "node": node.0, "backup": name, "taken_ms": manifest.taken_ms, "index": index,
                "auctions": auctions, "done": false,
            });
            say(&format!("{told:#}\n"))?;
        }
        return Ok(ExitCode::SUCCESS);
    }
    let head = head(shard, what.force.as_deref(), args);
    found(client, &overview, node, head, Some(body), args).await
}

/// The name of a shard's newest backup that has a valid manifest.
pub(super) async fn newest(store: &Store, shard: ShardId) -> Result<Option<String>> {
    let listed = store.list(Some(shard.0)).await?;
    let sound = |listed: &Listed| match &listed.manifest {
        Some(Err(why)) => {
            complain(&format!("passed over: {why}"));
            false
        }
        manifest => manifest.is_some(),
    };
    Ok(listed.into_iter().rfind(sound).map(|newest| newest.name))
}

/// Checks that the backup is of this shard and shard count. The count decides which shard owns an auction.
pub(super) fn fits(manifest: &Manifest, overview: &Overview, shard: ShardId) -> Result<()> {
    if manifest.shard != shard.0 {
        bail!(
            "[other_shard] it is a backup of shard {}, not of shard {}",
            manifest.shard,
            shard.0
        );
    }
    if manifest.shards != overview.map.shards {
        let (theirs, ours) = (manifest.shards, overview.map.shards);
        bail!("[other_cluster] it is of a cluster of {theirs} shards, and this one has {ours}");
    }
    Ok(())
}

/// Picks the target node: `named` if given, else a live node with a replica, else any live node that accepts shards.
pub(super) fn chosen(overview: &Overview, shard: ShardId, named: Option<u64>) -> Result<NodeId> {
    if let Some(node) = named {
        return Ok(NodeId(node));
    }
    // Resume an interrupted restore on the same node.
    if let Some(seal) = overview.map.steering.sealed.get(&shard) {
        return Ok(seal.node);
    }
    let has = overview.map.replicas_of(shard).iter().map(|replica| replica.0);
    let takes = overview
        .map
        .nodes
        .keys()
        .copied()
        .filter(|node| overview.map.share(*node) > 0);
    let mut alive = has.chain(takes).filter(|node| overview.alive.contains(node));
    alive.next().context("no node that could take the shard answers")
}

/// The state of one replica of the shard to recover.
struct Left {
    node: NodeId,
    /// Raft role, applied index and last log index. `Ok(None)` if the node has no open replica.
    has: Result<Option<(String, u64, u64)>, NotReached>,
}

/// Unsafe recovery: recreates a shard that lost its quorum from one replica. Without `--force`, only prints the plan.
pub(super) async fn recover(client: &Client, what: &Recover, args: &AdminArgs) -> Result<ExitCode> {
    let shard = ShardId(what.shard);
    let overview = client.overview().await?;
    if shard.0 > overview.map.shards {
        bail!("[unknown_shard] there are shards 0 to {}", overview.map.shards);
    }
    let left = left(client, &overview, shard).await;
    if !args.json {
        say(&survivors(&overview, shard, &left))?;
    }
    let sealed = overview.map.steering.sealed.get(&shard).map(|seal| seal.node);
    let most = left
        .iter()
        .filter_map(|one| Some((one.has.as_ref().ok()?.as_ref()?.2, one.node)));
    let node = what.on.map(NodeId).or(sealed).or(most.max().map(|most| most.1));
    let node = node.with_context(|| {
        format!(
            "[nothing_here] no node that answers has a replica of shard {} open; one that is closed is recovered by `--on NODE`",
            shard.0
        )
    })?;
    let mut head = head(shard, what.force.as_deref(), args);
    head.give_up_unreadable = what.give_up_unreadable;
    if what.force.is_none() || what.dry_run {
        let reply = weighed(client, &overview, node, head).await?;
        if args.json {
            let told = json!({
                "shard": shard.0, "node": node.0, "replicas": left_json(&overview, &left), "lost": lost_json(&reply),
                "would_be": json::refusal(&reply.refused), "done": false,
            });
            say(&format!("{told:#}\n"))?;
        } else {
            say(&told(&reply.lost.unwrap_or_default()))?;
        }
        complain(&format!(
            "nothing was done: `--force REASON` founds shard {} anew on node {}, and gives up whatever the others have",
            shard.0, node.0
        ));
        return Ok(if what.dry_run {
            ExitCode::SUCCESS
        } else {
            ExitCode::FAILURE
        });
    }
    found(client, &overview, node, head, None, args).await
}

/// Dry-runs the recovery on `node`, to learn whether it would be rejected and which auctions would be lost.
async fn weighed(
    client: &Client,
    overview: &Overview,
    node: NodeId,
    mut head: pb::RefoundHead,
) -> Result<pb::RefoundReply> {
    head.dry_run = true;
    // Supply a placeholder reason, so that a missing `--force` does not hide the other findings.
    head.force.get_or_insert_with(|| "dry run".to_owned());
    let reply = client
        .refound(grpc_of(overview, node)?, head, None, &Arc::default())
        .await?;
    if !reply.refused.is_empty() {
        complain(&format!("it would be refused {}", reply.refused));
    }
    Ok(reply)
}

fn grpc_of(overview: &Overview, node: NodeId) -> Result<&str> {
    let known = overview.map.nodes.get(&node);
    let known = known.with_context(|| format!("[unknown_node] there is no node {}", node.0))?;
    Ok(&known.grpc)
}

/// Formats the lost auctions, one per line.
fn told(lost: &proto::log::v1::Lost) -> String {
    let mut told = String::new();
    for one in &lost.auctions {
        let _ = writeln!(told, "lost: {} ({})", one.auction, one.what);
    }
    if lost.unnamed > 0 {
        let _ = writeln!(told, "lost: {} more, whose ids nobody can tell", lost.unnamed);
    }
    told
}

fn lost_json(reply: &pb::RefoundReply) -> Value {
    let lost = reply.lost.clone().unwrap_or_default();
    let named: BTreeMap<&str, &str> = lost.auctions.iter().map(|one| (&*one.auction, &*one.what)).collect();
    json!({"auctions": named, "unnamed": lost.unnamed})
}

async fn left(client: &Client, overview: &Overview, shard: ShardId) -> Vec<Left> {
    let mut left = Vec::new();
    for (node, _) in overview.map.replicas_of(shard) {
        let address = overview.map.nodes.get(node).map_or("", |known| &known.grpc);
        let status = async { client.elsewhere(address).await?.status().await };
        let has = status.await.map(|status| {
            let mut replicas = status.replicas.into_iter();
            let replica = replicas.find(|replica| replica.shard == shard.0)?;
            Some((replica.role, replica.applied, replica.last))
        });
        left.push(Left { node: *node, has });
    }
    left
}

fn left_json(overview: &Overview, left: &[Left]) -> Vec<Value> {
    let one = |one: &Left| {
        let (node, standing) = (one.node.0, overview.map.standing(one.node).word());
        match &one.has {
            Ok(Some((role, applied, last))) => {
                json!({"node": node, "standing": standing, "role": role, "applied": applied, "last": last})
            }
            Ok(None) => json!({"node": node, "standing": standing, "role": "closed"}),
            Err(_) => json!({"node": node, "standing": standing, "role": "silent"}),
        }
    };
    left.iter().map(one).collect()
}

fn survivors(overview: &Overview, shard: ShardId, left: &[Left]) -> String {
    let rows = left.iter().map(|one| {
        let mut row = vec![
            one.node.0.to_string(),
            overview.map.standing(one.node).word().to_owned(),
        ];
        row.extend(match &one.has {
            Ok(Some((role, applied, last))) => [role.clone(), applied.to_string(), last.to_string()],
            Ok(None) => ["has it closed".to_owned(), "-".into(), "-".into()],
            Err(_) => ["doesn't answer".to_owned(), "-".into(), "-".into()],
        });
        row
    });
    let rows: Vec<Vec<String>> = rows.collect();
    let there = left.iter().filter(|one| matches!(one.has, Ok(Some(_)))).count();
    let said = if there * 2 > left.len() {
        "A majority answers: there is nothing to recover.".to_owned()
    } else {
        format!(
            "{there} of {} replicas are left. What only the others have is lost: at most what was acknowledged after the last\n\
             entry below reached this far. Nodes that don't answer must never come back with their old disks.",
            left.len()
        )
    };
    let table = tables::table(&["node", "standing", "replica", "applied", "last entry"], &rows);
    format!("shard {}\n{said}\n\n{table}", shard.0)
}

pub(super) fn head(shard: ShardId, force: Option<&str>, args: &AdminArgs) -> pb::RefoundHead {
    pb::RefoundHead {
        shard: shard.0,
        who: args.who.clone(),
        force: force.map(str::to_owned),
        size: None,
        give_up_unreadable: false,
        dry_run: false,
    }
}

/// Awaits `work` and periodically prints progress to stderr.
async fn telling<T>(how_far: impl Fn(Duration) -> String, work: impl Future<Output = T>) -> T {
    let began = Instant::now();
    let mut told = tokio::time::interval_at((began + TOLD_EVERY).into(), TOLD_EVERY);
    tokio::pin!(work);
    loop {
        tokio::select! {
            done = &mut work => return done,
            _ = told.tick() => complain(&how_far(began.elapsed())),
        }
    }
}

/// The progress line of a restore that has uploaded `sent` of `of` bytes.
fn founding(sent: u64, of: u64, took: Duration) -> String {
    const MIB: u64 = 1 << 20;
    let seconds = took.as_secs();
    if sent < of {
        let bar = bar((sent / 1024) as usize, (of / 1024) as usize);
        return format!("{bar} {} of {} MiB are there after {seconds} s", sent / MIB, of / MIB);
    }
    format!("the node recomputes and writes the shard: {seconds} s so far")
}

/// Sends a restore or recovery request to `node`, with progress on stderr.
pub(super) async fn send(
    client: &Client,
    overview: &Overview,
    node: NodeId,
    mut head: pb::RefoundHead,
    image: Option<Bytes>,
) -> Result<pb::RefoundReply> {
    let address = grpc_of(overview, node)?;
    head.size = image.as_ref().map(|image| image.len() as u64);
    let (of, sent) = (head.size.unwrap_or_default(), Arc::new(AtomicU64::new(0)));
    let reply = telling(
        |took| founding(sent.load(Ordering::Relaxed), of, took),
        client.refound(address, head, image, &sent),
    )
    .await?;
    Ok(reply)
}

async fn found(
    client: &Client,
    overview: &Overview,
    node: NodeId,
    head: pb::RefoundHead,
    image: Option<Bytes>,
    args: &AdminArgs,
) -> Result<ExitCode> {
    let shard = ShardId(head.shard);
    let reply = send(client, overview, node, head, image).await?;
    if !reply.refused.is_empty() {
        if args.json {
            refused(&reply.refused)?;
        }
        complain(&format!("refused {}", reply.refused));
        return Ok(ExitCode::FAILURE);
    }
    let (replica, index, auctions, epoch) = (reply.replica, reply.index, reply.auctions, reply.epoch);
    if args.json {
        let told = json!({
            "shard": shard.0, "node": node.0, "replica": replica, "index": index, "auctions": auctions, "epoch": epoch,
            "lost": lost_json(&reply), "done": true,
        });
        return say(&format!("{told:#}\n"));
    }
    say(&told(&reply.lost.unwrap_or_default()))?;
    say(&format!(
        "shard {} is founded anew on node {} as replica {replica}: {auctions} auctions, at entry {index}, feeds in epoch {epoch}\n\
         more replicas come by themselves (`plan show`)\n",
        shard.0, node.0
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_founding_says_how_far_it_is() {
        let took = Duration::from_secs(4);
        for (sent, of, expect) in [
            (0, 0, "the node recomputes and writes the shard: 4 s so far"),
            (
                8 << 20,
                16 << 20,
                "[############............] 8 of 16 MiB are there after 4 s",
            ),
            (
                16 << 20,
                16 << 20,
                "the node recomputes and writes the shard: 4 s so far",
            ),
        ] {
            assert_eq!(founding(sent, of, took), expect);
        }
    }
}
