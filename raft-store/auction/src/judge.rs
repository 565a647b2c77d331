//! Executes one command on an auction.
//!
//! ```text
//!   phase check -> authorization -> validation -> rule -> events, or a rejection reason
//! ```
//!
//! A rejection changes no state. Pricing is that of an English auction with proxy bidding. A bid must reach the minimum
//! next bid. If the leader's hidden maximum covers it, the price rises to one increment above the bid, capped at that
//! maximum, so the earlier of two equal maxima wins. A higher proxy bid takes the lead at one increment above the
//! runner-up. From rules version 3, a maximum that covers the reserve raises the price to the reserve immediately.
//!
//! A buy-now bid cuts all the remaining time, and the ordinary deadline timer then closes the auction.
//!
//! The caller runs timers first and deduplicates command ids (`once`).

use crate::{
    Action, Actor, Definition, EventKind, Id, Money, Outcome, Phase, Reason, Rights, Stamp,
    auction::{Auction, Cause, Out},
    bidders::Bidders,
    bound::{Maximum, Opening},
    chain::Hash,
    cut::move_end,
    fold::definition_hash,
    money::MONEY_MAX,
    phase::{Verb, guard},
    terms::{EXTEND_MS_MAX, PAUSE_MS, SINCE, reason_fits},
};
use alloc::{boxed::Box, string::String};

/// A start within this distance of its scheduled time counts as on time.
const ON_TIME_MS: u64 = 5_000;

/// A bid request: a plain amount or a proxy maximum.
#[derive(Clone, Copy)]
struct Offer {
    named: Money,
    /// Whether `named` is a hidden maximum up to which the shard bids for the actor.
    proxy: bool,
    salt: [u8; 32],
}

impl Auction {
    /// Executes a command at time `arrived`. All timers up to `arrived` must have run.
    pub(crate) fn judge(
        &mut self,
        arrived: Stamp,
        actor: &Actor,
        id: Option<&Id>,
        action: &Action,
        out: &mut Out,
    ) -> Result<(), Reason> {
        let verb = match action.verb() {
            Verb::Pause if self.freezes(actor) => Verb::Freeze,
            verb => verb,
        };
        guard(self.phase, verb)?;
        self.may(actor, verb)?;
        let at_ms = match action {
            Action::Start { .. } => self.begins_ms(out.wall_ms),
            Action::Cancel { .. } => out.wall_ms,
            _ => None,
        };
        let cause = Cause {
            ct: arrived,
            actor: Some(&actor.id),
            id,
            at_ms,
        };
        match action {
            Action::Create(_) => Err(Reason::Taken),
            Action::Edit { version, definition } => self.edit(*version, definition, out),
            Action::Schedule { start_wall_ms } => {
                self.version = self.version.saturating_add(1);
                self.phase = Phase::Scheduled;
                self.start_wall_ms = Some(*start_wall_ms);
                out.changed.push(self.id.clone());
                Ok(())
            }
            Action::Start { schedule_version } => self.start(cause, *schedule_version, out),
            Action::Bid { amount } => {
                let offer = Offer {
                    named: *amount,
                    proxy: false,
                    salt: [0; 32],
                };
                self.bid(cause, actor, offer, out)
            }
            Action::MaxBid { maximum, salt } => {
                let offer = Offer {
                    named: *maximum,
                    proxy: true,
                    salt: *salt,
                };
                self.bid(cause, actor, offer, out)
            }
            Action::Pause { .. } | Action::Resume | Action::Extend { .. } | Action::Cancel { .. } => {
                self.steer(cause, actor, action, out)
            }
            Action::StreamUp { node, stream } => self.stream_up(cause, *node, stream, out),
            Action::StreamDown { stream } => self.stream_down(cause, stream, out),
            Action::AskIn | Action::Stand { .. } if self.rules < SINCE => Err(Reason::Invalid),
            Action::AskIn => self.bidders.ask(&actor.id),
            Action::Stand { who, .. } if *who == self.definition.seller => Err(Reason::Own),
            Action::Stand { who, standing } => self.bidders.stand(who, *standing, !self.is_sold_by(actor)),
            Action::Delete { version } => self.delete(cause, *version, out),
        }
    }

