//! Cuts all renditions into parts and segments at the same instants, so that their sequence numbers, dates and
//! discontinuities agree by construction.
//!
//! A rendition reads from one layer, its source, for a whole segment. It prefers its own layer, then the best one
//! below, and can change only to a layer that starts the segment with a keyframe. If a part has no frame from the
//! source, the rendition shows the slate until a keyframe starts another segment.

use crate::hls::MS;
use crate::hls::audio_track::AudioTrack;
use crate::hls::layers::{LayerQueue, Layers, SILENCE_MAX};
use crate::hls::window::{Fragment, InitSegment, SEGMENT_BYTES_MAX, Variant, Window};
use crate::record::mp4::{BoxError, Video};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A segment ends at the first keyframe after this that all active layers share. It is half of the longest
/// segment, so that short GOPs always fit.
const SEGMENT_MIN: u64 = 1_200 * MS;
/// The least room that is worth another part in a segment.
const LAST_PART_MIN: u64 = 300 * MS;
/// A keyframe is requested this far into a segment. It then arrives just before 2 s, without adding a short part.
const KEYFRAME_DUE: u64 = 1_800 * MS;
const REQUEST_INTERVAL_US: u64 = 1_000_000;
/// Keyframes of different layers that are this close start the same segment.
const KEYFRAME_SKEW: u64 = 100 * MS;
/// Frames of different layers that are this close count as simultaneous. It is also the shortest part.
const FRAME_SKEW: u64 = 10 * MS;
/// A part is cut without its remaining frames when they are this late.
const STALL: u64 = 1_000 * MS;
/// How long parts wait for a slower layer.
const LAYER_WAIT_US: u64 = 600_000;
/// How long a part waits for its audio. It covers a burst from MPEG-TS and its conversion.
const AUDIO_WAIT_US: u64 = 1_000_000;

#[derive(Clone, Debug)]
struct Rendition {
    source: Option<u8>,
    init: Arc<InitSegment>,
}

/// Where the next part ends.
#[derive(Clone, Copy, Debug)]
struct Cut {
    end: u64,
    /// Position of the keyframe that starts the next segment.
    keyframe: Option<u64>,
    ends_segment: bool,
}

impl Cut {
    /// The index of the layer's keyframe at this cut. It must be the nearest, so that the keyframe that caused the cut
    /// starts the next segment and cannot cause another.
    fn keyframe_in(self, layer: &LayerQueue) -> Option<usize> {
        let cause = self.keyframe?;
        let near = cause.saturating_sub(KEYFRAME_SKEW)..=self.end + KEYFRAME_SKEW;
        let candidates = layer.keyframes().filter(|(_, at, _)| near.contains(at));
        let nearest = candidates.min_by_key(|(_, at, _)| at.abs_diff(cause));
        nearest.map(|(index, _, _)| index)
    }

    /// How many of the layer's frames go before this cut.
    fn frames_of(self, layer: &LayerQueue) -> usize {
        if let Some(index) = self.keyframe_in(layer) {
            return index;
        }
        let samples = layer.samples();
        match samples.partition_point(|sample| sample.at + FRAME_SKEW < self.end) {
            // Showing the next frame early avoids a gap at a low frame rate.
            0 => usize::from(samples.first().is_some_and(|next| !next.key)),
            // The last frame of a layer that has stopped fills the next part, until a keyframe replaces the layer.
            count if count == samples.len() && count > 1 => count - 1,
            count => count,
        }
    }
}

/// Moves frames from the layers into a window.
#[derive(Debug, Default)]
pub(super) struct Cutter {
    pub(super) layers: Layers,
    /// Empty until the first segment opens.
    renditions: Vec<Rendition>,
    /// Start of the next part.
    position: u64,
    segment_start: u64,
    /// Whether the open segment starts with a keyframe in some rendition.
    is_independent: bool,
    waiting_since_us: Option<u64>,
    audio_behind_since_us: Option<u64>,
    requested_at_us: Option<u64>,
}

