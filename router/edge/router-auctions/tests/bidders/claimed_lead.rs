//! An account's bids while a guest that it has claimed is leading.

use super::{assert_refused, bid, lot, shop, start};
use commerce::orders::guests::OWNER_RECORD;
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
    for edge_has in ["replica", "room", "neither"] {
        let shop = shop().await;
        let (edge, ann, bob) = (&shop.edge, &shop.edge.member("ann"), &shop.edge.member("bob"));
        if edge_has == "replica" {
            edge.fake.replica_here();
        }
        let guest = led_by_guest(&shop).await;
        let mut viewer = edge.authed_socket(bob).await;
        if edge_has == "room" {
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
    let guest = led_by_guest(&shop).await;
    let mut socket = edge.authed_socket(ann).await;
    assert_eq!(socket.bid("jar", "first", 2_000).await["verdict"]["ok"], true);
    shop.post("me/guests", ann, json!({"token": guest.token})).await;
    assert_refused(edge, "jar", ann, 5_000, "leading").await;
    assert_eq!(socket.bid("jar", "first", 2_000).await["verdict"]["ok"], true);
    assert_eq!(bid(edge, "jar", ann, json!({"amount": 40_000})).await, "ok");
}

#[tokio::test]
async fn a_bid_at_the_last_moment_is_rejected_too() {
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
        assert_refused(edge, "jar", ann, 2_000, "leading").await;
    }
}

#[tokio::test]
async fn a_claim_does_not_wait_for_a_stalled_auction_and_reaches_it_later() {
    let shop = shop().await;
    let (edge, ann) = (&shop.edge, &shop.edge.member("ann"));
    let guest = led_by_guest(&shop).await;
    let stall = edge.fake.stall().await;
    shop.post("me/guests", ann, json!({"token": guest.token})).await;
    drop(stall);
    edge.fake.skip_wall_time(60_000);
    edge.fake.finish_jobs().await;
    assert_refused(edge, "jar", ann, 2_000, "leading").await;
}

#[tokio::test]
async fn a_claim_sends_commands_only_to_the_guests_auctions() {
    for is_outbid in [false, true] {
        let shop = shop().await;
        let (edge, ann) = (&shop.edge, &shop.edge.member("ann"));
        let guest = led_by_guest(&shop).await;
        if is_outbid {
            assert_eq!(bid(edge, "jar", ann, json!({"amount": 11_000})).await, "ok");
        }
        let before = edge.fake.command_count();
        shop.post("me/guests", ann, json!({"token": guest.token})).await;
        edge.fake.finish_jobs().await;
        assert_eq!(edge.fake.command_count() > before, !is_outbid);
    }
}

#[tokio::test]
async fn an_account_can_meet_the_reserve_that_its_guest_has_missed() {
    let shop = shop().await;
    let (edge, ann) = (&shop.edge, &shop.edge.member("ann"));
    let (guest, mut jar) = (edge.guest("bidder").await, lot("jar", "anyone"));
    jar["reserve"] = json!(20_000);
    start(&shop, jar).await;
    assert_eq!(bid(edge, "jar", &guest, json!({"amount": 10_000})).await, "ok");
    shop.post("me/guests", ann, json!({"token": guest.token})).await;
    assert_eq!(
        bid(edge, "jar", ann, json!({"amount": 30_000, "max": true})).await,
        "ok"
    );
    assert_eq!(edge.fake.view("jar").unwrap().price, 20_000);
    assert_refused(edge, "jar", &guest, 25_000, "leading").await;
}

#[tokio::test]
async fn a_restored_shard_regains_a_claim_that_the_guests_shard_has_kept() {
    let shop = shop().await;
    let (edge, ann) = (&shop.edge, &shop.edge.member("ann"));
    let guest = led_by_guest(&shop).await;
    // They put `jar` beyond the first page of its shard's scan.
    for number in 0..60 {
        start(&shop, lot(&format!("cup{number}"), "anyone")).await;
    }
    edge.fake.finish_jobs().await;
    edge.fake
        .put_record("guest_owner", &guest.id, OWNER_RECORD, &json!({"account": ann.id}));
    edge.fake.rewind(&edge.fake.back_up());
    edge.fake.finish_jobs().await;
    assert_refused(edge, "jar", ann, 2_000, "leading").await;
}

#[tokio::test]
async fn the_upgrade_records_an_earlier_claim() {
    let shop = shop().await;
    let (edge, ann) = (&shop.edge, &shop.edge.member("ann"));
    let guest = led_by_guest(&shop).await;
    edge.fake
        .put_record("guest_owner", &guest.id, "owner", &json!({"account": ann.id}));
    edge.fake.put_record("claimed_guest", &ann.id, &guest.id, &json!({}));
    edge.migrate().await;
    edge.fake.finish_jobs().await;
    assert_refused(edge, "jar", ann, 2_000, "leading").await;
}
