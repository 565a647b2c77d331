//! Cluster time: exchanges clock samples with peers, provides the median wall time, and reports clock faults.
//!
//! ```text
//!   heartbeat out: word(node) --------> {mono, wall, echo}                Host::clock()  <-- status
//!   heartbeat in:  hear(node, word) --> compare
//!   each tick:     look() ------------> faulty clocks --> Fitness, peers to avoid, metrics
//!                                       median --> wall(): scheduled starts, here and in every proposer
//! ```
//!
//! **A node with a faulty clock** transfers its leaderships to healthy nodes, receives none, and campaigns after all
//! healthy nodes. It still campaigns, because it may have a shard's only complete replica, and the bounded clock
//! (`reading`) limits the harm. It is healthy again after one full window without a fault.
//!
//! **Between samples** wall time advances by the smaller of the elapsed times on the two local clocks. Either may jump,
//! and a scheduled start that is one heartbeat late is better than one that is an hour early.
//!
//! `compare` has the arithmetic, and `host::care` transfers the leaderships.

use super::{
    compare::{Clocks, Compare, Echo, Fault, Options, Word},
    time::Time,
};
use crate::{
    fitness::{Fitness, Unfit},
    metrics,
};
use auction::Wall;
use parking_lot::Mutex;
use placement::NodeId;
use proto::raft::v1 as pb;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// A node's clock status, for operators.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NodeClock {
    /// The median wall time and its error.
    pub wall: Wall,
    /// The local wall clock minus the median.
    pub wall_off_ms: i64,
    /// Number of clocks in the median.
    pub voices: usize,
    /// How much faster each peer's monotonic clock runs than the local one.
    pub rates_ppm: BTreeMap<NodeId, i64>,
    /// This node's health problems, each with a description.
    pub unfit: Vec<(Unfit, String)>,
    /// Peers with a faulty clock. This node transfers no leadership to them.
    pub shunned: Vec<NodeId>,
}

/// The most recently computed median.
#[derive(Clone, Copy, Debug)]
struct Found {
    /// The median minus the local monotonic clock, in microseconds. `by_wall` is the same for the wall clock.
    by_mono: i64,
    by_wall: i64,
    error: u64,
    voices: usize,
}

#[derive(Debug, Default)]
struct Judged {
    /// The latest monotonic clock fault, and when it was seen by the caller's clock.
    fault: Option<(u64, Fault)>,
    /// The latest wall clock fault: when it was seen, and the offset in microseconds.
    wall: Option<(u64, i64)>,
    rates: BTreeMap<NodeId, i64>,
    strays: BTreeSet<NodeId>,
}

/// This node's view of cluster time and clock health.
#[derive(Debug)]
pub(crate) struct Fleet {
    /// This process's incarnation.
    life: u64,
    time: Time,
    options: Options,
    compare: Mutex<Compare>,
    fitness: Arc<Fitness>,
    found: Mutex<Found>,
    judged: Mutex<Judged>,
}

impl Fleet {
    pub(crate) fn new(time: Time, options: Options, fitness: Arc<Fitness>) -> Fleet {
        let found = Found {
            by_mono: gap(time.wall_us(), time.mono_us()),
            by_wall: 0,
            error: 0,
            voices: 1,
        };
        // 0 is reserved: it is the echo of a peer that does not report incarnations.
        let life = rand::random::<u64>().max(1);
        Fleet {
            life,
            time,
            options,
            compare: Mutex::new(Compare::new(options, life)),
            fitness,
            found: Mutex::new(found),
            judged: Mutex::default(),
        }
    }

    /// This process's incarnation.
    pub(crate) fn life(&self) -> u64 {
        self.life
    }

    /// The node's health state.
    pub(crate) fn fitness(&self) -> &Arc<Fitness> {
        &self.fitness
    }

    fn clocks(&self) -> Clocks {
        Clocks {
            mono: self.time.mono_us(),
            wall: self.time.wall_us(),
        }
    }

    /// A fresh clock sample to send to `node`.
    pub(crate) fn word(&self, node: NodeId) -> pb::ClockWord {
        // Read the clocks after locking, because any later delay counts as round-trip time.
        let compare = self.compare.lock();
        let clocks = self.clocks();
        let echo = compare.echo(node, clocks);
        pb::ClockWord {
            mono_us: clocks.mono,
            wall_us: clocks.wall,
            echo_us: echo.map_or(0, |echo| echo.mono),
            held_us: echo.map(|echo| echo.held),
            echo_life: echo.map_or(0, |echo| echo.life),
        }
    }

    /// Records a peer's clock sample.
    pub(crate) fn hear(&self, node: NodeId, life: u64, word: Option<pb::ClockWord>) {
        if let Some(word) = word {
            let clocks = Clocks {
                mono: word.mono_us,
                wall: word.wall_us,
            };
            let echo = word.held_us.map(|held| Echo {
                life: word.echo_life,
                mono: word.echo_us,
                held,
            });
            self.compare
                .lock()
                .hear(node, life, self.clocks(), Word { clocks, echo });
        }
    }

    /// Whether this node considers a peer's monotonic clock faulty.
    pub(crate) fn strays(&self, node: NodeId) -> bool {
        self.judged.lock().strays.contains(&node)
    }

    /// The cluster's median wall time.
    pub(crate) fn wall(&self) -> Wall {
        let now = self.clocks();
        let found = *self.found.lock();
        let us = now
            .mono
            .saturating_add_signed(found.by_mono)
            .min(now.wall.saturating_add_signed(found.by_wall));
        Wall {
            ms: us / 1_000,
            error_ms: found.error.div_ceil(1_000),
        }
    }

