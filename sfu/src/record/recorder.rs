//! The recorder task: selects the tracks to record, timestamps their frames, and requests keyframes to end segments.
//!
//! With simulcast, the highest active layer is recorded. Layers start one by one, so the first packets are buffered
//! until all are known. The recorder changes layers at the end of a segment or when its layer goes silent, always on a
//! keyframe:
//!
//! ```text
//!   q     p p p p p p p p
//!   h       p p p p p p
//!   f           K p p p p p p p . . . . .    the publisher's uplink is congested
//!   h                         p p p K p p
//!         |buffer|f is recorded     |h is recorded
//! ```
//!
//! Frames are placed by capture time once sender reports provide it, and by arrival time before that. Auction events
//! use the shard's clock, so each segment carries a `Mark` that relates the two clocks. This locates a bid or the close
//! in the video.

use crate::record::backlog::{Backlog, PushOutcome};
use crate::record::depacketizer::{Depacketizer, Frame, Packet};
use crate::record::mp4::BoxError;
use crate::record::segment::{FrameTime, Limits, Mark, Segment, Segmenter};
use crate::record::setup::{AuctionClock, RecordingOptions, RecordingSource};
use crate::stream::tap::TappedPacket;
use crate::stream::{LiveStream, MediaClock, Track};
use forward::nack::WINDOW_PACKETS;
use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::{SystemTime, UNIX_EPOCH};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// How long packets wait behind a missing one. It outlasts the NACK retries to the publisher.
const REORDER_US: i64 = 2_500_000;
/// Interval between samples of the auction's clock, and minimum interval between keyframe requests.
const INTERVAL_US: i64 = 1_000_000;
/// How long to wait for further simulcast layers after the first. A browser starts all within a few hundred
/// milliseconds.
const LAYER_WAIT_US: i64 = 1_500_000;
/// A layer that sends nothing for this long is inactive.
const SILENT_US: i64 = 1_500_000;

/// A track that is being recorded.
struct RecordedTrack {
    track: Arc<Track>,
    depacketizer: Depacketizer,
    /// Sequence number and deadline of each packet that arrived while another was missing.
    deadlines: VecDeque<(u64, i64)>,
    /// Arrival time of the latest packet, on the media clock.
    last_packet_us: i64,
}

impl RecordedTrack {
    fn new(track: Arc<Track>, now: i64) -> RecordedTrack {
        RecordedTrack {
            depacketizer: Depacketizer::new(track.codec, WINDOW_PACKETS),
            deadlines: VecDeque::new(),
            last_packet_us: now,
            track,
        }
    }

    /// Returns the frames that this packet completes, each with its capture time on the media clock.
    fn push(&mut self, packet: &TappedPacket, clock: MediaClock) -> Vec<(Frame, i64)> {
        let header = &packet.stored.header;
        let mut frames = self.depacketizer.push(Packet {
            sequence: packet.sequence,
            timestamp: header.timestamp,
            marker: header.marker,
            payload: packet.stored.raw.slice(header.payload.clone()),
        });
        self.last_packet_us = clock.us_at(packet.stored.at);
        if !self.depacketizer.is_waiting() {
            self.deadlines.clear();
        } else if self.deadlines.len() < WINDOW_PACKETS {
            self.deadlines
                .push_back((packet.sequence, self.last_packet_us + REORDER_US));
        }
        while let Some((sequence, _)) = self.deadlines.pop_front_if(|(_, at_us)| *at_us <= self.last_packet_us) {
            frames.extend(self.depacketizer.skip_to(sequence));
        }
        let mapping = self.track.capture.mapping();
        let place = |frame: Frame| {
            let at = mapping.map_or(self.last_packet_us, |mapping| mapping.at(frame.ticks as u32));
            (frame, at)
        };
        frames.into_iter().map(place).collect()
    }
}

/// Converts a media clock time to Unix time. `zero_us` is the Unix time of the media clock's start.
fn wall_us(zero_us: i64, at: i64) -> u64 {
    u64::try_from(zero_us.saturating_add(at)).unwrap_or(0)
}

#[derive(Default)]
struct RecordedTracks {
    video: Option<RecordedTrack>,
    /// The layer that replaces `video` at its next keyframe.
    next_video: Option<RecordedTrack>,
    audio: Option<RecordedTrack>,
}

/// Whether `slot` holds the track with this number.
fn holds(slot: Option<&RecordedTrack>, number: u8) -> bool {
    slot.is_some_and(|recorded| recorded.track.number == number)
}

impl RecordedTracks {
    fn find(&mut self, number: u8) -> Option<&mut RecordedTrack> {
        [&mut self.video, &mut self.next_video, &mut self.audio]
            .into_iter()
            .flatten()
            .find(|recorded| recorded.track.number == number)
    }
}

/// Holds the first packets while further simulcast layers may appear.
struct StartupBuffer {
    /// End of the wait. `None` without simulcast, or before the first layer.
    until_us: Option<i64>,
    packets: Vec<TappedPacket>,
    capacity: usize,
}

