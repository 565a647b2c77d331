//! C1: the history is well formed.
//!
//! A process has at most one operation in flight, and a completion follows its invocation. A process is never reused
//! after an unknown outcome, because that operation may still take effect. A malformed history is a bug in the harness.
//! It fails here so that the other checkers can assume a valid one.

use super::CheckResult;
use crate::{
    history::{Completion, History, Location},
    index::{HistoryIndex, Op},
};
use std::collections::HashMap;

pub(super) fn check(history: &History, index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C1", "well formed");
    for (location, reason) in &history.parse_errors {
        out.fail(format!("not a record: {reason}"), vec![*location]);
    }
    match index.metas.as_slice() {
        [(meta, _)] if meta.format == 1 && meta.clock_policy == "stop" => {}
        [(_, location)] => out.fail("format must be 1 and clock_policy \"stop\"".into(), vec![*location]),
        [] => out.unknown("no meta record".into()),
        // Each file of a run may have its own meta record.
        many if many.iter().all(|(meta, _)| meta.run == many[0].0.run) => {}
        many => out.fail(
            "files of different runs".into(),
            many.iter().map(|(_, location)| *location).collect(),
        ),
    }
    match index.ends.as_slice() {
        [] => out.unknown("no end record: the run was aborted".into()),
        ends => {
            for (_, location) in ends.iter().filter(|(end, _)| !end.healed) {
                out.fail("the cluster did not heal".into(), vec![*location]);
            }
        }
    }
    for (_, location) in &index.orphans {
        out.fail(
            "a completion without an invocation, or a duplicate completion".into(),
            vec![*location],
        );
    }
    for location in &index.reused {
        out.fail("an operation id is used twice".into(), vec![*location]);
    }
    check_sequential(index, &mut out);
    for op in &index.ops {
        out.judged += 1;
        if let Some((ret, location)) = op.ret
            && let Some(reason) = completion_error(op, ret)
        {
            out.fail(reason, vec![op.inv_at, location]);
        }
    }
    out
}

/// Checks that each process has one operation in flight at a time, and none after an unknown outcome.
fn check_sequential(index: &HistoryIndex<'_>, out: &mut CheckResult) {
    let mut newest: HashMap<u64, &Op<'_>> = HashMap::new();
    for op in &index.ops {
        if let Some(previous) = newest.insert(op.inv.p, op) {
            let lines: Vec<Location> = previous.lines().into_iter().chain([op.inv_at]).collect();
            if previous.unknown() {
                out.fail(
                    format!("process {} is reused after an unknown outcome", op.inv.p),
                    lines,
                );
            } else if previous.ret.is_some_and(|(ret, _)| ret.t > op.inv.t) {
                out.fail(format!("process {} has two operations in flight", op.inv.p), lines);
            }
        }
    }
}

fn completion_error(op: &Op<'_>, ret: &Completion) -> Option<String> {
    if ret.t < op.inv.t {
        return Some("the completion precedes the invocation".into());
    }
    match ret.st.as_str() {
        "unk" => None,
        "fail" if ret.code.is_none() => Some("a rejection without a code".into()),
        "fail" => None,
        "ok" if op.inv.f == "bid" => {
            let request_complete = op.inv.idem.is_some() && op.inv.bidder.is_some() && op.inv.amt.is_some();
            let response_complete = ret.seq.is_some() && ret.ct.is_some() && ret.h.is_some();
            if !request_complete || !response_complete {
                Some("an accepted bid lacks a field".into())
            } else if ret.hi != op.inv.amt || ret.ldr != op.inv.bidder {
                Some("the response to an accepted bid has a different amount or leader".into())
            } else {
                None
            }
        }
        "ok" => None,
        other => Some(format!("unknown completion status {other:?}")),
    }
}
