//! A leg: one medium on its way to one viewer, with its place in a track's ring.
//!
//! A leg starts with the newest picture group if the ring has a fresh one, else with the next keyframe, which it asks
//! for. It follows the ring by `cursor`; holes are skipped and remembered, and sent when they are filled. When the stage's
//! stream changes (another publisher, a relay's new parent with a new stream), the leg is spliced: the viewer's
//! decoder sees unbroken numbers.
//!
//! Where the seller sends its picture in several sizes, the leg has one of these layers, and perhaps a next one:
//!
//! ```text
//!   current   P P P P P P |                   it goes on until the next has a whole keyframe, and ends with a whole picture
//!   next      . . . . . . | K P P P           followed from its keyframe on; numbers, times and picture numbers go on
//! ```

use crate::metrics;
use crate::net::send_batch::Outbox;
use crate::signaling::subscriber_answer::LegTerms;
use crate::stream::{Clock, Followed, Live, Stage, Stored, Track};
use crate::subscriber::layer_allocator::Climb;
use crate::subscriber::{Batches, Pumped};
use crate::transport::{Outgoing, ViewerTransport};
use forward::offsets::Offsets;
use forward::pace::Pace;
use forward::pictures::Pictures;
use forward::replay::Plan;
use forward::resend::Resends;
use forward::rtp::Stamp;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A replayed picture's distance from the next, in ticks: a millisecond of 90 kHz.
const REPLAY_STEP: u32 = 90;
/// Holes that a leg remembers.
const HOLES_MAX: usize = 64;
/// A keyframe with at most so many packets since is taken to go on with, at once, where the leg changes its layer.
const SEAM_PACKETS: u64 = 64;
const SEAM_AGE_MS: u64 = 1_000;
/// Who climbs waits for a keyframe that comes anyway, and asks for one only when the last is older than this: a crowd that
/// comes bit by bit isn't to cost the seller a keyframe a second.
const CLIMB_PATIENCE_MS: u64 = 3_000;
/// A picture whose end doesn't come for this long isn't waited for.
const CUT_OFF: Duration = Duration::from_millis(100);

enum Place {
    /// No track yet.
    Unbound,
    /// Waits for a keyframe at or after this number.
    Waits(u64),
    /// Follows: the next number to send.
    Follows(u64),
}

/// The layer that a leg goes on with.
struct Next {
    track: Followed,
    /// Its keyframe must be at or after this.
    from: u64,
    /// It is more than the leg has.
    higher: bool,
}

/// See the file's top.
pub(crate) struct Leg {
    pub(crate) terms: LegTerms,
    pub(crate) offsets: Offsets,
    pictures: Pictures,
    track: Option<Followed>,
    next: Option<Next>,
    payload_type: u8,
    /// Payload type of retransmissions, where they have a stream of their own, and its next number with its cycles.
    again: Option<u8>,
    again_next: u64,
    pub(crate) resends: Resends,
    place: Place,
    pace: Pace,
    holes: Vec<u64>,
    sent_at: Option<Instant>,
    /// The newest packet was the last of its picture.
    whole: bool,
    pub(crate) packets: u32,
    pub(crate) octets: u32,
}

/// What a leg sends by.
pub(crate) struct Wire<'a> {
    pub(crate) transport: &'a mut dyn ViewerTransport,
    pub(crate) climb: &'a mut Climb,
    pub(crate) out: &'a mut Outbox,
    pub(crate) clock: Clock,
}

impl Leg {
    pub(crate) fn new(terms: LegTerms) -> Leg {
        Leg {
            terms,
            offsets: Offsets::starting_at(rand::random()),
            pictures: Pictures::default(),
            track: None,
            next: None,
            payload_type: 0,
            again: None,
            again_next: u64::from(rand::random::<u16>()),
            resends: Resends::default(),
            place: Place::Unbound,
            pace: Pace::default(),
            holes: Vec::new(),
            sent_at: None,
            whole: true,
            packets: 0,
            octets: 0,
        }
    }

    /// The track that it has.
    pub(crate) fn track(&self) -> Option<&Arc<Track>> {
        self.track.as_deref()
    }

    /// The track whose keyframe helps the viewer: the one that it goes on with, if there is one.
    pub(crate) fn needs(&self) -> Option<&Arc<Track>> {
        self.next.as_ref().map(|next| &next.track.track).or(self.track())
    }

