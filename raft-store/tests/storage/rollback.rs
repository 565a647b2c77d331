//! A node starts from an old copy of its disk, in place or as a clone (G27, G28).

use super::stale_log::copy_dir;
use crate::common::{TIMEOUT, TestCluster, bid, change_request, open_auction};
use crate::replication::clock_skew::transfer_leadership;
use auction::AuctionId;
use placement::{MapChange, NodeId, ShardId};
use raft_store::{GroupStatus, Host, OpenError, Options, ReadConsistency};
use std::{path::PathBuf, time::Duration};

const SHARD: ShardId = ShardId(1);
/// Several election timeouts, within which a replica that was going to vote would have.
const ELECTIONS: Duration = Duration::from_secs(2);

async fn cluster_with_lot() -> (TestCluster, AuctionId) {
    let cluster = TestCluster::start_three(1).await;
    let (_, lot) = open_auction(&cluster, "lot", 3_600_000).await;
    cluster.wait_for_agreement(SHARD).await;
    (cluster, lot)
}

async fn wait_until_ready(cluster: &TestCluster) {
    let is_ready = |cluster: &TestCluster| cluster.running.values().all(|node| node.host.ready());
    cluster.wait_until("the running nodes are ready", is_ready).await;
}

/// Copies the disk of node 2, which is restarted for that.
async fn take_image(cluster: &mut TestCluster) -> PathBuf {
    let image = cluster.dir.path().join("image");
    cluster.crash(2).await;
    copy_dir(&cluster.data_dir(2), &image);
    cluster.start(2).await;
    wait_until_ready(cluster).await;
    image
}

/// Leaves three bids only on node 1, which is down. Node 2 has forgotten them, and node 3 never had them.
/// Also returns the last index of node 1.
async fn forget_three_bids() -> (TestCluster, AuctionId, u64) {
    let (mut cluster, lot) = cluster_with_lot().await;
    let image = take_image(&mut cluster).await;
    cluster.crash(3).await;
    for n in 5..8 {
        assert_eq!(bid(&cluster, SHARD, &lot, n).await.outcome, Ok(()));
    }
    cluster.wait_for_agreement(SHARD).await;
    let log_end = crash_node_1(&mut cluster).await;
    cluster.crash(2).await;
    std::fs::remove_dir_all(cluster.data_dir(2)).unwrap();
    copy_dir(&image, &cluster.data_dir(2));
    cluster.start(2).await;
    cluster.start(3).await;
    let has_waited = |cluster: &TestCluster| {
        assert_eq!(cluster.leader_of(SHARD), None, "a leader was elected without the bids");
        let waits = cluster.running.values().flat_map(|node| node.host.voter_waits());
        let for_node_1 = waits.filter(|wait| wait.missing == [NodeId(1)] && wait.waited > ELECTIONS);
        for_node_1.count() == 4
    };
    cluster
        .wait_until("both replicas of both nodes wait for node 1", has_waited)
        .await;
    assert!(cluster.running.values().all(|node| !node.host.ready()));
    (cluster, lot, log_end)
}

async fn assert_all_have_bids(cluster: &TestCluster, lot: &AuctionId, count: u64) {
    wait_until_ready(cluster).await;
    cluster.wait_for_agreement(SHARD).await;
    for node in cluster.running.values() {
        let view = node.host.read(SHARD, lot, ReadConsistency::AtLeast(0)).await;
        assert_eq!(view.unwrap().bids, count);
    }
}

