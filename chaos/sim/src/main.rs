//! `chaos-sim`: deterministic simulation testing of the real shard code. A seed always produces the same trace hash.
//!
//! ```text
//!   chaos-sim --seeds 500  --> one process per seed, in parallel --> a report and a replay command for each failure
//!   chaos-sim --seed 17        |
//!                              v
//!     clients at edges --datagrams--> Host: proposer, queues, clock, openraft, WAL, snapshots   x 3
//!                                       |  tonic over simulated TCP
//!     nemesis: machines, network, disks, clocks
//!                              '--> history --> C1-C14 of `chaos check`, and invariants S1-S12 (`invariants`)
//! ```
//!
//! `raft-store`, openraft, tonic and h2 run unchanged. The network (turmoil), disks, I/O threads, time and randomness
//! are simulated. Each seed needs a fresh process, because the libc shim (`libc_shim`) and library counters are global.
//!
//! The real edges, video and the `node` crate are covered by `chaos run` instead. Monotonic clocks drift here but never
//! step. `raft-store` tests such steps, in `clock/skew/tests.rs` (virtual time) and `replication/clock_skew.rs`.

#[cfg(not(tokio_unstable))]
compile_error!(
    "the simulator needs `--cfg tokio_unstable`, which .cargo/config.toml sets: is a RUSTFLAGS variable overriding it?"
);

mod check;
mod faults;
mod outcome;
mod run;
mod scenarios;
mod workload;
mod world;

use clap::{Parser as _, ValueEnum as _};
use judge::{
    check::Status,
    history::{Record, Writer},
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fmt::Write as _,
    path::{Path, PathBuf},
    process::{Command, ExitCode, Stdio},
    sync::atomic::{AtomicU64, Ordering},
    time::Instant,
};
use testkit::allocations::Counting;
use world::distance::{REGIONS, ROUND_TRIP_MAX_MS, Topology};

/// The allocator that real nodes use, with a counter for `scenarios::bid_cost`.
#[global_allocator]
static ALLOCATOR: Counting<mimalloc::MiMalloc> = Counting(mimalloc::MiMalloc);

/// Deterministic simulation of the real shard code under machine, network, disk and clock faults.
#[derive(clap::Parser, Clone, Debug)]
#[command(name = "chaos-sim")]
struct SimOptions {
    /// Run only this seed, in this process.
    #[arg(long)]
    seed: Option<u64>,
    /// Number of seeds to run, each in its own process.
    #[arg(long, default_value_t = 20)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Duration of the fault phase, in simulated seconds.
    #[arg(long, default_value_t = 15)]
    seconds: u64,
    /// Seeds to run in parallel. Defaults to the number of CPUs.
    #[arg(long)]
    jobs: Option<usize>,
    /// Start no new seed after this many real seconds.
    #[arg(long)]
    within: Option<u64>,
    /// Inject this bug into every node, and fail unless a seed detects it. `all` tries each mutant in turn.
    #[arg(long)]
    mutant: Option<String>,
    /// Use small proposal windows, so that command queues build a backlog as they do under heavy load.
    #[arg(long)]
    narrow: bool,
    /// Spread the nodes and edges over three regions. The seed picks the round trips and the packet loss.
    #[arg(long)]
    distance: bool,
    /// Like `--distance`, with these round trips in ms between regions 1 and 2, 1 and 3, and 2 and 3.
    #[arg(long, value_name = "A,B,C", value_parser = parse_round_trips)]
    round_trips: Option<[u64; REGIONS]>,
    /// Like `--distance`, with this percentage of segments lost between regions.
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u64).range(..=10))]
    loss: Option<u64>,
    /// Run a scripted scenario instead of the random workload and faults.
    #[arg(long)]
    scenario: Option<Scenario>,
    /// Run each seed twice, and fail if the traces differ.
    #[arg(long)]
    twice: bool,
    /// Directory for the histories of failed seeds. With `--seed`, the history of a passing run is saved too.
    #[arg(long)]
    out: Option<PathBuf>,
    /// With `--seed`, save the history only if the run fails.
    #[arg(long)]
    only_failed: bool,
    /// Print the report of every checker.
    #[arg(long)]
    verbose: bool,
}

