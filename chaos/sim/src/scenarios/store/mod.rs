//! Scenario: records and accounts in block trees, under disk faults and beside a live auction.
//!
//! | check | property |
//! |---|---|
//! | K1 | every response equals the model's, and so do the contents of each replica at the end |
//! | K2 | a torn write or a full disk corrupts nothing, although a repair would hide that |
//! | K3 | an erased name or value is in no file after `erase_within`, compressed or not |
//! | K4 | bids get their verdicts while reads of packs are slow, and no such read blocks an async thread |
//! | K5 | a flipped bit is repaired in place, on all replicas at once, whether or not a client reads the block |
//! | K6 | a scrubbed replica has every current value in its packs, which shows that K3 can find one |
//! | K7 | the run had merges, trees of three levels, block transfers, scrub rounds and each fault |
//! | K8 | bids continue beside damage on one node and another fault on a second, and the nodes report just that |
//! | S2 | all replicas have the same digest |
//!
//! Packs, caches and intervals are small, so that a short run meets K7. Blocking work runs inline, so a slow read
//! delays that work's result, and cannot show a lock that is held meanwhile. The full disk spares the WAL, and a sync
//! of one directory makes all directories durable.

mod damage;
mod faults;
mod load;
mod model;
mod secrets;

use super::script::{Findings, NODES, SHARD, Script};
use crate::{check::replicas, outcome::RunOutcome, world::node};
use auction::Action;
use load::Load;
use model::Model;
use raft_store::{
    RaftOptions,
    clock::ClockOptions,
    metrics::DamageEvent,
    storage::PackCounts,
    testing::{self, StoreEvent},
};
use std::{collections::BTreeSet, time::Duration};

const ERASE_WITHIN_MS: u64 = 6_000;
const AUCTION_MS: u64 = 1_800_000;
const TORN_WRITES: u64 = 6;
/// A slow disk, and one that holds a read for longer than any timeout of Raft.
const READ_LATENCIES_MS: [u64; 2] = [300, 2_500];
const SLOW_READS_MS: u64 = 3_000;
/// Several commits on this network, and a third of the shortest slow read.
const VERDICT_LIMIT_MS: u64 = 100;

/// Runs the scenario for one seed. Call it once per process, on a new thread, after `libc_shim::enable`.
pub(crate) fn run(seed: u64, seconds: u64) -> RunOutcome {
    testing::start_simulation();
    let mut script = Script::new(seed, SHARD.0, None, ClockOptions::default());
    for machine in &mut script.cluster.machines {
        machine.spec.adjust_raft = shrink_store;
    }
    let mut load = Load::new(script);
    let mut findings = Findings::default();
    if let Err(reason) = exercise(&mut load, &mut findings, seconds) {
        findings.violations.push(reason);
    }
    let bids = verdict_times_ms(&load, 0).count() as u64;
    let Findings { text, violations } = findings;
    RunOutcome {
        bids,
        faults: load.faults,
        snapshot_chunks: testing::snapshot_chunks(),
        ..RunOutcome::of_scenario(load.script.cluster.now_ms, load.trace, text, &violations)
    }
}

/// Makes the work of a week happen within seconds.
fn shrink_store(options: &mut RaftOptions) {
    options.erase_within = Duration::from_millis(ERASE_WITHIN_MS);
    options.cold_scan_interval = Duration::from_secs(4);
    options.snapshot_bytes = 16 * 1024;
    options.merge_bytes = 40 * 1024;
    options.pack_bytes = 48 * 1024;
    options.block_cache_bytes = 32 * 1024;
}

fn exercise(load: &mut Load, findings: &mut Findings, seconds: u64) -> Result<(), String> {
    load.script.bootstrap()?;
    let lot = load.script.open(&[SHARD], AUCTION_MS)?.pop();
    load.script.bidding = lot.map(|lot| (lot, 0));
    load.run_until("S1: waiting for the records", |load| {
        load.models().all(Model::is_filled)
    })?;
    check_slow_reads(load, findings)?;
    check_write_faults(load)?;
    check_erasure(load)?;
    // The nemesis may replace a disk, and its counters with it.
    check_disk_coverage(load, findings);
    damage::check_pairs_of_faults(load)?;
    faults::run_nemesis(load, seconds)?;
    load.pause()?;
    check_erasure(load)?;
    check_live_values(load)?;
    (0..NODES).try_for_each(|at| audit_replica(load, at))?;
    replicas::compare(&mut load.script.cluster)?;

    let leader = load.script.leader(SHARD).ok_or("S1: the shard has no leader")?;
    damage::flip_bits(load, &[(leader + 1) % NODES], false)?;
    damage::flip_bits(load, &[leader], true)?;
    load.run_for(ERASE_WITHIN_MS)?;
    damage::flip_bits(load, &Vec::from_iter(0..NODES), false)?;
    (0..NODES).try_for_each(|at| audit_replica(load, at))?;
    load.script.stop_bidding()?;
    replicas::compare(&mut load.script.cluster)?;
    check_async_thread_reads(load, findings);
    require(findings, "checked responses", load.responses);
    require(findings, "erased values", load.secrets.erased.len() as u64);
    for event in StoreEvent::ALL {
        require(findings, &format!("{event:?}"), testing::store_events(event));
    }
    Ok(())
}

