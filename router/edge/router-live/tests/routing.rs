//! A bidder gets exactly one verdict despite leader changes, node failures and lost responses.

use auction::Reply;
use router::Options;
use router_testkit::harness::{TestEdge, options};
use serde_json::json;
use std::time::Duration;
use testkit::timing;

#[tokio::test]
async fn a_change_of_leader_costs_one_redirect() {
    let kit = TestEdge::new().await;
    let (seller, bidder) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.live(&seller, "tea").await;
    kit.fake.lead(3);
    kit.fake.report_leader(Some(2));
    let before = kit.fake.targets().len();
    assert_eq!(kit.bid("tea", &bidder, "k", 1_000).await.0, 200);
    assert_eq!(kit.fake.targets()[before..], [2, 3]);
    kit.bid("tea", &bidder, "l", 1_000).await;
    assert_eq!(kit.fake.targets()[before..], [2, 3, 3], "and then it is known");
}

/// A broken link to the leader of shard 0 keeps the next map from the shard's leader, or from the edge.
#[tokio::test]
async fn commands_reach_a_leader_whose_map_has_another_epoch() {
    for leaders_epoch in [1, 3] {
        let kit = TestEdge::new().await;
        let (seller, bidder) = (kit.guest("seller").await, kit.guest("bidder").await);
        kit.fake.advance_map_epoch();
        kit.fake.set_map_epoch_of(2, leaders_epoch);
        kit.live(&seller, "tea").await;
        assert_eq!(kit.bid("tea", &bidder, "k", 1_000).await.0, 200);
        let frame = kit.authed_socket(&bidder).await.bid("tea", "l", 2_000).await;
        assert!(frame["verdict"].is_object(), "{frame}");
    }
}

#[tokio::test]
async fn a_leader_that_has_missed_a_restore_gets_no_command() {
    let kit = TestEdge::with(Options {
        deadline_ms: timing::window_ms(200),
        ..options()
    })
    .await;
    let (seller, bidder) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.live(&seller, "tea").await;
    kit.fake.set_map_epoch_of(2, 1);
    kit.fake.remove_replicas_of(2);
    kit.fake.advance_map_epoch();
    assert_eq!(kit.bid("tea", &bidder, "k", 1_000).await.1["code"], "unavailable");
    // The cluster soon plans a new replica on that node, which still runs the old one.
    kit.fake.plan_replicas_on(2);
    assert_eq!(kit.bid("tea", &bidder, "l", 1_000).await.1["code"], "unavailable");
    assert_eq!(kit.fake.view("tea").unwrap().bids, 0);
}

#[tokio::test]
async fn auction_routes_are_unavailable_without_a_map() {
    let kit = TestEdge::new().await;
    let (seller, bidder) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.live(&seller, "tea").await;
    kit.fake.mapless(true);
    let before = kit.fake.targets().len();
    let (status, problem) = kit.bid("tea", &bidder, "k", 1_000).await;
    assert_eq!(
        (status.as_u16(), &problem["code"]),
        (503, &json!("unavailable")),
        "{problem}"
    );
    for path in ["/api/v1/auctions", "/api/v1/auctions/tea", "/ws"] {
        let (status, problem) = kit.get(path).await;
        assert_eq!(
            (status.as_u16(), &problem["code"]),
            (503, &json!("unavailable")),
            "{path}"
        );
    }
    assert_eq!(kit.fake.targets().len(), before, "no shard received the command");
    // Routes that need no shard still work.
    kit.guest("bidder").await;
    kit.fake.mapless(false);
    assert_eq!(kit.bid("tea", &bidder, "k", 1_000).await.0, 200);
}

/// A node can lead shards before it has published its map. A job that looked for its records in shard 1 would find
/// none, and be deleted as done.
#[tokio::test]
async fn a_due_job_is_kept_until_the_node_has_a_map() {
    let kit = TestEdge::new().await;
    let seller = kit.guest("seller").await;
    kit.live(&seller, "tea").await;
    kit.fake.mapless(true);
    kit.fake.run_jobs();
    let finished = tokio::time::timeout(Duration::from_millis(500), kit.fake.finish_jobs()).await;
    assert!(finished.is_err(), "the jobs ran without a map");
    kit.fake.mapless(false);
    kit.fake.finish_jobs().await;
}

