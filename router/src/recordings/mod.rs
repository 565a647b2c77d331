//! A recorded stream as the edge knows it: where a moment of the auction lies in it, what of it anyone may see, and how
//! players are told. Values in, values out.
//!
//! ```text
//!   events: open, held, close ---> Show --.
//!                                         +--> place a stamp in the recording --> pieces from the opening until shortly
//!   pieces, each with a moment that ------'    after the close; pieces around a sale --> a playlist of them
//!   was seen on both clocks (`Mark`)
//! ```
//!
//! So a sale's clip is never made and never stored: it follows from the recording and the auction's own history, at any node and
//! at any time. And a camera that runs before the opening, or goes on after the close, stays its seller's affair: the
//! public sees in a recording what it could have seen live.

use auction::{Event, EventKind, Outcome, Stamp};
use bytes::Bytes;
use std::fmt::Write as _;
use std::ops::Range;

pub(crate) mod cache;
pub(crate) mod handlers;
mod mp4_metadata;
pub(crate) use mp4_metadata::label;

/// What a sale's clip has before the close, µs.
pub const BEFORE_US: u64 = 10_000_000;
/// What is seen of a stream after its auction's close, µs; a piece that has begun by then is shown whole.
pub const AFTER_US: u64 = 3_000_000;
/// A recording that isn't complete and got nothing for so long has broken off, µs.
const QUIET_US: u64 = 30_000_000;

/// One moment on two clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark {
    /// Wall time of the node that recorded, unix µs.
    pub at_us: u64,
    /// What the auction's clock read then.
    pub stamp: Stamp,
}

/// A file that says what the tracks are; players read it first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Init {
    /// Its name.
    pub name: String,
    /// The tracks (RFC 6381).
    pub codecs: String,
    /// Its length.
    pub bytes: u64,
    /// SHA-256 in hex.
    pub sha256: String,
}

/// Some seconds of a recording; each can be played alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    /// Its file's name.
    pub name: String,
    /// Its initialization file: an index into `Recording::inits`.
    pub init: usize,
    /// When it starts, unix µs.
    pub start_us: u64,
    /// How long it is, µs.
    pub duration_us: u64,
    /// Its file's length.
    pub bytes: u64,
    /// SHA-256 in hex.
    pub sha256: String,
    /// Something is missing in it or right before it.
    pub lossy: bool,
    /// Its file never came to the store.
    pub missing: bool,
    /// A moment of it on the auction's clock.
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

/// One publication of a seller's stream, as it was recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recording {
    /// The stream's id.
    pub stream: String,
    /// The node that recorded it.
    pub node: u64,
    /// Nothing comes any more.
    pub complete: bool,
    /// Its node ended before the stream did.
    pub broken_off: bool,
    /// Initialization files.
    pub inits: Vec<Init>,
    /// Its pieces, in order.
    pub pieces: Vec<Piece>,
}

/// How far a recording is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// More comes.
    Live,
    /// It ended with its stream.
    Whole,
    /// Its node ended first: it stops at the last piece that was stored.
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

/// What an auction's history says of time: when the public came in and when it went, and how long its clock stood.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Show {
    open: Option<Stamp>,
    close: Option<Stamp>,
    held: Vec<(Stamp, u64)>,
}

impl Show {
    /// Of events in order; the first and the last ones are enough.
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

    /// Real time between two stamps, µs.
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

/// Whether this event is a sale.
pub(crate) fn sold(event: &Event) -> bool {
    matches!(event.kind, EventKind::Close { outcome: Outcome::Sold })
}

/// The pieces around a sale.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Clip<'a> {
    /// When the auction closed, unix µs by the node that recorded.
    pub(crate) moment_us: u64,
    /// What it consists of: at least one, all of one initialization file.
    pub(crate) pieces: Vec<&'a Piece>,
    /// Nothing is added to it any more.
    pub(crate) whole: bool,
}

impl Recording {
    /// How far it is, at a wall time.
    pub(crate) fn standing(&self, now_us: u64) -> Standing {
        let end = self.pieces.last().map_or(0, Piece::end_us);
        match (self.complete, self.broken_off) {
            (true, false) => Standing::Whole,
            (false, _) if end.saturating_add(QUIET_US) > now_us => Standing::Live,
            _ => Standing::BrokenOff,
        }
    }

    /// Whether nothing will follow these pieces of it, its last ones so far or earlier ones.
    pub(crate) fn is_over(&self, pieces: &[&Piece], now_us: u64) -> bool {
        self.standing(now_us) != Standing::Live || self.pieces.last() != pieces.last().copied()
    }

    /// When the auction's clock read `stamp`, unix µs. None: it wasn't heard while the auction was on.
    ///
    /// Only moments between opening and close count: a shard's clock stands while nobody needs it, for hours perhaps, and what
    /// it stood is told to auctions that are on, and to no others.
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

    /// What anyone may see of it: pieces that begin after the opening and not long after the close.
    pub(crate) fn public(&self, show: &Show) -> Vec<&Piece> {
        let Some(from) = show.open.and_then(|open| self.place(open, show)) else {
            return Vec::new();
        };
        let close = show.close.and_then(|close| self.place(close, show));
        let until = close.map_or(u64::MAX, |close| close.saturating_add(AFTER_US));
        let seen = |piece: &&Piece| (from..until).contains(&piece.start_us);
        self.pieces.iter().filter(seen).collect()
    }

    /// The clip of the close, if this recording has that moment.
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

    /// HLS (RFC 8216) of some of its pieces. `whole`: no more will be added.
    ///
    /// No `EXT-X-DATERANGE` tells of bids: it needs `EXT-X-PROGRAM-DATE-TIME`, and an auction's stamps are no dates.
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

/// Where bytes come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// A file of the store, by its name.
    Stored(String),
    /// They were made for this answer.
    Made(Bytes),
}

/// One file of the store, or what stands between two in an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Part {
    pub(crate) source: Source,
    pub(crate) bytes: u64,
    pub(crate) sha256: String,
}

impl Recording {
    /// A file by its name, if it belongs to these pieces.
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

    /// These pieces as one MP4 file: what the tracks are, a label if there is one, then the fragments. None: the tracks
    /// change in between.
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

/// Which bytes of which parts a range of all of them together is.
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

/// What of a file is asked for (RFC 9110, 14.2).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Asked {
    /// All of it: no range, or one that we needn't understand.
    Whole,
    /// These bytes.
    Part(Range<u64>),
    /// Bytes that it doesn't have.
    None,
}

/// Reads a `Range` header for a file of so many bytes.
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
