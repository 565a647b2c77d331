//! The keys by which staff find an order (`commerce_core::order_keys`).

use crate::{records::list_name, webhook_events::order_number};
use commerce_core::order_keys::key_name;
use order_model::Order;
use std::collections::BTreeSet;

/// The names of the keys that `order` has, for the lines whose keys may differ in `other`.
#[must_use]
pub fn key_names(order: &Order, other: Option<&Order>) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for at in order.line_indexes() {
        let line = &order.lines[at];
        let tracking = order.parcel_of(at).map(|parcel| &parcel.tracking_number);
        if let Some(other) = other
            && other
                .lines
                .get(at.0)
                .is_some_and(|same| same.created_ms == line.created_ms)
            && other.parcel_of(at).map(|parcel| &parcel.tracking_number) == tracking
        {
            continue;
        }
        let line_name = list_name(line);
        names.insert(key_name(&order_number(&line.auction, line.offer), &line_name));
        let tracking = tracking.filter(|number| !number.is_empty());
        names.extend(tracking.map(|number| key_name(number, &line_name)));
    }
    names
}
