//! The archive: auctions by time, seller, bidder and word, and all that happened in them and around them, for whoever looks back.
//!
//! ```text
//!   a shard's replica --which auctions changed?--> fold (pure): card, lists, orders --> embedded (redb), each node its own,
//!   chats, operators' deeds --journal: a bounded queue, in files----------------------> or Cassandra/ScyllaDB, one for all
//!   edges <---------------------------------------- lists, events, notes --------------'
//! ```
//!
//! **The truth is in the shards**, which keep every auction for ever. So nothing is handed over that could be lost: whoever archives asks what
//! changed, reads it, and writes it here; if that fails, it asks again. What waits is an auction's name, never its events, and no bid knows of it.
//! Only what stands in no shard's log (a line of chat) is handed over, and waits in the `Journal`.
//!
//! **Written twice is written once.** A row's key is what it tells of: an event's is `(auction, seq)`. An auction's own rows bear its version as
//! their time, so that of two writers the one who knows more wins, in whatever order they come.
//!
//! Deliberately absent: where changes come from (`node`), what is shown of an auction (the edge makes the text that is kept).

mod cql;
mod embedded;
mod fold;
mod journal;
mod text;

pub use fold::{Card, Deal, Phase, Seen, Told, Write, fold, priced};
pub use journal::Journal;
pub use text::{Sought, small};

use async_trait::async_trait;
use futures_util::future::try_join_all;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::{path::Path, sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

/// Default size of the embedded archive's page cache.
const EMBEDDED_CACHE_BYTES: usize = 32 << 20;
/// Default size of the caches in front of a CQL archive.
const CQL_CACHE_BYTES: usize = 192 << 20;
/// After a failure so long without a question, nobody is trying again: whoever does has failed again by then.
const UNASKED: Duration = Duration::from_secs(5);

/// The archive gives no answer; it may later.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the archive gives no answer: {0}")]
pub struct Failed(pub String);

fn failed(error: impl std::fmt::Display) -> Failed {
    Failed(error.to_string())
}

/// An auction in a list. Cheap to clone: a search looks at hundreds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// When it began or is to begin, unix ms; in lists of what is over, when it ended.
    pub at_ms: u64,
    /// Which.
    pub auction: Arc<str>,
    /// `Told`, as JSON.
    pub told: Arc<str>,
}

impl Entry {
    /// Where it stands.
    #[must_use]
    pub fn place(&self) -> Place {
        (self.at_ms, String::from(&*self.auction))
    }
}

/// Something that was said or done, or an order: by list, and the newest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    /// `chat/AUCTION`, `kept/AUCTION`, `said/PERSON`, `orders`, `orders/PERSON`, `audit`.
    pub list: String,
    /// When, unix ms.
    pub at_ms: u64,
    /// Its own among those of the same moment.
    pub id: String,
    /// Of two notes at one place the one with the larger number stays.
    pub order: u64,
    /// What, as JSON.
    pub body: String,
}

/// A place in a list: what comes after it is older, or of the same moment and behind it by id.
pub type Place = (u64, String);

/// How far a shard is archived: all that had happened by then.
#[derive(Clone, Copy, Default, Debug, PartialEq, Eq)]
pub struct Offset {
    /// Of the shard's feeds: another one begins anew.
    pub epoch: u64,
    /// Settled auctions.
    pub settled: u64,
    /// Wall time: orders that changed later may be missing.
    pub at_ms: u64,
}

