//! The archive under load: indexing lag, read latency, and recovery from a Cassandra outage.
//!
//! 1. Create and cancel the requested number of auctions, and wait until they are archived.
//! 2. Send open-loop reads at a fixed rate: searches (by words, price, time, seller, bidder and state), single auctions
//!    and their events. One auction starts and ends each second, so that listings change. A warm-up lets the JVM
//!    compile.
//! 3. Send bids at a fixed rate. Ten times a second, start an auction with a unique word in its title. The lag is the
//!    time from the start's response until a search finds it.
//! 4. With `--away`, kill Cassandra while bids continue, close their auctions and restart it. It must get every event.
//! 5. Page through all auctions, and through the closed ones. Each must appear exactly once.
//!
//! With `--services` the archive is the Cassandra that `.ci/full` started. Otherwise each node has its own.
//!
//! The target is a p99 of 20 ms at 1,000 reads a second. With Cassandra, that needs a quiet host and a long warm-up,
//! such as `--warm 900`. Events are archived after their auction's close, so the catch-up in step 4 writes every bid of
//! the run, and not only those of the outage.

use crate::{
    resource_usage::{StealMonitor, is_undisturbed, round1},
    setup::{BidderPair, open_auction, start_cluster_with},
};
use ::archive::Archive;
use anyhow::{Context as _, Result, ensure};
use client::{Api, Role, wire::NewAuction};
use futures_util::future::try_join_all;
use harness::services::Service;
use hdrhistogram::Histogram;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::{
    collections::HashSet,
    convert::Infallible,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    task::JoinSet,
    time::{Instant, interval, sleep, sleep_until},
};

/// Options of `chaos bench archive`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ArchiveOptions {
    /// Number of closed auctions to create.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    auctions: u64,
    /// Reads per second.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    reads_per_s: u64,
    /// Bids per second.
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    bids_per_s: u64,
    /// Pairs of bidders, each with its own auction and one bid in flight.
    #[arg(long, default_value_t = 512, value_parser = clap::value_parser!(u64).range(1..=4_096))]
    pairs: u64,
    /// Seconds of warm-up before measuring reads, and again before measuring bids.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(0..=3_600))]
    warm: u64,
    /// Seconds to measure reads, and again to measure bids.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    seconds: u64,
    /// Seconds for which Cassandra is down in the last phase. 0 skips the outage.
    #[arg(long, default_value_t = 0, requires = "services")]
    away: u64,
    /// The services directory of `.ci/full`.
    #[arg(long)]
    services: Option<PathBuf>,
}

const SHARDS: u32 = 16;
/// Concurrent sellers, and auctions per seller. More per seller would hit the rate limit.
const SELLERS: u64 = 48;
const AUCTIONS_PER_SELLER: u64 = 40;
/// Size of the vocabulary. Each title has two words.
const WORDS: u64 = 400;
/// One in this many auctions gets a bid.
const BID_EVERY: u64 = 10;
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout for anything to reach the archive.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(600);

/// A made-up word. Words differ in their first letters, like real ones.
fn word(n: u64) -> String {
    const SYLLABLES: [&str; 20] = [
        "ba", "ce", "di", "fo", "gu", "ha", "je", "ki", "lo", "mu", "na", "pe", "ri", "so", "tu", "va", "we", "xi",
        "yo", "zu",
    ];
    let n = n % WORDS;
    format!("{}{}lan", SYLLABLES[(n / 20) as usize], SYLLABLES[(n % 20) as usize])
}

fn title(n: u64) -> String {
    format!("{} {}", word(n), word(n / WORDS + 7 * n))
}

/// One of 45 prices from 100 to 9,000,000.
fn price(n: u64) -> u64 {
    (1 + n % 9) * [100, 1_000, 10_000, 100_000, 1_000_000][n as usize % 5]
}

