//! Scenario: shards tick less often far from any deadline, and G5 holds with the bound for that distance.
//!
//! | check | property | guarantee |
//! |---|---|---|
//! | P1 | with all deadlines two hours away, shards log at most a fifth of the entries that they do without sparse ticks | |
//! | P2 | meanwhile no clock stalls, and no replica campaigns | G4 |
//! | P3 | far from a deadline, a power loss costs no more than the sparse bound | G5 |
//! | P4 | from the moment that a deadline is near, it costs no more than the usual bound | G5 |
//!
//! Each power loss is tried twice: of the followers, which lets the leader's clock use its whole lead, and of all
//! nodes, which loses the time since the last tick.

use super::script::{Findings, NODES, Outage, SHARD, Script};
use crate::{check::replicas, outcome::RunOutcome, world::distance::Topology};
use placement::ShardId;
use raft_store::{
    Host,
    clock::{ClockOptions, bounds},
};
use sha2::{Digest, Sha256};

/// Entries are counted per shard, so the ratio is the same for any number.
const SHARDS: u32 = 8;
const FAR_AUCTION_MS: u64 = 2 * 3_600_000;
/// Time for the ticks to become sparse and to fall into step.
const SETTLE_MS: u64 = 3_000;
/// Ten sparse ticks.
const COUNTED_MS: u64 = 7_000;

/// Runs the scenario for one seed. Call it once per process, on a new thread, after `libc_shim::enable`.
pub(crate) fn run(seed: u64, topology: Option<Topology>) -> RunOutcome {
    raft_store::testing::start_simulation();
    let mut findings = Findings::default();
    let sim_ms = measure(seed, topology, &mut findings).unwrap_or_else(|reason| {
        findings.violations.push(reason);
        0
    });
    let Findings { text, violations } = findings;
    RunOutcome {
        faults: 4,
        ..RunOutcome::of_scenario(sim_ms, Sha256::new_with_prefix(&text), text, &violations)
    }
}

/// Returns the simulated time.
fn measure(seed: u64, topology: Option<Topology>, findings: &mut Findings) -> Result<u64, String> {
    let cluster = |sparse_ticks| {
        let clock = ClockOptions {
            sparse_ticks,
            ..ClockOptions::default()
        };
        Script::new(seed, SHARDS, topology, clock)
    };
    let dense = count_entries(&mut cluster(false), findings)?;
    let mut script = cluster(true);
    let sparse = count_entries(&mut script, findings)?;
    let what = format!("entries of {SHARDS} shards in {COUNTED_MS} ms ({dense} without sparse ticks)");
    findings.at_most("P1", &what, sparse, dense / 5);
    if dense == 0 || sparse == 0 {
        findings
            .violations
            .push("P1: a cluster logged no entries to compare".into());
    }
    for outage in [Outage::FollowersLosePower, Outage::AllLosePower] {
        let wait_ms = SETTLE_MS + script.rng.below(1_000);
        script.run_for(wait_ms)?;
        lose_power(&mut script, outage, false, findings)?;
    }
    // This deadline is far at first, so the shard has to speed up by itself.
    script.open(&[SHARD], bounds::SPARSE_BEYOND_MS + 2 * SETTLE_MS)?;
    let ends_at = script.decided.last().and_then(|started| started.verdict.ends_at);
    let ends_at = ends_at.ok_or("S1: the auction has no deadline")?;
    script.wait_for_reading("the deadline to be near", |reading| {
        ends_at.since(reading.now) <= bounds::SPARSE_BEYOND_MS
    })?;
    for outage in [Outage::FollowersLosePower, Outage::AllLosePower] {
        lose_power(&mut script, outage, true, findings)?;
        let wait_ms = script.rng.between(1_000, 2_000);
        script.run_for(wait_ms)?;
    }
    replicas::compare(&mut script.cluster)?;
    Ok(script.cluster.now_ms)
}

/// Starts a long auction on every shard, and counts the entries that follow. Checks P2.
fn count_entries(script: &mut Script, findings: &mut Findings) -> Result<u64, String> {
    let total = |script: &Script, of: fn(&Host) -> u64| -> u64 {
        script
            .cluster
            .query_hosts(|_, host| of(host))
            .into_iter()
            .flatten()
            .sum()
    };
    let entries = |host: &Host| host.status().iter().map(|group| group.last_log).sum::<u64>();
    let stalled_ms = |host: &Host| host.stall_totals_ms().into_values().sum::<u64>();
    script.bootstrap()?;
    script.open(&(1..=SHARDS).map(ShardId).collect::<Vec<_>>(), FAR_AUCTION_MS)?;
    drop(raft_store::testing::take_campaigns());
    let stalled_before = total(script, stalled_ms);
    script.run_for(SETTLE_MS)?;
    let entries_before = total(script, entries);
    script.run_for(COUNTED_MS)?;
    findings.at_most(
        "P2",
        "ms of clock stalls",
        total(script, stalled_ms) - stalled_before,
        0,
    );
    findings.at_most(
        "P2",
        "election attempts",
        raft_store::testing::take_campaigns().len() as u64,
        0,
    );
    Ok((total(script, entries) - entries_before) / NODES as u64)
}

/// P3 and P4.
fn lose_power(script: &mut Script, outage: Outage, is_near: bool, findings: &mut Findings) -> Result<(), String> {
    // Any node may lead afterwards, with either of the others as its quorum.
    let allowances = (0..NODES).map(|at| script.farthest_allowance_ms(at));
    let allowance_ms = allowances.max().unwrap_or(0);
    let (check, distance, loss_ms, delay_ms) = if is_near {
        let delay_ms = bounds::outage_close_delay_ms(allowance_ms);
        ("P4", "near", bounds::outage_loss_ms(allowance_ms), delay_ms)
    } else {
        let delay_ms = bounds::sparse_outage_close_delay_ms(allowance_ms);
        ("P3", "far from", bounds::sparse_outage_loss_ms(allowance_ms), delay_ms)
    };
    let cost = script.outage(outage)?;
    findings.note(&format!("{outage:?} {distance} a deadline, for {} ms", cost.length_ms));
    findings.at_most(check, "  ms of bidding time consumed", cost.consumed_ms, loss_ms);
    findings.at_most(
        check,
        "  ms of close delay beyond the outage",
        cost.close_delay_ms,
        delay_ms,
    );
    script.catch_up()
}
