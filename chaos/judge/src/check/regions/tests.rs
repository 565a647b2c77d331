//! Mutation tests of C23 to C26: a correct run passes, and each injected bug changes exactly one checker's verdict.

use crate::{
    check::{CheckResult, Status, Verdict},
    history::{History, Record},
    index::HistoryIndex,
};
use serde_json::{Value, json};

const MS: i64 = 1_000_000;
/// Each region with its node, and the latency of its bids. `a` is the home.
const REGIONS: [(&str, u64, i64); 3] = [("a", 1, 140), ("b", 2, 270), ("c", 3, 380)];

/// Quiet for 30 s. Region `a` is lost from 40 s to 55 s. Bids resume at 43 s, and video at 44 s.
fn correct_run() -> Vec<Value> {
    let link = |from, to, rtt_ms| json!({"between": [from, to], "rtt_ms": rtt_ms});
    let setup = json!({
        "nodes": {"a": [1], "b": [2], "c": [3]}, "home": "a", "survives_region": true, "quiet_ms": 30_000,
        "links": [link("a", "b", 130), link("b", "c", 180), link("c", "a", 240)], "last_bids": 100,
    });
    let mut records = vec![
        json!({"k": "meta", "regions": setup, "rto_max_ms": 5_000, "frozen_max_ms": 5_000, "required_faults": ["kill-region"]}),
        json!({"k": "quiet", "t": 0, "until": 30_000 * MS}),
        json!({"k": "region_loss", "began": 40_000 * MS, "t": 40_010 * MS, "until": 55_000 * MS, "region": "a", "f": "kill-region"}),
    ];
    for (region, node, latency_ms) in REGIONS {
        for second in 0..60 {
            let (t, op) = (second * 1_000 * MS, node as i64 * 100 + second);
            records.push(json!({"k": "clock", "t": t, "region": region}));
            if !(41..44).contains(&second) {
                records.push(json!({"k": "med", "t": t, "p": node, "n": second, "node": node}));
            }
            if !(40..43).contains(&second) {
                records.push(json!({"k": "inv", "t": t, "p": op, "op": op, "f": "bid", "region": region}));
                records
                    .push(json!({"k": "ret", "t": t + latency_ms * MS, "p": op, "op": op, "st": "ok", "from": region}));
            }
        }
        let last_bid = |n: u64| json!({"k": "last_bid", "t": n, "region": region, "shown_ms": 50, "margin_ms": (n > 0).then_some(55)});
        records.extend((0..100).map(last_bid));
    }
    records
}

fn check(records: Vec<Value>) -> [CheckResult; 4] {
    let records: Vec<Record> = serde_json::from_value(records.into()).unwrap();
    let history = History::of(&records);
    assert!(history.parse_errors.is_empty());
    super::check(&HistoryIndex::of(&history))
}

/// Merges `change` into the records that have all fields of `pattern` and a `t` within `seconds`. Null removes them.
fn mutate(pattern: &Value, seconds: std::ops::Range<i64>, change: &Value) -> Vec<Value> {
    let mut records = correct_run();
    records.retain_mut(|record| {
        let is_in_range = seconds.contains(&(record["t"].as_i64().unwrap_or(0) / (1_000 * MS)));
        if !is_in_range
            || pattern
                .as_object()
                .unwrap()
                .iter()
                .any(|(key, value)| record[key] != *value)
        {
            return true;
        }
        for (key, value) in change.as_object().into_iter().flatten() {
            match key.as_str() {
                "later_ms" => record["t"] = (record["t"].as_i64().unwrap() + value.as_i64().unwrap() * MS).into(),
                _ => record[key] = value.clone(),
            }
        }
        !change.is_null()
    });
    records
}

#[track_caller]
fn expect(records: Vec<Value>, id: &str, status: Status) {
    let results = check(records);
    let verdicts = results.iter().map(|result| (result.id, result.status()));
    let changed: Vec<_> = verdicts.filter(|(_, status)| *status != Status::Pass).collect();
    assert_eq!(changed, [(id, status)], "{results:#?}");
}

#[test]
fn a_correct_run_passes_and_reports_its_recovery_times() {
    let results = check(correct_run());
    assert!(
        results.iter().all(|it| it.status() == Status::Pass && it.judged > 0),
        "{results:#?}"
    );
    let times = [
        ("kill_region_bidding_ms".into(), 3_270.0),
        ("kill_region_video_ms".into(), 4_000.0),
    ];
    assert_eq!(results[3].figures, times);
}

#[test]
fn a_run_without_regions_is_not_judged() {
    let results = check(mutate(&json!({"k": "meta"}), 0..1, &json!({"regions": null})));
    assert!(results.iter().all(|it| it.verdict() == Verdict::Unchecked));
}

