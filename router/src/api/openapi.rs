//! Generates the OpenAPI document from the annotations of the handlers in the route table.

use super::{asyncapi::ClientFrame, deprecated, routes, tags, webhooks};
use ::api::webhook::{AuctionClosedData, AuctionStartedData, OrderEventData, PayoutEventData};
use axum::http::StatusCode;
use router_core::{frames::ServerFrame, http::problem::Problem};
use serde_json::{Value, json};
use utoipa::{
    Modify, OpenApi,
    openapi::security::{HttpAuthScheme, HttpBuilder, SecurityScheme},
};

#[derive(OpenApi)]
#[openapi(
    info(title = "Rushroom", description = "Live auctions in which bids shorten the countdown. docs/api/websocket.md describes the WebSocket API."),
    components(schemas(Problem, ServerFrame, ClientFrame, AuctionStartedData, AuctionClosedData, OrderEventData,
        PayoutEventData)),
    modifiers(&Bearer)
)]
struct Api;

struct Bearer;

impl Modify for Bearer {
    fn modify(&self, api: &mut utoipa::openapi::OpenApi) {
        let scheme = HttpBuilder::new()
            .scheme(HttpAuthScheme::Bearer)
            .bearer_format("JWT")
            .build();
        let components = api.components.get_or_insert_default();
        components.add_security_scheme("bearer", SecurityScheme::Http(scheme));
    }
}

const ID_PATTERN: &str = "^[A-Za-z0-9_-]{1,64}$";

/// String fields with a fixed set of values, in any schema. The integration tests validate real responses against them.
const ENUM_FIELDS: [(&str, &[&str]); 5] = [
    ("phase", &["draft", "scheduled", "live", "paused", "closed"]),
    ("outcome", &["sold", "unsold", "cancelled"]),
    (
        "ty",
        &[
            "open", "bid", "raise", "pause", "resume", "extend", "held", "close", "stream", "remove",
        ],
    ),
    ("state", &["live", "whole", "broken_off"]),
    ("work", &["working", "waiting", "ready", "refused", "given_up"]),
];

/// Adds `enum` constraints to a schema's fields.
fn add_enums(schema: &mut Value) {
    for variant in schema
        .get_mut("oneOf")
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
    {
        add_enums(variant);
    }
    let fields = schema.get_mut("properties").and_then(Value::as_object_mut);
    for (name, field) in fields.into_iter().flatten() {
        let known = ENUM_FIELDS.iter().find(|(known, _)| known == name);
        let (Some((_, values)), false) = (known, field.get("enum").or(field.get("$ref")).is_some()) else {
            continue;
        };
        let mut values: Vec<Value> = values.iter().map(|value| json!(value)).collect();
        if field["type"].is_array() {
            values.push(Value::Null);
        }
        field["enum"] = json!(values);
    }
}

/// Marks the non-nullable fields of a response as required. The server always sends them, but utoipa describes them as
/// optional, with defaults, if the client's deserializer tolerates their absence.
fn require_fields(schema: &mut Value) {
    let mut required = Vec::new();
    for (name, field) in schema["properties"].as_object_mut().into_iter().flatten() {
        if let Some(keywords) = field.as_object_mut() {
            keywords.remove("default");
        }
        if !field["type"].is_array() {
            required.push(name.clone());
        }
    }
    schema["required"] = json!(required);
}

