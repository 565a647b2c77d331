//! Chooses the shard node that a stateless node attaches to: a live one, and among those the nearest. Pure.

use placement::roster::Member;
use placement::{ClusterMap, NodeId, NodeState};

struct ShardNode {
    id: NodeId,
    address: String,
    is_alive: bool,
}

/// The shard nodes, as a stateless node sees them at one instant.
pub(super) struct ShardNodes {
    nodes: Vec<ShardNode>,
    own: Member,
}

impl ShardNodes {
    pub(super) fn new(map: &ClusterMap, own: &Member, is_alive: impl Fn(NodeId) -> bool) -> ShardNodes {
        let members = map
            .nodes
            .values()
            .filter(|node| map.node_state(node.id) != NodeState::Decommissioned);
        let nodes = members.map(|node| ShardNode {
            id: node.id,
            address: node.grpc.clone(),
            is_alive: is_alive(node.id),
        });
        ShardNodes {
            nodes: nodes.collect(),
            own: own.clone(),
        }
    }

    fn at(&self, address: &str) -> Option<&ShardNode> {
        self.nodes.iter().find(|node| node.address == address)
    }

    /// Sorts addresses into the order in which to try them. Equal ones keep their order. A seed that is not in the map
    /// follows the live nodes.
    pub(super) fn sort(&self, addresses: &mut [String], last_failed: Option<&str>) {
        addresses.sort_by_key(|address| {
            let node = self.at(address);
            let round_trip_ms = node.map_or(u32::MAX, |node| self.own.round_trip_ms(node.id));
            (
                node.is_some_and(|node| !node.is_alive),
                Some(address.as_str()) == last_failed,
                round_trip_ms,
            )
        });
    }

    /// The node at `address`, if it is alive and not on this LAN.
    pub(super) fn distant_node_at(&self, address: &str) -> Option<NodeId> {
        let node = self.at(address)?;
        (node.is_alive && self.own.round_trip_ms(node.id) > 0).then_some(node.id)
    }

    pub(super) fn has_much_nearer_than(&self, current: NodeId) -> bool {
        self.nodes
            .iter()
            .any(|node| node.is_alive && self.own.is_much_nearer(node.id, current))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nodes 1 and 2 are on this LAN, node 3 is 240 ms away, and node 4 is 130 ms away. An address is the node's id.
    fn shard_nodes(down: &[u64]) -> ShardNodes {
        let node = |id: u64| ShardNode {
            id: NodeId(id),
            address: id.to_string(),
            is_alive: !down.contains(&id),
        };
        let own = Member {
            round_trips: [(NodeId(3), 240), (NodeId(4), 130)].into(),
            ..Member::default()
        };
        let nodes = (1..=4).map(node).collect();
        ShardNodes { nodes, own }
    }

    #[test]
    fn live_nodes_are_tried_first_and_the_nearest_of_them() {
        let order = |down: &[u64], last_failed| {
            let mut addresses = ["seed", "3", "2", "4", "1"].map(String::from);
            shard_nodes(down).sort(&mut addresses, last_failed);
            addresses.join(" ")
        };
        assert_eq!(order(&[], None), "2 1 4 3 seed");
        assert_eq!(order(&[], Some("2")), "1 4 3 seed 2");
        assert_eq!(order(&[1, 2], Some("2")), "4 3 seed 1 2");
    }

    #[test]
    fn only_a_much_nearer_live_node_is_worth_a_move() {
        assert!(shard_nodes(&[1]).has_much_nearer_than(NodeId(4)));
        assert!(!shard_nodes(&[]).has_much_nearer_than(NodeId(1)));
        assert!(!shard_nodes(&[1, 2]).has_much_nearer_than(NodeId(3)));
    }
}
