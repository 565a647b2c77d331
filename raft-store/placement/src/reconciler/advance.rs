//! Advances each replica move by one step, based on its recorded step and the group's observed membership.

use super::{CLOSES_SOON, GroupOp, ObservedGroup, ReconcilePass};
use crate::{ClusterMap, MoveStep, NodeId, ReplicaId, ReplicaMove, ShardId};
use std::collections::BTreeSet;

impl ReconcilePass<'_> {
    pub(super) fn advance_moves(&mut self) {
        let moves: Vec<(ShardId, ReplicaMove)> = self.map.rebalance.moves.clone().into_iter().collect();
        for (shard, current) in moves {
            if current.step == MoveStep::Removed {
                self.finish_when_deleted(shard, &current);
                continue;
            }
            let Some(group) = self.observed.groups.get(&shard) else {
                self.wait(shard, "its Raft group has no reachable leader");
                continue;
            };
            if group.is_changing() {
                // `repair_memberships` completes the membership change first.
                self.wait(shard, "a membership change is in progress");
            } else if current.rolling_back {
                self.roll_back(shard, &current, group);
            } else {
                self.advance(shard, &current, group);
            }
        }
    }

    fn advance(&mut self, shard: ShardId, current: &ReplicaMove, group: &ObservedGroup) {
        let confirmed = confirmed_step(current, group);
        if confirmed < current.step {
            self.note_change(format!(
                "shard {}: move {}: the group's membership does not confirm the recorded step",
                shard.0, current.id
            ));
            self.record_step(shard, confirmed);
            return;
        }
        match (current.step, current.to) {
            (MoveStep::Planned, Some((node, replica))) if !group.is_member(replica) => {
                if self.observed.open_replicas.get(&node).and_then(|open| open.get(&shard)) == Some(&replica) {
                    self.request(shard, GroupOp::AddLearner(replica, node));
                } else {
                    self.wait(shard, format!("node {} has not opened its replica yet", node.0));
                }
            }
            (MoveStep::Planned, Some(_)) => self.record_step(shard, MoveStep::Learner),
            // The move only removes a replica, so skip the steps that add one.
            (MoveStep::Planned, None) => self.record_step(shard, MoveStep::Promoted),
            (MoveStep::Learner, Some((node, replica))) => {
                let lag = group.lag.get(&replica).copied();
                if group.is_voter(replica) || lag.is_some_and(|lag| lag <= self.limits.lag_max) {
                    self.record_step(shard, MoveStep::CaughtUp);
                } else {
                    let lag = lag.map_or("all".to_owned(), |lag| lag.to_string());
                    self.wait(
                        shard,
                        format!("node {} is catching up: it is missing {lag} entries", node.0),
                    );
                }
            }
            (MoveStep::CaughtUp, Some((_, replica))) if group.is_voter(replica) => {
                self.record_promotion(shard, current);
            }
            (MoveStep::CaughtUp, Some(to)) => self.promote(shard, current, group, to),
            (MoveStep::Learner | MoveStep::CaughtUp, None) => self.record_step(shard, MoveStep::Promoted),
            (MoveStep::Promoted, _) => self.transfer_from_old_replica(shard, current, group),
            (MoveStep::LeadershipTransferred, _) => self.remove_old_voter(shard, current, group),
            (MoveStep::Removed, _) => {}
        }
    }

    /// Promotes the new replica, after removing a voter that it replaces on the same node. Otherwise that node would hold
    /// two of four votes, and another loss of its disk would cost the quorum. The removal takes no redundancy away: a node
    /// runs one replica of a shard, so the old one stopped before the new one caught up.
    fn promote(&mut self, shard: ShardId, current: &ReplicaMove, group: &ObservedGroup, to: (NodeId, ReplicaId)) {
        let mut new_voters = group.all_voters();
        let op = match current.from {
            Some((node, replica)) if node == to.0 && group.is_voter(replica) => {
                new_voters.remove(&replica);
                GroupOp::Remove {
                    replica,
                    keep_as_learner: false,
                }
            }
            Some((node, replica)) if self.swaps_voters(group) && group.is_voter(replica) => {
                if node == group.leader {
                    let interim = self.interim_leader(shard, node);
                    self.transfer_leadership(shard, current, interim);
                    return;
                }
                new_voters.remove(&replica);
                new_voters.insert(to.1);
                GroupOp::Swap {
                    demote: replica,
                    promote: to.1,
                }
            }
            _ => {
                new_voters.insert(to.1);
                GroupOp::Promote(to.1)
            }
        };
        self.change_voters(shard, current, &new_voters, op);
    }

    /// Records that the new replica is a voter. This completes a move that only adds a replica.
    fn record_promotion(&mut self, shard: ShardId, current: &ReplicaMove) {
        if current.from.is_none() {
            swap_replica(&mut self.map, shard, current);
            self.note_change(format!(
                "shard {}: move {} is done: {}",
                shard.0,
                current.id,
                describe(current)
            ));
            self.map.rebalance.finish_move(shard, self.observed.now_ms);
            clear_reached_target(&mut self.map, shard);
            return;
        }
        self.record_step(shard, MoveStep::Promoted);
    }

    fn transfer_from_old_replica(&mut self, shard: ShardId, current: &ReplicaMove, group: &ObservedGroup) {
        let leads = current.from.is_some_and(|from| from.0 == group.leader);
        if !leads {
            self.record_step(shard, MoveStep::LeadershipTransferred);
            return;
        }
        let to = current
            .to
            .map(|to| to.0)
            .filter(|node| self.map.effective_weight(*node) > 0);
        let target = self.map.rebalance.target.get(&shard);
        let preferred = target.and_then(|nodes| nodes.first().copied());
        let present =
            |node: &NodeId| current.to.is_some_and(|to| to.0 == *node) || self.map.replica_on(shard, *node).is_some();
        self.transfer_leadership(shard, current, preferred.filter(present).or(to));
    }

    /// Transfers leadership, unless the move must wait for an imminent close.
    fn transfer_leadership(&mut self, shard: ShardId, current: &ReplicaMove, to: Option<NodeId>) {
        if self.defers_move(shard, current.forced.is_some()) {
            self.wait(shard, CLOSES_SOON);
        } else {
            self.request(shard, GroupOp::TransferLeadership(to));
        }
    }

    fn remove_old_voter(&mut self, shard: ShardId, current: &ReplicaMove, group: &ObservedGroup) {
        let Some((node, replica)) = current.from else {
            // No replica to remove. This happens only if another build recorded the steps differently.
            self.map.rebalance.finish_move(shard, self.observed.now_ms);
            self.note_change(format!("shard {}: move {} had nothing left to do", shard.0, current.id));
            return;
        };
        // An old meta voter stays as a learner, because every node needs the map, even one that is still leaving. A
        // node that has rejoined uses its new replica for that instead.
        let keep_as_learner = shard == ShardId::META && !self.map.rebalance.meta_learners.contains_key(&node);
        let removed = if keep_as_learner {
            !group.is_voter(replica)
        } else {
            !group.is_member(replica)
        };
        if removed {
            swap_replica(&mut self.map, shard, current);
            if keep_as_learner {
                self.map.rebalance.meta_learners.insert(node, replica);
            }
            clear_reached_target(&mut self.map, shard);
            self.record_step(shard, MoveStep::Removed);
            return;
        }
        if group.leader == node {
            // An election made the old replica the leader again.
            self.transfer_leadership(shard, current, current.to.map(|to| to.0));
            return;
        }
        let mut new_voters = group.all_voters();
        new_voters.remove(&replica);
        self.change_voters(
            shard,
            current,
            &new_voters,
            GroupOp::Remove {
                replica,
                keep_as_learner,
            },
        );
    }

    /// Requests a change of voters, if a majority of the new voters (`then`) is reachable and no close is imminent.
    fn change_voters(&mut self, shard: ShardId, current: &ReplicaMove, new_voters: &BTreeSet<ReplicaId>, op: GroupOp) {
        // A voter that is down only raises the quorum, so removing it is a repair.
        let removes_failed = matches!(op, GroupOp::Remove { replica, .. } if !self.is_open(shard, replica));
        if !self.has_running_quorum(shard, new_voters) {
            self.wait(shard, "too few of the new voters are reachable");
            if current.to.is_none() && !current.rolling_back && self.has_corrupt_replica(shard, new_voters) {
                // Avoid a deadlock: this move needs the corrupt replica replaced, and that waits for this move.
                if let Some(stored) = self.map.rebalance.moves.get_mut(&shard) {
                    stored.rolling_back = true;
                }
                self.note_change(format!(
                    "shard {}: move {} is rolling back: a remaining replica is corrupt",
                    shard.0, current.id
                ));
            }
        } else if !removes_failed && self.defers_move(shard, current.forced.is_some()) {
            self.wait(shard, CLOSES_SOON);
        } else {
            self.request(shard, op);
        }
    }

    /// Whether one of these replicas is corrupt: stalled, or assigned to a node that does not open it.
    pub(super) fn has_corrupt_replica(&self, shard: ShardId, of: &BTreeSet<ReplicaId>) -> bool {
        let version = self.map.rebalance.version;
        let mut replicas = self.map.replicas_of(shard).iter();
        replicas.any(|(node, replica)| {
            let is_stalled = self.observed.stalled.contains(replica);
            of.contains(replica) && (is_stalled || self.is_corrupt(shard, *node, *replica, version))
        })
    }

    /// Rolls back a cancelled move: removes the new replica and keeps the old one.
    fn roll_back(&mut self, shard: ShardId, current: &ReplicaMove, group: &ObservedGroup) {
        let keep_as_learner = shard == ShardId::META
            && current
                .to
                .is_some_and(|to| self.map.rebalance.meta_learners.contains_key(&to.0));
        let old_votes = current.from.is_none_or(|from| group.is_voter(from.1));
        let new_member = current.to.filter(|to| {
            if keep_as_learner && old_votes {
                group.is_voter(to.1)
            } else {
                group.is_member(to.1)
            }
        });
        match new_member {
            // Too late: the old replica is no longer a voter, so the new one must stay.
            Some(_) if !old_votes => {
                if let Some(stored) = self.map.rebalance.moves.get_mut(&shard) {
                    stored.rolling_back = false;
                }
                self.note_change(format!(
                    "shard {}: move {} can no longer be rolled back",
                    shard.0, current.id
                ));
            }
            Some((node, _)) if node == group.leader => {
                self.transfer_leadership(shard, current, current.from.map(|from| from.0));
            }
            Some((_, replica)) => {
                let mut new_voters = group.all_voters();
                new_voters.remove(&replica);
                self.change_voters(
                    shard,
                    current,
                    &new_voters,
                    GroupOp::Remove {
                        replica,
                        keep_as_learner,
                    },
                );
            }
            None => {
                self.map.rebalance.finish_move(shard, self.observed.now_ms);
                clear_reached_target(&mut self.map, shard);
                self.note_change(format!(
                    "shard {}: move {} was rolled back: {}",
                    shard.0,
                    current.id,
                    describe(current)
                ));
            }
        }
    }

    /// Ends the move once the old replica's node has deleted it. An unreachable node deletes it when it returns.
    fn finish_when_deleted(&mut self, shard: ShardId, current: &ReplicaMove) {
        let still = current.from.filter(|(node, replica)| {
            let open = self.observed.open_replicas.get(node);
            let is_meta_learner = self.map.rebalance.meta_learners.get(node) == Some(replica);
            !is_meta_learner && open.and_then(|open| open.get(&shard)) == Some(replica)
        });
        if let Some((node, _)) = still {
            self.wait(shard, format!("node {} has not deleted its replica yet", node.0));
            return;
        }
        self.map.rebalance.finish_move(shard, self.observed.now_ms);
        self.note_change(format!(
            "shard {}: move {} is done: {}",
            shard.0,
            current.id,
            describe(current)
        ));
    }

    fn record_step(&mut self, shard: ShardId, step: MoveStep) {
        if let Some(current) = self.map.rebalance.moves.get_mut(&shard) {
            current.step = step;
            let id = current.id;
            self.note_change(format!("shard {}: move {id}: {}", shard.0, step.as_str()));
        }
    }
}

