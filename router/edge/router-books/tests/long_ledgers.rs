//! Statements that take many steps and pages.

use crate::site::{Books, DAY_MS};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// 2020-01-15, and the same day of the next month.
const JANUARY_MS: u64 = 1_579_046_400_000;
const FEBRUARY_MS: u64 = JANUARY_MS + 31 * 86_400_000;

/// Stores a ledger in each currency, with a charge of 1 at each of these times.
fn store_ledger(site: &Books, seller: &str, currencies: &[&str], times_ms: &[u64]) {
    let charges = |count: usize| json!({"adjustments": count, "debt": -count.cast_signed()});
    let mut sequences = (1_u64..).step_by(3);
    for currency in currencies {
        for (at_ms, sequence) in times_ms.iter().zip(&mut sequences) {
            let entry = json!({"order": 0, "lots": [], "currency": currency, "at_ms": at_ms, "postings": charges(1)});
            (site.edge.fake).put_record("ledger_entry", seller, &format!("{sequence:016}"), &entry);
        }
        (site.edge.fake).put_record("ledger_balance", seller, currency, &charges(times_ms.len()));
    }
}

fn balances(summary: &Value) -> [i64; 3] {
    ["opening_balance", "closing_balance", "owed"].map(|name| summary[name].as_i64().unwrap())
}

#[tokio::test]
async fn a_long_ledger_and_many_sellers_are_each_counted_once() {
    let site = before_upgrade().await;
    let times_ms = [vec![1; 30], vec![JANUARY_MS; 250], vec![FEBRUARY_MS; 4_500]].concat();
    store_ledger(&site, &site.seller.id, &["KRW"], &times_ms);
    for number in 0..300 {
        store_ledger(&site, &format!("m-{number}"), &["EUR", "KRW", "USD"], &[JANUARY_MS]);
    }

    let own = site.statement("statement?month=2020-01", &site.seller).await;
    assert_eq!(balances(&own["summary"][0]), [-30, -280, 280]);
    assert_eq!(own["items"].as_array().unwrap().len(), 250);
    let rows = site.csv("statement.csv?month=2020-01", &site.seller).await;
    assert_eq!([&rows[1]["balance"], &rows[250]["balance"]], ["-31", "-280"]);

    let first = site.get("admin/statement?month=2020-01", &site.auditor).await;
    assert!(first["sellers"].as_array().unwrap().len() < 250 && first.get("summary").is_none());
    let other_month = format!(
        "admin/statement?month=2020-02&cursor={}",
        first["next"].as_str().unwrap()
    );
    assert_eq!(site.status_of(&other_month, &site.auditor).await, 400);

    let whole = site.statement("admin/statement?month=2020-01", &site.auditor).await;
    let sellers = whole["sellers"].as_array().unwrap();
    let ledgers = BTreeSet::from_iter(
        sellers
            .iter()
            .map(|one| format!("{} {}", one["seller"], one["summary"]["currency"])),
    );
    assert_eq!([sellers.len(), ledgers.len()], [901; 2]);
    let sums = [0, 1, 2].map(|at| balances(&whole["summary"][at]["sellers"]));
    assert_eq!(sums, [[0, -300, 300], [-30, -580, 580], [0, -300, 300]]);
}

#[tokio::test]
async fn a_past_month_starts_at_a_checkpoint_but_not_at_one_from_a_clock_that_ran_ahead() {
    let site = Books::direct().await;
    let fake = &site.edge.fake;
    let seller = &site.seller;
    let end_ms = site.get("statement", seller).await["period"]["to_ms"].as_u64().unwrap();
    site.skip(end_ms + DAY_MS - site.now_ms()).await;
    let period = site.get("statement", seller).await["period"].clone();
    let ahead = format!("{:016}", period["to_ms"].as_u64().unwrap() + DAY_MS - 1);
    fake.put_record("ledger_checkpoint", &seller.id, &ahead, &json!({"balances": {}}));
    site.decide("adjust", Some(-70)).await;
    site.skip(40 * DAY_MS).await;
    site.decide("adjust", Some(-5)).await;

    // A statement that began at the current balances would now be wrong.
    fake.put_record("ledger_balance", &seller.id, "KRW", &json!({}));
    let path = format!("statement?month={}", period["month"].as_str().unwrap());
    assert_eq!(
        balances(&site.statement(&path, seller).await["summary"][0]),
        [0, -70, 70]
    );
}

