//! What continuous backup adds to the CPU time of a bid.
//!
//! Each round runs the load of `bids` on two new clusters, one without backup and one with encrypted backup to an S3
//! server. Which goes first alternates, so that a drift in the machine's speed cancels out. Only the nodes' CPU time
//! counts. The ratio is the median of the rounds' ratios.

use super::{round2, wait_until_backed_up};
use crate::{
    resource_usage::CpuSnapshot,
    setup::{bid_for, median, pairs_with_auctions, start_cluster_with_variables},
};
use anyhow::{Context as _, Result, ensure};
use client::Api;
use harness::backup_store::BackupStore;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// Options of `chaos bench backup`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct BackupOptions {
    /// Pairs of bidders, each with one bid in flight.
    #[arg(long, default_value_t = 256, value_parser = clap::value_parser!(u16).range(1..))]
    clients: u16,
    /// Seconds to measure each cluster, after a short warm-up.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Rounds of one cluster without backup and one with it.
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    /// Number of shards.
    #[arg(long, default_value_t = 16)]
    shards: u32,
}

/// One backup interval, so that uploads are in their steady state.
const WARM_UP: Duration = Duration::from_secs(2);

/// The results of one cluster.
#[derive(Debug)]
struct Sample {
    cpu_us_per_bid: f64,
    bids_per_s: f64,
    uploaded_bytes_per_bid: f64,
    /// The time from the last bid until it can be restored.
    catch_up_ms: f64,
    others_percent: f64,
}

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn backup(options: &BackupOptions) -> Result<Value> {
    let dir = tempfile::tempdir()?;
    let store = BackupStore::start(dir.path())?;
    let mut rounds = Vec::new();
    for round in 0..options.rounds {
        let prefix = format!("round-{round}");
        let (off, on) = (measure(options, None), measure(options, Some((&store, &prefix))));
        let (off, on) = if round % 2 == 0 {
            (off.await?, on.await?)
        } else {
            let on = on.await?;
            (off.await?, on)
        };
        tracing::info!(round, ?off, ?on, "measured");
        rounds.push((off, on));
    }
    let ratios = || rounds.iter().map(|(off, on)| on.cpu_us_per_bid / off.cpu_us_per_bid);
    let off = |figure: fn(&Sample) -> f64| median(rounds.iter().map(|(off, _)| figure(off))).map(round2);
    let on = |figure: fn(&Sample) -> f64| median(rounds.iter().map(|(_, on)| figure(on))).map(round2);
    Ok(json!({
        "bench": "backup", "clients": options.clients, "shards": options.shards, "seconds": options.seconds,
        "rounds": options.rounds, "cpu_ratio": median(ratios()).map(round2),
        "cpu_ratio_min": ratios().reduce(f64::min).map(round2), "cpu_ratio_max": ratios().reduce(f64::max).map(round2),
        "cpu_us_per_bid_off": off(|it| it.cpu_us_per_bid), "cpu_us_per_bid_on": on(|it| it.cpu_us_per_bid),
        "bids_per_s_off": off(|it| it.bids_per_s), "bids_per_s_on": on(|it| it.bids_per_s),
        "uploaded_bytes_per_bid": on(|it| it.uploaded_bytes_per_bid), "catch_up_ms": on(|it| it.catch_up_ms),
        "others_percent_off": off(|it| it.others_percent), "others_percent_on": on(|it| it.others_percent),
    }))
}

/// Measures a new cluster, which backs up to a store and a prefix if they are given.
async fn measure(options: &BackupOptions, backup: Option<(&BackupStore, &str)>) -> Result<Sample> {
    let variables = backup.map(|(store, prefix)| store.node_variables(prefix));
    let (dir, cluster, api) =
        start_cluster_with_variables(None, options.shards, "", variables.unwrap_or_default()).await?;
    let catch_up = async || match backup {
        Some((store, prefix)) => wait_until_backed_up(store, &cluster, prefix).await.map(drop),
        None => Ok(()),
    };
    let uploaded_bytes = async || match backup {
        Some(_) => uploaded_bytes(&api).await,
        None => Ok(0.0),
    };
    let mut pairs = pairs_with_auctions(&api, options.clients.into(), options.seconds).await?;
    catch_up().await?;
    bid_for(&mut pairs, WARM_UP).await?;
    let nodes = cluster.pids();
    let (bytes_before, before) = (uploaded_bytes().await?, CpuSnapshot::now(&[&nodes])?);
    let bids = bid_for(&mut pairs, Duration::from_secs(options.seconds)).await? as f64;
    let (spent, ended) = (before.since(&[&nodes])?, Instant::now());
    let uploaded = uploaded_bytes().await? - bytes_before;
    // A backup that had stalled would cost nothing.
    catch_up().await?;
    let sample = Sample {
        cpu_us_per_bid: spent.groups[0] * 1e6 / bids,
        bids_per_s: (bids / spent.seconds).round(),
        uploaded_bytes_per_bid: uploaded / bids,
        catch_up_ms: ended.elapsed().as_millis() as f64,
        others_percent: spent.others_percent(),
    };
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    ensure!(bids > 0.0, "no bid was accepted");
    drop((cluster, dir));
    Ok(sample)
}

/// The sum over all nodes.
async fn uploaded_bytes(api: &Api) -> Result<f64> {
    let (http, mut total) = (client::tls::http().build()?, 0.0);
    for node in api.nodes() {
        let metrics = http.get(format!("{node}/metrics")).send().await?.text().await?;
        let mut lines = metrics.lines();
        let value = lines.find_map(|line| line.strip_prefix("rushroom_backup_uploaded_bytes_total "));
        total += value.context("a node reports no uploaded bytes")?.parse::<f64>()?;
    }
    Ok(total)
}
