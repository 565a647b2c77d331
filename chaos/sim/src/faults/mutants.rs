//! Mutation testing of the simulator: injects a known bug into every node, and requires some seed to detect it.

use crate::{Scenario, SimOptions, jobs, replay_command, run_in_child, world::node};
use judge::check::Status;
use raft_store::testing::Mutant;
use std::{
    fmt::Write as _,
    sync::atomic::{AtomicUsize, Ordering},
    thread,
};

/// Long enough for an auction to finish and leave memory, and then for a snapshot and a power loss to follow.
const LONG_RUN_SECONDS: u64 = 45;

/// A mutant: its name, description and switch, and the number of seeds within which it must be detected. If
/// `max_seeds` is 0, detection is too rare for a bound: the mutant runs on the requested number of seeds, and `all` skips it.
///
/// Some properties have two safeguards in series. A bug in the second is visible only without the first, so its mutant
/// disables both. A separate row (`harmless`) disables only the first and must pass, which shows that the second is
/// enough.
struct MutantCase {
    name: &'static str,
    description: &'static str,
    enable: fn(),
    max_seeds: u64,
    /// The mutant must be harmless: all `max_seeds` seeds must pass.
    harmless: bool,
    /// The scenario that exposes it.
    setting: MutantSetting,
}

/// The scenario in which a mutant runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MutantSetting {
    /// The default random workload and faults.
    Random,
    /// The same for at least [`LONG_RUN_SECONDS`].
    Long,
    /// Small proposal windows, so that command queues build a backlog.
    Narrow,
    /// Power loss while all shards are quiesced.
    IdlePowerLoss,
    /// One hot auction.
    HotAuction,
    /// Three distant regions.
    Distance,
    /// A node forgets or is impersonated while another lags.
    Amnesia,
    /// Records and accounts under disk faults.
    Store,
}

