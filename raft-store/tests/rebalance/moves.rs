//! Replica moves between real hosts: under load, with a meta leader crash at each step, and after a node is lost.

use crate::common::{TestCluster, command, open_auction};
use crate::replication::clock_skew::transfer_leadership;
use auction::{AuctionId, Reply};
use placement::{ClusterMap, LeaderRegions, MapChange, MoveStep, NodeId, NodeState, RegionPolicy, ShardId, Survival};
use raft_store::{RaftOptions, ReadConsistency, Role};
use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

fn nodes_of(cluster: &TestCluster, shard: ShardId) -> BTreeSet<u64> {
    cluster.map().replicas_of(shard).iter().map(|r| r.0.0).collect()
}

/// Waits until no move is pending, every running node has applied the latest map, and every shard has a leader.
pub(super) async fn wait_for_rebalance(cluster: &TestCluster) {
    cluster
        .wait_until("the replicas match the map", |c| {
            let map = c.map();
            let quiet = map.rebalance.target.is_empty() && map.rebalance.moves.is_empty();
            let is_placed = c.running.iter().all(|(node, r)| {
                let has: BTreeSet<ShardId> = r.host.status().iter().map(|g| g.shard).collect();
                let gets: BTreeSet<ShardId> = map.assigned_replicas(NodeId(*node)).map(|replica| replica.0).collect();
                let watches = map.rebalance.meta_learners.contains_key(&NodeId(*node)) || gets.contains(&ShardId::META);
                !watches || has == gets && *r.host.map().borrow() == map
            });
            quiet && is_placed && (0..=map.shards).all(|s| c.leader_of(ShardId(s)).is_some())
        })
        .await;
}

/// Waits until a shard's current replicas have the same applied index and state digest.
async fn wait_for_agreement(cluster: &TestCluster, shard: ShardId) {
    cluster
        .wait_until("the shard's replicas agree", |c| {
            let holders = nodes_of(c, shard);
            let of = |node: &u64| c.running.get(node)?.host.digest(shard);
            let states: Vec<_> = holders.iter().map(of).collect();
            states.iter().all(|state| state.is_some() && *state == states[0])
        })
        .await;
}

