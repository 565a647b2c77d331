//! Cuts a stream's frames into media segments.
//!
//! Every segment starts with a keyframe, so it plays on its own and a clip is a run of whole segments. A track's first
//! frame anchors it on the recording's timeline, and its RTP timestamps place the rest. A layer switch anchors the
//! video again and drops the old layer's frames that overlap the new one. A stall of the audio capture that its
//! timestamps do not show is filled with silence.
//!
//! A change of tracks, such as a new H.264 resolution or audio that starts late, needs a new initialization segment. A
//! second, joined one describes the earlier segments too, so that all can be served as one file. For that, every H.264
//! keyframe also carries its parameter sets.

use crate::record::depacketizer::Frame;
use crate::record::h264::ParameterSets;
use crate::record::mp4::{self, BoxError, Sample, Tracks, Video};
use crate::record::stall::{Stall, StallDetector};
use forward::Codec;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

/// The most frames that a B-frame can overtake, which is the size of H.264's decoded picture buffer.
const REORDER_MAX: usize = 16;
/// An Opus packet of silence, and its duration of 20 ms.
pub(crate) const SILENCE: [u8; 3] = [0xf8, 0xff, 0xfe];
pub(crate) const SILENCE_TICKS: u32 = 960;
/// Most packets of silence for one stall. The start of a longer stall stays empty.
const SILENCE_PACKETS_MAX: u64 = 500;

/// When a frame was captured and when it arrived, on a clock that all tracks share.
#[derive(Clone, Copy, Debug)]
pub struct FrameTime {
    /// Capture time, or the best estimate of it.
    pub captured_us: u64,
    /// Arrival time.
    pub arrived_us: u64,
}

/// When to start a new segment.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// A segment ends at the first keyframe after this duration. Audio-only segments end right at it.
    pub segment_ms: u64,
    /// Maximum segment size. Beyond it, frames are dropped until the next keyframe and the segment is marked lossy.
    pub bytes_max: usize,
}

/// One instant on both the recording's clock and the auction's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// Time on the recording's clock (Unix time).
    pub at_us: u64,
    /// Time on the auction's clock.
    pub stamp_ms: u64,
}

/// A media segment with its metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segment {
    /// Sequence number, from 1.
    pub number: u32,
    /// Start on the recording's clock.
    pub start_us: u64,
    /// Duration.
    pub duration_us: u64,
    /// Whether media was lost in or immediately before this segment.
    pub lossy: bool,
    /// A new initialization segment, if the tracks differ from the previous segment's.
    pub init: Option<Vec<u8>>,
    /// With every `init` but the first: an initialization segment that also describes all earlier segments.
    pub joined_init: Option<Vec<u8>>,
    /// The track formats.
    pub tracks: Tracks,
    /// The encoded fragment.
    pub bytes: Vec<u8>,
    /// SHA-256 of `bytes`, in hex.
    pub sha256: String,
    /// A clock sample taken during this segment. Set by the recorder.
    pub mark: Option<Mark>,
}

/// SHA-256 in hex.
pub fn sha256(bytes: &[u8]) -> String {
    hex::encode(digest(&SHA256, bytes))
}

/// Appends a sample without a duration. RTP carries no decode times, so the presentation times in ascending order serve
/// as such.
pub(crate) fn push_in_decode_order(samples: &mut Vec<Sample>, presented_at: u64, key: bool, data: Vec<u8>) {
    let position = samples.partition_point(|sample| sample.at < presented_at);
    let mut at = presented_at;
    for sample in &mut samples[position..] {
        at = std::mem::replace(&mut sample.at, at);
    }
    samples.push(Sample {
        at,
        presented_at,
        duration: 0,
        key,
        data,
    });
}

/// One track's samples that are not in a segment yet.
#[derive(Debug, Default)]
struct TrackBuffer {
    /// The first frame's RTP time and its position on the recording's timeline.
    anchor: Option<(u64, u64)>,
    samples: Vec<Sample>,
    /// The most recent sample duration, used for a sample that has no successor.
    last_duration: u32,
    bytes: usize,
    /// End time of the samples already emitted.
    taken: u64,
}

impl TrackBuffer {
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

    /// Drops samples at or after `at`, and makes the last remaining one end there.
    fn end(&mut self, at: u64) {
        self.samples.retain(|sample| sample.at < at);
        if let Some(last) = self.samples.last_mut() {
            last.duration = u32::try_from(at - last.at).unwrap_or(u32::MAX);
        }
        self.bytes = self.samples.iter().map(|sample| sample.data.len()).sum();
    }

