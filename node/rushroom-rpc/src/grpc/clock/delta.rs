//! Omits the clock readings that the receiver can predict (dead reckoning).
//!
//! Both ends of a stream remember each shard's last transmitted reading. A push that omits a shard confirms that its
//! clock has run on since. The receiver therefore has a current estimate and knows the leader before its first room or
//! bid on that shard, and gets no readings for it unless the clock stalls or the leader changes.

use crate::grpc::backend::ClockReading;
use auction::ShardTime;
use placement::ShardId;
use std::collections::BTreeMap;

/// Maximum difference between an omitted reading and its prediction. Readings are truncated to milliseconds.
pub(super) const TOLERANCE_MS: u64 = 2;

/// The last reading that a stream carried for each shard, and the sender's time then, in microseconds.
#[derive(Default)]
pub(super) struct ReadingHistory(BTreeMap<ShardId, (ClockReading, u64)>);

impl ReadingHistory {
    /// Whether the sender has no running shard, as far as the receiver knows.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes the readings that are predictable and not `wanted`, and returns whether it removed any. Only a complete
    /// list tells the receiver that a shard is gone, so nothing is removed then.
    pub(super) fn omit_predictable(&self, readings: &mut Vec<ClockReading>, wanted: &[u32], at_us: u64) -> bool {
        let known = readings.iter().filter(|reading| self.0.contains_key(&reading.shard));
        if known.count() < self.0.len() {
            return false;
        }
        let is_predictable = |reading: &ClockReading| {
            let predicted = self.0.get(&reading.shard).map(|last| predict(last, at_us));
            predicted.is_some_and(|p| p.epoch == reading.epoch && p.now.0.abs_diff(reading.now.0) <= TOLERANCE_MS)
        };
        let count = readings.len();
        readings.retain(|reading| wanted.contains(&reading.shard.0) || !is_predictable(reading));
        readings.len() < count
    }

    /// Records the readings of one message.
    pub(super) fn record(&mut self, readings: &[ClockReading], is_partial: bool, at_us: u64) {
        if !is_partial {
            self.0.clear();
        }
        self.0
            .extend(readings.iter().map(|reading| (reading.shard, (*reading, at_us))));
    }

    /// Every shard's reading at the time of the latest message, and whether it is a prediction.
    pub(super) fn readings_at(&self, at_us: u64) -> impl Iterator<Item = (ClockReading, bool)> {
        self.0.values().map(move |last| (predict(last, at_us), last.1 != at_us))
    }
}

fn predict((reading, taken_at_us): &(ClockReading, u64), at_us: u64) -> ClockReading {
    ClockReading {
        now: ShardTime(reading.now.0 + at_us.saturating_sub(*taken_at_us) / 1_000),
        ..*reading
    }
}
