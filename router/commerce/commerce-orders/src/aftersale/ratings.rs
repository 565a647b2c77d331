//! Buyers' ratings of their orders, and each seller's reputation, which changes in the same commits.
//! `related::score` decides which ratings count.

pub use crate::related::ratings::{OrderRating, Rating, Reputation};

use crate::{
    access::{Access, Caller, OrderRef, OrderView},
    actions::call_if,
    records::sortable,
    related::{
        ratings::{MAX_RECENT, read, reputation, was_paid},
        score::{self, ScanRatings, Score},
    },
};
use auction::Id;
use commerce_core::{
    context::{Conditional, Context, Operation, Transaction},
    registry::Registry,
};
use commerce_types::{
    error::{Error, Result, check_range},
    etag::{Etag, Precondition},
};
use order_model::{CancelReason, Line, LineState, Order, ReturnStage, Role};
use serde::{Deserialize, Serialize};

/// How long a buyer can change a rating, from when they first gave it.
pub const CHANGE_PERIOD_MS: u64 = 30 * 86_400_000;
/// How long after their payment a buyer can rate a lot that has not arrived.
const UNDELIVERED_PERIOD_MS: u64 = 14 * 86_400_000;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<OrderRating>().kind::<Reputation>();
    registry.operation::<RateOrder>().operation::<RemoveRating>();
    registry.operation::<ReadReputation>();
}

/// Writes an order's rating, and corrects the totals for the one that it replaces.
async fn write(tx: &mut Transaction<'_>, order: &Order, new: &mut OrderRating) -> Result<()> {
    let mut score = Score::read(tx).await?;
    if new.rater.is_none() {
        let person = score::rater_of(tx.context(), order).await?;
        new.rater = Some(score::rater_by_card(tx, order, person).await?);
    }
    new.is_below_minimum = score::is_below_minimum(tx.context(), order);
    score::update(tx, &mut score, order, new).await?;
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

/// Whether the buyer has paid for a lot, and the sale has since ended or they have waited long enough.
fn is_undelivered(view: &OrderView, now_ms: u64) -> bool {
    let line = &view.order.lines[view.line];
    let paid_ms = view.order.payment_of(view.line).and_then(|payment| payment.received_ms);
    let is_overdue = now_ms >= paid_ms.unwrap_or(line.created_ms) + UNDELIVERED_PERIOD_MS;
    was_paid(line) && (line.undisputed_state().is_ended() || is_overdue)
}

/// Whether the buyer withdrew before shipping, and the seller was late with neither the parcel nor the refund.
fn is_withdrawn_without_fault(line: &Line) -> bool {
    let withdrawal = line.withdrawal.as_ref();
    line.cancel_reason() == Some(CancelReason::Buyer)
        && withdrawal.is_some_and(|own| own.stage == ReturnStage::Canceled && !own.is_escalated)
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
    let now_ms = tx.now_ms();
    let is_rateable = was_delivered || is_undelivered(view, now_ms);
    let why = match &stored.published {
        _ if stored.is_removed => "staff have removed this order's rating",
        _ if stored.is_buyer_erased => "the order belongs to an erased account",
        Some(rating) if now_ms >= rating.rated_ms + CHANGE_PERIOD_MS => "the rating can no longer be changed",
        None if is_withdrawn_without_fault(line) => "a lot that the buyer withdrew before shipping cannot be rated",
        None if !is_rateable => "an order can be rated once it is delivered or refunded, or 14 days after its payment",
        _ => return Ok(()),
    };
    Err(Error::WrongState(why.into()))
}

/// The tag of a rating.
#[must_use]
pub fn rating_etag(rating: &Rating) -> Etag {
    Etag::of(&(rating.stars, &rating.comment))
}

async fn stored_etag(tx: &mut Transaction<'_>, access: &Access) -> Result<Etag> {
    let Some(view) = access.view(tx).await? else {
        return Ok(Etag::none());
    };
    let stored = read(tx, view.order.id).await?;
    Ok(stored.published.as_ref().map_or_else(Etag::none, rating_etag))
}

/// Gives or changes an order's rating, and returns it with the seller. The caller has validated the comment.
#[erased::boxed]
pub async fn rate(
    cx: &Context,
    target: &OrderRef,
    caller: &Caller,
    stars: u8,
    comment: String,
    precondition: &Precondition,
) -> Result<(Id, Rating)> {
    check_range("stars", stars.into(), 1..=5)?;
    let access = Access::new(cx, target, caller).await?;
    let operation = RateOrder { access, stars, comment };
    let rating = call_if(cx, &operation.access, &operation, precondition).await?;
    Ok((operation.access.seller, rating))
}

#[derive(Serialize, Deserialize)]
struct RateOrder {
    access: Access,
    stars: u8,
    comment: String,
}

#[erased::boxed]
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

#[erased::boxed]
impl Conditional for RateOrder {
    const IS_REPLACEMENT: bool = true;

    async fn etag(&self, tx: &mut Transaction<'_>) -> Result<Etag> {
        stored_etag(tx, &self.access).await
    }
}

/// Removes an order's rating for good, and returns the seller. For an operator who is not a party. Idempotent.
#[erased::boxed]
pub async fn remove(cx: &Context, target: &OrderRef, caller: &Caller, precondition: &Precondition) -> Result<Id> {
    let operation = RemoveRating(Access::new(cx, target, caller).await?);
    call_if(cx, &operation.0, &operation, precondition).await
}

#[derive(Serialize, Deserialize)]
struct RemoveRating(Access);

#[erased::boxed]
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
        self.0.staff_role(&view.sale)?;
        let mut stored = read(tx, view.order.id).await?;
        if stored.published.take().is_none() && !stored.is_removed {
            return Err(Error::NotFound("the order has no rating".into()));
        }
        stored.is_removed = true;
        write(tx, &view.order, &mut stored).await?;
        Ok(Some(view.order.seller))
    }
}

#[erased::boxed]
impl Conditional for RemoveRating {
    const IS_REPLACEMENT: bool = true;

    async fn etag(&self, tx: &mut Transaction<'_>) -> Result<Etag> {
        stored_etag(tx, &self.0).await
    }
}

/// Reads a seller's totals and latest ratings, newest first. Both are public. The first read starts the scan of the
/// ratings from before release 0.4.0.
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

#[erased::boxed]
impl Operation for ReadReputation {
    const NAME: &'static str = "rating.read_reputation";
    const IS_READ_ONLY: bool = true;
    type Output = (Reputation, Vec<Rating>);

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<(Reputation, Vec<Rating>)> {
        let (mut totals, mut recent) = (reputation(tx).await?, Vec::new());
        let score = Score::read(tx).await?;
        if score.is_complete {
            (totals.ratings, totals.stars, totals.recent) = (score.buyers, score.stars, score.recent_orders());
        } else {
            totals.needs_scan = true;
        }
        for order in &totals.recent {
            recent.extend(read(tx, *order).await?.published);
        }
        Ok((totals, recent))
    }
}
