//! Repairs on a shard that always has a close coming up.

use crate::common::{TestCluster, open_auction};
use placement::{MapChange, NodeId, ShardId};
use raft_store::RaftOptions;
use std::time::Duration;

const SHARD: ShardId = ShardId(1);
const AUCTION_MS: u64 = 10_000;

/// Starts overlapping short auctions until it is dropped.
async fn run_auctions(cluster: &TestCluster) {
    for n in 1..=u32::MAX {
        open_auction(cluster, &format!("lot-{n}"), AUCTION_MS).await;
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

async fn assert_rebuilt_after(change: fn(NodeId) -> MapChange) {
    let mut cluster = TestCluster::with_nodes(4, 1, RaftOptions::default());
    cluster.start_all().await;
    open_auction(&cluster, "lot-0", AUCTION_MS).await;
    let (dead, _) = cluster.map().replicas_of(SHARD)[2];
    cluster.crash(dead.0).await;
    let has_new_meta_leader = |cluster: &TestCluster| {
        let mut groups = cluster.statuses().into_iter().flat_map(|(_, groups)| groups);
        cluster.leader_of(ShardId::META).is_some() && groups.all(|group| group.leader != Some(dead))
    };
    cluster.wait_until("the survivors lead", has_new_meta_leader).await;
    let repair = async {
        cluster.change_map(change(dead)).await;
        let replaced = |cluster: &TestCluster| cluster.map().replica_on(SHARD, dead).is_none();
        cluster
            .wait_until("the dead node's replica is replaced", replaced)
            .await;
    };
    tokio::select! {
        () = run_auctions(&cluster) => unreachable!("the auction loop never returns"),
        () = repair => {}
    }
    assert_eq!(cluster.map().replicas_of(SHARD).len(), 3);
    cluster.wait_for_agreement(SHARD).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_replica_is_rebuilt_during_back_to_back_auctions() {
    assert_rebuilt_after(MapChange::MarkLost).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_node_is_decommissioned_during_back_to_back_auctions() {
    assert_rebuilt_after(MapChange::Decommission).await;
}
