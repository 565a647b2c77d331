//! The archive under load: how soon it has what happens, how fast it answers, and what becomes of a Cassandra that was away.
//!
//! 1. Auctions are opened and called off until there are as many as were asked for, and the archive has them all.
//! 2. Reads at a set rate, open loop: searches by one word and by two, by price, time, seller and bidder, what is live, pages of what is over,
//!    and single auctions and their events. Meanwhile an auction begins and ends each second, so that lists change.
//!    Those of the first seconds aren't counted: what runs on a virtual machine is compiled then.
//! 3. Bids at a set rate. Ten times a second an auction begins that has a word of its own in its title: how late the archive is, is how long it
//!    takes from the answer to its start until a search finds it.
//! 4. With `--away`: the same bids go on while Cassandra is killed, stays away, and comes back. Then every event of every auction that was bid on
//!    must be there.
//! 5. Whoever pages through all auctions, and through those that are over, must see each once.
//!
//! With `--services` it is the Cassandra that `.ci/full` has started; without, each node's own.

use crate::{
    bench::{Pair, fresh_with, open},
    harness::{
        resource_usage::{Host, is_calm, round1},
        services::Service,
    },
};
use ::archive::Archive;
use anyhow::{Context as _, Result, ensure};
use client::{Api, Role, wire::NewAuction};
use futures_util::future::try_join_all;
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

/// How many, how long.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ArchiveOptions {
    /// Auctions that are over.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    auctions: u64,
    /// Reads in a second.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    reads_per_s: u64,
    /// Bids in a second.
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    bids_per_s: u64,
    /// Pairs of people who bid, each on an auction of its own and with one bid under way.
    #[arg(long, default_value_t = 512, value_parser = clap::value_parser!(u64).range(1..=4_096))]
    pairs: u64,
    /// Reads, and bids, before those that count, s: what runs on a virtual machine is compiled then.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(0..=3_600))]
    warm: u64,
    /// Of the reads, and of the bids.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    seconds: u64,
    /// So long Cassandra is away in the end, s. 0: never.
    #[arg(long, default_value_t = 0, requires = "services")]
    away: u64,
    /// The folder of the services, as `.ci/full` has it.
    #[arg(long)]
    services: Option<PathBuf>,
}

const SHARDS: u32 = 16;
/// Who fills the archive, at a time; and auctions of one seller: more at once would be told to slow down.
const SELLERS: u64 = 48;
const SOLD: u64 = 40;
/// Each title has two of so many words.
const WORDS: u64 = 400;
/// One auction in so many has a bid.
const BID_ON: u64 = 10;
const LOOK: Duration = Duration::from_millis(10);
const PROBE: Duration = Duration::from_millis(100);
/// What isn't archived by then never will be.
const FAILED: Duration = Duration::from_secs(600);

/// Words of no language that differ in their first letters, as words do.
fn word(n: u64) -> String {
    const SOUNDS: [&str; 20] = [
        "ba", "ce", "di", "fo", "gu", "ha", "je", "ki", "lo", "mu", "na", "pe", "ri", "so", "tu", "va", "we", "xi",
        "yo", "zu",
    ];
    let n = n % WORDS;
    format!("{}{}lan", SOUNDS[(n / 20) as usize], SOUNDS[(n % 20) as usize])
}

fn title(n: u64) -> String {
    format!("{} {}", word(n), word(n / WORDS + 7 * n))
}

/// From 100 to 9,000,000: five lengths, nine of each.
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

