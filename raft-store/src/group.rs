//! The local replica of one Raft group: wraps openraft and provides proposals, `ReadIndex` and leadership updates.
//!
//! ```text
//!   Proposer --propose--> queue --> forwarder task --write().with_leader(term)--> openraft
//!                                                                                   |
//!   applied, or refused, or unknown  <--------------- responder --------------------'
//! ```
//!
//! `propose` must fix an entry's log position when it is *called*, but openraft fixes it when its future is *polled*.
//! So one forwarder task submits proposals in call order, without waiting for results.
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
//! A quiesced leader's openraft lease has expired, so the forwarder renews it with a heartbeat before it proposes.
//!
//! Lease reads are not used, and `pulse` replaces openraft's own ticks.

mod wake;

use crate::{
    cold::{ColdDir, ColdStore},
    grants::Grants,
    host::ReadError,
    log_store::{Found, LogStore},
    membership::Handing,
    network::Network,
    options::RaftOptions,
    peers::Peers,
    port::{Leadership, Log, ProposeError},
    refound,
    rest::Rest,
    server::Handle,
    snapshot::{SnapshotDir, SnapshotFile},
    state::State,
    state_machine::{Replica, StateMachine, blocking},
    types::{Answer, Home, LogId, Payload, TypeConfig},
    versions::Agreed,
    wal::{Wal, disk::Disk},
};
use auction::{Applied, AuctionId, Cold, Limits, Settled};
use futures_util::future::BoxFuture;
use openraft::{
    Config, ServerState, SnapshotPolicy,
    async_runtime::watch::WatchReceiver,
    errors::ClientWriteError,
    metrics::RaftServerMetrics,
    raft::{ClientWriteResult, ReadPolicy},
    type_config::alias::OneshotReceiverOf,
};
use parking_lot::{Mutex, RwLock};
use placement::{NodeId, ShardId};
use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};
use tokio::sync::{mpsc, oneshot, watch};
use wake::{Wake, forward};

/// Capacity of the forwarder's queue. It exceeds the proposer's window, so the proposer cannot fill it.
const PROPOSALS_MAX: usize = 1024;
/// Commit timeout of `decree`. It is shorter than a remote caller's RPC timeout.
const DECREE_PATIENCE: Duration = Duration::from_secs(5);

type Outcome = OneshotReceiverOf<TypeConfig, ClientWriteResult<TypeConfig>>;

struct Proposal {
    term: u64,
    payload: Payload,
    /// Receives the outcome channel once openraft has accepted the proposal. Dropped if it never does.
    passed: oneshot::Sender<Outcome>,
}

/// Resources shared by all groups of a node.
#[derive(Clone)]
pub(crate) struct Ground {
    pub(crate) wal: Wal,
    pub(crate) peers: Arc<Peers>,
    pub(crate) snapshots: SnapshotDir,
    /// The directory for cold auctions.
    pub(crate) cold: ColdDir,
    /// Free bytes that must remain after receiving a snapshot.
    pub(crate) low_water: u64,
    pub(crate) raft: RaftOptions,
    pub(crate) limits: Limits,
    /// Receives the reason when this node must stop.
    pub(crate) failed: watch::Sender<Option<String>>,
    /// The active cluster version.
    pub(crate) agreed: Arc<Agreed>,
    /// The host's start time, and the origin of all replicas' timers.
    pub(crate) began: tokio::time::Instant,
    /// Incremented on each leadership change in any group.
    pub(crate) led: watch::Sender<u64>,
    /// Incremented whenever a quiesced replica wakes.
    pub(crate) woken: watch::Sender<u64>,
    /// Incremented whenever a corrupt cold record stops a replica.
    pub(crate) hurt: watch::Sender<u64>,
}

