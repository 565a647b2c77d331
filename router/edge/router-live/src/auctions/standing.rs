//! A bidder's own position in an auction, including the hidden maximum that no event reveals.
//!
//! An open room answers for its audience. The leading bidder needs a quorum read, and so does any caller without a room.

use super::BidsState;
use crate::room::{Room, Rooms};
use auction::{AuctionView, Id, Outcome, Phase, Standing};
use axum::extract::State;
use router_auth::{Caller, extract::missing_token, visibility::read_visible};
use router_core::{
    http::{
        AuctionPath,
        problem::{Problem, Problems},
    },
    ports::Freshness,
    viewer_state::{BidderStatus, OwnStanding},
};
use std::sync::Arc;

/// `view` must be no older than `standing`.
fn own_standing(standing: Standing, view: &AuctionView, user: &Id) -> OwnStanding {
    let leads = view.leader.as_ref() == Some(user);
    let status = match view.phase {
        _ if !leads && !standing.has_bid => BidderStatus::None,
        Phase::Closed(Outcome::Sold) if leads => BidderStatus::Won,
        Phase::Closed(_) => BidderStatus::Lost,
        _ if leads => BidderStatus::Leading,
        _ => BidderStatus::Outbid,
    };
    let is_in_force = |max: &u64| matches!(status, BidderStatus::Leading) && *max > view.price;
    OwnStanding {
        seq: view.seq,
        max_bid: standing.max_bid.filter(is_in_force),
        status,
    }
}

/// The standing of a user who has joined `room`, at the room's version or later. Later bids arrive as its events.
#[erased::boxed]
pub async fn of_viewer(rooms: &Rooms, room: &Room, user: &Id) -> Result<OwnStanding, Problem> {
    if let Some(standing) = room.standing(user, false).await? {
        return Ok(standing);
    }
    let standing = rooms.routes.standing(&room.id, user).await?;
    let view = rooms.routes.read(&room.id, Freshness::AtLeast(standing.seq)).await?;
    Ok(own_standing(standing, &view, user))
}

/// Get the caller's position in an auction, and their max bid.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/standing", tag = "standing", params(("id" = String, Path)),
    responses((status = 200, body = OwnStanding), Problems<401, 404, 409>))]
pub(crate) async fn get(
    State(state): State<Arc<BidsState>>,
    AuctionPath(auction): AuctionPath,
    Caller(user): Caller,
) -> Result<axum::Json<OwnStanding>, Problem> {
    // Not `AuthUser`: bidders call this whenever they enter a room, which must not depend on their accounts' shards.
    let user = user.ok_or_else(missing_token)?;
    state.limits.check_command(&user)?;
    if let Some(room) = state.submitter.rooms.get(&auction).filter(|room| room.is_public())
        && let Some(standing) = room.standing(&user.id, true).await?
    {
        return Ok(axum::Json(standing));
    }
    let standing = state.routes.standing(&auction, &user.id).await?;
    let view = read_visible(&state.routes, &auction, Freshness::AtLeast(standing.seq), Some(&user)).await?;
    Ok(axum::Json(own_standing(standing, &view, &user.id)))
}
