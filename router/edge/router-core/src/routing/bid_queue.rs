//! Credit-based admission control for bids, with fair queueing per auction.
//!
//! Bids are timestamped at the leader, so a backlog on the way there would delay the timestamps of every auction in the
//! shard. Excess bids therefore queue on the edge, in one queue per auction, and only `credit` of them are in flight.
//! The leader grants what the shard can process in `queue_ms`, divided among the edges that use the shard.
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
//! **The highest amount goes first** within an auction, and displaces the lowest from a full queue, so that a crowd of
//! lower bids cannot keep out the one that would win. Equal amounts keep their order of arrival. An amount
//! that the shard will not accept costs nothing to send, so such a bid ranks last (`rank`). So does any bid beyond a
//! bidder's first two in the queue, which bounds what a bidder can displace before the shard has rejected them.
//!
//! **The retry delay grows with the rejection rate**, so that retries arrive at about `RETRIES_PER_S` however many
//! bidders there are.
//!
//! Other commands bypass admission, so that a seller's pause never waits behind bids. A bid keeps its permit across
//! retries.

use crate::metrics;
use admission::{Busy, Class};
use auction::{AuctionId, Id, Money, Reason, money::MONEY_MAX};
use parking_lot::{Mutex, RwLock};
use placement::ShardId;
use quick_cache::sync::Cache;
use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::oneshot;

/// Minimum credit, so that a slow shard still makes progress.
const CREDIT_MIN: usize = 8;
/// Target rate of retries per shard.
const RETRIES_PER_S: f64 = 2_000.0;
/// Bounds of the retry delay.
const RETRY_MS: (f64, f64) = (40.0, 2_000.0);
/// How long a bidder ranks last in an auction after a rejection that a higher amount would not have avoided.
const DEMOTION_TTL: Duration = Duration::from_secs(10);
/// A bidder's waiting bids in one auction that rank by their amount. The second lets them raise the first.
const RANKED_PER_BIDDER: usize = 2;
/// Maximum remembered demotions.
const DEMOTIONS_MAX: usize = 16_384;

/// Admission control for all shards.
pub struct AdmissionControl {
    gates: RwLock<HashMap<ShardId, Arc<ShardGate>>>,
    /// When each demotion ends, by auction and bidder.
    demotions: Cache<(AuctionId, Id), Instant>,
}

impl Default for AdmissionControl {
    fn default() -> AdmissionControl {
        AdmissionControl {
            gates: RwLock::default(),
            demotions: Cache::new(DEMOTIONS_MAX),
        }
    }
}

impl AdmissionControl {
    /// The amount by which a bid is queued: its own, or 0 if the shard will probably reject it.
    pub fn rank(&self, auction: &AuctionId, bidder: &Id, amount: Money, now: Instant) -> Money {
        let demoted_until = self.demotions.get(&(auction.clone(), bidder.clone()));
        let is_demoted = demoted_until.is_some_and(|until| now < until);
        if is_demoted || amount > MONEY_MAX { 0 } else { amount }
    }

    /// Records the leader's rejection of a bid. Rejections that every bidder meets in a busy auction demote nobody.
    pub fn note_rejection(&self, auction: AuctionId, bidder: Id, reason: Reason, now: Instant) {
        use Reason::{Approval, Auth, Barred, DupBody, Expired, Limit, Own, Rate, TooBig};
        if matches!(
            reason,
            Approval | Auth | Barred | DupBody | Expired | Limit | Own | Rate | TooBig
        ) {
            self.demotions.insert((auction, bidder), now + DEMOTION_TTL);
        }
    }

    /// Gives a bid a permit or a place in the queue. `credit` is this edge's share of the leader's current grant.
    /// `rank` is called only for a bid that must wait.
    pub fn enter(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        bidder: &Id,
        rank: impl FnOnce() -> Money,
        credit: usize,
    ) -> Result<Admission, Busy> {
        let existing = self.gates.read().get(&shard).cloned();
        let gate = existing.unwrap_or_else(|| self.gates.write().entry(shard).or_default().clone());
        let permit = {
            let mut state = gate.state.lock();
            state.credit = credit.max(CREDIT_MIN);
            if state.waiting == 0 && state.in_flight < state.credit {
                state.in_flight += 1;
                drop(state);
                metrics::admission_wait(Duration::ZERO);
                return Ok(Admission::Granted(Permit { gate: Some(gate) }));
            }
            let waiting = state.queues.get(auction).map_or(0, |queue| queue.count_of(bidder));
            let amount = if waiting < RANKED_PER_BIDDER { rank() } else { 0 };
            if !state.has_room(auction) && !state.displace_lower(auction, amount) {
                return Err(state.reject(Instant::now()));
            }
            state.push(auction, bidder, amount)
        };
        // The credit may have grown since the last dispatch.
        gate.dispatch();
        let since = Instant::now();
        Ok(Admission::Queued(QueuedBid { gate, permit, since }))
    }
}

