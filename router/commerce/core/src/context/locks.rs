//! Queues a node's transactions by partition, so that they do not conflict with each other.

use admission::{Busy, work};
use auction::Id;
use parking_lot::Mutex;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{sync::OwnedMutexGuard, time::timeout};

/// How long a request that has had no effect waits for its turn. Each node limits its own writers, so this is reached
/// only when many nodes write to one partition.
const WAIT_MAX: Duration = Duration::from_millis(800);
/// The period over which the retries of refused requests are spread.
const RETRY_SPREAD: Duration = Duration::from_secs(4);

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
    /// Waits for the partition. Nothing refuses the holder's calls, which would waste the wait of everyone behind it.
    pub(super) async fn lock<'a>(&'a self, partition: &'a Id) -> Result<Turn<'a>, Busy> {
        // Created first, so that a cancelled wait cleans up too.
        let mut turn = Turn {
            locks: self,
            partition,
            guard: None,
        };
        let lock = self.0.lock().entry(partition.clone()).or_default().clone();
        turn.guard = Some(match work::sheddable_class() {
            Some(class) => timeout(WAIT_MAX, lock.lock_owned())
                .await
                .map_err(|_| Busy::new(class, RETRY_SPREAD))?,
            None => lock.lock_owned().await,
        });
        work::stop_shedding();
        Ok(turn)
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
