//! Recorded streams: maps auction time to recording time, decides which segments are public, and builds HLS playlists
//! and clips. This file does no I/O.
//!
//! ```text
//!   events: open, held, close --> Timeline --.
//!                                            +--> shard time to wall time --> public segments, clip --> playlist
//!   segments, each with a `ClockMark` ------------'
//! ```
//!
//! The clip of a sale is never stored. Any node derives it from the recording and the auction's events. The public sees
//! only what it could have watched live, so footage from before the opening or after the close stays private to the
//! seller.

use crate::ports::{ClockMark, InitSegment, JoinedInit, Recording, Segment};
use auction::{Event, EventKind, Outcome, ShardTime};
use bytes::Bytes;
use std::{fmt::Write as _, ops::Range};

mod mp4_metadata;
pub use mp4_metadata::metadata_box;

/// Length of a clip before the close.
const BEFORE_US: u64 = 10_000_000;
/// How much stays public after the close. A segment that starts within this time is shown in full.
const AFTER_US: u64 = 3_000_000;
/// An incomplete recording without a new segment for this long counts as interrupted.
const INTERRUPTED_AFTER_US: u64 = 30_000_000;
/// A playlist's target duration, which must not change as it grows (RFC 8216, section 6.2.1). A segment ends at the
/// first keyframe after 4 s, so this covers keyframe intervals of up to 10 s.
const TARGET_DURATION_S: u64 = 10;

impl Segment {
    fn end_us(&self) -> u64 {
        self.start_us.saturating_add(self.duration_us)
    }

    fn part(&self) -> Part {
        Part {
            source: Source::Stored(self.name.clone()),
            bytes: self.bytes,
            sha256: self.sha256.clone(),
        }
    }
}

impl InitSegment {
    fn part(&self) -> Part {
        Part {
            source: Source::Stored(self.name.clone()),
            bytes: self.bytes,
            sha256: self.sha256.clone(),
        }
    }
}

impl JoinedInit {
    fn part(&self) -> Part {
        Part {
            source: Source::Stored(self.name.clone()),
            bytes: self.bytes,
            sha256: self.sha256.clone(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordingStatus {
    /// Still growing.
    Live,
    /// Ended with its stream.
    Complete,
    /// Its node stopped first, so it ends at the last stored segment.
    Interrupted,
}

impl RecordingStatus {
    pub fn name(self) -> &'static str {
        match self {
            RecordingStatus::Live => "live",
            RecordingStatus::Complete => "whole",
            RecordingStatus::Interrupted => "broken_off",
        }
    }
}

/// An auction's opening, close and clock stalls, in shard time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timeline {
    open: Option<ShardTime>,
    close: Option<ShardTime>,
    stalls: Vec<(ShardTime, u64)>,
}

impl Timeline {
    /// Takes events in order. The first and the most recent ones suffice.
    pub fn of<'a>(events: impl IntoIterator<Item = &'a Event>) -> Timeline {
        let mut timeline = Timeline::default();
        for event in events {
            match event.kind {
                EventKind::Open(_) => timeline.open = Some(event.shard_time),
                EventKind::Close { .. } => timeline.close = Some(event.shard_time),
                EventKind::ClockStall { duration_ms: dms } => timeline.stalls.push((event.shard_time, dms)),
                _ => {}
            }
        }
        timeline
    }

    fn is_open_at(&self, at: ShardTime) -> bool {
        self.open.is_some_and(|open| open <= at) && self.close.is_none_or(|close| at <= close)
    }

    /// Wall time in microseconds between two shard times, including stalls.
    fn wall_time_between(&self, from: ShardTime, until: ShardTime) -> u64 {
        let stalled_ms = self.stalls.iter().filter(|(at, _)| (from..until).contains(at));
        let stalled_ms: u64 = stalled_ms.map(|(_, ms)| *ms).sum();
        until
            .0
            .saturating_sub(from.0)
            .saturating_add(stalled_ms)
            .saturating_mul(1_000)
    }
}

/// Whether the event closes the auction as sold.
pub fn sold(event: &Event) -> bool {
    matches!(event.kind, EventKind::Close { outcome: Outcome::Sold })
}

/// The segments around the close.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Clip<'a> {
    /// Unix time of the close on the recording node.
    pub moment_us: u64,
    /// The stored segments. At least one starts before the close.
    pub segments: Vec<&'a Segment>,
    /// No more segments will be added.
    pub complete: bool,
    /// Media is missing within the segments, between them, or from the seconds before the close.
    pub lossy: bool,
}

