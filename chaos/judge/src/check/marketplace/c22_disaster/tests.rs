//! C22 passes a correct history, fails after each injected bug, and is undecided about a run that did too little.

use crate::{
    check::{CheckResult, Status},
    history::History,
    index::HistoryIndex,
};
use serde_json::{Value, json};

const MS: i64 = 1_000_000;

/// Facts by the time of their writes, in milliseconds.
const WRITES: [(i64, &[&str]); 4] = [
    (
        1_000,
        &[
            "created x",
            "opened x",
            "created l1",
            "created l2",
            "queued l1 s",
            "queued l2 s",
            "started l1 s",
            "opened l1",
            "closed l1 bo 500",
            "result l1 bo 500",
            "ordered l1 bo 500",
            "checked_out l1",
            "photo x p1",
            "photo_ready x p1",
            "account ada",
            "audit ada",
        ],
    ),
    (30_000, &["paid l1", "shipped l1", "banned eve", "erased max"]),
    (57_000, &["photo x p2", "photo_ready x p2"]),
    (59_000, &["delivered l1"]),
];

/// The records by name. The cluster is destroyed after 60 s, and restored to 58 s and to 20 s. Bids on `x` are
/// acknowledged at 5 s, 25 s and 59 s, and the backup store is down from 18 s to 26 s.
fn correct() -> Value {
    let facts_until = |end: i64, more: &[&str]| {
        let facts = WRITES.iter().filter(|(ms, _)| *ms < end).flat_map(|(_, facts)| *facts);
        let facts = facts.chain(more).map(|fact| ((*fact).to_owned(), json!(true)));
        facts.collect::<serde_json::Map<_, _>>()
    };
    let mut records = json!({
        "hang": {"k": "nem", "t": 18_000 * MS, "ev": "start", "f": "hang-backup", "d": {"for_ms": 8000}},
        "destruction": {"k": "destroy", "t": 60_000 * MS, "wall_ms": 160_000},
        "latest": {
            "k": "restore", "at_ms": 158_000, "facts": facts_until(58_000, &["bid x b1", "bid x b2"]),
            "last_bids": [["x", 3, "h3"]], "resumed": ["x"], "violations": [], "broken_photos": [],
        },
        "earlier": {
            "k": "restore", "requested_ms": 120_000, "at_ms": 120_000, "resumed": [],
            "facts": facts_until(20_000, &["bid x b1", "banned eve", "erased max"]),
        },
        "verify": {"k": "cmd", "name": "verify", "error": null},
        "decrypt": {"k": "cmd", "name": "decrypt"},
        "check": {"k": "cmd", "name": "check", "error": null},
        "effects": {"k": "effects", "charges": [500, 501], "reused_keys": 0, "webhooks": [["w1", "a"], ["w2", "b"]]},
    });
    for (ms, facts) in WRITES {
        for fact in facts {
            records[*fact] = json!({"k": "write", "t": (ms - 10) * MS, "until": ms * MS, "fact": fact});
        }
    }
    for (op, ms) in [(1, 5_000), (2, 25_000), (3, 59_000)] {
        let (idem, seq, h) = (format!("b{op}"), op + 1, format!("h{}", op + 1));
        records[format!("inv{op}")] =
            json!({"k": "inv", "t": (ms - 10) * MS, "op": op, "f": "bid", "a": "x", "idem": idem});
        records[format!("ret{op}")] = json!({"k": "ret", "t": ms * MS, "op": op, "st": "ok", "seq": seq, "h": h});
    }
    records
}

/// Checks the history after setting each path. A record or a fact that is null is left out.
fn check_with(changes: &[(&str, Value)]) -> CheckResult {
    let mut records = correct();
    for (path, value) in changes {
        let (parent, key) = path.rsplit_once('/').unwrap();
        records.pointer_mut(parent).unwrap()[key] = value.clone();
    }
    let records = records.as_object().unwrap().values().filter(|record| !record.is_null());
    let parse = |mut record: Value| {
        if let Some(facts) = record["facts"].as_object() {
            let present = facts.iter().filter(|(_, is_true)| !is_true.is_null());
            record["facts"] = present.map(|(fact, _)| fact.clone()).collect();
        }
        serde_json::from_value(record).unwrap()
    };
    let records: Vec<_> = records.cloned().map(parse).collect();
    super::check(&HistoryIndex::of(&History::of(&records)))
}

fn violation(code: &str, object: &str, outcome: &str) -> Value {
    json!([{"code": code, "object": object, "outcome": outcome}])
}

#[track_caller]
fn assert_finding(what: &str, result: &CheckResult, status: Status, finding: &str) {
    let is_found = result.findings.iter().any(|found| found.message.contains(finding));
    assert!(result.status() == status && is_found, "{what}: {:?}", result.findings);
}

