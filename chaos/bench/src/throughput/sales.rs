//! What a sale costs a three-node cluster: listing, start, buy-now bid, checkout and payment, by signed-in users.
//!
//! The number of sales is fixed, so that two builds do the same work. Each client has its own seller and buyer. Counts
//! come from the nodes' metrics, and are `null` for a build that lacks the metric.
//!
//! The load is repeated after the nodes have restarted and taken snapshots. The counts include about one tick entry per
//! sale, which depends on the elapsed time.

mod cost;
mod distance;
mod shop;

use crate::setup::{bid_for, pairs_with_auctions};
use anyhow::{Context as _, Result, ensure};
use clap::ValueEnum;
use cost::{Cost, rounded};
use futures_util::future::try_join_all;
use serde_json::{Value, json};
use shop::{Shop, User};
use std::{path::PathBuf, time::Duration};

/// Options of `chaos bench sales`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct SalesOptions {
    /// What to measure. Defaults to everything.
    #[arg(long, value_enum, value_delimiter = ',')]
    measure: Vec<Part>,
    /// Sales or checkouts in each measurement, after a warm-up of one per client.
    #[arg(long, default_value_t = 640, value_parser = clap::value_parser!(u32).range(1..))]
    sales: u32,
    /// Sales, checkouts or bids in progress at a time.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..=4096))]
    clients: u16,
    /// Number of shards.
    #[arg(long, default_value_t = 4)]
    shards: u32,
    /// Directory for the nodes' data. The default is a tmpfs, because a slow disk makes batches larger.
    #[arg(long, default_value = "/dev/shm")]
    dir: PathBuf,
}

#[derive(Clone, Copy, PartialEq, Debug, ValueEnum)]
enum Part {
    /// Sales on shards without a snapshot.
    Sales,
    /// Those, and as many after a snapshot.
    Snapshot,
    /// Checkouts of one seller's orders.
    Checkouts,
    /// Bids on the same cluster.
    Bids,
    /// The latency of a checkout of ten lots and of its confirmation, with 40 to 100 ms between the nodes.
    Distance,
}

const BID_SECONDS: u64 = 5;

impl SalesOptions {
    fn has(&self, part: Part) -> bool {
        self.measure.is_empty() || self.measure.contains(&part)
    }
}

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn sales(options: &SalesOptions) -> Result<Value> {
    let mut results = json!({
        "bench": "sales", "sales": options.sales, "clients": options.clients, "shards": options.shards, "loop": "closed",
    });
    if options.measure != [Part::Distance] {
        Box::pin(measure_costs(options, &mut results)).await?;
    }
    if options.has(Part::Distance) {
        Box::pin(distance::measure(&options.dir, options.shards, &mut results)).await?;
    }
    Ok(results)
}

async fn measure_costs(options: &SalesOptions, results: &mut Value) -> Result<()> {
    let (clients, count) = (usize::from(options.clients), options.sales as usize);
    let mut shop = Shop::start(&options.dir, options.shards, Some("fake"), Vec::new()).await?;
    shop.wait_until_ready().await?;
    if options.has(Part::Sales) || options.has(Part::Snapshot) {
        let before = measure_sales(&shop, "before", clients, count).await?;
        ensure!(shop.snapshots()? == 0, "a shard took a snapshot early; lower --sales");
        before.report(results, "sale", "");
        if options.has(Part::Snapshot) {
            shop.take_snapshots().await?;
            let after = measure_sales(&shop, "after", clients, count).await?;
            after.report(results, "sale", "_after_snapshot");
            results["cpu_after_snapshot_ratio"] = rounded(after.cpu_us() / before.cpu_us()).into();
        }
    }
    if options.has(Part::Checkouts) {
        let checkouts = measure_checkouts(&shop, clients, count).await?;
        checkouts.report(results, "checkout", "");
    }
    // Last, because these auctions stay open and cause tick entries.
    if options.has(Part::Bids) {
        let mut pairs = pairs_with_auctions(&shop.api, clients, BID_SECONDS).await?;
        bid_for(&mut pairs, Duration::from_secs(1)).await?;
        let bids = bid_for(&mut pairs, Duration::from_secs(BID_SECONDS));
        let bid_cpu_us = Cost::of(&shop, bids).await?.cpu_us();
        results["cpu_us_per_bid"] = bid_cpu_us.round().into();
    }
    shop.ensure_no_panics()
}

/// Measures `count` steps after a warm-up, with the jobs that they cause. `step` gets a client's number and its own.
async fn closed_loop(
    shop: &Shop,
    clients: usize,
    count: usize,
    step: impl AsyncFn(usize, usize) -> Result<()>,
) -> Result<Cost> {
    try_join_all((0..clients).map(|client| step(client, count + client))).await?;
    cost::wait_for_jobs(shop).await?;
    let share = async |client: usize| {
        for number in (client..count).step_by(clients) {
            step(client, number).await?;
        }
        anyhow::Ok(())
    };
    let load = async { try_join_all((0..clients).map(&share)).await.map(|_| count as u64) };
    Cost::with_jobs(shop, load).await
}

async fn measure_sales(shop: &Shop, prefix: &str, clients: usize, count: usize) -> Result<Cost> {
    let (sellers, buyers) = (
        shop.users("seller", clients).await?,
        shop.users("buyer", clients).await?,
    );
    let sale = async |client: usize, number: usize| {
        let buyer = &buyers[client];
        let lot = sell(&sellers[client], buyer, &format!("{prefix}-{number}")).await?;
        buyer.check_out(std::slice::from_ref(&lot), 1).await?;
        buyer.act(&[lot], "pay").await
    };
    closed_loop(shop, clients, count, sale).await.context("measuring sales")
}

async fn measure_checkouts(shop: &Shop, clients: usize, count: usize) -> Result<Cost> {
    let (seller, buyers) = (shop.user("famous", 0).await?, shop.users("buyer", clients).await?);
    let mut lots = Vec::new();
    for (client, buyer) in buyers.iter().enumerate() {
        lots.push(sell(&seller, buyer, &format!("won-{client}")).await?);
    }
    let checkout = async |client: usize, number: usize| buyers[client].check_out(&lots[client..=client], number).await;
    closed_loop(shop, clients, count, checkout)
        .await
        .context("measuring checkouts")
}

async fn sell(seller: &User, buyer: &User, name: &str) -> Result<String> {
    let lot = seller.list(name, None).await?;
    seller.post(&format!("auctions/{lot}/start"), json!({})).await?;
    buyer.buy(&lot).await?;
    Ok(lot)
}
