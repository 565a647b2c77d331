//! Table tests of single decisions: a recorded state and an observed state, and the expected result.

use super::*;

/// A move passes through every step in order.
#[test]
fn move_passes_through_every_step() {
    let mut cluster = SimCluster::new(1);
    cluster.join_4(None);
    let first = *cluster.map.rebalance.target.keys().next().unwrap();
    let mut steps = Vec::new();
    for _ in 0..40 {
        cluster.apply_map_everywhere();
        cluster.catch_up();
        cluster.poll();
        cluster.run_reconciler(true, false);
        let step = cluster.map.rebalance.moves.get(&first).map(|current| current.step);
        if steps.last() != Some(&step) {
            steps.push(step);
        }
    }
    let all: Vec<Option<MoveStep>> = MoveStep::ALL.into_iter().map(Some).collect();
    assert_eq!(steps[..6], all[..], "{steps:?}");
    assert_eq!(cluster.map.rebalance.finished[0].state.reason, "node 4 joins");
}

/// A move of a shard from its first node to node 4, recorded at `step`.
fn moving(step: MoveStep) -> (SimCluster, ShardId, crate::ReplicaMove) {
    let mut cluster = SimCluster::new(1);
    let join = MapChange::Join(node(4));
    cluster.map = plan(&cluster.map, &join, PlacementRules::default(), 0, None)
        .unwrap()
        .map;
    let mut shards = cluster.map.rebalance.target.keys();
    let shard = *shards.find(|shard| **shard != ShardId::META).unwrap();
    let current = crate::ReplicaMove {
        id: 1,
        from: Some(cluster.map.replicas_of(shard)[0]),
        to: Some((NodeId(4), cluster.map.allocate_replica_id())),
        step,
        rolling_back: false,
        forced: None,
        reason: String::new(),
        started_ms: 0,
    };
    cluster.map.rebalance.moves.insert(shard, current.clone());
    (cluster, shard, current)
}

/// Columns: recorded step | new replica is a learner | is a voter | old replica removed | uncommitted | expected step.
#[test]
fn recorded_step_follows_committed_membership() {
    use MoveStep::{CaughtUp, LeadershipTransferred, Learner, Planned, Promoted, Removed};
    for (step, is_learner, votes, is_removed, pending, then) in [
        (Planned, true, false, false, true, Planned),
        (Planned, true, false, false, false, Learner),
        (Learner, false, false, false, false, Planned),
        (CaughtUp, false, false, false, false, Planned),
        (CaughtUp, false, true, false, true, CaughtUp),
        (CaughtUp, false, true, false, false, Promoted),
        (Promoted, true, false, false, false, CaughtUp),
        (LeadershipTransferred, true, false, false, false, CaughtUp),
        (LeadershipTransferred, false, true, true, true, LeadershipTransferred),
        (LeadershipTransferred, false, true, true, false, Removed),
    ] {
        let (mut cluster, shard, current) = moving(step);
        let (Some((_, old)), Some((_, new))) = (current.from, current.to) else {
            panic!("{current:?}")
        };
        let (_, leader) = cluster.map.replicas_of(shard)[1];
        cluster.poll();
        let (map, mut observed, _) = cluster.polls.pop().unwrap();
        let group = observed.groups.get_mut(&shard).unwrap();
        group.leader = map.replicas_of(shard).iter().find(|r| r.1 == leader).unwrap().0;
        group.pending = pending;
        group.learners.extend(is_learner.then_some(new));
        group.voters[0].extend(votes.then_some(new));
        if is_removed {
            group.voters[0].remove(&old);
        }
        let decided = reconcile_once(&map, &observed, &cluster.limits).map.unwrap_or(map);
        let recorded = decided.rebalance.moves[&shard].step;
        assert_eq!(recorded, then, "{step:?} {is_learner} {votes} {is_removed} {pending}");
    }
}

/// Columns: closes in | forced | the move begins.
#[test]
fn move_waits_for_an_imminent_close() {
    for (closes_in_ms, force, begins) in [
        (None, None, true),
        (Some(30_001), None, true),
        (Some(30_000), None, false),
        (Some(5_000), Some("fire"), true),
    ] {
        let mut cluster = SimCluster::new(2);
        cluster.join_4(force);
        cluster
            .groups
            .values_mut()
            .for_each(|g| g.observed.closes_in_ms = closes_in_ms);
        cluster.apply_map(NodeId(4));
        cluster.poll();
        cluster.run_reconciler(true, false);
        assert_eq!(
            !cluster.map.rebalance.moves.is_empty(),
            begins,
            "{closes_in_ms:?} {force:?}"
        );
    }
}

/// The move is cancelled while the new replica is the leader. Columns: closes in | forced | leadership returns.
#[test]
fn rollback_waits_for_an_imminent_close() {
    for (closes_in_ms, force, transfers) in [
        (None, None, true),
        (Some(30_001), None, true),
        (Some(30_000), None, false),
        (Some(5_000), Some("fire"), true),
    ] {
        let (mut cluster, shard, current) = moving(MoveStep::LeadershipTransferred);
        let (from, to) = (current.from.unwrap(), current.to.unwrap());
        let kept = cluster.map.rebalance.moves.get_mut(&shard).unwrap();
        (kept.rolling_back, kept.forced) = (true, force.map(str::to_owned));
        cluster.poll();
        let (map, mut observed, _) = cluster.polls.pop().unwrap();
        let group = observed.groups.get_mut(&shard).unwrap();
        (group.leader, group.closes_in_ms) = (to.0, closes_in_ms);
        group.voters[0].insert(to.1);
        let decision = reconcile_once(&map, &observed, &cluster.limits);
        let of_it = decision.ops.iter().filter(|work| work.0 == shard);
        let work: Vec<GroupOp> = of_it.map(|work| work.2).collect();
        let expect = if transfers {
            vec![GroupOp::TransferLeadership(Some(from.0))]
        } else {
            vec![]
        };
        assert_eq!(work, expect, "{closes_in_ms:?} {force:?}");
        assert_eq!(
            decision.waits.contains_key(&shard),
            !transfers,
            "{closes_in_ms:?} {force:?}"
        );
    }
}

