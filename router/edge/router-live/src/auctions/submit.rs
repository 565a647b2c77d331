//! The path of a bid or any other auction command from this edge to its shard, shared by HTTP and WebSockets.
//!
//! A bid that the local replica or the auction's room can already decide is answered here. Any other passes admission
//! control and goes to the shard's leader through the [`ShardRouter`], which retries until there is a verdict.
//! `dispatch` runs the same steps for a WebSocket's bids, without a future.

mod clock_bounds;
mod new_bidders;
mod screening;

pub use clock_bounds::ClockBounds;
pub use new_bidders::NewBidderGate;
pub use screening::Screening;

use crate::{
    ports::{BidReservations, LotDestinations, UserDirectory},
    room::Rooms,
};
use admission::Busy;
use auction::{Action, AuctionId, Command, FIRST_SENT_BACKDATE_MS, Id, Money, ShardTime, Verdict};
use placement::ShardId;
use router_core::{
    bid_stats::{self, BidOutcome},
    http::problem::{EdgeCode, Problem},
    metrics,
    options::Options,
    routing::{
        ShardRouter,
        bid_queue::{Admission, AdmissionControl},
    },
};
use site_types::destination::Destination;
use std::{sync::Arc, time::Instant};
use tracing::{Instrument, Span};
use tracing_opentelemetry::OpenTelemetrySpanExt;

/// How much older than a bid the state may be that rejects it as `low`. It is less than the backdating, because the edge
/// that gets a retry may have a later clock, and so cap `sent` less.
const STATE_AGE_MAX_MS: u64 = FIRST_SENT_BACKDATE_MS - 1_000;

/// Builds a maximum (proxy) bid. The random salt keeps its published commitment from revealing the amount.
pub fn max_bid(maximum: Money) -> Action {
    Action::MaxBid {
        maximum,
        salt: rand::random(),
    }
}

/// The amount of a bid, or `None` for another action.
fn bid_amount(action: &Action) -> Option<Money> {
    match action {
        Action::Bid { amount } | Action::MaxBid { maximum: amount, .. } => Some(*amount),
        _ => None,
    }
}

pub(super) fn bid_span(command: &Command) -> Span {
    tracing::info_span!("edge.bid", auction = %command.auction, outcome = tracing::field::Empty)
}

/// Counts a bid that admission control shed, and returns its error.
pub(super) fn shed(busy: Busy) -> Problem {
    metrics::bid_shed();
    busy.into()
}

/// Submits auction commands.
pub struct CommandSubmitter {
    pub options: Arc<Options>,
    pub routes: Arc<ShardRouter>,
    pub users: Arc<dyn UserDirectory>,
    pub rooms: Arc<Rooms>,
    pub admission: AdmissionControl,
    pub reservations: Arc<dyn BidReservations>,
    pub new_bidders: NewBidderGate,
    pub destinations: Arc<dyn LotDestinations>,
    pub clock_bounds: ClockBounds,
}

/// A bid's outcome, and the code that labels it in metrics and traces.
fn classify(result: Result<&Verdict, &Problem>) -> (BidOutcome, &'static str) {
    match result.map(|verdict| verdict.outcome) {
        Ok(Ok(())) => (BidOutcome::Accepted, "accepted"),
        Ok(Err(reason)) => (BidOutcome::Rejected, reason.code()),
        Err(problem) if problem.status >= 500 => (BidOutcome::Failed, problem.code),
        Err(problem) => (BidOutcome::Rejected, problem.code),
    }
}

impl CommandSubmitter {
    /// Submits a bid from HTTP. Starts a trace, or continues `parent`.
    pub async fn bid(
        &self,
        mut command: Command,
        destination: Option<Destination>,
        parent: Option<opentelemetry::Context>,
    ) -> Result<Verdict, Problem> {
        let span = bid_span(&command);
        if let Some(parent) = parent {
            // Fails only if no tracing layer is installed, and then there is no trace to continue.
            let _ = span.set_parent(parent);
        }
        let started = Instant::now();
        let (who, auction) = (command.actor.id.clone(), command.auction.clone());
        let is_allowed = self.ships_to(&auction, destination.as_ref());
        let screening = Screening::apply(is_allowed, &mut command.actor);
        let verdict = screening.explain(self.submit(command).instrument(span.clone()).await);
        self.record_bid(&who, &auction, &verdict, &span, started);
        verdict
    }

    /// A bidder without a destination passes.
    pub(super) fn ships_to(&self, lot: &AuctionId, destination: Option<&Destination>) -> bool {
        destination.is_none_or(|destination| self.destinations.ships_to(lot, destination))
    }

    /// Records a bid's outcome in the metrics, its trace and the bidder's index.
    pub(super) fn record_bid(
        &self,
        bidder: &Id,
        auction: &AuctionId,
        verdict: &Result<Verdict, Problem>,
        span: &Span,
        started: Instant,
    ) {
        let (outcome, code) = classify(verdict.as_ref());
        if outcome == BidOutcome::Accepted {
            self.users.index_bid(bidder, auction);
        }
        span.record("outcome", code);
        self.count_bid(auction, outcome, code, started);
    }

    fn count_bid(&self, auction: &AuctionId, outcome: BidOutcome, code: &'static str, started: Instant) {
        let latency = started.elapsed();
        metrics::bid(code, latency);
        bid_stats::record(self.routes.shard_of(auction), outcome, latency);
    }

