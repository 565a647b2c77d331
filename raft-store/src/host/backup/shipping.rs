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

use crate::{
    group::{BackupPosition, Group},
    host::Host,
    rebalance::rpc::NodeReport,
    types::{LogEntry, LogPayload},
};
use bytes::Bytes;
use futures_util::future::join_all;
use marketplace::outbox::OUTBOX_VERSION;
use openraft::async_runtime::watch::WatchReceiver as _;
use placement::{ReplicaId, ShardId};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// How far a resolved timestamp trails the clock. It covers an entry that has its timestamp but is not in the log yet,
/// and the clock of a future leader that has not heard from this node.
const RESOLVED_LAG_MS: u64 = 250;
/// How long a leader waits for the entries in its log to commit, on a LAN.
const COMMIT_TIMEOUT: Duration = Duration::from_millis(500);

/// New entries of one shard.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShardLog {
    /// The shard.
    pub shard: ShardId,
    /// The shard's position once these entries are stored. They are the last ones before its `end_index`.
    pub position: BackupPosition,
    /// The encoded payloads. That of a blank or membership entry is empty.
    pub payloads: Vec<Bytes>,
}

/// New entries of all the shards that a node leads.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LogBatch {
    /// A Unix time that no entry of the batch is later than.
    pub collected_ms: u64,
    /// One element for each shard, even if it has no new entries.
    pub shards: Vec<ShardLog>,
    /// Whether one of these shards has an auction or an account.
    pub has_data: bool,
    /// Whether entries were left out to keep the batch small.
    pub is_truncated: bool,
}

impl Host {
    /// Makes compaction keep the log entries that are not backed up yet. `store` is a fingerprint of the backup store,
    /// which is the same on all nodes that use it.
    pub fn enable_log_backup(&self, store: u32) {
        self.inner.context.backup_progress.enable(store);
    }

    /// The cluster's id. The leader of shard 0 assigns it on its first call at cluster version 6, from which all
    /// leaders timestamp their entries. Until then there is none.
    #[erased::boxed]
    pub async fn ensure_cluster_id(&self) -> Option<u64> {
        let map = self.map().borrow().clone();
        if map.cluster_id == 0 && map.cluster_version() >= OUTBOX_VERSION {
            let mut next = (*map).clone();
            next.cluster_id = rand::random::<u64>().max(1);
            next.rebalance.version += 1;
            // This fails on other nodes, and if the map has changed meanwhile. The next call sees the outcome.
            let _ = self.move_client().handler.store_map(map.rebalance.version, next).await;
        }
        Some(self.map().borrow().cluster_id).filter(|id| *id != 0)
    }

    /// Reads about `max_bytes` of the entries after the known positions, in the shards that this node leads.
    #[erased::boxed]
    pub async fn collect_log(&self, max_bytes: usize) -> LogBatch {
        let resolved_ms = (self.timestamp_us() / 1_000).saturating_sub(RESOLVED_LAG_MS);
        let nodes: Vec<_> = self.map().borrow().nodes.keys().copied().collect();
        let alive = nodes
            .into_iter()
            .filter(|node| *node == self.node() || self.is_peer_alive(*node));
        let reports = self.move_client().poll_all(alive).await;
        let reports: Vec<NodeReport> = reports.into_values().flatten().collect();
        let progress = &self.inner.context.backup_progress;
        reports.iter().for_each(|report| progress.merge(&report.backup));

        let mut led = self.inner.replicas();
        led.retain(|local| local.group.shard != ShardId::META && local.group.current_leadership().leading);
        let confirmed = join_all(led.iter().map(|local| confirm_last_index(&local.group, &reports))).await;
        let mut batch = LogBatch::default();
        for (local, confirmed) in led.iter().zip(confirmed) {
            let group = &local.group;
            let (epoch, applied) = {
                let state = group.replica.state.read();
                batch.has_data |= state.shard.count().0 > 0 || state.accounts.iter().next().is_some();
                (state.feed_epoch, state.applied)
            };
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
                payloads: entries.iter().map(payload_bytes).collect(),
            });
        }
        batch.collected_ms = self.timestamp_us().div_ceil(1_000);
        batch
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

/// An applied index that covers every entry committed before the peers were polled, by this leader or a later one.
async fn confirm_last_index(group: &Group, reports: &[NodeReport]) -> Option<u64> {
    let tail = group.log.last_term_and_index();
    let is_not_ahead = |report: &&NodeReport| report.tails.get(&group.shard).is_some_and(|theirs| *theirs <= tail);
    let not_ahead = reports.iter().filter(is_not_ahead);
    let not_ahead: BTreeSet<ReplicaId> = not_ahead
        .filter_map(|report| report.replicas.get(&group.shard).copied())
        .collect();
    let members = group.raft.server_metrics().borrow_watched().membership_config.clone();
    let has_majority = |voters: &BTreeSet<u64>| {
        let confirming = voters.iter().filter(|voter| not_ahead.contains(&ReplicaId(**voter)));
        confirming.count() * 2 > voters.len()
    };
    if !members.membership().get_joint_config().iter().all(has_majority) {
        return None;
    }
    let mut applied = group.replica.applied.subscribe();
    let timeout = COMMIT_TIMEOUT + group.loss_allowance();
    let committed = tokio::time::timeout(timeout, applied.wait_for(|applied| *applied >= tail.1));
    committed.await.ok()?.ok().map(|_| tail.1)
}

/// The position after storing `entries`, the first ones from `stored.end_index` on that the log still has.
fn position_after(stored: BackupPosition, entries: &[LogEntry], applied: u64) -> BackupPosition {
    let first = entries.first().map_or(applied + 1, |entry| entry.log_id.index);
    let end_index = (first + entries.len() as u64).max(stored.end_index);
    if first <= stored.end_index {
        return BackupPosition { end_index, ..stored };
    }
    // The entries in between were purged.
    BackupPosition {
        epoch: stored.epoch,
        first_index: first,
        end_index,
        resolved_ms: 0,
    }
}

fn payload_bytes(entry: &LogEntry) -> Bytes {
    match &entry.payload {
        LogPayload::Normal(encoded) => encoded.bytes().clone(),
        LogPayload::Blank | LogPayload::Membership(_) => Bytes::new(),
    }
}
