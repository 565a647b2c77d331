//! One simulation run: boots a cluster, runs the workload under faults, heals the cluster and checks the history.
//!
//! ```text
//!   boot ----> workload with faults ----> faults healed ----> no new commands ----> check
//!              `seconds`: safety          2 s of workload     until all complete and close: liveness
//! ```

use crate::{
    check::{
        clocks::{self, SkewChecker},
        invariants::{self, Invariants},
        recorder::Recorder,
        replicas::ReplicaComparison,
    },
    faults::nemesis::Nemesis,
    outcome::RunOutcome,
    workload::{
        clients::{MIN_INC, RUSH_RULE, START_PRICE, SimClient, Workload, WorkloadStage},
        edge::Edge,
        operator,
    },
    world::{
        cluster::Cluster,
        distance::Topology,
        messages::MessageStore,
        node::{NodeSpec, Observations, Retention},
    },
};
use auction::{AuctionId, Event};
use client::SeededRng;
use futures_util::FutureExt;
use judge::history::{End, History, Meta, Record};
use placement::{NodeId, ShardId};
use raft_store::{
    clock::bounds,
    metrics::{DamageEvent, DamageKind},
    proposer::fair_queue,
};
use sha2::{Digest, Sha256};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

/// Number of initial members. `JOINING_NODES` nodes join later.
const INITIAL_MEMBERS: u64 = 3;
const JOINING_NODES: u64 = 1;
const SHARDS: u32 = 2;
const EDGES: u64 = 2;
/// Deadline for every node to have a cluster map and know the leaders.
const BOOT_DEADLINE_MS: u64 = 10_000;
/// Delay before the final scrub for bit rot.
const SCRUB_DELAY_MS: u64 = 1_000;
/// How long the workload continues after all faults have ended, provided that a bid has been accepted by then.
const HEALED_MS: u64 = 2_000;
/// Deadline for all commands to complete and all auctions to close, allowing for extensions and pauses.
const LIVENESS_DEADLINE_MS: u64 = 30_000;
/// Deadline for all replica moves to finish.
const MOVES_DEADLINE_MS: u64 = 30_000;
/// Deadline for the replicas to converge.
const CONVERGENCE_DEADLINE_MS: u64 = 5_000;

/// The parameters of a run.
#[derive(Clone, Debug)]
pub(super) struct RunOptions {
    pub(super) seed: u64,
    /// Duration of the fault phase.
    pub(super) seconds: u64,
    pub(super) verbose: bool,
    /// Use small proposal windows, so that command queues build a backlog as they do under heavy load.
    pub(super) narrow: bool,
    /// `None` on a LAN.
    pub(super) topology: Option<Topology>,
}

impl RunOptions {
    /// The longest round trip between two hosts. 0 on a LAN.
    fn round_trip_ms(&self) -> u64 {
        self.topology.map_or(0, |topology| topology.longest_round_trip_ms())
    }
}

struct Simulation {
    cluster: Cluster,
    workload: Arc<Workload>,
    recorder: Recorder,
    nemesis: Nemesis,
    observations: Arc<Observations>,
    retention: Retention,
    skew_checker: SkewChecker,
    invariants: Invariants,
    /// Whether a node has reported a corrupt replica. Otherwise S12 has nothing to judge.
    saw_corruption: bool,
    trace: Sha256,
}

/// Runs one seed. Call it once per process, on a new thread, after `libc_shim::enable`.
pub(super) fn run(options: &RunOptions) -> RunOutcome {
    raft_store::testing::start_simulation();
    let mut simulation = Simulation::new(options);
    if let Err(reason) = simulation.run(options) {
        simulation.invariants.report(reason);
    }
    simulation.finish(options)
}

