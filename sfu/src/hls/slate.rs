//! The slate: black H.264 video and silence, which stand in for missing media.
//!
//! `EXT-X-GAP` would be simpler, but video.js and ffmpeg ignore it, and a playlist that stands still makes other players
//! give up. The bitstream (ITU-T H.264, section 7.3) is written directly, in the Constrained Baseline profile. A keyframe
//! has one black I_PCM macroblock from which all others are predicted, and further frames skip every macroblock.

use crate::hls::audio::{AAC_FRAME_TICKS, SILENT_FRAME};
use crate::record::h264::ParameterSets;
use crate::record::mp4::{AudioCodec, Sample, Video};
use crate::record::segment::{SILENCE, SILENCE_TICKS, VIDEO_RATE};
use forward::Codec;
use std::ops::Range;

pub(super) const FRAME_RATE: u64 = 30;
/// Bounds the work for a publisher that announces an absurd size.
const SIDE_MAX: u16 = 2_560;
/// The width of `frame_num`.
const FRAME_NUMBER_BITS: u32 = 8;

/// Writes the payload of one NAL unit.
#[derive(Default)]
struct BitWriter {
    bytes: Vec<u8>,
    pending: u64,
    pending_bits: u32,
}

impl BitWriter {
    fn bits(&mut self, count: u32, value: u32) -> &mut Self {
        self.pending = (self.pending << count) | u64::from(value);
        self.pending_bits += count;
        while self.pending_bits >= 8 {
            self.pending_bits -= 8;
            self.bytes.push((self.pending >> self.pending_bits) as u8);
        }
        self
    }

    /// An unsigned Exp-Golomb code. A signed 0 has the same code.
    fn ue(&mut self, value: u32) -> &mut Self {
        let zeros = (value + 1).ilog2();
        self.bits(zeros, 0).bits(zeros + 1, value + 1)
    }

    fn align(&mut self) -> &mut Self {
        self.bits((8 - self.pending_bits) % 8, 0)
    }

    /// Adds the header, the trailing bits and emulation prevention.
    fn finish(&mut self, header: u8) -> Vec<u8> {
        self.bits(1, 1).align();
        let mut unit = vec![header];
        for &byte in &self.bytes {
            if byte <= 3 && unit.ends_with(&[0, 0]) {
                unit.push(3);
            }
            unit.push(byte);
        }
        unit
    }
}

fn macroblocks(pixels: u16) -> u32 {
    u32::from(pixels).div_ceil(16)
}

fn sps(width: u16, height: u16) -> Vec<u8> {
    let (columns, rows) = (macroblocks(width), macroblocks(height));
    let level = match columns * rows {
        ..=3_600 => 31,
        3_601..=8_192 => 40,
        _ => 51,
    };
    let mut sps = BitWriter::default();
    // Profile, constraints, level and id.
    sps.bits(8, 66).bits(8, 0xc0).bits(8, level).ue(0);
    // Frames are shown in decode order, and have one reference and no gaps in their numbers.
    sps.ue(FRAME_NUMBER_BITS - 4).ue(2).ue(1).bits(1, 0);
    // The size, then the flags for progressive video, direct inference and cropping.
    sps.ue(columns - 1).ue(rows - 1).bits(3, 0b111);
    sps.ue(0).ue((columns * 16 - u32::from(width)) / 2);
    sps.ue(0).ue((rows * 16 - u32::from(height)) / 2);
    // No VUI.
    sps.bits(1, 0).finish(0x67)
}

/// The slate's format in place of `video`. It has the same size, so that a player's layout stays.
pub(super) fn format(video: &Video) -> Video {
    let divisor = video.width.max(video.height).div_ceil(SIDE_MAX).max(1);
    let [width, height] = [video.width, video.height].map(|side| (side / divisor).max(16) & !1);
    Video {
        codec: Codec::H264,
        width,
        height,
        sets: ParameterSets {
            sps: sps(width, height),
            // CAVLC, and defaults for everything else.
            pps: vec![0x68, 0xce, 0x38, 0x80],
        },
        has_varying_sets: false,
    }
}

/// Consecutive keyframes must differ in `id`.
fn keyframe(columns: u32, rows: u32, id: u32) -> Vec<u8> {
    let mut slice = BitWriter::default();
    // First macroblock, I slice, PPS, frame number, id, reference marking and QP delta.
    slice.ue(0).ue(7).ue(0).bits(FRAME_NUMBER_BITS, 0);
    slice.ue(id).bits(2, 0).ue(0);
    // I_PCM, with its luma and chroma samples.
    slice.ue(25).align();
    slice.bytes.extend([16; 256].into_iter().chain([128; 128]));
    for index in 1..columns * rows {
        // Intra 16x16 with DC prediction of luma and chroma, and no QP delta.
        slice.bits(7, 0b001_0011);
        // No coefficients. The neighbours of an I_PCM macroblock use another code table.
        if index == 1 || index == columns {
            slice.bits(6, 0b11);
        } else {
            slice.bits(1, 1);
        }
    }
    slice.finish(0x65)
}

fn skipped_frame(macroblocks: u32, number: u32) -> Vec<u8> {
    let mut slice = BitWriter::default();
    // First macroblock, P slice, PPS, frame number, default references, QP delta and the skip run.
    slice.ue(0).ue(5).ue(0);
    slice.bits(FRAME_NUMBER_BITS, number % (1 << FRAME_NUMBER_BITS));
    slice.bits(3, 0).ue(0).ue(macroblocks).finish(0x41)
}

fn sample(span: Range<u64>, key: bool, data: Vec<u8>) -> Sample {
    Sample {
        at: span.start,
        presented_at: span.start,
        duration: (span.end - span.start) as u32,
        key,
        data,
    }
}

/// The frames of the part with this number and time span, in place of `replaced`. The first is a keyframe.
pub(super) fn video(replaced: &Video, part: u64, span: Range<u64>) -> Vec<Sample> {
    let (format, duration) = (format(replaced), span.end - span.start);
    let (columns, rows) = (macroblocks(format.width), macroblocks(format.height));
    let count = (duration * FRAME_RATE / VIDEO_RATE).max(1);
    let prefixed = |unit: Vec<u8>| [&(unit.len() as u32).to_be_bytes()[..], &unit].concat();
    let at = |index: u64| span.start + duration * index / count;
    let frame = |index: u64| {
        let data = match index {
            0 => format
                .sets
                .prepend_to(&prefixed(keyframe(columns, rows, (part % 2) as u32))),
            _ => prefixed(skipped_frame(columns * rows, index as u32)),
        };
        sample(at(index)..at(index + 1), index == 0, data)
    };
    (0..count).map(frame).collect()
}

/// As many silent frames as fit into a time span at 48 kHz.
pub(super) fn silence(codec: AudioCodec, span: Range<u64>) -> Vec<Sample> {
    let (step, data) = match codec {
        AudioCodec::Aac => (u64::from(AAC_FRAME_TICKS), &SILENT_FRAME[..]),
        AudioCodec::Opus => (u64::from(SILENCE_TICKS), &SILENCE[..]),
    };
    let starts = (0..span.end.saturating_sub(span.start) / step).map(|index| span.start + index * step);
    starts.map(|at| sample(at..at + step, true, data.to_vec())).collect()
}
