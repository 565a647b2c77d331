//! The server accepts every documented client frame.

use router_testkit::{harness::TestEdge, schemas::check};
use serde_json::{Value, json};

#[tokio::test]
async fn every_documented_client_frame_is_accepted() {
    let kit = TestEdge::new().await;
    let seller = kit.guest("seller").await;
    kit.live(&seller, "tea").await;
    let mut socket = kit.socket().await;
    let frames = [
        json!({"t": "hello", "token": seller.token}),
        json!({"t": "join", "a": "tea"}),
        json!({"t": "join", "a": "tea", "epoch": 1, "offset": 0}),
        json!({"t": "join", "a": "tea", "mode": "state", "viewer_state": true}),
        json!({"t": "bid", "a": "tea", "id": "one", "amount": 5}),
        json!({"t": "bid", "a": "tea", "id": "two", "amount": 5, "max": true, "sent": 1}),
        json!({"t": "chat", "a": "tea", "id": "three", "text": "hello"}),
        json!({"t": "react", "a": "tea", "kind": "heart"}),
        json!({"t": "capture", "media": "none"}),
        json!({"t": "latency", "legs": {"whole": 300.5}}),
        json!({"t": "watch", "what": "media", "a": "tea"}),
        json!({"t": "unwatch", "what": "media", "a": "tea"}),
        json!({"t": "leave", "a": "tea"}),
        json!({"t": "join", "show": "none", "lot": "tea", "epoch": 1, "offset": 1}),
        json!({"t": "leave", "show": "none"}),
        json!({"t": "ping", "c": 7}),
    ];
    let api: Value = serde_json::from_str(&router::asyncapi()).unwrap();
    for message in api["operations"]["hear"]["messages"].as_array().unwrap() {
        let name = message["$ref"].as_str().unwrap().rsplit('.').next().unwrap();
        assert!(frames.iter().any(|frame| frame["t"] == name), "no example of {name}");
    }
    for frame in frames {
        check("ClientFrame", &frame);
        socket.send(frame).await;
    }
    loop {
        let frame = socket.next().await;
        assert_ne!(frame["problem"]["code"], "bad_request", "{frame}");
        assert!(frame.get("closed").is_none(), "{frame}");
        if frame["t"] == "pong" {
            break;
        }
    }
}
