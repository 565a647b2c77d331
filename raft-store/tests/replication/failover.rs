//! Basic replication on real hosts: failover, restarts, catch-up by snapshot, read consistency and loss of the meta
//! shard.

use crate::common::{TIMEOUT, TestCluster, bid, change_request, command, open_auction};
use auction::Action;
use placement::{MapChange, ShardId};
use raft_store::{ChangeError, RaftOptions, ReadConsistency, ReadError};

/// An accepted bid survives the leader's crash, and the old leader converges to the same state after a restart.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accepted_bid_survives_leader_crash() {
    let mut cluster = TestCluster::start_three(2).await;
    let (shard, auction) = open_auction(&cluster, "lamp", 3_600_000).await;
    assert_eq!(bid(&cluster, shard, &auction, 0).await.outcome, Ok(()));
    let first = cluster.leader_of(shard).unwrap();
    cluster.crash(first).await;
    // A retry gets the original verdict from the new leader.
    let again = bid(&cluster, shard, &auction, 0).await;
    assert_eq!((again.outcome, again.duplicate), (Ok(()), true));
    assert_eq!(bid(&cluster, shard, &auction, 1).await.outcome, Ok(()));
    assert_ne!(cluster.leader_of(shard), Some(first));
    cluster.start(first).await;
    cluster
        .wait_until("the restarted node is ready", |c| c.running[&first].host.ready())
        .await;
    cluster.wait_for_agreement(shard).await;
    cluster.wait_for_agreement(ShardId::META).await;
}

/// Every acknowledged bid survives a crash of all nodes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_from_disk_keeps_everything() {
    let mut cluster = TestCluster::start_three(2).await;
    let (shard, auction) = open_auction(&cluster, "vase", 3_600_000).await;
    for n in 0..20 {
        assert_eq!(bid(&cluster, shard, &auction, n).await.outcome, Ok(()));
    }
    let map = cluster.running[&1].host.map().borrow().clone();
    for node in 1..=3 {
        cluster.crash(node).await;
    }
    cluster.start_all().await;
    let again = bid(&cluster, shard, &auction, 19).await;
    assert_eq!((again.outcome, again.duplicate, again.price), (Ok(()), true, 2_900));
    cluster.wait_for_agreement(shard).await;
    assert_eq!(
        *cluster.running[&2].host.map().borrow(),
        map,
        "the map is unchanged after the restart"
    );
}

/// A follower that is behind the purged log receives a snapshot and converges.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_lags_behind_the_log_gets_a_snapshot() {
    let raft = RaftOptions {
        snapshot_bytes: 16 * 1024,
        keep_bytes: 1024,
        ..RaftOptions::default()
    };
    let mut cluster = TestCluster::new(1, raft);
    cluster.start_all().await;
    let (shard, auction) = open_auction(&cluster, "clock", 3_600_000).await;
    let away = (1..=3).find(|id| Some(*id) != cluster.leader_of(shard)).unwrap();
    let known = cluster.running[&away]
        .host
        .status()
        .into_iter()
        .find(|g| g.shard == shard)
        .unwrap()
        .last_log;
    cluster.crash(away).await;
    for n in 0..200 {
        assert_eq!(bid(&cluster, shard, &auction, n).await.outcome, Ok(()));
    }
    cluster
        .wait_until("the log is purged up to a snapshot", |c| {
            c.running
                .values()
                .all(|r| r.host.status().iter().any(|g| g.shard == shard && g.purged > known))
        })
        .await;
    cluster.start(away).await;
    cluster.wait_for_agreement(shard).await;
    let there = cluster.running[&away]
        .host
        .status()
        .into_iter()
        .find(|g| g.shard == shard)
        .unwrap();
    assert!(
        there.snapshot > known,
        "the replica caught up from a snapshot: {there:?}"
    );
    // The installed snapshot also survives a restart.
    cluster.crash(away).await;
    cluster.start(away).await;
    assert_eq!(bid(&cluster, shard, &auction, 200).await.outcome, Ok(()));
    cluster.wait_for_agreement(shard).await;
}

