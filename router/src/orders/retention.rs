//! Erases a checkout's address and other personal data once `address_retention_ms` has passed.
//!
//! Guests have no account to erase, so this is what bounds the life of their data. Each node sweeps the address index
//! of the shards that it leads.

use super::{privacy::AddressPointer, service::OrderService};
use crate::{
    fulfillment::Fulfillment,
    http::problem::Problem,
    record_store::{RecordStore, Stored, Write},
    util::time::wall_ms,
};
use auction::Id;
use std::{sync::Weak, time::Duration};
use tokio::time;

/// Sweeps until the edge is dropped.
pub(crate) async fn run(orders: Weak<OrderService>, interval: Duration) {
    loop {
        time::sleep(interval).await;
        let Some(orders) = orders.upgrade() else { return };
        let cutoff_ms = wall_ms().saturating_sub(orders.options.address_retention_ms);
        let mut expired = orders.records.led::<AddressPointer>();
        expired.retain(|pointer| pointer.value.checkout_ms < cutoff_ms);
        for pointer in &expired {
            if let Err(problem) = erase(&orders.records, pointer, cutoff_ms).await {
                let order = &pointer.name;
                tracing::warn!(%order, code = problem.code, "failed to erase an expired address; will retry");
            }
        }
    }
}

/// Both writes are conditional, so a concurrent checkout keeps its address and its index entry.
async fn erase(records: &RecordStore, pointer: &Stored<AddressPointer>, cutoff_ms: u64) -> Result<(), Problem> {
    if let Some(seller) = Id::parse(&pointer.value.seller)
        && let Some(stored) = records.get::<Fulfillment>(&seller, &pointer.name).await?
    {
        let is_renewed = stored.value.checkout_ms.is_some_and(|at_ms| at_ms >= cutoff_ms);
        let redact = Write::put(&pointer.name, &stored.value.redacted()).if_version(stored.version);
        if is_renewed || !records.commit(&seller, vec![redact]).await? {
            return Ok(());
        }
    }
    let delete = Write::delete::<AddressPointer>(&pointer.name).if_version(pointer.version);
    records.commit(&pointer.partition, vec![delete]).await.map(drop)
}
