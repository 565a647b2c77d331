//! The warnings in `admin status` about nodes that are leaving or have left.

use placement::{ClusterMap, Node, NodeId, NodeState};

/// What a decommissioning node is waiting for.
pub(super) fn progress(map: &ClusterMap, me: NodeId, handover_status: Option<&str>) -> Option<String> {
    if map.node_state(me) != NodeState::Decommissioning {
        return None;
    }
    let is_unplanned = map
        .shards_on(me)
        .any(|(shard, _)| !map.rebalance.target.contains_key(&shard));
    let status = if map.rebalance.paused {
        "moves are paused"
    } else if is_unplanned {
        "one of its replicas has no planned move; run the command again"
    } else {
        handover_status.unwrap_or("moving its replicas")
    };
    Some(format!("decommissioning: {status}"))
}

/// Warns if `join` names no other node than removed ones. An address that the map lacks may be an alias of any node.
pub(super) fn stale_join(join: &str, me: NodeId, map: &ClusterMap) -> Option<String> {
    let (removed, members): (Vec<&Node>, Vec<&Node>) = map
        .nodes
        .values()
        .partition(|node| map.node_state(node.id) == NodeState::Decommissioned);
    let names = |nodes: &[&Node], address: &str| nodes.iter().any(|node| node.grpc.eq_ignore_ascii_case(address));
    let own = map.nodes.get(&me)?;
    let mut addresses: Vec<&str> = join.split(',').map(str::trim).collect();
    addresses.retain(|address| !address.is_empty() && !own.grpc.eq_ignore_ascii_case(address));
    let is_stale = addresses
        .iter()
        .all(|address| names(&removed, address) && !names(&members, address));
    let peer = members.iter().rfind(|node| node.id != me)?;
    (is_stale && !addresses.is_empty()).then(|| {
        format!(
            "cluster.join: names only removed nodes, so this node could not rejoin after losing its disk; set it to {}",
            peer.grpc
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_join_list_is_stale_if_it_names_only_removed_nodes() {
        let mut map = ClusterMap::default();
        // Node 4 has taken the address of node 2.
        for (id, grpc) in [(1, "a:1"), (2, "b:1"), (3, "c:1"), (4, "b:1")] {
            let node = Node {
                id: NodeId(id),
                zone: String::new(),
                region: String::new(),
                weight: 1,
                grpc: grpc.into(),
                http: String::new(),
                trunk: String::new(),
            };
            map.nodes.insert(node.id, node);
        }
        map.rebalance.node_states = [1, 2].map(|id| (NodeId(id), NodeState::Decommissioned)).into();
        for (join, is_stale) in [
            ("a:1", true),
            ("a:1, c:1", true),
            ("a:1,b:1", false),
            ("a:1,alias:1", false),
            ("", false),
        ] {
            assert_eq!(stale_join(join, NodeId(3), &map).is_some(), is_stale, "{join}");
        }
    }
}