    /// Recomputes the median and the faults. `at` is the caller's time in milliseconds, used only to expire faults.
    pub(crate) fn look(&self, at: u64) {
        let (drifts, fault, strays, wall, now) = {
            let compare = self.compare.lock();
            let now = self.clocks();
            let drifts = compare.drifts(now);
            let fault = compare.own_fault(&drifts);
            let strays = compare.strays(&drifts);
            (drifts, fault, strays, compare.wall(now), now)
        };
        *self.found.lock() = Found {
            by_mono: wall.base,
            by_wall: wall.off.saturating_neg(),
            error: wall.error,
            voices: wall.voices,
        };
        metrics::wall(wall.off, wall.error);
        let mut judged = self.judged.lock();
        let jumped = |fault: &Option<(u64, Fault)>| matches!(fault, Some((_, Fault::Step { .. })));
        let before = jumped(&judged.fault);
        if let Some(fault) = fault {
            judged.fault = Some((at, fault));
        }
        if wall.wrong {
            judged.wall = Some((at, wall.off));
        }
        let window = self.options.window_ms;
        let over = |since: u64| at.saturating_sub(since) >= window;
        judged.fault = judged.fault.filter(|fault| fault.0 == at || !over(fault.0));
        judged.wall = judged.wall.filter(|wall| wall.0 == at || !over(wall.0));
        if jumped(&judged.fault) && !before {
            metrics::jumped();
        }
        judged.strays = strays.into_iter().collect();
        judged.rates = drifts.iter().map(|(node, drift)| (*node, drift.rate_ppm)).collect();
        for (node, ppm) in &judged.rates {
            metrics::rate(*node, *ppm);
        }
        self.tell(judged.fault.map(|fault| fault.1), judged.wall.map(|wall| wall.1));
        tracing::trace!(mono = now.mono, "clocks compared");
    }

    fn tell(&self, fault: Option<Fault>, wall_off: Option<i64>) {
        let (rate, step) = (
            matches!(fault, Some(Fault::Rate { .. })),
            matches!(fault, Some(Fault::Step { .. })),
        );
        self.fitness.set(Unfit::ClockRate, rate);
        self.fitness.set(Unfit::ClockStep, step);
        self.fitness.set(Unfit::WallTime, wall_off.is_some());
    }

    /// The clock status, for operators.
    pub(crate) fn status(&self) -> NodeClock {
        let wall = self.wall();
        let found = *self.found.lock();
        let judged = self.judged.lock();
        let line = |reason: Unfit| match (reason, judged.fault, judged.wall) {
            (Unfit::ClockRate, Some((_, Fault::Rate { ppm })), _) => {
                format!("the monotonic clock runs {ppm} ppm faster than most peers'")
            }
            (Unfit::ClockStep, Some((_, Fault::Step { ms })), _) => format!("the monotonic clock jumped by {ms} ms"),
            (Unfit::WallTime, _, Some((_, us))) => format!("the wall clock is {} ms off the median", us / 1_000),
            (other, ..) => other.says().to_owned(),
        };
        let reasons = self.fitness.reasons();
        NodeClock {
            wall,
            wall_off_ms: found.by_wall.saturating_neg() / 1_000,
            voices: found.voices,
            rates_ppm: judged.rates.clone(),
            unfit: reasons.into_iter().map(|reason| (reason, line(reason))).collect(),
            shunned: judged.strays.iter().copied().collect(),
        }
    }
}

fn gap(a: u64, b: u64) -> i64 {
    let of = |us: u64| i64::try_from(us).unwrap_or(i64::MAX);
    of(a) - of(b)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::time::Source;
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

    /// Manually set clocks.
    #[derive(Debug, Default)]
    struct Hands {
        mono: AtomicU64,
        wall: AtomicU64,
    }

    impl Source for Hands {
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
    fn wall_time_between_looks_goes_by_the_slower_clock() {
        for (mono, wall, went) in [
            (40, 40, 40),
            (40, 3_600_040, 40),
            (2_040, 40, 40),
            (40, 0, 0),
            (0, 40, 0),
        ] {
            let hands = Arc::new(Hands::default());
            hands.wall.store(9_000_000 * MS, Relaxed);
            let fleet = Fleet::new(Time::of(hands.clone()), Options::default(), Arc::default());
            fleet.look(0);
            assert_eq!(fleet.wall().ms, 9_000_000);
            hands.mono.fetch_add(mono * MS, Relaxed);
            hands.wall.fetch_add(wall * MS, Relaxed);
            assert_eq!(fleet.wall().ms, 9_000_000 + went, "mono {mono}, wall {wall}");
        }
    }

    #[test]
    fn a_reason_holds_for_a_window_after_it_was_last_seen() {
        let (hands, window) = (Arc::new(Hands::default()), Options::default().window_ms);
        let fleet = Fleet::new(Time::of(hands.clone()), Options::default(), Arc::default());
        let peers = |fleet: &Fleet, wall: u64| {
            for node in [2, 3] {
                let echo = fleet.word(NodeId(node)).mono_us;
                let word = pb::ClockWord {
                    mono_us: echo,
                    wall_us: wall,
                    echo_us: echo,
                    held_us: Some(0),
                    echo_life: fleet.life(),
                };
                fleet.hear(NodeId(node), 1, Some(word));
            }
        };
        peers(&fleet, 5_000_000 * MS);
        fleet.look(100);
        assert_eq!(fleet.fitness().reasons().len(), 1);
        assert_eq!(fleet.status().wall_off_ms, -5_000_000);
        // Correct the wall clock.
        hands.wall.store(5_000_000 * MS, Relaxed);
        fleet.look(200);
        assert!(!fleet.fitness().is_fit());
        fleet.look(99 + window);
        assert!(!fleet.fitness().is_fit());
        fleet.look(100 + window);
        assert!(fleet.fitness().is_fit());
    }
}
