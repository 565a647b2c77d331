//! Probes the hot auction's shard: the latency of neighbouring auctions, the lateness of closes, and gaps between
//! commits.
//!
//! All auctions are created before measuring, with ids that hash to the shard. A close probe is an auction that closes
//! `PROBE_DURATION` after its seller starts it. The seller subscribes to it and compares the close with the deadline
//! from its open event.

use super::clock_offset::ClockOffset;
use crate::setup::{BidderPair, ids_in_shard, open_auction};
use anyhow::{Context as _, Result, ensure};
use client::{
    Api, Role, SeededRng, Socket, SocketEvent, SocketEvents, SocketOptions,
    wire::{Event, NewAuction},
};
use hdrhistogram::Histogram;
use parking_lot::Mutex;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{sync::Notify, task::JoinSet};

/// Pairs of bidders on neighbouring auctions, one auction each.
const NEIGHBOURS: usize = 4;
/// A neighbour's maximum think time.
const THINK_MS: u64 = 20;
/// How long a close probe is live. It is also a phase's warm-up, so that closes begin with the measurement.
const PROBE_DURATION: Duration = Duration::from_secs(2);
/// Interval between close probes.
const PROBE_INTERVAL: Duration = Duration::from_millis(200);
/// The seller must be the subscriber, because nobody else may follow a draft.
const PROBES_PER_SELLER: usize = 16;
/// How long to wait for outstanding closes after a phase.
const DRAIN_TIME: Duration = Duration::from_secs(15);

/// The results of one phase.
pub(super) struct PhaseResults {
    /// Latencies of the neighbours' bids, in microseconds.
    pub(super) bids: Histogram<u64>,
    /// Neighbours' bids that were not accepted.
    pub(super) failed: u64,
    /// Lateness of each close, in milliseconds.
    pub(super) late: Vec<f64>,
    /// Closes that were never observed.
    pub(super) missing: usize,
    /// Gaps between observed commits, in milliseconds.
    pub(super) gaps: Vec<f64>,
}

/// The observations of the current phase.
#[derive(Default)]
struct Observations {
    /// When a response or event showed a commit. There are a few hundred a second.
    entries: Vec<Instant>,
    /// Each close probe's deadline.
    due: BTreeMap<String, u64>,
    /// Lateness of each close so far.
    late: Vec<f64>,
    /// Close probes that have started and not closed.
    live: BTreeSet<String>,
}

struct Shared {
    seen: Mutex<Observations>,
    offset: Mutex<ClockOffset>,
    /// Notified when a close is observed.
    closed: Notify,
}

/// The neighbours and close probes in one shard.
pub(super) struct ShardProbe {
    id: u32,
    pairs: Vec<BidderPair>,
    /// Unstarted close probes with their sellers' clients, taken from the end.
    close_probes: Vec<(Api, String)>,
    shared: Arc<Shared>,
    /// The sellers' subscriptions, which end on drop.
    _watching: (Vec<Socket>, JoinSet<()>),
    stalled_before: u64,
}

