//! Scenario: a regression guard that counts the work of three shard nodes per bid and per tick.
//!
//! The load has the shape of `chaos bench bids`: 256 closed-loop clients with one auction each, on 16 shards. Clients
//! call the leader directly, and a short pause stands in for the edge. Afterwards the auctions stay live without bids.
//!
//! A seed always gives the same counts, on any machine. The budgets are 10 to 40 percent above those of seed 1,
//! more for counts that depend on the schedule. `chaos-sim --scenario bid-cost --seed 1` prints the counts. Lower a
//! budget after an improvement.

use crate::{
    check::replicas,
    outcome::RunOutcome,
    workload::clients::{self, MIN_INC, START_PRICE},
    world::{
        cluster::{Cluster, Machine},
        messages::MessageStore,
        node::{NodeSpec, Observations},
    },
};
use auction::{Action, Actor, AuctionId, Command, Id, Reply, Rights};
use client::SeededRng;
use placement::ShardId;
use raft_store::{Host, clock::bounds};
use sha2::{Digest, Sha256};
use std::{fmt::Write as _, sync::Arc, time::Duration};
use tokio::task::JoinHandle;

const NODES: u64 = 3;
const SHARDS: u32 = 16;
const CLIENTS: u64 = 256;
/// Few enough that no shard takes a snapshot, for which the simulated nodes have a low threshold.
const BIDS_PER_CLIENT: u64 = 16;
/// How long ticks are counted.
const TICKING_MS: u64 = 1_000;
/// Ticks of all shards in that time.
const TICKS: u64 = SHARDS as u64 * TICKING_MS / 100;
/// Time for grace periods to end, and for ticks to fall into step.
const SETTLE_MS: u64 = 300;
const DEADLINE_MS: u64 = 60_000;

/// What is counted, summed over the nodes, with its budget per bid and per tick of one shard.
const BUDGETS: [(&str, f64, f64); 7] = [
    ("allocations", 43.0, 200.0),
    ("task wake-ups", 8.0, 70.0),
    ("log entries", 0.12, 1.1),
    ("append requests", 0.26, 2.5),
    ("messages between nodes", 0.13, 1.5),
    ("fsyncs", 0.075, 0.55),
    ("WAL bytes", 215.0, 440.0),
];

/// Totals in the order of `BUDGETS`.
type Counts = [u64; BUDGETS.len()];

/// Runs the scenario for one seed. Call it once per process, on a new thread, after `libc_shim::enable`.
pub(crate) fn run(seed: u64) -> RunOutcome {
    raft_store::testing::start_simulation();
    let rng = SeededRng::new(seed);
    let (messages, observations) = (MessageStore::default(), Arc::new(Observations::default()));
    let specs = (1..=NODES).map(|node| NodeSpec::new(node, NODES, SHARDS, &rng, &messages, &observations));
    let mut cluster = Cluster::new(seed, specs);
    let (text, mut violations) = match measure(&mut cluster, &rng) {
        Ok((bidding, ticking)) => check_budgets(&bidding, &ticking),
        Err(reason) => (String::new(), vec![reason]),
    };
    violations.extend(replicas::compare(&mut cluster).err());
    RunOutcome {
        bids: CLIENTS * BIDS_PER_CLIENT,
        ..RunOutcome::of_scenario(cluster.now_ms, Sha256::new_with_prefix(&text), text, &violations)
    }
}

/// Returns a report of the counts, and the budgets that they exceed.
fn check_budgets(bidding: &Counts, ticking: &Counts) -> (String, Vec<String>) {
    let (mut text, mut violations) = (String::new(), Vec::new());
    for (k, (what, per_bid, per_tick)) in BUDGETS.into_iter().enumerate() {
        for (unit, total, units, budget) in [
            ("bid", bidding[k], CLIENTS * BIDS_PER_CLIENT, per_bid),
            ("tick", ticking[k], TICKS, per_tick),
        ] {
            let cost = total as f64 / units as f64;
            let line = format!("{what} per {unit}: {cost:.3}, budget {budget}");
            let _ = writeln!(text, "{line}");
            // Zero means that the counter is broken.
            if total == 0 || cost > budget {
                violations.push(format!("cost: {line}"));
            }
        }
    }
    (text, violations)
}

/// Returns the counts of the bidding phase and of the ticking phase.
fn measure(cluster: &mut Cluster, rng: &SeededRng) -> Result<(Counts, Counts), String> {
    for at in 0..NODES as usize {
        cluster.boot(at).map_err(|error| error.to_string())?;
    }
    run_until(cluster, "waiting for leaders", |cluster| {
        leaders(cluster).len() == SHARDS as usize
    })?;
    run_clients(cluster, |host, auction, _| open(host, auction))?;
    run_for(cluster, SETTLE_MS)?;
    let bidding = counted(cluster, |cluster| {
        run_clients(cluster, |host, auction, n| bid(host, auction, rng.fork(n)))
    })?;
    run_for(cluster, SETTLE_MS)?;
    let ticking = counted(cluster, |cluster| run_for(cluster, TICKING_MS))?;
    Ok((bidding, ticking))
}

