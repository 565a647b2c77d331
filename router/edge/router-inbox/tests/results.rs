//! Everyone with money at stake is told the result: pre-bidders, leaders, reminders and refunds.

use crate::{mail::set_up, smtp_server::DELAY_MS};
use auction::Action;
use reqwest::Method;
use router_core::util::time::wall_ms;
use router_testkit::{
    harness::{TestUser, item, send_json},
    shop::Shop,
};
use serde_json::{Value, json};

/// A user's inbox, oldest first.
async fn inbox(shop: &Shop, who: &TestUser) -> Vec<Value> {
    shop.skip(0).await;
    let page = shop.get("me/activity", who).await;
    page["items"].as_array().unwrap().iter().rev().cloned().collect()
}

async fn kinds(shop: &Shop, who: &TestUser) -> String {
    let items = inbox(shop, who).await;
    Vec::from_iter(items.iter().map(|item| item["kind"].as_str().unwrap())).join(" ")
}

/// Creates a show with these lots, and returns its path.
async fn create_show(shop: &Shop, lots: &[Value]) -> String {
    let seller = &shop.seller;
    let show = shop.ok(Method::POST, "shows", seller, json!({"title": "Tea"})).await;
    let path = format!("shows/{}", show["id"].as_str().unwrap());
    for lot in lots {
        shop.ok(Method::POST, "auctions", seller, lot.clone()).await;
        let queued = json!({"auction": lot["id"]});
        shop.ok(Method::POST, &format!("{path}/lots"), seller, queued).await;
    }
    path
}

async fn start_first(shop: &Shop, show: &str) {
    let path = format!("{show}/next");
    shop.ok(Method::POST, &path, &shop.seller, json!({"after": null})).await;
    shop.skip(0).await;
}

async fn pre_bid(shop: &Shop, who: &TestUser, lot: &str, amount: u64) {
    let path = format!("auctions/{lot}/pre-bid");
    shop.ok(Method::PUT, &path, who, json!({"amount": amount})).await;
}

async fn cancel(shop: &Shop, lot: &str) {
    let path = format!("auctions/{lot}/cancel");
    shop.ok(Method::POST, &path, &shop.seller, json!({"reason": "Broken"}))
        .await;
}

/// Runs a lot that `ann` and then `bob` have pre-bid on.
async fn run_lot(shop: &Shop, lot: Value, [ann, bob]: [&TestUser; 2]) {
    let show = create_show(shop, &[lot]).await;
    pre_bid(shop, ann, "jar", 2_000).await;
    pre_bid(shop, bob, "jar", 3_000).await;
    start_first(shop, &show).await;
}

#[tokio::test]
async fn a_losing_pre_bid_is_listed_and_mailed_once() {
    let (server, shop, ann) = set_up().await;
    let bob = shop.edge.member("bob");
    run_lot(&shop, item("jar"), [&ann, &bob]).await;
    assert_eq!(kinds(&shop, &ann).await, "");
    shop.close_all().await;
    assert_eq!(kinds(&shop, &bob).await, "payment_due");
    shop.skip(DELAY_MS).await;
    let [mail] = server.take();
    assert_eq!(mail["Subject"], "Your bid did not win: A teapot");
    shop.skip(3_600_000).await;
    server.take::<0>();
    let [lost] = inbox(&shop, &ann).await.try_into().unwrap();
    assert_eq!([&lost["kind"], &lost["path"]], ["lot_lost", "/a/jar"]);
}

#[tokio::test]
async fn a_missed_reserve_is_told_without_an_amount() {
    let shop = Shop::new().await;
    let [ann, bob] = ["ann", "bob"].map(|name| shop.edge.member(name));
    let mut jar = item("jar");
    jar["reserve"] = json!(90_000);
    run_lot(&shop, jar, [&ann, &bob]).await;
    shop.close_all().await;
    for who in [&ann, &bob] {
        let [notice] = inbox(&shop, who).await.try_into().unwrap();
        assert_eq!(notice["kind"], "reserve_not_met");
        assert_eq!(notice["amount"], Value::Null);
    }
}

