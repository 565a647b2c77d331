//! Scenario: three nodes in distant regions work with default settings.
//!
//! ```text
//!   empty disks --> bootstrap --> bids and closes without faults --> leader killed --> leader isolated --> compare
//! ```
//!
//! | check | property | guarantee |
//! |---|---|---|
//! | R1 | each node measures its round trips correctly | |
//! | R2 | without faults, no replica campaigns, not even with a pre-vote, and no term changes | |
//! | R3 | without faults, only packet loss stalls the shard clock, briefly, and every close is on time | G4, G5 |
//! | R4 | the median accepted bid takes one round trip from the leader to a quorum | |
//! | R5 | an outage consumes and delays no more than its bounds | G5 |
//! | R6 | every replica has every acknowledged bid | G1 |
//!
//! The bounds are those of `raft_store::clock::bounds`, for the round trips that R1 has checked. The mutant
//! `lan-timeouts` shows that the scenario fails if the timeouts do not follow the distance.

use super::{
    idle_power_loss::ROUND_TRIP_MS,
    script::{Findings, NODES, Outage, SHARD, Script},
};
use crate::{
    check::replicas,
    outcome::RunOutcome,
    world::{
        cluster::LATENCY_MAX_MS,
        distance::{Link, Topology},
    },
};
use auction::{Action, AuctionId, Event, EventKind};
use futures_util::FutureExt as _;
use placement::NodeId;
use raft_store::{
    Host,
    clock::{ClockOptions, bounds},
};
use sha2::{Digest, Sha256};
use std::{collections::BTreeSet, sync::Arc};

/// Range of the durations of the auctions whose closes are timed.
const SHORT_AUCTION_MS: [u64; 2] = [1_000, 2_000];
/// The auction that gets the bids stays open throughout.
const LONG_AUCTION_MS: u64 = 24 * 3_600_000;
/// An auction of this duration outlasts an outage, and its deadline is near enough to keep the ticks frequent.
const OUTAGE_AUCTION_MS: u64 = 30_000;
/// How long bids run before each outage.
const BETWEEN_OUTAGES_MS: u64 = 2_000;

struct Distance {
    script: Script,
    topology: Topology,
    findings: Findings,
}

/// Runs the scenario for one seed. Call it once per process, on a new thread, after `libc_shim::enable`.
pub(crate) fn run(seed: u64, topology: Topology, seconds: u64) -> RunOutcome {
    raft_store::testing::start_simulation();
    let mut scenario = Distance {
        script: Script::new(seed, SHARD.0, Some(topology), ClockOptions::default()),
        topology,
        findings: Findings::default(),
    };
    if let Err(reason) = scenario.run(seconds) {
        scenario.findings.violations.push(reason);
    }
    let (Findings { text, violations }, script) = (scenario.findings, scenario.script);
    RunOutcome {
        bids: script.decided.len() as u64,
        faults: 2,
        ..RunOutcome::of_scenario(script.cluster.now_ms, Sha256::new_with_prefix(&text), text, &violations)
    }
}

impl Distance {
    fn run(&mut self, seconds: u64) -> Result<(), String> {
        self.findings.note(&self.topology.to_string());
        let ready_ms = self.script.bootstrap()?;
        self.findings.note(&format!("all nodes ready after {ready_ms} ms"));
        let auction = self.script.open(&[SHARD], LONG_AUCTION_MS)?.remove(0);
        self.script.bidding = Some((auction.clone(), 0));
        self.run_without_faults(seconds)?;
        self.check_round_trips();
        for outage in [Outage::LeaderKilled, Outage::LeaderIsolated] {
            self.fail_over(outage)?;
        }
        self.script.stop_bidding()?;
        self.script.catch_up()?;
        self.check_no_bid_lost(&auction);
        replicas::compare(&mut self.script.cluster)
    }