impl SimOptions {
    /// The links between the regions of a seed. `None` on a LAN.
    fn topology(&self, seed: u64) -> Option<Topology> {
        let of_seed = Topology::of_seed(seed);
        (self.distance || self.round_trips.is_some() || self.loss.is_some()).then(|| Topology {
            round_trips_ms: self.round_trips.unwrap_or(of_seed.round_trips_ms),
            loss_percent: self.loss.unwrap_or(of_seed.loss_percent),
        })
    }
}

fn parse_round_trips(text: &str) -> Result<[u64; REGIONS], String> {
    let parse = |ms: &str| ms.parse().ok().filter(|ms| *ms <= ROUND_TRIP_MAX_MS);
    let all: Option<Vec<u64>> = text.split(',').map(parse).collect();
    all.and_then(|all| all.try_into().ok())
        .ok_or_else(|| format!("expected three round trips of at most {ROUND_TRIP_MAX_MS} ms, such as 130,180,240"))
}

/// A scripted scenario. The seed picks the timing and the node.
#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
enum Scenario {
    /// A machine silently loses power while all shards are quiesced.
    IdlePowerLoss,
    /// One hot auction saturates a healthy shard that also holds other auctions.
    HotAuction,
    /// A fixed load, whose allocations, wake-ups, messages and WAL writes must stay within their budgets.
    BidCost,
    /// Three nodes in distant regions: `--seconds` of bids without faults, then two failures of the leader.
    Distance,
    /// Shards whose deadlines are hours away log fewer ticks, and keep the bounds of G5 across a power loss.
    SparseTicks,
    /// Pre-bids and the start of their lot are each in flight during an outage.
    PreBids,
    /// A node forgets bids or is impersonated while another lags. Nine consecutive seeds cover all cases.
    Amnesia,
    /// Records and accounts under torn writes, full disks, slow reads, flipped bits and `--seconds` of random faults.
    Store,
}

impl Scenario {
    /// The scenario's name on the command line.
    fn name(self) -> String {
        self.to_possible_value()
            .map_or_else(String::new, |value| value.get_name().to_owned())
    }
}

/// The result of one seed, printed as a line of JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct SeedResult {
    seed: u64,
    passed: bool,
    failed: Vec<String>,
    #[serde(default)]
    unchecked: Vec<String>,
    hash: String,
    sim_ms: u64,
    bids: u64,
    faults: u64,
    moves: u64,
    #[serde(rename = "pieces")]
    snapshot_chunks: u64,
    #[serde(default)]
    cold: Counts,
    #[serde(default, rename = "again")]
    resent: Counts,
}

/// Occurrences by kind.
type Counts = BTreeMap<String, u64>;

static PANIC: Mutex<Option<String>> = Mutex::new(None);

/// The message of the first panic in this process, if any.
fn first_panic() -> Option<String> {
    PANIC.lock().clone()
}

#[allow(clippy::print_stdout)]
fn main() -> ExitCode {
    let filter = tracing_subscriber::EnvFilter::try_from_env("RUSHROOM_LOG").unwrap_or_else(|_| "info".into());
    tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .with_env_filter(filter)
        .init();
    let mut text = String::new();
    let status = sim(&SimOptions::parse(), &mut text);
    println!("{}", text.trim_end());
    match status {
        Ok(status) => ExitCode::from(status.code()),
        Err(error) => {
            println!("chaos-sim: {error:#}");
            ExitCode::from(2)
        }
    }
}

/// Runs the seeds that the options select and writes the report to `out`.
fn sim(options: &SimOptions, out: &mut String) -> anyhow::Result<Status> {
    match (options.seed, options.mutant.as_deref()) {
        (Some(seed), mutant) => run_seed(seed, mutant, options, out),
        (None, Some("all")) => faults::mutants::run_all(options, out),
        (None, Some(mutant)) => faults::mutants::run_one(mutant, options, out),
        (None, None) => run_seeds(options, out),
    }
}

