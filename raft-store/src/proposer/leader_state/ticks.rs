//! When a leader proposes tick entries, and when it must next be polled.
//!
//! Ticks and idle polls fall on multiples of their interval on the node's monotonic clock. All shards that a node leads
//! therefore share one timer wake-up, one WAL write and one message to each follower.
//!
//! # Sparse ticks
//! While every timer is more than `SPARSE_BEYOND_MS` away and none belongs to a show's lot, the tick interval and the
//! clock's lead both grow by `SPARSE_EXTRA_MS`. Any command may bring a deadline near, so both return to normal as
//! soon as one is admitted, and not only once it is applied. The reading may by then be further ahead of `top` than the
//! normal lead. That lead therefore counts from the last sparse reading, until `top` has passed it.

use super::LeaderState;
use crate::{
    clock::{
        LeaderClock,
        bounds::{SPARSE_BEYOND_MS, SPARSE_EXTRA_MS},
    },
    health::AdmissionLevel,
};
use auction::{Shard, ShardTime};

/// Wall clock poll interval on an otherwise idle shard with a scheduled start.
const WALL_POLL_MS: u64 = 1_000;

/// How far the clock has run under sparse ticks.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SparseProgress {
    /// The last sparse reading, but at most `SPARSE_EXTRA_MS` ahead of the `top` of that moment.
    pub(super) reached: ShardTime,
    /// Monotonic time of that reading.
    read_at: u64,
    /// A leadership transfer waits for a tick, so that the successor starts from the current reading.
    pub(super) needs_commit: bool,
}

/// The time of the tick that follows an entry: at most one interval later, and at least half of one.
fn tick_after(last_entry: u64, interval_ms: u64) -> u64 {
    next_multiple(last_entry, interval_ms).max(last_entry + interval_ms / 2)
}

/// The first multiple of `interval_ms` after `mono`.
fn next_multiple(mono: u64, interval_ms: u64) -> u64 {
    (mono + 1).next_multiple_of(interval_ms.max(1))
}

impl<W> LeaderState<W> {
    fn is_sparse(&self, shard: &Shard) -> bool {
        // The next read may advance by a whole step, which must not carry the sparse lead across the boundary.
        let next_reading = self.clock.last_reading().plus(self.options.clock.max_step_ms);
        let is_far = |due: ShardTime| due.since(next_reading) > SPARSE_BEYOND_MS;
        self.options.clock.sparse_ticks
            && self.options.clock.adapt_lead
            && !self.has_commands()
            // A new epoch's first entry and a stall's announcement do not wait.
            && self.covered.is_some()
            && !self.clock.has_stalls()
            && !shard.has_show_timers()
            && shard.next_deadline().is_some_and(is_far)
    }

    /// Advances the clock through `read`, and gives it the time from which its lead counts.
    pub(super) fn read_with(
        &mut self,
        mono: u64,
        shard: &Shard,
        read: fn(&mut LeaderClock, u64, ShardTime, bool) -> ShardTime,
    ) -> ShardTime {
        let stall_matters = self.stall_matters(shard);
        if !self.is_sparse(shard) {
            let lead_from = shard.time().max(self.sparse.reached);
            return read(&mut self.clock, mono, lead_from, stall_matters);
        }
        let lead_from = shard.time().plus(SPARSE_EXTRA_MS);
        let now = read(&mut self.clock, mono, lead_from, stall_matters);
        (self.sparse.reached, self.sparse.read_at) = (now.min(lead_from), mono);
        now
    }

    /// Requests a tick if the clock has run sparsely since the last entry.
    pub(super) fn commit_sparse_progress(&mut self) {
        self.sparse.needs_commit = self.covered.is_some_and(|covered| self.sparse.reached > covered);
    }

    /// Whether a tick entry is needed: at once for a due timer that no entry covers, and periodically while any timer
    /// is pending. A stalled clock (no quorum) produces no periodic ticks.
    pub(super) fn is_tick_due(&self, mono: u64, at: ShardTime, shard: &Shard) -> bool {
        if self.sparse.needs_commit {
            return true;
        }
        // A command may start a timer. Ticks that began only once it is applied would come a round trip too late.
        let needs_ticks = shard.has_timers() || (self.allowance_ms > 0 && self.has_commands());
        if self.in_grace_period || !needs_ticks || self.is_paused(mono) {
            return false;
        }
        if shard.has_timer_within(self.covered, at) {
            return true;
        }
        mono >= self.next_tick(shard) && self.covered.is_none_or(|covered| at > covered)
    }

    /// How far this entry missed its tick, if the previous entry left a timer pending.
    pub(super) fn tick_lateness(&mut self, mono: u64, shard: &Shard) -> Option<u64> {
        let tick_expected = std::mem::replace(&mut self.tick_expected, !self.in_grace_period && shard.has_timers());
        // The interval no longer applies if the timers are gone: idle time is not a late tick.
        (tick_expected && shard.has_timers()).then(|| mono.saturating_sub(self.next_tick(shard)))
    }

    fn next_tick(&self, shard: &Shard) -> u64 {
        let options = self.options.clock;
        let is_slow = self.commit_latency_ms() > options.slow_commit_ms;
        let interval_ms = if is_slow { options.slow_tick_ms } else { options.tick_ms };
        if self.is_sparse(shard) {
            tick_after(self.last_entry, interval_ms + SPARSE_EXTRA_MS)
        } else {
            // The normal interval applies only since the end of sparse ticks, so the first tick after them is not late.
            tick_after(self.last_entry, interval_ms).max(self.sparse.read_at)
        }
    }

    /// The monotonic time of the next poll, unless an event comes first. `None` means that the shard is idle and needs
    /// no polling. Call it after `next_entry`, which reads the clock.
    #[must_use]
    pub fn next_poll(&self, mono: u64, wall_ms: u64, shard: &Shard) -> Option<u64> {
        let options = self.options.clock;
        let soon = mono + options.poll_ms;
        // At a distance a tick is always in flight, which must not keep the shard polling at the highest rate.
        let only_ticks = self.allowance_ms > 0 && !self.has_commands();
        if !self.is_idle() && !only_ticks {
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
        let due = [read, timer, self.next_tick(shard)].map(|at| if at > mono { at } else { soon });
        due.into_iter().chain(start).min()
    }

    fn next_start_poll(&self, mono: u64, wall_ms: u64, shard: &Shard) -> Option<u64> {
        let (_, start_wall_ms, _) = shard.scheduled().next()?;
        if self.holds_starts || self.admission_level == AdmissionLevel::NoBids {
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
