//! Faults that a simulation aims at the block tree's packs.
//!
//! A simulation runs a merge or a read inline, in no time, so a fault that is scheduled by the clock can never interrupt
//! one. A write fault is therefore scheduled by a count of operations, and a read's latency is left to the caller.

use std::{cell::Cell, io, path::Path, time::Duration};

thread_local! {
    /// The latency that the current blocking call has incurred. `None` outside such a call.
    static READ_LATENCY: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// Runs what a real node would run on a blocking thread. Also returns how long the caller must wait for its reads.
pub fn run_inline<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    READ_LATENCY.set(Some(Duration::ZERO));
    let result = work();
    (result, READ_LATENCY.take().unwrap_or_default())
}

/// A fault in the middle of a merge, an install or a scrub.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WriteFault {
    /// Every operation fails from then on, and the crash tears the unsynced writes.
    PowerLoss,
    /// No file can grow, except for the WAL, whose space a real node has reserved.
    DiskFull,
}

/// An operation on packs that has no effect, as if the storage code had left it out.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SkippedOperation {
    /// An fsync.
    Sync,
    /// A write of zeros.
    Zeroing,
}

/// What a disk has seen, over all its crashes.
#[derive(Clone, Copy, Default, Debug)]
pub struct PackCounts {
    /// Reads of packs that had a latency.
    pub delayed_reads: u64,
    /// Reads of packs outside [`run_inline`], which would block a real node's async thread.
    pub async_thread_reads: u64,
    /// Writes of zeros to packs.
    pub zeroed_extents: u64,
    /// Packs that were deleted.
    pub deleted_packs: u64,
    /// Writes to any file that a full disk refused.
    pub refused_writes: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FileKind {
    Pack,
    Wal,
    Other,
}

impl FileKind {
    pub(super) fn of(path: &Path) -> FileKind {
        if path.extension().is_some_and(|extension| extension == "pack") {
            FileKind::Pack
        } else if path.iter().any(|part| part == "wal") {
            FileKind::Wal
        } else {
            FileKind::Other
        }
    }
}

struct Countdown {
    fault: WriteFault,
    operations: u64,
    has_begun: bool,
}

/// The settings and counters of one disk.
#[derive(Default)]
pub struct PackFaults {
    /// How long a blocking call takes if it reads a pack.
    pub read_latency: Duration,
    /// An injected bug.
    pub skipped: Option<SkippedOperation>,
    /// The fault that has struck.
    pub active: Option<WriteFault>,
    /// The counters.
    pub counts: PackCounts,
    countdown: Option<Countdown>,
}

impl PackFaults {
    /// Lets `fault` strike after this many operations outside the WAL, counted from the next change to a pack.
    pub fn schedule(&mut self, fault: WriteFault, operations: u64) {
        self.countdown = Some(Countdown {
            fault,
            operations,
            has_begun: false,
        });
    }

    pub(super) fn after_crash(&self) -> PackFaults {
        PackFaults {
            skipped: self.skipped,
            counts: self.counts,
            ..PackFaults::default()
        }
    }

    pub(super) fn has_lost_power(&self) -> bool {
        self.active == Some(WriteFault::PowerLoss)
    }

    pub(super) fn is_full(&self, kind: FileKind) -> bool {
        kind != FileKind::Wal && self.active == Some(WriteFault::DiskFull)
    }

    pub(super) fn skips(&self, kind: FileKind, operation: SkippedOperation) -> bool {
        kind == FileKind::Pack && self.skipped == Some(operation)
    }

    pub(super) fn before_change(&mut self, kind: FileKind) -> io::Result<()> {
        if let Some(countdown) = &mut self.countdown {
            countdown.has_begun |= kind == FileKind::Pack;
            if countdown.has_begun && kind != FileKind::Wal {
                match countdown.operations.checked_sub(1) {
                    Some(left) => countdown.operations = left,
                    None => self.active = self.countdown.take().map(|countdown| countdown.fault),
                }
            }
        }
        if self.has_lost_power() {
            return Err(io::Error::other("simulated power loss"));
        }
        Ok(())
    }

    pub(super) fn before_growth(&mut self, kind: FileKind) -> io::Result<()> {
        if self.is_full(kind) {
            self.counts.refused_writes += 1;
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    pub(super) fn before_read(&mut self, kind: FileKind) {
        if kind != FileKind::Pack {
            return;
        }
        if READ_LATENCY.get().is_some() {
            READ_LATENCY.set(Some(self.read_latency));
            self.counts.delayed_reads += u64::from(!self.read_latency.is_zero());
        } else {
            self.counts.async_thread_reads += 1;
        }
    }
}
