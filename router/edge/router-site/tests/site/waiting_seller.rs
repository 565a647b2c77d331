//! A seller whose identity is not accepted can prepare and rehearse, but nothing of theirs becomes public.

use super::{
    identity::{has_notice, settings, shop_with, submit, verify},
    operator, outcome,
};
use reqwest::Method;
use router_testkit::{
    harness::{TestUser, item, options, send_json},
    shop::Shop,
};
use serde_json::{Value, json};

const START_MS: u64 = 4_102_444_800_000;
const REFUSED: &str = "identity_required";

/// A site that requires a verified identity from the start, and caches no list.
async fn strict_shop() -> Shop {
    let mut options = options();
    options.list_cache_ms = 0;
    let shop = Shop::with(options).await.with_registered_seller();
    require_identity(&shop).await;
    shop
}

async fn require_identity(shop: &Shop) {
    let rules = settings(json!({"when": "always"}), 0);
    shop.ok(Method::PUT, "admin/site/identity", &operator(&shop.edge), rules)
        .await;
}

/// Creates a show with the lots `jar` and `cup`. Returns its id.
async fn prepare_show(shop: &Shop, details: Value) -> String {
    let show = shop.ok(Method::POST, "shows", &shop.seller, details).await;
    let id = show["id"].as_str().unwrap().to_owned();
    for lot in ["jar", "cup"] {
        shop.edge.draft(&shop.seller, lot).await;
    }
    let batch = json!({"lots": [{"auction": "jar"}, {"auction": "cup"}]});
    assert_eq!(post(shop, &format!("shows/{id}/lot-batches"), batch).await, "ok");
    id
}

async fn post(shop: &Shop, path: &str, body: Value) -> String {
    outcome(shop, Method::POST, path, &shop.seller, body).await
}

async fn edit(shop: &Shop, show: &str, details: Value) -> String {
    outcome(shop, Method::PUT, &format!("shows/{show}"), &shop.seller, details).await
}

async fn pre_bid(shop: &Shop, lot: &str, bidder: &TestUser) -> String {
    let path = format!("auctions/{lot}/pre-bid");
    outcome(shop, Method::PUT, &path, bidder, json!({"amount": 2_000})).await
}

/// Sends a WHIP or WHEP offer.
async fn offer(shop: &Shop, path: &str, token: &str) -> String {
    let request = shop.edge.http.post(shop.edge.url(path)).bearer_auth(token);
    let (status, body) = send_json(request.header("content-type", "application/sdp").body("v=0")).await;
    if status.is_success() {
        "ok"
    } else {
        body["code"].as_str().unwrap()
    }
    .into()
}

/// The lists in which a shopper finds the show or one of its lots.
async fn lists_with(shop: &Shop, show: &str, shopper: &TestUser) -> Vec<&'static str> {
    shop.edge.fake.finish_jobs().await;
    let mut found = Vec::new();
    for path in [
        "home",
        "search/shows?q=tea",
        "search?q=tea",
        "auctions",
        "shows?seller=m-sue",
    ] {
        let text = shop.get(path, shopper).await.to_string();
        if text.contains(show) || text.contains("A teapot") {
            found.push(path);
        }
    }
    found
}

/// Requires an identity at once, and has the seller learn of it by creating the draft `pot`.
async fn suspend(shop: &Shop) {
    require_identity(shop).await;
    shop.edge.draft(&shop.seller, "pot").await;
}

