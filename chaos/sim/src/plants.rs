//! Mutation testing of the simulator: injects a known bug into every node, and requires some seed to detect it.

use super::{Scene, SimOptions, child, jobs, replay};
use judge::check::Status;
use raft_store::sim::Plant;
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
struct Row {
    name: &'static str,
    what: &'static str,
    sow: fn(),
    within: u64,
    /// The mutant must be harmless: all `within` seeds must pass.
    sound: bool,
    /// The scenario that exposes it.
    world: World,
}

/// The scenario in which a mutant runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum World {
    /// The default random workload and faults.
    Usual,
    /// Small proposal windows, so that command queues build a backlog.
    Narrow,
    /// Power loss while all shards are quiesced.
    Dark,
    /// One hot auction.
    Storm,
}

impl World {
    fn scene(self) -> Option<Scene> {
        match self {
            World::Usual | World::Narrow => None,
            World::Dark => Some(Scene::Dark),
            World::Storm => Some(Scene::Storm),
        }
    }
}

macro_rules! raft {
    ($plant:ident) => {
        || raft_store::sim::plant(Plant::$plant)
    };
}

macro_rules! core {
    ($name:literal $(, without $first:ident)?) => {
        || {
            $(raft_store::sim::plant(Plant::$first);)?
            auction::sow($name);
        }
    };
}

const ROWS: &[Row] = &[
    Row {
        name: "ack-before-fsync",
        what: "the log answers before the disk has it",
        sow: raft!(AckBeforeFsync),
        within: 20,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "fsync-error-ignored",
        what: "a failed fsync is taken for a good one",
        sow: raft!(FsyncErrorIgnored),
        within: 60,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "vote-not-persisted",
        what: "a vote is spoken without being written",
        sow: raft!(VoteNotPersisted),
        within: 20,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "truncate-not-persisted",
        what: "a cut of the log isn't written",
        sow: raft!(TruncateNotPersisted),
        within: 0,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "lost-replica-reused",
        what: "a node that has lost its disk starts again under its old replica ids",
        sow: raft!(LostReplicaReused),
        within: 20,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "snapshot-forgets",
        what: "a snapshot forgets which commands were judged",
        sow: raft!(SnapshotForgets),
        within: 20,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "ack-before-commit",
        what: "a command is answered at the door, before it is logged",
        sow: raft!(AckBeforeCommit),
        within: 20,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "stale-read",
        what: "a read doesn't ask whether its leader still leads",
        sow: raft!(StaleRead),
        within: 20,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "clock-falls-back",
        what: "a new office's clock begins behind the newest stamp",
        sow: raft!(ClockFallsBack),
        within: 20,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "clock-jumps",
        what: "a new office's clock begins ahead of the newest stamp",
        sow: raft!(ClockJumps),
        within: 20,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "clock-runs-free",
        what: "the clock runs on without a majority",
        sow: raft!(ClockRunsFree),
        within: 20,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "lane-backwards",
        what: "a lane gives its newest command first",
        sow: raft!(LaneBackwards),
        within: 20,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "old-office-accepted",
        what: "an entry that doesn't follow in its office is applied, where one comes back",
        sow: core!("old-office-accepted", without EntriesReturn),
        within: 20,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "entries-return",
        what: "an office's last entry comes back behind the next one's marker: it must be void",
        sow: raft!(EntriesReturn),
        within: 20,
        sound: true,
        world: World::Usual,
    },
    Row {
        name: "close-at-now",
        what: "a close is stamped when it is noticed, not when it was due",
        sow: core!("close-at-now"),
        within: 20,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "now-for-all",
        what: "a beat ignores the lanes that are behind",
        sow: core!("now-for-all"),
        within: 20,
        sound: false,
        world: World::Narrow,
    },
    Row {
        name: "timer-early",
        what: "timers fire 150 ms early",
        sow: core!("timer-early"),
        within: 20,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "applied-twice",
        what: "a command that was judged is judged again, where the door lets it in",
        sow: core!("applied-twice", without DoorForgets),
        within: 20,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "silence-unseen",
        what: "however long a node is silent, it isn't held for lost",
        sow: raft!(SilenceUnseen),
        within: 5,
        sound: false,
        world: World::Dark,
    },
    Row {
        name: "stand-together",
        what: "all that a lost node led is stood for at one look",
        sow: raft!(StandTogether),
        within: 5,
        sound: false,
        world: World::Dark,
    },
    Row {
        name: "hot-first",
        what: "the fullest lane has every turn",
        sow: raft!(HotFirst),
        within: 5,
        sound: false,
        world: World::Storm,
    },
    Row {
        name: "room-for-all",
        what: "a lane takes in whatever comes, whatever drains",
        sow: raft!(RoomForAll),
        within: 5,
        sound: false,
        world: World::Storm,
    },
    Row {
        name: "paged-out-unsynced",
        what: "settled auctions leave memory before they are durable",
        sow: raft!(PagedOutUnsynced),
        // Peers can supply lost records. Only 1 seed in 20 cuts power to enough nodes to lose all copies.
        within: 60,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "cold-left-behind",
        what: "a replica that gets a snapshot lets go of the settled auctions that come with it",
        sow: raft!(ColdLeftBehind),
        within: 20,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "cold-not-found",
        what: "who looks for an auction that isn't in memory finds nothing",
        sow: raft!(ColdNotFound),
        within: 20,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "cold-forgets-ids",
        what: "an auction that isn't in memory knows no id any more",
        sow: raft!(ColdForgetsIds),
        within: 20,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "forgets-early",
        what: "a refusal is forgotten when half its time is over",
        sow: core!("forgets-early"),
        // Only 1 seed in 20 resends a rejected id in the second half of its retention period.
        within: 60,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "never-too-old",
        what: "nobody asks how long ago a command was first sent",
        sow: core!("never-too-old"),
        within: 20,
        sound: false,
        world: World::Usual,
    },
    Row {
        name: "door-forgets",
        what: "the door lets in again what was judged: it must be judged once",
        sow: raft!(DoorForgets),
        within: 20,
        sound: true,
        world: World::Usual,
    },
];

