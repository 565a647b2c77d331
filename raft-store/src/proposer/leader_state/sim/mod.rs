//! Deterministic simulation of the leader: runs the real `LeaderState`, `LeaderClock`, `FairQueue`, `PendingCommands`
//! and `Shard` in virtual milliseconds, on an in-memory log with Raft's failure modes.
//!
//! ```text
//!   edges (`edges`): send, time out, retry, duplicate an id, reuse an id with another body
//!      |  ^ replies
//!      v  |
//!   three nodes: Shard + LeaderState --propose--> queue --commit in order--> log --apply--> three nodes
//!                                  ^ terms, rejections, unknown outcomes; in-flight entries may survive an election
//!   faults: crash, freeze, partition, quorum loss, slow commits, election, rejection, unknown outcome
//! ```
//!
//! After each schedule, `checks` verifies the invariants. They have the names used in the reference model
//! (`clock_model.py` in the tests of `auction`): `agree`, `repack`, `monotone`, `fast`, `in_time`, `interregnum`,
//! `eaten`, `given`, `late`, `once`, `hang` and `declared`.
//!
//! `distance` repeats the schedules with a distant quorum and with sparse ticks.
//!
//! The checks are mutation-tested. `LeaderMutant` injects each of the model's leader bugs, and a test shows that each
//! is caught. The `auction` crate's tests inject the bugs in `apply`.
//!
//! `tests/in_memory/proposer.rs` covers the proposer task, and the host's tests cover sockets and disks.

mod checks;
mod distance;
mod edges;
mod faults;
mod replicas;
pub(super) mod setup;

use super::{Batch, EpochFlow, LeaderOptions, LeaderState, ProposalOutcome};
use crate::{clock, proposer::fair_queue};
use auction::{
    Action, Actor, ApplyResult, AuctionId, Command, Currency, DedupResult, Definition, EventKind, Id, Reason,
    RejectionLimits, Reply, Reserve, Rights, Shard, ShardEntry, ShardTime, Terms, TimeRule, TimedCommand, Verdict,
    body_hash,
    rules::terms::{Rush, SoftClose},
};
use setup::initial_shard;
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap, HashMap, VecDeque},
    sync::Arc,
};
use testkit::Rng;

/// Injected bugs that the checks must catch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LeaderMutant {
    /// A bug in the clock.
    Clock(clock::ClockMutant),
    /// The pending map replies `dup_body` to a different body.
    PendingDupBody,
    /// Queue limits are per auction instead of shared.
    PerAuctionLimit,
    /// A new epoch uses `top` as timestamp and watermark even for an auction that had a backlog.
    BaseForAll,
    /// A scheduled start is proposed only at the moment when it becomes due.
    StartOnce,
    /// Queues with a due close get no priority.
    FairOnly,
    /// After a rejected proposal the epoch continues, without a new base and grace period.
    SameEpoch,
    /// Like `SameEpoch`, and entry numbers continue after the rejected one.
    NumberingContinues,
    /// A command is timestamped before decoding, and queued only after it.
    DecodeGap,
    /// The proposer scans the queues before it reads the clock.
    QueuesScannedFirst,
    /// A new epoch measures the stall from applying the entry that set `top`, instead of from receiving it.
    StallFromApply,
    /// The client treats `Busy` and `NotExecuted` as final.
    BusyVerdict,
}

/// The verdict that the injected bug `PendingDupBody` returns.
pub(crate) fn dup_body(shard: &Shard, command: &Command) -> Verdict {
    let view = shard.view(&command.auction).unwrap();
    Verdict {
        outcome: Err(Reason::DupBody),
        seq: view.seq,
        price: view.price,
        min_next_bid: view.min_next_bid,
        leader: view.leader,
        phase: view.phase,
        shard_time: shard.time(),
        ends_at: view.ends_at,
        hash: view.hash,
        duplicate: false,
    }
}

