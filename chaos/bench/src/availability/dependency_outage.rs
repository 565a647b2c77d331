//! Checks that bids are unaffected when Redis, Cassandra, the object store or the identity provider hangs or dies.
//!
//! Pairs bid at a fixed rate, each on its own auction, while another client starts uploads and sign-ins so that every
//! service is in use. Each service is paused and resumed, then killed and restarted. Latency during an outage is
//! compared with a baseline taken just before it, because the machine's speed drifts. The auctions' events reveal clock
//! stalls.
//!
//! The benchmark fails if bids were affected (`felt` in the output), or if a node keeps warning about a service that is
//! back. A trial disturbed by hypervisor steal time is repeated (see `probes`).
//!
//! Run it with `make bench-sides`. That gives the services their own core, so that the CPU that a dead database frees
//! does not distort the comparison.

mod probes;

use crate::setup::{BidderPair, median, open_auction, start_cluster};
use anyhow::{Result, ensure};
use client::{Api, Role};
use harness::services::Service;
use probes::{Measurement, Probe};
use rustix::process::Signal;
use serde_json::{Map, Value, json};
use std::{path::PathBuf, time::Duration};
use tokio::{
    task::JoinSet,
    time::{Instant, interval, sleep},
};

/// Options of `chaos bench dependency-outage`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct DependencyOutageOptions {
    /// The services directory of `.ci/full`.
    #[arg(long)]
    services: PathBuf,
    /// Total bids per second.
    #[arg(long, default_value_t = 400, value_parser = clap::value_parser!(u64).range(1..=20_000))]
    per_s: u64,
    /// Pairs of bidders.
    #[arg(long, default_value_t = 40, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    pairs: u64,
    /// Undisturbed seconds to measure in each baseline and each outage.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Services to test. On a small machine, a running database slows bids more than its outage does.
    #[arg(long, value_delimiter = ',', default_value = "redis,cassandra,s3,oidc")]
    only: Vec<String>,
    /// How many times each service is paused and killed.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=20))]
    rounds: u64,
}

const SERVICES: [&str; 4] = ["redis", "cassandra", "s3", "oidc"];
/// Wait before a baseline, because a database that has just started keeps a core busy.
const SETTLE_TIME: Duration = Duration::from_secs(5);
/// Timeout for the nodes to notice that a service is back.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
/// Duration of the auctions. No trial starts in their last five minutes.
const AUCTION_SECONDS: u64 = 3_600;
const TIME_LIMIT: Duration = Duration::from_secs(AUCTION_SECONDS - 300);
/// Interval between the background client's requests.
const BACKGROUND_INTERVAL: Duration = Duration::from_millis(250);
/// Timeout of those requests.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Largest allowed ratio of outage latency to baseline latency.
const MAX_SLOWDOWN: f64 = 1.1;
const QUANTILES: [(&str, f64); 2] = [("p50", 0.5), ("p99", 0.99)];

/// Starts uploads and sign-ins, so that the services which bids do not need are in use.
async fn background_client(api: Api, http: reqwest::Client, auction: String, token: String) {
    let mut ticker = interval(BACKGROUND_INTERVAL);
    for n in 0..=usize::MAX {
        ticker.tick().await;
        let node = &api.nodes()[n % api.nodes().len()];
        let upload = http
            .post(format!("{node}/api/v1/auctions/{auction}/media"))
            .bearer_auth(&token)
            .header("tus-resumable", "1.0.0")
            .header("upload-length", 1_000)
            .header("upload-metadata", "filename YS5qcGc=");
        // These requests are not measured, and may fail.
        let _ = tokio::join!(upload.send(), http.get(format!("{node}/auth/oidc")).send());
    }
}

/// The nodes' warnings about unreachable services. Fails if a node is not ready.
async fn service_warnings(api: &Api, http: &reqwest::Client) -> Result<String> {
    let mut found = String::new();
    for node in api.nodes() {
        let response = http.get(format!("{node}/readyz")).send().await?;
        ensure!(response.status().is_success(), "{node} isn't ready");
        let ready: Value = response.json().await?;
        let warnings = ready["warnings"].as_array().into_iter().flatten();
        found.extend(
            warnings
                .map(Value::to_string)
                .filter(|warning| warning.contains("is unavailable")),
        );
    }
    Ok(found)
}

