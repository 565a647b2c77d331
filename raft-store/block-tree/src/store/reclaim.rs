//! Deletes and zeroes what neither the durable head nor a pinned view reaches.

use super::Store;
use std::{collections::BTreeSet, io};

impl Store {
    /// Deletes the packs that are no longer needed, and zeroes dead blocks if they make the state too large. Call it
    /// after each commit, once readers use the new view. What fails is tried again by the next call.
    pub fn reclaim(&self) -> io::Result<()> {
        self.collect_garbage(self.config().max_dead_extents)
    }

    /// Removes replaced keys and values from the files and the cache. Returns false if some remain, because an old
    /// view pins them, or because a `Prepared` was dropped and nothing was committed since.
    pub fn erase(&self) -> io::Result<bool> {
        self.erase_through(u64::MAX)
    }

    /// Like `erase`, but the result ignores what commits after `generation` have replaced.
    pub fn erase_through(&self, generation: u64) -> io::Result<bool> {
        self.collect_garbage(0)?;
        Ok(self.ledger.lock().is_erased_through(generation))
    }

    /// Whether a pack could not be zeroed, so that erasure may need a `Transaction::compact`.
    pub fn needs_evacuation(&self) -> bool {
        !self.ledger.lock().unzeroable.is_empty()
    }

    fn collect_garbage(&self, max_dead_extents: usize) -> io::Result<()> {
        let lock = self.lock_writer()?;
        lock.trim()?;
        // Only the current view can be pinned anew, so this cannot decrease.
        let oldest_pinned = self.ledger.lock().oldest_pinned_generation();
        self.delete_retired(oldest_pinned)?;
        let dead = self.ledger.lock().dead_through(oldest_pinned);
        if dead.len() <= max_dead_extents {
            return Ok(());
        }
        let packs: BTreeSet<u32> = dead.iter().map(|(pack, _)| pack).collect();
        let mut result = Ok(());
        for pack in packs {
            // A retry is safe after a failed fsync, because it writes all the zeros again.
            let zeroed = self.files.zero(pack, dead.of_pack(pack));
            let mut ledger = self.ledger.lock();
            if zeroed.is_ok() {
                ledger.forget_dead(pack, oldest_pinned);
            } else {
                ledger.seal(pack);
                ledger.unzeroable.insert(pack);
            }
            result = result.and(zeroed);
        }
        result
    }

    fn delete_retired(&self, oldest_pinned: u64) -> io::Result<()> {
        let unpinned: Vec<u32> = {
            let ledger = self.ledger.lock();
            let retired = ledger.retired.iter();
            retired
                .filter(|(_, retired)| retired.generation <= oldest_pinned)
                .map(|(pack, _)| *pack)
                .collect()
        };
        for pack in unpinned {
            self.files.remove(pack)?;
            let mut ledger = self.ledger.lock();
            ledger.retired.remove(&pack);
            ledger.forget_dead(pack, u64::MAX);
        }
        Ok(())
    }
}
