//! The embedded archive backend: one redb file per node, and a search index that is derived from it (`indexer`).
//!
//! The file shares its disk with the WAL, which bids wait for. Auction writes are therefore fsynced at most once a
//! second, and whenever a shard's checkpoint is written. Whatever a crash loses is after the checkpoint and is archived
//! again. After a failed write (a full disk), redb has to reopen the file and loses unsynced writes. Writers are then
//! notified and restart from their checkpoints.
//!
//! If the file is corrupt or needs a full repair scan, the node starts without it, and the next operation tries to open
//! it.
//!
//! redb verifies no checksum on a read, and may panic on a corrupt page. After a panic, the file is reopened with a
//! check of every page, and stays closed for as long as that fails.

mod checksums;
mod indexer;
mod lists;
mod packing;
mod rows;
mod segments;
mod sweep;
mod threads;

use crate::epochs::{EPOCHS_LIST, EpochTable};
use crate::{ArchiveError, AuctionSummary, AuctionWrite, Checkpoint, Cursor, ListEntry, Record, Store, failed};
use crate::{metrics::RowCounter, search::Search};
use parking_lot::{MappedRwLockReadGuard, Mutex, RwLock, RwLockReadGuard};
use redb::{Database, Durability, ReadableDatabase, ReadableTable, TableDefinition, Value, WriteTransaction};
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::sync::{oneshot, watch};

/// Minimum time between fsyncs of auction writes.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum time between attempts to reopen the file.
const REOPEN_DELAY: Duration = Duration::from_secs(1);
/// How long an operation waits while the file is being reopened. It is short because blocking threads are limited.
const LOCK_TIMEOUT: Duration = Duration::from_millis(100);
/// The most events in one row.
const EVENTS_PER_BLOCK: usize = 50;
/// File name within the archive's directory.
const FILE: &str = "archive.redb";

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
/// Records, as (version, JSON).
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
    reply: oneshot::Sender<Result<(), ArchiveError>>,
}

/// Whether opening the file reads all of it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FullScan {
    /// Opening fails if the file needs a repair.
    Never,
    ForRepair,
    /// Verifies every page's checksum.
    Always,
}

struct Inner {
    dir: PathBuf,
    cache_bytes: usize,
    /// The database, or the reason why it is not open.
    db: RwLock<Result<Database, String>>,
    /// Earliest time of the next reopen attempt.
    reopen_at: Mutex<Instant>,
    reopen_count: Arc<watch::Sender<u64>>,
    /// Set by a sign of corruption, until the file has been verified.
    is_suspect: AtomicBool,
    synced: Mutex<Instant>,
    /// One entry for each waiting caller.
    puts: Mutex<Vec<QueuedPut>>,
    index: indexer::IndexState,
    rows_read: RowCounter,
}

pub(crate) struct Embedded(Arc<Inner>, threads::Threads);

impl Embedded {
    pub(crate) fn open(
        dir: &Path,
        cache_bytes: usize,
        reopen_count: Arc<watch::Sender<u64>>,
    ) -> Result<Embedded, ArchiveError> {
        let db = match open(dir, cache_bytes, FullScan::Never) {
            Ok(db) => Ok(db),
            // Another process uses this directory, so starting would be a mistake.
            Err(error @ redb::Error::DatabaseAlreadyOpen) => return Err(failed(error)),
            Err(error) => {
                tracing::warn!(%error, "cannot open the archive; starting without it");
                Err(error.to_string())
            }
        };
        let inner = Inner {
            dir: dir.to_owned(),
            cache_bytes,
            db: RwLock::new(db),
            reopen_at: Mutex::new(Instant::now()),
            reopen_count,
            is_suspect: AtomicBool::new(false),
            synced: Mutex::new(Instant::now()),
            puts: Mutex::default(),
            index: indexer::IndexState::default(),
            rows_read: RowCounter::default(),
        };
        Ok(Embedded(Arc::new(inner), threads::Threads::start().map_err(failed)?))
    }

    pub(crate) fn row_counter(&self) -> RowCounter {
        self.0.rows_read.clone()
    }

    /// Runs a read on a blocking thread.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Inner) -> Result<T, redb::Error> + Send + 'static,
    ) -> Result<T, ArchiveError> {
        let inner = self.0.clone();
        self.1.read(move || inner.with_recovery(work)).await?
    }

    /// Runs a write on the writer thread.
    async fn run_write<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Inner) -> Result<T, redb::Error> + Send + 'static,
    ) -> Result<T, ArchiveError> {
        let inner = self.0.clone();
        self.1.write(move || inner.with_recovery(work)).await?
    }
}

