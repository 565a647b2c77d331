//! Starts replica moves: at most one per shard and `per_node` per node, and only when it is safe.

use super::{CLOSES_SOON, Run, advance::told};
use crate::{
    ClusterMap, Move, NodeId, ReplicaId, ShardId, Standing, Step,
    plan::{pairs, reason, renew_goal},
};

impl Run<'_> {
    pub(super) fn begin_moves(&mut self) {
        let mut shards: Vec<ShardId> = self.map.steering.goal.keys().copied().collect();
        // Repairs take the free move slots first.
        shards.sort_by_cached_key(|shard| !self.needs_repair(*shard));
        for shard in shards {
            if self.map.steering.moves.contains_key(&shard) {
                continue;
            }
            match pairs(&self.map, shard).into_iter().next() {
                Some((from, to)) => self.begin(shard, from, to),
                // The shard already has the target's nodes, and only their order differs.
                None => self.reorder(shard),
            }
        }
    }

    fn reorder(&mut self, shard: ShardId) {
        let Some(goal) = self.map.steering.goal.remove(&shard) else {
            return;
        };
        if let Some(placement) = self.map.placement.get_mut(&shard) {
            let before = placement.replicas.clone();
            placement
                .replicas
                .sort_by_key(|replica| goal.iter().position(|node| *node == replica.0));
            self.map.epoch += u64::from(before != placement.replicas);
        }
        self.news(format!("shard {} has reached its target placement", shard.0));
    }

    fn begin(&mut self, shard: ShardId, from: Option<NodeId>, to: Option<NodeId>) {
        let forced = self.map.steering.forced.clone();
        let Some(group) = self.facts.groups.get(&shard) else {
            self.wait(shard, "a reachable leader of its Raft group");
            return;
        };
        if group.is_changing() {
            self.wait(shard, "a membership change to finish");
            return;
        }
        if to.is_some_and(|to| self.map.standing(to) != Standing::Active) {
            // The target kept a replica on a draining node, but a move that could not be rolled back has removed it.
            renew_goal(&mut self.map, shard, self.limits.rules, self.facts.now_ms);
            self.news(format!(
                "shard {}: its target included an inactive node and was recomputed",
                shard.0
            ));
            return;
        }
        if let Some(to) = to
            && !self.facts.alive(to)
        {
            self.wait(shard, format!("node {} to be reachable", to.0));
            return;
        }
        if to.is_none() {
            let goes = from.and_then(|node| self.map.replica_on(shard, node));
            let mut left = group.voting();
            left.retain(|replica| Some(*replica) != goes);
            if self.has_hurt(shard, &left) {
                self.wait(shard, "a corrupt replica to be replaced");
                return;
            }
        }
        let busy = [from, to].into_iter().flatten().find(|node| self.loaded(shard, *node));
        if let Some(node) = busy {
            self.wait(shard, format!("other moves of node {} to finish", node.0));
            return;
        }
        if self.defers_move(shard, forced.is_some()) {
            self.wait(shard, CLOSES_SOON);
            return;
        }
        let why = reason(&self.map, shard, from, to);
        // A meta learner is promoted under its existing replica id.
        let watcher = to.and_then(|node| self.map.steering.watchers.get(&node).copied());
        let watcher = watcher.filter(|_| shard == ShardId::META);
        let to = to.map(|node| (node, watcher.unwrap_or_else(|| self.map.next_replica())));
        let from: Option<(NodeId, ReplicaId)> = from.and_then(|node| Some((node, self.map.replica_on(shard, node)?)));
        self.insert(shard, from, to, forced, why);
    }

    pub(super) fn insert(
        &mut self,
        shard: ShardId,
        from: Option<(NodeId, ReplicaId)>,
        to: Option<(NodeId, ReplicaId)>,
        forced: Option<String>,
        reason: String,
    ) {
        self.map.steering.move_ids += 1;
        let one = Move {
            id: self.map.steering.move_ids,
            from,
            to,
            step: Step::Planned,
            back: false,
            forced,
            reason,
            began_ms: self.facts.now_ms,
        };
        self.news(format!("shard {}: move {} begins: {}", shard.0, one.id, told(&one)));
        self.map.steering.moves.insert(shard, one);
    }

    /// Replaces corrupt replicas in place, under a new id. (A node does not open a replica whose log may have lost
    /// acknowledged entries.) This precedes the shard's other moves, because one that removes a healthy replica could
    /// wait forever for a quorum.
    pub(super) fn replace_hurt(&mut self, stored: &ClusterMap) {
        let busy = |shard: &ShardId| stored.steering.moves.contains_key(shard) || stored.is_sealed(*shard);
        let shards = stored
            .placement
            .iter()
            .filter(|(shard, _)| **shard != ShardId::META && !busy(shard));
        for (shard, placement) in shards {
            // A replica that the target removes anyway needs no replacement.
            let goal = stored.steering.goal.get(shard);
            let stays = |node: NodeId| goal.is_none_or(|goal| goal.contains(&node));
            let shut = |(node, replica): &&(NodeId, ReplicaId)| {
                stays(*node) && self.is_shut(*shard, *node, *replica, stored.steering.version)
            };
            let Some(&hurt) = placement.replicas.iter().find(shut) else {
                continue;
            };
            let group = self.facts.groups.get(shard);
            let ready = group.is_some_and(|group| !group.is_changing() && group.votes(hurt.1));
            if ready && !self.loaded(*shard, hurt.0) && !self.map.steering.moves.contains_key(shard) {
                let fresh = self.map.next_replica();
                let why = "its replica is hurt".to_owned();
                self.insert(*shard, Some(hurt), Some((hurt.0, fresh)), None, why);
            }
        }
    }

    /// Whether a node has applied map `version`, which assigns it this replica, but does not open the replica.
    pub(super) fn is_shut(&self, shard: ShardId, node: NodeId, replica: ReplicaId, version: u64) -> bool {
        let told = self.facts.knows.get(&node) == Some(&version);
        let open = self.facts.seats.get(&node).and_then(|seats| seats.get(&shard));
        told && open != Some(&replica)
    }

    /// Whether the node has no free slot for a move of `shard`. A node that is down does no work for its moves, and a
    /// move that is waiting for a quiet moment does not hold its slot against a repair.
    pub(super) fn loaded(&self, shard: ShardId, node: NodeId) -> bool {
        let steering = &self.map.steering;
        let mut moves = steering.moves_of(node);
        if self.needs_repair(shard) {
            let waiting = self.out.waits.iter().filter(|(_, why)| *why == CLOSES_SOON);
            let waiting = waiting.filter_map(|(other, _)| steering.moves.get(other));
            moves -= waiting.filter(|other| other.involves(node)).count();
        }
        self.facts.alive(node) && moves >= self.limits.per_node
    }
}
