//! `chaos`: fault injection, history checking and benchmarks against a real cluster.
//!
//! ```text
//!   chaos run PLAN   runs a workload and a nemesis --> DIR/history.jsonl --> chaos check
//!   chaos bench …    runs a benchmark --> one line of JSON
//!   chaos alerts     makes every alert rule fire and resolve in a real Prometheus
//!   chaos mutation   tests the checkers against injected bugs
//! ```
//!
//! It does not link `node`, and drives the cluster only through its public interfaces.

mod alerts;
mod bench;
mod harness;
mod mutation;
mod run;

use clap::{Parser, Subcommand};
use judge::{check, history};
use std::{fmt::Write as _, path::PathBuf, process::ExitCode};

/// The load generator shares the machine with the nodes, so it uses the same fast allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Parser)]
#[command(
    name = "chaos",
    about = "Fault injection, history checking and benchmarks for a Rushroom cluster."
)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run checkers C1-C26 on the history of one run. Exit status: 0 pass, 1 fail, 2 unknown.
    Check {
        /// `rushroom-history/1` files, read as one history.
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
    /// Run a fault plan against a local cluster, check the recorded history and write an HTML report.
    ///
    /// Each node gets a network namespace. Disk faults need root. Faults that this machine cannot inject are skipped,
    /// with the reason.
    Run(run::Options),
    /// Make every alert in docs/ops/alerts.yml fire and resolve in a real Prometheus.
    ///
    /// Takes about eight minutes. Needs prometheus, strace and root (to mount a small disk). See `make alerts`.
    Alerts(alerts::Options),
    /// Run a benchmark and print its results as one line of JSON.
    Bench {
        #[command(subcommand)]
        benchmark: Bench,
        /// Accept a build with debug assertions, to try a benchmark out. The results are marked `debug_build`.
        #[arg(long, global = true)]
        debug_build: bool,
    },
    /// Test the checkers: each injected bug must be caught by the expected checker.
    #[command(alias = "prove")]
    Mutation {
        /// Seed of the simulated runs.
        #[arg(long, default_value_t = 3)]
        seed: u64,
    },
}

#[derive(Subcommand)]
enum Bench {
    /// Commands per second of the auction state machine, on one core.
    Core {
        /// Commands to apply.
        #[arg(long, default_value_t = 1_000_000)]
        commands: usize,
        /// Seed of the command mix.
        #[arg(long, default_value_t = 1)]
        seed: u64,
    },
    /// Archive lag, search latency and recovery from a Cassandra outage.
    Archive(bench::ArchiveOptions),
    /// Cost of a large WebSocket audience on edge-only nodes, compared with Centrifuge. Run it with `make bench-audience`.
    Audience(bench::AudienceOptions),
    /// A load process of `audience`, configured through stdin.
    #[command(hide = true)]
    AudienceLoad,
    /// CPU per bid with encrypted continuous backup to S3, relative to none. Needs age-keygen.
    Backup(bench::BackupOptions),
    /// Durable bids per second on a three-node cluster.
    Bids(bench::BidsOptions),
    /// Chat delivery latency in a full room.
    Chat(bench::ChatOptions),
    /// Time from a WHEP offer to the first video frame, and frame loss, at the origin and behind a relay.
    ///
    /// Starts three nodes in two regions and publishes to the first. Viewers join one at a time, in turn at the origin,
    /// at the other node of its region (neighbour) and in the other region (relay). Then all watch for the set time.
    /// Reports `join_ms_*` over all viewers, `join_origin_ms_*`, `join_neighbour_ms_*` and `join_relay_ms_*`;
    /// `frames_seen`; and `frames_lost` and `packets_lost` (after retransmission), also with the prefixes `origin_` and
    /// `relay_`. WebRTC offers local addresses, so run it in a network namespace (.ci/netns).
    Join(bench::JoinOptions),
    /// The SFU's CPU cost per viewer, and packet loss, with hundreds of viewers.
    ///
    /// Publishes VP8 at 1.5 Mbit/s and 30 fps, with Opus. The viewers run in this process and do ICE, DTLS and SRTP,
    /// but no decoding. Run it in a network namespace (.ci/netns) on an otherwise idle machine.
    Media(bench::FanoutOptions),
    /// Bid errors, latency and per-shard stalls while each node is drained and then restarted.
    Drain(bench::DrainOptions),
    /// Bid errors, latency and per-shard stalls while a node joins and leader replicas are moved.
    Move(bench::MoveOptions),
    /// Time until bids are accepted again after a leader is killed.
    Failover(bench::FailoverOptions),
    /// CPU cost per bid with few and with many live auctions.
    #[command(alias = "flat")]
    AuctionCount(bench::AuctionCountOptions),
    /// Upload throughput of item media, and time until a photo is visible.
    #[command(alias = "goods")]
    Uploads(bench::UploadsOptions),
    /// Cost of closed auctions to their shard: memory, snapshots, startup time and bid throughput.
    History(bench::HistoryOptions),
    /// CPU and memory cost of idle shards.
    Idle(bench::IdleOptions),
    /// Resident memory of a node after 10,000 and 100,000 finished auctions, and its growth per auction.
    Memory(bench::MemoryOptions),
    /// Bid throughput compared with etcd and BullMQ. Run it with `make bench-peers`.
    #[command(alias = "peers")]
    Baselines(bench::BaselinesOptions),
    /// Latency of auction, list and event reads at a fixed rate.
    Reads(bench::ReadsOptions),
    /// Time and peak memory of `admin restore --all` with 10,000 and 100,000 finished auctions. Needs age-keygen.
    Restore(bench::RestoreOptions),
    /// Bid latency while Redis, Cassandra, S3 or the identity provider is down. Run it with `make bench-sides`.
    #[command(alias = "sides")]
    DependencyOutage(bench::DependencyOutageOptions),
    /// Throughput of one shared WAL compared with one per shard, and recovery time.
    Wal(bench::WalOptions),
    /// Close lateness and neighbours' latency with thousands of bidders on one auction.
    #[command(alias = "storm")]
    HotAuction(bench::HotAuctionOptions),
    /// A load process of `hot-auction`, configured through stdin.
    #[command(hide = true)]
    StormLoad,
}

