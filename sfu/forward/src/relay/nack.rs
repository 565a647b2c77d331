//! Loss detection and NACK generation for one track on a trunk.
//!
//! A missing packet is first NACKed after a reordering delay, then once per RTT, and is declared lost when it would
//! arrive too late to be played.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// NACK timing parameters.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NackTiming {
    /// How long a gap may be due to reordering.
    pub reorder_ms: u64,
    /// Minimum time between two NACKs for one packet.
    pub retry_min_ms: u64,
    /// Most NACKs for one packet.
    pub nacks_max: u8,
    /// Time after which a missing packet is declared lost.
    pub give_up_ms: u64,
}

impl NackTiming {
    /// Timing between two SFU nodes on a LAN.
    pub const TRUNK: NackTiming = NackTiming {
        reorder_ms: 5,
        retry_min_ms: 10,
        nacks_max: 4,
        give_up_ms: 400,
    };
}

/// Most missing packets tracked at once. A larger gap is treated as a restart, and its packets count as lost.
pub const MISSING_MAX: u64 = 512;

#[derive(Clone, Debug)]
struct MissingPacket {
    detected_at: u64,
    next_nack_at: u64,
    nacks: u8,
}

/// Tracks the missing packets of one track and schedules their NACKs.
#[derive(Clone, Debug)]
pub struct NackGenerator {
    timing: NackTiming,
    newest: Option<u64>,
    missing: BTreeMap<u64, MissingPacket>,
    lost: u64,
}

impl NackGenerator {
    /// Creates a generator that has seen no packet.
    pub fn new(timing: NackTiming) -> NackGenerator {
        NackGenerator {
            timing,
            newest: None,
            missing: BTreeMap::new(),
            lost: 0,
        }
    }

    /// Replaces the timing, also for the packets that are already missing.
    pub fn set_timing(&mut self, timing: NackTiming) {
        self.timing = timing;
    }

    /// Sets the first expected sequence number, so that loss of the first packets is detected. Ignored once a packet
    /// has arrived.
    pub fn begin(&mut self, first: u64) {
        if self.newest.is_none() {
            self.newest = first.checked_sub(1);
        }
    }

    /// Restarts the NACKs for all missing packets, after a switch to another parent.
    pub fn retry(&mut self, now: u64) {
        for packet in self.missing.values_mut() {
            (packet.nacks, packet.next_nack_at) = (0, now);
        }
    }

    /// Records a received packet, whether original or retransmitted.
    pub fn packet(&mut self, sequence: u64, now: u64) {
        let Some(newest) = self.newest else {
            self.newest = Some(sequence);
            return;
        };
        self.missing.remove(&sequence);
        if sequence <= newest {
            return;
        }
        let gap = sequence - newest - 1;
        if gap + self.missing.len() as u64 > MISSING_MAX {
            self.lost += gap + self.missing.len() as u64;
            self.missing.clear();
        } else {
            for skipped in newest + 1..sequence {
                self.missing.insert(
                    skipped,
                    MissingPacket {
                        detected_at: now,
                        next_nack_at: now + self.timing.reorder_ms,
                        nacks: 0,
                    },
                );
            }
        }
        self.newest = Some(sequence);
    }

    /// Appends the sequence numbers to NACK now to `out`, and declares expired packets lost.
    pub fn due(&mut self, now: u64, rtt_ms: u64, out: &mut Vec<u64>) {
        let timing = self.timing;
        let before = self.missing.len();
        self.missing.retain(|sequence, packet| {
            let expired = now >= packet.detected_at + timing.give_up_ms;
            if !expired && packet.nacks < timing.nacks_max && now >= packet.next_nack_at {
                packet.nacks += 1;
                packet.next_nack_at = now + rtt_ms.max(timing.retry_min_ms);
                out.push(*sequence);
            }
            !expired
        });
        self.lost += (before - self.missing.len()) as u64;
    }

    /// When [`Self::due`] next has work to do.
    pub fn deadline(&self) -> Option<u64> {
        let when = |packet: &MissingPacket| {
            let end = packet.detected_at + self.timing.give_up_ms;
            if packet.nacks < self.timing.nacks_max {
                packet.next_nack_at.min(end)
            } else {
                end
            }
        };
        self.missing.values().map(when).min()
    }

    /// Number of packets declared lost so far.
    pub fn lost(&self) -> u64 {
        self.lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;
    use proptest::prelude::*;

    fn due(generator: &mut NackGenerator, now: u64) -> Vec<u64> {
        let mut out = Vec::new();
        generator.due(now, 20, &mut out);
        out
    }

    #[test]
    fn nacks_after_the_reorder_delay_then_every_rtt_then_gives_up() {
        let mut generator = NackGenerator::new(NackTiming::TRUNK);
        generator.packet(10, 0);
        generator.packet(13, 0);
        assert_eq!(due(&mut generator, 4), vec![]);
        for now in [5, 25, 45, 65] {
            assert_eq!(due(&mut generator, now), vec![11, 12], "at {now}");
        }
        assert_eq!(due(&mut generator, 85), vec![]);
        assert_eq!((generator.deadline(), generator.lost()), (Some(400), 0));
        due(&mut generator, 400);
        assert_eq!((generator.deadline(), generator.lost()), (None, 2));
    }

    #[test]
    fn detects_loss_of_the_first_packets_when_the_start_is_known() {
        let mut generator = NackGenerator::new(NackTiming::TRUNK);
        generator.begin(10);
        generator.packet(12, 0);
        generator.begin(5);
        assert_eq!(due(&mut generator, 5), vec![10, 11]);
    }

    #[test]
    fn nacks_again_after_a_parent_switch() {
        let mut generator = NackGenerator::new(NackTiming::TRUNK);
        generator.packet(10, 0);
        generator.packet(12, 0);
        for now in [5, 25, 45, 65] {
            due(&mut generator, now);
        }
        assert_eq!(due(&mut generator, 85), vec![]);
        generator.retry(90);
        assert_eq!(due(&mut generator, 90), vec![11]);
    }

    #[test]
    fn a_late_packet_is_not_nacked() {
        let mut generator = NackGenerator::new(NackTiming::TRUNK);
        generator.packet(10, 0);
        generator.packet(12, 0);
        generator.packet(11, 2);
        assert_eq!((due(&mut generator, 5), generator.lost()), (vec![], 0));
    }

    #[test]
    fn a_large_gap_is_a_restart() {
        let mut generator = NackGenerator::new(NackTiming::TRUNK);
        generator.packet(10, 0);
        generator.packet(10 + MISSING_MAX + 2, 0);
        assert_eq!((generator.deadline(), generator.lost()), (None, MISSING_MAX + 1));
    }

    proptest! {
        /// Every sequence number up to the newest is received, missing or counted as lost.
        #[test]
        fn every_packet_is_accounted_for(steps in proptest::collection::vec((0u64..2_000, 0u64..50), 1..80)) {
            let mut generator = NackGenerator::new(NackTiming::TRUNK);
            let (mut now, mut received) = (0, alloc::collections::BTreeSet::new());
            generator.packet(0, 0);
            received.insert(0);
            for (sequence, wait) in steps {
                now += wait;
                // Any other packet is a duplicate, or was already declared lost.
                if generator.missing.contains_key(&sequence) || generator.newest.is_some_and(|n| sequence > n) {
                    received.insert(sequence);
                }
                generator.packet(sequence, now);
                due(&mut generator, now);
            }
            let span = generator.newest.unwrap_or(0) + 1;
            prop_assert_eq!(received.len() as u64 + generator.missing.len() as u64 + generator.lost(), span);
        }
    }
}
