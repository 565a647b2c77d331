//! Reads at a set rate: single auctions (linearizable), pages of the list, events.
//!
//! Open loop: each read is due at a moment of its own, and its time counts from there, so that a slow answer makes the next ones
//! late in the figures, too, and not only in life.

use crate::{
    bench::{fresh, open},
    harness::resource_usage::Usage,
};
use anyhow::{Result, ensure};
use client::{Api, Role};
use hdrhistogram::Histogram;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::{task::JoinSet, time::Instant};

/// How many, how much.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ReadsOptions {
    /// Reads in a second, at three edges.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    per_s: u64,
    /// Live auctions.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    auctions: u64,
    /// Measured time.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
}

/// What is read, in turn.
const KINDS: [&str; 3] = ["one", "list", "events"];

/// One read, and its kind.
async fn read(api: &Api, n: u64, auctions: u64) -> Result<usize> {
    let (kind, id) = ((n % 3) as usize, format!("r-{}", n / 3 * 7 % auctions));
    match KINDS[kind] {
        "one" => drop(api.auction(&id).await?),
        "list" => drop(api.auctions("live", 50, None).await?),
        _ => drop(api.events(&id, 0, 50).await?),
    }
    Ok(kind)
}

/// Runs it; the figures as JSON.
pub(crate) async fn reads(options: &ReadsOptions) -> Result<Value> {
    let (dir, cluster, api) = fresh(16).await?;
    let mut seller = api.clone();
    for n in 0..options.auctions {
        // One person may only give so many orders a second.
        if n % 10 == 0 {
            seller = api.with_token(&api.guest(&format!("seller{n}"), Role::Seller).await?.token);
        }
        open(&seller, &format!("r-{n}"), options.seconds + 600).await?;
    }
    let (nodes, me) = (cluster.pids(), [std::process::id()]);
    let mut tasks = JoinSet::new();
    let start = Instant::now();
    let before = Usage::now(&[&nodes, &me])?;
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