impl StartupBuffer {
    fn accepts(&self, now_us: i64) -> bool {
        self.until_us.is_some_and(|until_us| now_us < until_us) && self.packets.len() < self.capacity
    }
}

/// Samples the auction's clock, at most once per `INTERVAL_US`.
struct MarkSampler {
    auction: String,
    clock: Arc<dyn AuctionClock>,
    next_sample_unix_us: u64,
    /// The latest sample, until it is attached to a segment.
    latest: Option<Mark>,
}

impl MarkSampler {
    fn sample(&mut self, unix_us: u64) {
        if unix_us < self.next_sample_unix_us {
            return;
        }
        self.next_sample_unix_us = unix_us.saturating_add_signed(INTERVAL_US);
        if let Some(stamp_ms) = self.clock.now(&self.auction) {
            self.latest = Some(Mark {
                at_us: unix_us,
                stamp_ms,
            });
        }
    }
}

/// Decides when to request a keyframe: once the segment is long enough or the layer is silent.
struct KeyframeSchedule {
    segment_us: i64,
    segment_start_us: i64,
    requested_at_us: i64,
}

impl KeyframeSchedule {
    fn is_due(&self, now_us: i64, last_packet_us: i64) -> bool {
        let is_segment_complete = now_us - self.segment_start_us >= self.segment_us;
        let is_silent = now_us - last_packet_us >= SILENT_US;
        (is_segment_complete || is_silent) && now_us >= self.requested_at_us.saturating_add(INTERVAL_US)
    }
}

/// Turns one stream's packets into segments.
pub(super) struct Recorder {
    live: Weak<LiveStream>,
    clock: MediaClock,
    /// Unix time of the media clock's start.
    zero_us: i64,
    /// Whether the stream has video, in which case the recording starts with it.
    has_video: bool,
    limits: Limits,
    tracks: RecordedTracks,
    segmenter: Option<Segmenter>,
    startup: StartupBuffer,
    marks: MarkSampler,
    keyframes: KeyframeSchedule,
}

