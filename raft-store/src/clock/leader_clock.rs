//! The leader's bounded clock: estimates shard time between committed entries.
//!
//! All replicas must agree on which bids arrived before an auction's deadline. A wall clock can step or drift. A
//! leader's monotonic clock is lost with the leader, and keeps running while it is frozen, partitioned or deposed.
//! Either would consume bidding time that bidders could not use, or give extra time to some. So **consensus drives
//! time**: the shard's clock is a number in the replicated state, `top`, and only committed entries advance it. This
//! file computes the leader's *reading*, which becomes the timestamp of the next command or entry.
//!
//! ```text
//!                          <= max_lead_ms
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
//! **An outage consumes at most `max_lead_ms`.** The reading never leads the latest *applied* timestamp by more. A
//! leader without a quorum advances for `max_lead_ms` and then stalls. When the quorum returns the clock resumes from
//! there, so the remainder of the outage costs no bidding time.
//!
//! **A process freeze consumes at most `max_step_ms`.** One read advances the clock by at most that much. *Every* read
//! must take this bounded step, under one lock, whether it timestamps a bid or a batch. If only the proposer's reads
//! were bounded, the first bid after a one-second freeze would be timestamped a second late
//! (`ClockMutant::UnboundedAdmissionRead`).
//!
//! **At a bound, the clock re-anchors.** It discards the time that it may not count. The obvious formula, `min(base +
//! elapsed, top + max_lead_ms)`, keeps that time. Once `top` advances, it jumps by up to `max_lead_ms` per entry until
//! it has consumed the whole outage (`ClockMutant::Clamp`).
//!
//! **A leader change consumes nothing.** For the first `grace_ms` of an epoch the clock stays at `base`, while edges
//! retry commands that got no response. Those commands execute at `base`, as if there had been no failover. Real time
//! counts from the *end* of the grace period, or the clock would jump when it ends (`ClockMutant::ElapsedInGrace`).
//!
//! **Stalls are logged.** Discarded time is accumulated, and logged as a `ClockStall` once it exceeds
//! `stall_threshold_ms` and the clock advances again. It must be accumulated because a slow quorum loses a few
//! milliseconds on every read, each below the threshold (`ClockMutant::StallsNotSummed`). It counts only while a timer
//! is pending or a command is in flight, as reported by the caller.
//!
//! **The bounds may change between reads.** `ClockOptions::at_distance` widens them for a distant quorum. A lead that
//! shrinks below the reading stalls the clock until `top` has caught up.
//!
//! The remaining assumption is that one machine's monotonic clock is roughly right over the tens of milliseconds
//! between entries. `skew` checks that.
//!
//! This module reads no clock. Callers pass monotonic milliseconds from any origin, so tests run in virtual time.

use auction::{ClockStall, ShardTime};

/// The bounds of the clock, all in milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClockOptions {
    /// Maximum lead of the reading over the latest applied timestamp. Bounds the time that an outage consumes.
    pub max_lead_ms: u64,
    /// Maximum advance per read. Bounds the time that a process freeze consumes.
    pub max_step_ms: u64,
    /// How long a new leader epoch's clock stays at its base, so that edges can retry.
    pub grace_ms: u64,
    /// Maximum interval between entries while a timer is pending. Tick entries fill the gaps.
    pub tick_ms: u64,
    /// Replaces `tick_ms` while commits take longer than `slow_commit_ms`, so that the reading rarely reaches
    /// `max_lead_ms`.
    pub slow_tick_ms: u64,
    /// Commit latency above which `slow_tick_ms` applies.
    pub slow_commit_ms: u64,
    /// The proposer's poll interval while commands are queued or entries are in flight.
    pub poll_ms: u64,
    /// Accumulated stall time above which a stall is logged.
    pub stall_threshold_ms: u64,
    /// Window over which the stall ratio is measured.
    pub stall_window_ms: u64,
    /// Stall ratio above which leadership should move to another replica.
    pub max_stall_percent: u64,
    /// Whether the lead may exceed `max_lead_ms`, for a distant quorum or for sparse ticks.
    pub adapt_lead: bool,
    /// Whether the grace period grows with the round trips to the quorum and to the edges.
    pub adapt_grace: bool,
    /// Whether a shard ticks less often while all its timers are far away. Requires `adapt_lead`.
    pub sparse_ticks: bool,
}

