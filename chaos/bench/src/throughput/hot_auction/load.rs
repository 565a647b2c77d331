//! A load process of the hot-auction benchmark. It runs a share of the bidders, each on its own socket.
//!
//! ```text
//!   harness            this process                            edges
//!     | {config} ------->| signs in, opens sockets -------------->|
//!     | <--- ready       |                                        |
//!     | go ------------->| warm-up, then the measured time  <====>|
//!     | <--- {results}   |
//! ```
//!
//! A bidder has up to `in_flight` bids in flight. Most are deliberately too low. The rest slightly exceed the latest
//! price that this process has seen, and many of those arrive too late, as in a real crowd. Only `watching` bidders
//! subscribe to events. Prices come from verdicts.

use anyhow::{Context as _, Result, ensure};
use client::{Api, ApiOptions, BidError, Role, SeededRng, Socket, SocketEvent, SocketOptions, wire::Verdict};
use futures_util::{StreamExt as _, TryStreamExt as _};
use hdrhistogram::Histogram;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    task::JoinSet,
};

/// Bidders that are set up concurrently.
const SETUP_CONCURRENCY: usize = 64;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for bids in flight at the end.
const DRAIN_TIME: Duration = Duration::from_secs(5);
/// Upper bound of what a competitive bid adds to the minimum.
const MAX_RAISE: u64 = 20;

/// This process's configuration, read from stdin as one line of JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LoadConfig {
    pub(super) nodes: Vec<String>,
    pub(super) auction: String,
    /// Index of the first bidder, which determines names and seeds.
    pub(super) first: usize,
    pub(super) bidders: usize,
    /// How many bidders subscribe to the auction's events.
    pub(super) watching: usize,
    pub(super) in_flight: usize,
    pub(super) hopeless_percent: u64,
    /// Mean think time between a response and the next bid.
    pub(super) think_ms: u64,
    pub(super) warm_ms: u64,
    pub(super) measure_ms: u64,
}

/// This process's results, printed as its last line.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct LoadResults {
    /// Verdicts by code (`accepted`, `low`, …), and bids without one (`unknown`, `unfinished`, a problem's code).
    pub(super) outcomes: BTreeMap<String, u64>,
    /// Verdict latencies, as (microseconds, count).
    pub(super) micros: Vec<(u64, u64)>,
    /// Events received by the subscribed bidders.
    pub(super) events: u64,
}

/// State shared by the bidders of this process.
struct LoadState {
    config: LoadConfig,
    min_bid: AtomicU64,
    events: AtomicU64,
    counted: Mutex<(BTreeMap<String, u64>, Histogram<u64>)>,
}

/// Longer latencies are clamped to this.
const MAX_LATENCY_US: u64 = 60_000_000;

/// An empty latency histogram. It needs explicit bounds, because `saturating_record` does not resize.
fn histogram() -> Result<Histogram<u64>> {
    Ok(Histogram::new_with_bounds(1, MAX_LATENCY_US, 3)?)
}

/// Runs the load process and returns its results. `print` writes a line to stdout.
pub(crate) async fn load(print: fn(&str)) -> Result<serde_json::Value> {
    let mut stdin = BufReader::new(tokio::io::stdin()).lines();
    let config = stdin
        .next_line()
        .await?
        .context("this command is internal to `chaos bench hot-auction`")?;
    let config: LoadConfig = serde_json::from_str(&config)?;
    let state = Arc::new(LoadState {
        min_bid: AtomicU64::new(1),
        events: AtomicU64::new(0),
        counted: Mutex::new((BTreeMap::new(), histogram()?)),
        config,
    });
    let sockets = open(&state).await?;
    print("ready");
    ensure!(stdin.next_line().await?.as_deref() == Some("go"), "the harness is gone");
    let from = Instant::now() + Duration::from_millis(state.config.warm_ms);
    let until = from + Duration::from_millis(state.config.measure_ms);
    let mut tasks = JoinSet::new();
    for (n, socket) in sockets.iter().enumerate() {
        for slot in 0..state.config.in_flight {
            let rng = SeededRng::new((state.config.first + n) as u64).fork(slot as u64);
            tasks.spawn(bid(state.clone(), socket.clone(), rng, from, until));
        }
    }
    while let Some(done) = tasks.join_next().await {
        done?;
    }
    Ok(serde_json::to_value(state.counted())?)
}

