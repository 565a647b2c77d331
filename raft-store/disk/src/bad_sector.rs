//! Reads files that may have bad sectors.
//!
//! Drives, ZFS and btrfs report damage as EIO instead of returning wrong bytes. The error recurs after every restart,
//! so callers treat it like a failed checksum.

use super::{Disk, DiskFile, OsDisk, read_exact_at, sparse::SparseFile};
use rustix::io::Errno;
use std::{io, ops::Range, path::Path};

/// The unit in which a disk loses data.
pub const SECTOR_BYTES: usize = 4096;
/// A file with more is given up, because a drive can take seconds to fail one read.
const MAX_BAD_SECTORS: usize = 16;

/// Whether a read failed because the stored data is damaged.
pub fn is_bad_sector(error: &io::Error) -> bool {
    error.raw_os_error() == Some(Errno::IO.raw_os_error())
}

/// Converts EIO from reading `path` to `InvalidData`, and leaves other errors unchanged.
pub fn classify(path: &Path, error: io::Error) -> io::Error {
    if !is_bad_sector(&error) {
        return error;
    }
    let message = format!("{} is unreadable: {error}", path.display());
    io::Error::new(io::ErrorKind::InvalidData, message)
}

/// A file's contents, with zeros in place of its bad sectors.
pub struct SalvagedFile {
    /// As long as the file.
    pub bytes: Vec<u8>,
    /// All bytes from this offset on are readable and zero.
    pub data_end: usize,
    /// The unreadable byte ranges, in order.
    pub bad_sectors: Vec<Range<usize>>,
}

/// Reads a whole file, skipping bad sectors. Fails with EIO if the file is unreadable as a whole.
pub fn salvage(disk: &impl Disk, path: &Path) -> io::Result<SalvagedFile> {
    let mut bad_sectors = Vec::new();
    let file = match disk.read_sparse(path) {
        Ok(SparseFile { bytes, data_end }) => {
            return Ok(SalvagedFile {
                bytes,
                data_end,
                bad_sectors,
            });
        }
        Err(error) if is_bad_sector(&error) => disk.open(path).map_err(|_| error)?,
        Err(error) => return Err(error),
    };
    let mut bytes = vec![0; file.len()? as usize];
    for (number, sector) in bytes.chunks_mut(SECTOR_BYTES).enumerate() {
        let at = number * SECTOR_BYTES;
        match read_exact_at(&file, sector, at as u64) {
            Err(error) if is_bad_sector(&error) && bad_sectors.len() < MAX_BAD_SECTORS => {
                sector.fill(0);
                bad_sectors.push(at..at + sector.len());
            }
            result => result?,
        }
    }
    Ok(SalvagedFile {
        data_end: bytes.len(),
        bytes,
        bad_sectors,
    })
}

/// Describes the damage to a small text file, if reading it gives EIO or anything but text. Blocks.
#[must_use]
pub fn state_file_damage(path: &Path) -> Option<String> {
    text_damage(&OsDisk, path)
}

fn text_damage(disk: &impl Disk, path: &Path) -> Option<String> {
    let is_text = |byte: &u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
    match disk.read(path) {
        Ok(bytes) if !bytes.iter().all(is_text) => Some(format!("{} does not contain text", path.display())),
        Err(error) if is_bad_sector(&error) => Some(classify(path, error).to_string()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faulty::{FaultyDisk, SectorFault};

    #[test]
    fn a_file_is_salvaged_until_it_has_too_many_bad_sectors() {
        let disk = FaultyDisk::default();
        let path = Path::new("/file");
        let mut expected = vec![7; 20 * SECTOR_BYTES + 5];
        disk.overwrite(path, expected.clone());
        for count in 1..=MAX_BAD_SECTORS {
            disk.damage_sector(path, count * SECTOR_BYTES, SectorFault::Unreadable);
            expected[count * SECTOR_BYTES..][..SECTOR_BYTES].fill(0);
            let file = salvage(&disk, path).unwrap();
            assert_eq!(file.bytes, expected);
            assert_eq!(file.bad_sectors.len(), count);
        }
        disk.damage_sector(path, 0, SectorFault::Unreadable);
        assert!(salvage(&disk, path).is_err_and(|error| is_bad_sector(&error)));
    }

    #[test]
    fn a_bad_sector_in_a_state_file_is_damage_but_a_missing_file_is_not() {
        for fault in SectorFault::ALL {
            let disk = FaultyDisk::default();
            let path = Path::new("/node");
            assert_eq!(text_damage(&disk, path), None);
            disk.overwrite(path, b"2\n".to_vec());
            assert_eq!(text_damage(&disk, path), None);
            disk.damage_sector(path, 0, fault);
            assert!(text_damage(&disk, path).is_some(), "{fault:?}");
        }
    }
}
