//! The state of one auction, its timers and its views.
//!
//! `advance_to(upto)` advances the auction's time: timers due by then fire in order, each at its own due time.
//! `execute` then executes a command at its arrival time. `Shard` calls them in this order, so a close never depends on
//! how commands were batched into log entries.
//!
//! ```text
//!             advance_to(upto)                execute(arrived, command), in execute.rs
//!   due:  close | end of a timed pause        phase check -> authorization -> rule -> event or rejection
//!   clock stalls: last among equal times
//! ```
//!
//! Watermarks and entry sequencing are in `shard`.

use super::{
    idempotency::{IdempotencyTable, StoredResult},
    pending_stalls::PendingStalls,
};
use crate::{
    AuctionId, AuctionView, Definition, Event, EventKind, Id, Money, Outcome, Phase, PreBid, Reason, ShardTime,
    Verdict,
    event_log::{chain, commitment::ProxyBid},
    mutant::{Mutant, Mutants},
    protocol::body_hash::definition_hash,
    rules::bidders::BidderApprovals,
};
use alloc::boxed::Box;
use alloc::{collections::BTreeMap, sync::Arc, vec::Vec};

/// The time, actor and command id that an event is attributed to.
#[derive(Clone, Copy)]
pub(crate) struct EventCause<'a> {
    pub(crate) shard_time: ShardTime,
    pub(crate) actor: Option<&'a Id>,
    pub(crate) id: Option<&'a Id>,
    /// Wall time, for the events that carry one.
    pub(crate) at_ms: Option<u64>,
}

impl EventCause<'_> {
    /// The cause of an event that a rule triggers at `shard_time`, without an actor.
    pub(crate) fn automatic(shard_time: ShardTime) -> EventCause<'static> {
        EventCause {
            shard_time,
            actor: None,
            id: None,
            at_ms: None,
        }
    }
}

/// Collects the events and changed auctions while an entry is applied.
#[derive(Default)]
pub(crate) struct Effects {
    /// The entry's wall time.
    pub(crate) wall_ms: Option<u64>,
    pub(crate) events: Vec<Arc<Event>>,
    pub(crate) changed: Vec<AuctionId>,
}

/// One auction's state. `AuctionSnapshot` documents the persistent fields.
#[derive(Clone, Debug)]
pub(crate) struct Auction {
    pub(crate) id: AuctionId,
    pub(crate) version: u32,
    pub(crate) definition: Definition,
    pub(crate) definition_hash: u64,
    pub(crate) phase: Phase,
    pub(crate) start_wall_ms: Option<u64>,
    pub(crate) price: Money,
    pub(crate) leader: Option<Id>,
    pub(crate) leader_maximum: Money,
    pub(crate) bids: u64,
    pub(crate) extensions: u32,
    pub(crate) live_at: ShardTime,
    pub(crate) ends_at: Option<ShardTime>,
    pub(crate) paused_at: Option<ShardTime>,
    pub(crate) pause_ends_at: Option<ShardTime>,
    pub(crate) paused_by_stream: bool,
    pub(crate) stream: Option<(u64, Id)>,
    pub(crate) stream_lost: bool,
    pub(crate) next_stall: u64,
    pub(crate) events: Vec<Arc<Event>>,
    pub(crate) idempotency: IdempotencyTable,
    /// The rules version that it went live with.
    pub(crate) rules: u32,
    /// An operator paused it.
    pub(crate) frozen: bool,
    /// For display only, and therefore not part of the digest.
    pub(crate) cancel_reason: Option<Box<str>>,
    pub(crate) bidders: BidderApprovals,
    /// Every proxy bid that has a commitment in the log, in event order.
    pub(crate) proxy_bids: Vec<ProxyBid>,
    pub(crate) pre_bids: Vec<PreBid>,
    /// The accounts that have claimed bidding guests, by guest.
    pub(crate) guest_owners: BTreeMap<Id, Id>,
    /// The time of the latest removal of bids. It is derived from `events`, so snapshots and the digest omit it.
    pub(crate) last_removal: Option<ShardTime>,
    /// The exact watermark while `lagging` (below the shard's `time`). Otherwise a lower bound on it.
    pub(crate) watermark: ShardTime,
    pub(crate) lagging: bool,
    /// Its current key in the shard's timer index.
    pub(crate) timer_key: Option<ShardTime>,
    /// Its current key in the shard's expiry index.
    pub(crate) expiry_key: Option<ShardTime>,
    /// Its current key in the shard's index of scheduled starts.
    pub(crate) start_key: Option<u64>,
}

