//! The faults of the `store` scenario.

use super::{ERASE_WITHIN_MS, load::Load};
use crate::{
    check::recorder::Recorder,
    faults::nemesis::{self, Nemesis},
    scenarios::script::{NODES, SHARD},
    workload::operator,
};
use placement::{NodeId, ReplicaId};
use raft_store::{Host, storage::WriteFault};

/// A merge and its head take fewer operations, so a fault can also strike the zeroing that follows.
const MAX_OPERATIONS: u64 = 12;
const FULL_DISK_MS: u64 = 2_500;

/// The shard's replicas in the newest map. A replica that was rebuilt has a new id.
pub(super) fn replicas(load: &Load) -> Vec<(NodeId, ReplicaId)> {
    let maps = load.script.cluster.query_hosts(|_, host| host.map().borrow().clone());
    let newest = maps.into_iter().flatten().max_by_key(|map| map.rebalance.version);
    newest.map(|map| map.replicas_of(SHARD).to_vec()).unwrap_or_default()
}

pub(super) fn wait_until_healthy(load: &mut Load) -> Result<(), String> {
    load.run_until("S1: waiting for three healthy replicas", |load| {
        let is_healthy =
            |host: &Host| host.ready() && host.corrupt_replica().is_none() && host.damaged_replicas().is_empty();
        let hosts = load
            .script
            .cluster
            .query_hosts(|_, host| is_healthy(host).then(|| host.clone()));
        let hosts: Vec<Host> = hosts.into_iter().flatten().flatten().collect();
        hosts.len() == NODES && operator::has_converged(&hosts)
    })?;
    let newest = applied_indexes(load).into_iter().max().flatten();
    load.run_until("S1: waiting for the replicas to catch up", |load| {
        applied_indexes(load).into_iter().all(|applied| applied > newest)
    })
}

fn applied_indexes(load: &Load) -> Vec<Option<u64>> {
    let applied = |_, host: &Host| Some(host.status().iter().find(|group| group.shard == SHARD)?.applied);
    load.script
        .cluster
        .query_hosts(applied)
        .into_iter()
        .map(Option::flatten)
        .collect()
}

pub(super) fn restart(load: &mut Load, at: usize) -> Result<(), String> {
    let restarted = load.script.cluster.restart(at, true);
    restarted.map_err(|error| format!("S5: node {} failed to boot: {error}", at + 1))
}

/// Runs until `fault` has struck a machine in the middle of its work on the packs.
fn strike(load: &mut Load, at: usize, fault: WriteFault) -> Result<(), String> {
    load.faults += 1;
    let operations = load.script.rng.below(MAX_OPERATIONS);
    load.disk(at).pack_faults(|faults| faults.schedule(fault, operations));
    // An exit replaces the machine's disk with what the crash has left.
    let disk = load.disk(at).clone();
    load.run_until("K7: waiting for a write to a pack", |_| {
        disk.pack_faults(|faults| faults.active.is_some())
    })
}

/// The power fails during the machine's next merge, install or zeroing.
pub(super) fn tear_a_write(load: &mut Load, at: usize) -> Result<(), String> {
    load.script.cluster.machines[at].may_exit = true;
    strike(load, at, WriteFault::PowerLoss)?;
    load.script.cluster.machines[at].may_exit = false;
    load.script.cluster.kill(at, true);
    load.run_for(50)?;
    restart(load, at)?;
    wait_until_healthy(load)
}

/// The disk fills after the node has checked its free space. That may stop the node, but must damage nothing.
pub(super) fn refuse_a_write(load: &mut Load, at: usize) -> Result<(), String> {
    load.script.cluster.machines[at].may_exit = true;
    strike(load, at, WriteFault::DiskFull)?;
    load.run_for(FULL_DISK_MS / 5)?;
    load.disk(at).pack_faults(|faults| faults.active = None);
    load.script.cluster.machines[at].may_exit = false;
    if load.script.query(at, |_| ()).is_none() {
        restart(load, at)?;
    }
    wait_until_healthy(load)
}

/// The disk fills between two snapshots, and the node must keep running.
pub(super) fn fill_a_disk(load: &mut Load, at: usize) -> Result<(), String> {
    load.disk(at)
        .pack_faults(|faults| faults.active = Some(WriteFault::DiskFull));
    load.faults += 1;
    load.run_for(FULL_DISK_MS)?;
    load.disk(at).pack_faults(|faults| faults.active = None);
    wait_until_healthy(load)
}

/// Restarts a machine after its peers have purged the entries that it lacks, so that it needs a block transfer.
pub(super) fn fall_behind(load: &mut Load, at: usize) -> Result<(), String> {
    load.script.cluster.kill(at, true);
    load.faults += 1;
    load.run_for(ERASE_WITHIN_MS * 2 / 3)?;
    restart(load, at)
}

/// The faults of a random run, including a lost or rolled-back disk.
pub(super) fn run_nemesis(load: &mut Load, seconds: u64) -> Result<(), String> {
    let now_ms = load.script.cluster.now_ms;
    let mut nemesis = Nemesis::new(load.script.rng.fork(1), Recorder::default(), Vec::new(), now_ms);
    nemesis.begin_at(now_ms);
    for _ in 0..seconds * 1_000 {
        nemesis.step(&mut load.script.cluster)?;
        for (at, machine) in load.script.cluster.machines.iter_mut().enumerate() {
            machine.may_exit = nemesis.explains_exit(at);
        }
        load.run_for(1)?;
    }
    nemesis.heal(&mut load.script.cluster)?;
    for machine in &mut load.script.cluster.machines {
        machine.may_exit = false;
    }
    wait_until_healthy(load)?;
    // A replica with bit rot may not have been open when that fault ended.
    nemesis::scrub(&load.script.cluster);
    load.faults += nemesis.count.values().sum::<u64>();
    wait_until_healthy(load)
}
