//! The state of one auction, its timers and its views.
//!
//! `run(upto)` advances the auction's time: timers due by then fire in order, each at its own due time. `judge` then
//! executes a command at its arrival time. `Shard` calls them in this order, so a close never depends on how commands
//! were batched into log entries.
//!
//! ```text
//!             run(upto)                       judge(arrived, command), in judge.rs
//!   due:  close | end of a timed pause        phase check -> authorization -> rule -> event or rejection
//!   clock stalls: last among equal times
//! ```
//!
//! Watermarks and entry sequencing are in `shard`.

use crate::{
    AuctionId, AuctionView, Definition, Event, EventKind, Id, Money, Outcome, Phase, Reason, Stamp, Verdict,
    bidders::Bidders,
    bound::Maximum,
    chain,
    fold::definition_hash,
    hold::Holds,
    once::{Once, Record},
    plant::{Plant, Plants},
};
use alloc::boxed::Box;
use alloc::{sync::Arc, vec::Vec};

/// The time, actor and command id that an event is attributed to.
#[derive(Clone, Copy)]
pub(crate) struct Cause<'a> {
    pub(crate) ct: Stamp,
    pub(crate) actor: Option<&'a Id>,
    pub(crate) id: Option<&'a Id>,
    /// Wall time, for the events that carry one.
    pub(crate) at_ms: Option<u64>,
}

impl Cause<'_> {
    /// The cause of an event that a rule triggers at `ct`, without an actor.
    pub(crate) fn rule(ct: Stamp) -> Cause<'static> {
        Cause {
            ct,
            actor: None,
            id: None,
            at_ms: None,
        }
    }
}

/// Collects the events and changed auctions while an entry is applied.
#[derive(Default)]
pub(crate) struct Out {
    /// The entry's wall time.
    pub(crate) wall_ms: Option<u64>,
    pub(crate) events: Vec<Arc<Event>>,
    pub(crate) changed: Vec<AuctionId>,
}