    /// Executes a pause, resume, extend or cancel command.
    fn steer(&mut self, cause: Cause<'_>, actor: &Actor, action: &Action, out: &mut Out) -> Result<(), Reason> {
        match action {
            Action::Pause { for_ms } => {
                if for_ms.is_some_and(|ms| !PAUSE_MS.contains(&ms)) {
                    return Err(Reason::Invalid);
                }
                // An operator's pause replaces the current one. The log shows a resume and then a pause.
                if self.phase == Phase::Paused {
                    self.resume(Cause { id: None, ..cause }, out);
                }
                self.frozen = self.freezes(actor);
                self.pause(cause, *for_ms, false, out);
                Ok(())
            }
            Action::Resume if self.frozen && !actor.rights.has(Rights::OPERATOR) => Err(Reason::Frozen),
            Action::Resume if self.frozen => {
                self.go_on(cause, out);
                Ok(())
            }
            Action::Resume => {
                // A manual resume continues even if the stream is down.
                self.stream_gone = false;
                self.resume(cause, out);
                Ok(())
            }
            Action::Extend { ms } => {
                if !(1..=EXTEND_MS_MAX).contains(ms) {
                    return Err(Reason::Invalid);
                }
                self.ends_at = self.ends_at.map(|end| end.plus(*ms));
                self.emit(cause, EventKind::Extend { dms: *ms }, out);
                Ok(())
            }
            Action::Cancel { reason } => {
                if !reason_fits(reason) {
                    return Err(Reason::Invalid);
                }
                self.cancel_reason = (!reason.is_empty()).then(|| reason.as_str().into());
                self.close(cause, Outcome::Cancelled, out);
                Ok(())
            }
            _ => Err(Reason::WrongPhase),
        }
    }

    /// Whether a pause by `actor` is a freeze, which only operators can end.
    fn freezes(&self, actor: &Actor) -> bool {
        self.rules >= SINCE && actor.rights.has(Rights::OPERATOR) && !self.is_sold_by(actor)
    }

    fn is_sold_by(&self, actor: &Actor) -> bool {
        actor.id == self.definition.seller
    }

    /// Checks that `actor` is authorized for this kind of command.
    fn may(&self, actor: &Actor, verb: Verb) -> Result<(), Reason> {
        let rights = actor.rights;
        let over = rights.has(Rights::OPERATOR) || rights.has(Rights::SYSTEM);
        let seller = self.is_sold_by(actor);
        let terms = &self.definition.terms;
        let bidder = rights.has(Rights::BIDDER) && (rights.has(Rights::MEMBER) || terms.guests);
        let allowed = match verb {
            Verb::Create => true,
            Verb::Bid | Verb::MaxBid | Verb::AskIn if seller => return Err(Reason::Own),
            Verb::Bid | Verb::MaxBid if bidder => return self.bidders.may(&actor.id, terms.approval),
            Verb::Bid | Verb::MaxBid | Verb::AskIn => bidder,
            Verb::Stand => seller || over || rights.has(Rights::MODERATOR),
            Verb::StreamUp | Verb::StreamDown => rights.has(Rights::SYSTEM),
            Verb::Freeze => over,
            Verb::Edit
            | Verb::Schedule
            | Verb::Start
            | Verb::Pause
            | Verb::Resume
            | Verb::Extend
            | Verb::Cancel
            | Verb::Delete => seller || over,
        };
        if allowed { Ok(()) } else { Err(Reason::Auth) }
    }

    fn edit(&mut self, version: u32, definition: &Definition, out: &mut Out) -> Result<(), Reason> {
        if version != self.version {
            return Err(Reason::Stale);
        }
        let known = definition.terms.since() <= self.rules;
        if definition.seller != self.definition.seller || definition.validate().is_err() || !known {
            return Err(Reason::Invalid);
        }
        self.definition = definition.clone();
        self.definition_hash = definition_hash(definition);
        self.price = definition.terms.start_price;
        self.version = self.version.saturating_add(1);
        out.changed.push(self.id.clone());
        Ok(())
    }