/// The furthest step that the group's membership confirms.
fn confirmed_step(current: &ReplicaMove, group: &ObservedGroup) -> MoveStep {
    match current.to {
        Some((_, replica)) if !group.is_member(replica) => MoveStep::Planned,
        Some((_, replica)) if !group.is_voter(replica) => current.step.min(MoveStep::CaughtUp),
        _ => current.step,
    }
}

/// Describes a move for the log.
pub(super) fn describe(current: &ReplicaMove) -> String {
    let from = current
        .from
        .map_or(String::new(), |from| format!(" from node {}", from.0.0));
    let to = current.to.map_or(String::new(), |to| format!(" to node {}", to.0.0));
    format!("replica{from}{to} ({})", current.reason)
}

/// Replaces the old replica with the new one in the placement, and sorts the replicas in target order.
fn swap_replica(map: &mut ClusterMap, shard: ShardId, current: &ReplicaMove) {
    let target = map.rebalance.target.get(&shard).cloned().unwrap_or_default();
    let Some(placement) = map.placement.get_mut(&shard) else {
        return;
    };
    placement.replicas.retain(|replica| Some(*replica) != current.from);
    if let Some(to) = current.to
        && !placement.replicas.contains(&to)
    {
        placement.replicas.push(to);
    }
    // Replicas that are not in the target go last.
    placement
        .replicas
        .sort_by_key(|replica| target.iter().position(|node| *node == replica.0).unwrap_or(usize::MAX));
    if shard == ShardId::META
        && let Some(to) = current.to
        && map.rebalance.meta_learners.get(&to.0) == Some(&to.1)
    {
        map.rebalance.meta_learners.remove(&to.0);
    }
    map.epoch += 1;
}

/// Clears the shard's target if it has been reached. A shard with a home region keeps it until its leader is there.
fn clear_reached_target(map: &mut ClusterMap, shard: ShardId) {
    let Some(target) = map.rebalance.target.get(&shard) else {
        return;
    };
    let target: BTreeSet<NodeId> = target.iter().copied().collect();
    let has: BTreeSet<NodeId> = map.replicas_of(shard).iter().map(|replica| replica.0).collect();
    if target == has && map.home_region(shard).is_none() {
        map.rebalance.target.remove(&shard);
    }
}
