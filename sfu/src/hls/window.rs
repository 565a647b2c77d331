//! The recent segments of a generation, and the rules for which requests they satisfy.
//!
//! All renditions have the same segments and parts, so the window stores each once, with one body per rendition.

use crate::hls::{HlsError, MS};
use crate::record::mp4::{AudioCodec, Video};
use bytes::Bytes;
use std::collections::VecDeque;
use std::sync::Arc;

/// A playlist lists the segments of this much time.
pub(super) const LISTED: u64 = 12_000 * MS;
/// A delisted segment must stay available for its own duration plus the playlist's.
const RETAINED: u64 = 30_000 * MS;
/// Above this size, segments are dropped before their time.
pub(super) const WINDOW_BYTES_MAX: usize = 64 << 20;
/// Maximum size of one rendition's segment. A part that does not fit becomes a gap.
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
}

/// A partial segment.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) number: u64,
    pub(super) duration: u64,
    /// By rendition. `None` is a gap.
    fragments: Vec<Option<Fragment>>,
}

/// A rendition that was added later shares the history of the lowest one.
fn of_rendition<T>(items: &[T], rendition: usize) -> Option<&T> {
    items.get(rendition).or(items.last())
}

impl Part {
    pub(super) fn fragment(&self, rendition: usize) -> Option<&Fragment> {
        of_rendition(&self.fragments, rendition)?.as_ref()
    }
}

/// A media segment, complete or not.
#[derive(Debug)]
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

/// What a generation has published.
#[derive(Debug)]
pub(super) struct Window {
    pub(super) part_target: u64,
    pub(super) audio: AudioCodec,
    /// Unix time of the timeline's start.
    pub(super) zero_unix_ms: u64,
    /// By rendition.
    pub(super) variants: Vec<Variant>,
    /// Oldest first. The last one is open, and may have no part yet.
    pub(super) segments: VecDeque<Segment>,
    pub(super) next_part: u64,
}

impl Window {
    pub(super) fn new(part_target: u64, audio: AudioCodec, zero_unix_ms: u64) -> Window {
        Window {
            part_target,
            audio,
            zero_unix_ms,
            variants: Vec::new(),
            segments: VecDeque::new(),
            next_part: 0,
        }
    }

    /// Completes the open segment and opens the next. Its formats are published at once and never change, because
    /// hls.js rejects a playlist that adds a discontinuity to a segment that it has already seen hinted.
    pub(super) fn open_segment(&mut self, start: u64, inits: Vec<Arc<InitSegment>>) {
        let (msn, discontinuity) = self.segments.back().map_or((0, 0), |last| {
            let is_kept = |rendition: usize| {
                let before = last.init(rendition);
                before.is_some_and(|before| before.number == inits[rendition].number)
            };
            let has_changed = !(0..inits.len()).all(is_kept);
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
        while self.segments.len() > 2 && (self.segments[0].end + RETAINED < start || self.size() > WINDOW_BYTES_MAX) {
            self.segments.pop_front();
        }
    }

    /// The size of all renditions' media.
    pub(super) fn size(&self) -> usize {
        let parts = self.segments.iter().flat_map(|segment| &segment.parts);
        let fragments = parts.flat_map(|part| part.fragments.iter().flatten());
        fragments.map(|fragment| fragment.bytes.len()).sum()
    }

    /// Whether the rendition's open segment can take `bytes` more.
    pub(super) fn has_space(&self, rendition: usize, bytes: usize) -> bool {
        let size = self.segments.back().map_or(0, |open| open.size(rendition));
        size + bytes <= SEGMENT_BYTES_MAX
    }

    /// Extends the open segment to `end`.
    pub(super) fn push_part(&mut self, end: u64, fragments: Vec<Option<Fragment>>) {
        let Some(open) = self.segments.back_mut() else { return };
        open.parts.push(Part {
            number: self.next_part,
            duration: end - open.end,
            fragments,
        });
        open.end = end;
        self.next_part += 1;
    }

    /// Whether a segment is complete. Clients reject a playlist without one.
    pub(super) fn is_playable(&self) -> bool {
        self.segments.len() > 1
    }

    /// The media sequence number and index of the newest part.
    pub(super) fn last_part(&self) -> Option<(u64, usize)> {
        let mut newest_first = self.segments.iter().rev();
        newest_first.find_map(|segment| Some((segment.msn, segment.parts.len().checked_sub(1)?)))
    }

    /// Whether the playlists satisfy a blocking reload. A part index beyond a segment's end means the first part of the
    /// next segment.
    pub(super) fn has_reached(&self, msn: u64, part: Option<u32>) -> Result<bool, HlsError> {
        let open = self.segments.back().map_or(0, |open| open.msn);
        if msn > open + 2 {
            let reason = format!("_HLS_msn {msn} is more than two segments ahead of {open}");
            return Err(HlsError::BadRequest(reason));
        }
        Ok(match part {
            Some(part) => self.last_part() >= Some((msn, part as usize)),
            None => msn < open,
        })
    }

    pub(super) fn init_bytes(&self, number: u64) -> Option<Bytes> {
        let mut inits = self.segments.iter().flat_map(|segment| &segment.inits);
        inits.find(|init| init.number == number).map(|init| init.bytes.clone())
    }

    /// The parts of a complete segment, unless it is a gap.
    pub(super) fn segment_chunks(&self, rendition: usize, msn: u64) -> Option<Vec<Bytes>> {
        let segment = self.segments.iter().rev().skip(1).find(|segment| segment.msn == msn)?;
        let chunks: Vec<Bytes> = segment.fragments(rendition).map(|part| part.bytes.clone()).collect();
        (!chunks.is_empty()).then_some(chunks)
    }

    /// A part, or `None` if it is still to come. A gap resolves to the next part with media, because a client that
    /// follows preload hints has requested it before it became a gap.
    pub(super) fn part_bytes(&self, rendition: usize, number: u64) -> Result<Option<Bytes>, HlsError> {
        let parts = || self.segments.iter().flat_map(|segment| &segment.parts);
        let oldest = parts().next().map_or(self.next_part, |part| part.number);
        if !(oldest..=self.next_part).contains(&number) {
            return Err(HlsError::NotFound);
        }
        let mut later = parts().filter(|part| part.number >= number);
        let fragment = later.find_map(|part| part.fragment(rendition));
        Ok(fragment.map(|fragment| fragment.bytes.clone()))
    }
}
