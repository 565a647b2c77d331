//! The embedded archive backend: two redb files per node, and a search index (`indexer`).
//!
//! One file has the lists and everything else that is derived from the shards. The other has the chat logs, which have
//! no other copy. Every read is verified (`checked_file`), and a corrupt file is repaired automatically (`recovery`).
//!
//! The files share their disk with the WAL, which bids wait for. Auction writes are therefore fsynced at most once a
//! second, and whenever a shard's checkpoint is written. Whatever a crash loses is after the checkpoint and is archived
//! again. After a failed write (a full disk), redb has to reopen the file and loses unsynced writes. Writers are then
//! notified and restart from their checkpoints.

mod chat_logs;
mod checked_file;
mod checksums;
mod db_file;
mod indexer;
mod lists;
mod packing;
mod recovery;
mod rows;
mod segments;
mod status;
mod sweep;
mod threads;
mod upgrade;

use crate::epochs::{EPOCHS_LIST, EpochTable, is_projected};
use crate::{ArchiveError, AuctionSummary, AuctionWrite, Checkpoint, Cursor, ListEntry, Record, Store, failed};
use crate::{metrics::RowCounter, node_local::is_node_local, search::Search};
use chat_logs::ChatLogs;
use db_file::DbFile;
use parking_lot::{MappedRecursiveRwLockReadGuard, Mutex};
use recovery::{FileKind, RecoveryState};
use redb::{Database, Durability, ReadableDatabase, ReadableTable, TableDefinition, Value, WriteTransaction};
use std::{
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};
use tokio::sync::{oneshot, watch};

/// Minimum time between fsyncs of auction writes.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);
/// The most events in one row.
const EVENTS_PER_BLOCK: usize = 50;
/// File name within the archive's directory.
const LISTS_FILE: &str = "lists.redb";
/// Why a read of incomplete lists fails.
pub(crate) const REBUILDING: &str = "it is being rebuilt from the shards";
/// The chat logs get this fraction of the cache.
const CHAT_CACHE_DIVISOR: usize = 8;

/// Key of a list row: list name, bitwise-inverted time (so newest first) and id.
type Key = (&'static str, u64, &'static str);

/// Auction id to its summary as JSON.
const SUMMARIES: TableDefinition<'_, &str, &str> = TableDefinition::new("cards");
/// List rows, holding the search fields as JSON or a reference to them (`rows`).
const LISTS: TableDefinition<'_, Key, &str> = TableDefinition::new("lists");
/// Auction id to the JSON of a closed auction.
const BODIES: TableDefinition<'_, &str, &str> = TableDefinition::new("bodies");
/// (auction id, first sequence number) to a block of events as JSON Lines. Release 0.1.0 wrote blocks of one.
const EVENTS: TableDefinition<'_, (&str, u64), &str> = TableDefinition::new("events");
/// Records, as (version, JSON). Both files have this table.
const RECORDS: TableDefinition<'_, Key, (u64, &str)> = TableDefinition::new("notes");
/// Shard id to its checkpoint.
const CHECKPOINTS: TableDefinition<'_, u32, (u64, u64, u64)> = TableDefinition::new("offsets");
/// The keys of list rows whose last change may be missing from the index. Created when the index is enabled.
const UNINDEXED: TableDefinition<'_, Key, ()> = TableDefinition::new("unindexed");
/// Identifies the index's last acknowledged commit. Created when the index is enabled.
const GENERATION: TableDefinition<'_, (), u64> = TableDefinition::new("index_generation");

/// Auction writes that wait for the next group commit.
struct QueuedPut {
    writes: Vec<AuctionWrite>,
    fence: Option<u64>,
    reply: oneshot::Sender<Result<(), ArchiveError>>,
}

struct Inner {
    dir: PathBuf,
    lists: DbFile,
    chat_logs: ChatLogs,
    recovery: RecoveryState,
    synced: Mutex<Instant>,
    /// One entry for each waiting caller.
    puts: Mutex<Vec<QueuedPut>>,
    index: indexer::IndexState,
    rows_read: RowCounter,
}

#[derive(Clone)]
pub(crate) struct Embedded {
    inner: Arc<Inner>,
    threads: Arc<threads::Threads>,
    /// Set by [`Archive::fenced`](crate::Archive::fenced).
    fence: Option<u64>,
}