#[tokio::test]
async fn a_waiting_seller_prepares_a_show_that_goes_public_only_after_verification() {
    let shop = strict_shop().await;
    let ann = &shop.edge.member("ann");
    let revision = submit(&shop, "trader", "Kiln").await;
    let show = prepare_show(&shop, json!({"title": "Tea"})).await;
    shop.edge.draft(&shop.seller, "pot").await;
    let announced = json!({"title": "Tea", "start_at_ms": START_MS});
    for (path, body) in [
        ("auctions/pot/start".to_owned(), json!({})),
        ("auctions/pot/schedule".into(), json!({"start_at_ms": START_MS})),
        ("shows".into(), announced.clone()),
        (format!("shows/{show}/next"), json!({})),
        (format!("shows/{show}/lots/jar/start"), json!({})),
        (format!("shows/{show}/lots/jar/start-with"), json!({"start_price": 500})),
        (format!("shows/{show}/lots/jar/relist"), json!({})),
        (format!("shows/{show}/stream-key"), json!({})),
        (format!("auctions/{show}/stream-key"), json!({})),
    ] {
        assert_eq!(post(&shop, &path, body).await, REFUSED, "{path}");
    }
    assert_eq!(edit(&shop, &show, announced.clone()).await, REFUSED);
    assert_eq!(
        offer(&shop, &format!("/whip/{show}"), &shop.seller.token).await,
        REFUSED
    );
    assert_eq!(offer(&shop, "/whep/pot", &ann.token).await, "not_open");
    for lot in ["jar", "pot"] {
        assert_eq!(pre_bid(&shop, lot, ann).await, "not_open", "{lot}");
        assert_eq!(shop.edge.bid(lot, ann, "k", 2_000).await.1["code"], "not_open", "{lot}");
    }
    assert_eq!(lists_with(&shop, &show, ann).await, [""; 0]);
    assert_eq!(shop.get("shows", &shop.seller).await["items"][0]["id"], show);

    assert_eq!(verify(&shop, revision).await, "ok");
    assert_eq!(edit(&shop, &show, announced).await, "ok");
    assert_eq!(pre_bid(&shop, "jar", ann).await, "ok");
    assert_eq!(
        lists_with(&shop, &show, ann).await,
        ["home", "search/shows?q=tea", "shows?seller=m-sue"]
    );
    assert_eq!(offer(&shop, &format!("/whip/{show}"), &shop.seller.token).await, "ok");
    assert_eq!(post(&shop, &format!("shows/{show}/next"), json!({})).await, "ok");
}

#[tokio::test]
async fn a_waiting_seller_rehearses_but_cannot_sell_through_the_rehearsal() {
    let shop = strict_shop().await;
    let ann = &shop.edge.member("ann");
    let show = prepare_show(&shop, json!({"title": "Tea"})).await;
    let opened = shop
        .ok(
            Method::POST,
            &format!("shows/{show}/rehearsal"),
            &shop.seller,
            json!({}),
        )
        .await;
    let rehearsal = opened["id"].as_str().unwrap();
    let copy = opened["lots"][0]["auction"].as_str().unwrap();
    assert_eq!(
        offer(&shop, &format!("/whip/{rehearsal}"), &shop.seller.token).await,
        "ok"
    );
    assert_eq!(post(&shop, &format!("shows/{rehearsal}/next"), json!({})).await, "ok");
    assert_eq!(shop.edge.bid(copy, ann, "k", 2_000).await.0, 200);

    shop.edge.draft(&shop.seller, "pot").await;
    let real_lot = json!({"auction": "pot"});
    assert_eq!(
        post(&shop, &format!("shows/{rehearsal}/lots"), real_lot).await,
        "wrong_phase"
    );
    assert_eq!(
        edit(&shop, rehearsal, json!({"title": "Tea", "start_at_ms": START_MS})).await,
        REFUSED
    );
    assert_eq!(lists_with(&shop, rehearsal, ann).await, [""; 0]);
    let waiting_copy = opened["lots"][1]["auction"].as_str().unwrap();
    let lot = format!("shows/{rehearsal}/lots/{waiting_copy}");
    shop.ok(Method::DELETE, &lot, &shop.seller, json!({})).await;
    assert_eq!(
        post(&shop, &format!("shows/{show}/lots"), json!({"auction": waiting_copy})).await,
        "wrong_phase"
    );
    assert_eq!(
        post(&shop, &format!("auctions/{waiting_copy}/start"), json!({})).await,
        REFUSED
    );
    shop.close_all().await;
    let order = outcome(&shop, Method::GET, &format!("orders/{copy}"), ann, json!({})).await;
    assert_eq!(order, "not_sold");
}

