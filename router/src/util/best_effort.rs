//! Lookups that a response can do without, such as names and covers.

use std::time::Duration;
use tokio::time;

/// How long a response waits for a lookup.
const OPTIONAL_TIMEOUT: Duration = Duration::from_millis(500);
/// Bounds the lookups that pile up while their service hangs.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

/// Waits briefly for a lookup. A slow one continues in the background and fills its cache for the next response.
pub(crate) async fn optional<T: Send + 'static>(lookup: impl Future<Output = T> + Send + 'static) -> Option<T> {
    let lookup = tokio::spawn(time::timeout(LOOKUP_TIMEOUT, lookup));
    time::timeout(OPTIONAL_TIMEOUT, lookup).await.ok()?.ok()?.ok()
}
