//! Images and videos of auction items: resumable uploads, processing jobs and delivery.

pub mod gallery;
pub(crate) mod handlers;
pub(crate) mod jobs;
pub mod lost;
mod pre_bids;
mod quota;
pub mod topic;
pub mod tus;
mod unlisted;
pub mod worker;

use commerce_core::context::Context;
use placement::{ClusterMap, NodeId, NodeState};
use router_audit::AuditLog;
use router_auth::{rate_limits::RateLimits, signer::Signer};
use router_core::{options::Options, ports::MediaJobs, routing::ShardRouter};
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
    pub suspects: lost::Suspects,
    pub jobs: Arc<dyn MediaJobs>,
    /// `None` disables uploads and downloads on this node.
    pub store: Option<media_store::MediaStore>,
}

/// Whether a node will never serve files again.
fn has_left(map: &ClusterMap, node: NodeId) -> bool {
    !map.nodes.contains_key(&node) || map.node_state(node) == NodeState::Decommissioned
}
