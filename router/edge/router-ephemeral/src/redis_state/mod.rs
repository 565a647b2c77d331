//! Best-effort state that edges share through Redis: rate limits, token revocations, viewer counts and chat history.
//!
//! ```text
//!   rate limits  local buckets decide --> usage adds to one shared debt per key --> local buckets are lowered
//!   revocations  the revoking edge -----> a sorted set ---------------------------> every edge, within a second
//!   viewers      each edge's count -----> a sum and a HyperLogLog ----------------> every room
//!   chat         the leader's messages -> the latest 200 -------------------------> the next leader
//! ```
//!
//! Only opening a chat waits for Redis, for at most `RESPONSE_TIMEOUT`. Nothing here is authoritative, and bids and
//! clocks never depend on it. Without Redis, each edge uses its local state and reports a warning. After an outage,
//! revocations and chat history are written again, because Redis may have lost them.

mod chat_cache;
mod connection;
pub mod revocations;

use auction::{AuctionId, Id};
use chat_cache::FilteredChats;
use connection::RedisConnection;
use egress::{Effect, Egress, Withheld};
use futures_util::future::join_all;
use parking_lot::Mutex;
use redis::{Cmd, Pipeline, RedisResult, Script};
use router_core::{
    metrics,
    ports::{CacheFilter, ChatEvent, ChatMessage},
    util::time::wall_ms,
};
use serde::{Deserialize, Serialize};
use std::{
    future::Future,
    sync::{Arc, LazyLock, OnceLock},
    time::Duration,
};
use tokio::{
    sync::{mpsc, watch},
    time,
};

/// Replaces the driver's error, which may quote a password.
const INVALID_URL: &str = "not a valid Redis URL";
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);
/// Capacity of the chat write queue. Further writes are dropped.
const QUEUE_CAPACITY: usize = 4_096;
/// How often low-priority writes check for space in the queue.
const QUEUE_POLL_INTERVAL: Duration = Duration::from_millis(10);
const WRITE_BATCH: usize = 64;
/// Messages kept per auction, and their TTL after the last write.
const HISTORY_LEN: i64 = 200;
const HISTORY_TTL_S: u64 = 86_400;
/// TTL of an auction's unique viewer estimate.
const UNIQUE_VIEWERS_TTL_S: u64 = 30 * 86_400;
/// How long revocations are kept. No registered user's access token lasts longer.
const REVOCATION_TTL_MS: u64 = 86_400_000;
/// Revocations per pipeline.
const REVOCATION_BATCH: usize = 1_000;

/// Adds usage to a key's shared debt and returns the total. As in GCRA, the key stores the server time at which the
/// bucket is full again. Both values are in microseconds of refill time.
static ADD_DEBT: LazyLock<Script> = LazyLock::new(|| {
    Script::new(
        "local t = redis.call('TIME')
         local now = t[1] * 1000000 + t[2]
         local full = math.max(tonumber(redis.call('GET', KEYS[1]) or 0), now) + ARGV[1]
         redis.call('SET', KEYS[1], string.format('%.0f', full), 'PX', math.ceil((full - now) / 1000) + 1)
         return full - now",
    )
});

/// A chat message as stored in Redis, after its sort key.
#[derive(Serialize, Deserialize)]
struct StoredMessage {
    from: String,
    name: String,
    id: String,
    text: String,
    #[serde(default)]
    loud: bool,
    #[serde(default)]
    at_ms: u64,
}

/// Chat messages or deletions to write for one auction.
pub type ChatWrite = (AuctionId, Vec<ChatMessage>);

struct Inner {
    connection: RedisConnection,
    egress: Egress,
    /// The last error, while Redis is failing.
    last_error: Mutex<Option<String>>,
    /// Counts recoveries.
    recoveries: watch::Sender<u64>,
    chat_writes: mpsc::Sender<ChatWrite>,
    /// A leader still holds erased names, and would write them again after an outage.
    chat_filter: OnceLock<CacheFilter>,
}

/// A handle to the state shared in Redis. Cheap to clone. The default has no Redis and does nothing.
#[derive(Clone, Default)]
pub struct RedisState(Option<Arc<Inner>>);

impl RedisState {
    /// Connects lazily to `redis://[[USER]:PASSWORD@]HOST:PORT[/DB]` (`rediss://` for TLS), or to a Redis Cluster given
    /// as a comma-separated list of such URLs.
    ///
    /// # Errors
    /// If a URL is invalid.
    pub fn open(urls: &str) -> Result<RedisState, String> {
        RedisState::open_with(urls, Egress::unrestricted())
    }

