//! Sends WebSocket bids to their shards without a task, future, timer or channel per bid.
//!
//! ```text
//!   session --send--> admission --> the shard's table of sent bids --> port --> leader
//!   receiver <-- verdict ---------------'   ^---- reply, on the task that got it ----'
//!                                           '---- sweeper: a timeout or a new leader counts as `Unknown`
//! ```
//!
//! Only a bid that must queue for admission, or whose first reply is not a verdict, gets a task. The latter continues
//! with the retries of [`ShardRouter`](router_core::routing::ShardRouter). No step waits for the session, so a client that
//! stops reading holds no admission permit.
//!
//! A new bidder's bids first wait for their reservations, in one task per bidder and lot that keeps their order.
//!
//! The task that removes a bid from the table resolves it. A bid is therefore resolved once, and a late reply is ignored.

use super::submit::{CommandSubmitter, Screening, bid_span, shed};
use auction::{AuctionId, Command, Id, Reply, ReplySink, ReplyTo, Verdict};
use parking_lot::{Mutex, RwLock};
use placement::ShardId;
use router_core::{
    http::problem::Problem,
    ports::OutgoingCommand,
    routing::{
        ATTEMPT_CHECK_INTERVAL, Route,
        bid_queue::{Admission, Permit, QueuedBid},
    },
};
use site_types::destination::Destination;
use std::{
    collections::{HashMap, VecDeque},
    sync::{Arc, Once, Weak},
    time::Instant,
};
use tokio::{runtime::Handle, sync::Notify};
use tracing::{Instrument as _, Span};

/// The destination of one bid's outcome.
pub trait VerdictReceiver: Send + 'static {
    /// Runs on an arbitrary task, so it must not block.
    fn receive(self, bid: &Command, outcome: Result<Verdict, Problem>);
}

struct Bid<R> {
    command: Command,
    receiver: R,
    span: Span,
    started: Instant,
    screening: Screening,
}

impl<R: VerdictReceiver> Bid<R> {
    fn finish(self, submitter: &CommandSubmitter, outcome: Result<Verdict, Problem>) {
        let (bidder, auction) = (&self.command.actor.id, &self.command.auction);
        let outcome = self.screening.explain(outcome);
        submitter.record_bid(bidder, auction, &outcome, &self.span, self.started);
        self.receiver.receive(&self.command, outcome);
    }
}

struct UnreservedBid<R> {
    bid: Bid<R>,
    shard: ShardId,
    deadline: tokio::time::Instant,
}

/// The bids that must keep their order while they wait for reservations.
#[derive(Clone, PartialEq, Eq, Hash)]
struct BidderOnLot {
    bidder: Id,
    auction: AuctionId,
}

/// A bid whose first attempt is in flight. It keeps its permit across retries.
struct SentBid<R> {
    bid: Bid<R>,
    outgoing: OutgoingCommand,
    route: Route,
    permit: Permit,
}

impl<R: VerdictReceiver> SentBid<R> {
    fn finish(self, submitter: &CommandSubmitter, outcome: Result<Verdict, Problem>) {
        let outcome = outcome.and_then(|verdict| submitter.receive_verdict(&self.bid.command, verdict));
        drop(self.permit);
        self.bid.finish(submitter, outcome);
    }
}

/// Dispatches the bids of all sessions.
pub struct BidDispatcher<R> {
    submitter: Arc<CommandSubmitter>,
    shards: RwLock<HashMap<ShardId, Arc<ShardBids<R>>>>,
    /// An entry exists while its task runs. Bounded by the bids that each session may have in flight.
    reserving: Mutex<HashMap<BidderOnLot, VecDeque<UnreservedBid<R>>>>,
    start_sweeper: Once,
    wake_sweeper: Arc<Notify>,
}

impl<R: VerdictReceiver> BidDispatcher<R> {
    pub fn new(submitter: Arc<CommandSubmitter>) -> Arc<BidDispatcher<R>> {
        Arc::new(BidDispatcher {
            submitter,
            shards: RwLock::default(),
            reserving: Mutex::default(),
            start_sweeper: Once::new(),
            wake_sweeper: Arc::default(),
        })
    }

