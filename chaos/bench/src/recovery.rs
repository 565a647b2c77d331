//! Benchmarks of continuous backup and of restores, against a real S3 server.

pub(super) mod backup;
pub(super) mod restore;

use anyhow::{Result, bail};
use harness::{backup_store::BackupStore, clock, cluster::Cluster};
use std::time::{Duration, Instant};

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);

/// Waits until the backup under `prefix` can restore the present moment, and returns that moment in Unix milliseconds.
async fn wait_until_backed_up(store: &BackupStore, cluster: &Cluster, prefix: &str) -> Result<u64> {
    let (now_ms, deadline) = (clock::wall_ms(), Instant::now() + CATCH_UP_TIMEOUT);
    loop {
        match store.restorable_until_ms(cluster.binary(), prefix).await {
            Ok((until_ms, _)) if until_ms >= now_ms => return Ok(now_ms),
            _ if Instant::now() < deadline => tokio::time::sleep(Duration::from_millis(250)).await,
            result => bail!("the backup stays {} ms behind", now_ms - result?.0),
        }
    }
}

fn round2(value: f64) -> f64 {
    (value * 100.0).round() / 100.0
}
