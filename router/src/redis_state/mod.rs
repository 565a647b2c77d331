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

mod connection;
mod sync;

pub(crate) use sync::run;

use crate::{
    auth::wall_ms,
    metrics,
    ports::{ChatAct, ChatLine},
};
use auction::{AuctionId, Id};
use connection::Wire;
use futures_util::future::join_all;
use parking_lot::Mutex;
use placement::NodeId;
use redis::{Cmd, Pipeline, RedisResult, Script};
use serde::{Deserialize, Serialize};
use std::{
    future::Future,
    sync::{Arc, LazyLock},
    time::Duration,
};
use tokio::{
    sync::{mpsc, watch},
    time,
};

const PATIENCE: Duration = Duration::from_millis(500);
/// Capacity of the chat write queue. Further writes are dropped.
const WAITING_MAX: usize = 4_096;
/// How often low-priority writes check for space in the queue.
const PAUSE: Duration = Duration::from_millis(10);
const TOGETHER: usize = 64;
/// Messages kept per auction, and their TTL after the last write.
const LINES: i64 = 200;
const LINES_S: u64 = 86_400;
/// TTL of an edge's viewer count.
pub(crate) const WATCHING_MS: u64 = 7_000;
/// TTL of an auction's unique viewer estimate.
const CAME_S: u64 = 30 * 86_400;
/// How long revocations are kept. No registered user's access token lasts longer.
const DENIED_MS: u64 = 86_400_000;
/// Revocations per pipeline.
const PEOPLE: usize = 1_000;