impl Simulation {
    fn new(options: &RunOptions) -> Simulation {
        let rng = SeededRng::new(options.seed);
        let (messages, recorder, observations) = (
            MessageStore::default(),
            Recorder::default(),
            Arc::new(Observations::default()),
        );
        let proposer = batching_options(&mut rng.fork(8), options.narrow);
        let retention = retention(&mut rng.fork(11));
        let specs = (1..=INITIAL_MEMBERS + JOINING_NODES).map(|node| NodeSpec {
            proposer,
            retention,
            ..NodeSpec::new(node, INITIAL_MEMBERS, SHARDS, &rng, &messages, &observations)
        });
        let mut cluster = Cluster::new(options.seed, specs);
        let workload = Workload::new(
            recorder.clone(),
            SHARDS,
            INITIAL_MEMBERS,
            options.round_trip_ms(),
            options.seed,
        );
        let edges: Vec<String> = (0..EDGES).map(|n| format!("edge-{n}")).collect();
        for (n, edge) in edges.iter().enumerate() {
            let (workload, messages, rng) = (workload.clone(), messages.clone(), rng.fork(100 + n as u64));
            cluster
                .net
                .client(edge.clone(), run_clients(workload, messages, n as u64, rng));
        }
        if let Some(topology) = &options.topology {
            cluster.spread(topology, &edges, &rng.fork(12));
        }
        let nemesis = Nemesis::new(rng.fork(7), recorder.clone(), edges, u64::MAX);
        Simulation {
            cluster,
            workload,
            recorder,
            nemesis,
            observations,
            retention,
            skew_checker: SkewChecker::new(rng.fork(9), options.round_trip_ms()),
            invariants: Invariants::new(options.topology),
            saw_corruption: false,
            trace: Sha256::new(),
        }
    }

    fn tick(&mut self) -> Result<(), String> {
        self.recorder.set_now(self.cluster.now_ms + 1);
        let ended = self.cluster.tick()?;
        for (at, reason) in ended {
            if !self.nemesis.explains_exit(at) {
                self.invariants
                    .report(format!("S5: node {} exited unexpectedly: {reason}", at + 1));
            }
            self.cluster.kill(at, false);
        }
        if let Some(panic) = super::first_panic() {
            return Err(format!("S5: panic: {panic}"));
        }
        if self.cluster.now_ms.is_multiple_of(10) {
            self.sample();
        }
        Ok(())
    }

    /// Samples every node's leaders, clocks and progress, for the invariant checks and the trace hash.
    fn sample(&mut self) {
        if !self.nemesis.is_idle() {
            self.invariants.fault_active(self.cluster.now_ms);
        }
        self.skew_checker.check(&self.cluster, &mut self.invariants);
        self.boot_joined_node();
        let samples = self.cluster.query_hosts(|node, host| {
            self.saw_corruption |= !host.damaged_replicas().is_empty();
            (
                node,
                host.leaders(),
                host.clock_readings(),
                host.status(),
                backlogs(host),
                host.round_trips(),
            )
        });
        let mut newest_timestamps: BTreeMap<u32, u64> = BTreeMap::new();
        for (node, leaders, readings, status, backlogs, round_trips) in samples.into_iter().flatten() {
            self.invariants.tally.add("S5", 1);
            self.invariants.tally.add("S9", status.len());
            self.invariants.note_round_trips(round_trips.into_values());
            for (shard, backlogs) in &backlogs {
                self.recorder.backlog(node, shard.0, backlogs);
            }
            for (shard, term, leader) in leaders {
                let words = [u64::from(shard.0), term, node, leader.map_or(0, |leader| leader.0)];
                words.iter().for_each(|word| self.trace.update(word.to_le_bytes()));
            }
            for reading in readings {
                self.trace.update(reading.now.0.to_le_bytes());
                self.invariants
                    .check_single_leader(reading.shard.0, reading.epoch, node);
            }
            for group in status {
                let top = newest_timestamps.entry(group.shard.0).or_default();
                *top = group.top.0.max(*top);
                if group.clamped > 0 {
                    self.invariants.report_clamped(group.shard.0, node, group.clamped);
                }
            }
        }
        let live = self.workload.live();
        for (shard, top) in newest_timestamps.into_iter().filter(|(shard, _)| *shard > 0) {
            self.invariants
                .check_progress(&self.recorder, shard, top, live.contains(&ShardId(shard)));
        }
    }

