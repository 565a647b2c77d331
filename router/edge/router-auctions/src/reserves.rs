//! A seller's own reserve. No view of an auction has it before the close, so it is read at the shard's leader.

use crate::AuctionsState;
use auction::{AuctionView, Money, Outcome, Phase, Reason};
use axum::extract::State;
use router_auth::{AuthUser, visibility::read_visible};
use router_core::{
    http::{
        AuctionPath, Peer,
        problem::{EdgeCode, Problem, Problems},
    },
    ports::Freshness,
};
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// An auction's reserve, as its seller sees it.
#[derive(Serialize, ToSchema)]
pub struct OwnReserve {
    /// In minor units. `null` if the auction has no reserve.
    #[schema(required = true)]
    pub amount: Option<u64>,
    /// The final price of an auction that had a bid, and closed unsold because of its reserve.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub top_bid: Option<u64>,
}

/// The amount of an auction's reserve. Fails rather than omit one. Only the seller may be sent the result.
#[erased::boxed]
pub async fn amount(state: &AuctionsState, view: &AuctionView) -> Result<Option<Money>, Problem> {
    let revealed = view.definition.terms.reserve.map(|reserve| reserve.amount);
    if view.reserve_met.is_none() || revealed.is_some() {
        return Ok(revealed);
    }
    let standing = state.routes.standing(&view.id, &view.definition.seller).await?;
    // A leader of release 0.6.0 does not send it, and a concurrent edit may have removed it.
    let unknown = || Problem::edge(EdgeCode::Unavailable).with_detail("the reserve cannot be read at the moment");
    standing.reserve.map(Some).ok_or_else(unknown)
}

/// The reserve, and the bid that missed it.
#[erased::boxed]
pub async fn describe(state: &AuctionsState, view: &AuctionView) -> Result<OwnReserve, Problem> {
    let (amount, mut top_bid) = (amount(state, view).await?, None);
    if amount.is_some() && view.phase == Phase::Closed(Outcome::Unsold) && view.bids > 0 {
        // The close clears the leader, and `bids` also counts the bids that were removed.
        let before_close = state.routes.events(&view.id, view.seq.saturating_sub(2), 1, view.seq);
        let had_leader = before_close.await?.iter().any(|event| event.leader.is_some());
        top_bid = had_leader.then_some(view.price);
    }
    Ok(OwnReserve { amount, top_bid })
}

/// Get an auction's reserve, in any phase. For its seller only, and not for staff.
///
/// An edit replaces the whole definition. To keep the reserve, get the auction and then its reserve, and send `amount`
/// back as `reserve`.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/reserve", tag = "auctions", params(("id" = String, Path)),
    responses((status = 200, body = OwnReserve), Problems<401, 403, 404, 409, 429>))]
pub(crate) async fn get(
    State(state): State<Arc<AuctionsState>>,
    AuctionPath(auction): AuctionPath,
    Peer(peer): Peer,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<OwnReserve>, Problem> {
    state.limits.check_read(peer, Some(&user))?;
    let view = read_visible(&state.routes, &auction, Freshness::Linearizable, Some(&user)).await?;
    if view.definition.seller != user.id {
        return Err(Problem::reason(Reason::Auth).with_detail("only the seller can read a reserve"));
    }
    describe(&state, &view).await.map(axum::Json)
}
