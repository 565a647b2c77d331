//! Bids from addresses that a lot does not ship to, and the settings that decide it.

use super::{Member, bid, start};
use auction::Rights;
use reqwest::Method;
use router_testkit::wait::wait_up_to;
use router_testkit::{
    harness::item,
    shop::{Shop, address, jeju_address, korean_shipping, tokyo_address},
};
use serde_json::{Value, json};
use std::time::Duration;

async fn set_site(shop: &Shop, settings: Value) -> (u16, Value) {
    shop.send(
        Method::PUT,
        "admin/site/shipping",
        &shop.staff(Rights::OPERATOR),
        settings,
    )
    .await
}

async fn set_zones(shop: &Shop, zones: Value) -> (u16, Value) {
    let mut settings = shop.get("me/seller-settings", &shop.seller).await;
    settings["shipping_zones"] = zones;
    shop.send(Method::PUT, "me/seller-settings", &shop.seller, settings)
        .await
}

fn japan(fee: u64) -> Value {
    json!([{"currency": "KRW", "countries": ["JP"], "fee": fee}])
}

async fn korean_shop() -> Shop {
    let shop = Shop::new().await;
    assert_eq!(set_site(&shop, korean_shipping()).await.0, 200);
    shop
}

async fn move_to(shop: &Shop, member: &mut Member, address: Value) {
    shop.ok(Method::PUT, "me/wallet/address", &member.user, address).await;
    member.refresh(&shop.edge).await;
}

async fn resident(shop: &Shop, name: &str, address: Value) -> Member {
    let mut member = Member::sign_in(&shop.edge, name).await;
    move_to(shop, &mut member, address).await;
    member
}

async fn areas(shop: &Shop, lot: &str) -> Value {
    shop.get(&format!("auctions/{lot}/sale-terms"), &shop.seller).await["shipping_areas"].take()
}

#[tokio::test]
async fn an_unserved_bidder_is_refused_over_http_and_websocket() {
    let shop = korean_shop().await;
    let mut ann = resident(&shop, "ann", tokyo_address()).await;
    for lot in ["jar", "cup"] {
        start(&shop, item(lot)).await;
        areas(&shop, lot).await;
    }
    let mut socket = shop.edge.authed_socket(&ann.user).await;
    for max in [false, true] {
        assert_eq!(
            bid(&shop.edge, "jar", &ann.user, json!({"amount": 1_000, "max": max})).await,
            "no_shipping"
        );
        socket
            .send(json!({"t": "bid", "a": "cup", "id": format!("k{max}"), "amount": 1_000, "max": max}))
            .await;
        assert_eq!(socket.until(&["verdict"]).await["problem"]["code"], "no_shipping");
    }
    let without_address = Member::sign_in(&shop.edge, "bob").await;
    assert_eq!(shop.edge.bid("cup", &without_address.user, "k", 1_000).await.0, 200);
    move_to(&shop, &mut ann, jeju_address()).await;
    assert_eq!(shop.edge.bid("jar", &ann.user, "k", 1_000).await.0, 200);
    move_to(&shop, &mut ann, tokyo_address()).await;
    assert_eq!(
        shop.edge.bid("jar", &ann.user, "k", 1_000).await.0,
        200,
        "a retry keeps its verdict"
    );
}

#[tokio::test]
async fn checking_a_destination_reads_nothing() {
    let shop = korean_shop().await;
    let edge = &shop.edge;
    let ann = resident(&shop, "ann", tokyo_address()).await;
    let bob = resident(&shop, "bob", jeju_address()).await;
    start(&shop, item("jar")).await;
    assert_eq!(
        areas(&shop, "jar").await[2],
        json!({"prefix": "KR63", "fee": 6_000, "additional_fee": 500})
    );
    // A lot's first bid reads its limit for new bidders.
    assert_eq!(edge.bid("jar", &edge.guest("bidder").await, "k", 1_000).await.0, 200);
    edge.fake.finish_jobs().await;
    let reads = || [edge.fake.record_reads(), edge.fake.reads()];
    let before = reads();
    assert_eq!(
        bid(edge, "jar", &ann.user, json!({"amount": 2_000})).await,
        "no_shipping"
    );
    assert_eq!(bid(edge, "jar", &bob.user, json!({"amount": 2_000})).await, "ok");
    assert_eq!(reads(), before);
}

