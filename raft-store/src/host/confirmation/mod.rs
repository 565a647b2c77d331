//! Keeps a replica out of its group after a restart, until the other voters have shown what it may have forgotten.
//!
//! ```text
//!   unconfirmed --enough responses--> adopt the highest vote --> catching up --has the longest log--> confirmed
//! ```
//!
//! Nothing on a disk can prove that it is not an old snapshot, so every restart takes this path. It follows the recovery
//! protocol of Viewstamped Replication, except that unconfirmed replicas respond too. A cluster therefore recovers from
//! a power cut of all nodes, once all voters are back. `evidence` decides, and `group::participation` enforces.
//!
//! A boot counter in shard 0 would not replace this. It misses a snapshot that was taken since the last start, and a
//! lagging peer has not seen it.

mod evidence;
mod given_up;
mod rollback;
mod rpc;
#[cfg(test)]
mod tests;

pub(super) use rollback::keep_wal_marks;
pub(super) use rpc::PositionServer;
pub use rpc::report_data_loss;

use super::{Host, HostInner};
use crate::{
    group::{
        Group,
        participation::{Participation, vote_for_nobody},
    },
    state::term_jumps::OVERRIDE_TERM_STEP,
    types::{Membership, ReplicaNode},
};
use evidence::{NodeResponse, Position, Responses};
use futures_util::{StreamExt as _, future::join_all, stream::FuturesUnordered};
use given_up::GivenUpNodes;
use parking_lot::Mutex;
use placement::{NodeId, ShardId, VoterWait, rtt::ALLOWANCE_MAX_MS};
use proto::raft::v1 as pb;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{sync::Notify, time::Instant};
use tonic::Status;

/// The peers are polled at an eighth of the time that the newest replica has waited, within these limits.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(20);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(200);
/// How long a node's report that it has lost its data stays valid.
const DATA_LOSS_LIFETIME: Duration = Duration::from_secs(5);

/// The progress of one replica that is not confirmed yet.
struct Inquiry {
    group: Arc<Group>,
    opened_at: Instant,
    /// The voters of a group that may not have been initialized.
    initial_membership: Membership,
    responses: Responses,
    missing: Vec<NodeId>,
    missing_since: Instant,
    /// An operator has given up on a node, and the term is not raised yet.
    is_overridden: bool,
    /// All of `missing` were given up earlier, so the wait ends without an operator.
    are_missing_given_up: bool,
}

/// The state that the confirmation task shares with the host.
#[derive(Default)]
pub(super) struct Confirmations {
    /// The data directory was empty when this process started, so no replica that it opens has run before.
    is_new_directory: bool,
    inquiries: Mutex<BTreeMap<ShardId, Inquiry>>,
    /// The replicas that are being opened.
    pub(super) opening: Mutex<BTreeMap<ShardId, u64>>,
    /// When each node last reported that it has lost its data.
    data_losses: Mutex<BTreeMap<NodeId, Instant>>,
    given_up: GivenUpNodes,
    rollback: rollback::Rollback,
    wake: Notify,
}

impl Confirmations {
    pub(super) fn new(is_new_directory: bool) -> Confirmations {
        Confirmations {
            is_new_directory,
            ..Confirmations::default()
        }
    }
}

impl HostInner {
    /// Starts to confirm a replica that has just opened. That includes an empty one, because the disk may have been
    /// rolled back to before its creation.
    pub(super) fn begin_confirmation(&self, group: &Arc<Group>, initial_members: &BTreeMap<u64, ReplicaNode>) {
        let has_fresh_id = self
            .options
            .replacement_meta_replica
            .is_some_and(|fresh| fresh.0 == group.id);
        if self.confirmations.is_new_directory || has_fresh_id || mutant_skips_confirmation() {
            group.set_participation(Participation::Confirmed);
            return;
        }
        let mut inquiries = self.confirmations.inquiries.lock();
        // A replica that reopens after a repair keeps the responses so far, and with them an operator's override.
        if let Some(inquiry) = inquiries
            .get_mut(&group.shard)
            .filter(|inquiry| inquiry.group.id == group.id)
        {
            inquiry.group = group.clone();
            inquiry.opened_at = Instant::now();
            self.confirmations.wake.notify_one();
            return;
        }
        let voters = initial_members.keys().copied().collect();
        let inquiry = Inquiry {
            group: group.clone(),
            opened_at: Instant::now(),
            initial_membership: Membership::new(vec![voters], initial_members.clone()).unwrap_or_default(),
            responses: Responses::new(),
            missing: Vec::new(),
            missing_since: Instant::now(),
            is_overridden: false,
            are_missing_given_up: false,
        };
        inquiries.insert(group.shard, inquiry);
        self.confirmations.wake.notify_one();
    }

