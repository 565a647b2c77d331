//! What a simulation is held against: the checks C1-C14 over its history, and what a harness that sees everything adds.
//!
//! | | what | promise |
//! |---|---|---|
//! | C1-C11 | the checkers of `chaos check` | G1, G2, G4 (see below), G5, G6, G8 |
//! | C12, C14 | the same, as figures: the runs name no limit | G9, G7 (see below) |
//! | C13 | the same: whether enough happened | |
//! | S1 | every act is answered and every auction closed, a bounded time after the last fault | liveness |
//! | S2 | all replicas end in the same state, to the digest | G2 |
//! | S3 | no two nodes hold the same office of a shard | G2, G5 |
//! | S4 | nobody was told 'closed' whose command came in before the close's stamp | G3 |
//! | S7 | an outage eats at most `hold_ms` of bidding time | G5 |
//! | S8 | an id makes one event at most, and none if anyone was told that it is refused | G6 |
//! | S9 | no stamp had to be corrected where it was applied | G3 |
//! | S6 | a shard with live auctions doesn't stand still once nothing was wrong for 3 s | liveness, G4 |
//! | S10 | a clock that strays is told from the others, and no other (`clocks`) | G5 |
//! | S11 | what was made is there for ever, at every replica (`past`) | G1 |
//! | S5 | no process ended by itself, unless its disk broke; none panicked | |
//!
//! **Judged elsewhere.** Bids beside a storm (G7) and closes within 100 ms (G4) need a shard that is full and else well:
//! `storm` has it, and holds both. Here C14 tells a figure, and a close fails when its news came to a viewer certainly later than
//! 250 ms and `eps_ms` (350), with no fault or hold in between (C8), or when its shard stands for 500 ms where nothing was wrong for
//! 3 s (S6). What real disks and processors add is measured in real runs (`docs/benchmarks.md`), judged by
//! `chaos run chaos/plans/neighbours.toml`, and watched in service (`RushroomCloseLate`).
//!
//! A check that can't tell (C8 where nothing was acknowledged before a close, C13 which counts what a long run must have
//! done) doesn't fail a seed of some seconds; a breach does.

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

/// What the harness saw beside the history.
#[derive(Default)]
pub(super) struct Seen {
    pub(super) findings: Vec<String>,
    /// Who held each office: (shard, term, turn) -> node.
    offices: BTreeMap<(u32, u64, u32), u64>,
    /// Each shard's newest stamp at any replica, and since when it is so (ms).
    tops: BTreeMap<u32, (u64, u64)>,
    standstills: u64,
    clamps: BTreeSet<u32>,
    /// Standstills that were told: shard, since when.
    stood: BTreeSet<(u32, u64)>,
    /// Since when something was wrong for the last time, ms.
    well_since: u64,
}

/// A shard whose newest stamp doesn't change for so long stands still: three beats.
const STILL_MS: u64 = 300;
/// So long a planned hand-over may stop a shard (G9): a beat that was just not due, the hand-over, the next office's grace,
/// its first commit. Operators and moves go on when all faults are over.
const PLANNED_MS: u64 = 500;
/// hold_ms, a step, and what passes between two looks of the harness.
const OUTAGE_EATS_MS: u64 = 200 + 50 + 30;
/// When nothing is wrong any more, a shard goes on within this.
const RECOVERED_MS: u64 = 3_000;

impl Seen {
    pub(super) fn find(&mut self, what: String) {
        if self.findings.len() < 20 {
            self.findings.push(what);
        }
    }

    /// A node stamps in an office. (Not a leadership: openraft may have two leaders in a term, of which one is deposed.)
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

    /// Something is wrong at this moment.
    pub(super) fn wrong(&mut self, now_ms: u64) {
        self.well_since = now_ms;
    }

    /// A shard's newest stamp at any replica; with `timers`, it must go on. Over, a standstill is an interval of the
    /// history, as faults are: the clock may fall behind by its length (C9).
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

    /// A replica had to correct stamps; told once a shard.
    pub(super) fn clamped(&mut self, shard: u32, node: u64, n: u64) {
        if self.clamps.insert(shard) {
            self.find(format!("S9: node {node} corrected {n} stamps of shard {shard}"));
        }
    }

    /// Each command once, and never what was refused. Ids are unique over a run, so they alone name a command.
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

    /// Refusals that came too early, by the logs.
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

/// A replica's log of one auction, as lines.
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

/// Judges a run; tells in `out` what is wrong, with the lines that show it. True: nothing is.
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

/// The ids of what failed.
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
