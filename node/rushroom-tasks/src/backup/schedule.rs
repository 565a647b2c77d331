//! When to upload, what may expire, and what the cluster's backup can restore. This module does no I/O.
//!
//! Snapshots are known from a listing of the store. One that was lost or deleted is therefore taken again.

use placement::ShardId;
use raft_store::{BackupPosition, LogBatch};
use rushroom_storage::backup::continuous::{SnapshotName, of_shard};
use std::collections::BTreeMap;
use std::time::Duration;

/// A snapshot dated further ahead than this was taken while the clocks were wrong.
const MAX_FUTURE_MS: u64 = 60_000;
/// The hybrid clock absorbs a step back of up to 5 s, and readers allow as much.
const MAX_STEP_BACK_MS: u64 = 4_000;
/// Well below the age of 30 s at which a backup is stale.
const MAX_IDLE_INTERVAL: Duration = Duration::from_secs(16);
/// How long a node waits before it repeats a request that the store has denied.
pub(super) const DENIED_BACKOFF: Duration = Duration::from_secs(86_400);
/// S3 lists 1,000 objects per request, and a checkpoint has two copies of three.
const SNAPSHOTS_PER_PAGE: usize = 166;

/// The settings that time the backup. The other periods are multiples of `interval`.
#[derive(Clone, Copy)]
pub(super) struct Schedule {
    pub(super) interval: Duration,
    pub(super) snapshot_interval_ms: u64,
    pub(super) retention_ms: u64,
}

impl Schedule {
    /// The time between a node's segments while no shard of the cluster logs anything.
    pub(super) fn idle_interval(self) -> Duration {
        MAX_IDLE_INTERVAL.min(self.interval * 8)
    }

    pub(super) fn audit_period(self) -> Duration {
        self.interval * 30
    }

    /// The time between listings of the snapshots, which keeps them to one request per audit period at most.
    pub(super) fn listing_period(self, snapshots: usize) -> Duration {
        let pages = snapshots.div_ceil(SNAPSHOTS_PER_PAGE).max(2) as u32;
        (self.audit_period() * pages).min(Duration::from_millis(self.snapshot_interval_ms / 2))
    }

    pub(super) fn retention_period(self) -> Duration {
        (self.audit_period() * 10).min(Duration::from_millis(self.snapshot_interval_ms / 2))
    }

    /// The time between two passes of the patrol that read objects: 6 hours by default.
    pub(super) fn patrol_period(self) -> Duration {
        self.audit_period() * 360
    }

    /// The longest time until another pass, after one that failed or had to add second copies.
    pub(super) fn patrol_retry_period(self) -> Duration {
        self.audit_period() * 10
    }

    /// The pause after each batch of the patrol, which limits it to 80 objects or 5 MiB a second by default.
    pub(super) fn patrol_pause(self) -> Duration {
        self.interval / 10
    }

    /// The earliest time that must stay restorable, or `None` if nothing may expire. It is never after `until_ms`, the
    /// latest restorable moment.
    ///
    /// The wall clock alone is not trusted: the median shard must also keep a retention period's worth of snapshots. A
    /// clock step of any size adds only one. `stalled`, the monotonic time since the last new snapshot, counts as well,
    /// so that a full store gets space back.
    pub(super) fn horizon_ms(
        self,
        snapshots: &[SnapshotName],
        stalled: Duration,
        now_ms: u64,
        until_ms: u64,
    ) -> Option<u64> {
        let kept = self.retention_ms.saturating_sub(stalled.as_millis() as u64) / self.snapshot_interval_ms;
        let oldest_kept = |own: &[SnapshotName]| Some(own.iter().nth_back(kept as usize)?.taken_ms);
        let mut counted: Vec<Option<u64>> = snapshots.chunk_by(|a, b| a.shard == b.shard).map(oldest_kept).collect();
        counted.sort_unstable();
        let counted_ms = (*counted.get(counted.len() / 2)?)?;
        Some(now_ms.saturating_sub(self.retention_ms).min(counted_ms).min(until_ms))
    }
}

