//! Erases a thread with its messages and photos.

use super::{
    thread::{Message, Photo, Thread},
    unread::SyncUnread,
};
use crate::records::sortable;
use commerce_core::{context::Transaction, records::RecordKind};
use commerce_types::error::Result;
use marketplace::record::Change;

/// Deletes a thread with its messages and photos.
pub(crate) async fn erase_thread(tx: &mut Transaction<'_>, order: u64, thread: &Thread) -> Result<()> {
    for number in 1..=thread.count {
        tx.buffer(Message::KIND, &Message::name(order, number), None, Change::Delete);
    }
    for number in 1..=thread.photos.len() {
        tx.buffer(Photo::KIND, &Photo::name(order, number), None, Change::Delete);
    }
    for (role, participant) in thread.participants() {
        if !participant.unread.is_empty() {
            tx.schedule(&SyncUnread::new(order, role, participant))?;
        }
    }
    tx.delete::<Thread>(&sortable(order)).await
}

/// Carries out an erasure that a dispute has postponed.
pub(super) async fn erase_if_pending(tx: &mut Transaction<'_>, order: u64) -> Result<()> {
    match tx.get::<Thread>(&sortable(order)).await? {
        Some(thread) if thread.is_erasure_pending => erase_thread(tx, order, &thread).await,
        _ => Ok(()),
    }
}
