//! Whether a replica's log continues the one in the backup store.
//!
//! This is Raft's log matching check, with a hash in place of the term: two copies of a disk go through the same terms.
//! Each payload has a timestamp in microseconds, so one entry identifies the history that leads up to it.

use crate::{
    group::{BackupPosition, Group},
    rebalance::rpc::NodeReport,
    types::{LogEntry, LogPayload},
};
use bytes::Bytes;
use openraft::async_runtime::watch::WatchReceiver as _;
use placement::ReplicaId;
use sha2::{Digest as _, Sha256};
use std::{collections::BTreeSet, time::Duration};

/// How long a replica waits for the entries in its log to commit, on a LAN.
const COMMIT_TIMEOUT: Duration = Duration::from_millis(500);
/// How many entries are searched for one that is neither blank nor a membership change.
const LOOKBACK_ENTRIES: u64 = 32;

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
    let (epoch, applied) = {
        let state = group.replica.state.read();
        (state.feed_epoch, state.applied)
    };
    if (stored.epoch, stored.end_index) > (epoch, applied + 1) {
        return if is_current {
            Continuity::Diverged
        } else {
            Continuity::Unknown
        };
    }
    if stored.epoch < epoch || stored.last_hash == 0 {
        return Continuity::Continues;
    }
    let last_stored = stored.end_index.saturating_sub(LOOKBACK_ENTRIES)..stored.end_index;
    match last_hash(&group.log.range(last_stored, usize::MAX)) {
        Some(own) if own != stored.last_hash => Continuity::Diverged,
        _ => Continuity::Continues,
    }
}

/// The hash of the last non-empty payload. It is cryptographic, because it is stored unencrypted.
pub(super) fn last_hash(entries: &[LogEntry]) -> Option<u64> {
    let payload = entries.iter().map(payload_bytes).rfind(|payload| !payload.is_empty())?;
    let digest: [u8; 32] = Sha256::digest(&payload).into();
    digest.first_chunk().copied().map(u64::from_le_bytes)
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