/// Reads an auction's bid count linearizably. Leadership transfers continue after the last move, so a shard can be
/// between two leaders.
async fn count_bids(cluster: &TestCluster, shard: ShardId, auction: &AuctionId) -> u64 {
    let deadline = Instant::now() + crate::common::TIMEOUT;
    loop {
        for running in cluster.running.values() {
            match running.host.read(shard, auction, ReadConsistency::Linearizable).await {
                Ok(view) => return view.bids,
                Err(error) => assert!(
                    Instant::now() < deadline,
                    "no leader of {shard:?} serves reads: {error:?}"
                ),
            }
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Background bidders. Each retries a bid on every host with the same id until it gets a verdict. No bid may fail or be
/// lost.
struct Bidders {
    stop: Arc<AtomicBool>,
    tasks: Vec<tokio::task::JoinHandle<(AuctionId, ShardId, u64, Duration)>>,
}

impl Bidders {
    fn on(cluster: &TestCluster, auctions: &[(ShardId, AuctionId)]) -> Bidders {
        let stop = Arc::new(AtomicBool::new(false));
        let hosts: Vec<_> = cluster.running.values().map(|r| r.host.clone()).collect();
        let tasks = auctions.iter().cloned().map(|(shard, auction)| {
            let (stop, hosts) = (stop.clone(), hosts.clone());
            tokio::spawn(async move {
                let (mut n, mut worst) = (0, Duration::ZERO);
                while !stop.load(Ordering::Relaxed) {
                    let user = if n % 2 == 0 { "ann" } else { "bob" };
                    let amount = 1_000 + 100 * n;
                    let bid = command(&auction, user, &format!("b-{n}"), auction::Action::Bid { amount });
                    let started = Instant::now();
                    let verdict = 'retry: loop {
                        for host in &hosts {
                            let epoch = host.map().borrow().epoch;
                            let reply = host.submit(shard, epoch, bid.clone());
                            if let Ok(Reply::Verdict(verdict)) =
                                tokio::time::timeout(Duration::from_secs(1), reply).await
                            {
                                break 'retry verdict;
                            }
                        }
                        assert!(
                            started.elapsed() < crate::common::TIMEOUT,
                            "no verdict on bid {n} of {shard:?}"
                        );
                        tokio::time::sleep(Duration::from_millis(5)).await;
                    };
                    assert_eq!(verdict.outcome, Ok(()), "bid {n} of {shard:?}: {verdict:?}");
                    worst = worst.max(started.elapsed());
                    n += 1;
                }
                (auction, shard, n, worst)
            })
        });
        let tasks = tasks.collect();
        Bidders { stop, tasks }
    }

    /// Stops bidding, and asserts that each shard's current leader has every accepted bid.
    async fn end(self, cluster: &TestCluster) {
        self.stop.store(true, Ordering::Relaxed);
        for task in self.tasks {
            let (auction, shard, bids, worst) = task.await.unwrap();
            let stored = count_bids(cluster, shard, &auction).await;
            assert_eq!(stored, bids, "bids of {auction} in {shard:?}");
            eprintln!("{shard:?}: {bids} bids, the slowest took {worst:?}");
            wait_for_agreement(cluster, shard).await;
        }
    }
}

/// Starts one auction on each shard.
async fn auction_per_shard(cluster: &TestCluster) -> Vec<(ShardId, AuctionId)> {
    let mut auctions: Vec<(ShardId, AuctionId)> = Vec::new();
    for n in 0.. {
        let name = format!("lot-{n}");
        let shard = placement::shard_of(&name, cluster.shards);
        if auctions.iter().all(|known| known.0 != shard) {
            auctions.push(open_auction(cluster, &name, 3_600_000).await);
        }
        if auctions.len() == cluster.shards as usize {
            return auctions;
        }
    }
    auctions
}

/// A bare host has no task that hands local data over, so this reports the handover in its place.
async fn decommission(cluster: &TestCluster, node: NodeId) {
    cluster.change_map(MapChange::Decommission(node)).await;
    let has_no_replicas = |c: &TestCluster| c.running[&1].host.map().borrow().is_handing_over(node);
    cluster.wait_until("the node has no replicas", has_no_replicas).await;
    let successor = NodeId(1);
    cluster
        .change_map(MapChange::FinishDecommission { node, successor })
        .await;
}

/// Under load, a fourth node joins and receives replicas, is drained, and is decommissioned.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_joins_drains_and_leaves_under_load() {
    let mut cluster = TestCluster::start_three(4).await;
    let auctions = auction_per_shard(&cluster).await;
    let epoch = cluster.map().epoch;
    let bidders = Bidders::on(&cluster, &auctions);
    cluster.join(4).await;
    wait_for_rebalance(&cluster).await;
    let replicas = cluster.map().shards_on(NodeId(4)).count();
    assert!(replicas >= 1, "the new node has no replicas");
    assert!(cluster.map().epoch > epoch);

    cluster.change_map(MapChange::Drain(NodeId(4))).await;
    wait_for_rebalance(&cluster).await;
    assert_eq!(
        cluster.map().shards_on(NodeId(4)).count(),
        0,
        "{:?}",
        cluster.map().placement
    );
    bidders.end(&cluster).await;

    decommission(&cluster, NodeId(4)).await;
    cluster
        .wait_until("the node has left every map", |c| {
            let map = c.map();
            map.node_state(NodeId(4)) == NodeState::Decommissioned && map.rebalance.meta_learners.is_empty()
        })
        .await;
    let finished = cluster.map().rebalance.finished.clone();
    let ids: BTreeSet<_> = finished.iter().filter_map(|one| one.state.to).collect();
    let added = finished
        .iter()
        .filter(|one| one.shard != ShardId::META && one.state.to.is_some())
        .count();
    assert!(ids.len() >= added, "a replica id was reused: {finished:#?}");
}

/// A running initial member, which votes in the meta shard, is decommissioned under load. It must keep receiving the
/// map until it has no replicas left.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn initial_member_is_decommissioned_under_load() {
    let mut cluster = TestCluster::start_three(4).await;
    let auctions = auction_per_shard(&cluster).await;
    cluster.join(4).await;
    wait_for_rebalance(&cluster).await;
    let bidders = Bidders::on(&cluster, &auctions);
    decommission(&cluster, NodeId(3)).await;
    cluster
        .wait_until("the node has no replicas and has left every map", |c| {
            let map = c.map();
            let rebalance = &map.rebalance;
            rebalance.moves.is_empty()
                && rebalance.target.is_empty()
                && map.assigned_replicas(NodeId(3)).next().is_none()
        })
        .await;
    bidders.end(&cluster).await;
}

/// Moves a replica, and checks that the step that gives the new replica its vote takes the old one's away.
async fn move_by_swap(cluster: &TestCluster, shard: ShardId, from: u64, to: u64) {
    let role_on = |node: u64| {
        let mut groups = cluster.running[&node].host.status().into_iter();
        groups.find(|group| group.shard == shard).map(|group| group.role)
    };
    cluster.move_breakpoint.set(shard, MoveStep::Promoted);
    let change = MapChange::Move {
        shard,
        from: NodeId(from),
        to: NodeId(to),
        owner: "test".into(),
    };
    cluster.change_map(change).await;
    cluster
        .wait_until("the move is held with the voters exchanged", |c| {
            let step = c.map().rebalance.moves.get(&shard).map(|one| one.step);
            step == Some(MoveStep::Promoted)
                && role_on(from) == Some(Role::Learner)
                && matches!(role_on(to), Some(Role::Follower | Role::Leader))
        })
        .await;
    cluster.move_breakpoint.clear();
    wait_for_rebalance(cluster).await;
}

