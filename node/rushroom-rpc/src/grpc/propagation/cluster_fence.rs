//! Keeps a cluster of one node from serving the edges of another cluster.
//!
//! A cluster's only initial member bootstraps a new cluster after it loses its disk, while the old cluster still routes
//! requests to its address. Clusters have no permanent id, so each call carries the last replica id in the caller's
//! cluster map. A sole shard node issues every id of its cluster, so a caller that knows a higher one is a stranger.
//! `raft-store` has the matching fence for Raft messages.

use placement::ClusterMap;
use std::sync::Arc;
use tokio::sync::watch;
use tonic::{Status, codegen::http::HeaderMap};

const LAST_REPLICA_HEADER: &str = "rushroom-last-replica-id";

/// This node's side of the fence. The default sends no header and refuses no call.
#[derive(Clone, Default)]
pub struct ClusterFence(Option<watch::Receiver<Arc<ClusterMap>>>);

impl ClusterFence {
    pub fn new(map: watch::Receiver<Arc<ClusterMap>>) -> ClusterFence {
        ClusterFence(Some(map))
    }

    pub(super) fn identify_caller(&self, headers: &mut HeaderMap) {
        if let Some(map) = &self.0 {
            headers.insert(LAST_REPLICA_HEADER, map.borrow().last_replica_id.into());
        }
    }

    /// The refusal is `Unavailable`, so that the caller tries another replica. That is also right for a node that is
    /// still replaying its maps.
    pub(super) fn check_caller(&self, headers: &HeaderMap) -> Result<(), Status> {
        let Some(map) = self.0.as_ref().map(watch::Receiver::borrow) else {
            return Ok(());
        };
        let header = headers.get(LAST_REPLICA_HEADER);
        let callers_last_id: Option<u64> = header.and_then(|value| value.to_str().ok()?.parse().ok());
        if map.nodes.len() == 1 && callers_last_id.is_some_and(|id| id > map.last_replica_id) {
            return Err(Status::unavailable("this node is not a member of the caller's cluster"));
        }
        Ok(())
    }
}
