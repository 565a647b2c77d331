//! The columns of the sales export, in every format.

use super::{Amount, Cell};
use crate::address::ShippingAddress;
use crate::orders::dto::OrderDetails;

/// A column's name, and how to get its cell from an order.
pub(super) type Column = (&'static str, fn(&OrderDetails) -> Cell);

/// Sellers' scripts may depend on the positions, so add new columns at the end.
const COLUMNS: [Column; 34] = [
    ("order_number", |order| text(&order.number)),
    ("date", |order| Cell::Time {
        unix_ms: order.created_ms,
    }),
    ("status", |order| name(order.status)),
    ("title", |order| text(&order.title)),
    ("buyer", buyer),
    ("currency", |order| text(&order.currency)),
    ("price", |order| amount(order, order.amount)),
    ("shipping_fee", |order| amount(order, order.shipping_fee)),
    ("total", |order| amount(order, order.total)),
    ("recipient", |order| address(order, |to| &to.name)),
    ("phone", |order| address(order, |to| &to.phone)),
    ("country", |order| address(order, |to| &to.country)),
    ("postal_code", |order| address(order, |to| &to.postal_code)),
    ("region", |order| address(order, |to| &to.region)),
    ("city", |order| address(order, |to| &to.city)),
    ("address_line1", |order| address(order, |to| &to.line1)),
    ("address_line2", |order| address(order, |to| &to.line2)),
    ("delivery_note", |order| address(order, |to| &to.note)),
    ("payment_note", |order| optional(order.payment_note.as_deref())),
    ("carrier", |order| optional(order.carrier.as_deref())),
    ("tracking_number", |order| optional(order.tracking_number.as_deref())),
    ("auction", |order| text(&order.auction)),
    ("combined_with", combined_with),
    ("state", |order| name(order.state)),
    ("commission", commission),
    ("refunded", refunded),
    ("processing_fee", processing_fee),
    ("payout", payout),
    ("payout_status", payout_status),
    ("lot", |order| {
        Cell::Text(shown_number(order.lot_label.as_deref(), order.lot_number))
    }),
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

/// A lot's label, or else its number. Empty outside a show.
pub(in crate::orders) fn shown_number(label: Option<&str>, number: Option<u32>) -> String {
    let number = number.map(|number| number.to_string());
    label.map(str::to_owned).or(number).unwrap_or_default()
}

pub(super) fn text(value: &str) -> Cell {
    Cell::Text(value.to_owned())
}

pub(super) fn optional(value: Option<&str>) -> Cell {
    text(value.unwrap_or_default())
}

pub(super) fn amount(order: &OrderDetails, minor_units: u64) -> Cell {
    Cell::Amount(Amount::new(minor_units, &order.currency))
}

pub(super) fn paid(order: &OrderDetails) -> Cell {
    amount(order, order.booked.paid.get())
}

pub(super) fn refunded(order: &OrderDetails) -> Cell {
    amount(order, order.booked.refunded.get())
}

pub(super) fn commission(order: &OrderDetails) -> Cell {
    amount(order, order.booked.commission.get())
}

pub(super) fn net_tax(order: &OrderDetails) -> Cell {
    amount(order, order.booked.net_tax.get())
}

pub(super) fn processing_fee(order: &OrderDetails) -> Cell {
    amount(order, order.progress.processing_fee.unwrap_or(0))
}

pub(super) fn payout(order: &OrderDetails) -> Cell {
    amount(order, order.payout.as_ref().map_or(0, |payout| payout.amount))
}

pub(super) fn tax(order: &OrderDetails) -> Cell {
    amount(order, order.tax.as_ref().map_or(0, |tax| tax.amount))
}

pub(super) fn commission_tax(order: &OrderDetails) -> Cell {
    amount(order, order.booked.commission_tax.get())
}

pub(super) fn payout_status(order: &OrderDetails) -> Cell {
    name(order.payout.as_ref().map(|payout| payout.status))
}

fn address(order: &OrderDetails, field: fn(&ShippingAddress) -> &str) -> Cell {
    optional(order.address.as_ref().map(field))
}

/// The name that an enum value has in the API.
pub(super) fn name(value: impl serde::Serialize) -> Cell {
    optional(serde_json::to_value(value).unwrap_or_default().as_str())
}

pub(super) fn buyer(order: &OrderDetails) -> Cell {
    text(&order.buyer.name)
}

fn combined_with(order: &OrderDetails) -> Cell {
    let others = order.combined.iter().filter(|other| **other != order.auction);
    Cell::Text(others.map(String::as_str).collect::<Vec<_>>().join(" "))
}
