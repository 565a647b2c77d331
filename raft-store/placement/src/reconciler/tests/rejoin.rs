//! A node loses its disk and rejoins, at any point of the random histories of the parent module.

use super::*;
use crate::{ChangeRejection, NodeState};

fn rejoin(map: &ClusterMap, id: u64, replaces: ReplicaId) -> Result<ClusterMap, ChangeRejection> {
    let change = MapChange::Rejoin {
        node: node(id),
        replaces,
    };
    plan(map, &change, PlacementRules::default(), 0, None).map(|plan| plan.map)
}

impl SimCluster {
    /// Whether every shard has at least three voters, all intact, and is not about to shrink.
    fn tolerates_a_disk_loss(&self) -> bool {
        let redundant = |group: &SimGroup| {
            let before = group.before.iter().flat_map(|before| &before.voters);
            let mut configs = group.observed.voters.iter().chain(before);
            configs.all(|voters| voters.len() >= 3 && voters.is_disjoint(&self.deleted))
        };
        let shrinks = self.map.rebalance.target.values().any(|target| target.len() < 3);
        self.groups.values().all(redundant) && self.corrupted.is_empty() && !shrinks
    }

    /// Returns false if the node may not rejoin.
    fn lose_disk(&mut self, id: NodeId) -> bool {
        let lost_meta = self.map.newest_meta_replica(id);
        let Some(Ok(map)) = lost_meta.map(|replaces| rejoin(&self.map, id.0, replaces)) else {
            return false;
        };
        let mut host = SimNode::new();
        host.corrupt = (1..=self.map.last_replica_id).map(ReplicaId).collect();
        let lost = self.hosts.insert(id, host).unwrap().open_replicas;
        self.deleted.extend(lost.values());
        self.corrupted.extend(lost.values());
        self.map = map;
        true
    }
}

#[test]
fn a_node_that_loses_its_disk_is_rebuilt_whatever_moves_are_in_flight() {
    let (mut losses, mut during_moves) = (0, 0);
    for seed in 0..SEEDS {
        let mut cluster = SimCluster::new(seed);
        cluster.join_4(None);
        for _ in 0..cluster.rng.below(200) {
            cluster.event();
        }
        let id = NodeId(1 + cluster.rng.below(4));
        if !cluster.tolerates_a_disk_loss() || !cluster.lose_disk(id) {
            continue;
        }
        losses += 1;
        during_moves += usize::from(cluster.map.rebalance.moves_of(id) > 0);
        eprintln!("seed {seed}");
        for _ in 0..100 {
            cluster.apply_map_everywhere();
            cluster.poll();
            cluster.run_reconciler(false, true);
        }
        converge_and_check(cluster);
    }
    assert!(losses >= 20 && during_moves >= 5, "{losses}, {during_moves}");
}

#[test]
fn a_second_disk_loss_at_any_step_of_the_rebuild_keeps_every_quorum() {
    let mut during_moves = 0;
    for seed in 0..SEEDS {
        eprintln!("seed {seed}");
        let mut cluster = SimCluster::new(seed);
        for polls in [seed % 50, 100] {
            during_moves += usize::from(!cluster.map.rebalance.moves.is_empty());
            assert!(cluster.lose_disk(NodeId(2)));
            cluster.check();
            for _ in 0..polls {
                cluster.apply_map_everywhere();
                cluster.catch_up();
                cluster.poll();
                cluster.commit();
                cluster.run_reconciler(true, seed >= 50);
            }
        }
        converge_and_check(cluster);
    }
    assert!(during_moves >= 100, "{during_moves}");
}

