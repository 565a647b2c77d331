//! The `capture` and `seen` frames, which measure video latency.

use router_testkit::harness::TestEdge;
use serde_json::{Value, json};

#[tokio::test]
async fn capture_maps_rtp_time_to_the_ping_clock() {
    let kit = TestEdge::new().await;
    let mut ws = kit.socket().await;
    ws.send(json!({"t": "ping", "c": 1})).await;
    let before = ws.until(&["pong"]).await["s"].as_f64().unwrap();
    ws.send(json!({"t": "capture", "media": "view-tea"})).await;
    let response = ws.until(&["capture"]).await;
    ws.send(json!({"t": "ping", "c": 2})).await;
    let after = ws.until(&["pong"]).await["s"].as_f64().unwrap();
    let line = &response["line"];
    assert_eq!(response["media"], "view-tea");
    assert_eq!(
        (&line["rtp"], &line["rate"], &line["legs_ms"]),
        (&json!(7), &json!(90_000), &json!([12.5, 40.0]))
    );
    assert!((before..=after).contains(&line["s"].as_f64().unwrap()), "{response}");
}

#[tokio::test]
async fn capture_says_when_video_is_paused() {
    let kit = TestEdge::new().await;
    let mut ws = kit.socket().await;
    for (media, paused) in [("view-tea", None), ("view-paused", Some(json!(true)))] {
        ws.send(json!({"t": "capture", "media": media})).await;
        assert_eq!(ws.until(&["capture"]).await["line"].get("paused"), paused.as_ref());
    }
}

#[tokio::test]
async fn an_unknown_session_has_no_mapping() {
    let kit = TestEdge::new().await;
    let mut ws = kit.socket().await;
    ws.send(json!({"t": "capture", "media": "view"})).await;
    assert_eq!(ws.until(&["capture"]).await, json!({"t": "capture", "media": "view"}));
}

#[tokio::test]
async fn samples_get_no_reply_and_malformed_frames_get_an_error() {
    let kit = TestEdge::new().await;
    let mut ws = kit.socket().await;
    let fine = [
        json!({"t": "latency", "legs": {"whole": 120.5, "hammer": 90}}),
        json!({"t": "latency", "legs": {"whole": "long", "else": -1e300}}),
        json!({"t": "latency", "legs": {}}),
    ];
    // More than the sample limit.
    for frame in fine.iter().cycle().take(30) {
        ws.send(frame.clone()).await;
    }
    ws.send(json!({"t": "ping", "c": 1})).await;
    assert_eq!(ws.until(&["pong", "problem", "closed"]).await["t"], "pong");
    let long = "v".repeat(200);
    for frame in [
        json!({"t": "latency"}),
        json!({"t": "latency", "legs": [1]}),
        json!({"t": "capture"}),
        json!({"t": "capture", "media": 7}),
        json!({"t": "capture", "media": long}),
    ] {
        let mut ws = kit.socket().await;
        ws.send(frame.clone()).await;
        let problem: Value = ws.until(&["problem", "capture", "closed"]).await;
        assert_eq!(problem["problem"]["code"], "bad_request", "{frame}: {problem}");
    }
}
