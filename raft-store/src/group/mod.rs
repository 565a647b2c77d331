//! The local replica of one Raft group: wraps openraft and provides proposals, `ReadIndex` and leadership updates.
//!
//! ```text
//!   Proposer --propose--> queue --> forwarder task --write().with_leader(term)--> openraft
//!                                                                                   |
//!   applied, or refused, or unknown  <--------------- responder --------------------'
//! ```
//!
//! `propose` must fix an entry's log position when it is *called*, but openraft fixes it when its future is *polled*.
//! So one forwarder task submits proposals in call order, without waiting for results. Entries of the shard clock
//! overtake the others (`proposal_queue`).
//!
//! `with_leader` fences a proposal with the proposer's term. openraft checks it before appending, so an entry from an
//! old term is rejected instead of being logged in a newer one. Never use `client_write*`, which has no such fence.
//!
//! Only `ForwardToLeader` proves that nothing was logged. Every other failure has an *unknown* outcome: another leader
//! may have committed a discarded entry, and the same holds after a shutdown.
//!
//! A restarted leader does not resume its old term (`enable_leader_restore` is off), because a leader epoch's
//! timestamps must not continue in another process.
//!
//! A quiesced leader's lease has expired, so the forwarder renews it with a heartbeat before it proposes.
//!
//! Lease reads are not used, and `liveness` replaces openraft's heartbeat and election timers.

mod backup_progress;
mod batching;
pub(crate) mod compaction;
mod distance;
mod files;
mod forwarder;
mod leadership;
mod local_replica;
pub(crate) mod membership;
mod network;
pub(crate) mod pager;
pub(crate) mod participation;
mod proposal_queue;
pub(crate) mod quiescence;
mod registry;
pub(crate) mod shard_upgrade;
mod stickiness;
mod vote_log_hints;

pub use backup_progress::BackupPosition;
pub(crate) use backup_progress::{BackupPositions, BackupProgress};
pub(crate) use files::adopt_staged_snapshot;
pub(crate) use local_replica::LocalReplica;
pub(crate) use registry::{AccessError, GroupRegistry};

use crate::{
    clock::cluster_time::ClusterTime,
    config::{RaftOptions, millis},
    error::{GroupOpError, ReadError},
    group::{
        membership::LeaderTransfer, network::GroupNetwork, quiescence::Quiescence, stickiness::LeaderContact,
        vote_log_hints::VoteLogHints,
    },
    state::{
        ReplicatedState,
        cluster_version::ClusterVersion,
        machine::{AppliedReplica, StateMachine},
        replicated_log::{Leadership, ProposeError, ReplicatedLog},
    },
    storage::{
        blocks::BlockDir,
        cold::ColdDir,
        damage::DamageOutcome,
        log_store::{LogStore, RecoveredLog},
        run_blocking,
        snapshot::SnapshotDir,
        wal::Wal,
    },
    transport::peers::PeerConnections,
    types::{ApplyResponse, Payload, ReplicaNode, TypeConfig},
};
use auction::{ApplyResult, AuctionId, FinalizedAuction, RejectionLimits};
use bytes::Bytes;
use forwarder::{LeaseKeeper, forward_proposals};
use futures_util::future::BoxFuture;
use openraft::{
    Config, ConfigError, SnapshotPolicy,
    async_runtime::watch::WatchReceiver,
    errors::ClientWriteError,
    raft::{ReadPolicy, linearizable_read::LinearizerOption},
};
use parking_lot::{Mutex, RwLock};
use placement::{NodeId, ShardId, rtt::ALLOWANCE_MAX_MS};
use proposal_queue::{Proposal, ProposalQueue};
use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};
use tokio::sync::{oneshot, watch};
use tokio_util::sync::CancellationToken;

/// Commit timeout of `write_with_timeout`. It is shorter than a remote caller's RPC timeout.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// A group's openraft handle.
pub(crate) type RaftHandle = openraft::Raft<TypeConfig, StateMachine>;

