//! The replicated state machine of one shard: applies log entries to its auctions.
//!
//! `apply` is deterministic and never fails. All times (`at`, `arrived`) come from the entry. Its steps are:
//!
//! ```text
//!   1. skip an entry from another leader epoch or out of sequence (a rejected proposal voids those pipelined after it)
//!   2. for each command: run its auction's timers up to `arrived`, then execute it at `arrived`
//!   3. raise each watermark to min(at, behind[auction]), and run each auction's timers up to its watermark
//! ```
//!
//! Step 2 makes the close safe under load: a late tick entry can delay the notification of a close, but not its time.
//! Step 3 isolates a hot auction: its backlog holds back its own watermark (`behind`), not the shard's `top`.
//!
//! An entry's cost depends on its commands, not on the number of auctions. An auction without a backlog uses `top` as
//! its watermark, and due timers come from an index. Only a clock stall (`Hold`) visits every auction.
//!
//! An out-of-range timestamp is clamped and counted. A nonzero count means a leader bug, but does not stop the replica.

use crate::{
    Action, Actor, AuctionId, Command, Entry, Event, Id, Office, Reason, Rights, Stamp, Stamped, Verdict,
    auction::{Auction, Out},
    cold::{self, Shelf},
    fold::body_hash,
    hold::Holds,
    once::{Key, Record},
    plant::{Plant, Plants},
    table::{Table, hash_one},
    terms,
    view::Phase,
};
use alloc::{collections::BTreeSet, sync::Arc, vec::Vec};

/// The newest rules version that this build supports. An entry or snapshot with a newer one stops the replica.
///
/// A shard uses the version set in its log, so replicas on different builds reach the same verdicts. The `next` feature
/// adds a version for testing rule upgrades. It rejects a bid of more than a thousand times the minimum next bid.
pub const RULES_VERSION: u32 = if cfg!(feature = "next") { 4 } else { 3 };

/// Limits on the rejections kept for idempotency.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    /// Unexpired logged rejections per (auction, actor). At this limit the leader rejects commands before logging them.
    pub refusals_max: usize,
    /// How long a logged rejection is kept, on the shard's clock.
    pub refusals_ms: u64,
}

impl Limits {
    /// Whether a rejection of an id first sent at `first_sent` could have expired by `now`.
    ///
    /// The margin of one second (at most a quarter of the retention) covers the sender's clock error.
    pub(crate) fn too_old(&self, first_sent: Stamp, now: Stamp) -> bool {
        let doubt_ms = (self.refusals_ms / 4).min(1_000);
        first_sent.plus(self.refusals_ms - doubt_ms) <= now
    }
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            refusals_max: 256,
            refusals_ms: 600_000,
        }
    }
}

/// The result of applying an entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Applied {
    /// The entry is from another leader epoch or out of sequence. None of its commands was executed.
    Void,
    /// Applied.
    Done(Done),
}

/// The output of an applied entry.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Done {
    /// One verdict per command, in entry order.
    pub verdicts: Vec<Verdict>,
    /// The new events. Those of one auction are in `seq` order.
    pub events: Vec<Arc<Event>>,
    /// Auctions whose view changed without an event: definition, schedule, or a stream while not live or paused.
    pub changed: Vec<AuctionId>,
}

/// The result of finding a command id in the idempotency table.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Known {
    /// Same body: the original verdict, with `dup` set.
    Verdict(Verdict),
    /// The id was used with a different body: a `dup_body` rejection at the current version.
    OtherBody(Verdict),
}

/// A stable hash of a command's action, used to detect an id that is reused with a different body.
pub type BodyHash = u64;

