//! The deadline and interval of a polling loop whose failure message reports what it last saw.
//!
//! ```text
//! let poller = Poller::every_ms(50);
//! while let Err(error) = api.auction("lot").await {
//!     retry!(poller, "the auction is unreadable: {error}").await;
//! }
//! ```

use super::TIMEOUT;
use std::time::{Duration, Instant};
use tokio::time::Sleep;

pub(crate) struct Poller {
    began: Instant,
    timeout: Duration,
    interval: Duration,
}

impl Poller {
    /// A poller that expires `TIMEOUT` from now.
    pub(crate) fn every_ms(interval_ms: u64) -> Poller {
        Poller {
            began: Instant::now(),
            timeout: TIMEOUT,
            interval: Duration::from_millis(interval_ms),
        }
    }

    pub(crate) fn with_timeout(self, timeout: Duration) -> Poller {
        Poller { timeout, ..self }
    }

    pub(crate) fn is_expired(&self) -> bool {
        self.began.elapsed() >= self.timeout
    }

    pub(crate) fn pause(&self) -> Sleep {
        tokio::time::sleep(self.interval)
    }
}

/// Returns the pause before the next attempt, or panics with the message if the poller has expired. As with `assert!`,
/// the message is evaluated only on failure, and the panic names the caller's line.
macro_rules! retry {
    ($poller:ident, $($message:tt)+) => {{
        assert!(!$poller.is_expired(), $($message)+);
        $poller.pause()
    }};
}
pub(crate) use retry;