/// The lead of a shard without timers or commands. Its next command needs what distance adds, in order not to stall.
const IDLE_LEAD_MS: u64 = 200;
/// The most that distance adds to the lead.
const MAX_DISTANCE_LEAD_MS: u64 = 1_000;

impl ClockOptions {
    /// The options in effect while a quorum is `allowance_ms` away and back. 0 means a LAN, and changes nothing.
    #[must_use]
    pub fn at_distance(mut self, allowance_ms: u64) -> Self {
        if allowance_ms == 0 {
            return self;
        }
        if self.adapt_lead {
            // With the default lead, this covers a tick interval and a commit whose request and response are both
            // retransmitted. At the cap it covers one retransmission. The other follower then hides a second one.
            self.max_lead_ms += (3 * allowance_ms + 300).min(MAX_DISTANCE_LEAD_MS);
            self.slow_commit_ms += allowance_ms;
        }
        if self.adapt_grace {
            // An edge must learn of the new leader and resend.
            self.grace_ms += 2 * allowance_ms;
        }
        // A leadership transfer itself stalls the clock for about four round trips, so it must save more than that.
        self.max_stall_percent += 4 * allowance_ms * 100 / self.stall_window_ms.max(1);
        self
    }

    /// Extends the grace period for an edge whose round trip exceeds the quorum's by `beyond_quorum_ms`. That edge
    /// needs one round trip to learn of a new leader epoch and resend, and a second one if it is redirected.
    #[must_use]
    pub fn with_distant_edges(mut self, beyond_quorum_ms: u64) -> Self {
        if self.adapt_grace {
            self.grace_ms += 2 * beyond_quorum_ms;
        }
        self
    }
}

impl Default for ClockOptions {
    fn default() -> Self {
        Self {
            max_lead_ms: 200,
            max_step_ms: 50,
            grace_ms: 150,
            tick_ms: 100,
            slow_tick_ms: 50,
            slow_commit_ms: 60,
            poll_ms: 5,
            stall_threshold_ms: 50,
            stall_window_ms: 10_000,
            max_stall_percent: 5,
            adapt_lead: true,
            adapt_grace: true,
            sparse_ticks: true,
        }
    }
}

/// The bounded clock of one leader epoch. The module docs give its invariants.
#[derive(Clone, Debug)]
pub struct LeaderClock {
    options: ClockOptions,
    base: ShardTime,
    reading: ShardTime,
    /// Monotonic time of the last read.
    last_read_at: u64,
    /// Monotonic time until which reads count as jittery.
    jittery_until: u64,
    /// Monotonic time at which the grace period ends and the clock starts.
    grace_until: u64,
    /// Stall time that has not been declared yet.
    undeclared_ms: u64,
    /// The reading at the most recent stall.
    stalled_at: ShardTime,
    /// Stalls to log in the next entry, at most `STALLS_MAX`.
    stalls: Vec<ClockStall>,
    /// Total stall time in this epoch, declared or not.
    stalled_total: u64,
    /// The `top` of the last read.
    top: ShardTime,
    /// Stall time since `top` was applied, including any that earlier epochs counted.
    stalled_since_top: u64,
    stall_ratio: StallRatio,
    #[cfg(test)]
    pub(crate) mutant: Option<ClockMutant>,
}

/// Tracks the share of time that the clock was stalled, in fixed windows.
#[derive(Clone, Copy, Debug)]
struct StallRatio {
    /// Monotonic start of the current window. `stalled_before` is the total stall time at that point.
    since: u64,
    stalled_before: u64,
    /// Whether the previous window exceeded the limit.
    exceeded: bool,
}

impl StallRatio {
    fn update(&mut self, options: &ClockOptions, mono: u64, stalled: u64) {
        let length = mono.saturating_sub(self.since);
        if length >= options.stall_window_ms {
            self.exceeded = (stalled - self.stalled_before) * 100 > length * options.max_stall_percent;
            (self.since, self.stalled_before) = (mono, stalled);
        }
    }
}

/// Maximum stalls queued for the next entry; any more are merged into the last. Tick entries keep the queue far shorter
/// in practice.
const STALLS_MAX: usize = 64;

