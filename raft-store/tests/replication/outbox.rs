//! The outbox on real hosts: the marker, the leader's view of the jobs, and leader-local queries.

use crate::common::{TIMEOUT, TestCluster, bid, command, id, open_auction};
use auction::{Action, Reason};
use futures_util::{FutureExt, StreamExt};
use marketplace::{
    order::{OrderAction, OrderCommand},
    outbox::{JOB_KIND, MARKER_KIND, job_value},
    record::{Change, Record, RecordCommit, RecordQuery, RecordRequest, RecordWrite, Selection},
    topic::Topic,
};
use placement::ShardId;
use raft_store::{Host, ReadError, RestoreSource};

const SHARD: ShardId = ShardId(1);
const MIGRATION: &str = "_shard-1 migration/shard.upgraded/";

fn job_names(host: &Host) -> Vec<String> {
    let name = |job: &Record| format!("{} {}", job.partition, job.name);
    host.due_jobs(0, 10).jobs.iter().map(name).collect()
}

/// Waits until a leader has exactly these due jobs, and returns its node.
async fn leader_with_jobs(cluster: &TestCluster, jobs: &[&str]) -> (u64, Host) {
    let mut found = None;
    let has_jobs = |cluster: &TestCluster| {
        let leader = cluster.running.iter().find(|(_, node)| job_names(&node.host) == jobs);
        found = leader.map(|(id, node)| (*id, node.host.clone()));
        found.is_some()
    };
    cluster.wait_until("the leader has the jobs", has_jobs).await;
    found.unwrap()
}

async fn write_job(host: &Host, partition: &str, name: &str, change: Change) {
    let write = RecordWrite {
        kind: JOB_KIND.into(),
        name: name.into(),
        if_version: None,
        change,
    };
    let (partition, writes) = (id(partition), vec![write]);
    let request = RecordRequest::Commit(RecordCommit { partition, writes });
    assert!(host.execute_record_request(SHARD, request).await.unwrap().committed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_leader_sees_jobs_and_bids_do_not_wake_it() {
    let mut cluster = TestCluster::start_three(1).await;
    let (node, leader) = leader_with_jobs(&cluster, &[MIGRATION]).await;
    let follower = cluster.running[&(node % 3 + 1)].host.clone();
    let marker = RecordRequest::LeaderQuery(RecordQuery {
        kind: MARKER_KIND.into(),
        partition: id("_shard-1"),
        select: Selection::Name(String::new()),
    });
    let found = leader.execute_record_request(SHARD, marker.clone()).await.unwrap();
    let version = cluster.map().cluster_version();
    let expected = format!(r#"{{"cluster_version":{version}}}"#);
    assert_eq!(&*found.records[0].value, expected.as_bytes());
    let refused = follower.execute_record_request(SHARD, marker).await;
    assert!(matches!(refused, Err(ReadError::NotLeader { .. })), "{refused:?}");

    let (mut changes, mut follower_changes) = (leader.job_changes(), follower.job_changes());
    let (_, lamp) = open_auction(&cluster, "lamp", 600_000).await;
    tokio::time::timeout(TIMEOUT, changes.changed()).await.unwrap().unwrap();
    cluster.wait_for_agreement(SHARD).await;
    changes.mark_unchanged();
    follower_changes.mark_unchanged();
    assert_eq!(bid(&cluster, SHARD, &lamp, 1).await.outcome, Ok(()));
    cluster.wait_for_agreement(SHARD).await;
    assert!(!changes.has_changed().unwrap(), "a bid writes no job");

    let mut records = leader.watch(SHARD, Topic::Records(id("kim"))).unwrap();
    records.next().await;
    write_job(&leader, "kim", "later/remind/", Change::Put(job_value(77, b""))).await;
    tokio::time::timeout(TIMEOUT, changes.changed()).await.unwrap().unwrap();
    assert_eq!(leader.due_jobs(0, 10).next_due_ms, Some(77));
    assert_eq!(records.next().now_or_never(), None, "jobs are not a change of records");
    cluster.wait_for_agreement(SHARD).await;
    assert!(job_names(&follower).is_empty() && !follower_changes.has_changed().unwrap());

    let cancel = command(&lamp, "seller", "end", Action::Cancel { reason: "over".into() });
    assert_eq!(cluster.submit(SHARD, cancel).await.outcome, Ok(()));
    let order = OrderCommand {
        auction: lamp.clone(),
        actor: command(&lamp, "bob", "decline", Action::Resume).actor,
        now_ms: 0,
        action: OrderAction::Decline,
    };
    let refused = leader.execute_order_command(SHARD, &lamp, Some(order)).await;
    assert_eq!(refused, Ok(Err(Reason::Frozen)));

    cluster.stop(node).await;
    tokio::time::timeout(TIMEOUT, follower_changes.changed())
        .await
        .unwrap()
        .unwrap();
    let jobs = [
        "lamp auctions/auction.closed/",
        "lamp auctions/auction.opened/",
        MIGRATION,
    ];
    leader_with_jobs(&cluster, &jobs).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_shard_and_a_restore_schedule_the_migration() {
    let mut cluster = TestCluster::with_nodes(1, 1, raft_store::RaftOptions::default());
    cluster.start_all().await;
    let (_, host) = leader_with_jobs(&cluster, &[MIGRATION]).await;
    write_job(&host, "_shard-1", "migration/shard.upgraded/", Change::Delete).await;
    assert!(job_names(&host).is_empty());
    let (_, backup) = host.backup(SHARD).await.unwrap();
    let restored = host.recover_shard(SHARD, RestoreSource::Backup(backup), "test", Some("a drill"));
    restored.await.unwrap();
    assert_eq!(job_names(&host), [MIGRATION, "_shard-1 restores/shard.restored/"]);
}
