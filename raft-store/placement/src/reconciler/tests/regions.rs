//! Moves and leadership transfers under a region policy.

use super::*;
use crate::place::regions::tests::{cluster, lead_from};
use crate::{Survival, region_warnings};

pub(super) fn apply(cluster: &mut SimCluster, change: &MapChange) {
    let planned = plan(&cluster.map, change, PlacementRules::default(), cluster.now_ms, None);
    cluster.map = planned.unwrap().map;
}

fn decide(cluster: &mut SimCluster) -> ReconcileOutput {
    cluster.apply_map_everywhere();
    cluster.poll();
    let (map, observed, _) = cluster.polls.last().unwrap();
    reconcile_once(map, observed, &cluster.limits)
}

fn leader_regions(cluster: &SimCluster) -> BTreeSet<&str> {
    let groups = cluster.groups.range(ShardId(1)..);
    groups
        .map(|(_, group)| cluster.map.region_of(group.observed.leader))
        .collect()
}

#[test]
fn a_plan_brings_replicas_and_leaders_home() {
    let mut sim = SimCluster::with_map(1, cluster(6, &[5, 3, 1]));
    for (region, survival) in [
        ("eu", Survival::Zone),
        ("us", Survival::Region),
        ("ap", Survival::Region),
    ] {
        apply(&mut sim, &lead_from(region, survival));
        sim.converge();
        assert_eq!(leader_regions(&sim), [region].into());
        assert_eq!(region_warnings(&sim.map, sim.limits.rules), Vec::<String>::new());
    }
    converge_and_check(sim);
}

#[test]
fn a_plan_transfers_leadership_once_and_not_before_a_close() {
    let mut sim = SimCluster::with_map(1, cluster(1, &[1, 1, 1]));
    let (shard, leader) = (ShardId(1), sim.groups[&ShardId(1)].observed.leader);
    let home = sim.map.replicas_of(shard)[1].0;
    let change = lead_from(sim.map.region_of(home), Survival::Region);
    apply(&mut sim, &change);

    sim.groups.get_mut(&shard).unwrap().observed.closes_in_ms = Some(5_000);
    let waiting = decide(&mut sim);
    assert!(waiting.ops.is_empty() && waiting.map.is_none());
    assert_eq!(waiting.waits[&shard], CLOSES_SOON);

    sim.groups.get_mut(&shard).unwrap().observed.closes_in_ms = None;
    let transfer = decide(&mut sim);
    assert_eq!(transfer.ops, [(shard, leader, GroupOp::TransferLeadership(Some(home)))]);

    // The transfer fails, so the leader balancer takes over.
    sim.map = transfer.map.unwrap();
    assert_eq!(sim.map.preferred_leader(shard), Some(home));
    assert_eq!(decide(&mut sim), ReconcileOutput::default());
}

#[test]
fn the_preferred_leader_returns_home_when_an_override_expires() {
    let mut sim = SimCluster::with_map(1, cluster(1, &[1, 1, 1]));
    apply(&mut sim, &lead_from("ap", Survival::Region));
    sim.converge();
    let prefer_away = MapChange::Override(Override {
        shard: ShardId(1),
        constraint: Constraint::PreferLeader(NodeId(3)),
        owner: "rolling restart".into(),
        until_ms: sim.now_ms + 1,
    });
    apply(&mut sim, &prefer_away);
    assert_eq!(sim.map.preferred_leader(ShardId(1)), Some(NodeId(3)));
    assert_eq!(decide(&mut sim), ReconcileOutput::default());
    sim.now_ms += 1;
    let restored = decide(&mut sim).map.unwrap();
    assert_eq!(restored.preferred_leader(ShardId(1)), Some(NodeId(1)));
    assert!(restored.epoch > sim.map.epoch);
}

#[test]
fn policy_changes_converge_safely_under_crashes() {
    for seed in 0..40 {
        let mut sim = SimCluster::with_map(seed, cluster(4, &[3, 3, 1]));
        for _ in 0..4 {
            let region = sim.rng.try_pick(&["ap", "eu", "us"]).unwrap();
            let survival = sim.rng.try_pick(&[Survival::Zone, Survival::Region]).unwrap();
            let change = lead_from(region, survival);
            if let Ok(planned) = plan(&sim.map, &change, sim.limits.rules, sim.now_ms, None) {
                sim.map = planned.map;
            }
            (0..100).for_each(|_| sim.event());
        }
        converge_and_check(sim);
    }
}
