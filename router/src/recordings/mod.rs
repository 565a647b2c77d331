//! Recorded streams: maps auction time to recording time, decides which segments are public, and builds HLS playlists
//! and clips. This file does no I/O.
//!
//! ```text
//!   events: open, held, close --> Timeline --.
//!                                            +--> shard time to wall time --> public segments, clip --> playlist
//!   segments, each with a `Mark` ------------'
//! ```
//!
//! The clip of a sale is never stored. Any node derives it from the recording and the auction's events. The public sees
//! only what it could have watched live, so footage from before the opening or after the close stays private to the
//! seller.

use auction::{Event, EventKind, Outcome, Stamp};
use bytes::Bytes;
use std::fmt::Write as _;
use std::ops::Range;

pub(crate) mod cache;
pub(crate) mod handlers;
mod mp4_metadata;
pub(crate) use mp4_metadata::label;

/// Length of a clip before the close.
pub const BEFORE_US: u64 = 10_000_000;
/// How much stays public after the close. A segment that starts within this time is shown in full.
pub const AFTER_US: u64 = 3_000_000;
/// An incomplete recording without a new segment for this long counts as interrupted.
const QUIET_US: u64 = 30_000_000;

/// One instant on both the wall clock and the shard clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark {
    /// Unix time on the recording node.
    pub at_us: u64,
    /// The shard time.
    pub stamp: Stamp,
}

/// An initialization segment, which describes the tracks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Init {
    /// The file name.
    pub name: String,
    /// The codecs (RFC 6381).
    pub codecs: String,
    /// The file size.
    pub bytes: u64,
    /// SHA-256 in hex.
    pub sha256: String,
}

/// A media segment of a few seconds that can be decoded independently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    /// The file name.
    pub name: String,
    /// Index into [`Recording::inits`].
    pub init: usize,
    /// Start in Unix time.
    pub start_us: u64,
    /// The duration.
    pub duration_us: u64,
    /// The file size.
    pub bytes: u64,
    /// SHA-256 in hex.
    pub sha256: String,
    /// Media was lost in or just before this segment.
    pub lossy: bool,
    /// The file never reached the store.
    pub missing: bool,
    /// An instant within the segment, on both clocks.
    pub mark: Option<Mark>,
}

impl Piece {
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

impl Init {
    fn part(&self) -> Part {
        Part {
            source: Source::Stored(self.name.clone()),
            bytes: self.bytes,
            sha256: self.sha256.clone(),
        }
    }
}

/// The recording of one publishing session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recording {
    /// The stream's id.
    pub stream: String,
    /// The node that recorded it.
    pub node: u64,
    /// No more segments will be added.
    pub complete: bool,
    /// The node stopped before the stream ended.
    pub broken_off: bool,
    /// Initialization segments.
    pub inits: Vec<Init>,
    /// Media segments, in order.
    pub pieces: Vec<Piece>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// Still growing.
    Live,
    /// Ended with its stream.
    Whole,
    /// Its node stopped first, so it ends at the last stored segment.
    BrokenOff,
}

impl Standing {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Standing::Live => "live",
            Standing::Whole => "whole",
            Standing::BrokenOff => "broken_off",
        }
    }
}

/// An auction's opening, close and clock stalls, in shard time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Show {
    open: Option<Stamp>,
    close: Option<Stamp>,
    held: Vec<(Stamp, u64)>,
}

impl Show {
    /// Takes events in order. The first and the most recent ones suffice.
    pub(crate) fn of<'a>(events: impl IntoIterator<Item = &'a Event>) -> Show {
        let mut show = Show::default();
        for event in events {
            match event.kind {
                EventKind::Open(_) => show.open = Some(event.ct),
                EventKind::Close { .. } => show.close = Some(event.ct),
                EventKind::Held { dms } => show.held.push((event.ct, dms)),
                _ => {}
            }
        }
        show
    }

    fn is_on(&self, at: Stamp) -> bool {
        self.open.is_some_and(|open| open <= at) && self.close.is_none_or(|close| at <= close)
    }

    /// Wall time in microseconds between two shard times, including stalls.
    fn between(&self, from: Stamp, until: Stamp) -> u64 {
        let stood = self.held.iter().filter(|(at, _)| (from..until).contains(at));
        let stood: u64 = stood.map(|(_, ms)| *ms).sum();
        until
            .0
            .saturating_sub(from.0)
            .saturating_add(stood)
            .saturating_mul(1_000)
    }
}

