//! Read-only queries on a shard, for the leader's admission control, the proposer's timers and API reads.
//!
//! Results reflect applied entries only. The caller must account for queued and in-flight commands. Most queries are
//! one hash or index lookup. `count` and those that list auctions scan the shard.

use crate::{
    AuctionId, AuctionView, BodyHash, Command, Event, Id, Known, Office, Phase, Reason, Shard, Stamp, Verdict,
    auction::Auction,
    cold,
    fold::body_hash,
    once::Key,
    phase::{Door, enter},
    shard::tell,
};
use alloc::{sync::Arc, vec::Vec};

impl Shard {
    /// The current shard time: the highest timestamp applied.
    #[must_use]
    pub fn top(&self) -> Stamp {
        self.top
    }

    /// The current leader epoch.
    #[must_use]
    pub fn office(&self) -> Office {
        self.office
    }

    /// The sequence number that the next entry of this epoch must have.
    #[must_use]
    pub fn next_n(&self) -> u64 {
        self.n.saturating_add(1)
    }

    /// The number of timestamps that had to be clamped. Must stay 0.
    #[must_use]
    pub fn clamped(&self) -> u64 {
        self.clamped
    }

    /// The earliest due timer of all auctions.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Stamp> {
        self.timers.first().map(|timer| timer.0)
    }

    /// Whether a timer is due in `(after, upto]`. `None` means no lower bound.
    #[must_use]
    pub fn due_within(&self, after: Option<Stamp>, upto: Stamp) -> bool {
        let from = after.map_or(Stamp(0), |after| after.plus(1));
        from <= upto && self.timers.range((from, 0)..=(upto, usize::MAX)).next().is_some()
    }

    /// Whether any timer is pending.
    #[must_use]
    pub fn has_timers(&self) -> bool {
        !self.timers.is_empty()
    }

    /// An auction's next timer.
    #[must_use]
    pub fn due(&self, auction: &AuctionId) -> Option<Stamp> {
        self.get(auction)?.due()
    }

    /// An auction's watermark, or the shard's `top` for an unknown auction.
    #[must_use]
    pub fn watermark(&self, auction: &AuctionId) -> Stamp {
        self.slot(auction).map_or(self.top, |slot| self.watermark_of(slot))
    }

    /// The auctions whose watermark is below `base` (at most `top`). A new leader epoch lists them in `behind`.
    pub fn below(&self, base: Stamp) -> impl Iterator<Item = (AuctionId, Stamp)> + '_ {
        let lagging = self.lagging.iter().map(|&slot| &self.auctions[slot]);
        lagging
            .filter(move |a| a.watermark < base)
            .map(|a| (a.id.clone(), a.watermark))
    }

    /// Looks up a command id in the idempotency table.
    #[must_use]
    pub fn known(&self, auction: &AuctionId, actor: &Id, id: &Id, body: BodyHash) -> Option<Known> {
        let auction = self.get(auction)?;
        let record = auction.once.look(Key::new(actor, id), self.top, self.memory_ms())?;
        Some(tell(auction, record, body, self.top))
    }

    /// A rejection that the leader need not log: `expired`, `low` and `closed` are permanent, and `rate` means that the
    /// actor has reached the limit on logged rejections. Call `known` first.
    #[must_use]
    pub fn early(&self, command: &Command) -> Option<Verdict> {
        let auction = self.get(&command.auction)?;
        let alive = || auction.once.alive(&command.actor.id, self.top, self.memory_ms());
        let full = || (command.id.is_some() && alive() >= self.limits.refusals_max).then_some(Reason::Rate);
        let reason = self.for_good(auction, command).or_else(full)?;
        Some(auction.verdict(Err(reason), self.watermark(&command.auction)))
    }

    /// The reason why a command with an unknown id would be rejected at any later log position, if there is one.
    fn for_good(&self, auction: &Auction, command: &Command) -> Option<Reason> {
        // Use the auction's watermark, not `top`: its queued commands can have any time from the watermark on.
        let too_old = || self.too_old(command, self.watermark(&command.auction));
        let over = (self.rules() >= cold::SINCE).then(|| auction.over(&command.action));
        let absorbing = || auction.absorbing(&command.actor, &command.action);
        over.flatten()
            .or_else(absorbing)
            .or_else(|| too_old().then_some(Reason::Expired))
    }

    /// A command's verdict, if no later log entry can change whether it is accepted. Any replica can return it:
    /// - The id was already executed, and this is its verdict.
    /// - The id is unknown here, but the bid is already too low, the command too old, or the auction closed. It will be
    ///   rejected at any later log position, though possibly for another reason.
    ///
    /// `rate` does not qualify, because an earlier attempt with the same id may still be accepted.
    #[must_use]
    pub fn settled(&self, command: &Command) -> Option<Verdict> {
        let auction = self.get(&command.auction)?;
        let known = command.id.as_ref().and_then(|id| {
            let body = body_hash(&command.action);
            self.known(&command.auction, &command.actor.id, id, body)
        });
        if let Some(known) = known {
            return Some(known.verdict());
        }
        let reason = self.for_good(auction, command)?;
        Some(auction.verdict(Err(reason), self.watermark(&command.auction)))
    }

    /// An auction's detail view, if it is in memory.
    #[must_use]
    pub fn view(&self, auction: &AuctionId) -> Option<AuctionView> {
        self.get(auction).map(Auction::whole)
    }

    /// The auction's seller, if its phase allows this kind of access.
    #[must_use]
    pub fn seller(&self, auction: &AuctionId, door: Door) -> Option<&Id> {
        let open = self.get(auction).filter(|a| enter(a.phase, door).is_ok());
        open.map(|a| &a.definition.seller)
    }

    /// The seller of an auction in memory, in any phase. Replicas page out independently, so `apply` must not use this.
    #[must_use]
    pub fn seller_here(&self, auction: &AuctionId) -> Option<&Id> {
        self.get(auction).map(|a| &a.definition.seller)
    }

    /// Whether `who` is banned from an auction that is in memory.
    #[must_use]
    pub fn bars(&self, auction: &AuctionId, who: &Id) -> bool {
        self.get(auction).is_some_and(|a| a.bidders.may(who, false).is_err())
    }

    /// Detail views of all auctions that are not cold, by id.
    pub fn views(&self) -> impl Iterator<Item = AuctionView> + '_ {
        let warm = self.shelf.warm().map(|settled| &settled.auction);
        let mut all: Vec<&Auction> = self.auctions.iter().chain(warm).collect();
        all.sort_unstable_by(|a, b| a.id.cmp(&b.id));
        all.into_iter().map(Auction::whole)
    }

    /// List views of the auctions that are not closed, by id.
    pub fn going_on(&self) -> impl Iterator<Item = AuctionView> + '_ {
        let going = self.auctions.iter().filter(|a| !matches!(a.phase, Phase::Closed(_)));
        let mut all: Vec<&Auction> = going.collect();
        all.sort_unstable_by(|a, b| a.id.cmp(&b.id));
        all.into_iter().map(Auction::view)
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
    pub fn over(&self, after: Option<&AuctionId>, many: usize) -> Vec<AuctionId> {
        let warm = self.shelf.warm().map(|settled| &settled.auction);
        let closed = self.auctions.iter().filter(|a| matches!(a.phase, Phase::Closed(_)));
        let ids = closed.chain(warm).map(|a| &a.id);
        let mut ids: Vec<&AuctionId> = ids.filter(|id| after.is_none_or(|after| *id > after)).collect();
        ids.sort_unstable();
        ids.into_iter().take(many).cloned().collect()
    }

    /// How many auctions there are, and how many of them are live or paused.
    #[must_use]
    pub fn count(&self) -> (usize, usize) {
        (
            self.auctions.len() + usize::try_from(self.shelf.len()).unwrap_or(usize::MAX),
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
