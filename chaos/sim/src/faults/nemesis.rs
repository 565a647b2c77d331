//! The nemesis: injects machine, network, disk and clock faults on a schedule derived from the seed.
//!
//! Faults of different kinds overlap, but only one network fault is active at a time. Quorum may be lost. No data may
//! be lost as a result, and the cluster must recover afterwards (see `invariants`).
//!
//! Each fault is recorded as an interval in the history, as in `chaos run`.
//!
//! No clock runs faster than G5 tolerates: nothing is guaranteed for such a clock until it is detected, and the
//! checkers would report violations.

use crate::{
    check::recorder::Recorder,
    world::{cluster::Cluster, node::host_name},
};
use client::SeededRng;
use judge::history::{FaultEvent, Record};
use raft_store::storage::SimulatedDisk;
use std::time::Duration;

/// A fault. `at`, `from` and `to` are indexes into the cluster's machines. The `Debug` output is recorded in the
/// history, so renaming a variant or field changes every trace hash.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fault {
    /// Kills the process. With `power` the whole machine fails, and its disk loses unsynced writes.
    Kill {
        at: usize,
        power: bool,
    },
    /// All machines lose power at once.
    Blackout,
    Freeze {
        at: usize,
    },
    /// CPU starvation: the process runs for 1 ms in every `nth`.
    Starve {
        at: usize,
        nth: u64,
    },
    /// Partitions the machine from the other nodes.
    Partition {
        at: usize,
    },
    /// Partitions a leader long enough to be replaced, then kills it shortly after the partition heals, while it is
    /// overwriting its conflicting log entries.
    Depose {
        at: usize,
    },
    /// Partitions the machine from the other nodes and from the edges.
    Isolate {
        at: usize,
    },
    /// Delays all messages between the machine and the other nodes until the fault ends.
    HoldMessages {
        at: usize,
    },
    /// An asymmetric partition: drops messages from `from` to `to`.
    OneWay {
        from: usize,
        to: usize,
    },
    /// Sets the latency of all the machine's links to `ms`, in addition to their distance.
    Latency {
        at: usize,
        ms: u64,
    },
    ClockRate {
        at: usize,
        ppm: i64,
    },
    WallStep {
        at: usize,
        ms: i64,
    },
    SlowDisk {
        at: usize,
        ms: u64,
    },
    /// An fsync fails. The node must stop itself.
    FsyncError {
        at: usize,
    },
    /// Bit rot: corrupts one byte in the cold store. When the fault ends, the node is scrubbed. The record must
    /// then be repaired without a restart (S12).
    BitRot {
        at: usize,
    },
    /// The machine restarts with an empty disk and its usual config.
    DiskLoss {
        at: usize,
    },
    /// The machine restarts from an earlier image of its disk.
    DiskRollback {
        at: usize,
    },
}

impl Fault {
    fn name(self) -> &'static str {
        match self {
            Fault::Kill { power: false, .. } => "kill",
            Fault::Kill { power: true, .. } => "power",
            Fault::Blackout => "blackout",
            Fault::Freeze { .. } => "freeze",
            Fault::Starve { .. } => "starve",
            Fault::Partition { .. } => "partition",
            Fault::Depose { .. } => "depose",
            Fault::Isolate { .. } => "isolate",
            Fault::HoldMessages { .. } => "held-messages",
            Fault::OneWay { .. } => "one-way",
            Fault::Latency { .. } => "latency",
            Fault::ClockRate { .. } => "clock-rate",
            Fault::WallStep { .. } => "wall-step",
            Fault::SlowDisk { .. } => "slow-disk",
            Fault::FsyncError { .. } => "fsync-error",
            Fault::BitRot { .. } => "bit-rot",
            Fault::DiskLoss { .. } => "disk-loss",
            Fault::DiskRollback { .. } => "disk-rollback",
        }
    }

    fn is_network(self) -> bool {
        matches!(
            self,
            Fault::Partition { .. }
                | Fault::Depose { .. }
                | Fault::Isolate { .. }
                | Fault::HoldMessages { .. }
                | Fault::OneWay { .. }
                | Fault::Latency { .. }
        )
    }

    /// Whether this fault stops or stalls the process on `machine`.
    fn stops_process(self, machine: usize) -> bool {
        match self {
            Fault::Kill { at, .. }
            | Fault::Depose { at }
            | Fault::Freeze { at }
            | Fault::Starve { at, .. }
            | Fault::DiskLoss { at }
            | Fault::DiskRollback { at }
            | Fault::FsyncError { at } => at == machine,
            Fault::Blackout => true,
            _ => false,
        }
    }

    fn details(self) -> serde_json::Value {
        serde_json::json!({ "is": format!("{self:?}") })
    }
}

