//! The archiver: projects changed auctions from this node's shards into the archive (change data capture).
//!
//! ```text
//!   replica --changed ids--> dirty set --read summary, view, new events--> fold --> archive --checkpoint--> offset
//! ```
//!
//! An embedded archive receives every shard with a local replica. A shared archive receives each shard from its leader.
//! Its local search index is an embedded archive, with a second archiver.
//!
//! During an archive outage only ids are buffered, and the archiver later catches up from the shards. Writes are
//! idempotent, so a deposed leader and its successor can safely archive the same shard.

mod changes;
mod epoch;
mod pass;
mod sellers;
mod source;
#[cfg(test)]
mod tests;

use admission::Controller;
use archive::{Archive, ShardEpoch};
use changes::ChangeFanout;
use erased::JoinSetExt as _;
use parking_lot::Mutex;
use pass::{Pass, PassError};
use placement::{NodeId, ShardId};
use raft_store::Host;
use source::ReplicaSource;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{AbortHandle, JoinSet};

/// Retry delay after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Poll interval for changes in the set of local replicas, and in their epochs.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Interval between checks for rows that a restore has discarded.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// The archiver of one node.
#[derive(Clone)]
pub struct Archiver {
    me: NodeId,
    host: Host,
    archive: Archive,
    admission: Controller,
    fanout: ChangeFanout,
    /// The shards whose pass has finished its initial scan, each with the archive's reopen count during that pass.
    caught_up: Arc<Mutex<BTreeMap<ShardId, u64>>>,
}

impl Archiver {
    pub fn new(me: NodeId, host: Host, archive: Archive, admission: Controller) -> Archiver {
        Archiver {
            me,
            host,
            archive,
            admission,
            fanout: ChangeFanout::default(),
            caught_up: Arc::default(),
        }
    }

    /// Keeps the archive and its indexes up to date. Never returns.
    #[erased::boxed]
    pub async fn run(self) {
        // The search index replaces the word lists, which an older release needs.
        crate::migration::wait_for_served_version(self.host.map()).await;
        let mut tasks = JoinSet::new();
        tasks.spawn_boxed(sellers::index_sellers(self.host.clone(), self.archive.clone()));
        if let Some(index) = self.archive.local_index() {
            let indexer = Archiver {
                archive: index.clone(),
                caught_up: Arc::default(),
                ..self.clone()
            };
            tasks.spawn_boxed(indexer.follow_shards());
        }
        self.follow_shards().await;
    }

    /// Runs one task for each shard that this node must archive. Never returns.
    async fn follow_shards(self) {
        let mut tasks = JoinSet::new();
        tasks.spawn_boxed(self.archive.clone().probe_health());
        tasks.spawn_boxed(self.archive.clone().maintain_index());
        tasks.spawn_boxed(self.clone().sweep());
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
            self.caught_up.lock().retain(|shard, _| running.contains_key(shard));
            self.report_progress(&assigned).await;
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

    /// Tells the archive whether it has every assigned shard.
    async fn report_progress(&self, assigned: &BTreeSet<ShardId>) {
        let reopen_count = *self.archive.reopened().borrow();
        let is_complete = {
            let caught_up = self.caught_up.lock();
            let is_complete = assigned.iter().all(|shard| caught_up.get(shard) == Some(&reopen_count));
            self.archive.set_caught_up(is_complete && !assigned.is_empty());
            is_complete
        };
        // The replicas that the map places here may not have opened yet.
        let map = self.host.map().borrow().clone();
        let awaits_replicas = assigned.is_empty() && map.shards_on(self.me).any(|(shard, _)| shard != ShardId::META);
        if is_complete && !awaits_replicas {
            // The archive reports a failure itself, and the next poll repeats the call.
            let _ = self.archive.fenced(reopen_count).finish_rebuild().await;
        }
    }

    fn assigned_shards(&self) -> BTreeSet<ShardId> {
        let ours = |leader: Option<NodeId>| !self.archive.is_shared() || leader == Some(self.me);
        let shards = self.host.leaders().into_iter();
        let assigned = shards.filter(|(shard, _, leader)| *shard != ShardId::META && ours(*leader));
        assigned.map(|(shard, ..)| shard).collect()
    }

    /// Deletes the rows that restores have discarded. Shard 1's leader does so for a shared archive. Never returns.
    async fn sweep(self) {
        let mut failure_logged = false;
        loop {
            tokio::time::sleep(SWEEP_INTERVAL).await;
            if self.archive.is_shared() && !self.assigned_shards().contains(&ShardId(1)) {
                continue;
            }
            let result = self.archive.sweep().await;
            if !failure_logged && let Err(why) = &result {
                tracing::warn!(%why, "cannot sweep the archive for discarded rows; retrying every minute");
            }
            failure_logged = result.is_err();
        }
    }

    async fn epoch_changed(&self, shard: ShardId, epoch: ShardEpoch) {
        while epoch::of_replica(&self.host, shard) == Some(epoch) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn run_pass(
        &self,
        archive: Archive,
        shard: ShardId,
        epoch: ShardEpoch,
        on_caught_up: impl FnOnce() + Send,
    ) -> Result<Infallible, PassError> {
        let Some(writer) = epoch::open_writer(&archive, epoch).await? else {
            // An empty replica is waiting for its snapshot or its restore, which is no failure.
            while self.host.pending_changes(shard, 0, 0, 0).await?.is_empty() {
                tokio::time::sleep(RETRY_DELAY).await;
            }
            let is_outdated = epoch::of_replica(&self.host, shard) == Some(epoch);
            return Err(if is_outdated {
                epoch::outdated_error(epoch)
            } else {
                PassError::Replaced
            });
        };
        writer.enable_index().await?;
        let writer = writer.without_copies();
        let source = ReplicaSource::new(shard, self.host.clone(), writer.clone(), self.fanout.clone());
        Pass::new(shard.0, &source, &writer, self.admission.clone())
            .run(on_caught_up)
            .await
    }

    /// Archives a shard until its local replica is gone, and retries after failures.
    async fn follow(&self, shard: ShardId) {
        let mut failure_logged = false;
        loop {
            let Some(epoch) = epoch::of_replica(&self.host, shard) else {
                return;
            };
            let reopen_count = *self.archive.reopened().borrow();
            let on_caught_up = || {
                self.caught_up.lock().insert(shard, reopen_count);
                if std::mem::take(&mut failure_logged) {
                    tracing::info!(shard = shard.0, "archiving resumed");
                }
            };
            let Err(end) = tokio::select! {
                end = self.run_pass(self.archive.fenced(reopen_count), shard, epoch, on_caught_up) => end,
                () = self.epoch_changed(shard, epoch) => Err(PassError::Replaced),
            };
            self.caught_up.lock().remove(&shard);
            self.archive.set_caught_up(false);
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
