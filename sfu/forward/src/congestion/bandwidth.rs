//! Delay-based bandwidth estimation for one subscriber, from transport-wide congestion control (TWCC) feedback.
//!
//! Unlike Google Congestion Control, it does not model link capacity. Each window yields the measured throughput and
//! whether the link was overused. Overuse means a standing queue, as in CoDel: the minimum one-way delay of the window
//! is well above the base delay, which is the minimum of the recent past. Only differences are used, so the two clocks
//! need not be synchronised. A keyframe or a radio link also delays packets, but briefly, which leaves the minimum
//! unchanged:
//!
//! ```text
//!   delay  |    /\      /\             |      ____/\__/\___/\        ms above the base delay
//!          |___/  \____/  \__          |  ___/
//!            bursts: the minimum is 0     standing queue: the minimum is far above 0
//! ```
//!
//! A shallow buffer drops packets instead of delaying them, so heavy loss is overuse too. Light loss is taken to be
//! wireless noise.

use alloc::vec::Vec;

/// Size of the send history. A power of two that covers over a second of a high-bitrate stream.
const HISTORY_LEN: usize = 1_024;
/// Minimum span of one estimate: several frames and a few feedback packets.
const SAMPLE_WINDOW_US: i64 = 250_000;
/// Queuing delay above which the link is overused.
const OVERUSE_DELAY_US: i64 = 40_000;
/// The base delay is the minimum over the current and the previous period of this length.
const BASE_DELAY_PERIOD_US: i64 = 10_000_000;
/// Loss is overuse if it exceeds one in `LOSS_ONE_IN` among at least `LOSS_MIN_SAMPLE` packets.
const LOSS_ONE_IN: u32 = 8;
const LOSS_MIN_SAMPLE: u32 = 16;

#[derive(Clone, Copy, Debug, Default)]
struct SentPacket {
    /// Low 32 bits of the send time (µs).
    at: u32,
    number: u16,
    /// 0 marks an empty slot.
    bytes: u16,
}

/// The result of one measurement window.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Estimate {
    /// Received throughput in bit/s.
    pub rate: u64,
    /// Whether the link was overused.
    pub overuse: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct SampleWindow {
    /// First and last arrival time (µs on the receiver's clock).
    span: Option<(i64, i64)>,
    bytes: u64,
    received: u32,
    lost: u32,
    /// Minimum one-way delay, including an unknown clock offset.
    min_delay: Option<i64>,
}

/// Bandwidth estimator for one subscriber. Allocates on the first packet.
#[derive(Clone, Debug, Default)]
pub struct BandwidthEstimator {
    sent: Vec<SentPacket>,
    next: u16,
    /// The first packet's arrival time minus its send time. Delays are relative to it, so they do not wrap.
    clock_offset: Option<u32>,
    window: SampleWindow,
    /// Minimum delay of the previous period, that of the current one, and its start (µs on the receiver's clock).
    base_delay: Option<(i64, i64, i64)>,
}

impl BandwidthEstimator {
    /// Records a packet sent at `now` (µs) and returns its transport-wide sequence number.
    pub fn on_sent(&mut self, bytes: usize, now: i64) -> u16 {
        if self.sent.is_empty() {
            self.sent.resize(HISTORY_LEN, SentPacket::default());
        }
        let number = self.next;
        self.next = number.wrapping_add(1);
        self.sent[usize::from(number) % HISTORY_LEN] = SentPacket {
            at: now as u32,
            number,
            bytes: bytes.clamp(1, usize::from(u16::MAX)) as u16,
        };
        number
    }

    /// Removes a packet from the send history, so that repeated feedback counts once.
    fn take(&mut self, number: u16) -> Option<SentPacket> {
        let slot = self.sent.get_mut(usize::from(number) % HISTORY_LEN)?;
        (slot.bytes != 0 && slot.number == number).then(|| core::mem::take(slot))
    }

    /// Applies the arrival times (µs on the receiver's clock) of the packets numbered from `first`. Returns an estimate
    /// when a window completes.
    pub fn on_feedback(&mut self, first: u16, arrivals: &[Option<i64>]) -> Option<Estimate> {
        for (number, arrival) in (0..).map(|n| first.wrapping_add(n)).zip(arrivals) {
            let Some(sent) = self.take(number) else { continue };
            let Some(at) = *arrival else {
                self.window.lost += 1;
                continue;
            };
            let window = &mut self.window;
            let (begin, end) = window.span.unwrap_or((at, at));
            window.span = Some((begin.min(at), end.max(at)));
            window.bytes += u64::from(sent.bytes);
            window.received += 1;
            let delay = (at as u32).wrapping_sub(sent.at);
            let delay = i64::from(delay.wrapping_sub(*self.clock_offset.get_or_insert(delay)) as i32);
            window.min_delay = Some(window.min_delay.map_or(delay, |min| min.min(delay)));
        }
        let (begin, end) = self.window.span?;
        if end - begin < SAMPLE_WINDOW_US {
            return None;
        }
        let SampleWindow {
            bytes,
            received,
            lost,
            min_delay,
            ..
        } = core::mem::take(&mut self.window);
        if end - begin > BASE_DELAY_PERIOD_US {
            // Feedback paused for a long time, or the receiver's clock wrapped.
            return None;
        }
        let queuing_delay = min_delay.map_or(0, |min_delay| self.queuing_delay(min_delay, end));
        let heavy_loss = received + lost >= LOSS_MIN_SAMPLE && lost * LOSS_ONE_IN > received + lost;
        Some(Estimate {
            rate: bytes * 8_000_000 / (end - begin) as u64,
            overuse: heavy_loss || queuing_delay > OVERUSE_DELAY_US,
        })
    }

