//! Clock stalls (`Hold`): real time during which the shard had no quorum and its clock did not advance.
//!
//! A stall at time `h` becomes an event in each auction that opened before `h` and is live or paused at `h`. The event
//! is ordered after everything else at `h`, so it waits until the auction's watermark is strictly past `h`. A lagging
//! auction emits it later than the others, but at the same position in its own log. Stalls are numbered, so each
//! auction tracks its progress with one cursor. A stall is dropped once every auction has passed it.

use crate::{Entry, Hold, Shard, Stamp, auction::Out};
use alloc::{collections::VecDeque, vec::Vec};

/// Stalls that some auction's watermark has not passed yet, oldest first, numbered over the shard's lifetime.
#[derive(Clone, Debug, Default)]
pub(crate) struct Holds {
    pub(crate) first: u64,
    pub(crate) list: VecDeque<Hold>,
}

impl Holds {
    /// The first pending stall whose number is at least `number`.
    pub(crate) fn from(&self, number: u64) -> Option<(u64, Hold)> {
        let skip = number.saturating_sub(self.first);
        let hold = self.list.get(usize::try_from(skip).ok()?)?;
        Some((self.first + skip, *hold))
    }
}

impl Shard {
    /// Queues the entry's stalls, clamped so that none is in any auction's past. Returns whether there were any.
    pub(crate) fn take_holds(&mut self, entry: &Entry, at: Stamp) -> bool {
        for hold in &entry.holds {
            let oldest = self.holds.list.back().map_or(self.top, |last| last.stamp.max(self.top));
            let stamp = hold.stamp.clamp(oldest.min(at), at);
            self.clamped += u64::from(stamp != hold.stamp);
            self.holds.list.push_back(Hold {
                stamp,
                lost_ms: hold.lost_ms,
            });
        }
        !entry.holds.is_empty()
    }

    /// Emits stall events for all auctions (`walk_all`) or the lagging ones, then drops stalls that all have passed.
    pub(crate) fn run_holds(
        &mut self,
        at: Stamp,
        walk_all: bool,
        mut was_behind: Vec<usize>,
        entry: &Entry,
        out: &mut Out,
    ) {
        if self.holds.list.is_empty() {
            return;
        }
        if walk_all {
            was_behind = (0..self.auctions.len()).collect();
        } else {
            was_behind.extend_from_slice(&self.lagging);
            was_behind.sort_unstable();
            was_behind.dedup();
        }
        for slot in was_behind {
            if self.auctions[slot].is_open() {
                self.run(slot, at, out);
            }
        }
        // An auction's `Create` may still be in the leader's queue. Keep the stalls for that auction too.
        let unborn = entry
            .behind
            .iter()
            .filter(|behind| self.slot(&behind.0).is_none())
            .map(|behind| behind.1);
        let lagging = self.lagging.iter().map(|&slot| self.auctions[slot].watermark);
        let lowest = lagging.chain(unborn).min().map_or(at, |lowest| lowest.min(at));
        while self.holds.list.front().is_some_and(|hold| hold.stamp < lowest) {
            self.holds.list.pop_front();
            self.holds.first += 1;
        }
    }
}