/// Restarts `nodes`, node 2 from an old copy of its disk and node 3 after lagging. Returns those that report a rollback.
async fn reported_rollbacks(leader: u64, nodes: &[u64]) -> Vec<u64> {
    let (mut cluster, lot) = cluster_with_lot().await;
    let image = take_image(&mut cluster).await;
    assert!(!cluster.running[&2].host.was_rolled_back(), "a crash is no rollback");
    transfer_leadership(&cluster, SHARD, leader).await;
    if nodes.contains(&3) {
        cluster.crash(3).await;
    }
    for n in 0..8 {
        assert_eq!(bid(&cluster, SHARD, &lot, n).await.outcome, Ok(()));
    }
    // The ticks of the live auction keep changing the marks, so the second change was read after the bids.
    for _ in 0..2 {
        let marks = |cluster: &TestCluster| std::fs::read(cluster.data_dir(1).join("wal-marks")).ok();
        let before = marks(&cluster);
        cluster
            .wait_until("node 1 stores its marks", |cluster| marks(cluster) != before)
            .await;
    }
    for node in nodes.iter().filter(|node| **node != 3) {
        cluster.crash(*node).await;
    }
    std::fs::remove_dir_all(cluster.data_dir(2)).unwrap();
    copy_dir(&image, &cluster.data_dir(2));
    for node in nodes {
        cluster.start(*node).await;
    }
    assert_all_have_bids(&cluster, &lot, 8).await;
    let reporting = cluster.running.iter().filter(|(_, node)| node.host.was_rolled_back());
    reporting.map(|(id, _)| *id).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rollback_is_reported_by_a_follower_and_by_a_leader() {
    assert_eq!(reported_rollbacks(1, &[2]).await, [2]);
    assert_eq!(reported_rollbacks(2, &[2]).await, [2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_of_all_nodes_tells_a_rollback_from_a_lag() {
    assert_eq!(reported_rollbacks(1, &[1, 2, 3]).await, [2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolled_back_and_a_lagging_replica_wait_for_the_one_that_has_the_bids() {
    let (mut cluster, lot, _) = forget_three_bids().await;
    cluster.start(1).await;
    assert!(bid(&cluster, SHARD, &lot, 2).await.outcome.is_err(), "a lower bid");
    assert_all_have_bids(&cluster, &lot, 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_an_override_the_replica_that_has_the_bids_stops_and_stays_stopped() {
    let (mut cluster, lot, _) = forget_three_bids().await;
    for node in cluster.running.values() {
        assert_eq!(node.host.stop_waiting_for(&[NodeId(9)]), []);
        assert_eq!(node.host.stop_waiting_for(&[NodeId(1)]), [ShardId::META, SHARD]);
    }
    assert_eq!(bid(&cluster, SHARD, &lot, 2).await.outcome, Ok(()));

    cluster.start(1).await;
    let failed = tokio::time::timeout(TIMEOUT, cluster.running[&1].host.failed()).await;
    assert!(failed.unwrap().contains("[diverged]"));
    cluster.crash(1).await;
    assert!(matches!(
        Host::open(cluster.options(1)).await,
        Err(OpenError::Diverged(_))
    ));
    assert_all_have_bids(&cluster, &lot, 1).await;

    // Its files still have the three bids.
    cluster.crash(2).await;
    cluster.crash(3).await;
    std::fs::remove_file(cluster.data_dir(1).join("diverged")).unwrap();
    cluster.start(1).await;
    let is_open = |cluster: &TestCluster| cluster.running[&1].host.digest(SHARD).is_some();
    cluster.wait_until("the replica is open", is_open).await;
    let view = cluster.running[&1].host.read(SHARD, &lot, ReadConsistency::AtLeast(0));
    assert_eq!(view.await.unwrap().bids, 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_override_loses_nothing_if_no_disk_was_rolled_back() {
    let (mut cluster, lot) = cluster_with_lot().await;
    // The leader survives with the longest log, so it must step down for the raised term and be elected again.
    let restarted = cluster.leader_of(SHARD).unwrap_or(1) % 3 + 1;
    let missing = restarted % 3 + 1;
    cluster.crash(restarted).await;
    assert_eq!(bid(&cluster, SHARD, &lot, 0).await.outcome, Ok(()));
    cluster.crash(missing).await;
    cluster.start(restarted).await;
    cluster.stop_waiting_for(missing, 2).await;
    assert_eq!(bid(&cluster, SHARD, &lot, 1).await.outcome, Ok(()));
    cluster.start(missing).await;
    assert_all_have_bids(&cluster, &lot, 2).await;
}

/// Node 1 is down and given up, after a restart of node 3.
async fn cluster_without_node_1() -> (TestCluster, AuctionId) {
    let (mut cluster, lot) = cluster_with_lot().await;
    cluster.crash(1).await;
    cluster.crash(3).await;
    cluster.start(3).await;
    cluster.give_up(1, 2).await;
    assert_eq!(bid(&cluster, SHARD, &lot, 0).await.outcome, Ok(()));
    (cluster, lot)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_stays_given_up_through_a_restart_and_a_power_cut_until_it_returns() {
    let (mut cluster, lot) = cluster_without_node_1().await;
    for (n, nodes) in [(1, &[3][..]), (2, &[2, 3])] {
        for node in nodes {
            cluster.crash(*node).await;
        }
        for node in nodes {
            cluster.start(*node).await;
        }
        assert_eq!(bid(&cluster, SHARD, &lot, n).await.outcome, Ok(()));
    }
    cluster.start(1).await;
    assert_all_have_bids(&cluster, &lot, 3).await;
    for node in [2, 3] {
        assert!(!cluster.data_dir(node).join("given-up-node-1").exists());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_snapshot_does_not_give_up_a_node_that_has_returned() {
    let (mut cluster, lot) = cluster_without_node_1().await;
    let image = take_image(&mut cluster).await;
    cluster.start(1).await;
    assert_all_have_bids(&cluster, &lot, 1).await;
    cluster.crash(3).await;
    assert_eq!(bid(&cluster, SHARD, &lot, 1).await.outcome, Ok(()));
    cluster.crash(1).await;
    cluster.crash(2).await;
    std::fs::remove_dir_all(cluster.data_dir(2)).unwrap();
    copy_dir(&image, &cluster.data_dir(2));
    cluster.start(2).await;
    cluster.start(3).await;
    assert_eq!(cluster.running[&2].host.given_up_nodes(), [NodeId(1)]);
    let has_waited = |cluster: &TestCluster| {
        let waits = cluster.running.values().flat_map(|node| node.host.voter_waits());
        waits.filter(|wait| wait.waited > 2 * ELECTIONS).count() == 4
    };
    cluster.wait_until("all replicas keep waiting", has_waited).await;
    cluster.start(1).await;
    assert_all_have_bids(&cluster, &lot, 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_power_cut_that_also_takes_a_disk_needs_no_operator() {
    let (mut cluster, lot) = cluster_with_lot().await;
    cluster.crash(3).await;
    assert_eq!(bid(&cluster, SHARD, &lot, 0).await.outcome, Ok(()));
    cluster.crash(1).await;
    cluster.crash(2).await;
    std::fs::remove_dir_all(cluster.data_dir(2)).unwrap();
    cluster.start_all().await;
    assert_eq!(bid(&cluster, SHARD, &lot, 1).await.outcome, Ok(()));
    assert_all_have_bids(&cluster, &lot, 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clone_stops_and_leaves_its_original_in_the_quorum() {
    let (mut cluster, lot) = cluster_with_lot().await;
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let options = Options {
        dir: take_image(&mut cluster).await,
        address: Some(listener.local_addr().unwrap().to_string()),
        ..cluster.options(2)
    };
    cluster.crash(3).await;
    let clone = Host::open(options).await.unwrap();
    assert_eq!(bid(&cluster, SHARD, &lot, 0).await.outcome, Ok(()));
    let failed = tokio::time::timeout(TIMEOUT, clone.failed()).await;
    assert!(failed.unwrap().contains("[duplicate_node]"));
    assert!(!clone.is_confirmed());
    clone.halt().await;
    assert_eq!(bid(&cluster, SHARD, &lot, 1).await.outcome, Ok(()));
    cluster.start(3).await;
    assert_all_have_bids(&cluster, &lot, 2).await;
}

/// Restarts nodes 2 and 3 in turn, and ends their waits for node 1. From then on they retain no log.
async fn override_twice(cluster: &mut TestCluster) {
    cluster.raft.snapshot_bytes = 1;
    cluster.raft.keep_bytes = 0;
    for node in [2, 3] {
        cluster.crash(node).await;
        cluster.start(node).await;
        cluster.stop_waiting_for(1, 2).await;
        wait_until_ready(cluster).await;
    }
}

fn shard_status(cluster: &TestCluster, node: u64) -> Option<GroupStatus> {
    let groups = cluster.running[&node].host.status();
    groups.into_iter().find(|group| group.shard == SHARD)
}

/// Bids until nodes 2 and 3 have purged the entry after `index`.
async fn compact_past(cluster: &TestCluster, lot: &AuctionId, index: u64) {
    let has_purged = |node| shard_status(cluster, node).is_some_and(|group| group.purged > index);
    let bidding = async {
        for n in (10..).take_while(|_| !(has_purged(2) && has_purged(3))) {
            bid(cluster, SHARD, lot, n).await;
        }
    };
    tokio::time::timeout(TIMEOUT, bidding).await.unwrap();
}

/// Moves the replica of node 1, which is down, to a new node.
async fn replace_node_1(cluster: &mut TestCluster) {
    wait_until_ready(cluster).await;
    let mut request = change_request(MapChange::MarkLost(NodeId(1)));
    request.force = Some("its successor follows".into());
    cluster.running[&2].host.apply_change(request).await.unwrap();
    cluster.join(4).await;
    let is_replaced = |cluster: &TestCluster| cluster.map().assigned_replica(SHARD, NodeId(1)).is_none();
    cluster.wait_until("the replica is replaced", is_replaced).await;
}

/// The second start lacks the marker, so it stops only if the first has kept the lost entries.
async fn assert_node_1_stops_and_keeps_its_log(cluster: &mut TestCluster) {
    for _ in 0..2 {
        cluster.start(1).await;
        let failed = tokio::time::timeout(TIMEOUT, cluster.running[&1].host.failed()).await;
        assert!(failed.unwrap().contains("[diverged]"));
        cluster.crash(1).await;
        std::fs::remove_file(cluster.data_dir(1).join("diverged")).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_does_not_overwrite_the_bids_that_an_override_gave_up() {
    let (mut cluster, lot, log_end) = forget_three_bids().await;
    cluster.stop_waiting_for(1, 4).await;
    wait_until_ready(&cluster).await;
    override_twice(&mut cluster).await;
    compact_past(&cluster, &lot, log_end).await;
    // After these restarts, only the snapshot files tell of the first override.
    override_twice(&mut cluster).await;
    assert_node_1_stops_and_keeps_its_log(&mut cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replaced_replica_keeps_the_bids_that_an_override_gave_up() {
    let (mut cluster, ..) = forget_three_bids().await;
    cluster.stop_waiting_for(1, 4).await;
    replace_node_1(&mut cluster).await;
    assert_node_1_stops_and_keeps_its_log(&mut cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_overrides_that_lost_nothing_a_replica_accepts_a_snapshot() {
    let (mut cluster, lot) = cluster_with_lot().await;
    let log_end = crash_node_1(&mut cluster).await;
    override_twice(&mut cluster).await;
    compact_past(&cluster, &lot, log_end).await;
    cluster.start(1).await;
    wait_until_ready(&cluster).await;
    cluster.wait_for_agreement(SHARD).await;
}

/// Returns the last index of its log.
async fn crash_node_1(cluster: &mut TestCluster) -> u64 {
    let host = cluster.running[&1].host.clone();
    cluster.crash(1).await;
    host.status().iter().map(|group| group.last_log).max().unwrap()
}
