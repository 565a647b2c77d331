//! Operator-driven restore from a backup, and unsafe recovery from a surviving replica after permanent quorum loss.
//!
//! Both rebuild the shard as a one-voter group on this node, like etcd's `--force-new-cluster`.
//!
//! ```text
//!   checks --> fence the shard in the map (new replica id, audit entry) --> every reachable node closes it
//!     --> write the new replica --> finish: the map makes it the only one --> it leads; the reconciler adds more
//! ```
//!
//! A crash in between leaves the shard fenced. No node opens it, `[shard_sealed]` reports that, and repeating the call
//! resumes the recovery. The fence comes first and deletions come last, so no existing data is lost before the last
//! step.
//!
//! A restore of several shards fences all of them first (`Host::fence_for_restore`). Otherwise the jobs of a restored
//! shard would write to one that is about to be replaced.
//!
//! **Shard 0** cannot be fenced, because the map cannot change without its quorum. This node recovers it alone. The new
//! map names the new replica, has the next version, and holds the audit entry. Other nodes follow shard 0 through
//! replicas of the old group and would never receive that map, so they must be stopped first. They then rejoin with a
//! new meta replica (`Options::replacement_meta_replica`).
//!
//! **Split brain.** An unreachable node may be partitioned instead of dead. Two histories then continue until it
//! receives the new map. Only the operator can assert that the other nodes are gone, which is why a reason is required.
//!
//! **A partly corrupt survivor.** Unreadable cold auctions and keys are listed before anything is closed. Recovery drops them
//! only on explicit request (`RestoreSource::PartialSurvivor`). The new state records the auctions in `state::LostAuctions`, so
//! they read as lost.
//!
//! Backups are taken by `node::backup`.

mod error;
mod new_replica;
mod plan;

pub use error::RecoveryError;

use super::{ChangeError, ChangeRequest, Host, open, replicas};
use crate::{
    rebalance::reconciler::wall_ms,
    recovery::{
        backup::VerifiedBackup,
        backup_file::BackupFile,
        force_new_group::{self, is_restored},
        replay::ShardReplay,
    },
    state::{LostAuctions, cluster_version, store::WriteReason},
    storage::run_blocking,
};
use error::io;
use new_replica::{truncate, write_meta_replica, write_replica, write_replica_from_survivor};
use placement::{MapChange, ModeChange, RecoveryFence, RecoverySource, ReplicaId, ShardId};
use plan::meta_is_not_restored;
use std::{
    sync::atomic::Ordering,
    time::{Duration, Instant},
};

/// Timeout for other nodes to close a fenced shard, and for this node to become its leader.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// Poll interval.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The audit log's reason for replacing a shard without `--force`.
const EMPTY_REASON: &str = "it is empty";

/// The data source for a restore or unsafe recovery.
#[derive(Clone, Debug)]
pub enum RestoreSource {
    /// A shard backup.
    Backup(BackupFile),
    /// The local replica, which must be fully readable.
    Survivor,
    /// The local replica, dropping any unreadable cold auctions and blocks.
    PartialSurvivor,
}

/// A recovery plan: the validated source.
#[derive(Debug, Default)]
pub struct RecoveryPlan {
    /// Summary of the verified backup, or `None` if the source is the local replica.
    pub backup: Option<VerifiedBackup>,
    /// What is unreadable in the local replica, which the recovery would lose.
    pub lost: LostAuctions,
    state: Option<ShardReplay>,
    cut: Option<u64>,
}

impl RecoveryPlan {
    /// Makes a restore part of one that brings all shards back to one moment. All of them must be fenced before the
    /// first is restored, and get the same `cut`.
    #[must_use]
    pub fn in_cut(self, cut: Option<u64>) -> RecoveryPlan {
        RecoveryPlan { cut, ..self }
    }
}

