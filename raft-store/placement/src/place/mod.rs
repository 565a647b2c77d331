//! Assigns replicas to nodes by rendezvous hashing with bounded loads and zone diversity.
//!
//! Plain rendezvous hashing balances poorly with a hundred shards (measured: the fullest of nine nodes holds 1.3-1.45
//! times its share). Each node is therefore capped at 1.10 times its weighted share, and full nodes are skipped. The
//! constraints, strongest first, are distinct nodes (always), distinct zones (if there are enough) and the load bound.
//! With four nodes in three zones, the two nodes that are alone in their zones hold every shard regardless of the
//! bound, because losing a zone must never lose two replicas.
//!
//! Operator overrides take precedence: pinned nodes are chosen first and excluded nodes never. A draining node is not
//! chosen, but keeps replicas that no other node can take, so a drain never reduces a shard's replica count.
//!
//! Each shard's preferred leader is then the replica whose node leads the fewest shards so far, relative to its weight.
//!
//! Under a region policy, `regions` chooses the nodes instead, and the preferred leader is in the shard's home region.
//!
//! This module only computes the target placement. `reconciler` reaches it one step at a time.

pub(crate) mod regions;

use crate::{
    ClusterMap, NodeId, NodeState, Placement, ShardId,
    map::overrides::{ActiveConstraints, active_constraints},
    rank::rank_shard,
};
use std::collections::{BTreeMap, BTreeSet};

/// Placement parameters.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PlacementRules {
    /// The replication factor. Shards get fewer replicas if there are fewer nodes.
    pub replicas: usize,
    /// A node's load bound, in parts per million of its weighted share.
    pub bound_ppm: u64,
}

impl Default for PlacementRules {
    fn default() -> PlacementRules {
        PlacementRules {
            replicas: 3,
            bound_ppm: 1_100_000,
        }
    }
}

/// Returns `map` with shards 1..=`map.shards` placed on its nodes, and a higher epoch if anything changed.
///
/// Replicas that stay keep their ids, and new ones get new ids. Shard 0's placement is left unchanged. Use this only at
/// bootstrap: existing Raft groups must be moved with `plan` and `reconciler`.
#[must_use]
pub fn place(map: &ClusterMap, rules: PlacementRules) -> ClusterMap {
    let mut next = map.clone();
    let auction_shards = 1..=map.shards;
    next.placement
        .retain(|shard, _| *shard == ShardId::META || auction_shards.contains(&shard.0));
    for (shard, nodes) in target_placement(map, rules, 0).0 {
        let replicas = nodes
            .into_iter()
            .map(|node| {
                (
                    node,
                    map.replica_on(shard, node)
                        .unwrap_or_else(|| next.allocate_replica_id()),
                )
            })
            .collect();
        next.placement.insert(shard, Placement { replicas });
    }
    next.epoch += u64::from(next.placement != map.placement);
    next
}

/// Each auction shard's target nodes, leader first, and a warning for each ignored override.
pub(crate) fn target_placement(
    map: &ClusterMap,
    rules: PlacementRules,
    now_ms: u64,
) -> (BTreeMap<ShardId, Vec<NodeId>>, Vec<String>) {
    let mut warnings = Vec::new();
    let held: BTreeMap<ShardId, ActiveConstraints> = (1..=map.shards)
        .map(ShardId)
        .map(|shard| {
            let (active, ignored) = active_constraints(map, shard, rules.replicas, now_ms);
            warnings.extend(ignored);
            (shard, active)
        })
        .collect();
    let chosen = match map.region_policy {
        Some(_) => regions::choose_nodes(map, rules, &held, &mut warnings),
        None => choose_nodes(map, rules, &held),
    };
    (spread_leaders(map, chosen, &held), warnings)
}

