//! The effect of planned maintenance on bids at a fixed rate: drains and restarts (`drain`), and replica moves
//! (`replica_move`). This file has the load generator and the statistics that both use.
//!
//! ```text
//!   pairs of bidders --one bid per interval--> edges --> shards
//!      '--> BidLog: each bid's shard, scheduled time, response time and outcome
//!                     '--> WindowStats: one time window, computed afterwards
//! ```
//!
//! *Latency* counts from a bid's scheduled time, which avoids coordinated omission. A shard's *stall* is its longest
//! gap between two accepted bids, including the window's ends. With hundreds of bids a second per shard it is accurate
//! to a few milliseconds. It does not show a client's switch to another edge.
//!
//! Every bid would lead its auction, so any rejection or unknown outcome is an error caused by the maintenance.

mod drain;
mod replica_move;

pub(crate) use drain::{DrainOptions, drain};
pub(crate) use replica_move::{MoveOptions, replica_move};

use crate::{
    resource_usage::{CpuSnapshot, round1},
    setup::{BidderPair, open_auction},
};
use anyhow::{Context as _, Result, ensure};
use client::api::admin::{ClusterOverview, MapChange};
use client::{Api, Role, wire::Event};
use futures_util::{StreamExt as _, TryStreamExt as _};
use harness::cluster::Cluster;
use hdrhistogram::Histogram;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Pairs that are set up concurrently.
const SETUP_CONCURRENCY: usize = 32;
/// Timeout for any maintenance step.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Time for connections and leadership to settle.
const WARM_UP: Duration = Duration::from_secs(3);

/// The bid load during maintenance.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct LoadOptions {
    /// Total bids per second.
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    rate: u64,
    /// Pairs of bidders, each with its own auction and at most one bid in flight.
    #[arg(long, default_value_t = 512, value_parser = clap::value_parser!(u64).range(1..=20_000))]
    pairs: u64,
    /// Number of shards.
    #[arg(long, default_value_t = 16)]
    shards: u32,
}

/// One completed bid.
struct CompletedBid {
    shard: u32,
    due: Instant,
    at: Instant,
    /// `Ok` if accepted, otherwise the error.
    outcome: Result<(), String>,
}

/// All bids so far.
#[derive(Default)]
struct BidLog {
    bids: Vec<CompletedBid>,
    acked: BTreeSet<String>,
}

/// The running bidders and their log.
struct Bidders {
    log: Arc<Mutex<BidLog>>,
    auctions: Vec<String>,
    stop: CancellationToken,
    tasks: JoinSet<()>,
}

impl Bidders {
    /// Opens auctions that last at least `seconds`, and starts bidding.
    async fn start(api: &Api, load: &LoadOptions, seconds: u64) -> Result<Bidders> {
        let one = |n: usize| async move {
            let seller = api.with_token(&api.guest(&format!("s{n}"), Role::Seller).await?.token);
            let id = format!("bench-{n}");
            let shard = open_auction(&seller, &id, seconds).await?;
            anyhow::Ok((shard, id.clone(), BidderPair::new(api, id, n).await?))
        };
        let pairs: Vec<(u32, String, BidderPair)> = futures_util::stream::iter(0..load.pairs as usize)
            .map(one)
            .buffer_unordered(SETUP_CONCURRENCY)
            .try_collect()
            .await?;
        let mut bidders = Bidders {
            log: Arc::default(),
            auctions: Vec::new(),
            stop: CancellationToken::new(),
            tasks: JoinSet::new(),
        };
        let every = Duration::from_secs_f64(load.pairs as f64 / load.rate as f64);
        let first = Instant::now();
        let start_offsets = start_offsets(&pairs.iter().map(|(shard, ..)| *shard).collect::<Vec<_>>());
        for ((shard, id, pair), offset) in pairs.into_iter().zip(start_offsets) {
            bidders.auctions.push(id);
            let due = first + every.mul_f64(offset);
            let (log, stop) = (bidders.log.clone(), bidders.stop.clone());
            bidders.tasks.spawn(bid_at_rate(pair, shard, due, every, log, stop));
        }
        Ok(bidders)
    }

    fn window(&self, from: Instant, until: Instant) -> Result<WindowStats> {
        WindowStats::of(&self.log.lock().bids, from, until)
    }

    /// Stops bidding. Returns how many bids were acknowledged, and how many of those the exports lack.
    async fn end(mut self, api: &Api) -> Result<(usize, usize)> {
        self.stop.cancel();
        while self.tasks.join_next().await.is_some() {}
        let mut logged = BTreeSet::new();
        for id in &self.auctions {
            let text = api.export(id, false).await?;
            let ids = text
                .lines()
                .skip(1)
                .filter_map(|line| serde_json::from_str::<Event>(line).ok()?.id);
            logged.extend(ids);
        }
        let log = self.log.lock();
        Ok((log.acked.len(), log.acked.difference(&logged).count()))
    }
}

