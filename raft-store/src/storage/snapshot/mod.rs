//! Raft snapshots: a group's state in one checksummed file that is replaced atomically.
//!
//! ```text
//!  shard-0007.snap                         all numbers little-endian
//!   0  magic    "RUSHSNAP"
//!   8  version  u32   2; 3 if blocks of records may be compressed; 4 for a head, which refers to trees
//!  12  meta     u32   length of the meta part
//!  16  body     u64   length of the body
//!  24  crc32c   u32   of bytes 0..24, meta, body
//!  28  zero     u32
//!  32  meta     a raft.v1.SnapshotMeta: last log id and membership
//!      body     a log.v1.State
//! ```
//!
//! A snapshot is written to a temporary file, fsynced and renamed, and then the directory is fsynced. A crash leaves
//! the old or the new one, and the log is purged only afterwards. `host::repair` replaces a corrupt file. `state::store`
//! orders the writers, and keeps a head consistent with its trees.
//!
//! openraft and the transport pass around an open file (`VerifiedSnapshot`) instead of bytes. The sender reads it in
//! chunks and is unaffected if a newer snapshot takes its name. The receiver writes the same file in chunks
//! (`incoming`).
//!
//! For auctions paged out to the cold store (`cold`), the body and the meta part hold only their count and the sum of
//! their digests. They are durable before they leave memory, so a snapshot never refers to a missing one.

mod body;
pub(crate) mod fields;
pub(crate) mod incoming;
pub(crate) mod leftovers;
pub(crate) mod rate_limit;
pub(crate) mod records;

use crate::{
    codec::{self, raft_proto},
    types::SnapshotMeta,
};
use auction::ColdSummary;
use body::{BodyReader, BodyWriter};
use bytes::Bytes;
use disk::{AnyDisk, AnyFile, Disk, DiskFile, bad_sector, read_exact_at};
use parking_lot::Mutex;
use prost::Message;
use proto::raft::v1 as raft_pb;
use std::{
    fmt,
    io::{self, BufRead, BufReader, BufWriter, Read as _, Write},
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

const MAGIC: [u8; 8] = *b"RUSHSNAP";
const HEADER_LEN: usize = 32;
/// Buffer size for reading or writing a whole body.
const BUFFER_LEN: usize = 256 * 1024;
/// Size limit of the meta part, which holds the membership and a log id.
const MAX_META_LEN: u32 = 1024 * 1024;

/// The time allowed for writing or loading `bytes` of state, on top of a fixed timeout. It assumes only 1 MB/s.
pub(crate) fn time_allowance(bytes: u64) -> Duration {
    Duration::from_micros(bytes)
}

/// The version of a snapshot file. This build writes only heads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SnapshotFormat {
    /// It has the contents of the trees. Version 3 differs only in a field that `records` expands.
    Full = 2,
    Head = 4,
}

/// A node's snapshot directory.
#[derive(Clone)]
pub(crate) struct SnapshotDir {
    pub(crate) disk: AnyDisk,
    pub(crate) dir: PathBuf,
}

/// An open, verified snapshot file.
pub(crate) struct VerifiedSnapshot<F = AnyFile> {
    file: F,
    /// The path at which it was opened.
    path: PathBuf,
    /// The path that `SnapshotFile::install` has renamed it to.
    installed_path: OnceLock<PathBuf>,
    pub(crate) format: SnapshotFormat,
    /// The file size in bytes.
    pub(crate) size: u64,
    /// The checksum from its header.
    pub(crate) crc32c: u32,
    /// Count and digest sum of the cold auctions that it refers to.
    pub(crate) cold: ColdSummary,
    body_offset: u64,
    /// The checksum of the bytes before the body.
    head_crc32c: u32,
    /// A transfer has failed in a way that suggests corruption.
    is_suspect: AtomicBool,
}

impl<F> VerifiedSnapshot<F> {
    fn current_path(&self) -> &Path {
        self.installed_path.get().unwrap_or(&self.path)
    }
}

impl<F> fmt::Debug for VerifiedSnapshot<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({} bytes)", self.current_path().display(), self.size)
    }
}

impl<F: DiskFile> VerifiedSnapshot<F> {
    /// Opens a snapshot file and verifies its checksum, reading in chunks.
    pub(crate) fn open(disk: &impl Disk<File = F>, path: &Path) -> io::Result<(SnapshotMeta, VerifiedSnapshot<F>)> {
        let (meta, snapshot) = VerifiedSnapshot::open_unverified(disk, path)?;
        snapshot.verify()?;
        Ok((meta, snapshot))
    }