#[tokio::test]
async fn a_cancellation_reaches_the_pre_bidders_and_the_leader_but_no_outbid_plain_bid() {
    let shop = Shop::new().await;
    let [ann, bob, cyd, dan] = ["ann", "bob", "cyd", "dan"].map(|name| shop.edge.member(name));
    run_lot(&shop, item("jar"), [&ann, &bob]).await;
    for (who, amount) in [(&cyd, 4_000), (&dan, 5_000)] {
        assert_eq!(shop.edge.bid("jar", who, "k", amount).await.0, 200);
    }
    cancel(&shop, "jar").await;
    for (who, expected) in [
        (&ann, "lot_canceled"),
        (&bob, "lot_canceled"),
        (&cyd, ""),
        (&dan, "lot_canceled"),
    ] {
        assert_eq!(kinds(&shop, who).await, expected, "{}", who.id);
    }
}

#[tokio::test]
async fn a_maximum_outside_a_show_is_told_although_the_winner_opens_the_order_first() {
    let shop = Shop::new().await;
    let [ann, bob] = ["ann", "bob"].map(|name| shop.edge.member(name));
    shop.edge.live(&shop.seller, "jar").await;
    let (maximum, salt) = (2_000, [7; 32]);
    let verdict = shop.edge.fake.act("jar", &ann.id, Action::MaxBid { maximum, salt });
    assert_eq!(verdict.outcome, Ok(()));
    assert_eq!(shop.edge.bid("jar", &bob, "k", 3_000).await.0, 200);
    shop.edge.fake.advance(60_000);
    shop.get("orders/jar", &bob).await;
    assert_eq!(kinds(&shop, &ann).await, "lot_lost");
}

#[tokio::test]
async fn a_scheduled_auction_tells_of_a_discarded_pre_bid_and_of_its_cancellation() {
    let shop = Shop::new().await;
    let [ann, bob, cyd] = ["ann", "bob", "cyd"].map(|name| shop.edge.member(name));
    shop.edge.draft(&shop.seller, "jar").await;
    shop.edge.fake.media.add_ready("jar", &shop.seller.id, "photo");
    let start = json!({"start_at_ms": wall_ms() + 3_600_000});
    shop.ok(Method::POST, "auctions/jar/schedule", &shop.seller, start)
        .await;
    pre_bid(&shop, &ann, "jar", 2_000).await;
    shop.ok(Method::DELETE, "auctions/jar/media/photo", &shop.seller, json!({}))
        .await;
    assert_eq!(kinds(&shop, &ann).await, "pre_bid_discarded");

    for who in [&bob, &cyd] {
        pre_bid(&shop, who, "jar", 2_000).await;
    }
    shop.ok(Method::DELETE, "auctions/jar/pre-bid", &cyd, json!({})).await;
    cancel(&shop, "jar").await;
    shop.skip(61_000).await;
    for (who, expected) in [(&ann, "pre_bid_discarded"), (&bob, "lot_canceled"), (&cyd, "")] {
        assert_eq!(kinds(&shop, who).await, expected, "{}", who.id);
    }
    assert_eq!(shop.edge.fake.stored("scheduled_pre_bidder").len(), 0);
}

#[tokio::test]
async fn a_pre_bid_that_a_ban_drops_is_told() {
    let shop = Shop::new().await;
    let [ann, bob, cyd, dan] = ["ann", "bob", "cyd", "dan"].map(|name| shop.edge.member(name));
    let show = create_show(&shop, &[item("jar")]).await;
    for who in [&ann, &bob, &cyd, &dan] {
        pre_bid(&shop, who, "jar", 2_000).await;
    }
    shop.skip(0).await;
    let (seller, barred) = (&shop.seller, json!({"status": "barred"}));

    let lists = format!("sellers/{}/moderation", seller.id);
    let entry = json!({"list": "barred", "value": ann.id, "listed": true});
    shop.ok(Method::POST, &lists, seller, entry).await;
    assert_eq!(kinds(&shop, &ann).await, "pre_bid_discarded");

    let in_lot = format!("auctions/jar/bidders/{}", bob.id);
    shop.ok(Method::PUT, &in_lot, seller, barred.clone()).await;
    assert_eq!(kinds(&shop, &bob).await, "pre_bid_discarded");

    let in_show = format!("{show}/bidders/{}", cyd.id);
    shop.ok(Method::PUT, &in_show, seller, barred).await;
    start_first(&shop, &show).await;
    assert_eq!(kinds(&shop, &cyd).await, "pre_bid_discarded");
    assert_eq!(kinds(&shop, &dan).await, "");
}

