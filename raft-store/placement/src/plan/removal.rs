//! The state changes that remove a node.
//!
//! ```text
//!   active --Decommission--> decommissioning --replicas moved, data copied, FinishDecommission--> decommissioned
//!      ^------Resume, Cancel-------'    '----------------------Abandon---------------------------------^
//! ```
//!
//! Only an unreachable node is abandoned: by an operator's `force`, or by the reconciler after `dead_after_ms`.

use super::{Scope, check_enough_nodes_remain, regions, set_node_state};
use crate::{ChangeRejection, ClusterMap, NodeId, NodeState, PlacementRules};

type Outcome = Result<Scope, (ChangeRejection, Scope)>;

/// Only the first request is checked. A repeated one plans the node's remaining moves again, in case they were cancelled.
pub(super) fn enter(
    map: &ClusterMap,
    next: &mut ClusterMap,
    node: NodeId,
    state: NodeState,
    rules: PlacementRules,
) -> Outcome {
    match map.node_state(node) {
        NodeState::Decommissioned => {}
        NodeState::Decommissioning => {
            next.rebalance.node_states.insert(node, state);
        }
        NodeState::Active | NodeState::Draining | NodeState::Lost => {
            set_node_state(next, node, state).map_err(|rejection| (rejection, Scope::Nothing))?;
            regions::check_removal(map, next, rules)?;
            return check_enough_nodes_remain(next, rules, Scope::All);
        }
    }
    let has_unplanned_replica = map.shards_on(node).any(|(shard, _)| {
        let target = map.rebalance.target.get(&shard);
        target.is_none_or(|nodes| nodes.contains(&node))
    });
    Ok(if has_unplanned_replica {
        Scope::All
    } else {
        Scope::Nothing
    })
}

/// The successor must be active, because one that is leaving may already have copied its own data away.
pub(super) fn finish(next: &mut ClusterMap, node: NodeId, successor: NodeId) -> Outcome {
    if !next.is_handing_over(node) {
        return Err((ChangeRejection::NodeIdInUse(node), Scope::Nothing));
    }
    if !next.nodes.contains_key(&successor) || next.node_state(successor) != NodeState::Active {
        return Err((ChangeRejection::AcceptsNoShards(successor), Scope::Nothing));
    }
    let inherited: Vec<(NodeId, NodeId)> = next.nodes_held_by(node).map(|held| (held, successor)).collect();
    next.rebalance.successors.extend(inherited);
    next.rebalance.node_states.insert(node, NodeState::Decommissioned);
    // Edges route requests for the node's files by this map.
    next.epoch += 1;
    Ok(Scope::Nothing)
}

/// Reactivates every decommissioning node, and returns whether there was one.
pub(super) fn undo_all(next: &mut ClusterMap) -> bool {
    let states = &mut next.rebalance.node_states;
    let before = states.len();
    states.retain(|_, state| *state != NodeState::Decommissioning);
    states.len() < before
}
