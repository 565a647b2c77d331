//! The child's side of the trunk: tracks each stream's parent, reports arrivals, NACKs missing packets, and fails over
//! to the standby.
//!
//! ```text
//!   parent --media, or a keepalive every 20 ms--> receiving
//!      |  silent for `trunk_silence`, or longer at a distance
//!      '--> request each track from the standby at its next sequence number --> no keyframe needed, viewers unaffected
//! ```
//!
//! The parent changes only when the new one's first packet arrives. A planned switch therefore loses nothing, and a
//! parent that was merely slow continues. The upstream task watches `StreamHub::parent` and updates the leases
//! afterwards.
//!
//! This module is sans-IO. `RelaySocket` holds it under a lock and owns the socket and the clock.

use crate::metrics::{self, PeerKind};
use crate::stream::{LiveStream, StreamHub, Track};
use forward::nack::LossTracker;
use forward::relay::arrivals::ArrivalLog;
use forward::relay::tracks::TrackSet;
use forward::relay::trunk::{Frame, NACK_MAX};
use forward::sequence::nearest32;
use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

/// A stream request is retried after 1.5 round trips, but no sooner than this.
const RETRY_MIN_MS: u64 = 20;
/// Retries of a stream request before the upstream task has to find another parent.
const RETRIES_MAX: u32 = 8;
/// Extended sequence numbers start in the second cycle, so that packets preceding the first cannot underflow.
const CYCLE: u64 = 1 << 32;

/// The state of the trunk to one parent.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LinkStatus {
    /// 0 until measured.
    pub(crate) rtt_ms: u64,
    /// Whether expected traffic has stopped.
    pub(crate) is_silent: bool,
}

