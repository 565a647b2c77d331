//! The operator API: cluster status, shard placement, backup and restore, API tokens, and dependency probes.

pub(crate) mod backup;
pub(crate) mod cluster;
pub(crate) mod dependency_probe;
pub(crate) mod handlers;
pub(crate) mod tokens;

use crate::{
    auth::{Tokens, api_token::ApiTokenVerifier},
    options::Options,
    ports::Admin,
};
use std::sync::Arc;

/// State of the operator endpoints.
pub(crate) struct AdminState {
    pub(crate) options: Arc<Options>,
    pub(crate) admin: Arc<dyn Admin>,
    pub(crate) tokens: Arc<Tokens>,
    pub(crate) api_tokens: Arc<tokens::ApiTokens>,
    pub(crate) api_token_verifier: Arc<ApiTokenVerifier>,
    /// Admits one restore upload at a time.
    pub(crate) restore_permits: tokio::sync::Semaphore,
}