/// Nodes 1 and 4 share a region. Under load, its replica moves between them as the leader, and back as a follower.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn region_survival_swaps_a_leader_and_a_follower() {
    let mut cluster = TestCluster::new(1, RaftOptions::default());
    cluster.initial_members[1].region = "eu".into();
    cluster.initial_members[2].region = "us".into();
    cluster.start_all().await;
    cluster.join(4).await;
    wait_for_rebalance(&cluster).await;
    let auctions = auction_per_shard(&cluster).await;
    let shard = auctions[0].0;
    let bidders = Bidders::on(&cluster, &auctions);
    for home in ["here", "eu"] {
        let policy = RegionPolicy {
            leaders: LeaderRegions::One(home.into()),
            survival: Survival::Region,
        };
        cluster.change_map(MapChange::Regions(Some(policy))).await;
        wait_for_rebalance(&cluster).await;
        let from = if nodes_of(&cluster, shard).contains(&1) { 1 } else { 4 };
        let to = if from == 1 { 4 } else { 1 };
        let leader = if home == "here" { from } else { 2 };
        transfer_leadership(&cluster, shard, leader).await;
        move_by_swap(&cluster, shard, from, to).await;
        assert_eq!(nodes_of(&cluster, shard), BTreeSet::from([2, 3, to]));
    }
    bidders.end(&cluster).await;
}

/// The meta leader crashes at each step of a move. Its successor finishes the move, and the shard still accepts bids.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn move_survives_meta_leader_crash_at_each_step() {
    let mut cluster = TestCluster::new(1, RaftOptions::default());
    cluster.start_all().await;
    cluster.join(4).await;
    wait_for_rebalance(&cluster).await;
    let auctions = auction_per_shard(&cluster).await;
    let shard = auctions[0].0;
    for step in MoveStep::ALL {
        let here = nodes_of(&cluster, shard);
        let from = *here.iter().next().unwrap();
        let to = (1..=4).find(|node| !here.contains(node)).unwrap();
        let change = MapChange::Move {
            shard,
            from: NodeId(from),
            to: NodeId(to),
            owner: "test".into(),
        };
        let recorded_step = |map: &ClusterMap| map.rebalance.moves.get(&shard).map(|one| one.step);
        cluster.move_breakpoint.set(shard, step);
        cluster.change_map(change).await;
        cluster
            .wait_until("every node sees the move held at the step", |c| {
                let mut maps = c.running.values().map(|r| r.host.map().borrow().clone());
                maps.all(|map| recorded_step(&map) == Some(step)) && c.leader_of(ShardId::META).is_some()
            })
            .await;
        let leader = cluster.leader_of(ShardId::META).unwrap();
        cluster.crash(leader).await;
        assert_eq!(recorded_step(&cluster.map()), Some(step), "the crash missed the step");
        cluster.move_breakpoint.clear();
        // Both shards keep a quorum, so the move either finishes without the crashed node or waits for it.
        cluster.start(leader).await;
        wait_for_rebalance(&cluster).await;
        assert_eq!(
            nodes_of(&cluster, shard),
            here.iter().copied().filter(|n| *n != from).chain([to]).collect()
        );
        let verdict = crate::common::bid(&cluster, shard, &auctions[0].1, cluster.map().rebalance.last_move_id).await;
        assert_eq!(verdict.outcome, Ok(()), "after {step:?}: {verdict:?}");
        wait_for_agreement(&cluster, shard).await;
    }
}

