//! Simulcast layer selection for one subscriber.
//!
//! A subscriber starts on the lowest layer. Before each upgrade the path is probed: the sender briefly pads up to the
//! next layer's bitrate with packets that the subscriber already has, so a failed probe loses no video. On overuse the
//! subscriber drops immediately to a layer that fits the measured throughput.
//!
//! ```text
//!        interval passes          probe succeeds                keyframe arrives
//!   layer 0 --------------> probe --------------> target layer 1 ----------------> layer 1 ...
//!      ^                      | overuse: double the interval                          |
//!      '----------------------+-------------------------------------------------------' overuse: downgrade
//! ```
//!
//! The subscriber can cap the layer, for example because its viewport is small or its data is metered. A subscriber
//! that sends no TWCC feedback gets the highest layer within that cap.

use crate::congestion::bandwidth::Estimate;

/// Initial time without overuse or a layer switch before a probe starts.
pub const PROBE_INTERVAL_MIN_MS: u64 = 500;
/// Upper bound of the probe interval, which doubles after each failed probe.
pub const PROBE_INTERVAL_MAX_MS: u64 = 60_000;
/// A probe that has not reached its target bitrate after this long has failed.
const PROBE_TIMEOUT_MS: u64 = 1_500;
/// Overuse is ignored for this long after a switch or a failed probe, while the queue drains.
const SETTLE_MS: u64 = 800;
/// How long to wait for the first feedback from a subscriber that negotiated TWCC.
const FEEDBACK_TIMEOUT_MS: u64 = 5_000;
/// An upgrade that is reverted within this time counts as a failed probe.
const UPGRADE_TRIAL_MS: u64 = 10_000;
/// A layer whose last packet is this much older than another layer's is inactive.
const INACTIVE_AFTER_MS: u64 = 1_500;

/// Measures a track's bitrate as an exponentially weighted moving average.
#[derive(Clone, Copy, Debug, Default)]
pub struct BitrateMeter {
    window_start: u64,
    bytes: u64,
    rate: u64,
    last_packet_at: u64,
}

impl BitrateMeter {
    /// Records a packet received at `now` (ms).
    pub fn packet(&mut self, bytes: usize, now: u64) {
        const WINDOW_MS: u64 = 500;
        if now >= self.window_start + WINDOW_MS {
            let sample = self.bytes * 8_000 / (now - self.window_start);
            self.rate = if self.rate == 0 {
                sample
            } else if now > self.last_packet_at + INACTIVE_AFTER_MS {
                // A paused layer returns at its previous rate. Averaging in the pause would weaken probes for it.
                self.rate
            } else {
                // Smooth the samples: one keyframe can be as large as a second of delta frames.
                (self.rate * 3 + sample) / 4
            };
            (self.window_start, self.bytes) = (now, 0);
        }
        self.bytes += bytes as u64;
        self.last_packet_at = now;
    }

    /// Bitrate in bit/s, or 0 if not yet known.
    pub fn rate(&self) -> u64 {
        self.rate
    }

    /// Arrival time of the last packet (ms).
    pub fn last_packet_at(&self) -> u64 {
        self.last_packet_at
    }
}

/// The current state of one simulcast layer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Layer {
    /// Track number.
    pub track: u8,
    /// Bitrate in bit/s, or 0 if unknown.
    pub rate: u64,
    /// Frame height in pixels, or 0 if unknown.
    pub height: u16,
    /// Arrival time of the last packet (ms).
    pub last_packet_at: u64,
}

/// Removes inactive layers and sorts the rest, lowest first: by height if all heights are known, otherwise by bitrate.
pub fn sort(layers: &mut alloc::vec::Vec<Layer>) {
    let newest = layers.iter().map(|layer| layer.last_packet_at).max().unwrap_or(0);
    layers.retain(|layer| layer.last_packet_at + INACTIVE_AFTER_MS >= newest);
    let sized = layers.iter().all(|layer| layer.height > 0);
    layers.sort_by_key(|layer| (if sized { u64::from(layer.height) } else { layer.rate }, layer.track));
}

/// The highest layer that a subscriber wants.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum MaxLayer {
    /// No cap.
    #[default]
    Unlimited,
    /// The lowest layer with at least this height.
    Height(u16),
    /// The layer with this track number.
    Track(u8),
}

impl MaxLayer {
    /// Lowers the cap by `steps` layers, stopping at the lowest.
    pub fn lowered(self, steps: u8, layers: &[Layer]) -> MaxLayer {
        if steps == 0 || layers.is_empty() {
            return self;
        }
        MaxLayer::Track(layers[self.max_index(layers).saturating_sub(steps.into())].track)
    }

