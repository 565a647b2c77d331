//! Auctions: the submission of commands and bids, cached lists, and the HTTP endpoints built on them.

mod audit;
pub mod bidders;
pub mod commands;
pub mod dispatch;
pub mod lists;
pub mod new_id;
pub mod ports;
pub(crate) mod pre_bids;
pub mod queries;
pub mod shared_media;
pub mod show_rules;
pub mod standing;
pub mod submit;
#[cfg(test)]
mod tests;

use commerce_core::context::Context;
use lists::AuctionLists;
use router_audit::AuditLog;
use router_auth::rate_limits::RateLimits;
use router_core::{
    options::Options,
    ports::{Admin, Chats, MediaJobs},
    routing::ShardRouter,
};
use router_users::{account_store::AccountStore, redactions::Redactions};
use std::sync::Arc;
use submit::CommandSubmitter;

/// State of the auction endpoints.
pub struct AuctionsState {
    pub options: Arc<Options>,
    pub routes: Arc<ShardRouter>,
    pub limits: Arc<RateLimits>,
    pub audit: AuditLog,
    pub accounts: Arc<AccountStore>,
    pub redactions: Arc<Redactions>,
    pub submitter: Arc<CommandSubmitter>,
    pub auction_lists: Arc<AuctionLists>,
    pub commerce: Arc<Context>,
    pub shipping_fees: Arc<dyn ports::ShippingFees>,
    pub lot_terms: Arc<dyn ports::LotTerms>,
    pub media_jobs: Arc<dyn MediaJobs>,
    pub chats: Arc<dyn Chats>,
    /// Reports the replica's position for a local export.
    pub admin: Arc<dyn Admin>,
}
