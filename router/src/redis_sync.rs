//! The periodic task that synchronizes rate limits, revocations and unique viewers with Redis.

use crate::{
    auth::Tokens,
    rate_limits::RateLimits,
    redis_state::{RedisState, ViewerCounts},
    room::Rooms,
    routing::ShardRouter,
    util::{rate_limit::RateLimiter, time::wall_ms},
};
use auction::Id;
use futures_util::{StreamExt, stream};
use std::{
    hash::Hash,
    net::IpAddr,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{sync::watch, time};

/// Interval of rate limit synchronization. A client can exceed its limit across edges for this long.
const SYNC_INTERVAL: Duration = Duration::from_millis(200);
/// Revocations and viewer counts are synchronized once in this many rounds.
const REVOCATION_ROUNDS: u64 = 5;
const VIEWER_ROUNDS: u64 = 10;
const MAX_CONCURRENT_REQUESTS: usize = 64;
/// Tolerated clock skew between edges.
const MAX_CLOCK_SKEW_MS: u64 = 5_000;

/// The local state that the task shares with other edges.
pub(crate) struct RedisSync {
    pub(crate) redis: RedisState,
    pub(crate) routes: Arc<ShardRouter>,
    pub(crate) limits: Arc<RateLimits>,
    pub(crate) tokens: Arc<Tokens>,
    pub(crate) rooms: Arc<Rooms>,
}

/// Runs until the edge is dropped.
pub(crate) async fn run(state: Weak<RedisSync>) {
    let revocations = state.upgrade().and_then(|state| RevocationSync::new(&state.redis));
    let Some(mut revocations) = revocations else { return };
    let mut interval = time::interval(SYNC_INTERVAL);
    interval.set_missed_tick_behavior(time::MissedTickBehavior::Delay);
    for round in 0_u64.. {
        interval.tick().await;
        let Some(state) = state.upgrade() else { return };
        sync_limits(&state.redis, &state.limits).await;
        if round.is_multiple_of(REVOCATION_ROUNDS) {
            revocations.share(&state.redis, &state.tokens).await;
        }
        if round.is_multiple_of(VIEWER_ROUNDS) {
            sync_viewers(&state).await;
        }
    }
}

/// This edge's progress in exchanging revocations.
pub(crate) struct RevocationSync {
    /// Publication time of the latest revocation fetched.
    cursor_ms: u64,
    recoveries: watch::Receiver<u64>,
}

impl RevocationSync {
    pub(crate) fn new(redis_state: &RedisState) -> Option<RevocationSync> {
        let recoveries = redis_state.recoveries()?;
        Some(RevocationSync {
            cursor_ms: 0,
            recoveries,
        })
    }

    pub(crate) async fn share(&mut self, redis_state: &RedisState, tokens: &Tokens) {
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

async fn sync_limits(redis_state: &RedisState, limits: &RateLimits) {
    let user_id = |id: &Id| id.as_str().to_owned();
    let address = |ip: &IpAddr| ip.to_string();
    tokio::join!(
        sync_limiter(redis_state, "bid", &limits.bids, user_id),
        sync_limiter(redis_state, "command", &limits.commands, user_id),
        sync_limiter(redis_state, "chat", &limits.chats, user_id),
        sync_limiter(redis_state, "order_message", &limits.order_messages, user_id),
        sync_limiter(redis_state, "guest", &limits.guests, address),
        sync_limiter(redis_state, "offer", &limits.offers, address),
        sync_limiter(redis_state, "names", &limits.names, address),
        sync_limiter(redis_state, "read", &limits.reads, address),
        sync_limiter(redis_state, "api_token", &limits.api_tokens, address),
        sync_limiter(redis_state, "report", &limits.reports, address),
        sync_limiter(redis_state, "provider_page", &limits.provider_pages, user_id),
        sync_limiter(
            redis_state,
            "provider_page_address",
            &limits.provider_pages_by_address,
            address
        ),
    );
}

/// Adds local usage to the shared debt and lowers the local buckets by the total.
async fn sync_limiter<K: Hash + Eq + Clone>(
    redis_state: &RedisState,
    kind: &'static str,
    buckets: &RateLimiter<K>,
    name: impl Fn(&K) -> String,
) {
    let taken = buckets.take_usage();
    let requests = taken.into_iter().map(|(key, us)| {
        let name = name(&key);
        async move { (key, redis_state.add_debt(kind, &name, us).await) }
    });
    let mut responses = stream::iter(requests).buffer_unordered(MAX_CONCURRENT_REQUESTS);
    while let Some((key, owed)) = responses.next().await {
        if let Some(owed_us) = owed {
            buckets.apply_debt(&key, owed_us);
        }
    }
}

/// Shares the unique viewers, so that their count outlives the rooms. The leader sums the current viewers. This edge's
/// own count is still written, because edges of release 0.1.0 read it.
async fn sync_viewers(state: &Arc<RedisSync>) {
    let me = state.routes.me();
    let rooms = state.rooms.watched().into_iter().map(|room| async move {
        let (here, new_viewers, nodes) = (room.people(), room.take_new_viewers(), [me]);
        match state
            .redis
            .sync_viewers(&room.id, (me, here), &nodes, &new_viewers)
            .await
        {
            Some(ViewerCounts { unique_viewers, .. }) => room.raise_unique_viewers(unique_viewers),
            // Report them in the next round.
            None => new_viewers.iter().for_each(|who| room.add_viewer(*who)),
        }
    });
    stream::iter(rooms)
        .buffer_unordered(MAX_CONCURRENT_REQUESTS)
        .collect::<()>()
        .await;
}