    /// Ticks until the condition holds. Fails if that takes longer than `ms`.
    fn run_until(&mut self, ms: u64, what: &str, condition: impl Fn(&Simulation) -> bool) -> Result<(), String> {
        let deadline = self.cluster.now_ms + ms;
        while !condition(self) {
            if self.cluster.now_ms >= deadline {
                return Err(format!("{what}: timed out after {ms} ms: {}", self.state()));
            }
            self.tick()?;
        }
        Ok(())
    }

    fn state(&self) -> String {
        let leaders = self.cluster.query_hosts(|node, host| (node, host.leaders()));
        format!(
            "{} commands pending, open {:?}, leaders {leaders:?}",
            self.workload.pending.load(Ordering::Relaxed),
            self.workload.open()
        )
    }

    fn run(&mut self, options: &RunOptions) -> Result<(), String> {
        self.recorder.write(|_| Record::Meta(meta(options, self.retention)));
        for at in 0..INITIAL_MEMBERS as usize {
            self.cluster.boot(at).map_err(|error| error.to_string())?;
        }
        self.run_until(
            BOOT_DEADLINE_MS,
            "S1: waiting for all nodes to be ready",
            Simulation::ready,
        )?;
        let first = self.cluster.now_ms + 500;
        self.nemesis.begin_at(first);
        let end = first + options.seconds * 1_000;
        while self.cluster.now_ms < end {
            self.nemesis.step(&mut self.cluster)?;
            self.tick()?;
        }
        self.nemesis.heal(&mut self.cluster)?;
        self.run_for(SCRUB_DELAY_MS)?;
        // The replica with bit rot may not have been open for the first scrub.
        crate::faults::nemesis::scrub(&self.cluster);
        self.run_for(HEALED_MS)?;
        // At a distance, the faults can follow each other faster than the shards recover, so that no bid gets through.
        self.run_until(LIVENESS_DEADLINE_MS, "S1: waiting for an accepted bid", |simulation| {
            simulation.workload.accepted_bids.load(Ordering::Relaxed) > 0
        })?;
        *self.workload.stage.lock() = WorkloadStage::Draining;
        self.run_until(
            LIVENESS_DEADLINE_MS,
            "S1: waiting for all commands to complete and all auctions to close",
            |simulation| {
                simulation.workload.pending.load(Ordering::Relaxed) == 0 && simulation.workload.open().is_empty()
            },
        )?;
        crate::faults::nemesis::scrub(&self.cluster);
        self.run_until(
            MOVES_DEADLINE_MS,
            "S12: waiting for the bit rot to be repaired",
            Simulation::is_repaired,
        )?;
        self.invariants.tally.add("S12", usize::from(self.saw_corruption));
        self.check_only_bit_rot_damages();
        self.run_until(
            MOVES_DEADLINE_MS,
            "S1: waiting for all replica moves to finish",
            Simulation::moves_finished,
        )?;
        self.compare_replicas()?;
        self.run_until(
            CONVERGENCE_DEADLINE_MS,
            "S1: waiting for the replicas to converge",
            Simulation::replicas_converged,
        )?;
        self.invariants.tally.add("S1", self.workload.closed().len());
        // Let the last events reach the viewers.
        self.run_for(2_000)?;
        *self.workload.stage.lock() = WorkloadStage::Finished;
        self.check_skew_detection()?;
        self.invariants.tally.add("S10", 1);
        Ok(())
    }

    fn compare_replicas(&mut self) -> Result<(), String> {
        let mut comparison = ReplicaComparison::new(&self.cluster);
        while !comparison.sample(&self.cluster)? {
            self.tick()?;
        }
        self.invariants.tally.add("S2", comparison.compared_shards());
        Ok(())
    }

    /// Advances the simulation by `ms`.
    fn run_for(&mut self, ms: u64) -> Result<(), String> {
        let deadline = self.cluster.now_ms + ms;
        while self.cluster.now_ms < deadline {
            self.tick()?;
        }
        Ok(())
    }

    fn ready(&self) -> bool {
        self.cluster
            .query_hosts(|_, host| host.ready())
            .iter()
            .take(self.cluster.booted)
            .all(|ready| *ready == Some(true))
    }

