//! A redb storage backend that verifies every block it reads. redb checks its own checksums only in a full scan, and a
//! write gives a corrupt page a valid one. A checksum on each row would miss a corrupt key or branch that hides the
//! row.
//!
//! The checksums are in a second file, eight bytes for each block, so the database stays a plain redb file. They are
//! never fsynced. A mismatch can therefore also follow a power failure, or a write by an older release. It only makes
//! the file suspect, and redb's integrity check then decides.

use parking_lot::Mutex;
use redb::{BackendError, StorageBackend, backends::FileBackend};
use std::{
    fs::{self, File},
    io::{self, BufReader, BufWriter, Read as _, Write as _},
    ops::Bound::Unbounded,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    sync::{
        Arc, LazyLock,
        atomic::{AtomicBool, Ordering},
    },
};
use xxhash_rust::xxh3::xxh3_64;

/// redb's page size. A larger page is a run of blocks.
pub(super) const BLOCK_BYTES: usize = 4_096;
const CHECKSUM_BYTES: usize = size_of::<u64>();

/// Zero for a block of zeros, so both files can grow without being written.
pub(super) fn checksum(block: &[u8]) -> u64 {
    static OF_ZEROS: LazyLock<u64> = LazyLock::new(|| xxh3_64(&[0; BLOCK_BYTES]));
    xxh3_64(block) ^ *OF_ZEROS
}

fn encoded_checksums(blocks: &[u8]) -> Vec<u8> {
    let checksums = blocks.chunks(BLOCK_BYTES).map(checksum);
    checksums.flat_map(u64::to_le_bytes).collect()
}

fn checksum_offset(data_offset: u64) -> u64 {
    data_offset / BLOCK_BYTES as u64 * CHECKSUM_BYTES as u64
}

pub(super) fn checksums_path(database: &Path) -> PathBuf {
    database.with_extension("sums")
}

/// The stored checksum of each block. Empty if they cannot be read.
pub(super) fn read_checksums(database: &Path) -> Vec<u64> {
    let bytes = fs::read(checksums_path(database)).unwrap_or_default();
    bytes.as_chunks().0.iter().copied().map(u64::from_le_bytes).collect()
}

/// Computes the checksums of a closed database, which must be known to be intact.
pub(super) fn write_checksums(database: &Path) -> io::Result<()> {
    let data = File::open(database)?;
    let block_count = data.metadata()?.len() / BLOCK_BYTES as u64;
    let mut data = BufReader::with_capacity(64 * BLOCK_BYTES, data);
    let mut checksums = BufWriter::new(File::create(checksums_path(database))?);
    let mut block = [0; BLOCK_BYTES];
    for _ in 0..block_count {
        data.read_exact(&mut block)?;
        checksums.write_all(&checksum(&block).to_le_bytes())?;
    }
    checksums.flush()
}

/// An exclusive lock on a database file. It is a byte-range lock, because redb's own opens ignore `flock`.
#[derive(Debug)]
pub(super) struct FileLock(FileBackend);

impl FileLock {
    /// Fails with `WouldBlock` if the file is open elsewhere.
    pub(super) fn acquire(database: &Path) -> io::Result<FileLock> {
        let file = FileBackend::new(File::options().read(true).write(true).open(database)?);
        if file.try_lock_range(Unbounded, Unbounded).map_err(io::Error::other)? {
            Ok(FileLock(file))
        } else {
            Err(io::ErrorKind::WouldBlock.into())
        }
    }

    fn release(&self) -> Result<(), BackendError> {
        self.0.close()
    }
}

impl Drop for FileLock {
    /// Closing the descriptor would not release the lock while a forked child still has a copy.
    fn drop(&mut self) {
        let _ = self.release();
    }
}

#[derive(Debug)]
struct Files {
    data: File,
    checksums: File,
    lock: FileLock,
    /// Keeps a scrub from seeing a block without its new checksum. redb itself reads no page while it writes it.
    writing: Mutex<()>,
    is_suspect: Arc<AtomicBool>,
}

/// A database file and its checksums. Clones share them.
#[derive(Clone, Debug)]
pub(super) struct CheckedFile(Arc<Files>);

impl CheckedFile {
    /// Locks the file and verifies its header. Each failed read sets `is_suspect`.
    pub(super) fn open(database: &Path, is_suspect: Arc<AtomicBool>) -> io::Result<CheckedFile> {
        let open = |path: &Path| File::options().read(true).write(true).open(path);
        let file = CheckedFile(Arc::new(Files {
            data: open(database)?,
            checksums: open(&checksums_path(database))?,
            lock: FileLock::acquire(database)?,
            writing: Mutex::default(),
            is_suspect,
        }));
        file.read_blocks(0, &mut [0; BLOCK_BYTES])?;
        Ok(file)
    }

    /// Verifies up to `bytes` from `offset`, whether or not redb uses them. Returns false at the end of the file.
    pub(super) fn scrub(&self, offset: u64, bytes: usize) -> io::Result<bool> {
        let _no_write = self.0.writing.lock();
        let left = self.0.data.metadata()?.len().saturating_sub(offset);
        self.read_blocks(offset, &mut vec![0; left.min(bytes as u64) as usize])?;
        Ok(left > bytes as u64)
    }

    fn read_blocks(&self, offset: u64, blocks: &mut [u8]) -> io::Result<()> {
        let mut read = || {
            let mut stored = vec![0; blocks.len().div_ceil(BLOCK_BYTES) * CHECKSUM_BYTES];
            self.0.data.read_exact_at(blocks, offset)?;
            self.0.checksums.read_exact_at(&mut stored, checksum_offset(offset))?;
            if stored == encoded_checksums(blocks) {
                return Ok(());
            }
            Err(io::Error::other(format!("wrong checksum at offset {offset}")))
        };
        read().inspect_err(|_| self.0.is_suspect.store(true, Ordering::Relaxed))
    }

    /// The whole blocks around a range, and the range's start within them.
    fn read_around(&self, offset: u64, len: usize) -> io::Result<(Vec<u8>, usize)> {
        let start = offset as usize % BLOCK_BYTES;
        let mut blocks = vec![0; (start + len).next_multiple_of(BLOCK_BYTES)];
        self.read_blocks(offset - start as u64, &mut blocks)?;
        Ok((blocks, start))
    }
}

/// Only the header is read and written as part of a block.
fn is_aligned(offset: u64, len: usize) -> bool {
    offset.is_multiple_of(BLOCK_BYTES as u64) && len.is_multiple_of(BLOCK_BYTES)
}

impl StorageBackend for CheckedFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.data.metadata()?.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        if is_aligned(offset, out.len()) {
            return Ok(self.read_blocks(offset, out)?);
        }
        let (blocks, start) = self.read_around(offset, out.len())?;
        out.copy_from_slice(&blocks[start..start + out.len()]);
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let _no_scrub = self.0.writing.lock();
        let checksums = if is_aligned(offset, data.len()) {
            encoded_checksums(data)
        } else {
            let (mut blocks, start) = self.read_around(offset, data.len())?;
            blocks[start..start + data.len()].copy_from_slice(data);
            encoded_checksums(&blocks)
        };
        self.0.data.write_all_at(data, offset)?;
        Ok(self.0.checksums.write_all_at(&checksums, checksum_offset(offset))?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let _no_scrub = self.0.writing.lock();
        self.0.data.set_len(len)?;
        Ok(self.0.checksums.set_len(checksum_offset(len))?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.0.data.sync_data()?)
    }

    fn close(&self) -> Result<(), BackendError> {
        self.0.lock.release()
    }
}
