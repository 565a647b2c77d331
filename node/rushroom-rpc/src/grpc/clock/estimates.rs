//! Estimates each shard leader's clock from its readings (Cristian's algorithm).
//!
//! A reading was taken at some time within a local interval that is about one round trip long. It is assigned to the
//! midpoint, with half the interval as its error. Within one leader epoch the sample with the lowest error is used,
//! until a newer one contradicts it. That happens after a clock stall: the clock then lags behind the prediction, and
//! the newest sample replaces the old one.
//!
//! The estimate is extrapolated for at most `stale_after` after the last reading arrived, and then reported as stalled.
//! A silent leader's clock may have stalled, and viewers must not be shown less time than they have. A distant leader
//! gets the time of one retransmission more.
//!
//! A shard without timers stops its clock, which is no stall. The event that opens its next auction counts as a reading
//! of a running clock, because it usually arrives before the leader's next push.
//!
//! The local time is passed in as an argument, in microseconds, which keeps the logic deterministic.

use super::delta::TOLERANCE_MS;
use super::offset::DRIFT_DIVISOR;
use crate::grpc::backend::ClockReading;
use auction::{LeaderEpoch, ShardTime};
use parking_lot::{Mutex, RwLock};
use placement::{NodeId, ShardId, rtt::RoundTrip};
use router_core::ports::ClockEstimate;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// A clock counts as stalled if two equal readings are more than this far apart, in microseconds.
const STALL_SPAN_US: u64 = 20_000;
/// How long clocks are sampled at the full rate after an estimate was used, in microseconds.
const IN_USE_US: u64 = 1_000_000;

/// The settings of `ClockEstimates`.
#[derive(Clone, Copy, Debug)]
pub struct EstimateOptions {
    /// The silence after which a clock counts as stalled.
    pub stale_after: Duration,
    /// Whether a distant leader may be silent for longer.
    pub adapt_staleness: bool,
    /// The time in which a leader drains its admission credit (`proposer.queue_ms`).
    pub credit_window_ms: u64,
}

#[cfg(test)]
impl EstimateOptions {
    pub(crate) const DEFAULT: EstimateOptions = EstimateOptions {
        stale_after: Duration::from_millis(200),
        adapt_staleness: true,
        credit_window_ms: 40,
    };
}

/// When a reading was taken, and how it travelled. All times are in microseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    /// It was taken within the local times `earliest..=latest`.
    pub(super) earliest: u64,
    pub(super) latest: u64,
    pub(super) received: u64,
    /// The leader's monotonic time, unless this node leads.
    pub(super) remote_stamp: Option<u64>,
    pub(super) round_trip: RoundTrip,
    /// How much longer than on a LAN the next reading may take.
    pub(super) max_delay: u64,
}

impl Sample {
    /// A reading that was taken between a request and its response, on a LAN.
    fn between(sent: u64, received: u64) -> Sample {
        Sample {
            earliest: sent,
            latest: received,
            received,
            remote_stamp: None,
            round_trip: RoundTrip::default(),
            max_delay: 0,
        }
    }

    fn error(&self) -> u64 {
        (self.latest - self.earliest) / 2
    }

    /// A time for measuring the gap between two readings. Arrival times understate it after a retransmission.
    fn stamp(&self) -> u64 {
        self.remote_stamp.unwrap_or(self.received)
    }
}

/// The local time until which something counts as in use.
#[derive(Debug, Default)]
struct InUse(AtomicU64);

impl InUse {
    fn mark(&self, t: u64) {
        // Write rarely, because every bid comes here.
        if !self.at(t + IN_USE_US / 2) {
            self.0.store(t + IN_USE_US, Ordering::Relaxed);
        }
    }

    fn at(&self, t: u64) -> bool {
        t < self.0.load(Ordering::Relaxed)
    }
}

