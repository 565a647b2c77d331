//! The cold store's uncommitted tail: records beyond the known count, left from before the last restart.
//!
//! An interrupted snapshot transfer resumes after them; any other write truncates them first. A crash may have left
//! holes, so each record is verified against its index entry before it is adopted.

use super::{ColdStore, ENTRY, Files, Place};
use crate::wal::disk::{Disk, DiskFile, exactly};
use std::io;

impl<D: Disk> ColdStore<D>
where
    D::File: Sync,
{
    /// Adopts the valid prefix of the tail and truncates the rest. Blocks while reading it. If the caller times out
    /// meanwhile, its retry finds the work done.
    pub(crate) fn take_up(&self) -> io::Result<()> {
        let _one = self.writing.lock();
        let (files, mut number, mut end) = {
            let inner = self.inner.lock();
            match &inner.files {
                Some(files) if inner.above => (files.clone(), inner.count, inner.end),
                _ => return Ok(()),
            }
        };
        while let Some(place) = whole(&files, number, end) {
            (number, end) = (number + 1, end + place.len);
            let mut inner = self.inner.lock();
            inner.ids.insert(place.id, number - 1);
            (inner.count, inner.end) = (number, end);
        }
        self.cut(&files)
    }

    /// Truncates both files after the last known record. The caller holds the `writing` lock.
    pub(super) fn cut(&self, files: &Files<D::File>) -> io::Result<()> {
        let (count, end, above) = {
            let inner = self.inner.lock();
            (inner.count, inner.end, inner.above)
        };
        if above {
            files.records.set_len(end)?;
            files.index.set_len(ENTRY as u64 * (1 + count))?;
            self.inner.lock().above = false;
        }
        Ok(())
    }
}

/// Returns the index entry of record `number`, if the record starts at `end` and is valid.
fn whole<F: DiskFile>(files: &Files<F>, number: u64, end: u64) -> Option<Place> {
    let mut bytes = [0; ENTRY];
    exactly(&files.index, &mut bytes, ENTRY as u64 * (1 + number)).ok()?;
    let place = Place::from_bytes(&bytes).filter(|place| place.at == end)?;
    // Check the length against the file first, so that a corrupt one cannot cause a huge allocation.
    let here = files.records.len().ok()?;
    if end.checked_add(place.len)? > here {
        return None;
    }
    let mut record = vec![0; usize::try_from(place.len).ok()?];
    exactly(&files.records, &mut record, place.at).ok()?;
    place.proves(number, &record).ok()?;
    Some(place)
}
