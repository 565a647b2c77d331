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
//! `plants` has two mutants for these checks: serving the longest queue first, and unbounded queues.
//!
//! Clients call the leader directly, and there are no faults. `run` covers edges and faults.

use super::{
    cluster::Cluster,
    dark::TRIP_MS,
    mail::Post,
    node::{Start, Witness},
    people::{self, MIN_INC, START_PRICE},
    run, words,
};
use auction::{Action, Actor, AuctionId, Command, EventKind, FeedItem, Id, Reply, Rights};
use client::Dice;
use futures_util::StreamExt;
use parking_lot::Mutex;
use placement::ShardId;
use raft_store::{Host, clock, clock::lanes};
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
const CROWD: u64 = 1_000;
/// Maximum number of commands in flight, and per entry.
const WINDOW: usize = 32;
/// Deadline for the shard to reach its preferred leader.
const SETTLED_MS: u64 = 60_000;
/// How long the neighbours run before the load starts.
const QUIET_MS: u64 = 1_000;
/// Duration of the hot auction. Most neighbours close earlier.
const HOT_MS: u64 = 5_000;
/// Maximum delay of a close (G4).
const CLOSE_MS: u64 = 100;
/// Time that a healthy shard's clock may appear to lose: one polling interval at each end of the measurement.
const LOST_MS: u64 = 20;

/// Measurements and violations, shared by all tasks.
#[derive(Default)]
struct Board {
    /// The amount of the next bid on the hot auction.
    next: AtomicU64,
    stormy: AtomicBool,
    /// Bids on the hot auction that got a verdict. `busy` counts those that were shed.
    judged: AtomicU64,
    busy: AtomicU64,
    /// The highest bid latency of any neighbour before and during the load, in ms.
    waits: Mutex<[u64; 2]>,
    /// The delay of each close, in ms.
    closes: Mutex<BTreeMap<AuctionId, u64>>,
    findings: Mutex<Vec<String>>,
}

impl Board {
    fn find(&self, what: String) {
        let mut findings = self.findings.lock();
        if findings.len() < 20 {
            findings.push(what);
        }
    }
}

struct Storm {
    cluster: Cluster,
    dice: Dice,
    board: Arc<Board>,
    /// Baseline for T3: a simulation time and the shard time at that moment, in ms.
    since: Option<(u64, u64)>,
}

/// Runs the scenario for one seed. Call it once per process, on a new thread, after `doors::begin`.
pub(super) fn run(seed: u64) -> run::Outcome {
    raft_store::sim::begin();
    let mut storm = Storm::new(seed);
    if let Err(why) = storm.act() {
        storm.board.find(why);
    }
    let (text, findings) = (storm.tell(), storm.board.findings.lock().clone());
    let mut trace = Sha256::new();
    trace.update(&text);
    let bids = storm.board.judged.load(Ordering::Relaxed);
    run::Outcome {
        bids,
        ..run::Outcome::of_scene(storm.cluster.now_ms, trace, text, &findings)
    }
}

impl Storm {
    fn new(seed: u64) -> Storm {
        let dice = Dice::new(seed);
        let (post, witness) = (Post::default(), Arc::new(Witness::default()));
        let starts = (1..=NODES).map(|node| Start {
            lanes: lanes::Options {
                window: WINDOW,
                entry_max: WINDOW,
                ..lanes::Options::default()
            },
            ..Start::new(node, NODES, SHARD.0, &dice, &post, &witness)
        });
        Storm {
            cluster: Cluster::new(seed, starts),
            dice: dice.fork(7),
            board: Arc::default(),
            since: None,
        }
    }

    fn until(&mut self, ms: u64, what: &str, so: impl Fn(&Storm) -> bool) -> Result<(), String> {
        let until = self.cluster.now_ms + ms;
        while !so(self) {
            if self.cluster.now_ms >= until {
                return Err(format!("{what} not within {ms} ms"));
            }
            self.cluster.calm_tick()?;
            self.pace();
        }
        Ok(())
    }

