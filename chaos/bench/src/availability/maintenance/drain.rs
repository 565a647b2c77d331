//! Drains and resumes each node in turn under load, then does a rolling restart.
//!
//! ```text
//!   baseline --> drain 1 (leadership leaves), resume 1 (it returns) --> drain 2 … --> SIGTERM, start, ready: 1, 2, 3
//! ```
//!
//! `leaderships_ms` is the time from the drain request until another node reports that the drained node leads no shard.

use super::{AdminClient, Bidders, LoadOptions, STEP_TIMEOUT, Totals, measure_baseline, wait_for_leaders};
use crate::setup::start_cluster;
use anyhow::{Result, ensure};
use client::Api;
use client::api::admin::MapChange;
use harness::cluster::Cluster;
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// Options of `chaos bench drain`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct DrainOptions {
    #[command(flatten)]
    load: LoadOptions,
    /// How many times each node is drained.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=100))]
    rounds: u64,
    /// Seconds of baseline measurement.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
    base: u64,
    /// Rolling restarts after the drains.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(0..=1000))]
    restarts: u64,
    /// Restart the next node without waiting about a minute for leadership to return. Useful for finding rare failures.
    #[arg(long)]
    hasty: bool,
}

/// Time for bids in flight during a leadership transfer to complete.
const DRAIN_TIME: Duration = Duration::from_millis(300);
/// Pause between two operations.
const PAUSE: Duration = Duration::from_secs(1);

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn drain(options: &DrainOptions) -> Result<Value> {
    let load = &options.load;
    let (dir, mut cluster, api) = start_cluster(load.shards).await?;
    let bidders = Bidders::start(&api, load, options.base + (options.rounds + options.restarts) * 240).await?;
    wait_for_leaders(&api, 0, load.shards, all_nodes_lead).await?;
    let admin = AdminClient::at(&api)?;
    let (baseline, mut figures) = measure_baseline(&cluster, &bidders, options.base).await?;
    let (mut drains, mut resumes, mut restarts) = (Totals::default(), Totals::default(), Totals::default());
    for _ in 0..options.rounds {
        for node in 1..=3 {
            drain_and_resume(&admin, &api, &bidders, load, node, [&mut drains, &mut resumes]).await?;
        }
    }
    for node in (0..options.restarts).flat_map(|_| 1..=3) {
        restart(&mut cluster, &api, &bidders, options, node, &mut restarts).await?;
    }
    let (acked, lost) = bidders.end(&api).await?;
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop((cluster, dir));
    let summary = json!({
        "bench": "drain", "rate": load.rate, "pairs": load.pairs, "shards": load.shards,
        "drains": drains.took.len(), "leaderships_ms": drains.took_ms(1.0), "leaderships_ms_p50": drains.took_ms(0.5),
        "acked": acked, "acked_lost": lost,
    });
    super::insert_prefixed(&mut figures, "", summary);
    super::insert_prefixed(&mut figures, "", drains.figures());
    super::insert_prefixed(&mut figures, "base_", super::window_figures(&baseline));
    super::insert_prefixed(&mut figures, "home_", resumes.figures());
    super::insert_prefixed(&mut figures, "restart_", restarts.figures());
    Ok(figures)
}

fn all_nodes_lead(leads: &BTreeMap<u64, usize>) -> bool {
    leads.len() == 3
}

/// The index of a node other than `node`, from which to observe it.
fn observer(node: u64) -> usize {
    (node % 3) as usize
}

/// Restarts one node gracefully and, unless `--hasty` is set, waits until it leads shards again.
async fn restart(
    cluster: &mut Cluster,
    api: &Api,
    bidders: &Bidders,
    options: &DrainOptions,
    node: u64,
    restarts: &mut Totals,
) -> Result<()> {
    let from = Instant::now();
    cluster.stop(node, STEP_TIMEOUT).await?;
    let stopped = from.elapsed();
    cluster.spawn(node)?;
    cluster.ready(node, STEP_TIMEOUT).await?;
    let ready = from.elapsed();
    tokio::time::sleep(PAUSE).await;
    let stats = bidders.window(from, Instant::now())?;
    tracing::info!(node, ?stopped, ?ready, stalls = ?stats.stalls, worst = ?stats.worst, errors = ?stats.errors, "restarted");
    restarts.add(stats, ready)?;
    if !options.hasty {
        let back = wait_for_leaders(api, observer(node), options.load.shards, all_nodes_lead).await? - from;
        tracing::info!(node, ?back, "all nodes lead again");
    }
    Ok(())
}

/// Drains one node, then resumes it.
async fn drain_and_resume(
    admin: &AdminClient,
    api: &Api,
    bidders: &Bidders,
    load: &LoadOptions,
    node: u64,
    [drains, resumes]: [&mut Totals; 2],
) -> Result<()> {
    let from = Instant::now();
    admin.change(MapChange::Drain { node }).await?;
    let done = wait_for_leaders(api, observer(node), load.shards, |leads| !leads.contains_key(&node)).await?;
    tokio::time::sleep(DRAIN_TIME).await;
    let stats = bidders.window(from, done + DRAIN_TIME)?;
    tracing::info!(node, ms = (done - from).as_millis() as u64, stalls = ?stats.stalls, errors = ?stats.errors, "drained");
    drains.add(stats, done - from)?;
    tokio::time::sleep(PAUSE).await;
    let from = Instant::now();
    admin.change(MapChange::Resume { node }).await?;
    let done = wait_for_leaders(api, observer(node), load.shards, all_nodes_lead).await?;
    tokio::time::sleep(PAUSE).await;
    let stats = bidders.window(from, Instant::now())?;
    tracing::info!(node, ms = (done - from).as_millis() as u64, stalls = ?stats.stalls, errors = ?stats.errors, "resumed");
    resumes.add(stats, done - from)
}
