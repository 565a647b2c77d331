//! Chooses each shard's nodes under a region policy, by rendezvous hashing with loads bounded per region.
//!
//! A shard takes nodes in this order, until it has enough:
//!
//! 1. One node in its home region.
//! 2. Nodes that the survival goal allows. A draining node keeps its replica if no active node qualifies.
//! 3. Nodes in other zones, first in the home region and then elsewhere.
//! 4. Any node.
//!
//! Steps 3 and 4 violate the policy. They apply after nodes are lost, because a missing replica is the greater risk.

use super::{REGIONS_MIN, allows, is_in_new_zone, meets_policy};
use crate::{
    ClusterMap, NodeId, NodeState, PlacementRules, ShardId, Survival, map::overrides::ActiveConstraints,
    rank::rank_shard,
};
use std::collections::BTreeMap;

/// How many more replicas or leaders each node can take within its bound. An absent node has no bound.
#[derive(Default)]
struct Capacity(BTreeMap<NodeId, u64>);

impl Capacity {
    /// Divides each region's slots among its nodes by weight. `slots` names a region once for each of its slots.
    fn new<'a>(map: &'a ClusterMap, rules: PlacementRules, slots: impl Iterator<Item = &'a str>) -> Capacity {
        let mut regions: BTreeMap<&str, (u128, u128)> = BTreeMap::new();
        slots.for_each(|region| regions.entry(region).or_default().0 += 1);
        for node in map.nodes.values() {
            regions.entry(&node.region).or_default().1 += u128::from(map.effective_weight(node.id));
        }
        let bound = |node: NodeId| {
            let (slots, weights) = regions.get(map.region_of(node)).copied().unwrap_or_default();
            let share = slots * u128::from(map.effective_weight(node)) * u128::from(rules.bound_ppm);
            share.div_ceil((weights * 1_000_000).max(1)) as u64
        };
        Capacity(map.nodes.keys().map(|node| (*node, bound(*node))).collect())
    }

    fn is_full(&self, node: NodeId) -> bool {
        self.0.get(&node) == Some(&0)
    }

    fn take(&mut self, node: NodeId) {
        self.0.entry(node).and_modify(|left| *left = left.saturating_sub(1));
    }
}

struct Chooser<'a> {
    map: &'a ClusterMap,
    rules: PlacementRules,
    replicas: Capacity,
    /// Bounded separately, because a shard that survives a region has only one replica that can lead it from home.
    leaders: Capacity,
}

impl Chooser<'_> {
    fn choose(&self, shard: ShardId, constraints: &ActiveConstraints) -> Vec<NodeId> {
        let (map, wanted) = (self.map, self.rules.replicas);
        let mut active = rank_shard(shard, map.nodes.keys().map(|&node| (node, map.effective_weight(node))));
        active.retain(|node| !constraints.excluded.contains(node));
        active.sort_by_key(|node| (map.is_away_from_home(shard, *node), self.replicas.is_full(*node)));
        let mut leaders = active.clone();
        leaders.sort_by_key(|node| self.leaders.is_full(*node));
        let draining = draining_replicas(map, shard);

        let mut picked = constraints.pins.clone();
        let is_home = |node: NodeId| !map.is_away_from_home(shard, node);
        extend(&mut picked, wanted, leaders.iter().chain(&draining), |others, node| {
            is_home(node) && !others.iter().any(|other| is_home(*other))
        });
        extend(&mut picked, wanted, active.iter().chain(&draining), |others, node| {
            allows(map, shard, others, node, wanted)
        });
        extend(&mut picked, wanted, &active, |others, node| {
            is_in_new_zone(map, others, node)
        });
        extend(&mut picked, wanted, active.iter().chain(&draining), |_, _| true);
        picked
    }
}