    fn act(&mut self) -> Result<(), String> {
        for at in 0..NODES as usize {
            self.cluster.boot(at).map_err(|error| error.to_string())?;
        }
        self.until(SETTLED_MS, "S1: led from home", |storm| storm.leader().is_some())?;
        let leader = self.leader().unwrap_or_default();
        self.board.next.store(START_PRICE, Ordering::Relaxed);
        for n in 0..NEIGHBOURS {
            let (lot, lasts) = (lot(&format!("lot-{n}")), self.dice.between(2_500, HOT_MS + 1_500));
            let (board, dice) = (self.board.clone(), self.dice.fork(n));
            self.cluster.spawn(leader, move |host| async move {
                sell(&host, &board, &lot, lasts).await;
                tokio::spawn(watch(host.clone(), board.clone(), lot.clone()));
                neighbour(&host, &board, &lot, dice).await;
            });
        }
        self.until(2 * QUIET_MS, "T3: a second of the clock", |storm| storm.quiet_is_over())?;
        self.board.stormy.store(true, Ordering::Relaxed);
        let board = self.board.clone();
        self.cluster.spawn(leader, move |host| async move {
            let hot = lot("hot");
            sell(&host, &board, &hot, HOT_MS).await;
            tokio::spawn(watch(host.clone(), board.clone(), hot.clone()));
            for n in 0..CROWD {
                tokio::spawn(crowd(host.clone(), board.clone(), hot.clone(), n));
            }
        });
        // Bids can only shorten the neighbours' auctions, so the configured durations bound this wait.
        self.until(HOT_MS + 3_000, "T2: all closed", |storm| {
            storm.board.closes.lock().len() as u64 == NEIGHBOURS + 1
        })?;
        self.judge();
        Ok(())
    }

    /// The index of the shard's leader, once all nodes agree that it is the preferred one.
    fn leader(&self) -> Option<usize> {
        let home = |_, host: &Host| {
            let home = host.map().borrow().preferred_leader(SHARD);
            let mut leaders = host.leaders().into_iter();
            home.filter(|_| leaders.any(|(shard, _, leader)| shard == SHARD && leader == home))
        };
        let homes: Option<Vec<_>> = self.cluster.ask(home).into_iter().map(Option::flatten).collect();
        Some(homes?.first()?.0 as usize - 1)
    }

    fn quiet_is_over(&self) -> bool {
        self.since
            .is_some_and(|(since, _)| self.cluster.now_ms >= since + QUIET_MS)
    }

    /// T3: checks that entries commit at the tick rate, and that the shard clock keeps up with simulation time.
    fn pace(&mut self) {
        let reading = |_, host: &Host| host.readings().into_iter().find(|reading| reading.shard == SHARD);
        let Some(reading) = self.cluster.ask(reading).into_iter().flatten().flatten().next() else {
            return;
        };
        if !reading.timers {
            return;
        }
        let now = self.cluster.now_ms;
        // Measure from the clock's first advance, because it is stopped during a new epoch's grace period.
        let moved = self.since.filter(|(_, at)| *at != reading.now.0);
        let (since, at) = moved.unwrap_or((now, reading.now.0));
        self.since = Some((since, at));
        let (real, clock) = (now - since, reading.now.0 - at);
        if real > clock + LOST_MS {
            self.board
                .find(format!("T3: at {now} the clock has lost {} ms", real - clock));
        }
        let old = reading.now.since(reading.top);
        let pace = 2 * clock::Options::default().beat_ms;
        if old > pace {
            self.board.find(format!(
                "T3: at {now} the newest entry is {old} ms old, {pace} are allowed"
            ));
        }
    }

    fn judge(&self) {
        let [quiet, beside] = *self.board.waits.lock();
        // One round trip for the entry in flight, one for the bid's own entry, and one polling interval.
        let most = 2 * TRIP_MS + clock::Options::default().look_ms;
        if beside > most {
            let what = format!("T1: a neighbour's bid waited {beside} ms, {most} are allowed; {quiet} in the quiet");
            self.board.find(what);
        }
        for (auction, late) in self.board.closes.lock().iter().filter(|(_, late)| **late > CLOSE_MS) {
            self.board.find(format!("T2: {auction} closed {late} ms late"));
        }
        if self.board.busy.load(Ordering::Relaxed) == 0 {
            self.board
                .find("T1: the crowd wasn't told that there is no room: too tame".into());
        }
    }

