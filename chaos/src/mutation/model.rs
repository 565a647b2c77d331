//! A discrete-event model of a small auction service. It produces the history of a correct run, or of a run with one
//! bug.
//!
//! It is written from the history format (`chaos/judge/README.md` and `judge::history`), and not from the product. Each
//! shard has a clock that stops during faults and stalls. A bid is evaluated on arrival, and its response and events
//! take a few milliseconds. After an unknown outcome a client retries under a new process id with the same idempotency
//! key. Viewers reconnect and resume.
//!
//! This file has the event loop, `clients` the workload, `service` the rules and the log, and `crowd` an overload.
//! Each mutant is an `if` at the place where the real bug would be.

mod clients;
mod crowd;
mod service;

use super::Mutant;
use client::SeededRng;
use clients::{Client, Viewer};
use judge::history::{ClockStall, Completion, End, FaultEvent, Invocation, Meta, Nanos, Record, VideoFrame};
use service::AuctionService;
use std::collections::BTreeMap;

const MS: Nanos = 1_000_000;
const AUCTIONS: usize = 24;
const SHARDS: u32 = 4;
const CLIENTS: u64 = 16;
const EPS_MS: u64 = 350;
const WINDOW: u64 = 5_000;
const STALL_MS: Nanos = 80;
/// Clients stop at this time, and the remaining auctions run out.
const WORKLOAD_END: Nanos = 12_500 * MS;
const END: Nanos = 34_000 * MS;

