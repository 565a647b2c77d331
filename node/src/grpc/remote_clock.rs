//! Estimates each shard leader's clock from ping round trips (Cristian's algorithm).
//!
//! ```text
//!   this node:  t0 ---- ping ---->            t1
//!   leader:               `now`  ---- pong --->      `now` was read at some time between t0 and t1
//! ```
//!
//! A reading is assigned to the midpoint of its round trip, with half the RTT as its error. Within one leader epoch the
//! sample with the lowest RTT is used, until a newer one contradicts it. That happens after a clock stall: the clock
//! then lags behind the prediction, and the newest sample replaces the old one.
//!
//! The estimate is extrapolated for at most `stale_after` after the last pong, and then reported as stalled. A silent
//! leader's clock may have stalled, and viewers must not be shown less time than they have.
//!
//! The local time is passed in as an argument, in microseconds, which keeps the logic deterministic.

use super::backend::ClockReading;
use auction::{LeaderEpoch, ShardTime};
use parking_lot::{Mutex, RwLock};
use placement::{NodeId, ShardId};
use router::ports::ClockEstimate;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// A clock counts as stalled if two equal readings are more than this far apart, in microseconds.
const STALL_SPAN_US: u64 = 20_000;
/// How long clocks are sampled at the full rate after an estimate was used, in microseconds.
const IN_USE_US: u64 = 1_000_000;

/// The estimate of one shard's remote clock. All times are in microseconds.
#[derive(Clone, Copy, Debug)]
struct RemoteClock {
    node: NodeId,
    epoch: LeaderEpoch,
    /// The local time at the midpoint of the best sample. `sample_reading` is that sample's reading.
    sampled_at: u64,
    sample_reading: u64,
    /// Half the best sample's RTT.
    half_rtt: u64,
    /// The local time of the latest pong. `last_reading` is its reading.
    last_pong_at: u64,
    last_reading: u64,
    /// The clock is stalled: the latest reading equals the previous one.
    is_stalled: bool,
    /// The admission credit that the leader reported.
    admission_credit: u32,
    /// The number of edges that share it, or 0.
    edges: u32,
}

impl RemoteClock {
    fn predict(&self, t: u64) -> u64 {
        if t >= self.sampled_at {
            self.sample_reading + (t - self.sampled_at)
        } else {
            self.sample_reading.saturating_sub(self.sampled_at - t)
        }
    }

    /// Adds a reading `now` taken during `sent..=received`. Returns whether it is a discontinuity: it contradicts the
    /// prediction, or the clock has stalled or resumed.
    fn add_sample(&mut self, now: u64, sent: u64, received: u64) -> bool {
        // Readings are truncated to milliseconds, so allow one more.
        let slack = self.half_rtt + 1_000;
        let agrees = now + slack >= self.predict(sent) && now <= self.predict(received) + slack;
        let err = (received - sent) / 2;
        // Age out the best sample, because clock rates drift and network paths change.
        let age_bonus = sent.saturating_sub(self.sampled_at) / 2_000;
        if !agrees || err <= self.half_rtt + age_bonus {
            (self.sampled_at, self.sample_reading, self.half_rtt) = (sent + err, now, err);
        }
        let is_stalled = now == self.last_reading && received.saturating_sub(self.last_pong_at) > STALL_SPAN_US;
        let changed = !agrees || is_stalled != self.is_stalled;
        self.is_stalled = is_stalled;
        (self.last_pong_at, self.last_reading) = (received, now);
        changed
    }

    fn estimate(&self, t: u64, stale_after: u64) -> ClockEstimate {
        let stale = t.saturating_sub(self.last_pong_at) > stale_after;
        let now = if self.is_stalled || stale {
            self.last_reading
        } else {
            self.predict(t).max(self.last_reading)
        };
        ClockEstimate {
            now: ShardTime(now / 1_000),
            err_ms: (self.half_rtt.div_ceil(1_000)) as u32,
            stalled: stale || self.is_stalled,
            // Rounded up to just after the time at which silence counts as a stall.
            stalls_in_ms: (!stale && !self.is_stalled)
                .then(|| ((self.last_pong_at + stale_after).saturating_sub(t) / 1_000) as u32 + 1),
        }
    }
}

/// This node's estimates of all shard clocks. Every bid reads them.
pub(crate) struct ClockEstimates {
    started: Instant,
    stale_after: u64,
    by_shard: RwLock<HashMap<ShardId, RemoteClock>>,
    /// The local time until which the estimates count as in use.
    in_use_until: AtomicU64,
    /// Counts each shard's clock discontinuities.
    changes: Mutex<HashMap<ShardId, watch::Sender<u64>>>,
}

impl ClockEstimates {
    /// Creates an empty set of estimates. One that gets no reading for `stale_after` counts as stalled.
    pub(crate) fn new(stale_after: Duration) -> ClockEstimates {
        ClockEstimates {
            started: Instant::now(),
            stale_after: stale_after.as_micros() as u64,
            by_shard: RwLock::default(),
            in_use_until: AtomicU64::new(0),
            changes: Mutex::default(),
        }
    }

    /// Subscribes to discontinuities in one shard's clock.
    pub(crate) fn changes(&self, shard: ShardId) -> watch::Receiver<u64> {
        self.changes.lock().entry(shard).or_default().subscribe()
    }

    /// Notifies the subscribers of these shards. Also called when a local replica sees a leader change, which is before
    /// the new leader's first reading.
    pub(crate) fn notify(&self, shards: &[ShardId]) {
        for shard in shards {
            let mut changes = self.changes.lock();
            changes
                .entry(*shard)
                .or_default()
                .send_modify(|n| *n = n.wrapping_add(1));
        }
    }

