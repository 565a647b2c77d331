//! The comparison of the orders with the processor.

use super::site::{CardSite, MINUTE_MS, clean_report};
use auction::Rights;
use fake_stripe::{Card, DisputeStatus};
use reqwest::Method;
use serde_json::{Value, json};

/// The kind and the order number of each finding, sorted.
fn summary(findings: &Value) -> Vec<String> {
    let text = |value: &Value| value.as_str().unwrap_or("-").to_owned();
    let findings = findings.as_array().unwrap().iter();
    let mut lines = Vec::from_iter(findings.map(|finding| text(&finding["kind"]) + " " + &text(&finding["order"])));
    lines.sort();
    lines
}

impl CardSite {
    async fn number(&self, lot: &str) -> String {
        self.order(lot).await["number"].as_str().unwrap().into()
    }

    /// Changes the stored order of a lot, as a bug or a restore would.
    fn corrupt_order(&self, lot: &str, change: impl FnOnce(&mut Value)) {
        let mut orders = self.stored("order").into_iter();
        let mut order = orders.find(|order| order["lines"][0]["auction"] == lot).unwrap();
        change(&mut order);
        let name = format!("{:016}", order["id"].as_u64().unwrap());
        self.edge.fake.put_record("order", &self.seller.id, &name, &order);
    }
}

#[tokio::test]
async fn each_planted_difference_is_reported_once() {
    let site = CardSite::established().await;
    let (ann, lots) = (site.buyer("ann", Card::Success).await, ["a", "b", "c", "d", "e", "f"]);
    let mut numbers = Vec::new();
    for lot in lots {
        site.sell(lot, &ann).await;
        numbers.push(site.number(lot).await);
    }
    site.ship_and_confirm("b", &ann).await;
    site.settle().await;
    assert_eq!(site.reconcile(0).await, clean_report(6, 1));

    let charges = site.charges();
    let refund = format!("payment_intent={}&amount=700", charges[0].payment_intent);
    site.call_stripe(Method::POST, "refunds", &refund).await;
    let reversals = format!("transfers/{}/reversals", charges[1].transfers[0].movement.id);
    site.call_stripe(Method::POST, &reversals, "amount=100").await;
    site.stripe
        .set_dispute(&charges[2].payment_intent, DisputeStatus::NeedsResponse)
        .unwrap();
    site.corrupt_order("d", |order| order["payments"][0]["amount"] = json!(3_999));
    site.corrupt_order("e", |order| order["payments"][0]["reference"] = json!("pi_missing"));
    let mut balances = site.stored("ledger_balance").remove(0);
    balances["escrow"] = json!(1);
    site.edge
        .fake
        .put_record("ledger_balance", &site.seller.id, "KRW", &balances);

    let report = site.reconcile_now(0).await;
    let expected = [
        format!("amount {}", numbers[3]),
        format!("chargeback {}", numbers[2]),
        "ledger -".into(),
        format!("missing_charge {}", numbers[4]),
        format!("payout {}", numbers[1]),
        format!("refund {}", numbers[0]),
        format!("unrecorded_charge {}", numbers[4]),
    ];
    assert_eq!(summary(&report["differences"]), expected, "{report:#}");
    for finding in report["differences"].as_array().unwrap() {
        let subject = finding["order"].as_str().unwrap_or(&site.seller.id);
        assert!(finding["explanation"].as_str().unwrap().contains(subject), "{finding}");
    }
    let later = site.reconcile(4_000_000_000_000).await;
    assert_eq!(summary(&later["differences"]), ["ledger -"], "a ledger has no period");
}

#[tokio::test]
async fn an_unfinished_payout_is_in_flight_and_no_difference() {
    let (site, ann) = CardSite::with_paid_jar().await;
    site.set_outage(true);
    site.edge.fake.lead_records(false);
    site.ship_and_confirm("jar", &ann).await;
    let (auditor, path) = (
        site.edge.staff("olga", Rights::AUDITOR),
        "admin/payments/reconciliation",
    );
    assert_eq!(site.send(Method::GET, path, &auditor, json!({})).await.0, 503);
    assert_eq!(
        site.send(Method::GET, &format!("{path}?cursor=x"), &auditor, json!({}))
            .await
            .0,
        400
    );

    site.set_outage(false);
    let report = site.reconcile_now(0).await;
    assert_eq!(report["differences"], json!([]));
    assert_eq!(
        summary(&report["in_flight"]),
        [format!("payout {}", site.number("jar").await)]
    );
    site.edge.fake.lead_records(true);
    site.skip(MINUTE_MS).await;
    assert_eq!(site.reconcile(0).await, clean_report(1, 1));
}

#[tokio::test]
async fn every_charge_and_seller_is_compared_once_across_pages() {
    let mut site = CardSite::established().await;
    let ann = site.buyer("ann", Card::Success).await;
    for lot in 0..22 {
        site.sell(&format!("lot{lot}"), &ann).await;
    }
    site.seller = site
        .edge
        .staff(&site.edge.member("sam").id, marketplace::account::DEFAULT_RIGHTS);
    site.onboard_seller().await;
    // More unsold auctions than one step reads, all before the second seller's sale.
    for lot in 0..140 {
        site.edge.live(&site.seller, &format!("unsold{lot}")).await;
    }
    site.sell("vase", &ann).await;
    assert_eq!(site.reconcile(0).await, clean_report(23, 2));
}
