//! The columns of the staff's export of orders, in every format.

use super::{
    Cell,
    sales::{Column, amount, buyer, name, text},
};
use crate::orders::dto::OrderDetails;

/// Operators' scripts may depend on the positions, so add new columns at the end.
const COLUMNS: [Column; 17] = [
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
    ("commission", |order| amount(order, order.commission)),
    ("paid_at", |order| time(order.paid_ms)),
    ("delivered_at", |order| time(order.delivered_ms)),
    ("auction", |order| text(&order.auction)),
    ("seller_id", |order| text(&order.seller.id)),
    ("buyer_id", |order| text(&order.buyer.id)),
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
