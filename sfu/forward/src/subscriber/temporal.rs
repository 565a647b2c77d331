//! Reduces a video track to its base temporal layer: VP8 and VP9 frames with TID 0, or H.264 reference frames.
//!
//! Picture ids keep their gaps, because receivers chain base frames by TL0PICIDX. Other frames return at a keyframe,
//! since they may refer to dropped ones.

use crate::Codec;

/// Whether the base layer decodes without this packet. `None` for a malformed payload.
fn is_discardable(codec: Codec, payload: &[u8]) -> Option<bool> {
    let first = *payload.first()?;
    let picture_id_len = |is_present: bool, at: usize| match is_present {
        true => payload.get(at).map(|byte| 1 + usize::from(byte >> 7)),
        false => Some(0),
    };
    match codec {
        Codec::Vp8 if first & 0x80 != 0 => {
            let flags = *payload.get(1)?;
            let at = 3 + picture_id_len(flags & 0x80 != 0, 2)?;
            // Both TL0PICIDX (L) and TID (T) must be present.
            Some(flags & 0x60 == 0x60 && payload.get(at)? >> 6 > 0)
        }
        Codec::Vp9 if first & 0x20 != 0 => Some(payload.get(1 + picture_id_len(first & 0x80 != 0, 1)?)? >> 5 > 0),
        // Not every packetizer copies the units' NRI to the STAP-A header.
        Codec::H264 if first & 0x1f == 24 => {
            let mut rest = &payload[1..];
            while let Some((length, units)) = rest.split_first_chunk() {
                if units.first()? & 0x60 != 0 {
                    return Some(false);
                }
                rest = units.get(usize::from(u16::from_be_bytes(*length))..)?;
            }
            Some(true)
        }
        Codec::H264 => Some(first & 0x60 == 0),
        _ => Some(false),
    }
}

/// Decides which packets one subscriber does not get.
#[derive(Clone, Copy, Debug, Default)]
pub struct TemporalFilter {
    wants_base_only: bool,
    has_dropped: bool,
    kept_timestamp: Option<u32>,
}

impl TemporalFilter {
    /// Starts dropping with the next frame, or stops at the next keyframe.
    pub fn set_base_only(&mut self, is_base_only: bool) {
        self.wants_base_only = is_base_only;
    }

    /// Whether frames are dropped only for lack of a keyframe.
    pub fn awaits_keyframe(&self) -> bool {
        self.has_dropped && !self.wants_base_only
    }

    /// Whether to drop the next packet. A frame that has begun is always completed.
    pub fn drops(&mut self, codec: Codec, timestamp: u32, payload: &[u8]) -> bool {
        if self.has_dropped && codec.starts_keyframe(payload) {
            self.has_dropped = false;
        }
        let is_dropped = (self.wants_base_only || self.has_dropped)
            && self.kept_timestamp != Some(timestamp)
            && is_discardable(codec, payload) == Some(true);
        if is_dropped {
            self.has_dropped = true;
        } else if !payload.is_empty() {
            self.kept_timestamp = Some(timestamp);
        }
        is_dropped
    }
}

/// Measures the base layer's share of a track's recent bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct TemporalMeter {
    filter: TemporalFilter,
    packets: u8,
    bytes: usize,
    base_bytes: usize,
}

impl TemporalMeter {
    /// Records a video packet.
    pub fn on_packet(&mut self, codec: Codec, timestamp: u32, payload: &[u8]) {
        self.packets = self.packets.wrapping_add(1);
        if self.packets == 0 {
            self.bytes -= self.bytes / 4;
            self.base_bytes -= self.base_bytes / 4;
        }
        self.bytes += payload.len();
        self.filter.set_base_only(true);
        if !self.filter.drops(codec, timestamp, payload) {
            self.base_bytes += payload.len();
        }
    }

    /// `None` unless dropping the other layers saves at least a tenth, and leaves some video.
    pub fn base_percent(&self) -> Option<u8> {
        let percent = (self.base_bytes * 100).checked_div(self.bytes)?;
        (1..=90).contains(&percent).then_some(percent as u8)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_discardable_packets() {
        let table: [(Codec, &[u8], bool); 11] = [
            (Codec::Vp8, &[0x90, 0xe0, 0x80, 1, 7, 0x40], true),
            (Codec::Vp8, &[0x90, 0xe0, 1, 7, 0x80], true),
            (Codec::Vp8, &[0x90, 0xe0, 0x80, 1, 0xff, 0x20], false),
            (Codec::Vp8, &[0x90, 0x80, 0x80, 1, 0xff, 0xff], false),
            (Codec::Vp9, &[0xe8, 0x80, 1, 0x20], true),
            (Codec::Vp9, &[0xe8, 0x80, 0xff, 0x10], false),
            (Codec::H264, &[0x1c, 0x81], true),
            (Codec::H264, &[0x41], false),
            (Codec::H264, &[24, 0, 1, 0x09, 0, 1, 0x01], true),
            (Codec::H264, &[24, 0, 1, 0x09, 0, 1, 0x67], false),
            (Codec::Av1, &[0x10], false),
        ];
        for (codec, payload, expect) in table {
            assert_eq!(is_discardable(codec, payload), Some(expect), "{codec:?} {payload:x?}");
        }
        assert_eq!(is_discardable(Codec::Vp8, &[0x90, 0xe0, 0x80]), None);
        assert_eq!(is_discardable(Codec::H264, &[24, 0, 9, 0x01]), None);
    }

    #[test]
    fn drops_whole_frames_until_a_keyframe() {
        let mut filter = TemporalFilter::default();
        for (is_base_only, timestamp, unit, expect) in [
            (false, 1, 0x01, false),
            (true, 1, 0x01, false),
            (true, 2, 0x41, false),
            (true, 3, 0x01, true),
            (false, 4, 0x01, true),
            (false, 5, 0x67, false),
            (false, 6, 0x01, false),
        ] {
            filter.set_base_only(is_base_only);
            assert_eq!(filter.drops(Codec::H264, timestamp, &[unit]), expect, "{timestamp}");
        }
    }

    #[test]
    fn measures_the_base_layers_share() {
        for (units, expect) in [([0x41, 0x01], Some(50)), ([0x41, 0x41], None)] {
            let mut meter = TemporalMeter::default();
            (0..100).for_each(|frame| meter.on_packet(Codec::H264, frame, &[units[frame as usize % 2]]));
            assert_eq!(meter.base_percent(), expect);
        }
    }
}
