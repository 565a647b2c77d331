//! The placement reconciler: a pure function from the desired and observed cluster state to the next steps.
//!
//! ```text
//!   shard 0 (ClusterMap) --.                        .--> the next map version, stored by compare-and-set
//!                          +--> reconcile_once -----+--> work for group leaders, which may fail or be repeated
//!   ObservedCluster -------'                        '--> what each shard is waiting for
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
//! Four more limit disruption: a node takes part in at most `moves_per_node` moves, planned work waits a bounded time
//! for a moment without an imminent close (`quiet`), no move starts to a node that is short of disk, and nothing starts
//! while rebalancing is paused.

mod advance;
mod begin;
mod home;
mod quiet;
mod rejoin;
mod swap;
#[cfg(test)]
mod tests;

pub use quiet::QuietWaits;

use crate::{AuditEntry, ClusterMap, NodeId, NodeState, PlacementRules, ReplicaId, ShardId, quorum::is_quorum};
use std::collections::{BTreeMap, BTreeSet};

/// The wait reason for a shard with an imminent close.
const CLOSES_SOON: &str = "a live auction closes soon";

/// How moves are paced.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MoveLimits {
    /// Maximum number of concurrent moves per node.
    pub moves_per_node: usize,
    /// Planned work avoids a shard in which a live auction closes within this time.
    pub close_guard_ms: u64,
    /// Longest total time for which imminent closes delay a shard's planned work.
    pub quiet_wait_ms: u64,
    /// A new replica has caught up when it lags by at most this many entries.
    pub lag_max: u64,
    /// A node that is unreachable for this long is marked lost, and its replicas are replaced. A decommissioning one
    /// is removed without a handover.
    pub dead_after_ms: u64,
    /// Placement parameters.
    pub rules: PlacementRules,
}

impl Default for MoveLimits {
    fn default() -> MoveLimits {
        MoveLimits {
            moves_per_node: 2,
            close_guard_ms: 30_000,
            quiet_wait_ms: 60_000,
            lag_max: 64,
            dead_after_ms: 300_000,
            rules: PlacementRules::default(),
        }
    }
}

impl MoveLimits {
    /// These limits for nodes that are `round_trip_ms` apart. A distant replica of a busy shard always lags by the
    /// entries in flight, which are assumed to be at most one per millisecond.
    #[must_use]
    pub fn at_distance(self, round_trip_ms: u64) -> MoveLimits {
        MoveLimits {
            lag_max: self.lag_max.saturating_add(round_trip_ms),
            ..self
        }
    }
}

/// A Raft group's state, as reported by its leader.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ObservedGroup {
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

impl ObservedGroup {
    /// Whether a membership change is in progress, so that no decision can rely on the membership.
    pub(crate) fn is_changing(&self) -> bool {
        self.pending || self.voters.len() > 1
    }

    pub(crate) fn closes_within(&self, window_ms: u64) -> bool {
        self.closes_in_ms.is_some_and(|in_ms| in_ms <= window_ms)
    }

    /// All voters, from both sets of a joint configuration.
    pub(crate) fn all_voters(&self) -> BTreeSet<ReplicaId> {
        self.voters.iter().flatten().copied().collect()
    }

    pub(crate) fn is_voter(&self, replica: ReplicaId) -> bool {
        self.voters.iter().any(|set| set.contains(&replica))
    }

    pub(crate) fn is_member(&self, replica: ReplicaId) -> bool {
        self.is_voter(replica) || self.learners.contains(&replica)
    }
}

