//! Forward error correction between two nodes: after a few packets of a track goes their parity, which is their XOR. Whoever
//! lacks one of them has it from the others and the parity, without asking.
//!
//! ```text
//!   p1  p2  p3  --  p5  p6 (the picture ends)  parity      p4 = p1 ^ p2 ^ p3 ^ p5 ^ p6 ^ parity
//! ```
//!
//! To ask again takes a round trip, the parity comes with the picture's end. It costs a sixth to a tenth more bytes, so a
//! child wants it only where the way is long *and* loses packets (`Need`). Two losses among the same packets are asked for, as ever.

use alloc::vec::Vec;
use core::ops::Range;

/// Packets under one parity, at most; a picture that ends after `PICTURE` of them has one of its own.
const MOST: u64 = 10;
const PICTURE: u64 = 5;
/// The same for sound, whose packets are small and come one by one.
const SOUND: u64 = 3;

/// The parity of the packets that went last.
#[derive(Clone, Debug, Default)]
pub struct Parity {
    numbers: Range<u64>,
    /// XOR of their lengths.
    length: u16,
    /// XOR of their bytes, the shorter ones filled with zeros.
    sum: Vec<u8>,
    is_complete: bool,
}

impl Parity {
    /// The packets under it.
    pub fn numbers(&self) -> Range<u64> {
        self.numbers.clone()
    }

    /// XOR of their lengths.
    pub fn length(&self) -> u16 {
        self.length
    }

    /// XOR of their bytes.
    pub fn sum(&self) -> &[u8] {
        &self.sum
    }

    /// A packet goes to the next node. Some: its group is complete, and this is what follows it. A number that doesn't follow the
    /// last one begins another group.
    pub fn add(&mut self, number: u64, packet: &[u8], is_video: bool) -> Option<&Parity> {
        if self.is_complete || number != self.numbers.end {
            self.numbers = number..number;
            (self.length, self.is_complete) = (0, false);
            self.sum.clear();
        }
        self.numbers.end += 1;
        self.length ^= packet.len() as u16;
        if packet.len() > self.sum.len() {
            self.sum.resize(packet.len(), 0);
        }
        add(&mut self.sum, packet);
        let count = self.numbers.end - self.numbers.start;
        let ends_picture = packet.get(1).is_some_and(|byte| byte & 0x80 != 0);
        self.is_complete = if is_video {
            count == MOST || (ends_picture && count >= PICTURE)
        } else {
            count == SOUND
        };
        self.is_complete.then_some(self)
    }
}

/// `sum ^= packet`, which isn't longer.
fn add(sum: &mut [u8], packet: &[u8]) {
    sum.iter_mut().zip(packet).for_each(|(sum, byte)| *sum ^= byte);
}

/// The one packet of `numbers` that isn't `held`, and its number. None: all are, or more than one isn't, or this is no parity of
/// theirs.
pub fn mend<P: AsRef<[u8]>>(
    numbers: Range<u64>,
    length: u16,
    sum: &[u8],
    held: impl Fn(u64) -> Option<P>,
) -> Option<(u64, Vec<u8>)> {
    let mut missing = numbers.clone().filter(|number| held(*number).is_none());
    let (lost, None) = (missing.next()?, missing.next()) else {
        return None;
    };
    let (mut packet, mut length) = (sum.to_vec(), length);
    for other in numbers.filter(|number| *number != lost).filter_map(held) {
        let other = other.as_ref();
        if other.len() > packet.len() {
            return None;
        }
        length ^= other.len() as u16;
        add(&mut packet, other);
    }
    let padding = packet.get(usize::from(length)..)?;
    if padding.iter().any(|byte| *byte != 0) {
        return None;
    }
    packet.truncate(usize::from(length));
    Some((lost, packet))
}

/// A round trip from which on asking again takes too long, ms.
const LONG: u64 = 100;
/// Of a million datagrams so many are lost: it begins to pay; and it pays no more.
const BAD_PPM: u64 = 10_000;
const GOOD_PPM: u64 = 2_000;
/// Datagrams that a share is made of, at least.
const SAMPLE: u64 = 500;

/// Whether a way is so long and so bad that parities pay.
#[derive(Clone, Debug, Default)]
pub struct Need {
    /// Of the way's datagrams, at the last share: how many were sent, how many came.
    sent: u64,
    came: u64,
    is_bad: bool,
}

