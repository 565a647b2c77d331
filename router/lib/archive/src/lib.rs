//! The archive: a derived index of auctions by time, seller, bidder, price and title word, with their events, chat,
//! orders and audit records. It serves search and history.
//!
//! ```text
//!   shard replica --changed auctions--> projection (pure) --+--> embedded (redb and tantivy, one per node)
//!   chat, audit   --> outbox (bounded queue on disk) -------'    or cql (Cassandra/ScyllaDB, shared)
//!                                                                  '--> edges: lists, events, records
//! ```
//!
//! The shards are the source of truth and keep every auction. The archiver pulls: it asks which auctions changed, reads
//! them and writes them here, retrying on failure. Only auction ids are ever queued, so no event can be lost and no bid
//! waits for the archive. Data that is in no Raft log, such as chat, is pushed through the [`Outbox`].
//!
//! Writes are idempotent, because rows have natural keys such as `(auction, seq)`. In the shared archive, an auction's
//! rows use its version as their write timestamp, so the newer state wins whatever order writers arrive in.
//! After a restore, a shard's auctions get new keys (`epochs`), and readers skip the old ones (`rewind`).
//!
//! Change detection is in `node`. The JSON that is stored for an auction is rendered by the edge.
#![cfg_attr(
    not(feature = "cql"),
    allow(dead_code, reason = "only the shared archive uses some helpers")
)]

#[cfg(feature = "cql")]
mod cql;
mod embedded;
mod epochs;
mod metrics;
mod node_local;
mod outbox;
mod poison;
mod projection;
mod remote;
mod rewind;
mod search;
mod sellers;
mod terms;

pub use self::metrics::{TABLE as METRICS, report_skipped};
pub use epochs::ShardEpoch;
pub use node_local::WIPED_VERSION;
pub use outbox::Outbox;
pub use poison::write_isolating;
pub use projection::{AuctionState, AuctionSummary, AuctionWrite, OrderRow, Phase, SearchFields, price_lists, project};
pub use remote::RecordSink;
pub use search::{Search, SearchFilter};
pub use sellers::{NAME_LIST_PREFIX, SellerIndex};
pub use terms::{INDEX_VERSION, SearchText, Spelling, TextQuery, lowercase};

use self::metrics::RowCounter;
use embedded::Embedded;
use epochs::{EpochTable, FIRST_EPOCH, is_projected, row_key};
use futures_util::future::try_join_all;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::{
    path::Path,
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

/// Default size of the embedded archive's page cache.
pub const EMBEDDED_CACHE_BYTES: usize = 32 << 20;
/// Default size of the caches in front of a CQL archive.
pub const CQL_CACHE_BYTES: usize = 192 << 20;
/// A failure this old is no longer being retried, since a retry would have failed again by now.
const PROBE_AFTER: Duration = Duration::from_secs(5);

/// A failed archive operation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    /// The archive is down or misconfigured. A retry may succeed.
    #[error("the archive is unavailable: {0}")]
    Unavailable(String),
    /// The archive works, but this record cannot be written or decoded.
    #[error("invalid archive record: {0}")]
    Rejected(String),
}

fn rejected(error: impl std::fmt::Display) -> ArchiveError {
    ArchiveError::Rejected(error.to_string())
}

fn failed(error: impl std::fmt::Display) -> ArchiveError {
    ArchiveError::Unavailable(error.to_string())
}

/// One row of an auction list. Cheap to clone, because a search scans hundreds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListEntry {
    /// Actual or scheduled start in Unix milliseconds. In lists of closed auctions, the closing time.
    pub at_ms: u64,
    /// Auction id.
    pub auction: Arc<str>,
    /// The search fields ([`SearchFields`]) as JSON.
    pub search_fields: Arc<str>,
}

impl ListEntry {
    /// This row's position, for use as a cursor.
    #[must_use]
    pub fn cursor(&self) -> Cursor {
        (self.at_ms, String::from(&*self.auction))
    }
}

/// A record in a time-ordered list: a chat message, an audit entry or an order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The list's name: `chat/AUCTION`, `kept/AUCTION`, `said/USER`, `orders`, `orders/USER`, `audit`,
    /// `skipped/SHARD`, `epochs` or `sweeps`.
    pub list: String,
    /// Time in Unix milliseconds.
    pub at_ms: u64,
    /// Distinguishes records with the same time.
    pub id: String,
    /// Version. Of two records with the same list, time and id, the higher version wins.
    pub order: u64,
    /// The content as JSON.
    pub body: String,
}

/// A list cursor: (time, id). Lists are sorted by time descending, then id ascending.
pub type Cursor = (u64, String);

