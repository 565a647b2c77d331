//! The moderation of chats, and sellers' lists of barred users, banned words and moderators.

pub mod moderation;
pub(crate) mod seller_lists;
pub mod seller_screen;

use router_audit::AuditLog;
use router_auth::rate_limits::RateLimits;
use router_core::{ports::Chats, routing::ShardRouter};
use router_users::redactions::Redactions;
use seller_screen::SellerScreen;
use std::sync::Arc;

/// State of the moderation endpoints.
pub struct ModerationState {
    pub routes: Arc<ShardRouter>,
    pub limits: Arc<RateLimits>,
    pub audit: AuditLog,
    pub chats: Arc<dyn Chats>,
    pub redactions: Arc<Redactions>,
    pub sellers: Arc<SellerScreen>,
}
