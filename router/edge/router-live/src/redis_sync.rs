//! The periodic task that synchronizes rate limits, revocations and unique viewers with Redis.

use crate::room::Rooms;
use auction::Id;
use futures_util::{StreamExt, stream};
use router_auth::{Tokens, rate_limits::RateLimits};
use router_core::util::rate_limit::RateLimiter;
use router_ephemeral::redis_state::{RedisState, revocations::RevocationSync};
use std::{
    hash::Hash,
    net::IpAddr,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::time;

/// Interval of rate limit synchronization. A client can exceed its limit across edges for this long.
const SYNC_INTERVAL: Duration = Duration::from_millis(200);
/// Revocations and viewer counts are synchronized once in this many rounds.
const REVOCATION_ROUNDS: u64 = 5;
const VIEWER_ROUNDS: u64 = 10;
const MAX_CONCURRENT_REQUESTS: usize = 64;
/// The local state that the task shares with other edges.
pub struct RedisSync {
    pub redis: RedisState,
    pub limits: Arc<RateLimits>,
    pub tokens: Arc<Tokens>,
    pub rooms: Arc<Rooms>,
}

/// Runs until the edge is dropped.
#[erased::boxed]
pub async fn run(state: Weak<RedisSync>) {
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
        sync_limiter(redis_state, "bank_account", &limits.bank_accounts, user_id),
        sync_limiter(
            redis_state,
            "bank_account_address",
            &limits.bank_accounts_by_address,
            address
        ),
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

/// Shares the unique viewers, so that their count outlives the rooms. The leader sums the current viewers.
async fn sync_viewers(state: &Arc<RedisSync>) {
    let rooms = state.rooms.watched().into_iter().map(|room| async move {
        let new_viewers = room.take_new_viewers();
        match state.redis.sync_viewers(&room.id, &new_viewers).await {
            Some(unique_viewers) => room.raise_unique_viewers(unique_viewers),
            // Report them in the next round.
            None => new_viewers.iter().for_each(|who| room.add_viewer(*who)),
        }
    });
    stream::iter(rooms)
        .buffer_unordered(MAX_CONCURRENT_REQUESTS)
        .collect::<()>()
        .await;
}
