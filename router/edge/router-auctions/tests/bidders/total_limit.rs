//! The sum of a new bidder's unpaid wins, and the pre-bids of a bidder who may no longer bid.

use super::{LIMIT, Member, assert_refused, bid, lot, start, strict_options};
use reqwest::Method;
use router::ports::Records as _;
use router_testkit::wait::wait_until;
use router_testkit::{
    harness::{TestUser, item},
    shop::Shop,
};
use serde_json::{Value, json};

async fn polling_shop() -> Shop {
    let mut options = strict_options();
    options.intervals.restrictions_poll_ms = 10;
    Shop::with(options).await
}

async fn win(shop: &Shop, id: &str, buyer: &TestUser, amount: u64) {
    start(shop, lot(id, "anyone")).await;
    assert_eq!(bid(&shop.edge, id, buyer, json!({"amount": amount})).await, "ok");
    shop.close_all().await;
}

/// Waits until the edge has polled whether a bidder is at the limit.
async fn await_limit(shop: &Shop, who: &TestUser, expected: bool) {
    shop.edge.fake.finish_jobs().await;
    let tokens = shop.edge.edge.tokens();
    let token = tokens.verify(&who.token).unwrap();
    let is_polled = async || (tokens.bidder(&token).rights.0 & auction::standing::AT_LIMIT != 0) == expected;
    wait_until(&format!("being at the limit is {expected}"), is_polled).await;
}

/// Schedules an auction for the year 2100, and places a pre-bid of 2,000 on it.
async fn pre_bid(shop: &Shop, lot: Value, who: &TestUser) {
    let path = format!("auctions/{}", lot["id"].as_str().unwrap());
    shop.post("auctions", &shop.seller, lot).await;
    let time = json!({"start_at_ms": 4_102_444_800_000_u64});
    shop.post(&format!("{path}/schedule"), &shop.seller, time).await;
    shop.ok(Method::PUT, &format!("{path}/pre-bid"), who, json!({"amount": 2_000}))
        .await;
}

async fn has_pre_bid(shop: &Shop, id: &str, who: &TestUser) -> bool {
    shop.edge.fake.finish_jobs().await;
    shop.get(&format!("auctions/{id}/pre-bid"), who).await["amount"] == 2_000
}

async fn admit(shop: &Shop, id: &str, who: &TestUser) {
    let path = format!("auctions/{id}/bidders/{}", who.id);
    shop.ok(Method::PUT, &path, &shop.seller, json!({"status": "admitted"}))
        .await;
}

#[tokio::test]
async fn unpaid_wins_that_add_up_to_the_limit_stop_a_bidder_until_one_is_paid_or_cancelled() {
    for (action, state) in [("confirm_payment", "paid"), ("cancel", "canceled")] {
        let shop = polling_shop().await;
        let (edge, guest) = (&shop.edge, &shop.edge.guest("bidder").await);
        win(&shop, "a", guest, LIMIT / 2).await;
        assert!(edge.fake.led_records("bidder_restrictions").is_empty());
        shop.check_out("a", guest).await;
        shop.act("a", guest, "report_payment", "payment_reported").await;
        win(&shop, "b", guest, LIMIT / 2).await;
        await_limit(&shop, guest, true).await;
        for id in ["jar", "admitted"] {
            start(&shop, lot(id, "anyone")).await;
        }
        assert_refused(edge, "jar", guest, 1_000, "new_bidder_limit").await;
        admit(&shop, "admitted", guest).await;
        assert_eq!(bid(edge, "admitted", guest, json!({"amount": 1_000})).await, "ok");

        shop.check_out("b", guest).await;
        shop.act("b", &shop.seller, action, state).await;
        await_limit(&shop, guest, false).await;
        assert_eq!(bid(edge, "jar", guest, json!({"amount": 1_000})).await, "ok");
    }
}

#[tokio::test]
async fn a_listed_win_without_an_unpaid_order_stops_nobody() {
    let shop = polling_shop().await;
    let (fake, ann) = (&shop.edge.fake, &shop.edge.member("ann"));
    let lost = json!({"order": {"seller": "sue", "order": 1}, "auction": "lost", "amount": LIMIT, "currency": "KRW"});
    fake.put_record(
        "bidder_unpaid_wins",
        &ann.id,
        "",
        &json!({"wins": [lost], "is_at_limit": false}),
    );
    // The refusal has the list checked.
    start(&shop, lot("a", "anyone")).await;
    assert_eq!(
        bid(&shop.edge, "a", ann, json!({"amount": 1_000})).await,
        "new_bidder_limit"
    );
    fake.finish_jobs().await;
    assert_eq!(bid(&shop.edge, "a", ann, json!({"amount": 1_000})).await, "ok");
    shop.close_all().await;
    assert!(fake.led_records("bidder_restrictions").is_empty());
    shop.act("a", &shop.seller, "cancel", "canceled").await;
    fake.finish_jobs().await;
    assert!(fake.led_records("bidder_unpaid_wins").is_empty());
}

