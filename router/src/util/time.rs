//! The two local clocks. Neither is used for auction timing, which follows the shard clocks.

use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// Unix time in milliseconds. For display and token lifetimes.
pub(crate) fn wall_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |d| d.as_millis() as u64)
}

/// A monotonic clock that starts with the edge.
#[derive(Clone)]
pub(crate) struct Uptime(Instant);

impl Uptime {
    pub(crate) fn start() -> Uptime {
        Uptime(Instant::now())
    }

    pub(crate) fn ms(&self) -> u64 {
        self.0.elapsed().as_millis() as u64
    }

    /// With microsecond precision. Clients estimate their clock offset against it.
    pub(crate) fn fractional_ms(&self) -> f64 {
        self.0.elapsed().as_micros() as f64 / 1_000.0
    }
}
