//! A hybrid logical clock (Kulkarni et al., 2014), whose timestamps order the log entries of different shards.
//!
//! A timestamp is in microseconds since the Unix epoch. It follows the cluster's median wall time, but exceeds every
//! timestamp that the node has observed, so an effect has a higher one than its cause. The logical part is not stored
//! separately: it borrows microseconds.
//!
//! Only backups use these timestamps, to cut all logs at one moment. They never affect a bid or a deadline.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

/// A timestamp further ahead of wall time than this came from a faulty clock, and is forgotten. Otherwise one such
/// timestamp would stop the clock until wall time had caught up with it.
const MAX_LEAD_US: u64 = 5_000_000;

/// One node's clock. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct HybridClock(Arc<AtomicU64>);

impl HybridClock {
    /// The highest timestamp that this node has issued or observed, to send with a message.
    #[must_use]
    pub fn latest(&self) -> u64 {
        self.0.load(Ordering::SeqCst)
    }

    /// Records the timestamp of a received message or an applied entry.
    pub fn observe(&self, timestamp_us: u64) {
        self.0.fetch_max(timestamp_us, Ordering::SeqCst);
    }

    /// Issues a new timestamp.
    pub(crate) fn issue(&self, wall_us: u64) -> u64 {
        let next = |latest: u64| match latest.checked_sub(wall_us) {
            Some(lead) if lead < MAX_LEAD_US => latest + 1,
            _ => wall_us,
        };
        let previous = self
            .0
            .try_update(Ordering::SeqCst, Ordering::SeqCst, |latest| Some(next(latest)));
        next(previous.unwrap_or_else(|latest| latest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_effect_is_later_than_its_cause_on_a_node_whose_clock_is_behind() {
        let (ahead, behind) = (HybridClock::default(), HybridClock::default());
        let cause = ahead.issue(10_400_000);
        behind.observe(ahead.latest());
        let effect = behind.issue(10_000_000);
        assert!(effect > cause);
        assert!(behind.issue(10_000_000) > effect);
        assert_eq!(behind.issue(11_000_000), 11_000_000, "wall time takes over again");
    }

    #[test]
    fn a_timestamp_from_a_faulty_clock_does_not_stop_the_clock() {
        let clock = HybridClock::default();
        clock.observe(u64::MAX);
        assert_eq!(clock.issue(1_000), 1_000);
        assert_eq!(clock.issue(2_000), 2_000);
    }
}