/// The estimate of one shard's remote clock. All times are in microseconds.
#[derive(Debug)]
struct RemoteClock {
    node: NodeId,
    epoch: LeaderEpoch,
    /// The local time at the midpoint of the best sample. `sample_reading` is that sample's reading.
    sampled_at: u64,
    sample_reading: u64,
    /// The best sample's error.
    half_rtt: u64,
    /// The latest sample. `last_reading` is its reading.
    last: Sample,
    last_reading: u64,
    /// The clock is stalled: the latest reading equals the previous one.
    is_stalled: bool,
    /// The shard had no timers at the latest reading.
    is_idle: bool,
    /// The time of the latest event that ended an idle period. Readings up to it are outdated.
    started_at: Option<ShardTime>,
    /// The admission credit that the leader reported.
    admission_credit: u32,
    /// The number of edges that share it, or 0.
    edges: u32,
    in_use: InUse,
}

impl RemoteClock {
    fn new(node: NodeId, reading: &ClockReading, sample: Sample) -> RemoteClock {
        RemoteClock {
            node,
            epoch: reading.epoch,
            sampled_at: sample.earliest + sample.error(),
            sample_reading: reading.now.0 * 1_000,
            half_rtt: sample.error(),
            last: sample,
            last_reading: reading.now.0 * 1_000,
            is_stalled: false,
            is_idle: !reading.has_timers,
            started_at: None,
            admission_credit: reading.admission_credit,
            edges: reading.edges,
            in_use: InUse::default(),
        }
    }

    fn predict(&self, t: u64) -> u64 {
        if t >= self.sampled_at {
            self.sample_reading + (t - self.sampled_at)
        } else {
            self.sample_reading.saturating_sub(self.sampled_at - t)
        }
    }

    /// Adds a reading. Returns whether it is a discontinuity: it contradicts the prediction, or the clock has stalled
    /// or resumed.
    fn add_sample(&mut self, now: u64, sample: Sample) -> bool {
        // Readings are truncated to milliseconds, so allow one more.
        let slack = self.half_rtt + 1_000;
        let agrees = now + slack >= self.predict(sample.earliest) && now <= self.predict(sample.latest) + slack;
        // Age out the best sample, because clock rates drift and network paths change.
        let mut bonus = sample.earliest.saturating_sub(self.sampled_at) / DRIFT_DIVISOR;
        if sample.remote_stamp.is_some() {
            // These samples share one offset, so the newest is as precise as any, and includes the shortest stalls.
            bonus += (TOLERANCE_MS + 1) * 1_000;
        }
        let err = sample.error();
        if !agrees || err <= self.half_rtt + bonus {
            (self.sampled_at, self.sample_reading, self.half_rtt) = (sample.earliest + err, now, err);
        }
        let is_apart = sample.stamp().abs_diff(self.last.stamp()) > STALL_SPAN_US;
        let is_stalled = now == self.last_reading && (is_apart || self.is_stalled);
        let changed = !agrees || is_stalled != self.is_stalled;
        (self.last, self.last_reading, self.is_stalled) = (sample, now, is_stalled);
        changed
    }

    /// Starts an idle clock at the time `at` of an event that arrived at the local time `t`. An event from before the
    /// latest reading says nothing about the present.
    fn start(&mut self, at: ShardTime, t: u64) {
        let reading = at.0 * 1_000;
        if self.is_idle && reading >= self.last_reading {
            (self.sampled_at, self.sample_reading, self.last_reading) = (t, reading, reading);
            (self.is_idle, self.is_stalled, self.started_at) = (false, false, Some(at));
            self.last.received = t;
        }
    }

    /// Whether `reading` is no newer than the event that started the clock.
    fn predates_start(&self, reading: &ClockReading) -> bool {
        self.started_at.is_some_and(|at| reading.now <= at)
    }

    /// The local time after which the leader's silence counts as a stall.
    fn stale_at(&self, options: &EstimateOptions) -> u64 {
        let max_delay = if options.adapt_staleness {
            self.last.max_delay
        } else {
            0
        };
        self.last.received + options.stale_after.as_micros() as u64 + max_delay
    }