    /// Erases a draft's content and closes it, leaving a tombstone.
    fn delete(&mut self, cause: Cause<'_>, version: Option<u32>, out: &mut Out) -> Result<(), Reason> {
        if version.is_some_and(|seen| seen != self.version) {
            return Err(Reason::Stale);
        }
        let definition = &mut self.definition;
        (definition.title, definition.description) = (String::new(), String::new());
        (definition.terms.reserve, definition.again_of) = (None, None);
        self.definition_hash = definition_hash(&self.definition);
        self.bidders = Bidders::default();
        self.close(cause, Outcome::Cancelled, out);
        Ok(())
    }

    /// The start time to report: the scheduled time if the start is on time, otherwise the entry's wall time.
    fn begins_ms(&self, wall_ms: Option<u64>) -> Option<u64> {
        let is_kept = |due: &u64| wall_ms.is_some_and(|wall| wall.abs_diff(*due) < ON_TIME_MS);
        self.start_wall_ms.filter(is_kept).or(wall_ms)
    }

    fn start(&mut self, cause: Cause<'_>, schedule_version: Option<u32>, out: &mut Out) -> Result<(), Reason> {
        if let Some(version) = schedule_version {
            if self.phase != Phase::Scheduled {
                return Err(Reason::WrongPhase);
            }
            if version != self.version {
                return Err(Reason::Stale);
            }
        }
        self.phase = Phase::Live;
        self.live_at = cause.ct;
        self.ends_at = Some(cause.ct.plus(self.definition.terms.duration_ms));
        self.start_wall_ms = None;
        self.stream_gone = false;
        let (actor, id) = (cause.actor, cause.id);
        let opening = Opening::of(self.id.as_str(), self.rules, self.version, &self.definition, actor, id);
        self.emit(cause, EventKind::Open(Box::new(opening)), out);
        Ok(())
    }

    /// Executes a plain or proxy bid.
    fn bid(&mut self, cause: Cause<'_>, actor: &Actor, offer: Offer, out: &mut Out) -> Result<(), Reason> {
        let Offer { named, proxy, .. } = offer;
        if named > MONEY_MAX {
            return Err(Reason::TooBig);
        }
        let buys = self.definition.terms.buy_now.filter(|now| named >= *now);
        if buys.unwrap_or(named) > self.bidders.limit(&actor.id) {
            return Err(Reason::Limit);
        }
        if let Some(price) = buys {
            self.buy(cause, actor, price, out);
            return Ok(());
        }
        if self.leader.as_ref() == Some(&actor.id) {
            if !proxy || named <= self.maximum {
                return Err(Reason::Leading);
            }
            self.maximum = named;
            self.lift();
            let seal = self.seal(actor, offer);
            self.emit(cause, EventKind::Raise { seal }, out);
            return Ok(());
        }
        let least = self.least();
        if named < least {
            return Err(Reason::Low);
        }
        if cfg!(feature = "next") && self.rules >= 4 && named > least.saturating_mul(1_000) {
            return Err(Reason::TooBig);
        }
        let before = self.price;
        self.outbid(actor, offer, least);
        let terms = &self.definition.terms;
        let ends_at = self.ends_at.unwrap_or(cause.ct);
        let moved = move_end(&terms.time, self.extensions, ends_at, cause.ct, before, self.price);
        self.ends_at = Some(moved.ends_at);
        self.extensions += u32::from(moved.extended);
        self.bids += 1;
        let kind = EventKind::Bid {
            amount: if proxy { self.price } else { named },
            cut_ms: moved.cut_ms,
            extended_ms: moved.extended_ms,
            seal: self.seal(actor, offer),
        };
        self.emit(cause, kind, out);
        Ok(())
    }

