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
//! **A partly corrupt survivor.** Unreadable cold auctions are listed before anything is closed. Recovery drops them
//! only on explicit request (`RestoreSource::PartialSurvivor`). The new state records them in `state::LostAuctions`, so
//! they read as lost.
//!
//! Backups are taken by `node::backup`.

mod error;
mod new_replica;

pub use error::RecoveryError;

use super::{ChangeError, ChangeRequest, Host, open, replicas};
use crate::{
    rebalance::{reconciler::wall_ms, rpc::NodeReport},
    recovery::{
        backup::VerifiedBackup,
        backup_file::BackupFile,
        force_new_group::{self, is_restored},
        replay::ShardReplay,
    },
    state::{LostAuctions, cluster_version},
    storage::run_blocking,
};
use error::io;
use futures_util::future::join_all;
use new_replica::{truncate, write_meta_replica, write_replica, write_replica_from_survivor};
use placement::{ClusterMap, MapChange, ModeChange, NodeId, RecoveryFence, RecoverySource, ReplicaId, ShardId};
use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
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
    /// The local replica, dropping any unreadable cold auctions.
    PartialSurvivor,
}

/// A recovery plan: the validated source.
#[derive(Debug, Default)]
pub struct RecoveryPlan {
    /// Summary of the verified backup, or `None` if the source is the local replica.
    pub backup: Option<VerifiedBackup>,
    /// Unreadable cold auctions of the local replica, which the recovery would lose.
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
    /// Cold auctions lost in this or an earlier recovery.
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
        let origin = backup
            .as_ref()
            .map_or(RecoverySource::Survivor, |_| RecoverySource::Backup);
        let fence = self
            .fence_shard(shard, origin, actor, reason.unwrap_or(EMPTY_REASON))
            .await?;
        // After the fence, which keeps the migration from finishing without this shard. If other shards still serve,
        // they must not stop for this one, which is then migrated in the background.
        let is_site_offline = self.map().borrow().rebalance.fenced.len() == map.shards as usize;
        if is_site_offline && backup.as_ref().is_some_and(ShardReplay::needs_migration) {
            let change = MapChange::Mode(ModeChange::BeginMigration);
            self.commit_change(change, actor, None).await?;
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
        let outcome = self.wait_until_leading(shard, fence.replica).await?;
        self.report_lost_auctions(shard, &outcome, actor).await;
        Ok(outcome)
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
        if let Some(local) = self.inner.replica(shard).filter(|_| outcome.lost.is_empty()) {
            let cold = local.group.replica.cold.clone();
            let _ = run_blocking(move || {
                cold.remove_predecessors();
                Ok(())
            })
            .await;
        }
    }

    /// Dry run: checks the preconditions and validates the source, without changing anything.
    ///
    /// # Errors
    /// Those errors of `recover_shard` that can be detected in advance.
    #[erased::boxed]
    pub async fn plan_recovery(
        &self,
        shard: ShardId,
        source: &RestoreSource,
        reason: Option<&str>,
    ) -> Result<RecoveryPlan, RecoveryError> {
        let backup = match source {
            RestoreSource::Backup(body) => Some(open_backup(self, shard, body.clone()).await?),
            RestoreSource::Survivor | RestoreSource::PartialSurvivor => None,
        };
        if shard == ShardId::META {
            reason.ok_or(RecoveryError::NotEmpty(shard))?;
            return self.check_meta_recovery().await.map(|()| RecoveryPlan::default());
        }
        let map = self.map().borrow().clone();
        if !map.is_fenced(shard) {
            self.check_recovery_needed(&map, shard, backup.is_none(), reason.is_some())
                .await?;
        }
        let lost = match source {
            RestoreSource::Backup(_) => LostAuctions::default(),
            RestoreSource::Survivor | RestoreSource::PartialSurvivor => self.unreadable_auctions(&map, shard).await?,
        };
        if !lost.is_empty() && !matches!(source, RestoreSource::PartialSurvivor) {
            return Err(RecoveryError::Unreadable(lost));
        }
        let (backup, state) = backup.unzip();
        Ok(RecoveryPlan {
            backup,
            lost,
            state,
            cut: None,
        })
    }

