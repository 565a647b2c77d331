//! Reads the committed log entries that continuous backup has not stored yet, with a resolved timestamp for each shard.
//!
//! A resolved timestamp (CockroachDB's term) promises that the entries so far include all those up to that time. A
//! deposed leader could not keep that promise, so the leader confirms it as `ReadIndex` does:
//!
//! ```text
//!   read the clock --> poll the peers --> no voter of some majority has a longer log --> apply the own log's last entry
//! ```
//!
//! The poll is one status request per node instead of a heartbeat per group, so idle shards stay quiesced.

use super::continuity::{Continuity, compare, confirm_last_index, has_longest_log, last_hash, payload_bytes};
use crate::{
    group::{BackupPosition, Group},
    host::Host,
    rebalance::rpc::NodeReport,
    state::backup_fence::{BackupFence, lift_entry},
    types::LogEntry,
};
use bytes::Bytes;
use futures_util::future::join_all;
use placement::ShardId;
use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash as _, Hasher as _},
};

/// How far a resolved timestamp trails the clock. It covers an entry that has its timestamp but is not in the log yet,
/// and the clock of a future leader that has not heard from this node.
const RESOLVED_LAG_MS: u64 = 250;

/// New entries of one shard.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShardLog {
    /// The shard.
    pub shard: ShardId,
    /// The shard's position once these entries are stored. They are the last ones before its `end_index`.
    pub position: BackupPosition,
    /// The `last_hash` before these entries, which chains them to the stored log. 0 if unknown.
    pub previous_hash: u64,
    /// The encoded payloads. That of a blank or membership entry is empty.
    pub payloads: Vec<Bytes>,
}

/// New entries of all the shards that a node leads.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LogBatch {
    /// A Unix time that no entry of the batch is later than.
    pub collected_ms: u64,
    /// One element for each shard that continues the stored log, even if it has no new entries.
    pub shards: Vec<ShardLog>,
    /// Whether one of these shards has an auction or an account.
    pub has_data: bool,
    /// Whether entries were left out to keep the batch small.
    pub is_truncated: bool,
    /// A shard whose log is behind the stored one, or differs from it. The batch must then not be stored.
    pub diverged: Option<ShardId>,
    /// Changes whenever any shard of the cluster logs an entry. `None` if a shard has no reachable replica.
    pub log_mark: Option<u64>,
    /// The region policy, which is in the cluster map and so in none of these logs.
    pub regions: Option<placement::RegionLayout>,
}

impl Host {
    /// Makes compaction keep the log entries that are not backed up yet. `store` is a fingerprint of the backup store,
    /// which is the same on all nodes that use it.
    pub fn enable_log_backup(&self, store: u32) {
        self.inner.context.backup_progress.enable(store);
    }

    /// Reads about `max_bytes` of the entries after the known positions, in the shards that this node leads.
    #[erased::boxed]
    pub async fn collect_log(&self, max_bytes: usize) -> LogBatch {
        let resolved_ms = (self.timestamp_us() / 1_000).saturating_sub(RESOLVED_LAG_MS);
        let known_before = self.backup_positions();
        let reports: Vec<NodeReport> = self.poll_live_nodes().await.into_iter().flatten().collect();
        let progress = &self.inner.context.backup_progress;
        reports.iter().for_each(|report| progress.merge(&report.backup));
        let known = self.backup_positions();

        let mut led = self.inner.replicas();
        led.retain(|local| local.group.shard != ShardId::META && local.group.current_leadership().leading);
        let confirmed = join_all(
            led.iter()
                .map(|local| confirm_and_unfence(&local.group, &reports, &known)),
        )
        .await;
        let map = self.map().borrow().clone();
        let mut batch = LogBatch {
            log_mark: log_mark(&reports, map.shards),
            regions: map.region_layout(),
            ..LogBatch::default()
        };
        for (local, confirmed) in led.iter().zip(confirmed) {
            let group = &local.group;
            let stored = known.get(&group.shard);
            // A position from this very poll may be newer than the log tails that confirmed the leader.
            let is_current =
                confirmed.is_some() && stored == known_before.get(&group.shard) && has_longest_log(group, &reports);
            let continuity = compare(group, stored.copied().unwrap_or_default(), is_current);
            if continuity == Continuity::Diverged {
                batch.diverged = Some(group.shard);
            }
            if continuity != Continuity::Continues {
                continue;
            }
            let (epoch, applied) = {
                let state = group.replica.state.read();
                batch.has_data |= state.shard.count().0 > 0 || !state.accounts.is_empty();
                if BackupFence::of(&state).is_some() {
                    continue;
                }
                (state.feed_epoch, state.applied)
            };
            // The history that follows a rollback begins in the new epoch.
            if map.rollback.is_some_and(|rollback| rollback.is_due(epoch)) {
                continue;
            }
            let stored = progress.position(group.shard, epoch);
            let entries = group.log.range(stored.end_index..=applied, max_bytes / led.len());
            let mut position = position_after(stored, &entries, applied);
            if confirmed.is_some_and(|last| last < position.end_index) {
                position.resolved_ms = position.resolved_ms.max(resolved_ms);
            }
            batch.is_truncated |= position.end_index <= applied;
            batch.shards.push(ShardLog {
                shard: group.shard,
                position,
                previous_hash: if position.first_index == stored.first_index {
                    stored.last_hash
                } else {
                    0
                },
                payloads: entries.iter().map(payload_bytes).collect(),
            });
        }
        batch.collected_ms = self.timestamp_us().div_ceil(1_000);
        batch
    }

