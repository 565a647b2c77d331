//! A node starts from a snapshot that reached the disk before the truncation of the log that it replaces.

use crate::common::{TestCluster, bid, open_auction};
use auction::AuctionId;
use placement::ShardId;
use raft_store::{GroupStatus, RaftOptions, ReadConsistency};
use std::{path::Path, time::Duration};

const SHARD: ShardId = ShardId(1);
const SNAPSHOT: &str = "snapshots/shard-0001.snap";

fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        if entry.path().is_dir() {
            copy_dir(&entry.path(), &to.join(entry.file_name()));
        } else {
            std::fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
        }
    }
}

fn status(cluster: &TestCluster) -> GroupStatus {
    let groups = cluster.running[&1].host.status();
    groups.into_iter().find(|group| group.shard == SHARD).unwrap()
}

async fn exists(cluster: &TestCluster, auction: &AuctionId) -> bool {
    let host = &cluster.running[&1].host;
    host.read(SHARD, auction, ReadConsistency::Linearizable).await.is_ok()
}

/// Forks a single node's history. One fork supplies a snapshot, the other a longer log from an earlier term.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_that_conflicts_with_the_snapshot_is_discarded_at_startup() {
    let mut cluster = TestCluster::with_nodes(1, 1, RaftOptions::default());
    let (data, fork) = (cluster.data_dir(1), cluster.dir.path().join("fork"));
    cluster.start_all().await;
    cluster.crash(1).await;
    copy_dir(&data, &fork);

    cluster.start_all().await;
    open_auction(&cluster, "earlier-term", 3_600_000).await;
    cluster.crash(1).await;
    cluster.raft.snapshot_age = Duration::from_secs(1);
    cluster.start_all().await;
    let (_, committed) = open_auction(&cluster, "committed", 3_600_000).await;
    let created = status(&cluster).last_log;
    let has_snapshot = |cluster: &TestCluster| status(cluster).snapshot >= created;
    cluster.wait_until("a snapshot holds the auction", has_snapshot).await;
    let snapshot = std::fs::read(data.join(SNAPSHOT)).unwrap();
    let snapshot_end = status(&cluster).last_log;
    cluster.crash(1).await;

    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&fork, &data).unwrap();
    cluster.raft = RaftOptions::default();
    cluster.start_all().await;
    let (_, stale) = open_auction(&cluster, "stale", 3_600_000).await;
    for n in 0..snapshot_end {
        assert_eq!(bid(&cluster, SHARD, &stale, n).await.outcome, Ok(()));
    }
    cluster.crash(1).await;
    std::fs::write(data.join(SNAPSHOT), snapshot).unwrap();

    // The second start reads the repaired log back from disk.
    for n in 0..2 {
        cluster.start(1).await;
        let host = cluster.running[&1].host.clone();
        tokio::select! {
            reason = host.failed() => panic!("the node failed: {reason}"),
            verdict = bid(&cluster, SHARD, &committed, n) => assert_eq!(verdict.outcome, Ok(())),
        }
        drop(host);
        assert!(exists(&cluster, &committed).await);
        assert!(!exists(&cluster, &stale).await);
        cluster.crash(1).await;
    }
}
