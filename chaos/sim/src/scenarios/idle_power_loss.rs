//! Scenario: a machine silently loses power while every shard is quiesced.
//!
//! The only traffic is the node heartbeat, twice a second. No connection is refused or reset, and messages to the dead
//! machine just vanish. Failover therefore depends on the failure detector's timeouts alone:
//!
//! ```text
//!   all quiesced --power off--> silence --declared dead--> elections, a few per tick --> new leaders
//!                    |      (`quiesced_detection_time`)                    (`max_elections_per_tick`)
//!                    '--a client needs one of its shards--> silence --> declared dead --> election --> served
//!                                                     (`on_demand_detection_time`)
//! ```
//!
//! The seed picks the time and the machine, and even seeds add the client. Deadlines follow from the nodes' options:
//!
//! - D1: every survivor declares the machine dead in time, and no survivor is declared dead.
//! - D2: the client's command is served in time.
//! - D3: survivors take over its shards in time, at most `max_elections_per_tick` per tick, and other shards keep their term.
//! - D4: all shards quiesce again.

use crate::{
    check::replicas,
    faults::nemesis,
    outcome::RunOutcome,
    workload::clients,
    world::{
        cluster::{Cluster, LATENCY_MAX_MS},
        messages::MessageStore,
        node::{self, NodeSpec, Observations},
    },
};
use auction::{Action, Actor, Command, Id, Reply, Rights};
use client::SeededRng;
use placement::{NodeId, ShardId};
use raft_store::{Host, RaftOptions};
use sha2::{Digest, Sha256};
use std::{collections::BTreeMap, fmt::Write as _, sync::Arc, time::Duration};
use tokio::task::JoinHandle;

const NODES: u64 = 3;
/// Number of auction shards. The failing machine leads a third of them.
const SHARDS: u32 = 24;
/// Elections per node and tick. Small, so that the failover takes several ticks.
const ELECTIONS_PER_TICK: usize = 2;
/// Deadline for all shards to reach their preferred leaders and quiesce.
const SETTLE_DEADLINE_MS: u64 = 60_000;
/// Minimum idle time before the power loss.
const MIN_IDLE_MS: u64 = 3_000;
/// One replication round trip: two network hops, a 2 ms disk write, and a tick at each endpoint and disk.
pub(crate) const ROUND_TRIP_MS: u64 = 2 * LATENCY_MAX_MS + 2 + 6;
/// Round trips from failover to a response: pre-vote, vote, leadership confirmation, the no-op and the command.
const FAILOVER_ROUND_TRIPS: u64 = 5;

/// Deadlines derived from the Raft options, in ms.
struct Deadlines {
    /// From the power loss until a survivor declares the machine dead.
    detected: u64,
    /// From the first request for a shard until its command is served.
    served: u64,
    /// From the last survivor's detection until all the machine's shards have new leaders.
    reelected: u64,
    /// Until all shards have quiesced again.
    quiesced: u64,
}

impl Deadlines {
    fn new(raft: &RaftOptions, led: usize) -> Deadlines {
        let tick = ms(raft.heartbeat / 2);
        // The second candidate campaigns one step later. `extra_election` allows for one more election, after a split vote or
        // after a voter that still trusted the old leader withheld its vote.
        let step = ms(raft.election_min / 2);
        let ticks = led.div_ceil(raft.max_elections_per_tick) as u64 * tick;
        let extra_election = ms(raft.election_max) + 2 * step;
        Deadlines {
            detected: ms(raft.quiesced_detection_time()) + ROUND_TRIP_MS,
            served: ms(raft.on_demand_detection_time())
                + step
                + tick
                + extra_election
                + FAILOVER_ROUND_TRIPS * ROUND_TRIP_MS,
            reelected: ticks + step + extra_election + FAILOVER_ROUND_TRIPS * ROUND_TRIP_MS,
            quiesced: 3 * ms(raft.quiesce_after) + 3 * ms(raft.leader_return_after),
        }
    }
}

fn ms(time: Duration) -> u64 {
    time.as_millis() as u64
}

/// A client request for a shard that the failed machine led.
struct ClientRequest {
    at_ms: u64,
    /// Index of the survivor that receives the request.
    edge: usize,
    shard: ShardId,
    started: bool,
    response: Option<JoinHandle<Reply>>,
    served_ms: Option<u64>,
}

struct IdlePowerLoss {
    cluster: Cluster,
    rng: SeededRng,
    trace: Sha256,
    violations: Vec<String>,
    report: String,
}

