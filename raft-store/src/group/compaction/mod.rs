//! Raft log compaction: decides when each group takes a snapshot, purges its log and releases old WAL segments.
//!
//! A group takes a snapshot after `snapshot_bytes` of log, or after `snapshot_age` if it logged anything. The limit is
//! in bytes because a burst can write a thousand entries in ten milliseconds, and with a limit in entries any follower
//! that lagged briefly would need a full snapshot. For the same reason a purge retains `keep_bytes` of entries.
//!
//! `merges` converts the snapshot files of older releases. `scrub` compacts on a schedule, to remove erased data.
//!
//! When there are too many WAL segments, the groups that pin the oldest must release it. A group with a short log
//! rewrites it at the tail of the WAL. One with a long log takes a snapshot and purges everything that it covers.
//!
//! Live entries are in memory, so the logs of all groups also share a memory budget (`budget`). The same poll trims the
//! caches of cold auctions.
//!
//! A purge keeps the entries that continuous backup has not stored yet, within the limits in `backup_progress`.
//!
//! It polls once a second, which is enough to bound space.

mod budget;
mod merges;
pub(crate) mod scrub;
pub(crate) mod segments;

use crate::{config::RaftOptions, group::Group, metrics, storage::wal::Wal};
use budget::{Compaction, LogSize};
use openraft::async_runtime::watch::WatchReceiver;
use std::{collections::BTreeMap, sync::Arc, time::Duration, time::Instant};

/// The poll interval.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A log up to this long is rewritten rather than covered by a snapshot.
const REWRITE_MAX: u64 = 1024 * 1024;

/// A log that is compacted for the memory budget keeps one part in this many for lagging followers.
const TAIL_DIVISOR: u64 = 8;

/// Polls the node's groups until the task is aborted.
pub(crate) async fn run(wal: Wal, options: RaftOptions, groups: impl Fn() -> Vec<Arc<Group>> + Send) {
    let mut last_snapshot: BTreeMap<u32, Instant> = BTreeMap::new();
    let mut merges = merges::BackgroundMerges::default();
    let mut ticker = tokio::time::interval(POLL_INTERVAL);
    ticker.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticker.tick().await;
        let pinned = wal.pinning_groups();
        // Allow one age-triggered snapshot per poll: all groups' timers start together when the node starts.
        let mut one_aged = false;
        let (stalled, mut groups): (Vec<_>, Vec<_>) = groups().into_iter().partition(|group| group.is_stalled());
        for group in stalled.iter().filter(|group| pinned.contains(&group.shard.0)) {
            rewrite_log(group).await;
        }
        groups.sort_by_key(|group| last_snapshot.get(&group.shard.0).copied());
        let logs: Vec<LogSize> = groups.iter().map(|group| log_size(group)).collect();
        metrics::log_memory(logs.iter().map(LogSize::memory_bytes).sum());
        let snapshot_cost = |at: usize| groups[at].replica.store.file_bytes();
        let steps = budget::plan(&logs, options.log_memory_bytes, snapshot_cost);
        let due = groups
            .iter()
            .zip(&steps)
            .filter(|(group, step)| **step == Some(Compaction::Merge) || group.replica.store.has_full_file());
        merges.offer(due.map(|(group, _)| group.clone()).collect());
        for ((group, log), step) in groups.iter().zip(logs).zip(steps) {
            let cache_share = options.cold_cache_bytes / groups.len() as u64;
            group.replica.cold.trim_cache(cache_share);
            let pins = pinned.contains(&group.shard.0);
            let since = *last_snapshot.entry(group.shard.0).or_insert_with(Instant::now);
            let aged = !one_aged && since.elapsed() >= options.snapshot_age;
            if compact_group(group, &options, log, step, pins, aged).await {
                last_snapshot.insert(group.shard.0, Instant::now());
                one_aged |= aged;
            }
        }
    }
}

impl Group {
    /// The size of everything that the replica stores, before compression. Does no I/O.
    pub(crate) fn size_bytes(&self) -> u64 {
        let store = &self.replica.store;
        let tree_bytes = self.replica.state.read().tree_bytes();
        let state_bytes = if store.has_full_file() {
            store.file_bytes().max(tree_bytes)
        } else {
            store.file_bytes() + tree_bytes
        };
        state_bytes + self.replica.cold.bytes() + self.log.bytes()
    }
}

fn log_size(group: &Group) -> LogSize {
    let (snapshot, first, end) = {
        let metrics = group.raft.data_metrics();
        let metrics = metrics.borrow_watched();
        let next_index = |id: &Option<crate::types::LogId>| id.map_or(0, |id| id.index + 1);
        let snapshot = metrics.snapshot.map_or(0, |id| id.index);
        (snapshot, next_index(&metrics.purged), next_index(&metrics.last_log))
    };
    let (overlay_bytes, overlay_maps) = {
        let state = group.replica.state.read();
        (state.overlay_bytes(), state.records.overlay_maps())
    };
    LogSize {
        entries: end.saturating_sub(first),
        encoded_bytes: group.log.bytes(),
        uncovered_bytes: group.log.bytes_after(snapshot),
        overlay_bytes,
        overlay_maps,
    }
}

/// Compacts one group's log if that is due. `step` is what the memory budget requires. Returns whether a snapshot
/// began.
async fn compact_group(
    group: &Group,
    options: &RaftOptions,
    log: LogSize,
    step: Option<Compaction>,
    pins: bool,
    aged: bool,
) -> bool {
    let (snapshot, applied, purged) = {
        let metrics = group.raft.data_metrics();
        let metrics = metrics.borrow_watched();
        let index = |id: &Option<crate::types::LogId>| id.map(|id| id.index);
        (
            index(&metrics.snapshot),
            index(&metrics.last_applied),
            index(&metrics.purged),
        )
    };
    let grown = log.uncovered_bytes >= options.snapshot_bytes || step == Some(Compaction::Snapshot);
    let has_new_entries = applied > snapshot;
    let pins_with_long_log = pins && group.log.bytes() > REWRITE_MAX;
    let take_snapshot = has_new_entries && (grown || aged || pins_with_long_log);
    // An error means that the group has stopped, which `group` reports to the host.
    if take_snapshot && group.raft.trigger().snapshot().await.is_err() {
        return false;
    }
    let keep = match step {
        _ if pins => 0,
        Some(_) => options.keep_bytes.min(log.encoded_bytes / TAIL_DIVISOR),
        None => options.keep_bytes,
    };
    let last_unheld = group
        .backup_hold(pins || step.is_some())
        .map(|held| held.checked_sub(1));
    if let Some(snapshot) = last_unheld.map_or(snapshot, |last| snapshot.min(last))
        && let Some(upto) = group.log.purgeable_index(snapshot, keep)
        && Some(upto) > purged
    {
        let _ = group.raft.trigger().purge_log(upto).await;
    }
    if pins && !pins_with_long_log {
        rewrite_log(group).await;
    }
    take_snapshot
}

async fn rewrite_log(group: &Group) {
    // The log of a stopped replica may already have been discarded, and must not be written again.
    if !group.stopping.is_cancelled()
        && let Err(error) = group.log.rewrite().await
    {
        tracing::debug!(shard = group.shard.0, %error, "the WAL is closed");
    }
}
