//! Raft membership changes and leadership transfer, which a group's leader performs for the reconciler.
//!
//! Each change is conditional on the log id of the membership that it was planned against. That rejects stale changes,
//! whether a repeated step or one from a deposed reconciler.
//!
//! Leadership is transferred before a leader is demoted. A transfer takes milliseconds, and an election hundreds.
//!
//! `placement::reconciler` decides what to change, and when.

use crate::{
    error::GroupOpError,
    group::Group,
    proposer::ProposerHandle,
    state::replicated_log::{Leadership, ReplicatedLog},
    types::{LogId, ReplicaNode, TypeConfig},
};
use openraft::{
    ChangeMembers,
    async_runtime::watch::WatchReceiver,
    metrics::RaftMetrics,
    raft::{Precondition, TransferLeaderRequest},
};
use placement::{GroupOp, NodeId, ObservedGroup, ReplicaId};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::time::Instant;

/// Timeout of a membership change. The change may still commit, so the reconciler checks again.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of a leadership transfer on a LAN.
const TRANSFER_TIMEOUT: Duration = Duration::from_millis(500);

/// How much longer than for the fastest voter a transfer waits for its preferred target while admission is paused.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(10);
/// Maximum lag in entries of a transfer candidate. It allows for the entries in flight on a busy shard.
const MAX_CANDIDATE_LAG: u64 = 64;

/// A leadership transfer in progress. openraft cannot cancel one: the leader accepts no proposals and sends no
/// heartbeats for the remainder of its term. If the target does not take over, another must be chosen.
pub(crate) struct LeaderTransfer {
    term: u64,
    /// The latest target replica.
    to: u64,
    at: Instant,
}

impl LeaderTransfer {
    /// Whether this replica still leads in the term in which the transfer began.
    fn is_current(&self, leadership: Leadership) -> bool {
        leadership.leading && leadership.term == self.term
    }
}

/// A group that this node leads.
pub(crate) struct LedGroup {
    pub(crate) facts: ObservedGroup,
    /// The log id of the current membership.
    pub(crate) membership_log_id: Option<LogId>,
}

impl Group {
    /// The leader's view of the group, or `None` if this replica is not the leader.
    pub(crate) fn leader_report(&self, me: NodeId, closes_in_ms: Option<u64>) -> Option<LedGroup> {
        if !self.leadership().borrow().leading {
            return None;
        }
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let ids = |set: &BTreeSet<u64>| set.iter().copied().map(ReplicaId).collect();
        let facts = ObservedGroup {
            leader: me,
            voters: membership.get_joint_config().iter().map(ids).collect(),
            learners: membership.non_write_voter_ids().map(ReplicaId).collect(),
            pending: is_pending(&metrics),
            lag: lag(&metrics),
            closes_in_ms,
        };
        Some(LedGroup {
            facts,
            membership_log_id: *metrics.membership_config.log_id(),
        })
    }

    /// Each follower's node and its lag in entries. Empty unless this replica leads.
    pub(crate) fn follower_lags(&self) -> Vec<(NodeId, u64)> {
        if !self.leadership().borrow().leading {
            return Vec::new();
        }
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let lag = lag(&metrics);
        let others = metrics.membership_config.nodes().filter(|(id, _)| **id != self.id);
        // A follower without a match index lags by the whole log.
        let all = metrics.last_log_index.unwrap_or(0);
        others
            .map(|(id, member)| (member.node(), lag.get(&ReplicaId(*id)).copied().unwrap_or(all)))
            .collect()
    }

