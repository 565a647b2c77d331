//! When the reconciler waits for a quiet moment: one in which no auction of the shard closes within
//! `MoveLimits::close_guard_ms`.
//!
//! A repair never waits. Planned work waits at most `MoveLimits::quiet_wait_ms` per shard, summed over all its steps.
//! The budgets of all shards run concurrently, including those of shards that are queued behind other moves.
//!
//! The time spent is kept in the reconciler's memory and not in the cluster map, so a new leader of shard 0 starts from
//! zero.

use super::{MoveLimits, ObservedCluster, ReconcileOutput, ReconcilePass};
use crate::{ClusterMap, NodeId, NodeState, ReplicaId, ShardId};
use std::collections::BTreeMap;

/// How long each shard has had both unfinished work and an imminent close.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct QuietWaits {
    waited_ms: BTreeMap<ShardId, u64>,
}

impl QuietWaits {
    /// Accounts for the `elapsed_ms` before the poll that produced `observed` and `decision`.
    pub fn record(
        &mut self,
        map: &ClusterMap,
        observed: &ObservedCluster,
        decision: &ReconcileOutput,
        limits: &MoveLimits,
        elapsed_ms: u64,
    ) {
        let state = &map.rebalance;
        // A shard keeps its total through an election, when it is missing from `observed`.
        for (shard, group) in &observed.groups {
            let planned = state.target.contains_key(shard) || state.moves.contains_key(shard);
            let unfinished = (planned && !state.paused)
                || group.is_changing()
                || decision.waits.contains_key(shard)
                || decision.ops.iter().any(|op| op.0 == *shard);
            if !unfinished {
                self.waited_ms.remove(shard);
            } else if group.closes_within(limits.close_guard_ms) {
                let waited_ms = self.waited_ms.entry(*shard).or_default();
                *waited_ms = waited_ms.saturating_add(elapsed_ms);
            }
        }
    }

    fn total_ms(&self, shard: ShardId) -> u64 {
        self.waited_ms.get(&shard).copied().unwrap_or(0)
    }
}

impl ReconcilePass<'_> {
    /// Whether the shard has an imminent close and has not yet used up its wait.
    pub(super) fn awaits_quiet(&self, shard: ShardId) -> bool {
        let group = self.observed.groups.get(&shard);
        group.is_some_and(|group| group.closes_within(self.limits.close_guard_ms))
            && self.observed.quiet_waits.total_ms(shard) < self.limits.quiet_wait_ms
    }

    /// Whether a step of a move must wait. Moves of a shard run one at a time, so on a shard that needs repair even a
    /// planned move proceeds: the repair is queued behind it.
    pub(super) fn defers_move(&self, shard: ShardId, forced: bool) -> bool {
        !forced && self.awaits_quiet(shard) && !self.needs_repair(shard)
    }

    /// Whether the shard has too few replicas, or one that is lost, corrupt, or down and due for replacement.
    /// A replica that is merely unreachable does not count: its node may be restarting.
    pub(super) fn needs_repair(&self, shard: ShardId) -> bool {
        let state = &self.map.rebalance;
        let (target, current) = (state.target.get(&shard), state.moves.get(&shard));
        let replicas = self.map.replicas_of(shard);
        let failed = |&(node, replica): &(NodeId, ReplicaId)| {
            let leaving = target.is_some_and(|target| !target.contains(&node))
                || current.is_some_and(|current| current.from == Some((node, replica)));
            self.map.node_state(node) == NodeState::Lost
                || self.is_corrupt(shard, node, replica, state.version)
                || (leaving && !self.is_open(shard, replica))
        };
        target.is_some_and(|target| target.len() > replicas.len()) || replicas.iter().any(failed)
    }

    /// Whether the replica is running on a node that responded to the poll.
    pub(super) fn is_open(&self, shard: ShardId, replica: ReplicaId) -> bool {
        self.observed.node_running(shard, replica).is_some()
    }
}
