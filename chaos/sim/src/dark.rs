//! Scenario: a machine silently loses power while every shard is quiesced.
//!
//! The only traffic is the node heartbeat, twice a second. No connection is refused or reset, and messages to the dead
//! machine just vanish. Failover therefore depends on the failure detector's timeouts alone:
//!
//! ```text
//!   all quiesced --power off--> silence --declared dead--> elections, a few per tick --> new leaders
//!                    |      (`lost_at_rest`)                    (`at_once`)
//!                    '--a client needs one of its shards--> silence --> declared dead --> election --> served
//!                                                     (`lost_when_wanted`)
//! ```
//!
//! The seed picks the time and the machine, and even seeds add the client. Deadlines follow from the nodes' options:
//!
//! - D1: every survivor declares the machine dead in time, and no survivor is declared dead.
//! - D2: the client's command is served in time.
//! - D3: survivors take over its shards in time, at most `at_once` per tick, and other shards keep their term.
//! - D4: all shards quiesce again.

use super::{
    cluster::{Cluster, LATENCY_MAX_MS},
    mail::Post,
    nemesis,
    node::{self, Start, Witness},
    people, run,
};
use auction::{Action, Actor, Command, Id, Reply, Rights};
use client::Dice;
use placement::{NodeId, ShardId};
use raft_store::{Host, RaftOptions};
use sha2::{Digest, Sha256};
use std::{collections::BTreeMap, fmt::Write as _, sync::Arc, time::Duration};
use tokio::task::JoinHandle;

const NODES: u64 = 3;
/// Number of auction shards. The failing machine leads a third of them.
const SHARDS: u32 = 24;
/// Elections per node and tick. Small, so that the failover takes several ticks.
const AT_ONCE: usize = 2;
/// Deadline for all shards to reach their preferred leaders and quiesce.
const SETTLED_MS: u64 = 60_000;
/// Minimum idle time before the power loss.
const CALM_MS: u64 = 3_000;
/// One replication round trip: two network hops, a 2 ms disk write, and a tick at each endpoint and disk.
pub(super) const TRIP_MS: u64 = 2 * LATENCY_MAX_MS + 2 + 6;
/// Round trips from failover to a response: pre-vote, vote, leadership confirmation, the no-op and the command.
const TRIPS: u64 = 5;

/// Deadlines derived from the Raft options, in ms.
struct Bounds {
    /// From the power loss until a survivor declares the machine dead.
    lost: u64,
    /// From the first request for a shard until its command is served.
    served: u64,
    /// From the last survivor's detection until all the machine's shards have new leaders.
    led: u64,
    /// Until all shards have quiesced again.
    rested: u64,
}

impl Bounds {
    fn of(raft: &RaftOptions, led: usize) -> Bounds {
        let look = ms(raft.heartbeat / 2);
        // The second candidate campaigns one step later. `again` allows for one more election, after a split vote or
        // after a voter that still trusted the old leader withheld its vote.
        let step = ms(raft.election_min / 2);
        let looks = led.div_ceil(raft.at_once) as u64 * look;
        let again = ms(raft.election_max) + 2 * step;
        Bounds {
            lost: ms(raft.lost_at_rest()) + TRIP_MS,
            served: ms(raft.lost_when_wanted()) + step + look + again + TRIPS * TRIP_MS,
            led: looks + step + again + TRIPS * TRIP_MS,
            rested: 3 * ms(raft.rest_after) + 3 * ms(raft.home_after),
        }
    }
}

fn ms(time: Duration) -> u64 {
    time.as_millis() as u64
}

/// A client request for a shard that the failed machine led.
struct Wish {
    at_ms: u64,
    /// Index of the survivor that receives the request.
    edge: usize,
    shard: ShardId,
    asked: bool,
    answer: Option<JoinHandle<Reply>>,
    served_ms: Option<u64>,
}

struct Dark {
    cluster: Cluster,
    dice: Dice,
    trace: Sha256,
    findings: Vec<String>,
    text: String,
}

