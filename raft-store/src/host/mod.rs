//! The multi-Raft host: owns this node's replicas of all groups, and is the crate's entry point.
//!
//! ```text
//!   open: lock the directory --> recover the WAL --> start shard 0 --> (map) --> start the assigned shards
//!   new map: close and open replicas (`replicas`); the leader of shard 0 moves replicas (`rebalance`)
//!   shutdown: transfer leaderships --> stop proposers --> stop groups --> close the WAL
//! ```
//!
//! A host serves only its own replicas and never forwards. A request sent to the wrong node fails with a leader hint,
//! and the caller (`router`) retries there. One `Host` is one node; tests run several in one process.

mod admin;
mod admission;
mod archive_source;
mod auctions;
mod availability;
mod backup;
mod confirmation;
mod gauges;
mod health_monitor;
mod marketplace;
pub mod migration;
mod open;
mod options;
mod pinned;
mod repair;
mod replicas;
mod restore;
mod types;

pub use admin::{ChangeError, ChangeRequest, NodeVersion};
pub use archive_source::PendingChanges;
pub use availability::{ClusterHealth, contact::CONTACT_LEASE};
pub use backup::{ArmError, BackupSession, CAPTURE_LEASE, Continuity, LogBatch, SessionState, ShardLog};
pub use confirmation::report_data_loss;
pub use options::Options;
pub use restore::{RecoveryError, RecoveryOutcome, RecoveryPlan, RestoreSource};
pub use types::{ClockReading, GroupStatus, ReadConsistency, Role};

use crate::{
    clock::{ClockStatus, HybridClock},
    error::{HealthProblem, OpenError, ReadError},
    group::{Group, GroupContext, GroupRegistry, LocalReplica},
    health::NodeHealth,
    liveness::NodeLiveness,
    proposer::{ProposerHandle, rounds::Rounds},
    server::RaftService,
    state::backlog_audit::EpochBacklog,
    storage::{env::IoEnv, log_store::RecoveredLog, run_blocking},
    transport::{peers::MESSAGE_MAX, runtime},
};
use futures_util::future::{BoxFuture, join_all};
use openraft::{ServerState, async_runtime::watch::WatchReceiver};
use parking_lot::{Mutex, RwLock};
use placement::{ClusterMap, NodeId, ShardId, rtt::RoundTrip};
use proto::raft::v1::raft_server::RaftServer;
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fs::File,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{runtime::Handle, sync::watch, task::JoinSet};

/// This node's replicas. Cheap to clone.
#[derive(Clone)]
pub struct Host {
    inner: Arc<HostInner>,
}

struct HostInner {
    options: Options,
    context: GroupContext,
    admission: Mutex<admission::AdmissionState>,
    /// Recovered WAL state of the groups that are not open.
    closed_logs: Mutex<HashMap<u32, RecoveredLog>>,
    replicas: RwLock<BTreeMap<ShardId, Arc<LocalReplica>>>,
    /// Incremented whenever a replica opens or closes.
    replicas_version: AtomicU64,
    registry: GroupRegistry,
    liveness: Arc<NodeLiveness>,
    health: Arc<NodeHealth>,
    confirmations: Arc<confirmation::Confirmations>,
    rounds: Arc<Rounds>,
    map: watch::Sender<Arc<ClusterMap>>,
    /// The map version that `replicas` reflects, or `u64::MAX` before the first map.
    reconciled_version: AtomicU64,
    /// What blocks each shard move. Filled only while this node leads shard 0.
    move_blockers: watch::Sender<BTreeMap<ShardId, String>>,
    tasks: Mutex<JoinSet<()>>,
    /// Tasks that hold a reference to the replica of shard 0.
    meta_tasks: Mutex<JoinSet<()>>,
    /// Whether an operator has released the jobs without waiting for the comparison with the backup.
    is_rollback_check_waived: AtomicBool,
    /// Serializes restores and unsafe recoveries on this node.
    recovery_lock: tokio::sync::Mutex<()>,
    /// File lock that keeps other processes out of the data directory.
    _lock: Option<File>,
}

