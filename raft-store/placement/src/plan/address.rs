//! Keeps a node from taking the gRPC address of another member.

use crate::{ChangeRejection, ClusterMap, Node, NodeState};

/// Checks the address at which `node` joins, rejoins or restarts. A member keeps its address until it is
/// decommissioned, because it can return from every other state.
pub(super) fn check_available(map: &ClusterMap, node: &Node) -> Result<(), ChangeRejection> {
    let has_address = |member: &Node| member.grpc.eq_ignore_ascii_case(&node.grpc);
    // A node may keep its address even in a stored map that lists it twice.
    if node.grpc.is_empty() || map.nodes.get(&node.id).is_some_and(has_address) {
        return Ok(());
    }
    let is_member = |member: &Node| map.node_state(member.id) != NodeState::Decommissioned;
    match map
        .nodes
        .values()
        .find(|member| has_address(member) && is_member(member))
    {
        Some(member) => Err(ChangeRejection::AddressInUse(member.id)),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        ChangeRejection, ClusterMap, MapChange, Node, NodeId, Placement, PlacementRules, ReplicaId, ShardId, place,
        plan,
    };

    fn node(id: u64, host: u64) -> Node {
        Node {
            id: NodeId(id),
            zone: format!("z{id}"),
            region: String::new(),
            weight: 1,
            grpc: format!("host{host}:8081"),
            http: String::new(),
            trunk: String::new(),
        }
    }

    fn three_nodes() -> ClusterMap {
        let replicas = (1..=3).map(|id| (NodeId(id), ReplicaId(id))).collect();
        let bare = ClusterMap {
            shards: 4,
            nodes: (1..=3).map(|id| (NodeId(id), node(id, id))).collect(),
            placement: [(ShardId::META, Placement { replicas })].into(),
            last_replica_id: 3,
            ..ClusterMap::default()
        };
        place(&bare, PlacementRules::default())
    }

    fn force(map: &ClusterMap, change: &MapChange) -> Result<ClusterMap, ChangeRejection> {
        plan(map, change, PlacementRules::default(), 0, Some("a test")).map(|planned| planned.map)
    }

    #[test]
    fn an_address_is_taken_until_its_member_is_decommissioned() {
        let active = three_nodes();
        let lost = force(&active, &MapChange::MarkLost(NodeId(3))).unwrap();
        let leaving = force(&active, &MapChange::Decommission(NodeId(3))).unwrap();
        let released = force(&leaving, &MapChange::Abandon(NodeId(3))).unwrap();
        let rejoin = MapChange::Rejoin {
            node: node(2, 3),
            replaces: active.newest_meta_replica(NodeId(2)).unwrap(),
        };
        for change in [MapChange::Join(node(4, 3)), MapChange::Address(node(2, 3)), rejoin] {
            for map in [&active, &lost, &leaving] {
                assert_eq!(force(map, &change), Err(ChangeRejection::AddressInUse(NodeId(3))));
            }
            assert!(force(&released, &change).is_ok(), "{change}");
        }
    }

    #[test]
    fn a_node_keeps_an_address_that_the_map_lists_twice() {
        let mut map = three_nodes();
        map.nodes.insert(NodeId(2), node(2, 3));
        assert!(force(&map, &MapChange::Address(node(2, 3))).is_ok());
    }
}
