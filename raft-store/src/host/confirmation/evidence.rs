//! Decides from the other nodes' responses what a restarted replica may have forgotten. This module is sans-IO.
//!
//! A committed entry is on a majority of the voters. If a majority also has intact disks, one intact voter has it. So
//! the longest log among *all* voters has every committed entry, and the highest vote covers every promise that counted.
//!
//! Fewer responses suffice if they are from confirmed voters that follow one leader, and every quorum has one of those.
//! That leader must respond too, because it may have counted this replica's copy of an entry that no follower has yet.

use crate::types::{LeaderId, LogId, Membership};
use placement::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// The Raft state of an open replica.
#[derive(Clone, Debug)]
pub(super) struct Position {
    pub(super) replica: u64,
    pub(super) vote: LeaderId,
    pub(super) last_log: Option<LogId>,
    pub(super) membership: Membership,
    pub(super) is_confirmed: bool,
}

impl Position {
    fn has_member(&self, replica: u64) -> bool {
        self.membership.get_node(&replica).is_some()
    }

    /// A replica whose snapshot is corrupt may have a log, but no membership.
    fn knows_members(&self) -> bool {
        self.membership.nodes().next().is_some()
    }

    fn has_voter(&self, replica: u64) -> bool {
        let mut configs = self.membership.get_joint_config().iter();
        configs.any(|voters| voters.contains(&replica))
    }

    fn node_of(&self, replica: u64) -> Option<NodeId> {
        self.membership.get_node(&replica).map(|member| member.node())
    }
}

/// One node's response about one group. The default is that of a node without data.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeResponse {
    pub(super) position: Option<Position>,
    /// A replica that the node has, but has not opened yet.
    pub(super) unopened: Option<u64>,
    /// The replicas that the node's cluster map places on it, and the last id that the map has issued.
    pub(super) placed: Vec<u64>,
    pub(super) last_replica_id: u64,
    /// The nodes that an operator has given up, and that this one has not seen since.
    pub(super) given_up: Vec<NodeId>,
}

impl NodeResponse {
    fn position_of(&self, replica: u64) -> Option<&Position> {
        self.position.as_ref().filter(|position| position.replica == replica)
    }

    /// Whether this is all that can be learned from `replica`: its position, or that its data is lost. A replica that
    /// has moved away proves instead that the group has other voters now.
    fn accounts_for(&self, replica: u64) -> bool {
        let has_moved = replica <= self.last_replica_id && !self.placed.contains(&replica);
        self.position_of(replica).is_some() || !(has_moved || self.unopened == Some(replica))
    }
}

/// An upper bound on what the replica had promised and acknowledged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct UpperBound {
    pub(super) vote: LeaderId,
    pub(super) last_log: Option<LogId>,
    /// The node that has that log, unless the group has removed this replica and will send it nothing.
    pub(super) holder: Option<NodeId>,
}

/// The latest response of each node since this process started.
pub(super) type Responses = BTreeMap<NodeId, NodeResponse>;

/// Returns the bound for the replica at `own`, or the nodes whose responses are missing. Those are none if the replica is
/// new, and no leader has added it yet.
pub(super) fn upper_bound(own: &Position, responses: &Responses) -> Result<UpperBound, Vec<NodeId>> {
    let newest = newest_position(own, responses);
    let configs = newest.membership.get_joint_config();
    if configs.iter().all(BTreeSet::is_empty) {
        return Err(Vec::new());
    }
    let response_of = |replica: u64| responses.get(&newest.node_of(replica)?);
    let position_of = |replica: &u64| response_of(*replica)?.position_of(*replica);
    let is_missing = |replica: u64| {
        replica != own.replica && !response_of(replica).is_some_and(|response| response.accounts_for(replica))
    };
    let positions = || configs.iter().flatten().filter_map(position_of);
    let confirmed_vote = |position: &Position| position.is_confirmed.then_some(position.vote);
    let leader = positions().filter_map(confirmed_vote).max();
    let is_leader_missing = leader.is_some_and(|id| newest.has_voter(id.node_id) && is_missing(id.node_id));
    let mut missing = BTreeSet::new();
    for voters in configs {
        let votes = voters.iter().filter_map(position_of).filter_map(confirmed_vote);
        let confirmed = votes.filter(|vote| Some(*vote) == leader).count();
        if is_leader_missing || confirmed * 2 < voters.len() {
            let replicas = voters.iter().copied().filter(|replica| is_missing(*replica));
            missing.extend(replicas.filter_map(|replica| newest.node_of(replica)));
        }
    }
    if !missing.is_empty() {
        return Err(missing.into_iter().collect());
    }
    // A learner's log does not count, because it cannot be elected to supply its entries.
    let electable = positions().filter(|position| position.has_voter(position.replica));
    let longest = electable
        .chain([own])
        .max_by_key(|position| position.last_log)
        .unwrap_or(own);
    Ok(UpperBound {
        vote: positions().map(|position| position.vote).fold(own.vote, Ord::max),
        last_log: longest.last_log,
        holder: longest
            .node_of(longest.replica)
            .filter(|_| newest.has_member(own.replica)),
    })
}