/// Runs the scenario for one seed. Call it once per process, on a new thread, after `libc_shim::enable`.
pub(crate) fn run(seed: u64) -> RunOutcome {
    raft_store::testing::start_simulation();
    let mut scenario = IdlePowerLoss::new(seed);
    if let Err(reason) = scenario.run(seed) {
        scenario.violations.push(reason);
    }
    RunOutcome {
        faults: 1,
        ..RunOutcome::of_scenario(
            scenario.cluster.now_ms,
            scenario.trace,
            scenario.report,
            &scenario.violations,
        )
    }
}

impl IdlePowerLoss {
    fn new(seed: u64) -> IdlePowerLoss {
        let rng = SeededRng::new(seed);
        let (messages, observations) = (MessageStore::default(), Arc::new(Observations::default()));
        let specs = (1..=NODES).map(|node| NodeSpec {
            elections_per_tick: ELECTIONS_PER_TICK,
            ..NodeSpec::new(node, NODES, SHARDS, &rng, &messages, &observations)
        });
        IdlePowerLoss {
            cluster: Cluster::new(seed, specs),
            rng: rng.fork(7),
            trace: Sha256::new(),
            violations: Vec::new(),
            report: String::new(),
        }
    }

    /// Adds a line to the report and to the trace hash.
    fn log(&mut self, what: &str) {
        let line = format!("{} ms: {what}", self.cluster.now_ms);
        self.trace.update(&line);
        let _ = writeln!(self.report, "{line}");
    }

    fn run_until(&mut self, ms: u64, what: &str, condition: impl Fn(&Cluster) -> bool) -> Result<(), String> {
        let deadline = self.cluster.now_ms + ms;
        while !condition(&self.cluster) {
            if self.cluster.now_ms >= deadline {
                return Err(format!("{what}: timed out after {ms} ms"));
            }
            self.cluster.tick_without_exits()?;
        }
        Ok(())
    }

    fn run(&mut self, seed: u64) -> Result<(), String> {
        for at in 0..NODES as usize {
            self.cluster.boot(at).map_err(|error| error.to_string())?;
        }
        self.run_until(
            SETTLE_DEADLINE_MS,
            "S1: waiting for preferred leaders and quiescence",
            is_settled,
        )?;
        let idle_ms = MIN_IDLE_MS + self.rng.below(1_000);
        for _ in 0..idle_ms {
            self.cluster.tick_without_exits()?;
            if !all_quiesced(&self.cluster) {
                return Err("S1: an idle shard woke up".into());
            }
        }
        let victim = self.rng.below(NODES) as usize;
        let led = led_by(&self.cluster, victim);
        let raft = node::raft_options(&self.cluster.machines[victim].spec);
        let deadlines = Deadlines::new(&raft, led.len());
        // Even seeds request a shard before the idle failure detector would fire. It fires three heartbeat intervals
        // after the last heartbeat, which is at most one interval old.
        let request = seed.is_multiple_of(2).then(|| {
            self.plan_request(
                victim,
                &led,
                ms((raft.quiesced_detection_time() - raft.election_max) / 2),
            )
        });
        self.log(&format!(
            "node {} lost power while leading {} shards",
            victim + 1,
            led.len()
        ));
        // Hold the network first, so that peers do not even see the connections close.
        nemesis::for_each_link(&self.cluster, victim, &[], |net, a, b| net.hold(a, b));
        self.cluster.kill(victim, true);
        self.run_failover(victim, &led, &deadlines, request)?;
        self.run_until(
            deadlines.quiesced,
            "D4: waiting for all shards to quiesce again",
            all_quiesced,
        )
        .map_err(|reason| format!("{reason}: awake {:?}", awake(&self.cluster)))?;
        replicas::compare(&mut self.cluster)
    }

    fn plan_request(&mut self, victim: usize, led: &BTreeMap<ShardId, u64>, within: u64) -> ClientRequest {
        let shards: Vec<ShardId> = led.keys().copied().filter(|shard| shard.0 > 0).collect();
        let survivors: Vec<usize> = (0..NODES as usize).filter(|at| *at != victim).collect();
        ClientRequest {
            at_ms: self.cluster.now_ms + self.rng.below(within),
            edge: self.rng.pick(&survivors).copied().unwrap_or_default(),
            shard: self.rng.pick(&shards).copied().unwrap_or(ShardId(1)),
            started: false,
            response: None,
            served_ms: None,
        }
    }

