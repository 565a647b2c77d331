//! Keeps the search index in step with the list rows (docs/design/storage.md).
//!
//! The transaction that changes a row also queues its key in `UNINDEXED`. The indexer commits a batch to tantivy, publishes
//! it to readers, and only then acknowledges it, by dequeuing the keys and storing a new random generation. A crash in
//! between repeats the batch. An index that does not name the archive's generation belongs to other data, and is rebuilt.

use super::checksums::is_shortage;
use super::rows::{self, INDEXED_LISTS};
use super::segments::{Progress, RowChange, RowKey, Segments};
use super::{EVENTS, Embedded, GENERATION, Inner, LISTS, UNINDEXED};
use crate::{ArchiveError, failed, search::WORD_LIST_PREFIX};
use erased::spawn_blocking;
use metric_table::DamageKind;
use parking_lot::Mutex;
use redb::{ReadableDatabase, ReadableTable, ReadableTableMetadata};
use std::{
    panic::catch_unwind,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout, timeout_at},
};

/// The index's directory within the archive's.
const DIRECTORY: &str = "search";
/// The most rows in one commit, which bounds memory.
const BATCH_ROWS: usize = 4_000;
/// Every search reads the queue, so it is indexed at this length, or else after `COMMIT_DELAY`.
const QUEUE_ROWS: u64 = 128;
const COMMIT_DELAY: Duration = Duration::from_secs(30);
/// The pause after an update, because its fsyncs share the WAL's disk.
const COMMIT_PAUSE: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// Searches read the index through a memory map, unverified. It is therefore verified again and again, for about a
/// hundredth of the time.
const SCRUB_PAUSE_FACTOR: u32 = 100;
const SCRUB_INTERVAL_MIN: Duration = Duration::from_secs(60);
const SCRUB_INTERVAL_MAX: Duration = Duration::from_secs(3_600);

#[derive(Default)]
pub(super) struct IndexState {
    /// The last commit. Without one, the indexer opens and verifies the files.
    published: Mutex<Option<Segments>>,
    /// Held during an update. True if a scrub is due, or if the last update did not finish, so that the files may
    /// differ from `published`.
    must_verify: tokio::sync::Mutex<bool>,
    /// How long the last verification took.
    verify_time: Mutex<Duration>,
    /// From the discovery of a corrupt index until its replacement is complete.
    is_damaged: AtomicBool,
    changed: Notify,
    urgent: Notify,
}

impl IndexState {
    /// The index, if it is complete and belongs to this generation.
    pub(super) fn usable(&self, generation: u64) -> Option<Segments> {
        let segments = self.of_generation(generation);
        if segments.is_none() {
            self.wake();
        }
        segments.filter(|segments| segments.progress.rebuild_from.is_none())
    }

    fn of_generation(&self, generation: u64) -> Option<Segments> {
        let published = self.published.lock().clone();
        published.filter(|segments| segments.progress.generations.contains(&generation))
    }

    /// Stops using the index until its files have been verified.
    pub(super) fn withdraw(&self) {
        *self.published.lock() = None;
        self.wake();
    }

    pub(super) fn warning(&self) -> Option<String> {
        let text = "the archive's search index is being rebuilt: searches are slower until it is complete";
        self.is_damaged.load(Ordering::Relaxed).then(|| text.into())
    }

    fn scrub_interval(&self) -> Duration {
        (*self.verify_time.lock() * SCRUB_PAUSE_FACTOR).clamp(SCRUB_INTERVAL_MIN, SCRUB_INTERVAL_MAX)
    }

    fn wake(&self) {
        self.changed.notify_one();
        self.urgent.notify_one();
    }
}

/// The content of one commit.
struct Batch {
    changes: Vec<RowChange>,
    progress: Progress,
}

impl Inner {
    pub(super) fn generation(&self) -> Result<Option<u64>, redb::Error> {
        rows::generation(&self.db()?.begin_read()?)
    }

    pub(super) fn enable_index(&self) -> Result<(), redb::Error> {
        if self.generation()?.is_none() {
            self.write_durably(|txn| {
                txn.open_table(UNINDEXED)?;
                txn.open_table(GENERATION)?.insert((), rand::random::<u64>())?;
                Ok(())
            })?;
            self.index.wake();
        }
        Ok(())
    }