    /// Updates the base delay and returns how far `min_delay` is above it (µs).
    fn queuing_delay(&mut self, min_delay: i64, now: i64) -> i64 {
        let (mut previous, mut current, mut since) = self.base_delay.unwrap_or((min_delay, min_delay, now));
        // The period ended, or the clock wrapped.
        if !(0..BASE_DELAY_PERIOD_US).contains(&(now - since)) {
            (previous, current, since) = (current, min_delay, now);
        }
        current = current.min(min_delay);
        self.base_delay = Some((previous, current, since));
        min_delay - previous.min(current)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    /// Simulates a link of `bits` bit/s with a `buffer_us` queue that is offered `offered` bit/s of video (30 fps,
    /// every 30th frame three times as large). Returns the estimates.
    fn simulate(
        estimator: &mut BandwidthEstimator,
        start: i64,
        bits: i64,
        buffer_us: i64,
        offered: i64,
        seconds: i64,
    ) -> Vec<Estimate> {
        let mut estimates = Vec::new();
        let (mut free, mut report) = (0, (0, vec![]));
        for frame in 0..seconds * 30 {
            let now = start + frame * 33_333;
            let large = if frame % 30 == 0 { 3 } else { 1 };
            for _ in 0..(offered * large / 30 / 8 / 1_000).max(1) {
                let number = estimator.on_sent(1_000, now);
                if report.1.is_empty() {
                    report.0 = number;
                }
                free = now.max(free) + 8_000_000_000 / bits;
                let lost = free - now > buffer_us;
                if lost {
                    free -= 8_000_000_000 / bits;
                }
                // The receiver has a different clock and is 20 ms away.
                report.1.push((!lost).then_some(free + 7_000_000_000 + 20_000));
            }
            if frame % 3 == 2 {
                estimates.extend(estimator.on_feedback(report.0, &report.1));
                report.1.clear();
            }
        }
        estimates
    }

    #[track_caller]
    fn check(bits: i64, buffer_us: i64, offered: i64, expect_overuse: bool) {
        let estimates = simulate(&mut BandwidthEstimator::default(), 0, bits, buffer_us, offered, 4);
        assert!(estimates.len() >= 8, "{estimates:?}");
        assert_eq!(estimates.iter().any(|s| s.overuse), expect_overuse, "{estimates:?}");
        let peak = estimates.iter().map(|s| s.rate as i64).max().unwrap_or(0);
        assert!(peak <= bits * 11 / 10, "estimate exceeds capacity: {peak}");
    }

    #[test]
    fn standing_queue_or_heavy_loss_is_overuse() {
        check(2_000_000, 1_000_000, 1_000_000, false);
        check(1_200_000, 1_000_000, 1_000_000, false);
        check(1_000_000, 1_000_000, 1_500_000, true);
        // A buffer so shallow that it drops packets before delay builds up.
        check(1_000_000, 30_000, 1_500_000, true);
    }

    #[test]
    fn overuse_clears_when_the_rate_drops() {
        let mut estimator = BandwidthEstimator::default();
        assert!(
            simulate(&mut estimator, 0, 1_000_000, 500_000, 1_500_000, 3)
                .iter()
                .any(|s| s.overuse)
        );
        let recovered = simulate(&mut estimator, 4_000_000, 1_000_000, 500_000, 300_000, 3);
        // The first window started during the overuse.
        assert!(recovered[1..].iter().all(|s| !s.overuse), "{recovered:?}");
    }

    #[test]
    fn ignores_duplicate_and_unknown_feedback() {
        let mut estimator = BandwidthEstimator::default();
        assert_eq!(estimator.on_feedback(0, &[Some(0), Some(300_000)]), None);
        assert_eq!((estimator.on_sent(1_000, 0), estimator.on_sent(1_000, 250_000)), (0, 1));
        let twice = [Some(0), Some(250_000)];
        assert_eq!(
            estimator.on_feedback(0, &twice),
            Some(Estimate {
                rate: 64_000,
                overuse: false
            })
        );
        assert_eq!(
            (estimator.on_feedback(0, &twice), estimator.on_feedback(65_000, &twice)),
            (None, None)
        );
    }
}
