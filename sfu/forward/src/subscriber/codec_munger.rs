//! Rewrites the PictureID and TL0PICIDX of VP8 and VP9 payload descriptors, so that they stay continuous across source
//! switches.
//!
//! PictureID (7 or 15 bits) counts frames, and TL0PICIDX (8 bits) counts frames of the base temporal layer. Receivers
//! use both to detect missing frames. Each simulcast layer counts independently, so a switch adds a constant offset to
//! both, as [`super::rtp_munger`] does for sequence numbers. The payload is edited in place and keeps its length.

use crate::Codec;

/// Byte positions of the two fields in a payload descriptor.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct FieldPositions {
    /// Position of the PictureID, and whether it has 15 bits.
    picture_id: Option<(usize, bool)>,
    tl0_index: Option<usize>,
}

fn locate_fields(codec: Codec, payload: &[u8]) -> Option<FieldPositions> {
    let first = *payload.first()?;
    // Where the optional fields start, and which flags announce a PictureID and a TL0PICIDX.
    let (mut at, has_picture_id, has_tl0_index) = match codec {
        Codec::Vp8 if first & 0x80 != 0 => {
            let extended = *payload.get(1)?;
            (2, extended & 0x80 != 0, extended & 0x40 != 0)
        }
        // Layer indices (L) include a TL0PICIDX except in flexible mode (F).
        Codec::Vp9 => (1, first & 0x80 != 0, first & 0x30 == 0x20),
        _ => return Some(FieldPositions::default()),
    };
    let mut positions = FieldPositions::default();
    if has_picture_id {
        let long = *payload.get(at)? & 0x80 != 0;
        positions.picture_id = Some((at, long));
        at += if long { 2 } else { 1 };
    }
    if has_tl0_index {
        // In VP9 the layer indices byte comes first.
        positions.tl0_index = Some(at + usize::from(codec == Codec::Vp9));
    }
    let end = positions.tl0_index.unwrap_or(at.saturating_sub(1));
    (end < payload.len()).then_some(positions)
}

fn read_fields(payload: &[u8], positions: FieldPositions) -> (Option<u16>, Option<u8>) {
    let byte = |at: usize| payload.get(at).copied().unwrap_or(0);
    let picture_id = positions.picture_id.map(|(at, long)| match long {
        true => u16::from_be_bytes([byte(at), byte(at + 1)]) & 0x7fff,
        false => u16::from(byte(at) & 0x7f),
    });
    (picture_id, positions.tl0_index.map(byte))
}

/// The offsets added to a source's PictureID and TL0PICIDX.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PictureIdOffset {
    picture_id: u16,
    tl0_index: u8,
}

impl PictureIdOffset {
    /// Adds the offsets to the payload's descriptor in place.
    pub fn apply(self, codec: Codec, payload: &mut [u8]) {
        if self == PictureIdOffset::default() {
            return;
        }
        let Some(positions) = locate_fields(codec, payload) else {
            return;
        };
        let (picture_id, tl0_index) = read_fields(payload, positions);
        if let (Some((at, long)), Some(picture_id)) = (positions.picture_id, picture_id) {
            let shifted = picture_id.wrapping_add(self.picture_id);
            if long {
                let [high, low] = (shifted | 0x8000).to_be_bytes();
                (payload[at], payload[at + 1]) = (high, low);
            } else {
                payload[at] = shifted as u8 & 0x7f;
            }
        }
        if let (Some(at), Some(tl0_index)) = (positions.tl0_index, tl0_index) {
            payload[at] = tl0_index.wrapping_add(self.tl0_index);
        }
    }
}

/// PictureID and TL0PICIDX rewriter for one subscriber and track.
#[derive(Clone, Copy, Debug, Default)]
pub struct CodecMunger {
    shift: PictureIdOffset,
    /// The newest values sent.
    picture_id: Option<u16>,
    tl0_index: Option<u8>,
}

impl CodecMunger {
    /// Starts a new source with this first payload, choosing offsets that continue from the newest values sent.
    pub fn splice(&mut self, codec: Codec, payload: &[u8]) {
        let (picture_id, tl0_index) =
            locate_fields(codec, payload).map_or((None, None), |positions| read_fields(payload, positions));
        if let (Some(newest), Some(first)) = (self.picture_id, picture_id) {
            self.shift.picture_id = newest.wrapping_add(1).wrapping_sub(first) & 0x7fff;
        }
        if let (Some(newest), Some(first)) = (self.tl0_index, tl0_index) {
            self.shift.tl0_index = newest.wrapping_add(1).wrapping_sub(first);
        }
    }

