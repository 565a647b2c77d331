//! The staff's sales report, search of all orders, and export.

use auction::Rights;
use reqwest::Method;
use router_core::util::time::wall_ms;
use router_testkit::{
    harness::TestUser,
    shop::{STREET, Shop},
    staff::audit_log,
};
use serde_json::{Value, json};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// The auctions on all pages of a search.
pub(super) async fn search(shop: &Shop, who: &TestUser, query: &str) -> Vec<String> {
    let (mut lots, mut cursor) = (Vec::new(), String::new());
    loop {
        let page = shop.get(&format!("admin/orders?{query}&cursor={cursor}"), who).await;
        let items = page["items"].as_array().unwrap().iter();
        lots.extend(items.map(|order| order["auction"].as_str().unwrap().to_owned()));
        match page["next"].as_str() {
            Some(next) => cursor = next.into(),
            None => return lots,
        }
    }
}

#[tokio::test]
async fn the_report_counts_payments_and_refunds_on_their_own_days() {
    let shop = Shop::new().await;
    let (ann, auditor) = (&shop.edge.member("ann"), &shop.staff(Rights::AUDITOR));
    let from_ms = wall_ms() - 2 * HOUR_MS;
    for lot in ["jar", "cup"] {
        shop.sell(lot, ann).await;
        shop.pay(lot, ann).await;
    }
    shop.edge.fake.skip_wall_time(DAY_MS);
    shop.act("cup", &shop.seller, "cancel", "refund_due").await;
    shop.sell("unpaid", ann).await;

    let report = shop
        .get(&format!("admin/sales?from_ms={from_ms}&days=3"), auditor)
        .await;
    let won = &report["currencies"][0];
    let totals = |paid: u64, refunds: u64| json!({"paid": paid, "refunds": refunds, "commission": 0});
    let days = won["days"].as_array().unwrap().iter();
    let days: Vec<Value> = days.map(|day| day["totals"].clone()).collect();
    assert_eq!(days, [totals(8_000, 0), totals(0, 4_000), totals(0, 0)]);
    assert_eq!(won["totals"], totals(8_000, 4_000));
    let balances = json!({"unpaid": 1_000, "escrow": 0, "refunds_owed": 4_000, "commission_owed": 0, "debt": 0});
    assert_eq!(won["balances"], balances);
    assert_eq!(won["top_sellers"][0]["seller"]["id"], shop.seller.id.as_str());

    let path = format!("admin/sales?from_ms={}&days=1", from_ms + DAY_MS);
    assert_eq!(
        shop.get(&path, auditor).await["currencies"][0]["totals"],
        totals(0, 4_000)
    );
    let (status, _) = shop.send(Method::GET, "admin/sales?days=367", auditor, json!({})).await;
    assert_eq!(status, 422);
}

#[tokio::test]
async fn the_report_covers_every_page_of_every_shard_and_keeps_currencies_apart() {
    let shop = Shop::new().await;
    let fake = &shop.edge.fake;
    for number in 1..=300_i64 {
        let seller = format!("m-{number}");
        for (currency, paid) in [("KRW", number), ("USD", 1)] {
            let balances = json!({"commission": 2, "commission_owed": -2});
            fake.put_record("ledger_balance", &seller, currency, &balances);
            let hour = json!({"paid": paid, "refunds": 0, "commission": 2});
            fake.put_record("ledger_hour", &seller, &format!("{currency}.{DAY_MS:016}"), &hour);
        }
    }
    // The report reads an index of the ledgers.
    shop.edge.migrate().await;
    let path = format!("admin/sales?from_ms={DAY_MS}&days=1");
    let report = shop.get(&path, &shop.staff(Rights::OPERATOR)).await;
    let (won, dollars) = (&report["currencies"][0], &report["currencies"][1]);
    assert_eq!(won["totals"], json!({"paid": 45_150, "refunds": 0, "commission": 600}));
    assert_eq!(dollars["totals"]["paid"], 300);
    assert_eq!(won["sellers"], 300);
    assert_eq!(won["balances"]["commission_owed"], 600);
    let top = won["top_sellers"].as_array().unwrap().iter();
    let top: Vec<u64> = top.map(|seller| seller["totals"]["paid"].as_u64().unwrap()).collect();
    assert_eq!(top, Vec::from_iter((281..=300).rev()));
}

/// Sells `jar` to Ann, who gets it shipped, and a day later `cup` to Bob. Returns a time between the two.
async fn sell_two(shop: &Shop) -> u64 {
    let (ann, bob) = (&shop.edge.member("ann"), &shop.edge.member("bob"));
    let minute = wall_ms() / 60_000;
    shop.sell_and_archive("jar", "=Moon 달항아리", ann, minute).await;
    shop.pay("jar", ann).await;
    shop.act("jar", &shop.seller, "ship", "shipped").await;
    shop.edge.fake.skip_wall_time(DAY_MS);
    shop.sell_and_archive("cup", "Moon cup", bob, minute + 24 * 60).await;
    minute * 60_000 + 12 * HOUR_MS
}

