//! Backups of all shards as of one timestamp, on real hosts.

use crate::common::{TestCluster, bid, open_auction};
use placement::ShardId;
use raft_store::{ArmError, BackupError, Host, ReadError, RestoreSource};

fn host(cluster: &TestCluster, node: u64) -> Host {
    cluster.running[&node].host.clone()
}

/// Arms every node, and returns the time once it has passed everywhere.
async fn begin(cluster: &TestCluster) -> u64 {
    let at_ms = host(cluster, 1).timestamp_us() / 1_000 + 1_000;
    for node in cluster.running.values() {
        node.host.arm_captures(at_ms).unwrap();
    }
    for node in cluster.running.values() {
        node.host.renew_captures(at_ms).await;
    }
    at_ms
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_capture_omits_later_writes_and_outlives_its_leader() {
    let mut cluster = TestCluster::start_three(2).await;
    let (shard, lamp) = open_auction(&cluster, "lamp", 600_000).await;
    assert_eq!(bid(&cluster, shard, &lamp, 1).await.outcome, Ok(()));
    let at_ms = begin(&cluster).await;
    assert_eq!(host(&cluster, 1).arm_captures(at_ms - 1), Err(ArmError::TooLate));
    assert_eq!(host(&cluster, 1).arm_captures(u64::MAX), Err(ArmError::TooEarly));

    // The other shard is idle, so only a leader can tell that nothing is missing.
    let mut served = 0;
    for node in 1..=3 {
        match host(&cluster, node).backup_as_of(ShardId(3 - shard.0), at_ms).await {
            Ok(backup) => served += backup.map_or(0, |_| 1),
            Err(error) => assert!(
                matches!(error, BackupError::Read(ReadError::NotLeader { .. })),
                "{error}"
            ),
        }
    }
    assert!(served >= 1);

    assert_eq!(bid(&cluster, shard, &lamp, 2).await.outcome, Ok(()));
    cluster.wait_for_agreement(shard).await;
    let leader = cluster.leader_of(shard).unwrap();
    let (expected, _) = host(&cluster, leader)
        .backup_as_of(shard, at_ms)
        .await
        .unwrap()
        .unwrap();
    cluster.crash(leader).await;
    cluster.start(leader).await;
    cluster.wait_for_agreement(shard).await;
    assert!(
        host(&cluster, leader)
            .backup_as_of(shard, at_ms)
            .await
            .unwrap()
            .is_none()
    );

    let follower = host(&cluster, leader % 3 + 1);
    let (summary, backup) = follower.backup_as_of(shard, at_ms).await.unwrap().unwrap();
    assert_eq!(summary, expected);
    follower.release_captures(at_ms);
    assert!(follower.backup_as_of(shard, at_ms).await.unwrap().is_none());

    let restored = follower.recover_shard(shard, RestoreSource::Backup(backup), "test", Some("a drill"));
    restored.await.unwrap();
    let again = bid(&cluster, shard, &lamp, 1).await;
    assert!(again.duplicate, "the earlier bid is in the backup");
    let again = bid(&cluster, shard, &lamp, 2).await;
    assert_eq!(
        (again.outcome, again.duplicate),
        (Ok(()), false),
        "the later bid is not"
    );
}
