//! Estimates the distance to a peer from round-trip samples.
//!
//! The estimate rests on a windowed minimum, as in BBR's `RTprop` filter. Load, pauses and retransmissions only ever
//! add to a sample, so one fast sample proves that the path is short. A shorter path is therefore followed at once, and
//! a longer one when the last fast sample has left the window.
//!
//! The window is the last `WINDOW_SLOTS` seconds *that had a sample*. Silence does not empty it, so the delayed samples
//! that follow a freeze or a partition are not mistaken for distance.

use std::collections::VecDeque;

/// The longest round trip that counts as a LAN.
pub const LAN_MAX_MS: u32 = 10;
/// The cap on [`RoundTrip::allowance_ms`]. It bounds every timeout that follows the round trip.
pub const ALLOWANCE_MAX_MS: u64 = 400;

const SLOT_MS: u64 = 1_000;
const WINDOW_SLOTS: usize = 10;
/// Number of latest undelayed samples whose median is the typical round trip.
const RECENT_SAMPLES: usize = 31;
/// A busy machine can show round trips of up to this length on a LAN for a few seconds, as when it starts.
const LOAD_MAX_MS: u32 = 60;
/// Slots needed for a first estimate above `LOAD_MAX_MS`.
const FAR_CONFIRMATION_SLOTS: usize = 2;
/// Slots needed for a first estimate that load could explain.
const NEAR_CONFIRMATION_SLOTS: usize = 4;
/// Samples needed for a first estimate that is not a LAN.
const CONFIRMATION_SAMPLES: usize = 3;

/// The estimated round trip to a peer. The default is a LAN.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RoundTrip {
    /// The usual round trip.
    pub typical_ms: u32,
    /// A round trip that jitter rarely exceeds. It does not cover a retransmission.
    pub upper_ms: u32,
}

impl RoundTrip {
    /// Whether the peer is so near that timeouts need no allowance for distance.
    #[must_use]
    pub fn is_lan(self) -> bool {
        self.typical_ms <= LAN_MAX_MS
    }

