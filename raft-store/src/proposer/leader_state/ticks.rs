//! When a leader proposes tick entries, and when it must next be polled.
//!
//! Ticks and idle polls fall on multiples of their interval on the node's monotonic clock. All shards that a node leads
//! therefore share one timer wake-up, one WAL write and one message to each follower.

use super::LeaderState;
use crate::health::AdmissionLevel;
use auction::{Shard, ShardTime};

/// Wall clock poll interval on an otherwise idle shard with a scheduled start.
const WALL_POLL_MS: u64 = 1_000;

/// The time of the tick that follows an entry: at most one interval later, and at least half of one.
fn tick_after(last_entry: u64, interval_ms: u64) -> u64 {
    next_multiple(last_entry, interval_ms).max(last_entry + interval_ms / 2)
}

/// The first multiple of `interval_ms` after `mono`.
fn next_multiple(mono: u64, interval_ms: u64) -> u64 {
    (mono + 1).next_multiple_of(interval_ms.max(1))
}

impl<W> LeaderState<W> {
    /// Whether a tick entry is needed: at once for a due timer that no entry covers, and periodically while any timer
    /// is pending. A stalled clock (no quorum) produces no periodic ticks.
    pub(super) fn is_tick_due(&self, mono: u64, at: ShardTime, shard: &Shard) -> bool {
        if self.in_grace_period || !shard.has_timers() || self.is_paused(mono) {
            return false;
        }
        if shard.has_timer_within(self.covered, at) {
            return true;
        }
        mono >= self.next_tick() && self.covered.is_none_or(|covered| at > covered)
    }

    /// How far this entry missed its tick, if the previous entry left a timer pending.
    pub(super) fn tick_lateness(&mut self, mono: u64, shard: &Shard) -> Option<u64> {
        let tick_expected = std::mem::replace(&mut self.tick_expected, !self.in_grace_period && shard.has_timers());
        // The interval no longer applies if the timers are gone: idle time is not a late tick.
        (tick_expected && shard.has_timers()).then(|| mono.saturating_sub(self.next_tick()))
    }

    fn next_tick(&self) -> u64 {
        let options = self.options.clock;
        let is_slow = self.commit_latency_ms() > options.slow_commit_ms;
        let interval_ms = if is_slow { options.slow_tick_ms } else { options.tick_ms };
        tick_after(self.last_entry, interval_ms)
    }

    /// The monotonic time of the next poll, unless an event comes first. `None` means that the shard is idle and needs
    /// no polling. Call it after `next_entry`, which reads the clock.
    #[must_use]
    pub fn next_poll(&self, mono: u64, wall_ms: u64, shard: &Shard) -> Option<u64> {
        let options = self.options.clock;
        let soon = mono + options.poll_ms;
        if !self.is_idle() {
            return Some(soon);
        }
        let start = self.next_start_poll(mono, wall_ms, shard);
        let Some(deadline) = shard.next_deadline() else {
            return start;
        };
        if self.in_grace_period || self.is_paused(mono) {
            return Some(soon);
        }
        let read = next_multiple(mono, self.clock.read_interval_ms(mono));
        let timer = mono + deadline.since(self.clock.last_reading());
        let due = [read, timer, self.next_tick()].map(|at| if at > mono { at } else { soon });
        due.into_iter().chain(start).min()
    }

    fn next_start_poll(&self, mono: u64, wall_ms: u64, shard: &Shard) -> Option<u64> {
        let (_, start_wall_ms, _) = shard.scheduled().next()?;
        if self.admission_level == AdmissionLevel::NoBids {
            return Some(mono + WALL_POLL_MS);
        }
        // The wall clock can step, so check it periodically.
        Some(mono + start_wall_ms.saturating_sub(wall_ms).clamp(1, WALL_POLL_MS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_of_all_shards_coincide_without_exceeding_the_interval() {
        for last_entry in 1_000..1_100 {
            let first = tick_after(last_entry, 100);
            let second = tick_after(first, 100);
            assert!((50..=100).contains(&(first - last_entry)), "after {last_entry}");
            assert!((50..=100).contains(&(second - first)), "after {first}");
            assert_eq!(second, 1_200, "after {last_entry}");
        }
    }
}
