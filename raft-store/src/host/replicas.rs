//! Opens and removes local replicas to match the cluster map, and handles the reconciler's requests to this node.
//!
//! ```text
//!   new map --> replicas no longer assigned here: stop them, end their feeds, delete their data
//!           --> newly assigned replicas: open them; initial members initialize the group, others wait to be added
//! ```
//!
//! Removal writes a tombstone to the WAL (a creation record with replica id 0), so it survives a crash. Replica ids are
//! never reused: a later replica of the shard on this node has a new one.

mod retention;
mod start;

pub(super) use start::open_replica;

use super::{HostInner, LocalReplica, repair::remedy};
use crate::{
    error::GroupOpError,
    group::GroupOpenError,
    rebalance::rpc::{MoveHandler, NodeReport, StoreMapError},
    state::{cluster_version, replicated_log::ReplicatedLog},
    storage::{
        cold,
        damage::DamageOutcome,
        log_store::{LogStore, RecoveredLog},
        run_blocking,
        snapshot::SnapshotFile,
        wal::DiskPressure,
    },
    types::{ApplyResponse, LogId, MetaCommand, Payload},
};
use futures_util::{StreamExt as _, future::BoxFuture, stream};
use placement::{ClusterMap, GroupOp, NodeId, ReplicaId, ShardId};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::{Arc, Weak, atomic::Ordering},
};

/// How many replicas load their snapshots and replay their logs at a time.
const CONCURRENT_OPENS: usize = 8;

/// Why the open replicas cannot match the map. It is fatal for the node.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReplicaSetError {
    #[error("{0}")]
    Open(String),
    #[error("shard {shard}: {reason}")]
    Diverged { shard: u32, reason: String },
    #[error("deleting a replica's log: {0}")]
    DeleteLog(io::Error),
    #[error("deleting a replica's snapshot, packs and cold files: {0}")]
    DeleteFiles(io::Error),
}

/// Reconciles the open replicas with the map. Returns the shards for which that must be repeated (`retention`).
pub(super) async fn reconcile_replicas(
    inner: &Arc<HostInner>,
    map: &ClusterMap,
) -> Result<BTreeSet<ShardId>, ReplicaSetError> {
    let retained = retention::retained_shards(inner, map).await?;
    let me = inner.options.node;
    let open: Vec<Arc<LocalReplica>> = inner.replicas();
    for local in open {
        let shard = local.group.shard;
        if map.is_fenced(shard) {
            tracing::warn!(
                shard = shard.0,
                "[shard_sealed] the shard is offline until its restore or recovery completes"
            );
            close_replica(inner, &local).await;
            continue;
        }
        match map.assigned_replica(shard, me) {
            _ if shard == ShardId::META => {}
            Some(assigned) if assigned == ReplicaId(local.group.id) => {}
            // The move that replaced a corrupt replica was rolled back. The old replica's data is gone, and it must not
            // restart empty. Keeping the newer replica on disk prevents that.
            Some(older) if older < ReplicaId(local.group.id) => close_replica(inner, &local).await,
            _ if retained.contains(&shard) => close_replica(inner, &local).await,
            _ => remove_replica(inner, &local).await?,
        }
    }
    let mut opening = Vec::new();
    for (shard, replica) in map.assigned_replicas(me) {
        if shard == ShardId::META
            || inner.open_replica(shard).is_some()
            || map.is_fenced(shard)
            || retained.contains(&shard)
        {
            continue;
        }
        if inner.closed_replica_id(shard) > Some(replica) {
            // The map is stale (replayed after a restart), or a move was rolled back. A newer map will follow.
            continue;
        }
        if inner.predates_data_dir(shard, replica) {
            // The reconciler sees that it stays closed, and replaces it.
            continue;
        }
        let corruption = inner.wal_corruption(shard, replica);
        if let Some(reason) = corruption {
            // Other local replicas are unaffected. This one is rebuilt when the map assigns it a new id.
            tracing::error!(shard = shard.0, replica = replica.0, %reason, "a replica's stored data is corrupt, so it stays closed. {}", remedy(map, shard));
            continue;
        }
        opening.push(Box::pin(open_assigned(inner, map, shard, replica)));
    }
    // A failure must not cancel the others, because a half-open replica could not be shut down.
    let opened: Vec<_> = stream::iter(opening).buffer_unordered(CONCURRENT_OPENS).collect().await;
    opened.into_iter().collect::<Result<(), _>>()?;
    let mut unassigned = inner.unassigned_closed_replicas(map);
    unassigned.retain(|(shard, _)| !retained.contains(shard));
    for (shard, replica) in unassigned {
        delete_replica_data(inner, shard).await?;
        inner.closed_logs.lock().remove(&shard.0);
        tracing::info!(
            shard = shard.0,
            replica = replica.0,
            "deleted a closed replica that is no longer assigned to this node"
        );
    }
    Ok(retained)
}

