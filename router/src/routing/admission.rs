//! Credit-based admission control for bids, with fair queueing per auction.
//!
//! Bids are timestamped at the leader, so a backlog on the way there would delay the timestamps of every auction in the
//! shard. Excess bids therefore queue on the edge, in one queue per auction, and only `credit` of them are in flight.
//! The leader grants what the shard can process in `lane_ms`, divided among the edges.
//!
//! ```text
//!   auction a (hot)   [||||||||||   <- full: `busy`, with a retry delay
//!   auction b         [|           round robin
//!   auction c         [||          -----------> [ in flight: credit ] --> leader --> verdict frees a permit
//! ```
//!
//! **Queue space is shared dynamically**, as at the leader: a queue may hold as many bids as there is free space, and
//! at least one. Each of k hot auctions gets 1/(k+1) of the space, and a quiet auction's bid waits for only one bid of
//! each.
//!
//! **The retry delay grows with the rejection rate**, so that retries arrive at about `RETRIES_PER_S` however many
//! bidders there are.
//!
//! Other commands bypass admission, so that a seller's pause never waits behind bids. A bid keeps its permit across
//! retries.

use crate::metrics;
use auction::AuctionId;
use parking_lot::Mutex;
use placement::ShardId;
use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::oneshot;

/// Minimum credit, so that a slow shard still makes progress.
const CREDIT_MIN: usize = 8;
/// Target rate of retries per shard.
const RETURNS_PER_S: f64 = 2_000.0;
/// Bounds of the retry delay.
const RETRY_MS: (f64, f64) = (40.0, 2_000.0);

/// The bid was shed and was definitely not applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Busy {
    pub(crate) retry_after_ms: u32,
}

/// Admission control for all shards.
#[derive(Default)]
pub(crate) struct Gates {
    gates: Mutex<HashMap<ShardId, Arc<Gate>>>,
}

impl Gates {
    /// Waits for a permit to send a bid. `credit` is this edge's share of the leader's current grant.
    pub(crate) async fn enter(&self, shard: ShardId, auction: &AuctionId, credit: usize) -> Result<Place, Busy> {
        let gate = self.gates.lock().entry(shard).or_default().clone();
        let waits = {
            let mut state = gate.state.lock();
            state.credit = credit.max(CREDIT_MIN);
            if state.waiting == 0 && state.flying < state.credit {
                state.flying += 1;
                drop(state);
                metrics::waited_at_the_gate(Duration::ZERO);
                return Ok(Place(Some(gate)));
            }
            if !state.has_room(auction) {
                return Err(state.turn_away(Instant::now()));
            }
            state.push(auction)
        };
        // The credit may have grown since the last dispatch.
        gate.let_out();
        let since = Instant::now();
        match waits.await {
            Ok(place) => {
                metrics::waited_at_the_gate(since.elapsed());
                Ok(place)
            }
            // Senders are never dropped unused. If one were, its bid would not have been applied.
            Err(_) => Err(gate.state.lock().turn_away(Instant::now())),
        }
    }
}

/// Admission control for one shard.
#[derive(Default)]
struct Gate {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    credit: usize,
    flying: usize,
    waiting: usize,
    lanes: HashMap<AuctionId, VecDeque<oneshot::Sender<Place>>>,
    turns: VecDeque<AuctionId>,
    /// Recent rejections, decaying exponentially with a time constant of one second.
    turned: f64,
    turned_at: Option<Instant>,
}

impl State {
    /// Queue space equals the credit, so a bid waits for about two round trips at most.
    fn has_room(&self, auction: &AuctionId) -> bool {
        let free = self.credit.saturating_sub(self.waiting).max(1);
        let depth = self.lanes.get(auction).map_or(0, VecDeque::len);
        // The second condition bounds the total when many auctions each use their guaranteed slot.
        depth < free && self.waiting < self.credit * 2
    }

    fn push(&mut self, auction: &AuctionId) -> oneshot::Receiver<Place> {
        let (place, waits) = oneshot::channel();
        let lane = self.lanes.entry(auction.clone()).or_default();
        if lane.is_empty() {
            self.turns.push_back(auction.clone());
        }
        lane.push_back(place);
        self.waiting += 1;
        waits
    }

    /// The next waiter in round-robin order, if there is credit.
    fn next(&mut self) -> Option<oneshot::Sender<Place>> {
        if self.flying >= self.credit {
            return None;
        }
        let auction = self.turns.pop_front()?;
        let lane = self.lanes.get_mut(&auction)?;
        let next = lane.pop_front();
        if lane.is_empty() {
            self.lanes.remove(&auction);
        } else {
            self.turns.push_back(auction);
        }
        self.waiting -= usize::from(next.is_some());
        self.flying += usize::from(next.is_some());
        next
    }

    fn turn_away(&mut self, now: Instant) -> Busy {
        let passed = self
            .turned_at
            .map_or(Duration::ZERO, |at| now.saturating_duration_since(at));
        self.turned = self.turned * (-passed.as_secs_f64()).exp() + 1.0;
        self.turned_at = Some(now);
        let wait = (self.turned / RETURNS_PER_S * 1e3).clamp(RETRY_MS.0, RETRY_MS.1);
        Busy {
            retry_after_ms: wait as u32,
        }
    }
}