impl Auction {
    /// A draft.
    pub(crate) fn new(id: AuctionId, definition: Definition) -> Auction {
        Auction {
            id,
            version: 1,
            definition_hash: definition_hash(&definition),
            phase: Phase::Draft,
            start_wall_ms: None,
            price: definition.terms.start_price,
            leader: None,
            leader_maximum: 0,
            bids: 0,
            extensions: 0,
            live_at: ShardTime(0),
            ends_at: None,
            paused_at: None,
            pause_ends_at: None,
            paused_by_stream: false,
            stream: None,
            stream_lost: false,
            next_stall: 0,
            events: Vec::new(),
            idempotency: IdempotencyTable::default(),
            rules: 1,
            frozen: false,
            cancel_reason: None,
            bidders: BidderApprovals::default(),
            proxy_bids: Vec::new(),
            pre_bids: Vec::new(),
            guest_owners: BTreeMap::new(),
            last_removal: None,
            watermark: ShardTime(0),
            lagging: false,
            timer_key: None,
            expiry_key: None,
            start_key: None,
            definition,
        }
    }

    pub(crate) fn seq(&self) -> u64 {
        self.events.len() as u64
    }

    pub(crate) fn hash(&self) -> chain::Hash {
        self.events.last().map_or(chain::genesis(), |event| event.hash)
    }

    pub(crate) fn last_event_time(&self) -> ShardTime {
        self.events.last().map_or(ShardTime(0), |event| event.shard_time)
    }

    /// Whether it is live or paused, the only phases that record clock stalls.
    pub(crate) fn is_open(&self) -> bool {
        matches!(self.phase, Phase::Live | Phase::Paused)
    }

    /// Whether a show opened it as a lot. A seller can imitate that, which only makes the shard tick more often.
    pub(crate) fn is_show_lot(&self) -> bool {
        let opened_by = self.events.first().and_then(|open| open.id.as_ref());
        opened_by.is_some_and(|id| id.as_str().starts_with(crate::SHOW_COMMAND_PREFIX))
    }

    /// When its next timer is due.
    pub(crate) fn next_timer(&self) -> Option<ShardTime> {
        match self.phase {
            Phase::Live => self.ends_at,
            Phase::Paused => self.pause_ends_at,
            _ => None,
        }
    }

    pub(crate) fn min_next_bid(&self) -> Money {
        self.definition.terms.min_next_bid(self.price, self.leader.is_some())
    }

    pub(crate) fn emit(&mut self, cause: EventCause<'_>, kind: EventKind, out: &mut Effects) {
        let mut event = Event {
            auction: self.id.clone(),
            seq: self.seq() + 1,
            shard_time: cause.shard_time,
            ends_at: self.ends_at.unwrap_or(cause.shard_time),
            actor: cause.actor.cloned(),
            id: cause.id.cloned(),
            price: self.price,
            leader: self.leader.clone(),
            kind,
            at_ms: cause.at_ms,
            hash: [0; 32],
        };
        event.hash = chain::hash(self.events.last().map(|last| &last.hash), &event);
        let event = Arc::new(event);
        self.events.push(Arc::clone(&event));
        out.events.push(event);
    }

    // ---- time