/// Opens a replica, or leaves it closed if it is corrupt.
async fn open_assigned(
    inner: &Arc<HostInner>,
    map: &ClusterMap,
    shard: ShardId,
    replica: ReplicaId,
) -> Result<(), ReplicaSetError> {
    let has_peers = map.members_of(shard).count() > 1;
    match open_replica(inner, shard, replica.0, inner.initial_membership(map, shard), has_peers).await {
        Ok(_) => {}
        Err(GroupOpenError::Fatal(reason)) => return Err(ReplicaSetError::Open(reason)),
        Err(GroupOpenError::Corrupt(reason, closed_log)) => {
            tracing::error!(shard = shard.0, replica = replica.0, %reason, "a replica's stored data is missing or corrupt, so it stays closed. {}", remedy(map, shard));
            inner
                .closed_logs
                .lock()
                .extend(closed_log.map(|closed_log| (shard.0, *closed_log)));
            // A replica that was being reopened is still listed.
            unlist_replica(inner, shard);
        }
    }
    Ok(())
}

fn unlist_replica(inner: &HostInner, shard: ShardId) {
    inner.replicas.write().remove(&shard);
    inner.replicas_version.fetch_add(1, Ordering::Release);
    // Watchers of the leaderships must forget this replica, or they would keep reporting the last leader that it saw.
    inner.context.leadership_changes.send_modify(|changes| *changes += 1);
}

async fn stop_replica(inner: &Arc<HostInner>, local: &LocalReplica) {
    unlist_replica(inner, local.group.shard);
    stop_group(inner, local).await;
}

async fn stop_group(inner: &HostInner, local: &LocalReplica) {
    let group = &local.group;
    inner.registry.remove(group.shard.0);
    if let Some(proposer) = &local.proposer {
        proposer.shutdown().await;
    }
    group.shutdown().await;
    group.replica.feed.close();
    group.replica.watchers.close();
}

/// Closes a replica but keeps its data, so that it can be reopened.
pub(super) async fn close_replica(inner: &Arc<HostInner>, local: &LocalReplica) {
    stop_replica(inner, local).await;
    let group = &local.group;
    inner
        .closed_logs
        .lock()
        .insert(group.shard.0, group.log.to_recovered(group.id));
}

/// Reopens or closes each replica that has a `DamageOutcome`.
pub(super) async fn restart_damaged_replicas(inner: &Arc<HostInner>) {
    for local in inner
        .replicas()
        .iter()
        .filter(|local| local.group.shard != ShardId::META)
    {
        let group = &local.group;
        match group.replica.damage.outcome() {
            None => {}
            Some(DamageOutcome::Reopen) => {
                if let Err(error) = reopen_replica(inner, local).await {
                    group.fail(&error.to_string());
                }
            }
            Some(DamageOutcome::Replace(reason)) => {
                let remedy = remedy(&inner.map.borrow(), group.shard);
                tracing::error!(shard = group.shard.0, replica = group.id, %reason, "a replica cannot continue, because its stored data is corrupt. {remedy}");
                stop_replica(inner, local).await;
                let closed_log = group.log.to_recovered(group.id).mark_corrupt(&reason);
                inner.closed_logs.lock().insert(group.shard.0, closed_log);
            }
        }
    }
}

/// Opens a stalled replica again from its files. It stays listed meanwhile, or the mover would take it for lost.
async fn reopen_replica(inner: &Arc<HostInner>, local: &LocalReplica) -> Result<(), ReplicaSetError> {
    let group = &local.group;
    stop_group(inner, local).await;
    // openraft takes the log that it starts with for durable.
    let flushed = group.log.flush().await;
    flushed.map_err(|error| ReplicaSetError::Open(error.to_string()))?;
    let log = group.log.to_recovered(group.id);
    inner.closed_logs.lock().insert(group.shard.0, log);
    let map = inner.map.borrow().clone();
    open_assigned(inner, &map, group.shard, ReplicaId(group.id)).await?;
    // This process has forgotten nothing, so the replica need not wait for voters that may be down.
    if let Some(reopened) = inner.open_replica(group.shard) {
        reopened.group.inherit_participation(group.participation());
    }
    Ok(())
}

