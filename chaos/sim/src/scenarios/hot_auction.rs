//! Scenario: one hot auction saturates a healthy shard, and must not delay the other auctions in it.
//!
//! ```text
//!   CROWD closed-loop clients ------> hot queue   |||||||||||||||  \
//!   one occasional bidder each -----> six others  |                 > --> one entry of WINDOW commands per round trip
//!                                                 (fair queuing)   /
//! ```
//!
//! The simulated latency (1-4 ms per hop, up to 2 ms per disk write) and the window limit the shard to a few thousand
//! bids a second, and the clients offer several times that. CPU cost is not simulated: `chaos run
//! chaos/plans/neighbours.toml` covers it on real machines.
//!
//! | check | property | guarantee |
//! |---|---|---|
//! | T1 | a neighbour's bid waits only for the entry in flight and its own; only the hot auction's bids are shed | G7 |
//! | T2 | every close, including the hot auction's, commits within 100 ms of its deadline | G4 |
//! | T3 | the shard clock loses no time, and entries commit at the tick rate | G4 |
//!
//! `mutants` has two mutants for these checks: serving the longest queue first, and unbounded queues.
//!
//! Clients call the leader directly, and there are no faults. `run` covers edges and faults.

use super::idle_power_loss::ROUND_TRIP_MS;
use crate::{
    check::convert,
    check::replicas,
    outcome::RunOutcome,
    workload::clients::{self, MIN_INC, START_PRICE},
    world::{
        cluster::Cluster,
        messages::MessageStore,
        node::{NodeSpec, Observations},
    },
};
use auction::{Action, Actor, AuctionId, Command, EventKind, FeedItem, Id, Reply, Rights};
use client::SeededRng;
use futures_util::StreamExt;
use parking_lot::Mutex;
use placement::ShardId;
use raft_store::{Host, clock, proposer::fair_queue};
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeMap,
    fmt::Write as _,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::time::Instant;

const NODES: u64 = 3;
const SHARD: ShardId = ShardId(1);
const NEIGHBOURS: u64 = 6;
/// Clients of the hot auction, each with one bid in flight.
const HOT_BIDDERS: u64 = 1_000;
/// Maximum number of commands in flight, and per entry.
const WINDOW: usize = 32;
/// Deadline for the shard to reach its preferred leader.
const SETTLE_DEADLINE_MS: u64 = 60_000;
/// How long the neighbours run before the load starts.
const BASELINE_MS: u64 = 1_000;
/// Duration of the hot auction. Most neighbours close earlier.
const HOT_MS: u64 = 5_000;
/// Maximum delay of a close (G4).
const CLOSE_DELAY_MAX_MS: u64 = 100;
/// Time that a healthy shard's clock may appear to lose: one polling interval at each end of the measurement.
const CLOCK_SLACK_MS: u64 = 20;

/// Measurements and violations, shared by all tasks.
#[derive(Default)]
struct Measurements {
    /// The amount of the next bid on the hot auction.
    next_amount: AtomicU64,
    under_load: AtomicBool,
    /// Bids on the hot auction that got a verdict. `shed` counts those that were shed.
    decided: AtomicU64,
    shed: AtomicU64,
    /// The neighbours' accepted bids that were sent during the load.
    accepted_under_load: AtomicU64,
    /// The highest bid latency of any neighbour before and during the load, in ms.
    max_latency_ms: Mutex<[u64; 2]>,
    /// The delay of each close, in ms.
    close_delays: Mutex<BTreeMap<AuctionId, u64>>,
    violations: Mutex<Vec<String>>,
}

impl Measurements {
    fn report(&self, what: String) {
        let mut violations = self.violations.lock();
        if violations.len() < 20 {
            violations.push(what);
        }
    }
}

struct HotAuction {
    cluster: Cluster,
    rng: SeededRng,
    stats: Arc<Measurements>,
    /// Baseline for T3: a simulation time and the shard time at that moment, in ms.
    since: Option<(u64, u64)>,
}

