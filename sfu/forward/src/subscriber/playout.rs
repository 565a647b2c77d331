//! Chooses the minimum playout delay that hides a subscriber's retransmissions, for libwebrtc's `playout-delay` RTP
//! header extension.
//!
//! libwebrtc leaves retransmitted frames out of its jitter estimate, and knows only its own round trip. A repair on a
//! distant publisher's link therefore freezes the video, unless the sender asks for a longer buffer.

/// How long a repair is remembered.
const HISTORY_SECONDS: usize = 20;
/// A packet that is less late than this was only reordered.
const LATENESS_MIN_MS: u64 = 30;
/// libwebrtc counts a freeze when a frame is 150 ms late. A faster repair is a stutter, which is not worth a delay.
const FREEZE_MIN_MS: u16 = 140;
/// Repairs that are at least this far apart are separate incidents.
const INCIDENT_GAP_MS: u64 = 100;
/// The limit on the time from capture to display.
const TOTAL_DELAY_MAX_MS: u64 = 1_000;
/// The part of that limit that is kept for the camera and the display.
const DEVICE_DELAY_MS: u64 = 60;
/// The playout delay includes decoding and rendering, so a repair must arrive this much earlier.
const DECODE_MARGIN_MS: u64 = 60;
/// The delay rises quickly, because video freezes until it is long enough. While it falls, video plays 5% faster.
const RISE_MS_PER_SECOND: u64 = 400;
const FALL_MS_PER_SECOND: u64 = 50;
/// A receiver applies a change at once, so a late update must not make a step that looks like a freeze.
const UPDATE_GAP_MAX_MS: u64 = 300;

#[derive(Clone, Copy, Debug, Default)]
struct SecondPeak {
    second: u32,
    lateness_ms: u16,
    /// A lateness that two separate incidents of this second have reached.
    repeated_ms: u16,
}

/// How late the repaired packets of one path were recently.
#[derive(Clone, Debug, Default)]
pub struct RepairHistory {
    peaks: [SecondPeak; HISTORY_SECONDS],
    incident_began_ms: u64,
}

impl RepairHistory {
    /// Records a packet that was `lateness_ms` later than it would have been without loss. Repairs that need no delay,
    /// or that no permitted delay would hide, are ignored.
    pub fn record(&mut self, lateness_ms: u64, now_ms: u64) {
        if !(LATENESS_MIN_MS..TOTAL_DELAY_MAX_MS).contains(&lateness_ms) {
            return;
        }
        let second = (now_ms / 1_000) as u32;
        let peak = &mut self.peaks[second as usize % HISTORY_SECONDS];
        if peak.second != second {
            *peak = SecondPeak {
                second,
                ..SecondPeak::default()
            };
        }
        if now_ms >= self.incident_began_ms + INCIDENT_GAP_MS {
            self.incident_began_ms = now_ms;
            peak.repeated_ms = peak.repeated_ms.max(peak.lateness_ms.min(lateness_ms as u16));
        }
        peak.lateness_ms = peak.lateness_ms.max(lateness_ms as u16);
    }

    /// Whether the path keeps losing packets, however fast they are repaired.
    pub fn is_lossy(&self, now_ms: u64) -> bool {
        self.worst_two(now_ms).1 > 0
    }

    /// The lateness to hide: the worst recent incident's, but at most three times that of the next worst. It is 0
    /// unless both would freeze the video, while a repair that needed three attempts on a lossy link counts fully.
    pub fn lateness_ms(&self, now_ms: u64) -> u64 {
        match self.worst_two(now_ms) {
            (worst, next_worst @ FREEZE_MIN_MS..) => u64::from(worst.min(3 * next_worst)),
            _ => 0,
        }
    }

    /// The lateness of the two worst recent incidents.
    fn worst_two(&self, now_ms: u64) -> (u16, u16) {
        let mut worst = 0u16;
        let mut next_worst = 0u16;
        for peak in &self.peaks {
            if now_ms / 1_000 < u64::from(peak.second) + HISTORY_SECONDS as u64 {
                next_worst = next_worst.max(worst.min(peak.lateness_ms)).max(peak.repeated_ms);
                worst = worst.max(peak.lateness_ms);
            }
        }
        (worst, next_worst)
    }
}

/// The playout delay of one subscriber.
#[derive(Clone, Debug, Default)]
pub struct PlayoutController {
    /// Retransmissions on the subscriber's own link.
    downlink: RepairHistory,
    /// `None` until a delay is first needed.
    delay_us: Option<u64>,
    updated_at_ms: u64,
}

impl PlayoutController {
    /// Records a retransmission to the subscriber, `lateness_ms` after the first transmission.
    pub fn on_retransmission(&mut self, lateness_ms: u64, now_ms: u64) {
        self.downlink.record(lateness_ms, now_ms);
    }

    /// Moves the delay towards its target. `upstream_ms` is the lateness of repairs before this node. `transit_ms`
    /// returns the time from capture until a frame reaches the subscriber, and is not called on clean links.
    pub fn update(&mut self, upstream_ms: u64, transit_ms: impl FnOnce() -> u64, now_ms: u64) {
        let elapsed_ms = now_ms.saturating_sub(self.updated_at_ms).min(UPDATE_GAP_MAX_MS);
        self.updated_at_ms = now_ms;
        // The two are not added, because a packet is rarely at its latest on both paths.
        let target_ms = match upstream_ms.max(self.downlink.lateness_ms(now_ms)) {
            0 => 0,
            lateness_ms => {
                let available_ms = (TOTAL_DELAY_MAX_MS - DEVICE_DELAY_MS).saturating_sub(transit_ms());
                (lateness_ms + DECODE_MARGIN_MS).min(available_ms)
            }
        };
        if target_ms > 0 || self.delay_us.is_some() {
            let current_us = self.delay_us.unwrap_or(0);
            let lowest_us = current_us.saturating_sub(elapsed_ms * FALL_MS_PER_SECOND);
            // Without any delay, each repair is a freeze, so one step costs less than a ramp.
            let highest_us = match current_us {
                0 => u64::MAX,
                _ => current_us + elapsed_ms * RISE_MS_PER_SECOND,
            };
            self.delay_us = Some((target_ms * 1_000).clamp(lowest_us, highest_us));
        }
    }

