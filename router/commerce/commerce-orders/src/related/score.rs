//! A seller's public score: the latest rating of each buyer, without the praise of refunded sales.
//!
//! It is derived from the ratings and their orders, in the commits that change either. [`update`] is idempotent, so the
//! scan that adds the ratings from before release 0.4.0 can interleave with new ones. Until it ends, the profile
//! shows the plain totals.

use super::ratings::{self, MAX_RECENT, OrderRating, Rating};
use crate::{
    guests::same_person,
    outcomes::{kept_amount, min_rated_amount},
    records::sortable,
};
use auction::Id;
use commerce_core::{
    bidders::card_links::{fingerprints, linked_accounts},
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::{Erasure, Export, Page, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::{error::Result, ids::is_registered};
use order_model::{Money, Order};
use serde::{Deserialize, Serialize};

/// The most stars that count for a refunded sale.
const MAX_REFUNDED_STARS: u8 = 2;
/// A buyer's ratings that are remembered, to take the place of a later one that stops counting.
const MAX_PER_BUYER: usize = 20;
const RATINGS_PER_STEP: usize = 50;

pub(crate) fn register(registry: &mut Registry) {
    registry.kind::<Score>().kind::<BuyerRatings>().kind::<CardRater>();
    registry.operation::<ScanRatings>().job::<ScanRatings>();
}

/// Ordered by age.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Vote {
    rated_ms: u64,
    order: u64,
    stars: u8,
}

/// In a seller's partition, with an empty name.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Score {
    /// The number of buyers whose rating counts.
    pub buyers: u64,
    /// The sum of their stars.
    pub stars: u64,
    /// The latest ratings that count, newest first.
    recent: Vec<Vote>,
    /// The name of the last rating that the scan has added.
    scanned: Option<String>,
    /// Whether every stored rating has been counted.
    pub is_complete: bool,
}

impl RecordKind for Score {
    const KIND: &'static str = "seller_score";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("served publicly");
    const ERASURE: Erasure = Erasure::Keep("signing in again must not clear a seller's record");
    const RETENTION: Retention = Retention::Permanent;
}

impl Score {
    /// The score of the transaction's seller.
    pub(crate) async fn read(tx: &mut Transaction<'_>) -> Result<Score> {
        if let Some(stored) = tx.get("").await? {
            return Ok(stored);
        }
        Ok(Score {
            is_complete: ratings::reputation(tx).await?.ratings == 0,
            ..Score::default()
        })
    }

    /// The orders of the latest ratings that count, newest first.
    pub(crate) fn recent_orders(&self) -> Vec<u64> {
        self.recent.iter().map(|vote| vote.order).collect()
    }

    /// Replaces a buyer's vote for one order. Only their latest vote counts.
    fn set_vote(&mut self, buyer: &mut BuyerRatings, order: u64, vote: Option<Vote>) {
        if let Some(old) = buyer.votes.last() {
            self.buyers = self.buyers.saturating_sub(1);
            self.stars = self.stars.saturating_sub(old.stars.into());
            self.recent.retain(|recent| recent.order != old.order);
        }
        buyer.votes.retain(|other| other.order != order);
        buyer.votes.extend(vote);
        buyer.votes.sort_unstable();
        buyer.votes.drain(..buyer.votes.len().saturating_sub(MAX_PER_BUYER));
        if let Some(new) = buyer.votes.last() {
            self.buyers += 1;
            self.stars += u64::from(new.stars);
            self.recent.push(*new);
            self.recent.sort_unstable_by(|a, b| b.cmp(a));
            self.recent.truncate(MAX_RECENT);
        }
    }
}

/// In a seller's partition, named after a buyer.
#[derive(Default, Serialize, Deserialize)]
struct BuyerRatings {
    /// Those that could count, oldest first.
    votes: Vec<Vote>,
}

impl RecordKind for BuyerRatings {
    const KIND: &'static str = "buyer_ratings";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("the ratings say the same");
    const ERASURE: Erasure = Erasure::Keep("it holds only stars, and a buyer who returns must still count once");
    const RETENTION: Retention = Retention::Permanent;
}

/// In a seller's partition, named by a card's tag.
#[derive(Serialize, Deserialize)]
struct CardRater {
    /// The first buyer who rated an order that this card paid.
    rater: Id,
}

impl RecordKind for CardRater {
    const KIND: &'static str = "card_rater";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("it names other users");
    const ERASURE: Erasure = Erasure::Keep("it holds only an id, and a card that returns must still count once");
    const RETENTION: Retention = Retention::Permanent;
}

fn paid_prices(order: &Order) -> Money {
    let paid = order.lines.iter().filter(|line| ratings::was_paid(line));
    paid.map(|line| line.price).sum()
}

/// Whether the buyer has got back more than half of the prices that they paid.
fn is_refunded(order: &Order) -> bool {
    let kept = kept_amount(order);
    kept + kept < paid_prices(order)
}

/// Whether an order is so cheap that its rating could have been bought.
pub(crate) fn is_below_minimum(cx: &Context, order: &Order) -> bool {
    paid_prices(order) < min_rated_amount(cx, order.currency)
}

fn card_tags(order: &Order) -> Vec<&str> {
    let tags = order.payments.iter().map(|payment| payment.facts.card_tag.as_str());
    tags.filter(|tag| !tag.is_empty()).collect()
}

