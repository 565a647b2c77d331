//! How the time and the memory of `admin restore --all` grow with the data.
//!
//! One cluster with encrypted continuous backup sells auctions up to each size, and notes the moment. It is then killed,
//! and each moment is restored into a new cluster. The only snapshots are those of the empty shards, so every restore
//! replays the whole log, which is the slowest case.
//!
//! The time includes the command's `admin check`, but not the rebuild of the other replicas, nor the reading of later
//! erasures. The shards serve long before the command ends: most of the rest is the scan of all sales that precedes the
//! check. The sales saturate the nodes, so lower `--clients` on a slow machine.

use crate::{
    resource_usage::{output_and_peak_mib, peak_rss_mib},
    setup::{SETUP_CONCURRENCY, start_cluster_with_variables},
};
use anyhow::{Context as _, Result, bail, ensure};
use client::{Api, ApiOptions, Role, wire::NewAuction};
use futures_util::{StreamExt as _, TryStreamExt as _, future::try_join_all, stream};
use harness::{backup_store::BackupStore, clock, cluster::Cluster, process::supervised_command};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);

/// Options of `chaos bench restore`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct RestoreOptions {
    /// Numbers of finished auctions to restore, ascending. The ratios compare the last with the first.
    #[arg(long, value_delimiter = ',', default_value = "10000,100000")]
    auctions: Vec<usize>,
    /// Auctions in progress at a time.
    #[arg(long, default_value_t = 512, value_parser = clap::value_parser!(u16).range(1..=4096))]
    clients: u16,
    /// Number of shards.
    #[arg(long, default_value_t = 16)]
    shards: u32,
}

const PREFIX: &str = "backup";
const PRICE: u64 = 1_000;
/// The sales saturate the nodes, which then refuse listings and ask for waits of up to 10 s. The client's default
/// deadline allows for only two of those.
const RETRY_DEADLINE: Duration = Duration::from_secs(120);

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn restore(options: &RestoreOptions) -> Result<Value> {
    let sizes = &options.auctions;
    ensure!(
        sizes.first().is_some_and(|first| *first > 0) && sizes.is_sorted_by(|a, b| a < b),
        "--auctions must be positive and ascending"
    );
    let dir = tempfile::tempdir()?;
    let store = BackupStore::start(dir.path())?;
    let began = Instant::now();
    let moments = sell(options, &store).await?;
    let mut figures = json!({"bench": "restore", "shards": options.shards, "made_s": began.elapsed().as_secs()});
    let mut results = Vec::new();
    for (size, at_ms) in sizes.iter().zip(moments) {
        let result = measure(options, &store, *size, at_ms).await?;
        tracing::info!(auctions = size, ?result, "restored");
        for (name, value) in result {
            figures[format!("{name}_{size}")] = json!(round2(value));
        }
        results.push(result);
    }
    let last = sizes.len() - 1;
    figures["auctions_ratio"] = json!(round2(sizes[last] as f64 / sizes[0] as f64));
    for ((name, smallest), (_, largest)) in results[0].into_iter().zip(results[last]) {
        figures[format!("{name}_ratio")] = json!(round2(largest / smallest));
    }
    Ok(figures)
}

