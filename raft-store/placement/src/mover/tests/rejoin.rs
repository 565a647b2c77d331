//! A node loses its disk and rejoins, at any point of the random histories of the parent module.

use super::*;
use crate::{Refusal, Standing};

fn rejoin(map: &ClusterMap, id: u64, replaces: ReplicaId) -> Result<ClusterMap, Refusal> {
    let change = Change::Rejoin {
        node: node(id),
        replaces,
    };
    plan(map, &change, Rules::default(), 0, None).map(|plan| plan.map)
}

impl World {
    /// Whether every shard has at least three voters, all intact, and is not about to shrink.
    fn tolerates_a_disk_loss(&self) -> bool {
        let redundant = |group: &Group| {
            let before = group.before.iter().flat_map(|before| &before.voters);
            let mut configs = group.facts.voters.iter().chain(before);
            configs.all(|voters| voters.len() >= 3 && voters.is_disjoint(&self.buried))
        };
        let shrinks = self.map.steering.goal.values().any(|goal| goal.len() < 3);
        self.groups.values().all(redundant) && self.damaged.is_empty() && !shrinks
    }

    /// Returns false if the node may not rejoin.
    fn lose_disk(&mut self, id: NodeId) -> bool {
        let lost_meta = self.map.newest_meta_replica(id);
        let Some(Ok(map)) = lost_meta.map(|replaces| rejoin(&self.map, id.0, replaces)) else {
            return false;
        };
        let mut host = Host::new();
        host.hurt = (1..=self.map.replica_ids).map(ReplicaId).collect();
        let lost = self.hosts.insert(id, host).unwrap().seats;
        self.buried.extend(lost.values());
        self.damaged.extend(lost.values());
        self.map = map;
        true
    }
}

#[test]
fn a_node_that_loses_its_disk_is_rebuilt_whatever_moves_are_in_flight() {
    let (mut losses, mut during_moves) = (0, 0);
    for seed in 0..SEEDS {
        let mut world = World::new(seed);
        world.join_4(None);
        for _ in 0..world.dice.roll(200) {
            world.event();
        }
        let id = NodeId(1 + world.dice.roll(4));
        if !world.tolerates_a_disk_loss() || !world.lose_disk(id) {
            continue;
        }
        losses += 1;
        during_moves += usize::from(world.map.steering.moves_of(id) > 0);
        eprintln!("seed {seed}");
        for _ in 0..100 {
            world.adopt_all();
            world.look();
            world.act(false, true);
        }
        settle_and_check(world);
    }
    assert!(losses >= 20 && during_moves >= 5, "{losses}, {during_moves}");
}

#[test]
fn a_delayed_duplicate_of_a_rejoin_request_is_refused() {
    let map = rejoin(&World::new(1).map, 2, ReplicaId(2)).unwrap();
    assert_eq!(map.newest_meta_replica(NodeId(2)), Some(ReplicaId(map.replica_ids)));
    assert_eq!(rejoin(&map, 2, ReplicaId(2)), Err(Refusal::Taken(NodeId(2))));
}

#[test]
fn rejoining_reactivates_a_lost_node_only() {
    for (before, after) in [
        (Standing::Lost, Ok(Standing::Active)),
        (Standing::Draining, Ok(Standing::Draining)),
        (Standing::Decommissioned, Err(Refusal::Gone(NodeId(2)))),
    ] {
        let mut map = World::new(1).map;
        map.steering.standings.insert(NodeId(2), before);
        let standing = rejoin(&map, 2, ReplicaId(2)).map(|map| map.standing(NodeId(2)));
        assert_eq!(standing, after);
    }
}

#[test]
fn a_node_that_returns_with_its_previous_disk_keeps_its_replicas() {
    let mut world = World::new(1);
    let placement = world.map.placement.clone();
    world.map = rejoin(&world.map, 2, ReplicaId(2)).unwrap();
    world.look();
    world.act(true, false);
    assert!(world.map.steering.watchers.is_empty() && world.map.steering.moves.is_empty());
    assert_eq!(world.map.placement, placement);
}
