//! The HTTP API of orders. The rules are in the `commerce` crate: a handler validates a request, makes one call and
//! renders the result. Below cluster version 6 it calls [`legacy`] instead.
//!
//! ```text
//!   details, checkout, actions, offers   /orders/{id}          lists, export, ledger   a user's purchases and sales
//!   handlers                             /auctions/{id}/order  settings, guests        a user's own records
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
pub(crate) mod handlers;
pub(crate) mod ledger;
pub(crate) mod legacy;
pub(crate) mod lists;
pub(crate) mod offers;
pub(crate) mod parcels;
pub(crate) mod privacy;
mod render;
pub(crate) mod settings;
mod spreadsheet;
pub(crate) mod staff;

use crate::{
    account_store::AccountStore,
    audit::AuditLog,
    auth::{Tokens, User},
    history::HistoryState,
    http::problem::Problem,
    rate_limits::RateLimits,
    record_store::RecordStore,
    routing::ShardRouter,
};
use auction::{AuctionId, Rights};
use commerce::{
    Commerce,
    orders::{Caller, model::SaleTerms},
};
use legacy::service::OrderService;
use marketplace::outbox::OUTBOX_VERSION;
use quick_cache::sync::Cache;
use std::sync::Arc;

/// State of the order endpoints.
pub(crate) struct OrdersState {
    pub(crate) routes: Arc<ShardRouter>,
    pub(crate) limits: Arc<RateLimits>,
    pub(crate) tokens: Arc<Tokens>,
    pub(crate) audit: AuditLog,
    pub(crate) accounts: Arc<AccountStore>,
    pub(crate) records: Arc<RecordStore>,
    pub(crate) history: Arc<HistoryState>,
    pub(crate) commerce: Arc<Commerce>,
    pub(crate) legacy: Arc<OrderService>,
    /// The terms of lots that have started, which never change.
    pub(crate) frozen_terms: Cache<AuctionId, SaleTerms>,
}

impl OrdersState {
    /// Whether the cluster still keeps its orders as release 0.2.0 did.
    fn is_legacy(&self) -> bool {
        !self.commerce.has_outbox()
    }

    /// Refuses a request that `legacy` does not support.
    fn check_upgraded(&self) -> Result<(), Problem> {
        if self.is_legacy() {
            return Err(needs_upgrade());
        }
        Ok(())
    }
}

fn needs_upgrade() -> Problem {
    commerce::Error::NeedsVersion(OUTBOX_VERSION).into()
}

fn caller(user: &User) -> Caller {
    Caller {
        id: user.id.clone(),
        is_operator: user.rights.has(Rights::OPERATOR),
    }
}