/// Auctions that are over, `0..options.auctions`; gives the tokens of those who have bid.
async fn fill(api: &Api, many: u64) -> Result<Vec<String>> {
    let (next, mut tasks) = (Arc::new(AtomicU64::new(0)), JoinSet::new());
    for n in 0..SELLERS {
        let (api, next) = (api.clone(), next.clone());
        tasks.spawn(async move {
            let mut selling = api.clone();
            let bidder = api.guest(&format!("bids{n}"), Role::Bidder).await?.token;
            let bidding = api.with_token(&bidder);
            for sold in 0.. {
                let lot = next.fetch_add(1, Relaxed);
                if lot >= many {
                    break;
                }
                if sold % SOLD == 0 {
                    selling = api.with_token(&api.guest(&format!("s{n}-{sold}"), Role::Seller).await?.token);
                }
                let id = format!("old-{lot}");
                sell(&selling, &id, title(lot), price(lot)).await?;
                if lot % BID_ON == 0 {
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

/// One more that is over each second, as those of `fill` are, until it is dropped.
async fn trade(api: &Api, from: u64) -> Result<Infallible> {
    let (mut turns, mut lot) = (interval(Duration::from_secs(1)), from);
    loop {
        let selling = api.with_token(&api.guest(&format!("t{lot}"), Role::Seller).await?.token);
        for _ in 0..SOLD {
            turns.tick().await;
            let id = format!("new-{lot}");
            sell(&selling, &id, title(lot), price(lot)).await?;
            selling.cancel(&id, "over").await?;
            lot += 1;
        }
    }
}

/// A search, at one of the nodes: how many it found, and where it goes on.
async fn ask(http: &reqwest::Client, api: &Api, n: u64, path: &str) -> Result<Value> {
    let node = &api.nodes()[n as usize % api.nodes().len()];
    let answer = http.get(format!("{node}/api/v1/{path}")).send().await?;
    Ok(answer.error_for_status()?.json().await?)
}

/// Starts an auction with a word of its own, and waits until each node finds it: how long that took.
async fn probe(http: &reqwest::Client, selling: &Api, shard: u32, nodes: u64) -> Result<Duration> {
    let began = Instant::now();
    // Its id falls into the shard, and is a word that no other title has.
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
            let found = ask(http, selling, node, &format!("search?q={word}")).await;
            if found.is_ok_and(|found| found["items"].as_array().is_some_and(|items| !items.is_empty())) {
                break;
            }
            ensure!(began.elapsed() < FAILED, "an auction isn't found after {FAILED:?}");
            sleep(LOOK).await;
        }
    }
    Ok(started.elapsed())
}

/// Waits until the archive has all that happened before. What changed together is written in no order: so each shard is asked twice.
async fn caught_up(http: &reqwest::Client, api: &Api) -> Result<()> {
    for turn in 0..2 {
        let all = (1..=SHARDS).map(async |shard| {
            let seller = api.guest(&format!("waits{turn}-{shard}"), Role::Seller).await?;
            probe(http, &api.with_token(&seller.token), shard, 3).await
        });
        try_join_all(all).await?;
    }
    Ok(())
}

/// What is read, in turn.
const KINDS: [&str; 10] = [
    "word", "words", "price", "time", "seller", "bidder", "live", "over", "events", "one",
];
/// Pages of what is over that are read.
const PAGES: usize = 50;

/// What reads ask for by name.
struct Known {
    /// Where these pages begin.
    pages: Vec<String>,
    /// When auctions on them ended, and who sold them.
    sold: Vec<(u64, String)>,
    /// Tokens.
    bidders: Vec<String>,
}

impl Known {
    async fn look(http: &reqwest::Client, api: &Api, bidders: Vec<String>) -> Result<Known> {
        let (mut pages, mut sold, mut cursor) = (Vec::new(), Vec::new(), Some(String::new()));
        while let Some(from) = cursor.take().filter(|_| pages.len() < PAGES) {
            let page = ask(http, api, 0, &format!("search?state=closed&cursor={from}")).await?;
            for item in page["items"].as_array().into_iter().flatten() {
                let seller = item["auction"]["seller"].as_str().context("no seller")?;
                sold.push((item["at_ms"].as_u64().context("no time")?, seller.to_owned()));
            }
            cursor = page["next"].as_str().map(str::to_owned);
            pages.push(from);
        }
        ensure!(!sold.is_empty(), "nothing is over");
        Ok(Known { pages, sold, bidders })
    }
}

/// One read of what is over, by kind.
async fn read(http: &reqwest::Client, api: &Api, n: u64, options: &ArchiveOptions, known: &Known) -> Result<()> {
    let lot = (n / KINDS.len() as u64).wrapping_mul(7_919) % options.auctions;
    let any = lot as usize;
    let (ended_ms, seller) = &known.sold[any % known.sold.len()];
    let kind = KINDS[n as usize % KINDS.len()];
    let path = match kind {
        "word" => format!("search?q={}", word(lot)),
        "words" => format!("search?q={}", title(lot).replace(' ', "%20")),
        "price" => format!("search?currency=KRW&min={0}&max={0}", price(lot)),
        "time" => format!("search?to_ms={ended_ms}"),
        "seller" => format!("search?seller={seller}"),
        "live" => "search?state=live".into(),
        "bidder" => "me/history".into(),
        "over" => format!("search?state=closed&cursor={}", known.pages[any % known.pages.len()]),
        "events" => format!("auctions/old-{lot}/events?limit=50"),
        _ => format!("auctions/old-{lot}"),
    };
    let node = &api.nodes()[n as usize / KINDS.len() % api.nodes().len()];
    let mut asked = http.get(format!("{node}/api/v1/{path}"));
    if kind == "bidder" {
        asked = asked.bearer_auth(&known.bidders[any % known.bidders.len()]);
    }
    let answer = asked.send().await?;
    // Nobody reads it here: that would take what the nodes need.
    answer.error_for_status()?.bytes().await?;
    Ok(())
}

/// How long reads took, µs.
struct Reads {
    by_kind: Vec<Histogram<u64>>,
    /// Those that were due while the host left us our cores, and in how many seconds that was so.
    calm: Histogram<u64>,
    calm_s: usize,
    failed: u64,
}

/// Reads at the set rate.
async fn reads(http: &reqwest::Client, api: &Api, options: &ArchiveOptions, known: Known) -> Result<Reads> {
    let (known, mut tasks, start) = (Arc::new(known), JoinSet::new(), Instant::now());
    let (warm, host) = (options.reads_per_s * options.warm, Host::watch());
    for n in 0..warm + options.reads_per_s * options.seconds {
        let due = start + Duration::from_secs_f64(n as f64 / options.reads_per_s as f64);
        sleep_until(due).await;
        let (http, api, options, known) = (http.clone(), api.clone(), options.clone(), known.clone());
        tasks.spawn(async move { (n, read(&http, &api, n, &options, &known).await, due.elapsed()) });
    }
    let none = Histogram::<u64>::new_with_bounds(1, 60_000_000, 3)?;
    let (mut took, mut failed) = (Vec::new(), 0);
    while let Some(done) = tasks.join_next().await {
        let (n, answer, time) = done?;
        if n < warm {
            continue;
        }
        took.push((n, time.as_micros() as u64));
        if let Err(error) = answer {
            if failed < 10 {
                tracing::warn!(%error, "a read failed");
            }
            failed += 1;
        }
    }
    let taken = host.taken();
    let seconds = options.warm..options.warm + options.seconds;
    let (mut by_kind, mut calm) = (vec![none.clone(); KINDS.len()], none);
    for (n, us) in took {
        by_kind[n as usize % KINDS.len()].saturating_record(us);
        if is_calm(&taken, (n / options.reads_per_s) as usize) {
            calm.saturating_record(us);
        }
    }
    let calm_s = seconds.filter(|second| is_calm(&taken, *second as usize)).count();
    Ok(Reads {
        by_kind,
        calm,
        calm_s,
        failed,
    })
}

/// Pairs that bid at the set rate until they are dropped; how many bids were accepted.
async fn bids(api: &Api, options: &ArchiveOptions, accepted: &Arc<AtomicU64>) -> Result<JoinSet<()>> {
    let (mut tasks, every) = (
        JoinSet::new(),
        Duration::from_secs_f64(options.pairs as f64 / options.bids_per_s as f64),
    );
    for n in 0..options.pairs {
        let seller = api.guest(&format!("b{n}"), Role::Seller).await?;
        open(&api.with_token(&seller.token), &format!("bid-{n}"), 3_600).await?;
        let (mut pair, accepted) = (Pair::new(api, format!("bid-{n}"), n as usize).await?, accepted.clone());
        tasks.spawn(async move {
            let mut turns = interval(every);
            loop {
                turns.tick().await;
                let (_, verdict) = pair.bid().await;
                accepted.fetch_add(u64::from(verdict.is_ok_and(|verdict| verdict.ok)), Relaxed);
            }
        });
    }
    Ok(tasks)
}

/// How late the archive is, µs, by probes for the set time.
async fn lag(http: &reqwest::Client, api: &Api, seconds: u64) -> Result<Histogram<u64>> {
    let (mut turns, mut tasks, mut selling) = (interval(PROBE), JoinSet::new(), api.clone());
    for n in 0..seconds * 10 {
        turns.tick().await;
        if n % SOLD == 0 {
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

/// Cassandra dies, stays away and comes back: bids in a second meanwhile, and how long until it has what it missed, s.
async fn away(
    api: &Api,
    archive: &Archive,
    options: &ArchiveOptions,
    service: &Service,
    accepted: &AtomicU64,
) -> Result<(f64, f64)> {
    service.signal(Signal::KILL)?;
    let before = accepted.load(Relaxed);
    sleep(Duration::from_secs(options.away)).await;
    let rate = (accepted.load(Relaxed) - before) as f64 / options.away as f64;
    service.again().await?;
    let back = Instant::now();
    let missed = try_join_all((0..options.pairs).map(async |n| api.auction(&format!("bid-{n}")).await)).await?;
    for auction in missed {
        while archive
            .card(&auction.id)
            .await
            .ok()
            .flatten()
            .is_none_or(|card| card.seq < auction.seq)
        {
            ensure!(
                back.elapsed() < FAILED,
                "{} isn't archived after {FAILED:?}",
                auction.id
            );
            sleep(LOOK).await;
        }
    }
    Ok((rate, back.elapsed().as_secs_f64()))
}

/// Events that shards have and the archive hasn't. What happens meanwhile is on its way: a clock may be held at any time.
async fn compare(api: &Api, archive: &Archive, pairs: u64) -> Result<u64> {
    let mut lost = 0;
    let until = Instant::now() + FAILED;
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
                sleep(LOOK).await;
            }
        }
        lost += auction.seq.saturating_sub(last);
    }
    Ok(lost)
}

/// Auctions that are over and that whoever pages through a search never sees, and those that he sees twice.
async fn page_through(http: &reqwest::Client, api: &Api, wish: &str, auctions: u64) -> Result<(u64, u64)> {
    let (mut seen, mut twice, mut cursor) = (HashSet::new(), 0, Some(String::new()));
    while let Some(from) = cursor {
        let page = ask(http, api, 0, &format!("search?{wish}limit=100&cursor={from}")).await?;
        for item in page["items"].as_array().into_iter().flatten() {
            let id = item["auction"]["id"].as_str().context("no id")?;
            twice += u64::from(!seen.insert(id.to_owned()));
        }
        cursor = page["next"].as_str().map(str::to_owned);
    }
    let never = (0..auctions).filter(|lot| !seen.contains(&format!("old-{lot}")));
    Ok((never.count() as u64, twice))
}

/// Bids go on while the database is away, if it is to be; then they end, and all that happened must be there.
async fn in_the_end(
    http: &reqwest::Client,
    api: &Api,
    options: &ArchiveOptions,
    mut load: JoinSet<()>,
    accepted: &AtomicU64,
    figures: &mut Value,
) -> Result<()> {
    let mut database = None;
    if let Some(services) = &options.services {
        let url = std::env::var("RUSHROOM_ARCHIVE_URL").context("RUSHROOM_ARCHIVE_URL: start it by .ci/full")?;
        let archive = Archive::cql(&url)?;
        if options.away > 0 {
            let service = Service::new("cassandra", services);
            let (rate, caught_up) = away(api, &archive, options, &service, accepted).await?;
            figures["away_s"] = options.away.into();
            figures["away_bids_per_s"] = rate.round().into();
            figures["caught_up_s"] = caught_up.round().into();
        }
        database = Some(archive);
    }
    load.shutdown().await;
    caught_up(http, api).await?;
    if let Some(archive) = &database {
        figures["events"] = accepted.load(Relaxed).into();
        figures["acked_lost"] = compare(api, archive, options.pairs).await?.into();
    }
    let all = page_through(http, api, "", options.auctions).await?;
    let over = page_through(http, api, "state=closed&", options.auctions).await?;
    figures["never_listed"] = (all.0 + over.0).into();
    figures["listed_twice"] = (all.1 + over.1).into();
    Ok(())
}

/// Runs it; the figures as JSON.
pub(crate) async fn archive(options: &ArchiveOptions) -> Result<Value> {
    let (dir, cluster, api) = fresh_with(None, SHARDS, "\n[raft]\ncold_after_ms = 1000\n").await?;
    let http = reqwest::Client::builder().timeout(Duration::from_secs(30)).build()?;
    let ms = |times: &Histogram<u64>, quantile| (times.value_at_quantile(quantile) as f64 / 100.0).round() / 10.0;
    let began = Instant::now();
    let bidders = fill(&api, options.auctions).await?;
    let made = began.elapsed();
    tracing::info!(?made, "the auctions are over");
    caught_up(&http, &api).await?;
    let archived = began.elapsed();
    tracing::info!(?archived, "the archive has them");
    let known = Known::look(&http, &api, bidders).await?;
    let Reads {
        by_kind,
        calm,
        calm_s,
        failed,
    } = tokio::select! {
        read = reads(&http, &api, options, known) => read?,
        Err(error) = trade(&api, options.auctions) => return Err(error),
    };
    let mut times = Histogram::<u64>::new_with_bounds(1, 60_000_000, 3)?;
    for kind in &by_kind {
        times.add(kind)?;
    }
    tracing::info!(p50 = ms(&times, 0.5), p99 = ms(&times, 0.99), failed, "reads");
    let accepted = Arc::new(AtomicU64::new(0));
    let load = bids(&api, options, &accepted).await?;
    sleep(Duration::from_secs(options.warm)).await;
    let (began, before) = (Instant::now(), accepted.load(Relaxed));
    let host = Host::watch();
    let late = lag(&http, &api, options.seconds).await?;
    let rate = (accepted.load(Relaxed) - before) as f64 / began.elapsed().as_secs_f64();
    let taken = host.taken();
    let taken = round1(taken.iter().sum::<f64>() / taken.len().max(1) as f64);
    let mut figures = json!({
        "bench": "archive", "cassandra": options.services.is_some(), "auctions": options.auctions, "made_s": made.as_secs(), "archived_s": archived.as_secs(),
        "reads_per_s": options.reads_per_s, "read_p50_ms": ms(&times, 0.5), "read_p99_ms": ms(&times, 0.99), "reads_failed": failed,
        "read_calm_p99_ms": ms(&calm, 0.99), "calm_s": calm_s,
        "bids_per_s": rate.round(), "host_took_percent": taken, "lag_p50_ms": ms(&late, 0.5), "lag_p99_ms": ms(&late, 0.99), "lag_max_ms": ms(&late, 1.0), "seconds": options.seconds,
    });
    for (kind, times) in KINDS.iter().zip(&by_kind) {
        figures[format!("{kind}_p50_ms")] = ms(times, 0.5).into();
        figures[format!("{kind}_p99_ms")] = ms(times, 0.99).into();
    }
    tracing::info!(%figures, "so far");
    in_the_end(&http, &api, options, load, &accepted, &mut figures).await?;
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop((cluster, dir));
    Ok(figures)
}
