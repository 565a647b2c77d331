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
//! There is no send queue. A full socket drops the packet, and the child NACKs it.

use crate::metrics::{self, Way};
use crate::net::udp::Socket;
use crate::relay::crypto::{self, Association, Associations, DATAGRAM_MAX, End, USED_MS};
use crate::relay::receiver::{Begins, Hearing, Intake};
use crate::relay::sender::Feeding;
use crate::stream::capture_time::Clocks;
use crate::stream::{Children, Clock, Live, Source, Stage, Stored};
use bytes::{Bytes, BytesMut};
use forward::capture::Line;
use forward::parity;
use forward::sequence::nearest32;
use forward::trunk::{Frame, PROTECT_MS};
use parking_lot::Mutex;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// Timer interval while any stream is being relayed.
const TICK: Duration = Duration::from_millis(5);
/// Maximum idle time charged per tick. A longer gap means that this process stalled, not the parent.
const LOOK_MAX_MS: u64 = 10;
/// Interval between a child's pings to each parent.
const PING_MS: u64 = 500;

/// This node's endpoint of all its trunks.
pub(crate) struct Carrier {
    socket: Socket,
    pub(crate) clock: Clock,
    associations: Mutex<Associations>,
    pub(crate) feeding: Feeding,
    intake: Mutex<Intake>,
    clocks: Clocks,
    /// Silence after which a parent is considered failed.
    silence: u64,
    /// The timer runs until this time, so that keepalives continue after the last media packet.
    used_until: AtomicU64,
    /// Some child needs FEC until this time.
    protected_until: AtomicU64,
    /// Restarts the timer when the socket is idle.
    woken: tokio::sync::Notify,
}

/// Sends a relayed stream's keyframe requests to its parent.
pub(crate) struct TrunkSource {
    pub(crate) carrier: Weak<Carrier>,
    pub(crate) stream: u64,
}

impl Source for TrunkSource {
    fn keyframe(&self, track: u8) {
        let Some(carrier) = self.carrier.upgrade() else { return };
        if let Some(parent) = carrier.source(self.stream) {
            metrics::keyframe_ask(Way::Trunk);
            let stream = self.stream;
            carrier.send(parent, End::Child, &Frame::Keyframe { stream, track });
        }
    }
}

impl Children for Carrier {
    fn media(&self, nodes: &[u64], live: &Live, track: u8, sequence: u64, stored: &Arc<Stored>) {
        for node in nodes {
            self.send(*node, End::Parent, &self.frame(live, track, sequence, stored));
        }
        if self.clock.ms() < self.protected_until.load(Ordering::Relaxed) {
            self.protect(nodes, live, track, (sequence, stored));
        }
        self.tell_capture(nodes, live, track);
        self.look_after();
        metrics::packets_out(Way::Trunk, nodes.len() as u64);
    }
}

impl Carrier {
    pub(crate) fn new(socket: Socket, clock: Clock, silence: Duration) -> Carrier {
        Carrier {
            socket,
            clock,
            associations: Mutex::default(),
            feeding: Feeding::default(),
            intake: Mutex::new(Intake::new(rand::random())),
            clocks: Clocks::default(),
            silence: silence.as_millis() as u64,
            used_until: AtomicU64::new(0),
            protected_until: AtomicU64::new(0),
            woken: tokio::sync::Notify::new(),
        }
    }

