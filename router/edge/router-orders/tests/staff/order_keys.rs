//! The staff's search by order number and tracking number. A sale that is not archived is found only by its keys.

use super::orders::search;
use auction::Rights;
use reqwest::Method;
use router::ports::Records as _;
use router_testkit::{harness::TestUser, shop::Shop};
use serde_json::json;

async fn ship(shop: &Shop, lot: &str, number: &str) {
    let body = json!({"action": "ship", "carrier": "Post", "tracking_number": number});
    shop.ok(Method::POST, &format!("orders/{lot}/actions"), &shop.seller, body)
        .await;
    shop.edge.fake.finish_jobs().await;
}

async fn sell_and_ship(shop: &Shop, lot: &str, buyer: &TestUser, number: &str) {
    shop.sell(lot, buyer).await;
    shop.pay(lot, buyer).await;
    ship(shop, lot, number).await;
}

/// The auctions on the first page.
async fn find(shop: &Shop, text: &str) -> Vec<String> {
    let page = shop
        .get(&format!("admin/orders?q={text}"), &shop.staff(Rights::OPERATOR))
        .await;
    let items = page["items"].as_array().unwrap().iter();
    items
        .map(|order| order["auction"].as_str().unwrap().to_owned())
        .collect()
}

async fn await_backfill(shop: &Shop) {
    let fake = &shop.edge.fake;
    fake.wait_until_migrations_started().await;
    fake.finish_jobs().await;
}

/// Leaves the data of release 0.4.0, which has no index.
async fn remove_index(shop: &Shop) {
    await_backfill(shop).await;
    shop.edge
        .fake
        .remove_records(&["order_key", "ledger_key", "order_key_backfill"]);
}

fn key_count(shop: &Shop) -> usize {
    shop.edge.fake.led_records("order_key").len()
}

#[tokio::test]
async fn a_number_finds_the_oldest_order_with_as_many_reads_among_more_orders() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    sell_and_ship(&shop, "jar", ann, "EB-1234").await;
    let order = shop.get("orders/jar", ann).await;
    let count_reads = async || {
        let before = shop.edge.fake.record_reads();
        for text in ["eb1234", order["number"].as_str().unwrap()] {
            assert_eq!(find(&shop, text).await, ["jar"], "{text}");
        }
        shop.edge.fake.record_reads() - before
    };
    let alone = count_reads().await;
    for number in 0..10 {
        sell_and_ship(&shop, &format!("lot{number}"), ann, &format!("EB-{number}")).await;
    }
    assert!(count_reads().await <= alone);
    let guess = shop.get("admin/orders?q=eb1234", &shop.staff(Rights::AUDITOR)).await;
    assert!(guess["items"] == json!([]) && guess["next"].is_null(), "{guess}");
}

#[tokio::test]
async fn exact_matches_come_first_and_once_and_obey_the_filters() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    for (minute, lot, number) in [
        (1, "a", "778899"),
        (2, "b", "778899"),
        (3, "c", "778899"),
        (4, "d", "7788990"),
    ] {
        sell_and_ship(&shop, lot, ann, number).await;
        shop.archive_sale(lot, "Vase", ann, minute).await;
    }
    let operator = &shop.staff(Rights::OPERATOR);
    assert_eq!(search(&shop, operator, "q=778899&limit=2").await, ["c", "b", "a", "d"]);
    assert!(search(&shop, operator, "q=778899&state=paid").await.is_empty());
}

#[tokio::test]
async fn a_tracking_key_ends_with_a_change_an_erasure_and_the_retention_period() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    sell_and_ship(&shop, "jar", ann, "1111").await;
    sell_and_ship(&shop, "cup", &shop.edge.member("bob"), "2222").await;
    ship(&shop, "jar", "3333").await;
    assert_eq!(find(&shop, "3333").await, ["jar"]);
    assert_eq!(key_count(&shop), 4);

    shop.act("jar", ann, "confirm_delivery", "delivered").await;
    shop.ok(Method::DELETE, "me", ann, json!({})).await;
    shop.edge.fake.finish_jobs().await;
    assert_eq!(key_count(&shop), 3);

    shop.skip(181 * 86_400_000).await;
    assert_eq!(key_count(&shop), 2, "only the order numbers stay");
}

