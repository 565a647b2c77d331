//! Finds keyframes and their size in AV1 RTP payloads (AOM RTP payload format v1.0; AV1 bitstream, section 5.5).

use super::bits::BitReader;

/// The aggregation header's Z bit: the packet continues an OBU of the previous one.
const CONTINUES_OBU: u8 = 0x80;
/// Its N bit: the first packet of a coded video sequence.
const STARTS_SEQUENCE: u8 = 0x08;

const SEQUENCE_HEADER: u8 = 1;
const FRAME_HEADER: u8 = 3;
const FRAME: u8 = 6;
/// Level 4.0.
const FIRST_LEVEL_WITH_TIERS: u32 = 8;

/// Decodes a LEB128 integer. Returns its value and encoded length.
fn leb128(bytes: &[u8]) -> Option<(usize, usize)> {
    let mut value = 0;
    for (at, byte) in bytes.iter().take(4).enumerate() {
        value |= usize::from(byte & 0x7f) << (7 * at);
        if byte & 0x80 == 0 {
            return Some((value, at + 1));
        }
    }
    None
}

/// Returns an OBU's type and payload.
fn parse_obu(unit: &[u8]) -> Option<(u8, &[u8])> {
    let header = *unit.first()?;
    let has_extension = header & 0x04 != 0;
    let has_size = header & 0x02 != 0;
    let mut at = 1 + usize::from(has_extension);
    if has_size {
        at += leb128(unit.get(at..)?)?.1;
    }
    Some(((header >> 3) & 0x0f, unit.get(at..)?))
}

/// The OBUs that follow an aggregation header, up to the first truncated one.
fn split_obus(aggregation: u8, mut rest: &[u8]) -> impl Iterator<Item = &[u8]> {
    let count = usize::from((aggregation >> 4) & 0x03);
    (1_usize..).map_while(move |number| {
        // When the W field gives the count, the last OBU has no length prefix.
        let (length, prefix_len) = if number == count {
            (rest.len(), 0)
        } else {
            leb128(rest)?
        };
        let (unit, after) = rest.get(prefix_len..)?.split_at_checked(length)?;
        rest = after;
        Some(unit)
    })
}

pub(super) fn is_keyframe(payload: &[u8]) -> Option<bool> {
    let (&aggregation, rest) = payload.split_first()?;
    if aggregation & CONTINUES_OBU != 0 {
        return Some(false);
    }
    if aggregation & STARTS_SEQUENCE != 0 {
        return Some(true);
    }
    // For senders that do not set N: a sequence header, then a frame with `show_existing_frame` = 0 and `frame_type` =
    // KEY_FRAME.
    let mut has_sequence_header = false;
    for unit in split_obus(aggregation, rest) {
        match parse_obu(unit) {
            Some((SEQUENCE_HEADER, [_, ..])) => has_sequence_header = true,
            Some((FRAME_HEADER | FRAME, [first, ..])) => return Some(has_sequence_header && *first >> 5 == 0),
            _ => {}
        }
    }
    Some(false)
}

/// The maximum frame size in the payload's sequence header. Each simulcast layer is a sequence of its own.
pub(super) fn size(payload: &[u8]) -> Option<(u16, u16)> {
    let (&aggregation, rest) = payload.split_first()?;
    if aggregation & CONTINUES_OBU != 0 {
        return None;
    }
    let mut obus = split_obus(aggregation, rest).filter_map(parse_obu);
    let (_, header) = obus.find(|(kind, _)| *kind == SEQUENCE_HEADER)?;
    let mut reader = BitReader::new(header);
    reader.bits(4)?; // seq_profile, still_picture
    let has_reduced_header = reader.flag()?;
    if has_reduced_header {
        reader.bits(5)?; // seq_level_idx
    } else {
        let model_bits = skip_timing(&mut reader)?;
        skip_operating_points(&mut reader, model_bits)?;
    }
    let width_bits = reader.bits(4)? + 1;
    let height_bits = reader.bits(4)? + 1;
    let width = u16::try_from(reader.bits(width_bits)? + 1).ok()?;
    let height = u16::try_from(reader.bits(height_bits)? + 1).ok()?;
    Some((width, height))
}

/// Returns the length in bits of an operating point's decoder model, or 0 if the sequence has no model.
fn skip_timing(reader: &mut BitReader<'_>) -> Option<u32> {
    let has_timing = reader.flag()?;
    if !has_timing {
        return Some(0);
    }
    reader.bits(64)?; // num_units_in_display_tick, time_scale
    if reader.flag()? {
        reader.skip_codes(1)?; // num_ticks_per_picture_minus_1
    }
    let has_model = reader.flag()?;
    if !has_model {
        return Some(0);
    }
    let delay_bits = reader.bits(5)? + 1;
    reader.bits(42)?; // num_units_in_decoding_tick, and the lengths of two times
    Some(2 * delay_bits + 1)
}

fn skip_operating_points(reader: &mut BitReader<'_>, model_bits: u32) -> Option<()> {
    let has_display_delays = reader.flag()?;
    let count = reader.bits(5)? + 1;
    for _ in 0..count {
        reader.bits(12)?; // operating_point_idc
        if reader.bits(5)? >= FIRST_LEVEL_WITH_TIERS {
            reader.flag()?; // seq_tier
        }
        if model_bits > 0 {
            reader.skip_optional(model_bits)?;
        }
        if has_display_delays {
            reader.skip_optional(4)?;
        }
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use crate::Codec;

    #[track_caller]
    fn check(header: &[u8], expect: (u16, u16)) {
        let length = header.len() as u8;
        // Alone, with a length prefix, and with its own size field after a temporal delimiter.
        let prefixes: [&[u8]; 3] = [
            &[0x18, 0x08],
            &[0x08, length + 1, 0x08],
            &[0x28, 2, 0x12, 0, 0x0a, length],
        ];
        for prefix in prefixes {
            assert_eq!(Codec::Av1.size(&[prefix, header].concat()), Some(expect));
            assert_eq!(Codec::Av1.size(&[prefix, &header[..5]].concat()), None);
        }
    }

    #[test]
    fn the_sequence_header_gives_the_frame_size() {
        // libaom in real-time mode.
        check(
            &[0x00, 0x00, 0x00, 0x04, 0x3c, 0xfe, 0xcc, 0xda, 0xf9, 0x00, 0x40],
            (320, 180),
        );
        // SVT-AV1, at a level that has tiers.
        check(
            &[0x00, 0x00, 0x00, 0x42, 0xab, 0xbf, 0xc3, 0x73, 0xef, 0xe4, 0x01],
            (1920, 1080),
        );
        // libaom with a constant frame rate.
        check(
            &[
                0x04, 0x00, 0x00, 0x00, 0x04, 0x00, 0x00, 0x00, 0x7a, 0x80, 0x00, 0x00, 0x66, 0x27, 0xfb, 0x39, 0xb5,
                0xf2, 0x00, 0x80,
            ],
            (640, 360),
        );
        // libaom with a decoder model.
        check(
            &[
                0x04, 0x00, 0x00, 0x00, 0x04, 0x00, 0x00, 0x00, 0x65, 0x78, 0x00, 0x00, 0x00, 0x0a, 0x53, 0x00, 0x00,
                0x07, 0x5f, 0x91, 0x5f, 0x90, 0xbc, 0xc4, 0xff, 0x67, 0x36, 0xbe, 0x40, 0x10,
            ],
            (640, 360),
        );
    }
}
