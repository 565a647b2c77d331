//! Statements of sellers and of the site, against the records of the stand-in for Stripe.

use crate::site::{Books, DAY_MS, non_zero};
use fake_stripe::{Action, DisputeStatus, FakeStripe, Faults};
use router_testkit::staff::audit_log;
use serde_json::{Value, json};
use std::io::{self, Cursor};

/// Selects the current month in a time zone in which it does not end during the test. The stand-in has the real time.
async fn current_month(site: &Books) -> String {
    let end_ms = site.get("statement", &site.seller).await["period"]["to_ms"].as_u64();
    let offset = if end_ms.unwrap() < site.now_ms() + 3_600_000 {
        -120
    } else {
        0
    };
    format!("utc_offset_minutes={offset}")
}

/// `jar` is paid out and partly refunded, `cup` is partly charged back, and the operator pays 1,500 to their bank.
async fn busy_month() -> (Books, FakeStripe, String) {
    let (site, stripe) = Books::with_cards().await;
    let month = current_month(&site).await;
    site.decide("end_delay", None).await;
    for lot in ["jar", "cup"] {
        site.sell(lot).await;
    }
    site.deliver("jar").await;
    let part = json!({"action": "refund_part", "amount": 200});
    site.act("jar", &site.seller, part).await;
    let payment_intent = stripe.books().charges[1].payment_intent.clone();
    let chargeback = Action::Chargeback {
        payment_intent: payment_intent.clone(),
        amount: 500,
    };
    stripe.perform(chargeback).unwrap();
    stripe.set_dispute(&payment_intent, DisputeStatus::Lost).unwrap();
    let krw = || String::from("krw");
    let (top_up, payout) = (50_000, 1_500);
    stripe
        .perform(Action::TopUp {
            currency: krw(),
            amount: top_up,
        })
        .unwrap();
    stripe
        .perform(Action::BankPayout {
            currency: krw(),
            amount: payout,
        })
        .unwrap();
    site.deliver_webhooks(&stripe).await;
    site.decide("adjust", Some(-70)).await;
    // The fee of a charge is read later.
    site.skip(10 * 60_000).await;
    (site, stripe, month)
}

#[tokio::test]
async fn a_sellers_statement_adds_up_has_stripes_ids_and_hides_the_operators_accounts() {
    let (site, stripe, month) = busy_month().await;
    let statement = site.statement(&format!("statement?{month}"), &site.seller).await;
    let (summary, items) = (&statement["summary"][0], statement["items"].as_array().unwrap());
    let [pending, held, available, owed, _] = site.balance().await.map(u64::cast_signed);
    assert_eq!(summary["closing_balance"], pending + held + available - owed);
    assert_eq!([&summary["opening_balance"], &summary["owed"]], [0, owed]);
    let totals = summary["totals"].as_object().unwrap();
    for (name, total) in totals {
        let sum: i64 = items.iter().map(|item| item["amounts"][name].as_i64().unwrap()).sum();
        assert_eq!(*total, sum, "{name}");
    }
    let figures = [
        "sales",
        "shipping",
        "unpaid",
        "adjustments",
        "payouts",
        "direct_payments",
    ]
    .map(|name| &totals[name]);
    assert_eq!(figures, [2_000, 6_000, 0, -70, -3_720, 0]);
    assert_eq!(
        totals["refunds"].as_i64().unwrap() + totals["chargebacks"].as_i64().unwrap(),
        -700
    );

    let charge = &stripe.books().charges[0];
    let payout = items.iter().find(|item| item["kind"] == "paid_out").unwrap();
    let ids = [&charge.payment_intent, &charge.transfers[0].movement.id];
    assert_eq!(payout["references"], json!(ids));
    assert_eq!(
        payout["orders"][0]["number"],
        site.get("orders/jar", &site.seller).await["number"]
    );
    assert!(!statement.to_string().contains("provider"), "{statement}");

    let rows = site.csv(&format!("statement.csv?{month}"), &site.seller).await;
    assert_eq!(rows.len(), items.len() + 2);
    let closing = rows.last().unwrap();
    assert_eq!([&closing["type"], &closing["payouts"]], ["closing_balance", "-3720"]);
    assert_eq!(closing["balance"], summary["closing_balance"].to_string());
    assert_eq!(closing.get("provider_fees"), None);
    assert!(rows.iter().any(|row| row["reason"] == "'=Ticket 7"), "{rows:?}");

    let file = site
        .edge
        .download(&format!("statement.xlsx?{month}"), &site.seller)
        .await;
    let mut workbook = zip::ZipArchive::new(Cursor::new(file)).unwrap();
    let sheet = io::read_to_string(workbook.by_name("xl/worksheets/sheet1.xml").unwrap()).unwrap();
    assert!(
        sheet.contains("<v>-3720</v>") && sheet.contains(ids[1].as_str()),
        "{sheet}"
    );
}

