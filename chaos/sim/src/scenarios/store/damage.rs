//! K5 and K8: corrupt blocks and snapshots, alone and beside a fault on another node.

use super::{
    faults::{self, wait_until_healthy},
    load::Load,
    verdict_times_ms,
};
use crate::scenarios::script::{NODES, SHARD};
use raft_store::{
    metrics::{DamageEvent, DamageKind},
    storage::SimulatedDisk,
};

/// Enough for some to be in blocks that are current, and that the clients write.
const FLIPPED_BITS: usize = 12;
/// Longer than a failover, and than the detection of a dead node.
const WINDOW_MS: u64 = 2_500;
const SAMPLE_INTERVAL_MS: u64 = 100;

/// The second fault, on another node than the damage.
#[derive(Clone, Copy, Debug)]
enum OtherFault {
    Down,
    Lagging,
    Rebuilt,
}

/// How often any node has counted `event` for its blocks or snapshots.
pub(super) fn count(event: DamageEvent) -> u64 {
    DamageKind::Block.total(event) + DamageKind::Snapshot.total(event)
}

fn corrupt_blocks(load: &mut Load, at: usize, bits: usize) -> Result<(), String> {
    load.faults += 1;
    match (0..bits).all(|_| load.disk(at).corrupt_block()) {
        true => Ok(()),
        false => Err(format!("K7: node {} has no block", at + 1)),
    }
}

/// K5. Runs until `repairs` more repairs than `before` have ended, and nothing is known to be corrupt.
fn wait_for_repairs(load: &mut Load, before: u64, repairs: u64) -> Result<(), String> {
    load.run_until("K5: waiting for the corrupt data to be repaired", |_| {
        count(DamageEvent::Repaired) >= before + repairs
    })?;
    wait_until_healthy(load)
}

/// K5. All replaced blocks must have been zeroed, so that each bit is in a live one.
pub(super) fn flip_bits(load: &mut Load, machines: &[usize], is_read: bool) -> Result<(), String> {
    let replicas = faults::replicas(load);
    let before = count(DamageEvent::Repaired);
    for &at in machines {
        corrupt_blocks(load, at, 1)?;
    }
    if is_read {
        load.audit()?;
    }
    wait_for_repairs(load, before, machines.len() as u64)?;
    match faults::replicas(load) == replicas {
        true => Ok(()),
        false => Err("K5: a replica with an intact log was replaced".into()),
    }
}

/// K8. Runs for one window. Bids must get verdicts in it, and a node must report that they can, exactly if `is_up`.
fn check_window(load: &mut Load, what: &str, is_up: bool) -> Result<(), String> {
    let began_ms = load.script.cluster.now_ms;
    let mut is_reported_up = false;
    for _ in 0..WINDOW_MS / SAMPLE_INTERVAL_MS {
        load.run_for(SAMPLE_INTERVAL_MS)?;
        let reports = load
            .script
            .cluster
            .query_hosts(|_, host| host.local_health().can_commit(SHARD));
        is_reported_up |= reports.contains(&Some(true));
    }
    let recent = load
        .script
        .decided
        .iter()
        .rev()
        .take_while(|it| it.decided_ms > began_ms);
    let has_verdicts = recent.count() > 0;
    if has_verdicts != is_up || is_reported_up != is_up {
        return Err(format!(
            "K8: {what}: verdicts: {has_verdicts}; reported as able to commit: {is_reported_up}"
        ));
    }
    Ok(())
}

/// K8. The clients must be running.
pub(super) fn check_pairs_of_faults(load: &mut Load) -> Result<(), String> {
    for other_fault in [OtherFault::Down, OtherFault::Lagging, OtherFault::Rebuilt] {
        for is_on_leader in [true, false] {
            let leader = load.script.leader(SHARD).ok_or("S1: the shard has no leader")?;
            let damaged = (leader + usize::from(!is_on_leader)) % NODES;
            run_pair(load, damaged, (leader + 2) % NODES, other_fault)?;
        }
    }
    restart_with_corrupt_snapshot(load)?;
    check_outage(load)
}

