//! Second-chance offers.

use super::{OrdersState, caller, dto::OrderPage};
use crate::order_audit;
use axum::extract::State;
use commerce::orders::{
    OrderRef,
    offers::{self, OfferConsent},
};
use router_audit::AuditedAction;
use router_auth::AuthUser;
use router_core::{
    http::{
        AuctionPath, Json,
        problem::{Problem, Problems},
    },
    sentence,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// The offer that a seller can make next.
#[derive(Serialize, ToSchema)]
pub(crate) struct NextOffer {
    /// The number that it would have.
    offer: u32,
    /// Its price in minor units: what the bidder would have paid if the earlier buyers had not bid.
    amount: u64,
    currency: String,
    /// Whether the price is below the auction's reserve.
    below_reserve: bool,
}

/// Price the second-chance offer to the next bidder. For the seller and operators, once the current offer has ended.
#[utoipa::path(get, path = "/api/v1/orders/{id}/offers/next", tag = "orders", params(("id" = String, Path)),
    responses((status = 200, body = NextOffer), Problems<401, 403, 404, 409, 503>))]
pub(crate) async fn next(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<NextOffer>, Problem> {
    state.limits.check_command(&user)?;
    let view = state.read(&auction, &user).await?;
    let next = offers::next_offer(&state.commerce, &view).await?;
    Ok(axum::Json(NextOffer {
        offer: next.number,
        amount: next.price.price,
        currency: view.order.currency.as_str().into(),
        below_reserve: next.price.is_below_reserve,
    }))
}

/// What the seller saw and agrees to.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewOffer {
    /// The number of the new offer. A repeat with the same number returns that offer instead of skipping a bidder.
    offer: u32,
    /// Allows a price below the reserve.
    #[serde(default)]
    below_reserve: bool,
}

/// Offer the lot to the next bidder, as a new order. For the seller and operators. Idempotent.
///
/// A price below the reserve needs `below_reserve`. Bidders whom the seller has barred from all their lots get no
/// offer.
#[utoipa::path(post, path = "/api/v1/orders/{id}/offers", tag = "orders", params(("id" = String, Path)),
    request_body = NewOffer,
    responses((status = 200, body = OrderPage), Problems<401, 403, 404, 409, 422, 503>))]
pub(crate) async fn create(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    Json(request): Json<NewOffer>,
) -> Result<axum::Json<OrderPage>, Problem> {
    state.limits.check_command(&user)?;
    let consent = OfferConsent {
        number: Some(request.offer),
        below_reserve: request.below_reserve,
    };
    let (target, caller) = (OrderRef { auction, offer: None }, caller(&user));
    let entry = if order_audit::acts_as_operator(&state.commerce, &target, &caller).await {
        let what = sentence!("Offered lot {} to the next bidder", target.auction);
        state.audit.begin(&user, what, None).await?
    } else {
        AuditedAction::default()
    };
    let result = Box::pin(offers::offer_to_next(
        &state.commerce,
        &target.auction,
        &caller,
        consent,
    ))
    .await;
    let view = Box::pin(entry.finish(result)).await?;
    Ok(state.action_response(&user, state.page(&view).await).await)
}