/// Appends the candidates that fit beside the nodes picked so far, up to a total of `wanted`.
fn extend<'a>(
    picked: &mut Vec<NodeId>,
    wanted: usize,
    candidates: impl IntoIterator<Item = &'a NodeId>,
    fits: impl Fn(&[NodeId], NodeId) -> bool,
) {
    for &node in candidates {
        if picked.len() < wanted && !picked.contains(&node) && fits(picked, node) {
            picked.push(node);
        }
    }
}

fn draining_replicas(map: &ClusterMap, shard: ShardId) -> Vec<NodeId> {
    let nodes = map.replicas_of(shard).iter().map(|replica| replica.0);
    nodes
        .filter(|node| map.node_state(*node) == NodeState::Draining)
        .collect()
}

/// The maximum replica count of each node. A placement without bounds shows how many replicas each region gets.
pub(crate) fn load_bounds(map: &ClusterMap, rules: PlacementRules) -> BTreeMap<NodeId, u64> {
    let unbounded = Chooser {
        map,
        rules,
        replicas: Capacity::default(),
        leaders: Capacity::default(),
    };
    let nodes = (1..=map.shards).flat_map(|shard| unbounded.choose(ShardId(shard), &ActiveConstraints::default()));
    let active = nodes.filter(|node| map.effective_weight(*node) > 0);
    Capacity::new(map, rules, active.map(|node| map.region_of(node))).0
}

/// The nodes of each shard. Adds a warning for each shard whose overrides conflict with the policy.
pub(crate) fn choose_nodes(
    map: &ClusterMap,
    rules: PlacementRules,
    constraints: &BTreeMap<ShardId, ActiveConstraints>,
    warnings: &mut Vec<String>,
) -> BTreeMap<ShardId, Vec<NodeId>> {
    let homes = constraints.keys().filter_map(|shard| map.home_region(*shard));
    let mut chooser = Chooser {
        map,
        rules,
        replicas: Capacity(load_bounds(map, rules)),
        leaders: Capacity::new(map, rules, homes),
    };
    let mut chosen = BTreeMap::new();
    for (&shard, constraint) in constraints {
        let mut nodes = chooser.choose(shard, constraint);
        if !meets_policy(map, shard, &nodes, rules) {
            let unconstrained = chooser.choose(shard, &ActiveConstraints::default());
            if meets_policy(map, shard, &unconstrained, rules) {
                nodes = unconstrained;
                warnings.push(format!(
                    "shard {}: pins and exclusions are ignored: they conflict with the region policy",
                    shard.0
                ));
            }
        }
        let is_led_away = |leader: &NodeId| nodes.contains(leader) && map.is_away_from_home(shard, *leader);
        if let Some(leader) = constraint.leader.filter(is_led_away) {
            warnings.push(format!(
                "shard {}: node {} leads it from outside its home region until the override expires",
                shard.0, leader.0
            ));
        }
        nodes.iter().for_each(|node| chooser.replicas.take(*node));
        if let Some(leader) = nodes.iter().find(|node| !map.is_away_from_home(shard, **node)) {
            chooser.leaders.take(*leader);
        }
        chosen.insert(shard, nodes);
    }
    chosen
}

/// Adjusts shard 0's `voters` to survive a region, if the policy asks for that and the nodes allow it. Voters are
/// replaced from `learners` where possible. Otherwise the group shrinks.
pub(crate) fn spread_meta_voters(map: &ClusterMap, voters: Vec<NodeId>, learners: &[NodeId]) -> Vec<NodeId> {
    if map.region_policy.as_ref().map(|policy| policy.survival) != Some(Survival::Region) {
        return voters;
    }
    let draining = draining_replicas(map, ShardId::META);
    let spread = (REGIONS_MIN..=voters.len()).rev().find_map(|size| {
        let mut picked = Vec::new();
        let candidates = voters.iter().chain(learners).chain(&draining);
        extend(&mut picked, size, candidates, |others, node| {
            allows(map, ShardId::META, others, node, size)
        });
        (picked.len() == size).then_some(picked)
    });
    spread.unwrap_or(voters)
}