impl Cutter {
    /// Starts the timeline at the first keyframe.
    pub(super) fn start(&mut self, at: u64) {
        (self.position, self.segment_start, self.is_independent) = (at, at, true);
    }

    /// How far the frames or the slate have come.
    pub(super) fn progress(&self, now_us: u64) -> u64 {
        let overdue = self.layers.expected(now_us).saturating_sub(STALL);
        self.layers.newest.max(self.position).max(overdue)
    }

    /// Whether to request a keyframe on every layer now. Before `start`, one is always needed.
    pub(super) fn poll_keyframe_request(&mut self, now_us: u64) -> bool {
        let expected = self.layers.expected(now_us);
        let is_needed = !self.is_independent
            || expected >= self.segment_start + KEYFRAME_DUE
            || expected >= self.layers.newest + SILENCE_MAX
            || self.is_stranded();
        let is_allowed = |at_us: u64| now_us >= at_us + REQUEST_INTERVAL_US;
        let is_due = is_needed && self.requested_at_us.is_none_or(is_allowed);
        if is_due {
            self.requested_at_us = Some(now_us);
        }
        is_due
    }

    /// Publishes every part that is ready.
    pub(super) fn advance(&mut self, audio: &mut AudioTrack, window: &mut Window, now_us: u64) -> Result<(), BoxError> {
        if self.renditions.is_empty() {
            // The other layers' first keyframes get time to arrive.
            if self.layers.expected(now_us) < self.position + SILENCE_MAX {
                return Ok(());
            }
            self.open_segment(window)?;
        }
        while let Some(cut) = self.next_cut(window, now_us) {
            let since_us = *self.waiting_since_us.get_or_insert(now_us);
            let is_audio_behind = audio.is_behind(cut.end, now_us);
            self.audio_behind_since_us = is_audio_behind.then_some(self.audio_behind_since_us.unwrap_or(now_us));
            let awaits_audio = self
                .audio_behind_since_us
                .is_some_and(|at_us| now_us < at_us + AUDIO_WAIT_US);
            if awaits_audio || (!self.has_all_video(cut, window) && now_us < since_us + LAYER_WAIT_US) {
                return Ok(());
            }
            self.publish(cut, audio, window)?;
            if cut.ends_segment {
                self.open_segment(window)?;
            }
        }
        (self.waiting_since_us, self.audio_behind_since_us) = (None, None);
        Ok(())
    }

    /// Publishes the remaining frames of a stream that has ended.
    pub(super) fn finish(&mut self, audio: &mut AudioTrack, window: &mut Window) -> Result<(), BoxError> {
        while !self.renditions.is_empty() && self.position + KEYFRAME_SKEW <= self.layers.newest {
            let cut = self.next_cut(window, 0).unwrap_or(Cut {
                end: self.layers.newest,
                keyframe: None,
                ends_segment: true,
            });
            self.publish(cut, audio, window)?;
            if cut.ends_segment {
                self.open_segment(window)?;
            }
        }
        Ok(())
    }

    /// Whether a rendition needs a keyframe to go on.
    fn is_stranded(&self) -> bool {
        let mut sources = self.renditions.iter().map(|rendition| rendition.source);
        !sources.all(|source| source.is_some_and(|track| self.layers.is_active(track)))
    }

    /// Whether a keyframe of the layer `track` starts a new segment.
    fn is_boundary(&self, track: u8, at: u64, format: &Video) -> bool {
        let readers = || self.renditions.iter().filter(|reader| reader.source == Some(track));
        if readers().any(|reader| reader.init.format != *format) {
            return true;
        }
        let is_first = self.position == self.segment_start && at <= self.position + KEYFRAME_SKEW;
        let starts_open_segment = is_first && readers().next().is_some();
        // Ending the segment early cancels the request at `KEYFRAME_DUE`, which the other layers may still need.
        let shortest = if self.is_keyframe_shared(at) {
            SEGMENT_MIN
        } else {
            KEYFRAME_DUE
        };
        let is_wanted = at >= self.segment_start + shortest || !self.is_independent || self.is_stranded();
        is_wanted && !starts_open_segment && self.layers.is_active(track)
    }

