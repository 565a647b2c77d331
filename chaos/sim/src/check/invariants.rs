//! The invariants of a simulation: the history checkers C1-C14, and S1-S12, which need access to the nodes' internals.
//!
//! The G numbers refer to `docs/guarantees.md`.
//!
//! | check | property | guarantee |
//! |---|---|---|
//! | C1-C11 | the checkers of `chaos check` | G1, G2, G4 (see below), G5, G6, G8 |
//! | C12, C14 | reported only, because simulations set no limit | G9, G7 (see below) |
//! | C13 | the run had enough activity | |
//! | S1 | after the last fault, all commands complete and all auctions close in bounded time | liveness |
//! | S2 | all replicas end with the same state digest (`replicas`) | G2, G27 |
//! | S3 | no two nodes hold the same leader epoch of a shard | G2, G5 |
//! | S4 | no command that arrived before the close is rejected as closed | G3 |
//! | S5 | no process panics, and none exits unless its disk has failed | |
//! | S6 | a shard with live auctions does not stall after 3 s without faults | liveness, G4 |
//! | S7 | an outage consumes at most `max_lead_ms` of bidding time | G5 |
//! | S8 | a command id produces at most one event, and none if it was rejected | G6 |
//! | S9 | no timestamp is clamped when it is applied | G3 |
//! | S10 | skew detection flags the faulty clock and no other (`clocks`) | G5 |
//! | S11 | every created auction stays readable on every replica (`late_retries`) | G1 |
//! | S12 | a corrupt cold record is repaired without a restart, and only bit rot causes one | G22 |
//!
//! The scenario `amnesia` adds S13-S15, for G27 and G28.
//!
//! Isolation from a hot auction (G7) and closes within 100 ms (G4) need a saturated but healthy shard, so `hot_auction`
//! checks them. Here a close is late only if a viewer provably receives it after more than 250 ms plus `eps_ms` (350)
//! with no fault or clock stall in between (C8), or if its shard stalls for 500 ms (S6). For real disks and CPUs, see
//! `docs/benchmarks.md`, `chaos run chaos/plans/neighbours.toml` and the `RushroomClock` alert.
//!
//! At a distance, S6 and S7 grow with the longest round trip that a node has measured. On a LAN they never do.
//!
//! A seed fails on a violation, or if any of C1-C9 and C13 is `unchecked` because it judged nothing. The verdict
//! `unknown` does not fail a seed, whichever checker returns it: for example C8 if an auction never closed, or C13 if
//! the run had too little activity.
//!
//! Any of S1-S12 that judged nothing is `unchecked` too (`tally`). That does not fail a seed, which may have no bit
//! rot, stall or late bid. Each seed's result lists these invariants, and `--verbose` prints all counts.

use super::{convert, recorder::Recorder, tally::InvariantTally};
use crate::world::{distance::Topology, node::ClosedRejection};
use auction::{AuctionId, Event};
use judge::{
    check::{BID_CHECKERS, Status, Verdict, check},
    history::{FaultEvent, History, Log, Record},
};
use placement::rtt::RoundTrip;
use raft_store::clock::{ClockOptions, bounds};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    sync::Arc,
};

/// The state of the invariant checks, and the violations found so far.
#[derive(Default)]
pub(crate) struct Invariants {
    pub(crate) violations: Vec<String>,
    pub(crate) tally: InvariantTally,
    /// The leader of each epoch: (shard, term, turn) -> node.
    epoch_leaders: BTreeMap<(u32, u64, u32), u64>,
    /// Each shard's newest timestamp on any replica, and the simulation time at which it last advanced.
    newest_timestamps: BTreeMap<u32, (u64, u64)>,
    /// The last time at which each shard had no timer, in ms. Its clock need not advance until it has one.
    last_idle_ms: BTreeMap<u32, u64>,
    stall_count: u64,
    clamps: BTreeSet<u32>,
    /// Stalls already reported, as (shard, start time).
    reported_stalls: BTreeSet<(u32, u64)>,
    /// The last time at which a fault was active, in ms.
    last_fault_ms: u64,
    topology: Option<Topology>,
    /// The largest allowance for a round trip that a node has had. 0 on a LAN.
    allowance_ms: u64,
}

/// A shard is stalled if its newest timestamp has not advanced for this long: three tick entries.
const STALL_MS: u64 = 300;
/// The longest stall allowed for a planned leadership transfer (G9), which can still happen after all faults have
/// ended. It covers one tick interval, the transfer, and the new epoch's grace period and first commit.
const PLANNED_STALL_MAX_MS: u64 = 500;
/// Round trips of such a transfer: the last commit, the request to campaign, the vote, the marker and the first tick.
const TRANSFER_ROUND_TRIPS: u64 = 5;
/// What an outage may seem to consume beyond the clock's lead: one clock step and the harness's sampling gap.
const OUTAGE_SLACK_MS: u64 = 50 + 30;
/// Deadline for a shard on a LAN to make progress after the last fault.
const RECOVERY_DEADLINE_MS: u64 = 3_000;