/// Injected bugs that the tests must catch.
#[cfg(test)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ClockMutant {
    /// `min(base + elapsed, top + max_lead_ms)` instead of re-anchoring.
    Clamp,
    /// Reads at admission are not bounded by `max_step_ms`.
    UnboundedAdmissionRead,
    /// Real time counts from the start of the epoch instead of the end of the grace period.
    ElapsedInGrace,
    /// A stall is logged only if a single read loses more than `stall_threshold_ms`.
    StallsNotSummed,
}

impl LeaderClock {
    /// Starts an epoch's clock at `base`, at monotonic time `mono`. `lost_ms` is the real time since this replica
    /// received `base`, or `None` if no timer was pending.
    #[must_use]
    pub fn start(options: ClockOptions, base: ShardTime, mono: u64, lost_ms: Option<u64>) -> Self {
        let lost = lost_ms.map_or(0, |ms| ms.saturating_add(options.grace_ms));
        #[cfg(feature = "sim")]
        let base = match () {
            () if crate::testing::is_enabled(crate::testing::Mutant::ClockFallsBack) => {
                ShardTime(base.0.saturating_sub(500))
            }
            () if crate::testing::is_enabled(crate::testing::Mutant::ClockJumps) => base.plus(500),
            () => base,
        };
        Self {
            options,
            base,
            reading: base,
            last_read_at: mono,
            jittery_until: 0,
            grace_until: mono.saturating_add(options.grace_ms),
            undeclared_ms: lost,
            stalled_at: base,
            stalls: Vec::new(),
            stalled_total: lost,
            top: base,
            stalled_since_top: lost,
            stall_ratio: StallRatio {
                since: mono.saturating_add(options.grace_ms),
                stalled_before: lost,
                exceeded: false,
            },
            #[cfg(test)]
            mutant: None,
        }
    }

    /// Replaces the bounds for later reads. The grace period keeps its length.
    pub fn set_options(&mut self, options: ClockOptions) {
        self.options = options;
    }

    /// Advances the clock by one bounded step and returns it. `top` is the latest applied timestamp. `stall_matters` is
    /// whether a stall matters now, because a timer is pending or a command is in flight.
    pub fn read(&mut self, mono: u64, top: ShardTime, stall_matters: bool) -> ShardTime {
        self.advance(mono, top, stall_matters, self.options.max_step_ms)
    }

    fn advance(&mut self, mono: u64, top: ShardTime, stall_matters: bool, step_ms: u64) -> ShardTime {
        if mono < self.grace_until {
            return self.reading;
        }
        if top != self.top {
            self.top = top;
            self.stalled_since_top = 0;
        }
        let passed = mono.saturating_sub(self.last_read_at.max(self.running_since()));
        #[cfg(test)]
        if self.mutant == Some(ClockMutant::Clamp) {
            let unbounded = self.base.plus(mono - self.grace_until);
            self.reading = self.reading.max(unbounded.min(top.plus(self.options.max_lead_ms)));
            return self.reading;
        }
        let lead_ms = if stall_matters || !self.options.adapt_lead {
            self.options.max_lead_ms
        } else {
            self.options.max_lead_ms.min(IDLE_LEAD_MS)
        };
        let headroom = top.plus(lead_ms).since(self.reading);
        #[cfg(feature = "sim")]
        let (headroom, step_ms) = match crate::testing::is_enabled(crate::testing::Mutant::ClockRunsWithoutQuorum) {
            true => (u64::MAX, u64::MAX),
            false => (headroom, step_ms),
        };
        if stall_matters && passed > self.options.max_step_ms * 3 / 5 {
            self.jittery_until = mono.saturating_add(self.options.stall_window_ms);
        }
        let step = passed.min(step_ms).min(headroom);
        let lost = passed - step;
        if stall_matters && lost > 0 {
            self.record_stall(lost);
        }
        self.reading = self.reading.plus(step);
        self.last_read_at = self.last_read_at.max(mono);
        self.stall_ratio.update(&self.options, mono, self.stalled_total);
        if self.undeclared_ms > self.options.stall_threshold_ms && self.reading > self.stalled_at {
            self.declare_stall();
        }
        self.reading
    }

