//! Derives the media plane's list of relay peers from the cluster map and from peer liveness.

use crate::grpc::PeerPool;
use placement::{ClusterMap, NodeState};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Poll interval for peer liveness.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Publishes the list to `out` whenever it changes. Only active nodes that respond to pings may relay.
pub(crate) async fn run(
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
