//! What most scenarios share: a three-node cluster, its clients, and outages that are measured against G5.
//!
//! The clients stand beside the leader, so a command's latency is the shard's own. Like an edge, they resend a command
//! with the same id to each new leader until it has a verdict.

use crate::{
    faults::nemesis,
    workload::clients::{self, MIN_INC, START_PRICE},
    world::{
        cluster::Cluster,
        distance::Topology,
        messages::MessageStore,
        node::{NodeSpec, Observations},
    },
};
use auction::{Action, Actor, AuctionId, Command, Id, Reply, Rights, ShardTime, Verdict};
use client::SeededRng;
use futures_util::FutureExt as _;
use placement::{NodeId, ShardId};
use raft_store::{ClockReading, Host, clock::ClockOptions};
use std::{fmt::Write as _, sync::Arc};
use tokio::task::JoinHandle;

pub(super) const NODES: usize = 3;
/// The shard whose outages are measured.
pub(super) const SHARD: ShardId = ShardId(1);
/// Deadline for anything that the cluster must do by itself.
const DEADLINE_MS: u64 = 30_000;
/// How long machines stay without power. Longer than any lead of the clock.
const POWER_OFF_MS: u64 = 3_000;
/// Range of the delay between two bids, whether or not the first has a verdict.
const BID_GAP_MS: [u64; 2] = [20, 200];

/// A failure that stops `SHARD`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Outage {
    /// The leader's process dies, and its kernel closes the connections.
    LeaderKilled,
    /// Nothing reaches or leaves the leader's machine, and no connection is closed.
    LeaderIsolated,
    /// The leader survives without a quorum.
    FollowersLosePower,
    AllLosePower,
}

/// What an outage cost, in the terms of G5.
#[derive(Clone, Copy, Debug)]
pub(super) struct OutageCost {
    /// From the failure until a leader had a quorum again.
    pub(super) length_ms: u64,
    /// Shard time that passed meanwhile on any leader's clock.
    pub(super) consumed_ms: u64,
    /// How much longer than `length_ms` every close is delayed.
    pub(super) close_delay_ms: u64,
}

/// A command that has no verdict yet.
struct PendingCommand {
    command: Command,
    sent_ms: u64,
    /// The machine that has the current attempt.
    attempt: Option<(usize, JoinHandle<Reply>)>,
}

/// A command with its verdict.
pub(super) struct DecidedCommand {
    pub(super) command: Command,
    pub(super) verdict: Verdict,
    pub(super) sent_ms: u64,
    pub(super) decided_ms: u64,
}

/// A cluster that a scenario drives step by step.
pub(super) struct Script {
    pub(super) cluster: Cluster,
    pub(super) rng: SeededRng,
    shards: u32,
    /// Machines that the clients cannot reach, with the outage that cut them off.
    unreachable: Vec<(usize, Outage)>,
    /// During an outage, the machine that led before it and the furthest reading of its clock.
    failed_leader: Option<(usize, ShardTime)>,
    pending: Vec<PendingCommand>,
    pub(super) decided: Vec<DecidedCommand>,
    commands: u64,
    /// The auction that gets bids, and the time of the next one.
    pub(super) bidding: Option<(AuctionId, u64)>,
}

/// A scenario's figures and violations.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) text: String,
    pub(super) violations: Vec<String>,
}

impl Findings {
    pub(super) fn note(&mut self, line: &str) {
        let _ = writeln!(self.text, "{line}");
    }

    /// Reports a figure, which violates `check` if it exceeds `limit`.
    pub(super) fn at_most(&mut self, check: &str, what: &str, value: u64, limit: u64) {
        let line = format!("{what}: {value}, limit {limit}");
        self.note(&line);
        if value > limit {
            self.violations.push(format!("{check}: {line}"));
        }
    }
}

