//! The cold store: an append-only file of one replica's finalized auctions, which keeps them out of memory and
//! snapshots.
//!
//! ```text
//!   DIR/cold/shard-0007-1f.cold    "RUSHCOLD", version; then the records in order of sequence number (see `record`)
//!   DIR/cold/shard-0007-1f.cidx    the same header padded to 128 bytes; then a 128-byte index entry per record: its
//!                                  location, digest, auction id and seller hash, and a checksum of these
//!
//!   pager --append, sync--> files --then--> Shard::page_out      an auction is durable before it leaves memory
//!   readers, apply, transfers <--number or id, below F-- files   F = the state's `cold().count`
//! ```
//!
//! **Why no database.** Records are immutable, are appended once and in order, and are deleted only with their replica.
//! Two append-only files need no repair after a crash. They confine corruption to one replica,
//! and simulations can run them unchanged. `lookup` finds a record by its auction id or seller.
//!
//! **Uncommitted tail.** The state's count F defines which records are valid. Records from F on are never read: they
//! were written ahead of a page-out, or arrived for a snapshot that is not installed yet. After a restart they may be
//! incomplete. A replica that replays its log from an older snapshot truncates them and writes the same records again.
//! An interrupted snapshot transfer verifies them one by one and resumes after them (`adopt_uncommitted_tail`).
//!
//! **Corruption.** Startup verifies the index entries below F that `lookup` does not cover, and the snapshot's digest
//! sum. Each part of a record has a checksum that is verified on read. A corrupt record is never served
//! (`[cold_damaged]`). `damage` tracks it until another replica's copy has overwritten it.
//!
//! A failed write is rolled back and retried later. After a failed fsync the contents on disk are unknown, so the store
//! is read-only until restart. Auctions then stay in memory, and bidding is unaffected.
//!
//! `group::pager` decides when to page out. Single auctions cannot be deleted.

mod cache;
mod damage;
mod index_entry;
mod lookup;
mod record;
pub(crate) mod salvage;
mod staging;
#[cfg(test)]
mod tests;
mod uncommitted_tail;

pub(crate) use lookup::{ColdTable, LookupPin};

use super::damage::Damage;
use auction::{AuctionSnapshot, AuctionView, ColdSummary, Event, FinalizedAuction};
use block_tree::{BlockCache, StoreConfig};
use bytes::Bytes;
use cache::AuctionCache;
use disk::{AnyDisk, AnyFile, Disk, DiskFile, read_exact_at};
use index_entry::{INDEX_ENTRY_LEN, IndexEntry};
use lookup::ColdLookup;
use parking_lot::{Mutex, MutexGuard};
use std::{
    collections::BTreeSet,
    io,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

const MAGIC: [u8; 8] = *b"RUSHCOLD";
const VERSION: u32 = 1;
/// Size of the record file's header.
pub(crate) const FILE_HEADER_LEN: u64 = 16;
/// Index entries per read.
const ENTRIES_PER_READ: usize = 2_048;
/// The lookup trees are small, so smaller packs reclaim their replaced blocks sooner.
const PACK_BYTES: u64 = 4 * 1024 * 1024;
/// What a record counts for against `RaftOptions::merge_bytes`: merging it rewrites about one compressed leaf.
pub(crate) const MERGE_BYTES_PER_RECORD: u64 = 4096;

/// A node's cold store directory.
#[derive(Clone)]
pub(crate) struct ColdDir {
    pub(crate) disk: AnyDisk,
    pub(crate) dir: PathBuf,
    pub(crate) cache: BlockCache,
    /// The number of records that are worth a merge into the lookup trees.
    pub(crate) merge_after: u64,
}

impl ColdDir {
    /// A directory outside a running node, with a cache of its own.
    pub(crate) fn new(disk: AnyDisk, dir: impl Into<PathBuf>) -> ColdDir {
        ColdDir {
            disk,
            dir: dir.into(),
            cache: BlockCache::default(),
            merge_after: 64,
        }
    }
}

/// Builds a corruption error.
pub(crate) fn corruption_error(message: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("[cold_damaged] {message}"))
}

