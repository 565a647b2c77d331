//! The ticker: one task that drives the timers of all local replicas and sends the node's heartbeats.
//!
//! ```text
//!   tick: expire leases --> take quiesce responses --> send Raft heartbeats to returning nodes
//!         --> each replica: election timer --> heartbeat, quiesce, campaign or rebalance
//!   a peer's process exits: tick at once
//!   every second tick (every tick on a quiesced node): a heartbeat to each peer, with its quiesce requests
//! ```
//!
//! A quiesced replica costs one flag check per tick. It gets a full check when a peer's state changes, and once a
//! second for scheduled starts. While *all* replicas are quiesced the node counts as quiesced: it skips the replicas
//! and sends heartbeats at half rate. After three of those, and while all peers are quiesced too, it drops to a tenth
//! of the rate. A replica that wakes ends this and triggers an immediate heartbeat, so the peers speed up too.
//!
//! `NodeLiveness` handles incoming heartbeats. The decisions are made in `failure_detector`, `election_timer` and
//! `leader_balancer`.

use super::{
    NodeLiveness, Outbox, delay,
    election_timer::{ElectionTimer, TimerAction, TimerOptions},
    failure_detector::PeerLiveness,
    leader_balancer::{LeaderBalancer, MisplacedLeader},
    replica_status::{self, ReplicaRole},
};
use crate::{
    codec::raft_proto,
    config::QUIESCED_MULTIPLIER,
    group::{Group, LocalReplica},
    metrics,
    proposer::ProposerHandle,
    types::Vote,
};
use openraft::{async_runtime::watch::WatchReceiver, raft::TransferLeaderRequest};
use placement::{ClusterMap, NodeId, NodeState, RegionPolicy, ShardId};
use proto::raft::v1 as pb;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

/// Interval in milliseconds between full checks of quiesced groups while no peer changes state.
const FULL_SCAN_MS: u64 = 1_000;
/// Heartbeat interval multiplier of a node that just quiesced, while it announces the slower rate.
const ANNOUNCING_MULTIPLIER: u32 = 2;
/// Number of heartbeats that make that announcement.
const ANNOUNCING_TICKS: u32 = 3;
/// Milliseconds between attempts to transfer a shard whose clock stalls too often. Long, as the next leader's may too.
const STALL_TRANSFER_BACKOFF_MS: u64 = 60_000;

/// The ticker's state for one replica.
struct TrackedReplica {
    local: Arc<LocalReplica>,
    timer: ElectionTimer,
    /// The time of the outstanding quiesce request, and the replica's activity count then.
    quiesce_requested: Option<(u64, u64)>,
    /// Index of the latest state digest sent to the followers.
    digest_index: u64,
    /// When this node last tried to transfer the shard because of clock stalls.
    last_stall_transfer: Option<u64>,
    /// Likewise, because it could not reach a quorum.
    last_split_transfer: Option<u64>,
    /// The replica's vote when it was last seen as a follower.
    follower_vote: Option<Vote>,
}

/// The ticker's state.
struct Ticker {
    liveness: Arc<NodeLiveness>,
    replicas: BTreeMap<ShardId, TrackedReplica>,
    /// Time of the last full check, in milliseconds. `last_heartbeat` is that of the last heartbeat.
    last_full_scan: u64,
    last_heartbeat: u64,
    /// Whether this tick also checks quiesced groups.
    full_scan: bool,
    /// All replicas are quiesced, and no Raft heartbeat is queued.
    quiesced: bool,
    /// Ticks since the node quiesced.
    quiesced_ticks: u32,
    /// The failure detector's change count at the last full check.
    seen_changes: u64,
    /// Shards led here that must send a heartbeat, because a follower's node returned.
    heartbeat_queue: VecDeque<ShardId>,
    out: Outbox,
    balancer: LeaderBalancer,
    /// Node states in the cluster map at the last full check.
    node_states: BTreeMap<NodeId, NodeState>,
    /// The map's region policy at the last full check.
    region_policy: Option<RegionPolicy>,
}

