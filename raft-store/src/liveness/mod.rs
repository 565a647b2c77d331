//! Coalesced node heartbeats, and the shared ticker that replaces per-group Raft timers.
//!
//! With openraft's timers, each idle replica costs a tick every 10 ms and a heartbeat every 50 ms, so they are
//! disabled. Instead each node sends one heartbeat to every other node. One task ticks all local replicas, twice per
//! heartbeat, and performs the actions that `election_timer` returns.
//!
//! ```text
//!   node A                                   node B
//!   tick --heartbeat, quiesce requests-----> renews A's lease; handles its quiesce requests
//!     |  <---heartbeat, quiesce responses--- tick
//!     '--> Raft heartbeats of all groups that need one, batched into one frame per peer
//! ```
//!
//! **Quiescence.** An idle leader requests that its live followers quiesce. A follower agrees only if it has the
//! leader's exact vote and last index, has applied everything, and has no pending timer. Once all agree, the leader
//! quiesces too. The group then sends nothing, and a tick only checks one flag. It wakes:
//!
//! - on any proposal, or any message of the group except those sent to a dead node (`group::quiescence`);
//! - at each follower, when the leader's node dies or restarts. The followers then campaign in succession order;
//! - at the leader, when a follower's node returns, so that the follower learns the leader before it campaigns;
//! - at every replica, five seconds before a scheduled start, by cluster wall time.
//!
//! **A dead leader is always detected.** A quiesced follower monitors its leader's node. Leadership moves only through
//! votes, and a vote request is a message, which wakes the group. So either that node is alive in the same incarnation,
//! and the leader with it, or the follower campaigns. A live auction's timer prevents quiescence.
//!
//! **Clocks.** Each heartbeat carries the node's clocks for skew detection (`clock::cluster_time`). A node with a
//! faulty clock or a stalled disk reports itself unhealthy, transfers its leaderships, and campaigns last.
//!
//! **Distance.** The same samples measure the round trip to each peer (`transport::round_trips`). A peer's lease
//! follows its own round trip, and a group's timers follow that of its farthest member.
//!
//! Elections and wake-ups are limited per tick, which avoids a thundering herd when a node fails or returns.
//!
//! Sans-IO modules decide: `failure_detector`, `election_timer`, `leader_balancer` and `delay`.

mod delay;
pub(crate) mod election_timer;
pub(crate) mod failure_detector;
mod leader_balancer;
mod replica_status;
mod ticker;
pub(crate) mod wal_marks;

use crate::{
    clock::cluster_time::ClusterTime,
    codec::raft_proto,
    config::{RaftOptions, millis},
    group::{Group, GroupContext, GroupRegistry, LocalReplica},
    metrics,
    proposer::ProposerHandle,
    state::cluster_version::{self, ClusterVersion},
    storage::wal::Wal,
    transport::{
        peers::PeerConnections,
        processes::{NodeProcess, ProcessRefusal},
        round_trips::Distance,
    },
};
use delay::DelayMeter;
use election_timer::TimerOptions;
use failure_detector::{FailureDetector, HeartbeatStatus, PeerLiveness};
use leader_balancer::BalancerOptions;
use parking_lot::Mutex;
use placement::{NodeId, ShardId};
use proto::raft::v1 as pb;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::Duration,
};
use tokio::{sync::watch, time::Instant};
use wal_marks::WalMarks;

pub(crate) use ticker::{HostView, run};

/// Quiesce requests and state digests to send with the next heartbeat to each node.
type Outbox = BTreeMap<NodeId, (Vec<pb::QuiesceRequest>, Vec<pb::StateDigest>)>;