fn file_header() -> [u8; FILE_HEADER_LEN as usize] {
    let mut header = [0; FILE_HEADER_LEN as usize];
    header[..8].copy_from_slice(&MAGIC);
    header[8..12].copy_from_slice(&VERSION.to_le_bytes());
    header
}

struct ColdFiles {
    records: AnyFile,
    index: AnyFile,
}

struct ColdState {
    files: Option<Arc<ColdFiles>>,
    /// Records written.
    count: u64,
    /// Records synced.
    durable: u64,
    /// The append offset in the record file.
    end: u64,
    cache: AuctionCache,
    /// The files may have an unverified tail beyond `count`, from before the last restart.
    has_uncommitted_tail: bool,
    /// The fsync error that made the store read-only.
    sync_error: Option<String>,
    /// The records that may be corrupt.
    suspects: BTreeSet<u64>,
    /// The files may exist, but are corrupt or lack their snapshot.
    is_unopened: bool,
}

impl ColdState {
    fn empty() -> ColdState {
        ColdState {
            files: None,
            count: 0,
            durable: 0,
            end: FILE_HEADER_LEN,
            cache: AuctionCache::default(),
            has_uncommitted_tail: false,
            sync_error: None,
            suspects: BTreeSet::new(),
            is_unopened: false,
        }
    }
}

/// One replica's finalized auctions on disk.
pub(crate) struct ColdStore {
    disk: AnyDisk,
    group: u32,
    replica: u64,
    dir: PathBuf,
    records: PathBuf,
    index: PathBuf,
    inner: Mutex<ColdState>,
    lookup: ColdLookup,
    /// Serializes writers. True once the store is closed.
    writing: Mutex<bool>,
    /// Shared with the rest of the replica.
    pub(crate) damage: Arc<Damage>,
    /// The number of index lookups.
    #[cfg(test)]
    pub(crate) index_lookups: std::sync::atomic::AtomicUsize,
}

fn prefix(group: u32) -> String {
    format!("shard-{group:04}-")
}

fn own_prefix(group: u32, replica: u64) -> String {
    format!("{}{replica:x}.", prefix(group))
}

/// Returns a predicate that matches the files of the group's other replicas.
fn is_other_replica(group: u32, replica: u64) -> impl Fn(&str) -> bool {
    let (of, own) = (prefix(group), own_prefix(group, replica));
    move |name| name.starts_with(&of) && !name.starts_with(&own)
}

/// Durably deletes the files of all replicas of `group`.
pub(crate) fn clear<D: Disk>(disk: &D, dir: &Path, group: u32) -> io::Result<()> {
    let of = prefix(group);
    remove(disk, dir, |name| name.starts_with(&of)).map(drop)
}

/// Durably deletes the files of all replicas of `group` except `but`.
fn remove_other_replicas<D: Disk>(disk: &D, dir: &Path, group: u32, except: u64) -> io::Result<()> {
    remove(disk, dir, is_other_replica(group, except)).map(drop)
}

/// Durably deletes the files of groups that fail `should_keep`, and returns their number. A crash between removing a
/// replica and clearing its files would otherwise leak them.
pub(crate) fn remove_orphans<D: Disk>(disk: &D, dir: &Path, should_keep: impl Fn(u32) -> bool) -> io::Result<usize> {
    let group = |name: &str| name.strip_prefix("shard-")?.split_once('-')?.0.parse().ok();
    remove(disk, dir, |name| group(name).is_some_and(|group| !should_keep(group)))
}

fn remove<D: Disk>(disk: &D, dir: &Path, should_remove: impl Fn(&str) -> bool) -> io::Result<usize> {
    let names = match disk.list_dir(dir) {
        Ok(names) => names,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        Err(error) => return Err(error),
    };
    let mut removed = 0;
    for name in names.iter().filter(|name| should_remove(name)) {
        disk.remove(&dir.join(name))?;
        removed += 1;
    }
    if removed > 0 {
        disk.sync_dir(dir)?;
    }
    Ok(removed)
}

