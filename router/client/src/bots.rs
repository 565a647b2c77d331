//! Seeded bots that bid, chat and watch. They are the demo's audience and the test harness's load.
//!
//! ```text
//!   socket --> AuctionTracker (the bot's view of the auction) --> seeded think time --> bid | chat | nothing
//! ```
//!
//! A bot sees only what a user of the web page sees. It estimates the minimum next bid from the published increments
//! and corrects it from rejections. Its options bound everything it does, and it stops when its auction closes.

mod bidder;
mod chatter;
mod watcher;

pub use bidder::{Bidder, BidderOptions, BidderReport};
pub use chatter::{Chatter, ChatterOptions, ChatterReport};
pub use watcher::{Watcher, WatcherReport};

use crate::{socket::SocketEvent, wire::Auction};

/// A bot's view of one auction.
#[derive(Clone, Debug, Default)]
pub struct AuctionTracker {
    /// The latest snapshot, updated by the events since.
    pub auction: Option<Auction>,
}

impl AuctionTracker {
    /// Applies a socket event if it concerns auction `id`.
    pub fn take(&mut self, id: &str, notice: &SocketEvent) {
        match notice {
            SocketEvent::Snap { a, auction, .. } | SocketEvent::Changed { a, auction } if a == id => {
                self.auction = Some(auction.as_ref().clone());
            }
            SocketEvent::State {
                a,
                price,
                min_next_bid,
                seq,
            } if a == id => {
                if let Some(auction) = self.auction.as_mut().filter(|auction| auction.seq < *seq) {
                    (auction.price, auction.min_next_bid, auction.seq) = (*price, *min_next_bid, *seq);
                }
            }
            SocketEvent::Event { a, event, .. } if a == id => {
                let Some(auction) = self.auction.as_mut().filter(|auction| auction.seq < event.seq) else {
                    return;
                };
                (auction.seq, auction.price, auction.leader) = (event.seq, event.price, event.leader.clone());
                auction.ends_at = Some(event.ends_at);
                auction.bids += u64::from(event.ty == "bid");
                match event.ty.as_str() {
                    "open" | "resume" => auction.phase = "live".into(),
                    "pause" => auction.phase = "paused".into(),
                    "close" => {
                        auction.phase = "closed".into();
                        auction.outcome = event.outcome.clone();
                    }
                    _ => {}
                }
                auction.min_next_bid = match auction.leader {
                    None => auction.start_price,
                    Some(_) => auction
                        .price
                        .saturating_add(increment_at(&auction.increments, auction.price)),
                };
            }
            _ => {}
        }
    }

    /// Applies a verdict, which can be newer than the events received so far.
    pub fn judged(&mut self, verdict: &crate::wire::Verdict) {
        if let Some(auction) = self.auction.as_mut().filter(|auction| auction.seq <= verdict.seq) {
            (auction.seq, auction.price, auction.min_next_bid) = (verdict.seq, verdict.price, verdict.min_next_bid);
            auction.leader = verdict.leader.clone();
            auction.phase.clone_from(&verdict.phase);
        }
    }

    /// Whether the auction has closed.
    #[must_use]
    pub fn closed(&self) -> bool {
        self.auction.as_ref().is_some_and(Auction::is_closed)
    }
}

/// The published increment at `price`. Only an estimate, since the server decides the minimum bid.
fn increment_at(increments: &[(u64, u64)], price: u64) -> u64 {
    increments
        .iter()
        .rev()
        .find(|&&(from, _)| from <= price)
        .map_or(1, |&(_, step)| step.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::Event;
    use std::time::Instant;

    fn snap(auction: Auction) -> SocketEvent {
        let position = crate::Position {
            epoch: 1,
            offset: auction.seq,
        };
        SocketEvent::Snap {
            a: "a".into(),
            position,
            auction: Box::new(auction),
            recent: Vec::new(),
            at: Instant::now(),
        }
    }

    fn event(seq: u64, ty: &str, price: u64) -> SocketEvent {
        let event = Event {
            seq,
            ty: ty.into(),
            price,
            leader: Some("kim".into()),
            ..Event::default()
        };
        SocketEvent::Event {
            a: "a".into(),
            event: Box::new(event),
            at: Instant::now(),
        }
    }

    #[test]
    fn the_view_follows_snapshots_and_events() {
        let mut seen = AuctionTracker::default();
        let increments = vec![(0, 10), (1_000, 50)];
        let auction = Auction {
            seq: 1,
            start_price: 500,
            price: 500,
            increments,
            ..Auction::default()
        };
        // The socket event, then the expected price, minimum bid and closed flag.
        for (notice, price, min_next_bid, closed) in [
            (snap(auction), 500, 0, false),
            (event(2, "bid", 500), 500, 510, false),
            (event(3, "bid", 1_000), 1_000, 1_050, false),
            (event(2, "bid", 500), 1_000, 1_050, false), // A duplicate changes nothing.
            (event(4, "close", 1_000), 1_000, 1_050, true),
        ] {
            seen.take("a", &notice);
            let now = seen.auction.clone().unwrap_or_default();
            assert_eq!(
                (now.price, now.min_next_bid, seen.closed()),
                (price, min_next_bid, closed),
                "{notice:?}"
            );
        }
        seen.take("another", &event(9, "bid", 9_999));
        assert_eq!(seen.auction.map(|a| a.price), Some(1_000));
    }
}
