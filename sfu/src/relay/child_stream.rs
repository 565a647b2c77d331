//! `ChildStream`: one stream on its way to one child relay. It turns its pacer's departures into trunk frames.

use crate::metrics::{self, LimitedStream, PeerKind};
use crate::relay::crypto::Association;
use crate::relay::socket::RelaySocket;
use crate::stream::{LiveStream, StoredPacket, StreamHub, Track};
use forward::relay::fec::FecEncoder;
use forward::relay::pacer::{Departure, Purpose, TrunkPacer, TrunkPacket};
use forward::relay::tracks::TrackSet;
use forward::relay::trunk::Frame;
use forward::rtp::PADDING_MAX;
use std::sync::{Arc, Weak};

const PADDING: &[u8] = &[0; PADDING_MAX as usize];

/// What a waiting packet holds.
pub(super) enum Payload {
    Media { sequence: u64, stored: Arc<StoredPacket> },
    Parity(FecEncoder),
}

/// A subscribing child's position in a track's ring.
pub(super) struct Cursor {
    pub(super) track: u8,
    /// `None` until this node has a start point for the track.
    pub(super) next: Option<u64>,
}

pub(super) struct ChildStream {
    pub(super) node: u64,
    pub(super) hub: Weak<StreamHub>,
    pub(super) live: Weak<LiveStream>,
    pub(super) pacer: TrunkPacer<Payload>,
    /// Present until the child receives live packets.
    pub(super) catch_up: Option<Vec<Cursor>>,
    stream: u64,
    epoch: u32,
    limited: Option<LimitedStream>,
}

impl ChildStream {
    pub(super) fn new(node: u64, hub: &Arc<StreamHub>, live: &Arc<LiveStream>) -> ChildStream {
        ChildStream {
            node,
            hub: Arc::downgrade(hub),
            live: Arc::downgrade(live),
            pacer: TrunkPacer::default(),
            catch_up: None,
            stream: live.number,
            epoch: live.epoch,
            limited: None,
        }
    }

    pub(super) fn push(&mut self, track: &Track, purpose: Purpose, payload: Payload) {
        self.pacer.push(TrunkPacket {
            track: track.number,
            is_video: track.codec.is_video(),
            purpose,
            bytes: match &payload {
                Payload::Media { stored, .. } => stored.raw.len(),
                Payload::Parity(group) => group.sum().len(),
            },
            payload,
        });
    }

    /// Chooses the layers that fit the trunk. Returns the frame that tells the child.
    pub(super) fn allocate(
        &mut self,
        hub: &StreamHub,
        live: &LiveStream,
        others_can_yield: bool,
        now_ms: u64,
    ) -> Frame<'static> {
        let mut layers = live.layers(now_ms);
        if layers.is_empty() {
            layers.extend(live.video().map(|track| track.layer_status(now_ms)));
        }
        let subscribed = hub.child_tracks_of(self.node);
        let withheld = self.pacer.allocate(&layers, subscribed, others_can_yield);
        if (withheld != TrackSet::NONE) != self.limited.is_some() {
            self.limited = self.limited.is_none().then(|| LimitedStream::new(self.node));
        }
        Frame::Withheld {
            stream: self.stream,
            tracks: withheld.union(live.withheld()),
        }
    }

    /// Sends what the budget allows.
    pub(super) fn flush(&mut self, relay: &RelaySocket, association: &mut Association) {
        let mut packets = 0;
        let mut retransmissions = 0;
        while let Some(Departure { packet, number }) = self.pacer.pop() {
            match packet.as_ref().map(|packet| packet.purpose) {
                Some(Purpose::Live | Purpose::Replay) => packets += 1,
                Some(Purpose::Retransmission) => retransmissions += 1,
                Some(Purpose::Parity) | None => {}
            }
            let mut frame = self.frame(packet.as_ref(), relay.clock.ms());
            if let Some(number) = number {
                let inner = Box::new(frame);
                frame = Frame::Numbered { number, frame: inner };
            }
            relay.send_on(association, &frame);
        }
        if packets > 0 {
            metrics::packets_out(PeerKind::Trunk, packets);
        }
        if retransmissions > 0 {
            metrics::retransmitted(PeerKind::Trunk, retransmissions);
        }
    }

    fn frame<'a>(&self, packet: Option<&'a TrunkPacket<Payload>>, now_ms: u64) -> Frame<'a> {
        let stream = self.stream;
        let Some(packet) = packet else {
            return Frame::Padding { stream, zeros: PADDING };
        };
        match &packet.payload {
            Payload::Media { sequence, stored } => Frame::Media {
                epoch: self.epoch,
                stream,
                track: packet.track,
                sequence: *sequence as u32,
                sent_ms: now_ms as u32,
                rtp: &stored.raw,
            },
            Payload::Parity(group) => Frame::Parity {
                stream,
                track: packet.track,
                first: group.numbers().start as u32,
                count: group.numbers().count() as u8,
                length: group.length(),
                sum: group.sum(),
            },
        }
    }
}
