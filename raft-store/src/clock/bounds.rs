//! The bounds of G4 and G5 (`docs/guarantees.md`) with the default options, for the checkers of test runs.
//!
//! `q` is the quorum allowance in milliseconds: the upper estimate of the round trip from a shard's leader to a
//! majority of its voters. It is 0 on a LAN.
//!
//! - The *lead* is how far a leader may run its clock past committed time: 200 ms on a LAN, and otherwise 500 ms + 3q,
//!   up to 1.2 s. An outage consumes at most the lead of bidding time, and a frozen process at most 50 ms.
//! - The *grace period* is how long a new leader keeps the clock stopped: 150 ms + 2q. An outage delays a close by at
//!   most its own length, the lead and the grace period.
//! - Without a fault, a close reaches its first viewer within 400 ms + 4q plus the lead. The simulator also bounds the
//!   commit itself, by `close_delay_ms` and one `retransmission_ms` for each lost packet.
//!
//! These cases widen the bounds:
//!
//! - If an edge's round trip to the leader exceeds `q`, the grace period follows that round trip instead.
//! - If the outage cuts the leader off, `q` is its round trip to the farther follower. It declares the nearer one dead
//!   first, and its estimate then follows the other.
//! - Sparse ticks add `SPARSE_EXTRA_MS` to the lead. A shorter outage may then count as bidding time, unannounced.
//!   They end one commit after an auction's last hour begins, or when a command arrives.
//!
//! At a distance, the stall that is recorded for a failover can be too short by the one-way delay between the two
//! leaders. With 1% packet loss, the simulator allows q + 200 ms of stalls in five minutes.

use super::ClockOptions;

/// A shard ticks sparsely only while all its timers are further away than this.
pub const SPARSE_BEYOND_MS: u64 = 3_600_000;

/// What sparse ticks add to both the tick interval and the lead. On a LAN, the lead and an edge's extrapolation then
/// still fit into the one second by which a command's `first_sent` may be late.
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
