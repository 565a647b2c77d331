//! A node starts with an outdated log: one that its own snapshot replaces, or one that has lost acknowledged entries.

use crate::common::{TestCluster, bid, command, open_auction};
use auction::{Action, AuctionId};
use placement::ShardId;
use raft_store::{GroupStatus, RaftOptions, ReadConsistency};
use std::{path::Path, time::Duration};

const SHARD: ShardId = ShardId(1);
const SNAPSHOT: &str = "snapshots/shard-0001.snap";

pub(crate) fn copy_dir(from: &Path, to: &Path) {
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

/// A disk that is rolled back takes entries that the leader has counted as replicated.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_has_lost_acknowledged_entries_gets_them_again() {
    let mut cluster = TestCluster::start_three(1).await;
    let (_, lot) = open_auction(&cluster, "lot", 3_600_000).await;
    let follower = cluster.leader_of(SHARD).unwrap() % 3 + 1;
    let (data, image) = (cluster.data_dir(follower), cluster.dir.path().join("image"));
    cluster.crash(follower).await;
    copy_dir(&data, &image);
    cluster.start(follower).await;
    for n in 0..10 {
        assert_eq!(bid(&cluster, SHARD, &lot, n).await.outcome, Ok(()));
    }

    // First while the auction is live, and then on an idle shard, where only a heartbeat can reveal the loss.
    for is_idle in [false, true] {
        if is_idle {
            let cancel = command(
                &lot,
                "seller",
                "cancel",
                Action::Cancel {
                    reason: "enough".into(),
                },
            );
            assert_eq!(cluster.submit(SHARD, cancel).await.outcome, Ok(()));
        }
        cluster.wait_for_agreement(SHARD).await;
        cluster.crash(follower).await;
        std::fs::remove_dir_all(&data).unwrap();
        copy_dir(&image, &data);
        cluster.start(follower).await;
        cluster.wait_for_agreement(SHARD).await;
        let host = &cluster.running[&follower].host;
        let view = host.read(SHARD, &lot, ReadConsistency::AtLeast(0)).await;
        assert_eq!(view.unwrap().bids, 10);
    }
}
