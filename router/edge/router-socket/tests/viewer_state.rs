//! What a lot costs the shards for each further viewer, and the frames that replace a page's requests.

use auction::Action;
use futures_util::future::join_all;
use reqwest::Method;
use router_testkit::harness::{TestEdge, TestUser, Ws, options, send_json};
use serde_json::{Value, json};

/// An edge, and a seller who charges for shipping.
async fn edge() -> (TestEdge, TestUser) {
    let kit = TestEdge::new().await;
    let seller = kit.guest("seller").await;
    let settings =
        json!({"shipping": [{"currency": "KRW", "fee": 3_000, "additional_fee": 500}], "payment_instructions": ""});
    kit.ok(Method::PUT, "me/seller-settings", &seller, settings).await;
    (kit, seller)
}

async fn schedule(kit: &TestEdge, seller: &TestUser) {
    kit.draft(seller, "lot").await;
    let start = json!({"start_at_ms": router_core::util::time::wall_ms() + 3_600_000});
    kit.ok(Method::POST, "auctions/lot/schedule", seller, start).await;
}

async fn max_bid(kit: &TestEdge, who: &TestUser, amount: u64) {
    let request = kit
        .http
        .post(kit.url("/api/v1/auctions/lot/bids"))
        .bearer_auth(&who.token);
    let request = request.header("idempotency-key", format!("k{amount}"));
    let (status, body) = send_json(request.json(&json!({"amount": amount, "max": true}))).await;
    assert_eq!(status, 200, "{body}");
}

/// Joins as the page does. `room` is `{"a": …}` or `{"show": …}`.
async fn viewer(kit: &TestEdge, who: &TestUser, mut room: Value) -> Ws {
    let mut socket = kit.authed_socket(who).await;
    (room["t"], room["mode"], room["viewer_state"]) = (json!("join"), json!("state"), json!(true));
    socket.send(room).await;
    socket
}

/// The `terms` and the `standing`, which arrive in any order.
async fn terms_and_standing(socket: &mut Ws) -> (Value, Value) {
    let mut frames = [Value::Null, Value::Null];
    while frames.iter().any(Value::is_null) {
        let mut frame = socket.until(&["terms", "standing"]).await;
        let name = frame["t"].as_str().unwrap().to_owned();
        frames[usize::from(name == "standing")] = frame[&name].take();
    }
    frames.into()
}

fn status(standing: &Value) -> Value {
    json!([standing["status"], standing["max_bid"]])
}

/// The quorum reads of a lot whose signed-in audience sees its start, reconnects, and sees its close.
async fn quorum_reads_of_a_lot(viewers: usize) -> usize {
    let (kit, seller) = edge().await;
    schedule(&kit, &seller).await;
    let users: Vec<_> = (0..viewers).map(|n| kit.member(&format!("viewer{n}"))).collect();
    let join = || join_all(users.iter().map(|user| viewer(&kit, user, json!({"a": "lot"}))));
    let mut first = join().await;
    for socket in &mut first {
        assert_eq!(socket.until(&["terms"]).await["terms"]["frozen"], false);
    }
    let before = kit.fake.traffic.quorum_reads();
    kit.ok(Method::POST, "auctions/lot/start", &seller, json!({})).await;
    let expect_state = async |sockets: &mut [Ws]| {
        for socket in sockets {
            let (terms, standing) = terms_and_standing(socket).await;
            assert_eq!(
                (&terms["frozen"], &terms["shipping_fee"]),
                (&json!(true), &json!(3_000))
            );
            assert_eq!(standing["status"], "none");
        }
    };
    expect_state(&mut first).await;
    assert!(
        kit.fake
            .act("lot", "buyer", Action::Bid { amount: 1_000 })
            .outcome
            .is_ok()
    );
    let mut second = join().await;
    expect_state(&mut second).await;
    kit.fake.advance(60_000);
    for socket in &mut second {
        assert_eq!(socket.until(&["ended"]).await["recordings"], json!([]));
    }
    kit.fake.traffic.quorum_reads() - before
}

