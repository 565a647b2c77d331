//! Advances each replica move by one step, based on its recorded step and the group's observed membership.

use super::{CLOSES_SOON, GroupFacts, Run, Work};
use crate::{ClusterMap, Move, NodeId, ReplicaId, ShardId, Step};
use std::collections::BTreeSet;

impl Run<'_> {
    pub(super) fn advance_moves(&mut self) {
        let moves: Vec<(ShardId, Move)> = self.map.steering.moves.clone().into_iter().collect();
        for (shard, one) in moves {
            if one.step == Step::Removed {
                self.bury(shard, &one);
                continue;
            }
            let Some(group) = self.facts.groups.get(&shard) else {
                self.wait(shard, "a reachable leader of its Raft group");
                continue;
            };
            if group.is_changing() {
                // `tidy_groups` completes the membership change first.
                self.wait(shard, "a membership change to finish");
            } else if one.back {
                self.go_back(shard, &one, group);
            } else {
                self.go_on(shard, &one, group);
            }
        }
    }

    fn go_on(&mut self, shard: ShardId, one: &Move, group: &GroupFacts) {
        let true_step = borne_out(one, group);
        if true_step < one.step {
            self.news(format!(
                "shard {}: move {}: the group's membership does not confirm the recorded step",
                shard.0, one.id
            ));
            self.record(shard, true_step);
            return;
        }
        match (one.step, one.to) {
            (Step::Planned, Some((node, replica))) if !group.is_member(replica) => {
                if self.facts.seats.get(&node).and_then(|seats| seats.get(&shard)) == Some(&replica) {
                    self.work(shard, Work::AddLearner(replica, node));
                } else {
                    self.wait(shard, format!("node {} to open its replica", node.0));
                }
            }
            (Step::Planned, Some(_)) => self.record(shard, Step::Learner),
            // The move only removes a replica, so skip the steps that add one.
            (Step::Planned, None) => self.record(shard, Step::Joint),
            (Step::Learner, Some((node, replica))) => {
                let lag = group.lag.get(&replica).copied();
                if group.votes(replica) || lag.is_some_and(|lag| lag <= self.limits.lag_max) {
                    self.record(shard, Step::CaughtUp);
                } else {
                    let lag = lag.map_or("all".to_owned(), |lag| lag.to_string());
                    self.wait(shard, format!("node {} to catch up: it is missing {lag} entries", node.0));
                }
            }
            (Step::CaughtUp, Some((_, replica))) if group.votes(replica) => self.joined(shard, one),
            (Step::CaughtUp, Some((_, replica))) => {
                let mut then = group.voting();
                then.insert(replica);
                self.change(shard, one, &then, Work::Promote(replica));
            }
            (Step::Learner | Step::CaughtUp, None) => self.record(shard, Step::Joint),
            (Step::Joint, _) => self.hand_over(shard, one, group),
            (Step::HandedOver, _) => self.take_vote(shard, one, group),
            (Step::Removed, _) => {}
        }
    }

    /// Records that the new replica is a voter. This completes a move that only adds a replica.
    fn joined(&mut self, shard: ShardId, one: &Move) {
        if one.from.is_none() {
            swap(&mut self.map, shard, one);
            self.news(format!("shard {}: move {} is done: {}", shard.0, one.id, told(one)));
            self.map.steering.end(shard, self.facts.now_ms);
            settle_goal(&mut self.map, shard);
            return;
        }
        self.record(shard, Step::Joint);
    }

    fn hand_over(&mut self, shard: ShardId, one: &Move, group: &GroupFacts) {
        let leads = one.from.is_some_and(|from| from.0 == group.leader);
        if !leads {
            self.record(shard, Step::HandedOver);
            return;
        }
        let to = one.to.map(|to| to.0).filter(|node| self.map.share(*node) > 0);
        let goal = self.map.steering.goal.get(&shard);
        let wished = goal.and_then(|nodes| nodes.first().copied());
        let present =
            |node: &NodeId| one.to.is_some_and(|to| to.0 == *node) || self.map.replica_on(shard, *node).is_some();
        self.give_away(shard, one, wished.filter(present).or(to));
    }

    /// Transfers leadership, unless the move must wait for an imminent close.
    fn give_away(&mut self, shard: ShardId, one: &Move, to: Option<NodeId>) {
        if self.defers_move(shard, one.forced.is_some()) {
            self.wait(shard, CLOSES_SOON);
        } else {
            self.work(shard, Work::HandOver(to));
        }
    }

    fn take_vote(&mut self, shard: ShardId, one: &Move, group: &GroupFacts) {
        let Some((node, replica)) = one.from else {
            // No replica to remove. This happens only if another build recorded the steps differently.
            self.map.steering.end(shard, self.facts.now_ms);
            self.news(format!("shard {}: move {} had nothing left to do", shard.0, one.id));
            return;
        };
        // An old meta voter stays as a learner, because every node needs the map, even one that is still leaving. A
        // node that has rejoined uses its new replica for that instead.
        let keep = shard == ShardId::META && !self.map.steering.watchers.contains_key(&node);
        let gone = if keep {
            !group.votes(replica)
        } else {
            !group.is_member(replica)
        };
        if gone {
            swap(&mut self.map, shard, one);
            if keep {
                self.map.steering.watchers.insert(node, replica);
            }
            settle_goal(&mut self.map, shard);
            self.record(shard, Step::Removed);
            return;
        }
        if group.leader == node {
            // An election made the old replica the leader again.
            self.give_away(shard, one, one.to.map(|to| to.0));
            return;
        }
        let mut then = group.voting();
        then.remove(&replica);
        self.change(shard, one, &then, Work::Remove { replica, keep });
    }

    /// Requests a change of voters, if a majority of the new voters (`then`) is reachable and no close is imminent.
    fn change(&mut self, shard: ShardId, one: &Move, then: &BTreeSet<ReplicaId>, work: Work) {
        // A voter that is down only raises the quorum, so removing it is a repair.
        let removes_failed = matches!(work, Work::Remove { replica, .. } if !self.is_open(shard, replica));
        if !self.majority_alive(shard, then) {
            self.wait(shard, "a majority of the new voters to be reachable");
            if one.to.is_none() && !one.back && self.has_hurt(shard, then) {
                // Avoid a deadlock: this move needs the corrupt replica replaced, and that waits for this move.
                if let Some(kept) = self.map.steering.moves.get_mut(&shard) {
                    kept.back = true;
                }
                self.news(format!(
                    "shard {}: move {} is rolling back: a remaining replica is corrupt",
                    shard.0, one.id
                ));
            }
        } else if !removes_failed && self.defers_move(shard, one.forced.is_some()) {
            self.wait(shard, CLOSES_SOON);
        } else {
            self.work(shard, work);
        }
    }

    /// Whether one of these replicas is corrupt: assigned to its node, which does not open it.
    pub(super) fn has_hurt(&self, shard: ShardId, of: &BTreeSet<ReplicaId>) -> bool {
        let version = self.map.steering.version;
        let mut replicas = self.map.replicas_of(shard).iter();
        replicas.any(|(node, replica)| of.contains(replica) && self.is_shut(shard, *node, *replica, version))
    }

    /// Rolls back a cancelled move: removes the new replica and keeps the old one.
    fn go_back(&mut self, shard: ShardId, one: &Move, group: &GroupFacts) {
        let keep = shard == ShardId::META && one.to.is_some_and(|to| self.map.steering.watchers.contains_key(&to.0));
        let there = one
            .to
            .filter(|to| if keep { group.votes(to.1) } else { group.is_member(to.1) });
        let old_votes = one.from.is_none_or(|from| group.votes(from.1));
        match there {
            // Too late: the old replica is no longer a voter, so the new one must stay.
            Some(_) if !old_votes => {
                if let Some(kept) = self.map.steering.moves.get_mut(&shard) {
                    kept.back = false;
                }
                self.news(format!("shard {}: move {} can no longer be rolled back", shard.0, one.id));
            }
            Some((node, _)) if node == group.leader => self.give_away(shard, one, one.from.map(|from| from.0)),
            Some((_, replica)) => {
                let mut then = group.voting();
                then.remove(&replica);
                self.change(shard, one, &then, Work::Remove { replica, keep });
            }
            None => {
                self.map.steering.end(shard, self.facts.now_ms);
                settle_goal(&mut self.map, shard);
                self.news(format!(
                    "shard {}: move {} was rolled back: {}",
                    shard.0,
                    one.id,
                    told(one)
                ));
            }
        }
    }

    /// Ends the move once the old replica's node has deleted it. An unreachable node deletes it when it returns.
    fn bury(&mut self, shard: ShardId, one: &Move) {
        let still = one.from.filter(|(node, replica)| {
            let seats = self.facts.seats.get(node);
            let watches = self.map.steering.watchers.get(node) == Some(replica);
            !watches && seats.and_then(|seats| seats.get(&shard)) == Some(replica)
        });
        if let Some((node, _)) = still {
            self.wait(shard, format!("node {} to delete its replica", node.0));
            return;
        }
        self.map.steering.end(shard, self.facts.now_ms);
        self.news(format!("shard {}: move {} is done: {}", shard.0, one.id, told(one)));
    }

    fn record(&mut self, shard: ShardId, step: Step) {
        if let Some(one) = self.map.steering.moves.get_mut(&shard) {
            one.step = step;
            let id = one.id;
            self.news(format!("shard {}: move {id}: {}", shard.0, step.word()));
        }
    }
}