    /// Nothing of the result may be trusted until `body_reader` has reached its end.
    fn open_unverified(disk: &impl Disk<File = F>, path: &Path) -> io::Result<(SnapshotMeta, VerifiedSnapshot<F>)> {
        let invalid =
            |message: String| io::Error::new(io::ErrorKind::InvalidData, format!("{}: {message}", path.display()));
        let classify = |error| bad_sector::classify(path, error);
        let file = disk.open(path).map_err(classify)?;
        let size = file.len().map_err(classify)?;
        if size < HEADER_LEN as u64 {
            return Err(invalid("the file is shorter than its header".into()));
        }
        let mut head = [0; HEADER_LEN];
        read_exact_at(&file, &mut head, 0).map_err(classify)?;
        let parts = FileHeader::parse(&head, size).map_err(|error| invalid(error.to_string()))?;
        let mut meta = vec![0; parts.meta as usize];
        read_exact_at(&file, &mut meta, HEADER_LEN as u64).map_err(classify)?;
        let head_crc32c = crc32c::crc32c_append(crc32c::crc32c(&head[..24]), &meta);
        let body_offset = HEADER_LEN as u64 + u64::from(parts.meta);
        let meta = raft_pb::SnapshotMeta::decode(&meta[..]).map_err(|error| invalid(error.to_string()))?;
        let cold = codec::decode_cold_summary(meta.cold, &meta.cold_sum).map_err(|error| invalid(error.to_string()))?;
        let meta = raft_proto::snapshot_meta_from(meta).map_err(|error| invalid(error.to_string()))?;
        let snapshot = VerifiedSnapshot {
            file,
            path: path.to_owned(),
            size,
            installed_path: OnceLock::new(),
            format: parts.format,
            crc32c: parts.crc32c,
            cold,
            body_offset,
            head_crc32c,
            is_suspect: AtomicBool::new(false),
        };
        Ok((meta, snapshot))
    }

    /// Checks the checksum. Blocks.
    pub(crate) fn verify(&self) -> io::Result<()> {
        let mut body = self.body_reader();
        while let len @ 1.. = body.fill_buf()?.len() {
            body.consume(len);
        }
        Ok(())
    }

    /// Makes the replica verify the file before it sends it again.
    pub(crate) fn mark_suspect(&self) {
        self.is_suspect.store(true, Ordering::Relaxed);
    }

    /// The path at which it was opened.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Reads up to `len` bytes at offset `at`. Blocks.
    pub(crate) fn read_chunk(&self, at: u64, len: usize) -> io::Result<Bytes> {
        let len = self.size.saturating_sub(at).min(len as u64) as usize;
        let mut chunk = vec![0; len];
        read_exact_at(&self.file, &mut chunk, at).map_err(|error| bad_sector::classify(self.current_path(), error))?;
        Ok(Bytes::from(chunk))
    }

    /// Reads and verifies the whole body. Blocks.
    pub(crate) fn read_body(&self) -> io::Result<Bytes> {
        let mut body = Vec::with_capacity((self.size - self.body_offset) as usize);
        self.body_reader().read_to_end(&mut body)?;
        Ok(body.into())
    }

    /// Streams the body. The read that reaches its end fails if the file has changed since it was verified.
    fn body_reader(&self) -> impl BufRead {
        let range = self.body_offset..self.size;
        let body = BodyReader::new(&self.file, self.current_path(), range, self.head_crc32c, self.crc32c);
        BufReader::with_capacity(BUFFER_LEN, body)
    }
}

/// A group's snapshot file.
#[derive(Clone)]
pub(crate) struct SnapshotFile {
    disk: AnyDisk,
    dir: PathBuf,
    path: PathBuf,
    /// Whether the replica has stopped. It is locked during a write, for which openraft's shutdown does not wait.
    is_closed: Arc<Mutex<bool>>,
}

impl SnapshotFile {
    pub(crate) fn new(dir: &SnapshotDir, group: u32) -> SnapshotFile {
        SnapshotFile::named(dir, &format!("shard-{group:04}.snap"))
    }

    /// The staging file for a restored replica's snapshot, written before the WAL records the replica.
    pub(crate) fn staged(dir: &SnapshotDir, group: u32, replica: u64) -> SnapshotFile {
        SnapshotFile::named(dir, &format!("shard-{group:04}.plant-{replica}"))
    }

    fn named(dir: &SnapshotDir, name: &str) -> SnapshotFile {
        SnapshotFile {
            disk: dir.disk.clone(),
            dir: dir.dir.clone(),
            path: dir.dir.join(name),
            is_closed: Arc::default(),
        }
    }