/// Resources shared by all groups of a node.
#[derive(Clone)]
pub(crate) struct GroupContext {
    pub(crate) wal: Wal,
    pub(crate) peers: Arc<PeerConnections>,
    pub(crate) snapshots: SnapshotDir,
    pub(crate) blocks: BlockDir,
    /// The directory for cold auctions.
    pub(crate) cold: ColdDir,
    /// Free bytes that must remain after receiving a snapshot.
    pub(crate) low_water_bytes: u64,
    pub(crate) raft: RaftOptions,
    pub(crate) limits: RejectionLimits,
    /// The longest that a busy group waits for more reads and writes.
    pub(crate) max_linger: Duration,
    /// Receives the reason when this node must stop.
    pub(crate) failed: watch::Sender<Option<String>>,
    /// The active cluster version.
    pub(crate) cluster_version: Arc<ClusterVersion>,
    pub(crate) cluster_time: Arc<ClusterTime>,
    pub(crate) backup_progress: Arc<BackupProgress>,
    /// The host's start time, and the origin of all replicas' timers.
    pub(crate) started_at: tokio::time::Instant,
    /// Incremented on each leadership change in any group.
    pub(crate) leadership_changes: watch::Sender<u64>,
    /// Incremented on each leadership change, and when a job is written in a group that this node leads.
    pub(crate) job_changes: watch::Sender<u64>,
    /// Whether scheduled auctions wait, because of the cluster's `RunState`.
    pub(crate) holds_starts: Arc<std::sync::atomic::AtomicBool>,
    /// The source of `Leadership::holds_clock`.
    pub(crate) holds_clocks: watch::Sender<bool>,
    /// Incremented whenever a quiesced replica wakes.
    pub(crate) wakeups: watch::Sender<u64>,
    /// Incremented whenever a replica gets a `DamageOutcome`.
    pub(crate) damage_outcomes: watch::Sender<u64>,
}

/// A group's replica on this node.
pub(crate) struct Group {
    pub(crate) shard: ShardId,
    pub(crate) id: u64,
    pub(crate) raft: RaftHandle,
    pub(crate) log: LogStore,
    pub(crate) replica: Arc<AppliedReplica>,
    pub(crate) quiescence: Arc<Quiescence>,
    backup_progress: Arc<BackupProgress>,
    holds_starts: Arc<std::sync::atomic::AtomicBool>,
    /// Caches that the shard has its outbox marker, which it never loses.
    has_outbox: std::sync::atomic::AtomicBool,
    /// The directory for incoming snapshots, which must leave `low_water_bytes` bytes free.
    pub(crate) snapshots: SnapshotDir,
    pub(crate) low_water_bytes: u64,
    leadership: watch::Sender<Leadership>,
    participation: watch::Sender<participation::Participation>,
    proposals: ProposalQueue,
    batcher: batching::Batcher,
    lease_keeper: LeaseKeeper,
    pub(crate) leader_contact: LeaderContact,
    pub(crate) peers: Arc<PeerConnections>,
    /// The last leadership transfer that this replica started.
    pub(crate) transfer: Mutex<Option<LeaderTransfer>>,
    /// Log positions from granted votes.
    vote_hints: Arc<VoteLogHints>,
    network: GroupNetwork,
    /// Cancelled by a deliberate shutdown. openraft logs an error for each request to a stopped group, so callers check
    /// it.
    pub(crate) stopping: CancellationToken,
    failed: watch::Sender<Option<String>>,
}

/// Why a group failed to open.
pub(crate) enum GroupOpenError {
    /// The replica is corrupt and stays closed until it is rebuilt from its peers. Carries its recovered WAL state.
    Corrupt(String, Option<Box<RecoveredLog>>),
    /// A fatal error for the whole node.
    Fatal(String),
}

impl From<String> for GroupOpenError {
    fn from(reason: String) -> GroupOpenError {
        GroupOpenError::Fatal(reason)
    }
}

