//! Waits for a condition in a test, and panics with what it last saw if the condition never holds.
//!
//! [`wait_until`] and [`wait_for`] cover most cases. A loop that needs its own interval or message uses a [`Poller`]:
//!
//! ```text
//! let poller = Poller::every_ms(50);
//! while let Err(error) = api.auction("lot").await {
//!     retry!(poller, "the auction is unreadable: {error}").await;
//! }
//! ```

use std::fmt::Display;
use std::time::{Duration, Instant};
use tokio::time::Sleep;

/// Timeout for any event that must happen.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// The deadline and the interval of a polling loop.
pub struct Poller {
    began: Instant,
    timeout: Duration,
    interval: Duration,
}

impl Poller {
    /// A poller that expires `TIMEOUT` from now.
    pub fn every_ms(interval_ms: u64) -> Poller {
        Poller {
            began: Instant::now(),
            timeout: TIMEOUT,
            interval: Duration::from_millis(interval_ms),
        }
    }

    /// The same with another timeout.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Poller {
        Poller { timeout, ..self }
    }

    /// Whether the timeout has passed.
    pub fn is_expired(&self) -> bool {
        self.began.elapsed() >= self.timeout
    }

    /// The pause before the next attempt.
    pub fn pause(&self) -> Sleep {
        tokio::time::sleep(self.interval)
    }
}

/// Returns the pause before the next attempt, or panics with the message if the poller has expired. As with `assert!`,
/// the message is evaluated only on failure, and the panic names the caller's line.
#[macro_export]
macro_rules! retry {
    ($poller:ident, $($message:tt)+) => {{
        assert!(!$poller.is_expired(), $($message)+);
        $poller.pause()
    }};
}
pub use retry;

/// Polls `condition` until it holds.
pub async fn wait_until(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    let poller = Poller::every_ms(100);
    while !condition().await {
        retry!(poller, "timed out waiting: {what}").await;
    }
}

/// The same for a test without a runtime.
#[track_caller]
pub fn block_until(what: &str, mut condition: impl FnMut() -> bool) {
    let poller = Poller::every_ms(100);
    while !condition() {
        assert!(!poller.is_expired(), "timed out waiting: {what}");
        std::thread::sleep(poller.interval);
    }
}

/// Polls `fetch` until its value satisfies `is_wanted`, and returns that value.
pub async fn wait_for<T: Display>(mut fetch: impl AsyncFnMut() -> T, is_wanted: impl Fn(&T) -> bool) -> T {
    let poller = Poller::every_ms(100);
    loop {
        let value = fetch().await;
        if is_wanted(&value) {
            return value;
        }
        retry!(poller, "timed out waiting; the last value was {value:#}").await;
    }
}