fn needs_lan(scenario: Scenario) -> bool {
    match scenario {
        Scenario::IdlePowerLoss | Scenario::HotAuction | Scenario::BidCost | Scenario::Amnesia | Scenario::Store => {
            true
        }
        Scenario::Distance | Scenario::SparseTicks | Scenario::PreBids => false,
    }
}

fn run_seed(seed: u64, mutant: Option<&str>, options: &SimOptions, out: &mut String) -> anyhow::Result<Status> {
    std::panic::set_hook(Box::new(|info| {
        PANIC.lock().get_or_insert_with(|| info.to_string());
    }));
    if let Some(mutant) = mutant {
        faults::mutants::enable(mutant)?;
    }
    let (scenario, topology, seconds) = (options.scenario, options.topology(seed), options.seconds);
    if let Some(scenario) = scenario.filter(|scenario| needs_lan(*scenario)) {
        anyhow::ensure!(
            topology.is_none(),
            "the scenario {} runs only on a LAN",
            scenario.name()
        );
    }
    let run_options = run::RunOptions {
        seed,
        seconds,
        verbose: options.verbose,
        narrow: options.narrow,
        topology,
    };
    // Use a new thread: this one's `HashMap` keys were generated before seeding.
    world::libc_shim::enable(seed);
    let outcome = std::thread::Builder::new()
        .name("sim".into())
        .spawn(move || match scenario {
            Some(Scenario::IdlePowerLoss) => scenarios::idle_power_loss::run(seed),
            Some(Scenario::HotAuction) => scenarios::hot_auction::run(seed),
            Some(Scenario::BidCost) => scenarios::bid_cost::run(seed),
            Some(Scenario::Distance) => {
                scenarios::distance::run(seed, topology.unwrap_or(Topology::of_seed(seed)), seconds)
            }
            Some(Scenario::SparseTicks) => scenarios::sparse_ticks::run(seed, topology),
            Some(Scenario::PreBids) => scenarios::pre_bids::run(seed, topology),
            Some(Scenario::Amnesia) => scenarios::amnesia::run(seed),
            Some(Scenario::Store) => scenarios::store::run(seed, seconds),
            None => run::run(&run_options),
        })?;
    let outcome = outcome
        .join()
        .map_err(|_| anyhow::anyhow!("seed {seed}: {}", first_panic().unwrap_or_default()))?;
    out.push_str(&outcome.text);
    if let Some(dir) = &options.out
        && !(options.only_failed && outcome.passed)
    {
        save_history(dir, seed, &outcome.history)?;
    }
    let result = SeedResult {
        seed,
        passed: outcome.passed,
        failed: outcome.failed,
        unchecked: outcome.unchecked,
        hash: outcome.hash,
        sim_ms: outcome.sim_ms,
        bids: outcome.bids,
        faults: outcome.faults,
        moves: outcome.moves,
        snapshot_chunks: outcome.snapshot_chunks,
        cold: owned(outcome.cold),
        resent: owned(outcome.resent),
    };
    writeln!(out, "{}", serde_json::to_string(&result)?)?;
    Ok(if result.passed { Status::Pass } else { Status::Fail })
}

fn owned(counts: BTreeMap<&'static str, u64>) -> Counts {
    counts.into_iter().map(|(what, n)| (what.to_owned(), n)).collect()
}

fn save_history(dir: &Path, seed: u64, history: &[Record]) -> anyhow::Result<()> {
    std::fs::create_dir_all(dir)?;
    let mut writer = Writer::create(&dir.join(format!("seed-{seed}.jsonl")))?;
    for record in history {
        writer.write(record)?;
    }
    Ok(writer.finish()?)
}

