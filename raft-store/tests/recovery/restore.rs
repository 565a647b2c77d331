//! Restore and unsafe recovery of a shard on real hosts. The shard is fenced first, an interrupted recovery resumes,
//! and subscribers do not confuse the old history with the new.

use crate::common::{RunningNode, TIMEOUT, TestCluster, bid, change_request, open_auction};
use auction::{FeedItem, FeedPosition};
use futures_util::StreamExt;
use marketplace::outbox::MARKER_KIND;
use placement::{MapChange, ShardId};
use raft_store::{
    BackupFile, Host, RaftOptions, ReadConsistency, RecoveryError, RestoreSource,
    state::cluster_version::{MIN_CLUSTER_VERSION, RELEASE_CLUSTER_VERSION},
};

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

    let recovered = host(&cluster, 2)
        .recover_shard(shard, RestoreSource::Survivor, "test", Some("again"))
        .await;
    let recovered = recovered.unwrap();
    assert_eq!(
        recovered.replica, before.rebalance.fenced[&shard].replica,
        "the recovery resumes under the same replica id"
    );
    assert!(
        !before
            .replicas_of(shard)
            .iter()
            .any(|replica| replica.1 == recovered.replica),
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
        (2, 1_200, vec![recovered.epoch]),
        "all acknowledged events, and the history gap"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscriber_from_before_a_restore_restarts_from_a_snapshot() {
    let cluster = TestCluster::start_three(2).await;
    let (shard, lamp) = open_auction(&cluster, "lamp", 600_000).await;
    assert_eq!(bid(&cluster, shard, &lamp, 1).await.outcome, Ok(()));
    let (_, backup) = {
        let leader = cluster.leader_of(shard).unwrap();
        host(&cluster, leader).backup(shard).await.unwrap()
    };
    // This bid is not in the backup, so its sequence number is reused after the restore.
    assert_eq!(bid(&cluster, shard, &lamp, 2).await.outcome, Ok(()));
    let one = host(&cluster, 1);
    let refused = one
        .recover_shard(shard, RestoreSource::Backup(backup.clone()), "test", None)
        .await;
    assert_eq!(refused, Err(RecoveryError::NotEmpty(shard)));
    let recovered = one
        .recover_shard(shard, RestoreSource::Backup(backup), "test", Some("a drill"))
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
        assert_eq!((position.epoch, view.price), (recovered.epoch, 1_400), "node {node}");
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
    let (_, backup) = {
        let leader = cluster.leader_of(shard).unwrap();
        host(&cluster, leader).backup(shard).await.unwrap()
    };
    let cut = backup.chunks(backup.size() as usize - 3).next().await.unwrap().unwrap();
    let cut = BackupFile::from_bytes(&cut).unwrap();
    let refused = one
        .recover_shard(shard, RestoreSource::Backup(cut), "test", Some("x"))
        .await;
    assert!(matches!(refused, Err(RecoveryError::InvalidBackup(_))), "{refused:?}");
    assert!(!cluster.map().is_fenced(shard));
    assert_eq!(bid(&cluster, shard, &lamp, 1).await.outcome, Ok(()), "it never stopped");
}

async fn cluster_of_the_previous_release() -> TestCluster {
    let mut cluster = TestCluster::new(1, RaftOptions::default());
    cluster.initial_version = MIN_CLUSTER_VERSION;
    cluster.start_all().await;
    cluster
}

async fn back_up(cluster: &TestCluster, shard: ShardId) -> BackupFile {
    let leader = host(cluster, cluster.leader_of(shard).unwrap());
    leader.backup(shard).await.unwrap().1
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_from_after_an_upgrade_is_restored_only_into_an_upgraded_cluster() {
    let source = cluster_of_the_previous_release().await;
    let (shard, _) = open_auction(&source, "lamp", 600_000).await;
    let before = back_up(&source, shard).await;
    source.change_map(MapChange::Upgrade(RELEASE_CLUSTER_VERSION)).await;
    let is_marked = |node: &RunningNode| {
        let markers = node.host.led_records(MARKER_KIND);
        markers.iter().any(|marker| &*marker.value != b"{}")
    };
    source
        .wait_until("the shard is upgraded", |cluster| {
            cluster.running.values().any(is_marked)
        })
        .await;
    let after = back_up(&source, shard).await;
    drop(source);

    let target = cluster_of_the_previous_release().await;
    let one = host(&target, 1);
    let restore = async |backup: &BackupFile| {
        let source = RestoreSource::Backup(backup.clone());
        one.recover_shard(shard, source, "test", Some("a drill")).await
    };
    let (current, required) = (MIN_CLUSTER_VERSION, RELEASE_CLUSTER_VERSION);
    assert_eq!(
        restore(&after).await,
        Err(RecoveryError::NewerBackup { current, required })
    );
    assert!(!target.map().is_fenced(shard));
    assert_eq!(restore(&before).await.unwrap().auctions, 1);

    target.change_map(MapChange::Upgrade(required)).await;
    let is_upgraded = |_: &TestCluster| one.map().borrow().cluster_version() == required;
    target.wait_until("node 1 has the new version", is_upgraded).await;
    assert_eq!(restore(&after).await.unwrap().auctions, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fencing_for_a_restore_checks_emptiness_and_is_resumed_by_the_restore() {
    let cluster = TestCluster::start_three(2).await;
    let (shard, lamp) = open_auction(&cluster, "lamp", 600_000).await;
    cluster.wait_for_agreement(shard).await;
    let leader = host(&cluster, cluster.leader_of(shard).unwrap());
    let (_, backup) = leader.backup(shard).await.unwrap();
    let one = host(&cluster, 1);
    for dry_run in [true, false] {
        let refused = one.fence_for_restore(shard, "test", None, dry_run).await;
        assert_eq!(refused, Err(RecoveryError::NotEmpty(shard)));
        for (other, code) in [(ShardId::META, "nothing_here"), (ShardId(3), "unknown_shard")] {
            let refused = one.fence_for_restore(other, "test", Some("a drill"), dry_run).await;
            assert_eq!(refused.unwrap_err().code(), code);
        }
    }
    one.fence_for_restore(shard, "test", Some("a drill"), true)
        .await
        .unwrap();
    assert!(!cluster.map().is_fenced(shard));

    one.fence_for_restore(shard, "test", Some("a drill"), false)
        .await
        .unwrap();
    let replica = cluster.map().rebalance.fenced[&shard].replica;
    one.fence_for_restore(shard, "test", None, false).await.unwrap();
    closed(&cluster, shard).await;
    let restored = one.recover_shard(shard, RestoreSource::Backup(backup), "test", None);
    assert_eq!(restored.await.unwrap().replica, replica);
    assert_eq!(bid(&cluster, shard, &lamp, 1).await.outcome, Ok(()));
}

/// A new cluster's shards hold their markers and migration jobs, and still need no reason.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_shards_of_a_new_cluster_can_be_fenced_together() {
    const SHARDS: u32 = 128;
    let mut cluster = TestCluster::with_nodes(1, SHARDS, raft_store::RaftOptions::default());
    cluster.start_all().await;
    let one = host(&cluster, 1);
    let has_markers = |_: &TestCluster| one.due_jobs(0, 10).jobs.len() == SHARDS as usize;
    cluster.wait_until("every shard has its marker", has_markers).await;
    let last = ShardId(SHARDS);
    let (_, backup) = one.backup(last).await.unwrap();
    for shard in (1..=SHARDS).map(ShardId) {
        one.fence_for_restore(shard, "test", None, false).await.unwrap();
    }
    assert_eq!((cluster.map().rebalance.fenced.len(), one.status().len()), (128, 1));
    assert!(one.ready());
    one.apply_change(change_request(MapChange::Rebalance)).await.unwrap();
    let restored = one.recover_shard(last, RestoreSource::Backup(backup), "test", None);
    restored.await.unwrap();
    assert_eq!(cluster.map().rebalance.fenced.len(), 127);
}
