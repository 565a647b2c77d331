//! The loop condition of background tasks that end with their edge.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

/// Waits for `delay` without keeping `state` alive. Returns `None` if it has been dropped by then.
pub async fn next_poll<T: Send + Sync>(state: &Weak<T>, delay: Duration) -> Option<Arc<T>> {
    tokio::time::sleep(delay).await;
    state.upgrade()
}
