//! Sans-IO leader state for one leader epoch (`Office`): admits, timestamps, queues and batches commands.
//!
//! A leader epoch is (Raft term, turn). It starts when its marker, a no-op entry, is applied. Its entries are numbered
//! 1, 2, 3 and so on, and replicas void any entry that is out of sequence. One rejected proposal therefore voids
//! everything pipelined behind it, and no timestamp outlives its epoch. The same replica then starts the next turn,
//! with a new base time and grace period.
//!
//! ```text
//!   sockets --submit--> admit, timestamp, queue ---.
//!                                                  |  next_entry --> Entry --> Log::propose
//!   runtime --poll every few ms ------------------>|
//!                                                  |  settle     <-- applied | void | not logged | unknown
//!   waiters <--(W, Reply)--------------------------'  lose       <-- leadership lost, or a proposal failed
//! ```
//!
//! Methods take the monotonic time and the applied shard, and return what to do. `proposer` owns the lock, the task and
//! the futures. `sim` drives this same code through crashes, freezes, partitions and quorum loss in virtual time.
//!
//! A command passes these steps under one lock:
//!
//! 1. The idempotency table: an executed command gets its original verdict.
//! 2. The pending map: a retry joins the command that is already queued or in flight.
//! 3. Early refusal, for conditions that cannot be undone (`low`, `closed`).
//! 4. Admission control: disk space and queue capacity. A full disk therefore rejects only new commands.
//! 5. Timestamping and queueing.
//!
//! During the grace period the clock stays at `base`. A command's timestamp is then the larger of its auction's
//! watermark and its queue's latest timestamp. That is usually `base`, but it is lower for an auction that had a
//! backlog when the old leader failed. Entries list such auctions in `behind` until the grace period ends. Otherwise
//! the close would overtake bids that the old leader received in time and that edges are now retrying.

use super::{
    Clock,
    lanes::{self, Lanes, Ticket, Waiting},
    pending::{Join, Pending, key_of},
};
use crate::{clock, fitness::Intake};
use auction::{
    Action, Actor, Applied, AuctionId, Command, Entry, Id, Known, Reply, Rights, Shard, Stamp, Verdict, Wall, body_hash,
};
use std::collections::{HashMap, VecDeque};

#[cfg(test)]
mod sim;
#[cfg(test)]
mod tests;

/// Limits of the clock and the queues.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Options {
    /// The clock's limits.
    pub clock: clock::Options,
    /// The queues' limits.
    pub lanes: lanes::Options,
}

/// An entry in flight.
#[derive(Debug)]
struct Flight {
    n: u64,
    sent: u64,
    tickets: Vec<Option<Ticket>>,
    starts: Vec<AuctionId>,
}

/// The outcome of a proposal.
#[derive(Clone, Copy, Debug)]
pub enum Fate<'a> {
    /// It was committed and applied.
    Applied(&'a Applied),
    /// It is definitely not in the log. Carries the reply for its senders.
    NotLogged(&'a Reply),
    /// It may or may not be committed, now or later.
    Unknown,
}

/// Whether the leader epoch continues after a proposal's outcome.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Goes {
    /// The epoch continues.
    On,
    /// The epoch has ended: call `lose`, then start the next turn.
    Over,
}

/// A batch: an entry to propose, with the tickets of its commands.
#[derive(Debug)]
pub struct Packed {
    /// The log entry.
    pub entry: Entry,
    /// Parallel to `entry.commands`. `None` for commands that the leader generated.
    pub tickets: Vec<Option<Ticket>>,
    /// How far the entry missed the tick interval, if a timer was pending.
    pub late_ms: Option<u64>,
}

/// The leader's current load.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Load {
    /// Queued commands.
    pub waiting: usize,
    /// Commands in flight.
    pub flying: usize,
    /// Smoothed commit latency.
    pub trip_ms: u64,
    /// Commands that the shard can commit in `lane_ms` at that latency.
    pub drains: usize,
}

