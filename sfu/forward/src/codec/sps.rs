//! Parses a sequence parameter set, or SPS (ITU-T H.264, sections 7.3.2.1.1 and E.1).

use super::bits::BitReader;

const NAL_TYPE_MASK: u8 = 0x1f;
const SPS: u8 = 7;
const PPS: u8 = 8;
const STAP_A: u8 = 24;
/// The profiles whose SPS states its chroma format and bit depth.
const HIGH_PROFILES: [u32; 13] = [44, 83, 86, 100, 110, 118, 122, 128, 134, 135, 138, 139, 244];
const CHROMA_420: u32 = 1;
const CHROMA_422: u32 = 2;
const CHROMA_444: u32 = 3;
const EXTENDED_ASPECT_RATIO: u32 = 255;
const MACROBLOCK_PIXELS: u32 = 16;

/// The fields of an SPS that describe its frames.
#[derive(Clone, Copy, Debug)]
pub struct SequenceParameters {
    /// The width before cropping.
    pub width_macroblocks: u32,
    /// The height before cropping, over both fields of an interlaced frame.
    pub height_macroblocks: u32,
    /// Whether no frame is interlaced.
    pub is_progressive: bool,
    /// `max_num_reorder_frames`, if the SPS declares it.
    pub reordered_frames: Option<u32>,
    samples: SampleFormat,
    crop: FrameCrop,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SampleFormat {
    chroma_format: u32,
    is_8_bit: bool,
    is_lossless: bool,
}

/// Implied by the profiles whose SPS states no format.
const BASELINE_SAMPLES: SampleFormat = SampleFormat {
    chroma_format: CHROMA_420,
    is_8_bit: true,
    is_lossless: false,
};

/// The sums of opposite margins. The size of a unit depends on the chroma format and on interlacing.
#[derive(Clone, Copy, Debug, Default)]
struct FrameCrop {
    horizontal_units: u32,
    vertical_units: u32,
}

impl SequenceParameters {
    /// Parses a NAL unit, including its header. `None` if it is malformed.
    pub fn parse(unit: &[u8]) -> Option<SequenceParameters> {
        let mut reader = BitReader::for_nal_unit(unit);
        let profile = reader.bits(8)?;
        reader.bits(16)?; // constraint flags, level_idc
        reader.skip_codes(1)?; // seq_parameter_set_id
        let samples = if HIGH_PROFILES.contains(&profile) {
            read_sample_format(&mut reader)?
        } else {
            BASELINE_SAMPLES
        };
        reader.skip_codes(1)?; // log2_max_frame_num_minus4
        skip_picture_order(&mut reader)?;
        reader.skip_codes(1)?; // max_num_ref_frames
        reader.flag()?; // gaps_in_frame_num_value_allowed_flag
        let width_macroblocks = reader.unsigned()? + 1;
        let mut height_macroblocks = reader.unsigned()? + 1;
        let is_progressive = reader.flag()?;
        if !is_progressive {
            height_macroblocks = height_macroblocks.saturating_mul(2);
            reader.flag()?; // mb_adaptive_frame_field_flag
        }
        reader.flag()?; // direct_8x8_inference_flag
        let crop = read_crop(&mut reader)?;
        Some(SequenceParameters {
            width_macroblocks,
            height_macroblocks,
            is_progressive,
            // Some encoders truncate the VUI, which decoders tolerate.
            reordered_frames: read_reordered_frames(&mut reader),
            samples,
            crop,
        })
    }