#[test]
fn each_mutant_fails_exactly_its_checker() {
    let second_last_bid = json!({"k": "last_bid", "region": "c", "t": 1});
    for (id, pattern, seconds, change) in [
        ("C23", json!({"k": "quiet"}), 0..1, json!({"campaigns": 1})),
        ("C23", json!({"k": "quiet"}), 0..1, json!({"relay_failovers": 1})),
        ("C23", json!({"k": "clock", "region": "c"}), 7..8, json!({"held": true})),
        (
            "C23",
            json!({"k": "clock", "region": "c"}),
            7..8,
            json!({"k": "held", "dms": 90}),
        ),
        ("C24", json!({"k": "ret", "from": "a"}), 0..30, json!({"later_ms": 65})),
        ("C24", json!({"k": "ret", "from": "c"}), 0..30, json!({"later_ms": 240})),
        (
            "C25",
            second_last_bid.clone(),
            0..1,
            json!({"margin_ms": null, "code": "closed"}),
        ),
        ("C25", second_last_bid, 0..1, json!({"margin_ms": null, "code": "low"})),
        ("C26", json!({"k": "ret"}), 43..46, json!({"st": "unk"})),
        (
            "C26",
            json!({"k": "ret", "from": "c"}),
            43..55,
            json!({"st": "fail", "code": "low"}),
        ),
        ("C26", json!({"k": "med", "p": 2}), 44..55, Value::Null),
        ("C26", json!({"k": "med", "p": 2}), 44..47, json!({"n": 39})),
    ] {
        expect(mutate(&pattern, seconds, &change), id, Status::Fail);
    }
}

#[test]
fn a_run_that_did_too_little_is_undecided() {
    for (id, pattern, seconds, change) in [
        ("C23", json!({"k": "quiet"}), 0..1, json!({"until": 29_000 * MS})),
        ("C23", json!({"k": "clock", "region": "b"}), 15..30, Value::Null),
        ("C23", json!({"k": "med", "p": 3}), 0..30, json!({"node": 1})),
        (
            "C24",
            json!({"k": "ret", "from": "b"}),
            5..30,
            json!({"st": "fail", "code": "low"}),
        ),
        (
            "C24",
            json!({"k": "ret", "from": "c"}),
            0..30,
            json!({"later_ms": -240}),
        ),
        ("C25", json!({"k": "last_bid", "t": 0}), 0..1, Value::Null),
        ("C25", json!({"k": "last_bid", "t": 0}), 0..1, json!({"shown_ms": 51})),
        ("C26", json!({"k": "region_loss"}), 0..60, Value::Null),
    ] {
        expect(mutate(&pattern, seconds, &change), id, Status::Unknown);
    }
}

/// The correct run with one more record, and with slow fsyncs from 7 s to 7.2 s and from 7.3 s to 7.4 s. With the
/// recovery after them, they affect 900 ms.
fn run_on_slow_disk(quiet_ms: i64, record: Value) -> Vec<Value> {
    let slow_fsyncs = [(7_000, 7_200), (7_300, 7_400)].map(|(t, until)| json!({"t": t * MS, "until": until * MS}));
    let change = json!({"until": quiet_ms * MS, "slow_fsyncs": slow_fsyncs});
    let mut records = mutate(&json!({"k": "quiet"}), 0..1, &change);
    records.push(record);
    records
}

fn stall_frame(t_ms: i64) -> Value {
    json!({"k": "clock", "t": t_ms * MS, "region": "c", "held": true})
}

fn stall(t_ms: i64, length_ms: u64) -> Value {
    json!({"k": "held", "t": t_ms * MS, "dms": length_ms})
}

#[test]
fn a_stall_during_slow_fsyncs_is_undecided() {
    for record in [stall_frame(7_000), stall_frame(7_900), stall(7_500, 300)] {
        expect(run_on_slow_disk(30_900, record), "C23", Status::Unknown);
    }
    let [quiet, ..] = check(run_on_slow_disk(30_900, stall_frame(7_100)));
    for figure in [
        ("fault_free_s", 30.0),
        ("stall_frames", 1.0),
        ("disk_stall_frames", 1.0),
    ] {
        assert!(quiet.figures.contains(&(figure.0.into(), figure.1)), "{quiet:#?}");
    }
}

#[test]
fn slow_fsyncs_explain_no_other_stall_and_no_election() {
    for record in [
        stall_frame(6_999),
        stall_frame(7_901),
        stall(7_500, 301),
        stall(9_000, 90),
    ] {
        expect(run_on_slow_disk(30_900, record), "C23", Status::Fail);
    }
    for counter in ["campaigns", "relay_failovers"] {
        let mut records = run_on_slow_disk(30_900, stall_frame(7_100));
        records.iter_mut().find(|it| it["k"] == "quiet").unwrap()[counter] = 1.into();
        expect(records, "C23", Status::Fail);
    }
}

#[test]
fn the_time_of_slow_fsyncs_does_not_count_as_quiet() {
    let frame = json!({"k": "clock", "t": 7_100 * MS, "region": "c"});
    let [quiet, ..] = check(run_on_slow_disk(30_900, frame.clone()));
    assert_eq!(quiet.status(), Status::Pass, "{quiet:#?}");
    expect(run_on_slow_disk(30_899, frame), "C23", Status::Unknown);
}