/// One auction's state. `parts::AuctionParts` documents the persistent fields.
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
    pub(crate) maximum: Money,
    pub(crate) bids: u64,
    pub(crate) extensions: u32,
    pub(crate) live_at: Stamp,
    pub(crate) ends_at: Option<Stamp>,
    pub(crate) paused_at: Option<Stamp>,
    pub(crate) until: Option<Stamp>,
    pub(crate) paused_by_stream: bool,
    pub(crate) stream: Option<(u64, Id)>,
    pub(crate) stream_gone: bool,
    pub(crate) hold_next: u64,
    pub(crate) events: Vec<Arc<Event>>,
    pub(crate) once: Once,
    /// The rules version that it went live with.
    pub(crate) rules: u32,
    /// An operator paused it.
    pub(crate) frozen: bool,
    /// For display only, and therefore not part of the digest.
    pub(crate) cancel_reason: Option<Box<str>>,
    pub(crate) bidders: Bidders,
    /// Every proxy bid that has a commitment in the log, in event order.
    pub(crate) maxima: Vec<Maximum>,
    /// The exact watermark while `lagging` (below the shard's `top`). Otherwise a lower bound on it.
    pub(crate) watermark: Stamp,
    pub(crate) lagging: bool,
    /// Its current key in the shard's timer index.
    pub(crate) timer: Option<Stamp>,
    /// Its current key in the shard's expiry index.
    pub(crate) expiry: Option<Stamp>,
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
            maximum: 0,
            bids: 0,
            extensions: 0,
            live_at: Stamp(0),
            ends_at: None,
            paused_at: None,
            until: None,
            paused_by_stream: false,
            stream: None,
            stream_gone: false,
            hold_next: 0,
            events: Vec::new(),
            once: Once::default(),
            rules: 1,
            frozen: false,
            cancel_reason: None,
            bidders: Bidders::default(),
            maxima: Vec::new(),
            watermark: Stamp(0),
            lagging: false,
            timer: None,
            expiry: None,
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

    pub(crate) fn ct(&self) -> Stamp {
        self.events.last().map_or(Stamp(0), |event| event.ct)
    }

    /// Whether it is live or paused, the only phases that record clock stalls.
    pub(crate) fn is_open(&self) -> bool {
        matches!(self.phase, Phase::Live | Phase::Paused)
    }

    /// When its next timer is due.
    pub(crate) fn due(&self) -> Option<Stamp> {
        match self.phase {
            Phase::Live => self.ends_at,
            Phase::Paused => self.until,
            _ => None,
        }
    }

    pub(crate) fn least(&self) -> Money {
        self.definition.terms.least(self.price, self.leader.is_some())
    }

    pub(crate) fn emit(&mut self, cause: Cause<'_>, kind: EventKind, out: &mut Out) {
        let mut event = Event {
            auction: self.id.clone(),
            seq: self.seq() + 1,
            ct: cause.ct,
            ends_at: self.ends_at.unwrap_or(cause.ct),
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
    pub(crate) fn run(&mut self, upto: Stamp, holds: &Holds, plants: Plants, at: Stamp, out: &mut Out) {
        loop {
            let due = self.due();
            let early = plants.has(Plant::HoldFirst);
            if let Some((number, hold)) = holds.from(self.hold_next)
                && (hold.stamp < upto || early && hold.stamp == upto)
                && due.is_none_or(|due| due > hold.stamp || early && due == hold.stamp)
            {
                self.hold_next = number + 1;
                if self.is_open() && self.live_at < hold.stamp {
                    self.emit(Cause::rule(hold.stamp), EventKind::Held { dms: hold.lost_ms }, out);
                }
                continue;
            }
            let due = due.map(|due| {
                if plants.has(Plant::TimerEarly) {
                    Stamp(due.0.saturating_sub(150))
                } else {
                    due
                }
            });
            match due {
                Some(due) if due <= upto => self.fire(if plants.has(Plant::CloseAtNow) { at } else { due }, out),
                _ => return,
            }
        }
    }

    /// Fires the due timer at `ct`: the close, or the end of a timed pause.
    fn fire(&mut self, ct: Stamp, out: &mut Out) {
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
            return self.close(Cause::rule(ct), outcome, out);
        }
        self.go_on(Cause::rule(ct), out);
    }

    /// Ends a pause that the stream did not cause. Pauses again if a required stream went down meanwhile.
    pub(crate) fn go_on(&mut self, cause: Cause<'_>, out: &mut Out) {
        let ct = cause.ct;
        self.resume(cause, out);
        if self.definition.terms.pause_without_stream && self.stream_gone {
            self.pause(Cause::rule(ct), None, true, out);
        }
    }

    pub(crate) fn close(&mut self, cause: Cause<'_>, outcome: Outcome, out: &mut Out) {
        self.phase = Phase::Closed(outcome);
        if outcome != Outcome::Sold {
            self.leader = None;
        }
        self.ends_at = self.ends_at.or(Some(cause.ct));
        (self.paused_at, self.until, self.paused_by_stream, self.frozen) = (None, None, false, false);
        self.emit(cause, EventKind::Close { outcome }, out);
    }

    pub(crate) fn pause(&mut self, cause: Cause<'_>, for_ms: Option<u64>, by_stream: bool, out: &mut Out) {
        let left_ms = self.ends_at.unwrap_or(cause.ct).since(cause.ct);
        self.phase = Phase::Paused;
        self.paused_at = Some(cause.ct);
        self.until = for_ms.map(|ms| cause.ct.plus(ms));
        self.paused_by_stream = by_stream;
        self.emit(
            cause,
            EventKind::Pause {
                left_ms,
                until: self.until,
            },
            out,
        );
    }

    pub(crate) fn resume(&mut self, cause: Cause<'_>, out: &mut Out) {
        let dms = cause.ct.since(self.paused_at.unwrap_or(cause.ct));
        self.phase = Phase::Live;
        self.ends_at = self.ends_at.map(|end| end.plus(dms));
        (self.paused_at, self.until, self.paused_by_stream, self.frozen) = (None, None, false, false);
        self.emit(cause, EventKind::Resume { dms }, out);
    }

    // ---- verdicts and views

    /// A verdict at the current version.
    pub(crate) fn verdict(&self, outcome: Result<(), Reason>, ct: Stamp) -> Verdict {
        Verdict {
            outcome,
            seq: self.seq(),
            price: self.price,
            least: self.least(),
            leader: self.leader.clone(),
            phase: self.phase,
            ct,
            ends_at: self.ends_at,
            hash: self.hash(),
            dup: false,
        }
    }

    /// The idempotency record for a verdict at the current version.
    pub(crate) fn record(&self, body: u64, outcome: Result<(), Reason>, ct: Stamp) -> Record {
        Record {
            body,
            refused: outcome.err(),
            seq: self.seq(),
            ct,
            price: self.price,
            least: self.least(),
            phase: self.phase,
        }
    }

    /// Rebuilds the original verdict from its idempotency record.
    pub(crate) fn remembered(&self, record: &Record) -> Verdict {
        let then = (record.seq as usize).checked_sub(1).and_then(|i| self.events.get(i));
        Verdict {
            outcome: record.refused.map_or(Ok(()), Err),
            seq: record.seq,
            price: record.price,
            least: record.least,
            leader: then.and_then(|event| event.leader.clone()),
            phase: record.phase,
            ct: record.ct,
            ends_at: then.map(|event| event.ends_at),
            hash: then.map_or(chain::genesis(), |event| event.hash),
            dup: true,
        }
    }

    /// The detail view: `view` plus the bidders' approval status and, once revealed, the proxy bids.
    pub(crate) fn whole(&self) -> AuctionView {
        AuctionView {
            bidders: self.bidders.shown(),
            maxima: if self.is_opened() {
                self.maxima.clone()
            } else {
                Vec::new()
            },
            ..self.view()
        }
    }

    /// Whether the reserve and proxy bids are revealed. They are once they have determined the outcome.
    fn is_opened(&self) -> bool {
        matches!(self.phase, Phase::Closed(Outcome::Sold | Outcome::Unsold))
    }

    /// The list view. The reserve is omitted until it is revealed.
    pub(crate) fn view(&self) -> AuctionView {
        let mut definition = self.definition.clone();
        let reserve = definition.terms.reserve;
        if !self.is_opened() {
            definition.terms.reserve = None;
        }
        AuctionView {
            id: self.id.clone(),
            version: self.version,
            definition,
            phase: self.phase,
            seq: self.seq(),
            price: self.price,
            least: self.least(),
            leader: self.leader.clone(),
            bids: self.bids,
            reserve_met: reserve.map(|reserve| self.bids > 0 && self.price >= reserve.amount),
            ends_at: self.ends_at,
            left_ms: self.paused_at.and_then(|at| self.ends_at.map(|end| end.since(at))),
            start_wall_ms: self.start_wall_ms,
            ct: self.ct(),
            hash: self.hash(),
            stream: self.stream.clone(),
            cuts: Vec::new(),
            rules: self.rules,
            frozen: self.frozen,
            cancel_reason: self.cancel_reason.clone(),
            bidders: Vec::new(),
            maxima: Vec::new(),
        }
    }
}