impl HostInner {
    /// The replica that serves a shard's requests. A stalled one serves none.
    fn replica(&self, shard: ShardId) -> Option<Arc<LocalReplica>> {
        self.open_replica(shard).filter(|local| !local.group.is_stalled())
    }

    fn open_replica(&self, shard: ShardId) -> Option<Arc<LocalReplica>> {
        self.replicas.read().get(&shard).cloned()
    }

    /// The replicas that are not stalled.
    fn serving_replicas(&self) -> Vec<Arc<LocalReplica>> {
        let mut locals = self.replicas();
        locals.retain(|local| !local.group.is_stalled());
        locals
    }

    fn replicas(&self) -> Vec<Arc<LocalReplica>> {
        self.replicas.read().values().cloned().collect()
    }
}

/// `ReadIndex` barrier: confirms that this replica leads and has applied every entry committed before the call.
async fn read_barrier(group: &Group) -> Result<(), ReadError> {
    crate::metrics::read_index();
    group.shared_read_index().await.map_err(|hint| match hint {
        Some(hint) => ReadError::NotLeader { hint: Some(hint) },
        None => ReadError::Unavailable,
    })
}

impl Host {
    /// Recovers the data in `options.dir` and starts this node's groups. Peer connections are opened lazily.
    ///
    /// # Errors
    /// If the data directory is locked, unreadable or corrupt.
    #[erased::boxed]
    pub async fn open(options: Options) -> Result<Host, OpenError> {
        Host::open_in(options, IoEnv::real()).await
    }

    /// Like `open`, but all of the host's tasks and peer connections run on `runtime` instead of the caller's.
    ///
    /// # Errors
    /// If the data directory is locked, unreadable or corrupt.
    #[erased::boxed]
    pub async fn open_on(runtime: &Handle, options: Options) -> Result<Host, OpenError> {
        runtime::within(runtime, Host::open(options)).await
    }