/// Replaces a rater by the first one whose order was paid with the same card, or by the seller if it is theirs.
pub(crate) async fn rater_by_card(tx: &mut Transaction<'_>, order: &Order, mut rater: Id) -> Result<Id> {
    let tags = card_tags(order);
    if tags.is_empty() || rater == order.seller {
        return Ok(rater);
    }
    let sellers_cards = fingerprints(tx.context(), &order.seller).await?;
    if sellers_cards
        .iter()
        .any(|card| tags.contains(&order.card_tag(card).as_str()))
    {
        return Ok(order.seller.clone());
    }
    let mut unknown = Vec::new();
    for tag in tags {
        match tx.get::<CardRater>(tag).await? {
            Some(first) => rater = first.rater,
            None => unknown.push(tag),
        }
    }
    let first = CardRater { rater };
    for tag in unknown {
        tx.put(tag, &first).await?;
    }
    Ok(first.rater)
}

/// Moves a rating that was given before the processor reported the card.
pub(super) async fn track_cards(tx: &mut Transaction<'_>, before: &Order, order: &Order) -> Result<()> {
    if card_tags(before) == card_tags(order) {
        return Ok(());
    }
    let mut stored = ratings::read(tx, order.id).await?;
    if let Some(rater) = stored.rater.clone() {
        let mut score = Score::read(tx).await?;
        let published = stored.published.take();
        update(tx, &mut score, order, &stored).await?;
        stored.published = published;
        stored.rater = Some(rater_by_card(tx, order, rater).await?);
        update(tx, &mut score, order, &stored).await?;
        tx.put(&sortable(order.id), &stored).await?;
    }
    Ok(())
}

/// The id under which an order's rating counts. A claimed guest is their account, and accounts with the same card are
/// its first holder. If the seller is among those, it is the seller, whose own ratings never count.
pub(crate) async fn rater_of(cx: &Context, order: &Order) -> Result<Id> {
    let Some(buyer) = order.lines.first().map(|line| &line.buyer) else {
        return Ok(order.seller.clone());
    };
    let ids = same_person(cx, buyer).await?;
    let account = ids.iter().find(|id| is_registered(id)).unwrap_or(buyer);
    let linked = linked_accounts(cx, account).await?;
    let is_seller = ids.contains(&order.seller) || linked.contains(&order.seller);
    let rater = linked.first().unwrap_or(account);
    Ok(if is_seller { &order.seller } else { rater }.clone())
}

/// Makes the score agree with an order and its rating. A rating without a rater is left to the scan.
pub(crate) async fn update(
    tx: &mut Transaction<'_>,
    score: &mut Score,
    order: &Order,
    stored: &OrderRating,
) -> Result<()> {
    if let Some(rater) = stored.rater.as_ref().filter(|rater| **rater != order.seller) {
        let counts =
            |rating: &&Rating| !stored.is_below_minimum && (rating.stars <= MAX_REFUNDED_STARS || !is_refunded(order));
        let vote = stored.published.as_ref().filter(counts).map(|rating| Vote {
            rated_ms: rating.rated_ms,
            order: order.id,
            stars: rating.stars,
        });
        let mut buyer = tx.get::<BuyerRatings>(rater.as_str()).await?.unwrap_or_default();
        score.set_vote(&mut buyer, order.id, vote);
        tx.put(rater.as_str(), &buyer).await?;
    }
    tx.put("", score).await
}

/// Takes a rating out of the score, or puts it back, when a refund or a payment changes whether it counts.
pub(super) async fn track_refunds(tx: &mut Transaction<'_>, before: &Order, order: &Order) -> Result<()> {
    if is_refunded(before) == is_refunded(order) {
        return Ok(());
    }
    let stored = ratings::read(tx, order.id).await?;
    if stored.rater.is_some() {
        let mut score = Score::read(tx).await?;
        update(tx, &mut score, order, &stored).await?;
    }
    Ok(())
}

/// Adds the next ratings of a seller to the score. As an operation, it leaves any others to the job.
#[derive(Serialize, Deserialize)]
pub(crate) struct ScanRatings(pub Id);

#[erased::boxed]
impl Operation for ScanRatings {
    const NAME: &'static str = "rating.scan";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let mut score = Score::read(tx).await?;
        if score.is_complete {
            return Ok(());
        }
        let page = Page {
            after: score.scanned.as_deref(),
            ..Page::first(RATINGS_PER_STEP)
        };
        let found = tx.list::<OrderRating>(page).await?;
        score.is_complete = found.len() < RATINGS_PER_STEP;
        score.scanned = found.last().map(|stored| stored.name.clone());
        for stored in found.into_iter().filter(|stored| stored.value.published.is_some()) {
            let (mut rating, Some(order)) = (stored.value, tx.get::<Order>(&stored.name).await?) else {
                continue;
            };
            if rating.rater.is_none() {
                rating.rater = Some(rater_of(tx.context(), &order).await?);
                tx.put(&stored.name, &rating).await?;
            }
            update(tx, &mut score, &order, &rating).await?;
        }
        if !score.is_complete {
            tx.schedule(self)?;
        }
        tx.put("", &score).await
    }
}

impl Job for ScanRatings {
    const TYPE: &'static str = "rating.scan";

    fn queue(&self) -> String {
        "indexes".into()
    }
}

#[erased::boxed]
impl RunJob for ScanRatings {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        cx.call(self).await.map(|()| JobOutcome::Done)
    }
}
