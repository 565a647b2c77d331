//! Images and videos of auction items: resumable uploads, processing jobs and delivery.

pub(crate) mod gallery;
pub(crate) mod handlers;
pub(crate) mod jobs;
pub(crate) mod tus;
pub(crate) mod worker;

use crate::{
    auth::signer::Signer, options::Options, ports::MediaJobs, rate_limits::RateLimits, records::AuditLog, room::Rooms,
    routing::ShardRouter,
};
use std::sync::Arc;

/// State of the item media endpoints and of the worker.
pub(crate) struct ItemMediaState {
    pub(crate) options: Arc<Options>,
    pub(crate) routes: Arc<ShardRouter>,
    pub(crate) limits: Arc<RateLimits>,
    pub(crate) signer: Arc<Signer>,
    pub(crate) audit: AuditLog,
    pub(crate) rooms: Arc<Rooms>,
    pub(crate) galleries: gallery::GalleryCache,
    pub(crate) jobs: Arc<dyn MediaJobs>,
    /// `None` disables uploads and downloads on this node.
    pub(crate) store: Option<goods::MediaStore>,
}
