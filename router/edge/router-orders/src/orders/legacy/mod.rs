//! Orders below cluster version 6, where nodes of releases 0.1.0 and 0.2.0 may run beside this one and a rollback must
//! remain possible. It keeps those releases' rules and stored formats, and has none of the guarantees for orders.
//!
//! [`settlement`] and [`sweep_addresses`] keep running after the upgrade, for what was pending then.

mod actions;
mod checkout;
pub mod fulfillment;
pub(super) mod lists;
mod lots;
pub mod service;
pub mod settlement;
mod shipment;
pub mod webhooks;

use commerce::{Context, orders::migration::privacy::erase_expired};
use std::{sync::Weak, time::Duration};

/// Erases expired checkouts until the edge is dropped.
#[erased::boxed]
pub async fn sweep_addresses(commerce: Weak<Context>, interval: Duration) {
    loop {
        tokio::time::sleep(interval).await;
        let Some(commerce) = commerce.upgrade() else { return };
        erase_expired(&commerce).await;
    }
}