/// The command-line arguments that run one seed.
fn seed_args(seed: u64, mutant: Option<&str>, options: &SimOptions) -> Vec<String> {
    let mut args = vec![
        "--seed".into(),
        seed.to_string(),
        "--seconds".into(),
        options.seconds.to_string(),
    ];
    if options.narrow {
        args.push("--narrow".into());
    }
    if let Some(topology) = options.topology(seed) {
        let round_trips = topology.round_trips_ms.map(|ms| ms.to_string()).join(",");
        args.extend(["--round-trips".into(), round_trips]);
        args.extend(["--loss".into(), topology.loss_percent.to_string()]);
    }
    if let Some(scenario) = options.scenario {
        args.extend(["--scenario".into(), scenario.name()]);
    }
    if let Some(mutant) = mutant {
        args.extend(["--mutant".into(), mutant.into()]);
    }
    args
}

/// The command that replays one seed.
fn replay_command(seed: u64, mutant: Option<&str>, options: &SimOptions) -> String {
    format!("chaos-sim {}", seed_args(seed, mutant, options).join(" "))
}

/// Runs a seed in a child process. Returns its parsed result and its full output.
fn run_in_child(seed: u64, mutant: Option<&str>, options: &SimOptions) -> anyhow::Result<(Option<SeedResult>, String)> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(seed_args(seed, mutant, options));
    if let (Some(out), None) = (&options.out, mutant) {
        command.arg("--only-failed").arg("--out").arg(out);
    }
    let done = command.env("RUSHROOM_LOG", "off").stdin(Stdio::null()).output()?;
    let stdout = String::from_utf8_lossy(&done.stdout).into_owned();
    let line = stdout.lines().last().and_then(|line| serde_json::from_str(line).ok());
    let output = format!("{stdout}{}", String::from_utf8_lossy(&done.stderr));
    Ok((line, output))
}

/// Number of seeds to run in parallel.
fn jobs(options: &SimOptions) -> usize {
    let all = || std::thread::available_parallelism().map_or(1, usize::from);
    options.jobs.unwrap_or_else(all).max(1)
}

/// Totals over many seeds.
#[derive(Default)]
struct Totals {
    passed: u64,
    sim_ms: u64,
    bids: u64,
    faults: u64,
    moves: u64,
    snapshot_chunks: u64,
    cold: Counts,
    resent: Counts,
    /// For each invariant, the number of seeds in which it had nothing to judge.
    unchecked: Counts,
    /// Ordered by seed, so that the report does not depend on scheduling.
    failed: BTreeMap<u64, String>,
}

fn run_seeds(options: &SimOptions, out: &mut String) -> anyhow::Result<Status> {
    let (started, next) = (Instant::now(), AtomicU64::new(0));
    let totals = Mutex::new(Totals::default());
    let jobs = jobs(options);
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                loop {
                    let n = next.fetch_add(1, Ordering::Relaxed);
                    let late = options
                        .within
                        .is_some_and(|within| started.elapsed().as_secs() >= within);
                    if n >= options.seeds || late {
                        return;
                    }
                    tally_seed(options.from + n, options, &totals);
                }
            });
        }
    });
    let totals = totals.into_inner();
    for (seed, reason) in &totals.failed {
        writeln!(
            out,
            "seed {seed} failed; replay: {}\n{reason}",
            replay_command(*seed, None, options)
        )?;
    }
    let wall = started.elapsed().as_secs_f64();
    let ran = totals.passed + totals.failed.len() as u64;
    let figures = serde_json::json!({
        "sim_seeds": ran, "sim_passed": totals.passed, "sim_failed": totals.failed.len(), "from": options.from,
        "sim_seconds": totals.sim_ms / 1_000, "wall_seconds": wall.round(), "seeds_per_min": (ran as f64 * 60.0 / wall).round(),
        "sim_seconds_per_wall_second_and_job": (totals.sim_ms as f64 / 1e3 / wall / jobs as f64).round(),
        "bids": totals.bids, "faults": totals.faults, "moves": totals.moves, "snapshot_pieces": totals.snapshot_chunks,
        "cold_met": totals.cold, "old_ids": totals.resent,
    });
    for (id, seeds) in &totals.unchecked {
        writeln!(out, "{id} unchecked in {seeds} of {ran} seeds")?;
    }
    let missed = missed_floors(&totals, ran, options);
    for what in &missed {
        writeln!(out, "insufficient coverage: {what}")?;
    }
    let failed = totals.failed.len() + missed.len();
    writeln!(out, "# pass {}\n# fail {failed}\n{figures}", totals.passed)?;
    Ok(if failed == 0 && ran > 0 {
        Status::Pass
    } else {
        Status::Fail
    })
}

