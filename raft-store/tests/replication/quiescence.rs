//! Quiescence of idle Raft groups on three real hosts: what wakes a group, and how a dead leader is detected without
//! heartbeats. Also covers pre-vote, consistency checks and preferred leaders.

use crate::common::{TestCluster, bid, change_request, command, definition, id, open_auction};
use auction::{Action, Phase, RejectionLimits};
use placement::{MapChange, NodeId, ShardId};
use raft_store::{RaftOptions, ReadConsistency};
use std::{
    sync::atomic::Ordering,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};
use testkit::timing;

/// Options under which groups quiesce quickly.
fn options() -> RaftOptions {
    RaftOptions {
        quiesce_after: Duration::from_millis(300),
        wake_ahead: Duration::from_secs(1),
        ..RaftOptions::default()
    }
}

/// For tests that assert an unchanged leader and term: a briefly descheduled leader keeps its leadership.
fn stable_options() -> RaftOptions {
    RaftOptions {
        election_max: Duration::from_millis(timing::window_ms(300)),
        ..options()
    }
}

async fn cluster(shards: u32) -> TestCluster {
    cluster_with(shards, options()).await
}

async fn cluster_with(shards: u32, options: RaftOptions) -> TestCluster {
    let mut cluster = TestCluster::new(shards, options);
    cluster.start_all().await;
    cluster
}

/// Waits until every replica on the running nodes is quiesced.
async fn wait_until_quiesced(cluster: &TestCluster) {
    let all_quiesced = |c: &TestCluster| c.statuses().iter().all(|(_, groups)| groups.iter().all(|g| g.quiesced));
    cluster.wait_until("all shards are quiesced", all_quiesced).await;
}

fn is_quiesced(cluster: &TestCluster, shard: ShardId) -> bool {
    let statuses = cluster.statuses();
    let mut replicas = statuses
        .iter()
        .flat_map(|(_, groups)| groups)
        .filter(|g| g.shard == shard);
    replicas.any(|g| g.quiesced)
}

fn term(cluster: &TestCluster, shard: ShardId) -> u64 {
    let statuses = cluster.statuses();
    let replicas = statuses
        .iter()
        .flat_map(|(_, groups)| groups)
        .filter(|g| g.shard == shard);
    replicas.map(|g| g.term).max().unwrap()
}

/// An idle shard quiesces and a command wakes it. A live auction keeps only its own shard awake.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_live_auction_keeps_its_shard_awake_and_no_other() {
    let cluster = cluster(3).await;
    wait_until_quiesced(&cluster).await;
    let (shard, auction) = open_auction(&cluster, "lamp", 3_600_000).await;
    assert_eq!(bid(&cluster, shard, &auction, 0).await.outcome, Ok(()));
    // The other shards quiesce again if a command woke them, while this one stays awake.
    for n in 1..20 {
        let others = |c: &TestCluster| (0..=3).map(ShardId).filter(|s| *s != shard).all(|s| is_quiesced(c, s));
        cluster.wait_until("the other shards are quiesced", others).await;
        assert!(!is_quiesced(&cluster, shard), "a live auction's shard is quiesced");
        assert_eq!(bid(&cluster, shard, &auction, n).await.outcome, Ok(()));
    }
    let end = command(&auction, "seller", "end", Action::Cancel { reason: "over".into() });
    assert_eq!(cluster.submit(shard, end).await.outcome, Ok(()));
    wait_until_quiesced(&cluster).await;
    cluster.wait_for_agreement(shard).await;
}

/// Counts the TCP connections between the nodes, by their accepting ends.
fn connections(cluster: &TestCluster) -> usize {
    let ports: Vec<String> = cluster
        .initial_members
        .iter()
        .map(|node| node.grpc.rsplit(':').next().unwrap().to_owned())
        .collect();
    let ports: Vec<String> = ports
        .iter()
        .map(|port| format!(":{:04X}", port.parse::<u16>().unwrap()))
        .collect();
    let table = std::fs::read_to_string("/proc/self/net/tcp").unwrap();
    // local address, remote address, state: 01 is established.
    let words = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    words
        .filter(|w| w[3] == "01" && ports.iter().any(|port| w[1].ends_with(port.as_str())))
        .count()
}