/// Each pair's start offset, as a fraction of the bid interval. A shard's pairs are spread evenly, because a gap in the
/// load would look like a stall.
fn start_offsets(shards: &[u32]) -> Vec<f64> {
    let mut members: BTreeMap<u32, usize> = BTreeMap::new();
    let ranks: Vec<usize> = shards
        .iter()
        .map(|shard| {
            let seen = members.entry(*shard).or_default();
            *seen += 1;
            *seen - 1
        })
        .collect();
    let positions: BTreeMap<u32, usize> = members.keys().copied().zip(0..).collect();
    let offset = |(shard, rank): (&u32, usize)| {
        // Interleave the shards as well.
        (rank as f64 + positions[shard] as f64 / positions.len() as f64) / members[shard] as f64
    };
    shards.iter().zip(ranks).map(offset).collect()
}

/// The next bid's scheduled time. Whole missed intervals are skipped, but the pair keeps its phase. Otherwise all pairs
/// delayed by a stall would bid together, and leave a gap in every later interval.
fn next_due(due: Instant, completed: Instant, every: Duration) -> Instant {
    let mut next = due + every;
    while next + every < completed {
        next += every;
    }
    next
}

async fn bid_at_rate(
    mut pair: BidderPair,
    shard: u32,
    first: Instant,
    every: Duration,
    log: Arc<Mutex<BidLog>>,
    stop: CancellationToken,
) {
    let mut due = first;
    while !stop.is_cancelled() {
        tokio::time::sleep_until(due.into()).await;
        let (id, verdict) = pair.bid().await;
        let at = Instant::now();
        let outcome = match verdict {
            Ok(verdict) if verdict.ok => Ok(()),
            Ok(verdict) => Err(verdict.code.unwrap_or_default()),
            Err(error) => Err(error.to_string()),
        };
        let mut log = log.lock();
        if outcome.is_ok() {
            log.acked.insert(id);
        }
        log.bids.push(CompletedBid {
            shard,
            due,
            at,
            outcome,
        });
        due = next_due(due, at, every);
    }
}

/// Latency, stalls and errors in one time window.
struct WindowStats {
    seconds: f64,
    latency: Histogram<u64>,
    /// Each shard's longest gap between accepted bids, in milliseconds.
    stalls: BTreeMap<u32, f64>,
    /// The shard with the longest stall, and that stall's start relative to the window.
    worst: Option<(u32, Duration)>,
    errors: BTreeMap<String, u64>,
}

impl WindowStats {
    fn of(bids: &[CompletedBid], from: Instant, until: Instant) -> Result<WindowStats> {
        let mut stats = WindowStats {
            seconds: (until - from).as_secs_f64(),
            latency: Histogram::new(3)?,
            stalls: BTreeMap::new(),
            worst: None,
            errors: BTreeMap::new(),
        };
        let mut longest_of_all = Duration::ZERO;
        let mut completions: BTreeMap<u32, Vec<Instant>> = BTreeMap::new();
        for bid in bids {
            completions.entry(bid.shard).or_default();
            // A bid counts if any part of its wait overlaps the window.
            if bid.at < from || bid.due > until {
                continue;
            }
            match &bid.outcome {
                Ok(()) => stats.latency.record((bid.at - bid.due).as_micros() as u64)?,
                Err(message) => *stats.errors.entry(message.clone()).or_default() += 1,
            }
            if bid.outcome.is_ok() && bid.at <= until {
                completions.entry(bid.shard).or_default().push(bid.at);
            }
        }
        for (shard, mut times) in completions {
            times.extend([from, until]);
            times.sort_unstable();
            let longest = times.windows(2).map(|pair| (pair[1] - pair[0], pair[0])).max();
            let (longest, began) = longest.unwrap_or((Duration::ZERO, from));
            stats.stalls.insert(shard, longest.as_secs_f64() * 1e3);
            if longest > longest_of_all {
                longest_of_all = longest;
                stats.worst = Some((shard, began - from));
            }
        }
        Ok(stats)
    }

    fn ms(&self, quantile: f64) -> f64 {
        round1(self.latency.value_at_quantile(quantile) as f64 / 1e3)
    }

    fn per_s(&self) -> f64 {
        (self.latency.len() as f64 / self.seconds).round()
    }

    fn errors(&self) -> u64 {
        self.errors.values().sum()
    }