    /// Like [`RedisState::open`]. Redis counts as unavailable while `egress` allows no use of shared stores.
    ///
    /// # Errors
    /// If a URL is invalid.
    pub fn open_with(urls: &str, egress: Egress) -> Result<RedisState, String> {
        let (chat_writes, receiver) = mpsc::channel(QUEUE_CAPACITY);
        let connection = RedisConnection::open(urls).map_err(|_| INVALID_URL)?;
        let inner = Arc::new(Inner {
            connection,
            egress,
            last_error: Mutex::new(None),
            recoveries: watch::Sender::new(0),
            chat_writes,
            chat_filter: OnceLock::new(),
        });
        erased::spawn(write_chat_history(Arc::downgrade(&inner), receiver));
        Ok(RedisState(Some(inner)))
    }

    /// Reconnects to the same servers with the credentials in `urls`. Does nothing without Redis.
    pub fn replace_credentials(&self, urls: &str) -> Result<(), String> {
        let Some(inner) = &self.0 else { return Ok(()) };
        inner.connection.replace_urls(urls).map_err(|_| INVALID_URL.into())
    }

    /// A warning for operators while a configured Redis is failing.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        let last_error = self.0.as_ref()?.last_error.lock();
        let why = last_error.as_deref()?;
        let effect = "rate limits are per node, and a new leader's chat starts empty";
        Some(format!("redis is unavailable ({why}): {effect}"))
    }

    /// Returns the error if a configured Redis does not accept writes.
    #[erased::boxed]
    pub async fn probe(&self) -> Option<String> {
        let inner = self.0.as_ref()?;
        let was_cluster = inner.connection.is_cluster();
        inner.check_writable().await;
        // The response was a redirect, which revealed a cluster behind the one address.
        if inner.connection.is_cluster() != was_cluster {
            inner.check_writable().await;
        }
        inner.last_error.lock().clone()
    }

    pub fn is_configured(&self) -> bool {
        self.0.is_some()
    }

    /// Changes after each outage, in which data may have been lost. `None` without Redis.
    pub(crate) fn recoveries(&self) -> Option<watch::Receiver<u64>> {
        Some(self.0.as_ref()?.recoveries.subscribe())
    }

    /// Queues a message or a deletion for the history that the next leader loads.
    pub(crate) fn save_message(&self, auction: &AuctionId, message: &ChatMessage) {
        if let Some(inner) = &self.0
            && inner
                .chat_writes
                .try_send((auction.clone(), vec![message.clone()]))
                .is_err()
        {
            metrics::redis_error("chat");
        }
    }

    /// Reserves queue space for a low-priority write. Half of the queue stays free for live messages.
    pub async fn reserve(&self) -> Option<mpsc::Permit<'_, ChatWrite>> {
        let chat_writes = &self.0.as_ref()?.chat_writes;
        while chat_writes.capacity() <= QUEUE_CAPACITY / 2 {
            time::sleep(QUEUE_POLL_INTERVAL).await;
        }
        chat_writes.reserve().await.ok()
    }

    /// Loads the chat history that leaders before `epoch` saved, oldest first.
    #[erased::boxed]
    pub async fn recent(&self, auction: &AuctionId, epoch: u64) -> Vec<ChatMessage> {
        let Some(inner) = &self.0 else { return Vec::new() };
        let key = chat_key(auction);
        let mut request = redis::cmd("ZRANGE");
        request.arg(&key).arg(-HISTORY_LEN).arg(-1);
        let found: Option<Vec<String>> = inner.cmd("chat", &request).await;
        let mut messages: Vec<ChatMessage> = found
            .iter()
            .flatten()
            .filter_map(|stored| decode_message(stored))
            .collect();
        // Epochs restart after a restore, so history from a later epoch belongs to a discarded timeline.
        if messages.last().is_some_and(|message| message.chat_epoch >= epoch) {
            let _: Option<u64> = inner.cmd("chat", redis::cmd("DEL").arg(&key)).await;
            messages.clear();
        }
        messages
    }

    /// Adds usage worth `taken_us` of refill time and returns the total debt across all edges.
    #[erased::boxed]
    pub async fn add_debt(&self, kind: &str, who: &str, taken_us: u64) -> Option<u64> {
        let inner = self.0.as_ref()?;
        let mut connection = inner.connection.backend();
        let mut request = ADD_DEBT.key(format!("rushroom:limit:{kind}:{who}"));
        request.arg(taken_us);
        inner.request("limits", request.invoke_async(&mut connection)).await
    }

    /// Publishes revocations as pairs of user and latest revoked expiry.
    #[erased::boxed]
    pub async fn publish_revocations(&self, revocations: &[(Id, u64)]) {
        let Some(inner) = &self.0 else { return };
        let now_ms = wall_ms();
        for batch in revocations.chunks(REVOCATION_BATCH) {
            let mut pipe = redis::pipe();
            let past = now_ms.saturating_sub(REVOCATION_TTL_MS);
            pipe.cmd("ZREMRANGEBYSCORE")
                .arg(REVOCATIONS_KEY)
                .arg("-inf")
                .arg(past)
                .ignore();
            pipe.cmd("ZADD").arg(REVOCATIONS_KEY).ignore();
            for (user_id, until_ms) in batch {
                pipe.arg(now_ms).arg(format!("{until_ms} {user_id}"));
            }
            let done: Option<()> = inner.pipe("denied", &pipe).await;
            if done.is_none() {
                return;
            }
        }
    }

    /// Fetches the revocations published after `since_ms`, and the time of the latest one.
    pub(crate) async fn fetch_revocations(&self, since_ms: u64) -> Option<(Vec<(Id, u64)>, u64)> {
        let inner = self.0.as_ref()?;
        // This poll is an idle edge's only request. A replica would serve it, and so look healthy.
        inner.check_writable().await?;
        let mut request = redis::cmd("ZRANGEBYSCORE");
        request
            .arg(REVOCATIONS_KEY)
            .arg(format!("({since_ms}"))
            .arg("+inf")
            .arg("WITHSCORES");
        let found: Vec<(String, f64)> = inner.cmd("denied", &request).await?;
        let published_ms = found.last().map_or(since_ms, |(_, published_ms)| *published_ms as u64);
        let user_id = |(member, _): &(String, f64)| {
            let (until_ms, user_id) = member.split_once(' ')?;
            Some((Id::parse(user_id)?, until_ms.parse().ok()?))
        };
        Some((found.iter().filter_map(user_id).collect(), published_ms))
    }

    /// Publishes this node's new viewers, and returns the estimated number of unique viewers at all edges.
    #[erased::boxed]
    pub async fn sync_viewers(&self, auction: &AuctionId, new_viewers: &[u64]) -> Option<u64> {
        // The hash tag keeps an auction's keys in one cluster slot.
        let key = format!("rushroom:{{{auction}}}:came");
        let mut request = redis::pipe();
        if !new_viewers.is_empty() {
            request.cmd("PFADD").arg(&key).arg(new_viewers).ignore();
            request.cmd("EXPIRE").arg(&key).arg(UNIQUE_VIEWERS_TTL_S).ignore();
        }
        request.cmd("PFCOUNT").arg(&key);
        let (unique_viewers,): (u64,) = self.0.as_ref()?.pipe("viewers", &request).await?;
        Some(unique_viewers)
    }
}

