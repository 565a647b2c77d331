//! Records a pair's bids around a kill, and checks the shard clock across the failover (G5).
//!
//! ```text
//!   last accepted before      in flight at the kill        first accepted that was sent after it
//!   sent --timestamp-- ack    sent -------x------- ack          sent --timestamp-- ack
//!                                        kill                                       ^ the sample
//! ```
//!
//! Between the two accepted bids, the shard clock advanced by the difference of their timestamps. That must exclude the
//! time in which nobody could bid. The old leader's clock stops at the kill, at most `MAX_LEAD_MS` ahead. The new
//! leader's starts `GRACE_MS` after its epoch begins. Conversely, the clock may lose at most the outage plus
//! `MAX_LEAD_MS` and `GRACE_MS`. Both bounds allow for the uncertainty of when a bid was timestamped, plus 50 ms.

use std::time::{Duration, Instant};

/// How far a clock may run ahead of the committed time (G5 in `docs/guarantees.md`).
const MAX_LEAD_MS: f64 = 200.0;
/// How long a new leader's clock stays stopped.
const GRACE_MS: f64 = 150.0;
/// Allowance for measurement error.
const TOLERANCE_MS: f64 = 50.0;
/// Bids kept per pair, far more than one failover needs.
const MAX_CALLS: usize = 4_096;

/// One bid and its result.
#[derive(Clone, Copy, Debug)]
pub(super) struct TracedBid {
    pub(super) sent: Instant,
    pub(super) completed: Instant,
    /// Its timestamp, if it was accepted.
    pub(super) accepted: Option<u64>,
    /// The node that responded, or `None` without a connection.
    pub(super) edge: Option<u64>,
}

/// A pair's recent bids.
#[derive(Debug, Default)]
pub(super) struct BidTrace(Vec<TracedBid>);

impl BidTrace {
    pub(super) fn record(&mut self, call: TracedBid) {
        if self.0.len() >= MAX_CALLS {
            self.0.drain(..MAX_CALLS / 2);
        }
        self.0.push(call);
    }

    /// The bids around a kill. `None` unless one was accepted before it and one after.
    pub(super) fn around(&self, killed: Instant) -> Option<AroundKill> {
        let accepted = self.0.iter().filter(|call| call.accepted.is_some());
        let before = *accepted.clone().rfind(|call| call.completed <= killed)?;
        let after = *accepted.clone().find(|call| call.sent > killed)?;
        let pending = self
            .0
            .iter()
            .find(|call| call.sent <= killed && call.completed > killed);
        Some(AroundKill {
            killed,
            before,
            pending: pending.copied(),
            after,
        })
    }
}

/// A pair's bids just before, during and after a kill.
#[derive(Clone, Copy, Debug)]
pub(super) struct AroundKill {
    killed: Instant,
    before: TracedBid,
    /// The bid in flight at the kill.
    pub(super) pending: Option<TracedBid>,
    /// The first accepted bid that was sent after the kill.
    pub(super) after: TracedBid,
}

fn ms(later: Instant, earlier: Instant) -> f64 {
    later.saturating_duration_since(earlier).as_secs_f64() * 1e3
}

impl AroundKill {
    /// Time from the kill until a new bid was accepted.
    pub(super) fn failover_ms(&self) -> f64 {
        ms(self.after.completed, self.killed)
    }

    /// Milliseconds from the kill to `at`.
    pub(super) fn since_kill(&self, at: Instant) -> f64 {
        ms(at, self.killed)
    }

    fn clock_advance(&self) -> Option<f64> {
        let (before, after) = (self.before.accepted?, self.after.accepted?);
        // Negative if the clock went backwards, which `drift_ms` reports.
        Some(after as f64 - before as f64)
    }

    /// How far the clock advanced beyond what G5 allows, if positive. The new epoch began `epoch_ms` after the kill.
    pub(super) fn excess_advance_ms(&self, epoch_ms: f64) -> Option<f64> {
        let before = ms(self.killed, self.before.sent);
        let after = (self.failover_ms() - epoch_ms - GRACE_MS).max(0.0);
        Some(self.clock_advance()? - before - MAX_LEAD_MS - after - TOLERANCE_MS)
    }

    /// How much time the clock lost beyond what G5 allows, if positive.
    pub(super) fn excess_loss_ms(&self) -> Option<f64> {
        let between = ms(self.after.sent, self.before.completed);
        Some(between - self.clock_advance()? - self.failover_ms() - MAX_LEAD_MS - GRACE_MS - TOLERANCE_MS)
    }

    /// How far the clock outran real time or went backwards, if positive.
    pub(super) fn drift_ms(&self) -> Option<f64> {
        let advance = self.clock_advance()?;
        let most = ms(self.after.completed, self.before.sent) + Duration::from_millis(1).as_secs_f64() * 1e3;
        Some((advance - most * 1.005).max(-advance))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes bids as (sent, answered, timestamp), with the kill at 1,000 ms. Returns the failover time, and whether the
    /// clock advanced too far, lost too much, or drifted.
    fn check(calls: &[(u64, u64, Option<u64>)], epoch_ms: f64) -> Option<(u64, bool, bool, bool)> {
        let zero = Instant::now();
        let at = |ms| zero + Duration::from_millis(ms);
        let mut trace = BidTrace::default();
        for (sent, completed, accepted) in calls {
            trace.record(TracedBid {
                sent: at(*sent),
                completed: at(*completed),
                accepted: *accepted,
                edge: None,
            });
        }
        let around = trace.around(at(1_000))?;
        let breaks = |ms: Option<f64>| ms.unwrap() > 0.0;
        Some((
            around.failover_ms().round() as u64,
            breaks(around.excess_advance_ms(epoch_ms)),
            breaks(around.excess_loss_ms()),
            breaks(around.drift_ms()),
        ))
    }

    #[test]
    fn the_clock_is_checked_between_the_bids_around_the_kill() {
        // The last bid before the kill has timestamp 5,000. The new epoch begins 300 ms after the kill, and the next
        // bid is accepted at 460 ms.
        let bids = |timestamp| {
            [
                (980, 985, Some(4_990)),
                (990, 995, Some(5_000)),
                (998, 1_450, Some(timestamp - 1)),
                (1_455, 1_460, Some(timestamp)),
                (1_470, 1_480, Some(timestamp + 20)),
            ]
        };
        for (name, timestamp, expected) in [
            ("the clock stopped", 5_001, (460, false, false, false)),
            ("the maximum lead plus the tolerance", 5_270, (460, false, false, false)),
            ("the clock counted the outage", 5_450, (460, true, false, false)),
            ("the clock outran real time", 5_600, (460, true, false, true)),
        ] {
            assert_eq!(check(&bids(timestamp), 300.0), Some(expected), "{name}");
        }
        let back = [(990, 995, Some(5_000)), (1_400, 1_460, Some(4_900))];
        assert_eq!(
            check(&back, 300.0),
            Some((460, false, false, true)),
            "the clock went backwards"
        );
        let long_ago = [(100, 100, Some(5_000)), (1_400, 1_460, Some(5_001))];
        assert_eq!(
            check(&long_ago, 300.0),
            Some((460, false, true, false)),
            "900 ms before the kill didn't count"
        );
        assert_eq!(
            check(&[(990, 995, Some(1)), (998, 1_450, Some(2))], 300.0),
            None,
            "none after"
        );
        assert_eq!(check(&[(1_455, 1_460, Some(2))], 300.0), None, "none before");
    }
}
