//! A bidder's paid orders and strikes, in the bidder's partition.
//!
//! The commit that changes an order schedules the jobs that write them. Entries are keyed by order, so a repeated job
//! adds nothing, and the lots of one order earn one strike. Only a lot that was won after that strike earns another. A
//! cleared strike stays as a tombstone until it expires.

use super::{
    QUEUE,
    card_links::SharedCard,
    failed_charges::{FailedCharge, FailedCharges},
};
use crate::{
    context::{Context, Operation, Transaction},
    guest_owner::check_not_a_party,
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
    seller_status::SellerStatus,
};
use auction::{AuctionId, Id};
use commerce_types::{
    error::Result,
    ids::{is_guest, is_registered},
};
use futures_util::future::{try_join, try_join_all};
use serde::{Deserialize, Serialize};

/// Paid orders and strikes are each counted up to this number.
pub const MAX_ENTRIES: usize = 50;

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

/// A win that its bidder did not pay for, or whose payment their bank took back.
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
    /// It is for a lost chargeback. Since format 2.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_chargeback: bool,
}

impl Strike {
    pub(super) fn counts_at(&self, now_ms: u64) -> bool {
        !self.is_cleared && self.expires_ms > now_ms
    }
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

impl PaidOrders {
    /// Counts an order that changed at `at_ms` for the transaction's partition, or stops counting it.
    pub async fn set(tx: &mut Transaction<'_>, order: &OrderKey, counts: bool, at_ms: u64) -> Result<()> {
        let erased_ms = SellerStatus::read(tx).await?.erased_ms;
        let mut paid = tx.get::<PaidOrders>("").await?.unwrap_or_default();
        let is_erased = erased_ms.is_some_and(|erased_ms| erased_ms >= at_ms);
        if paid.orders.contains(order) == counts || counts && (is_erased || paid.orders.len() >= MAX_ENTRIES) {
            return Ok(());
        }
        paid.orders.retain(|other| other != order);
        paid.orders.extend(counts.then(|| order.clone()));
        tx.put("", &paid).await
    }
}

/// A bidder's wins that ended unpaid.
#[derive(Default, Serialize, Deserialize)]
pub struct Strikes {
    /// The recorded strikes.
    pub strikes: Vec<Strike>,
}

impl RecordKind for Strikes {
    const KIND: &'static str = "bidder_strikes";
    const FORMAT: u32 = 2;
    const EXPORT: Export = Export::Section("bidding");
    const ERASURE: Erasure = Erasure::Keep("erasing an account and signing in again must not end a suspension");
    const RETENTION: Retention = Retention::Until("each strike expires");

    fn format(&self) -> u32 {
        1 + u32::from(self.strikes.iter().any(|strike| strike.is_chargeback))
    }
}

impl Strikes {
    /// Reads the strikes of the transaction's partition, without the expired ones.
    async fn read(tx: &mut Transaction<'_>) -> Result<Strikes> {
        let mut stored = tx.get::<Strikes>("").await?.unwrap_or_default();
        stored.strikes.retain(|strike| strike.expires_ms > tx.now_ms());
        Ok(stored)
    }

    /// Removes the strike for an order's chargeback from the transaction's partition.
    pub async fn remove_chargeback(tx: &mut Transaction<'_>, order: &OrderKey) -> Result<()> {
        let mut stored = Strikes::read(tx).await?;
        stored
            .strikes
            .retain(|strike| !strike.is_chargeback || strike.order != *order);
        stored.write(tx).await.map(drop)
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
    /// The unpaid wins whose charge has failed.
    pub failed_charges: Vec<FailedCharge>,
    /// The other accounts that have saved their card.
    pub shared_card: SharedCard,
}

impl BidderHistory {
    /// Reads and combines the histories of a person's ids: an account, and then the guests that it has claimed.
    #[erased::boxed]
    pub async fn of(cx: &Context, ids: &[Id]) -> Result<BidderHistory> {
        let read = |id| try_join(cx.records.get::<PaidOrders>(id, ""), cx.records.get::<Strikes>(id, ""));
        let reads: Vec<_> = ids.iter().map(read).collect();
        let (records, mut history) = try_join(try_join_all(reads), BidderHistory::of_card(cx, ids.first())).await?;
        let (mut paid, now_ms) = (Vec::new(), cx.now_ms());
        for (own_paid, own_strikes) in records {
            // One order can hold the lots of several of the ids.
            for order in own_paid.into_iter().flat_map(|stored| stored.value.orders) {
                if !paid.contains(&order) {
                    paid.push(order);
                }
            }
            let mut own_strikes = own_strikes.map_or_else(Vec::new, |stored| stored.value.strikes);
            let is_new = |strike: &Strike| history.strikes.iter().all(|known| known.order != strike.order);
            own_strikes.retain(|strike| strike.counts_at(now_ms) && is_new(strike));
            history.strikes.extend(own_strikes);
        }
        history.strikes.sort_by_key(|strike| strike.at_ms);
        history.paid_orders = paid.len();
        Ok(history)
    }