impl Embedded {
    pub(crate) fn open(dir: &Path, cache_bytes: usize) -> Result<Embedded, ArchiveError> {
        let chat_cache_bytes = cache_bytes / CHAT_CACHE_DIVISOR;
        let inner = Arc::new(Inner {
            dir: dir.to_owned(),
            lists: DbFile::new(dir.join(LISTS_FILE), cache_bytes - chat_cache_bytes),
            chat_logs: ChatLogs::new(dir, chat_cache_bytes),
            recovery: RecoveryState::default(),
            synced: Mutex::new(Instant::now()),
            puts: Mutex::default(),
            index: indexer::IndexState::default(),
            rows_read: RowCounter::default(),
        });
        if inner.lists.is_locked_elsewhere() || inner.chat_logs.file.is_locked_elsewhere() {
            return Err(failed("another process has it open"));
        }
        let awaits_upgrade = !inner.lists.was_created();
        inner.recovery.awaits_upgrade.store(awaits_upgrade, Ordering::Relaxed);
        inner.recover(FileKind::ChatLogs);
        inner.recover(FileKind::Lists);
        Ok(Embedded {
            inner,
            threads: Arc::new(threads::Threads::start().map_err(failed)?),
            fence: None,
        })
    }

    pub(crate) fn row_counter(&self) -> RowCounter {
        self.inner.rows_read.clone()
    }

    pub(crate) fn reopen_count(&self) -> Arc<watch::Sender<u64>> {
        self.inner.lists.close_count.clone()
    }

    /// Runs a read on a blocking thread.
    async fn read<T: Send + 'static>(
        &self,
        kind: FileKind,
        work: impl FnOnce(&Inner) -> Result<T, redb::Error> + Send + 'static,
    ) -> Result<T, ArchiveError> {
        let (inner, fence) = (self.inner.clone(), self.fence);
        self.threads
            .read(move || inner.with_recovery(kind, fence, work))
            .await?
    }

    /// Runs a write on the writer thread.
    async fn write<T: Send + 'static>(
        &self,
        kind: FileKind,
        work: impl FnOnce(&Inner) -> Result<T, redb::Error> + Send + 'static,
    ) -> Result<T, ArchiveError> {
        let (inner, fence) = (self.inner.clone(), self.fence);
        self.threads
            .write(move || inner.with_recovery(kind, fence, work))
            .await?
    }

    /// Reads the file of the lists.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Inner) -> Result<T, redb::Error> + Send + 'static,
    ) -> Result<T, ArchiveError> {
        self.read(FileKind::Lists, work).await
    }

    /// Like [`Embedded::run`], for a result that would be wrong while auctions are missing.
    async fn run_if_complete<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Inner) -> Result<T, redb::Error> + Send + 'static,
    ) -> Result<T, ArchiveError> {
        let checked = |inner: &Inner| {
            let is_complete = !inner.recovery.is_rebuilding.load(Ordering::Relaxed);
            is_complete.then(|| work(inner)).transpose()
        };
        let result = self.run(checked).await?;
        result.ok_or_else(|| failed(REBUILDING))
    }

    /// Writes the file of the lists.
    async fn run_write<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Inner) -> Result<T, redb::Error> + Send + 'static,
    ) -> Result<T, ArchiveError> {
        self.write(FileKind::Lists, work).await
    }
}

/// Reads up to `limit` rows of a list after a cursor, newest first.
fn scan_list<V: Value + 'static, T>(
    rows: &impl ReadableTable<Key, V>,
    list: &str,
    after: Option<&Cursor>,
    limit: usize,
    mut read: impl FnMut(u64, &str, V::SelfType<'_>) -> Result<T, redb::Error>,
) -> Result<Vec<T>, redb::Error> {
    let (at, id) = after.map_or((0, ""), |(at_ms, id)| (!at_ms, id.as_str()));
    let mut found = Vec::new();
    for row in rows.range((list, at, id)..)? {
        let (key, value) = row?;
        let (row_list, at, id) = key.value();
        if row_list != list || found.len() == limit {
            break;
        }
        // The cursor's own row was on the previous page.
        if after.is_none_or(|(at_ms, cursor_id)| (!at, id) != (*at_ms, cursor_id.as_str())) {
            found.push(read(!at, id, value.value())?);
        }
    }
    Ok(found)
}

