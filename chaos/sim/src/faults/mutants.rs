//! Mutation testing of the simulator: injects a known bug into every node, and requires some seed to detect it.

use crate::{Scenario, SimOptions, jobs, replay_command, run_in_child};
use judge::check::Status;
use raft_store::testing::Mutant;
use std::{
    fmt::Write as _,
    sync::atomic::{AtomicUsize, Ordering},
    thread,
};

/// A mutant: its name, description and switch, and the number of seeds within which it must be detected. If `within` is
/// 0, detection is too rare for a bound: the mutant runs on the requested number of seeds, and `all` skips it.
///
/// Some properties have two safeguards in series. A bug in the second is visible only without the first, so its mutant
/// disables both. A separate row (`sound`) disables only the first and must pass, which shows that the second is
/// enough.
struct MutantCase {
    name: &'static str,
    description: &'static str,
    enable: fn(),
    max_seeds: u64,
    /// The mutant must be harmless: all `within` seeds must pass.
    harmless: bool,
    /// The scenario that exposes it.
    setting: MutantSetting,
}

/// The scenario in which a mutant runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MutantSetting {
    /// The default random workload and faults.
    Random,
    /// Small proposal windows, so that command queues build a backlog.
    Narrow,
    /// Power loss while all shards are quiesced.
    IdlePowerLoss,
    /// One hot auction.
    HotAuction,
}

impl MutantSetting {
    fn scenario(self) -> Option<Scenario> {
        match self {
            MutantSetting::Random | MutantSetting::Narrow => None,
            MutantSetting::IdlePowerLoss => Some(Scenario::Dark),
            MutantSetting::HotAuction => Some(Scenario::Storm),
        }
    }
}

macro_rules! raft {
    ($mutant:ident) => {
        || raft_store::testing::enable_mutant(Mutant::$mutant)
    };
}

macro_rules! core {
    ($name:literal $(, without $first:ident)?) => {
        || {
            $(raft_store::testing::enable_mutant(Mutant::$first);)?
            auction::enable_mutant($name);
        }
    };
}

const MUTANTS: &[MutantCase] = &[
    MutantCase {
        name: "ack-before-fsync",
        description: "the log answers before the disk has it",
        enable: raft!(AckBeforeFsync),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "fsync-error-ignored",
        description: "a failed fsync is taken for a good one",
        enable: raft!(FsyncErrorIgnored),
        max_seeds: 60,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "vote-not-persisted",
        description: "a vote is spoken without being written",
        enable: raft!(VoteNotPersisted),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "truncate-not-persisted",
        description: "a cut of the log isn't written",
        enable: raft!(TruncateNotPersisted),
        max_seeds: 0,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "lost-replica-reused",
        description: "a node that has lost its disk starts again under its old replica ids",
        enable: raft!(LostReplicaReused),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "snapshot-forgets",
        description: "a snapshot forgets which commands were judged",
        enable: raft!(SnapshotOmitsIds),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "ack-before-commit",
        description: "a command is answered at the door, before it is logged",
        enable: raft!(AckBeforeCommit),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "stale-read",
        description: "a read doesn't ask whether its leader still leads",
        enable: raft!(StaleRead),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "clock-falls-back",
        description: "a new office's clock begins behind the newest stamp",
        enable: raft!(ClockFallsBack),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "clock-jumps",
        description: "a new office's clock begins ahead of the newest stamp",
        enable: raft!(ClockJumps),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "clock-runs-free",
        description: "the clock runs on without a majority",
        enable: raft!(ClockRunsWithoutQuorum),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "lane-backwards",
        description: "a lane gives its newest command first",
        enable: raft!(QueueIsLifo),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "old-office-accepted",
        description: "an entry that doesn't follow in its office is applied, where one comes back",
        enable: core!("old-office-accepted", without StaleEntryReplayed),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "entries-return",
        description: "an office's last entry comes back behind the next one's marker: it must be void",
        enable: raft!(StaleEntryReplayed),
        max_seeds: 20,
        harmless: true,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "close-at-now",
        description: "a close is stamped when it is noticed, not when it was due",
        enable: core!("close-at-now"),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "now-for-all",
        description: "a beat ignores the lanes that are behind",
        enable: core!("now-for-all"),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Narrow,
    },
    MutantCase {
        name: "timer-early",
        description: "timers fire 150 ms early",
        enable: core!("timer-early"),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "applied-twice",
        description: "a command that was judged is judged again, where the door lets it in",
        enable: core!("applied-twice", without AdmissionSkipsDedup),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "silence-unseen",
        description: "however long a node is silent, it isn't held for lost",
        enable: raft!(DeadNodeUndetected),
        max_seeds: 5,
        harmless: false,
        setting: MutantSetting::IdlePowerLoss,
    },
    MutantCase {
        name: "stand-together",
        description: "all that a lost node led is stood for at one look",
        enable: raft!(CampaignsUnstaggered),
        max_seeds: 5,
        harmless: false,
        setting: MutantSetting::IdlePowerLoss,
    },
    MutantCase {
        name: "hot-first",
        description: "the fullest lane has every turn",
        enable: raft!(LongestQueueFirst),
        max_seeds: 5,
        harmless: false,
        setting: MutantSetting::HotAuction,
    },
    MutantCase {
        name: "room-for-all",
        description: "a lane takes in whatever comes, whatever drains",
        enable: raft!(QueueUnbounded),
        max_seeds: 5,
        harmless: false,
        setting: MutantSetting::HotAuction,
    },
    MutantCase {
        name: "paged-out-unsynced",
        description: "settled auctions leave memory before they are durable",
        enable: raft!(PagedOutUnsynced),
        // Peers can supply lost records. Only 1 seed in 20 cuts power to enough nodes to lose all copies.
        max_seeds: 60,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "cold-left-behind",
        description: "a replica that gets a snapshot lets go of the settled auctions that come with it",
        enable: raft!(ColdRecordsDiscarded),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "cold-not-found",
        description: "who looks for an auction that isn't in memory finds nothing",
        enable: raft!(ColdNotFound),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "cold-forgets-ids",
        description: "an auction that isn't in memory knows no id any more",
        enable: raft!(ColdIgnoresIds),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "forgets-early",
        description: "a refusal is forgotten when half its time is over",
        enable: core!("forgets-early"),
        // Only 1 seed in 20 resends a rejected id in the second half of its retention period.
        max_seeds: 60,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "never-too-old",
        description: "nobody asks how long ago a command was first sent",
        enable: core!("never-too-old"),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "door-forgets",
        description: "the door lets in again what was judged: it must be judged once",
        enable: raft!(AdmissionSkipsDedup),
        max_seeds: 20,
        harmless: true,
        setting: MutantSetting::Random,
    },
];

