//! Sans-IO leader state for one leader epoch (`LeaderState`): admits, timestamps, queues and batches commands.
//!
//! A leader epoch is (Raft term, sub-epoch). It starts when its marker, a no-op entry, is applied. Its entries are
//! numbered 1, 2, 3 and so on, and replicas void any entry that is out of sequence. One rejected proposal therefore
//! voids everything pipelined behind it, and no timestamp outlives its epoch. The same replica then starts the next
//! epoch, with a new base time and grace period.
//!
//! ```text
//!   sockets --submit--> admit, timestamp, queue ---.
//!                                                  |  next_entry --> Batch --> ReplicatedLog::propose
//!   runtime --poll at `next_poll` ---------------->|
//!                                                  |  complete   <-- applied | void | not logged | unknown
//!   waiters <--(W, Reply)--------------------------'  end_epoch  <-- leadership lost, or a proposal failed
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
//! backlog when the old leader failed. Entries list such auctions in `backlog` until the grace period ends. Otherwise
//! the close would overtake bids that the old leader received in time and that edges are now retrying.

use super::{
    fair_queue::{self, FairQueue, QueuedCommand, Ticket},
    pending::{JoinResult, PendingCommands, key_of},
};
use crate::clock::LeaderClock;
use crate::{clock, health::AdmissionLevel};
use auction::{
    Action, Actor, ApplyResult, AuctionId, Command, DedupResult, Id, Reply, Rights, Shard, ShardEntry, ShardTime,
    Verdict, WallTime, body_hash,
};
use std::collections::{HashMap, VecDeque};

mod pipeline;
#[cfg(test)]
mod sim;
#[cfg(test)]
mod tests;
mod ticks;

/// Limits of the clock and the queues.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LeaderOptions {
    /// The clock's limits.
    pub clock: clock::ClockOptions,
    /// The queues' limits.
    pub queue: fair_queue::QueueOptions,
}

impl LeaderOptions {
    fn at_distance(self, allowance_ms: u64) -> Self {
        Self {
            clock: self.clock.at_distance(allowance_ms),
            queue: self.queue.at_distance(allowance_ms),
        }
    }
}

/// An entry in flight.
#[derive(Debug)]
struct InFlightEntry {
    n: u64,
    sent: u64,
    tickets: Vec<Option<Ticket>>,
    starts: Vec<AuctionId>,
}

/// The outcome of a proposal.
#[derive(Clone, Copy, Debug)]
pub enum ProposalOutcome<'a> {
    /// It was committed and applied.
    Applied(&'a ApplyResult),
    /// It is definitely not in the log. Carries the reply for its senders.
    NotLogged(&'a Reply),
    /// It may or may not be committed, now or later.
    Unknown,
}

/// Whether the leader epoch continues after a proposal's outcome.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EpochFlow {
    /// The epoch continues.
    Continue,
    /// The epoch has ended: call `end_epoch`, then start the next epoch.
    End,
}

/// A batch: an entry to propose, with the tickets of its commands.
#[derive(Debug)]
pub struct Batch {
    /// The log entry.
    pub entry: ShardEntry,
    /// Parallel to `entry.commands`. `None` for commands that the leader generated.
    pub tickets: Vec<Option<Ticket>>,
    /// How far the entry missed the tick interval, if a timer was pending.
    pub late_ms: Option<u64>,
}

/// The leader's current load.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LeaderLoad {
    /// Queued commands.
    pub queued: usize,
    /// Commands in flight.
    pub in_flight: usize,
    /// Smoothed commit latency.
    pub commit_latency_ms: u64,
    /// Commands that all edges together may have outstanding.
    pub credit: usize,
}

