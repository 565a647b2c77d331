//! Buyers' ratings of their orders, and each seller's reputation, which changes in the same commits. `score` decides
//! which ratings count.

use super::{
    LotLink, call,
    score::{self, ScanRatings, Score},
};
use crate::{
    actions::{Access, Caller, OrderRef, OrderView},
    records::sortable,
};
use async_trait::async_trait;
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::{
    BALANCES_VERSION,
    error::{Error, Result},
};
use order_model::{CancelReason, Line, LineState, Order, Role};
use serde::{Deserialize, Serialize};

/// How long a buyer can change a rating, from when they first gave it.
pub const CHANGE_PERIOD_MS: u64 = 30 * 86_400_000;
/// Ratings that a seller's profile shows.
pub(super) const MAX_RECENT: usize = 20;
/// How long after their payment a buyer can rate a lot that has not arrived.
const UNDELIVERED_PERIOD_MS: u64 = 14 * 86_400_000;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<OrderRating>().kind::<Reputation>();
    registry.operation::<RateOrder>().operation::<RemoveRating>();
    registry.operation::<ReadReputation>();
    score::register(registry);
}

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
    is_buyer_erased: bool,
    /// The id under which it counts in the seller's score. Since format 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) rater: Option<Id>,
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

/// A seller's totals. The stored ones cover every rating, and [`read_reputation`] returns those that count.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Reputation {
    /// Lots that are paid and not refunded in full.
    pub sold: u64,
    /// Published ratings.
    pub ratings: u64,
    /// The sum of their stars.
    pub stars: u64,
    /// The orders that were rated last, newest first.
    recent: Vec<u64>,
    /// Only in a read's result: the score lacks some ratings, so these are the stored totals.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    needs_scan: bool,
}

impl RecordKind for Reputation {
    const KIND: &'static str = "reputation";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("served publicly");
    const ERASURE: Erasure = Erasure::Keep("signing in again must not clear a seller's record");
    const RETENTION: Retention = Retention::Permanent;
}

pub(super) async fn reputation(tx: &mut Transaction<'_>) -> Result<Reputation> {
    Ok(tx.get("").await?.unwrap_or_default())
}

