//! Decides whether a shard can commit. Every tool that reports health or guards an operation calls [`shard_health`].
//!
//! A shard can commit if it has a leader that reaches a majority of each voter set, counting only replicas that are open
//! and confirmed. A live node proves nothing about its replicas, and neither does a remembered leader: a quiesced one
//! keeps its role after it has lost its followers.

use crate::{ClusterMap, NodeId, ObservedCluster, ObservedGroup, ReplicaId, ShardId, quorum::is_quorum};
use std::{collections::BTreeMap, time::Duration};

/// Whether a shard can commit, or the reason why it cannot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Availability {
    /// It can commit.
    Available,
    /// A quorum is up, but no leader reaches one. That is normal during an election.
    NoLeader,
    /// A quorum is open, but restarted replicas are not confirmed yet.
    Unconfirmed,
    /// Too few of its voters are open.
    NoQuorum,
    /// It is fenced for a restore or an unsafe recovery.
    Fenced,
    /// It is closed until the cluster has upgraded itself.
    Migrating,
}

impl Availability {
    /// Every value.
    pub const ALL: [Availability; 6] = [
        Availability::Available,
        Availability::NoLeader,
        Availability::Unconfirmed,
        Availability::NoQuorum,
        Availability::Fenced,
        Availability::Migrating,
    ];

    /// The name in the API.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Availability::Available => "available",
            Availability::NoLeader => "no_leader",
            Availability::Unconfirmed => "unconfirmed",
            Availability::NoQuorum => "no_quorum",
            Availability::Fenced => "restoring",
            Availability::Migrating => "upgrading",
        }
    }
}

/// The result of [`shard_health`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShardHealth {
    /// Whether the shard can commit.
    pub availability: Availability,
    /// Its leader. Set only if it can commit.
    pub leader: Option<NodeId>,
    /// The nodes whose placed replica is unreachable, closed, unconfirmed or stalled. If the shard has too few replicas,
    /// also the nodes that are to get one.
    pub offline: Vec<NodeId>,
}

impl ShardHealth {
    /// Whether the shard can commit.
    #[must_use]
    pub fn can_commit(&self) -> bool {
        self.availability == Availability::Available
    }

    /// Whether it can commit and has all its replicas.
    #[must_use]
    pub fn is_fully_replicated(&self) -> bool {
        self.can_commit() && self.offline.is_empty()
    }

    /// Whether it is down by accident, and no election can help.
    #[must_use]
    pub fn lacks_quorum(&self) -> bool {
        matches!(self.availability, Availability::Unconfirmed | Availability::NoQuorum)
    }

    /// Whether a quorum still has its data, which an unsafe recovery would discard.
    #[must_use]
    pub fn has_open_quorum(&self) -> bool {
        use Availability::{Available, NoLeader, Unconfirmed};
        matches!(self.availability, Available | NoLeader | Unconfirmed)
    }

    /// Why the shard cannot commit, or which replicas it lacks. `None` if it is fully replicated.
    #[must_use]
    pub fn problem(&self) -> Option<String> {
        let nodes: Vec<String> = self.offline.iter().map(|node| format!("node {}", node.0)).collect();
        let nodes = nodes.join(" and ");
        let cause = match self.availability {
            Availability::Available if self.offline.is_empty() => return None,
            Availability::Available => return Some(format!("no replica is up on {nodes}")),
            Availability::NoLeader => "no leader".to_owned(),
            Availability::Unconfirmed => "restarted replicas wait for the other voters".to_owned(),
            Availability::NoQuorum if self.offline.is_empty() => "no quorum of the voters of a move".to_owned(),
            Availability::NoQuorum => format!("no quorum, because no replica is up on {nodes}"),
            Availability::Fenced => "offline for a restore or recovery".to_owned(),
            Availability::Migrating => "closed for the upgrade".to_owned(),
        };
        Some(format!("cannot commit: {cause}"))
    }
}

/// A restarted replica that cannot take part in its shard until other nodes respond.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct VoterWait {
    /// The replica's shard.
    pub shard: ShardId,
    /// Its node.
    pub node: NodeId,
    /// The nodes that it waits for.
    pub missing: Vec<NodeId>,
    /// The time since it began to wait for them.
    pub waited: Duration,
}