impl Recording {
    pub fn status(&self, now_us: u64) -> RecordingStatus {
        let end = self.segments.last().map_or(0, Segment::end_us);
        match (self.complete, self.interrupted) {
            (true, false) => RecordingStatus::Complete,
            (false, _) if end.saturating_add(INTERRUPTED_AFTER_US) > now_us => RecordingStatus::Live,
            _ => RecordingStatus::Interrupted,
        }
    }

    /// Adapts a show's recording to one of its lots, given the lot's `open` event. The recorded marks are on the clock
    /// of the show's shard, so they are replaced by the opening, which is known on both clocks.
    pub fn for_lot(mut self, open: &Event) -> Recording {
        let stamp = open.shard_time;
        let mut mark = open.at_ms.map(|at_ms| ClockMark {
            at_us: at_ms.saturating_mul(1_000),
            stamp,
        });
        self.segments.iter_mut().for_each(|segment| segment.mark = mark.take());
        self
    }

    /// Whether a playlist of these segments is final.
    pub fn is_final(&self, segments: &[&Segment], now_us: u64) -> bool {
        self.status(now_us) != RecordingStatus::Live || self.segments.last() != segments.last().copied()
    }

    /// Converts a shard time to Unix microseconds. `None` if no segment was marked while the auction was open.
    ///
    /// Other marks are unusable: an idle shard's clock can stall for hours, and only open auctions record the stalls.
    fn wall_time_of(&self, stamp: ShardTime, timeline: &Timeline) -> Option<u64> {
        let marks = || {
            let marks = self.segments.iter().filter_map(|segment| segment.mark);
            marks.filter(|mark| timeline.is_open_at(mark.stamp))
        };
        if let Some(mark) = marks().rfind(|mark| mark.stamp <= stamp) {
            return Some(mark.at_us.saturating_add(timeline.wall_time_between(mark.stamp, stamp)));
        }
        let mark = marks().next()?;
        Some(mark.at_us.saturating_sub(timeline.wall_time_between(stamp, mark.stamp)))
    }

    /// The public segments: those that start between the opening and shortly after the close.
    pub fn public(&self, timeline: &Timeline) -> Vec<&Segment> {
        let Some(from) = timeline.open.and_then(|open| self.wall_time_of(open, timeline)) else {
            return Vec::new();
        };
        let close = timeline.close.and_then(|close| self.wall_time_of(close, timeline));
        let until = close.map_or(u64::MAX, |close| close.saturating_add(AFTER_US));
        let visible = |segment: &&Segment| (from..until).contains(&segment.start_us);
        self.segments.iter().filter(visible).collect()
    }

    /// The clip of the close, if this recording covers it.
    pub fn clip(&self, timeline: &Timeline, now_us: u64) -> Option<Clip<'_>> {
        let moment_us = self.wall_time_of(timeline.close?, timeline)?;
        let (from, until) = (moment_us.saturating_sub(BEFORE_US), moment_us + AFTER_US);
        let mut segments = self.public(timeline);
        segments.retain(|segment| segment.start_us < until && segment.end_us() > from);
        let has_gaps = segments.iter().any(|segment| segment.lossy || segment.missing);
        segments.retain(|segment| !segment.missing);
        segments.first().filter(|first| first.start_us <= moment_us)?;
        let recorded = self.segments.first()?.start_us..self.segments.last()?.end_us();
        let complete = recorded.end >= until || self.status(now_us) != RecordingStatus::Live;
        let opened_us = self.wall_time_of(timeline.open?, timeline)?;
        Some(Clip {
            moment_us,
            segments,
            complete,
            lossy: has_gaps || recorded.start > from.max(opened_us) || (complete && recorded.end < moment_us),
        })
    }

    /// An HLS playlist (RFC 8216) of the segments. `whole` marks it as final.
    ///
    /// Bids are not marked with `EXT-X-DATERANGE`, which needs `EXT-X-PROGRAM-DATE-TIME`, and shard times are not
    /// dates.
    pub fn playlist(&self, segments: &[&Segment], whole: bool) -> String {
        // A longer segment raises the target, because players reject one whose rounded duration exceeds it.
        let target_s = segments
            .iter()
            .map(|segment| segment.duration_us.saturating_add(500_000) / 1_000_000)
            .fold(TARGET_DURATION_S, u64::max);
        let kind = if whole { "VOD" } else { "EVENT" };
        let mut text = format!(
            "#EXTM3U\n#EXT-X-VERSION:7\n#EXT-X-TARGETDURATION:{target_s}\n#EXT-X-PLAYLIST-TYPE:{kind}\n\
             #EXT-X-INDEPENDENT-SEGMENTS\n"
        );
        let mut current_init = None;
        let mut broken = false;
        for segment in segments {
            if segment.missing {
                broken = true;
                continue;
            }
            let Some(init) = self.inits.get(segment.init) else {
                continue;
            };
            if current_init.is_some() && (broken || current_init != Some(segment.init)) {
                text.push_str("#EXT-X-DISCONTINUITY\n");
            }
            if current_init != Some(segment.init) {
                let _ = writeln!(text, "#EXT-X-MAP:URI=\"{}\"", init.name);
            }
            (current_init, broken) = (Some(segment.init), false);
            let (seconds, micros) = (segment.duration_us / 1_000_000, segment.duration_us % 1_000_000);
            let _ = writeln!(text, "#EXTINF:{seconds}.{micros:06},\n{}", segment.name);
        }
        if whole {
            text.push_str("#EXT-X-ENDLIST\n");
        }
        text
    }
}