    /// Whether the video is 8-bit 4:2:0 without lossless coding.
    pub fn is_8_bit_420(&self) -> bool {
        self.samples == BASELINE_SAMPLES
    }
}

/// The cropped width and height of an SPS, in pixels. `None` if it is malformed or its frames are empty.
pub fn size(unit: &[u8]) -> Option<(u16, u16)> {
    let sps = SequenceParameters::parse(unit)?;
    let (unit_width, unit_height): (u32, u32) = match sps.samples.chroma_format {
        CHROMA_420 => (2, 2),
        CHROMA_422 => (2, 1),
        _ => (1, 1),
    };
    let fields: u32 = if sps.is_progressive { 1 } else { 2 };
    let width = cropped_pixels(sps.width_macroblocks, sps.crop.horizontal_units, unit_width)?;
    let height = cropped_pixels(sps.height_macroblocks, sps.crop.vertical_units, unit_height * fields)?;
    Some((width, height))
}

/// The id of an SPS or a PPS. `None` for another NAL unit.
pub fn parameter_set_id(unit: &[u8]) -> Option<u32> {
    let bits_before_id = match *unit.first()? & NAL_TYPE_MASK {
        SPS => 24,
        PPS => 0,
        _ => return None,
    };
    let mut reader = BitReader::for_nal_unit(unit);
    reader.bits(bits_before_id)?;
    reader.unsigned()
}

/// The SPS in an RTP payload. In a STAP-A, it may follow an access unit delimiter or SEI.
pub(super) fn find_in_payload(payload: &[u8]) -> Option<&[u8]> {
    let is_sps = |unit: &[u8]| unit.first().is_some_and(|header| header & NAL_TYPE_MASK == SPS);
    let (header, mut rest) = payload.split_first()?;
    if header & NAL_TYPE_MASK != STAP_A {
        return is_sps(payload).then_some(payload);
    }
    loop {
        let (length, units) = rest.split_first_chunk::<2>()?;
        let (unit, after) = units.split_at_checked(usize::from(u16::from_be_bytes(*length)))?;
        if is_sps(unit) {
            return Some(unit);
        }
        rest = after;
    }
}

fn cropped_pixels(macroblocks: u32, crop_units: u32, unit_pixels: u32) -> Option<u16> {
    let whole = macroblocks.checked_mul(MACROBLOCK_PIXELS)?;
    let visible = whole.checked_sub(crop_units.checked_mul(unit_pixels)?)?;
    u16::try_from(visible).ok().filter(|pixels| *pixels > 0)
}

fn read_crop(reader: &mut BitReader<'_>) -> Option<FrameCrop> {
    if !reader.flag()? {
        return Some(FrameCrop::default());
    }
    Some(FrameCrop {
        horizontal_units: reader.unsigned()?.saturating_add(reader.unsigned()?),
        vertical_units: reader.unsigned()?.saturating_add(reader.unsigned()?),
    })
}

fn read_sample_format(reader: &mut BitReader<'_>) -> Option<SampleFormat> {
    let chroma_format = reader.unsigned()?;
    if chroma_format == CHROMA_444 {
        reader.flag()?; // separate_colour_plane_flag
    }
    let extra_luma_bits = reader.unsigned()?;
    let extra_chroma_bits = reader.unsigned()?;
    let is_lossless = reader.flag()?;
    if reader.flag()? {
        let list_count = if chroma_format == CHROMA_444 { 12 } else { 8 };
        for list in 0..list_count {
            if reader.flag()? {
                skip_scaling_list(reader, if list < 6 { 16 } else { 64 })?;
            }
        }
    }
    Some(SampleFormat {
        chroma_format,
        is_8_bit: extra_luma_bits == 0 && extra_chroma_bits == 0,
        is_lossless,
    })
}

fn skip_scaling_list(reader: &mut BitReader<'_>, length: usize) -> Option<()> {
    let mut scale: i64 = 8;
    for _ in 0..length {
        scale = (scale + reader.signed()?).rem_euclid(256);
        if scale == 0 {
            break;
        }
    }
    Some(())
}

fn skip_picture_order(reader: &mut BitReader<'_>) -> Option<()> {
    match reader.unsigned()? {
        0 => reader.skip_codes(1),
        1 => {
            reader.flag()?;
            reader.skip_codes(2)?;
            let cycle_length = reader.unsigned()?;
            reader.skip_codes(cycle_length)
        }
        2 => Some(()),
        _ => None,
    }
}

/// The VUI's `max_num_reorder_frames`, if it has one.
fn read_reordered_frames(reader: &mut BitReader<'_>) -> Option<u32> {
    if !reader.flag()? {
        return None;
    }
    if reader.flag()? && reader.bits(8)? == EXTENDED_ASPECT_RATIO {
        reader.bits(32)?;
    }
    reader.skip_optional(1)?; // overscan
    if reader.flag()? {
        reader.bits(4)?; // video_format, video_full_range_flag
        reader.skip_optional(24)?; // colour description
    }
    if reader.flag()? {
        reader.skip_codes(2)?; // chroma location
    }
    reader.skip_optional(65)?; // timing
    let has_nal_hrd = skip_hrd(reader)?;
    let has_vcl_hrd = skip_hrd(reader)?;
    reader.bits(if has_nal_hrd || has_vcl_hrd { 2 } else { 1 })?; // low_delay_hrd_flag, pic_struct_present_flag
    if !reader.flag()? {
        return None;
    }
    reader.flag()?; // motion_vectors_over_pic_boundaries_flag
    reader.skip_codes(4)?; // limits on sizes and motion vectors
    reader.unsigned()
}

/// Returns whether the parameters of a hypothetical reference decoder were present.
fn skip_hrd(reader: &mut BitReader<'_>) -> Option<bool> {
    let is_present = reader.flag()?;
    if is_present {
        let buffer_count = reader.unsigned()? + 1;
        reader.bits(8)?;
        for _ in 0..buffer_count {
            reader.skip_codes(2)?;
            reader.flag()?;
        }
        reader.bits(20)?;
    }
    Some(is_present)
}
