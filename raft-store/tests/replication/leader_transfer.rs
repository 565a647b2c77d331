//! Leadership transfers on real hosts while the log keeps growing.

use crate::common::{TIMEOUT, TestCluster, id};
use marketplace::record::{Change, RecordCommit, RecordRequest, RecordWrite};
use placement::{NodeId, ShardId};
use raft_store::{Host, RaftOptions};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

const SHARD: ShardId = ShardId(1);
/// How long a leader waits for a named target before it may choose another.
const TARGET_TIMEOUT: Duration = Duration::from_millis(500);

/// Writes records whenever `host` leads. Unlike bids, record writes are not paused during a transfer.
async fn write_records(host: Host, partition: String) {
    for n in 0..=u64::MAX {
        let write = RecordWrite {
            kind: "note".into(),
            name: "latest".into(),
            if_version: None,
            change: Change::Put(n.to_be_bytes().to_vec().into()),
        };
        let (partition, writes) = (id(&partition), vec![write]);
        let request = RecordRequest::Commit(RecordCommit { partition, writes });
        if host.execute_record_request(SHARD, request).await.is_err() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }
}

fn applied_index(cluster: &TestCluster) -> u64 {
    let replicas = cluster.statuses().into_iter().flat_map(|(_, groups)| groups);
    let applied = replicas.filter(|group| group.shard == SHARD).map(|group| group.applied);
    applied.max().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transfer_reaches_its_target_while_records_are_written() {
    let no_elections = RaftOptions {
        election_max: Duration::from_secs(10),
        ..RaftOptions::default()
    };
    let mut cluster = TestCluster::new(1, no_elections);
    // A slow fsync on a busy machine must not make the target ineligible to lead.
    cluster.disk_stall.after = TIMEOUT;
    cluster.start_all().await;
    let mut writers = JoinSet::new();
    for (node, running) in &cluster.running {
        for writer in 0..3 {
            writers.spawn(write_records(running.host.clone(), format!("writer-{node}-{writer}")));
        }
    }
    let mut judged = 0;
    for _ in 0..20 {
        let before = applied_index(&cluster);
        let mut leader = None;
        let is_writing = |c: &TestCluster| {
            leader = c.leader_of(SHARD);
            leader.is_some() && applied_index(c) > before + 10
        };
        cluster.wait_until("a leader commits records", is_writing).await;
        let old = leader.unwrap();
        let (target, began) = (old % 3 + 1, Instant::now());
        let host = &cluster.running[&old].host;
        let transferred = host.transfer_leadership(SHARD, NodeId(old), Some(NodeId(target))).await;
        // A stalled machine may use up the timeout, and then any outcome is correct.
        if began.elapsed() >= TARGET_TIMEOUT {
            continue;
        }
        assert_eq!(transferred, Ok(()), "transfer {judged}");
        let has_successor = |c: &TestCluster| {
            leader = c.leader_of(SHARD);
            leader.is_some_and(|leader| leader != old)
        };
        cluster.wait_until("another node leads", has_successor).await;
        assert_eq!(leader, Some(target), "transfer {judged}");
        judged += 1;
    }
    assert!(judged > 0, "every transfer used up the timeout");
}