fn add_counts(totals: &mut Counts, some: &Counts) {
    for (what, n) in some {
        *totals.entry(what.clone()).or_default() += n;
    }
}

/// Coverage floors: how often each case must occur per 100 seeds, or the run has not really tested it. Each floor is at
/// most a fifth of the typical count.
const COVERAGE_FLOORS: &[(&str, CountSource, u64)] = &[
    ("command", CountSource::Cold, 300),
    ("view", CountSource::Cold, 150),
    ("events", CountSource::Cold, 1_000),
    ("taken", CountSource::Cold, 30),
    ("damaged", CountSource::Cold, 30),
    ("accepted", CountSource::Resent, 2_000),
    ("refused_as_before", CountSource::Resent, 300),
    ("refused_for_good", CountSource::Resent, 500),
    ("expired", CountSource::Resent, 20),
];

/// The source of a coverage count: cold-store accesses (`raft_store::testing::cold`) or resent commands (`late_retries`).
#[derive(Clone, Copy)]
enum CountSource {
    Cold,
    Resent,
}

/// The coverage floors that were missed. Scenarios, small or short runs, and the slower clients of distant
/// regions are exempt.
fn missed_floors(totals: &Totals, ran: u64, options: &SimOptions) -> Vec<String> {
    if ran < 20 || options.seconds < 15 || options.scenario.is_some() || options.topology(options.from).is_some() {
        return Vec::new();
    }
    let few = COVERAGE_FLOORS.iter().filter_map(|(what, of, floor)| {
        let counts = match of {
            CountSource::Cold => &totals.cold,
            CountSource::Resent => &totals.resent,
        };
        let (n, floor) = (counts.get(*what).copied().unwrap_or(0), floor * ran / 100);
        (n < floor).then(|| format!("{what}: {n} in {ran} seeds, expected at least {floor}"))
    });
    few.collect()
}

/// Runs one seed in a child process and adds its result to the totals.
fn tally_seed(seed: u64, options: &SimOptions, totals: &Mutex<Totals>) {
    let first = run_in_child(seed, None, options);
    let again = options.twice.then(|| run_in_child(seed, None, options));
    let mut totals = totals.lock();
    match first {
        Ok((Some(line), output)) => {
            totals.sim_ms += line.sim_ms;
            totals.bids += line.bids;
            totals.faults += line.faults;
            totals.moves += line.moves;
            totals.snapshot_chunks += line.snapshot_chunks;
            add_counts(&mut totals.cold, &line.cold);
            add_counts(&mut totals.resent, &line.resent);
            for id in &line.unchecked {
                *totals.unchecked.entry(id.clone()).or_default() += 1;
            }
            let same = match again {
                Some(Ok((Some(again), _))) => again.hash == line.hash,
                Some(_) => false,
                None => true,
            };
            if line.passed && same {
                totals.passed += 1;
            } else {
                let reason = if same {
                    output
                } else {
                    format!("the second run produced a different trace\n{output}")
                };
                totals.failed.insert(seed, reason);
            }
        }
        Ok((None, output)) => drop(
            totals
                .failed
                .insert(seed, format!("the process ended without a result: {output}")),
        ),
        Err(error) => drop(totals.failed.insert(seed, error.to_string())),
    }
}
