//! Read-only queries on a shard, for the leader's admission control, the proposer's timers and API reads.
//!
//! Results reflect applied entries only. The caller must account for queued and in-flight commands. Most queries are
//! one hash or index lookup. `count` and those that list auctions scan the shard.

use crate::{
    AuctionId, AuctionView, BodyHash, Command, DedupResult, Event, Id, LeaderEpoch, Phase, Reason, Shard, ShardTime,
    Verdict, body_hash,
    rules::{
        RULES_V2,
        phase::{Access, check_access},
    },
    shard::dedup_result,
    state::{auction::Auction, idempotency::HashedKey},
};
use alloc::{collections::BTreeSet, sync::Arc, vec::Vec};

/// What only a bidder or the seller may know about their own position in an auction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    /// The auction's version.
    pub seq: u64,
    /// The bidder leads, placed one of the recent bids, or had a pre-bid when the running auction opened.
    pub has_bid: bool,
    /// The bidder's hidden maximum, while it is above the price.
    pub max_bid: Option<crate::Money>,
    /// The maximum of the bidder's pre-bid, until the auction opens.
    pub pre_bid: Option<crate::Money>,
    /// The reserve, for the seller alone.
    pub reserve: Option<crate::Money>,
}

impl Standing {
    /// Bounds the time for which a query holds the state.
    const MAX_EVENTS_SCANNED: usize = 20_000;
}

/// The users for whom [`Standing::has_bid`] holds, or will once the auction opens. It names pre-bidders, so clients
/// must never see it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BidderList {
    /// The auction's version. 0 if it has not opened or is not in memory.
    pub seq: u64,
    /// The bidders, without duplicates.
    pub bidders: Vec<Id>,
}

impl Shard {
    /// The current shard time: the highest timestamp applied.
    #[must_use]
    pub fn time(&self) -> ShardTime {
        self.time
    }

    /// The current leader epoch.
    #[must_use]
    pub fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// The sequence number that the next entry of this epoch must have.
    #[must_use]
    pub fn next_entry_seq(&self) -> u64 {
        self.entry_seq.saturating_add(1)
    }

    /// The number of timestamps that had to be clamped. Must stay 0.
    #[must_use]
    pub fn clamped(&self) -> u64 {
        self.clamped
    }

    /// The earliest due timer of all auctions.
    #[must_use]
    pub fn next_deadline(&self) -> Option<ShardTime> {
        self.timers.first().map(|timer| timer.0)
    }

    /// Whether a timer is due in `(after, upto]`. `None` means no lower bound.
    #[must_use]
    pub fn has_timer_within(&self, after: Option<ShardTime>, upto: ShardTime) -> bool {
        let from = after.map_or(ShardTime(0), |after| after.plus(1));
        from <= upto && self.timers.range((from, 0)..=(upto, usize::MAX)).next().is_some()
    }

    /// Whether any timer is pending.
    #[must_use]
    pub fn has_timers(&self) -> bool {
        !self.timers.is_empty()
    }

    /// Whether a lot of a show has a pending timer.
    #[must_use]
    pub fn has_show_timers(&self) -> bool {
        self.show_timers > 0
    }

    /// An auction's next timer.
    #[must_use]
    pub fn next_timer(&self, auction: &AuctionId) -> Option<ShardTime> {
        self.get(auction)?.next_timer()
    }

    /// An auction's watermark, or the shard's `time` for an unknown auction.
    #[must_use]
    pub fn watermark(&self, auction: &AuctionId) -> ShardTime {
        self.slot(auction).map_or(self.time, |slot| self.watermark_of(slot))
    }