    /// Advances time to `upto`. Timers fire in due order, and a clock stall comes after everything else at its time.
    pub(crate) fn advance_to(
        &mut self,
        upto: ShardTime,
        stalls: &PendingStalls,
        mutants: Mutants,
        at: ShardTime,
        out: &mut Effects,
    ) {
        loop {
            let due = self.next_timer();
            let stall_first = mutants.has(Mutant::StallFirst);
            if let Some((number, stall)) = stalls.first_from(self.next_stall)
                && (stall.at < upto || stall_first && stall.at == upto)
                && due.is_none_or(|due| due > stall.at || stall_first && due == stall.at)
            {
                self.next_stall = number + 1;
                if self.is_open() && self.live_at < stall.at {
                    self.emit(
                        EventCause::automatic(stall.at),
                        EventKind::ClockStall {
                            duration_ms: stall.lost_ms,
                        },
                        out,
                    );
                }
                continue;
            }
            let due = due.map(|due| {
                if mutants.has(Mutant::TimerEarly) {
                    ShardTime(due.0.saturating_sub(150))
                } else {
                    due
                }
            });
            match due {
                Some(due) if due <= upto => {
                    self.fire_timer(if mutants.has(Mutant::CloseAtNow) { at } else { due }, out);
                }
                _ => return,
            }
        }
    }

    /// Fires the due timer at `shard_time`: the close, or the end of a timed pause.
    fn fire_timer(&mut self, shard_time: ShardTime, out: &mut Effects) {
        if self.phase == Phase::Live {
            let met = self
                .definition
                .terms
                .reserve
                .is_none_or(|reserve| self.price >= reserve.amount);
            let outcome = if self.leader.is_some() && met {
                Outcome::Sold
            } else {
                Outcome::Unsold
            };
            return self.close(EventCause::automatic(shard_time), outcome, out);
        }
        self.end_pause(EventCause::automatic(shard_time), out);
    }

    /// Ends a pause that the stream did not cause. Pauses again if a required stream went down meanwhile.
    pub(crate) fn end_pause(&mut self, cause: EventCause<'_>, out: &mut Effects) {
        let shard_time = cause.shard_time;
        self.resume(cause, out);
        if self.definition.terms.pause_without_stream && self.stream_lost {
            self.pause(EventCause::automatic(shard_time), None, true, out);
        }
    }

    pub(crate) fn close(&mut self, cause: EventCause<'_>, outcome: Outcome, out: &mut Effects) {
        self.phase = Phase::Closed(outcome);
        self.pre_bids = Vec::new();
        self.guest_owners.clear();
        self.bidders.inherited.clear();
        if outcome != Outcome::Sold {
            self.leader = None;
        }
        self.ends_at = self.ends_at.or(Some(cause.shard_time));
        (self.paused_at, self.pause_ends_at, self.paused_by_stream, self.frozen) = (None, None, false, false);
        self.emit(cause, EventKind::Close { outcome }, out);
    }

    pub(crate) fn pause(&mut self, cause: EventCause<'_>, for_ms: Option<u64>, by_stream: bool, out: &mut Effects) {
        let left_ms = self.ends_at.unwrap_or(cause.shard_time).since(cause.shard_time);
        self.phase = Phase::Paused;
        self.paused_at = Some(cause.shard_time);
        self.pause_ends_at = for_ms.map(|ms| cause.shard_time.plus(ms));
        self.paused_by_stream = by_stream;
        self.emit(
            cause,
            EventKind::Pause {
                left_ms,
                until: self.pause_ends_at,
            },
            out,
        );
    }

    pub(crate) fn resume(&mut self, cause: EventCause<'_>, out: &mut Effects) {
        let paused_ms = cause.shard_time.since(self.paused_at.unwrap_or(cause.shard_time));
        self.phase = Phase::Live;
        self.ends_at = self.ends_at.map(|end| end.plus(paused_ms));
        (self.paused_at, self.pause_ends_at, self.paused_by_stream, self.frozen) = (None, None, false, false);
        self.emit(cause, EventKind::Resume { duration_ms: paused_ms }, out);
    }

