//! A node's own archive: one file of ordered tables (redb).
//!
//! Rows of lists are small, since an auction has a dozen of them: what is shown of it stands once, beside them. So a search that looks at
//! hundreds reads a few pages of the file.
//!
//! Its disk is the log's, too, and a bid waits for the log. So it is synced once a second at most, and whenever a shard's offset is
//! written: what a crash takes away is behind the offset, and is archived again. After a write that failed (a full disk) the file can't be
//! used until it is opened again. What it hadn't synced is gone then: all who write here are told, and begin at their offsets.
//!
//! A node starts without it if it is damaged, or would have to be read from end to end first: then it is opened by whoever asks next.

use crate::{Card, Entry, Failed, Note, Offset, Place, Store, Write, failed};
use async_trait::async_trait;
use parking_lot::{MappedRwLockReadGuard, Mutex, RwLock, RwLockReadGuard};
use redb::{Database, Durability, ReadableDatabase, ReadableTable, TableDefinition, Value, WriteTransaction};
use std::{
    panic::catch_unwind,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::watch;

/// Between two syncs that nobody asked for.
const SYNC: Duration = Duration::from_secs(1);
/// Between two tries to open the file again.
const AGAIN: Duration = Duration::from_secs(1);
/// Whoever asks while it is opened waits so long: there are only so many threads for that.
const WAIT: Duration = Duration::from_millis(100);
/// In its folder.
const FILE: &str = "archive.redb";

/// A row's place in a list: its name, time (turned round: the newest first) and id.
type Key = (&'static str, u64, &'static str);

/// By id: a card as JSON.
const CARDS: TableDefinition<'_, &str, &str> = TableDefinition::new("cards");
/// What auctions in lists are judged by.
const LISTS: TableDefinition<'_, Key, &str> = TableDefinition::new("lists");
/// By id: what is shown of an auction that is over.
const BODIES: TableDefinition<'_, &str, &str> = TableDefinition::new("bodies");
/// By auction and number.
const EVENTS: TableDefinition<'_, (&str, u64), &str> = TableDefinition::new("events");
/// Their order, and they themselves.
const NOTES: TableDefinition<'_, Key, (u64, &str)> = TableDefinition::new("notes");
/// By shard: `Offset`.
const OFFSETS: TableDefinition<'_, u32, (u64, u64, u64)> = TableDefinition::new("offsets");

struct Inner {
    dir: PathBuf,
    cache_bytes: usize,
    /// Or why it isn't open.
    db: RwLock<Result<Database, String>>,
    /// When it may be opened again.
    next: Mutex<Instant>,
    renewals: Arc<watch::Sender<u64>>,
    synced: Mutex<Instant>,
}

pub(crate) struct Embedded(Arc<Inner>);

impl Embedded {
    pub(crate) fn open(dir: &Path, cache_bytes: usize, renewals: Arc<watch::Sender<u64>>) -> Result<Embedded, Failed> {
        let db = match open(dir, cache_bytes, false) {
            Ok(db) => Ok(db),
            // By another process: then this folder isn't ours.
            Err(why @ redb::Error::DatabaseAlreadyOpen) => return Err(failed(why)),
            Err(why) => {
                tracing::warn!(%why, "the archive can't be opened yet: the node starts without it");
                Err(why.to_string())
            }
        };
        Ok(Embedded(Arc::new(Inner {
            dir: dir.to_owned(),
            cache_bytes,
            db: RwLock::new(db),
            next: Mutex::new(Instant::now()),
            renewals,
            synced: Mutex::new(Instant::now()),
        })))
    }

    /// Runs what may wait for the disk where it may.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Inner) -> Result<T, redb::Error> + Send + 'static,
    ) -> Result<T, Failed> {
        let inner = self.0.clone();
        let work = move || {
            let done = work(&inner);
            if let Err(redb::Error::Io(_) | redb::Error::PreviousIo) = &done {
                inner.open_again();
            }
            done
        };
        let done = tokio::task::spawn_blocking(work).await;
        done.map_err(failed)?.map_err(failed)
    }
}

