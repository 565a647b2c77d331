//! Crashes all nodes at each step of a restore and of an unsafe recovery. After the restart the shard is either still
//! fenced or fully recovered, and repeating the call completes the operation.
//!
//! ```text
//!   Fenced             the map records the fence; some nodes may not know yet
//!   SnapshotStaged     the state is staged in the snapshot directory; the WAL has no record of it
//!   ReplicaCreated     the WAL records the new replica; the staged file is not renamed yet
//!   SnapshotInstalled  the staged file is now the snapshot; the map is not updated yet
//!   Completed          the map lists the new replica; it has no leader yet
//! ```
//!
//! To stop at a step, the test polls the call's future itself and checks for the step before each poll.
//! `ReplicaCreated` starts and ends within one poll, so it is produced from `SnapshotInstalled` by renaming the
//! snapshot back.

use super::trees;
use crate::common::{TestCluster, bid, open_auction};
use marketplace::record::Change;
use placement::ShardId;
use raft_store::{ReadConsistency, RestoreSource};
use std::{
    cell::Cell,
    future::{Future, poll_fn},
    path::PathBuf,
    pin::pin,
    task::{Context, Poll},
};
use tokio::task::coop;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum RecoveryStep {
    Fenced,
    SnapshotStaged,
    ReplicaCreated,
    SnapshotInstalled,
    Completed,
}

const STEPS: [RecoveryStep; 5] = [
    RecoveryStep::Fenced,
    RecoveryStep::SnapshotStaged,
    RecoveryStep::ReplicaCreated,
    RecoveryStep::SnapshotInstalled,
    RecoveryStep::Completed,
];
/// The node on which the shard is recovered.
const NODE: u64 = 2;
const RECORD: [&str; 3] = ["note", "lamp", ""];

/// Polls `call` until `reached`, and drops it there.
async fn until<F: Future>(call: F, mut reached: impl FnMut() -> bool) -> Option<F::Output> {
    let mut call = pin!(call);
    poll_fn(|cx| {
        if reached() {
            return Poll::Ready(None);
        }
        leave_one_response(cx);
        call.as_mut().poll(cx).map(Some)
    })
    .await
}

/// Uses up all but one unit of tokio's cooperative budget. Otherwise, on a descheduled thread, every awaited result may
/// already be ready, and one poll would run through several steps.
fn leave_one_response(cx: &mut Context<'_>) {
    while let Poll::Ready(taken) = coop::poll_proceed(cx) {
        if !coop::has_budget_remaining() {
            // Dropping the last unit unused returns it to the budget.
            return;
        }
        taken.made_progress();
    }
}

#[tokio::test]
async fn ready_responses_are_taken_one_at_a_time() {
    let taken = Cell::new(0);
    let call = async {
        for _ in 0..9 {
            coop::consume_budget().await;
            taken.set(taken.get() + 1);
        }
    };
    assert_eq!(until(call, || taken.get() == 2).await, None);
}

/// The paths on `NODE` of a shard's snapshot and of the staged snapshot for `replica`.
fn files(cluster: &TestCluster, shard: ShardId, replica: u64) -> (PathBuf, PathBuf) {
    let dir = cluster.data_dir(NODE).join("snapshots");
    let name = format!("shard-{:04}", shard.0);
    (
        dir.join(format!("{name}.snap")),
        dir.join(format!("{name}.plant-{replica}")),
    )
}