/// A shard's checkpoint: everything up to it is archived.
#[derive(Clone, Copy, Default, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The [`INDEX_VERSION`] that the auctions were indexed with. 0 in release 0.1.0.
    pub index_version: u8,
    /// The shard's feed epoch, which is below 2^47. In a new epoch, archiving starts over.
    pub epoch: u64,
    /// Number of settled auctions archived.
    pub settled: u64,
    /// Unix milliseconds. Orders that changed later may be missing.
    pub at_ms: u64,
}

/// A checkpoint as both backends store it. The row has no column for the index version, which therefore occupies the
/// bits above the epoch. Release 0.1.0 sees another epoch and rescans the shard, which is safe.
type CheckpointRow = (u64, u64, u64);
/// An epoch is at most a Unix time in milliseconds.
const EPOCH_BITS: u32 = 48;

impl Checkpoint {
    fn to_row(self) -> CheckpointRow {
        let versioned_epoch = (u64::from(self.index_version) << EPOCH_BITS) | self.epoch;
        (versioned_epoch, self.settled, self.at_ms)
    }

    fn from_row((versioned_epoch, settled, at_ms): CheckpointRow) -> Checkpoint {
        Checkpoint {
            index_version: (versioned_epoch >> EPOCH_BITS) as u8,
            epoch: versioned_epoch & ((1 << EPOCH_BITS) - 1),
            settled,
            at_ms,
        }
    }
}

/// The operations of an archive backend. [`Archive`] documents them. A backend sees row keys in place of auction ids.
#[erased::boxed]
trait Store: Send + Sync + 'static {
    async fn summary(&self, auction: &str) -> Result<Option<AuctionSummary>, ArchiveError>;
    /// Deletes the auctions and orders of earlier epochs. Not atomic.
    async fn delete_obsolete(&self, epochs: Arc<EpochTable>) -> Result<(), ArchiveError>;
    /// Not atomic: after an error, some of the writes may have been applied.
    async fn put(&self, writes: Vec<AuctionWrite>) -> Result<(), ArchiveError>;
    async fn list(&self, list: &str, after: Option<Cursor>, limit: usize) -> Result<Vec<ListEntry>, ArchiveError>;
    async fn bodies(&self, auctions: Vec<String>) -> Result<Vec<Option<String>>, ArchiveError>;
    async fn events(&self, auction: &str, after: u64, limit: usize) -> Result<Vec<String>, ArchiveError>;
    async fn put_records(&self, records: Vec<Record>) -> Result<(), ArchiveError>;
    async fn records(&self, list: &str, after: Option<Cursor>, limit: usize) -> Result<Vec<Record>, ArchiveError>;
    async fn checkpoint(&self, shard: u32) -> Result<Checkpoint, ArchiveError>;
    async fn set_checkpoint(&self, shard: u32, checkpoint: Checkpoint) -> Result<(), ArchiveError>;
    /// Only the embedded backend keeps records on the node.
    async fn local_records(&self, _after: Option<Record>, _limit: usize) -> Result<Vec<Record>, ArchiveError> {
        Ok(Vec::new())
    }
    /// Only the embedded backend has a search index.
    async fn enable_index(&self) -> Result<(), ArchiveError> {
        Ok(())
    }
    async fn update_index(&self) -> Result<(), ArchiveError> {
        Ok(())
    }
    async fn maintain_index(&self) {}
}

/// A handle to an archive. Cheap to clone.
#[derive(Clone)]
pub struct Archive {
    store: Arc<dyn Store>,
    /// The same store, if it is embedded.
    embedded: Option<Embedded>,
    shared: bool,
    sellers: Arc<SellerIndex>,
    cached_epochs: Arc<Mutex<rewind::CachedEpochs>>,
    /// Set by [`Archive::writer`].
    writer_epoch: Option<u64>,
    /// Cleared by [`Archive::without_copies`].
    writes_copies: bool,
    /// Set by [`Archive::with_local_index`].
    local_index: Option<Arc<Archive>>,
    is_local_index: bool,
    is_caught_up: Arc<AtomicBool>,
    rows_read: RowCounter,
    /// The last failure and its time, until the archive is known to be healthy again.
    last_failure: Arc<Mutex<Option<(ArchiveError, Instant)>>>,
    /// Counts the times that the backend was reopened and may have lost unsynced writes.
    reopen_count: Arc<watch::Sender<u64>>,
}