/// The result of admission control for a bid that was not shed.
pub enum Admission {
    Granted(Permit),
    Queued(QueuedBid),
}

/// A place in an auction's queue.
pub struct QueuedBid {
    gate: Arc<ShardGate>,
    permit: oneshot::Receiver<Permit>,
    since: Instant,
}

impl QueuedBid {
    /// Waits for the bid's turn. Fails if a higher bid displaces it.
    pub async fn wait(self) -> Result<Permit, Busy> {
        let Ok(permit) = self.permit.await else {
            return Err(self.gate.state.lock().reject(Instant::now()));
        };
        metrics::admission_wait(self.since.elapsed());
        Ok(permit)
    }
}

/// Admission control for one shard.
#[derive(Default)]
struct ShardGate {
    state: Mutex<GateState>,
}

/// One auction's waiting bids.
#[derive(Default)]
struct BidQueue {
    /// By amount and order of arrival. The first is sent next.
    bids: BTreeMap<(Reverse<Money>, u64), (Id, oneshot::Sender<Permit>)>,
    counts: HashMap<Id, usize>,
}

impl BidQueue {
    fn count_of(&self, bidder: &Id) -> usize {
        self.counts.get(bidder).copied().unwrap_or(0)
    }

    fn uncount(&mut self, bidder: Id) {
        match self.count_of(&bidder) {
            0 | 1 => self.counts.remove(&bidder),
            count => self.counts.insert(bidder, count - 1),
        };
    }
}

#[derive(Default)]
struct GateState {
    credit: usize,
    in_flight: usize,
    waiting: usize,
    arrivals: u64,
    /// Has exactly the auctions in `round_robin`.
    queues: HashMap<AuctionId, BidQueue>,
    round_robin: VecDeque<AuctionId>,
    /// Recent rejections, decaying exponentially with a time constant of one second.
    rejections: f64,
    rejected_at: Option<Instant>,
}

impl GateState {
    /// Queue space equals the credit, so a bid waits for about two round trips at most.
    fn has_room(&self, auction: &AuctionId) -> bool {
        let free = self.credit.saturating_sub(self.waiting).max(1);
        let depth = self.queues.get(auction).map_or(0, |queue| queue.bids.len());
        // The second condition bounds the total when many auctions each use their guaranteed slot.
        depth < free && self.waiting < self.credit * 2
    }

    /// Drops the auction's lowest waiting bid if it is below `amount`. The caller must then `push`.
    fn displace_lower(&mut self, auction: &AuctionId, amount: Money) -> bool {
        let Some(queue) = self.queues.get_mut(auction) else {
            return false;
        };
        let Some(lowest) = queue
            .bids
            .last_entry()
            .filter(|lowest| lowest.key().0 > Reverse(amount))
        else {
            return false;
        };
        let (bidder, _) = lowest.remove();
        queue.uncount(bidder);
        self.waiting -= 1;
        true
    }

    fn push(&mut self, auction: &AuctionId, bidder: &Id, amount: Money) -> oneshot::Receiver<Permit> {
        let (permit, waiter) = oneshot::channel();
        if !self.queues.contains_key(auction) {
            self.round_robin.push_back(auction.clone());
        }
        self.arrivals += 1;
        let queue = self.queues.entry(auction.clone()).or_default();
        queue
            .bids
            .insert((Reverse(amount), self.arrivals), (bidder.clone(), permit));
        *queue.counts.entry(bidder.clone()).or_default() += 1;
        self.waiting += 1;
        waiter
    }

    /// The next waiter in round-robin order, if there is credit.
    fn next(&mut self) -> Option<oneshot::Sender<Permit>> {
        if self.in_flight >= self.credit {
            return None;
        }
        let auction = self.round_robin.pop_front()?;
        let queue = self.queues.get_mut(&auction)?;
        let next = queue.bids.pop_first().map(|(_, (bidder, waiter))| {
            queue.uncount(bidder);
            waiter
        });
        if queue.bids.is_empty() {
            self.queues.remove(&auction);
        } else {
            self.round_robin.push_back(auction);
        }
        self.waiting -= usize::from(next.is_some());
        self.in_flight += usize::from(next.is_some());
        next
    }

    fn reject(&mut self, now: Instant) -> Busy {
        let elapsed = self
            .rejected_at
            .map_or(Duration::ZERO, |at| now.saturating_duration_since(at));
        self.rejections = self.rejections * (-elapsed.as_secs_f64()).exp() + 1.0;
        self.rejected_at = Some(now);
        let wait = (self.rejections / RETRIES_PER_S * 1e3).clamp(RETRY_MS.0, RETRY_MS.1);
        admission::metrics::refused(Class::Bid);
        Busy {
            retry_after_ms: wait as u32,
        }
    }
}

