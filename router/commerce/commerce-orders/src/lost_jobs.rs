//! Finds the jobs that an order waits for but lacks, and schedules them again.
//!
//! An order commits together with its jobs, so not even a restore separates them. But releases up to 0.5.0 could delete
//! a due job during a restart.

use crate::{
    jobs::{
        orders::ExpireOrder,
        payments::{CollectPayments, MakeTransfers, ReleasePayouts},
    },
    store,
};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::scheduling_write,
    records::RecordStore,
    registry::Registry,
};
use commerce_types::error::Result;
use marketplace::{outbox::JOB_KIND, record::RecordWrite};
use order_model::Order;
use serde::{Deserialize, Serialize};

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<RescheduleJobs>();
}

/// The writes that schedule the jobs without which the order would miss a deadline, a charge or a transfer.
fn required_jobs(order: &Order, now_ms: u64) -> Result<Vec<RecordWrite>> {
    let mut writes = Vec::new();
    if let Some(due_ms) = order.next_deadline_ms() {
        writes.push(scheduling_write(&ExpireOrder { order: order.id }, due_ms)?);
    }
    if let Some(due_ms) = order.next_payout_ms() {
        let job = ReleasePayouts {
            seller: order.seller.clone(),
            order: order.id,
        };
        writes.push(scheduling_write(&job, due_ms)?);
    }
    if !order.pending_authorizations().is_empty() {
        writes.push(scheduling_write(&CollectPayments { order: order.id }, now_ms)?);
    }
    // This job also funds a refund that has waited for the seller's money until its deadline.
    if !order.ready_transfers().is_empty() || order.next_advance_ms().is_some() {
        writes.push(scheduling_write(&MakeTransfers { order: order.id }, now_ms)?);
    }
    Ok(writes)
}

/// The record names of the missing jobs. If the order has changed since it was read, it may no longer need them.
#[erased::boxed]
pub async fn find(records: &RecordStore, order: &Order) -> Result<Vec<String>> {
    let mut missing = Vec::new();
    for job in required_jobs(order, 0)? {
        if records.get_raw(JOB_KIND, &order.seller, &job.name).await?.is_none() {
            missing.push(job.name);
        }
    }
    Ok(missing)
}

/// Schedules every job that the order needs now. That replaces those that exist, which only restarts their backoff.
#[erased::boxed]
pub async fn reschedule(cx: &Context, seller: Id, order: u64) -> Result<()> {
    cx.call(&RescheduleJobs { seller, order }).await
}

#[derive(Serialize, Deserialize)]
struct RescheduleJobs {
    seller: Id,
    order: u64,
}

#[erased::boxed]
impl Operation for RescheduleJobs {
    const NAME: &'static str = "order.reschedule_jobs";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let order = store::load(tx, self.order).await?;
        for job in required_jobs(&order, tx.now_ms())? {
            tx.buffer(JOB_KIND, &job.name, None, job.change);
        }
        Ok(())
    }
}