impl Recorder {
    pub(super) fn new(options: &RecordingOptions, subject: &RecordingSource<'_>, clock: MediaClock) -> Recorder {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Recorder {
            live: Arc::downgrade(subject.live),
            clock,
            zero_us: wall.as_micros() as i64 - clock.us(),
            has_video: subject.video,
            limits: Limits {
                segment_ms: options.segment.as_millis() as u64,
                bytes_max: options.segment_bytes,
            },
            tracks: RecordedTracks::default(),
            segmenter: None,
            startup: StartupBuffer {
                until_us: None,
                packets: Vec::new(),
                capacity: options.packets,
            },
            marks: MarkSampler {
                auction: subject.auction.to_owned(),
                clock: options.auction_clock.clone(),
                next_sample_unix_us: 0,
                latest: None,
            },
            keyframes: KeyframeSchedule {
                segment_us: options.segment.as_micros() as i64,
                segment_start_us: clock.us(),
                requested_at_us: i64::MIN,
            },
        }
    }

    /// Runs until the stream ends and the packet queue is drained.
    pub(super) async fn run(
        mut self,
        mut packets: mpsc::Receiver<TappedPacket>,
        stop: CancellationToken,
        backlog: &Backlog,
    ) -> Result<(), BoxError> {
        loop {
            let packet = tokio::select! {
                biased;
                packet = packets.recv() => packet,
                () = stop.cancelled() => None,
            };
            let Some(packet) = packet else { break };
            self.marks.sample(wall_us(self.zero_us, self.clock.us()));
            if self.awaits_layers(&packet) {
                self.startup.packets.push(packet);
                continue;
            }
            let buffered = std::mem::take(&mut self.startup.packets);
            for packet in buffered.iter().chain([&packet]) {
                if self.record(packet, backlog)? == PushOutcome::Ended {
                    return Ok(());
                }
            }
            self.request_keyframe_if_due(packet.track);
        }
        // The stream may have ended during the wait for layers.
        for packet in std::mem::take(&mut self.startup.packets) {
            self.record(&packet, backlog)?;
        }
        if let Some(last) = self.segmenter.as_mut().map(Segmenter::finish).transpose()?.flatten() {
            self.enqueue(last, backlog);
        }
        Ok(())
    }

    /// Whether to keep buffering because more simulcast layers may appear.
    fn awaits_layers(&mut self, packet: &TappedPacket) -> bool {
        if self.tracks.video.is_some() || !self.has_video {
            return false;
        }
        let now = self.clock.us();
        let track = self.live.upgrade().and_then(|live| live.track(packet.track));
        if self.startup.until_us.is_none() && track.is_some_and(|track| !track.layer.is_empty()) {
            self.startup.until_us = Some(now + LAYER_WAIT_US);
        }
        self.startup.accepts(now)
    }

    fn record(&mut self, packet: &TappedPacket, backlog: &Backlog) -> Result<PushOutcome, BoxError> {
        let mut outcome = PushOutcome::Kept;
        for segment in self.process(packet)? {
            outcome = self.enqueue(segment, backlog);
        }
        Ok(outcome)
    }

    fn enqueue(&mut self, mut segment: Segment, backlog: &Backlog) -> PushOutcome {
        self.keyframes.segment_start_us = self.clock.us();
        segment.mark = self.marks.latest.take();
        backlog.push(segment)
    }

    /// The highest active simulcast layer. `None` without simulcast.
    fn highest_layer(&self) -> Option<Arc<Track>> {
        let live = self.live.upgrade()?;
        let highest_layer = live.layers(self.clock.ms()).pop()?;
        live.track(highest_layer.track)
    }

    /// Requests a keyframe when the segment is due or the layer is silent. Segments end only at keyframes, and an
    /// encoder may produce none for minutes. The request bypasses the viewers' throttle, because it is rare and must
    /// not delay theirs.
    fn request_keyframe_if_due(&mut self, track_number: u8) {
        let now = self.clock.us();
        let Some(video) = &self.tracks.video else { return };
        let is_audio = holds(self.tracks.audio.as_ref(), track_number);
        if is_audio || !self.keyframes.is_due(now, video.last_packet_us) {
            return;
        }
        self.keyframes.requested_at_us = now;
        let track = self.highest_layer().unwrap_or_else(|| video.track.clone());
        if track.number == video.track.number {
            self.tracks.next_video = None;
        } else if !holds(self.tracks.next_video.as_ref(), track.number) {
            self.tracks.next_video = Some(RecordedTrack::new(track.clone(), now));
        }
        if let Some(live) = self.live.upgrade() {
            live.source.request_keyframe(track.number);
        }
    }

    /// Selects the first audio track and the highest video layer for recording.
    fn select_track(&mut self, number: u8) {
        let Some(track) = self.live.upgrade().and_then(|live| live.track(number)) else {
            return;
        };
        let now = self.clock.us();
        if track.codec.is_video() {
            self.segmenter
                .get_or_insert_with(|| Segmenter::new(Some(track.codec), self.limits));
            if self.tracks.video.is_none() {
                self.tracks.video = Some(RecordedTrack::new(self.highest_layer().unwrap_or(track), now));
            }
        } else {
            if !self.has_video {
                self.segmenter.get_or_insert_with(|| Segmenter::new(None, self.limits));
            }
            self.tracks.audio.get_or_insert_with(|| RecordedTrack::new(track, now));
        }
    }

    fn process(&mut self, packet: &TappedPacket) -> Result<Vec<Segment>, BoxError> {
        if self.tracks.video.is_none() || self.tracks.audio.is_none() {
            self.select_track(packet.track);
        }
        let (Some(recorded), Some(segmenter)) = (self.tracks.find(packet.track), &mut self.segmenter) else {
            return Ok(Vec::new());
        };
        let frames = recorded.push(packet, self.clock);
        let arrived_us = wall_us(self.zero_us, recorded.last_packet_us);
        if holds(self.tracks.next_video.as_ref(), packet.track) && !frames.is_empty() {
            self.tracks.video = self.tracks.next_video.take();
            segmenter.switch_layer();
        }
        let video_track = self
            .tracks
            .video
            .as_ref()
            .filter(|recorded| recorded.track.number == packet.track);
        let mut segments = Vec::new();
        for (frame, at) in frames {
            let captured_us = wall_us(self.zero_us, at);
            let time = FrameTime {
                captured_us,
                arrived_us,
            };
            let cut = match video_track {
                Some(recorded) => segmenter.video(frame, time, recorded.depacketizer.sets())?,
                None => segmenter.audio(frame, time)?,
            };
            segments.extend(cut);
        }
        Ok(segments)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stream::StoredPacket;
    use crate::testing::fixtures::{hub, packet_of};
    use forward::rtp::Header;
    use std::time::{Duration, Instant};

    /// Counts the frames that come out of keyframes of one packet each, which arrive `interval` apart.
    fn count_frames(sequences: impl Iterator<Item = u16>, interval: Duration) -> usize {
        let (_, _, track, _) = hub();
        let mut recorded = RecordedTrack::new(track, 0);
        let mut at = Instant::now();
        let clock = MediaClock(at);
        let mut frames = 0;
        for sequence in sequences {
            at += interval;
            let raw = packet_of(sequence, true, true, 100);
            let mut header = Header::parse(&raw).unwrap();
            header.timestamp = u32::from(sequence) * 3_000;
            let packet = TappedPacket {
                track: 0,
                sequence: sequence.into(),
                stored: Arc::new(StoredPacket { raw, header, at }),
            };
            frames += recorded.push(&packet, clock).len();
        }
        frames
    }

    #[test]
    fn a_fast_track_waits_for_a_second_retransmission() {
        let sequences = (0..1).chain(2..700).chain([1]);
        assert_eq!(count_frames(sequences, Duration::from_millis(1)), 700);
    }

    #[test]
    fn a_slow_track_stops_waiting_before_the_window_is_full() {
        assert_eq!(count_frames((0..1).chain(2..100), Duration::from_millis(33)), 99);
    }
}