/// Sends this node's heartbeats and processes those of its peers.
pub(crate) struct NodeLiveness {
    me: NodeId,
    started_at: Instant,
    /// The intervals on a LAN.
    options: TimerOptions,
    /// In milliseconds.
    wake_ahead: u64,
    balancer_options: BalancerOptions,
    raft: RaftOptions,
    peers: Arc<PeerConnections>,
    groups: GroupRegistry,
    cluster_version: Arc<ClusterVersion>,
    detector: Mutex<FailureDetector>,
    cluster_time: Arc<ClusterTime>,
    /// Nodes that appeared, returned or restarted since the last tick.
    newly_alive: Mutex<BTreeSet<NodeId>>,
    /// Responses to quiesce requests since the last tick.
    quiesce_responses: Mutex<Vec<pb::QuiesceResponse>>,
    leaving: AtomicBool,
    /// Maximum interval until the next heartbeat while all local replicas are quiesced, and otherwise 0.
    next_ms: AtomicU32,
    wakeups: watch::Sender<u64>,
    wal: Wal,
    delay: Mutex<DelayMeter>,
    /// The delay in each peer's latest heartbeat.
    peer_delays_ms: Mutex<BTreeMap<NodeId, u32>>,
    pub(crate) wal_marks: Mutex<WalMarks>,
    /// The closed or unconfirmed replicas of each node that has a cluster map. This node's are sent in its heartbeats.
    offline_replicas: Mutex<BTreeMap<NodeId, Vec<u64>>>,
}

impl NodeLiveness {
    pub(crate) fn new(me: NodeId, context: &GroupContext, groups: GroupRegistry) -> NodeLiveness {
        let raft = &context.raft;
        let options = TimerOptions::new(raft, 0);
        NodeLiveness {
            me,
            started_at: context.started_at,
            options,
            wake_ahead: millis(raft.wake_ahead),
            balancer_options: BalancerOptions {
                min_uptime_idle: millis(raft.leader_return_after),
                ..BalancerOptions::default()
            },
            raft: raft.clone(),
            peers: context.peers.clone(),
            groups,
            cluster_version: context.cluster_version.clone(),
            detector: Mutex::new(FailureDetector::new(options.heartbeat_ms, options.lease_ms, 0)),
            cluster_time: context.cluster_time.clone(),
            newly_alive: Mutex::default(),
            quiesce_responses: Mutex::default(),
            leaving: AtomicBool::new(false),
            next_ms: AtomicU32::new(0),
            wakeups: context.wakeups.clone(),
            wal: context.wal.clone(),
            delay: Mutex::default(),
            peer_delays_ms: Mutex::default(),
            wal_marks: Mutex::default(),
            offline_replicas: Mutex::default(),
        }
    }