#[tokio::test]
async fn the_quorum_reads_of_a_lot_do_not_grow_with_its_audience() {
    let (few, many) = (quorum_reads_of_a_lot(2).await, quorum_reads_of_a_lot(200).await);
    assert!(few > 0 && many * 10 <= few * 12, "{few} for 2 viewers, {many} for 200");
}

#[tokio::test]
async fn a_crowd_of_older_pages_causes_one_operation_and_no_quorum_read_per_viewer() {
    let (kit, seller) = edge().await;
    kit.live(&seller, "lot").await;
    let users: Vec<_> = (0..100).map(|n| kit.member(&format!("viewer{n}"))).collect();
    let mut socket = kit.socket().await;
    socket.join("lot").await;
    let traffic = &kit.fake.traffic;
    let (reads, operations) = (traffic.quorum_reads(), traffic.operations());
    // The crowd then reaches the terms together.
    kit.fake.block_reads(true);
    let arrived = kit.fake.reads() + users.len();
    let requests = join_all(
        users
            .iter()
            .map(|user| kit.ok(Method::GET, "auctions/lot/sale-terms", user, json!({}))),
    );
    let release = async {
        kit.fake.wait_for_reads(arrived).await;
        kit.fake.block_reads(false);
    };
    let (terms, ()) = tokio::join!(requests, release);
    assert!(terms.iter().all(|terms| terms["frozen"] == true));
    for user in &users {
        assert_eq!(
            kit.ok(Method::GET, "auctions/lot/standing", user, json!({})).await["status"],
            "none"
        );
    }
    assert_eq!(traffic.operations() - operations, 1);
    assert!(
        traffic.quorum_reads() - reads < 10,
        "{}",
        traffic.quorum_reads() - reads
    );

    // Another edge finds them frozen, and does not take the seller's lock.
    let other = TestEdge::over(kit.fake.clone(), options(), |ports| ports).await;
    assert_eq!(other.get("/api/v1/auctions/lot/sale-terms").await.1, terms[0]);
    assert_eq!(traffic.operations() - operations, 1);
}

#[tokio::test]
async fn each_viewer_of_a_show_gets_their_own_standing_when_pre_bids_take_effect() {
    let (kit, seller) = edge().await;
    kit.draft(&seller, "lot").await;
    let show = kit.ok(Method::POST, "shows", &seller, json!({"title": "Tea"})).await;
    let path = format!("shows/{}", show["id"].as_str().unwrap());
    kit.ok(
        Method::POST,
        &format!("{path}/lots"),
        &seller,
        json!({"auction": "lot"}),
    )
    .await;
    // The lowest pre-bid has no event.
    let cases = [
        (Some(2_000), json!(["outbid", null])),
        (Some(3_000), json!(["outbid", null])),
        (Some(9_000), json!(["leading", 9_000])),
        (None, json!(["none", null])),
    ];
    let mut sockets = Vec::new();
    for (n, (pre_bid, _)) in cases.iter().enumerate() {
        let user = kit.member(&format!("user{n}"));
        if let Some(amount) = pre_bid {
            kit.ok(Method::PUT, "auctions/lot/pre-bid", &user, json!({"amount": amount}))
                .await;
        }
        sockets.push(viewer(&kit, &user, json!({"show": show["id"]})).await);
    }
    kit.ok(Method::POST, &format!("{path}/next"), &seller, json!({})).await;
    for (socket, (_, expected)) in sockets.iter_mut().zip(&cases) {
        assert_eq!(&status(&terms_and_standing(socket).await.1), expected);
    }
    kit.fake.advance(60_000);
    kit.ok(Method::POST, &format!("{path}/end"), &seller, json!({})).await;
    assert_eq!(sockets[0].until(&["ended"]).await["a"], show["id"]);
}