/// Runs the scenario for one seed. Call it once per process, on a new thread, after `doors::begin`.
pub(super) fn run(seed: u64) -> run::Outcome {
    raft_store::sim::begin();
    let mut dark = Dark::new(seed);
    if let Err(why) = dark.act(seed) {
        dark.findings.push(why);
    }
    run::Outcome {
        faults: 1,
        ..run::Outcome::of_scene(dark.cluster.now_ms, dark.trace, dark.text, &dark.findings)
    }
}

impl Dark {
    fn new(seed: u64) -> Dark {
        let dice = Dice::new(seed);
        let (post, witness) = (Post::default(), Arc::new(Witness::default()));
        let starts = (1..=NODES).map(|node| Start {
            at_once: AT_ONCE,
            ..Start::new(node, NODES, SHARDS, &dice, &post, &witness)
        });
        Dark {
            cluster: Cluster::new(seed, starts),
            dice: dice.fork(7),
            trace: Sha256::new(),
            findings: Vec::new(),
            text: String::new(),
        }
    }

    /// Adds a line to the report and to the trace hash.
    fn note(&mut self, what: &str) {
        let line = format!("{} ms: {what}", self.cluster.now_ms);
        self.trace.update(&line);
        let _ = writeln!(self.text, "{line}");
    }

    fn until(&mut self, ms: u64, what: &str, so: impl Fn(&Cluster) -> bool) -> Result<(), String> {
        let until = self.cluster.now_ms + ms;
        while !so(&self.cluster) {
            if self.cluster.now_ms >= until {
                return Err(format!("{what} not within {ms} ms"));
            }
            self.cluster.calm_tick()?;
        }
        Ok(())
    }

    fn act(&mut self, seed: u64) -> Result<(), String> {
        for at in 0..NODES as usize {
            self.cluster.boot(at).map_err(|error| error.to_string())?;
        }
        self.until(SETTLED_MS, "S1: all led from home, and at rest", at_home)?;
        let calm = CALM_MS + self.dice.below(1_000);
        for _ in 0..calm {
            self.cluster.calm_tick()?;
            if !all_rest(&self.cluster) {
                return Err("S1: somebody woke in the quiet".into());
            }
        }
        let gone = self.dice.below(NODES) as usize;
        let led = led_by(&self.cluster, gone);
        let raft = node::raft(&self.cluster.machines[gone].start);
        let bounds = Bounds::of(&raft, led.len());
        // Even seeds request a shard before the idle failure detector would fire. It fires three heartbeat intervals
        // after the last heartbeat, which is at most one interval old.
        let wish = seed
            .is_multiple_of(2)
            .then(|| self.wish(gone, &led, ms((raft.lost_at_rest() - raft.election_max) / 2)));
        self.note(&format!("node {} goes dark, and led {} shards", gone + 1, led.len()));
        // Hold the network first, so that peers do not even see the connections close.
        nemesis::each(&self.cluster, gone, &[], |net, a, b| net.hold(a, b));
        self.cluster.kill(gone, true);
        self.watch(gone, &led, &bounds, wish)?;
        self.until(bounds.rested, "D4: all rest again", all_rest)
            .map_err(|why| format!("{why}: awake {:?}", awake(&self.cluster)))
    }

    fn wish(&mut self, gone: usize, led: &BTreeMap<ShardId, u64>, within: u64) -> Wish {
        let shards: Vec<ShardId> = led.keys().copied().filter(|shard| shard.0 > 0).collect();
        let survivors: Vec<usize> = (0..NODES as usize).filter(|at| *at != gone).collect();
        Wish {
            at_ms: self.cluster.now_ms + self.dice.below(within),
            edge: self.dice.pick(&survivors).copied().unwrap_or_default(),
            shard: self.dice.pick(&shards).copied().unwrap_or(ShardId(1)),
            asked: false,
            answer: None,
            served_ms: None,
        }
    }

