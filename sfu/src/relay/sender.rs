//! The parent's side of the trunk: catches children up from the ring buffer, forwards live packets to them, and serves
//! their NACKs and keyframe requests. Every packet passes the pacer of its `ChildStream`.
//!
//! ```text
//!   Subscribe ----> catch-up from each track's ring --> the child receives live packets
//!                     '-- a track that the child has: from its next sequence number   (it is changing parents)
//!                     '-- a new track: from the latest keyframe                       (its first viewers start at once)
//! ```
//!
//! Packets keep the origin's sequence numbers on every node. A child can therefore resume from any node that has the
//! stream, and can detect duplicates.

use crate::relay::child_stream::{ChildStream, Cursor, Payload};
use crate::relay::cipher::Role;
use crate::relay::socket::RelaySocket;
use crate::stream::{LiveStream, StoredPacket, StreamHub, Track};
use forward::congestion::twcc::TwccFeedback;
use forward::relay::pacer::Purpose;
use forward::relay::trunk::Frame;
use forward::sequence::nearest32;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, Weak};

/// The streams that this node can serve, and those that it is sending.
#[derive(Default)]
pub(crate) struct RelaySender {
    streams: Mutex<HashMap<u64, (Weak<StreamHub>, Weak<LiveStream>)>>,
    /// By child node and stream. Locked before the receiver and the associations.
    children: Mutex<HashMap<u64, HashMap<u64, ChildStream>>>,
}

impl RelaySender {
    pub(crate) fn is_busy(&self) -> bool {
        !self.children.lock().is_empty()
    }
}

impl RelaySocket {
    /// Makes a live stream available to child relays.
    pub(crate) fn register(&self, hub: &Arc<StreamHub>, live: &Arc<LiveStream>) {
        let mut streams = self.sender.streams.lock();
        streams.retain(|_, (_, live)| live.strong_count() > 0);
        streams.insert(live.number, (Arc::downgrade(hub), Arc::downgrade(live)));
    }

    /// Looks up a stream, provided that `node` holds a lease on it.
    fn leased_stream(&self, node: u64, stream: u64) -> Option<(Arc<StreamHub>, Arc<LiveStream>)> {
        let (hub, live) = self.sender.streams.lock().get(&stream).cloned()?;
        let (hub, live) = (hub.upgrade()?, live.upgrade()?);
        let is_leased = hub.demand.lock().is_leased(node);
        is_leased.then_some((hub, live))
    }

    /// Runs `update` on a stream that `node` has subscribed to, and then sends what its budget allows.
    fn with_child(&self, node: u64, stream: u64, update: impl FnOnce(&mut ChildStream)) {
        let mut children = self.sender.children.lock();
        if let Some(child) = children.get_mut(&node).and_then(|streams| streams.get_mut(&stream)) {
            child.pacer.advance(self.clock.us());
            update(child);
            self.flush(child);
        }
    }

    fn flush(&self, child: &mut ChildStream) {
        if let Some(association) = self.associations.lock().of(child.node, Role::Parent) {
            child.flush(self, association);
        }
    }

    /// Forwards a live packet, and the FEC repair packet of the group that it completes to the children that want one.
    pub(super) fn send_live(
        &self,
        nodes: &[u64],
        stream: u64,
        track: &Track,
        sequence: u64,
        stored: &Arc<StoredPacket>,
    ) {
        let is_video = track.codec.is_video();
        let add_to_group = || track.fec.lock().add(sequence, &stored.raw, is_video).cloned();
        let parity = self.is_fec_wanted().then(add_to_group).flatten();
        for &node in nodes {
            self.with_child(node, stream, |child| {
                let stored = stored.clone();
                child.push(track, Purpose::Live, Payload::Media { sequence, stored });
                if let Some(group) = parity.as_ref().filter(|_| self.is_fec_wanted_by(node)) {
                    child.push(track, Purpose::Parity, Payload::Parity(group.clone()));
                }
            });
        }
    }

    /// Handles a child's `Frame::Subscribe`. `next` holds the next sequence number of each track that the child already has.
    pub(crate) fn on_subscribe(&self, node: u64, stream: u64, request_id: u32, next: &[(u8, u32)]) {
        let Some((hub, live)) = self.leased_stream(node, stream) else {
            return;
        };
        if !hub.demand.lock().request(node, request_id) {
            return;
        }
        let mut children = self.sender.children.lock();
        let streams = children.entry(node).or_default();
        let known = streams.remove(&stream);
        let mut child = known
            .filter(|child| child.live.as_ptr() == Arc::as_ptr(&live))
            .unwrap_or_else(|| ChildStream::new(node, &hub, &live));
        let cursor = |track: &Arc<Track>| {
            let known = next.iter().find(|(number, _)| *number == track.number);
            let next = known.and_then(|(_, next)| resume(track, *next));
            if let Some(next) = next {
                self.send_start(node, stream, track.number, (next, next.saturating_sub(1), 0));
            }
            Cursor {
                track: track.number,
                next,
            }
        };
        let (tracks, subscribed) = (live.tracks.load(), hub.child_tracks_of(node));
        let subscribed = tracks.iter().filter(|track| subscribed.contains(track.number));
        child.catch_up = Some(subscribed.map(cursor).collect());
        child.pacer.advance(self.clock.us());
        child.pacer.clear();
        self.catch_up(&mut child, &hub, &live);
        self.flush(&mut child);
        streams.insert(stream, child);
    }

