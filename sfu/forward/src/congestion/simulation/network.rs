//! The simulated link: a drop-tail bottleneck towards the subscriber, and an uncongested path back.

use crate::congestion::controller::{PACKET_OVERHEAD_BYTES, PacketKind};
use crate::congestion::twcc::TwccFeedback;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Conditions {
    pub(super) kbps: i64,
    pub(super) queue_bytes: i64,
    pub(super) one_way_ms: i64,
    pub(super) jitter_ms: i64,
    /// Applies in both directions.
    pub(super) loss_percent: i64,
    pub(super) is_sender_stalled: bool,
    pub(super) is_receiver_stalled: bool,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct VideoPacket {
    pub(super) sequence: usize,
    pub(super) bytes: usize,
    pub(super) encoded_ms: i64,
    pub(super) starts_keyframe: bool,
    pub(super) ends_frame: bool,
    pub(super) is_base: bool,
}

pub(super) struct Datagram {
    pub(super) kind: PacketKind,
    pub(super) twcc: Option<u16>,
    pub(super) video: Option<VideoPacket>,
}

pub(super) enum Feedback {
    Twcc(TwccFeedback),
    Nack(Vec<usize>),
    Report { fraction_lost: u8, rtt_ms: u64 },
}

#[derive(Default)]
pub(super) struct Network {
    pub(super) conditions: Conditions,
    pub(super) sent_bytes: i64,
    pub(super) is_audio_harmed: bool,
    /// In order, each with its arrival time in ms.
    pub(super) down: VecDeque<(i64, Datagram)>,
    pub(super) up: VecDeque<(i64, Feedback)>,
    random_state: u64,
    now_ms: i64,
    queued_bits: i64,
}

impl Network {
    pub(super) fn new(seed: u64) -> Network {
        Network {
            random_state: seed,
            ..Network::default()
        }
    }

    pub(super) fn random(&mut self, below: i64) -> i64 {
        self.random_state = self
            .random_state
            .wrapping_add(1)
            .wrapping_mul(6_364_136_223_846_793_005);
        (self.random_state >> 33) as i64 % below
    }

    pub(super) fn begin(&mut self, now_ms: i64, conditions: Conditions) {
        self.now_ms = now_ms;
        self.conditions = conditions;
        self.queued_bits = (self.queued_bits - conditions.kbps).max(0);
        self.sent_bytes = 0;
        self.is_audio_harmed = false;
    }

    pub(super) fn queue_us(&self) -> i64 {
        self.queued_bits * 1_000 / self.conditions.kbps
    }

    pub(super) fn rtt_ms(&self) -> i64 {
        2 * self.conditions.one_way_ms + self.queue_us() / 1_000
    }

    pub(super) fn send(&mut self, datagram: Datagram, rtp_bytes: usize) {
        let bytes = rtp_bytes as i64 + PACKET_OVERHEAD_BYTES;
        self.sent_bytes += bytes;
        let overflows = self.queued_bits / 8 + bytes > self.conditions.queue_bytes;
        self.is_audio_harmed |= datagram.kind == PacketKind::Audio && (overflows || self.queue_us() > 80_000);
        if overflows {
            return;
        }
        self.queued_bits += bytes * 8;
        if let Some(at_ms) = self.arrival_ms() {
            self.down.push_back((at_ms + self.queue_us() / 1_000, datagram));
        }
    }

    pub(super) fn reply(&mut self, feedback: Feedback) {
        if let Some(at_ms) = self.arrival_ms() {
            self.up.push_back((at_ms, feedback));
        }
    }

    fn arrival_ms(&mut self) -> Option<i64> {
        let at_ms = self.now_ms + self.conditions.one_way_ms + self.random(self.conditions.jitter_ms + 1);
        (self.random(100) >= self.conditions.loss_percent).then_some(at_ms)
    }
}
