//! The placement reconciler: a pure function from the desired and observed cluster state to the next steps.
//!
//! ```text
//!   shard 0 (ClusterMap) --.                        .--> the next map version, stored by compare-and-set
//!                          +--> decide --Decision---+--> work for group leaders, which may fail or be repeated
//!   nodes (Facts) ---------'                        '--> what each shard is waiting for
//! ```
//!
//! A step is recorded only after it is observed, and work is only ever the step after the recorded one. A crash at any
//! point therefore costs only time: the next meta leader polls and continues. A half-finished membership change appears
//! as a joint configuration and is completed first. An uncommitted one is ignored, because the group's next leader may
//! not have it. A recorded step that the membership does not confirm is moved back to match.
//!
//! Three rules keep it safe:
//! - Replica ids are never reused, so a wiped replica cannot vote twice.
//! - Work is tied to the observed membership, and a group's leader rejects it if the membership has changed. A deposed
//!   meta leader therefore cannot undo its successor's work.
//! - A replica is dropped from the map only after it has left the membership, and only then does its node delete it.
//!
//! Three more limit disruption: a node takes part in at most `per_node` moves, planned work waits a bounded time for a
//! moment without an imminent close (`quiet`), and nothing starts while rebalancing is paused.

mod advance;
mod begin;
mod quiet;
mod rejoin;
#[cfg(test)]
mod tests;

pub use quiet::QuietWaits;

use crate::{ClusterMap, NodeId, ReplicaId, Rules, ShardId, Standing};
use std::collections::{BTreeMap, BTreeSet};

/// The wait reason for a shard with an imminent close.
const CLOSES_SOON: &str = "a live auction closes soon";

/// How moves are paced.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    /// Maximum number of concurrent moves per node.
    pub per_node: usize,
    /// Planned work avoids a shard in which a live auction closes within this time.
    pub hot_ms: u64,
    /// Longest total time for which imminent closes delay a shard's planned work.
    pub quiet_wait_ms: u64,
    /// A new replica has caught up when it lags by at most this many entries.
    pub lag_max: u64,
    /// A node that is unreachable for this long is marked lost, and its replicas are replaced.
    pub dead_after_ms: u64,
    /// Placement parameters.
    pub rules: Rules,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            per_node: 2,
            hot_ms: 30_000,
            quiet_wait_ms: 60_000,
            lag_max: 64,
            dead_after_ms: 300_000,
            rules: Rules::default(),
        }
    }
}

/// A Raft group's state, as reported by its leader.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct GroupFacts {
    /// The leader's node.
    pub leader: NodeId,
    /// The voters: one set, or two in a joint configuration.
    pub voters: Vec<BTreeSet<ReplicaId>>,
    /// The learners.
    pub learners: BTreeSet<ReplicaId>,
    /// Whether this membership is uncommitted, so that another leader could revert it.
    pub pending: bool,
    /// Each other replica's lag in entries, as far as the leader knows.
    pub lag: BTreeMap<ReplicaId, u64>,
    /// The time until its next live auction closes.
    pub closes_in_ms: Option<u64>,
}

impl GroupFacts {
    /// Whether a membership change is in progress, so that no decision can rely on the membership.
    pub(crate) fn is_changing(&self) -> bool {
        self.pending || self.voters.len() > 1
    }

    pub(crate) fn closes_within(&self, window_ms: u64) -> bool {
        self.closes_in_ms.is_some_and(|in_ms| in_ms <= window_ms)
    }

    /// All voters, from both sets of a joint configuration.
    pub(crate) fn voting(&self) -> BTreeSet<ReplicaId> {
        self.voters.iter().flatten().copied().collect()
    }

    pub(crate) fn votes(&self, replica: ReplicaId) -> bool {
        self.voters.iter().any(|set| set.contains(&replica))
    }

    pub(crate) fn is_member(&self, replica: ReplicaId) -> bool {
        self.votes(replica) || self.learners.contains(&replica)
    }
}

/// The observed cluster state from one poll.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Facts {
    /// The current Unix time.
    pub now_ms: u64,
    /// How long each node has been unreachable. Nodes that were never polled are absent.
    pub silent_ms: BTreeMap<NodeId, u64>,
    /// For each node that responded, the map version according to which it has opened and closed its replicas.
    pub knows: BTreeMap<NodeId, u64>,
    /// The open replicas of each node that responded.
    pub seats: BTreeMap<NodeId, BTreeMap<ShardId, ReplicaId>>,
    /// The groups whose leader responded.
    pub groups: BTreeMap<ShardId, GroupFacts>,
    /// How long each shard's work has waited for a quiet moment.
    pub quiet_waits: QuietWaits,
}

