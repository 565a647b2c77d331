//! Log compaction and snapshot transfer between real hosts, with crashes of the sender or the receiver. Also covers the
//! replacement of a replica whose log is corrupt.

use crate::common::{TestCluster, command, definition, id};
use auction::Action;
use futures_util::{StreamExt, stream};
use placement::{NodeId, ShardId};
use raft_store::{GroupStatus, RaftOptions, storage::wal::inspect};
use std::{path::PathBuf, time::Duration};

const SHARD: ShardId = ShardId(1);
const DRAFTS: usize = 250;

/// Options that compact early and retain no log for lagging replicas.
fn compact() -> RaftOptions {
    RaftOptions {
        snapshot_bytes: 128 * 1024,
        keep_bytes: 0,
        ..RaftOptions::default()
    }
}

/// Grows the state by creating drafts with long descriptions.
async fn fill(cluster: &TestCluster, from: usize, drafts: usize) {
    let made = stream::iter(from..from + drafts).map(|n| async move {
        let mut definition = definition(60_000);
        definition.description = "x".repeat(3_500);
        let create = command(
            &id(&format!("draft-{n}")),
            "seller",
            "create",
            Action::Create(Box::new(definition)),
        );
        assert_eq!(cluster.submit(SHARD, create).await.outcome, Ok(()), "draft {n}");
    });
    made.buffer_unordered(32).collect::<()>().await;
}

fn group(cluster: &TestCluster, node: u64, shard: ShardId) -> Option<GroupStatus> {
    let status = cluster.running.get(&node)?.host.status();
    status.into_iter().find(|group| group.shard == shard)
}

/// The size of a node's partially received snapshot, if there is one.
fn partial_snapshot_size(cluster: &TestCluster, node: u64) -> Option<u64> {
    let dir = cluster.data_dir(node).join("snapshots");
    let mut files = std::fs::read_dir(dir).ok()?.flatten();
    let part = files.find(|file| file.path().extension().is_some_and(|e| e == "part"))?;
    Some(part.metadata().ok()?.len())
}