    /// Local monotonic time in microseconds.
    pub(crate) fn local_us(&self) -> u64 {
        self.started.elapsed().as_micros() as u64
    }

    /// The time from `t` until the next sample. While no room or bid uses the estimates, they only have to stay fresh, so
    /// `interval` is stretched. Samples fall on its multiples, so that those of all nodes share a wake-up.
    pub(crate) fn until_next_sample(&self, t: u64, interval: Duration) -> Duration {
        let mut interval = (interval.as_micros() as u64).max(1);
        if t >= self.in_use_until.load(Ordering::Relaxed) {
            interval = interval.max(self.stale_after / 2);
        }
        Duration::from_micros((interval - t % interval).max(STALL_SPAN_US + 1_000))
    }

    /// Records readings that `node` took between the local times `sent` and `received`. A quiesced node has none.
    pub(crate) fn record(&self, node: NodeId, readings: &[ClockReading], sent: u64, received: u64) {
        let mut changed = Vec::new();
        let mut by_shard = self.by_shard.write();
        if readings.is_empty() {
            // Reset the admission credit, because a value left by an old overload understates the node's capacity.
            let of_node = by_shard.values_mut().filter(|f| f.node == node);
            of_node.for_each(|f| f.admission_credit = 0);
        }
        for reading in readings {
            let (now, err) = (reading.now.0 * 1_000, (received - sent) / 2);
            match by_shard.get_mut(&reading.shard) {
                // Ignore a reading from an older epoch: it comes from a deposed leader.
                Some(old) if old.epoch > reading.epoch => {}
                Some(old) if old.epoch == reading.epoch => {
                    if old.add_sample(now, sent, received) {
                        changed.push(reading.shard);
                    }
                    (old.admission_credit, old.edges) = (reading.admission_credit, reading.edges);
                }
                _ => {
                    let fresh = RemoteClock {
                        node,
                        epoch: reading.epoch,
                        sampled_at: sent + err,
                        sample_reading: now,
                        half_rtt: err,
                        last_pong_at: received,
                        last_reading: now,
                        is_stalled: false,
                        admission_credit: reading.admission_credit,
                        edges: reading.edges,
                    };
                    by_shard.insert(reading.shard, fresh);
                    changed.push(reading.shard);
                }
            }
        }
        drop(by_shard);
        self.notify(&changed);
    }

    /// Estimates a shard's clock at the local time `t`.
    pub(crate) fn estimate(&self, shard: ShardId, t: u64) -> Option<ClockEstimate> {
        // Write rarely, because every bid comes here.
        if self.in_use_until.load(Ordering::Relaxed) < t + IN_USE_US / 2 {
            self.in_use_until.store(t + IN_USE_US, Ordering::Relaxed);
        }
        self.by_shard
            .read()
            .get(&shard)
            .map(|f| f.estimate(t, self.stale_after))
    }

    /// The shard's admission credit: how many commands its leader can drain in `proposer.queue_ms`.
    pub(crate) fn admission_credit(&self, shard: ShardId) -> Option<u32> {
        let by_shard = self.by_shard.read();
        by_shard
            .get(&shard)
            .map(|f| f.admission_credit)
            .filter(|drains| *drains > 0)
    }

    /// The number of edges that share the shard's admission credit, if its leader reports that.
    pub(crate) fn admission_edges(&self, shard: ShardId) -> Option<u32> {
        let edges = self.by_shard.read().get(&shard)?.edges;
        (edges > 0).then_some(edges)
    }

    /// The leader and term of the shard's latest reading, or `None` if that is older than `stale_after`.
    pub(crate) fn leader(&self, shard: ShardId, t: u64) -> Option<(NodeId, u64)> {
        let by_shard = self.by_shard.read();
        by_shard
            .get(&shard)
            .filter(|f| t.saturating_sub(f.last_pong_at) <= self.stale_after)
            .map(|f| (f.node, f.epoch.term))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Feeds (sent, received, reading) samples in ms, and expects (time, error, stalled) at `at_ms`.
    fn check(samples: &[(u64, u64, u64)], at_ms: u64, expect: (u64, u32, bool)) {
        let clocks = ClockEstimates::new(Duration::from_millis(200));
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
        let clocks = ClockEstimates::new(Duration::from_millis(200));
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

    #[test]
    fn a_discontinuity_wakes_only_the_subscribers_of_its_shard() {
        let clocks = ClockEstimates::new(Duration::from_millis(200));
        let subscribers = [1, 2].map(|shard| clocks.changes(ShardId(shard)));
        clocks.record(NodeId(2), &[reading(1, 1_000)], 0, 10_000);
        assert_eq!(subscribers.map(|changes| changes.has_changed().unwrap()), [true, false]);
    }

    #[test]
    fn clocks_are_sampled_at_half_the_rate_while_nothing_reads_them() {
        let clocks = ClockEstimates::new(Duration::from_millis(200));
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
        let clocks = ClockEstimates::new(Duration::from_millis(200));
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
        let clocks = ClockEstimates::new(Duration::from_millis(200));
        clocks.record(NodeId(1), &[reading(3, 500)], 0, 2_000);
        clocks.record(NodeId(2), &[reading(4, 400)], 10_000, 12_000);
        clocks.record(NodeId(1), &[reading(3, 900)], 20_000, 22_000);
        assert_eq!(clocks.leader(ShardId(1), 23_000), Some((NodeId(2), 4)));
        assert_eq!(clocks.estimate(ShardId(1), 12_000).unwrap().now, ShardTime(401));
        assert_eq!(clocks.leader(ShardId(1), 300_000), None);
        assert_eq!(clocks.leader(ShardId(2), 0), None);
    }
}
