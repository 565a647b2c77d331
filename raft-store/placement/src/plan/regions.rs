//! Plans a change of the region policy, and checks other changes against the policy.

use super::{Scope, check_length};
use crate::{
    ChangeRejection, ClusterMap, NodeId, NodeState, PlacementRules, RegionLayout, RegionPolicy, ShardId, Survival,
    place::regions::shortfall,
};

pub(super) fn set_policy(
    next: &mut ClusterMap,
    policy: Option<&RegionPolicy>,
    rules: PlacementRules,
) -> Result<Scope, ChangeRejection> {
    match policy {
        Some(policy) => check_policy(next, policy, rules)?,
        None if next.region_policy.is_none() => return Ok(Scope::Nothing),
        None => {}
    }
    next.set_region_policy(policy.cloned());
    Ok(Scope::All)
}

/// Setting the same policy again leaves a valid division of the shards as it is, and corrects any other.
pub(super) fn restore(
    next: &mut ClusterMap,
    layout: &RegionLayout,
    rules: PlacementRules,
) -> Result<Scope, ChangeRejection> {
    next.region_policy = Some(layout.policy.clone());
    next.market_shards.clone_from(&layout.market_shards);
    set_policy(next, Some(&layout.policy), rules)
}

fn check_policy(map: &ClusterMap, policy: &RegionPolicy, rules: PlacementRules) -> Result<(), ChangeRejection> {
    let regions = policy.home_regions();
    regions.iter().try_for_each(|region| check_length("region", region))?;
    let missing = match regions.len() {
        0 => Some("it names no market".to_owned()),
        count if count > map.shards as usize => Some(format!(
            "each of the {count} markets needs a shard, but the cluster has {}",
            map.shards
        )),
        _ => shortfall(map, policy, rules, &[NodeState::Active]),
    };
    missing.map_or(Ok(()), |missing| Err(ChangeRejection::PolicyUnsatisfiable(missing)))
}

/// Rejects the removal of a node that the policy needs. Draining nodes count, because they keep such replicas.
pub(super) fn check_removal(
    map: &ClusterMap,
    next: &ClusterMap,
    rules: PlacementRules,
) -> Result<(), (ChangeRejection, Scope)> {
    let missing = |map: &ClusterMap| {
        let states = [NodeState::Active, NodeState::Draining];
        shortfall(map, map.region_policy.as_ref()?, rules, &states)
    };
    match (missing(map), missing(next)) {
        (None, Some(missing)) => Err((ChangeRejection::BreaksPolicy(missing), Scope::All)),
        _ => Ok(()),
    }
}

/// The consequences of a new policy that its list of moves does not show.
pub(super) fn consequences(map: &ClusterMap, next: &ClusterMap) -> Vec<String> {
    let survival = |map: &ClusterMap| map.region_policy.as_ref().map(|policy| policy.survival);
    let is_rehomed = |shard: &ShardId| {
        let homes = map.home_region(*shard).zip(next.home_region(*shard));
        homes.is_some_and(|(old, new)| old != new)
    };
    let rehomed = (1..=map.shards).map(ShardId).filter(is_rehomed).count();
    let mut notes = Vec::new();
    if rehomed > 0 {
        notes.push(format!(
            "{rehomed} shards get a new home region, from which their existing auctions will be led"
        ));
    }
    if survival(next) != survival(map) {
        notes.extend(survival(next).map(|survival| match survival {
            Survival::Zone => "a shard will be unavailable while its home region is down".to_owned(),
            Survival::Region => "every bid will wait for a round trip to another region".to_owned(),
        }));
    }
    notes
}

/// Reorders `adds` so that each replaces the node of `removes` in its own region. Any other pairing would give a region
/// two replicas between two moves.
pub(super) fn pair_by_region(map: &ClusterMap, removes: &[NodeId], adds: &mut [NodeId]) {
    let is_pair = |index: usize, add: NodeId| {
        let remove = removes.get(index);
        remove.is_some_and(|remove| map.region_of(*remove) == map.region_of(add))
    };
    for index in 0..adds.len() {
        let mut unpaired = (0..adds.len()).filter(|other| !is_pair(*other, adds[*other]));
        if let Some(other) = unpaired.find(|other| is_pair(index, adds[*other])) {
            adds.swap(index, other);
        }
    }
}
