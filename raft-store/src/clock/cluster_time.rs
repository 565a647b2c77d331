//! Cluster time: exchanges clock samples with peers, provides the median wall time, and reports clock faults.
//!
//! ```text
//!   heartbeat out: sample_for(node) --> {mono, wall, echo}
//!   heartbeat in:  record_sample() ---> SkewDetector
//!   each tick:     update() ----------> faulty clocks --> NodeHealth, peers to avoid, metrics
//!                                       median --> wall(): scheduled starts, here and in every proposer
//! ```
//!
//! **A node with a faulty clock** transfers its leaderships to healthy nodes, receives none, and campaigns after all
//! healthy nodes. It still campaigns, because it may have a shard's only complete replica, and the bounded clock
//! (`leader_clock`) limits the harm. It is healthy again after one full window without a fault.
//!
//! **Between samples** wall time advances by the smaller of the elapsed times on the two local clocks. Either may jump,
//! and a scheduled start that is one heartbeat late is better than one that is an hour early.
//!
//! `skew` has the arithmetic, and `host::health_monitor` transfers the leaderships.

use super::{
    hybrid::HybridClock,
    skew::{ClockFault, ClockPair, ClockSample, SampleEcho, SkewDetector, SkewOptions},
    source::NodeTime,
};
use crate::{error::HealthProblem, health::NodeHealth, metrics};
use auction::WallTime;
use parking_lot::Mutex;
use placement::NodeId;
use proto::raft::v1 as pb;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// A node's clock status, for operators.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClockStatus {
    /// The median wall time and its error.
    pub wall: WallTime,
    /// The local wall clock minus the median.
    pub wall_offset_ms: i64,
    /// Number of clocks in the median.
    pub sources: usize,
    /// How much faster each peer's monotonic clock runs than the local one.
    pub rates_ppm: BTreeMap<NodeId, i64>,
    /// This node's health problems, each with a description.
    pub problems: Vec<(HealthProblem, String)>,
    /// Peers with a faulty clock. This node transfers no leadership to them.
    pub faulty_peers: Vec<NodeId>,
}

/// The most recently computed median.
#[derive(Clone, Copy, Debug)]
struct MedianOffsets {
    /// The median minus the local monotonic clock, in microseconds. `from_wall` is the same for the wall clock.
    from_mono: i64,
    from_wall: i64,
    error: u64,
    sources: usize,
}

#[derive(Debug, Default)]
struct ClockFaults {
    /// The latest monotonic clock fault, and when it was seen by the caller's clock.
    fault: Option<(u64, ClockFault)>,
    /// The latest wall clock fault: when it was seen, and the offset in microseconds.
    wall: Option<(u64, i64)>,
    rates: BTreeMap<NodeId, i64>,
    faulty_peers: BTreeSet<NodeId>,
}

/// This node's view of cluster time and clock health.
#[derive(Debug)]
pub(crate) struct ClusterTime {
    /// This process's incarnation.
    incarnation: u64,
    time: NodeTime,
    options: SkewOptions,
    detector: Mutex<SkewDetector>,
    health: Arc<NodeHealth>,
    median: Mutex<MedianOffsets>,
    faults: Mutex<ClockFaults>,
    pub(crate) hybrid: HybridClock,
}

impl ClusterTime {
    pub(crate) fn new(time: NodeTime, options: SkewOptions, health: Arc<NodeHealth>) -> ClusterTime {
        let median = MedianOffsets {
            from_mono: signed_diff(time.wall_us(), time.mono_us()),
            from_wall: 0,
            error: 0,
            sources: 1,
        };
        // 0 is reserved: it is the echo of a peer that does not report incarnations.
        let incarnation = rand::random::<u64>().max(1);
        ClusterTime {
            incarnation,
            time,
            options,
            detector: Mutex::new(SkewDetector::new(options, incarnation)),
            health,
            median: Mutex::new(median),
            faults: Mutex::default(),
            hybrid: HybridClock::default(),
        }
    }

    /// This process's incarnation.
    pub(crate) fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// The node's health state.
    pub(crate) fn health(&self) -> &Arc<NodeHealth> {
        &self.health
    }

    fn clocks(&self) -> ClockPair {
        ClockPair {
            mono: self.time.mono_us(),
            wall: self.time.wall_us(),
        }
    }

