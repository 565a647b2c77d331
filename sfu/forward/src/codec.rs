//! Keyframe detection and resolution parsing from RTP payloads.
//!
//! Covers VP8 (RFC 7741), H.264 (RFC 6184), VP9 (RFC 9628) and AV1 (AOM RTP payload format v1.0). Only headers are
//! read. A malformed payload counts as not a keyframe.

mod av1;
mod bits;
pub mod sps;

/// A codec that the SFU forwards.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Codec {
    /// VP8 video.
    Vp8,
    /// H.264 video.
    H264,
    /// VP9 video.
    Vp9,
    /// AV1 video.
    Av1,
    /// Opus audio.
    Opus,
}

impl Codec {
    /// Every supported codec.
    pub const ALL: [Codec; 5] = [Codec::Vp8, Codec::H264, Codec::Vp9, Codec::Av1, Codec::Opus];

    /// Looks up a codec by its SDP encoding name, ignoring case.
    pub fn by_name(name: &str) -> Option<Codec> {
        Codec::ALL.into_iter().find(|c| c.name().eq_ignore_ascii_case(name))
    }

    /// The SDP encoding name.
    pub fn name(self) -> &'static str {
        match self {
            Codec::Vp8 => "VP8",
            Codec::H264 => "H264",
            Codec::Vp9 => "VP9",
            Codec::Av1 => "AV1",
            Codec::Opus => "opus",
        }
    }

    /// Whether this is a video codec.
    pub fn is_video(self) -> bool {
        self != Codec::Opus
    }

    /// RTP clock rate in Hz.
    pub fn clock_rate(self) -> u32 {
        if self.is_video() { 90_000 } else { 48_000 }
    }

    /// Whether this payload is the first packet of a keyframe. Always true for audio.
    pub fn starts_keyframe(self, payload: &[u8]) -> bool {
        match self {
            Codec::Vp8 => vp8_is_keyframe(payload).unwrap_or(false),
            Codec::H264 => h264_is_keyframe(payload).unwrap_or(false),
            Codec::Vp9 => vp9_is_keyframe(payload).unwrap_or(false),
            Codec::Av1 => av1::is_keyframe(payload).unwrap_or(false),
            Codec::Opus => true,
        }
    }

    /// Width and height of the keyframe that starts in this packet, if the packet states them.
    pub fn size(self, payload: &[u8]) -> Option<(u16, u16)> {
        match self {
            Codec::Vp8 => vp8_size(payload),
            Codec::Vp9 => vp9_size(payload),
            Codec::H264 => sps::size(sps::find_in_payload(payload)?),
            Codec::Av1 => av1::size(payload),
            Codec::Opus => None,
        }
    }
}

/// Strips the VP8 payload descriptor. `None` unless the packet starts a frame.
fn vp8_frame(payload: &[u8]) -> Option<&[u8]> {
    let first = *payload.first()?;
    let mut at = 1;
    if first & 0x80 != 0 {
        let extended = *payload.get(at)?;
        at += 1;
        if extended & 0x80 != 0 {
            at += if *payload.get(at)? & 0x80 != 0 { 2 } else { 1 };
        }
        at += usize::from(extended & 0x40 != 0) + usize::from(extended & 0x30 != 0);
    }
    // The first packet of a frame has the S bit set and partition index 0.
    let starts = first & 0x10 != 0 && first & 0x07 == 0;
    payload.get(at..).filter(|_| starts)
}

fn vp8_is_keyframe(payload: &[u8]) -> Option<bool> {
    // The frame tag's lowest bit is 0 for a keyframe.
    Some(*vp8_frame(payload)?.first()? & 0x01 == 0)
}

/// A keyframe's width and height follow the frame tag and start code, 14 bits each.
fn vp8_size(payload: &[u8]) -> Option<(u16, u16)> {
    let frame = vp8_frame(payload)?;
    let size = |at: usize| Some(u16::from_le_bytes([*frame.get(at)?, *frame.get(at + 1)?]) & 0x3fff);
    let key = frame.first()? & 0x01 == 0 && frame.get(3..6)? == [0x9d, 0x01, 0x2a];
    if key { Some((size(6)?, size(8)?)) } else { None }
}