/// Adds what all operations share and utoipa cannot derive: error responses, idempotency keys, id patterns, and
/// optional bodies where no field is required.
fn postprocess(api: &mut Value) {
    let needed = |schema: &Value| schema.get("required").is_some() || schema.get("oneOf").is_some();
    let needs: Vec<String> = api["components"]["schemas"]
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(_, schema)| needed(schema))
        .map(|(name, _)| format!("#/components/schemas/{name}"))
        .collect();
    // utoipa describes tuples as unconstrained arrays.
    let amount = json!({"type": "integer", "format": "int64", "minimum": 0});
    let pair = json!({"type": "array", "minItems": 2, "maxItems": 2, "items": amount});
    for schema in ["Auction", "NewAuction"] {
        api["components"]["schemas"][schema]["properties"]["increments"]["items"] = pair.clone();
    }
    for request in [
        "BidInput",
        "ModerationAction",
        "JoiningNode",
        "MapChange",
        "Checkout",
        "ExternalPayment",
        "ExternalRefund",
        "AuctionEdit",
        "NewOffer",
        "NewPreBid",
        "ReadPosition",
        "ChatRemovalRequest",
        "ChatWipeRequest",
    ] {
        mark_unsigned(&mut api["components"]["schemas"][request]);
    }
    let roles = router_auth::ROLES.map(|(value, _)| value);
    api["components"]["schemas"]["AdminAccountChange"]["properties"]["roles"]["items"]["enum"] = json!(roles);
    // Variants reject unknown fields too, but utoipa derives that only for plain objects.
    let schemas = api["components"]["schemas"].as_object_mut();
    for (name, schema) in schemas.into_iter().flatten() {
        add_enums(schema);
        if name == "ServerFrame" {
            continue; // A newer server may add fields.
        }
        let variants = schema.get_mut("oneOf").and_then(Value::as_array_mut);
        for variant in variants.into_iter().flatten() {
            if variant.get("type").is_some_and(|kind| kind == "object") {
                variant["additionalProperties"] = json!(false);
            }
        }
    }
    let paths = api["paths"]
        .as_object_mut()
        .into_iter()
        .flat_map(|paths| paths.iter_mut());
    for (path, item) in paths {
        for (method, operation) in item.as_object_mut().into_iter().flat_map(|item| item.iter_mut()) {
            add_error_responses(path, operation);
            mark_binary(operation);
            operation["operationId"] = json!(operation_id(method, path));
            let body = &operation["requestBody"]["content"]["application/json"]["schema"]["$ref"];
            if body
                .as_str()
                .is_some_and(|body| !needs.iter().any(|needed| needed == body))
            {
                operation["requestBody"]["required"] = json!(false);
            }
            parameters(path, method, operation);
        }
    }
}

/// Describes the `join` variant of `MapChange` as one object. utoipa's `allOf` of the tag and `JoiningNode` matches no
/// request, because `JoiningNode` rejects the tag as an unknown field.
fn inline_join_variant(schemas: &mut Value) {
    let mut join = schemas["JoiningNode"].clone();
    join["properties"]["kind"] = json!({"type": "string", "enum": ["join"]});
    if let Some(required) = join["required"].as_array_mut() {
        required.push(json!("kind"));
    }
    let mut variants = schemas["MapChange"]["oneOf"].as_array_mut().into_iter().flatten();
    if let Some(variant) = variants.find(|variant| variant.get("allOf").is_some()) {
        *variant = join;
    }
}

/// Derives an operation id: `GET /api/v1/auctions/{id}/events` becomes `getAuctionEvents`.
fn operation_id(method: &str, path: &str) -> String {
    let parts: Vec<&str> = path
        .trim_start_matches("/api/v1")
        .split('/')
        .filter(|part| !part.is_empty())
        .collect();
    let named = parts.iter().enumerate().filter(|(_, part)| !part.starts_with('{'));
    let values = named.flat_map(|(at, part)| {
        let is_item = parts.get(at + 1).is_some_and(|next| next.starts_with('{'));
        let part = if is_item && *part != "hls" {
            part.strip_suffix('s').unwrap_or(part)
        } else {
            part
        };
        part.split(|c: char| !c.is_alphanumeric())
            .filter(|value| !value.is_empty())
    });
    values.fold(method.to_owned(), |name, value| {
        let (first, rest) = value.split_at(1);
        name + &first.to_uppercase() + rest
    })
}

