//! The operator API: cluster status, shard placement, backup and restore, the consistency check, API tokens, failed
//! webhooks, and dependency probes.

#![allow(missing_docs, reason = "items are public only for the other crates of the edge")]

pub(crate) mod backup;
pub(crate) mod cluster;
pub mod consistency;
pub(crate) mod demo;
pub mod dependency_probe;
pub(crate) mod handlers;
mod routes;
pub mod tokens;
pub mod webhooks;

pub use routes::AdminRoutes;

use router_audit::AuditLog;
use router_auth::{Authorizer, User};
use router_core::{http::problem::Problem, options::Options, ports::Admin, routing::ShardRouter};
use std::sync::Arc;

/// State of the operator endpoints.
pub struct AdminState {
    pub options: Arc<Options>,
    pub routes: Arc<ShardRouter>,
    pub admin: Arc<dyn Admin>,
    pub audit: AuditLog,
    pub authorizer: Arc<Authorizer>,
    pub api_tokens: Arc<tokens::ApiTokens>,
    /// Admits one restore upload at a time.
    pub restore_permits: tokio::sync::Semaphore,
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
