//! Chooses the Raft logs to compact when all logs of a node together exceed `RaftOptions::log_memory_bytes`.
//!
//! The largest logs go first, which frees the most memory per snapshot. A log that is smaller than its group's last
//! snapshot is not snapshotted, because that would write more than it frees.
//!
//! A group's overlays count with its log, and are merged if they are the larger part.

use std::cmp::Reverse;

/// An entry is held both encoded and decoded. This is the size of both relative to the encoding.
const DECODED_FACTOR: u64 = 4;
/// The heap of an overlay, relative to its keys and values.
const OVERLAY_FACTOR: u64 = 2;
/// The heap of a map with one record, beside that record's key and value. With many new users, it exceeds them.
const OVERLAY_MAP_BYTES: u64 = 700;
/// The allocations of an entry that do not depend on its size.
const ENTRY_OVERHEAD_BYTES: u64 = 256;

/// The size of one group's log.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogSize {
    pub(super) entries: u64,
    pub(super) encoded_bytes: u64,
    /// The part of `encoded_bytes` that no snapshot covers.
    pub(super) uncovered_bytes: u64,
    pub(super) overlay_bytes: u64,
    pub(super) overlay_maps: u64,
}

impl LogSize {
    /// An estimate of the heap that the log and the overlays occupy.
    pub(super) fn memory_bytes(&self) -> u64 {
        self.encoded_bytes * DECODED_FACTOR + self.entries * ENTRY_OVERHEAD_BYTES + self.overlay_memory_bytes()
    }

    fn overlay_memory_bytes(&self) -> u64 {
        self.overlay_bytes * OVERLAY_FACTOR + self.overlay_maps * OVERLAY_MAP_BYTES
    }
}

/// The next step that frees a log's memory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Compaction {
    /// Take a snapshot, so that a later poll can purge.
    Snapshot,
    /// Purge the entries that the existing snapshot covers.
    Purge,
    /// Page the overlays out.
    Merge,
}

/// Returns the step for each of `logs`. `cost` gives the `snapshot_cost` by position in `logs`.
pub(super) fn plan(logs: &[LogSize], budget: u64, cost: impl Fn(usize) -> u64) -> Vec<Option<Compaction>> {
    let mut steps = vec![None; logs.len()];
    let mut total: u64 = logs.iter().map(LogSize::memory_bytes).sum();
    let mut largest_first: Vec<_> = logs.iter().enumerate().collect();
    largest_first.sort_by_key(|(_, log)| Reverse(log.memory_bytes()));
    for (at, log) in largest_first {
        if total <= budget {
            break;
        }
        steps[at] = if log.overlay_memory_bytes() > log.memory_bytes() / 2 {
            (log.memory_bytes() >= cost(at)).then_some(Compaction::Merge)
        } else if log.uncovered_bytes < log.encoded_bytes / 2 {
            Some(Compaction::Purge)
        } else {
            (log.memory_bytes() >= cost(at)).then_some(Compaction::Snapshot)
        };
        // A log that has to stay is exempt from the budget. Otherwise the small logs would be snapshotted at every
        // poll.
        total -= log.memory_bytes();
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::Compaction::{Purge, Snapshot};
    use super::*;

    fn log(memory_bytes: u64, uncovered_percent: u64) -> LogSize {
        let encoded_bytes = memory_bytes / DECODED_FACTOR;
        LogSize {
            entries: 0,
            overlay_bytes: 0,
            overlay_maps: 0,
            encoded_bytes,
            uncovered_bytes: encoded_bytes * uncovered_percent / 100,
        }
    }

    #[test]
    fn the_largest_logs_are_compacted_until_the_rest_fit() {
        let logs = [log(400, 100), log(1_200, 100), log(800, 10)];
        assert_eq!(plan(&logs, 2_400, |_| 0), [None, None, None]);
        assert_eq!(plan(&logs, 2_399, |_| 0), [None, Some(Snapshot), None]);
        assert_eq!(plan(&logs, 400, |_| 0), [None, Some(Snapshot), Some(Purge)]);
    }

    #[test]
    fn an_overlay_that_outlives_its_log_is_merged() {
        let logs = [LogSize {
            overlay_bytes: 500,
            ..log(400, 0)
        }];
        assert_eq!(plan(&logs, 1_400, |_| 0), [None]);
        assert_eq!(plan(&logs, 1_399, |_| 0), [Some(Compaction::Merge)]);
    }

    #[test]
    fn small_records_of_many_partitions_count_with_their_maps() {
        let logs = [LogSize {
            overlay_bytes: 10 * 50,
            overlay_maps: 10,
            ..log(0, 0)
        }];
        assert_eq!(plan(&logs, 5_000, |_| 0), [Some(Compaction::Merge)]);
    }

    #[test]
    fn a_log_smaller_than_its_snapshot_is_only_purged() {
        let logs = [log(400, 100), log(1_200, 100), log(800, 10)];
        assert_eq!(plan(&logs, 400, |at| [0, 5_000, 5_000][at]), [None, None, Some(Purge)]);
    }
}