    /// Appends a sample in decode order. Returns false if it is presented too early: only a B-frame may precede earlier
    /// samples, and never a keyframe.
    fn push(&mut self, presented_at: u64, key: bool, data: Vec<u8>) -> bool {
        let position = self.samples.partition_point(|sample| sample.at < presented_at);
        let later = &self.samples[position..];
        let blocks = |sample: &Sample| key || sample.key || sample.at == presented_at;
        if later.len() > REORDER_MAX || later.iter().any(blocks) {
            return false;
        }
        self.bytes += data.len();
        push_in_decode_order(&mut self.samples, presented_at, key, data);
        for index in position.saturating_sub(1)..self.samples.len() {
            if let Some(next) = self.samples.get(index + 1) {
                self.last_duration = u32::try_from(next.at - self.samples[index].at).unwrap_or(u32::MAX);
            }
            self.samples[index].duration = self.last_duration.max(1);
        }
        true
    }

    /// Moves the audio after a stall to its true position. The gap gets silence, because players that decode
    /// continuously would close an empty one.
    fn fill(&mut self, stall: Stall) {
        let (from, step) = (ticks(stall.at_us, AUDIO_RATE), u64::from(SILENCE_TICKS));
        let packets = (ticks(stall.duration_us, AUDIO_RATE) + step / 2) / step;
        let mut moved = self
            .samples
            .split_off(self.samples.partition_point(|sample| sample.at < from));
        for sample in &mut moved {
            sample.at += packets * step;
            sample.presented_at = sample.at;
        }
        if let Some((_, at)) = &mut self.anchor {
            *at += packets * step;
        }
        let first = packets.saturating_sub(SILENCE_PACKETS_MAX);
        self.end(from + first * step);
        self.samples.extend((first..packets).map(|index| Sample {
            at: from + index * step,
            presented_at: from + index * step,
            duration: SILENCE_TICKS,
            key: true,
            data: SILENCE.to_vec(),
        }));
        self.samples.append(&mut moved);
        self.bytes = self.samples.iter().map(|sample| sample.data.len()).sum();
    }

    /// Removes and returns the samples that start before `until`.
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
    /// Start of the recording.
    start_us: Option<u64>,
    video: TrackBuffer,
    audio: TrackBuffer,
    tracks: Tracks,
    init_tracks: Option<Tracks>,
    /// Tracks that describe every segment so far.
    joined_tracks: Tracks,
    stalls: StallDetector,
    number: u32,
    lossy: bool,
    full: bool,
    /// Whether the next video frame belongs to a different layer.
    is_switching: bool,
}

/// Timescales of the tracks.
pub(crate) const VIDEO_RATE: u64 = 90_000;
pub(crate) const AUDIO_RATE: u64 = 48_000;

pub(crate) fn us(ticks: u64, rate: u64) -> u64 {
    (u128::from(ticks) * 1_000_000 / u128::from(rate)) as u64
}

/// The inverse of `us`.
pub(crate) fn ticks(us: u64, rate: u64) -> u64 {
    (u128::from(us) * u128::from(rate)).div_ceil(1_000_000) as u64
}

impl Segmenter {
    /// `codec` is the video codec, or `None` for audio only.
    pub fn new(codec: Option<Codec>, limits: Limits) -> Segmenter {
        Segmenter {
            limits,
            codec,
            start_us: None,
            video: TrackBuffer::default(),
            audio: TrackBuffer::default(),
            tracks: Tracks::default(),
            init_tracks: None,
            joined_tracks: Tracks::default(),
            stalls: StallDetector::default(),
            number: 0,
            lossy: false,
            full: false,
            is_switching: false,
        }
    }

    /// Announces a layer switch, which takes effect at the next keyframe.
    pub fn switch_layer(&mut self) {
        self.is_switching = true;
    }