    /// The round trip to the leader, unless it is on the same LAN.
    fn distance(&self) -> Option<RoundTrip> {
        Some(self.last.round_trip).filter(|round_trip| !round_trip.is_lan())
    }

    fn estimate(&self, t: u64, stale_at: u64) -> ClockEstimate {
        let stalled = self.is_stalled || t > stale_at;
        let now = if stalled {
            self.last_reading
        } else {
            self.predict(t).max(self.last_reading)
        };
        let err_ms = self.half_rtt.div_ceil(1_000) as u32;
        ClockEstimate {
            now: ShardTime(now / 1_000),
            err_ms,
            // Half of the interval that placed `now`, so that an asymmetric path cancels out in `now + delay_ms`.
            delay_ms: self
                .distance()
                .map_or(0, |round_trip| err_ms.min(round_trip.upper_ms.div_ceil(2))),
            stalled,
            // Rounded up to just after the time at which silence counts as a stall.
            stalls_in_ms: (!stalled).then(|| ((stale_at - t) / 1_000) as u32 + 1),
        }
    }
}

/// This node's estimates of all shard clocks. Every bid reads them.
pub struct ClockEstimates {
    started: Instant,
    options: EstimateOptions,
    by_shard: RwLock<HashMap<ShardId, RemoteClock>>,
    /// Whether any estimate is in use.
    in_use: InUse,
    /// Counts each shard's clock discontinuities.
    changes: Mutex<HashMap<ShardId, watch::Sender<u64>>>,
}

impl ClockEstimates {
    /// Creates an empty set of estimates.
    pub fn new(options: EstimateOptions) -> ClockEstimates {
        ClockEstimates {
            started: Instant::now(),
            options,
            by_shard: RwLock::default(),
            in_use: InUse::default(),
            changes: Mutex::default(),
        }
    }

    /// Subscribes to discontinuities in one shard's clock.
    pub fn changes(&self, shard: ShardId) -> watch::Receiver<u64> {
        self.changes.lock().entry(shard).or_default().subscribe()
    }

    /// Notifies the subscribers of these shards. Also called when a local replica sees a leader change, which is before
    /// the new leader's first reading.
    pub fn notify(&self, shards: &[ShardId]) {
        for shard in shards {
            let mut changes = self.changes.lock();
            changes
                .entry(*shard)
                .or_default()
                .send_modify(|n| *n = n.wrapping_add(1));
        }
    }

    /// Local monotonic time in microseconds.
    pub fn local_us(&self) -> u64 {
        self.started.elapsed().as_micros() as u64
    }

    /// The interval of samples while no room or bid uses the estimates. They then only have to stay fresh.
    pub(super) fn idle_interval(&self, interval: Duration) -> Duration {
        (self.options.stale_after / 2).clamp(interval, interval * 2)
    }

    /// The time from `t` until the next sample of the local clocks. Samples fall on multiples of the interval.
    pub fn until_next_sample(&self, t: u64, interval: Duration) -> Duration {
        let interval = if self.in_use.at(t) {
            interval
        } else {
            self.idle_interval(interval)
        };
        let interval = (interval.as_micros() as u64).max(1);
        Duration::from_micros((interval - t % interval).max(STALL_SPAN_US + 1_000))
    }

    /// The shards of `node` whose estimates were used shortly before the local time `t`.
    pub(super) fn shards_in_use(&self, node: NodeId, t: u64) -> Vec<u32> {
        let by_shard = self.by_shard.read();
        let in_use = by_shard
            .iter()
            .filter(|(_, clock)| clock.node == node && clock.in_use.at(t));
        in_use.map(|(shard, _)| shard.0).collect()
    }

    /// Records readings that `node` took between the local times `sent` and `received`.
    pub fn record(&self, node: NodeId, readings: &[ClockReading], sent: u64, received: u64) {
        let sample = Sample::between(sent, received);
        self.record_samples(node, readings.iter().map(|reading| (*reading, sample)));
    }