impl Script {
    pub(super) fn new(seed: u64, shards: u32, topology: Option<Topology>, clock: ClockOptions) -> Script {
        let rng = SeededRng::new(seed);
        let (messages, observations) = (MessageStore::default(), Arc::new(Observations::default()));
        let specs = (1..=NODES as u64).map(|node| NodeSpec {
            clock,
            ..NodeSpec::new(node, NODES as u64, shards, &rng, &messages, &observations)
        });
        let mut cluster = Cluster::new(seed, specs);
        if let Some(topology) = topology {
            cluster.spread(&topology, &[], &rng.fork(12));
        }
        Script {
            cluster,
            rng: rng.fork(7),
            shards,
            unreachable: Vec::new(),
            failed_leader: None,
            pending: Vec::new(),
            decided: Vec::new(),
            commands: 0,
            bidding: None,
        }
    }

    /// Boots the empty machines, and returns the time until all were ready. It then waits for the preferred leaders,
    /// so that no planned transfer follows.
    pub(super) fn bootstrap(&mut self) -> Result<u64, String> {
        for at in 0..NODES {
            self.cluster.boot(at).map_err(|error| error.to_string())?;
        }
        self.run_until("all nodes to be ready", |script| script.on_all_hosts(Host::ready))?;
        let ready_ms = self.cluster.now_ms;
        let has_preferred_leaders = |host: &Host| {
            let map = host.map().borrow().clone();
            let mut leaders = host.leaders().into_iter();
            leaders.all(|(shard, _, leader)| leader == map.preferred_leader(shard))
        };
        self.run_until("the preferred leaders", |script| {
            script.on_all_hosts(has_preferred_leaders)
        })?;
        Ok(ready_ms)
    }

    fn on_all_hosts(&self, condition: impl Fn(&Host) -> bool) -> bool {
        let results = self.cluster.query_hosts(|_, host| condition(host));
        results.iter().all(|holds| *holds == Some(true))
    }

    pub(super) fn run_for(&mut self, ms: u64) -> Result<(), String> {
        (0..ms).try_for_each(|_| self.tick())
    }

    pub(super) fn run_until(&mut self, what: &str, condition: impl Fn(&Script) -> bool) -> Result<(), String> {
        self.wait_for(what, |script| condition(script).then_some(()))
    }

    fn wait_for<T>(&mut self, what: &str, result: impl Fn(&Script) -> Option<T>) -> Result<T, String> {
        for _ in 0..DEADLINE_MS {
            if let Some(result) = result(self) {
                return Ok(result);
            }
            self.tick()?;
        }
        let leaders = self.cluster.query_hosts(|_, host| host.leaders());
        Err(format!(
            "S1: waiting for {what}: timed out after {DEADLINE_MS} ms, with leaders {leaders:?}"
        ))
    }

    fn tick(&mut self) -> Result<(), String> {
        self.cluster.tick_without_exits()?;
        if let Some((at, furthest)) = self.failed_leader
            && let Some(reading) = self.reading_at(at)
        {
            self.failed_leader = Some((at, furthest.max(reading.now)));
        }
        let now = self.cluster.now_ms;
        if let Some((auction, _)) = self.bidding.take_if(|(_, due)| *due <= now) {
            let amount = START_PRICE + self.commands * MIN_INC;
            self.send(&auction, &format!("bidder-{}", self.commands), Action::Bid { amount });
            self.bidding = Some((auction, now + self.rng.between(BID_GAP_MS[0], BID_GAP_MS[1])));
        }
        let mut leaders = std::collections::BTreeMap::new();
        for mut pending in std::mem::take(&mut self.pending) {
            let finished = pending.attempt.take_if(|(_, task)| task.is_finished());
            if let Some(Ok(Reply::Verdict(verdict))) = finished.and_then(|(_, task)| task.now_or_never()) {
                self.decided.push(DecidedCommand {
                    command: pending.command,
                    verdict,
                    sent_ms: pending.sent_ms,
                    decided_ms: now,
                });
                continue;
            }
            let shard = placement::shard_of(pending.command.auction.as_str(), self.shards);
            if let Some(leader) = *leaders.entry(shard).or_insert_with(|| self.leader(shard))
                && pending.attempt.as_ref().is_none_or(|(at, _)| *at != leader)
            {
                let command = pending.command.clone();
                let task = self.cluster.spawn(leader, move |host| async move {
                    let epoch = host.map().borrow().epoch;
                    host.submit(shard, epoch, command).await
                });
                pending.attempt = task.map(|task| (leader, task));
            }
            self.pending.push(pending);
        }
        Ok(())
    }