/// Whether `shard` can commit, according to the nodes' reports.
#[must_use]
pub fn shard_health(map: &ClusterMap, observed: &ObservedCluster, shard: ShardId) -> ShardHealth {
    let placed = map.replicas_of(shard);
    let placed_voters = vec![placed.iter().map(|(_, replica)| *replica).collect()];
    let group = observed.groups.get(&shard);
    // The placement lags behind the membership during a move, so it is the last resort.
    let configs = group.map(|group| &group.voters).or(observed.memberships.get(&shard));
    let configs = configs.unwrap_or(&placed_voters);
    let is_up = |replica| observed.voting_node(shard, replica).is_some();
    let is_open = |replica| observed.node_running(shard, replica).is_some();
    let leader = group.filter(|group| observed.reaches_quorum(shard, group));
    let is_stalled = |replica: &ReplicaId| observed.stalled.contains(replica);
    let open_voters = || configs.iter().flatten().filter(|replica| is_open(**replica));
    let is_stalled_everywhere = open_voters().any(is_stalled) && open_voters().all(is_stalled);
    let availability = if map.is_fenced(shard) {
        Availability::Fenced
    } else if leader.is_some() {
        Availability::Available
    } else if is_stalled_everywhere {
        Availability::NoQuorum
    } else if is_quorum(configs, is_up) {
        Availability::NoLeader
    } else if is_quorum(configs, is_open) {
        Availability::Unconfirmed
    } else if map.run_state.is_migrating && !placed.iter().any(|(_, replica)| is_open(*replica)) {
        Availability::Migrating
    } else {
        Availability::NoQuorum
    };
    let offline = placed
        .iter()
        .filter(|(_, replica)| !is_up(*replica) || is_stalled(replica));
    let mut offline: Vec<NodeId> = offline.map(|(node, _)| *node).collect();
    let target = map
        .rebalance
        .target
        .get(&shard)
        .filter(|target| target.len() > placed.len());
    offline.extend(
        target
            .into_iter()
            .flatten()
            .filter(|node| map.replica_on(shard, **node).is_none()),
    );
    offline.sort_unstable();
    ShardHealth {
        availability,
        leader: leader.map(|group| group.leader).filter(|_| !map.is_fenced(shard)),
        offline,
    }
}

/// One line for each distinct [`ShardHealth::problem`], with the shards that have it.
pub fn describe_problems<'a>(shards: impl IntoIterator<Item = (&'a ShardId, &'a ShardHealth)>) -> Vec<String> {
    let mut by_problem: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (shard, health) in shards {
        if let Some(problem) = health.problem() {
            by_problem.entry(problem).or_default().push(shard.0.to_string());
        }
    }
    let describe = |(problem, ids): (String, Vec<String>)| match &ids[..] {
        [id] => format!("shard {id}: {problem}"),
        _ => format!("shards {}: {problem}", ids.join(", ")),
    };
    by_problem.into_iter().map(describe).collect()
}

impl ObservedCluster {
    /// The reports that the nodes would give if they ran those of the map's replicas for which `is_up` holds.
    #[must_use]
    pub fn presumed(map: &ClusterMap, is_up: impl Fn(ShardId, NodeId, ReplicaId) -> bool) -> ObservedCluster {
        let mut observed = ObservedCluster::default();
        for &shard in map.placement.keys() {
            for (node, replica) in map.members_of(shard) {
                if is_up(shard, node, replica) {
                    observed.open_replicas.entry(node).or_default().insert(shard, replica);
                }
            }
        }
        observed
    }

    /// The node that has the replica open, and can write to its disk.
    pub(crate) fn node_running(&self, shard: ShardId, replica: ReplicaId) -> Option<NodeId> {
        let mut nodes = self
            .open_replicas
            .iter()
            .filter(|(node, _)| !self.hung_disks.contains(node));
        nodes.find_map(|(node, open)| (open.get(&shard) == Some(&replica)).then_some(*node))
    }

    /// The replica's node, if the replica is open and confirmed.
    pub(crate) fn voting_node(&self, shard: ShardId, replica: ReplicaId) -> Option<NodeId> {
        let node = self.node_running(shard, replica);
        node.filter(|_| !self.unconfirmed.contains(&replica))
    }

    /// Whether the group's leader is up, and in contact with a quorum.
    fn reaches_quorum(&self, shard: ShardId, group: &ObservedGroup) -> bool {
        let own = self.open_replicas.get(&group.leader).and_then(|open| open.get(&shard));
        let lost = self.lost_peers.get(&group.leader);
        let is_reached = |replica| {
            let node = self.voting_node(shard, replica);
            node.is_some_and(|node| lost.is_none_or(|lost| !lost.contains(&node)))
        };
        own.is_some_and(|replica| is_reached(*replica)) && is_quorum(&group.voters, is_reached)
    }
}

#[cfg(test)]
mod tests {
    use super::Availability::{Available, Fenced, Migrating, NoLeader, NoQuorum, Unconfirmed};
    use super::*;
    use crate::{Placement, RecoveryFence, RecoverySource};
    use std::collections::BTreeSet;

    const SHARD: ShardId = ShardId(1);

    fn voters(ids: &[u64]) -> BTreeSet<ReplicaId> {
        ids.iter().copied().map(ReplicaId).collect()
    }

