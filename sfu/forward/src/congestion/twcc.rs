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
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TwccFeedback {
    /// Transport-wide sequence number of the first packet.
    pub first: u16,
    /// Arrival times (µs on the receiver's clock, modulo [`REFERENCE_PERIOD_US`]), or `None` if not received.
    pub arrivals: Vec<Option<i64>>,
}

fn symbols(chunks: &mut &[u8], count: usize) -> Option<Vec<u8>> {
    let mut symbols = Vec::with_capacity(count);
    while symbols.len() < count {
        let (chunk, rest) = chunks.split_first_chunk::<2>()?;
        *chunks = rest;
        let chunk = u16::from_be_bytes(*chunk);
        let symbol = |shift: u32, bits: u16| ((chunk >> shift) & bits) as u8;
        match chunk >> 14 {
            0 | 1 => {
                let run = usize::from(chunk & 0x1fff).min(count - symbols.len());
                if run == 0 {
                    return None;
                }
                symbols.resize(symbols.len() + run, symbol(13, 3));
            }
            2 => symbols.extend((0..14).rev().map(|shift| symbol(shift, 1))),
            _ => symbols.extend((0..7).rev().map(|at| symbol(at * 2, 3))),
        }
    }
    // The last chunk may carry padding symbols.
    symbols.truncate(count);
    Some(symbols)
}

impl TwccFeedback {
    /// Parses the RTCP packet's body after the two SSRCs. `None` if it is malformed or truncated.
    pub fn parse(body: &[u8]) -> Option<TwccFeedback> {
        let (head, mut rest) = body.split_first_chunk::<8>()?;
        let first = u16::from_be_bytes([head[0], head[1]]);
        let count = usize::from(u16::from_be_bytes([head[2], head[3]]));
        if count > PACKETS_MAX {
            return None;
        }
        let reference = u32::from_be_bytes([0, head[4], head[5], head[6]]);
        let mut at = i64::from(reference) * 64_000;
        let mut arrivals = Vec::with_capacity(count);
        for symbol in symbols(&mut rest, count)? {
            let delta = match symbol {
                0 => {
                    arrivals.push(None);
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
            arrivals.push(Some(at));
        }
        Some(TwccFeedback { first, arrivals })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;
    use proptest::prelude::*;

    #[track_caller]
    fn check(chunks_and_deltas: &[u8], count: u16, expect: Option<Vec<Option<i64>>>) {
        let mut body = vec![0, 7];
        body.extend_from_slice(&count.to_be_bytes());
        body.extend_from_slice(&[0, 0, 1, 9]);
        body.extend_from_slice(chunks_and_deltas);
        let parsed = TwccFeedback::parse(&body);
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
        assert_eq!(TwccFeedback::parse(&[0, 1, 0, 0, 0, 0, 1]), None);
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(body in proptest::collection::vec(any::<u8>(), 0..80)) {
            if let Some(parsed) = TwccFeedback::parse(&body) {
                prop_assert_eq!(parsed.arrivals.len(), usize::from(u16::from_be_bytes([body[2], body[3]])));
            }
        }
    }
}
