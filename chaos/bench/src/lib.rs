//! `chaos bench`: repeatable benchmarks, each of which prints one line of flat JSON. `chaos bench --help` lists them.
//!
//! The modules group them by what they measure. This file is their command line.

mod api;
mod audience;
mod availability;
mod compare;
mod footprint;
mod growth;
mod overload;
mod page_load;
mod recovery;
mod resource_usage;
mod setup;
mod throughput;
mod video;

use api::{
    archive::{ArchiveOptions, archive},
    chat::{ChatOptions, chat},
    reads::{ReadsOptions, reads},
    uploads::{UploadsOptions, uploads},
};
use audience::{AudienceOptions, audience, viewers::run as audience_load};
use availability::{
    dependency_outage::{DependencyOutageOptions, dependency_outage},
    failover::{FailoverOptions, failover},
    maintenance::{DrainOptions, MoveOptions, drain, replica_move},
};
use clap::{Args, Subcommand};
use compare::{CompareOptions, compare};
use footprint::{
    closed_auctions::{HistoryOptions, closed_auctions},
    idle::{IdleOptions, idle},
    memory::{MemoryOptions, memory},
};
use growth::{GrowthOptions, SiteOptions, aged_site, growth};
use harness::block_on;
use overload::{OverloadOptions, overload};
use recovery::{
    backup::{BackupOptions, backup},
    restore::{RestoreOptions, restore},
};
use serde_json::Value;
use throughput::{
    auction_count::{AuctionCountOptions, auction_count},
    baselines::{BaselinesOptions, baselines},
    bids::{BidsOptions, bids},
    hot_auction::{HotAuctionOptions, hot_auction, load::load as hot_auction_load},
    sales::{SalesOptions, sales},
    state_machine::state_machine,
    wal::{WalOptions, wal},
};
use video::{
    fanout::{FanoutOptions, fanout},
    join::{JoinOptions, join},
    links::{LinksOptions, links},
};

/// The results that count violated guarantees.
const VIOLATION_COUNTERS: [&str; 8] = [
    "acked_lost",
    "g5_broken",
    "never_listed",
    "listed_twice",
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
    /// Commands per second of the auction state machine, on one core.
    Core {
        /// Commands to apply.
        #[arg(long, default_value_t = 1_000_000)]
        commands: usize,
        /// Seed of the command mix.
        #[arg(long, default_value_t = 1)]
        seed: u64,
    },
    /// Fills a cluster with a year of seeded history, and caches its data directory. Needs libfaketime.
    AgedSite(SiteOptions),
    /// Cost of every read, a page load and an idle node on an aged site, and on one ten times its size.
    ///
    /// Also reports disk and memory per order and per account, and the memory of an archive rebuild. A table goes to
    /// stderr. Exits with 1 if a search misses the oldest lot. Needs libfaketime.
    Growth(GrowthOptions),
    /// Archive lag, search latency and recovery from a Cassandra outage.
    Archive(ArchiveOptions),
    /// Cost of a large WebSocket audience on edge-only nodes, compared with Centrifuge. Run it with `make bench-audience`.
    Audience(AudienceOptions),
    /// A load process of `audience`, configured through stdin.
    #[command(hide = true)]
    AudienceLoad,
    /// CPU per bid with encrypted continuous backup to S3, relative to none. Needs age-keygen.
    Backup(BackupOptions),
    /// Durable bids per second on a three-node cluster.
    Bids(BidsOptions),
    /// CPU per sale, from the listing to the payment.
    Sales(SalesOptions),
    /// CPU per bid, sale and video viewer, relative to another binary. Run it with `make bench-compare`.
    Compare(CompareOptions),
    /// Chat delivery latency in a full room.
    Chat(ChatOptions),
    /// Time from a WHEP offer to the first video frame, and frame loss, at the origin and behind a relay.
    ///
    /// Starts three nodes in two regions and publishes to the first. Viewers join one at a time, in turn at the origin,
    /// at the other node of its region (neighbour) and in the other region (relay). Then all watch for the set time.
    /// Reports `join_ms_*` over all viewers, `join_origin_ms_*`, `join_neighbour_ms_*` and `join_relay_ms_*`;
    /// `frames_seen`; and `frames_lost` and `packets_lost` (after retransmission), also with the prefixes `origin_` and
    /// `relay_`. WebRTC offers local addresses, so run it in a network namespace (.ci/netns).
    Join(JoinOptions),
    /// Video, audio and bids in Chromium over slow and lossy links, compared with LiveKit. Run it with `make bench-links`.
    Links(LinksOptions),
    /// The SFU's CPU cost per viewer, and packet loss, with hundreds of viewers.
    ///
    /// Publishes VP8 at 1.5 Mbit/s and 30 fps, with Opus. The viewers run in this process and do ICE, DTLS and SRTP,
    /// but no decoding. Run it in a network namespace (.ci/netns) on an otherwise idle machine.
    Media(FanoutOptions),
    /// Bid errors, latency and per-shard stalls while each node is drained and then restarted.
    Drain(DrainOptions),
    /// Bid errors, latency and per-shard stalls while a node joins and leader replicas are moved.
    Move(MoveOptions),
    /// Time until bids are accepted again after a leader is killed.
    Failover(FailoverOptions),
    /// CPU cost per bid with few and with many live auctions.
    #[command(alias = "flat")]
    AuctionCount(AuctionCountOptions),
    /// Upload throughput of item media, and time until a photo is visible.
    #[command(alias = "goods")]
    Uploads(UploadsOptions),
    /// Cost of closed auctions to their shard: memory, snapshots, startup time and bid throughput.
    History(HistoryOptions),
    /// CPU and memory cost of idle shards.
    Idle(IdleOptions),
    /// Resident memory of a node after 10,000 and 100,000 finished auctions, and its growth per auction.
    Memory(MemoryOptions),
    /// Bid throughput compared with etcd and BullMQ. Run it with `make bench-peers`.
    #[command(alias = "peers")]
    Baselines(BaselinesOptions),
    /// Goodput, refusals and close lateness of CPU-limited nodes at a multiple of their peak. Needs root for cgroups.
    ///
    /// Each load gets a new cluster. A closed loop finds its peak, and an open loop then offers a multiple of it,
    /// followed by 60% of it. A summary of each load goes to stderr. Exits with 1 if a target is missed.
    Overload(OverloadOptions),
    /// Latency of auction, list and event reads at a fixed rate.
    Reads(ReadsOptions),
    /// Time and peak memory of `admin restore --all` with 10,000 and 100,000 finished auctions. Needs age-keygen.
    Restore(RestoreOptions),
    /// Bid latency while Redis, Cassandra, S3 or the identity provider is down. Run it with `make bench-sides`.
    #[command(alias = "sides")]
    DependencyOutage(DependencyOutageOptions),
    /// Throughput of one shared WAL compared with one per shard, and recovery time.
    Wal(WalOptions),
    /// Close lateness and neighbours' latency with thousands of bidders on one auction.
    #[command(alias = "storm")]
    HotAuction(HotAuctionOptions),
    /// A load process of `hot-auction`, configured through stdin.
    #[command(hide = true)]
    StormLoad,
}

