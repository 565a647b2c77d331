//! Provides the cluster map to the edge, and derives the media plane's list of relay peers from it.

use crate::grpc::PeerPool;
use placement::{ClusterMap, NodeId, NodeState};
use router::ports::ClusterMapSource;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Poll interval for peer liveness.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The edge's source of the cluster map.
pub(crate) struct MapAdapter {
    /// This node.
    pub(crate) me: NodeId,
    /// The local copy of the cluster map.
    pub(crate) map: watch::Receiver<Arc<ClusterMap>>,
}

impl ClusterMapSource for MapAdapter {
    fn map(&self) -> watch::Receiver<Arc<ClusterMap>> {
        self.map.clone()
    }
    fn me(&self) -> NodeId {
        self.me
    }
}

/// Keeps the media plane's peer list in sync with the map. Only active nodes that respond to pings may relay.
pub(crate) async fn sync_relay_peers(
    map: watch::Receiver<Arc<ClusterMap>>,
    peers: Arc<PeerPool>,
    out: watch::Sender<Vec<sfu::Peer>>,
) {
    let mut ticker = tokio::time::interval(POLL_INTERVAL);
    loop {
        ticker.tick().await;
        let newest = map.borrow().clone();
        let known = newest.nodes.values().filter_map(|n| {
            let trunk = n.trunk.parse().ok()?;
            Some(sfu::Peer {
                node: n.id.0,
                region: n.region.clone(),
                trunk,
                grpc: n.grpc.clone(),
                is_up: peers.is_alive(n.id) && newest.node_state(n.id) == NodeState::Active,
            })
        });
        let known: Vec<_> = known.collect();
        let changed = out.send_if_modified(|old| {
            let changed = *old != known;
            if changed {
                old.clone_from(&known);
            }
            changed
        });
        if changed {
            let up: Vec<u64> = known.iter().filter(|p| p.is_up).map(|p| p.node).collect();
            tracing::info!(nodes = ?up, "the set of video relay nodes changed");
        }
        if out.is_closed() {
            return;
        }
    }
}
