//! Finds cold records by auction id and by seller, with memory and startup costs that do not grow with their number.
//!
//! ```text
//!   DIR/cold/shard-0007-1f.ids                  the head: which records the trees cover, and their roots
//!   DIR/cold/shard-0007-1f.ids-00000001.pack    the trees' blocks
//!
//!   find --> pins --> overlay (records that the trees do not cover) --> block cache --> pack
//! ```
//!
//! The trees are derived from the `.cidx` file, and are in no snapshot, transfer or backup. They are rebuilt if they
//! are missing, stale or corrupt, so their damage never costs a replica.
//!
//! A start accepts the trees if their digest sum, plus the digests of the later index entries, is the snapshot's. A
//! merge therefore covers only records that a snapshot refers to, except to bound the overlay during a bulk append.
//!
//! In all reads, `below` is the state's cold count. Records from there on are invisible.

mod pins;
pub(super) mod sellers;
#[cfg(test)]
mod tests;
mod trees;

pub(crate) use pins::LookupPin;
pub(crate) use trees::ColdTable;

use super::{ColdStore, FILE_HEADER_LEN, IndexEntry, remove};
use crate::metrics::{self, DamageKind};
use auction::{AuctionId, ColdSummary};
use block_tree::{BlockSource, Store, StoreConfig, Tree};
use parking_lot::Mutex;
use pins::PinTable;
use std::{
    io,
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};
use tokio::sync::OwnedMutexGuard;
use trees::{Change, ColdTrees};

/// A rebuild or a transfer merges after this many times `merge_after` records.
const BULK_FACTOR: u64 = 256;
/// A restore merges after this many records. Tests of its memory must cross that limit.
const SCRATCH_BATCH_RECORDS: u64 = if cfg!(test) { 128 } else { 8_192 };
/// An append, or a seller that is learned, changes two keys.
const CHANGES_PER_RECORD: u64 = 2;

/// A cold store's lookup state. Only the holder of its `writing` lock appends, merges or rebuilds.
pub(super) struct ColdLookup {
    trees: Mutex<Arc<ColdTrees>>,
    pins: PinTable,
    /// The number of records that the latest snapshot refers to.
    in_snapshot: AtomicU64,
    merge_after: u64,
    bulk_merge_after: u64,
}

impl ColdLookup {
    pub(super) fn new(config: StoreConfig, merge_after: u64) -> ColdLookup {
        ColdLookup {
            trees: Mutex::new(Arc::new(ColdTrees::empty(config))),
            pins: PinTable::default(),
            in_snapshot: AtomicU64::new(0),
            merge_after,
            bulk_merge_after: merge_after.saturating_mul(BULK_FACTOR),
        }
    }

    pub(super) fn use_scratch(&mut self, store: Store) {
        self.bulk_merge_after = SCRATCH_BATCH_RECORDS;
        *self.trees.lock() = Arc::new(ColdTrees::in_scratch(store));
    }

    fn trees(&self) -> Arc<ColdTrees> {
        self.trees.lock().clone()
    }
}

fn needs_rebuild(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::InvalidData || block_tree::is_revoked(error)
}

impl ColdStore {
    /// Returns an auction's record number. Blocks.
    pub(crate) fn find(&self, auction: &AuctionId, below: u64) -> io::Result<Option<u64>> {
        let key = auction.as_str().as_bytes();
        let read = || self.read_trees(|trees| trees.find(ColdTable::Ids, key, BlockSource::CacheOrFile));
        Ok(self
            .lookup
            .pins
            .get_or_find(auction, read)?
            .filter(|number| *number < below))
    }

    /// Like `find`, without I/O. After an error, the caller must use `find`.
    pub(crate) fn find_cached(&self, auction: &AuctionId, below: u64) -> io::Result<Option<u64>> {
        let key = auction.as_str().as_bytes();
        let read = || self.lookup.trees().find(ColdTable::Ids, key, BlockSource::Cache);
        Ok(self
            .lookup
            .pins
            .get_or_find(auction, read)?
            .filter(|number| *number < below))
    }

    /// After the next successful lookup of `auction`, `find_cached` succeeds for as long as the pin exists.
    pub(crate) fn pin(&self, auction: &AuctionId) -> LookupPin {
        self.lookup.pins.pin(auction)
    }