/// `at_length`: even if the file has to be read from end to end first.
fn open(dir: &Path, cache_bytes: usize, at_length: bool) -> Result<Database, redb::Error> {
    // Over a damaged file redb may panic.
    let opened = catch_unwind(|| open_tables(dir, cache_bytes, at_length));
    opened.unwrap_or_else(|_| Err(redb::Error::Corrupted("its tables can't be read".into())))
}

fn open_tables(dir: &Path, cache_bytes: usize, at_length: bool) -> Result<Database, redb::Error> {
    std::fs::create_dir_all(dir)?;
    let mut builder = Database::builder();
    if !at_length {
        builder.set_repair_callback(|repair| repair.abort());
    }
    let db = builder.set_cache_size(cache_bytes).create(dir.join(FILE))?;
    // Readers find all tables. They are made together, and only once: a full disk has no room for that.
    if db.begin_read()?.open_table(OFFSETS).is_err() {
        let tables = begin(&db, Durability::Immediate)?;
        tables.open_table(CARDS)?;
        tables.open_table(LISTS)?;
        tables.open_table(BODIES)?;
        tables.open_table(EVENTS)?;
        tables.open_table(NOTES)?;
        tables.open_table(OFFSETS)?;
        tables.commit()?;
    }
    Ok(db)
}

fn begin(db: &Database, durability: Durability) -> Result<WriteTransaction, redb::Error> {
    let mut tables = db.begin_write()?;
    tables.set_durability(durability)?;
    // With each sync the file remembers which of its pages are free: else all of them are read after a crash.
    tables.set_quick_repair(true);
    Ok(tables)
}

/// Rows of a list behind a place, the newest first, at most so many.
fn newest<V: Value + 'static, T>(
    rows: &impl ReadableTable<Key, V>,
    list: &str,
    after: Option<&Place>,
    limit: usize,
    mut read: impl FnMut(u64, &str, V::SelfType<'_>) -> Result<T, redb::Error>,
) -> Result<Vec<T>, redb::Error> {
    let (at, id) = after.map_or((0, ""), |(at_ms, id)| (!at_ms, id.as_str()));
    let mut found = Vec::new();
    for row in rows.range((list, at, id)..)? {
        let (key, value) = row?;
        let (of, at, id) = key.value();
        if of != list || found.len() == limit {
            break;
        }
        // The place itself was shown.
        if after.is_none_or(|(at_ms, shown)| (!at, id) != (*at_ms, shown.as_str())) {
            found.push(read(!at, id, value.value())?);
        }
    }
    Ok(found)
}