/// Commit latency without faults, ms.
const LATENCY: (u64, u64) = (2, 25);
/// Milliseconds until an edge learns of a new leader epoch.
const LEARN: (u64, u64) = (2, 60);
const END: u64 = 40_000;

fn options(max_in_flight: usize) -> LeaderOptions {
    let queue = fair_queue::QueueOptions {
        max_in_flight,
        max_batch: 16,
        ..fair_queue::QueueOptions::default()
    };
    LeaderOptions {
        clock: clock::ClockOptions::default(),
        queue,
    }
}

/// The kind of schedule.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ScheduleKind {
    Faults,
    FaultFree,
    Hot,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fault {
    Crash,
    Freeze,
    Partition,
    NoQuorum,
    Slow,
    Elect,
    Reject,
    UnknownOutcome,
}

/// A waiting sender: (request, attempt, node that replies).
type Waiter = (usize, u32, usize);

enum SimEvent {
    Poll {
        node: usize,
        epoch: usize,
    },
    Commit,
    Learn {
        node: usize,
        epoch: usize,
    },
    Fault {
        fault: Fault,
        ms: u64,
    },
    FaultNearDeadline {
        fault: Fault,
        ms: u64,
        tries: u32,
    },
    Heal {
        fault: Fault,
        node: usize,
        epoch: usize,
        since: u64,
        reading: ShardTime,
        term: u64,
    },
    RestoreLatency,
    MaybeElect {
        node: usize,
        term: u64,
    },
    EndEpoch {
        node: usize,
        epoch: usize,
    },
    ProposalFailed {
        node: usize,
        epoch: usize,
        n: u64,
        unknown: bool,
    },
    Client {
        number: u64,
        auction: usize,
    },
    Burst {
        auction: usize,
        bids: u64,
        ms: u64,
    },
    Send {
        request: usize,
    },
    Deliver {
        node: usize,
        request: usize,
        attempt: u32,
    },
    Timeout {
        request: usize,
        attempt: u32,
    },
    Response {
        request: usize,
        attempt: u32,
        reply: Box<Reply>,
    },
    Retry {
        request: usize,
        attempt: u32,
    },
}

struct Task {
    t: u64,
    k: u64,
    event: SimEvent,
}

impl PartialEq for Task {
    fn eq(&self, other: &Self) -> bool {
        self.k == other.k
    }
}
impl Eq for Task {}
impl PartialOrd for Task {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for Task {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.t, self.k).cmp(&(other.t, other.k))
    }
}

struct Node {
    shard: Shard,
    applied: usize,
    state: Option<LeaderState<Waiter>>,
    /// The index of the current epoch in `Simulation::epochs`.
    epoch_index: usize,
    up: bool,
    partitioned: bool,
    frozen: u64,
    /// When this replica received the entry that set `top`.
    top_received_at: u64,
    wake: Option<u64>,
    /// Outcomes that arrived out of order. They are delivered in entry order, like the proposer's futures.
    completions: BTreeMap<u64, Completion>,
}

enum Completion {
    Applied(Arc<ApplyResult>),
    NotLogged,
    Unknown,
}

/// A leader epoch's history, for the checks.
struct EpochHistory {
    id: auction::LeaderEpoch,
    base: ShardTime,
    started_at: u64,
    /// Every clock reading, as (real time, shard time).
    samples: Vec<(u64, u64)>,
}

struct Queued {
    ready: u64,
    entry: Arc<ShardEntry>,
    sent: bool,
}

struct Outage {
    epoch: usize,
    since: u64,
    reading: u64,
}

/// A timestamp that a leader epoch assigned to a command.
struct AssignedTimestamp {
    epoch: usize,
    stamp: ShardTime,
    body: u64,
}