/// What both kinds of archive can do.
#[async_trait]
trait Store: Send + Sync + 'static {
    async fn card(&self, auction: &str) -> Result<Option<Card>, Failed>;
    /// All of it, or an error; then some of it may be there.
    async fn put(&self, writes: Vec<Write>) -> Result<(), Failed>;
    async fn list(&self, list: &str, after: Option<Place>, limit: usize) -> Result<Vec<Entry>, Failed>;
    async fn bodies(&self, auctions: Vec<String>) -> Result<Vec<Option<String>>, Failed>;
    async fn events(&self, auction: &str, after: u64, limit: usize) -> Result<Vec<String>, Failed>;
    async fn note(&self, notes: Vec<Note>) -> Result<(), Failed>;
    async fn notes(&self, list: &str, after: Option<Place>, limit: usize) -> Result<Vec<Note>, Failed>;
    async fn offset(&self, shard: u32) -> Result<Offset, Failed>;
    async fn reach(&self, shard: u32, offset: Offset) -> Result<(), Failed>;
}

/// An archive. Cheap to clone.
#[derive(Clone)]
pub struct Archive {
    store: Arc<dyn Store>,
    shared: bool,
    /// Why it gave no answer last, and when that was; nothing once it is known to be well again.
    ails: Arc<Mutex<Option<(Failed, Instant)>>>,
    /// How often it may have lost what it had taken.
    renewals: Arc<watch::Sender<u64>>,
}

impl Archive {
    /// One of this node's own, in a folder. What lies there may be damaged: then it gives no answer.
    ///
    /// # Errors
    /// When another process has it.
    pub fn embedded(dir: &Path) -> Result<Archive, Failed> {
        Archive::embedded_with_cache(dir, EMBEDDED_CACHE_BYTES)
    }

    /// [`Archive::embedded`] with a page cache of `cache_bytes`.
    ///
    /// # Errors
    /// When another process has the archive open.
    pub fn embedded_with_cache(dir: &Path, cache_bytes: usize) -> Result<Archive, Failed> {
        let renewals = Arc::new(watch::Sender::new(0));
        let store = Arc::new(embedded::Embedded::open(dir, cache_bytes, renewals.clone())?);
        Ok(Archive::over(store, false, renewals))
    }

    /// One that all nodes share: `cql://[USER:PASSWORD@]HOST[:PORT][,HOST…]/KEYSPACE[?OPTION[&OPTION]]`. It need not be there yet.
    /// Options: `replicas=N` (3); `ca=FILE`, its authorities as PEM, with which it is spoken to by TLS.
    ///
    /// # Errors
    /// When that is no such address, or no such file.
    pub fn cql(url: &str) -> Result<Archive, Failed> {
        Archive::cql_with_cache(url, CQL_CACHE_BYTES)
    }

    /// [`Archive::cql`] with about `cache_bytes` of cached list rows and summaries.
    ///
    /// # Errors
    /// When the URL is invalid or its CA file cannot be read.
    pub fn cql_with_cache(url: &str, cache_bytes: usize) -> Result<Archive, Failed> {
        let store = Arc::new(cql::Cql::new(url, cache_bytes)?);
        Ok(Archive::over(store, true, Arc::default()))
    }

    fn over(store: Arc<dyn Store>, shared: bool, renewals: Arc<watch::Sender<u64>>) -> Archive {
        Archive {
            store,
            shared,
            ails: Arc::default(),
            renewals,
        }
    }

    /// Changes when it may have lost what it had taken since the last `reach` of each shard: that is to be written again.
    #[must_use]
    pub fn renewed(&self) -> watch::Receiver<u64> {
        self.renewals.subscribe()
    }

    /// Passes an answer on, and remembers whether there was one.
    fn heard<T>(&self, answer: Result<T, Failed>) -> Result<T, Failed> {
        *self.ails.lock() = answer.as_ref().err().map(|why| (why.clone(), Instant::now()));
        answer
    }

    /// The same of a read, whose answer doesn't tell that all is well again: it may come from memory, or from a disk that is full.
    fn read<T>(&self, answer: Result<T, Failed>) -> Result<T, Failed> {
        answer.or_else(|why| self.heard(Err(why)))
    }

    /// What is missing while it gives no answer, in words for operators.
    #[must_use]
    pub fn ails(&self) -> Option<String> {
        let ails = self.ails.lock();
        let (why, _) = ails.as_ref()?;
        Some(format!("{why}: nobody can search, and what happens is archived later"))
    }

