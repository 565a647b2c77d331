//! The pages of the chat logs that a salvage could not verify. They are never served, and are kept for the operator.

use crate::embedded::checked_file::BLOCK_BYTES;
use crate::{Record, WIPED_VERSION};
use std::{
    fs::{self, File},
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

impl DamagedPages {
    pub(super) fn in_dir(dir: &Path) -> DamagedPages {
        DamagedPages(dir.join(FILE))
    }

    pub(super) fn append(&self, blocks: impl Iterator<Item = Vec<u8>>) -> io::Result<()> {
        let mut file = File::options().create(true).append(true).open(&self.0)?;
        // A full disk may have cut the last block short.
        file.set_len(file.metadata()?.len().next_multiple_of(BLOCK_BYTES as u64))?;
        for block in blocks {
            file.write_all(&block)?;
        }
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
        let bytes = match fs::read(&self.0) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            bytes => bytes?,
        };
        let file = File::options().write(true).open(&self.0)?;
        for (offset, block) in (0..).step_by(BLOCK_BYTES).zip(bytes.chunks(BLOCK_BYTES)) {
            if needles.iter().any(|needle| contains(block, needle)) {
                file.write_all_at(&[0; BLOCK_BYTES], offset)?;
            }
        }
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