impl Inner {
    fn db(&self) -> Result<MappedRwLockReadGuard<'_, Database>, redb::Error> {
        let closed = |why: &str| redb::Error::Io(std::io::Error::other(why));
        let db = self.db.try_read_for(WAIT);
        let db = db.ok_or_else(|| closed("the file is being opened"))?;
        RwLockReadGuard::try_map(db, |db| db.as_ref().ok())
            .map_err(|db| closed(db.as_ref().err().map_or("", String::as_str)))
    }

    fn open_again(&self) {
        // Somebody does it already.
        let Some(mut next) = self.next.try_lock() else { return };
        let began = Instant::now();
        if began < *next {
            return;
        }
        let mut db = self.db.write();
        // Two can't have it open.
        let known = std::mem::replace(&mut *db, Err(String::new())).err();
        *db = open(&self.dir, self.cache_bytes, true).map_err(|why| why.to_string());
        let rest = match &*db {
            Ok(_) => {
                self.renewals.send_modify(|count| *count += 1);
                AGAIN
            }
            Err(why) => {
                if known.as_ref() != Some(why) {
                    tracing::warn!(%why, "the archive can't be opened again yet");
                }
                // All of the file may have been read, from a disk that bids wait for.
                AGAIN.max(began.elapsed() * 10)
            }
        };
        *next = Instant::now() + rest;
    }

    fn write(
        &self,
        durability: Durability,
        work: impl FnOnce(&WriteTransaction) -> Result<(), redb::Error>,
    ) -> Result<(), redb::Error> {
        let db = self.db()?;
        let tables = begin(&db, durability)?;
        work(&tables)?;
        Ok(tables.commit()?)
    }

    fn put(&self, writes: &[Write]) -> Result<(), redb::Error> {
        let mut synced = self.synced.lock();
        let due = synced.elapsed() >= SYNC;
        let durability = if due { Durability::Immediate } else { Durability::None };
        self.write(durability, |tables| {
            let (mut cards, mut lists) = (tables.open_table(CARDS)?, tables.open_table(LISTS)?);
            let (mut events, mut bodies) = (tables.open_table(EVENTS)?, tables.open_table(BODIES)?);
            for write in writes {
                let card = &write.card;
                for (seq, body) in &write.events {
                    events.insert((card.auction.as_str(), *seq), body.as_str())?;
                }
                for (list, at_ms) in &write.drop {
                    lists.remove((list.as_str(), !at_ms, card.auction.as_str()))?;
                }
                for (list, at_ms) in &write.put {
                    lists.insert((list.as_str(), !at_ms, card.auction.as_str()), write.told.as_str())?;
                }
                if let Some(body) = &write.body {
                    bodies.insert(card.auction.as_str(), body.as_str())?;
                }
                let text = serde_json::to_string(card).unwrap_or_default();
                cards.insert(card.auction.as_str(), text.as_str())?;
            }
            put_notes(tables, writes.iter().flat_map(|write| &write.notes))
        })?;
        if due {
            *synced = Instant::now();
        }
        Ok(())
    }

    /// Writes what must be there after a crash, too.
    fn keep(&self, work: impl FnOnce(&WriteTransaction) -> Result<(), redb::Error>) -> Result<(), redb::Error> {
        let mut synced = self.synced.lock();
        self.write(Durability::Immediate, work)?;
        *synced = Instant::now();
        Ok(())
    }

    fn list(&self, list: &str, after: Option<&Place>, limit: usize) -> Result<Vec<Entry>, redb::Error> {
        let lists = self.db()?.begin_read()?.open_table(LISTS)?;
        newest(&lists, list, after, limit, |at_ms, auction, told: &str| {
            Ok(Entry {
                at_ms,
                auction: auction.into(),
                told: told.into(),
            })
        })
    }

    fn bodies(&self, auctions: &[String]) -> Result<Vec<Option<String>>, redb::Error> {
        let bodies = self.db()?.begin_read()?.open_table(BODIES)?;
        let body = |auction: &String| Ok(bodies.get(auction.as_str())?.map(|body| body.value().to_owned()));
        auctions.iter().map(body).collect()
    }

    fn notes(&self, list: &str, after: Option<&Place>, limit: usize) -> Result<Vec<Note>, redb::Error> {
        let notes = self.db()?.begin_read()?.open_table(NOTES)?;
        newest(&notes, list, after, limit, |at_ms, id, (order, body): (u64, &str)| {
            Ok(Note {
                list: list.to_owned(),
                at_ms,
                id: id.to_owned(),
                order,
                body: body.to_owned(),
            })
        })
    }

    fn events(&self, auction: &str, after: u64, limit: usize) -> Result<Vec<String>, redb::Error> {
        let events = self.db()?.begin_read()?.open_table(EVENTS)?;
        let found = events.range((auction, after + 1)..=(auction, u64::MAX))?.take(limit);
        found.map(|row| Ok(row?.1.value().to_owned())).collect()
    }
}

fn put_notes<'a>(tables: &WriteTransaction, notes: impl Iterator<Item = &'a Note>) -> Result<(), redb::Error> {
    let mut table = tables.open_table(NOTES)?;
    for note in notes {
        let place = (note.list.as_str(), !note.at_ms, note.id.as_str());
        table.insert(place, (note.order, note.body.as_str()))?;
    }
    Ok(())
}

#[async_trait]
impl Store for Embedded {
    async fn card(&self, auction: &str) -> Result<Option<Card>, Failed> {
        let auction = auction.to_owned();
        let read = move |inner: &Inner| {
            let cards = inner.db()?.begin_read()?.open_table(CARDS)?;
            Ok(cards.get(auction.as_str())?.map(|card| card.value().to_owned()))
        };
        let text = self.run(read).await?;
        text.map(|text| serde_json::from_str(&text).map_err(failed)).transpose()
    }

    async fn put(&self, writes: Vec<Write>) -> Result<(), Failed> {
        self.run(move |inner| inner.put(&writes)).await
    }