    /// Runs from the power loss until the failover is complete or a deadline passes.
    fn watch(
        &mut self,
        gone: usize,
        led: &BTreeMap<ShardId, u64>,
        bounds: &Bounds,
        mut wish: Option<Wish>,
    ) -> Result<(), String> {
        let dark = self.cluster.now_ms;
        let others = terms(&self.cluster, led);
        drop(raft_store::sim::stood());
        let mut lost: BTreeMap<usize, u64> = BTreeMap::new();
        loop {
            self.cluster.calm_tick()?;
            let now = self.cluster.now_ms;
            self.hear(gone, &mut lost);
            self.stands();
            if let Some(wish) = &mut wish {
                self.serve(wish);
                if wish.asked && wish.served_ms.is_none() && now > wish.at_ms + bounds.served {
                    return Err(format!(
                        "D2: wanted at {}, not served within {} ms",
                        wish.at_ms, bounds.served
                    ));
                }
            }
            let all_lost = lost.len() as u64 == NODES - 1;
            if !all_lost && now > dark + bounds.lost {
                return Err(format!(
                    "D1: {} of 2 hold it for lost after {} ms",
                    lost.len(),
                    bounds.lost
                ));
            }
            let inherited = led_by_others(&self.cluster, gone, led);
            let told = lost.values().copied().max().unwrap_or(now);
            if all_lost && !inherited && now > told + bounds.led {
                return Err(format!(
                    "D3: not all {} shards are led after {} ms",
                    led.len(),
                    bounds.led
                ));
            }
            if inherited && all_lost && wish.as_ref().is_none_or(|wish| wish.served_ms.is_some()) {
                self.note("all its shards are led");
                break;
            }
        }
        if terms(&self.cluster, led) != others {
            self.findings
                .push("D3: a shard that it didn't lead changed hands".into());
        }
        Ok(())
    }

    /// Records when each survivor declares the machine dead. Declaring a survivor dead violates D1.
    fn hear(&mut self, gone: usize, lost: &mut BTreeMap<usize, u64>) {
        let hears = |_, host: &Host| -> Vec<bool> { (1..=NODES).map(|node| host.hears(NodeId(node))).collect() };
        for (at, hears) in self.cluster.ask(hears).into_iter().enumerate() {
            let Some(hears) = hears else { continue };
            if !hears[gone] && !lost.contains_key(&at) {
                lost.insert(at, self.cluster.now_ms);
                self.note(&format!("node {} holds it for lost", at + 1));
            }
            let others = (0..NODES as usize).filter(|other| *other != at && *other != gone);
            for other in others.filter(|other| !hears[*other]) {
                let (at, other) = (at + 1, other + 1);
                self.findings.push(format!("D1: node {at} holds node {other} for lost"));
            }
        }
    }

    /// Checks how many elections each node started in this millisecond. A node ticks at most once in that time.
    fn stands(&mut self) {
        let mut count: BTreeMap<u64, usize> = BTreeMap::new();
        for (node, shard) in raft_store::sim::stood() {
            *count.entry(node).or_default() += 1;
            self.note(&format!("node {node} stands in shard {shard}"));
        }
        for (node, n) in count.into_iter().filter(|(_, n)| *n > AT_ONCE) {
            self.findings
                .push(format!("D3: node {node} stood in {n} shards at once, of {AT_ONCE}"));
        }
    }

    /// Acts as the survivor's edge: signals demand for the shard, and submits the command once there is a leader.
    fn serve(&mut self, wish: &mut Wish) {
        let now = self.cluster.now_ms;
        if now < wish.at_ms || wish.served_ms.is_some() {
            return;
        }
        let (shard, edge) = (wish.shard, wish.edge as u64 + 1);
        if !wish.asked {
            wish.asked = true;
            self.note(&format!("node {edge} wants shard {}", shard.0));
        }
        self.cluster
            .ask(|node, host| (node == edge).then(|| host.wanted(shard)));
        if let Some(task) = wish.answer.take_if(|task| task.is_finished()) {
            let reply = futures_util::FutureExt::now_or_never(task);
            if let Some(Ok(Reply::Verdict(_))) = reply {
                wish.served_ms = Some(now);
                self.note(&format!("served after {} ms", now - wish.at_ms));
                return;
            }
        }
        let leads = |node: u64, host: &Host| {
            let mut leaders = host.leaders().into_iter();
            leaders.any(|(led, _, leader)| led == shard && leader == Some(NodeId(node)))
        };
        let leader = self.cluster.ask(leads).iter().position(|leads| *leads == Some(true));
        if let (None, Some(at)) = (&wish.answer, leader) {
            wish.answer = self.cluster.spawn(at, move |host| async move {
                let epoch = host.map().borrow().epoch;
                host.submit(shard, epoch, create(shard)).await
            });
        }
    }
}

