//! The proposal forwarder, and the lease renewal that precedes each proposal.
//!
//! A proposal is rejected if no quorum has acknowledged the leader within the lease, which is the normal state of a
//! quiesced shard. The forwarder then sends one heartbeat and waits for a quorum. That costs a round trip and wakes all
//! replicas. The forwarder applies this rule itself, because openraft's lease is longer (see `stickiness`).
//!
//! The forwarder is a single task, so entries are logged in queue order (see `group`). It does not retry: without a
//! quorum the proposal is rejected, and the client retries.

mod fencer;

pub(super) use fencer::BackupFencer;

use super::{
    RaftHandle,
    distance::member_allowance_ms,
    proposal_queue::{Proposal, WaitingProposals},
};
use crate::{
    clock::cluster_time::ClusterTime,
    group::quiescence::Quiescence,
    metrics,
    state::cluster_version::ClusterVersion,
    transport::peers::PeerConnections,
    types::{EncodedPayload, LeaderId, voter_ids},
};
use openraft::{
    Instant as _, ServerState,
    async_runtime::watch::WatchReceiver,
    errors::{ClientWriteError, ForwardToLeader},
    impls::ProgressResponder,
    raft::responder::Responder as _,
    vote::RaftLeaderId,
};
use std::{sync::Arc, time::Duration};

/// Wakes a quiesced leader and renews its lease, so that it may propose.
#[derive(Clone)]
pub(super) struct LeaseKeeper {
    pub(super) raft: RaftHandle,
    pub(super) quiescence: Arc<Quiescence>,
    pub(super) peers: Arc<PeerConnections>,
    pub(super) cluster_version: Arc<ClusterVersion>,
}

/// The state of this replica's leader lease.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LeaseState {
    /// Not the leader. openraft rejects the proposal itself.
    NotLeader,
    /// The leader is the only voter.
    SoleVoter,
    /// A quorum acknowledged the leader recently.
    Fresh,
    /// The leader has no recent quorum acknowledgement.
    Stale,
}

impl LeaseKeeper {
    pub(super) fn lease(&self) -> Duration {
        let allowance_ms = member_allowance_ms(&self.raft, &self.peers);
        Duration::from_millis(self.peers.options().lease_ms(allowance_ms))
    }

    /// `max_age` is the age from which a quorum's acknowledgement is stale.
    fn lease_state(&self, max_age: Duration) -> LeaseState {
        let (leads, voters) = {
            let server = self.raft.server_metrics();
            let server = server.borrow_watched();
            let voters = voter_ids(&server.membership_config).count();
            (server.state == ServerState::Leader, voters)
        };
        let fresh = || {
            let data = self.raft.data_metrics();
            let acked = data.borrow_watched().last_quorum_acked;
            acked.is_some_and(|at| at.elapsed() < max_age)
        };
        match leads {
            false => LeaseState::NotLeader,
            true if voters == 1 => LeaseState::SoleVoter,
            true if fresh() => LeaseState::Fresh,
            true => LeaseState::Stale,
        }
    }

    /// If the lease is stale, sends a heartbeat and waits up to one lease period for a quorum. Returns `false` if this
    /// replica leads and its lease has expired.
    pub(super) async fn renew(&self) -> bool {
        let lease = self.lease();
        let renew_after = lease * 2 / 3;
        match self.lease_state(renew_after) {
            LeaseState::NotLeader | LeaseState::Fresh => return true,
            // A sole voter sends no message that would wake it, and its clock would appear stalled.
            LeaseState::SoleVoter => {
                if self.quiescence.is_quiesced() && self.quiescence.wake() {
                    metrics::wakeup("proposal");
                }
                return true;
            }
            LeaseState::Stale => {}
        }
        if self.quiescence.wake() {
            metrics::wakeup("proposal");
        }
        // An error means that the group has stopped, which the proposal then reports.
        let _ = self.raft.trigger().heartbeat().await;
        let mut data = self.raft.data_metrics();
        let acked = async {
            while self.lease_state(renew_after) == LeaseState::Stale {
                if data.changed().await.is_err() {
                    return;
                }
            }
        };
        let _ = tokio::time::timeout(lease, acked).await;
        self.lease_state(lease) != LeaseState::Stale
    }
}

/// Timestamps proposals and submits them to openraft in order, until the group is dropped.
pub(super) async fn forward_proposals(
    lease_keeper: LeaseKeeper,
    time: Arc<ClusterTime>,
    id: u64,
    mut waiting: WaitingProposals,
    mut fencer: BackupFencer,
) {
    let raft = lease_keeper.raft.clone();
    while let Some(Proposal {
        term,
        payload,
        commands,
        accepted,
    }) = waiting.next().await
    {
        let has_lease = lease_keeper.renew().await;
        let (responder, outcome) = ProgressResponder::complete_only();
        if !has_lease {
            responder.on_complete(Err(ClientWriteError::ForwardToLeader(ForwardToLeader::empty())));
            let _ = accepted.send(outcome);
            continue;
        }
        let leader = LeaderId::new(term, id);
        if let Some(fence) = fencer.before_proposal(term) {
            let format = lease_keeper.cluster_version.entry_format();
            let fence = EncodedPayload::splice(fence, Vec::new(), format, time.timestamp_us());
            // An error means that the group has stopped, which the proposal then reports.
            let _ = raft.write(fence).with_leader(leader).await;
        }
        let submitted = raft
            .write(EncodedPayload::splice(
                payload,
                commands,
                lease_keeper.cluster_version.entry_format(),
                time.timestamp_us(),
            ))
            .with_leader(leader)
            .responder(responder)
            .await;
        if submitted.is_ok() {
            metrics::proposed_entry();
            // The proposal stands even if its proposer is gone.
            let _ = accepted.send(outcome);
        }
    }
}
