//! The conventions of PortOne's JSON: RFC 3339 times, and absent fields in place of nulls.

use crate::error::{ApiError, ApiResult};
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::Value;

pub(crate) fn decode<T: DeserializeOwned>(input: &Value) -> ApiResult<T> {
    serde_json::from_value(input.clone()).map_err(|error| ApiError::invalid(error.to_string()))
}

/// Adds the fields of `extra` to `base`.
pub(crate) fn merged(mut base: Value, extra: Value) -> Value {
    if let (Some(fields), Value::Object(extra)) = (base.as_object_mut(), extra) {
        fields.extend(extra);
    }
    base
}

pub(crate) fn without_nulls(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let present = fields.into_iter().filter(|(_, field)| !field.is_null());
            Value::Object(present.map(|(name, field)| (name, without_nulls(field))).collect())
        }
        Value::Array(items) => Value::Array(items.into_iter().map(without_nulls).collect()),
        other => other,
    }
}

pub(crate) fn format_time(unix_ms: u64) -> String {
    let at = Timestamp::from_millisecond(unix_ms.cast_signed()).unwrap_or_default();
    format!("{at:.3}")
}

pub(crate) fn parse_time_ms(text: &str) -> ApiResult<u64> {
    let at = text.parse::<Timestamp>().ok();
    at.and_then(|at| u64::try_from(at.as_millisecond()).ok())
        .ok_or_else(|| ApiError::invalid(format!("{text:?} is not an RFC 3339 time.")))
}
