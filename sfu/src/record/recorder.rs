//! A stream's packets to segments: which of its tracks are recorded, where their frames lie in time, and when a segment ends.
//!
//! Of a picture in several sizes the largest is recorded that is sent. The sizes come up one by one, so what comes of them first is
//! held until it is known which there are. Another size takes over where a segment ends, or where nothing comes of the old
//! one any more, and always with a keyframe:
//!
//! ```text
//!   q     p p p p p p p p
//!   h       p p p p p p
//!   f           K p p p p p p p . . . . .    the seller's uplink got narrow
//!   h                         p p p K p p
//!         |held |f is recorded      |h is
//! ```
//!
//! Frames are placed by their capture instant, as the seller's reports tell it; until then by their arrival. What an auction's events
//! say of time they say by its shard's clock: so that a bid or a close can be found in the pictures, each segment bears a
//! moment that was seen on both clocks.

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

/// Packets that a track may be ahead of a missing one: more than the seller is asked for it again.
const WINDOW: usize = 256;
/// How often the auction's clock is looked at, and how often at most the seller is asked for a keyframe, µs.
const EVERY_US: i64 = 1_000_000;
/// How long sizes are waited for after the first packet of one, µs. A browser sends them within a few tenths of a second.
const OPENING_US: i64 = 1_500_000;
/// A size of which nothing came for so long isn't sent any more, µs.
const SILENT_US: i64 = 1_500_000;

/// A track on its way into segments.
struct Reel {
    track: Arc<Track>,
    assembler: Assembler,
    /// When its newest packet came, by the media clock, µs.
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

    /// The frames that are whole with this packet, and the moments of the media clock at which they were captured.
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

/// Wall time of a moment of the media clock, whose zero is at `zero_us`.
fn wall_us(zero_us: i64, at: i64) -> u64 {
    u64::try_from(zero_us.saturating_add(at)).unwrap_or(0)
}

/// Makes a stream's packets to segments.
pub(super) struct Taker {
    live: Weak<Live>,
    clock: Clock,
    /// Wall time of the media clock's zero, µs.
    zero_us: i64,
    /// The stream has a picture: the recording starts with that.
    video: bool,
    limits: Limits,
    picture: Option<Reel>,
    /// The size that takes over with its next keyframe.
    next: Option<Reel>,
    sound: Option<Reel>,
    segmenter: Option<Segmenter>,
    /// Until when sizes of the picture are waited for, µs. None: it has one size, or didn't come yet.
    opens_us: Option<i64>,
    /// What came meanwhile, and how much that may be.
    held: Vec<Taken>,
    held_max: usize,
    auction: String,
    stamps: Arc<dyn Stamps>,
    /// When the auction's clock was looked at.
    looked_us: i64,
    /// The newest moment on both clocks that no segment bears yet.
    mark: Option<Mark>,
    /// Since when the segment that is being filled has been, and when a keyframe was last asked for.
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

    /// Until the stream ends; what is queued then is still taken.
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
        // A stream that was over before it was known what it has.
        for taken in std::mem::take(&mut self.held) {
            self.record(&taken, backlog)?;
        }
        if let Some(last) = self.segmenter.as_mut().map(Segmenter::finish).transpose()?.flatten() {
            self.give(last, backlog);
        }
        Ok(())
    }

    /// Whether it isn't known yet which sizes the picture comes in.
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

    /// Looks at both clocks, now and then.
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

    /// The picture's largest size that is sent. None: it has only one.
    fn largest(&self) -> Option<Arc<Track>> {
        let live = self.live.upgrade()?;
        let largest = live.layers(self.clock.ms()).pop()?;
        live.track(largest.track)
    }

    /// A segment ends with a keyframe only, and an encoder that nobody asks makes none for minutes. The ask goes past the
    /// viewers' gate: it is rare, and theirs must not wait for it.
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

    /// Makes reels for the first sound and for the picture's largest size; others aren't recorded.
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
