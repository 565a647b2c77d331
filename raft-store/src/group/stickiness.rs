//! Leader stickiness (Raft dissertation, section 4.2.3): a follower grants no vote within a lease of its leader's last
//! message.
//!
//! openraft has this rule too, but its lease is fixed when the group opens, while ours follows the round trip. So
//! openraft is given the longest lease that can occur, and this module ends that lease when the real one has expired.
//! openraft cannot resume a lease within a term, so this module also rejects the votes.
//!
//! One rule keeps the long lease: a leader that has lost its quorum rejects votes until it ends. That delays an
//! election only if it needs the vote of a leader that receives requests but cannot send any.
//!
//! Safety does not depend on any of this, because there are no lease reads. A wrong guess costs one election.

use super::Group;
use crate::types::{TypeConfig, Vote};
use openraft::{
    async_runtime::watch::WatchReceiver,
    errors::RaftError,
    raft::{TransferLeaderRequest, VoteRequest, VoteResponse},
};
use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// A replica id that is never assigned.
pub(super) const NO_REPLICA: u64 = u64::MAX;

/// The newest leader that has sent an append, and when its latest one arrived.
#[derive(Default)]
pub(crate) struct LeaderContact(Mutex<Option<(Vote, Instant)>>);

impl LeaderContact {
    /// Records an append. One from a deposed leader is ignored.
    pub(crate) fn record(&self, leader: Vote) {
        let mut latest = self.0.lock();
        if latest.is_none_or(|(known, _)| leader >= known) {
            *latest = Some((leader, Instant::now()));
        }
    }

    /// Whether a replica whose durable vote is `vote` has heard from its leader within `lease`.
    fn is_within(&self, lease: Duration, vote: Vote) -> bool {
        let latest = *self.0.lock();
        latest.is_some_and(|(leader, at)| leader >= vote && at.elapsed() <= lease)
    }
}

impl Group {
    /// Whether the leader of `vote` has sent an append within its lease.
    pub(crate) fn has_leader_contact(&self, vote: Vote) -> bool {
        self.leader_contact.is_within(self.lease(), vote)
    }

    /// The rejection of a vote or pre-vote request while the leader's lease lasts. `None` lets openraft decide.
    pub(crate) async fn reject_within_lease(&self) -> Option<VoteResponse<TypeConfig>> {
        let vote = self.raft.server_metrics().borrow_watched().vote;
        if self.has_leader_contact(vote) {
            let last = self.raft.data_metrics().borrow_watched().last_log;
            return Some(VoteResponse::new(vote, last, false));
        }
        self.end_openraft_lease(vote).await;
        None
    }

    /// Votes in the election of a leadership transfer or a forced campaign, to which no lease applies.
    ///
    /// openraft waives its lease only if the request names the leader that this replica follows. The wire format has a
    /// flag instead, because a replica that missed the last election would otherwise refuse for the longest lease.
    pub(crate) async fn vote_in_transfer(
        &self,
        mut request: VoteRequest<TypeConfig>,
    ) -> Result<VoteResponse<TypeConfig>, RaftError<TypeConfig>> {
        // The metrics have only the durable vote, which may be older.
        let followed = self.raft.with_raft_state(|state| *state.vote_ref()).await?;
        request.leadership_transfer_from = Some(followed);
        self.raft.vote(request).await
    }

    /// Lets openraft campaign and grant votes, unless its vote is no longer `vote`. A leadership transfer to another
    /// replica has exactly this effect on a follower.
    pub(crate) async fn end_openraft_lease(&self, vote: Vote) {
        if vote.committed {
            let transfer = TransferLeaderRequest::new(vote, NO_REPLICA, None);
            // An error means that the group has stopped, which the caller's next request reports.
            let _ = self.raft.handle_transfer_leader(transfer).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_the_current_leader_renews_the_lease() {
        let (contact, lease) = (LeaderContact::default(), Duration::from_millis(300));
        let (old, current) = (Vote::new_committed(4, 1), Vote::new_committed(5, 2));
        assert!(!contact.is_within(lease, current), "no message since the restart");
        contact.record(current);
        tokio::time::advance(lease).await;
        assert!(contact.is_within(lease, current));
        assert!(contact.is_within(lease, old), "the new vote is not durable yet");
        assert!(!contact.is_within(lease, Vote::new(6, 3)), "it has voted since");
        contact.record(old);
        tokio::time::advance(Duration::from_millis(1)).await;
        assert!(!contact.is_within(lease, current));
    }
}
