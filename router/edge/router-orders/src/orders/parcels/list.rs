//! The list of a seller's parcels.

use super::parse_show;
use crate::address::ShippingAddress;
use crate::orders::{
    OrdersState,
    dto::{OrderParty, OrderState},
    render::non_empty,
};
use crate::returns::{self, WithdrawalStage};
use auction::Id;
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce::orders::{
    model::{Line, Payment},
    order_number,
    parcels::{self, ListPosition, LotGroup, ParcelScope},
};
use futures_util::future::join_all;
use router_audit::{PersonalData, order_label};
use router_auth::AuthUser;
use router_core::http::{
    problem::{EdgeCode, Problem, Problems},
    query,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::{IntoParams, ToSchema};

/// Filter and pagination.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ParcelQuery {
    /// Lists all orders of one of the caller's shows, including its second-chance offers.
    show: Option<String>,
    /// Without `show`, lists all orders instead of the current ones.
    all: Option<bool>,
    /// The previous page's `next`.
    cursor: Option<String>,
}

/// One lot of a parcel. Amounts are in minor units.
#[derive(Serialize, ToSchema)]
pub(crate) struct ParcelLot {
    auction: String,
    /// 1 for the winner, and one more for each second-chance offer.
    offer: u32,
    /// The lot's order number.
    number: String,
    title: String,
    /// The lot's number in its show.
    #[serde(skip_serializing_if = "Option::is_none")]
    lot_number: Option<u32>,
    /// The seller's own lot number, which people see instead of `lot_number`.
    #[serde(skip_serializing_if = "Option::is_none")]
    lot_label: Option<String>,
    amount: u64,
    shipping_fee: u64,
    /// The tax on top of the price and the shipping fee.
    #[schema(required = false)]
    added_tax: u64,
    state: OrderState,
    #[serde(skip_serializing_if = "Option::is_none")]
    withdrawal_stage: Option<WithdrawalStage>,
    /// When the auction closed, in Unix milliseconds.
    created_ms: u64,
}

impl ParcelLot {
    fn of(line: &Line) -> ParcelLot {
        ParcelLot {
            auction: String::from(&line.auction),
            offer: line.offer,
            number: order_number(&line.auction, line.offer),
            title: line.title.clone(),
            lot_number: line.lot_number,
            lot_label: line.lot_label.clone(),
            amount: line.price.get(),
            shipping_fee: line.shipping_fee.get(),
            added_tax: line.added_tax().get(),
            state: line.state().into(),
            withdrawal_stage: returns::stage(line),
            created_ms: line.created_ms,
        }
    }
}

/// A transfer that the buyer has reported. Send `confirm_payment` with its `amount` to the order of `auction`.
#[derive(Serialize, ToSchema)]
pub(crate) struct ReportedPayment {
    /// The first lot that it covers.
    auction: String,
    offer: u32,
    /// In minor units, for all lots that it covers.
    amount: u64,
    /// What the buyer wrote, such as the sender's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
    /// Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    reported_ms: Option<u64>,
}

impl ReportedPayment {
    fn of((line, payment): (&Line, &Payment)) -> ReportedPayment {
        ReportedPayment {
            auction: String::from(&line.auction),
            offer: line.offer,
            amount: payment.amount.get(),
            note: non_empty(&payment.note),
            reported_ms: payment.reported_ms,
        }
    }
}

/// The lots that ship together. A buyer's lots of one show that await checkout are listed as one parcel, and so are
/// those whose sale has ended. Amounts are in minor units.
#[derive(Serialize, ToSchema)]
pub(crate) struct ParcelDetails {
    /// For packing slips and labels: an order number and a check code. It changes with the address and with the lots
    /// that are ready to ship, and stays the same when they ship.
    reference: String,
    buyer: OrderParty,
    /// The show in which its lots were won. Absent for a second-chance offer.
    #[serde(skip_serializing_if = "Option::is_none")]
    show: Option<String>,
    currency: String,
    /// At least one, oldest first. Those in the state `paid` are ready to ship.
    lots: Vec<ParcelLot>,
    /// What the buyer has paid, with shipping and less refunds.
    paid: u64,
    /// What the buyer owes, including a payment that is only reported. Shipping is added at checkout.
    unpaid: u64,
    /// The transfers that await the seller's confirmation, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    reported_payments: Vec<ReportedPayment>,
    /// Absent before checkout, for ended sales, and after erasure.
    #[serde(skip_serializing_if = "Option::is_none")]
    address: Option<ShippingAddress>,
    #[serde(skip_serializing_if = "Option::is_none")]
    carrier: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tracking_number: Option<String>,
}