/// The state that one Raft group replicates: its auctions with their timers and event logs.
#[derive(Clone, Debug, Default)]
pub struct Shard {
    pub(crate) limits: Limits,
    pub(crate) office: Office,
    pub(crate) n: u64,
    pub(crate) top: Stamp,
    pub(crate) clamped: u64,
    pub(crate) holds: Holds,
    /// Auctions that can still change, indexed by slot. Order is irrelevant, except that rules version 1 keeps every
    /// auction here in creation order.
    pub(crate) auctions: Vec<Auction>,
    pub(crate) index: Table<usize>,
    /// Every pending timer: (due, slot).
    pub(crate) timers: BTreeSet<(Stamp, usize)>,
    /// Every auction with logged rejections: (expiry of the oldest, slot).
    expiries: BTreeSet<(Stamp, usize)>,
    /// Scheduled starts: (wall time, slot).
    pub(crate) starts: BTreeSet<(u64, usize)>,
    /// The slots whose watermark is below `top`.
    pub(crate) lagging: Vec<usize>,
    pub(crate) plants: Plants,
    /// The rules version for auctions that go live. 0 means 1.
    pub(crate) rules: u32,
    /// Finalized auctions, which are immutable.
    pub(crate) shelf: Shelf,
    /// Slots of closed auctions touched since the last `settle`: the candidates for finalization.
    pub(crate) ripe: Vec<usize>,
}

impl Shard {
    /// An empty shard.
    #[must_use]
    pub fn new(limits: Limits) -> Shard {
        Shard {
            limits,
            ..Shard::default()
        }
    }

    /// Applies one log entry. Deterministic and infallible.
    pub fn apply(&mut self, entry: &Entry) -> Applied {
        if entry.n == 0 {
            return self.take_office(entry.office);
        }
        let follows = entry.office == self.office && Some(entry.n) == self.n.checked_add(1);
        if !follows && !self.plants.has(Plant::NoVoid) {
            return Applied::Void;
        }
        self.n = entry.n;
        let at = entry.at.max(self.top);
        self.clamped += u64::from(entry.at < self.top);
        // A stall at exactly `top` is passed by the next entry, for all auctions at once.
        let walk_all = self.take_holds(entry, at) || self.holds.list.back().is_some_and(|last| last.stamp >= self.top);
        let mut out = Out {
            wall_ms: entry.wall.map(|wall| wall.ms),
            ..Out::default()
        };
        let mut verdicts = Vec::with_capacity(entry.commands.len());
        out.events.reserve(entry.commands.len());
        for stamped in &entry.commands {
            verdicts.push(self.command(stamped, at, &mut out));
        }
        let was_behind = self.raise(entry, at);
        self.ripen(&was_behind);
        self.run_due(at, &mut out);
        self.run_holds(at, walk_all, was_behind, entry, &mut out);
        self.forget(at);
        self.settle();
        Applied::Done(Done {
            verdicts,
            events: out.events,
            changed: out.changed,
        })
    }

    /// The rules version for auctions that go live now.
    #[must_use]
    pub fn rules(&self) -> u32 {
        self.rules.max(1)
    }

    /// Raises the rules version for auctions that go live from now on.
    ///
    /// The version never decreases and never exceeds `RULES_VERSION` (the caller stops at such an entry). Closed
    /// auctions are finalized immediately if the new version supports that.
    pub fn raise_rules(&mut self, version: u32) {
        self.rules = version.min(RULES_VERSION).max(self.rules());
        let all: Vec<usize> = (0..self.auctions.len()).collect();
        self.ripen(&all);
        self.settle();
    }

    /// Applies the marker that opens a leader epoch. It has no effect unless the epoch is newer.
    fn take_office(&mut self, office: Office) -> Applied {
        if office <= self.office {
            return Applied::Void;
        }
        (self.office, self.n) = (office, 0);
        Applied::Done(Done::default())
    }

    // ---- commands

    fn command(&mut self, stamped: &Stamped, at: Stamp, out: &mut Out) -> Verdict {
        let command = &stamped.command;
        let Some(slot) = self.slot(&command.auction) else {
            let arrived = stamped.arrived.min(at);
            self.clamped += u64::from(arrived != stamped.arrived);
            if let Some(settled) = self.shelf.get(&command.auction) {
                return settled.answer(command, arrived);
            }
            return self.create(command, arrived, out);
        };
        let watermark = self.watermark_of(slot);
        let arrived = stamped.arrived.min(at).max(watermark);
        self.clamped += u64::from(arrived != stamped.arrived);
        let auction = &mut self.auctions[slot];
        auction.watermark = arrived;
        if self.plants.has(Plant::CommandFirst) {
            let verdict = self.judge(slot, command, arrived, out);
            self.auctions[slot].run(arrived, &self.holds, self.plants, at, out);
            self.reindex(slot);
            return verdict;
        }
        auction.run(arrived, &self.holds, self.plants, at, out);
        let verdict = self.judge(slot, command, arrived, out);
        self.reindex(slot);
        verdict
    }