fn open(dir: &Path, cache_bytes: usize, scan: FullScan) -> Result<Database, redb::Error> {
    // redb may panic on a corrupt file.
    let opened = catch_unwind(|| open_tables(dir, cache_bytes, scan));
    opened.unwrap_or_else(|_| Err(redb::Error::Corrupted("its tables cannot be read".into())))
}

fn open_tables(dir: &Path, cache_bytes: usize, scan: FullScan) -> Result<Database, redb::Error> {
    std::fs::create_dir_all(dir)?;
    let mut builder = Database::builder();
    builder.set_check_integrity_on_open(scan == FullScan::Always);
    if scan == FullScan::Never {
        builder.set_repair_callback(|repair| repair.abort());
    }
    let db = builder.set_cache_size(cache_bytes).create(dir.join(FILE))?;
    // Readers need all tables to exist. Create them in one transaction and only once, so that opening works on a full
    // disk.
    if db.begin_read()?.open_table(CHECKPOINTS).is_err() {
        let txn = begin(&db, Durability::Immediate)?;
        txn.open_table(SUMMARIES)?;
        txn.open_table(LISTS)?;
        txn.open_table(BODIES)?;
        txn.open_table(EVENTS)?;
        txn.open_table(RECORDS)?;
        txn.open_table(CHECKPOINTS)?;
        txn.commit()?;
    }
    Ok(db)
}

