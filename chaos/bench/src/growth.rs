//! Whether an old site is as fast as a new one: the same measurements on two aged sites of different sizes.
//!
//! The sites are filled through the public API alone, so `RUSHROOM_BIN` may be an earlier release. `history` describes
//! their sales, and `targets` the figures of storage.
//!
//! | Figure | Definition |
//! |---|---|
//! | A request | Mean of up to 60 repeats of a line of `router/tests/growth/requests.txt`; searches miss the cache |
//! | `idle_second` | One second without requests or open auctions |
//! | `page_load`, `joins_per_s` | A closed loop of 32 clients that load a live lot's page as the regulars |
//! | `finds_oldest_by_*` | Whether one search returns the site's first lot |
//! | Bytes per account | Growth of one node with 2,000 more accounts |
//! | Bytes per order or sale | Difference between the sites on one node, less that of their accounts |
//! | `rebuild_extra_mib` | Peak resident memory of a start without the archive, less that of a normal start |
//! | `reading_more` | Requests with a count that grows over 1.5 times, beyond the growth of their response |
//!
//! Each cost has CPU time, leader calls, records and archive rows, summed over the nodes. A count is `null` if the
//! binary lacks its metric. The sites are measured minutes apart, and a change in the machine's speed moves the CPU
//! ratios, so only counts are judged. Disk leaves out the WAL. Memory is the anonymous resident set after a start,
//! which includes caches that a small site has not yet filled.
//!
//! `router/tests/growth` sends the same requests to an in-process edge, and bounds their counts.

mod cache;
mod cost;
mod fill;
mod footprint;
mod history;
mod push_sink;
mod reads;
mod report;
mod site;
mod targets;
mod user;

use anyhow::{Context as _, Result};
use cache::CachedSite;
use footprint::Footprint;
use harness::cluster;
use report::Measurement;
use serde_json::{Value, json};
use std::time::Duration;
use targets::Targets;

pub(crate) use cache::SiteOptions;

/// Options of `chaos bench growth`.
#[derive(clap::Args)]
pub(crate) struct GrowthOptions {
    #[command(flatten)]
    site: SiteOptions,
    /// The size of the larger site, as a multiple of --sales.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(2..=1_000))]
    factor: u32,
    /// Seconds for which the idle nodes, and then the page loads, are measured.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Accounts that are added to find the disk and memory of one.
    #[arg(long, default_value_t = 2_000, value_parser = clap::value_parser!(u32).range(1..))]
    extra_accounts: u32,
    /// Run only these parts, separated by commas.
    #[arg(long, value_delimiter = ',')]
    only: Vec<Part>,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    /// CPU time and bytes read at a start, and memory when idle.
    Start,
    /// CPU time and peak memory of a restore.
    Restore,
    /// Bytes written and backed up in a quiet hour.
    QuietHour,
    /// The cost of each request, and the size of an order and of an account.
    Reads,
}

impl GrowthOptions {
    fn has(&self, part: Part) -> bool {
        self.only.is_empty() || self.only.contains(&part)
    }
}

/// Fills a site unless it is cached, and returns where it is.
pub(crate) async fn aged_site(options: &SiteOptions) -> Result<Value> {
    let cached = Box::pin(cache::get_or_fill(options, &cluster::binary()?)).await?;
    Ok(json!({
        "bench": "aged-site", "sales": options.sales, "seed": options.seed, "nodes": options.nodes,
        "accounts": cached.manifest.contents.accounts, "dir": cached.dir,
    }))
}

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn growth(options: &GrowthOptions) -> Result<Value> {
    let larger = SiteOptions {
        sales: options.site.sales * options.factor,
        ..options.site.clone()
    };
    let binary = cluster::binary()?;
    let (small, large) = tokio::try_join!(
        Box::pin(cache::get_or_fill(&options.site, &binary)),
        Box::pin(cache::get_or_fill(&larger, &binary)),
    )?;
    let mut results = json!({"bench": "growth", "seed": larger.seed, "nodes": larger.nodes});
    for (size, site) in [("small", &small), ("large", &large)] {
        results[format!("sales_{size}")] = json!(site.sales);
        results[format!("accounts_{size}")] = json!(site.manifest.contents.accounts);
    }
    let mut targets = Targets::new(&mut results);
    if options.has(Part::Start) {
        Box::pin(targets.measure_starts(&small, &large)).await?;
    }
    if options.has(Part::Restore) {
        targets.measure_restores(&small, &large).await?;
    }
    if options.has(Part::QuietHour) {
        targets.measure_quiet_hours(&small, &large).await?;
    }
    if options.has(Part::Reads) {
        Box::pin(compare_reads(&mut results, options, &small, &large)).await?;
    }
    Ok(results)
}

async fn compare_reads(
    results: &mut Value,
    options: &GrowthOptions,
    small: &CachedSite,
    large: &CachedSite,
) -> Result<()> {
    let duration = Duration::from_secs(options.seconds);
    let of_small = Box::pin(measure(small, duration))
        .await
        .context("measuring the smaller site")?;
    let of_large = Box::pin(measure(large, duration))
        .await
        .context("measuring the larger site")?;
    report::add_costs(results, &of_small, &of_large);
    let (_dir, mut site) = small.open_copy().await?;
    let account = Box::pin(Footprint::of_account(&mut site, options.extra_accounts as usize)).await?;
    report::add_sizes(results, &of_small, &of_large, &account);
    Ok(())
}

async fn measure(cached: &CachedSite, duration: Duration) -> Result<Measurement> {
    let contents = &cached.manifest.contents;
    eprintln!("measuring the reads of the site with {} sales", cached.sales);
    let (_dir, mut site) = cached.open_copy().await?;
    let footprint = Footprint::after_start(&mut site).await?;
    let reads = Box::pin(reads::measure(&site, contents, duration)).await?;
    site.stop().await?;
    let rebuild_mib = footprint::rebuild_extra_mib(&mut site).await?;
    Ok(Measurement {
        sales: cached.sales,
        accounts: contents.accounts,
        footprint,
        rebuild_mib,
        reads,
    })
}
