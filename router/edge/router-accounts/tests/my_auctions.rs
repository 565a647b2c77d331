//! The list of a user's own auctions: when a new auction enters it, and pagination.

use auction::Id;
use marketplace::account::{AccountOp, Relations};
use reqwest::Method;
use router::Options;
use router_testkit::harness::{TestEdge, TestUser, item, options, send_json};
use router_testkit::shop::Shop;
use serde_json::json;

#[tokio::test]
async fn a_cursor_survives_the_removal_of_its_auction() {
    let kit = TestEdge::new().await;
    let (seller, ann) = (kit.guest("seller").await, kit.member("ann"));
    let watch = async |id: &str, watching: bool| {
        let (path, watch) = (format!("/api/v1/me/auctions/{id}"), json!({"watching": watching}));
        let (status, response) = kit.call(Method::PUT, &path, Some(&ann), watch).await;
        assert_eq!(status, 204, "{response}");
    };
    // Entries with the same time sort by id, descending.
    for id in ["cup", "jar", "pot"] {
        kit.live(&seller, id).await;
        watch(id, true).await;
    }
    let mut cursor = String::new();
    for (id, is_last) in [("pot", false), ("jar", false), ("cup", true)] {
        let path = format!("/api/v1/me/auctions?limit=1&cursor={cursor}");
        let (_, page) = kit.call(Method::GET, &path, Some(&ann), json!({})).await;
        assert_eq!(page["items"][0]["auction"]["id"], id, "{page}");
        assert_eq!(page["next"].is_null(), is_last, "{page}");
        cursor = page["next"].as_str().unwrap_or_default().into();
        watch(id, false).await;
    }
}

#[tokio::test]
async fn a_creation_is_acknowledged_only_once_the_sellers_account_lists_it() {
    let short_deadline = Options {
        deadline_ms: 200,
        ..options()
    };
    let kit = TestEdge::with(short_deadline).await;
    let sue = kit.seller("sue");
    let create = async || {
        let request = kit.http.post(kit.url("/api/v1/auctions")).bearer_auth(&sue.token);
        send_json(request.header("idempotency-key", "k").json(&item("tea"))).await
    };

    kit.fake.accounts.reject_writes(true);
    let (status, problem) = create().await;
    assert_eq!(status, 504, "{problem}");

    kit.fake.accounts.reject_writes(false);
    let (status, created) = create().await;
    assert_eq!(status, 201, "{created}");
    let path = "/api/v1/me/auctions";
    let (_, page) = kit.call(Method::GET, path, Some(&sue), json!({})).await;
    assert_eq!(page["items"][0]["auction"]["id"], "tea", "{page}");
}

#[tokio::test]
async fn a_sale_whose_order_is_unreadable_is_reported_as_missing() {
    let shop = Shop::new().await.with_registered_seller();
    shop.sell("tea", &shop.edge.guest("bidder").await).await;
    let page = shop.get("me/auctions", &shop.seller).await;
    assert_eq!(page["items"][0]["order"]["auction"], "tea", "{page}");
    assert_eq!(page["items"][0]["order"]["state"], "awaiting_checkout");

    let corrupt = json!("not a sale");
    shop.edge.fake.put_record("sale", &shop.seller.id, "tea", &corrupt);
    let page = shop.get("me/auctions", &shop.seller).await;
    assert_eq!(page, json!({"items": [], "next": null, "missing": ["tea"]}));
}

#[tokio::test]
async fn the_list_of_purchases_reads_no_order_of_a_lost_auction() {
    let shop = Shop::new().await;
    let ann = shop.edge.member("ann");
    let bob = shop.edge.member("bob");
    shop.sell_over("won", &ann, &bob).await;
    for lot in ["lost", "offered"] {
        shop.sell_over(lot, &bob, &ann).await;
    }
    shop.act("offered", &bob, "cancel", "canceled").await;
    shop.post("orders/offered/offers", &shop.seller, json!({"offer": 2}))
        .await;
    shop.edge.fake.finish_jobs().await;
    for lot in ["won", "lost", "offered"] {
        relate(&shop.edge, &ann, lot, Relations::BIDS);
    }
    // Reading this one would report it as missing.
    let corrupt = json!("not a sale");
    shop.edge.fake.put_record("sale", &shop.seller.id, "lost", &corrupt);
    let page = shop.get("me/auctions?what=bought", &ann).await;
    let rows = page["items"].as_array().unwrap().iter();
    let lots: Vec<_> = rows.map(|row| row["order"]["auction"].as_str().unwrap()).collect();
    assert_eq!(lots, ["won", "offered"]);
    assert!(page.get("missing").is_none(), "{page}");
}

#[tokio::test]
async fn a_page_of_purchases_reads_only_the_newest_part_of_the_index() {
    let shop = Shop::new().await;
    let fake = &shop.edge.fake;
    let ann = shop.edge.member("ann");
    for lot in ["cup", "pot"] {
        shop.sell(lot, &ann).await;
        relate(&shop.edge, &ann, lot, Relations::BIDS);
    }
    fake.finish_jobs().await;
    for number in 0..200 {
        fake.put_record("purchase", &ann.id, &format!("{:016}.old{number}.01", 0), &json!({}));
    }
    let rows = fake.traffic.rows_read();
    let path = "me/auctions?what=bought&limit=1";
    let first = shop.get(path, &ann).await;
    let cursor = first["next"].as_str().unwrap();
    let second = shop.get(&format!("{path}&cursor={cursor}"), &ann).await;
    assert_eq!(first["items"][0]["auction"]["id"], "pot");
    assert_eq!(second["items"][0]["auction"]["id"], "cup");
    assert!(second["next"].is_null());
    assert!(fake.traffic.rows_read() - rows < 100);
}

/// Adds an auction to a user's index, which a bid does only in the background.
pub(crate) fn relate(kit: &TestEdge, user: &TestUser, auction: &str, add: Relations) {
    let relate = AccountOp::Relate {
        auction: Id::parse(auction).unwrap(),
        add,
        drop: Relations::default(),
    };
    kit.fake.accounts.apply(&Id::parse(&user.id).unwrap(), relate).unwrap();
}