/// A stray replica. Columns: is a voter | is the leader | closes in | expected work.
#[test]
fn stray_replica_is_removed_when_safe() {
    for (votes, leads, closes_in_ms, expect) in [
        (false, false, Some(5_000), Some("remove")),
        (true, false, Some(5_000), None),
        (true, false, None, Some("remove")),
        (true, true, Some(5_000), None),
        (true, true, None, Some("hand over")),
    ] {
        let mut cluster = SimCluster::new(1);
        let shard = *cluster.groups.keys().find(|shard| **shard != ShardId::META).unwrap();
        let (stray, home) = (cluster.map.allocate_replica_id(), NodeId(4));
        cluster.map.nodes.insert(home, node(4));
        cluster.poll();
        let (map, mut observed, _) = cluster.polls.pop().unwrap();
        observed.open_replicas.insert(home, BTreeMap::from([(shard, stray)]));
        let group = observed.groups.get_mut(&shard).unwrap();
        group.closes_in_ms = closes_in_ms;
        if votes {
            group.voters[0].insert(stray);
        } else {
            group.learners.insert(stray);
        }
        if leads {
            group.leader = home;
        }
        let decision = reconcile_once(&map, &observed, &cluster.limits);
        let mut of_it = decision.ops.iter().filter(|work| work.0 == shard);
        let done = of_it.next().map(|work| work.2.as_str());
        assert_eq!(done, expect, "{votes} {leads} {closes_in_ms:?}");
    }
}

/// Columns: closes in | forced | leadership is transferred | wait reason.
#[test]
fn draining_node_transfers_leadership_or_reports_why_not() {
    let soon = Some("a live auction closes soon");
    for (closes_in_ms, force, transfers, waits) in [
        (None, None, true, None),
        (Some(30_001), None, true, None),
        (Some(30_000), None, false, soon),
        (Some(5_000), Some("fire"), true, None),
    ] {
        let mut cluster = SimCluster::new(4);
        let drain = MapChange::Drain(NodeId(1));
        cluster.map = plan(&cluster.map, &drain, PlacementRules::default(), 0, force)
            .unwrap()
            .map;
        cluster.apply_map_everywhere();
        cluster.poll();
        let (map, mut observed, _) = cluster.polls.pop().unwrap();
        let mut groups = observed.groups.iter_mut();
        let led = groups.find(|(shard, group)| **shard != ShardId::META && group.leader == NodeId(1));
        let (&shard, group) = led.unwrap();
        group.closes_in_ms = closes_in_ms;
        let decision = reconcile_once(&map, &observed, &cluster.limits);
        let transfers_of =
            |(of, _, work): &(ShardId, NodeId, GroupOp)| *of == shard && matches!(work, GroupOp::TransferLeadership(_));
        let actual = (
            decision.ops.iter().any(transfers_of),
            decision.waits.get(&shard).map(String::as_str),
        );
        assert_eq!(actual, (transfers, waits), "{closes_in_ms:?} {force:?}");
    }
}

/// Two nodes drain and the third is down. Leaders must stay, or the two would pass leadership back and forth.
#[test]
fn draining_node_keeps_leadership_without_an_active_successor() {
    let mut cluster = SimCluster::new(4);
    for id in [1, 2] {
        let drain = MapChange::Drain(NodeId(id));
        cluster.map = plan(&cluster.map, &drain, PlacementRules::default(), 0, None)
            .unwrap()
            .map;
    }
    cluster.apply_map_everywhere();
    cluster.hosts.get_mut(&NodeId(3)).unwrap().up = false;
    cluster.poll();
    let (map, observed, _) = cluster.polls.pop().unwrap();
    let decision = reconcile_once(&map, &observed, &cluster.limits);
    let transfers_of = decision
        .ops
        .iter()
        .filter(|work| matches!(work.2, GroupOp::TransferLeadership(_)));
    assert_eq!(transfers_of.count(), 0, "{:?}", decision.ops);
    let waits = decision
        .waits
        .values()
        .filter(|reason| reason.contains("an active node"));
    assert_eq!(waits.count(), observed.groups.len(), "{:?}", decision.waits);
}

/// Columns: unreachable for | a spare node exists | marked lost.
#[test]
fn unreachable_node_is_marked_lost_if_others_can_take_its_shards() {
    for (unreachable_ms, spare, lost) in [(299_999, true, false), (300_000, true, true), (900_000, false, false)] {
        let mut cluster = SimCluster::new(3);
        if spare {
            cluster.map = plan(
                &cluster.map,
                &MapChange::Join(node(4)),
                PlacementRules::default(),
                0,
                None,
            )
            .unwrap()
            .map;
        }
        let observed = ObservedCluster {
            unreachable_ms: BTreeMap::from([(NodeId(2), unreachable_ms)]),
            ..ObservedCluster::default()
        };
        let decision = reconcile_once(&cluster.map, &observed, &cluster.limits);
        let state = decision.map.map_or(NodeState::Active, |map| map.node_state(NodeId(2)));
        assert_eq!(state == NodeState::Lost, lost, "{unreachable_ms} {spare}");
    }
}
