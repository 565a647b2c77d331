//! Endpoints that page through archived [`records`](crate::records): chat history, sales and the audit log.

pub(crate) mod handlers;

use crate::{
    account_store::AccountStore, audit::AuditLog, ports::Chats, rate_limits::RateLimits, routing::ShardRouter,
};
use std::sync::Arc;

/// State of the history endpoints.
pub(crate) struct HistoryState {
    pub(crate) routes: Arc<ShardRouter>,
    pub(crate) limits: Arc<RateLimits>,
    pub(crate) audit: AuditLog,
    pub(crate) accounts: Arc<AccountStore>,
    pub(crate) archive: Option<archive::Archive>,
    /// Reads other nodes' archives.
    pub(crate) chats: Arc<dyn Chats>,
}