/// The leader's state for one epoch. `W` is the handle used to reply to a sender.
#[derive(Debug)]
pub struct Office<W> {
    options: Options,
    id: auction::Office,
    n: u64,
    clock: Clock,
    lanes: Lanes,
    pending: Pending<W>,
    flights: VecDeque<Flight>,
    /// Commands in `flights`.
    flying: usize,
    /// Smoothed commit latency in milliseconds, scaled by 8 like TCP's SRTT.
    trip_x8: u64,
    /// `at` of the latest entry proposed after the grace period. Applying it fires all timers due by then.
    covered: Option<Stamp>,
    /// Monotonic time of the newest proposal.
    last_entry: u64,
    /// Whether a timer was pending at the latest entry, so that the next is due within the tick interval.
    paced: bool,
    /// Scheduled starts that are queued or in flight, with their schedule version.
    started: HashMap<AuctionId, u32>,
    /// Admission is paused until this monotonic time, for a leadership transfer.
    shut_until: u64,
    graced: bool,
    intake: Intake,
    #[cfg(test)]
    pub(crate) plant: Option<sim::Plant>,
    /// Commands that are timestamped but not yet queued, under the injected bug `DecodeGap`.
    #[cfg(test)]
    decoding: Vec<(Stamp, Command, Ticket)>,
    /// The reading when the queues were scanned, under the injected bug `LanesFirst`.
    #[cfg(test)]
    seen: Stamp,
}

impl<W> Office<W> {
    /// Starts epoch `id` at monotonic time `mono`, after its marker was applied to `shard`. `heard_ago_ms` is the time
    /// since this replica received the entry that set the shard's `top`.
    #[must_use]
    pub fn take(options: Options, id: auction::Office, mono: u64, shard: &Shard, heard_ago_ms: u64) -> Self {
        let at_stake = shard.has_timers();
        Self {
            options,
            id,
            n: 0,
            clock: Clock::take(options.clock, shard.top(), mono, at_stake.then_some(heard_ago_ms)),
            lanes: Lanes::new(options.lanes),
            pending: Pending::new(options.lanes.joiners_max),
            flights: VecDeque::new(),
            flying: 0,
            trip_x8: 8 * 25,
            covered: None,
            last_entry: mono,
            paced: false,
            started: HashMap::new(),
            shut_until: 0,
            graced: true,
            intake: Intake::All,
            #[cfg(test)]
            plant: None,
            #[cfg(test)]
            decoding: Vec::new(),
            #[cfg(test)]
            seen: shard.top(),
        }
    }

    /// The epoch's id.
    #[must_use]
    pub fn id(&self) -> auction::Office {
        self.id
    }

    /// The epoch's clock.
    #[must_use]
    pub fn clock(&self) -> &Clock {
        &self.clock
    }

    /// Subtracts stall time that the previous epoch already counted. See `Clock::counted_before`.
    pub fn counted_before(&mut self, ms: u64) {
        self.clock.counted_before(ms);
    }

    /// The current load.
    #[must_use]
    pub fn load(&self) -> Load {
        Load {
            waiting: self.lanes.waiting(),
            flying: self.flying,
            trip_ms: self.trip_ms(),
            drains: self.lanes.drains(self.trip_ms()),
        }
    }

    /// Whether nothing is queued or in flight.
    #[must_use]
    pub fn is_still(&self) -> bool {
        self.lanes.waiting() == 0 && self.flights.is_empty()
    }

    /// Whether the epoch is still in its grace period.
    #[must_use]
    pub fn in_grace(&self, mono: u64) -> bool {
        self.clock.in_grace(mono)
    }

    /// Advances and reads the clock.
    pub fn read(&mut self, mono: u64, shard: &Shard) -> Stamp {
        let counts = self.counts(shard);
        self.clock.read(mono, shard.top(), counts)
    }

