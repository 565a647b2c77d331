//! What closed auctions cost their shard: memory, snapshot size, restart time and bid throughput.
//!
//! Pairs of bidders open, bid on and cancel auctions until the requested number is reached. The benchmark then waits
//! until every node has moved them to disk, unless `--cold-after-ms 0` keeps them in memory. It measures resident
//! memory, bids per second on new auctions, the largest snapshot, and the time until a killed node is ready again.
//!
//! The snapshot threshold is low, so that the measured bids trigger a snapshot without the cold auctions.

use crate::{
    resource_usage::{self, round1},
    setup::{BidderPair, SETUP_CONCURRENCY, bid_for, open_auction, start_cluster_with},
};
use anyhow::{Result, bail, ensure};
use client::{Api, Role};
use futures_util::{StreamExt as _, TryStreamExt as _};
use serde_json::{Value, json};
use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

/// Options of `chaos bench history`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct HistoryOptions {
    /// Number of closed auctions.
    #[arg(long, default_value_t = 1_000)]
    auctions: usize,
    /// Accepted bids per auction.
    #[arg(long, default_value_t = 100)]
    bids: usize,
    /// Pairs of bidders, each with one bid in flight.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=4096))]
    clients: u64,
    /// Number of shards.
    #[arg(long, default_value_t = 1)]
    shards: u32,
    /// Seconds to measure bids on new auctions.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// The nodes' `raft.cold_after_ms`. 0 keeps closed auctions in memory.
    #[arg(long, default_value_t = 1_000)]
    cold_after_ms: u64,
    /// Data directory. Defaults to the temporary directory.
    #[arg(long)]
    dir: Option<PathBuf>,
}

/// More auctions per seller would hit the rate limit.
const AUCTIONS_PER_SELLER: usize = 40;
/// Timeout for auctions to become cold, and for a restart.
const TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn closed_auctions(options: &HistoryOptions) -> Result<Value> {
    let config = format!(
        "\n[raft]\ncold_after_ms = {}\nsnapshot_after_bytes = 1048576\n",
        options.cold_after_ms
    );
    let (dir, mut cluster, api) = start_cluster_with(options.dir.as_deref(), options.shards, &config).await?;
    let began = Instant::now();
    let pairs = pairs(&api, options.clients as usize).await?;
    let mut pairs = create_closed_auctions(&api, pairs, options).await?;
    let made = began.elapsed().as_secs_f64();
    tracing::info!(made, "closed auctions created");
    if options.cold_after_ms > 0 {
        wait_until_cold(dir.path(), 3 * options.auctions as u64).await?;
    }
    let nodes = cluster.pids();
    let rss: Vec<f64> = nodes
        .iter()
        .map(|pid| resource_usage::rss_mib(*pid))
        .collect::<Result<_>>()?;
    for (n, pair) in pairs.iter_mut().enumerate() {
        let seller = seller(&api, &format!("new{n}")).await?;
        (pair.auction, pair.amount) = (format!("new-{n}"), 99);
        open_auction(&seller, &pair.auction, options.seconds).await?;
    }
    let groups: [&[u32]; 1] = [&nodes];
    let before = resource_usage::CpuSnapshot::now(&groups)?;
    let accepted = bid_for(&mut pairs, Duration::from_secs(options.seconds)).await?;
    let spent = before.since(&groups)?;
    let snapshot = file_sizes(dir.path(), "snap").max();
    let cold: u64 = file_sizes(dir.path(), "cold").sum();
    let packs: u64 = file_sizes(dir.path(), "pack").sum();
    cluster.kill(1)?;
    let started = Instant::now();
    cluster.spawn(1)?;
    cluster.ready(1, TIMEOUT).await?;
    let restart = started.elapsed().as_secs_f64();
    let rss_restarted = cluster
        .pids()
        .first()
        .map_or(Ok(0.0), |pid| resource_usage::rss_mib(*pid))?;
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop((cluster, dir));
    Ok(json!({
        "bench": "history", "auctions": options.auctions, "bids_each": options.bids, "shards": options.shards, "clients": options.clients,
        "cold_after_ms": options.cold_after_ms, "rss_mib_max": rss.iter().copied().fold(0.0, f64::max), "rss_mib_restarted": rss_restarted,
        "snapshot_bytes_max": snapshot, "cold_bytes_all_nodes": cold, "pack_bytes_all_nodes": packs, "restart_s": round1(restart),
        "bids_per_s": (accepted as f64 / options.seconds as f64).round(), "cpu_us_per_bid": round1(spent.groups[0] * 1e6 / accepted.max(1) as f64),
        "seconds": options.seconds, "made_s": round1(made), "others_percent": spent.others_percent(),
    }))
}

