//! A new bidder's bids on lots that run at the same time.

use super::{LIMIT, Member, assert_refused, bid, lot, start, strict_options};
use auction::Action;
use futures_util::future::join_all;
use router::{Options, ports::Records as _};
use router_testkit::{
    harness::{TestEdge, item},
    shop::Shop,
};
use serde_json::json;
use std::time::Duration;
use tokio::time::timeout;

async fn running(lots: &[&str]) -> Shop {
    let shop = Shop::with(strict_options()).await;
    for id in lots {
        start(&shop, lot(id, "anyone")).await;
    }
    shop
}

#[tokio::test]
async fn concurrent_bids_on_two_edges_share_one_limit() {
    let lots = ["a", "b", "c", "d", "e", "f"];
    let shop = running(&lots).await;
    let other = TestEdge::over(shop.edge.fake.clone(), strict_options(), |ports| ports).await;
    let guest = shop.edge.guest("bidder").await;
    let edges = [&shop.edge, &other].into_iter().cycle();
    let bids = edges
        .zip(lots)
        .map(|(edge, id)| bid(edge, id, &guest, json!({"amount": LIMIT / 2})));
    let mut codes = join_all(bids).await;
    codes.retain(|code| code != "new_bidder_limit");
    assert_eq!(codes, ["ok", "ok"]);
}

#[tokio::test]
async fn a_maximum_counts_until_it_is_outbid_and_a_win_until_it_ends() {
    let shop = running(&["a", "b"]).await;
    let edge = &shop.edge;
    let ann = &edge.member("ann");
    let most = LIMIT - 1_000;
    assert_eq!(bid(edge, "a", ann, json!({"amount": most, "max": true})).await, "ok");
    assert_refused(edge, "b", ann, 2_000, "new_bidder_limit").await;
    assert_eq!(
        bid(edge, "a", &edge.member("bob"), json!({"amount": LIMIT})).await,
        "ok"
    );
    edge.authed_socket(ann).await.bid("b", "k", most).await;
    assert_eq!(edge.fake.view("b").unwrap().price, most);

    shop.close_all().await;
    start(&shop, lot("c", "anyone")).await;
    assert_refused(edge, "c", ann, 2_000, "new_bidder_limit").await;
    shop.act("b", &shop.seller, "cancel", "canceled").await;
    edge.fake.finish_jobs().await;
    assert_eq!(bid(edge, "c", ann, json!({"amount": LIMIT})).await, "ok");
}

#[tokio::test]
async fn a_bid_that_never_took_effect_stops_counting() {
    let shop = running(&["a"]).await;
    let ann = &shop.edge.member("ann");
    let mut private = lot("private", "anyone");
    private["approval"] = json!(true);
    start(&shop, private).await;
    assert_eq!(
        bid(&shop.edge, "private", ann, json!({"amount": LIMIT})).await,
        "approval"
    );
    shop.skip(6 * strict_options().deadline_ms).await;
    assert_eq!(bid(&shop.edge, "a", ann, json!({"amount": LIMIT})).await, "ok");
    shop.close_all().await;
    assert!(shop.edge.fake.led_records("bid_reservations").is_empty());
}

#[tokio::test]
async fn nothing_is_reserved_for_an_established_bidder() {
    let shop = running(&[]).await;
    let mut ann = Member::sign_in(&shop.edge, "ann").await;
    shop.sell("cup", &ann.user).await;
    shop.check_out("cup", &ann.user).await;
    shop.act("cup", &shop.seller, "confirm_payment", "paid").await;
    shop.edge.fake.finish_jobs().await;
    ann.refresh(&shop.edge).await;
    for id in ["a", "b"] {
        start(&shop, lot(id, "anyone")).await;
        assert_eq!(bid(&shop.edge, id, &ann.user, json!({"amount": LIMIT})).await, "ok");
    }
    assert!(shop.edge.fake.led_records("bid_reservations").is_empty());
}