/// Signs in and connects all bidders, spread over the edges.
async fn open(state: &Arc<LoadState>) -> Result<Vec<Socket>> {
    let api = Api::new(ApiOptions {
        nodes: state.config.nodes.clone(),
        first: state.config.first,
        ..ApiOptions::default()
    })?;
    let config = &state.config;
    let one = |n: usize| {
        let (api, state, number) = (api.clone(), state.clone(), config.first + n);
        async move {
            let token = Some(api.guest(&format!("c{number}"), Role::Bidder).await?.token);
            let (socket, mut notices) = Socket::open(SocketOptions {
                nodes: state.config.nodes.clone(),
                first: number,
                token,
                // Frequent pings would add load of their own, and verdicts already show that a connection is alive.
                ping_every: Duration::from_secs(10),
                silence_max: Duration::from_secs(30),
                seed: number as u64,
                ..SocketOptions::default()
            });
            let opened = tokio::time::timeout(CONNECT_TIMEOUT, async {
                while !matches!(notices.recv().await, Some(SocketEvent::Opened { .. }) | None) {}
            });
            opened
                .await
                .with_context(|| format!("bidder {number} failed to connect"))?;
            if n < state.config.watching {
                socket.join(&state.config.auction).await;
                tokio::spawn(count_events(state, notices));
            }
            anyhow::Ok(socket)
        }
    };
    let all = futures_util::stream::iter(0..config.bidders).map(one);
    all.buffer_unordered(SETUP_CONCURRENCY).try_collect().await
}

async fn count_events(state: Arc<LoadState>, mut notices: client::SocketEvents) {
    while let Some(notice) = notices.recv().await {
        if matches!(notice, SocketEvent::Event { .. }) {
            state.events.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// Keeps one bid in flight, with think time in between, until `until`.
async fn bid(state: Arc<LoadState>, socket: Socket, mut rng: SeededRng, from: Instant, until: Instant) {
    let config = &state.config;
    // Stagger the start.
    let spread = config.think_ms.max(100);
    tokio::time::sleep(Duration::from_millis(rng.below(spread))).await;
    loop {
        let called = Instant::now();
        if called >= until {
            return;
        }
        let least = state.min_bid.load(Ordering::Relaxed);
        let hopeless = rng.chance(config.hopeless_percent);
        let amount = if hopeless {
            least.saturating_sub(1).max(1)
        } else {
            least + rng.below(MAX_RAISE)
        };
        let id = rng.id("s-");
        let last = tokio::time::Instant::from_std(until + DRAIN_TIME);
        let response = tokio::time::timeout_at(last, socket.bid(&config.auction, amount, &id)).await;
        let now = Instant::now();
        if let Ok(Ok(verdict)) = &response {
            state.min_bid.fetch_max(verdict.least, Ordering::Relaxed);
        }
        if called >= from && (now <= until || response.is_err()) {
            state.count(response.ok(), now - called);
        }
        if config.think_ms > 0 {
            tokio::time::sleep(Duration::from_millis(rng.between(0, 2 * config.think_ms))).await;
        }
    }
}

impl LoadState {
    fn counted(&self) -> LoadResults {
        let counted = self.counted.lock();
        let recorded = counted.1.iter_recorded();
        LoadResults {
            outcomes: counted.0.clone(),
            micros: recorded.map(|v| (v.value_iterated_to(), v.count_at_value())).collect(),
            events: self.events.load(Ordering::Relaxed),
        }
    }

    fn count(&self, response: Option<Result<Verdict, BidError>>, took: Duration) {
        let mut counted = self.counted.lock();
        let outcome = match response {
            Some(Ok(verdict)) => {
                counted.1.saturating_record(took.as_micros() as u64);
                verdict.code.unwrap_or_else(|| "accepted".into())
            }
            Some(Err(BidError::Refused(problem))) => problem.code,
            Some(Err(BidError::Full)) => "full".into(),
            Some(Err(BidError::Unknown | BidError::Closed)) => "unknown".into(),
            None => "unfinished".into(),
        };
        *counted.0.entry(outcome).or_default() += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_are_counted_by_code_and_latency() {
        let state = LoadState {
            config: LoadConfig {
                nodes: Vec::new(),
                auction: String::new(),
                first: 0,
                bidders: 0,
                watching: 0,
                in_flight: 1,
                hopeless_percent: 0,
                think_ms: 0,
                warm_ms: 0,
                measure_ms: 0,
            },
            min_bid: AtomicU64::new(1),
            events: AtomicU64::new(3),
            counted: Mutex::new((BTreeMap::new(), histogram().unwrap())),
        };
        let verdict = |code: Option<&str>| Verdict {
            ok: code.is_none(),
            code: code.map(Into::into),
            ..Verdict::default()
        };
        for ms in [2, 300, 4_000] {
            state.count(Some(Ok(verdict(Some("low")))), Duration::from_millis(ms));
        }
        state.count(Some(Ok(verdict(None))), Duration::from_secs(3_600));
        state.count(Some(Err(BidError::Unknown)), Duration::from_secs(1));
        state.count(None, Duration::from_secs(1));
        let counted = state.counted();
        let outcomes = [("accepted", 1), ("low", 3), ("unfinished", 1), ("unknown", 1)];
        assert_eq!(counted.outcomes, outcomes.map(|(code, n)| (code.to_owned(), n)).into());
        let expected = [2_000, 300_000, 4_000_000, MAX_LATENCY_US];
        assert_eq!(counted.micros.len(), expected.len(), "{:?}", counted.micros);
        for ((micros, times), expected) in counted.micros.iter().zip(expected) {
            let off = micros.abs_diff(expected) as f64 / expected as f64;
            assert!(off < 0.001 && *times == 1, "{micros} us, {expected} expected");
        }
        assert_eq!(counted.events, 3);
    }
}
