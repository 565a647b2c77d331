//! The edge under load: local verdicts, load shedding and viewer counts.

use auction::Id;
use marketplace::account::{AccountOp, Relations};
use router::{Ports, RedisState};
use router_testkit::{
    harness::{TestEdge, options},
    service::Service,
};
use serde_json::json;
use std::process::Command;

#[tokio::test]
async fn a_low_bid_is_rejected_by_the_local_replica() {
    let kit = TestEdge::new().await;
    let (seller, ann, bob) = (
        kit.guest("seller").await,
        kit.guest("bidder").await,
        kit.guest("bidder").await,
    );
    kit.live(&seller, "tea").await;
    kit.fake.replica_here();
    let (mut first, mut second) = (kit.authed_socket(&ann).await, kit.authed_socket(&bob).await);
    assert_eq!(first.bid("tea", "k", 2_000).await["verdict"]["ok"], true);
    let before = kit.fake.command_count();
    for (what, id, amount, ok, code) in [
        ("too low", "l", 1_500, false, json!("low")),
        ("the same again", "l", 1_500, false, json!("low")),
    ] {
        let verdict = second.bid("tea", id, amount).await["verdict"].clone();
        assert_eq!(
            (&verdict["ok"], &verdict["code"]),
            (&json!(ok), &code),
            "{what}: {verdict}"
        );
    }
    let verdict = first.bid("tea", "k", 2_000).await["verdict"].clone();
    assert_eq!(
        (&verdict["ok"], &verdict["dup"]),
        (&json!(true), &json!(true)),
        "a retry: {verdict}"
    );
    let (status, problem) = kit.bid("tea", &bob, "over-http", 1_500).await;
    assert_eq!((status.as_u16(), &problem["code"]), (409, &json!("low")), "{problem}");
    assert_eq!(kit.fake.command_count(), before, "no leader received the bid");
    assert_eq!(second.bid("tea", "m", 3_000).await["verdict"]["ok"], true);
    assert_eq!(
        kit.fake.command_count(),
        before + 1,
        "a bid that may win goes to the leader"
    );
}

#[tokio::test]
async fn an_edge_without_a_replica_rejects_low_bids_but_not_retries_of_accepted_ones() {
    let kit = TestEdge::new().await;
    kit.fake.elsewhere(2);
    let (seller, ann, bob) = (kit.guest("seller").await, kit.member("ann"), kit.member("bob"));
    kit.live(&seller, "tea").await;
    // These two are accepted before the room opens.
    assert_eq!(kit.bid("tea", &ann, "early", 2_000).await.0, 200);
    assert_eq!(kit.bid("tea", &bob, "b1", 3_000).await.0, 200);
    let mut ws = kit.authed_socket(&ann).await;
    ws.join("tea").await;
    // Bids go to the leader until the room has loaded the earlier events.
    for n in 0.. {
        let before = kit.fake.command_count();
        let (_, problem) = kit.bid("tea", &ann, &format!("low{n}"), 1_500).await;
        assert_eq!(problem["code"], "low", "{problem}");
        if kit.fake.command_count() == before {
            break;
        }
    }
    assert_eq!(kit.bid("tea", &ann, "late", 4_000).await.0, 200);
    assert_eq!(kit.bid("tea", &bob, "b2", 5_000).await.0, 200);
    while ws.until(&["event"]).await["event"]["price"] != 5_000 {}
    let before = kit.fake.command_count();
    let verdict = ws.bid("tea", "outbid", 4_500).await["verdict"].clone();
    assert_eq!((&verdict["code"], &verdict["price"]), (&json!("low"), &json!(5_000)));
    assert_eq!(kit.fake.command_count(), before, "no leader received the bid");
    for (id, amount) in [("early", 2_000), ("late", 4_000)] {
        let verdict = ws.bid("tea", id, amount).await["verdict"].clone();
        assert_eq!((&verdict["ok"], &verdict["dup"]), (&json!(true), &json!(true)), "{id}");
    }
    kit.fake.advance(4_000);
    let before = kit.fake.command_count();
    for id in ["quiet1", "quiet2", "quiet3"] {
        assert_eq!(ws.bid("tea", id, 4_500).await["verdict"]["code"], "low");
    }
    assert_eq!(
        kit.fake.command_count(),
        before + 1,
        "one call shows that the room has missed no removal"
    );
}

