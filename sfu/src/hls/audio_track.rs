//! The audio that all renditions share: AAC if the node has an encoder, and otherwise the publisher's Opus.
//!
//! Samples are contiguous, with silence for lost packets, DTX and a missing microphone. A player stalls at a hole in a
//! muxed track, and cannot add a track during playback.
//!
//! A part's audio ends within one frame of its video, because a discontinuity may follow any part. Chromium's player
//! continues both tracks from the later end, and never gets past the hole that this leaves in the other.

use crate::hls::MS;
use crate::hls::audio::{AAC_FRAME_TICKS, AacConverter, SILENT_FRAME, packet_samples};
use crate::record::mp4::Sample;
use crate::record::segment::{AUDIO_RATE, SILENCE, SILENCE_TICKS, VIDEO_RATE};
use std::collections::VecDeque;

/// Most samples that wait for a part. The oldest are dropped.
const SAMPLES_MAX: usize = 2_048;
/// The start of a longer hole stays empty.
const FILL_MAX_TICKS: u64 = 10 * AUDIO_RATE;
/// An Opus packet may move by half a packet of silence to continue its predecessor.
const SNAP_TICKS: u64 = SILENCE_TICKS as u64 / 2;
/// After this long without a packet, silence follows the video. Audio from MPEG-TS arrives in bursts of up to 700 ms,
/// and silence must not take the place of the next one.
const IDLE_US: u64 = 1_000_000;
/// The same before the first packet, so that a stream without audio is not delayed.
const FIRST_PACKET_US: u64 = 200_000;
/// How far that silence stays behind the video, to leave room for audio that resumes.
const SILENCE_LAG: u64 = 100 * MS;

pub(super) fn audio_ticks(at: u64) -> u64 {
    at * AUDIO_RATE / VIDEO_RATE
}

/// The audio samples that are not in a part yet. Their times are at 48 kHz.
#[derive(Debug)]
pub(super) struct AudioTrack {
    converter: Option<AacConverter>,
    samples: VecDeque<Sample>,
    /// End of the newest sample.
    end_ticks: u64,
    idle_at_us: u64,
}

impl AudioTrack {
    pub(super) fn new(converter: Option<AacConverter>) -> AudioTrack {
        AudioTrack {
            converter,
            samples: VecDeque::new(),
            end_ticks: 0,
            idle_at_us: 0,
        }
    }

    /// Starts the track at the first video frame. Call it before `push`.
    pub(super) fn start(&mut self, at: u64, now_us: u64) {
        (self.end_ticks, self.idle_at_us) = (audio_ticks(at), now_us + FIRST_PACKET_US);
        self.fill(self.end_ticks);
    }

    /// Adds an Opus packet, unless it is malformed or overlaps earlier audio.
    pub(super) fn push(&mut self, at_ticks: u64, packet: Vec<u8>, now_us: u64) {
        let Some(duration) = packet_samples(&packet) else {
            return;
        };
        self.idle_at_us = now_us + IDLE_US;
        if let Some(converter) = &mut self.converter {
            converter.push(at_ticks, &packet);
        } else if at_ticks + SNAP_TICKS >= self.end_ticks {
            self.fill(at_ticks);
            self.append(self.end_ticks, duration as u32, packet);
        }
    }

    /// Collects converted audio, and adds silence up to shortly before `video_at` if no audio is arriving.
    pub(super) fn poll(&mut self, video_at: u64, now_us: u64) {
        if now_us >= self.idle_at_us {
            self.fill(audio_ticks(video_at.saturating_sub(SILENCE_LAG)));
        }
        while let Some(frame) = self.converter.as_mut().and_then(AacConverter::pop) {
            // `take` may have put silence in its place.
            if frame.ticks + SNAP_TICKS >= self.end_ticks {
                self.append(frame.ticks, AAC_FRAME_TICKS, frame.data);
            }
        }
    }

    fn fill(&mut self, until_ticks: u64) {
        if let Some(converter) = &mut self.converter {
            converter.advance(until_ticks);
            return;
        }
        self.end_ticks = self.end_ticks.max(until_ticks.saturating_sub(FILL_MAX_TICKS));
        while self.end_ticks + SNAP_TICKS < until_ticks {
            self.append(self.end_ticks, SILENCE_TICKS, SILENCE.to_vec());
        }
    }

    fn append(&mut self, at: u64, duration: u32, data: Vec<u8>) {
        self.end_ticks = at + u64::from(duration);
        if self.samples.len() == SAMPLES_MAX {
            self.samples.pop_front();
        }
        self.samples.push_back(Sample {
            at,
            presented_at: at,
            duration,
            key: true,
            data,
        });
    }

    /// Whether more audio from before `at` is expected.
    pub(super) fn is_behind(&self, at: u64, now_us: u64) -> bool {
        self.end_ticks < audio_ticks(at) && now_us < self.idle_at_us
    }

    /// Removes and returns the samples that start before `end`, with silence for those that have not arrived.
    pub(super) fn take(&mut self, end: u64) -> Vec<Sample> {
        let (duration, silence) = match self.converter {
            Some(_) => (AAC_FRAME_TICKS, &SILENT_FRAME[..]),
            None => (SILENCE_TICKS, &SILENCE[..]),
        };
        while self.end_ticks < audio_ticks(end) {
            self.append(self.end_ticks, duration, silence.to_vec());
        }
        let count = self.samples.partition_point(|sample| sample.at < audio_ticks(end));
        self.samples.drain(..count).collect()
    }
}
