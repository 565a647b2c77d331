//! `DownTrack`: forwards one audio or video track to one viewer, following a cursor in the track's ring buffer.
//!
//! Video starts from the cached GOP if it is recent, and otherwise from the next keyframe, which is requested. Missing
//! packets are skipped, remembered and sent when they arrive. When the hub's stream changes, sequence numbers and
//! timestamps are rewritten so that the viewer's decoder sees one continuous stream.
//!
//! With simulcast, a downtrack has a current layer and may have a target layer:
//!
//! ```text
//!   current   P P P P P P |              continues until the target has a complete keyframe, and ends on a frame boundary
//!   target    . . . . . . | K P P P      sequence numbers, timestamps and picture ids continue across the switch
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

/// RTP timestamp step between replayed frames: 1 ms at 90 kHz.
const REPLAY_STEP: u32 = 90;
/// Maximum missing packets that a downtrack remembers.
const HOLES_MAX: usize = 64;
/// A layer switch uses the target's cached GOP, instead of waiting for a keyframe, if it is within these two limits.
const SEAM_PACKETS: u64 = 64;
const SEAM_AGE_MS: u64 = 1_000;
/// An upswitch requests a keyframe only if the last one is older than this. Otherwise a steady trickle of new viewers
/// would cost the publisher a keyframe every second.
const CLIMB_PATIENCE_MS: u64 = 3_000;
/// How long a layer switch waits for the end of the current frame.
const CUT_OFF: Duration = Duration::from_millis(100);

enum Place {
    /// No track is bound.
    Unbound,
    /// Waiting for a keyframe (any packet, for audio) at or after this sequence number.
    Waits(u64),
    /// Forwarding. Holds the next sequence number to send.
    Follows(u64),
}

/// The layer that a downtrack is switching to.
struct Next {
    track: Followed,
    /// The keyframe must be at or after this sequence number.
    from: u64,
    /// Whether this is an upswitch.
    higher: bool,
}

/// The forwarding state of one track for one viewer.
pub(crate) struct Leg {
    pub(crate) terms: LegTerms,
    pub(crate) offsets: Offsets,
    pictures: Pictures,
    track: Option<Followed>,
    next: Option<Next>,
    payload_type: u8,
    /// Payload type of the RTX stream (RFC 4588), if negotiated, and its next extended sequence number.
    again: Option<u8>,
    again_next: u64,
    pub(crate) resends: Resends,
    place: Place,
    pace: Pace,
    holes: Vec<u64>,
    sent_at: Option<Instant>,
    /// Whether the last packet sent ended a frame.
    whole: bool,
    pub(crate) packets: u32,
    pub(crate) octets: u32,
}

/// The parts of a viewer that a downtrack needs in order to send.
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

    /// The track being forwarded.
    pub(crate) fn track(&self) -> Option<&Arc<Track>> {
        self.track.as_deref()
    }

    /// The track to request a keyframe for: the target layer during a switch, otherwise the current one.
    pub(crate) fn needs(&self) -> Option<&Arc<Track>> {
        self.next.as_ref().map(|next| &next.track.track).or(self.track())
    }

    /// Whether a switch to a lower layer is pending.
    pub(crate) fn sinks(&self) -> bool {
        self.next.as_ref().is_some_and(|next| !next.higher)
    }

    pub(crate) fn is_following(&self) -> bool {
        matches!(self.place, Place::Follows(_))
    }

    /// Detaches from a stream that has ended.
    pub(crate) fn unbind(&mut self) {
        (self.track, self.next, self.place) = (None, None, Place::Unbound);
    }

    /// Attaches to a track. Returns false if the viewer did not negotiate its codec.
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

    /// Starts forwarding if the packet that the downtrack is waiting for is in the ring.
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

    /// The RTP timestamp step across a splice: the time since the last packet, and at least one frame at 30 fps.
    fn pause(&self, clock_rate: u32, now: Instant) -> u32 {
        let pause = self
            .sent_at
            .map_or(0, |at| now.saturating_duration_since(at).as_millis() as u64);
        (pause * u64::from(clock_rate) / 1000).max(u64::from(clock_rate) / 30) as u32
    }

    /// Schedules a switch to `track` at its next keyframe. `higher` marks an upswitch.
    pub(crate) fn aim(&mut self, stage: &Arc<Stage>, live: &Live, track: &Arc<Track>, higher: bool, clock: Clock) {
        if self.track().is_some_and(|held| Arc::ptr_eq(held, track)) {
            self.next = None;
            return;
        }
        let now = clock.ms();
        if self.next.as_ref().is_none_or(|next| !Arc::ptr_eq(&next.track, track)) {
            // Take the guard before reading the ring: resubscribing on a relay clears the track's stale packets.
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

    /// Switches to the target layer if its keyframe has arrived. Returns whether it did.
    fn switch(&mut self, now: Instant) -> bool {
        let late = self.sent_at.is_none_or(|at| now >= at + CUT_OFF);
        let (Some(next), Some(held), true) = (&self.next, &self.track, self.whole || late) else {
            return false;
        };
        let begin = next.track.read(|state| {
            let start = state.group.start().filter(|start| *start >= next.from)?;
            let first = state.ring.get(start)?.clone();
            let newest = state.ring.newest()?;
            // Require the complete keyframe, or the video would freeze until the rest arrives.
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
        // Both layers map to the publisher's clock, which gives the timestamp offset between them.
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

    /// Sends new packets. Returns true if the downtrack needs a keyframe to continue.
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
            // The ring overran the cursor, or the gap is too large. What follows cannot be decoded without a keyframe.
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
            // The publisher's padding-only probe packets may fall between two frames.
            if !stored.header.payload.is_empty() {
                self.whole = stored.header.marker;
            }
        }
        // Replayed packets were cached on purpose, so they do not count towards residence time.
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

    /// Assigns a TWCC sequence number, but only for simulcast tracks with RTX. Without RTX, a retransmission reuses its
    /// SRTP index and must be byte-identical, because nonce reuse would leak the AES-GCM authentication key.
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

    /// Retransmits a packet, on the RTX stream if one was negotiated.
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

    /// During a bandwidth probe, sends duplicate packets on the RTX stream until the probe's rate is reached.
    pub(crate) fn pad(&mut self, wire: &mut Wire<'_>) {
        let (Some(track), Place::Follows(cursor), Some(_)) = (self.track().cloned(), &self.place, self.again) else {
            return;
        };
        // Without simulcast no packet reduces the probe's budget, so a probe left over from the previous stream would
        // loop forever.
        if track.layer.is_empty() {
            return;
        }
        let newest = cursor.saturating_sub(1);
        while let Some(room) = wire.climb.owes(wire.clock) {
            // Use the largest recent packet, since a frame's last one is short.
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

    /// Sends skipped packets that have since arrived.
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
