//! Keeps the WAL about as small as its live entries, because a start reads all of it.
//!
//! ```text
//!   a sealed segment is pinned only by short logs  --> rewrite them at the tail, which deletes the segment
//!   the node is quiet, and the WAL is mostly dead  --> purge what snapshots cover, and seal the current segment
//! ```
//!
//! Neither step takes a snapshot, and each rewrites at most a fraction of what it frees. A busy node does not seal or
//! purge early: that would cost its bids fsyncs, and its followers the entries that they still need.

use super::REWRITE_MAX;
use crate::{
    group::Group,
    storage::wal::{DiskPressure, Wal, WalUsage},
    types::LogId,
};
use openraft::async_runtime::watch::WatchReceiver;
use std::{io, sync::Arc, time::Duration};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A node is quiet after `QUIET_POLLS` in a row that each saw at most `QUIET_BYTES` written.
const QUIET_POLLS: u32 = 3;
const QUIET_BYTES: u64 = 64 * 1024;
/// A shorter segment is not worth sealing. This is well above the checkpoint that begins the next one.
const MIN_SEALED_BYTES: u64 = 1024 * 1024;
/// The least that one rewritten byte must free.
const MIN_GAIN: u64 = 4;
/// The same on a node that is not quiet.
const MIN_BUSY_GAIN: u64 = 8;
/// An upper estimate of what the WAL adds to an entry's payload.
const RECORD_OVERHEAD_BYTES: u64 = 64;

/// Polls the node's groups until the task is aborted or the WAL closes.
pub(crate) async fn run(wal: Wal, segment_bytes: u64, groups: impl Fn() -> Vec<Arc<Group>> + Send) {
    let mut written_before = 0;
    let mut quiet_polls = 0;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let (_, written) = wal.write_totals();
        let growth = written - std::mem::replace(&mut written_before, written);
        quiet_polls = if growth <= QUIET_BYTES {
            QUIET_POLLS.min(quiet_polls + 1)
        } else {
            0
        };
        let usage = wal.usage();
        let is_small = usage.sealed == 0 && usage.current_bytes < MIN_SEALED_BYTES;
        // On a full disk, another segment would come from the reserve, and the node would refuse bids.
        let has_space = *wal.pressure().borrow() == DiskPressure::Normal && !wal.is_degraded();
        if is_small || !has_space {
            continue;
        }
        let is_quiet = quiet_polls == QUIET_POLLS;
        if release(&wal, &usage, segment_bytes, groups(), is_quiet).await.is_err() {
            return;
        }
    }
}

async fn release(
    wal: &Wal,
    usage: &WalUsage,
    segment_bytes: u64,
    mut groups: Vec<Arc<Group>>,
    is_quiet: bool,
) -> io::Result<()> {
    if is_quiet {
        for group in &groups {
            purge_covered(group).await;
        }
    }
    if usage.sealed == 0 {
        if is_quiet && can_rewrite(&groups, usage.current_bytes / MIN_GAIN) {
            wal.retire_segments().await?;
        }
        return Ok(());
    }
    groups.retain(|group| usage.pinning_oldest.contains(&group.shard.0));
    let min_gain = if is_quiet { MIN_GAIN } else { MIN_BUSY_GAIN };
    if !can_rewrite(&groups, segment_bytes / min_gain) {
        return Ok(());
    }
    let mut rewritten = 0;
    for group in groups {
        // Bids wait for these writes, so the others follow at the next poll.
        if rewritten >= REWRITE_MAX {
            break;
        }
        // The log of a stopped replica may already have been discarded, and must not be written again.
        if !group.stopping.is_cancelled() {
            rewritten += rewrite_bytes(&group);
            group.log.rewrite().await?;
        }
    }
    Ok(())
}

fn rewrite_bytes(group: &Group) -> u64 {
    let metrics = group.raft.data_metrics();
    let end = metrics.borrow_watched().last_log.map_or(0, |id| id.index + 1);
    group.log.bytes() + end.saturating_sub(group.log.first_index()) * RECORD_OVERHEAD_BYTES
}

/// Whether each log is short, and together they take at most `max_bytes` of WAL.
fn can_rewrite(groups: &[Arc<Group>], max_bytes: u64) -> bool {
    let total: u64 = groups.iter().map(|group| rewrite_bytes(group)).sum();
    total <= max_bytes && groups.iter().all(|group| group.log.bytes() <= REWRITE_MAX)
}

/// Purges the entries that the snapshot covers, except those that a follower or the backup still needs.
async fn purge_covered(group: &Group) {
    let (covered, purged) = {
        let metrics = group.raft.data_metrics();
        let metrics = metrics.borrow_watched();
        let index = |id: &Option<LogId>| id.map(|id| id.index);
        let matched = metrics.replication.iter().flat_map(|peers| peers.values());
        let covered = matched.map(index).fold(index(&metrics.snapshot), std::cmp::min);
        (covered, index(&metrics.purged))
    };
    let unneeded = group
        .backup_hold(false)
        .map_or(covered, |held| covered.min(held.checked_sub(1)));
    if let Some(upto) = unneeded.filter(|upto| Some(*upto) > purged) {
        // An error means that the group has stopped, which `group` reports to the host.
        let _ = group.raft.trigger().purge_log(upto).await;
    }
}