impl Facts {
    /// Whether the node responded to the last poll.
    #[must_use]
    pub fn alive(&self, node: NodeId) -> bool {
        self.seats.contains_key(&node)
    }
}

/// An operation for a group's leader.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Work {
    /// Adds a replica on a node as a learner.
    AddLearner(ReplicaId, NodeId),
    /// Promotes a learner to a voter.
    Promote(ReplicaId),
    /// Transfers leadership, to the given node if it can lead.
    HandOver(Option<NodeId>),
    /// Removes a replica, or demotes it to a learner.
    Remove {
        /// The replica.
        replica: ReplicaId,
        /// Whether it stays as a learner.
        keep: bool,
    },
    /// Completes a half-finished membership change by leaving the joint configuration.
    Settle,
}

impl Work {
    /// The operation's display name.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Work::AddLearner(..) => "add learner",
            Work::Promote(_) => "promote",
            Work::HandOver(_) => "hand over",
            Work::Remove { .. } => "remove",
            Work::Settle => "settle",
        }
    }
}

/// The result of one reconciliation pass.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Decision {
    /// The new map, if it changed. Store it before doing any of the work.
    pub map: Option<ClusterMap>,
    /// One log line per change.
    pub news: Vec<String>,
    /// Operations for group leaders, as (shard, leader, operation).
    pub work: Vec<(ShardId, NodeId, Work)>,
    /// What each blocked move or leadership transfer is waiting for.
    pub waits: BTreeMap<ShardId, String>,
}

/// Runs one reconciliation pass.
#[must_use]
pub fn decide(map: &ClusterMap, facts: &Facts, limits: &Limits) -> Decision {
    let mut run = Run {
        map: map.clone(),
        facts,
        limits,
        out: Decision::default(),
    };
    if !map.steering.paused {
        run.lose_the_silent();
        run.revert_moves_to_lost_replicas(map);
        run.advance_moves();
        run.replace_lost_meta_voter(map);
        run.replace_hurt(map);
        run.begin_moves();
    }
    run.forget_the_gone();
    run.tidy_groups(map);
    run.relieve_draining();
    let Run {
        map: mut next, mut out, ..
    } = run;
    out.map = (!out.news.is_empty()).then(|| {
        next.steering.version = map.steering.version + 1;
        next
    });
    out
}

/// The working state of one pass.
struct Run<'a> {
    map: ClusterMap,
    facts: &'a Facts,
    limits: &'a Limits,
    out: Decision,
}

