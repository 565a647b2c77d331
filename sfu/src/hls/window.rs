//! The recent segments of a show's timeline, and the rules for which requests they satisfy.
//!
//! All renditions have the same segments and parts, so the window stores each once, with one body per rendition.

mod checkpoint;
mod filler;

use crate::hls::audio_track::audio_ticks;
use crate::hls::{HlsError, MS, slate};
use crate::record::mp4::{self, AudioCodec, BoxError, Sample, Video};
use bytes::Bytes;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// A playlist lists at least this many complete segments (Apple's rule 8.11), and as many target durations.
pub(super) const LISTED_SEGMENTS: u64 = 6;
/// In target durations. A delisted segment must stay available for its own duration plus the playlist's.
const RETAINED_TARGETS: u64 = 15;
/// The range of `EXT-X-TARGETDURATION`.
const TARGET_MIN_S: u64 = 2;
const TARGET_MAX_S: u64 = 10;
/// How far a segment may exceed the target duration, to which it must round.
const TARGET_EXCESS_MS: u64 = 400;
/// The longest keyframe interval with which every segment can start with a keyframe.
pub(super) const GOP_MAX_MS: u64 = TARGET_MAX_S * 1_000 + TARGET_EXCESS_MS;
/// Above this size, segments are dropped before their time.
pub(super) const WINDOW_BYTES_MAX: usize = 64 << 20;
/// Maximum size of one rendition's segment.
pub(super) const SEGMENT_BYTES_MAX: usize = 8 << 20;

/// An initialization segment.
#[derive(Debug)]
pub(super) struct InitSegment {
    pub(super) number: u64,
    pub(super) format: Video,
    pub(super) bytes: Bytes,
}

/// One rendition's media in a part.
#[derive(Clone, Debug)]
pub(super) struct Fragment {
    pub(super) bytes: Bytes,
    /// Whether it starts with a keyframe.
    pub(super) is_independent: bool,
    /// The seller's frames in it. 0 for the slate.
    pub(super) frames: u32,
}

impl Fragment {
    pub(super) fn new(part: u64, video: &[Sample], audio: &[Sample]) -> Result<Fragment, BoxError> {
        Ok(Fragment {
            bytes: mp4::fragment((part + 1) as u32, video, audio)?.into(),
            is_independent: video.first().is_some_and(|first| first.key),
            frames: video.len() as u32,
        })
    }

    pub(super) fn slate(part: u64, format: &Video, span: Range<u64>, audio: &[Sample]) -> Result<Fragment, BoxError> {
        let fragment = Fragment::new(part, &slate::video(format, part, span), audio)?;
        Ok(Fragment { frames: 0, ..fragment })
    }
}

/// A partial segment.
#[derive(Clone, Debug)]
pub(super) struct Part {
    pub(super) number: u64,
    pub(super) duration: u64,
    /// The time span of its audio, at 48 kHz.
    audio: Range<u64>,
    /// By rendition.
    fragments: Vec<Fragment>,
}

/// A rendition that was added later, or that the current stream lacks, shares the media of the lowest one.
fn of_rendition<T>(items: &[T], rendition: usize) -> Option<&T> {
    items.get(rendition).or(items.last())
}

impl Part {
    pub(super) fn fragment(&self, rendition: usize) -> Option<&Fragment> {
        of_rendition(&self.fragments, rendition)
    }
}

/// A media segment, complete or not.
#[derive(Clone, Debug)]
pub(super) struct Segment {
    pub(super) msn: u64,
    pub(super) start: u64,
    pub(super) end: u64,
    /// The discontinuity sequence number. It rises in all renditions when any changes its format.
    pub(super) discontinuity: u64,
    inits: Vec<Arc<InitSegment>>,
    pub(super) parts: Vec<Part>,
}

impl Segment {
    pub(super) fn init(&self, rendition: usize) -> Option<&Arc<InitSegment>> {
        of_rendition(&self.inits, rendition)
    }

    pub(super) fn fragments(&self, rendition: usize) -> impl Iterator<Item = &Fragment> {
        self.parts.iter().filter_map(move |part| part.fragment(rendition))
    }

    pub(super) fn size(&self, rendition: usize) -> usize {
        self.fragments(rendition).map(|fragment| fragment.bytes.len()).sum()
    }
}

/// The layer that a rendition carries when all layers are active.
#[derive(Clone, Copy, Debug)]
pub(super) struct Variant {
    pub(super) height: u16,
    pub(super) bitrate: u64,
}

