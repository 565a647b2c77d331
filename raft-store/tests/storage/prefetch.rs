//! Paged-out accounts and records on a real host: a slow or failed read delays only the request that needs it.

use super::records::on_leader;
use crate::common::{TestCluster, bid, id, open_auction};
use futures_util::{FutureExt, future::join};
use marketplace::{
    account::{AccountOp, PushCursors, PushSubscription, Relations},
    record::{Change, RecordCommit, RecordRequest, RecordWrite},
};
use placement::ShardId;
use raft_store::{Host, RaftOptions, ReadError};
use std::sync::mpsc;
use tokio::sync::oneshot;

const SHARD: ShardId = ShardId(1);

fn sign_in(session: &str) -> AccountOp {
    AccountOp::SignIn {
        issuer: "issuer".into(),
        subject: "kim".into(),
        name: "Kim".into(),
        session: id(session),
        device: String::new(),
        idle_timeout_ms: 3_600_000,
    }
}

fn create_address(name: &str) -> RecordRequest {
    let write = RecordWrite {
        kind: "address".into(),
        name: name.into(),
        if_version: Some(0),
        change: Change::Put(b"Seoul"[..].into()),
    };
    RecordRequest::Commit(RecordCommit {
        partition: id("kim"),
        writes: vec![write],
    })
}

/// A restarted node without a block cache, whose trees hold the account and the address of a seller who subscribes.
async fn node_with_paged_out_user() -> (TestCluster, Host) {
    let eager = RaftOptions {
        snapshot_bytes: 1,
        merge_bytes: 1,
        ..RaftOptions::default()
    };
    let mut cluster = TestCluster::with_nodes(1, 1, eager);
    cluster.start_all().await;
    let subscribe = AccountOp::SetPush {
        session: id("first"),
        to: Some(PushSubscription::default()),
    };
    let sell = AccountOp::Relate {
        auction: id("lamp"),
        add: Relations::SELLS,
        drop: Relations::default(),
    };
    for op in [sign_in("first"), subscribe, sell] {
        let execute = async |host: &Host| host.execute_account_op(SHARD, id("kim"), op.clone()).await;
        on_leader(&cluster, execute).await.unwrap();
    }
    let create = async |host: &Host| host.execute_record_request(SHARD, create_address("home")).await;
    on_leader(&cluster, create).await;
    let status = |cluster: &TestCluster| {
        let groups = cluster.running[&1].host.status();
        groups.into_iter().find(|group| group.shard == SHARD).unwrap()
    };
    let written = status(&cluster).applied;
    cluster
        .wait_until("a snapshot covers the writes", |cluster| {
            status(cluster).snapshot >= written
        })
        .await;
    cluster.stop(1).await;
    cluster.raft = RaftOptions {
        block_cache_bytes: 0,
        ..RaftOptions::default()
    };
    cluster.start_all().await;
    let host = cluster.running[&1].host.clone();
    (cluster, host)
}

/// Occupies the runtime's only blocking thread, and so holds every read of a tree, until the result is dropped.
async fn hold_reads() -> mpsc::SyncSender<()> {
    let (release, released) = mpsc::sync_channel(0);
    let (start, started) = oneshot::channel();
    tokio::task::spawn_blocking(move || {
        start.send(()).unwrap();
        released.recv()
    });
    started.await.unwrap();
    release
}

#[test]
fn bids_get_verdicts_while_the_disk_holds_a_read() {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let runtime = builder
        .worker_threads(2)
        .max_blocking_threads(1)
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async {
        let (cluster, host) = node_with_paged_out_user().await;
        let (_, lamp) = open_auction(&cluster, "lamp", 600_000).await;
        let hold = hold_reads().await;
        // More than the writes that a shard admits at once. A cancelled one must free its place, and change nothing.
        for _ in 0..200 {
            let cancelled = host.execute_account_op(SHARD, id("kim"), sign_in("cancelled"));
            assert!(tokio::task::unconstrained(cancelled).now_or_never().is_none());
        }
        let mut account = Box::pin(host.execute_account_op(SHARD, id("kim"), sign_in("second")));
        let mut commit = Box::pin(host.execute_record_request(SHARD, create_address("home")));
        for number in 1..=3 {
            assert!(account.as_mut().now_or_never().is_none());
            assert!(commit.as_mut().now_or_never().is_none());
            assert_eq!(bid(&cluster, SHARD, &lamp, number).await.outcome, Ok(()));
        }
        drop(hold);
        let (account, commit) = join(account, commit).await;
        assert_eq!(account.unwrap().unwrap().sessions.len(), 2);
        assert!(!commit.unwrap().committed, "the address exists");
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_that_cannot_be_applied_is_refused_and_bidding_continues() {
    let (cluster, host) = node_with_paged_out_user().await;
    let (_, lamp) = open_auction(&cluster, "lamp", 600_000).await;
    let oversized = host.execute_record_request(SHARD, create_address(&"x".repeat(5_000)));
    assert_eq!(oversized.await, Err(ReadError::Unavailable));
    for entry in std::fs::read_dir(cluster.data_dir(1).join("blocks")).unwrap() {
        let path = entry.unwrap().path();
        let len = std::fs::read(&path).unwrap().len();
        std::fs::write(path, vec![0; len]).unwrap();
    }
    for op in [AccountOp::Read, sign_in("second")] {
        assert_eq!(
            host.execute_account_op(SHARD, id("kim"), op).await,
            Err(ReadError::Unavailable)
        );
    }
    let commit = host.execute_record_request(SHARD, create_address("home"));
    assert_eq!(commit.await, Err(ReadError::Unavailable));
    assert_eq!(bid(&cluster, SHARD, &lamp, 1).await.outcome, Ok(()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sellers_and_subscribers_are_loaded_in_the_background() {
    let (cluster, host) = node_with_paged_out_user().await;
    let sellers = || host.seller_names().remove(&SHARD);
    let subscribers = || host.push_changes(&PushCursors::new()).remove(&SHARD.0);
    assert!(sellers().is_none() && subscribers().is_none());
    cluster
        .wait_until("both are loaded", |_| sellers().is_some() && subscribers().is_some())
        .await;
    assert_eq!(sellers().unwrap()[&id("kim")], "Kim");
    assert!(subscribers().unwrap().accounts[&id("kim")].is_some());
}
