//! Waits for a state that no event announces.

use std::time::Duration;
use testkit::timing;
use tokio::time::{sleep, timeout};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Polls until `is_done` holds. `what` completes "timed out waiting until".
pub async fn wait_until(what: &str, is_done: impl AsyncFnMut() -> bool) {
    wait_up_to(timing::limit(Duration::from_secs(20)), what, is_done).await;
}

/// Like [`wait_until`], with its own limit.
pub async fn wait_up_to(limit: Duration, what: &str, mut is_done: impl AsyncFnMut() -> bool) {
    let poll = async {
        while !is_done().await {
            sleep(POLL_INTERVAL).await;
        }
    };
    assert!(timeout(limit, poll).await.is_ok(), "timed out waiting until {what}");
}
