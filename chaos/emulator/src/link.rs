//! One direction of an emulated network: decides whether and when each datagram is delivered.
//!
//! ```text
//!   bottleneck queue (rate, tail drop) --> loss --> delay + jitter (order kept) --> reordering, duplication
//! ```
//!
//! Every datagram draws the same random numbers in the same order, even if it is dropped. Changing one parameter
//! therefore does not change the other random decisions.

use rand_xoshiro::{
    SplitMix64,
    rand_core::{Rng as _, SeedableRng as _},
};
use std::time::Duration;

const MILLION: u64 = 1_000_000;
const NANOS: u128 = 1_000_000_000;

/// The impairments of a link. The default is a perfect link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkProfile {
    /// Probability of independent loss, in parts per million.
    pub loss_ppm: u32,
    /// Burst loss, in addition to independent loss.
    pub burst: Option<Burst>,
    /// One-way delay.
    pub delay: Duration,
    /// Upper bound of an extra, uniformly distributed delay. It does not reorder datagrams.
    pub jitter: Duration,
    /// Probability that a datagram is delayed by `reorder_by`, so that later ones overtake it.
    pub reorder_ppm: u32,
    /// Extra delay of a reordered datagram.
    pub reorder_by: Duration,
    /// Probability that a datagram is delivered twice.
    pub duplicate_ppm: u32,
    /// A bandwidth limit.
    pub rate: Option<Rate>,
}

/// The Gilbert-Elliott model of burst loss, with no loss in the good state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Burst {
    /// Probability per datagram of entering the bad state.
    pub enter_ppm: u32,
    /// Probability per datagram of leaving it.
    pub leave_ppm: u32,
    /// Probability of loss in the bad state.
    pub loss_ppm: u32,
}

/// A bottleneck with a tail-drop queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rate {
    /// Bandwidth. 0 drops everything.
    pub bits_per_s: u64,
    /// Queue capacity.
    pub queue_bytes: u64,
}

/// Why a datagram was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LossCause {
    /// The bottleneck's queue was full.
    Queue,
    /// Independent loss.
    Random,
    /// Burst loss.
    Burst,
}

/// The link's decision for one datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// It is dropped.
    Lost(LossCause),
    /// It is delivered.
    Delivered {
        /// Delivery time, on the clock passed to [`Link::offer`].
        at: Duration,
        /// Whether it is delivered twice.
        twice: bool,
    },
}

/// Datagram counters of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkStats {
    /// Offered to the link.
    pub offered: u64,
    /// Dropped for any reason.
    pub lost: u64,
    /// Delivered twice.
    pub duplicated: u64,
    /// Delayed for reordering.
    pub reordered: u64,
}

/// The random decisions of one link. A seed gives the same sequence on every machine.
#[derive(Clone, Debug)]
struct LinkRng(SplitMix64);

impl LinkRng {
    /// A number in `0..n`, or 0 if `n` is 0.
    fn below(&mut self, n: u64) -> u64 {
        ((u128::from(self.0.next_u64()) * u128::from(n)) >> 64) as u64
    }

    fn happens(&mut self, ppm: u32) -> bool {
        self.below(MILLION) < u64::from(ppm)
    }
}

/// One direction of a network path.
#[derive(Clone, Debug)]
pub struct Link {
    profile: LinkProfile,
    rng: LinkRng,
    in_bad_state: bool,
    /// When the bottleneck will have drained its queue.
    idle_at: Duration,
    /// Delivery time of the latest in-order datagram.
    last_delivery: Duration,
    counts: LinkStats,
}

impl Link {
    /// Creates a link whose random decisions follow from `seed`.
    #[must_use]
    pub fn new(profile: LinkProfile, seed: u64) -> Link {
        Link {
            profile,
            rng: LinkRng(SplitMix64::seed_from_u64(seed)),
            in_bad_state: false,
            idle_at: Duration::ZERO,
            last_delivery: Duration::ZERO,
            counts: LinkStats::default(),
        }
    }

    /// The counters so far.
    #[must_use]
    pub fn counts(&self) -> LinkStats {
        self.counts
    }