/// The nodes of each shard, in rendezvous order.
fn choose_nodes(
    map: &ClusterMap,
    rules: PlacementRules,
    constraints: &BTreeMap<ShardId, ActiveConstraints>,
) -> BTreeMap<ShardId, Vec<NodeId>> {
    let limits = load_bounds(map, rules);
    let mut held: BTreeMap<NodeId, u64> = BTreeMap::new();
    let mut chosen = BTreeMap::new();
    for (&shard, constraint) in constraints {
        let order = rank_shard(shard, map.nodes.keys().map(|&node| (node, map.effective_weight(node))));
        let mut picked = constraint.pins.clone();
        let zone = |node: &NodeId| map.nodes.get(node).map_or("", |known| known.zone.as_str());
        let mut zones: BTreeSet<&str> = picked.iter().map(zone).collect();
        // Start with all constraints, and relax them until the shard has enough replicas.
        for (distinct_zones, bounded) in [(true, true), (true, false), (false, true), (false, false)] {
            for &node in order.iter().filter(|node| !constraint.excluded.contains(node)) {
                let full = held.get(&node).copied().unwrap_or(0) >= limits.get(&node).copied().unwrap_or(0);
                let same_zone = distinct_zones && zones.contains(zone(&node));
                let fits = !(picked.contains(&node) || same_zone || bounded && full);
                if fits && picked.len() < rules.replicas {
                    picked.push(node);
                    zones.insert(zone(&node));
                }
            }
        }
        for node in &picked {
            *held.entry(*node).or_default() += 1;
        }
        picked.sort_by_key(|node| order.iter().position(|other| other == node));
        // A draining node keeps a replica that no other node can take.
        let stays = map.replicas_of(shard).iter().map(|replica| replica.0);
        let stays = stays.filter(|node| map.node_state(*node) == NodeState::Draining);
        let missing = rules.replicas.saturating_sub(picked.len());
        picked.extend(stays.take(missing));
        chosen.insert(shard, picked);
    }
    chosen
}

/// The maximum replica count of each node: its weighted share times the bound, rounded up.
pub(crate) fn load_bounds(map: &ClusterMap, rules: PlacementRules) -> BTreeMap<NodeId, u64> {
    if map.region_policy.is_some() {
        return regions::load_bounds(map, rules);
    }
    let share = |node: &NodeId| u128::from(map.effective_weight(*node));
    let accepting: Vec<NodeId> = map.nodes.keys().copied().filter(|node| share(node) > 0).collect();
    let weights: u128 = accepting.iter().map(share).sum();
    let replicas = u128::from(map.shards) * rules.replicas.min(accepting.len()) as u128;
    let bound = |node: &NodeId| {
        (replicas * share(node) * u128::from(rules.bound_ppm)).div_ceil((weights * 1_000_000).max(1)) as u64
    };
    accepting.iter().map(|node| (*node, bound(node))).collect()
}

