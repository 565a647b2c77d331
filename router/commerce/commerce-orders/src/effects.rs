//! The handlers of `jobs::orders`. Each job reads the current state, so running it twice is harmless.

pub use crate::jobs::orders::{ErasePurchases, IndexPurchase};

use super::{
    jobs::orders::{ExpireOrder, ExpirePersonalData},
    operations::ApplyAsSystem,
    provider,
    records::{LineRef, RetainedOrder},
    store,
};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{JobAttempt, JobOutcome, RunJob},
    records::Page,
    registry::Registry,
    seller_status::SellerStatus,
};
use commerce_types::error::Result;
use order_model::Action;
use serde::{Deserialize, Serialize};

/// Orders whose personal data one transaction erases.
const ERASURE_BATCH: usize = 50;

pub(super) fn register(registry: &mut Registry) {
    registry
        .operation::<ErasePersonalDataBatch>()
        .operation::<IndexPurchase>();
    registry.job::<ExpireOrder>().job::<ExpirePersonalData>();
    registry.job::<IndexPurchase>();
}

#[erased::boxed]
impl RunJob for ExpireOrder {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        if let Some(resumed_ms) = cx.resumed_after_restore_ms(attempt.partition).await? {
            // The restore may have lost a payment, and nobody could pay while the shard was down or paused.
            let grace_end_ms = resumed_ms + cx.options.payment_period_ms;
            if cx.now_ms() < grace_end_ms {
                return Ok(JobOutcome::RunAt(grace_end_ms));
            }
            if cx.ports.payments.charges().is_some() {
                provider::scanned_epoch(cx, attempt.partition).await?;
            }
        }
        let (seller, order, action) = (attempt.partition.clone(), self.order, Action::Expire);
        let order = cx.call(&ApplyAsSystem { seller, order, action }).await?;
        Ok(order.next_deadline_ms().map_or(JobOutcome::Done, JobOutcome::RunAt))
    }
}

#[erased::boxed]
impl RunJob for ExpirePersonalData {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let seller = attempt.partition.clone();
        cx.call(&ErasePersonalDataBatch { seller }).await?;
        Ok(JobOutcome::Done)
    }
}

/// Erases the data of some expired orders, and schedules the job again if any order is left.
#[derive(Serialize, Deserialize)]
struct ErasePersonalDataBatch {
    seller: Id,
}

#[erased::boxed]
impl Operation for ErasePersonalDataBatch {
    const NAME: &'static str = "order.erase_expired";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let cutoff_ms = tx.now_ms().saturating_sub(tx.context().options.address_retention_ms);
        let oldest = tx.list::<RetainedOrder>(Page::first(ERASURE_BATCH + 1)).await?;
        for (position, retained) in oldest.into_iter().enumerate() {
            let RetainedOrder { order, since_ms } = retained.value;
            if since_ms > cutoff_ms || position == ERASURE_BATCH {
                let due_ms = ExpirePersonalData::next_run_ms(tx.context(), since_ms);
                return tx.schedule_at(&ExpirePersonalData {}, due_ms);
            }
            let erase = Action::ErasePersonalData { is_deferrable: false };
            store::apply_as_system(tx, LineRef::first_of(order), erase).await?;
        }
        Ok(())
    }
}

#[erased::boxed]
impl RunJob for IndexPurchase {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        cx.call(self).await.map(|()| JobOutcome::Done)
    }
}

#[erased::boxed]
impl Operation for IndexPurchase {
    const NAME: &'static str = "order.index_purchase";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.buyer
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let status = SellerStatus::read(tx).await?;
        let is_covered = status
            .erased_ms
            .is_some_and(|erased_ms| self.purchase.added_ms <= erased_ms);
        let cx = tx.context();
        if is_covered || status.has_left(cx, &self.buyer).await? {
            // The account's erasure has overtaken this job.
            tx.schedule(&ErasePurchases {})?;
        }
        if let Some(activity) = &self.activity {
            Box::pin(crate::activities::parcels::add_line(tx, activity)).await?;
            crate::outcomes::total_limit::add_win(tx, activity).await?;
        }
        tx.put(&self.name, &self.purchase).await
    }
}