/// The host's state, as read on each tick.
pub(crate) struct HostView {
    /// Incremented whenever a replica opens or closes.
    pub(crate) version: u64,
    /// All local replicas, if `version` differs from the one that the ticker passed.
    pub(crate) replicas: Option<Vec<Arc<LocalReplica>>>,
    pub(crate) map: Arc<ClusterMap>,
}

/// Runs the ticker until it is aborted or `host` returns `None`. `host` takes the last version that the ticker saw.
pub(crate) async fn run(liveness: Arc<NodeLiveness>, host: impl Fn(u64) -> Option<HostView> + Send) {
    let mut ticker = Ticker {
        liveness: liveness.clone(),
        replicas: BTreeMap::new(),
        last_full_scan: 0,
        last_heartbeat: 0,
        full_scan: true,
        quiesced: false,
        quiesced_ticks: 0,
        seen_changes: u64::MAX,
        heartbeat_queue: VecDeque::new(),
        out: BTreeMap::new(),
        balancer: LeaderBalancer::default(),
        node_states: BTreeMap::new(),
        region_policy: None,
    };
    let mut version = 0;
    let mut wakeups = liveness.wakeups.subscribe();
    let mut seen_wakeups = *wakeups.borrow();
    let heartbeat = liveness.raft.heartbeat;
    loop {
        let slow =
            ticker.quiesced && ticker.quiesced_ticks >= ANNOUNCING_TICKS && liveness.detector.lock().all_quiesced();
        let interval = match (slow, ticker.quiesced) {
            (true, _) => liveness.raft.quiesced_heartbeat_interval(),
            (false, true) => heartbeat * ANNOUNCING_MULTIPLIER,
            (false, false) => heartbeat / 2,
        };
        let due = tokio::time::Instant::now() + interval;
        tokio::select! {
            () = tokio::time::sleep_until(due) => {
                liveness.delay.lock().record(interval, due.elapsed(), liveness.wal.stall_duration());
            }
            () = liveness.peers.ticker_wakeup().notified() => {}
            _ = wakeups.changed(), if ticker.quiesced => {}
        }
        for node in liveness.peers.take_refused() {
            liveness.connection_refused(node);
        }
        let Some(view) = host(version) else { return };
        if let Some(locals) = view.replicas {
            ticker.sync_replicas(locals);
            version = view.version;
        }
        // Read before the tick, so that a concurrent wake-up triggers another.
        let wakeup_count = *liveness.wakeups.borrow();
        ticker.quiesced &= wakeup_count == seen_wakeups;
        seen_wakeups = wakeup_count;
        let paused = if slow { ticker.quiesced_interval_ms() } else { 0 };
        ticker.tick(&view.map, paused).await;
        ticker.send_node_heartbeats();
    }
}

impl Ticker {
    fn sync_replicas(&mut self, locals: Vec<Arc<LocalReplica>>) {
        let open: BTreeSet<ShardId> = locals.iter().map(|local| local.group.shard).collect();
        self.replicas.retain(|shard, _| open.contains(shard));
        self.quiesced = false;
        for local in locals {
            let now = self.liveness.now();
            let known = self.replicas.get(&local.group.shard);
            if known.is_none_or(|tracked| !Arc::ptr_eq(&tracked.local, &local)) {
                let tracked = TrackedReplica {
                    local: local.clone(),
                    timer: ElectionTimer::new(now),
                    quiesce_requested: None,
                    digest_index: 0,
                    last_stall_transfer: None,
                    last_split_transfer: None,
                    follower_vote: None,
                };
                self.replicas.insert(local.group.shard, tracked);
            }
        }
    }

    /// `quiesced_heartbeat_interval` in milliseconds.
    fn quiesced_interval_ms(&self) -> u64 {
        self.liveness.options.heartbeat_ms * u64::from(QUIESCED_MULTIPLIER)
    }

    /// Runs the failure detector and returns its change count.
    fn detect_failures(&self, now: u64, paused: u64) -> u64 {
        let liveness = &self.liveness;
        let mut detector = liveness.detector.lock();
        for node in detector.tick(now, paused, !self.quiesced) {
            tracing::info!(node = node.0, "peer heartbeats timed out");
        }
        // This includes peers that never sent a heartbeat.
        let gone = |node: &NodeId| matches!(detector.liveness(now, *node), PeerLiveness::Lost { .. });
        let others = liveness.peers.nodes().into_iter().filter(|node| *node != liveness.me);
        liveness.peers.set_lost(others.filter(gone).collect());
        metrics::peers_alive(detector.alive_count());
        detector.changes()
    }