    /// A stall counts only while a timer is pending, or a command is queued or in flight.
    fn counts(&self, shard: &Shard) -> bool {
        shard.has_timers() || self.flying > 0 || self.lanes.waiting() > 0
    }

    fn trip_ms(&self) -> u64 {
        self.trip_x8 / 8
    }

    /// Pauses admission until `mono + ms`, so that the queues drain and followers can catch up. The pause expires by
    /// itself, so a failed leadership transfer cannot block the shard.
    pub fn shut(&mut self, mono: u64, ms: u64) {
        self.shut_until = mono.saturating_add(ms);
    }

    /// Whether admission is paused.
    pub fn is_shut(&self, mono: u64) -> bool {
        mono < self.shut_until
    }

    /// Resumes admission immediately.
    pub fn reopen(&mut self) {
        self.shut_until = 0;
    }

    /// Sets which kinds of command are admitted.
    pub fn narrow(&mut self, intake: Intake) {
        self.intake = intake;
    }

    /// Submits a command. Returns the waiter with its reply if that is immediate, and otherwise keeps it.
    pub fn submit(&mut self, mono: u64, shard: &Shard, command: Command, waiter: W) -> Option<(W, Reply)> {
        let body = body_hash(&command.action);
        let key = key_of(&command);
        let known = key
            .as_ref()
            .and_then(|key| shard.known(&key.auction, &key.actor, &key.id, body));
        let forgotten = known.is_some() && Self::forgets();
        if let Some(Known::Verdict(verdict) | Known::OtherBody(verdict)) = known.filter(|_| !forgotten) {
            return Some((waiter, Reply::Verdict(verdict)));
        }
        let waiter = match &key {
            None => waiter,
            Some(key) => match self.pending.join(key, body, waiter) {
                Join::New(waiter) => waiter,
                Join::Joined => return None,
                Join::Refused(waiter) => return Some((waiter, self.other_body(shard, &command))),
            },
        };
        if let Some(refused) = shard.early(&command).filter(|_| !forgotten) {
            return Some((waiter, Reply::Verdict(refused)));
        }
        if !self.intake.takes(&command.action) {
            let retry_after_ms = NO_ROOM_MS;
            return Some((waiter, Reply::NoRoom { retry_after_ms }));
        }
        let now = self.read_at_door(mono, shard);
        if self.is_shut(mono) || !self.has_room(&command.auction, now) {
            let retry_after_ms = u32::try_from(self.options.lanes.lane_ms).unwrap_or(u32::MAX);
            return Some((waiter, Reply::Busy { retry_after_ms }));
        }
        let arrived = self.stamp(mono, shard, &command.auction, now);
        let ticket = self.pending.add(key, body, waiter);
        #[cfg(test)]
        if self.plant == Some(sim::Plant::DecodeGap) {
            self.decoding.push((arrived, command, ticket));
            return None;
        }
        self.lanes.push(arrived, command, Some(ticket));
        None
    }

    /// Whether the injected bug that skips deduplication is on (simulation only).
    fn forgets() -> bool {
        #[cfg(feature = "sim")]
        return crate::sim::planted(crate::sim::Plant::DoorForgets);
        #[cfg(not(feature = "sim"))]
        false
    }

    /// The reply to a command that reuses a pending key with a different body.
    fn other_body(&self, shard: &Shard, command: &Command) -> Reply {
        #[cfg(test)]
        if self.plant == Some(sim::Plant::PendingDupBody) {
            return Reply::Verdict(sim::dup_body(shard, command));
        }
        let _ = (shard, command);
        Reply::NotJudged
    }

    fn read_at_door(&mut self, mono: u64, shard: &Shard) -> Stamp {
        let counts = self.counts(shard);
        self.clock.read_at_door(mono, shard.top(), counts)
    }

