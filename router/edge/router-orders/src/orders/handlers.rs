//! The first order API, under `/auctions/{id}/order`. Its steps are actions of the same model.

use super::{OrdersState, caller, render::first_api_order};
use auction::AuctionId;
use axum::extract::State;
use commerce::orders::{OrderRef, actions, model::Action, offers::OfferConsent};
use marketplace::order::PAYMENT_PERIOD_MS;
use router_auth::{AuthUser, User};
use router_core::http::{
    AuctionPath, IdempotencyKey, Json,
    problem::{Problem, Problems},
    text::text_line,
};
use std::sync::Arc;

fn latest(auction: &AuctionId) -> OrderRef {
    OrderRef {
        auction: auction.clone(),
        offer: None,
    }
}

impl OrdersState {
    /// An order, as `user` sees it.
    #[erased::boxed]
    pub async fn first_api_order(&self, auction: &AuctionId, user: &User) -> Result<api::Order, Problem> {
        let view = Box::pin(actions::read(&self.commerce, &latest(auction), &caller(user))).await?;
        Ok(first_api_order(&view))
    }
}

/// Get an auction's order. For its buyer, its seller and operators.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/order", tag = "orders", params(("id" = String, Path)),
    responses((status = 200, body = api::Order), Problems<401, 404>))]
pub(crate) async fn order(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<api::Order>, Problem> {
    state.first_api_order(&auction, &user).await.map(axum::Json)
}

/// Advance an order: pay, decline, offer, settle or refund.
///
/// This older API has no addresses or shipping, and new clients need it only for the step `due`. It works on the same
/// orders as `/api/v1/orders/{id}/actions`. The steps change the `stage` as follows:
///
/// - `pay`: from `open` to `held`, also before checkout. It includes the base shipping fee.
/// - `decline`, and `end` once the order is overdue: from `open` to `free`.
/// - `settle`: from `held` to `settled`. Unless the lot has shipped, its payout needs the buyer's confirmation.
/// - `release`: from `held` to `free`.
/// - `offer`: from `free`, or `open` and overdue, to `open`. The price must reach the reserve.
///
/// With direct payments, `held` after `pay` means only that the buyer reports having paid, so the seller must confirm
/// receipt before shipping. The action `report_payment` leaves the stage `open`, and must be confirmed or rejected
/// before `decline`, `end` or `offer`.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/order", tag = "orders",
    params(("id" = String, Path)), request_body = api::OrderAction,
    responses((status = 200, body = api::Order), Problems<401, 402, 403, 404, 409, 422>))]
pub(crate) async fn advance(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    Json(request): Json<api::OrderAction>,
) -> Result<axum::Json<api::Order>, Problem> {
    state.limits.check_command(&user)?;
    let action = match request {
        api::OrderAction::Offer => {
            let view = state.offer_to_next(&auction, &user, OfferConsent::default()).await?;
            return Ok(axum::Json(first_api_order(&view)));
        }
        api::OrderAction::Pay { method } => Action::PayWithoutCheckout {
            method: text_line("method", &method, 200, false)?,
        },
        api::OrderAction::Due { hours } => Action::SetDeadline {
            for_ms: u64::from(hours) * PAYMENT_PERIOD_MS.start(),
        },
        api::OrderAction::Decline => Action::Decline,
        api::OrderAction::End => Action::EndOverdue,
        api::OrderAction::Settle => Action::Settle,
        api::OrderAction::Release => Action::Refund,
    };
    let view = state
        .apply(&latest(&auction), &user, action, &IdempotencyKey(None))
        .await?;
    Ok(axum::Json(first_api_order(&view)))
}
