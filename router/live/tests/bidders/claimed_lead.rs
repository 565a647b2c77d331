//! An account's bids while a guest that it has claimed is leading.

use super::{assert_refused, bid, lot, shop, start};
use router_testkit::{harness::TestUser, shop::Shop};
use serde_json::json;

/// Starts `jar`, and returns the guest who leads it with a maximum of 10,000.
async fn led_by_guest(shop: &Shop) -> TestUser {
    let (guest, mut jar) = (shop.edge.guest("bidder").await, lot("jar", "anyone"));
    jar["buy_now"] = json!(40_000);
    start(shop, jar).await;
    let maximum = json!({"amount": 10_000, "max": true});
    assert_eq!(bid(&shop.edge, "jar", &guest, maximum).await, "ok");
    guest
}

#[tokio::test]
async fn an_account_cannot_raise_the_price_for_its_own_guest_until_that_guest_is_outbid() {
    for leader_known_from in ["replica", "room"] {
        let shop = shop().await;
        let (edge, ann, bob) = (&shop.edge, &shop.edge.member("ann"), &shop.edge.member("bob"));
        if leader_known_from == "replica" {
            edge.fake.replica_here();
        }
        let guest = led_by_guest(&shop).await;
        let mut viewer = edge.authed_socket(bob).await;
        if leader_known_from == "room" {
            viewer.join("jar").await;
        }
        shop.post("me/guests", ann, json!({"token": guest.token})).await;
        for amount in [5_000, 20_000] {
            assert_refused(edge, "jar", ann, amount, "leading").await;
        }
        assert_eq!(edge.fake.view("jar").unwrap().price, 1_000);
        assert_eq!(bid(edge, "jar", bob, json!({"amount": 11_000})).await, "ok");
        assert_eq!(bid(edge, "jar", ann, json!({"amount": 12_000})).await, "ok");
    }
}

#[tokio::test]
async fn a_retry_from_before_the_claim_keeps_its_verdict_and_buy_now_stays_possible() {
    let shop = shop().await;
    let (edge, ann) = (&shop.edge, &shop.edge.member("ann"));
    edge.fake.replica_here();
    let guest = led_by_guest(&shop).await;
    let mut socket = edge.authed_socket(ann).await;
    assert_eq!(socket.bid("jar", "first", 2_000).await["verdict"]["ok"], true);
    shop.post("me/guests", ann, json!({"token": guest.token})).await;
    assert_refused(edge, "jar", ann, 5_000, "leading").await;
    assert_eq!(socket.bid("jar", "first", 2_000).await["verdict"]["ok"], true);
    assert_eq!(bid(edge, "jar", ann, json!({"amount": 40_000})).await, "ok");
}

#[tokio::test]
async fn a_bid_does_not_wait_for_the_check_if_the_close_is_near_or_unknown() {
    for has_replica in [true, false] {
        let shop = shop().await;
        let (edge, ann) = (&shop.edge, &shop.edge.member("ann"));
        if has_replica {
            edge.fake.replica_here();
        }
        let guest = led_by_guest(&shop).await;
        shop.post("me/guests", ann, json!({"token": guest.token})).await;
        let ends_at = edge.fake.view("jar").unwrap().ends_at.unwrap();
        edge.fake.advance(ends_at.0 - edge.fake.now() - 200);
        // The check would have rejected this bid.
        assert_eq!(bid(edge, "jar", ann, json!({"amount": 2_000})).await, "ok");
    }
}
