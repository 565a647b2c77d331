//! Frames to segments: where a recording is cut, and what each piece is.
//!
//! A segment starts with a picture that needs no other, so each can be played alone (and a clip is a run of whole
//! segments). A track is placed on the recording's time once, by its first frame; from then on its own clock counts. Where another
//! size of the picture goes on, that is another track: what it covers of the old one is left out.

use crate::record::depacketizer::Frame;
use crate::record::h264::Sets;
use crate::record::mp4::{self, BoxError, Sample, Tracks, Video};
use forward::Codec;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use std::fmt::Write as _;

/// Where a recording is cut.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The first keyframe after this much is the next segment's start; sound alone is cut right there.
    pub segment_ms: u64,
    /// Bytes of a segment: what comes above is left out until the next keyframe, and told as loss.
    pub bytes_max: usize,
}

/// One moment on two clocks: the recording's, and the one by which the auction's events are told.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// By the clock that places frames, microseconds.
    pub at_us: u64,
    /// What the auction's clock read then, milliseconds.
    pub stamp_ms: u64,
}

/// A piece of a recording.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segment {
    /// Its place in the recording, from 1.
    pub number: u32,
    /// When it starts, by the clock that gave `at_us`.
    pub start_us: u64,
    /// How long it is.
    pub duration_us: u64,
    /// Something is missing in it or right before it.
    pub lossy: bool,
    /// A new initialization file, if its tracks aren't the last segment's.
    pub init: Option<Vec<u8>>,
    /// What its tracks are.
    pub tracks: Tracks,
    /// The fragment.
    pub bytes: Vec<u8>,
    /// SHA-256 of `bytes`, in hex.
    pub sha256: String,
    /// A moment that was seen on both clocks while it was filled; whoever looks at clocks sets it.
    pub mark: Option<Mark>,
}

/// SHA-256 in hex.
pub fn sha256(bytes: &[u8]) -> String {
    digest(&SHA256, bytes)
        .as_ref()
        .iter()
        .fold(String::new(), |mut hex, byte| {
            let _ = write!(hex, "{byte:02x}");
            hex
        })
}

/// One track on its way into segments.
#[derive(Debug, Default)]
struct Line {
    /// The first frame's ticks, and its place on the recording's time.
    anchor: Option<(u64, u64)>,
    samples: Vec<Sample>,
    /// The last sample's duration, for one that has no next.
    usual: u32,
    bytes: usize,
    /// The end of what was taken.
    taken: u64,
}

impl Line {
    fn place(&mut self, ticks: u64, since_start_us: u64, rate: u64) -> u64 {
        let (first, at) = match self.anchor {
            Some(anchor) => anchor,
            None => {
                let at = (since_start_us * rate / 1_000_000).max(self.taken);
                self.end(at);
                *self.anchor.insert((ticks, at))
            }
        };
        at + ticks.saturating_sub(first)
    }

    /// Leaves out what starts at or after this; the last sample lasts until then.
    fn end(&mut self, at: u64) {
        self.samples.retain(|sample| sample.at < at);
        if let Some(last) = self.samples.last_mut() {
            last.duration = u32::try_from(at - last.at).unwrap_or(u32::MAX);
        }
        self.bytes = self.samples.iter().map(|sample| sample.data.len()).sum();
    }

    /// False: it isn't later than the last one.
    fn push(&mut self, at: u64, key: bool, data: Vec<u8>) -> bool {
        if let Some(last) = self.samples.last_mut() {
            let Some(duration) = at.checked_sub(last.at).filter(|d| *d > 0) else {
                return false;
            };
            last.duration = u32::try_from(duration).unwrap_or(u32::MAX);
            self.usual = last.duration;
        }
        self.bytes += data.len();
        self.samples.push(Sample {
            at,
            duration: self.usual.max(1),
            key,
            data,
        });
        true
    }

    /// Takes what starts before `until`.
    fn take(&mut self, until: u64) -> Vec<Sample> {
        let keep = self.samples.partition_point(|sample| sample.at < until);
        let rest = self.samples.split_off(keep);
        let mut taken = std::mem::replace(&mut self.samples, rest);
        if let (Some(last), Some(next)) = (taken.last_mut(), self.samples.first()) {
            last.duration = u32::try_from(next.at - last.at).unwrap_or(u32::MAX);
        }
        self.bytes = self.samples.iter().map(|sample| sample.data.len()).sum();
        let end = taken.last().map_or(0, |last| last.at + u64::from(last.duration));
        self.taken = self.taken.max(end);
        taken
    }
}

/// Cuts a stream's frames into segments.
#[derive(Debug)]
pub struct Segmenter {
    limits: Limits,
    codec: Option<Codec>,
    /// The recording's zero.
    start_us: Option<u64>,
    video: Line,
    audio: Line,
    tracks: Tracks,
    told: Option<Tracks>,
    number: u32,
    lossy: bool,
    full: bool,
    /// The next picture is of another track.
    turns: bool,
}

const VIDEO_RATE: u64 = 90_000;
const AUDIO_RATE: u64 = 48_000;