    /// Changes the impairments for subsequent datagrams.
    pub fn change(&mut self, profile: LinkProfile) {
        self.profile = profile;
    }

    /// Decides the delivery of a datagram of size `bytes` sent at `now`. `now` must not decrease between calls.
    pub fn offer(&mut self, now: Duration, bytes: usize) -> Delivery {
        let LinkProfile {
            loss_ppm,
            burst,
            delay,
            jitter,
            reorder_ppm,
            reorder_by,
            duplicate_ppm,
            rate,
        } = self.profile;
        let random_loss = self.rng.happens(loss_ppm);
        let in_burst = self.burst(burst);
        let wait = Duration::from_nanos(self.rng.below(jitter.as_nanos() as u64 + 1));
        let reordered = self.rng.happens(reorder_ppm);
        let twice = self.rng.happens(duplicate_ppm);
        self.counts.offered += 1;
        // Loss happens after the bottleneck, so lost datagrams consume bandwidth too.
        let Some(sent) = self.bottleneck(rate, now, bytes) else {
            return self.lose(LossCause::Queue);
        };
        if random_loss {
            return self.lose(LossCause::Random);
        }
        if in_burst {
            return self.lose(LossCause::Burst);
        }
        let in_order = (sent + delay + wait).max(self.last_delivery);
        self.last_delivery = in_order;
        self.counts.duplicated += u64::from(twice);
        self.counts.reordered += u64::from(reordered);
        let at = if reordered { in_order + reorder_by } else { in_order };
        Delivery::Delivered { at, twice }
    }

    fn lose(&mut self, cause: LossCause) -> Delivery {
        self.counts.lost += 1;
        Delivery::Lost(cause)
    }

    fn burst(&mut self, burst: Option<Burst>) -> bool {
        let Burst {
            enter_ppm,
            leave_ppm,
            loss_ppm,
        } = burst.unwrap_or(Burst {
            enter_ppm: 0,
            leave_ppm: MILLION as u32,
            loss_ppm: 0,
        });
        let switches = self.rng.happens(if self.in_bad_state { leave_ppm } else { enter_ppm });
        self.in_bad_state ^= switches;
        self.rng.happens(loss_ppm) && self.in_bad_state
    }

