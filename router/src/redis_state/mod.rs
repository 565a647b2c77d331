//! What edges share in passing, by Redis: how fast somebody goes, who was shut out, how many watch, and what was said last.
//!
//! ```text
//!   limits    an edge's own buckets decide --what was taken--> one debt for each person --owed by all--> the buckets
//!   denied    who shuts somebody out ------------------------> a list ------------------> every edge, within a second
//!   viewers   each edge's number, and who came --------------> a sum, and an estimate --> every room
//!   chat      a leader's lines ------------------------------> the newest 200 ----------> the next leader, before its first line
//! ```
//!
//! **Nobody waits for it** but who opens a chat's desk, and then for `PATIENCE` at most. None of it is truth: without Redis, or while it
//! is gone, each edge goes by what it knows itself, and says so (`ails`). As soon as it answers again (`returns`) it is told once more who was
//! shut out, and what was said: it may have forgotten all of it.
//!
//! Deliberately absent: anything that a bid or a clock needs.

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

/// How long an answer may take.
const PATIENCE: Duration = Duration::from_millis(500);
/// Words of chats that wait to be kept; more are kept nowhere.
const WAITING_MAX: usize = 4_096;
/// Between two looks whether there is room for those that can wait.
const PAUSE: Duration = Duration::from_millis(10);
/// Words that are sent together.
const TOGETHER: usize = 64;
/// Lines that are kept of each auction, and for how long after the last one, s.
const LINES: i64 = 200;
const LINES_S: u64 = 86_400;
/// An edge that is silent for so long has no viewers, ms.
pub(crate) const WATCHING_MS: u64 = 7_000;
/// How long it is known who came to an auction, s.
const CAME_S: u64 = 30 * 86_400;
/// How long it is known who was shut out, ms: no token of somebody with an account lasts longer.
const DENIED_MS: u64 = 86_400_000;
/// People who are named together.
const PEOPLE: usize = 1_000;

/// One debt for each person: when their bucket is full again, µs by the server's own clock. Takes what was taken, in µs that it takes to
/// fill again; gives what is owed then.
static OWE: LazyLock<Script> = LazyLock::new(|| {
    Script::new(
        "local t = redis.call('TIME')
         local now = t[1] * 1000000 + t[2]
         local full = math.max(tonumber(redis.call('GET', KEYS[1]) or 0), now) + ARGV[1]
         redis.call('SET', KEYS[1], string.format('%.0f', full), 'PX', math.ceil((full - now) / 1000) + 1)
         return full - now",
    )
});

/// A line of chat as it is kept, behind its place.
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

/// Some of what was said in an auction's chat, or taken back.
pub(crate) type Word = (AuctionId, Vec<ChatLine>);

struct Inner {
    wire: Wire,
    /// Why it gives no answer, since it doesn't.
    ails: Mutex<Option<String>>,
    /// How often it answered again.
    returns: watch::Sender<u64>,
    words: mpsc::Sender<Word>,
}

/// Edges' common knowledge. Cheap to clone; the default knows nothing.
#[derive(Clone, Default)]
pub struct Commons(Option<Arc<Inner>>);

/// Who watches an auction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Watched {
    /// Sockets at all edges.
    pub(crate) viewers: u64,
    /// People who came so far, an estimate.
    pub(crate) came: u64,
}