impl Need {
    /// A look at the way: how many datagrams were `sent` by it since it is there, how many of them `came`, and its `round_trip` in ms.
    pub fn look(&mut self, sent: u64, came: u64, round_trip: u64) -> bool {
        let of = sent.saturating_sub(self.sent);
        if of >= SAMPLE {
            let lost = of.saturating_sub(came.saturating_sub(self.came));
            let bound = if self.is_bad { GOOD_PPM } else { BAD_PPM };
            self.is_bad = lost * 1_000_000 >= bound * of;
            (self.sent, self.came) = (sent, came);
        }
        self.is_bad && round_trip >= LONG
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::expect_used)]
    use super::*;
    use alloc::vec;
    use proptest::prelude::*;

    /// A packet whose second byte says whether a picture ends with it.
    fn packet(length: usize, ends: bool) -> Vec<u8> {
        let mut packet = vec![7; length.max(2)];
        packet[1] = if ends { 0x80 } else { 0 };
        packet
    }

    /// Numbers under each parity, of packets from 1 on; `true`: a picture ends.
    #[track_caller]
    fn check(is_video: bool, ends: &[bool], expected: &[Range<u64>]) {
        let mut parity = Parity::default();
        let groups: Vec<_> = (1..)
            .zip(ends)
            .filter_map(|(number, ends)| Some(parity.add(number, &packet(9, *ends), is_video)?.numbers()))
            .collect();
        assert_eq!(groups, expected);
    }

    #[test]
    fn a_parity_follows_a_picture_or_ten_packets_or_three_of_sound() {
        let picture = [false, false, false, false, false, true];
        check(true, &[picture, picture].concat(), &[1..7, 7..13]);
        check(true, &[false; 21], &[1..11, 11..21]);
        check(true, &[true; 10], &[1..6, 6..11]);
        check(false, &[false; 7], &[1..4, 4..7]);
    }

    #[test]
    fn what_is_not_sent_on_is_under_no_parity() {
        let mut parity = Parity::default();
        for number in [1, 2, 5, 6] {
            assert!(parity.add(number, &[1], false).is_none(), "{number}");
        }
        assert_eq!(parity.add(7, &[1], false).map(Parity::numbers), Some(5..8));
    }

    #[test]
    fn a_parity_of_something_else_mends_nothing() {
        let held = |number| (number != 2).then(|| vec![number as u8; 4]);
        assert_eq!(mend(1..4, 4, &[0, 0, 0, 0], held), Some((2, vec![1 ^ 3; 4])));
        for (why, length, sum) in [
            ("too short", 4, vec![0; 3]),
            ("longer than it is", 9, vec![0; 4]),
            ("more than it says", 2, vec![9; 4]),
        ] {
            assert_eq!(mend(1..4, length, &sum, held), None, "{why}");
        }
        assert_eq!(mend(1..4, 4, &[0; 4], |_| Some([0; 4])), None, "nothing is missing");
        assert_eq!(mend(1..4, 4, &[0; 4], |_| None::<[u8; 4]>), None, "all are");
    }

    /// What is asked for at each look: (sent, came, round trip).
    #[test]
    fn it_is_wanted_where_the_way_is_long_and_bad_until_it_is_good() {
        let mut need = Need::default();
        for (sent, came, round_trip, wanted) in [
            (499, 100, 200, false),
            (1_000, 990, 99, false),
            (1_400, 1_300, 100, true),
            (2_000, 1_988, 100, true),
            (3_000, 2_987, 100, false),
            (4_000, 3_978, 100, false),
            (5_000, 4_968, 100, true),
        ] {
            assert_eq!(need.look(sent, came, round_trip), wanted, "{sent}");
        }
    }

    proptest! {
        #[test]
        fn any_one_packet_comes_back(
            packets in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..40), 3),
            lost in 0usize..3,
        ) {
            let mut parity = Parity::default();
            let whole = (0u64..).zip(&packets).filter_map(|(n, packet)| parity.add(n, packet, false).cloned()).last();
            let whole = whole.expect("three of sound");
            let held = |n: u64| (n != lost as u64).then(|| &packets[n as usize]);
            let mended = mend(whole.numbers(), whole.length(), whole.sum(), held);
            prop_assert_eq!(mended, Some((lost as u64, packets[lost].clone())));
        }
    }
}
