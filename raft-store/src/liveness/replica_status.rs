//! Builds the inputs of `ElectionTimer` from openraft's metrics, the membership and the failure detector. Nothing here
//! awaits.

use super::{
    election_timer::{FollowerStatus, LeaderStatus},
    failure_detector::{FailureDetector, PeerLiveness},
};
use crate::{
    group::{Group, quiescence::LogComparison},
    types::{LogId, Vote, voter_ids},
};
use openraft::{Instant as _, ServerState, async_runtime::watch::WatchReceiver};
use placement::{ClusterMap, NodeId};
use proto::raft::v1 as pb;

/// A replica's role, as input for `ElectionTimer`.
pub(super) enum ReplicaRole {
    /// The leader.
    Leader(LeaderStatus),
    /// A voting follower or candidate, with its current vote.
    Follower(FollowerStatus, Vote),
    /// A learner, or an uninitialized, unconfirmed or stopped replica.
    None,
}

fn is_lost(detector: &FailureDetector, now: u64, node: NodeId) -> bool {
    matches!(detector.liveness(now, node), PeerLiveness::Lost { .. })
}

/// This node's status.
#[derive(Clone, Copy)]
pub(super) struct LocalNode {
    pub(super) node: NodeId,
    /// Healthy enough to lead.
    pub(super) healthy: bool,
    /// Shutting down.
    pub(super) leaving: bool,
}

pub(super) fn role(
    group: &Group,
    detector: &FailureDetector,
    me: LocalNode,
    now: u64,
    map: &ClusterMap,
) -> ReplicaRole {
    // Release the borrow at once: borrowing again while holding it would deadlock with a waiting writer.
    let state = group.raft.server_metrics().borrow_watched().state;
    match state {
        ServerState::Leader => leader(group, detector, now),
        ServerState::Follower | ServerState::Candidate if group.is_confirmed() => {
            follower(group, detector, me, now, map)
        }
        _ => ReplicaRole::None,
    }
}

fn follower(group: &Group, detector: &FailureDetector, me: LocalNode, now: u64, map: &ClusterMap) -> ReplicaRole {
    let server = group.raft.server_metrics();
    let server = server.borrow_watched();
    let members = &server.membership_config;
    if !voter_ids(members).any(|id| id == group.id) {
        return ReplicaRole::None;
    }
    let led_by = server.current_leader.filter(|id| *id != group.id);
    let leader = led_by.and_then(|id| members.get_node(&id)).map(|member| member.node());
    let node_of = |id| members.get_node(&id).map(|member| member.node());
    let order = map.replicas_of(group.shard);
    // Succession order: healthy nodes first, then the map's order, then nodes outside the map by id.
    let succession_key = |node: NodeId| {
        let at = order.iter().position(|(n, _)| *n == node);
        let unhealthy = if node == me.node {
            !me.healthy
        } else {
            detector.is_unhealthy(node)
        };
        (unhealthy, at.unwrap_or(usize::MAX), node)
    };
    let before = |node: &NodeId| Some(*node) != leader && succession_key(*node) < succession_key(me.node);
    let is_available = |node: &NodeId| !is_lost(detector, now, *node) && !detector.is_leaving(*node);
    let comparison = group.quiescence.log_comparison();
    let voters = voter_ids(members).filter_map(node_of);
    let rank = match comparison {
        LogComparison::Longer => 0,
        LogComparison::Unknown => voters.filter(before).filter(is_available).count(),
        // Campaign last.
        LogComparison::Shorter => voters.count(),
    };
    let follower = FollowerStatus {
        last_contact: group.quiescence.last_contact(),
        leader: leader.map(|node| detector.liveness(now, node)),
        rank: rank as u64,
        has_longer_log: comparison == LogComparison::Longer,
        is_stalled: group.is_stalled(),
        leaving: me.leaving,
        jitter: rand::random(),
    };
    ReplicaRole::Follower(follower, server.vote)
}