async fn sell(api: &Api, id: &str, title: String, start_price: u64) -> Result<()> {
    let new = NewAuction {
        id: Some(id.into()),
        title,
        currency: "KRW".into(),
        start_price,
        guests: Some(true),
        duration_ms: 3_600_000,
        ..NewAuction::default()
    };
    api.create(&new).await?;
    api.start(id).await?;
    Ok(())
}

/// Creates `total` closed auctions. Returns the tokens of their bidders.
async fn create_closed_auctions(api: &Api, total: u64) -> Result<Vec<String>> {
    let (next, mut tasks) = (Arc::new(AtomicU64::new(0)), JoinSet::new());
    for n in 0..SELLERS {
        let (api, next) = (api.clone(), next.clone());
        tasks.spawn(async move {
            let mut selling = api.clone();
            let bidder = api.guest(&format!("bids{n}"), Role::Bidder).await?.token;
            let bidding = api.with_token(&bidder);
            for sold in 0.. {
                let lot = next.fetch_add(1, Relaxed);
                if lot >= total {
                    break;
                }
                if sold % AUCTIONS_PER_SELLER == 0 {
                    selling = api.with_token(&api.guest(&format!("s{n}-{sold}"), Role::Seller).await?.token);
                }
                let id = format!("old-{lot}");
                sell(&selling, &id, title(lot), price(lot)).await?;
                if lot % BID_EVERY == 0 {
                    bidding.bid(&id, price(lot), &id).await?;
                }
                selling.cancel(&id, "over").await?;
            }
            anyhow::Ok(bidder)
        });
    }
    let mut bidders = Vec::new();
    while let Some(done) = tasks.join_next().await {
        bidders.push(done??);
    }
    Ok(bidders)
}

/// Adds one closed auction per second until it is dropped.
async fn churn(api: &Api, from: u64) -> Result<Infallible> {
    let (mut ticker, mut lot) = (interval(Duration::from_secs(1)), from);
    loop {
        let selling = api.with_token(&api.guest(&format!("t{lot}"), Role::Seller).await?.token);
        for _ in 0..AUCTIONS_PER_SELLER {
            ticker.tick().await;
            let id = format!("new-{lot}");
            sell(&selling, &id, title(lot), price(lot)).await?;
            selling.cancel(&id, "over").await?;
            lot += 1;
        }
    }
}

/// GETs an API path from node `n`, modulo the number of nodes.
async fn get_json(http: &reqwest::Client, api: &Api, n: u64, path: &str) -> Result<Value> {
    let node = &api.nodes()[n as usize % api.nodes().len()];
    let response = http.get(format!("{node}/api/v1/{path}")).send().await?;
    Ok(response.error_for_status()?.json().await?)
}

/// Starts an auction with a unique title, and returns how long it takes until `nodes` nodes find it.
async fn probe(http: &reqwest::Client, selling: &Api, shard: u32, nodes: u64) -> Result<Duration> {
    let began = Instant::now();
    // The word is both the title and the id, so it must hash to `shard`.
    let word = loop {
        let word = format!("p{:x}", rand::random::<u32>());
        if placement::shard_of(&word, SHARDS).0 == shard {
            break word;
        }
    };
    sell(selling, &word, word.clone(), 100).await?;
    let started = Instant::now();
    for node in 0..nodes {
        loop {
            let found = get_json(http, selling, node, &format!("search?q={word}")).await;
            if found.is_ok_and(|found| found["items"].as_array().is_some_and(|items| !items.is_empty())) {
                break;
            }
            ensure!(
                began.elapsed() < ARCHIVE_TIMEOUT,
                "an auction is not searchable after {ARCHIVE_TIMEOUT:?}"
            );
            sleep(POLL_INTERVAL).await;
        }
    }
    Ok(started.elapsed())
}

/// Waits until the archive has all earlier changes. A batch is written in no particular order, so probe each shard
/// twice.
async fn wait_until_archived(http: &reqwest::Client, api: &Api) -> Result<()> {
    for turn in 0..2 {
        let all = (1..=SHARDS).map(async |shard| {
            let seller = api.guest(&format!("waits{turn}-{shard}"), Role::Seller).await?;
            probe(http, &api.with_token(&seller.token), shard, 3).await
        });
        try_join_all(all).await?;
    }
    Ok(())
}