/// Gives all integers in a schema their unsigned maximum, because utoipa describes them as signed. Those that can
/// exceed `int32` get the format `int64`: without it, most code generators choose 32 bits.
fn mark_unsigned(schema: &mut Value) {
    match schema {
        Value::Array(variants) => variants.iter_mut().for_each(mark_unsigned),
        Value::Object(fields) => {
            let max = match fields.get("format").and_then(Value::as_str) {
                Some("int64") => u64::MAX,
                Some("int32") => u64::from(u32::MAX),
                _ => return fields.values_mut().for_each(mark_unsigned),
            };
            let max = fields.entry("maximum").or_insert(json!(max));
            if max.as_f64() > Some(f64::from(i32::MAX)) {
                fields.insert("format".into(), json!("int64"));
            } else {
                fields.remove("format");
            }
        }
        _ => {}
    }
}

/// Marks binary bodies, which utoipa describes as arrays of numbers, or not at all if only their media type is given.
fn mark_binary(operation: &mut Value) {
    for body in [
        "/requestBody/content",
        "/responses/200/content",
        "/responses/206/content",
    ] {
        let kinds = operation.pointer_mut(body).and_then(Value::as_object_mut);
        for (kind, content) in kinds.into_iter().flatten() {
            let is_bytes = kind.ends_with("octet-stream") || kind.ends_with("spreadsheetml.sheet");
            if is_bytes || (content.get("schema").is_none() && !kind.ends_with("json")) {
                content["schema"] = json!({"type": "string", "format": "binary"});
            }
        }
    }
}

fn add_error_responses(path: &str, operation: &mut Value) {
    let problem = json!({"$ref": "#/components/schemas/Problem"});
    let content = json!({"application/problem+json": {"schema": problem}});
    let Some(responses) = operation["responses"].as_object_mut() else {
        return;
    };
    for (status, response) in responses.iter_mut() {
        let known = status.parse().ok().and_then(|status| StatusCode::from_u16(status).ok());
        if let (None, Some(known)) = (response.get("description"), known) {
            response["description"] = json!(known.canonical_reason());
        }
    }
    // These endpoints take a refresh token or a gateway key in the body, and need no bearer token.
    let has_own_credential = path.starts_with("/api/v1/auth/") || path.starts_with("/api/v1/gateway/");
    let signed = responses.contains_key("401") && !has_own_credential;
    let other = json!({"description": "Any other error, identified by `code`.", "content": content});
    responses.insert("default".into(), other);
    if signed {
        operation["security"] = json!([{"bearer": []}]);
    }
}

fn parameters(path: &str, method: &str, operation: &mut Value) {
    let mut all = operation["parameters"].as_array().cloned().unwrap_or_default();
    for parameter in &mut all {
        let named = ["id", "who", "lot"].iter().any(|name| parameter["name"] == *name);
        if parameter["name"] == "Idempotency-Key" || named && parameter["schema"]["type"] == "string" {
            parameter["schema"]["pattern"] = json!(ID_PATTERN);
        }
        // A URL parameter can be absent but never `null`.
        if let Some(types) = parameter["schema"]["type"].as_array() {
            let types: Vec<Value> = types.iter().filter(|kind| **kind != "null").cloned().collect();
            parameter["schema"]["type"] = types.first().cloned().unwrap_or_default();
        }
        mark_unsigned(&mut parameter["schema"]);
    }
    let keyless = [
        "/stream-key",
        "/stream/stop",
        "/stream/allow-keys",
        "/media",
        "/{media}",
        "/chat/removals",
    ]
    .iter()
    .any(|end| path.ends_with(end));
    let changes = method != "get" && path.starts_with("/api/v1/auctions") && !keyless;
    if changes && all.iter().all(|parameter| parameter["name"] != "Idempotency-Key") {
        let what = "Requests with the same key are applied at most once.";
        all.push(
            json!({"name": "Idempotency-Key", "in": "header", "required": false, "description": what,
            "schema": {"type": "string", "pattern": ID_PATTERN}}),
        );
    }
    if !all.is_empty() {
        operation["parameters"] = json!(all);
    }
}

