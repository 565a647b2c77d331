//! The file `verifier`: where the background verifier continues after a restart.
//!
//! ```text
//!   due_ms u64 · shard u32 · part u8 · position u64 · crc32c u32      all little-endian
//! ```
//!
//! It is overwritten in place and never synced, because losing it only repeats work. It holds a position instead of a
//! key, which could be data that must be erased.

use disk::{AnyDisk, Disk, DiskFile};
use std::{io, path::Path};

/// The next thing to verify.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(super) struct VerifierCursor {
    /// The Unix time at which the next pass starts, or 0 during a pass.
    pub(super) due_ms: u64,
    pub(super) shard: u32,
    pub(super) part: u8,
    /// The number of the part's entries or records that are done.
    pub(super) position: u64,
}

impl VerifierCursor {
    /// `None` if the file is missing, unreadable or corrupt. Blocks.
    pub(super) fn load(disk: &AnyDisk, path: &Path) -> Option<VerifierCursor> {
        let bytes = disk.read(path).ok()?;
        let (due_ms, rest) = bytes.split_first_chunk()?;
        let (shard, rest) = rest.split_first_chunk()?;
        let (part, rest) = rest.split_first()?;
        let cursor = VerifierCursor {
            due_ms: u64::from_le_bytes(*due_ms),
            shard: u32::from_le_bytes(*shard),
            part: *part,
            position: u64::from_le_bytes(*rest.first_chunk()?),
        };
        bytes.starts_with(&cursor.encode()).then_some(cursor)
    }

    /// Blocks.
    pub(super) fn store(self, disk: &AnyDisk, path: &Path) -> io::Result<()> {
        let bytes = self.encode();
        let overwritten = disk.open(path).and_then(|file| file.write_at(&bytes, 0));
        overwritten.or_else(|_| disk.create(path)?.write_at(&bytes, 0))
    }

    fn encode(self) -> Vec<u8> {
        let mut bytes = self.due_ms.to_le_bytes().to_vec();
        bytes.extend(self.shard.to_le_bytes());
        bytes.push(self.part);
        bytes.extend(self.position.to_le_bytes());
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use disk::faulty::FaultyDisk;

    #[test]
    fn a_torn_or_corrupt_cursor_counts_as_missing() {
        let faulty = FaultyDisk::default();
        let disk = AnyDisk::Faulty(faulty.clone());
        let path = Path::new("/verifier");
        let cursor = VerifierCursor {
            due_ms: 1,
            shard: 2,
            part: 3,
            position: 4,
        };
        for at in 0..cursor.encode().len() {
            cursor.store(&disk, path).unwrap();
            assert_eq!(VerifierCursor::load(&disk, path), Some(cursor));
            faulty.flip_bit(path, at, 0);
            assert_eq!(VerifierCursor::load(&disk, path), None);
            faulty.overwrite(path, cursor.encode()[..at].to_vec());
            assert_eq!(VerifierCursor::load(&disk, path), None);
        }
    }
}
