//! Scenario: pre-bids, the start of their lot and the removal of a bid are each in flight when the shard fails.
//!
//! | check | property | guarantee |
//! |---|---|---|
//! | B1 | every pre-bid is accepted, however often it is resent | G6 |
//! | B2 | on every replica, the earliest of the highest pre-bids wins, at the price that the runner-up sets | G1, G2 |
//! | B3 | the lot runs for its whole duration, and every replica's export verifies | G2 |
//! | B4 | a removal happens once, and B2 and B3 then hold for the remaining bid | G2, G6 |

use super::script::{Findings, NODES, Outage, SHARD, Script, parse_id};
use crate::{
    check::replicas,
    outcome::RunOutcome,
    workload::clients::{self, MIN_INC, START_PRICE},
    world::distance::Topology,
};
use auction::{
    Action, ApprovalStatus, AuctionId, Money,
    verify::{ExportHeader, ExportedEvent, verify},
};
use futures_util::FutureExt as _;
use raft_store::{ReadConsistency, clock::ClockOptions};
use sha2::{Digest, Sha256};

const OUTAGES: [Outage; 4] = [
    Outage::LeaderKilled,
    Outage::LeaderIsolated,
    Outage::FollowersLosePower,
    Outage::AllLosePower,
];
/// Another auction keeps the shard's clock running, by which the script recognizes the end of an outage.
const BACKGROUND_MS: u64 = 600_000;
/// Longer than the rush's floor, so that a live bid would cut it.
const DURATION_MS: u64 = 6_000;
/// Outlasts an outage by so much that the removal returns only the time that was cut.
const REMOVAL_LOT_MS: u64 = 60_000;
/// The outage follows a command within this time, so it hits before, during or after the commit.
const IN_FLIGHT_MS: u64 = 12;

/// Runs the scenario for one seed. Call it once per process, on a new thread, after `libc_shim::enable`.
pub(crate) fn run(seed: u64, topology: Option<Topology>) -> RunOutcome {
    raft_store::testing::start_simulation();
    let (mut script, mut findings) = (
        Script::new(seed, SHARD.0, topology, ClockOptions::default()),
        Findings::default(),
    );
    if let Err(reason) = sell(&mut script, &mut findings) {
        findings.violations.push(reason);
    }
    let Findings { text, violations } = findings;
    RunOutcome {
        faults: 6,
        ..RunOutcome::of_scenario(script.cluster.now_ms, Sha256::new_with_prefix(&text), text, &violations)
    }
}

fn sell(script: &mut Script, findings: &mut Findings) -> Result<(), String> {
    script.bootstrap()?;
    script.open(&[SHARD], BACKGROUND_MS)?;
    let (lot, definition) = (
        parse_id("queued"),
        clients::definition(&parse_id("seller"), DURATION_MS),
    );
    script.send(&lot, "seller", Action::Create(Box::new(definition)));
    script.stop_bidding()?;
    let mut placed = Vec::new();
    for (n, outage) in OUTAGES.into_iter().enumerate() {
        // Four bidders share three amounts, so some tie.
        let (bidder, maximum) = (
            format!("bidder-{n}"),
            START_PRICE + 5 * MIN_INC * script.rng.between(1, 3),
        );
        let pre_bid = Action::PreBid {
            maximum,
            salt: [7; 32],
            version: None,
        };
        script.send(&lot, &bidder, pre_bid);
        interrupt(script, outage)?;
        findings.note(&format!("{outage:?} while {bidder} pre-bids {maximum}"));
        placed.push((bidder, maximum));
    }
    script.send(&lot, "seller", Action::Start { schedule_version: None });
    let outage = OUTAGES[script.rng.below(4) as usize];
    interrupt(script, outage)?;
    let rejected = script.decided.iter().filter(|decided| decided.verdict.outcome.is_err());
    findings.at_most("B1", "rejected commands", rejected.count() as u64, 0);
    script.run_for(DURATION_MS + 1_000)?;
    script.catch_up()?;
    // The sort is stable, so the earlier of two equal maximums stays ahead.
    placed.sort_by_key(|(_, maximum)| std::cmp::Reverse(*maximum));
    let (winner, price) = (placed[0].0.as_str(), placed[0].1.min(placed[1].1 + MIN_INC));
    (0..NODES).try_for_each(|at| check_replica(script, at, &lot, (winner, price), DURATION_MS))?;
    remove_a_bid(script)?;
    replicas::compare(&mut script.cluster)
}