/// A site whose ledgers have no index, as in release 0.4.0.
async fn before_upgrade() -> Books {
    let site = Books::direct().await;
    let fake = &site.edge.fake;
    fake.wait_until_migrations_started().await;
    fake.finish_jobs().await;
    fake.remove_records(&["order_key_backfill"]);
    site
}

#[tokio::test]
async fn the_sites_statement_stays_the_same_with_the_index_and_skips_settled_ledgers() {
    let site = before_upgrade().await;
    let fake = &site.edge.fake;
    let sale = json!({"sales": -5, "seller_cash": 5});
    let entry = json!({"order": 0, "lots": [], "currency": "USD", "at_ms": JANUARY_MS, "postings": sale});
    for number in 0..250 {
        let seller = format!("m-{number}");
        fake.put_record("ledger_entry", &seller, "0000000000000001", &entry);
        fake.put_record("ledger_balance", &seller, "USD", &sale);
    }
    store_ledger(&site, "m-debtor", &["KRW"], &[1]);
    let read = async |month: &str| {
        let path = format!("admin/statement?month={month}");
        site.statement(&path, &site.auditor).await["sellers"]
            .as_array()
            .unwrap()
            .clone()
    };
    let scanned = read("2020-01").await;
    assert_eq!(scanned.len(), 251);

    site.edge.migrate().await;
    assert_eq!(read("2020-01").await, scanned);
    let mut rows = Vec::new();
    // The upgrade's other scans can overlap with a request.
    for _ in 0..3 {
        fake.finish_jobs().await;
        let before = fake.traffic.rows_read();
        assert_eq!(read("2020-06").await.len(), 1);
        rows.push(fake.traffic.rows_read() - before);
    }
    assert!(rows.iter().any(|rows| *rows < 250), "{rows:?}");
}

#[tokio::test]
async fn a_ledger_that_is_settled_later_stays_in_the_months_in_which_it_had_a_balance() {
    let site = Books::direct().await;
    site.edge.migrate().await;
    // From the second of a month, no step below comes near the end of one.
    let end_ms = site.get("statement", &site.seller).await["period"]["to_ms"].as_u64();
    site.skip(end_ms.unwrap() + DAY_MS - site.now_ms()).await;
    site.decide("adjust", Some(-70)).await;
    site.skip(70 * DAY_MS).await;
    let period = site.get("statement", &site.seller).await["period"].clone();
    let path = format!("admin/statement?month={}", period["month"].as_str().unwrap());
    let owing = site.statement(&path, &site.auditor).await;
    assert_eq!(balances(&owing["sellers"][0]["summary"]), [-70, -70, 70]);
    site.skip(70 * DAY_MS).await;
    site.decide("debt_paid", Some(70)).await;
    let current = site.get("statement", &site.seller).await;
    assert_eq!(balances(&current["summary"][0]), [-70, 0, 0]);
    assert_eq!(site.statement(&path, &site.auditor).await["sellers"], owing["sellers"]);
}

#[tokio::test]
async fn the_tax_report_counts_each_entry_of_each_seller_once() {
    let site = before_upgrade().await;
    let fake = &site.edge.fake;
    let owed = |tax: i64| json!({"outside_tax": tax, "tax_owed": -tax});
    let row = json!({"kind": "site_sale", "jurisdiction": "KR", "rate_ppm": 100_000, "taxable": 10, "tax": 1});
    let entry = json!({"order": 0, "lots": [], "currency": "KRW", "at_ms": JANUARY_MS, "postings": owed(1),
        "tax": [row]});
    for number in 0..=120 {
        let seller = format!("m-{number}");
        let entries = if number == 0 { 2_500 } else { 1 };
        for sequence in 1..=entries {
            fake.put_record("ledger_entry", &seller, &format!("{sequence:016}"), &entry);
        }
        fake.put_record("ledger_balance", &seller, "KRW", &owed(entries));
    }
    site.edge.migrate().await;
    let report = site.statement("admin/tax-report?period=2020", &site.auditor).await;
    let pages = report["items"].as_array().unwrap();
    assert!(pages.len() > 1);
    assert_eq!(
        pages.iter().filter_map(|sums| sums["tax_owed"].as_i64()).sum::<i64>(),
        2_620
    );
    let rows = site.csv("admin/tax-report.csv?period=2020", &site.auditor).await;
    assert_eq!([&rows[0]["net"], &rows[1]["tax"]], ["26200", "2620"]);
}