    // ---- verdicts and views

    /// A verdict at the current version.
    pub(crate) fn verdict(&self, outcome: Result<(), Reason>, shard_time: ShardTime) -> Verdict {
        Verdict {
            outcome,
            seq: self.seq(),
            price: self.price,
            min_next_bid: self.min_next_bid(),
            leader: self.leader.clone(),
            phase: self.phase,
            shard_time,
            ends_at: self.ends_at,
            hash: self.hash(),
            duplicate: false,
        }
    }

    /// The idempotency record for a verdict at the current version.
    pub(crate) fn idempotency_record(
        &self,
        body: u64,
        outcome: Result<(), Reason>,
        shard_time: ShardTime,
    ) -> StoredResult {
        StoredResult {
            body,
            rejection: outcome.err(),
            seq: self.seq(),
            shard_time,
            price: self.price,
            min_next_bid: self.min_next_bid(),
            phase: self.phase,
        }
    }

    /// Rebuilds the original verdict from its idempotency record.
    pub(crate) fn stored_verdict(&self, record: &StoredResult) -> Verdict {
        let event_then = (record.seq as usize).checked_sub(1).and_then(|i| self.events.get(i));
        Verdict {
            outcome: record.rejection.map_or(Ok(()), Err),
            seq: record.seq,
            price: record.price,
            min_next_bid: record.min_next_bid,
            leader: event_then.and_then(|event| event.leader.clone()),
            phase: record.phase,
            shard_time: record.shard_time,
            ends_at: event_then.map(|event| event.ends_at),
            hash: event_then.map_or(chain::genesis(), |event| event.hash),
            duplicate: true,
        }
    }

    /// The detail view: `list_view` plus the bidders' approval status and, once revealed, the proxy bids.
    pub(crate) fn detail_view(&self) -> AuctionView {
        AuctionView {
            bidders: self.bidders.effective_statuses(),
            proxy_bids: if self.is_revealed() {
                self.proxy_bids.clone()
            } else {
                Vec::new()
            },
            ..self.list_view()
        }
    }

    /// Whether the reserve and proxy bids are revealed. They are once they have determined the outcome.
    fn is_revealed(&self) -> bool {
        matches!(self.phase, Phase::Closed(Outcome::Sold | Outcome::Unsold))
    }

    /// The reserve, if `user` is the seller.
    pub(crate) fn reserve_for(&self, user: &Id) -> Option<Money> {
        let reserve = self
            .definition
            .terms
            .reserve
            .filter(|_| *user == self.definition.seller);
        reserve.map(|reserve| reserve.amount)
    }

    /// Whether a bidder leads, or led until a close without a sale.
    fn has_valid_bid(&self) -> bool {
        self.leader_maximum > 0
    }

    /// The list view. The reserve is omitted until it is revealed.
    pub(crate) fn list_view(&self) -> AuctionView {
        let mut definition = self.definition.clone();
        let reserve = definition.terms.reserve;
        if !self.is_revealed() {
            definition.terms.reserve = None;
        }
        AuctionView {
            id: self.id.clone(),
            version: self.version,
            definition,
            phase: self.phase,
            seq: self.seq(),
            price: self.price,
            min_next_bid: self.min_next_bid(),
            leader: self.leader.clone(),
            bids: self.bids,
            reserve_met: reserve.map(|reserve| self.has_valid_bid() && self.price >= reserve.amount),
            ends_at: self.ends_at,
            left_ms: self.paused_at.and_then(|at| self.ends_at.map(|end| end.since(at))),
            start_wall_ms: self.start_wall_ms,
            shard_time: self.last_event_time(),
            hash: self.hash(),
            stream: self.stream.clone(),
            truncations: Vec::new(),
            rules: self.rules,
            frozen: self.frozen,
            cancel_reason: self.cancel_reason.clone(),
            bidders: Vec::new(),
            proxy_bids: Vec::new(),
        }
    }
}
