//! Failover time: from SIGKILL of a node until each shard that it led accepts a bid that was *sent after* the kill. At
//! the end, every acknowledged bid must be in the log.
//!
//! ```text
//!   shard 1   pair, pair            <- node 2 leads        kill -9 node 2
//!   shard 2   pair                  <- node 1 leads           |--- ms ---> accepted in shard 1   one sample each
//!   shard 3   pair                  <- node 2 leads           |------ ms ------> … in shard 3
//! ```
//!
//! Every shard has a live auction with a pair of bidders, so no shard is quiesced. Their sockets are spread over all
//! nodes, so some lose their edge along with the leader. Nodes are killed in turn, each while it leads about a third of
//! the shards.
//!
//! `breakdown` splits each failover into detection, election and the start of the leader epoch. `bid_trace` checks the
//! shard clock across it. Bidding time lost or gained beyond G5 fails the benchmark.
//!
//! With 128 shards on a small machine, many shards need a second campaign, and their share varies widely between runs.
//! A single pair of runs therefore cannot compare two versions.

mod bid_trace;
mod breakdown;
mod summary;

use crate::{
    resource_usage,
    setup::{BidderPair, SETUP_CONCURRENCY, ids_in_shard, open_auction, start_cluster},
};
use anyhow::{Context as _, Result, ensure};
use bid_trace::{BidTrace, TracedBid};
use breakdown::{Breakdown, LogMark};
use client::{Api, Role, SeededRng, wire::Event};
use futures_util::{StreamExt as _, TryStreamExt as _, future::try_join_all};
use harness::cluster::Cluster;
use parking_lot::Mutex;
use std::{
    collections::BTreeSet,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};
use summary::{Sample, Summary};
use tokio::{sync::watch, task::JoinSet};
use tokio_util::sync::CancellationToken;

/// Minimum number of auctions. A single pair could be connected to the next leader by chance.
const MIN_PAIRS: usize = 6;
/// Approximate total bids per second. It is low because this measures availability, not throughput.
const RATE: usize = 2_000;
/// Timeout for a shard to accept bids again.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(30);
/// Wait after a restarted node is ready, for its replicas to catch up.
const SETTLE_TIME: Duration = Duration::from_millis(1_500);
/// Timeout for leadership to return to a restarted node.
const LEADERSHIP_TIMEOUT: Duration = Duration::from_secs(40);

/// How many of the slowest shards are logged for each kill.
const LOGGED_SHARDS: usize = 3;

/// Options of `chaos bench failover`.
#[derive(clap::Args, Debug)]
pub(crate) struct FailoverOptions {
    /// Number of kills.
    #[arg(long, default_value_t = 20)]
    kills: usize,
    /// Number of shards.
    #[arg(long, default_value_t = 16)]
    shards: u32,
    /// Append this run's samples to a file, and report over all runs in it.
    #[arg(long)]
    sum: Option<PathBuf>,
}

/// Ids of acknowledged bids.
type Acked = Arc<Mutex<BTreeSet<String>>>;

/// The harness's view of one auction and its pair of bidders.
struct AuctionLoad {
    shard: u32,
    auction: String,
    /// When the latest accepted bid was sent and acknowledged.
    accepted: watch::Receiver<Option<(Instant, Instant)>>,
    trace: Arc<Mutex<BidTrace>>,
}

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn failover(options: &FailoverOptions) -> Result<serde_json::Value> {
    let (kills, shards) = (options.kills, options.shards);
    ensure!(kills > 0 && shards > 0, "kills and shards must be at least 1");
    let mut summary = Summary::open(options.sum.as_deref(), shards)?;
    let busy = resource_usage::busy_percent().await?;
    let (dir, mut cluster, api) = start_cluster(shards).await?;
    let acked = Acked::default();
    let stop = CancellationToken::new();
    let mut tasks = JoinSet::new();
    let loads = start(&api, shards, kills as u64 * 60, &acked, &stop, &mut tasks).await?;
    for n in 0..kills {
        let now = Instant::now();
        try_join_all(loads.iter().map(|one| wait_accepted(one, now))).await?;
        let node = (n % 3) as u64 + 1;
        let samples = kill(&mut cluster, &api, node, &loads).await?;
        log_kill(n + 1, node, &samples);
        summary.add(samples);
        cluster.spawn(node)?;
        cluster.ready(node, Duration::from_secs(30)).await?;
        tokio::time::sleep(SETTLE_TIME).await;
    }
    stop.cancel();
    while tasks.join_next().await.is_some() {}
    let logged = logged_ids(&api, &loads).await?;
    let acked = acked.lock();
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop((cluster, dir));
    let mut figures = summary.close(kills, acked.len(), acked.difference(&logged).count())?;
    figures["others_percent_before"] = busy.into();
    Ok(figures)
}

