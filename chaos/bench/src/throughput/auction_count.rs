//! Checks that the CPU cost of a bid does not depend on the number of live auctions.
//!
//! As in `bids`, a client is a pair of bidders with one bid in flight, but each bid goes to the next of the pair's
//! auctions. The number of clients is fixed, so steps differ only in the number of auctions. The result is the ratio of
//! the highest to the lowest median node CPU time per accepted bid.
//!
//! Each measurement uses a fresh cluster, and steps are interleaved. Otherwise later steps would pay for the history of
//! earlier ones, and for drift in the machine's speed.
//!
//! The smallest step has one auction per client. With a single bid in flight there is no group commit, and its higher
//! cost would flatter the larger steps.

use super::bids::BidsOptions;
use crate::{
    resource_usage::{self, round1},
    setup::{SETUP_CONCURRENCY, median, open_auction, start_cluster_in},
};
use anyhow::{Result, ensure};
use client::{Api, Role, SeededRng, Socket, SocketOptions};
use futures_util::{StreamExt as _, TryStreamExt as _};
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// Options of `chaos bench auction-count`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct AuctionCountOptions {
    /// Number of live auctions in each step, ascending.
    #[arg(long, value_delimiter = ',', default_values_t = [256usize, 1_000, 10_000])]
    auctions: Vec<usize>,
    /// Measurements per step, interleaved with the other steps.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=20))]
    rounds: u64,
    #[command(flatten)]
    bids: BidsOptions,
}

const WARM_UP: Duration = Duration::from_secs(1);
/// More auctions per seller would hit the rate limit.
const AUCTIONS_PER_SELLER: usize = 50;

/// One of a pair's auctions.
struct Lot {
    auction: String,
    amount: u64,
    turn: usize,
}

/// Two bidders who outbid each other, cycling through their auctions.
struct CyclingPair {
    sockets: [Socket; 2],
    lots: Vec<Lot>,
    at: usize,
    rng: SeededRng,
}

/// The result of one step in one cluster.
struct Step {
    cost_us: f64,
    per_s: f64,
    others: f64,
}

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn auction_count(options: &AuctionCountOptions) -> Result<Value> {
    let BidsOptions {
        clients,
        seconds,
        shards,
        ..
    } = options.bids;
    let rising = options.auctions.windows(2).all(|pair| pair[0] < pair[1]);
    ensure!(
        rising && options.auctions.first().is_some_and(|first| *first >= clients),
        "--auctions must be ascending and start at {clients} or more, one per client"
    );
    let mut steps: Vec<Vec<Step>> = options.auctions.iter().map(|_| Vec::new()).collect();
    for round in 0..options.rounds {
        for (live, done) in options.auctions.iter().zip(&mut steps) {
            let one = step(&options.bids, *live).await?;
            tracing::info!(
                round,
                auctions = live,
                cost_us = one.cost_us,
                per_s = one.per_s,
                "measured"
            );
            done.push(one);
        }
    }
    let mut figures = json!({
        "bench": "flat", "clients": clients, "seconds": seconds, "shards": shards, "rounds": options.rounds,
    });
    let mut costs = Vec::new();
    for (live, done) in options.auctions.iter().zip(&steps) {
        let of = |what: fn(&Step) -> f64| median(done.iter().map(what)).unwrap_or_default();
        costs.push(of(|step| step.cost_us));
        figures[format!("cpu_us_per_bid_{live}")] = round1(of(|step| step.cost_us)).into();
        figures[format!("bids_per_s_{live}")] = round1(of(|step| step.per_s)).into();
    }
    figures["flat_ratio"] = ratio(&costs).into();
    let others = steps.iter().flatten().map(|step| step.others).fold(0.0, f64::max);
    figures["others_percent"] = others.into();
    Ok(figures)
}

