//! RTP headers (RFC 3550) and header extensions (RFC 8285): zero-copy parsing, and rewriting into the caller's buffer.
//!
//! Each subscriber negotiates its own payload types, SSRCs and extension ids, so forwarding writes a new header in
//! front of the unchanged payload. Unmapped extensions are dropped, because a receiver would discard or misread an id
//! that it never negotiated.

use alloc::vec::Vec;
use core::ops::Range;

/// Length of the fixed RTP header.
pub const FIXED_HEADER_LEN: usize = 12;

/// Packets with at least `PAD_MIN_PAYLOAD` bytes of payload are padded to a multiple of `PAD_MULTIPLE` bytes.
///
/// Browsers split a frame into packets whose sizes differ by one byte, the larger ones last, and UDP GSO can only batch
/// packets of equal size. The padding depends on the packet's length alone: a packet that is sent twice must be
/// byte-identical, or SRTP would reuse its keystream on different plaintext.
const PAD_MIN_PAYLOAD: usize = 400;
const PAD_MULTIPLE: usize = 8;

/// The maximum playout delay, which leaves the receiver free to adapt. A tight one would override its lip sync, and up
/// to 500 ms with a minimum of 0 makes libwebrtc render frames as they arrive.
const PLAYOUT_DELAY_MAX_MS: u16 = 10_000;

/// The input is not a valid RTP packet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MalformedPacket;

/// A parsed RTP header. Its ranges index the packet it was parsed from.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Header {
    /// Marks the last packet of a video frame, or the first of an audio talkspurt.
    pub marker: bool,
    /// Payload type.
    pub payload_type: u8,
    /// Sequence number.
    pub sequence: u16,
    /// Timestamp in the codec's clock.
    pub timestamp: u32,
    /// Synchronization source.
    pub ssrc: u32,
    /// Extension profile (0xBEDE: one-byte form, 0x1000: two-byte form) and the range of its elements.
    pub extension: Option<(u16, Range<usize>)>,
    /// Range of the payload, without padding.
    pub payload: Range<usize>,
}

fn u16_at(raw: &[u8], at: usize) -> Result<u16, MalformedPacket> {
    let bytes = raw.get(at..at + 2).ok_or(MalformedPacket)?;
    Ok(u16::from_be_bytes([bytes[0], bytes[1]]))
}

fn u32_at(raw: &[u8], at: usize) -> Result<u32, MalformedPacket> {
    let bytes = raw.get(at..at + 4).ok_or(MalformedPacket)?;
    Ok(u32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]))
}

impl Header {
    /// Parses a header. Never panics, and the returned ranges are always in bounds.
    pub fn parse(raw: &[u8]) -> Result<Header, MalformedPacket> {
        let (first, second) = match raw {
            [first, second, ..] if first >> 6 == 2 => (*first, *second),
            _ => return Err(MalformedPacket),
        };
        let mut at = FIXED_HEADER_LEN + usize::from(first & 0x0f) * 4;
        let mut extension = None;
        if first & 0x10 != 0 {
            let profile = u16_at(raw, at)?;
            let length = usize::from(u16_at(raw, at + 2)?) * 4;
            extension = Some((profile, at + 4..at + 4 + length));
            at += 4 + length;
        }
        let padding = if first & 0x20 != 0 {
            usize::from(*raw.last().ok_or(MalformedPacket)?)
        } else {
            0
        };
        let end = raw.len().checked_sub(padding).ok_or(MalformedPacket)?;
        if end < at || (first & 0x20 != 0 && padding == 0) {
            return Err(MalformedPacket);
        }
        Ok(Header {
            marker: second & 0x80 != 0,
            payload_type: second & 0x7f,
            sequence: u16_at(raw, 2)?,
            timestamp: u32_at(raw, 4)?,
            ssrc: u32_at(raw, 8)?,
            extension,
            payload: at..end,
        })
    }