/// Runs the scenario for one seed. Call it once per process, on a new thread, after `libc_shim::enable`.
pub(crate) fn run(seed: u64) -> RunOutcome {
    raft_store::testing::start_simulation();
    let mut scenario = HotAuction::new(seed);
    if let Err(reason) = scenario.run() {
        scenario.stats.report(reason);
    }
    let (text, violations) = (scenario.summary(), scenario.stats.violations.lock().clone());
    let mut trace = Sha256::new();
    trace.update(&text);
    let bids = scenario.stats.decided.load(Ordering::Relaxed);
    RunOutcome {
        bids,
        ..RunOutcome::of_scenario(scenario.cluster.now_ms, trace, text, &violations)
    }
}

impl HotAuction {
    fn new(seed: u64) -> HotAuction {
        let rng = SeededRng::new(seed);
        let (messages, observations) = (MessageStore::default(), Arc::new(Observations::default()));
        let specs = (1..=NODES).map(|node| NodeSpec {
            proposer: fair_queue::QueueOptions {
                max_in_flight: WINDOW,
                max_batch: WINDOW,
                ..fair_queue::QueueOptions::default()
            },
            ..NodeSpec::new(node, NODES, SHARD.0, &rng, &messages, &observations)
        });
        HotAuction {
            cluster: Cluster::new(seed, specs),
            rng: rng.fork(7),
            stats: Arc::default(),
            since: None,
        }
    }

    fn run_until(&mut self, ms: u64, what: &str, condition: impl Fn(&HotAuction) -> bool) -> Result<(), String> {
        let deadline = self.cluster.now_ms + ms;
        while !condition(self) {
            if self.cluster.now_ms >= deadline {
                return Err(format!("{what}: timed out after {ms} ms"));
            }
            self.cluster.tick_without_exits()?;
            self.check_clock();
        }
        Ok(())
    }

    fn run(&mut self) -> Result<(), String> {
        for at in 0..NODES as usize {
            self.cluster.boot(at).map_err(|error| error.to_string())?;
        }
        self.run_until(SETTLE_DEADLINE_MS, "S1: waiting for the preferred leader", |scenario| {
            scenario.leader().is_some()
        })?;
        let leader = self.leader().unwrap_or_default();
        self.stats.next_amount.store(START_PRICE, Ordering::Relaxed);
        for n in 0..NEIGHBOURS {
            let (lot, duration_ms) = (parse_id(&format!("lot-{n}")), self.rng.between(2_500, HOT_MS + 1_500));
            let (stats, rng) = (self.stats.clone(), self.rng.fork(n));
            self.cluster.spawn(leader, move |host| async move {
                create_and_start(&host, &stats, &lot, duration_ms).await;
                tokio::spawn(measure_close(host.clone(), stats.clone(), lot.clone()));
                bid_on_neighbour(&host, &stats, &lot, rng).await;
            });
        }
        self.run_until(
            2 * BASELINE_MS,
            "T3: waiting for the clock to run for a second",
            |scenario| scenario.baseline_is_over(),
        )?;
        self.stats.under_load.store(true, Ordering::Relaxed);
        let stats = self.stats.clone();
        self.cluster.spawn(leader, move |host| async move {
            let hot = parse_id("hot");
            create_and_start(&host, &stats, &hot, HOT_MS).await;
            tokio::spawn(measure_close(host.clone(), stats.clone(), hot.clone()));
            for n in 0..HOT_BIDDERS {
                tokio::spawn(bid_on_hot(host.clone(), stats.clone(), hot.clone(), n));
            }
        });
        // Bids can only shorten the neighbours' auctions, so the configured durations bound this wait.
        self.run_until(HOT_MS + 3_000, "T2: waiting for all auctions to close", |scenario| {
            scenario.stats.close_delays.lock().len() as u64 == NEIGHBOURS + 1
        })?;
        self.check_limits();
        replicas::compare(&mut self.cluster)
    }