impl Archive {
    /// Opens this node's embedded archive in `dir`. It succeeds even if the files are corrupt, and repairs them.
    ///
    /// # Errors
    /// Fails if another process has the archive open.
    pub fn embedded(dir: &Path) -> Result<Archive, ArchiveError> {
        Archive::embedded_with_cache(dir, EMBEDDED_CACHE_BYTES)
    }

    /// [`Archive::embedded`] with a page cache of `cache_bytes`.
    ///
    /// # Errors
    /// When another process has the archive open.
    pub fn embedded_with_cache(dir: &Path, cache_bytes: usize) -> Result<Archive, ArchiveError> {
        let store = Embedded::open(dir, cache_bytes)?;
        Ok(Archive {
            embedded: Some(store.clone()),
            rows_read: store.row_counter(),
            reopen_count: store.reopen_count(),
            ..Archive::with_store(Arc::new(store), false)
        })
    }

    /// Creates a client for a shared CQL archive. It connects lazily, so the database may still be down.
    ///
    /// The URL is `cql://[USER:PASSWORD@]HOST[:PORT][,HOST…]/KEYSPACE[?OPTION[&OPTION]]`. The options are `replicas=N`
    /// (default 3), `datacenter=NAME` and `ca=FILE`, which enables TLS with the CA certificates in that PEM file.
    ///
    /// # Errors
    /// Fails if the URL is invalid or its CA file cannot be read.
    pub fn cql(url: &str) -> Result<Archive, ArchiveError> {
        Archive::cql_with(url, CQL_CACHE_BYTES, egress::Egress::unrestricted())
    }

    /// [`Archive::cql`] with about `cache_bytes` of cached list rows and summaries. The archive is unavailable while
    /// `egress` allows no use of shared stores.
    ///
    /// # Errors
    /// When the URL is invalid or its CA file cannot be read.
    #[cfg(feature = "cql")]
    pub fn cql_with(url: &str, cache_bytes: usize, egress: egress::Egress) -> Result<Archive, ArchiveError> {
        let store = Arc::new(cql::Cql::new(url, cache_bytes, egress)?);
        Ok(Archive::with_store(store, true))
    }

    /// Always fails, because this build has no CQL driver.
    #[cfg(not(feature = "cql"))]
    pub fn cql_with(_url: &str, _cache_bytes: usize, _egress: egress::Egress) -> Result<Archive, ArchiveError> {
        let cause = "this build has no Cassandra or ScyllaDB driver; build it with `--features cql`";
        Err(ArchiveError::Unavailable(cause.into()))
    }

    /// Creates the archive of a node without storage. It sends records to `sink`, and its reads find nothing.
    pub fn remote(sink: impl RecordSink) -> Archive {
        Archive::with_store(Arc::new(remote::Remote(sink)), false)
    }

    fn with_store(store: Arc<dyn Store>, shared: bool) -> Archive {
        Archive {
            store,
            embedded: None,
            shared,
            sellers: Arc::default(),
            cached_epochs: Arc::default(),
            writer_epoch: None,
            writes_copies: true,
            local_index: None,
            is_local_index: false,
            is_caught_up: Arc::default(),
            rows_read: RowCounter::default(),
            last_failure: Arc::default(),
            reopen_count: Arc::default(),
        }
    }

    /// Replaces an embedded archive's word lists with the search index, for good. The first [`Archive::put`] does so too.
    /// Releases up to 0.4.0 cannot read the result, so call neither until the cluster's upgrade has begun.
    ///
    /// # Errors
    /// Fails if the archive is unavailable. The call can be repeated.
    #[erased::boxed]
    pub async fn enable_index(&self) -> Result<(), ArchiveError> {
        self.track_read(self.store.enable_index().await)
    }

    /// Brings an enabled index up to date, rebuilding it if necessary. This affects only the cost of searches.
    ///
    /// # Errors
    /// Fails if the archive is unavailable or the index cannot be written. The call can be repeated.
    #[erased::boxed]
    pub async fn update_index(&self) -> Result<(), ArchiveError> {
        self.store.update_index().await
    }

    /// Runs [`Archive::update_index`] whenever there is work, and verifies the files. Returns only if the backend has
    /// none.
    #[erased::boxed]
    pub async fn maintain_index(self) {
        self.store.maintain_index().await;
    }

    /// A handle that writes neither events nor bodies to an embedded archive, whose node has them in its shards.
    #[must_use]
    pub fn without_copies(mut self) -> Archive {
        self.writes_copies = self.shared;
        self
    }

    /// The number of list rows, records and auctions read so far, including those that a search rejected.
    #[must_use]
    pub fn rows_read(&self) -> u64 {
        self.rows_read.get()
    }