impl Group {
    /// Recovers and starts the replica. It serves no RPC until the host registers it in `GroupRegistry`. With
    /// `has_peers`, a replica whose snapshot or cold store is corrupt starts stalled instead of failing.
    ///
    /// The future is boxed, like that of `Host::open_in`. An unboxed future is compiled where it is awaited, which
    /// would instantiate all of openraft again in each binary.
    pub(crate) fn open(
        context: &GroupContext,
        shard: ShardId,
        id: u64,
        recovered: Option<RecoveredLog>,
        has_peers: bool,
    ) -> BoxFuture<'_, Result<Arc<Group>, GroupOpenError>> {
        Box::pin(Group::recover(context, shard, id, recovered, has_peers))
    }

    async fn recover(
        context: &GroupContext,
        shard: ShardId,
        id: u64,
        recovered: Option<RecoveredLog>,
        has_peers: bool,
    ) -> Result<Arc<Group>, GroupOpenError> {
        let (log, mut machine) = files::open_storage(context, shard, id, recovered, has_peers).await?;
        machine.clock = context.cluster_time.hybrid.clone();
        machine.may_stall = shard != ShardId::META;
        let replica = machine.replica();
        let config = Arc::new(openraft_config(&context.raft).map_err(|error| error.to_string())?);
        let quiescence = Arc::new(Quiescence::new(context.started_at, context.wakeups.clone()));
        let vote_hints: Arc<VoteLogHints> = Arc::default();
        let network = GroupNetwork {
            peers: context.peers.clone(),
            group: shard.0,
            quiescence: quiescence.clone(),
            cold: replica.cold.clone(),
            replica: Arc::downgrade(&replica),
            vote_hints: vote_hints.clone(),
            commit_urgency: replica.commit_urgency.clone(),
        };
        let started = RaftHandle::new(id, config, network.clone(), log.clone(), machine).await;
        let raft = started.map_err(|error| classify_start_error(&replica, &log, id, &error))?;
        let (proposals, waiting) = ProposalQueue::new();
        let (batcher, rounds) = batching::Batcher::new(context.max_linger);
        let lease_keeper = LeaseKeeper {
            raft: raft.clone(),
            quiescence: quiescence.clone(),
            peers: context.peers.clone(),
            cluster_version: context.cluster_version.clone(),
        };
        let group = Group {
            shard,
            id,
            raft,
            log,
            replica,
            quiescence,
            backup_progress: context.backup_progress.clone(),
            holds_starts: context.holds_starts.clone(),
            has_outbox: false.into(),
            snapshots: context.snapshots.clone(),
            low_water_bytes: context.low_water_bytes,
            leadership: watch::Sender::default(),
            participation: watch::Sender::default(),
            proposals,
            batcher,
            lease_keeper: lease_keeper.clone(),
            leader_contact: LeaderContact::default(),
            peers: context.peers.clone(),
            transfer: Mutex::default(),
            vote_hints,
            network,
            stopping: CancellationToken::new(),
            failed: context.failed.clone(),
        };
        let group = Arc::new(group);
        erased::spawn(rounds.run(Arc::downgrade(&group)));
        let time = context.cluster_time.clone();
        let fencer = forwarder::BackupFencer::new(shard, group.log.clone(), group.backup_progress.clone());
        erased::spawn(forward_proposals(lease_keeper, time, id, waiting, fencer));
        erased::spawn(leadership::publish_changes(group.clone(), context.clone()));
        Ok(group)
    }

    /// Reports a fatal error to the host. The first reason wins.
    pub(crate) fn fail(&self, reason: &str) {
        self.failed.send_if_modified(|current| {
            let first = current.is_none();
            current.get_or_insert(format!("shard {}: {reason}", self.shard.0));
            first
        });
    }

    /// Compares another replica's state digest at `index` with the local one. A mismatch is fatal and returns `false`.
    pub(crate) fn compare_digest(&self, index: u64, digest: &[u8]) -> bool {
        // A digest of another length comes from another build and cannot be compared.
        let Ok(digest) = digest.try_into() else { return true };
        match self.replica.consistency.lock().record_leader(index, digest) {
            Ok(()) => true,
            Err(diverged) => {
                tracing::error!(shard = self.shard.0, %diverged, "stopping the replica: its state differs from a peer's");
                self.fail(&diverged.to_string());
                false
            }
        }
    }

    /// The node that hosts `replica`, according to the group's membership.
    pub(crate) fn node_of(&self, replica: u64) -> Option<NodeId> {
        let metrics = self.raft.server_metrics();
        let members = metrics.borrow_watched().membership_config.clone();
        members.get_node(&replica).map(|member| member.node())
    }

    /// See `Damage::is_stalled`.
    pub(crate) fn is_stalled(&self) -> bool {
        self.replica.damage.is_stalled()
    }

    /// The current leadership, as known to this replica.
    pub(crate) fn current_leadership(&self) -> Leadership {
        *self.leadership.borrow()
    }

    /// Sets the initial membership, unless the group has one. Every initial member may call this with the same
    /// `members`.
    pub(crate) async fn initialize(&self, members: BTreeMap<u64, ReplicaNode>) -> Result<(), GroupOpError> {
        if self
            .raft
            .is_initialized()
            .await
            .map_err(|error| GroupOpError::Raft(error.to_string()))?
        {
            return Ok(());
        }
        self.raft
            .initialize(members)
            .await
            .map_err(|error| GroupOpError::Raft(error.to_string()))
    }

    /// Renews the leader lease if necessary. For writes that bypass `write`. Returns `false` if it has expired.
    pub(crate) async fn renew_lease(&self) -> bool {
        self.lease_keeper.renew().await
    }

    /// Proposes one payload; see `ReplicatedLog::propose`.
    fn write(
        &self,
        term: u64,
        payload: Payload,
        commands: Vec<Bytes>,
    ) -> BoxFuture<'static, Result<ApplyResponse, ProposeError>> {
        let (accepted, outcome) = oneshot::channel();
        let proposal = Proposal {
            term,
            payload,
            commands,
            accepted,
        };
        if !self.proposals.push(proposal) {
            let refused = ProposeError::NotLeader {
                hint: None,
                term: self.leadership.borrow().term,
            };
            return Box::pin(std::future::ready(Err(refused)));
        }
        let leadership = self.leadership.subscribe();
        Box::pin(async move {
            let outcome = outcome.await.map_err(|_| ProposeError::Unknown)?;
            match outcome.await {
                Ok(Ok(response)) => Ok(response.data),
                Ok(Err(ClientWriteError::ForwardToLeader(forward))) => Err(ProposeError::NotLeader {
                    hint: forward.leader_node.map(ReplicaNode::node),
                    term: leadership.borrow().term,
                }),
                Ok(Err(_)) | Err(_) => Err(ProposeError::Unknown),
            }
        })
    }

    /// Proposes a payload that is safe to retry, with a timeout: a leader without a quorum would never respond.
    pub(crate) async fn write_with_timeout(&self, term: u64, payload: Payload) -> Result<ApplyResponse, ProposeError> {
        let written = tokio::time::timeout(WRITE_TIMEOUT, async {
            let _place = self.proposals.untimed_window.acquire().await;
            self.write(term, payload, Vec::new()).await
        });
        written.await.unwrap_or(Err(ProposeError::Unknown))
    }

    /// `ReadIndex`: confirms leadership and waits until all entries committed before the call are applied.
    /// `timeout` is for a LAN, and grows with the distance.
    pub(crate) async fn read_index(&self, timeout: Duration) -> Result<(), Option<NodeId>> {
        let timeout = timeout + self.loss_allowance();
        let confirmed = async {
            let read = loop {
                self.vote_hints.wait_until_expired().await;
                if self.stopping.is_cancelled() {
                    return Err(());
                }
                let began = tokio::time::Instant::now();
                let option = LinearizerOption::from(ReadPolicy::ReadIndex).with_wait_timeout(self.lease());
                let read = self.raft.get_read_linearizer(option).await.map_err(|_| ())?;
                if !self.vote_hints.was_live_since(began) {
                    break read;
                }
            };
            read.try_await_ready(&self.raft, Some(timeout))
                .await
                .map_err(|_| ())?
                .map_err(|_| ())
        };
        match tokio::time::timeout(timeout, confirmed).await {
            Ok(Ok(_)) if !self.is_stalled() => Ok(()),
            Ok(_) | Err(_) => {
                let latest = *self.leadership.borrow();
                Err(latest.leader.filter(|_| !latest.leading))
            }
        }
    }

    /// Stops the replica. The shared WAL stays open.
    pub(crate) async fn shutdown(&self) {
        self.stopping.cancel();
        if let Err(error) = self.raft.shutdown().await {
            tracing::error!(shard = self.shard.0, %error, "the Raft group did not shut down cleanly");
        }
        let replica = self.replica.clone();
        // openraft does not wait for a snapshot write in progress, and the next replica may reuse the file name.
        let close = move || {
            replica.store.close();
            replica.cold.close();
            Ok(())
        };
        let _ = run_blocking(close).await;
    }
}