/// An active fault.
struct ActiveFault {
    id: u64,
    fault: Fault,
    until_ms: u64,
}

/// The worst case of a lost or rolled-back disk: one initial member falls behind, a second forgets what it has written
/// since, and the third, which holds the only remaining copy, stays down until after the second has restarted.
#[derive(Clone, Copy)]
enum DiskLossPlan {
    /// Partition a member at this time, or as soon after it as no other fault is active.
    Isolate { from_ms: u64 },
    /// Crash the two other members when the partition ends.
    Crash { at_ms: u64, lagging: usize },
}

/// Generates the fault schedule as the run proceeds.
pub(crate) struct Nemesis {
    rng: SeededRng,
    recorder: Recorder,
    edges: Vec<String>,
    next_ms: u64,
    active: Vec<ActiveFault>,
    /// When to attempt bit rot, if at all. At most once in a run. The `store` scenario combines it with more faults.
    rot_at_ms: Option<u64>,
    /// At most once in a run, and never in a run with rot: a shard tolerates the loss of only one log.
    disk_loss: Option<DiskLossPlan>,
    /// Whether that disk is rolled back instead of emptied.
    rolls_back: bool,
    /// The image that it returns to.
    image: Option<SimulatedDisk>,
    /// The deposed leader, and when to kill it.
    deposed: Option<(usize, u64)>,
    injected: u64,
    /// Number of faults injected, by kind.
    pub(crate) count: std::collections::BTreeMap<&'static str, u64>,
}

/// Range of the delay between the starts of faults.
const GAP_MS: [u64; 2] = [100, 1_800];
const ACTIVE_MAX: usize = 3;
/// The share of runs with bit rot.
const ROT_PERCENT: u64 = 40;
/// Range of the delay from the start of the fault phase to the first attempt at bit rot.
const ROT_AFTER_MS: [u64; 2] = [5_000, 11_000];
const ROT_RETRY_MS: u64 = 300;
/// The share of the runs without rot in which a disk is lost.
const DISK_LOSS_PERCENT: u64 = 50;
/// The share of the remaining runs in which a disk is rolled back.
const ROLLBACK_PERCENT: u64 = 70;

impl Nemesis {
    pub(crate) fn new(mut rng: SeededRng, recorder: Recorder, edges: Vec<String>, first_ms: u64) -> Nemesis {
        let has_rot = rng.chance(ROT_PERCENT);
        let loses_disk = !has_rot && rng.fork(1).chance(DISK_LOSS_PERCENT);
        let rolls_back = !has_rot && !loses_disk && rng.fork(2).chance(ROLLBACK_PERCENT);
        Nemesis {
            rng,
            recorder,
            edges,
            next_ms: first_ms,
            active: Vec::new(),
            rot_at_ms: has_rot.then_some(first_ms),
            disk_loss: (loses_disk || rolls_back).then_some(DiskLossPlan::Isolate { from_ms: first_ms }),
            rolls_back,
            image: None,
            deposed: None,
            injected: 0,
            count: std::collections::BTreeMap::new(),
        }
    }

    /// Whether an active fault explains a process exit. Bit rot does not, because it must stop only the replica.
    pub(crate) fn explains_exit(&self, at: usize) -> bool {
        self.active
            .iter()
            .any(|active| active.fault == Fault::FsyncError { at })
    }

    /// Starts the fault phase at `ms`.
    pub(crate) fn begin_at(&mut self, ms: u64) {
        self.next_ms = ms;
        let after = self.rng.between(ROT_AFTER_MS[0], ROT_AFTER_MS[1]);
        self.rot_at_ms = self.rot_at_ms.map(|_| ms + after);
        let from_ms = ms + after - ROT_AFTER_MS[0];
        self.disk_loss = self.disk_loss.map(|_| DiskLossPlan::Isolate { from_ms });
    }

    /// Starts and stops the faults that are due.
    pub(crate) fn step(&mut self, cluster: &mut Cluster) -> Result<(), String> {
        let now = cluster.now_ms;
        self.stop_due(cluster, |active| active.until_ms <= now)?;
        self.inject_rot(cluster);
        if let Some((at, _)) = self.deposed.take_if(|(_, due)| *due <= now) {
            let power = self.rng.chance(50);
            self.start(cluster, Fault::Kill { at, power });
        }
        if self.lose_disk(cluster) || now < self.next_ms {
            return Ok(());
        }
        self.next_ms = now + self.rng.between(GAP_MS[0], GAP_MS[1]);
        if self.active.len() < ACTIVE_MAX
            && let Some(fault) = self.pick(cluster)
        {
            self.start(cluster, fault);
        }
        Ok(())
    }