/// Adds usage to a key's shared debt and returns the total. As in GCRA, the key stores the server time at which the
/// bucket is full again. Both values are in microseconds of refill time.
static OWE: LazyLock<Script> = LazyLock::new(|| {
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
struct Kept {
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
pub(crate) type Word = (AuctionId, Vec<ChatLine>);

struct Inner {
    wire: Wire,
    /// The last error, while Redis is failing.
    ails: Mutex<Option<String>>,
    /// Counts recoveries.
    returns: watch::Sender<u64>,
    words: mpsc::Sender<Word>,
}

/// A handle to the state shared in Redis. Cheap to clone. The default has no Redis and does nothing.
#[derive(Clone, Default)]
pub struct Commons(Option<Arc<Inner>>);

/// An auction's audience across all edges.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Watched {
    /// Open subscriptions.
    pub(crate) viewers: u64,
    /// Estimated unique viewers so far.
    pub(crate) came: u64,
}

impl Commons {
    /// Connects lazily to `redis://[[USER]:PASSWORD@]HOST:PORT[/DB]` (`rediss://` for TLS), or to a Redis Cluster given
    /// as a comma-separated list of such URLs.
    ///
    /// # Errors
    /// If a URL is invalid.
    pub fn open(urls: &str) -> Result<Commons, String> {
        let (words, heard) = mpsc::channel(WAITING_MAX);
        // Drop the error, which may quote a password.
        let wire = Wire::open(urls).map_err(|_| "no address of a Redis".to_owned())?;
        let inner = Arc::new(Inner {
            wire,
            ails: Mutex::new(None),
            returns: watch::Sender::new(0),
            words,
        });
        tokio::spawn(keep(Arc::downgrade(&inner), heard));
        Ok(Commons(Some(inner)))
    }

    /// A warning for operators while a configured Redis is failing.
    #[must_use]
    pub fn ails(&self) -> Option<String> {
        let ails = self.0.as_ref()?.ails.lock();
        let why = ails.as_deref()?;
        let missing = "each node limits for itself, and a new leader's chat begins empty";
        Some(format!("redis gives no answer ({why}): {missing}"))
    }

    pub(crate) fn is_there(&self) -> bool {
        self.0.is_some()
    }

    /// Whether Redis is configured and its last request succeeded.
    pub(crate) fn answers(&self) -> bool {
        self.0.as_ref().is_some_and(|inner| inner.ails.lock().is_none())
    }

    /// Changes after each outage, in which data may have been lost. `None` without Redis.
    pub(crate) fn returns(&self) -> Option<watch::Receiver<u64>> {
        Some(self.0.as_ref()?.returns.subscribe())
    }

    /// Queues a message or a deletion for the history that the next leader loads.
    pub(crate) fn said(&self, auction: &AuctionId, line: &ChatLine) {
        if let Some(inner) = &self.0
            && inner.words.try_send((auction.clone(), vec![line.clone()])).is_err()
        {
            metrics::commons_failed("chat");
        }
    }

    /// Reserves queue space for a low-priority write. Half of the queue stays free for live messages.
    pub(crate) async fn reserve(&self) -> Option<mpsc::Permit<'_, Word>> {
        let words = &self.0.as_ref()?.words;
        while words.capacity() <= WAITING_MAX / 2 {
            time::sleep(PAUSE).await;
        }
        words.reserve().await.ok()
    }

    /// Loads the chat history that leaders before `epoch` saved, oldest first.
    pub(crate) async fn recent(&self, auction: &AuctionId, epoch: u64) -> Vec<ChatLine> {
        let Some(inner) = &self.0 else { return Vec::new() };
        let key = lines_key(auction);
        let mut ask = redis::cmd("ZRANGE");
        ask.arg(&key).arg(-LINES).arg(-1);
        let found: Option<Vec<String>> = inner.cmd("chat", &ask).await;
        let mut lines: Vec<ChatLine> = found.iter().flatten().filter_map(|kept| line(kept)).collect();
        // Epochs restart after a restore, so history from a later epoch belongs to a discarded timeline.
        if lines.last().is_some_and(|line| line.chat_epoch >= epoch) {
            let _: Option<u64> = inner.cmd("chat", redis::cmd("DEL").arg(&key)).await;
            lines.clear();
        }
        lines
    }

    /// Adds usage worth `taken_us` of refill time and returns the total debt across all edges.
    async fn owe(&self, kind: &str, who: &str, taken_us: u64) -> Option<u64> {
        let inner = self.0.as_ref()?;
        let mut wire = inner.wire.clone();
        let mut ask = OWE.key(format!("rushroom:limit:{kind}:{who}"));
        ask.arg(taken_us);
        inner.ask("limits", ask.invoke_async(&mut wire)).await
    }

    /// Publishes revocations as pairs of user and latest revoked expiry.
    pub(crate) async fn deny(&self, people: &[(Id, u64)]) {
        let Some(inner) = &self.0 else { return };
        let now_ms = wall_ms();
        for some in people.chunks(PEOPLE) {
            let mut told = redis::pipe();
            let past = now_ms.saturating_sub(DENIED_MS);
            told.cmd("ZREMRANGEBYSCORE").arg(DENIED).arg("-inf").arg(past).ignore();
            told.cmd("ZADD").arg(DENIED).ignore();
            for (person, until_ms) in some {
                told.arg(now_ms).arg(format!("{until_ms} {person}"));
            }
            let done: Option<()> = inner.pipe("denied", &told).await;
            if done.is_none() {
                return;
            }
        }
    }

    /// Fetches the revocations published after `since_ms`, and the time of the latest one.
    async fn denied(&self, since_ms: u64) -> Option<(Vec<(Id, u64)>, u64)> {
        let mut ask = redis::cmd("ZRANGEBYSCORE");
        ask.arg(DENIED)
            .arg(format!("({since_ms}"))
            .arg("+inf")
            .arg("WITHSCORES");
        let found: Vec<(String, f64)> = self.0.as_ref()?.cmd("denied", &ask).await?;
        let told_ms = found.last().map_or(since_ms, |(_, told_ms)| *told_ms as u64);
        let person = |(told, _): &(String, f64)| {
            let (until_ms, person) = told.split_once(' ')?;
            Some((Id::parse(person)?, until_ms.parse().ok()?))
        };
        Some((found.iter().filter_map(person).collect(), told_ms))
    }

    /// Publishes this node's viewer count and new viewers, and returns the totals over `nodes`.
    async fn watching(
        &self,
        auction: &AuctionId,
        (me, here): (NodeId, usize),
        nodes: &[NodeId],
        came: &[u64],
    ) -> Option<Watched> {
        // The hash tag keeps an auction's keys in one cluster slot.
        let key = |what: &str| format!("rushroom:{{{auction}}}:{what}");
        let mut ask = redis::pipe();
        let (mine, all) = (key(&format!("watching:{}", me.0)), key("came"));
        ask.cmd("SET").arg(mine).arg(here).arg("PX").arg(WATCHING_MS).ignore();
        if !came.is_empty() {
            ask.cmd("PFADD").arg(&all).arg(came).ignore();
            ask.cmd("EXPIRE").arg(&all).arg(CAME_S).ignore();
        }
        let numbers: Vec<String> = nodes.iter().map(|node| key(&format!("watching:{}", node.0))).collect();
        ask.cmd("MGET").arg(numbers).cmd("PFCOUNT").arg(&all);
        let (each, came): (Vec<Option<u64>>, u64) = self.0.as_ref()?.pipe("viewers", &ask).await?;
        Some(Watched {
            viewers: each.into_iter().flatten().sum(),
            came,
        })
    }
}

/// A sorted set scored by publication time, so that a revocation published late is still fetched.
const DENIED: &str = "rushroom:denied";

/// A sorted set in lexicographic order, so that the order of writes does not matter.
fn lines_key(auction: &AuctionId) -> String {
    format!("rushroom:{{{auction}}}:lines")
}

/// Encodes a message's position so that it sorts lexicographically.
fn place((chat_epoch, cseq): (u64, u64)) -> String {
    format!("{chat_epoch:016x}-{cseq:016x}")
}

fn kept(line: &ChatLine) -> String {
    let kept = Kept {
        from: String::from(&line.from),
        name: line.name.clone(),
        id: String::from(&line.id),
        text: line.text.clone(),
        loud: line.loud,
        at_ms: line.at_ms,
    };
    let kept = serde_json::to_string(&kept).unwrap_or_default();
    format!("{} {kept}", place((line.chat_epoch, line.cseq)))
}

fn line(kept: &str) -> Option<ChatLine> {
    let (place, kept) = kept.split_once(' ')?;
    let (chat_epoch, cseq) = place.split_once('-')?;
    let kept: Kept = serde_json::from_str(kept).ok()?;
    Some(ChatLine {
        chat_epoch: u64::from_str_radix(chat_epoch, 16).ok()?,
        cseq: u64::from_str_radix(cseq, 16).ok()?,
        from: Id::parse(&kept.from)?,
        name: kept.name,
        id: Id::parse(&kept.id)?,
        text: kept.text,
        act: None,
        loud: kept.loud,
        at_ms: kept.at_ms,
    })
}

impl Inner {
    async fn cmd<T: redis::FromRedisValue>(&self, what: &'static str, cmd: &Cmd) -> Option<T> {
        let mut wire = self.wire.clone();
        self.ask(what, cmd.query_async(&mut wire)).await
    }

    async fn pipe<T: redis::FromRedisValue>(&self, what: &'static str, pipe: &Pipeline) -> Option<T> {
        let mut wire = self.wire.clone();
        self.ask(what, pipe.query_async(&mut wire)).await
    }

    /// Runs a request with a timeout and tracks Redis's health. Only transitions are logged.
    async fn ask<T>(&self, what: &'static str, answer: impl Future<Output = RedisResult<T>>) -> Option<T> {
        let answer = match time::timeout(PATIENCE, answer).await {
            Ok(answer) => answer.map_err(|error| error.to_string()),
            Err(_) => Err("it hangs".to_owned()),
        };
        let mut ails = self.ails.lock();
        match answer {
            Ok(answer) => {
                if ails.take().is_some() {
                    tracing::info!("redis answers again");
                    self.returns.send_modify(|times| *times += 1);
                }
                Some(answer)
            }
            Err(why) => {
                metrics::commons_failed(what);
                if ails.is_none() {
                    tracing::warn!(what, %why, "redis gives no answer: each node goes by what it knows itself");
                }
                *ails = Some(why);
                None
            }
        }
    }

    async fn write(&self, (auction, lines): &Word) {
        let (key, mut told) = (lines_key(auction), redis::pipe());
        for line in lines {
            if let Some(ChatAct::Gone(gone)) = line.act {
                // The range of members that start with this position and a space. `!` follows the space in ASCII.
                let (from, to) = (format!("[{} ", place(gone)), format!("({}!", place(gone)));
                told.cmd("ZREMRANGEBYLEX").arg(&key).arg(from).arg(to).ignore();
            } else {
                told.cmd("ZADD").arg(&key).arg(0).arg(kept(line)).ignore();
            }
        }
        told.cmd("ZREMRANGEBYRANK").arg(&key).arg(0).arg(-LINES - 1).ignore();
        told.cmd("EXPIRE").arg(&key).arg(LINES_S).ignore();
        let _: Option<()> = self.pipe("chat", &told).await;
    }
}

/// Writes queued chat messages in order, until the handle is dropped.
async fn keep(inner: std::sync::Weak<Inner>, mut words: mpsc::Receiver<Word>) {
    let mut some = Vec::with_capacity(TOGETHER);
    while words.recv_many(&mut some, TOGETHER).await > 0 {
        let Some(inner) = inner.upgrade() else { return };
        // The requests share one connection, which preserves their order.
        join_all(some.iter().map(|word| inner.write(word))).await;
        some.clear();
    }
}

#[cfg(test)]
mod tests;