struct Simulation {
    seed: u64,
    mutant: Option<LeaderMutant>,
    kind: ScheduleKind,
    conditions: distance::Conditions,
    rng: Rng,
    t: u64,
    k: u64,
    tasks: BinaryHeap<Reverse<Task>>,
    auctions: Vec<AuctionId>,
    nodes: Vec<Node>,
    /// The shard before the first entry of `log`.
    initial: Shard,
    options: LeaderOptions,
    // The log.
    log: Vec<Arc<ShardEntry>>,
    logged_at: Vec<u64>,
    queue: VecDeque<Queued>,
    received: HashMap<(auction::LeaderEpoch, u64), u64>,
    term: u64,
    turn: u32,
    leader: usize,
    slow: u64,
    no_quorum: bool,
    reject_next: Option<Completion>,
    // Observations for the checks.
    epochs: Vec<EpochHistory>,
    current_epoch: Option<usize>,
    outages: Vec<Outage>,
    assigned: HashMap<auction::IdempotencyKey, Vec<AssignedTimestamp>>,
    began: HashMap<(usize, AuctionId), u64>,
    live_at: HashMap<AuctionId, u64>,
    closes: HashMap<AuctionId, (u64, ShardTime)>,
    requests: Vec<edges::Request>,
    open: usize,
    outcomes: BTreeMap<(auction::IdempotencyKey, u64), Vec<Result<(), Reason>>>,
    /// The node that the edges believe to be the leader.
    known: usize,
    known_epoch: usize,
    faults_end: u64,
    bursts: u64,
    violations: Vec<(&'static str, String)>,
}

/// In half of the hot schedules, all auctions close at the same time.
fn closes_together(kind: ScheduleKind, seed: u64) -> bool {
    kind == ScheduleKind::Hot && seed.is_multiple_of(2)
}

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

impl Simulation {
    fn new(seed: u64, mutant: Option<LeaderMutant>, kind: Option<ScheduleKind>) -> Self {
        use ScheduleKind::{FaultFree, Faults, Hot};
        let mut rng = Rng::new(seed);
        let kind = kind.unwrap_or([Faults, Faults, Faults, FaultFree, Hot][(seed % 5) as usize]);
        let count = if kind == Hot { rng.range(3, 13) } else { rng.range(1, 5) };
        let (shard, auctions) = initial_shard(count as usize, seed, closes_together(kind, seed));
        let node = || Node {
            shard: shard.clone(),
            applied: 0,
            state: None,
            epoch_index: usize::MAX,
            up: true,
            partitioned: false,
            frozen: 0,
            top_received_at: 0,
            wake: None,
            completions: BTreeMap::new(),
        };
        let max_in_flight = if kind == Faults { rng.pick(&[3, 8, 32]) } else { 32 };
        Self {
            seed,
            mutant,
            kind,
            conditions: distance::Conditions::default(),
            rng,
            t: 0,
            k: 0,
            tasks: BinaryHeap::new(),
            auctions,
            nodes: (0..3).map(|_| node()).collect(),
            initial: shard,
            options: options(max_in_flight),
            log: Vec::new(),
            logged_at: Vec::new(),
            queue: VecDeque::new(),
            received: HashMap::new(),
            term: 0,
            turn: 0,
            leader: 0,
            slow: 1,
            no_quorum: false,
            reject_next: None,
            epochs: Vec::new(),
            current_epoch: None,
            outages: Vec::new(),
            assigned: HashMap::new(),
            began: HashMap::new(),
            live_at: HashMap::new(),
            closes: HashMap::new(),
            requests: Vec::new(),
            open: 0,
            outcomes: BTreeMap::new(),
            known: 0,
            known_epoch: 0,
            faults_end: 0,
            bursts: 0,
            violations: Vec::new(),
        }
    }

    fn violation(&mut self, name: &'static str, text: String) {
        self.violations
            .push((name, format!("t={} {:?}: {text}", self.t, self.kind)));
    }

    fn at(&mut self, t: u64, event: SimEvent) {
        self.k += 1;
        self.tasks.push(Reverse(Task { t, k: self.k, event }));
    }

