//! The mover's steps for a node that has rejoined after losing its data (`Change::Rejoin`).
//!
//! Such a node never opens the replicas that it had before, so `replace_hurt` rebuilds those of the auction shards. This
//! file handles the rest: its vote in the meta shard, and moves that were in flight to it.

use super::Run;
use crate::{ClusterMap, ShardId, Step};

impl Run<'_> {
    /// Reverts each move whose new replica is lost or corrupt. The goal stays, so the move restarts with a fresh id.
    pub(super) fn revert_moves_to_lost_replicas(&mut self, stored: &ClusterMap) {
        for (shard, pending) in &stored.steering.moves {
            let (Some((node, replica)), Some(group)) = (pending.to, self.facts.groups.get(shard)) else {
                continue;
            };
            // Once the old replica has lost its vote, the move can only finish. The new one is replaced afterwards.
            let revertible = pending.step < Step::Removed && pending.from.is_none_or(|from| group.votes(from.1));
            if pending.back || !revertible || !self.is_shut(*shard, node, replica, stored.steering.version) {
                continue;
            }
            if let Some(pending) = self.map.steering.moves.get_mut(shard) {
                pending.back = true;
            }
            self.news(format!(
                "shard {}: reverting move {}: node {} cannot open the new replica",
                shard.0, pending.id, node.0
            ));
        }
    }

    /// Replaces the lost meta voter of a rejoined node by the learner that the node runs now.
    pub(super) fn replace_lost_meta_voter(&mut self, stored: &ClusterMap) {
        const META: ShardId = ShardId::META;
        let Some(group) = self.facts.groups.get(&META) else {
            return;
        };
        if stored.steering.moves.contains_key(&META) || group.is_changing() {
            return;
        }
        for &(node, lost) in stored.replicas_of(META) {
            let Some(&fresh) = stored.steering.watchers.get(&node) else {
                continue;
            };
            let running = self.facts.seats.get(&node).and_then(|seats| seats.get(&META));
            // If the goal moves the vote to another node, the ordinary move removes the lost voter.
            let stays = stored.steering.goal.get(&META).is_none_or(|goal| goal.contains(&node));
            if running == Some(&lost) {
                self.map.steering.watchers.remove(&node);
                self.news(format!("node {} is back with its previous data directory", node.0));
            } else if running == Some(&fresh) && stays && !self.loaded(META, node) {
                let reason = format!("node {} lost its data", node.0);
                return self.insert(META, Some((node, lost)), Some((node, fresh)), None, reason);
            }
        }
    }
}
