//! The controller's targets, each over several seeds. They include the bounds of G30.
//!
//! The links carry at least 400 kbit/s, with a round trip of 50 ms and a queue of 60 kB. The bounds apply from 3 s
//! after the viewer joins or the link narrows, or from 6 s with a queue of 8 kB or 1 MB.
//!
//! - A viewer with TWCC and RTX is sent at most 1.15 times the link's rate in each second. For 90% of the time, the
//!   link's queue delays audio and bids by at most 50 ms.
//! - A viewer with only receiver reports is sent at most 1.15 times the rate on average, as checked at 1 Mbit/s. Its
//!   link can be congested for seconds at a time.
//! - A viewer without feedback is not limited. During an outage, the last rate continues.

use super::{Conditions, Sample, Setup, simulate};
use crate::congestion::controller::{CongestionController, PacketKind};
use crate::congestion::ladder::{Ladder, Quality};
use crate::congestion::simulcast::{Layer, MaxLayer};
use crate::congestion::twcc::TwccFeedback;
use alloc::vec::Vec;
use proptest::prelude::*;

const SEEDS: u64 = 18;
const ONE_LAYER: Setup = Setup {
    layers_kbps: &[2_500],
    keyframe_weight: 5,
    has_temporal_layers: false,
    has_twcc: true,
    cap: MaxLayer::Unlimited,
    is_dishonest: false,
};
const THREE_LAYERS: Setup = Setup {
    layers_kbps: &[150, 500, 1_200],
    ..ONE_LAYER
};

fn link(kbps: i64) -> Conditions {
    Conditions {
        kbps,
        queue_bytes: 60_000,
        one_way_ms: 25,
        ..Conditions::default()
    }
}

fn top(setup: Setup) -> Quality {
    Quality::Full(setup.layers_kbps.len() as u8 - 1)
}

fn mean(samples: &[Sample], value: impl Fn(&Sample) -> i64) -> i64 {
    samples.iter().map(value).sum::<i64>() / samples.len() as i64
}

fn sent_kbps(samples: &[Sample]) -> i64 {
    mean(samples, |sample| sample.sent_bytes * 8)
}

fn percent(samples: &[Sample], is_counted: impl Fn(&Sample) -> bool) -> i64 {
    mean(samples, |sample| 100 * i64::from(is_counted(sample)))
}

/// One 40 s simulation for each seed.
struct Runs(Vec<Vec<Sample>>);

impl Runs {
    fn new(setup: Setup, conditions: impl Fn(i64) -> Conditions) -> Runs {
        std::eprintln!("{:?} on {:?}", setup.layers_kbps, conditions(12_000));
        Runs(
            (0..SEEDS)
                .map(|seed| simulate(setup, seed, 40_000, &conditions))
                .collect(),
        )
    }

    #[track_caller]
    fn at_most(&self, limit: i64, name: &str, measure: impl Fn(&[Sample]) -> i64) {
        let values: Vec<_> = self.0.iter().map(|samples| measure(samples)).collect();
        std::eprintln!("  {name}: {values:?}");
        assert!(
            values.iter().all(|value| *value <= limit),
            "{name} by seed: {values:?}, over {limit}"
        );
    }

    #[track_caller]
    fn stays_at(&self, quality: Quality, from_ms: usize) {
        self.at_most(0, "ms at another quality", |run| {
            run[from_ms..].iter().filter(|s| s.quality != quality).count() as i64
        });
    }

    #[track_caller]
    fn spares_the_link(&self, kbps: i64, from_ms: usize) {
        self.at_most(115, "% of the link in the busiest second", |run| {
            run[from_ms..].chunks(1_000).map(sent_kbps).max().unwrap() * 100 / kbps
        });
        // The round trip of an idle link is 50 ms.
        self.at_most(50, "ms of queue at the 90th percentile", |run| {
            let mut waits: Vec<_> = run[from_ms..].iter().map(|sample| sample.queue_ms).collect();
            let rank = waits.len() * 9 / 10;
            *waits.select_nth_unstable(rank).1
        });
        self.at_most(20, "audio packets harmed in 1,000", |run| {
            mean(&run[from_ms..], |s| 20_000 * i64::from(s.is_audio_harmed))
        });
    }
}