    /// Adds another window's duration, latencies and errors.
    fn merge(&mut self, other: &WindowStats) -> Result<()> {
        self.seconds += other.seconds;
        self.latency.add(&other.latency)?;
        for (message, count) in &other.errors {
            *self.errors.entry(message.clone()).or_default() += count;
        }
        Ok(())
    }
}

/// The combined statistics of several operations of one kind.
#[derive(Default)]
struct Totals {
    stats: Option<WindowStats>,
    stalls: Vec<f64>,
    took: Vec<f64>,
}

impl Totals {
    fn add(&mut self, stats: WindowStats, took: Duration) -> Result<()> {
        self.stalls.extend(stats.stalls.values().copied());
        self.took.push(took.as_secs_f64() * 1e3);
        match &mut self.stats {
            Some(all) => all.merge(&stats),
            none => {
                *none = Some(stats);
                Ok(())
            }
        }
    }

    /// Like `add`, but counts only the stall of `shard`.
    fn add_shard(&mut self, shard: u32, mut stats: WindowStats, took: Duration) -> Result<()> {
        stats.stalls.retain(|one, _| *one == shard);
        self.add(stats, took)
    }

    fn took_ms(&mut self, at: f64) -> f64 {
        quantile(&mut self.took, at)
    }

    fn figures(&mut self) -> Value {
        let Some(stats) = &self.stats else { return json!({}) };
        let mut figures = window_figures(stats);
        let stall = |stalls: &mut Vec<f64>, at| quantile(stalls, at);
        let stalls = json!({
            "stall_ms_p50": stall(&mut self.stalls, 0.5), "stall_ms_p99": stall(&mut self.stalls, 0.99),
            "stall_ms_max": stall(&mut self.stalls, 1.0), "ms_max": quantile(&mut self.took, 1.0),
        });
        insert_prefixed(&mut figures, "", stalls);
        figures
    }
}

fn window_figures(stats: &WindowStats) -> Value {
    let mut stalls: Vec<f64> = stats.stalls.values().copied().collect();
    let errors: Vec<String> = stats
        .errors
        .iter()
        .map(|(message, count)| format!("{count} {message}"))
        .collect();
    json!({
        "bids_per_s": stats.per_s(), "p50_ms": stats.ms(0.5), "p99_ms": stats.ms(0.99), "max_ms": stats.ms(1.0),
        "stall_ms_p99": quantile(&mut stalls, 0.99), "errors": stats.errors(), "said": errors.join(", "),
    })
}

/// Copies `figures` into `all`, with a prefix on each key.
fn insert_prefixed(all: &mut Value, prefix: &str, figures: Value) {
    if let Value::Object(figures) = figures {
        for (name, value) in figures {
            all[format!("{prefix}{name}")] = value;
        }
    }
}

/// Measures an undisturbed window, and the CPU use in it.
async fn measure_baseline(cluster: &Cluster, bidders: &Bidders, seconds: u64) -> Result<(WindowStats, Value)> {
    tokio::time::sleep(WARM_UP).await;
    let (nodes, me) = (cluster.pids(), [std::process::id()]);
    let groups: [&[u32]; 2] = [&nodes, &me];
    let (from, before) = (Instant::now(), CpuSnapshot::now(&groups)?);
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    let spent = before.since(&groups)?;
    let cores = |group: usize| (spent.groups[group] / spent.seconds * 100.0).round() / 100.0;
    let cpu = json!({
        "server_cpu_cores": cores(0), "client_cpu_cores": cores(1), "others_percent": spent.others_percent(),
    });
    Ok((bidders.window(from, Instant::now())?, cpu))
}

/// The nearest-rank quantile. Sorts `values`.
pub(crate) fn quantile(values: &mut [f64], quantile: f64) -> f64 {
    values.sort_by(f64::total_cmp);
    let at = ((values.len().max(1) - 1) as f64 * quantile).round() as usize;
    values.get(at).copied().map_or(0.0, round1)
}

/// A client of the first node's admin API.
struct AdminClient {
    http: reqwest::Client,
    url: String,
}

impl AdminClient {
    fn at(api: &Api) -> Result<AdminClient> {
        let node = api.nodes().first().context("no node")?;
        Ok(AdminClient {
            http: reqwest::Client::new(),
            url: format!("{node}/api/v1/admin"),
        })
    }

    async fn overview(&self) -> Result<ClusterOverview> {
        let response = self.http.get(format!("{}/overview", self.url)).send().await?;
        Ok(response.error_for_status()?.json().await?)
    }

    async fn change(&self, change: MapChange) -> Result<()> {
        let request = json!({"change": change, "force": "bench"});
        let response = self
            .http
            .post(format!("{}/changes", self.url))
            .json(&request)
            .send()
            .await?;
        let (status, message) = (response.status(), response.text().await?);
        ensure!(status.is_success(), "{request}: {message}");
        Ok(())
    }
}