/// The leader's state for one epoch. `W` is the handle used to reply to a sender.
#[derive(Debug)]
pub struct LeaderState<W> {
    configured: LeaderOptions,
    /// The round trip to a quorum, or 0 on a LAN.
    allowance_ms: u64,
    /// `configured` at that distance.
    options: LeaderOptions,
    id: auction::LeaderEpoch,
    n: u64,
    clock: LeaderClock,
    queue: FairQueue,
    pending: PendingCommands<W>,
    in_flight_entries: VecDeque<InFlightEntry>,
    /// Queued commands wait for the node's next round (`rounds`), unless they fill a batch or a tick takes them along.
    is_lingering: bool,
    /// Commands in `in_flight_entries`.
    in_flight: usize,
    /// Smoothed commit latency in milliseconds, scaled by 8 like TCP's SRTT.
    commit_latency_x8: u64,
    /// `at` of the latest entry proposed after the grace period. Applying it fires all timers due by then.
    covered: Option<ShardTime>,
    /// Monotonic time of the newest proposal.
    last_entry: u64,
    /// Whether a timer was pending at the latest entry, so that the next is due within the tick interval.
    tick_expected: bool,
    sparse: ticks::SparseProgress,
    /// Scheduled starts that are queued or in flight, with their schedule version.
    started: HashMap<AuctionId, u32>,
    /// Admission is paused until this monotonic time, for a leadership transfer.
    paused_until: u64,
    in_grace_period: bool,
    admission_level: AdmissionLevel,
    holds_starts: bool,
    #[cfg(test)]
    pub(crate) mutant: Option<sim::LeaderMutant>,
    /// Commands that are timestamped but not yet queued, under the injected bug `DecodeGap`.
    #[cfg(test)]
    decoding: Vec<(ShardTime, Command, Ticket)>,
    /// The reading when the queues were scanned, under the injected bug `QueuesScannedFirst`.
    #[cfg(test)]
    seen: ShardTime,
}

impl<W> LeaderState<W> {
    /// Starts epoch `id` at monotonic time `mono`, after its marker was applied to `shard`. `top_age_ms` is the time
    /// since this replica received the entry that set the shard's `time`. For `allowance_ms`, see `set_allowance`.
    #[must_use]
    pub fn start(
        configured: LeaderOptions,
        allowance_ms: u64,
        id: auction::LeaderEpoch,
        mono: u64,
        shard: &Shard,
        top_age_ms: u64,
    ) -> Self {
        let has_timers = shard.has_timers();
        let options = configured.at_distance(allowance_ms);
        Self {
            configured,
            allowance_ms,
            options,
            id,
            n: 0,
            clock: LeaderClock::start(options.clock, shard.time(), mono, has_timers.then_some(top_age_ms)),
            queue: FairQueue::new(options.queue),
            pending: PendingCommands::new(options.queue.joiners_max),
            in_flight_entries: VecDeque::new(),
            is_lingering: false,
            in_flight: 0,
            commit_latency_x8: 8 * (25 + allowance_ms),
            covered: None,
            last_entry: mono,
            tick_expected: false,
            sparse: ticks::SparseProgress::default(),
            started: HashMap::new(),
            paused_until: 0,
            in_grace_period: true,
            admission_level: AdmissionLevel::All,
            holds_starts: false,
            #[cfg(test)]
            mutant: None,
            #[cfg(test)]
            decoding: Vec::new(),
            #[cfg(test)]
            seen: shard.time(),
        }
    }

    /// Sets the upper estimate of the round trip to a quorum, or 0 on a LAN. The lead and the pipeline follow it.
    pub fn set_allowance(&mut self, allowance_ms: u64) {
        if allowance_ms != self.allowance_ms {
            (self.allowance_ms, self.options) = (allowance_ms, self.configured.at_distance(allowance_ms));
            self.clock.set_options(self.options.clock);
            self.queue.set_options(self.options.queue);
        }
    }

    /// The epoch's id.
    #[must_use]
    pub fn id(&self) -> auction::LeaderEpoch {
        self.id
    }

    /// The epoch's clock.
    #[must_use]
    pub fn clock(&self) -> &LeaderClock {
        &self.clock
    }

    /// Subtracts stall time that the previous epoch already counted. See `LeaderClock::discount_stall`.
    pub fn discount_stall(&mut self, ms: u64) {
        self.clock.discount_stall(ms);
    }

    /// The current load.
    #[must_use]
    pub fn load(&self) -> LeaderLoad {
        LeaderLoad {
            queued: self.queue.queued(),
            in_flight: self.in_flight,
            commit_latency_ms: self.commit_latency_ms(),
            credit: self.credit(),
        }
    }

