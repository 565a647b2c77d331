//! The backup fence: a replicated record of where a shard's log ended before it was compared with the backup store.
//!
//! A leader that has not ruled out a rollback logs a fence before its first payload. A fenced shard is not backed up,
//! and only a leader that has compared it with the store lifts the fence. While it stands, a stored entry at or
//! beyond it is from another history. Unlike the log, the record survives compaction.

use super::ReplicatedState;
use crate::types::{LogEntry, LogPayload, Payload};
use marketplace::{
    outbox::shard_partition,
    record::{BACKUP_FENCE_KIND, Change, RecordCommit, RecordWrite},
};
use placement::ShardId;
use sha2::{Digest as _, Sha256};

/// How many entries are searched for one that is neither blank nor a membership change.
pub(crate) const LOOKBACK_ENTRIES: u64 = 32;

/// Identifies a log entry, and through its timestamp the history that leads up to it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct PayloadId {
    pub(crate) index: u64,
    /// Cryptographic, because the backup stores it unencrypted. 0 if unknown.
    pub(crate) hash: u64,
}

impl PayloadId {
    /// The last entry that is neither blank nor a membership change.
    pub(crate) fn last_of(entries: &[LogEntry]) -> Option<PayloadId> {
        entries.iter().rev().find_map(|entry| {
            let LogPayload::Normal(encoded) = &entry.payload else {
                return None;
            };
            let digest: [u8; 32] = Sha256::digest(encoded.bytes()).into();
            Some(PayloadId {
                index: entry.log_id.index,
                hash: u64::from_le_bytes(*digest.first_chunk()?),
            })
        })
    }
}

/// Stored as four little-endian numbers. The leader proposes the first two, and each replica adds the fence's own feed
/// epoch and index, which are not known earlier.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct BackupFence {
    /// The last payload before the fence. Elections log blank entries, which can take the indexes of a few lost ones.
    previous: PayloadId,
    pub(crate) index: u64,
}

impl BackupFence {
    /// The fence of the current feed epoch. A restored state can have an older one, whose index means nothing.
    pub(crate) fn of(state: &ReplicatedState) -> Option<BackupFence> {
        let record = state.records.of_kind(BACKUP_FENCE_KIND).next()?;
        let numbers: [[u8; 8]; 4] = record.value.as_chunks::<8>().0.try_into().ok()?;
        let [previous_index, hash, epoch, index] = numbers.map(u64::from_le_bytes);
        let previous = PayloadId {
            index: previous_index,
            hash,
        };
        (epoch == state.feed_epoch).then_some(BackupFence { previous, index })
    }

    /// Whether a stored log ends just before the fence, but with another payload.
    pub(crate) fn contradicts(self, end_index: u64, last_hash: u64) -> bool {
        let is_comparable = last_hash != 0 && self.previous.hash != 0;
        is_comparable && (self.previous.index + 1..=self.index).contains(&end_index) && last_hash != self.previous.hash
    }
}

/// The entry that fences a shard.
pub(crate) fn fence_entry(shard: ShardId, previous: PayloadId) -> Option<Payload> {
    let value = [previous.index, previous.hash].map(u64::to_le_bytes).concat();
    entry(shard, Change::Put(value.into()))
}

/// The entry that lifts a shard's fence.
pub(crate) fn lift_entry(shard: ShardId) -> Option<Payload> {
    entry(shard, Change::Delete)
}

fn entry(shard: ShardId, change: Change) -> Option<Payload> {
    Some(Payload::Records(RecordCommit {
        partition: shard_partition(shard.0)?,
        writes: vec![RecordWrite {
            kind: BACKUP_FENCE_KIND.into(),
            name: String::new(),
            if_version: None,
            change,
        }],
    }))
}

/// Applies a commit from `fence_entry`, and returns `None` for any other. An earlier fence stays where it is.
pub(super) fn apply(state: &mut ReplicatedState, commit: &RecordCommit) -> Option<bool> {
    let write = commit.writes.first().filter(|write| write.kind == BACKUP_FENCE_KIND)?;
    let Change::Put(proposed) = &write.change else {
        return None;
    };
    if BackupFence::of(state).is_some() {
        return Some(false);
    }
    let mut value = proposed.to_vec();
    value.extend(state.feed_epoch.to_le_bytes());
    value.extend((state.applied + 1).to_le_bytes());
    let mut completed = commit.clone();
    completed.writes[0].change = Change::Put(value.into());
    Some(state.records.apply(&completed))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARD: ShardId = ShardId(1);
    const PREVIOUS: PayloadId = PayloadId { index: 7, hash: 77 };

    fn fence_at(state: &mut ReplicatedState, index: u64) -> BackupFence {
        state.applied = index - 1;
        state.apply(&fence_entry(SHARD, PREVIOUS).unwrap());
        BackupFence::of(state).unwrap()
    }

    #[test]
    fn a_fence_stays_until_it_is_lifted_or_the_shard_is_restored() {
        let mut state = ReplicatedState::new(auction::RejectionLimits::default());
        assert_eq!(fence_at(&mut state, 10).index, 10);
        assert_eq!(fence_at(&mut state, 20).index, 10);
        state.apply(&lift_entry(SHARD).unwrap());
        assert_eq!(BackupFence::of(&state), None);
        assert_eq!(fence_at(&mut state, 30).index, 30);
        state.feed_epoch += 1;
        assert_eq!(BackupFence::of(&state), None);
        assert_eq!(fence_at(&mut state, 15).index, 15);
    }

    #[test]
    fn blank_entries_before_the_fence_hide_no_lost_payload() {
        let fence = fence_at(&mut ReplicatedState::new(auction::RejectionLimits::default()), 10);
        for (end_index, last_hash, expected) in [
            (7, 66, false),
            (8, 77, false),
            (10, 77, false),
            (10, 0, false),
            (9, 88, true),
            (10, 99, true),
            // The leader may have lifted the fence.
            (11, 99, false),
        ] {
            assert_eq!(fence.contradicts(end_index, last_hash), expected, "{end_index}");
        }
    }
}
