//! The leader's bounded clock: estimates shard time between committed entries.
//!
//! All replicas must agree on which bids arrived before an auction's deadline. A wall clock can step or drift. A
//! leader's monotonic clock is lost with the leader, and keeps running while it is frozen, partitioned or deposed.
//! Either would consume bidding time that bidders could not use, or give extra time to some. So **consensus drives
//! time**: the shard's clock is a number in the replicated state, `top`, and only committed entries advance it. This
//! file computes the leader's *reading*, which becomes the timestamp of the next command or entry.
//!
//! ```text
//!                            <= hold_ms
//!            top             reading          real time
//!   ----------|-----------------|-----------------|------->  ms
//!   committed ^                 ^ bids get this   ^ the leader's
//!   by a quorum                   timestamp         unbounded clock
//! ```
//!
//! # Invariants
//! **It never runs fast.** Each step is at most the real time since the previous read, so the same holds for any sum of
//! steps.
//!
//! **It never goes back.** Steps within a leader epoch are non-negative. A new epoch starts at `base`, the value of
//! `top` once its marker entry is applied, which is at least every committed timestamp.
//!
//! **An outage consumes at most `hold_ms`.** The reading never leads the latest *applied* timestamp by more. A leader
//! without a quorum advances for `hold_ms` and then stalls. When the quorum returns the clock resumes from there, so
//! the remainder of the outage costs no bidding time.
//!
//! **A process freeze consumes at most `step_ms`.** One read advances the clock by at most that much. *Every* read must
//! take this bounded step, under one lock, whether it timestamps a bid or a batch. If only the proposer's reads were
//! bounded, the first bid after a one-second freeze would be timestamped a second late (`Plant::LookByProposer`).
//!
//! **At a bound, the clock re-anchors.** It discards the time that it may not count. The obvious formula, `min(base +
//! elapsed, top + hold_ms)`, keeps that time. Once `top` advances, it jumps by up to `hold_ms` per entry until it has
//! consumed the whole outage (`Plant::Clamp`).
//!
//! **A leader change consumes nothing.** For the first `grace_ms` of an epoch the clock stays at `base`, while edges
//! retry commands that got no response. Those commands execute at `base`, as if there had been no failover. Real time
//! counts from the *end* of the grace period, or the clock would jump when it ends (`Plant::ElapsedInGrace`).
//!
//! **Stalls are logged.** Discarded time is accumulated, and logged as a `Hold` once it exceeds `declare_ms` and the
//! clock advances again. It must be accumulated because a slow quorum loses a few milliseconds on every read, each
//! below the threshold (`Plant::HeldEach`). It counts only while a timer is pending or a command is in flight, as
//! reported by the caller.
//!
//! The remaining assumption is that one machine's monotonic clock is roughly right over the tens of milliseconds
//! between entries. `compare` checks that.
//!
//! This module reads no clock. Callers pass monotonic milliseconds from any origin, so tests run in virtual time.

use auction::{Hold, Stamp};

/// The bounds of the clock, all in milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Options {
    /// Maximum lead of the reading over the latest applied timestamp. Bounds the time that an outage consumes.
    pub hold_ms: u64,
    /// Maximum advance per read. Bounds the time that a process freeze consumes.
    pub step_ms: u64,
    /// How long a new leader epoch's clock stays at its base, so that edges can retry.
    pub grace_ms: u64,
    /// Maximum interval between entries while a timer is pending. Tick entries fill the gaps.
    pub beat_ms: u64,
    /// Replaces `beat_ms` while commits take longer than `slow_ms`, so that the reading rarely reaches `hold_ms`.
    pub slow_beat_ms: u64,
    /// Commit latency above which `slow_beat_ms` applies.
    pub slow_ms: u64,
    /// The proposer's poll interval while it has commands or timers.
    pub look_ms: u64,
    /// Accumulated stall time above which a stall is logged.
    pub declare_ms: u64,
    /// Window over which the stall ratio is measured.
    pub strain_ms: u64,
    /// Stall ratio above which leadership should move to another replica.
    pub strain_percent: u64,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            hold_ms: 200,
            step_ms: 50,
            grace_ms: 150,
            beat_ms: 100,
            slow_beat_ms: 50,
            slow_ms: 60,
            look_ms: 5,
            declare_ms: 50,
            strain_ms: 10_000,
            strain_percent: 5,
        }
    }
}

