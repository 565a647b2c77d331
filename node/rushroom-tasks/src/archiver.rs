//! The archiver: projects changed auctions from this node's shards into the archive (change data capture).
//!
//! ```text
//!   replica --changed ids--> dirty set --read summary, view, new events--> fold --> archive --checkpoint--> offset
//! ```
//!
//! An embedded archive receives every shard with a local replica. A shared archive receives each shard from its leader.
//! During an archive outage only ids are buffered, and the archiver later catches up from the shards. Writes are
//! idempotent, so a deposed leader and its successor can safely archive the same shard.

mod pass;
mod sellers;
mod source;
#[cfg(test)]
mod tests;

use admission::Controller;
use archive::Archive;
use erased::JoinSetExt as _;
use pass::{Pass, PassError};
use placement::{NodeId, ShardId};
use raft_store::Host;
use source::ReplicaSource;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::task::{AbortHandle, JoinSet};

/// Retry delay after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Poll interval for changes in the set of local replicas.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The archiver of one node.
#[derive(Clone)]
pub struct Archiver {
    me: NodeId,
    host: Host,
    archive: Archive,
    admission: Controller,
}

impl Archiver {
    pub fn new(me: NodeId, host: Host, archive: Archive, admission: Controller) -> Archiver {
        Archiver {
            me,
            host,
            archive,
            admission,
        }
    }

    /// Runs one task for each shard that this node must archive. Never returns.
    #[erased::boxed]
    pub async fn run(self) {
        let mut tasks = JoinSet::new();
        tasks.spawn_boxed(self.archive.clone().probe_health());
        tasks.spawn_boxed(sellers::index_sellers(self.host.clone(), self.archive.clone()));
        let mut running: BTreeMap<ShardId, AbortHandle> = BTreeMap::new();
        let mut changes = self.host.leadership_changes();
        loop {
            changes.borrow_and_update();
            let assigned = self.assigned_shards();
            running.retain(|shard, task| {
                let stays = assigned.contains(shard) && !task.is_finished();
                if !stays {
                    task.abort();
                }
                stays
            });
            for shard in assigned {
                let one = self.clone();
                running
                    .entry(shard)
                    .or_insert_with(|| tasks.spawn_boxed(async move { one.follow(shard).await }));
            }
            while tasks.try_join_next().is_some() {}
            // Also poll, because adding or removing a replica is not a leadership change.
            let _ = tokio::time::timeout(POLL_INTERVAL, changes.changed()).await;
        }
    }

    fn assigned_shards(&self) -> BTreeSet<ShardId> {
        let ours = |leader: Option<NodeId>| !self.archive.is_shared() || leader == Some(self.me);
        let shards = self.host.leaders().into_iter();
        let assigned = shards.filter(|(shard, _, leader)| *shard != ShardId::META && ours(*leader));
        assigned.map(|(shard, ..)| shard).collect()
    }

    /// Archives a shard until its local replica is gone, and retries after failures.
    async fn follow(&self, shard: ShardId) {
        let mut failure_logged = false;
        loop {
            let source = ReplicaSource::new(shard, self.host.clone(), self.archive.clone());
            let on_caught_up = || {
                if std::mem::take(&mut failure_logged) {
                    tracing::info!(shard = shard.0, "archiving resumed");
                }
            };
            let Err(end) = Pass::new(shard.0, &source, &self.archive, self.admission.clone())
                .run(on_caught_up)
                .await;
            match end {
                PassError::NotHere | PassError::Gone => return,
                PassError::Replaced => {}
                PassError::Failed(why) => {
                    rushroom_metrics::archive_failed();
                    if !failure_logged {
                        tracing::warn!(shard = shard.0, %why, "cannot archive a shard; retrying every second");
                    }
                    failure_logged = true;
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
        }
    }
}
