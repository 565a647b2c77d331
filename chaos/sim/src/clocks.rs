//! Invariant S10: clock skew detection flags the faulty node and no other.
//!
//! ```text
//!   throughout       no node with correct clocks is flagged, unless two or more other clocks are faulty
//!   after the load   one clock is skewed, with no other fault:
//!                    flagged (CAUGHT_MS) --> leads nothing (GIVEN_MS) --> repaired --> cleared (TRUSTED_MS)
//! ```
//!
//! Freezes, message loss, latency and restarts do not excuse a false positive, because the detector subtracts the
//! measurement error first (`raft_store::clock::compare`). Two simultaneously faulty clocks do: the correct one can
//! then look like the outlier.

use super::{cluster::Cluster, overseer::Seen};
use client::Dice;
use raft_store::{Host, Unfit};
use std::collections::{BTreeMap, BTreeSet};

/// Detection deadline. The smallest injected drift, 7,500 ppm, reaches the threshold (50 ms within 10 s) after 7 s.
pub(super) const CAUGHT_MS: u64 = 14_000;
/// Deadline for a flagged node to give up all its leaderships.
pub(super) const GIVEN_MS: u64 = 5_000;
/// Deadline to clear a repaired node: the detector's window plus a margin. Quiesced nodes sample once a second.
pub(super) const TRUSTED_MS: u64 = 30_000;
/// How long a clock still counts as faulty after its repair.
const WRONG_FOR_MS: u64 = TRUSTED_MS;
/// Drift up to this rate counts as correct. It is under half the threshold of 0.5 %, so it must never be flagged.
const FINE_PPM: i64 = 1_000;

/// Tracks which machines have had faulty clocks.
pub(super) struct Clocks {
    dice: Dice,
    /// When each machine's clock was last faulty, in ms.
    wrong: BTreeMap<usize, u64>,
    /// The machine whose clock is skewed in the final phase.
    stray: Option<usize>,
    told: BTreeSet<usize>,
}

/// Whether a node reports itself degraded because of its clocks.
fn says_so(host: &Host) -> bool {
    let of_clocks = [Unfit::ClockRate, Unfit::ClockStep, Unfit::WallTime];
    host.unfit().borrow().iter().any(|why| of_clocks.contains(why))
}

/// Whether the machine at index `at` has flagged its own clocks.
pub(super) fn accused(cluster: &Cluster, at: usize) -> bool {
    let said = cluster.ask(|_, host| says_so(host));
    said.get(at).copied().flatten() == Some(true)
}

/// Whether the machine at index `at` reports that it leads no shard.
pub(super) fn leads_nothing(cluster: &Cluster, at: usize) -> bool {
    let leads = |node, host: &Host| {
        let mut leaders = host.leaders().into_iter();
        leaders.any(|(_, _, leader)| leader.is_some_and(|leader| leader.0 == node))
    };
    cluster.ask(leads).get(at).copied().flatten() == Some(false)
}

impl Clocks {
    pub(super) fn new(dice: Dice) -> Clocks {
        Clocks {
            dice,
            wrong: BTreeMap::new(),
            stray: None,
            told: BTreeSet::new(),
        }
    }

    /// Records a violation for each node that is flagged although its clocks are correct.
    pub(super) fn look(&mut self, cluster: &Cluster, seen: &mut Seen) {
        let now = cluster.now_ms;
        for (at, machine) in cluster.machines.iter().enumerate() {
            if machine.rate_ppm.abs() > FINE_PPM || machine.wall_error_ms != 0 {
                self.wrong.insert(at, now);
            }
        }
        self.wrong.retain(|_, at| now < *at + WRONG_FOR_MS);
        if self.wrong.len() > 1 {
            return;
        }
        for (at, accused) in cluster.ask(|_, host| says_so(host)).into_iter().enumerate() {
            let excused = self.wrong.contains_key(&at) || self.stray == Some(at);
            if accused == Some(true) && !excused && self.told.insert(at) {
                seen.find(format!(
                    "S10: node {} strays at {now}, it says; its clocks are right",
                    at + 1
                ));
            }
        }
    }

    /// Skews a random machine's clock. Returns its index and a description of the fault.
    pub(super) fn fault(&mut self, cluster: &mut Cluster) -> (usize, String) {
        let at = self.dice.below(cluster.begun as u64) as usize;
        self.stray = Some(at);
        let sign = if self.dice.chance(50) { 1 } else { -1 };
        let machine = &mut cluster.machines[at];
        let what = if self.dice.chance(30) {
            let ms = sign * self.dice.between(2_000, 7_200_000) as i64;
            machine.wall_error_ms = ms;
            format!("a wall clock {ms} ms off")
        } else {
            let ppm = sign * self.dice.between(7_500, 50_000) as i64;
            machine.rate_ppm = ppm;
            format!("a clock {ppm} ppm fast")
        };
        (at, what)
    }
}
