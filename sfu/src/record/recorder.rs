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

use crate::record::backlog::{Backlog, Room};
use crate::record::depacketizer::{Assembler, Frame, Packet};
use crate::record::mp4::BoxError;
use crate::record::segment::{Limits, Mark, Segment, Segmenter};
use crate::record::tap::{Recording, Stamps, Subject, Taken};
use crate::stream::{Clock, Live, Track};
use std::sync::{Arc, Weak};
use std::time::{SystemTime, UNIX_EPOCH};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// Reorder window in packets, long enough to outlast the NACK retries to the publisher.
const WINDOW: usize = 256;
/// Interval between samples of the auction's clock, and minimum interval between keyframe requests.
const EVERY_US: i64 = 1_000_000;
/// How long to wait for further simulcast layers after the first. A browser starts all within a few hundred
/// milliseconds.
const OPENING_US: i64 = 1_500_000;
/// A layer that sends nothing for this long is inactive.
const SILENT_US: i64 = 1_500_000;

/// A track that is being recorded.
struct Reel {
    track: Arc<Track>,
    assembler: Assembler,
    /// Arrival time of the latest packet, on the media clock.
    heard_us: i64,
}

impl Reel {
    fn new(track: Arc<Track>, now: i64) -> Reel {
        Reel {
            assembler: Assembler::new(track.codec, WINDOW),
            heard_us: now,
            track,
        }
    }

    /// Returns the frames that this packet completes, each with its capture time on the media clock.
    fn push(&mut self, taken: &Taken, clock: Clock) -> Vec<(Frame, i64)> {
        let header = &taken.stored.header;
        let frames = self.assembler.push(Packet {
            sequence: taken.sequence,
            timestamp: header.timestamp,
            marker: header.marker,
            payload: taken.stored.raw.slice(header.payload.clone()),
        });
        self.heard_us = clock.us_at(taken.stored.at);
        let line = self.track.capture.line();
        let place = |frame: Frame| {
            let at = line.map_or(self.heard_us, |line| line.at(frame.ticks as u32));
            (frame, at)
        };
        frames.into_iter().map(place).collect()
    }
}

/// Converts a media clock time to Unix time. `zero_us` is the Unix time of the media clock's start.
fn wall_us(zero_us: i64, at: i64) -> u64 {
    u64::try_from(zero_us.saturating_add(at)).unwrap_or(0)
}

/// Turns one stream's packets into segments.
pub(super) struct Taker {
    live: Weak<Live>,
    clock: Clock,
    /// Unix time of the media clock's start.
    zero_us: i64,
    /// Whether the stream has video, in which case the recording starts with it.
    video: bool,
    limits: Limits,
    picture: Option<Reel>,
    /// The layer that takes over at its next keyframe.
    next: Option<Reel>,
    sound: Option<Reel>,
    segmenter: Option<Segmenter>,
    /// End of the wait for simulcast layers. `None` without simulcast, or before the first layer.
    opens_us: Option<i64>,
    /// Packets buffered during that wait, and their limit.
    held: Vec<Taken>,
    held_max: usize,
    auction: String,
    stamps: Arc<dyn Stamps>,
    /// When the auction's clock was last sampled.
    looked_us: i64,
    /// The latest clock sample, until it is attached to a segment.
    mark: Option<Mark>,
    /// When the current segment started, and when a keyframe was last requested.
    since_us: i64,
    asked_us: i64,
}

