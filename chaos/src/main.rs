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
mod mutation;
mod run;

use clap::{Parser, Subcommand};
use harness::block_on;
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
    /// Run checkers C1-C33 on the history of one run. Exit status: 0 pass, 1 fail, 2 unknown.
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
    /// Make every alert in node/deploy/monitoring/alerts.yml fire and resolve in a real Prometheus.
    ///
    /// Takes about eight minutes. Needs prometheus, strace and root (to mount a small disk). See `make alerts`.
    Alerts(alerts::Options),
    /// Run a benchmark and print its results as one line of JSON.
    Bench(bench::Options),
    /// Test the checkers: each injected bug must be caught by the expected checker.
    Mutation {
        /// Seed of the simulated runs.
        #[arg(long, default_value_t = 3)]
        seed: u64,
    },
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
        Command::Bench(options) => bench(&options, &mut text),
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

fn bench(options: &bench::Options, out: &mut String) -> anyhow::Result<check::Status> {
    let results = bench::run(options, print_line)?;
    write!(out, "{results}")?;
    Ok(if bench::has_violations(&results) {
        check::Status::Fail
    } else {
        check::Status::Pass
    })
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
