//! Time on a shard's replicated clock, and leader epochs.
//!
//! A `ShardTime` is milliseconds since the shard was created, as counted by its leaders. It is not wall time, and only
//! log entries advance it. A `LeaderEpoch` is one uninterrupted run of proposals by one leader. A Raft term can contain
//! several, because a rejected proposal ends the epoch but not the term.

/// A time on a shard's replicated clock, in milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct ShardTime(pub u64);

impl ShardTime {
    /// The time `ms` later. Saturates (after 584 million years).
    #[must_use]
    pub const fn plus(self, ms: u64) -> ShardTime {
        ShardTime(self.0.saturating_add(ms))
    }

    /// Milliseconds from `earlier` to `self`; 0 if `earlier` is not earlier.
    #[must_use]
    pub const fn since(self, earlier: ShardTime) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// One leader epoch, ordered by term and then by sub-epoch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct LeaderEpoch {
    /// The Raft term.
    pub term: u64,
    /// The sub-epoch: the number of earlier epochs in this term.
    pub sub_epoch: u32,
}