/// The kinds of read, used round-robin.
const KINDS: [&str; 10] = [
    "word", "words", "price", "time", "seller", "bidder", "live", "over", "events", "one",
];
/// Number of pages of closed auctions that reads choose from.
const PAGES: usize = 50;

/// Existing values for reads to ask for.
struct ReadTargets {
    /// Page cursors.
    pages: Vec<String>,
    /// End time and seller of the auctions on those pages.
    sold: Vec<(u64, String)>,
    /// Bidders' tokens.
    bidders: Vec<String>,
}

impl ReadTargets {
    async fn collect(http: &reqwest::Client, api: &Api, bidders: Vec<String>) -> Result<ReadTargets> {
        let (mut pages, mut sold, mut cursor) = (Vec::new(), Vec::new(), Some(String::new()));
        while let Some(from) = cursor.take().filter(|_| pages.len() < PAGES) {
            let page = get_json(http, api, 0, &format!("search?state=closed&cursor={from}")).await?;
            for item in page["items"].as_array().into_iter().flatten() {
                let seller = item["auction"]["seller"].as_str().context("no seller")?;
                sold.push((item["at_ms"].as_u64().context("no time")?, seller.to_owned()));
            }
            cursor = page["next"].as_str().map(str::to_owned);
            pages.push(from);
        }
        ensure!(!sold.is_empty(), "the search found no closed auctions");
        Ok(ReadTargets { pages, sold, bidders })
    }
}

/// Sends the `n`th read.
async fn read(
    http: &reqwest::Client,
    api: &Api,
    n: u64,
    options: &ArchiveOptions,
    targets: &ReadTargets,
) -> Result<()> {
    let lot = (n / KINDS.len() as u64).wrapping_mul(7_919) % options.auctions;
    let any = lot as usize;
    let (ended_ms, seller) = &targets.sold[any % targets.sold.len()];
    let kind = KINDS[n as usize % KINDS.len()];
    let path = match kind {
        "word" => format!("search?q={}", word(lot)),
        "words" => format!("search?q={}", title(lot).replace(' ', "%20")),
        "price" => format!("search?currency=KRW&min={0}&max={0}", price(lot)),
        "time" => format!("search?to_ms={ended_ms}"),
        "seller" => format!("search?seller={seller}"),
        "live" => "search?state=live".into(),
        "bidder" => "me/history".into(),
        "over" => format!(
            "search?state=closed&cursor={}",
            targets.pages[any % targets.pages.len()]
        ),
        "events" => format!("auctions/old-{lot}/events?limit=50"),
        _ => format!("auctions/old-{lot}"),
    };
    let node = &api.nodes()[n as usize / KINDS.len() % api.nodes().len()];
    let mut request = http.get(format!("{node}/api/v1/{path}"));
    if kind == "bidder" {
        request = request.bearer_auth(&targets.bidders[any % targets.bidders.len()]);
    }
    let response = request.send().await?;
    // Do not parse the body: that would take CPU from the nodes.
    response.error_for_status()?.bytes().await?;
    Ok(())
}

/// Read latencies in microseconds.
struct ReadLatencies {
    by_kind: Vec<Histogram<u64>>,
    /// Only the reads due in seconds with low steal time, and the number of such seconds.
    calm: Histogram<u64>,
    calm_s: usize,
    failed: u64,
}