    fn has_room(&self, auction: &AuctionId, now: Stamp) -> bool {
        #[cfg(test)]
        if self.plant == Some(sim::Plant::OwnBound) {
            let old = self
                .lanes
                .behind()
                .find(|(id, _)| *id == auction)
                .is_some_and(|(_, at)| now.since(at) > 40);
            return !old && self.lanes.depth(auction) < 64;
        }
        let _ = now;
        self.lanes.room(auction, self.trip_ms())
    }

    /// The timestamp for a command that arrives now.
    fn stamp(&self, mono: u64, shard: &Shard, auction: &AuctionId, now: Stamp) -> Stamp {
        #[cfg(test)]
        if self.plant == Some(sim::Plant::BaseForAll) {
            return now;
        }
        if self.clock.in_grace(mono) {
            shard.watermark(auction).max(self.lanes.newest(auction))
        } else {
            now
        }
    }

    /// The next entry to propose, if any. Call it until it returns `None`.
    ///
    /// The clock is read *before* the queues are scanned. Every later timestamp is then at least `at`, which makes `at`
    /// a valid watermark.
    pub fn next_entry(&mut self, mono: u64, wall: Wall, shard: &Shard) -> Option<Packed> {
        let at = self.read(mono, shard);
        self.end_grace(mono);
        self.place_starts(at, wall.ms, shard);
        let beat = self.wants_beat(mono, at, shard);
        let room = self.room_in_flight(beat);
        let due = if room > 0 {
            self.due_lanes(at, shard)
        } else {
            Vec::new()
        };
        let taken = self.lanes.take(room, due.iter(), self.graced);
        let packed = (beat || !taken.is_empty()).then(|| self.pack(mono, at, taken, wall, shard));
        #[cfg(test)]
        self.after_looking(at);
        packed
    }

    fn end_grace(&mut self, mono: u64) {
        if self.graced && !self.clock.in_grace(mono) {
            self.graced = false;
            self.lanes.forget_empty();
        }
    }

    /// Whether to wait for a fuller batch. A few entries in flight keep the log busy, and many small ones cost more.
    fn is_thin(&self) -> bool {
        let Options { lanes, .. } = self.options;
        self.flights.len() >= lanes.pipeline && self.lanes.waiting() < lanes.entry_max
    }

    /// Whether polling now could produce an entry. If not, the next poll follows the completion of a proposal.
    #[must_use]
    pub fn wants_look(&self) -> bool {
        !self.is_thin() && self.flying < self.options.lanes.window
    }

    /// How many commands the next entry may carry.
    fn room_in_flight(&self, beat: bool) -> usize {
        let Options { lanes, .. } = self.options;
        if self.is_thin() && !beat {
            0
        } else {
            lanes.entry_max.min(lanes.window.saturating_sub(self.flying))
        }
    }

    /// Queues scheduled starts. They follow wall time, and are proposed *as long as* they are due and not applied.
    fn place_starts(&mut self, at: Stamp, wall_ms: u64, shard: &Shard) {
        let mut room = self.options.lanes.entry_max;
        if self.intake == Intake::NoBids {
            // Bids are being rejected, so delay starts until disk space is available.
            return;
        }
        for (auction, start_wall_ms, version) in shard.scheduled() {
            if start_wall_ms > wall_ms || room == 0 {
                break;
            }
            if self.started.get(&auction) == Some(&version) {
                continue;
            }
            #[cfg(test)]
            if self.plant == Some(sim::Plant::StartOnce) && start_wall_ms + 5 < wall_ms {
                continue;
            }
            room -= 1;
            self.started.insert(auction.clone(), version);
            let action = Action::Start {
                schedule_version: Some(version),
            };
            let command = Command {
                auction,
                actor: system(),
                id: None,
                first_sent: None,
                action,
            };
            self.lanes.push(at, command, None);
        }
    }

