//! The HTTP API of orders. The rules are in the `commerce` crate: a handler validates a request, makes one call and
//! renders the result.
//!
//! ```text
//!   details, checkout, actions, offers   /orders/{id}          lists, export, ledger   a user's purchases and sales
//!   previous_page                        one deprecated read   settings, guests        a user's own records
//!   dto, render                          the responses         privacy                 the account's export
//!   address_reads                        their audit entries   staff                   all sellers' orders
//!   parcels                              what a seller ships
//! ```

pub(crate) mod actions;
mod address_reads;
pub(crate) mod checkout;
pub(crate) mod details;
mod dto;
pub(crate) mod export;
pub(crate) mod guests;
pub(crate) mod ledger;
pub(crate) mod lists;
pub(crate) mod offers;
pub(crate) mod parcels;
pub(crate) mod previous_page;
pub mod privacy;
mod render;
pub mod settings;
pub mod spreadsheet;
pub(crate) mod staff;

pub(crate) use dto::parse_lots;

pub use lists::{ListScope, SaleSummary};
pub use render::identity::IdentityCache;

use auction::{AuctionId, Rights};
use commerce::{
    Context,
    orders::{Caller, model::SaleTerms},
};
use router_auctions::destinations::DestinationGate;
use router_audit::AuditLog;
use router_auth::{Tokens, User, rate_limits::RateLimits};
use router_core::{http::problem::Problem, routing::ShardRouter, util::shared_cache::SharedCache};
use router_history::HistoryState;
use router_users::account_store::AccountStore;
use std::sync::Arc;

/// State of the order endpoints.
pub struct OrdersState {
    pub routes: Arc<ShardRouter>,
    pub limits: Arc<RateLimits>,
    pub tokens: Arc<Tokens>,
    pub audit: AuditLog,
    pub accounts: Arc<AccountStore>,
    pub history: Arc<HistoryState>,
    pub commerce: Arc<Context>,
    pub identities: IdentityCache,
    pub destinations: Arc<DestinationGate>,
    /// By seller.
    pub failed_transfers: SharedCache<auction::Id, bool, Problem>,
    pub sale_terms: SharedCache<TermsKey, CachedTerms, Problem>,
}

/// A caller who has seen a lot start must not share a read of its terms that began before that.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct TermsKey {
    pub(crate) lot: AuctionId,
    pub(crate) has_started: bool,
}

/// A lot's terms of sale, which can change until they are frozen.
#[derive(Clone)]
pub struct CachedTerms {
    pub(crate) terms: SaleTerms,
    pub(crate) frozen: bool,
}

fn caller(user: &User) -> Caller {
    Caller {
        id: user.id.clone(),
        is_operator: user.rights.has(Rights::OPERATOR),
    }
}
