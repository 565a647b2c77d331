//! What a viewer of video costs: one seller, viewers by the hundred at the seller's own node.
//!
//! ```text
//!   this process:  seller --WHIP--> node 1 (of three) --WHEP--> 200 light viewers :this process
//! ```
//!
//! CPU is the whole process's of node 1, whatever it is spent on (its shards, its HTTP, the seller's connection), so that
//! nothing can hide; beside it each kind of thread is told apart, and what the node used with the seller alone. On loopback
//! the sender pays for the way into the receiver's socket too: a node on a network pays less.
//!
//! The seller's pictures are sent as a program sends them, each in one burst; a browser spreads them. So a picture is
//! `viewers` times its packets for one thread at once, and how long packets stay in the node (`residence`) is the length of
//! that work: told for what it is, and not to be compared with figures of evenly paced streams.
//!
//! `--beside FOLDER` sets peers beside it, by turns, with the same seller and the same viewers. A peer is a media server and
//! nothing more: it has no shards, no metrics, no recording of a group for newcomers. Its ratio is its CPU over ours.

mod light_viewer;
mod run;
mod servers;
mod viewers;

use crate::{bench::median, harness::resource_usage};
use anyhow::{Context as _, Result, ensure};
use serde_json::{Map, Value};
use servers::{PEERS, Server};
use std::{collections::BTreeMap, net::IpAddr, path::PathBuf};

/// How many, how long.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct MediaOptions {
    /// Viewers of the one stream, at the seller's node.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..))]
    viewers: u64,
    /// Measured time, after all have come.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=900))]
    seconds: u64,
    /// Viewers that join at a time.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u64).range(1..))]
    joining: u64,
    /// Address of the seller and the viewers; some peers take no loopback address for one.
    #[arg(long, default_value = "127.0.0.1")]
    ip: IpAddr,
    /// Also run the peers that `make bench-media` has put here, by turns with ours.
    #[arg(long, value_name = "FOLDER")]
    beside: Option<PathBuf>,
    /// Rounds beside peers; the figures are medians over them.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
    /// Only these peers: `str0m`, `medooze`, `janus`.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
}

/// What is told of everybody, as medians; packets lost are summed.
const TOLD: [&str; 7] = [
    "cpu_per_viewer_second",
    "us_per_packet",
    "delay_ms_p50",
    "delay_ms_p99",
    "join_ms_p50",
    "kib_per_viewer",
    "others_percent",
];

/// Rounds of somebody, and how many of them broke off.
#[derive(Debug, Default)]
struct Runs {
    figures: Vec<Value>,
    failed: u64,
}

/// Runs it; the figures as JSON.
pub(crate) async fn media(options: &MediaOptions) -> Result<Value> {
    let Some(folder) = &options.beside else {
        return one("ours", options).await;
    };
    let wanted = |name: &&str| options.only.is_empty() || options.only.iter().any(|only| only == name);
    let peers: Vec<&str> = PEERS.into_iter().filter(wanted).collect();
    ensure!(!peers.is_empty(), "nothing of {:?} is known", options.only);
    servers::look(folder, &peers)?;
    let mut runs: BTreeMap<&str, Runs> = BTreeMap::new();
    for round in 1..=options.rounds {
        for name in ["ours"].into_iter().chain(peers.iter().copied()) {
            let run = one(name, options).await;
            let runs = runs.entry(name).or_default();
            match run.with_context(|| format!("{name}, round {round}")) {
                Ok(figures) => {
                    tracing::info!(round, %figures, "{name}");
                    runs.figures.push(figures);
                }
                // What a peer can't do is a finding, not the end of the others' figures.
                Err(error) if name != "ours" => {
                    tracing::warn!(error = format!("{error:#}"), "a peer gave up");
                    runs.failed += 1;
                }
                Err(error) => return Err(error),
            }
        }
    }
    Ok(beside(options, &runs))
}

async fn one(name: &str, options: &MediaOptions) -> Result<Value> {
    let before = resource_usage::busy_percent().await?;
    let server = match &options.beside {
        Some(folder) if name != "ours" => Server::peer(name, folder).await?,
        _ => Server::ours(options.seconds + options.viewers).await?,
    };
    let figures = run::one(options, &server, before).await?;
    server.check()?;
    Ok(figures)
}

/// The line: ours under the names that it has alone, each peer's behind its own name, its CPU over ours, and how many of its
/// rounds it didn't get through.
fn beside(options: &MediaOptions, runs: &BTreeMap<&str, Runs>) -> Value {
    let middle = |name: &str, what: &str| {
        let all = runs.get(name).into_iter().flat_map(|runs| &runs.figures);
        median(all.filter_map(|figures| figures[what].as_f64()))
    };
    let mut out = Map::new();
    out.insert("bench".into(), "media".into());
    for (name, number) in [
        ("viewers", options.viewers),
        ("seconds", options.seconds),
        ("rounds", options.rounds),
    ] {
        out.insert(name.into(), number.into());
    }
    let ours = middle("ours", TOLD[0]);
    for (name, Runs { figures: all, failed }) in runs {
        let prefix = if *name == "ours" {
            String::new()
        } else {
            format!("{name}_")
        };
        for what in TOLD.into_iter().chain(["residence_ms_p50", "residence_ms_p99"]) {
            if let Some(value) = middle(name, what) {
                out.insert(format!("{prefix}{what}"), value.into());
            }
        }
        let lost: u64 = all.iter().filter_map(|figures| figures["lost"].as_u64()).sum();
        out.insert(format!("{prefix}lost"), lost.into());
        if *failed > 0 {
            out.insert(format!("{prefix}failed"), (*failed).into());
        }
        if let (false, Some(ours), Some(theirs)) = (prefix.is_empty(), ours, middle(name, TOLD[0])) {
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
    fn a_ratio_is_a_peers_cpu_over_ours() {
        let options = MediaOptions {
            viewers: 200,
            seconds: 8,
            joining: 16,
            ip: IpAddr::from([127, 0, 0, 1]),
            beside: None,
            rounds: 3,
            only: Vec::new(),
        };
        let run = |cpu: f64, lost: u64| json!({"cpu_per_viewer_second": cpu, "lost": lost, "quiet": lost < 2});
        let of = |figures: Vec<Value>, failed| Runs { figures, failed };
        let runs = BTreeMap::from([
            ("ours", of(vec![run(0.002, 0), run(0.001, 0), run(0.0005, 1)], 0)),
            ("janus", of(vec![run(0.005, 2), run(0.004, 3), run(0.009, 0)], 1)),
            ("medooze", of(Vec::new(), 3)),
        ]);
        let figures = beside(&options, &runs);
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
    }
}