impl ShardGate {
    /// Hands out permits while there is credit. Sends outside the lock, because dropping a permit takes the lock.
    fn dispatch(self: &Arc<ShardGate>) {
        loop {
            let Some(next) = self.state.lock().next() else { return };
            // The waiter is gone. Release the permit here, because its `Drop` would recurse once per cancelled waiter.
            if let Err(mut permit) = next.send(Permit {
                gate: Some(self.clone()),
            }) {
                permit.gate = None;
                self.state.lock().in_flight -= 1;
            }
        }
    }
}

/// The right to have one bid in flight. Released on drop.
pub struct Permit {
    gate: Option<Arc<ShardGate>>,
}

impl Drop for Permit {
    fn drop(&mut self) {
        if let Some(gate) = self.gate.take() {
            gate.state.lock().in_flight -= 1;
            gate.dispatch();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use auction::Id;
    use futures_util::FutureExt as _;

    const SHARD: ShardId = ShardId(1);

    fn id(name: &str) -> AuctionId {
        Id::parse(name).unwrap()
    }

    impl AdmissionControl {
        async fn acquire(
            &self,
            shard: ShardId,
            auction: &AuctionId,
            amount: Money,
            credit: usize,
        ) -> Result<Permit, Busy> {
            let new_bidder = id(&format!("bidder-{}", rand::random::<u64>()));
            match self.enter(shard, auction, &new_bidder, || amount, credit)? {
                Admission::Granted(permit) => Ok(permit),
                Admission::Queued(queued) => queued.wait().await,
            }
        }
    }

    type Acquiring<'a> = std::pin::Pin<Box<dyn Future<Output = Result<Permit, Busy>> + 'a>>;

    /// Polls an acquisition once, and returns its result, if any, and the future.
    fn poll_acquire<'a>(
        gates: &'a AdmissionControl,
        auction: &'a AuctionId,
        credit: usize,
    ) -> (Option<Result<Permit, Busy>>, Acquiring<'a>) {
        let mut acquiring: Acquiring<'a> = Box::pin(gates.acquire(SHARD, auction, 100, credit));
        (acquiring.as_mut().now_or_never(), acquiring)
    }

    #[test]
    fn in_flight_bids_are_limited_to_the_credit() {
        let (gates, a) = (AdmissionControl::default(), id("a"));
        let mut in_flight: Vec<Permit> = (0..10)
            .map(|_| poll_acquire(&gates, &a, 10).0.unwrap().ok().unwrap())
            .collect();
        let (none, mut waiter) = poll_acquire(&gates, &a, 10);
        assert!(none.is_none(), "the eleventh waits");
        assert!(waiter.as_mut().now_or_never().is_none());
        in_flight.pop();
        assert!(waiter.as_mut().now_or_never().unwrap().is_ok(), "a permit was released");
    }

    #[test]
    fn one_bidders_high_bids_displace_at_most_two_others() {
        let (gates, a) = (AdmissionControl::default(), id("a"));
        let enter = |bidder: &str, amount: Money| gates.enter(SHARD, &a, &id(bidder), || amount, 20);
        let _in_flight: Vec<_> = (0..20).map(|_| enter("early", 50)).collect();
        let queued = |admission| match admission {
            Ok(Admission::Queued(queued)) => Some(queued),
            _ => None,
        };
        let honest: Vec<QueuedBid> = (0..).map_while(|n| queued(enter(&format!("b{n}"), 100))).collect();
        let barred: Vec<QueuedBid> = (0..50).filter_map(|n| queued(enter("barred", 9_000 + n))).collect();
        let displaced = honest.into_iter().filter_map(|bid| bid.wait().now_or_never());
        assert_eq!((displaced.count(), barred.len()), (2, 2));
    }

    #[test]
    fn a_hot_auction_is_shed_without_starving_a_quiet_one() {
        let (gates, hot, quiet) = (AdmissionControl::default(), id("hot"), id("quiet"));
        let mut in_flight: Vec<Permit> = (0..10)
            .map(|_| poll_acquire(&gates, &hot, 10).0.unwrap().ok().unwrap())
            .collect();
        let mut waiting = Vec::new();
        let mut rejections = 0;
        for _ in 0..100 {
            match poll_acquire(&gates, &hot, 10) {
                (None, waiter) => waiting.push(waiter),
                (Some(Err(_)), _) => rejections += 1,
                (Some(Ok(_)), _) => panic!("in-flight bids exceed the credit"),
            }
        }
        assert_eq!(
            (waiting.len(), rejections),
            (5, 95),
            "the hot auction gets half of the queue space"
        );
        let (none, mut newcomer) = poll_acquire(&gates, &quiet, 10);
        assert!(none.is_none(), "the newcomer found room");
        in_flight.truncate(8);
        // Keep the permits, because dropping one admits the next waiter.
        let second = newcomer.as_mut().now_or_never().unwrap();
        assert!(second.is_ok(), "second, after one of the hot auction's five");
        let out: Vec<_> = waiting.iter_mut().filter_map(|w| w.as_mut().now_or_never()).collect();
        assert_eq!(out.len(), 1, "and no more than were given back");
    }

    #[test]
    fn the_highest_bid_goes_first_and_displaces_the_lowest() {
        let (gates, a) = (AdmissionControl::default(), id("a"));
        let mut in_flight: Vec<Permit> = (0..8)
            .map(|_| poll_acquire(&gates, &a, 8).0.unwrap().ok().unwrap())
            .collect();
        // The queue holds four bids.
        let mut waiting: Vec<(usize, Acquiring<'_>)> = Vec::new();
        for (arrival, amount) in [30, 10, 20, 30, 900].into_iter().enumerate() {
            let mut acquiring: Acquiring<'_> = Box::pin(gates.acquire(SHARD, &a, amount, 8));
            assert!(acquiring.as_mut().now_or_never().is_none(), "{amount} waits");
            waiting.push((arrival, acquiring));
        }
        assert!(waiting.remove(1).1.now_or_never().unwrap().is_err(), "10 was displaced");
        let equal = gates.acquire(SHARD, &a, 20, 8).now_or_never();
        assert!(equal.unwrap().is_err(), "an equal amount displaces nothing");
        let mut admitted = Vec::new();
        for _ in 0..4 {
            in_flight.pop();
            waiting.retain_mut(|(arrival, acquiring)| {
                let permit = acquiring.as_mut().now_or_never();
                permit.map(|permit| admitted.push((*arrival, permit))).is_none()
            });
        }
        let order: Vec<usize> = admitted.iter().map(|(arrival, _)| *arrival).collect();
        assert_eq!(order, [4, 0, 3, 2]);
    }

    #[test]
    fn a_bid_that_will_be_rejected_ranks_last() {
        let (gates, now) = (AdmissionControl::default(), Instant::now());
        for (bidder, reason) in [("ann", Reason::Low), ("ann", Reason::Leading), ("bob", Reason::Barred)] {
            gates.note_rejection(id("a"), id(bidder), reason, now);
        }
        assert_eq!(gates.rank(&id("a"), &id("ann"), MONEY_MAX, now), MONEY_MAX);
        assert_eq!(gates.rank(&id("a"), &id("ann"), MONEY_MAX + 1, now), 0);
        assert_eq!(gates.rank(&id("a"), &id("bob"), 900, now), 0);
        assert_eq!(gates.rank(&id("b"), &id("bob"), 900, now), 900, "another auction");
        assert_eq!(gates.rank(&id("a"), &id("bob"), 900, now + DEMOTION_TTL), 900);
    }

    #[test]
    fn a_cancelled_waiter_passes_its_permit_on() {
        let (gates, a) = (AdmissionControl::default(), id("a"));
        let mut in_flight: Vec<Permit> = (0..8)
            .map(|_| poll_acquire(&gates, &a, 8).0.unwrap().ok().unwrap())
            .collect();
        let (_, first) = poll_acquire(&gates, &a, 8);
        let (_, mut second) = poll_acquire(&gates, &a, 8);
        drop(first);
        in_flight.pop();
        assert!(second.as_mut().now_or_never().unwrap().is_ok());
        drop(in_flight);
        drop(second);
        let gate = gates.gates.read()[&SHARD].clone();
        let state = gate.state.lock();
        assert_eq!(
            (state.in_flight, state.waiting, state.queues.len()),
            (0, 0, 0),
            "nothing leaks"
        );
    }

    #[test]
    fn the_retry_delay_grows_with_the_rejection_rate() {
        let (mut state, now) = (GateState::default(), Instant::now());
        let first = state.reject(now).retry_after_ms;
        let crowd = (0..3_000).map(|_| state.reject(now).retry_after_ms).max().unwrap();
        let storm = (0..100_000).map(|_| state.reject(now).retry_after_ms).max().unwrap();
        assert_eq!((first, storm), (40, 2_000));
        assert!((1_400..=1_600).contains(&crowd), "{crowd} ms for 3,000 in a second");
        let later = state.reject(now + Duration::from_secs(20)).retry_after_ms;
        assert_eq!(later, 40, "the rejection rate decays");
    }
}
