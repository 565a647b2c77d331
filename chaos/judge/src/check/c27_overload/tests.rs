//! What a fault excuses, and when C27 is undecided. `chaos mutation` has its mutants.

use super::{MS, check};
use crate::{
    check::{CheckResult, Status},
    history::{History, Record},
    index::HistoryIndex,
};
use serde_json::{Value, json};

/// Four times a peak of 5 a second until 20 s, and then 5 a second. A kill disturbs from 8 s to 13 s.
fn correct_run() -> Vec<Value> {
    let mut records = vec![
        json!({"k": "overload", "t": 0, "until": 20_000 * MS, "peak_per_s": 5.0}),
        json!({"k": "nem", "t": 8_000 * MS, "ev": "start"}),
        json!({"k": "nem", "t": 10_000 * MS, "ev": "stop"}),
        close(2_000, 100),
    ];
    for n in (0..500).filter(|n| *n < 400 || n % 4 == 0) {
        let (t, is_served) = (n * 50 * MS, n % 4 == 0);
        let st = if is_served { "ok" } else { "busy" };
        records.push(json!({"k": "crowd", "t": t, "until": t + 10 * MS, "st": st, "applied": is_served}));
    }
    records
}

fn close(started_ms: i64, late_ms: i64) -> Value {
    let due = (started_ms + 3_000) * MS;
    json!({"k": "quiet_close", "t": started_ms * MS, "due": due, "seen": due + late_ms * MS})
}

fn stall(ended_ms: i64, dms: u64) -> Value {
    json!({"k": "held", "t": ended_ms * MS, "shard": 1, "dms": dms})
}

fn judge(records: Vec<Value>) -> CheckResult {
    let records: Vec<Record> = serde_json::from_value(records.into()).unwrap();
    check(&HistoryIndex::of(&History::of(&records)))
}

fn status_with(more: &[Value]) -> Status {
    judge([correct_run(), more.to_vec()].concat()).status()
}

/// Sets a field of the crowd's requests that have the status `st` and were due within `seconds`.
fn status_after(st: &str, seconds: std::ops::Range<i64>, field: &str, value: Value) -> Status {
    let mut records = correct_run();
    for record in &mut records {
        if record["st"] == st && seconds.contains(&(record["t"].as_i64().unwrap() / (1_000 * MS))) {
            record[field] = value.clone();
        }
    }
    judge(records).status()
}

#[test]
fn a_correct_run_passes_and_reports_its_goodput() {
    let result = judge(correct_run());
    assert_eq!(result.status(), Status::Pass, "{result:?}");
    assert!(
        result.figures.contains(&("goodput_percent".into(), 100.0)),
        "{result:?}"
    );
    assert_eq!(judge(correct_run().split_off(1)).judged, 0);
}

#[test]
fn a_fault_excuses_delays_only_until_it_has_settled() {
    assert_eq!(status_with(&[stall(9_000, 900), close(7_000, 900)]), Status::Pass);
    assert_eq!(status_with(&[stall(3_000, 150), stall(15_000, 100)]), Status::Pass);
    assert_eq!(status_with(&[stall(3_000, 150), stall(15_000, 101)]), Status::Fail);
    assert_eq!(status_with(&[close(13_001, 250)]), Status::Pass);
    assert_eq!(status_with(&[close(13_001, 251)]), Status::Fail);
    assert_eq!(status_with(&[close(4_000, 2_000)]), Status::Fail);
    assert_eq!(status_after("busy", 8..13, "st", "unk".into()), Status::Pass);
    assert_eq!(status_after("busy", 13..15, "st", "unk".into()), Status::Fail);
}

#[test]
fn no_fault_excuses_a_wrong_effect_or_a_missing_close() {
    assert_eq!(status_after("busy", 9..10, "applied", true.into()), Status::Fail);
    assert_eq!(status_after("ok", 9..10, "applied", false.into()), Status::Fail);
    let unseen = json!({"k": "quiet_close", "t": 7_000 * MS, "due": 10_000 * MS});
    assert_eq!(status_with(&[unseen]), Status::Fail);
}

#[test]
fn a_run_that_shows_no_overload_is_unknown() {
    assert_eq!(status_after("busy", 1..20, "st", "unsent".into()), Status::Unknown);
    assert_eq!(status_after("busy", 0..20, "applied", Value::Null), Status::Unknown);
    assert_eq!(status_after("ok", 23..25, "st", "unsent".into()), Status::Unknown);
    let mut records = correct_run();
    records.retain(|record| record["k"] != "quiet_close");
    assert_eq!(judge(records).status(), Status::Unknown);
}