    /// Iterates over the extension elements as (id, data), stopping at the first truncated one.
    pub fn elements<'a>(&self, raw: &'a [u8]) -> ExtensionElements<'a> {
        match &self.extension {
            Some((profile, range)) => ExtensionElements {
                two_byte: profile & 0xfff0 == 0x1000,
                rest: match profile {
                    0xbede | 0x1000..=0x100f => raw.get(range.clone()).unwrap_or(&[]),
                    _ => &[],
                },
            },
            None => ExtensionElements {
                two_byte: false,
                rest: &[],
            },
        }
    }
}

/// Iterator over extension elements.
pub struct ExtensionElements<'a> {
    two_byte: bool,
    rest: &'a [u8],
}

impl<'a> Iterator for ExtensionElements<'a> {
    type Item = (u8, &'a [u8]);

    fn next(&mut self) -> Option<(u8, &'a [u8])> {
        loop {
            let (&first, rest) = self.rest.split_first()?;
            if first == 0 {
                // One byte of padding.
                self.rest = rest;
                continue;
            }
            let (id, length, rest) = if self.two_byte {
                let (&length, rest) = rest.split_first()?;
                (first, usize::from(length), rest)
            } else if first >> 4 == 15 {
                return None;
            } else {
                (first >> 4, usize::from(first & 0x0f) + 1, rest)
            };
            if rest.len() < length {
                self.rest = &[];
                return None;
            }
            let (data, rest) = rest.split_at(length);
            self.rest = rest;
            return Some((id, data));
        }
    }
}

/// Maps the publisher's header extension ids to a subscriber's. Unmapped extensions are dropped.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ExtensionMap {
    to: [u8; 16],
}

impl ExtensionMap {
    /// Drops every extension.
    pub const NONE: ExtensionMap = ExtensionMap { to: [0; 16] };

    /// Forwards extension `from` as `to`. Does nothing unless both ids are in 1..=14.
    pub fn map(mut self, from: u8, to: u8) -> ExtensionMap {
        if (1..=14).contains(&from) && (1..=14).contains(&to) {
            self.to[usize::from(from)] = to;
        }
        self
    }

    fn target(&self, id: u8) -> u8 {
        self.to.get(usize::from(id)).copied().unwrap_or(0)
    }
}

/// The header fields that replace the publisher's for one subscriber.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HeaderRewrite {
    /// Outgoing payload type.
    pub payload_type: u8,
    /// Outgoing sequence number.
    pub sequence: u16,
    /// Outgoing timestamp.
    pub timestamp: u32,
    /// Outgoing SSRC.
    pub ssrc: u32,
    /// TWCC extension id (1..=14) and transport-wide sequence number, if the subscriber negotiated TWCC.
    pub twcc: Option<(u8, u16)>,
    /// The playout delay to signal, if any.
    pub playout_delay: Option<PlayoutDelay>,
}

/// libwebrtc's `playout-delay` header extension: a minimum and a maximum, each 12 bits in units of 10 ms.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PlayoutDelay {
    /// Extension id (1..=14).
    pub id: u8,
    /// The least time for which the receiver should buffer a frame.
    pub min_ms: u16,
}

fn write_fixed_header(header: &Header, rewritten: HeaderRewrite, out: &mut Vec<u8>) {
    out.push(0x80);
    out.push((u8::from(header.marker) << 7) | (rewritten.payload_type & 0x7f));
    out.extend_from_slice(&rewritten.sequence.to_be_bytes());
    out.extend_from_slice(&rewritten.timestamp.to_be_bytes());
    out.extend_from_slice(&rewritten.ssrc.to_be_bytes());
}

