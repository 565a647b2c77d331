//! The cold store: an append-only file of one replica's settled auctions, which keeps them out of memory and snapshots.
//!
//! ```text
//!   DIR/cold/shard-0007-1f.cold    "RUSHCOLD", version; then the records in order of sequence number (see `record`)
//!   DIR/cold/shard-0007-1f.cidx    the same header padded to 128 bytes; then a 128-byte index entry per record: its
//!                                  location, digest and auction id, and a checksum of these
//!
//!   pager --append, sync--> files --then--> Shard::page_out      an auction is durable before it leaves memory
//!   readers, apply, transfers <--number or id, below F-- files   F = the state's `cold().count`
//! ```
//!
//! **Why no database.** Records are immutable, are appended once and in order, and are deleted only with their replica.
//! Two append-only files need no in-place updates and no repair after a crash. They confine corruption to one replica,
//! and simulations can run them unchanged. The cost is an in-memory index by auction id (`ids`).
//!
//! **Uncommitted tail.** The state's count F defines which records are valid. Records from F on are never read: they
//! were written ahead of a page-out, or arrived for a snapshot that is not installed yet. After a restart they may be
//! incomplete. A replica that replays its log from an older snapshot truncates them and writes the same records again.
//! An interrupted snapshot transfer verifies them one by one and resumes after them (`take_up`).
//!
//! **Corruption.** Startup verifies every index entry below F, and that their digests add up to the sum in the
//! snapshot. Each part of a record has a checksum that is verified on read. A corrupt record is never served
//! (`[cold_damaged]`). The replica is marked as corrupt, stays offline after its next restart and is replaced under a
//! new id.
//!
//! A failed write is rolled back and retried later. After a failed fsync the contents on disk are unknown, so the store
//! is read-only until restart. Auctions then stay in memory, and bidding is unaffected.
//!
//! `pager` decides when to page out. Single auctions cannot be deleted.

mod above;
mod answer;
mod cache;
pub(crate) mod pager;
mod record;
pub(crate) mod salvage;
#[cfg(test)]
mod tests;

use crate::{
    metrics,
    wal::disk::{AnyDisk, Disk, DiskFile, exactly},
};
pub(crate) use answer::Lies;
use auction::{AuctionId, AuctionParts, AuctionView, Cold, Event, Settled, Sum};
use bytes::Bytes;
use cache::AuctionCache;
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    io,
    ops::Bound,
    path::{Path, PathBuf},
    sync::Arc,
};

const MAGIC: [u8; 8] = *b"RUSHCOLD";
const VERSION: u32 = 1;
/// Size of an index entry, and of the index file's header.
const ENTRY: usize = 128;
/// Size of the record file's header.
pub(crate) const HEAD: u64 = 16;
/// Index entries per read.
const AT_ONCE: usize = 2_048;

/// A node's cold store directory.
#[derive(Clone)]
pub(crate) struct ColdDir {
    pub(crate) disk: AnyDisk,
    pub(crate) dir: PathBuf,
}

/// Builds a corruption error.
pub(crate) fn damaged(what: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("[cold_damaged] {what}"))
}

/// An index entry: a record's location, digest and auction id.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Place {
    pub(crate) id: AuctionId,
    pub(crate) digest: [u8; 32],
    at: u64,
    pub(crate) len: u64,
    head: u32,
    head_crc32c: u32,
}

impl Place {
    fn to_bytes(&self) -> [u8; ENTRY] {
        let mut out = [0; ENTRY];
        out[..8].copy_from_slice(&self.at.to_le_bytes());
        out[8..16].copy_from_slice(&self.len.to_le_bytes());
        out[16..20].copy_from_slice(&self.head.to_le_bytes());
        out[20..24].copy_from_slice(&self.head_crc32c.to_le_bytes());
        out[24..56].copy_from_slice(&self.digest);
        let id = self.id.as_str().as_bytes();
        // An id is at most 64 bytes long.
        out[56] = id.len() as u8;
        out[60..60 + id.len()].copy_from_slice(id);
        let crc = crc32c::crc32c(&out[..124]);
        out[124..].copy_from_slice(&crc.to_le_bytes());
        out
    }

