//! Durable bids per second, over real processes and sockets. A majority fsyncs each accepted bid before its verdict.
//!
//! The load is closed-loop, so latencies are those at the rate that the clients reach. A client is a pair of bidders on
//! two sockets, with its own auction and one bid in flight. Clients are spread over all shards and edges. They share
//! the machine with the cluster, so the results include node and client CPU time per accepted bid, and the background
//! load.
//!
//! Much of a bid's CPU time is the cost of each log entry, so fewer shards, which put more bids in an entry, are
//! faster. Run it with and without `CHAOS_TLS=1` for the cost of mutual TLS.

use super::bid_floor;
use crate::{
    resource_usage,
    setup::{BidderPair, pairs_with_auctions, start_cluster_in},
};
use anyhow::{Result, ensure};
use hdrhistogram::Histogram;
use std::{
    path::PathBuf,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

/// Options of `chaos bench bids`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct BidsOptions {
    /// Pairs of bidders, each with one bid in flight. With one, the results include the floor of sockets and fsyncs.
    #[arg(long, default_value_t = 256)]
    pub(super) clients: usize,
    /// Seconds to measure, after a short warm-up.
    #[arg(long, default_value_t = 10)]
    pub(super) seconds: u64,
    /// Number of shards.
    #[arg(long, default_value_t = 16)]
    pub(super) shards: u32,
    /// Data directory, on the disk to measure. Defaults to the temporary directory.
    #[arg(long)]
    pub(super) dir: Option<PathBuf>,
}

const WARM_UP: Duration = Duration::from_secs(2);
const FLOOR_TIME: Duration = Duration::from_secs(2);

/// One client's results. `accepted` holds latencies in microseconds.
struct Counts {
    accepted: Histogram<u64>,
    refused: u64,
    unknown: u64,
}

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn bids(options: &BidsOptions) -> Result<serde_json::Value> {
    ensure!(
        options.clients > 0 && options.seconds > 0,
        "clients and seconds must be at least 1"
    );
    let (dir, cluster, api) = start_cluster_in(options.dir.as_deref(), options.shards).await?;
    tracing::info!(clients = options.clients, "opening auctions, signing in");
    let pairs = pairs_with_auctions(&api, options.clients, options.seconds).await?;
    let from = Instant::now() + WARM_UP;
    let until = from + Duration::from_secs(options.seconds);
    let mut tasks = JoinSet::new();
    for pair in pairs {
        tasks.spawn(run_client(pair, from, until));
    }
    let (nodes, me) = (cluster.pids(), [std::process::id()]);
    let groups: [&[u32]; 2] = [&nodes, &me];
    let spent = resource_usage::between(&groups, from, until).await?;
    let mut latency = Histogram::<u64>::new(3)?;
    let (mut refused, mut unknown) = (0, 0);
    while let Some(counts) = tasks.join_next().await {
        let counts = counts??;
        latency.add(&counts.accepted)?;
        refused += counts.refused;
        unknown += counts.unknown;
    }
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop(cluster);
    let all = Counts {
        accepted: latency,
        refused,
        unknown,
    };
    let mut figures = figures(options, &all, &spent);
    if options.clients == 1 {
        let floor = tokio::task::spawn_blocking(move || bid_floor::median_latency(dir.path(), FLOOR_TIME)).await??;
        let floor_us = floor.as_micros() as f64;
        figures["floor_ms"] = (floor_us / 1e3).into();
        figures["floor_ratio"] = resource_usage::round1(all.accepted.value_at_quantile(0.5) as f64 / floor_us).into();
    }
    Ok(figures)
}

/// The results as JSON. The groups of `spent` are the nodes and the clients.
fn figures(options: &BidsOptions, all: &Counts, spent: &resource_usage::CpuTime) -> serde_json::Value {
    let latency = &all.accepted;
    let ms = |quantile| latency.value_at_quantile(quantile) as f64 / 1e3;
    let cpu_us = |group: usize| (spent.groups[group] * 1e7 / latency.len().max(1) as f64).round() / 10.0;
    serde_json::json!({
        "bench": "bids", "bids_per_s": (latency.len() as f64 / options.seconds as f64).round(),
        "p50_ms": ms(0.5), "p99_ms": ms(0.99), "max_ms": latency.max() as f64 / 1e3,
        "clients": options.clients, "shards": options.shards, "seconds": options.seconds, "loop": "closed",
        "refused": all.refused, "unknown": all.unknown,
        "cpu_us_per_bid": cpu_us(0), "client_cpu_us_per_bid": cpu_us(1), "others_percent": spent.others_percent(),
    })
}

async fn run_client(mut pair: BidderPair, from: Instant, until: Instant) -> Result<Counts> {
    let mut counts = Counts {
        accepted: Histogram::new(3)?,
        refused: 0,
        unknown: 0,
    };
    while Instant::now() < until {
        let called = Instant::now();
        let (_, verdict) = pair.bid().await;
        let done = Instant::now();
        if called < from || done > until {
            continue;
        }
        match verdict {
            Ok(verdict) if verdict.ok => counts.accepted.record((done - called).as_micros() as u64)?,
            Ok(_) | Err(client::BidError::Refused(_)) => counts.refused += 1,
            Err(_) => counts.unknown += 1,
        }
    }
    Ok(counts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_output_has_the_keys_that_other_benchmarks_read() {
        let options = BidsOptions {
            clients: 2,
            seconds: 2,
            shards: 1,
            dir: None,
        };
        let mut accepted = Histogram::<u64>::new(3).unwrap();
        for micros in [500, 1_000, 1_500, 2_000] {
            accepted.record(micros).unwrap();
        }
        let all = Counts {
            accepted,
            refused: 1,
            unknown: 0,
        };
        let spent = resource_usage::CpuTime {
            groups: vec![4.0, 8.0],
            seconds: 2.0,
            others: 0.0,
        };
        let figures = figures(&options, &all, &spent);
        assert_eq!(figures["bids_per_s"], 2.0, "{figures}");
        assert_eq!(figures["p50_ms"], 1.0);
        assert_eq!(figures["p99_ms"], 2.0);
        assert_eq!(figures["refused"], 1);
        assert_eq!(figures["cpu_us_per_bid"], 1_000_000.0);
    }
}
