//! Parses redundant audio (RED, RFC 2198): an Opus packet preceded by copies of earlier ones.
//!
//! The format has no sequence numbers. Browsers repeat the directly preceding packets, so a block's position gives its
//! number.

use core::ops::Range;

/// Length of a redundant block's header. That of the primary block is one byte.
const HEADER_LEN: usize = 4;
/// Marks the header of a redundant block.
const FOLLOWS: u8 = 0x80;
/// Limits the packets that one payload can become.
const REDUNDANT_MAX: usize = 32;

/// One encoded packet within a RED payload.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RedBlock {
    /// The payload type of its codec.
    pub payload_type: u8,
    /// How many packets earlier it was first sent. Zero for the primary block.
    pub distance: u16,
    /// How far its RTP timestamp is behind the packet's.
    pub timestamp_offset: u32,
    /// Its bytes within the payload.
    pub data: Range<usize>,
}

fn data_len(header: &[u8]) -> usize {
    usize::from(u16::from_be_bytes([header[2], header[3]]) & 0x3ff)
}

/// The blocks of a payload, oldest first. `None` if it is malformed.
pub fn blocks(payload: &[u8]) -> Option<impl Iterator<Item = RedBlock>> {
    let mut first_bytes = payload.iter().step_by(HEADER_LEN).take(REDUNDANT_MAX + 1);
    let count = first_bytes.position(|byte| byte & FOLLOWS == 0)?;
    let headers = payload[..count * HEADER_LEN].chunks(HEADER_LEN);
    let mut at = count * HEADER_LEN + 1;
    let primary_at = at + headers.clone().map(data_len).sum::<usize>();
    if primary_at > payload.len() {
        return None;
    }
    let primary = RedBlock {
        payload_type: payload[count * HEADER_LEN],
        distance: 0,
        timestamp_offset: 0,
        data: primary_at..payload.len(),
    };
    let redundant = headers.enumerate().map(move |(index, header)| {
        let start = at;
        at += data_len(header);
        RedBlock {
            payload_type: header[0] & !FOLLOWS,
            distance: (count - index) as u16,
            timestamp_offset: u32::from(u16::from_be_bytes([header[1], header[2]]) >> 2),
            data: start..at,
        }
    });
    Some(redundant.chain([primary]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    const PAYLOAD: &[u8] = b"\xef\x1e\x00\x02\xef\x0f\x00\x01\x6faabccc";

    #[test]
    fn blocks_come_oldest_first() {
        let fields = |block: RedBlock| (block.payload_type, block.distance, block.timestamp_offset, block.data);
        let parsed: Vec<_> = blocks(PAYLOAD).unwrap().map(fields).collect();
        assert_eq!(
            parsed,
            [(111, 2, 1_920, 9..11), (111, 1, 960, 11..12), (111, 0, 0, 12..15)]
        );
    }

    #[test]
    fn truncated_and_oversized_payloads_are_rejected() {
        for length in 0..=PAYLOAD.len() {
            assert_eq!(blocks(&PAYLOAD[..length]).is_some(), length >= 12, "{length}");
        }
        let mut many = [0xef, 0, 0, 0].repeat(REDUNDANT_MAX + 1);
        many.push(0x6f);
        assert!(blocks(&many).is_none());
    }
}
