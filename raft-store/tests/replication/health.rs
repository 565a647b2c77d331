//! What the hosts report about a shard while it can commit, and while it cannot.

use crate::common::{TIMEOUT, TestCluster, bid, open_auction};
use placement::{Availability, MapChange, NodeId, ShardHealth, ShardId};
use std::time::Duration;

const SHARD: ShardId = ShardId(1);

/// Polls the cluster through `node` until `is_expected` holds.
async fn wait_for_health(cluster: &TestCluster, node: u64, is_expected: impl Fn(&ShardHealth) -> bool) {
    let host = &cluster.running[&node].host;
    let deadline = tokio::time::Instant::now() + TIMEOUT;
    loop {
        let map = host.map().borrow().clone();
        let health = host.cluster_health(&map).await;
        if health.shards.get(&SHARD).is_some_and(&is_expected) {
            return;
        }
        assert!(tokio::time::Instant::now() < deadline, "{health:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_remembered_leader_is_no_leader_after_a_restart_beside_a_dead_node() {
    let mut cluster = TestCluster::start_three(1).await;
    let (_, lot) = open_auction(&cluster, "lot", 3_600_000).await;
    wait_for_health(&cluster, 1, ShardHealth::is_fully_replicated).await;
    cluster.crash(3).await;
    wait_for_health(&cluster, 1, |health| {
        health.can_commit() && health.offline == [NodeId(3)]
    })
    .await;
    assert_eq!(bid(&cluster, SHARD, &lot, 0).await.outcome, Ok(()));

    let leader = cluster.leader_of(SHARD).unwrap();
    let follower = 3 - leader;
    cluster.crash(follower).await;
    cluster.start(follower).await;
    for node in [leader, follower] {
        wait_for_health(&cluster, node, |health| {
            health.availability == Availability::Unconfirmed
        })
        .await;
        let host = &cluster.running[&node].host;
        assert!(!host.ready() && host.local_health().is_total_outage());
    }
    cluster.start(3).await;
    wait_for_health(&cluster, leader, ShardHealth::is_fully_replicated).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_live_node_without_its_replica_does_not_complete_a_quorum() {
    let mut cluster = TestCluster::start_three(1).await;
    cluster.change_map(MapChange::PauseRebalance).await;
    cluster.crash(3).await;
    std::fs::remove_dir_all(cluster.data_dir(3)).unwrap();
    cluster.start(3).await;
    let has_map = |cluster: &TestCluster| cluster.running[&3].host.map().borrow().rebalance.paused;
    cluster.wait_until("node 3 has rejoined", has_map).await;
    wait_for_health(&cluster, 3, |health| {
        health.can_commit() && health.offline == [NodeId(3)]
    })
    .await;

    let leader = cluster.leader_of(SHARD).unwrap();
    cluster.crash(3 - leader).await;
    wait_for_health(&cluster, 3, |health| health.availability == Availability::NoQuorum).await;
    let host = cluster.running[&leader].host.clone();
    let knows_of_outage = |_: &TestCluster| host.is_peer_alive(NodeId(3)) && host.local_health().is_total_outage();
    cluster.wait_until("the heartbeats show it too", knows_of_outage).await;
    assert!(!host.ready() && host.shard_contact_lease().is_zero());
}
