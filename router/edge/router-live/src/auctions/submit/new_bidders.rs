//! Reserves a new bidder's bid against their limit before it is sent.
//!
//! A bid that does not fit is still sent, marked `AT_LIMIT`. Its shard then gives a retry its first verdict, and
//! accepts a bidder whom the seller has admitted.

use super::CommandSubmitter;
use crate::ports::LimitedBid;
use admission::KeyedValues;
use auction::{
    Action, Actor, AuctionId, AuctionView, Command, Currency, Money, Phase, Rights, Terms,
    standing::{AT_LIMIT, ESTABLISHED},
};
use parking_lot::RwLock;
use router_core::{
    http::problem::{EdgeCode, Problem},
    ports::Freshness,
    routing::RouteError,
};
use site_types::ids::is_rehearsal;
use std::{collections::HashMap, time::Duration};
use tokio::{
    sync::{Mutex, Semaphore},
    time::Instant,
};

const MAX_CACHED_LOTS: usize = 50_000;
/// Reservations in flight from one edge. In a rush, most of the bids that wait become too low, and need none.
const MAX_IN_FLIGHT: usize = 64;
/// How many request deadlines a bid may take to reach its shard: to reserve, to queue, to retry, and for clock skew.
const IN_FLIGHT_DEADLINES: u64 = 6;
/// What a reservation takes apart from its travel between regions: a transaction and an fsync.
const RESERVATION_TIME: Duration = Duration::from_millis(20);

/// The terms of a lot that has a limit for new bidders.
#[derive(Clone, Copy)]
struct LimitedLot {
    currency: Currency,
    limit: Money,
    buy_now: Option<Money>,
}

impl LimitedLot {
    fn of(terms: &Terms) -> Option<LimitedLot> {
        Some(LimitedLot {
            currency: terms.currency,
            limit: terms.vetting?.new_bidder_limit?,
            buy_now: terms.buy_now,
        })
    }
}

/// The limit of a lot whose terms only a restore can change.
#[derive(Clone, Copy)]
struct FinalLimit(Option<LimitedLot>);

impl FinalLimit {
    /// `None` while the seller can still edit the lot.
    fn of(view: &AuctionView) -> Option<FinalLimit> {
        match view.phase {
            Phase::Draft | Phase::Scheduled => None,
            Phase::Live | Phase::Paused => Some(FinalLimit(LimitedLot::of(&view.definition.terms))),
            Phase::Closed(_) => Some(FinalLimit(None)),
        }
    }
}

/// The result of a linearizable read. It holds for one epoch of the cluster map, which every restore changes.
#[derive(Clone, Copy)]
struct CachedLimit {
    limit: FinalLimit,
    map_epoch: u64,
}

/// One edge's state for new bidders' bids.
pub struct NewBidderGate {
    /// For lots without a room. A room or a replica may not have seen a restore yet, so neither fills this.
    lots: RwLock<HashMap<AuctionId, CachedLimit>>,
    /// A bidder's reservations commit one at a time, so they wait here and hold at most one of the shared slots.
    bidder_turns: KeyedValues<Mutex<()>>,
    in_flight: Semaphore,
}

impl Default for NewBidderGate {
    fn default() -> NewBidderGate {
        NewBidderGate {
            lots: RwLock::default(),
            bidder_turns: KeyedValues::default(),
            in_flight: Semaphore::new(MAX_IN_FLIGHT),
        }
    }
}

impl NewBidderGate {
    fn cached(&self, auction: &AuctionId, map_epoch: u64) -> Option<FinalLimit> {
        let cached = self.lots.read().get(auction).copied()?;
        (cached.map_epoch == map_epoch).then_some(cached.limit)
    }

    fn remember(&self, auction: &AuctionId, limit: FinalLimit, map_epoch: u64) {
        let mut lots = self.lots.write();
        if lots.len() >= MAX_CACHED_LOTS {
            lots.clear();
        }
        lots.insert(auction.clone(), CachedLimit { limit, map_epoch });
    }
}

fn maximum_of(action: &Action) -> Option<Money> {
    match action {
        Action::Bid { amount: maximum } | Action::MaxBid { maximum, .. } | Action::PreBid { maximum, .. } => {
            Some(*maximum)
        }
        _ => None,
    }
}

impl CommandSubmitter {
    /// Whether the actor is subject to the limit. For an established bidder it tests one bit.
    pub(in crate::auctions) fn is_new_bidder(&self, actor: &Actor) -> bool {
        actor.rights.0 & ESTABLISHED == 0 && !self.options.bidders.new_bidder_limits.is_empty()
    }