async fn delete_replica_data(inner: &Arc<HostInner>, shard: ShardId) -> Result<(), ReplicaSetError> {
    LogStore::discard(shard.0, &inner.context.wal)
        .await
        .map_err(ReplicaSetError::DeleteLog)?;
    let file = SnapshotFile::new(&inner.context.snapshots, shard.0);
    let (snapshots, cold_dir) = (inner.context.snapshots.clone(), inner.context.cold.clone());
    let blocks = inner.context.blocks.clone();
    run_blocking(move || {
        file.remove()?;
        blocks.remove_packs(|group, _| group == shard.0)?;
        snapshots.remove_obsolete_files(shard.0, u64::MAX, u64::MAX)?;
        cold::clear(&cold_dir.disk, &cold_dir.dir, shard.0)
    })
    .await
    .map_err(ReplicaSetError::DeleteFiles)
}

async fn remove_replica(inner: &Arc<HostInner>, local: &LocalReplica) -> Result<(), ReplicaSetError> {
    let group = &local.group;
    stop_replica(inner, local).await;
    delete_replica_data(inner, group.shard).await?;
    tracing::info!(
        shard = group.shard.0,
        replica = group.id,
        "deleted a replica that moved to another node"
    );
    Ok(())
}

/// The local handler for the reconciler's requests.
pub(super) struct HostHandle(pub(super) Weak<HostInner>);

impl MoveHandler for HostHandle {
    fn report(&self) -> NodeReport {
        self.0
            .upgrade()
            .map_or_else(NodeReport::default, |inner| inner.node_report())
    }

    fn execute(
        &self,
        shard: ShardId,
        op: GroupOp,
        expected_membership: Option<LogId>,
    ) -> BoxFuture<'static, Result<(), GroupOpError>> {
        let inner = self.0.clone();
        Box::pin(async move {
            let inner = inner.upgrade().ok_or(GroupOpError::Stopping)?;
            let local = inner.replica(shard).ok_or(GroupOpError::NoLocalReplica)?;
            match op {
                GroupOp::TransferLeadership(to) => {
                    local
                        .transfer_leadership(to, |node| inner.liveness.can_lead(node))
                        .await
                }
                op => local.group.change_membership(op, expected_membership).await,
            }
        })
    }

    fn store_map(&self, expected: u64, map: ClusterMap) -> BoxFuture<'static, Result<(), StoreMapError>> {
        let inner = self.0.clone();
        Box::pin(async move {
            let local = inner.upgrade().and_then(|inner| inner.replica(ShardId::META));
            let group = local
                .map(|local| local.group.clone())
                .ok_or(StoreMapError::NotLeader(None))?;
            let leadership = *group.leadership().borrow();
            if !leadership.leading {
                return Err(StoreMapError::NotLeader(leadership.leader));
            }
            let mut map = Box::new(map);
            // The flag describes the node that planned the change.
            map.run_state.is_unverified = false;
            let command = Payload::Meta(MetaCommand::UpdateMap { expected, map });
            match group.write_with_timeout(leadership.term, command).await {
                Ok(ApplyResponse::Meta { stored: true, .. }) => Ok(()),
                Ok(_) => Err(StoreMapError::Stale),
                Err(crate::ProposeError::NotLeader { hint, .. }) => Err(StoreMapError::NotLeader(hint)),
                Err(crate::ProposeError::Unknown) => Err(StoreMapError::Unknown(
                    "no quorum of shard 0 responded, so the map may or may not have been stored".into(),
                )),
            }
        })
    }
}

impl HostInner {
    /// The corruption in the WAL that prevents this replica from opening, if any.
    pub(super) fn wal_corruption(&self, shard: ShardId, replica: ReplicaId) -> Option<String> {
        let closed_log = self.closed_logs.lock();
        closed_log.get(&shard.0)?.corruption(replica.0).map(str::to_owned)
    }

