//! The OpenAPI description of a new auction agrees with its validation.

use super::input::AuctionInput;
use auction::{Id, Rights};
use router_auth::User;
use serde_json::{Value, json};

/// Validates an otherwise valid auction in which the field at a JSON pointer, such as `/rush/floor_ms`, is replaced.
fn bounds(pointer: &str, value: serde_json::Value) -> Result<(), String> {
    let mut body = serde_json::json!({
        "title": "t", "description": "", "increments": [[0, 1]],
        "currency": "KRW", "start_price": 1, "duration_ms": 60_000, "reserve": 1, "buy_now": 1_000_000_000_000_000_u64,
        "rush": {"cut_ppm_max": 1, "cut_per_raise_ppm": 1, "floor_ms": 3_000},
        "soft_close": {"window_ms": 1_000, "reset_to_ms": 3_600_000, "extensions_max": 1},
    });
    if pointer == "/buy_now" {
        body["reserve"] = serde_json::Value::Null;
    }
    *body.pointer_mut(pointer).ok_or("no such place")? = value;
    let input: AuctionInput = serde_json::from_value(body).map_err(|error| error.to_string())?;
    let seller = User::for_test(Id::parse("sel").ok_or("id")?, Rights::SELLER);
    let definition = input.definition(&seller).map_err(|problem| problem.code.to_owned())?;
    definition.validate().map_err(|invalid| invalid.field.to_owned())
}

/// A number, string or increment table that is exactly at `edge` for this kind of bound.
fn value_at_bound(bound: &str, edge: i64) -> Value {
    match bound {
        "minLength" | "maxLength" => "x".repeat(usize::try_from(edge).unwrap()).into(),
        "minItems" | "maxItems" => (0..edge).map(|from| json!([from, 1])).collect(),
        _ => edge.into(),
    }
}

/// Bounds are enforced in `auction::rules::terms` and repeated in the schema annotations.
#[test]
fn documented_bounds_match_validation() {
    let api: Value = serde_json::from_str(&router::openapi()).unwrap();
    let schemas = &api["components"]["schemas"];
    let mut checked = 0;
    for (schema, pointer) in [("NewAuction", ""), ("Rush", "/rush"), ("SoftClose", "/soft_close")] {
        for (field, rule) in schemas[schema]["properties"].as_object().unwrap() {
            for (bound, beyond) in [
                ("minimum", -1),
                ("maximum", 1),
                ("minLength", -1),
                ("maxLength", 1),
                ("minItems", -1),
                ("maxItems", 1),
            ] {
                let Some(edge) = rule[bound].as_i64().filter(|edge| edge + beyond >= 0) else {
                    continue;
                };
                let at = format!("{pointer}/{field}");
                assert_eq!(bounds(&at, value_at_bound(bound, edge)), Ok(()), "{at}: {bound} {edge}");
                let more = value_at_bound(bound, edge + beyond);
                assert!(bounds(&at, more).is_err(), "{at} beyond {bound} {edge}");
                checked += 1;
            }
        }
    }
    assert!(checked >= 21, "{checked}");
}