/// B4.
fn remove_a_bid(script: &mut Script) -> Result<(), String> {
    let lot = parse_id("disrupted");
    let definition = clients::definition(&parse_id("seller"), REMOVAL_LOT_MS);
    let ban = Action::SetApproval {
        bidder: parse_id("eve"),
        status: Some(ApprovalStatus::Banned { staff: false }),
    };
    for (actor, action) in [
        ("seller", Action::Create(Box::new(definition))),
        ("seller", Action::Start { schedule_version: None }),
        ("ann", Action::Bid { amount: START_PRICE }),
        (
            "eve",
            Action::Bid {
                amount: 9 * START_PRICE,
            },
        ),
        ("seller", ban),
    ] {
        script.send(&lot, actor, action);
        script.stop_bidding()?;
    }
    script.send(
        &lot,
        "seller",
        Action::RemoveBids {
            bidder: parse_id("eve"),
        },
    );
    let outage = OUTAGES[script.rng.below(4) as usize];
    interrupt(script, outage)?;
    if script.decided.iter().any(|decided| decided.verdict.outcome.is_err()) {
        return Err("B4: a command was rejected".into());
    }
    script.run_for(REMOVAL_LOT_MS)?;
    script.catch_up()?;
    (0..NODES).try_for_each(|at| check_replica(script, at, &lot, ("ann", START_PRICE), REMOVAL_LOT_MS))
}

/// Causes an outage while the latest command is in flight, and runs until the cluster has recovered and decided it.
fn interrupt(script: &mut Script, outage: Outage) -> Result<(), String> {
    let delay_ms = script.rng.below(IN_FLIGHT_MS);
    script.run_for(delay_ms)?;
    script.outage(outage)?;
    script.repair()?;
    script.stop_bidding()?;
    script.catch_up()
}

/// B2 and B3.
fn check_replica(
    script: &mut Script,
    at: usize,
    lot: &AuctionId,
    (winner, price): (&str, Money),
    duration_ms: u64,
) -> Result<(), String> {
    let (node, lot) = (at + 1, lot.clone());
    let task = script.cluster.spawn(at, move |host| async move {
        let view = host.read(SHARD, &lot, ReadConsistency::AtLeast(0)).await.ok()?;
        Some((view, host.events(SHARD, &lot, 0, 100).await.ok()?))
    });
    let task = task.ok_or_else(|| format!("S5: node {node} is down"))?;
    script.run_until("a replica's export", |_| task.is_finished())?;
    let Some(Ok(Some((view, events)))) = task.now_or_never() else {
        return Err(format!("B2: node {node} cannot read the lot"));
    };
    let lines = events.iter().map(|event| ExportedEvent::from(&**event));
    let summary = verify(&ExportHeader::from(&view), lines).map_err(|error| format!("B3: node {node}: {error:?}"))?;
    if summary.winner.as_deref() != Some(winner) || summary.price != price {
        return Err(format!(
            "B2: node {node} has {summary:?}, but {winner} must win at {price}"
        ));
    }
    let opened_at = events.first().map(|open| open.shard_time);
    if view.ends_at != opened_at.map(|at| at.plus(duration_ms)) {
        return Err(format!(
            "B3: on node {node}, the lot opened at {opened_at:?} and ended at {:?}",
            view.ends_at
        ));
    }
    Ok(())
}
