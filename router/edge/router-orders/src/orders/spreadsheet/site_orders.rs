//! The columns of the staff's export of orders, in every format.

use super::{
    Cell,
    sales::{
        Column, amount, buyer, commission, commission_tax, name, net_tax, optional, paid, payout, payout_status,
        processing_fee, refunded, tax, text,
    },
};
use crate::orders::dto::{OrderDetails, OrderTransfer};
use commerce::orders::model::TransferKind;

/// Operators' scripts may depend on the positions, so add new columns at the end.
const COLUMNS: [Column; 30] = [
    ("order_number", |order| text(&order.number)),
    ("date", |order| time(Some(order.created_ms))),
    ("state", |order| name(order.state)),
    ("title", |order| text(&order.title)),
    ("seller", |order| text(&order.seller.name)),
    ("buyer", buyer),
    ("currency", |order| text(&order.currency)),
    ("price", |order| amount(order, order.amount)),
    ("shipping_fee", |order| amount(order, order.shipping_fee)),
    ("total", |order| amount(order, order.total)),
    ("partial_refunds", |order| amount(order, order.refunded)),
    ("commission", commission),
    ("paid_at", |order| time(order.paid_ms)),
    ("delivered_at", |order| time(order.delivered_ms)),
    ("auction", |order| text(&order.auction)),
    ("seller_id", |order| text(&order.seller.id)),
    ("buyer_id", |order| text(&order.buyer.id)),
    ("refunded", refunded),
    ("processing_fee", processing_fee),
    ("payout", payout),
    ("payout_status", payout_status),
    ("payout_requested_at", |order| {
        time(
            transfers(order, TransferKind::Payout)
                .filter_map(|made| made.requested_ms)
                .max(),
        )
    }),
    ("held_by", |order| optional(order.progress.held_by)),
    ("charge_id", |order| {
        optional(order.progress.payment_reference.as_deref())
    }),
    ("transfer_ids", |order| references(order, TransferKind::Payout)),
    ("refund_ids", |order| references(order, TransferKind::Refund)),
    ("tax", tax),
    ("commission_tax", commission_tax),
    ("paid", paid),
    ("net_tax", net_tax),
];

pub(in crate::orders) fn header() -> Vec<&'static str> {
    COLUMNS.iter().map(|(name, _)| *name).collect()
}

pub(in crate::orders) fn row(order: &OrderDetails) -> Vec<Cell> {
    COLUMNS.iter().map(|(_, cell)| cell(order)).collect()
}

fn time(unix_ms: Option<u64>) -> Cell {
    unix_ms.map_or_else(|| text(""), |unix_ms| Cell::Time { unix_ms })
}

fn transfers(order: &OrderDetails, kind: TransferKind) -> impl Iterator<Item = &OrderTransfer> {
    let all = order.progress.transfers.iter().flatten();
    all.filter(move |made| made.kind == kind)
}

fn references(order: &OrderDetails, kind: TransferKind) -> Cell {
    let ids = transfers(order, kind).filter_map(|made| made.reference.as_deref());
    Cell::Text(ids.collect::<Vec<_>>().join(" "))
}
