//! Injected bugs (mutants) that check whether the WAL's tests can fail.
//!
//! Error-prone steps of the WAL call `is_enabled` to see whether their bug is enabled. `tests::mutants` enables each
//! one in turn and requires a test to catch it.
//!
//! Outside test builds `is_enabled` returns `false`, and the branches are optimized away.

/// A bug that can be injected.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum WalMutant {
    /// A batch is acknowledged before its fsync.
    AckBeforeFsync,
    /// Writes are acknowledged before they are written.
    AckBeforeWrite,
    /// A failed fsync is retried and reports success.
    FsyncRetried,
    /// The directory is not synced after a segment is created.
    DirectoryNotSynced,
    /// A new segment is renamed before its header is synced.
    HeaderNotSynced,
    /// A segment's footer is written before the next segment exists.
    FooterBeforeNextSegment,
    /// Checkpoints leave the votes out.
    CheckpointOmitsVotes,
    /// The oldest segment is deleted although it holds live entries.
    PinnedSegmentDeleted,
    /// A rewrite also unpins the segment that it was written to.
    RewriteUnpinsOwnSegment,
    /// A purge unpins one entry too many.
    PurgeOffByOne,
    /// A truncation is not applied to the group index.
    TruncationNotIndexed,
    /// Recovery does not zero a torn tail.
    TornTailNotZeroed,
    /// Corruption before the last batch is treated as a torn tail.
    CorruptionTreatedAsTorn,
    /// The checksum omits the record's file offset.
    ChecksumOmitsOffset,
    /// The checksum omits the segment's salt.
    ChecksumOmitsSalt,
    /// A gap in a group's sequence numbers is ignored.
    GapsIgnored,
    /// Corruption that no tally follows is ignored.
    UnattributedLossIgnored,
    /// No `Corrupt` record is written for a corrupt group.
    CorruptionNotRecorded,
    /// Recovery accepts a log that ends before its recorded durable end.
    DurableEndIgnored,
    /// An idle or closing WAL does not sync its durable end.
    DurableEndNotSynced,
    /// EIO at the end of the log is treated as a torn tail.
    BadSectorTreatedAsTorn,
}

#[cfg(test)]
thread_local! {
    static ENABLED: std::cell::Cell<Option<WalMutant>> = const { std::cell::Cell::new(None) };
}

/// Whether this bug is enabled on the current thread.
#[inline]
pub(super) fn is_enabled(mutant: WalMutant) -> bool {
    #[cfg(test)]
    return ENABLED.get() == Some(mutant);
    #[cfg(not(test))]
    {
        let _ = mutant;
        false
    }
}

/// Enables a bug on the current thread. `None` disables it.
#[cfg(test)]
pub(super) fn enable(mutant: Option<WalMutant>) {
    ENABLED.set(mutant);
}