/// Measures a fresh cluster with `live` auctions.
async fn step(options: &BidsOptions, live: usize) -> Result<Step> {
    let (clients, seconds) = (options.clients, options.seconds);
    let (dir, cluster, api) = start_cluster_in(options.dir.as_deref(), options.shards).await?;
    let mut pairs = connect_pairs(&api, clients).await?;
    open_all(&api, live, seconds).await?;
    for n in 0..live {
        pairs[n % clients].lots.push(Lot {
            auction: id(n),
            amount: 99,
            turn: 0,
        });
    }
    let mut tasks = JoinSet::new();
    let from = Instant::now() + WARM_UP;
    let until = from + Duration::from_secs(seconds);
    for cycling in pairs {
        tasks.spawn(bid_round_robin(cycling, from, until));
    }
    let (nodes, me) = (cluster.pids(), [std::process::id()]);
    let groups: [&[u32]; 2] = [&nodes, &me];
    let spent = resource_usage::between(&groups, from, until).await?;
    let mut accepted = 0;
    while let Some(done) = tasks.join_next().await {
        accepted += done??;
    }
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop((cluster, dir));
    Ok(Step {
        cost_us: spent.groups[0] * 1e6 / accepted.max(1) as f64,
        per_s: accepted as f64 / seconds as f64,
        others: spent.others_percent(),
    })
}

/// The highest cost divided by the lowest, to two decimals.
fn ratio(costs: &[f64]) -> Option<f64> {
    let highest = costs.iter().copied().reduce(f64::max)?;
    let lowest = costs.iter().copied().reduce(f64::min)?;
    Some((highest / lowest * 100.0).round() / 100.0)
}

fn id(n: usize) -> String {
    format!("flat-{n}")
}

async fn connect_pairs(api: &Api, clients: usize) -> Result<Vec<CyclingPair>> {
    let one = |n: usize| async move {
        let mut sockets = Vec::with_capacity(2);
        for side in 0..2 {
            let token = Some(api.guest(&format!("f{n}x{side}"), Role::Bidder).await?.token);
            let (nodes, seed) = (api.nodes().to_vec(), (n * 2 + side) as u64);
            let options = SocketOptions {
                nodes,
                first: n,
                token,
                seed,
                ..SocketOptions::default()
            };
            sockets.push(Socket::open(options).0);
        }
        let sockets = sockets.try_into().map_err(|_| anyhow::anyhow!("two sockets"))?;
        anyhow::Ok(CyclingPair {
            sockets,
            lots: Vec::new(),
            at: 0,
            rng: SeededRng::new(n as u64),
        })
    };
    let all = futures_util::stream::iter(0..clients).map(one);
    all.buffer_unordered(SETUP_CONCURRENCY).try_collect().await
}

/// Opens `live` auctions. Each seller opens its own sequentially.
async fn open_all(api: &Api, live: usize, seconds: u64) -> Result<()> {
    let lots: Vec<usize> = (0..live).collect();
    let sellers = lots.chunks(AUCTIONS_PER_SELLER).map(|lots| {
        let lots = lots.to_vec();
        async move {
            let name = format!("s{}", lots.first().copied().unwrap_or_default());
            let seller = api.with_token(&api.guest(&name, Role::Seller).await?.token);
            for n in lots {
                open_auction(&seller, &id(n), seconds + 600).await?;
            }
            anyhow::Ok(())
        }
    });
    let all = futures_util::stream::iter(sellers.collect::<Vec<_>>());
    all.buffer_unordered(SETUP_CONCURRENCY).try_collect().await
}

/// Bids until `until`. Returns how many bids were accepted after `from`.
async fn bid_round_robin(mut cycling: CyclingPair, from: Instant, until: Instant) -> Result<u64> {
    let mut accepted = 0;
    loop {
        let called = Instant::now();
        if called >= until {
            return Ok(accepted);
        }
        let CyclingPair { sockets, lots, at, rng } = &mut cycling;
        *at = (*at + 1) % lots.len();
        let lot = &mut lots[*at];
        lot.amount += 1;
        let verdict = sockets[lot.turn].bid(&lot.auction, lot.amount, &rng.id("f-")).await;
        lot.turn = 1 - lot.turn;
        let verdict = verdict.map_err(|error| anyhow::anyhow!("{}: {error}", lot.auction))?;
        ensure!(verdict.ok, "{}: {:?}", lot.auction, verdict.code);
        accepted += u64::from(called >= from && Instant::now() <= until);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ratio_is_the_highest_cost_over_the_lowest() {
        for (costs, expected) in [(&[][..], None), (&[50.0], Some(1.0)), (&[60.0, 50.0, 55.0], Some(1.2))] {
            assert_eq!(ratio(costs), expected, "{costs:?}");
        }
    }
}