    /// The part of the history that only an account on a site with cards can have.
    async fn of_card(cx: &Context, user: Option<&Id>) -> Result<BidderHistory> {
        let takes_cards = cx.ports.payments.charges().is_some();
        let Some(user) = user.filter(|user| takes_cards && is_registered(user)) else {
            return Ok(BidderHistory::default());
        };
        let (failed, shared_card) =
            try_join(cx.records.get::<FailedCharges>(user, ""), SharedCard::of(cx, user)).await?;
        Ok(BidderHistory {
            failed_charges: failed.map_or_else(Vec::new, |stored| stored.value.wins),
            shared_card,
            ..BidderHistory::default()
        })
    }

    /// When each strike expires, including those of the accounts with the same card.
    #[must_use]
    pub fn strike_expiries_ms(&self) -> Vec<u64> {
        let own = self.strikes.iter().map(|strike| strike.expires_ms);
        own.chain(self.shared_card.strike_expiries_ms.iter().copied()).collect()
    }

    /// Whether `user` is exempt from the limit for new bidders. A guest never is: their token outlasts any later strike.
    #[must_use]
    pub fn is_established(&self, user: &Id, paid_orders: usize) -> bool {
        !is_guest(user) && self.strike_expiries_ms().is_empty() && self.paid_orders >= paid_orders
    }

    /// If they have `strikes` strikes or more: when they will have fewer. 0 disables suspensions.
    #[must_use]
    pub fn suspended_until_ms(&self, strikes: usize) -> Option<u64> {
        let mut expiries = self.strike_expiries_ms();
        expiries.sort_unstable();
        expiries.into_iter().rev().nth(strikes.checked_sub(1)?)
    }

    /// Whether a failed charge or a blocked card keeps them from bidding.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        !self.failed_charges.is_empty() || self.shared_card.is_blocked
    }
}

/// Clears all strikes of these ids, for a member of staff who is none of them. Idempotent.
#[erased::boxed]
pub async fn clear_strikes(cx: &Context, staff: &Id, ids: &[Id]) -> Result<()> {
    check_not_a_party(cx, staff, ids).await?;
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
    /// When the unpaid lot was won. Releases up to 0.3.0 omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub won_ms: Option<u64>,
    /// The lot is unpaid because of a lost chargeback.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_chargeback: bool,
}

impl RecordOutcome {
    /// Whether a strike is for this outcome too.
    fn is_covered_by(&self, strike: &Strike) -> bool {
        let was_won_later = self.won_ms.is_some_and(|won_ms| won_ms > strike.at_ms);
        strike.order == self.order && (!was_won_later || self.unpaid.as_ref() == Some(&strike.auction))
    }

    async fn add_strike(&self, tx: &mut Transaction<'_>, auction: &AuctionId) -> Result<()> {
        let expires_ms = self.at_ms + tx.context().options.strike_lifetime_ms;
        let Strikes { mut strikes } = Strikes::read(tx).await?;
        if expires_ms <= tx.now_ms() || strikes.iter().any(|strike| self.is_covered_by(strike)) {
            return Ok(());
        }
        strikes.push(Strike {
            order: self.order.clone(),
            auction: auction.clone(),
            at_ms: self.at_ms,
            expires_ms,
            is_cleared: false,
            is_chargeback: self.is_chargeback,
        });
        strikes.drain(..strikes.len().saturating_sub(MAX_ENTRIES));
        let next_ms = Strikes { strikes }.write(tx).await?;
        super::reviews::schedule_now(tx);
        tx.schedule_at(&ExpireStrikes {}, next_ms.unwrap_or(expires_ms))
    }
}

#[erased::boxed]
impl Operation for RecordOutcome {
    const NAME: &'static str = "bidder.record_outcome";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.bidder
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        match &self.unpaid {
            Some(auction) => self.add_strike(tx, auction).await,
            None => PaidOrders::set(tx, &self.order, true, self.at_ms).await,
        }
    }
}

impl Job for RecordOutcome {
    const TYPE: &'static str = "bidder.record_outcome";

    fn queue(&self) -> String {
        QUEUE.into()
    }

    fn key(&self) -> String {
        let outcome = if self.unpaid.is_some() { "unpaid" } else { "paid" };
        format!("{}.{outcome}.{}", self.order.order, self.bidder)
    }
}

#[erased::boxed]
impl RunJob for RecordOutcome {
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

#[erased::boxed]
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

impl Job for ExpireStrikes {
    const TYPE: &'static str = "bidder.expire_strikes";

    fn queue(&self) -> String {
        QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for ExpireStrikes {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let (bidder, clears) = (attempt.partition.clone(), false);
        let next_ms = cx.call(&UpdateStrikes { bidder, clears }).await?;
        Ok(next_ms.map_or(JobOutcome::Done, JobOutcome::RunAt))
    }
}