/// Whether the event closes the auction as sold.
pub(crate) fn sold(event: &Event) -> bool {
    matches!(event.kind, EventKind::Close { outcome: Outcome::Sold })
}

/// The segments around the close.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Clip<'a> {
    /// Unix time of the close on the recording node.
    pub(crate) moment_us: u64,
    /// At least one segment. All share one initialization segment.
    pub(crate) pieces: Vec<&'a Piece>,
    /// No more segments will be added.
    pub(crate) whole: bool,
}

impl Recording {
    pub(crate) fn standing(&self, now_us: u64) -> Standing {
        let end = self.pieces.last().map_or(0, Piece::end_us);
        match (self.complete, self.broken_off) {
            (true, false) => Standing::Whole,
            (false, _) if end.saturating_add(QUIET_US) > now_us => Standing::Live,
            _ => Standing::BrokenOff,
        }
    }

    /// Whether a playlist of these segments is final.
    pub(crate) fn is_over(&self, pieces: &[&Piece], now_us: u64) -> bool {
        self.standing(now_us) != Standing::Live || self.pieces.last() != pieces.last().copied()
    }

    /// Converts a shard time to Unix microseconds. `None` if no segment was marked while the auction was open.
    ///
    /// Other marks are unusable: an idle shard's clock can stall for hours, and only open auctions record the stalls.
    fn place(&self, stamp: Stamp, show: &Show) -> Option<u64> {
        let marks = || {
            let marks = self.pieces.iter().filter_map(|piece| piece.mark);
            marks.filter(|mark| show.is_on(mark.stamp))
        };
        if let Some(mark) = marks().rfind(|mark| mark.stamp <= stamp) {
            return Some(mark.at_us.saturating_add(show.between(mark.stamp, stamp)));
        }
        let mark = marks().next()?;
        Some(mark.at_us.saturating_sub(show.between(stamp, mark.stamp)))
    }

    /// The public segments: those that start between the opening and shortly after the close.
    pub(crate) fn public(&self, show: &Show) -> Vec<&Piece> {
        let Some(from) = show.open.and_then(|open| self.place(open, show)) else {
            return Vec::new();
        };
        let close = show.close.and_then(|close| self.place(close, show));
        let until = close.map_or(u64::MAX, |close| close.saturating_add(AFTER_US));
        let seen = |piece: &&Piece| (from..until).contains(&piece.start_us);
        self.pieces.iter().filter(seen).collect()
    }

    /// The clip of the close, if this recording covers it.
    pub(crate) fn clip(&self, show: &Show, now_us: u64) -> Option<Clip<'_>> {
        let moment_us = self.place(show.close?, show)?;
        let (from, until) = (moment_us.saturating_sub(BEFORE_US), moment_us + AFTER_US);
        let public = self.public(show);
        let there = || public.iter().copied().filter(|piece| !piece.missing);
        let init = there()
            .rfind(|piece| piece.start_us <= moment_us && piece.end_us() > from)?
            .init;
        let pieces: Vec<&Piece> = there()
            .filter(|piece| piece.init == init && piece.start_us < until && piece.end_us() > from)
            .collect();
        let recorded = self.pieces.last().map_or(0, Piece::end_us);
        Some(Clip {
            moment_us,
            pieces,
            whole: recorded >= until || self.standing(now_us) != Standing::Live,
        })
    }

    /// An HLS playlist (RFC 8216) of the segments. `whole` marks it as final.
    ///
    /// Bids are not marked with `EXT-X-DATERANGE`, which needs `EXT-X-PROGRAM-DATE-TIME`, and shard times are not
    /// dates.
    pub(crate) fn playlist(&self, pieces: &[&Piece], whole: bool) -> String {
        let longest = pieces.iter().map(|piece| piece.duration_us.div_ceil(1_000_000)).max();
        let kind = if whole { "VOD" } else { "EVENT" };
        let mut text = format!(
            "#EXTM3U\n#EXT-X-VERSION:7\n#EXT-X-TARGETDURATION:{}\n#EXT-X-PLAYLIST-TYPE:{kind}\n\
             #EXT-X-INDEPENDENT-SEGMENTS\n",
            longest.unwrap_or(1).max(1)
        );
        let mut told = None;
        let mut broken = false;
        for piece in pieces {
            if piece.missing {
                broken = true;
                continue;
            }
            let Some(init) = self.inits.get(piece.init) else {
                continue;
            };
            if told.is_some() && (broken || told != Some(piece.init)) {
                text.push_str("#EXT-X-DISCONTINUITY\n");
            }
            if told != Some(piece.init) {
                let _ = writeln!(text, "#EXT-X-MAP:URI=\"{}\"", init.name);
            }
            (told, broken) = (Some(piece.init), false);
            let (seconds, micros) = (piece.duration_us / 1_000_000, piece.duration_us % 1_000_000);
            let _ = writeln!(text, "#EXTINF:{seconds}.{micros:06},\n{}", piece.name);
        }
        if whole {
            text.push_str("#EXT-X-ENDLIST\n");
        }
        text
    }
}

