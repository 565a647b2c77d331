//! How far continuous backup has stored each shard's log, and which entries compaction must keep for it.
//!
//! Shard nodes exchange these positions in their status reports. They are not replicated or persisted: a new backup
//! session reads them from the store. A leader that knows none uploads its whole log, and readers skip the duplicates.

use super::Group;
use parking_lot::Mutex;
use placement::ShardId;
use proto::log::v1 as pb;
use std::{
    cmp::Reverse,
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

/// How much of one shard's log is in the backup store.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct BackupPosition {
    /// The shard's feed epoch. A restore starts a new one, whose log indexes are unrelated to those before it.
    pub epoch: u64,
    /// The first entry of the stored range. Earlier entries may be missing, so a snapshot must cover them.
    pub first_index: u64,
    /// The first entry after the stored range.
    pub end_index: u64,
    /// No entry from `end_index` on has a timestamp at or before this Unix time. 0 if unknown.
    pub resolved_ms: u64,
    /// A hash of the last non-empty payload before `end_index`. 0 if unknown.
    pub last_hash: u64,
}

impl BackupPosition {
    /// The message for this position in the log of `shard`.
    #[must_use]
    pub fn to_proto(self, shard: ShardId) -> pb::BackupPosition {
        pb::BackupPosition {
            shard: shard.0,
            epoch: self.epoch,
            first_index: self.first_index,
            end_index: self.end_index,
            resolved_ms: self.resolved_ms,
            last_hash: self.last_hash,
        }
    }

    /// The inverse of `to_proto`.
    #[must_use]
    pub fn from_proto(proto: &pb::BackupPosition) -> (ShardId, BackupPosition) {
        let position = BackupPosition {
            epoch: proto.epoch,
            first_index: proto.first_index,
            end_index: proto.end_index,
            resolved_ms: proto.resolved_ms,
            last_hash: proto.last_hash,
        };
        (ShardId(proto.shard), position)
    }

    /// Orders the positions of one shard by their progress.
    #[must_use]
    pub fn rank(self) -> impl Ord {
        (self.epoch, self.end_index, self.resolved_ms, Reverse(self.first_index))
    }
}

/// The positions of all shards in one backup store.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct BackupPositions {
    /// A fingerprint of the store's URL. `None` if this node takes no continuous backup.
    pub(crate) store: Option<u32>,
    /// The session in which the node writes, if any.
    pub(crate) session: Option<u64>,
    pub(crate) shards: BTreeMap<ShardId, BackupPosition>,
}

/// This node's knowledge of the positions.
#[derive(Debug, Default)]
pub(crate) struct BackupProgress {
    positions: Mutex<BackupPositions>,
    /// `RaftOptions::backup_hold`.
    max_urgent_hold: Duration,
    needs_fence: AtomicBool,
}

impl BackupProgress {
    pub(crate) fn new(max_urgent_hold: Duration, needs_fence: bool) -> BackupProgress {
        BackupProgress {
            positions: Mutex::default(),
            max_urgent_hold,
            needs_fence: needs_fence.into(),
        }
    }

    /// Whether this node's leaders log a backup fence. An operator's waiver does not end that.
    pub(crate) fn needs_fence(&self) -> bool {
        self.needs_fence.load(Ordering::Acquire)
    }

    pub(crate) fn stop_fencing(&self) {
        self.needs_fence.store(false, Ordering::Release);
    }

    /// Whether this node takes a continuous backup. Compaction starts before `enable` names the store.
    fn is_configured(&self) -> bool {
        self.needs_fence() || self.positions.lock().store.is_some()
    }

    pub(crate) fn enable(&self, store: u32) {
        self.positions.lock().store = Some(store);
    }

    /// Replaces all positions, because those of one session mean nothing in another.
    pub(crate) fn reset(&self, session: Option<u64>, shards: BTreeMap<ShardId, BackupPosition>) {
        let mut positions = self.positions.lock();
        (positions.session, positions.shards) = (session, shards);
    }

    pub(crate) fn all(&self) -> BackupPositions {
        self.positions.lock().clone()
    }

    /// The shard's position in `epoch`. Nothing is stored if none is known.
    pub(crate) fn position(&self, shard: ShardId, epoch: u64) -> BackupPosition {
        let known = self.positions.lock().shards.get(&shard).copied();
        known.filter(|known| known.epoch == epoch).unwrap_or(BackupPosition {
            epoch,
            ..BackupPosition::default()
        })
    }

    pub(crate) fn advance(&self, shard: ShardId, position: BackupPosition) {
        let mut positions = self.positions.lock();
        let known = positions.shards.entry(shard).or_default();
        if position.rank() > known.rank() {
            *known = position;
        }
    }

    /// Adopts a peer's positions, unless the peer uses another store or session.
    pub(crate) fn merge(&self, theirs: &BackupPositions) {
        let scope = |positions: &BackupPositions| (positions.store, positions.session);
        if scope(theirs) == scope(&self.positions.lock()) {
            for (shard, position) in &theirs.shards {
                self.advance(*shard, *position);
            }
        }
    }
}

impl Group {
    /// The first entry that a purge must keep, because it is not backed up yet.
    ///
    /// An urgent purge waits only briefly, so that an unreachable store cannot fill the memory or the disk. The backup
    /// then has a gap, and resumes from a new snapshot.
    pub(crate) fn backup_hold(&self, is_urgent: bool) -> Option<u64> {
        if self.shard == ShardId::META || !self.backup_progress.is_configured() {
            return None;
        }
        let epoch = self.replica.state.read().feed_epoch;
        let index = self.backup_progress.position(self.shard, epoch).end_index;
        let index = index.max(self.log.first_index());
        let appended_at = self.log.appended_at(index)?;
        (!is_urgent || appended_at.elapsed() < self.backup_progress.max_urgent_hold).then_some(index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARD: ShardId = ShardId(1);

    fn position(epoch: u64, end_index: u64) -> BackupPosition {
        BackupPosition {
            epoch,
            end_index,
            ..BackupPosition::default()
        }
    }

    #[test]
    fn a_position_moves_back_only_with_a_restore() {
        let progress = BackupProgress::default();
        progress.advance(SHARD, position(1, 50));
        progress.advance(SHARD, position(1, 40));
        assert_eq!(progress.position(SHARD, 1), position(1, 50));
        assert_eq!(progress.position(SHARD, 2), position(2, 0));
        progress.advance(SHARD, position(2, 10));
        progress.advance(SHARD, position(1, 60));
        assert_eq!(progress.position(SHARD, 2), position(2, 10));
    }

    #[test]
    fn positions_in_another_store_or_session_are_ignored() {
        let progress = BackupProgress::default();
        progress.enable(7);
        for (store, session, expected) in [
            (None, None, 0),
            (Some(8), None, 0),
            (Some(7), Some(1), 0),
            (Some(7), None, 50),
        ] {
            let shards = BTreeMap::from([(SHARD, position(1, 50))]);
            progress.merge(&BackupPositions { store, session, shards });
            assert_eq!(progress.position(SHARD, 1).end_index, expected);
        }
    }
}
