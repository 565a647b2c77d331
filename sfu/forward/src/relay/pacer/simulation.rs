//! A deterministic closed loop of streams that share one trunk, in steps of 1 ms.
//!
//! ```text
//!   encoder --> pacer --> emulated link --> child --> a viewer who wants the highest layer
//!                 ^---- arrivals, NACKs ------'
//! ```
//!
//! The encoder ignores keyframe requests, and the child's subscription takes effect at once.

use super::*;
use crate::nack::LossTracker;
use crate::relay::arrivals::ArrivalLog;
use alloc::collections::{BTreeMap, BTreeSet};
use core::time::Duration;
use emulator::{Delivery, Link, LinkProfile};

const FRAME_MS: u64 = 33;
const GOP_FRAMES: u64 = 60;
/// A keyframe's size, in delta frames.
const KEYFRAME_WEIGHT: u64 = 6;
const AUDIO_TRACK: u8 = 7;
const FREEZE_MS: u64 = 400;

enum Downstream {
    Departure(Departure<usize>),
    Withheld(TrackSet),
}

enum Upstream {
    Arrivals(TwccFeedback),
    Nack(u8, Vec<u64>),
}

/// One direction of the link. Messages are keyed by their arrival time and order, and name their stream.
struct Direction<T> {
    link: Link,
    in_flight: BTreeMap<(u64, u64), (usize, T)>,
    offered_bytes: u64,
}

impl<T> Direction<T> {
    fn new(seed: u64) -> Direction<T> {
        Direction {
            link: Link::new(LinkProfile::default(), seed),
            in_flight: BTreeMap::new(),
            offered_bytes: 0,
        }
    }

    /// Returns the message's transit time, unless it is lost.
    fn send(&mut self, now_ms: u64, bytes: usize, message: Option<(usize, T)>) -> Option<u64> {
        self.offered_bytes += bytes as u64;
        let Delivery::Delivered { at, .. } = self.link.offer(Duration::from_millis(now_ms), bytes) else {
            return None;
        };
        let at_ms = at.as_millis() as u64;
        let key = (at_ms, self.offered_bytes);
        self.in_flight.extend(message.map(|message| (key, message)));
        Some(at_ms - now_ms)
    }

    fn receive(&mut self, now_ms: u64) -> Option<(usize, T)> {
        let first = self.in_flight.first_entry();
        Some(first.filter(|first| first.key().0 <= now_ms)?.remove())
    }
}

#[derive(Clone, Copy)]
struct EncodedPacket {
    bytes: usize,
    encoded_ms: u64,
    starts_keyframe: bool,
    ends_frame: bool,
}

/// One layer at the origin and at the child.
#[derive(Default)]
struct SimulatedLayer {
    kbps: u64,
    packets: Vec<EncodedPacket>,
    loss: LossTracker,
    received: BTreeSet<usize>,
    next_decoded: usize,
    /// When the child last completed a decodable frame that was under a second old.
    decoded_ms: u64,
}

impl SimulatedLayer {
    fn on_packet(&mut self, sequence: usize, now_ms: u64) {
        self.loss.on_packet(sequence as u64, now_ms);
        self.received.insert(sequence);
        if self.packets[sequence].starts_keyframe {
            self.next_decoded = self.next_decoded.max(sequence);
        }
        while self.received.remove(&self.next_decoded) {
            let packet = self.packets[self.next_decoded];
            self.next_decoded += 1;
            if packet.ends_frame && now_ms < packet.encoded_ms + 1_000 {
                self.decoded_ms = now_ms;
            }
        }
    }
}

struct SimulatedStream {
    index: usize,
    layers: Vec<SimulatedLayer>,
    pacer: TrunkPacer<usize>,
    arrivals: ArrivalLog,
    /// The layers that the child knows to be allowed.
    allowed: usize,
    /// The layer that the viewer plays.
    playing: usize,
}

impl SimulatedStream {
    fn subscribed(&self) -> TrackSet {
        let target = self.allowed.saturating_sub(1);
        TrackSet::NONE.with(0).with(self.playing as u8).with(target as u8)
    }

