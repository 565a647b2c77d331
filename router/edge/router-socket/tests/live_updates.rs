//! Watches of item media, orders, approvals and accounts over the WebSocket.

use auction::{Action, ApprovalStatus, Id};
use reqwest::Method;
use router_testkit::harness::{TestEdge, TestUser, Ws, options};
use serde_json::{Value, json};

/// Asserts that the edge has handled the socket's frames and has nothing more for it.
async fn expect_silence(socket: &mut Ws) {
    socket.send(json!({"t": "ping", "c": 1})).await;
    assert_eq!(socket.next().await["t"], "pong");
}

async fn watcher(kit: &TestEdge, who: &TestUser, what: &str) -> Ws {
    let mut socket = kit.authed_socket(who).await;
    socket.send(json!({"t": "watch", "what": what, "a": "lot"})).await;
    socket
}

/// The next frame, and apart from it the opaque version of an `invalidate`.
async fn next_versioned(socket: &mut Ws) -> (Value, Option<Value>) {
    let mut frame = socket.next().await;
    let version = frame.as_object_mut().unwrap().remove("version");
    (frame, version)
}

fn invalidate(what: &str) -> Value {
    json!({"t": "invalidate", "what": what, "a": "lot"})
}

#[tokio::test]
async fn media_is_pushed_once_the_auction_is_public() {
    let kit = TestEdge::new().await;
    let (seller, ann) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.draft(&seller, "lot").await;
    kit.fake.media.add_ready("lot", &seller.id, "front");
    let mut socket = watcher(&kit, &ann, "media").await;
    assert_eq!(socket.next().await["problem"]["code"], "not_open");
    expect_silence(&mut socket).await;
    let start = kit.call(Method::POST, "/api/v1/auctions/lot/start", Some(&seller), json!({}));
    assert_eq!(start.await.0, 200);
    socket.send(json!({"t": "watch", "what": "media", "a": "lot"})).await;
    assert_eq!(socket.next().await["items"][0]["id"], "front");

    let mut leaver = watcher(&kit, &ann, "media").await;
    assert_eq!(leaver.next().await["t"], "media");
    leaver.send(json!({"t": "unwatch", "what": "media", "a": "lot"})).await;
    expect_silence(&mut leaver).await;
    let delete = kit.call(
        Method::DELETE,
        "/api/v1/auctions/lot/media/front",
        Some(&seller),
        json!({}),
    );
    assert_eq!(delete.await.0, 200);
    assert_eq!(socket.next().await, json!({"t": "media", "a": "lot", "items": []}));
    expect_silence(&mut leaver).await;

    drop(socket);
    kit.fake.wait_until_unwatched().await;
}

#[tokio::test]
async fn only_the_parties_hear_of_an_order() {
    let kit = TestEdge::new().await;
    let seller = kit.guest("seller").await;
    let (ann, bob) = (kit.guest("bidder").await, kit.guest("bidder").await);
    kit.live(&seller, "lot").await;
    for (who, amount) in [(&ann, 1_000), (&bob, 1_100)] {
        assert_eq!(kit.bid("lot", who, "k", amount).await.0, 200);
    }
    kit.fake.advance(60_000);
    let mut onlooker = watcher(&kit, &kit.guest("bidder").await, "order").await;
    let mut runner_up = watcher(&kit, &ann, "order").await;
    let mut winner = watcher(&kit, &bob, "order").await;
    let mut selling = watcher(&kit, &seller, "order").await;
    for party in [&mut winner, &mut selling] {
        assert_eq!(next_versioned(party).await.0, invalidate("order"));
    }
    kit.ok(Method::POST, "orders/lot/actions", &bob, json!({"action": "cancel"}))
        .await;
    for party in [&mut winner, &mut selling] {
        assert_eq!(next_versioned(party).await.0, invalidate("order"));
    }
    expect_silence(&mut runner_up).await;
    kit.ok(Method::POST, "orders/lot/offers", &seller, json!({"offer": 2}))
        .await;
    // The winner learns that the order is no longer theirs.
    for party in [&mut runner_up, &mut winner, &mut selling] {
        assert_eq!(next_versioned(party).await.0, invalidate("order"));
    }
    expect_silence(&mut onlooker).await;
}

#[tokio::test]
async fn a_bidder_hears_of_their_own_approval() {
    let kit = TestEdge::new().await;
    let seller = kit.guest("seller").await;
    let (ann, bob) = (kit.guest("bidder").await, kit.guest("bidder").await);
    kit.live(&seller, "lot").await;
    let mut other = watcher(&kit, &bob, "bidders").await;
    let mut socket = watcher(&kit, &ann, "bidders").await;
    for status in [Some(ApprovalStatus::Approved { up_to: 5_000 }), None] {
        let bidder = Id::parse(&ann.id).unwrap();
        let verdict = kit.fake.act("lot", &seller.id, Action::SetApproval { bidder, status });
        assert!(verdict.outcome.is_ok());
        assert_eq!(next_versioned(&mut socket).await.0, invalidate("bidders"));
    }
    expect_silence(&mut other).await;
}