    /// Index of the highest allowed layer. `layers` must not be empty.
    fn max_index(self, layers: &[Layer]) -> usize {
        let last = layers.len() - 1;
        match self {
            MaxLayer::Unlimited => last,
            MaxLayer::Height(height) => layers.iter().position(|l| l.height >= height).unwrap_or(last),
            MaxLayer::Track(track) => layers.iter().position(|l| l.track == track).unwrap_or(last),
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct Probe {
    /// Throughput in bit/s that the probe must reach.
    rate: u64,
    started_at: u64,
}

/// Selects the simulcast layer for one subscriber.
#[derive(Clone, Copy, Debug)]
pub struct LayerSelector {
    target: Option<u8>,
    /// How long after `started` to wait for the first feedback. `None` once it has arrived: every upgrade then needs a
    /// probe.
    feedback_timeout: Option<u64>,
    started: u64,
    /// Time of the last overuse or layer switch.
    stable_since: u64,
    /// How long after `stable_since` the next probe starts.
    probe_interval: u64,
    switched_at: u64,
    /// Overuse before this time is attributed to the previous layer or probe.
    settled_at: u64,
    /// Whether the last switch was an upgrade.
    upgraded: bool,
    probe: Option<Probe>,
}

impl LayerSelector {
    /// Starts at the lowest layer. `has_twcc` says whether the subscriber negotiated TWCC feedback.
    pub fn new(has_twcc: bool) -> LayerSelector {
        LayerSelector {
            target: None,
            feedback_timeout: Some(if has_twcc {
                FEEDBACK_TIMEOUT_MS
            } else {
                PROBE_INTERVAL_MIN_MS
            }),
            started: 0,
            stable_since: 0,
            probe_interval: PROBE_INTERVAL_MIN_MS,
            switched_at: 0,
            settled_at: 0,
            upgraded: false,
            probe: None,
        }
    }

    /// Returns the track that the subscriber should receive, and starts a probe if one is due. `layers` must be sorted.
    /// `None` until there has been a layer.
    pub fn select(&mut self, layers: &[Layer], cap: MaxLayer, now: u64) -> Option<u8> {
        if layers.is_empty() {
            return self.target;
        }
        let max_index = cap.max_index(layers);
        let Some(at) = self.target_index(layers) else {
            // The subscriber just joined, or its layer became inactive.
            if self.target.is_none() {
                self.started = now;
            }
            self.switch_to(layers[0].track, now);
            return self.target;
        };
        let no_feedback = self.feedback_timeout.is_some_and(|after| now >= self.started + after);
        if at > max_index || (no_feedback && at < max_index) {
            self.switch_to(layers[max_index].track, now);
        } else if at == max_index {
            self.probe = None;
        } else if self.probe.is_none()
            && self.feedback_timeout.is_none()
            && now >= self.stable_since + self.probe_interval
        {
            let rate = layers[at + 1].rate;
            self.probe = (rate > 0).then_some(Probe { rate, started_at: now });
        }
        self.target
    }

    /// Applies a bandwidth estimate. `layers` must be sorted.
    pub fn on_estimate(&mut self, estimate: Estimate, layers: &[Layer], now: u64) {
        if self.feedback_timeout.take().is_some() {
            self.stable_since = now;
        }
        let Some(at) = self.target_index(layers) else { return };
        if estimate.overuse {
            self.on_overuse(estimate.rate, layers, at, now);
            return;
        }
        let Some(Probe { rate, started_at }) = self.probe else {
            return;
        };
        if estimate.rate >= rate {
            if let Some(next) = layers.get(at + 1) {
                self.switch_to(next.track, now);
                self.upgraded = true;
            }
        } else if now >= started_at + PROBE_TIMEOUT_MS {
            self.fail_probe(now);
        }
    }

    /// Records that the switch to the target layer took effect, which restarts the settling time.
    pub fn on_switched(&mut self, now: u64) {
        self.settled_at = now + SETTLE_MS;
    }

    fn on_overuse(&mut self, rate: u64, layers: &[Layer], at: usize, now: u64) {
        if self.probe.is_some() {
            self.fail_probe(now);
            return;
        }
        self.stable_since = now;
        if now < self.settled_at || at == 0 {
            return;
        }
        if self.upgraded && now < self.switched_at + UPGRADE_TRIAL_MS {
            self.probe_interval = (self.probe_interval * 2).min(PROBE_INTERVAL_MAX_MS);
        }
        // Leave an eighth of the measured throughput free, so that the queue drains.
        let budget = rate - rate / 8;
        let fits = layers[..at].iter().rposition(|layer| layer.rate <= budget).unwrap_or(0);
        self.switch_to(layers[fits].track, now);
    }

    fn fail_probe(&mut self, now: u64) {
        (self.probe, self.stable_since, self.settled_at) = (None, now, now + SETTLE_MS);
        self.probe_interval = (self.probe_interval * 2).min(PROBE_INTERVAL_MAX_MS);
    }

    fn target_index(&self, layers: &[Layer]) -> Option<usize> {
        layers.iter().position(|layer| Some(layer.track) == self.target)
    }

    fn switch_to(&mut self, track: u8, now: u64) {
        // A lasting upgrade resets the probe backoff.
        if self.upgraded && now >= self.switched_at + UPGRADE_TRIAL_MS {
            self.probe_interval = PROBE_INTERVAL_MIN_MS;
        }
        (self.target, self.switched_at, self.stable_since, self.settled_at) = (Some(track), now, now, now + SETTLE_MS);
        (self.upgraded, self.probe) = (false, None);
    }

    /// While a probe runs, the bitrate (bit/s) to send at. The caller makes up the difference with padding.
    pub fn probe_bitrate(&self) -> Option<u64> {
        // Send an eighth above the target, because frame sizes vary.
        self.probe.map(|probe| probe.rate + probe.rate / 8)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;
    use alloc::vec::Vec;
    use proptest::prelude::*;

    fn three_layers() -> Vec<Layer> {
        let layer = |track, rate, height| Layer {
            track,
            rate,
            height,
            last_packet_at: 0,
        };
        vec![layer(4, 150_000, 180), layer(2, 500_000, 360), layer(3, 1_500_000, 720)]
    }

    /// Simulates a subscriber on a link whose capacity at time t is `bits(t)`. Returns each layer switch as (ms,
    /// track).
    fn simulate(bits: impl Fn(u64) -> u64, cap: MaxLayer, until: u64) -> Vec<(u64, u8)> {
        let (mut selector, layers, mut switches) = (LayerSelector::new(true), three_layers(), Vec::<(u64, u8)>::new());
        for now in (0..until).step_by(250) {
            let Some(selected) = selector.select(&layers, cap, now) else {
                continue;
            };
            if switches.last().is_none_or(|(_, last)| *last != selected) {
                switches.push((now, selected));
            }
            let own = layers.iter().find(|l| l.track == selected).map_or(0, |l| l.rate);
            let sent = selector.probe_bitrate().unwrap_or(0).max(own);
            let estimate = Estimate {
                rate: sent.min(bits(now)),
                overuse: sent > bits(now),
            };
            selector.on_estimate(estimate, &layers, now);
        }
        switches
    }

    #[track_caller]
    fn check(bits: u64, cap: MaxLayer, expect: &[u8]) {
        let switches: Vec<u8> = simulate(|_| bits, cap, 30_000)
            .iter()
            .map(|(_, track)| *track)
            .collect();
        assert_eq!(switches, expect, "{bits} {cap:?}");
    }

    #[test]
    fn upgrades_to_the_highest_layer_that_fits() {
        check(5_000_000, MaxLayer::Unlimited, &[4, 2, 3]);
        check(1_000_000, MaxLayer::Unlimited, &[4, 2]);
        check(400_000, MaxLayer::Unlimited, &[4]);
        check(50_000, MaxLayer::Unlimited, &[4]);
    }

    #[test]
    fn respects_the_subscribers_cap() {
        check(5_000_000, MaxLayer::Height(180), &[4]);
        check(5_000_000, MaxLayer::Height(181), &[4, 2]);
        check(5_000_000, MaxLayer::Height(2_160), &[4, 2, 3]);
        check(5_000_000, MaxLayer::Track(2), &[4, 2]);
        check(400_000, MaxLayer::Track(3), &[4]);
    }

    #[test]
    fn shedding_lowers_the_cap() {
        for (cap, steps, expect) in [
            (MaxLayer::Unlimited, 0, MaxLayer::Unlimited),
            (MaxLayer::Unlimited, 1, MaxLayer::Track(2)),
            (MaxLayer::Height(300), 1, MaxLayer::Track(4)),
            (MaxLayer::Unlimited, 3, MaxLayer::Track(4)),
        ] {
            assert_eq!(cap.lowered(steps, &three_layers()), expect, "{cap:?} less {steps}");
        }
        assert_eq!(MaxLayer::Unlimited.lowered(1, &[]), MaxLayer::Unlimited);
    }

    #[test]
    fn reaches_the_top_layer_within_seconds() {
        let switches = simulate(|_| 5_000_000, MaxLayer::Unlimited, 10_000);
        assert!(switches[2].0 <= 3_000, "{switches:?}");
    }

    #[test]
    fn downgrades_on_congestion_and_recovers() {
        let switches = simulate(
            |now| {
                if (10_000..20_000).contains(&now) {
                    700_000
                } else {
                    5_000_000
                }
            },
            MaxLayer::Unlimited,
            60_000,
        );
        let tracks: Vec<u8> = switches.iter().map(|(_, track)| *track).collect();
        assert_eq!(tracks, [4, 2, 3, 2, 3], "{switches:?}");
        assert!(switches[3].0 <= 10_500, "immediate downgrade: {switches:?}");
        assert!(
            (20_000..40_000).contains(&switches[4].0),
            "upgrade after recovery: {switches:?}"
        );
    }

    #[test]
    fn failed_probes_back_off() {
        let (mut selector, layers, mut tries, mut probe) = (LayerSelector::new(true), three_layers(), 0, false);
        for now in (0..600_000).step_by(100) {
            selector.select(&layers, MaxLayer::Unlimited, now);
            tries += u64::from(selector.probe_bitrate().is_some() && !probe);
            probe = selector.probe_bitrate().is_some();
            let estimate = Estimate {
                rate: 160_000,
                overuse: probe,
            };
            selector.on_estimate(estimate, &layers, now);
        }
        assert!((10..20).contains(&tries), "{tries} in ten minutes");
    }

    #[test]
    fn subscriber_without_feedback_gets_its_cap() {
        for (has_twcc, after) in [(false, PROBE_INTERVAL_MIN_MS), (true, FEEDBACK_TIMEOUT_MS)] {
            let (mut selector, layers) = (LayerSelector::new(has_twcc), three_layers());
            // The stream starts late. The feedback timeout counts from its start.
            for (now, cap, expect) in [
                (60_000, MaxLayer::Unlimited, 4),
                (59_999 + after, MaxLayer::Unlimited, 4),
                (60_000 + after, MaxLayer::Unlimited, 3),
                (60_001 + after, MaxLayer::Height(300), 2),
            ] {
                assert_eq!(selector.select(&layers, cap, now), Some(expect), "at {now}");
            }
            assert_eq!(selector.probe_bitrate(), None);
        }
    }

    #[test]
    fn sorts_layers_and_drops_inactive_ones() {
        let mut layers = three_layers();
        layers.reverse();
        sort(&mut layers);
        assert_eq!(layers, three_layers());
        // With a height missing, layers sort by bitrate.
        layers[0].height = 0;
        layers[0].rate = 9_000_000;
        sort(&mut layers);
        assert_eq!(layers.iter().map(|l| l.track).collect::<Vec<_>>(), [2, 3, 4]);
        // The publisher's uplink is congested and its highest layer has stopped.
        (
            layers[0].last_packet_at,
            layers[1].last_packet_at,
            layers[2].last_packet_at,
        ) = (5_000, 3_000, 4_000);
        sort(&mut layers);
        assert_eq!(layers.iter().map(|l| l.track).collect::<Vec<_>>(), [2, 4]);
        // A subscriber leaves an inactive layer immediately.
        let mut selector = LayerSelector::new(true);
        selector.select(&three_layers()[2..], MaxLayer::Unlimited, 0);
        assert_eq!(selector.select(&layers, MaxLayer::Unlimited, 1), Some(2));
    }

    #[test]
    fn measures_bitrate() {
        let mut meter = BitrateMeter::default();
        for frame in 0..120 {
            meter.packet(1_000, 10_000 + frame * 33);
        }
        assert!((230_000..250_000).contains(&meter.rate()), "{}", meter.rate());
    }

    #[test]
    fn a_pause_does_not_lower_the_bitrate() {
        let mut meter = BitrateMeter::default();
        for frame in 0..120 {
            meter.packet(1_000, frame * 33);
        }
        for frame in 0..120 {
            meter.packet(1_000, 60_000 + frame * 33);
            assert!(
                (230_000..250_000).contains(&meter.rate()),
                "{} at frame {frame}",
                meter.rate()
            );
        }
    }

    proptest! {
        /// For any estimates, the target is an existing layer within the cap.
        #[test]
        fn target_is_a_layer_within_the_cap(estimates in proptest::collection::vec((0u64..3_000_000, any::<bool>(), 0u16..900), 1..200)) {
            let (mut selector, layers) = (LayerSelector::new(true), three_layers());
            for (i, (rate, overuse, height)) in estimates.into_iter().enumerate() {
                let now = i as u64 * 300;
                let selected = selector.select(&layers, MaxLayer::Height(height), now);
                let at = layers.iter().position(|l| Some(l.track) == selected);
                prop_assert!(at.is_some_and(|at| at <= MaxLayer::Height(height).max_index(&layers)));
                selector.on_estimate(Estimate { rate, overuse }, &layers, now);
            }
        }
    }
}