fn counted(cluster: &mut Cluster, phase: impl FnOnce(&mut Cluster) -> Result<(), String>) -> Result<Counts, String> {
    let before = counts(cluster);
    phase(cluster)?;
    let after = counts(cluster);
    Ok(std::array::from_fn(|k| after[k] - before[k]))
}

fn counts(cluster: &Cluster) -> Counts {
    let io = raft_store::testing::io_counts();
    let log_length = |_, host: &Host| host.status().iter().map(|group| group.last_log).sum::<u64>();
    [
        cluster.machines.iter().map(|machine| machine.allocations).sum(),
        cluster.machines.iter().map(Machine::task_polls).sum(),
        cluster.query_hosts(log_length).into_iter().flatten().sum::<u64>() / NODES,
        io.appends,
        io.messages,
        io.fsyncs,
        io.wal_bytes,
    ]
}

/// Each shard whose leader is ready for commands, with the index of that node.
fn leaders(cluster: &Cluster) -> Vec<(ShardId, usize)> {
    let led = |node: u64, host: &Host| -> Vec<(ShardId, usize)> {
        let readings = host.clock_readings().into_iter();
        readings.map(|reading| (reading.shard, node as usize - 1)).collect()
    };
    cluster.query_hosts(led).into_iter().flatten().flatten().collect()
}

fn run_until(cluster: &mut Cluster, what: &str, condition: impl Fn(&Cluster) -> bool) -> Result<(), String> {
    let deadline = cluster.now_ms + DEADLINE_MS;
    while !condition(cluster) {
        if cluster.now_ms >= deadline {
            return Err(format!("S1: {what}: timed out"));
        }
        cluster.tick_without_exits()?;
    }
    Ok(())
}

fn run_for(cluster: &mut Cluster, ms: u64) -> Result<(), String> {
    (0..ms).try_for_each(|_| cluster.tick_without_exits())
}

/// Runs each client on the node that leads its auction, until all have finished. A client that fails panics.
fn run_clients<F>(cluster: &mut Cluster, client: impl Fn(Host, AuctionId, u64) -> F) -> Result<(), String>
where
    F: Future<Output = ()> + Send + 'static,
{
    let (leaders, mut tasks) = (leaders(cluster), Vec::new());
    for n in 0..CLIENTS {
        let auction = parse_id(&format!("lot-{n}"));
        let shard = placement::shard_of(auction.as_str(), SHARDS);
        let leader = leaders.iter().find(|(led, _)| *led == shard);
        let task = leader.and_then(|(_, at)| cluster.spawn(*at, |host| client(host, auction, n)));
        tasks.push(task.ok_or_else(|| format!("S1: shard {} has no leader", shard.0))?);
    }
    run_until(cluster, "waiting for the clients", |_| {
        tasks.iter().all(JoinHandle::is_finished)
    })
}

/// Opens the longest auction that keeps its shard ticking ten times a second.
async fn open(host: Host, auction: AuctionId) {
    let mut definition = clients::definition(&parse_id("seller"), bounds::SPARSE_BEYOND_MS);
    definition.terms.time.rush = None;
    accept(&host, &auction, "seller", 0, Action::Create(Box::new(definition))).await;
    accept(&host, &auction, "seller", 1, Action::Start { schedule_version: None }).await;
}

async fn bid(host: Host, auction: AuctionId, mut rng: SeededRng) {
    for turn in 0..BIDS_PER_CLIENT {
        tokio::time::sleep(Duration::from_millis(rng.between(1, 6))).await;
        let (bidder, amount) = (["ann", "bob"][turn as usize % 2], START_PRICE + turn * MIN_INC);
        accept(&host, &auction, bidder, turn, Action::Bid { amount }).await;
    }
}

/// Submits a command, and panics unless it is accepted.
async fn accept(host: &Host, auction: &AuctionId, actor: &str, turn: u64, action: Action) {
    let command = Command {
        auction: auction.clone(),
        actor: Actor {
            id: parse_id(actor),
            rights: Rights::MEMBER.and(Rights::BIDDER).and(Rights::SELLER),
        },
        id: Some(parse_id(&format!("command-{turn:08}"))),
        first_sent: None,
        action,
    };
    let (shard, epoch) = (placement::shard_of(auction.as_str(), SHARDS), host.map().borrow().epoch);
    let reply = host.submit(shard, epoch, command).await;
    let is_accepted = matches!(&reply, Reply::Verdict(verdict) if verdict.outcome.is_ok());
    assert!(is_accepted, "command {turn} of {actor} on {auction}: {reply:?}");
}

fn parse_id(name: &str) -> Id {
    Id::parse(name).unwrap_or_else(|| unreachable!("{name:?} is an id"))
}
