//! `RelaySocket`: the trunk's UDP socket. It encrypts outgoing frames, dispatches incoming ones, and runs the relay
//! timers.
//!
//! ```text
//!   hub.push --> forward() --encrypt--> socket ~~~~> socket --decrypt--> receive() --> the child's hub.push
//!                                          ^                                |
//!                                          '----- NACK, keyframe, ping -----'
//! ```
//!
//! A packet is sent by the task that received it: the publisher's task at the origin, or this socket's task on a relay.
//! Only video that exceeds its child's budget waits for the timer. A full socket drops the packet, and the child NACKs it.

use crate::config::Options;
use crate::metrics::{self, PeerKind};
use crate::net::udp::Socket;
use crate::relay::cipher::{self, Role};
use crate::relay::crypto::{ACTIVE_MS, Association, Associations, DATAGRAM_MAX, SilenceLimit};
use crate::relay::probe;
use crate::relay::receiver::{LinkStatus, RelayReceiver, TrackStart};
use crate::relay::sender::RelaySender;
use crate::stream::capture_time::ParentClocks;
use crate::stream::{KeyframeSource, LiveStream, MediaClock, RelaySink, StoredPacket, StreamHub, Track};
use bytes::{Bytes, BytesMut};
use forward::capture::RtpTimeMapping;
use forward::relay::fec;
use forward::relay::path::Distance;
use forward::relay::trunk::{FEC_LEASE_MS, Frame};
use forward::sequence::nearest32;
use parking_lot::Mutex;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// Timer interval while any stream is being relayed.
const TICK: Duration = Duration::from_millis(5);
/// Maximum idle time charged per tick. A longer gap means that this process stalled, not the parent.
const TICK_CHARGE_MAX_MS: u64 = 10;
/// Interval between a child's pings to each parent.
const PING_MS: u64 = 500;

/// This node's endpoint of all its trunks.
pub(crate) struct RelaySocket {
    socket: Socket,
    pub(crate) clock: MediaClock,
    pub(super) associations: Mutex<Associations>,
    pub(crate) sender: RelaySender,
    receiver: Mutex<RelayReceiver>,
    clocks: ParentClocks,
    /// Silence after which a parent is considered failed.
    silence: SilenceLimit,
    /// The timer runs until this time, so that keepalives continue after the last media packet.
    active_until_ms: AtomicU64,
    /// Some child needs FEC until this time.
    fec_until_ms: AtomicU64,
    /// Restarts the timer when the socket is idle.
    woken: tokio::sync::Notify,
}

/// Sends a relayed stream's keyframe requests to its parent.
pub(crate) struct TrunkSource {
    pub(crate) relay: Weak<RelaySocket>,
    pub(crate) stream: u64,
}

impl KeyframeSource for TrunkSource {
    fn request_keyframe(&self, track: u8) {
        let Some(relay) = self.relay.upgrade() else { return };
        if let Some(parent) = relay.source(self.stream) {
            metrics::keyframe_request(PeerKind::Trunk);
            let stream = self.stream;
            relay.send(parent, Role::Child, &Frame::Keyframe { stream, track });
        }
    }
}

impl RelaySink for RelaySocket {
    fn forward(&self, nodes: &[u64], live: &LiveStream, track: &Track, sequence: u64, stored: &Arc<StoredPacket>) {
        self.send_live(nodes, live.number, track, sequence, stored);
        self.send_capture_timing(nodes, live, track);
        self.keep_active();
    }
}

impl RelaySocket {
    pub(crate) fn new(socket: Socket, clock: MediaClock, options: &Options) -> RelaySocket {
        RelaySocket {
            socket,
            clock,
            associations: Mutex::new(Associations::new()),
            sender: RelaySender::default(),
            receiver: Mutex::new(RelayReceiver::new(rand::random())),
            clocks: ParentClocks::default(),
            silence: SilenceLimit {
                base_ms: options.trunk_silence.as_millis() as u64,
                is_adaptive: options.adapt_trunk_silence,
            },
            active_until_ms: AtomicU64::new(0),
            fec_until_ms: AtomicU64::new(0),
            woken: tokio::sync::Notify::new(),
        }
    }

