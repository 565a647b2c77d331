//! `chaos bench`: repeatable benchmarks, each of which prints one line of flat JSON. `chaos bench --help` lists them.
//!
//! The modules group them by what they measure. This file is their command line.

mod audience;
mod availability;
mod compare;
mod growth;
mod overload;
mod page_load;
mod resource_usage;
mod restore;
mod setup;
mod throughput;
mod video;

use audience::{AudienceOptions, audience, viewers::run as audience_load};
use availability::{
    dependency_outage::{DependencyOutageOptions, dependency_outage},
    failover::{FailoverOptions, failover},
};
use clap::{Args, Subcommand};
use compare::{CompareOptions, compare};
use growth::{GrowthOptions, SiteOptions, aged_site, growth};
use harness::block_on;
use overload::{OverloadOptions, overload};
use restore::{RestoreOptions, restore};
use serde_json::Value;
use throughput::{
    baselines::{BaselinesOptions, baselines},
    bids::{BidsOptions, bids},
    sales::{SalesOptions, sales},
};
use video::{
    fanout::{FanoutOptions, fanout},
    links::{LinksOptions, links},
};

/// The results that count violated guarantees.
const VIOLATION_COUNTERS: [&str; 6] = [
    "acked_lost",
    "g5_broken",
    "felt",
    "viewer_gaps",
    "wrong_results",
    "targets_missed",
];

/// Options of `chaos bench`.
#[derive(Args)]
pub struct Options {
    #[command(subcommand)]
    benchmark: Benchmark,
    /// Accept a build with debug assertions, to try a benchmark out. The results are marked `debug_build`.
    #[arg(long, global = true)]
    debug_build: bool,
}

#[derive(Subcommand)]
enum Benchmark {
    /// Fills a cluster with a year of seeded history, and caches its data directory. Needs libfaketime.
    AgedSite(SiteOptions),
    /// Cost of every read, a page load and an idle node on an aged site, and on one ten times its size.
    ///
    /// Also reports disk and memory per order and per account, and the memory of an archive rebuild. A table goes to
    /// stderr. Exits with 1 if a search misses the oldest lot. Needs libfaketime.
    Growth(GrowthOptions),
    /// Cost of a large WebSocket audience on edge-only nodes, compared with Centrifuge. Run it with `make bench-audience`.
    Audience(AudienceOptions),
    /// A load process of `audience`, configured through stdin.
    #[command(hide = true)]
    AudienceLoad,
    /// Durable bids per second on a three-node cluster.
    Bids(BidsOptions),
    /// CPU per sale, from the listing to the payment.
    Sales(SalesOptions),
    /// CPU per bid, sale and video viewer, relative to another binary. Run it with `make bench-compare`.
    Compare(CompareOptions),
    /// Video, audio and bids in Chromium over slow and lossy links, compared with LiveKit. Run it with `make bench-links`.
    Links(LinksOptions),
    /// The SFU's CPU cost per viewer, and packet loss, with hundreds of viewers.
    ///
    /// Publishes VP8 at 1.5 Mbit/s and 30 fps, with Opus. The viewers run in this process and do ICE, DTLS and SRTP,
    /// but no decoding. Run it in a network namespace (.ci/netns) on an otherwise idle machine.
    Media(FanoutOptions),
    /// Time until bids are accepted again after a leader is killed.
    Failover(FailoverOptions),
    /// Bid throughput compared with etcd and BullMQ. Run it with `make bench-peers`.
    Baselines(BaselinesOptions),
    /// Goodput, refusals and close lateness of CPU-limited nodes at a multiple of their peak. Needs root for cgroups.
    ///
    /// Each load gets a new cluster. A closed loop finds its peak, and an open loop then offers a multiple of it,
    /// followed by 60% of it. A summary of each load goes to stderr. Exits with 1 if a target is missed.
    Overload(OverloadOptions),
    /// Time and peak memory of `admin restore --all` with 10,000 and 100,000 finished auctions. Needs age-keygen.
    Restore(RestoreOptions),
    /// Bid latency while Redis, Cassandra, S3 or the identity provider is down. Run it with `make bench-sides`.
    DependencyOutage(DependencyOutageOptions),
}

/// Runs a benchmark and returns its results. A load process reports to its parent through `print_line`.
pub fn run(options: &Options, print_line: fn(&str)) -> anyhow::Result<Value> {
    // A load process's parent has already checked the build.
    if !options.debug_build && !matches!(options.benchmark, Benchmark::AudienceLoad) {
        ensure_release_build()?;
    }
    let mut results = match &options.benchmark {
        Benchmark::AgedSite(options) => block_on(aged_site(options)),
        Benchmark::Growth(options) => block_on(growth(options)),
        Benchmark::Audience(options) => block_on(audience(options)),
        Benchmark::AudienceLoad => block_on(audience_load(print_line)),
        Benchmark::Restore(options) => block_on(restore(options)),
        Benchmark::Bids(options) => block_on(bids(options)),
        Benchmark::Sales(options) => block_on(sales(options)),
        Benchmark::Compare(options) => compare(options),
        Benchmark::Links(options) => block_on(links(options)),
        Benchmark::Media(options) => block_on(fanout(options)),
        Benchmark::Baselines(options) => block_on(baselines(options)),
        Benchmark::Overload(options) => block_on(overload(options)),
        Benchmark::DependencyOutage(options) => block_on(dependency_outage(options)),
        Benchmark::Failover(options) => block_on(failover(options)),
    }?;
    if options.debug_build {
        results["debug_build"] = true.into();
    }
    Ok(results)
}

/// Whether the results show a violated guarantee, which fails the benchmark.
pub fn has_violations(results: &Value) -> bool {
    VIOLATION_COUNTERS
        .into_iter()
        .any(|key| results[key].as_u64().is_some_and(|count| count > 0))
}

/// Refuses to benchmark a test build, which is about three times slower.
fn ensure_release_build() -> anyhow::Result<()> {
    let node = match std::env::var_os("RUSHROOM_BIN") {
        Some(node) => std::process::Command::new(&node).arg("--version").output()?.stdout,
        // The harness will make a release build.
        None => Vec::new(),
    };
    let is_for_tests = cfg!(debug_assertions) || String::from_utf8_lossy(&node).contains("assertions");
    anyhow::ensure!(
        !is_for_tests,
        "cannot benchmark a build with debug assertions; run `make build` first"
    );
    Ok(())
}