    /// Runs from the power loss until the failover is complete or a deadline passes.
    fn run_failover(
        &mut self,
        victim: usize,
        led: &BTreeMap<ShardId, u64>,
        deadlines: &Deadlines,
        mut request: Option<ClientRequest>,
    ) -> Result<(), String> {
        let power_loss_ms = self.cluster.now_ms;
        let others = terms(&self.cluster, led);
        drop(raft_store::testing::take_campaigns());
        let mut detected_at: BTreeMap<usize, u64> = BTreeMap::new();
        loop {
            self.cluster.tick_without_exits()?;
            let now = self.cluster.now_ms;
            self.check_detection(victim, &mut detected_at);
            self.check_election_rate();
            if let Some(request) = &mut request {
                self.drive_request(request);
                if request.started && request.served_ms.is_none() && now > request.at_ms + deadlines.served {
                    return Err(format!(
                        "D2: a command sent at {} ms was not served within {} ms",
                        request.at_ms, deadlines.served
                    ));
                }
            }
            let all_detected = detected_at.len() as u64 == NODES - 1;
            if !all_detected && now > power_loss_ms + deadlines.detected {
                return Err(format!(
                    "D1: only {} of 2 survivors declared the machine dead after {} ms",
                    detected_at.len(),
                    deadlines.detected
                ));
            }
            let inherited = led_by_others(&self.cluster, victim, led);
            let last_detection = detected_at.values().copied().max().unwrap_or(now);
            if all_detected && !inherited && now > last_detection + deadlines.reelected {
                return Err(format!(
                    "D3: not all {} shards have a new leader after {} ms",
                    led.len(),
                    deadlines.reelected
                ));
            }
            if inherited && all_detected && request.as_ref().is_none_or(|request| request.served_ms.is_some()) {
                self.log("all its shards have new leaders");
                break;
            }
        }
        if terms(&self.cluster, led) != others {
            self.violations
                .push("D3: a shard that the machine did not lead changed its term".into());
        }
        Ok(())
    }

    /// Records when each survivor declares the machine dead. Declaring a survivor dead violates D1.
    fn check_detection(&mut self, victim: usize, detected_at: &mut BTreeMap<usize, u64>) {
        let alive =
            |_, host: &Host| -> Vec<bool> { (1..=NODES).map(|node| host.is_peer_alive(NodeId(node))).collect() };
        for (at, alive) in self.cluster.query_hosts(alive).into_iter().enumerate() {
            let Some(alive) = alive else { continue };
            if !alive[victim] && !detected_at.contains_key(&at) {
                detected_at.insert(at, self.cluster.now_ms);
                self.log(&format!("node {} declared it dead", at + 1));
            }
            let others = (0..NODES as usize).filter(|other| *other != at && *other != victim);
            for other in others.filter(|other| !alive[*other]) {
                let (at, other) = (at + 1, other + 1);
                self.violations
                    .push(format!("D1: node {at} declared the live node {other} dead"));
            }
        }
    }

    /// Checks how many elections each node started in this millisecond. A node ticks at most once in that time.
    fn check_election_rate(&mut self) {
        let mut count: BTreeMap<u64, usize> = BTreeMap::new();
        for (node, shard) in raft_store::testing::take_campaigns() {
            *count.entry(node).or_default() += 1;
            self.log(&format!("node {node} campaigns in shard {shard}"));
        }
        for (node, n) in count.into_iter().filter(|(_, n)| *n > ELECTIONS_PER_TICK) {
            self.violations.push(format!(
                "D3: node {node} started {n} elections in one tick; the limit is {ELECTIONS_PER_TICK}"
            ));
        }
    }

    /// Acts as the survivor's edge: signals demand for the shard, and submits the command once there is a leader.
    fn drive_request(&mut self, request: &mut ClientRequest) {
        let now = self.cluster.now_ms;
        if now < request.at_ms || request.served_ms.is_some() {
            return;
        }
        let (shard, edge) = (request.shard, request.edge as u64 + 1);
        if !request.started {
            request.started = true;
            self.log(&format!("node {edge} requests shard {}", shard.0));
        }
        self.cluster
            .query_hosts(|node, host| (node == edge).then(|| host.note_forwarded_command(shard)));
        if let Some(task) = request.response.take_if(|task| task.is_finished()) {
            let reply = futures_util::FutureExt::now_or_never(task);
            if let Some(Ok(Reply::Verdict(_))) = reply {
                request.served_ms = Some(now);
                self.log(&format!("served after {} ms", now - request.at_ms));
                return;
            }
        }
        let leads = |node: u64, host: &Host| {
            let mut leaders = host.leaders().into_iter();
            leaders.any(|(led, _, leader)| led == shard && leader == Some(NodeId(node)))
        };
        let leader = self
            .cluster
            .query_hosts(leads)
            .iter()
            .position(|leads| *leads == Some(true));
        if let (None, Some(at)) = (&request.response, leader) {
            request.response = self.cluster.spawn(at, move |host| async move {
                let epoch = host.map().borrow().epoch;
                host.submit(shard, epoch, create_command(shard)).await
            });
        }
    }
}

