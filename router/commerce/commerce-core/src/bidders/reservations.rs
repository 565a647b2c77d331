//! What a new bidder's open bids could cost them, which counts against their limit together with their unpaid wins.
//!
//! Lots are in different shards, so an edge reserves a bid's amount here before it sends the bid. Concurrent bids on
//! different edges are thereby serialized. Losing a lead writes nothing: the edge compares the reservations with their
//! lots only when a bid does not fit.

use super::{
    QUEUE,
    unpaid_wins::{RequestCheck, UnpaidWins},
};
use crate::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    ports::Consistency,
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use auction::{ApprovalStatus, AuctionId, AuctionView, Currency, Id, Money, Outcome, Phase};
use commerce_types::error::Result;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

/// The lots on which a new bidder can have open bids.
const MAX_LOTS: usize = 100;
const PRUNE_INTERVAL_MS: u64 = 3_600_000;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<Reservations>().job::<PruneReservations>();
    registry.operation::<ReserveBid>().operation::<CorrectReservations>();
}

/// The limit that a lot applies to a bidder while they are new. The seller's approval replaces it.
#[must_use]
pub fn new_bidder_limit(lot: &AuctionView, bidder: &Id) -> Option<Money> {
    let mut statuses = lot.bidders.iter();
    let is_approved = statuses.any(|(who, status)| who == bidder && matches!(status, ApprovalStatus::Approved { .. }));
    lot.definition.terms.vetting?.new_bidder_limit.filter(|_| !is_approved)
}

/// The most that a bidder's bids on one lot can cost them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reservation {
    /// The lot.
    pub auction: AuctionId,
    /// The lot's currency.
    pub currency: Currency,
    /// The amount.
    pub amount: Money,
    /// The Unix time until which a bid may still be on its way to the lot.
    pub in_flight_until_ms: u64,
}

impl Reservation {
    /// The part that is still needed. `hidden` is the bidder's maximum or pre-bid. Take `now_ms` first, then read
    /// `hidden`, and then `lot`.
    fn needed(&self, bidder: &Id, lot: &AuctionView, hidden: Option<Money>, now_ms: u64) -> Money {
        let leading = if lot.leader.as_ref() == Some(bidder) {
            lot.price
        } else {
            0
        };
        match lot.phase {
            // Until `release`, the win is not among the unpaid ones.
            Phase::Closed(Outcome::Sold) => leading,
            Phase::Closed(_) => 0,
            // No bid in flight can take the lead back: only a removal lowers the price, and it expires them.
            Phase::Live | Phase::Paused if leading == 0 && self.amount < lot.min_next_bid => 0,
            _ if now_ms < self.in_flight_until_ms => self.amount,
            _ => leading.max(hidden.unwrap_or(0)),
        }
    }
}

/// In a bidder's partition, with an empty name.
#[derive(Default, Serialize, Deserialize)]
struct Reservations {
    lots: Vec<Reservation>,
}

impl RecordKind for Reservations {
    const KIND: &'static str = "bid_reservations";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("the bids say the same");
    const ERASURE: Erasure = Erasure::Keep("erasing an account and signing in again must not allow further bids");
    const RETENTION: Retention = Retention::Until("each lot has closed");
}

async fn read(tx: &mut Transaction<'_>) -> Result<Vec<Reservation>> {
    Ok(tx.get::<Reservations>("").await?.unwrap_or_default().lots)
}

async fn write(tx: &mut Transaction<'_>, lots: Vec<Reservation>) -> Result<()> {
    if lots.is_empty() {
        tx.delete::<Reservations>("").await
    } else {
        tx.put("", &Reservations { lots }).await
    }
}

/// Ends the reservation for a lot that the partition's bidder has won.
pub async fn release(tx: &mut Transaction<'_>, auction: &AuctionId) -> Result<()> {
    let mut lots = read(tx).await?;
    lots.retain(|own| own.auction != *auction);
    write(tx, lots).await
}

/// The outcome of [`ReserveBid`].
#[derive(Serialize, Deserialize)]
pub enum Reserved {
    /// The bid may be sent.
    Granted,
    /// It does not fit beside the unpaid wins and these reservations.
    Refused(Vec<Reservation>),
}

/// Reserves the amount of a bid, unless that would exceed the limit.
#[derive(Serialize, Deserialize)]
pub struct ReserveBid {
    /// The bidder.
    pub bidder: Id,
    /// The bid.
    pub bid: Reservation,
    /// The lot's own limit, which stands for its currency's.
    pub limit: Money,
}

impl ReserveBid {
    /// Whether the amount is reserved. If it does not fit, the bidder's other reservations are corrected first.
    #[erased::boxed]
    pub async fn send(self, cx: &Context) -> Result<bool> {
        let Reserved::Refused(held) = cx.call(&self).await? else {
            return Ok(true);
        };
        let reviews: Vec<_> = held.into_iter().map(|seen| review(cx, &self.bidder, seen)).collect();
        // A reservation whose lot cannot be read stays.
        let mut corrections: Vec<Correction> = join_all(reviews).await.into_iter().flatten().collect();
        corrections.retain(|correction| correction.needed < correction.seen.amount);
        if corrections.is_empty() {
            return Ok(false);
        }
        let bidder = self.bidder.clone();
        cx.call(&CorrectReservations { bidder, corrections }).await?;
        Ok(matches!(cx.call(&self).await?, Reserved::Granted))
    }