    fn tell(&self) -> String {
        let (board, mut text) = (&self.board, String::new());
        let [quiet, beside] = *board.waits.lock();
        let (judged, busy) = (board.judged.load(Ordering::Relaxed), board.busy.load(Ordering::Relaxed));
        let _ = writeln!(
            text,
            "neighbours' bids took {quiet} ms at most in the quiet, {beside} in the storm"
        );
        let _ = writeln!(text, "the crowd's: {judged} judged, {busy} turned away");
        let _ = writeln!(text, "closes were late by, ms: {:?}", board.closes.lock());
        text
    }
}

fn lot(name: &str) -> AuctionId {
    Id::parse(name).unwrap_or_else(|| unreachable!("{name:?} is an id"))
}

async fn ask(host: &Host, lot: &AuctionId, who: &str, id: &str, action: Action) -> Reply {
    let epoch = host.map().borrow().epoch;
    let command = Command {
        auction: lot.clone(),
        actor: Actor {
            id: self::lot(who),
            rights: Rights::MEMBER.and(Rights::BIDDER).and(Rights::SELLER),
        },
        id: Some(self::lot(id)),
        first_sent: None,
        action,
    };
    host.submit(SHARD, epoch, command).await
}

async fn sell(host: &Host, board: &Board, lot: &AuctionId, lasts: u64) {
    let mut definition = people::definition(&self::lot("seller"), lasts);
    // Disable the rush rule for the hot auction, so that bids do not shorten it.
    definition.terms.time.rush = definition.terms.time.rush.filter(|_| lot.as_str() != "hot");
    let create = Action::Create(Box::new(definition));
    for (id, action) in [("create", create), ("start", Action::Start { schedule_version: None })] {
        let reply = ask(host, lot, "seller", &format!("{id}-{lot}"), action).await;
        if !matches!(&reply, Reply::Verdict(verdict) if verdict.outcome.is_ok()) {
            board.find(format!("S1: {id} of {lot}: {reply:?}"));
        }
    }
}

/// Bids on a neighbouring auction until it closes, and records the latency.
async fn neighbour(host: &Host, board: &Board, lot: &AuctionId, mut dice: Dice) {
    let mut price = START_PRICE;
    for turn in 0.. {
        tokio::time::sleep(Duration::from_millis(dice.between(10, 90))).await;
        let (stormy, asked) = (board.stormy.load(Ordering::Relaxed), Instant::now());
        let (who, amount) = (["ann", "bob"][turn % 2], price + MIN_INC);
        let reply = ask(host, lot, who, &format!("{lot}-{turn}"), Action::Bid { amount }).await;
        let Reply::Verdict(verdict) = reply else {
            board.find(format!("T1: a bid on {lot} was told {reply:?}"));
            return;
        };
        let longest = &mut board.waits.lock()[usize::from(stormy)];
        *longest = (*longest).max(asked.elapsed().as_millis() as u64);
        if words::is_closed(verdict.phase) {
            return;
        }
        price = verdict.price;
    }
}

/// A closed-loop client that bids on the hot auction until it closes.
async fn crowd(host: Host, board: Arc<Board>, hot: AuctionId, n: u64) {
    let who = format!("one-{n}");
    loop {
        let amount = board.next.fetch_add(MIN_INC, Ordering::Relaxed);
        match ask(&host, &hot, &who, &format!("{who}-{amount}"), Action::Bid { amount }).await {
            Reply::Verdict(verdict) if words::is_closed(verdict.phase) => return,
            Reply::Verdict(_) => drop(board.judged.fetch_add(1, Ordering::Relaxed)),
            Reply::Busy { retry_after_ms } => {
                board.busy.fetch_add(1, Ordering::Relaxed);
                tokio::time::sleep(Duration::from_millis(retry_after_ms.into())).await;
            }
            other => return board.find(format!("T1: one of the crowd was told {other:?}")),
        }
    }
}

/// Records the delay of an auction's close: the shard time at which the event is delivered, minus its timestamp.
async fn watch(host: Host, board: Arc<Board>, lot: AuctionId) {
    let Ok(mut feed) = host.follow(SHARD, &lot, None).await else {
        return board.find(format!("S1: {lot} can't be followed"));
    };
    while let Some(item) = feed.next().await {
        let FeedItem::Event(event) = item else { continue };
        if let EventKind::Close { .. } = event.kind {
            let now = host.readings().into_iter().find(|reading| reading.shard == SHARD);
            let Some(now) = now else {
                return board.find(format!("T3: no clock where {lot} closed"));
            };
            board.closes.lock().insert(lot, now.now.since(event.ct));
            return;
        }
    }
}
