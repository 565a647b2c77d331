//! Thousands of bidders on one hot auction. Measures whether other auctions of its shard still close on time and still
//! get fast responses.
//!
//! ```text
//!                             .--> load 1 --.
//!   harness --- config, go ---+--> load 2 --+--> three edges --> the hot auction --.
//!     |                       '--> load 3 --'                                      +-- one shard
//!     |---- neighbours: pairs that outbid each other at a low rate ----------------|
//!     '---- close probes: short auctions, one of which closes every 200 ms --------'
//! ```
//!
//! A baseline phase without the load is followed by one with it. Each phase times the neighbours' bids, and compares
//! each close with its deadline (see `clock_offset`). It also records every response and event. The longest gap between
//! those is an upper bound on the gap between committed entries, tick entries included.
//!
//! The load shares its cores with the servers, so the CPU use of both is reported. `--load-nice` lowers the load's
//! priority. That reduces the offered load, but any remaining lateness is then the cluster's own.

mod clock_offset;
pub(crate) mod load;
mod shard;

use crate::{
    resource_usage::{CpuSnapshot, round1},
    setup::{open_auction, start_cluster},
};
use anyhow::{Result, ensure};
use client::{Api, Role};
use harness::process::{LineProcess, supervised_command};
use hdrhistogram::Histogram;
use load::{LoadConfig, LoadResults};
use serde_json::{Value, json};
use shard::{PhaseResults, ShardProbe};
use std::{collections::BTreeMap, process::Stdio, time::Duration};

/// Options of `chaos bench hot-auction`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct HotAuctionOptions {
    /// Bidders on the hot auction, each with its own socket, spread over three edges.
    #[arg(long, default_value_t = 2_000, value_parser = clap::value_parser!(u64).range(3..))]
    bidders: u64,
    /// Load processes. Each can open about 20,000 files.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=64))]
    processes: u64,
    /// Maximum bids in flight per socket.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=256))]
    in_flight: u64,
    /// Percentage of bids that are too low to win.
    #[arg(long, default_value_t = 95, value_parser = clap::value_parser!(u64).range(0..=100))]
    hopeless_percent: u64,
    /// Mean think time between a response and the next bid. 0 disables it.
    #[arg(long, default_value_t = 1_000)]
    think_ms: u64,
    /// Bidders that also subscribe to the auction's events.
    #[arg(long, default_value_t = 300)]
    watching: u64,
    /// Nice value of the load processes, to approximate running them on other machines.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u64).range(0..=19))]
    load_nice: u64,
    /// Seconds to measure each phase.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Number of shards.
    #[arg(long, default_value_t = 16)]
    shards: u32,
}

const AUCTION: &str = "storm";
const WARM_UP: Duration = Duration::from_secs(2);
/// Timeout for a load process to sign in and connect its bidders.
const READY_TIMEOUT: Duration = Duration::from_secs(300);
/// Timeout for a load process to report its results.
const RESULT_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn hot_auction(options: &HotAuctionOptions) -> Result<Value> {
    let (dir, cluster, api) = start_cluster(options.shards).await?;
    let seller = api.with_token(&api.guest("seller", Role::Seller).await?.token);
    let id = open_auction(&seller, AUCTION, options.seconds * 2 + 600).await?;
    let phase = Duration::from_secs(options.seconds);
    let mut shard = ShardProbe::open(&api, id, options.shards, phase).await?;
    tracing::info!(shard = id, "baseline phase");
    let baseline = shard.phase(phase).await?;
    let mut loads = start(options, &api).await?;
    tracing::info!(bidders = options.bidders, "all bidders are connected");
    let (nodes, me) = (cluster.pids(), [std::process::id()]);
    let load_pids: Vec<u32> = loads.iter().map(LineProcess::pid).collect::<Result<_>>()?;
    let groups: [&[u32]; 3] = [&nodes, &load_pids, &me];
    for load in &mut loads {
        load.send("go").await?;
    }
    let measured = async {
        tokio::time::sleep(WARM_UP).await;
        let before = CpuSnapshot::now(&groups)?;
        tokio::time::sleep(phase).await;
        before.since(&groups)
    };
    let (loaded, spent) = tokio::try_join!(shard.phase(phase), measured)?;
    let mut counted = Vec::new();
    for load in &mut loads {
        counted.push(serde_json::from_str(&load.line(RESULT_TIMEOUT).await?)?);
    }
    let stalled_ms = shard.stalled_ms(&api).await?;
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop((cluster, dir));
    let mut figures = load_figures(options, &counted, stalled_ms)?;
    for (name, value) in [
        ("server_cpu_cores", spent.groups[0] / spent.seconds),
        ("client_cpu_cores", (spent.groups[1] + spent.groups[2]) / spent.seconds),
    ] {
        figures[name] = ((value * 100.0).round() / 100.0).into();
    }
    figures["others_percent"] = spent.others_percent().into();
    shard_figures(&mut figures, &baseline, &loaded);
    Ok(figures)
}

