//! `rushroom wal bench DIR`: runs one benchmark of the WAL in isolation and prints one line of JSON.
//!
//! It is part of this binary so that it measures the shipped code. `chaos bench wal` interleaves repeated runs and
//! compares their medians.

use crate::write_stdout;
use anyhow::{Result, ensure};
use clap::Args;
use raft_store::storage::wal::bench::{BenchParams, recovery, run};
use serde_json::json;
use std::{path::PathBuf, process::ExitCode, time::Duration};

#[derive(Args)]
pub(crate) struct BenchArgs {
    /// A directory on the disk to measure. The benchmark deletes the files that it creates.
    dir: PathBuf,
    /// Number of shards.
    #[arg(long, default_value_t = 64)]
    groups: u32,
    /// Number of writers across all shards. Each waits for its write to become durable.
    #[arg(long, default_value_t = 64)]
    clients: u32,
    /// Give each shard its own WAL instead of a shared one.
    #[arg(long)]
    alone: bool,
    /// Duration in seconds.
    #[arg(long, default_value_t = 1.0)]
    seconds: f64,
    /// Entry size in bytes.
    #[arg(long, default_value_t = 200)]
    body: usize,
    /// Measure the recovery time of a WAL of this size instead.
    #[arg(long, value_name = "BYTES")]
    recover: Option<u64>,
}

/// Runs the benchmark in a subdirectory of `dir`, and deletes that subdirectory afterwards.
pub(crate) fn bench(bench: &BenchArgs) -> Result<ExitCode> {
    ensure!(
        bench.groups > 0 && bench.clients > 0,
        "--groups and --clients must be at least 1"
    );
    let dir = bench.dir.join("wal-bench");
    ensure!(!dir.exists(), "{} already exists", dir.display());
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?;
    let measured = runtime.block_on(async {
        if let Some(bytes) = bench.recover {
            let measured = recovery(&dir, bytes, bench.groups, bench.body).await?;
            return anyhow::Ok(json!({
                "groups": bench.groups, "bytes": measured.bytes, "records": measured.records, "recovery_s": measured.time.as_secs_f64(),
            }));
        }
        let load = BenchParams {
            groups: bench.groups,
            clients: bench.clients,
            body_bytes: bench.body,
            shared: !bench.alone,
            time: Duration::from_secs_f64(bench.seconds),
            segment_bytes: 4 * 1024 * 1024,
        };
        let measured = run(&dir, load).await?;
        let (seconds, ms) = (measured.time.as_secs_f64(), |wait: Duration| wait.as_secs_f64() * 1_000.0);
        Ok(json!({
            "groups": bench.groups, "clients": bench.clients, "alone": bench.alone, "seconds": seconds,
            "records_per_s": measured.entries as f64 / seconds, "bytes_per_s": measured.bytes as f64 / seconds,
            "fsyncs_per_s": measured.fsyncs as f64 / seconds, "p50_ms": ms(measured.p50), "p99_ms": ms(measured.p99),
        }))
    });
    std::fs::remove_dir_all(&dir)?;
    write_stdout(&format!("{}\n", measured?))?;
    Ok(ExitCode::SUCCESS)
}
