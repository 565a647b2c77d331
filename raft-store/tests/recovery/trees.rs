//! Restores and unsafe recoveries of a shard whose records and accounts are in trees.

use crate::common::{TestCluster, id};
use marketplace::{
    account::AccountOp,
    outbox::{JOB_KIND, RESTORE_KIND, SHARD_UPGRADED, VERIFY_CUT},
    record::{Change, Record, RecordCommit, RecordQuery, RecordRequest, RecordWrite, Selection},
};
use placement::ShardId;
use raft_store::{Host, RaftOptions, RecoveryError, RestoreSource};

const SHARD: ShardId = ShardId(1);
const USER: &str = "m-kim";

pub(super) async fn write(host: &Host, shard: ShardId, [kind, partition, name]: [&str; 3], change: Change) {
    let write = RecordWrite {
        kind: kind.into(),
        name: name.into(),
        if_version: None,
        change,
    };
    let (partition, writes) = (id(partition), vec![write]);
    let request = RecordRequest::Commit(RecordCommit { partition, writes });
    assert!(host.execute_record_request(shard, request).await.unwrap().committed);
}

pub(super) async fn read(host: &Host, shard: ShardId, [kind, partition, name]: [&str; 3]) -> Record {
    let query = RecordRequest::Query(RecordQuery {
        kind: kind.into(),
        partition: id(partition),
        select: Selection::Name(name.into()),
    });
    host.execute_record_request(shard, query)
        .await
        .unwrap()
        .records
        .remove(0)
}

pub(super) async fn backup_of(host: &Host, shard: ShardId) -> RestoreSource {
    RestoreSource::Backup(host.backup(shard).await.unwrap().1)
}

/// A single node with an account and a record, which a restore has moved into trees.
async fn restored_node() -> (TestCluster, Host) {
    let mut cluster = TestCluster::with_nodes(1, 1, RaftOptions::default());
    cluster.start_all().await;
    let host = cluster.running[&1].host.clone();
    let has_marker = |_: &TestCluster| !host.due_jobs(0, 10).jobs.is_empty();
    cluster.wait_until("the shard has its marker", has_marker).await;
    let sign_in = AccountOp::SignIn {
        issuer: "https://id.example".into(),
        subject: USER.into(),
        name: "Kim".into(),
        session: id("laptop"),
        device: String::new(),
        idle_timeout_ms: 1_000_000,
    };
    host.execute_account_op(SHARD, id(USER), sign_in)
        .await
        .unwrap()
        .unwrap();
    write(&host, SHARD, ["note", USER, "old"], Change::Put(b"old"[..].into())).await;
    let backup = backup_of(&host, SHARD).await;
    host.recover_shard(SHARD, backup, "test", Some("a drill"))
        .await
        .unwrap();
    (cluster, host)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unsafe_recovery_keeps_the_trees_and_the_log_after_them() {
    let (mut cluster, host) = restored_node().await;
    write(&host, SHARD, ["note", USER, "new"], Change::Put(b"new"[..].into())).await;
    let ban = AccountOp::Ban {
        reason: Some("fraud".into()),
    };
    let banned = host.execute_account_op(SHARD, id(USER), ban).await.unwrap().unwrap();
    cluster.fence_shard(SHARD, 1).await;
    cluster
        .wait_until("the shard is closed", |_| host.status().len() == 1)
        .await;
    host.recover_shard(SHARD, RestoreSource::Survivor, "test", Some("a drill"))
        .await
        .unwrap();
    drop(host);
    cluster.crash(1).await;
    cluster.start_all().await;
    cluster
        .wait_until("it has a leader", |cluster| cluster.leader_of(SHARD).is_some())
        .await;

    let host = &cluster.running[&1].host;
    for name in ["old", "new"] {
        assert_eq!(*read(host, SHARD, ["note", USER, name]).await.value, *name.as_bytes());
    }
    let account = host.execute_account_op(SHARD, id(USER), AccountOp::Read).await;
    assert_eq!(account, Ok(Ok(banned)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_plan_of_an_unsafe_recovery_finds_a_damaged_block_and_a_restore_replaces_it() {
    let (cluster, host) = restored_node().await;
    let backup = backup_of(&host, SHARD).await;
    cluster.fence_shard(SHARD, 1).await;
    cluster
        .wait_until("the shard is closed", |_| host.status().len() == 1)
        .await;
    let source = RestoreSource::Survivor;
    host.plan_recovery(SHARD, &source, Some("a drill")).await.unwrap();
    for pack in std::fs::read_dir(cluster.data_dir(1).join("blocks")).unwrap() {
        let path = pack.unwrap().path();
        let mut bytes = std::fs::read(&path).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        std::fs::write(path, bytes).unwrap();
    }
    let refused = host.plan_recovery(SHARD, &source, Some("a drill")).await;
    assert!(matches!(refused, Err(RecoveryError::Unreadable(_))), "{refused:?}");

    host.recover_shard(SHARD, backup, "test", Some("a drill"))
        .await
        .unwrap();
    assert_eq!(&*read(&host, SHARD, ["note", USER, "old"]).await.value, b"old");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cut_replaces_the_scan_unless_one_is_due() {
    for (is_scan_due, expected) in [(false, VERIFY_CUT), (true, SHARD_UPGRADED)] {
        let (_cluster, host) = restored_node().await;
        if !is_scan_due {
            write(
                &host,
                SHARD,
                [JOB_KIND, "_shard-1", "migration/shard.upgraded/"],
                Change::Delete,
            )
            .await;
        }
        let backup = backup_of(&host, SHARD).await;
        let plan = host.plan_recovery(SHARD, &backup, Some("a drill")).await.unwrap();
        let restore = host.execute_recovery(SHARD, plan.in_cut(Some(42)), "test", Some("a drill"));
        let name = format!("{:016}", restore.await.unwrap().epoch);

        let record = read(&host, SHARD, [RESTORE_KIND, "_shard-1", &name]).await;
        assert_eq!(record.value.ends_with(br#","cut":42}"#), expected == VERIFY_CUT);
        let jobs = host.due_jobs(0, 10).jobs;
        let migrations = jobs
            .iter()
            .filter_map(|job| job.name.strip_prefix("migration/")?.strip_suffix('/'));
        assert_eq!(Vec::from_iter(migrations), [expected]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_deletes_the_blocks_that_the_old_replica_was_receiving() {
    let (cluster, host) = restored_node().await;
    let spool = cluster.data_dir(1).join("snapshots/shard-0001-ffffff.spool");
    std::fs::write(&spool, "an address").unwrap();
    let backup = backup_of(&host, SHARD).await;
    host.recover_shard(SHARD, backup, "test", Some("a drill"))
        .await
        .unwrap();
    assert!(!spool.exists());
}
