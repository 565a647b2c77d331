//! The steps and checks that the cases of `amnesia` share.

use crate::{
    check::replicas,
    faults::nemesis::for_each_link,
    scenarios::script::{NODES, SHARD, Script},
    workload::operator,
    world::{nic::Nic, node::NodeSpec},
};
use auction::{Action, AuctionId, Verdict};
use futures_util::FutureExt as _;
use placement::NodeId;
use raft_store::{GroupStatus, Host, clock::ClockOptions, storage::SimulatedDisk};
use std::sync::Arc;

/// A fourth machine, with the victim's node id.
pub(super) const SPARE: usize = NODES;
/// Longer than any case.
const AUCTION_MS: u64 = 600_000;
const BIDS_PER_STEP: usize = 6;
/// Enough for several elections.
const WAIT_MS: u64 = 2_500;

/// Three nodes with one live auction. The roles are indexes into the cluster's machines.
pub(super) struct Trio {
    pub(super) script: Script,
    auction: AuctionId,
    /// Has every bid. It starts as the leader.
    pub(super) good: usize,
    pub(super) victim: usize,
    pub(super) lagging: usize,
    /// A partitioned node never restarts, so it votes as soon as it returns.
    pub(super) lags_by_partition: bool,
}

impl Trio {
    pub(super) fn start(seed: u64) -> Result<Trio, String> {
        let mut script = Script::new(seed, SHARD.0, None, ClockOptions::default());
        script.bootstrap()?;
        let auction = script.open(&[SHARD], AUCTION_MS)?.remove(0);
        script.catch_up()?;
        let good = script.leader(SHARD).ok_or("S1: the shard has no leader")?;
        let step = 1 + script.rng.below(2) as usize;
        let victim = (good + step) % NODES;
        let spare = NodeSpec {
            machine: SPARE as u64 + 1,
            nic: Nic::new(),
            host: Arc::default(),
            disk: SimulatedDisk::new(seed),
            ..script.cluster.machines[victim].spec.clone()
        };
        script.cluster.add_machine(spare);
        Ok(Trio {
            lags_by_partition: script.rng.chance(50),
            script,
            auction,
            good,
            victim,
            lagging: (victim + step) % NODES,
        })
    }

    pub(super) fn describe(&self) -> String {
        let absence = if self.lags_by_partition {
            "partitioned"
        } else {
            "killed"
        };
        format!(
            "node {} is the victim, and node {} is {absence}",
            self.victim + 1,
            self.lagging + 1
        )
    }

    pub(super) fn disk(&self, at: usize) -> &SimulatedDisk {
        &self.script.cluster.machines[at].spec.disk
    }

    pub(super) fn empty_disk(&mut self) -> SimulatedDisk {
        SimulatedDisk::new(self.script.rng.next_u64())
    }

    pub(super) fn boot(&mut self, at: usize) -> Result<(), String> {
        self.script.cluster.boot(at).map_err(|error| format!("S5: {error}"))
    }

    pub(super) fn boot_from(&mut self, at: usize, disk: SimulatedDisk) -> Result<(), String> {
        self.script.cluster.machines[at].spec.disk = disk;
        self.boot(at)
    }

    pub(super) fn power_on(&mut self, at: usize) -> Result<(), String> {
        self.script
            .cluster
            .restart(at, true)
            .map_err(|error| format!("S5: {error}"))
    }

    pub(super) fn accepted(&self) -> impl Iterator<Item = &Verdict> {
        accepted_bids(&self.script)
    }

    pub(super) fn commit_bids(&mut self) -> Result<(), String> {
        let target = self.accepted().count() + BIDS_PER_STEP;
        self.script.bidding = Some((self.auction.clone(), 0));
        self.script
            .run_until("bids to commit", |script| accepted_bids(script).count() >= target)?;
        self.script.stop_bidding()
    }

    /// Commits bids without the lagging node. Returns an image of the victim's disk that lacks the later half.
    pub(super) fn fall_behind(&mut self) -> Result<SimulatedDisk, String> {
        if self.lags_by_partition {
            for_each_link(&self.script.cluster, self.lagging, &[], |net, a, b| net.partition(a, b));
        } else {
            self.script.cluster.kill(self.lagging, false);
        }
        let victim = self.victim;
        let lagging = NodeId(self.lagging as u64 + 1);
        let has_failed_over = |host: &Host| {
            host.leaders()
                .iter()
                .all(|(_, _, leader)| leader.is_some_and(|it| it != lagging))
        };
        self.script.run_until("a failover", |script| {
            script.query(victim, has_failed_over) == Some(true)
        })?;
        self.commit_bids()?;
        let image = self.disk(victim).image();
        self.commit_bids()?;
        Ok(image)
    }

