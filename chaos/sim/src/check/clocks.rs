//! Invariant S10: clock skew detection flags the faulty node and no other.
//!
//! ```text
//!   throughout       no node with correct clocks is flagged, unless two or more other clocks are faulty
//!   after the load   one clock is skewed, with no other fault:
//!                    flagged --> leads nothing --> repaired --> cleared, each within its deadline
//! ```
//!
//! Freezes, message loss, latency and restarts do not excuse a false positive, because the detector subtracts the
//! measurement error first (`raft_store::clock::skew`). Two simultaneously faulty clocks do: the correct one can
//! then look like the outlier.

use super::invariants::Invariants;
use crate::world::cluster::Cluster;
use client::SeededRng;
use raft_store::{HealthProblem, Host};
use std::collections::{BTreeMap, BTreeSet};

/// Detection deadline. The smallest injected drift, 7,500 ppm, reaches the threshold (50 ms within 10 s) after 7 s.
pub(crate) const DETECTION_DEADLINE_MS: u64 = 14_000;
/// Deadline for a flagged node to give up all its leaderships.
pub(crate) const STEP_DOWN_DEADLINE_MS: u64 = 5_000;
/// Deadline to clear a repaired node: the detector's window plus a margin. Quiesced nodes sample once a second.
pub(crate) const CLEAR_DEADLINE_MS: u64 = 30_000;
/// How long a clock still counts as faulty after its repair.
const FAULTY_AFTER_REPAIR_MS: u64 = CLEAR_DEADLINE_MS;
/// Drift up to this rate counts as correct. It is under half the threshold of 0.5 %, so it must never be flagged.
const TOLERATED_DRIFT_PPM: i64 = 1_000;

/// Tracks which machines have had faulty clocks.
pub(crate) struct SkewChecker {
    rng: SeededRng,
    /// Added to the injected drift. The detector subtracts a measurement error of up to one round trip in its 10 s
    /// window, which raises its threshold by 100 ppm for each millisecond. The margin is one half, as on a LAN.
    distance_ppm: u64,
    /// When each machine's clock was last faulty, in ms.
    last_faulty_ms: BTreeMap<usize, u64>,
    /// The machine whose clock is skewed in the final phase.
    skewed: Option<usize>,
    reported: BTreeSet<usize>,
}

/// Whether a node reports itself degraded because of its clocks.
fn reports_clock_fault(host: &Host) -> bool {
    let clock_faults = [
        HealthProblem::ClockRate,
        HealthProblem::ClockStep,
        HealthProblem::WallTime,
    ];
    host.health_problems()
        .borrow()
        .iter()
        .any(|reason| clock_faults.contains(reason))
}

/// Whether the machine at index `at` has flagged its own clocks.
pub(crate) fn is_flagged(cluster: &Cluster, at: usize) -> bool {
    let flags = cluster.query_hosts(|_, host| reports_clock_fault(host));
    flags.get(at).copied().flatten() == Some(true)
}

/// Whether the machine at index `at` reports that it leads no shard.
pub(crate) fn leads_nothing(cluster: &Cluster, at: usize) -> bool {
    let leads = |node, host: &Host| {
        let mut leaders = host.leaders().into_iter();
        leaders.any(|(_, _, leader)| leader.is_some_and(|leader| leader.0 == node))
    };
    cluster.query_hosts(leads).get(at).copied().flatten() == Some(false)
}

impl SkewChecker {
    pub(crate) fn new(rng: SeededRng, round_trip_ms: u64) -> SkewChecker {
        SkewChecker {
            rng,
            distance_ppm: 150 * round_trip_ms,
            last_faulty_ms: BTreeMap::new(),
            skewed: None,
            reported: BTreeSet::new(),
        }
    }

    /// Records a violation for each node that is flagged although its clocks are correct.
    pub(crate) fn check(&mut self, cluster: &Cluster, invariants: &mut Invariants) {
        let now = cluster.now_ms;
        for (at, machine) in cluster.machines.iter().enumerate() {
            if machine.rate_ppm.abs() > TOLERATED_DRIFT_PPM || machine.wall_error_ms != 0 {
                self.last_faulty_ms.insert(at, now);
            }
        }
        self.last_faulty_ms.retain(|_, at| now < *at + FAULTY_AFTER_REPAIR_MS);
        if self.last_faulty_ms.len() > 1 {
            return;
        }
        for (at, is_flagged) in cluster
            .query_hosts(|_, host| reports_clock_fault(host))
            .into_iter()
            .enumerate()
        {
            let excused = self.last_faulty_ms.contains_key(&at) || self.skewed == Some(at);
            if is_flagged == Some(true) && !excused && self.reported.insert(at) {
                invariants.report(format!(
                    "S10: node {} flagged its clocks at {now} ms, but they are correct",
                    at + 1
                ));
            }
        }
    }

    /// Skews a random machine's clock. Returns its index and a description of the fault.
    pub(crate) fn inject_skew(&mut self, cluster: &mut Cluster) -> (usize, String) {
        let at = self.rng.below(cluster.booted as u64) as usize;
        self.skewed = Some(at);
        let sign = if self.rng.chance(50) { 1 } else { -1 };
        let machine = &mut cluster.machines[at];
        let description = if self.rng.chance(30) {
            let ms = sign * self.rng.between(2_000, 7_200_000) as i64;
            machine.wall_error_ms = ms;
            format!("a wall clock offset of {ms} ms")
        } else {
            let ppm = sign * (self.rng.between(7_500, 50_000) + self.distance_ppm) as i64;
            machine.rate_ppm = ppm;
            format!("a clock drift of {ppm} ppm")
        };
        (at, description)
    }
}