/// Stops node 3, writes about 1 MB of state, and waits until the others have purged their logs past its last index.
/// Returns the cluster and that index.
async fn cluster_with_lagging_replica(raft: RaftOptions) -> (TestCluster, u64) {
    let mut cluster = TestCluster::new(1, raft);
    cluster.start_all().await;
    // The shutdown may append an entry or two, such as a new leader's no-op.
    let end = group(&cluster, 3, SHARD).unwrap().last_log + 2;
    cluster.stop(3).await;
    fill(&cluster, 0, DRAFTS).await;
    cluster
        .wait_until("both have compacted their logs", |c| {
            [1, 2]
                .iter()
                .all(|node| group(c, *node, SHARD).is_some_and(|g| g.purged > end))
        })
        .await;
    (cluster, end)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_is_compacted_by_size_and_lagging_replica_gets_a_snapshot() {
    let (mut cluster, end) = cluster_with_lagging_replica(compact()).await;
    cluster.start(3).await;
    cluster.wait_for_agreement(SHARD).await;
    let there = group(&cluster, 3, SHARD).unwrap();
    assert!(there.snapshot > end, "the replica caught up from a snapshot: {there:?}");
    assert_eq!(
        partial_snapshot_size(&cluster, 3),
        None,
        "nothing of the transfer is left"
    );
    fill(&cluster, DRAFTS, 5).await;
    cluster.wait_for_agreement(SHARD).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_is_compacted_by_age() {
    let raft = RaftOptions {
        snapshot_age: Duration::from_secs(1),
        keep_bytes: 0,
        ..RaftOptions::default()
    };
    let mut cluster = TestCluster::new(1, raft);
    cluster.start_all().await;
    fill(&cluster, 0, 1).await;
    cluster
        .wait_until("a few bytes are in a snapshot", |c| {
            (1..=3).all(|node| group(c, node, SHARD).is_some_and(|g| g.snapshot > 0 && g.purged > 0))
        })
        .await;
}

/// Throttles a transfer to about four chunks at one per second, so that a test can interrupt it.
fn slow() -> RaftOptions {
    RaftOptions {
        snapshot_bytes_per_s: 256 * 1024,
        ..compact()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transfer_completes_after_sender_crash() {
    let (mut cluster, end) = cluster_with_lagging_replica(slow()).await;
    cluster.start(3).await;
    cluster
        .wait_until("part of the snapshot has arrived", |c| {
            partial_snapshot_size(c, 3).is_some_and(|bytes| bytes > 0)
        })
        .await;
    let sender = cluster.leader_of(SHARD).unwrap();
    cluster.crash(sender).await;
    cluster.wait_for_agreement(SHARD).await;
    assert!(group(&cluster, 3, SHARD).unwrap().snapshot > end);
    cluster.start(sender).await;
    cluster.wait_for_agreement(SHARD).await;
    assert_eq!(partial_snapshot_size(&cluster, 3), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transfer_resumes_after_receiver_crash() {
    let (mut cluster, end) = cluster_with_lagging_replica(slow()).await;
    cluster.start(3).await;
    cluster
        .wait_until("part of the snapshot has arrived", |c| {
            partial_snapshot_size(c, 3).is_some_and(|bytes| bytes > 0)
        })
        .await;
    cluster.crash(3).await;
    let before = partial_snapshot_size(&cluster, 3).unwrap();
    cluster.start(3).await;
    // The partial file must only grow until it is renamed to the snapshot.
    let mut seen = before;
    cluster
        .wait_until("the rest has arrived", |c| match partial_snapshot_size(c, 3) {
            Some(bytes) => {
                assert!(
                    bytes >= seen,
                    "the transfer restarted: {bytes} bytes, after {seen} before"
                );
                seen = bytes;
                false
            }
            None => group(c, 3, SHARD).is_some_and(|g| g.snapshot > end),
        })
        .await;
    cluster.wait_for_agreement(SHARD).await;
}

/// The sender does not read its file before a transfer, so it learns of the corruption from the receiver.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_corrupt_snapshot_is_not_sent_forever() {
    let (mut cluster, end) = cluster_with_lagging_replica(compact()).await;
    // After the next poll of compaction, no further snapshot replaces the file.
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    let path = cluster
        .data_dir(cluster.leader_of(SHARD).unwrap())
        .join("snapshots/shard-0001.snap");
    let file = std::fs::File::options().write(true).open(path).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, b"corrupt", 50_000).unwrap();
    cluster.start(3).await;
    cluster
        .wait_until("an intact snapshot has arrived", |c| {
            group(c, 3, SHARD).is_some_and(|g| g.snapshot > end)
        })
        .await;
}

fn segments(cluster: &TestCluster, node: u64) -> Vec<PathBuf> {
    let dir = std::fs::read_dir(cluster.data_dir(node).join("wal")).unwrap();
    let mut paths: Vec<PathBuf> = dir.flatten().map(|file| file.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|e| e == "seg"));
    paths.sort();
    paths
}

/// A bit flips in one shard's log entry while the node is down. The node starts with its other replicas, and this one
/// is rebuilt in place under a new replica id.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_with_corrupt_wal_is_replaced() {
    let mut cluster = TestCluster::start_three(2).await;
    let (shard, auction) = crate::common::open_auction(&cluster, "lamp", 3_600_000).await;
    for n in 0..10 {
        assert!(crate::common::bid(&cluster, shard, &auction, n).await.outcome.is_ok());
    }
    cluster.wait_for_agreement(shard).await;
    let before = cluster.map().assigned_replica(shard, NodeId(3)).unwrap();
    cluster.crash(3).await;
    let mut place = None;
    let dir = cluster.data_dir(3).join("wal");
    inspect::dump(&dir, Some(shard.0), &mut |line| {
        if line.kind == "entry" && !line.copy {
            place = Some((line.segment, line.offset));
        }
        true
    })
    .unwrap();
    let (segment, at) = place.unwrap();
    let path = segments(&cluster, 3)
        .into_iter()
        .find(|path| path.to_string_lossy().ends_with(&format!("{segment:016}.seg")))
        .unwrap();
    let mut file = std::fs::read(&path).unwrap();
    file[at + 40] ^= 1;
    std::fs::write(&path, file).unwrap();
    let report = inspect::read(&dir).unwrap();
    assert_eq!(report.verdict(Some(shard.0)), Some(inspect::WalVerdict::Damaged));

    cluster.start(3).await;
    cluster
        .wait_until("the node has a new replica", |c| {
            let now = c.map().assigned_replica(shard, NodeId(3));
            now.is_some_and(|replica| replica != before) && c.running[&3].host.ready()
        })
        .await;
    assert!(crate::common::bid(&cluster, shard, &auction, 10).await.outcome.is_ok());
    cluster.wait_for_agreement(shard).await;
    let view = cluster.running[&3].host.list_unfinished(shard).unwrap();
    assert_eq!(view.iter().find(|view| view.id == auction).unwrap().bids, 11);
    // The corruption is not reported again after another restart.
    cluster.crash(3).await;
    cluster.start(3).await;
    cluster.wait_for_agreement(shard).await;
}
