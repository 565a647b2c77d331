//! How the roster's round trips affect routing: which replica serves reads, and how long a request may take. Pure.
//!
//! On a LAN the roster has no round trips, and neither depends on it.

use placement::{NodeId, roster::Roster};
use std::time::Duration;

/// Sorts a shard's replicas for reads and feeds.
///
/// A follower has each event later than the leader, so it comes first only if it is much nearer. One such follower is
/// enough: if it lags, its neighbours probably do too.
pub(super) fn sort_replicas(
    nodes: &mut [NodeId],
    roster: &Roster,
    me: NodeId,
    leader: Option<NodeId>,
    is_reachable: impl Fn(NodeId) -> bool,
) {
    let own = roster.get(me);
    let round_trip_ms = |node| own.map_or(0, |own| own.round_trip_ms(node));
    let is_near = |node| {
        own.zip(leader)
            .is_some_and(|(own, leader)| own.is_much_nearer(node, leader))
    };
    let near = nodes
        .iter()
        .copied()
        .filter(|node| is_near(*node) && is_reachable(*node));
    let nearest = near.min_by_key(|node| (*node != me, round_trip_ms(*node)));
    nodes.sort_by_key(|&node| {
        (
            node != me,
            Some(node) != nearest,
            Some(node) != leader,
            round_trip_ms(node),
        )
    });
}

/// The time that a command for `leader` spends between regions: from this node and back, and to the leader's farthest
/// peer and back for the commit.
pub(super) fn travel_time(roster: &Roster, me: NodeId, leader: NodeId) -> Duration {
    let request_ms = roster.get(me).map_or(0, |own| own.round_trip_ms(leader));
    let commit_ms = roster
        .get(leader)
        .and_then(|node| node.round_trips.values().copied().max());
    Duration::from_millis(u64::from(request_ms) + u64::from(commit_ms.unwrap_or(0)))
}

/// Like `travel_time`, but closer to the usual time than to the longest: only the shard's replicas take part in a commit.
pub(super) fn commit_time(roster: &Roster, me: NodeId, leader: NodeId, replicas: &[NodeId]) -> Duration {
    let round_trip_ms = |from, to| roster.get(from).map_or(0, |member| member.round_trip_ms(to));
    let commit_ms = replicas.iter().map(|replica| round_trip_ms(leader, *replica)).max();
    Duration::from_millis(u64::from(round_trip_ms(me, leader)) + u64::from(commit_ms.unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use placement::roster::Member;

    const ME: NodeId = NodeId(9);

    /// Each row is a node and its round trips.
    fn roster(rows: &[(NodeId, &[(u64, u32)])]) -> Roster {
        let member = |(id, round_trips): &(NodeId, &[(u64, u32)])| {
            let member = Member {
                id: *id,
                round_trips: round_trips.iter().map(|(node, ms)| (NodeId(*node), *ms)).collect(),
                ..Member::default()
            };
            (*id, member)
        };
        let members = rows.iter().map(member).collect();
        Roster { members }
    }

    /// The order of replicas 1 to 4, of which node 3 leads.
    fn order(round_trips: &[(u64, u32)], down: &[u64]) -> [u64; 4] {
        let (mut nodes, roster) = ([1, 2, 3, 4].map(NodeId), roster(&[(ME, round_trips)]));
        sort_replicas(&mut nodes, &roster, ME, Some(NodeId(3)), |node| !down.contains(&node.0));
        nodes.map(|node| node.0)
    }

    #[test]
    fn one_near_live_follower_precedes_a_distant_leader() {
        assert_eq!(order(&[], &[]), [3, 1, 2, 4], "a LAN");
        assert_eq!(order(&[(1, 240), (3, 180)], &[]), [2, 3, 4, 1]);
        assert_eq!(order(&[(1, 240), (3, 180)], &[2]), [4, 3, 2, 1]);
        assert_eq!(order(&[(1, 240), (2, 130), (3, 180), (4, 130)], &[]), [3, 2, 4, 1]);
    }

    #[test]
    fn a_command_travels_to_the_leader_and_to_its_peers() {
        let roster = roster(&[(ME, &[(1, 240)]), (NodeId(1), &[(2, 130), (3, 180)]), (NodeId(4), &[])]);
        assert_eq!(travel_time(&roster, ME, NodeId(1)), Duration::from_millis(420));
        assert_eq!(travel_time(&roster, ME, NodeId(4)), Duration::ZERO);
        let commit = commit_time(&roster, ME, NodeId(1), &[NodeId(1), NodeId(2)]);
        assert_eq!(commit, Duration::from_millis(370));
        assert_eq!(travel_time(&Roster::default(), ME, NodeId(1)), Duration::ZERO);
    }
}