/// Runs a benchmark and returns its results. A load process reports to its parent through `print_line`.
pub fn run(options: &Options, print_line: fn(&str)) -> anyhow::Result<Value> {
    // Heap sizes do not depend on the optimisation level, and a load process's parent has already checked.
    let is_exempt = matches!(
        options.benchmark,
        Benchmark::Memory(_) | Benchmark::AudienceLoad | Benchmark::StormLoad
    );
    if !options.debug_build && !is_exempt {
        ensure_release_build()?;
    }
    let mut results = match &options.benchmark {
        Benchmark::Core { commands, seed } => state_machine(*commands, *seed),
        Benchmark::AgedSite(options) => block_on(aged_site(options)),
        Benchmark::Growth(options) => block_on(growth(options)),
        Benchmark::Archive(options) => block_on(archive(options)),
        Benchmark::Audience(options) => block_on(audience(options)),
        Benchmark::AudienceLoad => block_on(audience_load(print_line)),
        Benchmark::Backup(options) => block_on(backup(options)),
        Benchmark::Restore(options) => block_on(restore(options)),
        Benchmark::Bids(options) => block_on(bids(options)),
        Benchmark::Sales(options) => block_on(sales(options)),
        Benchmark::Compare(options) => compare(options),
        Benchmark::Chat(options) => block_on(chat(options)),
        Benchmark::Join(options) => block_on(join(options)),
        Benchmark::Links(options) => block_on(links(options)),
        Benchmark::Media(options) => block_on(fanout(options)),
        Benchmark::Drain(options) => block_on(drain(options)),
        Benchmark::Move(options) => block_on(replica_move(options)),
        Benchmark::AuctionCount(options) => block_on(auction_count(options)),
        Benchmark::Uploads(options) => block_on(uploads(options)),
        Benchmark::History(options) => block_on(closed_auctions(options)),
        Benchmark::Idle(options) => block_on(idle(options)),
        Benchmark::Memory(options) => block_on(memory(options)),
        Benchmark::Baselines(options) => block_on(baselines(options)),
        Benchmark::Overload(options) => block_on(overload(options)),
        Benchmark::Reads(options) => block_on(reads(options)),
        Benchmark::DependencyOutage(options) => block_on(dependency_outage(options)),
        Benchmark::Wal(options) => block_on(wal(options)),
        Benchmark::HotAuction(options) => block_on(hot_auction(options)),
        Benchmark::StormLoad => block_on(hot_auction_load(print_line)),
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