/// Puts each shard's preferred leader first, balancing leadership by weight. Rendezvous order breaks ties.
fn spread_leaders(
    map: &ClusterMap,
    chosen: BTreeMap<ShardId, Vec<NodeId>>,
    constraints: &BTreeMap<ShardId, ActiveConstraints>,
) -> BTreeMap<ShardId, Vec<NodeId>> {
    let mut leads: BTreeMap<NodeId, u64> = BTreeMap::new();
    let mut spread = BTreeMap::new();
    for (shard, mut nodes) in chosen {
        // (leads + 1) / weight in fixed point. A node that accepts no shards leads only as a last resort.
        let load = |node: &NodeId| {
            let share = u128::from(map.effective_weight(*node));
            let leads = u128::from(leads.get(node).copied().unwrap_or(0));
            let is_away = map.is_away_from_home(shard, *node);
            (share == 0, is_away, (leads + 1) * 1_000_000 / share.max(1))
        };
        let constraint = constraints.get(&shard).and_then(|constraint| constraint.leader);
        let preferred = nodes.iter().position(|node| Some(*node) == constraint);
        let first = preferred.or_else(|| (0..nodes.len()).min_by_key(|&i| load(&nodes[i])));
        if let Some(first) = first {
            nodes[..=first].rotate_right(1);
            *leads.entry(nodes[0]).or_default() += 1;
        }
        spread.insert(shard, nodes);
    }
    spread
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Node, ReplicaId};
    use proptest::prelude::*;

    /// A map of `shards` shards over nodes given as (id, zone, weight).
    fn map(shards: u32, nodes: &[(u64, &str, u32)]) -> ClusterMap {
        let node = |&(id, zone, weight): &(u64, &str, u32)| {
            let text = String::new;
            (
                NodeId(id),
                Node {
                    id: NodeId(id),
                    zone: zone.into(),
                    region: text(),
                    weight,
                    grpc: text(),
                    http: text(),
                    trunk: text(),
                },
            )
        };
        ClusterMap {
            shards,
            nodes: nodes.iter().map(node).collect(),
            ..ClusterMap::default()
        }
    }

    fn counts(map: &ClusterMap) -> BTreeMap<NodeId, usize> {
        map.nodes
            .keys()
            .map(|&node| (node, map.shards_on(node).filter(|s| s.0 != ShardId::META).count()))
            .collect()
    }

    /// A naive reference implementation: for each replica, scan the whole order once per set of constraints.
    fn naive(map: &ClusterMap, rules: PlacementRules) -> BTreeMap<ShardId, BTreeSet<NodeId>> {
        let total: u64 = map.nodes.values().map(|n| u64::from(n.weight)).sum();
        let alive = map.nodes.values().filter(|n| n.weight > 0).count();
        let want = rules.replicas.min(alive);
        let mut out: BTreeMap<ShardId, BTreeSet<NodeId>> = BTreeMap::new();
        for s in 1..=map.shards {
            let mut picked: Vec<NodeId> = Vec::new();
            while picked.len() < want {
                let order = rank_shard(ShardId(s), map.nodes.values().map(|n| (n.id, n.weight)));
                let zone_free = |n: &NodeId| !picked.iter().any(|p| map.nodes[p].zone == map.nodes[n].zone);
                let has_capacity = |n: &NodeId| {
                    let held = out.values().filter(|nodes| nodes.contains(n)).count() as f64;
                    let share = f64::from(map.shards) * want as f64 * f64::from(map.nodes[n].weight) / total as f64;
                    held < (share * rules.bound_ppm as f64 / 1e6 - 1e-9).ceil()
                };
                let left: Vec<NodeId> = order.into_iter().filter(|n| !picked.contains(n)).collect();
                let best = left.iter().find(|n| zone_free(n) && has_capacity(n));
                let best = best.or_else(|| left.iter().find(|n| zone_free(n)));
                let best = best
                    .or_else(|| left.iter().find(|n| has_capacity(n)))
                    .or_else(|| left.first());
                picked.push(*best.unwrap());
            }
            out.insert(ShardId(s), picked.into_iter().collect());
        }
        out
    }

    fn cluster() -> impl Strategy<Value = ClusterMap> {
        let node = (0usize..5, 0u32..4);
        (1u32..40, proptest::collection::vec(node, 1..9)).prop_map(|(shards, nodes)| {
            let zones = ["a", "b", "c", "d", "e"];
            let list: Vec<_> = nodes
                .iter()
                .enumerate()
                .map(|(i, &(z, w))| (i as u64 + 1, zones[z], w))
                .collect();
            map(shards, &list)
        })
    }

    proptest! {
        #[test]
        fn matches_the_naive_algorithm(map in cluster()) {
            let placed = place(&map, PlacementRules::default());
            let sets: BTreeMap<_, BTreeSet<_>> =
                placed.placement.iter().map(|(s, p)| (*s, p.replicas.iter().map(|r| r.0).collect())).collect();
            prop_assert_eq!(sets, naive(&map, PlacementRules::default()));
        }

        #[test]
        fn uses_distinct_nodes_zones_and_ids(map in cluster()) {
            let placed = place(&map, PlacementRules::default());
            let alive: Vec<_> = map.nodes.values().filter(|n| n.weight > 0).collect();
            let zones: BTreeSet<_> = alive.iter().map(|n| n.zone.as_str()).collect();
            let mut ids = BTreeSet::new();
            for (shard, placement) in &placed.placement {
                let nodes: BTreeSet<_> = placement.replicas.iter().map(|r| r.0).collect();
                let in_zones: BTreeSet<_> = nodes.iter().map(|n| map.nodes[n].zone.as_str()).collect();
                prop_assert_eq!(nodes.len(), placement.replicas.len());
                prop_assert_eq!(nodes.len(), 3.min(alive.len()));
                prop_assert_eq!(in_zones.len(), 3.min(zones.len()), "zones of {:?}", shard);
                prop_assert!(placement.replicas.iter().all(|r| ids.insert(r.1)), "a replica id twice");
            }
            // Placement is idempotent, including the epoch.
            prop_assert_eq!(place(&placed, PlacementRules::default()), placed);
        }

        /// A drained node loses all its replicas, the other replicas keep their ids, and no id is reused.
        #[test]
        fn ids_are_never_used_twice(map in cluster(), drained in 1u64..9) {
            let before = place(&map, PlacementRules::default());
            let mut without = before.clone();
            if let Some(node) = without.nodes.get_mut(&NodeId(drained)) {
                node.weight = 0;
            }
            let after = place(&without, PlacementRules::default());
            prop_assert_eq!(after.shards_on(NodeId(drained)).count(), 0);
            for (shard, placement) in &after.placement {
                for &(node, replica) in &placement.replicas {
                    match before.replica_on(*shard, node) {
                        Some(old) => prop_assert_eq!(old, replica),
                        None => prop_assert!(replica > ReplicaId(before.last_replica_id)),
                    }
                }
            }
            // A node that returns gets new replica ids.
            let mut back = after;
            back.nodes.clone_from(&before.nodes);
            let back = place(&back, PlacementRules::default());
            for (shard, replica) in back.shards_on(NodeId(drained)) {
                prop_assert!(Some(replica) != before.replica_on(shard, NodeId(drained)));
            }
        }
    }

    #[test]
    fn load_bound_holds_where_zones_allow_it() {
        let nine: Vec<_> = (1..=9).map(|id| (id, ["a", "b", "c"][id as usize % 3], 1)).collect();
        let placed = place(&map(128, &nine), PlacementRules::default());
        let most = counts(&placed).into_values().max().unwrap();
        // The share is 128 * 3 / 9 = 42.7; 1.10 of it, rounded up, is 47.
        assert!(most <= 47, "{:?}", counts(&placed));
    }

    #[test]
    fn leaders_are_spread() {
        let placed = place(
            &map(16, &[(1, "a", 1), (2, "b", 1), (3, "c", 1)]),
            PlacementRules::default(),
        );
        let mut leads: BTreeMap<NodeId, u32> = BTreeMap::new();
        for shard in (1..=16).map(ShardId) {
            *leads.entry(placed.preferred_leader(shard).unwrap()).or_default() += 1;
        }
        assert!(
            leads.len() == 3 && leads.values().all(|&n| n == 5 || n == 6),
            "{leads:?}"
        );
    }

    /// Bounds how many of 128 * 3 replicas move when a tenth node joins.
    #[test]
    fn joining_node_moves_few_replicas() {
        let zone = |id: u64| ["a", "b", "c"][id as usize % 3];
        let nine: Vec<_> = (1..=9).map(|id| (id, zone(id), 1)).collect();
        let before = place(&map(128, &nine), PlacementRules::default());
        let mut joined = before.clone();
        joined.nodes.extend(map(128, &[(10, "a", 1)]).nodes);
        let after = place(&joined, PlacementRules::default());
        let moved = |from: &ClusterMap, to: &ClusterMap| {
            to.placement
                .iter()
                .flat_map(|(s, p)| p.replicas.iter().map(|r| (*s, r.0)))
                .filter(|(s, n)| from.replica_on(*s, *n).is_none())
                .count()
        };
        let onto_it = after.shards_on(NodeId(10)).count();
        let all = moved(&before, &after);
        // Its fair share is 38. The load bound displaces some other replicas too.
        assert!((20..=43).contains(&onto_it), "{onto_it} onto the new node");
        assert!(all <= 96, "{all} of 384 replicas moved");
        assert!(after.epoch == before.epoch + 1 && before.epoch == 1);
    }

    #[test]
    fn shard_0_stays_where_it_is() {
        let mut start = map(4, &[(1, "a", 1), (2, "b", 1)]);
        let id = start.allocate_replica_id();
        start.placement.insert(
            ShardId::META,
            Placement {
                replicas: vec![(NodeId(2), id)],
            },
        );
        let placed = place(&start, PlacementRules::default());
        assert_eq!(placed.replicas_of(ShardId::META), [(NodeId(2), ReplicaId(1))]);
        assert_eq!(placed.placement.len(), 5);
        assert_eq!(placed.replicas_of(ShardId(9)), []);
    }
}