/// Appends the TWCC and playout delay elements, if any, to the extension block at `start`.
fn write_own_elements(rewritten: HeaderRewrite, start: usize, out: &mut Vec<u8>) {
    if let Some((id @ 1..=14, number)) = rewritten.twcc {
        begin_extension(start, out);
        out.push((id << 4) | 1);
        out.extend_from_slice(&number.to_be_bytes());
    }
    if let Some(PlayoutDelay {
        id: id @ 1..=14,
        min_ms,
    }) = rewritten.playout_delay
    {
        let min = u32::from(min_ms.min(PLAYOUT_DELAY_MAX_MS) / 10);
        let max = u32::from(PLAYOUT_DELAY_MAX_MS / 10);
        begin_extension(start, out);
        out.push((id << 4) | 2);
        out.extend_from_slice(&((min << 12) | max).to_be_bytes()[1..]);
    }
}

fn begin_extension(start: usize, out: &mut Vec<u8>) {
    if out.len() == start {
        out.extend_from_slice(&[0xbe, 0xde, 0, 0]);
    }
}

/// If there is an extension block at `start`, pads it, fills in its length and sets the X bit of the header at `begin`.
fn end_extension(begin: usize, start: usize, out: &mut Vec<u8>) {
    if out.len() == start {
        return;
    }
    while !(out.len() - start).is_multiple_of(4) {
        out.push(0);
    }
    let words = ((out.len() - start) / 4 - 1) as u16;
    out[start + 2..start + 4].copy_from_slice(&words.to_be_bytes());
    out[begin] |= 0x10;
}

/// Appends the packet in RTX format (RFC 4588) and returns the header length. `rewritten` holds the RTX stream's header
/// fields, and `original` is the sequence number of the first transmission.
pub fn rewrite_rtx(raw: &[u8], header: &Header, rewritten: HeaderRewrite, original: u16, out: &mut Vec<u8>) -> usize {
    let begin = out.len();
    write_fixed_header(header, rewritten, out);
    let start = out.len();
    write_own_elements(rewritten, start, out);
    end_extension(begin, start, out);
    let length = out.len() - begin;
    out.extend_from_slice(&original.to_be_bytes());
    out.extend_from_slice(raw.get(header.payload.clone()).unwrap_or(&[]));
    length
}

/// The most padding that one packet can carry.
pub const PADDING_MAX: u8 = 255;

/// Turns the header at `begin`, which ends `out`, into a padding-only packet.
pub fn append_padding(begin: usize, out: &mut Vec<u8>) {
    out.resize(out.len() + usize::from(PADDING_MAX) - 1, 0);
    out.push(PADDING_MAX);
    out[begin] |= 0x20;
}

/// Pads the packet at `begin` to a multiple of `PAD_MULTIPLE`.
fn pad(begin: usize, out: &mut Vec<u8>) {
    let end = begin + (out.len() - begin).next_multiple_of(PAD_MULTIPLE);
    let padding = end - out.len();
    if padding > 0 {
        out.resize(end - 1, 0);
        out.push(padding as u8);
        out[begin] |= 0x20;
    }
}