pub(super) async fn read(tx: &mut Transaction<'_>, order: u64) -> Result<OrderRating> {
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

/// Takes a rating out of the score, or puts it back, when a refund or a payment changes whether it counts.
pub(super) async fn track_refunds(tx: &mut Transaction<'_>, before: &Order, order: &Order) -> Result<()> {
    if score::is_refunded(before) == score::is_refunded(order) {
        return Ok(());
    }
    let stored = read(tx, order.id).await?;
    if stored.rater.is_some()
        && let Some(mut score) = Score::read(tx).await?
    {
        score::update(tx, &mut score, order, &stored).await?;
    }
    Ok(())
}

/// Writes an order's rating, and corrects the totals for the one that it replaces.
async fn write(tx: &mut Transaction<'_>, order: &Order, new: &mut OrderRating) -> Result<()> {
    if let Some(mut score) = Score::read(tx).await? {
        if new.rater.is_none() {
            new.rater = Some(score::rater_of(tx.context(), order).await?);
        }
        score::update(tx, &mut score, order, new).await?;
    }
    let order = order.id;
    let (old, mut totals) = (read(tx, order).await?, reputation(tx).await?);
    if let Some(old) = &old.published {
        totals.ratings = totals.ratings.saturating_sub(1);
        totals.stars = totals.stars.saturating_sub(old.stars.into());
    }
    match &new.published {
        Some(rating) => {
            totals.ratings += 1;
            totals.stars += u64::from(rating.stars);
            if old.published.is_none() {
                totals.recent.insert(0, order);
                totals.recent.truncate(MAX_RECENT);
            }
        }
        None => totals.recent.retain(|recent| *recent != order),
    }
    tx.put("", &totals).await?;
    tx.put(&sortable(order), new).await
}

/// The stars stay, so that the average does not change.
pub(super) async fn erase_comment(tx: &mut Transaction<'_>, order: u64) -> Result<()> {
    let mut stored = read(tx, order).await?;
    stored.published.iter_mut().for_each(|rating| rating.comment.clear());
    stored.is_buyer_erased = true;
    tx.put(&sortable(order), &stored).await
}

/// Whether the buyer has paid for a line, even if they have got the money back. A sale that a restore has undone does
/// not count.
pub(super) fn was_paid(line: &Line) -> bool {
    let state = line.undisputed_state();
    let is_returned = matches!(state, LineState::RefundDue | LineState::Refunded);
    state.is_paid() || is_returned && line.cancel_reason() != Some(CancelReason::Superseded)
}

/// Whether the buyer has paid for a lot, and the sale has since ended or they have waited long enough.
fn is_undelivered(view: &OrderView, now_ms: u64) -> bool {
    let line = &view.order.lines[view.line];
    let paid_ms = view.order.payment_of(view.line).and_then(|payment| payment.received_ms);
    let is_overdue = now_ms >= paid_ms.unwrap_or(line.created_ms) + UNDELIVERED_PERIOD_MS;
    was_paid(line) && (line.undisputed_state().is_ended() || is_overdue)
}

/// Fails unless the caller can give or change the rating now.
pub(super) fn check_can_rate(
    tx: &Transaction<'_>,
    access: &Access,
    view: &OrderView,
    stored: &OrderRating,
) -> Result<()> {
    if view.actor.role != Role::Buyer || access.party_ids.contains(&access.seller) {
        return Err(Error::Forbidden(
            "only the buyer can rate an order, and nobody their own sale".into(),
        ));
    }
    // A later dispute or refund changes nothing, or the seller could use either to prevent a rating.
    let line = &view.order.lines[view.line];
    let was_delivered = line.delivered_ms.is_some() || line.undisputed_state() == LineState::Delivered;
    // Without the score, an accomplice's praise of an undelivered order would count.
    let (now_ms, has_score) = (tx.now_ms(), tx.context().ports.cluster.version() >= BALANCES_VERSION);
    let is_rateable = was_delivered || has_score && is_undelivered(view, now_ms);
    let why = match &stored.published {
        _ if stored.is_removed => "staff have removed this order's rating",
        _ if stored.is_buyer_erased => "the order belongs to an erased account",
        Some(rating) if now_ms >= rating.rated_ms + CHANGE_PERIOD_MS => "the rating can no longer be changed",
        None if !is_rateable => "an order can be rated once it is delivered or refunded, or 14 days after its payment",
        _ => return Ok(()),
    };
    Err(Error::WrongState(why.into()))
}

/// Gives or changes an order's rating, and returns it with the seller. The caller has validated the comment.
#[erased::boxed]
pub async fn rate(
    cx: &Context,
    target: &OrderRef,
    caller: &Caller,
    stars: u8,
    comment: String,
) -> Result<(Id, Rating)> {
    if !(1..=5).contains(&stars) {
        return Err(Error::invalid("stars", "must be from 1 to 5"));
    }
    let access = Access::new(cx, target, caller).await?;
    let operation = RateOrder { access, stars, comment };
    let rating = call(cx, &operation.access, &operation).await?;
    Ok((operation.access.seller, rating))
}

#[derive(Serialize, Deserialize)]
struct RateOrder {
    access: Access,
    stars: u8,
    comment: String,
}

#[async_trait]
impl Operation for RateOrder {
    const NAME: &'static str = "rating.set";
    type Output = Option<Rating>;

    fn partition(&self) -> &Id {
        &self.access.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<Rating>> {
        let Some(view) = self.access.view(tx).await? else {
            return Ok(None);
        };
        let mut stored = read(tx, view.order.id).await?;
        check_can_rate(tx, &self.access, &view, &stored)?;
        let first = stored.published.take().map(|old| (old.lot, old.rated_ms));
        let (lot, rated_ms) = first.unwrap_or_else(|| ((&view.order.lines[view.line]).into(), tx.now_ms()));
        stored.published = Some(Rating {
            stars: self.stars,
            comment: self.comment.clone(),
            lot,
            rated_ms,
        });
        write(tx, &view.order, &mut stored).await?;
        Ok(stored.published)
    }
}

/// Removes an order's rating for good, and returns the seller. For an operator who is not a party. Idempotent.
#[erased::boxed]
pub async fn remove(cx: &Context, target: &OrderRef, caller: &Caller) -> Result<Id> {
    let operation = RemoveRating(Access::new(cx, target, caller).await?);
    call(cx, &operation.0, &operation).await
}

#[derive(Serialize, Deserialize)]
struct RemoveRating(Access);

#[async_trait]
impl Operation for RemoveRating {
    const NAME: &'static str = "rating.remove";
    type Output = Option<Id>;

    fn partition(&self) -> &Id {
        &self.0.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<Id>> {
        let Some(view) = self.0.view(tx).await? else {
            return Ok(None);
        };
        if view.actor.role != Role::Operator {
            return Err(Error::Forbidden("a party to an order cannot remove its rating".into()));
        }
        let mut stored = read(tx, view.order.id).await?;
        if stored.published.take().is_none() && !stored.is_removed {
            return Err(Error::NotFound("the order has no rating".into()));
        }
        stored.is_removed = true;
        write(tx, &view.order, &mut stored).await?;
        Ok(Some(view.order.seller))
    }
}

/// Reads a seller's totals and latest ratings, newest first. Both are public. The first read at cluster version 7 starts
/// the scan of earlier ratings.
#[erased::boxed]
pub async fn read_reputation(cx: &Context, seller: &Id) -> Result<(Reputation, Vec<Rating>)> {
    let read = ReadReputation(seller.clone());
    let found = cx.call(&read).await?;
    if !found.0.needs_scan {
        return Ok(found);
    }
    if let Err(error) = cx.call(&ScanRatings(seller.clone())).await {
        tracing::debug!(%seller, %error, "cannot scan a seller's ratings; the next read tries again");
        return Ok(found);
    }
    cx.call(&read).await
}

#[derive(Serialize, Deserialize)]
struct ReadReputation(Id);

#[async_trait]
impl Operation for ReadReputation {
    const NAME: &'static str = "rating.read_reputation";
    const IS_READ_ONLY: bool = true;
    type Output = (Reputation, Vec<Rating>);

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<(Reputation, Vec<Rating>)> {
        let (mut totals, mut recent) = (reputation(tx).await?, Vec::new());
        match Score::read(tx).await? {
            Some(score) if score.is_complete => {
                (totals.ratings, totals.stars, totals.recent) = (score.buyers, score.stars, score.recent_orders());
            }
            score => totals.needs_scan = score.is_some(),
        }
        for order in &totals.recent {
            recent.extend(read(tx, *order).await?.published);
        }
        Ok((totals, recent))
    }
}
