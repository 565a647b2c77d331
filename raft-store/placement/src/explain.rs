//! Explains a shard's placement to operators: each node's score, zone, state, load and load bound.
//!
//! It uses the same algorithm as `place`, so `in_target` marks the target that a rebalance would set now. The caller
//! adds node liveness.

use crate::{
    ClusterMap, Node, NodeId, NodeState, Override, PlacementRules, ShardId, Survival,
    place::{load_bounds, target_placement},
    plan::{META_VOTERS, meta_order, meta_target},
    rank::{rank_shard, score},
};

/// One node as a candidate for one shard.
#[derive(Clone, PartialEq, Debug)]
pub struct Candidate {
    /// The node.
    pub node: NodeId,
    /// Its zone.
    pub zone: String,
    /// Its region.
    pub region: String,
    /// Its membership state.
    pub state: NodeState,
    /// Its weight.
    pub weight: u32,
    /// Its rendezvous score, highest first. `None` if it accepts no shards.
    pub score: Option<f64>,
    /// Its position in the rendezvous order, from 1. `None` if it accepts no shards.
    pub rank: Option<usize>,
    /// The number of auction shard replicas that it holds.
    pub replica_count: u64,
    /// The maximum number that it may hold.
    pub load_bound: u64,
    /// Has a replica of the shard.
    pub has_replica: bool,
    /// Would have one after a rebalance now.
    pub in_target: bool,
}

/// The explanation of a shard's placement.
#[derive(Clone, PartialEq, Debug)]
pub struct PlacementExplanation {
    /// The shard.
    pub shard: ShardId,
    /// Its home region, under a region policy.
    pub home_region: Option<String>,
    /// All nodes, best first. Those that accept no shards come last.
    pub candidates: Vec<Candidate>,
    /// Its overrides, including ignored ones.
    pub overrides: Vec<Override>,
    /// The ignored overrides with their reasons, and other notes.
    pub notes: Vec<String>,
    /// Its target nodes, if it has not reached them yet.
    pub target: Option<Vec<NodeId>>,
}

/// Shard 0 has its own placement rule: current voters stay, and others are added in a separate rendezvous order until
/// there are enough.
fn explain_meta(map: &ClusterMap) -> PlacementExplanation {
    let (order, target_nodes) = (meta_order(map), meta_target(map));
    let candidate = |node: &Node| {
        let has_replica = map.replica_on(ShardId::META, node.id).is_some();
        Candidate {
            node: node.id,
            zone: node.zone.clone(),
            region: node.region.clone(),
            state: map.node_state(node.id),
            weight: node.weight,
            score: None,
            rank: order.iter().position(|other| *other == node.id).map(|index| index + 1),
            replica_count: u64::from(has_replica),
            load_bound: 1,
            has_replica,
            in_target: target_nodes.contains(&node.id),
        }
    };
    let mut candidates: Vec<Candidate> = map.nodes.values().map(candidate).collect();
    candidates.sort_by_key(|candidate| (!candidate.has_replica, candidate.rank.unwrap_or(usize::MAX)));
    let note = format!(
        "shard 0 stores the cluster map: it has an odd number of voters, at most {META_VOTERS}, in distinct zones if possible; \
         weights and overrides do not apply, current voters stay, and all other nodes are learners"
    );
    PlacementExplanation {
        shard: ShardId::META,
        home_region: None,
        candidates,
        overrides: Vec::new(),
        notes: std::iter::once(note).chain(policy_note(map, ShardId::META)).collect(),
        target: map.rebalance.target.get(&ShardId::META).cloned(),
    }
}

/// What the region policy requires of a shard.
fn policy_note(map: &ClusterMap, shard: ShardId) -> Option<String> {
    let rule = match (map.region_policy.as_ref()?.survival, map.home_region(shard)) {
        (Survival::Zone, None) => return None,
        (Survival::Zone, Some(home)) => format!("all replicas are in distinct zones of its home region, {home}"),
        (Survival::Region, None) => "voters are replaced or removed until every region holds less than half".into(),
        (Survival::Region, Some(home)) => format!("one replica per region, with the leader in its home region, {home}"),
    };
    Some(format!("region policy: {rule}"))
}

/// Explains a shard's placement.
#[must_use]
pub fn explain(map: &ClusterMap, shard: ShardId, rules: PlacementRules, now_ms: u64) -> PlacementExplanation {
    if shard == ShardId::META {
        return explain_meta(map);
    }
    let (targets, notes) = target_placement(map, rules, now_ms);
    let target_nodes = targets.get(&shard).cloned().unwrap_or_default();
    let order = rank_shard(shard, map.nodes.keys().map(|node| (*node, map.effective_weight(*node))));
    let bounds = load_bounds(map, rules);
    let candidate = |node: NodeId| {
        let known = map.nodes.get(&node);
        let share = map.effective_weight(node);
        Candidate {
            node,
            zone: known.map_or(String::new(), |known| known.zone.clone()),
            region: map.region_of(node).to_owned(),
            state: map.node_state(node),
            weight: known.map_or(0, |known| known.weight),
            score: (share > 0).then(|| score(shard, node, share)),
            rank: order.iter().position(|other| *other == node).map(|index| index + 1),
            replica_count: map.shards_on(node).filter(|replica| replica.0 != ShardId::META).count() as u64,
            load_bound: bounds.get(&node).copied().unwrap_or(0),
            has_replica: map.replica_on(shard, node).is_some(),
            in_target: target_nodes.contains(&node),
        }
    };
    let mut candidates: Vec<Candidate> = map.nodes.keys().map(|node| candidate(*node)).collect();
    candidates.sort_by_key(|candidate| candidate.rank.unwrap_or(usize::MAX));
    let is_about_shard = |text: &String| text.starts_with(&format!("shard {}:", shard.0));
    PlacementExplanation {
        shard,
        home_region: map.home_region(shard).map(str::to_owned),
        candidates,
        overrides: map
            .rebalance
            .overrides
            .iter()
            .filter(|o| o.shard == shard)
            .cloned()
            .collect(),
        notes: notes
            .into_iter()
            .filter(is_about_shard)
            .chain(policy_note(map, shard))
            .collect(),
        target: map.rebalance.target.get(&shard).cloned(),
    }
}
