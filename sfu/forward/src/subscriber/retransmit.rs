//! Rate limiting of the retransmissions that a subscriber requests by NACK.
//!
//! A receiver repeats its NACK about once per RTT until the packet arrives. Retransmitting while the previous copy is
//! still in flight wastes capacity on a link that is already losing packets.
//!
//! ```text
//!   NACK 17 --> retransmit
//!   NACK 17 --> in flight     (within 1 RTT of the first retransmission, 2 of the second, 4 of the third)
//!   NACK 17 --> retransmit    (up to `RETRANSMITS_MAX` times; after that the subscriber has to request a keyframe)
//! ```
//!
//! The wait doubles because the measured RTT predates a queue that is building up at a bottleneck. Retransmissions
//! spaced by that RTT would all hit the same full queue, and the video would freeze until the next keyframe.

use alloc::vec::Vec;

/// Packets tracked at once. A power of two, above what a receiver is missing at any time.
const SLOTS: usize = 256;
/// Most retransmissions of one packet.
pub const RETRANSMITS_MAX: u8 = 4;
/// Lower bound on the RTT, since the receiver's NACK timer is not aligned with ours.
pub const RTT_MIN_MS: u64 = 10;
/// RTT (ms) to assume before the first measurement.
pub const RTT_DEFAULT_MS: u64 = 50;

/// How to respond to a NACK for one packet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RetransmitDecision {
    /// Retransmit it.
    Send,
    /// Do nothing: the last retransmission may still be in flight.
    InFlight,
    /// Do nothing: the retransmission limit is reached.
    Exhausted,
}

#[derive(Clone, Copy, Debug)]
struct Slot {
    number: u64,
    at: u64,
    retransmits: u8,
}

/// Retransmission limiter for one subscriber and track. Allocates on the first NACK.
#[derive(Clone, Debug, Default)]
pub struct RetransmitLimiter {
    slots: Vec<Option<Slot>>,
}

impl RetransmitLimiter {
    /// Handles a NACK for the packet with sequence number `number`. `now` and `rtt` are in ms.
    pub fn on_nack(&mut self, number: u64, now: u64, rtt: u64) -> RetransmitDecision {
        if self.slots.is_empty() {
            self.slots.resize(SLOTS, None);
        }
        let slot = &mut self.slots[(number & (SLOTS as u64 - 1)) as usize];
        let retransmits = match slot {
            Some(known) if known.number == number => {
                if known.retransmits >= RETRANSMITS_MAX {
                    return RetransmitDecision::Exhausted;
                }
                let wait = rtt.max(RTT_MIN_MS) << known.retransmits.saturating_sub(1);
                if now < known.at.saturating_add(wait) {
                    return RetransmitDecision::InFlight;
                }
                known.retransmits + 1
            }
            _ => 1,
        };
        *slot = Some(Slot {
            number,
            at: now,
            retransmits,
        });
        RetransmitDecision::Send
    }
}

/// Computes the RTT in ms from a receiver report (RFC 3550, section 6.4.1).
///
/// `now` is the middle 32 bits of the report's NTP arrival time, and `lsr` and `dlsr` are its fields, all in 1/65536 s.
/// `None` if the receiver has seen no sender report or the result is implausible.
pub fn round_trip(now: u32, lsr: u32, dlsr: u32) -> Option<u64> {
    if lsr == 0 {
        return None;
    }
    let rtt = now.wrapping_sub(lsr).wrapping_sub(dlsr);
    // Rejects 30 s or more, which includes negative values that wrapped.
    (rtt < 30 << 16).then(|| (u64::from(rtt) * 1_000) >> 16)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks NACKs given as (sequence number, time in ms, expected response), with an RTT of 40 ms.
    #[track_caller]
    fn check(nacks: &[(u64, u64, RetransmitDecision)]) {
        let mut limiter = RetransmitLimiter::default();
        for (number, at, expect) in nacks {
            assert_eq!(
                limiter.on_nack(*number, *at, 40),
                *expect,
                "{number} at {at} of {nacks:?}"
            );
        }
    }

    #[test]
    fn does_not_retransmit_a_packet_in_flight() {
        use RetransmitDecision::{Exhausted, InFlight, Send};
        check(&[
            (7, 0, Send),
            (7, 0, InFlight),
            (7, 39, InFlight),
            (7, 40, Send),
            (7, 119, InFlight),
            (7, 120, Send),
            (7, 279, InFlight),
            (7, 280, Send),
        ]);
        check(&[(7, 0, Send), (8, 0, Send), (7, 10, InFlight), (8, 10, InFlight)]);
        check(&[
            (7, 0, Send),
            (7, 40, Send),
            (7, 120, Send),
            (7, 280, Send),
            (7, 281, Exhausted),
            (7, 9_000, Exhausted),
        ]);
        // A different packet that maps to the same slot replaces the entry.
        check(&[(7, 0, Send), (7 + SLOTS as u64, 0, Send), (7, 1, Send)]);
    }

    #[test]
    fn rtt_has_a_lower_bound() {
        let mut limiter = RetransmitLimiter::default();
        let decisions = [0, 9, 10].map(|at| limiter.on_nack(1, at, 0));
        assert_eq!(
            decisions,
            [
                RetransmitDecision::Send,
                RetransmitDecision::InFlight,
                RetransmitDecision::Send
            ]
        );
    }

    #[test]
    fn computes_rtt_from_a_receiver_report() {
        let s = 65_536;
        for (now, lsr, dlsr, expect) in [
            (10 * s, 9 * s, 0, Some(1_000)),
            (10 * s, 9 * s, s / 2, Some(500)),
            (s / 4, 0_u32.wrapping_sub(s / 4), 0, Some(500)),
            (10 * s, 9 * s, s, Some(0)),
            (10 * s, 0, 0, None),
            (10 * s, 9 * s, s + 1, None),
            (100 * s, 9 * s, 0, None),
        ] {
            assert_eq!(round_trip(now, lsr, dlsr), expect, "{now} {lsr} {dlsr}");
        }
    }
}
