//! The erasure of a buyer's purchases. Each job reads the current state, so running it twice is harmless.

use crate::{
    aftersale,
    jobs::orders::ErasePurchases,
    old_data,
    operations::{ApplyAsSystem, LoadOrder},
    records::{LineRef, Purchase},
    sellers,
};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::{Page, Stored},
    registry::Registry,
    seller_status::SellerStatus,
};
use commerce_types::{
    error::{Error, Result},
    ids::is_registered,
};
use futures_util::future::try_join_all;
use marketplace::account::AccountOp;
use order_model::Action;
use serde::{Deserialize, Serialize};

/// Purchases that are erased concurrently.
const ERASURE_BATCH: usize = 50;
/// Longer than any request takes to commit or time out.
const IN_FLIGHT_MAX_MS: u64 = 60_000;

pub(super) fn register(registry: &mut Registry) {
    registry.job::<ErasePurchases>();
    registry.operation::<RepeatOrderErasure>().job::<RepeatOrderErasure>();
}

/// Erases a buyer's personal data from their checkouts and orders, and cancels the unpaid ones.
#[erased::boxed]
pub async fn erase_purchases(cx: &Context, buyer: &Id) -> Result<()> {
    old_data::hook(cx)?.erase_checkouts(cx, buyer).await?;
    let status = cx.records.get::<SellerStatus>(buyer, "").await?;
    let status = status.map(|status| status.value).unwrap_or_default();
    let Some(erased_ms) = status.erased_ms else {
        return Ok(());
    };
    let mut after = None::<String>;
    loop {
        let page = Page {
            after: after.as_deref(),
            ..Page::first(ERASURE_BATCH)
        };
        let entries = cx.records.list::<Purchase>(buyer, page).await?;
        let covered = entries.iter().filter(|entry| entry.value.added_ms <= erased_ms);
        let erasures: Vec<_> = covered.map(|entry| erase_purchase(cx, entry)).collect();
        try_join_all(erasures).await?;
        // The account is read after the entries, so none of them is a purchase of a buyer who has returned.
        let later: Vec<_> = entries
            .iter()
            .filter(|entry| entry.value.added_ms > erased_ms)
            .collect();
        if !later.is_empty() && status.has_left(cx, buyer).await? {
            for entry in later {
                cancel_unpaid(cx, entry).await?;
            }
        }
        if entries.len() < ERASURE_BATCH {
            return Ok(());
        }
        after = entries.last().map(|entry| entry.name.clone());
    }
}

async fn erase_purchase(cx: &Context, entry: &Stored<Purchase>) -> Result<()> {
    let erasure = RepeatOrderErasure {
        seller: entry.value.seller.clone(),
        buyer: entry.partition.clone(),
        at: entry.value.at,
    };
    if erasure.erase(cx).await? {
        cx.call(&erasure).await?;
    }
    cancel_unpaid(cx, entry).await?;
    cx.records.delete_unchanged(entry).await.map(drop)
}

async fn cancel_unpaid(cx: &Context, entry: &Stored<Purchase>) -> Result<()> {
    let at = entry.value.at;
    let load = LoadOrder {
        seller: entry.value.seller.clone(),
        order: at.order,
    };
    let order = match cx.call(&load).await {
        Err(Error::NotFound(_)) => return Ok(()),
        found => found?,
    };
    // A restore may have given the id to another buyer's order.
    if order
        .lines
        .get(at.line.0)
        .is_some_and(|line| line.buyer == entry.partition)
    {
        sellers::cancel_for_erased_buyer(cx, order).await?;
    }
    Ok(())
}

#[erased::boxed]
impl RunJob for ErasePurchases {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let erased = erase_purchases(cx, attempt.partition).await;
        erased.map(|()| JobOutcome::Done)
    }
}

/// Erases an order again, because a checkout, a message or a rating that was in flight may have committed since. The
/// operation schedules the job.
#[derive(Serialize, Deserialize)]
struct RepeatOrderErasure {
    seller: Id,
    buyer: Id,
    at: LineRef,
}

impl RepeatOrderErasure {
    /// Returns whether the order is the buyer's. A restore may have lost it, and given its id to another buyer's.
    async fn erase(&self, cx: &Context) -> Result<bool> {
        let (seller, LineRef { order, line }) = (self.seller.clone(), self.at);
        let load = LoadOrder { seller, order };
        let is_own = match cx.call(&load).await {
            Err(Error::NotFound(_)) => false,
            found => found?.lines.get(line.0).is_some_and(|line| line.buyer == self.buyer),
        };
        if is_own {
            aftersale::privacy::erase_buyer(cx, &load.seller, order).await?;
            let (seller, action) = (load.seller, Action::ErasePersonalData { is_deferrable: true });
            cx.call(&ApplyAsSystem { seller, order, action }).await?;
        }
        Ok(is_own)
    }
}

#[erased::boxed]
impl Operation for RepeatOrderErasure {
    const NAME: &'static str = "order.repeat_erasure";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        tx.schedule_at(self, tx.now_ms() + IN_FLIGHT_MAX_MS)
    }
}

impl Job for RepeatOrderErasure {
    const TYPE: &'static str = "order.repeat_erasure";

    fn queue(&self) -> String {
        "erasure".into()
    }

    fn key(&self) -> String {
        self.at.order.to_string()
    }
}

#[erased::boxed]
impl RunJob for RepeatOrderErasure {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        // A buyer who has signed in again may have entered the data on purpose. A claimed guest cannot return.
        let has_returned = is_registered(&self.buyer) && {
            let account = cx.ports.cluster.account(&self.buyer, AccountOp::Read).await?;
            account.is_ok_and(|account| !account.issuer.is_empty())
        };
        if !has_returned {
            self.erase(cx).await?;
        }
        Ok(JobOutcome::Done)
    }
}