    /// A lower layer is on its way.
    pub(crate) fn sinks(&self) -> bool {
        self.next.as_ref().is_some_and(|next| !next.higher)
    }

    pub(crate) fn is_following(&self) -> bool {
        matches!(self.place, Place::Follows(_))
    }

    /// Its stream is over.
    pub(crate) fn unbind(&mut self) {
        (self.track, self.next, self.place) = (None, None, Place::Unbound);
    }

    /// Takes a track. False: the viewer can't take its codec.
    pub(crate) fn bind(&mut self, stage: &Arc<Stage>, track: &Arc<Track>, clock: Clock) -> bool {
        let Some((payload_type, again)) = self.terms.payload_types(track.codec, &track.fmtp) else {
            return false;
        };
        (self.payload_type, self.again) = (payload_type, again);
        self.resends = Resends::default();
        self.track = Some(Followed::new(stage, track));
        self.next = None;
        self.holes.clear();
        let age_max = stage.replay_age_ms;
        self.place = if track.codec.is_video() {
            Place::Waits(track.read(
                |state| match state.group.replay_from(clock.ms(), age_max, state.ring.oldest()) {
                    Some(start) => start,
                    None => state.ring.newest().map_or(0, |newest| newest + 1),
                },
            ))
        } else {
            Place::Waits(track.read(|state| state.ring.newest().unwrap_or(0)))
        };
        true
    }

    /// A waiting leg starts if the ring has what it waits for.
    pub(crate) fn start(&mut self, now: Instant) {
        let (Place::Waits(from), Some(track)) = (&self.place, &self.track) else {
            return;
        };
        let from = *from;
        let begin = track.read(|state| {
            let newest = state.ring.newest()?;
            let start = if track.codec.is_video() {
                state.group.start()?
            } else {
                from.max(state.ring.oldest())
            };
            if start < from {
                return None;
            }
            let first = state.ring.get(start)?.clone();
            let times = (start..=newest).filter_map(|n| state.ring.get(n).map(|p| (n, p.header.timestamp)));
            let plan = if track.codec.is_video() {
                Plan::squeeze(times, REPLAY_STEP)
            } else {
                None
            };
            Some((start, newest, first, plan))
        });
        if let Some((start, newest, first, plan)) = begin {
            self.pace = Pace::begin(newest);
            let step = self.pause(track.codec.clock_rate(), now);
            self.pictures.splice(track.codec, payload(&first));
            self.offsets.splice(start, first.header.timestamp, step, plan);
            self.place = Place::Follows(start);
        }
    }

    /// Over a seam the leg's time goes on as long as the pause was, in ticks.
    fn pause(&self, clock_rate: u32, now: Instant) -> u32 {
        let pause = self
            .sent_at
            .map_or(0, |at| now.saturating_duration_since(at).as_millis() as u64);
        (pause * u64::from(clock_rate) / 1000).max(u64::from(clock_rate) / 30) as u32
    }

    /// The leg is to have this layer, from its next keyframe on. `higher`: than the one that it has.
    pub(crate) fn aim(&mut self, stage: &Arc<Stage>, live: &Live, track: &Arc<Track>, higher: bool, clock: Clock) {
        if self.track().is_some_and(|held| Arc::ptr_eq(held, track)) {
            self.next = None;
            return;
        }
        let now = clock.ms();
        if self.next.as_ref().is_none_or(|next| !Arc::ptr_eq(&next.track, track)) {
            // Followed first: of a track that a relay lets go nothing here can be gone on with.
            let track = Followed::new(stage, track);
            let from = track.read(|state| {
                let newest = state.ring.newest().map_or(0, |newest| newest + 1);
                let fresh = state.group.replay_from(now, SEAM_AGE_MS, state.ring.oldest());
                fresh.filter(|start| newest - start <= SEAM_PACKETS).unwrap_or(newest)
            });
            self.next = Some(Next { track, from, higher });
        }
        let recent = track.read(|state| state.group.replay_from(now, CLIMB_PATIENCE_MS, 0).is_some());
        if !(higher && recent) {
            stage.ask_keyframe(live, track);
        }
    }