    /// Injects bit rot when due. Tries again later if the chosen machine has no cold records yet.
    fn inject_rot(&mut self, cluster: &mut Cluster) {
        let now = cluster.now_ms;
        if self.rot_at_ms.is_none_or(|from| now < from) {
            return;
        }
        let at = self.rng.below(cluster.booted as u64) as usize;
        if cluster.machines[at].spec.disk.corrupt_cold_record() {
            self.rot_at_ms = None;
            self.start(cluster, Fault::BitRot { at });
        } else {
            self.rot_at_ms = Some(now + ROT_RETRY_MS);
        }
    }

    /// Advances the disk loss plan. Returns true while no other fault may start.
    fn lose_disk(&mut self, cluster: &mut Cluster) -> bool {
        let now = cluster.now_ms;
        let members = cluster.machines[0].spec.initial_members as usize;
        match self.disk_loss {
            Some(DiskLossPlan::Isolate { from_ms }) if from_ms <= now => {
                if self.is_idle() {
                    let (lagging, length) = (self.rng.below(members as u64) as usize, self.rng.between(500, 2_000));
                    self.start_for(cluster, Fault::Partition { at: lagging }, length);
                    let disk = &cluster.machines[(lagging + 1) % members].spec.disk;
                    self.image = self.rolls_back.then(|| disk.image());
                    let at_ms = now + length;
                    self.disk_loss = Some(DiskLossPlan::Crash { at_ms, lagging });
                }
                true
            }
            Some(DiskLossPlan::Crash { at_ms, lagging }) => {
                if at_ms <= now {
                    let [victim, survivor] = [1, 2].map(|step| (lagging + step) % members);
                    let (at, power, length) = (survivor, false, self.rng.between(1_500, 3_500));
                    self.start_for(cluster, Fault::Kill { at, power }, length);
                    let fault = if self.rolls_back {
                        Fault::DiskRollback { at: victim }
                    } else {
                        Fault::DiskLoss { at: victim }
                    };
                    self.start(cluster, fault);
                    self.disk_loss = None;
                }
                true
            }
            _ => false,
        }
    }

    fn start(&mut self, cluster: &mut Cluster, fault: Fault) {
        let length = self.pick_duration_ms(fault);
        self.start_for(cluster, fault, length);
    }

    fn start_for(&mut self, cluster: &mut Cluster, fault: Fault, length_ms: u64) {
        let until_ms = cluster.now_ms + length_ms;
        self.inject(cluster, fault);
        self.injected += 1;
        *self.count.entry(fault.name()).or_default() += 1;
        self.record(self.injected, fault, "start");
        self.active.push(ActiveFault {
            id: self.injected,
            fault,
            until_ms,
        });
    }

    /// Whether no fault is active or pending.
    pub(crate) fn is_idle(&self) -> bool {
        self.active.is_empty() && self.deposed.is_none()
    }

    /// Ends all faults.
    pub(crate) fn heal(&mut self, cluster: &mut Cluster) -> Result<(), String> {
        self.stop_due(cluster, |active| !matches!(active.fault, Fault::BitRot { .. }))?;
        // Bit rot ends last, because the scrub needs its machine to be up.
        self.stop_due(cluster, |_| true)?;
        (self.deposed, self.rot_at_ms, self.disk_loss) = (None, None, None);
        for machine in &mut cluster.machines {
            machine.rate_ppm = 0;
            machine.wall_error_ms = 0;
        }
        Ok(())
    }

    fn stop_due(&mut self, cluster: &mut Cluster, due: impl Fn(&ActiveFault) -> bool) -> Result<(), String> {
        let taken = |at: usize| self.active.iter().any(|active| active.fault.stops_process(at));
        // Do not end bit rot, which scrubs the machine, while another fault has it down or frozen.
        let due = |active: &ActiveFault| due(active) && !matches!(active.fault, Fault::BitRot { at } if taken(at));
        let all = self.active.iter().map(due).collect::<Vec<_>>();
        let mut due = all.into_iter();
        let (expired, active): (Vec<_>, Vec<_>) = std::mem::take(&mut self.active)
            .into_iter()
            .partition(|_| due.next() == Some(true));
        self.active = active;
        for active in expired {
            self.revert(cluster, active.fault)?;
            self.record(active.id, active.fault, "stop");
        }
        Ok(())
    }

