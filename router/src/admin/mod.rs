//! The operator API: cluster status, shard placement, backup and restore, the consistency check, API tokens, and
//! dependency probes.

pub(crate) mod backup;
pub(crate) mod cluster;
pub(crate) mod consistency;
pub(crate) mod dependency_probe;
pub(crate) mod handlers;
pub(crate) mod tokens;

use crate::{
    audit::AuditLog,
    auth::{Authorizer, User},
    http::problem::Problem,
    options::Options,
    ports::Admin,
    routing::ShardRouter,
};
use std::sync::Arc;

/// State of the operator endpoints.
pub(crate) struct AdminState {
    pub(crate) options: Arc<Options>,
    pub(crate) routes: Arc<ShardRouter>,
    pub(crate) admin: Arc<dyn Admin>,
    pub(crate) audit: AuditLog,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) api_tokens: Arc<tokens::ApiTokens>,
    /// Admits one restore upload at a time.
    pub(crate) restore_permits: tokio::sync::Semaphore,
}

impl AdminState {
    /// Checks that the caller of a long request still has access. The caller is anonymous only in demo mode.
    async fn recheck(&self, user: Option<&User>) -> Result<(), Problem> {
        match user {
            Some(user) => self.authorizer.recheck(user).await,
            None => Ok(()),
        }
    }
}
