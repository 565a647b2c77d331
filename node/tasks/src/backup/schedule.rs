//! When a shard needs a new snapshot, and what the cluster's backup can restore. This module does no I/O.
//!
//! Both are derived from a listing of the store. A snapshot that was lost or deleted is therefore taken again.

use placement::ShardId;
use raft_store::BackupPosition;
use rushroom_storage::backup::continuous::{SnapshotName, of_shard};
use std::collections::BTreeMap;

/// A snapshot dated further ahead than this was taken while the clocks were wrong.
const MAX_FUTURE_MS: u64 = 60_000;

/// Whether the stored log continues the snapshot without a gap.
fn continues(position: &BackupPosition, snapshot: &SnapshotName) -> bool {
    snapshot.epoch == position.epoch && snapshot.index + 1 >= position.first_index
}

/// Whether the shard has no snapshot that its log continues and that is younger than the interval.
pub(super) fn is_due(
    snapshots: &[SnapshotName],
    shard: ShardId,
    position: &BackupPosition,
    now_ms: u64,
    interval_ms: u64,
) -> bool {
    let recent = now_ms.saturating_sub(interval_ms)..now_ms + MAX_FUTURE_MS;
    let is_current = |snapshot: &SnapshotName| continues(position, snapshot) && recent.contains(&snapshot.taken_ms);
    !of_shard(snapshots, shard).iter().any(is_current)
}

/// The earliest and the latest time to which all shards can be restored. `None` while one's log continues no snapshot.
pub(super) fn restorable(
    snapshots: &[SnapshotName],
    positions: &BTreeMap<ShardId, BackupPosition>,
    shards: u32,
) -> Option<(u64, u64)> {
    let (mut from_ms, mut latest_from_ms, mut until_ms) = (0, 0, u64::MAX);
    for shard in (1..=shards).map(ShardId) {
        let (position, own) = (positions.get(&shard)?, of_shard(snapshots, shard));
        from_ms = from_ms.max(own.first()?.taken_ms);
        latest_from_ms = latest_from_ms.max(own.iter().find(|snapshot| continues(position, snapshot))?.taken_ms);
        until_ms = until_ms.min(position.resolved_ms);
    }
    (shards > 0 && latest_from_ms <= until_ms).then_some((from_ms, until_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARD: ShardId = ShardId(1);
    const SNAPSHOT: SnapshotName = SnapshotName {
        shard: SHARD,
        taken_ms: 100_000,
        epoch: 1,
        index: 50,
    };

    fn position(epoch: u64, first_index: u64, resolved_ms: u64) -> BackupPosition {
        BackupPosition {
            epoch,
            first_index,
            end_index: 90,
            resolved_ms,
        }
    }

    #[test]
    fn a_snapshot_is_due_when_the_last_is_old_missing_or_not_continued() {
        let due = |snapshots: &[SnapshotName], position, now_ms| is_due(snapshots, SHARD, &position, now_ms, 1_000);
        assert!(!due(&[SNAPSHOT], position(1, 51, 0), 101_000));
        assert!(due(&[SNAPSHOT], position(1, 51, 0), 101_001), "old");
        assert!(due(&[], position(1, 0, 0), 100_500), "missing");
        assert!(due(&[SNAPSHOT], position(1, 52, 0), 100_500), "entry 51 was purged");
        assert!(due(&[SNAPSHOT], position(2, 0, 0), 100_500), "the shard was restored");
        assert!(due(&[SNAPSHOT], position(1, 0, 0), 1_000), "dated in the future");
    }

    #[test]
    fn nothing_new_is_restorable_while_a_shard_lacks_a_snapshot_for_its_log() {
        let of = |position, shards| restorable(&[SNAPSHOT], &BTreeMap::from([(SHARD, position)]), shards);
        assert_eq!(of(position(1, 0, 105_000), 1), Some((100_000, 105_000)));
        assert_eq!(of(position(1, 0, 99_000), 1), None);
        assert_eq!(of(position(1, 60, 105_000), 1), None);
        assert_eq!(of(position(1, 0, 105_000), 2), None);
    }
}
