//! Moves that keep region survival, by exchanging two voters through joint consensus (Raft dissertation, section 4.3).
//!
//! Adding the new voter first would give one region two of four votes. In the joint configuration `{a1, b, c}` and
//! `{a2, b, c}`, both sets keep a majority without any one region. The cost is that a leader on the old replica must
//! first transfer its leadership to another region.

use super::{GroupOp, ObservedGroup, ReconcilePass};
use crate::{ClusterMap, NodeId, ReplicaId, ShardId, Survival};
use std::collections::BTreeMap;

impl ReconcilePass<'_> {
    /// A group of fewer than three voters survives no region anyway, and may have no interim leader.
    pub(super) fn swaps_voters(&self, group: &ObservedGroup) -> bool {
        let survival = self.map.region_policy.as_ref().map(|policy| policy.survival);
        survival == Some(Survival::Region) && group.all_voters().len() >= 3
    }

    /// The node that leads while the replica on `leaving` loses its vote, preferably an active one.
    pub(super) fn interim_leader(&self, shard: ShardId, leaving: NodeId) -> Option<NodeId> {
        let replicas = self.map.replicas_of(shard).iter();
        let running = replicas.filter(|(node, replica)| *node != leaving && self.is_open(shard, *replica));
        running
            .map(|replica| replica.0)
            .min_by_key(|node| self.map.effective_weight(*node) == 0)
    }

    /// Gives a placed replica its vote back, and returns whether that was requested. Rolling back a move of shard 0
    /// leaves the membership as it is, so a swap that was in flight can still take effect. `expected` has the placed
    /// replicas and those of the shard's move.
    pub(super) fn undo_late_swap(
        &mut self,
        stored: &ClusterMap,
        shard: ShardId,
        group: &ObservedGroup,
        expected: &BTreeMap<ReplicaId, NodeId>,
    ) -> bool {
        let leaving = stored.rebalance.moves.get(&shard).and_then(|current| current.from);
        let demoted = stored.replicas_of(shard).iter().copied().find(|placed| {
            Some(*placed) != leaving && group.learners.contains(&placed.1) && self.is_open(shard, placed.1)
        });
        let Some((_, promote)) = demoted else {
            return false;
        };
        let stray = group
            .all_voters()
            .into_iter()
            .find(|voter| !expected.contains_key(voter));
        let op = match stray {
            // `remove_stray` transfers the leadership of a stray voter.
            Some(_) if !expected.values().any(|node| *node == group.leader) => return false,
            Some(demote) => GroupOp::Swap { demote, promote },
            None => GroupOp::Promote(promote),
        };
        self.request(shard, op);
        true
    }
}