    /// The index of the shard's leader, once all nodes agree that it is the preferred one.
    fn leader(&self) -> Option<usize> {
        let preferred = |_, host: &Host| {
            let preferred = host.map().borrow().preferred_leader(SHARD);
            let mut leaders = host.leaders().into_iter();
            preferred.filter(|_| leaders.any(|(shard, _, leader)| shard == SHARD && leader == preferred))
        };
        let agreed: Option<Vec<_>> = self
            .cluster
            .query_hosts(preferred)
            .into_iter()
            .map(Option::flatten)
            .collect();
        Some(agreed?.first()?.0 as usize - 1)
    }

    fn baseline_is_over(&self) -> bool {
        self.since
            .is_some_and(|(since, _)| self.cluster.now_ms >= since + BASELINE_MS)
    }

    /// T3: checks that entries commit at the tick rate, and that the shard clock keeps up with simulation time.
    fn check_clock(&mut self) {
        let reading = |_, host: &Host| host.clock_readings().into_iter().find(|reading| reading.shard == SHARD);
        let Some(reading) = self.cluster.query_hosts(reading).into_iter().flatten().flatten().next() else {
            return;
        };
        if !reading.has_timers {
            return;
        }
        let now = self.cluster.now_ms;
        // Measure from the clock's first advance, because it is stopped during a new epoch's grace period.
        let moved = self.since.filter(|(_, at)| *at != reading.now.0);
        let (since, at) = moved.unwrap_or((now, reading.now.0));
        self.since = Some((since, at));
        let (real, clock) = (now - since, reading.now.0 - at);
        if real > clock + CLOCK_SLACK_MS {
            self.stats
                .report(format!("T3: at {now} the clock has lost {} ms", real - clock));
        }
        let old = reading.now.since(reading.top);
        let pace = 2 * clock::ClockOptions::default().tick_ms;
        if old > pace {
            self.stats.report(format!(
                "T3: at {now} the newest entry is {old} ms old; the limit is {pace}"
            ));
        }
    }

    fn check_limits(&self) {
        let [baseline, loaded] = *self.stats.max_latency_ms.lock();
        // One round trip for the entry in flight, one for the bid's own entry, and one polling interval.
        let limit = 2 * ROUND_TRIP_MS + clock::ClockOptions::default().poll_ms;
        if self.stats.accepted_under_load.load(Ordering::Relaxed) == 0 {
            self.stats
                .report("T1: no neighbour's bid was accepted under load".into());
        }
        if loaded > limit {
            let what =
                format!("T1: a neighbour's bid waited {loaded} ms; the limit is {limit}, and the baseline {baseline}");
            self.stats.report(what);
        }
        for (auction, late) in self
            .stats
            .close_delays
            .lock()
            .iter()
            .filter(|(_, late)| **late > CLOSE_DELAY_MAX_MS)
        {
            self.stats.report(format!("T2: {auction} closed {late} ms late"));
        }
        if self.stats.shed.load(Ordering::Relaxed) == 0 {
            self.stats
                .report("T1: no bid was shed, so the load did not saturate the shard".into());
        }
    }

    fn summary(&self) -> String {
        let (stats, mut text) = (&self.stats, String::new());
        let [baseline, loaded] = *stats.max_latency_ms.lock();
        let (decided, shed) = (
            stats.decided.load(Ordering::Relaxed),
            stats.shed.load(Ordering::Relaxed),
        );
        let _ = writeln!(
            text,
            "longest bid on other auctions: {baseline} ms without load, {loaded} ms under load"
        );
        let _ = writeln!(text, "bids on the hot auction: {decided} decided, {shed} shed");
        let _ = writeln!(text, "close delays in ms: {:?}", stats.close_delays.lock());
        text
    }
}

fn parse_id(name: &str) -> AuctionId {
    Id::parse(name).unwrap_or_else(|| unreachable!("{name:?} is an id"))
}