    async fn tick(&mut self, map: &ClusterMap, paused: u64) {
        let liveness = self.liveness.clone();
        let now = liveness.now();
        let changes = self.detect_failures(now, paused);
        self.take_quiesce_responses();
        self.queue_heartbeats_for_new_peers();
        self.send_queued_heartbeats();
        // Check quiesced groups only when a peer's state changed, and periodically for scheduled starts.
        self.full_scan = changes != self.seen_changes || now >= self.last_full_scan + FULL_SCAN_MS;
        self.seen_changes = changes;
        if self.full_scan {
            self.last_full_scan = now;
            self.follow_operator_changes(map);
            liveness.peers.keep_distant_links_open();
        } else if self.quiesced {
            return;
        }
        liveness.cluster_time.update(now);
        let wall = liveness.cluster_time.wall().ms;
        if self.full_scan {
            self.transfer_stalling_shards(now);
            self.transfer_split_shards(now);
        }
        let (mut quiesced_count, mut campaigns, mut quiesced) = (0_u64, 0, true);
        let shards: Vec<ShardId> = self.replicas.keys().copied().collect();
        for shard in shards {
            let Some(tracked) = self.replicas.get_mut(&shard) else {
                continue;
            };
            let group = tracked.local.group.clone();
            if group.quiescence.is_quiesced() {
                if self.full_scan && self.may_stay_quiesced(&group, now, wall) {
                    quiesced_count += 1;
                    self.return_to_preferred_leader(shard, true, now, wall, map);
                }
                continue;
            }
            quiesced = false;
            if group.transfer_timed_out() {
                self.retry_transfer(shard);
            }
            match self.step(&group, shard, now, wall, map) {
                Some(action @ (TimerAction::Campaign | TimerAction::ForceCampaign))
                    if campaigns < max_elections(&liveness) =>
                {
                    campaigns += 1;
                    #[cfg(feature = "sim")]
                    crate::testing::record_campaign(liveness.me.0, shard.0);
                    self.start_campaign(group, shard, action).await;
                }
                Some(TimerAction::Heartbeat) => {
                    metrics::heartbeat();
                    // An error means that the group has stopped, which `group` reports to the host.
                    let _ = group.raft.trigger().heartbeat().await;
                }
                _ => {}
            }
        }
        if self.full_scan {
            metrics::quiesced_groups(quiesced_count);
        }
        self.quiesced = quiesced && self.heartbeat_queue.is_empty();
    }

    async fn start_campaign(&self, group: Arc<Group>, shard: ShardId, action: TimerAction) {
        let Some(vote) = self.replicas.get(&shard).and_then(|tracked| tracked.follower_vote) else {
            return;
        };
        if action == TimerAction::Campaign {
            campaign(&group, vote, self.liveness.raft.pre_vote).await;
        } else {
            // This can wait a lease for the log, and must not block the node's heartbeats.
            erased::spawn(async move { force_campaign(&group, vote).await });
        }
    }

    /// Lets leaderships move at once if an operator has changed which nodes should lead.
    fn follow_operator_changes(&mut self, map: &ClusterMap) {
        if self.node_states != map.rebalance.node_states || self.region_policy != map.region_policy {
            self.node_states.clone_from(&map.rebalance.node_states);
            self.region_policy.clone_from(&map.region_policy);
            self.balancer.clear_cooldowns();
        }
    }

    /// Sends a heartbeat to every peer if one is due, or if there is something to deliver.
    fn send_node_heartbeats(&mut self) {
        let (now, interval) = (self.liveness.now(), self.liveness.options.heartbeat_ms);
        let out = std::mem::take(&mut self.out);
        self.quiesced_ticks = if self.quiesced {
            self.quiesced_ticks.saturating_add(1)
        } else {
            0
        };
        self.liveness
            .set_announced_interval(self.quiesced.then_some(self.quiesced_interval_ms()));
        // Allow for a tick that fires slightly early.
        if self.quiesced || !out.is_empty() || now + interval / 4 >= self.last_heartbeat + interval {
            self.last_heartbeat = now;
            self.liveness.broadcast(out);
        }
    }