    /// Records the readings of all shards that `node` leads. A quiesced node has none.
    pub(super) fn record_samples(&self, node: NodeId, samples: impl Iterator<Item = (ClockReading, Sample)>) {
        let (mut samples, mut changed) = (samples.peekable(), Vec::new());
        let mut by_shard = self.by_shard.write();
        if samples.peek().is_none() {
            // Reset the admission credit, because a value left by an old overload understates the node's capacity.
            let of_node = by_shard.values_mut().filter(|f| f.node == node);
            of_node.for_each(|f| f.admission_credit = 0);
        }
        for (reading, sample) in samples {
            match by_shard.get_mut(&reading.shard) {
                // Ignore a reading from an older epoch: it comes from a deposed leader.
                Some(old) if old.epoch > reading.epoch => {}
                Some(old) if old.epoch == reading.epoch && old.predates_start(&reading) => {}
                Some(old) if old.epoch == reading.epoch => {
                    old.is_idle = !reading.has_timers;
                    if old.add_sample(reading.now.0 * 1_000, sample) {
                        changed.push(reading.shard);
                    }
                    (old.admission_credit, old.edges) = (reading.admission_credit, reading.edges);
                }
                old => {
                    let in_use = old.map(|old| std::mem::take(&mut old.in_use)).unwrap_or_default();
                    let fresh = RemoteClock::new(node, &reading, sample);
                    by_shard.insert(reading.shard, RemoteClock { in_use, ..fresh });
                    changed.push(reading.shard);
                }
            }
        }
        drop(by_shard);
        self.notify(&changed);
    }

    /// Records that an auction was live at shard time `at`, as an event that arrived at the local time `t` shows.
    pub(crate) fn note_live_auction(&self, shard: ShardId, at: ShardTime, t: u64) {
        if let Some(clock) = self.by_shard.write().get_mut(&shard) {
            clock.start(at, t);
        }
    }

    /// Estimates a shard's clock at the local time `t`. Its leader then pushes its readings for a while.
    pub(crate) fn estimate(&self, shard: ShardId, t: u64) -> Option<ClockEstimate> {
        self.in_use.mark(t);
        let by_shard = self.by_shard.read();
        let clock = by_shard.get(&shard)?;
        clock.in_use.mark(t);
        Some(clock.estimate(t, clock.stale_at(&self.options)))
    }

    /// The shard's admission credit: how many commands its leader can drain in `proposer.queue_ms`, and in one round
    /// trip from here. A bid holds its permit while it travels, which takes none of the leader's queue.
    pub(crate) fn admission_credit(&self, shard: ShardId) -> Option<u32> {
        let by_shard = self.by_shard.read();
        let clock = by_shard.get(&shard).filter(|clock| clock.admission_credit > 0)?;
        let (credit, rtt_ms) = (
            u64::from(clock.admission_credit),
            clock.distance().map_or(0, |rtt| rtt.typical_ms),
        );
        let travelling = credit * u64::from(rtt_ms) / self.options.credit_window_ms.max(1);
        Some(u32::try_from(credit + travelling).unwrap_or(u32::MAX))
    }

    /// The number of edges that share the shard's admission credit, if its leader reports that.
    pub(crate) fn admission_edges(&self, shard: ShardId) -> Option<u32> {
        let edges = self.by_shard.read().get(&shard)?.edges;
        (edges > 0).then_some(edges)
    }