    fn pick(&mut self, cluster: &Cluster) -> Option<Fault> {
        let machines = cluster.booted;
        let at = self.rng.below(machines as u64) as usize;
        let other = (at + 1 + self.rng.below(machines as u64 - 1) as usize) % machines;
        let ppm = match self.rng.below(4) {
            0 => self.rng.between(50, 500) as i64,
            1 => -(self.rng.between(1_000, 50_000) as i64),
            _ => -(self.rng.between(50, 500) as i64),
        };
        let step = self.rng.between(1, 7_200_000) as i64;
        let fault = match self.rng.below(100) {
            0..12 => Fault::Kill { at, power: false },
            12..24 => Fault::Kill { at, power: true },
            24..27 => Fault::Blackout,
            27..37 => Fault::Freeze { at },
            37..41 => Fault::Starve {
                at,
                nth: self.rng.between(10, 60),
            },
            41..47 => Fault::Partition { at },
            47..50 => Fault::Depose {
                at: leader(cluster).unwrap_or(at),
            },
            50..56 => Fault::Isolate { at },
            56..63 => Fault::HoldMessages { at },
            63..71 => Fault::OneWay { from: at, to: other },
            71..76 => Fault::Latency {
                at,
                ms: self.rng.between(15, 120),
            },
            76..83 => Fault::ClockRate { at, ppm },
            83..88 => Fault::WallStep {
                at,
                ms: if self.rng.chance(50) { step } else { -step },
            },
            88..95 => Fault::SlowDisk {
                at,
                ms: self.rng.between(20, 400),
            },
            _ => Fault::FsyncError { at },
        };
        let clash = self.active.iter().any(|active| {
            (active.fault.is_network() && fault.is_network())
                || (0..machines).any(|m| active.fault.stops_process(m) && fault.stops_process(m))
                || (fault == Fault::Blackout && active.fault.is_network())
        });
        let clash = clash || self.deposed.is_some();
        (!clash).then_some(fault)
    }

    fn pick_duration_ms(&mut self, fault: Fault) -> u64 {
        match fault {
            Fault::ClockRate { .. } | Fault::WallStep { .. } => self.rng.between(1_000, 6_000),
            Fault::Blackout | Fault::DiskLoss { .. } | Fault::DiskRollback { .. } => self.rng.between(200, 900),
            Fault::Depose { .. } => self.rng.between(300, 800),
            Fault::FsyncError { .. } => self.rng.between(1_000, 2_500),
            Fault::BitRot { .. } => self.rng.between(500, 6_000),
            _ => match self.rng.below(3) {
                0 => self.rng.between(20, 250),
                1 => self.rng.between(200, 1_200),
                _ => self.rng.between(1_000, 3_500),
            },
        }
    }

    fn inject(&mut self, cluster: &mut Cluster, fault: Fault) {
        let all = 0..cluster.booted;
        match fault {
            Fault::Kill { at, power } => cluster.kill(at, power),
            Fault::Blackout => all.for_each(|at| cluster.kill(at, true)),
            Fault::Freeze { at } => cluster.machines[at].frozen = true,
            Fault::Starve { at, nth } => cluster.machines[at].stutter = Some(nth),
            Fault::Partition { at } | Fault::Depose { at } => {
                for_each_link(cluster, at, &[], |net, a, b| net.partition(a, b));
            }
            Fault::Isolate { at } => for_each_link(cluster, at, &self.edges, |net, a, b| net.partition(a, b)),
            Fault::HoldMessages { at } => for_each_link(cluster, at, &[], |net, a, b| net.hold(a, b)),
            Fault::OneWay { from, to } => {
                let (from, to) = (cluster.machines[from].spec.machine, cluster.machines[to].spec.machine);
                cluster.net.partition_oneway(host_name(from), host_name(to));
            }
            Fault::Latency { at, ms } => for_each_link(cluster, at, &self.edges, |_, a, b| {
                cluster.set_latency(&a, &b, ms);
            }),
            Fault::ClockRate { at, ppm } => cluster.machines[at].rate_ppm = ppm,
            Fault::WallStep { at, ms } => cluster.machines[at].wall_error_ms = ms,
            Fault::SlowDisk { at, ms } => {
                let lag = Duration::from_millis(ms);
                cluster.machines[at].spec.disk.set_sync_latency(lag / 4, lag);
            }
            Fault::FsyncError { at } => cluster.machines[at].spec.disk.fail_next_sync(),
            Fault::DiskLoss { at } | Fault::DiskRollback { at } => {
                cluster.kill(at, true);
                let image = self.image.take();
                cluster.machines[at].spec.disk = image.unwrap_or_else(|| SimulatedDisk::new(self.rng.next_u64()));
            }
            // `inject_rot` has already corrupted the disk.
            Fault::BitRot { .. } => {}
        }
    }

