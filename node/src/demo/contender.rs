//! A bot that bids and records a history: each bid's send time, response time and verdict, on the harness's clock.
//! A bid without a verdict stays open until `settle` retries it with the same idempotency key.

use super::crowd::{Door, Guest};
use client::bots::Seen;
use client::wire::Verdict;
use client::{BidError, Dice};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// An accepted bid.
#[derive(Clone, Debug)]
pub(super) struct Accepted {
    /// The auction.
    pub(super) auction: String,
    /// The bidder's user id.
    pub(super) user: String,
    /// The bid's idempotency key.
    pub(super) id: String,
    /// The amount bid.
    pub(super) amount: u64,
    /// Taken before the bid was sent.
    pub(super) sent: Instant,
    /// Taken after the verdict was read.
    pub(super) got: Instant,
    /// The verdict.
    pub(super) verdict: Verdict,
}

/// A bid whose outcome is not known yet.
#[derive(Clone, Debug)]
pub(super) struct Open {
    id: String,
    amount: u64,
    sent: Instant,
}

/// The bid log of one bidder.
#[derive(Debug, Default)]
pub(super) struct Books {
    auction: String,
    user: String,
    token: String,
    /// Accepted bids, in order.
    pub(super) accepted: Vec<Accepted>,
    /// Counts of rejected bids, by error code.
    pub(super) refused: BTreeMap<String, u64>,
    /// Bids without a verdict so far.
    pub(super) open: Vec<Open>,
}

impl Books {
    /// Retries each open bid over HTTP with its original idempotency key, trying nodes until one responds. Only a
    /// verdict resolves a bid: a rejection by the edge says nothing about the earlier attempt.
    pub(super) async fn settle(&mut self, door: &Door) {
        let api = door.api().with_token(&self.token);
        for bid in std::mem::take(&mut self.open) {
            match api.bid(&self.auction, bid.amount, &bid.id).await {
                Ok(verdict) => self.book(bid, verdict),
                Err(error) => {
                    tracing::error!(auction = self.auction, bid = bid.id, %error, "a bid's outcome stays unknown");
                    self.open.push(bid);
                }
            }
        }
    }

    fn book(&mut self, bid: Open, verdict: Verdict) {
        match &verdict.code {
            None => self.accepted.push(Accepted {
                auction: self.auction.clone(),
                user: self.user.clone(),
                id: bid.id,
                amount: bid.amount,
                sent: bid.sent,
                got: Instant::now(),
                verdict,
            }),
            Some(code) => *self.refused.entry(code.clone()).or_default() += 1,
        }
    }
}

/// A bidder bot that records its bids.
pub(super) struct Contender {
    /// The signed-in user and its WebSocket.
    pub(super) guest: Guest,
    /// The auction to bid on.
    pub(super) auction: String,
    /// RNG seed for think times and raises.
    pub(super) seed: u64,
    /// Minimum and maximum think time between bids.
    pub(super) think_ms: (u64, u64),
}

impl Contender {
    /// Bids until the auction closes or `stop` is cancelled.
    pub(super) async fn run(mut self, stop: CancellationToken) -> Books {
        let mut dice = Dice::new(self.seed);
        let mut seen = Seen::default();
        let user = self.guest.session.user.id.clone();
        let mut books = Books {
            auction: self.auction.clone(),
            user: user.clone(),
            token: self.guest.session.token.clone(),
            ..Books::default()
        };
        self.guest.socket.join(&self.auction).await;
        while !seen.closed() {
            let think = Duration::from_millis(dice.between(self.think_ms.0, self.think_ms.1));
            if !self.watch(&mut seen, think, &stop).await {
                break;
            }
            let live = seen
                .auction
                .as_ref()
                .filter(|a| a.phase == "live" && a.leader.as_deref() != Some(&user));
            let Some(auction) = live else { continue };
            let step = auction.increments.first().map_or(1, |row| row[1]);
            let amount = auction.least.saturating_add(step * dice.below(3));
            self.bid(&mut seen, &mut books, amount, dice.id("s-")).await;
        }
        books
    }

    async fn bid(&mut self, seen: &mut Seen, books: &mut Books, amount: u64, id: String) {
        let sent = Instant::now();
        let socket = self.guest.socket.clone();
        let bid = socket.bid(&self.auction, amount, &id);
        tokio::pin!(bid);
        let verdict = loop {
            tokio::select! {
                verdict = &mut bid => break verdict,
                Some(notice) = self.guest.notices.recv() => seen.take(&self.auction, &notice),
            }
        };
        let bid = Open {
            id: id.clone(),
            amount,
            sent,
        };
        match verdict {
            Ok(verdict) => {
                seen.judged(&verdict);
                books.book(bid, verdict);
            }
            Err(BidError::Refused(problem)) => *books.refused.entry(problem.code).or_default() += 1,
            Err(BidError::Full) => {}
            Err(BidError::Unknown | BidError::Closed) => books.open.push(bid),
        }
    }

    /// Processes room updates for `time`. Returns false if the bot must stop.
    async fn watch(&mut self, seen: &mut Seen, time: Duration, stop: &CancellationToken) -> bool {
        let until = tokio::time::Instant::now() + time;
        loop {
            tokio::select! {
                () = stop.cancelled() => return false,
                () = tokio::time::sleep_until(until) => return true,
                notice = self.guest.notices.recv() => match notice {
                    Some(notice) => seen.take(&self.auction, &notice),
                    None => return false,
                },
            }
        }
    }
}