    fn after(&mut self, ms: u64, event: SimEvent) {
        self.at(self.t + ms, event);
    }

    fn latency(&mut self) -> u64 {
        self.rng.range(LATENCY.0, LATENCY.1 + 1) * self.slow + self.network_delay()
    }

    /// A node's monotonic clock. Each node has its own origin.
    fn mono(&self, node: usize) -> u64 {
        self.t + 1_000_003 * (node as u64 + 1)
    }

    fn run(mut self) -> Self {
        self.elect(0);
        if self.kind == ScheduleKind::Faults {
            self.plan_faults();
        }
        self.plan_clients();
        while let Some(Reverse(task)) = self.tasks.pop() {
            if task.t > END || (task.t > 6_500 && self.is_finished()) {
                break;
            }
            self.t = task.t;
            self.step(task.event);
        }
        self
    }

    fn plan_faults(&mut self) {
        use Fault::{Crash, Elect, Freeze, NoQuorum, Partition, Reject, Slow, UnknownOutcome};
        let all = [
            Crash,
            Freeze,
            Freeze,
            Partition,
            Partition,
            NoQuorum,
            Slow,
            Elect,
            Reject,
            Reject,
            UnknownOutcome,
        ];
        for _ in 0..self.rng.range(1, 5) {
            let (t, fault, ms) = (
                self.rng.range(50, 4_000),
                self.rng.pick(&all),
                self.rng.range(20, 1_200),
            );
            let event = if self.rng.chance(50) {
                SimEvent::Fault { fault, ms }
            } else {
                SimEvent::FaultNearDeadline { fault, ms, tries: 400 }
            };
            self.at(t, event);
        }
    }

    fn is_finished(&self) -> bool {
        let leader = &self.nodes[self.leader];
        let idle = leader.state.as_ref().is_some_and(LeaderState::is_idle);
        self.open == 0
            && self.t > self.faults_end + 300
            && idle
            && leader.shard.count().1 == usize::from(self.conditions.has_listing)
            && leader.shard.scheduled().next().is_none()
    }