    /// How long a bid on any of `auctions` would wait for its reservation, which the bidder's countdown must allow for.
    pub fn reservation_time(&self, bidder: &Actor, auctions: &mut dyn Iterator<Item = &AuctionId>) -> Option<Duration> {
        let map_epoch = self.routes.map().epoch;
        let mut limits = auctions.filter_map(|auction| self.known_limit(auction, map_epoch));
        let is_limited = self.is_new_bidder(bidder) && limits.any(|limit| limit.0.is_some());
        is_limited.then(|| RESERVATION_TIME + self.routes.commit_time(self.routes.shard_of(&bidder.id)))
    }

    /// Whether a command must pass [`CommandSubmitter::reserve`].
    pub(in crate::auctions) fn needs_reservation(&self, command: &Command) -> bool {
        self.is_new_bidder(&command.actor)
            && command.actor.rights.0 & AT_LIMIT == 0
            && command.actor.rights.has(Rights::BIDDER)
            && maximum_of(&command.action).is_some()
            && !is_rehearsal(&command.auction)
            && self.may_have_limit(&command.auction)
    }

    fn may_have_limit(&self, auction: &AuctionId) -> bool {
        !matches!(
            self.known_limit(auction, self.routes.map().epoch),
            Some(FinalLimit(None))
        )
    }

    /// Reserves a bid's amount, or marks the bid. An earlier attempt of it may have been accepted, so a failure leaves
    /// the outcome unknown.
    pub(in crate::auctions) async fn reserve(&self, command: &mut Command, deadline: Instant) -> Result<(), Problem> {
        let Ok(Ok(fits)) = tokio::time::timeout_at(deadline, self.try_reserve(command)).await else {
            return Err(Problem::edge(EdgeCode::Timeout).with_detail("cannot check the limit for new bidders; retry"));
        };
        if !fits {
            command.actor.rights.0 |= AT_LIMIT;
        }
        Ok(())
    }

    /// When the reservation of a bid that arrives now is given up.
    pub(in crate::auctions) fn reservation_deadline(&self) -> Instant {
        Instant::now() + Duration::from_millis(self.options.deadline_ms)
    }

    async fn try_reserve(&self, command: &Command) -> Result<bool, Problem> {
        let lot = match self.limited_lot(&command.auction).await {
            Ok(Some(lot)) => lot,
            Ok(None) => return Ok(true),
            Err(RouteError::NotFound) => return Ok(false),
            Err(error) => return Err(error.into()),
        };
        let maximum = maximum_of(&command.action).unwrap_or(0);
        let amount = lot.buy_now.map_or(maximum, |price| price.min(maximum));
        let bidder_turn = self.new_bidders.bidder_turns.get(command.actor.id.as_str());
        let _turn = bidder_turn.lock().await;
        let _slot = self.new_bidders.in_flight.acquire().await;
        let is_pre_bid = matches!(command.action, Action::PreBid { .. });
        if amount > lot.limit || (!is_pre_bid && self.final_verdict(command).is_some()) {
            return Ok(false);
        }
        let bid = LimitedBid {
            bidder: command.actor.id.clone(),
            auction: command.auction.clone(),
            currency: lot.currency,
            amount,
            limit: lot.limit,
            in_flight_ms: IN_FLIGHT_DEADLINES * self.options.deadline_ms,
        };
        Ok(self.reservations.reserve(bid).await?)
    }

    async fn limited_lot(&self, auction: &AuctionId) -> Result<Option<LimitedLot>, RouteError> {
        let map_epoch = self.routes.map().epoch;
        if let Some(FinalLimit(limited)) = self.known_limit(auction, map_epoch) {
            return Ok(limited);
        }
        let view = self.routes.read(auction, Freshness::Linearizable).await?;
        let Some(limit) = FinalLimit::of(&view) else {
            return Ok(LimitedLot::of(&view.definition.terms));
        };
        self.new_bidders.remember(auction, limit, map_epoch);
        Ok(limit.0)
    }

    /// The countdown allows for one trip to the leader, so a bid at the last moment has no time for a read.
    fn known_limit(&self, auction: &AuctionId, map_epoch: u64) -> Option<FinalLimit> {
        let from_room = self.rooms.read_cached_view(auction, FinalLimit::of).flatten();
        from_room.or_else(|| self.new_bidders.cached(auction, map_epoch))
    }
}