    fn running_since(&self) -> u64 {
        #[cfg(test)]
        if self.mutant == Some(ClockMutant::ElapsedInGrace) {
            return 0;
        }
        self.grace_until
    }

    fn record_stall(&mut self, lost: u64) {
        self.stalled_at = self.reading;
        self.stalled_total += lost;
        self.stalled_since_top += lost;
        #[cfg(test)]
        if self.mutant == Some(ClockMutant::StallsNotSummed) && lost <= self.options.stall_threshold_ms {
            return;
        }
        self.undeclared_ms += lost;
    }

    fn declare_stall(&mut self) {
        let stall = ClockStall {
            at: self.stalled_at,
            lost_ms: self.undeclared_ms,
        };
        self.undeclared_ms = 0;
        let full = self.stalls.len() >= STALLS_MAX;
        match self.stalls.last_mut() {
            Some(last) if full => {
                last.at = stall.at;
                last.lost_ms += stall.lost_ms;
            }
            _ => self.stalls.push(stall),
        }
    }

    /// Reads the clock for a command at admission. Identical to `read`, except under an injected bug.
    pub(crate) fn read_for_admission(&mut self, mono: u64, top: ShardTime, stall_matters: bool) -> ShardTime {
        #[cfg(test)]
        if self.mutant == Some(ClockMutant::UnboundedAdmissionRead) {
            return self.advance(mono, top, stall_matters, u64::MAX);
        }
        self.read(mono, top, stall_matters)
    }

    /// How often an idle leader must read the clock, which loses time if two reads are more than `max_step_ms` apart.
    /// Two fifths of that leave slack for late wake-ups. After a late read, `poll_ms` leaves more for a while.
    pub(crate) fn read_interval_ms(&self, mono: u64) -> u64 {
        if mono < self.jittery_until {
            self.options.poll_ms
        } else {
            self.options.max_step_ms * 2 / 5
        }
    }

    /// Whether the epoch is still in its grace period.
    #[must_use]
    pub fn in_grace(&self, mono: u64) -> bool {
        mono < self.grace_until
    }

    /// The shard time at which this epoch began.
    #[must_use]
    pub fn base(&self) -> ShardTime {
        self.base
    }

    /// The last reading, without advancing the clock.
    #[must_use]
    pub fn last_reading(&self) -> ShardTime {
        self.reading
    }

    /// Whether the stall ratio exceeded the limit in the last full `stall_window_ms` window. If so, leadership should
    /// move.
    #[must_use]
    pub fn stalls_too_often(&self) -> bool {
        self.stall_ratio.exceeded
    }

    /// Whether the last read was at `mono`.
    #[cfg(test)]
    pub(crate) fn was_read_at(&self, mono: u64) -> bool {
        self.last_read_at == mono || self.in_grace(mono)
    }

    /// Whether a stall waits for the next entry.
    #[must_use]
    pub fn has_stalls(&self) -> bool {
        !self.stalls.is_empty()
    }

    /// Takes the stalls to log in the next entry.
    pub fn take_stalls(&mut self) -> Vec<ClockStall> {
        std::mem::take(&mut self.stalls)
    }

    /// The stall time since `top` was applied, which an epoch that starts at `top` measures again.
    #[must_use]
    pub fn stalled_since_ms(&self, top: ShardTime) -> u64 {
        if top == self.top { self.stalled_since_top } else { 0 }
    }

    /// Subtracts `ms` of stall time that an earlier epoch already counted: its `stalled_since_ms` for this epoch's base.
    /// Only the totals change, because the log has not recorded that stall yet.
    pub fn discount_stall(&mut self, ms: u64) {
        self.stalled_total = self.stalled_total.saturating_sub(ms);
        self.stall_ratio.stalled_before = self.stalled_total;
    }

