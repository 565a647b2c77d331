//! The multi-Raft host: owns this node's replicas of all groups, and is the crate's entry point.
//!
//! ```text
//!   open: lock the directory --> recover the WAL --> start shard 0 --> (map) --> start the assigned shards
//!   new map: close and open replicas (`seats`); the leader of shard 0 moves replicas (`mover`)
//!   shutdown: transfer leaderships --> stop proposers --> stop groups --> close the WAL
//! ```
//!
//! A host serves only its own replicas and never forwards. A request sent to the wrong node fails with a leader hint,
//! and the caller (`router`) retries there. One `Host` is one node; tests run several in one process.

mod admission;
mod care;
mod face;
mod open;
mod past;
mod people;
mod refound;
mod seats;
mod steer;
mod vitals;

pub use face::{DIVERGED, Fresh, GroupStatus, OpenError, ReadError, Reading, Role};
pub use past::Unseen;
pub use refound::{Founded, RefoundError, Source, Weighed};
pub use steer::{Ask, NodeVersion, SteerError};

use crate::{
    behind::Behind,
    clock::{NodeClock, proposer::ProposerHandle},
    fitness::{Fitness, Unfit},
    group::{Ground, Group},
    log_store::Found,
    options::Options,
    port::Log,
    pulse::Pulse,
    server::{Groups, MESSAGE_MAX, RaftService},
    state_machine::blocking,
    wal,
    world::World,
};
use auction::{AuctionId, AuctionView, Command, Event, FeedItem, Id, Position, Reply, Verdict};
use futures_util::{
    future::{BoxFuture, join_all},
    stream::BoxStream,
};
use openraft::{ServerState, async_runtime::watch::WatchReceiver};
use parking_lot::{Mutex, RwLock};
use placement::{ClusterMap, NodeId, ShardId};
use proto::raft::v1::raft_server::RaftServer;
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fs::File,
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};
use tokio::{sync::watch, task::JoinSet};

/// How long a read waits for a quorum, or for the requested version.
const READ_PATIENCE: Duration = Duration::from_secs(1);

/// This node's replicas. Cheap to clone.
#[derive(Clone)]
pub struct Host {
    inner: Arc<Inner>,
}

/// A local replica and its proposer. Shard 0 has no proposer, because it has no clock.
pub(crate) struct Seat {
    pub(crate) group: Arc<Group>,
    pub(crate) proposer: Option<ProposerHandle>,
}

struct Inner {
    options: Options,
    ground: Ground,
    admission: Mutex<admission::AdmissionState>,
    /// Recovered WAL state of the groups that are not open.
    found: Mutex<HashMap<u32, Found>>,
    seats: RwLock<BTreeMap<ShardId, Arc<Seat>>>,
    /// Incremented whenever a replica opens or closes.
    seats_version: AtomicU64,
    service: Groups,
    pulse: Arc<Pulse>,
    fitness: Arc<Fitness>,
    map: watch::Sender<Arc<ClusterMap>>,
    /// The map version that `seats` reflects, or `u64::MAX` before the first map.
    seated: AtomicU64,
    /// What blocks each shard move. Filled only while this node leads shard 0.
    waits: watch::Sender<BTreeMap<ShardId, String>>,
    tasks: Mutex<JoinSet<()>>,
    /// Tasks that hold a reference to the replica of shard 0.
    meta_tasks: Mutex<JoinSet<()>>,
    /// Serializes restores and unsafe recoveries on this node.
    refounding: tokio::sync::Mutex<()>,
    /// File lock that keeps other processes out of the data directory.
    _lock: Option<File>,
}

impl Inner {
    fn seat(&self, shard: ShardId) -> Option<Arc<Seat>> {
        self.seats.read().get(&shard).cloned()
    }

    fn seats(&self) -> Vec<Arc<Seat>> {
        self.seats.read().values().cloned().collect()
    }
}

/// `ReadIndex` barrier: confirms that this replica leads and has applied every entry committed before the call.
async fn confirmed(group: &Group) -> Result<(), ReadError> {
    group.read_index(READ_PATIENCE).await.map_err(|hint| match hint {
        Some(hint) => ReadError::NotLeader { hint: Some(hint) },
        None => ReadError::Unavailable,
    })
}

