//! The pack files of one store. All of the crate's I/O is here.

use super::cache::{BlockCache, StoreCache};
use crate::{
    error::{corrupt, revoked},
    format::{block::Location, boundary::BlockSizes, frame::MAX_FRAME_BYTES},
};
use bytes::Bytes;
use disk::{AnyDisk, AnyFile, Disk, DiskFile, bad_sector};
use parking_lot::Mutex;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt, io,
    ops::Range,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

static ZEROS: [u8; 64 << 10] = [0; 64 << 10];

/// Where a store keeps its packs, and its limits.
#[derive(Clone)]
pub struct StoreConfig {
    /// Its syncs must be durable on return.
    pub disk: AnyDisk,
    /// Is created with the first pack. Several stores may share it.
    pub dir: PathBuf,
    /// Packs are called `NAME-00000042.pack`.
    pub name: String,
    /// The node's cache.
    pub cache: BlockCache,
    /// A pack of this size takes no more blocks.
    pub pack_bytes: u64,
    /// Where blocks end.
    pub block_sizes: BlockSizes,
    /// `Store::reclaim` zeroes dead extents when there are more. Each adds about four bytes to the state.
    pub max_dead_extents: usize,
}

impl StoreConfig {
    /// A configuration with the default limits.
    pub fn new(disk: AnyDisk, dir: impl Into<PathBuf>, name: impl Into<String>, cache: BlockCache) -> StoreConfig {
        StoreConfig {
            disk,
            dir: dir.into(),
            name: name.into(),
            cache,
            pack_bytes: 64 << 20,
            block_sizes: BlockSizes::default(),
            max_dead_extents: 8192,
        }
    }

    pub(crate) fn pack_path(&self, pack: u32) -> PathBuf {
        self.dir.join(format!("{}-{pack:08}.pack", self.name))
    }
}

/// The name of the store that a file belongs to, if it is a pack.
pub fn store_of_pack(file_name: &str) -> Option<&str> {
    parse_file_name(file_name).map(|(store, _)| store)
}

fn parse_file_name(file_name: &str) -> Option<(&str, u32)> {
    let (store, digits) = file_name.strip_suffix(".pack")?.rsplit_once('-')?;
    let pack: u32 = digits.parse().ok()?;
    (digits == format!("{pack:08}")).then_some((store, pack))
}

/// Creates a file without a name for the pack with this number.
pub(crate) type CreateUnlinked = Box<dyn Fn(u32) -> io::Result<AnyFile> + Send + Sync>;

pub(crate) enum Backing {
    Durable,
    ReadOnly,
    /// Packs exist only while they are open, and are never synced.
    Unlinked(CreateUnlinked),
}

pub(crate) struct PackFiles {
    pub(crate) config: StoreConfig,
    pub(crate) cache: StoreCache,
    /// The packs in which a read has met corruption, until `Store::find_unreadable` has searched them.
    pub(crate) suspects: Mutex<BTreeSet<u32>>,
    unlinked: Mutex<BTreeMap<u32, Arc<AnyFile>>>,
    backing: Backing,
    is_closed: AtomicBool,
    /// Is held during each change of a file, so that `close` can wait for it.
    mutation: Mutex<()>,
}

impl PackFiles {
    pub(crate) fn new(config: StoreConfig, backing: Backing) -> PackFiles {
        PackFiles {
            cache: StoreCache::new(&config.cache),
            config,
            suspects: Mutex::default(),
            unlinked: Mutex::default(),
            backing,
            is_closed: AtomicBool::new(false),
            mutation: Mutex::default(),
        }
    }

