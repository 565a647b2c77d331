//! Converts between Unix milliseconds and the RFC 3339 timestamps of PortOne's API.

use serde::{Deserialize, Deserializer, de::Error as _};
use std::time::{Duration, UNIX_EPOCH};

pub(crate) fn now_ms() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}

/// The time since a Unix time, or zero if that is in the future.
pub(crate) fn age(at_ms: u64) -> Duration {
    Duration::from_millis(now_ms().saturating_sub(at_ms))
}

/// Empty for a time after the year 9999, which PortOne then refuses.
pub(crate) fn rfc3339(at_ms: u64) -> String {
    let at = jiff::Timestamp::UNIX_EPOCH.checked_add(Duration::from_millis(at_ms));
    at.map(|at| at.to_string()).unwrap_or_default()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Timestamp {
    pub(crate) unix_ms: u64,
}

impl<'de> Deserialize<'de> for Timestamp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let at: jiff::Timestamp = text.parse().map_err(D::Error::custom)?;
        let unix_ms = u64::try_from(at.as_millisecond()).unwrap_or(0);
        Ok(Timestamp { unix_ms })
    }
}