    /// Boots the next node once its join is committed, with the meta replica id that the map assigns to it.
    fn boot_joined_node(&mut self) {
        let at = self.cluster.booted;
        let Some(machine) = self.cluster.machines.get(at) else {
            return;
        };
        let node = NodeId(machine.spec.node);
        let of = |_, host: &raft_store::Host| host.map().borrow().rebalance.meta_learners.get(&node).copied();
        let Some(replica) = self.cluster.query_hosts(of).into_iter().flatten().flatten().next() else {
            return;
        };
        self.cluster.machines[at].spec.joined = Some(replica);
        match self.cluster.boot(at) {
            Ok(()) => self.workload.nodes.store(node.0, Ordering::Relaxed),
            Err(error) => self
                .invariants
                .report(format!("S5: node {} failed to boot: {error}", node.0)),
        }
    }

    fn is_repaired(&self) -> bool {
        let damaged = self.cluster.query_hosts(|_, host| host.damaged_replicas());
        damaged.into_iter().flatten().all(|problems| problems.is_empty())
    }

    /// S12: a crash must not damage stored data. Peers would repair that, so no other invariant notices a missing fsync.
    fn check_only_bit_rot_damages(&mut self) {
        if self.nemesis.count.contains_key("bit-rot") {
            return;
        }
        for kind in [DamageKind::Snapshot, DamageKind::Block, DamageKind::ColdRecord] {
            if kind.total(DamageEvent::Found) > 0 {
                let what = format!("S12: a node found damage ({}) in a run without bit rot", kind.label());
                self.invariants.report(what);
            }
        }
    }

    fn moves_finished(&self) -> bool {
        let hosts = self.cluster.query_hosts(|_, host| host.clone());
        let hosts: Vec<_> = hosts.into_iter().flatten().collect();
        hosts.len() == self.cluster.booted && operator::has_converged(&hosts)
    }

    /// S10: skews one clock. Its node must be flagged, give up its leaderships, and be cleared after the repair. This
    /// runs after the workload, because nothing is guaranteed for a fast clock until it is detected.
    fn check_skew_detection(&mut self) -> Result<(), String> {
        let trusted = |simulation: &Simulation| {
            (0..simulation.cluster.booted).all(|at| !clocks::is_flagged(&simulation.cluster, at))
        };
        // Two faulty clocks can leave every node flagged, and then none could take over leadership.
        self.run_until(
            clocks::CLEAR_DEADLINE_MS,
            "S10: waiting until no node is flagged",
            trusted,
        )?;
        let (at, faults) = self.skew_checker.inject_skew(&mut self.cluster);
        self.run_until(
            clocks::DETECTION_DEADLINE_MS,
            &format!("S10: waiting for {faults} at node {} to be detected", at + 1),
            |simulation| clocks::is_flagged(&simulation.cluster, at),
        )?;
        self.run_until(
            clocks::STEP_DOWN_DEADLINE_MS,
            &format!("S10: waiting for node {} to step down", at + 1),
            |simulation| clocks::leads_nothing(&simulation.cluster, at),
        )?;
        self.cluster.machines[at].rate_ppm = 0;
        self.cluster.machines[at].wall_error_ms = 0;
        self.run_until(
            clocks::CLEAR_DEADLINE_MS,
            &format!("S10: waiting for node {} to be cleared", at + 1),
            |simulation| (0..simulation.cluster.booted).all(|at| !clocks::is_flagged(&simulation.cluster, at)),
        )
    }

    /// Whether all replicas of each shard have the same applied index and state digest.
    fn replicas_converged(&self) -> bool {
        let mut states: BTreeMap<u32, BTreeSet<(u64, [u8; 32])>> = BTreeMap::new();
        let digest = |host: &raft_store::Host, shard| host.digest(ShardId(shard)).unwrap_or_default();
        let query = |node, host: &raft_store::Host| {
            let map = host.map().borrow().clone();
            let held = map.shards_on(NodeId(node)).map(|(shard, _)| shard.0);
            held.map(|shard| (shard, digest(host, shard))).collect::<Vec<_>>()
        };
        for digests in self.cluster.query_hosts(query).into_iter().take(self.cluster.booted) {
            let Some(digests) = digests else { return false };
            for (shard, digest) in digests {
                states.entry(shard).or_default().insert(digest);
            }
        }
        states.values().all(|states| states.len() == 1)
    }

