//! Client-side countdown: extrapolates the shard clock from the edge's readings.
//!
//! ```text
//!   shard time  <-- clock{now, s, err} --  edge's monotonic time  <-- lowest-RTT ping --  local monotonic time
//! ```
//!
//! The edge reports that at its time `s` the shard clock read `now`. Pings map local time to the edge's, as in NTP: the
//! recent sample with the lowest RTT is used, and half that RTT is the error. The time left is `ends_at - (now +
//! (edge_time(t) - s))`, and never negative.
//!
//! This module reads no clock. Local time is an argument in fractional milliseconds, so tests can simulate any
//! duration.

pub use crate::compat::clock::*;

/// Size of the sample window, so that a route change or one lucky sample ages out.
const SAMPLES_MAX: usize = 16;

/// The edge's monotonic time, estimated from pings.
#[derive(Clone, Debug, Default)]
pub struct EdgeClock {
    /// (RTT, edge time minus local time), newest last.
    samples: Vec<(f64, f64)>,
}

impl EdgeClock {
    /// Creates an estimator without samples.
    #[must_use]
    pub fn new() -> EdgeClock {
        EdgeClock::default()
    }

    /// Records a ping sent at `sent` and answered at `received`, both in local time. `s` is the edge's time in the
    /// pong.
    pub fn pong(&mut self, sent: f64, s: f64, received: f64) {
        let round_trip = received - sent;
        if !round_trip.is_finite() || round_trip < 0.0 || !s.is_finite() {
            return; // Ignore invalid samples from a faulty edge.
        }
        if self.samples.len() == SAMPLES_MAX {
            self.samples.remove(0);
        }
        self.samples.push((round_trip, s - (sent + received) / 2.0));
    }

    /// The edge's time at local time `t`, and its error bound, both in ms. `None` before the first pong.
    #[must_use]
    pub fn edge_time(&self, t: f64) -> Option<(f64, f64)> {
        let best = self.samples.iter().min_by(|x, y| x.0.total_cmp(&y.0))?;
        Some((t + best.1, best.0 / 2.0))
    }

    /// Discards all samples, for when the socket connects to another edge.
    pub fn clear(&mut self) {
        self.samples.clear();
    }
}

/// One auction's countdown, fed by `clock` messages and events.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct Countdown {
    /// The deadline in shard time.
    pub ends_at: Option<u64>,
    /// The latest reading of the shard clock.
    pub now: u64,
    /// Edge time of that reading.
    pub s: f64,
    /// Error bound of the reading.
    pub err_ms: f64,
    /// Whether the shard clock is stalled, which freezes the countdown.
    pub held: bool,
}

/// What a countdown should display.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum CountdownDisplay {
    /// The auction has time left.
    Left {
        /// Milliseconds left.
        left_ms: u64,
        /// Error bound of `left_ms`.
        err_ms: f64,
        /// Whether the shard clock is stalled. Show the number frozen, with an explanation.
        held: bool,
    },
    /// The countdown reached zero, but the close has not arrived yet.
    Closing,
}

impl Countdown {
    /// What to display at local time `t`. `None` without a deadline or before the first pong.
    #[must_use]
    pub fn shown(&self, edge: &EdgeClock, t: f64) -> Option<CountdownDisplay> {
        let ends_at = self.ends_at?;
        let (edge_now, err) = edge.edge_time(t)?;
        // Shard time counts ms since the shard was created, so it is far below 2^53 and exact in f64.
        let elapsed = if self.held { 0.0 } else { (edge_now - self.s).max(0.0) };
        let left = ends_at as f64 - (self.now as f64 + elapsed);
        if left <= 0.0 {
            return Some(CountdownDisplay::Closing);
        }
        Some(CountdownDisplay::Left {
            left_ms: left as u64,
            err_ms: err + self.err_ms,
            held: self.held,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_smallest_round_trip_wins() {
        let mut edge = EdgeClock::new();
        assert_eq!(edge.edge_time(0.0), None);
        edge.pong(0.0, 1_100.0, 200.0); // offset 1000, error 100
        edge.pong(300.0, 1_310.0, 320.0); // offset 1000, error 10
        edge.pong(400.0, 1_500.0, 500.0); // offset 1050, error 50
        assert_eq!(edge.edge_time(500.0), Some((1_500.0, 10.0)));
    }

    #[test]
    fn ignores_invalid_samples() {
        let mut edge = EdgeClock::new();
        edge.pong(10.0, 5.0, 9.0);
        edge.pong(0.0, f64::NAN, 1.0);
        assert_eq!(edge.edge_time(0.0), None);
    }

    #[test]
    fn countdown_runs_freezes_and_closes() {
        let mut edge = EdgeClock::new();
        edge.pong(0.0, 1_000.0, 0.0); // edge time = local + 1000
        let counting = Countdown {
            ends_at: Some(60_000),
            now: 50_000,
            s: 1_000.0,
            err_ms: 2.0,
            held: false,
        };
        let held = Countdown { held: true, ..counting };
        // (local time, countdown, expected display)
        let left = |left_ms, held| {
            Some(CountdownDisplay::Left {
                left_ms,
                err_ms: 2.0,
                held,
            })
        };
        for (t, countdown, want) in [
            (0.0, counting, left(10_000, false)),
            (4_000.0, counting, left(6_000, false)),
            (4_000.0, held, left(10_000, true)),
            (10_000.0, counting, Some(CountdownDisplay::Closing)),
            (
                0.0,
                Countdown {
                    ends_at: None,
                    ..counting
                },
                None,
            ),
        ] {
            assert_eq!(countdown.shown(&edge, t), want, "at {t}");
        }
    }
}
