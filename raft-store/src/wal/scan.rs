//! Scans a WAL segment for records, and classifies unreadable ranges as a torn write or as corruption.
//!
//! The writer fsyncs batch *n* before it writes any of batch *n + 1*. After a crash only the last batch can be
//! incomplete, and any part of it may be missing, because a disk writes pages in any order. Any other unreadable range
//! was once durable and possibly acknowledged, so it is corruption.
//!
//! Let `?` be the first unreadable offset, and let the last record before it belong to batch *b*.
//!
//! ```text
//!   … [b][b last] ? …     '?' belongs to b+1.  Corrupt if a valid record of b+2 or later follows, else torn.
//!   … [b][b]      ? …     '?' belongs to b.    Corrupt if a valid record of b+1 or later follows, else torn.
//! ```
//!
//! Bit rot in the last batch looks like a torn write, and so does a tail that the disk rolled back. The writer narrows
//! this window by appending a tally record as a new last batch, after a second of idleness and at shutdown. Raft
//! replication covers the remaining risk.
//!
//! This module does no I/O. `proof` works out which groups the corruption affects.

use super::{
    plant::{self, Plant},
    record::{self, Found, Header, Kind},
};

/// One item of a scan: a record or a corrupt range.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Piece {
    Record(Found),
    /// A range that was durable but is unreadable, followed by a valid record.
    Lost {
        from: usize,
        to: usize,
    },
}

/// How a segment ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct End {
    /// The offset just past the last record.
    pub(super) at: usize,
    pub(super) sealed: bool,
    /// The segment ends in an incomplete batch, which may be truncated.
    pub(super) torn: bool,
    /// The segment has no records.
    pub(super) empty: bool,
}

/// Scan state that carries over between segments.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Walk {
    /// Batch and 'last' flag of the newest readable record.
    last: Option<(u64, bool)>,
}

impl Walk {
    /// The number of the next batch to write.
    pub(super) fn next_batch(&self) -> u64 {
        self.last.map_or(1, |(batch, _)| batch + 1)
    }

    /// Scans one segment into `sink`. Only the last segment (`is_tail`) can have a torn end.
    pub(super) fn segment<E>(
        &mut self,
        file: &[u8],
        header: &Header,
        is_tail: bool,
        mut sink: impl FnMut(Piece) -> Result<(), E>,
    ) -> Result<End, E> {
        let mut end = End {
            at: header.len(),
            sealed: false,
            torn: false,
            empty: true,
        };
        loop {
            while let Some(found) = record::read(file, end.at, header.form) {
                self.last = Some((found.mark.batch, found.mark.last));
                end.at = found.next();
                end.empty = false;
                if found.kind == Kind::Seal {
                    end.sealed = true;
                    return Ok(end);
                }
                sink(Piece::Record(found))?;
            }
            match self.beyond(file, header, end.at, is_tail) {
                Some(to) => {
                    sink(Piece::Lost { from: end.at, to })?;
                    end.at = to;
                }
                None => break,
            }
        }
        let rest = file.get(end.at..).unwrap_or_default();
        end.torn = self.last.is_some_and(|(_, last)| !last) || rest.iter().any(|byte| *byte != 0);
        Ok(end)
    }

    /// If the unreadable range at `at` is corruption, returns the offset of the next valid record.
    fn beyond(&self, file: &[u8], header: &Header, at: usize, is_tail: bool) -> Option<usize> {
        let durable = match self.last {
            _ if is_tail && plant::is(Plant::DamageTakenForTorn) => return None,
            _ if !is_tail => 0,
            Some((batch, true)) => batch + 2,
            Some((batch, false)) => batch + 1,
            None => header.batch.max(1) + 1,
        };
        let whole = || {
            let places = (at..file.len()).step_by(8);
            places.filter_map(|at| record::read(file, at, header.form))
        };
        let first = whole().next()?;
        (first.mark.batch >= durable || whole().any(|found| found.mark.batch >= durable)).then_some(first.at)
    }
}