pub fn codecs(recording: &Recording, segments: &[&Segment]) -> Vec<String> {
    let mut inits: Vec<usize> = segments.iter().map(|segment| segment.init).collect();
    inits.dedup();
    let known = inits.into_iter().filter_map(|init| recording.inits.get(init));
    known.map(|init| init.codecs.clone()).collect()
}

/// Whether browsers can play these segments as HLS. None supports VP8 in MP4, and Media Source Extensions forbid a
/// change in the number of tracks.
pub fn hls_plays(recording: &Recording, segments: &[&Segment]) -> bool {
    let all = codecs(recording, segments);
    let tracks = |codecs: &String| codecs.split(',').count();
    all.iter()
        .all(|codecs| !codecs.starts_with("vp08") && tracks(codecs) == tracks(&all[0]))
}

/// The source of a part of a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// A stored file, by name.
    Stored(String),
    /// Bytes generated for this response.
    Generated(Bytes),
}

/// A stored file or generated bytes, as one part of a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    pub source: Source,
    pub bytes: u64,
    pub sha256: String,
}

impl Recording {
    /// Finds a file by name among these segments and their initialization segments.
    pub fn part(&self, segments: &[&Segment], name: &str) -> Option<Part> {
        let segment = segments.iter().find(|segment| segment.name == name && !segment.missing);
        let used = |n: usize| segments.iter().any(|segment| segment.init == n);
        let init = || {
            self.inits
                .iter()
                .enumerate()
                .find(|(n, init)| init.name == name && used(*n))
        };
        segment.map(|segment| segment.part()).or_else(|| Some(init()?.1.part()))
    }

    /// The parts of one MP4 file: initialization segment, optional metadata, then media segments. `None` if the tracks
    /// change and the recording has no joined initialization segment.
    pub fn single_file(&self, segments: &[&Segment], metadata: Option<Part>) -> Option<Vec<Part>> {
        let stored: Vec<&&Segment> = segments.iter().filter(|segment| !segment.missing).collect();
        let last = stored.last()?.init;
        let init = self.inits.get(last)?;
        let same_tracks = stored.iter().all(|segment| segment.init == last);
        let init = if same_tracks {
            init.part()
        } else {
            init.joined.as_ref()?.part()
        };
        Some(
            [init]
                .into_iter()
                .chain(metadata)
                .chain(stored.into_iter().map(|segment| segment.part()))
                .collect(),
        )
    }

    /// The parts of a clip's MP4 file. If its segments cannot be joined, it has those with the tracks of the close.
    pub fn clip_file(&self, clip: &Clip<'_>, metadata: Option<Part>) -> Option<Vec<Part>> {
        self.single_file(&clip.segments, metadata.clone()).or_else(|| {
            let mut segments = clip.segments.clone();
            let init = segments
                .iter()
                .rfind(|segment| segment.start_us <= clip.moment_us)?
                .init;
            segments.retain(|segment| segment.init == init);
            self.single_file(&segments, metadata)
        })
    }
}

/// Maps a byte range of the concatenated parts to ranges of the individual parts.
pub fn split_range(parts: &[Part], range: Range<u64>) -> Vec<(Source, Range<u64>)> {
    let mut found = Vec::new();
    let mut begins = 0;
    for part in parts {
        let ends = begins + part.bytes;
        let (from, until) = (range.start.max(begins), range.end.min(ends));
        if from < until {
            found.push((part.source.clone(), from - begins..until - begins));
        }
        begins = ends;
    }
    found
}

#[cfg(test)]
mod tests;
