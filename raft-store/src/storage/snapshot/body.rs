//! Sequential, checksummed access to the body of a snapshot file.

use disk::{DiskFile, bad_sector, read_exact_at};
use std::{
    io::{self, Read, Write},
    ops::Range,
    path::Path,
};

/// Reads a body, and fails with `InvalidData` at its end unless the checksum matches.
pub(super) struct BodyReader<'a, F> {
    file: &'a F,
    path: &'a Path,
    unread: Range<u64>,
    crc32c: u32,
    expected_crc32c: u32,
}

impl<'a, F> BodyReader<'a, F> {
    /// `crc32c` is the checksum of the bytes before the body.
    pub(super) fn new(file: &'a F, path: &'a Path, unread: Range<u64>, crc32c: u32, expected_crc32c: u32) -> Self {
        BodyReader {
            file,
            path,
            unread,
            crc32c,
            expected_crc32c,
        }
    }
}

impl<F: DiskFile> Read for BodyReader<'_, F> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let len = (self.unread.end - self.unread.start).min(out.len() as u64) as usize;
        read_exact_at(self.file, &mut out[..len], self.unread.start)
            .map_err(|error| bad_sector::classify(self.path, error))?;
        self.unread.start += len as u64;
        self.crc32c = crc32c::crc32c_append(self.crc32c, &out[..len]);
        if self.unread.is_empty() && self.crc32c != self.expected_crc32c {
            let message = format!("{}: the snapshot fails its checksum", self.path.display());
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        Ok(len)
    }
}

/// Writes a body, and tracks its length and checksum.
pub(super) struct BodyWriter<'a, F> {
    file: &'a F,
    offset: u64,
    pub(super) len: usize,
    pub(super) crc32c: u32,
}

impl<'a, F> BodyWriter<'a, F> {
    pub(super) fn new(file: &'a F, offset: u64) -> Self {
        BodyWriter {
            file,
            offset,
            len: 0,
            crc32c: 0,
        }
    }
}

impl<F: DiskFile> Write for BodyWriter<'_, F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write_at(bytes, self.offset + self.len as u64)?;
        self.len += bytes.len();
        self.crc32c = crc32c::crc32c_append(self.crc32c, bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