#[tokio::test]
async fn older_orders_get_keys_after_the_upgrade_and_after_a_restore_to_before_it() {
    let shop = Shop::new().await;
    let fake = &shop.edge.fake;
    sell_and_ship(&shop, "jar", &shop.edge.member("ann"), "1111").await;
    // More than one page of the backfill.
    for number in 0..33 {
        shop.sell(&format!("lot{number}"), &shop.edge.member(&format!("fan{number}")))
            .await;
    }
    remove_index(&shop).await;
    let backup = fake.back_up();

    shop.edge.migrate().await;
    assert_eq!(key_count(&shop), 35);
    assert_eq!(find(&shop, "1111").await, ["jar"]);

    ship(&shop, "jar", "2222").await;
    fake.rewind(&backup);
    fake.finish_jobs().await;
    assert_eq!(find(&shop, "1111").await, ["jar"]);
    assert_eq!(key_count(&shop), 35);
}

#[tokio::test]
async fn an_exact_search_ignores_spaces_obeys_the_parties_and_skips_partial_matches() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    await_backfill(&shop).await;
    sell_and_ship(&shop, "jar", ann, "6889 1234").await;
    shop.archive_sale("jar", "Vase", ann, 1).await;
    for text in ["68891234", "68891234&buyer=m-ann", "6889-1234&exact=true", "6889"] {
        assert_eq!(find(&shop, text).await, ["jar"], "{text}");
    }
    for text in ["68891234&buyer=m-bob", "68891234&seller=m-ann", "6889&exact=true"] {
        assert!(find(&shop, text).await.is_empty(), "{text}");
    }
}

#[tokio::test]
async fn an_exact_search_scans_until_the_index_is_complete() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    sell_and_ship(&shop, "jar", ann, "1111").await;
    shop.archive_sale("jar", "Vase", ann, 1).await;
    remove_index(&shop).await;
    assert_eq!(find(&shop, "1111&exact=true").await, ["jar"]);
}

#[tokio::test]
async fn the_sales_report_stays_the_same_with_the_index_and_skips_settled_ledgers() {
    let shop = Shop::new().await;
    let fake = &shop.edge.fake;
    let ann = &shop.edge.member("ann");
    sell_and_ship(&shop, "jar", ann, "1111").await;
    remove_index(&shop).await;
    let settled = json!({"sales": -5, "seller_cash": 5});
    let hour = json!({"paid": 5, "refunds": 0, "commission": 0});
    for number in 0..600 {
        let seller = format!("m-{number}");
        fake.put_record("ledger_balance", &seller, "USD", &settled);
        fake.put_record("ledger_hour", &seller, "USD.0000000003600000", &hour);
    }
    fake.put_record("ledger_balance", "m-debtor", "KRW", &json!({"debt": -7, "fees": 7}));
    let auditor = &shop.staff(Rights::AUDITOR);
    let read = async |query: &str| shop.get(&format!("admin/sales?{query}"), auditor).await["currencies"].clone();
    let old = read("from_ms=1&days=9").await;
    assert_eq!(old[1]["sellers"], 600);

    shop.edge.migrate().await;
    assert_eq!(read("from_ms=1&days=9").await, old);
    let before = fake.traffic.rows_read();
    let recent = read("days=2").await;
    assert!(fake.traffic.rows_read() - before < 300);
    assert_eq!(recent[0]["totals"]["paid"], 4_000);
    assert_eq!(recent[1]["sellers"], 0);

    shop.skip(30 * 86_400_000).await;
    shop.sell("cup", ann).await;
    assert_eq!(read("days=2").await[0]["balances"]["unpaid"], 1_000);
    shop.pay("cup", ann).await;
    assert_eq!(read("days=2").await[0]["totals"]["paid"], 4_000);
}

#[tokio::test]
async fn a_search_by_title_skips_other_orders_and_works_while_the_index_is_built() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    for minute in 1..=14 {
        let lot = format!("lot{minute}");
        shop.sell(&lot, ann).await;
        // Only the archive tells the lots apart, so a scan of the orders would return them all.
        let title = if minute <= 2 { "A teapot" } else { "Zither" };
        shop.archive_sale(&lot, title, ann, minute).await;
    }
    let operator = &shop.staff(Rights::OPERATOR);
    let text = "teap&by_title=true&limit=1";
    assert_eq!(search(&shop, operator, &format!("q={text}")).await, ["lot2", "lot1"]);
    shop.archive.enable_index().await.unwrap();
    shop.archive.update_index().await.unwrap();
    assert_eq!(find(&shop, text).await, ["lot2"]);
    assert_eq!(find(&shop, "teapots&by_title=true").await, ["lot2", "lot1"]);
    assert_eq!(search(&shop, operator, &format!("q={text}")).await, ["lot2", "lot1"]);
    assert!(find(&shop, &format!("{text}&state=paid")).await.is_empty());
}