    /// Polls this node and its live peers. One that does not respond yields `None`.
    pub(super) async fn poll_live_nodes(&self) -> Vec<Option<NodeReport>> {
        let mut nodes: Vec<_> = self.map().borrow().nodes.keys().copied().collect();
        nodes.retain(|node| *node == self.node() || self.is_peer_alive(*node));
        self.move_client()
            .poll_all(nodes.into_iter())
            .await
            .into_values()
            .collect()
    }

    /// Records that a batch is durable in the backup store.
    pub fn log_stored(&self, batch: &LogBatch) {
        for log in &batch.shards {
            self.inner.context.backup_progress.advance(log.shard, log.position);
        }
    }

    /// The position of every shard, as of the last `collect_log`.
    #[must_use]
    pub fn backup_positions(&self) -> BTreeMap<ShardId, BackupPosition> {
        self.inner.context.backup_progress.all().shards
    }
}

/// Like `confirm_last_index`, and lifts the backup fence of a log that continues the stored one.
async fn confirm_and_unfence(
    group: &Group,
    reports: &[NodeReport],
    known: &BTreeMap<ShardId, BackupPosition>,
) -> Option<u64> {
    let confirmed = confirm_last_index(group, reports).await?;
    let stored = known.get(&group.shard).copied().unwrap_or_default();
    let leadership = group.current_leadership();
    let is_fenced = BackupFence::of(&group.replica.state.read()).is_some();
    if is_fenced
        && leadership.leading
        && compare(group, stored, false) == Continuity::Continues
        && let Some(lift) = lift_entry(group.shard)
    {
        // After a failure the shard stays out of this batch, and the next one tries again.
        let _ = group.write_with_timeout(leadership.term, lift).await;
    }
    Some(confirmed)
}

/// See `LogBatch::log_mark`.
fn log_mark(reports: &[NodeReport], shards: u32) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    for shard in (1..=shards).map(ShardId) {
        let tails = reports.iter().filter_map(|report| report.tails.get(&shard));
        tails.max()?.hash(&mut hasher);
    }
    Some(hasher.finish())
}

/// The position after storing `entries`, the first ones from `stored.end_index` on that the log still has.
fn position_after(stored: BackupPosition, entries: &[LogEntry], applied: u64) -> BackupPosition {
    let first = entries.first().map_or(applied + 1, |entry| entry.log_id.index);
    let end_index = (first + entries.len() as u64).max(stored.end_index);
    if first <= stored.end_index {
        let last_hash = last_hash(entries).unwrap_or(stored.last_hash);
        return BackupPosition {
            end_index,
            last_hash,
            ..stored
        };
    }
    // The entries in between were purged.
    BackupPosition {
        epoch: stored.epoch,
        first_index: first,
        end_index,
        resolved_ms: 0,
        last_hash: last_hash(entries).unwrap_or(0),
    }
}
