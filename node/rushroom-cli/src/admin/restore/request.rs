//! Chooses the node that recreates a shard, and sends it the request.

use crate::admin::args::AdminArgs;
use crate::admin::client::NodeClient;
use crate::admin::output::progress_bar;
use crate::print_stderr;
use anyhow::{Context as _, Result};
use placement::{NodeId, ShardId};
use proto::cluster::v1 as pb;
use raft_store::BackupFile;
use rushroom_admin::convert::ClusterOverview;
use rushroom_admin::rejection::RejectionCode;
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

/// Interval between progress reports.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// Picks the target node: `named` if given, else a live node with a replica, else any live node that accepts shards.
pub(super) fn target_node(overview: &ClusterOverview, shard: ShardId, named: Option<u64>) -> Result<NodeId> {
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

pub(super) fn grpc_address(overview: &ClusterOverview, node: NodeId) -> Result<&str> {
    let known = overview.map.nodes.get(&node);
    let known = known.with_context(|| RejectionCode::UnknownNode.because(format!("there is no node {}", node.0)))?;
    Ok(&known.grpc)
}

pub(super) fn request_header(shard: ShardId, force: Option<&str>, args: &AdminArgs) -> pb::RestoreHeader {
    pb::RestoreHeader {
        shard: shard.0,
        who: args.who.clone(),
        force: force.map(str::to_owned),
        size: None,
        drop_unreadable: false,
        dry_run: false,
        fence_only: false,
        cut: None,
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
pub(super) async fn send(
    client: &NodeClient,
    overview: &ClusterOverview,
    node: NodeId,
    mut head: pb::RestoreHeader,
    image: Option<BackupFile>,
) -> Result<pb::RestoreReply> {
    let address = grpc_address(overview, node)?;
    head.size = image.as_ref().map(BackupFile::size);
    let (of, sent) = (head.size.unwrap_or_default(), Arc::new(AtomicU64::new(0)));
    let reply = with_progress(
        |took| progress_line(sent.load(Ordering::Relaxed), of, took),
        client.restore(address, head, image, &sent),
    )
    .await?;
    Ok(reply)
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