/// Reads an auction at version `seq` or later. A follower waits to catch up. A confirmed leader fails at once, because
/// no newer version exists.
async fn reached(group: &Group, auction: &AuctionId, seq: u64) -> Result<AuctionView, ReadError> {
    let mut applied = group.replica.applied.subscribe();
    let mut asked = false;
    let reached = async {
        loop {
            applied.borrow_and_update();
            match group.replica.view(auction).await? {
                Some((view, _)) if view.seq >= seq => return Ok(view),
                // The auction is final. Waiting would only reread its record after every entry.
                Some((_, false)) => return Err(ReadError::Behind),
                None if asked => return Err(ReadError::NotFound),
                Some(_) if asked => return Err(ReadError::Behind),
                _ => {}
            }
            asked = group.led().leading && confirmed(group).await.is_ok();
            if !asked {
                applied.changed().await.map_err(|_| ReadError::Unavailable)?;
            }
        }
    };
    let late = Err(ReadError::Behind);
    tokio::time::timeout(READ_PATIENCE, reached).await.unwrap_or(late)
}

impl Host {
    /// Recovers the data in `options.dir` and starts this node's groups. Peer connections are opened lazily.
    ///
    /// # Errors
    /// If the data directory is locked, unreadable or corrupt.
    pub async fn open(options: Options) -> Result<Host, OpenError> {
        Host::open_in(options, World::real()).await
    }

