//! Injected bugs (mutants) that check whether the WAL's tests can fail.
//!
//! Error-prone steps of the WAL call `is` to see whether their bug is enabled. `tests::plants` enables each one in turn
//! and requires a test to catch it.
//!
//! Outside test builds `is` returns `false`, and the branches are optimized away.

/// A bug that can be injected.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Plant {
    /// A batch is acknowledged before its fsync.
    AckUnsynced,
    /// Writes are acknowledged before they are written.
    AckUnwritten,
    /// A failed fsync is retried and reports success.
    RetriedSync,
    /// The directory is not synced after a segment is created.
    NameUnsynced,
    /// A new segment is renamed before its header is synced.
    HeaderUnsynced,
    /// A segment's footer is written before the next segment exists.
    SealedFirst,
    /// Checkpoints leave the votes out.
    VotesForgotten,
    /// The oldest segment is deleted although it holds live entries.
    DroppedPinned,
    /// A rewrite also unpins the segment that it was written to.
    RewroteTooFar,
    /// A purge unpins one entry too many.
    PurgedTooFar,
    /// A truncation is not applied to the ledger.
    TruncationUnbooked,
    /// Recovery does not zero a torn tail.
    CutKeptPieces,
    /// Corruption before the last batch is treated as a torn tail.
    DamageTakenForTorn,
    /// The checksum omits the record's file offset.
    PlaceUncovered,
    /// The checksum omits the segment's salt.
    SaltUncovered,
    /// A gap in a group's sequence numbers is ignored.
    GapsIgnored,
    /// Corruption that no tally follows is ignored.
    LossUnproved,
    /// No `Hurt` record is written for a corrupt group.
    HurtForgotten,
}

#[cfg(test)]
thread_local! {
    static PLANTED: std::cell::Cell<Option<Plant>> = const { std::cell::Cell::new(None) };
}

/// Whether this bug is enabled on the current thread.
#[inline]
pub(super) fn is(plant: Plant) -> bool {
    #[cfg(test)]
    return PLANTED.get() == Some(plant);
    #[cfg(not(test))]
    {
        let _ = plant;
        false
    }
}

/// Enables a bug on the current thread. `None` disables it.
#[cfg(test)]
pub(super) fn plant(plant: Option<Plant>) {
    PLANTED.set(plant);
}