/// Replication connections close when all groups are quiesced, and the next command reopens them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replication_connections_close_while_quiesced() {
    let brisk = RaftOptions {
        link_idle_timeout: Duration::from_millis(500),
        ..options()
    };
    let mut cluster = TestCluster::new(3, brisk);
    cluster.start_all().await;
    let (shard, auction) = open_auction(&cluster, "lamp", 3_600_000).await;
    for n in 0..2 {
        assert_eq!(bid(&cluster, shard, &auction, n).await.outcome, Ok(()));
        let busy = connections(&cluster);
        let end = command(
            &auction,
            "seller",
            &format!("pause-{n}"),
            Action::Pause { for_ms: None },
        );
        assert_eq!(cluster.submit(shard, end).await.outcome, Ok(()));
        wait_until_quiesced(&cluster).await;
        // Each node keeps one connection to each peer for node heartbeats.
        cluster
            .wait_until("the replication connections are closed", |c| connections(c) == 6)
            .await;
        assert!(busy > 6, "{busy} connections while the shard was awake");
        let resume = command(&auction, "seller", &format!("resume-{n}"), Action::Resume);
        assert_eq!(cluster.submit(shard, resume).await.outcome, Ok(()));
    }
    cluster.wait_for_agreement(shard).await;
}

/// A quiesced shard has no Raft heartbeats, so its leader's crash is detected through the node's lease.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dead_leader_of_a_quiesced_shard_is_detected() {
    let mut cluster = cluster(4).await;
    let (shard, auction) = open_auction(&cluster, "vase", 3_600_000).await;
    let end = command(&auction, "seller", "end", Action::Cancel { reason: "over".into() });
    assert_eq!(cluster.submit(shard, end).await.outcome, Ok(()));
    wait_until_quiesced(&cluster).await;
    let first = cluster.leader_of(shard).unwrap();
    cluster.crash(first).await;
    // The election needs no command to trigger it.
    cluster
        .wait_until("another node leads", |c| c.leader_of(shard).is_some())
        .await;
    assert_ne!(cluster.leader_of(shard), Some(first));
    // The remaining replicas quiesce even while a node is down.
    wait_until_quiesced(&cluster).await;
    cluster.start(first).await;
    cluster
        .wait_until("the restarted node is ready", |c| c.running[&first].host.ready())
        .await;
    cluster.wait_for_agreement(shard).await;
    wait_until_quiesced(&cluster).await;
}

/// A command routed through a follower's node wakes the follower and the leader, without an election.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn command_wakes_a_shard_without_an_election() {
    let cluster = cluster_with(2, stable_options()).await;
    wait_until_quiesced(&cluster).await;
    let shard = ShardId(1);
    let (leader, before) = (cluster.leader_of(shard).unwrap(), term(&cluster, shard));
    let edge = (1..=3).find(|node| *node != leader).unwrap();
    cluster.running[&leader].host.note_forwarded_command(shard);
    assert!(
        is_quiesced(&cluster, shard),
        "the leader's own node needs no wake-up message"
    );
    cluster.running[&edge].host.note_forwarded_command(shard);
    let awake = |node: u64| {
        move |c: &TestCluster| {
            let statuses = c.statuses();
            let of_node = statuses.iter().find(|(id, _)| *id == node).unwrap();
            of_node.1.iter().any(|g| g.shard == shard && !g.quiesced)
        }
    };
    assert!(awake(edge)(&cluster));
    cluster.wait_until("the leader is awake, too", awake(leader)).await;
    wait_until_quiesced(&cluster).await;
    assert_eq!(
        (cluster.leader_of(shard), term(&cluster, shard)),
        (Some(leader), before)
    );
}

/// When a leader's process exits, a successor campaigns without waiting for the lease, which is ten minutes here. The
/// test covers both active and quiesced shards, twice.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn successor_campaigns_at_once_when_the_leader_exits() {
    let patient = RaftOptions {
        election_max: Duration::from_secs(600),
        ..options()
    };
    let mut cluster = TestCluster::new(4, patient);
    cluster.start_all().await;
    let (shard, auction) = open_auction(&cluster, "lamp", 3_600_000).await;
    for n in 0..2 {
        assert_eq!(bid(&cluster, shard, &auction, 2 * n).await.outcome, Ok(()));
        let leader = cluster.leader_of(shard).unwrap();
        cluster.crash(leader).await;
        cluster
            .wait_until("every shard has a leader", |c| {
                (0..=4).all(|s| c.leader_of(ShardId(s)).is_some())
            })
            .await;
        assert_ne!(cluster.leader_of(shard), Some(leader));
        assert_eq!(bid(&cluster, shard, &auction, 2 * n + 1).await.outcome, Ok(()));
        cluster.start(leader).await;
        cluster
            .wait_until("the restarted node is ready", |c| c.running[&leader].host.ready())
            .await;
    }
    cluster.wait_for_agreement(shard).await;
}

/// The leader restarts before its lease expires. Its peers see the new incarnation and know that it no longer leads.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_leader_is_not_treated_as_leader() {
    let mut cluster = cluster(2).await;
    wait_until_quiesced(&cluster).await;
    let leader = cluster.leader_of(ShardId(1)).unwrap();
    cluster.crash(leader).await;
    cluster.start(leader).await;
    let (shard, auction) = open_auction(&cluster, "clock", 3_600_000).await;
    assert_eq!(bid(&cluster, shard, &auction, 0).await.outcome, Ok(()));
    cluster
        .wait_until("every shard has a leader", |c| {
            (0..=2).all(|s| c.leader_of(ShardId(s)).is_some())
        })
        .await;
}