impl ShardProbe {
    /// Creates neighbours and close probes in shard `id`, enough for two phases of length `phase`.
    pub(super) async fn open(api: &Api, id: u32, shards: u32, phase: Duration) -> Result<ShardProbe> {
        let mut ids = ids_in_shard(id, shards);
        let mut pairs = Vec::new();
        for n in 0..NEIGHBOURS {
            let auction = ids.next().context("an id")?;
            let seller = api.with_token(&api.guest(&format!("n{n}"), Role::Seller).await?.token);
            ensure!(
                open_auction(&seller, &auction, phase.as_secs() * 2 + 600).await? == id,
                "a neighbour is in an unexpected shard"
            );
            pairs.push(BidderPair::new(api, auction, n).await?);
        }
        let shared = Arc::new(Shared {
            seen: Mutex::default(),
            offset: Mutex::new(ClockOffset::new()),
            closed: Notify::new(),
        });
        let (mut close_probes, mut sockets, mut tasks) = (Vec::new(), Vec::new(), JoinSet::new());
        let probe_count = 2 * probes_per_phase(phase);
        while close_probes.len() < probe_count {
            let token = api.guest(&format!("q{}", sockets.len()), Role::Seller).await?.token;
            let seller = api.with_token(&token);
            let (socket, notices) = Socket::open(SocketOptions {
                nodes: api.nodes().to_vec(),
                first: sockets.len(),
                token: Some(token),
                ..SocketOptions::default()
            });
            tasks.spawn(watch(notices, shared.clone()));
            for auction in ids.by_ref().take(PROBES_PER_SELLER) {
                seller.create(&close_probe(&auction)).await?;
                socket.join(&auction).await;
                close_probes.push((seller.clone(), auction));
            }
            sockets.push(socket);
        }
        let mut shard = ShardProbe {
            id,
            pairs,
            close_probes,
            shared,
            _watching: (sockets, tasks),
            stalled_before: 0,
        };
        shard.stalled_before = shard.stalled_ms(api).await?;
        Ok(shard)
    }

    /// Runs the neighbours and close probes for a warm-up and then `phase`.
    pub(super) async fn phase(&mut self, phase: Duration) -> Result<PhaseResults> {
        *self.shared.seen.lock() = Observations::default();
        let from = Instant::now() + PROBE_DURATION;
        let until = from + phase;
        let mut bidders = JoinSet::new();
        for (n, pair) in std::mem::take(&mut self.pairs).into_iter().enumerate() {
            bidders.spawn(neighbour(pair, n, self.shared.clone(), from, until));
        }
        self.start_probes(probes_per_phase(phase)).await?;
        let mut found = PhaseResults {
            bids: Histogram::new(3)?,
            failed: 0,
            late: Vec::new(),
            missing: 0,
            gaps: Vec::new(),
        };
        while let Some(done) = bidders.join_next().await {
            let (pair, bids, failed) = done??;
            self.pairs.push(pair);
            found.bids.add(&bids)?;
            found.failed += failed;
        }
        let _ = tokio::time::timeout(DRAIN_TIME, self.all_closed()).await;
        let seen = std::mem::take(&mut *self.shared.seen.lock());
        found.missing = seen.live.len();
        found.late = seen.late;
        found.gaps = gaps(seen.entries, from, until);
        Ok(found)
    }

    /// Starts `count` close probes at a fixed rate, without waiting for responses.
    async fn start_probes(&mut self, count: usize) -> Result<()> {
        let mut tick = tokio::time::interval(PROBE_INTERVAL);
        let mut starts = JoinSet::new();
        for _ in 0..count {
            tick.tick().await;
            let (seller, auction) = self.close_probes.pop().context("ran out of close probes")?;
            self.shared.seen.lock().live.insert(auction.clone());
            starts.spawn(async move { seller.start(&auction).await });
        }
        while let Some(started) = starts.join_next().await {
            started?.context("a close probe failed to start")?;
        }
        Ok(())
    }

    async fn all_closed(&self) {
        loop {
            let closed = self.shared.closed.notified();
            if self.shared.seen.lock().live.is_empty() {
                return;
            }
            closed.await;
        }
    }

    /// How long the shard's clock has stalled since `open`: the highest value that any node reports.
    pub(super) async fn stalled_ms(&self, api: &Api) -> Result<u64> {
        let mut most = 0;
        for node in 0..api.nodes().len() {
            let shards = api.pinned(node).cluster().await?.shards;
            let ours = shards.iter().find(|shard| shard.id == self.id);
            most = most.max(ours.and_then(|shard| shard.held_total_ms).unwrap_or(0));
        }
        Ok(most - self.stalled_before.min(most))
    }
}

fn probes_per_phase(phase: Duration) -> usize {
    (phase.as_millis() / PROBE_INTERVAL.as_millis()).max(1) as usize
}

