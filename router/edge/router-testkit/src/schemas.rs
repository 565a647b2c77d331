//! Validates WebSocket frames. Every server frame in any test must match its schema exactly.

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

pub fn forbid_unknown_fields(schema: &mut Value) {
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
pub fn check(side: &str, frame: &Value) {
    if let Err(why) = FRAMES[side].validate(frame) {
        panic!("{side} isn't as described: {why}\n{frame}");
    }
}