    /// The auctions whose watermark is below `base` (at most `time`). A new leader epoch lists them in `backlog`.
    pub fn lagging_below(&self, base: ShardTime) -> impl Iterator<Item = (AuctionId, ShardTime)> + '_ {
        let lagging = self.lagging.iter().map(|&slot| &self.auctions[slot]);
        lagging
            .filter(move |a| a.watermark < base)
            .map(|a| (a.id.clone(), a.watermark))
    }

    /// Looks up a command id in the idempotency table.
    #[must_use]
    pub fn lookup_command(&self, auction: &AuctionId, actor: &Id, id: &Id, body: BodyHash) -> Option<DedupResult> {
        let auction = self.get(auction)?;
        let record = auction
            .idempotency
            .get(HashedKey::new(actor, id), self.time, self.rejection_retention_ms())?;
        Some(dedup_result(auction, record, body, self.time))
    }

    /// A rejection that the leader need not log: `expired`, `low` and `closed` are permanent, and `rate` means that the
    /// actor has reached the limit on logged rejections. Call `lookup_command` first.
    ///
    /// A deposed leader may have missed a removal, so the sender must check [`Verdict::is_final_for`].
    #[must_use]
    pub fn early_rejection(&self, command: &Command) -> Option<Verdict> {
        let auction = self.get(&command.auction)?;
        let unexpired = || {
            auction
                .idempotency
                .unexpired_rejections(&command.actor.id, self.time, self.rejection_retention_ms())
        };
        let full = || (command.id.is_some() && unexpired() >= self.limits.per_actor_max).then_some(Reason::Rate);
        let reason = self.permanent_rejection(auction, command).or_else(full)?;
        Some(auction.verdict(Err(reason), self.watermark(&command.auction)))
    }

    /// The reason why a command with an unknown id would be rejected at any later log position, if there is one.
    fn permanent_rejection(&self, auction: &Auction, command: &Command) -> Option<Reason> {
        // Use the auction's watermark, not `time`: its queued commands can have any time from the watermark on.
        let too_old = || self.may_have_expired(command, self.watermark(&command.auction));
        let closed = (self.rules() >= RULES_V2).then(|| auction.closed_rejection(&command.action));
        let hopeless = || auction.permanent_bid_rejection(&command.actor, &command.action);
        closed
            .flatten()
            .or_else(hopeless)
            .or_else(|| too_old().then_some(Reason::Expired))
    }

    /// A command's verdict, if no later log entry can change whether it is accepted. Any replica can return it:
    /// - The id was already executed, and this is its verdict.
    /// - The id is unknown here, but the bid is already too low, the command too old, or the auction closed. It will be
    ///   rejected at any later log position, though possibly for another reason.
    ///
    /// `rate` does not qualify, because an earlier attempt with the same id may still be accepted.
    ///
    /// The caller must also check [`Verdict::is_final_for`], with the `first_sent` that it would send to the leader.
    #[must_use]
    pub fn final_verdict(&self, command: &Command) -> Option<Verdict> {
        let auction = self.get(&command.auction)?;
        let found = command.id.as_ref().and_then(|id| {
            let body = body_hash(&command.action);
            self.lookup_command(&command.auction, &command.actor.id, id, body)
        });
        if let Some(found) = found {
            return Some(found.into_verdict());
        }
        let reason = self.permanent_rejection(auction, command)?;
        Some(auction.verdict(Err(reason), self.watermark(&command.auction)))
    }

    /// An auction's detail view, if it is in memory.
    #[must_use]
    pub fn view(&self, auction: &AuctionId) -> Option<AuctionView> {
        self.get(auction).map(Auction::detail_view)
    }

    /// The auction's seller, if its phase allows this kind of access.
    #[must_use]
    pub fn seller(&self, auction: &AuctionId, access: Access) -> Option<&Id> {
        let open = self.get(auction).filter(|a| check_access(a.phase, access).is_ok());
        open.map(|a| &a.definition.seller)
    }

    /// The seller of an auction in memory, in any phase. Replicas page out independently, so `apply` must not use this.
    #[must_use]
    pub fn seller_in_memory(&self, auction: &AuctionId) -> Option<&Id> {
        self.get(auction).map(|a| &a.definition.seller)
    }

    /// The phase of an auction in memory. Replicas page out independently, so `apply` must not use this.
    #[must_use]
    pub fn phase_in_memory(&self, auction: &AuctionId) -> Option<crate::Phase> {
        self.get(auction).map(|a| a.phase)
    }

    /// Whether `bidder` is banned from an auction that is in memory.
    #[must_use]
    pub fn is_banned(&self, auction: &AuctionId, bidder: &Id) -> bool {
        self.get(auction)
            .is_some_and(|a| a.bidders.check_may_bid(bidder, false).is_err())
    }

    /// A bidder's position in an auction. The default if the auction is not in memory.
    #[must_use]
    pub fn standing(&self, auction: &AuctionId, bidder: &Id) -> Standing {
        let Some(auction) = self.get(auction) else {
            return Standing::default();
        };
        let leads = auction.leader.as_ref() == Some(bidder);
        let pre_bid = auction.pre_bid_of(bidder);
        let mut recent = auction.events.iter().rev().take(Standing::MAX_EVENTS_SCANNED);
        let is_own_bid = |event: &Arc<Event>| {
            matches!(event.kind, crate::EventKind::Bid { .. }) && event.actor.as_ref() == Some(bidder)
        };
        Standing {
            seq: auction.events.last().map_or(0, |event| event.seq),
            has_bid: leads || (pre_bid.is_some() && auction.is_open()) || recent.any(is_own_bid),
            max_bid: (leads && auction.leader_maximum > auction.price).then_some(auction.leader_maximum),
            pre_bid: pre_bid.filter(|_| !auction.is_open()),
            reserve: auction.reserve_for(bidder),
        }
    }

    /// An auction's bidders, for a caller that already has those of version `after`.
    #[must_use]
    pub fn bidder_list(&self, auction: &AuctionId, after: u64) -> BidderList {
        let Some(auction) = self.get(auction) else {
            return BidderList::default();
        };
        let recent = auction.events.iter().rev().take(Standing::MAX_EVENTS_SCANNED);
        let bids = recent
            .take_while(|event| event.seq > after)
            .filter(|event| matches!(event.kind, crate::EventKind::Bid { .. }));
        let mut bidders: BTreeSet<&Id> = bids.filter_map(|event| event.actor.as_ref()).collect();
        bidders.extend(&auction.leader);
        if after == 0 {
            bidders.extend(auction.pre_bids.iter().map(|pre_bid| &pre_bid.bidder.id));
        }
        BidderList {
            seq: auction.events.last().map_or(0, |event| event.seq),
            bidders: bidders.into_iter().cloned().collect(),
        }
    }

    /// The running auctions that `bidder` leads, and the unopened ones on which they have a pre-bid, by id.
    #[must_use]
    pub fn active_bids(&self, bidder: &Id) -> Vec<AuctionId> {
        let active = self.auctions.iter().filter(|a| a.has_active_bid(bidder));
        let mut ids: Vec<AuctionId> = active.map(|a| a.id.clone()).collect();
        ids.sort_unstable();
        ids
    }

    /// Detail views of all auctions that are not cold, by id.
    pub fn views(&self) -> impl Iterator<Item = AuctionView> + '_ {
        let warm = self.finalized.warm().map(|finalized| &finalized.auction);
        let mut all: Vec<&Auction> = self.auctions.iter().chain(warm).collect();
        all.sort_unstable_by(|a, b| a.id.cmp(&b.id));
        all.into_iter().map(Auction::detail_view)
    }

    /// List views of the auctions that are not closed, by id.
    pub fn unclosed_views(&self) -> impl Iterator<Item = AuctionView> + '_ {
        let unclosed = self.auctions.iter().filter(|a| !matches!(a.phase, Phase::Closed(_)));
        let mut all: Vec<&Auction> = unclosed.collect();
        all.sort_unstable_by(|a, b| a.id.cmp(&b.id));
        all.into_iter().map(Auction::list_view)
    }

    /// Up to `limit` ids of auctions that are not closed, in order, starting after `after`.
    #[must_use]
    pub fn unclosed_ids(&self, after: Option<&AuctionId>, limit: usize) -> Vec<AuctionId> {
        let unclosed = self.auctions.iter().filter(|a| !matches!(a.phase, Phase::Closed(_)));
        let ids = unclosed.map(|a| &a.id);
        let mut ids: Vec<&AuctionId> = ids.filter(|id| after.is_none_or(|after| *id > after)).collect();
        if ids.len() > limit {
            ids.select_nth_unstable(limit);
            ids.truncate(limit);
        }
        ids.sort_unstable();
        ids.into_iter().cloned().collect()
    }

    /// The streams recorded as up, as (auction, node, stream id).
    pub fn streams<'a>(&'a self) -> impl Iterator<Item = (&'a AuctionId, u64, &'a Id)> + 'a {
        let up = |auction: &'a Auction| Some((&auction.id, auction.stream.as_ref()?));
        self.auctions
            .iter()
            .filter_map(up)
            .map(|(auction, (node, stream))| (auction, *node, stream))
    }

    /// Up to `many` ids of closed auctions that are not cold, in order, starting after `after`.
    #[must_use]
    pub fn closed_ids(&self, after: Option<&AuctionId>, limit: usize) -> Vec<AuctionId> {
        self.closed_ids_of(None, after, limit)
    }

    /// Like [`Shard::closed_ids`], and only those of `seller` if one is given.
    #[must_use]
    pub fn closed_ids_of(&self, seller: Option<&Id>, after: Option<&AuctionId>, limit: usize) -> Vec<AuctionId> {
        let warm = self.finalized.warm().map(|finalized| &finalized.auction);
        let closed = self.auctions.iter().filter(|a| matches!(a.phase, Phase::Closed(_)));
        let all = closed.chain(warm);
        let own = all.filter(|a| seller.is_none_or(|seller| a.definition.seller == *seller));
        let ids = own.map(|a| &a.id);
        let mut ids: Vec<&AuctionId> = ids.filter(|id| after.is_none_or(|after| *id > after)).collect();
        ids.sort_unstable();
        ids.into_iter().take(limit).cloned().collect()
    }

    /// How many auctions there are, and how many of them are live or paused.
    #[must_use]
    pub fn count(&self) -> (usize, usize) {
        (
            self.auctions.len() + usize::try_from(self.finalized.len()).unwrap_or(usize::MAX),
            self.auctions.iter().filter(|a| a.is_open()).count(),
        )
    }

    /// Up to `limit` events after version `after`. `None` if the auction is not in memory.
    #[must_use]
    pub fn events(&self, auction: &AuctionId, after: u64, limit: usize) -> Option<&[Arc<Event>]> {
        let events = &self.get(auction)?.events;
        let from = usize::try_from(after).map_or(events.len(), |after| after.min(events.len()));
        Some(&events[from..from + limit.min(events.len() - from)])
    }

    /// Scheduled auctions as (auction, wall time of the start, schedule version), earliest first.
    pub fn scheduled(&self) -> impl Iterator<Item = (AuctionId, u64, u32)> + '_ {
        self.starts
            .iter()
            .map(|&(wall, slot)| (self.auctions[slot].id.clone(), wall, self.auctions[slot].version))
    }
}
