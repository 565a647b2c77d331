//! Reading the log for continuous backup on three real hosts: leader changes, quiescence, quorum loss and compaction.

use crate::common::{TIMEOUT, TestCluster, bid, open_auction};
use bytes::Bytes;
use placement::ShardId;
use raft_store::{BackupFile, BackupPosition, Host, RaftOptions, ScratchDir, ShardLog, ShardReplay};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use testkit::timing;

const SHARD: ShardId = ShardId(1);

async fn cluster(options: RaftOptions) -> TestCluster {
    let mut cluster = TestCluster::new(1, options);
    cluster.start_all().await;
    cluster.running.values().for_each(|node| node.host.enable_log_backup(7));
    cluster
}

fn now_ms(host: &Host) -> u64 {
    host.timestamp_us() / 1_000
}

/// The entries in the backup store, by index.
#[derive(Default)]
struct StoredLog(BTreeMap<u64, Bytes>);

impl StoredLog {
    /// Ships from every node until the shard is resolved beyond the time of this call.
    async fn catch_up(&mut self, cluster: &TestCluster) -> BackupPosition {
        let hosts = || cluster.running.values().map(|node| &node.host);
        let (wanted_ms, deadline) = (hosts().map(now_ms).max().unwrap(), Instant::now() + TIMEOUT);
        loop {
            for host in hosts() {
                let batch = host.collect_log(1 << 20).await;
                host.log_stored(&batch);
                if let Some(ShardLog { position, payloads, .. }) = batch.shards.into_iter().next() {
                    self.0
                        .extend((position.end_index - payloads.len() as u64..).zip(payloads));
                    if position.resolved_ms > wanted_ms {
                        return position;
                    }
                }
            }
            assert!(Instant::now() < deadline, "{:#?}", cluster.statuses());
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    fn replay(&self, snapshot: &BackupFile, until_us: u64) -> ShardReplay {
        let (_, mut replay) = ShardReplay::open(snapshot, &ScratchDir::system()).unwrap();
        while let Some(payload) = self.0.get(&replay.next_index())
            && replay.apply(payload.clone(), until_us).unwrap()
        {}
        replay
    }
}

async fn leader(cluster: &TestCluster) -> Host {
    cluster.wait_until("a leader", |c| c.leader_of(SHARD).is_some()).await;
    cluster.running[&cluster.leader_of(SHARD).unwrap()].host.clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_log_continues_through_a_leader_crash_and_replays_to_any_moment() {
    let mut cluster = cluster(RaftOptions {
        election_max: Duration::from_millis(timing::window_ms(300)),
        ..RaftOptions::default()
    })
    .await;
    let (_, auction) = open_auction(&cluster, "bowl", 3_600_000).await;
    let (_, snapshot) = leader(&cluster).await.backup(SHARD).await.unwrap();
    let (mut stored, mut moments) = (StoredLog::default(), Vec::new());
    for n in 0..6 {
        assert_eq!(bid(&cluster, SHARD, &auction, n).await.outcome, Ok(()));
        moments.push(leader(&cluster).await.timestamp_us());
        if n == 1 {
            stored.catch_up(&cluster).await;
        } else if n == 3 {
            // Bids 2 and 3 are not stored yet.
            cluster.crash(leader(&cluster).await.node().0).await;
        }
    }
    assert_eq!(stored.catch_up(&cluster).await.first_index, 0, "no gap");
    for (bids, until_us) in (1..).zip(moments) {
        let replay = stored.replay(&snapshot, until_us);
        assert_eq!(replay.state.shard.views().next().unwrap().bids, bids);
        replay.finish().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_shard_is_resolved_without_waking_but_not_without_a_majority() {
    let mut cluster = cluster(RaftOptions {
        quiesce_after: Duration::from_millis(300),
        election_max: Duration::from_millis(timing::window_ms(300)),
        ..RaftOptions::default()
    })
    .await;
    let is_quiesced = |c: &TestCluster| c.statuses().iter().all(|(_, groups)| groups.iter().all(|g| g.quiesced));
    let is_settled = |c: &TestCluster| is_quiesced(c) && c.statuses().iter().all(|(_, groups)| groups.len() == 2);
    cluster.wait_until("all shards are quiesced", is_settled).await;
    let leader = leader(&cluster).await;
    let wakeups = leader.wakeups_if_quiesced().unwrap();
    let position = StoredLog::default().catch_up(&cluster).await;
    assert!(!wakeups.has_changed().unwrap());

    for follower in (1..=3).filter(|node| *node != leader.node().0) {
        cluster.crash(follower).await;
    }
    let batch = leader.collect_log(1 << 20).await;
    assert_eq!(
        batch.shards[0].position, position,
        "to this node, the others may have a new leader by now"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compaction_waits_for_the_backup_only_while_memory_allows() {
    for (log_memory_bytes, expect_gap) in [(64 << 20, false), (1, true)] {
        let cluster = cluster(RaftOptions {
            snapshot_bytes: 1,
            keep_bytes: 0,
            backup_hold: Duration::ZERO,
            log_memory_bytes,
            ..RaftOptions::default()
        })
        .await;
        let (_, auction) = open_auction(&cluster, "bowl", 3_600_000).await;
        let mut stored = StoredLog::default();
        let before = stored.catch_up(&cluster).await;

        // The store is unreachable: nothing is shipped, while every replica compacts its log.
        assert_eq!(bid(&cluster, SHARD, &auction, 0).await.outcome, Ok(()));
        let has_compacted = |c: &TestCluster| {
            let groups = c.statuses().into_iter().flat_map(|(_, groups)| groups);
            let compacted_to = |group: raft_store::GroupStatus| match expect_gap {
                true => group.purged,
                // The ticks of a few more polls, each of which would have purged.
                false => group.snapshot.saturating_sub(20),
            };
            let mut indexes = groups.filter(|group| group.shard == SHARD).map(compacted_to);
            indexes.all(|index| index > before.end_index)
        };
        cluster.wait_until("the logs are compacted", has_compacted).await;
        let after = stored.catch_up(&cluster).await;
        assert_eq!(
            after.first_index > before.end_index,
            expect_gap,
            "{before:?}, {after:?}"
        );
    }
}
