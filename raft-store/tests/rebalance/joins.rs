//! Repeated joins of one node id.

use crate::common::{TestCluster, change_request};
use placement::{ChangeRejection, MapChange, NodeId};
use raft_store::ChangeError;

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