#[tokio::test]
async fn a_bid_in_a_rehearsal_uses_none_of_the_limit() {
    let shop = running(&["a"]).await;
    let seller = &shop.seller;
    let id_of = |body: serde_json::Value| body["id"].as_str().unwrap().to_owned();
    let real = id_of(shop.post("shows", seller, json!({"title": "Tea"})).await);
    let show = id_of(shop.post(&format!("shows/{real}/rehearsal"), seller, json!({})).await);
    let mut limited = lot("", "anyone");
    limited["id"] = json!(null);
    limited["rehearsal"] = json!(show);
    let copy = id_of(shop.post("auctions", seller, limited).await);
    shop.post(&format!("shows/{show}/lots"), seller, json!({"auction": copy}))
        .await;
    shop.post(&format!("shows/{show}/next"), seller, json!({})).await;
    let ann = &shop.edge.member("ann");
    for id in [copy.as_str(), "a"] {
        assert_eq!(bid(&shop.edge, id, ann, json!({"amount": LIMIT})).await, "ok");
    }
}

#[tokio::test]
async fn the_first_bid_on_a_watched_lot_does_not_wait_for_a_read_of_its_terms() {
    let shop = running(&["joined-late"]).await;
    let edge = &shop.edge;
    let mut socket = edge.authed_socket(&edge.member("ann")).await;
    socket.join("joined-late").await;
    shop.post("auctions", &shop.seller, lot("joined-early", "anyone")).await;
    let time = json!({"start_at_ms": 4_102_444_800_000_u64});
    shop.post("auctions/joined-early/schedule", &shop.seller, time).await;
    socket.join("joined-early").await;
    let reads = edge.fake.reads();
    let start = Action::Start { schedule_version: None };
    edge.fake.act("joined-early", &shop.seller.id, start).outcome.unwrap();
    let is_read = timeout(Duration::from_secs(30), edge.fake.wait_for_reads(reads + 1)).await;
    is_read.expect("the room reads the lot once it has opened");
    // A join waits for that read to end.
    edge.authed_socket(&edge.member("bob")).await.join("joined-early").await;

    edge.fake.block_reads(true);
    for id in ["joined-late", "joined-early"] {
        let response = socket.bid(id, "k", 2_000).await;
        assert_eq!(response["verdict"]["ok"], true, "{id}: {response}");
    }
    assert_eq!(edge.fake.led_records("bid_reservations").len(), 1);
}

#[tokio::test]
async fn a_lot_that_gets_a_limit_after_a_restore_counts_towards_it() {
    let shop = running(&["other"]).await;
    let edge = &shop.edge;
    let ann = &edge.member("ann");
    let backup = edge.fake.back_up();
    start(&shop, item("jar")).await;
    assert_eq!(bid(edge, "jar", ann, json!({"amount": LIMIT})).await, "ok");

    edge.fake.rewind(&backup);
    edge.fake.advance_map_epoch();
    start(&shop, lot("jar", "anyone")).await;
    assert_eq!(bid(edge, "other", ann, json!({"amount": LIMIT})).await, "ok");
    assert_refused(edge, "jar", ann, 2_000, "new_bidder_limit").await;
}

#[tokio::test]
async fn terms_from_a_room_that_has_not_seen_a_restore_are_forgotten() {
    let shop = running(&["other"]).await;
    let edge = &shop.edge;
    let ann = &edge.member("ann");
    let without_jar = edge.fake.back_up();
    start(&shop, lot("jar", "anyone")).await;
    let with_limit = edge.fake.back_up();
    edge.fake.rewind(&without_jar);
    start(&shop, item("jar")).await;
    let mut socket = edge.authed_socket(ann).await;
    socket.join("jar").await;

    // The new map arrives before the room's feed ends.
    edge.fake.advance_map_epoch();
    assert_eq!(bid(edge, "jar", ann, json!({"amount": 2_000})).await, "ok");
    edge.fake.rewind(&with_limit);
    socket.until(&["snap"]).await;
    assert_eq!(bid(edge, "other", ann, json!({"amount": LIMIT})).await, "ok");
    assert_refused(edge, "jar", ann, 2_000, "new_bidder_limit").await;
}