    /// The reachable machine that leads `shard` in the highest term.
    pub(super) fn leader(&self, shard: ShardId) -> Option<usize> {
        let term_led = |node, host: &Host| {
            let mut leaders = host.leaders().into_iter();
            leaders.find_map(|(led, term, leader)| (led == shard && leader == Some(NodeId(node))).then_some(term))
        };
        let terms = self.cluster.query_hosts(term_led).into_iter().enumerate();
        let reachable = terms.filter(|(at, _)| self.unreachable.iter().all(|(other, _)| other != at));
        let (_, at) = reachable.filter_map(|(at, term)| Some((term??, at))).max()?;
        Some(at)
    }

    /// Queries one machine's `Host`. Returns `None` if the machine is down.
    pub(super) fn query<T>(&self, at: usize, query: impl Fn(&Host) -> T) -> Option<T> {
        self.cluster.query_host(at, query)
    }

    fn reading_at(&self, at: usize) -> Option<ClockReading> {
        let readings = self.query(at, Host::clock_readings)?;
        readings.into_iter().find(|reading| reading.shard == SHARD)
    }

    /// Waits until `SHARD` has a leader whose clock reading meets the condition. Returns that machine and reading.
    pub(super) fn wait_for_reading(
        &mut self,
        what: &str,
        condition: impl Fn(&ClockReading) -> bool,
    ) -> Result<(usize, ClockReading), String> {
        self.wait_for(what, |script| {
            let at = script.leader(SHARD)?;
            Some((at, script.reading_at(at).filter(&condition)?))
        })
    }

    /// The allowance for a machine's round trip to a majority, as that node has measured it.
    pub(super) fn quorum_allowance_ms(&self, at: usize) -> u64 {
        self.allowances_ms(at).min().unwrap_or(0)
    }

    /// The allowance for a machine's round trip to the farther node. That is its quorum once it has lost the nearer one.
    pub(super) fn farthest_allowance_ms(&self, at: usize) -> u64 {
        self.allowances_ms(at).max().unwrap_or(0)
    }

    fn allowances_ms(&self, at: usize) -> impl Iterator<Item = u64> {
        let round_trips = self.query(at, Host::round_trips).unwrap_or_default();
        round_trips.into_values().map(|round_trip| round_trip.allowance_ms())
    }

    /// Sends a command, which is resent until it has a verdict.
    pub(super) fn send(&mut self, auction: &AuctionId, actor: &str, action: Action) {
        self.commands += 1;
        let command = Command {
            auction: auction.clone(),
            actor: Actor {
                id: parse_id(actor),
                rights: Rights::MEMBER.and(Rights::BIDDER).and(Rights::SELLER),
            },
            id: Some(parse_id(&format!("command-{}", self.commands))),
            first_sent: None,
            action,
        };
        self.pending.push(PendingCommand {
            command,
            sent_ms: self.cluster.now_ms,
            attempt: None,
        });
    }

    /// Creates and starts an auction with a fixed end on each of `shards`. Returns their ids.
    pub(super) fn open(&mut self, shards: &[ShardId], duration_ms: u64) -> Result<Vec<AuctionId>, String> {
        let id_on = |shard: &ShardId| {
            let mut names = (0..u64::MAX).map(|n| format!("lot-{}-{n}", self.commands));
            names.find(|name| placement::shard_of(name, self.shards) == *shard)
        };
        let auctions: Vec<AuctionId> = shards.iter().filter_map(id_on).map(|name| parse_id(&name)).collect();
        let mut definition = clients::definition(&parse_id("seller"), duration_ms);
        definition.terms.time.rush = None;
        for action in [
            Action::Create(Box::new(definition)),
            Action::Start { schedule_version: None },
        ] {
            for auction in &auctions {
                self.send(auction, "seller", action.clone());
            }
            self.run_until("the seller's commands", |script| {
                script
                    .pending
                    .iter()
                    .all(|pending| !auctions.contains(&pending.command.auction))
            })?;
        }
        let mut of_seller = self
            .decided
            .iter()
            .filter(|decided| auctions.contains(&decided.command.auction));
        match of_seller.find_map(|decided| decided.verdict.outcome.err()) {
            Some(reason) => Err(format!("S1: an auction did not open: {reason:?}")),
            None => Ok(auctions),
        }
    }

