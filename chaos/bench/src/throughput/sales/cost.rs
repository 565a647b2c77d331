//! The CPU time and the counts that a load causes on all three nodes.

use super::shop::Shop;
use crate::{
    overload::metrics::Metrics,
    resource_usage::{CpuSnapshot, CpuTime},
};
use anyhow::{Result, bail, ensure};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const JOBS: &str = "rushroom_commerce_jobs_total";
/// Longer than the head start that a request has over its job.
const JOB_POLL_INTERVAL: Duration = Duration::from_millis(1_200);
const JOB_POLLS_MAX: usize = 60;

pub(super) struct Cost {
    operations: f64,
    /// Without the wait for jobs.
    duration: Duration,
    cpu: CpuTime,
    metrics: Metrics,
}

pub(super) fn rounded(value: f64) -> f64 {
    (value * 100.0).round() / 100.0
}

/// Waits until no more jobs finish.
pub(super) async fn wait_for_jobs(shop: &Shop) -> Result<()> {
    let mut finished = None;
    for _ in 0..JOB_POLLS_MAX {
        tokio::time::sleep(JOB_POLL_INTERVAL).await;
        let now = Metrics::scrape(&shop.api).await?.sum(JOBS);
        if finished.replace(now) == Some(now) {
            return Ok(());
        }
    }
    bail!("the nodes keep running jobs")
}

impl Cost {
    /// Runs `load`, which returns its number of operations.
    pub(super) async fn of(shop: &Shop, load: impl Future<Output = Result<u64>>) -> Result<Cost> {
        let (nodes, before) = (shop.cluster.pids(), Metrics::scrape(&shop.api).await?);
        let (cpu, started_at) = (CpuSnapshot::now(&[&nodes])?, Instant::now());
        let operations = Box::pin(load).await?;
        ensure!(operations > 0, "the load completed nothing");
        Ok(Cost {
            operations: operations as f64,
            duration: started_at.elapsed(),
            cpu: cpu.since(&[&nodes])?,
            metrics: Metrics::scrape(&shop.api).await?.since(&before),
        })
    }

    /// Like [`Cost::of`], including the jobs that the load leaves behind.
    pub(super) async fn with_jobs(shop: &Shop, load: impl Future<Output = Result<u64>>) -> Result<Cost> {
        let mut duration = Duration::ZERO;
        let load = async {
            let (started_at, operations) = (Instant::now(), load.await?);
            duration = started_at.elapsed();
            wait_for_jobs(shop).await.map(|()| operations)
        };
        let cost = Cost::of(shop, load).await?;
        Ok(Cost { duration, ..cost })
    }

    pub(super) fn cpu_us(&self) -> f64 {
        self.cpu.groups[0] * 1e6 / self.operations
    }

    /// Adds the figures per operation, as in `entries_per_{unit}{suffix}`.
    pub(super) fn report(&self, results: &mut Value, unit: &str, suffix: &str) {
        let sum = |name: &str| self.metrics.sum(name);
        let calls = self.metrics.sum_by("rushroom_node_peer_calls_total", "transport", "");
        for (name, total) in [
            ("entries", sum("rushroom_raft_proposed_entries_total")),
            ("tick_entries", sum("rushroom_shard_tick_entries_total")),
            ("writes", sum("rushroom_raft_batched_writes_total")),
            ("linearizable_reads", sum("rushroom_raft_read_index_total")),
            ("quorum_reads", sum("rushroom_raft_read_index_rounds_total")),
            ("unary_calls", calls.get("unary").copied()),
            ("streamed_calls", calls.get("stream").copied()),
            ("jobs", sum(JOBS)),
            ("block_reads", sum("rushroom_snapshot_block_reads_total")),
            ("wal_records", sum("rushroom_wal_fsync_batch_records_sum")),
            ("wal_bytes", sum("rushroom_wal_fsynced_bytes_total")),
        ] {
            results[format!("{name}_per_{unit}{suffix}")] = json!(total.map(|total| rounded(total / self.operations)));
        }
        results[format!("cpu_us_per_{unit}{suffix}")] = self.cpu_us().round().into();
        results[format!("{unit}s_per_s{suffix}")] = rounded(self.operations / self.duration.as_secs_f64()).into();
        results["others_percent"] = json!(self.cpu.others_percent());
    }
}