    /// Keeps `ails` true to life, for ever: whoever failed last may never ask again (a search, a leader that has handed over since).
    pub async fn look_after(self) {
        loop {
            sleep(UNASKED).await;
            let is_old = self.ails.lock().as_ref().is_some_and(|(_, at)| at.elapsed() >= UNASKED);
            if is_old {
                // Never answered from memory; how it ends is remembered.
                let _ = self.offset(0).await;
            }
        }
    }

    /// All nodes write to the same one: then a shard's leader does it for all.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        self.shared
    }

    /// What is known of an auction.
    ///
    /// # Errors
    /// `Failed`, as of all that follows.
    pub async fn card(&self, auction: &str) -> Result<Option<Card>, Failed> {
        self.read(self.store.card(auction).await)
    }

    /// Writes what `fold` made.
    ///
    /// # Errors
    /// Then all of it is to be written again.
    pub async fn put(&self, writes: Vec<Write>) -> Result<(), Failed> {
        self.heard(self.store.put(writes).await)
    }

    /// At most `limit` auctions of a list after a place, the newest first. Lists: `all`, `scheduled`, `live`, `closed`, `seller/ID`,
    /// `bidder/ID` and `price/CURRENCY/ZEROS` (of what is over: `priced`), `word/TERM`. That one of them has ended may be told a minute late:
    /// then it has a body already. What another node wrote may be told 250 ms late.
    ///
    /// # Errors
    /// `Failed`.
    pub async fn list(&self, list: &str, after: Option<Place>, limit: usize) -> Result<Vec<Entry>, Failed> {
        self.read(self.store.list(list, after, limit).await)
    }

    /// The same of several lists, each for itself.
    ///
    /// # Errors
    /// `Failed`.
    pub async fn lists(
        &self,
        lists: &[String],
        after: Option<&Place>,
        limit: usize,
    ) -> Result<Vec<Vec<Entry>>, Failed> {
        try_join_all(lists.iter().map(|list| self.list(list, after.cloned(), limit))).await
    }

    /// What is shown of these auctions; none of those that aren't over: their shards know better.
    ///
    /// # Errors
    /// `Failed`.
    pub async fn bodies(&self, auctions: Vec<String>) -> Result<Vec<Option<String>>, Failed> {
        if auctions.is_empty() {
            return Ok(Vec::new());
        }
        self.read(self.store.bodies(auctions).await)
    }

    /// An auction's events after one, oldest first, as they were written.
    ///
    /// # Errors
    /// `Failed`.
    pub async fn events(&self, auction: &str, after: u64, limit: usize) -> Result<Vec<String>, Failed> {
        self.read(self.store.events(auction, after, limit).await)
    }

    /// Writes notes down; who can't wait leaves them to a `Journal`.
    ///
    /// # Errors
    /// Then all of them are to be written again.
    pub async fn note(&self, notes: Vec<Note>) -> Result<(), Failed> {
        self.heard(self.store.note(notes).await)
    }

    /// At most `limit` notes of a list after a place, the newest first.
    ///
    /// # Errors
    /// `Failed`.
    pub async fn notes(&self, list: &str, after: Option<Place>, limit: usize) -> Result<Vec<Note>, Failed> {
        self.read(self.store.notes(list, after, limit).await)
    }

    /// How far a shard is archived.
    ///
    /// # Errors
    /// `Failed`.
    pub async fn offset(&self, shard: u32) -> Result<Offset, Failed> {
        self.heard(self.store.offset(shard).await)
    }

    /// A shard is archived so far: all that was put before is kept.
    ///
    /// # Errors
    /// `Failed`.
    pub async fn reach(&self, shard: u32, offset: Offset) -> Result<(), Failed> {
        self.heard(self.store.reach(shard, offset).await)
    }
}

#[cfg(test)]
mod tests;