impl Inner {
    fn db(&self) -> Result<MappedRecursiveRwLockReadGuard<'_, Database>, redb::Error> {
        self.lists.db()
    }

    fn check_fence(&self, fence: Option<u64>) -> Result<(), ArchiveError> {
        match fence {
            Some(count) if count != *self.lists.close_count.borrow() => Err(failed("its file was reopened")),
            _ => Ok(()),
        }
    }

    /// Runs `work` on a file, and recovers the file if that is due.
    fn with_recovery<T>(
        self: &Arc<Self>,
        kind: FileKind,
        fence: Option<u64>,
        work: impl FnOnce(&Inner) -> Result<T, redb::Error>,
    ) -> Result<T, ArchiveError> {
        let result = self.file(kind).run(|| match self.check_fence(fence) {
            Ok(()) => work(self).map(Ok),
            Err(error) => Ok(Err(error)),
        });
        self.recover(kind);
        result.map_err(failed)?
    }

    /// Commits the writes of all waiting callers in one transaction.
    fn commit_puts(self: &Arc<Self>) {
        let fence = Some(*self.lists.close_count.borrow());
        let mut puts = Vec::new();
        for put in std::mem::take(&mut *self.puts.lock()) {
            match self.check_fence(put.fence) {
                Err(error) => drop(put.reply.send(Err(error))),
                // A cancelled archiver's successor may already have read the summaries.
                Ok(()) if put.reply.is_closed() => {}
                Ok(()) => puts.push(put),
            }
        }
        if puts.is_empty() {
            return;
        }
        let result = self.with_recovery(FileKind::Lists, fence, |inner| inner.put(&puts));
        for put in puts {
            let _ = put.reply.send(result.clone());
        }
    }

    fn put(&self, puts: &[QueuedPut]) -> Result<(), redb::Error> {
        self.enable_index()?;
        let mut synced = self.synced.lock();
        let due = synced.elapsed() >= SYNC_INTERVAL;
        let durability = if due { Durability::Immediate } else { Durability::None };
        self.lists.write(durability, |txn| {
            puts.iter().try_for_each(|put| rows::put(txn, &put.writes))
        })?;
        if due {
            *synced = Instant::now();
        }
        self.notify_indexer()
    }

    /// Commits a write and fsyncs it.
    fn write_durably(
        &self,
        work: impl FnOnce(&WriteTransaction) -> Result<(), redb::Error>,
    ) -> Result<(), redb::Error> {
        let mut synced = self.synced.lock();
        self.lists.write(Durability::Immediate, work)?;
        *synced = Instant::now();
        Ok(())
    }

    fn bodies(&self, auctions: &[String]) -> Result<Vec<Option<String>>, redb::Error> {
        let bodies = self.db()?.begin_read()?.open_table(BODIES)?;
        let body = |auction: &String| Ok(bodies.get(auction.as_str())?.map(|body| body.value().to_owned()));
        auctions.iter().map(body).collect()
    }

    fn records(&self, list: &str, after: Option<&Cursor>, limit: usize) -> Result<Vec<Record>, redb::Error> {
        let txn = self.db()?.begin_read()?;
        let records = txn.open_table(RECORDS)?;
        scan_list(&records, list, after, limit, |at_ms, id, (order, body): (u64, &str)| {
            let mut body = body.to_owned();
            if body.is_empty()
                && list.starts_with(rows::USER_ORDERS_PREFIX)
                && let Some(shared) = records.get(("orders", !at_ms, id))?
            {
                body.push_str(shared.value().1);
            }
            Ok(Record {
                list: list.to_owned(),
                at_ms,
                id: id.to_owned(),
                order,
                body: rows::record_body(&txn, id, body)?,
            })
        })
    }

    fn events(&self, auction: &str, after: u64, limit: usize) -> Result<Vec<String>, redb::Error> {
        let events = self.db()?.begin_read()?.open_table(EVENTS)?;
        let (mut found, mut last) = (Vec::new(), after);
        // A block may start before the requested range, and a rewritten block may overlap the next.
        let from = after.saturating_sub(EVENTS_PER_BLOCK as u64);
        for row in events.range((auction, from)..=(auction, u64::MAX))? {
            let (key, block) = row?;
            for (seq, body) in (key.value().1..).zip(block.value().lines()) {
                if found.len() == limit {
                    return Ok(found);
                }
                if seq > last {
                    found.push(body.to_owned());
                    last = seq;
                }
            }
        }
        Ok(found)
    }
}