fn main() -> ExitCode {
    client::tls::ready();
    tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .with_env_filter(filter())
        .init();
    let mut text = String::new();
    let status = match Args::parse().command {
        Command::Check { files } => check_files(&files, &mut text),
        Command::Run(options) => block_on(run::run(&options, &mut text)),
        Command::Alerts(options) => block_on(alerts::run(&options, &mut text)),
        Command::Bench { benchmark, debug_build } => bench(&benchmark, debug_build, &mut text),
        Command::Mutation { seed } => mutation::run_all(seed, &mut text)
            .map(mutation::status)
            .map_err(Into::into),
    };
    print_line(&text);
    match status {
        Ok(status) => ExitCode::from(status.code()),
        Err(error) => {
            print_line(&format!("chaos: {error:#}"));
            ExitCode::from(2)
        }
    }
}

/// Refuses to benchmark a test build, which is about three times slower.
fn ensure_release_build() -> anyhow::Result<()> {
    let node = match std::env::var_os("RUSHROOM_BIN") {
        Some(node) => std::process::Command::new(&node).arg("--version").output()?.stdout,
        // The harness will make a release build.
        None => Vec::new(),
    };
    let is_for_tests = cfg!(debug_assertions) || String::from_utf8_lossy(&node).contains("assertions");
    anyhow::ensure!(
        !is_for_tests,
        "cannot benchmark a build with debug assertions; run `make build` first"
    );
    Ok(())
}

fn bench(benchmark: &Bench, debug_build: bool, out: &mut String) -> anyhow::Result<check::Status> {
    // Heap sizes do not depend on the optimisation level.
    if !debug_build && !matches!(benchmark, Bench::Memory(_)) {
        ensure_release_build()?;
    }
    let mut figures = match benchmark {
        Bench::Core { commands, seed } => bench::state_machine(*commands, *seed),
        Bench::Archive(options) => block_on(bench::archive(options)),
        Bench::Audience(options) => block_on(bench::audience(options)),
        Bench::AudienceLoad => block_on(bench::audience_load(print_line)),
        Bench::Backup(options) => block_on(bench::backup(options)),
        Bench::Restore(options) => block_on(bench::restore(options)),
        Bench::Bids(options) => block_on(bench::bids(options)),
        Bench::Chat(options) => block_on(bench::chat(options)),
        Bench::Join(options) => block_on(bench::join(options)),
        Bench::Media(options) => block_on(bench::fanout(options)),
        Bench::Drain(options) => block_on(bench::drain(options)),
        Bench::Move(options) => block_on(bench::replica_move(options)),
        Bench::AuctionCount(options) => block_on(bench::auction_count(options)),
        Bench::Uploads(options) => block_on(bench::uploads(options)),
        Bench::History(options) => block_on(bench::closed_auctions(options)),
        Bench::Idle(options) => block_on(bench::idle(options)),
        Bench::Memory(options) => block_on(bench::memory(options)),
        Bench::Baselines(options) => block_on(bench::baselines(options)),
        Bench::Reads(options) => block_on(bench::reads(options)),
        Bench::DependencyOutage(options) => block_on(bench::dependency_outage(options)),
        Bench::Wal(options) => block_on(bench::wal(options)),
        Bench::HotAuction(options) => block_on(bench::hot_auction(options)),
        Bench::StormLoad => block_on(bench::hot_auction_load(print_line)),
        Bench::Failover(options) => block_on(bench::failover(options)),
    }?;
    if debug_build {
        figures["debug_build"] = true.into();
    }
    write!(out, "{figures}")?;
    let count = |key: &str| figures[key].as_u64().unwrap_or(0);
    // Counters of violations. Any of them fails the benchmark.
    let violations = [
        "acked_lost",
        "g5_broken",
        "never_listed",
        "listed_twice",
        "felt",
        "viewer_gaps",
        "wrong_results",
    ];
    Ok(if violations.into_iter().map(count).sum::<u64>() == 0 {
        check::Status::Pass
    } else {
        check::Status::Fail
    })
}

/// Runs `work` on the main thread, so that child processes are tied to a thread that outlives them.
fn block_on<T>(work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    tokio::runtime::Builder::new_multi_thread()
        // Same setting as the nodes. Scheduling delay in the client would be measured as node latency.
        .global_queue_interval(2)
        .enable_all()
        .build()?
        .block_on(work)
}

fn filter() -> tracing_subscriber::EnvFilter {
    tracing_subscriber::EnvFilter::try_from_env("RUSHROOM_LOG")
        .unwrap_or_else(|_| "info,rtc=warn,rtc_dtls=error,rtc_ice=warn,webrtc=warn".into())
}

fn check_files(files: &[PathBuf], out: &mut String) -> anyhow::Result<check::Status> {
    let history = history::History::read(files)?;
    let report = check::check(&history);
    report.print(&history, out)?;
    Ok(report.status())
}

/// The only function that writes to stdout.
#[allow(clippy::print_stdout)]
fn print_line(text: &str) {
    let mut line = String::new();
    let _ = write!(line, "{text}");
    println!("{}", line.trim_end());
}