    /// Handles a command for an auction that does not exist. Only `Create` can succeed.
    fn create(&mut self, command: &Command, arrived: Stamp, out: &mut Out) -> Verdict {
        let nothing = |reason| Verdict {
            outcome: Err(reason),
            seq: 0,
            price: 0,
            least: 0,
            leader: None,
            phase: Phase::Draft,
            ct: arrived,
            ends_at: None,
            hash: crate::chain::genesis(),
            dup: false,
        };
        let Action::Create(definition) = &command.action else {
            return nothing(Reason::NotFound);
        };
        if self.too_old(command, arrived) {
            return nothing(Reason::Expired);
        }
        if !may_create(&command.actor, &definition.seller) {
            return nothing(Reason::Auth);
        }
        if definition.validate().is_err() || definition.terms.since() > self.rules() {
            return nothing(Reason::Invalid);
        }
        let mut auction = Auction::new(command.auction.clone(), (**definition).clone());
        // A new auction has no earlier watermark to respect, so its watermark can start below `top`.
        (auction.watermark, auction.lagging) = (arrived, true);
        // Before rules version 3, a draft keeps version 1 until its next command.
        if self.rules() >= terms::SINCE {
            auction.rules = self.rules();
        }
        auction.hold_next = self.holds.first;
        let record = auction.record(body_hash(&command.action), Ok(()), arrived);
        if let Some(id) = &command.id {
            auction.once.put(Key::new(&command.actor.id, id), record);
        }
        let verdict = auction.verdict(Ok(()), arrived);
        out.changed.push(auction.id.clone());
        let slot = self.insert(auction);
        self.reindex(slot);
        verdict
    }

    /// Executes a command at most once. A repeated id gets its original verdict.
    fn judge(&mut self, slot: usize, command: &Command, arrived: Stamp, out: &mut Out) -> Verdict {
        let ms = self.memory_ms();
        let rules = self.rules();
        let auction = &mut self.auctions[slot];
        if matches!(auction.phase, Phase::Draft | Phase::Scheduled) {
            // The rules version is fixed when the auction goes live.
            auction.rules = rules;
        }
        let (actor, action) = (&command.actor, &command.action);
        let over = (rules >= cold::SINCE).then(|| auction.over(action)).flatten();
        let Some(id) = &command.id else {
            if let Some(reason) = over {
                return auction.verdict(Err(reason), arrived);
            }
            let outcome = auction.judge(arrived, actor, None, action, out);
            return auction.verdict(outcome, arrived);
        };
        let body = body_hash(action);
        let key = Key::new(&actor.id, id);
        auction.once.prune(arrived, ms);
        if let Some(record) = auction.once.look(key, arrived, ms)
            && !self.plants.has(Plant::Twice)
        {
            return tell(auction, record, body, arrived).verdict();
        }
        if let Some(reason) = over {
            // This rejection is permanent, so a retry gets it again without a record.
            return auction.verdict(Err(reason), arrived);
        }
        if self.too_old(command, arrived) {
            // No record is needed: every retry is too old as well.
            return self.auctions[slot].verdict(Err(Reason::Expired), arrived);
        }
        let auction = &mut self.auctions[slot];
        let outcome = auction.judge(arrived, actor, Some(id), action, out);
        let record = auction.record(body, outcome, arrived);
        auction.once.put(key, record);
        let evict = self.plants.has(Plant::RefusalsEvict);
        if evict && outcome.is_err() && auction.once.alive(&actor.id, arrived, ms) > self.limits.refusals_max {
            auction.once.forget_oldest();
        }
        if self.plants.has(Plant::RefusalsPerBidder) && outcome.is_err() {
            let alive = |auction: &Auction| auction.once.alive(&actor.id, arrived, ms);
            if self.auctions.iter().map(alive).sum::<usize>() > self.limits.refusals_max {
                let any = self.auctions.iter_mut().find(|auction| alive(auction) > 0);
                any.into_iter().for_each(|auction| auction.once.forget_oldest());
            }
        }
        self.auctions[slot].verdict(outcome, arrived)
    }

