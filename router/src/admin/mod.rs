//! The operator API: cluster status, shard placement, backup and restore, and probes of external dependencies.

pub(crate) mod backup;
pub(crate) mod cluster;
pub(crate) mod dependency_probe;
pub(crate) mod handlers;

use crate::{options::Options, ports::Admin};
use std::sync::Arc;

/// State of the operator endpoints.
pub(crate) struct AdminState {
    pub(crate) options: Arc<Options>,
    pub(crate) admin: Arc<dyn Admin>,
    /// Admits one restore upload at a time.
    pub(crate) restore_permits: tokio::sync::Semaphore,
}
