//! Tracks a cold store's corrupt records, and overwrites them with good copies. It serves its other records meanwhile.

use super::{
    ColdDir, ColdState, ColdStore, FILE_HEADER_LEN, INDEX_ENTRY_LEN, IndexEntry, corruption_error, own_prefix, record,
    remove, salvage,
};
use crate::metrics::{self, DamageKind};
use bytes::Bytes;
use disk::{Disk, DiskFile, bad_sector::is_bad_sector};
use std::{io, ops::Range, path::PathBuf};

/// No replica has this id, so files with it count as those of a predecessor.
const SET_ASIDE_REPLICA: u64 = 0;

impl ColdDir {
    fn mark_path(&self, group: u32, replica: u64) -> PathBuf {
        self.dir.join(own_prefix(group, replica) + "suspect")
    }

    /// Durably notes that some of a replica's data is corrupt, in an empty file that is deleted with the replica. Blocks.
    pub(crate) fn mark_damaged(&self, group: u32, replica: u64) -> io::Result<()> {
        self.disk.create_dir_all(&self.dir)?;
        self.disk.create(&self.mark_path(group, replica))?.sync()?;
        self.disk.sync_dir(&self.dir)
    }

    /// Blocks.
    pub(crate) fn remove_mark(&self, group: u32, replica: u64) -> io::Result<()> {
        self.disk.remove(&self.mark_path(group, replica))
    }

    /// Whether the replica is marked. Converts the mark of a release up to 0.5.0, which renamed the index. Blocks.
    pub(crate) fn load_mark(&self, group: u32, replica: u64) -> io::Result<bool> {
        let renamed_index = self.dir.join(own_prefix(group, replica) + "damaged");
        if self.disk.open(&renamed_index).is_err() {
            return Ok(self.disk.open(&self.mark_path(group, replica)).is_ok());
        }
        self.disk
            .rename(&renamed_index, &renamed_index.with_extension("cidx"))?;
        self.disk.sync_dir(&self.dir).map(|()| true)
    }
}

impl ColdStore {
    /// A store without records, in place of one that is corrupt or lacks its snapshot. It leaves the files to `set_aside`.
    pub(crate) fn unopened(dir: &ColdDir, group: u32, replica: u64) -> ColdStore {
        let store = ColdStore::without_files(dir, group, replica);
        store.inner.lock().is_unopened = true;
        store
    }

    /// Whether the files are corrupt, as far as reads have shown.
    pub(crate) fn is_damaged(&self) -> bool {
        let inner = self.inner.lock();
        inner.is_unopened || !inner.suspects.is_empty()
    }

    /// Reads every record, which makes the corrupt ones suspects. Blocks.
    pub(crate) fn scrub(&self) {
        for number in 0..self.count() {
            let _ = self.verify(number);
        }
    }

    /// Verifies one record, and returns its size. Blocks.
    pub(crate) fn verify(&self, number: u64) -> io::Result<usize> {
        Ok(self.read_verified(number)?.0.len())
    }

    /// The first record from `start` on that a read has found corrupt, and that still is. Blocks.
    pub(crate) fn next_corrupt(&self, start: u64) -> Option<u64> {
        loop {
            let number = *self.inner.lock().suspects.range(start..).next()?;
            if number < self.count() && self.verify(number).is_err() {
                return Some(number);
            }
            self.inner.lock().suspects.remove(&number);
        }
    }

    /// A verified record for another replica. Blocks.
    ///
    /// Files that are not in use may have the only good copy. They may also be from before a recovery that renumbered
    /// the records, so they count only if the auction's `digest` is known.
    pub(crate) fn read_for_repair(&self, number: u64, digest: Option<&[u8]>) -> io::Result<Bytes> {
        if number < self.count()
            && let Ok((record, _)) = self.read_verified(number)
        {
            return Ok(record);
        }
        let dir = ColdDir::new(self.disk.clone(), &self.dir);
        let finalized = salvage::find(&dir, self.group, self.replica, number, digest.unwrap_or_default())?;
        Ok(record::encode(&finalized).0.into())
    }

