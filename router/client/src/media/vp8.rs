//! VP8 over RTP (RFC 7741): packetisation, and frame reassembly for statistics.

use bytes::{BufMut, Bytes, BytesMut};
use std::collections::BTreeMap;

/// Maximum payload size including the descriptor. It leaves room for RTP, SRTP and trunk headers within any MTU.
pub const PAYLOAD_MAX: usize = 1_100;
const DESCRIPTOR: usize = 4;
/// Maximum number of incomplete frames. Beyond it the oldest is dropped.
const PARTIAL_FRAMES_MAX: usize = 64;

/// Splits a frame into payloads, each with a descriptor that has a 15-bit PictureID. As in browsers, the sizes are
/// nearly equal, and those one byte longer come last.
pub fn packetise(frame: &Bytes, picture: u16) -> Vec<Bytes> {
    let count = frame.len().div_ceil(PAYLOAD_MAX - DESCRIPTOR);
    let mut payloads = Vec::with_capacity(count);
    let mut at = 0;
    for left in (1..=count).rev() {
        let end = at + (frame.len() - at) / left;
        let mut payload = BytesMut::with_capacity(end - at + DESCRIPTOR);
        // X bit, S bit on the first packet, partition 0.
        payload.put_u8(0x80 | if at == 0 { 0x10 } else { 0 });
        // I bit: a PictureID follows.
        payload.put_u8(0x80);
        payload.put_u16(0x8000 | (picture & 0x7fff));
        payload.extend_from_slice(&frame[at..end]);
        payloads.push(payload.freeze());
        at = end;
    }
    payloads
}

/// A parsed VP8 payload descriptor.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Descriptor {
    /// Whether this is the first packet of a frame.
    pub starts: bool,
    /// The PictureID, if present.
    pub picture: Option<u16>,
    /// Whether this is the first packet of a keyframe.
    pub keyframe: bool,
}

/// Parses a payload's descriptor. `None` if it is truncated.
pub fn descriptor(payload: &[u8]) -> Option<Descriptor> {
    let first = *payload.first()?;
    let starts = first & 0x10 != 0 && first & 0x07 == 0;
    let mut at = 1;
    let mut picture = None;
    if first & 0x80 != 0 {
        let extended = *payload.get(at)?;
        at += 1;
        if extended & 0x80 != 0 {
            let high = *payload.get(at)?;
            if high & 0x80 != 0 {
                picture = Some(u16::from(high & 0x7f) << 8 | u16::from(*payload.get(at + 1)?));
                at += 2;
            } else {
                picture = Some(u16::from(high));
                at += 1;
            }
        }
        at += usize::from(extended & 0x40 != 0) + usize::from(extended & 0x30 != 0);
    }
    let keyframe = starts && *payload.get(at)? & 1 == 0;
    Some(Descriptor {
        starts,
        picture,
        keyframe,
    })
}

#[derive(Default)]
struct PartialFrame {
    first: Option<u64>,
    last: Option<u64>,
    packets: u64,
    picture: Option<u16>,
    keyframe: bool,
}

/// A completely received frame.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CompleteFrame {
    /// The PictureID, if present.
    pub picture: Option<u16>,
    /// Whether it is a keyframe.
    pub keyframe: bool,
}

/// Detects complete frames among packets that arrive in any order.
#[derive(Default)]
pub struct Frames {
    /// Incomplete frames by RTP timestamp.
    partial: BTreeMap<u32, PartialFrame>,
    /// Sequence numbers missing below the newest.
    missing: std::collections::BTreeSet<u64>,
    newest: Option<u64>,
    lost: u64,
}

impl Frames {
    /// Records a packet. Returns its frame if that is now complete.
    pub fn packet(&mut self, sequence: u16, timestamp: u32, marker: bool, payload: &[u8]) -> Option<CompleteFrame> {
        let number = self.number(sequence)?;
        let described = descriptor(payload)?;
        let partial = self.partial.entry(timestamp).or_default();
        partial.packets += 1;
        partial.picture = partial.picture.or(described.picture);
        partial.keyframe |= described.keyframe;
        if described.starts {
            partial.first = Some(number);
        }
        if marker {
            partial.last = Some(number);
        }
        if let (Some(first), Some(last)) = (partial.first, partial.last)
            && first + partial.packets == last + 1
        {
            let partial = self.partial.remove(&timestamp)?;
            return Some(CompleteFrame {
                picture: partial.picture,
                keyframe: partial.keyframe,
            });
        }
        if self.partial.len() > PARTIAL_FRAMES_MAX {
            self.partial.pop_first();
        }
        None
    }

    /// Extends a sequence number. `None` for a duplicate.
    fn number(&mut self, sequence: u16) -> Option<u64> {
        let Some(newest) = self.newest else {
            let number = (1 << 16) + u64::from(sequence);
            self.newest = Some(number);
            return Some(number);
        };
        let ahead = sequence.wrapping_sub(newest as u16) as i16;
        let number = newest.saturating_add_signed(i64::from(ahead));
        if number > newest {
            self.missing.extend(newest + 1..number);
            self.newest = Some(number);
            while self.missing.len() > 1024 {
                self.missing.pop_first();
                self.lost += 1;
            }
            Some(number)
        } else {
            self.missing.remove(&number).then_some(number)
        }
    }

    /// Number of missing packets, including those that may still arrive.
    pub fn missing(&self) -> u64 {
        self.missing.len() as u64 + self.lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(length: usize, keyframe: bool) -> Bytes {
        let mut bytes = vec![7u8; length];
        bytes[0] = u8::from(!keyframe);
        Bytes::from(bytes)
    }

    #[test]
    fn a_frame_completes_in_any_packet_order() {
        let payloads = packetise(&frame(3_000, true), 77);
        assert_eq!(payloads.len(), 3);
        for order in [[0, 1, 2], [2, 1, 0], [1, 2, 0]] {
            let mut frames = Frames::default();
            // An earlier frame establishes the starting sequence number.
            frames.packet(9, 1, true, &packetise(&frame(10, false), 76)[0]);
            let whole: Vec<CompleteFrame> = order
                .iter()
                .filter_map(|n| frames.packet(10 + *n as u16, 2, *n == 2, &payloads[*n]))
                .collect();
            assert_eq!(
                whole,
                [CompleteFrame {
                    picture: Some(77),
                    keyframe: true
                }],
                "{order:?}"
            );
            assert_eq!(frames.missing(), 0);
        }
    }

    #[test]
    fn a_gap_counts_as_missing_until_filled_and_duplicates_are_ignored() {
        let payloads = packetise(&frame(3_000, false), 1);
        let mut frames = Frames::default();
        assert_eq!(frames.packet(65_535, 5, false, &payloads[0]), None);
        assert_eq!(frames.packet(1, 5, true, &payloads[2]), None);
        assert_eq!(frames.packet(1, 5, true, &payloads[2]), None);
        assert_eq!(frames.missing(), 1);
        assert!(frames.packet(0, 5, false, &payloads[1]).is_some());
        assert_eq!(frames.missing(), 0);
    }

    #[test]
    fn rejects_truncated_descriptors() {
        for cut in [&[][..], &[0x80], &[0x80, 0x80], &[0x80, 0x80, 0x80], &[0x10]] {
            assert_eq!(descriptor(cut), None, "{cut:?}");
        }
    }
}