/// K7.
fn require(findings: &mut Findings, what: &str, count: u64) {
    findings.note(&format!("{what}: {count}"));
    if count == 0 {
        findings.violations.push(format!("K7: the run had no {what}"));
    }
}

fn disk_count(load: &Load, count: fn(PackCounts) -> u64) -> u64 {
    (0..NODES)
        .map(|at| count(load.disk(at).pack_faults(|faults| faults.counts)))
        .sum()
}

fn check_disk_coverage(load: &Load, findings: &mut Findings) {
    require(
        findings,
        "delayed reads",
        disk_count(load, |counts| counts.delayed_reads),
    );
    require(
        findings,
        "refused writes",
        disk_count(load, |counts| counts.refused_writes),
    );
    require(
        findings,
        "zeroed extents",
        disk_count(load, |counts| counts.zeroed_extents),
    );
    require(
        findings,
        "deleted packs",
        disk_count(load, |counts| counts.deleted_packs),
    );
}

/// K4.
fn check_async_thread_reads(load: &Load, findings: &mut Findings) {
    let reads = disk_count(load, |counts| counts.async_thread_reads);
    findings.at_most("K4", "reads of packs on an async thread", reads, 0);
}

fn verdict_times_ms(load: &Load, since_ms: u64) -> impl Iterator<Item = u64> {
    let decided = load.script.decided.iter();
    let bids = decided.filter(move |it| it.sent_ms >= since_ms && matches!(it.command.action, Action::Bid { .. }));
    bids.map(|bid| bid.decided_ms - bid.sent_ms)
}

/// K4.
fn check_slow_reads(load: &mut Load, findings: &mut Findings) -> Result<(), String> {
    let began_ms = load.script.cluster.now_ms;
    for latency_ms in READ_LATENCIES_MS.into_iter().chain([0]) {
        for at in 0..NODES {
            load.disk(at)
                .pack_faults(|faults| faults.read_latency = Duration::from_millis(latency_ms));
        }
        load.run_for(SLOW_READS_MS)?;
    }
    let bidding = load.script.bidding.clone();
    load.script.stop_bidding()?;
    load.script.bidding = bidding;
    let slowest_ms = verdict_times_ms(load, began_ms)
        .max()
        .ok_or("K7: the run had no bids")?;
    findings.at_most(
        "K4",
        "slowest verdict during slow reads, ms",
        slowest_ms,
        VERDICT_LIMIT_MS,
    );
    Ok(())
}

/// K2.
fn check_write_faults(load: &mut Load) -> Result<(), String> {
    let before = faults::replicas(load);
    let mut rng = load.script.rng.fork(2);
    let mut any_machine = || rng.below(NODES as u64) as usize;
    for _ in 0..TORN_WRITES {
        faults::tear_a_write(load, any_machine())?;
    }
    faults::refuse_a_write(load, any_machine())?;
    faults::fill_a_disk(load, any_machine())?;
    for interrupt_install in [faults::tear_a_write, faults::refuse_a_write] {
        let at = any_machine();
        faults::fall_behind(load, at)?;
        interrupt_install(load, at)?;
    }
    if damage::count(DamageEvent::Found) > 0 {
        return Err("K2: a node has found a corrupt block or snapshot".into());
    }
    let after = faults::replicas(load);
    if after != before {
        return Err(format!("K2: the replicas were {before:?}, and are {after:?}"));
    }
    Ok(())
}

/// K3.
fn check_erasure(load: &mut Load) -> Result<(), String> {
    let erased = load.secrets.erased.clone();
    load.run_for(ERASE_WITHIN_MS)?;
    for at in 0..NODES {
        for (path, markers) in secrets::markers_on(load.disk(at)) {
            if let Some(marker) = markers.intersection(&erased).next() {
                return Err(format!("K3: node {} still has {marker} in {}", at + 1, path.display()));
            }
        }
    }
    Ok(())
}

/// K6.
fn check_live_values(load: &Load) -> Result<(), String> {
    let live: BTreeSet<String> = load.models().flat_map(Model::live_markers).collect();
    if live.is_empty() {
        return Err("K6: the run left no live value to look for".into());
    }
    for at in 0..NODES {
        let mut files = secrets::markers_on(load.disk(at));
        files.retain(|(path, _)| path.extension().is_some_and(|extension| extension == "pack"));
        let stored: BTreeSet<String> = files.into_iter().flat_map(|(_, markers)| markers).collect();
        if let Some(marker) = live.difference(&stored).next() {
            return Err(format!("K6: no pack of node {} has {marker}", at + 1));
        }
    }
    Ok(())
}

/// K1. Digests are running sums, so equal ones do not show that the trees hold the same.
fn audit_replica(load: &mut Load, at: usize) -> Result<(), String> {
    const ATTEMPTS: usize = 60;
    const TRANSFER_MS: u64 = 300;
    let leads = |load: &Load| load.script.leader(SHARD) == Some(at);
    // A node may decline the leadership while its clock is suspect, or hand it back to the preferred leader.
    for _ in 0..ATTEMPTS {
        if leads(load) {
            load.audit()?;
            if leads(load) {
                return Ok(());
            }
        }
        let transfer = move |host| async move { node::transfer_leader(&host, SHARD, at as u64 + 1).await };
        drop(load.script.cluster.spawn(at, transfer));
        load.run_for(TRANSFER_MS)?;
    }
    Err(format!("S1: node {} did not take the leadership", at + 1))
}
