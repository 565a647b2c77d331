//! Finds the replica to ask about a shard, through any node. `Host::cluster_health` tells whether it can commit.
//!
//! A node learns a shard's leader from its own replica, or from the clock readings of an active shard. For an idle shard
//! without a local replica it knows nothing, so it asks the nodes that hold the replicas.

use super::NodeAdmin;
use futures_util::future::join_all;
use placement::{ClusterMap, NodeId, ShardId};
use proto::cluster::v1::{Replica, StatusReply};
use router::ports::ShardClocks as _;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Bounds the delay that a hung peer adds until the failure detector marks it as down.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// For each shard, the most authoritative report of a remote replica.
#[derive(Default)]
pub(crate) struct ReplicaReports(BTreeMap<ShardId, Replica>);

impl ReplicaReports {
    fn new(replicas: impl Iterator<Item = Replica>) -> ReplicaReports {
        let mut replicas: Vec<Replica> = replicas.collect();
        // The last report of a shard wins: the highest term, then one that knows the leader, then the furthest applied.
        replicas.sort_by_key(|replica| (replica.term, replica.leader.is_some(), replica.applied));
        let mut best = BTreeMap::new();
        best.extend(replicas.into_iter().map(|replica| (ShardId(replica.shard), replica)));
        ReplicaReports(best)
    }

    pub(crate) fn get(&self, shard: ShardId) -> Option<&Replica> {
        self.0.get(&shard)
    }
}

impl NodeAdmin {
    /// The last known leader of one shard.
    #[erased::boxed]
    pub async fn leader(&self, shard: ShardId) -> Option<NodeId> {
        let map = self.map.borrow().clone();
        match self.remote_reports(&map, [shard]).await.get(shard) {
            Some(replica) => replica.leader.map(NodeId),
            None => self.shards.leader(shard),
        }
    }

    /// Reports on those of `shards` that have no replica on this node. Sends no request if there are none.
    pub(crate) async fn remote_reports(
        &self,
        map: &ClusterMap,
        shards: impl IntoIterator<Item = ShardId>,
    ) -> ReplicaReports {
        let is_remote = |shard: &ShardId| self.shards.leaders.get(*shard).is_none();
        let remote: BTreeSet<ShardId> = shards.into_iter().filter(is_remote).collect();
        let replicas = remote.iter().flat_map(|shard| map.replicas_of(*shard));
        let holders: BTreeSet<NodeId> = replicas.map(|(node, _)| *node).collect();
        let statuses = self.peer_statuses(holders, REPORT_TIMEOUT).await;
        let replicas = statuses.into_iter().flat_map(|status| status.replicas);
        ReplicaReports::new(replicas.filter(|replica| remote.contains(&ShardId(replica.shard))))
    }

    /// The status of each other live node among `nodes` that responds within `timeout`.
    pub(crate) async fn peer_statuses(
        &self,
        nodes: impl IntoIterator<Item = NodeId>,
        timeout: Duration,
    ) -> Vec<StatusReply> {
        let mut requests = Vec::new();
        for node in nodes {
            if node != self.shards.me
                && self.peers.is_alive(node)
                && let Ok(peer) = self.peers.get(node)
            {
                requests.push(async move { tokio::time::timeout(timeout, peer.status()).await.ok()?.ok() });
            }
        }
        join_all(requests).await.into_iter().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deposed_leader_is_overruled_by_a_higher_term() {
        let report = |term, leader| Replica {
            shard: 7,
            term,
            leader,
            ..Replica::default()
        };
        let leader = |reports: Vec<Replica>| ReplicaReports::new(reports.into_iter()).get(ShardId(7))?.leader;
        assert_eq!(leader(vec![report(3, Some(2)), report(2, Some(1))]), Some(2));
        assert_eq!(leader(vec![report(3, Some(2)), report(3, None)]), Some(2));
        assert_eq!(leader(vec![report(2, Some(1)), report(3, None)]), None);
    }
}
