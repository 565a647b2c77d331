//! Packager tests with a simulated publisher and clock. The `ffmpeg` feature adds one that decodes the output.

#[cfg(feature = "ffmpeg")]
mod ffmpeg;
mod handover;
mod origin;
mod packaging;
mod playlists;

use super::MS;
use super::audio_track::audio_ticks;
use super::packager::Packager;
use super::playlist::MediaPlaylist;
use super::window::{Fragment, Part, SEGMENT_BYTES_MAX, Segment, Window};
use crate::record::depacketizer::Packet;
use crate::record::mp4::AudioCodec;
use forward::Codec;
use forward::capture::RtpTimeMapping;
use mp4_atom::{Any, DecodeMaybe as _};
use std::time::Duration;

/// Sequence parameter sets for 320 x 180 and 640 x 360.
const SMALL: &[u8] = &[
    0x67, 0x42, 0xc0, 0x0d, 0xd9, 0x01, 0x41, 0x9f, 0x9f, 0x01, 0x10, 0x00, 0x00, 0x03, 0x00, 0x10,
];
const LARGE: &[u8] = &[0x67, 0x42, 0xc0, 0x1e, 0xda, 0x02, 0x80, 0xbf, 0xe5, 0x84, 0x00];
const PPS: &[u8] = &[0x68, 0xce, 0x3c, 0x80];
const AUDIO_TRACK: u8 = 7;
/// The simulation's time 0 on the timeline.
const START_MS: u64 = 60_000;
/// 2027-01-15T08:00:00Z.
const ZERO_UNIX_MS: u64 = 1_800_000_000_000;
const STEP_MS: u64 = 20;

fn timeline_us(ms: u64) -> u64 {
    (START_MS + ms) * 1_000
}

/// Each track has its own RTP base. The first wraps within a second.
fn mapping(track: u8, codec: Codec) -> RtpTimeMapping {
    RtpTimeMapping {
        rtp: u32::MAX - 50_000 - 777_777 * u32::from(track),
        at: timeline_us(0).cast_signed(),
        rate: codec.clock_rate(),
    }
}

fn timestamp(track: u8, codec: Codec, ms: u64) -> u32 {
    mapping(track, codec).rtp(timeline_us(ms).cast_signed())
}

/// The encoder of one layer. Each frame ends in its `FrameId`.
struct Encoder {
    track: u8,
    sps: &'static [u8],
    is_paused: bool,
    /// When the next keyframe is due.
    keyframe_ms: Option<u64>,
    /// How long a keyframe request takes.
    response_ms: u64,
    /// How long packets take to arrive.
    delay_ms: u64,
    padding: usize,
    sequence: u64,
    frames: u16,
}

impl Encoder {
    fn new(track: u8, sps: &'static [u8]) -> Encoder {
        Encoder {
            track,
            sps,
            is_paused: false,
            keyframe_ms: Some(0),
            response_ms: 0,
            delay_ms: 0,
            padding: 0,
            sequence: 0,
            frames: 0,
        }
    }

    fn encode(&mut self, now_ms: u64) -> Vec<Packet> {
        let is_key = self.keyframe_ms.take_if(|due_ms| *due_ms <= now_ms).is_some();
        let mut slice = vec![if is_key { 0x65 } else { 0x41 }, 0x88];
        slice.resize(2 + self.padding, 0);
        slice.extend([u8::from(is_key), self.track]);
        slice.extend(self.frames.to_be_bytes());
        self.frames += 1;
        let mut sets = vec![0x78];
        for unit in [self.sps, PPS] {
            sets.extend([0, unit.len() as u8]);
            sets.extend_from_slice(unit);
        }
        let mut packets = Vec::new();
        for (payload, marker) in is_key.then_some((sets, false)).into_iter().chain([(slice, true)]) {
            self.sequence += 1;
            packets.push(Packet {
                sequence: self.sequence,
                timestamp: timestamp(self.track, Codec::H264, now_ms),
                marker,
                payload: payload.into(),
            });
        }
        packets
    }
}

/// A publisher at 25 fps that is connected to a packager.
struct Simulation {
    packager: Packager,
    window: Window,
    encoders: Vec<Encoder>,
    frame_ms: u64,
    /// A fixed keyframe interval. Requests are then ignored.
    gop_ms: Option<u64>,
    has_audio: bool,
    /// Audio arrives at multiples of this.
    audio_burst_ms: u64,
    /// Time that the audio's timestamps have missed.
    audio_stall_ms: u64,
    /// How far every track's RTP timestamps have jumped back.
    rtp_back_ms: u32,
    /// How far every track's capture time mapping has moved back.
    mapping_back_ms: u32,
    audio_sequence: u64,
    /// Arrival time, track and packet.
    in_flight: Vec<(u64, u8, Packet)>,
    /// When keyframes were requested.
    requests: Vec<u64>,
    now_ms: u64,
}