    /// R1: an estimate lies between the link's round trip and that plus its jitter and the hops inside both machines.
    fn check_round_trips(&mut self) {
        for at in 0..NODES {
            let measured = self.script.query(at, Host::round_trips).unwrap_or_default();
            for other in (0..NODES).filter(|other| *other != at) {
                let (link, measured) = (self.topology.link(at, other), measured.get(&NodeId(other as u64 + 1)));
                let is_correct = measured.is_some_and(|measured| {
                    let Some(link) = link else { return measured.is_lan() };
                    let possible = link.round_trip_ms..=link.round_trip_max_ms() + 2 * LATENCY_MAX_MS;
                    possible.contains(&measured.typical_ms.into())
                });
                if !is_correct {
                    let (at, other) = (at + 1, other + 1);
                    let violation = format!("R1: node {at} measures {measured:?} to node {other}, over {link:?}");
                    self.findings.violations.push(violation);
                }
            }
        }
    }

    /// R2 to R4.
    fn run_without_faults(&mut self, seconds: u64) -> Result<(), String> {
        let terms = |script: &Script| script.cluster.query_hosts(|_, host| host.leaders());
        let (leader, _) = self.script.wait_for_reading("a leader", |_| true)?;
        let (terms_before, stalled_before) = (terms(&self.script), self.stalled_ms());
        let started_ms = self.script.cluster.now_ms;
        drop(raft_store::testing::take_campaigns());
        let mut close_delays = Vec::new();
        while self.script.cluster.now_ms < started_ms + seconds * 1_000 {
            close_delays.push(self.time_a_close()?);
        }
        let campaigns = raft_store::testing::take_campaigns().len() as u64;
        self.findings.at_most("R2", "election attempts", campaigns, 0);
        if terms(&self.script) != terms_before {
            self.findings.violations.push("R2: a term or a leader changed".into());
        }
        let allowance_ms = self.script.quorum_allowance_ms(leader);
        let stalled_ms = self.stalled_ms() - stalled_before;
        self.findings
            .note(&format!("node {} leads, with Q = {allowance_ms} ms", leader + 1));
        let is_lossy = self.topology.loss_percent > 0 && allowance_ms > 0;
        // The lead covers repeated losses on one follower's link, but not on both at once.
        let stall_limit_ms = u64::from(is_lossy) * bounds::retransmission_ms(allowance_ms);
        self.findings
            .at_most("R3", "ms of clock stalls", stalled_ms, stall_limit_ms);
        let what = format!("longest delay of {} closes in ms", close_delays.len());
        let longest = close_delays.into_iter().max().unwrap_or(0);
        // Both the append and its acknowledgement can be lost.
        let retransmissions = if is_lossy { 2 } else { 0 };
        let limit = bounds::close_delay_ms(allowance_ms) + retransmissions * bounds::retransmission_ms(allowance_ms);
        self.findings.at_most("R3", &what, longest, limit);
        self.check_latency(leader, started_ms);
        Ok(())
    }

    fn stalled_ms(&self) -> u64 {
        let total = |_, host: &Host| host.stall_totals_ms().into_values().sum::<u64>();
        self.script.cluster.query_hosts(total).into_iter().flatten().sum()
    }

    /// Runs a short auction, and returns the shard time from its deadline until its close was committed.
    fn time_a_close(&mut self) -> Result<u64, String> {
        let duration_ms = self.script.rng.between(SHORT_AUCTION_MS[0], SHORT_AUCTION_MS[1]);
        let auction = self.script.open(&[SHARD], duration_ms)?.remove(0);
        let started = self
            .script
            .decided
            .iter()
            .rfind(|decided| decided.command.auction == auction);
        let ends_at = started.and_then(|started| started.verdict.ends_at);
        let ends_at = ends_at.ok_or_else(|| format!("S1: {auction} has no deadline"))?;
        let (leader, reading) = self
            .script
            .wait_for_reading("a close", |reading| reading.top >= ends_at)?;
        let is_close = |event: &Arc<Event>| matches!(event.kind, EventKind::Close { .. });
        if !self.events(leader, &auction).iter().any(is_close) {
            return Err(format!("R3: {auction} is still open after its deadline"));
        }
        Ok(reading.now.since(ends_at))
    }

