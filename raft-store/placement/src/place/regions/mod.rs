//! Placement under a region policy: which replica sets meet it, and whether the nodes can. `choose` picks the nodes.

mod choose;
#[cfg(test)]
pub(crate) mod tests;

pub(crate) use choose::{choose_nodes, load_bounds, spread_meta_voters};

use crate::{ClusterMap, NodeId, NodeState, PlacementRules, RegionPolicy, ShardId, Survival};
use std::collections::{BTreeMap, BTreeSet};

/// Two regions never suffice: one of them would hold at least half of the replicas.
const REGIONS_MIN: usize = 3;
/// A warning names at most this many shards.
const LISTED_SHARDS_MAX: usize = 8;

/// The most voters that a region may hold, so that the others are still a majority.
fn region_limit(voters: usize) -> usize {
    (voters.saturating_sub(1) / 2).max(1)
}

fn count_in_region_of(map: &ClusterMap, nodes: &[NodeId], node: NodeId) -> usize {
    let region = map.region_of(node);
    nodes.iter().filter(|other| map.region_of(**other) == region).count()
}

fn is_in_new_zone(map: &ClusterMap, nodes: &[NodeId], node: NodeId) -> bool {
    let zone = map.failure_domain(node);
    nodes.iter().all(|other| map.failure_domain(*other) != zone)
}

/// Whether the survival goal allows a replica on `node` beside those on `others`, in a group of `voters`.
fn allows(map: &ClusterMap, shard: ShardId, others: &[NodeId], node: NodeId, voters: usize) -> bool {
    match map.region_policy.as_ref().map(|policy| policy.survival) {
        Some(Survival::Region) => count_in_region_of(map, others, node) < region_limit(voters),
        Some(Survival::Zone) if shard != ShardId::META => {
            !map.is_away_from_home(shard, node) && is_in_new_zone(map, others, node)
        }
        _ => true,
    }
}

/// Whether a shard with replicas on `nodes` meets the policy. Without one, it always does.
pub(crate) fn meets_policy(map: &ClusterMap, shard: ShardId, nodes: &[NodeId], rules: PlacementRules) -> bool {
    let is_allowed = |index: usize| allows(map, shard, &nodes[..index], nodes[index], nodes.len());
    map.region_policy.is_none()
        || nodes.len() >= rules.replicas
            && (0..nodes.len()).all(is_allowed)
            && nodes.iter().any(|node| !map.is_away_from_home(shard, *node))
}

/// Says what the nodes in one of `states` lack to satisfy `policy`, if anything.
pub(crate) fn shortfall(
    map: &ClusterMap,
    policy: &RegionPolicy,
    rules: PlacementRules,
    states: &[NodeState],
) -> Option<String> {
    let mut zones: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for node in map.nodes.values() {
        if node.weight > 0 && states.contains(&map.node_state(node.id)) {
            zones.entry(&node.region).or_default().insert(&node.zone);
        }
    }
    let known = zones.keys().copied().collect::<Vec<_>>().join(", ");
    let (mut missing, needed) = (Vec::new(), rules.replicas);
    for region in policy.home_regions() {
        match zones.get(region).map(BTreeSet::len) {
            None => missing.push(format!(
                "no node in region `{region}` accepts shards (regions with such nodes: {known})"
            )),
            Some(count) if count < needed && policy.survival == Survival::Zone => missing.push(format!(
                "surviving a zone needs shard nodes in {needed} zones of region `{region}`, which has {count}"
            )),
            Some(_) => {}
        }
    }
    if policy.survival == Survival::Region && zones.len() < REGIONS_MIN {
        missing.push(format!(
            "surviving a region needs shard nodes in {REGIONS_MIN} regions, but they are only in {known}"
        ));
    }
    (!missing.is_empty()).then(|| missing.join("; "))
}

/// Warns if the nodes cannot satisfy the policy, or if shards will not meet it once their planned moves are done.
#[must_use]
pub fn region_warnings(map: &ClusterMap, rules: PlacementRules) -> Vec<String> {
    let Some(policy) = &map.region_policy else {
        return Vec::new();
    };
    let missing = shortfall(map, policy, rules, &[NodeState::Active]);
    let violates = |shard: &&ShardId| {
        let current = || map.replicas_of(**shard).iter().map(|replica| replica.0).collect();
        let nodes: Vec<NodeId> = map.rebalance.target.get(*shard).cloned().unwrap_or_else(current);
        !meets_policy(map, **shard, &nodes, rules)
    };
    let violating = map.placement.keys().filter(violates);
    let mut shards: Vec<String> = violating.map(|shard| shard.0.to_string()).collect();
    let (count, mut warnings) = (shards.len(), Vec::new());
    if count > LISTED_SHARDS_MAX {
        shards.truncate(LISTED_SHARDS_MAX);
        shards.push(format!("and {} more", count - LISTED_SHARDS_MAX));
    }
    if count > 0 {
        let remedy = match missing {
            Some(_) => "add or resume nodes",
            None => "run `rushroom admin rebalance`",
        };
        let shards = shards.join(", ");
        warnings.push(format!("the region policy is not met by shards {shards}: {remedy}"));
    }
    warnings.extend(missing.map(|missing| format!("the active nodes cannot satisfy the region policy: {missing}")));
    warnings
}
