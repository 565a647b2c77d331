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
//! The time left *to bid* is shorter by a bid's travel time to the leader (`docs/api/websocket.md`).
//!
//! This module reads no clock. Local time is an argument in fractional milliseconds, so tests can simulate any
//! duration.

/// Size of the sample window, so that a route change or one lucky sample ages out.
const SAMPLES_MAX: usize = 16;
/// The most that [`Countdown::time_to_bid`] subtracts for a bid's travel time.
pub const ALLOWANCE_MAX_MS: f64 = 500.0;
/// The edge reports its typical delay to the leader. This factor allows for jitter on that leg.
const JITTER_FACTOR: f64 = 1.25;

/// The edge's monotonic time, estimated from pings.
#[derive(Clone, Debug, Default)]
pub struct EdgeClock {
    /// (RTT, edge time minus local time), newest last.
    samples: Vec<(f64, f64)>,
    /// How long this user's bids wait at the edge for their reservation, according to the latest pong.
    pub(crate) reserve_ms: u32,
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
        let (round_trip, offset) = self.best()?;
        Some((t + offset, round_trip / 2.0))
    }

    fn best(&self) -> Option<(f64, f64)> {
        self.samples.iter().copied().min_by(|x, y| x.0.total_cmp(&y.0))
    }

    /// How long the slowest recent ping took to reach the edge, by the clock of [`EdgeClock::edge_time`]. It is limited
    /// to the best round trip, so that one retransmission or a busy machine does not count as distance.
    fn uplink_ms(&self) -> Option<f64> {
        let (best_round_trip, best_offset) = self.best()?;
        let uplinks = self
            .samples
            .iter()
            .map(|(rtt, offset)| rtt / 2.0 + offset - best_offset);
        Some(uplinks.fold(0.0, f64::max).min(best_round_trip))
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
    /// The time left on the leader's clock at local time `t`. `None` without a deadline or before the first pong.
    #[must_use]
    pub fn shown(&self, edge: &EdgeClock, t: f64) -> Option<CountdownDisplay> {
        self.display(edge, t, 0.0)
    }

    /// The time left at local time `t` to send a bid that reaches the leader before the deadline. `delay_ms` is that
    /// field of the `clock` message, or 0. A bid sent during [`CountdownDisplay::Closing`] may still count.
    #[must_use]
    pub fn time_to_bid(&self, edge: &EdgeClock, delay_ms: u32, t: f64) -> Option<CountdownDisplay> {
        let allowance_ms = edge.uplink_ms()? + JITTER_FACTOR * f64::from(delay_ms);
        let reserve_ms = JITTER_FACTOR * f64::from(edge.reserve_ms);
        self.display(edge, t, allowance_ms.min(ALLOWANCE_MAX_MS) + reserve_ms)
    }

    /// The shard time at `edge_time_ms`, extrapolated from the latest reading as if the clock did not stall.
    pub(crate) fn shard_time_at(&self, edge_time_ms: f64) -> f64 {
        self.now as f64 + (edge_time_ms - self.s)
    }

    fn display(&self, edge: &EdgeClock, t: f64, allowance_ms: f64) -> Option<CountdownDisplay> {
        let ends_at = self.ends_at?;
        let (edge_now, err) = edge.edge_time(t)?;
        // Shard time counts ms since the shard was created, so it is far below 2^53 and exact in f64.
        let elapsed = if self.held { 0.0 } else { (edge_now - self.s).max(0.0) };
        let left = ends_at as f64 - (self.now as f64 + elapsed + allowance_ms);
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
    use crate::SeededRng;

    /// Ends at 60 000. The shard clock equals the edge's.
    const RUNNING: Countdown = Countdown {
        ends_at: Some(60_000),
        now: 0,
        s: 0.0,
        err_ms: 0.0,
        held: false,
    };

    fn left_ms(display: Option<CountdownDisplay>) -> u64 {
        match display {
            Some(CountdownDisplay::Left { left_ms, .. }) => left_ms,
            other => panic!("no time is left: {other:?}"),
        }
    }

    /// The edge's clock, which equals the local one, after pings with these delays to the edge and back.
    fn pinged(delays: impl IntoIterator<Item = (f64, f64)>) -> EdgeClock {
        let mut edge = EdgeClock::new();
        for (up, down) in delays {
            edge.pong(0.0, up, up + down);
        }
        edge
    }

    #[test]
    fn time_to_bid_allows_for_both_legs_up_to_the_cap() {
        for (name, pings, delay_ms, allowance_ms) in [
            ("symmetric", vec![(40.0, 40.0)], 120, 190),
            ("slow uplink", vec![(70.0, 10.0)], 0, 70),
            ("slow downlink", vec![(10.0, 70.0)], 0, 10),
            ("uplink jitter", vec![(40.0, 40.0), (65.0, 40.0)], 0, 65),
            ("downlink jitter", vec![(40.0, 40.0), (40.0, 300.0)], 0, 40),
            ("a retransmission", vec![(40.0, 40.0), (900.0, 40.0)], 0, 80),
            ("a busy machine on a LAN", vec![(0.5, 0.5), (50.0, 9.0)], 0, 1),
            ("an absurd delay", vec![(40.0, 40.0)], u32::MAX, 500),
        ] {
            let left = left_ms(RUNNING.time_to_bid(&pinged(pings), delay_ms, 50_000.0));
            assert_eq!(left, 10_000 - allowance_ms, "{name}");
        }
    }

    #[test]
    fn a_reservation_adds_to_the_capped_allowance() {
        let mut edge = pinged([(40.0, 40.0)]);
        edge.reserve_ms = 400;
        assert_eq!(left_ms(RUNNING.time_to_bid(&edge, 1_000, 50_000.0)), 9_000);
    }

    #[test]
    fn time_to_bid_ends_before_the_deadline_and_freezes_in_a_stall() {
        let edge = pinged([(40.0, 40.0)]);
        let closing = RUNNING.time_to_bid(&edge, 120, 59_810.0);
        assert_eq!(closing, Some(CountdownDisplay::Closing));
        assert_eq!(left_ms(RUNNING.shown(&edge, 59_810.0)), 190);
        let stalled = Countdown { held: true, ..RUNNING };
        assert_eq!(left_ms(stalled.time_to_bid(&edge, 120, 70_000.0)), 59_810);
        assert_eq!(RUNNING.time_to_bid(&EdgeClock::new(), 120, 0.0), None);
    }

    /// Each leg has up to 40 ms of jitter, and the edge's reading is up to 25 ms behind, which it does not correct.
    #[test]
    fn bids_sent_with_50_ms_on_the_display_arrive_in_time() {
        let mut rng = SeededRng::new(56);
        let mut jitter = |max_ms: u64| rng.between(0, max_ms) as f64;
        for (up, down, delay_ms) in [
            (20.0, 20.0, 65),
            (100.0, 30.0, 90),
            (30.0, 100.0, 120),
            (120.0, 120.0, 150),
        ] {
            let (mut in_time, mut in_time_uncorrected) = (0, 0);
            for _ in 0..1_000 {
                let edge = pinged((0..8).map(|_| (up + jitter(40), down + jitter(40))));
                let countdown = Countdown {
                    s: jitter(25),
                    ..RUNNING
                };
                let travel_ms = up + jitter(40) + f64::from(delay_ms) + jitter(40);
                let counts = |display| u32::from(1_000.0 + left_ms(display) as f64 - 50.0 + travel_ms < 60_000.0);
                in_time += counts(countdown.time_to_bid(&edge, delay_ms, 1_000.0));
                in_time_uncorrected += counts(countdown.shown(&edge, 1_000.0));
            }
            assert!(in_time >= 990, "{in_time} bids with {up}, {down} and {delay_ms} ms");
            assert_eq!(in_time_uncorrected, 0);
        }
    }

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
