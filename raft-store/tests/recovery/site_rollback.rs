//! Starting hosts compare their logs with the backup store, after a long outage of it or during a move (G26).

use crate::common::{TIMEOUT, TestCluster, bid, open_auction};
use crate::storage::stale_log::copy_dir;
use placement::{MapChange, MoveStep, NodeId, ShardId};
use raft_store::{LogBatch, RaftOptions};
use std::time::Duration;

const SHARD: ShardId = ShardId(1);

/// The first batch in which a leader continues the stored log, or reports that it cannot.
async fn next_batch(cluster: &TestCluster) -> LogBatch {
    let collect = async {
        loop {
            for node in cluster.running.values() {
                let batch = node.host.collect_log(1 << 20).await;
                if batch.diverged.is_some() || !batch.shards.is_empty() {
                    return batch;
                }
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, collect).await.unwrap()
}

async fn crash_all(cluster: &mut TestCluster) {
    for node in 1..=3 {
        cluster.crash(node).await;
    }
}

async fn batch_after_outage(is_rolled_back: bool) -> LogBatch {
    let options = RaftOptions {
        snapshot_bytes: 1,
        keep_bytes: 0,
        // Memory pressure purges even the entries that are not backed up.
        log_memory_bytes: 1,
        backup_hold: Duration::ZERO,
        ..RaftOptions::default()
    };
    let mut cluster = TestCluster::new(1, options);
    cluster.starts_unverified = true;
    cluster.start_all().await;
    let (_, lot) = open_auction(&cluster, "bowl", 3_600_000).await;
    next_batch(&cluster).await;
    crash_all(&mut cluster).await;
    for disk in (1..=3).map(|node| cluster.data_dir(node)) {
        copy_dir(&disk, &disk.with_extension("image"));
    }
    cluster.start_all().await;
    for n in 0..20 {
        assert_eq!(bid(&cluster, SHARD, &lot, n).await.outcome, Ok(()));
    }
    let stored = next_batch(&cluster).await;
    crash_all(&mut cluster).await;
    if is_rolled_back {
        for disk in (1..=3).map(|node| cluster.data_dir(node)) {
            std::fs::remove_dir_all(&disk).unwrap();
            copy_dir(&disk.with_extension("image"), &disk);
        }
    }

    cluster.start_all().await;
    cluster.wait_for_agreement(SHARD).await;
    cluster.crash(3).await;
    for n in 20..40 {
        assert_eq!(bid(&cluster, SHARD, &lot, n).await.outcome, Ok(()));
    }
    let is_compacted = |cluster: &TestCluster| {
        let mut groups = cluster.statuses().into_iter().flat_map(|(_, groups)| groups);
        groups.all(|group| group.shard != SHARD || group.purged > stored.shards[0].position.end_index)
    };
    cluster.wait_until("the logs are compacted", is_compacted).await;
    cluster.crash(1).await;
    cluster.crash(2).await;
    cluster.start_all().await;

    cluster.running.values().for_each(|node| node.host.log_stored(&stored));
    next_batch(&cluster).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rollback_is_found_after_a_node_failure_compaction_and_a_restart() {
    assert_eq!(Box::pin(batch_after_outage(true)).await.diverged, Some(SHARD));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_same_outage_without_a_rollback_continues_the_backup() {
    assert_eq!(Box::pin(batch_after_outage(false)).await.diverged, None);
}

async fn begin_session(cluster: &TestCluster) {
    let begin = async {
        while cluster.map().cluster_id == 0 {
            for node in cluster.running.values() {
                node.host.enable_log_backup(0);
                node.host.join_backup_session().await;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, begin).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_empty_replica_of_a_held_move_does_not_keep_its_node_unverified() {
    let mut cluster = TestCluster::start_three(1).await;
    open_auction(&cluster, "bowl", 3_600_000).await;
    begin_session(&cluster).await;
    let stored = next_batch(&cluster).await;
    cluster.running.values().for_each(|node| node.host.log_stored(&stored));

    cluster.change_map(MapChange::PauseRebalance).await;
    cluster.starts_unverified = true;
    cluster.join(4).await;
    let host = &cluster.running[&4].host;
    cluster
        .wait_until("node 4 has the map", |_| host.map().borrow().epoch > 0)
        .await;
    cluster.move_breakpoint.set(SHARD, MoveStep::Planned);
    cluster.change_map(MapChange::Drain(NodeId(3))).await;
    cluster.change_map(MapChange::ResumeRebalance).await;
    cluster
        .wait_until("node 4 has a replica", |_| host.digest(SHARD).is_some())
        .await;

    host.enable_log_backup(0);
    assert!(host.is_unverified());
    tokio::time::timeout(TIMEOUT, host.rule_out_rollback()).await.unwrap();
}