#[tokio::test]
async fn an_unknown_outcome_is_retried_and_applied_once() {
    let kit = TestEdge::new().await;
    let (seller, bidder) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.live(&seller, "tea").await;
    kit.fake.script(Reply::Unknown, true);
    kit.fake.script(Reply::Busy { retry_after_ms: 1 }, false);
    kit.fake.script(Reply::NotExecuted, false);
    let (status, verdict) = kit.bid("tea", &bidder, "k", 1_000).await;
    assert_eq!(
        (status.as_u16(), &verdict["ok"], &verdict["dup"]),
        (200, &json!(true), &json!(true)),
        "{verdict}"
    );
    assert_eq!(kit.fake.view("tea").unwrap().bids, 1);
}

#[tokio::test]
async fn the_leaders_death_is_not_shown_to_the_bidder() {
    let kit = TestEdge::new().await;
    let (seller, bidder) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.live(&seller, "tea").await;
    let mut ws = kit.authed_socket(&bidder).await;
    ws.join("tea").await;
    kit.fake.report_leader(Some(2));
    kit.fake.down(2);
    kit.fake.lead(3);
    let frame = ws.bid("tea", "b1", 1_000).await;
    assert_eq!(frame["verdict"]["ok"], true, "{frame}");
}

#[tokio::test]
async fn a_socket_bid_that_gets_no_reply_times_out_and_ignores_the_late_one() {
    let kit = TestEdge::with(Options {
        node_timeout_ms: timing::window_ms(100),
        deadline_ms: timing::window_ms(100),
        ..options()
    })
    .await;
    let (seller, ann) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.live(&seller, "tea").await;
    let mut ws = kit.authed_socket(&ann).await;
    let stalled = kit.fake.stall().await;
    assert_eq!(ws.bid("tea", "k", 1_000).await["problem"]["code"], "timeout");
    drop(stalled);
    // The first attempt is applied after all. The only frame that follows is the response to the retry.
    let retry = ws.bid("tea", "k", 1_000).await;
    assert_eq!(retry["verdict"]["dup"], true, "{retry}");
    assert_eq!(kit.fake.view("tea").unwrap().bids, 1);
}

#[tokio::test]
async fn retries_end_only_at_the_deadline() {
    let kit = TestEdge::with(Options {
        deadline_ms: timing::window_ms(200),
        ..options()
    })
    .await;
    let (seller, bidder) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.live(&seller, "tea").await;
    for node in [1, 2, 3] {
        kit.fake.down(node);
    }
    let (status, body) = kit.bid("tea", &bidder, "k", 1_000).await;
    assert_eq!(
        (status.as_u16(), &body["code"]),
        (504, &json!("timeout")),
        "the command may have been applied"
    );
    let mut ws = kit.authed_socket(&bidder).await;
    let frame = ws.bid("tea", "b1", 1_000).await;
    assert_eq!(
        (&frame["id"], &frame["problem"]["code"]),
        (&json!("b1"), &json!("timeout"))
    );
    for node in [1, 2, 3] {
        kit.fake.up(node);
    }
    assert_eq!(kit.bid("tea", &bidder, "k", 1_000).await.0, 200, "the same key, later");
    // Without a leader the bid is definitely not applied, and the error says so.
    kit.fake.lead(9);
    let (status, body) = kit.bid("tea", &bidder, "l", 2_000).await;
    assert_eq!((status.as_u16(), &body["code"]), (503, &json!("unavailable")), "{body}");
}

/// Sends a bid over HTTP or WebSocket, forces retries, and returns the `first_sent` of each attempt.
async fn first_sent_values(
    kit: &TestEdge,
    bidder: &router_testkit::harness::TestUser,
    http: bool,
    id: &str,
    sent: Option<u64>,
) -> Vec<Option<u64>> {
    let before = kit.fake.sent().len();
    kit.fake.script(Reply::NotExecuted, false);
    kit.fake.script(Reply::Unknown, true);
    if http {
        let body = sent.map_or(json!({"amount": 1_000}), |sent| json!({"amount": 1_000, "sent": sent}));
        let bid = kit
            .http
            .post(kit.url("/api/v1/auctions/tea/bids"))
            .bearer_auth(&bidder.token);
        router_testkit::harness::send_json(bid.header("idempotency-key", id).json(&body)).await;
    } else {
        let mut ws = kit.authed_socket(bidder).await;
        let mut bid = json!({"t": "bid", "a": "tea", "id": id, "amount": 1_000});
        if let Some(sent) = sent {
            bid["sent"] = json!(sent);
        }
        ws.send(bid).await;
        ws.until(&["verdict"]).await;
    }
    let response = kit.fake.sent()[before..].to_vec();
    assert!(
        response.len() >= 3,
        "one request, and one retry per reply that is not a verdict: {response:?}"
    );
    response
}

