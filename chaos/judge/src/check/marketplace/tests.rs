//! Each checker passes a correct history, and is the only one to fail after the change that it must catch.

use crate::{check::check, history::History};
use serde_json::{Value, json};

/// A bid on `x`, a show whose first lot is sold by proxy bids and checked out, and then a backup.
fn correct() -> Vec<Value> {
    let order = |t, steps, status| json!({"k": "order", "t": t, "a": "l1", "steps": steps, "status": status, "buyer": "bo", "amount": 1600});
    vec![
        json!({"k": "meta", "start_price": 1000, "min_inc": 100}),
        json!({"k": "inv", "t": 1, "p": 1, "op": 1, "f": "read", "a": "x"}),
        json!({"k": "ret", "t": 2, "p": 1, "op": 1, "st": "ok", "seq": 2}),
        json!({"k": "log", "a": "x", "seq": 1, "ty": "open", "h": "h1"}),
        json!({"k": "log", "a": "x", "seq": 2, "ty": "bid", "h": "h2"}),
        json!({"k": "max", "a": "l1", "bidder": "bo", "max": 2000, "seq": 3}),
        json!({"k": "max", "a": "l1", "bidder": "ada", "max": 1500, "seq": 2}),
        json!({"k": "max", "a": "l1", "bidder": "bo", "max": 3000, "seq": 4}),
        json!({"k": "sale", "a": "l1", "winner": "bo", "price": 1600}),
        json!({"k": "show", "queued": ["l1", "l2"], "requested": 1, "started": ["l1"], "running": 1}),
        order(3, 0, "awaiting_checkout"),
        order(4, 1, "awaiting_payment"),
        json!({"k": "backup", "t": 5, "auctions": [["x", 2, "h2"]], "orders": [["l1", "awaiting_payment"]]}),
    ]
}

fn failed(records: &[Value]) -> Vec<&'static str> {
    let records: Result<Vec<_>, _> = records.iter().cloned().map(serde_json::from_value).collect();
    let mut failed = check(&History::of(&records.unwrap_or_else(|error| panic!("{error}")))).failed();
    failed.retain(|id| ["C15", "C16", "C17", "C18"].contains(id));
    failed
}

#[test]
#[rustfmt::skip]
fn each_marketplace_checker_catches_its_bugs() {
    assert_eq!(failed(&correct()), [""; 0]);
    for (what, line, field, value, caught) in [
        ("a restore fails", 12, "error", json!("no backup of shard 3"), &["C15"][..]),
        ("an auction is missing", 12, "auctions", json!([]), &["C15"]),
        ("a visible version is missing", 12, "auctions", json!([["x", 1, "h1"]]), &["C15"]),
        ("a restored event differs", 12, "auctions", json!([["x", 2, "other"]]), &["C15"]),
        ("an order is missing", 12, "orders", json!([]), &["C15"]),
        ("an order's step is missing", 12, "orders", json!([["l1", "awaiting_checkout"]]), &["C15"]),
        ("a later step is in the backup", 12, "orders", json!([["l1", "paid"]]), &[]),
        ("the runner-up's maximum is lost", 6, "max", json!(1900), &["C16"]),
        ("the later maximum wins a tie", 6, "max", json!(3000), &["C16"]),
        ("the leader's raise moves the price", 5, "max", json!(1550), &["C16"]),
        ("a repeated request starts a second lot", 9, "started", json!(["l1", "l2"]), &["C17"]),
        ("a lot is skipped", 9, "started", json!(["l2"]), &["C17"]),
        ("a start is lost", 9, "started", json!([]), &["C17"]),
        ("two lots run at once", 9, "running", json!(2), &["C17"]),
        ("a step is lost", 11, "status", json!("awaiting_checkout"), &["C18"]),
        ("the order has another buyer", 11, "buyer", json!("ada"), &["C18"]),
        ("the order has another price", 11, "amount", json!(2000), &["C18"]),
    ] {
        let mut records = correct();
        records[line][field] = value;
        assert_eq!(failed(&records), caught, "{what}");
    }
}
