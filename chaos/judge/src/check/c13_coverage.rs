//! C13: coverage. A run that exercised too little is inconclusive.
//!
//! A run is *unknown* if it lacks its `end` record or a replica's log, has no accepted bid, has more than 20% `unk`
//! results, or a required fault never took effect. It needs an operation during a fault, unless it has `regions` and no
//! faults. Unless its profile is `smoke`, it also needs:
//!
//! - 1,000 accepted bids on 20 auctions, one of which gets 30% of the bids;
//! - 10 installed faults of each type, overlapping 5% of operations;
//! - 3 viewers per auction that each reconnect twice;
//! - 200 definite responses a second before the first fault;
//! - a failed canary.
//!
//! All plans in `chaos/plans` use the `smoke` profile. The share of `unk` results leaves out refused connections.

use super::CheckResult;
use crate::index::{HistoryIndex, Op};
use std::collections::{BTreeMap, HashMap, HashSet};

pub(super) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C13", "coverage");
    let smoke = index.meta().profile == "smoke";
    let ops = index.ops.len();
    let is_accepted = |op: &&Op<'_>| op.inv.f == "bid" && op.ok().is_some();
    let accepted = index.ops.iter().filter(is_accepted).count();
    let unknown = unknown_percent(index);
    let overlap = index
        .ops
        .iter()
        .filter(|op| overlaps(index, op.inv.t, op.ret.map_or(index.last, |(ret, _)| ret.t)))
        .count();
    out.judged = ops as u64;
    out.figure("ok_bids", accepted as f64);
    out.figure("unknown_percent", unknown);
    out.figure("under_fault_percent", percent(overlap, ops));
    let mut require = |enough: bool, what: &str| {
        if !enough {
            out.unknown(what.to_owned());
        }
    };
    require(accepted > 0, "no bid was accepted");
    require(unknown <= 20.0, "over 20 % of the operations have an unknown outcome");
    let is_quiet = index.meta().regions.is_some() && index.nemesis.is_empty(); // C23 judges such a run's coverage.
    require(overlap > 0 || is_quiet, "no operation ran under a fault");
    for fault in &index.meta().required_faults {
        require(took_effect(index, fault), &format!("{fault} never took effect"));
    }
    if smoke {
        return out;
    }
    require(accepted >= 1000, "fewer than 1000 accepted bids");
    require(
        percent(overlap, ops) >= 5.0,
        "under 5 % of the operations overlap a fault",
    );
    let mut per_auction: HashMap<&str, usize> = HashMap::new();
    let bids = index.ops.iter().filter(|op| op.inv.f == "bid");
    bids.for_each(|op| *per_auction.entry(&op.inv.a).or_default() += 1);
    let all: usize = per_auction.values().sum();
    require(per_auction.len() >= 20, "fewer than 20 auctions");
    require(
        per_auction.values().any(|n| n * 10 >= all * 3),
        "no auction was hot (30 % of all bids)",
    );
    let mut faults: BTreeMap<&str, usize> = BTreeMap::new();
    for (nem, _) in index.nemesis.iter().filter(|(nem, _)| nem.ev == "start") {
        *faults.entry(&nem.f).or_default() += usize::from(nem.eff == "installed");
    }
    require(
        !faults.is_empty() && faults.values().all(|n| *n >= 10),
        "a fault class ran fewer than 10 times",
    );
    require(
        has_enough_viewers(index),
        "an auction had fewer than 3 viewers with 2 reconnects each",
    );
    require(
        response_rate(index) >= 200.0,
        "fewer than 200 definite responses per second before the first fault",
    );
    require(
        index.meta().canary.as_deref() == Some("failed"),
        "no canary: a build with an injected bug must have failed this run",
    );
    out
}

/// Among the operations that were sent. Refused connections are quick and many, so they would dilute the share.
fn unknown_percent(index: &HistoryIndex<'_>) -> f64 {
    let unknown = index.ops.iter().filter(|op| op.unknown()).count();
    percent(unknown, index.ops.iter().filter(|op| !op.is_unsent()).count())
}

