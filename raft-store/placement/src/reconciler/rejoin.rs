//! The reconciler's steps for a node that has rejoined after losing its data (`MapChange::Rejoin`).
//!
//! Such a node never opens the replicas that it had before, so `replace_corrupt_replicas` rebuilds those of the auction
//! shards. This file handles the rest: its vote in the meta shard, and moves that were in flight to it.

use super::ReconcilePass;
use crate::{ClusterMap, MoveStep, ShardId};

impl ReconcilePass<'_> {
    /// Reverts each move whose new replica is lost or corrupt. The target stays, so the move restarts with a fresh id.
    pub(super) fn revert_moves_to_lost_replicas(&mut self, stored: &ClusterMap) {
        for (shard, pending) in &stored.rebalance.moves {
            let (Some((node, replica)), Some(group)) = (pending.to, self.observed.groups.get(shard)) else {
                continue;
            };
            // Once the old replica has lost its vote, the move can only finish. The new one is replaced afterwards.
            let revertible = pending.step < MoveStep::Removed && pending.from.is_none_or(|from| group.is_voter(from.1));
            if pending.rolling_back || !revertible || !self.is_corrupt(*shard, node, replica, stored.rebalance.version)
            {
                continue;
            }
            if let Some(pending) = self.map.rebalance.moves.get_mut(shard) {
                pending.rolling_back = true;
            }
            self.note_change(format!(
                "shard {}: reverting move {}: node {} cannot open the new replica",
                shard.0, pending.id, node.0
            ));
        }
    }

    /// Replaces the lost meta voter of a rejoined node by the learner that the node runs now.
    pub(super) fn replace_lost_meta_voter(&mut self, stored: &ClusterMap) {
        const META: ShardId = ShardId::META;
        let Some(group) = self.observed.groups.get(&META) else {
            return;
        };
        if stored.rebalance.moves.contains_key(&META) || group.is_changing() {
            return;
        }
        for &(node, lost) in stored.replicas_of(META) {
            let Some(&fresh) = stored.rebalance.meta_learners.get(&node) else {
                continue;
            };
            let running = self.observed.open_replicas.get(&node).and_then(|open| open.get(&META));
            // If the target moves the vote to another node, the ordinary move removes the lost voter.
            let stays = stored
                .rebalance
                .target
                .get(&META)
                .is_none_or(|target| target.contains(&node));
            if running == Some(&lost) {
                self.map.rebalance.meta_learners.remove(&node);
                self.note_change(format!("node {} is back with its previous data directory", node.0));
            } else if running == Some(&fresh) && stays && !self.is_at_move_limit(META, node) {
                let reason = format!("node {} lost its data", node.0);
                return self.insert_move(META, Some((node, lost)), Some((node, fresh)), None, reason);
            }
        }
    }
}
