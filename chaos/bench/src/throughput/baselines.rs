//! Compares durable bids per second with etcd's puts and BullMQ's jobs, in interleaved runs on one machine.
//!
//! ```text
//!   round 1:  ours 64  ours 256  bullmq 64  bullmq 256  etcd 256 …     each with fresh servers and an empty directory
//!   round 2:  the same                                                 on the same disk
//!   round 3:  the same        --> medians over rounds --> ratios, one line of flat JSON
//! ```
//!
//! All systems get the same number of closed-loop clients, and a payload the size of one bid in our log. The
//! differences:
//!
//! - etcd has three members, and its Go client sends puts straight to the leader over gRPC. Bids go over WebSocket
//!   through an edge, which is the leader for a third of them. etcd's clients share 8 connections, so one system call
//!   carries many puts, whereas ours have two sockets each. `etcd_each` gives each client its own connection. etcd has
//!   one Raft group and we have `--shards`; `ours_one` has one. etcd keeps every version of a key on disk, and we keep
//!   an auction and its bids in memory.
//! - BullMQ uses one unreplicated Redis with `appendfsync always`, and a job is one SET. A bid has three fsynced
//!   copies, rules and a hash chain.
//! - Clients share the cores with the servers, and Go, Node and Rust clients differ in cost. Each run therefore reports
//!   server and client CPU per operation separately.
//!
//! Background load is sampled before and during each run and reported, because it invalidates the rates.

mod servers;

use super::bids::{BidsOptions, bids};
use crate::{resource_usage, setup::median};
use anyhow::{Context as _, Result, ensure};
use prost::Message as _;
use proto::log::v1;
use serde_json::{Map, Value};
use servers::{Baseline, Bullmq, Etcd, Tools};
use std::{collections::BTreeMap, path::PathBuf};

/// Options of `chaos bench baselines`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct BaselinesOptions {
    /// Where `make bench-peers` installed the baselines: `bin/etcd`, `bin/load` and `bullmq/`.
    #[arg(long, default_value = "out/peers")]
    peers: PathBuf,
    /// Number of rounds. Results are medians over them.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
    /// Seconds to measure each run, after 2 s of warm-up.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Shards of the Rushroom cluster.
    #[arg(long, default_value_t = 16)]
    shards: u32,
    /// Payload of a put or job in bytes. Defaults to the size of a bid in the log.
    #[arg(long)]
    payload: Option<usize>,
    /// Data directory, on the disk to measure. Defaults to the temporary directory.
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Run only these of `ours`, `ours_one`, `etcd`, `etcd_each` and `bullmq`, as in `--only etcd,ours`.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
}

/// Connections that etcd's clients share, as in etcd's own benchmark tool.
const SHARED_CONNECTIONS: usize = 8;

/// Each system with its client counts. `ours` runs at every count that another system uses.
const RUNS: [(&str, &[usize]); 5] = [
    ("ours", &[64, 256, 1024]),
    ("ours_one", &[256, 1024]),
    ("etcd", &[64, 256, 1024]),
    ("etcd_each", &[256, 1024]),
    ("bullmq", &[64, 256]),
];

/// (key, numerator, denominator, clients). The first five compare with each baseline in its intended configuration. The
/// other six are closer to like for like: a connection per client (`etcd_each`), one Raft group (`ours_one`), or both.
const RATIOS: [(&str, &str, &str, usize); 11] = [
    ("ratio_etcd_64", "ours", "etcd", 64),
    ("ratio_etcd_256", "ours", "etcd", 256),
    ("ratio_etcd_1024", "ours", "etcd", 1024),
    ("ratio_bullmq_64", "ours", "bullmq", 64),
    ("ratio_bullmq_256", "ours", "bullmq", 256),
    ("ratio_etcd_each_256", "ours", "etcd_each", 256),
    ("ratio_etcd_each_1024", "ours", "etcd_each", 1024),
    ("ratio_one_etcd_256", "ours_one", "etcd", 256),
    ("ratio_one_etcd_1024", "ours_one", "etcd", 1024),
    ("ratio_one_etcd_each_256", "ours_one", "etcd_each", 256),
    ("ratio_one_etcd_each_1024", "ours_one", "etcd_each", 1024),
];

/// Highest background load, as a percentage of all cores, for a valid comparison. Contention hurts the job queue's many
/// small steps far more than our batches, so a busy machine inflates the ratios.
const MAX_BACKGROUND_PERCENT: f64 = 15.0;