    /// Whether a tick entry is needed: at once for a due timer that no entry covers, and periodically while any timer
    /// is pending. A stalled clock (no quorum) produces no periodic ticks.
    fn wants_beat(&self, mono: u64, at: Stamp, shard: &Shard) -> bool {
        if self.graced || !shard.has_timers() || self.is_shut(mono) {
            return false;
        }
        if shard.due_within(self.covered, at) {
            return true;
        }
        mono.saturating_sub(self.last_entry) >= self.pace() && self.covered.is_none_or(|covered| at > covered)
    }

    /// Auctions with a backlog and a due timer, earliest first.
    fn due_lanes(&self, at: Stamp, shard: &Shard) -> Vec<AuctionId> {
        #[cfg(test)]
        if self.plant == Some(sim::Plant::FairOnly) {
            return Vec::new();
        }
        if self.lanes.waiting() == 0 || shard.next_deadline().is_none_or(|due| due > at) {
            return Vec::new();
        }
        let late = |(id, _): (&AuctionId, Stamp)| Some((shard.due(id).filter(|due| *due <= at)?, id.clone()));
        let mut due: Vec<(Stamp, AuctionId)> = self.lanes.behind().filter_map(late).collect();
        due.sort();
        due.into_iter().map(|(_, id)| id).collect()
    }

    fn pack(&mut self, mono: u64, at: Stamp, taken: Vec<Waiting>, wall: Wall, shard: &Shard) -> Packed {
        self.n += 1;
        let late_ms = self.beat_late(mono, shard);
        self.last_entry = mono;
        if !self.graced {
            self.covered = Some(at);
        }
        let mut entry = Entry {
            office: self.id,
            n: self.n,
            at,
            behind: self.behind(at, shard),
            commands: Vec::with_capacity(taken.len()),
            ..Entry::default()
        };
        entry.holds = self.clock.take_holds();
        let mut tickets = Vec::with_capacity(taken.len());
        let mut starts = Vec::new();
        for waiting in taken {
            if waiting.ticket.is_none() {
                starts.push(waiting.stamped.command.auction.clone());
            }
            tickets.push(waiting.ticket);
            entry.commands.push(waiting.stamped);
        }
        let mut actions = entry.commands.iter().map(|stamped| &stamped.command.action);
        let is_told = actions.any(|action| matches!(action, Action::Start { .. } | Action::Cancel { .. }));
        entry.wall = is_told.then_some(wall);
        self.flying += tickets.len();
        self.flights.push_back(Flight {
            n: self.n,
            sent: mono,
            tickets: tickets.clone(),
            starts,
        });
        Packed {
            entry,
            tickets,
            late_ms,
        }
    }

    /// How far this entry missed the tick interval, if the previous entry left a timer pending.
    fn beat_late(&mut self, mono: u64, shard: &Shard) -> Option<u64> {
        let paced = std::mem::replace(&mut self.paced, !self.graced && shard.has_timers());
        // The interval no longer applies if the timers are gone: idle time is not a late tick.
        (paced && shard.has_timers()).then(|| mono.saturating_sub(self.last_entry).saturating_sub(self.pace()))
    }

    fn pace(&self) -> u64 {
        let options = self.options.clock;
        if self.trip_ms() > options.slow_ms {
            options.slow_beat_ms
        } else {
            options.beat_ms
        }
    }

    /// Auctions whose watermark must stay below `at`: those with a backlog, or with an inherited one during grace.
    fn behind(&self, at: Stamp, shard: &Shard) -> Vec<(AuctionId, Stamp)> {
        let mut behind: Vec<(AuctionId, Stamp)> =
            self.lanes.behind().map(|(id, oldest)| (id.clone(), oldest)).collect();
        #[cfg(test)]
        if self.plant == Some(sim::Plant::LanesFirst) {
            behind.retain(|(_, oldest)| *oldest <= self.seen);
        }
        #[cfg(test)]
        if self.plant == Some(sim::Plant::BaseForAll) {
            behind.sort();
            return behind;
        }
        if self.graced {
            behind.extend(shard.below(at));
        }
        // Sorting puts each auction's lower timestamp first, and that one is kept.
        behind.sort();
        behind.dedup_by(|later, first| later.0 == first.0);
        behind
    }