    /// How long a logged rejection is kept.
    pub(crate) fn memory_ms(&self) -> u64 {
        if self.plants.has(Plant::ForgetsEarly) {
            return self.limits.refusals_ms / 2;
        }
        self.limits.refusals_ms
    }

    /// Whether a command with an unknown id could have had a rejection that has since expired. Such a command must not
    /// be accepted, because its sender may have seen the rejection.
    pub(crate) fn too_old(&self, command: &Command, now: Stamp) -> bool {
        let first_sent = command.first_sent.filter(|_| command.id.is_some() && self.rules() >= 2);
        first_sent.is_some_and(|sent| self.limits.too_old(sent, now)) && !self.plants.has(Plant::NeverTooOld)
    }

    // ---- watermarks and timers

    /// Raises `top` and every watermark. Returns the slots that were lagging before.
    fn raise(&mut self, entry: &Entry, at: Stamp) -> Vec<usize> {
        let was_behind = core::mem::take(&mut self.lagging);
        let mut behind: Vec<(usize, Stamp)> = Vec::with_capacity(entry.behind.len());
        if !self.plants.has(Plant::NowForAll) {
            for (id, stamp) in &entry.behind {
                if let Some(slot) = self.slot(id) {
                    behind.push((slot, self.watermark_of(slot).max(*stamp)));
                }
            }
        }
        for &slot in &was_behind {
            self.auctions[slot].lagging = false;
        }
        for (slot, watermark) in behind {
            let auction = &mut self.auctions[slot];
            // An auction listed twice keeps the lower watermark.
            let watermark = if auction.lagging {
                watermark.min(auction.watermark)
            } else {
                watermark
            };
            if watermark < at {
                if !auction.lagging {
                    self.lagging.push(slot);
                }
                (auction.watermark, auction.lagging) = (watermark, true);
            }
        }
        self.lagging.sort_unstable();
        self.top = at;
        was_behind
    }

    /// Runs every auction that has a due timer up to its own watermark.
    fn run_due(&mut self, at: Stamp, out: &mut Out) {
        if self.timers.first().is_none_or(|timer| timer.0 > at) {
            return;
        }
        let due: Vec<usize> = self
            .timers
            .iter()
            .take_while(|timer| timer.0 <= at)
            .map(|timer| timer.1)
            .collect();
        for slot in due {
            self.run(slot, at, out);
        }
    }

    pub(crate) fn run(&mut self, slot: usize, at: Stamp, out: &mut Out) {
        let watermark = self.watermark_of(slot);
        self.auctions[slot].run(watermark, &self.holds, self.plants, at, out);
        self.reindex(slot);
    }

    /// Drops expired rejections, including those of auctions that receive no commands.
    fn forget(&mut self, at: Stamp) {
        if self.expiries.first().is_none_or(|expiry| expiry.0 > at) {
            return;
        }
        let over: Vec<usize> = self
            .expiries
            .iter()
            .take_while(|expiry| expiry.0 <= at)
            .map(|expiry| expiry.1)
            .collect();
        for slot in over {
            let watermark = self.watermark_of(slot);
            let ms = self.memory_ms();
            self.auctions[slot].once.prune(watermark, ms);
            self.reindex(slot);
        }
    }

    pub(crate) fn watermark_of(&self, slot: usize) -> Stamp {
        let auction = &self.auctions[slot];
        if auction.lagging {
            auction.watermark
        } else {
            auction.watermark.max(self.top)
        }
    }

    // ---- indexes

    pub(crate) fn slot(&self, id: &AuctionId) -> Option<usize> {
        self.index
            .get(hash_one(id.as_str()), |&slot| self.auctions[slot].id == *id)
            .copied()
    }

    pub(crate) fn get(&self, id: &AuctionId) -> Option<&Auction> {
        match self.slot(id) {
            Some(slot) => self.auctions.get(slot),
            None => self.shelf.get(id).map(|settled| &settled.auction),
        }
    }

