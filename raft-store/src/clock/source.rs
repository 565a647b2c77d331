//! A node's monotonic and wall clocks, behind a trait so that tests can make them drift, jump or stop.
//!
//! Timers for elections and polling use the runtime's clock. A node with a faulty clock therefore keeps running, and
//! its peers must detect the fault (`skew`).

use std::{
    fmt,
    sync::{Arc, OnceLock},
    time::{SystemTime, UNIX_EPOCH},
};
use tokio::time::Instant;

/// A source of monotonic and wall time.
pub trait TimeSource: Send + Sync + fmt::Debug {
    /// Microseconds since an arbitrary origin. Should never decrease.
    fn mono_us(&self) -> u64;
    /// Microseconds since the Unix epoch, by this node's clock.
    fn wall_us(&self) -> u64;
}

/// A node's clocks. Cheap to clone.
#[derive(Clone, Debug)]
pub struct NodeTime(Arc<dyn TimeSource>);

impl NodeTime {
    /// Uses `source` instead of the system clocks.
    #[must_use]
    pub fn from_source(source: Arc<dyn TimeSource>) -> NodeTime {
        NodeTime(source)
    }

    /// Monotonic time in microseconds.
    #[must_use]
    pub fn mono_us(&self) -> u64 {
        self.0.mono_us()
    }

    /// Monotonic time in milliseconds.
    #[must_use]
    pub fn mono_ms(&self) -> u64 {
        self.0.mono_us() / 1_000
    }

    /// Wall time by this node, in microseconds since the Unix epoch.
    #[must_use]
    pub fn wall_us(&self) -> u64 {
        self.0.wall_us()
    }
}

impl Default for NodeTime {
    /// The system clocks.
    fn default() -> NodeTime {
        NodeTime(Arc::new(SystemClocks::default()))
    }
}

/// The system clocks. The origin is set on first use, so it comes from the calling runtime, whose clock may be paused.
#[derive(Debug, Default)]
struct SystemClocks {
    origin: OnceLock<Instant>,
}

impl TimeSource for SystemClocks {
    fn mono_us(&self) -> u64 {
        u64::try_from(self.origin.get_or_init(Instant::now).elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    fn wall_us(&self) -> u64 {
        // A clock set before 1970 reads as 0, which skew detection reports.
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
    }
}