    /// Like `open`, in a real or simulated environment.
    ///
    /// # Errors
    /// If the data directory is locked, unreadable or corrupt.
    pub fn open_in(options: Options, env: IoEnv) -> BoxFuture<'static, Result<Host, OpenError>> {
        Box::pin(open::open(options, env))
    }

    /// The Raft gRPC service for peers. Mount it on the server at this node's `grpc` address.
    #[must_use]
    pub fn raft_service(&self) -> RaftServer<RaftService> {
        let service = RaftService {
            groups: self.inner.registry.clone(),
            liveness: self.inner.liveness.clone(),
            peers: self.inner.context.peers.clone(),
            positions: Arc::new(confirmation::PositionServer(Arc::downgrade(&self.inner))),
        };
        RaftServer::new(service)
            .max_decoding_message_size(MESSAGE_MAX)
            .max_encoding_message_size(MESSAGE_MAX)
    }

    /// The local replica of `shard`, if there is one.
    pub(crate) fn group(&self, shard: ShardId) -> Option<Arc<Group>> {
        self.inner.replica(shard).map(|local| local.group.clone())
    }

    /// This node's id.
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.inner.options.node
    }

    /// Watches the latest cluster map known to this node. Epoch 0 means that there is none yet.
    #[must_use]
    pub fn map(&self) -> watch::Receiver<Arc<ClusterMap>> {
        self.inner.map.subscribe()
    }

    /// Watches the health problems that disqualify this node from leading. The set is empty on a healthy node.
    #[must_use]
    pub fn health_problems(&self) -> watch::Receiver<BTreeSet<HealthProblem>> {
        self.inner.health.subscribe()
    }

    /// How long the host's runnable tasks currently wait for a thread.
    #[must_use]
    pub fn scheduler_lag(&self) -> Duration {
        self.inner.liveness.scheduler_lag()
    }

    /// This node's clock skew relative to its peers.
    #[must_use]
    pub fn clock_status(&self) -> ClockStatus {
        self.inner.liveness.cluster_time().status()
    }

    /// This node's hybrid logical clock, to send and observe with the node's other messages.
    #[must_use]
    pub fn hybrid_clock(&self) -> HybridClock {
        self.inner.context.cluster_time.hybrid.clone()
    }

    /// Issues a timestamp of that clock, in microseconds since the Unix epoch.
    #[must_use]
    pub fn timestamp_us(&self) -> u64 {
        self.inner.context.cluster_time.timestamp_us()
    }

    /// Clock readings of the shards that this node leads. Skips quiesced shards, whose clocks nothing waits on.
    #[must_use]
    pub fn clock_readings(&self) -> Vec<ClockReading> {
        let locals = self.inner.replicas();
        let awake = locals.iter().filter(|local| !local.group.quiescence.is_quiesced());
        let readings = awake.filter_map(|local| {
            let reading = local.proposer.as_ref()?.reading()?;
            Some(ClockReading {
                shard: local.group.shard,
                epoch: reading.epoch,
                now: reading.now,
                top: reading.top,
                has_timers: reading.has_timers,
                credit: reading.credit,
            })
        });
        readings.collect()
    }

    /// If all local replicas are quiesced, returns a receiver that changes when one wakes.
    #[must_use]
    pub fn wakeups_if_quiesced(&self) -> Option<watch::Receiver<u64>> {
        // Subscribe before checking, so that a concurrent wake-up is not missed.
        let wakeups = self.inner.context.wakeups.subscribe();
        let locals = self.inner.replicas.read();
        locals
            .values()
            .all(|local| local.group.quiescence.is_quiesced())
            .then_some(wakeups)
    }

    /// The local replica's applied index and state digest. This reads the whole state: use it for consistency checks,
    /// not for status pages.
    #[must_use]
    pub fn digest(&self, shard: ShardId) -> Option<(u64, [u8; 32])> {
        let local = self.inner.replica(shard)?;
        let state = local.group.replica.state.read();
        Some((state.applied, state.digest()))
    }

    /// The status of every local replica that is not stalled. Cheap, because it computes no digest.
    #[must_use]
    pub fn status(&self) -> Vec<GroupStatus> {
        self.inner
            .serving_replicas()
            .iter()
            .map(|local| status(local))
            .collect()
    }

    /// [`GroupStatus::stalled_total_ms`] of each local replica. Unlike [`Host::status`], it does not read shard state.
    #[must_use]
    pub fn stall_totals_ms(&self) -> std::collections::BTreeMap<ShardId, u64> {
        let total = |local: &Arc<LocalReplica>| Some((local.group.shard, local.proposer.as_ref()?.stalled_total_ms()));
        self.inner.replicas().iter().filter_map(total).collect()
    }

    /// Auctions that had a backlog at a shard's recent leader changes. Covers only the epoch markers that the local
    /// replica applied itself.
    #[must_use]
    pub fn epoch_backlogs(&self, shard: ShardId) -> Vec<EpochBacklog> {
        let local = self.inner.replica(shard);
        local.map_or_else(Vec::new, |local| local.group.replica.backlog_audit.lock().all())
    }

    /// The term and leader of each local group, as known to the local replica.
    #[must_use]
    pub fn leaders(&self) -> Vec<(ShardId, u64, Option<NodeId>)> {
        let leader = |local: &Arc<LocalReplica>| {
            let leadership = local.group.current_leadership();
            (local.group.shard, leadership.term, leadership.leader)
        };
        self.inner.replicas().iter().map(leader).collect()
    }

    /// Whether the failure detector considers `node` alive.
    #[must_use]
    pub fn is_peer_alive(&self, node: NodeId) -> bool {
        self.inner.liveness.is_alive(node)
    }

    /// The round trips to the other shard nodes. Omits those that are down or not measured yet.
    #[must_use]
    pub fn round_trips(&self) -> BTreeMap<NodeId, RoundTrip> {
        let peers = &self.inner.context.peers;
        let mut estimates = peers.round_trips.estimates();
        estimates.retain(|node, _| !peers.is_lost(*node));
        estimates
    }

    /// Sets the round trip to the farthest edge, or 0 on a LAN. The grace period of later leader epochs follows it.
    pub fn set_edge_round_trip_ms(&self, round_trip_ms: u32) {
        let capped_ms = u64::from(round_trip_ms).min(placement::rtt::ALLOWANCE_MAX_MS);
        let peers = &self.inner.context.peers;
        peers.edge_round_trip_ms.store(capped_ms, Ordering::Relaxed);
    }

    /// A counter that increments whenever a local replica sees a leadership change.
    #[must_use]
    pub fn leadership_changes(&self) -> watch::Receiver<u64> {
        self.inner.context.leadership_changes.subscribe()
    }

    /// Resolves with the reason when the node must stop, because the disk failed or a replica stopped unexpectedly.
    #[erased::boxed]
    pub async fn failed(&self) -> String {
        let mut groups = self.inner.context.failed.subscribe();
        let mut wal = self.inner.context.wal.failed();
        let reason = |failed: Result<watch::Ref<'_, Option<String>>, _>| match failed {
            Ok(reason) => reason.clone().unwrap_or_default(),
            Err(_) => "the host has been closed".to_owned(),
        };
        tokio::select! {
            failed = wal.wait_for(Option::is_some) => reason(failed),
            failed = groups.wait_for(Option::is_some) => reason(failed),
        }
    }

    /// Whether a write to the WAL has failed.
    #[must_use]
    pub fn disk_failed(&self) -> bool {
        self.inner.context.wal.failed().borrow().is_some()
    }

    /// Graceful shutdown: transfers leaderships, then stops all groups and the WAL.
    #[erased::boxed]
    pub async fn shutdown(&self) {
        self.inner.liveness.announce_shutdown();
        let locals = self.inner.replicas();
        let liveness = &self.inner.liveness;
        let led = locals.iter().filter(|local| local.group.current_leadership().leading);
        join_all(led.map(|local| local.transfer_leadership(None, |node| liveness.can_lead(node)))).await;
        self.halt().await;
    }

    /// Stops all groups and the WAL without transferring leaderships. Peers detect the loss and hold elections.
    pub async fn halt(&self) {
        // From here on no replica opens and no snapshot starts.
        let mut tasks = std::mem::take(&mut *self.inner.tasks.lock());
        tasks.shutdown().await;
        let mut tasks = std::mem::take(&mut *self.inner.meta_tasks.lock());
        tasks.shutdown().await;
        let locals = self.inner.replicas();
        for local in &locals {
            if let Some(proposer) = &local.proposer {
                proposer.shutdown().await;
            }
        }
        // End the peers' streams, so that the gRPC server can stop and no RPC reaches a stopped group.
        self.inner.registry.close();
        join_all(locals.iter().map(|local| local.group.shutdown())).await;
        let wal = self.inner.context.wal.clone();
        // This joins a thread. It fails only after a panic there, which the panic hook has logged.
        let _ = run_blocking(move || {
            wal.close();
            Ok(())
        })
        .await;
    }
}