impl MutantSetting {
    fn scenario(self) -> Option<Scenario> {
        match self {
            MutantSetting::Random | MutantSetting::Long | MutantSetting::Narrow => None,
            MutantSetting::IdlePowerLoss => Some(Scenario::IdlePowerLoss),
            MutantSetting::HotAuction => Some(Scenario::HotAuction),
            MutantSetting::Distance => Some(Scenario::Distance),
            MutantSetting::Amnesia => Some(Scenario::Amnesia),
            MutantSetting::Store => Some(Scenario::Store),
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
        description: "the WAL acknowledges a write before its fsync",
        enable: raft!(AckBeforeFsync),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "fsync-error-ignored",
        description: "a failed fsync is treated as a success",
        enable: raft!(FsyncErrorIgnored),
        max_seeds: 60,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "vote-not-persisted",
        description: "a vote is granted without being persisted",
        enable: raft!(VoteNotPersisted),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "truncate-not-persisted",
        description: "a log truncation is not persisted",
        enable: raft!(TruncateNotPersisted),
        max_seeds: 0,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "lost-replica-reused",
        description: "a node that has lost its disk starts again under its old replica ids",
        enable: raft!(LostReplicaReused),
        max_seeds: 9,
        harmless: false,
        setting: MutantSetting::Amnesia,
    },
    MutantCase {
        name: "restarted-replica-votes",
        description: "a restarted replica votes without asking the other voters",
        enable: raft!(RestartedReplicaVotes),
        max_seeds: 9,
        harmless: false,
        setting: MutantSetting::Amnesia,
    },
    MutantCase {
        name: "commit-overwritten",
        description: "a replica lets its leader overwrite committed entries",
        enable: raft!(CommittedEntryOverwritten),
        max_seeds: 9,
        harmless: false,
        setting: MutantSetting::Amnesia,
    },
    MutantCase {
        name: "clone-accepted",
        description: "peers accept a second process with a running node's id",
        enable: raft!(CloneAccepted),
        max_seeds: 9,
        harmless: false,
        setting: MutantSetting::Amnesia,
    },
    MutantCase {
        name: "damage-not-repaired",
        description: "a corrupt cold record is never repaired",
        enable: raft!(DamageNotRepaired),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "snapshot-forgets",
        description: "a snapshot omits the idempotency table",
        enable: raft!(SnapshotOmitsIds),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "ack-before-commit",
        description: "a command is acknowledged on admission, before it commits",
        enable: raft!(AckBeforeCommit),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "stale-read",
        description: "a linearizable read does not confirm leadership",
        enable: raft!(StaleRead),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "clock-falls-back",
        description: "a new epoch's clock starts behind the newest timestamp",
        enable: raft!(ClockFallsBack),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "clock-jumps",
        description: "a new epoch's clock starts ahead of the newest timestamp",
        enable: raft!(ClockJumps),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "clock-runs-free",
        description: "the shard clock keeps running without a quorum",
        enable: raft!(ClockRunsWithoutQuorum),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "lane-backwards",
        description: "a command queue is served in LIFO order",
        enable: raft!(QueueIsLifo),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "old-office-accepted",
        description: "an entry of an old epoch reappears and is applied",
        enable: core!("old-office-accepted", without StaleEntryReplayed),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "entries-return",
        description: "an epoch's last entry reappears after the next epoch's no-op, and must be ignored",
        enable: raft!(StaleEntryReplayed),
        max_seeds: 20,
        harmless: true,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "close-at-now",
        description: "a close is timestamped when it is noticed, not at its deadline",
        enable: core!("close-at-now"),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "now-for-all",
        description: "a tick entry ignores queues with a backlog",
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
        description: "a duplicate command passes admission and is applied again",
        enable: core!("applied-twice", without AdmissionSkipsDedup),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "silence-unseen",
        description: "the failure detector never declares a silent node dead",
        enable: raft!(DeadNodeUndetected),
        max_seeds: 5,
        harmless: false,
        setting: MutantSetting::IdlePowerLoss,
    },
    MutantCase {
        name: "stand-together",
        description: "all elections for a dead node's shards start in one tick",
        enable: raft!(CampaignsUnstaggered),
        max_seeds: 5,
        harmless: false,
        setting: MutantSetting::IdlePowerLoss,
    },
    MutantCase {
        name: "hot-first",
        description: "the longest queue is always served first",
        enable: raft!(LongestQueueFirst),
        max_seeds: 5,
        harmless: false,
        setting: MutantSetting::HotAuction,
    },
    MutantCase {
        name: "room-for-all",
        description: "command queues are unbounded",
        enable: raft!(QueueUnbounded),
        max_seeds: 5,
        harmless: false,
        setting: MutantSetting::HotAuction,
    },
    MutantCase {
        name: "lan-timeouts",
        description: "Raft's timeouts keep their LAN values at any distance",
        enable: node::pin_lan_timeouts,
        max_seeds: 2,
        harmless: false,
        setting: MutantSetting::Distance,
    },
    MutantCase {
        name: "lan-lead",
        description: "the clock's lead keeps its LAN value at any distance",
        enable: node::pin_lan_lead,
        max_seeds: 2,
        harmless: false,
        setting: MutantSetting::Distance,
    },
    MutantCase {
        name: "paged-out-unsynced",
        description: "finished auctions are evicted before they are durable",
        enable: raft!(PagedOutUnsynced),
        // Peers supply the lost records, so only a seed without bit rot can notice (S12).
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Long,
    },
    MutantCase {
        name: "cold-left-behind",
        description: "installing a snapshot drops its cold auctions",
        enable: raft!(ColdRecordsDiscarded),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "cold-not-found",
        description: "a cold auction is reported as not found",
        enable: raft!(ColdNotFound),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "cold-forgets-ids",
        description: "a cold auction forgets its command ids",
        enable: raft!(ColdIgnoresIds),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "forgets-early",
        description: "a rejection is forgotten halfway through its retention period",
        enable: core!("forgets-early"),
        // Only 1 seed in 20 resends a rejected id in the second half of its retention period.
        max_seeds: 60,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "never-too-old",
        description: "the age of a resent command is not checked",
        enable: core!("never-too-old"),
        max_seeds: 20,
        harmless: false,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "door-forgets",
        description: "a duplicate command passes admission, and must still be applied only once",
        enable: raft!(AdmissionSkipsDedup),
        max_seeds: 20,
        harmless: true,
        setting: MutantSetting::Random,
    },
    MutantCase {
        name: "pack-unsynced",
        description: "a head names blocks that were never synced",
        enable: raft!(PackUnsynced),
        max_seeds: 2,
        harmless: false,
        setting: MutantSetting::Store,
    },
    MutantCase {
        name: "blocks-not-zeroed",
        description: "a scrub round leaves replaced blocks in their packs",
        enable: raft!(BlocksNotZeroed),
        max_seeds: 2,
        harmless: false,
        setting: MutantSetting::Store,
    },
    MutantCase {
        name: "merge-keeps-deleted",
        description: "a merge leaves deleted records in the tree",
        enable: raft!(MergeKeepsDeleted),
        max_seeds: 2,
        harmless: false,
        setting: MutantSetting::Store,
    },
    MutantCase {
        name: "prefetch-skipped",
        description: "a leader proposes a write before it has read the old values",
        enable: raft!(PrefetchSkipped),
        max_seeds: 2,
        harmless: false,
        setting: MutantSetting::Store,
    },
    MutantCase {
        name: "trees-not-verified",
        description: "the background verifier skips the trees",
        enable: raft!(TreesNotVerified),
        max_seeds: 2,
        harmless: false,
        setting: MutantSetting::Store,
    },
];

fn mutant(name: &str) -> anyhow::Result<&'static MutantCase> {
    let mutant = MUTANTS.iter().find(|mutant| mutant.name == name);
    mutant.ok_or_else(|| {
        let names: Vec<_> = MUTANTS.iter().map(|mutant| mutant.name).collect();
        anyhow::anyhow!("unknown mutant {name:?}; the mutants are: {}", names.join(" "))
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
        scenario: options.scenario.or(mutant.setting.scenario()),
        seconds: match mutant.setting {
            MutantSetting::Long => options.seconds.max(LONG_RUN_SECONDS),
            _ => options.seconds,
        },
        ..options.clone()
    };
    let within = if mutant.max_seeds == 0 {
        options.seeds
    } else {
        mutant.max_seeds
    };
    anyhow::ensure!(within > 0, "the mutant {name} needs at least one seed");
    for n in 0..within {
        let seed = options.from + n;
        let (line, _) = run_in_child(seed, Some(name), options)?;
        let failed = line.map_or_else(|| vec!["crashed".to_owned()], |line| line.failed);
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
