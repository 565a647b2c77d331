//! A lot's receipt. It is derived from the order's charges, and has no address, so that reading it needs no audit entry.

use crate::orders::{
    OrdersState, caller,
    dto::{BilledLot, ChargedCard, OfferQuery, OrderParty, ParcelBill},
    render::billed_lots,
};
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce::orders::{actions, model::Role};
use router_auth::AuthUser;
use router_core::http::{
    AuctionPath,
    problem::{Problem, Problems},
    query,
};
use router_core::seller_identity::SaleIdentity;
use router_users::seller_bodies::sale_identity;
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// A payment that has arrived.
#[derive(Serialize, ToSchema)]
pub(crate) struct ReceiptCharge {
    /// Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    at_ms: Option<u64>,
    /// All of it, as on the buyer's statement.
    amount: u64,
    /// The same as `amount`, because a charge is on one receipt.
    applied: u64,
    /// Whether it went to the seller, as a bank transfer does.
    is_direct: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    card: Option<ChargedCard>,
}

/// What some charges have paid for, in minor units. Once it is issued, only its refunds and its lots' states change.
#[derive(Serialize, ToSchema)]
pub(crate) struct ParcelReceipt {
    seller: OrderParty,
    /// The legal identities under which the lots were sold. There are several if the seller changed theirs in between.
    seller_identities: Vec<SaleIdentity>,
    buyer: OrderParty,
    currency: String,
    parcel: ParcelBill,
    /// In the order in which they were won.
    lots: Vec<BilledLot>,
    /// Empty until a payment has arrived.
    charges: Vec<ReceiptCharge>,
}

/// Get the receipt that has an order's charge. For its buyer, its seller and operators.
///
/// A show charges a saved card for each win, so a receipt waits for the buyer's further wins. The buyer gets its notice
/// when a parcel ships, 30 minutes after the latest charge, or two hours after the first, whichever comes first. A sale
/// outside a show does not wait. A later charge starts another receipt. The web app has a printable one at
/// `/receipts/{id}`.
#[utoipa::path(get, path = "/api/v1/orders/{id}/receipt", tag = "orders", params(("id" = String, Path), OfferQuery),
    responses((status = 200, body = ParcelReceipt), Problems<400, 401, 404, 409, 503>))]
pub(crate) async fn get(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    params: Result<Query<OfferQuery>, QueryRejection>,
) -> Result<axum::Json<ParcelReceipt>, Problem> {
    state.limits.check_command(&user)?;
    let view = actions::read(&state.commerce, &query(params)?.target(&auction), &caller(&user)).await?;
    let order = &view.order;
    let (seller, buyer) = tokio::join!(
        state.party(&order.seller),
        state.buyer(order, &order.lines[view.line].buyer)
    );
    let (lines, bill, charges) = match order.receipt_of(view.line) {
        Some(receipt) => (receipt.lines, receipt.bill, receipt.charges),
        None => (order.billed_with(view.line), order.bill(view.line), Vec::new()),
    };
    let mut seller_identities = Vec::new();
    for terms in order.identities_of(&lines) {
        let details = commerce::identity::at_sale(&state.commerce, &order.seller, terms).await?;
        seller_identities.push(sale_identity(terms, details));
    }
    let charges = charges.into_iter().map(|charge| ReceiptCharge {
        at_ms: charge.at_ms,
        amount: charge.amount,
        applied: charge.amount,
        is_direct: charge.is_direct,
        card: charge.card.filter(|_| view.actor.role == Role::Buyer).map(Into::into),
    });
    Ok(axum::Json(ParcelReceipt {
        seller,
        seller_identities,
        buyer,
        currency: order.currency.as_str().into(),
        parcel: ParcelBill::new(order, &lines, &bill),
        lots: billed_lots(order, &lines),
        charges: charges.collect(),
    }))
}