    /// Stops the bids, and waits for their verdicts.
    pub(super) fn stop_bidding(&mut self) -> Result<(), String> {
        self.bidding = None;
        self.run_until("the last verdicts", |script| script.pending.is_empty())
    }

    /// Causes an outage and runs until the shard clock advances again. A failed leader stays down until `repair`.
    pub(super) fn outage(&mut self, outage: Outage) -> Result<OutageCost, String> {
        let (leader, before) = self.wait_for_reading("a leader", |_| true)?;
        let failed_ms = self.cluster.now_ms;
        self.inject(outage, leader);
        self.failed_leader = Some((leader, before.now));
        let mut stalled = None;
        if matches!(outage, Outage::FollowersLosePower | Outage::AllLosePower) {
            self.run_for(POWER_OFF_MS)?;
            stalled = self.reading_at(leader);
            self.repair()?;
        }
        let (_, resumed) = self.wait_for_reading("a leader with a quorum", |reading| {
            reading.epoch != before.epoch || stalled.as_ref().is_some_and(|stalled| reading.top > stalled.top)
        })?;
        let resumed_ms = self.cluster.now_ms;
        let furthest = self
            .failed_leader
            .take()
            .map_or(resumed.now, |(_, furthest)| furthest.max(resumed.now));
        let (_, after) = self.wait_for_reading("the clock to advance", |reading| reading.now > resumed.now)?;
        Ok(OutageCost {
            length_ms: resumed_ms - failed_ms,
            consumed_ms: furthest.0.saturating_sub(before.now.0),
            close_delay_ms: (self.cluster.now_ms - resumed_ms + before.now.0).saturating_sub(after.now.0),
        })
    }

    fn inject(&mut self, outage: Outage, leader: usize) {
        let is_victim = |at: &usize| match outage {
            Outage::LeaderKilled | Outage::LeaderIsolated => *at == leader,
            Outage::FollowersLosePower => *at != leader,
            Outage::AllLosePower => true,
        };
        for at in (0..NODES).filter(is_victim) {
            self.unreachable.push((at, outage));
            if outage == Outage::LeaderKilled {
                self.cluster.kill(at, false);
                continue;
            }
            // Holding the links is silent, whereas turmoil refuses connections across a partition.
            nemesis::for_each_link(&self.cluster, at, &[], |net, a, b| net.hold(a, b));
            if outage != Outage::LeaderIsolated {
                self.cluster.kill(at, true);
            }
        }
    }

    /// Restarts or reconnects the failed machines.
    pub(super) fn repair(&mut self) -> Result<(), String> {
        for (at, outage) in std::mem::take(&mut self.unreachable) {
            if outage != Outage::LeaderKilled {
                nemesis::for_each_link(&self.cluster, at, &[], |net, a, b| net.release(a, b));
            }
            if outage != Outage::LeaderIsolated {
                let restarted = self.cluster.restart(at, outage != Outage::LeaderKilled);
                restarted.map_err(|error| format!("S5: node {} failed to boot: {error}", at + 1))?;
            }
        }
        Ok(())
    }

    /// Waits until every replica of `SHARD` has applied all that its leader has now.
    pub(super) fn catch_up(&mut self) -> Result<(), String> {
        let (_, reading) = self.wait_for_reading("a leader", |_| true)?;
        let has_caught_up = |host: &Host| {
            let mut groups = host.status().into_iter();
            host.ready() && groups.any(|group| group.shard == SHARD && group.top > reading.now)
        };
        self.run_until("the replicas to catch up", |script| script.on_all_hosts(has_caught_up))
    }
}

pub(super) fn parse_id(name: &str) -> Id {
    Id::parse(name).unwrap_or_else(|| unreachable!("{name:?} is an id"))
}
