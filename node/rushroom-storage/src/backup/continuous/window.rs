//! Which moments a continuous backup can restore. This module does no I/O.
//!
//! A shard can be restored to any time from one of its snapshots up to the resolved timestamp of the unbroken run of
//! entries that follows the snapshot. The cluster can be restored to the times that all shards have in common.

use super::SnapshotName;
use placement::ShardId;
use raft_store::BackupPosition;
use serde::Serialize;
use std::collections::BTreeMap;

/// An inclusive range of Unix times.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub struct Window {
    pub from_ms: u64,
    pub until_ms: u64,
}

impl Window {
    pub fn contains(&self, at_ms: u64) -> bool {
        (self.from_ms..=self.until_ms).contains(&at_ms)
    }
}

/// The unbroken runs of stored entries in each shard.
#[derive(Clone, Default, Debug)]
pub(super) struct Coverage(BTreeMap<ShardId, Vec<BackupPosition>>);

impl Coverage {
    /// Adds a range of entries, and joins it with the runs that it overlaps or touches.
    pub(super) fn add(&mut self, shard: ShardId, mut added: BackupPosition) {
        let runs = self.0.entry(shard).or_default();
        runs.retain(|run| {
            let joins =
                run.epoch == added.epoch && run.first_index <= added.end_index && added.first_index <= run.end_index;
            if joins {
                added.first_index = added.first_index.min(run.first_index);
                added.end_index = added.end_index.max(run.end_index);
                added.resolved_ms = added.resolved_ms.max(run.resolved_ms);
            }
            !joins
        });
        runs.push(added);
    }

    /// The run that is furthest along the shard's log.
    pub(super) fn last_run(&self, shard: ShardId) -> Option<BackupPosition> {
        self.0.get(&shard)?.iter().copied().max_by_key(|run| run.rank())
    }

    /// The run that continues a snapshot.
    pub(super) fn run_after(&self, snapshot: &SnapshotName) -> Option<BackupPosition> {
        let continues = |run: &BackupPosition| {
            run.epoch == snapshot.epoch && (run.first_index..=run.end_index).contains(&(snapshot.index + 1))
        };
        self.0.get(&snapshot.shard)?.iter().copied().find(continues)
    }

    /// The times that can be restored from a snapshot.
    pub(super) fn window_of(&self, snapshot: &SnapshotName) -> Option<Window> {
        let window = Window {
            from_ms: snapshot.taken_ms,
            until_ms: self.run_after(snapshot)?.resolved_ms,
        };
        Some(window).filter(|window| window.from_ms <= window.until_ms)
    }

    /// The times to which all `shards` can be restored, in order. `snapshots` must be sorted.
    pub(super) fn windows(&self, snapshots: &[SnapshotName], shards: &[ShardId]) -> Vec<Window> {
        let of_shard = |shard: &ShardId| {
            let own = of_shard(snapshots, *shard).iter();
            union(own.filter_map(|snapshot| self.window_of(snapshot)))
        };
        let common = shards.iter().map(of_shard).reduce(|a, b| intersection(&a, &b));
        common.unwrap_or_default()
    }
}

/// One shard's part of the sorted `snapshots`.
pub fn of_shard(snapshots: &[SnapshotName], shard: ShardId) -> &[SnapshotName] {
    let start = snapshots.partition_point(|snapshot| snapshot.shard < shard);
    &snapshots[start..snapshots.partition_point(|snapshot| snapshot.shard <= shard)]
}

/// Joins windows that are ordered by their start.
fn union(windows: impl Iterator<Item = Window>) -> Vec<Window> {
    let mut joined: Vec<Window> = Vec::new();
    for window in windows {
        match joined.last_mut() {
            Some(last) if window.from_ms <= last.until_ms => last.until_ms = last.until_ms.max(window.until_ms),
            _ => joined.push(window),
        }
    }
    joined
}

fn intersection(ours: &[Window], theirs: &[Window]) -> Vec<Window> {
    let overlap = |a: &Window, b: &Window| Window {
        from_ms: a.from_ms.max(b.from_ms),
        until_ms: a.until_ms.min(b.until_ms),
    };
    let pairs = ours.iter().flat_map(|a| theirs.iter().map(move |b| overlap(a, b)));
    pairs.filter(|window| window.from_ms <= window.until_ms).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Snapshots are (shard, epoch, index, time), and ranges are (shard, epoch, first, end, resolved).
    fn windows(snapshots: &[(u32, u64, u64, u64)], ranges: &[(u32, u64, u64, u64, u64)]) -> Vec<(u64, u64)> {
        let snapshot = |&(shard, epoch, index, taken_ms)| SnapshotName {
            shard: ShardId(shard),
            taken_ms,
            epoch,
            index,
            session: 0,
        };
        let mut coverage = Coverage::default();
        for &(shard, epoch, first_index, end_index, resolved_ms) in ranges {
            let position = BackupPosition {
                epoch,
                first_index,
                end_index,
                resolved_ms,
                last_hash: 0,
            };
            coverage.add(ShardId(shard), position);
        }
        let windows = coverage.windows(
            &snapshots.iter().map(snapshot).collect::<Vec<_>>(),
            &[ShardId(1), ShardId(2)],
        );
        windows.iter().map(|window| (window.from_ms, window.until_ms)).collect()
    }

    #[test]
    fn the_window_is_what_all_shards_have_in_common() {
        let snapshots = [(1, 1, 5, 100), (2, 1, 9, 120)];
        let (late, early, idle) = ((1, 1, 8, 12, 500), (1, 1, 0, 9, 300), (2, 1, 10, 10, 400));
        assert_eq!(windows(&snapshots, &[late, early, idle]), [(120, 400)]);
        assert_eq!(windows(&snapshots, &[early, idle]), [(120, 300)]);
        assert_eq!(windows(&snapshots, &[late, idle]), [], "entries 6 and 7 are missing");
        assert_eq!(windows(&snapshots[..1], &[early, idle]), [], "shard 2 has no snapshot");
    }

    #[test]
    fn a_gap_in_the_log_ends_a_window_until_the_next_snapshot() {
        let ranges = [(1, 1, 0, 10, 200), (1, 1, 11, 30, 900), (2, 1, 0, 3, 1_000)];
        assert_eq!(windows(&[(1, 1, 5, 100), (2, 1, 2, 100)], &ranges), [(100, 200)]);
        let snapshots = [(1, 1, 5, 100), (1, 1, 20, 700), (2, 1, 2, 100)];
        assert_eq!(windows(&snapshots, &ranges), [(100, 200), (700, 900)]);
    }

    #[test]
    fn the_log_of_a_restored_shard_does_not_continue_an_older_snapshot() {
        let ranges = [(1, 1, 0, 10, 200), (1, 7, 8, 30, 900), (2, 1, 0, 3, 1_000)];
        assert_eq!(windows(&[(1, 1, 5, 100), (2, 1, 2, 100)], &ranges), [(100, 200)]);
        let snapshots = [(1, 1, 5, 100), (1, 7, 9, 300), (2, 1, 2, 100)];
        assert_eq!(windows(&snapshots, &ranges), [(100, 200), (300, 900)]);
    }
}