/// The result of a restore or unsafe recovery.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecoveryOutcome {
    /// The new replica's id.
    pub replica: ReplicaId,
    /// The applied index from which the log continues.
    pub index: u64,
    /// The shard time from which the clock continues.
    pub top: u64,
    /// Number of auctions in the shard.
    pub auctions: u64,
    /// The new feed epoch.
    pub epoch: u64,
    /// The cold auctions lost in this or an earlier recovery, and the keys lost in this one.
    pub lost: LostAuctions,
}

impl Host {
    /// Restores or recovers a shard on this node. The operator must give a `reason` unless the shard is empty.
    ///
    /// # Errors
    /// See `RecoveryError`. The shard may stay fenced after an error; repeating the call resumes the recovery.
    pub async fn recover_shard(
        &self,
        shard: ShardId,
        source: RestoreSource,
        actor: &str,
        reason: Option<&str>,
    ) -> Result<RecoveryOutcome, RecoveryError> {
        // Validate before closing anything: a bad backup must not cost the shard its replicas.
        let plan = self.plan_recovery(shard, &source, reason).await?;
        drop(source);
        self.execute_recovery(shard, plan, actor, reason).await
    }

    /// Like `recover_shard`, but executes a plan from `plan_recovery` without reading or verifying the source again.
    ///
    /// # Errors
    /// See `recover_shard`.
    #[erased::boxed]
    pub async fn execute_recovery(
        &self,
        shard: ShardId,
        plan: RecoveryPlan,
        actor: &str,
        reason: Option<&str>,
    ) -> Result<RecoveryOutcome, RecoveryError> {
        let inner = &self.inner;
        let Ok(_exclusive) = inner.recovery_lock.try_lock() else {
            return Err(RecoveryError::Unavailable(
                "another restore or recovery is running on this node".into(),
            ));
        };
        if shard == ShardId::META {
            return self.recover_meta(actor, reason.unwrap_or_default()).await;
        }
        let map = self.map().borrow().clone();
        let RecoveryPlan {
            state: backup,
            lost,
            cut,
            ..
        } = plan;
        if !map.is_fenced(shard) {
            // Other replicas may have come back since the plan was made.
            self.check_recovery_needed(&map, shard, backup.is_none(), reason.is_some())
                .await?;
        }
        if let Some(backup) = &backup {
            let needed = backup.disk_bytes();
            self.scratch_dir().check_space(needed).map_err(io)?;
        }
        if !lost.keys.is_empty() {
            self.prepare_to_lose_keys(shard, actor).await?;
        }
        let origin = backup
            .as_ref()
            .map_or(RecoverySource::Survivor, |_| RecoverySource::Backup);
        let fence = self
            .fence_shard(shard, origin, actor, reason.unwrap_or(EMPTY_REASON))
            .await?;
        if backup.as_ref().is_some_and(ShardReplay::needs_migration) {
            self.begin_migration_if_offline(actor).await?;
        }
        let before = inner.closed_logs.lock().remove(&shard.0);
        let written = match backup {
            Some(state) => write_replica(inner, shard, &fence, state, cut, before.as_ref()).await,
            None if is_restored(before.as_ref(), fence.replica) => {
                let resumed = force_new_group::resume_written_replica(&inner.context, shard, fence.replica).await;
                resumed.map(|()| before.clone().unwrap_or_default()).map_err(io)
            }
            None => write_replica_from_survivor(inner, shard, &fence, &map, before.clone(), &lost).await,
        };
        let after = match &written {
            Ok(log) => Some(log.clone()),
            Err(_) => before,
        };
        if let Some(log) = after {
            inner.closed_logs.lock().insert(shard.0, log);
        }
        written?;
        let without = (!lost.is_empty()).then(|| truncate(&format!("without {lost}")));
        self.commit_change(MapChange::FinishRecovery(shard), actor, without.as_deref())
            .await?;
        let mut outcome = self.wait_until_leading(shard, fence.replica).await?;
        outcome.lost.keys = lost.keys;
        self.report_lost_auctions(shard, &outcome, actor).await;
        Ok(outcome)
    }