    /// Returns a bid's verdict if this edge can already determine it. Under load, most bids are too low on arrival.
    pub fn local_verdict(&self, command: &Command, destination: Option<&Destination>) -> Option<Verdict> {
        if !self.ships_to(&command.auction, destination) {
            return None;
        }
        let started = Instant::now();
        let verdict = self.screen(command, command.first_sent)?;
        let (outcome, code) = classify(Ok(&verdict));
        if outcome == BidOutcome::Accepted {
            // This is a retry. The edge that took the first attempt may have died before it updated the index.
            self.users.index_bid(&command.actor.id, &command.auction);
        }
        self.count_bid(&command.auction, outcome, code, started);
        Some(verdict)
    }

    /// The verdict of a command that has passed `prepare`, if this edge can determine it.
    pub(super) fn final_verdict(&self, command: &Command) -> Option<Verdict> {
        self.screen(
            command,
            command.first_sent.map(|sent| sent.plus(FIRST_SENT_BACKDATE_MS)),
        )
    }

    /// Asks the local replica, or the auction's room if this node has none. `sent` is not backdated.
    fn screen(&self, command: &Command, sent: Option<ShardTime>) -> Option<Verdict> {
        let shard = self.routes.shard_of(&command.auction);
        let from_room = || {
            let has_replica = self.routes.map().replica_on(shard, self.routes.me()).is_some();
            if has_replica {
                return None;
            }
            self.rooms.get(&command.auction)?.screen_bid(command)
        };
        let verdict = self.routes.auctions.local_verdict(shard, command).or_else(from_room)?;
        let latest = self
            .clock_bounds
            .latest(shard, self.running_clock(shard), Instant::now());
        let sent = sent.map_or(latest, |sent| sent.min(latest));
        if !verdict.is_final_for(Some(ShardTime(sent.0.saturating_sub(STATE_AGE_MAX_MS)))) {
            return None;
        }
        metrics::local_verdict();
        Some(verdict)
    }

    /// Submits a command and retries until it has a verdict.
    pub async fn submit(&self, mut command: Command) -> Result<Verdict, Problem> {
        let shard = self.routes.shard_of(&command.auction);
        self.prepare(shard, &mut command);
        if self.needs_reservation(&command) {
            Box::pin(self.reserve(&mut command, self.reservation_deadline())).await?;
        }
        let admission = bid_amount(&command.action).map(|_| self.admit(shard, &command));
        let _permit = match admission.transpose()? {
            None => None,
            Some(Admission::Granted(permit)) => Some(permit),
            Some(Admission::Queued(queued)) => {
                let permit = queued.wait().await.map_err(shed)?;
                // Higher bids have gone ahead.
                if let Some(verdict) = self.final_verdict(&command) {
                    return Ok(verdict);
                }
                Some(permit)
            }
        };
        let verdict = self.routes.submit(command.clone()).await?;
        self.receive_verdict(&command, verdict)
    }

    /// Sets a command's `first_sent`, once for all retries, so that a delayed duplicate cannot pass as a new command.
    pub(super) fn prepare(&self, shard: ShardId, command: &mut Command) {
        command.first_sent = self
            .first_sent(shard, command)
            .map(|sent| ShardTime(sent.0.saturating_sub(FIRST_SENT_BACKDATE_MS)));
    }

    /// Passes the leader's verdict on to the auction's room and to admission control. Fails with a retryable error
    /// on a `low` from a state that is older than the bid, as a deposed leader's can be.
    pub(super) fn receive_verdict(&self, command: &Command, verdict: Verdict) -> Result<Verdict, Problem> {
        if !verdict.is_final_for(command.first_sent) {
            return Err(
                Problem::edge(EdgeCode::Unavailable).with_detail("the shard's clock is behind the bid's `sent`")
            );
        }
        if let Some(room) = self.rooms.get(&command.auction) {
            room.expect(verdict.seq);
            room.confirm_price(&verdict);
        }
        if let (Some(_), Err(reason)) = (bid_amount(&command.action), verdict.outcome) {
            let (auction, bidder) = (command.auction.clone(), command.actor.id.clone());
            self.admission.note_rejection(auction, bidder, reason, Instant::now());
        }
        Ok(verdict)
    }

    /// Runs admission control for a bid. See [`router_core::routing::bid_queue`].
    pub(super) fn admit(&self, shard: ShardId, bid: &Command) -> Result<Admission, Problem> {
        let credit = match self.routes.auctions.admission_credit(shard) {
            Some(granted) => {
                let reported = self.routes.auctions.admission_edges(shard);
                let edges = reported.map_or_else(|| self.routes.map().nodes.len(), |edges| edges as usize);
                (granted as usize / edges.max(1)).min(self.options.shard_bids_max)
            }
            None => self.options.shard_bids_max,
        };
        let amount = bid_amount(&bid.action).unwrap_or(0);
        let rank = || self.admission.rank(&bid.auction, &bid.actor.id, amount, Instant::now());
        self.admission
            .enter(shard, &bid.auction, &bid.actor.id, rank, credit)
            .map_err(shed)
    }

    /// The shard time at which a command's id was first sent: the client's value capped at the current time, or the
    /// current time if the client gave none.
    fn first_sent(&self, shard: ShardId, command: &Command) -> Option<ShardTime> {
        match (command.first_sent, self.running_clock(shard)) {
            (Some(sent), Some(now)) => Some(sent.min(now)),
            (sent, now) => sent.or(now),
        }
    }

    /// A stalled clock estimate is ignored, because it may be arbitrarily wrong.
    fn running_clock(&self, shard: ShardId) -> Option<ShardTime> {
        let clock = self.routes.clocks.clock(shard);
        clock.filter(|clock| !clock.stalled).map(|clock| clock.now)
    }
}
