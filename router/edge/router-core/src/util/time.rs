//! The two local clocks. Neither is used for auction timing, which follows the shard clocks.

use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// Unix time in milliseconds. For display and token lifetimes.
pub fn wall_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |d| d.as_millis() as u64)
}

/// Formats Unix milliseconds as an RFC 3339 time in UTC, to the second.
pub fn rfc3339(unix_ms: u64) -> String {
    let at = jiff::Timestamp::from_millisecond(unix_ms.cast_signed()).unwrap_or_default();
    format!("{at:.0}")
}

/// A monotonic clock that starts with the edge.
#[derive(Clone)]
pub struct Uptime(Instant);

impl Uptime {
    pub fn start() -> Uptime {
        Uptime(Instant::now())
    }

    pub fn ms(&self) -> u64 {
        self.0.elapsed().as_millis() as u64
    }

    /// With microsecond precision. Clients estimate their clock offset against it.
    pub fn fractional_ms(&self) -> f64 {
        self.0.elapsed().as_micros() as f64 / 1_000.0
    }
}
