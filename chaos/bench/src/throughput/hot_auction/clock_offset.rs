//! Bounds the offset between a shard's clock and the harness's, from acknowledged bids.
//!
//! A bid sent at `c` with timestamp `s` shows that after `c` the shard clock read less than `s` + 1 ms. The shard clock
//! can stall but never runs fast, so its lag only grows, and the largest `c − s − 1` is a lower bound on it. A deadline
//! cannot be due before `ends_at` plus that bound. A close observed sooner is certainly early. Lateness measured from
//! there is overestimated by the fastest bid's one-way delay, and never underestimated.

use std::time::{Duration, Instant};

/// A lower bound on how far the shard clock lags the harness's.
#[derive(Clone, Debug)]
pub(super) struct ClockOffset {
    zero: Instant,
    /// Milliseconds since `zero`, minus shard time.
    min_lag_ms: Option<f64>,
}

impl ClockOffset {
    pub(super) fn new() -> ClockOffset {
        ClockOffset {
            zero: Instant::now(),
            min_lag_ms: None,
        }
    }

    /// Records a bid that was sent at `called` and got `timestamp`.
    pub(super) fn acked(&mut self, called: Instant, timestamp: u64) {
        let min_lag_ms = self.ms(called) - timestamp as f64 - 1.0;
        self.min_lag_ms = Some(self.min_lag_ms.map_or(min_lag_ms, |before| before.max(min_lag_ms)));
    }

    /// The lateness in milliseconds of a close due at `ends_at` and observed at `seen`. Negative means certainly early.
    /// `None` before the first acknowledgement.
    pub(super) fn late(&self, ends_at: u64, seen: Instant) -> Option<f64> {
        Some(self.ms(seen) - (ends_at as f64 + self.min_lag_ms?))
    }

    fn ms(&self, at: Instant) -> f64 {
        let ms = |time: Duration| time.as_secs_f64() * 1e3;
        match at.checked_duration_since(self.zero) {
            Some(after) => ms(after),
            None => -ms(self.zero.saturating_duration_since(at)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the lateness of a close (due, seen) after bids (sent, timestamp), all in milliseconds.
    fn check(what: &str, bids: &[(u64, u64)], (due, seen): (u64, u64), late: Option<f64>) {
        let mut offset = ClockOffset::new();
        let at = |ms| offset.zero + Duration::from_millis(ms);
        let bids: Vec<_> = bids
            .iter()
            .map(|(called, timestamp)| (at(*called), *timestamp))
            .collect();
        let seen = at(seen);
        for (called, timestamp) in bids {
            offset.acked(called, timestamp);
        }
        let found = offset.late(due, seen);
        let same = match (found, late) {
            (Some(found), Some(late)) => (found - late).abs() < 1e-6,
            (found, late) => found == late,
        };
        assert!(same, "{what}: {found:?}, not {late:?}");
    }

    #[test]
    fn lateness_counts_from_the_earliest_possible_deadline() {
        check("nothing acknowledged", &[], (500, 600), None);
        // The shard clock lags by 100 ms: an instant bid sent at 1000 gets timestamp 900.
        check(
            "on time, apart from timestamp rounding",
            &[(1000, 900)],
            (2000, 2100),
            Some(1.0),
        );
        check(
            "a slower bid does not loosen the bound",
            &[(1000, 900), (1500, 1480)],
            (2000, 2110),
            Some(11.0),
        );
        check(
            "a faster bid tightens it",
            &[(1500, 1480), (1600, 1500)],
            (2000, 2110),
            Some(11.0),
        );
        check(
            "a clock stall of 50 ms",
            &[(1000, 900), (1600, 1450)],
            (2000, 2160),
            Some(11.0),
        );
        check("certainly early", &[(1000, 900)], (2000, 2050), Some(-49.0));
    }
}