    /// Sets the leading bidder and the price. The bid must be at least `least` and must not be the leading bidder's.
    fn outbid(&mut self, actor: &Actor, Offer { named, proxy, .. }: Offer, least: Money) {
        let terms = &self.definition.terms;
        if self.leader.is_some() && named <= self.maximum {
            // The leading bidder's proxy bid covers it. The earlier of two equal maxima wins.
            self.price = self.maximum.min(terms.above(named));
        } else {
            let beats = if self.leader.is_some() {
                least.max(terms.above(self.maximum))
            } else {
                least
            };
            self.price = if proxy { named.min(beats) } else { named };
            self.leader = Some(actor.id.clone());
            self.maximum = named;
        }
        self.lift();
    }

    fn lift(&mut self) {
        if self.rules >= SINCE {
            self.price = self.definition.terms.lifted(self.price, self.maximum);
        }
    }

    /// Executes a buy-now bid: moves the deadline to now, so that the ordinary timer closes the auction.
    fn buy(&mut self, cause: Cause<'_>, actor: &Actor, price: Money, out: &mut Out) {
        let cut_ms = self.ends_at.map_or(0, |end| end.since(cause.ct));
        (self.price, self.maximum, self.leader) = (price, price, Some(actor.id.clone()));
        self.ends_at = Some(cause.ct);
        self.bids += 1;
        let kind = EventKind::Bid {
            amount: price,
            cut_ms,
            extended_ms: 0,
            seal: None,
        };
        self.emit(cause, kind, out);
    }

    /// Stores a proxy bid and returns its commitment for the next event.
    fn seal(&mut self, actor: &Actor, offer: Offer) -> Option<Box<Hash>> {
        if !offer.proxy || self.rules < SINCE {
            return None;
        }
        let maximum = Maximum {
            seq: self.seq() + 1,
            amount: offer.named,
            salt: offer.salt,
        };
        self.maxima.push(maximum);
        Some(Box::new(maximum.seal(self.id.as_str(), actor.id.as_str())))
    }

    fn stream_up(&mut self, cause: Cause<'_>, node: u64, stream: &Id, out: &mut Out) -> Result<(), Reason> {
        if self
            .stream
            .as_ref()
            .is_some_and(|known| known.0 == node && known.1 == *stream)
        {
            return Err(Reason::Stale);
        }
        self.stream = Some((node, stream.clone()));
        self.stream_gone = false;
        if !self.is_open() {
            out.changed.push(self.id.clone());
            return Ok(());
        }
        self.emit(
            cause,
            EventKind::Stream {
                node: Some(node),
                stream: stream.clone(),
            },
            out,
        );
        if self.paused_by_stream {
            self.resume(Cause::rule(cause.ct), out);
        }
        Ok(())
    }

    fn stream_down(&mut self, cause: Cause<'_>, stream: &Id, out: &mut Out) -> Result<(), Reason> {
        if self.stream.as_ref().is_none_or(|known| known.1 != *stream) {
            return Err(Reason::Stale);
        }
        self.stream = None;
        self.stream_gone = true;
        if !self.is_open() {
            out.changed.push(self.id.clone());
            return Ok(());
        }
        self.emit(
            cause,
            EventKind::Stream {
                node: None,
                stream: stream.clone(),
            },
            out,
        );
        if self.phase == Phase::Live && self.definition.terms.pause_without_stream {
            self.pause(Cause::rule(cause.ct), None, true, out);
        }
        Ok(())
    }

    /// Returns a rejection reason only if no later command could make this bid acceptable.
    pub(crate) fn absorbing(&self, actor: &Actor, action: &Action) -> Option<Reason> {
        let (Action::Bid { amount: named } | Action::MaxBid { maximum: named, .. }) = action else {
            return None;
        };
        match self.phase {
            Phase::Closed(_) => Some(Reason::Closed),
            // Authorization failures go through the log. So does the leading bidder, who may be outbid meanwhile.
            Phase::Live | Phase::Paused if self.may(actor, action.verb()).is_ok() => {
                (self.leader.as_ref() != Some(&actor.id) && *named < self.least()).then_some(Reason::Low)
            }
            _ => None,
        }
    }
}
