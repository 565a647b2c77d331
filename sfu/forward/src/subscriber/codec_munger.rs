//! Picture numbers inside VP8 and VP9 payloads, unbroken on a leg whose source changes.
//!
//! Beside RTP's own numbers these codecs' payloads count pictures (15 or 7 bits), and pictures of the lowest temporal layer (8 bits). A
//! receiver finds out by them what it misses. Each layer of a seller counts for itself, so a leg that changes its source adds a
//! constant to both, as `offsets` does for sequence numbers. The bytes are changed in place: a packet keeps its length.

use crate::Codec;

/// Where a payload has its numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Places {
    /// Of the picture's number, and whether it has 15 bits.
    picture: Option<(usize, bool)>,
    base: Option<usize>,
}

fn places(codec: Codec, payload: &[u8]) -> Option<Places> {
    let first = *payload.first()?;
    // Each codec: which bit of which byte says that there is a picture number, and a base number.
    let (mut at, numbered, based) = match codec {
        Codec::Vp8 if first & 0x80 != 0 => {
            let extended = *payload.get(1)?;
            (2, extended & 0x80 != 0, extended & 0x40 != 0)
        }
        // Layer indices come with a base number unless references are listed (F).
        Codec::Vp9 => (1, first & 0x80 != 0, first & 0x30 == 0x20),
        _ => return Some(Places::default()),
    };
    let mut places = Places::default();
    if numbered {
        let long = *payload.get(at)? & 0x80 != 0;
        places.picture = Some((at, long));
        at += if long { 2 } else { 1 };
    }
    if based {
        // VP9 has the layers' byte before it.
        places.base = Some(at + usize::from(codec == Codec::Vp9));
    }
    let end = places.base.unwrap_or(at.saturating_sub(1));
    (end < payload.len()).then_some(places)
}

fn read(payload: &[u8], places: Places) -> (Option<u16>, Option<u8>) {
    let byte = |at: usize| payload.get(at).copied().unwrap_or(0);
    let picture = places.picture.map(|(at, long)| match long {
        true => u16::from_be_bytes([byte(at), byte(at + 1)]) & 0x7fff,
        false => u16::from(byte(at) & 0x7f),
    });
    (picture, places.base.map(byte))
}

/// What a source's numbers are moved by.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Shift {
    picture: u16,
    base: u8,
}

impl Shift {
    /// Moves a payload's numbers.
    pub fn apply(self, codec: Codec, payload: &mut [u8]) {
        if self == Shift::default() {
            return;
        }
        let Some(places) = places(codec, payload) else { return };
        let (picture, base) = read(payload, places);
        if let (Some((at, long)), Some(picture)) = (places.picture, picture) {
            let moved = picture.wrapping_add(self.picture);
            if long {
                let [high, low] = (moved | 0x8000).to_be_bytes();
                (payload[at], payload[at + 1]) = (high, low);
            } else {
                payload[at] = moved as u8 & 0x7f;
            }
        }
        if let (Some(at), Some(base)) = (places.base, base) {
            payload[at] = base.wrapping_add(self.base);
        }
    }
}

/// The numbers of one leg.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pictures {
    shift: Shift,
    /// The newest that went out.
    picture: Option<u16>,
    base: Option<u8>,
}

impl Pictures {
    /// Another source, whose first packet has this payload: its picture follows the newest.
    pub fn splice(&mut self, codec: Codec, payload: &[u8]) {
        let (picture, base) = places(codec, payload).map_or((None, None), |places| read(payload, places));
        if let (Some(newest), Some(first)) = (self.picture, picture) {
            self.shift.picture = newest.wrapping_add(1).wrapping_sub(first) & 0x7fff;
        }
        if let (Some(newest), Some(first)) = (self.base, base) {
            self.shift.base = newest.wrapping_add(1).wrapping_sub(first);
        }
    }