    /// Waits for the earlier commands for the pinned auction, so that none overtakes one whose lookup needs a read.
    /// An auction that is known to be cold never changes, so its commands need no order.
    pub(crate) async fn wait_for_turn(&self, pin: &LookupPin) -> Option<OwnedMutexGuard<()>> {
        if matches!(self.find_cached(&pin.auction, u64::MAX), Ok(Some(_))) {
            return None;
        }
        Some(pin.turn().await)
    }

    pub(crate) fn pin_count(&self) -> usize {
        self.lookup.pins.count()
    }

    /// Returns up to `limit` cold auction ids after `after`, sorted by id, with their record numbers. Blocks.
    pub(crate) fn ids(&self, after: Option<&AuctionId>, limit: usize, below: u64) -> io::Result<Vec<(AuctionId, u64)>> {
        self.read_trees(|trees| trees.page(ColdTable::Ids, &[], after, limit, |number| number < below))
    }

    /// Returns the ids of these records, in order. Blocks.
    pub(crate) fn ids_numbered(&self, numbers: Range<u64>) -> io::Result<Vec<AuctionId>> {
        let mut ids = Vec::new();
        let read = self.for_each_entry(numbers.clone(), |_, entry| {
            ids.push(entry.id);
            Ok(())
        });
        if read.is_ok() {
            return Ok(ids);
        }
        // One corrupt index entry must not hide the other auctions from the archiver.
        let is_wanted = |number| numbers.contains(&number);
        let mut found = self.read_trees(|trees| trees.page(ColdTable::Ids, &[], None, usize::MAX, is_wanted))?;
        found.sort_unstable_by_key(|(_, number)| *number);
        Ok(found.into_iter().map(|(id, _)| id).collect())
    }

    /// Checks the head, and runs `verify` on one tree. Damage to either is repaired. Blocks.
    pub(crate) fn verify_tree<T>(&self, table: ColdTable, verify: impl Fn(&Tree) -> io::Result<T>) -> io::Result<T> {
        self.read_trees(|trees| {
            trees.verify_head()?;
            verify(&trees.tree(table))
        })
    }

    /// Runs `read`. If the trees are corrupt, rebuilds them and runs it again. Blocks.
    fn read_trees<T>(&self, read: impl Fn(&ColdTrees) -> io::Result<T>) -> io::Result<T> {
        let trees = self.lookup.trees();
        match read(&trees) {
            Err(error) if needs_rebuild(&error) => {
                let writer = self.lock_writer()?;
                if Arc::ptr_eq(&trees, &self.lookup.trees()) {
                    self.repair_trees(&error)?;
                }
                drop(writer);
                read(&self.lookup.trees())
            }
            result => result,
        }
    }

    /// Notes that a durable snapshot refers to `count` records.
    pub(crate) fn note_snapshot(&self, count: u64) {
        self.lookup.in_snapshot.fetch_max(count, Ordering::Relaxed);
    }

    /// Whether `merge` has enough to write. Does no I/O.
    pub(crate) fn is_merge_due(&self) -> bool {
        let in_snapshot = self.lookup.in_snapshot.load(Ordering::Relaxed);
        self.lookup.trees().unmerged(in_snapshot) / CHANGES_PER_RECORD >= self.lookup.merge_after
    }

    /// Moves the records that the snapshot refers to from the overlay into the trees. Blocks.
    pub(crate) fn merge(&self) -> io::Result<()> {
        let _writer = self.lock_writer()?;
        let trees = self.lookup.trees();
        let count = trees
            .covered()
            .count
            .max(self.lookup.in_snapshot.load(Ordering::Relaxed));
        match trees.merge(self.summary_of(count)?) {
            Err(error) if needs_rebuild(&error) => self.repair_trees(&error),
            result => result,
        }
    }

    /// The summary of the first `count` records. It reads only the entries that the trees do not cover. Blocks.
    pub(super) fn summary_of(&self, count: u64) -> io::Result<ColdSummary> {
        let covered = self.lookup.trees().covered();
        let known = if covered.count <= count {
            covered
        } else {
            ColdSummary::default()
        };
        Ok(self.extend_summary(known, count)?.0)
    }

    /// Adds the index entries up to `count` to `known`. Also returns where the last of their records ends.
    fn extend_summary(&self, known: ColdSummary, count: u64) -> io::Result<(ColdSummary, u64)> {
        let mut summary = known;
        let mut end = FILE_HEADER_LEN;
        self.for_each_entry(known.count.saturating_sub(1)..count, |number, entry| {
            if number >= known.count {
                if entry.offset != end || u64::from(entry.header_len) > entry.len {
                    return Err(self.corrupt_record(number, "it does not start where the previous one ends"));
                }
                summary = summary.plus(&entry.digest);
            }
            end = entry.offset.saturating_add(entry.len);
            Ok(())
        })?;
        Ok((summary, end))
    }

