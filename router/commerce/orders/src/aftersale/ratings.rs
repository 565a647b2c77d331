//! Buyers' ratings of their orders, and each seller's reputation, which changes in the same commits.

use super::{LotLink, call};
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
use commerce_types::error::{Error, Result};
use order_model::{Line, LineState, Role};
use serde::{Deserialize, Serialize};

/// How long a buyer can change a rating, from when they first gave it.
pub const CHANGE_PERIOD_MS: u64 = 30 * 86_400_000;
/// Ratings that a seller's profile shows.
const MAX_RECENT: usize = 20;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<OrderRating>().kind::<Reputation>();
    registry.operation::<RateOrder>().operation::<RemoveRating>();
    registry.operation::<ReadReputation>();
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
}

impl RecordKind for OrderRating {
    const KIND: &'static str = "order_rating";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Section("ratings");
    const ERASURE: Erasure = Erasure::Custom("the buyer's comment; a seller's erasure must not clear their record");
    const RETENTION: Retention = Retention::Permanent;
}

/// A seller's totals.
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
}

impl RecordKind for Reputation {
    const KIND: &'static str = "reputation";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("served publicly");
    const ERASURE: Erasure = Erasure::Keep("signing in again must not clear a seller's record");
    const RETENTION: Retention = Retention::Permanent;
}

async fn reputation(tx: &mut Transaction<'_>) -> Result<Reputation> {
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

/// Writes an order's rating, and corrects the totals for the one that it replaces.
async fn write(tx: &mut Transaction<'_>, order: u64, new: &OrderRating) -> Result<()> {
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

/// Fails unless the caller can give or change the rating now.
pub(super) fn check_can_rate(access: &Access, view: &OrderView, stored: &OrderRating, now_ms: u64) -> Result<()> {
    if view.actor.role != Role::Buyer || access.party_ids.contains(&access.seller) {
        return Err(Error::Forbidden(
            "only the buyer can rate an order, and nobody their own sale".into(),
        ));
    }
    // A later dispute or refund changes nothing, or the seller could use either to prevent a rating.
    let line = &view.order.lines[view.line];
    let was_delivered = line.delivered_ms.is_some() || line.undisputed_state() == LineState::Delivered;
    let why = match &stored.published {
        _ if stored.is_removed => "staff have removed this order's rating",
        _ if stored.is_buyer_erased => "the order belongs to an erased account",
        Some(rating) if now_ms >= rating.rated_ms + CHANGE_PERIOD_MS => "the rating can no longer be changed",
        None if !was_delivered => "an order can be rated once it is delivered",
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
        check_can_rate(&self.access, &view, &stored, tx.now_ms())?;
        let first = stored.published.take().map(|old| (old.lot, old.rated_ms));
        let (lot, rated_ms) = first.unwrap_or_else(|| ((&view.order.lines[view.line]).into(), tx.now_ms()));
        stored.published = Some(Rating {
            stars: self.stars,
            comment: self.comment.clone(),
            lot,
            rated_ms,
        });
        write(tx, view.order.id, &stored).await?;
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
        write(tx, view.order.id, &stored).await?;
        Ok(Some(view.order.seller))
    }
}

/// Reads a seller's totals and latest ratings, newest first. Both are public.
#[derive(Serialize, Deserialize)]
pub struct ReadReputation(pub Id);

#[async_trait]
impl Operation for ReadReputation {
    const NAME: &'static str = "rating.read_reputation";
    const IS_READ_ONLY: bool = true;
    type Output = (Reputation, Vec<Rating>);

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<(Reputation, Vec<Rating>)> {
        let (totals, mut recent) = (reputation(tx).await?, Vec::new());
        for order in &totals.recent {
            recent.extend(read(tx, *order).await?.published);
        }
        Ok((totals, recent))
    }
}