    /// Adds an audio frame and returns the segment that it ends, if any.
    pub fn audio(&mut self, frame: Frame, time: FrameTime) -> Result<Option<Segment>, BoxError> {
        if self.codec.is_some() && self.video.anchor.is_none() {
            // The recording starts with a video frame.
            return Ok(None);
        }
        let start = *self.start_us.get_or_insert(time.captured_us);
        let at = self
            .audio
            .place(frame.ticks, time.captured_us.saturating_sub(start), AUDIO_RATE);
        self.lossy |= frame.after_loss;
        self.tracks.audio = true;
        let first = self.audio.samples.first().map_or(at, |first| first.at);
        let due = self.codec.is_none() && us(at - first.min(at), AUDIO_RATE) >= self.limits.segment_ms * 1_000;
        let segment = if due { self.cut(at, AUDIO_RATE)? } else { None };
        if !(self.has_space(frame.data.len()) && self.audio.push(at, true, frame.data)) {
            self.lossy = true;
        } else if self.codec.is_some()
            && let Some(stall) = self.stalls.on_audio(us(at, AUDIO_RATE), time.arrived_us)
        {
            self.audio.fill(stall);
            self.lossy = true;
        }
        Ok(segment)
    }

    /// Adds a video frame and returns the segment that it ends, if any. `sets` are the current H.264 parameter sets.
    pub fn video(&mut self, frame: Frame, time: FrameTime, sets: &ParameterSets) -> Result<Option<Segment>, BoxError> {
        let Some(codec) = self.codec else { return Ok(None) };
        let format = if frame.key {
            Video::of(codec, &frame.data, sets)
        } else {
            None
        };
        if format.is_none() && (self.tracks.video.is_none() || self.is_switching) {
            return Ok(None);
        }
        if std::mem::take(&mut self.is_switching) {
            self.video.anchor = None;
        }
        let start = *self.start_us.get_or_insert(time.captured_us);
        let at = self
            .video
            .place(frame.ticks, time.captured_us.saturating_sub(start), VIDEO_RATE);
        self.stalls.on_video(us(at, VIDEO_RATE), time.arrived_us);
        let first = self.video.samples.first().map_or(at, |first| first.at);
        let changed = matches!((&self.tracks.video, &format), (Some(old), Some(new)) if !old.is_compatible(new));
        let due = us(at - first.min(at), VIDEO_RATE) >= self.limits.segment_ms * 1_000;
        let segment = if frame.key && (due || changed || self.full) {
            self.cut(at, VIDEO_RATE)?
        } else {
            None
        };
        self.lossy |= frame.after_loss;
        if changed || self.tracks.video.is_none() {
            self.tracks.video = format;
        }
        let data = match &self.tracks.video {
            Some(video) if frame.key && codec == Codec::H264 => video.sets.prepend_to(&frame.data),
            _ => frame.data,
        };
        if self.has_space(data.len()) && !self.video.push(at, frame.key, data) {
            self.lossy = true;
        }
        Ok(segment)
    }

    /// Returns the final segment, if any samples remain.
    pub fn finish(&mut self) -> Result<Option<Segment>, BoxError> {
        self.stalls = StallDetector::default();
        self.cut(u64::MAX, 1)
    }

    /// Whether `more` bytes fit. A full segment stays full, since frames after a dropped one would not decode.
    fn has_space(&mut self, more: usize) -> bool {
        self.full |= self.video.bytes + self.audio.bytes + more > self.limits.bytes_max;
        self.lossy |= self.full;
        !self.full
    }

    fn cut(&mut self, until: u64, rate: u64) -> Result<Option<Segment>, BoxError> {
        let scaled = |to: u64| u64::try_from(u128::from(until) * u128::from(to) / u128::from(rate)).unwrap_or(u64::MAX);
        let video = self.video.take(scaled(VIDEO_RATE));
        let unsettled = self.stalls.unsettled_from_us();
        let settled = unsettled.map_or(u64::MAX, |from_us| ticks(from_us, AUDIO_RATE));
        let audio = self.audio.take(scaled(AUDIO_RATE).min(settled));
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
        let changed = self.init_tracks.as_ref() != Some(&self.tracks);
        let init = if changed { Some(mp4::init(&self.tracks)?) } else { None };
        self.joined_tracks = self.tracks.join(&self.joined_tracks);
        let joined_init = (changed && self.number > 1).then(|| mp4::init(&self.joined_tracks));
        self.init_tracks = Some(self.tracks.clone());
        let bytes = mp4::fragment(self.number, &video, &audio)?;
        Ok(Some(Segment {
            number: self.number,
            start_us: self.start_us.unwrap_or(0) + start,
            duration_us: end - start,
            lossy: std::mem::take(&mut self.lossy),
            init,
            joined_init: joined_init.transpose()?,
            tracks: self.tracks.clone(),
            sha256: sha256(&bytes),
            bytes,
            mark: None,
        }))
    }
}