/// The observed cluster state from one poll.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ObservedCluster {
    /// The current Unix time.
    pub now_ms: u64,
    /// How long each node has been unreachable. Nodes that were never polled are absent.
    pub unreachable_ms: BTreeMap<NodeId, u64>,
    /// For each node that responded, the map version according to which it has opened and closed its replicas.
    pub applied_versions: BTreeMap<NodeId, u64>,
    /// The open replicas of each node that responded.
    pub open_replicas: BTreeMap<NodeId, BTreeMap<ShardId, ReplicaId>>,
    /// The open replicas that have restarted, and may not vote yet.
    pub unconfirmed: BTreeSet<ReplicaId>,
    /// The open replicas that vote, but cannot apply their log or lead until they are repaired.
    pub stalled: BTreeSet<ReplicaId>,
    /// The groups whose leader responded.
    pub groups: BTreeMap<ShardId, ObservedGroup>,
    /// The voter sets of each group, according to the open replica with the longest log.
    pub memberships: BTreeMap<ShardId, Vec<BTreeSet<ReplicaId>>>,
    /// For each node that responded, the nodes from which it gets no heartbeats.
    pub lost_peers: BTreeMap<NodeId, BTreeSet<NodeId>>,
    /// The nodes whose WAL write hangs. Their replicas count as closed.
    pub hung_disks: BTreeSet<NodeId>,
    /// The nodes whose disk is nearly full.
    pub short_of_disk: BTreeSet<NodeId>,
    /// How long each shard's work has waited for a quiet moment.
    pub quiet_waits: QuietWaits,
}

impl ObservedCluster {
    /// Whether the node responded to the last poll.
    #[must_use]
    pub fn is_reachable(&self, node: NodeId) -> bool {
        self.open_replicas.contains_key(&node)
    }
}

/// An operation for a group's leader.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum GroupOp {
    /// Adds a replica on a node as a learner.
    AddLearner(ReplicaId, NodeId),
    /// Promotes a learner to a voter.
    Promote(ReplicaId),
    /// Promotes a learner and demotes a voter in one joint configuration.
    Swap {
        /// The voter that becomes a learner.
        demote: ReplicaId,
        /// The learner that becomes a voter.
        promote: ReplicaId,
    },
    /// Transfers leadership, to the given node if it can lead.
    TransferLeadership(Option<NodeId>),
    /// Removes a replica, or demotes it to a learner.
    Remove {
        /// The replica.
        replica: ReplicaId,
        /// Whether it stays as a learner.
        keep_as_learner: bool,
    },
    /// Completes a half-finished membership change by leaving the joint configuration.
    LeaveJoint,
}

impl GroupOp {
    /// The operation's display name.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            GroupOp::AddLearner(..) => "add learner",
            GroupOp::Promote(_) => "promote",
            GroupOp::Swap { .. } => "swap",
            GroupOp::TransferLeadership(_) => "hand over",
            GroupOp::Remove { .. } => "remove",
            GroupOp::LeaveJoint => "settle",
        }
    }
}

/// The result of one reconciliation pass.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ReconcileOutput {
    /// The new map, if it changed. Store it before doing any of the work.
    pub map: Option<ClusterMap>,
    /// One log line per change.
    pub changes: Vec<String>,
    /// Operations for group leaders, as (shard, leader, operation).
    pub ops: Vec<(ShardId, NodeId, GroupOp)>,
    /// What each blocked move or leadership transfer is waiting for.
    pub waits: BTreeMap<ShardId, String>,
}

/// Runs one reconciliation pass.
#[must_use]
pub fn reconcile_once(map: &ClusterMap, observed: &ObservedCluster, limits: &MoveLimits) -> ReconcileOutput {
    let mut pass = ReconcilePass {
        map: map.clone(),
        observed,
        limits,
        out: ReconcileOutput::default(),
    };
    if !map.rebalance.paused {
        pass.mark_unreachable_nodes_lost();
        pass.abandon_dead_node(map);
        pass.revert_moves_to_lost_replicas(map);
        pass.advance_moves();
        pass.replace_lost_meta_voter(map);
        pass.replace_corrupt_replicas(map);
        pass.begin_moves();
        pass.restore_preferred_leaders();
    }
    pass.remove_decommissioned_learners();
    pass.repair_memberships(map);
    pass.transfer_leadership_from_inactive_nodes();
    let ReconcilePass {
        map: mut next, mut out, ..
    } = pass;
    out.map = (!out.changes.is_empty()).then(|| {
        next.rebalance.version = map.rebalance.version + 1;
        next
    });
    out
}

