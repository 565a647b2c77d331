//! The proposal forwarder, and the lease renewal that precedes each proposal.
//!
//! openraft rejects proposals if no quorum has acknowledged the leader within the lease, which is the normal state of a
//! quiesced shard. The forwarder then sends one heartbeat and waits for a quorum. That costs a round trip and wakes all
//! replicas.
//!
//! The forwarder is a single task, so proposals are logged in call order (see `group`). It does not retry: without a
//! quorum the proposal is rejected, and the client retries.

use super::Proposal;
use crate::{
    metrics,
    rest::Rest,
    server::Handle,
    types::{LeaderId, Logged},
    versions::Agreed,
};
use openraft::{
    Instant as _, ServerState, async_runtime::watch::WatchReceiver, impls::ProgressResponder, vote::RaftLeaderId,
};
use std::{sync::Arc, time::Duration};
use tokio::sync::mpsc;

/// Wakes a quiesced leader and renews its lease, so that openraft accepts its proposals.
#[derive(Clone)]
pub(super) struct Wake {
    pub(super) raft: Handle,
    pub(super) rest: Arc<Rest>,
    pub(super) lease: Duration,
    pub(super) agreed: Arc<Agreed>,
}

/// The state of this replica's leader lease.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Standing {
    /// Not the leader. openraft rejects the proposal itself.
    Follows,
    /// The leader is the only voter.
    Alone,
    /// A quorum acknowledged the leader recently.
    Fresh,
    /// The leader has no recent quorum acknowledgement.
    Stale,
}

impl Wake {
    fn standing(&self) -> Standing {
        let (leads, voters) = {
            let server = self.raft.server_metrics();
            let server = server.borrow_watched();
            let voters = server.membership_config.voter_ids().count();
            (server.state == ServerState::Leader, voters)
        };
        let fresh = || {
            let data = self.raft.data_metrics();
            let acked = data.borrow_watched().last_quorum_acked;
            acked.is_some_and(|at| at.elapsed() < self.lease * 2 / 3)
        };
        match leads {
            false => Standing::Follows,
            true if voters == 1 => Standing::Alone,
            true if fresh() => Standing::Fresh,
            true => Standing::Stale,
        }
    }

    /// If the lease is stale, sends a heartbeat and waits up to one lease period for a quorum.
    pub(super) async fn up(&self) {
        match self.standing() {
            Standing::Follows | Standing::Fresh => return,
            // A sole voter sends no message that would wake it, and its clock would appear stalled.
            Standing::Alone => {
                if self.rest.is_resting() && self.rest.stir() {
                    metrics::woken("proposal");
                }
                return;
            }
            Standing::Stale => {}
        }
        if self.rest.stir() {
            metrics::woken("proposal");
        }
        // An error means that the group has stopped, which the proposal then reports.
        let _ = self.raft.trigger().heartbeat().await;
        let mut data = self.raft.data_metrics();
        let acked = async {
            while self.standing() == Standing::Stale {
                if data.changed().await.is_err() {
                    return;
                }
            }
        };
        let _ = tokio::time::timeout(self.lease, acked).await;
    }
}

/// Submits proposals to openraft in order, until the group is dropped.
pub(super) async fn forward(wake: Wake, id: u64, mut waiting: mpsc::Receiver<Proposal>) {
    let raft = wake.raft.clone();
    while let Some(Proposal { term, payload, passed }) = waiting.recv().await {
        wake.up().await;
        let (responder, outcome) = ProgressResponder::complete_only();
        let leader = LeaderId::new(term, id);
        let taken = raft
            .write(Logged::in_format(payload, wake.agreed.format()))
            .with_leader(leader)
            .responder(responder)
            .await;
        if taken.is_ok() {
            // The proposal stands even if its proposer is gone.
            let _ = passed.send(outcome);
        }
    }
}