/// Runs the recovery up to `step` and abandons it there.
async fn recover_up_to(cluster: &TestCluster, shard: ShardId, source: RestoreSource, step: RecoveryStep) {
    let host = cluster.running[&NODE].host.clone();
    let before = cluster.map().replicas_of(shard).to_vec();
    let mut written = false;
    let reached = || {
        let map = host.map().borrow().clone();
        let fence = map.rebalance.fenced.get(&shard).cloned();
        match (step, fence) {
            (RecoveryStep::Fenced, fence) => fence.is_some(),
            (RecoveryStep::Completed, None) => map.replicas_of(shard).len() == 1 && map.replicas_of(shard) != before,
            (RecoveryStep::Completed, _) | (_, None) => false,
            (_, Some(fence)) => {
                let is_there = files(cluster, shard, fence.replica.0).1.exists();
                let was_there = std::mem::replace(&mut written, is_there);
                if step == RecoveryStep::SnapshotStaged {
                    is_there
                } else {
                    was_there && !is_there
                }
            }
        }
    };
    let ended = until(host.recover_shard(shard, source, "test", Some("a drill")), reached).await;
    assert!(ended.is_none(), "{step:?} was skipped: {ended:?}");
}

async fn each_step(survivor: bool) {
    let cluster = TestCluster::start_three(2).await;
    let (shard, lamp) = open_auction(&cluster, "lamp", 3_600_000).await;
    // A first restore moves the record into a tree, so that every later step has packs to keep.
    let host = cluster.running[&cluster.leader_of(shard).unwrap()].host.clone();
    trees::write(&host, shard, RECORD, Change::Put(b"kept"[..].into())).await;
    let backup = trees::backup_of(&host, shard).await;
    host.recover_shard(shard, backup, "test", Some("a drill"))
        .await
        .unwrap();
    drop(host);
    cluster.wait_for_three_replicas(shard).await;
    each_step_of(cluster, shard, lamp, survivor).await;
}

async fn each_step_of(mut cluster: TestCluster, shard: ShardId, lamp: auction::AuctionId, survivor: bool) {
    let mut bids = 0;
    for step in STEPS {
        assert_eq!(
            bid(&cluster, shard, &lamp, bids).await.outcome,
            Ok(()),
            "before {step:?}"
        );
        bids += 1;
        cluster.wait_for_agreement(shard).await;
        let source = if survivor {
            cluster.fence_shard(shard, NODE).await;
            RestoreSource::Survivor
        } else {
            let leader = cluster.leader_of(shard).unwrap();
            RestoreSource::Backup(cluster.running[&leader].host.backup(shard).await.unwrap().1)
        };
        recover_up_to(&cluster, shard, source.clone(), step).await;
        let fenced = cluster.running[&NODE]
            .host
            .map()
            .borrow()
            .rebalance
            .fenced
            .get(&shard)
            .cloned();
        for node in 1..=3 {
            cluster.crash(node).await;
        }
        if let (RecoveryStep::ReplicaCreated, Some(fence)) = (step, &fenced) {
            let (snap, staged) = files(&cluster, shard, fence.replica.0);
            std::fs::rename(snap, staged).unwrap();
        }
        cluster.start_all().await;
        assert_eq!(
            cluster.map().is_fenced(shard),
            step != RecoveryStep::Completed,
            "{step:?}"
        );
        if let Some(fence) = fenced {
            let open = |r: &crate::common::RunningNode| r.host.status().iter().any(|group| group.shard == shard);
            assert!(!cluster.running.values().any(open), "{step:?}: a fenced shard is open");
            let host = cluster.running[&NODE].host.clone();
            let recovered = host.recover_shard(shard, source, "test", Some("again")).await;
            let recovered = recovered.unwrap_or_else(|error| panic!("{step:?}: {error}"));
            assert_eq!(
                recovered.replica, fence.replica,
                "{step:?}: the recovery resumes under the same replica id"
            );
        }
        cluster.wait_for_three_replicas(shard).await;
        let leader = cluster.leader_of(shard).unwrap();
        let view = cluster.running[&leader]
            .host
            .read(shard, &lamp, ReadConsistency::Linearizable)
            .await
            .unwrap();
        assert_eq!(view.bids, bids, "{step:?}: acknowledged events survive");
        let record = trees::read(&cluster.running[&leader].host, shard, RECORD).await;
        assert_eq!(&*record.value, b"kept", "{step:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_resumes_after_a_crash_at_any_step() {
    each_step(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unsafe_recovery_resumes_after_a_crash_at_any_step() {
    each_step(true).await;
}
