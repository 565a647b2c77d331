//! The invariants of a simulation: the history checkers C1-C14, and S1-S11, which need access to the nodes' internals.
//!
//! The G numbers refer to `docs/guarantees.md`.
//!
//! | check | property | guarantee |
//! |---|---|---|
//! | C1-C11 | the checkers of `chaos check` | G1, G2, G4 (see below), G5, G6, G8 |
//! | C12, C14 | reported only, because simulations set no limit | G9, G7 (see below) |
//! | C13 | the run had enough activity | |
//! | S1 | after the last fault, all commands complete and all auctions close in bounded time | liveness |
//! | S2 | all replicas end with the same state digest | G2 |
//! | S3 | no two nodes hold the same leader epoch of a shard | G2, G5 |
//! | S4 | no command that arrived before the close is rejected as closed | G3 |
//! | S5 | no process panics, and none exits unless its disk has failed | |
//! | S6 | a shard with live auctions does not stall after 3 s without faults | liveness, G4 |
//! | S7 | an outage consumes at most `hold_ms` of bidding time | G5 |
//! | S8 | a command id produces at most one event, and none if it was rejected | G6 |
//! | S9 | no timestamp is clamped when it is applied | G3 |
//! | S10 | skew detection flags the faulty clock and no other (`clocks`) | G5 |
//! | S11 | every created auction stays readable on every replica (`past`) | G1 |
//!
//! Isolation from a hot auction (G7) and closes within 100 ms (G4) need a saturated but healthy shard, so `storm`
//! checks them. Here a close is late only if a viewer provably receives it after more than 250 ms plus `eps_ms` (350)
//! with no fault or clock stall in between (C8), or if its shard stalls for 500 ms (S6). For real disks and CPUs, see
//! `docs/benchmarks.md`, `chaos run chaos/plans/neighbours.toml` and the `RushroomCloseLate` alert.
//!
//! Only a violation fails a seed. Short runs often leave C8 or C13 inconclusive, which counts as a pass.

use super::{node::ToldClosed, record::Pen, words};
use auction::{AuctionId, Event};
use judge::{
    check::{Status, check},
    history::{FaultEvent, History, Log, Record},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    sync::Arc,
};

/// The state of the invariant checks, and the violations found so far.
#[derive(Default)]
pub(super) struct Seen {
    pub(super) findings: Vec<String>,
    /// The leader of each epoch: (shard, term, turn) -> node.
    offices: BTreeMap<(u32, u64, u32), u64>,
    /// Each shard's newest timestamp on any replica, and the simulation time at which it last advanced.
    tops: BTreeMap<u32, (u64, u64)>,
    standstills: u64,
    clamps: BTreeSet<u32>,
    /// Stalls already reported, as (shard, start time).
    stood: BTreeSet<(u32, u64)>,
    /// The last time at which a fault was active, in ms.
    well_since: u64,
}

/// A shard is stalled if its newest timestamp has not advanced for this long: three tick entries.
const STILL_MS: u64 = 300;
/// The longest stall allowed for a planned leadership transfer (G9), which can still happen after all faults have
/// ended. It covers one tick interval, the transfer, and the new epoch's grace period and first commit.
const PLANNED_MS: u64 = 500;
/// Shard time that an outage may consume: `hold_ms`, one clock step and the harness's sampling gap.
const OUTAGE_EATS_MS: u64 = 200 + 50 + 30;
/// Deadline for a shard to make progress after the last fault.
const RECOVERED_MS: u64 = 3_000;

impl Seen {
    pub(super) fn find(&mut self, what: String) {
        if self.findings.len() < 20 {
            self.findings.push(what);
        }
    }

    /// S3: records that a node leads an epoch. Terms alone would not do: openraft allows two leaders in one term.
    pub(super) fn office(&mut self, shard: u32, office: auction::Office, node: u64) {
        let key = (shard, office.term, office.turn);
        let first = *self.offices.entry(key).or_insert(node);
        if first != node {
            self.find(format!(
                "S3: nodes {first} and {node} both hold office {office:?} of shard {shard}"
            ));
            self.offices.insert(key, node);
        }
    }

    /// Records that a fault is active.
    pub(super) fn wrong(&mut self, now_ms: u64) {
        self.well_since = now_ms;
    }