    /// Changes when writes since each shard's last checkpoint may have been lost and must be repeated.
    #[must_use]
    pub fn reopened(&self) -> watch::Receiver<u64> {
        self.reopen_count.subscribe()
    }

    /// Records the result of a write or health probe, and returns it.
    fn track<T>(&self, result: Result<T, ArchiveError>) -> Result<T, ArchiveError> {
        // A rejected record says nothing about the archive's health.
        if !matches!(result, Err(ArchiveError::Rejected(_))) {
            *self.last_failure.lock() = result.as_ref().err().map(|error| (error.clone(), Instant::now()));
        }
        result
    }

    /// Records a read's result only if it failed. A successful read does not prove health: it may come from a cache or
    /// a full disk.
    fn track_read<T>(&self, result: Result<T, ArchiveError>) -> Result<T, ArchiveError> {
        result.or_else(|error| match &error {
            // A rebuild has its own warning, which must end with it.
            ArchiveError::Unavailable(cause) if cause == embedded::REBUILDING => Err(error),
            _ => self.track(Err(error)),
        })
    }

    /// A warning for operators while the archive is failing or being repaired, or after it has lost chat messages.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        let failure =
            self.last_failure.lock().as_ref().map(|(error, _)| {
                format!("{error}: search is unavailable, and changes will be archived when it recovers")
            });
        let outage = self.embedded.as_ref().and_then(Embedded::outage_warning);
        let mut warnings = Vec::from_iter(outage.or(failure));
        if let Some(index) = self.local_index().and_then(|index| index.embedded.as_ref()) {
            warnings.extend(index.outage_warning().into_iter().chain(index.other_warnings()));
        }
        warnings.extend(self.embedded.iter().flat_map(Embedded::other_warnings));
        (!warnings.is_empty()).then(|| warnings.join("; "))
    }

    /// Probes the archive forever. This clears a stale warning, because the caller that saw the failure may never
    /// retry. It also detects a database outage while there is nothing to archive.
    #[erased::boxed]
    pub async fn probe_health(self) {
        loop {
            sleep(PROBE_AFTER).await;
            let failure_age = self.last_failure.lock().as_ref().map(|(_, at)| at.elapsed());
            // Reading a checkpoint bypasses all caches.
            let _ = match failure_age {
                Some(age) if age >= PROBE_AFTER => self.checkpoint(0).await,
                None if self.shared => self.track_read(self.store.checkpoint(0).await),
                _ => continue,
            };
        }
    }

    /// Whether all nodes use this same archive, in which case only a shard's leader writes for it.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        self.shared
    }

    /// The in-memory index that serves the `name/QUERY` lists. It covers this node's replicas, even if the archive is
    /// shared.
    #[must_use]
    pub fn sellers(&self) -> &SellerIndex {
        &self.sellers
    }

    /// Reads an auction's stored summary.
    ///
    /// # Errors
    /// Fails if the archive is unavailable.
    #[erased::boxed]
    pub async fn summary(&self, auction: &str) -> Result<Option<AuctionSummary>, ArchiveError> {
        let key = match self.writer_epoch {
            Some(epoch) => row_key(auction, epoch),
            None => self.epochs().await?.current_key(auction),
        };
        let summary = self.track_read(self.store.summary(&key).await)?;
        self.rows_read.add(1);
        Ok(summary.map(|summary| AuctionSummary {
            auction: auction.to_owned(),
            ..summary
        }))
    }

    /// Applies writes produced by [`project()`], in the epoch of an [`Archive::writer`] and otherwise in the first.
    ///
    /// # Errors
    /// On failure, the caller must repeat all of them.
    #[erased::boxed]
    pub async fn put(&self, writes: Vec<AuctionWrite>) -> Result<(), ArchiveError> {
        let epoch = self.writer_epoch.unwrap_or(FIRST_EPOCH);
        let keyed = |mut write: AuctionWrite| {
            write.summary.auction = row_key(&write.summary.auction, epoch);
            for record in &mut write.records {
                record.id = row_key(&record.id, epoch);
            }
            if self.is_local_index {
                write
                    .put
                    .retain(|(list, _)| list == search::BY_START || list == search::BY_END);
                write.records = Vec::new();
            }
            if !self.writes_copies {
                write.events = Vec::new();
                write.body = None;
            }
            write
        };
        let writes: Vec<AuctionWrite> = writes.into_iter().map(keyed).collect();
        self.track(self.store.put(writes).await)
    }

    /// Reads up to `limit` rows of a list after a cursor, newest first.
    ///
    /// The lists are `all`, `scheduled`, `live`, `closed`, `seller/ID` and `word/TERM`, and for closed auctions
    /// `bidder/ID` and `price/CURRENCY/ZEROS` (see [`price_lists`]). An embedded archive has the lists of searches
    /// ([`Search::list_name`]) instead of word and price lists. Caching can delay another node's writes by 250 ms. A
    /// row can show an auction as open for a minute after its close, but its body exists by then.
    ///
    /// `name/QUERY` lists sellers instead (see [`NAME_LIST_PREFIX`]), and has only a first page. Each search has a
    /// list too ([`Search::list_name`]), which covers only this node's replicas.
    ///
    /// # Errors
    /// Fails if the archive is unavailable.
    #[erased::boxed]
    pub async fn list(&self, list: &str, after: Option<Cursor>, limit: usize) -> Result<Vec<ListEntry>, ArchiveError> {
        if let Some(query) = list.strip_prefix(NAME_LIST_PREFIX) {
            return Ok(self.sellers.find(query, limit));
        }
        let is_search = list.starts_with(search::SEARCH_LIST_PREFIX);
        let source = if is_search { self.search_source()? } else { self };
        let store = &source.store;
        let read = move |after, limit| async move { store.list(list, after, limit).await };
        source.read_current(after, limit, read).await
    }

    /// Like [`Archive::list`], for several lists concurrently.
    ///
    /// # Errors
    /// Fails if the archive is unavailable.
    #[erased::boxed]
    pub async fn lists(
        &self,
        lists: &[String],
        after: Option<&Cursor>,
        limit: usize,
    ) -> Result<Vec<Vec<ListEntry>>, ArchiveError> {
        try_join_all(lists.iter().map(|list| self.list(list, after.cloned(), limit))).await
    }

    /// The stored JSON of each auction, or `None` if it must be read from its shard, as every open auction must.
    ///
    /// # Errors
    /// Fails if the archive is unavailable.
    #[erased::boxed]
    pub async fn bodies(&self, auctions: Vec<String>) -> Result<Vec<Option<String>>, ArchiveError> {
        if auctions.is_empty() || self.is_recovering() {
            return Ok(vec![None; auctions.len()]);
        }
        let epochs = self.epochs().await?;
        let keys = auctions.iter().map(|auction| epochs.current_key(auction)).collect();
        self.rows_read.add(auctions.len());
        self.track_read(self.store.bodies(keys).await)
    }

    /// Reads an auction's events after sequence number `after`, oldest first, as stored. They are complete only
    /// once the auction is closed.
    ///
    /// # Errors
    /// Fails if the archive is unavailable.
    #[erased::boxed]
    pub async fn events(&self, auction: &str, after: u64, limit: usize) -> Result<Vec<String>, ArchiveError> {
        let key = self.epochs().await?.current_key(auction);
        self.track_read(self.store.events(&key, after, limit).await)
    }

    /// Stores records. A caller that must not wait uses an [`Outbox`] instead.
    ///
    /// # Errors
    /// On failure, the caller must repeat all of them.
    #[erased::boxed]
    pub async fn put_records(&self, records: Vec<Record>) -> Result<(), ArchiveError> {
        self.track(self.store.put_records(records).await)
    }

    /// Reads up to `limit` records of a list after a cursor, newest first.
    ///
    /// # Errors
    /// Fails if the archive is unavailable.
    #[erased::boxed]
    pub async fn records(&self, list: &str, after: Option<Cursor>, limit: usize) -> Result<Vec<Record>, ArchiveError> {
        if !is_projected(list) {
            let records = self.track_read(self.store.records(list, after, limit).await)?;
            self.rows_read.add(records.len());
            return Ok(records);
        }
        let store = &self.store;
        let read = move |after, limit| async move { store.records(list, after, limit).await };
        self.read_current(after, limit, read).await
    }

    /// Reads a shard's checkpoint.
    ///
    /// # Errors
    /// Fails if the archive is unavailable.
    #[erased::boxed]
    pub async fn checkpoint(&self, shard: u32) -> Result<Checkpoint, ArchiveError> {
        let stored = self.track(self.store.checkpoint(shard).await)?;
        Ok(self.decode_checkpoint(stored))
    }

    /// Advances a shard's checkpoint, which also makes all earlier writes durable.
    ///
    /// # Errors
    /// Fails if the archive is unavailable.
    #[erased::boxed]
    pub async fn set_checkpoint(&self, shard: u32, checkpoint: Checkpoint) -> Result<(), ArchiveError> {
        let checkpoint = self.encode_checkpoint(checkpoint);
        self.track(self.store.set_checkpoint(shard, checkpoint).await)
    }
}

#[cfg(test)]
mod tests;
