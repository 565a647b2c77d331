//! Bounds the offset between this node's monotonic clock and a peer's, as the intersection of intervals (Marzullo).
//!
//! A message is stamped before it arrives, which gives an upper bound. A pong is also stamped after its ping was sent,
//! which gives a lower bound. A delayed message only yields looser bounds, so it changes nothing.

/// The two clocks are assumed to drift apart by at most one part in this many (500 ppm).
pub(super) const DRIFT_DIVISOR: u64 = 2_000;

/// Bounds of local time minus remote time. All times are in microseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClockOffset {
    low: i128,
    high: i128,
    /// The local time at which the bounds held.
    updated_at: u64,
}

impl ClockOffset {
    /// The bounds from one pong, which the peer stamped `remote`.
    pub(super) fn new(sent: u64, remote: u64, received: u64) -> ClockOffset {
        ClockOffset {
            low: i128::from(sent) - i128::from(remote),
            high: i128::from(received) - i128::from(remote),
            updated_at: received,
        }
    }

    /// Narrows the bounds with a message. `sent` is the time of the ping that it answers, if any.
    pub(super) fn observe(&mut self, sent: Option<u64>, remote: u64, received: u64) {
        let drift = i128::from(received.saturating_sub(self.updated_at).div_ceil(DRIFT_DIVISOR));
        let mut newest = ClockOffset::new(sent.unwrap_or(0), remote, received);
        let (low, high) = (newest.low.max(self.low - drift), newest.high.min(self.high + drift));
        if low <= high {
            (newest.low, newest.high) = (low, high);
        } else if sent.is_none() {
            // A clock has jumped, as after a suspended VM. Until the next pong, assume that the path is unchanged.
            newest.low = newest.high - (self.high - self.low);
        }
        *self = newest;
    }

    /// The earliest and the latest local time at which the peer's clock can have read `remote`.
    pub(super) fn to_local(self, remote: u64) -> (u64, u64) {
        let local = |offset: i128| u64::try_from(i128::from(remote) + offset).unwrap_or(0);
        (local(self.low), local(self.high))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_message_is_placed_where_it_was_stamped() {
        let mut offset = ClockOffset::new(1_000_000, 150_000, 1_300_000);
        offset.observe(None, 200_000, 1_900_000);
        assert_eq!(offset.to_local(200_000), (1_050_000 - 300, 1_350_000 + 300));
    }

    #[test]
    fn a_faster_pong_narrows_the_bounds() {
        let mut offset = ClockOffset::new(0, 150_000, 1_200_000);
        offset.observe(Some(1_200_000), 450_000, 1_500_000);
        assert_eq!(offset.to_local(450_000), (1_200_000, 1_500_000));
    }

    #[test]
    fn a_jump_of_either_clock_resets_the_bounds() {
        let mut offset = ClockOffset::new(10_000, 500, 12_000);
        offset.observe(None, 9_000_000, 60_000);
        assert_eq!(offset.to_local(9_000_000), (58_000, 60_000));
        offset.observe(Some(5_000_000), 9_001_000, 5_003_000);
        assert_eq!(offset.to_local(9_001_000), (5_000_000, 5_003_000));
    }
}