impl Invariants {
    pub(crate) fn new(topology: Option<Topology>) -> Invariants {
        Invariants {
            topology,
            ..Invariants::default()
        }
    }

    /// Records a node's estimates, from which it derives its timeouts and its clocks' lead.
    pub(crate) fn note_round_trips(&mut self, round_trips: impl Iterator<Item = RoundTrip>) {
        if self.topology.is_some() {
            self.allowance_ms = round_trips
                .map(RoundTrip::allowance_ms)
                .fold(self.allowance_ms, u64::max);
        }
    }

    /// `PLANNED_STALL_MAX_MS` at this run's distance, with a longer grace period and two retransmissions.
    fn planned_stall_max_ms(&self) -> u64 {
        let (lan, q) = (ClockOptions::default(), self.allowance_ms);
        let is_lossy = self.topology.is_some_and(|topology| topology.loss_percent > 0);
        let retransmissions_ms = if is_lossy { 2 * bounds::retransmission_ms(q) } else { 0 };
        PLANNED_STALL_MAX_MS + TRANSFER_ROUND_TRIPS * q + lan.at_distance(q).grace_ms - lan.grace_ms
            + retransmissions_ms
    }

    /// `RECOVERY_DEADLINE_MS` at this run's distance. A replica that is silent on a live node has three leases.
    fn recovery_deadline_ms(&self) -> u64 {
        let raft = raft_store::RaftOptions::default();
        RECOVERY_DEADLINE_MS + 3 * (raft.lease_ms(self.allowance_ms) - raft.lease_ms(0))
    }

    pub(crate) fn report(&mut self, what: String) {
        self.tally.note_violation(&what);
        if self.violations.len() < 20 {
            self.violations.push(what);
        }
    }

    /// S3: records that a node leads an epoch. Terms alone would not do: openraft allows two leaders in one term.
    pub(crate) fn check_single_leader(&mut self, shard: u32, epoch: auction::LeaderEpoch, node: u64) {
        self.tally.add("S3", 1);
        let key = (shard, epoch.term, epoch.sub_epoch);
        let first = *self.epoch_leaders.entry(key).or_insert(node);
        if first != node {
            self.report(format!(
                "S3: nodes {first} and {node} both lead epoch {epoch:?} of shard {shard}"
            ));
            self.epoch_leaders.insert(key, node);
        }
    }

    /// Records that a fault is active.
    pub(crate) fn fault_active(&mut self, now_ms: u64) {
        self.last_fault_ms = now_ms;
    }

    /// S6 and S7: samples a shard's newest timestamp, which must keep advancing if `timers` is set. A finished stall is
    /// recorded in the history like a fault, so that C9 lets the clock fall behind by its duration.
    pub(crate) fn check_progress(&mut self, recorder: &Recorder, shard: u32, newest: u64, timers: bool) {
        let now = recorder.now_ms();
        let (before, since) = *self.newest_timestamps.entry(shard).or_insert((newest, now));
        let stalled_ms = now - since;
        let last_idle_ms = self.last_idle_ms.entry(shard).or_default();
        if !timers {
            *last_idle_ms = now;
        }
        let overdue_ms = stalled_ms.min(now - *last_idle_ms);
        let is_recovery_due = now.saturating_sub(self.last_fault_ms) >= self.recovery_deadline_ms();
        self.tally.add("S6", usize::from(timers && is_recovery_due));
        if newest > before {
            self.newest_timestamps.insert(shard, (newest, now));
            if stalled_ms > STALL_MS {
                self.tally.add("S7", 1);
                if newest - before > bounds::outage_loss_ms(self.allowance_ms) + OUTAGE_SLACK_MS {
                    self.report(format!(
                        "S7: shard {shard} stalled for {stalled_ms} ms at {now}, which consumed {} ms of bidding time",
                        newest - before
                    ));
                }
                self.stall_count += 1;
                let id = 1_000_000 + self.stall_count;
                record_stall(recorder, id, since, now, shard);
            }
        } else if overdue_ms > self.planned_stall_max_ms()
            && is_recovery_due
            && self.reported_stalls.insert((shard, since))
        {
            self.report(format!(
                "S6: shard {shard} has stalled for {overdue_ms} ms at {now}, with no fault for {} ms",
                now - self.last_fault_ms
            ));
        }
    }