    /// The unreadable cold auctions of the local replica, open or closed. Skips one that this recovery already wrote.
    async fn unreadable_auctions(&self, map: &ClusterMap, shard: ShardId) -> Result<LostAuctions, RecoveryError> {
        let inner = &self.inner;
        let open = inner.replica(shard).map(|local| local.group.id);
        // While a replica closes, only the map knows its id.
        let closed = inner
            .closed_replica_id(shard)
            .or_else(|| map.replica_on(shard, self.node()));
        let Some(replica) = open.or(closed.map(|replica| replica.0)) else {
            return Ok(LostAuctions::default());
        };
        let fence = map.rebalance.fenced.get(&shard);
        if fence.is_some_and(|fence| is_restored(inner.closed_logs.lock().get(&shard.0), fence.replica)) {
            return Ok(LostAuctions::default());
        }
        let trees = inner
            .replica(shard)
            .map(|local| local.group.replica.state.read().trees.clone());
        force_new_group::verify_blocks(&inner.context, shard, replica, trees)
            .await
            .map_err(io)?;
        force_new_group::unreadable_auctions(&inner.context, shard, replica)
            .await
            .map_err(io)
    }

    /// Refuses to discard data that a quorum, or a survivor with a more recent log, still has.
    async fn check_recovery_needed(
        &self,
        map: &ClusterMap,
        shard: ShardId,
        survivor: bool,
        reason: bool,
    ) -> Result<(), RecoveryError> {
        let replicas = map.replicas_of(shard).to_vec();
        let reports = match shard {
            // A learner may have acted on a newer map than any surviving voter has.
            ShardId::META => self.poll_reachable(map.nodes.keys().copied()).await,
            _ if survivor => self.poll_survivors(map, shard).await?,
            _ => self.poll_reachable(replicas.iter().map(|replica| replica.0)).await,
        };
        let open = |(node, replica): &&(NodeId, ReplicaId)| {
            reports
                .get(node)
                .is_some_and(|report| report.replicas.get(&shard) == Some(replica))
        };
        let reachable = replicas.iter().filter(open).count();
        if !survivor {
            let led = reports.values().any(|report| report.led.contains_key(&shard));
            let has_accounts = |local: Arc<super::LocalReplica>| !local.group.replica.state.read().accounts.is_empty();
            // Records do not count: a new cluster already has markers, jobs and audit entries.
            let empty = self
                .status()
                .iter()
                .any(|group| group.shard == shard && group.auctions == 0)
                && !self.inner.replica(shard).is_some_and(has_accounts);
            return if reason || (led && empty) {
                Ok(())
            } else {
                Err(RecoveryError::NotEmpty(shard))
            };
        }
        if !reason {
            return Err(RecoveryError::NotEmpty(shard));
        }
        if reachable * 2 > replicas.len() {
            let total = replicas.len();
            return Err(RecoveryError::QuorumAvailable {
                shard,
                reachable,
                total,
            });
        }
        // A closed replica does not count towards a quorum, but its log may still hold acknowledged entries.
        let tail = |(node, report): (&NodeId, &NodeReport)| {
            let closed = report.closed.get(&shard);
            let closed = closed.filter(|(replica, _)| replicas.contains(&(*node, *replica)));
            let open = report.tails.get(&shard).copied();
            open.max(closed.map(|(_, tail)| *tail)).unwrap_or_default()
        };
        let ours = reports.get_key_value(&self.node()).map(tail).unwrap_or_default();
        let longest = reports.iter().map(|entry| (tail(entry), *entry.0)).max();
        match longest.filter(|(theirs, _)| *theirs > ours) {
            Some((theirs, node)) => Err(RecoveryError::ShorterLog {
                node,
                theirs: theirs.1,
                ours: ours.1,
            }),
            None if ours == (0, 0) => Err(RecoveryError::NoData(format!(
                "no reachable node has a log of shard {}",
                shard.0
            ))),
            None => Ok(()),
        }
    }

