//! Builds the inputs of `watch` from openraft's metrics, the membership and the failure detector. Nothing here awaits.

use super::{
    lives::{Known, Lives},
    watch::{Follower, Leader},
};
use crate::{
    group::Group,
    rest::Log,
    types::{LogId, Vote},
};
use openraft::{Instant as _, ServerState, async_runtime::watch::WatchReceiver};
use placement::{ClusterMap, NodeId};
use proto::raft::v1 as pb;

/// A replica's role, as input for `Watch`.
pub(super) enum Part {
    /// The leader.
    Leads(Leader),
    /// A voting follower or candidate, with its current vote.
    Follows(Follower, Vote),
    /// A learner, or an uninitialized or stopped replica.
    None,
}

fn is_lost(lives: &Lives, now: u64, node: NodeId) -> bool {
    matches!(lives.known(now, node), Known::Lost { .. })
}

/// This node's status.
#[derive(Clone, Copy)]
pub(super) struct Me {
    pub(super) node: NodeId,
    /// Healthy enough to lead.
    pub(super) fit: bool,
    /// Shutting down.
    pub(super) leaves: bool,
}

pub(super) fn part(group: &Group, lives: &Lives, me: Me, now: u64, map: &ClusterMap) -> Part {
    // Release the borrow at once: borrowing again while holding it would deadlock with a waiting writer.
    let state = group.raft.server_metrics().borrow_watched().state;
    match state {
        ServerState::Leader => leader(group, lives, now),
        ServerState::Follower | ServerState::Candidate => follower(group, lives, me, now, map),
        _ => Part::None,
    }
}

fn follower(group: &Group, lives: &Lives, me: Me, now: u64, map: &ClusterMap) -> Part {
    let server = group.raft.server_metrics();
    let server = server.borrow_watched();
    let members = &server.membership_config;
    if !members.voter_ids().any(|id| id == group.id) {
        return Part::None;
    }
    let led_by = server.current_leader.filter(|id| *id != group.id);
    let leader = led_by.and_then(|id| members.get_node(&id)).map(|home| home.node());
    let node_of = |id| members.get_node(&id).map(|home| home.node());
    let order = map.replicas_of(group.shard);
    // Succession order: healthy nodes first, then the map's order, then nodes outside the map by id.
    let place = |node: NodeId| {
        let at = order.iter().position(|(n, _)| *n == node);
        let unfit = if node == me.node { !me.fit } else { lives.is_unfit(node) };
        (unfit, at.unwrap_or(usize::MAX), node)
    };
    let before = |node: &NodeId| Some(*node) != leader && place(*node) < place(me.node);
    let able = |node: &NodeId| !is_lost(lives, now, *node) && !lives.leaves(*node);
    let log = group.rest.log();
    let voters = members.voter_ids().filter_map(node_of);
    let rank = match log {
        Log::Longer => 0,
        Log::Unknown => voters.filter(before).filter(able).count(),
        // Campaign last.
        Log::Shorter => voters.count(),
    };
    let follower = Follower {
        heard: group.rest.heard(),
        leader: leader.map(|node| lives.known(now, node)),
        rank: rank as u64,
        longer: log == Log::Longer,
        leaves: me.leaves,
        dice: rand::random(),
    };
    Part::Follows(follower, server.vote)
}

fn leader(group: &Group, lives: &Lives, now: u64) -> Part {
    let data = group.raft.data_metrics();
    let data = data.borrow_watched();
    let server = group.raft.server_metrics();
    let server = server.borrow_watched();
    let members = &server.membership_config;
    let (mut acked, mut matched) = (Some(u64::MAX), data.last_applied == data.last_log);
    for (id, home) in members.nodes() {
        if *id == group.id || is_lost(lives, now, home.node()) {
            continue;
        }
        let seen = data.heartbeat.as_ref().and_then(|acked| *acked.get(id)?);
        acked = acked
            .zip(seen)
            .map(|(least, at)| least.min(group.rest.ago(at.elapsed())));
        matched &= data.replication.as_ref().and_then(|m| m.get(id).copied()?) == data.last_log;
    }
    // A group does not quiesce during a membership change.
    matched &= members.log_id() == server.committed_membership_config.log_id();
    matched &= members.membership().get_joint_config().len() == 1;
    Part::Leads(Leader {
        last: data.last_log.map_or(0, |id| id.index),
        acked: acked.map(|at| at.min(now)),
        matched,
    })
}

/// The vote, last log id and live recipients of a quiesce request. `None` if the log has grown past `applied`.
pub(super) fn question(
    group: &Group,
    lives: &Lives,
    me: NodeId,
    now: u64,
    applied: u64,
) -> Option<(Vote, Option<LogId>, Vec<(u64, NodeId)>)> {
    let server = group.raft.server_metrics();
    let server = server.borrow_watched();
    let followers = server.membership_config.nodes().map(|(id, home)| (*id, home.node()));
    let living = followers.filter(|(_, node)| *node != me && !is_lost(lives, now, *node));
    let living = living.collect();
    let last = group.raft.data_metrics().borrow_watched().last_log;
    (last.map_or(0, |last| last.index) == applied).then_some((server.vote, last, living))
}

/// Whether a replica may quiesce: it follows the leader of `vote` on node `from`, its log and applied state end at
/// `last`, and it has no pending timer.
pub(super) fn is_at(group: &Group, from: NodeId, vote: &Vote, last: Option<LogId>) -> bool {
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
    follows && at && group.led().leader == Some(from) && !group.replica.state.read().shard.has_timers()
}

/// Whether a caught-up replica's state digest equals the leader's. A mismatch stops the replica.
pub(super) fn agrees(group: &Group, ask: &pb::RestAsk) -> bool {
    let index = ask.last.as_ref().map_or(0, |last| last.index);
    let own = {
        let state = group.replica.state.read();
        (state.applied == index).then(|| state.digest())
    };
    let Some(own) = own else { return false };
    // Record the local digest first, so that the leader's can be compared with it.
    let marked = group.replica.marks.lock().mark(index, own);
    marked.is_ok() && group.compare(index, &ask.digest)
}

/// Queues the leader's state digest for each follower.
pub(super) fn marks(group: &Group, index: u64, digest: &[u8], out: &mut super::Out) {
    let server = group.raft.server_metrics();
    let server = server.borrow_watched();
    for (id, home) in server.membership_config.nodes().filter(|(id, _)| **id != group.id) {
        let mark = pb::Mark {
            group: group.shard.0,
            to: *id,
            index,
            digest: digest.to_vec().into(),
        };
        out.entry(home.node()).or_default().1.push(mark);
    }
}

/// Shard time until the next timer is due, or 0 if there is none.
pub(super) fn until_timer(group: &Group) -> u64 {
    let state = group.replica.state.read();
    let due = state.shard.next_deadline();
    due.map_or(0, |due| due.since(state.shard.top()))
}

/// Whether a group has a replica on a node.
pub(super) fn has_replica_on(group: &Group, node: NodeId) -> bool {
    let server = group.raft.server_metrics();
    let server = server.borrow_watched();
    server.membership_config.nodes().any(|(_, home)| home.node() == node)
}

/// Whether a quiesced replica has lost its leader, because the leader's node is down or has restarted since its last
/// message.
pub(super) fn is_orphan(group: &Group, lives: &Lives, me: NodeId, now: u64) -> bool {
    match group.led().leader {
        Some(node) if node == me => false,
        Some(node) => match lives.known(now, node) {
            Known::Alive { since } => since > group.rest.heard(),
            Known::Unknown | Known::Lost { .. } => true,
        },
        None => true,
    }
}
