//! What follows a sale: an order's message thread, its disputes and its rating. See `docs/api/after-sale.md`.
//!
//! Everything is in the seller's partition, so it commits together with the order. Jobs maintain two indexes elsewhere:
//! the staff's queue of disputes, and each user's list of unread threads.
//!
//! ```text
//!   thread     the records of a thread, and its rules       messages   sending and reading
//!   unread     unread threads, and push notifications       privacy    erasure, retention and export
//!   disputes   open disputes, and the staff's queue         ratings    ratings and the seller's reputation
//!   summary    all of the above for one order               score      which ratings count
//!   photos     the photos of messages
//!   external_refunds   refunds by the operator's own payment system
//! ```

pub mod disputes;
pub mod external_refunds;
pub mod messages;
pub mod photos;
pub mod privacy;
pub mod ratings;
mod score;
pub mod summary;
pub mod thread;
pub mod unread;

use super::{actions::Access, handover::await_handover, records::sortable};
use auction::AuctionId;
use commerce_core::{
    context::{Context, Operation, Transaction},
    records::RecordKind,
    registry::Registry,
};
use commerce_types::error::{Error, Result};
use order_model::{Event, EventKind, Line, Order};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// How long a list waits for a seller's shard to confirm an index entry.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn register(registry: &mut Registry) {
    disputes::register(registry);
    external_refunds::register(registry);
    messages::register(registry);
    photos::register(registry);
    privacy::register(registry);
    ratings::register(registry);
    summary::register(registry);
    thread::register(registry);
    unread::register(registry);
}

/// What a link to a lot's order needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LotLink {
    /// The lot.
    pub auction: AuctionId,
    /// The offer's number.
    pub offer: u32,
    /// The lot's title.
    pub title: String,
}

impl From<&Line> for LotLink {
    fn from(line: &Line) -> LotLink {
        LotLink {
            auction: line.auction.clone(),
            offer: line.offer,
            title: line.title.clone(),
        }
    }
}

/// Must run before each write of an order, while the transaction still reads the old one. It compares the two, so it
/// does not depend on which action, migration or chargeback caused the change.
pub(super) async fn before_save(tx: &mut Transaction<'_>, order: &Order, events: &[Event]) -> Result<()> {
    let before = tx.get::<Order>(&sortable(order.id)).await?;
    let old_lines = before.as_ref().map_or(&[][..], |before| &before.lines);
    ratings::count_sales(tx, old_lines, &order.lines).await?;
    // The sales of older releases earn no credit by being migrated.
    if let Some(before) = &before
        && events.iter().all(|event| event.kind != EventKind::Migrated)
    {
        ratings::track_refunds(tx, before, order).await?;
        crate::outcomes::track(tx, before, order)?;
    }
    disputes::track(tx, old_lines, order, events).await?;
    if disputes::is_any_open(old_lines) && !disputes::is_any_open(&order.lines) {
        privacy::erase_if_pending(tx, order.id).await?;
    }
    Ok(())
}

/// Runs an operation that returns `None` before the handover, after that handover if its job has not run yet.
async fn call<T, O>(cx: &Context, access: &Access, operation: &O) -> Result<T>
where
    O: Operation<Output = Option<T>>,
{
    if let Some(output) = cx.call(operation).await? {
        return Ok(output);
    }
    if !await_handover(cx, &access.target.auction).await? {
        return Err(Error::NotSold);
    }
    cx.call(operation).await?.ok_or(Error::NotSold)
}

/// Writes or deletes an index entry whose source, in another partition, was read during this transaction.
///
/// The source is read after this partition's head, and the head is rewritten even if the entry is unchanged. An older
/// read can therefore never commit later, in whatever order the jobs run.
async fn set_index_entry<T: RecordKind>(tx: &mut Transaction<'_>, name: &str, entry: Option<&T>) -> Result<()> {
    tx.force_commit();
    match entry {
        Some(entry) => tx.put(name, entry).await,
        None => tx.delete::<T>(name).await,
    }
}

/// Whether an index entry's source is known to be gone, in which case `update` deletes the entry. No job does that after
/// a restore or a seller's erasure. An unavailable shard hides no entry.
async fn prune<T>(cx: &Context, source: impl Future<Output = Result<Option<T>>>, update: &impl Operation) -> bool {
    let is_gone = matches!(tokio::time::timeout(CONFIRM_TIMEOUT, source).await, Ok(Ok(None)));
    if is_gone && let Err(error) = cx.call(update).await {
        tracing::debug!(%error, "a stale index entry stays until it is listed again");
    }
    is_gone
}
