//! A bidder's own position in an auction, including the hidden maximum that no event reveals.

use super::AuctionsState;
use auction::{Outcome, Phase};
use axum::extract::State;
use router_auth::{Caller, extract::missing_token, visibility::read_visible};
use router_core::{
    http::{
        AuctionPath,
        problem::{Problem, Problems},
    },
    ports::Freshness,
};
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// Whether the caller leads.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum BidderStatus {
    /// No bid among the auction's last 20,000 events. Also for the losing bidders of an auction that closed long ago.
    None,
    Leading,
    Outbid,
    Won,
    Lost,
}

/// The caller's position in an auction.
#[derive(Serialize, ToSchema)]
pub(crate) struct OwnStanding {
    /// The auction's version.
    seq: u64,
    status: BidderStatus,
    /// The caller's max bid, while they lead and it is above the price.
    #[serde(skip_serializing_if = "Option::is_none")]
    max_bid: Option<u64>,
}

/// Get the caller's position in an auction, and their max bid.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/standing", tag = "standing", params(("id" = String, Path)),
    responses((status = 200, body = OwnStanding), Problems<401, 404, 409>))]
pub(crate) async fn get(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    Caller(user): Caller,
) -> Result<axum::Json<OwnStanding>, Problem> {
    // Not `AuthUser`: bidders call this whenever they enter a room, which must not depend on their accounts' shards.
    let user = user.ok_or_else(missing_token)?;
    state.limits.check_command(&user)?;
    let standing = state.routes.standing(&auction, &user.id).await?;
    let view = read_visible(&state.routes, &auction, Freshness::AtLeast(standing.seq), Some(&user)).await?;
    let leads = view.leader.as_ref() == Some(&user.id);
    let status = match view.phase {
        _ if !leads && !standing.has_bid => BidderStatus::None,
        Phase::Closed(Outcome::Sold) if leads => BidderStatus::Won,
        Phase::Closed(_) => BidderStatus::Lost,
        _ if leads => BidderStatus::Leading,
        _ => BidderStatus::Outbid,
    };
    let is_in_force = |max: &u64| matches!(status, BidderStatus::Leading) && *max > view.price;
    Ok(axum::Json(OwnStanding {
        seq: view.seq,
        max_bid: standing.max_bid.filter(is_in_force),
        status,
    }))
}
