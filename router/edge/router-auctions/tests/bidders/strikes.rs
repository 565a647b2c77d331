//! The limit for new bidders, and strikes for unpaid wins.

use super::{LIMIT, Member, assert_refused, bid, lot, shop, start};
use auction::Rights;
use reqwest::Method;
use router::ports::Records as _;
use router_testkit::{harness::TestUser, shop::Shop};
use serde_json::json;

async fn win_and_cancel(shop: &Shop, lot: &str, buyer: &TestUser, canceller: &TestUser) {
    shop.sell(lot, buyer).await;
    shop.ok(
        Method::POST,
        &format!("orders/{lot}/actions"),
        canceller,
        json!({"action": "cancel"}),
    )
    .await;
    shop.edge.fake.finish_jobs().await;
}

async fn strike_count(shop: &Shop, who: &TestUser) -> usize {
    shop.get("me/bidding", who).await["strikes"].as_array().unwrap().len()
}

#[tokio::test]
async fn a_new_bidder_is_limited_unless_the_seller_approves() {
    let shop = shop().await;
    let (edge, guest) = (&shop.edge, shop.edge.guest("bidder").await);
    let mut jar = lot("jar", "anyone");
    jar["buy_now"] = json!(LIMIT * 4);
    start(&shop, jar).await;
    for amount in [LIMIT + 1, LIMIT * 4, 99_000_000] {
        assert_refused(edge, "jar", &guest, amount, "new_bidder_limit").await;
    }
    assert_eq!(bid(edge, "jar", &guest, json!({"amount": LIMIT})).await, "ok");
    let approval = json!({"status": "admitted", "up_to": LIMIT * 2});
    shop.ok(
        Method::PUT,
        &format!("auctions/jar/bidders/{}", guest.id),
        &shop.seller,
        approval,
    )
    .await;
    assert_eq!(
        bid(edge, "jar", &guest, json!({"amount": LIMIT * 2, "max": true})).await,
        "ok"
    );
    assert_refused(edge, "jar", &guest, LIMIT * 3, "limit").await;

    let (mut dear, mut dollars) = (lot("dear", "anyone"), lot("dollars", "anyone"));
    (dear["start_price"], dollars["currency"]) = (json!(LIMIT * 10), json!("USD"));
    assert_eq!(start(&shop, dear).await["new_bidder_limit"], LIMIT);
    assert_eq!(start(&shop, dollars).await["new_bidder_limit"], json!(null));
}

#[tokio::test]
async fn a_paid_order_lifts_the_limit_and_a_strike_restores_it() {
    let shop = shop().await;
    let (edge, mut ann) = (&shop.edge, Member::sign_in(&shop.edge, "ann").await);
    shop.sell("cup", &ann.user).await;
    shop.check_out("cup", &ann.user).await;
    shop.act("cup", &ann.user, "report_payment", "payment_reported").await;
    edge.fake.finish_jobs().await;
    assert_eq!(ann.refresh(edge).await, json!(null), "the buyer's word is not enough");
    shop.act("cup", &shop.seller, "confirm_payment", "paid").await;
    edge.fake.finish_jobs().await;
    assert_eq!(ann.refresh(edge).await, json!(["established"]));
    start(&shop, lot("jar", "account")).await;
    assert_eq!(bid(edge, "jar", &ann.user, json!({"amount": LIMIT * 2})).await, "ok");
    win_and_cancel(&shop, "pot", &ann.user, &ann.user).await;
    assert_eq!(ann.refresh(edge).await, json!(null));
}

#[tokio::test]
async fn unpaid_wins_suspend_a_bidder_until_they_expire() {
    let shop = shop().await;
    let (edge, mut ann) = (&shop.edge, Member::sign_in(&shop.edge, "ann").await);
    shop.sell_in_show(&[("a", &ann.user), ("b", &ann.user)]).await;
    // The closes have put shard time ahead of the wall clock, and both wins must precede the strike.
    shop.skip_days(1).await;
    shop.act("a", &ann.user, "cancel", "canceled").await;
    shop.skip_days(3).await;
    assert_eq!(strike_count(&shop, &ann.user).await, 1, "one order earns one strike");
    shop.sell("c", &ann.user).await;
    shop.skip_days(3).await;
    let record = shop.get("me/bidding", &ann.user).await;
    assert_eq!(record["strikes"][1]["auction"], "c");
    assert_eq!(record["suspended_until_ms"], record["strikes"][0]["expires_ms"]);
    assert_eq!(ann.refresh(edge).await, json!(["suspended"]));
    start(&shop, lot("jar", "anyone")).await;
    assert_refused(edge, "jar", &ann.user, 1_000, "suspended").await;
    shop.skip_days(85).await;
    let record = shop.get("me/bidding", &ann.user).await;
    assert!(
        record["strikes"][0]["auction"] == "c" && record.get("suspended_until_ms").is_none(),
        "{record}"
    );
    shop.skip_days(10).await;
    assert_eq!(edge.fake.led_records("bidder_strikes").len(), 0);
}