    pub(super) fn voter_waits(&self) -> Vec<VoterWait> {
        let inquiries = self.confirmations.inquiries.lock();
        let is_waiting = |inquiry: &&Inquiry| !inquiry.missing.is_empty() && !inquiry.are_missing_given_up;
        let wait = |inquiry: &Inquiry| VoterWait {
            shard: inquiry.group.shard,
            node: self.options.node,
            missing: inquiry.missing.clone(),
            waited: inquiry.missing_since.elapsed(),
        };
        inquiries.values().filter(is_waiting).map(wait).collect()
    }

    /// The longest time for which a candidate can hold a vote of this node's previous process.
    fn election_timeout(&self) -> Duration {
        Duration::from_millis(self.options.raft.lease_ms(ALLOWANCE_MAX_MS))
    }

    /// The nodes that have just reported the loss of their data. A running node disproves the report of a namesake.
    fn nodes_without_data(&self) -> Vec<NodeId> {
        let mut reports = self.confirmations.data_losses.lock();
        reports.retain(|node, at| at.elapsed() < DATA_LOSS_LIFETIME && !self.liveness.is_alive(*node));
        reports.keys().copied().collect()
    }
}

fn mutant_skips_confirmation() -> bool {
    #[cfg(feature = "sim")]
    return crate::testing::is_enabled(crate::testing::Mutant::RestartedReplicaVotes);
    #[cfg(not(feature = "sim"))]
    false
}

impl Host {
    /// The local replicas that wait for other nodes. That is normal for a moment after each start.
    #[must_use]
    pub fn voter_waits(&self) -> Vec<VoterWait> {
        self.inner.voter_waits()
    }

    /// Lets the replicas that wait for `nodes` continue as if those had lost their data, and returns their shards. If
    /// this node's disk was rolled back, that loses the writes which only `nodes` still have.
    #[allow(clippy::must_use_candidate, reason = "the shards are only for the audit entry")]
    pub fn stop_waiting_for(&self, nodes: &[NodeId]) -> Vec<ShardId> {
        let mut shards = BTreeSet::new();
        for (shard, inquiry) in self.inner.confirmations.inquiries.lock().iter_mut() {
            if inquiry.stop_waiting_for(nodes) {
                shards.insert(*shard);
            }
        }
        self.inner.confirmations.wake.notify_one();
        shards.into_iter().collect()
    }

    /// Whether the peers have accepted this process as their node, and it has the cluster map that they had then.
    #[must_use]
    pub fn is_confirmed(&self) -> bool {
        self.group(ShardId::META).is_some_and(|meta| meta.is_confirmed())
    }
}

/// The outcome of one request to one peer.
struct PollResult {
    node: NodeId,
    sent_at: Instant,
    reply: Result<pb::PositionsReply, Status>,
}

/// Confirms replicas until the task is aborted. It polls all nodes, because the local membership may be outdated.
pub(super) async fn run(host: Weak<HostInner>, confirmations: Arc<Confirmations>) {
    let mut polls = FuturesUnordered::new();
    let mut polled = BTreeSet::new();
    let mut next_poll = Instant::now();
    loop {
        let Some(inner) = host.upgrade() else { return };
        record_data_losses(&inner, &inner.nodes_without_data());
        record_returns(&inner).await;
        let shards: Vec<ShardId> = confirmations.inquiries.lock().keys().copied().collect();
        join_all(shards.iter().map(|shard| advance(&inner, *shard))).await;
        let newest = remove_finished(&inner);
        if newest.is_none() {
            confirmations.rollback.note_caught_up();
        }
        if let Some(opened_at) = newest.filter(|_| next_poll <= Instant::now()) {
            let sent_at = Instant::now();
            next_poll = sent_at + (opened_at.elapsed() / 8).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX);
            let request = pb::PositionsRequest {
                node: inner.options.node.0,
                incarnation: inner.context.cluster_time.incarnation(),
                groups: confirmations.inquiries.lock().keys().map(|shard| shard.0).collect(),
            };
            for node in inner.context.peers.nodes() {
                if node != inner.options.node && polled.insert(node) {
                    let peers = inner.context.peers.clone();
                    let request = request.clone();
                    polls.push(async move {
                        let reply = rpc::request_positions(&peers, node, request).await;
                        PollResult { node, sent_at, reply }
                    });
                }
            }
        }
        drop(inner);
        tokio::select! {
            biased;
            Some(result) = polls.next() => {
                polled.remove(&result.node);
                let Some(inner) = host.upgrade() else { return };
                record_poll(&inner, result);
            }
            () = confirmations.wake.notified() => {}
            () = tokio::time::sleep_until(next_poll), if newest.is_some() => {}
            () = tokio::time::sleep(POLL_INTERVAL_MAX), if !confirmations.given_up.all().is_empty() => {}
        }
    }
}

