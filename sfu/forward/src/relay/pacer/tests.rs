//! Narrow, lossy and cut trunks in the simulation.

use super::simulation::{Second, simulate};
use alloc::vec::Vec;
use core::time::Duration;
use emulator::{LinkProfile, Rate};

const THREE_LAYERS: &[u64] = &[150, 500, 1_200];
const WIDE_KBPS: u64 = 100_000;
const ONE_WAY_MS: u64 = 75;
/// The seconds of a clean link before an impairment.
const BEFORE_S: usize = 6;

/// A link with a round trip of 150 ms and a queue of 200 ms.
fn link(kbps: u64, loss_percent: u32) -> LinkProfile {
    LinkProfile {
        loss_ppm: loss_percent * 10_000,
        delay: Duration::from_millis(ONE_WAY_MS),
        rate: Some(Rate {
            bits_per_s: kbps * 1_000,
            queue_bytes: kbps * 200 / 8,
        }),
        ..LinkProfile::default()
    }
}

/// The seconds of the impairment, and the 40 after it.
struct Outcome {
    during: Vec<Second>,
    after: Vec<Second>,
}

impl Outcome {
    fn of(streams: usize, layers_kbps: &[u64], seed: u64, impaired: LinkProfile, seconds: usize) -> Outcome {
        let clean = link(WIDE_KBPS, 0);
        let profiles = [[clean].repeat(BEFORE_S), [impaired].repeat(seconds), [clean].repeat(40)].concat();
        let mut during = simulate(streams, layers_kbps, seed, &profiles).split_off(BEFORE_S);
        let after = during.split_off(seconds);
        Outcome { during, after }
    }

    /// The mean from the third second on.
    fn offered_kbps(&self) -> u64 {
        let settled = &self.during[3..];
        settled.iter().map(|second| second.offered_kbps).sum::<u64>() / settled.len() as u64
    }

    fn frozen_percent(&self) -> u64 {
        let frozen_ms: u64 = self.during.iter().map(|second| second.frozen_ms).sum();
        frozen_ms / (10 * self.during.len() * self.during[0].allowed.len()) as u64
    }

    /// The median round trip, relative to a clean link.
    fn round_trip_percent(&self) -> u64 {
        let mut transits: Vec<u64> = self
            .during
            .iter()
            .flat_map(|second| second.transits_ms.clone())
            .collect();
        transits.sort_unstable();
        transits[transits.len() / 2].saturating_add(ONE_WAY_MS) * 100 / (2 * ONE_WAY_MS)
    }

    /// The seconds after the impairment until every stream has all `layers` and no freeze.
    fn recovery_s(&self, layers: usize) -> usize {
        let is_impaired = |second: &Second| second.frozen_ms > 0 || second.allowed.iter().any(|n| *n < layers);
        self.after.iter().rposition(is_impaired).map_or(0, |last| last + 1)
    }

    fn summary(&self) -> std::string::String {
        let (offered, frozen, round_trip) = (self.offered_kbps(), self.frozen_percent(), self.round_trip_percent());
        std::format!("offered {offered} kbit/s, frozen {frozen}%, round trip {round_trip}%")
    }
}

#[test]
fn a_narrow_trunk_gets_the_layers_that_fit() {
    for (streams, kbps) in [(1, 400), (1, 1_200), (1, 1_500), (4, 2_000), (4, 4_500), (12, 12_000)] {
        for seed in 0..3 {
            let outcome = Outcome::of(streams, THREE_LAYERS, seed, link(kbps, 0), 30);
            let case = std::format!("{streams} streams, {kbps} kbit/s, seed {seed}: {}", outcome.summary());
            assert!(outcome.offered_kbps() <= kbps, "{case}");
            assert!(outcome.frozen_percent() <= 15, "{case}");
            assert!(outcome.round_trip_percent() <= 150, "{case}");
            assert!(outcome.recovery_s(3) <= 30, "{case}");
        }
    }
}

#[test]
fn a_single_layer_that_does_not_fit_is_withheld_until_it_does() {
    for seed in 0..3 {
        let outcome = Outcome::of(1, &[2_500], seed, link(1_200, 0), 15);
        assert!(outcome.during[3..].iter().all(|second| second.allowed == [0]));
        assert!(outcome.offered_kbps() <= 400, "{}", outcome.summary());
        assert!(outcome.recovery_s(1) <= 8, "seed {seed}");
    }
}

#[test]
fn random_loss_takes_no_layer_away() {
    for loss_percent in [1, 5, 10] {
        let outcome = Outcome::of(2, THREE_LAYERS, 1, link(WIDE_KBPS, loss_percent), 30);
        assert!(outcome.during.iter().all(|second| second.allowed == [3, 3]));
        assert!(outcome.frozen_percent() <= 5, "{}", outcome.summary());
    }
}

#[test]
fn video_returns_after_a_cut_without_flooding_the_link() {
    for (seed, seconds) in [(0, 1), (1, 4), (2, 12)] {
        let outcome = Outcome::of(1, THREE_LAYERS, seed, link(WIDE_KBPS, 100), seconds);
        let peak_kbps = outcome.after.iter().map(|second| second.offered_kbps).max();
        assert!(outcome.recovery_s(3) <= 3, "{seconds} s");
        assert!(peak_kbps < Some(3_500), "{peak_kbps:?}");
    }
}
