//! Records on real hosts: they are served from packs, and erased ones leave the data directory.

use super::frames::contains_text;
use crate::common::{TIMEOUT, TestCluster, bid, id, open_auction};
use marketplace::{
    account::AccountOp,
    record::{Change, RecordCommit, RecordQuery, RecordReply, RecordRequest, RecordWrite, Selection},
};
use placement::ShardId;
use raft_store::{GroupStatus, Host, RaftOptions, ReadError};
use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

const SHARD: ShardId = ShardId(1);
const CANARY: &str = "14 Canary Wharf";
const KEPT: &str = "a record that stays";

/// Tries a request on each node until the leader responds.
pub(crate) async fn on_leader<T>(cluster: &TestCluster, request: impl AsyncFn(&Host) -> Result<T, ReadError>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        for node in cluster.running.values() {
            match request(&node.host).await {
                Ok(response) => return response,
                Err(error) => assert!(Instant::now() < deadline, "{error}"),
            }
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

async fn write(cluster: &TestCluster, name: &str, if_version: Option<u64>, value: Option<&str>) -> bool {
    let write = RecordWrite {
        kind: "address".into(),
        name: name.into(),
        if_version,
        change: value.map_or(Change::Delete, |value| Change::Put(value.as_bytes().into())),
    };
    let (partition, writes) = (id("kim"), vec![write]);
    let request = RecordRequest::Commit(RecordCommit { partition, writes });
    on_leader(cluster, async |host| {
        host.execute_record_request(SHARD, request.clone()).await
    })
    .await
    .committed
}

async fn list(host: &Host) -> Result<RecordReply, ReadError> {
    let select = Selection::Range {
        after: None,
        limit: 9,
        descending: false,
    };
    let (kind, partition) = ("address".into(), id("kim"));
    host.execute_record_request(
        SHARD,
        RecordRequest::Query(RecordQuery {
            kind,
            partition,
            select,
        }),
    )
    .await
}

async fn account(cluster: &TestCluster, op: AccountOp) {
    let execute = async |host: &Host| host.execute_account_op(SHARD, id("kim"), op.clone()).await;
    on_leader(cluster, execute).await.unwrap();
}

/// All files below `dir`.
fn files(dir: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let mut all: Vec<_> = paths
        .flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] })
        .collect();
    all.sort();
    all
}

/// Whether any file of a node contains `text`. A file that is renamed or deleted during the search restarts it.
fn is_on_disk(cluster: &TestCluster, node: u64, text: &str) -> bool {
    let contains = |path: &PathBuf| std::fs::read(path).map(|bytes| contains_text(&bytes, text));
    loop {
        if let Ok(found) = files(&cluster.data_dir(node))
            .iter()
            .map(contains)
            .collect::<Result<Vec<_>, _>>()
        {
            return found.contains(&true);
        }
    }
}

pub(super) fn packs(cluster: &TestCluster, node: u64) -> Vec<PathBuf> {
    let dir = cluster.data_dir(node).join("blocks");
    if dir.exists() { files(&dir) } else { Vec::new() }
}

fn is_in_pack(cluster: &TestCluster, node: u64, text: &str) -> bool {
    let contains = |path: &PathBuf| std::fs::read(path).is_ok_and(|bytes| contains_text(&bytes, text));
    packs(cluster, node).iter().any(contains)
}

