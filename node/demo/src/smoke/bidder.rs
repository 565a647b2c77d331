//! A bot that bids and records a history: each bid's send time, response time and verdict, on the harness's clock.
//! A bid without a verdict stays pending until `retry_pending` retries it with the same idempotency key.

use crate::guests::{ClientFactory, Guest};
use client::bots::AuctionTracker;
use client::wire::Verdict;
use client::{BidError, SeededRng};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// An accepted bid.
#[derive(Clone, Debug)]
pub(crate) struct AcceptedBid {
    /// The auction.
    pub(crate) auction: String,
    /// The bidder's user id.
    pub(crate) user: String,
    /// The bid's idempotency key.
    pub(crate) id: String,
    /// The amount bid.
    pub(crate) amount: u64,
    /// Taken before the bid was sent.
    pub(crate) sent: Instant,
    /// Taken after the verdict was read.
    pub(crate) got: Instant,
    /// The verdict.
    pub(crate) verdict: Verdict,
}

/// A bid whose outcome is not known yet.
#[derive(Clone, Debug)]
pub(crate) struct PendingBid {
    id: String,
    amount: u64,
    sent: Instant,
}

/// The bid log of one bidder.
#[derive(Debug, Default)]
pub(crate) struct BidLog {
    auction: String,
    user: String,
    token: String,
    /// Accepted bids, in order.
    pub(crate) accepted: Vec<AcceptedBid>,
    /// Counts of rejected bids, by error code.
    pub(crate) rejected: BTreeMap<String, u64>,
    /// Bids without a verdict so far.
    pub(crate) pending: Vec<PendingBid>,
}

impl BidLog {
    /// Retries each pending bid over HTTP with its original idempotency key, trying nodes until one responds. Only a
    /// verdict resolves a bid: a rejection by the edge says nothing about the earlier attempt.
    pub(crate) async fn retry_pending(&mut self, clients: &ClientFactory) {
        let api = clients.api().with_token(&self.token);
        for bid in std::mem::take(&mut self.pending) {
            match api.bid(&self.auction, bid.amount, &bid.id).await {
                Ok(verdict) => self.record(bid, verdict),
                Err(error) => {
                    tracing::error!(auction = self.auction, bid = bid.id, %error, "a bid's outcome stays unknown");
                    self.pending.push(bid);
                }
            }
        }
    }

    fn record(&mut self, bid: PendingBid, verdict: Verdict) {
        match &verdict.code {
            None => self.accepted.push(AcceptedBid {
                auction: self.auction.clone(),
                user: self.user.clone(),
                id: bid.id,
                amount: bid.amount,
                sent: bid.sent,
                got: Instant::now(),
                verdict,
            }),
            Some(code) => *self.rejected.entry(code.clone()).or_default() += 1,
        }
    }
}

/// A bidder bot that records its bids.
pub(crate) struct RecordingBidder {
    /// The signed-in user and its WebSocket.
    pub(crate) guest: Guest,
    /// The auction to bid on.
    pub(crate) auction: String,
    /// RNG seed for think times and raises.
    pub(crate) seed: u64,
    /// Minimum and maximum think time between bids.
    pub(crate) think_ms: (u64, u64),
}

impl RecordingBidder {
    /// Bids until the auction closes or `stop` is cancelled.
    pub(crate) async fn run(mut self, stop: CancellationToken) -> BidLog {
        let mut rng = SeededRng::new(self.seed);
        let mut room = AuctionTracker::default();
        let user = self.guest.session.user.id.clone();
        let mut log = BidLog {
            auction: self.auction.clone(),
            user: user.clone(),
            token: self.guest.session.token.clone(),
            ..BidLog::default()
        };
        self.guest.socket.join(&self.auction).await;
        while !room.closed() {
            let think = Duration::from_millis(rng.between(self.think_ms.0, self.think_ms.1));
            if !self.watch(&mut room, think, &stop).await {
                break;
            }
            let live = room
                .auction
                .as_ref()
                .filter(|a| a.phase == "live" && a.leader.as_deref() != Some(&user));
            let Some(auction) = live else { continue };
            let step = auction.increments.first().map_or(1, |&(_, step)| step);
            let amount = auction.min_next_bid.saturating_add(step * rng.below(3));
            self.bid(&mut room, &mut log, amount, rng.id("s-")).await;
        }
        log
    }

    async fn bid(&mut self, room: &mut AuctionTracker, log: &mut BidLog, amount: u64, id: String) {
        let sent = Instant::now();
        let socket = self.guest.socket.clone();
        let bid = socket.bid(&self.auction, amount, &id);
        tokio::pin!(bid);
        let verdict = loop {
            tokio::select! {
                verdict = &mut bid => break verdict,
                Some(notice) = self.guest.notices.recv() => room.take(&self.auction, &notice),
            }
        };
        let bid = PendingBid {
            id: id.clone(),
            amount,
            sent,
        };
        match verdict {
            Ok(verdict) => {
                room.judged(&verdict);
                log.record(bid, verdict);
            }
            Err(BidError::Refused(problem)) => *log.rejected.entry(problem.code).or_default() += 1,
            Err(BidError::Full) => {}
            Err(BidError::Unknown | BidError::Closed) => log.pending.push(bid),
        }
    }

    /// Processes room updates for `time`. Returns false if the bot must stop.
    async fn watch(&mut self, room: &mut AuctionTracker, time: Duration, stop: &CancellationToken) -> bool {
        let deadline = tokio::time::Instant::now() + time;
        loop {
            tokio::select! {
                () = stop.cancelled() => return false,
                () = tokio::time::sleep_until(deadline) => return true,
                notice = self.guest.notices.recv() => match notice {
                    Some(notice) => room.take(&self.auction, &notice),
                    None => return false,
                },
            }
        }
    }
}
