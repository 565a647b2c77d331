//! One bandwidth probe: a short train of media and padding at a fixed rate, and the rate at which it arrived.
//!
//! The rate is taken between the centres of the train's two halves, which averages out jitter and ignores random loss.

use super::bandwidth::rate_bps;
use super::budget::bytes_in;
use super::history::PacketReport;

/// The queue that a probe may build if the link is no faster than estimated.
const QUEUE_US: i64 = 30_000;
const DURATION_MIN_US: i64 = 60_000;
const DURATION_MAX_US: i64 = 200_000;
/// About ten packets of padding, and a size that cannot overflow a queue of 60 kB.
const BYTES_MIN: i64 = 3_000;
const BYTES_MAX: i64 = 48_000;
const TIMEOUT_US: i64 = 1_500_000;

/// Sums over the received packets of half a train.
#[derive(Clone, Copy, Debug, Default)]
struct HalfTrain {
    packets: i64,
    offset_bytes: i64,
    arrived_us: i64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Probe {
    pub(super) bps: i64,
    pub(super) bytes: i64,
    started_us: i64,
    sent_bytes: i64,
    reported_bytes: i64,
    lost: i64,
    first_arrived_us: Option<i64>,
    span_us: i64,
    max_gap_us: i64,
    halves: [HalfTrain; 2],
}

impl Probe {
    pub(super) fn new(bps: i64, known_bps: i64, now_us: i64) -> Probe {
        let duration_us = (QUEUE_US * known_bps / (bps - known_bps).max(1)).clamp(DURATION_MIN_US, DURATION_MAX_US);
        Probe {
            bps,
            bytes: bytes_in(bps, duration_us).clamp(BYTES_MIN, BYTES_MAX),
            started_us: now_us,
            sent_bytes: 0,
            reported_bytes: 0,
            lost: 0,
            first_arrived_us: None,
            span_us: 0,
            max_gap_us: 0,
            halves: Default::default(),
        }
    }

    pub(super) fn is_sending(&self) -> bool {
        self.sent_bytes < self.bytes
    }

    pub(super) fn on_sent(&mut self, bytes: i64) {
        self.sent_bytes += bytes;
    }

    /// Counts a packet whose feedback was lost. Otherwise the slower packets after the train would take its place.
    pub(super) fn on_unreported(&mut self, packet: PacketReport) {
        if packet.sent_us > self.started_us {
            self.reported_bytes += packet.bytes;
        }
    }

    pub(super) fn on_packet(&mut self, packet: PacketReport) {
        if packet.sent_us <= self.started_us || self.reported_bytes >= self.bytes {
            return;
        }
        self.reported_bytes += packet.bytes;
        let Some(arrived_us) = packet.arrived_us else {
            self.lost += 1;
            return;
        };
        let span_us = arrived_us - *self.first_arrived_us.get_or_insert(arrived_us);
        self.max_gap_us = self.max_gap_us.max(span_us - self.span_us);
        self.span_us = span_us;
        let half = &mut self.halves[usize::from(self.reported_bytes > self.bytes / 2)];
        half.packets += 1;
        half.offset_bytes += self.reported_bytes;
        half.arrived_us += arrived_us;
    }

    /// The last packets are not awaited, because their loss is reported only when a later one arrives.
    pub(super) fn is_finished(&self, now_us: i64) -> bool {
        self.reported_bytes >= self.bytes * 7 / 8 || now_us >= self.started_us + TIMEOUT_US
    }

    /// Whether one gap took most of the train's time, which a bottleneck does not cause.
    pub(super) fn was_stalled(&self) -> bool {
        self.max_gap_us > self.span_us / 2
    }

    /// The rate that the link carried, which is at most the probe's. `None` without enough feedback.
    pub(super) fn measured_bps(&self) -> Option<i64> {
        let [first, second] = self.halves;
        let bytes = second.offset_bytes.checked_div(second.packets)? - first.offset_bytes.checked_div(first.packets)?;
        let span_us = second.arrived_us / second.packets - first.arrived_us / first.packets;
        let bps = rate_bps(bytes, span_us).min(self.bps);
        let received = first.packets + second.packets;
        let is_lossy = self.lost > received / 4 + 2;
        Some(if is_lossy {
            bps * received / (received + self.lost)
        } else {
            bps
        })
    }
}