/// The furthest step that the group's membership confirms.
fn borne_out(one: &Move, group: &GroupFacts) -> Step {
    match one.to {
        Some((_, replica)) if !group.is_member(replica) => Step::Planned,
        Some((_, replica)) if !group.votes(replica) => one.step.min(Step::CaughtUp),
        _ => one.step,
    }
}

/// Describes a move for the log.
pub(super) fn told(one: &Move) -> String {
    let from = one
        .from
        .map_or(String::new(), |from| format!(" from node {}", from.0.0));
    let to = one.to.map_or(String::new(), |to| format!(" to node {}", to.0.0));
    format!("replica{from}{to} ({})", one.reason)
}

/// Replaces the old replica with the new one in the placement, and sorts the replicas in target order.
fn swap(map: &mut ClusterMap, shard: ShardId, one: &Move) {
    let goal = map.steering.goal.get(&shard).cloned().unwrap_or_default();
    let Some(placement) = map.placement.get_mut(&shard) else {
        return;
    };
    placement.replicas.retain(|replica| Some(*replica) != one.from);
    if let Some(to) = one.to
        && !placement.replicas.contains(&to)
    {
        placement.replicas.push(to);
    }
    // Replicas that are not in the target go last.
    placement
        .replicas
        .sort_by_key(|replica| goal.iter().position(|node| *node == replica.0).unwrap_or(usize::MAX));
    if shard == ShardId::META
        && let Some(to) = one.to
        && map.steering.watchers.get(&to.0) == Some(&to.1)
    {
        map.steering.watchers.remove(&to.0);
    }
    map.epoch += 1;
}

/// Clears the shard's target if it has been reached.
fn settle_goal(map: &mut ClusterMap, shard: ShardId) {
    let Some(goal) = map.steering.goal.get(&shard) else {
        return;
    };
    let goal: BTreeSet<NodeId> = goal.iter().copied().collect();
    let has: BTreeSet<NodeId> = map.replicas_of(shard).iter().map(|replica| replica.0).collect();
    if goal == has {
        map.steering.goal.remove(&shard);
    }
}
