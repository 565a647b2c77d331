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
//! Damage that reaches the end of the log looks like a torn write here. `recover` tells them apart, with the position
//! in `segment::durable_end`.
//!
//! This module does no I/O. `integrity` works out which groups the corruption affects.

use super::{
    mutants::{self, WalMutant},
    record::{self, ParsedRecord, RecordKind, SegmentHeader},
};
use std::ops::Range;

/// One item of a scan: a record or a corrupt range.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ScanItem {
    Record(ParsedRecord),
    /// A range that was durable but is unreadable, followed by a valid record.
    Corrupt {
        from: usize,
        to: usize,
    },
}

/// How a segment ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct SegmentEnd {
    /// The offset just past the last record.
    pub(super) offset: usize,
    pub(super) has_footer: bool,
    /// The segment ends in an incomplete batch, which may be truncated.
    pub(super) torn: bool,
    /// The segment has no records.
    pub(super) empty: bool,
}

/// Scan state that carries over between segments.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct SegmentScanner {
    /// Batch and 'last' flag of the newest readable record.
    last: Option<(u64, bool)>,
}

impl SegmentScanner {
    /// The number of the next batch to write.
    pub(super) fn next_batch(&self) -> u64 {
        self.last.map_or(1, |(batch, _)| batch.saturating_add(1))
    }

    /// Scans one segment into `sink`. Only the last segment (`is_tail`) can have a torn end. The caller knows that
    /// `file` has only zeros from `data_end` on, so no record starts there.
    pub(super) fn scan<E>(
        &mut self,
        file: &[u8],
        data_end: usize,
        header: &SegmentHeader,
        is_tail: bool,
        mut sink: impl FnMut(ScanItem) -> Result<(), E>,
    ) -> Result<SegmentEnd, E> {
        let mut end = SegmentEnd {
            offset: header.len(),
            has_footer: false,
            torn: false,
            empty: true,
        };
        loop {
            while let Some(found) = record::parse(file, end.offset, header.format) {
                self.last = Some((found.meta.batch, found.meta.last));
                end.offset = found.next_offset();
                end.empty = false;
                if found.kind == RecordKind::Footer {
                    end.has_footer = true;
                    return Ok(end);
                }
                sink(ScanItem::Record(found))?;
            }
            match self.end_of_corruption(file, header, end.offset..data_end, is_tail) {
                Some(to) => {
                    sink(ScanItem::Corrupt { from: end.offset, to })?;
                    end.offset = to;
                }
                None => break,
            }
        }
        let rest = file.get(end.offset..data_end).unwrap_or_default();
        end.torn = self.last.is_some_and(|(_, last)| !last) || rest.iter().any(|byte| *byte != 0);
        Ok(end)
    }

    /// If the unreadable range that `rest` begins with is corruption, returns the offset of the next valid record.
    fn end_of_corruption(
        &self,
        file: &[u8],
        header: &SegmentHeader,
        rest: Range<usize>,
        is_tail: bool,
    ) -> Option<usize> {
        let durable = match self.last {
            _ if is_tail && mutants::is_enabled(WalMutant::CorruptionTreatedAsTorn) => return None,
            _ if !is_tail => 0,
            Some((batch, true)) => batch.saturating_add(2),
            Some((batch, false)) => batch.saturating_add(1),
            None => header.batch.max(1).saturating_add(1),
        };
        let valid_records = || {
            let offsets = rest.clone().step_by(8);
            offsets.filter_map(|at| record::parse(file, at, header.format))
        };
        let first = valid_records().next()?;
        (first.meta.batch >= durable || valid_records().any(|found| found.meta.batch >= durable))
            .then_some(first.offset)
    }
}
