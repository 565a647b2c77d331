//! Queues a node's transactions by partition, so that they do not conflict with each other.

use auction::Id;
use parking_lot::Mutex;
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::OwnedMutexGuard;

/// One lock for each partition that has a transaction running or waiting.
#[derive(Default)]
pub(super) struct PartitionLocks(Mutex<BTreeMap<Id, Arc<tokio::sync::Mutex<()>>>>);

/// A place in a partition's queue. The last one to be dropped removes the partition's lock.
pub(super) struct Turn<'a> {
    locks: &'a PartitionLocks,
    partition: &'a Id,
    guard: Option<OwnedMutexGuard<()>>,
}

impl PartitionLocks {
    pub(super) async fn lock<'a>(&'a self, partition: &'a Id) -> Turn<'a> {
        // Created first, so that a cancelled wait cleans up too.
        let mut turn = Turn {
            locks: self,
            partition,
            guard: None,
        };
        let lock = self.0.lock().entry(partition.clone()).or_default().clone();
        turn.guard = Some(lock.lock_owned().await);
        turn
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.guard = None;
        let mut locks = self.locks.0.lock();
        if locks
            .get(self.partition)
            .is_some_and(|lock| Arc::strong_count(lock) == 1)
        {
            locks.remove(self.partition);
        }
    }
}
