//! The WAL alone, without Raft or network: one log shared by all shards compared with one log per shard, and recovery
//! time.
//!
//! ```text
//!   per shard count and writer count, three rounds:   rushroom wal bench (shared), rushroom wal bench --alone
//!   then:                                             rushroom wal bench --recover 1 GiB
//! ```
//!
//! Results are medians over the rounds. Each ratio is computed within a round, where the two runs are adjacent.
//! `load_before` is the load average before the run. Unless it is low, only the ratios are meaningful.

use crate::setup::median;
use anyhow::{Context as _, Result, ensure};
use harness::cluster;
use serde_json::{Map, Value, json};
use std::{path::Path, path::PathBuf, process::Stdio};

/// Options of `chaos bench wal`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct WalOptions {
    /// A directory on the disk to measure.
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// Shard counts to test.
    #[arg(long, value_delimiter = ',', default_value = "1,16,64,128")]
    groups: Vec<u32>,
    /// Counts of closed-loop writers to test.
    #[arg(long, value_delimiter = ',', default_value = "1,16,64,256")]
    clients: Vec<u32>,
    /// Seconds per run.
    #[arg(long, default_value_t = 1.0)]
    seconds: f64,
    /// Rounds per combination.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Size in bytes of the log for the recovery test. 0 skips it.
    #[arg(long, default_value_t = 1 << 30)]
    recover: u64,
}

const FIGURES: [&str; 5] = ["records_per_s", "fsyncs_per_s", "bytes_per_s", "p50_ms", "p99_ms"];

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn wal(options: &WalOptions) -> Result<Value> {
    ensure!(options.rounds > 0, "--rounds must be at least 1");
    let dir = tempfile::tempdir_in(&options.dir)?;
    let load = std::fs::read_to_string("/proc/loadavg").context("/proc/loadavg")?;
    let mut out = Map::new();
    for &groups in &options.groups {
        for &clients in &options.clients {
            let rounds = compare(dir.path(), groups, clients, options).await?;
            add_figures(&mut out, groups, clients, &rounds);
        }
    }
    if options.recover > 0 {
        let bytes = options.recover.to_string();
        let result = run_once(dir.path(), &["--recover", &bytes, "--groups", "128"]).await?;
        for name in ["recovery_s", "bytes", "records"] {
            out.insert(
                format!("recovered_{name}").replace("recovered_recovery", "recovery"),
                result[name].clone(),
            );
        }
    }
    out.insert("bench".into(), "wal".into());
    out.insert("rounds".into(), json!(options.rounds));
    out.insert("seconds".into(), json!(options.seconds));
    let load: Option<f64> = load.split(' ').next().and_then(|word| word.parse().ok());
    out.insert("load_before".into(), json!(load));
    Ok(Value::Object(out))
}

/// The results of each round: the shared log's, then those with a log per shard.
async fn compare(dir: &Path, groups: u32, clients: u32, options: &WalOptions) -> Result<Vec<[Value; 2]>> {
    let (groups, clients, seconds) = (groups.to_string(), clients.to_string(), options.seconds.to_string());
    let load = ["--groups", &groups, "--clients", &clients, "--seconds", &seconds];
    let mut rounds = Vec::new();
    for round in 0..options.rounds {
        let alone = [&load[..], &["--alone"]].concat();
        // Alternate the order, because one run's writeback slows the next.
        let pair = if round % 2 == 0 {
            let shared = run_once(dir, &load).await?;
            [shared, run_once(dir, &alone).await?]
        } else {
            let alone = run_once(dir, &alone).await?;
            [run_once(dir, &load).await?, alone]
        };
        rounds.push(pair);
    }
    Ok(rounds)
}

async fn run_once(dir: &Path, args: &[&str]) -> Result<Value> {
    let mut command = tokio::process::Command::new(cluster::binary()?);
    let command = command.args(["wal", "bench"]).arg(dir).args(args);
    let done = command.stdin(Stdio::null()).kill_on_drop(true).output().await?;
    ensure!(
        done.status.success(),
        "{args:?}: {}: {}",
        done.status,
        String::from_utf8_lossy(&done.stderr)
    );
    serde_json::from_slice(&done.stdout).with_context(|| format!("{args:?}"))
}

fn figure(result: &Value, name: &str) -> f64 {
    result[name].as_f64().unwrap_or(f64::NAN)
}

fn add_figures(out: &mut Map<String, Value>, groups: u32, clients: u32, rounds: &[[Value; 2]]) {
    let round = |value: f64| json!((value * 100.0).round() / 100.0);
    for (i, kind) in ["shared", "alone"].into_iter().enumerate() {
        for name in FIGURES {
            let value = median(rounds.iter().map(|pair| figure(&pair[i], name))).unwrap_or(f64::NAN);
            out.insert(format!("g{groups}_c{clients}_{kind}_{name}"), round(value));
        }
    }
    let ratio = |pair: &[Value; 2]| figure(&pair[0], "records_per_s") / figure(&pair[1], "records_per_s");
    let ratio = median(rounds.iter().map(ratio)).unwrap_or(f64::NAN);
    out.insert(format!("ratio_g{groups}_c{clients}"), round(ratio));
    let rate = |kind: &str| out.get(&format!("g{groups}_c{clients}_{kind}_records_per_s")).cloned();
    tracing::info!(groups, clients, shared = ?rate("shared"), alone = ?rate("alone"), ratio, "measured");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ratio_is_the_median_of_per_round_ratios() {
        let result = |rate: f64| json!({"records_per_s": rate, "fsyncs_per_s": 1.0, "bytes_per_s": 1.0, "p50_ms": 1.0, "p99_ms": 1.0});
        // The disk is three times slower in the second round, which must not affect the ratio.
        let rounds = [[300.0, 100.0], [100.0, 50.0], [600.0, 240.0]].map(|pair| pair.map(result));
        let mut out = Map::new();
        add_figures(&mut out, 64, 16, &rounds);
        assert_eq!(out["ratio_g64_c16"], json!(2.5));
        assert_eq!(out["g64_c16_shared_records_per_s"], json!(300.0));
        assert_eq!(out["g64_c16_alone_records_per_s"], json!(100.0));
        assert_eq!(out.len(), 11);
    }
}
