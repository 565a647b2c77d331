//! The simulated browser. It timestamps packets when it reads them, and repeats a NACK every round trip, ten times.

use super::network::{Feedback, Network, VideoPacket};
use crate::congestion::controller::PacketKind;
use crate::congestion::twcc::TwccFeedback;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

const CLOCK_OFFSET_US: i64 = 7_000_000_000;

#[derive(Default)]
struct MissingPacket {
    nacks: u8,
    due_ms: i64,
}

#[derive(Default)]
pub(super) struct Receiver {
    pub(super) decoded_ms: i64,
    twcc_interval_ms: i64,
    twcc_due_ms: i64,
    twcc: TwccFeedback,
    missing: BTreeMap<usize, MissingPacket>,
    buffer: BTreeMap<usize, VideoPacket>,
    next_expected: usize,
    next_decoded: usize,
    reported_until: usize,
    received_since_report: usize,
}

impl Receiver {
    pub(super) fn new(twcc_interval_ms: i64) -> Receiver {
        Receiver {
            twcc_interval_ms,
            ..Receiver::default()
        }
    }

    /// Returns whether it sent TWCC feedback.
    pub(super) fn step(&mut self, now_ms: i64, network: &mut Network) -> bool {
        while let Some((_, datagram)) = network.down.pop_front_if(|(at_ms, _)| *at_ms <= now_ms) {
            if let Some(number) = datagram.twcc {
                self.twcc
                    .arrivals
                    .resize(number.wrapping_sub(self.twcc.first).into(), None);
                self.twcc.arrivals.push(Some(now_ms * 1_000 + CLOCK_OFFSET_US));
            }
            self.received_since_report += usize::from(datagram.kind == PacketKind::Video);
            if let Some(packet) = datagram.video {
                self.on_video(packet, now_ms);
            }
        }
        if now_ms % 20 == 0 {
            self.send_nacks(now_ms, network);
        }
        if now_ms % 1_000 == 0 {
            let expected = self.next_expected - core::mem::replace(&mut self.reported_until, self.next_expected);
            let lost = expected.saturating_sub(core::mem::take(&mut self.received_since_report));
            network.reply(Feedback::Report {
                fraction_lost: (lost * 255 / expected.max(1)) as u8,
                rtt_ms: network.rtt_ms() as u64,
            });
        }
        if now_ms < self.twcc_due_ms {
            return false;
        }
        self.twcc_due_ms = now_ms + self.twcc_interval_ms;
        if self.twcc.arrivals.is_empty() {
            return false;
        }
        let feedback = core::mem::take(&mut self.twcc);
        self.twcc.first = feedback.first.wrapping_add(feedback.arrivals.len() as u16);
        network.reply(Feedback::Twcc(feedback));
        true
    }

    fn on_video(&mut self, packet: VideoPacket, now_ms: i64) {
        self.missing
            .extend((self.next_expected..packet.sequence).map(|gap| (gap, MissingPacket::default())));
        self.missing.remove(&packet.sequence);
        self.next_expected = self.next_expected.max(packet.sequence + 1);
        if packet.starts_keyframe {
            self.next_decoded = self.next_decoded.max(packet.sequence);
        }
        self.buffer.insert(packet.sequence, packet);
        while let Some(next) = self.buffer.remove(&self.next_decoded) {
            self.next_decoded += 1;
            if next.ends_frame {
                self.decoded_ms = now_ms;
            }
        }
    }

    fn send_nacks(&mut self, now_ms: i64, network: &mut Network) {
        self.missing
            .retain(|sequence, packet| packet.nacks < 10 && *sequence >= self.next_decoded);
        let mut numbers = Vec::new();
        for (sequence, packet) in self.missing.iter_mut().filter(|(_, packet)| packet.due_ms <= now_ms) {
            packet.nacks += 1;
            packet.due_ms = now_ms + network.rtt_ms().max(100);
            numbers.push(*sequence);
        }
        if !numbers.is_empty() {
            network.reply(Feedback::Nack(numbers));
        }
    }
}
