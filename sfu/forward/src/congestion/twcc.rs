//! Parser for transport-wide congestion control (TWCC) feedback, draft-holmer-rmcat-transport-wide-cc-extensions-01.
//!
//! ```text
//!   base sequence u16 | status count u16 | reference time u24 (64 ms) | feedback count u8 | chunks u16... | deltas...
//!
//!   chunk   0 | symbol, 2 bits | length, 13 bits     run length
//!           1 0 | 14 symbols of 1 bit                status vector: received or not
//!           1 1 | 7 symbols of 2 bits                0: not received; 1: small delta; 2: large or negative delta
//! ```
//!
//! A delta takes one or two bytes and gives the time since the previous received packet, in units of 250 µs.

use alloc::vec::Vec;

/// Most packets accepted in one feedback message: over a second of the highest-bitrate stream.
const PACKETS_MAX: usize = 4_096;
/// Period after which the reference time wraps.
pub const REFERENCE_PERIOD_US: i64 = (1 << 24) * 64_000;

/// Arrival times of consecutive packets, as reported by the receiver.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TwccFeedback {
    /// Transport-wide sequence number of the first packet.
    pub first: u16,
    /// Arrival times (µs on the receiver's clock, modulo [`REFERENCE_PERIOD_US`]), or `None` if not received.
    pub arrivals: Vec<Option<i64>>,
}

/// The status symbols of one chunk.
fn symbols(chunk: [u8; 2]) -> impl ExactSizeIterator<Item = u16> {
    let chunk = u16::from_be_bytes(chunk);
    let count = match chunk >> 14 {
        0 | 1 => chunk & 0x1fff,
        2 => 14,
        _ => 7,
    };
    (0..count).map(move |index| match chunk >> 14 {
        0 | 1 => chunk >> 13,
        2 => (chunk >> (13 - index)) & 1,
        _ => (chunk >> (12 - 2 * index)) & 3,
    })
}

/// Splits `bytes` into the chunks that describe `count` packets and the deltas after them.
fn split_chunks(bytes: &[u8], count: usize) -> Option<(&[[u8; 2]], &[u8])> {
    let (chunks, _) = bytes.as_chunks::<2>();
    let (mut used, mut described) = (0, 0);
    while described < count {
        let length = symbols(*chunks.get(used)?).len();
        if length == 0 {
            return None;
        }
        (used, described) = (used + 1, described + length);
    }
    Some((&chunks[..used], &bytes[2 * used..]))
}

impl TwccFeedback {
    /// Replaces the contents with those of an RTCP packet's body after the two SSRCs, reusing the allocation. Returns
    /// false if the body is malformed or truncated, and the contents must then be ignored.
    pub fn parse(&mut self, body: &[u8]) -> bool {
        self.arrivals.clear();
        self.read(body).is_some()
    }

    fn read(&mut self, body: &[u8]) -> Option<()> {
        let (head, rest) = body.split_first_chunk::<8>()?;
        self.first = u16::from_be_bytes([head[0], head[1]]);
        let count = usize::from(u16::from_be_bytes([head[2], head[3]]));
        if count > PACKETS_MAX {
            return None;
        }
        let reference = u32::from_be_bytes([0, head[4], head[5], head[6]]);
        let mut at = i64::from(reference) * 64_000;
        let (chunks, mut rest) = split_chunks(rest, count)?;
        // The last chunk may carry padding symbols.
        for symbol in chunks.iter().copied().flat_map(symbols).take(count) {
            let delta = match symbol {
                0 => {
                    self.arrivals.push(None);
                    continue;
                }
                1 => {
                    let (delta, after) = rest.split_first()?;
                    rest = after;
                    i64::from(*delta)
                }
                2 => {
                    let (delta, after) = rest.split_first_chunk::<2>()?;
                    rest = after;
                    i64::from(i16::from_be_bytes(*delta))
                }
                _ => return None,
            };
            at += delta * 250;
            self.arrivals.push(Some(at));
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;
    use proptest::prelude::*;

    /// Parses into a value that holds earlier feedback.
    fn parse(body: &[u8]) -> Option<TwccFeedback> {
        let mut feedback = TwccFeedback {
            first: 1,
            arrivals: vec![Some(2), None],
        };
        feedback.parse(body).then_some(feedback)
    }

    #[track_caller]
    fn check(chunks_and_deltas: &[u8], count: u16, expect: Option<Vec<Option<i64>>>) {
        let mut body = vec![0, 7];
        body.extend_from_slice(&count.to_be_bytes());
        body.extend_from_slice(&[0, 0, 1, 9]);
        body.extend_from_slice(chunks_and_deltas);
        let parsed = parse(&body);
        assert_eq!(
            parsed.map(|f| (f.first, f.arrivals)),
            expect.map(|arrivals| (7, arrivals))
        );
    }

    #[test]
    fn arrivals_by_chunk() {
        let at = |delta: i64| Some(64_000 + delta * 250);
        // A run of three small deltas.
        check(&[0x20, 3, 4, 0, 1], 3, Some(vec![at(4), at(4), at(5)]));
        // A run of lost packets.
        check(&[0x00, 2], 2, Some(vec![None, None]));
        // One-bit symbols: received, lost, received, then padding.
        check(&[0xa8, 0, 4, 6], 3, Some(vec![at(4), None, at(10)]));
        // Two-bit symbols: small delta, lost, large delta, negative delta.
        check(
            &[0xd2, 0x80, 4, 1, 0, 0xff, 0xff],
            4,
            Some(vec![at(4), None, at(260), at(259)]),
        );
        check(&[], 0, Some(vec![]));
    }

    #[test]
    fn rejects_truncated_and_malformed_feedback() {
        check(&[0x20, 3, 4, 0], 3, None);
        check(&[0x20, 0, 4], 1, None);
        check(&[0x20], 1, None);
        check(&[0xf0, 0, 4], 1, None);
        check(&[0x1f, 0xff, 0x1f, 0xff], 8_000, None);
        assert_eq!(parse(&[0, 1, 0, 0, 0, 0, 1]), None);
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(body in proptest::collection::vec(any::<u8>(), 0..80)) {
            if let Some(parsed) = parse(&body) {
                prop_assert_eq!(parsed.arrivals.len(), usize::from(u16::from_be_bytes([body[2], body[3]])));
            }
        }
    }
}
