//! Images and videos of auction items: resumable uploads, processing jobs and delivery.

pub(crate) mod gallery;
pub(crate) mod handlers;
pub(crate) mod jobs;
pub(crate) mod lost;
mod quota;
pub(crate) mod tus;
pub(crate) mod worker;

use crate::{
    audit::AuditLog, auth::signer::Signer, options::Options, ports::MediaJobs, rate_limits::RateLimits, room::Rooms,
    routing::ShardRouter,
};
use commerce::Commerce;
use placement::{ClusterMap, NodeId, NodeState};
use std::sync::Arc;

/// State of the item media endpoints and of the worker.
pub(crate) struct ItemMediaState {
    pub(crate) options: Arc<Options>,
    pub(crate) routes: Arc<ShardRouter>,
    pub(crate) limits: Arc<RateLimits>,
    pub(crate) signer: Arc<Signer>,
    pub(crate) audit: AuditLog,
    pub(crate) rooms: Arc<Rooms>,
    pub(crate) commerce: Arc<Commerce>,
    pub(crate) galleries: gallery::GalleryCache,
    pub(crate) sources: gallery::SourceCache,
    pub(crate) suspects: lost::Suspects,
    pub(crate) jobs: Arc<dyn MediaJobs>,
    /// `None` disables uploads and downloads on this node.
    pub(crate) store: Option<media_store::MediaStore>,
}

/// Whether a node will never serve files again.
fn has_left(map: &ClusterMap, node: NodeId) -> bool {
    !map.nodes.contains_key(&node) || map.node_state(node) == NodeState::Decommissioned
}