/// A frame and the parent node to send it to.
pub(crate) type OutgoingFrame = (u64, Frame<'static>);

struct PendingRequest {
    node: u64,
    request_id: u32,
    at: u64,
    retries: u32,
}

/// The receive state of one relayed stream.
struct IncomingStream {
    hub: Weak<StreamHub>,
    live: Weak<LiveStream>,
    /// The node that is currently sending the stream.
    parent: Option<u64>,
    /// A stream request that has not been answered with packets yet.
    pending: Option<PendingRequest>,
    /// The node to fail over to.
    standby: Option<u64>,
    tracks: HashMap<u8, LossTracker>,
    arrivals: ArrivalLog,
}

/// A parent's announcement of where a track starts (`Frame::Begin`).
#[derive(Clone, Copy, Debug)]
pub(crate) struct TrackStart {
    pub(crate) track: u8,
    pub(crate) first: u32,
    pub(crate) newest: u32,
    pub(crate) age: u32,
}

/// The destination of a received packet.
pub(crate) struct Arrival {
    pub(crate) hub: Arc<StreamHub>,
    pub(crate) live: Arc<LiveStream>,
    pub(crate) track: Arc<Track>,
    /// Extended sequence number.
    pub(crate) sequence: u64,
}

/// All streams that this node receives over trunks, by stream number.
pub(crate) struct RelayReceiver {
    streams: HashMap<u64, IncomingStream>,
    request_id: u32,
}

impl IncomingStream {
    fn request(&mut self, stream: u64, node: u64, request_id: u32, now: u64) -> OutgoingFrame {
        self.pending = Some(PendingRequest {
            node,
            request_id,
            at: now,
            retries: 0,
        });
        if self.parent != Some(node) {
            self.tracks.values_mut().for_each(|track| track.retry(now));
        }
        (node, self.want_frame(stream, request_id))
    }

    fn want_frame(&self, stream: u64, request_id: u32) -> Frame<'static> {
        let next = |(number, track): (&u8, &LossTracker)| Some((*number, (track.newest()? + 1) as u32));
        Frame::Subscribe {
            stream,
            request_id,
            next: self.tracks.iter().filter_map(next).collect(),
        }
    }

    /// Notes traffic from `node`, which may make it the parent. `is_start` marks a `Frame::Begin`.
    fn on_traffic(&mut self, node: u64, is_start: bool) {
        match &self.pending {
            // The current parent keeps sending its old tracks, so only a `Frame::Begin` shows that it received a new
            // request.
            Some(pending) if pending.node == node && (is_start || self.parent != Some(node)) => self.pending = None,
            // The parent was only slow.
            None if self.parent.is_none() => {}
            _ => return,
        }
        self.set_parent(Some(node));
    }

    fn set_parent(&mut self, node: Option<u64>) {
        if std::mem::replace(&mut self.parent, node) != node {
            self.arrivals = ArrivalLog::default();
            // The limit was that of the previous trunk.
            self.set_withheld(TrackSet::NONE);
        }
        if let Some(hub) = self.hub.upgrade() {
            hub.parent
                .send_if_modified(|parent| std::mem::replace(parent, node) != node);
        }
    }

    fn set_withheld(&self, tracks: TrackSet) {
        if let (Some(hub), Some(live)) = (self.hub.upgrade(), self.live.upgrade()) {
            hub.set_withheld(&live, tracks);
        }
    }

    /// Retries an unanswered stream request, or fails over from a silent parent.
    fn poll_failover(
        &mut self,
        stream: u64,
        next_id: &mut u32,
        now: u64,
        link: &impl Fn(u64) -> LinkStatus,
    ) -> Option<OutgoingFrame> {
        if let Some(pending) = &mut self.pending {
            let timeout = (link(pending.node).rtt_ms * 3 / 2).max(RETRY_MIN_MS);
            if now < pending.at + timeout {
                return None;
            }
            (pending.at, pending.retries) = (now, pending.retries + 1);
            let (node, request_id) = (pending.node, pending.request_id);
            if pending.retries <= RETRIES_MAX {
                return Some((node, self.want_frame(stream, request_id)));
            }
            self.pending = None;
        }
        let parent = self.parent.filter(|parent| link(*parent).is_silent)?;
        let Some(standby) = self.standby.take().filter(|standby| *standby != parent) else {
            self.set_parent(None);
            return None;
        };
        tracing::info!(parent, standby, "parent relay is silent; failing over to the standby");
        metrics::parent_failover();
        *next_id = next_id.wrapping_add(1);
        Some(self.request(stream, standby, *next_id, now))
    }

    /// Queues the NACKs that are due, and keyframe requests for loss that they cannot repair.
    fn nack(&mut self, stream: u64, now: u64, link: &impl Fn(u64) -> LinkStatus, out: &mut Vec<OutgoingFrame>) {
        let (Some(live), Some(hub), Some(node)) = (self.live.upgrade(), self.hub.upgrade(), self.source()) else {
            return;
        };
        // Stop NACKing a layer that is no longer wanted. It starts afresh if it is wanted again.
        let wanted = hub.status.borrow().tracks;
        self.tracks.retain(|track, _| wanted.contains(*track));
        let rtt_ms = link(node).rtt_ms;
        for (number, loss) in &mut self.tracks {
            let mut due = Vec::new();
            loss.due(now, rtt_ms, &mut due);
            if loss.take_keyframe_need()
                && let Some(track) = live.track(*number)
            {
                let lost = loss.take_lost();
                metrics::packets_lost(lost);
                track.lost.fetch_add(lost, Ordering::Relaxed);
                if track.admit_keyframe_request(now) {
                    metrics::keyframe_request(PeerKind::Trunk);
                    out.push((node, Frame::Keyframe { stream, track: *number }));
                }
            }
            for part in due.chunks(NACK_MAX) {
                let sequences = part.iter().map(|number| *number as u32).collect();
                let track = *number;
                out.push((
                    node,
                    Frame::Nack {
                        stream,
                        track,
                        sequences,
                    },
                ));
            }
        }
    }

    /// The node to send NACKs and keyframe requests to.
    fn source(&self) -> Option<u64> {
        self.pending.as_ref().map(|pending| pending.node).or(self.parent)
    }
}