    fn push(&mut self, track: u8, sequence: usize, purpose: Purpose) {
        let layer = self.layers.get(usize::from(track));
        self.pacer.push(TrunkPacket {
            track,
            is_video: layer.is_some(),
            purpose,
            bytes: layer.map_or(92, |layer| layer.packets[sequence].bytes),
            payload: sequence,
        });
    }

    fn encode(&mut self, now_ms: u64) {
        let own_ms = now_ms + self.index as u64 * 311;
        if own_ms.is_multiple_of(20) {
            self.push(AUDIO_TRACK, 0, Purpose::Live);
        }
        if !own_ms.is_multiple_of(FRAME_MS) {
            return;
        }
        let is_keyframe = (own_ms / FRAME_MS).is_multiple_of(GOP_FRAMES);
        let weight = if is_keyframe { KEYFRAME_WEIGHT } else { 1 };
        for track in 0..self.layers.len() {
            let gop_bytes = self.layers[track].kbps * FRAME_MS * GOP_FRAMES / 8;
            let bytes = (gop_bytes * weight / (GOP_FRAMES - 1 + KEYFRAME_WEIGHT)) as usize;
            let count = bytes.div_ceil(1_200);
            for index in 0..count {
                self.layers[track].packets.push(EncodedPacket {
                    bytes: bytes / count,
                    encoded_ms: now_ms,
                    starts_keyframe: is_keyframe && index == 0,
                    ends_frame: index + 1 == count,
                });
                if self.subscribed().contains(track as u8) {
                    self.push(track as u8, self.layers[track].packets.len() - 1, Purpose::Live);
                }
            }
        }
    }

    fn run_parent(&mut self, now_ms: u64, with_upper_layers: usize, down: &mut Direction<Downstream>) {
        if self.pacer.is_allocation_due() {
            let describe = |(layer, track): (&SimulatedLayer, u8)| Layer {
                track,
                rate: layer.kbps * 1_000,
                ..Layer::default()
            };
            let layers: Vec<Layer> = self.layers.iter().zip(0..).map(describe).collect();
            let others_can_yield = with_upper_layers > usize::from(self.pacer.has_upper_layer());
            let withheld = self.pacer.allocate(&layers, self.subscribed(), others_can_yield);
            down.send(now_ms, 70, Some((self.index, Downstream::Withheld(withheld))));
        }
        while let Some(departure) = self.pacer.pop() {
            let packet = departure.packet.as_ref();
            let bytes = packet.map_or(PADDING_MAX.into(), |packet| packet.bytes) + MEDIA_OVERHEAD_BYTES;
            down.send(now_ms, bytes, Some((self.index, Downstream::Departure(departure))));
        }
    }

    fn on_upstream(&mut self, message: Upstream) {
        match message {
            Upstream::Arrivals(feedback) => self.pacer.on_feedback(&feedback),
            Upstream::Nack(track, sequences) => {
                for sequence in sequences {
                    self.push(track, sequence as usize, Purpose::Retransmission);
                }
            }
        }
    }

    fn on_downstream(&mut self, message: Downstream, now_ms: u64) {
        match message {
            Downstream::Withheld(withheld) => {
                let tracks = 0..self.layers.len() as u8;
                self.allowed = tracks.take_while(|track| !withheld.contains(*track)).count();
                if self.playing >= self.allowed {
                    self.playing = 0;
                }
            }
            Downstream::Departure(Departure { packet, number }) => {
                if let Some(number) = number {
                    self.arrivals.record(number, now_ms as i64 * 1_000);
                }
                if let Some(packet) = packet.filter(|packet| packet.is_video) {
                    self.layers[usize::from(packet.track)].on_packet(packet.payload, now_ms);
                }
            }
        }
    }

