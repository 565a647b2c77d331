//! A seller's public score: the latest rating of each buyer, without the praise of refunded sales.
//!
//! It is derived from the ratings and their orders, in the commits that change either. [`update`] is idempotent, so the
//! scan that adds the ratings from before cluster version 7 can interleave with new ones. Until it ends, the profile
//! shows the plain totals.

use super::ratings::{self, MAX_RECENT, OrderRating, Rating};
use crate::{guests::same_person, outcomes::kept_amount};
use async_trait::async_trait;
use auction::Id;
use commerce_core::{
    bidders::card_links::linked_accounts,
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::{Erasure, Export, Page, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::{BALANCES_VERSION, error::Result, ids::is_registered};
use order_model::{Money, Order};
use serde::{Deserialize, Serialize};

/// The most stars that count for a refunded sale.
const MAX_REFUNDED_STARS: u8 = 2;
/// A buyer's ratings that are remembered, to take the place of a later one that stops counting.
const MAX_PER_BUYER: usize = 20;
const RATINGS_PER_STEP: usize = 50;

pub(crate) fn register(registry: &mut Registry) {
    registry.kind::<Score>().kind::<BuyerRatings>();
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
    pub(crate) buyers: u64,
    pub(crate) stars: u64,
    /// The latest ratings that count, newest first.
    recent: Vec<Vote>,
    /// The name of the last rating that the scan has added.
    scanned: Option<String>,
    pub(crate) is_complete: bool,
}

impl RecordKind for Score {
    const KIND: &'static str = "seller_score";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("served publicly");
    const ERASURE: Erasure = Erasure::Keep("signing in again must not clear a seller's record");
    const RETENTION: Retention = Retention::Permanent;
}

impl Score {
    /// `None` below cluster version 7. A record proves that version to a node that has not learned it yet.
    pub(crate) async fn read(tx: &mut Transaction<'_>) -> Result<Option<Score>> {
        let stored = tx.get::<Score>("").await?;
        if stored.is_some() || tx.context().ports.cluster.version() < BALANCES_VERSION {
            return Ok(stored);
        }
        Ok(Some(Score {
            is_complete: ratings::reputation(tx).await?.ratings == 0,
            ..Score::default()
        }))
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

/// Whether the buyer has got back more than half of the prices that they paid.
fn is_refunded(order: &Order) -> bool {
    let paid = order.lines.iter().filter(|line| ratings::was_paid(line));
    let (kept, prices) = (kept_amount(order), paid.map(|line| line.price).sum::<Money>());
    kept + kept < prices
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
        let counts = |rating: &&Rating| rating.stars <= MAX_REFUNDED_STARS || !is_refunded(order);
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
    if stored.rater.is_some()
        && let Some(mut score) = Score::read(tx).await?
    {
        update(tx, &mut score, order, &stored).await?;
    }
    Ok(())
}

/// Adds the next ratings of a seller to the score. As an operation, it leaves any others to the job.
#[derive(Serialize, Deserialize)]
pub(crate) struct ScanRatings(pub(crate) Id);

#[async_trait]
impl Operation for ScanRatings {
    const NAME: &'static str = "rating.scan";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let Some(mut score) = Score::read(tx).await?.filter(|score| !score.is_complete) else {
            return Ok(());
        };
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

#[async_trait]
impl RunJob for ScanRatings {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        cx.call(self).await.map(|()| JobOutcome::Done)
    }
}
