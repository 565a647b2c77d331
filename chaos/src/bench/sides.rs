//! Whether bids feel it when a service beside the cluster hangs or dies: Redis, Cassandra, the store of pictures, who signs people in.
//!
//! Bids come at a set rate, each pair of people in an auction of their own; others begin uploads and sign in meanwhile, so that every service
//! is wanted. Each is frozen, let go on, killed and started again, with a quiet time before each: bids' times are compared with those of the quiet
//! time just before, since a machine is now faster, now slower; and the auctions' events say whether a clock stood. It fails if bids felt something
//! (`felt`).
//!
//! Start it with `make bench-sides`: there the services have a core to themselves, so that what a database takes of the machine, and gives back when
//! it ends, isn't taken for what bids feel.

use super::{Pair, fresh, median, open, service::Service};
use anyhow::{Result, ensure};
use client::{Api, Role};
use hdrhistogram::Histogram;
use parking_lot::Mutex;
use rustix::process::Signal;
use serde_json::{Map, Value, json};
use std::{path::PathBuf, sync::Arc, time::Duration};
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
    /// Of each quiet time, and of each that isn't.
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
/// Between two things that bystanders do.
const BYSTANDER: Duration = Duration::from_millis(250);
/// So long they wait for an answer.
const PATIENCE: Duration = Duration::from_secs(3);
/// Without a service bids may take so many times as long as with it.
const SLOWER_MAX: f64 = 1.1;
const QUANTILES: [(&str, f64); 2] = [("p50", 0.5), ("p99", 0.99)];

/// What happened since it was taken last.
#[derive(Clone)]
struct Seen {
    times: Histogram<u64>,
    refused: u64,
    /// The longest time for which an auction's clock stood, ms.
    stood: u64,
}

impl Seen {
    fn new() -> Result<Seen> {
        let times = Histogram::new_with_bounds(1, 60_000_000, 3)?;
        Ok(Seen {
            times,
            refused: 0,
            stood: 0,
        })
    }

    fn ms(&self, quantile: f64) -> f64 {
        self.times.value_at_quantile(quantile) as f64 / 1e3
    }
}

/// A pair that bids at its pace, in each other's turn.
async fn bid(mut pair: Pair, every: Duration, seen: Arc<Mutex<Seen>>) {
    let mut turns = interval(every);
    loop {
        let due = turns.tick().await;
        let (_, verdict) = pair.bid().await;
        let (took, mut seen) = (due.elapsed(), seen.lock());
        seen.times.saturating_record(took.as_micros() as u64);
        seen.refused += u64::from(!verdict.is_ok_and(|verdict| verdict.ok));
    }
}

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
        said += &answer.json::<Value>().await?["warnings"].to_string();
    }
    Ok(said)
}

/// How long an auction's clock stood, ms, by its events after `after`, which moves on.
async fn stood(api: &Api, auction: &str, after: &mut u64) -> Result<u64> {
    let mut stood = 0;
    loop {
        let events = api.events(auction, *after, 1_000).await?.items;
        let Some(last) = events.last() else { return Ok(stood) };
        *after = last.seq;
        let held = events.iter().filter(|event| event.ty == "held");
        stood += held.filter_map(|event| event.dms).sum::<u64>();
        if events.len() < 1_000 {
            return Ok(stood);
        }
    }
}

/// Runs it; the figures as JSON.
pub(crate) async fn sides(options: &SidesOptions) -> Result<Value> {
    let (dir, cluster, api) = fresh(16).await?;
    let seen = Arc::new(Mutex::new(Seen::new()?));
    let http = reqwest::Client::builder()
        .timeout(PATIENCE)
        .redirect(reqwest::redirect::Policy::none())
        .build()?;
    let mut load = JoinSet::new();
    let every = Duration::from_secs_f64(options.pairs as f64 / options.per_s as f64);
    for n in 0..options.pairs {
        let seller = api.guest(&format!("seller{n}"), Role::Seller).await?.token;
        let auction = format!("s-{n}");
        open(&api.with_token(&seller), &auction, 3_600).await?;
        load.spawn(bid(
            Pair::new(&api, auction.clone(), n as usize).await?,
            every,
            seen.clone(),
        ));
        if n == 0 {
            load.spawn(wants(api.clone(), http.clone(), auction, seller));
        }
    }
    let mut told = vec![0; options.pairs as usize];
    let mut measure = async || -> Result<Seen> {
        let mut stands = async || -> Result<u64> {
            let mut longest = 0;
            for (n, after) in told.iter_mut().enumerate() {
                longest = stood(&api, &format!("s-{n}"), after).await?.max(longest);
            }
            Ok(longest)
        };
        stands().await?;
        *seen.lock() = Seen::new()?;
        sleep(Duration::from_secs(options.seconds)).await;
        let mut seen = seen.lock().clone();
        seen.stood = stands().await?;
        Ok(seen)
    };
    let (mut rows, mut refused) = (Vec::new(), 0);
    for round in 0..options.rounds {
        for name in SERVICES
            .into_iter()
            .filter(|name| options.only.iter().any(|only| only == name))
        {
            let service = Service::new(name, &options.services);
            for signal in [Signal::STOP, Signal::KILL] {
                sleep(SETTLES).await;
                let quiet = measure().await?;
                service.signal(signal)?;
                let began = Instant::now();
                let without = measure().await?;
                let missed = missed(&api, &http).await?;
                if signal == Signal::STOP {
                    service.signal(Signal::CONT)?;
                } else {
                    service.again().await?;
                }
                tracing::info!(round, name, ?signal, quiet = quiet.ms(0.99), without = without.ms(0.99), %missed, away = ?began.elapsed());
                refused += quiet.refused + without.refused;
                rows.push((name, quiet, without));
            }
        }
    }
    load.shutdown().await;
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop((cluster, dir));
    Ok(figures(options, &rows, refused))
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

fn figures(options: &SidesOptions, rows: &[Row], refused: u64) -> Value {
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
    let longest = |seen: fn(&Row) -> u64| rows.iter().map(seen).max();
    figures.insert("clock_stood_quiet_ms".into(), longest(|row| row.1.stood).into());
    figures.insert("clock_stood_without_ms".into(), longest(|row| row.2.stood).into());
    let felt = felt(rows);
    for what in &felt {
        tracing::error!("{what}");
    }
    let more = json!({"bench": "sides", "per_s": options.per_s, "pairs": options.pairs, "seconds": options.seconds, "rounds": options.rounds, "refused": refused,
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
        let mut seen = Seen::new().unwrap();
        seen.times.record(took * 1_000).unwrap();
        Seen { stood, ..seen }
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