    /// Total stall time in this epoch, including the failover and the grace period.
    #[must_use]
    pub fn stalled_total_ms(&self) -> u64 {
        self.stalled_total
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const O: ClockOptions = ClockOptions {
        max_lead_ms: 200,
        max_step_ms: 50,
        grace_ms: 150,
        tick_ms: 100,
        slow_tick_ms: 50,
        slow_commit_ms: 60,
        poll_ms: 5,
        stall_threshold_ms: 50,
        stall_window_ms: 10_000,
        max_stall_percent: 5,
        adapt_lead: true,
        adapt_grace: true,
        sparse_ticks: true,
    };

    /// Each row is one read: `(mono, top, expected reading)`.
    fn check(rows: &[(u64, u64, u64)]) -> LeaderClock {
        let mut clock = LeaderClock::start(O, ShardTime(1000), 0, Some(0));
        for &(mono, top, reading) in rows {
            assert_eq!(
                clock.read(mono, ShardTime(top), true),
                ShardTime(reading),
                "at mono {mono}, top {top}"
            );
        }
        clock
    }

    #[test]
    fn clock_starts_when_the_grace_period_ends() {
        check(&[
            (0, 1000, 1000),
            (149, 1000, 1000),
            (150, 1000, 1000),
            (151, 1000, 1001),
            (190, 1000, 1040),
        ]);
    }

    #[test]
    fn clock_stalls_without_a_quorum_and_resumes_without_a_jump() {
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
            clock.take_stalls(),
            [
                ClockStall {
                    at: ShardTime(1000),
                    lost_ms: 150
                },
                ClockStall {
                    at: ShardTime(1200),
                    lost_ms: 550
                }
            ]
        );
        assert_eq!(clock.stalled_total_ms(), 700);
    }

    #[test]
    fn process_freeze_consumes_one_step() {
        check(&[
            (150, 1000, 1000),
            (155, 1000, 1005),
            (60_155, 1005, 1055),
            (60_160, 1055, 1060),
        ]);
    }

    #[test]
    fn small_stalls_accumulate_until_the_threshold() {
        let mut clock = LeaderClock::start(O, ShardTime(0), 0, None);
        let mut mono = 150;
        clock.read(mono, ShardTime(0), true);
        for k in 1..=5_u64 {
            mono += 70; // 20 over the step
            clock.read(mono, ShardTime(k * 50), true);
        }
        assert_eq!(
            clock.take_stalls(),
            [ClockStall {
                at: ShardTime(100),
                lost_ms: 60
            }]
        );
        assert_eq!(clock.stalled_total_ms(), 100);
    }

    #[test]
    fn a_late_read_shortens_the_read_interval_for_a_while() {
        let mut clock = check(&[(150, 1000, 1000), (171, 1000, 1021)]);
        assert_eq!(clock.read_interval_ms(171), 20);
        clock.read(205, ShardTime(1000), true);
        assert_eq!(clock.read_interval_ms(205), O.poll_ms);
        assert_eq!(clock.read_interval_ms(205 + O.stall_window_ms), 20);
    }

    #[test]
    fn idle_time_is_not_a_stall() {
        let mut clock = LeaderClock::start(O, ShardTime(0), 0, None);
        clock.read(10_000, ShardTime(0), false);
        clock.read(10_100, ShardTime(0), false);
        assert_eq!((clock.stalled_total_ms(), clock.take_stalls()), (0, vec![]));
    }

    #[test]
    fn high_stall_ratio_is_reported_until_it_recovers() {
        let mut clock = LeaderClock::start(O, ShardTime(0), 0, None);
        let mut mono = 150;
        let mut run_reads = |reads: u64, ms: u64| {
            for _ in 0..reads {
                mono += ms;
                let top = clock.last_reading();
                clock.read(mono, top, true);
            }
            clock.stalls_too_often()
        };
        assert!(!run_reads(2_000, 5), "ten seconds without a stall");
        assert!(run_reads(200, 60), "10 of each 60 ms lost");
        assert!(!run_reads(4_000, 5));
    }

    #[test]
    fn a_shrinking_lead_never_moves_the_clock_back() {
        let mut clock = LeaderClock::start(O, ShardTime(0), 0, None);
        clock.set_options(O.at_distance(100));
        for mono in (150..=1_500).step_by(50) {
            clock.read(mono, ShardTime(0), true);
        }
        assert_eq!(clock.last_reading(), ShardTime(800));
        clock.set_options(O);
        assert_eq!(clock.read(1_510, ShardTime(100), true), ShardTime(800));
        assert_eq!(clock.read(1_520, ShardTime(800), true), ShardTime(810));
    }