    /// Returns an active replica's next action. Quiescence actions are performed here.
    fn step(
        &mut self,
        group: &Arc<Group>,
        shard: ShardId,
        now: u64,
        wall: u64,
        map: &ClusterMap,
    ) -> Option<TimerAction> {
        let liveness = self.liveness.clone();
        let tracked = self.replicas.get_mut(&shard)?;
        let me = replica_status::LocalNode {
            node: liveness.me,
            healthy: liveness.is_healthy(),
            leaving: liveness.is_leaving(),
        };
        let role = replica_status::role(group, &liveness.detector.lock(), me, now, map);
        let o = &TimerOptions::new(&liveness.raft, group.member_allowance_ms());
        match role {
            ReplicaRole::None => None,
            ReplicaRole::Follower(follower, vote) => {
                tracked.follower_vote = Some(vote);
                tracked.timer.tick_follower(now, o, follower)
            }
            ReplicaRole::Leader(leader) => {
                let newest = group
                    .replica
                    .consistency
                    .lock()
                    .newest()
                    .filter(|(index, _)| *index > tracked.digest_index);
                if let Some((index, digest)) = newest {
                    tracked.digest_index = index;
                    replica_status::queue_digests(group, index, &digest, &mut self.out);
                }
                if let Some((_, seen)) = tracked.quiesce_requested
                    && group.quiescence.activity_count() != seen
                {
                    tracked.quiesce_requested = None;
                    tracked.timer.record_activity(now);
                }
                let local = tracked.local.clone();
                match tracked
                    .timer
                    .tick_leader(now, o, leader, || liveness.is_idle(&local, wall))
                {
                    Some(TimerAction::RequestQuiesce) => {
                        self.request_quiescence(group, shard, now);
                        None
                    }
                    None if self.full_scan => {
                        self.return_to_preferred_leader(shard, leader.matched, now, wall, map);
                        None
                    }
                    Some(TimerAction::Quiesce) => {
                        let (_, seen) = tracked.quiesce_requested.take()?;
                        if group.quiescence.try_quiesce(seen, liveness.wake_at(group)) {
                            tracing::debug!(shard = shard.0, "shard quiesced");
                        }
                        None
                    }
                    other => other,
                }
            }
        }
    }

    fn request_quiescence(&mut self, group: &Arc<Group>, shard: ShardId, now: u64) {
        let liveness = self.liveness.clone();
        let Some(tracked) = self.replicas.get_mut(&shard) else {
            return;
        };
        let seen = group.quiescence.activity_count();
        let (applied, digest) = {
            let state = group.replica.state.read();
            (state.applied, state.digest())
        };
        let prepared = replica_status::quiesce_request_for(group, &liveness.detector.lock(), liveness.me, now, applied);
        let Some((vote, last, followers)) = prepared else {
            return;
        };
        tracked.quiesce_requested = Some((now, seen));
        tracked
            .timer
            .quiesce_requested(now, u32::try_from(followers.len()).unwrap_or(u32::MAX));
        for (replica, node) in followers {
            let quiesce_request = pb::QuiesceRequest {
                group: shard.0,
                to: replica,
                vote: Some(raft_proto::vote_to(&vote)),
                last: last.as_ref().map(raft_proto::log_id_to),
                request_id: now,
                digest: digest.to_vec().into(),
            };
            self.out.entry(node).or_default().0.push(quiesce_request);
        }
    }