async fn seller(api: &Api, name: &str) -> Result<Api> {
    Ok(api.with_token(&api.guest(name, Role::Seller).await?.token))
}

async fn pairs(api: &Api, clients: usize) -> Result<Vec<BidderPair>> {
    let one = |n: usize| BidderPair::new(api, String::new(), n);
    let all = futures_util::stream::iter(0..clients).map(one);
    all.buffer_unordered(SETUP_CONCURRENCY).try_collect().await
}

/// Creates the closed auctions, and returns the pairs for reuse.
async fn create_closed_auctions(
    api: &Api,
    pairs: Vec<BidderPair>,
    options: &HistoryOptions,
) -> Result<Vec<BidderPair>> {
    let next = Arc::new(AtomicUsize::new(0));
    let mut tasks = JoinSet::new();
    for (n, mut pair) in pairs.into_iter().enumerate() {
        let (api, next, options) = (api.clone(), next.clone(), options.clone());
        tasks.spawn(async move {
            let mut sold = 0;
            let mut selling = seller(&api, &format!("s{n}-0")).await?;
            loop {
                let lot = next.fetch_add(1, Ordering::Relaxed);
                if lot >= options.auctions {
                    return anyhow::Ok(pair);
                }
                sold += 1;
                if sold % AUCTIONS_PER_SELLER == 0 {
                    selling = seller(&api, &format!("s{n}-{sold}")).await?;
                }
                (pair.auction, pair.amount) = (format!("old-{lot}"), 99);
                open_auction(&selling, &pair.auction, 3_600).await?;
                let mut accepted = 0;
                while accepted < options.bids {
                    let (_, verdict) = pair.bid().await;
                    accepted += usize::from(verdict.is_ok_and(|verdict| verdict.ok));
                }
                selling.cancel(&pair.auction, "over").await?;
            }
        });
    }
    let mut all = Vec::new();
    while let Some(done) = tasks.join_next().await {
        all.push(done??);
    }
    Ok(all)
}

/// Waits until the nodes have `total` cold auctions between them. An index file has a header and one entry per auction,
/// 128 bytes each.
pub(super) async fn wait_until_cold(dir: &Path, total: u64) -> Result<()> {
    let until = Instant::now() + TIMEOUT;
    loop {
        let cold: u64 = file_sizes(dir, "cidx")
            .map(|bytes| (bytes / 128).saturating_sub(1))
            .sum();
        if cold >= total {
            return Ok(());
        }
        if Instant::now() > until {
            bail!("only {cold} of {total} auctions are on disk after {TIMEOUT:?}");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The sizes of all files under `dir` with the extension `suffix`.
fn file_sizes(dir: &Path, suffix: &str) -> impl Iterator<Item = u64> {
    let (mut pending, mut found) = (vec![dir.to_owned()], Vec::new());
    while let Some(current) = pending.pop() {
        for file in std::fs::read_dir(current).into_iter().flatten().flatten() {
            let path = file.path();
            if path.is_dir() {
                pending.push(path);
            } else if path.extension().is_some_and(|e| e == suffix) {
                found.push(file.metadata().map_or(0, |file| file.len()));
            }
        }
    }
    found.into_iter()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_found_recursively_by_extension() {
        let dir = tempfile::tempdir().unwrap();
        let below = dir.path().join("node-1/cold");
        std::fs::create_dir_all(&below).unwrap();
        std::fs::write(below.join("a.cidx"), [0; 256]).unwrap();
        std::fs::write(dir.path().join("b.cidx"), [0; 128]).unwrap();
        std::fs::write(below.join("c.cold"), [0; 7]).unwrap();
        let mut found: Vec<u64> = file_sizes(dir.path(), "cidx").collect();
        found.sort_unstable();
        assert_eq!(found, [128, 256]);
        assert_eq!(file_sizes(dir.path(), "snap").count(), 0);
    }
}