/// A group's replica on this node.
pub(crate) struct Group {
    pub(crate) shard: ShardId,
    pub(crate) id: u64,
    pub(crate) raft: Handle,
    pub(crate) log: LogStore,
    pub(crate) replica: Arc<Replica>,
    pub(crate) rest: Arc<Rest>,
    file: SnapshotFile,
    /// The directory for incoming snapshots, which must leave `low_water` bytes free.
    pub(crate) snapshots: SnapshotDir,
    pub(crate) low_water: u64,
    leadership: watch::Sender<Leadership>,
    proposals: mpsc::Sender<Proposal>,
    wake: Wake,
    /// The last leadership transfer that this replica started.
    pub(crate) handing: Mutex<Option<Handing>>,
    /// Log positions from granted votes.
    grants: Arc<Grants>,
    /// Set by a deliberate shutdown.
    stopping: OnceLock<()>,
    failed: watch::Sender<Option<String>>,
}

/// Why a group failed to open.
pub(crate) enum NotOpened {
    /// The replica is corrupt and stays closed until it is rebuilt from its peers. Carries its recovered WAL state.
    Hurt(String, Option<Found>),
    /// A fatal error for the whole node.
    Failed(String),
}

impl From<String> for NotOpened {
    fn from(why: String) -> NotOpened {
        NotOpened::Failed(why)
    }
}

