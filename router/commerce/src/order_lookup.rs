//! Finds orders by their exact keys.

use commerce_core::{context::Context, order_keys};
use commerce_orders::{
    lists::ListedLine,
    records::{list_name, sortable},
};
use commerce_types::error::Result;
use order_model::Order;
use std::sync::Arc;

pub use commerce_core::order_keys::is_complete;

/// Up to 100 lines with this order number or tracking number, newest first. Does no authorization.
#[erased::boxed]
pub async fn find(cx: &Context, number: &str) -> Result<Vec<ListedLine>> {
    let mut lines: Vec<ListedLine> = Vec::new();
    for (cursor, key) in order_keys::find(cx, number).await? {
        let known = lines
            .iter()
            .find(|row| row.order.id == key.order && row.order.seller == key.seller);
        let mut order = known.map(|row| row.order.clone());
        if order.is_none() {
            let stored = cx.records.get::<Order>(&key.seller, &sortable(key.order)).await?;
            order = stored.map(|stored| Arc::new(stored.value));
        }
        let Some(order) = order else { continue };
        let line = order.line_indexes().find(|at| list_name(&order.lines[*at]) == cursor);
        lines.extend(line.map(|line| ListedLine { cursor, order, line }));
    }
    Ok(lines)
}