    /// Whether nothing is queued or in flight.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.queue.queued() == 0 && self.in_flight_entries.is_empty() && !self.sparse.needs_commit
    }

    /// Whether the epoch is still in its grace period.
    #[must_use]
    pub fn in_grace(&self, mono: u64) -> bool {
        self.clock.in_grace(mono)
    }

    /// Advances and reads the clock.
    pub fn read(&mut self, mono: u64, shard: &Shard) -> ShardTime {
        self.read_with(mono, shard, LeaderClock::read)
    }

    /// A stall counts only while a timer is pending, or a command is queued or in flight.
    fn stall_matters(&self, shard: &Shard) -> bool {
        shard.has_timers() || self.has_commands()
    }

    fn has_commands(&self) -> bool {
        self.in_flight > 0 || self.queue.queued() > 0
    }

    fn commit_latency_ms(&self) -> u64 {
        self.commit_latency_x8 / 8
    }

    /// Pauses admission until `mono + ms`, so that the queues drain and followers can catch up. The pause expires by
    /// itself, so a failed leadership transfer cannot block the shard.
    pub fn pause_admission(&mut self, mono: u64, ms: u64) {
        self.paused_until = mono.saturating_add(ms);
        self.commit_sparse_progress();
    }

    /// Whether admission is paused.
    pub fn is_paused(&self, mono: u64) -> bool {
        mono < self.paused_until
    }

    /// Resumes admission immediately.
    pub fn resume_admission(&mut self) {
        self.paused_until = 0;
    }

    /// Sets which kinds of command are admitted.
    pub fn set_admission_level(&mut self, admission_level: AdmissionLevel) {
        self.admission_level = admission_level;
    }

    /// Sets whether scheduled auctions wait although they are due.
    pub fn hold_starts(&mut self, holds_starts: bool) {
        self.holds_starts = holds_starts;
    }

    /// Submits a command. Returns the waiter with its reply if that is immediate, and otherwise keeps it.
    ///
    /// The command must reach its entry unmodified, because followers get its sender's bytes (`codec::EncodedCommand`).
    pub fn submit(&mut self, mono: u64, shard: &Shard, command: Command, waiter: W) -> Option<(W, Reply)> {
        let body = body_hash(&command.action);
        let key = key_of(&command);
        let known = key
            .as_ref()
            .and_then(|key| shard.lookup_command(&key.auction, &key.actor, &key.id, body));
        let forgotten = known.is_some() && Self::mutant_skips_dedup();
        if let Some(DedupResult::Duplicate(verdict) | DedupResult::BodyMismatch(verdict)) = known.filter(|_| !forgotten)
        {
            return Some((waiter, Reply::Verdict(verdict)));
        }
        let waiter = match &key {
            None => waiter,
            Some(key) => match self.pending.join(key, body, waiter) {
                JoinResult::New(waiter) => waiter,
                JoinResult::Joined => return None,
                JoinResult::Refused(waiter) => return Some((waiter, self.body_mismatch_reply(shard, &command))),
            },
        };
        if let Some(refused) = shard.early_rejection(&command).filter(|_| !forgotten) {
            return Some((waiter, Reply::Verdict(refused)));
        }
        if !self.admission_level.admits(&command.action) {
            let retry_after_ms = DISK_FULL_RETRY_MS;
            return Some((waiter, Reply::DiskFull { retry_after_ms }));
        }
        let now = self.read_for_admission(mono, shard);
        if self.is_paused(mono) || !self.has_capacity(&command.auction, now) {
            let retry_after_ms = u32::try_from(self.options.queue.queue_ms).unwrap_or(u32::MAX);
            return Some((waiter, Reply::Busy { retry_after_ms }));
        }
        let arrived = self.timestamp_for(mono, shard, &command.auction, now);
        let ticket = self.pending.add(key, body, waiter);
        #[cfg(test)]
        if self.mutant == Some(sim::LeaderMutant::DecodeGap) {
            self.decoding.push((arrived, command, ticket));
            return None;
        }
        self.queue.push(arrived, command, Some(ticket));
        None
    }

    /// Whether the injected bug that skips deduplication is on (simulation only).
    fn mutant_skips_dedup() -> bool {
        #[cfg(feature = "sim")]
        return crate::testing::is_enabled(crate::testing::Mutant::AdmissionSkipsDedup);
        #[cfg(not(feature = "sim"))]
        false
    }

    /// The reply to a command that reuses a pending key with a different body.
    fn body_mismatch_reply(&self, shard: &Shard, command: &Command) -> Reply {
        #[cfg(test)]
        if self.mutant == Some(sim::LeaderMutant::PendingDupBody) {
            return Reply::Verdict(sim::dup_body(shard, command));
        }
        let _ = (shard, command);
        Reply::NotExecuted
    }

    fn read_for_admission(&mut self, mono: u64, shard: &Shard) -> ShardTime {
        self.read_with(mono, shard, LeaderClock::read_for_admission)
    }

    fn has_capacity(&self, auction: &AuctionId, now: ShardTime) -> bool {
        #[cfg(test)]
        if self.mutant == Some(sim::LeaderMutant::PerAuctionLimit) {
            let old = self
                .queue
                .backlogs()
                .find(|(id, _)| *id == auction)
                .is_some_and(|(_, at)| now.since(at) > 40);
            return !old && self.queue.depth(auction) < 64;
        }
        let _ = now;
        self.queue.has_capacity(auction, self.commit_latency_ms())
    }

    /// The timestamp for a command that arrives now.
    fn timestamp_for(&self, mono: u64, shard: &Shard, auction: &AuctionId, now: ShardTime) -> ShardTime {
        #[cfg(test)]
        if self.mutant == Some(sim::LeaderMutant::BaseForAll) {
            return now;
        }
        if self.clock.in_grace(mono) {
            shard.watermark(auction).max(self.queue.newest(auction))
        } else {
            now
        }
    }

    /// The next entry to propose, if any. Call it until it returns `None`.
    ///
    /// The clock is read *before* the queues are scanned. Every later timestamp is then at least `at`, which makes `at`
    /// a valid watermark.
    pub fn next_entry(&mut self, mono: u64, wall: WallTime, shard: &Shard) -> Option<Batch> {
        let at = self.read(mono, shard);
        self.end_grace(mono);
        self.enqueue_scheduled_starts(at, wall.ms, shard);
        let needs_tick = self.is_tick_due(mono, at, shard);
        let capacity = self.batch_capacity(mono, needs_tick);
        let due = if capacity > 0 {
            self.due_auctions(at, shard)
        } else {
            Vec::new()
        };
        let taken = self.queue.take(capacity, due.iter(), self.in_grace_period);
        let batch = (needs_tick || !taken.is_empty()).then(|| self.build_batch(mono, at, taken, wall, shard));
        #[cfg(test)]
        self.after_poll(at);
        batch
    }

    fn end_grace(&mut self, mono: u64) {
        if self.in_grace_period && !self.clock.in_grace(mono) {
            self.in_grace_period = false;
            self.queue.remove_empty();
        }
    }

    /// The number of queued commands.
    #[must_use]
    pub fn queued(&self) -> usize {
        self.queue.queued()
    }

    /// Queues scheduled starts. They follow wall time, and are proposed *as long as* they are due and not applied.
    fn enqueue_scheduled_starts(&mut self, at: ShardTime, wall_ms: u64, shard: &Shard) {
        let mut capacity = self.options.queue.max_batch;
        // While a full disk makes the shard reject bids, starts wait too.
        if self.holds_starts || self.admission_level == AdmissionLevel::NoBids {
            return;
        }
        for (auction, start_wall_ms, version) in shard.scheduled() {
            if start_wall_ms > wall_ms || capacity == 0 {
                break;
            }
            if self.started.get(&auction) == Some(&version) {
                continue;
            }
            #[cfg(test)]
            if self.mutant == Some(sim::LeaderMutant::StartOnce) && start_wall_ms + 5 < wall_ms {
                continue;
            }
            capacity -= 1;
            self.started.insert(auction.clone(), version);
            let action = Action::Start {
                schedule_version: Some(version),
            };
            let command = Command {
                auction,
                actor: system_actor(),
                id: None,
                first_sent: None,
                action,
            };
            self.queue.push(at, command, None);
        }
    }

    /// Auctions with a backlog and a due timer, earliest first.
    fn due_auctions(&self, at: ShardTime, shard: &Shard) -> Vec<AuctionId> {
        #[cfg(test)]
        if self.mutant == Some(sim::LeaderMutant::FairOnly) {
            return Vec::new();
        }
        if self.queue.queued() == 0 || shard.next_deadline().is_none_or(|due| due > at) {
            return Vec::new();
        }
        let late =
            |(id, _): (&AuctionId, ShardTime)| Some((shard.next_timer(id).filter(|due| *due <= at)?, id.clone()));
        let mut due: Vec<(ShardTime, AuctionId)> = self.queue.backlogs().filter_map(late).collect();
        due.sort();
        due.into_iter().map(|(_, id)| id).collect()
    }

    fn build_batch(
        &mut self,
        mono: u64,
        at: ShardTime,
        taken: Vec<QueuedCommand>,
        wall: WallTime,
        shard: &Shard,
    ) -> Batch {
        self.n += 1;
        let late_ms = self.tick_lateness(mono, shard);
        self.last_entry = mono;
        self.sparse.needs_commit = false;
        if !self.in_grace_period {
            self.covered = Some(at);
        }
        let mut entry = ShardEntry {
            epoch: self.id,
            seq: self.n,
            at,
            backlog: self.held_watermarks(at, shard),
            commands: Vec::with_capacity(taken.len()),
            ..ShardEntry::default()
        };
        entry.stalls = self.clock.take_stalls();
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
        let needs_wall_time = actions.any(|action| matches!(action, Action::Start { .. } | Action::Cancel { .. }));
        entry.wall = needs_wall_time.then_some(wall);
        self.in_flight += tickets.len();
        self.in_flight_entries.push_back(InFlightEntry {
            n: self.n,
            sent: mono,
            tickets: tickets.clone(),
            starts,
        });
        Batch {
            entry,
            tickets,
            late_ms,
        }
    }

    /// Auctions whose watermark must stay below `at`: those with a backlog, or with an inherited one during grace.
    fn held_watermarks(&self, at: ShardTime, shard: &Shard) -> Vec<(AuctionId, ShardTime)> {
        let mut backlog: Vec<(AuctionId, ShardTime)> =
            self.queue.backlogs().map(|(id, oldest)| (id.clone(), oldest)).collect();
        #[cfg(test)]
        if self.mutant == Some(sim::LeaderMutant::QueuesScannedFirst) {
            backlog.retain(|(_, oldest)| *oldest <= self.seen);
        }
        #[cfg(test)]
        if self.mutant == Some(sim::LeaderMutant::BaseForAll) {
            backlog.sort();
            return backlog;
        }
        if self.in_grace_period {
            backlog.extend(shard.lagging_below(at));
        }
        // Sorting puts each auction's lower timestamp first, and that one is kept.
        backlog.sort();
        backlog.dedup_by(|later, first| later.0 == first.0);
        backlog
    }

    /// Records the outcome of entry `n`, and appends its waiters and their replies to `out`. Outcomes must arrive in
    /// entry order.
    pub fn complete(
        &mut self,
        mono: u64,
        n: u64,
        outcome: ProposalOutcome<'_>,
        out: &mut Vec<(W, Reply)>,
    ) -> EpochFlow {
        if self
            .in_flight_entries
            .front()
            .is_none_or(|in_flight_entry| in_flight_entry.n != n)
        {
            return EpochFlow::End;
        }
        let Some(in_flight_entry) = self.in_flight_entries.pop_front() else {
            return EpochFlow::End;
        };
        self.in_flight -= in_flight_entry.tickets.len();
        for auction in &in_flight_entry.starts {
            self.started.remove(auction);
        }
        let latency = mono.saturating_sub(in_flight_entry.sent);
        self.commit_latency_x8 = self.commit_latency_x8 - self.commit_latency_x8 / 8 + latency;
        let verdicts: &[Verdict] = match outcome {
            ProposalOutcome::Applied(ApplyResult::Applied(done)) => &done.verdicts,
            _ => &[],
        };
        let otherwise = match outcome {
            ProposalOutcome::Applied(_) => Reply::NotExecuted,
            ProposalOutcome::NotLogged(reply) => reply.clone(),
            ProposalOutcome::Unknown => Reply::Unknown,
        };
        for (k, ticket) in in_flight_entry.tickets.into_iter().enumerate() {
            let reply = verdicts
                .get(k)
                .map_or_else(|| otherwise.clone(), |v| Reply::Verdict(v.clone()));
            for waiter in ticket.into_iter().flat_map(|ticket| self.pending.complete(ticket)) {
                out.push((waiter, reply.clone()));
            }
        }
        if matches!(outcome, ProposalOutcome::Applied(ApplyResult::Applied(_))) {
            EpochFlow::Continue
        } else {
            EpochFlow::End
        }
    }

    /// Ends the epoch and fails all pending commands. Queued ones were never proposed and get `unproposed`
    /// (`NotExecuted` or a leader hint). Those in flight may still be applied and get `Unknown`.
    pub fn end_epoch(&mut self, unproposed: &Reply, out: &mut Vec<(W, Reply)>) {
        for waiting in self.queue.drain() {
            for waiter in waiting
                .ticket
                .into_iter()
                .flat_map(|ticket| self.pending.complete(ticket))
            {
                out.push((waiter, unproposed.clone()));
            }
        }
        out.extend(self.pending.drain().map(|waiter| (waiter, Reply::Unknown)));
        self.in_flight_entries.clear();
        self.in_flight = 0;
        self.started.clear();
    }

    /// The original sender of a pending command.
    #[must_use]
    pub fn waiter(&self, ticket: Ticket) -> Option<&W> {
        self.pending.first(ticket)
    }

    /// Like `waiter`, for modification.
    pub fn waiter_mut(&mut self, ticket: Ticket) -> Option<&mut W> {
        self.pending.first_mut(ticket)
    }
}

/// Retry delay after a rejection for lack of disk space, which is slow to come back.
const DISK_FULL_RETRY_MS: u32 = 1_000;

/// The actor of commands that the leader generates.
fn system_actor() -> Actor {
    let id = Id::parse("system").unwrap_or_else(|| unreachable!("`system` is an id"));
    Actor {
        id,
        rights: Rights::SYSTEM,
    }
}