impl Run<'_> {
    fn news(&mut self, line: String) {
        self.out.news.push(line);
    }

    fn wait(&mut self, shard: ShardId, why: impl Into<String>) {
        self.out.waits.insert(shard, why.into());
    }

    fn work(&mut self, shard: ShardId, work: Work) {
        if let Some(group) = self.facts.groups.get(&shard) {
            self.out.work.push((shard, group.leader, work));
        }
    }

    /// Whether a majority of `voters` is running on reachable nodes.
    fn majority_alive(&self, shard: ShardId, voters: &BTreeSet<ReplicaId>) -> bool {
        let open = voters.iter().filter(|replica| self.is_open(shard, **replica));
        open.count() * 2 > voters.len()
    }

    /// Marks nodes that were unreachable for too long as lost, if other nodes can take their shards.
    fn lose_the_silent(&mut self) {
        let silent: Vec<NodeId> = self
            .facts
            .silent_ms
            .iter()
            .filter(|(node, ms)| {
                let standing = self.map.standing(**node);
                **ms >= self.limits.dead_after_ms && matches!(standing, Standing::Active | Standing::Draining)
            })
            .map(|(node, _)| *node)
            .collect();
        for node in silent {
            let change = crate::Change::Lose(node);
            // The plan is rejected if no node can take the shards. The next pass tries again.
            if let Ok(plan) = crate::plan(&self.map, &change, self.limits.rules, self.facts.now_ms, None) {
                self.map = plan.map;
                self.news(format!("node {} was unreachable for too long: marked as lost", node.0));
            }
        }
    }

    /// Removes a decommissioned node's meta learner once the node has closed all its other replicas. A lost node stays
    /// a learner, so that it learns its state when it returns.
    fn forget_the_gone(&mut self) {
        let watchers: Vec<NodeId> = self.map.steering.watchers.keys().copied().collect();
        for node in watchers {
            let holds = self.map.shards_on(node).next().is_some() || self.map.steering.moves_of(node) > 0;
            let open = self.facts.seats.get(&node);
            let closed = open.is_none_or(|seats| seats.keys().all(|shard| *shard == ShardId::META));
            if self.map.standing(node) == Standing::Decommissioned && !holds && closed {
                self.map.steering.watchers.remove(&node);
                self.news(format!("node {} is fully decommissioned: it holds no replicas", node.0));
            }
        }
    }

    /// Repairs memberships that differ from the map: completes joint configurations, removes stray replicas and adds
    /// meta learners. Uses the stored map, not the one that this pass is building.
    fn tidy_groups(&mut self, stored: &ClusterMap) {
        for (shard, group) in &self.facts.groups {
            if self.out.work.iter().any(|work| work.0 == *shard) {
                continue;
            }
            if group.is_changing() {
                if !group.pending {
                    self.work(*shard, Work::Settle);
                }
                continue;
            }
            let mut known: BTreeMap<ReplicaId, NodeId> = stored
                .replicas_of(*shard)
                .iter()
                .map(|(node, replica)| (*replica, *node))
                .collect();
            if let Some(one) = stored.steering.moves.get(shard) {
                known.extend(
                    [one.from, one.to]
                        .iter()
                        .flatten()
                        .map(|(node, replica)| (*replica, *node)),
                );
            }
            let placed = known.clone();
            if *shard == ShardId::META {
                known.extend(stored.steering.watchers.iter().map(|(node, replica)| (*replica, *node)));
                let missing = stored
                    .steering
                    .watchers
                    .iter()
                    .find(|(_, replica)| !group.is_member(**replica));
                if let Some((node, replica)) = missing {
                    self.work(*shard, Work::AddLearner(*replica, *node));
                    continue;
                }
            }
            // A stray voter comes from a promotion that took effect after its move was rolled back.
            let voters = group.voters.iter().flatten();
            let members = group.learners.iter().filter(|replica| !known.contains_key(replica));
            let stranger = members.chain(voters.filter(|replica| !placed.contains_key(replica)));
            if let Some(replica) = stranger.copied().next() {
                self.send_away(*shard, group, replica, known.contains_key(&replica));
            }
        }
    }

    /// Removes a stray replica from its group. Only a running voter waits for a quiet moment.
    fn send_away(&mut self, shard: ShardId, group: &GroupFacts, replica: ReplicaId, keep: bool) {
        let mut left = group.voting();
        let votes = left.remove(&replica);
        let seats = self.facts.seats.get(&group.leader);
        let leads = seats.and_then(|seats| seats.get(&shard)) == Some(&replica);
        if votes && self.is_open(shard, replica) && self.defers_move(shard, false) {
            self.wait(shard, CLOSES_SOON);
        } else if leads {
            let mut placed = self.map.replicas_of(shard).iter().map(|placed| placed.0);
            let to = placed.find(|node| self.map.share(*node) > 0 && self.facts.alive(*node));
            self.work(shard, Work::HandOver(to));
        } else if self.majority_alive(shard, &left) {
            self.work(shard, Work::Remove { replica, keep });
        }
    }

    /// Transfers leadership away from nodes that are not active.
    fn relieve_draining(&mut self) {
        if self.map.steering.paused {
            return;
        }
        for (shard, group) in &self.facts.groups {
            let drains = self.map.standing(group.leader) != Standing::Active;
            let busy = self.out.work.iter().any(|work| work.0 == *shard);
            let forced = self.map.steering.forced.is_some();
            let others = group.voting().len() > 1;
            if !drains || !others || busy {
                continue;
            }
            let mut others = self.map.replicas_of(*shard).iter().map(|replica| replica.0);
            // Choose an active node, because another draining node would transfer it straight back.
            let to = others.find(|node| self.map.share(*node) > 0 && self.facts.alive(*node));
            let why = match to {
                _ if self.awaits_quiet(*shard) && !forced => CLOSES_SOON,
                Some(to) => {
                    self.work(*shard, Work::HandOver(Some(to)));
                    continue;
                }
                None => "an active node with a replica to be reachable",
            };
            // Keep the wait reason of the shard's move, if it has one.
            if !self.out.waits.contains_key(shard) {
                self.wait(*shard, why);
            }
        }
    }
}