/// Forgets the replicas that are confirmed or closed. Returns when the newest of the others was opened.
fn remove_finished(inner: &HostInner) -> Option<Instant> {
    let mut inquiries = inner.confirmations.inquiries.lock();
    inquiries.retain(|_, Inquiry { group, .. }| {
        let is_confirmed = group.is_confirmed();
        if is_confirmed {
            group.set_participation(Participation::Confirmed);
        }
        // A stopped replica that is still listed is being reopened.
        let is_listed = || {
            inner
                .open_replica(group.shard)
                .is_some_and(|local| local.group.id == group.id)
        };
        let is_closed = group.stopping.is_cancelled() && !is_listed();
        !is_confirmed && !is_closed
    });
    inquiries.values().map(|inquiry| inquiry.opened_at).max()
}

/// A node that was only cut off returns without asking for positions.
async fn record_returns(inner: &HostInner) {
    for node in inner.confirmations.given_up.all() {
        if inner.liveness.is_alive(node)
            && let Err(error) = inner.record_return(node).await
        {
            tracing::warn!(node = node.0, %error, "cannot record the return of a node that was given up; will retry");
        }
    }
}

fn record_data_losses(inner: &HostInner, nodes: &[NodeId]) {
    for node in nodes.iter().filter(|node| !inner.liveness.is_alive(**node)) {
        for inquiry in inner.confirmations.inquiries.lock().values_mut() {
            inquiry.responses.insert(*node, NodeResponse::default());
        }
    }
}

fn record_poll(inner: &HostInner, result: PollResult) {
    let PollResult { node, sent_at, reply } = result;
    let reply = match reply {
        Ok(reply) => reply,
        Err(status) => {
            tracing::debug!(node = node.0, %status, "cannot get a peer's log positions");
            return;
        }
    };
    if let Some(mark) = reply.callers_wal {
        inner.confirmations.rollback.check_mark(inner, mark);
    }
    let without_data: Vec<NodeId> = reply.nodes_without_data.into_iter().map(NodeId).collect();
    record_data_losses(inner, &without_data);
    // A candidate that does not respond may hold a vote of the previous process. Until its election has timed out, the
    // other voters cannot stand in for it.
    let is_after_elections = sent_at > inner.context.started_at + inner.election_timeout();
    let mut inquiries = inner.confirmations.inquiries.lock();
    for mut group in reply.groups {
        let Some(inquiry) = inquiries.get_mut(&ShardId(group.group)) else {
            continue;
        };
        if let Some(position) = &mut group.position {
            position.confirmed &= is_after_elections;
            if inquiry.has_lost_acknowledged(position) {
                inner.confirmations.rollback.report();
            }
        }
        match rpc::decode_response(group, reply.last_replica_id, &reply.given_up_nodes) {
            Ok(response) => drop(inquiry.responses.insert(node, response)),
            Err(error) => tracing::warn!(node = node.0, %error, "a peer sent a malformed log position"),
        }
    }
}

impl Inquiry {
    /// A running leader is more exact than a WAL mark.
    fn has_lost_acknowledged(&self, leader: &pb::ReplicaPosition) -> bool {
        let acknowledged = leader.acknowledged.get(&self.group.id).copied();
        let last_index = self.group.log.last_log_id().map(|id| id.index);
        self.group.participation() == Participation::Unconfirmed && acknowledged > last_index
    }