    /// R4.
    fn check_latency(&mut self, leader: usize, since_ms: u64) {
        let bids = self
            .script
            .decided
            .iter()
            .filter(|decided| decided.sent_ms >= since_ms && matches!(decided.command.action, Action::Bid { .. }));
        let accepted = bids.filter(|bid| bid.verdict.outcome.is_ok());
        let mut latencies: Vec<u64> = accepted.map(|bid| bid.decided_ms - bid.sent_ms).collect();
        latencies.sort_unstable();
        let percentile = |percent: usize| latencies.get(latencies.len() * percent / 100).copied();
        let (Some(median), Some(p99)) = (percentile(50), percentile(99)) else {
            return self.findings.violations.push("R4: no bid was accepted".into());
        };
        let followers = (0..NODES).filter(|at| *at != leader);
        let nearest = followers.map(|at| self.topology.link(leader, at).map_or(0, Link::round_trip_max_ms));
        let what = format!("median of {} bids in ms (99th percentile {p99})", latencies.len());
        self.findings
            .at_most("R4", &what, median, nearest.min().unwrap_or(0) + ROUND_TRIP_MS);
    }

    /// R5. The old leader's Q bounds what its clock consumes, and both leaders' bound the delay. An isolated leader
    /// gives up on its nearer follower first, so its Q is that of the farther one.
    fn fail_over(&mut self, outage: Outage) -> Result<(), String> {
        self.script.open(&[SHARD], OUTAGE_AUCTION_MS)?;
        let wait_ms = BETWEEN_OUTAGES_MS + self.script.rng.below(100);
        self.script.run_for(wait_ms)?;
        let (old, _) = self.script.wait_for_reading("a leader", |_| true)?;
        let (failed_ms, old_allowance_ms) = (self.script.cluster.now_ms, self.script.farthest_allowance_ms(old));
        let cost = self.script.outage(outage)?;
        let first_verdict = |script: &Script| {
            let decided = script.decided.iter().find(|decided| decided.sent_ms > failed_ms)?;
            Some(decided.decided_ms - failed_ms)
        };
        self.script
            .run_until("a verdict", |script| first_verdict(script).is_some())?;
        let (new, _) = self.script.wait_for_reading("a leader", |_| true)?;
        self.findings.note(&format!(
            "{outage:?}, node {}: node {} leads after {} ms, and decides a bid after {} ms",
            old + 1,
            new + 1,
            cost.length_ms,
            first_verdict(&self.script).unwrap_or(0)
        ));
        let loss_ms = bounds::outage_loss_ms(old_allowance_ms);
        self.findings
            .at_most("R5", "  ms of bidding time consumed", cost.consumed_ms, loss_ms);
        // The new leader's only quorum is with the other survivor.
        let round_trips = self.script.query(new, Host::round_trips).unwrap_or_default();
        let survivors = round_trips.iter().filter(|(node, _)| node.0 != old as u64 + 1);
        let allowances = survivors.map(|(_, round_trip)| round_trip.allowance_ms());
        let delay_ms = bounds::outage_close_delay_ms(allowances.fold(old_allowance_ms, u64::max));
        self.findings.at_most(
            "R5",
            "  ms of close delay beyond the outage",
            cost.close_delay_ms,
            delay_ms,
        );
        self.script.repair()?;
        self.script.catch_up()
    }

    /// R6.
    fn check_no_bid_lost(&mut self, auction: &AuctionId) {
        let accepted =
            self.script.decided.iter().filter(|decided| {
                decided.verdict.outcome.is_ok() && matches!(decided.command.action, Action::Bid { .. })
            });
        let accepted: BTreeSet<_> = accepted.map(|bid| (bid.verdict.seq, bid.verdict.hash)).collect();
        if accepted.is_empty() {
            self.findings.violations.push("R6: no bid was accepted".into());
        }
        for at in 0..NODES {
            let stored = self
                .events(at, auction)
                .iter()
                .map(|event| (event.seq, event.hash))
                .collect();
            let what = format!("of {} acknowledged bids, missing on node {}", accepted.len(), at + 1);
            self.findings
                .at_most("R6", &what, accepted.difference(&stored).count() as u64, 0);
        }
    }

    fn events(&self, at: usize, auction: &AuctionId) -> Vec<Arc<Event>> {
        // The simulated disk responds immediately, so a single poll is enough.
        let events = |host: &Host| host.events(SHARD, auction, 0, usize::MAX).now_or_never()?.ok();
        self.script.query(at, events).flatten().unwrap_or_default()
    }
}