    /// Adds an auction and returns its slot. Its id must be new.
    pub(crate) fn insert(&mut self, auction: Auction) -> usize {
        let slot = self.auctions.len();
        self.index.insert(hash_one(auction.id.as_str()), slot);
        if auction.lagging {
            self.lagging.push(slot);
        }
        self.auctions.push(auction);
        slot
    }

    /// Marks the closed auctions among `slots` as candidates for finalization.
    fn ripen(&mut self, slots: &[usize]) {
        if self.rules() >= cold::SINCE {
            let Shard { auctions, ripe, .. } = self;
            let closed = |slot: &&usize| matches!(auctions[**slot].phase, Phase::Closed(_));
            ripe.extend(slots.iter().filter(closed));
        }
    }

    /// Removes an auction. The last auction moves into its slot.
    pub(crate) fn take_out(&mut self, slot: usize) -> Auction {
        let old = self.auctions.len() - 1;
        for at in [slot, old] {
            self.unkey(at);
        }
        self.lagging.retain(|at| *at != slot);
        let gone = self.auctions.swap_remove(slot);
        self.index.remove(hash_one(gone.id.as_str()), |at| *at == slot);
        if slot != old {
            let moved = hash_one(self.auctions[slot].id.as_str());
            if let Some(at) = self.index.get_mut(moved, |at| *at == old) {
                *at = slot;
            }
            self.lagging
                .iter_mut()
                .filter(|at| **at == old)
                .for_each(|at| *at = slot);
            self.lagging.sort_unstable();
            self.reindex(slot);
        }
        gone
    }

    /// Removes a slot from the timer, expiry and start indexes.
    fn unkey(&mut self, slot: usize) {
        let auction = &mut self.auctions[slot];
        move_key(&mut self.timers, &mut auction.timer, None, slot);
        move_key(&mut self.expiries, &mut auction.expiry, None, slot);
        move_key(&mut self.starts, &mut auction.start_key, None, slot);
    }

    /// Updates the indexes for one auction. They depend only on current state, so a replica restored from a snapshot
    /// fires timers and expires rejections at the same entries as the others.
    pub(crate) fn reindex(&mut self, slot: usize) {
        let ms = self.memory_ms();
        let auction = &mut self.auctions[slot];
        let due = auction.due();
        move_key(&mut self.timers, &mut auction.timer, due, slot);
        let expiry = auction.once.next_expiry(ms);
        move_key(&mut self.expiries, &mut auction.expiry, expiry, slot);
        // An auction cancelled before its start keeps `start_wall_ms` for display only.
        let start = auction.start_wall_ms.filter(|_| auction.phase == Phase::Scheduled);
        move_key(&mut self.starts, &mut auction.start_key, start, slot);
        self.ripen(&[slot]);
    }
}

/// Moves a slot from its old key to its new key in an index.
fn move_key<K: Ord + Copy>(index: &mut BTreeSet<(K, usize)>, old: &mut Option<K>, new: Option<K>, slot: usize) {
    if *old != new {
        if let Some(old) = *old {
            index.remove(&(old, slot));
        }
        if let Some(new) = new {
            index.insert((new, slot));
        }
        *old = new;
    }
}

/// Whether `actor` may create an auction for `seller`.
fn may_create(actor: &Actor, seller: &Id) -> bool {
    let over = actor.rights.has(Rights::OPERATOR) || actor.rights.has(Rights::SYSTEM);
    over || (actor.rights.has(Rights::SELLER) && actor.id == *seller)
}

/// The response to a command whose id is already in the idempotency table.
pub(crate) fn tell(auction: &Auction, record: &Record, body: BodyHash, now: Stamp) -> Known {
    if record.body == body {
        Known::Verdict(auction.remembered(record))
    } else {
        Known::OtherBody(auction.verdict(Err(Reason::DupBody), now))
    }
}

impl Known {
    /// The verdict to return to the sender.
    #[must_use]
    pub fn verdict(self) -> Verdict {
        match self {
            Known::Verdict(verdict) | Known::OtherBody(verdict) => verdict,
        }
    }
}