    pub(crate) fn send(&self, node: u64, role: Role, frame: &Frame<'_>) {
        let mut associations = self.associations.lock();
        if let Some(association) = associations.of(node, role) {
            self.send_on(association, frame);
        }
    }

    pub(super) fn send_on(&self, association: &mut Association, frame: &Frame<'_>) {
        association.on_sent(frame, self.clock.ms());
        if let Some(datagram) = association.encrypt(frame)
            && self.socket.send(&datagram, association.remote).is_err()
        {
            metrics::dropped("trunk");
        }
    }

    /// Whether any child has requested FEC.
    pub(super) fn is_fec_wanted(&self) -> bool {
        self.clock.ms() < self.fec_until_ms.load(Ordering::Relaxed)
    }

    pub(super) fn is_fec_wanted_by(&self, node: u64) -> bool {
        let associations = self.associations.lock();
        let child = associations.get(node, Role::Parent);
        child.is_some_and(|child| child.is_fec_enabled(self.clock.ms()))
    }

    /// Handles an FEC repair packet, which recovers its group's missing packet if exactly one is missing.
    fn on_fec(&self, node: u64, (stream, number): (u64, u8), (first, count): (u32, u8), (length, sum): (u16, &[u8])) {
        let Some(track) = self.receiver.lock().track_from(node, stream, number) else {
            return;
        };
        let recovered = track.read(|state| {
            let first = nearest32(state.ring.newest()?, first);
            let cached = |number| state.ring.get(number).map(|stored| &stored.raw);
            fec::recover(first..first.saturating_add(u64::from(count)), length, sum, cached)
        });
        if let Some((sequence, packet)) = recovered {
            metrics::fec_recovered();
            track.fec_recovered.fetch_add(1, Ordering::Relaxed);
            self.on_media(node, (stream, number), sequence as u32, packet.into());
        }
    }

    /// Passes a received or recovered packet to its hub.
    fn on_media(&self, node: u64, track: (u64, u8), sequence: u32, rtp: Bytes) {
        let arrival = self.receiver.lock().on_media(node, track, sequence, self.clock.ms());
        if let Some(to) = arrival {
            metrics::packets_in(PeerKind::Trunk, 1);
            to.hub.push(&to.live, &to.track, to.sequence, rtp);
        }
    }

    /// Keeps the timer running for another `ACTIVE_MS`.
    fn keep_active(&self) {
        let now = self.clock.ms();
        if self.active_until_ms.swap(now + ACTIVE_MS, Ordering::Relaxed) <= now {
            self.woken.notify_one();
        }
    }

    /// Sends a track's capture time mapping to the children, if an update is due.
    fn send_capture_timing(&self, nodes: &[u64], live: &LiveStream, track: &Track) {
        let Some((mapping, hop_delays_us)) = track.capture.due_update(self.clock.ms()) else {
            return;
        };
        let frame = Frame::Capture {
            stream: live.number,
            track: track.number,
            mapping,
            hop_delays_us,
        };
        for node in nodes {
            self.send(*node, Role::Parent, &frame);
        }
    }

    /// Applies a capture time mapping from the current parent. One from a former parent would mix the delays of two
    /// paths.
    fn on_capture_timing(&self, node: u64, (stream, track): (u64, u8), mapping: RtpTimeMapping, hop_delays_us: &[u32]) {
        let track = self.receiver.lock().track_from(node, stream, track);
        if let (Some(mapping), Some(track)) = (self.clocks.to_local(node, mapping), track) {
            track.capture.set(mapping, hop_delays_us);
        }
    }

    /// Issues a key to a child (see `Associations::issue_key`).
    pub(crate) fn issue_key(
        &self,
        node: u64,
        instance: u64,
        known: u64,
        remote: SocketAddr,
    ) -> Option<(u64, Option<Vec<u8>>)> {
        self.associations.lock().issue_key(node, instance, known, remote)
    }

    /// Installs a key received from a parent (see `Associations::install`).
    pub(crate) fn install(&self, node: u64, key: u64, secret: &[u8], remote: SocketAddr) -> bool {
        self.associations.lock().install(node, key, secret, remote)
    }

