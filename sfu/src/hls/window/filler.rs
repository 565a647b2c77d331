//! Extends a window with the slate while no stream feeds it.

use super::{Fragment, InitSegment, LISTED_SEGMENTS, TARGET_EXCESS_MS, TARGET_MIN_S, Window};
use crate::hls::audio_track::audio_ticks;
use crate::hls::{MS, slate};
use crate::record::mp4::{AudioCodec, BoxError};
use std::sync::Arc;

const SEGMENT_MAX: u64 = (TARGET_MIN_S * 1_000 + TARGET_EXCESS_MS) * MS;
/// A shorter hole before a stream is covered by its first frame.
const PART_MIN: u64 = 50 * MS;
const LAST_PART: u64 = 200 * MS;
/// The most video that a timeline's first viewer waits for.
const FIRST_WAIT_MAX: u64 = 3_000 * MS;

impl Window {
    /// The slate's initialization segment in place of `init`, which is `init` if that is the slate's already.
    pub(in crate::hls) fn slate_init(&mut self, init: &Arc<InitSegment>) -> Result<Arc<InitSegment>, BoxError> {
        match slate::format(&init.format) {
            format if format == init.format => Ok(init.clone()),
            format => self.new_init(format),
        }
    }

    /// Changes the audio codec after a discontinuity, for a node that cannot convert to AAC.
    pub(in crate::hls) fn use_opus(&mut self) -> Result<(), BoxError> {
        let was_aac = std::mem::replace(&mut self.audio, AudioCodec::Opus) == AudioCodec::Aac;
        if let Some(before) = self.segments.back().filter(|_| was_aac).map(|open| open.inits.clone()) {
            let inits = before.iter().map(|init| self.new_init(slate::format(&init.format)));
            let inits = inits.collect::<Result<_, _>>()?;
            self.open_segment(self.end(), inits);
        }
        Ok(())
    }

    /// Adds the whole parts that end by `until`.
    pub(in crate::hls) fn fill(&mut self, until: u64) -> Result<(), BoxError> {
        while !self.segments.is_empty() && self.end() + self.part_target <= until {
            self.push_slate(self.end() + self.part_target)?;
        }
        Ok(())
    }

    /// Ends the playlists with the hinted part, in a segment of its own. Once a playlist has ended, hls.js loads no
    /// more parts of a segment that it has begun, and would never reach the end.
    pub(in crate::hls) fn finish(&mut self) -> Result<(), BoxError> {
        if let Some(inits) = self.segments.back().map(|open| open.inits.clone()) {
            self.open_segment(self.end(), inits);
        }
        self.has_ended = true;
        self.push_slate(self.end() + LAST_PART)
    }

    /// Fills the time before a stream whose first keyframe is at `start`. Returns where its first segment starts.
    pub(in crate::hls) fn lead_in(&mut self, start: u64, inits: &[Arc<InitSegment>]) -> Result<u64, BoxError> {
        if self.segments.is_empty() {
            let segment = SEGMENT_MAX / self.part_target * self.part_target;
            let padding = LISTED_SEGMENTS * self.target().div_ceil(segment) * segment;
            if !self.is_padded {
                return Ok(start);
            }
            self.playable_at = start + self.hold_back().min(FIRST_WAIT_MAX);
            self.open_segment(start.saturating_sub(padding), inits.to_vec());
        }
        self.fill(start)?;
        if self.end() + PART_MIN <= start {
            self.push_slate(start)?;
        }
        Ok(self.end())
    }

    fn push_slate(&mut self, end: u64) -> Result<(), BoxError> {
        let Some(open) = self.segments.back() else {
            return Ok(());
        };
        let (start, before) = (open.end, open.inits.clone());
        // Only a segment's last part may be short.
        let is_short = open.parts.last().is_some_and(|last| last.duration < self.part_target);
        let is_full = is_short || end > open.start + SEGMENT_MAX;
        let next_init = self.next_init;
        let inits: Result<Vec<_>, _> = before.iter().map(|init| self.slate_init(init)).collect();
        let inits = inits?;
        let audio_start = self.audio_end().max(audio_ticks(start.saturating_sub(SEGMENT_MAX)));
        let audio = slate::silence(self.audio, audio_start..audio_ticks(end));
        let fragment = |init: &Arc<InitSegment>| Fragment::slate(self.next_part, &init.format, start..end, &audio);
        let fragments = inits.iter().map(fragment).collect::<Result<_, _>>()?;
        if is_full || self.next_init != next_init {
            self.open_segment(start, inits);
        }
        self.push_part(end, fragments, &audio);
        Ok(())
    }
}
