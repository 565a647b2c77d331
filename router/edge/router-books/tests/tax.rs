//! Invoices and reports, with 10% of tax on prices and on the commission, and none on shipping.

use crate::site::{Books, DAY_MS, non_zero};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use jiff::{Timestamp, tz::Offset};
use reqwest::Method;
use router_testkit::staff::audit_log;
use serde_json::{Value, json};

pub(crate) async fn set_identity(site: &Books, operator: Option<&str>) {
    let operator = operator.map(|name| json!({"legal_name": name, "country": "KR", "address": "Seoul"}));
    let sellers = json!({"require": {"when": "never"}, "disclose": {"when": "never"}, "grace_days": 0,
        "needs_verification": true, "trader_fields": [], "private_fields": [], "retention_days": 400});
    let body = json!({"operator": operator, "sellers": sellers});
    site.ok(Method::PUT, "admin/site/identity", &site.operator, body).await;
}

pub(crate) async fn name_seller(site: &Books, name: &str) {
    let details = json!({"legal_name": name, "country": "FR", "address": "Paris", "vat_number": "FR40303265045"});
    let body = json!({"kind": "trader", "details": details, "birth_date": "1990-01-01"});
    let status = site.ok(Method::PUT, "me/seller-identity", &site.seller, body).await;
    let decision = json!({"revision": status["latest"]["revision"], "verified": true});
    let path = format!("admin/seller-identities/{}", site.seller.id);
    site.ok(Method::PUT, &path, &site.operator, decision).await;
}

async fn set_tax(site: &Books, reverse_charge: &[&str], reportable_from: u64) {
    let revenue = json!([{"currency": "KRW", "amount": reportable_from}]);
    let body = json!({"enabled": true, "inclusive": false, "liability": "site", "source": "table",
        "rates": [{"country": "KR", "rate_ppm": 100_000, "taxes_shipping": false}],
        "commission_rate_ppm": 100_000, "reverse_charge_countries": reverse_charge, "utc_offset_minutes": 540,
        "seller_report": {"when": "threshold", "sales": 30, "revenue": revenue}});
    site.ok(Method::PUT, "admin/site/tax", &site.operator, body).await;
    site.skip(60_000).await;
}

/// A site on the last day of next year's March, and that year.
async fn end_of_march() -> (Books, i32) {
    let site = Books::direct().await;
    let now = Timestamp::from_millisecond(site.now_ms().cast_signed()).unwrap();
    let year = i32::from(Offset::UTC.to_datetime(now).year()) + 1;
    let march = site.get(&format!("statement?month={year}-03"), &site.seller).await;
    site.skip(march["period"]["to_ms"].as_u64().unwrap() - DAY_MS - site.now_ms())
        .await;
    set_identity(&site, Some("Market")).await;
    name_seller(&site, "Kiln").await;
    set_tax(&site, &[], 3_890).await;
    (site, year)
}

async fn sell(site: &Books, lot: &str) {
    site.sell(lot).await;
    site.pay_directly(lot).await;
}

async fn invoices(site: &Books) -> Value {
    site.get("invoices", &site.seller).await["items"].take()
}

fn line(kind: &str, jurisdiction: &str, [rate_ppm, net, tax]: [i64; 3]) -> Value {
    json!({"kind": kind, "jurisdiction": jurisdiction, "rate_ppm": rate_ppm, "net": net, "tax": tax})
}

#[tokio::test]
async fn an_issued_invoice_never_changes_and_the_next_one_credits_a_refund() {
    let (site, year) = end_of_march().await;
    sell(&site, "jar").await;
    assert_eq!(invoices(&site).await, json!([]));
    site.skip(DAY_MS).await;
    let march = invoices(&site).await[0].take();
    assert_eq!(march["lines"], json!([line("commission", "", [100_000, 100, 10])]));
    assert_eq!(march["issued_on"], format!("{year}-04-01"));
    assert_eq!(march["total"], 110);
    assert_eq!(
        [&march["issuer"]["legal_name"], &march["customer"]["legal_name"]],
        ["Market", "Kiln"]
    );

    site.act("jar", &site.seller, json!({"action": "cancel"})).await;
    set_identity(&site, Some("Market Ltd")).await;
    name_seller(&site, "Kiln SARL").await;
    set_tax(&site, &["FR"], 1).await;
    sell(&site, "cup").await;
    site.deliver("cup").await;
    site.skip(31 * DAY_MS).await;
    let both = invoices(&site).await;
    assert_eq!(both[1], march);
    assert_eq!(
        both[0]["number"],
        march["number"].as_str().unwrap().replace("-0001", "-0002")
    );
    let lines = [
        line("reverse_charge", "", [0, 100, 0]),
        line("commission", "", [100_000, -100, -10]),
    ];
    assert_eq!(both[0]["lines"], json!(lines));

    for (period, names) in [("-03", vec!["Kiln"]), ("-Q2", vec!["Kiln SARL"; 2])] {
        let rows = site
            .csv(&format!("admin/invoices.csv?period={year}{period}"), &site.operator)
            .await;
        assert_eq!(Vec::from_iter(rows.iter().map(|row| row["legal_name"].clone())), names);
    }
    let foreign = format!("invoices?seller={}", site.seller.id);
    for (who, status) in [(&site.buyer, 403), (&site.auditor, 403), (&site.operator, 200)] {
        assert_eq!(site.status_of(&foreign, who).await, status);
    }
}