/// Starts the load processes and waits until all their bidders are connected.
async fn start(options: &HotAuctionOptions, api: &Api) -> Result<Vec<LineProcess>> {
    let me = std::env::current_exe()?;
    let mut loads = Vec::new();
    for n in 0..options.processes {
        let part = |of: u64| (of * (n + 1) / options.processes - of * n / options.processes) as usize;
        let config = LoadConfig {
            nodes: api.nodes().to_vec(),
            auction: AUCTION.into(),
            first: (options.bidders * n / options.processes) as usize,
            bidders: part(options.bidders),
            watching: part(options.watching.min(options.bidders)),
            in_flight: options.in_flight as usize,
            hopeless_percent: options.hopeless_percent,
            think_ms: options.think_ms,
            warm_ms: WARM_UP.as_millis() as u64,
            measure_ms: options.seconds * 1_000,
        };
        let mut command = supervised_command("nice");
        command.args(["-n", &options.load_nice.to_string()]).arg(&me);
        command.args(["bench", "storm-load"]).stdin(Stdio::piped());
        let mut load = LineProcess::start(command)?;
        load.send(&serde_json::to_string(&config)?).await?;
        loads.push(load);
    }
    for load in &mut loads {
        load.expect("ready", READY_TIMEOUT).await?;
    }
    Ok(loads)
}

/// The combined results of the load processes.
fn load_figures(options: &HotAuctionOptions, counted: &[LoadResults], stalled_ms: u64) -> Result<Value> {
    let mut latency = Histogram::<u64>::new(3)?;
    let mut outcomes: BTreeMap<&str, u64> = BTreeMap::new();
    for one in counted {
        for (micros, times) in &one.micros {
            latency.record_n(*micros, *times)?;
        }
        for (code, times) in &one.outcomes {
            *outcomes.entry(code).or_default() += times;
        }
    }
    let per_s = |times: u64| round1(times as f64 / options.seconds as f64);
    let ms = |quantile| latency.value_at_quantile(quantile) as f64 / 1e3;
    let mut figures = json!({
        "bench": "storm", "answered_per_s": per_s(latency.len()),
        "answer_p50_ms": ms(0.5), "answer_p99_ms": ms(0.99), "answer_max_ms": ms(1.0),
        "events_seen_per_s": per_s(counted.iter().map(|one| one.events).sum()),
        "held_ms": stalled_ms, "bidders": options.bidders, "processes": options.processes,
        "in_flight": options.in_flight, "hopeless_percent": options.hopeless_percent, "think_ms": options.think_ms, "load_nice": options.load_nice,
        "watching": options.watching, "seconds": options.seconds, "shards": options.shards,
    });
    for (code, times) in outcomes {
        figures[format!("{code}_per_s")] = per_s(times).into();
    }
    Ok(figures)
}

