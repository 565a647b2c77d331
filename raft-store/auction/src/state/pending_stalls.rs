//! The queue of clock stalls that some auction has yet to process. `shard::stalls` fills and drains it.

use crate::ClockStall;
use alloc::collections::VecDeque;

/// Stalls that some auction's watermark has not passed yet, oldest first, numbered over the shard's lifetime.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingStalls {
    pub(crate) first: u64,
    pub(crate) queue: VecDeque<ClockStall>,
}

impl PendingStalls {
    /// The first pending stall whose number is at least `number`.
    pub(crate) fn first_from(&self, number: u64) -> Option<(u64, ClockStall)> {
        let skip = number.saturating_sub(self.first);
        let stall = self.queue.get(usize::try_from(skip).ok()?)?;
        Some((self.first + skip, *stall))
    }
}