    /// The time to allow for one round trip, on top of a timeout that suits a LAN.
    #[must_use]
    pub fn allowance_ms(self) -> u64 {
        if self.is_lan() {
            0
        } else {
            u64::from(self.upper_ms).min(ALLOWANCE_MAX_MS)
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct Slot {
    began_ms: u64,
    min_ms: u32,
}

/// The round-trip estimator for one peer. It expects at least one sample a second.
#[derive(Clone, Debug, Default)]
pub struct RttEstimator {
    slots: VecDeque<Slot>,
    recent_ms: VecDeque<u32>,
    samples: usize,
    min_ms: u32,
    latest: RoundTrip,
}

impl RttEstimator {
    /// Records a round trip that ended at `now_ms`, on any monotonic clock.
    pub fn record(&mut self, now_ms: u64, sample_ms: u64) {
        let sample_ms = u32::try_from(sample_ms).unwrap_or(u32::MAX);
        match self.slots.back_mut() {
            Some(slot) if now_ms.abs_diff(slot.began_ms) < SLOT_MS => slot.min_ms = slot.min_ms.min(sample_ms),
            _ => self.slots.push_back(Slot {
                began_ms: now_ms,
                min_ms: sample_ms,
            }),
        }
        if self.slots.len() > WINDOW_SLOTS {
            self.slots.pop_front();
        }
        self.samples = self.samples.saturating_add(1);
        self.min_ms = self.slots.iter().map(|slot| slot.min_ms).min().unwrap_or(sample_ms);
        // Anything beyond a quarter of the minimum is queueing or a retransmission, and not jitter.
        let undelayed = self.min_ms..=self.min_ms.saturating_add(self.min_ms / 4);
        self.recent_ms.push_back(sample_ms);
        self.recent_ms.retain(|sample_ms| undelayed.contains(sample_ms));
        if self.recent_ms.len() > RECENT_SAMPLES {
            self.recent_ms.pop_front();
        }
        self.latest = self.compute();
    }

    fn compute(&self) -> RoundTrip {
        let min = self.min_ms;
        if min <= LAN_MAX_MS {
            return RoundTrip {
                typical_ms: min,
                upper_ms: min,
            };
        }
        let mut sorted: Vec<u32> = self.recent_ms.iter().copied().collect();
        sorted.sort_unstable();
        let typical_ms = sorted.get(sorted.len() / 2).copied().unwrap_or(min);
        let jitter = typical_ms - min;
        RoundTrip {
            typical_ms,
            upper_ms: typical_ms.saturating_add(jitter + min / 8 + 5),
        }
    }

    /// The estimate, or `None` until the samples rule out a busy LAN. One fast sample proves a LAN. Distance takes
    /// one second of samples, or three if it is at most 60 ms.
    #[must_use]
    pub fn estimate(&self) -> Option<RoundTrip> {
        let (slots, samples) = match self.min_ms {
            0..=LAN_MAX_MS => (1, 1),
            min if min <= LOAD_MAX_MS => (NEAR_CONFIRMATION_SLOTS, CONFIRMATION_SAMPLES),
            _ => (FAR_CONFIRMATION_SLOTS, CONFIRMATION_SAMPLES),
        };
        (self.slots.len() >= slots && self.samples >= samples).then_some(self.latest)
    }

    /// What the first samples suggest, if they are too slow for ordinary load. For callers that lose little by
    /// overestimating the distance for a moment.
    #[must_use]
    pub fn provisional(&self) -> Option<RoundTrip> {
        (self.min_ms > LOAD_MAX_MS).then_some(self.latest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ops::Range;

    /// Records `sample(n)` every 50 ms of `span`.
    fn feed(estimator: &mut RttEstimator, span: Range<u64>, sample: impl Fn(u64) -> u64) {
        for now in span.step_by(50) {
            estimator.record(now, sample(now / 50));
        }
    }

    fn typical(estimator: &RttEstimator) -> Option<u32> {
        estimator.estimate().map(|estimate| estimate.typical_ms)
    }

    #[test]
    fn a_busy_lan_is_never_distant() {
        let mut estimator = RttEstimator::default();
        // Slow for the first 2.5 s, and then fast only once in 8 s.
        for n in 0..2_000 {
            estimator.record(n * 50, if n % 160 == 50 { 5 } else { 20 + n % 31 });
            assert_eq!(estimator.estimate().unwrap_or_default().allowance_ms(), 0, "sample {n}");
            assert_eq!(estimator.provisional(), None, "sample {n}");
        }
        assert_eq!(typical(&estimator), Some(5));
    }

    #[test]
    fn samples_delayed_by_a_long_pause_are_not_distance() {
        let mut estimator = RttEstimator::default();
        feed(&mut estimator, 0..20_000, |_| 1);
        feed(&mut estimator, 80_000..83_000, |_| 1_500);
        assert_eq!(typical(&estimator), Some(1));
    }

    #[test]
    fn a_first_estimate_of_distance_needs_confirmation() {
        for (sample, confirmed_at) in [(10, 0), (11, 3_000), (60, 3_000), (61, 1_000), (300, 1_000)] {
            let mut estimator = RttEstimator::default();
            feed(&mut estimator, 0..confirmed_at, |_| sample);
            assert_eq!(estimator.estimate(), None, "{sample} ms");
            assert_eq!(estimator.provisional().is_some(), sample > 60, "{sample} ms");
            estimator.record(confirmed_at, sample);
            assert_eq!(typical(&estimator).map(u64::from), Some(sample));
        }
    }

    #[test]
    fn the_upper_estimate_covers_jitter_but_not_retransmissions() {
        let mut estimator = RttEstimator::default();
        let retransmission = |n: u64| if n % 100 < 9 { 440 } else { 0 };
        for second in 0..30 {
            feed(&mut estimator, second * 1_000..(second + 1) * 1_000, |n| {
                220 + n * 17 % 41 + retransmission(n)
            });
            if let Some(estimate) = estimator.estimate() {
                assert!((230..=260).contains(&estimate.typical_ms), "{estimate:?}");
                assert!((260..=330).contains(&estimate.allowance_ms()), "{estimate:?}");
            }
        }
        assert!(estimator.estimate().is_some());
    }

    #[test]
    fn a_stream_that_is_held_up_for_seconds_changes_nothing() {
        let mut estimator = RttEstimator::default();
        feed(&mut estimator, 0..10_000, |n| 300 + n % 7);
        let before = estimator.estimate().unwrap_or_default();
        assert_eq!(before.typical_ms, 303);
        feed(&mut estimator, 10_000..13_000, |_| 800);
        assert_eq!(estimator.estimate(), Some(before));
    }

    #[test]
    fn a_longer_path_is_followed_within_the_window_and_a_shorter_one_at_once() {
        let mut estimator = RttEstimator::default();
        feed(&mut estimator, 0..20_000, |_| 1);
        feed(&mut estimator, 20_000..29_000, |_| 200);
        assert_eq!(typical(&estimator), Some(1));
        feed(&mut estimator, 29_000..30_000, |_| 200);
        assert_eq!(typical(&estimator), Some(200));
        estimator.record(30_000, 2);
        assert_eq!(typical(&estimator), Some(2));
    }

    #[test]
    fn the_allowance_is_capped_whatever_the_samples() {
        let mut estimator = RttEstimator::default();
        feed(&mut estimator, 0..2_000, |_| u64::MAX);
        assert_eq!(
            estimator.estimate().map(RoundTrip::allowance_ms),
            Some(ALLOWANCE_MAX_MS)
        );
    }
}