fn mutant(name: &str) -> anyhow::Result<&'static MutantCase> {
    let mutant = MUTANTS.iter().find(|mutant| mutant.name == name);
    mutant.ok_or_else(|| {
        let names: Vec<_> = MUTANTS.iter().map(|mutant| mutant.name).collect();
        anyhow::anyhow!("no plant {name:?}; there are: {}", names.join(" "))
    })
}

/// Enables a mutant on every node in this process.
pub(crate) fn enable(name: &str) -> anyhow::Result<()> {
    (mutant(name)?.enable)();
    Ok(())
}

/// Runs one mutant until a seed detects it or its bound is reached.
pub(crate) fn run_one(name: &str, options: &SimOptions, out: &mut String) -> anyhow::Result<Status> {
    let mutant = mutant(name)?;
    let options = &SimOptions {
        narrow: options.narrow || mutant.setting == MutantSetting::Narrow,
        scene: options.scene.or(mutant.setting.scenario()),
        ..options.clone()
    };
    let within = if mutant.max_seeds == 0 {
        options.seeds
    } else {
        mutant.max_seeds
    };
    for n in 0..within {
        let seed = options.from + n;
        let (line, _) = run_in_child(seed, Some(name), options)?;
        let failed = line.map_or_else(|| vec!["broke off".to_owned()], |line| line.failed);
        if !failed.is_empty() {
            let (by, how) = (failed.join(" "), replay_command(seed, Some(name), options));
            let found = if mutant.harmless {
                "HARMED seed "
            } else {
                "found by seed"
            };
            writeln!(
                out,
                "{name:<24}{found} {seed:<4}{by:<20}{how}   ({})",
                mutant.description
            )?;
            return Ok(if mutant.harmless { Status::Fail } else { Status::Pass });
        }
    }
    let found = if mutant.harmless { "no harm" } else { "NOT FOUND" };
    writeln!(out, "{name:<24}{found} in {within} seeds   ({})", mutant.description)?;
    Ok(if mutant.harmless { Status::Pass } else { Status::Fail })
}

/// Runs every mutant that has a bound.
pub(crate) fn run_all(options: &SimOptions, out: &mut String) -> anyhow::Result<Status> {
    let mutants: Vec<&'static MutantCase> = MUTANTS.iter().filter(|mutant| mutant.max_seeds > 0).collect();
    // Workers claim mutants one at a time, because most need one seed and some need twenty.
    let next = AtomicUsize::new(0);
    let work = || {
        let mut results = Vec::new();
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let Some(mutant) = mutants.get(index) else {
                return results;
            };
            let mut report = String::new();
            let status = run_one(mutant.name, options, &mut report);
            results.push((index, status.map(|status| (status, report))));
        }
    };
    let mut results: Vec<(usize, anyhow::Result<(Status, String)>)> = thread::scope(|scope| {
        let threads: Vec<_> = (0..jobs(options)).map(|_| scope.spawn(work)).collect();
        threads
            .into_iter()
            .flat_map(|thread| thread.join().unwrap_or_default())
            .collect()
    });
    results.sort_by_key(|(index, _)| *index);
    let (mut found, mut missed) = (0, mutants.len() - results.len());
    for (_, results) in results {
        let (status, report) = results?;
        out.push_str(&report);
        match status {
            Status::Pass => found += 1,
            _ => missed += 1,
        }
    }
    writeln!(out, "# pass {found}\n# fail {missed}")?;
    Ok(if missed == 0 { Status::Pass } else { Status::Fail })
}
