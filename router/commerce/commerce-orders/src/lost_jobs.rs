//! Finds the jobs that an order or a seller's balance waits for but lacks.
//!
//! A change commits together with its jobs, so not even a restore separates them. But during a restart, releases up to
//! 0.5.0 could run a job against another shard's records. A job that needs an order then failed and was retried, but
//! the payout of a balance found nothing to pay, and was deleted.

use crate::{
    balances::{MAX_CURRENCIES, SellerBook},
    jobs::{
        orders::ExpireOrder,
        payments::{CollectPayments, MakeTransfers, PayCredit, ReleasePayouts},
    },
    store,
};
use auction::{Currency, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::scheduling_write,
    records::{Page, RecordStore},
    registry::Registry,
};
use commerce_types::error::Result;
use marketplace::{outbox::JOB_KIND, record::RecordWrite};
use order_model::{
    Money, Order,
    ledger::{Account, Balances},
    outlook::{Bucket, Outlook},
};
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

/// What decides whether a balance needs its payout job.
#[derive(PartialEq)]
struct PayoutNeed {
    /// Money is payable, in the reserve or requested. The job ends only when none is.
    is_waiting: bool,
    versions: [Option<u64>; 3],
}

impl PayoutNeed {
    async fn read(records: &RecordStore, seller: &Id, currency: Currency) -> Result<PayoutNeed> {
        let ledger = records.get::<Balances>(seller, currency.as_str()).await?;
        let outlook = records.get::<Outlook>(seller, currency.as_str()).await?;
        let book = records.get::<SellerBook>(seller, currency.as_str()).await?;
        let versions = [
            ledger.as_ref().map(|stored| stored.version),
            outlook.as_ref().map(|stored| stored.version),
            book.as_ref().map(|stored| stored.version),
        ];
        let balance = Money::from_balance(ledger.map_or(0, |stored| stored.value.of(Account::Debt)));
        let withheld = outlook.map_or(Money::ZERO, |stored| stored.value.of(Bucket::Withheld));
        let is_waiting = balance > withheld || book.is_some_and(|stored| stored.value.has_request());
        Ok(PayoutNeed { is_waiting, versions })
    }
}

/// The record names of a seller's missing payout jobs. [`release_payouts`](crate::provider::release_payouts) schedules
/// them again.
#[erased::boxed]
pub async fn find_payouts(cx: &Context, seller: &Id) -> Result<Vec<String>> {
    let mut missing = Vec::new();
    if !cx.pays_balances() {
        return Ok(missing);
    }
    let ledgers = cx.records.list::<Balances>(seller, Page::first(MAX_CURRENCIES)).await?;
    for currency in ledgers.iter().filter_map(|ledger| Currency::parse(&ledger.name)) {
        let job = scheduling_write(&PayCredit { currency }, 0)?;
        let need = PayoutNeed::read(&cx.records, seller, currency).await?;
        if !need.is_waiting || cx.records.get_raw(JOB_KIND, seller, &job.name).await?.is_some() {
            continue;
        }
        // The job may have paid the balance and ended between the reads.
        if PayoutNeed::read(&cx.records, seller, currency).await? == need {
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