    /// Whether a replica belongs to a previous data directory of this node, and so may have voted or acknowledged
    /// there.
    ///
    /// Replica ids only increase, and a directory gets its meta replica first. So any lower id without a log here is
    /// older than the directory.
    fn predates_data_dir(&self, shard: ShardId, replica: ReplicaId) -> bool {
        let older = |meta: Arc<LocalReplica>| replica.0 < meta.group.id;
        self.closed_replica_id(shard) != Some(replica) && self.replica(ShardId::META).is_none_or(older)
    }

    /// The id of the shard's closed replica in the WAL, if any.
    pub(super) fn closed_replica_id(&self, shard: ShardId) -> Option<ReplicaId> {
        self.closed_logs
            .lock()
            .get(&shard.0)
            .and_then(RecoveredLog::owner)
            .map(ReplicaId)
    }

    /// Closed replicas that the map no longer assigns to this node. The map must have issued their ids, which rules out
    /// a stale map.
    fn unassigned_closed_replicas(&self, map: &ClusterMap) -> Vec<(ShardId, ReplicaId)> {
        let closed_log = self.closed_logs.lock();
        let created = closed_log
            .iter()
            .filter_map(|(shard, closed_log)| Some((ShardId(*shard), ReplicaId(closed_log.owner()?))));
        let me = self.options.node;
        let is_unassigned = |(shard, replica): &(ShardId, ReplicaId)| {
            *shard != ShardId::META
                && !map.is_fenced(*shard)
                && map.assigned_replica(*shard, me).is_none()
                && replica.0 <= map.last_replica_id
        };
        created.filter(is_unassigned).collect()
    }

    fn node_report(&self) -> NodeReport {
        let me = self.options.node;
        // Read before the replicas: the reconciler takes a replica that is missing at the current version for lost.
        let version = self.reconciled_version.load(Ordering::Acquire);
        let locals = self.replicas();
        let led = locals.iter().filter_map(|local| {
            let led = local.group.leader_report(me, next_timer_in_ms(local))?;
            Some((local.group.shard, led))
        });
        let closed_log = self.closed_logs.lock();
        let closed = closed_log.iter().filter_map(|(shard, closed_log)| {
            let replica = ReplicaId(closed_log.owner()?);
            Some((ShardId(*shard), (replica, closed_log.last_term_and_index())))
        });
        let closed = closed.collect();
        drop(closed_log);
        NodeReport {
            is_rollback_check_waived: self.is_rollback_check_waived.load(Ordering::Acquire),
            voting: self.voting_status(&locals),
            is_short_of_disk: *self.context.wal.pressure().borrow() != DiskPressure::Normal,
            closed,
            backup: self.context.backup_progress.all(),
            map_version: version,
            led: led.collect(),
            max_cluster_version: cluster_version::MAX_CLUSTER_VERSION,
            build: cluster_version::BUILD_VERSION.into(),
            replicas: locals
                .iter()
                .map(|local| (local.group.shard, ReplicaId(local.group.id)))
                .collect(),
            tails: locals
                .iter()
                .map(|local| (local.group.shard, local.group.log.last_term_and_index()))
                .collect(),
        }
    }

    /// The initial membership of a group. Empty unless the shard still has its bootstrap placement.
    fn initial_membership(&self, map: &ClusterMap, shard: ShardId) -> BTreeMap<u64, crate::types::ReplicaNode> {
        let first = crate::bootstrap::meta_shard::initial_map(&self.options.initial_members, map.shards);
        let mut created: Vec<(NodeId, ReplicaId)> = first.replicas_of(shard).to_vec();
        let mut present: Vec<(NodeId, ReplicaId)> = map.replicas_of(shard).to_vec();
        created.sort_unstable();
        present.sort_unstable();
        let same = created == present && !map.rebalance.moves.contains_key(&shard);
        let members = present
            .iter()
            .map(|(node, replica)| (replica.0, crate::types::ReplicaNode(node.0)));
        if same { members.collect() } else { BTreeMap::new() }
    }
}

/// Milliseconds of shard time until the next timer of a shard that this node leads.
fn next_timer_in_ms(local: &LocalReplica) -> Option<u64> {
    let reading = local.proposer.as_ref()?.reading()?;
    let due = local.group.replica.state.read().shard.next_deadline()?;
    Some(due.0.saturating_sub(reading.now.0))
}