#[test]
fn a_correct_restore_passes_and_reports_its_loss() {
    let result = check_with(&[]);
    assert_eq!(result.status(), Status::Pass, "{:?}", result.findings);
    let expected = [("restore_point_age_ms", 2e3), ("lost_writes", 2.0), ("lost_ms", 1e3)];
    assert_eq!(result.figures, expected.map(|(name, value)| (name.to_owned(), value)));
    for (what, path, value) in [
        (
            "a creation was in flight",
            "/latest/violations",
            violation("auction_not_in_account", "auction y", "repaired"),
        ),
        ("a recent photo trails", "/latest/facts/photo_ready x p2", Value::Null),
        (
            "a write is within the tolerance",
            "/delivered l1/until",
            json!(57_950 * MS),
        ),
    ] {
        let result = check_with(&[(path, value)]);
        assert_eq!(result.status(), Status::Pass, "{what}: {:?}", result.findings);
    }
}

#[test]
#[rustfmt::skip]
fn the_disaster_checker_catches_each_mutant() {
    let (yes, no) = (|| json!(true), || Value::Null);
    for (what, path, value, finding) in [
        ("the backup lags", "/destruction/wall_ms", json!(168_001), "10001 ms before the destruction"),
        ("the restore point is in the future", "/latest/at_ms", json!(161_000), "-1000 ms before"),
        ("a segment is lost", "/latest/facts/bid x b2", no(), "lacks `bid x b2`"),
        ("one shard stops early", "/latest/facts/photo x p2", no(), "lacks `photo x p2`"),
        ("one shard runs on", "/latest/facts/delivered l1", yes(), "has `delivered l1`, which began"),
        ("a later bid is restored", "/latest/facts/bid x b3", yes(), "has `bid x b3`, which began"),
        ("a replay diverges", "/latest/last_bids", json!([["x", 3, "other"]]), "another version 3 of x"),
        ("the audit log is not restored", "/latest/facts/audit ada", no(), "lacks `audit ada`"),
        ("photos are not restored", "/latest/facts/photo_ready x p1", no(), "lacks `photo_ready x p1`"),
        ("a lost photo stays listed", "/latest/broken_photos", json!(["p2: 404"]), "p2: 404"),
        ("a repair hides a violation", "/latest/violations", violation("order_without_sale", "order 7", "repaired"), "`order_without_sale`"),
        ("a finished creation is half restored", "/latest/violations", violation("auction_not_in_account", "auction x", "repaired"), "for auction x"),
        ("an interrupted creation is not repaired", "/latest/violations", violation("auction_not_in_account", "auction y", "failed"), "y: failed"),
        ("an order precedes its close", "/latest/facts/ordered x bo 100", yes(), "without its cause `closed`"),
        ("an order has another buyer", "/latest/facts/ordered l1 eve 500", yes(), "without its cause `closed`"),
        ("a lot opens outside its show", "/latest/facts/opened l2", yes(), "has not started it"),
        ("`--at` is ignored", "/earlier/at_ms", json!(158_000), "reports 158000"),
        ("`--at` is rounded up", "/earlier/facts/bid x b2", yes(), "has `bid x b2`, which began"),
        ("`--pause` is ignored", "/earlier/resumed", json!(["x"]), "did not pause x"),
        ("a ban is undone", "/earlier/facts/banned eve", no(), "lacks `banned eve`"),
        ("an erased account returns", "/earlier/facts/erased max", no(), "lacks `erased max`"),
        ("the backup does not verify", "/verify/error", json!("a gap"), "`verify` failed"),
        ("an invariant is broken", "/check/error", json!("1 violation"), "`check` failed"),
        ("a lost payment is charged again", "/effects/charges", json!([500, 501, 500]), "500 was charged twice"),
        ("a key gets another meaning", "/effects/reused_keys", json!(1), "reused an idempotency key"),
        ("a webhook id is reused", "/effects/webhooks", json!([["w1", "a"], ["w1", "b"]]), "names both"),
        ("bids wait for the store", "/ret2/t", json!(26_500 * MS), "while the backup store was down"),
    ] {
        assert_finding(what, &check_with(&[(path, value)]), Status::Fail, finding);
    }
    let two_lots = [("/latest/facts/started l2 s", yes()), ("/latest/facts/closed l1 bo 500", no())];
    assert_finding("two lots run at once", &check_with(&two_lots), Status::Fail, "runs both");
}

#[test]
fn a_disaster_run_that_did_too_little_is_undecided() {
    for (record, finding) in [
        ("/earlier", "restore is missing"),
        ("/latest", "restore is missing"),
        ("/decrypt", "`decrypt` was not run"),
        ("/effects", "were not recorded"),
        ("/audit ada", "no `audit`"),
        ("/banned eve", "no `banned`"),
        ("/ret3", "just before the destruction"),
    ] {
        assert_finding(record, &check_with(&[(record, Value::Null)]), Status::Unknown, finding);
    }
}
