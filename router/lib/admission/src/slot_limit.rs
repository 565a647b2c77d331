//! Chooses the number of slots from the scheduler lag. It does no I/O.
//!
//! The lag is how long a runnable task waits for a thread, as in CockroachDB's admission control. Unlike request
//! latency, it does not include the payment provider or the distance to another region.

use std::time::Duration;

/// The lag above which slots are taken away. A request has tens of task hops, and waits this long at each.
pub(crate) const LAG_TARGET: Duration = Duration::from_millis(20);
/// Slots per worker thread that remain however high the lag is. They are the share of the run queue that requests keep
/// beside WebSocket bids and fan-out. With fewer, calls to the shards also share too few quorum rounds.
const FLOOR_PER_WORKER: usize = 16;
/// One step changes the limit by this fraction, and at least by one.
const STEP_DIVISOR: usize = 8;

/// What the gates look like at a sample.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Demand {
    pub(crate) in_use: usize,
    pub(crate) has_waiters: bool,
}

pub(crate) struct SlotLimit {
    pub(crate) slots: usize,
    floor: usize,
}

impl SlotLimit {
    pub(crate) fn new(workers: usize) -> SlotLimit {
        SlotLimit {
            slots: workers * FLOOR_PER_WORKER,
            floor: workers * FLOOR_PER_WORKER,
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.slots == self.floor
    }

    pub(crate) fn update(&mut self, lag: Duration, demand: Demand) {
        let step = |slots: usize| (slots / STEP_DIVISOR).max(1);
        self.slots = if lag > LAG_TARGET {
            // Work beyond the limit means that the last decrease has not taken effect yet.
            if demand.in_use > self.slots {
                return;
            }
            self.slots.saturating_sub(step(self.slots)).max(self.floor)
        } else if demand.has_waiters {
            self.slots + step(self.slots)
        } else {
            // Unused slots would let the next crowd in all at once.
            let needed = self.floor.max(2 * demand.in_use).min(self.slots);
            (self.slots - step(self.slots)).max(needed)
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limits over 200 samples with an endless crowd, on a node whose lag is `lag_us` per slot in use.
    fn saturate(limit: &mut SlotLimit, lag_us: u64) -> Vec<usize> {
        let sample = |_| {
            let (in_use, has_waiters) = (limit.slots, true);
            let lag = Duration::from_micros(lag_us * in_use as u64);
            limit.update(lag, Demand { in_use, has_waiters });
            limit.slots
        };
        (0..200).map(sample).collect()
    }

    #[test]
    fn the_limit_settles_where_the_lag_meets_its_target() {
        for (lag_us, best) in [(1_000, 20), (200, 100), (4, 5_000)] {
            let settled = saturate(&mut SlotLimit::new(1), lag_us).split_off(100);
            let is_near = |slots: &usize| (best * 3 / 4..=best * 5 / 4).contains(slots);
            assert!(settled.iter().all(is_near), "{lag_us} µs per slot: {settled:?}");
        }
    }

    #[test]
    fn lag_from_other_work_leaves_the_floor() {
        let limits = saturate(&mut SlotLimit::new(2), 1_000_000);
        assert_eq!(limits.last(), Some(&(2 * FLOOR_PER_WORKER)));
    }

    #[test]
    fn the_limit_returns_to_idle() {
        let mut limit = SlotLimit::new(1);
        saturate(&mut limit, 4);
        assert!(!limit.is_idle());
        let (in_use, has_waiters) = (0, false);
        (0..50).for_each(|_| limit.update(Duration::ZERO, Demand { in_use, has_waiters }));
        assert!(limit.is_idle(), "{} slots", limit.slots);
    }

    #[test]
    fn a_decrease_waits_for_the_previous_one() {
        let mut limit = SlotLimit::new(1);
        limit.slots = 32;
        let (in_use, has_waiters) = (limit.slots, true);
        (0..10).for_each(|_| limit.update(2 * LAG_TARGET, Demand { in_use, has_waiters }));
        assert_eq!(limit.slots, 28);
    }
}