#[tokio::test]
async fn a_suspended_seller_adds_nothing_to_a_show_that_is_already_public() {
    let shop = Shop::new().await.with_registered_seller();
    let show = prepare_show(&shop, json!({"title": "Tea", "start_at_ms": START_MS})).await;
    suspend(&shop).await;
    let lot = json!({"auction": "pot"});
    assert_eq!(
        post(&shop, &format!("shows/{show}/lot-batches"), json!({"lots": [lot]})).await,
        REFUSED
    );
    assert_eq!(post(&shop, &format!("shows/{show}/lots"), lot).await, REFUSED);
    let weekly = json!({"title": "Tea", "start_at_ms": START_MS, "time_zone": "Asia/Seoul", "repeats_weekly": true});
    assert_eq!(edit(&shop, &show, weekly).await, REFUSED);
    assert_eq!(
        edit(&shop, &show, json!({"title": "Tea", "start_at_ms": START_MS + 1})).await,
        REFUSED
    );
    assert_eq!(
        edit(&shop, &show, json!({"title": "Green tea", "start_at_ms": START_MS})).await,
        "ok"
    );
    assert_eq!(pre_bid(&shop, "jar", &shop.edge.member("ann")).await, "not_open");
}

#[tokio::test]
async fn new_rules_stop_a_seller_who_has_not_listed_under_them() {
    let shop = Shop::new().await.with_registered_seller();
    let show = prepare_show(&shop, json!({"title": "Tea"})).await;
    shop.edge.draft(&shop.seller, "pot").await;
    let start = json!({"start_at_ms": START_MS});
    assert_eq!(post(&shop, "auctions/pot/schedule", start).await, "ok");
    require_identity(&shop).await;
    assert_eq!(pre_bid(&shop, "jar", &shop.edge.member("ann")).await, "not_open");
    assert_eq!(
        offer(&shop, &format!("/whip/{show}"), &shop.seller.token).await,
        REFUSED
    );
    for (lot, expected) in [("pot", REFUSED), ("cup", "ok")] {
        let mut edit = item(lot);
        edit["version"] = shop.get(&format!("auctions/{lot}"), &shop.seller).await["version"].take();
        let path = format!("auctions/{lot}");
        assert_eq!(outcome(&shop, Method::PUT, &path, &shop.seller, edit).await, expected);
    }
}

#[tokio::test]
async fn a_live_show_keeps_its_stream_when_its_seller_is_suspended() {
    let shop = Shop::new().await.with_registered_seller();
    let show = prepare_show(&shop, json!({"title": "Tea"})).await;
    assert_eq!(post(&shop, &format!("shows/{show}/next"), json!({})).await, "ok");
    suspend(&shop).await;
    assert_eq!(offer(&shop, &format!("/whip/{show}"), &shop.seller.token).await, "ok");
    assert_eq!(
        post(&shop, &format!("shows/{show}/lots"), json!({"auction": "pot"})).await,
        REFUSED
    );
}

#[tokio::test]
async fn a_request_on_another_sellers_show_or_lot_starts_no_deadline() {
    let mut shop = shop_with(json!({"when": "always"}), 9).await;
    let show = prepare_show(&shop, json!({"title": "Tea"})).await;
    shop.edge.draft(&shop.seller, "pot").await;
    assert!(has_notice(&shop, REFUSED).await);
    shop.seller = shop.edge.seller("rex");
    for (path, body) in [
        ("auctions/pot/start".to_owned(), json!({})),
        ("auctions/pot/schedule".into(), json!({"start_at_ms": START_MS})),
        (format!("shows/{show}/next"), json!({})),
        (format!("shows/{show}/rehearsal"), json!({})),
        (format!("shows/{show}/lots/jar/start"), json!({})),
        (format!("shows/{show}/lots/jar/start-with"), json!({"start_price": 500})),
        (format!("shows/{show}/lots/jar/relist"), json!({})),
    ] {
        assert_eq!(post(&shop, &path, body).await, "auth", "{path}");
    }
    assert!(!has_notice(&shop, REFUSED).await);
    assert_eq!(post(&shop, "auctions", item("mug")).await, "ok");
    assert!(has_notice(&shop, REFUSED).await);
}