    /// Like `open`, in a real or simulated environment.
    ///
    /// # Errors
    /// If the data directory is locked, unreadable or corrupt.
    pub fn open_in(options: Options, world: World) -> BoxFuture<'static, Result<Host, OpenError>> {
        Box::pin(open::open(options, world))
    }

    /// The Raft gRPC service for peers. Mount it on the server at this node's `grpc` address.
    #[must_use]
    pub fn raft_service(&self) -> RaftServer<RaftService> {
        let service = RaftService {
            groups: self.inner.service.clone(),
            pulse: self.inner.pulse.clone(),
        };
        RaftServer::new(service)
            .max_decoding_message_size(MESSAGE_MAX)
            .max_encoding_message_size(MESSAGE_MAX)
    }

    /// The local replica of `shard`, if there is one.
    pub(crate) fn group(&self, shard: ShardId) -> Option<Arc<Group>> {
        self.inner.seat(shard).map(|seat| seat.group.clone())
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

    /// Watches free space on the WAL disk. Below `Ample`, callers should reject bids early.
    #[must_use]
    pub fn disk(&self) -> watch::Receiver<wal::Pressure> {
        self.inner.ground.wal.pressure()
    }

    /// How long the current WAL batch has been in progress, or zero if the WAL is idle. A leader with a stalled disk
    /// should transfer its leadership.
    #[must_use]
    pub fn disk_stalled(&self) -> Duration {
        self.inner.ground.wal.stalled()
    }

    /// Watches the health problems that disqualify this node from leading. The set is empty on a healthy node.
    #[must_use]
    pub fn unfit(&self) -> watch::Receiver<BTreeSet<Unfit>> {
        self.inner.fitness.subscribe()
    }

    /// This node's clock skew relative to its peers.
    #[must_use]
    pub fn clock(&self) -> NodeClock {
        self.inner.pulse.fleet().status()
    }

    /// Whether the node has a cluster map and each of its groups has a known leader.
    #[must_use]
    pub fn ready(&self) -> bool {
        let map = self.inner.map.borrow().clone();
        let seats = self.inner.seats.read();
        let led = |shard| seats.get(&shard).is_some_and(|seat| seat.group.led().leader.is_some());
        // A new or rebuilt node first replays maps from before it was admitted.
        let admitted = |meta: &Arc<Seat>| meta.group.id <= map.replica_ids;
        seats.get(&ShardId::META).is_some_and(admitted)
            && map
                .shards_on(self.node())
                .all(|(shard, _)| led(shard) || map.is_sealed(shard))
    }

    /// Submits a command to the local replica of `shard`. It is never forwarded to another node.
    pub async fn submit(&self, shard: ShardId, epoch: u64, command: Command) -> Reply {
        let map = self.inner.map.borrow().clone();
        if epoch != map.epoch {
            return Reply::WrongEpoch { epoch: map.epoch };
        }
        let seat = self.inner.seat(shard);
        if let Some(seat) = &seat
            && !forgets()
        {
            match seat.group.replica.cold_verdict(&command).await {
                // The auction is final, so the leader would return the same verdict.
                Ok(Some(verdict)) => return Reply::Verdict(verdict),
                Ok(None) => {}
                // Do not log it: a replica that cannot read the cold record either could not apply it.
                Err(_) => return Reply::NotJudged,
            }
        }
        match seat.as_ref().and_then(|seat| seat.proposer.as_ref()) {
            Some(proposer) => proposer.submit(command).await,
            None => Reply::NotLeader {
                hint: map.preferred_leader(shard).map(|node| node.0),
                term: 0,
            },
        }
    }

    /// A command's verdict, if the local replica can determine it without the leader. See `Shard::settled`.
    #[must_use]
    pub fn settled(&self, shard: ShardId, command: &Command) -> Option<Verdict> {
        let seat = self.inner.seat(shard)?;
        let state = seat.group.replica.state.read();
        state.shard.settled(command)
    }

    /// Reports that a command for `shard` is being forwarded to a remote leader. A quiesced local replica wakes and
    /// requests a heartbeat, so a dead leader is detected as quickly as in an active shard.
    pub fn wanted(&self, shard: ShardId) {
        if let Some(seat) = self.inner.seat(shard) {
            self.inner.pulse.want(&seat.group);
        }
    }

    /// The auction, if the local replica knows that it is final. A final auction never changes, so no quorum is needed.
    pub async fn past(&self, shard: ShardId, auction: &AuctionId) -> Option<AuctionView> {
        self.inner.seat(shard)?.group.replica.past(auction).await
    }

    /// Reads an auction at the requested consistency level.
    ///
    /// # Errors
    /// See `ReadError`.
    pub async fn read(&self, shard: ShardId, auction: &AuctionId, fresh: Fresh) -> Result<AuctionView, ReadError> {
        let seat = self.inner.seat(shard).ok_or(ReadError::NotHere)?;
        let group = &seat.group;
        let view = || group.replica.view(auction);
        let found = |view: Option<(AuctionView, bool)>| view.map(|view| view.0).ok_or(ReadError::NotFound);
        match fresh {
            #[cfg(feature = "sim")]
            Fresh::Linear if crate::sim::planted(crate::sim::Plant::StaleRead) => found(view().await?),
            Fresh::Linear => {
                // Most reads are of final auctions, which never change and need no `ReadIndex` round.
                if let Some(view) = group.replica.past(auction).await {
                    return Ok(view);
                }
                confirmed(group).await?;
                found(view().await?)
            }
            Fresh::AtLeast(0) => found(view().await?),
            Fresh::AtLeast(seq) => reached(group, auction, seq).await,
        }
    }

    /// Local read of a shard's unfinished auctions, ordered by id.
    ///
    /// # Errors
    /// If this node has no replica of the shard.
    pub fn list(&self, shard: ShardId) -> Result<Vec<AuctionView>, ReadError> {
        let seat = self.inner.seat(shard).ok_or(ReadError::NotHere)?;
        let views = seat.group.replica.state.read().shard.going_on().collect();
        Ok(views)
    }

    /// Local read of a shard's active seller streams, as (auction, node, stream).
    ///
    /// # Errors
    /// If this node has no replica of the shard.
    pub fn streams(&self, shard: ShardId) -> Result<Vec<(AuctionId, u64, Id)>, ReadError> {
        let seat = self.inner.seat(shard).ok_or(ReadError::NotHere)?;
        let state = seat.group.replica.state.read();
        let owned = |(auction, node, stream): (&AuctionId, u64, &Id)| (auction.clone(), node, stream.clone());
        Ok(state.shard.streams().map(owned).collect())
    }

    /// Up to `limit` ids of a shard's finished auctions after `after`, in order. Includes cold auctions.
    ///
    /// # Errors
    /// If this node has no replica of the shard.
    pub fn over(&self, shard: ShardId, after: Option<&AuctionId>, limit: usize) -> Result<Vec<AuctionId>, ReadError> {
        let seat = self.inner.seat(shard).ok_or(ReadError::NotHere)?;
        Ok(seat.group.replica.over(after, limit))
    }

    /// Local read of up to `limit` of an auction's events after version `after`.
    ///
    /// # Errors
    /// If the replica or the auction is not on this node, or the auction is unreadable.
    pub async fn events(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        after: u64,
        limit: usize,
    ) -> Result<Vec<Arc<Event>>, ReadError> {
        let seat = self.inner.seat(shard).ok_or(ReadError::NotHere)?;
        let events = seat.group.replica.events(auction, after, limit).await?;
        events.ok_or(ReadError::NotFound)
    }

    /// Subscribes to an auction's feed. The feed resumes without a gap after `from`, or starts with a snapshot.
    ///
    /// # Errors
    /// If the replica or the auction is not on this node, or the auction is unreadable.
    pub async fn follow(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        from: Option<Position>,
    ) -> Result<BoxStream<'static, FeedItem>, ReadError> {
        let seat = self.inner.seat(shard).ok_or(ReadError::NotHere)?;
        let log: Arc<dyn Log> = seat.group.clone();
        seat.group.replica.feed.follow(log, auction, from).await
    }

    /// Clock readings of the shards that this node leads. Skips quiesced shards, whose clocks nothing waits on.
    #[must_use]
    pub fn readings(&self) -> Vec<Reading> {
        let seats = self.inner.seats();
        let awake = seats.iter().filter(|seat| !seat.group.rest.is_resting());
        let readings = awake.filter_map(|seat| {
            let reading = seat.proposer.as_ref()?.reading()?;
            Some(Reading {
                shard: seat.group.shard,
                office: reading.office,
                now: reading.now,
                top: reading.top,
                timers: reading.timers,
                drains: reading.drains,
            })
        });
        readings.collect()
    }

    /// If all local replicas are quiesced, returns a receiver that changes when one wakes.
    #[must_use]
    pub fn at_rest(&self) -> Option<watch::Receiver<u64>> {
        // Subscribe before checking, so that a concurrent wake-up is not missed.
        let woken = self.inner.ground.woken.subscribe();
        let seats = self.inner.seats.read();
        seats.values().all(|seat| seat.group.rest.is_resting()).then_some(woken)
    }

    /// The local replica's applied index and state digest. This reads the whole state: use it for consistency checks,
    /// not for status pages.
    #[must_use]
    pub fn digest(&self, shard: ShardId) -> Option<(u64, [u8; 32])> {
        let seat = self.inner.seat(shard)?;
        let state = seat.group.replica.state.read();
        Some((state.applied, state.digest()))
    }

    /// The status of every local replica. Cheap, because it computes no digest.
    #[must_use]
    pub fn status(&self) -> Vec<GroupStatus> {
        self.inner.seats().iter().map(|seat| status(seat)).collect()
    }

    /// Auctions that had a backlog at a shard's recent leader changes. Covers only the epoch markers that the local
    /// replica applied itself.
    #[must_use]
    pub fn behind(&self, shard: ShardId) -> Vec<Behind> {
        let seat = self.inner.seat(shard);
        seat.map_or_else(Vec::new, |seat| seat.group.replica.behind.lock().all())
    }

    /// The term and leader of each local group, as known to the local replica.
    #[must_use]
    pub fn leaders(&self) -> Vec<(ShardId, u64, Option<NodeId>)> {
        let leader = |seat: &Arc<Seat>| {
            let known = seat.group.led();
            (seat.group.shard, known.term, known.leader)
        };
        self.inner.seats().iter().map(leader).collect()
    }

    /// Whether the failure detector considers `node` alive.
    #[must_use]
    pub fn hears(&self, node: NodeId) -> bool {
        self.inner.pulse.lives(node)
    }

    /// A counter that increments whenever a local replica sees a leadership change.
    #[must_use]
    pub fn leadership_changes(&self) -> watch::Receiver<u64> {
        self.inner.ground.led.subscribe()
    }

    /// Resolves with the reason when the node must stop, because the disk failed or a replica stopped unexpectedly.
    pub async fn failed(&self) -> String {
        let mut groups = self.inner.ground.failed.subscribe();
        let mut wal = self.inner.ground.wal.failed();
        let why = |failed: Result<watch::Ref<'_, Option<String>>, _>| match failed {
            Ok(why) => why.clone().unwrap_or_default(),
            Err(_) => "the host has been closed".to_owned(),
        };
        tokio::select! {
            failed = wal.wait_for(Option::is_some) => why(failed),
            failed = groups.wait_for(Option::is_some) => why(failed),
        }
    }

    /// Whether a write to the WAL has failed.
    #[must_use]
    pub fn disk_failed(&self) -> bool {
        self.inner.ground.wal.failed().borrow().is_some()
    }

    /// Graceful shutdown: transfers leaderships, then stops all groups and the WAL.
    pub async fn shutdown(&self) {
        self.inner.pulse.leave();
        let seats = self.inner.seats();
        let pulse = &self.inner.pulse;
        let led = seats.iter().filter(|seat| seat.group.led().leading);
        join_all(led.map(|seat| seat.hand_over(None, |node| pulse.can_lead(node)))).await;
        self.halt().await;
    }

    /// Stops all groups and the WAL without transferring leaderships. Peers detect the loss and hold elections.
    pub async fn halt(&self) {
        // From here on no replica opens and no snapshot starts.
        let mut tasks = std::mem::take(&mut *self.inner.tasks.lock());
        tasks.shutdown().await;
        let mut tasks = std::mem::take(&mut *self.inner.meta_tasks.lock());
        tasks.shutdown().await;
        let seats = self.inner.seats();
        for seat in &seats {
            if let Some(proposer) = &seat.proposer {
                proposer.shutdown().await;
            }
        }
        // End the peers' streams, so that the gRPC server can stop and no RPC reaches a stopped group.
        self.inner.service.close();
        join_all(seats.iter().map(|seat| seat.group.shutdown())).await;
        let wal = self.inner.ground.wal.clone();
        // This joins a thread. It fails only after a panic there, which the panic hook has logged.
        let _ = blocking(move || {
            wal.close();
            Ok(())
        })
        .await;
    }
}