#[tokio::test]
async fn staff_search_orders_by_text_party_state_and_time() {
    let shop = Shop::new().await;
    let (between_ms, operator) = (sell_two(&shop).await, &shop.staff(Rights::OPERATOR));
    let number = shop.get("orders/jar", operator).await["number"].clone();
    let (number, seller) = (number.as_str().unwrap(), &shop.seller.id);
    let table: [(String, &[&str]); 13] = [
        ("q=MOON".into(), &["cup", "jar"]),
        ("q=항아리+ann".into(), &["jar"]),
        ("q=항아리+bob".into(), &[]),
        (format!("q={}", number.to_lowercase()), &["jar"]),
        (format!("q={}", number.replace('-', "")), &["jar"]),
        ("q=68891234".into(), &["jar"]),
        ("q=테헤란로".into(), &[]),
        ("state=shipped&limit=1".into(), &["jar"]),
        ("buyer=m-bob".into(), &["cup"]),
        ("buyer=m-bob&seller=m-ann".into(), &[]),
        (format!("from_ms={between_ms}"), &["cup"]),
        (format!("to_ms={between_ms}"), &["jar"]),
        (format!("seller={seller}&to_ms={between_ms}"), &["jar"]),
    ];
    for (query, expected) in table {
        assert_eq!(search(&shop, operator, &query).await, expected, "{query}");
    }
    let by_auditor = search(&shop, &shop.staff(Rights::AUDITOR), "q=68891234").await;
    assert!(by_auditor.is_empty(), "an auditor cannot guess a tracking number");
    for query in [
        "state=lost".into(),
        "seller=a.b".into(),
        format!("q={}", "a".repeat(101)),
    ] {
        let path = format!("admin/orders?{query}");
        assert_eq!(
            shop.send(Method::GET, &path, operator, json!({})).await.0,
            400,
            "{query}"
        );
    }
}

#[tokio::test]
async fn a_scan_matches_titles_as_the_public_search_does() {
    let shop = Shop::new().await;
    let (ann, operator) = (&shop.edge.member("ann"), &shop.staff(Rights::OPERATOR));
    let lots = [("lot10", "Jordan 1"), ("lot11", "Jordan 13"), ("lot12", "置物 招き猫")];
    for (minute, (lot, title)) in (1..).zip(lots) {
        shop.sell_and_archive(lot, title, ann, minute).await;
    }
    for (text, expected) in [("jordan+1", "lot10"), ("lot11", "lot11"), ("猫の置物", "lot12")] {
        assert_eq!(
            search(&shop, operator, &format!("q={text}")).await,
            [expected],
            "{text}"
        );
    }
}

#[tokio::test]
async fn a_search_continues_after_a_page_without_matches() {
    let shop = Shop::new().await;
    let (ann, operator) = (&shop.edge.member("ann"), &shop.staff(Rights::OPERATOR));
    for minute in 1..=12 {
        let title = if minute == 1 { "Vase" } else { "Bowl" };
        shop.sell_and_archive(&format!("lot{minute}"), title, ann, minute).await;
    }
    let first = shop.get("admin/orders?q=vase&limit=1", operator).await;
    assert!(first["items"] == json!([]) && first["next"].is_string(), "{first}");
    assert_eq!(search(&shop, operator, "q=vase&limit=1").await, ["lot1"]);
}

#[tokio::test]
async fn an_order_that_the_archive_dates_much_later_does_not_end_a_search() {
    let shop = Shop::new().await;
    let (amy, operator) = (&shop.edge.member("amy"), &shop.staff(Rights::OPERATOR));
    let minute = wall_ms() / 60_000;
    shop.sell_and_archive("stalled", "Vase", amy, minute + 48 * 60).await;
    let between_ms = sell_two(&shop).await;
    let query = format!("from_ms={between_ms}&limit=1");
    assert_eq!(search(&shop, operator, &query).await, ["cup"]);
}

#[tokio::test]
async fn the_export_follows_the_search_has_no_address_and_is_audited() {
    let shop = Shop::new().await;
    sell_two(&shop).await;
    let request = shop
        .edge
        .http
        .get(shop.edge.url("/api/v1/admin/orders.csv?state=shipped"));
    let response = request.bearer_auth(&shop.staff(Rights::OPERATOR).token).send().await;
    let csv = response.unwrap().text().await.unwrap();
    let rows: Vec<&str> = csv.lines().collect();
    assert_eq!(rows.len(), 2, "{csv}");
    assert!(rows[1].contains(",shipped,'=Moon 달항아리,"), "{csv}");
    assert!(rows[1].contains(",ann,KRW,1000,3000,4000,0,0,"), "{csv}");
    assert!(!csv.contains(STREET));
    assert_eq!(
        audit_log(&shop.edge, "kind=action").await,
        ["olga: Exported orders.csv"]
    );
}