/// Appends the packet to `out` with a rewritten header and the mapped extensions, and returns the header length. CSRCs
/// and the publisher's padding are dropped.
pub fn rewrite(
    raw: &[u8],
    header: &Header,
    rewritten: HeaderRewrite,
    extensions: &ExtensionMap,
    out: &mut Vec<u8>,
) -> usize {
    let begin = out.len();
    write_fixed_header(header, rewritten, out);
    let start = out.len();
    if *extensions != ExtensionMap::NONE {
        for (id, data) in header.elements(raw) {
            let target = extensions.target(id);
            // The one-byte form holds 1 to 16 bytes, so empty and longer elements are dropped too.
            if target != 0 && (1..=16).contains(&data.len()) {
                begin_extension(start, out);
                out.push((target << 4) | (data.len() as u8 - 1));
                out.extend_from_slice(data);
            }
        }
    }
    write_own_elements(rewritten, start, out);
    end_extension(begin, start, out);
    let length = out.len() - begin;
    let payload = raw.get(header.payload.clone()).unwrap_or(&[]);
    out.extend_from_slice(payload);
    if payload.len() >= PAD_MIN_PAYLOAD {
        pad(begin, out);
    }
    length
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;
    use proptest::prelude::*;

    fn packet(extension: &[u8], payload: &[u8]) -> Vec<u8> {
        let mut raw = vec![0x80, 0x80 | 96, 0, 7, 0, 0, 0, 9, 0, 0, 0, 1];
        if !extension.is_empty() {
            raw[0] |= 0x10;
            raw.extend_from_slice(extension);
        }
        raw.extend_from_slice(payload);
        raw
    }

    const REWRITTEN: HeaderRewrite = HeaderRewrite {
        payload_type: 102,
        sequence: 65_535,
        timestamp: 4,
        ssrc: 5,
        twcc: None,
        playout_delay: None,
    };

    #[test]
    fn parses_the_fixed_header() {
        let raw = packet(&[], b"abc");
        let header = Header::parse(&raw).unwrap();
        assert_eq!((header.marker, header.payload_type, header.sequence), (true, 96, 7));
        assert_eq!((header.timestamp, header.ssrc, header.payload), (9, 1, 12..15));
    }

    #[test]
    fn drops_unmapped_extensions_and_renumbers_mapped_ones() {
        // Ids 3 (two bytes) and 4 (one byte), padded to two words.
        let raw = packet(&[0xbe, 0xde, 0, 2, 0x31, 1, 2, 0x40, 9, 0, 0, 0], b"xyz");
        let header = Header::parse(&raw).unwrap();
        let mut out = Vec::new();
        rewrite(&raw, &header, REWRITTEN, &ExtensionMap::NONE.map(4, 7), &mut out);
        let parsed = Header::parse(&out).unwrap();
        assert_eq!(parsed.elements(&out).collect::<Vec<_>>(), vec![(7, &[9u8][..])]);
        assert_eq!(&out[parsed.payload], b"xyz");
        let before = out.clone();
        let length = rewrite(&raw, &header, REWRITTEN, &ExtensionMap::NONE, &mut out);
        assert_eq!(
            (length, out.len()),
            (FIXED_HEADER_LEN, before.len() + FIXED_HEADER_LEN + 3)
        );
        assert!(out.starts_with(&before), "earlier output is preserved");
    }

    #[test]
    fn rtx_payload_starts_with_the_original_sequence_number() {
        let raw = packet(&[0xbe, 0xde, 0, 1, 0x40, 9, 0, 0], b"xyz");
        let header = Header::parse(&raw).unwrap();
        let mut out = b"before".to_vec();
        assert_eq!(
            rewrite_rtx(&raw, &header, REWRITTEN, 0x0102, &mut out),
            FIXED_HEADER_LEN
        );
        let parsed = Header::parse(&out[6..]).unwrap();
        assert_eq!((parsed.ssrc, parsed.payload_type, parsed.sequence), (5, 102, 65_535));
        assert_eq!((parsed.timestamp, parsed.marker), (4, true));
        assert_eq!(&out[6..][parsed.payload], b"\x01\x02xyz");
    }

    #[test]
    fn twcc_extension_follows_the_mapped_extensions() {
        let raw = packet(&[0xbe, 0xde, 0, 1, 0x40, 9, 0, 0], b"xyz");
        let header = Header::parse(&raw).unwrap();
        let rewritten = HeaderRewrite {
            twcc: Some((3, 0x0102)),
            ..REWRITTEN
        };
        let number = (3, &[1u8, 2][..]);
        for (extensions, expect) in [
            (ExtensionMap::NONE, vec![number]),
            (ExtensionMap::NONE.map(4, 7), vec![(7, &[9u8][..]), number]),
        ] {
            let mut out = Vec::new();
            let length = rewrite(&raw, &header, rewritten, &extensions, &mut out);
            let parsed = Header::parse(&out).unwrap();
            assert_eq!(parsed.elements(&out).collect::<Vec<_>>(), expect);
            assert_eq!((parsed.payload.start, &out[parsed.payload]), (length, &b"xyz"[..]));
        }
        let mut out = Vec::new();
        let length = rewrite_rtx(&raw, &header, rewritten, 7, &mut out);
        let parsed = Header::parse(&out).unwrap();
        assert_eq!(parsed.elements(&out).collect::<Vec<_>>(), [number]);
        assert_eq!(
            (parsed.payload.start, &out[parsed.payload]),
            (length, &b"\0\x07xyz"[..])
        );
    }

    #[test]
    fn a_playout_delay_of_zero_keeps_a_large_maximum() {
        let raw = packet(&[], b"xyz");
        let rewritten = HeaderRewrite {
            twcc: Some((3, 0x0102)),
            playout_delay: Some(PlayoutDelay { id: 5, min_ms: 0 }),
            ..REWRITTEN
        };
        let mut out = Vec::new();
        let length = rewrite_rtx(&raw, &Header::parse(&raw).unwrap(), rewritten, 7, &mut out);
        assert_eq!(
            out[FIXED_HEADER_LEN..length],
            [0xbe, 0xde, 0, 2, 0x31, 1, 2, 0x52, 0, 0x03, 0xe8, 0]
        );
    }

    #[test]
    fn pads_large_packets_to_a_multiple_of_eight() {
        let sizes = [
            (399, 411),
            (400, 416),
            (1_060, 1_072),
            (1_061, 1_080),
            (1_067, 1_080),
            (1_068, 1_080),
        ];
        for (payload, expect) in sizes {
            let raw = packet(&[], &vec![7; payload]);
            let mut out = b"before".to_vec();
            rewrite(
                &raw,
                &Header::parse(&raw).unwrap(),
                REWRITTEN,
                &ExtensionMap::NONE,
                &mut out,
            );
            assert_eq!(out.len() - 6, expect, "payload of {payload}");
            let parsed = Header::parse(&out[6..]).unwrap();
            assert_eq!(out[6..][parsed.payload], vec![7; payload]);
        }
    }

    #[test]
    fn rejects_malformed_packets() {
        for bad in [&[][..], &[0x80], &[0x00; 20], &[0x90; 12], &[0x8f; 13], &[0xa0; 12]] {
            let rejected = Header::parse(bad).is_err();
            assert!(rejected, "{bad:?}");
        }
    }

    proptest! {
        #[test]
        fn parsing_never_panics_and_ranges_are_in_bounds(raw in proptest::collection::vec(any::<u8>(), 0..80)) {
            if let Ok(header) = Header::parse(&raw) {
                prop_assert!(header.payload.end <= raw.len());
                header.elements(&raw).count();
                let mut out = Vec::new();
                rewrite(&raw, &header, REWRITTEN, &ExtensionMap::NONE.map(1, 2).map(3, 3), &mut out);
                let parsed = Header::parse(&out);
                prop_assert!(parsed.is_ok());
            }
        }

        #[test]
        fn rewrite_keeps_payload_and_marker_and_replaces_the_rest(
            payload in proptest::collection::vec(any::<u8>(), 0..60), marker: bool, sequence: u16, timestamp: u32,
            ssrc: u32, payload_type in 0u8..128,
        ) {
            let mut raw = packet(&[0xbe, 0xde, 0, 1, 0x12, 1, 2, 3], &payload);
            raw[1] = (u8::from(marker) << 7) | 96;
            let rewritten = HeaderRewrite { payload_type, sequence, timestamp, ssrc, twcc: None, playout_delay: None };
            let header = Header::parse(&raw).unwrap();
            let mut out = Vec::new();
            rewrite(&raw, &header, rewritten, &ExtensionMap::NONE.map(1, 5), &mut out);
            let parsed = Header::parse(&out).unwrap();
            prop_assert_eq!(&out[parsed.payload.clone()], &payload[..]);
            prop_assert_eq!(parsed.marker, marker);
            let got = HeaderRewrite { payload_type: parsed.payload_type, sequence: parsed.sequence,
                timestamp: parsed.timestamp, ssrc: parsed.ssrc, twcc: None, playout_delay: None };
            prop_assert_eq!(got, rewritten);
        }
    }
}
