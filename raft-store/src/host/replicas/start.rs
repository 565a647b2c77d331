//! Starts one replica, at startup or for a new cluster map, and initializes its group if that is new.

use crate::{
    config::loss_allowance,
    group::{Group, GroupOpenError, LocalReplica},
    host::{HostInner, repair},
    proposer::{Proposer, WallClock, leader_state},
    state::replicated_log::ReplicatedLog,
    types::ReplicaNode,
};
use erased::JoinSetExt as _;
use placement::ShardId;
use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

/// Delay per rank before a replica other than the preferred leader initializes a new group itself.
const INITIALIZE_AFTER: Duration = Duration::from_secs(2);
/// How often a replica that waits to initialize its group reads the round trips again.
const INITIALIZE_POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Opens a group, starts its proposer, and registers it with the host and the Raft service.
pub(in crate::host) async fn open_replica(
    inner: &Arc<HostInner>,
    shard: ShardId,
    id: u64,
    members: BTreeMap<u64, ReplicaNode>,
    has_peers: bool,
) -> Result<Arc<Group>, GroupOpenError> {
    let opening = &inner.confirmations.opening;
    opening.lock().insert(shard, id);
    let recovered = inner.closed_logs.lock().remove(&shard.0);
    let opened = Group::open(&inner.context, shard, id, recovered, has_peers).await;
    if matches!(opened, Err(GroupOpenError::Corrupt(..))) {
        opening.lock().remove(&shard);
    }
    let group = opened?;
    inner.begin_confirmation(&group, &members);
    let options = leader_state::LeaderOptions {
        clock: inner.options.clock,
        queue: inner.options.queue,
    };
    let log: Arc<dyn ReplicatedLog> = group.clone();
    let liveness = inner.liveness.clone();
    let wall: WallClock = Arc::new(move || liveness.cluster_time().wall());
    let (time, rounds) = (inner.options.time.clone(), inner.rounds.clone());
    let proposer = (shard != ShardId::META).then(|| Proposer::spawn(shard, log, options, time, wall, rounds));
    inner.replicas.write().insert(
        shard,
        Arc::new(LocalReplica {
            group: group.clone(),
            proposer,
        }),
    );
    inner.replicas_version.fetch_add(1, Ordering::Release);
    inner.registry.insert(group.clone());
    opening.lock().remove(&shard);
    // Rendezvous order for an auction shard, node order for shard 0.
    let order: Vec<u64> = match inner.options.node {
        _ if shard == ShardId::META => members.keys().copied().collect(),
        _ => initialization_order(inner, shard, &members),
    };
    let rank = order.iter().position(|member| *member == id).unwrap_or(order.len());
    let mut tasks = inner.tasks.lock();
    tasks.spawn_boxed(initialize_group(group.clone(), members, rank));
    tasks.spawn_boxed(repair::task::run(Arc::downgrade(inner), group.clone()));
    Ok(group)
}

fn initialization_order(inner: &HostInner, shard: ShardId, members: &BTreeMap<u64, ReplicaNode>) -> Vec<u64> {
    let meta = inner.replica(ShardId::META);
    let map = meta.and_then(|local| local.group.replica.map.borrow().clone());
    map.map_or_else(
        || members.keys().copied().collect(),
        |map| map.replicas_of(shard).iter().map(|(_, replica)| replica.0).collect(),
    )
}

/// Initializes a new group's membership. The preferred replica does so at once and becomes leader; the others are a
/// fallback. A replica that joins an existing group has empty `members`, and is added by the leader.
async fn initialize_group(group: Arc<Group>, members: BTreeMap<u64, ReplicaNode>, rank: usize) {
    if members.is_empty() || !group.confirmed().await {
        return;
    }
    let (opened_at, rank) = (tokio::time::Instant::now(), u32::try_from(rank).unwrap_or(u32::MAX));
    tokio::time::sleep(INITIALIZE_AFTER * rank).await;
    // Distant members open their replicas later, and would refuse the vote. The first round trips can be overestimates.
    let is_member = |node| members.values().any(|member| member.node() == node);
    let delay = || loss_allowance(group.peers.round_trips.farthest_ms(is_member));
    while opened_at.elapsed() < INITIALIZE_AFTER * rank + delay() * rank.saturating_add(1) {
        tokio::time::sleep(INITIALIZE_POLL_INTERVAL).await;
    }
    if group.leadership().borrow().leader.is_some() {
        return;
    }
    if let Err(error) = group.initialize(members).await {
        tracing::debug!(shard = group.shard.0, %error, "the group is already initialized");
    }
}
