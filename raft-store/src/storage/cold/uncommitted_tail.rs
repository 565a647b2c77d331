//! The cold store's uncommitted tail: records beyond the known count, left from before the last restart.
//!
//! An interrupted snapshot transfer resumes after them; any other write truncates them first. A crash may have left
//! holes, so each record is verified against its index entry before it is adopted.

use super::{ColdFiles, ColdStore, INDEX_ENTRY_LEN, IndexEntry};
use disk::{DiskFile, read_exact_at};
use std::io;

impl ColdStore {
    /// Adopts the valid prefix of the tail and truncates the rest. Blocks while reading it. If the caller times out
    /// meanwhile, its retry finds the work done.
    pub(crate) fn adopt_uncommitted_tail(&self) -> io::Result<()> {
        let _writer = self.lock_writer()?;
        let (files, mut number, mut end) = {
            let inner = self.inner.lock();
            match &inner.files {
                Some(files) if inner.has_uncommitted_tail => (files.clone(), inner.count, inner.end),
                _ => return Ok(()),
            }
        };
        while let Some(entry) = verified_entry(&files, number, end) {
            self.index_record(number, &entry);
            (number, end) = (number + 1, end + entry.len);
            let mut inner = self.inner.lock();
            (inner.count, inner.end) = (number, end);
        }
        self.truncate_uncommitted_tail(&files)
    }

    /// Truncates both files after the last known record. The caller holds the `writing` lock.
    pub(super) fn truncate_uncommitted_tail(&self, files: &ColdFiles) -> io::Result<()> {
        let (count, end, has_tail) = {
            let inner = self.inner.lock();
            (inner.count, inner.end, inner.has_uncommitted_tail)
        };
        if has_tail {
            files.records.set_len(end)?;
            files.index.set_len(INDEX_ENTRY_LEN as u64 * (1 + count))?;
            self.inner.lock().has_uncommitted_tail = false;
        }
        Ok(())
    }
}

/// Returns the index entry of record `number`, if the record starts at `end` and is valid.
fn verified_entry(files: &ColdFiles, number: u64, end: u64) -> Option<IndexEntry> {
    let mut bytes = [0; INDEX_ENTRY_LEN];
    read_exact_at(&files.index, &mut bytes, INDEX_ENTRY_LEN as u64 * (1 + number)).ok()?;
    let entry = IndexEntry::from_bytes(&bytes).filter(|entry| entry.offset == end)?;
    // Check the length against the file first, so that a corrupt one cannot cause a huge allocation.
    let file_len = files.records.len().ok()?;
    if end.checked_add(entry.len)? > file_len {
        return None;
    }
    let mut record = vec![0; usize::try_from(entry.len).ok()?];
    read_exact_at(&files.records, &mut record, entry.offset).ok()?;
    entry.decode_verified(number, &record).ok()?;
    Some(entry)
}