    fn step(&mut self, event: SimEvent) {
        match event {
            SimEvent::Poll { node, epoch } => self.poll(node, epoch),
            SimEvent::Commit => self.commit_ready(),
            SimEvent::Learn { node, epoch } if epoch >= self.known_epoch => {
                (self.known, self.known_epoch) = (node, epoch);
            }
            SimEvent::Learn { .. } => {}
            SimEvent::Fault { fault, ms } => self.inject(fault, ms),
            SimEvent::FaultNearDeadline { fault, ms, tries } => self.inject_near_deadline(fault, ms, tries),
            SimEvent::Heal {
                fault,
                node,
                epoch,
                since,
                reading,
                term,
            } => {
                self.heal(fault, node, epoch, since, reading, term);
            }
            SimEvent::RestoreLatency => self.slow = 1,
            SimEvent::MaybeElect { node, term } => self.maybe_elect(node, term),
            SimEvent::EndEpoch { node, epoch } if self.nodes[node].epoch_index == epoch => self.end_epoch(node),
            SimEvent::EndEpoch { .. } => {}
            SimEvent::ProposalFailed {
                node,
                epoch,
                n,
                unknown,
            } => {
                let completion = if unknown {
                    Completion::Unknown
                } else {
                    Completion::NotLogged
                };
                self.complete(node, epoch, n, completion);
            }
            SimEvent::Client { number, auction } => self.client(number, auction),
            SimEvent::Burst { auction, bids, ms } => self.burst(auction, bids, ms),
            SimEvent::Send { request } => self.send(request),
            SimEvent::Deliver { node, request, attempt } => self.deliver(node, request, attempt),
            SimEvent::Timeout { request, attempt } => self.on_timeout(request, attempt),
            SimEvent::Response {
                request,
                attempt,
                reply,
            } => self.on_response(request, attempt, *reply),
            SimEvent::Retry { request, attempt } => self.retry(request, attempt),
        }
    }
}

/// Runs one schedule and returns the violated invariants.
fn run_schedule(seed: u64, mutant: Option<LeaderMutant>, kind: Option<ScheduleKind>) -> Vec<(&'static str, String)> {
    Simulation::new(seed, mutant, kind).run().check()
}

/// `RUSHROOM_SEED=n` replays one schedule, `RUSHROOM_SEEDS=n` runs more of them.
fn from_env(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

#[test]
fn invariants_hold_over_every_schedule() {
    let one = from_env("RUSHROOM_SEED");
    let count = from_env("RUSHROOM_SEEDS").unwrap_or(250);
    let seeds = one.map_or_else(|| testkit::seeds::fixed_and_varied(count), |seed| vec![seed]);
    let mut failed = Vec::new();
    for seed in seeds {
        if let Some((name, text)) = run_schedule(seed, None, None).first() {
            failed.push(format!(
                "{name}: {text}\n  replay: RUSHROOM_SEED={seed} cargo test -p raft-store invariants_hold_over_every_schedule"
            ));
        }
    }
    assert!(
        failed.is_empty(),
        "{} schedules violated an invariant; the first:\n{}",
        failed.len(),
        failed[..failed.len().min(12)].join("\n")
    );
}

#[test]
fn every_leader_mutant_is_caught() {
    use LeaderMutant::{
        BaseForAll, BusyVerdict, Clock, DecodeGap, FairOnly, NumberingContinues, PendingDupBody, PerAuctionLimit,
        QueuesScannedFirst, SameEpoch, StallFromApply, StartOnce,
    };
    // The third column is the first seed to try, because few schedules expose some of the bugs.
    for (mutant, kind, from, caught_by) in [
        (PerAuctionLimit, ScheduleKind::Hot, 0, &["late"][..]),
        (FairOnly, ScheduleKind::Hot, 195, &["late"]),
        (
            Clock(clock::ClockMutant::Clamp),
            ScheduleKind::Faults,
            0,
            &["eaten", "fast", "declared"],
        ),
        (
            Clock(clock::ClockMutant::UnboundedAdmissionRead),
            ScheduleKind::Faults,
            0,
            &["eaten"],
        ),
        (
            Clock(clock::ClockMutant::ElapsedInGrace),
            ScheduleKind::Faults,
            0,
            &["fast"],
        ),
        (
            Clock(clock::ClockMutant::StallsNotSummed),
            ScheduleKind::Faults,
            0,
            &["declared"],
        ),
        (PendingDupBody, ScheduleKind::Faults, 80, &["once"]),
        (
            BaseForAll,
            ScheduleKind::Faults,
            0,
            &["interregnum", "in_time", "monotone"],
        ),
        (StartOnce, ScheduleKind::Faults, 0, &["hang"]),
        (SameEpoch, ScheduleKind::Faults, 0, &["interregnum", "in_time", "hang"]),
        (
            NumberingContinues,
            ScheduleKind::Faults,
            0,
            &["interregnum", "in_time", "hang", "once"],
        ),
        (DecodeGap, ScheduleKind::Faults, 0, &["monotone"]),
        (QueuesScannedFirst, ScheduleKind::Faults, 0, &["monotone"]),
        (StallFromApply, ScheduleKind::Faults, 0, &["declared"]),
        (BusyVerdict, ScheduleKind::Faults, 0, &["once"]),
    ] {
        let caught = (from..from + 600).find(|seed| {
            run_schedule(*seed, Some(mutant), Some(kind))
                .iter()
                .any(|b| caught_by.contains(&b.0))
        });
        eprintln!("{mutant:?}: caught in schedule {caught:?}");
        assert!(caught.is_some(), "{mutant:?} was not caught by {caught_by:?}");
    }
}
