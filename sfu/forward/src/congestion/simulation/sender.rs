//! The simulated encoder, which ignores keyframe requests, and a send loop that drives the controller as the SFU does.

use super::network::{Datagram, Feedback, Network, VideoPacket};
use crate::congestion::controller::{CongestionController, PacketKind};
use crate::congestion::ladder::{Ladder, Quality};
use crate::congestion::simulcast::{BitrateMeter, Layer, MaxLayer};
use crate::subscriber::retransmit::{RetransmitDecision, RetransmitLimiter};
use alloc::vec::Vec;

const FRAME_MS: i64 = 33;
const GOP_FRAMES: i64 = 60;

#[derive(Clone, Copy, Debug)]
pub(super) struct Setup {
    pub(super) layers_kbps: &'static [i64],
    /// A keyframe's size, in delta frames.
    pub(super) keyframe_weight: i64,
    pub(super) has_temporal_layers: bool,
    pub(super) has_twcc: bool,
    pub(super) cap: MaxLayer,
    /// Whether the subscriber NACKs everything, and invents arrival times.
    pub(super) is_dishonest: bool,
}

#[derive(Clone, Default)]
struct Track {
    packets: Vec<VideoPacket>,
    keyframe: usize,
    meter: BitrateMeter,
}

pub(super) struct Sender {
    /// What is being forwarded. It follows `target` at a keyframe.
    pub(super) quality: Quality,
    target: Option<Quality>,
    setup: Setup,
    controller: CongestionController,
    limiter: RetransmitLimiter,
    tracks: Vec<Track>,
    cursor: usize,
    live_from: usize,
    sent: Vec<VideoPacket>,
    /// The first packet since the last switch. Earlier ones cannot be retransmitted.
    source_start: usize,
    audio_due_ms: i64,
    tick_due_ms: i64,
}

fn track_of(quality: Quality) -> Option<usize> {
    match quality {
        Quality::Paused => None,
        Quality::BaseFrames => Some(0),
        Quality::Full(track) => Some(track.into()),
    }
}

impl Sender {
    pub(super) fn new(setup: Setup) -> Sender {
        let mut controller = CongestionController::default();
        controller.set_twcc(setup.has_twcc);
        Sender {
            quality: Quality::Full(0),
            target: None,
            setup,
            controller,
            limiter: RetransmitLimiter::default(),
            tracks: alloc::vec![Track::default(); setup.layers_kbps.len()],
            cursor: 0,
            live_from: 0,
            sent: Vec::new(),
            source_start: 0,
            audio_due_ms: 0,
            tick_due_ms: 0,
        }
    }

    pub(super) fn encode(&mut self, now_ms: i64, network: &mut Network) {
        if now_ms % FRAME_MS != 0 {
            return;
        }
        let frame = now_ms / FRAME_MS % GOP_FRAMES;
        for (track, kbps) in self.tracks.iter_mut().zip(self.setup.layers_kbps) {
            let mut bytes = kbps * FRAME_MS / 8 * GOP_FRAMES / (GOP_FRAMES - 1 + self.setup.keyframe_weight);
            bytes = bytes * (80 + network.random(41)) / 100;
            if frame == 0 {
                bytes *= self.setup.keyframe_weight;
                track.keyframe = track.packets.len();
            }
            track.meter.packet(bytes as usize, now_ms as u64);
            let count = bytes / 1_200 + 1;
            track.packets.extend((0..count).map(|index| VideoPacket {
                sequence: 0,
                bytes: (bytes / count) as usize,
                encoded_ms: now_ms,
                starts_keyframe: frame == 0 && index == 0,
                ends_frame: index + 1 == count,
                is_base: frame % 2 == 0,
            }));
        }
    }