    /// Tells a child where a track starts: the first and newest sequence numbers, and the first packet's age in
    /// milliseconds.
    fn send_start(&self, node: u64, stream: u64, track: u8, (first, newest, age): (u64, u64, u64)) {
        let frame = Frame::Begin {
            stream,
            track,
            first: first as u32,
            newest: newest as u32,
            age: u32::try_from(age).unwrap_or(u32::MAX),
        };
        self.send(node, Role::Parent, &frame);
    }

    /// The periodic work of every stream that is being sent.
    pub(crate) fn advance_children(&self) {
        let mut children = self.sender.children.lock();
        children.retain(|_, streams| {
            let with_upper_layers = streams.values().filter(|child| child.pacer.has_upper_layer()).count();
            streams.retain(|_, child| self.advance(child, with_upper_layers));
            !streams.is_empty()
        });
    }

    /// Returns false if the stream or its lease has ended.
    fn advance(&self, child: &mut ChildStream, with_upper_layers: usize) -> bool {
        child.pacer.advance(self.clock.us());
        if child.catch_up.is_some() || child.pacer.is_allocation_due() {
            let (Some(hub), Some(live)) = (child.hub.upgrade(), child.live.upgrade()) else {
                return false;
            };
            if !hub.demand.lock().is_leased(child.node) {
                return false;
            }
            self.catch_up(child, &hub, &live);
            let others_can_yield = with_upper_layers > usize::from(child.pacer.has_upper_layer());
            if child.pacer.is_allocation_due() {
                let frame = child.allocate(&hub, &live, others_can_yield, self.clock.ms());
                self.send(child.node, Role::Parent, &frame);
            }
        }
        self.flush(child);
        true
    }

    /// Queues the cached packets that the child lacks, and starts live forwarding once its video has a start point.
    fn catch_up(&self, child: &mut ChildStream, hub: &StreamHub, live: &LiveStream) {
        let Some(mut cursors) = child.catch_up.take() else {
            return;
        };
        let mut is_waiting = false;
        for cursor in &mut cursors {
            if let Some(track) = live.track(cursor.track) {
                self.find_start(child.node, (hub, live), &track, cursor);
                // Audio needs no start point, and a simulcast layer may be inactive. Both are simply forwarded live
                // once they arrive.
                is_waiting |= cursor.next.is_none() && track.codec.is_video() && track.layer.is_empty();
            }
        }
        // Forwarding starts before the rings are read, so that no packet falls between the two.
        if !is_waiting {
            hub.demand(|demand| demand.start_forwarding(child.node));
        }
        for cursor in &mut cursors {
            if let (Some(track), Some(next)) = (live.track(cursor.track), &mut cursor.next) {
                for (sequence, stored) in cached_from(&track, *next) {
                    *next = sequence + 1;
                    child.push(&track, Purpose::Replay, Payload::Media { sequence, stored });
                }
            }
        }
        child.catch_up = is_waiting.then_some(cursors);
    }

    fn find_start(&self, node: u64, (hub, live): (&StreamHub, &LiveStream), track: &Track, cursor: &mut Cursor) {
        if cursor.next.is_some() {
            return;
        }
        let Some(start) = track.start_point(self.clock.ms(), hub.replay_age_ms) else {
            return;
        };
        let (first, newest) = (start.first, start.newest);
        cursor.next = Some(first);
        self.send_start(node, live.number, track.number, (first, newest, start.age));
        if first > newest {
            // No recent GOP is cached.
            hub.request_keyframe(live, track);
        }
    }

    /// Handles a child's keyframe request.
    pub(crate) fn on_keyframe_request(&self, node: u64, stream: u64, track: u8) {
        if let Some((hub, live)) = self.leased_stream(node, stream)
            && let Some(track) = live.track(track)
        {
            hub.request_keyframe(&live, &track);
        }
    }

    /// Handles a child's report of arrivals.
    pub(crate) fn on_arrivals(&self, node: u64, stream: u64, feedback: &TwccFeedback) {
        self.with_child(node, stream, |child| child.pacer.on_feedback(feedback));
    }

    /// Handles a child's NACK.
    pub(crate) fn on_nack(&self, node: u64, stream: u64, track: u8, sequences: &[u32]) {
        let Some(track) = self.leased_stream(node, stream).and_then(|(_, live)| live.track(track)) else {
            return;
        };
        let cached = |sequence: &u32| {
            track.read(|state| {
                let sequence = nearest32(state.ring.newest()?, *sequence);
                let stored = state.ring.get(sequence)?.clone();
                Some(Payload::Media { sequence, stored })
            })
        };
        self.with_child(node, stream, |child| {
            for payload in sequences.iter().filter_map(cached) {
                child.push(&track, Purpose::Retransmission, payload);
            }
        });
    }
}

fn cached_from(track: &Track, first: u64) -> Vec<(u64, Arc<StoredPacket>)> {
    track.read(|state| {
        let numbers = first.max(state.ring.oldest())..=state.ring.newest().unwrap_or(0);
        let cached = |number| Some((number, state.ring.get(number)?.clone()));
        numbers.filter_map(cached).collect()
    })
}

/// Extends a child's next sequence number. Returns `None` if it has left the ring, so that the child must start afresh.
fn resume(track: &Track, next: u32) -> Option<u64> {
    track.read(|state| {
        let newest = state.ring.newest()?;
        let next = nearest32(newest, next);
        (next >= state.ring.oldest()).then_some(next)
    })
}