#[tokio::test]
async fn a_registered_users_bid_costs_one_shard_request() {
    let kit = TestEdge::new().await;
    let (seller, guest, ann) = (kit.guest("seller").await, kit.guest("bidder").await, kit.member("ann"));
    kit.live(&seller, "tea").await;
    let mut ws = kit.authed_socket(&ann).await;
    let first = ws.bid("tea", "first", 1_000).await;
    assert_eq!(first["verdict"]["ok"], true, "{first}");
    // The auction is added to the bidder's index once, asynchronously.
    let (auction, add, drop) = (Id::parse("tea").unwrap(), Relations::BIDS, Relations::default());
    kit.fake
        .accounts
        .wait_for_command(&AccountOp::Relate { auction, add, drop })
        .await;
    let before = (kit.fake.command_count(), kit.fake.accounts.command_count());
    for n in 1..=20 {
        let (status, verdict) = kit.bid("tea", &guest, &format!("g{n}"), 1_000 + n * 300).await;
        assert_eq!(status, 200, "{verdict}");
        let response = ws.bid("tea", &format!("ws{n}"), 1_100 + n * 300).await;
        assert_eq!(response["verdict"]["ok"], true, "{response}");
        let (status, refused) = kit.bid("tea", &ann, &format!("http{n}"), 1_200 + n * 300).await;
        assert_eq!(
            (status.as_u16(), &refused["code"]),
            (409, &json!("leading")),
            "{refused}"
        );
    }
    let after = (kit.fake.command_count(), kit.fake.accounts.command_count());
    assert_eq!(
        after,
        (before.0 + 60, before.1),
        "auction commands and account commands"
    );
}

#[tokio::test]
async fn excess_bids_are_shed_with_a_retry_delay() {
    let kit = TestEdge::new().await;
    let (seller, bidder) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.live(&seller, "tea").await;
    // Three edges get a credit of eight each.
    kit.fake.set_admission_credit(24);
    let stalled = kit.fake.stall().await;
    let mut ws = kit.authed_socket(&bidder).await;
    for n in 0..64 {
        ws.send(json!({"t": "bid", "a": "tea", "id": format!("k{n}"), "amount": 1_000}))
            .await;
    }
    let mut shed = Vec::new();
    for _ in 0..52 {
        let frame = ws.until(&["verdict"]).await;
        assert_eq!(
            frame["problem"]["code"], "busy",
            "eight are in flight and four are queued; the rest are shed: {frame}"
        );
        let wait = frame["problem"]["retry_after_ms"].as_u64().unwrap();
        assert!((40..=2_000).contains(&wait), "{frame}");
        shed.push(frame["id"].as_str().unwrap().to_owned());
    }
    drop(stalled);
    for _ in 0..12 {
        let frame = ws.until(&["verdict"]).await;
        assert!(frame["verdict"].is_object(), "{frame}");
        assert!(!shed.contains(&frame["id"].as_str().unwrap().to_owned()), "{frame}");
    }
    let again = ws.bid("tea", &shed[0], 1_000).await;
    assert!(again["verdict"].is_object(), "there is room again: {again}");
}

#[tokio::test]
async fn a_high_bid_from_a_user_who_may_not_bid_displaces_no_queued_bid() {
    let kit = TestEdge::new().await;
    let (seller, bidder) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.live(&seller, "tea").await;
    assert_eq!(kit.bid("tea", &seller, "first", 900_000).await.1["code"], "own");
    kit.fake.set_admission_credit(24);
    let stalled = kit.fake.stall().await;
    let mut ws = kit.authed_socket(&bidder).await;
    // Eight are in flight, four are queued, and the last shows that the queue is full.
    for n in 0..13 {
        ws.send(json!({"t": "bid", "a": "tea", "id": format!("k{n}"), "amount": 1_000}))
            .await;
    }
    assert_eq!(ws.until(&["verdict"]).await["problem"]["code"], "busy");
    assert_eq!(kit.bid("tea", &seller, "second", 900_000).await.1["code"], "busy");
    drop(stalled);
    for _ in 0..12 {
        let frame = ws.until(&["verdict"]).await;
        assert!(frame["verdict"].is_object(), "{frame}");
    }
}

#[tokio::test]
async fn the_unique_viewer_count_survives_a_redis_flush() {
    let home = tempfile::tempdir().unwrap();
    let redis = Service::start("redis", home.path(), &[]);
    let commons = RedisState::open(redis.variable("REDIS")).unwrap();
    let kit = TestEdge::with_ports(options(), |ports| Ports {
        redis: commons,
        ..ports
    })
    .await;
    let seller = kit.guest("seller").await;
    kit.live(&seller, "tea").await;
    let mut ann = kit.authed_socket(&kit.member("ann")).await;
    let mut bob = kit.authed_socket(&kit.member("bob")).await;
    ann.join("tea").await;
    bob.join("tea").await;
    while ann.until(&["counts"]).await["unique_viewers"] != 2 {}
    let forgets = Command::new("redis-cli")
        .args(["-u", redis.variable("REDIS"), "flushall"])
        .status();
    assert!(forgets.unwrap().success());
    let mut cat = kit.authed_socket(&kit.member("cat")).await;
    cat.join("tea").await;
    // Redis now knows only the last viewer.
    let unique_viewers = loop {
        let counts = ann.until(&["counts"]).await;
        assert_eq!(counts["unique_viewers"], counts["came"], "the deprecated name");
        if counts["unique_viewers"] != 2 {
            break counts["unique_viewers"].clone();
        }
    };
    assert_eq!(unique_viewers, 3);
}