    /// Goes on with the next layer if its keyframe is here. True: it does, from now on.
    fn switch(&mut self, now: Instant) -> bool {
        let late = self.sent_at.is_none_or(|at| now >= at + CUT_OFF);
        let (Some(next), Some(held), true) = (&self.next, &self.track, self.whole || late) else {
            return false;
        };
        let begin = next.track.read(|state| {
            let start = state.group.start().filter(|start| *start >= next.from)?;
            let first = state.ring.get(start)?.clone();
            let newest = state.ring.newest()?;
            // All of it, or the viewer would see nothing while the rest is on its way.
            let picture = (start..=newest).map_while(|n| state.ring.get(n));
            let mut picture = picture.take_while(|packet| packet.header.timestamp == first.header.timestamp);
            if !picture.any(|packet| packet.header.marker) {
                return None;
            }
            let times = (start..=newest).filter_map(|n| state.ring.get(n).map(|p| (n, p.header.timestamp)));
            Some((start, newest, first, Plan::squeeze(times, REPLAY_STEP)))
        });
        let Some((start, newest, first, plan)) = begin else {
            return false;
        };
        self.pace = Pace::begin(newest);
        let timestamp = first.header.timestamp;
        // Both layers' times stand on the seller's one clock.
        let shift = held.capture.line().zip(next.track.capture.line()).map(|(old, new)| {
            let same = old.rtp(new.at(timestamp));
            self.offsets.timestamp(same).wrapping_sub(timestamp)
        });
        let kept = self.is_following()
            && shift.is_some_and(|shift| self.offsets.switch(start, timestamp, shift, plan.clone()));
        if !kept {
            let step = self.pause(next.track.codec.clock_rate(), now);
            self.offsets.splice(start, timestamp, step, plan);
        }
        self.pictures.splice(next.track.codec, payload(&first));
        self.resends = Resends::default();
        self.holes.clear();
        self.place = Place::Follows(start);
        self.track = self.next.take().map(|next| {
            metrics::layer(next.higher);
            next.track
        });
        true
    }

    /// Sends what is new. True: the leg can't go on without a keyframe.
    pub(crate) fn pump(&mut self, batches: &mut Batches, wire: &mut Wire<'_>, pumped: &mut Pumped) -> bool {
        let waited = !self.is_following();
        self.start(Instant::now());
        let lost = self.follow(batches, wire, pumped, waited);
        if self.next.is_some() && self.switch(Instant::now()) {
            wire.climb.landed(wire.clock);
            return self.follow(batches, wire, pumped, true);
        }
        lost
    }

    fn follow(&mut self, batches: &mut Batches, wire: &mut Wire<'_>, pumped: &mut Pumped, waited: bool) -> bool {
        let (Some(track), Place::Follows(cursor)) = (self.track().cloned(), &self.place) else {
            return false;
        };
        let cursor = *cursor;
        let batch = batches.gather(&track, cursor);
        if batch
            .packets
            .first()
            .is_some_and(|(first, _)| *first > cursor + HOLES_MAX as u64)
        {
            // The ring ran away from us, or a great hole: what comes can't be decoded without a keyframe.
            self.place = Place::Waits(batch.until);
            return true;
        }
        self.fill_holes(&track, wire);
        let was_past = self.pace.is_past(cursor);
        let now = if was_past { wire.clock.ms() } else { 0 };
        let (mut next, mut end) = (cursor, batch.until);
        for (number, stored) in &batch.packets {
            if !self.pace.lets(*number, stored.raw.len(), now) {
                (end, pumped.owes) = (*number, true);
                break;
            }
            self.holes.extend(next..*number);
            next = number + 1;
            pumped.sent += u64::from(self.send(&track, *number, stored, wire));
            // Padding, by which a seller tries its own way, may stand between two pictures.
            if !stored.header.payload.is_empty() {
                self.whole = stored.header.marker;
            }
        }
        // A replay's packets came long ago; they stayed for the newcomer.
        if let (false, Some((_, first))) = (waited || was_past, batch.packets.first()) {
            pumped.oldest = Some(pumped.oldest.map_or(first.at, |oldest| oldest.min(first.at)));
        }
        let excess = self.holes.len().saturating_sub(HOLES_MAX);
        self.holes.drain(..excess);
        if !batch.packets.is_empty() {
            self.sent_at = Some(Instant::now());
        }
        self.place = Place::Follows(end);
        false
    }