    /// Records an outgoing payload and returns the offsets to apply to it.
    pub fn on_packet(&mut self, codec: Codec, payload: &[u8]) -> PictureIdOffset {
        let Some(positions) = locate_fields(codec, payload) else {
            return self.shift;
        };
        let (picture_id, tl0_index) = read_fields(payload, positions);
        if let Some(picture_id) = picture_id {
            let shifted = picture_id.wrapping_add(self.shift.picture_id) & 0x7fff;
            let ahead = |newest: u16| (shifted.wrapping_sub(newest) & 0x7fff) < 0x4000;
            self.picture_id = Some(self.picture_id.filter(|newest| !ahead(*newest)).unwrap_or(shifted));
        }
        if let Some(tl0_index) = tl0_index {
            let shifted = tl0_index.wrapping_add(self.shift.tl0_index);
            let ahead = |newest: u8| shifted.wrapping_sub(newest) < 0x80;
            self.tl0_index = Some(self.tl0_index.filter(|newest| !ahead(*newest)).unwrap_or(shifted));
        }
        self.shift
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;
    use alloc::vec::Vec;
    use proptest::prelude::*;

    /// A VP8 payload with a 15-bit PictureID and a TL0PICIDX.
    fn vp8(picture_id: u16, tl0_index: u8) -> Vec<u8> {
        let [high, low] = (picture_id | 0x8000).to_be_bytes();
        vec![0x90, 0xe0, high, low, tl0_index, 0x20, 7]
    }

    #[track_caller]
    fn check(codec: Codec, payload: &[u8], expect: (Option<u16>, Option<u8>)) {
        assert_eq!(
            locate_fields(codec, payload).map(|p| read_fields(payload, p)),
            Some(expect),
            "{payload:02x?}"
        );
    }

    #[test]
    fn finds_picture_id_and_tl0_index() {
        check(Codec::Vp8, &vp8(300, 9), (Some(300), Some(9)));
        check(Codec::Vp8, &[0x90, 0x80, 0x11, 7], (Some(0x11), None));
        check(Codec::Vp8, &[0x10, 7], (None, None));
        // VP9 in non-flexible mode, in flexible mode, and without layer indices.
        check(Codec::Vp9, &[0xa8, 0x81, 0x02, 0x00, 0x05, 7], (Some(0x102), Some(5)));
        check(Codec::Vp9, &[0xb8, 0x02, 0x00, 0x05, 7], (Some(2), None));
        check(Codec::Vp9, &[0x88, 0x02, 7], (Some(2), None));
        check(Codec::H264, &[0x65, 1], (None, None));
        for truncated in [
            &[][..],
            &[0x90],
            &[0x90, 0xe0],
            &[0x90, 0xe0, 0x81],
            &[0x90, 0xe0, 0x81, 0x01],
        ] {
            assert_eq!(locate_fields(Codec::Vp8, truncated), None, "{truncated:02x?}");
        }
    }

    /// Sends sources given as (first PictureID, first TL0PICIDX, frames) in turn. Returns the values a receiver sees.
    fn send(sources: &[(u16, u8, u16)]) -> Vec<(u16, u8)> {
        let (mut munger, mut out) = (CodecMunger::default(), Vec::new());
        for (first, tl0_index, count) in sources {
            munger.splice(Codec::Vp8, &vp8(*first, *tl0_index));
            for n in 0..*count {
                let mut payload = vp8(first.wrapping_add(n), tl0_index.wrapping_add(n as u8));
                munger.on_packet(Codec::Vp8, &payload).apply(Codec::Vp8, &mut payload);
                let (picture_id, tl0_index) = read_fields(&payload, locate_fields(Codec::Vp8, &payload).unwrap());
                out.push((picture_id.unwrap(), tl0_index.unwrap()));
            }
        }
        out
    }

    #[test]
    fn a_new_source_continues_the_numbering() {
        assert_eq!(
            send(&[(32_766, 254, 3), (5, 5, 2), (9_000, 0, 1)]),
            [(32_766, 254), (32_767, 255), (0, 0), (1, 1), (2, 2), (3, 3)]
        );
    }

    #[test]
    fn a_retransmission_keeps_its_offsets() {
        let mut munger = CodecMunger::default();
        munger.splice(Codec::Vp8, &vp8(10, 1));
        munger.on_packet(Codec::Vp8, &vp8(12, 3));
        munger.splice(Codec::Vp8, &vp8(100, 50));
        let first = munger.on_packet(Codec::Vp8, &vp8(100, 50));
        munger.on_packet(Codec::Vp8, &vp8(101, 51));
        assert_eq!(munger.on_packet(Codec::Vp8, &vp8(100, 50)), first);
    }

    proptest! {
        #[test]
        fn rewriting_never_panics_or_changes_the_keyframe_flag(payload in proptest::collection::vec(any::<u8>(), 0..12), picture_id in 0u16..0x8000, tl0_index: u8) {
            for codec in Codec::ALL {
                let (mut shifted, shift) = (payload.clone(), PictureIdOffset { picture_id, tl0_index });
                shift.apply(codec, &mut shifted);
                CodecMunger::default().on_packet(codec, &payload);
                prop_assert_eq!(codec.starts_keyframe(&shifted), codec.starts_keyframe(&payload));
            }
        }

        #[test]
        fn picture_ids_are_consecutive(sources in proptest::collection::vec((0u16..0x8000, any::<u8>(), 1u16..100), 1..5)) {
            for pair in send(&sources).windows(2) {
                prop_assert_eq!(pair[1], (pair[0].0.wrapping_add(1) & 0x7fff, pair[0].1.wrapping_add(1)));
            }
        }
    }
}