async fn submit(host: &Host, lot: &AuctionId, who: &str, id: &str, action: Action) -> Reply {
    let epoch = host.map().borrow().epoch;
    let command = Command {
        auction: lot.clone(),
        actor: Actor {
            id: parse_id(who),
            rights: Rights::MEMBER.and(Rights::BIDDER).and(Rights::SELLER),
        },
        id: Some(parse_id(id)),
        first_sent: None,
        action,
    };
    host.submit(SHARD, epoch, command).await
}

async fn create_and_start(host: &Host, stats: &Measurements, lot: &AuctionId, duration_ms: u64) {
    let mut definition = clients::definition(&parse_id("seller"), duration_ms);
    // Disable the rush rule for the hot auction, so that bids do not shorten it.
    definition.terms.time.rush = definition.terms.time.rush.filter(|_| lot.as_str() != "hot");
    let create = Action::Create(Box::new(definition));
    for (id, action) in [("create", create), ("start", Action::Start { schedule_version: None })] {
        let reply = submit(host, lot, "seller", &format!("{id}-{lot}"), action).await;
        if !matches!(&reply, Reply::Verdict(verdict) if verdict.outcome.is_ok()) {
            stats.report(format!("S1: {id} of {lot}: {reply:?}"));
        }
    }
}

/// Bids on a neighbouring auction until it closes, and records the latency.
async fn bid_on_neighbour(host: &Host, stats: &Measurements, lot: &AuctionId, mut rng: SeededRng) {
    let mut price = START_PRICE;
    for turn in 0.. {
        tokio::time::sleep(Duration::from_millis(rng.between(10, 90))).await;
        let (under_load, sent) = (stats.under_load.load(Ordering::Relaxed), Instant::now());
        let (who, amount) = (["ann", "bob"][turn % 2], price + MIN_INC);
        let reply = submit(host, lot, who, &format!("{lot}-{turn}"), Action::Bid { amount }).await;
        let Reply::Verdict(verdict) = reply else {
            stats.report(format!("T1: a bid on {lot} got {reply:?}"));
            return;
        };
        if under_load && verdict.outcome.is_ok() {
            stats.accepted_under_load.fetch_add(1, Ordering::Relaxed);
        }
        let longest = &mut stats.max_latency_ms.lock()[usize::from(under_load)];
        *longest = (*longest).max(sent.elapsed().as_millis() as u64);
        if convert::is_closed(verdict.phase) {
            return;
        }
        price = verdict.price;
    }
}

/// A closed-loop client that bids on the hot auction until it closes.
async fn bid_on_hot(host: Host, stats: Arc<Measurements>, hot: AuctionId, n: u64) {
    let who = format!("one-{n}");
    loop {
        let amount = stats.next_amount.fetch_add(MIN_INC, Ordering::Relaxed);
        match submit(&host, &hot, &who, &format!("{who}-{amount}"), Action::Bid { amount }).await {
            Reply::Verdict(verdict) if convert::is_closed(verdict.phase) => return,
            Reply::Verdict(_) => drop(stats.decided.fetch_add(1, Ordering::Relaxed)),
            Reply::Busy { retry_after_ms } => {
                stats.shed.fetch_add(1, Ordering::Relaxed);
                tokio::time::sleep(Duration::from_millis(retry_after_ms.into())).await;
            }
            other => return stats.report(format!("T1: a bid on the hot auction got {other:?}")),
        }
    }
}

/// Records the delay of an auction's close: the shard time at which the event is delivered, minus its timestamp.
async fn measure_close(host: Host, stats: Arc<Measurements>, lot: AuctionId) {
    let Ok(mut feed) = host.subscribe(SHARD, &lot, None).await else {
        return stats.report(format!("S1: failed to subscribe to {lot}"));
    };
    while let Some(item) = feed.next().await {
        let FeedItem::Event(event) = item else { continue };
        if let EventKind::Close { .. } = event.kind {
            let now = host.clock_readings().into_iter().find(|reading| reading.shard == SHARD);
            let Some(now) = now else {
                return stats.report(format!("T3: no clock reading when {lot} closed"));
            };
            stats.close_delays.lock().insert(lot, now.now.since(event.shard_time));
            return;
        }
    }
}