fn begin(db: &Database, durability: Durability) -> Result<WriteTransaction, redb::Error> {
    let mut txn = db.begin_write()?;
    txn.set_durability(durability)?;
    // Persist the allocator state with each sync, which avoids a full scan after a crash.
    txn.set_quick_repair(true);
    Ok(txn)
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
    fn db(&self) -> Result<MappedRwLockReadGuard<'_, Database>, redb::Error> {
        let closed = |error: &str| redb::Error::Io(std::io::Error::other(error));
        let db = self.db.try_read_for(LOCK_TIMEOUT);
        let db = db.ok_or_else(|| closed("the file is being opened"))?;
        RwLockReadGuard::try_map(db, |db| db.as_ref().ok())
            .map_err(|db| closed(db.as_ref().err().map_or("", String::as_str)))
    }

    /// Runs `work`, and reopens the file after a failure that can leave its handle unusable.
    fn with_recovery<T>(&self, work: impl FnOnce(&Inner) -> Result<T, redb::Error>) -> Result<T, ArchiveError> {
        let result = catch_unwind(AssertUnwindSafe(|| work(self)))
            .unwrap_or_else(|_| Err(redb::Error::Corrupted("an operation on the file panicked".into())));
        match &result {
            Err(redb::Error::Io(_) | redb::Error::PreviousIo) => self.reopen(),
            Err(redb::Error::Corrupted(_) | redb::Error::LockPoisoned(_)) => {
                self.is_suspect.store(true, Ordering::Relaxed);
                self.reopen();
            }
            _ => {}
        }
        result.map_err(failed)
    }

    fn reopen(&self) {
        // Another thread is already reopening it.
        let Some(mut reopen_at) = self.reopen_at.try_lock() else {
            return;
        };
        let began = Instant::now();
        if began < *reopen_at {
            return;
        }
        let mut db = self.db.write();
        // Close the old handle first, since it holds the file lock. Closing commits, so it can panic too.
        let previous = std::mem::replace(&mut *db, Err(String::new()));
        let previous_error = catch_unwind(AssertUnwindSafe(move || previous.err())).unwrap_or_default();
        let is_suspect = self.is_suspect.load(Ordering::Relaxed);
        let scan = if is_suspect {
            FullScan::Always
        } else {
            FullScan::ForRepair
        };
        *db = open(&self.dir, self.cache_bytes, scan).map_err(|error| error.to_string());
        match &*db {
            Ok(_) => {
                self.is_suspect.store(false, Ordering::Relaxed);
                self.reopen_count.send_modify(|count| *count += 1);
            }
            Err(error) if previous_error.as_ref() == Some(error) => {}
            Err(error) => tracing::warn!(%error, "cannot reopen the archive; will retry"),
        }
        let delay = if is_suspect || db.is_err() {
            // The attempt may have scanned the whole file on the WAL's disk, so back off in proportion.
            REOPEN_DELAY.max(began.elapsed() * 10)
        } else {
            REOPEN_DELAY
        };
        *reopen_at = Instant::now() + delay;
    }

    fn write(
        &self,
        durability: Durability,
        work: impl FnOnce(&WriteTransaction) -> Result<(), redb::Error>,
    ) -> Result<(), redb::Error> {
        let db = self.db()?;
        let txn = begin(&db, durability)?;
        work(&txn)?;
        Ok(txn.commit()?)
    }

    /// Commits the writes of all waiting callers in one transaction.
    fn commit_puts(&self) {
        let mut puts = std::mem::take(&mut *self.puts.lock());
        // A cancelled archiver's successor may already have read the summaries.
        puts.retain(|put| !put.reply.is_closed());
        if puts.is_empty() {
            return;
        }
        let result = self.with_recovery(|inner| inner.put(&puts));
        for put in puts {
            let _ = put.reply.send(result.clone());
        }
    }

    fn put(&self, puts: &[QueuedPut]) -> Result<(), redb::Error> {
        self.enable_index()?;
        let mut synced = self.synced.lock();
        let due = synced.elapsed() >= SYNC_INTERVAL;
        let durability = if due { Durability::Immediate } else { Durability::None };
        self.write(durability, |txn| {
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
        self.write(Durability::Immediate, work)?;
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

    fn local_records(&self, after: Option<&Record>, limit: usize) -> Result<Vec<Record>, redb::Error> {
        let records = self.db()?.begin_read()?.open_table(RECORDS)?;
        let start = after.map_or(("", 0, ""), |last| (last.list.as_str(), !last.at_ms, last.id.as_str()));
        let mut found = Vec::new();
        for row in records.range(start..)? {
            if found.len() == limit {
                break;
            }
            let (key, value) = row?;
            let (list, at, id) = key.value();
            if (list, at, id) != start && crate::node_local::is_node_local(list) {
                let (order, body) = value.value();
                found.push(Record {
                    list: list.to_owned(),
                    at_ms: !at,
                    id: id.to_owned(),
                    order,
                    body: body.to_owned(),
                });
            }
        }
        Ok(found)
    }

    fn merge_records(&self, records: &[Record]) -> Result<(), redb::Error> {
        self.write_durably(|txn| {
            let mut table = txn.open_table(RECORDS)?;
            for record in records {
                let place = (record.list.as_str(), !record.at_ms, record.id.as_str());
                let stored_order = table.get(place)?.map(|stored| stored.value().0);
                if stored_order < Some(record.order) {
                    table.insert(place, (record.order, record.body.as_str()))?;
                }
            }
            Ok(())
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

fn put_records<'a>(txn: &WriteTransaction, records: impl Iterator<Item = &'a Record>) -> Result<(), redb::Error> {
    let mut table = txn.open_table(RECORDS)?;
    for record in records {
        let place = (record.list.as_str(), !record.at_ms, record.id.as_str());
        // An aborted archiver's write may still be running, and must not lower an epoch. Nor may a retried chat
        // message replace its deleted or wiped version.
        let is_versioned = record.list == EPOCHS_LIST || crate::node_local::is_node_local(&record.list);
        if is_versioned && table.get(place)?.is_some_and(|stored| stored.value().0 > record.order) {
            continue;
        }
        table.insert(place, (record.order, record.body.as_str()))?;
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
        self.0.puts.lock().push(QueuedPut { writes, reply });
        let inner = self.0.clone();
        self.1.write(move || inner.commit_puts()).await?;
        result.await.map_err(failed)?
    }

    async fn enable_index(&self) -> Result<(), ArchiveError> {
        self.run_write(Inner::enable_index).await
    }

    async fn update_index(&self) -> Result<(), ArchiveError> {
        self.index_backlog().await
    }

    async fn maintain_index(&self) {
        self.run_indexer().await;
    }

    async fn list(&self, list: &str, after: Option<Cursor>, limit: usize) -> Result<Vec<ListEntry>, ArchiveError> {
        if let Some(search) = Search::from_list_name(list).map_err(crate::rejected)? {
            return self
                .run(move |inner| inner.search(&search, after.as_ref(), limit))
                .await;
        }
        let list = list.to_owned();
        self.run(move |inner| inner.list(&list, after.as_ref(), limit)).await
    }

    async fn bodies(&self, auctions: Vec<String>) -> Result<Vec<Option<String>>, ArchiveError> {
        self.run(move |inner| inner.bodies(&auctions)).await
    }

    async fn events(&self, auction: &str, after: u64, limit: usize) -> Result<Vec<String>, ArchiveError> {
        let auction = auction.to_owned();
        self.run(move |inner| inner.events(&auction, after, limit)).await
    }

    async fn put_records(&self, records: Vec<Record>) -> Result<(), ArchiveError> {
        self.run_write(move |inner| inner.write_durably(|txn| put_records(txn, records.iter())))
            .await
    }

    async fn records(&self, list: &str, after: Option<Cursor>, limit: usize) -> Result<Vec<Record>, ArchiveError> {
        let list = list.to_owned();
        self.run(move |inner| inner.records(&list, after.as_ref(), limit)).await
    }

    async fn local_records(&self, after: Option<Record>, limit: usize) -> Result<Vec<Record>, ArchiveError> {
        self.run(move |inner| inner.local_records(after.as_ref(), limit)).await
    }

    async fn merge_records(&self, records: Vec<Record>) -> Result<(), ArchiveError> {
        self.run_write(move |inner| inner.merge_records(&records)).await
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
        let reopen_count = Arc::new(watch::Sender::new(0));
        (
            Embedded::open(dir, crate::EMBEDDED_CACHE_BYTES, reopen_count.clone()).unwrap(),
            reopen_count,
        )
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
        put_body(&archive.0, "before").unwrap();
        let panics = archive.run_write(|inner| inner.write_durably(|_| panic!("injected")));
        assert!(panics.await.is_err());
        assert_eq!(*reopen_count.borrow(), 1, "writers are notified");
        let bodies = archive.bodies(vec!["jar".into()]).await.unwrap();
        assert_eq!(bodies[0].as_deref(), Some("before"));
        archive.run_write(|inner| put_body(inner, "after")).await.unwrap();
    }

    #[tokio::test]
    async fn a_flipped_bit_that_panics_a_read_takes_the_file_out_of_service() {
        const BODY: &str = "a celadon jar";
        let dir = tempfile::tempdir().unwrap();
        let (archive, _) = embedded(dir.path());
        put_body(&archive.0, BODY).unwrap();
        drop(archive);
        let file = dir.path().join(FILE);
        let mut bytes = std::fs::read(&file).unwrap();
        let offset = bytes.windows(BODY.len()).position(|window| window == BODY.as_bytes());
        // redb panics on text that is not UTF-8.
        bytes[offset.unwrap()] ^= 0x80;
        std::fs::write(&file, bytes).unwrap();

        let (archive, _) = embedded(dir.path());
        assert!(archive.bodies(vec!["jar".into()]).await.is_err());
        assert!(archive.list("live", None, 9).await.is_err());
    }

    #[tokio::test]
    async fn single_events_of_release_0_1_0_are_read_together_with_blocks() {
        let dir = tempfile::tempdir().unwrap();
        let (archive, _) = embedded(dir.path());
        let written = archive.0.write_durably(|txn| {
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

    #[tokio::test]
    async fn a_corrupt_file_does_not_prevent_startup() {
        // Number of leading bytes left intact.
        for left in [0, 4_096] {
            let dir = tempfile::tempdir().unwrap();
            drop(embedded(dir.path()));
            let file = dir.path().join(FILE);
            let mut bytes = std::fs::read(&file).unwrap();
            bytes[left..].fill(0x55);
            std::fs::write(&file, bytes).unwrap();
            let (archive, _) = embedded(dir.path());
            assert!(archive.list("live", None, 9).await.is_err(), "{left}");
            // Once the file is deleted, a new one is created.
            std::fs::remove_file(&file).unwrap();
            *archive.0.reopen_at.lock() = Instant::now();
            assert!(archive.list("live", None, 9).await.is_err(), "{left}");
            assert_eq!(archive.list("live", None, 9).await.unwrap().len(), 0, "{left}");
        }
    }

    #[test]
    fn opens_without_repair_after_a_crash() {
        let dir = tempfile::tempdir().unwrap();
        let (archive, _) = embedded(dir.path());
        for durability in [Durability::Immediate, Durability::None] {
            let written = archive.0.write(durability, |txn| {
                txn.open_table(CHECKPOINTS)?.insert(1_u32, (1_u64, 1_u64, 1_u64))?;
                Ok(())
            });
            written.unwrap();
        }
        let left = tempfile::tempdir().unwrap();
        std::fs::copy(dir.path().join(FILE), left.path().join(FILE)).unwrap();
        open(left.path(), crate::EMBEDDED_CACHE_BYTES, FullScan::Never).unwrap();
    }
}