    /// Submits a bid. `receiver` gets its outcome, possibly before this returns.
    pub fn send(self: &Arc<Self>, mut command: Command, destination: Option<&Destination>, receiver: R) {
        let (submitter, span, started) = (&self.submitter, bid_span(&command), Instant::now());
        let shard = submitter.routes.shard_of(&command.auction);
        let is_allowed = submitter.ships_to(&command.auction, destination);
        let screening = Screening::apply(is_allowed, &mut command.actor);
        submitter.prepare(shard, &mut command);
        let bid = Bid {
            command,
            receiver,
            span,
            started,
            screening,
        };
        if submitter.is_new_bidder(&bid.command.actor) {
            self.reserve_and_admit(shard, bid);
        } else {
            self.admit(shard, bid);
        }
    }

    fn reserve_and_admit(self: &Arc<Self>, shard: ShardId, bid: Bid<R>) {
        let needs_reservation = self.submitter.needs_reservation(&bid.command);
        let key = BidderOnLot {
            bidder: bid.command.actor.id.clone(),
            auction: bid.command.auction.clone(),
        };
        let mut reserving = self.reserving.lock();
        let has_task = reserving.contains_key(&key);
        if !needs_reservation && !has_task {
            drop(reserving);
            return self.admit(shard, bid);
        }
        let deadline = self.submitter.reservation_deadline();
        reserving
            .entry(key.clone())
            .or_default()
            .push_back(UnreservedBid { bid, shard, deadline });
        drop(reserving);
        if !has_task {
            erased::spawn(self.clone().reserve_in_turn(key));
        }
    }

    async fn reserve_in_turn(self: Arc<Self>, key: BidderOnLot) {
        while let Some(mut next) = self.next_unreserved(&key) {
            let reserved = if self.submitter.needs_reservation(&next.bid.command) {
                self.submitter.reserve(&mut next.bid.command, next.deadline).await
            } else {
                Ok(())
            };
            match reserved {
                Ok(()) => self.admit(next.shard, next.bid),
                Err(problem) => next.bid.finish(&self.submitter, Err(problem)),
            }
        }
    }

    fn next_unreserved(&self, key: &BidderOnLot) -> Option<UnreservedBid<R>> {
        let mut reserving = self.reserving.lock();
        let next = reserving.get_mut(key)?.pop_front();
        if next.is_none() {
            reserving.remove(key);
        }
        next
    }

    fn admit(self: &Arc<Self>, shard: ShardId, bid: Bid<R>) {
        let submitter = &self.submitter;
        match submitter.admit(shard, &bid.command) {
            Ok(Admission::Granted(permit)) => self.shard(shard).send(bid, permit),
            Ok(Admission::Queued(queued)) => {
                tokio::spawn(self.shard(shard).send_in_turn(bid, queued));
            }
            Err(problem) => bid.finish(submitter, Err(problem)),
        }
    }

    fn shard(self: &Arc<Self>, shard: ShardId) -> Arc<ShardBids<R>> {
        let existing = self.shards.read().get(&shard).cloned();
        existing.unwrap_or_else(|| {
            self.start_sweeper.call_once(|| {
                tokio::spawn(run_sweeper(Arc::downgrade(self), self.wake_sweeper.clone()));
            });
            let new = Arc::new(ShardBids {
                shard,
                submitter: self.submitter.clone(),
                runtime: Handle::current(),
                wake_sweeper: self.wake_sweeper.clone(),
                table: Mutex::new(SentBids {
                    last_token: 0,
                    by_token: HashMap::new(),
                }),
            });
            self.shards.write().entry(shard).or_insert(new).clone()
        })
    }

    /// Retries the overdue bids of all shards. Returns whether any first attempt is still in flight.
    fn sweep(&self) -> bool {
        let shards: Vec<Arc<ShardBids<R>>> = self.shards.read().values().cloned().collect();
        let (now, mut in_flight) = (Instant::now(), 0);
        for shard in &shards {
            in_flight += shard.retry_overdue(now);
        }
        in_flight > 0
    }
}

impl<R> Drop for BidDispatcher<R> {
    fn drop(&mut self) {
        self.wake_sweeper.notify_one();
    }
}