/// What has been published of a timeline.
#[derive(Clone, Debug)]
pub(super) struct Window {
    pub(super) part_target: u64,
    /// `EXT-X-TARGETDURATION`, which must never change.
    pub(super) target_s: u64,
    pub(super) audio: AudioCodec,
    /// Unix time of the timeline's start.
    pub(super) zero_unix_ms: u64,
    /// By rendition.
    pub(super) variants: Vec<Variant>,
    /// Oldest first. The last one is open, and may have no part yet.
    pub(super) segments: VecDeque<Segment>,
    pub(super) next_part: u64,
    next_init: u64,
    first_msn: u64,
    /// Whether the first segment is preceded by enough slate for a full playlist.
    is_padded: bool,
    /// From here on, a player that joins at the hold-back starts after that slate.
    playable_at: u64,
    pub(super) has_ended: bool,
}

impl Window {
    /// A window whose numbers start at 0.
    pub(super) fn new(part_target: Duration, audio: AudioCodec, zero_unix_ms: u64) -> Window {
        Window {
            part_target: part_target.as_millis().clamp(200, 2_000) as u64 * MS,
            target_s: TARGET_MIN_S,
            audio,
            zero_unix_ms,
            variants: Vec::new(),
            segments: VecDeque::new(),
            next_part: 0,
            next_init: 0,
            first_msn: 0,
            is_padded: false,
            playable_at: 0,
            has_ended: false,
        }
    }

    /// Prepares an empty window for players. Its numbers come from the clock, because caches may still have files of
    /// the show's previous timeline. Some clients parse a media sequence number as a 31-bit integer.
    pub(super) fn for_players(self, keyframe_interval_ms: u64) -> Window {
        let target_s = keyframe_interval_ms.saturating_sub(TARGET_EXCESS_MS).div_ceil(1_000);
        let is_supported = (TARGET_MIN_S..=TARGET_MAX_S).contains(&target_s);
        Window {
            target_s: if is_supported { target_s } else { TARGET_MIN_S },
            next_part: self.zero_unix_ms,
            next_init: self.zero_unix_ms,
            first_msn: self.zero_unix_ms / 250 % (1 << 30),
            is_padded: true,
            ..self
        }
    }

    pub(super) fn target(&self) -> u64 {
        self.target_s * 1_000 * MS
    }

    /// Without a keyframe, a segment ends after this long.
    pub(super) fn segment_max(&self) -> u64 {
        self.target() + TARGET_EXCESS_MS * MS
    }

    /// `PART-HOLD-BACK`. Apple's rule 14.3 requires three parts.
    pub(super) fn hold_back(&self) -> u64 {
        3 * self.part_target
    }

    /// Where the next part starts. 0 before the first segment.
    pub(super) fn end(&self) -> u64 {
        self.segments.back().map_or(0, |open| open.end)
    }

    fn parts(&self) -> impl DoubleEndedIterator<Item = &Part> {
        self.segments.iter().flat_map(|segment| &segment.parts)
    }

    /// Where the next part's audio starts, at 48 kHz.
    fn audio_end(&self) -> u64 {
        let last = self.parts().next_back();
        last.map_or(audio_ticks(self.end()), |part| part.audio.end)
    }

    pub(super) fn new_init(&mut self, format: Video) -> Result<Arc<InitSegment>, BoxError> {
        let bytes = mp4::init_with(Some(&format), Some(self.audio))?.into();
        let number = self.next_init;
        self.next_init += 1;
        Ok(Arc::new(InitSegment { number, format, bytes }))
    }

    /// Completes the open segment and opens the next. An open segment without a part is replaced, which no player
    /// notices, because a segment is listed only with its first part.
    pub(super) fn open_segment(&mut self, start: u64, inits: Vec<Arc<InitSegment>>) {
        self.segments.retain(|segment| !segment.parts.is_empty());
        let (msn, discontinuity) = self.segments.back().map_or((self.first_msn, 0), |last| {
            let number = |inits: &[Arc<InitSegment>], rendition| of_rendition(inits, rendition).map(|init| init.number);
            let mut renditions = 0..inits.len().max(last.inits.len());
            let has_changed = renditions.any(|rendition| number(&inits, rendition) != number(&last.inits, rendition));
            (last.msn + 1, last.discontinuity + u64::from(has_changed))
        });
        self.segments.push_back(Segment {
            msn,
            start,
            end: start,
            discontinuity,
            inits,
            parts: Vec::new(),
        });
        let retained = RETAINED_TARGETS * self.target();
        while self.segments.len() > 3 && (self.segments[0].end + retained < start || self.size() > WINDOW_BYTES_MAX) {
            self.segments.pop_front();
        }
    }

