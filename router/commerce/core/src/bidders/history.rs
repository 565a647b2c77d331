//! A bidder's paid orders and strikes, in the bidder's partition.
//!
//! The commit that pays or abandons an order schedules [`RecordOutcome`]. Entries are keyed by order, so a repeated job
//! adds nothing, and the lots of one order earn one strike. A cleared strike stays as a tombstone until it expires.

use crate::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome},
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
    seller_status::SellerStatus,
};
use async_trait::async_trait;
use auction::{AuctionId, Id};
use commerce_types::error::{Error, Result};
use futures_util::future::{try_join, try_join_all};
use marketplace::outbox::OUTBOX_VERSION;
use serde::{Deserialize, Serialize};

/// Paid orders and strikes are each counted up to this number.
pub const MAX_ENTRIES: usize = 50;
const QUEUE: &str = "bidders";

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<PaidOrders>().kind::<Strikes>();
    registry.operation::<RecordOutcome>().operation::<UpdateStrikes>();
    registry.job::<RecordOutcome>().job::<ExpireStrikes>();
}

/// Identifies an order among those of all sellers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrderKey {
    /// The seller.
    pub seller: Id,
    /// The order's number among the seller's.
    pub order: u64,
}

/// A win that its bidder cancelled, or did not pay for in time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Strike {
    /// The order.
    pub order: OrderKey,
    /// The order's first lot that ended unpaid.
    pub auction: AuctionId,
    /// When it ended.
    pub at_ms: u64,
    /// When the strike stops counting.
    pub expires_ms: u64,
    is_cleared: bool,
}

/// The orders that count towards a bidder's level.
#[derive(Default, Serialize, Deserialize)]
pub struct PaidOrders {
    /// The paid orders.
    pub orders: Vec<OrderKey>,
}

impl RecordKind for PaidOrders {
    const KIND: &'static str = "bidder_paid_orders";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Section("bidding");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;
}

/// A bidder's wins that ended unpaid.
#[derive(Default, Serialize, Deserialize)]
pub struct Strikes {
    /// The recorded strikes.
    pub strikes: Vec<Strike>,
}

impl RecordKind for Strikes {
    const KIND: &'static str = "bidder_strikes";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Section("bidding");
    const ERASURE: Erasure = Erasure::Keep("erasing an account and signing in again must not end a suspension");
    const RETENTION: Retention = Retention::Until("each strike expires");
}

impl Strikes {
    /// Reads the strikes of the transaction's partition, without the expired ones.
    async fn read(tx: &mut Transaction<'_>) -> Result<Strikes> {
        let mut stored = tx.get::<Strikes>("").await?.unwrap_or_default();
        stored.strikes.retain(|strike| strike.expires_ms > tx.now_ms());
        Ok(stored)
    }

    /// Stores the strikes, and returns their next expiry.
    async fn write(self, tx: &mut Transaction<'_>) -> Result<Option<u64>> {
        let next_ms = self.strikes.iter().map(|strike| strike.expires_ms).min();
        match next_ms {
            Some(_) => tx.put("", &self).await?,
            None => tx.delete::<Strikes>("").await?,
        }
        Ok(next_ms)
    }
}

/// What counts for and against one person.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BidderHistory {
    /// The number of orders that they have paid.
    pub paid_orders: usize,
    /// The strikes that are neither expired nor cleared, oldest first.
    pub strikes: Vec<Strike>,
}

impl BidderHistory {
    /// Reads and combines the histories of a person's ids: an account and the guests that it has claimed.
    #[erased::boxed]
    pub async fn of(cx: &Context, ids: &[Id]) -> Result<BidderHistory> {
        let read = |id| try_join(cx.records.get::<PaidOrders>(id, ""), cx.records.get::<Strikes>(id, ""));
        let reads: Vec<_> = ids.iter().map(read).collect();
        let (mut paid, mut strikes, now_ms) = (Vec::new(), Vec::<Strike>::new(), cx.now_ms());
        for (own_paid, own_strikes) in try_join_all(reads).await? {
            // One order can hold the lots of several of the ids.
            for order in own_paid.into_iter().flat_map(|stored| stored.value.orders) {
                if !paid.contains(&order) {
                    paid.push(order);
                }
            }
            for strike in own_strikes.into_iter().flat_map(|stored| stored.value.strikes) {
                let counts = !strike.is_cleared && strike.expires_ms > now_ms;
                if counts && strikes.iter().all(|known| known.order != strike.order) {
                    strikes.push(strike);
                }
            }
        }
        strikes.sort_by_key(|strike| strike.at_ms);
        let paid_orders = paid.len();
        Ok(BidderHistory { paid_orders, strikes })
    }
}

