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
    let at = time::OffsetDateTime::from_unix_timestamp((unix_ms / 1_000).cast_signed());
    let at = at.unwrap_or(time::OffsetDateTime::UNIX_EPOCH);
    let (year, month, day) = (at.year(), u8::from(at.month()), at.day());
    let (hour, minute, second) = at.to_hms();
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z")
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