    /// The id under which this process requests keys.
    pub(crate) fn instance(&self) -> u64 {
        self.associations.lock().instance()
    }

    /// Id of the key shared with a parent, or 0 if there is none.
    pub(crate) fn known_key(&self, node: u64) -> u64 {
        self.associations
            .lock()
            .of(node, Role::Child)
            .map_or(0, |association| association.key())
    }

    /// The distance to a parent, or `None` before its first pong.
    pub(crate) fn distance(&self, node: u64) -> Option<Distance> {
        self.associations.lock().get(node, Role::Child)?.distance
    }

    /// See `Association::on_first_contact`.
    pub(crate) fn on_first_contact(&self, node: u64, took_ms: u64) {
        if let Some(association) = self.associations.lock().of(node, Role::Child) {
            association.on_first_contact(took_ms);
        }
    }

    /// Requests a stream from `parent` if necessary (see `RelayReceiver::request_stream`).
    pub(crate) fn request_stream(
        &self,
        from: (&Arc<StreamHub>, &Arc<LiveStream>),
        parent: u64,
        is_feeding: bool,
        has_more: bool,
    ) {
        let now = self.clock.ms();
        let request = self
            .receiver
            .lock()
            .request_stream(from, parent, (is_feeding, has_more), now);
        if let Some((node, frame)) = request {
            self.send(node, Role::Child, &frame);
        }
        self.woken.notify_one();
    }

    /// The node that a stream's NACKs and keyframe requests go to.
    pub(crate) fn source(&self, stream: u64) -> Option<u64> {
        self.receiver.lock().source(stream)
    }

    /// Sets the node that a stream fails over to.
    pub(crate) fn set_standby(&self, stream: u64, standby: Option<u64>) {
        self.receiver.lock().set_standby(stream, standby);
    }

    /// Receives datagrams and runs the timer until `stop` is cancelled.
    pub(crate) async fn run(self: Arc<RelaySocket>, stop: CancellationToken) {
        let mut buffer = BytesMut::zeroed(DATAGRAM_MAX);
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let (mut last_tick, mut last_ping) = (0, 0);
        loop {
            let busy = self.is_busy();
            tokio::select! {
                () = stop.cancelled() => return,
                received = self.socket.receive(&mut buffer) => {
                    let Ok((length, from)) = received else { continue };
                    match probe::response_to(&buffer[..length]) {
                        Some(response) => drop(self.socket.send(&response, from)),
                        None => self.receive(&mut buffer[..length]),
                    }
                }
                _ = tick.tick(), if busy => self.tick(&mut last_tick, &mut last_ping),
                () = self.woken.notified(), if !busy => {}
            }
        }
    }

    fn is_busy(&self) -> bool {
        let is_active = self.clock.ms() < self.active_until_ms.load(Ordering::Relaxed);
        is_active || !self.receiver.lock().is_empty() || self.sender.is_busy()
    }

    fn receive(self: &Arc<RelaySocket>, datagram: &mut [u8]) {
        let now = Instant::now();
        let mut associations = self.associations.lock();
        let Some(association) = cipher::key_of(datagram).and_then(|key| associations.by_key(key)) else {
            metrics::dropped("trunk_unknown");
            return;
        };
        let (node, role) = (association.node, association.role());
        let Some(frame) = association.decrypt(datagram).and_then(Frame::decode) else {
            metrics::dropped("trunk_forged");
            return;
        };
        association.on_datagram(self.clock.ms(), self.silence);
        match (frame, role) {
            (Frame::Ping { sent_ms }, Role::Parent) => {
                self.send_on(association, &Frame::Pong { sent_ms });
            }
            (Frame::TimeRequest { sent_us }, Role::Parent) => {
                let peer_us = self.clock.us_at(now);
                self.send_on(association, &Frame::TimeResponse { sent_us, peer_us });
            }
            (Frame::EnableFec, Role::Parent) => {
                let now = self.clock.ms();
                association.enable_fec(now);
                self.fec_until_ms.fetch_max(now + FEC_LEASE_MS, Ordering::Relaxed);
            }
            (Frame::Pong { sent_ms }, Role::Child) => {
                let took = u64::from((self.clock.ms() as u32).wrapping_sub(sent_ms));
                association.add_rtt_sample(took);
                metrics::trunk_round_trip(Duration::from_millis(took));
            }
            (Frame::TimeResponse { sent_us, peer_us }, Role::Child) => {
                self.clocks.add_sample(node, (sent_us, peer_us, self.clock.us_at(now)));
            }
            (frame, Role::Parent) => {
                drop(associations);
                self.on_child_frame(node, &frame);
            }
            (frame, Role::Child) => {
                if frame.paced_stream().is_some() {
                    association.on_media_received(self.clock.ms());
                }
                drop(associations);
                self.on_parent_frame(node, frame);
            }
        }
    }