    /// The size of all renditions' media.
    pub(super) fn size(&self) -> usize {
        let fragments = self.parts().flat_map(|part| &part.fragments);
        fragments.map(|fragment| fragment.bytes.len()).sum()
    }

    /// Whether the rendition's open segment can take `bytes` more.
    pub(super) fn has_space(&self, rendition: usize, bytes: usize) -> bool {
        let size = self.segments.back().map_or(0, |open| open.size(rendition));
        size + bytes <= SEGMENT_BYTES_MAX
    }

    /// Extends the open segment to `end`.
    pub(super) fn push_part(&mut self, end: u64, fragments: Vec<Fragment>, audio: &[Sample]) {
        let audio_start = audio.first().map_or(self.audio_end(), |first| first.at);
        let audio_end = audio
            .last()
            .map_or(audio_start, |last| last.at + u64::from(last.duration));
        let Some(open) = self.segments.back_mut() else { return };
        open.parts.push(Part {
            number: self.next_part,
            duration: end - open.end,
            audio: audio_start..audio_end,
            fragments,
        });
        open.end = end;
        self.next_part += 1;
    }

    /// Clients reject a playlist without a complete segment.
    pub(super) fn is_playable(&self) -> bool {
        let first = self.segments.front();
        first.is_some_and(|first| self.is_complete(first.msn)) && (self.has_ended || self.end() >= self.playable_at)
    }

    /// Whether playlists list the segment as complete. That waits for the next segment's first part: after a playlist
    /// that ends with a complete segment and a hint, video.js asks for an old update, and a cache then keeps it there.
    pub(super) fn is_complete(&self, msn: u64) -> bool {
        let newest = self.last_part();
        newest.is_some_and(|(newest, _)| msn < newest + u64::from(self.has_ended))
    }

    /// The media sequence number and index of the newest part.
    pub(super) fn last_part(&self) -> Option<(u64, usize)> {
        let mut newest_first = self.segments.iter().rev();
        newest_first.find_map(|segment| Some((segment.msn, segment.parts.len().checked_sub(1)?)))
    }

    /// Whether the playlists satisfy a blocking reload. A part index beyond a segment's end means the first part of the
    /// next segment.
    pub(super) fn has_reached(&self, msn: u64, part: Option<u32>) -> Result<bool, HlsError> {
        if self.has_ended {
            return Ok(true);
        }
        let (open, last) = self.last_part().unwrap_or_default();
        if msn > open + 2 {
            let reason = format!("_HLS_msn {msn} is more than two segments ahead of {open}");
            return Err(HlsError::BadRequest(reason));
        }
        let Some(part) = part else { return Ok(msn < open) };
        // The Advance Part Limit of section 6.2.5.2.
        let limit = (3_000 * MS / self.part_target).max(3);
        let listed = if msn == open { last as u64 } else { 0 };
        if msn >= open && u64::from(part) > listed + limit {
            let reason = format!("_HLS_part {part} is more than {limit} parts ahead");
            return Err(HlsError::BadRequest(reason));
        }
        Ok((open, last) >= (msn, part as usize))
    }

    pub(super) fn init_bytes(&self, number: u64) -> Option<Bytes> {
        let mut inits = self.segments.iter().flat_map(|segment| &segment.inits);
        inits.find(|init| init.number == number).map(|init| init.bytes.clone())
    }

    /// The parts of a segment that gets no more.
    pub(super) fn segment_chunks(&self, rendition: usize, msn: u64) -> Option<Vec<Bytes>> {
        let mut closed = self.segments.iter().rev().skip(usize::from(!self.has_ended));
        let segment = closed.find(|segment| segment.msn == msn && !segment.parts.is_empty())?;
        Some(segment.fragments(rendition).map(|part| part.bytes.clone()).collect())
    }

    /// A part, or `None` if it is the hinted one.
    pub(super) fn part_bytes(&self, rendition: usize, number: u64) -> Result<Option<Bytes>, HlsError> {
        if number == self.next_part && !self.has_ended {
            return Ok(None);
        }
        let part = self.parts().rfind(|part| part.number == number);
        let fragment = part.and_then(|part| part.fragment(rendition));
        Ok(Some(fragment.ok_or(HlsError::NotFound)?.bytes.clone()))
    }
}