impl Taker {
    pub(super) fn new(how: &Recording, subject: &Subject<'_>, clock: Clock) -> Taker {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Taker {
            live: Arc::downgrade(subject.live),
            clock,
            zero_us: wall.as_micros() as i64 - clock.us(),
            video: subject.video,
            limits: Limits {
                segment_ms: how.segment.as_millis() as u64,
                bytes_max: how.segment_bytes,
            },
            picture: None,
            next: None,
            sound: None,
            segmenter: None,
            opens_us: None,
            held: Vec::new(),
            held_max: how.packets,
            auction: subject.auction.to_owned(),
            stamps: how.stamps.clone(),
            looked_us: i64::MIN,
            mark: None,
            since_us: clock.us(),
            asked_us: i64::MIN,
        }
    }

    /// Runs until the stream ends and the packet queue is drained.
    pub(super) async fn run(
        mut self,
        mut packets: mpsc::Receiver<Taken>,
        stop: CancellationToken,
        backlog: &Backlog,
    ) -> Result<(), BoxError> {
        loop {
            let taken = tokio::select! {
                biased;
                taken = packets.recv() => taken,
                () = stop.cancelled() => None,
            };
            let Some(taken) = taken else { break };
            self.look();
            if self.opens(&taken) {
                self.held.push(taken);
                continue;
            }
            let held = std::mem::take(&mut self.held);
            for taken in held.iter().chain([&taken]) {
                if self.record(taken, backlog)? == Room::Ended {
                    return Ok(());
                }
            }
            self.want_key(taken.track);
        }
        // The stream may have ended during the wait for layers.
        for taken in std::mem::take(&mut self.held) {
            self.record(&taken, backlog)?;
        }
        if let Some(last) = self.segmenter.as_mut().map(Segmenter::finish).transpose()?.flatten() {
            self.give(last, backlog);
        }
        Ok(())
    }

    /// Whether to keep buffering because more simulcast layers may appear.
    fn opens(&mut self, taken: &Taken) -> bool {
        if self.picture.is_some() || !self.video {
            return false;
        }
        let now = self.clock.us();
        let track = self.live.upgrade().and_then(|live| live.track(taken.track));
        if self.opens_us.is_none() && track.is_some_and(|track| !track.layer.is_empty()) {
            self.opens_us = Some(now + OPENING_US);
        }
        self.opens_us.is_some_and(|until| now < until) && self.held.len() < self.held_max
    }

    fn record(&mut self, taken: &Taken, backlog: &Backlog) -> Result<Room, BoxError> {
        let mut room = Room::Kept;
        for segment in self.take(taken)? {
            room = self.give(segment, backlog);
        }
        Ok(room)
    }

    fn give(&mut self, mut segment: Segment, backlog: &Backlog) -> Room {
        self.since_us = self.clock.us();
        segment.mark = self.mark.take();
        backlog.push(segment)
    }

    /// Samples the auction's clock against the media clock, at most once per `INTERVAL_US`.
    fn look(&mut self) {
        let now = self.clock.us();
        if now < self.looked_us.saturating_add(EVERY_US) {
            return;
        }
        self.looked_us = now;
        if let Some(stamp_ms) = self.stamps.now(&self.auction) {
            let at_us = wall_us(self.zero_us, now);
            self.mark = Some(Mark { at_us, stamp_ms });
        }
    }

    /// The highest active simulcast layer. `None` without simulcast.
    fn largest(&self) -> Option<Arc<Track>> {
        let live = self.live.upgrade()?;
        let largest = live.layers(self.clock.ms()).pop()?;
        live.track(largest.track)
    }

    /// Requests a keyframe when the segment is due or the layer is silent. Segments end only at keyframes, and an
    /// encoder may produce none for minutes. The request bypasses the viewers' throttle, because it is rare and must
    /// not delay theirs.
    fn want_key(&mut self, came: u8) {
        let now = self.clock.us();
        let is_sound = self.sound.as_ref().is_some_and(|reel| reel.track.number == came);
        let Some(picture) = self.picture.as_ref().filter(|_| !is_sound) else {
            return;
        };
        let is_due = now - self.since_us >= (self.limits.segment_ms * 1_000) as i64;
        let is_silent = now - picture.heard_us >= SILENT_US;
        if !(is_due || is_silent) || now < self.asked_us.saturating_add(EVERY_US) {
            return;
        }
        self.asked_us = now;
        let track = self.largest().unwrap_or_else(|| picture.track.clone());
        if track.number == picture.track.number {
            self.next = None;
        } else if self.next.as_ref().is_none_or(|next| next.track.number != track.number) {
            self.next = Some(Reel::new(track.clone(), now));
        }
        if let Some(live) = self.live.upgrade() {
            live.source.keyframe(track.number);
        }
    }

    /// Selects the first audio track and the highest video layer for recording.
    fn know(&mut self, number: u8) {
        let Some(track) = self.live.upgrade().and_then(|live| live.track(number)) else {
            return;
        };
        let now = self.clock.us();
        let codec = track.codec.is_video().then_some(track.codec);
        if codec.is_some() && self.picture.is_none() {
            self.picture = Some(Reel::new(self.largest().unwrap_or(track), now));
        } else if codec.is_none() && self.sound.is_none() {
            self.sound = Some(Reel::new(track, now));
        }
        if codec.is_some() || !self.video {
            self.segmenter.get_or_insert_with(|| Segmenter::new(codec, self.limits));
        }
    }

    fn take(&mut self, taken: &Taken) -> Result<Vec<Segment>, BoxError> {
        if self.picture.is_none() || self.sound.is_none() {
            self.know(taken.track);
        }
        let is_next = self.next.as_ref().is_some_and(|next| next.track.number == taken.track);
        let reels = [&mut self.picture, &mut self.next, &mut self.sound];
        let reel = reels
            .into_iter()
            .flatten()
            .find(|reel| reel.track.number == taken.track);
        let (Some(reel), Some(segmenter)) = (reel, &mut self.segmenter) else {
            return Ok(Vec::new());
        };
        let frames = reel.push(taken, self.clock);
        if is_next && !frames.is_empty() {
            self.picture = self.next.take();
            segmenter.turn();
        }
        let picture = self.picture.as_ref().filter(|reel| reel.track.number == taken.track);
        let mut segments = Vec::new();
        for (frame, at) in frames {
            let at = wall_us(self.zero_us, at);
            let cut = match picture {
                Some(reel) => segmenter.video(frame, at, reel.assembler.sets())?,
                None => segmenter.audio(frame, at)?,
            };
            segments.extend(cut);
        }
        Ok(segments)
    }
}