/// Kills a node and waits until every shard that it led accepts bids again.
async fn kill(cluster: &mut Cluster, api: &Api, node: u64, loads: &[AuctionLoad]) -> Result<Vec<Sample>> {
    let lost = led_by(api, node, loads).await?;
    let logs = (1..=3).filter(|id| *id != node);
    let logs = logs
        .map(|id| Ok((id, cluster.files(id)?.1)))
        .collect::<Result<Vec<_>>>()?;
    let (mark, killed) = (LogMark::now(logs)?, Instant::now());
    cluster.kill(node)?;
    // Wait concurrently. Waiting in sequence could observe a shard's second acceptance instead of its first.
    try_join_all(lost.iter().map(|one| wait_accepted(one, killed))).await?;
    let phases = mark.breakdown()?;
    let sample = |one: &&AuctionLoad| sample(one, killed, &phases);
    lost.iter().map(sample).collect()
}

/// Computes the sample for one shard's failover.
fn sample(one: &AuctionLoad, killed: Instant, phases: &Breakdown) -> Result<Sample> {
    let around = one.trace.lock().around(killed);
    let around = around.with_context(|| format!("shard {}: no accepted bid before and after the kill", one.shard))?;
    let election = phases.shards.get(&one.shard).copied().unwrap_or_default();
    let pending = around.pending;
    Ok(Sample {
        shard: one.shard,
        ms: around.failover_ms(),
        detected_ms: phases.detected.map(|detected| detected.1),
        first_campaign_ms: election.first_campaign,
        campaigns: election.campaigns,
        first_epoch_ms: election.first_epoch,
        epochs: election.epochs,
        leader: election.leader,
        in_flight_answered_ms: pending.map(|call| around.since_kill(call.completed)),
        accepted_sent_ms: around.since_kill(around.after.sent),
        edges: [pending.and_then(|call| call.edge), around.after.edge],
        // Without a new leader epoch the killed node was no longer the leader, and the clock may have kept running.
        excess_advance_ms: election.first_epoch.and_then(|at| around.excess_advance_ms(at)),
        excess_loss_ms: around.excess_loss_ms(),
        drift_ms: around.drift_ms(),
    })
}

/// Logs the kill and its slowest shards.
fn log_kill(kill: usize, node: u64, samples: &[Sample]) {
    let mut slowest: Vec<&Sample> = samples.iter().collect();
    slowest.sort_by(|a, b| b.ms.total_cmp(&a.ms));
    let most = slowest.first().map(|sample| sample.ms.round());
    tracing::info!(
        kill,
        node,
        shards = samples.len(),
        slowest_ms = most,
        "failover complete"
    );
    for sample in slowest.into_iter().take(LOGGED_SHARDS) {
        tracing::info!(kill, "{sample}");
    }
}

