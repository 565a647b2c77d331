//! Judges from a sequence parameter set whether its video can be copied.

use forward::codec::sps::SequenceParameters;

/// The limit of level 5.2, which is 4096 by 2304 pixels.
const MAX_MACROBLOCKS: u32 = 36_864;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct VideoFormat {
    /// Progressive 8-bit 4:2:0, and not oversized.
    pub(crate) plays_in_browsers: bool,
    pub(crate) is_progressive: bool,
    /// An SPS need not declare them, so the timestamps must be watched too.
    pub(crate) declares_b_frames: bool,
    pub(crate) size: FrameSize,
}

/// In macroblocks of 16 by 16 pixels.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FrameSize {
    width: u32,
    height: u32,
}

impl FrameSize {
    pub(crate) fn macroblocks(self) -> u32 {
        self.width.saturating_mul(self.height)
    }
}

impl VideoFormat {
    pub(crate) fn from_sps(unit: &[u8]) -> Option<VideoFormat> {
        let sps = SequenceParameters::parse(unit)?;
        let size = FrameSize {
            width: sps.width_macroblocks,
            height: sps.height_macroblocks,
        };
        Some(VideoFormat {
            plays_in_browsers: sps.is_8_bit_420() && sps.is_progressive && size.macroblocks() <= MAX_MACROBLOCKS,
            is_progressive: sps.is_progressive,
            declares_b_frames: sps.reordered_frames.is_some_and(|count| count > 0),
            size,
        })
    }
}
