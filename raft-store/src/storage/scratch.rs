//! Unlinked temporary files for backups and restores. The kernel frees them however the process ends, so a copy of a
//! shard cannot be left behind.

use block_tree::{BlockCache, Store};
use disk::{Disk as _, OsDisk};
use std::{
    fs::File,
    io::{self, Write},
    path::PathBuf,
};

/// A directory for unlinked files.
#[derive(Clone, Debug)]
pub struct ScratchDir {
    dir: PathBuf,
    /// The free space that a node's WAL needs. `None` outside a data directory.
    reserved_bytes: Option<u64>,
}

impl ScratchDir {
    /// The directory that `TMPDIR` names.
    #[must_use]
    pub fn system() -> ScratchDir {
        ScratchDir {
            dir: std::env::temp_dir(),
            reserved_bytes: None,
        }
    }

    pub(crate) fn in_data_dir(dir: PathBuf, reserved_bytes: u64) -> ScratchDir {
        ScratchDir {
            dir,
            reserved_bytes: Some(reserved_bytes),
        }
    }

    pub(crate) fn create(&self) -> io::Result<File> {
        tempfile::tempfile_in(&self.dir).map_err(|error| self.explain(&error))
    }

    /// An empty store for trees.
    pub(crate) fn block_store(&self) -> Store {
        let scratch = self.clone();
        Store::unlinked(BlockCache::default(), move || scratch.create())
    }

    /// Fails with `StorageFull` if writing `bytes` would use the reserved space.
    pub(crate) fn check_space(&self, bytes: u64) -> io::Result<()> {
        // If the free space is unknown, a full disk fails the write.
        let free = OsDisk.free_space(&self.dir).unwrap_or(u64::MAX);
        let needed = bytes.saturating_add(self.reserved_bytes.unwrap_or(0));
        if free >= needed {
            return Ok(());
        }
        let message = format!("{free} bytes are free, and {needed} are needed");
        Err(self.explain(&io::Error::new(io::ErrorKind::StorageFull, message)))
    }

    /// Wraps the writer of a file in this directory. Each write checks the free space, so writes should be large.
    pub(crate) fn guard<W: Write>(&self, out: W) -> impl Write {
        GuardedWriter { scratch: self, out }
    }

    fn explain(&self, error: &io::Error) -> io::Error {
        let remedy = match self.reserved_bytes {
            Some(_) => "The node needs free disk space for copies of the shard",
            None => "Set TMPDIR to a directory with enough free space",
        };
        let message = format!(
            "cannot write a temporary file in {}: {error}. {remedy}",
            self.dir.display()
        );
        io::Error::new(error.kind(), message)
    }
}

struct GuardedWriter<'a, W> {
    scratch: &'a ScratchDir,
    out: W,
}

impl<W: Write> Write for GuardedWriter<'_, W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.scratch.check_space(bytes.len() as u64)?;
        self.out.write(bytes).map_err(|error| self.scratch.explain(&error))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}