    /// Replica `n` is placed on node `n`, for 1 to 3. The nodes in `up` run theirs, and node 1 claims to lead.
    fn cluster(up: &[u64]) -> (ClusterMap, ObservedCluster) {
        let mut map = ClusterMap::default();
        let replicas = (1..=3).map(|id| (NodeId(id), ReplicaId(id))).collect();
        map.placement.insert(SHARD, Placement { replicas });
        let mut observed = ObservedCluster::default();
        for &id in up {
            let open = [(SHARD, ReplicaId(id))].into();
            observed.open_replicas.insert(NodeId(id), open);
        }
        let group = ObservedGroup {
            leader: NodeId(1),
            voters: vec![voters(&[1, 2, 3])],
            ..ObservedGroup::default()
        };
        observed.groups.insert(SHARD, group);
        (map, observed)
    }

    fn availability(map: &ClusterMap, observed: &ObservedCluster) -> Availability {
        let health = shard_health(map, observed, SHARD);
        assert_eq!(health.leader.is_some(), health.can_commit());
        health.availability
    }

    #[test]
    fn a_leader_needs_a_majority_of_open_replicas() {
        for (up, expected, problem) in [
            (&[1, 2, 3][..], Available, None),
            (&[1, 2], Available, Some("no replica is up on node 3")),
            (&[2, 3], NoLeader, Some("cannot commit: no leader")),
            (
                &[1],
                NoQuorum,
                Some("cannot commit: no quorum, because no replica is up on node 2 and node 3"),
            ),
        ] {
            let (map, observed) = cluster(up);
            assert_eq!(availability(&map, &observed), expected, "{up:?}");
            assert_eq!(shard_health(&map, &observed, SHARD).problem().as_deref(), problem);
        }
    }

    #[test]
    fn neither_a_closed_replica_nor_a_learner_on_a_live_node_counts() {
        let (map, mut observed) = cluster(&[1]);
        observed.open_replicas.insert(NodeId(2), [].into());
        observed.open_replicas.insert(NodeId(3), [(SHARD, ReplicaId(9))].into());
        observed.groups.get_mut(&SHARD).unwrap().learners = voters(&[9]);
        assert_eq!(availability(&map, &observed), NoQuorum);
        assert!(!shard_health(&map, &observed, SHARD).has_open_quorum());
    }

    #[test]
    fn an_unconfirmed_replica_does_not_commit_but_rules_out_a_recovery() {
        let (map, mut observed) = cluster(&[1, 2]);
        observed.unconfirmed = voters(&[2]);
        assert_eq!(availability(&map, &observed), Unconfirmed);
        assert!(shard_health(&map, &observed, SHARD).has_open_quorum());
    }

    #[test]
    fn a_leader_that_is_cut_off_from_its_followers_cannot_commit() {
        let (map, mut observed) = cluster(&[1, 2, 3]);
        observed.lost_peers.insert(NodeId(1), [NodeId(2)].into());
        assert_eq!(availability(&map, &observed), Available);
        observed.lost_peers.insert(NodeId(1), [NodeId(2), NodeId(3)].into());
        assert_eq!(availability(&map, &observed), NoLeader);
    }

    #[test]
    fn a_joint_configuration_needs_both_majorities_with_or_without_a_leader() {
        let joint = vec![voters(&[1, 2, 3]), voters(&[1, 2, 3, 4])];
        for (up, led, leaderless) in [(&[1, 2][..], NoQuorum, NoQuorum), (&[1, 2, 4], Available, NoLeader)] {
            let (map, mut observed) = cluster(up);
            observed.groups.get_mut(&SHARD).unwrap().voters.clone_from(&joint);
            assert_eq!(availability(&map, &observed), led, "{up:?}");
            observed.groups.clear();
            observed.memberships.insert(SHARD, joint.clone());
            assert_eq!(availability(&map, &observed), leaderless, "{up:?}");
        }
    }

    #[test]
    fn a_recovered_shard_lacks_the_replicas_of_its_target() {
        let (mut map, mut observed) = cluster(&[1]);
        map.placement.get_mut(&SHARD).unwrap().replicas.truncate(1);
        map.rebalance.target.insert(SHARD, (1..=3).map(NodeId).collect());
        observed.groups.get_mut(&SHARD).unwrap().voters = vec![voters(&[1])];
        let problem = shard_health(&map, &observed, SHARD).problem();
        assert_eq!(problem.as_deref(), Some("no replica is up on node 2 and node 3"));
    }

    #[test]
    fn a_shard_that_is_closed_on_purpose_is_not_up() {
        let (mut map, observed) = cluster(&[]);
        map.run_state.is_migrating = true;
        assert_eq!(availability(&map, &observed), Migrating);
        let (mut map, observed) = cluster(&[1, 2, 3]);
        let fence = RecoveryFence {
            node: NodeId(1),
            replica: ReplicaId(9),
            source: RecoverySource::Backup,
            reason: String::new(),
            since_ms: 0,
        };
        map.rebalance.fenced.insert(SHARD, fence);
        assert_eq!(availability(&map, &observed), Fenced);
    }
}