fn status(local: &LocalReplica) -> GroupStatus {
    let metrics = local.group.raft.metrics();
    let metrics = metrics.borrow_watched();
    let role = match (&metrics.running_state, metrics.state) {
        (Err(_), _) | (_, ServerState::Shutdown) => Role::Stopped,
        (_, ServerState::Leader) => Role::Leader,
        (_, ServerState::Candidate) => Role::Candidate,
        (_, ServerState::Follower) => Role::Follower,
        (_, ServerState::Learner) => Role::Learner,
    };
    let leader = metrics
        .current_leader
        .and_then(|id| metrics.membership_config.get_node(&id).map(|member| member.node()));
    let state = local.group.replica.state.read();
    GroupStatus {
        shard: local.group.shard,
        role,
        term: metrics.current_term,
        clamped: state.shard.clamped(),
        leader,
        applied: state.applied,
        last_log: metrics.last_log_index.unwrap_or(0),
        snapshot: metrics.snapshot.as_ref().map_or(0, |id| id.index),
        purged: metrics.purged.as_ref().map_or(0, |id| id.index),
        top: state.shard.time(),
        stalled_total_ms: local.proposer.as_ref().map_or(0, ProposerHandle::stalled_total_ms),
        auctions: state.shard.count().0 as u64,
        live: state.shard.count().1 as u64,
        cold: state.shard.cold().count,
        quiesced: local.group.quiescence.is_quiesced(),
        replicas: metrics
            .membership_config
            .nodes()
            .map(|(_, member)| member.node())
            .collect(),
    }
}

#[cfg(test)]
mod tests;