impl Group {
    /// Recovers and starts the replica. It serves no RPC until the host registers it in `Groups`.
    ///
    /// The future is boxed, like that of `Host::open_in`. An unboxed future is compiled where it is awaited, which
    /// would instantiate all of openraft again in each binary.
    pub(crate) fn open(
        ground: &Ground,
        shard: ShardId,
        id: u64,
        found: Option<Found>,
    ) -> BoxFuture<'_, Result<Arc<Group>, NotOpened>> {
        Box::pin(Group::recover(ground, shard, id, found))
    }

    async fn recover(ground: &Ground, shard: ShardId, id: u64, found: Option<Found>) -> Result<Arc<Group>, NotOpened> {
        let file = SnapshotFile::new(&ground.snapshots, shard.0);
        let (log, cold) = open_storage(ground, shard, id, found).await?;
        let (limits, machine_log, its_file) = (ground.limits, log.clone(), file.clone());
        let machine = blocking(move || StateMachine::open(machine_log, its_file, limits, cold)).await;
        let machine = machine.map_err(|error| error.to_string())?;
        let replica = machine.replica();
        let config = Arc::new(config(&ground.raft)?);
        let rest = Arc::new(Rest::new(ground.began, ground.woken.clone()));
        let grants: Arc<Grants> = Arc::default();
        let network = Network {
            peers: ground.peers.clone(),
            group: shard.0,
            rest: rest.clone(),
            cold: replica.cold.clone(),
            grants: grants.clone(),
        };
        let started = Handle::new(id, config, network, log.clone(), machine).await;
        let raft = started.map_err(|error| not_started(&replica, &log, id, &error))?;
        let (proposals, waiting) = mpsc::channel(PROPOSALS_MAX);
        let leadership = watch::channel(Leadership::default()).0;
        let stopping = OnceLock::new();
        let wake = Wake {
            raft: raft.clone(),
            rest: rest.clone(),
            lease: ground.raft.election_max,
            agreed: ground.agreed.clone(),
        };
        let group = Group {
            shard,
            id,
            raft,
            log,
            replica,
            rest,
            file,
            snapshots: ground.snapshots.clone(),
            low_water: ground.low_water,
            leadership,
            proposals,
            wake: wake.clone(),
            handing: Mutex::default(),
            grants,
            stopping,
            failed: ground.failed.clone(),
        };
        let group = Arc::new(group);
        tokio::spawn(forward(wake, id, waiting));
        tokio::spawn(follow_leadership(
            group.clone(),
            ground.led.clone(),
            ground.hurt.clone(),
        ));
        Ok(group)
    }

    /// Reports a fatal error to the host. The first reason wins.
    pub(crate) fn fail(&self, why: &str) {
        self.failed.send_if_modified(|present| {
            let first = present.is_none();
            present.get_or_insert(format!("shard {}: {why}", self.shard.0));
            first
        });
    }

    /// Compares another replica's state digest at `index` with the local one. A mismatch is fatal and returns `false`.
    pub(crate) fn compare(&self, index: u64, digest: &[u8]) -> bool {
        // A digest of another length comes from another build and cannot be compared.
        let Ok(digest) = digest.try_into() else { return true };
        match self.replica.marks.lock().tell(index, digest) {
            Ok(()) => true,
            Err(diverged) => {
                tracing::error!(shard = self.shard.0, %diverged, "this replica stops");
                self.fail(&diverged.to_string());
                false
            }
        }
    }

    /// The node that hosts `replica`, according to the group's membership.
    pub(crate) fn home_of(&self, replica: u64) -> Option<NodeId> {
        let metrics = self.raft.server_metrics();
        let members = metrics.borrow_watched().membership_config.clone();
        members.get_node(&replica).map(|home| home.node())
    }

    /// The current leadership, as known to this replica.
    pub(crate) fn led(&self) -> Leadership {
        *self.leadership.borrow()
    }

    /// Sets the initial membership, unless the group has one. Every initial member may call this with the same
    /// `members`.
    pub(crate) async fn initialize(&self, members: BTreeMap<u64, Home>) -> Result<(), String> {
        if self.raft.is_initialized().await.map_err(|error| error.to_string())? {
            return Ok(());
        }
        self.raft.initialize(members).await.map_err(|error| error.to_string())
    }

    /// Renews the leader lease if necessary. For writes that bypass `write`.
    pub(crate) async fn up(&self) {
        self.wake.up().await;
    }

    /// Proposes one payload; see `port::Log::propose`.
    pub(crate) fn write(&self, term: u64, payload: Payload) -> BoxFuture<'static, Result<Answer, ProposeError>> {
        let (passed, outcome) = oneshot::channel();
        if self.proposals.try_send(Proposal { term, payload, passed }).is_err() {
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
                    hint: forward.leader_node.map(Home::node),
                    term: leadership.borrow().term,
                }),
                Ok(Err(_)) | Err(_) => Err(ProposeError::Unknown),
            }
        })
    }

    /// Proposes a payload that is safe to retry, with a timeout: a leader without a quorum would never respond.
    pub(crate) async fn decree(&self, term: u64, payload: Payload) -> Result<Answer, ProposeError> {
        let written = tokio::time::timeout(DECREE_PATIENCE, self.write(term, payload));
        written.await.unwrap_or(Err(ProposeError::Unknown))
    }

    /// `ReadIndex`: confirms leadership and waits until all entries committed before the call are applied.
    pub(crate) async fn read_index(&self, patience: Duration) -> Result<(), Option<NodeId>> {
        let confirmed = async {
            self.grants.over().await;
            let read = self
                .raft
                .get_read_linearizer(ReadPolicy::ReadIndex)
                .await
                .map_err(|_| ())?;
            read.try_await_ready(&self.raft, Some(patience))
                .await
                .map_err(|_| ())?
                .map_err(|_| ())
        };
        match tokio::time::timeout(patience, confirmed).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(())) | Err(_) => {
                let known = *self.leadership.borrow();
                Err(known.leader.filter(|_| !known.leading))
            }
        }
    }

    /// Stops the replica. The shared WAL stays open.
    pub(crate) async fn shutdown(&self) {
        let _ = self.stopping.set(());
        if let Err(error) = self.raft.shutdown().await {
            tracing::error!(shard = self.shard.0, %error, "the group ended badly");
        }
        let file = self.file.clone();
        // openraft does not wait for a snapshot write in progress, and the next replica may reuse the file name.
        let _ = blocking(move || {
            file.close();
            Ok(())
        })
        .await;
    }
}

/// Classifies an openraft start failure. openraft applies committed entries during startup, and corruption found then
/// closes only this replica, as it does at run time.
fn not_started(replica: &Replica, log: &LogStore, id: u64, error: &impl std::fmt::Display) -> NotOpened {
    match replica.hurt.get() {
        Some(why) => NotOpened::Hurt(why.clone(), Some(log.leave(id).hurt_by(why))),
        None => NotOpened::Failed(error.to_string()),
    }
}

