//! Turns a stream's packets into the parts of a window. The caller supplies the time, in microseconds on the timeline.

use crate::hls::audio::AacConverter;
use crate::hls::audio_track::AudioTrack;
use crate::hls::cutter::Cutter;
use crate::hls::reader::TrackReader;
use crate::hls::window::Window;
use crate::record::depacketizer::{Frame, Packet};
use crate::record::mp4::BoxError;
use crate::record::segment::{AUDIO_RATE, VIDEO_RATE, us};
use crate::record::stall::StallDetector;
use forward::Codec;
use forward::capture::RtpTimeMapping;
use forward::congestion::simulcast::Layer;
use std::collections::BTreeMap;

/// Packages H.264 layers and at most one Opus track.
#[derive(Debug)]
pub(super) struct Packager {
    readers: BTreeMap<u8, TrackReader>,
    stalls: StallDetector,
    audio: AudioTrack,
    cutter: Cutter,
    /// Whether the first keyframe has arrived.
    pub(super) has_started: bool,
    /// The end of the window before this stream. Earlier frames are compressed, and earlier audio is dropped.
    pub(super) floor: u64,
}

impl Packager {
    pub(super) fn new(converter: Option<AacConverter>) -> Packager {
        Packager {
            readers: BTreeMap::new(),
            stalls: StallDetector::default(),
            audio: AudioTrack::new(converter),
            cutter: Cutter::default(),
            has_started: false,
            floor: 0,
        }
    }

    /// Notes a video track's size and bitrate, so that it gets a rendition even while it is paused.
    pub(super) fn describe(&mut self, layer: Layer) {
        self.cutter.layers.describe(layer.track, layer.height, layer.rate);
    }

    /// Accepts a track's packets in any order. `mapping` gives their capture time on the timeline.
    pub(super) fn push(
        &mut self,
        track: u8,
        codec: Codec,
        packet: Packet,
        mapping: Option<RtpTimeMapping>,
        now_us: u64,
    ) {
        let reader = self.readers.entry(track).or_insert_with(|| TrackReader::new(codec));
        for frame in reader.push(packet, mapping, now_us) {
            self.on_frame(track, frame, now_us);
        }
    }

    fn on_frame(&mut self, track: u8, frame: Frame, now_us: u64) {
        let Some(reader) = self.readers.get_mut(&track) else {
            return;
        };
        let placement = reader.place(&frame, now_us);
        let at = placement.at;
        if placement.is_new_anchor {
            self.stalls = StallDetector::default();
        }
        if reader.codec.is_video() {
            self.stalls.on_video(us(at, VIDEO_RATE), now_us);
            if self.cutter.layers.push(track, frame, at, reader.sets(), now_us) && !self.has_started {
                self.has_started = true;
                self.cutter.start(at.max(self.floor));
                self.audio.start(at.max(self.floor), now_us);
            }
        } else if self.has_started {
            if let Some(stall) = self.stalls.on_audio(us(at, AUDIO_RATE), now_us) {
                reader.add_stall(stall.duration_us);
            }
            self.audio.push(at, frame.data, now_us);
        }
    }

    /// Applies the timeouts and publishes every part that is ready. Call it after packets and on a timer.
    pub(super) fn advance(&mut self, window: &mut Window, now_us: u64) -> Result<(), BoxError> {
        let mut released = Vec::new();
        for (track, reader) in &mut self.readers {
            released.extend(reader.expire(now_us).into_iter().map(|frame| (*track, frame)));
        }
        for (track, frame) in released {
            self.on_frame(track, frame, now_us);
        }
        if !self.has_started {
            return Ok(());
        }
        self.audio.poll(self.cutter.progress(now_us), now_us);
        self.cutter.advance(&mut self.audio, window, now_us)
    }

    /// Publishes what remains of a stream that has ended.
    pub(super) fn finish(&mut self, window: &mut Window) -> Result<(), BoxError> {
        self.cutter.finish(&mut self.audio, window)
    }

    /// Whether to request a keyframe on every layer now.
    pub(super) fn poll_keyframe_request(&mut self, now_us: u64) -> bool {
        self.cutter.poll_keyframe_request(now_us)
    }
}