/// Only the leader serves linearizable reads. Any replica serves an `AtLeast` read, or reports that it is behind.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_meet_the_requested_consistency() {
    let cluster = TestCluster::start_three(1).await;
    let (shard, auction) = open_auction(&cluster, "chair", 3_600_000).await;
    let seq = bid(&cluster, shard, &auction, 3).await.seq;
    let leader = cluster.leader_of(shard).unwrap();
    // On a busy machine a clock stall may add an event, so the version is at least `seq`.
    for (node, running) in &cluster.running {
        let linear = running.host.read(shard, &auction, ReadConsistency::Linearizable).await;
        match (*node == leader, linear) {
            (true, Ok(view)) => assert_eq!((view.seq >= seq, view.price), (true, 1_300)),
            (false, Err(ReadError::NotLeader { hint })) => assert_eq!(hint.map(|n| n.0), Some(leader)),
            (_, other) => panic!("node {node}, leader {leader}: {other:?}"),
        }
        let view = running
            .host
            .read(shard, &auction, ReadConsistency::AtLeast(seq))
            .await
            .unwrap();
        assert_eq!((view.seq >= seq, view.price), (true, 1_300));
        let behind = running
            .host
            .read(shard, &auction, ReadConsistency::AtLeast(seq + 1_000))
            .await;
        assert_eq!(behind, Err(ReadError::Behind));
        let other = crate::common::id("no-such");
        assert_eq!(
            running.host.read(shard, &other, ReadConsistency::AtLeast(0)).await,
            Err(ReadError::NotFound)
        );
    }
}

/// A graceful shutdown transfers the node's leaderships first.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shutdown_transfers_leadership() {
    let mut cluster = TestCluster::start_three(3).await;
    let (shard, auction) = open_auction(&cluster, "table", 3_600_000).await;
    assert_eq!(bid(&cluster, shard, &auction, 0).await.outcome, Ok(()));
    let leader = cluster.leader_of(shard).unwrap();
    cluster.stop(leader).await;
    cluster
        .wait_until("another node leads", |c| c.leader_of(shard).is_some())
        .await;
    assert_eq!(bid(&cluster, shard, &auction, 1).await.outcome, Ok(()));
}

/// A command with the wrong map epoch is refused without being executed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_with_another_map_epoch_is_refused() {
    let cluster = TestCluster::start_three(1).await;
    let host = &cluster.running[&1].host;
    let epoch = host.map().borrow().epoch;
    let start = command(
        &crate::common::id("x"),
        "seller",
        "c",
        Action::Start { schedule_version: None },
    );
    let reply = host.submit(ShardId(1), epoch + 1, start).await;
    assert_eq!(reply, auction::Reply::WrongEpoch { epoch });
}

/// When the meta shard loses its quorum the map cannot change, but bids continue under the last known map.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bidding_continues_without_the_meta_shard() {
    let mut cluster = TestCluster::with_nodes(5, 2, RaftOptions::default());
    cluster.start_all().await;
    let (shard, auction) = open_auction(&cluster, "lamp", 3_600_000).await;
    assert_eq!(bid(&cluster, shard, &auction, 0).await.outcome, Ok(()));
    let map = cluster.map();
    let stay: Vec<u64> = map
        .replicas_of(shard)
        .iter()
        .take(2)
        .map(|replica| replica.0.0)
        .collect();
    for node in (1..=5).filter(|node| !stay.contains(node)) {
        cluster.crash(node).await;
    }
    for n in 1..8 {
        assert_eq!(bid(&cluster, shard, &auction, n).await.outcome, Ok(()), "bid {n}");
    }
    let refused = cluster.running[&stay[0]]
        .host
        .apply_change(change_request(MapChange::PauseRebalance))
        .await
        .unwrap_err();
    assert!(
        matches!(refused, ChangeError::Unavailable(_) | ChangeError::Unknown(_)),
        "shard 0 must not commit without a quorum: {refused}"
    );
    assert_eq!(*cluster.map(), *map);
    assert_eq!(bid(&cluster, shard, &auction, 8).await.outcome, Ok(()));
    cluster.wait_for_agreement(shard).await;
}

/// A task that works only while its node leads, such as the backup's patrol, must learn that the replica has stopped.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watchers_are_notified_when_a_leading_replica_stops() {
    let mut cluster = TestCluster::start_three(1).await;
    let mut leader = None;
    let has_leader = |cluster: &TestCluster| {
        leader = cluster.leader_of(ShardId::META);
        leader.is_some()
    };
    cluster.wait_until("the meta shard has a leader", has_leader).await;
    let leader = leader.unwrap();
    let host = cluster.running[&leader].host.clone();
    let mut changes = host.leadership_changes();
    let leads_meta = || {
        let mut leaders = host.leaders().into_iter();
        leaders.any(|(shard, _, leader)| shard == ShardId::META && leader == Some(host.node()))
    };
    let watcher = async {
        while leads_meta() {
            changes.changed().await.unwrap();
        }
    };
    let (notified, ()) = tokio::join!(tokio::time::timeout(TIMEOUT, watcher), cluster.crash(leader));
    assert!(notified.is_ok(), "the watcher was not notified");
}