impl Log for Group {
    fn propose(&self, term: u64, payload: Payload) -> BoxFuture<'static, Result<Arc<Applied>, ProposeError>> {
        let written = self.write(term, payload);
        Box::pin(async move {
            match written.await? {
                Answer::Entry(applied) => Ok(applied),
                // The response does not match the proposal, so its outcome is unknown.
                _ => Err(ProposeError::Unknown),
            }
        })
    }

    fn state(&self) -> &RwLock<State> {
        &self.replica.state
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.subscribe()
    }

    fn heard_top(&self) -> Instant {
        *self.replica.heard_top.lock()
    }

    fn cold(&self, auction: &AuctionId, below: u64) -> Option<u64> {
        self.replica.cold.find(auction, below)
    }

    fn settled(&self, number: u64) -> BoxFuture<'static, Result<Arc<Settled>, ReadError>> {
        let replica = self.replica.clone();
        Box::pin(async move { replica.settled(number).await })
    }
}

/// Opens the replica's log and cold store, both consistent with its snapshot.
async fn open_storage(
    ground: &Ground,
    shard: ShardId,
    id: u64,
    found: Option<Found>,
) -> Result<(LogStore, ColdStore), NotOpened> {
    let opened = async {
        let snapshot = prepare(ground, shard, id, found.as_ref()).await?;
        let file = SnapshotFile::new(&ground.snapshots, shard.0);
        io::Result::Ok((snapshot, settled(ground, shard, id, file).await?))
    };
    let (snapshot, cold) = match opened.await {
        Ok(opened) => opened,
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            let why = error.to_string();
            return Err(NotOpened::Hurt(why.clone(), found.map(|found| found.hurt_by(&why))));
        }
        Err(error) => return Err(error.to_string().into()),
    };
    let log = LogStore::open(shard.0, id, ground.wal.clone(), found, &ground.raft).await?;
    log.reconcile(snapshot).await.map_err(|error| error.to_string())?;
    Ok((log, cold))
}

/// Opens the replica's cold store at the extent recorded in its snapshot.
async fn settled(ground: &Ground, shard: ShardId, id: u64, file: SnapshotFile) -> io::Result<ColdStore> {
    let place = ground.cold.clone();
    blocking(move || {
        let cold = file.read()?.map_or_else(Cold::default, |(_, stored)| stored.cold);
        ColdStore::open(place.disk, &place.dir, shard.0, id, &cold)
    })
    .await
}

/// Removes a snapshot file that belongs to another replica, and checks that the snapshot covers the purged log. Returns
/// the snapshot's last log id. `InvalidData` means that the replica is corrupt.
async fn prepare(ground: &Ground, shard: ShardId, id: u64, found: Option<&Found>) -> io::Result<Option<LogId>> {
    let place = ground.clone();
    let file = SnapshotFile::new(&ground.snapshots, shard.0);
    // In that case any snapshot file was left by another replica.
    let foreign = found.and_then(Found::born) != Some(id);
    let snapshot = blocking(move || {
        if foreign {
            file.remove()?;
            return Ok(None);
        }
        refound::adopt_planted(&place, shard, id)?;
        let last = file.read()?.and_then(|(meta, _)| meta.last_log_id);
        if last.is_some() {
            // The previous process may have died between the rename and its fsync. The log is about to be purged up to here.
            place.snapshots.disk.sync_dir(&place.snapshots.dir)?;
        }
        Ok(last)
    });
    let snapshot = snapshot.await?;
    if !foreign && found.and_then(Found::purged) > snapshot {
        let problem = if snapshot.is_some() { "outdated" } else { "missing" };
        let why = format!(
            "[log_without_snapshot] shard {}: the snapshot in {} is {problem}, and replica {id}'s log no longer has the \
             entries that it covered",
            shard.0,
            ground.snapshots.dir.display()
        );
        return Err(io::Error::new(io::ErrorKind::InvalidData, why));
    }
    Ok(snapshot)
}

