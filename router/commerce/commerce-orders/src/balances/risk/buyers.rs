//! A buyer's exposure, which spans sellers. A charge is admitted in the buyer's partition before it is prepared.

use super::{
    claims::{CountedClaim, count, risk_terms},
    jobs::SyncBuyerClaim,
};
use crate::records::sortable;
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{JobAttempt, JobOutcome, RunJob},
    registry::Registry,
};
use commerce_types::error::Result;
use order_model::{Order, Party, PaymentIndex, exposure::Claim};
use serde::{Deserialize, Serialize};

/// How often the claim of an unfinished order is compared with it. A restore of the seller's shard can lose the order.
const RECHECK_MS: u64 = 7 * 86_400_000;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<CountForBuyer>().job::<SyncBuyerClaim>();
}

/// Reserves room for a pending charge within its buyer's limit. Returns `false` if there is none. Idempotent.
pub(crate) async fn admit_for_buyer(cx: &Context, order: &Order, payment: PaymentIndex) -> Result<bool> {
    if cx.balance_policy().is_none() || !order.has_limits() {
        return Ok(true);
    }
    let operation = CountForBuyer {
        sync: SyncBuyerClaim::of(order),
        admit: Some(payment),
    };
    cx.call(&operation).await
}

impl SyncBuyerClaim {
    /// Does the job's work in a transaction of the buyer.
    pub(crate) async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let sync = self.clone();
        CountForBuyer { sync, admit: None }.apply(tx).await.map(drop)
    }

    pub(crate) async fn call(&self, cx: &Context) -> Result<()> {
        let sync = self.clone();
        cx.call(&CountForBuyer { sync, admit: None }).await.map(drop)
    }
}

#[erased::boxed]
impl RunJob for SyncBuyerClaim {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        self.call(cx).await.map(|()| JobOutcome::Done)
    }
}

#[derive(Serialize, Deserialize)]
struct CountForBuyer {
    sync: SyncBuyerClaim,
    /// A pending charge to add, if it fits.
    admit: Option<PaymentIndex>,
}

impl CountForBuyer {
    /// `None` if a restore has lost the order, or given its id to another.
    async fn read_order(&self, cx: &Context) -> Result<Option<Order>> {
        let key = &self.sync.order;
        let stored = cx.records.get::<Order>(&key.seller, &sortable(key.order)).await?;
        let order = stored.map(|stored| stored.value);
        Ok(order.filter(|found| SyncBuyerClaim::of(found).exposure == self.sync.exposure))
    }

    async fn fits(&self, tx: &mut Transaction<'_>, old: &Claim, new: &Claim) -> Result<bool> {
        let mut book = self.sync.exposure.book(tx).await?;
        let before = book.sums.unsettled(tx.now_ms());
        book.sums.replace(old, new, tx.now_ms());
        let after = self.sync.exposure.exposure_of(tx, &book).await?;
        Ok(after.amount <= after.charge_limit.max(before))
    }
}

#[erased::boxed]
impl Operation for CountForBuyer {
    const NAME: &'static str = "exposure.count_for_buyer";
    /// `false` if the charge does not fit.
    type Output = bool;

    fn partition(&self) -> &Id {
        &self.sync.exposure.user
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<bool> {
        let cx = tx.context();
        let key = &self.sync.exposure;
        let Some(terms) = risk_terms(cx, key.currency) else {
            return Ok(true);
        };
        // The order is read after the buyer's head, which is always rewritten, so an older read cannot commit later.
        tx.force_commit();
        let old = CountedClaim::read(tx, &key.claim_name(&self.sync.order.seller, self.sync.order.order)).await?;
        let mut new = CountedClaim::default();
        if let Some(order) = self.read_order(cx).await? {
            new.admitted = order.pending_authorizations();
            new.admitted
                .retain(|at| old.admitted.contains(at) || self.admit == Some(*at));
            new.claim = order.claim(Party::Buyer, terms, &new.admitted, old.claim.is_settled(tx.now_ms()));
        }
        if self.admit.is_some() && !self.fits(tx, &old.claim, &new.claim).await? {
            return Ok(false);
        }
        if count(tx, key, self.sync.order.clone(), &new).await? {
            key.note_change(tx).await?;
        }
        let is_undelivered = new.claim.settles_ms.is_none() && !new.claim.lasting.is_zero();
        if is_undelivered || !new.admitted.is_empty() || !new.claim.held.is_zero() {
            tx.schedule_at(&self.sync, tx.now_ms() + RECHECK_MS)?;
        } else {
            tx.unschedule(&self.sync);
        }
        Ok(true)
    }
}