#[tokio::test]
async fn an_invoice_waits_for_the_operators_details() {
    let (site, year) = end_of_march().await;
    set_identity(&site, None).await;
    sell(&site, "jar").await;
    site.skip(DAY_MS).await;
    assert_eq!(invoices(&site).await, json!([]));
    set_identity(&site, Some("Market")).await;
    site.skip(2 * DAY_MS).await;
    assert_eq!(invoices(&site).await[0]["month"], format!("{year}-03"));
}

#[tokio::test]
async fn the_reports_agree_with_the_ledger_and_count_a_refund_in_its_own_quarter() {
    let (site, year) = end_of_march().await;
    sell(&site, "jar").await;
    sell(&site, "cup").await;
    site.sell("unpaid").await;
    site.skip(DAY_MS).await;
    site.act("jar", &site.seller, json!({"action": "cancel"})).await;

    for (quarter, month, lots) in [(1, 3, 2), (2, 4, -1)] {
        let path = format!("admin/tax-report?period={year}-Q{quarter}");
        let lines = [
            line("site_sale", "KR", [0, 3_000 * lots, 0]),
            line("site_sale", "KR", [100_000, 1_000 * lots, 100 * lots]),
            line("commission", "", [100_000, 100 * lots, 10 * lots]),
        ];
        let sums = json!([{"currency": "KRW", "lines": lines, "tax_owed": 110 * lots}]);
        assert_eq!(site.statement(&path, &site.auditor).await["items"], sums);
        let path = format!("statement?month={year}-0{month}&utc_offset_minutes=540");
        assert_eq!(
            site.statement(&path, &site.seller).await["summary"][0]["tax_owed"],
            110 * lots
        );
    }
    let rows = site
        .csv(&format!("admin/tax-report.csv?period={year}"), &site.auditor)
        .await;
    assert_eq!(
        [&rows[1]["rate_percent"], &rows[3]["kind"], &rows[3]["tax"]],
        ["10", "tax_owed", "110"]
    );
    assert_eq!(
        site.status_of("admin/tax-report?period=2026-Q5", &site.auditor).await,
        422
    );

    let path = format!("seller-report?year={year}");
    let own = site.get(&path, &site.seller).await;
    let first = json!({"currency": "KRW", "quarter": 1, "sales": 2, "gross": 8_200, "fees": 200, "taxes": 220,
        "consideration": 7_780});
    assert_eq!(non_zero(&own["quarters"][0]), first);
    assert_eq!(own["quarters"][1]["consideration"], -3_890);
    assert_eq!(own["reportable"], true);
    assert_eq!(
        site.statement(&format!("admin/{path}"), &site.operator).await["items"],
        json!([own])
    );
    set_tax(&site, &[], 3_891).await;
    assert_eq!(site.get(&path, &site.seller).await["reportable"], false);
}

#[tokio::test]
async fn an_erased_seller_is_named_in_reports_until_the_retention_ends() {
    let (site, year) = end_of_march().await;
    sell(&site, "jar").await;
    site.deliver("jar").await;
    site.decide("commission_paid", Some(210)).await;
    site.skip(100 * DAY_MS).await;
    site.ok(Method::DELETE, "me", &site.seller, json!({})).await;
    for name in ["Kiln", ""] {
        let rows = site
            .csv(&format!("admin/seller-report.csv?year={year}"), &site.operator)
            .await;
        assert_eq!([&rows[0]["legal_name"], &rows[0]["consideration"]], [name, "3890"]);
        let rows = site
            .csv(&format!("admin/invoices.csv?period={year}"), &site.operator)
            .await;
        assert_eq!([&rows[0]["legal_name"], &rows[0]["net"]], [name, "100"]);
        let log = audit_log(&site.edge, "kind=action").await;
        assert!(
            log.contains(&format!("olga: Exported seller-report-{year}.csv")),
            "{log:?}"
        );
        site.skip(401 * DAY_MS).await;
    }
}

#[tokio::test]
async fn a_cursor_continues_only_the_callers_own_ledger() {
    let (site, year) = end_of_march().await;
    sell(&site, "jar").await;
    let report = site
        .get(&format!("admin/tax-report?period={year}"), &site.auditor)
        .await;
    let path = |sales: u64| {
        let proceeds = json!([{"sales": sales, "gross": 0, "refunds": 0, "fees": 0, "taxes": 0}]);
        let figures = json!({"proceeds": proceeds, "tax": {"rows": [], "owed": 0}});
        let progress = json!({"is_done": false, "currencies": {"KRW": figures}});
        let cursor = json!([
            format!("{year} {}", report["to_ms"]),
            [null, [site.seller.id, progress]]
        ]);
        format!(
            "seller-report?year={year}&cursor={}",
            URL_SAFE_NO_PAD.encode(cursor.to_string())
        )
    };
    assert_eq!(
        site.get(&path(2_000), &site.seller).await["quarters"][0]["sales"],
        2_001
    );
    assert_eq!(site.get(&path(2_000), &site.buyer).await["quarters"], json!([]));
    assert_eq!(site.status_of(&path(u64::MAX), &site.seller).await, 400);
}
