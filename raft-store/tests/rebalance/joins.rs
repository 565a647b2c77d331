//! Joins of a node whose id is known, or whose disk is nearly full.

use crate::common::{TestCluster, change_request};
use placement::{ChangeRejection, MapChange, NodeId};
use raft_store::ChangeError;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_gets_no_replica_until_it_has_disk_space() {
    let mut cluster = TestCluster::start_three(4).await;
    cluster.short_of_disk = Some(4);
    cluster.join(4).await;
    let is_blocked = |cluster: &TestCluster| {
        let mut reasons = cluster
            .running
            .values()
            .flat_map(|node| node.host.move_blockers().into_values());
        reasons.any(|reason| reason.starts_with("node 4 is short of disk space"))
    };
    cluster.wait_until("the plan says why it waits", is_blocked).await;
    assert_eq!(cluster.map().rebalance.last_move_id, 0);

    cluster.stop(4).await;
    cluster.short_of_disk = None;
    cluster.start(4).await;
    let has_replica = |cluster: &TestCluster| cluster.map().shards_on(NodeId(4)).next().is_some();
    cluster.wait_until("node 4 has a replica", has_replica).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_shards_can_join_again_only_while_it_is_stopped() {
    let mut cluster = TestCluster::start_three(1).await;
    cluster.change_map(MapChange::PauseRebalance).await;
    cluster.join(4).await;
    let has_map = |cluster: &TestCluster| cluster.running[&4].host.map().borrow().nodes.contains_key(&NodeId(4));
    cluster.wait_until("node 4 has the map", has_map).await;
    let map = cluster.running[&4].host.map().borrow().clone();
    let join = MapChange::Join(map.nodes[&NodeId(4)].clone());

    let host = &cluster.running[&1].host;
    let refusal = host.apply_change(change_request(join.clone())).await.err();
    let id_in_use = ChangeRejection::NodeIdInUse(NodeId(4));
    assert_eq!(refusal, Some(ChangeError::Refused(id_in_use)));

    cluster.stop(4).await;
    let rejoined = cluster.change_map(join).await.map;
    assert!(rejoined.newest_meta_replica(NodeId(4)) > map.newest_meta_replica(NodeId(4)));
}
