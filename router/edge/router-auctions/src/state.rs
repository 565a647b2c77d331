//! The state of the auction endpoints.

use crate::{destinations::DestinationGate, lists::AuctionLists, ports};
use commerce_core::context::Context;
use router_audit::AuditLog;
use router_auth::rate_limits::RateLimits;
use router_core::{
    options::Options,
    ports::{Admin, Chats, MediaJobs},
    routing::ShardRouter,
};
use router_live::auctions::submit::CommandSubmitter;
use router_users::{account_store::AccountStore, redactions::Redactions};
use std::sync::Arc;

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
    pub destinations: Arc<DestinationGate>,
    pub shipping_fees: Arc<dyn ports::ShippingFees>,
    pub lot_terms: Arc<dyn ports::LotTerms>,
    pub media_jobs: Arc<dyn MediaJobs>,
    pub chats: Arc<dyn Chats>,
    /// Reports the replica's position for a local export.
    pub admin: Arc<dyn Admin>,
}
