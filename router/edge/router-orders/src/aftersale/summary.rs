//! The read that an order's page polls.

use super::{
    AfterSaleState, OfferParams, OfferQuery,
    dto::{OrderDispute, OrderRating},
};
use axum::extract::State;
use commerce::orders::aftersale::{ratings::CHANGE_PERIOD_MS, summary};
use router_auth::AuthUser;
use router_core::http::{
    AuctionPath,
    problem::{Problem, Problems},
};
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// The state of an order's thread, dispute and rating. Times are in Unix milliseconds.
#[derive(Serialize, ToSchema)]
pub(crate) struct AfterSale {
    message_count: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_message_ms: Option<u64>,
    /// Messages that the caller has not read. Always 0 for operators.
    #[schema(value_type = u64)]
    unread_count: usize,
    /// Present while this lot is disputed.
    #[serde(skip_serializing_if = "Option::is_none")]
    dispute: Option<OrderDispute>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rating: Option<OrderRating>,
    /// Staff have removed the rating.
    rating_removed: bool,
    /// Whether the caller can give or change the rating.
    can_rate: bool,
    /// Present while the caller can change a rating.
    #[serde(skip_serializing_if = "Option::is_none")]
    changeable_until_ms: Option<u64>,
}

/// Get the state of an order's thread, dispute and rating. For its buyer, its seller and operators.
#[utoipa::path(get, path = "/api/v1/orders/{id}/after-sale", tag = "after_sale",
    params(("id" = String, Path), OfferQuery),
    responses((status = 200, body = AfterSale), Problems<400, 401, 404, 409, 503>))]
pub(crate) async fn get(
    State(state): State<Arc<AfterSaleState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    params: OfferParams,
) -> Result<axum::Json<AfterSale>, Problem> {
    let (target, caller) = state.admit(auction, params, &user)?;
    let summary = summary::read(&state.commerce, &target, &caller).await?;
    let changeable = summary.rating.published.as_ref().filter(|_| summary.can_rate);
    Ok(axum::Json(AfterSale {
        changeable_until_ms: changeable.map(|rating| rating.rated_ms + CHANGE_PERIOD_MS),
        message_count: summary.messages,
        last_message_ms: summary.last_message_ms,
        unread_count: summary.unread,
        dispute: summary.dispute.map(Into::into),
        rating: summary.rating.published.map(Into::into),
        rating_removed: summary.rating.is_removed,
        can_rate: summary.can_rate,
    }))
}