    /// Transfers the leadership of shards whose clock stalls too often (see `clock::ClockOptions`), if a better node
    /// exists. `host::health_monitor` handles problems of the whole node.
    fn transfer_stalling_shards(&mut self, now: u64) {
        for tracked in self.replicas.values_mut() {
            let stalling = tracked
                .local
                .proposer
                .as_ref()
                .is_some_and(ProposerHandle::stalls_too_often);
            let in_backoff = tracked
                .last_stall_transfer
                .is_some_and(|at| now < at + STALL_TRANSFER_BACKOFF_MS);
            if !stalling || in_backoff || !tracked.local.group.current_leadership().leading {
                continue;
            }
            if !tracked
                .local
                .group
                .has_eligible_voter(|node| self.liveness.is_better_leader(node))
            {
                continue;
            }
            tracked.last_stall_transfer = Some(now);
            tracing::info!(
                shard = tracked.local.group.shard.0,
                "transferring leadership: the shard clock stalls too often on this node"
            );
            let (local, liveness) = (tracked.local.clone(), self.liveness.clone());
            erased::spawn(async move {
                if local
                    .transfer_leadership(None, |node| liveness.is_better_leader(node))
                    .await
                    .is_ok()
                {
                    metrics::stall_transfer();
                }
            });
        }
    }

    /// Transfers the leadership of shards that can commit on neither side of a broken link. A follower that reaches both
    /// sides could, but it grants no vote and does not campaign while it hears this leader.
    fn transfer_split_shards(&mut self, now: u64) {
        for tracked in self.replicas.values_mut() {
            let group = &tracked.local.group;
            let in_backoff = tracked.last_split_transfer.is_some_and(|at| now < at + FULL_SCAN_MS);
            let is_stuck = group.current_leadership().leading && group.is_split_evenly();
            if in_backoff || !is_stuck || !group.has_eligible_voter(|node| self.liveness.is_alive(node)) {
                continue;
            }
            tracked.last_split_transfer = Some(now);
            tracing::info!(
                shard = group.shard.0,
                "transferring leadership: this node cannot reach a quorum, but another voter may"
            );
            let (local, liveness) = (tracked.local.clone(), self.liveness.clone());
            erased::spawn(async move { local.transfer_leadership(None, |node| liveness.is_alive(node)).await });
        }
    }

    /// Retries a leadership transfer whose target never took over. Prefers a healthy node, then any live one.
    fn retry_transfer(&self, shard: ShardId) {
        let Some(tracked) = self.replicas.get(&shard) else {
            return;
        };
        tracing::info!(
            shard = shard.0,
            "leadership transfer timed out; choosing another target"
        );
        let (local, liveness) = (tracked.local.clone(), self.liveness.clone());
        erased::spawn(async move {
            let any_healthy = local.group.has_eligible_voter(|node| liveness.can_lead(node));
            let is_eligible = |node| {
                if any_healthy {
                    liveness.can_lead(node)
                } else {
                    liveness.is_alive(node)
                }
            };
            local.transfer_leadership(None, is_eligible).await
        });
    }

    /// Transfers a shard that this node leads to its preferred leader, if `LeaderBalancer` allows it now.
    fn return_to_preferred_leader(&mut self, shard: ShardId, matched: bool, now: u64, wall: u64, map: &ClusterMap) {
        let liveness = &self.liveness;
        let Some(tracked) = self.replicas.get(&shard) else {
            return;
        };
        let Some(preferred) = map.preferred_leader(shard).filter(|node| *node != liveness.me) else {
            return;
        };
        let PeerLiveness::Alive { since } = liveness.detector.lock().liveness(now, preferred) else {
            return;
        };
        if !tracked.local.group.current_leadership().leading || !liveness.can_lead(preferred) {
            return;
        }
        // The reconciler takes the leadership from a replica that is moving away.
        let leaving = map.rebalance.moves.get(&shard).and_then(|current| current.from);
        if leaving.is_some_and(|(node, _)| node == preferred) {
            return;
        }
        // An operator's drain does not wait for the preferred node to recover.
        if map.node_state(liveness.me) == NodeState::Active && liveness.compare_delays(preferred, delay::is_worse) {
            return;
        }
        let idle = liveness.is_idle(&tracked.local, wall);
        // A busy shard always has an entry in flight, so waiting for an exact match could take hours.
        let misplaced = MisplacedLeader {
            preferred_up_since: since,
            matched: matched || tracked.local.group.is_nearly_caught_up(preferred),
            term: tracked.local.group.current_leadership().term,
            next_timer_in: (!idle).then(|| replica_status::until_timer(&tracked.local.group)),
        };
        if self
            .balancer
            .should_transfer(now, &liveness.balancer_options, shard, misplaced)
        {
            metrics::preferred_leader_transfer();
            let local = tracked.local.clone();
            erased::spawn(async move { local.transfer_leadership(None, |node| node == preferred).await });
        }
    }