/// Waits until no node warns about a service.
async fn wait_for_services(api: &Api, http: &reqwest::Client) -> Result<()> {
    let until = Instant::now() + RECOVERY_TIMEOUT;
    loop {
        let service_warnings = service_warnings(api, http).await?;
        if service_warnings.is_empty() {
            return Ok(());
        }
        ensure!(
            Instant::now() < until,
            "all services are running, but nodes still warn: {service_warnings}"
        );
        sleep(BACKGROUND_INTERVAL).await;
    }
}

/// Measures a baseline and an outage caused by `signal`, then restores the service. `None` if steal time disturbed
/// either.
async fn run_trial(
    probe: &mut Probe,
    (api, http): (&Api, &reqwest::Client),
    (service, signal): (&Service, Signal),
    seconds: u64,
) -> Result<Option<Trial>> {
    wait_for_services(api, http).await?;
    probe.longest_stall_ms().await?;
    sleep(SETTLE_TIME).await;
    let Some(baseline) = probe.measure(seconds).await? else {
        return Ok(None);
    };
    service.signal(signal)?;
    let outage = probe.measure(seconds).await?;
    let service_warnings = service_warnings(api, http).await?;
    if signal == Signal::STOP {
        service.signal(Signal::CONT)?;
    } else {
        service.restart().await?;
    }
    let Some(outage) = outage else { return Ok(None) };
    tracing::info!(service.name, ?signal, %baseline, %outage, %service_warnings);
    Ok(Some((service.name, baseline, outage)))
}

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn dependency_outage(options: &DependencyOutageOptions) -> Result<Value> {
    let (dir, cluster, api) = start_cluster(16).await?;
    let (began, mut probe) = (Instant::now(), Probe::new(api.clone(), cluster.pids()));
    let http = reqwest::Client::builder()
        .timeout(REQUEST_TIMEOUT)
        .redirect(reqwest::redirect::Policy::none())
        .build()?;
    let mut load = JoinSet::new();
    let every = Duration::from_secs_f64(options.pairs as f64 / options.per_s as f64);
    for n in 0..options.pairs {
        let seller = api.guest(&format!("seller{n}"), Role::Seller).await?.token;
        let auction = format!("s-{n}");
        open_auction(&api.with_token(&seller), &auction, AUCTION_SECONDS).await?;
        load.spawn(probe.bidder(BidderPair::new(&api, auction.clone(), n as usize).await?, every));
        if n == 0 {
            load.spawn(background_client(api.clone(), http.clone(), auction, seller));
        }
    }
    let names = SERVICES
        .into_iter()
        .filter(|name| options.only.iter().any(|only| only == name));
    let round = names.flat_map(|name| [(name, Signal::STOP), (name, Signal::KILL)]);
    let (mut rows, mut disturbed) = (Vec::new(), 0);
    for (name, signal) in (0..options.rounds).flat_map(|_| round.clone()) {
        let service = Service::new(name, &options.services);
        loop {
            ensure!(
                began.elapsed() < TIME_LIMIT,
                "out of time after {} trials; {disturbed} more were disturbed by steal time",
                rows.len()
            );
            if let Some(row) = run_trial(&mut probe, (&api, &http), (&service, signal), options.seconds).await? {
                break rows.push(row);
            }
            disturbed += 1;
        }
    }
    wait_for_services(&api, &http).await?;
    load.shutdown().await;
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop((cluster, dir));
    Ok(figures(options, &rows, probe.refused(), disturbed))
}

