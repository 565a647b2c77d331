//! The receiving side of a resumable, chunked snapshot transfer.
//!
//! ```text
//!   sender --header{id}--> id known? --> shard-0007-SIZE-CRC-INDEX.part: its length is the resume offset
//!          --chunk{at, crc, bytes}--> appended                     (a different id deletes the old file and restarts)
//!          --...-->  complete: fsynced, file checksum verified --> opened --> installed
//! ```
//!
//! A snapshot is identified by size, checksum and log index (`SnapshotId`). Senders with the same id have the same
//! bytes, so a transfer resumes after a reconnect or a leader change. The id is in the file name, so it also resumes
//! after this node restarts.
//!
//! Each chunk has a checksum, so corruption in transit costs only that chunk. The file's checksum catches corruption on
//! disk. Chunks are not synced individually: after a power loss the file's checksum may fail, and the transfer
//! restarts.
//!
//! Only one chunk is in memory at a time. A transfer that fills the disk deletes its partial file.
//!
//! `blocks` receives the trees that the file refers to.
//!
//! `server` implements the protocol, authorizes the sender and refuses a snapshot early if it would not fit.

pub(crate) mod blocks;

use super::{SnapshotDir, VerifiedSnapshot};
use crate::types::SnapshotMeta;
use disk::{Disk, DiskFile};
use std::{
    io,
    path::{Path, PathBuf},
};

/// Maximum size of a chunk.
pub(crate) const MAX_CHUNK_LEN: usize = 1024 * 1024;

/// Identifies a snapshot's contents.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct SnapshotId {
    pub(crate) group: u32,
    /// The last log index that it covers.
    pub(crate) index: u64,
    pub(crate) size: u64,
    pub(crate) crc32c: u32,
}

impl SnapshotId {
    fn file_name(&self) -> String {
        let SnapshotId {
            group,
            index,
            size,
            crc32c,
        } = self;
        format!("shard-{group:04}-{size:x}-{crc32c:08x}-{index:x}.part")
    }
}

impl SnapshotDir {
    /// Fails with `StorageFull` if writing `bytes` would leave less than `reserved_bytes` free. Blocks.
    pub(crate) fn check_space_for_transfer(&self, bytes: u64, reserved_bytes: u64) -> io::Result<()> {
        // If the free space is unknown, proceed: a full disk fails the write.
        let free = self.disk.free_space(&self.dir).unwrap_or(u64::MAX);
        if bytes > 0 && free < bytes.saturating_add(reserved_bytes) {
            let message = format!("receiving {bytes} more snapshot bytes would leave too little free disk space");
            return Err(io::Error::new(io::ErrorKind::StorageFull, message));
        }
        Ok(())
    }
}

/// Why a chunk or the finished file was rejected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChunkError {
    /// The offset is not the next one expected.
    #[error("expected a chunk at offset {received}")]
    WrongOffset {
        /// The number of bytes received so far.
        received: u64,
    },
    /// The chunk exceeds the rest of the file or `MAX_CHUNK_LEN`.
    #[error("the chunk is too long")]
    TooLong,
    /// The chunk was corrupted in transit.
    #[error("the chunk fails its checksum")]
    ChunkCorrupt,
    /// All chunks arrived, but the file fails verification.
    #[error("the received snapshot is corrupt: {0}")]
    FileCorrupt(io::Error),
    /// An I/O operation failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// A partially received snapshot file.
pub(crate) struct IncomingSnapshot<D: Disk> {
    disk: D,
    path: PathBuf,
    file: D::File,
    id: SnapshotId,
    received: u64,
}

impl<D: Disk> IncomingSnapshot<D> {
    /// Resumes or starts the transfer of `id`, and deletes the group's other partial files. Blocks.
    pub(crate) fn open(disk: D, dir: &Path, id: SnapshotId) -> io::Result<IncomingSnapshot<D>> {
        let (name, of_group) = (id.file_name(), format!("shard-{:04}-", id.group));
        let mut known = false;
        for other in disk.list_dir(dir)? {
            known |= other == name;
            if other != name && other.starts_with(&of_group) && other.ends_with(".part") {
                disk.remove(&dir.join(other))?;
            }
        }
        let path = dir.join(name);
        let file = if known { disk.open(&path)? } else { disk.create(&path)? };
        let received = file.len()?.min(id.size);
        Ok(IncomingSnapshot {
            disk,
            path,
            file,
            id,
            received,
        })
    }

    /// The number of bytes received so far.
    pub(crate) fn received(&self) -> u64 {
        self.received
    }

    /// Verifies and appends the next chunk. Blocks.
    pub(crate) fn append_chunk(&mut self, offset: u64, crc32c: u32, bytes: &[u8]) -> Result<(), ChunkError> {
        if offset != self.received {
            return Err(ChunkError::WrongOffset {
                received: self.received,
            });
        }
        if bytes.len() > MAX_CHUNK_LEN || bytes.len() as u64 > self.id.size - self.received {
            return Err(ChunkError::TooLong);
        }
        if crc32c::crc32c(bytes) != crc32c {
            return Err(ChunkError::ChunkCorrupt);
        }
        if let Err(error) = self.file.write_at(bytes, offset) {
            // On a full disk, free space matters more than the partial file. The deletion is best effort.
            let _ = self.disk.remove(&self.path);
            return Err(error.into());
        }
        self.received += bytes.len() as u64;
        Ok(())
    }

    /// Syncs and verifies the complete file. An invalid file is deleted, so the transfer restarts. Blocks.
    pub(crate) fn finish(self) -> Result<(SnapshotMeta, VerifiedSnapshot<D::File>), ChunkError> {
        if self.received != self.id.size {
            return Err(ChunkError::WrongOffset {
                received: self.received,
            });
        }
        let checked = self
            .file
            .sync()
            .and_then(|()| VerifiedSnapshot::open(&self.disk, &self.path));
        let error = match checked {
            Ok((meta, snapshot)) if snapshot.crc32c == self.id.crc32c => return Ok((meta, snapshot)),
            Ok(_) => io::Error::new(
                io::ErrorKind::InvalidData,
                "its checksum differs from the announced one",
            ),
            Err(error) => error,
        };
        let _ = self.disk.remove(&self.path);
        Err(match error.kind() {
            io::ErrorKind::InvalidData => ChunkError::FileCorrupt(error),
            _ => error.into(),
        })
    }
}

#[cfg(test)]
mod tests;