    /// Whether every active layer has a keyframe near `at`.
    fn is_keyframe_shared(&self, at: u64) -> bool {
        self.layers.queues.iter().all(|(track, layer)| {
            let mut keyframes = layer.keyframes();
            !self.layers.is_active(*track) || keyframes.any(|(_, other, _)| other.abs_diff(at) <= KEYFRAME_SKEW)
        })
    }

    /// The latest end of the next part.
    fn limit(&self, window: &Window) -> u64 {
        (self.position + window.part_target).min(self.segment_start + window.segment_max())
    }

    fn next_cut(&self, window: &Window, now_us: u64) -> Option<Cut> {
        let limit = self.limit(window);
        let boundaries = self.layers.queues.iter().filter_map(|(track, layer)| {
            let mut keyframes = layer.keyframes();
            keyframes.find_map(|(_, at, format)| self.is_boundary(*track, at, format).then_some(at))
        });
        if let Some(at) = boundaries.min().filter(|at| *at <= limit) {
            return Some(self.cut_at_keyframe(at));
        }
        if self.layers.newest <= limit && self.layers.expected(now_us) <= limit + STALL {
            return None;
        }
        // A part must last 85 % of the target. The lowest layer leads, since it may have the lowest frame rate.
        let allowed = self.position + (window.part_target * 85).div_ceil(100)..=limit;
        let ranked = self.layers.ranked();
        let lead = ranked.iter().rev().find(|(track, _)| self.layers.is_active(*track));
        let frame = lead.and_then(|(_, layer)| layer.samples().iter().rev().find(|frame| allowed.contains(&frame.at)));
        Some(Cut {
            end: frame.map_or(limit, |frame| frame.at),
            keyframe: None,
            ends_segment: limit + LAST_PART_MIN > self.segment_start + window.segment_max(),
        })
    }

    /// Ends the segment at a keyframe. If its last part would be too short to have a frame in every rendition, the
    /// segment ends with the previous part instead.
    fn cut_at_keyframe(&self, at: u64) -> Cut {
        let cut = Cut {
            end: at.max(self.position + FRAME_SKEW),
            keyframe: Some(at),
            ends_segment: true,
        };
        let sources = self.renditions.iter().filter_map(|rendition| rendition.source);
        let mut sources = sources.filter_map(|track| self.layers.queues.get(&track));
        let is_too_short = at < self.position + FRAME_SKEW
            || (at < self.position + KEYFRAME_SKEW && sources.any(|layer| cut.frames_of(layer) == 0));
        let has_parts = self.position > self.segment_start;
        let end = if is_too_short && has_parts {
            self.position
        } else {
            cut.end
        };
        Cut { end, ..cut }
    }

    /// Whether every layer has delivered its share of the part, or is not expected to.
    fn has_all_video(&self, cut: Cut, window: &Window) -> bool {
        let horizon = match cut.keyframe {
            Some(_) => cut.end + KEYFRAME_SKEW,
            None => self.limit(window),
        };
        let has_stalled = cut.keyframe.is_none() && self.layers.newest <= horizon;
        // When a stall ends, the first layer to resume makes all others look inactive.
        let is_resuming = self.layers.newest <= horizon && self.is_stranded();
        let has_video = self.layers.queues.iter().all(|(track, layer)| {
            let is_expected = is_resuming || self.layers.is_active(*track);
            !is_expected || layer.has_passed(horizon) || cut.keyframe_in(layer).is_some()
        });
        has_stalled || has_video
    }

