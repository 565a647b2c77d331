//! An unlinked temporary file for data that is too large to keep in memory. No other user can open it, and the kernel
//! frees it however the process ends.

use bytes::Bytes;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

/// The position of one appended value.
#[derive(Clone, Copy, Debug)]
pub struct SpoolEntry {
    offset: u64,
    length: usize,
}

/// All methods block.
pub struct Spool {
    file: File,
    end: u64,
}

impl Spool {
    pub fn new() -> io::Result<Spool> {
        let file = tempfile::tempfile().map_err(with_remedy)?;
        Ok(Spool { file, end: 0 })
    }

    pub fn append(&mut self, bytes: &[u8]) -> io::Result<SpoolEntry> {
        let (offset, length) = (self.end, bytes.len());
        self.file.write_all_at(bytes, offset).map_err(with_remedy)?;
        self.end += length as u64;
        Ok(SpoolEntry { offset, length })
    }

    pub fn read(&self, entry: SpoolEntry) -> io::Result<Bytes> {
        let mut bytes = vec![0; entry.length];
        self.file.read_exact_at(&mut bytes, entry.offset)?;
        Ok(bytes.into())
    }
}

fn with_remedy(error: io::Error) -> io::Error {
    let directory = std::env::temp_dir();
    let message = format!(
        "cannot write a temporary file in {}: {error}. Set TMPDIR to a directory with enough free space",
        directory.display()
    );
    io::Error::new(error.kind(), message)
}