fn row(name: &str) -> anyhow::Result<&'static Row> {
    let row = ROWS.iter().find(|row| row.name == name);
    row.ok_or_else(|| {
        let names: Vec<_> = ROWS.iter().map(|row| row.name).collect();
        anyhow::anyhow!("no plant {name:?}; there are: {}", names.join(" "))
    })
}

/// Enables a mutant on every node in this process.
pub(super) fn sow(name: &str) -> anyhow::Result<()> {
    (row(name)?.sow)();
    Ok(())
}

/// Runs one mutant until a seed detects it or its bound is reached.
pub(super) fn one(name: &str, options: &SimOptions, out: &mut String) -> anyhow::Result<Status> {
    let row = row(name)?;
    let options = &SimOptions {
        narrow: options.narrow || row.world == World::Narrow,
        scene: options.scene.or(row.world.scene()),
        ..options.clone()
    };
    let within = if row.within == 0 { options.seeds } else { row.within };
    for n in 0..within {
        let seed = options.from + n;
        let (line, _) = child(seed, Some(name), options)?;
        let failed = line.map_or_else(|| vec!["broke off".to_owned()], |line| line.failed);
        if !failed.is_empty() {
            let (by, how) = (failed.join(" "), replay(seed, Some(name), options));
            let found = if row.sound { "HARMED seed " } else { "found by seed" };
            writeln!(out, "{name:<24}{found} {seed:<4}{by:<20}{how}   ({})", row.what)?;
            return Ok(if row.sound { Status::Fail } else { Status::Pass });
        }
    }
    let found = if row.sound { "no harm" } else { "NOT FOUND" };
    writeln!(out, "{name:<24}{found} in {within} seeds   ({})", row.what)?;
    Ok(if row.sound { Status::Pass } else { Status::Fail })
}

/// Runs every mutant that has a bound.
pub(super) fn all(options: &SimOptions, out: &mut String) -> anyhow::Result<Status> {
    let rows: Vec<&'static Row> = ROWS.iter().filter(|row| row.within > 0).collect();
    // Workers claim mutants one at a time, because most need one seed and some need twenty.
    let next = AtomicUsize::new(0);
    let work = || {
        let mut told = Vec::new();
        loop {
            let place = next.fetch_add(1, Ordering::Relaxed);
            let Some(row) = rows.get(place) else { return told };
            let mut said = String::new();
            let status = one(row.name, options, &mut said);
            told.push((place, status.map(|status| (status, said))));
        }
    };
    let mut told: Vec<(usize, anyhow::Result<(Status, String)>)> = thread::scope(|scope| {
        let threads: Vec<_> = (0..jobs(options)).map(|_| scope.spawn(work)).collect();
        threads
            .into_iter()
            .flat_map(|thread| thread.join().unwrap_or_default())
            .collect()
    });
    told.sort_by_key(|(place, _)| *place);
    let (mut found, mut missed) = (0, rows.len() - told.len());
    for (_, told) in told {
        let (status, said) = told?;
        out.push_str(&said);
        match status {
            Status::Pass => found += 1,
            _ => missed += 1,
        }
    }
    writeln!(out, "# pass {found}\n# fail {missed}")?;
    Ok(if missed == 0 { Status::Pass } else { Status::Fail })
}
