//! The SFU's cost per viewer and its playback quality: one publisher and hundreds of viewers on the same node.
//!
//! ```text
//!   publisher (this process) --WHIP--> node 1 of three --WHEP--> 200 light viewers (this process)
//! ```
//!
//! CPU time is that of node 1's whole process, including shards and HTTP. It is also reported by kind of thread, and
//! for the publisher alone. On loopback the sender also pays for delivery into the receiver's socket, so a node on a
//! real network uses less.
//!
//! The publisher sends each frame in one burst, whereas a browser paces it. One thread therefore forwards a frame to
//! all viewers at once, and the time that packets spend in the node (`residence`) is the length of that work. It is not
//! comparable with figures for paced streams.
//!
//! Time to the first frame and freezes under packet loss are measured on a fresh server with fewer viewers.
//!
//! `--beside DIR` interleaves runs against other SFUs, with the same publisher and viewers. Those have no shards or
//! GOP replay. Each ratio is that SFU's CPU time divided by ours, and is omitted if either one starved a viewer.

mod light_viewer;
mod playback;
mod run;
mod servers;
mod twcc;
mod viewers;

use crate::{resource_usage, setup::median};
use anyhow::{Context as _, Result, ensure};
use serde_json::{Map, Value};
use servers::{BASELINES, Server};
use std::{collections::BTreeMap, net::IpAddr, path::PathBuf};

/// Options of `chaos bench media`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct FanoutOptions {
    /// Viewers of the stream, all at the origin.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..))]
    viewers: u64,
    /// Seconds to measure, after all viewers have joined.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=900))]
    seconds: u64,
    /// Viewers that join concurrently.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u64).range(1..))]
    joining: u64,
    /// Local address of the publisher and viewers. Some baseline SFUs reject loopback addresses.
    #[arg(long, default_value = "127.0.0.1")]
    ip: IpAddr,
    /// Also run the baseline SFUs that `make bench-media` installed in this directory.
    #[arg(long, value_name = "DIR")]
    beside: Option<PathBuf>,
    /// Rounds with `--beside`. Results are medians over them.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
    /// Run only these baselines: `str0m`, `medooze`, `janus`, `livekit`, `mediamtx`.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// The measurements to run.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "cost,playback")]
    measure: Vec<Measurement>,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Measurement {
    /// CPU time and memory per viewer.
    Cost,
    /// Time to the first frame, and frozen time at 2% packet loss.
    Playback,
}

/// Results reported as medians for every server.
const MEDIAN_KEYS: [&str; 13] = [
    "cpu_per_viewer_second",
    "us_per_packet",
    "delay_ms_p50",
    "delay_ms_p99",
    "join_ms_p50",
    "kib_per_viewer",
    "packets_per_viewer_second",
    "first_frame_ms_p50",
    "first_frame_ms_max",
    "frozen_percent",
    "frozen_percent_max",
    "fps_with_loss",
    "others_percent",
];
/// Results summed over the rounds, because a median would hide a round that failed to deliver.
const SUM_KEYS: [&str; 3] = ["lost", "starved_viewers", "freezes"];

/// One server's results per round and measurement, and the number of those runs that failed.
#[derive(Debug, Default)]
struct Runs {
    figures: Vec<Value>,
    failed: u64,
}

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn fanout(options: &FanoutOptions) -> Result<Value> {
    let Some(dir) = &options.beside else {
        return measure_ours(options).await;
    };
    let is_selected = |name: &&str| options.only.is_empty() || options.only.iter().any(|only| only == name);
    let baselines: Vec<&str> = BASELINES.into_iter().filter(is_selected).collect();
    ensure!(
        !baselines.is_empty(),
        "--only names no known baseline: {:?}",
        options.only
    );
    servers::check_installed(dir, &baselines)?;
    let mut schedule: Vec<(&str, Measurement)> = Vec::new();
    for measurement in &options.measure {
        schedule.push(("ours", *measurement));
        schedule.extend(baselines.iter().map(|name| (*name, *measurement)));
    }
    let mut runs: BTreeMap<&str, Runs> = BTreeMap::new();
    for round in 1..=options.rounds {
        for (name, measurement) in schedule.iter().copied() {
            let run = run_once(name, measurement, options).await;
            let runs = runs.entry(name).or_default();
            match run.with_context(|| format!("{name}, {measurement:?}, round {round}")) {
                Ok(figures) => {
                    tracing::info!(round, %figures, "{name}");
                    runs.figures.push(figures);
                }
                // A baseline's failure is reported as a result and does not stop the other runs.
                Err(error) if name != "ours" => {
                    tracing::warn!(error = format!("{error:#}"), "a baseline failed");
                    runs.failed += 1;
                }
                Err(error) => return Err(error),
            }
        }
    }
    Ok(comparison(options, &runs))
}

