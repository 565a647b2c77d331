//! Whether bids feel it when a service beside the cluster hangs or dies: Redis, Cassandra, the store of pictures, who signs people in.
//!
//! Bids come at a set rate, each pair of people in an auction of their own; others begin uploads and sign in meanwhile, so that every service
//! is wanted. Each is frozen, let go on, killed and started again, with a quiet time before each: bids' times are compared with those of the quiet
//! time just before, since a machine is now faster, now slower; and the auctions' events say whether a clock stood. It fails if bids felt something
//! (`felt`), and if a node goes on missing a service that is back. What the host has disturbed is done again (`watch`).
//!
//! Start it with `make bench-sides`: there the services have a core to themselves, so that what a database takes of the machine, and gives back when
//! it ends, isn't taken for what bids feel.

mod probes;

use crate::{
    bench::{Pair, fresh, median, open},
    harness::services::Service,
};
use anyhow::{Result, ensure};
use client::{Api, Role};
use probes::{Seen, Watch};
use rustix::process::Signal;
use serde_json::{Map, Value, json};
use std::{path::PathBuf, time::Duration};
use tokio::{
    task::JoinSet,
    time::{Instant, interval, sleep},
};

/// How many, how long.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct SidesOptions {
    /// The folder of the services, as `.ci/full` has it.
    #[arg(long)]
    services: PathBuf,
    /// Bids in a second, of all pairs.
    #[arg(long, default_value_t = 400, value_parser = clap::value_parser!(u64).range(1..=20_000))]
    per_s: u64,
    /// Pairs of people.
    #[arg(long, default_value_t = 40, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    pairs: u64,
    /// Calm seconds of each quiet time, and of each that isn't.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Which, of those that run. On a small machine a database beside the nodes takes more from bids than its end.
    #[arg(long, value_delimiter = ',', default_value = "redis,cassandra,s3,oidc")]
    only: Vec<String>,
    /// Each service is frozen and killed so often.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=20))]
    rounds: u64,
}

const SERVICES: [&str; 4] = ["redis", "cassandra", "s3", "oidc"];
/// What began or ended has settled by then: a database that starts takes a core for a while.
const SETTLES: Duration = Duration::from_secs(5);
/// Nodes miss nothing any more by then that has come back.
const FOUND: Duration = Duration::from_secs(60);
/// The auctions last so long, s; nothing is begun in their last minutes.
const LASTS_S: u64 = 3_600;
const ENDS: Duration = Duration::from_secs(LASTS_S - 300);
/// Between two things that bystanders do.
const BYSTANDER: Duration = Duration::from_millis(250);
/// So long they wait for an answer.
const PATIENCE: Duration = Duration::from_secs(3);
/// Without a service bids may take so many times as long as with it.
const SLOWER_MAX: f64 = 1.1;
const QUANTILES: [(&str, f64); 2] = [("p50", 0.5), ("p99", 0.99)];

/// Somebody who wants what the bids don't: puts a file up, signs in.
async fn wants(api: Api, http: reqwest::Client, auction: String, token: String) {
    let mut turns = interval(BYSTANDER);
    for n in 0.. {
        turns.tick().await;
        let node = &api.nodes()[n % api.nodes().len()];
        let upload = http
            .post(format!("{node}/api/v1/auctions/{auction}/goods"))
            .bearer_auth(&token)
            .header("tus-resumable", "1.0.0")
            .header("upload-length", 1_000)
            .header("upload-metadata", "filename YS5qcGc=");
        // What becomes of them is none of the figures.
        let _ = tokio::join!(upload.send(), http.get(format!("{node}/auth/oidc")).send());
    }
}

/// What the nodes say that they miss; all must be ready.
async fn missed(api: &Api, http: &reqwest::Client) -> Result<String> {
    let mut said = String::new();
    for node in api.nodes() {
        let answer = http.get(format!("{node}/readyz")).send().await?;
        ensure!(answer.status().is_success(), "{node} isn't ready");
        let ready: Value = answer.json().await?;
        let warnings = ready["warnings"].as_array().into_iter().flatten();
        said.extend(
            warnings
                .map(Value::to_string)
                .filter(|words| words.contains("gives no answer")),
        );
    }
    Ok(said)
}

/// Waits until no node misses anything: only then is a time quiet.
async fn all_is_back(api: &Api, http: &reqwest::Client) -> Result<()> {
    let until = Instant::now() + FOUND;
    loop {
        let missed = missed(api, http).await?;
        if missed.is_empty() {
            return Ok(());
        }
        ensure!(Instant::now() < until, "all services run, and nodes say: {missed}");
        sleep(BYSTANDER).await;
    }
}

/// A quiet time, and one in which a service has had a signal, after which it runs again; `None` if the host disturbed either.
async fn trial(
    watch: &mut Watch,
    (api, http): (&Api, &reqwest::Client),
    (service, signal): (&Service, Signal),
    seconds: u64,
) -> Result<Option<Row>> {
    all_is_back(api, http).await?;
    watch.stood().await?;
    sleep(SETTLES).await;
    let Some(quiet) = watch.measure(seconds).await? else {
        return Ok(None);
    };
    service.signal(signal)?;
    let without = watch.measure(seconds).await?;
    let missed = missed(api, http).await?;
    if signal == Signal::STOP {
        service.signal(Signal::CONT)?;
    } else {
        service.again().await?;
    }
    let Some(without) = without else { return Ok(None) };
    tracing::info!(service.name, ?signal, %quiet, %without, %missed);
    Ok(Some((service.name, quiet, without)))
}