impl Simulation {
    fn new(layers: &[&'static [u8]]) -> Simulation {
        Simulation {
            window: Window::new(Duration::from_secs(1), AudioCodec::Opus, ZERO_UNIX_MS),
            packager: Packager::new(None),
            encoders: (0..)
                .zip(layers)
                .map(|(track, &sps)| Encoder::new(track, sps))
                .collect(),
            frame_ms: 40,
            gop_ms: None,
            has_audio: true,
            audio_burst_ms: STEP_MS,
            audio_stall_ms: 0,
            rtp_back_ms: 0,
            mapping_back_ms: 0,
            audio_sequence: 0,
            in_flight: Vec::new(),
            requests: Vec::new(),
            now_ms: 0,
        }
    }

    /// Runs every step before `end_ms`, and checks the result.
    #[track_caller]
    fn run_to(&mut self, end_ms: u64) {
        while self.now_ms < end_ms {
            self.send_video();
            self.send_audio();
            self.receive();
            self.now_ms += STEP_MS;
        }
        for rendition in 0..self.window.variants.len() {
            check_timing(&self.window, rendition);
            check_continuity(&self.window, rendition);
        }
    }

    fn send_video(&mut self) {
        let now_ms = self.now_ms;
        for encoder in &mut self.encoders {
            if self.gop_ms.is_some_and(|gop_ms| now_ms.is_multiple_of(gop_ms)) {
                encoder.keyframe_ms = Some(now_ms);
            }
            if !encoder.is_paused && now_ms.is_multiple_of(self.frame_ms) {
                for packet in encoder.encode(now_ms) {
                    self.in_flight.push((now_ms + encoder.delay_ms, encoder.track, packet));
                }
            }
        }
    }

    /// Sends 20 ms of Opus whose frame is its true capture time.
    fn send_audio(&mut self) {
        if self.has_audio {
            self.audio_sequence += 1;
            let packet = Packet {
                sequence: self.audio_sequence,
                timestamp: timestamp(AUDIO_TRACK, Codec::Opus, self.now_ms - self.audio_stall_ms),
                marker: false,
                payload: [0xf8].into_iter().chain(self.now_ms.to_be_bytes()).collect(),
            };
            let arrival_ms = self.now_ms.next_multiple_of(self.audio_burst_ms);
            self.in_flight.push((arrival_ms, AUDIO_TRACK, packet));
        }
    }

    fn receive(&mut self) {
        let (now_ms, now_us) = (self.now_ms, timeline_us(self.now_ms));
        for (_, track, mut packet) in self.in_flight.extract_if(.., |sent| sent.0 <= now_ms) {
            let codec = if track == AUDIO_TRACK { Codec::Opus } else { Codec::H264 };
            let back_ticks = self.rtp_back_ms * (codec.clock_rate() / 1_000);
            packet.timestamp = packet.timestamp.wrapping_sub(back_ticks);
            let moved = mapping(track, codec).shifted(-1_000 * i64::from(self.mapping_back_ms));
            self.packager.push(track, codec, packet, Some(moved), now_us);
        }
        self.packager.advance(&mut self.window, now_us).unwrap();
        if self.packager.poll_keyframe_request(now_us) {
            self.requests.push(now_ms);
            for encoder in self.encoders.iter_mut().filter(|_| self.gop_ms.is_none()) {
                encoder.keyframe_ms.get_or_insert(now_ms + encoder.response_ms);
            }
        }
    }

    fn playlist(&self, rendition: usize) -> String {
        let window = &self.window;
        MediaPlaylist { window, rendition }.to_string()
    }

    fn complete_segments(&self) -> impl Iterator<Item = &Segment> {
        self.window.segments.iter().take(self.window.segments.len() - 1)
    }

    fn segment_durations_ms(&self) -> Vec<u64> {
        let segments = self.complete_segments();
        segments.map(|segment| (segment.end - segment.start) / MS).collect()
    }

    /// The parts that show the slate.
    fn gaps(&self, rendition: usize) -> Vec<u64> {
        let gaps = parts(&self.window).filter(|part| part.fragment(rendition).unwrap().frames == 0);
        gaps.map(|part| part.number).collect()
    }

    fn frames(&self, rendition: usize) -> Vec<FrameId> {
        let fragments = parts(&self.window).filter_map(|part| part.fragment(rendition));
        let samples = fragments
            .filter(|fragment| fragment.frames > 0)
            .flat_map(|fragment| demux(fragment).video);
        samples.map(|sample| sample.frame_id()).collect()
    }

    /// The layers that the rendition has carried, in order.
    fn sources(&self, rendition: usize) -> Vec<u8> {
        let mut tracks: Vec<u8> = self.frames(rendition).iter().map(|frame| frame.track).collect();
        tracks.dedup();
        tracks
    }

    /// The true capture time and the position of each audio packet that is not silence, in ms.
    fn speech(&self) -> Vec<(u64, u64)> {
        let fragments = parts(&self.window).filter_map(|part| part.fragment(0));
        let samples = fragments.flat_map(|fragment| demux(fragment).audio);
        let times = |sample: Demuxed| {
            let captured_ms = u64::from_be_bytes(sample.data[1..].try_into().ok()?);
            Some((captured_ms, sample.at / 48 - START_MS))
        };
        samples.filter_map(times).collect()
    }
}

fn parts(window: &Window) -> impl Iterator<Item = &Part> {
    window.segments.iter().flat_map(|segment| &segment.parts)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FrameId {
    is_key: bool,
    track: u8,
    number: u16,
}

/// A sample as a player reads it.
struct Demuxed {
    at: u64,
    end: u64,
    presented_at: u64,
    data: Vec<u8>,
}

impl Demuxed {
    fn frame_id(&self) -> FrameId {
        let [key, track, high, low] = *self.data.last_chunk::<4>().unwrap();
        FrameId {
            is_key: key == 1,
            track,
            number: u16::from_be_bytes([high, low]),
        }
    }
}

#[derive(Default)]
struct DemuxedPart {
    video: Vec<Demuxed>,
    audio: Vec<Demuxed>,
}

fn demux(fragment: &Fragment) -> DemuxedPart {
    let mut rest = &fragment.bytes[..];
    let mut next_box = || Any::decode_maybe(&mut rest).unwrap();
    let (Some(Any::Moof(moof)), Some(Any::Mdat(mdat))) = (next_box(), next_box()) else {
        panic!("a part is a moof and an mdat");
    };
    let (mut part, mut offset) = (DemuxedPart::default(), 0);
    for traf in &moof.traf {
        let mut at = traf.tfdt.as_ref().unwrap().base_media_decode_time;
        for entry in &traf.trun[0].samples {
            let size = entry.size.unwrap() as usize;
            let sample = Demuxed {
                at,
                end: at + u64::from(entry.duration.unwrap()),
                presented_at: at.wrapping_add_signed(entry.cts.unwrap_or(0)),
                data: mdat.data[offset..offset + size].to_vec(),
            };
            (at, offset) = (sample.end, offset + size);
            match traf.tfhd.track_id {
                1 => part.video.push(sample),
                _ => part.audio.push(sample),
            }
        }
    }
    part
}

/// Checks the specification's limits on durations, and that each part's video and audio have the listed times.
#[track_caller]
fn check_timing(window: &Window, rendition: usize) {
    let mut at = window.segments[0].start;
    for segment in &window.segments {
        assert_eq!(segment.start, at);
        assert!(
            segment.end - segment.start < window.target() + 500 * MS && segment.size(rendition) <= SEGMENT_BYTES_MAX
        );
        for (index, part) in segment.parts.iter().enumerate() {
            let is_last = index + 1 == segment.parts.len();
            let shortest = if is_last { 1 } else { window.part_target * 85 / 100 };
            assert!(
                (shortest..=window.part_target).contains(&part.duration),
                "{}",
                part.number
            );
            if let Some(fragment) = part.fragment(rendition) {
                let DemuxedPart { video, audio } = demux(fragment);
                // A part that is shorter than an audio frame may have none.
                let audio_end = audio.last().map_or(audio_ticks(at), |last| last.end);
                assert!(audio_end.abs_diff(audio_ticks(at + part.duration)) <= 1_024);
                assert_eq!((video[0].at, video.last().unwrap().end), (at, at + part.duration));
                assert!(video.iter().all(|sample| sample.at < sample.end));
                assert_eq!(
                    fragment.is_independent,
                    fragment.frames == 0 || video[0].frame_id().is_key
                );
            }
            at += part.duration;
        }
    }
}

/// Checks that each frame is a keyframe or follows its reference, and that audio has no hole.
#[track_caller]
fn check_continuity(window: &Window, rendition: usize) {
    let (mut previous, mut audio_end) = (None, None);
    for part in parts(window) {
        let fragment = part.fragment(rendition).unwrap();
        let mut media = demux(fragment);
        if fragment.frames == 0 {
            (previous, media.video) = (None, Vec::new());
        }
        for frame in media.video.iter().map(Demuxed::frame_id) {
            let follows = previous == Some((frame.track, frame.number.wrapping_sub(1)));
            assert!(frame.is_key || follows, "{frame:?} after {previous:?}");
            previous = Some((frame.track, frame.number));
        }
        for sample in &media.audio {
            assert_eq!(audio_end.replace(sample.end).unwrap_or(sample.at), sample.at);
        }
    }
}