    fn revert(&mut self, cluster: &mut Cluster, fault: Fault) -> Result<(), String> {
        let boot_error = |error: std::io::Error| format!("a machine failed to boot: {error}");
        match fault {
            Fault::Kill { at, power } => cluster.restart(at, power).map_err(boot_error)?,
            Fault::DiskLoss { at } | Fault::DiskRollback { at } => cluster.restart(at, true).map_err(boot_error)?,
            Fault::Blackout => {
                for at in 0..cluster.booted {
                    cluster.restart(at, true).map_err(boot_error)?;
                }
            }
            Fault::Freeze { at } => cluster.machines[at].frozen = false,
            Fault::Starve { at, .. } => cluster.machines[at].stutter = None,
            Fault::Partition { at } | Fault::Depose { at } => {
                for_each_link(cluster, at, &[], |net, a, b| net.repair(a, b));
                cluster.machines[at].spec.nic.reset();
                if let Fault::Depose { at } = fault {
                    self.deposed = Some((at, cluster.now_ms + self.rng.between(2, 90)));
                }
            }
            Fault::Isolate { at } => {
                for_each_link(cluster, at, &self.edges, |net, a, b| net.repair(a, b));
                cluster.machines[at].spec.nic.reset();
            }
            Fault::HoldMessages { at } => for_each_link(cluster, at, &[], |net, a, b| net.release(a, b)),
            Fault::OneWay { from, to } => {
                let [a, b] = [from, to].map(|at| cluster.machines[at].spec.machine);
                cluster.net.repair_oneway(host_name(a), host_name(b));
                cluster.machines[from].spec.nic.reset();
            }
            Fault::Latency { at, .. } => for_each_link(cluster, at, &self.edges, |_, a, b| {
                cluster.set_latency(&a, &b, 2);
            }),
            Fault::ClockRate { at, .. } => cluster.machines[at].rate_ppm = 0,
            Fault::WallStep { at, .. } => cluster.machines[at].wall_error_ms = 0,
            Fault::SlowDisk { at, .. } => {
                let (least, most) = (Duration::from_micros(500), Duration::from_millis(2));
                cluster.machines[at].spec.disk.set_sync_latency(least, most);
            }
            Fault::FsyncError { at } => {
                // The node has stopped itself, unless it never synced during the fault. Kill it in either case.
                cluster.kill(at, true);
                cluster.restart(at, true).map_err(boot_error)?;
            }
            Fault::BitRot { .. } => scrub(cluster),
        }
        Ok(())
    }

    fn record(&self, id: u64, fault: Fault, ev: &str) {
        let tgt = match fault {
            Fault::Blackout => Vec::new(),
            Fault::OneWay { from, to } => vec![from as u64 + 1, to as u64 + 1],
            fault => (0..8)
                .filter(|m| fault.stops_process(*m))
                .map(|m| m as u64 + 1)
                .collect(),
        };
        self.recorder.write(|t| {
            Record::FaultEvent(FaultEvent {
                t,
                id,
                ev: ev.into(),
                f: fault.name().into(),
                tgt,
                d: fault.details(),
                eff: "installed".into(),
            })
        });
    }
}

/// Makes every node read all its cold records, so that it detects any corruption.
pub(crate) fn scrub(cluster: &Cluster) {
    cluster.query_hosts(|_, host| host.scrub_cold_stores());
}

/// A machine that reports itself as the leader of an auction shard.
fn leader(cluster: &Cluster) -> Option<usize> {
    let leads = |node: u64, host: &raft_store::Host| {
        let mut leaders = host.leaders().into_iter();
        leaders.any(|(shard, _, leader)| shard.0 > 0 && leader.is_some_and(|leader| leader.0 == node))
    };
    cluster.query_hosts(leads).iter().position(|leads| *leads == Some(true))
}

/// Applies `act` to the link from machine `at` to every other machine and to each of `edges`.
pub(crate) fn for_each_link(
    cluster: &Cluster,
    at: usize,
    edges: &[String],
    act: impl Fn(&turmoil::Sim<'static>, String, String),
) {
    let me = host_name(cluster.machines[at].spec.machine);
    let others = cluster.machines.iter().map(|machine| host_name(machine.spec.machine));
    for other in others.filter(|other| *other != me).chain(edges.iter().cloned()) {
        act(&cluster.net, me.clone(), other);
    }
}
