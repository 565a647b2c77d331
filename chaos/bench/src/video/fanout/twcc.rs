//! A viewer's transport-wide congestion control feedback (draft-holmer-rmcat-transport-wide-cc-extensions-01).

use std::time::{Duration, Instant};

pub(super) const EXTENSION_URI: &str = "http://www.ietf.org/id/draft-holmer-rmcat-transport-wide-cc-extensions-01";
pub(super) const EXTENSION_ID: u8 = 3;
/// How often Chromium sends feedback on a connection that only receives.
pub(super) const FEEDBACK_INTERVAL: Duration = Duration::from_millis(50);
/// Keeps a message within the MTU.
const MAX_PACKETS: usize = 448;
/// The unit of a delta. The reference time counts 64 ms.
const TICK_US: u128 = 250;
const TICKS_PER_REFERENCE: i64 = 256;
/// A status vector chunk with seven symbols of two bits.
const VECTOR_CHUNK: u16 = 0xc000;
const SMALL_DELTA: u16 = 1;
const LARGE_DELTA: u16 = 2;

/// Collects arrival times, and reports each once.
pub(super) struct TwccReporter {
    epoch: Instant,
    reported: Instant,
    /// The sequence number of `arrival_ticks[0]`.
    base: Option<u16>,
    arrival_ticks: Vec<Option<i64>>,
    feedback_count: u8,
}

impl TwccReporter {
    pub(super) fn new(now: Instant) -> TwccReporter {
        TwccReporter {
            epoch: now,
            reported: now,
            base: None,
            arrival_ticks: Vec::new(),
            feedback_count: 0,
        }
    }

    /// Ignores a packet that has already been reported as lost.
    pub(super) fn record(&mut self, now: Instant, sequence: u16) {
        let base = *self.base.get_or_insert(sequence);
        let Ok(index) = usize::try_from(sequence.wrapping_sub(base) as i16) else {
            return;
        };
        if index >= self.arrival_ticks.len() {
            self.arrival_ticks.resize(index + 1, None);
        }
        self.arrival_ticks[index] = Some((now.duration_since(self.epoch).as_micros() / TICK_US) as i64);
    }

    /// The RTCP packet that is due, if any. Like Chromium's, it comes without a receiver report.
    pub(super) fn poll(&mut self, now: Instant, media_ssrc: u32) -> Option<Vec<u8>> {
        if now < self.reported + FEEDBACK_INTERVAL {
            return None;
        }
        let base = self.base?;
        let reference = self.arrival_ticks.iter().find_map(|ticks| *ticks)? / TICKS_PER_REFERENCE;
        let count = self.arrival_ticks.len().min(MAX_PACKETS);
        let mut packet: Vec<u8> = vec![0x8f, 205, 0, 0, 0, 0, 0, 1];
        packet.extend_from_slice(&media_ssrc.to_be_bytes());
        packet.extend_from_slice(&base.to_be_bytes());
        packet.extend_from_slice(&(count as u16).to_be_bytes());
        packet.extend_from_slice(&reference.to_be_bytes()[5..]);
        packet.push(self.feedback_count);
        write_arrivals(
            &mut packet,
            &self.arrival_ticks[..count],
            reference * TICKS_PER_REFERENCE,
        );
        let words = packet.len().div_ceil(4);
        packet.resize(4 * words, 0);
        packet[2..4].copy_from_slice(&(words as u16 - 1).to_be_bytes());

        self.arrival_ticks.drain(..count);
        self.base = Some(base.wrapping_add(count as u16));
        self.feedback_count = self.feedback_count.wrapping_add(1);
        self.reported = now;
        Some(packet)
    }
}

/// Appends the status chunks, and then the deltas.
fn write_arrivals(packet: &mut Vec<u8>, arrival_ticks: &[Option<i64>], mut previous_ticks: i64) {
    let mut deltas: Vec<u8> = Vec::new();
    for group in arrival_ticks.chunks(7) {
        let mut chunk = VECTOR_CHUNK;
        for (index, arrival) in group.iter().enumerate() {
            let Some(ticks) = *arrival else { continue };
            let delta = (ticks - previous_ticks).clamp(i64::from(i16::MIN), i64::from(i16::MAX));
            previous_ticks += delta;
            let symbol = if let Ok(small) = u8::try_from(delta) {
                deltas.push(small);
                SMALL_DELTA
            } else {
                deltas.extend_from_slice(&(delta as i16).to_be_bytes());
                LARGE_DELTA
            };
            chunk |= symbol << (12 - 2 * index);
        }
        packet.extend_from_slice(&chunk.to_be_bytes());
    }
    packet.extend_from_slice(&deltas);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn feedback_reports_each_arrival_and_loss_once() {
        let start = Instant::now();
        let at = |ms: u64| start + Duration::from_millis(ms);
        let mut reporter = TwccReporter::new(start);
        assert_eq!(reporter.poll(at(120), 7), None, "no packet had the extension");

        reporter.record(at(130), 65_535);
        reporter.record(at(230), 1);
        let first = reporter.poll(at(240), 7).unwrap();
        assert_eq!(first[..12], [0x8f, 205, 0, 6, 0, 0, 0, 1, 0, 0, 0, 7]);
        // Three packets from 128 ms on: one after 2 ms, one lost, and one after another 100 ms.
        assert_eq!(first[12..], [255, 255, 0, 3, 0, 0, 2, 0, 0xd2, 0, 8, 1, 144, 0, 0, 0]);

        reporter.record(at(250), 0);
        reporter.record(at(257), 3);
        assert_eq!(reporter.poll(at(260), 7), None, "not due yet");
        let second = reporter.poll(at(400), 7).unwrap();
        assert_eq!(second[12..], [0, 2, 0, 2, 0, 0, 4, 1, 0xc4, 0, 4, 0]);
        assert_eq!(reporter.poll(at(900), 7), None, "nothing is new");
    }
}