/// The bounded clock of one leader epoch. The module docs give its invariants.
#[derive(Clone, Debug)]
pub struct Clock {
    options: Options,
    base: Stamp,
    reading: Stamp,
    /// Monotonic time of the last read.
    last: u64,
    /// Monotonic time at which the grace period ends and the clock starts.
    stands_until: u64,
    /// Stall time that has not been declared yet.
    lost: u64,
    /// The reading at the most recent stall.
    stood: Stamp,
    /// Stalls to log in the next entry, at most `HOLDS_MAX`.
    holds: Vec<Hold>,
    /// Total stall time in this epoch, declared or not.
    held_total: u64,
    strain: Strain,
    #[cfg(test)]
    pub(crate) plant: Option<Plant>,
}

/// Tracks the share of time that the clock was stalled, in fixed windows.
#[derive(Clone, Copy, Debug)]
struct Strain {
    /// Monotonic start of the current window. `held` is the total stall time at that point.
    since: u64,
    held: u64,
    /// Whether the previous window exceeded the limit.
    over: bool,
}

impl Strain {
    fn look(&mut self, options: &Options, mono: u64, held: u64) {
        let length = mono.saturating_sub(self.since);
        if length >= options.strain_ms {
            self.over = (held - self.held) * 100 > length * options.strain_percent;
            (self.since, self.held) = (mono, held);
        }
    }
}

/// Maximum stalls queued for the next entry; any more are merged into the last. Tick entries keep the queue far shorter
/// in practice.
const HOLDS_MAX: usize = 64;

/// Injected bugs that the tests must catch.
#[cfg(test)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Plant {
    /// `min(base + elapsed, top + hold_ms)` instead of re-anchoring.
    Clamp,
    /// Reads at admission are not bounded by `step_ms`.
    LookByProposer,
    /// Real time counts from the start of the epoch instead of the end of the grace period.
    ElapsedInGrace,
    /// A stall is logged only if a single read loses more than `declare_ms`.
    HeldEach,
}

impl Clock {
    /// Starts an epoch's clock at `base`, at monotonic time `mono`. `lost_ms` is the real time since this replica
    /// received `base`, or `None` if no timer was pending.
    #[must_use]
    pub fn take(options: Options, base: Stamp, mono: u64, lost_ms: Option<u64>) -> Self {
        let lost = lost_ms.map_or(0, |ms| ms.saturating_add(options.grace_ms));
        #[cfg(feature = "sim")]
        let base = match () {
            () if crate::sim::planted(crate::sim::Plant::ClockFallsBack) => Stamp(base.0.saturating_sub(500)),
            () if crate::sim::planted(crate::sim::Plant::ClockJumps) => base.plus(500),
            () => base,
        };
        Self {
            options,
            base,
            reading: base,
            last: mono,
            stands_until: mono.saturating_add(options.grace_ms),
            lost,
            stood: base,
            holds: Vec::new(),
            held_total: lost,
            strain: Strain {
                since: mono.saturating_add(options.grace_ms),
                held: lost,
                over: false,
            },
            #[cfg(test)]
            plant: None,
        }
    }

    /// Advances the clock by one bounded step and returns it. `top` is the latest applied timestamp. `counts` is
    /// whether a stall matters now, because a timer is pending or a command is in flight.
    pub fn read(&mut self, mono: u64, top: Stamp, counts: bool) -> Stamp {
        self.look(mono, top, counts, self.options.step_ms)
    }

    fn look(&mut self, mono: u64, top: Stamp, counts: bool, step_ms: u64) -> Stamp {
        if mono < self.stands_until {
            return self.reading;
        }
        let passed = mono.saturating_sub(self.last.max(self.running_since()));
        #[cfg(test)]
        if self.plant == Some(Plant::Clamp) {
            let wish = self.base.plus(mono - self.stands_until);
            self.reading = self.reading.max(wish.min(top.plus(self.options.hold_ms)));
            return self.reading;
        }
        let ahead = top.plus(self.options.hold_ms).since(self.reading);
        #[cfg(feature = "sim")]
        let (ahead, step_ms) = match crate::sim::planted(crate::sim::Plant::ClockRunsFree) {
            true => (u64::MAX, u64::MAX),
            false => (ahead, step_ms),
        };
        let step = passed.min(step_ms).min(ahead);
        let lost = passed - step;
        if counts && lost > 0 {
            self.lose(lost);
        }
        self.reading = self.reading.plus(step);
        self.last = self.last.max(mono);
        self.strain.look(&self.options, mono, self.held_total);
        if self.lost > self.options.declare_ms && self.reading > self.stood {
            self.declare();
        }
        self.reading
    }

    fn running_since(&self) -> u64 {
        #[cfg(test)]
        if self.plant == Some(Plant::ElapsedInGrace) {
            return 0;
        }
        self.stands_until
    }