/// Runs each measurement once against Rushroom alone, and merges the results.
async fn measure_ours(options: &FanoutOptions) -> Result<Value> {
    let mut merged = Map::from_iter([("bench".to_owned(), Value::from("media"))]);
    let mut quiet = true;
    for measurement in &options.measure {
        let figures = run_once("ours", *measurement, options).await?;
        quiet &= figures["quiet"] == true;
        if let Value::Object(figures) = figures {
            merged.extend(figures);
        }
    }
    merged.insert("quiet".into(), quiet.into());
    Ok(Value::Object(merged))
}

async fn run_once(name: &str, measurement: Measurement, options: &FanoutOptions) -> Result<Value> {
    let before = resource_usage::busy_percent().await?;
    let server = match &options.beside {
        Some(dir) if name != "ours" => Server::baseline(name, dir).await?,
        _ => Server::ours(options.seconds + options.viewers).await?,
    };
    let figures = run::measure(options, measurement, &server, before).await?;
    server.check()?;
    Ok(figures)
}

/// Combines the rounds. Our keys have no prefix. A baseline's keys have its name, plus its CPU ratio and failed rounds.
fn comparison(options: &FanoutOptions, runs: &BTreeMap<&str, Runs>) -> Value {
    let median_of = |name: &str, what: &str| {
        let all = runs.get(name).into_iter().flat_map(|runs| &runs.figures);
        median(all.filter_map(|figures| figures[what].as_f64()))
    };
    let sum_of = |name: &str, what: &str| {
        let all = runs.get(name).into_iter().flat_map(|runs| &runs.figures);
        all.filter_map(|figures| figures[what].as_u64())
            .reduce(u64::saturating_add)
    };
    // A server that does not deliver the stream would look cheap.
    let cpu_of =
        |name: &str| median_of(name, MEDIAN_KEYS[0]).filter(|_| sum_of(name, "starved_viewers").unwrap_or(0) == 0);
    let mut out = Map::new();
    out.insert("bench".into(), "media".into());
    for (name, number) in [
        ("viewers", options.viewers),
        ("seconds", options.seconds),
        ("rounds", options.rounds),
    ] {
        out.insert(name.into(), number.into());
    }
    let ours = cpu_of("ours");
    for (name, Runs { failed, .. }) in runs {
        let prefix = if *name == "ours" {
            String::new()
        } else {
            format!("{name}_")
        };
        for what in MEDIAN_KEYS.into_iter().chain(["residence_ms_p50", "residence_ms_p99"]) {
            if let Some(value) = median_of(name, what) {
                out.insert(format!("{prefix}{what}"), value.into());
            }
        }
        for what in SUM_KEYS {
            if let Some(sum) = sum_of(name, what) {
                out.insert(format!("{prefix}{what}"), sum.into());
            }
        }
        if *failed > 0 {
            out.insert(format!("{prefix}failed"), (*failed).into());
        }
        if let (false, Some(ours), Some(theirs)) = (prefix.is_empty(), ours, cpu_of(name)) {
            out.insert(
                format!("ratio_{name}"),
                ((theirs / ours * 100.0).round() / 100.0).into(),
            );
        }
    }
    let mut all = runs.values().flat_map(|runs| &runs.figures);
    let quiet = all.all(|figures| figures["quiet"] == true);
    out.insert("quiet".into(), quiet.into());
    Value::Object(out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_ratio_is_a_baselines_cpu_over_ours() {
        let options = FanoutOptions {
            viewers: 200,
            seconds: 8,
            joining: 16,
            ip: IpAddr::from([127, 0, 0, 1]),
            beside: None,
            rounds: 3,
            only: Vec::new(),
            measure: vec![Measurement::Cost],
        };
        let run = |cpu: f64, lost: u64| json!({"cpu_per_viewer_second": cpu, "lost": lost, "quiet": lost < 2});
        let of = |figures: Vec<Value>, failed| Runs { figures, failed };
        let starving = json!({"cpu_per_viewer_second": 0.003, "starved_viewers": 7});
        let runs = BTreeMap::from([
            ("livekit", of(vec![run(0.004, 0), starving, run(0.004, 0)], 0)),
            ("ours", of(vec![run(0.002, 0), run(0.001, 0), run(0.0005, 1)], 0)),
            ("janus", of(vec![run(0.005, 2), run(0.004, 3), run(0.009, 0)], 1)),
            ("medooze", of(Vec::new(), 3)),
        ]);
        let figures = comparison(&options, &runs);
        assert_eq!(figures["ratio_janus"], 5.0, "{figures}");
        assert_eq!(figures["cpu_per_viewer_second"], 0.001);
        assert_eq!(figures["janus_cpu_per_viewer_second"], 0.005);
        assert_eq!(
            (figures["lost"].as_u64(), figures["janus_lost"].as_u64()),
            (Some(1), Some(5))
        );
        assert_eq!(figures["quiet"], false);
        assert_eq!(
            (&figures["janus_failed"], &figures["medooze_failed"]),
            (&json!(1), &json!(3))
        );
        assert!(figures.get("ratio_medooze").is_none(), "nothing to compare with");
        assert_eq!(figures["livekit_starved_viewers"], 7);
        assert!(figures.get("ratio_livekit").is_none(), "one round did not deliver");
    }
}