    /// Changes the membership, provided that its log id is still `expected_membership`.
    pub(crate) async fn change_membership(
        &self,
        op: GroupOp,
        expected_membership: Option<LogId>,
    ) -> Result<(), GroupOpError> {
        let current = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            (
                *metrics.membership_config.log_id(),
                metrics.membership_config.voter_ids().collect::<BTreeSet<_>>(),
            )
        };
        if current.0 != expected_membership {
            return Err(GroupOpError::MembershipChanged);
        }
        if !self.keeps_quorum(op, &current.1) {
            return Err(GroupOpError::WouldLoseQuorum);
        }
        let (change, retain) = match op {
            GroupOp::AddLearner(replica, node) => {
                let nodes = BTreeMap::from([(replica.0, ReplicaNode(node.0))]);
                (ChangeMembers::AddNodes(nodes), true)
            }
            GroupOp::Promote(replica) => (ChangeMembers::AddVoterIds([replica.0].into()), true),
            GroupOp::Swap { demote, promote } => {
                let kept = current.1.iter().copied().filter(|voter| *voter != demote.0);
                (ChangeMembers::ReplaceAllVoters(kept.chain([promote.0]).collect()), true)
            }
            GroupOp::Remove {
                replica,
                keep_as_learner,
            } if current.1.contains(&replica.0) => (ChangeMembers::RemoveVoters([replica.0].into()), keep_as_learner),
            GroupOp::Remove { replica, .. } => (ChangeMembers::RemoveNodes([replica.0].into()), true),
            // An empty change completes a joint configuration, leaving only its new voter set.
            GroupOp::LeaveJoint => (ChangeMembers::AddVoterIds(BTreeSet::new()), true),
            GroupOp::TransferLeadership(_) => return Err(GroupOpError::NotMembershipChange),
        };
        let guard: Precondition<TypeConfig> = Precondition::LastMembershipLogId {
            last_membership_log_id: expected_membership,
        };
        if !self.renew_lease().await {
            return Err(GroupOpError::NoQuorum);
        }
        let changed = self.raft.change_membership_if(change, retain, [guard]);
        match tokio::time::timeout(CHANGE_TIMEOUT, changed).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => Err(GroupOpError::Raft(error.to_string())),
            Err(_) => Err(GroupOpError::CommitTimeout),
        }
    }

    /// Whether this leader can reach a majority of the voters that `op` leaves, as in etcd's strict reconfiguration
    /// check. The reconciler cannot tell: across a broken link it may reach a node that this one does not, and the
    /// learner of an idle shard stays caught up. A change takes effect before it commits, so it would stop the shard.
    fn keeps_quorum(&self, op: GroupOp, voters: &BTreeSet<u64>) -> bool {
        let (added, removed) = match op {
            GroupOp::Promote(replica) => (Some(replica.0), None),
            GroupOp::Swap { demote, promote } => (Some(promote.0), Some(demote.0)),
            GroupOp::Remove { replica, .. } => (None, Some(replica.0)),
            GroupOp::AddLearner(..) | GroupOp::LeaveJoint | GroupOp::TransferLeadership(_) => return true,
        };
        let mut next: BTreeSet<u64> = voters.iter().copied().chain(added).collect();
        next.retain(|voter| Some(*voter) != removed);
        let is_lost = |voter: &&u64| self.node_of(**voter).is_some_and(|node| self.peers.is_lost(node));
        next.iter().filter(is_lost).count() * 2 < next.len()
    }

    /// Whether neither the voters that this node reaches, nor the others, are a quorum. That takes an even number of
    /// voters or a joint configuration, as during a move.
    pub(crate) fn is_split_evenly(&self) -> bool {
        let sets = self.voters();
        let is_quorum = |are_lost: bool| {
            sets.iter().all(|voters| {
                let side = voters.iter().filter(|(_, node)| self.peers.is_lost(*node) == are_lost);
                side.count() * 2 > voters.len()
            })
        };
        !is_quorum(false) && !is_quorum(true)
    }

    /// Transfers leadership to a caught-up voter on an eligible node, if possible to `preferred`. Admission pauses
    /// during the transfer, and resumes if it fails.
    pub(crate) async fn transfer_leadership(
        &self,
        proposer: Option<&ProposerHandle>,
        preferred: Option<NodeId>,
        is_eligible: impl Fn(NodeId) -> bool,
    ) -> Result<(), GroupOpError> {
        if !self.leadership().borrow().leading {
            return Err(GroupOpError::NotLeader);
        }
        // Check for a candidate before pausing admission.
        if !self.has_eligible_voter(&is_eligible) {
            return Err(GroupOpError::NoEligibleVoter);
        }
        let preferred = preferred.filter(|target| is_eligible(*target));
        let requested_at = self.last_log_index();
        // Bids continue during this wait. It shows that the target is replicating, however slowly.
        if let Some(target) = preferred.filter(|target| self.has_eligible_voter(|node| node == *target)) {
            let caught_up = || self.caught_up_voter(requested_at, |_, node| node == target);
            self.wait_for_voter(self.transfer_timeout(), caught_up).await;
        }
        if let Some(proposer) = proposer {
            proposer.pause_and_drain().await;
        }
        let done = match self.choose_successor(preferred, requested_at, is_eligible).await {
            Some(target) => self.start_transfer(target).await,
            None => Err(GroupOpError::NoCaughtUpVoter),
        };
        if let (Err(_), Some(proposer)) = (&done, proposer) {
            proposer.resume_admission();
        }
        done
    }

    /// Chooses the successor. Admission is paused, so lagging voters catch up within moments. Without that wait, all of
    /// a node's leaderships would go to its fastest peer.
    ///
    /// Record writes are not paused, so the end of the log may keep moving. Voters are therefore compared with a fixed
    /// index: the end of the log now or, for `preferred`, at least `requested_at`, where it ended before the pause.
    async fn choose_successor(
        &self,
        preferred: Option<NodeId>,
        requested_at: u64,
        is_eligible: impl Fn(NodeId) -> bool,
    ) -> Option<u64> {
        if !self.has_eligible_voter(&is_eligible) {
            return None;
        }
        // A previous target that failed to take over is the last choice.
        let previous_target = self.transfer_target();
        let is_candidate = |voter, node| Some(voter) != previous_target && is_eligible(node);
        let is_preferred = |voter, node| preferred.is_none_or(|target| target == node) && is_candidate(voter, node);
        let drained_at = self.last_log_index();
        // Until one voter has that entry, it cannot commit, so this wait delays nothing. It matters right after an
        // election, and when a follower's fsync is slow.
        self.wait_for_voter(self.transfer_timeout(), || {
            self.caught_up_voter(drained_at, |_, _| true)
        })
        .await;
        self.wait_for_voter(CATCH_UP_TIMEOUT, || self.caught_up_voter(drained_at, is_preferred))
            .await
            .or_else(|| preferred.and_then(|_| self.caught_up_voter(requested_at, is_preferred)))
            .or_else(|| self.caught_up_voter(drained_at, is_candidate))
            .or_else(|| self.caught_up_voter(drained_at, |_, node| is_eligible(node)))
    }

    /// Waits until `find` returns a voter, or this replica stops leading. `find` is called again whenever replication
    /// progresses.
    async fn wait_for_voter(&self, timeout: Duration, find: impl Fn() -> Option<u64>) -> Option<u64> {
        // `find` reads this channel. openraft updates its narrower ones first, so waking on those could miss a change.
        let mut metrics = self.raft.metrics();
        let found = async {
            loop {
                let voter = find();
                if voter.is_some() || !metrics.borrow_watched().state.is_leader() {
                    return voter;
                }
                metrics.changed().await.ok()?;
            }
        };
        tokio::time::timeout(timeout, found).await.ok().flatten()
    }

    fn last_log_index(&self) -> u64 {
        self.raft.metrics().borrow_watched().last_log_index.unwrap_or(0)
    }

    /// Whether a node's replica lags by at most `max_candidate_lag` entries, and no membership change is in progress.
    pub(crate) fn is_nearly_caught_up(&self, node: NodeId) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        if is_pending(&metrics) || metrics.membership_config.membership().get_joint_config().len() > 1 {
            return false;
        }
        let lag = lag(&metrics);
        let mut members = metrics.membership_config.nodes();
        let target_replica = members.find(|(_, member)| member.node() == node);
        target_replica.is_some_and(|(replica, _)| {
            lag.get(&ReplicaId(*replica))
                .is_some_and(|entries| *entries <= self.max_candidate_lag(node))
        })
    }

    /// A distant replica has more entries in flight: up to one for each millisecond of its round trip.
    fn max_candidate_lag(&self, node: NodeId) -> u64 {
        MAX_CANDIDATE_LAG + self.peers.round_trips.allowance_ms(node)
    }

    fn transfer_timeout(&self) -> Duration {
        TRANSFER_TIMEOUT + self.loss_allowance()
    }

    async fn start_transfer(&self, to: u64) -> Result<(), GroupOpError> {
        let mut leadership = self.leadership();
        // Record it first, because the caller may drop this future.
        *self.transfer.lock() = Some(LeaderTransfer {
            term: leadership.borrow().term,
            to,
            at: Instant::now(),
        });
        self.raft
            .trigger()
            .transfer_leader(to)
            .await
            .map_err(|error| GroupOpError::Raft(error.to_string()))?;
        let stepped_down = leadership.wait_for(|leadership| !leadership.leading);
        match tokio::time::timeout(self.transfer_timeout(), stepped_down).await {
            Ok(_) => Ok(()),
            Err(_) => Err(GroupOpError::TakeoverTimeout),
        }
    }

    /// Removes a transfer request's condition on the log if this replica meets it. openraft compares it with what has
    /// been flushed since the process started, which is nothing on a restarted follower of an idle shard. A
    /// transferring leader appends no more entries, so every attempt would fail, and the shard would stay unavailable.
    pub(crate) fn without_met_condition(
        &self,
        request: TransferLeaderRequest<TypeConfig>,
    ) -> TransferLeaderRequest<TypeConfig> {
        let last_log = self.raft.data_metrics().borrow_watched().last_log;
        if last_log.as_ref() < request.last_log_id() {
            return request;
        }
        TransferLeaderRequest::new(*request.from_leader(), *request.to_node_id(), None)
    }

    /// The target of the latest transfer, while this replica still leads.
    fn transfer_target(&self) -> Option<u64> {
        let pending = self.transfer.lock();
        let pending = pending
            .as_ref()
            .filter(|pending| pending.is_current(self.current_leadership()));
        pending.map(|pending| pending.to)
    }

    /// Whether a transfer has timed out, leaving this leader unable to work. Returns `true` once per timeout, and the
    /// caller must then choose another target.
    pub(crate) fn transfer_timed_out(&self) -> bool {
        let mut pending = self.transfer.lock();
        let Some(pending) = pending
            .as_mut()
            .filter(|pending| pending.is_current(self.current_leadership()))
        else {
            return false;
        };
        let timed_out = pending.at.elapsed() >= self.transfer_timeout();
        if timed_out {
            pending.at = Instant::now();
        }
        timed_out
    }

    /// Whether this replica holds openraft's leadership, and a voter on an eligible node has all its entries.
    pub(crate) fn has_caught_up_successor(&self, is_eligible: impl Fn(NodeId) -> bool) -> bool {
        let successor = self.caught_up_voter(self.last_log_index(), |_, node| is_eligible(node));
        successor.is_some()
    }

    /// Whether another voter, caught up or not, is on an eligible node.
    pub(crate) fn has_eligible_voter(&self, is_eligible: impl Fn(NodeId) -> bool) -> bool {
        let mut others = self
            .voters()
            .into_iter()
            .flatten()
            .filter(|(voter, _)| *voter != self.id);
        others.any(|(_, node)| is_eligible(node))
    }

    /// The voters and their nodes, as two sets during joint consensus. Returns a copy, because holding the metrics
    /// borrow while callers take other locks can deadlock with openraft's writer.
    pub(crate) fn voters(&self) -> Vec<Vec<(u64, NodeId)>> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let members = &metrics.membership_config;
        let with_node = |voter: &u64| Some((*voter, members.get_node(voter)?.node()));
        let sets = members.membership().get_joint_config().iter();
        sets.map(|set| set.iter().filter_map(with_node).collect()).collect()
    }

    /// An eligible voter that has the log up to `index`, and lacks only entries in flight. It waits for those before it
    /// campaigns. A distant voter need not have reached `index`, as its acknowledgement would take a round trip.
    fn caught_up_voter(&self, index: u64, is_eligible: impl Fn(u64, NodeId) -> bool) -> Option<u64> {
        let (lag, appended_since) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            (lag(&metrics), metrics.last_log_index.unwrap_or(0).saturating_sub(index))
        };
        let is_caught_up = |voter: u64, node| {
            let is_distant = self.peers.round_trips.allowance_ms(node) > 0 && !self.peers.is_lost(node);
            let in_flight = self.max_candidate_lag(node);
            let max_lag = if is_distant {
                in_flight
            } else {
                in_flight.min(appended_since)
            };
            voter != self.id && lag.get(&ReplicaId(voter)).is_some_and(|entries| *entries <= max_lag)
        };
        let mut voters = self.voters().into_iter().flatten();
        let successor = voters.find(|(voter, node)| is_caught_up(*voter, *node) && is_eligible(*voter, *node));
        successor.map(|(voter, _)| voter)
    }
}

/// Whether the current membership is not committed yet.
fn is_pending(metrics: &RaftMetrics<TypeConfig>) -> bool {
    let made = metrics.membership_config.log_id().map(|id| id.index);
    made > metrics.local_committed.map(|id| id.index)
}

/// Each replica's lag in entries, where its match index is known.
fn lag(metrics: &RaftMetrics<TypeConfig>) -> BTreeMap<ReplicaId, u64> {
    let last = metrics.last_log_index.unwrap_or(0);
    let Some(matched) = metrics.replication.as_ref() else {
        return BTreeMap::new();
    };
    let known = matched
        .iter()
        .filter_map(|(replica, id)| Some((*replica, id.as_ref()?.index)));
    known
        .map(|(replica, index)| (ReplicaId(replica), last.saturating_sub(index)))
        .collect()
}
