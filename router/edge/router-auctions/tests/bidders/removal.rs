//! A seller removes the bids of a barred leader.

use auction::{Action, Reply};
use reqwest::Method;
use router_testkit::{harness::send_json, shop::Shop};
use serde_json::json;

const REMOVE: &str = "auctions/jar/bidders/m-eve/bids";

/// Ann bids 1,000 on `jar`, and Eve 9,000.
async fn led_by_eve() -> Shop {
    let shop = Shop::new().await;
    shop.edge.live(&shop.seller, "jar").await;
    for (name, amount) in [("ann", 1_000), ("eve", 9_000)] {
        assert_eq!(shop.edge.bid("jar", &shop.edge.member(name), "k", amount).await.0, 200);
    }
    shop
}

async fn bar_eve(shop: &Shop) {
    let bar = json!({"status": "barred"});
    shop.ok(Method::PUT, "auctions/jar/bidders/m-eve", &shop.seller, bar)
        .await;
}

#[tokio::test]
async fn a_removal_needs_a_bar_and_a_retry_removes_nothing_more() {
    let shop = led_by_eve().await;
    let refusal = async || shop.send(Method::DELETE, REMOVE, &shop.seller, json!({})).await.1;
    assert_eq!(refusal().await["code"], "wrong_phase");
    bar_eve(&shop).await;
    for _ in 0..2 {
        let request = shop.edge.http.delete(shop.edge.url(&format!("/api/v1/{REMOVE}")));
        let request = request
            .bearer_auth(&shop.seller.token)
            .header("idempotency-key", "remove");
        let (_, jar) = send_json(request).await;
        assert_eq!(
            json!([jar["leader"], jar["price"], jar["seq"]]),
            json!(["m-ann", 1_000, 4])
        );
    }
    assert_eq!(refusal().await["code"], "stale");
}

#[tokio::test]
async fn bidding_goes_on_at_the_lower_price_and_the_removed_bidder_gets_no_offer() {
    for has_replica in [false, true] {
        let shop = led_by_eve().await;
        if has_replica {
            shop.edge.fake.replica_here();
        }
        let bob = &shop.edge.member("bob");
        let mut socket = shop.edge.authed_socket(bob).await;
        socket.join("jar").await;
        bar_eve(&shop).await;
        shop.ok(Method::DELETE, REMOVE, &shop.seller, json!({})).await;
        assert_eq!(socket.until(&["event"]).await["event"]["ty"], "remove");
        assert_eq!(socket.bid("jar", "late", 9_100).await["verdict"]["code"], "expired");
        shop.edge.fake.advance(4_000);
        assert_eq!(socket.bid("jar", "new", 1_100).await["verdict"]["ok"], true);
        shop.close_all().await;
        shop.act("jar", bob, "cancel", "canceled").await;
        assert_eq!(shop.get("orders/jar/offers/next", &shop.seller).await["amount"], 1_000);
    }
}

#[tokio::test]
async fn a_deposed_leaders_low_is_no_verdict() {
    let shop = led_by_eve().await;
    let fake = &shop.edge.fake;
    let bob = &shop.edge.member("bob");
    fake.finish_jobs().await;
    let stale = fake.act("jar", "m-bob", Action::Bid { amount: 1_100 });
    fake.advance(4_000);
    fake.script(Reply::Verdict(stale), false);
    assert_eq!(shop.edge.bid("jar", bob, "k", 1_100).await.1["code"], "unavailable");
}

#[tokio::test]
async fn a_sent_in_the_future_does_not_get_a_low_bid_past_the_edge() {
    let shop = led_by_eve().await;
    let fake = &shop.edge.fake;
    fake.replica_here();
    let mut socket = shop.edge.authed_socket(&shop.edge.member("bob")).await;
    fake.finish_jobs().await;
    let before = fake.command_count();
    socket
        .send(json!({"t": "bid", "a": "jar", "id": "k", "amount": 1_100, "sent": u64::MAX}))
        .await;
    assert_eq!(socket.until(&["verdict"]).await["verdict"]["code"], "low");
    assert_eq!(fake.command_count(), before);
}

#[tokio::test]
async fn a_page_gets_a_snapshot_and_can_bid_once_its_clock_is_past_the_removal() {
    let shop = led_by_eve().await;
    let fake = &shop.edge.fake;
    let mut socket = shop.edge.authed_socket(&shop.edge.member("bob")).await;
    socket.send(json!({"t": "join", "a": "jar", "mode": "state"})).await;
    socket.until(&["snap"]).await;
    bar_eve(&shop).await;
    shop.ok(Method::DELETE, REMOVE, &shop.seller, json!({})).await;
    let snap = socket.until(&["snap"]).await;
    assert_eq!(snap["auction"]["leader"], "m-ann");
    assert_eq!(snap["recent"].as_array().unwrap().last().unwrap()["ty"], "remove");
    fake.advance(auction::FIRST_SENT_BACKDATE_MS + 1);
    for (id, sent, code) in [
        ("early", fake.now() - 1, json!("expired")),
        ("due", fake.now(), json!(null)),
    ] {
        socket
            .send(json!({"t": "bid", "a": "jar", "id": id, "amount": 1_100, "sent": sent}))
            .await;
        assert_eq!(socket.until(&["verdict"]).await["verdict"]["code"], code);
    }
    assert_eq!(fake.view("jar").unwrap().price, 1_100);
}