    /// S9: reports that a replica clamped timestamps, once per shard.
    pub(crate) fn report_clamped(&mut self, shard: u32, node: u64, n: u64) {
        if self.clamps.insert(shard) {
            self.report(format!("S9: node {node} clamped {n} timestamps of shard {shard}"));
        }
    }

    /// S8: no command takes effect twice, or after being rejected. Command ids are unique across a run.
    pub(crate) fn check_exactly_once(&mut self, records: &[Record], logs: &BTreeMap<AuctionId, Vec<Arc<Event>>>) {
        let mut event_counts: BTreeMap<&str, u64> = BTreeMap::new();
        for id in logs.values().flatten().filter_map(|event| event.id.as_ref()) {
            *event_counts.entry(id.as_str()).or_default() += 1;
        }
        self.tally.add("S8", event_counts.len());
        for (id, n) in event_counts.iter().filter(|(_, n)| **n > 1) {
            self.report(format!("S8: command {id} produced {n} events"));
        }
        let mut command_ids: BTreeMap<u64, &str> = BTreeMap::new();
        for record in records {
            match record {
                Record::Invocation(inv) => drop(inv.idem.as_ref().map(|idem| command_ids.insert(inv.op, idem))),
                Record::Completion(ret) if ret.st == "fail" => {
                    if let Some(id) = command_ids.get(&ret.op).filter(|id| event_counts.contains_key(**id)) {
                        self.report(format!(
                            "S8: command {id} was rejected ({:?}), but is in the log",
                            ret.code
                        ));
                    }
                }
                _ => {}
            }
        }
    }

    /// S4: checks each rejection for a closed auction against the close time in the log.
    pub(crate) fn check_closed_rejections(
        &mut self,
        rejections: &[ClosedRejection],
        logs: &BTreeMap<AuctionId, Vec<Arc<Event>>>,
    ) {
        self.tally.add("S4", rejections.len());
        for rejection in rejections {
            let close = logs
                .get(&rejection.auction)
                .and_then(|log| log.iter().find(|e| e.kind.type_name() == "close"));
            match close {
                Some(close) if convert::is_cancel(close) || rejection.now >= close.shard_time.0 => {}
                Some(close) => self.report(format!(
                    "S4: node {} rejected a command at {} because {} was closed, but it closed at {}",
                    rejection.node, rejection.now, rejection.auction, close.shard_time.0
                )),
                None => self.report(format!(
                    "S4: {} was reported as closed, but has no close event",
                    rejection.auction
                )),
            }
        }
    }
}

fn record_stall(recorder: &Recorder, id: u64, from_ms: u64, to_ms: u64, shard: u32) {
    for (ev, ms) in [("start", from_ms), ("stop", to_ms)] {
        recorder.write(|_| {
            Record::FaultEvent(FaultEvent {
                t: ms as i64 * 1_000_000,
                id,
                ev: ev.into(),
                f: "standstill".into(),
                d: serde_json::json!({ "shard": shard }),
                eff: "indeterminate".into(),
                ..FaultEvent::default()
            })
        });
    }
}

/// Converts a replica's events of one auction to history records.
pub(crate) fn log_records(node: u64, shard: u32, auction: &AuctionId, events: &[Arc<Event>]) -> Vec<Record> {
    let line = |event: &Arc<Event>| {
        Record::Log(Log {
            node,
            shard,
            a: auction.to_string(),
            ..convert::log(event)
        })
    };
    events.iter().map(line).collect()
}

/// Runs the checkers and writes each violation, with its evidence, to `out`. Returns whether the seed passed.
pub(crate) fn check_history(history: &History, invariants: &Invariants, verbose: bool, out: &mut String) -> bool {
    let report = check(history);
    let mut failed = report.status() == Status::Fail;
    for result in &report.results {
        if result.verdict() == Verdict::Unchecked && BID_CHECKERS.contains(&result.id) {
            let _ = writeln!(out, "    fail: {} judged nothing", result.id);
            failed = true;
        }
    }
    if failed || verbose {
        let _ = report.print(history, out);
    }
    let passed = !failed && invariants.violations.is_empty();
    if !passed || verbose {
        invariants.tally.print(out);
    }
    for violation in &invariants.violations {
        let _ = writeln!(out, "    fail: {violation}");
    }
    passed
}

/// The ids of the failed checks.
pub(crate) fn failed(history: &History, invariants: &Invariants) -> Vec<String> {
    let checks = check(history).failed().into_iter().map(String::from);
    let ours = invariants
        .violations
        .iter()
        .filter_map(|f| f.split(':').next())
        .map(String::from);
    let mut all: Vec<String> = checks.chain(ours).collect();
    all.sort();
    all.dedup();
    all
}
