//! Remembers that a cold store has a corrupt record, also across restarts.
//!
//! The mark on disk is the index file's name, `*.damaged` instead of `*.cidx`, because a rename needs no free space.
//! A marked store still serves its other records. `host::repair` has the replica replaced.

use super::{ColdStore, corruption_error};
use crate::metrics;
use disk::{Disk, bad_sector::is_bad_sector};
use std::{io, path::PathBuf};

impl ColdStore {
    /// The first corruption that a read has found.
    pub(crate) fn damage(&self) -> Option<&str> {
        self.damage.get().map(String::as_str)
    }

    /// Reads the records below `count`, up to the first that fails. Blocks.
    pub(crate) fn scrub(&self, count: u64) -> io::Result<()> {
        (0..count).try_for_each(|number| self.verify(number).map(drop))
    }

    /// Verifies one record, and returns its size. Blocks.
    pub(crate) fn verify(&self, number: u64) -> io::Result<usize> {
        Ok(self.read_verified(number)?.0.len())
    }

    fn marked_index(&self) -> PathBuf {
        self.index.with_extension("damaged")
    }

    /// Opens a store that may be marked. The mark goes if the records that the snapshot refers to are intact: later
    /// ones are written again from the log.
    pub(super) fn recover_marked(&mut self, cold: &auction::ColdSummary) -> io::Result<()> {
        let marked = self.marked_index();
        if self.disk.open(&marked).is_err() {
            return self.recover(cold);
        }
        let unmarked = std::mem::replace(&mut self.index, marked);
        self.recover(cold)?;
        if self.scrub(cold.count).is_ok() {
            self.disk.rename(&self.index, &unmarked)?;
            self.index = unmarked;
        }
        Ok(())
    }

    pub(super) fn corrupt_record(&self, number: u64, message: impl std::fmt::Display) -> io::Error {
        self.report_corruption(corruption_error(format!(
            "{}: record {number}: {message}",
            self.records.display()
        )))
    }

    pub(super) fn report_if_corrupt(&self, error: io::Error) -> io::Error {
        if error.kind() == io::ErrorKind::InvalidData {
            self.report_corruption(error)
        } else {
            error
        }
    }

    fn report_corruption(&self, error: io::Error) -> io::Error {
        metrics::cold_corrupt();
        #[cfg(feature = "sim")]
        crate::testing::count_cold_access("damaged");
        if self.damage.set(error.to_string()).is_ok() {
            tracing::error!(shard = self.group, %error, "the record of a finished auction is corrupt, and is not served");
            if self.index != self.marked_index() {
                // Best effort: otherwise the corruption is detected again at the next read of that record.
                let _ = self.disk.rename(&self.index, &self.marked_index());
                let _ = self.disk.sync_dir(&self.dir);
            }
        }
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
