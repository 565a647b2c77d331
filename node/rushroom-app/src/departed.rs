//! Stops this node from dialing peers that have left the cluster. Their addresses may belong to other nodes by now.

use placement::{ClusterMap, NodeId, NodeState};
use raft_store::Connector;
use rushroom_tls as tls;
use rushroom_tls::Tls;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;

/// The nodes that have left. It is empty until `follow`, because the map is available only once the host is open.
#[derive(Clone, Default)]
pub(crate) struct DepartedNodes(Arc<OnceLock<watch::Receiver<Arc<ClusterMap>>>>);

impl DepartedNodes {
    pub(crate) fn follow(&self, map: watch::Receiver<Arc<ClusterMap>>) {
        let _ = self.0.set(map);
    }

    /// Dials all other nodes. Open connections stay, so a departed node that still runs receives the last map changes.
    pub(crate) fn dial(&self, tls: Option<Tls>, tcp_timeout: Option<Duration>) -> Connector {
        let map = self.0.clone();
        Connector::new(move |node, endpoint| {
            let map = map.clone();
            let is_member = move || !map.get().is_some_and(|map| has_left(&map.borrow(), node));
            tls::member_channel(tls.as_ref(), node.0, endpoint, tcp_timeout, Box::new(is_member))
        })
    }
}

/// A decommissioned node is needed until its last replica has moved away.
fn has_left(map: &ClusterMap, node: NodeId) -> bool {
    map.node_state(node) == NodeState::Decommissioned
        && map.assigned_replicas(node).next().is_none()
        && map.rebalance.moves_of(node) == 0
}
