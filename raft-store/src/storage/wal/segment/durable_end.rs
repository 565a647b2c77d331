//! The file `durable-end`: a position up to which the WAL is known to have been synced.
//!
//! ```text
//!   0  segment  u64      all numbers little-endian
//!   8  offset   u64
//!  16  crc32c   u32      of bytes 0..16
//! ```
//!
//! A log whose last sector is lost looks like a shorter log, so the evidence must be stored elsewhere. The writer
//! overwrites this file between a batch's fsync and its acknowledgement. It syncs the file only when idle, at startup
//! and at shutdown, so a power loss can leave an older position.
//!
//! The position is a lower bound, and the WAL's end never moves back. It therefore stays true after any crash, and
//! after a build that ignores the file has appended to the WAL. Without a valid file, recovery relies on the segments.

use super::is_full;
use disk::{Disk, DiskFile, bad_sector::is_bad_sector};
use std::{
    io,
    path::{Path, PathBuf},
};

pub(crate) const FILE_NAME: &str = "durable-end";

/// A byte position in the WAL.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct WalPosition {
    pub(crate) segment: u64,
    pub(crate) offset: u64,
}

impl WalPosition {
    pub(crate) fn encode(self) -> [u8; 20] {
        let mut bytes = [0; 20];
        bytes[..8].copy_from_slice(&self.segment.to_le_bytes());
        bytes[8..16].copy_from_slice(&self.offset.to_le_bytes());
        let crc = crc32c::crc32c(&bytes[..16]);
        bytes[16..].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    fn parse(bytes: &[u8]) -> Option<WalPosition> {
        let position = WalPosition {
            segment: u64::from_le_bytes(*bytes.first_chunk()?),
            offset: u64::from_le_bytes(*bytes.get(8..)?.first_chunk()?),
        };
        bytes.starts_with(&position.encode()).then_some(position)
    }
}

/// Reads the position. Returns `None` if the file is missing or corrupt.
pub(crate) fn read(disk: &impl Disk, dir: &Path) -> io::Result<Option<WalPosition>> {
    match disk.read(&dir.join(FILE_NAME)) {
        Ok(bytes) => Ok(WalPosition::parse(&bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound || is_bad_sector(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Keeps the file current. A full disk only delays that, so that the node can still start and stop.
pub(crate) struct DurableEndWriter<D: Disk> {
    disk: D,
    dir: PathBuf,
    /// `None` until `sync` has replaced a missing or corrupt file.
    file: Option<D::File>,
    position: WalPosition,
}

impl<D: Disk> DurableEndWriter<D> {
    pub(crate) fn open(disk: D, dir: &Path) -> io::Result<DurableEndWriter<D>> {
        let stored = read(&disk, dir)?;
        let file = stored.map(|_| disk.open(&dir.join(FILE_NAME))).transpose()?;
        Ok(DurableEndWriter {
            disk,
            dir: dir.to_owned(),
            file,
            position: stored.unwrap_or_default(),
        })
    }

    /// Records, without an fsync, that the WAL has been synced up to `position`.
    pub(crate) fn advance(&mut self, position: WalPosition) -> io::Result<()> {
        self.position = position;
        match self.file.as_ref().map(|file| file.write_at(&position.encode(), 0)) {
            Some(Err(error)) if !is_full(error.kind()) => Err(error),
            _ => Ok(()),
        }
    }

    /// Makes the latest position durable.
    pub(crate) fn sync(&mut self) -> io::Result<()> {
        match self.write_and_sync() {
            Err(error) if is_full(error.kind()) => {
                tracing::warn!(%error, dir = %self.dir.display(), "cannot record the end of the WAL; free some disk space");
                Ok(())
            }
            result => result,
        }
    }

    fn write_and_sync(&mut self) -> io::Result<()> {
        let bytes = self.position.encode();
        let store = |file: &D::File| file.write_at(&bytes, 0).and_then(|()| file.sync());
        if let Some(file) = &self.file {
            return store(file);
        }
        let file = self.disk.create(&self.dir.join(FILE_NAME))?;
        store(&file)?;
        self.disk.sync_dir(&self.dir)?;
        self.file = Some(file);
        Ok(())
    }
}