#[cfg(test)]
impl ColdStore {
    /// An empty store, for tests in which no auction is finalized.
    pub(crate) fn empty() -> ColdStore {
        let dir = ColdDir::new(AnyDisk::Os, "/nonexistent");
        ColdStore::open(&dir, 1, 1, &ColdSummary::default()).unwrap_or_else(|error| panic!("{error}"))
    }
}

impl ColdStore {
    /// Opens the store of a replica whose snapshot refers to `cold`. Later records are not read yet. Blocks.
    ///
    /// The files of the group's earlier replicas stay until this one has caught up (`remove_other_replicas`). The
    /// replacement of a corrupt replica starts empty, and unsafe recovery may still need the old records (`salvage`).
    pub(crate) fn open(dir: &ColdDir, group: u32, replica: u64, cold: &ColdSummary) -> io::Result<ColdStore> {
        let store = ColdStore::without_files(dir, group, replica);
        if cold.count > 0 {
            store.recover(cold)?;
            store.remove_predecessors();
        } else if let Ok(files) = store.open_existing_files() {
            let mut inner = store.inner.lock();
            (inner.files, inner.has_uncommitted_tail) = (Some(Arc::new(files)), true);
        } else {
            // No snapshot refers to these files, so deleting them loses nothing.
            let own = own_prefix(group, replica);
            remove(&store.disk, &store.dir, |name| name.starts_with(&own))?;
        }
        Ok(store)
    }

    fn without_files(dir: &ColdDir, group: u32, replica: u64) -> ColdStore {
        let ColdDir {
            disk,
            dir,
            cache,
            merge_after,
        } = dir.clone();
        let mut trees = StoreConfig::new(disk.clone(), &dir, own_prefix(group, replica) + "ids", cache);
        trees.pack_bytes = PACK_BYTES;
        let name = |extension: &str| dir.join(format!("{}{extension}", own_prefix(group, replica)));
        ColdStore {
            records: name("cold"),
            index: name("cidx"),
            lookup: ColdLookup::new(trees, merge_after),
            dir,
            disk,
            group,
            replica,
            inner: Mutex::new(ColdState::empty()),
            writing: Mutex::new(false),
            damage: Arc::default(),
            #[cfg(test)]
            index_lookups: std::sync::atomic::AtomicUsize::default(),
        }
    }

    /// Opens both files and checks their headers.
    fn open_existing_files(&self) -> io::Result<ColdFiles> {
        let open = |path: &Path| {
            self.disk.open(path).map_err(|error| match error.kind() {
                io::ErrorKind::NotFound => corruption_error(format!("{} is missing", path.display())),
                _ => error,
            })
        };
        let files = ColdFiles {
            records: open(&self.records)?,
            index: open(&self.index)?,
        };
        for (file, path) in [(&files.records, &self.records), (&files.index, &self.index)] {
            let mut header = [0; FILE_HEADER_LEN as usize];
            read_exact_at(file, &mut header, 0)
                .map_err(|error| corruption_error(format!("{} has no header: {error}", path.display())))?;
            if header != file_header() {
                return Err(corruption_error(format!(
                    "{} has an unsupported header",
                    path.display()
                )));
            }
        }
        Ok(files)
    }

    fn recover(&self, cold: &ColdSummary) -> io::Result<()> {
        let files = Arc::new(self.open_existing_files()?);
        self.inner.lock().files = Some(files.clone());
        let end = self.open_trees(cold)?;
        if files.records.len()? < end {
            return Err(self.snapshot_mismatch(cold));
        }
        let mut inner = self.inner.lock();
        (inner.count, inner.durable, inner.end) = (cold.count, cold.count, end);
        inner.has_uncommitted_tail = true;
        Ok(())
    }

    fn snapshot_mismatch(&self, cold: &ColdSummary) -> io::Error {
        corruption_error(format!(
            "{}: the first {} records do not match the snapshot",
            self.records.display(),
            cold.count
        ))
    }