pub(super) fn group(cluster: &TestCluster, node: u64) -> Option<GroupStatus> {
    let status = cluster.running[&node].host.status();
    status.into_iter().find(|group| group.shard == SHARD)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erased_data_leaves_every_file_of_running_and_restarted_nodes() {
    let raft = RaftOptions {
        erase_within: Duration::from_secs(2),
        quiesce_after: Duration::from_millis(200),
        ..RaftOptions::default()
    };
    let mut cluster = TestCluster::new(2, raft);
    cluster.start_all().await;
    assert!(write(&cluster, "home", None, Some(CANARY)).await && write(&cluster, "work", None, Some(KEPT)).await);
    let sign_in = AccountOp::SignIn {
        issuer: "issuer".into(),
        subject: "subject".into(),
        name: CANARY.into(),
        session: id("session"),
        device: String::new(),
        idle_timeout_ms: 60_000,
    };
    account(&cluster, sign_in).await;
    let is_stored = |cluster: &TestCluster| (1..=3).all(|node| is_in_pack(cluster, node, CANARY));
    cluster
        .wait_until("the canary is in a pack of each node", is_stored)
        .await;
    assert!(write(&cluster, "second home", None, Some(CANARY)).await);
    cluster.wait_for_agreement(SHARD).await;
    cluster.stop(3).await;
    for leftover in [
        "snapshots/shard-0001.tmp",
        "snapshots/shard-0001.plant-1",
        "snapshots/shard-0009.snap",
        "blocks/shard-0001-0-00000001.pack",
        "blocks/shard-0009-1f-00000001.pack",
        "wal/wal-0000000000000001.stray",
    ] {
        std::fs::write(cluster.data_dir(3).join(leftover), CANARY).unwrap();
    }

    assert!(write(&cluster, "home", None, None).await && write(&cluster, "second home", None, None).await);
    account(&cluster, AccountOp::Erase).await;
    let is_gone = |cluster: &TestCluster| cluster.running.keys().all(|node| !is_on_disk(cluster, *node, CANARY));
    cluster
        .wait_until("the leader and the follower have scrubbed", is_gone)
        .await;
    assert!(is_on_disk(&cluster, 3, CANARY));

    // The first periodic round would come after the test's timeout.
    cluster.raft.erase_within = 2 * TIMEOUT + Duration::from_secs(4);
    cluster.start(3).await;
    cluster.wait_until("the restarted node has scrubbed", is_gone).await;

    for node in 1..=3 {
        cluster.crash(node).await;
    }
    cluster.start_all().await;
    let left = on_leader(&cluster, list).await;
    assert_eq!((left.total, &*left.records[0].value), (1, KEPT.as_bytes()));
    cluster.wait_for_agreement(SHARD).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_backup_is_revoked_by_a_scrub_and_the_replica_stays_healthy() {
    let raft = RaftOptions {
        erase_within: Duration::from_secs(2),
        ..RaftOptions::default()
    };
    let mut cluster = TestCluster::with_nodes(1, 1, raft);
    cluster.start_all().await;
    assert!(write(&cluster, "home", None, Some(CANARY)).await && write(&cluster, "work", None, Some(KEPT)).await);
    let host = cluster.running[&1].host.clone();
    let checkpoint = host.checkpoint(SHARD).await.unwrap();
    let leaf = checkpoint.root.children().unwrap().remove(0);
    assert!(contains_text(&leaf.read().unwrap(), CANARY));

    assert!(write(&cluster, "home", None, None).await);
    cluster
        .wait_until("the node has scrubbed", |cluster| !is_on_disk(cluster, 1, CANARY))
        .await;
    assert!(block_tree::is_revoked(&leaf.read().unwrap_err()));
    assert!(host.damaged_replicas().is_empty());
    assert_eq!(&*on_leader(&cluster, list).await.records[0].value, KEPT.as_bytes());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bids_alone_cause_no_scrub() {
    let erase_within = Duration::from_millis(800);
    let mut cluster = TestCluster::with_nodes(
        1,
        1,
        RaftOptions {
            erase_within,
            ..RaftOptions::default()
        },
    );
    cluster.start_all().await;
    let (_, lamp) = open_auction(&cluster, "lamp", 600_000).await;
    assert!(write(&cluster, "home", None, Some(CANARY)).await && write(&cluster, "home", None, None).await);
    cluster
        .wait_until("the node has scrubbed", |cluster| !is_on_disk(cluster, 1, CANARY))
        .await;
    let before = group(&cluster, 1).unwrap().snapshot;
    assert_eq!(bid(&cluster, SHARD, &lamp, 1).await.outcome, Ok(()));
    tokio::time::sleep(2 * erase_within).await;
    assert_eq!(group(&cluster, 1).unwrap().snapshot, before);
}
