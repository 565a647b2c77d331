//! Combines the nodes' reports into the input of `placement::shard_health` and of the reconciler.

use super::NodeReport;
use placement::{ClusterMap, NodeId, ObservedCluster, ReplicaId, ShardId, VoterWait};
use proto::cluster::v1 as pb;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// What decides whether a node's open replicas count towards a quorum.
#[derive(Default)]
pub(crate) struct VotingStatus {
    pub(crate) unconfirmed: BTreeSet<ReplicaId>,
    pub(crate) stalled: BTreeSet<ReplicaId>,
    /// The voter sets of each open replica that has any.
    pub(crate) memberships: BTreeMap<ShardId, Vec<BTreeSet<ReplicaId>>>,
    pub(crate) lost_peers: BTreeSet<NodeId>,
    pub(crate) waits: Vec<VoterWait>,
    pub(crate) is_disk_hung: bool,
}

pub(super) fn voters_to_proto(configs: &[BTreeSet<ReplicaId>]) -> Vec<pb::VoterSet> {
    let encode = |voters: &BTreeSet<ReplicaId>| pb::VoterSet {
        replicas: voters.iter().map(|replica| replica.0).collect(),
    };
    configs.iter().map(encode).collect()
}

pub(super) fn voters_from_proto(configs: &[pb::VoterSet]) -> Vec<BTreeSet<ReplicaId>> {
    let decode = |voters: &pb::VoterSet| voters.replicas.iter().copied().map(ReplicaId).collect();
    configs.iter().map(decode).collect()
}

impl VotingStatus {
    pub(super) fn to_proto(&self) -> pb::VotingStatus {
        let memberships = self.memberships.iter().map(|(shard, configs)| pb::GroupVoters {
            shard: shard.0,
            voters: voters_to_proto(configs),
        });
        let waits = self.waits.iter().map(|wait| pb::VoterWait {
            shard: wait.shard.0,
            missing: wait.missing.iter().map(|node| node.0).collect(),
            waited_ms: crate::config::millis(wait.waited),
        });
        pb::VotingStatus {
            unconfirmed: self.unconfirmed.iter().map(|replica| replica.0).collect(),
            stalled: self.stalled.iter().map(|replica| replica.0).collect(),
            memberships: memberships.collect(),
            lost_peers: self.lost_peers.iter().map(|node| node.0).collect(),
            waits: waits.collect(),
            is_disk_hung: self.is_disk_hung,
        }
    }

    pub(super) fn from_proto(node: NodeId, proto: pb::VotingStatus) -> VotingStatus {
        let membership = |group: &pb::GroupVoters| (ShardId(group.shard), voters_from_proto(&group.voters));
        let waits = proto.waits.into_iter().map(|wait| VoterWait {
            shard: ShardId(wait.shard),
            node,
            missing: wait.missing.into_iter().map(NodeId).collect(),
            waited: Duration::from_millis(wait.waited_ms),
        });
        VotingStatus {
            unconfirmed: proto.unconfirmed.into_iter().map(ReplicaId).collect(),
            stalled: proto.stalled.into_iter().map(ReplicaId).collect(),
            memberships: proto.memberships.iter().map(membership).collect(),
            lost_peers: proto.lost_peers.into_iter().map(NodeId).collect(),
            waits: waits.collect(),
            is_disk_hung: proto.is_disk_hung,
        }
    }
}

/// Where the reports disagree about a group's leader or voters, the longest log wins.
pub(crate) fn observe(map: &ClusterMap, reports: &BTreeMap<NodeId, NodeReport>) -> ObservedCluster {
    let mut observed = ObservedCluster::default();
    let mut replicas = Vec::new();
    for (&node, report) in reports {
        observed.applied_versions.insert(node, report.map_version);
        observed.open_replicas.insert(node, report.replicas.clone());
        observed.unconfirmed.extend(&report.voting.unconfirmed);
        observed.stalled.extend(&report.voting.stalled);
        observed.lost_peers.insert(node, report.voting.lost_peers.clone());
        observed.hung_disks.extend(report.voting.is_disk_hung.then_some(node));
        observed.short_of_disk.extend(report.is_short_of_disk.then_some(node));
        for &shard in report.led.keys().chain(report.voting.memberships.keys()) {
            // A node with an old map may still run a replica of the group that a restore has replaced.
            let is_current = report.replicas.get(&shard).is_some_and(|&replica| {
                replica.0 > map.last_replica_id || map.members_of(shard).any(|member| member == (node, replica))
            });
            replicas.push((is_current, report.tails.get(&shard), shard, report));
        }
    }
    replicas.sort_by_key(|(is_current, tail, ..)| (*is_current, *tail));
    for (is_current, _, shard, report) in replicas {
        if let Some(led) = report.led.get(&shard) {
            observed.groups.insert(shard, led.facts.clone());
        }
        if let Some(configs) = report.voting.memberships.get(&shard).filter(|_| is_current) {
            observed.memberships.insert(shard, configs.clone());
        }
    }
    observed
}

#[cfg(test)]
mod tests {
    use super::*;
    use placement::Placement;

    const SHARD: ShardId = ShardId(1);

    /// A node that runs `replica`, and takes it for the only voter.
    fn report(replica: u64, last_index: u64) -> NodeReport {
        let mut report = NodeReport::default();
        report.replicas.insert(SHARD, ReplicaId(replica));
        report.tails.insert(SHARD, (1, last_index));
        let configs = vec![[ReplicaId(replica)].into()];
        report.voting.memberships.insert(SHARD, configs);
        report
    }

    #[test]
    fn the_voters_are_those_of_the_longest_log_that_the_map_has_not_replaced() {
        let mut map = ClusterMap {
            last_replica_id: 9,
            ..ClusterMap::default()
        };
        let replicas = vec![(NodeId(1), ReplicaId(7)), (NodeId(2), ReplicaId(8))];
        map.placement.insert(SHARD, Placement { replicas });
        let reports = [(1, report(7, 20)), (2, report(8, 10)), (3, report(4, 99))];
        let observed = observe(&map, &reports.map(|(node, report)| (NodeId(node), report)).into());
        assert_eq!(observed.memberships[&SHARD], [BTreeSet::from([ReplicaId(7)])]);
    }
}