/// Sweeps while bids are in flight. A bid that enters an empty table leaves a permit in `wake`, so none is missed.
async fn run_sweeper<R: VerdictReceiver>(dispatcher: Weak<BidDispatcher<R>>, wake: Arc<Notify>) {
    loop {
        tokio::time::sleep(ATTEMPT_CHECK_INTERVAL / 2).await;
        let Some(is_busy) = dispatcher.upgrade().map(|dispatcher| dispatcher.sweep()) else {
            return;
        };
        if !is_busy {
            wake.notified().await;
        }
    }
}

struct SentBids<R> {
    last_token: u64,
    /// Bounded by the admission permits.
    by_token: HashMap<u64, SentBid<R>>,
}

/// The bids in flight to one shard.
struct ShardBids<R> {
    shard: ShardId,
    submitter: Arc<CommandSubmitter>,
    /// A reply can also come from a destructor, outside the runtime.
    runtime: Handle,
    wake_sweeper: Arc<Notify>,
    /// Never held while calling the port, which may reply at once.
    table: Mutex<SentBids<R>>,
}

impl<R: VerdictReceiver> ShardBids<R> {
    fn send(self: Arc<Self>, bid: Bid<R>, permit: Permit) {
        let route = match self.submitter.routes.route(self.shard) {
            Ok(route) => route,
            Err(error) => return bid.finish(&self.submitter, Err(error.into())),
        };
        let port = self.submitter.routes.auctions.clone();
        let outgoing = OutgoingCommand::new(&*port, bid.command.clone());
        let (command, span) = (outgoing.clone(), bid.span.clone());
        let mut table = self.table.lock();
        table.last_token += 1;
        let (token, is_first) = (table.last_token, table.by_token.is_empty());
        table.by_token.insert(
            token,
            SentBid {
                bid,
                outgoing,
                route,
                permit,
            },
        );
        drop(table);
        if is_first {
            self.wake_sweeper.notify_one();
        }
        let reply_to = ReplyTo::new(self, token);
        span.in_scope(|| port.send(route.node, route.shard, route.epoch, command, reply_to));
    }

    async fn send_in_turn(self: Arc<Self>, bid: Bid<R>, queued: QueuedBid) {
        match queued.wait().await {
            // Higher bids have gone ahead, so this one may be too low by now.
            Ok(permit) => match self.submitter.final_verdict(&bid.command) {
                Some(verdict) => bid.finish(&self.submitter, Ok(verdict)),
                None => self.send(bid, permit),
            },
            Err(busy) => bid.finish(&self.submitter, Err(shed(busy))),
        }
    }

    fn retry(&self, sent: SentBid<R>, first_reply: Reply) {
        let (submitter, span) = (self.submitter.clone(), sent.bid.span.clone());
        let retries = async move {
            let (routes, command) = (&submitter.routes, &sent.outgoing);
            let outcome = routes.submit_from(sent.route, Some(first_reply), command).await;
            sent.finish(&submitter, outcome.map_err(Problem::from));
        };
        self.runtime.spawn(retries.instrument(span));
    }

    /// Retries the overdue bids, oldest first, and returns the number of the others.
    fn retry_overdue(&self, now: Instant) -> usize {
        let (routes, mut table) = (&self.submitter.routes, self.table.lock());
        let is_overdue = |_: &u64, sent: &mut SentBid<R>| routes.is_overdue(sent.route, now);
        let mut overdue: Vec<(u64, SentBid<R>)> = table.by_token.extract_if(is_overdue).collect();
        let others = table.by_token.len();
        drop(table);
        overdue.sort_unstable_by_key(|(token, _)| *token);
        for (_, sent) in overdue {
            self.retry(sent, Reply::Unknown);
        }
        others
    }
}

impl<R: VerdictReceiver> ReplySink for ShardBids<R> {
    fn deliver(self: Arc<Self>, token: u64, reply: Reply) {
        let removed = self.table.lock().by_token.remove(&token);
        let Some(sent) = removed else { return };
        match reply {
            Reply::Verdict(verdict) => {
                self.submitter.routes.record_verdict(sent.route);
                sent.finish(&self.submitter, Ok(verdict));
            }
            other => self.retry(sent, other),
        }
    }
}