/// Classifies an openraft start failure. openraft applies committed entries during startup, and may meet corruption.
fn classify_start_error(
    replica: &AppliedReplica,
    log: &LogStore,
    id: u64,
    error: &impl std::fmt::Display,
) -> GroupOpenError {
    match replica.damage.outcome() {
        Some(DamageOutcome::Replace(reason)) => {
            let closed_log = log.to_recovered(id).mark_corrupt(&reason);
            GroupOpenError::Corrupt(reason, Some(Box::new(closed_log)))
        }
        Some(DamageOutcome::Reopen) | None => GroupOpenError::Fatal(error.to_string()),
    }
}

impl ReplicatedLog for Group {
    fn propose(
        &self,
        term: u64,
        payload: Payload,
        commands: Vec<Bytes>,
    ) -> BoxFuture<'static, Result<Arc<ApplyResult>, ProposeError>> {
        let written = self.write(term, payload, commands);
        Box::pin(async move {
            match written.await? {
                ApplyResponse::Entry(applied) => Ok(applied),
                // The response does not match the proposal, so its outcome is unknown.
                _ => Err(ProposeError::Unknown),
            }
        })
    }

    fn state(&self) -> &RwLock<ReplicatedState> {
        &self.replica.state
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.subscribe()
    }

    fn top_received_at(&self) -> Instant {
        *self.replica.top_received_at.lock()
    }

    fn quorum_allowance_ms(&self) -> u64 {
        Group::quorum_allowance_ms(self)
    }

    fn peer_allowance_ms(&self) -> u64 {
        Group::peer_allowance_ms(self)
    }

    fn edge_round_trip_ms(&self) -> u64 {
        self.peers.edge_round_trip_ms.load(Ordering::Relaxed)
    }

    fn holds_starts(&self) -> bool {
        self.holds_starts.load(Ordering::Acquire)
    }

    fn load_cold(
        &self,
        auction: &AuctionId,
        below: u64,
    ) -> BoxFuture<'static, Result<Arc<FinalizedAuction>, ReadError>> {
        let replica = self.replica.clone();
        let auction = auction.clone();
        Box::pin(async move {
            let number = replica.find_cold(&auction, below).await?;
            replica.load_cold(number.ok_or(ReadError::NotFound)?).await
        })
    }
}