    /// The transport-wide number of a packet, where the viewer's way is to be seen: only where there is a choice of layers, and only where
    /// what goes again has a stream of its own. A packet that went out twice under one number of its stream must be the same to the
    /// byte, or its encryption would give its key away.
    fn count(&self, track: &Track, bytes: usize, wire: &mut Wire<'_>) -> Option<(u8, u16)> {
        let id = self
            .terms
            .counts
            .filter(|_| self.again.is_some() && !track.layer.is_empty())?;
        Some((id, wire.climb.sends(bytes, wire.clock)))
    }

    fn send(&mut self, track: &Track, number: u64, stored: &Stored, wire: &mut Wire<'_>) -> bool {
        let Some((index, timestamp)) = self.offsets.place(number, stored.header.timestamp) else {
            return false;
        };
        let stamp = Stamp {
            payload_type: self.payload_type,
            sequence: index as u16,
            timestamp,
            ssrc: self.terms.ssrc,
            transport: self.count(track, stored.raw.len(), wire),
        };
        let packet = Outgoing {
            stored,
            stamp,
            index,
            again: None,
            codec: track.codec,
            pictures: self.pictures.place(track.codec, payload(stored)),
        };
        let sent = wire.transport.send_rtp(packet, wire.out);
        if sent {
            self.packets = self.packets.wrapping_add(1);
            self.octets = self.octets.wrapping_add(stored.header.payload.len() as u32);
        }
        sent
    }

    /// Sends a packet that went out before: in the stream for that, if the viewer took one.
    pub(crate) fn send_again(&mut self, track: &Track, number: u64, stored: &Stored, wire: &mut Wire<'_>) -> bool {
        let Some(payload_type) = self.again else {
            return self.send(track, number, stored, wire);
        };
        let Some((first, timestamp)) = self.offsets.place(number, stored.header.timestamp) else {
            return false;
        };
        let index = self.again_next;
        self.again_next += 1;
        let stamp = Stamp {
            payload_type,
            sequence: index as u16,
            timestamp,
            ssrc: self.terms.again,
            transport: self.count(track, stored.raw.len(), wire),
        };
        let packet = Outgoing {
            stored,
            stamp,
            index,
            again: Some(first as u16),
            codec: track.codec,
            pictures: self.pictures.place(track.codec, payload(stored)),
        };
        wire.transport.send_rtp(packet, wire.out)
    }

    /// While the viewer's way is tried: sends packets that it has, until as much went out as the next layer would need.
    pub(crate) fn pad(&mut self, wire: &mut Wire<'_>) {
        let (Some(track), Place::Follows(cursor), Some(_)) = (self.track().cloned(), &self.place, self.again) else {
            return;
        };
        // What isn't counted pays for nothing: a try that the last stream left would never be done.
        if track.layer.is_empty() {
            return;
        }
        let newest = cursor.saturating_sub(1);
        while let Some(room) = wire.climb.owes(wire.clock) {
            // The largest of the newest few: pictures end with a short one.
            let found = track.read(|state| {
                let few = (newest.saturating_sub(8)..=newest).filter_map(|n| state.ring.get(n).map(|p| (n, p.clone())));
                few.max_by_key(|(_, stored)| stored.raw.len())
            });
            let Some((number, stored)) = found.filter(|(_, stored)| stored.raw.len() <= room) else {
                return;
            };
            if !self.send_again(&track, number, &stored, wire) {
                return;
            }
        }
    }

    /// Sends what came late.
    fn fill_holes(&mut self, track: &Track, wire: &mut Wire<'_>) {
        if self.holes.is_empty() {
            return;
        }
        let filled: Vec<(u64, Arc<Stored>)> = track.read(|state| {
            self.holes
                .iter()
                .filter_map(|hole| state.ring.get(*hole).map(|packet| (*hole, packet.clone())))
                .collect()
        });
        for (number, stored) in filled {
            self.holes.retain(|hole| *hole != number);
            self.send(track, number, &stored, wire);
        }
    }
}

fn payload(stored: &Stored) -> &[u8] {
    stored.raw.get(stored.header.payload.clone()).unwrap_or(&[])
}
