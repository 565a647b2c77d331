//! Order endpoints: pay, decline, offer to the next bidder, settle and refund.

use super::{OrdersState, payments::PaymentError, service::OrderError};
use crate::{
    auth::{AuthUser, User},
    http::{
        AuctionPath, Json,
        problem::{EdgeCode, Problem},
    },
};
use auction::{AuctionId, Reason};
use axum::extract::State;
use marketplace::order::{Order, OrderAction, OrderStatus, PAYMENT_PERIOD_MS};
use std::sync::Arc;

/// An order, as `user` sees it.
pub(crate) fn order_body(auction: &AuctionId, order: &Order, user: &User) -> api::Order {
    api::Order {
        auction: auction.into(),
        seller: (&order.seller).into(),
        to: (&order.buyer).into(),
        amount: order.amount,
        currency: order.currency.as_str().into(),
        stage: order.status.as_str().into(),
        offer: order.offer,
        due_ms: order.due_ms.filter(|_| order.status == OrderStatus::AwaitingPayment),
        next: (user.id != order.buyer).then_some(order.runners_up.len() as u64),
    }
}

/// Get an auction's order. For its buyer, its seller and operators.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/order", params(("id" = String, Path)),
    responses((status = 200, body = api::Order), (status = 401, body = Problem), (status = 404, body = Problem)))]
pub(crate) async fn order(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<api::Order>, Problem> {
    let order = state.orders.read(&auction, &user.actor()).await?;
    Ok(axum::Json(order_body(&auction, &order, &user)))
}

/// Advance an order: pay, decline, offer, settle or refund.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/order", params(("id" = String, Path)), request_body = api::OrderAction,
    responses((status = 200, body = api::Order), (status = 401, body = Problem), (status = 402, body = Problem),
        (status = 403, body = Problem), (status = 404, body = Problem), (status = 409, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn advance(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    Json(request): Json<api::OrderAction>,
) -> Result<axum::Json<api::Order>, Problem> {
    state.limits.check_command(&user)?;
    let (orders, actor) = (&state.orders, user.actor());
    let apply = |action| orders.apply(&auction, &actor, action);
    let order = match request {
        api::OrderAction::Pay { method } => orders.pay(&auction, &actor, &method).await?,
        api::OrderAction::Offer => orders.offer_to_next(&auction, &actor).await?,
        api::OrderAction::Due { hours } => {
            let for_ms = u64::from(hours) * PAYMENT_PERIOD_MS.start();
            apply(OrderAction::SetDeadline { for_ms }).await?
        }
        api::OrderAction::Decline => apply(OrderAction::Decline).await?,
        api::OrderAction::End => apply(OrderAction::EndOffer).await?,
        api::OrderAction::Settle => apply(OrderAction::Settle).await?,
        api::OrderAction::Release => apply(OrderAction::Refund).await?,
    };
    Ok(axum::Json(order_body(&auction, &order, &user)))
}

impl From<OrderError> for Problem {
    fn from(error: OrderError) -> Problem {
        match error {
            OrderError::NotSold => Problem::edge(EdgeCode::NotSold),
            OrderError::NoNextBidder => Problem::reason(Reason::WrongPhase).with_detail("there is no next bidder"),
            OrderError::Rejected(reason) => Problem::reason(reason),
            OrderError::Payment(PaymentError::Declined) => Problem::edge(EdgeCode::Declined),
            OrderError::Payment(PaymentError::Unavailable) => Problem {
                retry_after_s: Some(1),
                ..Problem::edge(EdgeCode::Unavailable)
            },
            OrderError::Route(error) => error.into(),
            OrderError::Records(problem) => problem,
        }
    }
}
