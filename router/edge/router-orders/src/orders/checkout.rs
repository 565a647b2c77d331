//! Checkout: quotes the shipping fee, and stores the address for one lot or several lots of one show.

use super::{
    OrdersState, caller,
    dto::{OrderLot, OrderPage, Quote, parse_lots},
    render,
};
use crate::address::{ShippingAddress, destination};
use auction::Reason;
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce::orders::{
    OrderRef, actions,
    model::{Action, Address, LineIndex, Money, Role},
};
use router_auth::AuthUser;
use router_core::{
    http::{
        AuctionPath, IdempotencyKey, IfMatch, Json,
        problem::{Problem, Problems},
        query,
        text::invalid,
    },
    util::ids::is_guest,
};
use serde::Deserialize;
use std::sync::Arc;
use utoipa::{IntoParams, ToSchema};

/// Which lots to quote.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct QuoteQuery {
    /// Whether to include the caller's other unshipped lots from the same show. The default is `true`.
    combine: Option<bool>,
    /// The destination's ISO 3166-1 alpha-2 code. The default is that of the quote's `address`.
    country: Option<String>,
    /// The destination's postal code, with `country`.
    postal_code: Option<String>,
}

/// Quote an order's checkout, including shipping. For its buyer.
#[utoipa::path(get, path = "/api/v1/orders/{id}/quote", tag = "orders", params(("id" = String, Path), QuoteQuery),
    responses((status = 200, body = Quote), Problems<400, 401, 403, 404, 409, 422>))]
pub(crate) async fn quote(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    params: Result<Query<QuoteQuery>, QueryRejection>,
) -> Result<axum::Json<Quote>, Problem> {
    state.limits.check_command(&user)?;
    let params = query(params)?;
    let combine = params.combine.unwrap_or(true);
    let postal_code = params.postal_code.unwrap_or_default();
    let requested = params.country.map(|country| destination(&country, &postal_code));
    let requested = requested.transpose().map_err(|cause| invalid("country", &cause))?;
    let view = actions::read(&state.commerce, &OrderRef { auction, offer: None }, &caller(&user)).await?;
    if view.actor.role != Role::Buyer {
        return Err(Problem::reason(Reason::Auth).with_detail("only the buyer can check out"));
    }
    let order = view.order.with_page_closed(view.line);
    let quote = order.quote_to(view.line, combine, requested)?;
    let mut lines = quote.lines.iter().map(|(at, _)| &order.lines[*at]);
    let adds_tax = lines.any(|line| line.is_payable() && line.sale_tax().is_some_and(|sale| !sale.is_inclusive));
    let quoted_lot = |(at, shipping_fee): (LineIndex, Money)| OrderLot {
        shipping_fee: shipping_fee.get(),
        ..render::lot(&order.lines[at])
    };
    Ok(axum::Json(Quote {
        currency: order.currency.as_str().into(),
        lots: quote.lines.into_iter().map(quoted_lot).collect(),
        subtotal: quote.subtotal.get(),
        shipping_fee: quote.shipping_fee.get(),
        total: (quote.subtotal + quote.shipping_fee).get(),
        address: quote.address.map(Into::into),
        by_destination: (!order.rate_tables.is_empty()).then_some(true),
        plus_tax: adds_tax.then_some(true),
        address_locked: quote.is_address_locked,
        payment_mode: state.payment_mode(),
    }))
}

/// A checkout.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Checkout {
    address: ShippingAddress,
    /// The auctions to ship together, from the quote. The default is this order alone.
    #[serde(default)]
    #[schema(max_items = 100)]
    lots: Vec<String>,
    /// The quoted total. The request fails with `stale` if it has changed.
    total: Option<u64>,
}

pub(super) async fn validated_address(address: ShippingAddress) -> Result<Address, Problem> {
    match erased::spawn_blocking(move || address.validated()).await {
        Ok(validated) => validated.map(Address::from),
        Err(_) => Err(invalid("address", "cannot be parsed")),
    }
}

/// Check out an order: set its address and shipping fee. For its buyer, who may repeat it until payment.
///
/// A 422 names the first invalid field of the address, or says that a lot does not ship there or that the site excludes
/// the country.
///
/// A win is checked out at the close with the buyer's saved address. It waits for this request instead if the lot does
/// not ship there, or if the buyer has moved, and not to the lot's cheapest area. A buyer has moved if their saved
/// destination changed later than 15 minutes before the lot's opening or first pre-bid. Such an order keeps its
/// deadline, and counts as a failed charge if the buyer has a saved card.
///
/// If a payment was recorded before the checkout, the buyer can give any address that the lot ships to, and owes
/// nothing more.
#[utoipa::path(put, path = "/api/v1/orders/{id}/checkout", tag = "orders", request_body = Checkout,
    params(("id" = String, Path), ("Idempotency-Key" = Option<String>, Header), ("If-Match" = Option<String>, Header)),
    responses((status = 200, body = OrderPage), Problems<401, 403, 404, 409, 412, 422>))]
pub(crate) async fn check_out(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    key: IdempotencyKey,
    Json(request): Json<Checkout>,
) -> Result<axum::Json<OrderPage>, Problem> {
    state.limits.check_command(&user)?;
    let (address, lots) = (validated_address(request.address).await?, parse_lots(&request.lots)?);
    let action = Action::Checkout {
        address,
        lots,
        total: request.total,
        guest_name: if is_guest(&user.id) {
            user.name.clone()
        } else {
            String::new()
        },
    };
    let target = OrderRef { auction, offer: None };
    let view = tokio::select! {
        biased;
        view = state.apply(&target, &user, action, &key, &precondition) => view?,
        never = Box::pin(prefetch_names(&state, &target.auction, &user.id)) => match never {},
    };
    Ok(axum::Json(state.page(&view).await))
}

/// Fills the cache of names while a checkout runs. Its response has both parties' names, and is often the first to.
async fn prefetch_names(
    state: &OrdersState,
    lot: &auction::AuctionId,
    buyer: &auction::Id,
) -> std::convert::Infallible {
    let seller = async {
        if let Ok(Some(seller)) = state.commerce.ports.cluster.seller_of(lot).await {
            state.party(&seller).await;
        }
    };
    tokio::join!(seller, state.party(buyer));
    std::future::pending().await
}