    /// S6 and S7: samples a shard's newest timestamp, which must keep advancing if `timers` is set. A finished stall is
    /// recorded in the history like a fault, so that C9 lets the clock fall behind by its duration.
    pub(super) fn top(&mut self, pen: &Pen, shard: u32, top: u64, timers: bool) {
        let now = pen.now_ms();
        let (before, since) = *self.tops.entry(shard).or_insert((top, now));
        let still = now - since;
        if top > before {
            self.tops.insert(shard, (top, now));
            if still > STILL_MS {
                if top - before > OUTAGE_EATS_MS {
                    self.find(format!(
                        "S7: shard {shard} stood for {still} ms at {now}, and then ate {} ms",
                        top - before
                    ));
                }
                self.standstills += 1;
                let id = 1_000_000 + self.standstills;
                interval(pen, id, since, now, shard);
            }
        } else if timers
            && still > PLANNED_MS
            && now.saturating_sub(self.well_since) >= RECOVERED_MS
            && self.stood.insert((shard, since))
        {
            self.find(format!(
                "S6: shard {shard} stands still for {still} ms at {now}, and nothing was wrong for {RECOVERED_MS} ms"
            ));
        }
    }

    /// S9: reports that a replica clamped timestamps, once per shard.
    pub(super) fn clamped(&mut self, shard: u32, node: u64, n: u64) {
        if self.clamps.insert(shard) {
            self.find(format!("S9: node {node} corrected {n} stamps of shard {shard}"));
        }
    }

    /// S8: no command takes effect twice, or after being rejected. Command ids are unique across a run.
    pub(super) fn once(&mut self, records: &[Record], logs: &BTreeMap<AuctionId, Vec<Arc<Event>>>) {
        let mut made: BTreeMap<&str, u64> = BTreeMap::new();
        for id in logs.values().flatten().filter_map(|event| event.id.as_ref()) {
            *made.entry(id.as_str()).or_default() += 1;
        }
        for (id, n) in made.iter().filter(|(_, n)| **n > 1) {
            self.find(format!("S8: command {id} made {n} events"));
        }
        let mut asked: BTreeMap<u64, &str> = BTreeMap::new();
        for record in records {
            match record {
                Record::Invocation(inv) => drop(inv.idem.as_ref().map(|idem| asked.insert(inv.op, idem))),
                Record::Completion(ret) if ret.st == "fail" => {
                    if let Some(id) = asked.get(&ret.op).filter(|id| made.contains_key(**id)) {
                        self.find(format!(
                            "S8: command {id} was refused ({:?}), and is in the log",
                            ret.code
                        ));
                    }
                }
                _ => {}
            }
        }
    }

    /// S4: checks each rejection for a closed auction against the close time in the log.
    pub(super) fn told_closed(&mut self, told: &[ToldClosed], logs: &BTreeMap<AuctionId, Vec<Arc<Event>>>) {
        for one in told {
            let close = logs
                .get(&one.auction)
                .and_then(|log| log.iter().find(|e| e.kind.ty() == "close"));
            match close {
                Some(close) if words::is_cancel(close) || one.now >= close.ct.0 => {}
                Some(close) => self.find(format!(
                    "S4: node {} told someone at {} that {} is closed; it closed at {}",
                    one.node, one.now, one.auction, close.ct.0
                )),
                None => self.find(format!("S4: {} was told closed and never closed", one.auction)),
            }
        }
    }
}

fn interval(pen: &Pen, id: u64, from_ms: u64, to_ms: u64, shard: u32) {
    for (ev, ms) in [("start", from_ms), ("stop", to_ms)] {
        pen.write(|_| {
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
pub(super) fn lines(node: u64, shard: u32, auction: &AuctionId, events: &[Arc<Event>]) -> Vec<Record> {
    let line = |event: &Arc<Event>| {
        Record::Log(Log {
            node,
            shard,
            a: auction.to_string(),
            ..words::log(event)
        })
    };
    events.iter().map(line).collect()
}

/// Runs the checkers and writes each violation, with its evidence, to `out`. Returns true if there is none.
pub(super) fn judge(history: &History, seen: &Seen, verbose: bool, out: &mut String) -> bool {
    let report = check(history);
    let failed = report.status() == Status::Fail;
    if failed || verbose {
        let _ = report.print(history, out);
    }
    for finding in &seen.findings {
        let _ = writeln!(out, "    fail: {finding}");
    }
    !failed && seen.findings.is_empty()
}

/// The ids of the failed checks.
pub(super) fn failed(history: &History, seen: &Seen) -> Vec<String> {
    let checks = check(history).failed().into_iter().map(String::from);
    let ours = seen
        .findings
        .iter()
        .filter_map(|f| f.split(':').next())
        .map(String::from);
    let mut all: Vec<String> = checks.chain(ours).collect();
    all.sort();
    all.dedup();
    all
}