    /// Each currency contributes its share of its own limit.
    fn fits(&self, lots: &[Reservation], unpaid: &UnpaidWins, limits: &[(Currency, Money)]) -> bool {
        const WHOLE: u128 = 1 << 50;
        let share = |currency: Currency, limit: Money| {
            let bids = lots.iter().filter(|own| own.currency == currency).map(|own| own.amount);
            let wins = unpaid
                .wins
                .iter()
                .filter(|own| own.currency == currency)
                .map(|own| own.amount);
            bids.chain(wins).map(u128::from).sum::<u128>() * WHOLE / u128::from(limit).max(1)
        };
        let others = limits.iter().filter(|(currency, _)| *currency != self.bid.currency);
        let elsewhere: u128 = others.map(|(currency, limit)| share(*currency, *limit)).sum();
        lots.len() <= MAX_LOTS && share(self.bid.currency, self.limit) + elsewhere <= WHOLE
    }
}

#[erased::boxed]
impl Operation for ReserveBid {
    const NAME: &'static str = "bidder.reserve_bid";
    type Output = Reserved;

    fn partition(&self) -> &Id {
        &self.bidder
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Reserved> {
        let stored = read(tx).await?;
        let unpaid = UnpaidWins::read(tx).await?;
        if unpaid.wins.iter().any(|win| win.auction == self.bid.auction) {
            return Ok(Reserved::Granted);
        }
        let mut lots = stored.clone();
        match lots.iter_mut().find(|own| own.auction == self.bid.auction) {
            Some(own) => {
                own.amount = own.amount.max(self.bid.amount);
                own.currency = self.bid.currency;
                own.in_flight_until_ms = own.in_flight_until_ms.max(self.bid.in_flight_until_ms);
            }
            None => lots.push(self.bid.clone()),
        }
        let limits = &tx.context().options.new_bidder_limits;
        if !self.fits(&lots, &unpaid, limits) {
            // A restore can lose the order of a listed win. The list of a stopped bidder is checked every hour.
            if !unpaid.is_at_limit && self.fits(&lots, &UnpaidWins::default(), limits) {
                let buyer = self.bidder.clone();
                tx.schedule(&RequestCheck { buyer })?;
            }
            return Ok(Reserved::Refused(stored));
        }
        if stored.is_empty() {
            tx.schedule_at(&PruneReservations {}, tx.now_ms() + PRUNE_INTERVAL_MS)?;
        }
        write(tx, lots).await?;
        Ok(Reserved::Granted)
    }
}

/// What a reservation's lot says about it.
#[derive(Serialize, Deserialize)]
struct Correction {
    /// The reservation, from before the lot was read. If a bid has changed it since, the correction is ignored.
    seen: Reservation,
    needed: Money,
}

async fn review(cx: &Context, bidder: &Id, seen: Reservation) -> Result<Correction> {
    let cluster = &cx.ports.cluster;
    let now_ms = cx.now_ms();
    let hidden = cluster.hidden_bid(&seen.auction, bidder).await?;
    let lot = cluster.auction(&seen.auction, Consistency::Linearizable).await?;
    let needed = lot.map_or(0, |lot| seen.needed(bidder, &lot, hidden, now_ms));
    Ok(Correction { seen, needed })
}

/// Applies corrections, and returns whether a reservation remains.
#[derive(Serialize, Deserialize)]
struct CorrectReservations {
    bidder: Id,
    corrections: Vec<Correction>,
}

#[erased::boxed]
impl Operation for CorrectReservations {
    const NAME: &'static str = "bidder.correct_reservations";
    type Output = bool;

    fn partition(&self) -> &Id {
        &self.bidder
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<bool> {
        let mut lots = read(tx).await?;
        for own in &mut lots {
            if let Some(correction) = self.corrections.iter().find(|correction| correction.seen == *own) {
                own.amount = correction.needed;
            }
        }
        lots.retain(|own| own.amount > 0);
        let has_any = !lots.is_empty();
        write(tx, lots).await?;
        Ok(has_any)
    }
}

/// Drops the reservations of lots that are lost or closed, so that the record does not stay for ever.
#[derive(Serialize, Deserialize)]
struct PruneReservations {}

impl Job for PruneReservations {
    const TYPE: &'static str = "bidder.prune_reservations";

    fn queue(&self) -> String {
        QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for PruneReservations {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let bidder = attempt.partition.clone();
        let now_ms = cx.now_ms();
        let Some(stored) = cx.records.get::<Reservations>(&bidder, "").await? else {
            return Ok(JobOutcome::Done);
        };
        let mut corrections = Vec::new();
        for seen in stored.value.lots {
            let lot = cx
                .ports
                .cluster
                .auction(&seen.auction, Consistency::Linearizable)
                .await?;
            let unclosed = lot.filter(|lot| !matches!(lot.phase, Phase::Closed(_)));
            let needed = unclosed.map_or(0, |lot| seen.needed(&bidder, &lot, Some(seen.amount), now_ms));
            corrections.push(Correction { seen, needed });
        }
        if cx.call(&CorrectReservations { bidder, corrections }).await? {
            return Ok(JobOutcome::RunAt(now_ms + PRUNE_INTERVAL_MS));
        }
        Ok(JobOutcome::Done)
    }
}