    /// Records the outcome of entry `n`, and appends its waiters and their replies to `out`. Outcomes must arrive in
    /// entry order.
    pub fn settle(&mut self, mono: u64, n: u64, fate: Fate<'_>, out: &mut Vec<(W, Reply)>) -> Goes {
        if self.flights.front().is_none_or(|flight| flight.n != n) {
            return Goes::Over;
        }
        let Some(flight) = self.flights.pop_front() else {
            return Goes::Over;
        };
        self.flying -= flight.tickets.len();
        for auction in &flight.starts {
            self.started.remove(auction);
        }
        let trip = mono.saturating_sub(flight.sent);
        self.trip_x8 = self.trip_x8 - self.trip_x8 / 8 + trip;
        let verdicts: &[Verdict] = match fate {
            Fate::Applied(Applied::Done(done)) => &done.verdicts,
            _ => &[],
        };
        let otherwise = match fate {
            Fate::Applied(_) => Reply::NotJudged,
            Fate::NotLogged(reply) => reply.clone(),
            Fate::Unknown => Reply::Unknown,
        };
        for (k, ticket) in flight.tickets.into_iter().enumerate() {
            let reply = verdicts
                .get(k)
                .map_or_else(|| otherwise.clone(), |v| Reply::Verdict(v.clone()));
            for waiter in ticket.into_iter().flat_map(|ticket| self.pending.settle(ticket)) {
                out.push((waiter, reply.clone()));
            }
        }
        if matches!(fate, Fate::Applied(Applied::Done(_))) {
            Goes::On
        } else {
            Goes::Over
        }
    }

    /// Ends the epoch and fails all pending commands. Queued ones were never proposed and get `unproposed` (`NotJudged`
    /// or a leader hint). Those in flight may still be applied and get `Unknown`.
    pub fn lose(&mut self, unproposed: &Reply, out: &mut Vec<(W, Reply)>) {
        for waiting in self.lanes.drain() {
            for waiter in waiting
                .ticket
                .into_iter()
                .flat_map(|ticket| self.pending.settle(ticket))
            {
                out.push((waiter, unproposed.clone()));
            }
        }
        out.extend(self.pending.drain().map(|waiter| (waiter, Reply::Unknown)));
        self.flights.clear();
        self.flying = 0;
        self.started.clear();
    }

    /// The original sender of a pending command.
    #[must_use]
    pub fn waiter(&self, ticket: Ticket) -> Option<&W> {
        self.pending.first(ticket)
    }

    /// The monotonic time of the next poll, unless an event comes first. `None` means that the shard is idle and needs
    /// no polling.
    #[must_use]
    pub fn next_look(&self, mono: u64, wall_ms: u64, shard: &Shard) -> Option<u64> {
        if self.counts(shard) || !self.flights.is_empty() {
            return Some(mono + self.options.clock.look_ms);
        }
        let (_, start_wall_ms, _) = shard.scheduled().next()?;
        if self.intake == Intake::NoBids {
            return Some(mono + WALL_LOOK_MS);
        }
        // The wall clock can step, so check it periodically.
        Some(mono + start_wall_ms.saturating_sub(wall_ms).clamp(1, WALL_LOOK_MS))
    }
}

/// Retry delay after a rejection for lack of disk space, which is slow to come back.
const NO_ROOM_MS: u32 = 1_000;

/// Wall clock poll interval on an otherwise idle shard with a scheduled start.
const WALL_LOOK_MS: u64 = 1_000;

/// The actor of commands that the leader generates.
fn system() -> Actor {
    let id = Id::parse("system").unwrap_or_else(|| unreachable!("`system` is an id"));
    Actor {
        id,
        rights: Rights::SYSTEM,
    }
}