/// A restarted follower learns the leader before it would campaign, so the leader and term stay the same.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_follower_does_not_disrupt_the_leader() {
    let mut cluster = cluster_with(1, stable_options()).await;
    let shard = ShardId(1);
    wait_until_quiesced(&cluster).await;
    let (leader, before) = (cluster.leader_of(shard).unwrap(), term(&cluster, shard));
    let away = (1..=3).find(|node| *node != leader).unwrap();
    cluster.crash(away).await;
    wait_until_quiesced(&cluster).await;
    cluster.start(away).await;
    cluster
        .wait_until("the restarted node is ready", |c| c.running[&away].host.ready())
        .await;
    wait_until_quiesced(&cluster).await;
    assert_eq!(
        (cluster.leader_of(shard), term(&cluster, shard)),
        (Some(leader), before)
    );
}

/// A follower that has restarted in an idle shard has flushed no entry since, although it has the whole log.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_is_transferred_to_a_restarted_follower_of_an_idle_shard() {
    let mut cluster = cluster_with(1, stable_options()).await;
    let shard = ShardId(1);
    wait_until_quiesced(&cluster).await;
    let leader = cluster.leader_of(shard).unwrap();
    let target = (1..=3).find(|node| *node != leader).unwrap();
    cluster.crash(target).await;
    cluster.start(target).await;
    cluster
        .wait_until("the restarted node is ready", |c| c.running[&target].host.ready())
        .await;
    wait_until_quiesced(&cluster).await;
    let host = &cluster.running[&leader].host;
    let transfer = host.transfer_leadership(shard, NodeId(leader), Some(NodeId(target)));
    assert_eq!(transfer.await, Ok(()));
    cluster
        .wait_until("the restarted node leads", |c| c.leader_of(shard) == Some(target))
        .await;
}

/// With pre-vote, a partitioned follower does not increase its term, so the leader stays when it rejoins. The first
/// round, without pre-vote, shows that the term does increase and measures how long the second round must wait.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partitioned_follower_does_not_disrupt_the_leader() {
    let mut campaigned_after = Duration::ZERO;
    for pre_vote in [false, true] {
        let raft = RaftOptions {
            pre_vote,
            ..stable_options()
        };
        let mut cluster = TestCluster::new(1, raft);
        cluster.partition.track_connections();
        cluster.start_all().await;
        let (shard, auction) = open_auction(&cluster, "lamp", 3_600_000).await;
        let (leader, before) = (cluster.leader_of(shard).unwrap(), term(&cluster, shard));
        let away = (1..=3).find(|node| *node != leader).unwrap();
        cluster.wait_for_agreement(shard).await;
        cluster.partition.isolate(away);
        let began = Instant::now();
        if !pre_vote {
            cluster
                .wait_until("its term keeps rising", |c| term(c, shard) > before)
                .await;
            campaigned_after = began.elapsed();
            continue;
        }
        cluster
            .wait_until("it has had time to campaign", |_| {
                began.elapsed() > 3 * campaigned_after
            })
            .await;
        cluster.partition.isolated_node.store(0, Ordering::Relaxed);
        cluster
            .wait_until("the returned node is ready", |c| c.running[&away].host.ready())
            .await;
        assert_eq!(bid(&cluster, shard, &auction, 1).await.outcome, Ok(()));
        cluster.wait_for_agreement(shard).await;
        assert_eq!(
            (cluster.leader_of(shard), term(&cluster, shard)),
            (Some(leader), before)
        );
    }
}