    /// A fresh clock sample to send to `node`.
    pub(crate) fn sample_for(&self, node: NodeId) -> pb::ClockSample {
        // Read the clocks after locking, because any later delay counts as round-trip time.
        let detector = self.detector.lock();
        let clocks = self.clocks();
        let echo = detector.echo(node, clocks);
        pb::ClockSample {
            mono_us: clocks.mono,
            wall_us: clocks.wall,
            echo_us: echo.map_or(0, |echo| echo.mono),
            held_us: echo.map(|echo| echo.held_us),
            echo_incarnation: echo.map_or(0, |echo| echo.incarnation),
            timestamp_us: self.hybrid.latest(),
        }
    }

    /// Records a peer's clock sample. Returns the round trip that it completes, in milliseconds.
    pub(crate) fn record_sample(&self, node: NodeId, incarnation: u64, sample: Option<pb::ClockSample>) -> Option<u64> {
        let sample = sample?;
        self.hybrid.observe(sample.timestamp_us);
        let clocks = ClockPair {
            mono: sample.mono_us,
            wall: sample.wall_us,
        };
        let echo = sample.held_us.map(|held_us| SampleEcho {
            incarnation: sample.echo_incarnation,
            mono: sample.echo_us,
            held_us,
        });
        let mut detector = self.detector.lock();
        let (now, sample) = (self.clocks(), ClockSample { clocks, echo });
        detector.record_sample(node, incarnation, now, sample);
        detector.round_trip(now, sample).map(|us| us / 1_000)
    }

    /// Whether neither this node's monotonic clock nor the peer's is faulty. A round trip is measured with both.
    pub(crate) fn can_time(&self, node: NodeId) -> bool {
        let faults = self.faults.lock();
        faults.fault.is_none() && !faults.faulty_peers.contains(&node)
    }

    /// Whether this node considers a peer's monotonic clock faulty.
    pub(crate) fn is_faulty(&self, node: NodeId) -> bool {
        self.faults.lock().faulty_peers.contains(&node)
    }

    /// The cluster's median wall time.
    pub(crate) fn wall(&self) -> WallTime {
        let (us, error_us) = self.wall_us();
        WallTime {
            ms: us / 1_000,
            error_ms: error_us.div_ceil(1_000),
        }
    }

    /// Issues a timestamp of the hybrid logical clock.
    pub(crate) fn timestamp_us(&self) -> u64 {
        self.hybrid.issue(self.wall_us().0)
    }

    /// The median wall time and its error.
    fn wall_us(&self) -> (u64, u64) {
        let now = self.clocks();
        let median = *self.median.lock();
        let us = now
            .mono
            .saturating_add_signed(median.from_mono)
            .min(now.wall.saturating_add_signed(median.from_wall));
        (us, median.error)
    }

    /// Recomputes the median and the faults. `at` is the caller's time in milliseconds, used only to expire faults.
    pub(crate) fn update(&self, at: u64) {
        let (drifts, fault, faulty_peers, wall, now) = {
            let detector = self.detector.lock();
            let now = self.clocks();
            let drifts = detector.drifts(now);
            let fault = detector.own_fault(&drifts);
            let faulty_peers = detector.faulty_peers(&drifts);
            (drifts, fault, faulty_peers, detector.wall(now), now)
        };
        *self.median.lock() = MedianOffsets {
            from_mono: wall.base,
            from_wall: wall.local_offset.saturating_neg(),
            error: wall.error,
            sources: wall.sources,
        };
        metrics::wall_clock_offset(wall.local_offset, wall.error);
        let mut faults = self.faults.lock();
        let jumped = |fault: &Option<(u64, ClockFault)>| matches!(fault, Some((_, ClockFault::Step { .. })));
        let before = jumped(&faults.fault);
        if let Some(fault) = fault {
            faults.fault = Some((at, fault));
        }
        if wall.is_outlier {
            faults.wall = Some((at, wall.local_offset));
        }
        let window = self.options.window_ms;
        let expired = |since: u64| at.saturating_sub(since) >= window;
        faults.fault = faults.fault.filter(|fault| fault.0 == at || !expired(fault.0));
        faults.wall = faults.wall.filter(|wall| wall.0 == at || !expired(wall.0));
        if jumped(&faults.fault) && !before {
            metrics::clock_jumped();
        }
        faults.faulty_peers = faulty_peers.into_iter().collect();
        faults.rates = drifts.iter().map(|(node, drift)| (*node, drift.rate_ppm)).collect();
        for (node, ppm) in &faults.rates {
            metrics::peer_clock_rate(*node, *ppm);
        }
        self.report_faults(faults.fault.map(|fault| fault.1), faults.wall.map(|wall| wall.1));
        tracing::trace!(mono = now.mono, "clocks compared");
    }