/// A sorted set scored by publication time, so that a revocation published late is still fetched.
const REVOCATIONS_KEY: &str = "rushroom:denied";

/// A sorted set in lexicographic order, so that the order of writes does not matter.
fn chat_key(auction: &AuctionId) -> String {
    format!("rushroom:{{{auction}}}:lines")
}

/// Encodes a message's position so that it sorts lexicographically.
fn sort_key((chat_epoch, cseq): (u64, u64)) -> String {
    format!("{chat_epoch:016x}-{cseq:016x}")
}

fn encode_message(message: &ChatMessage) -> String {
    let stored = StoredMessage {
        from: String::from(&message.from),
        name: message.name.clone(),
        id: String::from(&message.id),
        text: message.text.clone(),
        loud: message.is_announcement,
        at_ms: message.at_ms,
    };
    let stored = serde_json::to_string(&stored).unwrap_or_default();
    format!("{} {stored}", sort_key((message.chat_epoch, message.cseq)))
}

fn decode_message(stored: &str) -> Option<ChatMessage> {
    let (key_part, stored) = stored.split_once(' ')?;
    let (chat_epoch, cseq) = key_part.split_once('-')?;
    let stored: StoredMessage = serde_json::from_str(stored).ok()?;
    Some(ChatMessage {
        chat_epoch: u64::from_str_radix(chat_epoch, 16).ok()?,
        cseq: u64::from_str_radix(cseq, 16).ok()?,
        from: Id::parse(&stored.from)?,
        name: stored.name,
        id: Id::parse(&stored.id)?,
        text: stored.text,
        event: None,
        is_announcement: stored.loud,
        at_ms: stored.at_ms,
    })
}