    pub(super) fn return_lagging_node(&mut self) -> Result<(), String> {
        if !self.lags_by_partition {
            return self.boot(self.lagging);
        }
        for_each_link(&self.script.cluster, self.lagging, &[], |net, a, b| net.repair(a, b));
        self.script.cluster.machines[self.lagging].spec.nic.reset();
        Ok(())
    }

    /// The good node loses power, the victim restarts from `disk`, and the lagging node returns.
    pub(super) fn replace_disk(&mut self, disk: SimulatedDisk) -> Result<(), String> {
        self.script.cluster.kill(self.good, true);
        self.script.cluster.kill(self.victim, false);
        self.boot_from(self.victim, disk)?;
        self.return_lagging_node()
    }

    /// S14: no bid is accepted while the only intact copy is away.
    pub(super) fn expect_no_commit(&mut self) -> Result<(), String> {
        let before = self.accepted().count();
        self.script.bidding = Some((self.auction.clone(), 0));
        self.script.run_for(WAIT_MS)?;
        self.script.bidding = None;
        let newest = self.accepted().take(before).map(|bid| bid.seq).max().unwrap_or(0);
        match self.accepted().nth(before) {
            Some(bid) => Err(format!(
                "S14: without the good node, a bid got version {} after version {newest} was acknowledged",
                bid.seq
            )),
            None => Ok(()),
        }
    }

    /// Like `expect_no_commit`. Machine `at` must also report that it waits for the good node.
    pub(super) fn expect_wait(&mut self, at: usize) -> Result<(), String> {
        self.expect_no_commit()?;
        let good = NodeId(self.good as u64 + 1);
        let waits = self.script.query(at, Host::voter_waits).unwrap_or_default();
        if !waits.iter().any(|wait| wait.missing.contains(&good)) || self.script.query(at, Host::ready) == Some(true) {
            return Err(format!(
                "S14: the victim is ready, or does not wait for node {}: {waits:?}",
                good.0
            ));
        }
        Ok(())
    }

    /// Waits for a process to exit with one of `codes`. Anything else violates `check`.
    pub(super) fn expect_exit(&mut self, check: &str, at: usize, codes: &[&str]) -> Result<(), String> {
        let what = format!("machine {} to exit with {codes:?}", at + 1);
        self.script.cluster.machines[at].may_exit = true;
        let exited = self
            .script
            .run_until(&what, |script| script.cluster.machines[at].exited.is_some());
        exited.map_err(|reason| format!("{check}: {reason}"))?;
        let machine = &mut self.script.cluster.machines[at];
        machine.may_exit = false;
        let reason = machine.exited.take().unwrap_or_default();
        if !codes.iter().any(|code| reason.contains(*code)) {
            return Err(format!("{check}: expected {what}, but got: {reason}"));
        }
        Ok(())
    }

    pub(super) fn return_good_node(&mut self) -> Result<(), String> {
        self.power_on(self.good)?;
        self.check_recovery()
    }

    /// Without an operator, bidding resumes and three equal replicas have every bid.
    pub(super) fn check_recovery(&mut self) -> Result<(), String> {
        self.commit_bids()?;
        self.script.run_until("three complete nodes", |script| {
            let ready = script.cluster.query_hosts(|_, host| host.ready().then(|| host.clone()));
            let hosts: Vec<Host> = ready.into_iter().flatten().flatten().collect();
            hosts.len() == NODES && operator::has_converged(&hosts)
        })?;
        replicas::compare(&mut self.script.cluster)?;
        self.check_no_bid_lost()
    }

    /// S14, on every running machine.
    pub(super) fn check_no_bid_lost(&self) -> Result<(), String> {
        for at in (0..=SPARE).filter(|at| self.script.query(*at, Host::node).is_some()) {
            let hashes = self.event_hashes(at);
            if let Some(lost) = self.accepted().find(|bid| !hashes.contains(&bid.hash)) {
                return Err(format!(
                    "S14: machine {} lacks the bid that was acknowledged as version {}",
                    at + 1,
                    lost.seq
                ));
            }
        }
        Ok(())
    }

    /// The auction's hash chain in one machine's replica.
    pub(super) fn event_hashes(&self, at: usize) -> Vec<[u8; 32]> {
        // A live auction is in memory, so a single poll is enough.
        let read = |host: &Host| host.events(SHARD, &self.auction, 0, usize::MAX).now_or_never()?.ok();
        let events = self.script.query(at, read).flatten().unwrap_or_default();
        events.iter().map(|event| event.hash).collect()
    }

    pub(super) fn log_status(&self, at: usize) -> Option<GroupStatus> {
        self.script
            .query(at, Host::status)?
            .into_iter()
            .find(|group| group.shard == SHARD)
    }
}

fn accepted_bids(script: &Script) -> impl Iterator<Item = &Verdict> {
    let bids = script
        .decided
        .iter()
        .filter(|it| matches!(it.command.action, Action::Bid { .. }));
    bids.map(|bid| &bid.verdict).filter(|verdict| verdict.outcome.is_ok())
}