#[test]
fn a_narrow_link_gets_what_fits_and_keeps_a_short_queue() {
    let temporal = Setup {
        has_temporal_layers: true,
        ..ONE_LAYER
    };
    for (setup, kbps, quality) in [
        (ONE_LAYER, 3_200, Quality::Full(0)),
        (ONE_LAYER, 2_000, Quality::Paused),
        (ONE_LAYER, 400, Quality::Paused),
        (temporal, 2_000, Quality::BaseFrames),
        (THREE_LAYERS, 1_000, Quality::Full(1)),
        (THREE_LAYERS, 400, Quality::Full(0)),
    ] {
        for narrow_from_ms in [0, 10_000] {
            let runs = Runs::new(setup, |ms| link(if ms < narrow_from_ms as i64 { 8_000 } else { kbps }));
            runs.spares_the_link(kbps, narrow_from_ms + 3_000);
            runs.stays_at(quality, narrow_from_ms + 8_000);
            if quality != Quality::Paused {
                runs.at_most(1, "% frozen", |run| {
                    percent(&run[narrow_from_ms + 5_000..], |s| s.is_frozen)
                });
            }
        }
    }
}

#[test]
fn shallow_and_deep_queues_are_not_flooded() {
    for queue_bytes in [8_000, 1_000_000] {
        for setup in [ONE_LAYER, THREE_LAYERS] {
            let runs = Runs::new(setup, |ms| {
                if ms < 10_000 {
                    link(8_000)
                } else {
                    Conditions {
                        queue_bytes,
                        ..link(1_000)
                    }
                }
            });
            runs.spares_the_link(1_000, 16_000);
        }
    }
}

#[test]
fn the_top_layer_returns_within_eight_seconds() {
    for setup in [ONE_LAYER, THREE_LAYERS] {
        for kbps in [150, 400, 1_000] {
            let runs = Runs::new(setup, |ms| {
                link(if (5_000..28_000).contains(&ms) { kbps } else { 4_000 })
            });
            runs.at_most(8_000, "ms until the top layer plays", |run| {
                run[28_000..]
                    .iter()
                    .rposition(|s| s.quality != top(setup) || s.is_frozen)
                    .unwrap() as i64
            });
        }
    }
}

/// Conditions that are not congestion.
const DISTURBANCES: [fn(&mut Conditions, i64); 8] = [
    |link, _| link.loss_percent = 10,
    |link, _| link.jitter_ms = 50,
    |link, _| link.one_way_ms = 125,
    |link, _| {
        link.one_way_ms = 75;
        link.jitter_ms = 30;
        link.loss_percent = 10;
    },
    |link, ms| link.loss_percent = if (11_000..16_000).contains(&ms) { 100 } else { 0 },
    |link, ms| link.is_receiver_stalled = ms % 3_100 > 2_200 || ms % 170 > 60,
    |link, ms| link.is_sender_stalled = ms % 3_100 > 2_600,
    |link, ms| {
        link.is_sender_stalled = ms % 70 > 20;
        link.is_receiver_stalled = ms % 430 > 150;
    },
];

fn disturbed(setup: Setup, disturb: fn(&mut Conditions, i64), from_ms: i64) -> Runs {
    Runs::new(setup, |ms| {
        let mut conditions = link(5_000);
        if ms >= from_ms {
            disturb(&mut conditions, ms);
        }
        conditions
    })
}

#[test]
fn loss_jitter_delay_outages_and_stalls_do_not_lower_the_quality() {
    for disturb in DISTURBANCES {
        for setup in [
            ONE_LAYER,
            THREE_LAYERS,
            Setup {
                has_twcc: false,
                ..THREE_LAYERS
            },
        ] {
            disturbed(setup, disturb, 10_000).stays_at(top(setup), 5_000);
        }
    }
}

#[test]
fn a_join_does_not_replay_a_whole_gop_into_a_narrow_link() {
    for one_way_ms in [25, 150] {
        let runs = Runs::new(ONE_LAYER, |_| Conditions {
            one_way_ms,
            ..link(400)
        });
        runs.at_most(800, "kbit/s in the first 2 s", |run| sent_kbps(&run[..2_000]));
    }
}

#[test]
fn a_subscriber_that_joins_during_a_disturbance_reaches_the_top() {
    for disturb in DISTURBANCES {
        disturbed(ONE_LAYER, disturb, 0).stays_at(top(ONE_LAYER), 0);
        disturbed(THREE_LAYERS, disturb, 0).stays_at(top(THREE_LAYERS), 10_000);
    }
}

#[test]
fn random_loss_is_repaired() {
    for setup in [ONE_LAYER, THREE_LAYERS] {
        disturbed(setup, DISTURBANCES[0], 0).at_most(5, "% frozen", |run| percent(&run[3_000..], |s| s.is_frozen));
    }
}

