//! Keeps the result of a lookup in memory, so that a command which has been admitted applies without I/O.

use auction::AuctionId;
use parking_lot::Mutex;
use std::{collections::BTreeMap, sync::Arc};
use tokio::{sync::OwnedMutexGuard, task::coop::unconstrained};

#[derive(Default)]
struct PinnedLookup {
    holders: usize,
    is_resolved: bool,
    number: Option<u64>,
    /// A fair lock, which queues the commands for the auction.
    turn: Option<Arc<tokio::sync::Mutex<()>>>,
}

/// The pinned lookups of one cold store.
#[derive(Default)]
pub(super) struct PinTable(Arc<Mutex<BTreeMap<AuctionId, PinnedLookup>>>);

/// While it exists, the first lookup of its auction is remembered, and follows later appends.
pub(crate) struct LookupPin {
    table: PinTable,
    pub(super) auction: AuctionId,
}

impl PinTable {
    pub(super) fn pin(&self, auction: &AuctionId) -> LookupPin {
        self.0.lock().entry(auction.clone()).or_default().holders += 1;
        LookupPin {
            table: PinTable(self.0.clone()),
            auction: auction.clone(),
        }
    }

    pub(super) fn count(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }

    /// Returns the pinned result, or else runs `find`, without the lock, and pins its result.
    pub(super) fn get_or_find<E>(
        &self,
        auction: &AuctionId,
        find: impl FnOnce() -> Result<Option<u64>, E>,
    ) -> Result<Option<u64>, E> {
        // An entry that was created during `find` could have missed an append that `find` missed too.
        let _pin = self.pin(auction);
        if let Some(pinned) = self.0.lock().get(auction).filter(|pinned| pinned.is_resolved) {
            return Ok(pinned.number);
        }
        let number = find()?;
        self.resolve(auction, number);
        Ok(number)
    }

    /// A record is never removed, so a number takes precedence over an earlier or concurrent miss.
    pub(super) fn resolve(&self, auction: &AuctionId, number: Option<u64>) {
        if let Some(pinned) = self.0.lock().get_mut(auction) {
            pinned.is_resolved = true;
            pinned.number = pinned.number.or(number);
        }
    }
}

impl LookupPin {
    pub(super) async fn turn(&self) -> OwnedMutexGuard<()> {
        let turn = {
            let mut table = self.table.0.lock();
            let pinned = table.entry(self.auction.clone()).or_default();
            pinned.turn.get_or_insert_default().clone()
        };
        // The first poll must join the queue, even if the task has used up its budget.
        unconstrained(turn.lock_owned()).await
    }
}

impl Drop for LookupPin {
    fn drop(&mut self) {
        let mut table = self.table.0.lock();
        if let Some(pinned) = table.get_mut(&self.auction) {
            pinned.holders -= 1;
            if pinned.holders == 0 {
                table.remove(&self.auction);
            }
        }
    }
}