    pub(super) fn step(&mut self, now_ms: i64, network: &mut Network) {
        self.controller.advance(now_ms * 1_000);
        if self.target.is_none() {
            self.audio_due_ms = now_ms;
            self.start_at_keyframe(0);
        }
        if now_ms >= self.tick_due_ms {
            self.tick_due_ms = now_ms + 250;
            self.allocate();
        }
        while let Some((_, feedback)) = network.up.pop_front_if(|(at_ms, _)| *at_ms <= now_ms) {
            self.on_feedback(feedback, now_ms, network);
        }
        if now_ms % 5 != 0 {
            return;
        }
        self.switch(now_ms);
        let backlog_ms = self.send_video(network).map_or(0, |encoded_ms| now_ms - encoded_ms);
        self.controller.set_backlog(backlog_ms * 1_000);
        while self.audio_due_ms <= now_ms {
            self.audio_due_ms += 20;
            self.send(PacketKind::Audio, 172, None, network);
        }
        while self.controller.wants_padding() {
            self.send(PacketKind::Padding, 267, None, network);
        }
    }

    fn allocate(&mut self) {
        let layer = |(track, number): (&Track, u8)| Layer {
            track: number,
            rate: track.meter.rate(),
            ..Layer::default()
        };
        let layers: Vec<_> = self.tracks.iter().zip(0..).map(layer).collect();
        self.target = self.controller.allocate(&Ladder {
            layers: &layers,
            cap: self.setup.cap,
            base_percent: self.setup.has_temporal_layers.then_some(54),
        });
    }

    fn switch(&mut self, now_ms: i64) {
        let target = self.target.unwrap();
        if let Some(number) = track_of(target) {
            let track = &self.tracks[number];
            if track_of(self.quality) != Some(number) {
                if track.packets.len() - track.keyframe > 64 && track.packets[track.keyframe].encoded_ms + 250 < now_ms
                {
                    return;
                }
                self.start_at_keyframe(number);
            } else if self.controller.is_behind() && track.keyframe > self.cursor {
                self.start_at_keyframe(number);
            }
        }
        self.quality = target;
    }

    fn start_at_keyframe(&mut self, track: usize) {
        self.cursor = self.tracks[track].keyframe;
        self.live_from = self.tracks[track].packets.len();
        self.source_start = self.sent.len();
    }

    /// Returns when the first packet that must wait was encoded.
    fn send_video(&mut self, network: &mut Network) -> Option<i64> {
        loop {
            let mut packet = *self.tracks[track_of(self.quality)?].packets.get(self.cursor)?;
            if !self.controller.allows_video(self.cursor < self.live_from) {
                return Some(packet.encoded_ms);
            }
            self.cursor += 1;
            if packet.is_base || self.quality != Quality::BaseFrames {
                packet.sequence = self.sent.len();
                self.sent.push(packet);
                self.send(PacketKind::Video, packet.bytes, Some(packet), network);
            }
        }
    }

    fn send(&mut self, kind: PacketKind, bytes: usize, video: Option<VideoPacket>, network: &mut Network) {
        let twcc = self.controller.on_sent(kind, bytes);
        network.send(Datagram { kind, twcc, video }, bytes);
    }

    fn on_feedback(&mut self, feedback: Feedback, now_ms: i64, network: &mut Network) {
        match feedback {
            Feedback::Twcc(mut twcc) => {
                if self.setup.is_dishonest {
                    twcc.arrivals.fill(Some(now_ms * 10));
                    let recent = self.sent.len().saturating_sub(500)..self.sent.len();
                    self.on_feedback(Feedback::Nack(recent.collect()), now_ms, network);
                }
                if self.controller.on_feedback(&twcc) {
                    self.allocate();
                }
            }
            Feedback::Nack(numbers) => {
                for number in numbers {
                    if number >= self.source_start
                        && self.controller.on_nack()
                        && self
                            .limiter
                            .on_nack(number as u64, now_ms as u64, network.rtt_ms() as u64)
                            == RetransmitDecision::Send
                    {
                        let packet = self.sent[number];
                        self.send(PacketKind::Retransmission, packet.bytes, Some(packet), network);
                    }
                }
            }
            Feedback::Report { fraction_lost, rtt_ms } => {
                self.controller.on_receiver_report(fraction_lost, Some(rtt_ms));
            }
        }
    }
}