#[tokio::test]
async fn a_bid_is_encoded_once_for_all_retries() {
    for http in [true, false] {
        let kit = TestEdge::new().await;
        let (seller, bidder) = (kit.guest("seller").await, kit.guest("bidder").await);
        kit.live(&seller, "tea").await;
        let before = kit.fake.encode_count();
        let attempts = first_sent_values(&kit, &bidder, http, "k", None).await.len();
        assert_eq!(kit.fake.encode_count() - before, 1, "{attempts} attempts, http: {http}");
    }
}

#[tokio::test]
async fn first_sent_is_the_same_in_every_retry() {
    let kit = TestEdge::new().await;
    let (seller, bidder) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.live(&seller, "tea").await;
    // The clock starts at 1,000 and advances with each attempt.
    kit.fake.advance(auction::FIRST_SENT_BACKDATE_MS);
    let now = || kit.fake.now();
    for http in [true, false] {
        // case | client's `sent` | clock stalled | expected `first_sent`, before backdating
        let table = [
            ("as the client says", Some(3_500), false, Some(3_500)),
            ("who says nothing sends it now", None, false, None),
            ("a future time is capped", Some(u64::MAX), false, None),
            ("as the client says, whatever the time", Some(3_700), true, Some(3_700)),
        ];
        for (n, (name, sent, held, expected)) in table.into_iter().enumerate() {
            kit.fake.stall_clock(held);
            let expected = Some(expected.unwrap_or(now()) - auction::FIRST_SENT_BACKDATE_MS);
            let id = format!("k{n}-{http}");
            let attempts = first_sent_values(&kit, &bidder, http, &id, sent).await;
            assert!(attempts.iter().all(|sent| *sent == expected), "{name}: {attempts:?}");
        }
        kit.fake.stall_clock(true);
        let id = format!("nobody-{http}");
        let attempts = first_sent_values(&kit, &bidder, http, &id, None).await;
        assert!(
            attempts.iter().all(Option::is_none),
            "the time is unknown: {attempts:?}"
        );
        kit.fake.stall_clock(false);
    }
}

#[tokio::test]
async fn a_bid_that_was_first_sent_ten_minutes_ago_is_too_old() {
    let kit = TestEdge::new().await;
    let (seller, bidder) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.live(&seller, "tea").await;
    let hour = auction::Action::Extend { ms: 3_600_000 };
    kit.fake.act("tea", "op", hour);
    assert_eq!(kit.bid("tea", &bidder, "won", 1_000).await.0, 200);
    let sent = kit.fake.now();
    kit.fake.advance(600_000);
    let mut ws = kit.authed_socket(&bidder).await;
    for replica_here in [false, true] {
        if replica_here {
            kit.fake.replica_here();
        }
        let late = json!({"t": "bid", "a": "tea", "id": "late", "amount": 2_000, "sent": sent});
        ws.send(late).await;
        let verdict = ws.until(&["verdict"]).await;
        assert_eq!(
            (&verdict["verdict"]["code"], &verdict["id"]),
            (&json!("expired"), &json!("late"))
        );
        let post = kit
            .http
            .post(kit.url("/api/v1/auctions/tea/bids"))
            .bearer_auth(&bidder.token);
        let post = post
            .header("idempotency-key", "late")
            .json(&json!({"amount": 2_000, "sent": sent}));
        let (status, problem) = router_testkit::harness::send_json(post).await;
        assert_eq!((status.as_u16(), &problem["code"]), (409, &json!("expired")));
        assert!(
            problem["ko"].as_str().is_some_and(|ko| ko.contains("오래된")),
            "{problem}"
        );
    }
    // The accepted bid keeps its verdict, and another bidder's bid is unaffected.
    let (status, again) = kit.bid("tea", &bidder, "won", 1_000).await;
    assert_eq!((status.as_u16(), &again["dup"]), (200, &json!(true)));
    let other = kit.guest("bidder").await;
    assert_eq!(kit.bid("tea", &other, "late", 2_000).await.0, 200);
}
