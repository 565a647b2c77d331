//! Images and videos of auction items: resumable uploads, processing jobs and delivery.

pub mod eraser;
pub mod gallery;
pub(crate) mod handlers;
pub(crate) mod jobs;
pub mod lost;
mod pre_bids;
mod quota;
pub mod tombstones;
pub mod topic;
pub mod tus;
mod unlisted;
pub mod worker;

use commerce_core::context::Context;
use placement::{ClusterMap, NodeId, NodeState};
use router_audit::AuditLog;
use router_auth::{rate_limits::RateLimits, signer::Signer};
use router_core::{
    http::problem::{EdgeCode, Problem},
    options::Options,
    ports::MediaJobs,
    routing::ShardRouter,
};
use router_live::room::Rooms;
use std::sync::Arc;

/// State of the item media endpoints and of the worker.
pub struct ItemMediaState {
    pub options: Arc<Options>,
    pub routes: Arc<ShardRouter>,
    pub limits: Arc<RateLimits>,
    pub signer: Arc<Signer>,
    pub audit: AuditLog,
    pub rooms: Arc<Rooms>,
    pub commerce: Arc<Context>,
    pub galleries: gallery::GalleryCache,
    pub sources: gallery::SourceCache,
    pub deleted: gallery::DeletedCache,
    pub suspects: lost::Suspects,
    pub jobs: Arc<dyn MediaJobs>,
    /// `None` disables uploads and downloads on this node.
    pub store: Option<media_store::MediaStore>,
}

impl ItemMediaState {
    /// Refuses new media once this node has begun to copy its own store to its successor.
    fn check_accepts_uploads(&self) -> Result<(), Problem> {
        let map = self.routes.map();
        let me = self.routes.me();
        let is_leaving = map.is_handing_over(me) || map.node_state(me) == NodeState::Decommissioned;
        if is_leaving && self.store.as_ref().is_some_and(|store| !store.is_shared()) {
            let detail = "this node is leaving the cluster; upload the file to another one";
            return Err(Problem::edge(EdgeCode::Unavailable).with_detail(detail));
        }
        Ok(())
    }
}

/// Whether a node will never serve files again.
fn has_left(map: &ClusterMap, node: NodeId) -> bool {
    !map.nodes.contains_key(&node) || map.node_state(node) == NodeState::Decommissioned
}

/// Whether this node has a map, and no earlier release can lead a shard. Background work waits for that.
fn is_migrated(map: &ClusterMap) -> bool {
    map.shards > 0 && !map.run_state.is_migrating
}