/// How many shards each node leads, according to the node at `index`.
async fn leader_counts(api: &Api, index: usize) -> Result<BTreeMap<u64, usize>> {
    let cluster = api.pinned(index).cluster().await?;
    let mut leads = BTreeMap::new();
    for leader in cluster.shards.iter().filter_map(|shard| shard.leader) {
        *leads.entry(leader).or_default() += 1;
    }
    Ok(leads)
}

/// Waits until every shard has a leader and the counts per node satisfy `wanted`. Returns when that happened.
async fn wait_for_leaders(
    api: &Api,
    index: usize,
    shards: u32,
    is_done: impl Fn(&BTreeMap<u64, usize>) -> bool,
) -> Result<Instant> {
    let until = Instant::now() + STEP_TIMEOUT;
    loop {
        let now = leader_counts(api, index).await?;
        if now.values().sum::<usize>() == shards as usize + 1 && is_done(&now) {
            return Ok(Instant::now());
        }
        ensure!(
            Instant::now() < until,
            "timed out waiting for leadership to move; shards per leader: {now:?}"
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::{CompletedBid, WindowStats, next_due, quantile, start_offsets};
    use std::time::{Duration, Instant};

    /// Bids: (shard, due ms, answered ms, accepted).
    fn stats(bids: &[(u32, u64, u64, bool)], from: u64, until: u64) -> WindowStats {
        let zero = Instant::now();
        let at = |ms| zero + Duration::from_millis(ms);
        let bids: Vec<CompletedBid> = bids
            .iter()
            .map(|(shard, due, completed, ok)| CompletedBid {
                shard: *shard,
                due: at(*due),
                at: at(*completed),
                outcome: if *ok { Ok(()) } else { Err("low".into()) },
            })
            .collect();
        WindowStats::of(&bids, at(from), at(until)).unwrap()
    }

    #[test]
    fn a_stall_is_the_longest_gap_between_accepted_bids() {
        let bids = [
            (1, 90, 100, true),
            (1, 100, 150, true),
            (1, 160, 200, false),
            (1, 200, 400, true),
            (2, 50, 60, true),
        ];
        // window start and end; stalls of shards 1 and 2; errors
        for (from, until, one, two, errors) in [
            (100, 400, 250.0, 300.0, 1),
            (100, 150, 50.0, 50.0, 0),
            (300, 500, 100.0, 200.0, 0),
            (0, 100, 100.0, 60.0, 0),
        ] {
            let stats = stats(&bids, from, until);
            assert_eq!((stats.stalls[&1], stats.stalls[&2]), (one, two), "{from}..{until}");
            assert_eq!(stats.errors(), errors, "{from}..{until}");
        }
    }

    #[test]
    fn the_longest_stall_has_a_shard_and_a_moment() {
        let bids = [
            (1, 0, 150, true),
            (1, 0, 300, true),
            (2, 0, 120, true),
            (2, 0, 390, true),
        ];
        let stats = stats(&bids, 100, 400);
        assert_eq!(stats.worst, Some((2, Duration::from_millis(20))));
    }

    #[test]
    fn a_bid_that_spans_a_window_counts_in_it() {
        let stats = stats(&[(1, 0, 900, true)], 300, 400);
        assert_eq!(stats.ms(1.0).round(), 900.0);
        assert_eq!(stats.stalls[&1], 100.0, "it was answered after the window");
    }

    #[test]
    fn the_pairs_of_a_shard_are_spread_evenly() {
        assert_eq!(
            start_offsets(&[7, 3, 7, 7, 3, 7]),
            [0.125, 0.0, 0.375, 0.625, 0.5, 0.875]
        );
        assert_eq!(start_offsets(&[]), [0.0; 0]);
    }

    #[test]
    fn a_delayed_pair_keeps_its_phase() {
        let (zero, ms) = (Instant::now(), Duration::from_millis);
        // response time; next scheduled time
        for (completed, next) in [(5, 100), (150, 100), (200, 100), (201, 200), (1_234, 1_200)] {
            assert_eq!(
                next_due(zero, zero + ms(completed), ms(100)),
                zero + ms(next),
                "{completed}"
            );
        }
    }

    #[test]
    fn quantiles_are_values_that_were_seen() {
        let mut values = [5.0, 1.0, 3.0];
        assert_eq!(quantile(&mut values, 0.5), 3.0);
        assert_eq!(quantile(&mut values, 0.99), 5.0);
        assert_eq!(quantile(&mut [], 0.5), 0.0);
    }
}