/// The source of a part of a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// A stored file, by name.
    Stored(String),
    /// Bytes generated for this response.
    Made(Bytes),
}

/// A stored file or generated bytes, as one part of a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Part {
    pub(crate) source: Source,
    pub(crate) bytes: u64,
    pub(crate) sha256: String,
}

impl Recording {
    /// Finds a file by name among these segments and their initialization segments.
    pub(crate) fn part(&self, pieces: &[&Piece], name: &str) -> Option<Part> {
        let piece = pieces.iter().find(|piece| piece.name == name && !piece.missing);
        let used = |n: usize| pieces.iter().any(|piece| piece.init == n);
        let init = || {
            self.inits
                .iter()
                .enumerate()
                .find(|(n, init)| init.name == name && used(*n))
        };
        piece.map(|piece| piece.part()).or_else(|| Some(init()?.1.part()))
    }

    /// The parts of one MP4 file: initialization segment, optional metadata, then media segments. `None` if the tracks
    /// change.
    pub(crate) fn joined(&self, pieces: &[&Piece], label: Option<Part>) -> Option<Vec<Part>> {
        let there: Vec<&&Piece> = pieces.iter().filter(|piece| !piece.missing).collect();
        let init = there.first()?.init;
        let one = there.iter().all(|piece| piece.init == init);
        let init = self.inits.get(init).filter(|_| one)?.part();
        Some(
            [init]
                .into_iter()
                .chain(label)
                .chain(there.into_iter().map(|piece| piece.part()))
                .collect(),
        )
    }
}

/// Maps a byte range of the concatenated parts to ranges of the individual parts.
pub(crate) fn across(parts: &[Part], range: Range<u64>) -> Vec<(Source, Range<u64>)> {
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

/// A parsed `Range` header (RFC 9110, section 14.2).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Asked {
    /// No range, or one that the server may ignore.
    Whole,
    /// A satisfiable range.
    Part(Range<u64>),
    /// A range beyond the end of the file.
    None,
}

/// Parses a `Range` header for a file of `size` bytes.
pub(crate) fn asked(range: Option<&str>, size: u64) -> Asked {
    let number = |text: &str| -> Option<u64> { text.parse().ok().filter(|_| text.bytes().all(|b| b.is_ascii_digit())) };
    let one = range.and_then(|text| text.strip_prefix("bytes="));
    let Some((first, last)) = one.and_then(|one| one.split_once('-')) else {
        return Asked::Whole;
    };
    let (from, until) = match (first, last) {
        ("", last) => match number(last) {
            Some(count) => (size.saturating_sub(count), if count == 0 { 0 } else { size }),
            None => return Asked::Whole,
        },
        (first, "") => match number(first) {
            Some(first) => (first, size),
            None => return Asked::Whole,
        },
        (first, last) => match (number(first), number(last)) {
            (Some(first), Some(last)) if first <= last => (first, last.saturating_add(1).min(size)),
            _ => return Asked::Whole,
        },
    };
    if from < until {
        Asked::Part(from..until)
    } else {
        Asked::None
    }
}

#[cfg(test)]
mod tests;