    /// The leader and term of the shard's latest reading, or `None` if that is stale.
    pub fn leader(&self, shard: ShardId, t: u64) -> Option<(NodeId, u64)> {
        let by_shard = self.by_shard.read();
        by_shard
            .get(&shard)
            .filter(|f| t <= f.stale_at(&self.options))
            .map(|f| (f.node, f.epoch.term))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Feeds (sent, received, reading) samples in ms, and expects (time, error, stalled) at `at_ms`.
    fn check(samples: &[(u64, u64, u64)], at_ms: u64, expect: (u64, u32, bool)) {
        let clocks = ClockEstimates::new(EstimateOptions::DEFAULT);
        for (sent, received, now) in samples {
            clocks.record(NodeId(2), &[reading(1, *now)], sent * 1_000, received * 1_000);
        }
        let read = clocks.estimate(ShardId(1), at_ms * 1_000).unwrap();
        assert_eq!(
            (read.now.0, read.err_ms, read.stalled),
            expect,
            "{samples:?} at {at_ms}"
        );
    }

    fn reading(term: u64, now: u64) -> ClockReading {
        let office = LeaderEpoch { term, sub_epoch: 0 };
        ClockReading {
            shard: ShardId(1),
            epoch: office,
            now: ShardTime(now),
            last_applied: ShardTime(now),
            has_timers: true,
            admission_credit: 400,
            edges: 2,
        }
    }

    #[test]
    fn the_lowest_rtt_sample_wins_until_it_is_contradicted() {
        check(&[(0, 10, 1_000)], 15, (1_010, 5, false));
        // A consistent sample with a higher RTT changes nothing.
        check(&[(0, 10, 1_000), (100, 160, 1_140)], 160, (1_155, 5, false));
        // One with a lower RTT replaces the estimate.
        check(&[(0, 60, 1_000), (100, 104, 1_102)], 104, (1_104, 2, false));
        // The clock stalled in between, so the newest sample wins.
        check(&[(0, 10, 1_000), (100, 160, 1_020)], 160, (1_050, 30, false));
        // A stalled clock is not extrapolated.
        check(&[(0, 10, 1_000), (100, 110, 1_000)], 150, (1_000, 5, true));
        // A silent leader counts as stalled at its last reading.
        check(&[(0, 10, 1_000)], 211, (1_000, 5, true));
    }

    /// Like `check`, but expects the number of discontinuities and the time until silence counts as a stall.
    fn check_changes(samples: &[(u64, u64, u64)], at_ms: u64, expect: (u64, Option<u32>)) {
        let clocks = ClockEstimates::new(EstimateOptions::DEFAULT);
        for (sent, received, now) in samples {
            clocks.record(NodeId(2), &[reading(1, *now)], sent * 1_000, received * 1_000);
        }
        let read = clocks.estimate(ShardId(1), at_ms * 1_000).unwrap();
        assert_eq!(
            (*clocks.changes(ShardId(1)).borrow(), read.stalls_in_ms),
            expect,
            "{samples:?} at {at_ms}"
        );
    }

    #[test]
    fn only_discontinuities_notify_subscribers() {
        check_changes(&[(0, 10, 1_000)], 10, (1, Some(201)));
        check_changes(
            &[(0, 10, 1_000), (60, 70, 1_060), (120, 130, 1_121)],
            140,
            (1, Some(191)),
        );
        // A past stall, an ongoing stall, and a resumed clock.
        check_changes(&[(0, 10, 1_000), (100, 110, 1_020)], 110, (2, Some(201)));
        check_changes(&[(0, 10, 1_000), (60, 70, 1_000)], 80, (2, None));
        check_changes(
            &[(0, 10, 1_000), (60, 70, 1_000), (120, 130, 1_040)],
            130,
            (3, Some(201)),
        );
        check_changes(&[(0, 10, 1_000)], 211, (1, None));
    }

    /// A clock that stood at 1,000 in two readings, and then an event at shard time `event_at` that arrives at 5 s.
    fn after_event(has_timers: bool, event_at: u64) -> ClockEstimates {
        let clocks = ClockEstimates::new(EstimateOptions::DEFAULT);
        for t in [0, 100_000] {
            record_at(&clocks, has_timers, 1_000, t);
        }
        clocks.note_live_auction(ShardId(1), ShardTime(event_at), 5_000_000);
        clocks
    }

    fn record_at(clocks: &ClockEstimates, has_timers: bool, now: u64, t: u64) {
        let reading = ClockReading {
            has_timers,
            ..reading(1, now)
        };
        clocks.record(NodeId(2), &[reading], t, t);
    }

    fn read_at(clocks: &ClockEstimates, at_ms: u64) -> (u64, bool) {
        let read = clocks.estimate(ShardId(1), at_ms * 1_000).unwrap();
        (read.now.0, read.stalled)
    }

    #[test]
    fn an_auction_that_opens_on_an_idle_shard_shows_no_stall() {
        let clocks = after_event(false, 1_000);
        assert_eq!(read_at(&clocks, 5_010), (1_010, false));
        // The event overtook a reading from before it.
        record_at(&clocks, false, 1_000, 5_030_000);
        assert_eq!(read_at(&clocks, 5_040), (1_040, false));
        record_at(&clocks, true, 1_055, 5_050_000);
        assert_eq!(read_at(&clocks, 5_060), (1_065, false));
    }

    #[test]
    fn an_event_hides_no_real_stall() {
        let silent_leader = after_event(false, 1_000);
        silent_leader.note_live_auction(ShardId(1), ShardTime(1_000), 5_200_000);
        assert_eq!(read_at(&silent_leader, 5_201), (1_000, true));
        let stalled_with_timers = after_event(true, 1_000);
        assert_eq!(read_at(&stalled_with_timers, 5_010), (1_000, true));
        let lagging_feed = after_event(false, 999);
        assert_eq!(read_at(&lagging_feed, 5_010), (1_000, true));
    }

    #[test]
    fn a_discontinuity_wakes_only_the_subscribers_of_its_shard() {
        let clocks = ClockEstimates::new(EstimateOptions::DEFAULT);
        let subscribers = [1, 2].map(|shard| clocks.changes(ShardId(shard)));
        clocks.record(NodeId(2), &[reading(1, 1_000)], 0, 10_000);
        assert_eq!(subscribers.map(|changes| changes.has_changed().unwrap()), [true, false]);
    }

    #[test]
    fn clocks_are_sampled_at_half_the_rate_while_nothing_reads_them() {
        let clocks = ClockEstimates::new(EstimateOptions::DEFAULT);
        let delay_ms = |ms: u64| {
            clocks
                .until_next_sample(ms * 1_000, Duration::from_millis(50))
                .as_millis()
        };
        assert_eq!(delay_ms(1_001), 99);
        assert_eq!(clocks.estimate(ShardId(1), 1_001_000), None);
        assert_eq!(delay_ms(1_101), 49);
        assert_eq!(delay_ms(1_148), 21, "closer samples could not show a stall");
        assert_eq!(delay_ms(2_101), 99);
    }

    #[test]
    fn admission_credit_resets_when_the_node_quiesces() {
        let clocks = ClockEstimates::new(EstimateOptions::DEFAULT);
        clocks.record(NodeId(1), &[reading(3, 500)], 0, 2_000);
        clocks.record(NodeId(2), &[], 2_000, 4_000);
        assert_eq!(
            clocks.admission_credit(ShardId(1)),
            Some(400),
            "another node's quiescence must not reset it"
        );
        clocks.record(NodeId(1), &[], 4_000, 6_000);
        assert_eq!(clocks.admission_credit(ShardId(1)), None);
        clocks.record(NodeId(1), &[reading(3, 900)], 6_000, 8_000);
        assert_eq!(clocks.admission_credit(ShardId(1)), Some(400));
    }

    #[test]
    fn readings_from_an_older_epoch_are_ignored() {
        let clocks = ClockEstimates::new(EstimateOptions::DEFAULT);
        clocks.record(NodeId(1), &[reading(3, 500)], 0, 2_000);
        clocks.record(NodeId(2), &[reading(4, 400)], 10_000, 12_000);
        clocks.record(NodeId(1), &[reading(3, 900)], 20_000, 22_000);
        assert_eq!(clocks.leader(ShardId(1), 23_000), Some((NodeId(2), 4)));
        assert_eq!(clocks.estimate(ShardId(1), 12_000).unwrap().now, ShardTime(401));
        assert_eq!(clocks.leader(ShardId(1), 300_000), None);
        assert_eq!(clocks.leader(ShardId(2), 0), None);
    }
}