    fn lose(&mut self, lost: u64) {
        self.stood = self.reading;
        self.held_total += lost;
        #[cfg(test)]
        if self.plant == Some(Plant::HeldEach) && lost <= self.options.declare_ms {
            return;
        }
        self.lost += lost;
    }

    fn declare(&mut self) {
        let hold = Hold {
            stamp: self.stood,
            lost_ms: self.lost,
        };
        self.lost = 0;
        let full = self.holds.len() >= HOLDS_MAX;
        match self.holds.last_mut() {
            Some(last) if full => {
                last.stamp = hold.stamp;
                last.lost_ms += hold.lost_ms;
            }
            _ => self.holds.push(hold),
        }
    }

    /// Reads the clock for a command at admission. Identical to `read`, except under an injected bug.
    pub(crate) fn read_at_door(&mut self, mono: u64, top: Stamp, counts: bool) -> Stamp {
        #[cfg(test)]
        if self.plant == Some(Plant::LookByProposer) {
            return self.look(mono, top, counts, u64::MAX);
        }
        self.read(mono, top, counts)
    }

    /// Whether the epoch is still in its grace period.
    #[must_use]
    pub fn in_grace(&self, mono: u64) -> bool {
        mono < self.stands_until
    }

    /// Monotonic time at which the grace period ends.
    #[must_use]
    pub fn grace_ends(&self) -> u64 {
        self.stands_until
    }

    /// The shard time at which this epoch began.
    #[must_use]
    pub fn base(&self) -> Stamp {
        self.base
    }

    /// The last reading, without advancing the clock.
    #[must_use]
    pub fn last_reading(&self) -> Stamp {
        self.reading
    }

    /// Whether the stall ratio exceeded the limit in the last full `strain_ms` window. If so, leadership should move.
    #[must_use]
    pub fn is_strained(&self) -> bool {
        self.strain.over
    }

    /// Whether the last read was at `mono`.
    #[cfg(test)]
    pub(crate) fn looked_at(&self, mono: u64) -> bool {
        self.last == mono || self.in_grace(mono)
    }

    /// Takes the stalls to log in the next entry.
    pub fn take_holds(&mut self) -> Vec<Hold> {
        std::mem::take(&mut self.holds)
    }

    /// Subtracts `ms` of stall time that the previous epoch already counted. That epoch ended without advancing `top`,
    /// so both measure from the same instant. Only the totals change, because the log has not recorded that stall yet.
    pub fn counted_before(&mut self, ms: u64) {
        self.held_total = self.held_total.saturating_sub(ms);
        self.strain.held = self.held_total;
    }