/// Adds the results for the shard's other auctions, in both phases.
fn shard_figures(figures: &mut Value, baseline: &PhaseResults, loaded: &PhaseResults) {
    for (name, phase) in [("quiet_", baseline), ("", loaded)] {
        let bids = &phase.bids;
        let mut put = |what: &str, value: Value| figures[format!("{name}{what}")] = value;
        put("other_p50_ms", (bids.value_at_quantile(0.5) as f64 / 1e3).into());
        put("other_p99_ms", (bids.value_at_quantile(0.99) as f64 / 1e3).into());
        put("other_bids", bids.len().into());
        put("other_failed", phase.failed.into());
        put("closes", phase.late.len().into());
        put("closes_missing", phase.missing.into());
        put(
            "early_closes",
            phase.late.iter().filter(|late| **late < 0.0).count().into(),
        );
        for (what, quantile) in [("p50", 0.5), ("p99", 0.99), ("max", 1.0)] {
            put(&format!("close_late_ms_{what}"), rank(&phase.late, quantile).into());
            put(&format!("entry_gap_ms_{what}"), rank(&phase.gaps, quantile).into());
        }
    }
    let p99 = |phase: &PhaseResults| phase.bids.value_at_quantile(0.99) as f64;
    figures["other_p99_ratio"] = ((p99(loaded) / p99(baseline).max(1.0) * 100.0).round() / 100.0).into();
}

/// A quantile of a few values, rounding the rank up.
fn rank(values: &[f64], quantile: f64) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let last = sorted.len().checked_sub(1)?;
    sorted
        .get((last as f64 * quantile).ceil() as usize)
        .map(|value| round1(*value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_of_few_are_values_that_were_seen() {
        for (values, quantile, expected) in [
            (&[][..], 0.5, None),
            (&[3.0, 1.0, 2.0], 0.5, Some(2.0)),
            (&[3.0, 1.0, 2.0], 0.99, Some(3.0)),
            (&[3.0, 1.0, 2.0, 4.0], 0.5, Some(3.0)),
        ] {
            assert_eq!(rank(values, quantile), expected, "{values:?} at {quantile}");
        }
    }

    #[test]
    fn shares_add_up() {
        let of = |bidders: u64, processes: u64| -> u64 {
            let part = |n: u64| bidders * (n + 1) / processes - bidders * n / processes;
            (0..processes).map(part).sum()
        };
        for (bidders, processes) in [(2_000, 3), (20_000, 7), (3, 3), (4, 3)] {
            assert_eq!(of(bidders, processes), bidders);
        }
    }

    #[test]
    fn results_of_load_processes_are_summed() {
        let options = HotAuctionOptions {
            bidders: 2,
            processes: 2,
            load_nice: 0,
            in_flight: 1,
            hopeless_percent: 95,
            think_ms: 0,
            watching: 0,
            seconds: 2,
            shards: 1,
        };
        let one = |low: u64| LoadResults {
            outcomes: BTreeMap::from([("low".to_owned(), low), ("accepted".to_owned(), 1)]),
            micros: vec![(1_000, low), (9_000, 1)],
            events: 4,
        };
        let figures = load_figures(&options, &[one(10), one(20)], 7).unwrap();
        assert_eq!(figures["answered_per_s"], 16.0, "{figures}");
        assert_eq!(figures["low_per_s"], 15.0);
        assert_eq!(figures["accepted_per_s"], 1.0);
        assert_eq!(figures["events_seen_per_s"], 4.0);
        assert_eq!(figures["held_ms"], 7);
    }

    #[test]
    fn the_output_reports_close_lateness() {
        let found = |late: &[f64]| {
            let mut bids = Histogram::<u64>::new(3).unwrap();
            bids.record(1_000).unwrap();
            PhaseResults {
                bids,
                failed: 0,
                late: late.to_vec(),
                missing: 0,
                gaps: vec![4.0],
            }
        };
        let mut figures = json!({});
        shard_figures(&mut figures, &found(&[1.0, 2.0]), &found(&[-1.0, 3.0, 9.0]));
        assert_eq!(figures["close_late_ms_p99"], 9.0, "{figures}");
        assert_eq!(figures["quiet_close_late_ms_p99"], 2.0);
        assert_eq!(figures["early_closes"], 1);
        assert_eq!(figures["entry_gap_ms_max"], 4.0);
        assert_eq!(figures["other_p99_ratio"], 1.0);
    }
}