#[test]
fn keyframes_larger_than_the_queue_are_paced() {
    let runs = Runs::new(
        Setup {
            keyframe_weight: 20,
            ..ONE_LAYER
        },
        |_| link(4_000),
    );
    runs.stays_at(Quality::Full(0), 0);
    runs.spares_the_link(4_000, 3_000);
    runs.at_most(1, "% frozen", |run| percent(&run[3_000..], |s| s.is_frozen));
}

#[test]
fn receiver_reports_limit_a_subscriber_without_twcc() {
    for setup in [ONE_LAYER, THREE_LAYERS] {
        let setup = Setup {
            has_twcc: false,
            ..setup
        };
        Runs::new(setup, |_| link(1_000)).at_most(1_150, "kbit/s", |run| sent_kbps(&run[3_000..]));
        Runs::new(setup, |ms| link(if ms < 8_000 { 400 } else { 5_000 })).stays_at(top(setup), 25_000);
    }
}

#[test]
fn dishonest_feedback_adds_at_most_half() {
    for seed in 0..SEEDS {
        let kbps = |is_dishonest| {
            sent_kbps(
                &simulate(
                    Setup {
                        is_dishonest,
                        ..ONE_LAYER
                    },
                    seed,
                    40_000,
                    |_| link(100_000),
                )[3_000..],
            )
        };
        let percent = kbps(true) * 100 / kbps(false);
        assert!((110..=150).contains(&percent), "seed {seed}: {percent}%");
    }
}

#[test]
fn a_calm_link_sends_little_feedback() {
    Runs::new(ONE_LAYER, |_| link(50_000)).at_most(5, "reports a second", |run| {
        mean(&run[5_000..], |s| 1_000 * i64::from(s.has_twcc_feedback))
    });
}

#[test]
fn respects_the_subscribers_cap() {
    for has_twcc in [true, false] {
        let setup = Setup {
            cap: MaxLayer::Track(1),
            has_twcc,
            ..THREE_LAYERS
        };
        Runs::new(setup, |_| link(5_000)).stays_at(Quality::Full(1), 4_000);
    }
}

fn layers() -> [Layer; 3] {
    [0, 1, 2].map(|track| Layer {
        track,
        rate: 250_000 << track,
        height: 180 << track,
        last_packet_at: 0,
    })
}

#[test]
fn a_silent_subscriber_gets_its_cap_and_leaves_an_inactive_layer() {
    let mut controller = CongestionController::default();
    controller.set_twcc(true);
    for (now_ms, active, height, expect) in [
        (60_000, 3, 720, 0),
        (64_999, 3, 720, 0),
        (65_000, 3, 2_160, 2),
        (65_001, 3, 181, 1),
        (65_002, 1, 720, 0),
    ] {
        controller.advance(now_ms * 1_000);
        let ladder = Ladder {
            layers: &layers()[..active],
            cap: MaxLayer::Height(height),
            base_percent: None,
        };
        assert_eq!(controller.allocate(&ladder), Some(Quality::Full(expect)), "at {now_ms}");
    }
}

proptest! {
    #[test]
    fn no_feedback_exceeds_the_cap_or_buys_unbounded_padding(
        steps in proptest::collection::vec(
            (prop_oneof![9 => -2_000i64..60_000, 1 => -8_000_000i64..8_000_000], 1usize..9),
            1..200,
        ),
    ) {
        let ladder = Ladder { layers: &layers(), cap: MaxLayer::Track(1), base_percent: Some(50) };
        let mut controller = CongestionController::default();
        controller.set_twcc(true);
        let mut arrived_us = 0;
        for ((gap_us, lose_every), tick) in steps.into_iter().zip(0..) {
            controller.advance(tick * 50_000);
            controller.set_backlog(gap_us.max(0));
            prop_assert_ne!(controller.allocate(&ladder), Some(Quality::Full(2)));
            let mut numbers = Vec::from_iter(controller.on_sent(PacketKind::Video, 100));
            while controller.wants_padding() {
                numbers.extend(controller.on_sent(PacketKind::Padding, 267));
            }
            prop_assert!(numbers.len() <= 20, "twice the capped layer's rate");
            for first in numbers {
                arrived_us += gap_us;
                let arrival = (usize::from(first) % lose_every > 0).then_some(arrived_us);
                controller.on_feedback(&TwccFeedback { first, arrivals: alloc::vec![arrival] });
            }
        }
    }
}