    pub(crate) fn frame<'a>(&self, live: &Live, track: u8, sequence: u64, stored: &'a Stored) -> Frame<'a> {
        let stamp = self.clock.ms() as u32;
        Frame::Media {
            epoch: live.epoch,
            stream: live.number,
            track,
            sequence: sequence as u32,
            stamp,
            rtp: &stored.raw,
        }
    }

    pub(crate) fn send(&self, node: u64, end: End, frame: &Frame<'_>) {
        let mut associations = self.associations.lock();
        if let Some(association) = associations.of(node, end) {
            self.send_by(association, frame);
        }
    }

    fn send_by(&self, association: &mut Association, frame: &Frame<'_>) {
        association.sent(frame, self.clock.ms());
        if let Some(datagram) = association.seal(frame)
            && self.socket.send(&datagram, association.remote).is_err()
        {
            metrics::dropped("trunk");
        }
    }

    /// Adds a packet to the track's FEC group. When the group is complete, sends its repair packet to the children that
    /// requested FEC.
    fn protect(&self, nodes: &[u64], live: &Live, number: u8, (sequence, stored): (u64, &Stored)) {
        let Some(track) = live.track(number) else { return };
        let mut parity = track.parity.lock();
        let Some(parity) = parity.add(sequence, &stored.raw, track.codec.is_video()) else {
            return;
        };
        let numbers = parity.numbers();
        let frame = Frame::Parity {
            stream: live.number,
            track: number,
            first: numbers.start as u32,
            count: (numbers.end - numbers.start) as u8,
            length: parity.length(),
            sum: parity.sum(),
        };
        let (mut associations, now) = (self.associations.lock(), self.clock.ms());
        for node in nodes {
            let association = associations.of(*node, End::Parent);
            if let Some(association) = association.filter(|association| association.is_protected(now)) {
                self.send_by(association, &frame);
            }
        }
    }

    /// Handles an FEC repair packet, which recovers its group's missing packet if exactly one is missing.
    fn mend(&self, node: u64, (stream, number): (u64, u8), (first, count): (u32, u8), (length, sum): (u16, &[u8])) {
        let Some(track) = self.intake.lock().fed(node, stream, number) else {
            return;
        };
        let mended = track.read(|state| {
            let first = nearest32(state.ring.newest()?, first);
            let held = |number| state.ring.get(number).map(|stored| &stored.raw);
            parity::mend(first..first + u64::from(count), length, sum, held)
        });
        if let Some((sequence, packet)) = mended {
            metrics::mended();
            track.mended.fetch_add(1, Ordering::Relaxed);
            self.media_in(node, (stream, number), sequence as u32, packet.into());
        }
    }

    /// Passes a received or recovered packet to its hub.
    fn media_in(&self, node: u64, track: (u64, u8), sequence: u32, rtp: Bytes) {
        let arrival = self.intake.lock().media(node, track, sequence, self.clock.ms());
        if let Some(to) = arrival {
            metrics::packets_in(Way::Trunk, 1);
            to.stage.push(&to.live, &to.track, to.sequence, rtp);
        }
    }

    /// Keeps the timer running for another `ACTIVE_MS`.
    fn look_after(&self) {
        let now = self.clock.ms();
        if self.used_until.swap(now + USED_MS, Ordering::Relaxed) <= now {
            self.woken.notify_one();
        }
    }

    /// Sends a track's capture time mapping to the children, if an update is due.
    fn tell_capture(&self, nodes: &[u64], live: &Live, number: u8) {
        let due = live.track(number).and_then(|track| track.capture.due(self.clock.ms()));
        let Some((line, legs)) = due else { return };
        let frame = Frame::Capture {
            stream: live.number,
            track: number,
            line,
            legs,
        };
        for node in nodes {
            self.send(*node, End::Parent, &frame);
        }
    }

    /// Applies a capture time mapping from the current parent. One from a former parent would mix the delays of two
    /// paths.
    fn capture_in(&self, node: u64, (stream, track): (u64, u8), line: Line, legs: &[u32]) {
        let track = self.intake.lock().fed(node, stream, track);
        if let (Some(line), Some(track)) = (self.clocks.ours(node, line), track) {
            track.capture.is(line, legs);
        }
    }

    /// Issues a key to a child (see `Associations::issue_key`).
    pub(crate) fn give(
        &self,
        node: u64,
        instance: u64,
        known: u64,
        remote: SocketAddr,
    ) -> Option<(u64, Option<Vec<u8>>)> {
        self.associations.lock().give(node, instance, known, remote)
    }

    /// Installs a key received from a parent. Returns false if the secret has the wrong length.
    pub(crate) fn install(&self, node: u64, key: u64, secret: &[u8], remote: SocketAddr) -> bool {
        match Association::new(key, secret, node, End::Child, remote) {
            Some(association) => {
                self.associations.lock().install(association);
                true
            }
            None => false,
        }
    }

    /// Id of the key shared with a parent, or 0 if there is none.
    pub(crate) fn known_key(&self, node: u64) -> u64 {
        self.associations
            .lock()
            .of(node, End::Child)
            .map_or(0, |association| association.key)
    }

    /// Requests a stream from `parent` if necessary (see `RelayReceiver::request_stream`).
    pub(crate) fn expect(&self, from: (&Arc<Stage>, &Arc<Live>), parent: u64, is_feeding: bool, has_more: bool) {
        let now = self.clock.ms();
        let ask = self.intake.lock().expect(from, parent, (is_feeding, has_more), now);
        if let Some((node, frame)) = ask {
            self.send(node, End::Child, &frame);
        }
        self.woken.notify_one();
    }

    /// The node that a stream's NACKs and keyframe requests go to.
    pub(crate) fn source(&self, stream: u64) -> Option<u64> {
        self.intake.lock().source(stream)
    }

    /// Sets the node that a stream fails over to.
    pub(crate) fn stand_by(&self, stream: u64, spare: Option<u64>) {
        self.intake.lock().stand_by(stream, spare);
    }

    /// Receives datagrams and runs the timer until `stop` is cancelled.
    pub(crate) async fn run(self: Arc<Carrier>, stop: CancellationToken) {
        let mut buffer = BytesMut::zeroed(DATAGRAM_MAX);
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let (mut looked, mut pinged) = (0, 0);
        loop {
            let busy = self.is_busy();
            tokio::select! {
                () = stop.cancelled() => return,
                received = self.socket.receive(&mut buffer) => {
                    if let Ok((length, _)) = received {
                        self.receive(&mut buffer[..length]);
                    }
                }
                _ = tick.tick(), if busy => self.tick(&mut looked, &mut pinged),
                () = self.woken.notified(), if !busy => {}
            }
        }
    }

    fn is_busy(&self) -> bool {
        let is_used = self.clock.ms() < self.used_until.load(Ordering::Relaxed);
        is_used || !self.intake.lock().is_empty() || self.feeding.is_busy()
    }

    fn receive(self: &Arc<Carrier>, datagram: &mut [u8]) {
        let now = Instant::now();
        let mut associations = self.associations.lock();
        let Some(association) = crypto::key_of(datagram).and_then(|key| associations.by_key(key)) else {
            metrics::dropped("trunk_unknown");
            return;
        };
        let (node, end) = (association.node, association.end);
        let Some(frame) = association.open(datagram).and_then(Frame::decode) else {
            metrics::dropped("trunk_forged");
            return;
        };
        match (frame, end) {
            (Frame::Ping { stamp }, End::Parent) => self.send_by(association, &Frame::Pong { stamp }),
            (Frame::AskTime { asked }, End::Parent) => {
                let read = self.clock.us_at(now);
                self.send_by(association, &Frame::Time { asked, read });
            }
            (Frame::Protect, End::Parent) => {
                let now = self.clock.ms();
                association.protect(now);
                self.protected_until.fetch_max(now + PROTECT_MS, Ordering::Relaxed);
            }
            (Frame::Pong { stamp }, End::Child) => {
                let took = u64::from((self.clock.ms() as u32).wrapping_sub(stamp));
                association.measured(took);
                metrics::trunk_round_trip(Duration::from_millis(took));
            }
            (Frame::Time { asked, read }, End::Child) => {
                self.clocks.answered(node, (asked, read, self.clock.us_at(now)));
            }
            (frame, End::Parent) => {
                drop(associations);
                self.hear_child(node, &frame);
            }
            (frame, End::Child) => {
                if let Frame::Media { .. } = frame {
                    association.media_came(self.clock.ms());
                }
                drop(associations);
                self.hear_parent(node, frame);
            }
        }
    }

    fn hear_child(&self, node: u64, frame: &Frame<'_>) {
        match frame {
            Frame::Want { stream, ask, next } => self.wanted(node, *stream, *ask, next),
            Frame::Nack {
                stream,
                track,
                sequences,
            } => self.retransmit(node, *stream, *track, sequences),
            Frame::Keyframe { stream, track } => self.keyframe_wanted(node, *stream, *track),
            _ => metrics::dropped("trunk_misplaced"),
        }
    }

    fn hear_parent(&self, node: u64, frame: Frame<'_>) {
        let now = self.clock.ms();
        match frame {
            Frame::Media {
                stream,
                track,
                sequence,
                rtp,
                ..
            } => self.media_in(node, (stream, track), sequence, Bytes::copy_from_slice(rtp)),
            Frame::Parity {
                stream,
                track,
                first,
                count,
                length,
                sum,
            } => self.mend(node, (stream, track), (first, count), (length, sum)),
            Frame::Begin {
                stream,
                track,
                first,
                newest,
                age,
            } => {
                let word = Begins {
                    track,
                    first,
                    newest,
                    age,
                };
                self.intake.lock().begins(node, stream, word, now);
            }
            Frame::Capture {
                stream,
                track,
                line,
                legs,
            } => self.capture_in(node, (stream, track), line, &legs),
            Frame::Here => {}
            _ => metrics::dropped("trunk_misplaced"),
        }
    }

    /// Periodic work: catch-ups, keepalives, pings, clock and FEC requests, failover and NACKs.
    fn tick(&self, looked: &mut u64, pinged: &mut u64) {
        let now = self.clock.ms();
        let passed = now.saturating_sub(std::mem::replace(looked, now)).min(LOOK_MAX_MS);
        self.run_on();
        let asks = {
            let mut intake = self.intake.lock();
            let mut associations = self.associations.lock();
            for association in associations.all() {
                association.look(passed);
                if association.owes_word(now) {
                    self.send_by(association, &Frame::Here);
                }
                if association.end == End::Child && now >= *pinged + PING_MS {
                    self.send_by(association, &Frame::Ping { stamp: now as u32 });
                    let asked = self.clock.us();
                    self.send_by(association, &Frame::AskTime { asked });
                    if association.needs_parity() {
                        self.send_by(association, &Frame::Protect);
                    }
                }
            }
            if now >= *pinged + PING_MS {
                *pinged = now;
            }
            let hear = |association: &Association| Hearing {
                round_trip: association.round_trip,
                is_silent: association.is_silent(now, self.silence),
            };
            intake.tick(now, |node| {
                let association = associations.get(node, End::Child);
                association.map_or_else(Hearing::default, &hear)
            })
        };
        for (node, frame) in asks {
            self.send(node, End::Child, &frame);
        }
    }
}
