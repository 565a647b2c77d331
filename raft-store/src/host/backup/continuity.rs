//! Whether a replica's log continues the one in the backup store.
//!
//! This is Raft's log matching check, with a hash in place of the term: two copies of a disk go through the same terms.
//! Each payload has a timestamp in microseconds, so one entry identifies the history that leads up to it.
//! During a store outage, a log can overtake the stored one and lose that entry to compaction. Its backup fence then
//! shows the difference.

use crate::{
    group::{BackupPosition, Group},
    rebalance::rpc::NodeReport,
    state::backup_fence::{BackupFence, LOOKBACK_ENTRIES, PayloadId},
    types::{LogEntry, LogPayload},
};
use bytes::Bytes;
use openraft::async_runtime::watch::WatchReceiver as _;
use placement::ReplicaId;
use std::{collections::BTreeSet, time::Duration};

/// How long a replica waits for the entries in its log to commit, on a LAN.
const COMMIT_TIMEOUT: Duration = Duration::from_millis(500);

/// How a log relates to the one in the backup store.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Continuity {
    /// Nothing in the log contradicts the store.
    Continues,
    /// The store is ahead of this replica, which may only be lagging.
    Unknown,
    /// The store has entries that the shard never committed, or has lost.
    Diverged,
}

/// `is_current` means that `confirm_last_index` has succeeded since `stored` was known.
pub(super) fn compare(group: &Group, stored: BackupPosition, is_current: bool) -> Continuity {
    let state = group.replica.state.read();
    let epoch = state.feed_epoch;
    let applied_end = state.applied + 1;
    let fence = BackupFence::of(&state);
    drop(state);
    if stored.epoch == epoch && stored.end_index <= applied_end && stored.last_hash != 0 {
        let last_stored = stored.end_index.saturating_sub(LOOKBACK_ENTRIES)..stored.end_index;
        let own_hash = last_hash(&group.log.range(last_stored, usize::MAX));
        if own_hash.is_some_and(|own| own != stored.last_hash)
            || fence.is_some_and(|fence| fence.contradicts(stored.end_index, stored.last_hash))
        {
            return Continuity::Diverged;
        }
    }
    // A lagging replica may have yet to apply the stored entries, or the one that lifts its fence.
    let storable_end = fence.map_or(applied_end, |fence| fence.index);
    if (stored.epoch, stored.end_index) <= (epoch, storable_end) {
        Continuity::Continues
    } else if is_current {
        Continuity::Diverged
    } else {
        Continuity::Unknown
    }
}

/// The hash of the last non-empty payload.
pub(super) fn last_hash(entries: &[LogEntry]) -> Option<u64> {
    PayloadId::last_of(entries).map(|payload| payload.hash)
}

pub(super) fn payload_bytes(entry: &LogEntry) -> Bytes {
    match &entry.payload {
        LogPayload::Normal(encoded) => encoded.bytes().clone(),
        LogPayload::Blank | LogPayload::Membership(_) => Bytes::new(),
    }
}

/// Whether no polled replica is ahead of this one.
pub(super) fn has_longest_log(group: &Group, reports: &[NodeReport]) -> bool {
    let tail = group.log.last_term_and_index();
    let mut tails = reports.iter().filter_map(|report| report.tails.get(&group.shard));
    tails.all(|theirs| *theirs <= tail)
}

/// An applied index that covers every entry committed before the peers were polled, by any leader.
pub(super) async fn confirm_last_index(group: &Group, reports: &[NodeReport]) -> Option<u64> {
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
    let configs = members.membership().get_joint_config();
    if configs.is_empty() || !configs.iter().all(has_majority) {
        return None;
    }
    let mut applied = group.replica.applied.subscribe();
    let timeout = COMMIT_TIMEOUT + group.loss_allowance();
    let committed = tokio::time::timeout(timeout, applied.wait_for(|applied| *applied >= tail.1));
    committed.await.ok()?.ok().map(|_| tail.1)
}
