//! What follows a sale: an order's message thread, its disputes and its rating. See `docs/api/orders.md`.
//!
//! Everything is in the seller's partition, so it commits together with the order. Jobs maintain two indexes elsewhere:
//! the staff's queue of disputes, and each user's list of unread threads. The records that a commit of the order
//! updates are in `related`.
//!
//! ```text
//!   messages   sending and reading                          photos     the photos of messages
//!   unread     unread threads, and push notifications       privacy    erasure, retention and export
//!   disputes   open disputes, and the staff's queue         ratings    ratings and the seller's reputation
//!   evidence   the response to a chargeback                 evidence_text   its wording
//!   summary    all of the above for one order
//!   external_refunds   refunds by the operator's own payment system
//! ```

pub mod disputes;
pub mod evidence;
mod evidence_text;
pub mod external_refunds;
pub mod messages;
pub mod photos;
pub mod privacy;
pub mod ratings;
pub mod summary;
pub mod unread;

pub use crate::{records::LotLink, related::thread};

use commerce_core::{
    context::{Context, Operation, Transaction},
    records::RecordKind,
    registry::Registry,
};
use commerce_types::error::Result;
use std::time::Duration;

/// How long a list waits for a seller's shard to confirm an index entry.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn register(registry: &mut Registry) {
    disputes::register(registry);
    evidence::register(registry);
    external_refunds::register(registry);
    messages::register(registry);
    photos::register(registry);
    privacy::register(registry);
    ratings::register(registry);
    summary::register(registry);
    unread::register(registry);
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
