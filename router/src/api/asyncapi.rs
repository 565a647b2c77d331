//! The WebSocket as AsyncAPI: the frames of both sides as the code has them, in the words of `openapi.json`.
//!
//! What an edge says is described by the type that it says it with (`wire::Say`). What it hears is read field by field
//! (`socket::hear`), so `Heard` is only its description; the edge's tests hold both against real sockets.

use super::openapi::described;
use serde_json::{Map, Value, json};
use utoipa::ToSchema;

/// What a client says on a WebSocket.
#[derive(ToSchema)]
#[serde(tag = "t", rename_all = "lowercase")]
#[schema(as = ClientFrame)]
#[expect(dead_code, reason = "a description")]
pub(super) enum Heard {
    /// Signs the socket in.
    Hello { token: String },
    /// Follows an auction, from after `offset` if both are given.
    Join {
        a: String,
        epoch: Option<u64>,
        offset: Option<u64>,
    },
    /// Follows it no longer.
    Leave { a: String },
    /// Bids. The same `id` gets the same answer.
    Bid {
        a: String,
        id: String,
        amount: u64,
        /// `amount` is the most that the bidder would pay.
        max: Option<bool>,
        /// When the id was first sent, by the shard's clock.
        sent: Option<u64>,
    },
    /// Says something to the room.
    Chat {
        a: String,
        id: String,
        #[schema(max_length = 300)]
        text: String,
    },
    /// Feels something: `heart`, `clap`, `fire` or `wow`.
    React { a: String, kind: String },
    /// Asks for the edge's time.
    Ping { c: f64 },
    /// Asks what the times of a viewer's pictures stand for.
    Capture { media: String },
    /// Tells how old a picture was when it was seen, ms by leg.
    Seen {
        #[schema(value_type = std::collections::BTreeMap<String, f64>)]
        legs: (),
    },
}

/// Names of the schemas that a value refers to.
fn named(value: &Value, found: &mut Vec<String>) {
    match value {
        Value::Object(fields) => {
            let name = fields.get("$ref").and_then(Value::as_str);
            found.extend(name.and_then(|name| name.rsplit('/').next()).map(str::to_owned));
            fields.values().for_each(|field| named(field, found));
        }
        Value::Array(items) => items.iter().for_each(|item| named(item, found)),
        _ => {}
    }
}

/// A side's frames, each a message.
fn messages(schemas: &Value, side: &str) -> Map<String, Value> {
    let frames = schemas[side]["oneOf"].as_array().into_iter().flatten();
    frames
        .filter_map(|frame| {
            let t = frame["properties"]["t"]["enum"][0].as_str()?;
            let mut message = json!({"name": t, "contentType": "application/json", "payload": frame});
            if let Some(what) = frame.get("description") {
                message["summary"] = what.clone();
            }
            Some((format!("{side}.{t}"), message))
        })
        .collect()
}

/// The description of `/ws` as JSON.
#[must_use]
pub fn asyncapi() -> String {
    let api = described();
    let all = &api["components"]["schemas"];
    let (from_client, from_server) = (messages(all, "ClientFrame"), messages(all, "ServerFrame"));
    let mut schemas = Map::new();
    let mut wanted = Vec::new();
    let said: Map<String, Value> = from_client.clone().into_iter().chain(from_server.clone()).collect();
    named(&json!(said), &mut wanted);
    while let Some(name) = wanted.pop() {
        if !schemas.contains_key(&name) {
            named(&all[&name], &mut wanted);
            schemas.insert(name.clone(), all[&name].clone());
        }
    }
    let place = |name: &String| json!({"$ref": format!("#/channels/edge/messages/{name}")});
    let of = |side: &Map<String, Value>| side.keys().map(place).collect::<Vec<_>>();
    let listed: Map<String, Value> = said
        .keys()
        .map(|name| (name.clone(), json!({"$ref": format!("#/components/messages/{name}")})))
        .collect();
    let api = json!({
        "asyncapi": "3.0.0",
        "info": {"title": "Rushroom", "version": api["info"]["version"], "description":
            "One socket, many auctions: text frames, one JSON object each. See docs/api/websocket.md for their order."},
        "defaultContentType": "application/json",
        "channels": {"edge": {"address": "/ws", "messages": listed}},
        "operations": {
            "hear": {"action": "receive", "channel": {"$ref": "#/channels/edge"}, "messages": of(&from_client)},
            "say": {"action": "send", "channel": {"$ref": "#/channels/edge"}, "messages": of(&from_server)},
        },
        "components": {"messages": said, "schemas": schemas},
    });
    serde_json::to_string_pretty(&api).unwrap_or_default()
}

pub(super) async fn serve() -> impl axum::response::IntoResponse {
    // Anybody may ask, and it never changes.
    static SAID: std::sync::LazyLock<String> = std::sync::LazyLock::new(asyncapi);
    ([(axum::http::header::CONTENT_TYPE, "application/json")], SAID.as_str())
}
