//! The erasure, retention and export of messages and of the comments of ratings.
//!
//! Either party's text can quote the other, so a thread is always erased whole. An open dispute postpones that, because
//! the thread is its evidence. A seller cannot erase their account during a dispute.

use super::{
    messages,
    photos::Photo,
    thread::{Message, Thread},
};
use crate::{
    guests::party_ids,
    lists,
    records::sortable,
    related::{
        disputes,
        ratings::{self, Rating},
        thread_erasure::erase_thread,
    },
    store,
};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::{Erasure, Export, Page, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::error::Result;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Threads that one transaction erases.
const ERASURE_BATCH: usize = 10;
/// The longest wait of the retention job, after which it notices a shorter `orders.address_days`.
const RETENTION_RECHECK_MS: u64 = 86_400_000;
const EXPORT_PAGE: usize = 100;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<RetainedThread>().job::<ExpireThreads>();
    registry.operation::<EraseExpiredThreads>().operation::<EraseBuyer>();
    registry.operation::<ExportOrder>();
}

/// Named by a time and an order's id, so that one job per seller finds the next thread to expire. A new message does
/// not move the entry. The job does, when it finds that the thread has been active since.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct RetainedThread {
    order: u64,
    since_ms: u64,
}

impl RecordKind for RetainedThread {
    const KIND: &'static str = "retained_thread";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the messages");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::Until("`orders.address_days` after the thread's last message");
}

async fn retain(tx: &mut Transaction<'_>, order: u64, since_ms: u64) -> Result<()> {
    let name = format!("{}.{order}", sortable(since_ms));
    tx.put(&name, &RetainedThread { order, since_ms }).await
}

/// Subjects a new thread to the retention period.
pub(super) async fn start_retention(tx: &mut Transaction<'_>, order: u64) -> Result<()> {
    retain(tx, order, tx.now_ms()).await?;
    tx.schedule(&ExpireThreads {})
}

async fn is_disputed(tx: &mut Transaction<'_>, order: u64) -> Result<bool> {
    Ok(disputes::is_any_open(&store::load(tx, order).await?.lines))
}

/// Erases a seller's threads as their retention periods end.
#[derive(Serialize, Deserialize)]
struct ExpireThreads {}

impl Job for ExpireThreads {
    const TYPE: &'static str = "thread.expire_personal_data";

    fn queue(&self) -> String {
        "erasure".into()
    }
}

#[erased::boxed]
impl RunJob for ExpireThreads {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let next_ms = cx.call(&EraseExpiredThreads(attempt.partition.clone())).await?;
        Ok(next_ms.map_or(JobOutcome::Done, JobOutcome::RunAt))
    }
}

/// Erases some of a seller's expired threads, and returns when to run again.
#[derive(Serialize, Deserialize)]
struct EraseExpiredThreads(Id);

#[erased::boxed]
impl Operation for EraseExpiredThreads {
    const NAME: &'static str = "thread.erase_expired";
    type Output = Option<u64>;

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<u64>> {
        let (now_ms, period_ms) = (tx.now_ms(), tx.context().options.address_retention_ms);
        let expiry_ms = |since_ms: u64| since_ms.saturating_add(period_ms);
        let oldest = tx.list::<RetainedThread>(Page::first(ERASURE_BATCH)).await?;
        for entry in oldest.iter().filter(|entry| expiry_ms(entry.value.since_ms) <= now_ms) {
            let order = entry.value.order;
            tx.delete::<RetainedThread>(&entry.name).await?;
            let Some(thread) = tx.get::<Thread>(&sortable(order)).await? else {
                continue;
            };
            if expiry_ms(thread.last_ms) > now_ms {
                retain(tx, order, thread.last_ms).await?;
            } else if is_disputed(tx, order).await? {
                let since_ms = (now_ms + RETENTION_RECHECK_MS).saturating_sub(period_ms);
                retain(tx, order, since_ms).await?;
            } else {
                erase_thread(tx, order, &thread).await?;
            }
        }
        // After a batch this is now, so the next run finds the new oldest entry.
        let next_ms = oldest.first().map(|entry| expiry_ms(entry.value.since_ms));
        Ok(next_ms.map(|next_ms| next_ms.clamp(now_ms, now_ms + RETENTION_RECHECK_MS)))
    }
}

/// Erases an order's thread and the comment of its rating, because the buyer has erased their account.
pub(crate) async fn erase_buyer(cx: &Context, seller: &Id, order: u64) -> Result<()> {
    let seller = seller.clone();
    cx.call(&EraseBuyer { seller, order }).await
}

#[derive(Serialize, Deserialize)]
struct EraseBuyer {
    seller: Id,
    order: u64,
}

#[erased::boxed]
impl Operation for EraseBuyer {
    const NAME: &'static str = "thread.erase_buyer";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        ratings::erase_comment(tx, self.order).await?;
        let Some(mut thread) = tx.get::<Thread>(&sortable(self.order)).await? else {
            return Ok(());
        };
        if !is_disputed(tx, self.order).await? {
            return erase_thread(tx, self.order, &thread).await;
        }
        thread.is_erasure_pending = true;
        tx.put(&sortable(self.order), &thread).await
    }
}

/// Reads what an account's export includes of one order. Only [`orders_to_export`] creates one.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ExportOrder {
    seller: Id,
    order: u64,
    is_purchase: bool,
}

impl ExportOrder {
    /// Reads a photo of one of the order's messages. All of them together would not fit in one response.
    #[erased::boxed]
    pub async fn photo(&self, cx: &Context, number: usize) -> Result<Option<Photo>> {
        let stored = cx
            .records
            .get::<Photo>(&self.seller, &Photo::name(self.order, number))
            .await?;
        Ok(stored.map(|stored| stored.value))
    }
}

/// An order's part of an account's export.
#[derive(Serialize, Deserialize)]
pub struct ExportedOrder {
    /// The whole thread, oldest first.
    pub messages: Vec<Message>,
    /// The rating, if the user gave it.
    pub rating: Option<Rating>,
}

#[erased::boxed]
impl Operation for ExportOrder {
    const NAME: &'static str = "thread.export";
    const IS_READ_ONLY: bool = true;
    type Output = ExportedOrder;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<ExportedOrder> {
        let mut messages = messages::read_page(tx, self.order, u32::MAX, u32::MAX).await?;
        messages.reverse();
        let rating = ratings::read(tx, self.order).await?.published;
        Ok(ExportedOrder {
            messages,
            rating: rating.filter(|_| self.is_purchase),
        })
    }
}

/// A user's purchases, and their sales that have a thread.
#[erased::boxed]
pub async fn orders_to_export(cx: &Context, user: &Id) -> Result<BTreeSet<ExportOrder>> {
    let (mut orders, mut before) = (BTreeSet::new(), None::<String>);
    loop {
        let lines = lists::purchases(cx, user, before.as_deref(), EXPORT_PAGE).await?;
        orders.extend(lines.iter().map(|line| ExportOrder {
            seller: line.order.seller.clone(),
            order: line.order.id,
            is_purchase: true,
        }));
        let Some(last) = lines.get(EXPORT_PAGE - 1) else { break };
        before = Some(last.cursor.clone());
    }
    for seller in party_ids(cx, user).await? {
        let threads = cx
            .records
            .list::<RetainedThread>(&seller, Page::first(usize::MAX))
            .await?;
        orders.extend(threads.into_iter().map(|thread| ExportOrder {
            seller: thread.partition,
            order: thread.value.order,
            is_purchase: false,
        }));
    }
    Ok(orders)
}
