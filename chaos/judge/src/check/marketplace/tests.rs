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
    failed.retain(|id| ["C15", "C16", "C17", "C18", "C20"].contains(id));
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
        ("an order is canceled only in the backup", 12, "orders", json!([["l1", "canceled"]]), &["C15"]),
        ("a cancellation is lost", 11, "canceled", json!(true), &["C15", "C18"]),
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

#[test]
fn pre_bids_are_replayed_first_and_in_the_order_placed() {
    type Row = (&'static [(&'static str, u64)], &'static str, u64);
    let table: [Row; 6] = [
        (&[("ada", 2000), ("bo", 2000)], "ada", 2000),
        (&[("ada", 2000), ("bo", 2000), ("ada", 2000)], "ada", 2000),
        (&[("ada", 3000), ("bo", 2000), ("ada", 2000)], "bo", 2000),
        (&[("ada", 3000), ("bo", 2000), ("ada", 0)], "bo", 1000),
        (&[("ada", 3000), ("bo", 2000), ("cy", 2050)], "ada", 2100),
        (&[("ada", 2000), ("bo", 2000), ("cy", 2050)], "cy", 2050),
    ];
    for (pre_bids, winner, price) in table {
        for (sold_to, is_caught) in [(winner, false), ("dee", true)] {
            let mut records = correct();
            let record = |(bidder, max): &(&str, u64)| json!({"k": "max", "a": "l2", "bidder": bidder, "max": max});
            records.extend(pre_bids.iter().map(record));
            records.push(json!({"k": "sale", "a": "l2", "winner": sold_to, "price": price}));
            assert_eq!(failed(&records).contains(&"C16"), is_caught, "{pre_bids:?}");
        }
    }
}

#[test]
fn from_rules_4_the_second_highest_pre_bid_sets_the_price() {
    for (rules, price, is_caught) in [(3, 2100, false), (3, 2150, true), (4, 2100, true), (4, 2150, false)] {
        let mut records = correct();
        let pre_bids = [("ada", 3000), ("bo", 2000), ("cy", 2050), ("dee", 1500)];
        records.extend(pre_bids.map(|(bidder, max)| json!({"k": "max", "a": "l2", "bidder": bidder, "max": max})));
        records.push(json!({"k": "sale", "a": "l2", "winner": "ada", "price": price, "rules": rules}));
        assert_eq!(failed(&records).contains(&"C16"), is_caught, "rules {rules}, {price}");
    }
}

/// A parcel of `l1` and `l2` is paid, and the buyer of `l3` wins a race to cancel it.
fn correct_orders() -> Vec<Value> {
    let sale = |a| json!({"a": a, "winner": "bo", "price": 1000});
    let order = |a, status, fee| json!({"a": a, "buyer": "bo", "status": status, "amount": 1000, "shipping_fee": fee, "commission": 50});
    let parcel = |statuses: &[&str]| json!({"k": "parcel", "lots": ["l1", "l2"], "statuses": statuses});
    let hook = |id, a, event| json!({"k": "hook", "id": id, "a": a, "event": event});
    vec![
        json!({"k": "act", "lots": ["l1", "l2"], "event": "paid", "ok": true, "hung_up": true}),
        json!({"k": "act", "lots": ["l1", "l2"], "event": "paid", "ok": true}),
        json!({"k": "act", "lots": ["l3"], "event": "canceled", "ok": true, "raced": true}),
        json!({"k": "act", "lots": ["l3"], "event": "paid", "ok": false, "raced": true}),
        parcel(&["awaiting_checkout"]),
        parcel(&["payment_reported", "payment_reported"]),
        parcel(&["paid", "paid"]),
        hook("m1", "l1", "paid"),
        hook("m1", "l1", "paid"),
        hook("m2", "l2", "paid"),
        hook("m3", "l3", "canceled"),
        json!({
            "k": "books",
            "sales": [sale("l1"), sale("l2"), sale("l3")],
            "orders": [order("l1", "paid", 300), order("l2", "paid", 0), order("l3", "canceled", 300)],
            "entries": [
                {"receivable": 2300, "sales": -2000, "shipping": -300},
                {"receivable": -2300, "seller_cash": 2300, "commission": 100, "commission_owed": -100},
            ],
            "balances": {"sales": -2000, "shipping": -300, "seller_cash": 2300, "commission": 100, "commission_owed": -100},
        }),
    ]
}

#[test]
#[rustfmt::skip]
fn each_order_guarantee_catches_its_bug() {
    assert_eq!(failed(&correct_orders()), [""; 0]);
    for (what, pointer, value, finding) in [
        ("a late repeat is evaluated again", "/1/ok", json!(false), "was refused"),
        ("a repeat takes effect again", "/8/id", json!("m9"), "2 distinct `order.paid`"),
        ("a webhook is lost", "/9/a", json!("l9"), "l2: 0 distinct"),
        ("a refused action takes effect", "/8/a", json!("l3"), "l3: 1 distinct"),
        ("both sides win a race", "/3/ok", json!(true), "2 conflicting"),
        ("both sides lose a race", "/2/ok", json!(false), "0 conflicting"),
        ("a parcel is half paid", "/6/statuses/1", json!("payment_reported"), "lots of one parcel"),
        ("a parcel is half shipped", "/6/statuses/0", json!("shipped"), "lots of one parcel"),
        ("a lot leaves its parcel", "/6/statuses", json!(["paid"]), "lots of one parcel"),
        ("one lot is read ahead of another", "/5/statuses", json!(["shipped", "shipped"]), "went back"),
        ("a sale has no order", "/11/orders/2/a", json!("l9"), "l3: the sale has 0 orders"),
        ("a sale has two orders", "/11/orders/2/a", json!("l1"), "l1: the sale has 2 orders"),
        ("an order has no sale", "/11/sales/2/a", json!("l9"), "l3: a listed order has no sale"),
        ("an order has another buyer", "/11/orders/0/buyer", json!("ada"), "differs from the sale"),
        ("an entry does not balance", "/11/entries/0/sales", json!(-1000), "does not balance"),
        ("an entry is lost", "/11/entries/1", json!({}), "the entries give"),
        ("a payment is booked for an unpaid order", "/11/orders/1/status", json!("awaiting_payment"), "the orders give"),
    ] {
        let mut records = Value::from(correct_orders());
        *records.pointer_mut(pointer).unwrap_or_else(|| panic!("{pointer}")) = value;
        let records: Vec<_> = serde_json::from_value(records).unwrap_or_else(|error| panic!("{error}"));
        let report = check(&History::of(&records));
        let mut findings = report.results.iter().filter(|result| result.id == "C20").flat_map(|result| &result.findings);
        assert!(findings.any(|found| found.message.contains(finding)), "{what}");
    }
}