/// Reads the resolution from the scalability structure (SS) if present, otherwise from the uncompressed frame header.
/// The latter assumes profile 0 (8-bit 4:2:0), which browsers send.
fn vp9_size(payload: &[u8]) -> Option<(u16, u16)> {
    let first = *payload.first()?;
    let mut at = 1;
    if first & 0x80 != 0 {
        at += if *payload.get(at)? & 0x80 != 0 { 2 } else { 1 };
    }
    if first & 0x20 != 0 {
        at += if first & 0x10 == 0 { 2 } else { 1 };
    }
    let rest = payload.get(at..)?;
    if first & 0x02 != 0 {
        let (structure, sizes) = rest.split_first()?;
        let last = usize::from(structure >> 5) * 4;
        let size = sizes.get(last..last + 4).filter(|_| structure & 0x10 != 0)?;
        return Some((
            u16::from_be_bytes([size[0], size[1]]),
            u16::from_be_bytes([size[2], size[3]]),
        ));
    }
    // Frame marker 2, profile 0, keyframe; sync code; colour config; then width - 1 and height - 1, 16 bits each.
    let header = rest.first_chunk::<9>()?;
    if header[0] & 0xfc != 0x80 || header[1..4] != [0x49, 0x83, 0x42] {
        return None;
    }
    let bits = u64::from_be_bytes([0, 0, 0, header[4], header[5], header[6], header[7], header[8]]) >> 4;
    Some((((bits >> 16) as u16).checked_add(1)?, (bits as u16).checked_add(1)?))
}

/// Whether a NAL unit starts a keyframe: an SPS, which precedes one, or the first slice of an IDR frame. Encoders split
/// a frame into several slices. The first has `first_mb_in_slice` = 0, a single 1 bit in Exp-Golomb coding.
fn nal_starts_keyframe(kind: u8, slice: Option<&u8>) -> bool {
    const SPS: u8 = 7;
    const IDR: u8 = 5;
    kind == SPS || (kind == IDR && slice.is_some_and(|first| first & 0x80 != 0))
}

fn h264_is_keyframe(payload: &[u8]) -> Option<bool> {
    match *payload.first()? & 0x1f {
        // STAP-A: check every aggregated NAL unit.
        24 => {
            let mut rest = payload.get(1..)?;
            while rest.len() > 2 {
                let length = usize::from(u16::from_be_bytes([rest[0], rest[1]]));
                if nal_starts_keyframe(rest[2] & 0x1f, rest.get(3)) {
                    return Some(true);
                }
                rest = rest.get(2 + length..)?;
            }
            Some(false)
        }
        // FU-A: only the first fragment counts.
        28 => {
            let fragment = *payload.get(1)?;
            Some(fragment & 0x80 != 0 && nal_starts_keyframe(fragment & 0x1f, payload.get(2)))
        }
        kind => Some(nal_starts_keyframe(kind, payload.get(1))),
    }
}

