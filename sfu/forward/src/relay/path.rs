//! The distance to a parent node, measured by the trunk's pings, and the timeouts that follow from it.
//!
//! Distance is the minimum of a window of round trips, so a busy machine or a lost ping does not look like distance.
//! Jitter is the window's spread. On a LAN every timeout keeps its base value.

use alloc::collections::VecDeque;

/// Samples in the window: 16 s of pings.
const WINDOW: usize = 32;
/// A path is distant if every round trip of a full window took this long.
const DISTANT_MS: u64 = 20;
/// The same for a partial window, whose few samples may all have met a busy machine.
const DISTANT_AT_FIRST_MS: u64 = 60;
/// Longer round trips lengthen no timeout further.
const ROUND_TRIP_MAX_MS: u64 = 400;
/// Two more keepalive intervals. At 1 % loss, two consecutive keepalives are lost every few minutes.
const LOSS_MARGIN_MS: u64 = 40;
/// The child expects keepalives for 1.5 s, so a longer silence would never be detected.
const SILENCE_MAX_MS: u64 = 1_000;
/// Round trips that a lease renewal may take, with one TCP retransmission in each direction.
const RENEWAL_ROUND_TRIPS: u64 = 4;
/// How long a parent's latest stall lengthens the silence timeout.
const STALL_MEMORY_MS: u64 = 60_000;

/// The latest round trips to one parent.
#[derive(Clone, Debug, Default)]
pub struct PathEstimator {
    samples: VecDeque<u64>,
}

impl PathEstimator {
    /// Adds the round trip of one ping.
    pub fn record(&mut self, rtt_ms: u64) {
        if self.samples.len() == WINDOW {
            self.samples.pop_front();
        }
        self.samples.push_back(rtt_ms);
    }

    /// `None` before the first sample.
    pub fn distance(&self) -> Option<Distance> {
        let (min, max) = (*self.samples.iter().min()?, *self.samples.iter().max()?);
        let threshold = match self.samples.len() {
            WINDOW => DISTANT_MS,
            _ => DISTANT_AT_FIRST_MS,
        };
        if min < threshold {
            return Some(Distance::default());
        }
        let rtt_ms = min.min(ROUND_TRIP_MAX_MS);
        // One pause of either process must not slow down failover for a whole window.
        let jitter_ms = (max - min).min(rtt_ms / 2);
        Some(Distance { rtt_ms, jitter_ms })
    }
}

/// The round trip and jitter of a path. The default is a LAN.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Distance {
    rtt_ms: u64,
    jitter_ms: u64,
}

impl Distance {
    /// Whether the base timeouts apply.
    pub fn is_lan(self) -> bool {
        self.rtt_ms == 0
    }

    fn upper_ms(self) -> u64 {
        self.rtt_ms + self.jitter_ms
    }

    /// The silence after which the parent counts as failed. A long path queues and reroutes more than sparse pings
    /// reveal, and a needless failover sends a second copy over it, so half the round trip is added to the jitter.
    pub fn silence_ms(self, base_ms: u64) -> u64 {
        if self.is_lan() {
            return base_ms;
        }
        let adapted = base_ms + LOSS_MARGIN_MS + self.rtt_ms / 2 + self.jitter_ms;
        adapted.min(SILENCE_MAX_MS).max(base_ms)
    }

    /// The lease to request, which is also the timeout of the request.
    pub fn lease_ms(self, base_ms: u64) -> u64 {
        base_ms + RENEWAL_ROUND_TRIPS * self.upper_ms()
    }
}

/// The silences after which a parent resumed. A parent that is short of CPU stalls again and again, and so does its
/// standby on the same machines. Each needless failover costs both more work, and can bring a second copy into a region.
#[derive(Clone, Copy, Debug, Default)]
pub struct StallHistory {
    longest_ms: u64,
    expires_at: u64,
}

impl StallHistory {
    /// Records a silence that has ended. One that no timeout would have outlasted was an outage, and is ignored.
    pub fn record(&mut self, silence_ms: u64, now: u64) {
        if silence_ms < SILENCE_MAX_MS {
            self.longest_ms = self.recent_ms(now).max(silence_ms);
            self.expires_at = now + STALL_MEMORY_MS;
        }
    }

    /// The shortest silence timeout that leaves a margin above the recent stalls, or 0 without any.
    pub fn silence_ms(self, now: u64) -> u64 {
        (2 * self.recent_ms(now)).min(SILENCE_MAX_MS)
    }

    fn recent_ms(self, now: u64) -> u64 {
        if now < self.expires_at { self.longest_ms } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn distance(samples: impl IntoIterator<Item = u64>) -> Distance {
        let mut path = PathEstimator::default();
        samples.into_iter().for_each(|sample| path.record(sample));
        path.distance().unwrap_or_default()
    }

    #[test]
    fn a_busy_lan_keeps_every_base_value() {
        assert_eq!(PathEstimator::default().distance(), None);
        for lan in [
            distance([0]),
            distance([50, 45, 900]),
            distance((0..200).map(|n| if n % 30 == 0 { 5 } else { 50 })),
        ] {
            assert!(lan.is_lan());
            assert_eq!((lan.silence_ms(60), lan.lease_ms(2_000)), (60, 2_000));
        }
    }

    #[test]
    fn timeouts_follow_the_round_trip_and_its_jitter() {
        assert_eq!(distance([130]).silence_ms(60), 165);
        assert_eq!(distance([300, 330, 310]).silence_ms(60), 280);
        assert_eq!(distance([300, 330]).lease_ms(2_000), 3_320);
        assert_eq!(distance([40; WINDOW]).silence_ms(60), 120);
        assert_eq!(distance([300, 5_000]).silence_ms(60), 400, "a pause is not jitter");
        assert_eq!(distance([9_000, 20_000]).silence_ms(900), SILENCE_MAX_MS);
    }

    #[test]
    fn a_route_change_is_followed_within_one_window() {
        assert_eq!(distance([1; WINDOW].into_iter().chain([200; WINDOW])), distance([200]));
        assert!(distance([200; WINDOW].into_iter().chain([1])).is_lan());
    }
}