    fn run_child(&mut self, now_ms: u64, rtt_ms: u64, up: &mut Direction<Upstream>) {
        let target = self.allowed.saturating_sub(1);
        if now_ms < self.layers[target].decoded_ms + FRAME_MS {
            self.playing = target;
        }
        if let Some(feedback) = self.arrivals.poll(now_ms as i64 * 1_000) {
            up.send(now_ms, 150, Some((self.index, Upstream::Arrivals(feedback))));
        }
        let subscribed = self.subscribed();
        for (layer, track) in self.layers.iter_mut().zip(0..) {
            if !subscribed.contains(track) || usize::from(track) >= self.allowed {
                layer.loss = LossTracker::default();
            }
            let mut due = Vec::new();
            layer.loss.due(now_ms, rtt_ms, &mut due);
            if !due.is_empty() {
                up.send(now_ms, 100, Some((self.index, Upstream::Nack(track, due))));
            }
        }
    }
}

/// What happened in one second.
#[derive(Clone, Debug, Default)]
pub(super) struct Second {
    pub(super) offered_kbps: u64,
    /// Summed over the streams.
    pub(super) frozen_ms: u64,
    /// One-way times of small messages that share the link, as Raft's do. `u64::MAX` if lost.
    pub(super) transits_ms: Vec<u64>,
    /// The layers allowed at its end, by stream.
    pub(super) allowed: Vec<usize>,
}

/// Runs `streams` streams with these layers. `profile` gives the link for each second.
pub(super) fn simulate(streams: usize, layers_kbps: &[u64], seed: u64, profiles: &[LinkProfile]) -> Vec<Second> {
    let layer = |kbps: &u64| SimulatedLayer {
        kbps: *kbps,
        ..SimulatedLayer::default()
    };
    let stream = |index| SimulatedStream {
        index,
        layers: layers_kbps.iter().map(layer).collect(),
        pacer: TrunkPacer::default(),
        arrivals: ArrivalLog::default(),
        allowed: layers_kbps.len(),
        playing: 0,
    };
    let mut streams: Vec<SimulatedStream> = (0..streams).map(stream).collect();
    let mut down = Direction::new(seed);
    let mut up = Direction::new(!seed);
    let run_second = |(profile, elapsed_s): (&LinkProfile, u64)| {
        down.link.change(*profile);
        up.link.change(*profile);
        let offered_before = down.offered_bytes;
        let start_ms = elapsed_s * 1_000 + seed * 137;
        let mut second = Second::default();
        for now_ms in start_ms..start_ms + 1_000 {
            step(&mut streams, now_ms, profile, &mut down, &mut up);
            if now_ms.is_multiple_of(100) {
                let transit_ms = down.send(now_ms, 200, None);
                second.transits_ms.push(transit_ms.unwrap_or(u64::MAX));
            }
            let is_frozen = |stream: &&SimulatedStream| now_ms > stream.layers[stream.playing].decoded_ms + FREEZE_MS;
            second.frozen_ms += streams.iter().filter(is_frozen).count() as u64;
        }
        second.offered_kbps = (down.offered_bytes - offered_before) * 8 / 1_000;
        second.allowed = streams.iter().map(|stream| stream.allowed).collect();
        second
    };
    profiles.iter().zip(0..).map(run_second).collect()
}

fn step(
    streams: &mut [SimulatedStream],
    now_ms: u64,
    profile: &LinkProfile,
    down: &mut Direction<Downstream>,
    up: &mut Direction<Upstream>,
) {
    for stream in streams.iter_mut() {
        stream.pacer.advance(now_ms as i64 * 1_000);
        stream.encode(now_ms);
    }
    while let Some((index, message)) = up.receive(now_ms) {
        streams[index].on_upstream(message);
    }
    while let Some((index, message)) = down.receive(now_ms) {
        streams[index].on_downstream(message, now_ms);
    }
    let with_upper_layers = streams.iter().filter(|stream| stream.pacer.has_upper_layer()).count();
    for stream in streams {
        stream.run_parent(now_ms, with_upper_layers, down);
        if now_ms.is_multiple_of(5) {
            stream.run_child(now_ms, 2 * profile.delay.as_millis() as u64, up);
        }
    }
}