    /// Opens and verifies the index, or replaces it with an empty one.
    fn open_index(&self, generation: u64) -> tantivy::Result<Segments> {
        let dir = self.dir.join(DIRECTORY);
        let began = std::time::Instant::now();
        let opened = catch_unwind(|| Segments::open(&dir));
        *self.index.verify_time.lock() = began.elapsed();
        let damage = match opened {
            Ok(Ok(Some(segments))) if segments.progress.generations.contains(&generation) => return Ok(segments),
            Ok(Ok(_)) => None,
            Ok(Err(error)) if is_shortage(&error) => return Err(error),
            Ok(Err(error)) => Some(error.to_string()),
            Err(_) => Some("reading its files panicked".to_owned()),
        };
        if damage.is_some() {
            self.index.is_damaged.store(true, Ordering::Relaxed);
            DamageKind::Archive.count_found();
        }
        if dir.exists() {
            let reason =
                damage.unwrap_or_else(|| "it is unfinished, or belongs to another state of the archive".into());
            tracing::warn!(%reason, "rebuilding the search index; searches are slower until it is complete");
        }
        *self.index.published.lock() = None;
        Segments::create(&dir, generation)
    }

    /// Schedules an update if rows are queued. The index must be enabled.
    pub(super) fn notify_indexer(&self) -> Result<(), redb::Error> {
        let queued = self.db()?.begin_read()?.open_table(UNINDEXED)?.len()?;
        if queued >= QUEUE_ROWS {
            self.index.wake();
        } else if queued > 0 {
            self.index.changed.notify_one();
        }
        Ok(())
    }

    fn rebuild_batch(&self, generation: u64, from: &RowKey) -> Result<Batch, redb::Error> {
        let lists = self.db()?.begin_read()?.open_table(LISTS)?;
        let mut changes = Vec::new();
        let mut rebuild_from = None;
        'lists: for list in INDEXED_LISTS {
            for row in lists.range(from.stored().max((list, 0, ""))..)? {
                let (key, value) = row?;
                let key = RowKey::from_stored(key.value());
                if key.list != list {
                    break;
                }
                if changes.len() == BATCH_ROWS {
                    rebuild_from = Some(key);
                    break 'lists;
                }
                let search_fields = Some(rows::resolve(&lists, key.stored(), value.value())?);
                changes.push(RowChange { key, search_fields });
            }
        }
        let progress = Progress {
            generations: [generation; 2],
            rebuild_from,
        };
        Ok(Batch { changes, progress })
    }

    fn queued_batch(&self, generation: u64) -> Result<Batch, redb::Error> {
        let txn = self.db()?.begin_read()?;
        let lists = txn.open_table(LISTS)?;
        let queue = txn.open_table(UNINDEXED)?;
        let mut changes = Vec::new();
        for row in queue.range(("", 0_u64, "")..)?.take(BATCH_ROWS) {
            let key = RowKey::from_stored(row?.0.value());
            let search_fields = rows::search_fields(&lists, key.stored())?;
            changes.push(RowChange { key, search_fields });
        }
        let progress = Progress {
            generations: [generation, rand::random()],
            rebuild_from: None,
        };
        Ok(Batch { changes, progress })
    }

    /// Dequeues the rows that have not changed again since the batch was read.
    fn acknowledge(&self, batch: &Batch) -> Result<(), redb::Error> {
        let [before, after] = batch.progress.generations;
        self.write_durably(|txn| {
            let mut generation = txn.open_table(GENERATION)?;
            // The file may have been replaced after an I/O error.
            if rows::stored_generation(&generation)? != Some(before) {
                return Ok(());
            }
            generation.insert((), after)?;
            let lists = txn.open_table(LISTS)?;
            let mut queue = txn.open_table(UNINDEXED)?;
            for change in &batch.changes {
                if rows::search_fields(&lists, change.key.stored())? == change.search_fields {
                    queue.remove(change.key.stored())?;
                }
            }
            Ok(())
        })
    }

    /// Deletes a batch of word rows and events, which nothing reads once the index is enabled. False if none was left.
    fn delete_unused_rows(&self) -> Result<bool, redb::Error> {
        let snapshot = self.db()?.begin_read()?;
        let mut words = Vec::new();
        for row in snapshot
            .open_table(LISTS)?
            .range((WORD_LIST_PREFIX, 0_u64, "")..)?
            .take(BATCH_ROWS)
        {
            words.push(RowKey::from_stored(row?.0.value()));
        }
        words.retain(|key| key.list.starts_with(WORD_LIST_PREFIX));
        let event_rows = snapshot.open_table(EVENTS)?.len()?;
        drop(snapshot);
        if words.is_empty() && event_rows == 0 {
            return Ok(false);
        }
        self.write_durably(|txn| {
            let mut lists = txn.open_table(LISTS)?;
            for key in &words {
                lists.remove(key.stored())?;
            }
            let mut events = txn.open_table(EVENTS)?;
            for _ in 0..event_rows.min(BATCH_ROWS as u64) {
                events.pop_first()?;
            }
            Ok(())
        })?;
        Ok(true)
    }
}