fn put_records(txn: &WriteTransaction, records: &[Record]) -> Result<(), redb::Error> {
    let mut table = txn.open_table(RECORDS)?;
    for record in records {
        if record.list == EPOCHS_LIST {
            // An aborted archiver's write may still be running, and must not lower an epoch.
            chat_logs::merge(&mut table, record)?;
        } else {
            let key = (record.list.as_str(), !record.at_ms, record.id.as_str());
            table.insert(key, (record.order, record.body.as_str()))?;
        }
    }
    Ok(())
}

#[erased::boxed]
impl Store for Embedded {
    async fn summary(&self, auction: &str) -> Result<Option<AuctionSummary>, ArchiveError> {
        let auction = auction.to_owned();
        let read = move |inner: &Inner| rows::summary_json(&inner.db()?.begin_read()?, &auction);
        let text = self.run(read).await?;
        text.map(|text| serde_json::from_str(&text).map_err(crate::rejected))
            .transpose()
    }

    async fn delete_obsolete(&self, epochs: Arc<EpochTable>) -> Result<(), ArchiveError> {
        sweep::delete_obsolete(self, &epochs).await
    }

    async fn put(&self, writes: Vec<AuctionWrite>) -> Result<(), ArchiveError> {
        let (reply, result) = oneshot::channel();
        let fence = self.fence;
        self.inner.puts.lock().push(QueuedPut { writes, fence, reply });
        let inner = self.inner.clone();
        self.threads.write(move || inner.commit_puts()).await?;
        result.await.map_err(failed)?
    }

    async fn enable_index(&self) -> Result<(), ArchiveError> {
        self.run_write(Inner::enable_index).await
    }

    async fn update_index(&self) -> Result<(), ArchiveError> {
        self.index_backlog().await
    }

    async fn maintain_index(&self) {
        tokio::join!(self.run_indexer(), self.run_scrubber(), self.retry_recovery());
    }

    async fn list(&self, list: &str, after: Option<Cursor>, limit: usize) -> Result<Vec<ListEntry>, ArchiveError> {
        if let Some(search) = Search::from_list_name(list).map_err(crate::rejected)? {
            return self
                .run_if_complete(move |inner| inner.search(&search, after.as_ref(), limit))
                .await;
        }
        let list = list.to_owned();
        self.run_if_complete(move |inner| inner.list(&list, after.as_ref(), limit))
            .await
    }

    async fn bodies(&self, auctions: Vec<String>) -> Result<Vec<Option<String>>, ArchiveError> {
        self.run(move |inner| inner.bodies(&auctions)).await
    }

    async fn events(&self, auction: &str, after: u64, limit: usize) -> Result<Vec<String>, ArchiveError> {
        let auction = auction.to_owned();
        self.run(move |inner| inner.events(&auction, after, limit)).await
    }

    async fn put_records(&self, records: Vec<Record>) -> Result<(), ArchiveError> {
        let (chat, derived): (Vec<_>, Vec<_>) = records.into_iter().partition(|record| is_node_local(&record.list));
        if !chat.is_empty() {
            let write = move |inner: &Inner| inner.chat_logs.put(&chat);
            self.write(FileKind::ChatLogs, write).await?;
        }
        if !derived.is_empty() {
            let write = move |inner: &Inner| inner.write_durably(|txn| put_records(txn, &derived));
            self.run_write(write).await?;
        }
        Ok(())
    }

    async fn records(&self, list: &str, after: Option<Cursor>, limit: usize) -> Result<Vec<Record>, ArchiveError> {
        let list = list.to_owned();
        if is_node_local(&list) {
            let read = move |inner: &Inner| inner.chat_logs.records(&list, after.as_ref(), limit);
            return match self.read(FileKind::ChatLogs, read.clone()).await {
                // A small file has been repaired by now. The edge would leave this node's messages out of its list.
                Err(_) if !self.inner.chat_logs.file.must_reopen() => self.read(FileKind::ChatLogs, read).await,
                result => result,
            };
        }
        let has_orders = is_projected(&list);
        let read = move |inner: &Inner| inner.records(&list, after.as_ref(), limit);
        if has_orders {
            self.run_if_complete(read).await
        } else {
            self.run(read).await
        }
    }