    /// Total stall time in this epoch, including the failover and the grace period.
    #[must_use]
    pub fn held_total_ms(&self) -> u64 {
        self.held_total
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
    use super::*;
    use proptest::prelude::*;

    const O: Options = Options {
        hold_ms: 200,
        step_ms: 50,
        grace_ms: 150,
        beat_ms: 100,
        slow_beat_ms: 50,
        slow_ms: 60,
        look_ms: 5,
        declare_ms: 50,
        strain_ms: 10_000,
        strain_percent: 5,
    };

    /// Each row is one read: `(mono, top, expected reading)`.
    fn check(rows: &[(u64, u64, u64)]) -> Clock {
        let mut clock = Clock::take(O, Stamp(1000), 0, Some(0));
        for &(mono, top, reading) in rows {
            assert_eq!(
                clock.read(mono, Stamp(top), true),
                Stamp(reading),
                "at mono {mono}, top {top}"
            );
        }
        clock
    }

    #[test]
    fn stands_in_the_grace_and_runs_from_its_end() {
        check(&[
            (0, 1000, 1000),
            (149, 1000, 1000),
            (150, 1000, 1000),
            (151, 1000, 1001),
            (190, 1000, 1040),
        ]);
    }

    #[test]
    fn stands_where_the_majority_last_was_and_goes_on_without_a_jump() {
        let mut clock = check(&[
            (150, 1000, 1000),
            (200, 1000, 1050),
            (250, 1000, 1100),
            (300, 1000, 1150),
            (350, 1000, 1200),
            (400, 1000, 1200), // 200 ahead of top: stalled
            (900, 1000, 1200),
            (905, 1200, 1205), // top advanced: resumes, and the stall is discarded
        ]);
        // Failover 0 + grace 150, declared when the clock first advanced; then 550 at 1200.
        assert_eq!(
            clock.take_holds(),
            [
                Hold {
                    stamp: Stamp(1000),
                    lost_ms: 150
                },
                Hold {
                    stamp: Stamp(1200),
                    lost_ms: 550
                }
            ]
        );
        assert_eq!(clock.held_total_ms(), 700);
    }

    #[test]
    fn a_freeze_eats_one_step() {
        check(&[
            (150, 1000, 1000),
            (155, 1000, 1005),
            (60_155, 1005, 1055),
            (60_160, 1055, 1060),
        ]);
    }

    #[test]
    fn small_losses_are_summed_until_they_are_worth_telling() {
        let mut clock = Clock::take(O, Stamp(0), 0, None);
        let mut mono = 150;
        clock.read(mono, Stamp(0), true);
        for k in 1..=5_u64 {
            mono += 70; // 20 over the step
            clock.read(mono, Stamp(k * 50), true);
        }
        assert_eq!(
            clock.take_holds(),
            [Hold {
                stamp: Stamp(100),
                lost_ms: 60
            }]
        );
        assert_eq!(clock.held_total_ms(), 100);
    }

    #[test]
    fn idle_time_is_nobodys_loss() {
        let mut clock = Clock::take(O, Stamp(0), 0, None);
        clock.read(10_000, Stamp(0), false);
        clock.read(10_100, Stamp(0), false);
        assert_eq!((clock.held_total_ms(), clock.take_holds()), (0, vec![]));
    }

    #[test]
    fn a_clock_that_loses_much_says_so_until_it_is_better() {
        let mut clock = Clock::take(O, Stamp(0), 0, None);
        let mut mono = 150;
        let mut live = |looks: u64, ms: u64| {
            for _ in 0..looks {
                mono += ms;
                let top = clock.last_reading();
                clock.read(mono, top, true);
            }
            clock.is_strained()
        };
        assert!(!live(2_000, 5), "ten seconds without a loss");
        assert!(live(200, 60), "10 of each 60 ms lost");
        assert!(!live(4_000, 5));
    }

    /// Generates reads as (elapsed real time, percentage by which `top` catches up, whether at admission).
    fn life() -> impl Strategy<Value = Vec<(u64, u64, bool)>> {
        proptest::collection::vec(
            (prop_oneof![8 => 0u64..12, 1 => 0u64..3000], 0u64..=100, any::<bool>()),
            1..200,
        )
    }

    /// Runs the reads and returns the first violated invariant.
    fn live(looks: &[(u64, u64, bool)], plant: Option<Plant>) -> Result<(), String> {
        let mut clock = Clock::take(O, Stamp(500), 0, Some(40));
        clock.plant = plant;
        let (mut mono, mut top, mut last) = (0u64, Stamp(500), Stamp(500));
        let (mut declared, mut moved) = (0, 0);
        for &(passed, percent, door) in looks {
            mono += passed;
            let now = if door {
                clock.read_at_door(mono, top, true)
            } else {
                clock.read(mono, top, true)
            };
            let step = now.0.checked_sub(last.0).ok_or("went back")?;
            if step > passed {
                return Err(format!("fast: {step} in {passed}"));
            }
            if step > O.step_ms {
                return Err(format!("one look ate {step}"));
            }
            if now > top.plus(O.hold_ms) {
                return Err(format!("{now:?} is over hold_ms ahead of {top:?}"));
            }
            declared += clock.take_holds().iter().map(|h| h.lost_ms).sum::<u64>();
            moved += step;
            last = now;
            top = top.plus(now.since(top) * percent / 100);
        }
        let real = 40 + mono.max(O.grace_ms);
        let stood = real - moved;
        if mono > O.grace_ms && stood.saturating_sub(declared) > O.declare_ms && last > clock.stood {
            return Err(format!("{stood} ms did not count, {declared} declared"));
        }
        Ok(())
    }

    proptest! {
        #[test]
        fn holds_its_bounds_over_any_life(looks in life()) {
            prop_assert_eq!(live(&looks, None), Ok(()));
        }
    }

    #[test]
    fn each_planted_mistake_is_caught() {
        let freeze = [(150, 100, false), (5, 100, false), (2000, 100, true), (5, 100, true)];
        let outage: Vec<_> = (0..100).map(|k| (10, u64::from(k > 80) * 100, false)).collect();
        let slow: Vec<_> = (0..100).map(|_| (70, 100, false)).collect();
        for (plant, looks) in [
            (Plant::Clamp, &outage[..]),
            (Plant::LookByProposer, &freeze[..]),
            (Plant::ElapsedInGrace, &outage[..]),
            (Plant::HeldEach, &slow[..]),
        ] {
            assert_eq!(live(looks, None), Ok(()));
            assert!(live(looks, Some(plant)).is_err(), "{plant:?} went unseen");
        }
    }
}