fn took_effect(index: &HistoryIndex<'_>, fault: &str) -> bool {
    let mut stops = index.nemesis.iter().filter(|(nem, _)| nem.ev == "stop");
    stops.any(|(nem, _)| nem.f == fault && nem.eff == "installed")
}

fn percent(part: usize, total: usize) -> f64 {
    100.0 * part as f64 / total.max(1) as f64
}

fn overlaps(index: &HistoryIndex<'_>, from: i64, to: i64) -> bool {
    // Faults are few and sorted by start.
    index
        .faults
        .iter()
        .take_while(|fault| fault.from <= to)
        .any(|fault| fault.to >= from && !fault.nem.f.is_empty())
}

/// Whether every auction with bids has three viewers that each reconnected twice.
fn has_enough_viewers(index: &HistoryIndex<'_>) -> bool {
    let mut opens: HashMap<(&str, u64), usize> = HashMap::new();
    for (sub, _) in index.subscriptions.iter().filter(|(sub, _)| sub.ev == "open") {
        *opens.entry((&sub.a, sub.p)).or_default() += 1;
    }
    let mut reconnecting: HashMap<&str, usize> = HashMap::new();
    opens
        .iter()
        .filter(|(_, n)| **n >= 3)
        .for_each(|((a, _), _)| *reconnecting.entry(a).or_default() += 1);
    let auctions: HashSet<&str> = index
        .ops
        .iter()
        .filter(|op| op.inv.f == "bid")
        .map(|op| op.inv.a.as_str())
        .collect();
    auctions.iter().all(|a| reconnecting.get(a).is_some_and(|n| *n >= 3))
}

/// Definite responses per second before the first fault.
fn response_rate(index: &HistoryIndex<'_>) -> f64 {
    let until = index.faults.first().map_or(index.last, |fault| fault.from);
    let from = index.ops.first().map_or(until, |op| op.inv.t);
    let responses = index
        .ops
        .iter()
        .filter(|op| !op.unknown() && !op.is_unsent() && op.ret.is_some_and(|(ret, _)| ret.t <= until))
        .count();
    responses as f64 / (super::ms(until - from) / 1e3).max(0.001)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{FaultEvent, History, Meta, Record};

    #[test]
    fn unsent_requests_neither_count_as_unknown_nor_dilute_their_share() {
        for (unknown, is_reported) in [(2, false), (3, true)] {
            let mut records: Vec<Record> = Vec::new();
            for op in 0..100 {
                let st = if op < unknown { "unk" } else { "fail" };
                let code = if op < 10 { "low" } else { "unsent" };
                let pair = serde_json::json!([
                    {"k": "inv", "t": 1, "p": op, "op": op, "f": "bid", "a": "x"},
                    {"k": "ret", "t": 2, "p": op, "op": op, "st": st, "code": code},
                ]);
                records.extend(serde_json::from_value::<Vec<Record>>(pair).unwrap());
            }
            let findings = check(&HistoryIndex::of(&History::of(&records))).findings;
            assert_eq!(
                findings.iter().any(|f| f.message.contains("unknown outcome")),
                is_reported
            );
        }
    }

    #[test]
    fn a_required_fault_must_take_effect() {
        for (effect, is_reported) in [("installed", false), ("ineffective", true), ("failed", true)] {
            let meta = Meta {
                required_faults: vec!["partition".into()],
                ..Meta::default()
            };
            let event = |ev: &str, eff: &str| {
                Record::FaultEvent(FaultEvent {
                    ev: ev.into(),
                    f: "partition".into(),
                    eff: eff.into(),
                    ..FaultEvent::default()
                })
            };
            let history = History::of(&[Record::Meta(meta), event("start", "installed"), event("stop", effect)]);
            let findings = check(&HistoryIndex::of(&history)).findings;
            let found = findings.iter().any(|f| f.message == "partition never took effect");
            assert_eq!(found, is_reported, "{effect}");
        }
    }
}