    /// Decodes `record` and verifies it against this index entry.
    fn proves(&self, number: u64, record: &[u8]) -> Result<Settled, String> {
        let (settled, head) = record::decode(record).map_err(|error| error.to_string())?;
        if head != self.head || crc32c::crc32c(&record[..head as usize]) != self.head_crc32c {
            return Err("its head fails the checksum".into());
        }
        if settled.number() != number || *settled.digest() != self.digest {
            return Err("it isn't what its digest says".into());
        }
        Ok(settled)
    }

    fn from_bytes(bytes: &[u8]) -> Option<Place> {
        let word = |at: usize| Some(u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?));
        let long = |at: usize| Some(u64::from_le_bytes(*bytes.get(at..)?.first_chunk()?));
        if word(124)? != crc32c::crc32c(bytes.get(..124)?) {
            return None;
        }
        let id = bytes.get(60..60 + usize::from(bytes[56]))?;
        Some(Place {
            id: AuctionId::parse(std::str::from_utf8(id).ok()?)?,
            digest: *bytes.get(24..)?.first_chunk()?,
            at: long(0)?,
            len: long(8)?,
            head: word(16)?,
            head_crc32c: word(20)?,
        })
    }
}

fn head_of() -> [u8; HEAD as usize] {
    let mut head = [0; HEAD as usize];
    head[..8].copy_from_slice(&MAGIC);
    head[8..12].copy_from_slice(&VERSION.to_le_bytes());
    head
}

struct Files<F> {
    records: F,
    index: F,
}

struct Inner<F> {
    files: Option<Arc<Files<F>>>,
    /// Records written.
    count: u64,
    /// Records synced.
    durable: u64,
    /// The append offset in the record file.
    end: u64,
    ids: BTreeMap<AuctionId, u64>,
    cache: AuctionCache,
    /// The files may have an unverified tail beyond `count`, from before the last restart.
    above: bool,
    /// The fsync error that made the store read-only.
    sick: Option<String>,
}

/// One replica's settled auctions on disk.
pub(crate) struct ColdStore<D: Disk = AnyDisk> {
    disk: D,
    group: u32,
    replica: u64,
    dir: PathBuf,
    records: PathBuf,
    index: PathBuf,
    inner: Mutex<Inner<D::File>>,
    /// Serializes writers.
    writing: Mutex<()>,
    /// The number of index lookups.
    #[cfg(test)]
    pub(crate) looked: std::sync::atomic::AtomicUsize,
}

fn prefix(group: u32) -> String {
    format!("shard-{group:04}-")
}

fn own_prefix(group: u32, replica: u64) -> String {
    format!("{}{replica:x}.", prefix(group))
}

/// Returns a predicate that matches the files of the group's other replicas.
fn is_former(group: u32, replica: u64) -> impl Fn(&str) -> bool {
    let (of, own) = (prefix(group), own_prefix(group, replica));
    move |name| name.starts_with(&of) && !name.starts_with(&own)
}

/// Durably deletes the files of all replicas of `group`.
pub(crate) fn clear<D: Disk>(disk: &D, dir: &Path, group: u32) -> io::Result<()> {
    let of = prefix(group);
    remove(disk, dir, |name| name.starts_with(&of)).map(drop)
}

/// Durably deletes the files of all replicas of `group` except `but`.
fn drop_former<D: Disk>(disk: &D, dir: &Path, group: u32, but: u64) -> io::Result<()> {
    remove(disk, dir, is_former(group, but)).map(drop)
}

/// Durably deletes the files of groups that are not `wanted`, and returns their number. A crash between removing a
/// replica and clearing its files would otherwise leak them.
pub(crate) fn sweep<D: Disk>(disk: &D, dir: &Path, wanted: impl Fn(u32) -> bool) -> io::Result<usize> {
    let group = |name: &str| name.strip_prefix("shard-")?.split_once('-')?.0.parse().ok();
    remove(disk, dir, |name| group(name).is_some_and(|group| !wanted(group)))
}

fn remove<D: Disk>(disk: &D, dir: &Path, goes: impl Fn(&str) -> bool) -> io::Result<usize> {
    let names = match disk.names(dir) {
        Ok(names) => names,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        Err(error) => return Err(error),
    };
    let mut gone = 0;
    for name in names.iter().filter(|name| goes(name)) {
        disk.remove(&dir.join(name))?;
        gone += 1;
    }
    if gone > 0 {
        disk.sync_dir(dir)?;
    }
    Ok(gone)
}