/// The result of one run.
#[derive(Clone, Copy, Debug)]
struct Run {
    per_s: f64,
    p50_ms: f64,
    p99_ms: f64,
    cpu_us_per_op: f64,
    client_cpu_us_per_op: f64,
    /// Background load before and during the run, as a percentage of the machine.
    others: [f64; 2],
}

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn baselines(options: &BaselinesOptions) -> Result<Value> {
    let tools = Tools::find(&options.peers)?;
    let payload = options.payload.unwrap_or_else(bid_bytes);
    ensure!(payload > 0, "payload must be at least 1");
    let is_selected = |name: &str| options.only.is_empty() || options.only.iter().any(|only| only == name);
    ensure!(
        RUNS.iter().any(|(name, _)| is_selected(name)),
        "--only names no known system: {:?}",
        options.only
    );
    let mut runs: BTreeMap<(&str, usize), Vec<Run>> = BTreeMap::new();
    let client_counts = client_counts();
    for round in 1..=options.rounds {
        for clients in &client_counts {
            for (name, _) in RUNS
                .iter()
                .filter(|(name, at)| is_selected(name) && at.contains(clients))
            {
                let run = run_once(name, *clients, payload, options, &tools).await;
                let run = run.with_context(|| format!("{name} with {clients} clients"))?;
                tracing::info!(round, clients, ?run, "{name}");
                runs.entry((*name, *clients)).or_default().push(run);
            }
        }
    }
    Ok(figures(options, payload, &tools, &runs))
}

/// All distinct client counts, ascending.
fn client_counts() -> Vec<usize> {
    let mut client_counts: Vec<usize> = RUNS.iter().flat_map(|(_, at)| at.iter().copied()).collect();
    client_counts.sort_unstable();
    client_counts.dedup();
    client_counts
}

async fn run_once(
    name: &str,
    clients: usize,
    payload: usize,
    options: &BaselinesOptions,
    tools: &Tools,
) -> Result<Run> {
    let before = resource_usage::busy_percent().await?;
    let dir = match &options.dir {
        Some(dir) => tempfile::tempdir_in(dir),
        None => tempfile::tempdir(),
    }?;
    match name {
        "etcd" | "etcd_each" => {
            let connections = if name == "etcd" { SHARED_CONNECTIONS } else { clients };
            let etcd = Etcd::start(tools, dir.path(), connections).await?;
            load(&etcd, clients, payload, options.seconds, before).await
        }
        "bullmq" => {
            let bullmq = Bullmq::start(tools, dir.path()).await?;
            load(&bullmq, clients, payload, options.seconds, before).await
        }
        _ => {
            let seconds = options.seconds;
            let shards = if name == "ours" { options.shards } else { 1 };
            let options = BidsOptions {
                clients,
                seconds,
                shards,
                dir: options.dir.clone(),
            };
            let figures = bids(&options).await?;
            for name in ["refused", "unknown"] {
                ensure!(figures[name] == 0, "some bids were not accepted: {figures}");
            }
            let at = |name: &str| number(&figures, name);
            Ok(Run {
                per_s: at("bids_per_s")?,
                p50_ms: at("p50_ms")?,
                p99_ms: at("p99_ms")?,
                cpu_us_per_op: at("cpu_us_per_bid")?,
                client_cpu_us_per_op: at("client_cpu_us_per_bid")?,
                others: [before, at("others_percent")?],
            })
        }
    }
}

/// Runs a baseline's own load generator against it.
async fn load(baseline: &impl Baseline, clients: usize, payload: usize, seconds: u64, before: f64) -> Result<Run> {
    let (figures, spent) = servers::load(baseline, clients, payload, seconds).await?;
    let ops = number(&figures, "ops")?;
    Ok(Run {
        per_s: number(&figures, baseline.rate())?,
        p50_ms: number(&figures, "p50_ms")?,
        p99_ms: number(&figures, "p99_ms")?,
        cpu_us_per_op: spent.groups[0] * 1e6 / ops,
        client_cpu_us_per_op: number(&figures, "client_cpu_us_per_op")?,
        others: [before, spent.others_percent()],
    })
}

fn number(figures: &Value, name: &str) -> Result<f64> {
    figures[name]
        .as_f64()
        .with_context(|| format!("no number `{name}` in {figures}"))
}

