//! Starts replica moves: at most one per shard and `moves_per_node` per node, and only when it is safe.

use super::{CLOSES_SOON, ReconcilePass, advance::describe};
use crate::{
    ClusterMap, MoveStep, NodeId, NodeState, ReplicaId, ReplicaMove, ShardId,
    plan::{move_pairs, move_reason, recompute_target},
};

impl ReconcilePass<'_> {
    pub(super) fn begin_moves(&mut self) {
        let mut shards: Vec<ShardId> = self.map.rebalance.target.keys().copied().collect();
        // Repairs take the free move slots first.
        shards.sort_by_cached_key(|shard| !self.needs_repair(*shard));
        for shard in shards {
            if self.map.rebalance.moves.contains_key(&shard) {
                continue;
            }
            match move_pairs(&self.map, shard).into_iter().next() {
                Some((from, to)) => self.begin(shard, from, to),
                // The shard already has the target's nodes, and only their order differs.
                None => self.reorder(shard),
            }
        }
    }

    fn reorder(&mut self, shard: ShardId) {
        let preferred = self.map.rebalance.target.get(&shard).and_then(|nodes| nodes.first());
        if let Some(&preferred) = preferred
            && !self.transfer_leadership_home(shard, preferred)
        {
            return;
        }
        let Some(target) = self.map.rebalance.target.remove(&shard) else {
            return;
        };
        if let Some(placement) = self.map.placement.get_mut(&shard) {
            let before = placement.replicas.clone();
            placement
                .replicas
                .sort_by_key(|replica| target.iter().position(|node| *node == replica.0));
            self.map.epoch += u64::from(before != placement.replicas);
        }
        self.note_change(format!("shard {} has reached its target placement", shard.0));
    }

    fn begin(&mut self, shard: ShardId, from: Option<NodeId>, to: Option<NodeId>) {
        let forced = self.map.rebalance.forced.clone();
        let Some(group) = self.observed.groups.get(&shard) else {
            self.wait(shard, "its Raft group has no reachable leader");
            return;
        };
        if group.is_changing() {
            self.wait(shard, "a membership change is in progress");
            return;
        }
        if to.is_some_and(|to| self.map.node_state(to) != NodeState::Active) {
            // The target kept a replica on a draining node, but a move that could not be rolled back has removed it.
            recompute_target(&mut self.map, shard, self.limits.rules, self.observed.now_ms);
            self.note_change(format!(
                "shard {}: its target included an inactive node and was recomputed",
                shard.0
            ));
            return;
        }
        if let Some(to) = to
            && !self.observed.is_reachable(to)
        {
            self.wait(shard, format!("node {} is unreachable", to.0));
            return;
        }
        if to.is_some_and(|to| self.awaits_disk_space(shard, to)) {
            return;
        }
        if to.is_none() {
            let leaving = from.and_then(|node| self.map.replica_on(shard, node));
            let mut left = group.all_voters();
            left.retain(|replica| Some(*replica) != leaving);
            if self.has_corrupt_replica(shard, &left) {
                self.wait(shard, "a corrupt replica must be replaced first");
                return;
            }
        }
        let busy = [from, to]
            .into_iter()
            .flatten()
            .find(|node| self.is_at_move_limit(shard, *node));
        if let Some(node) = busy {
            self.wait(shard, format!("node {} is at its limit of concurrent moves", node.0));
            return;
        }
        if self.defers_move(shard, forced.is_some()) {
            self.wait(shard, CLOSES_SOON);
            return;
        }
        let reason = move_reason(&self.map, shard, from, to);
        // A meta learner is promoted under its existing replica id.
        let learner = to.and_then(|node| self.map.rebalance.meta_learners.get(&node).copied());
        let learner = learner.filter(|_| shard == ShardId::META);
        let to = to.map(|node| (node, learner.unwrap_or_else(|| self.map.allocate_replica_id())));
        let from: Option<(NodeId, ReplicaId)> = from.and_then(|node| Some((node, self.map.replica_on(shard, node)?)));
        self.insert_move(shard, from, to, forced, reason);
    }

    /// Whether a move to `node` must wait, because a new replica could fill its disk and stop the ones that it has.
    fn awaits_disk_space(&mut self, shard: ShardId, node: NodeId) -> bool {
        let is_short = self.observed.short_of_disk.contains(&node);
        if is_short {
            let id = node.0;
            let is_spare = |other: &NodeId| {
                let has_replica = self.map.replica_on(shard, *other).is_some();
                *other != node && !has_replica && self.map.effective_weight(*other) > 0
            };
            // A draining node keeps a replica that no other node can take, but it gets no new one.
            let can_drain = self.map.replica_on(shard, node).is_none() || self.map.nodes.keys().any(is_spare);
            let remedy = match can_drain {
                true => format!("free some, or run `rushroom admin node drain {id}`"),
                false => "free some, or add a node".to_owned(),
            };
            self.wait(shard, format!("node {id} is short of disk space; {remedy}"));
        }
        is_short
    }

    pub(super) fn insert_move(
        &mut self,
        shard: ShardId,
        from: Option<(NodeId, ReplicaId)>,
        to: Option<(NodeId, ReplicaId)>,
        forced: Option<String>,
        reason: String,
    ) {
        self.map.rebalance.last_move_id += 1;
        let new_move = ReplicaMove {
            id: self.map.rebalance.last_move_id,
            from,
            to,
            step: MoveStep::Planned,
            rolling_back: false,
            forced,
            reason,
            started_ms: self.observed.now_ms,
        };
        self.note_change(format!(
            "shard {}: move {} begins: {}",
            shard.0,
            new_move.id,
            describe(&new_move)
        ));
        self.map.rebalance.moves.insert(shard, new_move);
    }

    /// Replaces corrupt replicas in place, under a new id. (A node does not open a replica whose log may have lost
    /// acknowledged entries.) This precedes the shard's other moves, because one that removes a healthy replica could
    /// wait forever for a quorum.
    pub(super) fn replace_corrupt_replicas(&mut self, stored: &ClusterMap) {
        let busy = |shard: &ShardId| stored.rebalance.moves.contains_key(shard) || stored.is_fenced(*shard);
        let shards = stored
            .placement
            .iter()
            .filter(|(shard, _)| **shard != ShardId::META && !busy(shard));
        for (shard, placement) in shards {
            // A replica that the target removes anyway needs no replacement.
            let target = stored.rebalance.target.get(shard);
            let stays = |node: NodeId| target.is_none_or(|target| target.contains(&node));
            let unopened = |(node, replica): &&(NodeId, ReplicaId)| {
                stays(*node) && self.is_corrupt(*shard, *node, *replica, stored.rebalance.version)
            };
            let Some(&corrupt) = placement.replicas.iter().find(unopened) else {
                continue;
            };
            let group = self.observed.groups.get(shard);
            // The move discards the replica's log, and a leader without a quorum could never finish it.
            let ready = group.is_some_and(|group| {
                !group.is_changing()
                    && group.is_voter(corrupt.1)
                    && self.has_running_quorum(*shard, &group.all_voters())
            });
            let (node, replica) = corrupt;
            let has_slot = !self.is_at_move_limit(*shard, node) && !self.map.rebalance.moves.contains_key(shard);
            if ready && has_slot && !self.awaits_disk_space(*shard, node) {
                let fresh = self.map.allocate_replica_id();
                // A data directory gets its meta replica first, so an older replica was in a previous one.
                let reason = match stored.newest_meta_replica(node) > Some(replica) {
                    true => format!("node {} lost its data", node.0),
                    false => "its replica is corrupt".to_owned(),
                };
                self.insert_move(*shard, Some(corrupt), Some((node, fresh)), None, reason);
            }
        }
    }

    /// Whether a node has applied map `version`, which assigns it this replica, but does not open the replica.
    pub(super) fn is_corrupt(&self, shard: ShardId, node: NodeId, replica: ReplicaId, version: u64) -> bool {
        let has_applied = self.observed.applied_versions.get(&node) == Some(&version);
        let open = self
            .observed
            .open_replicas
            .get(&node)
            .and_then(|replicas| replicas.get(&shard));
        has_applied && open != Some(&replica)
    }

    /// Whether the node has no free slot for a move of `shard`. A node that is down does no work for its moves, and a
    /// move that is waiting for a quiet moment does not hold its slot against a repair.
    pub(super) fn is_at_move_limit(&self, shard: ShardId, node: NodeId) -> bool {
        let state = &self.map.rebalance;
        let mut moves = state.moves_of(node);
        if self.needs_repair(shard) {
            let waiting = self.out.waits.iter().filter(|(_, reason)| *reason == CLOSES_SOON);
            let waiting = waiting.filter_map(|(other, _)| state.moves.get(other));
            moves -= waiting.filter(|other| other.involves(node)).count();
        }
        self.observed.is_reachable(node) && moves >= self.limits.moves_per_node
    }
}