/// A partitioned meta leader does not know that it was deposed, and its reconciler keeps running on a stale map. It
/// must not remove the members that were added since.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reconciler_of_a_deposed_leader_undoes_nothing() {
    let mut cluster = TestCluster::new(2, RaftOptions::default());
    cluster.partition.track_connections();
    cluster.start_all().await;
    let auctions = auction_per_shard(&cluster).await;
    wait_for_rebalance(&cluster).await;
    let old = cluster.leader_of(ShardId::META).unwrap();
    cluster.partition.isolate(old);
    let others: Vec<u64> = (1..=3).filter(|id| *id != old).collect();
    let leads = |c: &TestCluster, node: u64, shard: ShardId| {
        let status = c.running[&node].host.status();
        status.iter().any(|g| g.shard == shard && g.role == Role::Leader)
    };
    cluster
        .wait_until("the others have a leader", |c| {
            others.iter().any(|id| leads(c, *id, ShardId::META))
        })
        .await;
    assert!(
        leads(&cluster, old, ShardId::META),
        "the old leader knows that it was deposed"
    );
    cluster.join_via(others[0], 4).await;
    cluster
        .wait_until("the new node has its share", |c| {
            let map = c.map();
            let quiet = map.rebalance.target.is_empty() && map.rebalance.moves.is_empty();
            quiet && map.shards_on(NodeId(4)).next().is_some()
        })
        .await;
    // Each reconciler pass queries two nodes. A removed member would soon be re-added, so check on every poll.
    let rpcs = |c: &TestCluster| c.partition.reconciler_rpcs.load(Ordering::Relaxed);
    let before = rpcs(&cluster);
    cluster
        .wait_until("the old leader's reconciler has polled", |c| {
            assert_membership_matches_map(c, old);
            rpcs(c) >= before + 12
        })
        .await;
    assert!(
        leads(&cluster, old, ShardId::META),
        "the old leader knows that it was deposed"
    );
    cluster.partition.isolated_node.store(0, Ordering::Relaxed);
    wait_for_rebalance(&cluster).await;
    assert_membership_matches_map(&cluster, old);
    for (shard, auction) in &auctions {
        assert_eq!(crate::common::bid(&cluster, *shard, auction, 7).await.outcome, Ok(()));
        wait_for_agreement(&cluster, *shard).await;
    }
}

/// Asserts that each group's membership matches the map, according to every leader other than `old`.
fn assert_membership_matches_map(cluster: &TestCluster, old: u64) {
    let map = cluster.map();
    for shard in (0..=map.shards).map(ShardId) {
        let mut placed = nodes_of(cluster, shard);
        if shard == ShardId::META {
            placed.extend(map.rebalance.meta_learners.keys().map(|node| node.0));
        }
        let now = cluster.running.iter().filter(|(id, _)| **id != old);
        let led = now.flat_map(|(_, r)| r.host.status());
        for group in led.filter(|g| g.shard == shard && g.role == Role::Leader) {
            let members: BTreeSet<u64> = group.replicas.iter().map(|node| node.0).collect();
            assert_eq!(members, placed, "{shard:?}");
        }
    }
}

/// A node that stays down past the grace period is declared lost, and its replicas are rebuilt elsewhere.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dead_node_is_replaced_after_the_grace_period() {
    let mut cluster = TestCluster::new(3, RaftOptions::default());
    cluster.moves.dead_after_ms = 1_500;
    cluster.start_all().await;
    cluster.join(4).await;
    wait_for_rebalance(&cluster).await;
    let auctions = auction_per_shard(&cluster).await;
    let victim = cluster.map().preferred_leader(ShardId(1)).unwrap().0;
    cluster.crash(victim).await;
    cluster
        .wait_until("the dead node is lost", |c| {
            c.map().node_state(NodeId(victim)) == NodeState::Lost
        })
        .await;
    wait_for_rebalance(&cluster).await;
    assert_eq!(cluster.map().shards_on(NodeId(victim)).count(), 0);
    for (shard, auction) in &auctions {
        assert_eq!(crate::common::bid(&cluster, *shard, auction, 7).await.outcome, Ok(()));
        assert_eq!(nodes_of(&cluster, *shard).len(), 3);
    }
    // The node restarts with stale replicas, which it must discard before it gets new ones.
    cluster.start(victim).await;
    cluster.change_map(MapChange::Resume(NodeId(victim))).await;
    wait_for_rebalance(&cluster).await;
    for (shard, _) in &auctions {
        wait_for_agreement(&cluster, *shard).await;
    }
}

/// A change against a stale map version is refused, a dry run changes nothing, and an accepted change is audited.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn map_changes_are_version_checked_and_audited() {
    let cluster = TestCluster::start_three(2).await;
    let host = &cluster.running[&2].host;
    let request = |version, dry_run| raft_store::ChangeRequest {
        version,
        dry_run,
        ..crate::common::change_request(MapChange::PauseRebalance)
    };
    let before = cluster.map();
    host.apply_change(request(None, true)).await.unwrap();
    assert_eq!(cluster.map(), before, "a dry run changed something");
    let plan = host
        .apply_change(request(Some(before.rebalance.version), false))
        .await
        .unwrap();
    let refused = host
        .apply_change(request(Some(before.rebalance.version), false))
        .await
        .unwrap_err();
    assert_eq!(
        refused.to_string(),
        format!(
            "the plan is based on map version {}, but the map is at version {}: plan again",
            plan.base,
            plan.base + 1
        )
    );
    let audit_log = cluster.map().rebalance.audit_log.clone();
    assert_eq!(
        audit_log
            .iter()
            .map(|s| (s.actor.as_str(), s.description.as_str()))
            .collect::<Vec<_>>(),
        [("olga", "pause")]
    );
    let unknown = host
        .apply_change(crate::common::change_request(MapChange::Drain(NodeId(9))))
        .await
        .unwrap_err();
    assert_eq!(unknown.to_string(), "there is no node 9");
}