    /// Returns whether the replica was waiting for one of `nodes`.
    fn stop_waiting_for(&mut self, nodes: &[NodeId]) -> bool {
        let before = self.missing.len();
        for node in self.missing.extract_if(.., |node| nodes.contains(node)) {
            self.responses.insert(node, NodeResponse::default());
            self.is_overridden = true;
        }
        self.missing.len() < before
    }

    /// Repeats the operator's override if it covers all missing nodes. Returns whether it did.
    fn stop_waiting_for_given_up(&mut self, own: &Position, election_timeout: Duration) -> bool {
        self.are_missing_given_up = evidence::are_given_up(own, &self.responses, &self.missing);
        // An override forces an election. In a larger group the other voters make it needless, once they count.
        if !self.are_missing_given_up || self.missing_since.elapsed() < election_timeout + 2 * POLL_INTERVAL_MAX {
            return false;
        }
        let missing = self.missing.clone();
        tracing::info!(
            shard = self.group.shard.0,
            ?missing,
            "not waiting for nodes that an operator has given up"
        );
        self.stop_waiting_for(&missing)
    }

    fn set_missing(&mut self, missing: Vec<NodeId>) {
        if missing.iter().any(|node| !self.missing.contains(node)) {
            self.missing_since = Instant::now();
        }
        self.missing = missing;
    }
}

/// Lets a replica take part as far as the responses allow. Returns `None` if they allow nothing new.
async fn advance(inner: &HostInner, shard: ShardId) -> Option<()> {
    let inquiries = &inner.confirmations.inquiries;
    let group = inquiries.lock().get(&shard)?.group.clone();
    let mut own = rpc::local_position(&group).await?;
    let before = group.participation();
    let (mut bound, is_overridden, is_leader_lost) = {
        let mut inquiries = inquiries.lock();
        let inquiry = inquiries
            .get_mut(&shard)
            .filter(|inquiry| inquiry.group.id == group.id)?;
        if own.last_log.is_none() {
            own.membership = inquiry.initial_membership.clone();
        }
        // The group may still list an earlier replica of this node, whose data is lost.
        let own_response = NodeResponse {
            given_up: inner.given_up_nodes(),
            ..NodeResponse::default()
        };
        inquiry.responses.insert(inner.options.node, own_response);
        let bound = evidence::upper_bound(&own, &inquiry.responses);
        let is_gone = |node: &NodeId| *node != inner.options.node && !inner.liveness.is_alive(*node);
        inquiry.set_missing(match &bound {
            Ok(bound) => bound.holder.into_iter().filter(is_gone).collect(),
            Err(missing) => missing.clone(),
        });
        if inquiry.stop_waiting_for_given_up(&own, inner.election_timeout()) {
            return None;
        }
        let bound = bound.ok()?;
        let is_leader_lost = evidence::is_leader_lost(&own, bound.vote, &inquiry.responses);
        (bound, inquiry.is_overridden, is_leader_lost)
    };
    // A group without entries has nothing to outrank, and could not be initialized after a vote.
    if is_overridden && bound.last_log.is_some() {
        bound.vote = vote_for_nobody(bound.vote.term + OVERRIDE_TERM_STEP).leader_id;
    }
    let needs_vote = (before == Participation::Unconfirmed || is_overridden) && bound.vote > own.vote;
    if needs_vote && !group.raise_vote(bound.vote).await {
        return None;
    }
    inquiries.lock().get_mut(&shard)?.is_overridden &= !is_overridden;
    // Every bound is valid. A later one is lower if its holder has crashed before syncing its last entries.
    let floor = match before {
        Participation::Unconfirmed => bound.last_log,
        Participation::CatchingUp(floor) => bound.last_log.min(Some(floor)),
        Participation::Confirmed | Participation::Diverged => return None,
    };
    if before == Participation::Unconfirmed && own.membership.nodes().count() > 1 && !is_leader_lost {
        // The leader's messages were refused until now. A lost leader sent none, and a reset would hide the restart of
        // its node from the election timer, which would then wait three leases.
        group.quiescence.reset_election_timer();
    }
    group.set_participation(floor.map_or(Participation::Confirmed, Participation::CatchingUp));
    Some(())
}