    #[test]
    fn distance_changes_neither_a_lan_nor_what_the_operator_set() {
        assert_eq!(O.at_distance(0).with_distant_edges(0), O);
        let fixed = ClockOptions {
            adapt_lead: false,
            adapt_grace: false,
            ..O
        };
        let distant = fixed.at_distance(250).with_distant_edges(100);
        assert_eq!((distant.max_lead_ms, distant.grace_ms), (O.max_lead_ms, O.grace_ms));
    }

    #[test]
    fn a_distant_leader_tolerates_the_stall_that_a_transfer_would_cost() {
        let stalls_too_often = |allowance_ms: u64, stall_ms: u64| {
            let mut clock = LeaderClock::start(O, ShardTime(0), 0, None);
            clock.set_options(O.at_distance(allowance_ms));
            for mono in (200 + stall_ms..11_000).step_by(50) {
                clock.read(mono, clock.last_reading(), true);
            }
            clock.stalls_too_often()
        };
        assert!(stalls_too_often(0, 1_000));
        assert!(!stalls_too_often(250, 1_000));
        assert!(stalls_too_often(250, 2_000));
    }

    /// Generates reads as (elapsed real time, percentage by which `top` catches up, whether at admission).
    fn any_reads() -> impl Strategy<Value = Vec<(u64, u64, bool)>> {
        proptest::collection::vec(
            (prop_oneof![8 => 0u64..12, 1 => 0u64..3000], 0u64..=100, any::<bool>()),
            1..200,
        )
    }

    /// Runs the reads and returns the first violated invariant.
    fn run_reads(reads: &[(u64, u64, bool)], mutant: Option<ClockMutant>) -> Result<(), String> {
        let mut clock = LeaderClock::start(O, ShardTime(500), 0, Some(40));
        clock.mutant = mutant;
        let (mut mono, mut top, mut last) = (0u64, ShardTime(500), ShardTime(500));
        let (mut declared, mut moved) = (0, 0);
        for &(passed, percent, at_admission) in reads {
            mono += passed;
            let now = if at_admission {
                clock.read_for_admission(mono, top, true)
            } else {
                clock.read(mono, top, true)
            };
            let step = now.0.checked_sub(last.0).ok_or("went back")?;
            if step > passed {
                return Err(format!("fast: {step} in {passed}"));
            }
            if step > O.max_step_ms {
                return Err(format!("one read advanced by {step}"));
            }
            if now > top.plus(O.max_lead_ms) {
                return Err(format!("{now:?} is over max_lead_ms ahead of {top:?}"));
            }
            declared += clock.take_stalls().iter().map(|h| h.lost_ms).sum::<u64>();
            moved += step;
            last = now;
            top = top.plus(now.since(top) * percent / 100);
        }
        let real = 40 + mono.max(O.grace_ms);
        let stalled_ms = real - moved;
        if mono > O.grace_ms && stalled_ms.saturating_sub(declared) > O.stall_threshold_ms && last > clock.stalled_at {
            return Err(format!("{stalled_ms} ms did not count, {declared} declared"));
        }
        Ok(())
    }

    proptest! {
        #[test]
        fn bounds_hold_for_any_sequence_of_reads(reads in any_reads()) {
            prop_assert_eq!(run_reads(&reads, None), Ok(()));
        }
    }

    #[test]
    fn every_clock_mutant_is_caught() {
        let freeze = [(150, 100, false), (5, 100, false), (2000, 100, true), (5, 100, true)];
        let outage: Vec<_> = (0..100).map(|k| (10, u64::from(k > 80) * 100, false)).collect();
        let slow: Vec<_> = (0..100).map(|_| (70, 100, false)).collect();
        for (mutant, reads) in [
            (ClockMutant::Clamp, &outage[..]),
            (ClockMutant::UnboundedAdmissionRead, &freeze[..]),
            (ClockMutant::ElapsedInGrace, &outage[..]),
            (ClockMutant::StallsNotSummed, &slow[..]),
        ] {
            assert_eq!(run_reads(reads, None), Ok(()));
            assert!(run_reads(reads, Some(mutant)).is_err(), "{mutant:?} was not caught");
        }
    }
}
