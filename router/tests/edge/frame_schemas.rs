//! Validates the WebSocket schemas. Every server frame in any test must match its schema exactly, and the server must
//! accept every documented client frame.

use crate::harness::TestEdge;
use jsonschema::Validator;
use serde_json::{Value, json};
use std::{collections::HashMap, sync::LazyLock};

/// Validators by schema name. Unlike the published schemas, they reject unknown fields.
static FRAMES: LazyLock<HashMap<&str, Validator>> = LazyLock::new(|| {
    let mut api: Value = serde_json::from_str(&router::openapi()).unwrap();
    forbid_unknown_fields(&mut api["components"]["schemas"]);
    ["ServerFrame", "ClientFrame"]
        .map(|side| {
            let schema = json!({"$schema": "https://json-schema.org/draft/2020-12/schema",
                "$ref": format!("#/components/schemas/{side}"), "components": api["components"]});
            (side, jsonschema::validator_for(&schema).unwrap())
        })
        .into()
});

pub(crate) fn forbid_unknown_fields(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            if fields.get("properties").is_some_and(Value::is_object) {
                fields.insert("additionalProperties".into(), json!(false));
            }
            fields.values_mut().for_each(forbid_unknown_fields);
        }
        Value::Array(items) => items.iter_mut().for_each(forbid_unknown_fields),
        _ => {}
    }
}

/// Panics unless the frame matches the schema.
pub(crate) fn check(side: &str, frame: &Value) {
    if let Err(why) = FRAMES[side].validate(frame) {
        panic!("{side} isn't as described: {why}\n{frame}");
    }
}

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
        json!({"t": "join", "a": "tea", "mode": "state"}),
        json!({"t": "bid", "a": "tea", "id": "one", "amount": 5}),
        json!({"t": "bid", "a": "tea", "id": "two", "amount": 5, "max": true, "sent": 1}),
        json!({"t": "chat", "a": "tea", "id": "three", "text": "hello"}),
        json!({"t": "react", "a": "tea", "kind": "heart"}),
        json!({"t": "capture", "media": "none"}),
        json!({"t": "seen", "legs": {"whole": 300.5}}),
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
