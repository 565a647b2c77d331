//! The pages of the chat logs that a salvage could not verify. They are never served, and are kept for the operator.

use crate::embedded::checked_file::{BLOCK_BYTES, checksum};
use crate::{Record, WIPED_VERSION};
use std::{
    collections::HashSet,
    fs::File,
    io::{self, ErrorKind, Write as _},
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
};

const FILE: &str = "damaged-pages";

/// A file of whole blocks. It exists, even if empty, once records may have been lost.
pub(super) struct DamagedPages(PathBuf);

pub(super) fn contains(block: &[u8], needle: &[u8]) -> bool {
    block.windows(needle.len()).any(|window| window == needle)
}

fn for_each_block(file: &File, mut visit: impl FnMut(u64, &[u8]) -> io::Result<()>) -> io::Result<()> {
    let len = file.metadata()?.len();
    let mut buffer = [0; BLOCK_BYTES];
    for offset in (0..len).step_by(BLOCK_BYTES) {
        let block = &mut buffer[..(len - offset).min(BLOCK_BYTES as u64) as usize];
        file.read_exact_at(block, offset)?;
        visit(offset, block)?;
    }
    Ok(())
}

impl DamagedPages {
    pub(super) fn in_dir(dir: &Path) -> DamagedPages {
        DamagedPages(dir.join(FILE))
    }

    /// Adds the blocks that the file lacks. A salvage is repeated after a failure, and must not fill the WAL's disk.
    pub(super) fn append(&self, blocks: impl Iterator<Item = Vec<u8>>) -> io::Result<()> {
        let mut file = File::options().read(true).create(true).append(true).open(&self.0)?;
        // A crash may have cut the last block short. The corrupt file then still has it.
        let len = file.metadata()?.len() / BLOCK_BYTES as u64 * BLOCK_BYTES as u64;
        file.set_len(len)?;
        let mut stored = HashSet::new();
        for_each_block(&file, |_, block| {
            stored.insert(checksum(block));
            Ok(())
        })?;
        let mut missing = blocks.filter(|block| stored.insert(checksum(block)));
        let written = missing.try_for_each(|block| file.write_all(&block));
        written.inspect_err(|_| drop(file.set_len(len)))?;
        file.sync_all()
    }

    /// Overwrites each block that may hold the text of a wiped record. A record has its time both in its key and in its
    /// JSON, so it is recognized even if one of them is corrupt.
    pub(super) fn erase_wiped(&self, records: &[Record]) -> io::Result<()> {
        let mut needles = Vec::new();
        for wiped in records.iter().filter(|record| record.order >= WIPED_VERSION) {
            needles.push((!wiped.at_ms).to_le_bytes().to_vec());
            needles.push(wiped.at_ms.to_string().into_bytes());
        }
        if needles.is_empty() {
            return Ok(());
        }
        let file = match File::options().read(true).write(true).open(&self.0) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            file => file?,
        };
        for_each_block(&file, |offset, block| {
            if needles.iter().any(|needle| contains(block, needle)) {
                file.write_all_at(&[0; BLOCK_BYTES], offset)?;
            }
            Ok(())
        })?;
        file.sync_data()
    }

    pub(super) fn warning(&self) -> Option<String> {
        self.0.exists().then(|| {
            format!(
                "the chat logs were corrupt, and some messages may be lost: archive/{FILE} has the unreadable pages, \
                 and deleting it clears this warning"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_salvage_stores_each_block_once() {
        let dir = tempfile::tempdir().unwrap();
        let pages = DamagedPages::in_dir(dir.path());
        let blocks = [1, 2, 3].map(|byte| vec![byte; BLOCK_BYTES]);
        std::fs::write(&pages.0, &blocks.concat()[..BLOCK_BYTES + 100]).unwrap();
        for _ in 0..2 {
            pages.append(blocks.iter().cloned()).unwrap();
            assert!(std::fs::read(&pages.0).unwrap() == blocks.concat());
        }
    }
}