/// Runs it; the figures as JSON.
pub(crate) async fn sides(options: &SidesOptions) -> Result<Value> {
    let (dir, cluster, api) = fresh(16).await?;
    let (began, mut watch) = (Instant::now(), Watch::new(api.clone(), cluster.pids()));
    let http = reqwest::Client::builder()
        .timeout(PATIENCE)
        .redirect(reqwest::redirect::Policy::none())
        .build()?;
    let mut load = JoinSet::new();
    let every = Duration::from_secs_f64(options.pairs as f64 / options.per_s as f64);
    for n in 0..options.pairs {
        let seller = api.guest(&format!("seller{n}"), Role::Seller).await?.token;
        let auction = format!("s-{n}");
        open(&api.with_token(&seller), &auction, LASTS_S).await?;
        load.spawn(watch.bids(Pair::new(&api, auction.clone(), n as usize).await?, every));
        if n == 0 {
            load.spawn(wants(api.clone(), http.clone(), auction, seller));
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
                began.elapsed() < ENDS,
                "out of time after {} trials; the host disturbed {disturbed} more",
                rows.len()
            );
            if let Some(row) = trial(&mut watch, (&api, &http), (&service, signal), options.seconds).await? {
                break rows.push(row);
            }
            disturbed += 1;
        }
    }
    all_is_back(&api, &http).await?;
    load.shutdown().await;
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop((cluster, dir));
    Ok(figures(options, &rows, watch.refused(), disturbed))
}

/// A service, the quiet time, and the time without it.
type Row = (&'static str, Seen, Seen);

/// How many times as long bids took without it.
fn ratio((_, quiet, without): &Row, quantile: f64) -> f64 {
    without.ms(quantile) / quiet.ms(quantile).max(1e-3)
}

/// What bids felt of each service, in words. The median of all rounds is judged: a machine has its moods.
fn felt(rows: &[Row]) -> Vec<String> {
    let mut felt = Vec::new();
    for name in SERVICES {
        let of = || rows.iter().filter(move |row| row.0 == name);
        for (key, quantile) in QUANTILES {
            let slower = median(of().map(|row| ratio(row, quantile))).filter(|ratio| *ratio > SLOWER_MAX);
            felt.extend(slower.map(|ratio| format!("without {name} the {key} of bids is {ratio:.2} times as long")));
        }
        // A clock may also stand by itself.
        let longer = |(_, quiet, without): &Row| without.stood.saturating_sub(quiet.stood) as f64;
        let stood = median(of().map(longer)).filter(|ms| *ms > 0.0);
        felt.extend(stood.map(|ms| format!("without {name} a clock stood for {ms} ms")));
    }
    felt
}

fn figures(options: &SidesOptions, rows: &[Row], refused: u64, disturbed: u64) -> Value {
    let mut figures = Map::new();
    for (key, quantile) in QUANTILES {
        let ratio = |row: &Row| ratio(row, quantile);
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
        let cpu = median(of.map(|(_, quiet, without)| without.cores / quiet.cores.max(1e-3)));
        figures.insert(format!("{name}_cpu_ratio"), round2(cpu));
    }
    let longest = |seen: fn(&Row) -> u64| rows.iter().map(seen).max();
    figures.insert("clock_stood_quiet_ms".into(), longest(|row| row.1.stood).into());
    figures.insert("clock_stood_without_ms".into(), longest(|row| row.2.stood).into());
    let mut felt = felt(rows);
    felt.extend((refused > 0).then(|| format!("{refused} bids were refused")));
    for what in &felt {
        tracing::error!("{what}");
    }
    let more = json!({"bench": "sides", "per_s": options.per_s, "pairs": options.pairs, "seconds": options.seconds, "rounds": options.rounds, "refused": refused, "disturbed": disturbed,
        "apart": std::env::var_os("SERVICES_CORE").is_some(), "felt": felt.len()});
    figures.extend(more.as_object().cloned().unwrap_or_default());
    figures.into()
}

fn round2(value: Option<f64>) -> Value {
    value.map_or(Value::Null, |value| ((value * 100.0).round() / 100.0).into())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Bids that took so long, ms, while a clock stood for so long.
    fn seen((took, stood): (u64, u64)) -> Seen {
        let mut times = hdrhistogram::Histogram::new(3).unwrap();
        times.record(took * 1_000).unwrap();
        Seen {
            times,
            cores: 1.0,
            stood,
        }
    }

    #[test]
    fn what_bids_feel_in_most_rounds_is_told() {
        // the quiet time and that without, in three rounds | how much is felt
        for (rounds, many) in [
            ([((20, 0), (21, 0)), ((20, 0), (20, 0)), ((20, 0), (90, 50))], 0),
            ([((20, 0), (24, 0)), ((20, 0), (20, 0)), ((20, 0), (24, 0))], 2),
            ([((20, 0), (20, 7)), ((20, 0), (20, 0)), ((20, 0), (20, 7))], 1),
            ([((20, 9), (20, 7)), ((20, 9), (20, 7)), ((20, 9), (20, 7))], 0),
        ] {
            let felt = felt(&rounds.map(|(quiet, without)| ("redis", seen(quiet), seen(without))));
            assert_eq!(felt.len(), many, "{felt:?}");
        }
    }

    #[test]
    fn a_service_that_is_felt_only_while_it_hangs_is_told() {
        // Hangs and deaths by turns: just half of all rows.
        let rows = [40, 20, 40, 20].map(|took| ("redis", seen((20, 0)), seen((took, 0))));
        assert_eq!(felt(&rows).len(), QUANTILES.len());
    }
}