    /// Polls the nodes of a shard until none of them is opening its replica.
    async fn poll_survivors(
        &self,
        map: &ClusterMap,
        shard: ShardId,
    ) -> Result<BTreeMap<NodeId, NodeReport>, RecoveryError> {
        let until = Instant::now() + STEP_TIMEOUT;
        let nodes: Vec<NodeId> = map.replicas_of(shard).iter().map(|replica| replica.0).collect();
        loop {
            let reports = self.poll_reachable(nodes.iter().copied()).await;
            let opening = reports
                .iter()
                .find(|(_, report)| may_be_opening(report, shard, map.rebalance.version));
            let Some((node, _)) = opening else { return Ok(reports) };
            if Instant::now() > until {
                let why = format!("node {} is still opening its replicas", node.0);
                return Err(RecoveryError::Unavailable(why));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn poll_reachable(&self, nodes: impl Iterator<Item = NodeId>) -> BTreeMap<NodeId, NodeReport> {
        let client = self.move_client();
        let reports = nodes.map(|node| {
            let client = &client;
            async move { Some((node, client.poll(node).await?)) }
        });
        join_all(reports).await.into_iter().flatten().collect()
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
        let mut until = Instant::now() + STEP_TIMEOUT;
        loop {
            let reconciled = self.inner.reconciled_version.load(Ordering::Acquire);
            let is_running = self
                .inner
                .replica(ShardId::META)
                .is_some_and(|meta| !meta.group.stopping.is_cancelled());
            if is_running && reconciled < self.map().borrow().rebalance.version {
                until = Instant::now() + STEP_TIMEOUT;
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

    /// Checks that no other node is running, because it would keep using the old map.
    async fn check_meta_recovery(&self) -> Result<(), RecoveryError> {
        let map = self.map().borrow().clone();
        if map.epoch == 0 {
            // Without a map this node knows no peers to check, and it is still opening its replicas.
            let what = ChangeError::Unavailable("this node is still opening its replicas".into());
            return Err(RecoveryError::MapChange { what });
        }
        self.check_recovery_needed(&map, ShardId::META, true, true).await?;
        let others = self
            .poll_reachable(map.nodes.keys().copied().filter(|node| *node != self.node()))
            .await;
        if !others.is_empty() {
            return Err(RecoveryError::OtherNodesRunning(
                others.keys().map(|node| node.0).collect(),
            ));
        }
        Ok(())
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

/// A replica that is being opened is reported as neither open nor closed. A starting node's map version is `u64::MAX`.
fn may_be_opening(report: &NodeReport, shard: ShardId, map_version: u64) -> bool {
    !report.replicas.contains_key(&shard) && !(map_version..u64::MAX).contains(&report.map_version)
}

fn meta_is_not_restored() -> RecoveryError {
    let why = "shard 0 cannot be restored from a backup: it holds the cluster map, and a new cluster creates its own";
    RecoveryError::NoData(why.into())
}

/// Verifies a backup, and that it belongs to `shard`.
async fn open_backup(
    host: &Host,
    shard: ShardId,
    backup: BackupFile,
) -> Result<(VerifiedBackup, ShardReplay), RecoveryError> {
    let scratch = host.scratch_dir();
    let map = host.map().borrow().clone();
    let opened = run_blocking(move || {
        let (verified, replay) = ShardReplay::open(&backup, &scratch)?;
        if shard == ShardId::META {
            return Ok(Err(meta_is_not_restored()));
        }
        Ok(match replay.find_id(|id| map.shard_of(id.as_str()) != shard)? {
            None => Ok((verified, replay)),
            Some(foreign) => Err(RecoveryError::OtherShard {
                auction: foreign.to_string(),
                belongs: map.shard_of(foreign.as_str()),
            }),
        })
    });
    opened.await.map_err(|error| match error.kind() {
        std::io::ErrorKind::InvalidData => RecoveryError::InvalidBackup(error.to_string()),
        _ => io(error),
    })?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_replica_counts_as_offline_only_once_its_node_has_applied_the_map() {
        for (map_version, is_opening) in [(u64::MAX, true), (6, true), (7, false), (8, false)] {
            let mut report = NodeReport {
                map_version,
                ..NodeReport::default()
            };
            assert_eq!(may_be_opening(&report, ShardId(1), 7), is_opening, "{map_version}");
            report.replicas.insert(ShardId(1), ReplicaId(4));
            assert!(!may_be_opening(&report, ShardId(1), 7));
        }
    }
}