fn openraft_config(options: &RaftOptions) -> Result<Config, ConfigError> {
    // These values cannot change while the group runs, so they are upper bounds. The timeouts that follow the round
    // trip are enforced in `network`, `forwarder` and `stickiness`.
    let longest_lease_ms = options.lease_ms(ALLOWANCE_MAX_MS);
    let config = Config {
        cluster_name: "rushroom".into(),
        // `liveness` ticks all groups together, and triggers heartbeats and elections.
        enable_tick: false,
        enable_elect: false,
        // Without ticks this is only the deadline of a heartbeat.
        heartbeat_interval: longest_lease_ms * 2 / 3,
        // The deadline of a vote or a leadership transfer.
        election_timeout_min: longest_lease_ms - 1,
        // The leader lease.
        election_timeout_max: longest_lease_ms,
        install_snapshot_timeout: millis(options.snapshot_timeout),
        enable_pre_vote: Some(options.pre_vote),
        enable_leader_restore: Some(false),
        // The leader refills a rolled-back follower. That is safe, because the follower votes as if it still had the
        // entries (`host::confirmation`). Without this, the follower's fault would stop its leader.
        allow_log_reversion: Some(true),
        max_payload_entries: options.append_entries_max,
        // `compaction` triggers snapshots and purges by size in bytes.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX / 2,
        // Any excess waits in the bounded queue in front of the group.
        api_channel_size: Some(options.group_queue),
        notification_channel_size: Some(options.group_queue),
        state_machine_channel_size: Some(256),
        // Sizes statistics that are unused here. The default reserves 144 KiB per replica.
        log_stage_capacity: Some(1),
        api_batch_capacity: Some(256),
        ..Config::default()
    };
    config.validate()
}