    fn now(&self) -> u64 {
        u64::try_from(self.started_at.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Announces to all peers that this node is shutting down.
    pub(crate) fn announce_shutdown(&self) {
        self.leaving.store(true, Ordering::Relaxed);
        self.broadcast(BTreeMap::new());
    }

    /// Whether this node is about to stop.
    pub(crate) fn is_leaving(&self) -> bool {
        self.leaving.load(Ordering::Relaxed)
    }

    /// Sets the announced heartbeat interval of a fully quiesced node. `None` means that a replica is active.
    fn set_announced_interval(&self, next: Option<u64>) {
        let ms = next.map_or(0, |ms| u32::try_from(ms).unwrap_or(u32::MAX));
        self.next_ms.store(ms, Ordering::Relaxed);
    }

    /// Whether this node is healthy enough to lead.
    pub(crate) fn is_healthy(&self) -> bool {
        self.cluster_time.health().is_healthy()
    }

    /// Cluster time and clock skew detection.
    pub(crate) fn cluster_time(&self) -> &ClusterTime {
        &self.cluster_time
    }

    /// Whether a peer is eligible to lead: alive, not shutting down, and with a healthy clock and disk.
    pub(crate) fn can_lead(&self, node: NodeId) -> bool {
        let detector = self.detector.lock();
        !detector.is_leaving(node)
            && !detector.is_unhealthy(node)
            && !self.cluster_time.is_faulty(node)
            && matches!(detector.liveness(self.now(), node), PeerLiveness::Alive { .. })
    }

    /// How long the host's runnable tasks currently wait for a thread.
    pub(crate) fn scheduler_lag(&self) -> Duration {
        self.delay.lock().scheduler_lag
    }

    /// Compares a peer's delay with this node's.
    fn compare_delays(&self, node: NodeId, compare: fn(u32, u32) -> bool) -> bool {
        let peer_ms = self.peer_delays_ms.lock().get(&node).copied().unwrap_or(0);
        compare(peer_ms, self.delay.lock().delay_ms())
    }

    /// Whether a shard whose clock stalls here should move to `node`.
    fn is_better_leader(&self, node: NodeId) -> bool {
        self.can_lead(node) && self.compare_delays(node, delay::is_better)
    }

    /// Whether the failure detector considers `node` alive.
    pub(crate) fn is_alive(&self, node: NodeId) -> bool {
        matches!(
            self.detector.lock().liveness(self.now(), node),
            PeerLiveness::Alive { .. }
        )
    }

    /// The time since each known peer's last heartbeat.
    pub(crate) fn silences(&self) -> BTreeMap<NodeId, Duration> {
        let detector = self.detector.lock();
        let silences = detector.silences(self.now());
        silences.map(|(node, ms)| (node, Duration::from_millis(ms))).collect()
    }

    /// Records a node's closed or unconfirmed replicas, or `None` if it has no cluster map.
    pub(crate) fn set_offline_replicas(&self, node: NodeId, replicas: Option<Vec<u64>>) {
        let mut offline = self.offline_replicas.lock();
        match replicas {
            Some(replicas) => offline.insert(node, replicas),
            None => offline.remove(&node),
        };
    }

    /// Whether a peer is alive, and its latest heartbeat did not list `replica` as offline.
    pub(crate) fn is_replica_up(&self, node: NodeId, replica: u64) -> bool {
        let is_unlisted = |offline: &Vec<u64>| !offline.contains(&replica);
        self.is_alive(node) && self.offline_replicas.lock().get(&node).is_some_and(is_unlisted)
    }

    fn heartbeat(&self) -> pb::NodeHeartbeat {
        let offline_replicas = self.offline_replicas.lock().get(&self.me).cloned();
        pb::NodeHeartbeat {
            starting: offline_replicas.is_none(),
            offline_replicas: offline_replicas.unwrap_or_default(),
            node: self.me.0,
            incarnation: self.cluster_time.incarnation(),
            leaving: self.is_leaving(),
            cluster_version: self.cluster_version.current(),
            max_cluster_version: cluster_version::MAX_CLUSTER_VERSION,
            unhealthy: !self.is_healthy(),
            next_ms: self.next_ms.load(Ordering::Relaxed),
            delay_ms: self.delay.lock().delay_ms(),
            wal: self.wal_mark(),
            ..pb::NodeHeartbeat::default()
        }
    }

    fn wal_mark(&self) -> Option<pb::WalMark> {
        Some(pb::WalMark {
            meta_replica: self.groups.get(ShardId::META.0)?.id,
            batch: self.wal.synced_batch()?,
        })
    }

    /// Sends a heartbeat to every peer, with its part of `out`.
    fn broadcast(&self, mut out: Outbox) {
        for node in self.peers.nodes() {
            if node != self.me {
                let (quiesce_requests, digests) = out.remove(&node).unwrap_or_default();
                let heartbeat = pb::NodeHeartbeat {
                    quiesce_requests,
                    digests,
                    ..self.heartbeat()
                };
                self.send(node, heartbeat);
            }
        }
    }

    /// Decides whether the sender of a heartbeat may act as its node.
    pub(crate) fn accept_process(&self, process: &NodeProcess) -> Result<(), ProcessRefusal> {
        let node = process.node;
        // A node's own heartbeats reach it if it has the former address of a peer.
        if node == self.me || self.peers.processes.incarnation_of(node) == Some(process.incarnation) {
            return Ok(());
        }
        let addresses = self.peers.address_of(node).zip(process.address.as_ref());
        let has_moved = addresses.is_some_and(|(known, stated)| known != *stated);
        let is_vacant = self.detector.lock().is_vacant(self.now(), node, has_moved);
        self.peers.processes.accept(process, is_vacant)?;
        if let Some(address) = &process.address {
            self.peers.add_if_unknown(node, address);
        }
        Ok(())
    }

    /// Records that a peer opened a heartbeat stream.
    pub(crate) fn stream_opened(&self, node: NodeId) {
        self.detector.lock().stream_opened(node);
    }

    /// Records that a peer's heartbeat stream closed.
    pub(crate) fn stream_closed(&self, node: NodeId) {
        let exited = self.detector.lock().stream_closed(self.now(), node);
        if exited {
            self.on_peer_exit(node);
        }
    }

    /// Records that a connection to a peer was refused.
    fn connection_refused(&self, node: NodeId) {
        let exited = self.detector.lock().connection_refused(self.now(), node);
        if exited {
            self.on_peer_exit(node);
        }
    }

    fn on_peer_exit(&self, node: NodeId) {
        tracing::info!(node = node.0, "peer process exited");
        self.tick_now();
    }

    /// Triggers a tick immediately.
    pub(crate) fn tick_now(&self) {
        self.peers.ticker_wakeup().notify_one();
    }

    /// Sends a heartbeat to one node, with a fresh clock sample.
    fn send(&self, node: NodeId, heartbeat: pb::NodeHeartbeat) {
        let clock = Some(self.cluster_time.sample_for(node));
        self.peers
            .send_heartbeat(node, pb::NodeHeartbeat { clock, ..heartbeat });
    }

    /// Asks the group's leader, which is on `node`, to wake and send a Raft heartbeat.
    fn request_group_heartbeat(&self, node: NodeId, group: &Group) {
        let mut heartbeat = self.heartbeat();
        heartbeat.wake.push(group.shard.0);
        self.send(node, heartbeat);
    }

    /// Records a round trip to a peer. One that a faulty clock has timed is only better than no estimate.
    pub(crate) fn record_round_trip(&self, node: NodeId, sample_ms: u64) {
        let round_trips = &self.peers.round_trips;
        if self.cluster_time.can_time(node) || round_trips.distance(node) == Distance::Unmeasured {
            round_trips.record(node, self.now(), sample_ms);
        }
    }

    /// Handles a peer's heartbeat.
    pub(crate) fn handle_heartbeat(&self, heartbeat: pb::NodeHeartbeat) {
        let node = NodeId(heartbeat.node);
        if !self
            .cluster_version
            .accepts_peer(node, heartbeat.cluster_version, heartbeat.max_cluster_version)
        {
            return;
        }
        // Do this first, because any delay counts as round-trip time.
        if let Some(sample_ms) = self
            .cluster_time
            .record_sample(node, heartbeat.incarnation, heartbeat.clock)
        {
            self.record_round_trip(node, sample_ms);
        }
        self.peer_delays_ms.lock().insert(node, heartbeat.delay_ms);
        if let Some(mark) = heartbeat.wal {
            self.wal_marks.lock().record(node, heartbeat.incarnation, mark);
        }
        self.set_offline_replicas(node, (!heartbeat.starting).then_some(heartbeat.offline_replicas));
        let status = HeartbeatStatus {
            incarnation: heartbeat.incarnation,
            leaving: heartbeat.leaving,
            unhealthy: heartbeat.unhealthy,
            next_interval_ms: heartbeat.next_ms.into(),
        };
        let extension_ms = self.raft.lease_ms(self.peers.round_trips.allowance_ms(node)) - self.options.lease_ms;
        let effect = {
            let mut detector = self.detector.lock();
            let effect = detector.record_heartbeat(self.now(), node, status);
            detector.set_extension(node, extension_ms);
            effect
        };
        if effect.newly_alive {
            tracing::debug!(node = node.0, "peer is alive");
            self.peers.mark_alive(node);
            self.newly_alive.lock().insert(node);
        }
        if effect.cluster_woke {
            self.tick_now();
        }
        for shard in &heartbeat.wake {
            if let Some(group) = self.groups.get(*shard) {
                self.wake_group(&group, "asked");
            }
        }
        for digest in &heartbeat.digests {
            if let Ok(group) = self.groups.find(digest.group, digest.to) {
                group.compare_digest(digest.index, &digest.digest);
            }
        }
        if !heartbeat.quiesce_responses.is_empty() {
            self.quiesce_responses.lock().extend(heartbeat.quiesce_responses);
        }
        if !heartbeat.quiesce_requests.is_empty() {
            let quiesce_responses = heartbeat
                .quiesce_requests
                .into_iter()
                .map(|request| self.handle_quiesce_request(node, request))
                .collect();
            self.send(
                node,
                pb::NodeHeartbeat {
                    quiesce_responses,
                    ..self.heartbeat()
                },
            );
        }
    }

    /// Handles a leader's request to quiesce a local replica.
    fn handle_quiesce_request(&self, from: NodeId, request: pb::QuiesceRequest) -> pb::QuiesceResponse {
        let quiesced = self.groups.find(request.group, request.to).is_ok_and(|group| {
            let seen = group.quiescence.activity_count();
            let is_caught_up = raft_proto::vote_from(request.vote).is_ok_and(|vote| {
                let last = request.last.map(raft_proto::log_id_from).transpose();
                last.is_ok_and(|last| replica_status::is_caught_up_with(&group, from, &vote, last))
            });
            is_caught_up
                && group.is_confirmed()
                && replica_status::digest_matches(&group, &request)
                && group.quiescence.try_quiesce(seen, self.wake_at(&group))
        });
        pb::QuiesceResponse {
            group: request.group,
            request_id: request.request_id,
            quiesced,
        }
    }

    /// The wall time at which a shard must wake for its next scheduled start.
    fn wake_at(&self, group: &Group) -> u64 {
        let state = group.replica.state.read();
        let next = state.shard.scheduled().next();
        next.map_or(u64::MAX, |(_, start, _)| start.saturating_sub(self.wake_ahead))
    }

    /// Whether the shard is idle: nothing queued or in flight, no pending timer, and no imminent start.
    fn is_idle(&self, local: &LocalReplica, wall: u64) -> bool {
        let state = local.group.replica.state.read();
        let next = state.shard.scheduled().next();
        let near = next.is_some_and(|(_, start, _)| start <= wall.saturating_add(2 * self.wake_ahead));
        !near && !state.shard.has_timers() && local.proposer.as_ref().is_none_or(ProposerHandle::is_idle)
    }

    /// Wakes a local replica whose leader is alive. If it is the leader, it sends a Raft heartbeat.
    fn wake_group(&self, group: &Arc<Group>, reason: &'static str) {
        if group.quiescence.wake_with_live_leader() {
            metrics::wakeup(reason);
        }
        if group.current_leadership().leading {
            group.quiescence.reject_votes_for(millis(group.lease()));
            let group = group.clone();
            // An error means that the group has stopped, which `group` reports to the host.
            erased::spawn(async move { drop(group.raft.trigger().heartbeat().await) });
        }
    }

    /// Called when a command is forwarded to a remote leader. A quiesced replica wakes and requests a heartbeat. It
    /// then detects a dead leader within one lease, instead of at the slow heartbeat rate of a quiesced node.
    pub(crate) fn probe_leader(&self, group: &Group) {
        // This runs for every forwarded command, so an active shard only checks one flag.
        if !group.quiescence.is_quiesced() {
            return;
        }
        let leader = group.current_leadership();
        let Some(node) = leader.leader.filter(|_| !leader.leading) else {
            return;
        };
        if group.quiescence.wake_with_live_leader() {
            metrics::wakeup("wanted");
            self.request_group_heartbeat(node, group);
        }
    }

    /// Leader stickiness for quiesced groups. Returns `true` if a vote request must be rejected because the leader is
    /// alive, and prompts that leader to send a heartbeat.
    pub(crate) fn rejects_vote(&self, group: &Arc<Group>) -> bool {
        let leader = group.current_leadership();
        let fresh = |node| {
            self.detector
                .lock()
                .is_fresh(self.now(), node, self.options.fresh_ack_ms)
        };
        let leader_is_alive =
            group.quiescence.is_quiesced() && leader.leader.is_some_and(|node| leader.leading || fresh(node));
        let was_quiesced = if leader_is_alive {
            group.quiescence.wake_with_live_leader()
        } else {
            group.quiescence.wake()
        };
        if !was_quiesced {
            return group.quiescence.rejects_votes();
        }
        metrics::wakeup("vote");
        if leader.leading {
            self.wake_group(group, "vote");
            return true;
        }
        if let Some(node) = leader.leader.filter(|_| leader_is_alive) {
            group.quiescence.reject_votes_for(millis(group.lease()));
            self.request_group_heartbeat(node, group);
        }
        leader_is_alive
    }
}
