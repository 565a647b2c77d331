//! Checks that the client's response types have every field that `docs/openapi.json` describes, with the same type.
#![allow(clippy::unwrap_used, missing_docs)]

use client::wire;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

fn schemas() -> Value {
    let description: Value = serde_json::from_str(include_str!("../../../docs/openapi.json")).unwrap();
    description["components"]["schemas"].clone()
}

/// A value with every optional field set. Deprecated fields are left out.
fn example(schemas: &Value, schema: &Value) -> Value {
    if let Some(reference) = schema["$ref"].as_str() {
        return example(schemas, &schemas[reference.rsplit('/').next().unwrap()]);
    }
    if let Some(variants) = schema["oneOf"].as_array() {
        return example(schemas, variants.iter().find(|one| one["type"] != "null").unwrap());
    }
    match schema["type"].as_str().or(schema["type"][0].as_str()) {
        Some("string") => schema["enum"].get(0).cloned().unwrap_or_else(|| json!("text")),
        Some("integer") => json!(7),
        Some("boolean") => json!(true),
        Some("array") => {
            let len = schema["minItems"].as_u64().unwrap_or(1);
            (0..len).map(|_| example(schemas, &schema["items"])).collect()
        }
        _ => {
            let properties = schema["properties"].as_object().unwrap();
            let fields = properties.iter().filter(|(_, field)| field["deprecated"] != true);
            Value::Object(
                fields
                    .map(|(name, field)| (name.clone(), example(schemas, field)))
                    .collect(),
            )
        }
    }
}

fn assert_round_trip<T: Serialize + DeserializeOwned>(schemas: &Value, name: &str) {
    let sent = example(schemas, &schemas[name]);
    let parsed: T = serde_json::from_value(sent.clone()).unwrap();
    assert_eq!(serde_json::to_value(parsed).unwrap(), sent, "{name}");
}

#[test]
fn response_types_have_every_described_field() {
    let schemas = schemas();
    assert_round_trip::<wire::Auction>(&schemas, "Auction");
    assert_round_trip::<wire::Verdict>(&schemas, "Verdict");
    assert_round_trip::<api::Event>(&schemas, "Event");
    assert_round_trip::<api::Session>(&schemas, "Session");
    assert_round_trip::<api::Order>(&schemas, "Order");
    assert_round_trip::<api::MutedUser>(&schemas, "MutedUser");
}