    fn take_quiesce_responses(&mut self) {
        let responses = std::mem::take(&mut *self.liveness.quiesce_responses.lock());
        for response in responses {
            if let Some(tracked) = self.replicas.get_mut(&ShardId(response.group)) {
                tracked
                    .timer
                    .record_quiesce_response(response.request_id, response.quiesced);
            }
        }
    }

    /// Queues a Raft heartbeat for each group led here that has a replica on a node that just came up.
    fn queue_heartbeats_for_new_peers(&mut self) {
        let newly_alive = std::mem::take(&mut *self.liveness.newly_alive.lock());
        if newly_alive.is_empty() {
            return;
        }
        for (shard, tracked) in &self.replicas {
            let group = &tracked.local.group;
            if group.current_leadership().leading
                && newly_alive
                    .iter()
                    .any(|node| replica_status::has_replica_on(group, *node))
            {
                self.heartbeat_queue.push_back(*shard);
            }
        }
    }

    fn send_queued_heartbeats(&mut self) {
        let some = self
            .heartbeat_queue
            .len()
            .min(self.liveness.raft.max_elections_per_tick);
        for shard in self.heartbeat_queue.drain(..some) {
            if let Some(tracked) = self.replicas.get(&shard) {
                self.liveness.wake_group(&tracked.local.group, "came");
            }
        }
    }

    /// Returns whether a group may stay quiesced, and otherwise wakes it.
    fn may_stay_quiesced(&self, group: &Arc<Group>, now: u64, wall: u64) -> bool {
        let liveness = &self.liveness;
        if group.quiescence.is_wake_due(wall) {
            let leader = group.current_leadership();
            liveness.wake_group(group, "start");
            if let Some(node) = leader.leader.filter(|_| !leader.leading) {
                liveness.request_group_heartbeat(node, group);
            }
            return false;
        }
        if replica_status::has_lost_leader(group, &liveness.detector.lock(), liveness.me, now) {
            group.quiescence.wake();
            group.quiescence.allow_votes();
            metrics::wakeup("orphan");
            return false;
        }
        true
    }
}

/// Maximum elections per tick.
fn max_elections(liveness: &NodeLiveness) -> usize {
    #[cfg(feature = "sim")]
    if crate::testing::is_enabled(crate::testing::Mutant::CampaignsUnstaggered) {
        return usize::MAX;
    }
    liveness.raft.max_elections_per_tick
}

/// Campaigns against the leader of `vote`, whose lease has expired.
async fn campaign(group: &Group, vote: Vote, pre_vote: bool) {
    metrics::campaign();
    // An append with entries resets the timer only after its fsync, so the timer can expire while such appends arrive.
    if pre_vote && group.has_leader_contact(vote) {
        return;
    }
    tracing::info!(shard = group.shard.0, "starting an election");
    group.end_openraft_lease(vote).await;
    // An error means that the group has stopped, which `group` reports to the host.
    let _ = group.raft.trigger().elect(pre_vote).await;
}

/// Campaigns as if the leader had transferred leadership: its process has exited, so voters need not wait out its
/// lease. `vote` must come from the tick that detected the exit. A vote read now could be a newer leader's, and depose
/// it.
async fn force_campaign(group: &Group, vote: Vote) {
    metrics::campaign();
    let last = group.raft.data_metrics().borrow_watched().last_log;
    tracing::info!(
        shard = group.shard.0,
        "starting an election at once: the leader's process exited"
    );
    let transfer = TransferLeaderRequest::new(vote, group.id, last);
    // An error means that the group has stopped, that there is a newer leader, or that the log never matched.
    let _ = tokio::time::timeout(group.lease(), group.raft.handle_transfer_leader(transfer)).await;
}

#[cfg(test)]
mod tests;