impl Gate {
    /// Hands out permits while there is credit. Sends outside the lock, because dropping a permit takes the lock.
    fn let_out(self: &Arc<Gate>) {
        loop {
            let Some(next) = self.state.lock().next() else { return };
            // The waiter is gone. Release the permit here, because its `Drop` would recurse once per cancelled waiter.
            if let Err(mut place) = next.send(Place(Some(self.clone()))) {
                place.0 = None;
                self.state.lock().flying -= 1;
            }
        }
    }
}

/// The right to have one bid in flight. Released on drop.
pub(crate) struct Place(Option<Arc<Gate>>);

impl Drop for Place {
    fn drop(&mut self) {
        if let Some(gate) = self.0.take() {
            gate.state.lock().flying -= 1;
            gate.let_out();
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
    use super::*;
    use auction::Id;
    use futures_util::FutureExt as _;

    const SHARD: ShardId = ShardId(1);

    fn id(name: &str) -> AuctionId {
        Id::parse(name).unwrap()
    }

    type Entering<'a> = std::pin::Pin<Box<dyn Future<Output = Result<Place, Busy>> + 'a>>;

    /// Polls an acquisition once, and returns its result, if any, and the future.
    fn come<'a>(
        gates: &'a Gates,
        auction: &'a AuctionId,
        credit: usize,
    ) -> (Option<Result<Place, Busy>>, Entering<'a>) {
        let mut entering: Entering<'a> = Box::pin(gates.enter(SHARD, auction, credit));
        (entering.as_mut().now_or_never(), entering)
    }

    #[test]
    fn no_more_fly_than_are_granted_and_the_next_goes_when_one_is_back() {
        let (gates, a) = (Gates::default(), id("a"));
        let mut flying: Vec<Place> = (0..10).map(|_| come(&gates, &a, 10).0.unwrap().ok().unwrap()).collect();
        let (none, mut waits) = come(&gates, &a, 10);
        assert!(none.is_none(), "the eleventh waits");
        assert!(waits.as_mut().now_or_never().is_none());
        flying.pop();
        assert!(waits.as_mut().now_or_never().unwrap().is_ok(), "a place was free");
    }

    #[test]
    fn a_hot_auction_is_turned_away_and_a_newcomer_finds_room_and_goes_next() {
        let (gates, hot, quiet) = (Gates::default(), id("hot"), id("quiet"));
        let mut flying: Vec<Place> = (0..10)
            .map(|_| come(&gates, &hot, 10).0.unwrap().ok().unwrap())
            .collect();
        let mut waiting = Vec::new();
        let mut turned = 0;
        for _ in 0..100 {
            match come(&gates, &hot, 10) {
                (None, waits) => waiting.push(waits),
                (Some(Err(_)), _) => turned += 1,
                (Some(Ok(_)), _) => panic!("more fly than were granted"),
            }
        }
        assert_eq!((waiting.len(), turned), (5, 95), "half of the room is the hot one's");
        let (none, mut newcomer) = come(&gates, &quiet, 10);
        assert!(none.is_none(), "the newcomer found room");
        flying.truncate(8);
        // Keep the permits, because dropping one admits the next waiter.
        let second = newcomer.as_mut().now_or_never().unwrap();
        assert!(second.is_ok(), "second, after one of the hot auction's five");
        let out: Vec<_> = waiting.iter_mut().filter_map(|w| w.as_mut().now_or_never()).collect();
        assert_eq!(out.len(), 1, "and no more than were given back");
    }

    #[test]
    fn who_leaves_while_waiting_gives_the_place_to_the_next() {
        let (gates, a) = (Gates::default(), id("a"));
        let mut flying: Vec<Place> = (0..8).map(|_| come(&gates, &a, 8).0.unwrap().ok().unwrap()).collect();
        let (_, first) = come(&gates, &a, 8);
        let (_, mut second) = come(&gates, &a, 8);
        drop(first);
        flying.pop();
        assert!(second.as_mut().now_or_never().unwrap().is_ok());
        drop(flying);
        drop(second);
        let gate = gates.gates.lock()[&SHARD].clone();
        let state = gate.state.lock();
        assert_eq!(
            (state.flying, state.waiting, state.lanes.len()),
            (0, 0, 0),
            "nothing leaks"
        );
    }

    #[test]
    fn the_more_are_turned_away_the_later_they_come_back() {
        let (mut state, now) = (State::default(), Instant::now());
        let first = state.turn_away(now).retry_after_ms;
        let crowd = (0..3_000).map(|_| state.turn_away(now).retry_after_ms).max().unwrap();
        let storm = (0..100_000).map(|_| state.turn_away(now).retry_after_ms).max().unwrap();
        assert_eq!((first, storm), (40, 2_000));
        assert!((1_400..=1_600).contains(&crowd), "{crowd} ms for 3,000 in a second");
        let later = state.turn_away(now + Duration::from_secs(20)).retry_after_ms;
        assert_eq!(later, 40, "a storm is forgotten");
    }
}