    fn is_unlinked(&self) -> bool {
        matches!(self.backing, Backing::Unlinked(_))
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::SeqCst)
    }

    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
        let _mutation = self.mutation.lock();
        self.cache.evict_all();
        self.unlinked.lock().clear();
    }

    pub(crate) fn check_writable(&self) -> io::Result<()> {
        if self.is_closed() {
            return Err(revoked());
        }
        self.check_not_read_only()
    }

    fn check_not_read_only(&self) -> io::Result<()> {
        if matches!(self.backing, Backing::ReadOnly) {
            let message = format!("the block store {} was opened read-only", self.config.name);
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, message));
        }
        Ok(())
    }

    fn mutate<T>(&self, change: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let _mutation = self.mutation.lock();
        self.check_writable()?;
        change()
    }

    /// Turns the errors that mean lost data into `InvalidData`.
    fn classify(&self, pack: u32, error: io::Error) -> io::Error {
        let path = self.config.pack_path(pack);
        let classified = match error.kind() {
            _ if self.is_closed() => revoked(),
            io::ErrorKind::NotFound => corrupt(format_args!("{} is missing", path.display())),
            io::ErrorKind::UnexpectedEof => corrupt(format_args!("{} was truncated", path.display())),
            _ => bad_sector::classify(&path, error),
        };
        if classified.kind() == io::ErrorKind::InvalidData {
            self.suspects.lock().insert(pack);
        }
        classified
    }

    pub(crate) fn corrupt_block(&self, location: Location, reason: impl fmt::Display) -> io::Error {
        self.suspects.lock().insert(location.pack);
        let path = self.config.pack_path(location.pack);
        corrupt(format_args!(
            "the block at {} in {} is corrupt: {reason}",
            location.offset,
            path.display()
        ))
    }

    /// Opens a pack past the cache, so that a deleted file is noticed.
    fn open(&self, pack: u32) -> io::Result<Arc<AnyFile>> {
        let file = if self.is_unlinked() {
            self.unlinked
                .lock()
                .get(&pack)
                .cloned()
                .ok_or_else(|| io::ErrorKind::NotFound.into())
        } else {
            self.config.disk.open(&self.config.pack_path(pack)).map(Arc::new)
        };
        file.map_err(|error| self.classify(pack, error))
    }

    /// Opens a pack, and checks that it has at least `len` bytes.
    pub(crate) fn open_checked(&self, pack: u32, len: u64) -> io::Result<Arc<AnyFile>> {
        let file = self.open(pack)?;
        if file.len()? < len {
            return Err(self.classify(pack, io::ErrorKind::UnexpectedEof.into()));
        }
        Ok(file)
    }

    /// Reads a frame, and verifies its checksum.
    pub(crate) fn read(&self, location: Location) -> io::Result<Bytes> {
        if location.len as usize > MAX_FRAME_BYTES {
            return Err(self.corrupt_block(location, "it is too large"));
        }
        let file = match self.cache.file(location.pack) {
            Some(file) => file,
            None => {
                let file = self.open(location.pack)?;
                self.cache.insert_file(location.pack, file.clone());
                file
            }
        };
        let mut frame = vec![0; location.len as usize];
        disk::read_exact_at(&*file, &mut frame, location.offset)
            .map_err(|error| self.classify(location.pack, error))?;
        self.cache.count(|stats| {
            stats.blocks_read += 1;
            stats.bytes_read += u64::from(location.len);
        });
        if crc32c::crc32c(&frame) != location.crc32c {
            return Err(self.corrupt_block(location, "it fails its checksum"));
        }
        Ok(frame.into())
    }

    pub(crate) fn create(&self, pack: u32) -> io::Result<Arc<AnyFile>> {
        self.mutate(|| {
            if let Backing::Unlinked(create) = &self.backing {
                let file = Arc::new(create(pack)?);
                self.unlinked.lock().insert(pack, file.clone());
                return Ok(file);
            }
            self.config.disk.create_dir_all(&self.config.dir)?;
            self.config.disk.create(&self.config.pack_path(pack)).map(Arc::new)
        })
    }

    pub(crate) fn write(&self, file: &AnyFile, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.mutate(|| file.write_at(bytes, offset))
    }

    pub(crate) fn sync(&self, file: &AnyFile) -> io::Result<()> {
        if self.is_unlinked() { Ok(()) } else { file.sync() }
    }

    /// Makes the names of new packs durable, and that of their directory, which may be new too.
    pub(crate) fn sync_names(&self) -> io::Result<()> {
        if self.is_unlinked() {
            return Ok(());
        }
        let dirs = self.config.dir.ancestors().take(2);
        dirs.filter(|dir| !dir.as_os_str().is_empty())
            .try_for_each(|dir| self.config.disk.sync_dir(dir))
    }

    pub(crate) fn has_free_space(&self, bytes: u64) -> bool {
        self.is_unlinked()
            || self
                .config
                .disk
                .free_space(&self.config.dir)
                .is_ok_and(|free| free >= bytes)
    }

    /// Durably overwrites extents with zeros, and evicts their blocks.
    pub(crate) fn zero(&self, pack: u32, extents: impl Iterator<Item = Range<u64>>) -> io::Result<()> {
        let file = self.open(pack)?;
        for extent in extents {
            self.cache.evict_blocks(pack, extent.clone());
            for offset in extent.clone().step_by(ZEROS.len()) {
                let len = ZEROS.len().min((extent.end - offset) as usize);
                self.write(&file, &ZEROS[..len], offset)?;
            }
            self.cache
                .count(|stats| stats.bytes_zeroed += extent.end - extent.start);
        }
        self.sync(&file)
    }

    /// Needs no sync: if a crash brings the pack back, the next start deletes it.
    pub(crate) fn remove(&self, pack: u32) -> io::Result<()> {
        self.mutate(|| self.unlink(pack))
    }

    fn unlink(&self, pack: u32) -> io::Result<()> {
        self.cache.evict_pack(pack);
        if self.is_unlinked() {
            self.unlinked.lock().remove(&pack);
            return Ok(());
        }
        match self.config.disk.remove(&self.config.pack_path(pack)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }

    fn list(&self) -> io::Result<Vec<u32>> {
        if self.is_unlinked() {
            return Ok(self.unlinked.lock().keys().copied().collect());
        }
        let names = match self.config.disk.list_dir(&self.config.dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            names => names?,
        };
        let packs = names.iter().filter_map(|name| parse_file_name(name));
        Ok(packs
            .filter(|(store, _)| *store == self.config.name)
            .map(|(_, pack)| pack)
            .collect())
    }

    /// Truncates packs to `lengths`, and deletes the store's other packs. Needs no sync, because every start does it.
    pub(crate) fn trim(&self, lengths: &BTreeMap<u32, u64>) -> io::Result<()> {
        for pack in self.list()? {
            let Some(&len) = lengths.get(&pack) else {
                self.remove(pack)?;
                continue;
            };
            self.cache.evict_blocks(pack, len..u64::MAX);
            let file = self.open(pack)?;
            if file.len()? > len {
                self.mutate(|| file.set_len(len))?;
            }
        }
        Ok(())
    }
}
