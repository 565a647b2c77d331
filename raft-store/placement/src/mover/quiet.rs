//! When the mover waits for a quiet moment: one in which no auction of the shard closes within `Limits::hot_ms`.
//!
//! A repair never waits. Planned work waits at most `Limits::quiet_wait_ms` per shard, summed over all its steps. The
//! budgets of all shards run concurrently, including those of shards that are queued behind other moves.
//!
//! The time spent is kept in the mover's memory and not in the cluster map, so a new leader of shard 0 starts from zero.

use super::{Decision, Facts, Limits, Run};
use crate::{ClusterMap, NodeId, ReplicaId, ShardId, Standing};
use std::collections::BTreeMap;

/// How long each shard has had both unfinished work and an imminent close.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct QuietWaits {
    waited_ms: BTreeMap<ShardId, u64>,
}

impl QuietWaits {
    /// Accounts for the `elapsed_ms` before the poll that produced `facts` and `decision`.
    pub fn record(&mut self, map: &ClusterMap, facts: &Facts, decision: &Decision, limits: &Limits, elapsed_ms: u64) {
        let steering = &map.steering;
        // A shard keeps its total through an election, when it is missing from `facts`.
        for (shard, group) in &facts.groups {
            let planned = steering.goal.contains_key(shard) || steering.moves.contains_key(shard);
            let unfinished = (planned && !steering.paused)
                || group.is_changing()
                || decision.waits.contains_key(shard)
                || decision.work.iter().any(|work| work.0 == *shard);
            if !unfinished {
                self.waited_ms.remove(shard);
            } else if group.closes_within(limits.hot_ms) {
                let waited_ms = self.waited_ms.entry(*shard).or_default();
                *waited_ms = waited_ms.saturating_add(elapsed_ms);
            }
        }
    }

    fn of(&self, shard: ShardId) -> u64 {
        self.waited_ms.get(&shard).copied().unwrap_or(0)
    }
}

impl Run<'_> {
    /// Whether the shard has an imminent close and has not yet used up its wait.
    pub(super) fn awaits_quiet(&self, shard: ShardId) -> bool {
        let group = self.facts.groups.get(&shard);
        group.is_some_and(|group| group.closes_within(self.limits.hot_ms))
            && self.facts.quiet_waits.of(shard) < self.limits.quiet_wait_ms
    }

    /// Whether a step of a move must wait. Moves of a shard run one at a time, so on a shard that needs repair even a
    /// planned move proceeds: the repair is queued behind it.
    pub(super) fn defers_move(&self, shard: ShardId, forced: bool) -> bool {
        !forced && self.awaits_quiet(shard) && !self.needs_repair(shard)
    }

    /// Whether the shard has too few replicas, or one that is lost, corrupt, or down and due for replacement.
    /// A replica that is merely unreachable does not count: its node may be restarting.
    pub(super) fn needs_repair(&self, shard: ShardId) -> bool {
        let steering = &self.map.steering;
        let (goal, current) = (steering.goal.get(&shard), steering.moves.get(&shard));
        let replicas = self.map.replicas_of(shard);
        let failed = |&(node, replica): &(NodeId, ReplicaId)| {
            let leaving = goal.is_some_and(|goal| !goal.contains(&node))
                || current.is_some_and(|current| current.from == Some((node, replica)));
            self.map.standing(node) == Standing::Lost
                || self.is_shut(shard, node, replica, steering.version)
                || (leaving && !self.is_open(shard, replica))
        };
        goal.is_some_and(|goal| goal.len() > replicas.len()) || replicas.iter().any(failed)
    }

    /// Whether the replica is running on a node that responded to the poll.
    pub(super) fn is_open(&self, shard: ShardId, replica: ReplicaId) -> bool {
        let mut nodes = self.facts.seats.values();
        nodes.any(|replicas| replicas.get(&shard) == Some(&replica))
    }
}
