//! Explains a shard's placement to operators: each node's score, zone, state, load and load bound.
//!
//! It uses the same algorithm as `place`, so `wanted` is the target that a rebalance would set now. The caller adds
//! node liveness.

use crate::{
    ClusterMap, Node, NodeId, Override, Rules, ShardId, Standing,
    place::{bounds, wanted},
    plan::{META_VOTERS, meta_order, meta_wanted},
    rank::{rank_shard, score},
};

/// One node as a candidate for one shard.
#[derive(Clone, PartialEq, Debug)]
pub struct Candidate {
    /// The node.
    pub node: NodeId,
    /// Its zone.
    pub zone: String,
    /// Its membership state.
    pub standing: Standing,
    /// Its weight.
    pub weight: u32,
    /// Its rendezvous score, highest first. `None` if it accepts no shards.
    pub score: Option<f64>,
    /// Its position in the rendezvous order, from 1. `None` if it accepts no shards.
    pub rank: Option<usize>,
    /// The number of auction shard replicas that it holds.
    pub held: u64,
    /// The maximum number that it may hold.
    pub bound: u64,
    /// Has a replica of the shard.
    pub has: bool,
    /// Would have one after a rebalance now.
    pub wanted: bool,
}

/// The explanation of a shard's placement.
#[derive(Clone, PartialEq, Debug)]
pub struct Explained {
    /// The shard.
    pub shard: ShardId,
    /// All nodes, best first. Those that accept no shards come last.
    pub candidates: Vec<Candidate>,
    /// Its overrides, including ignored ones.
    pub overrides: Vec<Override>,
    /// The ignored overrides with their reasons, and other notes.
    pub void: Vec<String>,
    /// Its target nodes, if it has not reached them yet.
    pub goal: Option<Vec<NodeId>>,
}

/// Shard 0 has its own placement rule: current voters stay, and others are added in a separate rendezvous order until
/// there are enough.
fn explain_meta(map: &ClusterMap) -> Explained {
    let (order, wanted) = (meta_order(map), meta_wanted(map));
    let candidate = |node: &Node| {
        let has = map.replica_on(ShardId::META, node.id).is_some();
        Candidate {
            node: node.id,
            zone: node.zone.clone(),
            standing: map.standing(node.id),
            weight: node.weight,
            score: None,
            rank: order.iter().position(|other| *other == node.id).map(|place| place + 1),
            held: u64::from(has),
            bound: 1,
            has,
            wanted: wanted.contains(&node.id),
        }
    };
    let mut candidates: Vec<Candidate> = map.nodes.values().map(candidate).collect();
    candidates.sort_by_key(|candidate| (!candidate.has, candidate.rank.unwrap_or(usize::MAX)));
    let note = format!(
        "shard 0 stores the cluster map: it has an odd number of voters, at most {META_VOTERS}, in distinct zones if possible; \
         weights and overrides do not apply, current voters stay, and all other nodes are learners"
    );
    Explained {
        shard: ShardId::META,
        candidates,
        overrides: Vec::new(),
        void: vec![note],
        goal: map.steering.goal.get(&ShardId::META).cloned(),
    }
}

/// Explains a shard's placement.
#[must_use]
pub fn explain(map: &ClusterMap, shard: ShardId, rules: Rules, now_ms: u64) -> Explained {
    if shard == ShardId::META {
        return explain_meta(map);
    }
    let (goals, void) = wanted(map, rules, now_ms);
    let wanted = goals.get(&shard).cloned().unwrap_or_default();
    let order = rank_shard(shard, map.nodes.keys().map(|node| (*node, map.share(*node))));
    let bounds = bounds(map, rules);
    let candidate = |node: NodeId| {
        let known = map.nodes.get(&node);
        let share = map.share(node);
        Candidate {
            node,
            zone: known.map_or(String::new(), |known| known.zone.clone()),
            standing: map.standing(node),
            weight: known.map_or(0, |known| known.weight),
            score: (share > 0).then(|| score(shard, node, share)),
            rank: order.iter().position(|other| *other == node).map(|place| place + 1),
            held: map.shards_on(node).filter(|seat| seat.0 != ShardId::META).count() as u64,
            bound: bounds.get(&node).copied().unwrap_or(0),
            has: map.replica_on(shard, node).is_some(),
            wanted: wanted.contains(&node),
        }
    };
    let mut candidates: Vec<Candidate> = map.nodes.keys().map(|node| candidate(*node)).collect();
    candidates.sort_by_key(|candidate| candidate.rank.unwrap_or(usize::MAX));
    let ours = |text: &String| text.starts_with(&format!("shard {}:", shard.0));
    Explained {
        shard,
        candidates,
        overrides: map
            .steering
            .overrides
            .iter()
            .filter(|o| o.shard == shard)
            .cloned()
            .collect(),
        void: void.into_iter().filter(ours).collect(),
        goal: map.steering.goal.get(&shard).cloned(),
    }
}