fn config(options: &RaftOptions) -> Result<Config, String> {
    let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let config = Config {
        cluster_name: "rushroom".into(),
        // `pulse` ticks all groups together, and triggers heartbeats and elections.
        enable_tick: false,
        // Without ticks this is only the heartbeat RPC deadline, which must fit in the lease. A deadline as short as
        // the heartbeat period makes every response late on a busy machine, and the leader loses its lease.
        heartbeat_interval: ms(options.election_max) * 2 / 3,
        election_timeout_min: ms(options.election_max) - 1,
        // The leader lease.
        election_timeout_max: ms(options.election_max),
        install_snapshot_timeout: ms(options.snapshot_rpc),
        enable_pre_vote: Some(options.pre_vote),
        enable_leader_restore: Some(false),
        max_payload_entries: options.append_entries_max,
        // `janitor` triggers snapshots and purges by size in bytes.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX / 2,
        // Any excess waits in the bounded queue in front of the group.
        api_channel_size: Some(options.group_queue),
        notification_channel_size: Some(options.group_queue),
        state_machine_channel_size: Some(256),
        // Sizes statistics that are unused here. The default reserves 144 KiB per replica.
        log_stage_capacity: Some(1),
        api_batch_capacity: 256,
        ..Config::default()
    };
    config.validate().map_err(|error| error.to_string())
}

/// Publishes leadership changes to the proposer and the host, and reports an unexpected stop to the host.
async fn follow_leadership(group: Arc<Group>, led: watch::Sender<u64>, hurt: watch::Sender<u64>) {
    let mut server = group.raft.server_metrics();
    let mut data = group.raft.data_metrics();
    loop {
        let applied = data.borrow_watched().last_applied;
        let known = leadership(&server.borrow_watched(), applied, group.id);
        let changed = group.leadership.send_if_modified(|present| {
            let changed = *present != known;
            *present = known;
            changed
        });
        if changed {
            led.send_modify(|count| *count += 1);
        }
        // The applied index changes constantly, so only a newly elected leader watches it.
        let waits = known.elected && !known.leading;
        let changed = tokio::select! {
            changed = server.changed() => changed,
            changed = data.changed(), if waits => changed,
        };
        if changed.is_err() {
            break;
        }
    }
    group.leadership.send_modify(|known| {
        (known.elected, known.leading) = (false, false);
        known.leader = None;
    });
    if group.replica.hurt.get().is_some() && group.shard != ShardId::META {
        // The host closes just this replica, as its peers have the data. A corrupt shard 0 is fatal for the node.
        hurt.send_modify(|count| *count += 1);
    } else if group.stopping.get().is_none() {
        let why = match &group.raft.metrics().borrow_watched().running_state {
            Ok(()) => "stopped".to_owned(),
            Err(fatal) => fatal.to_string(),
        };
        tracing::error!(shard = group.shard.0, %why, "a replica stopped by itself");
        group.fail(&why);
    }
}

/// Derives `Leadership` from openraft's metrics.
///
/// A new leader's first entry is a no-op. Until it is applied, the state may lack entries from earlier terms. The
/// leader may already propose, because its entries are ordered after them (`wake` checks that a quorum responds).
fn leadership(metrics: &RaftServerMetrics<TypeConfig>, applied: Option<LogId>, me: u64) -> Leadership {
    let vote = metrics.vote;
    let node = |replica| metrics.membership_config.get_node(&replica).map(|home| home.node());
    let elected = metrics.state == ServerState::Leader && vote.committed && vote.leader_id.node_id == me;
    Leadership {
        term: vote.leader_id.term,
        elected,
        leading: elected && applied.is_some_and(|id| id.leader_id == vote.leader_id),
        leader: metrics.current_leader.and_then(node),
    }
}
