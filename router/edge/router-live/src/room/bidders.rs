//! Answers the standing of everybody who does not lead, from one list of bidders per room.
//!
//! The list comes from the shard's leader, because a pre-bid that is outbid at the opening has no event. It needs no
//! quorum read. The room extends it from its buffered events when it is asked, so a bid does no work for it.

use super::{Room, Stage, event_buffer::EventBuffer};
use auction::{EventKind, Id};
use router_core::{
    routing::RouteError,
    viewer_state::{BidderStatus, OwnStanding},
};
use std::{
    collections::HashSet,
    sync::atomic::Ordering,
    time::{Duration, Instant},
};

/// A longer list is loaded again. The leader's has at most the bidders of 20,000 events, and the pre-bidders.
const BIDDERS_MAX: usize = 50_000;
/// How long a leader that has no list is not asked again.
const NO_LIST_TTL: Duration = Duration::from_secs(5);

/// The users who had bid in a room's auction at version `seq`.
#[derive(Default)]
pub(super) struct KnownBidders {
    /// The event buffer's generation. After a restore, the same versions name other events.
    generation: u64,
    /// 0 until the list is loaded.
    seq: u64,
    ids: HashSet<Id>,
    /// When the latest successful request to the leader was sent.
    requested_at: Option<Instant>,
    /// When the latest failed request ended. Only the callers that were already waiting share its error.
    failure: Option<(Instant, RouteError)>,
    no_list_until: Option<Instant>,
}

impl KnownBidders {
    /// Adds the bidders of the buffered events, unless earlier ones are missing.
    fn catch_up(&mut self, events: &EventBuffer) {
        if self.generation != events.generation || self.ids.len() > BIDDERS_MAX {
            *self = KnownBidders {
                generation: events.generation,
                ..KnownBidders::default()
            };
        }
        if self.seq == 0 || self.seq < events.base() {
            return;
        }
        for event in events.after(self.seq) {
            if matches!(event.kind, EventKind::Bid { .. }) {
                self.ids.extend(event.actor.iter().chain(&event.leader).cloned());
            }
            self.seq = event.seq;
        }
    }
}

impl Room {
    /// A user's standing with every event and verdict that this edge has seen. With `is_confirmed`, it also has every
    /// bid that the shard's leader had applied at the call. `None` if only a quorum read can tell, as for the leading
    /// bidder's maximum.
    #[erased::boxed]
    pub(crate) async fn standing(&self, user: &Id, is_confirmed: bool) -> Result<Option<OwnStanding>, RouteError> {
        let (arrived, stage) = (Instant::now(), *self.stage.borrow());
        let at_least = self.expected.load(Ordering::Relaxed).max(*self.head.borrow());
        let needs_leader = is_confirmed && stage != Stage::Closed;
        // A leader that has lost its quorum may not know of its successor's bids. Its clock stalls before an election.
        let clock = self.registry.routes.clocks.clock(self.shard);
        if stage == Stage::Waiting || (needs_leader && clock.is_none_or(|clock| clock.stalled)) {
            return Ok(None);
        }
        let mut known = self.bidders.lock().await;
        known.catch_up(&self.buffers.lock().events);
        if known.seq < at_least || (needs_leader && known.requested_at.is_none_or(|at| at < arrived)) {
            if known.no_list_until.is_some_and(|until| arrived < until) {
                return Ok(None);
            }
            if let Some((_, error)) = known.failure.filter(|(at, _)| *at > arrived) {
                return Err(error);
            }
            if !self.load_bidders(&mut known).await? {
                return Ok(None);
            }
        }
        let buffers = self.buffers.lock();
        known.catch_up(&buffers.events);
        let leads = buffers
            .latest
            .as_ref()
            .is_none_or(|state| state.leader.as_ref() == Some(user));
        let status = match known.ids.contains(user) {
            _ if known.seq < at_least => return Ok(None),
            false => BidderStatus::None,
            // While the feed is behind the list, the room does not know who leads.
            true if leads || known.seq != buffers.events.last => return Ok(None),
            true if self.live.load(Ordering::Relaxed) => BidderStatus::Outbid,
            true => BidderStatus::Lost,
        };
        Ok(Some(OwnStanding {
            seq: known.seq,
            status,
            max_bid: None,
        }))
    }

    /// Adds the bidders that the leader knows. Returns false if it has no list: its release is too old, or the auction is
    /// no longer in memory.
    async fn load_bidders(&self, known: &mut KnownBidders) -> Result<bool, RouteError> {
        let (routes, requested_at, after) = (&self.registry.routes, Instant::now(), known.seq);
        let request = |node| routes.auctions.bidder_list(node, self.shard, &self.id, after);
        let list = routes.at_leader(self.shard, request).await;
        let list = list.inspect_err(|error| known.failure = Some((Instant::now(), *error)))?;
        if list.seq < after.max(1) {
            known.no_list_until = Some(Instant::now() + NO_LIST_TTL);
            return Ok(false);
        }
        known.ids.extend(list.bidders);
        (known.seq, known.requested_at) = (list.seq, Some(requested_at));
        Ok(true)
    }
}