/// A scheduled simulation event.
enum Step {
    /// A client starts its next operation.
    NextOp(u64),
    /// An operation reaches the leader.
    Arrive(Box<clients::Request>),
    /// A response reaches its client.
    Respond(Box<clients::Request>, Box<judge::history::Completion>),
    /// A client times out.
    Timeout(Box<clients::Request>),
    /// An event reaches a viewer's connection.
    Deliver {
        viewer: usize,
        sub: u64,
        seq: u64,
        snap: bool,
    },
    /// A viewer disconnects, or connects.
    Disconnect(usize),
    Connect(usize),
    /// Fires due timers.
    Tick,
    /// A fault starts, or is healed.
    Fault(u64),
    Heal(u64),
    /// A shard's clock stalls, or resumes.
    Stall(u32),
    Resume(u32),
    /// The operator opens, pauses or extends an auction.
    Operate(usize, &'static str),
    /// A client sends a chat message.
    Chat(u64),
    /// The seller publishes to a node, or unpublishes.
    Publish(&'static str, u64),
    /// Viewers receive a video frame.
    Frame(u64),
    /// Triggers the mutants that act at a fixed time.
    TimedMutant,
}

/// The state of one simulated run.
pub(super) struct Model {
    mutant: Mutant,
    /// Whether the mutant has been triggered. Most trigger only once.
    triggered: bool,
    rng: SeededRng,
    now: Nanos,
    queue: BTreeMap<(Nanos, u64), Step>,
    queued: u64,
    records: Vec<Record>,
    service: AuctionService,
    clients: BTreeMap<u64, Client>,
    viewers: Vec<Viewer>,
    ops: u64,
    subs: u64,
    processes: u64,
    fault: Option<u64>,
    chat_messages: u64,
    /// The origin node, and the time until which viewers receive no video.
    origin: u64,
    video_down_until: Nanos,
}

/// Simulates a whole run with `mutant`, and returns its history.
pub(super) fn simulate(seed: u64, mutant: Mutant) -> Vec<Record> {
    let mut model = Model {
        mutant,
        triggered: false,
        rng: SeededRng::new(seed),
        now: 0,
        queue: BTreeMap::new(),
        queued: 0,
        records: Vec::new(),
        service: AuctionService::new(AUCTIONS, SHARDS),
        clients: BTreeMap::new(),
        viewers: Vec::new(),
        ops: 0,
        subs: 0,
        processes: 1_000,
        fault: None,
        chat_messages: 0,
        origin: 1,
        video_down_until: 0,
    };
    model.records.push(Record::Meta(meta(seed)));
    model.schedule();
    while let Some(((t, _), step)) = model.queue.pop_first() {
        model.now = t;
        model.step(step);
    }
    model.overload();
    model.dump();
    model.records
}

fn meta(seed: u64) -> Meta {
    let rule = Meta {
        start_price: 1_000,
        min_inc: 10,
        floor_ms: 3_000,
        k_ppm: 200_000,
        cap_ppm: 300_000,
        ..Meta::default()
    };
    Meta {
        format: 1,
        run: format!("sim-{seed}"),
        profile: "simulated".into(),
        seed,
        nodes: vec![1, 2, 3],
        replicas: 3,
        eps_ms: EPS_MS,
        clock_policy: "stop".into(),
        window: WINDOW,
        rto_max_ms: Some(2_000),
        neighbour_max_ms: Some(100),
        frozen_max_ms: Some(2_000),
        republish_max_ms: Some(2_000),
        viewers: Some(3 * AUCTIONS as u64),
        video_viewers: Some(2),
        canary: Some("failed".into()),
        ..rule
    }
}

impl Model {
    fn at(&mut self, t: Nanos, step: Step) {
        self.queued += 1;
        self.queue.insert((t, self.queued), step);
    }

    /// A random delay in the given range of microseconds.
    fn jitter(&mut self, from_us: u64, to_us: u64) -> Nanos {
        self.rng.between(from_us, to_us) as Nanos * 1_000
    }

    /// Whether to inject `mutant` now: it is the active one, has not been triggered yet, and `condition` holds.
    fn inject(&mut self, mutant: Mutant, condition: bool) -> bool {
        let now = self.mutant == mutant && !self.triggered && condition;
        self.triggered |= now;
        now
    }

    fn schedule(&mut self) {
        let clients = if self.mutant == Mutant::LowCoverage { 1 } else { CLIENTS };
        for a in 0..AUCTIONS {
            self.at(a as Nanos * 20 * MS, Step::Operate(a, "open"));
            for _ in 0..3 {
                self.viewer(a);
            }
        }
        for _ in 0..clients {
            let p = self.client(None);
            self.at(600 * MS, Step::NextOp(p));
        }
        (0..END / (5 * MS)).for_each(|n| self.at(n * 5 * MS, Step::Tick));
        // Ten faults and two clock stalls, all over after 9.7 s.
        for n in 0..10 {
            self.at((2_000 + n as Nanos * 800) * MS, Step::Fault(n));
            self.at((2_480 + n as Nanos * 800) * MS, Step::Heal(n));
        }
        for (t, shard) in [(1_200, 1), (1_700, 2)] {
            self.at(t * MS, Step::Stall(shard));
            self.at((t + STALL_MS) * MS, Step::Resume(shard));
        }
        self.at(1_000 * MS, Step::Operate(3, "pause"));
        self.at(1_100 * MS, Step::Operate(4, "extend"));
        (0..40).for_each(|n| self.at((700 + n * 30) * MS, Step::Chat(n as u64 % 3)));
        self.at(650 * MS, Step::Publish("publish", 1));
        self.at(8_750 * MS, Step::Publish("unpublish", 0));
        (0..200).for_each(|n| self.at((700 + n * 40) * MS, Step::Frame(n as u64)));
        self.at(5_800 * MS, Step::TimedMutant);
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::NextOp(p) => self.next_op(p),
            Step::Arrive(request) => self.arrive(request),
            Step::Respond(request, ret) => self.complete(*request, *ret),
            Step::Timeout(request) => self.time_out(*request),
            Step::Deliver { viewer, sub, seq, snap } => self.deliver(viewer, sub, seq, snap),
            Step::Disconnect(viewer) => self.disconnect(viewer),
            Step::Connect(viewer) => self.connect(viewer),
            Step::Tick => {
                if self.fault.is_none() {
                    (0..AUCTIONS).for_each(|a| self.timers(a));
                }
            }
            Step::Fault(id) => {
                self.fault = Some(id);
                self.service.set_stopped(self.now, true, None);
                self.record_fault(id, "start");
                self.republish_if_origin_hit(id);
            }
            Step::Heal(id) => {
                self.fault = None;
                self.service.set_stopped(self.now, false, None);
                self.record_fault(id, "stop");
                if self.inject(Mutant::OutageTooLong, id == 4) {
                    (0..SHARDS).for_each(|shard| self.service.slip(shard, 900 * MS));
                }
            }
            Step::Stall(shard) => self.service.set_stopped(self.now, true, Some(shard)),
            Step::Resume(shard) => self.end_stall(shard),
            Step::Operate(a, verb) => self.operate(a, verb),
            Step::Chat(chatter) => self.send_chat(chatter),
            Step::Publish(what, node) => self.record_publish(what, node),
            Step::Frame(n) => self.frame(n),
            Step::TimedMutant if self.mutant == Mutant::ClockJump => self.service.slip(0, -400 * MS),
            Step::TimedMutant if self.mutant == Mutant::ClockBack => self.service.slip(0, 800 * MS),
            Step::TimedMutant => {}
        }
    }

    fn record_fault(&mut self, id: u64, ev: &str) {
        let (f, eff) = ("kill".into(), "installed".into());
        let d = serde_json::json!({});
        self.records.push(Record::FaultEvent(FaultEvent {
            t: self.now,
            id,
            ev: ev.into(),
            f,
            tgt: vec![1 + id % 3],
            d,
            eff,
        }));
    }

    /// If the fault hit the origin, the seller republishes to a node that the next fault does not hit.
    fn republish_if_origin_hit(&mut self, id: u64) {
        if self.origin != 1 + id % 3 || self.now < self.video_down_until {
            return;
        }
        let outage_ms = if self.inject(Mutant::SlowRepublish, id > 3) {
            3_000
        } else {
            300
        };
        self.video_down_until = self.now + (outage_ms + 150) * MS;
        self.origin = 1 + (id + 2) % 3;
        self.at(self.now + outage_ms * MS, Step::Publish("publish", self.origin));
    }

    fn record_publish(&mut self, what: &str, node: u64) {
        self.ops += 1;
        let (p, op, t) = (8, self.ops, self.now);
        let (f, a, arg, node) = ("admin".into(), service::name(0), Some(what.into()), Some(node));
        let (idem, bidder, amt) = (None, None, None);
        self.records.push(Record::Invocation(Invocation {
            t,
            p,
            op,
            f,
            a,
            idem,
            bidder,
            amt,
            arg,
            node,
            sent: None,
            region: None,
        }));
        let st = "ok".into();
        self.records.push(Record::Completion(Completion {
            t,
            p,
            op,
            st,
            ..Completion::default()
        }));
    }

    /// Delivers a frame to both video viewers.
    fn frame(&mut self, n: u64) {
        let (t, src_t) = (self.now, self.now - 150 * MS);
        for p in [9, 10] {
            let lost = match self.mutant {
                Mutant::Frozen => p == 9 && (50..120).contains(&n),
                Mutant::FrozenToEnd => p == 10 && n >= 100,
                Mutant::NoFrames => p == 10,
                _ => false,
            };
            if t >= self.video_down_until && !lost {
                let (a, node) = (service::name(0), self.origin);
                self.records.push(Record::VideoFrame(VideoFrame {
                    t,
                    p,
                    a,
                    n,
                    src_t,
                    node,
                }));
            }
        }
    }

    /// Ends a clock stall, which appends an event to each open auction of the shard.
    fn end_stall(&mut self, shard: u32) {
        for a in (0..AUCTIONS).filter(|a| service::shard(*a, SHARDS) == shard) {
            self.timers(a);
            let ct = self.service.clock(a, self.now);
            if let Some(seq) = self.service.held(a, ct, STALL_MS as u64) {
                self.broadcast(a, seq);
            }
        }
        self.service.set_stopped(self.now, false, Some(shard));
        let (t, dms) = (self.now + 20 * MS, STALL_MS as u64);
        self.records
            .push(Record::ClockStall(ClockStall { t, node: 1, shard, dms }));
    }

    /// Fires an auction's due timers and broadcasts the resulting events.
    fn timers(&mut self, a: usize) {
        let clock = self.service.clock(a, self.now);
        let near = a == 7 && self.service.due_within(a, clock, 600);
        let early = if self.inject(Mutant::EarlyClose, near) { 600 } else { 0 };
        // This one keeps the deadline as its timestamp, so only the harness's clock reveals it.
        let hidden_early = if self.inject(Mutant::FiredEarly, near) { 600 } else { 0 };
        while let Some(closing) = self.service.due(a, clock + early + hidden_early) {
            // For this mutant an auction must stay open until a late bid arrives.
            if closing && self.mutant == Mutant::LateAccepted && a > 4 && !self.triggered {
                return;
            }
            let wrong = closing && self.service.bidders(a) > 1;
            let wrong = self.inject(Mutant::WrongWinner, wrong);
            let longer = if self.inject(Mutant::PauseTooLong, !closing) {
                500
            } else {
                0
            };
            let seq = self.service.fire(a, early, wrong, longer);
            self.broadcast(a, seq);
            if closing && self.inject(Mutant::TwoCloses, true) {
                let seq = self.service.close_again(a);
                self.broadcast(a, seq);
            }
        }
    }

    /// Records all replicas' logs and the end record.
    fn dump(&mut self) {
        for node in 1..=3 {
            for a in 0..AUCTIONS {
                let mut logs = self.service.log(a).to_vec();
                if a == 2 && node == 3 && self.mutant == Mutant::ShortReplica {
                    logs.pop();
                }
                for mut log in logs {
                    log.node = node;
                    // Terms differ between replicas, as if the leader changed during the dump.
                    log.term = Some(node);
                    if self.mutant == Mutant::Divergence && node == 3 && a == 2 && log.seq == 4 {
                        log.bidder = "someone-else".into();
                    }
                    self.records.push(Record::Log(log));
                }
            }
        }
        if self.mutant != Mutant::NoEnd {
            self.records.push(Record::End(End {
                t: self.now,
                ops: self.ops,
                healed: true,
            }));
        }
    }
}
