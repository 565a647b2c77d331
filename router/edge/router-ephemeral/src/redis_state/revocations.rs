//! Exchanges token revocations with the other edges.

use super::RedisState;
use router_auth::Tokens;
use router_core::util::time::wall_ms;
use tokio::sync::watch;

/// Tolerated clock skew between edges.
const MAX_CLOCK_SKEW_MS: u64 = 5_000;

/// This edge's progress in exchanging revocations.
pub struct RevocationSync {
    /// Publication time of the latest revocation fetched.
    cursor_ms: u64,
    recoveries: watch::Receiver<u64>,
}

impl RevocationSync {
    pub fn new(redis_state: &RedisState) -> Option<RevocationSync> {
        let recoveries = redis_state.recoveries()?;
        Some(RevocationSync {
            cursor_ms: 0,
            recoveries,
        })
    }

    #[erased::boxed]
    pub async fn share(&mut self, redis_state: &RedisState, tokens: &Tokens) {
        // Revocations made during an outage never reached Redis.
        if self.recoveries.has_changed().unwrap_or_default() {
            self.recoveries.mark_unchanged();
            redis_state.publish_revocations(&tokens.revocations()).await;
        }
        let since_ms = self.cursor_ms.saturating_sub(MAX_CLOCK_SKEW_MS);
        if let Some((found, published_ms)) = redis_state.fetch_revocations(since_ms).await {
            found
                .iter()
                .for_each(|(user_id, until_ms)| tokens.revoke(user_id, *until_ms));
            // Cap at the local time. A fast clock elsewhere would otherwise hide the revocations published until then.
            self.cursor_ms = published_ms.min(wall_ms()).max(self.cursor_ms);
        }
    }
}