impl Commons {
    /// The commons in a Redis at `redis://[[USER]:PASSWORD@]HOST:PORT[/DB]` (`rediss://`: by TLS), or in a cluster, of which some nodes are
    /// named with commas between them. It need not be there yet.
    ///
    /// # Errors
    /// When that is no address.
    pub fn open(urls: &str) -> Result<Commons, String> {
        let (words, heard) = mpsc::channel(WAITING_MAX);
        // What is said of an address may have its password in it.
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

    /// What is missing while Redis is, in words for operators. `None`: nothing, or there is none.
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

    /// Whether edges hear of each other by it now.
    pub(crate) fn answers(&self) -> bool {
        self.0.as_ref().is_some_and(|inner| inner.ails.lock().is_none())
    }

    /// Changes whenever it answers again: something may have been lost. `None`: there is none.
    pub(crate) fn returns(&self) -> Option<watch::Receiver<u64>> {
        Some(self.0.as_ref()?.returns.subscribe())
    }

    /// Keeps a line for the next leader, soon; or forgets one, if it says that it was taken back.
    pub(crate) fn said(&self, auction: &AuctionId, line: &ChatLine) {
        if let Some(inner) = &self.0
            && inner.words.try_send((auction.clone(), vec![line.clone()])).is_err()
        {
            metrics::commons_failed("chat");
        }
    }

    /// Room for a word that can wait: half of it all is for those that can't.
    pub(crate) async fn reserve(&self) -> Option<mpsc::Permit<'_, Word>> {
        let words = &self.0.as_ref()?.words;
        while words.capacity() <= WAITING_MAX / 2 {
            time::sleep(PAUSE).await;
        }
        words.reserve().await.ok()
    }

    /// The newest lines that leaders before `epoch` have kept of an auction's chat, oldest first.
    pub(crate) async fn recent(&self, auction: &AuctionId, epoch: u64) -> Vec<ChatLine> {
        let Some(inner) = &self.0 else { return Vec::new() };
        let key = lines_key(auction);
        let mut ask = redis::cmd("ZRANGE");
        ask.arg(&key).arg(-LINES).arg(-1);
        let found: Option<Vec<String>> = inner.cmd("chat", &ask).await;
        let mut lines: Vec<ChatLine> = found.iter().flatten().filter_map(|kept| line(kept)).collect();
        // A shard that was founded anew counts its leaders from the beginning: what came before is another chat's.
        if lines.last().is_some_and(|line| line.chat_epoch >= epoch) {
            let _: Option<u64> = inner.cmd("chat", redis::cmd("DEL").arg(&key)).await;
            lines.clear();
        }
        lines
    }

    /// Somebody took from a bucket what takes `taken_us` to fill; how long all edges' takings take, µs.
    async fn owe(&self, kind: &str, who: &str, taken_us: u64) -> Option<u64> {
        let inner = self.0.as_ref()?;
        let mut wire = inner.wire.clone();
        let mut ask = OWE.key(format!("rushroom:limit:{kind}:{who}"));
        ask.arg(taken_us);
        inner.ask("limits", ask.invoke_async(&mut wire)).await
    }

    /// Tokens of these people that end then, or before, are worth nothing any more.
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

    /// Who was shut out, as far as it was told after `since_ms`; and when the last of it was.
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

    /// Says how many watch an auction at this node, and who came since that was said last; tells how many do at all `nodes`.
    async fn watching(
        &self,
        auction: &AuctionId,
        (me, here): (NodeId, usize),
        nodes: &[NodeId],
        came: &[u64],
    ) -> Option<Watched> {
        // In a cluster all that is in braces lies together.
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

/// People by when it was told that they are shut out: what comes late is heard, too.
const DENIED: &str = "rushroom:denied";

/// Lines in order of their places, in whatever order they come.
fn lines_key(auction: &AuctionId) -> String {
    format!("rushroom:{{{auction}}}:lines")
}

/// A place in text, whose order is that of places.
fn place((chat_epoch, cseq): (u64, u64)) -> String {
    format!("{chat_epoch:016x}-{cseq:016x}")
}

/// A line as it is kept.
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

/// A line as it was kept.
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

    /// An answer, if there is one in time. That there is none is said once, and remembered until there is.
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
                // All that begins with its place and a space: a `!` is the next letter.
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

/// Keeps what is said, in its order, as long as somebody may say something.
async fn keep(inner: std::sync::Weak<Inner>, mut words: mpsc::Receiver<Word>) {
    let mut some = Vec::with_capacity(TOGETHER);
    while words.recv_many(&mut some, TOGETHER).await > 0 {
        let Some(inner) = inner.upgrade() else { return };
        // One connection: what is asked first is done first.
        join_all(some.iter().map(|word| inner.write(word))).await;
        some.clear();
    }
}

#[cfg(test)]
mod tests;
