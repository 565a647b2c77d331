//! The video frames of each simulcast layer that are not in a part yet. A stream without simulcast has one layer.

use crate::hls::MS;
use crate::record::depacketizer::Frame;
use crate::record::h264::ParameterSets;
use crate::record::mp4::{Sample, Video};
use crate::record::segment::{VIDEO_RATE, push_in_decode_order, ticks};
use forward::Codec;
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

/// Limits of a layer's queue. Beyond them, frames are dropped until the next keyframe.
const FRAMES_MAX: usize = 900;
const BYTES_MAX: usize = 16 << 20;
/// A layer is inactive when it is this far behind the newest frame. It exceeds the wait for a retransmission.
pub(super) const SILENCE_MAX: u64 = 500 * MS;

/// One layer's queue of frames, in decode order.
#[derive(Debug, Default)]
pub(super) struct LayerQueue {
    samples: Vec<Sample>,
    /// The format of each keyframe in `samples`.
    formats: VecDeque<Video>,
    /// Whether every frame since the latest keyframe was queued.
    is_decodable: bool,
    /// Position and RTP time of the frame that is presented last.
    newest: Option<(u64, u64)>,
    /// Position of the latest keyframe, which no later frame may precede.
    keyframe_at: u64,
    pub(super) height: u16,
    pub(super) bitrate: u64,
}

impl LayerQueue {
    /// Returns whether the frame was queued.
    fn push(&mut self, frame: Frame, mut at: u64, sets: &ParameterSets) -> bool {
        let format = frame.key.then(|| Video::of(Codec::H264, &frame.data, sets));
        let bytes: usize = self.samples.iter().map(|sample| sample.data.len()).sum();
        let fits = self.samples.len() < FRAMES_MAX && bytes + frame.data.len() <= BYTES_MAX;
        self.is_decodable = fits && format.as_ref().map_or(self.is_decodable, Option::is_some);
        if !self.is_decodable {
            return false;
        }
        // Only a B-frame may go before earlier frames, even if the track has been moved back.
        if let Some((newest, newest_ticks)) = self.newest
            && (frame.key || frame.ticks >= newest_ticks)
        {
            at = at.max(newest + 1);
        }
        at = at.max(self.keyframe_at + 1);
        self.newest = self.newest.max(Some((at, frame.ticks)));
        let data = match format.flatten() {
            Some(format) => {
                (self.height, self.keyframe_at) = (format.height, at);
                self.formats.push_back(format);
                // Some clients read only the first initialization segment.
                sets.prepend_to(&frame.data)
            }
            None => frame.data,
        };
        push_in_decode_order(&mut self.samples, at, frame.key, data);
        true
    }

    /// Whether a frame after `at` has arrived.
    pub(super) fn has_passed(&self, at: u64) -> bool {
        self.newest.is_some_and(|(newest, _)| newest > at)
    }

    pub(super) fn samples(&self) -> &[Sample] {
        &self.samples
    }

    /// The index, position and format of each queued keyframe.
    pub(super) fn keyframes(&self) -> impl Iterator<Item = (usize, u64, &Video)> {
        let keyframes = self.samples.iter().enumerate().filter(|(_, sample)| sample.key);
        let formats = keyframes.zip(&self.formats);
        formats.map(|((index, sample), format)| (index, sample.at, format))
    }

    /// Removes the first `count` frames, and times them to fill `start..end` exactly. Frames that arrived too late for
    /// their own part are compressed, since later frames depend on them.
    pub(super) fn take(&mut self, count: usize, start: u64, end: u64) -> Vec<Sample> {
        let mut taken: Vec<Sample> = self.samples.drain(..count).collect();
        self.formats.drain(..taken.iter().filter(|sample| sample.key).count());
        let step = MS.min((end - start) / count.max(1) as u64);
        let mut next = end;
        for (index, sample) in taken.iter_mut().enumerate().rev() {
            let at = match index {
                0 => start,
                _ => sample.at.max(start + index as u64 * step).min(next - step),
            };
            if sample.presented_at == sample.at {
                sample.presented_at = at;
            }
            (sample.at, sample.duration) = (at, (next - at) as u32);
            next = at;
        }
        taken
    }
}

/// A stream's layers, by track number.
#[derive(Debug, Default)]
pub(super) struct Layers {
    pub(super) queues: BTreeMap<u8, LayerQueue>,
    /// Position of the newest frame of any layer.
    pub(super) newest: u64,
    arrived_us: u64,
}

impl Layers {
    /// Notes a layer's bitrate. A paused layer becomes known here, with the height of its last keyframe.
    pub(super) fn describe(&mut self, track: u8, height: u16, bitrate: u64) {
        if height > 0 {
            self.queues.entry(track).or_insert_with(|| LayerQueue {
                height,
                ..LayerQueue::default()
            });
        }
        if let Some(layer) = self.queues.get_mut(&track) {
            layer.bitrate = bitrate;
        }
    }

    /// Returns whether the frame was queued. A layer starts with a keyframe whose parameter sets are known.
    pub(super) fn push(&mut self, track: u8, frame: Frame, at: u64, sets: &ParameterSets, now_us: u64) -> bool {
        let is_queued = self.queues.entry(track).or_default().push(frame, at, sets);
        if is_queued {
            (self.newest, self.arrived_us) = (self.newest.max(at), now_us);
        }
        is_queued
    }

    /// The position that the video would have reached by now if it had kept arriving. Unlike the clock, this does not
    /// run away from a publisher whose timestamps have fallen behind.
    pub(super) fn expected(&self, now_us: u64) -> u64 {
        self.newest + ticks(now_us.saturating_sub(self.arrived_us), VIDEO_RATE)
    }

    pub(super) fn is_active(&self, track: u8) -> bool {
        let since = self.newest.saturating_sub(SILENCE_MAX);
        self.queues.get(&track).is_some_and(|layer| layer.has_passed(since))
    }

    /// The layers whose size is known, best first.
    pub(super) fn ranked(&self) -> Vec<(u8, &LayerQueue)> {
        let sized = self.queues.iter().filter(|(_, layer)| layer.height > 0);
        let mut ranked: Vec<(u8, &LayerQueue)> = sized.map(|(track, layer)| (*track, layer)).collect();
        ranked.sort_by_key(|(_, layer)| Reverse(layer.height));
        ranked
    }
}
