//! Read latency at a fixed rate: single auctions (linearizable), list pages and events.
//!
//! The load is open-loop, and latency counts from each read's scheduled time, which avoids coordinated omission.

use crate::{
    resource_usage::CpuSnapshot,
    setup::{open_auction, start_cluster},
};
use anyhow::{Result, ensure};
use client::{Api, Role};
use hdrhistogram::Histogram;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::{task::JoinSet, time::Instant};

/// Options of `chaos bench reads`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ReadsOptions {
    /// Reads per second, over three edges.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    per_s: u64,
    /// Live auctions.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    auctions: u64,
    /// Seconds to measure.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
}

/// The kinds of read, used round-robin.
const KINDS: [&str; 3] = ["one", "list", "events"];

/// Sends the `n`th read and returns its index in `KINDS`.
async fn read(api: &Api, n: u64, auctions: u64) -> Result<usize> {
    let (kind, id) = ((n % 3) as usize, format!("r-{}", n / 3 * 7 % auctions));
    match KINDS[kind] {
        "one" => drop(api.auction(&id).await?),
        "list" => drop(api.auctions("live", 50, None).await?),
        _ => drop(api.events(&id, 0, 50).await?),
    }
    Ok(kind)
}

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn reads(options: &ReadsOptions) -> Result<Value> {
    let (dir, cluster, api) = start_cluster(16).await?;
    let mut seller = api.clone();
    for n in 0..options.auctions {
        // Change sellers to stay under the per-user rate limit.
        if n % 10 == 0 {
            seller = api.with_token(&api.guest(&format!("seller{n}"), Role::Seller).await?.token);
        }
        open_auction(&seller, &format!("r-{n}"), options.seconds + 600).await?;
    }
    let (nodes, me) = (cluster.pids(), [std::process::id()]);
    let mut tasks = JoinSet::new();
    let start = Instant::now();
    let before = CpuSnapshot::now(&[&nodes, &me])?;
    for n in 0..options.per_s * options.seconds {
        let due = start + Duration::from_secs_f64(n as f64 / options.per_s as f64);
        tokio::time::sleep_until(due).await;
        let (api, auctions) = (api.clone(), options.auctions);
        tasks.spawn(async move { (read(&api, n, auctions).await, due.elapsed()) });
    }
    let mut times = vec![Histogram::<u64>::new_with_bounds(1, 60_000_000, 3)?; KINDS.len()];
    let mut failed = 0;
    while let Some(done) = tasks.join_next().await {
        match done? {
            (Ok(kind), took) => times[kind].saturating_record(took.as_micros() as u64),
            (Err(error), _) => {
                tracing::warn!(%error, "a read failed");
                failed += 1;
            }
        }
    }
    let spent = before.since(&[&nodes, &me])?;
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop((cluster, dir));
    let mut all = Histogram::<u64>::new_with_bounds(1, 60_000_000, 3)?;
    let mut figures = json!({
        "bench": "reads", "per_s": options.per_s, "auctions": options.auctions, "seconds": options.seconds, "failed": failed,
        "server_cpu_cores": (spent.groups[0] / spent.seconds * 100.0).round() / 100.0,
        "client_cpu_cores": (spent.groups[1] / spent.seconds * 100.0).round() / 100.0, "others_percent": spent.others_percent(),
    });
    for (kind, times) in KINDS.iter().zip(&times) {
        all.add(times)?;
        figures[format!("{kind}_p99_ms")] = (times.value_at_quantile(0.99) as f64 / 1e3).into();
    }
    for (name, quantile) in [("p50_ms", 0.5), ("p99_ms", 0.99), ("max_ms", 1.0)] {
        figures[name] = (all.value_at_quantile(quantile) as f64 / 1e3).into();
    }
    Ok(figures)
}