impl RelayReceiver {
    /// `request_id` should be random, because parents may still hold leases of this node's previous process.
    pub(crate) fn new(request_id: u32) -> RelayReceiver {
        RelayReceiver {
            streams: HashMap::new(),
            request_id,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.streams.is_empty()
    }

    /// Selects `parent` for a stream and returns the request to send, if one is needed. `is_feeding` is whether the
    /// parent reports that it is already sending. `has_more` is whether there are tracks that it has not been asked
    /// for.
    pub(crate) fn request_stream(
        &mut self,
        (hub, live): (&Arc<StreamHub>, &Arc<LiveStream>),
        parent: u64,
        (is_feeding, has_more): (bool, bool),
        now: u64,
    ) -> Option<OutgoingFrame> {
        self.streams.retain(|_, incoming| incoming.live.strong_count() > 0);
        let incoming = self.streams.entry(live.number).or_insert_with(|| IncomingStream {
            hub: Arc::downgrade(hub),
            live: Arc::downgrade(live),
            parent: None,
            pending: None,
            standby: None,
            tracks: HashMap::new(),
            arrivals: ArrivalLog::default(),
        });
        let is_requested = incoming.pending.as_ref().is_some_and(|pending| pending.node == parent);
        let is_receiving = incoming.parent == Some(parent) && is_feeding;
        if (is_requested || is_receiving) && !has_more {
            return None;
        }
        let wanted = hub.status.borrow().tracks;
        for track in live.tracks.load().iter() {
            if wanted.contains(track.number) && !incoming.tracks.contains_key(&track.number) {
                track.on_gop_requested();
            }
        }
        self.request_id = self.request_id.wrapping_add(1);
        Some(incoming.request(live.number, parent, self.request_id, now))
    }

    /// Sets the node that a stream fails over to.
    pub(crate) fn set_standby(&mut self, stream: u64, standby: Option<u64>) {
        if let Some(incoming) = self.streams.get_mut(&stream) {
            incoming.standby = standby;
        }
    }

    /// The node to send a stream's keyframe requests to.
    pub(crate) fn source(&self, stream: u64) -> Option<u64> {
        self.streams.get(&stream)?.source()
    }

    /// Looks up a track, provided that `node` is its stream's current parent.
    pub(crate) fn track_from(&self, node: u64, stream: u64, track: u8) -> Option<Arc<Track>> {
        let incoming = self.streams.get(&stream)?;
        (incoming.parent == Some(node))
            .then(|| incoming.live.upgrade())?
            .and_then(|live| live.track(track))
    }

    /// Handles a parent's `Frame::Begin`.
    pub(crate) fn on_start(&mut self, node: u64, stream: u64, start: TrackStart, now: u64) {
        let Some(incoming) = self.streams.get_mut(&stream) else {
            return;
        };
        incoming.on_traffic(node, true);
        let Some(track) = incoming.live.upgrade().and_then(|live| live.track(start.track)) else {
            return;
        };
        let first = CYCLE + u64::from(start.first);
        let newest = nearest32(first, start.newest);
        incoming.tracks.entry(start.track).or_default().begin(first, now);
        let since = now.saturating_sub(u64::from(start.age));
        track.on_gop_announced((first <= newest).then_some((newest, since)));
    }

    /// Registers a received packet. Returns `None` for an unknown stream or track.
    pub(crate) fn on_media(
        &mut self,
        node: u64,
        (stream, number): (u64, u8),
        sequence: u32,
        now: u64,
    ) -> Option<Arrival> {
        let incoming = self.streams.get_mut(&stream)?;
        let (Some(hub), Some(live)) = (incoming.hub.upgrade(), incoming.live.upgrade()) else {
            self.streams.remove(&stream);
            return None;
        };
        let track = live.track(number)?;
        incoming.on_traffic(node, false);
        let loss = incoming.tracks.entry(number).or_default();
        let extended = nearest32(loss.newest().unwrap_or(CYCLE + u64::from(sequence)), sequence);
        loss.on_packet(extended, now);
        Some(Arrival {
            hub,
            live,
            track,
            sequence: extended,
        })
    }

    /// A stream whose current parent is `node`.
    fn stream_from(&mut self, node: u64, stream: u64) -> Option<&mut IncomingStream> {
        let incoming = self.streams.get_mut(&stream)?;
        (incoming.parent == Some(node)).then_some(incoming)
    }

    /// Notes the arrival of a `Frame::Numbered`.
    pub(crate) fn on_numbered(&mut self, node: u64, stream: u64, number: u16, now_us: i64) {
        if let Some(incoming) = self.stream_from(node, stream) {
            incoming.arrivals.record(number, now_us);
        }
    }

    /// Handles a parent's `Frame::Withheld`.
    pub(crate) fn on_withheld(&mut self, node: u64, stream: u64, tracks: TrackSet) {
        if let Some(incoming) = self.stream_from(node, stream) {
            incoming.set_withheld(tracks);
        }
    }

    /// Returns the stream requests, reports of arrivals and NACKs that are due.
    pub(crate) fn tick(&mut self, now: u64, link: impl Fn(u64) -> LinkStatus) -> Vec<OutgoingFrame> {
        let mut out = Vec::new();
        self.streams.retain(|_, incoming| incoming.live.strong_count() > 0);
        for (stream, incoming) in &mut self.streams {
            out.extend(incoming.poll_failover(*stream, &mut self.request_id, now, &link));
            if let (Some(parent), Some(feedback)) = (incoming.parent, incoming.arrivals.poll(now as i64 * 1_000)) {
                out.push((
                    parent,
                    Frame::Arrivals {
                        stream: *stream,
                        feedback,
                    },
                ));
            }
            incoming.nack(*stream, now, &link, &mut out);
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::fixtures::hub;

    /// A relay that receives stream 1 from node 7, with node 8 as its standby.
    struct Relay {
        receiver: RelayReceiver,
        hub: Arc<StreamHub>,
        live: Arc<LiveStream>,
    }

    impl Relay {
        fn new() -> Relay {
            let (hub, live, ..) = hub();
            let mut relay = Relay {
                receiver: RelayReceiver::new(0),
                hub,
                live,
            };
            assert_eq!(relay.request_stream(7, 0), Some((7, want_frame(1, &[]))));
            relay.on_media(7, 100, 1);
            relay.receiver.set_standby(1, Some(8));
            relay
        }

        fn request_stream(&mut self, parent: u64, now: u64) -> Option<OutgoingFrame> {
            let from = (&self.hub, &self.live);
            self.receiver.request_stream(from, parent, (false, false), now)
        }

        fn on_media(&mut self, node: u64, sequence: u32, now: u64) {
            assert!(self.receiver.on_media(node, (1, 0), sequence, now).is_some());
        }

        fn parent(&self) -> Option<u64> {
            *self.hub.parent.borrow()
        }

        /// The frames due at `now` while the `silent` nodes send nothing.
        fn tick(&mut self, now: u64, silent: &[u64]) -> Vec<OutgoingFrame> {
            self.receiver.tick(now, |node| LinkStatus {
                rtt_ms: 10,
                is_silent: silent.contains(&node),
            })
        }
    }

    fn want_frame(request_id: u32, next: &[(u8, u32)]) -> Frame<'static> {
        Frame::Subscribe {
            stream: 1,
            request_id,
            next: next.to_vec(),
        }
    }

    #[test]
    fn failover_resumes_at_the_next_sequence_number() {
        let mut relay = Relay::new();
        assert_eq!(relay.tick(10, &[]), []);
        assert_eq!(relay.tick(70, &[7]), [(8, want_frame(2, &[(0, 101)]))]);
        assert_eq!(relay.parent(), Some(7), "until the standby's first packet");
        assert_eq!(relay.tick(75, &[7]), []);
        relay.on_media(8, 101, 80);
        assert_eq!((relay.parent(), relay.tick(85, &[7])), (Some(8), vec![]));
        relay.on_media(7, 101, 90);
        assert_eq!(
            relay.parent(),
            Some(8),
            "a former parent's packets do not make it the parent again"
        );
    }

    #[test]
    fn missing_packets_are_nacked_at_the_standby_after_failover() {
        let mut relay = Relay::new();
        relay.on_media(7, 102, 2);
        assert_eq!(relay.tick(100, &[]).len(), 1);
        assert_eq!(relay.tick(105, &[]), [], "the retransmission may be in flight");
        let nack = Frame::Nack {
            stream: 1,
            track: 0,
            sequences: vec![101],
        };
        assert_eq!(relay.tick(110, &[7]), [(8, want_frame(2, &[(0, 103)])), (8, nack)]);
    }

    #[test]
    fn unresponsive_standby_is_abandoned_and_the_parent_cleared() {
        let mut relay = Relay::new();
        let requested_at: Vec<u64> = (70..400).filter(|now| !relay.tick(*now, &[7]).is_empty()).collect();
        assert_eq!(requested_at, [70, 90, 110, 130, 150, 170, 190, 210, 230]);
        assert_eq!(relay.parent(), None);
        relay.on_media(7, 101, 400);
        assert_eq!(relay.parent(), Some(7), "the parent was only slow");
    }

    #[test]
    fn new_parent_takes_over_with_its_first_packet() {
        let mut relay = Relay::new();
        assert_eq!(relay.request_stream(9, 10), Some((9, want_frame(2, &[(0, 101)]))));
        assert_eq!(relay.request_stream(9, 11), None, "already requested");
        relay.on_media(7, 101, 12);
        assert_eq!(relay.parent(), Some(7));
        relay.on_media(9, 102, 13);
        assert_eq!(relay.parent(), Some(9));
        assert!(
            relay.request_stream(9, 14).is_some(),
            "the parent reports that it is not sending"
        );
    }

    #[test]
    fn lost_first_packet_is_nacked_after_a_start_announcement() {
        let (hub, live, track, _counts) = hub();
        let mut receiver = RelayReceiver::new(0);
        receiver.request_stream((&hub, &live), 7, (false, false), 0);
        let start = TrackStart {
            track: 0,
            first: 50,
            newest: 52,
            age: 400,
        };
        receiver.on_start(7, 1, start, 1_000);
        assert!(track.read(|state| state.gop.is_pending()));
        receiver.on_media(7, (1, 0), 51, 1_000);
        let frames = receiver.tick(1_005, |_| LinkStatus::default());
        let nack = Frame::Nack {
            stream: 1,
            track: 0,
            sequences: vec![50],
        };
        assert_eq!(frames, [(7, nack)]);
    }
}
