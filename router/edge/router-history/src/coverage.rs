//! Which nodes must respond before a merge of their archives is returned.

use placement::{ClusterMap, NodeId, NodeState, ShardId};
use std::collections::BTreeSet;

/// How complete a list from per-node archives must be.
#[derive(Clone, Copy, Debug)]
pub enum Coverage {
    /// A partial list is better than none.
    AnyNode,
    /// For records that each replica of a shard archives, such as sales.
    EveryShard,
    /// For records that only their writer has.
    EveryNode,
}

impl Coverage {
    /// [`Coverage::EveryNode`] if `is_required`, and otherwise [`Coverage::AnyNode`].
    #[must_use]
    pub fn every_node_if(is_required: bool) -> Coverage {
        if is_required { Self::EveryNode } else { Self::AnyNode }
    }

    /// Whether a node's copy of a record counts. A former replica may hold a sale that a restore has discarded.
    pub(super) fn trusts(self, map: &ClusterMap, node: NodeId, record_id: &str) -> bool {
        !matches!(self, Coverage::EveryShard) || map.replica_on(map.shard_of(record_id), node).is_some()
    }

    pub(super) fn is_met(self, map: &ClusterMap, responding: &BTreeSet<NodeId>) -> bool {
        let has_replica = |shard| map.replicas_of(shard).iter().any(|(node, _)| responding.contains(node));
        match self {
            _ if responding.is_empty() => false,
            Coverage::AnyNode => true,
            Coverage::EveryShard => (1..=map.shards).map(ShardId).all(has_replica),
            Coverage::EveryNode => map
                .nodes
                .keys()
                .all(|node| responding.contains(node) || map.node_state(*node) == NodeState::Decommissioned),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use placement::{Placement, ReplicaId};

    #[test]
    fn a_list_of_sales_needs_a_replica_of_each_shard() {
        let on = |nodes: [u64; 3]| Placement {
            replicas: nodes.map(|node| (NodeId(node), ReplicaId(node))).to_vec(),
        };
        let map = ClusterMap {
            shards: 2,
            placement: [(ShardId(1), on([1, 2, 3])), (ShardId(2), on([3, 4, 5]))].into(),
            ..ClusterMap::default()
        };
        assert!(Coverage::EveryShard.is_met(&map, &[1, 4].map(NodeId).into()));
        assert!(!Coverage::EveryShard.is_met(&map, &[1, 2].map(NodeId).into()));
        // "guest" is on shard 1.
        assert!(Coverage::EveryShard.trusts(&map, NodeId(1), "guest"));
        assert!(!Coverage::EveryShard.trusts(&map, NodeId(4), "guest"));
        assert!(Coverage::EveryNode.trusts(&map, NodeId(4), "guest"));
        assert!(Coverage::AnyNode.is_met(&map, &[1, 2].map(NodeId).into()));
    }
}