impl Inner {
    /// Sends a write that changes nothing. Replicas and Sentinels refuse it, although they respond to `PING`.
    async fn check_writable(&self) -> Option<()> {
        let mut request = redis::cmd("ZREMRANGEBYSCORE");
        request.arg(REVOCATIONS_KEY).arg("-inf").arg("-inf");
        self.cmd::<u64>("denied", &request).await.map(drop)
    }

    async fn cmd<T: redis::FromRedisValue>(&self, what: &'static str, cmd: &Cmd) -> Option<T> {
        let mut connection = self.connection.backend();
        self.request(what, cmd.query_async(&mut connection)).await
    }

    async fn pipe<T: redis::FromRedisValue>(&self, what: &'static str, pipe: &Pipeline) -> Option<T> {
        let mut connection = self.connection.backend();
        self.request(what, pipe.query_async(&mut connection)).await
    }

    /// Runs a request with a timeout and tracks Redis's health. Only transitions are logged.
    async fn request<T>(&self, what: &'static str, response: impl Future<Output = RedisResult<T>>) -> Option<T> {
        if let Err(withheld) = self.egress.check(Effect::SharedStore) {
            // The first later response then counts as a recovery, after which everything is written again.
            if withheld != Withheld::Undecided {
                *self.last_error.lock() = Some(withheld.to_string());
            }
            return None;
        }
        let response = match time::timeout(RESPONSE_TIMEOUT, response).await {
            Ok(response) => response.map_err(|error| {
                self.connection.on_error(&error);
                connection::describe(&error)
            }),
            Err(_) => {
                self.connection.on_timeout();
                Err("timed out".to_owned())
            }
        };
        let mut last_error = self.last_error.lock();
        match response {
            Ok(response) => {
                if last_error.take().is_some() {
                    tracing::info!("Redis has recovered");
                    self.recoveries.send_modify(|times| *times += 1);
                }
                Some(response)
            }
            Err(why) => {
                metrics::redis_error(what);
                if last_error.is_none() {
                    tracing::warn!(what, %why, "Redis request failed; falling back to local state");
                }
                *last_error = Some(why);
                None
            }
        }
    }

    async fn write(&self, (auction, messages): &ChatWrite) {
        let (key, mut pipe) = (chat_key(auction), redis::pipe());
        for message in messages {
            if let Some(ChatEvent::Deleted(deleted)) = message.event {
                // The range of members that start with this position and a space. `!` follows the space in ASCII.
                let (from, to) = (format!("[{} ", sort_key(deleted)), format!("({}!", sort_key(deleted)));
                pipe.cmd("ZREMRANGEBYLEX").arg(&key).arg(from).arg(to).ignore();
            } else if let Some(message) = self.storable(auction, message.clone()) {
                pipe.cmd("ZADD").arg(&key).arg(0).arg(encode_message(&message)).ignore();
            }
        }
        pipe.cmd("ZREMRANGEBYRANK")
            .arg(&key)
            .arg(0)
            .arg(-HISTORY_LEN - 1)
            .ignore();
        pipe.cmd("EXPIRE").arg(&key).arg(HISTORY_TTL_S).ignore();
        let _: Option<()> = self.pipe("chat", &pipe).await;
    }
}

/// Writes queued chat messages in order, until the handle is dropped.
async fn write_chat_history(inner: std::sync::Weak<Inner>, mut chat_writes: mpsc::Receiver<ChatWrite>) {
    let mut batch = Vec::with_capacity(WRITE_BATCH);
    let mut filtered = FilteredChats::new();
    while chat_writes.recv_many(&mut batch, WRITE_BATCH).await > 0 {
        let Some(inner) = inner.upgrade() else { return };
        // The requests share one connection, which preserves their order.
        join_all(batch.iter().map(|write| inner.write(write))).await;
        filtered.filter_written(&inner, &batch).await;
        batch.clear();
    }
}

#[cfg(test)]
mod tests;