    /// A packet of the source goes out; gives what its numbers are to be moved by.
    pub fn place(&mut self, codec: Codec, payload: &[u8]) -> Shift {
        let Some(places) = places(codec, payload) else {
            return self.shift;
        };
        let (picture, base) = read(payload, places);
        if let Some(picture) = picture {
            let moved = picture.wrapping_add(self.shift.picture) & 0x7fff;
            let ahead = |newest: u16| (moved.wrapping_sub(newest) & 0x7fff) < 0x4000;
            self.picture = Some(self.picture.filter(|newest| !ahead(*newest)).unwrap_or(moved));
        }
        if let Some(base) = base {
            let moved = base.wrapping_add(self.shift.base);
            let ahead = |newest: u8| moved.wrapping_sub(newest) < 0x80;
            self.base = Some(self.base.filter(|newest| !ahead(*newest)).unwrap_or(moved));
        }
        self.shift
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use alloc::vec;
    use alloc::vec::Vec;
    use proptest::prelude::*;

    /// VP8 with a long picture number and a base number.
    fn vp8(picture: u16, base: u8) -> Vec<u8> {
        let [high, low] = (picture | 0x8000).to_be_bytes();
        vec![0x90, 0xe0, high, low, base, 0x20, 7]
    }

    #[track_caller]
    fn check(codec: Codec, payload: &[u8], expect: (Option<u16>, Option<u8>)) {
        assert_eq!(
            places(codec, payload).map(|p| read(payload, p)),
            Some(expect),
            "{payload:02x?}"
        );
    }

    #[test]
    fn numbers_are_found() {
        check(Codec::Vp8, &vp8(300, 9), (Some(300), Some(9)));
        check(Codec::Vp8, &[0x90, 0x80, 0x11, 7], (Some(0x11), None));
        check(Codec::Vp8, &[0x10, 7], (None, None));
        // VP9: picture, layers, base; then with references listed, and without layers.
        check(Codec::Vp9, &[0xa8, 0x81, 0x02, 0x00, 0x05, 7], (Some(0x102), Some(5)));
        check(Codec::Vp9, &[0xb8, 0x02, 0x00, 0x05, 7], (Some(2), None));
        check(Codec::Vp9, &[0x88, 0x02, 7], (Some(2), None));
        check(Codec::H264, &[0x65, 1], (None, None));
        for cut in [
            &[][..],
            &[0x90],
            &[0x90, 0xe0],
            &[0x90, 0xe0, 0x81],
            &[0x90, 0xe0, 0x81, 0x01],
        ] {
            assert_eq!(places(Codec::Vp8, cut), None, "{cut:02x?}");
        }
    }

    /// Sends sources of (first picture, first base, pictures) one after another; gives what a receiver reads.
    fn send(sources: &[(u16, u8, u16)]) -> Vec<(u16, u8)> {
        let (mut leg, mut out) = (Pictures::default(), Vec::new());
        for (first, base, count) in sources {
            leg.splice(Codec::Vp8, &vp8(*first, *base));
            for n in 0..*count {
                let mut payload = vp8(first.wrapping_add(n), base.wrapping_add(n as u8));
                leg.place(Codec::Vp8, &payload).apply(Codec::Vp8, &mut payload);
                let (picture, base) = read(&payload, places(Codec::Vp8, &payload).unwrap());
                out.push((picture.unwrap(), base.unwrap()));
            }
        }
        out
    }

    #[test]
    fn another_sources_pictures_follow() {
        assert_eq!(
            send(&[(32_766, 254, 3), (5, 5, 2), (9_000, 0, 1)]),
            [(32_766, 254), (32_767, 255), (0, 0), (1, 1), (2, 2), (3, 3)]
        );
    }

    #[test]
    fn what_goes_again_has_its_first_number() {
        let mut leg = Pictures::default();
        leg.splice(Codec::Vp8, &vp8(10, 1));
        leg.place(Codec::Vp8, &vp8(12, 3));
        leg.splice(Codec::Vp8, &vp8(100, 50));
        let first = leg.place(Codec::Vp8, &vp8(100, 50));
        leg.place(Codec::Vp8, &vp8(101, 51));
        assert_eq!(leg.place(Codec::Vp8, &vp8(100, 50)), first);
    }

    proptest! {
        #[test]
        fn any_payload_is_taken_and_keeps_its_length(payload in proptest::collection::vec(any::<u8>(), 0..12), picture in 0u16..0x8000, base: u8) {
            for codec in Codec::ALL {
                let (mut moved, shift) = (payload.clone(), Shift { picture, base });
                shift.apply(codec, &mut moved);
                Pictures::default().place(codec, &payload);
                prop_assert_eq!(codec.starts_keyframe(&moved), codec.starts_keyframe(&payload));
            }
        }

        #[test]
        fn pictures_are_unbroken(sources in proptest::collection::vec((0u16..0x8000, any::<u8>(), 1u16..100), 1..5)) {
            for pair in send(&sources).windows(2) {
                prop_assert_eq!(pair[1], (pair[0].0.wrapping_add(1) & 0x7fff, pair[0].1.wrapping_add(1)));
            }
        }
    }
}