fn close_probe(id: &str) -> NewAuction {
    NewAuction {
        id: Some(id.into()),
        title: id.into(),
        currency: "KRW".into(),
        start_price: 100,
        increments: Some(vec![[0, 1]]),
        duration_ms: PROBE_DURATION.as_millis() as u64,
        guests: Some(true),
        ..NewAuction::default()
    }
}

/// Bids until `until`. Returns the pair, its latencies and the number of bids not accepted.
async fn neighbour(
    mut pair: BidderPair,
    n: usize,
    shared: Arc<Shared>,
    from: Instant,
    until: Instant,
) -> Result<(BidderPair, Histogram<u64>, u64)> {
    let (mut bids, mut failed, mut rng) = (Histogram::new(3)?, 0, SeededRng::new(n as u64));
    loop {
        let called = Instant::now();
        if called >= until {
            return Ok((pair, bids, failed));
        }
        let (_, verdict) = pair.bid().await;
        let now = Instant::now();
        let accepted = verdict.ok().filter(|verdict| verdict.ok);
        if let Some(verdict) = &accepted {
            shared.offset.lock().acked(called, verdict.ct);
            shared.seen.lock().entries.push(now);
        }
        // Count bids that complete after the phase too, because they belong to the tail.
        match accepted {
            Some(_) if called >= from => bids.record((now - called).as_micros() as u64)?,
            None if called >= from => failed += 1,
            _ => {}
        }
        tokio::time::sleep(Duration::from_millis(rng.below(THINK_MS))).await;
    }
}

/// Handles the notifications of a seller's close probes.
async fn watch(mut notices: SocketEvents, shared: Arc<Shared>) {
    while let Some(notice) = notices.recv().await {
        match notice {
            SocketEvent::Event { a, event, at } => shared.event(&a, &event, at),
            // After lagging or reconnecting, a snapshot replaces the missed events.
            SocketEvent::Snap { a, auction, at, .. } => {
                if let Some(ends_at) = auction.ends_at {
                    shared.seen.lock().due.insert(a.clone(), ends_at);
                }
                if auction.is_closed() {
                    shared.close(&a, at);
                }
            }
            _ => {}
        }
    }
}

impl Shared {
    fn event(&self, a: &str, event: &Event, at: Instant) {
        {
            let mut seen = self.seen.lock();
            seen.entries.push(at);
            if event.ty == "open" {
                seen.due.insert(a.into(), event.ends_at);
            }
        }
        if event.ty == "close" {
            self.close(a, at);
        }
    }

    fn close(&self, a: &str, at: Instant) {
        {
            let mut seen = self.seen.lock();
            let due = seen.due.get(a).copied();
            // Ignore a close that is repeated after a resume.
            if !seen.live.remove(a) {
                return;
            }
            let late = due.and_then(|due| self.offset.lock().late(due, at));
            seen.late.extend(late);
        }
        self.closed.notify_waiters();
    }
}

/// Gaps in milliseconds between consecutive observations, including the phase's start and end.
fn gaps(mut commits: Vec<Instant>, from: Instant, until: Instant) -> Vec<f64> {
    commits.retain(|at| (from..=until).contains(at));
    commits.extend([from, until]);
    commits.sort_unstable();
    let pairs = commits.windows(2);
    pairs.map(|pair| (pair[1] - pair[0]).as_secs_f64() * 1e3).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_include_the_ends_of_the_phase() {
        let zero = Instant::now();
        let at = |ms| zero + Duration::from_millis(ms);
        for (what, commits, expected) in [
            ("nothing seen", vec![], vec![1000.0]),
            ("out of order", vec![at(1500), at(1100)], vec![100.0, 400.0, 500.0]),
            (
                "outside the phase",
                vec![at(10), at(1900), at(5000)],
                vec![900.0, 100.0],
            ),
        ] {
            let found: Vec<f64> = gaps(commits, at(1000), at(2000)).iter().map(|ms| ms.round()).collect();
            assert_eq!(found, expected, "{what}");
        }
    }
}
