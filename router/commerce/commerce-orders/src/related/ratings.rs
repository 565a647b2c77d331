//! The records of an order's rating and of a seller's totals.

use crate::records::{LotLink, sortable};
use auction::Id;
use commerce_core::{
    context::Transaction,
    records::{Erasure, Export, RecordKind, Retention},
};
use commerce_types::error::Result;
use order_model::{CancelReason, Line, LineState};
use serde::{Deserialize, Serialize};

/// Ratings that a seller's profile shows.
pub(crate) const MAX_RECENT: usize = 20;

/// A buyer's opinion of an order. It is public, and does not name the buyer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rating {
    /// From 1 to 5.
    pub stars: u8,
    /// May be empty.
    pub comment: String,
    /// The lot through which it was first given.
    pub lot: LotLink,
    /// When it was first given.
    pub rated_ms: u64,
}

/// Named by an order's id.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct OrderRating {
    /// The rating, unless there is none or staff have removed it.
    pub published: Option<Rating>,
    /// Staff have removed it, and the buyer cannot give another.
    pub is_removed: bool,
    /// The buyer has erased their account. No later erasure would find a new comment, so none can be added.
    pub is_buyer_erased: bool,
    /// The id under which it counts in the seller's score. Since format 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rater: Option<Id>,
    /// The order was too cheap for it to count.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_below_minimum: bool,
}

impl RecordKind for OrderRating {
    const KIND: &'static str = "order_rating";
    const FORMAT: u32 = 2;
    const EXPORT: Export = Export::Section("ratings");
    const ERASURE: Erasure = Erasure::Custom("the buyer's comment; a seller's erasure must not clear their record");
    const RETENTION: Retention = Retention::Permanent;

    fn format(&self) -> u32 {
        if self.rater.is_some() { 2 } else { 1 }
    }
}

/// A seller's totals. The stored ones cover every rating, and `read_reputation` returns those that count.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Reputation {
    /// Lots that are paid and not refunded in full.
    pub sold: u64,
    /// Published ratings.
    pub ratings: u64,
    /// The sum of their stars.
    pub stars: u64,
    /// The orders that were rated last, newest first.
    pub recent: Vec<u64>,
    /// Only in a read's result: the score lacks some ratings, so these are the stored totals.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_scan: bool,
}

impl RecordKind for Reputation {
    const KIND: &'static str = "reputation";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("served publicly");
    const ERASURE: Erasure = Erasure::Keep("signing in again must not clear a seller's record");
    const RETENTION: Retention = Retention::Permanent;
}

/// The stored totals of the transaction's seller.
pub(crate) async fn reputation(tx: &mut Transaction<'_>) -> Result<Reputation> {
    Ok(tx.get("").await?.unwrap_or_default())
}

/// An order's record, which is empty if it has never been rated.
pub(crate) async fn read(tx: &mut Transaction<'_>, order: u64) -> Result<OrderRating> {
    Ok(tx.get(&sortable(order)).await?.unwrap_or_default())
}

/// Keeps the sold count equal to the number of paid lots, as an order's lines change.
pub(super) async fn count_sales(tx: &mut Transaction<'_>, before: &[Line], after: &[Line]) -> Result<()> {
    let sold = |lines: &[Line]| lines.iter().filter(|line| line.undisputed_state().is_paid()).count() as u64;
    if sold(before) == sold(after) {
        return Ok(());
    }
    let mut totals = reputation(tx).await?;
    totals.sold = (totals.sold + sold(after)).saturating_sub(sold(before));
    tx.put("", &totals).await
}

/// The stars stay, so that the average does not change.
pub(crate) async fn erase_comment(tx: &mut Transaction<'_>, order: u64) -> Result<()> {
    let mut stored = read(tx, order).await?;
    stored.published.iter_mut().for_each(|rating| rating.comment.clear());
    stored.is_buyer_erased = true;
    tx.put(&sortable(order), &stored).await
}

/// Whether the buyer has paid for a line, even if they have got the money back. A sale that a restore has undone does
/// not count.
pub(crate) fn was_paid(line: &Line) -> bool {
    let state = line.undisputed_state();
    let is_returned = matches!(state, LineState::RefundDue | LineState::Refunded);
    state.is_paid() || is_returned && line.cancel_reason() != Some(CancelReason::Superseded)
}