/// A page of parcels.
#[derive(Serialize, ToSchema)]
pub(crate) struct ParcelList {
    /// Newest order first. A page can be short or empty even if more follow.
    items: Vec<ParcelDetails>,
    /// Cursor of the next page, or `null` on the last page.
    next: Option<String>,
}

fn encode_position(position: &ListPosition) -> String {
    match position.before {
        Some(before) => format!("{}.{before}", position.seller),
        None => String::from(&position.seller),
    }
}

fn decode_position(cursor: &str) -> Option<ListPosition> {
    let (seller, before) = match cursor.split_once('.') {
        Some((seller, before)) => (seller, Some(before.parse::<u64>().ok()?)),
        None => (cursor, None),
    };
    Id::parse(seller).map(|seller| ListPosition { seller, before })
}

async fn details(state: &OrdersState, group: &LotGroup<'_>) -> ParcelDetails {
    let buyer = state.buyer(group.order, group.buyer()).await;
    let (parcel, amounts) = (group.parcel(), group.amounts());
    ParcelDetails {
        reference: group.reference(),
        buyer,
        show: group.order.show.as_ref().map(String::from),
        currency: group.order.currency.as_str().into(),
        lots: group.lines.iter().copied().map(ParcelLot::of).collect(),
        paid: amounts.paid,
        unpaid: amounts.unpaid,
        reported_payments: group.reported_payments().into_iter().map(ReportedPayment::of).collect(),
        address: group.address().cloned().map(Into::into),
        carrier: parcel.and_then(|parcel| non_empty(&parcel.carrier)),
        tracking_number: parcel.and_then(|parcel| non_empty(&parcel.tracking_number)),
    }
}

/// The audit log's labels of the orders whose address the page shows.
fn address_labels(items: &[ParcelDetails]) -> Vec<String> {
    let addressed = items.iter().filter(|parcel| parcel.address.is_some());
    let lots = addressed.flat_map(|parcel| &parcel.lots);
    lots.map(|lot| order_label(&lot.auction, lot.offer)).collect()
}

/// List the caller's sales by parcel. By default it lists the current orders: those with a lot that is unshipped,
/// disputed, due a refund, or on its way for less than 14 days. Reads of addresses are recorded in the audit log.
#[utoipa::path(get, path = "/api/v1/me/parcels", tag = "orders", params(ParcelQuery),
    responses((status = 200, body = ParcelList), Problems<400, 401, 403, 404, 503>))]
pub(crate) async fn list_parcels(
    State(state): State<Arc<OrdersState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<ParcelQuery>, QueryRejection>,
) -> Result<axum::Json<ParcelList>, Problem> {
    let params = query(params)?;
    state.limits.check_command(&user)?;
    let scope = match params.show.as_deref() {
        Some(show) => ParcelScope::Show(parse_show(show)?),
        None if params.all == Some(true) => ParcelScope::All,
        None => ParcelScope::Current,
    };
    let start = match params.cursor.as_deref() {
        None | Some("") => None,
        Some(cursor) => Some(
            decode_position(cursor).ok_or_else(|| Problem::edge(EdgeCode::BadRequest).with_detail("invalid cursor"))?,
        ),
    };
    let batch = Box::pin(parcels::list(&state.commerce, &user.id, &scope, start)).await?;
    let groups: Vec<LotGroup<'_>> = batch.orders.iter().flat_map(LotGroup::all_of).collect();
    let rows: Vec<_> = groups.iter().map(|group| details(&state, group)).collect();
    let items = join_all(rows).await;
    let labels = address_labels(&items);
    state.audit.record_read(&user, PersonalData::Address, labels).await?;
    let next = batch.next.as_ref().map(encode_position);
    Ok(axum::Json(ParcelList { items, next }))
}