    /// The minimum delay to signal, or `None` if none was ever needed. A receiver keeps the last value that reached it,
    /// so a delay that has returned to 0 is still signalled.
    pub fn delay_ms(&self) -> Option<u16> {
        self.delay_us.map(|delay_us| (delay_us / 1_000) as u16)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use core::ops::Range;

    /// The delay after each update, at ten updates a second.
    fn run(controller: &mut PlayoutController, span_ms: Range<u64>, upstream_ms: u64, transit_ms: u64) -> Vec<u16> {
        let mut delays = Vec::new();
        for now_ms in span_ms.step_by(100) {
            controller.update(upstream_ms, || transit_ms, now_ms);
            delays.extend(controller.delay_ms());
        }
        delays
    }

    #[test]
    fn reordering_outages_and_a_single_incident_add_no_delay() {
        let mut controller = PlayoutController::default();
        for second in 0..5 {
            controller.on_retransmission(5, second * 1_000);
            controller.on_retransmission(5_000, second * 1_000);
            controller.on_retransmission(400, 4_000 + second);
        }
        assert!(run(&mut controller, 5_000..9_000, 0, 100).is_empty());
    }

    #[test]
    fn repairs_that_cause_no_freeze_add_no_delay() {
        let mut history = RepairHistory::default();
        (0..20).for_each(|second| history.record(115, second * 1_000));
        history.record(220, 19_500);
        assert!(history.is_lossy(19_500));
        assert_eq!(
            history.lateness_ms(19_500),
            0,
            "one second attempt is a single incident"
        );
        history.record(200, 19_700);
        assert_eq!(history.lateness_ms(19_700), 220);
    }

    #[test]
    fn delay_returns_to_zero_in_small_steps() {
        let mut controller = PlayoutController::default();
        controller.on_retransmission(150, 0);
        controller.on_retransmission(300, 1_000);
        let delays = run(&mut controller, 1_000..30_000, 0, 100);
        assert_eq!(delays.iter().max(), Some(&360));
        assert_eq!(controller.delay_ms(), Some(0));
        assert!(
            delays
                .windows(2)
                .all(|pair| pair[1] <= pair[0] + 40 && pair[0] <= pair[1] + 5)
        );
    }

    #[test]
    fn the_second_incident_sets_the_delay_at_once() {
        let mut controller = PlayoutController::default();
        controller.on_retransmission(280, 5_100);
        controller.on_retransmission(290, 5_250);
        assert_eq!(run(&mut controller, 5_300..5_400, 0, 100), [350]);
        assert_eq!(run(&mut controller, 5_400..5_600, 600, 100), [390, 430]);
    }

    #[test]
    fn delay_takes_only_what_the_path_leaves_of_one_second() {
        for (transit_ms, expected) in [(200, Some(740)), (700, Some(240)), (20_000, None)] {
            let mut controller = PlayoutController::default();
            let delays = run(&mut controller, 0..10_000, 900, transit_ms);
            assert_eq!(delays.into_iter().max(), expected);
        }
    }

    /// One minute of 25 fps with six packets a frame. The round trip is 250 ms, and each direction loses 5%.
    /// Each NACK is sent twice, so under 6% of the attempts fail.
    #[test]
    fn repairs_from_a_distant_lossy_publisher_are_hidden() {
        const FRAME_MS: u64 = 40;
        const ATTEMPT_MS: u64 = 280;
        let mut random = 1u64;
        let mut is_lost = |percent: u64| {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (random >> 33) % 100 < percent
        };
        let mut history = RepairHistory::default();
        let mut controller = PlayoutController::default();
        let mut repairs: Vec<Range<u64>> = Vec::new();
        let mut frozen_ms = 0;
        let mut frozen_without_delay_ms = 0;
        for now_ms in (0..60_000u64).step_by(FRAME_MS as usize) {
            for _ in 0..6 {
                let mut arrival_ms = now_ms;
                while is_lost(if arrival_ms == now_ms { 5 } else { 6 }) {
                    arrival_ms += ATTEMPT_MS;
                }
                repairs.push(now_ms..arrival_ms);
            }
            for repair in repairs.iter().filter(|repair| repair.end <= now_ms) {
                history.record(repair.end - repair.start, now_ms);
            }
            repairs.retain(|repair| repair.end > now_ms);
            controller.update(history.lateness_ms(now_ms), || 200, now_ms);
            let buffer_ms = u64::from(controller.delay_ms().unwrap_or(0)).saturating_sub(DECODE_MARGIN_MS);
            let is_frozen = |buffer_ms: u64| repairs.iter().any(|repair| repair.start + buffer_ms <= now_ms);
            frozen_ms += FRAME_MS * u64::from(is_frozen(buffer_ms));
            frozen_without_delay_ms += FRAME_MS * u64::from(is_frozen(0));
        }
        assert!(frozen_without_delay_ms > 30_000, "{frozen_without_delay_ms}");
        assert!(frozen_ms <= 3_000, "{frozen_ms}");
    }
}