/// A replica whose state differs at the same log index stops and reports the divergence. To cause one, node 3 expires
/// its records of rejected commands at once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn diverged_replica_stops() {
    let mut cluster = TestCluster::new(1, options());
    let forgetful = RejectionLimits {
        retention_ms: 1,
        ..RejectionLimits::default()
    };
    cluster.divergent_node = Some((3, forgetful));
    cluster.start_all().await;
    let (shard, auction) = open_auction(&cluster, "lamp", 3_600_000).await;
    // Resuming a live auction is rejected through the log, and the other replicas keep that record.
    let resume = command(&auction, "seller", "resume", Action::Resume);
    assert!(cluster.submit(shard, resume).await.outcome.is_err());
    // Bids advance the clock, which expires the record on node 3.
    let digests = |c: &TestCluster| -> Vec<_> { c.running.values().map(|r| r.host.digest(shard)).collect() };
    let mut differ = false;
    for n in 0..2_000 {
        if differ {
            break;
        }
        assert_eq!(bid(&cluster, shard, &auction, n).await.outcome, Ok(()));
        // Followers learn of a commit slightly after the bidder.
        let at_same_index = |c: &TestCluster| {
            let digests = digests(c);
            let applied: Vec<_> = digests.iter().map(|d| d.map(|d| d.0)).collect();
            differ = digests.iter().any(|d| *d != digests[0]);
            applied.iter().all(|at| *at == applied[0])
        };
        cluster
            .wait_until("all replicas are at the same log index", at_same_index)
            .await;
    }
    assert!(differ, "the replicas did not diverge");
    let end = Action::Cancel { reason: "over".into() };
    assert_eq!(
        cluster
            .submit(shard, command(&auction, "seller", "end", end))
            .await
            .outcome,
        Ok(())
    );
    // Replicas compare digests before they quiesce, so one of them detects the difference.
    let failed = cluster.running.values().map(|running| Box::pin(running.host.failed()));
    let (reason, ..) = tokio::time::timeout(crate::common::TIMEOUT, futures_util::future::select_all(failed))
        .await
        .expect("the divergence went undetected");
    assert!(reason.contains("diverged") && reason.contains("shard 1"), "{reason}");
}

/// Leadership returns to the preferred node once that node is back and the shard is idle.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_returns_to_the_preferred_node() {
    let mut cluster = TestCluster::new(
        2,
        RaftOptions {
            leader_return_after: Duration::from_millis(500),
            ..options()
        },
    );
    cluster.start_all().await;
    let shard = ShardId(1);
    let preferred = cluster.running[&1]
        .host
        .map()
        .borrow()
        .preferred_leader(shard)
        .unwrap()
        .0;
    cluster
        .wait_until("the preferred node leads", |c| c.leader_of(shard) == Some(preferred))
        .await;
    cluster.crash(preferred).await;
    cluster
        .wait_until("another node leads", |c| c.leader_of(shard).is_some())
        .await;
    cluster.start(preferred).await;
    cluster
        .wait_until("leadership returns to the preferred node", |c| {
            c.leader_of(shard) == Some(preferred)
        })
        .await;
    wait_until_quiesced(&cluster).await;
    assert_eq!(cluster.leader_of(shard), Some(preferred));
}

/// A scheduled start wakes its shard, even after the leader that accepted the schedule has crashed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scheduled_start_wakes_its_shard() {
    let mut cluster = cluster(1).await;
    let (shard, auction) = (ShardId(1), id("lamp"));
    let create = Action::Create(Box::new(definition(3_600_000)));
    assert_eq!(
        cluster
            .submit(shard, command(&auction, "seller", "c", create))
            .await
            .outcome,
        Ok(())
    );
    let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64;
    let start_wall_ms = wall + timing::window_ms(6_000);
    let schedule = Action::Schedule { start_wall_ms };
    assert_eq!(
        cluster
            .submit(shard, command(&auction, "seller", "s", schedule))
            .await
            .outcome,
        Ok(())
    );
    wait_until_quiesced(&cluster).await;
    let leader = cluster.leader_of(shard).unwrap();
    cluster.crash(leader).await;
    let live = |c: &TestCluster| {
        let host = &c.running.values().next().unwrap().host;
        let view = futures_util::FutureExt::now_or_never(host.read(shard, &auction, ReadConsistency::AtLeast(0)));
        view.is_some_and(|view| view.unwrap().phase == Phase::Live)
    };
    cluster.wait_until("the auction starts", live).await;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64;
    assert!(now >= start_wall_ms, "it started {} ms early", start_wall_ms - now);
    assert!(!is_quiesced(&cluster, shard));
}

/// During a leadership transfer the leader accepts no commands and sends no heartbeats. If the target is partitioned at
/// that moment, the leader must pick another, or the shard would be stuck until a restart.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transfer_to_a_partitioned_node_picks_another_target() {
    let cluster = cluster(1).await;
    for led in [ShardId::META, ShardId(1)] {
        wait_until_quiesced(&cluster).await;
        let old = cluster.leader_of(led).unwrap();
        let successor = (1..=3).find(|id| *id != old).unwrap();
        cluster.partition.isolated_node.store(successor, Ordering::Relaxed);
        let host = &cluster.running[&old].host;
        let before = term(&cluster, led);
        // The transfer either fails or has already gone to the third node.
        let _ = host
            .transfer_leadership(led, NodeId(old), Some(NodeId(successor)))
            .await;
        if led == ShardId::META {
            host.apply_change(change_request(MapChange::PauseRebalance))
                .await
                .unwrap();
        } else {
            open_auction(&cluster, "cup", 1_000).await;
        }
        assert!(term(&cluster, led) > before, "{led:?}");
        cluster.partition.isolated_node.store(0, Ordering::Relaxed);
    }
}
