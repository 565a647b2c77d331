//! The HTTP API of what follows a sale: messages, problems and ratings. The rules are in `commerce::orders::aftersale`.
//!
//! ```text
//!   messages   an order's thread, and problem reports     disputes   the staff's queue
//!   ratings    ratings, and sellers' public reputation    summary    what an order's page polls
//!   dto        the bodies that several of them share      photos     the photos of messages
//!   chargebacks   their deadlines, and the seller's statement
//! ```

pub(crate) mod chargebacks;
pub(crate) mod disputes;
pub mod dto;
pub(crate) mod messages;
pub(crate) mod photos;
pub mod ratings;
pub(crate) mod summary;

use auction::{AuctionId, Rights};
use axum::extract::{Query, rejection::QueryRejection};
use commerce::{
    Context,
    orders::{Caller, OrderRef},
};
use router_audit::AuditLog;
use router_auth::{User, rate_limits::RateLimits};
use router_core::http::{problem::Problem, query};
use router_users::account_store::AccountStore;
use serde::Deserialize;
use std::sync::Arc;
use utoipa::IntoParams;

/// State of the after-sale endpoints.
pub struct AfterSaleState {
    pub limits: Arc<RateLimits>,
    pub audit: AuditLog,
    pub accounts: Arc<AccountStore>,
    pub commerce: Arc<Context>,
    pub reputations: ratings::ReputationCache,
}

/// Selects one offer of a lot.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct OfferQuery {
    /// The offer's number. By default, a buyer's own latest offer, and for anyone else the latest of all.
    offer: Option<u32>,
}

type OfferParams = Result<Query<OfferQuery>, QueryRejection>;

impl AfterSaleState {
    /// The checks that every request about an order shares. Returns the order and the caller.
    fn admit(&self, auction: AuctionId, params: OfferParams, user: &User) -> Result<(OrderRef, Caller), Problem> {
        self.limits.check_command(user)?;
        let offer = query(params)?.offer;
        let caller = Caller {
            id: user.id.clone(),
            is_operator: user.rights.has(Rights::OPERATOR),
        };
        Ok((OrderRef { auction, offer }, caller))
    }
}