/// One trial: (service, baseline, outage).
type Trial = (&'static str, Measurement, Measurement);

/// Outage latency divided by baseline latency, at `quantile`.
fn ratio((_, baseline, outage): &Trial, quantile: f64) -> f64 {
    outage.ms(quantile) / baseline.ms(quantile).max(1e-3)
}

/// Describes each service's effect on bids, if any. It uses the median of all trials, because single ones are noisy.
fn effects(rows: &[Trial]) -> Vec<String> {
    let mut effects = Vec::new();
    for name in SERVICES {
        let of = || rows.iter().filter(move |row| row.0 == name);
        for (key, quantile) in QUANTILES {
            let slower = median(of().map(|row| ratio(row, quantile))).filter(|ratio| *ratio > MAX_SLOWDOWN);
            effects.extend(slower.map(|ratio| format!("without {name} the {key} of bids is {ratio:.2} times as long")));
        }
        // Clocks can stall in the baseline too.
        let longer = |(_, baseline, outage): &Trial| outage.stalled_ms.saturating_sub(baseline.stalled_ms) as f64;
        let stalled_ms = median(of().map(longer)).filter(|ms| *ms > 0.0);
        effects.extend(stalled_ms.map(|ms| format!("without {name} a clock stalled for {ms} ms")));
    }
    effects
}

fn figures(options: &DependencyOutageOptions, rows: &[Trial], refused: u64, disturbed: u64) -> Value {
    let mut figures = Map::new();
    for (key, quantile) in QUANTILES {
        let ratio = |row: &Trial| ratio(row, quantile);
        for name in SERVICES {
            if let Some(ratio) = median(rows.iter().filter(|row| row.0 == name).map(ratio)) {
                figures.insert(format!("{name}_{key}_ratio"), round2(Some(ratio)));
            }
        }
        figures.insert(format!("all_{key}_ratio"), round2(median(rows.iter().map(ratio))));
        figures.insert(
            format!("quiet_{key}_ms"),
            round2(median(rows.iter().map(|row| row.1.ms(quantile)))),
        );
    }
    for name in SERVICES {
        let of = rows.iter().filter(|row| row.0 == name);
        let cpu = median(of.map(|(_, baseline, outage)| outage.cores / baseline.cores.max(1e-3)));
        figures.insert(format!("{name}_cpu_ratio"), round2(cpu));
    }
    let longest = |measurement: fn(&Trial) -> u64| rows.iter().map(measurement).max();
    figures.insert("clock_stood_quiet_ms".into(), longest(|row| row.1.stalled_ms).into());
    figures.insert("clock_stood_without_ms".into(), longest(|row| row.2.stalled_ms).into());
    let mut effects = effects(rows);
    effects.extend((refused > 0).then(|| format!("{refused} bids were rejected")));
    for what in &effects {
        tracing::error!("{what}");
    }
    let more = json!({"bench": "sides", "per_s": options.per_s, "pairs": options.pairs, "seconds": options.seconds, "rounds": options.rounds, "refused": refused, "disturbed": disturbed,
        "apart": std::env::var_os("SERVICES_CORE").is_some(), "felt": effects.len()});
    figures.extend(more.as_object().cloned().unwrap_or_default());
    figures.into()
}

fn round2(value: Option<f64>) -> Value {
    value.map_or(Value::Null, |value| ((value * 100.0).round() / 100.0).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A measurement with one bid latency and a clock stall, in milliseconds.
    fn measurement((took, stalled_ms): (u64, u64)) -> Measurement {
        let mut times = hdrhistogram::Histogram::new(3).unwrap();
        times.record(took * 1_000).unwrap();
        Measurement {
            times,
            cores: 1.0,
            stalled_ms,
        }
    }

    #[test]
    fn an_effect_in_most_rounds_is_reported() {
        // (baseline, outage) in three rounds; expected number of effects
        for (rounds, expected) in [
            ([((20, 0), (21, 0)), ((20, 0), (20, 0)), ((20, 0), (90, 50))], 0),
            ([((20, 0), (24, 0)), ((20, 0), (20, 0)), ((20, 0), (24, 0))], 2),
            ([((20, 0), (20, 7)), ((20, 0), (20, 0)), ((20, 0), (20, 7))], 1),
            ([((20, 9), (20, 7)), ((20, 9), (20, 7)), ((20, 9), (20, 7))], 0),
        ] {
            let effects =
                effects(&rounds.map(|(baseline, outage)| ("redis", measurement(baseline), measurement(outage))));
            assert_eq!(effects.len(), expected, "{effects:?}");
        }
    }

    #[test]
    fn an_effect_of_pauses_alone_is_reported() {
        // Pauses and kills alternate, so only half of the trials are slow.
        let rows = [40, 20, 40, 20].map(|took| ("redis", measurement((20, 0)), measurement((took, 0))));
        assert_eq!(effects(&rows).len(), QUANTILES.len());
    }
}
