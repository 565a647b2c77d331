//! State mode and chat sampling, over real sockets.

use auction::Action;
use futures_util::{SinkExt, StreamExt};
use router_testkit::{
    harness::{TestEdge, Ws},
    schemas,
};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use tokio_tungstenite::tungstenite::Message;

fn bids(kit: &TestEdge, n: u64) {
    for _ in 0..n {
        let view = kit.fake.view("tea").unwrap();
        let who = if view.seq.is_multiple_of(2) { "ann" } else { "bob" };
        let amount = view.min_next_bid;
        assert!(kit.fake.act("tea", who, Action::Bid { amount }).outcome.is_ok());
    }
}

/// Reads batches until one has a matching frame, and returns the frames of them all.
async fn batches_until(ws: &mut Ws, is_last: impl Fn(&Value) -> bool) -> Vec<Value> {
    let mut frames = Vec::new();
    while !frames.iter().any(&is_last) {
        let batch = ws.next().await;
        assert_eq!(batch["t"], "batch", "{batch}");
        for frame in batch["frames"].as_array().unwrap() {
            schemas::check("ServerFrame", frame);
            frames.push(frame.clone());
        }
    }
    frames
}

fn last_state(frames: &[Value]) -> &Value {
    frames.iter().rfind(|frame| frame["t"] == "state").unwrap()
}

#[tokio::test]
async fn a_viewer_that_joins_or_resumes_ends_with_the_right_state() {
    let kit = TestEdge::new().await;
    kit.live(&kit.guest("seller").await, "tea").await;
    let mut ws = kit.socket().await;
    ws.send(json!({"t": "join", "a": "tea", "mode": "state"})).await;
    assert_eq!(ws.next().await["t"], "snap");
    bids(&kit, 40);
    let frames = batches_until(&mut ws, |frame| frame["seq"] == 41).await;
    let (state, view) = (last_state(&frames), kit.fake.view("tea").unwrap());
    assert_eq!(
        [&state["price"], &state["least"], &state["bids"]],
        [view.price, view.min_next_bid, 40]
    );
    assert_eq!(state["leader"], view.leader.unwrap().as_str());

    kit.fake.advance(70_000);
    let frames = batches_until(&mut ws, |frame| frame["seq"] == 42).await;
    assert_eq!(last_state(&frames)["events"][0]["outcome"], "sold");

    let mut back = kit.socket().await;
    back.send(json!({"t": "join", "a": "tea", "mode": "state", "epoch": 7, "offset": 3}))
        .await;
    assert_eq!(back.next().await["t"], "resumed");
    let frames = batches_until(&mut back, |frame| frame["t"] == "state").await;
    let events = last_state(&frames)["events"].as_array().unwrap();
    let seqs: Vec<_> = events.iter().map(|event| event["seq"].as_u64().unwrap()).collect();
    assert_eq!(seqs, [37, 38, 39, 40, 41, 42]);
}

#[tokio::test]
async fn stalls_and_restores_reach_state_mode() {
    let kit = TestEdge::new().await;
    kit.live(&kit.guest("seller").await, "tea").await;
    let mut ws = kit.socket().await;
    ws.send(json!({"t": "join", "a": "tea", "mode": "all"})).await;
    assert_eq!(ws.next().await["problem"]["detail"], "mode must be events or state");
    ws.send(json!({"t": "join", "a": "tea", "mode": "state"})).await;
    assert_eq!(ws.next().await["t"], "snap");
    for held in [true, false] {
        kit.fake.stall_clock(held);
        batches_until(&mut ws, |frame| frame["held"] == held).await;
    }
    kit.fake.restore();
    assert_eq!(ws.until(&["snap"]).await["epoch"], 8);
    bids(&kit, 1);
    batches_until(&mut ws, |frame| frame["seq"] == 2).await;
}

/// Reads chat frames until `author` has `count`, and returns the number from each author.
async fn chat_until(ws: &mut Ws, author: &str, count: usize) -> BTreeMap<String, usize> {
    let mut seen = BTreeMap::new();
    while seen.get(author) != Some(&count) {
        let frame = ws.until(&["chat"]).await;
        *seen
            .entry(frame["chat"]["from"].as_str().unwrap().to_owned())
            .or_default() += 1;
    }
    seen
}

/// Twelve users and the seller post eight messages each at once, and all see their own. Returns how many a silent
/// viewer sees.
async fn messages_seen(bystanders: usize) -> usize {
    let kit = TestEdge::new().await;
    let mut users: Vec<_> = (0..12).map(|n| kit.member(&format!("user{n}"))).collect();
    users.push(kit.guest("seller").await);
    kit.live(&users[12], "tea").await;
    let mut crowd = Vec::new();
    for _ in 0..bystanders {
        let mut ws = kit.socket().await;
        ws.send(json!({"t": "join", "a": "tea", "mode": "state"})).await;
        ws.until(&["snap"]).await;
        crowd.push(ws);
    }
    let mut silent = kit.socket().await;
    silent.join("tea").await;
    let mut sockets = Vec::new();
    for user in &users {
        let mut ws = kit.authed_socket(user).await;
        ws.join("tea").await;
        sockets.push(ws);
    }
    let message = |n: u32| json!({"t": "chat", "a": "tea", "id": format!("m{n}"), "text": format!("message {n}")});
    for ws in &mut sockets {
        for n in 0..8 {
            ws.send(message(n)).await;
        }
    }
    for (ws, user) in sockets.iter_mut().zip(&users) {
        chat_until(ws, &user.id, 8).await;
    }
    sockets[12].send(message(8)).await;
    let seen = chat_until(&mut silent, &users[12].id, 9).await;
    seen.values().sum::<usize>() - 1
}

#[tokio::test]
async fn only_a_large_room_samples_chat_and_never_own_or_seller_messages() {
    assert_eq!(messages_seen(0).await, 13 * 8);
    let sampled = messages_seen(200).await;
    assert!((30..13 * 8).contains(&sampled), "{sampled} messages");
}

#[tokio::test]
async fn pings_and_close_frames_are_answered() {
    let kit = TestEdge::new().await;
    let mut stream = kit.socket().await.stream;
    stream.send(Message::Ping("there?".into())).await.unwrap();
    assert_eq!(stream.next().await.unwrap().unwrap(), Message::Pong("there?".into()));
    stream.send(Message::Close(None)).await.unwrap();
    assert_eq!(stream.next().await.unwrap().unwrap(), Message::Close(None));
}
