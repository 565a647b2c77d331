//! Tells the local replicas how far away the farthest edge is, so that it can resend its bids within a grace period.

use placement::{NodeId, roster::Roster};
use raft_store::Host;
use std::sync::Arc;
use tokio::sync::watch;

/// The longest round trip to `node` that an edge reports. Draining edges count, because they still carry bids.
fn farthest_edge_ms(roster: &Roster, node: NodeId) -> u32 {
    let edges = roster.members.values().filter(|member| member.roles.edge);
    edges.map(|edge| edge.round_trip_ms(node)).max().unwrap_or(0)
}

#[erased::boxed]
pub async fn run(me: NodeId, host: Host, mut roster: watch::Receiver<Arc<Roster>>) {
    loop {
        let round_trip_ms = farthest_edge_ms(&roster.borrow_and_update(), me);
        host.set_edge_round_trip_ms(round_trip_ms);
        if roster.changed().await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use placement::roster::Member;

    #[test]
    fn only_edges_count_and_only_their_distance_to_this_node() {
        let member = |id, roles: &str, to_first_ms, to_second_ms| Member {
            id: NodeId(id),
            roles: roles.parse().unwrap(),
            round_trips: [(NodeId(1), to_first_ms), (NodeId(2), to_second_ms)].into(),
            ..Member::default()
        };
        let members = [
            member(3, "shard,edge", 130, 20),
            member(4, "edge", 240, 15),
            member(5, "shard,sfu", 300, 300),
        ];
        let roster = Roster {
            members: members.map(|member| (member.id, member)).into(),
        };
        let farthest = [1, 2, 3].map(|node| farthest_edge_ms(&roster, NodeId(node)));
        assert_eq!(farthest, [240, 20, 0]);
    }
}
