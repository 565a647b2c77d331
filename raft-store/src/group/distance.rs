//! A group's distances: the round trips from this replica to its farthest member and to a quorum.

use super::{Group, RaftHandle};
use crate::{config::loss_allowance, transport::peers::PeerConnections};
use openraft::async_runtime::watch::WatchReceiver;
use std::time::Duration;

/// The allowance of the round trip to the group's farthest member. Learners count, because the leader's heartbeats
/// follow its slowest follower. Lost members count too, so that a lease does not shrink when its leader is suspected.
pub(super) fn member_allowance_ms(raft: &RaftHandle, peers: &PeerConnections) -> u64 {
    if peers.round_trips.is_lan() {
        return 0;
    }
    let members = raft.server_metrics().borrow_watched().membership_config.clone();
    let is_member = |node| members.nodes().any(|(_, member)| member.node() == node);
    peers.round_trips.farthest_ms(is_member)
}

/// The allowance within which a majority of `voters` responds, given those of the live ones. Without a live majority it
/// is that of the farthest live voter.
fn majority_allowance_ms(mut live_ms: Vec<u64>, voters: usize) -> u64 {
    live_ms.sort_unstable();
    live_ms.get(voters / 2).or(live_ms.last()).copied().unwrap_or(0)
}

impl Group {
    /// The allowance that the group's timers follow: that of the round trip to its farthest member.
    pub(crate) fn member_allowance_ms(&self) -> u64 {
        member_allowance_ms(&self.raft, &self.peers)
    }

    /// What a timeout that waits for the group's members adds at a distance.
    pub(crate) fn loss_allowance(&self) -> Duration {
        loss_allowance(self.member_allowance_ms())
    }

    /// The current length of the group's leader lease, which is also its election timeout.
    pub(crate) fn lease(&self) -> Duration {
        self.lease_keeper.lease()
    }

    /// The allowance of the round trip from this replica to a majority of the voters, counting only live ones.
    pub(crate) fn quorum_allowance_ms(&self) -> u64 {
        if self.peers.round_trips.is_lan() {
            return 0;
        }
        let of_set = |voters: Vec<(u64, placement::NodeId)>| {
            let live = voters.iter().filter(|(_, node)| !self.peers.is_lost(*node));
            let live_ms = live.map(|(_, node)| self.peers.round_trips.allowance_ms(*node));
            majority_allowance_ms(live_ms.collect(), voters.len())
        };
        self.voters().into_iter().map(of_set).max().unwrap_or(0)
    }

    /// The allowance of the round trip to the farthest live shard node, whether or not it has a replica of this group.
    pub(crate) fn peer_allowance_ms(&self) -> u64 {
        self.peers.round_trips.farthest_ms(|node| !self.peers.is_lost(node))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quorum_is_as_far_as_the_last_voter_that_it_needs() {
        for (live_ms, voters, expected) in [
            (&[0][..], 1, 0),
            (&[275, 0, 151], 3, 151),
            (&[0, 0, 275], 3, 0),
            // The near follower is down.
            (&[0, 275], 3, 275),
            (&[0, 0, 151, 207], 4, 151),
            (&[0, 0, 151, 151, 275], 5, 151),
            (&[0, 151], 5, 151),
            (&[], 3, 0),
        ] {
            assert_eq!(majority_allowance_ms(live_ms.to_vec(), voters), expected, "{live_ms:?}");
        }
    }
}