/// Clears all strikes of these ids. Idempotent.
#[erased::boxed]
pub async fn clear_strikes(cx: &Context, ids: &[Id]) -> Result<()> {
    if !cx.has_outbox() {
        return Err(Error::NeedsVersion(OUTBOX_VERSION));
    }
    for id in ids {
        let (bidder, clears) = (id.clone(), true);
        cx.call(&UpdateStrikes { bidder, clears }).await?;
    }
    Ok(())
}

/// The job that takes an order's outcome from the seller's partition to the bidder's, and the operation that stores it.
#[derive(Serialize, Deserialize)]
pub struct RecordOutcome {
    /// The buyer.
    pub bidder: Id,
    /// The order that was paid or ended unpaid.
    pub order: OrderKey,
    /// The lot that ended unpaid. `None` if the order was paid.
    pub unpaid: Option<AuctionId>,
    /// The Unix time of the outcome.
    pub at_ms: u64,
}

impl RecordOutcome {
    async fn add_paid_order(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let erased_ms = SellerStatus::read(tx).await?.erased_ms;
        let mut paid = tx.get::<PaidOrders>("").await?.unwrap_or_default();
        let is_erased = erased_ms.is_some_and(|erased_ms| erased_ms >= self.at_ms);
        if is_erased || paid.orders.len() >= MAX_ENTRIES || paid.orders.contains(&self.order) {
            return Ok(());
        }
        paid.orders.push(self.order.clone());
        tx.put("", &paid).await
    }

    async fn add_strike(&self, tx: &mut Transaction<'_>, auction: &AuctionId) -> Result<()> {
        let expires_ms = self.at_ms + tx.context().options.strike_lifetime_ms;
        let Strikes { mut strikes } = Strikes::read(tx).await?;
        if expires_ms <= tx.now_ms() || strikes.iter().any(|strike| strike.order == self.order) {
            return Ok(());
        }
        strikes.push(Strike {
            order: self.order.clone(),
            auction: auction.clone(),
            at_ms: self.at_ms,
            expires_ms,
            is_cleared: false,
        });
        strikes.drain(..strikes.len().saturating_sub(MAX_ENTRIES));
        let next_ms = Strikes { strikes }.write(tx).await?;
        tx.schedule_at(&ExpireStrikes {}, next_ms.unwrap_or(expires_ms))
    }
}

#[async_trait]
impl Operation for RecordOutcome {
    const NAME: &'static str = "bidder.record_outcome";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.bidder
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        match &self.unpaid {
            Some(auction) => self.add_strike(tx, auction).await,
            None => self.add_paid_order(tx).await,
        }
    }
}

#[async_trait]
impl Job for RecordOutcome {
    const TYPE: &'static str = "bidder.record_outcome";

    fn queue(&self) -> String {
        QUEUE.into()
    }

    fn key(&self) -> String {
        let outcome = if self.unpaid.is_some() { "unpaid" } else { "paid" };
        format!("{}.{outcome}.{}", self.order.order, self.bidder)
    }

    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        cx.call(self).await.map(|()| JobOutcome::Done)
    }
}

/// Deletes a bidder's expired strikes, and returns the next expiry.
#[derive(Serialize, Deserialize)]
struct UpdateStrikes {
    bidder: Id,
    /// Whether it also clears the others.
    clears: bool,
}

#[async_trait]
impl Operation for UpdateStrikes {
    const NAME: &'static str = "bidder.update_strikes";
    type Output = Option<u64>;

    fn partition(&self) -> &Id {
        &self.bidder
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<u64>> {
        let mut stored = Strikes::read(tx).await?;
        for strike in &mut stored.strikes {
            strike.is_cleared |= self.clears;
        }
        stored.write(tx).await
    }
}

#[derive(Serialize, Deserialize)]
struct ExpireStrikes {}

#[async_trait]
impl Job for ExpireStrikes {
    const TYPE: &'static str = "bidder.expire_strikes";

    fn queue(&self) -> String {
        QUEUE.into()
    }

    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let (bidder, clears) = (attempt.partition.clone(), false);
        let next_ms = cx.call(&UpdateStrikes { bidder, clears }).await?;
        Ok(next_ms.map_or(JobOutcome::Done, JobOutcome::RunAt))
    }
}
