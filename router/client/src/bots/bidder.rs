//! A bidding bot: after a random think time it outbids the leader, until it reaches its budget.

use super::AuctionTracker;
use crate::{BidError, SeededRng, Socket, SocketEvents, wire::Verdict};
use std::{collections::BTreeMap, time::Duration};
use tokio_util::sync::CancellationToken;

/// Configuration of a [`Bidder`].
#[derive(Clone, Debug)]
pub struct BidderOptions {
    /// The auction to bid in.
    pub auction: String,
    /// The user id of the socket's token.
    pub user: String,
    /// RNG seed.
    pub seed: u64,
    /// Minimum think time before a bid.
    pub think_min: Duration,
    /// Maximum think time before a bid.
    pub think_max: Duration,
    /// The most increments that it adds to the minimum next bid.
    pub eager: u64,
    /// The highest amount it bids.
    pub budget: u64,
    /// Maximum number of bids.
    pub bids_max: u64,
}

/// The outcomes of a bot's bids.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BidderReport {
    /// Accepted bids as (id, amount), in order.
    pub accepted: Vec<(String, u64)>,
    /// Number of rejected bids by error code.
    pub refused: BTreeMap<String, u64>,
    /// Number of bids without a verdict.
    pub unknown: u64,
}

/// A bidding bot on its own socket.
pub struct Bidder {
    socket: Socket,
    notices: SocketEvents,
    options: BidderOptions,
}

impl Bidder {
    /// Creates a bot that uses `socket`, which must be authenticated.
    #[must_use]
    pub fn new(socket: Socket, notices: SocketEvents, options: BidderOptions) -> Bidder {
        Bidder {
            socket,
            notices,
            options,
        }
    }

    /// Bids until the auction closes, the budget or the bid limit is reached, or `stop` is cancelled.
    pub async fn run(mut self, stop: CancellationToken) -> BidderReport {
        let mut rng = SeededRng::new(self.options.seed);
        let (mut view, mut report) = (AuctionTracker::default(), BidderReport::default());
        let mut bids = 0;
        self.socket.join(&self.options.auction).await;
        while bids < self.options.bids_max && !view.closed() {
            let think = rng.between(
                self.options.think_min.as_millis() as u64,
                self.options.think_max.as_millis() as u64,
            );
            if !self.watch(&mut view, Duration::from_millis(think), &stop).await {
                break;
            }
            let Some(amount) = self.next_amount(&view, &mut rng) else {
                continue;
            };
            if amount > self.options.budget {
                break;
            }
            bids += 1;
            let id = rng.id("b-");
            match self.bid(&mut view, amount, &id).await {
                Ok(verdict) => {
                    view.judged(&verdict);
                    match verdict.code {
                        None => report.accepted.push((id, amount)),
                        Some(code) => *report.refused.entry(code).or_default() += 1,
                    }
                }
                Err(BidError::Refused(problem)) => *report.refused.entry(problem.code).or_default() += 1,
                Err(BidError::Full) => {}
                Err(BidError::Unknown) => report.unknown += 1,
                Err(BidError::Closed) => {
                    report.unknown += 1;
                    break;
                }
            }
        }
        report
    }

    /// Places one bid. Keeps reading socket events meanwhile, because a full channel would block the verdict.
    async fn bid(&mut self, view: &mut AuctionTracker, amount: u64, id: &str) -> Result<Verdict, BidError> {
        let bid = self.socket.bid(&self.options.auction, amount, id);
        tokio::pin!(bid);
        loop {
            tokio::select! {
                verdict = &mut bid => return verdict,
                Some(notice) = self.notices.recv() => view.take(&self.options.auction, &notice),
            }
        }
    }

    /// Applies socket events for `time`. Returns false if the bot should stop.
    async fn watch(&mut self, view: &mut AuctionTracker, time: Duration, stop: &CancellationToken) -> bool {
        let until = tokio::time::Instant::now() + time;
        loop {
            tokio::select! {
                () = stop.cancelled() => return false,
                () = tokio::time::sleep_until(until) => return true,
                notice = self.notices.recv() => match notice {
                    Some(notice) => view.take(&self.options.auction, &notice),
                    None => return false,
                },
            }
        }
    }

    /// The amount to bid now. `None` if the bot leads or the auction is not live.
    fn next_amount(&self, view: &AuctionTracker, rng: &mut SeededRng) -> Option<u64> {
        let auction = view.auction.as_ref().filter(|auction| auction.phase == "live")?;
        if auction.leader.as_ref() == Some(&self.options.user) {
            return None;
        }
        let raise = super::increment_at(&auction.increments, auction.price);
        Some(
            auction
                .min_next_bid
                .saturating_add(raise.saturating_mul(rng.below(self.options.eager + 1))),
        )
    }
}
