//! Checks that every membership during a move survives the loss of any one region.

use super::regions::apply;
use super::*;
use crate::Survival;
use crate::place::regions::tests::{cluster, lead_from};

fn three_regions(seed: u64) -> SimCluster {
    let mut sim = SimCluster::with_map(seed, cluster(3, &[2, 2, 2]));
    apply(&mut sim, &lead_from("ap", Survival::Region));
    sim.converge();
    sim.polls.clear();
    sim
}

fn survives_each_region(sim: &SimCluster) -> bool {
    sim.groups.range(ShardId(1)..).all(|(_, group)| {
        group.observed.voters.iter().all(|voters| {
            ["ap", "eu", "us"].into_iter().all(|lost| {
                let left = voters
                    .iter()
                    .filter(|voter| sim.map.region_of(group.homes[*voter]) != lost);
                left.count() * 2 > voters.len()
            })
        })
    })
}

/// Drains the leader of shard 1, with crashing reconcilers and half-finished membership changes.
fn survives_a_drain(mut sim: SimCluster) -> bool {
    assert!(survives_each_region(&sim));
    let leader = sim.groups[&ShardId(1)].observed.leader;
    apply(&mut sim, &MapChange::Drain(leader));
    for _ in 0..2_000 {
        sim.apply_map_everywhere();
        sim.catch_up();
        sim.poll();
        sim.commit();
        sim.run_reconciler(false, true);
        if !survives_each_region(&sim) {
            return false;
        }
        if sim.map.shards_on(leader).all(|(shard, _)| shard == ShardId::META) {
            converge_and_check(sim);
            return true;
        }
    }
    panic!("the drain never ends");
}

#[test]
fn a_move_keeps_region_survival_throughout() {
    for seed in 0..20 {
        assert!(survives_a_drain(three_regions(seed)), "seed {seed}");
    }
}

#[test]
fn the_checker_catches_a_move_that_adds_its_voter_first() {
    // Without a policy, a move adds its new voter before it removes the old one.
    let mut sim = three_regions(0);
    sim.map.region_policy = None;
    assert!(!survives_a_drain(sim));
}

#[test]
fn a_swap_that_takes_effect_after_its_rollback_is_undone() {
    let mut sim = SimCluster::new(0);
    sim.join_4(None);
    sim.converge();
    let late = GroupOp::Swap {
        demote: ReplicaId(3),
        promote: sim.map.rebalance.meta_learners[&NodeId(4)],
    };
    let membership = sim.groups[&ShardId::META].changes;
    sim.execute_op(ShardId::META, late, membership, false);
    assert!(!sim.groups[&ShardId::META].observed.is_voter(ReplicaId(3)));
    converge_and_check(sim);
}