    #[cfg(test)]
    pub(crate) fn dir(&self) -> SnapshotDir {
        SnapshotDir {
            disk: self.disk.clone(),
            dir: self.dir.clone(),
        }
    }

    fn while_open<T>(&self, write: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let is_closed = self.is_closed.lock();
        if *is_closed {
            return Err(io::Error::other("the replica has stopped"));
        }
        write()
    }

    fn temporary_path(&self) -> PathBuf {
        self.path.with_extension("tmp")
    }

    /// Writes, syncs and verifies a file for `install`. The current snapshot is untouched. Blocks.
    pub(crate) fn write_temporary(
        &self,
        meta: &SnapshotMeta,
        cold: &ColdSummary,
        body: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<VerifiedSnapshot> {
        let meta = raft_proto::snapshot_meta_to(meta, cold).encode_to_vec();
        let path = self.temporary_path();
        let written = self.while_open(|| {
            write_and_sync(&self.disk, &path, SnapshotFormat::Head, &meta, body)?;
            VerifiedSnapshot::open(&self.disk, &path)
        });
        let (_, snapshot) = written.inspect_err(|_| self.remove_temporary())?;
        Ok(snapshot)
    }

    /// Replaces the file by one in the format of releases up to 0.3.0.
    #[cfg(test)]
    pub(crate) fn write_full(&self, meta: &SnapshotMeta, cold: &ColdSummary, body: &[u8]) -> io::Result<()> {
        let meta = raft_proto::snapshot_meta_to(meta, cold).encode_to_vec();
        write_and_sync(&self.disk, &self.path, SnapshotFormat::Full, &meta, |out| {
            out.write_all(body)
        })?;
        self.disk.sync_dir(&self.dir)
    }

    /// Frees the result of `write_temporary`, if there is one. After a failure, the next write or start does. Blocks.
    pub(crate) fn remove_temporary(&self) {
        let _ = self.while_open(|| self.disk.remove(&self.temporary_path()));
    }

    /// Verifies the file if `current`, its open handle, was marked as suspect. Blocks.
    pub(crate) fn verify_if_suspect(&self, current: &VerifiedSnapshot) -> io::Result<()> {
        if current.is_suspect.load(Ordering::Relaxed) {
            self.read()?;
            current.is_suspect.store(false, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Opens the file, if it exists. It is verified only once its whole body has been read. Blocks.
    pub(crate) fn open_for_loading(&self) -> io::Result<Option<(SnapshotMeta, VerifiedSnapshot)>> {
        let found = match VerifiedSnapshot::open_unverified(&self.disk, &self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened?,
        };
        // The previous process may have died between the rename and its fsync. The log and the packs are about to lose
        // what only the older file needs.
        self.disk.sync_dir(&self.dir)?;
        Ok(Some(found))
    }

    /// Rejects further writes by this replica, and waits for one in progress.
    pub(crate) fn close(&self) {
        let mut is_closed = self.is_closed.lock();
        if !std::mem::replace(&mut *is_closed, true) {
            let _ = self.disk.remove(&self.temporary_path());
        }
    }

    /// Installs an already synced file by renaming it durably. `close` waits for `on_success` too. Blocks.
    pub(crate) fn install(&self, snapshot: &VerifiedSnapshot, on_success: impl FnOnce()) -> io::Result<()> {
        self.while_open(|| {
            self.install_on(&self.disk, snapshot.current_path())?;
            snapshot.installed_path.get_or_init(|| self.path.clone());
            on_success();
            Ok(())
        })
    }

    fn install_on(&self, disk: &impl Disk, path: &Path) -> io::Result<()> {
        if *path != self.path {
            disk.rename(path, &self.path)?;
        }
        disk.sync_dir(&self.dir)
    }

    /// Opens and verifies the file, if it exists. Blocks.
    pub(crate) fn read(&self) -> io::Result<Option<(SnapshotMeta, VerifiedSnapshot)>> {
        self.read_from(&self.disk)
    }

    fn read_from<D: Disk>(&self, disk: &D) -> io::Result<Option<(SnapshotMeta, VerifiedSnapshot<D::File>)>> {
        match VerifiedSnapshot::open(disk, &self.path) {
            Ok(found) => Ok(Some(found)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Fails with `StorageFull` if the disk is known to have less than `needed` bytes free.
    pub(crate) fn check_space(&self, needed: u64) -> io::Result<()> {
        let free = self.disk.free_space(&self.dir).unwrap_or(u64::MAX);
        if free < needed {
            let message = format!("not enough disk space: {free} bytes are free, and {needed} are needed");
            return Err(io::Error::new(io::ErrorKind::StorageFull, message));
        }
        Ok(())
    }

    /// Deletes a removed replica's snapshot. The deletion is synced, because the next replica must never find the file.
    pub(crate) fn remove(&self) -> io::Result<()> {
        match self.disk.remove(&self.path) {
            Ok(()) => self.disk.sync_dir(&self.dir),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
        }
    }
}

/// Writes the header last, because it holds the body's length and checksum.
fn write_and_sync(
    disk: &impl Disk,
    path: &Path,
    format: SnapshotFormat,
    meta: &[u8],
    body: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> io::Result<()> {
    let file = disk.create(path)?;
    let mut out = BufWriter::with_capacity(BUFFER_LEN, BodyWriter::new(&file, (HEADER_LEN + meta.len()) as u64));
    body(&mut out)?;
    let written = out.into_inner().map_err(io::IntoInnerError::into_error)?;
    file.write_at(
        &[&encode_header(format, meta, written.len, written.crc32c), meta].concat(),
        0,
    )?;
    file.sync()
}

fn encode_header(format: SnapshotFormat, meta: &[u8], body_len: usize, body_crc32c: u32) -> Vec<u8> {
    let mut head = Vec::with_capacity(HEADER_LEN);
    head.extend_from_slice(&MAGIC);
    head.extend_from_slice(&(format as u32).to_le_bytes());
    head.extend_from_slice(&(meta.len() as u32).to_le_bytes());
    head.extend_from_slice(&(body_len as u64).to_le_bytes());
    let crc = crc32c::crc32c_combine(
        crc32c::crc32c_append(crc32c::crc32c(&head), meta),
        body_crc32c,
        body_len,
    );
    head.extend_from_slice(&crc.to_le_bytes());
    head.extend_from_slice(&[0; 4]);
    head
}

/// The parsed file header.
struct FileHeader {
    format: SnapshotFormat,
    meta: u32,
    crc32c: u32,
}

/// Why a file's header is invalid.
#[derive(Debug, thiserror::Error)]
enum HeaderError {
    #[error("not a snapshot file")]
    Magic,
    #[error("unsupported snapshot version {0}")]
    Version(u32),
    #[error("the file size does not match its header")]
    Size,
}

impl FileHeader {
    /// Reads the header of a file of `size` bytes.
    fn parse(head: &[u8; HEADER_LEN], size: u64) -> Result<FileHeader, HeaderError> {
        let word = |at: usize| {
            head[at..]
                .first_chunk::<4>()
                .map_or(0, |bytes| u32::from_le_bytes(*bytes))
        };
        if head[..8] != MAGIC {
            return Err(HeaderError::Magic);
        }
        let format = match word(8) {
            2 | 3 => SnapshotFormat::Full,
            4 => SnapshotFormat::Head,
            version => return Err(HeaderError::Version(version)),
        };
        let (meta, crc32c) = (word(12), word(24));
        let body = head[16..]
            .first_chunk::<8>()
            .map_or(0, |bytes| u64::from_le_bytes(*bytes));
        let expected = (HEADER_LEN as u64 + u64::from(meta)).checked_add(body);
        if meta > MAX_META_LEN || expected != Some(size) {
            return Err(HeaderError::Size);
        }
        Ok(FileHeader { format, meta, crc32c })
    }
}

#[cfg(test)]
mod tests {
    //! Snapshot replacement is atomic under any fault, and corruption is always detected.

    use super::{AnyDisk, ColdSummary, HEADER_LEN, SnapshotDir, SnapshotFile, SnapshotFormat, encode_header};
    use crate::{
        codec::raft_proto,
        types::{LeaderId, LogId, SnapshotMeta},
    };
    use disk::faulty::{DiskFaults, FaultyDisk, SectorFault};
    use openraft::vote::RaftLeaderId;
    use prost::Message;
    use rand::{SeedableRng, rngs::StdRng};

    fn file() -> SnapshotFile {
        let dir = SnapshotDir {
            disk: AnyDisk::Os,
            dir: "/snapshots".into(),
        };
        SnapshotFile::new(&dir, 7)
    }

    /// Header, meta part and body of a snapshot at `index`. The body identifies the index.
    pub(crate) fn parts(index: u64, len: usize) -> [Vec<u8>; 3] {
        let meta = SnapshotMeta {
            last_log_id: Some(LogId {
                leader_id: LeaderId::new(1, 1),
                index,
            }),
            ..SnapshotMeta::default()
        };
        let meta = raft_proto::snapshot_meta_to(&meta, &ColdSummary::default()).encode_to_vec();
        let body = vec![index as u8; len];
        [
            encode_header(SnapshotFormat::Head, &meta, len, crc32c::crc32c(&body)),
            meta,
            body,
        ]
    }

    fn put(disk: &FaultyDisk, parts: &[Vec<u8>; 3]) -> std::io::Result<()> {
        let file = SnapshotFile {
            disk: AnyDisk::Faulty(disk.clone()),
            ..file()
        };
        let meta = raft_proto::snapshot_meta_from(Message::decode(&parts[1][..]).unwrap()).unwrap();
        let written = file.write_temporary(&meta, &ColdSummary::default(), |out| out.write_all(&parts[2]))?;
        file.install(&written, || ())
    }

    fn index(disk: &FaultyDisk) -> Option<u64> {
        let read = file().read_from(disk).unwrap();
        read.map(|(meta, snapshot)| {
            let body = snapshot.read_chunk(snapshot.body_offset, usize::MAX).unwrap();
            let index = meta.last_log_id.unwrap().index;
            assert!(
                body.iter().all(|byte| u64::from(*byte) == index),
                "the body belongs to another snapshot"
            );
            index
        })
    }

    #[test]
    fn crash_at_any_byte_leaves_old_or_new_snapshot() {
        let (old, new) = (parts(1, 700), parts(2, 1500));
        let all: usize = new.iter().map(Vec::len).sum();
        for power_loss_after in 0..=all as u64 + 1 {
            let disk = FaultyDisk::default();
            put(&disk, &old).unwrap();
            disk.set_faults(DiskFaults {
                power_loss_after: Some(power_loss_after),
                ..DiskFaults::default()
            });
            let written = put(&disk, &new).is_ok();
            for seed in 0..4 {
                let left = disk.after_power_loss(&mut StdRng::seed_from_u64(seed));
                let found = index(&left);
                let right = if written {
                    found == Some(2)
                } else {
                    matches!(found, Some(1 | 2))
                };
                assert!(
                    right,
                    "died after {power_loss_after} bytes, seed {seed}: found {found:?}, written: {written}"
                );
            }
        }
    }

    #[test]
    fn failed_fsync_or_full_disk_keeps_old_snapshot() {
        let (old, new) = (parts(1, 700), parts(2, 1500));
        let (sync, full) = (
            DiskFaults {
                sync_fails_at: Some(1),
                ..DiskFaults::default()
            },
            DiskFaults {
                capacity: Some(1500),
                ..DiskFaults::default()
            },
        );
        for faults in [sync, full] {
            let disk = FaultyDisk::default();
            put(&disk, &old).unwrap();
            disk.set_faults(faults);
            assert!(put(&disk, &new).is_err());
            assert_eq!(index(&disk), Some(1), "{faults:?}");
            assert_eq!(
                index(&disk.after_power_loss(&mut StdRng::seed_from_u64(0))),
                Some(1),
                "{faults:?}"
            );
            assert_eq!(disk.file_count(), 1, "{faults:?}: the temporary file is deleted");
        }
    }

    #[test]
    fn eio_is_reported_as_corruption() {
        for at in [0, 5_000, 10_000] {
            let disk = FaultyDisk::default();
            put(&disk, &parts(1, 10_000)).unwrap();
            let (_, open) = file().read_from(&disk).unwrap().unwrap();
            disk.damage_sector(&file().path, at, SectorFault::Unreadable);
            for error in [
                file().read_from(&disk).unwrap_err(),
                open.read_chunk(at as u64, 1).unwrap_err(),
            ] {
                assert_eq!(error.kind(), std::io::ErrorKind::InvalidData, "{error}");
            }
        }
    }

    #[test]
    fn every_truncation_and_bit_flip_is_detected() {
        let expected = parts(3, 300).concat();
        let path = file().path;
        let check = |bytes: Vec<u8>, message: &str| {
            let disk = FaultyDisk::default();
            disk.overwrite(&path, bytes);
            assert!(file().read_from(&disk).is_err(), "{message}");
        };
        for at in 0..expected.len() {
            check(expected[..at].to_vec(), &format!("cut at {at}"));
            // The four padding bytes after the checksum are not covered.
            if !(HEADER_LEN - 4..HEADER_LEN).contains(&at) {
                let mut flipped = expected.clone();
                flipped[at] ^= 1 << (at % 8);
                check(flipped, &format!("flip at {at}"));
            }
        }
        check([&expected[..], &[0]].concat(), "one extra byte");
    }
}