impl Embedded {
    /// Updates the index whenever rows are queued. Never returns.
    pub(super) async fn run_indexer(&self) {
        let mut is_logged = false;
        let mut scrub_at = Instant::now() + SCRUB_INTERVAL_MIN;
        loop {
            if Instant::now() >= scrub_at {
                *self.inner.index.must_verify.lock().await = true;
                scrub_at = Instant::now() + self.inner.index.scrub_interval();
            }
            if let Err(error) = self.index_backlog().await {
                if !std::mem::replace(&mut is_logged, true) {
                    tracing::warn!(%error, "cannot update the search index; retrying every ten seconds");
                }
                sleep(RETRY_DELAY).await;
                continue;
            }
            is_logged = false;
            sleep(COMMIT_PAUSE).await;
            let _ = timeout_at(scrub_at, self.inner.index.changed.notified()).await;
            let _ = timeout(COMMIT_DELAY, self.inner.index.urgent.notified()).await;
        }
    }

    pub(super) async fn index_backlog(&self) -> Result<(), ArchiveError> {
        let mut interrupted = self.inner.index.must_verify.lock().await;
        let mut must_verify = std::mem::replace(&mut *interrupted, true);
        while let Some(generation) = self.run(Inner::generation).await? {
            let published = self.inner.index.of_generation(generation).filter(|_| !must_verify);
            must_verify = false;
            let Some(segments) = published else {
                let inner = self.inner.clone();
                let opened = spawn_blocking(move || inner.open_index(generation)).await;
                let opened = opened.map_err(failed)?.map_err(failed)?;
                *self.inner.index.published.lock() = Some(opened);
                continue;
            };
            if let Some(from) = segments.progress.rebuild_from.clone() {
                let batch = self.run(move |inner| inner.rebuild_batch(generation, &from)).await?;
                self.commit(segments, batch).await?;
                continue;
            }
            if self.inner.index.is_damaged.swap(false, Ordering::Relaxed) {
                DamageKind::Archive.count_repaired();
            }
            let batch = self.run(move |inner| inner.queued_batch(generation)).await?;
            let is_full = batch.changes.len() == BATCH_ROWS;
            if !batch.changes.is_empty() {
                let batch = self.commit(segments, batch).await?;
                self.run_write(move |inner| inner.acknowledge(&batch)).await?;
            }
            if !is_full && !self.run_write(Inner::delete_unused_rows).await? {
                break;
            }
        }
        *interrupted = false;
        Ok(())
    }

    /// Commits a batch and publishes the result.
    async fn commit(&self, segments: Segments, batch: Batch) -> Result<Batch, ArchiveError> {
        let task = spawn_blocking(move || (segments.commit(&batch.changes, batch.progress.clone()), batch));
        let (committed, batch) = task.await.map_err(failed)?;
        let committed = committed.map_err(failed)?;
        *self.inner.index.published.lock() = Some(committed);
        Ok(batch)
    }
}