#[tokio::test]
async fn nothing_that_the_previous_release_cannot_read_is_stored_before_the_upgrade() {
    let shop = Shop::new().await;
    shop.edge.fake.set_cluster_version(8);
    let [ann, bob] = ["ann", "bob"].map(|name| shop.edge.member(name));
    let show = create_show(&shop, &[item("jar")]).await;
    shop.ok(Method::PUT, "me/reminders/jar", &ann, json!({})).await;
    pre_bid(&shop, &ann, "jar", 2_000).await;
    pre_bid(&shop, &bob, "jar", 3_000).await;
    shop.skip(0).await;
    start_first(&shop, &show).await;
    shop.close_all().await;
    assert_eq!(kinds(&shop, &ann).await, "");
    assert_eq!(
        shop.get("me/notifications", &ann).await["reminders"][0]["auction"],
        "jar"
    );
}

/// Creates a show with a lot of which `ann` wants to be reminded, also by e-mail. Returns its path.
async fn set_reminder(shop: &Shop, ann: &TestUser) -> String {
    let by_mail = json!({"channels": [{"topic": "reminders", "email": true}]});
    shop.ok(Method::POST, "me/email/preferences", ann, by_mail).await;
    let show = create_show(shop, &[item("jar")]).await;
    shop.ok(Method::PUT, "me/reminders/jar", ann, json!({})).await;
    shop.skip(0).await;
    show
}

#[tokio::test]
async fn a_reminder_that_an_outage_delays_past_the_close_is_not_mailed() {
    let (server, shop, ann) = set_up().await;
    let show = set_reminder(&shop, &ann).await;
    shop.edge.fake.block_partition(Some(&ann.id));
    let next = format!("{show}/next");
    shop.ok(Method::POST, &next, &shop.seller, json!({"after": null})).await;
    shop.edge.fake.advance(60_000);
    shop.edge.fake.block_partition(None);
    shop.skip(DELAY_MS).await;
    server.take::<0>();
}

#[tokio::test]
async fn a_reminder_is_stored_and_mailed_at_once_and_leaves_the_summary_at_the_close() {
    let (server, shop, ann) = set_up().await;
    let show = set_reminder(&shop, &ann).await;
    start_first(&shop, &show).await;
    assert_eq!(kinds(&shop, &ann).await, "lot_due");
    let [mail] = server.take();
    assert_eq!(mail["Subject"], "Reminder: a lot is coming up: A teapot");

    let mut socket = shop.edge.authed_socket(&ann).await;
    socket.send(json!({"t": "watch", "what": "summary"})).await;
    let mut reminders = async || socket.until(&["summary"]).await["summary"]["reminders"].take();
    assert_eq!(reminders().await[0]["auction"], "jar");
    shop.close_all().await;
    while reminders().await != json!([]) {}
    assert_eq!(kinds(&shop, &ann).await, "lot_due");
}

#[tokio::test]
async fn each_refund_has_its_own_notice_and_amount() {
    let (server, shop, ann) = set_up().await;
    shop.edge.live(&shop.seller, "jar").await;
    assert_eq!(shop.edge.bid("jar", &ann, "k", 30_000).await.0, 200);
    shop.close_all().await;
    shop.pay("jar", &ann).await;
    let total = shop.get("orders/jar", &ann).await["total"].as_u64().unwrap();
    shop.skip(DELAY_MS).await;
    server.take::<1>();

    let refunds = async || {
        let mut items = inbox(&shop, &ann).await;
        items.retain(|item| item["kind"] == "refunded");
        items
    };
    let mut earlier = Vec::new();
    for (key, amount) in [("a", 2_000), ("b", 3_000), ("c", 3_000)] {
        let refund = json!({"action": "refund_part", "amount": amount});
        for _attempt in 0..2 {
            let request = shop.edge.request(Method::POST, "orders/jar/actions", &shop.seller);
            let (status, body) = send_json(request.header("idempotency-key", key).json(&refund)).await;
            assert_eq!(status, 200, "{body}");
        }
        let now = refunds().await;
        assert_eq!(now[..now.len() - 1], earlier);
        earlier = now;
    }
    shop.act("jar", &shop.seller, "cancel", "refund_due").await;
    shop.act("jar", &shop.seller, "confirm_refund", "refunded").await;
    let amounts = Vec::from_iter(refunds().await.into_iter().map(|mut item| item["amount"].take()));
    assert_eq!(amounts, [2_000, 3_000, 3_000, total - 8_000]);
    shop.skip(3_600_000).await;
    let [mail] = server.take();
    assert_eq!(mail["plain"].matches("A refund was issued").count(), 4);
    assert_eq!(mail["plain"].matches("Amount: ₩3,000").count(), 2);
}