#[cfg(test)]
impl ColdStore {
    /// An empty store, for tests in which no auction settles.
    pub(crate) fn none() -> ColdStore {
        let dir = Path::new("/there/is/no/such/folder");
        ColdStore::open(AnyDisk::Os, dir, 1, 1, &Cold::default()).unwrap_or_else(|error| panic!("{error}"))
    }
}

impl<D: Disk> ColdStore<D>
where
    D::File: Sync,
{
    /// Opens the store of a replica whose snapshot refers to `cold`. Later records are not read yet. Blocks.
    ///
    /// The files of the group's earlier replicas stay until this one has caught up (`drop_former`). The replacement of
    /// a corrupt replica starts empty, and unsafe recovery may still need the old records (`salvage`).
    pub(crate) fn open(disk: D, dir: &Path, group: u32, replica: u64, cold: &Cold) -> io::Result<ColdStore<D>> {
        let name = |ending: &str| dir.join(format!("{}{ending}", own_prefix(group, replica)));
        let store = ColdStore {
            records: name("cold"),
            index: name("cidx"),
            dir: dir.to_owned(),
            disk,
            group,
            replica,
            inner: Mutex::new(Inner {
                files: None,
                count: 0,
                durable: 0,
                end: HEAD,
                ids: BTreeMap::new(),
                cache: AuctionCache::default(),
                above: false,
                sick: None,
            }),
            writing: Mutex::new(()),
            #[cfg(test)]
            looked: std::sync::atomic::AtomicUsize::default(),
        };
        if cold.count > 0 {
            store.recover(cold)?;
            drop_former(&store.disk, dir, group, replica)?;
        } else if let Ok(files) = store.find_files() {
            let mut inner = store.inner.lock();
            (inner.files, inner.above) = (Some(Arc::new(files)), true);
        } else {
            // No snapshot refers to these files, so deleting them loses nothing.
            let own = own_prefix(group, replica);
            remove(&store.disk, &store.dir, |name| name.starts_with(&own))?;
        }
        Ok(store)
    }

    /// Opens both files and checks their headers.
    fn find_files(&self) -> io::Result<Files<D::File>> {
        let open = |path: &Path| {
            self.disk.open(path).map_err(|error| match error.kind() {
                io::ErrorKind::NotFound => damaged(format!("{} is gone", path.display())),
                _ => error,
            })
        };
        let files = Files {
            records: open(&self.records)?,
            index: open(&self.index)?,
        };
        for (file, path) in [(&files.records, &self.records), (&files.index, &self.index)] {
            let mut head = [0; HEAD as usize];
            exactly(file, &mut head, 0).map_err(|_| damaged(format!("{} has no head", path.display())))?;
            if head != head_of() {
                return Err(damaged(format!("{} is no file of this version", path.display())));
            }
        }
        Ok(files)
    }

    fn recover(&self, cold: &Cold) -> io::Result<()> {
        let files = self.find_files()?;
        let (mut sum, mut end, mut ids) = (Sum::default(), HEAD, BTreeMap::new());
        self.walk(&files, cold.count, |number, place| {
            if place.at != end || u64::from(place.head) > place.len {
                return Err(damaged(format!("record {number} doesn't follow the one before")));
            }
            end += place.len;
            sum = sum.plus(&place.digest);
            ids.insert(place.id, number);
            Ok(())
        })?;
        if sum != cold.sum || ids.len() as u64 != cold.count || files.records.len()? < end {
            return Err(damaged(format!(
                "{}: the first {} records aren't those that the snapshot names",
                self.records.display(),
                cold.count
            )));
        }
        let mut inner = self.inner.lock();
        (inner.count, inner.durable, inner.end, inner.ids) = (cold.count, cold.count, end, ids);
        (inner.files, inner.above) = (Some(Arc::new(files)), true);
        Ok(())
    }

    /// Calls `each` for every index entry below `upto`.
    fn walk(
        &self,
        files: &Files<D::File>,
        upto: u64,
        mut each: impl FnMut(u64, Place) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut number = 0;
        let mut piece = vec![0; ENTRY * AT_ONCE];
        while number < upto {
            let many = usize::try_from(upto - number).unwrap_or(AT_ONCE).min(AT_ONCE);
            let piece = &mut piece[..many * ENTRY];
            exactly(&files.index, piece, ENTRY as u64 * (1 + number))
                .map_err(|_| damaged(format!("{} ends too early", self.index.display())))?;
            for bytes in piece.chunks_exact(ENTRY) {
                let place = Place::from_bytes(bytes)
                    .ok_or_else(|| damaged(format!("{}: entry {number}", self.index.display())))?;
                each(number, place)?;
                number += 1;
            }
        }
        Ok(())
    }

    // Writes.

    fn files(&self) -> io::Result<Arc<Files<D::File>>> {
        if let Some(why) = &self.inner.lock().sick {
            return Err(io::Error::other(why.clone()));
        }
        if let Some(files) = self.inner.lock().files.clone() {
            return Ok(files);
        }
        self.disk.make_dir(&self.dir)?;
        if let Some(above) = self.dir.parent() {
            self.disk.sync_dir(above)?;
        }
        let files = Files {
            records: self.disk.create(&self.records)?,
            index: self.disk.create(&self.index)?,
        };
        files.records.write_at(&head_of(), 0)?;
        let mut first = [0; ENTRY];
        first[..HEAD as usize].copy_from_slice(&head_of());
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
        self.inner.lock().end - HEAD
    }

    /// Appends a settled auction, unless it is already stored. Its number must be the next one. Blocks.
    pub(crate) fn append(&self, settled: &Settled) -> io::Result<()> {
        if settled.number() < self.count() {
            return Ok(());
        }
        let (record, head) = record::encode(settled);
        self.put(settled, &record, head)
    }

    /// Verifies a record from another replica, re-encodes it and appends it. Blocks.
    pub(crate) fn take(&self, number: u64, record: &[u8]) -> io::Result<()> {
        #[cfg(feature = "sim")]
        {
            crate::sim::met_cold("taken");
            if crate::sim::planted(crate::sim::Plant::ColdLeftBehind) {
                return Ok(());
            }
        }
        let (settled, _) = record::decode(record)?;
        if settled.number() != number {
            return Err(damaged(format!("record {number} says that it is {}", settled.number())));
        }
        self.append(&settled)
    }

    fn put(&self, settled: &Settled, record: &[u8], head: u32) -> io::Result<()> {
        let _one = self.writing.lock();
        let files = self.files()?;
        self.cut(&files)?;
        let (count, at) = {
            let inner = self.inner.lock();
            (inner.count, inner.end)
        };
        if settled.number() < count {
            return Ok(());
        }
        if settled.number() > count {
            return Err(io::Error::other(format!("record {} before {count}", settled.number())));
        }
        let place = Place {
            id: settled.id().clone(),
            digest: *settled.digest(),
            at,
            len: record.len() as u64,
            head,
            head_crc32c: crc32c::crc32c(&record[..head as usize]),
        };
        let written = files
            .records
            .write_at(record, at)
            .and_then(|()| files.index.write_at(&place.to_bytes(), ENTRY as u64 * (1 + count)));
        if let Err(error) = written {
            // Roll back the partial write, which also frees space on a full disk.
            let _ = files.records.set_len(at);
            let _ = files.index.set_len(ENTRY as u64 * (1 + count));
            return Err(error);
        }
        let mut inner = self.inner.lock();
        inner.ids.insert(place.id, count);
        (inner.count, inner.end) = (count + 1, at + place.len);
        Ok(())
    }

    /// Syncs both files and returns the number of durable records. Blocks.
    pub(crate) fn sync(&self) -> io::Result<u64> {
        let _one = self.writing.lock();
        let (count, durable) = {
            let inner = self.inner.lock();
            (inner.count, inner.durable)
        };
        if count == durable {
            return Ok(durable);
        }
        #[cfg(feature = "sim")]
        if crate::sim::planted(crate::sim::Plant::PagedOutUnsynced) {
            return Ok(count);
        }
        let files = self.files()?;
        if let Err(error) = files.records.sync().and_then(|()| files.index.sync()) {
            self.inner.lock().sick = Some(format!("an fsync of settled auctions failed: {error}"));
            // The page cache may show data that never reached the disk. Keep `take_up` from adopting it.
            let _ = files.index.set_len(ENTRY as u64 * (1 + durable));
            return Err(error);
        }
        self.inner.lock().durable = count;
        Ok(count)
    }

    /// Syncs the store and checks that it has every record of a snapshot that is about to be installed. Blocks.
    pub(crate) fn holds(&self, cold: &Cold) -> io::Result<()> {
        if cold.count == 0 {
            return Ok(());
        }
        #[cfg(feature = "sim")]
        if crate::sim::planted(crate::sim::Plant::ColdLeftBehind) {
            return Ok(());
        }
        let durable = self.sync()?;
        if durable < cold.count {
            let what = format!(
                "{durable} settled auctions are here, and the snapshot names {}",
                cold.count
            );
            return Err(io::Error::other(what));
        }
        let (files, mut sum) = (self.open_files()?, Sum::default());
        let walked = self.walk(&files, cold.count, |_, place| {
            sum = sum.plus(&place.digest);
            Ok(())
        });
        walked.map_err(|error| match error.kind() {
            // Mark the replica as corrupt. Otherwise the leader would resend this snapshot forever.
            io::ErrorKind::InvalidData => self.bad(error),
            _ => error,
        })?;
        if sum == cold.sum {
            Ok(())
        } else {
            Err(damaged("the settled auctions here aren't those of the snapshot"))
        }
    }

    /// Deletes the files of earlier replicas, once this store has all records that its snapshot refers to. Blocks.
    pub(crate) fn succeed(&self) {
        // Best effort: the next startup tries again.
        let _ = drop_former(&self.disk, &self.dir, self.group, self.replica);
    }

    /// Renames the files of earlier replicas to `lost-NNNN-*`, which nothing reads or deletes. After an unsafe recovery
    /// that dropped unreadable auctions, they are the only remaining trace of them. Blocks.
    pub(crate) fn set_aside(&self) -> io::Result<()> {
        let former = is_former(self.group, self.replica);
        for name in self.disk.names(&self.dir)? {
            if let Some(rest) = name.strip_prefix("shard-")
                && former(&name)
            {
                self.disk
                    .rename(&self.dir.join(&name), &self.dir.join(format!("lost-{rest}")))?;
            }
        }
        self.disk.sync_dir(&self.dir)
    }

    /// Marks the replica as corrupt by renaming its index, so that it stays offline after the next restart. Blocks.
    fn condemn(&self) {
        // Best effort: otherwise the corruption is detected again at the next read of that record.
        let _ = self.disk.rename(&self.index, &self.index.with_extension("damaged"));
        let _ = self.disk.sync_dir(&self.dir);
    }

    // Reads. `below` is the state's cold count; records from there on are invisible.

    /// Returns an auction's record number, if it is less than `below`.
    pub(crate) fn find(&self, auction: &AuctionId, below: u64) -> Option<u64> {
        if below == 0 {
            return None;
        }
        let number = self.inner.lock().ids.get(auction).copied();
        number.filter(|number| *number < below)
    }

    /// Returns up to `many` cold auction ids after `after`, sorted by id, with their record numbers.
    pub(crate) fn ids(&self, after: Option<&AuctionId>, many: usize, below: u64) -> Vec<(AuctionId, u64)> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let inner = self.inner.lock();
        let range = inner.ids.range::<AuctionId, _>((from, Bound::Unbounded));
        let cold = range.filter(|(_, number)| **number < below);
        cold.take(many).map(|(id, number)| (id.clone(), *number)).collect()
    }

    /// Reads a record's index entry. Blocks.
    pub(crate) fn place(&self, number: u64) -> io::Result<Place> {
        #[cfg(test)]
        self.looked.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let files = self.open_files()?;
        let mut bytes = [0; ENTRY];
        let read = exactly(&files.index, &mut bytes, ENTRY as u64 * (1 + number));
        read.map_err(|error| self.unread(number, error))?;
        Place::from_bytes(&bytes).ok_or_else(|| self.broken(number, "its entry of the index"))
    }

    fn open_files(&self) -> io::Result<Arc<Files<D::File>>> {
        let files = self.inner.lock().files.clone();
        files.ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn broken(&self, number: u64, what: impl std::fmt::Display) -> io::Error {
        self.bad(damaged(format!("{}: record {number}: {what}", self.records.display())))
    }

    fn bad(&self, error: io::Error) -> io::Error {
        metrics::cold_damaged();
        #[cfg(feature = "sim")]
        crate::sim::met_cold("damaged");
        tracing::error!(%error, "a settled auction can't be read");
        self.condemn();
        error
    }

    /// Treats EIO and a truncated file as corruption. Otherwise the same error would recur after every restart.
    fn unread(&self, number: u64, error: io::Error) -> io::Error {
        let bad_sector = error.raw_os_error() == Some(rustix::io::Errno::IO.raw_os_error());
        if bad_sector || error.kind() == io::ErrorKind::UnexpectedEof {
            self.broken(number, error)
        } else {
            error
        }
    }

    /// Reads up to `len` bytes at offset `from` in a record. Blocks.
    fn piece(&self, place: &Place, from: u64, len: usize) -> io::Result<Bytes> {
        let files = self.open_files()?;
        let len = place.len.saturating_sub(from).min(len as u64) as usize;
        let mut bytes = vec![0; len];
        exactly(&files.records, &mut bytes, place.at + from)?;
        Ok(Bytes::from(bytes))
    }

    fn head(&self, number: u64) -> io::Result<(Place, record::Head)> {
        let place = self.place(number)?;
        let bytes = self.piece(&place, 0, place.head as usize);
        let bytes = bytes.map_err(|error| self.unread(number, error))?;
        if crc32c::crc32c(&bytes) != place.head_crc32c {
            return Err(self.broken(number, "its head fails the checksum"));
        }
        let head = record::Head::read(bytes).map_err(|error| self.broken(number, error))?;
        Ok((place, head))
    }

    /// Reads an auction's view from the record header. Blocks.
    pub(crate) fn view(&self, number: u64) -> io::Result<AuctionView> {
        Ok(self.head(number)?.1.view)
    }

    /// Reads up to `limit` events after version `after`, loading only the chunks that contain them. Blocks.
    pub(crate) fn events(&self, number: u64, after: u64, limit: usize) -> io::Result<Vec<Arc<Event>>> {
        let (place, head) = self.head(number)?;
        let mut events = Vec::new();
        for span in head.events_after(after) {
            if events.len() >= limit {
                break;
            }
            let bytes = self.piece(&place, span.at, span.len);
            let bytes = bytes.map_err(|error| self.unread(number, error))?;
            let some = span.events(&bytes).map_err(|error| self.broken(number, error))?;
            events.extend(some.into_iter().filter(|event| event.seq > after));
        }
        events.truncate(limit);
        Ok(events)
    }

    /// Loads a whole auction through the cache. Blocks.
    pub(crate) fn load(&self, number: u64) -> io::Result<Arc<Settled>> {
        let known = self.inner.lock().cache.get(number);
        if let Some(known) = known {
            return Ok(known);
        }
        let (record, settled) = self.checked(number)?;
        let settled = Arc::new(settled);
        self.inner.lock().cache.insert(settled.clone(), record.len());
        Ok(settled)
    }

    /// Shrinks the cache of `load` to `max_bytes`, except for auctions requested since the previous call.
    pub(crate) fn trim_cache(&self, max_bytes: u64) {
        let evicted = self.inner.lock().cache.trim(max_bytes);
        drop(evicted);
    }

    /// Loads an auction as plain values. It bypasses the cache, for full scans. Blocks.
    pub(crate) fn parts(&self, number: u64) -> io::Result<AuctionParts> {
        Ok(self.checked(number)?.1.parts())
    }

    /// Reads and verifies an encoded record, to send it to another replica. Blocks.
    pub(crate) fn record(&self, number: u64) -> io::Result<Bytes> {
        #[cfg(feature = "sim")]
        crate::sim::met_cold("sent");
        Ok(self.checked(number)?.0)
    }

    fn checked(&self, number: u64) -> io::Result<(Bytes, Settled)> {
        let place = self.place(number)?;
        let bytes = self.piece(&place, 0, usize::try_from(place.len).map_err(io::Error::other)?);
        let bytes = bytes.map_err(|error| self.unread(number, error))?;
        let settled = place.proves(number, &bytes).map_err(|what| self.broken(number, what))?;
        Ok((bytes, settled))
    }
}