    fn finish(mut self, options: &RunOptions) -> RunOutcome {
        let moves = |_, host: &raft_store::Host| host.map().borrow().rebalance.last_move_id;
        let moves = self.cluster.query_hosts(moves).into_iter().flatten().max().unwrap_or(0);
        // Read the counters before the harness's own reads add to them.
        let cold = raft_store::testing::cold_accesses();
        let (missing, resent) = self.workload.knowledge.take();
        missing
            .into_iter()
            .for_each(|what| self.invariants.report(format!("S11: {what}")));
        self.check_nothing_missing();
        let logs = self.record_logs();
        let rejections = std::mem::take(&mut *self.observations.closed_rejections.lock());
        self.invariants.check_closed_rejections(&rejections, &logs);
        let (ops, healed) = (self.recorder.ops(), self.invariants.violations.is_empty());
        self.recorder.write(|t| Record::End(End { t, ops, healed }));
        let records = self.recorder.take();
        self.invariants.check_exactly_once(&records, &logs);
        for record in &records {
            self.trace.update(serde_json::to_string(record).unwrap_or_default());
        }
        let history = History::of(&records);
        let mut text = String::new();
        let passed = invariants::check_history(&history, &self.invariants, options.verbose, &mut text);
        let bids = |record: &&Record| matches!(record, Record::Log(log) if log.node == 1 && log.ty == "bid");
        RunOutcome {
            passed,
            failed: invariants::failed(&history, &self.invariants),
            unchecked: self.invariants.tally.unchecked(),
            hash: hex::encode(self.trace.finalize())[..16].to_owned(),
            sim_ms: self.cluster.now_ms,
            bids: records.iter().filter(bids).count() as u64,
            faults: self.nemesis.count.values().sum(),
            moves,
            snapshot_chunks: raft_store::testing::snapshot_chunks(),
            cold,
            resent,
            text,
            history: records,
        }
    }

    /// S11: every replica has every created auction. It stays unchecked unless the replicas have converged.
    fn check_nothing_missing(&mut self) {
        if !self.replicas_converged() {
            return;
        }
        let missing = self.cluster.query_hosts(|node, host| {
            let map = host.map().borrow().clone();
            let here = map.shards_on(NodeId(node)).map(|(shard, _)| shard).collect();
            let created = self.workload.knowledge.count_created(&here, &self.workload);
            self.invariants.tally.add("S11", created);
            self.workload.knowledge.missing_at(host, &here, &self.workload)
        });
        for what in missing.into_iter().flatten().flatten() {
            self.invariants.report(format!("S11: {what}"));
        }
    }

    /// Writes every replica's events to the history. Returns the longest event log of each auction.
    fn record_logs(&mut self) -> BTreeMap<AuctionId, Vec<Arc<Event>>> {
        let mut logs: BTreeMap<AuctionId, Vec<Arc<Event>>> = BTreeMap::new();
        let all = self.workload.auctions();
        let places: Vec<(AuctionId, ShardId)> = all.into_iter().map(|a| (a.clone(), self.workload.shard(&a))).collect();
        let dumped = self.cluster.query_hosts(|node, host| {
            // The simulated disk responds immediately, so a single poll is enough.
            let log = |(a, shard): &(AuctionId, ShardId)| host.events(*shard, a, 0, usize::MAX).now_or_never()?.ok();
            (node, places.iter().map(log).collect::<Vec<_>>())
        });
        for (node, dump) in dumped.into_iter().flatten() {
            for ((auction, shard), events) in places.iter().zip(dump) {
                let Some(events) = events else { continue };
                for line in invariants::log_records(node, shard.0, auction, &events) {
                    self.recorder.write(|_| line);
                }
                let known = logs.entry(auction.clone()).or_default();
                if events.len() > known.len() {
                    *known = events;
                }
            }
        }
        logs
    }
}

