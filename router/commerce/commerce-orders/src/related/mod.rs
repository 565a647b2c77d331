//! The records beside an order that its commit must keep consistent with it. Nothing here writes an order: the requests
//! and jobs that do are in `aftersale` and `provider`.
//!
//! ```text
//!   thread         a message thread and its rules     thread_erasure   deletes one
//!   unread         the job that lists it as unread    disputes         one record per disputed lot
//!   ratings        ratings and a seller's totals      score            which ratings count
//!   lost_charges   charges that a restore has discarded
//!   keys           the order numbers and tracking numbers that staff search
//!   evidence       a seller's statement about a chargeback, and when it is submitted
//! ```

pub(crate) mod disputes;
pub(crate) mod evidence;
pub(crate) mod keys;
pub(crate) mod lost_charges;
pub(crate) mod ratings;
pub(crate) mod score;
pub mod thread;
pub(crate) mod thread_erasure;
pub(crate) mod unread;

use crate::records::sortable;
use commerce_core::{context::Transaction, order_keys, registry::Registry};
use commerce_types::error::Result;
use order_model::{Event, EventKind, Order};

pub(super) fn register(registry: &mut Registry) {
    score::register(registry);
    thread::register(registry);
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
        score::track_refunds(tx, before, order).await?;
        crate::outcomes::track(tx, before, order)?;
        crate::outcomes::chargebacks::track(tx, before, order).await?;
        score::track_cards(tx, before, order).await?;
        commerce_identity::selling::count_paid(tx, order.currency, newly_paid_totals(before, order)).await?;
    }
    let old_keys = before.as_ref().map(|before| keys::key_names(before, Some(order)));
    let new_keys = keys::key_names(order, before.as_ref());
    order_keys::replace(tx, order.id, &old_keys.unwrap_or_default(), &new_keys)?;
    evidence::track(tx, before.as_ref(), order).await?;
    disputes::track(tx, old_lines, order, events).await?;
    if disputes::is_any_open(old_lines) && !disputes::is_any_open(&order.lines) {
        thread_erasure::erase_if_pending(tx, order.id).await?;
    }
    Ok(())
}

fn newly_paid_totals(before: &Order, after: &Order) -> Vec<u64> {
    let lines = before.lines.iter().zip(after.lines.iter());
    let paid = lines.filter(|(old, new)| !ratings::was_paid(old) && new.undisputed_state().is_paid());
    paid.map(|(_, line)| line.total().get()).collect()
}