#[tokio::test]
async fn wins_are_not_counted_for_an_established_bidder() {
    let shop = polling_shop().await;
    let ann = &shop.edge.member("ann");
    shop.sell("cup", ann).await;
    shop.check_out("cup", ann).await;
    shop.act("cup", &shop.seller, "confirm_payment", "paid").await;
    shop.edge.fake.finish_jobs().await;
    win(&shop, "a", ann, LIMIT).await;
    assert!(shop.edge.fake.led_records("bidder_unpaid_wins").is_empty());
}

#[tokio::test]
async fn a_bidder_who_stays_at_the_limit_loses_the_pre_bids_that_it_covers() {
    let shop = polling_shop().await;
    let guest = &shop.edge.guest("bidder").await;
    for id in ["jar", "admitted"] {
        pre_bid(&shop, lot(id, "anyone"), guest).await;
    }
    admit(&shop, "admitted", guest).await;
    // The pre-bids have reserved a part of the limit, so only an admitted bidder can win this much.
    start(&shop, lot("a", "anyone")).await;
    admit(&shop, "a", guest).await;
    assert_eq!(bid(&shop.edge, "a", guest, json!({"amount": LIMIT})).await, "ok");
    shop.close_all().await;
    assert!(has_pre_bid(&shop, "jar", guest).await, "there is time to pay");
    shop.skip(121_000).await;
    assert!(!has_pre_bid(&shop, "jar", guest).await);
    assert!(has_pre_bid(&shop, "admitted", guest).await);
}

#[tokio::test]
async fn a_suspension_drops_the_pre_bids_on_lots_with_a_level() {
    let shop = polling_shop().await;
    let ann = &Member::sign_in(&shop.edge, "ann").await.user;
    pre_bid(&shop, lot("jar", "account"), ann).await;
    pre_bid(&shop, item("plain"), ann).await;
    for (id, stands) in [("a", true), ("b", false)] {
        shop.sell(id, ann).await;
        shop.act(id, ann, "cancel", "canceled").await;
        assert_eq!(has_pre_bid(&shop, "jar", ann).await, stands);
    }
    assert!(has_pre_bid(&shop, "plain", ann).await);
    let with_old_token = shop.send(Method::PUT, "auctions/jar/pre-bid", ann, json!({"amount": 2_000}));
    assert_eq!(with_old_token.await.1["code"], "suspended");
}

#[tokio::test]
async fn an_account_exports_and_erases_the_pre_bids_of_its_guest() {
    let shop = polling_shop().await;
    let (ann, guest) = (&shop.edge.member("ann"), &shop.edge.guest("bidder").await);
    pre_bid(&shop, item("jar"), guest).await;
    shop.post("me/guests", ann, json!({"token": guest.token})).await;
    let export = shop.get("me/export", ann).await;
    assert_eq!(export["pre_bids"], json!([{"auction": "jar", "amount": 2_000}]));
    shop.ok(Method::DELETE, "me", ann, json!({})).await;
    shop.post("auctions/jar/start", &shop.seller, json!({})).await;
    assert_eq!(shop.edge.fake.view("jar").unwrap().bids, 0);
}

#[tokio::test]
async fn claiming_a_guest_whose_strike_suspends_the_account_drops_the_pre_bids_of_both() {
    let shop = polling_shop().await;
    let (ann, guest) = (&shop.edge.member("ann"), &shop.edge.guest("bidder").await);
    for (won, waiting, who) in [("a", "jar", ann), ("b", "cup", guest)] {
        pre_bid(&shop, lot(waiting, "anyone"), who).await;
        shop.sell(won, who).await;
        shop.act(won, who, "cancel", "canceled").await;
        assert!(has_pre_bid(&shop, waiting, who).await);
    }
    shop.post("me/guests", ann, json!({"token": guest.token})).await;
    assert!(!has_pre_bid(&shop, "jar", ann).await);
    assert!(!has_pre_bid(&shop, "cup", ann).await);
}