fn leader(group: &Group, detector: &FailureDetector, now: u64) -> ReplicaRole {
    let data = group.raft.data_metrics();
    let data = data.borrow_watched();
    let server = group.raft.server_metrics();
    let server = server.borrow_watched();
    let members = &server.membership_config;
    let (mut acked, mut matched) = (Some(u64::MAX), data.last_applied == data.last_log);
    for (id, member) in members.nodes() {
        if *id == group.id || is_lost(detector, now, member.node()) {
            continue;
        }
        let seen = data.heartbeat.as_ref().and_then(|acked| *acked.get(id)?);
        acked = acked
            .zip(seen)
            .map(|(least, at)| least.min(group.quiescence.ago(at.elapsed())));
        matched &= data.replication.as_ref().and_then(|m| m.get(id).copied()?) == data.last_log;
    }
    // A group does not quiesce during a membership change.
    matched &= members.log_id() == server.committed_membership_config.log_id();
    matched &= members.membership().get_joint_config().len() == 1;
    ReplicaRole::Leader(LeaderStatus {
        last_index: data.last_log.map_or(0, |id| id.index),
        acked: acked.map(|at| at.min(now)),
        matched,
    })
}

/// The vote, last log id and live recipients of a quiesce request. `None` if the log has grown past `applied`.
pub(super) fn quiesce_request_for(
    group: &Group,
    detector: &FailureDetector,
    me: NodeId,
    now: u64,
    applied: u64,
) -> Option<(Vote, Option<LogId>, Vec<(u64, NodeId)>)> {
    let server = group.raft.server_metrics();
    let server = server.borrow_watched();
    let followers = server
        .membership_config
        .nodes()
        .map(|(id, member)| (*id, member.node()));
    let alive = followers.filter(|(_, node)| *node != me && !is_lost(detector, now, *node));
    let alive = alive.collect();
    let last = group.raft.data_metrics().borrow_watched().last_log;
    (last.map_or(0, |last| last.index) == applied).then_some((server.vote, last, alive))
}

/// Whether a replica may quiesce: it follows the leader of `vote` on node `from`, its log and applied state end at
/// `last`, and it has no pending timer.
pub(super) fn is_caught_up_with(group: &Group, from: NodeId, vote: &Vote, last: Option<LogId>) -> bool {
    let server = group.raft.server_metrics();
    let data = group.raft.data_metrics();
    let follows = {
        let server = server.borrow_watched();
        matches!(server.state, ServerState::Follower | ServerState::Learner) && server.vote == *vote && vote.committed
    };
    let at = {
        let data = data.borrow_watched();
        data.last_log == last && data.last_applied == last
    };
    follows && at && group.current_leadership().leader == Some(from) && !group.replica.state.read().shard.has_timers()
}

/// Whether a caught-up replica's state digest equals the leader's. A mismatch stops the replica.
pub(super) fn digest_matches(group: &Group, request: &pb::QuiesceRequest) -> bool {
    let index = request.last.as_ref().map_or(0, |last| last.index);
    let own = {
        let state = group.replica.state.read();
        (state.applied == index).then(|| state.digest())
    };
    let Some(own) = own else { return false };
    // Record the local digest first, so that the leader's can be compared with it.
    let marked = group.replica.consistency.lock().record_own(index, own);
    marked.is_ok() && group.compare_digest(index, &request.digest)
}

/// Queues the leader's state digest for each follower.
pub(super) fn queue_digests(group: &Group, index: u64, digest: &[u8], out: &mut super::Outbox) {
    let server = group.raft.server_metrics();
    let server = server.borrow_watched();
    for (id, member) in server.membership_config.nodes().filter(|(id, _)| **id != group.id) {
        let mark = pb::StateDigest {
            group: group.shard.0,
            to: *id,
            index,
            digest: digest.to_vec().into(),
        };
        out.entry(member.node()).or_default().1.push(mark);
    }
}

/// Shard time until the next timer is due, or 0 if there is none.
pub(super) fn until_timer(group: &Group) -> u64 {
    let state = group.replica.state.read();
    let due = state.shard.next_deadline();
    due.map_or(0, |due| due.since(state.shard.time()))
}

/// Whether a group has a replica on a node.
pub(super) fn has_replica_on(group: &Group, node: NodeId) -> bool {
    let server = group.raft.server_metrics();
    let server = server.borrow_watched();
    server
        .membership_config
        .nodes()
        .any(|(_, member)| member.node() == node)
}

/// Whether a quiesced replica has lost its leader, because the leader's node is down or has restarted since its last
/// message.
pub(super) fn has_lost_leader(group: &Group, detector: &FailureDetector, me: NodeId, now: u64) -> bool {
    match group.current_leadership().leader {
        Some(node) if node == me => false,
        Some(node) => match detector.liveness(now, node) {
            PeerLiveness::Alive { since } => since > group.quiescence.last_contact(),
            PeerLiveness::Unknown | PeerLiveness::Lost { .. } => true,
        },
        None => true,
    }
}