    async fn list(&self, list: &str, after: Option<Place>, limit: usize) -> Result<Vec<Entry>, Failed> {
        let list = list.to_owned();
        self.run(move |inner| inner.list(&list, after.as_ref(), limit)).await
    }

    async fn bodies(&self, auctions: Vec<String>) -> Result<Vec<Option<String>>, Failed> {
        self.run(move |inner| inner.bodies(&auctions)).await
    }

    async fn events(&self, auction: &str, after: u64, limit: usize) -> Result<Vec<String>, Failed> {
        let auction = auction.to_owned();
        self.run(move |inner| inner.events(&auction, after, limit)).await
    }

    async fn note(&self, notes: Vec<Note>) -> Result<(), Failed> {
        self.run(move |inner| inner.keep(|tables| put_notes(tables, notes.iter())))
            .await
    }

    async fn notes(&self, list: &str, after: Option<Place>, limit: usize) -> Result<Vec<Note>, Failed> {
        let list = list.to_owned();
        self.run(move |inner| inner.notes(&list, after.as_ref(), limit)).await
    }

    async fn offset(&self, shard: u32) -> Result<Offset, Failed> {
        self.run(move |inner| {
            let offsets = inner.db()?.begin_read()?.open_table(OFFSETS)?;
            let found = offsets.get(shard)?.map(|row| row.value());
            let (epoch, settled, at_ms) = found.unwrap_or_default();
            Ok(Offset { epoch, settled, at_ms })
        })
        .await
    }

    async fn reach(&self, shard: u32, offset: Offset) -> Result<(), Failed> {
        self.run(move |inner| {
            inner.keep(|tables| {
                let row = (offset.epoch, offset.settled, offset.at_ms);
                tables.open_table(OFFSETS)?.insert(shard, row)?;
                Ok(())
            })
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn embedded(dir: &Path) -> (Embedded, Arc<watch::Sender<u64>>) {
        let renewals = Arc::new(watch::Sender::new(0));
        (
            Embedded::open(dir, crate::EMBEDDED_CACHE_BYTES, renewals.clone()).unwrap(),
            renewals,
        )
    }

    #[tokio::test]
    async fn after_a_write_that_failed_the_file_is_opened_again() {
        let dir = tempfile::tempdir().unwrap();
        let (archive, renewals) = embedded(dir.path());
        let fails = archive.run(|_| Err::<(), _>(redb::Error::PreviousIo));
        assert!(fails.await.is_err());
        assert_eq!(*renewals.borrow(), 1, "whoever writes here is told");
        assert_eq!(archive.list("live", None, 9).await.unwrap().len(), 0);
    }

    #[tokio::test]
    async fn a_damaged_file_keeps_no_node_from_starting() {
        // bytes that are left of it
        for left in [0, 4_096] {
            let dir = tempfile::tempdir().unwrap();
            drop(embedded(dir.path()));
            let file = dir.path().join(FILE);
            let mut bytes = std::fs::read(&file).unwrap();
            bytes[left..].fill(0x55);
            std::fs::write(&file, bytes).unwrap();
            let (archive, _) = embedded(dir.path());
            assert!(archive.list("live", None, 9).await.is_err(), "{left}");
            // Once it is taken away it is made anew.
            std::fs::remove_file(&file).unwrap();
            *archive.0.next.lock() = Instant::now();
            assert!(archive.list("live", None, 9).await.is_err(), "{left}");
            assert_eq!(archive.list("live", None, 9).await.unwrap().len(), 0, "{left}");
        }
    }

    #[test]
    fn what_a_crash_leaves_is_open_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let (archive, _) = embedded(dir.path());
        for durability in [Durability::Immediate, Durability::None] {
            let written = archive.0.write(durability, |tables| {
                tables.open_table(OFFSETS)?.insert(1_u32, (1_u64, 1_u64, 1_u64))?;
                Ok(())
            });
            written.unwrap();
        }
        let left = tempfile::tempdir().unwrap();
        std::fs::copy(dir.path().join(FILE), left.path().join(FILE)).unwrap();
        open(left.path(), crate::EMBEDDED_CACHE_BYTES, false).unwrap();
    }
}
