//! The read that an open page of the previous release makes for a sold lot. Without it, that page would show a canceled
//! sale as won, and could not load a seller's unpaid order. The list in `router_core::dto::deprecated` names it.

use super::{OrdersState, render::summary};
use axum::extract::State;
use commerce::orders::model::LineState;
use router_auth::AuthUser;
use router_core::http::{
    AuctionPath,
    problem::{Problem, Problems},
};
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// An order, as the previous release's page reads it.
#[derive(Serialize, ToSchema)]
pub(crate) struct PreviousOrder {
    #[serde(flatten)]
    order: api::Order,
    /// `open` (unpaid), `held` (paid), `settled` (delivered) or `free` (ended).
    stage: &'static str,
}

/// Use `/api/v1/orders/{id}`. Only the previous release's page needs this route, and the next release removes it.
#[deprecated]
#[utoipa::path(get, path = "/api/v1/auctions/{id}/order", tag = "orders", params(("id" = String, Path)),
    responses((status = 200, body = PreviousOrder), Problems<401, 404>))]
pub(crate) async fn get(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<PreviousOrder>, Problem> {
    let view = state.read(&auction, &user).await?;
    let stage = match view.order.lines[view.line].coarse_state() {
        LineState::Paid | LineState::Shipped => "held",
        LineState::Delivered => "settled",
        LineState::Canceled => "free",
        _ => "open",
    };
    let order = summary(&view);
    Ok(axum::Json(PreviousOrder { order, stage }))
}