/// Whether all nodes agree that every shard has its preferred leader, and all replicas are quiesced.
fn at_home(cluster: &Cluster) -> bool {
    let home = |_, host: &Host| {
        let map = host.map().borrow().clone();
        let leaders = host.leaders();
        let all = leaders.len() as u32 == SHARDS + 1;
        all && leaders
            .into_iter()
            .all(|(shard, _, leader)| leader == map.preferred_leader(shard))
    };
    let home = cluster.ask(home).iter().all(|home| *home == Some(true));
    home && all_rest(cluster)
}

/// Whether every replica on every running machine is quiesced.
fn all_rest(cluster: &Cluster) -> bool {
    let rest = cluster.ask(|_, host| host.at_rest().is_some());
    rest.into_iter().flatten().all(|rests| rests)
}

/// The replicas that are not quiesced, as (node, shard, term, leader).
fn awake(cluster: &Cluster) -> Vec<(u64, u32, u64, Option<u64>)> {
    let awake = |node: u64, host: &Host| -> Vec<_> {
        let awake = host.status().into_iter().filter(|group| !group.resting);
        awake
            .map(|group| (node, group.shard.0, group.term, group.leader.map(|node| node.0)))
            .collect()
    };
    cluster.ask(awake).into_iter().flatten().flatten().collect()
}

/// The shards that a machine leads, with their terms.
fn led_by(cluster: &Cluster, at: usize) -> BTreeMap<ShardId, u64> {
    let node = NodeId(at as u64 + 1);
    let leaders = cluster
        .ask(|_, host| host.leaders())
        .swap_remove(at)
        .unwrap_or_default();
    let led = leaders.into_iter().filter(|(_, _, leader)| *leader == Some(node));
    led.map(|(shard, term, _)| (shard, term)).collect()
}

/// The terms of the shards not in `led`, on each running machine.
fn terms(cluster: &Cluster, led: &BTreeMap<ShardId, u64>) -> Vec<BTreeMap<ShardId, u64>> {
    let leaders = cluster.ask(|_, host| host.leaders()).into_iter().flatten();
    let others = leaders.map(|leaders| {
        let others = leaders.into_iter().filter(|(shard, ..)| !led.contains_key(shard));
        others.map(|(shard, term, _)| (shard, term)).collect()
    });
    others.collect()
}

/// Whether every running node knows a leader other than `gone` for each shard in `led`.
fn led_by_others(cluster: &Cluster, gone: usize, led: &BTreeMap<ShardId, u64>) -> bool {
    let gone = NodeId(gone as u64 + 1);
    cluster
        .ask(|_, host| host.leaders())
        .into_iter()
        .flatten()
        .all(|leaders| {
            leaders
                .into_iter()
                .filter(|(shard, ..)| led.contains_key(shard))
                .all(|(_, _, leader)| leader.is_some_and(|leader| leader != gone))
        })
}

/// A command that creates an auction whose id hashes to `shard`.
fn create(shard: ShardId) -> Command {
    let name = (0..).map(|n| format!("lot-{n}"));
    let lot = name
        .take(10_000)
        .find(|name| placement::shard_of(name, SHARDS) == shard)
        .unwrap_or_default();
    let id = |text: &str| Id::parse(text).unwrap_or_else(|| unreachable!("{text:?} is an id"));
    let seller = id("seller");
    Command {
        auction: id(&lot),
        action: Action::Create(Box::new(people::definition(&seller, 60_000))),
        actor: Actor {
            id: seller,
            rights: Rights::MEMBER.and(Rights::SELLER),
        },
        id: Some(id("create")),
        first_sent: None,
    }
}