    /// Calls `each` for these index entries.
    fn for_each_entry(
        &self,
        numbers: Range<u64>,
        mut each: impl FnMut(u64, IndexEntry) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut number = numbers.start;
        while number < numbers.end {
            let files = self.readable_files()?;
            let limit = usize::try_from(numbers.end - number)
                .unwrap_or(ENTRIES_PER_READ)
                .min(ENTRIES_PER_READ);
            let chunk = &mut vec![0; limit * INDEX_ENTRY_LEN];
            let is_read = read_exact_at(&files.index, chunk, INDEX_ENTRY_LEN as u64 * (1 + number)).is_ok();
            for bytes in chunk.as_chunks::<INDEX_ENTRY_LEN>().0 {
                // Reading a single entry tells which one is corrupt.
                let entry = match IndexEntry::from_bytes(bytes).filter(|_| is_read) {
                    Some(entry) => entry,
                    None => self.index_entry(number)?,
                };
                each(number, entry)?;
                number += 1;
            }
        }
        Ok(())
    }

    // Writes.

    /// Fails all later writes, because a reopened replica uses the same files. Blocks.
    pub(crate) fn close(&self) {
        *self.writing.lock() = true;
    }

    fn lock_writer(&self) -> io::Result<MutexGuard<'_, bool>> {
        let is_closed = self.writing.lock();
        match *is_closed {
            true => Err(io::Error::other("the cold store is closed")),
            false => Ok(is_closed),
        }
    }

    fn writable_files(&self) -> io::Result<Arc<ColdFiles>> {
        if let Some(reason) = &self.inner.lock().sync_error {
            return Err(io::Error::other(reason.clone()));
        }
        if let Some(files) = self.inner.lock().files.clone() {
            return Ok(files);
        }
        self.disk.create_dir_all(&self.dir)?;
        if let Some(above) = self.dir.parent() {
            self.disk.sync_dir(above)?;
        }
        let files = ColdFiles {
            records: self.disk.create(&self.records)?,
            index: self.disk.create(&self.index)?,
        };
        files.records.write_at(&file_header(), 0)?;
        let mut first = [0; INDEX_ENTRY_LEN];
        first[..FILE_HEADER_LEN as usize].copy_from_slice(&file_header());
        files.index.write_at(&first, 0)?;
        self.disk.sync_dir(&self.dir)?;
        let files = Arc::new(files);
        self.inner.lock().files = Some(files.clone());
        Ok(files)
    }

    /// The number of records, including unsynced ones.
    pub(crate) fn count(&self) -> u64 {
        self.inner.lock().count
    }

    /// The total size of all records.
    pub(crate) fn bytes(&self) -> u64 {
        self.inner.lock().end - FILE_HEADER_LEN
    }

    /// Appends a finalized auction, unless it is already stored. Its number must be the next one. Blocks.
    pub(crate) fn append(&self, finalized: &FinalizedAuction) -> io::Result<()> {
        if finalized.number() < self.count() {
            return Ok(());
        }
        let (record, header) = record::encode(finalized);
        self.write_record(finalized, &record, header)
    }

    /// Verifies a record from another replica, re-encodes it and appends it. Blocks.
    pub(crate) fn append_received(&self, number: u64, record: &[u8]) -> io::Result<()> {
        #[cfg(feature = "sim")]
        {
            crate::testing::count_cold_access("taken");
            if crate::testing::is_enabled(crate::testing::Mutant::ColdRecordsDiscarded) {
                return Ok(());
            }
        }
        let (finalized, _) = record::decode(record)?;
        if finalized.number() != number {
            return Err(corruption_error(format!(
                "expected record {number}, received record {}",
                finalized.number()
            )));
        }
        self.append(&finalized)
    }

    fn write_record(&self, finalized: &FinalizedAuction, record: &[u8], header: u32) -> io::Result<()> {
        let _writer = self.lock_writer()?;
        let files = self.writable_files()?;
        self.truncate_uncommitted_tail(&files)?;
        let (count, at) = {
            let inner = self.inner.lock();
            (inner.count, inner.end)
        };
        if finalized.number() < count {
            return Ok(());
        }
        if finalized.number() > count {
            return Err(io::Error::other(format!(
                "cannot append cold record {}: the next one is {count}",
                finalized.number()
            )));
        }
        let entry = IndexEntry::of(finalized, at, record, header);
        let written = files.records.write_at(record, at).and_then(|()| {
            files
                .index
                .write_at(&entry.to_bytes(), INDEX_ENTRY_LEN as u64 * (1 + count))
        });
        if let Err(error) = written {
            // Roll back the partial write, which also frees space on a full disk.
            let _ = files.records.set_len(at);
            let _ = files.index.set_len(INDEX_ENTRY_LEN as u64 * (1 + count));
            return Err(error);
        }
        self.index_record(count, &entry);
        let mut inner = self.inner.lock();
        (inner.count, inner.end) = (count + 1, at + entry.len);
        Ok(())
    }

    /// Syncs both files and returns the number of durable records. Blocks.
    pub(crate) fn sync(&self) -> io::Result<u64> {
        let _writer = self.lock_writer()?;
        let (count, durable) = {
            let inner = self.inner.lock();
            (inner.count, inner.durable)
        };
        if count == durable {
            return Ok(durable);
        }
        #[cfg(feature = "sim")]
        if crate::testing::is_enabled(crate::testing::Mutant::PagedOutUnsynced) {
            return Ok(count);
        }
        let files = self.writable_files()?;
        if let Err(error) = files.records.sync().and_then(|()| files.index.sync()) {
            self.note_failed_sync(&files, &error);
            return Err(error);
        }
        self.inner.lock().durable = count;
        Ok(count)
    }

    fn note_failed_sync(&self, files: &ColdFiles, error: &io::Error) {
        let mut inner = self.inner.lock();
        inner.sync_error = Some(format!("the cold store is read-only after a failed fsync: {error}"));
        let durable = inner.durable;
        drop(inner);
        // The page cache may show data that never reached the disk. Keep `adopt_uncommitted_tail` from adopting it.
        let _ = files.index.set_len(INDEX_ENTRY_LEN as u64 * (1 + durable));
    }

    /// Syncs the store and checks that it has every record of a snapshot that is about to be installed. Blocks.
    pub(crate) fn verify_contains(&self, cold: &ColdSummary) -> io::Result<()> {
        if cold.count == 0 {
            return Ok(());
        }
        #[cfg(feature = "sim")]
        if crate::testing::is_enabled(crate::testing::Mutant::ColdRecordsDiscarded) {
            return Ok(());
        }
        let durable = self.sync()?;
        if durable < cold.count {
            let message = format!(
                "the cold store has {durable} auctions, but the snapshot refers to {}",
                cold.count
            );
            return Err(io::Error::other(message));
        }
        if self.summary_of(cold.count)? == *cold {
            Ok(())
        } else {
            Err(corruption_error("the cold store's digests do not match the snapshot"))
        }
    }

    /// Deletes the files of earlier replicas, once this store has all records that its snapshot refers to. Blocks.
    pub(crate) fn remove_predecessors(&self) {
        // They may hold the only good copy of a record that is corrupt here.
        if !self.is_damaged() {
            // Best effort: the next startup tries again.
            let _ = remove_other_replicas(&self.disk, &self.dir, self.group, self.replica);
        }
    }

    // Reads.

    /// Reads a record's index entry. Blocks.
    pub(crate) fn index_entry(&self, number: u64) -> io::Result<IndexEntry> {
        #[cfg(test)]
        self.index_lookups.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let files = self.readable_files()?;
        let mut bytes = [0; INDEX_ENTRY_LEN];
        let read = read_exact_at(&files.index, &mut bytes, INDEX_ENTRY_LEN as u64 * (1 + number));
        read.map_err(|error| self.classify_read_error(number, error))?;
        IndexEntry::from_bytes(&bytes).ok_or_else(|| self.corrupt_record(number, "corrupt index entry"))
    }

    fn readable_files(&self) -> io::Result<Arc<ColdFiles>> {
        let files = self.inner.lock().files.clone();
        files.ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    /// Reads up to `len` bytes at offset `from` in a record. Blocks.
    fn read_range(&self, entry: &IndexEntry, from: u64, len: usize) -> io::Result<Bytes> {
        let files = self.readable_files()?;
        let len = entry.len.saturating_sub(from).min(len as u64) as usize;
        let mut bytes = vec![0; len];
        read_exact_at(&files.records, &mut bytes, entry.offset + from)?;
        Ok(Bytes::from(bytes))
    }

    fn read_header(&self, number: u64) -> io::Result<(IndexEntry, record::RecordHeader)> {
        let entry = self.index_entry(number)?;
        let bytes = self.read_range(&entry, 0, entry.header_len as usize);
        let bytes = bytes.map_err(|error| self.classify_read_error(number, error))?;
        if crc32c::crc32c(&bytes) != entry.header_crc32c {
            return Err(self.corrupt_record(number, "header checksum mismatch"));
        }
        let header = record::RecordHeader::parse(bytes).map_err(|error| self.corrupt_record(number, error))?;
        Ok((entry, header))
    }

    /// Reads an auction's view from the record header. Blocks.
    pub(crate) fn view(&self, number: u64) -> io::Result<AuctionView> {
        let (entry, header) = self.read_header(number)?;
        self.learn_seller(&entry, &header.view.definition.seller);
        Ok(header.view)
    }

    /// Reads up to `limit` events after version `after`, loading only the chunks that contain them. Blocks.
    pub(crate) fn events(&self, number: u64, after: u64, limit: usize) -> io::Result<Vec<Arc<Event>>> {
        let (entry, header) = self.read_header(number)?;
        let mut events = Vec::new();
        for span in header.events_after(after) {
            if events.len() >= limit {
                break;
            }
            let bytes = self.read_range(&entry, span.at, span.len);
            let bytes = bytes.map_err(|error| self.classify_read_error(number, error))?;
            let chunk = span
                .events(&bytes)
                .map_err(|error| self.corrupt_record(number, error))?;
            events.extend(chunk.into_iter().filter(|event| event.seq > after));
        }
        events.truncate(limit);
        Ok(events)
    }

    /// Loads a whole auction through the cache. Blocks.
    pub(crate) fn load(&self, number: u64) -> io::Result<Arc<FinalizedAuction>> {
        let known = self.inner.lock().cache.get(number);
        if let Some(known) = known {
            return Ok(known);
        }
        let (record, finalized) = self.read_verified(number)?;
        let finalized = Arc::new(finalized);
        self.inner.lock().cache.insert(finalized.clone(), record.len());
        Ok(finalized)
    }

    /// Shrinks the cache of `load` to `max_bytes`, except for auctions requested since the previous call.
    pub(crate) fn trim_cache(&self, max_bytes: u64) {
        let evicted = self.inner.lock().cache.trim(max_bytes);
        drop(evicted);
    }

    /// Loads an auction as plain values. It bypasses the cache, for full scans. Blocks.
    pub(crate) fn parts(&self, number: u64) -> io::Result<AuctionSnapshot> {
        Ok(self.read_verified(number)?.1.snapshot())
    }

    /// Reads and verifies an encoded record, to send it to another replica. Blocks.
    pub(crate) fn read_encoded(&self, number: u64) -> io::Result<Bytes> {
        #[cfg(feature = "sim")]
        crate::testing::count_cold_access("sent");
        Ok(self.read_verified(number)?.0)
    }

    fn read_verified(&self, number: u64) -> io::Result<(Bytes, FinalizedAuction)> {
        let entry = self.index_entry(number)?;
        let bytes = self.read_range(&entry, 0, usize::try_from(entry.len).map_err(io::Error::other)?);
        let bytes = bytes.map_err(|error| self.classify_read_error(number, error))?;
        let finalized = entry
            .decode_verified(number, &bytes)
            .map_err(|error| self.corrupt_record(number, error))?;
        Ok((bytes, finalized))
    }
}
