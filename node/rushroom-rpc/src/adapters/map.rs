//! The edge's `ClusterMapSource` port.

use placement::{ClusterMap, NodeId, roster::Roster};
use router_core::ports::ClusterMapSource;
use std::sync::Arc;
use tokio::sync::watch;

/// The edge's source of the cluster map.
pub struct MapAdapter {
    /// This node.
    pub me: NodeId,
    /// The local copy of the cluster map.
    pub map: watch::Receiver<Arc<ClusterMap>>,
    /// The local copy of the roster.
    pub roster: watch::Receiver<Arc<Roster>>,
}

impl ClusterMapSource for MapAdapter {
    fn map(&self) -> watch::Receiver<Arc<ClusterMap>> {
        self.map.clone()
    }
    fn me(&self) -> NodeId {
        self.me
    }
    fn roster(&self) -> watch::Receiver<Arc<Roster>> {
        self.roster.clone()
    }
}