/// Returns, for each size, a moment at which the backup holds exactly that many auctions.
async fn sell(options: &RestoreOptions, store: &BackupStore) -> Result<Vec<u64>> {
    let variables = store.node_variables(PREFIX);
    let (dir, cluster, _) = start_cluster_with_variables(None, options.shards, "", variables).await?;
    let api = Api::new(ApiOptions {
        nodes: cluster.urls(),
        patience: RETRY_DEADLINE,
        ..ApiOptions::default()
    })?;
    wait_until_backed_up(store, &cluster, PREFIX).await?;
    let sign_in = async |name: String, role| anyhow::Ok(api.with_token(&api.guest(&name, role).await?.token));
    let clients = usize::from(options.clients);
    let parties = stream::iter(0..clients).map(async |n| {
        let seller = sign_in(format!("seller{n}"), Role::Seller).await?;
        anyhow::Ok((seller, sign_in(format!("buyer{n}"), Role::Bidder).await?))
    });
    let parties: Vec<_> = parties.buffered(SETUP_CONCURRENCY).try_collect().await?;
    let (mut sold, mut moments) = (0, Vec::new());
    for size in options.auctions.iter().copied() {
        let shares = parties.iter().enumerate().map(async |(n, (seller, buyer))| {
            for number in (sold + n..size).step_by(clients) {
                let id = format!("lot-{number}");
                let sale = sell_one(seller, buyer, &id).await;
                sale.with_context(|| format!("selling {id}"))?;
            }
            anyhow::Ok(())
        });
        try_join_all(shares).await?;
        tracing::info!(auctions = size, "sold");
        // The pauses keep the moment clear of the last sale and of the next one.
        wait_until_backed_up(store, &cluster, PREFIX).await?;
        moments.push(wait_until_backed_up(store, &cluster, PREFIX).await?);
        sold = size;
    }
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop((cluster, dir));
    Ok(moments)
}

/// A buy-now bid closes the auction, and the cluster creates its order.
async fn sell_one(seller: &Api, buyer: &Api, id: &str) -> Result<()> {
    let auction = NewAuction {
        id: Some(id.into()),
        title: format!("Film camera {id}"),
        currency: "KRW".into(),
        start_price: PRICE,
        buy_now: Some(PRICE),
        duration_ms: 600_000,
        guests: Some(true),
        ..NewAuction::default()
    };
    seller.create(&auction).await?;
    seller.start(id).await?;
    let verdict = buyer.bid(id, PRICE, "buy").await?;
    ensure!(verdict.ok, "the bid on {id} was rejected: {verdict:?}");
    // Otherwise the sales outrun the jobs that create their orders, and the restore is charged with that backlog.
    buyer.order(id).await?;
    Ok(())
}

/// Restores the moment `at_ms` into a new cluster, and returns the figures by name.
async fn measure(
    options: &RestoreOptions,
    store: &BackupStore,
    size: usize,
    at_ms: u64,
) -> Result<[(&'static str, f64); 3]> {
    let (dir, mut cluster, _) = start_cluster_with_variables(None, options.shards, "", Vec::new()).await?;
    let at = jiff::Timestamp::from_millisecond(at_ms.cast_signed())?.to_string();
    let mut command = supervised_command(cluster.binary());
    command.args(["admin", "--json", "--node", &cluster.grpc(1)?, "restore", "--all"]);
    // The end of the log has the largest size, which a smaller restore must not be charged with reading.
    command.arg("--skip-revocations");
    // Watching the source takes a fixed time, which would hide how the rest grows.
    command.args(["--allow-running-source", "the benchmark has killed it"]);
    command.args(["--from", &store.url(PREFIX), "--at", &at, "--identity"]);
    command.arg(&store.identity).envs(store.credentials());
    let began = Instant::now();
    let (output, cli_mib) = output_and_peak_mib(&mut command).await?;
    let seconds = began.elapsed().as_secs_f64();
    ensure!(output.status.success(), "`admin restore` failed");
    let mut peaks = cluster.pids().into_iter().map(peak_rss_mib);
    let node_mib = peaks.try_fold(0.0, |largest, peak| anyhow::Ok(peak?.max(largest)))?;
    let report: Value = serde_json::from_slice(&output.stdout)?;
    let shards = report["shards"].as_array().into_iter().flatten();
    let restored: u64 = shards.filter_map(|shard| shard["auctions"].as_u64()).sum();
    ensure!(restored == size as u64, "{restored} of {size} auctions were restored");
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop((cluster, dir));
    Ok([
        ("seconds", seconds),
        ("cli_peak_mib", cli_mib),
        ("node_peak_mib", node_mib),
    ])
}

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