/// Whether all nodes agree that every shard has its preferred leader, and all replicas are quiesced.
fn is_settled(cluster: &Cluster) -> bool {
    let preferred = |_, host: &Host| {
        let map = host.map().borrow().clone();
        let leaders = host.leaders();
        let all = leaders.len() as u32 == SHARDS + 1;
        all && leaders
            .into_iter()
            .all(|(shard, _, leader)| leader == map.preferred_leader(shard))
    };
    let preferred = cluster
        .query_hosts(preferred)
        .iter()
        .all(|preferred| *preferred == Some(true));
    preferred && all_quiesced(cluster)
}

/// Whether every replica on every running machine is quiesced.
fn all_quiesced(cluster: &Cluster) -> bool {
    let quiesced = cluster.query_hosts(|_, host| host.wakeups_if_quiesced().is_some());
    quiesced.into_iter().flatten().all(|is_quiesced| is_quiesced)
}

/// The replicas that are not quiesced, as (node, shard, term, leader).
fn awake(cluster: &Cluster) -> Vec<(u64, u32, u64, Option<u64>)> {
    let awake = |node: u64, host: &Host| -> Vec<_> {
        let awake = host.status().into_iter().filter(|group| !group.quiesced);
        awake
            .map(|group| (node, group.shard.0, group.term, group.leader.map(|node| node.0)))
            .collect()
    };
    cluster.query_hosts(awake).into_iter().flatten().flatten().collect()
}

/// The shards that a machine leads, with their terms.
fn led_by(cluster: &Cluster, at: usize) -> BTreeMap<ShardId, u64> {
    let node = NodeId(at as u64 + 1);
    let leaders = cluster
        .query_hosts(|_, host| host.leaders())
        .swap_remove(at)
        .unwrap_or_default();
    let led = leaders.into_iter().filter(|(_, _, leader)| *leader == Some(node));
    led.map(|(shard, term, _)| (shard, term)).collect()
}

/// The terms of the shards not in `led`, on each running machine.
fn terms(cluster: &Cluster, led: &BTreeMap<ShardId, u64>) -> Vec<BTreeMap<ShardId, u64>> {
    let leaders = cluster.query_hosts(|_, host| host.leaders()).into_iter().flatten();
    let others = leaders.map(|leaders| {
        let others = leaders.into_iter().filter(|(shard, ..)| !led.contains_key(shard));
        others.map(|(shard, term, _)| (shard, term)).collect()
    });
    others.collect()
}

/// Whether every running node knows a leader other than `victim` for each shard in `led`.
fn led_by_others(cluster: &Cluster, victim: usize, led: &BTreeMap<ShardId, u64>) -> bool {
    let victim = NodeId(victim as u64 + 1);
    cluster
        .query_hosts(|_, host| host.leaders())
        .into_iter()
        .flatten()
        .all(|leaders| {
            leaders
                .into_iter()
                .filter(|(shard, ..)| led.contains_key(shard))
                .all(|(_, _, leader)| leader.is_some_and(|leader| leader != victim))
        })
}

/// A command that creates an auction whose id hashes to `shard`.
fn create_command(shard: ShardId) -> Command {
    let name = (0..).map(|n| format!("lot-{n}"));
    let lot = name
        .take(10_000)
        .find(|name| placement::shard_of(name, SHARDS) == shard)
        .unwrap_or_default();
    let id = |text: &str| Id::parse(text).unwrap_or_else(|| unreachable!("{text:?} is an id"));
    let seller = id("seller");
    Command {
        auction: id(&lot),
        action: Action::Create(Box::new(clients::definition(&seller, 60_000))),
        actor: Actor {
            id: seller,
            rights: Rights::MEMBER.and(Rights::SELLER),
        },
        id: Some(id("create")),
        first_sent: None,
    }
}