#[tokio::test]
async fn an_account_hears_of_its_own_changes() {
    let kit = TestEdge::new().await;
    let (seller, ann) = (kit.guest("seller").await, kit.member("ann"));
    kit.live(&seller, "lot").await;
    let mut socket = watcher(&kit, &ann, "me").await;
    let changed = json!({"t": "invalidate", "what": "me"});
    assert_eq!(next_versioned(&mut socket).await.0, changed);
    let watching = json!({"watching": true});
    let put = kit.call(Method::PUT, "/api/v1/me/auctions/lot", Some(&ann), watching);
    assert_eq!(put.await.0, 204);
    assert_eq!(next_versioned(&mut socket).await.0, changed);
}

#[tokio::test]
async fn a_version_changes_only_with_its_topic_and_is_the_same_on_every_edge() {
    let kit = TestEdge::new().await;
    let other = TestEdge::over(kit.fake.clone(), options(), |ports| ports).await;
    let (seller, ann) = (kit.guest("seller").await, kit.member("ann"));
    kit.live(&seller, "lot").await;
    let (_, first) = next_versioned(&mut watcher(&kit, &ann, "me").await).await;
    let mut socket = watcher(&other, &ann, "me").await;
    assert_eq!(next_versioned(&mut socket).await.1, first);
    let put = kit.call(
        Method::PUT,
        "/api/v1/me/auctions/lot",
        Some(&ann),
        json!({"watching": true}),
    );
    assert_eq!(put.await.0, 204);
    assert_ne!(next_versioned(&mut socket).await.1, first);
}

#[tokio::test]
async fn a_watch_follows_the_socket_to_another_user() {
    let kit = TestEdge::new().await;
    let (ann, bob) = (kit.member("ann"), kit.member("bob"));
    let mut socket = watcher(&kit, &ann, "me").await;
    let changed = json!({"t": "invalidate", "what": "me"});
    assert_eq!(next_versioned(&mut socket).await.0, changed);
    socket.send(json!({"t": "hello", "token": bob.token})).await;
    assert_eq!(socket.next().await["user"]["id"], bob.id.as_str());
    assert_eq!(next_versioned(&mut socket).await.0, changed);
    // No watch of the first account remains.
    socket.send(json!({"t": "unwatch", "what": "me"})).await;
    kit.fake.wait_until_unwatched().await;
}

#[tokio::test]
async fn watches_of_missing_or_private_auctions_hold_nothing() {
    let kit = TestEdge::new().await;
    let (seller, ann) = (kit.guest("seller").await, kit.guest("bidder").await);
    kit.draft(&seller, "draft").await;
    kit.live(&seller, "lot").await;
    let mut socket = kit.authed_socket(&ann).await;
    // More watches than a socket may hold.
    let missing = (0..40).map(|n| (format!("none-{n}"), "not_found"));
    for (a, code) in missing.chain([("draft".to_owned(), "not_open")]) {
        for what in ["media", "order", "bidders"] {
            socket.send(json!({"t": "watch", "what": what, "a": a})).await;
            let refusal = socket.next().await;
            assert_eq!(refusal["problem"]["code"], code, "{what} of {a}");
            assert_eq!(refusal["a"], a.as_str());
        }
    }
    kit.fake.wait_until_unwatched().await;
    socket.send(json!({"t": "watch", "what": "media", "a": "lot"})).await;
    assert_eq!(socket.next().await["t"], "media");
}

#[tokio::test]
async fn bad_watches_are_refused() {
    let kit = TestEdge::new().await;
    let mut socket = kit.socket().await;
    for (frame, status) in [
        (json!({"t": "watch", "what": "me"}), 401),
        (json!({"t": "watch", "what": "order", "a": "lot"}), 401),
        (json!({"t": "watch", "what": "media"}), 400),
        (json!({"t": "watch", "what": "weather", "a": "lot"}), 400),
    ] {
        socket.send(frame).await;
        assert_eq!(socket.next().await["problem"]["status"], status);
    }
    let seller = kit.guest("seller").await;
    kit.live(&seller, "lot-0").await;
    let mut socket = kit.authed_socket(&seller).await;
    // An unsold auction's order, and its approvals, send nothing.
    for n in 1..=50 {
        let a = format!("lot-{n}");
        kit.live(&seller, &a).await;
        for what in ["order", "bidders"] {
            socket.send(json!({"t": "watch", "what": what, "a": a})).await;
        }
    }
    socket.send(json!({"t": "watch", "what": "media", "a": "lot-0"})).await;
    assert_eq!(socket.next().await["problem"]["code"], "rate");
    expect_silence(&mut socket).await;
}