#[tokio::test]
async fn the_first_bid_on_an_unviewed_lot_does_not_wait_for_its_table() {
    let shop = korean_shop().await;
    let ann = resident(&shop, "ann", tokyo_address()).await;
    start(&shop, item("jar")).await;
    assert_eq!(bid(&shop.edge, "jar", &ann.user, json!({"amount": 1_000})).await, "ok");
    let is_refused = async || bid(&shop.edge, "jar", &ann.user, json!({"amount": 2_000})).await == "no_shipping";
    wait_up_to(Duration::from_secs(120), "the table is loaded", is_refused).await;
}

#[tokio::test]
async fn bids_pass_while_the_rates_are_unreadable() {
    let shop = korean_shop().await;
    let ann = resident(&shop, "ann", address()).await;
    start(&shop, item("jar")).await;
    shop.edge.fake.finish_jobs().await;
    shop.edge
        .fake
        .put_record("lot_rates", &shop.seller.id, "jar", &json!({"rates": 7}));
    assert_eq!(shop.edge.bid("jar", &ann.user, "k", 1_000).await.0, 200);
}

#[tokio::test]
async fn a_pre_bid_uses_the_saved_address_and_keeps_its_rate() {
    let shop = korean_shop().await;
    let ann = resident(&shop, "ann", address()).await;
    shop.ok(Method::PUT, "me/wallet/address", &ann.user, tokyo_address())
        .await;
    shop.ok(Method::POST, "auctions", &shop.seller, item("pot")).await;
    let show = shop.post("shows", &shop.seller, json!({"title": "Tea"})).await;
    let show = format!("shows/{}", show["id"].as_str().unwrap());
    shop.ok(
        Method::POST,
        &format!("{show}/lots"),
        &shop.seller,
        json!({"auction": "pot"}),
    )
    .await;
    let pre_bid = || shop.send(Method::PUT, "auctions/pot/pre-bid", &ann.user, json!({"amount": 2_000}));
    assert_eq!(pre_bid().await.1["code"], "no_shipping");
    assert_eq!(set_zones(&shop, japan(9_000)).await.0, 200);
    assert_eq!(pre_bid().await.0, 200);
    let promised = json!({"prefix": "JP", "fee": 9_000, "additional_fee": 0});
    for zones in [japan(90_000), json!([])] {
        assert_eq!(set_zones(&shop, zones).await.0, 200);
        assert_eq!(
            shop.get(&format!("{show}/lots/pot"), &ann.user).await["shipping_areas"][1],
            promised
        );
    }
    shop.ok(Method::POST, &format!("{show}/next"), &shop.seller, json!({}))
        .await;
    assert_eq!(areas(&shop, "pot").await[1], promised);
}

#[tokio::test]
async fn the_site_excludes_a_country_from_open_and_later_lots() {
    let shop = korean_shop().await;
    let ann = resident(&shop, "ann", tokyo_address()).await;
    assert_eq!(set_zones(&shop, japan(9_000)).await.0, 200);
    start(&shop, item("jar")).await;
    shop.edge.fake.finish_jobs().await;
    let mut settings = korean_shipping();
    settings["excluded_countries"] = json!(["jp"]);
    assert_eq!(set_site(&shop, settings).await.0, 200);
    start(&shop, item("cup")).await;
    for lot in ["jar", "cup"] {
        assert_eq!(
            bid(&shop.edge, lot, &ann.user, json!({"amount": 1_000})).await,
            "no_shipping"
        );
        assert!(!areas(&shop, lot).await.to_string().contains("JP"));
    }
}

#[tokio::test]
async fn zones_need_the_operators_consent() {
    let shop = Shop::new().await;
    assert_eq!(set_zones(&shop, japan(9_000)).await.0, 200);
    start(&shop, item("jar")).await;
    assert_eq!(areas(&shop, "jar").await, Value::Null);
    for (countries, prefixes, field) in [
        (json!(["ZZ"]), json!([]), ".countries"),
        (json!([]), json!(["63"]), ".postal_prefixes"),
        (json!(["KR"]), json!(["63*"]), ".postal_prefixes"),
        (json!(["KR"]), json!(["63", "63"]), ": repeats"),
    ] {
        let zone = json!({"currency": "KRW", "countries": countries, "postal_prefixes": prefixes, "fee": 1});
        let (_, problem) = set_zones(&shop, json!([zone])).await;
        assert!(
            problem["detail"]
                .as_str()
                .unwrap()
                .starts_with(&format!("shipping_zones[0]{field}")),
            "{problem}"
        );
    }
}