/// The backlogs that one node observed at each shard's recent leader changes.
fn backlogs(host: &raft_store::Host) -> Vec<(ShardId, raft_store::EpochBacklog)> {
    let of = |shard: u32| {
        host.epoch_backlogs(ShardId(shard))
            .into_iter()
            .map(move |b| (ShardId(shard), b))
    };
    (1..=SHARDS).flat_map(of).collect()
}

/// Picks batching options per seed, since they must not affect correctness. `narrow` produces backlogs, which so few
/// clients could not otherwise cause.
fn batching_options(rng: &mut SeededRng, narrow: bool) -> fair_queue::QueueOptions {
    let defaults = fair_queue::QueueOptions::default();
    if narrow {
        return fair_queue::QueueOptions {
            max_batch: 2,
            max_in_flight: 3,
            ..defaults
        };
    }
    match rng.below(3) {
        0 => defaults,
        1 => fair_queue::QueueOptions {
            max_batch: 2,
            ..defaults
        },
        _ => fair_queue::QueueOptions {
            max_batch: 1,
            pipeline_depth: 4,
            ..defaults
        },
    }
}

/// Picks retention periods per seed. Most are shorter than a run, so that eviction and expiry are exercised.
fn retention(rng: &mut SeededRng) -> Retention {
    let defaults = Retention::default();
    Retention {
        cold_after_ms: rng
            .pick(&[50, 150, 400, 1_500])
            .copied()
            .unwrap_or(defaults.cold_after_ms),
        rejections_ms: rng
            .pick(&[1_000, 2_000, 5_000, defaults.rejections_ms])
            .copied()
            .unwrap_or(defaults.rejections_ms),
    }
}

fn meta(options: &RunOptions, retention: Retention) -> Meta {
    let seed = options.seed;
    Meta {
        format: 1,
        run: format!("sim-{seed}"),
        profile: "smoke".into(),
        seed,
        nodes: (1..=INITIAL_MEMBERS + JOINING_NODES).collect(),
        replicas: INITIAL_MEMBERS,
        start_price: START_PRICE,
        min_inc: MIN_INC,
        floor_ms: RUSH_RULE.floor_ms,
        k_ppm: RUSH_RULE.cut_per_raise_ppm,
        cap_ppm: RUSH_RULE.cut_ppm_max,
        eps_ms: bounds::outage_close_delay_ms(0),
        round_trip_ms: options.topology.map(|_| options.round_trip_ms()),
        clock_policy: "stop".into(),
        window: 4_096,
        refusals_ms: Some(retention.rejections_ms),
        ..Meta::default()
    }
}

/// Runs all clients of one edge. Never returns, which keeps the edge's host alive.
async fn run_clients(workload: Arc<Workload>, messages: MessageStore, edge: u64, rng: SeededRng) -> turmoil::Result {
    let handle = Edge::bind(messages, workload.clone(), (edge + 1) << 40).await?;
    let client = |n: u64, id: String| SimClient::new(workload.clone(), handle.clone(), rng.fork(n), &id);
    for n in 0..2 {
        if let Some(seller) = client(n, format!("seller-{edge}-{n}")) {
            tokio::task::spawn_local(seller.sell(edge * 2 + n));
        }
    }
    for n in 10..14 {
        if let Some(bidder) = client(n, format!("bidder-{edge}-{n}")) {
            tokio::task::spawn_local(bidder.bid());
        }
    }
    if let Some(reader) = client(30, format!("reader-{edge}")) {
        tokio::task::spawn_local(reader.read());
    }
    if let Some(late) = client(50, format!("late-{edge}")) {
        tokio::task::spawn_local(late.read_finished());
    }
    if edge == 0
        && let Some(operator) = client(40, "operator".into())
    {
        tokio::task::spawn_local(operator.operate(INITIAL_MEMBERS, JOINING_NODES));
    }
    let mut watched = BTreeSet::new();
    loop {
        for auction in workload.auctions() {
            if watched.insert(auction.clone())
                && let Some(viewer) = client(1_000 + watched.len() as u64, format!("viewer-{edge}"))
            {
                tokio::task::spawn_local(viewer.watch(auction));
            }
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