#[tokio::test]
async fn a_sellers_cancellation_and_a_declined_offer_are_no_strikes() {
    let shop = shop().await;
    let (ann, bob) = (&shop.edge.member("ann"), &shop.edge.member("bob"));
    shop.sell_over("jar", ann, bob).await;
    shop.act("jar", &shop.seller, "cancel", "canceled").await;
    shop.ok(Method::POST, "orders/jar/offers", &shop.seller, json!({"offer": 2}))
        .await;
    shop.skip_days(3).await;
    assert_eq!(shop.get("orders/jar", bob).await["state"], "canceled");
    assert_eq!([strike_count(&shop, ann).await, strike_count(&shop, bob).await], [0, 0]);
}

#[tokio::test]
async fn a_guests_strikes_follow_them_into_an_account_until_staff_clear_them() {
    let shop = shop().await;
    let (edge, mut guest) = (&shop.edge, shop.edge.guest("bidder").await);
    for lot in ["a", "b"] {
        win_and_cancel(&shop, lot, &guest, &guest).await;
    }
    let renewed = shop.ok(Method::POST, "auth/guest", &guest, json!({})).await;
    guest.token = renewed["token"].as_str().unwrap().into();
    start(&shop, lot("jar", "anyone")).await;
    assert_refused(edge, "jar", &guest, 1_000, "suspended").await;
    let mut ann = Member::sign_in(edge, "ann").await;
    shop.ok(Method::POST, "me/guests", &ann.user, json!({"token": guest.token}))
        .await;
    assert_eq!(ann.refresh(edge).await, json!(["suspended"]));
    let export = shop.get("me/export", &ann.user).await;
    assert_eq!(export["bidding"]["strikes"][1]["auction"], "b");

    let (staff, path) = (shop.staff(Rights::MODERATOR), "admin/bidders/m-ann/strikes");
    assert_eq!(shop.get("admin/bidders/m-ann", &staff).await, export["bidding"]);
    assert_eq!(shop.send(Method::DELETE, path, &ann.user, json!({})).await.0, 403);
    assert_eq!(
        shop.ok(Method::DELETE, path, &staff, json!({})).await["strikes"],
        json!([])
    );
    assert_eq!(ann.refresh(edge).await, json!(null));
    assert_eq!(bid(edge, "jar", &ann.user, json!({"amount": 1_000})).await, "ok");
}

#[tokio::test]
async fn staff_do_not_clear_a_strike_that_they_have_not_seen() {
    let shop = shop().await;
    let (staff, guest) = (shop.staff(Rights::MODERATOR), shop.edge.guest("bidder").await);
    let (path, mut etags) = (format!("admin/bidders/{}", guest.id), Vec::new());
    for lot in ["a", "b"] {
        win_and_cancel(&shop, lot, &guest, &guest).await;
        etags.push(shop.get(&path, &staff).await["etag"].take());
    }
    // The last request is a retry.
    for (etag, status, left) in [(&etags[0], 412, 2), (&etags[1], 200, 0), (&etags[1], 200, 0)] {
        let request = shop.edge.request(Method::DELETE, &format!("{path}/strikes"), &staff);
        let response = request.header("if-match", etag.as_str().unwrap()).send().await;
        assert_eq!(response.unwrap().status(), status);
        assert_eq!(strike_count(&shop, &guest).await, left);
    }
}

#[tokio::test]
async fn erasure_deletes_paid_orders_and_keeps_strikes() {
    let shop = shop().await;
    let ann = &shop.edge.member("ann");
    shop.sell("cup", ann).await;
    shop.check_out("cup", ann).await;
    shop.act("cup", &shop.seller, "confirm_payment", "paid").await;
    win_and_cancel(&shop, "jar", ann, ann).await;
    let counts = || ["bidder_paid_orders", "bidder_strikes"].map(|kind| shop.edge.fake.led_records(kind).len());
    assert_eq!(counts(), [1, 1]);
    shop.ok(Method::DELETE, "me", ann, json!({})).await;
    assert_eq!(counts(), [0, 1]);
}