    fn publish(&mut self, cut: Cut, audio: &mut AudioTrack, window: &mut Window) -> Result<(), BoxError> {
        let start = std::mem::replace(&mut self.position, cut.end);
        if cut.end == start {
            for layer in self.layers.queues.values_mut() {
                layer.take(cut.keyframe_in(layer).unwrap_or(0), start, start);
            }
            return Ok(());
        }
        let audio_samples = audio.take(cut.end);
        let mut by_layer = BTreeMap::new();
        for (track, layer) in &mut self.layers.queues {
            let video = layer.take(cut.frames_of(layer), start, cut.end);
            // Clients require video in every part.
            if !video.is_empty() {
                by_layer.insert(*track, Fragment::new(window.next_part, &video, &audio_samples)?);
            }
        }
        by_layer.retain(|_, fragment| fragment.bytes.len() <= SEGMENT_BYTES_MAX);
        let (mut fragments, mut needs_segment) = (Vec::new(), false);
        for (index, rendition) in self.renditions.iter_mut().enumerate() {
            let fragment = match rendition.source.and_then(|track| by_layer.get(&track)) {
                Some(fragment) => fragment.clone(),
                None => {
                    needs_segment |= rendition.source.take().is_some();
                    rendition.init = window.slate_init(&rendition.init)?;
                    Fragment::slate(window.next_part, &rendition.init.format, start..cut.end, &audio_samples)?
                }
            };
            needs_segment |= !window.has_space(index, fragment.bytes.len());
            fragments.push(fragment);
        }
        if needs_segment {
            (self.segment_start, self.is_independent) = (start, false);
            window.open_segment(start, self.inits());
        }
        window.push_part(cut.end, fragments, &audio_samples);
        Ok(())
    }

    /// The layer's format, if its next frame is a keyframe that can start a segment here.
    fn starting_format<'a>(&self, layer: &'a LayerQueue) -> Option<&'a Video> {
        let (index, at, format) = layer.keyframes().next()?;
        (index == 0 && at <= self.position + KEYFRAME_SKEW).then_some(format)
    }

    /// The source of the rendition `index` for the next segment, and its format if it starts with a keyframe.
    fn choose_source(&self, index: usize, current: Option<u8>) -> Option<(u8, Option<Video>)> {
        let ranked = self.layers.ranked();
        let (higher, lower) = ranked.split_at(index);
        let usable = lower.iter().chain(higher.iter().rev()).filter_map(|(track, layer)| {
            let format = self.starting_format(layer);
            (format.is_some() || current == Some(*track)).then(|| (*track, format.cloned()))
        });
        usable.min_by_key(|(track, _)| !self.layers.is_active(*track))
    }

    fn open_segment(&mut self, window: &mut Window) -> Result<(), BoxError> {
        let variants = self.layers.ranked().into_iter().map(|(_, layer)| Variant {
            height: layer.height,
            bitrate: layer.bitrate,
        });
        window.variants = variants.collect();
        let previous = std::mem::take(&mut self.renditions);
        self.is_independent = false;
        for index in 0..window.variants.len() {
            let before = previous.get(index).or(previous.last());
            let (source, format) = self.choose_source(index, before.and_then(|old| old.source)).unzip();
            let format = format.flatten();
            self.is_independent |= format.is_some();
            let init = match (format, before) {
                (Some(format), _) if before.is_none_or(|old| old.init.format != format) => window.new_init(format)?,
                (_, Some(old)) => old.init.clone(),
                // Unreachable: the first segment starts at a keyframe, which every rendition can use.
                (_, None) => continue,
            };
            self.renditions.push(Rendition { source, init });
        }
        if previous.is_empty() {
            self.position = window.lead_in(self.position, &self.inits())?;
        }
        self.segment_start = self.position;
        if self.is_independent {
            self.requested_at_us = None;
        }
        window.open_segment(self.position, self.inits());
        Ok(())
    }

    fn inits(&self) -> Vec<Arc<InitSegment>> {
        self.renditions.iter().map(|rendition| rendition.init.clone()).collect()
    }
}