/// Whether an earlier override still covers `missing`: all other voters say so, and they are a majority. A node that
/// has returned since was confirmed by at least one of them that has an intact disk, and that one knows of the return.
pub(super) fn are_given_up(own: &Position, responses: &Responses, missing: &[NodeId]) -> bool {
    if missing.is_empty() {
        return false;
    }
    let newest = newest_position(own, responses);
    let agrees = |node: &NodeId| {
        let response = responses.get(node);
        response.is_some_and(|response| missing.iter().all(|node| response.given_up.contains(node)))
    };
    newest.membership.get_joint_config().iter().all(|voters| {
        let nodes = voters.iter().filter_map(|replica| newest.node_of(*replica));
        let others: Vec<NodeId> = nodes.filter(|node| !missing.contains(node)).collect();
        others.len() * 2 > voters.len() && others.iter().all(agrees)
    })
}

/// Whether the node of `leader` has lost that replica's data, or an operator has given up on that node.
pub(super) fn is_leader_lost(own: &Position, leader: LeaderId, responses: &Responses) -> bool {
    let replica = leader.node_id;
    let response = own.node_of(replica).and_then(|node| responses.get(&node));
    let is_lost = |response: &NodeResponse| response.position_of(replica).is_none() && response.accounts_for(replica);
    replica != own.replica && response.is_some_and(is_lost)
}

