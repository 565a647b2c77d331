//! The bounds of G4 and G5 (`docs/guarantees.md`) with the default options, for the checkers of test runs.
//!
//! `q` is the quorum allowance in milliseconds: the upper estimate of the round trip from a shard's leader to a
//! majority of its voters. It is 0 on a LAN. The bounds on a close's delay assume that no edge's round trip exceeds it.

use super::ClockOptions;

/// A shard ticks sparsely only while all its timers are further away than this.
pub const SPARSE_BEYOND_MS: u64 = 3_600_000;

/// What sparse ticks add to both the tick interval and the lead. On a LAN, the lead and an edge's extrapolation then
/// still fit into the one second by which a command's `first_sent` may be late, as edges of older releases assume.
pub const SPARSE_EXTRA_MS: u64 = 600;

/// G4: how long after its deadline a close is committed, without packet loss. A backlog may wait one round trip for
/// the in-flight window, and the close takes another.
#[must_use]
pub fn close_delay_ms(q: u64) -> u64 {
    100 + 2 * q
}

/// How long one lost packet delays a TCP stream: the round trip plus Linux's minimum retransmission timeout.
#[must_use]
pub fn retransmission_ms(q: u64) -> u64 {
    q + 200
}

/// G5: the bidding time that an outage may consume.
#[must_use]
pub fn outage_loss_ms(q: u64) -> u64 {
    ClockOptions::default().at_distance(q).max_lead_ms
}

/// G5: how much more than its own length an outage may delay a close.
#[must_use]
pub fn outage_close_delay_ms(q: u64) -> u64 {
    outage_loss_ms(q) + ClockOptions::default().at_distance(q).grace_ms
}

/// `outage_loss_ms` for a shard that ticks sparsely.
#[must_use]
pub fn sparse_outage_loss_ms(q: u64) -> u64 {
    outage_loss_ms(q) + SPARSE_EXTRA_MS
}

/// `outage_close_delay_ms` for a shard that ticks sparsely.
#[must_use]
pub fn sparse_outage_close_delay_ms(q: u64) -> u64 {
    outage_close_delay_ms(q) + SPARSE_EXTRA_MS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_match_the_documented_table() {
        let row = |q| {
            [
                close_delay_ms(q),
                outage_loss_ms(q),
                outage_close_delay_ms(q),
                sparse_outage_loss_ms(q),
                sparse_outage_close_delay_ms(q),
            ]
        };
        assert_eq!(row(0), [100, 200, 350, 800, 950]);
        assert_eq!(row(40), [180, 620, 850, 1_220, 1_450]);
        assert_eq!(row(130), [360, 890, 1_300, 1_490, 1_900]);
        assert_eq!(row(300), [700, 1_200, 1_950, 1_800, 2_550]);
    }

    /// A new leader's clock can start a whole lead below a reading that a client has seen.
    #[test]
    fn backdating_covers_the_largest_lead() {
        assert!(sparse_outage_loss_ms(10_000) < auction::FIRST_SENT_BACKDATE_MS);
    }
}