fn run_pair(load: &mut Load, damaged: usize, other: usize, other_fault: OtherFault) -> Result<(), String> {
    let before = count(DamageEvent::Repaired);
    let began_ms = load.script.cluster.now_ms;
    match other_fault {
        OtherFault::Down => load.script.cluster.kill(other, true),
        OtherFault::Lagging => faults::fall_behind(load, other)?,
        OtherFault::Rebuilt => {
            load.script.cluster.kill(other, true);
            load.script.cluster.machines[other].spec.disk = SimulatedDisk::new(load.script.rng.next_u64());
            faults::restart(load, other)?;
        }
    }
    corrupt_blocks(load, damaged, FLIPPED_BITS)?;
    let what = format!(
        "node {} is corrupt, and node {} {other_fault:?}",
        damaged + 1,
        other + 1
    );
    for _ in 0..3 {
        check_window(load, &what, true)?;
    }
    if matches!(other_fault, OtherFault::Down) {
        wait_for_repair_without(load, before)?;
        faults::restart(load, other)?;
    }
    wait_for_repairs(load, before, 1)?;
    match verdict_times_ms(load, began_ms).max() {
        Some(slowest_ms) if slowest_ms <= WINDOW_MS => Ok(()),
        slowest_ms => Err(format!("K8: {what}: the slowest verdict took {slowest_ms:?} ms")),
    }
}

/// The repair must not wait for the node that is down.
fn wait_for_repair_without(load: &mut Load, before: u64) -> Result<(), String> {
    load.run_until("K8: waiting for a repair while a node is down", |load| {
        let problems = load.script.cluster.query_hosts(|_, host| host.damaged_replicas().len());
        count(DamageEvent::Repaired) > before && problems.into_iter().flatten().all(|count| count == 0)
    })
}

/// The replica starts without a state, and the shard then needs its vote.
fn restart_with_corrupt_snapshot(load: &mut Load) -> Result<(), String> {
    let replicas = faults::replicas(load);
    let before = count(DamageEvent::Repaired);
    let leader = load.script.leader(SHARD).ok_or("S1: the shard has no leader")?;
    let damaged = (leader + 1) % NODES;
    load.script.cluster.kill(damaged, true);
    if !load.disk(damaged).corrupt_snapshot(SHARD) {
        return Err(format!("K7: node {} has no snapshot", damaged + 1));
    }
    faults::restart(load, damaged)?;
    load.run_until("K8: waiting for a replica with a corrupt snapshot to vote", |load| {
        let can_vote = |host: &raft_store::Host| host.is_confirmed() && host.local_health().can_commit(SHARD);
        let is_counted = |host: &raft_store::Host| {
            host.local_health()
                .shards
                .get(&SHARD)
                .is_some_and(|it| it.offline.is_empty())
        };
        load.script.query(damaged, can_vote) == Some(true) && load.script.query(leader, is_counted) == Some(true)
    })?;
    load.script.cluster.kill(leader, true);
    load.run_for(WINDOW_MS)?;
    check_window(load, "a snapshot was corrupt, and the leader is down", true)?;
    faults::restart(load, leader)?;
    wait_for_repairs(load, before, 1)?;
    match faults::replicas(load) == replicas {
        true => Ok(()),
        false => Err("K5: a replica with a corrupt snapshot was replaced".into()),
    }
}

/// Shows that the reports can say no.
fn check_outage(load: &mut Load) -> Result<(), String> {
    let leader = load.script.leader(SHARD).ok_or("S1: the shard has no leader")?;
    let followers = [(leader + 1) % NODES, (leader + 2) % NODES];
    for at in followers {
        load.script.cluster.kill(at, true);
    }
    load.run_for(WINDOW_MS)?;
    check_window(load, "both followers are down", false)?;
    followers.into_iter().try_for_each(|at| faults::restart(load, at))?;
    wait_until_healthy(load)
}