#[test]
fn a_rebuild_gives_the_disk_loss_as_its_reason_and_waits_for_free_space() {
    let mut cluster = SimCluster::new(1);
    assert!(cluster.lose_disk(NodeId(2)));
    cluster.apply_map_everywhere();
    cluster.poll();
    let (map, mut observed, _) = cluster.polls.pop().unwrap();
    let rebuilds = |decision: &ReconcileOutput| -> Vec<String> {
        let moves = decision
            .map
            .iter()
            .flat_map(|map| map.rebalance.moves.range(ShardId(1)..));
        moves.map(|(_, one)| one.reason.clone()).collect()
    };
    let reasons = rebuilds(&reconcile_once(&map, &observed, &cluster.limits));
    assert_eq!(reasons.first().map(String::as_str), Some("node 2 lost its data"));

    observed.short_of_disk.insert(NodeId(2));
    let decision = reconcile_once(&map, &observed, &cluster.limits);
    assert!(rebuilds(&decision).is_empty());
    assert_eq!(
        decision.waits[&ShardId(1)],
        "node 2 is short of disk space; free some, or add a node"
    );

    // A drain helps only if another node can take the replica.
    let mut larger = map;
    larger.nodes.insert(NodeId(4), node(4));
    let decision = reconcile_once(&larger, &observed, &cluster.limits);
    assert!(decision.waits[&ShardId(1)].ends_with("`rushroom admin node drain 2`"));
}

#[test]
fn a_voter_that_unsafe_recovery_has_dropped_can_rejoin() {
    let mut map = SimCluster::new(1).map;
    map.placement.get_mut(&ShardId::META).unwrap().replicas.truncate(1);
    for id in [2, 3] {
        map = rejoin(&map, id, ReplicaId(0)).unwrap();
        assert!(rejoin(&map, id, ReplicaId(0)).is_err(), "a duplicate");
    }
    assert_eq!(map.rebalance.target[&ShardId::META].len(), 3);
}

#[test]
fn a_delayed_duplicate_of_a_rejoin_request_is_refused() {
    let map = rejoin(&SimCluster::new(1).map, 2, ReplicaId(2)).unwrap();
    assert_eq!(map.newest_meta_replica(NodeId(2)), Some(ReplicaId(map.last_replica_id)));
    assert_eq!(
        rejoin(&map, 2, ReplicaId(2)),
        Err(ChangeRejection::NodeIdInUse(NodeId(2)))
    );
}

#[test]
fn rejoining_reactivates_a_lost_node_only() {
    for (before, after) in [
        (NodeState::Lost, Ok(NodeState::Active)),
        (NodeState::Draining, Ok(NodeState::Draining)),
        (
            NodeState::Decommissioned,
            Err(ChangeRejection::Decommissioned(NodeId(2))),
        ),
    ] {
        let mut map = SimCluster::new(1).map;
        map.rebalance.node_states.insert(NodeId(2), before);
        let state = rejoin(&map, 2, ReplicaId(2)).map(|map| map.node_state(NodeId(2)));
        assert_eq!(state, after);
    }
}

#[test]
fn a_node_that_returns_with_its_previous_disk_keeps_its_replicas() {
    let mut cluster = SimCluster::new(1);
    let placement = cluster.map.placement.clone();
    cluster.map = rejoin(&cluster.map, 2, ReplicaId(2)).unwrap();
    cluster.poll();
    cluster.run_reconciler(true, false);
    assert!(cluster.map.rebalance.meta_learners.is_empty() && cluster.map.rebalance.moves.is_empty());
    assert_eq!(cluster.map.placement, placement);
}

/// A quiesced leader keeps its role after it has lost its followers, and may lack entries that they have.
#[test]
fn a_corrupt_replica_keeps_its_log_while_its_shard_has_no_quorum() {
    let mut cluster = SimCluster::new(0);
    cluster.poll();
    let (map, mut observed, _) = cluster.polls.pop().unwrap();
    let shard = ShardId(1);
    let leader = observed.groups[&shard].leader;
    let followers = (1..=3).map(NodeId).filter(|node| *node != leader);
    for (follower, is_replaced) in followers.zip([true, false]) {
        observed.open_replicas.get_mut(&follower).unwrap().remove(&shard);
        let next = reconcile_once(&map, &observed, &cluster.limits).map;
        let moves = next.is_some_and(|next| next.rebalance.moves.contains_key(&shard));
        assert_eq!(moves, is_replaced);
    }
}
