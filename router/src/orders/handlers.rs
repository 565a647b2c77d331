//! Order endpoints: pay, decline, offer to the next bidder, settle and refund.
//!
//! A payment is authorized with the provider before the order records it, under an idempotency key per offer. If the
//! order then rejects the payment, or never learns of it, the authorization is released.

use super::{
    payments::{AuthorizeRequest, PaymentError},
    settlement::{self, settle_payment},
};
use crate::{
    auth::User,
    edge::AppState,
    http::{
        AuctionPath, AuthUser, Json,
        problem::{EdgeCode, Problem},
    },
    push,
};
use auction::{AuctionId, Reason};
use axum::extract::State;
use marketplace::order::{Order, OrderAction, OrderCommand, OrderStatus, PAYMENT_PERIOD_MS};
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

/// Reads an order. Returns `not_sold` to users who are not a party to it.
pub(crate) async fn read_order(state: &Arc<AppState>, auction: &AuctionId, user: &User) -> Result<Arc<Order>, Problem> {
    let order = order_command(state, auction, None).await?;
    if order.is_visible_to(&user.actor()) {
        Ok(order)
    } else {
        Err(Problem::edge(EdgeCode::NotSold))
    }
}

async fn order_command(
    state: &Arc<AppState>,
    auction: &AuctionId,
    command: Option<OrderCommand>,
) -> Result<Arc<Order>, Problem> {
    settlement::order_command(state, auction, command)
        .await?
        .map_err(|reason| match reason {
            Reason::NotFound => Problem::edge(EdgeCode::NotSold),
            reason => Problem::reason(reason),
        })
}

/// Get an auction's order. For its buyer, its seller and operators.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/order", params(("id" = String, Path)),
    responses((status = 200, body = api::Order), (status = 401, body = Problem), (status = 404, body = Problem)))]
pub(crate) async fn order(
    State(state): State<Arc<AppState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<api::Order>, Problem> {
    let order = read_order(&state, &auction, &user).await?;
    Ok(axum::Json(order_body(&auction, &order, &user)))
}

/// Advance an order: pay, decline, offer, settle or refund.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/order", params(("id" = String, Path)), request_body = api::OrderAction,
    responses((status = 200, body = api::Order), (status = 401, body = Problem), (status = 402, body = Problem),
        (status = 403, body = Problem), (status = 404, body = Problem), (status = 409, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn advance(
    State(state): State<Arc<AppState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    Json(request): Json<api::OrderAction>,
) -> Result<axum::Json<api::Order>, Problem> {
    state.limit_command(&user)?;
    let before = read_order(&state, &auction, &user).await?;
    if matches!(request, api::OrderAction::Pay { .. }) && is_paid(&before, &user) {
        return Ok(axum::Json(order_body(&auction, &before, &user)));
    }
    let command = |step: &OrderAction| OrderCommand {
        auction: auction.clone(),
        actor: user.actor(),
        // The leader sets the time.
        now_ms: 0,
        action: step.clone(),
    };
    let step = match &request {
        api::OrderAction::Pay { method } => authorize_payment(&state, &auction, &user, &before, method).await?,
        api::OrderAction::Decline => OrderAction::Decline,
        api::OrderAction::Due { hours } => OrderAction::SetDeadline {
            for_ms: u64::from(*hours) * PAYMENT_PERIOD_MS.start(),
        },
        api::OrderAction::Offer if before.runners_up.is_empty() => {
            return Err(Problem::reason(Reason::WrongPhase).with_detail("there is no next bidder"));
        }
        api::OrderAction::Offer => {
            // Refund the previous buyer before the next one can pay.
            let ended = order_command(&state, &auction, Some(command(&OrderAction::EndOffer))).await?;
            settle_payment(&state, &auction, &ended)
                .await
                .map_err(payment_problem)?;
            OrderAction::OfferToNext
        }
        api::OrderAction::End => OrderAction::EndOffer,
        api::OrderAction::Settle => OrderAction::Settle,
        api::OrderAction::Release => OrderAction::Refund,
    };
    let order = match order_command(&state, &auction, Some(command(&step))).await {
        Err(problem) if problem.status == 409 || problem.status == 403 => {
            let Some(now) = already_applied(&state, &auction, &user, &before, &step).await? else {
                return Err(problem);
            };
            now
        }
        result => result?,
    };
    match step {
        OrderAction::OfferToNext => push::offered(&state, &auction, &order),
        _ => settle_payment(&state, &auction, &order)
            .await
            .map_err(payment_problem)?,
    }
    Ok(axum::Json(order_body(&auction, &order, &user)))
}

/// After a rejection, returns the order if the same step had already succeeded (a double click or a lost response).
/// Otherwise releases the authorization that was made for it.
async fn already_applied(
    state: &Arc<AppState>,
    auction: &AuctionId,
    user: &User,
    before: &Order,
    step: &OrderAction,
) -> Result<Option<Arc<Order>>, Problem> {
    let now = match read_order(state, auction, user).await {
        Err(problem) if problem.status == 404 => None,
        // Do not release anything while the order's state is unknown.
        now => Some(now?),
    };
    let is_done = |now: &Order| match step {
        OrderAction::Pay { .. } => is_paid(now, user),
        OrderAction::OfferToNext => now.status == OrderStatus::AwaitingPayment && now.offer == before.offer + 1,
        _ => false,
    };
    let now = now.filter(|now| is_done(now));
    if let (OrderAction::Pay { hold, .. }, None) = (step, &now)
        && let Err(why) = state.ports.payments.release(hold).await
    {
        tracing::error!(%auction, %why, "failed to release an unused payment authorization");
    }
    Ok(now)
}

/// Whether this buyer has already paid.
fn is_paid(order: &Order, user: &User) -> bool {
    order.status == OrderStatus::Paid && order.buyer == user.id
}

/// Authorizes the payment with the provider.
async fn authorize_payment(
    state: &Arc<AppState>,
    auction: &AuctionId,
    user: &User,
    order: &Order,
    method: &str,
) -> Result<OrderAction, Problem> {
    if order.status != OrderStatus::AwaitingPayment {
        return Err(Problem::reason(Reason::WrongPhase));
    }
    if order.buyer != user.id {
        return Err(Problem::reason(Reason::Auth));
    }
    let key = settlement::key(auction, order);
    let authorization = AuthorizeRequest {
        auction,
        buyer: &user.id,
        amount: order.amount,
        currency: order.currency,
        key: &key,
        method,
    };
    let hold = state
        .ports
        .payments
        .authorize(&authorization)
        .await
        .map_err(payment_problem)?;
    Ok(OrderAction::Pay {
        offer: order.offer,
        hold,
    })
}

fn payment_problem(why: PaymentError) -> Problem {
    match why {
        PaymentError::Declined => Problem::edge(EdgeCode::Declined),
        PaymentError::Unavailable => Problem {
            retry_after_s: Some(1),
            ..Problem::edge(EdgeCode::Unavailable)
        },
    }
}