pub(super) fn has_clock_gone_back(stored_ms: u64, now_ms: u64) -> bool {
    stored_ms > now_ms + MAX_STEP_BACK_MS
}

/// Skips the segments of an idle cluster. A write is restorable only once every shard is resolved beyond it, so a node
/// without entries of its own must still upload after a write elsewhere.
#[derive(Default)]
pub(super) struct IdlePacer {
    log_mark: Option<u64>,
    /// No entry of any shard is known to be later than this.
    last_write_ms: u64,
}

impl IdlePacer {
    /// `is_wanted` asks for a segment even if it only advances the resolved timestamps.
    pub(super) fn should_upload(
        &mut self,
        batch: &LogBatch,
        stored: &BTreeMap<ShardId, BackupPosition>,
        is_wanted: bool,
    ) -> bool {
        if batch.log_mark.is_none() || batch.log_mark != self.log_mark || batch.collected_ms < self.last_write_ms {
            (self.log_mark, self.last_write_ms) = (batch.log_mark, batch.collected_ms);
        }
        batch.shards.iter().any(|log| {
            stored.get(&log.shard).is_none_or(|stored| {
                let is_needed = !log.payloads.is_empty() || stored.resolved_ms < self.last_write_ms;
                *stored != log.position && (is_needed || is_wanted)
            })
        })
    }
}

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
        session: 0,
    };

    fn position(epoch: u64, first_index: u64, resolved_ms: u64) -> BackupPosition {
        BackupPosition {
            epoch,
            first_index,
            end_index: 90,
            resolved_ms,
            last_hash: 0,
        }
    }

    #[test]
    fn a_clock_step_expires_two_snapshots_at_most() {
        let schedule = Schedule {
            interval: Duration::from_secs(2),
            snapshot_interval_ms: 100,
            retention_ms: 400,
        };
        let horizon = |times: &[u64], stalled_ms, now_ms, until_ms| {
            let snapshots: Vec<_> = times
                .iter()
                .map(|&taken_ms| SnapshotName { taken_ms, ..SNAPSHOT })
                .collect();
            schedule.horizon_ms(&snapshots, Duration::from_millis(stalled_ms), now_ms, until_ms)
        };
        let (regular, far) = ([100, 200, 300, 400, 500], 1_000_000);
        assert_eq!(horizon(&regular, 50, 550, 550), Some(150));
        assert_eq!(horizon(&regular, 50, far, far), Some(200), "the step");
        assert_eq!(
            horizon(&[100, 200, 300, 400, 500, far], 1, far, far),
            Some(300),
            "its snapshot"
        );
        assert_eq!(horizon(&[100, far], 1, far, far), None, "a young backup");
        assert_eq!(horizon(&regular, 300, 800, 800), Some(400), "the store is full");
        assert_eq!(horizon(&regular, far, far, 450), Some(450), "the log is stuck");
    }

    #[test]
    fn an_idle_node_uploads_until_it_is_resolved_beyond_a_write_elsewhere() {
        let (mut pacer, mut stored) = (IdlePacer::default(), BTreeMap::new());
        let marks = [1, 1, 1, 1, 2, 2, 2, 0, 0];
        let ticks = (1..).zip(marks).map(|(tick, mark): (u64, u64)| {
            let position = position(1, 0, tick * 2_000 - 250);
            let batch = LogBatch {
                collected_ms: tick * 2_000,
                shards: vec![raft_store::ShardLog {
                    shard: SHARD,
                    position,
                    previous_hash: 0,
                    payloads: Vec::new(),
                }],
                log_mark: (mark != 0).then_some(mark),
                ..LogBatch::default()
            };
            let uploads = pacer.should_upload(&batch, &stored, false);
            stored.extend(uploads.then_some((SHARD, position)));
            u8::from(uploads)
        });
        assert_eq!(ticks.collect::<Vec<_>>(), [1, 1, 0, 0, 1, 1, 0, 1, 1]);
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