fn vp9_is_keyframe(payload: &[u8]) -> Option<bool> {
    let first = *payload.first()?;
    let (has_id, inter, has_layers, starts) = (first & 0x80, first & 0x40, first & 0x20, first & 0x08);
    if inter != 0 || starts == 0 {
        return Some(false);
    }
    let mut at = 1;
    if has_id != 0 {
        at += if *payload.get(at)? & 0x80 != 0 { 2 } else { 1 };
    }
    if has_layers == 0 {
        return Some(true);
    }
    // The keyframe starts with spatial layer 0.
    Some((*payload.get(at)? >> 1) & 0x07 == 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[track_caller]
    fn check(codec: Codec, payload: &[u8], expect: bool) {
        assert_eq!(codec.starts_keyframe(payload), expect, "{codec:?} {payload:02x?}");
    }

    #[test]
    fn keyframes_by_codec() {
        check(Codec::Vp8, &[0x10, 0x00], true);
        check(Codec::Vp8, &[0x10, 0x01], false);
        check(Codec::Vp8, &[0x00, 0x00], false);
        check(Codec::Vp8, &[0x90, 0xe0, 0x81, 0x02, 0x03, 0x04, 0x50], true);
        check(Codec::Vp8, &[0x90, 0x80, 0x01], false);
        check(Codec::H264, &[0x67, 0x42], true);
        check(Codec::H264, &[0x41, 0x9a], false);
        check(Codec::H264, &[0x78, 0, 2, 0x41, 0x9a, 0, 2, 0x65, 0x88], true);
        // The first slice of a frame and a later one, as a single NAL unit, in a STAP-A and in an FU-A.
        for (slice, first) in [(0x88, true), (0x42, false)] {
            check(Codec::H264, &[0x65, slice], first);
            check(Codec::H264, &[0x78, 0, 2, 0x65, slice], first);
            check(Codec::H264, &[0x7c, 0x85, slice], first);
            check(Codec::H264, &[0x7c, 0x05, slice], false);
        }
        check(Codec::Vp9, &[0x88, 0x01], true);
        check(Codec::Vp9, &[0xc8, 0x01], false);
        check(Codec::Vp9, &[0xa8, 0x01, 0x02], false);
        check(Codec::Opus, &[], true);
    }

    #[test]
    fn keyframes_of_av1() {
        // With and without the N bit.
        check(Codec::Av1, &[0x18, 0x0a, 0x00], true);
        check(Codec::Av1, &[0x10, 0x32, 0x10], false);
        // The Z bit overrides N.
        check(Codec::Av1, &[0x98, 0x0a], false);
        // No N bit: a sequence header (type 1) and a keyframe (type 6), without and with the last length prefix.
        check(Codec::Av1, &[0x20, 0x02, 0x08, 0x00, 0x30, 0x10], true);
        check(Codec::Av1, &[0x00, 0x02, 0x08, 0x00, 0x02, 0x30, 0x10], true);
        // OBUs with size fields, a temporal delimiter (type 2) and an extension header.
        check(
            Codec::Av1,
            &[0x30, 0x02, 0x12, 0x00, 0x03, 0x0a, 0x01, 0x00, 0x36, 0x00, 0x01, 0x10],
            true,
        );
        // Inter frame, intra-only frame and `show_existing_frame`.
        check(Codec::Av1, &[0x20, 0x02, 0x08, 0x00, 0x30, 0x30], false);
        check(Codec::Av1, &[0x20, 0x02, 0x08, 0x00, 0x30, 0x50], false);
        check(Codec::Av1, &[0x20, 0x02, 0x08, 0x00, 0x18, 0x80], false);
        // A frame without a sequence header, a sequence header alone, and invalid lengths.
        check(Codec::Av1, &[0x10, 0x30, 0x10], false);
        check(Codec::Av1, &[0x10, 0x08, 0x00], false);
        check(Codec::Av1, &[0x00, 0x7f, 0x08], false);
        check(Codec::Av1, &[0x00, 0xff, 0xff, 0xff, 0xff, 0xff], false);
        check(Codec::Av1, &[], false);
    }

    #[test]
    fn sizes_of_keyframes() {
        let table: [(Codec, &[u8], Option<(u16, u16)>); 7] = [
            // A 640x360 keyframe, an inter frame and a truncated keyframe.
            (
                Codec::Vp8,
                &[0x10, 0x10, 2, 0, 0x9d, 1, 0x2a, 0x80, 2, 0x68, 1],
                Some((640, 360)),
            ),
            (Codec::Vp8, &[0x10, 0x11, 2, 0, 0x9d, 1, 0x2a, 0x80, 2, 0x68, 1], None),
            (Codec::Vp8, &[0x10, 0x10, 2, 0, 0x9d, 1, 0x2a, 0x80, 2, 0x68], None),
            // 640x360 from the frame header: 0x27f and 0x167 after four bits of colour config.
            (
                Codec::Vp9,
                &[0x88, 1, 0x82, 0x49, 0x83, 0x42, 0x00, 0x27, 0xf0, 0x16, 0x70],
                Some((640, 360)),
            ),
            (
                Codec::Vp9,
                &[0x88, 1, 0x86, 0x49, 0x83, 0x42, 0x00, 0x27, 0xf0, 0x16, 0x70],
                None,
            ),
            // From the scalability structure: the higher of two spatial layers counts.
            (
                Codec::Vp9,
                &[0x8a, 1, 0x30, 0, 160, 0, 90, 1, 64, 0, 180],
                Some((320, 180)),
            ),
            (Codec::H264, &[0x65], None),
        ];
        for (codec, payload, expect) in table {
            assert_eq!(codec.size(payload), expect, "{codec:?} {payload:02x?}");
        }
    }

    #[test]
    fn an_sps_gives_the_size_from_any_place_in_a_packet() {
        // Baseline profile, 640 x 368 cropped by 8 lines.
        let sps: &[u8] = &[0x67, 0x42, 0xc0, 0x1e, 0xda, 0x02, 0x80, 0xbf, 0xe5, 0x84, 0x00];
        // Alone, first in a STAP-A, and after an access unit delimiter.
        let prefixes: [&[u8]; 3] = [&[], &[0x78, 0, 11], &[0x78, 0, 2, 0x09, 0xf0, 0, 11]];
        for prefix in prefixes {
            assert_eq!(Codec::H264.size(&[prefix, sps].concat()), Some((640, 360)));
            assert_eq!(Codec::H264.size(prefix), None);
        }
    }

    proptest! {
        #[test]
        fn arbitrary_payloads_never_panic(payload in proptest::collection::vec(any::<u8>(), 0..40)) {
            for codec in Codec::ALL {
                codec.size(&payload);
                codec.starts_keyframe(&payload);
            }
        }
    }
}
