//! Keeps a cluster's only initial member from acting as its former self after it has lost its disk.
//!
//! Such a node has no peer in its config, so it cannot tell a lost disk from a first start. It bootstraps a new cluster
//! with the same replica ids as before. If the old cluster had grown, its other nodes still address those ids. A
//! cluster of one node has no peers, so any Raft message that arrives must come from another cluster, and is refused.
//! While the new cluster is unused, the node gives it up and rejoins the old one (`Host::former_cluster`).

use super::{AccessError, GroupRegistry};
use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use placement::ShardId;
use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};
use tokio::time::Instant;

/// How long the node reports the problem after it has refused a message.
const REPORT_FOR: Duration = Duration::from_secs(10);

const FOREIGN_CLUSTER: &str = "this node is a cluster of its own, but another cluster treats it as a member. It rejoins that \
    cluster by itself unless it has auctions or accounts of its own. To abandon those, stop it, replace cluster.initial_members \
    by cluster.join in its config, run `rushroom node reset`, and start it again";

#[derive(Default)]
pub(super) struct Fence {
    armed: AtomicBool,
    last_refusal: Mutex<Option<Instant>>,
}

impl GroupRegistry {
    /// Refuses all Raft messages until a second node has joined.
    pub(crate) fn refuse_peers_while_alone(&self) {
        self.fence.armed.store(true, Ordering::Release);
    }

    /// Describes the problem if another cluster has called recently.
    pub(crate) fn foreign_cluster(&self) -> Option<String> {
        let last_refusal = *self.fence.last_refusal.lock();
        let recent = last_refusal.is_some_and(|at| at.elapsed() < REPORT_FOR);
        recent.then(|| FOREIGN_CLUSTER.to_owned())
    }

    pub(crate) fn check_fence(&self) -> Result<(), AccessError> {
        if !self.fence.armed.load(Ordering::Acquire) {
            return Ok(());
        }
        match self.known_nodes() {
            0 => Err(AccessError::Starting),
            1 => {
                if self.foreign_cluster().is_none() {
                    tracing::error!("{FOREIGN_CLUSTER}");
                }
                *self.fence.last_refusal.lock() = Some(Instant::now());
                Err(AccessError::OtherCluster)
            }
            _ => {
                self.fence.armed.store(false, Ordering::Release);
                Ok(())
            }
        }
    }

    /// The size of the cluster, or 0 while the meta replica starts.
    fn known_nodes(&self) -> usize {
        let Some(meta) = self.get(ShardId::META.0) else {
            return 0;
        };
        // The map is ahead of the Raft membership while a node joins, and behind it while the log is replayed.
        let metrics = meta.raft.server_metrics();
        let members = metrics.borrow_watched().membership_config.nodes().count();
        let in_map = meta.replica.map.borrow().as_ref().map_or(0, |map| map.nodes.len());
        if members == 0 { 0 } else { members.max(in_map) }
    }
}
