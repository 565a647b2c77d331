//! Generates the AsyncAPI document of the WebSocket protocol from the schemas in the OpenAPI document.
//!
//! Server frames are described by the type that serializes them. Client frames are parsed field by field in
//! `ws::inbound`, so [`ClientFrame`] exists only for its schema. The integration tests validate both against real
//! connections.

use super::openapi::document;
use serde_json::{Map, Value, json};
use utoipa::ToSchema;

/// A WebSocket frame sent by the client.
#[derive(ToSchema)]
#[serde(tag = "t", rename_all = "lowercase")]
#[expect(dead_code, reason = "schema only")]
pub(super) enum ClientFrame {
    /// Authenticates the connection.
    Hello { token: String },
    /// Subscribes to an auction. Resumes after `offset` if both `epoch` and `offset` are given.
    /// With `show` instead of `a`, subscribes to a show and to each of its lots in turn.
    Join {
        a: Option<String>,
        show: Option<String>,
        /// The show's lot to which `epoch` and `offset` refer.
        lot: Option<String>,
        epoch: Option<u64>,
        offset: Option<u64>,
        /// Follows the auction without being counted as a viewer.
        background: Option<bool>,
        /// `events` (the default) for every event, or `state` for at most four `batch` frames a second.
        mode: Option<String>,
        /// Accepts `show_delta` frames in place of `show` frames after the first.
        deltas: Option<bool>,
        /// Requests `terms`, `standing` and `ended` frames. Needs the capability `viewer-state`.
        viewer_state: Option<bool>,
        /// Requests `notice` frames for the signed-in user.
        notices: Option<bool>,
    },
    /// Unsubscribes from an auction, or from a show and its lots.
    Leave { a: Option<String>, show: Option<String> },
    /// Watches `summary`, `me`, `inbox`, `staff`, or the `media`, `order` or `bidders` of auction `a`.
    /// Only `media` needs no token.
    Watch { what: String, a: Option<String> },
    /// Ends a watch.
    Unwatch { what: String, a: Option<String> },
    /// Places a bid. Repeating an `id` returns the same verdict.
    Bid {
        a: String,
        id: String,
        amount: u64,
        /// `amount` is the bidder's maximum.
        max: Option<bool>,
        /// Shard time at which this `id` was first sent.
        sent: Option<u64>,
    },
    /// Posts a chat message, at most 10 in 10 s.
    ///
    /// It is refused with `seller_name` if the sender's name looks like the seller's or claims that role, and with
    /// `staff_name` if it looks like the site's or has a title such as Admin or Moderator that the sender lacks. Names
    /// are compared by their confusable skeletons (Unicode Technical Standard #39), ignoring added digits and words
    /// such as "official". If the seller's name has at least twelve letters, eight in several words, or four Korean
    /// syllables, a name must also not contain it or be one edit away.
    ///
    /// An edge notices a seller's new name within 10 s. If it has never been able to read it, the message fails with
    /// `unavailable`.
    Chat {
        a: String,
        id: String,
        #[schema(max_length = 300)]
        text: String,
    },
    /// Sends a reaction: `heart`, `clap`, `fire` or `wow`.
    React { a: String, kind: String },
    /// Requests the edge's time.
    Ping { c: f64 },
    /// Requests the mapping from a media session's RTP timestamps to capture time. `media` is the last segment of
    /// the WHEP session's `Location`. Any edge can respond.
    Capture { media: String },
    /// Reports measured video latency, in milliseconds per stage, for a metric. Send it at most once a second.
    Latency {
        #[schema(value_type = std::collections::BTreeMap<String, f64>)]
        legs: (),
    },
}

/// Collects the names of the schemas that a value references.
fn collect_refs(value: &Value, found: &mut Vec<String>) {
    match value {
        Value::Object(fields) => {
            let name = fields.get("$ref").and_then(Value::as_str);
            found.extend(name.and_then(|name| name.rsplit('/').next()).map(str::to_owned));
            fields.values().for_each(|field| collect_refs(field, found));
        }
        Value::Array(items) => items.iter().for_each(|item| collect_refs(item, found)),
        _ => {}
    }
}

/// One AsyncAPI message per frame type of the schema `side`.
fn messages(schemas: &Value, side: &str) -> Map<String, Value> {
    let frames = schemas[side]["oneOf"].as_array().into_iter().flatten();
    frames
        .filter_map(|frame| {
            let t = frame["properties"]["t"]["enum"][0].as_str()?;
            let mut message = json!({"name": t, "contentType": "application/json", "payload": frame});
            if let Some(description) = frame.get("description") {
                message["summary"] = description.clone();
            }
            Some((format!("{side}.{t}"), message))
        })
        .collect()
}

/// The AsyncAPI document of `/ws`, as JSON.
#[must_use]
pub fn asyncapi() -> String {
    let api = document();
    let all = &api["components"]["schemas"];
    let (from_client, from_server) = (messages(all, "ClientFrame"), messages(all, "ServerFrame"));
    let mut schemas = Map::new();
    let mut pending = Vec::new();
    let frames: Map<String, Value> = from_client.clone().into_iter().chain(from_server.clone()).collect();
    collect_refs(&json!(frames), &mut pending);
    while let Some(name) = pending.pop() {
        if !schemas.contains_key(&name) {
            collect_refs(&all[&name], &mut pending);
            schemas.insert(name.clone(), all[&name].clone());
        }
    }
    let reference = |name: &String| json!({"$ref": format!("#/channels/edge/messages/{name}")});
    let of = |side: &Map<String, Value>| side.keys().map(reference).collect::<Vec<_>>();
    let listed: Map<String, Value> = frames
        .keys()
        .map(|name| (name.clone(), json!({"$ref": format!("#/components/messages/{name}")})))
        .collect();
    let api = json!({
        "asyncapi": "3.0.0",
        "info": {"title": "Rushroom", "version": api["info"]["version"], "description":
            "One connection follows many auctions. Each text frame is a JSON object. docs/api/websocket.md describes their order."},
        "defaultContentType": "application/json",
        "channels": {"edge": {"address": "/ws", "messages": listed}},
        "operations": {
            "hear": {"action": "receive", "channel": {"$ref": "#/channels/edge"}, "messages": of(&from_client)},
            "say": {"action": "send", "channel": {"$ref": "#/channels/edge"}, "messages": of(&from_server)},
        },
        "components": {"messages": frames, "schemas": schemas},
    });
    serde_json::to_string_pretty(&api).unwrap_or_default()
}

pub(super) async fn serve() -> impl axum::response::IntoResponse {
    // Built once, because the endpoint is public and the document is constant.
    static DOCUMENT: std::sync::LazyLock<String> = std::sync::LazyLock::new(asyncapi);
    (
        [(axum::http::header::CONTENT_TYPE, "application/json")],
        DOCUMENT.as_str(),
    )
}