    fn on_child_frame(&self, node: u64, frame: &Frame<'_>) {
        match frame {
            Frame::Subscribe {
                stream,
                request_id,
                next,
            } => self.on_subscribe(node, *stream, *request_id, next),
            Frame::Nack {
                stream,
                track,
                sequences,
            } => self.on_nack(node, *stream, *track, sequences),
            Frame::Keyframe { stream, track } => self.on_keyframe_request(node, *stream, *track),
            Frame::Arrivals { stream, feedback } => self.on_arrivals(node, *stream, feedback),
            _ => metrics::dropped("trunk_misplaced"),
        }
    }

    fn on_parent_frame(&self, node: u64, frame: Frame<'_>) {
        let now = self.clock.ms();
        match frame {
            Frame::Media {
                stream,
                track,
                sequence,
                rtp,
                ..
            } => self.on_media(node, (stream, track), sequence, Bytes::copy_from_slice(rtp)),
            Frame::Parity {
                stream,
                track,
                first,
                count,
                length,
                sum,
            } => self.on_fec(node, (stream, track), (first, count), (length, sum)),
            Frame::Begin {
                stream,
                track,
                first,
                newest,
                age,
            } => {
                let start = TrackStart {
                    track,
                    first,
                    newest,
                    age,
                };
                self.receiver.lock().on_start(node, stream, start, now);
            }
            Frame::Capture {
                stream,
                track,
                mapping,
                hop_delays_us,
            } => self.on_capture_timing(node, (stream, track), mapping, &hop_delays_us),
            Frame::Numbered { number, frame } => {
                let (stream, arrived_us) = (frame.paced_stream(), self.clock.us());
                // The inner frame comes first, because it may make its sender the parent.
                self.on_parent_frame(node, *frame);
                if let Some(stream) = stream {
                    self.receiver.lock().on_numbered(node, stream, number, arrived_us);
                }
            }
            Frame::Withheld { stream, tracks } => self.receiver.lock().on_withheld(node, stream, tracks),
            Frame::Keepalive | Frame::Padding { .. } => {}
            _ => metrics::dropped("trunk_misplaced"),
        }
    }

    /// Periodic work: pacing, keepalives, pings, clock and FEC requests, failover and NACKs.
    fn tick(&self, last_tick: &mut u64, last_ping: &mut u64) {
        let now = self.clock.ms();
        let passed = now
            .saturating_sub(std::mem::replace(last_tick, now))
            .min(TICK_CHARGE_MAX_MS);
        self.advance_children();
        let requests = {
            let mut receiver = self.receiver.lock();
            let mut associations = self.associations.lock();
            for association in associations.all() {
                association.advance(passed);
                if association.needs_keepalive(now) {
                    self.send_on(association, &Frame::Keepalive);
                }
                if association.role() == Role::Child && now >= *last_ping + PING_MS {
                    self.send_on(association, &Frame::Ping { sent_ms: now as u32 });
                    let sent_us = self.clock.us();
                    self.send_on(association, &Frame::TimeRequest { sent_us });
                    if association.needs_fec() {
                        self.send_on(association, &Frame::EnableFec);
                    }
                }
            }
            if now >= *last_ping + PING_MS {
                *last_ping = now;
            }
            receiver.tick(now, |node| {
                let association = associations.get(node, Role::Child);
                association.map_or_else(LinkStatus::default, |it| it.link_status(now, self.silence))
            })
        };
        for (node, frame) in requests {
            self.send(node, Role::Child, &frame);
        }
    }
}