/// Opens at least one auction per shard and starts a pair of bidders on each.
async fn start(
    api: &Api,
    shards: u32,
    seconds: u64,
    acked: &Acked,
    stop: &CancellationToken,
    tasks: &mut JoinSet<()>,
) -> Result<Vec<AuctionLoad>> {
    let each = MIN_PAIRS.div_ceil(shards as usize);
    let auctions: Vec<(u32, String)> = (1..=shards)
        .flat_map(|shard| ids_in_shard(shard, shards).take(each).map(move |id| (shard, id)))
        .collect();
    let think = Duration::from_secs_f64(auctions.len() as f64 / RATE as f64);
    let one = |(n, (shard, id)): (usize, (u32, String))| async move {
        // Each auction has its own seller, to stay under the per-user rate limit.
        let seller = api.with_token(&api.guest(&format!("s{n}"), Role::Seller).await?.token);
        ensure!(
            open_auction(&seller, &id, seconds).await? == shard,
            "{id} is in an unexpected shard"
        );
        Ok((shard, n, BidderPair::new(api, id, n).await?))
    };
    let pairs: Vec<(u32, usize, BidderPair)> = futures_util::stream::iter(auctions.into_iter().enumerate())
        .map(one)
        .buffer_unordered(SETUP_CONCURRENCY)
        .try_collect()
        .await?;
    let mut loads = Vec::with_capacity(pairs.len());
    for (shard, n, pair) in pairs {
        let (accepted_tx, accepted) = watch::channel(None);
        let trace = Arc::<Mutex<BidTrace>>::default();
        loads.push(AuctionLoad {
            shard,
            auction: pair.auction.clone(),
            accepted,
            trace: trace.clone(),
        });
        let reporter = BidReporter {
            acked: acked.clone(),
            accepted: accepted_tx,
            trace,
        };
        tasks.spawn(bid(pair, n, think, reporter, stop.clone()));
    }
    Ok(loads)
}

/// Waits until `node` leads its share of the shards, and returns their auctions. After a restart that takes a while.
async fn led_by<'a>(api: &Api, node: u64, loads: &'a [AuctionLoad]) -> Result<Vec<&'a AuctionLoad>> {
    let until = Instant::now() + LEADERSHIP_TIMEOUT;
    loop {
        let cluster = api.cluster().await?;
        let led: Vec<_> = loads
            .iter()
            .filter(|one| cluster.leader(one.shard) == Some(node))
            .collect();
        // Expect about a third, but at least one.
        if led.len() >= (loads.len() / 4).max(1) {
            return Ok(led);
        }
        ensure!(
            Instant::now() < until,
            "node {node} leads {} of {} shards",
            led.len(),
            loads.len()
        );
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Waits until a bid sent after `from` is accepted, and returns when that happened.
async fn wait_accepted(one: &AuctionLoad, from: Instant) -> Result<Instant> {
    let mut accepted = one.accepted.clone();
    let wait = accepted.wait_for(|newest| newest.is_some_and(|(called, _)| called > from));
    let newest = tokio::time::timeout(FAILOVER_TIMEOUT, wait).await;
    let newest = *newest.with_context(|| format!("shard {} has stopped accepting bids", one.shard))??;
    Ok(newest.context("no accepted bid")?.1)
}

/// Ids of all commands in the auctions' exports.
async fn logged_ids(api: &Api, loads: &[AuctionLoad]) -> Result<BTreeSet<String>> {
    let mut logged = BTreeSet::new();
    for one in loads {
        let text = api.export(&one.auction, false).await?;
        let events = text.lines().skip(1);
        logged.extend(events.filter_map(|line| serde_json::from_str::<Event>(line).ok()?.id));
    }
    Ok(logged)
}

/// Where a pair reports its results.
struct BidReporter {
    acked: Acked,
    accepted: watch::Sender<Option<(Instant, Instant)>>,
    trace: Arc<Mutex<BidTrace>>,
}

async fn bid(mut pair: BidderPair, n: usize, think: Duration, reporter: BidReporter, stop: CancellationToken) {
    let mut rng = SeededRng::new(n as u64);
    let think_us = think.as_micros() as u64;
    while !stop.is_cancelled() {
        let (called, side) = (Instant::now(), pair.turn);
        let (id, verdict) = pair.bid().await;
        let completed = Instant::now();
        let accepted = verdict.ok().filter(|verdict| verdict.ok).map(|verdict| verdict.ct);
        reporter.trace.lock().record(TracedBid {
            sent: called,
            completed,
            accepted,
            edge: pair.sockets[side].node(),
        });
        if accepted.is_some() {
            reporter.acked.lock().insert(id);
            reporter.accepted.send_replace(Some((called, completed)));
        }
        tokio::time::sleep(Duration::from_micros(rng.between(think_us / 2, think_us * 3 / 2))).await;
    }
}