/// The working state of one pass.
struct ReconcilePass<'a> {
    map: ClusterMap,
    observed: &'a ObservedCluster,
    limits: &'a MoveLimits,
    out: ReconcileOutput,
}

impl ReconcilePass<'_> {
    fn note_change(&mut self, line: String) {
        self.out.changes.push(line);
    }

    fn wait(&mut self, shard: ShardId, reason: impl Into<String>) {
        self.out.waits.insert(shard, reason.into());
    }

    fn request(&mut self, shard: ShardId, op: GroupOp) {
        if let Some(group) = self.observed.groups.get(&shard) {
            self.out.ops.push((shard, group.leader, op));
        }
    }

    /// Whether `voters` could commit.
    fn has_running_quorum(&self, shard: ShardId, voters: &BTreeSet<ReplicaId>) -> bool {
        let is_up = |replica| self.observed.voting_node(shard, replica).is_some();
        is_quorum(std::slice::from_ref(voters), is_up)
    }

    /// Marks nodes that were unreachable for too long as lost, if other nodes can take their shards.
    fn mark_unreachable_nodes_lost(&mut self) {
        let unreachable: Vec<NodeId> = self
            .observed
            .unreachable_ms
            .iter()
            .filter(|(node, ms)| {
                let state = self.map.node_state(**node);
                **ms >= self.limits.dead_after_ms && matches!(state, NodeState::Active | NodeState::Draining)
            })
            .map(|(node, _)| *node)
            .collect();
        for node in unreachable {
            let change = crate::MapChange::MarkLost(node);
            // The plan is rejected if no node can take the shards. The next pass tries again.
            if let Ok(plan) = crate::plan(&self.map, &change, self.limits.rules, self.observed.now_ms, None) {
                self.map = plan.map;
                self.note_change(format!("node {} was unreachable for too long: marked as lost", node.0));
            }
        }
    }

    /// Stops waiting for the handover of a decommissioning node that was unreachable for too long. A pass removes one
    /// node, so that each audit entry has its own map version.
    fn abandon_dead_node(&mut self, stored: &ClusterMap) {
        let observed = self.observed;
        let dead = observed.unreachable_ms.iter().find(|(node, ms)| {
            stored.node_state(**node) == NodeState::Decommissioning
                && **ms >= self.limits.dead_after_ms
                && !observed.is_reachable(**node)
        });
        let Some((&node, _)) = dead else { return };
        let change = crate::MapChange::Abandon(node);
        if let Ok(plan) = crate::plan(&self.map, &change, self.limits.rules, observed.now_ms, None) {
            let reason = "unreachable for too long: removed without a handover";
            self.map = plan.map;
            self.map.rebalance.append_audit(AuditEntry {
                at_ms: observed.now_ms,
                actor: "cluster.dead_after_ms".to_owned(),
                description: change.to_string(),
                force_reason: Some(reason.to_owned()),
                version: stored.rebalance.version + 1,
            });
            self.note_change(format!("node {} was {reason}", node.0));
        }
    }

    /// Removes a decommissioned node's meta learner once the node has closed all its other replicas. A lost node stays
    /// a learner, so that it learns its state when it returns.
    fn remove_decommissioned_learners(&mut self) {
        let learners: Vec<NodeId> = self.map.rebalance.meta_learners.keys().copied().collect();
        for node in learners {
            let holds = self.map.shards_on(node).next().is_some() || self.map.rebalance.moves_of(node) > 0;
            let open = self.observed.open_replicas.get(&node);
            let closed = open.is_none_or(|open_replicas| open_replicas.keys().all(|shard| *shard == ShardId::META));
            if self.map.node_state(node) == NodeState::Decommissioned && !holds && closed {
                self.map.rebalance.meta_learners.remove(&node);
                self.note_change(format!("node {} is fully decommissioned: it holds no replicas", node.0));
            }
        }
    }

    /// Repairs memberships that differ from the map: completes joint configurations, removes stray replicas and adds
    /// meta learners. Uses the stored map, not the one that this pass is building.
    fn repair_memberships(&mut self, stored: &ClusterMap) {
        for (shard, group) in &self.observed.groups {
            if self.out.ops.iter().any(|op| op.0 == *shard) {
                continue;
            }
            if group.is_changing() {
                if !group.pending {
                    self.request(*shard, GroupOp::LeaveJoint);
                }
                continue;
            }
            let mut known: BTreeMap<ReplicaId, NodeId> = stored
                .replicas_of(*shard)
                .iter()
                .map(|(node, replica)| (*replica, *node))
                .collect();
            if let Some(current) = stored.rebalance.moves.get(shard) {
                known.extend(
                    [current.from, current.to]
                        .iter()
                        .flatten()
                        .map(|(node, replica)| (*replica, *node)),
                );
            }
            let placed = known.clone();
            if *shard == ShardId::META {
                known.extend(
                    stored
                        .rebalance
                        .meta_learners
                        .iter()
                        .map(|(node, replica)| (*replica, *node)),
                );
                let missing = stored
                    .rebalance
                    .meta_learners
                    .iter()
                    .find(|(_, replica)| !group.is_member(**replica));
                if let Some((node, replica)) = missing {
                    self.request(*shard, GroupOp::AddLearner(*replica, *node));
                    continue;
                }
            }
            if self.undo_late_swap(stored, *shard, group, &placed) {
                continue;
            }
            // A stray voter comes from a promotion that took effect after its move was rolled back.
            let voters = group.voters.iter().flatten();
            let members = group.learners.iter().filter(|replica| !known.contains_key(replica));
            let stray = members.chain(voters.filter(|replica| !placed.contains_key(replica)));
            if let Some(replica) = stray.copied().next() {
                self.remove_stray(*shard, group, replica, known.contains_key(&replica));
            }
        }
    }

    /// Removes a stray replica from its group. Only a running voter waits for a quiet moment.
    fn remove_stray(&mut self, shard: ShardId, group: &ObservedGroup, replica: ReplicaId, keep_as_learner: bool) {
        let mut left = group.all_voters();
        let is_voter = left.remove(&replica);
        let open_replicas = self.observed.open_replicas.get(&group.leader);
        let leads = open_replicas.and_then(|open_replicas| open_replicas.get(&shard)) == Some(&replica);
        if is_voter && self.is_open(shard, replica) && self.defers_move(shard, false) {
            self.wait(shard, CLOSES_SOON);
        } else if leads {
            let mut placed = self.map.replicas_of(shard).iter().map(|placed| placed.0);
            let to = placed.find(|node| self.map.effective_weight(*node) > 0 && self.observed.is_reachable(*node));
            self.request(shard, GroupOp::TransferLeadership(to));
        } else if self.has_running_quorum(shard, &left) {
            self.request(
                shard,
                GroupOp::Remove {
                    replica,
                    keep_as_learner,
                },
            );
        }
    }

    /// Transfers leadership away from nodes that are not active.
    fn transfer_leadership_from_inactive_nodes(&mut self) {
        if self.map.rebalance.paused {
            return;
        }
        for (shard, group) in &self.observed.groups {
            let drains = self.map.node_state(group.leader) != NodeState::Active;
            let busy = self.out.ops.iter().any(|op| op.0 == *shard);
            let forced = self.map.rebalance.forced.is_some();
            let others = group.all_voters().len() > 1;
            if !drains || !others || busy {
                continue;
            }
            let mut others = self.map.replicas_of(*shard).iter().map(|replica| replica.0);
            // Choose an active node, because another draining node would transfer it straight back.
            let to = others.find(|node| self.map.effective_weight(*node) > 0 && self.observed.is_reachable(*node));
            let reason = match to {
                _ if self.awaits_quiet(*shard) && !forced => CLOSES_SOON,
                Some(to) => {
                    self.request(*shard, GroupOp::TransferLeadership(Some(to)));
                    continue;
                }
                None => "an active node with a replica must be reachable",
            };
            // Keep the wait reason of the shard's move, if it has one.
            if !self.out.waits.contains_key(shard) {
                self.wait(*shard, reason);
            }
        }
    }
}