impl Seat {
    /// If this replica leads, transfers leadership to a node that satisfies `fit`, preferably `wished`.
    pub(crate) async fn hand_over(&self, wished: Option<NodeId>, fit: impl Fn(NodeId) -> bool) -> Result<(), String> {
        let done = self.group.give_leadership(self.proposer.as_ref(), wished, fit).await;
        tracing::debug!(shard = self.group.shard.0, ?done, "handed over");
        done
    }
}

/// Whether the injected bug that skips the check for final auctions is on (simulation only). The state machine rejects
/// such commands too.
fn forgets() -> bool {
    #[cfg(feature = "sim")]
    return crate::sim::planted(crate::sim::Plant::DoorForgets);
    #[cfg(not(feature = "sim"))]
    false
}

fn status(seat: &Seat) -> GroupStatus {
    let metrics = seat.group.raft.metrics();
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
        .and_then(|id| metrics.membership_config.get_node(&id).map(|home| home.node()));
    let state = seat.group.replica.state.read();
    GroupStatus {
        shard: seat.group.shard,
        role,
        term: metrics.current_term,
        clamped: state.shard.clamped(),
        leader,
        applied: state.applied,
        last_log: metrics.last_log_index.unwrap_or(0),
        snapshot: metrics.snapshot.as_ref().map_or(0, |id| id.index),
        purged: metrics.purged.as_ref().map_or(0, |id| id.index),
        top: state.shard.top(),
        held_total_ms: seat.proposer.as_ref().map_or(0, ProposerHandle::held_total_ms),
        auctions: state.shard.count().0 as u64,
        live: state.shard.count().1 as u64,
        cold: state.shard.cold().count,
        resting: seat.group.rest.is_resting(),
        replicas: metrics.membership_config.nodes().map(|(_, home)| home.node()).collect(),
    }
}

#[cfg(test)]
mod tests;