    /// Durably overwrites a record and its index entry with another replica's copy. Blocks.
    ///
    /// `InvalidData` means that the copy is wrong. After any other error, only `set_aside` helps: the disk refuses the
    /// write, or another release has encoded the record to another length.
    pub(crate) fn overwrite(&self, number: u64, copy: &[u8]) -> io::Result<()> {
        let (finalized, header_len) = record::decode(copy)?;
        let known = self.index_entry(number).ok();
        if finalized.number() != number || known.is_some_and(|entry| entry.digest != *finalized.digest()) {
            return Err(corruption_error(format!(
                "the copy of record {number} is another auction"
            )));
        }
        let _writer = self.lock_writer()?;
        let (start, end) = self.bounds_of(number)?;
        let encodings = [(copy.to_vec(), header_len), record::encode(&finalized)];
        let fits = |(record, _): &(Vec<u8>, u32)| end.is_none_or(|end| start + record.len() as u64 == end);
        let fitting = encodings.into_iter().find(fits);
        let (record, header_len) = fitting.ok_or_else(|| io::Error::other("the copy has another length"))?;
        let entry = IndexEntry::of(&finalized, start, &record, header_len);
        let files = self.writable_files()?;
        files.records.write_at(&record, start)?;
        files
            .index
            .write_at(&entry.to_bytes(), INDEX_ENTRY_LEN as u64 * (1 + number))?;
        if let Err(error) = files.records.sync().and_then(|()| files.index.sync()) {
            self.note_failed_sync(&files, &error);
            return Err(error);
        }
        // A bad sector or a truncation often takes the next record too.
        self.inner.lock().suspects.insert(number + 1);
        self.verify(number).map(drop).map_err(io::Error::other)
    }

    /// Where a record starts, and where it ends if that is known.
    fn bounds_of(&self, number: u64) -> io::Result<(u64, Option<u64>)> {
        let range_of = |number| -> io::Result<Range<u64>> {
            let entry = self.index_entry(number)?;
            Ok(entry.offset..entry.offset + entry.len)
        };
        if let Ok(range) = range_of(number) {
            return Ok((range.start, Some(range.end)));
        }
        let start = match number.checked_sub(1) {
            Some(previous) => range_of(previous)?.end,
            None => FILE_HEADER_LEN,
        };
        let end = match number + 1 {
            next if next == self.count() => Some(self.inner.lock().end),
            next => range_of(next).ok().map(|range| range.start),
        };
        Ok((start, end))
    }

    /// Empties the store of a stalled replica, for a transfer of all records. The files stay until that ends. Blocks.
    pub(crate) fn set_aside(&self) -> io::Result<()> {
        let _writer = self.lock_writer()?;
        for (path, extension) in [(&self.records, "cold"), (&self.index, "cidx")] {
            let aside = self.dir.join(own_prefix(self.group, SET_ASIDE_REPLICA) + extension);
            // After an interrupted transfer, the files that were set aside first have more records.
            if self.disk.open(&aside).is_err() && self.disk.open(path).is_ok() {
                self.disk.rename(path, &aside)?;
            }
        }
        *self.inner.lock() = ColdState::empty();
        let own = own_prefix(self.group, self.replica);
        remove(&self.disk, &self.dir, |name| name.starts_with(&own))?;
        self.clear_trees()
    }

    pub(super) fn corrupt_record(&self, number: u64, message: impl std::fmt::Display) -> io::Error {
        let error = corruption_error(format!("{}: record {number}: {message}", self.records.display()));
        metrics::cold_corrupt();
        #[cfg(feature = "sim")]
        crate::testing::count_cold_access("damaged");
        if self.inner.lock().suspects.insert(number) {
            tracing::error!(shard = self.group, %error, "the record of a finished auction is corrupt, and is not served");
        }
        self.damage.report(DamageKind::ColdRecord, &error);
        error
    }

    /// Treats EIO and a truncated file as corruption. Otherwise the same error would recur after every restart.
    pub(super) fn classify_read_error(&self, number: u64, error: io::Error) -> io::Error {
        if is_bad_sector(&error) || error.kind() == io::ErrorKind::UnexpectedEof {
            self.corrupt_record(number, error)
        } else {
            error
        }
    }
}