/// Sends open-loop reads at the configured rate.
async fn measure_reads(
    http: &reqwest::Client,
    api: &Api,
    options: &ArchiveOptions,
    targets: ReadTargets,
) -> Result<ReadLatencies> {
    let (targets, mut tasks, start) = (Arc::new(targets), JoinSet::new(), Instant::now());
    let (warm, steal_monitor) = (options.reads_per_s * options.warm, StealMonitor::start());
    for n in 0..warm + options.reads_per_s * options.seconds {
        let due = start + Duration::from_secs_f64(n as f64 / options.reads_per_s as f64);
        sleep_until(due).await;
        let (http, api, options, targets) = (http.clone(), api.clone(), options.clone(), targets.clone());
        tasks.spawn(async move { (n, read(&http, &api, n, &options, &targets).await, due.elapsed()) });
    }
    let none = Histogram::<u64>::new_with_bounds(1, 60_000_000, 3)?;
    let (mut took, mut failed) = (Vec::new(), 0);
    while let Some(done) = tasks.join_next().await {
        let (n, response, time) = done?;
        if n < warm {
            continue;
        }
        took.push((n, time.as_micros() as u64));
        if let Err(error) = response {
            if failed < 10 {
                tracing::warn!(%error, "a read failed");
            }
            failed += 1;
        }
    }
    let steal = steal_monitor.steal_percent();
    let seconds = options.warm..options.warm + options.seconds;
    let (mut by_kind, mut calm) = (vec![none.clone(); KINDS.len()], none);
    for (n, us) in took {
        by_kind[n as usize % KINDS.len()].saturating_record(us);
        if is_undisturbed(&steal, (n / options.reads_per_s) as usize) {
            calm.saturating_record(us);
        }
    }
    let calm_s = seconds
        .filter(|second| is_undisturbed(&steal, *second as usize))
        .count();
    Ok(ReadLatencies {
        by_kind,
        calm,
        calm_s,
        failed,
    })
}

/// The bidders, and the seller of each auction `bid-N`.
struct BidLoad {
    tasks: JoinSet<()>,
    sellers: Vec<Api>,
}

impl BidLoad {
    /// Stops the bidders and closes their auctions, whose events are archived only then. Idempotent.
    async fn close(&mut self) -> Result<()> {
        self.tasks.shutdown().await;
        for (n, seller) in std::mem::take(&mut self.sellers).into_iter().enumerate() {
            seller.cancel(&format!("bid-{n}"), "end of the benchmark").await?;
        }
        Ok(())
    }
}

/// Starts pairs that bid at the configured rate until dropped, counting into `accepted`.
async fn start_bidders(api: &Api, options: &ArchiveOptions, accepted: &Arc<AtomicU64>) -> Result<BidLoad> {
    let mut sellers = Vec::new();
    let (mut tasks, every) = (
        JoinSet::new(),
        Duration::from_secs_f64(options.pairs as f64 / options.bids_per_s as f64),
    );
    for n in 0..options.pairs {
        let seller = api.guest(&format!("b{n}"), Role::Seller).await?;
        let selling = api.with_token(&seller.token);
        open_auction(&selling, &format!("bid-{n}"), 3_600).await?;
        sellers.push(selling);
        let (mut pair, accepted) = (
            BidderPair::new(api, format!("bid-{n}"), n as usize).await?,
            accepted.clone(),
        );
        tasks.spawn(async move {
            let mut ticker = interval(every);
            loop {
                ticker.tick().await;
                let (_, verdict) = pair.bid().await;
                accepted.fetch_add(u64::from(verdict.is_ok_and(|verdict| verdict.ok)), Relaxed);
            }
        });
    }
    Ok(BidLoad { tasks, sellers })
}

/// Measures the archive's lag in microseconds, with ten probes a second.
async fn measure_lag(http: &reqwest::Client, api: &Api, seconds: u64) -> Result<Histogram<u64>> {
    let (mut ticker, mut tasks, mut selling) = (interval(PROBE_INTERVAL), JoinSet::new(), api.clone());
    for n in 0..seconds * 10 {
        ticker.tick().await;
        if n % AUCTIONS_PER_SELLER == 0 {
            selling = api.with_token(&api.guest(&format!("late{n}"), Role::Seller).await?.token);
        }
        let (http, selling) = (http.clone(), selling.clone());
        tasks.spawn(async move { probe(&http, &selling, n as u32 % SHARDS + 1, 1).await });
    }
    let mut late = Histogram::new_with_bounds(1, 600_000_000, 3)?;
    while let Some(done) = tasks.join_next().await {
        late.saturating_record(done??.as_micros() as u64);
    }
    Ok(late)
}

