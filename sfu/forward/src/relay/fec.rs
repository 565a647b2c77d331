//! XOR forward error correction (FEC) on a trunk. A parity packet follows each small group of packets, and lets the
//! receiver recover any single loss in the group without a NACK.
//!
//! ```text
//!   p1  p2  p3  --  p5  p6 (end of frame)  parity      p4 = p1 ^ p2 ^ p3 ^ p5 ^ p6 ^ parity
//! ```
//!
//! A retransmission takes an RTT, whereas the parity arrives with the end of the frame. FEC adds 10 to 17% of overhead,
//! so a child enables it only on a path with both high RTT and loss ([`FecPolicy`]). Two losses in one group fall back to
//! NACK.

use alloc::vec::Vec;
use core::ops::Range;

/// A video group ends at `VIDEO_GROUP_MAX` packets, or at the end of a frame once it has `VIDEO_GROUP_MIN`.
const VIDEO_GROUP_MAX: u64 = 10;
const VIDEO_GROUP_MIN: u64 = 5;
/// Audio groups are short, because audio packets arrive one at a time.
const AUDIO_GROUP: u64 = 3;

/// FEC encoder: accumulates the parity of the current group of packets.
#[derive(Clone, Debug, Default)]
pub struct FecEncoder {
    numbers: Range<u64>,
    /// XOR of the packets' lengths.
    length: u16,
    /// XOR of the packets' bytes, with shorter packets zero-padded.
    sum: Vec<u8>,
    is_complete: bool,
}

impl FecEncoder {
    /// Sequence numbers of the protected packets.
    pub fn numbers(&self) -> Range<u64> {
        self.numbers.clone()
    }

    /// XOR of the packets' lengths.
    pub fn length(&self) -> u16 {
        self.length
    }

    /// XOR of the packets' bytes.
    pub fn sum(&self) -> &[u8] {
        &self.sum
    }

    /// Adds an outgoing packet, and returns the parity to send after it if it completes the group. A gap in the
    /// sequence numbers starts a new group.
    pub fn add(&mut self, number: u64, packet: &[u8], is_video: bool) -> Option<&FecEncoder> {
        let end = number.checked_add(1)?;
        if self.is_complete || number != self.numbers.end {
            self.numbers = number..number;
            (self.length, self.is_complete) = (0, false);
            self.sum.clear();
        }
        self.numbers.end = end;
        self.length ^= packet.len() as u16;
        if packet.len() > self.sum.len() {
            self.sum.resize(packet.len(), 0);
        }
        xor_into(&mut self.sum, packet);
        let count = self.numbers.end - self.numbers.start;
        let ends_frame = packet.get(1).is_some_and(|byte| byte & 0x80 != 0);
        self.is_complete = if is_video {
            count == VIDEO_GROUP_MAX || (ends_frame && count >= VIDEO_GROUP_MIN)
        } else {
            count == AUDIO_GROUP
        };
        self.is_complete.then_some(self)
    }
}

/// `sum ^= packet`. `packet` must not be longer than `sum`.
fn xor_into(sum: &mut [u8], packet: &[u8]) {
    sum.iter_mut().zip(packet).for_each(|(sum, byte)| *sum ^= byte);
}

/// Recovers the one packet in `numbers` that `received` does not return, with its sequence number. `None` if no packet
/// or more than one is missing, or if the parity does not match the packets.
pub fn recover<P: AsRef<[u8]>>(
    numbers: Range<u64>,
    length: u16,
    sum: &[u8],
    received: impl Fn(u64) -> Option<P>,
) -> Option<(u64, Vec<u8>)> {
    let mut missing = numbers.clone().filter(|number| received(*number).is_none());
    let (lost, None) = (missing.next()?, missing.next()) else {
        return None;
    };
    let (mut packet, mut length) = (sum.to_vec(), length);
    for other in numbers.filter(|number| *number != lost).filter_map(received) {
        let other = other.as_ref();
        if other.len() > packet.len() {
            return None;
        }
        length ^= other.len() as u16;
        xor_into(&mut packet, other);
    }
    let padding = packet.get(usize::from(length)..)?;
    if padding.iter().any(|byte| *byte != 0) {
        return None;
    }
    packet.truncate(usize::from(length));
    Some((lost, packet))
}

/// RTT from which retransmission is too slow.
const HIGH_RTT_MS: u64 = 100;
/// Loss rates at which FEC turns on and off again (hysteresis).
const ENABLE_LOSS_PPM: u64 = 10_000;
const DISABLE_LOSS_PPM: u64 = 2_000;
/// Minimum number of datagrams in one loss-rate sample.
const SAMPLE_MIN: u64 = 500;