    /// Call it after the fence, which keeps the migration from finishing without the shard. If other shards still serve,
    /// they must not stop for this one, which is then migrated in the background.
    async fn begin_migration_if_offline(&self, actor: &str) -> Result<(), RecoveryError> {
        let map = self.map().borrow().clone();
        if map.rebalance.fenced.len() == map.shards as usize {
            let change = MapChange::Mode(ModeChange::BeginMigration);
            self.commit_change(change, actor, None).await?;
        }
        Ok(())
    }

    /// Pauses the cluster's jobs, because a sale whose order is lost gets a new one, which its buyer may have paid.
    async fn prepare_to_lose_keys(&self, shard: ShardId, actor: &str) -> Result<(), RecoveryError> {
        let is_paused = self.map().borrow().run_state.is_paused;
        if !is_paused {
            self.commit_change(MapChange::Mode(ModeChange::Pause), actor, None)
                .await?;
        }
        if let Some(group) = self.group(shard) {
            // Best effort. A log entry that is replayed without its records may have another result.
            let _ = group.persist(WriteReason::Snapshot).await;
        }
        Ok(())
    }

    /// Only takes the shard offline, as the first step of a restore on this node does. The restore then resumes from
    /// there, and needs no `reason`. Repeating the call is harmless.
    ///
    /// # Errors
    /// See `RecoveryError`. A dry run changes nothing.
    #[erased::boxed]
    pub async fn fence_for_restore(
        &self,
        shard: ShardId,
        actor: &str,
        reason: Option<&str>,
        dry_run: bool,
    ) -> Result<(), RecoveryError> {
        if shard == ShardId::META {
            return Err(meta_is_not_restored());
        }
        let _exclusive = self.inner.recovery_lock.lock().await;
        let map = self.map().borrow().clone();
        if !map.is_fenced(shard) {
            self.check_recovery_needed(&map, shard, false, reason.is_some()).await?;
        }
        let (from, reason) = (RecoverySource::Backup, reason.unwrap_or(EMPTY_REASON));
        if !dry_run {
            return self.fence_shard(shard, from, actor, reason).await.map(drop);
        }
        let node = self.node();
        let (change, rules) = (
            MapChange::BeginRecovery { shard, node, from },
            self.inner.options.moves.rules,
        );
        let planned = placement::plan(&map, &change, rules, wall_ms(), Some(reason));
        planned.map(drop).map_err(|refusal| RecoveryError::MapChange {
            what: ChangeError::Refused(refusal),
        })
    }

    /// Writes each lost auction to the audit log. The old replica's cold files are released if nothing was lost.
    async fn report_lost_auctions(&self, shard: ShardId, outcome: &RecoveryOutcome, actor: &str) {
        for (auction, what) in &outcome.lost.auctions {
            tracing::warn!(target: "rushroom::audit", who = actor, shard = shard.0, %auction, what, "the shard was recovered without this unreadable auction");
        }
        for keys in &outcome.lost.keys {
            tracing::warn!(target: "rushroom::audit", who = actor, shard = shard.0, keys, "the shard was recovered without these unreadable keys");
        }
        if let Some(local) = self.inner.replica(shard).filter(|_| outcome.lost.count() == 0) {
            let cold = local.group.replica.cold.clone();
            let _ = run_blocking(move || {
                cold.remove_predecessors();
                Ok(())
            })
            .await;
        }
    }

    async fn commit_change(&self, change: MapChange, actor: &str, force: Option<&str>) -> Result<u64, RecoveryError> {
        let request = ChangeRequest {
            change,
            requester: actor.to_owned(),
            force: force.map(str::to_owned),
            version: None,
            dry_run: false,
            max_cluster_version: cluster_version::MAX_CLUSTER_VERSION,
        };
        let plan = self
            .apply_change(request)
            .await
            .map_err(|what| RecoveryError::MapChange { what })?;
        Ok(plan.base + 1)
    }