/// Kills and later restarts Cassandra. Returns the bid rate during the outage and the catch-up time in seconds.
async fn cassandra_outage(
    api: &Api,
    archive: &Archive,
    options: &ArchiveOptions,
    service: &Service,
    load: &mut BidLoad,
    accepted: &AtomicU64,
) -> Result<(f64, f64)> {
    service.signal(Signal::KILL)?;
    let before = accepted.load(Relaxed);
    sleep(Duration::from_secs(options.away)).await;
    let rate = (accepted.load(Relaxed) - before) as f64 / options.away as f64;
    load.close().await?;
    service.restart().await?;
    let back = Instant::now();
    let missed = try_join_all((0..options.pairs).map(async |n| api.auction(&format!("bid-{n}")).await)).await?;
    for auction in missed {
        while archive
            .summary(&auction.id)
            .await
            .ok()
            .flatten()
            .is_none_or(|card| card.seq < auction.seq)
        {
            ensure!(
                back.elapsed() < ARCHIVE_TIMEOUT,
                "{} isn't archived after {ARCHIVE_TIMEOUT:?}",
                auction.id
            );
            sleep(POLL_INTERVAL).await;
        }
    }
    Ok((rate, back.elapsed().as_secs_f64()))
}

/// Counts events missing from the archive. It waits for those that are still being written.
async fn count_missing_events(api: &Api, archive: &Archive, pairs: u64) -> Result<u64> {
    let mut lost = 0;
    let until = Instant::now() + ARCHIVE_TIMEOUT;
    for n in 0..pairs {
        let auction = api.auction(&format!("bid-{n}")).await?;
        let mut last = 0;
        loop {
            let page = archive.events(&auction.id, last, 1_000).await?;
            for event in &page {
                let seq = serde_json::from_str::<Value>(event)?["seq"]
                    .as_u64()
                    .context("no seq")?;
                lost += seq.saturating_sub(last + 1);
                last = last.max(seq);
            }
            if page.is_empty() {
                if last >= auction.seq || Instant::now() >= until {
                    break;
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        lost += auction.seq.saturating_sub(last);
    }
    Ok(lost)
}

/// Pages through a search. Returns how many closed auctions were missing, and how many results were duplicates.
async fn page_through(http: &reqwest::Client, api: &Api, query: &str, auctions: u64) -> Result<(u64, u64)> {
    let (mut seen, mut twice, mut cursor) = (HashSet::new(), 0, Some(String::new()));
    while let Some(from) = cursor {
        let page = get_json(http, api, 0, &format!("search?{query}limit=100&cursor={from}")).await?;
        for item in page["items"].as_array().into_iter().flatten() {
            let id = item["auction"]["id"].as_str().context("no id")?;
            twice += u64::from(!seen.insert(id.to_owned()));
        }
        cursor = page["next"].as_str().map(str::to_owned);
    }
    let never = (0..auctions).filter(|lot| !seen.contains(&format!("old-{lot}")));
    Ok((never.count() as u64, twice))
}

/// Runs the outage if requested, stops the load and checks that the archive is complete.
async fn check_completeness(
    http: &reqwest::Client,
    api: &Api,
    options: &ArchiveOptions,
    mut load: BidLoad,
    accepted: &AtomicU64,
    figures: &mut Value,
) -> Result<()> {
    let mut database = None;
    if let Some(services) = &options.services {
        let url = std::env::var("RUSHROOM_ARCHIVE_URL")
            .context("RUSHROOM_ARCHIVE_URL is not set; run this under .ci/full")?;
        let archive = Archive::cql(&url)?;
        if options.away > 0 {
            let service = Service::new("cassandra", services);
            let (rate, catch_up_s) = cassandra_outage(api, &archive, options, &service, &mut load, accepted).await?;
            figures["away_s"] = options.away.into();
            figures["away_bids_per_s"] = rate.round().into();
            figures["caught_up_s"] = catch_up_s.round().into();
        }
        database = Some(archive);
    }
    load.close().await?;
    wait_until_archived(http, api).await?;
    if let Some(archive) = &database {
        figures["events"] = accepted.load(Relaxed).into();
        figures["acked_lost"] = count_missing_events(api, archive, options.pairs).await?.into();
    }
    let all = page_through(http, api, "", options.auctions).await?;
    let over = page_through(http, api, "state=closed&", options.auctions).await?;
    figures["never_listed"] = (all.0 + over.0).into();
    figures["listed_twice"] = (all.1 + over.1).into();
    Ok(())
}

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn archive(options: &ArchiveOptions) -> Result<Value> {
    let (dir, cluster, api) = start_cluster_with(None, SHARDS, "\n[raft]\ncold_after_ms = 1000\n").await?;
    let http = reqwest::Client::builder().timeout(Duration::from_secs(30)).build()?;
    let ms = |times: &Histogram<u64>, quantile| (times.value_at_quantile(quantile) as f64 / 100.0).round() / 10.0;
    let began = Instant::now();
    let bidders = create_closed_auctions(&api, options.auctions).await?;
    let made = began.elapsed();
    tracing::info!(?made, "closed auctions created");
    wait_until_archived(&http, &api).await?;
    let archived = began.elapsed();
    tracing::info!(?archived, "closed auctions archived");
    let targets = ReadTargets::collect(&http, &api, bidders).await?;
    let ReadLatencies {
        by_kind,
        calm,
        calm_s,
        failed,
    } = tokio::select! {
        read = measure_reads(&http, &api, options, targets) => read?,
        Err(error) = churn(&api, options.auctions) => return Err(error),
    };
    let mut times = Histogram::<u64>::new_with_bounds(1, 60_000_000, 3)?;
    for kind in &by_kind {
        times.add(kind)?;
    }
    tracing::info!(p50 = ms(&times, 0.5), p99 = ms(&times, 0.99), failed, "reads");
    let accepted = Arc::new(AtomicU64::new(0));
    let load = start_bidders(&api, options, &accepted).await?;
    sleep(Duration::from_secs(options.warm)).await;
    let (began, before) = (Instant::now(), accepted.load(Relaxed));
    let steal_monitor = StealMonitor::start();
    let late = measure_lag(&http, &api, options.seconds).await?;
    let rate = (accepted.load(Relaxed) - before) as f64 / began.elapsed().as_secs_f64();
    let steal = steal_monitor.steal_percent();
    let steal = round1(steal.iter().sum::<f64>() / steal.len().max(1) as f64);
    let mut figures = json!({
        "bench": "archive", "cassandra": options.services.is_some(), "auctions": options.auctions, "made_s": made.as_secs(), "archived_s": archived.as_secs(),
        "reads_per_s": options.reads_per_s, "read_p50_ms": ms(&times, 0.5), "read_p99_ms": ms(&times, 0.99), "reads_failed": failed,
        "read_calm_p99_ms": ms(&calm, 0.99), "calm_s": calm_s,
        "bids_per_s": rate.round(), "host_took_percent": steal, "lag_p50_ms": ms(&late, 0.5), "lag_p99_ms": ms(&late, 0.99), "lag_max_ms": ms(&late, 1.0), "seconds": options.seconds,
    });
    for (kind, times) in KINDS.iter().zip(&by_kind) {
        figures[format!("{kind}_p50_ms")] = ms(times, 0.5).into();
        figures[format!("{kind}_p99_ms")] = ms(times, 0.99).into();
    }
    tracing::info!(%figures, "results before the final checks");
    check_completeness(&http, &api, options, load, &accepted, &mut figures).await?;
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop((cluster, dir));
    Ok(figures)
}