    /// When the datagram leaves the bottleneck, or `None` if the queue is full.
    fn bottleneck(&mut self, rate: Option<Rate>, now: Duration, bytes: usize) -> Option<Duration> {
        let Some(Rate {
            bits_per_s,
            queue_bytes,
        }) = rate
        else {
            return Some(now);
        };
        if bits_per_s == 0 {
            return None;
        }
        let queue_delay = self.idle_at.saturating_sub(now);
        let queued = (queue_delay.as_nanos() * u128::from(bits_per_s)).div_ceil(8 * NANOS);
        // An idle bottleneck accepts a datagram of any size.
        if queued > 0 && queued + bytes as u128 > u128::from(queue_bytes) {
            return None;
        }
        let transmit_nanos = (bytes as u128 * 8 * NANOS).div_ceil(u128::from(bits_per_s));
        self.idle_at = self.idle_at.max(now) + Duration::from_nanos(transmit_nanos as u64);
        Some(self.idle_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const MS: Duration = Duration::from_millis(1);
    const PERFECT: LinkProfile = LinkProfile {
        loss_ppm: 0,
        burst: None,
        delay: Duration::ZERO,
        jitter: Duration::ZERO,
        reorder_ppm: 0,
        reorder_by: Duration::ZERO,
        duplicate_ppm: 0,
        rate: None,
    };

    /// Sends 1,000-byte datagrams at the times `at` and compares their delivery times, in ms. `None` is a loss.
    #[track_caller]
    fn check(profile: LinkProfile, at: &[u64], expect: &[Option<u64>]) {
        let mut link = Link::new(profile, 1);
        let seen: Vec<Option<u64>> = at
            .iter()
            .map(|ms| match link.offer(MS * *ms as u32, 1_000) {
                Delivery::Delivered { at, .. } => Some(at.as_millis() as u64),
                Delivery::Lost(_) => None,
            })
            .collect();
        assert_eq!(seen, expect, "{profile:?}");
        let lost = expect.iter().filter(|e| e.is_none()).count() as u64;
        assert_eq!((link.counts().offered, link.counts().lost), (at.len() as u64, lost));
    }

    #[test]
    fn each_impairment_has_its_effect() {
        check(PERFECT, &[0, 5, 5, 9], &[Some(0), Some(5), Some(5), Some(9)]);
        let delay = 40 * MS;
        check(LinkProfile { delay, ..PERFECT }, &[0, 5], &[Some(40), Some(45)]);
        let loss_ppm = 1_000_000;
        check(LinkProfile { loss_ppm, ..PERFECT }, &[0, 5], &[None, None]);
        // At 8 Mbit/s each takes 1 ms. The queue holds three, including the one being transmitted.
        let rate = Some(Rate {
            bits_per_s: 8_000_000,
            queue_bytes: 3_000,
        });
        let queue = LinkProfile { rate, ..PERFECT };
        check(queue, &[0, 0, 0, 0, 1], &[Some(1), Some(2), Some(3), None, Some(4)]);
        check(queue, &[0, 9], &[Some(1), Some(10)]);
        let blocked = Some(Rate {
            bits_per_s: 0,
            queue_bytes: 3_000,
        });
        check(
            LinkProfile {
                rate: blocked,
                ..PERFECT
            },
            &[0, 9],
            &[None, None],
        );
        let held = LinkProfile {
            reorder_ppm: 1_000_000,
            reorder_by: 7 * MS,
            ..PERFECT
        };
        check(held, &[0, 5], &[Some(7), Some(12)]);
    }

    #[test]
    fn a_datagram_that_is_larger_than_the_queue_goes_through_an_idle_bottleneck() {
        let rate = Some(Rate {
            bits_per_s: 8_000_000,
            queue_bytes: 10,
        });
        check(LinkProfile { rate, ..PERFECT }, &[0, 0, 1], &[Some(1), None, Some(2)]);
    }

    #[test]
    fn a_duplicate_is_delivered_twice() {
        let profile = LinkProfile {
            duplicate_ppm: 1_000_000,
            ..PERFECT
        };
        let delivery = Link::new(profile, 1).offer(MS, 1);
        assert_eq!(delivery, Delivery::Delivered { at: MS, twice: true });
    }

    #[test]
    fn burst_loss_is_correlated_and_has_the_configured_rate() {
        // The bad state covers 1 in 20 datagrams, in runs of 10, and loses half of them: 2.5% overall.
        let burst = Some(Burst {
            enter_ppm: 5_263,
            leave_ppm: 100_000,
            loss_ppm: 500_000,
        });
        let mut link = Link::new(LinkProfile { burst, ..PERFECT }, 7);
        let dropped: Vec<bool> = (0..400_000)
            .map(|n| matches!(link.offer(MS * n, 100), Delivery::Lost(LossCause::Burst)))
            .collect();
        let lost = dropped.iter().filter(|lost| **lost).count();
        assert!((9_000..11_000).contains(&lost), "{lost} of 400,000");
        // A loss follows a loss in 45% of cases, against 2.5% for independent loss.
        let pairs = dropped.windows(2).filter(|pair| pair[0] && pair[1]).count();
        assert!(pairs * 100 > lost * 35, "{pairs} neighbours of {lost}");
    }

    fn profile() -> impl Strategy<Value = LinkProfile> {
        let share = 0u32..=200_000;
        let burst =
            (share.clone(), 1u32..=1_000_000, share.clone()).prop_map(|(enter_ppm, leave_ppm, loss_ppm)| Burst {
                enter_ppm,
                leave_ppm,
                loss_ppm,
            });
        let rate = (1u64..=100_000_000, 0u64..=200_000).prop_map(|(bits_per_s, queue_bytes)| Rate {
            bits_per_s,
            queue_bytes,
        });
        let times = (0u64..200, 0u64..100, 0u64..100);
        (
            share.clone(),
            proptest::option::of(burst),
            times,
            share.clone(),
            share,
            proptest::option::of(rate),
        )
            .prop_map(
                |(loss_ppm, burst, (delay, jitter, by), reorder_ppm, duplicate_ppm, rate)| LinkProfile {
                    loss_ppm,
                    burst,
                    delay: MS * delay as u32,
                    jitter: MS * jitter as u32,
                    reorder_ppm,
                    reorder_by: MS * by as u32,
                    duplicate_ppm,
                    rate,
                },
            )
    }

    /// Send times and deliveries of datagrams given as (gap in ms, size).
    fn deliveries(profile: LinkProfile, seed: u64, datagrams: &[(u32, usize)]) -> Vec<(Duration, Delivery)> {
        let (mut link, mut now) = (Link::new(profile, seed), Duration::ZERO);
        let mut offer = |(pause, bytes): &(u32, usize)| {
            now += MS * *pause;
            (now, link.offer(now, *bytes))
        };
        datagrams.iter().map(&mut offer).collect()
    }

    proptest! {
        #[test]
        fn a_seed_determines_all_deliveries(
            profile in profile(),
            seed: u64,
            datagrams in proptest::collection::vec((0u32..20, 1usize..1_500), 1..200),
        ) {
            prop_assert_eq!(deliveries(profile, seed, &datagrams), deliveries(profile, seed, &datagrams));
        }

        #[test]
        fn delivery_is_never_early_and_in_order_without_reordering(
            profile in profile(),
            seed: u64,
            datagrams in proptest::collection::vec((0u32..20, 1usize..1_500), 1..200),
        ) {
            let mut last_delivery = Duration::ZERO;
            for (now, delivery) in deliveries(LinkProfile { reorder_ppm: 0, ..profile }, seed, &datagrams) {
                let Delivery::Delivered { at, .. } = delivery else { continue };
                prop_assert!(at >= now + profile.delay && at >= last_delivery);
                last_delivery = at;
            }
        }

        #[test]
        fn changing_one_impairment_keeps_the_other_decisions(
            profile in profile(),
            seed: u64,
            datagrams in proptest::collection::vec((0u32..20, 1usize..1_500), 1..200),
        ) {
            let profile = LinkProfile { rate: None, ..profile };
            let slower = LinkProfile { delay: profile.delay + MS, duplicate_ppm: 1_000_000, ..profile };
            let both = deliveries(profile, seed, &datagrams).into_iter().zip(deliveries(slower, seed, &datagrams));
            for ((_, plain), (_, slow)) in both {
                match (plain, slow) {
                    (Delivery::Lost(cause), Delivery::Lost(other)) => prop_assert_eq!(cause, other),
                    (Delivery::Delivered { at, .. }, Delivery::Delivered { at: later, twice }) => {
                        prop_assert_eq!((at + MS, true), (later, twice));
                    }
                    _ => prop_assert!(false, "{:?} and {:?}", plain, slow),
                }
            }
        }

        #[test]
        fn a_bottleneck_carries_no_more_than_its_rate(
            seed: u64,
            bits_per_s in 100_000u64..10_000_000,
            queue_bytes in 0u64..50_000,
            datagrams in proptest::collection::vec((0u32..5, 1usize..1_500), 1..200),
        ) {
            let rate = Some(Rate { bits_per_s, queue_bytes });
            let seen = deliveries(LinkProfile { rate, ..PERFECT }, seed, &datagrams);
            let (mut bits, mut last) = (0u128, Duration::ZERO);
            for ((now, delivery), (_, bytes)) in seen.iter().zip(&datagrams) {
                let Delivery::Delivered { at, .. } = delivery else { continue };
                bits += *bytes as u128 * 8;
                last = *at;
                // The delay is at most the time to transmit a full queue, or the datagram itself.
                let longest = (u128::from(queue_bytes).max(*bytes as u128) * 8 * NANOS).div_ceil(u128::from(bits_per_s));
                prop_assert!((*at - *now).as_nanos() <= longest + datagrams.len() as u128);
            }
            prop_assert!(bits * NANOS <= last.as_nanos() * u128::from(bits_per_s));
        }
    }
}