    /// Fences the shard, and waits until every reachable node has closed it.
    async fn fence_shard(
        &self,
        shard: ShardId,
        from: RecoverySource,
        actor: &str,
        reason: &str,
    ) -> Result<RecoveryFence, RecoveryError> {
        let node = self.node();
        let version = self
            .commit_change(MapChange::BeginRecovery { shard, node, from }, actor, Some(reason))
            .await?;
        let until = Instant::now() + STEP_TIMEOUT;
        let late = |node: String| RecoveryError::Unavailable(format!("{node} has not closed shard {} yet", shard.0));
        loop {
            let map = self.map().borrow().clone();
            let reports = self.poll_reachable(map.nodes.keys().copied()).await;
            let open = reports
                .iter()
                .find(|(_, report)| report.map_version < version || report.replicas.contains_key(&shard));
            let fence = map.rebalance.fenced.get(&shard).filter(|fence| fence.node == node);
            match (open, fence) {
                (None, Some(fence)) => return Ok(fence.clone()),
                (Some((node, _)), _) if Instant::now() > until => return Err(late(format!("node {}", node.0))),
                (None, None) if Instant::now() > until => return Err(late("this node".into())),
                _ => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Waits until the new replica leads. The time that it takes to load its snapshot does not count.
    async fn wait_until_leading(&self, shard: ShardId, replica: ReplicaId) -> Result<RecoveryOutcome, RecoveryError> {
        // A new replica waits out one election timeout before it campaigns.
        let timeout = STEP_TIMEOUT + self.inner.options.raft.election_max * 2;
        let mut until = Instant::now() + timeout;
        loop {
            let reconciled = self.inner.reconciled_version.load(Ordering::Acquire);
            let is_running = self
                .inner
                .replica(ShardId::META)
                .is_some_and(|meta| !meta.group.stopping.is_cancelled());
            if is_running && reconciled < self.map().borrow().rebalance.version {
                until = Instant::now() + timeout;
            }
            let local = self.inner.replica(shard).filter(|local| local.group.id == replica.0);
            if let Some(local) = local
                && local.group.current_leadership().leading
            {
                let state = local.group.replica.state.read();
                return Ok(RecoveryOutcome {
                    replica,
                    index: state.applied,
                    top: state.shard.time().0,
                    auctions: state.shard.count().0 as u64,
                    epoch: state.feed_epoch,
                    lost: state.lost_auctions.clone(),
                });
            }
            if Instant::now() > until {
                return Err(RecoveryError::Unavailable(format!(
                    "shard {} has no leader yet",
                    shard.0
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Unsafe recovery of shard 0 from the local replica.
    async fn recover_meta(&self, actor: &str, reason: &str) -> Result<RecoveryOutcome, RecoveryError> {
        let inner = &self.inner;
        self.check_meta_recovery().await?;
        let local = inner
            .replica(ShardId::META)
            .ok_or_else(|| RecoveryError::NoData("this node has no open replica of shard 0".into()))?;
        let mut tasks = std::mem::take(&mut *inner.meta_tasks.lock());
        tasks.shutdown().await;
        replicas::close_replica(inner, &local).await;
        let before = inner
            .closed_logs
            .lock()
            .get(&ShardId::META.0)
            .cloned()
            .unwrap_or_default();
        let done = write_meta_replica(inner, before.clone(), actor, reason).await;
        let replica = match &done {
            Ok((_, replica)) => *replica,
            Err(_) => ReplicaId(local.group.id),
        };
        let log = done.as_ref().map_or(before, |(log, _)| log.clone());
        inner.closed_logs.lock().insert(ShardId::META.0, log);
        // Reopen in either case: the new replica on success, otherwise the old one.
        open::reopen_meta(inner, replica.0)
            .await
            .map_err(|error| RecoveryError::Disk(error.to_string()))?;
        done?;
        self.wait_until_leading(ShardId::META, replica).await
    }
}