/// Decides from a path's loss rate and RTT whether to enable FEC.
#[derive(Clone, Debug, Default)]
pub struct FecPolicy {
    /// Cumulative datagram counts at the last sample.
    sent: u64,
    received: u64,
    is_lossy: bool,
}

impl FecPolicy {
    /// Takes the path's cumulative datagram counts and current RTT, and returns whether FEC should be on.
    pub fn update(&mut self, sent: u64, received: u64, rtt_ms: u64) -> bool {
        let sampled = sent.saturating_sub(self.sent);
        if sampled >= SAMPLE_MIN {
            let lost = sampled.saturating_sub(received.saturating_sub(self.received));
            let threshold = if self.is_lossy {
                DISABLE_LOSS_PPM
            } else {
                ENABLE_LOSS_PPM
            };
            // `sent` is the peer's datagram counter, so it can have any value.
            self.is_lossy = u128::from(lost) * 1_000_000 >= u128::from(threshold) * u128::from(sampled);
            (self.sent, self.received) = (sent, received);
        }
        self.is_lossy && rtt_ms >= HIGH_RTT_MS
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;
    use proptest::prelude::*;

    /// A packet whose RTP marker bit is `ends`.
    fn packet(length: usize, ends: bool) -> Vec<u8> {
        let mut packet = vec![7; length.max(2)];
        packet[1] = if ends { 0x80 } else { 0 };
        packet
    }

    /// Checks the groups formed from packets numbered from 1. `ends` gives each packet's marker bit.
    #[track_caller]
    fn check(is_video: bool, ends: &[bool], expected: &[Range<u64>]) {
        let mut parity = FecEncoder::default();
        let groups: Vec<_> = (1..)
            .zip(ends)
            .filter_map(|(number, ends)| Some(parity.add(number, &packet(9, *ends), is_video)?.numbers()))
            .collect();
        assert_eq!(groups, expected);
    }

    #[test]
    fn a_group_ends_with_a_frame_or_ten_video_or_three_audio_packets() {
        let frame = [false, false, false, false, false, true];
        check(true, &[frame, frame].concat(), &[1..7, 7..13]);
        check(true, &[false; 21], &[1..11, 11..21]);
        check(true, &[true; 10], &[1..6, 6..11]);
        check(false, &[false; 7], &[1..4, 4..7]);
    }

    #[test]
    fn a_sequence_gap_starts_a_new_group() {
        let mut parity = FecEncoder::default();
        for number in [1, 2, 5, 6] {
            assert!(parity.add(number, &[1], false).is_none(), "{number}");
        }
        assert_eq!(parity.add(7, &[1], false).map(FecEncoder::numbers), Some(5..8));
    }

    #[test]
    fn mismatched_parity_recovers_nothing() {
        let received = |number| (number != 2).then(|| vec![number as u8; 4]);
        assert_eq!(recover(1..4, 4, &[0, 0, 0, 0], received), Some((2, vec![1 ^ 3; 4])));
        for (case, length, sum) in [
            ("too short", 4, vec![0; 3]),
            ("length exceeds the parity", 9, vec![0; 4]),
            ("data beyond the length", 2, vec![9; 4]),
        ] {
            assert_eq!(recover(1..4, length, &sum, received), None, "{case}");
        }
        assert_eq!(recover(1..4, 4, &[0; 4], |_| Some([0; 4])), None, "nothing is missing");
        assert_eq!(recover(1..4, 4, &[0; 4], |_| None::<[u8; 4]>), None, "all are missing");
    }

    /// Each row is (sent, received, RTT, FEC enabled).
    #[test]
    fn enables_fec_on_a_slow_lossy_path_with_hysteresis() {
        let mut policy = FecPolicy::default();
        for (sent, received, rtt_ms, enabled) in [
            (499, 100, 200, false),
            (1_000, 990, 99, false),
            (1_400, 1_300, 100, true),
            (2_000, 1_988, 100, true),
            (3_000, 2_987, 100, false),
            (4_000, 3_978, 100, false),
            (5_000, 4_968, 100, true),
        ] {
            assert_eq!(policy.update(sent, received, rtt_ms), enabled, "{sent}");
        }
    }

    proptest! {
        #[test]
        fn recovers_any_single_loss(
            packets in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..40), 3),
            lost in 0usize..3,
        ) {
            let mut parity = FecEncoder::default();
            let complete = (0u64..).zip(&packets).filter_map(|(n, packet)| parity.add(n, packet, false).cloned()).last();
            let complete = complete.expect("three audio packets form a group");
            let received = |n: u64| (n != lost as u64).then(|| &packets[n as usize]);
            let recovered = recover(complete.numbers(), complete.length(), complete.sum(), received);
            prop_assert_eq!(recovered, Some((lost as u64, packets[lost].clone())));
        }
    }
}