#[tokio::test]
async fn the_sites_statement_closes_against_stripes_balance() {
    let (site, stripe, month) = busy_month().await;
    let path = format!("admin/statement?{month}");
    let (statement, balance) = (
        site.statement(&path, &site.auditor).await,
        stripe.books().balance["krw"],
    );
    let summary = &statement["summary"][0];
    let sales = balance - 48_500;
    let expected = json!({"sales": sales, "bank_payouts": -1_500, "other": 50_000, "closing_balance": balance});
    assert_eq!(non_zero(&summary["processor"]), expected);
    let provider = &summary["sellers"]["provider_balance"];
    assert!(
        provider["closing"] == sales && provider["fees"].as_i64().unwrap() > 0,
        "{provider}"
    );
    // What is left at Stripe from sales belongs either to the sellers or to the operator.
    let owners = [&summary["revenue"], &summary["sellers"]["closing_balance"]].map(|sum| sum.as_i64().unwrap());
    assert_eq!(owners.iter().sum::<i64>(), sales);
    assert_eq!(statement["sellers"][0]["summary"], summary["sellers"]);
    assert_eq!(statement["sellers"][0]["name"], "sue");
    let activity = statement["activity"].as_array().unwrap().iter();
    let activity: Value = activity
        .map(|one| json!([one["is_bank_payout"], one["amount"]]))
        .collect();
    assert_eq!(activity, json!([[true, -1_500], [false, 50_000]]));

    let rows = site.csv(&format!("admin/statement.csv?{month}"), &site.auditor).await;
    assert_eq!(rows.len(), 1 + stripe.books().transactions.len() + 8);
    assert_eq!(rows[rows.len() - 2]["amount"], balance.to_string());
    let own = format!("statement.csv?{month}&seller={}", site.seller.id);
    assert_eq!(
        site.csv(&own, &site.auditor).await.last().unwrap()["provider_balance"],
        sales.to_string()
    );
    let log = audit_log(&site.edge, "kind=action").await;
    assert_eq!(
        log.iter()
            .filter(|entry| entry.starts_with("audrey: Exported "))
            .count(),
        2,
        "{log:?}"
    );

    // An earlier month undoes all of it.
    let earlier = site.statement("admin/statement?month=2020-01", &site.auditor).await;
    assert_eq!(non_zero(&earlier["summary"][0]["processor"]), json!({}));
    assert_eq!([&earlier["sellers"], &earlier["activity"]], [&json!([]); 2]);

    // Its webhook is not delivered, so the ledger lacks it.
    let (payment_intent, amount) = (stripe.books().charges[0].payment_intent.clone(), 300);
    stripe
        .perform(Action::DashboardRefund { payment_intent, amount })
        .unwrap();
    let statement = site.statement(&path, &site.auditor).await;
    assert_eq!(statement["summary"][0]["processor"]["difference"], -300);

    stripe.set_faults(Faults {
        outage: true,
        ..Faults::default()
    });
    assert_eq!(site.status_of(&path, &site.auditor).await, 503);
}

#[tokio::test]
async fn each_month_opens_where_the_last_one_closed_in_the_callers_time_zone() {
    let site = Books::direct().await;
    let end_ms = site.get("statement", &site.seller).await["period"]["to_ms"]
        .as_u64()
        .unwrap();
    site.skip(end_ms + 40 * DAY_MS - site.now_ms()).await;
    let period = site.get("statement", &site.seller).await["period"].clone();
    site.sell("jar").await;
    site.pay_directly("jar").await;
    site.sell("cup").await;
    // It expires unpaid, which takes it out of the sales again.
    site.skip(3 * DAY_MS).await;
    // An hour before the month ends in UTC, when it has ended in Seoul.
    site.skip(period["to_ms"].as_u64().unwrap() - 3_600_000 - site.now_ms())
        .await;
    site.decide("commission_paid", Some(60)).await;

    let read = async |query: &str| {
        let statement = site.statement(&format!("statement?{query}"), &site.seller).await;
        let summary = &statement["summary"][0];
        json!([
            summary["opening_balance"],
            non_zero(&summary["totals"]),
            summary["closing_balance"]
        ])
    };
    let month = format!("month={}", period["month"].as_str().unwrap());
    let mut totals = json!({"sales": 1_000, "shipping": 3_000, "commission": -100, "direct_payments": -4_000});
    assert_eq!(
        read(&format!("{month}&utc_offset_minutes=540")).await,
        json!([0, totals, -100])
    );
    assert_eq!(
        read("utc_offset_minutes=540").await,
        json!([-100, {"repayments": 60}, -40])
    );
    totals["repayments"] = json!(60);
    assert_eq!(read(&month).await, json!([0, totals, -40]));

    let whole = site.statement(&format!("admin/statement?{month}"), &site.auditor).await;
    assert_eq!(whole["summary"][0]["revenue"], 100);
    assert_eq!(whole["summary"][0].get("processor"), None);
    let foreign = format!("statement.xlsx?seller={}", site.seller.id);
    assert_eq!(site.status_of(&foreign, &site.buyer).await, 403);
    for (path, status) in [
        ("statement?month=2026-13", 422),
        ("statement?cursor=x", 400),
        ("statement?seller=x", 404),
    ] {
        assert_eq!(site.status_of(path, &site.auditor).await, status, "{path}");
    }
}