/// The median results of each configuration, and the ratios.
fn figures(
    options: &BaselinesOptions,
    payload: usize,
    tools: &Tools,
    runs: &BTreeMap<(&str, usize), Vec<Run>>,
) -> Value {
    let mut out = Map::new();
    out.insert("bench".into(), "peers".into());
    for (name, own, against, clients) in RATIOS {
        if let (Some(ours), Some(theirs)) = (runs.get(&(own, clients)), runs.get(&(against, clients))) {
            let ratio = median_of(ours, |run| run.per_s) / median_of(theirs, |run| run.per_s);
            out.insert(name.into(), ((ratio * 100.0).round() / 100.0).into());
        }
    }
    let mut others = 0f64;
    for ((name, clients), all) in runs {
        let mut put = |what: &str, of: fn(&Run) -> f64| {
            out.insert(
                format!("{name}_{clients}_{what}"),
                resource_usage::round1(median_of(all, of)).into(),
            );
        };
        put("per_s", |run| run.per_s);
        put("p50_ms", |run| run.p50_ms);
        put("p99_ms", |run| run.p99_ms);
        put("cpu_us_per_op", |run| run.cpu_us_per_op);
        put("client_cpu_us_per_op", |run| run.client_cpu_us_per_op);
        put("others_percent", |run| run.others[1]);
        others = all.iter().flat_map(|run| run.others).fold(others, f64::max);
    }
    for (name, value) in [
        ("rounds", options.rounds.into()),
        ("seconds", options.seconds.into()),
        ("shards", options.shards.into()),
        ("payload", payload.into()),
        ("others_percent_max", others.into()),
        ("quiet", (others <= MAX_BACKGROUND_PERCENT).into()),
        ("etcd", tools.etcd_version.clone().into()),
        ("redis", tools.redis_version.clone().into()),
    ] {
        out.insert(name.into(), value);
    }
    Value::Object(out)
}

fn median_of(runs: &[Run], of: impl Fn(&Run) -> f64) -> f64 {
    median(runs.iter().map(of)).unwrap_or(f64::NAN)
}

/// The encoded size of one bid of `chaos bench bids` in a log entry.
fn bid_bytes() -> usize {
    let command = v1::Command {
        auction: "bench-256".into(),
        actor: Some(v1::Actor {
            id: "guest-b256-1-01234567".into(),
            rights: 1,
        }),
        id: Some(client::SeededRng::new(1).id("b-")),
        first_sent: None,
        action: Some(v1::command::Action::Bid(v1::Amount {
            amount: 1_000,
            ..Default::default()
        })),
    };
    let stamped = v1::TimedCommand {
        arrived: 60_000,
        command: Some(command),
        trace: None,
    };
    stamped.encoded_len()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(per_s: f64) -> Run {
        Run {
            per_s,
            p50_ms: 1.0,
            p99_ms: 2.0,
            cpu_us_per_op: 3.0,
            client_cpu_us_per_op: 4.0,
            others: [5.0, 6.0],
        }
    }

    #[test]
    fn ratios_are_of_medians_and_only_of_what_ran() {
        let options = BaselinesOptions {
            peers: PathBuf::new(),
            rounds: 3,
            seconds: 8,
            shards: 16,
            payload: None,
            dir: None,
            only: Vec::new(),
        };
        let tools = Tools::default();
        let runs = BTreeMap::from([
            (("ours", 256), vec![run(900.0), run(100.0), run(300.0)]),
            (("etcd", 256), vec![run(100.0), run(101.0), run(1.0)]),
            (("etcd", 1024), vec![run(7.0)]),
        ]);
        let figures = figures(&options, 80, &tools, &runs);
        assert_eq!(figures["ratio_etcd_256"], 3.0, "{figures}");
        assert_eq!(figures["ours_256_per_s"], 300.0);
        assert_eq!(figures["etcd_1024_p99_ms"], 2.0);
        assert_eq!(figures["others_percent_max"], 6.0);
        assert_eq!(figures["quiet"], true);
        assert!(figures.get("ratio_etcd_1024").is_none(), "nothing to compare with");
        assert!(
            figures
                .as_object()
                .unwrap()
                .values()
                .all(|v| !v.is_object() && !v.is_array()),
            "flat"
        );
    }

    #[test]
    fn ours_runs_at_every_client_count() {
        let ours = RUNS.iter().find(|(name, _)| *name == "ours").unwrap().1;
        assert!(client_counts().iter().all(|size| ours.contains(size)));
    }

    #[test]
    fn the_payload_has_a_plausible_size() {
        assert!((60..200).contains(&bid_bytes()), "{}", bid_bytes());
    }
}