#[tokio::test]
async fn a_standing_follows_the_sockets_user() {
    let (kit, seller) = edge().await;
    let (ann, bob) = (kit.member("ann"), kit.member("bob"));
    kit.live(&seller, "lot").await;
    max_bid(&kit, &bob, 2_000).await;
    max_bid(&kit, &ann, 50_000).await;
    let mut socket = kit.socket().await;
    socket
        .send(json!({"t": "join", "a": "lot", "viewer_state": true}))
        .await;
    socket.until(&["terms"]).await;
    for (user, expected) in [(&ann, json!(["leading", 50_000])), (&bob, json!(["outbid", null]))] {
        socket.send(json!({"t": "hello", "token": user.token})).await;
        assert_eq!(status(&socket.until(&["standing"]).await["standing"]), expected);
    }
}

#[tokio::test]
async fn the_route_knows_of_a_bid_that_has_not_reached_the_room() {
    let (kit, seller) = edge().await;
    let (ann, bob) = (kit.member("ann"), kit.member("bob"));
    kit.live(&seller, "lot").await;
    max_bid(&kit, &ann, 2_000).await;
    max_bid(&kit, &bob, 3_000).await;
    let mut socket = kit.socket().await;
    socket.join("lot").await;
    let standing = async |who| status(&kit.ok(Method::GET, "auctions/lot/standing", who, json!({})).await);
    assert_eq!(standing(&ann).await, json!(["outbid", null]));
    (1..=3).for_each(|node| kit.fake.mute(node));
    let cyd = kit.member("cyd");
    for (user, amount) in [(&cyd, 4_000), (&ann, 5_000)] {
        assert!(kit.fake.act("lot", &user.id, Action::Bid { amount }).outcome.is_ok());
        assert_eq!(standing(user).await, json!(["leading", null]));
    }
    assert_eq!(standing(&bob).await, json!(["outbid", null]));

    // A leader whose clock has stalled may have been replaced.
    kit.fake.stall_clock(true);
    let before = kit.fake.traffic.quorum_reads();
    assert_eq!(standing(&seller).await, json!(["none", null]));
    assert!(kit.fake.traffic.quorum_reads() > before);
}

#[tokio::test]
async fn the_end_carries_the_reason_for_a_cancellation_even_if_the_recordings_are_unreadable() {
    let (kit, seller) = edge().await;
    kit.live(&seller, "broken").await;
    let mut socket = viewer(&kit, &kit.member("ann"), json!({"a": "broken"})).await;
    kit.ok(
        Method::POST,
        "auctions/broken/cancel",
        &seller,
        json!({"reason": "Chipped"}),
    )
    .await;
    let expected = json!({"t": "ended", "a": "broken", "cancel_reason": "Chipped", "recordings": []});
    assert_eq!(socket.until(&["ended"]).await, expected);
}

#[tokio::test]
async fn a_copy_comes_with_the_media_of_its_original() {
    let (kit, seller) = edge().await;
    let show = kit.ok(Method::POST, "shows", &seller, json!({"title": "Tea"})).await;
    let path = format!("shows/{}", show["id"].as_str().unwrap());
    for lot in ["lot", "copy"] {
        kit.draft(&seller, lot).await;
    }
    let lots = json!({"lots": [{"auction": "lot"}, {"auction": "copy", "media_of": "lot"}]});
    kit.ok(Method::POST, &format!("{path}/lot-batches"), &seller, lots)
        .await;
    kit.fake.media.add_ready("lot", &seller.id, "front");
    for after in [Value::Null, json!("lot")] {
        kit.fake.advance(60_000);
        kit.ok(Method::POST, &format!("{path}/next"), &seller, json!({"after": after}))
            .await;
    }
    let mut socket = kit.socket().await;
    socket.send(json!({"t": "watch", "what": "media", "a": "copy"})).await;
    let media = socket.next().await;
    assert_eq!(
        (&media["items"], &media["original_items"][0]["id"]),
        (&json!([]), &json!("front"))
    );
}