fn us(ticks: u64, rate: u64) -> u64 {
    (u128::from(ticks) * 1_000_000 / u128::from(rate)) as u64
}

impl Segmenter {
    /// `codec`: of the picture, if there is one.
    pub fn new(codec: Option<Codec>, limits: Limits) -> Segmenter {
        Segmenter {
            limits,
            codec,
            start_us: None,
            video: Line::default(),
            audio: Line::default(),
            tracks: Tracks::default(),
            told: None,
            number: 0,
            lossy: false,
            full: false,
            turns: false,
        }
    }

    /// The pictures go on with those of another track, from its next one that needs no other.
    pub fn turn(&mut self) {
        self.turns = true;
    }

    /// Takes a sound frame; `at_us`: when it was captured (or came), by a clock that both tracks share.
    pub fn audio(&mut self, frame: Frame, at_us: u64) -> Result<Option<Segment>, BoxError> {
        if self.codec.is_some() && self.video.anchor.is_none() {
            // The recording starts with a picture.
            return Ok(None);
        }
        let start = *self.start_us.get_or_insert(at_us);
        let at = self.audio.place(frame.ticks, at_us.saturating_sub(start), AUDIO_RATE);
        self.lossy |= frame.after_loss;
        self.tracks.audio = true;
        let first = self.audio.samples.first().map_or(at, |first| first.at);
        let due = self.codec.is_none() && us(at - first.min(at), AUDIO_RATE) >= self.limits.segment_ms * 1_000;
        let segment = if due { self.cut(at, AUDIO_RATE)? } else { None };
        if self.room(frame.data.len()) && !self.audio.push(at, true, frame.data) {
            self.lossy = true;
        }
        Ok(segment)
    }

    /// Takes a picture; `sets`: H.264's parameter sets as they are now.
    pub fn video(&mut self, frame: Frame, at_us: u64, sets: &Sets) -> Result<Option<Segment>, BoxError> {
        let Some(codec) = self.codec else { return Ok(None) };
        let seen = if frame.key {
            Video::of(codec, &frame.data, sets)
        } else {
            None
        };
        if seen.is_none() && (self.tracks.video.is_none() || self.turns) {
            return Ok(None);
        }
        if std::mem::take(&mut self.turns) {
            self.video.anchor = None;
        }
        let start = *self.start_us.get_or_insert(at_us);
        let at = self.video.place(frame.ticks, at_us.saturating_sub(start), VIDEO_RATE);
        let first = self.video.samples.first().map_or(at, |first| first.at);
        let changed = matches!((&self.tracks.video, &seen), (Some(old), Some(new)) if !old.serves(new));
        let due = us(at - first.min(at), VIDEO_RATE) >= self.limits.segment_ms * 1_000;
        let segment = if frame.key && (due || changed || self.full) {
            self.cut(at, VIDEO_RATE)?
        } else {
            None
        };
        self.lossy |= frame.after_loss;
        if changed || self.tracks.video.is_none() {
            self.tracks.video = seen;
        }
        if self.room(frame.data.len()) && !self.video.push(at, frame.key, frame.data) {
            self.lossy = true;
        }
        Ok(segment)
    }

    /// The stream ended: what is left.
    pub fn finish(&mut self) -> Result<Option<Segment>, BoxError> {
        self.cut(u64::MAX, 1)
    }

    /// Once a segment is full it stays so: a picture in its middle can't be missing.
    fn room(&mut self, more: usize) -> bool {
        self.full |= self.video.bytes + self.audio.bytes + more > self.limits.bytes_max;
        self.lossy |= self.full;
        !self.full
    }

    fn cut(&mut self, until: u64, rate: u64) -> Result<Option<Segment>, BoxError> {
        let scaled = |to: u64| u64::try_from(u128::from(until) * u128::from(to) / u128::from(rate)).unwrap_or(u64::MAX);
        let video = self.video.take(scaled(VIDEO_RATE));
        let audio = self.audio.take(scaled(AUDIO_RATE));
        self.full = false;
        let (main, rate) = if video.is_empty() {
            (&audio, AUDIO_RATE)
        } else {
            (&video, VIDEO_RATE)
        };
        let (Some(first), Some(last)) = (main.first(), main.last()) else {
            return Ok(None);
        };
        let start = us(first.at, rate);
        let end = us(last.at + u64::from(last.duration), rate);
        self.number += 1;
        let changed = self.told.as_ref() != Some(&self.tracks);
        let init = if changed { Some(mp4::init(&self.tracks)?) } else { None };
        self.told = Some(self.tracks.clone());
        let bytes = mp4::fragment(self.number, &video, &audio)?;
        Ok(Some(Segment {
            number: self.number,
            start_us: self.start_us.unwrap_or(0) + start,
            duration_us: end - start,
            lossy: std::mem::take(&mut self.lossy),
            init,
            tracks: self.tracks.clone(),
            sha256: sha256(&bytes),
            bytes,
            mark: None,
        }))
    }
}