    fn report_faults(&self, fault: Option<ClockFault>, wall_off: Option<i64>) {
        let (rate, step) = (
            matches!(fault, Some(ClockFault::Rate { .. })),
            matches!(fault, Some(ClockFault::Step { .. })),
        );
        self.health.set(HealthProblem::ClockRate, rate);
        self.health.set(HealthProblem::ClockStep, step);
        self.health.set(HealthProblem::WallTime, wall_off.is_some());
    }

    /// The clock status, for operators.
    pub(crate) fn status(&self) -> ClockStatus {
        let wall = self.wall();
        let median = *self.median.lock();
        let faults = self.faults.lock();
        let describe = |reason: HealthProblem| match (reason, faults.fault, faults.wall) {
            (HealthProblem::ClockRate, Some((_, ClockFault::Rate { ppm })), _) => {
                format!("the monotonic clock runs {ppm} ppm faster than most peers'")
            }
            (HealthProblem::ClockStep, Some((_, ClockFault::Step { ms })), _) => {
                format!("the monotonic clock jumped by {ms} ms")
            }
            (HealthProblem::WallTime, _, Some((_, us))) => {
                format!("the wall clock is {} ms off the median", us / 1_000)
            }
            (other, ..) => other.description().to_owned(),
        };
        let reasons = self.health.problems();
        ClockStatus {
            wall,
            wall_offset_ms: median.from_wall.saturating_neg() / 1_000,
            sources: median.sources,
            rates_ppm: faults.rates.clone(),
            problems: reasons.into_iter().map(|reason| (reason, describe(reason))).collect(),
            faulty_peers: faults.faulty_peers.iter().copied().collect(),
        }
    }
}

fn signed_diff(a: u64, b: u64) -> i64 {
    let of = |us: u64| i64::try_from(us).unwrap_or(i64::MAX);
    of(a) - of(b)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::source::TimeSource;
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

    /// Manually set clocks.
    #[derive(Debug, Default)]
    struct ManualClocks {
        mono: AtomicU64,
        wall: AtomicU64,
    }

    impl TimeSource for ManualClocks {
        fn mono_us(&self) -> u64 {
            self.mono.load(Relaxed)
        }
        fn wall_us(&self) -> u64 {
            self.wall.load(Relaxed)
        }
    }

    const MS: u64 = 1_000;

    /// Each row is (monotonic advance, wall clock advance, expected advance of cluster time), in milliseconds.
    #[test]
    fn wall_time_between_samples_follows_the_slower_clock() {
        for (mono, wall, advanced) in [
            (40, 40, 40),
            (40, 3_600_040, 40),
            (2_040, 40, 40),
            (40, 0, 0),
            (0, 40, 0),
        ] {
            let clocks = Arc::new(ManualClocks::default());
            clocks.wall.store(9_000_000 * MS, Relaxed);
            let cluster_time = ClusterTime::new(
                NodeTime::from_source(clocks.clone()),
                SkewOptions::default(),
                Arc::default(),
            );
            cluster_time.update(0);
            assert_eq!(cluster_time.wall().ms, 9_000_000);
            clocks.mono.fetch_add(mono * MS, Relaxed);
            clocks.wall.fetch_add(wall * MS, Relaxed);
            assert_eq!(cluster_time.wall().ms, 9_000_000 + advanced, "mono {mono}, wall {wall}");
        }
    }

    #[test]
    fn clock_fault_persists_for_one_window() {
        let (clocks, window) = (Arc::new(ManualClocks::default()), SkewOptions::default().window_ms);
        let cluster_time = ClusterTime::new(
            NodeTime::from_source(clocks.clone()),
            SkewOptions::default(),
            Arc::default(),
        );
        let peers = |cluster_time: &ClusterTime, wall: u64| {
            for node in [2, 3] {
                let echo = cluster_time.sample_for(NodeId(node)).mono_us;
                let sample = pb::ClockSample {
                    mono_us: echo,
                    wall_us: wall,
                    echo_us: echo,
                    held_us: Some(0),
                    echo_incarnation: cluster_time.incarnation(),
                    timestamp_us: 0,
                };
                cluster_time.record_sample(NodeId(node), 1, Some(sample));
            }
        };
        peers(&cluster_time, 5_000_000 * MS);
        cluster_time.update(100);
        assert_eq!(cluster_time.health().problems().len(), 1);
        assert_eq!(cluster_time.status().wall_offset_ms, -5_000_000);
        // Correct the wall clock.
        clocks.wall.store(5_000_000 * MS, Relaxed);
        cluster_time.update(200);
        assert!(!cluster_time.health().is_healthy());
        cluster_time.update(99 + window);
        assert!(!cluster_time.health().is_healthy());
        cluster_time.update(100 + window);
        assert!(cluster_time.health().is_healthy());
    }
}