#[tokio::test]
async fn a_replica_that_has_not_seen_a_restore_cannot_hide_a_limit() {
    let shop = running(&["other"]).await;
    let edge = &shop.edge;
    let ann = &edge.member("ann");
    let backup = edge.fake.back_up();
    start(&shop, item("jar")).await;
    for node in 1..=3 {
        edge.fake.partition(node, "jar");
    }

    edge.fake.rewind(&backup);
    edge.fake.advance_map_epoch();
    start(&shop, lot("jar", "anyone")).await;
    assert_eq!(bid(edge, "other", ann, json!({"amount": LIMIT})).await, "ok");
    assert_refused(edge, "jar", ann, 2_000, "new_bidder_limit").await;
}

#[tokio::test]
async fn one_bidders_waiting_reservations_do_not_delay_anothers() {
    // Ann's bids must not time out before Bob's does.
    let options = Options {
        deadline_ms: 120_000,
        ..strict_options()
    };
    let shop = Shop::with(options).await;
    let edge = &shop.edge;
    let ann = &edge.member("ann");
    let lots: Vec<_> = (0..72).map(|number| format!("lot{number}")).collect();
    for id in &lots {
        start(&shop, lot(id, "anyone")).await;
    }
    start(&shop, item("unlimited")).await;

    edge.fake.block_partition(Some(&ann.id));
    let mut sockets = Vec::new();
    for batch in lots.chunks(8) {
        let mut socket = edge.authed_socket(ann).await;
        for id in batch {
            socket
                .send(json!({"t": "bid", "a": id, "id": id, "amount": 2_000}))
                .await;
        }
        // This verdict shows that the edge has received the bids before it.
        let verdict = socket.bid("unlimited", &format!("after-{}", batch[0]), 2_000).await;
        assert_eq!(verdict["id"], format!("after-{}", batch[0]), "{verdict}");
        sockets.push(socket);
    }
    let bob = &edge.member("bob");
    let bobs_bid = bid(edge, "lot0", bob, json!({"amount": 3_000}));
    assert_eq!(timeout(Duration::from_secs(30), bobs_bid).await.as_deref(), Ok("ok"));
}

#[tokio::test]
async fn a_bid_on_a_lot_without_a_limit_does_not_wait_for_another_lots_reservation() {
    let shop = running(&["limited"]).await;
    let edge = &shop.edge;
    start(&shop, item("unlimited")).await;
    let mut socket = edge.authed_socket(&edge.member("ann")).await;
    socket.join("unlimited").await;

    // The edge has no room for this lot, so its reservation waits for a read.
    edge.fake.block_reads(true);
    socket
        .send(json!({"t": "bid", "a": "limited", "id": "first", "amount": 2_000}))
        .await;
    let response = socket.bid("unlimited", "second", 2_000).await;
    assert_eq!(
        (&response["id"], &response["verdict"]["ok"]),
        (&json!("second"), &json!(true)),
        "{response}"
    );
}

#[tokio::test]
async fn a_new_bidders_countdown_allows_for_the_reservation_on_a_limited_lot() {
    let shop = running(&["limited"]).await;
    start(&shop, item("unlimited")).await;
    let mut socket = shop.edge.authed_socket(&shop.edge.guest("bidder").await).await;
    for (id, reserve_ms) in [("unlimited", json!(null)), ("limited", json!(20))] {
        socket.join(id).await;
        socket.send(json!({"t": "ping", "c": 1})).await;
        assert_eq!(socket.until(&["pong"]).await["reserve_ms"], reserve_ms, "{id}");
    }
}