/// The longest log of the group, whose membership is the one to ask. The groups before and after a restore share no
/// replica, and so ignore each other.
fn newest_position<'a>(own: &'a Position, responses: &'a Responses) -> &'a Position {
    let mut newest = own;
    loop {
        let mut positions = responses.values().filter_map(|response| response.position.as_ref());
        let newer = positions.find(|other| {
            let is_same_group = newest.has_member(other.replica) || other.has_member(own.replica);
            is_same_group && other.knows_members() && (other.last_log > newest.last_log || !newest.knows_members())
        });
        match newer {
            Some(newer) => newest = newer,
            None => return newest,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{ReplicaNode, Vote};

    /// Replica `n` is on node `n`. All follow replica 2 in term 5.
    fn position(replica: u64, index: u64, voters: &[u64]) -> Position {
        let leader_id = Vote::new(5, 2).leader_id;
        let members = voters.iter().chain([&replica]);
        let nodes: BTreeMap<_, _> = members.map(|id| (*id, ReplicaNode(*id))).collect();
        Position {
            replica,
            vote: leader_id,
            last_log: Some(LogId { leader_id, index }),
            membership: Membership::new(vec![voters.iter().copied().collect()], nodes).unwrap(),
            is_confirmed: true,
        }
    }

    fn responses(positions: impl IntoIterator<Item = Position>) -> Responses {
        let mut responses = Responses::new();
        for position in positions {
            let response = responses.entry(NodeId(position.replica)).or_default();
            response.position = Some(position);
        }
        responses
    }

    /// The last index that replica 1 may have acknowledged, or the nodes that it waits for. Its log ends at 10.
    fn decide(voters: &[u64], responses: &Responses) -> Result<u64, Vec<u64>> {
        match upper_bound(&position(1, 10, voters), responses) {
            Ok(bound) => Ok(bound.last_log.unwrap().index),
            Err(missing) => Err(missing.iter().map(|node| node.0).collect()),
        }
    }

    #[test]
    fn one_of_three_voters_needs_both_others() {
        let voters = &[1, 2, 3];
        let mut known = responses([position(2, 12, voters)]);
        assert_eq!(decide(voters, &known), Err(vec![3]), "the leader may be deposed");
        known.extend(responses([position(3, 50, voters)]));
        assert_eq!(decide(voters, &known), Ok(50));
        assert_eq!(decide(&[1], &Responses::new()), Ok(10));
    }

    #[test]
    fn one_of_five_voters_needs_three_confirmed_ones_with_the_leader_or_all() {
        let voters = &[1, 2, 3, 4, 5];
        for (responders, restarted, decision) in [
            (&[2, 3, 4][..], None, Ok(20)),
            (&[3, 4, 5], None, Err(vec![2])),
            (&[2, 3], None, Err(vec![4, 5])),
            (&[2, 3, 4], Some(4), Err(vec![5])),
            (&[2, 3, 4, 5], Some(4), Ok(20)),
        ] {
            let known = responses(responders.iter().map(|replica| Position {
                is_confirmed: restarted != Some(*replica),
                ..position(*replica, 20, voters)
            }));
            assert_eq!(decide(voters, &known), decision, "{responders:?} {restarted:?}");
        }
    }

    #[test]
    fn a_leader_is_lost_only_if_its_node_responds_without_it() {
        let voters = &[1, 2, 3];
        let own = position(1, 10, voters);
        let is_lost = |known: Responses| is_leader_lost(&own, own.vote, &known);
        let opening = NodeResponse {
            unopened: Some(2),
            ..NodeResponse::default()
        };
        assert!(is_lost([(NodeId(2), NodeResponse::default())].into()));
        assert!(!is_lost([(NodeId(2), opening)].into()));
        assert!(!is_lost(responses([position(2, 12, voters)])));
        assert!(!is_lost(responses([position(3, 12, voters)])));
    }

    #[test]
    fn a_lost_replica_is_not_awaited_but_an_unopened_or_moved_one_is() {
        let voters = &[1, 2, 3];
        for (unopened, placed, decision) in [
            (None, vec![3], Ok(12)),
            (Some(3), vec![3], Err(vec![3])),
            (None, vec![], Err(vec![3])),
        ] {
            let mut known = responses([position(2, 12, voters)]);
            let response = NodeResponse {
                position: None,
                unopened,
                placed,
                last_replica_id: 9,
                given_up: Vec::new(),
            };
            known.insert(NodeId(3), response);
            assert_eq!(decide(voters, &known), decision);
        }
    }

    #[test]
    fn a_node_stays_given_up_only_if_all_other_voters_agree_and_are_a_majority() {
        // voters | missing | the nodes that have given those up
        for (voters, missing, agreeing, expected) in [
            (&[1, 2, 3][..], &[3][..], &[1, 2][..], true),
            (&[1, 2, 3], &[3], &[1], false),
            (&[1, 2, 3], &[3], &[2], false),
            (&[1, 2, 3], &[2, 3], &[1], false),
            (&[1, 2, 3], &[], &[1, 2], false),
            (&[1, 2, 3, 4, 5], &[4, 5], &[1, 2, 3], true),
            (&[1, 2, 3, 4, 5], &[5], &[1, 2, 3], false),
        ] {
            let present = voters.iter().filter(|id| !missing.contains(id));
            let mut known = responses(present.map(|id| position(*id, 10, voters)));
            let missing: Vec<NodeId> = missing.iter().copied().map(NodeId).collect();
            for id in agreeing {
                known.get_mut(&NodeId(*id)).unwrap().given_up.clone_from(&missing);
            }
            let own = position(1, 10, voters);
            assert_eq!(
                are_given_up(&own, &known, &missing),
                expected,
                "{missing:?} {agreeing:?}"
            );
        }
    }

    #[test]
    fn a_forgotten_membership_change_is_followed() {
        let before = &[1, 2, 3];
        let after = &[1, 4, 5];
        let mut known = responses([position(2, 10, before), position(3, 10, before), position(4, 30, after)]);
        assert_eq!(decide(before, &known), Err(vec![5]));
        known.extend(responses([position(5, 40, after)]));
        assert_eq!(decide(before, &known), Ok(40));
    }

    #[test]
    fn a_demoted_voter_reveals_its_successor() {
        let before = &[1, 2, 3];
        let known = responses([position(2, 10, before), position(3, 30, &[1, 2, 4])]);
        assert_eq!(decide(before, &known), Err(vec![4]));
    }

    #[test]
    fn a_candidate_does_not_stand_in_for_the_leader_that_the_others_follow() {
        let voters = &[1, 2, 3, 4, 5];
        let candidate = Position {
            vote: Vote::new(6, 5).leader_id,
            ..position(5, 10, voters)
        };
        let known = responses([position(3, 10, voters), position(4, 10, voters), candidate]);
        assert_eq!(decide(voters, &known), Err(vec![2]));
    }

    #[test]
    fn a_removed_replica_waits_for_no_node() {
        let known = responses([position(2, 30, &[2])]);
        assert_eq!(upper_bound(&position(1, 10, &[1, 2]), &known).unwrap().holder, None);
    }

    #[test]
    fn a_learner_and_a_replaced_group_are_ignored() {
        let voters = &[1, 2];
        let known = responses([
            position(2, 12, voters),
            position(3, 13, voters),
            position(7, 99, &[7, 8]),
        ]);
        assert_eq!(decide(voters, &known), Ok(12));
    }

    #[test]
    fn the_highest_vote_is_adopted_even_from_a_shorter_log() {
        let vote = Vote::new(9, 2).leader_id;
        let known = responses([Position {
            vote,
            ..position(2, 3, &[1, 2])
        }]);
        assert_eq!(upper_bound(&position(1, 10, &[1, 2]), &known).unwrap().vote, vote);
    }
}
