//! The levels that sellers may choose, and a bidder's paid orders and strikes.

use super::BiddersState;
use auction::Id;
use axum::extract::{Path, State};
use commerce::{
    Context,
    bidders::{guest_bans, history},
};
use router_auth::AuthUser;
use router_core::{
    http::problem::{Problem, Problems},
    options::BidderPolicy,
    util::ids::is_guest,
};
use router_services::vetting::{levels, standing};
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// The site's rules for bidders.
#[derive(Serialize, ToSchema)]
pub(crate) struct BiddingRules {
    /// The levels that sellers may choose, weakest first.
    bidder_levels: Vec<api::BidderLevel>,
}

/// Get the site's rules for bidders.
#[utoipa::path(get, path = "/api/v1/bidding", tag = "bidders", responses((status = 200, body = BiddingRules)))]
pub(crate) async fn rules(State(state): State<Arc<BiddersState>>) -> axum::Json<BiddingRules> {
    let bidder_levels = levels::offered(&state.auctions.options, &state.auctions.commerce);
    axum::Json(BiddingRules { bidder_levels })
}

/// A win that its bidder cancelled, or did not pay for in time.
#[derive(Serialize, ToSchema)]
pub(crate) struct Strike {
    auction: String,
    /// Unix milliseconds.
    at_ms: u64,
    /// When it stops counting.
    expires_ms: u64,
}

/// A bidder's present standing. Their token has it from its next refresh.
#[derive(Serialize, ToSchema)]
pub struct BidderRecord {
    /// Counted up to 50.
    paid_orders: u64,
    /// The paid orders that an account needs to be established.
    paid_orders_needed: u64,
    /// Whether the bidder is exempt from the limit for new bidders.
    established: bool,
    /// The strikes that count, oldest first.
    strikes: Vec<Strike>,
    /// The end of the suspension in Unix milliseconds, if the bidder is suspended.
    #[serde(skip_serializing_if = "Option::is_none")]
    suspended_until_ms: Option<u64>,
    /// For staff, about a guest: whether the guest is banned.
    #[serde(skip_serializing_if = "Option::is_none")]
    banned: Option<bool>,
}

impl BidderRecord {
    #[erased::boxed]
    pub async fn read(policy: &BidderPolicy, cx: &Context, user: &Id) -> Result<BidderRecord, Problem> {
        let history = standing::history(cx, user).await?;
        let strike = |strike: &history::Strike| Strike {
            auction: String::from(&strike.auction),
            at_ms: strike.at_ms,
            expires_ms: strike.expires_ms,
        };
        Ok(BidderRecord {
            paid_orders: history.paid_orders as u64,
            paid_orders_needed: policy.paid_orders as u64,
            established: standing::is_established(policy, user, &history),
            strikes: history.strikes.iter().map(strike).collect(),
            suspended_until_ms: standing::suspended_until_ms(policy, &history),
            banned: None,
        })
    }

    pub(super) async fn for_staff(state: &BiddersState, user: &Id) -> Result<axum::Json<BidderRecord>, Problem> {
        let cx = &state.auctions.commerce;
        let mut record = BidderRecord::read(&state.auctions.options.bidders, cx, user).await?;
        if is_guest(user) {
            record.banned = Some(guest_bans::list(cx).await?.contains(user));
        }
        Ok(axum::Json(record))
    }
}

/// Get the caller's paid orders and strikes.
#[utoipa::path(get, path = "/api/v1/me/bidding", tag = "bidders",
    responses((status = 200, body = BidderRecord), Problems<401, 403>))]
pub(crate) async fn own_record(
    State(state): State<Arc<BiddersState>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<BidderRecord>, Problem> {
    let auctions = &state.auctions;
    auctions.limits.check_command(&user)?;
    let record = BidderRecord::read(&auctions.options.bidders, &auctions.commerce, &user.id).await?;
    Ok(axum::Json(record))
}

/// Get the paid orders and strikes of an account or a guest. For moderators and operators.
#[utoipa::path(get, path = "/api/v1/admin/bidders/{id}", tag = "bidders", params(("id" = String, Path)),
    responses((status = 200, body = BidderRecord), Problems<401, 403, 422>))]
pub(crate) async fn any_record(
    State(state): State<Arc<BiddersState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<BidderRecord>, Problem> {
    let bidder = state.authorize_staff(&user, &id)?;
    BidderRecord::for_staff(&state, &bidder).await
}

/// Clear all strikes of an account or a guest. For moderators and operators. Recorded in the audit log.
#[utoipa::path(delete, path = "/api/v1/admin/bidders/{id}/strikes", tag = "bidders", params(("id" = String, Path)),
    responses((status = 200, body = BidderRecord), Problems<401, 403, 422>))]
pub(crate) async fn clear_strikes(
    State(state): State<Arc<BiddersState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<BidderRecord>, Problem> {
    let (bidder, cx) = (state.authorize_staff(&user, &id)?, &state.auctions.commerce);
    history::clear_strikes(cx, &standing::own_ids(cx, &bidder).await?).await?;
    state
        .auctions
        .audit
        .record(&user, &format!("clear the strikes of {bidder}"), None)
        .await?;
    BidderRecord::for_staff(&state, &bidder).await
}
