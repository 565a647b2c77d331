//! Moves in a cluster where every shard always has a close coming up.

use super::*;

const POLL_MS: u64 = 100;

/// Four balanced nodes, with an imminent close on every auction shard.
fn busy_cluster() -> SimCluster {
    let mut cluster = SimCluster::new(1);
    cluster.join_4(None);
    cluster.converge();
    set_closes(&mut cluster, Some(5_000));
    cluster
}

fn set_closes(cluster: &mut SimCluster, closes_in_ms: Option<u64>) {
    for (_, group) in cluster.groups.range_mut(ShardId(1)..) {
        group.observed.closes_in_ms = closes_in_ms;
    }
}

fn apply(cluster: &mut SimCluster, change: &MapChange) {
    let planned = plan(
        &cluster.map,
        change,
        PlacementRules::default(),
        cluster.now_ms,
        Some("test"),
    );
    cluster.map = planned.unwrap().map;
    cluster.map.rebalance.forced = None;
}

/// One round of the reconciler's loop.
fn poll(cluster: &mut SimCluster, waits: &mut QuietWaits) -> ReconcileOutput {
    cluster.apply_map_everywhere();
    cluster.catch_up();
    cluster.poll();
    let (map, observed, changes) = cluster.polls.last_mut().unwrap();
    observed.quiet_waits = waits.clone();
    let decision = reconcile_once(map, observed, &cluster.limits);
    waits.record(map, observed, &decision, &cluster.limits, POLL_MS);
    let changes = changes.clone();
    if let Some(map) = &decision.map {
        cluster.map = map.clone();
    }
    for (shard, _, op) in &decision.ops {
        cluster.execute_op(*shard, *op, changes[shard], false);
    }
    cluster.check();
    decision
}

/// Polls until `done`, and returns the simulated time that took.
fn run_until(
    cluster: &mut SimCluster,
    waits: &mut QuietWaits,
    done: impl Fn(&SimCluster, &ReconcileOutput) -> bool,
) -> u64 {
    for polls in 0..2_000 {
        let decision = poll(cluster, waits);
        if done(cluster, &decision) {
            return polls * POLL_MS;
        }
    }
    panic!("never finishes: {:?}", poll(cluster, waits).waits);
}

fn is_idle(_: &SimCluster, decision: &ReconcileOutput) -> bool {
    *decision == ReconcileOutput::default()
}

/// Whether every auction shard has exactly three voters, all of them running.
fn is_redundant(cluster: &SimCluster, _: &ReconcileOutput) -> bool {
    cluster.groups.range(ShardId(1)..).all(|(shard, group)| {
        let running = |replica: &ReplicaId| {
            let host = &cluster.hosts[&group.homes[replica]];
            host.up && host.open_replicas.get(shard) == Some(replica)
        };
        group.observed.all_voters().len() >= 3 && group.observed.all_voters().iter().all(running)
    })
}

fn kill(cluster: &mut SimCluster, change: fn(NodeId) -> MapChange) {
    cluster.hosts.get_mut(&NodeId(2)).unwrap().up = false;
    apply(cluster, &change(NodeId(2)));
}

#[test]
fn repairs_never_wait_for_a_quiet_moment() {
    type Fault = fn(&mut SimCluster);
    let faults: [(&str, Fault); 6] = [
        ("a node is lost", |cluster| kill(cluster, MapChange::MarkLost)),
        ("a dead node is drained", |cluster| kill(cluster, MapChange::Drain)),
        ("a dead node is decommissioned", |cluster| {
            kill(cluster, MapChange::Decommission);
        }),
        ("a replica is corrupt", |cluster| cluster.corrupt_replica(NodeId(2))),
        ("shards have two replicas", |cluster| {
            set_closes(cluster, None);
            apply(cluster, &MapChange::Weight(NodeId(3), 0));
            apply(cluster, &MapChange::Weight(NodeId(4), 0));
            cluster.converge();
            set_closes(cluster, Some(5_000));
            apply(cluster, &MapChange::Weight(NodeId(4), 1));
        }),
        ("planned moves occupy the node's move slots", |cluster| {
            cluster.limits.moves_per_node = 1;
            set_closes(cluster, None);
            apply(cluster, &MapChange::Weight(NodeId(4), 0));
            let moving =
                |cluster: &SimCluster, _: &ReconcileOutput| cluster.map.rebalance.moves.range(ShardId(1)..).count() > 0;
            run_until(cluster, &mut QuietWaits::default(), moving);
            set_closes(cluster, Some(5_000));
            let (moving, planned) = cluster.map.rebalance.moves.last_key_value().unwrap();
            let (moving, target) = (*moving, planned.to.unwrap().0);
            let open = cluster.hosts[&target].open_replicas.clone();
            let mut others = open.range(ShardId(1)..).filter(|(shard, _)| **shard != moving);
            let (shard, replica) = others.next().unwrap();
            let host = cluster.hosts.get_mut(&target).unwrap();
            host.open_replicas.remove(shard);
            host.corrupt.insert(*replica);
        }),
    ];
    for (name, fault) in faults {
        let mut cluster = busy_cluster();
        cluster.limits.quiet_wait_ms = u64::MAX;
        fault(&mut cluster);
        assert!(!is_redundant(&cluster, &ReconcileOutput::default()), "{name}");
        eprintln!("{name}");
        run_until(&mut cluster, &mut QuietWaits::default(), is_redundant);
    }
}

#[test]
fn planned_work_waits_once_and_then_finishes() {
    for change in [
        MapChange::Drain(NodeId(1)),
        MapChange::Decommission(NodeId(4)),
        MapChange::Weight(NodeId(4), 0),
    ] {
        let (mut cluster, mut waits) = (busy_cluster(), QuietWaits::default());
        apply(&mut cluster, &change);
        let limit_ms = cluster.limits.quiet_wait_ms;
        let took_ms = run_until(&mut cluster, &mut waits, is_idle);
        assert!((limit_ms..limit_ms + 10_000).contains(&took_ms), "{change}: {took_ms}");
        assert!(cluster.map.rebalance.target.is_empty(), "{change}");
        assert_eq!(waits, QuietWaits::default(), "{change}: later work waits again");
    }
}

#[test]
fn a_draining_node_gives_up_leadership_when_its_replicas_cannot_move() {
    let (mut cluster, mut waits) = (SimCluster::new(1), QuietWaits::default());
    set_closes(&mut cluster, Some(5_000));
    apply(&mut cluster, &MapChange::Drain(NodeId(1)));
    let took_ms = run_until(&mut cluster, &mut waits, is_idle);
    assert!(took_ms >= cluster.limits.quiet_wait_ms, "{took_ms}");
    assert!(cluster.groups.values().all(|group| group.observed.leader != NodeId(1)));
}

#[test]
fn time_while_moves_are_paused_does_not_count() {
    let (mut cluster, mut waits) = (busy_cluster(), QuietWaits::default());
    apply(&mut cluster, &MapChange::PauseRebalance);
    apply(&mut cluster, &MapChange::Weight(NodeId(4), 0));
    poll(&mut cluster, &mut waits);
    assert_eq!(waits, QuietWaits::default());
}

#[test]
fn a_stray_voter_that_is_down_is_removed_at_once() {
    let mut cluster = busy_cluster();
    let stray = cluster.map.allocate_replica_id();
    let group = cluster.groups.get_mut(&ShardId(1)).unwrap();
    group.observed.voters[0].insert(stray);
    poll(&mut cluster, &mut QuietWaits::default());
    assert!(!cluster.groups[&ShardId(1)].observed.is_voter(stray));
}
