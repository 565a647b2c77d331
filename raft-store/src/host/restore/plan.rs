//! The checks of a restore or an unsafe recovery, and the verification of its source. None of them changes anything.

use super::{POLL_INTERVAL, RecoveryError, RecoveryPlan, RestoreSource, STEP_TIMEOUT, error::io};
use crate::{
    group::{LocalReplica, shard_upgrade::marked_version},
    host::{ChangeError, Host},
    rebalance::rpc::{NodeReport, observe},
    recovery::{
        backup::VerifiedBackup, backup_file::BackupFile, force_new_group::is_restored, replay::ShardReplay, survivor,
    },
    state::LostAuctions,
    storage::run_blocking,
};
use placement::{ClusterMap, NodeId, ShardId};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Instant,
};

impl Host {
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
            RestoreSource::Survivor | RestoreSource::PartialSurvivor => self.unreadable_data(&map, shard).await?,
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

    /// What is unreadable in the local replica, open or closed. Skips one that this recovery already wrote.
    async fn unreadable_data(&self, map: &ClusterMap, shard: ShardId) -> Result<LostAuctions, RecoveryError> {
        let inner = &self.inner;
        let open = inner.open_replica(shard).map(|local| local.group.id);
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
        let store = inner.open_replica(shard).map(|local| local.group.replica.store.clone());
        let keys = survivor::unreadable_keys(&inner.context, shard, replica, store).await;
        let auctions = survivor::unreadable_auctions(&inner.context, shard, replica).await;
        Ok(LostAuctions {
            keys: keys.map_err(io)?,
            ..auctions.map_err(io)?
        })
    }

    /// Refuses to discard data that a quorum, or a survivor with a more recent log, still has.
    pub(super) async fn check_recovery_needed(
        &self,
        map: &ClusterMap,
        shard: ShardId,
        survivor: bool,
        reason: bool,
    ) -> Result<(), RecoveryError> {
        // The target of a move may already vote.
        let replicas: Vec<_> = map.members_of(shard).collect();
        let reports = match shard {
            // A learner may have acted on a newer map than any surviving voter has.
            ShardId::META => self.poll_reachable(map.nodes.keys().copied()).await,
            _ if survivor => self.poll_survivors(map, shard).await?,
            _ => self.poll_reachable(replicas.iter().map(|replica| replica.0)).await,
        };
        if !survivor {
            let led = reports.values().any(|report| report.led.contains_key(&shard));
            let has_accounts = |local: Arc<LocalReplica>| !local.group.replica.state.read().accounts.is_empty();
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
        if placement::shard_health(map, &observe(map, &reports), shard).has_open_quorum() {
            let has_replica = |report: &&NodeReport| report.replicas.contains_key(&shard);
            let total = map.replicas_of(shard).len();
            let reachable = reports.values().filter(has_replica).count().min(total);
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
        let nodes: BTreeSet<NodeId> = map.members_of(shard).map(|(node, _)| node).collect();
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

    pub(super) async fn poll_reachable(&self, nodes: impl Iterator<Item = NodeId>) -> BTreeMap<NodeId, NodeReport> {
        self.move_client().poll_reachable(nodes).await
    }

    /// Checks that no other node is running, because it would keep using the old map.
    pub(super) async fn check_meta_recovery(&self) -> Result<(), RecoveryError> {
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
}

/// A replica that is being opened is reported as neither open nor closed. A starting node's map version is `u64::MAX`.
fn may_be_opening(report: &NodeReport, shard: ShardId, map_version: u64) -> bool {
    !report.replicas.contains_key(&shard) && !(map_version..u64::MAX).contains(&report.map_version)
}

pub(super) fn meta_is_not_restored() -> RecoveryError {
    let why = "shard 0 cannot be restored from a backup: it holds the cluster map, and a new cluster creates its own";
    RecoveryError::NoData(why.into())
}

/// Verifies a backup, that it belongs to `shard`, and that every node can read its formats.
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
        let current = map.cluster_version();
        if let Some(required) = marked_version(&replay.state.records).filter(|required| *required > current) {
            return Ok(Err(RecoveryError::NewerBackup { current, required }));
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
    use placement::ReplicaId;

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
