//! A cluster with the data of an older release: what it leaves alone while it waits, and its clocks while it migrates.

use crate::common::{TestCluster, bid, change_request, open_auction};
use placement::{ChangeRejection, MapChange, ModeChange, NodeId, ShardId};
use raft_store::state::cluster_version::MIN_CLUSTER_VERSION;
use raft_store::{ChangeError, RaftOptions};
use std::time::Duration;

const SHARD: ShardId = ShardId(1);
const OLD_VERSION: u32 = MIN_CLUSTER_VERSION - 1;
/// Longer than the compaction's poll interval and a clock's lead.
const OBSERVATION: Duration = Duration::from_millis(1_500);

async fn waiting_cluster() -> TestCluster {
    let eager = RaftOptions {
        snapshot_bytes: 1,
        ..RaftOptions::default()
    };
    let mut cluster = TestCluster::new(1, eager);
    cluster.initial_version = OLD_VERSION;
    for id in 1..=3 {
        cluster.start(id).await;
    }
    let have_maps = |cluster: &TestCluster| cluster.running.values().all(|node| node.host.map().borrow().epoch > 0);
    cluster.wait_until("every node has the map", have_maps).await;
    cluster
}

/// Waits until the shard has a leader without an epoch, which has applied its log. Returns the shard's time.
async fn wait_for_a_stopped_clock(cluster: &TestCluster) -> u64 {
    let mut top = None;
    let is_stopped = |cluster: &TestCluster| {
        let Some(leader) = cluster.leader_of(SHARD) else {
            return false;
        };
        let host = &cluster.running[&leader].host;
        let mut groups = host.status().into_iter();
        top = groups
            .find(|group| group.shard == SHARD && group.applied == group.last_log)
            .map(|group| group.top.0);
        top.is_some() && host.clock_readings().is_empty()
    };
    cluster.wait_until("the leader has no epoch", is_stopped).await;
    top.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_cluster_opens_no_shard_and_writes_no_snapshot() {
    let cluster = waiting_cluster().await;
    tokio::time::sleep(OBSERVATION).await;
    for (id, node) in &cluster.running {
        assert!(node.host.map().borrow().run_state.is_migrating);
        assert_eq!(node.host.status().len(), 1);
        assert!(!cluster.data_dir(*id).join("snapshots/shard-0000.snap").exists());
        let recorded = std::fs::read_to_string(cluster.data_dir(*id).join("format")).unwrap();
        assert_eq!(recorded.trim(), OLD_VERSION.to_string());
    }
    assert!(cluster.map().rebalance.moves.is_empty());
    let health = cluster.running[&1].host.cluster_health(&cluster.map()).await;
    assert_eq!(health.shards[&SHARD].availability, placement::Availability::Migrating);
    let decommission = change_request(MapChange::Decommission(NodeId(3)));
    let refusal = ChangeRejection::VersionTooLow {
        current: OLD_VERSION,
        required: MIN_CLUSTER_VERSION,
    };
    let outcome = cluster.running[&1].host.apply_change(decommission).await;
    assert_eq!(outcome, Err(ChangeError::Refused(refusal)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn giving_up_a_dead_node_covers_the_shards_that_open_later() {
    let mut cluster = waiting_cluster().await;
    for id in 1..=3 {
        cluster.crash(id).await;
    }
    cluster.start(1).await;
    cluster.start(2).await;
    cluster.give_up(3, 2).await;
    let has_leader = |cluster: &TestCluster| cluster.leader_of(ShardId::META).is_some();
    cluster.wait_until("shard 0 has a leader", has_leader).await;
    let host = cluster.running[&cluster.leader_of(ShardId::META).unwrap()].host.clone();
    cluster
        .wait_until("it has the map", |_| host.map().borrow().epoch > 0)
        .await;

    let upgrade = change_request(MapChange::Upgrade(MIN_CLUSTER_VERSION));
    let unreachable = ChangeError::Refused(ChangeRejection::Unreachable(NodeId(3)));
    assert_eq!(host.apply_change(upgrade.clone()).await, Err(unreachable));
    let mut abandon = change_request(MapChange::Abandon(NodeId(3)));
    abandon.force = Some("it has burnt".into());
    host.apply_change(abandon).await.unwrap();
    host.apply_change(upgrade).await.unwrap();
    wait_for_a_stopped_clock(&cluster).await;
    assert!(cluster.map().run_state.is_migrating);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_migration_takes_no_bidding_time_even_across_a_restart() {
    let mut cluster = TestCluster::start_three(1).await;
    let (_, lamp) = open_auction(&cluster, "lamp", 600_000).await;
    cluster.change_map(MapChange::Mode(ModeChange::BeginMigration)).await;
    wait_for_a_stopped_clock(&cluster).await;
    for id in 1..=3 {
        cluster.crash(id).await;
    }
    cluster.start_all().await;
    let stopped_at = wait_for_a_stopped_clock(&cluster).await;
    tokio::time::sleep(OBSERVATION).await;
    assert_eq!(wait_for_a_stopped_clock(&cluster).await, stopped_at);

    cluster.change_map(MapChange::Mode(ModeChange::FinishMigration)).await;
    assert_eq!(bid(&cluster, SHARD, &lamp, 1).await.outcome, Ok(()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raising_the_version_to_one_that_the_cluster_has_changes_nothing_and_needs_no_other_node() {
    let mut cluster = TestCluster::start_three(1).await;
    cluster.crash(3).await;
    for to in [1, MIN_CLUSTER_VERSION] {
        let plan = cluster.change_map(MapChange::Upgrade(to)).await;
        assert_eq!(plan.map.cluster_version(), cluster.map().cluster_version());
    }
    assert!(cluster.map().rebalance.audit_log.is_empty());
}
