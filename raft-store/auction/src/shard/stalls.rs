//! Clock stalls (`ClockStall`): real time during which the shard had no quorum and its clock did not advance.
//!
//! A stall at time `h` becomes an event in each auction that opened before `h` and is live or paused at `h`. The event
//! is ordered after everything else at `h`, so it waits until the auction's watermark is strictly past `h`. A lagging
//! auction emits it later than the others, but at the same position in its own log. Stalls are numbered, so each
//! auction tracks its progress with one cursor. A stall is dropped once every auction has passed it.

use crate::{ClockStall, Shard, ShardEntry, ShardTime, state::auction::Effects};
use alloc::vec::Vec;

impl Shard {
    /// Queues the entry's stalls, clamped so that none is in any auction's past. Returns whether there were any.
    pub(crate) fn queue_stalls(&mut self, entry: &ShardEntry, at: ShardTime) -> bool {
        for stall in &entry.stalls {
            let oldest = self
                .stalls
                .queue
                .back()
                .map_or(self.time, |last| last.at.max(self.time));
            let stalled_at = stall.at.clamp(oldest.min(at), at);
            self.clamped += u64::from(stalled_at != stall.at);
            self.stalls.queue.push_back(ClockStall {
                at: stalled_at,
                lost_ms: stall.lost_ms,
            });
        }
        !entry.stalls.is_empty()
    }

    /// Emits stall events for all auctions (`walk_all`) or the lagging ones, then drops stalls that all have passed.
    pub(crate) fn emit_stalls(
        &mut self,
        at: ShardTime,
        walk_all: bool,
        mut was_lagging: Vec<usize>,
        entry: &ShardEntry,
        out: &mut Effects,
    ) {
        if self.stalls.queue.is_empty() {
            return;
        }
        if walk_all {
            was_lagging = (0..self.auctions.len()).collect();
        } else {
            was_lagging.extend_from_slice(&self.lagging);
            was_lagging.sort_unstable();
            was_lagging.dedup();
        }
        for slot in was_lagging {
            if self.auctions[slot].is_open() {
                self.advance_auction(slot, at, out);
            }
        }
        // An auction's `Create` may still be in the leader's queue. Keep the stalls for that auction too.
        let not_created = entry
            .backlog
            .iter()
            .filter(|backlog| self.slot(&backlog.0).is_none())
            .map(|backlog| backlog.1);
        let lagging = self.lagging.iter().map(|&slot| self.auctions[slot].watermark);
        let lowest = lagging.chain(not_created).min().map_or(at, |lowest| lowest.min(at));
        while self.stalls.queue.front().is_some_and(|stall| stall.at < lowest) {
            self.stalls.queue.pop_front();
            self.stalls.first += 1;
        }
    }
}
