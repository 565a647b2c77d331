//! Restore and unsafe recovery of a shard on real hosts. The shard is fenced first, an interrupted recovery resumes,
//! and subscribers do not confuse the old history with the new.

use crate::common::{TIMEOUT, TestCluster, bid, open_auction};
use auction::{FeedItem, FeedPosition};
use futures_util::StreamExt;
use placement::ShardId;
use raft_store::{Host, ReadConsistency, RecoveryError, RestoreSource};

fn host(cluster: &TestCluster, node: u64) -> Host {
    cluster.running[&node].host.clone()
}

/// Simulates a recovery that stops right after fencing the shard.
async fn fence_only(cluster: &TestCluster, shard: ShardId, node: u64) {
    cluster.fence_shard(shard, node).await;
    closed(cluster, shard).await;
}

async fn closed(cluster: &TestCluster, shard: ShardId) {
    cluster
        .wait_until("the shard is fenced on every node", |cluster| {
            let open = |host: &Host| host.status().iter().any(|group| group.shard == shard);
            let knows = |host: &Host| host.map().borrow().is_fenced(shard);
            cluster.running.values().all(|r| knows(&r.host) && !open(&r.host))
        })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_recovery_stays_fenced_across_restarts_and_resumes() {
    let mut cluster = TestCluster::start_three(2).await;
    let (shard, lamp) = open_auction(&cluster, "lamp", 600_000).await;
    assert_eq!(bid(&cluster, shard, &lamp, 1).await.outcome, Ok(()));
    // Fencing directly skips the recovery's checks, so make sure that the survivor is up to date.
    cluster.wait_for_agreement(shard).await;
    fence_only(&cluster, shard, 2).await;
    let before = cluster.map();
    for node in 1..=3 {
        cluster.crash(node).await;
    }
    cluster.start_all().await;
    closed(&cluster, shard).await;

    let founded = host(&cluster, 2)
        .recover_shard(shard, RestoreSource::Survivor, "test", Some("again"))
        .await;
    let founded = founded.unwrap();
    assert_eq!(
        founded.replica, before.rebalance.fenced[&shard].replica,
        "the recovery resumes under the same replica id"
    );
    assert!(
        !before
            .replicas_of(shard)
            .iter()
            .any(|replica| replica.1 == founded.replica),
        "a new replica id"
    );
    cluster.wait_for_three_replicas(shard).await;
    assert_eq!(bid(&cluster, shard, &lamp, 2).await.outcome, Ok(()));
    cluster.wait_for_agreement(shard).await;
    let view = host(&cluster, 2)
        .read(shard, &lamp, ReadConsistency::AtLeast(3))
        .await
        .unwrap();
    let cuts: Vec<u64> = view.truncations.iter().map(|cut| cut.0).collect();
    assert_eq!(
        (view.bids, view.price, cuts),
        (2, 1_200, vec![founded.epoch]),
        "all acknowledged events, and the history gap"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscriber_from_before_a_restore_restarts_from_a_snapshot() {
    let cluster = TestCluster::start_three(2).await;
    let (shard, lamp) = open_auction(&cluster, "lamp", 600_000).await;
    assert_eq!(bid(&cluster, shard, &lamp, 1).await.outcome, Ok(()));
    let (_, image) = {
        let leader = cluster.leader_of(shard).unwrap();
        host(&cluster, leader).backup(shard).await.unwrap()
    };
    // This bid is not in the backup, so its sequence number is reused after the restore.
    assert_eq!(bid(&cluster, shard, &lamp, 2).await.outcome, Ok(()));
    let one = host(&cluster, 1);
    let refused = one
        .recover_shard(shard, RestoreSource::Backup(image.clone()), "test", None)
        .await;
    assert_eq!(refused, Err(RecoveryError::NotEmpty(shard)));
    let founded = one
        .recover_shard(shard, RestoreSource::Backup(image), "test", Some("a drill"))
        .await
        .unwrap();
    cluster.wait_for_three_replicas(shard).await;
    assert_eq!(bid(&cluster, shard, &lamp, 4).await.outcome, Ok(()));
    cluster.wait_for_agreement(shard).await;
    for node in 1..=3 {
        let there = host(&cluster, node);
        let old = FeedPosition { epoch: 1, offset: 3 };
        let mut feed = there.subscribe(shard, &lamp, Some(old)).await.unwrap();
        let first = tokio::time::timeout(TIMEOUT, feed.next()).await.unwrap().unwrap();
        let FeedItem::Snapshot { position, view } = first else {
            panic!("node {node} resumed the feed across the restore: {first:?}")
        };
        assert_eq!((position.epoch, view.price), (founded.epoch, 1_400), "node {node}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_with_a_quorum_or_a_bad_backup_is_refused_without_fencing() {
    let cluster = TestCluster::start_three(2).await;
    let (shard, lamp) = open_auction(&cluster, "lamp", 600_000).await;
    let one = host(&cluster, 1);
    let refused = one
        .recover_shard(shard, RestoreSource::Survivor, "test", Some("x"))
        .await;
    assert_eq!(
        refused,
        Err(RecoveryError::QuorumAvailable {
            shard,
            reachable: 3,
            total: 3
        })
    );
    let refused = one
        .recover_shard(ShardId::META, RestoreSource::Survivor, "test", Some("x"))
        .await;
    assert!(
        matches!(refused, Err(RecoveryError::QuorumAvailable { .. })),
        "{refused:?}"
    );
    let (_, image) = {
        let leader = cluster.leader_of(shard).unwrap();
        host(&cluster, leader).backup(shard).await.unwrap()
    };
    let cut = image.slice(..image.len() - 3);
    let refused = one
        .recover_shard(shard, RestoreSource::Backup(cut), "test", Some("x"))
        .await;
    assert!(matches!(refused, Err(RecoveryError::InvalidBackup(_))), "{refused:?}");
    assert!(!cluster.map().is_fenced(shard));
    assert_eq!(bid(&cluster, shard, &lamp, 1).await.outcome, Ok(()), "it never stopped");
}