/// The OpenAPI document. Its schemas include the WebSocket frames.
pub(super) fn document() -> Value {
    let mut description = Api::openapi();
    routes::describe(&mut description);
    let mut api = serde_json::to_value(description).unwrap_or_default();
    for response in ["Event", "MutedUser", "Order", "Session", "User", "Verdict"] {
        require_fields(&mut api["components"]["schemas"][response]);
    }
    tags::document(&mut api);
    webhooks::document(&mut api);
    inline_join_variant(&mut api["components"]["schemas"]);
    postprocess(&mut api);
    deprecated::document(&mut api["components"]["schemas"]);
    api
}

/// The OpenAPI document as JSON (`rushroom openapi`).
#[must_use]
pub fn openapi() -> String {
    serde_json::to_string_pretty(&document()).unwrap_or_default()
}

pub(super) async fn serve() -> impl axum::response::IntoResponse {
    // Built once, because the endpoint is public and the document is constant.
    static DOCUMENT: std::sync::LazyLock<String> = std::sync::LazyLock::new(openapi);
    (
        [(axum::http::header::CONTENT_TYPE, "application/json")],
        DOCUMENT.as_str(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use ::api::admin::MapChangeRequest;
    use router_auctions::bidders;

    /// Makes API changes visible in diffs. `OPENAPI=write cargo test -p router openapi` regenerates the files.
    #[test]
    fn the_descriptions_are_committed() {
        for (name, json) in [("openapi", openapi()), ("asyncapi", crate::asyncapi())] {
            let path = format!("{}/../docs/{name}.json", env!("CARGO_MANIFEST_DIR"));
            if std::env::var("OPENAPI").is_ok_and(|what| what == "write") {
                std::fs::write(&path, json.clone() + "\n").unwrap();
            }
            let committed = std::fs::read_to_string(&path).unwrap();
            assert!(committed.trim_end() == json, "docs/{name}.json is out of date");
        }
    }

    /// By default, serde ignores unknown fields for a unit variant even with `deny_unknown_fields`.
    #[test]
    fn unknown_fields_are_rejected() {
        fn is_accepted<T: serde::de::DeserializeOwned>(text: &str) -> bool {
            serde_json::from_str::<T>(text).is_ok()
        }
        type Check = fn(&str) -> bool;
        let table: [(&str, Check); _] = [
            (r#""status": "barred""#, is_accepted::<bidders::StatusRequest>),
            (r#""kind": "slow", "s": 5"#, is_accepted::<::api::ModerationAction>),
            (
                r#""change": {"kind": "resume_rebalance"}"#,
                is_accepted::<MapChangeRequest>,
            ),
        ];
        for (json, is_accepted) in table {
            assert!(is_accepted(&format!("{{{json}}}")), "{json}");
            assert!(!is_accepted(&format!("{{{json}, \"more\": 1}}")), "{json}");
        }
        assert!(!is_accepted::<MapChangeRequest>(
            r#"{"change": {"kind": "resume_rebalance", "more": 1}}"#
        ));
    }

    /// Calls `check` with every object in the document and its JSON pointer.
    fn visit(value: &Value, pointer: &str, check: &mut impl FnMut(&Value, &str)) {
        if value.is_object() {
            check(value, pointer);
        }
        for (name, field) in value.as_object().into_iter().flatten() {
            visit(field, &format!("{pointer}/{name}"), check);
        }
        for (index, item) in value.as_array().into_iter().flatten().enumerate() {
            visit(item, &format!("{pointer}/{index}"), check);
        }
    }

    #[test]
    fn every_integer_has_a_format_that_is_wide_enough() {
        let mut checked = 0;
        visit(&document(), "", &mut |schema, pointer| {
            if schema["type"] == "integer" || schema["type"][0] == "integer" {
                let maximum = schema["maximum"].as_f64();
                let is_narrow = maximum.map_or(schema["format"] == "int32", |max| max <= f64::from(i32::MAX));
                assert!(is_narrow || schema["format"] == "int64", "{pointer}: {schema}");
                checked += 1;
            }
        });
        assert!(checked > 100, "{checked}");
    }

    /// utoipa describes a `u32` as an `int32`, which would declare half of the values that a request may carry invalid.
    #[test]
    fn no_request_describes_an_unsigned_integer_as_int32() {
        let api = document();
        let mut pending = Vec::new();
        visit(&api["paths"], "", &mut |operation, pointer| {
            pending.extend(
                operation
                    .get("requestBody")
                    .map(|body| (pointer.to_owned(), body.clone())),
            );
        });
        let mut seen = std::collections::BTreeSet::new();
        while let Some((start, root)) = pending.pop() {
            visit(&root, &start, &mut |schema, pointer| {
                if let Some(target) = schema["$ref"].as_str().map(|target| &target[1..])
                    && seen.insert(target.to_owned())
                {
                    pending.push((target.to_owned(), api.pointer(target).unwrap().clone()));
                }
                let is_unbounded = schema["minimum"] == 0 && schema["maximum"].is_null();
                assert!(!is_unbounded || schema["format"] != "int32", "{pointer}: {schema}");
            });
        }
        assert!(seen.contains("/components/schemas/ReadPosition"), "{seen:?}");
    }

    /// Generators name the inline enum of `Bidder.status` `BidderStatus`, and fail if a schema has that name.
    #[test]
    fn no_inline_enum_gets_the_name_of_a_schema() {
        let api = document();
        let schemas = api["components"]["schemas"].as_object().unwrap();
        for (name, schema) in schemas {
            for (field, rule) in schema["properties"].as_object().into_iter().flatten() {
                let generated = format!("{name}{}", field.replace('_', ""));
                let is_taken = schemas.keys().any(|other| other.eq_ignore_ascii_case(&generated));
                assert!(!(is_taken && rule["enum"].is_array()), "{name}.{field}");
            }
        }
    }

    #[test]
    fn a_request_to_join_matches_its_schema() {
        let change = json!({"kind": "join", "id": 4, "zone": "a", "region": "r", "grpc": "g", "http": "h"});
        let schema = json!({"$ref": "#/components/schemas/MapChange", "components": document()["components"]});
        assert!(jsonschema::is_valid(&schema, &change));
        assert!(serde_json::from_value::<MapChangeRequest>(json!({"change": change})).is_ok());
    }

    #[test]
    fn operation_ids_are_unique() {
        let api = document();
        let operations = api["paths"]
            .as_object()
            .unwrap()
            .values()
            .chain(api["webhooks"].as_object().unwrap().values())
            .flat_map(|item| item.as_object().unwrap().values());
        let mut names: Vec<&str> = operations
            .map(|operation| operation["operationId"].as_str().unwrap())
            .collect();
        assert!(names.contains(&"getAuctionEvents"), "{names:?}");
        assert!(names.contains(&"onOrderCheckedOut"), "{names:?}");
        let all = names.len();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), all, "{names:?}");
    }

    #[test]
    fn path_parameters_appear_in_their_paths() {
        let api: Value = serde_json::from_str(&openapi()).unwrap();
        let of_all = |item: &Value| item.as_object().unwrap().values().cloned().collect::<Vec<_>>();
        for (path, item) in api["paths"].as_object().unwrap() {
            for parameter in of_all(item)
                .iter()
                .flat_map(|operation| operation["parameters"].as_array())
                .flatten()
            {
                let named = path.contains(&format!("{{{}}}", parameter["name"].as_str().unwrap()));
                assert_eq!(parameter["in"] == "path", named, "{path}: {parameter}");
            }
        }
    }
}
