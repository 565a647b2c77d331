//! The OpenAPI document's `webhooks` section: the requests that Rushroom sends to the operator's endpoints.

use ::api::webhook::{ORDER_EVENT_TYPES, PAYOUT_EVENT_TYPES};
use serde_json::{Value, json};

/// The names of a request body's schema and of its `data`'s schema.
type BodySchemas = (&'static str, &'static str);

const AUCTION_STARTED: BodySchemas = ("AuctionStartedWebhook", "AuctionStartedData");
const AUCTION_CLOSED: BodySchemas = ("AuctionClosedWebhook", "AuctionClosedData");
const ORDER: BodySchemas = ("OrderWebhook", "OrderEventData");
const PAYOUT: BodySchemas = ("PayoutWebhook", "PayoutEventData");

/// Adds an entry for each event type, and the schemas of their bodies.
pub(super) fn document(api: &mut Value) {
    let schemas = &mut api["components"]["schemas"];
    for (body, data) in [AUCTION_STARTED, AUCTION_CLOSED, ORDER, PAYOUT] {
        schemas[body] = envelope(data);
    }
    let webhooks = &mut api["webhooks"];
    webhooks["auction.started"] = path_item("auction.started", "An auction started.", AUCTION_STARTED.0);
    webhooks["auction.closed"] = path_item("auction.closed", "An auction closed.", AUCTION_CLOSED.0);
    for &(kind, summary) in ORDER_EVENT_TYPES {
        webhooks[kind] = path_item(kind, summary, ORDER.0);
    }
    for &(kind, summary) in PAYOUT_EVENT_TYPES {
        webhooks[kind] = path_item(kind, summary, PAYOUT.0);
    }
}

fn reference(schema: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{schema}")})
}

/// The payload structure of Standard Webhooks. `type` is not an enum, so that a generated receiver can parse, and then
/// ignore, a type that a later release adds.
fn envelope(data: &str) -> Value {
    json!({
        "type": "object",
        "description": "The body of a webhook request.",
        "required": ["type", "timestamp", "data"],
        "properties": {
            "type": {"type": "string", "description": "The event type, which is the webhook's name."},
            "timestamp": {"type": "string", "format": "date-time", "description": "The time of the event."},
            "data": reference(data),
        },
    })
}

fn header(name: &str, description: &str, schema: &Value) -> Value {
    json!({"name": name, "in": "header", "required": true, "description": description, "schema": schema})
}

fn path_item(kind: &str, summary: &str, body: &str) -> Value {
    let (text, integer) = (json!({"type": "string"}), json!({"type": "integer", "format": "int64"}));
    let signature = "For each secret, `v1,` and the base64 HMAC-SHA256 of `{webhook-id}.{webhook-timestamp}.{body}`, \
        separated by spaces. See https://www.standardwebhooks.com.";
    let headers = [
        header("webhook-id", "The event's id, which is the same in every retry.", &text),
        header(
            "webhook-timestamp",
            "The time of this attempt, in Unix seconds.",
            &integer,
        ),
        header("webhook-signature", signature, &text),
    ];
    json!({"post": {
        "operationId": operation_id(kind),
        "summary": summary,
        "parameters": headers,
        "requestBody": {"required": true, "content": {"application/json": {"schema": reference(body)}}},
        "responses": {
            "2XX": {"description": "The event is delivered."},
            "410": {"description": "The endpoint receives nothing more until one of its secrets changes."},
            "default": {"description": "The delivery is retried with backoff."},
        },
    }})
}

/// Derives an operation id: `order.checked_out` becomes `onOrderCheckedOut`.
fn operation_id(kind: &str) -> String {
    kind.split(['.', '_']).fold("on".to_owned(), |name, word| {
        let (first, rest) = word.split_at(1);
        name + &first.to_uppercase() + rest
    })
}