    /// Makes the next record findable.
    pub(super) fn index_record(&self, number: u64, entry: &IndexEntry) {
        self.insert(&self.lookup.trees(), number, entry);
        self.lookup.pins.resolve(&entry.id, Some(number));
    }

    fn insert(&self, trees: &ColdTrees, number: u64, entry: &IndexEntry) {
        let change = Change {
            number,
            is_removal: false,
        };
        trees.change(ColdTable::Ids, entry.id.as_str().into(), change);
        trees.change(ColdTable::Sellers, sellers::key(entry.seller, &entry.id), change);
        let covered = trees.covered();
        let unmerged = number + 1 - covered.count;
        if unmerged.is_multiple_of(self.lookup.bulk_merge_after) {
            let extended = self.extend_summary(covered, number + 1);
            if let Err(error) = extended.and_then(|(summary, _)| trees.merge(summary)) {
                tracing::warn!(shard = self.group, %error, "cannot write the lookup trees of finished auctions; their ids stay in memory");
            }
        }
    }

    /// Opens or rebuilds the trees for the snapshot's records, and returns where the last of those ends. Blocks.
    pub(super) fn open_trees(&self, cold: &ColdSummary) -> io::Result<u64> {
        let end_after = |known: ColdSummary| match self.extend_summary(known, cold.count)? {
            (summary, end) if summary == *cold => Ok(end),
            _ => Err(self.snapshot_mismatch(cold)),
        };
        self.note_snapshot(cold.count);
        let opened = ColdTrees::open(self.close_trees()?);
        // Trees that are missing or stale are normal after a crash.
        let is_corrupt = opened.as_ref().is_err_and(needs_rebuild);
        match opened.and_then(|trees| Ok((end_after(trees.covered())?, trees))) {
            Ok((end, trees)) => self.install_trees(trees, cold.count).map(|()| end),
            Err(cause) => {
                let end = end_after(ColdSummary::default())?;
                self.rebuild_trees(cold.count, &cause)?;
                if is_corrupt {
                    DamageKind::ColdIndex.count_found();
                    DamageKind::ColdIndex.count_repaired();
                }
                Ok(end)
            }
        }
    }

    fn repair_trees(&self, cause: &io::Error) -> io::Result<()> {
        let count = {
            let inner = self.inner.lock();
            // A failed fsync has truncated the index file.
            if inner.sync_error.is_some() {
                inner.durable
            } else {
                inner.count
            }
        };
        // If the index file is corrupt too, the trees stay, and keep finding the auctions in their other blocks.
        self.extend_summary(ColdSummary::default(), count)?;
        DamageKind::ColdIndex.count_found();
        self.rebuild_trees(count, cause)?;
        DamageKind::ColdIndex.count_repaired();
        Ok(())
    }

    /// Forgets all records. The caller has deleted the files.
    pub(super) fn clear_trees(&self) -> io::Result<()> {
        self.lookup.in_snapshot.store(0, Ordering::Relaxed);
        self.install_trees(ColdTrees::empty(self.close_trees()?), 0)
    }

    fn rebuild_trees(&self, count: u64, cause: &io::Error) -> io::Result<()> {
        let config = self.close_trees()?;
        if cause.kind() != io::ErrorKind::NotFound {
            metrics::cold_trees_rebuilt();
            tracing::warn!(shard = self.group, %cause, "rebuilding the lookup trees of finished auctions; no data is lost");
        }
        // A head without its packs would look corrupt after a crash, so it goes first.
        remove(&config.disk, &config.dir, |name| name == config.name)?;
        remove(&config.disk, &config.dir, |name| name.starts_with(&config.name))?;
        self.install_trees(ColdTrees::empty(config), count)
    }

    fn close_trees(&self) -> io::Result<StoreConfig> {
        let trees = self.lookup.trees();
        trees.close();
        trees
            .config()
            .cloned()
            .ok_or_else(|| io::Error::other("a temporary file is corrupt"))
    }

    /// Adds the records up to `count` to `trees`, and only then shows them to readers.
    fn install_trees(&self, trees: ColdTrees, count: u64) -> io::Result<()> {
        self.for_each_entry(trees.covered().count..count, |number, entry| {
            self.insert(&trees, number, &entry);
            Ok(())
        })?;
        *self.lookup.trees.lock() = Arc::new(trees);
        Ok(())
    }
}
