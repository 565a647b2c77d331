//! Second-chance offers, and the terms of sale that bidders see.

use super::{OrdersState, caller, dto::OrderPage};
use auction::AuctionId;
use axum::extract::State;
use commerce::orders::{
    OrderRef, OrderView, actions,
    model::Role,
    offers::{self, OfferConsent},
    terms,
};
use router_auth::{AuthUser, Caller, User, visibility::read_visible};
use router_core::{
    http::{
        AuctionPath, Json, Peer,
        problem::{Problem, Problems},
    },
    ports::Freshness,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

impl OrdersState {
    pub(super) async fn offer_to_next(
        &self,
        auction: &AuctionId,
        user: &User,
        consent: OfferConsent,
    ) -> Result<OrderView, Problem> {
        let view = Box::pin(offers::offer_to_next(&self.commerce, auction, &caller(user), consent)).await?;
        if view.actor.role == Role::Operator {
            self.audit
                .record(user, &format!("order {auction}: Offer"), None)
                .await?;
        }
        Ok(view)
    }
}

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
    state.check_upgraded()?;
    let view = actions::read(&state.commerce, &OrderRef { auction, offer: None }, &caller(&user)).await?;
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
    state.check_upgraded()?;
    let consent = OfferConsent {
        number: Some(request.offer),
        below_reserve: request.below_reserve,
    };
    let view = state.offer_to_next(&auction, &user, consent).await?;
    Ok(state.action_response(&user, state.page(&view).await).await)
}

/// What a lot costs beyond its price. Amounts are in minor units.
#[derive(Serialize, ToSchema)]
pub(crate) struct SaleTerms {
    currency: String,
    /// The shipping fee for a parcel's first lot.
    shipping_fee: u64,
    /// The shipping fee for each further lot of the same show.
    additional_shipping_fee: u64,
    /// The operator's share of the price in hundredths of a percent, which the seller pays.
    commission_bps: u32,
    /// Whether the terms are final, which they are from the lot's start.
    frozen: bool,
}

/// Get a lot's shipping fees and commission.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/sale-terms", tag = "orders", params(("id" = String, Path)),
    responses((status = 200, body = SaleTerms), Problems<404, 409, 429>))]
pub(crate) async fn sale_terms(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(auction): AuctionPath,
    Peer(peer): Peer,
    Caller(user): Caller,
) -> Result<axum::Json<SaleTerms>, Problem> {
    state.limits.check_read(peer, user.as_ref())?;
    let view = read_visible(&state.routes, &auction, Freshness::AtLeast(0), user.as_ref()).await?;
    // Cached, because every viewer requests the terms when a lot starts.
    let (terms, frozen) = match state.frozen_terms.get(&auction) {
        Some(terms) => (terms, true),
        None => terms::of_lot(&state.commerce, &view).await?,
    };
    if frozen {
        state.frozen_terms.insert(auction, terms);
    }
    Ok(axum::Json(SaleTerms {
        currency: view.definition.terms.currency.as_str().into(),
        shipping_fee: terms.base_fee,
        additional_shipping_fee: terms.additional_fee,
        commission_bps: terms.commission_bps,
        frozen,
    }))
}
