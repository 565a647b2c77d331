//! The CPU time per bid, per sale and per video viewer of this build, relative to another `rushroom` binary.
//!
//! Each round runs a benchmark once against each binary. Which goes first alternates, so that a drift in the machine's
//! speed cancels out. A ratio is the median of the rounds' ratios.
//!
//! The target is at most 1.05, or 1.1 for viewers. Repeat the comparison after a change of the release profile: a
//! generic function that an unoptimised crate instantiates is not optimised either.

use crate::setup::median;
use anyhow::{Context as _, Result, ensure};
use clap::ValueEnum;
use serde_json::{Value, json};
use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// Options of `chaos bench compare`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct CompareOptions {
    /// The optimised `rushroom` to compare with, such as one from `.ci/release`.
    #[arg(long)]
    baseline: PathBuf,
    /// Rounds of each cost.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    /// The costs to compare.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "bid,sale,viewer")]
    costs: Vec<Cost>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Cost {
    Bid,
    Sale,
    Viewer,
}

impl Cost {
    /// The benchmark's arguments, and the key of its result.
    fn source(self) -> (&'static str, &'static str) {
        match self {
            Cost::Bid => ("bids --seconds 6", "cpu_us_per_bid"),
            Cost::Sale => ("sales --sales 600 --measure sales", "cpu_us_per_sale"),
            Cost::Viewer => ("media --measure cost --seconds 8", "cpu_per_viewer_second"),
        }
    }

    /// The harness reads the binary's path from the environment, so each run is a process of its own.
    fn measure(self, binary: &Path) -> Result<f64> {
        let (arguments, key) = self.source();
        let mut command = Command::new(std::env::current_exe()?);
        command
            .arg("bench")
            .args(arguments.split(' '))
            .env("RUSHROOM_BIN", binary);
        let output = command.stderr(Stdio::inherit()).output()?;
        let printed = String::from_utf8_lossy(&output.stdout);
        ensure!(output.status.success(), "{command:?} failed: {printed}");
        cost_in(&serde_json::from_str(&printed)?, key).with_context(|| format!("{command:?}"))
    }
}

fn cost_in(results: &Value, key: &str) -> Result<f64> {
    // A server that does not deliver the stream would look cheap.
    let starved = results["starved_viewers"].as_u64().unwrap_or(0);
    ensure!(starved == 0, "{starved} viewers did not get the stream");
    let cost = results[key].as_f64().filter(|cost| *cost > 0.0);
    cost.with_context(|| format!("no {key} in {results}"))
}

/// Runs the benchmark and returns its results as JSON.
pub(crate) fn compare(options: &CompareOptions) -> Result<Value> {
    let baseline = options.baseline.canonicalize();
    let baseline = baseline.with_context(|| format!("cannot find the baseline {}", options.baseline.display()))?;
    let ours = harness::cluster::binary()?;
    let mut results = json!({"bench": "compare", "rounds": options.rounds});
    for cost in &options.costs {
        let mut rounds = Vec::new();
        for round in 0..options.rounds {
            let (theirs, ours) = if round % 2 == 0 {
                (cost.measure(&baseline)?, cost.measure(&ours)?)
            } else {
                let ours = cost.measure(&ours)?;
                (cost.measure(&baseline)?, ours)
            };
            tracing::info!(round, ?cost, baseline = theirs, ours, "measured");
            rounds.push((theirs, ours));
        }
        summarize(&mut results, cost.source().1, &rounds);
    }
    Ok(results)
}

/// Adds the figures of one cost. Each round has the baseline's value and then ours.
fn summarize(results: &mut Value, key: &str, rounds: &[(f64, f64)]) {
    let ratios = || {
        rounds
            .iter()
            .map(|(theirs, ours)| (ours / theirs * 100.0).round() / 100.0)
    };
    for (suffix, value) in [
        ("", median(rounds.iter().map(|round| round.1))),
        ("_baseline", median(rounds.iter().map(|round| round.0))),
        ("_ratio", median(ratios())),
        ("_ratio_min", ratios().reduce(f64::min)),
        ("_ratio_max", ratios().reduce(f64::max)),
    ] {
        results[format!("{key}{suffix}")] = json!(value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ratio_pairs_the_runs_of_a_round() {
        let mut results = json!({});
        summarize(&mut results, "cpu", &[(100.0, 50.0), (10.0, 11.0), (40.0, 80.0)]);
        let expected = json!({
            "cpu": 50.0, "cpu_baseline": 40.0, "cpu_ratio": 1.1, "cpu_ratio_min": 0.5, "cpu_ratio_max": 2.0,
        });
        assert_eq!(results, expected);
    }

    #[test]
    fn a_run_that_did_no_work_is_no_result() {
        assert_eq!(cost_in(&json!({"cpu": 2.5, "starved_viewers": 0}), "cpu").unwrap(), 2.5);
        for results in [
            json!({"cpu": 2.5, "starved_viewers": 1}),
            json!({"cpu": 0.0}),
            json!({}),
        ] {
            assert!(cost_in(&results, "cpu").is_err(), "{results}");
        }
    }
}