    async fn local_records(&self, after: Option<Record>, limit: usize) -> Result<Vec<Record>, ArchiveError> {
        let read = move |inner: &Inner| inner.chat_logs.all_records(after.as_ref(), limit);
        self.read(FileKind::ChatLogs, read).await
    }

    async fn checkpoint(&self, shard: u32) -> Result<Checkpoint, ArchiveError> {
        self.run(move |inner| {
            let checkpoints = inner.db()?.begin_read()?.open_table(CHECKPOINTS)?;
            let found = checkpoints.get(shard)?.map(|row| row.value());
            Ok(Checkpoint::from_row(found.unwrap_or_default()))
        })
        .await
    }

    async fn set_checkpoint(&self, shard: u32, checkpoint: Checkpoint) -> Result<(), ArchiveError> {
        self.run_write(move |inner| {
            inner.write_durably(|txn| {
                txn.open_table(CHECKPOINTS)?.insert(shard, checkpoint.to_row())?;
                Ok(())
            })
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn embedded(dir: &Path) -> (Embedded, Arc<watch::Sender<u64>>) {
        let archive = Embedded::open(dir, crate::EMBEDDED_CACHE_BYTES).unwrap();
        let reopen_count = archive.reopen_count();
        (archive, reopen_count)
    }

    #[tokio::test]
    async fn reopens_the_file_after_a_failed_write() {
        let dir = tempfile::tempdir().unwrap();
        let (archive, reopen_count) = embedded(dir.path());
        let fails = archive.run(|_| Err::<(), _>(redb::Error::PreviousIo));
        assert!(fails.await.is_err());
        assert_eq!(*reopen_count.borrow(), 1, "writers are notified");
        assert_eq!(archive.list("live", None, 9).await.unwrap().len(), 0);
    }

    fn put_body(inner: &Inner, body: &str) -> Result<(), redb::Error> {
        inner.write_durably(|txn| {
            txn.open_table(BODIES)?.insert("jar", body)?;
            Ok(())
        })
    }

    #[tokio::test]
    async fn an_intact_file_is_usable_after_a_panic_in_a_write() {
        let dir = tempfile::tempdir().unwrap();
        let (archive, reopen_count) = embedded(dir.path());
        put_body(&archive.inner, "before").unwrap();
        let panics = archive.run_write(|inner| inner.write_durably(|_| panic!("injected")));
        assert!(panics.await.is_err());
        assert_eq!(*reopen_count.borrow(), 1, "writers are notified");
        let bodies = archive.bodies(vec!["jar".into()]).await.unwrap();
        assert_eq!(bodies[0].as_deref(), Some("before"));
        archive.run_write(|inner| put_body(inner, "after")).await.unwrap();
    }

    #[tokio::test]
    async fn single_events_of_release_0_1_0_are_read_together_with_blocks() {
        let dir = tempfile::tempdir().unwrap();
        let (archive, _) = embedded(dir.path());
        let written = archive.inner.write_durably(|txn| {
            let mut events = txn.open_table(EVENTS)?;
            for (seq, body) in [(1_u64, "1"), (2, "2"), (3, "3\n4\n5"), (4, "4")] {
                events.insert(("jar", seq), body)?;
            }
            Ok(())
        });
        written.unwrap();
        assert_eq!(archive.events("jar", 0, 9).await.unwrap(), ["1", "2", "3", "4", "5"]);
        assert_eq!(archive.events("jar", 3, 1).await.unwrap(), ["4"]);
    }

    #[test]
    fn opens_without_repair_after_a_crash() {
        let dir = tempfile::tempdir().unwrap();
        let (archive, _) = embedded(dir.path());
        for durability in [Durability::Immediate, Durability::None] {
            let written = archive.inner.lists.write(durability, |txn| {
                txn.open_table(CHECKPOINTS)?.insert(1_u32, (1_u64, 1_u64, 1_u64))?;
                Ok(())
            });
            written.unwrap();
        }
        let left = tempfile::tempdir().unwrap();
        for name in [LISTS_FILE, "lists.sums"] {
            std::fs::copy(dir.path().join(name), left.path().join(name)).unwrap();
        }
        DbFile::new(left.path().join(LISTS_FILE), 1 << 20)
            .open(|_| Ok(()))
            .unwrap();
    }
}
