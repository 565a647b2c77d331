//! The faults and operations that a plan can schedule.

use serde::Deserialize;

/// A fault or operation at a fixed time.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Fault {
    /// Start time, from the start of the workload.
    pub(crate) at_ms: u64,
    pub(crate) f: FaultKind,
    /// Duration. An operation takes as long as it needs, and overlaps the faults that start within this time.
    pub(crate) for_ms: u64,
    /// Replaces the kind's default target.
    pub(crate) on: Option<Target>,
}

/// The nodes that a fault hits.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Target {
    /// The leader of the hot auction's shard.
    Leader,
    /// Another replica of that shard.
    Follower,
    /// A shard node that the seed chooses.
    Any,
    /// All shard nodes.
    All,
    #[serde(untagged)]
    Node(u64),
}

/// The cluster version that an `upgrade` raises to.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum UpgradeTarget {
    /// The highest version that the next build supports. The cluster may have it already.
    Newest,
    #[serde(untagged)]
    Version(u32),
}

macro_rules! fault_kinds {
    ($($(#[$doc:meta])* $kind:ident = $name:literal,)*) => {
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Deserialize)]
        pub(crate) enum FaultKind { $($(#[$doc])* #[serde(rename = $name)] $kind,)* }

        impl FaultKind {
            /// The name in plans and histories.
            pub(crate) fn as_str(self) -> &'static str {
                match self { $(FaultKind::$kind => $name,)* }
            }
        }
    };
}

fault_kinds! {
    /// SIGKILL the target, then restart it.
    Kill = "kill",
    /// SIGSTOP the target, then SIGCONT.
    Pause = "pause",
    KillLeader = "kill-leader",
    PauseLeader = "pause-leader",
    KillFollower = "kill-follower",
    KillAll = "kill-all",
    /// SIGKILL the node that receives the seller's stream.
    KillOrigin = "kill-origin",
    /// SIGKILL a node that relays the stream to viewers, in another region than the origin if there is one.
    KillRelay = "kill-relay",
    /// SIGKILL every node of the leaders' region.
    KillRegion = "kill-region",
    /// Cut the leaders' region off from all other nodes, and from the clients' video.
    IsolateRegion = "isolate-region",
    /// SIGKILL an edge without shards.
    KillEdge = "kill-edge",
    /// SIGTERM such an edge, which must exit cleanly.
    DrainEdge = "drain-edge",
    /// Drop all packets between the target and the other nodes.
    Partition = "partition",
    /// Drop the packets between the target and the other shard nodes, in one direction.
    OneWayPartition = "one-way-partition",
    /// Split the shard nodes into two sides, with one node that reaches both.
    BridgePartition = "bridge-partition",
    /// Drop a random share of the packets between the target and the other nodes.
    PacketLoss = "packet-loss",
    /// Delay all packets to and from the target.
    Delay = "delay",
    /// Restart the target with an empty data directory.
    WipeDisk = "wipe-disk",
    /// Restart the target with one flipped bit in its WAL.
    CorruptWal = "corrupt-wal",
    /// Restart the target with one flipped bit in a snapshot.
    CorruptSnapshot = "corrupt-snapshot",
    /// Restart the target with its packs cut to half their length.
    TruncatePacks = "truncate-packs",
    /// Restart the target with one flipped bit in the last batches of its WAL.
    CorruptWalTail = "corrupt-wal-tail",
    /// Flip a bit in a finished auction on the running target.
    CorruptCold = "corrupt-cold",
    /// Restart the target from an earlier snapshot of its disk.
    RollBackDisk = "roll-back-disk",
    /// While node 3 lags, roll node 2's disk back. Node 1 dies, and returns last.
    RollBackWithLag = "roll-back-with-lag",
    /// Likewise, but stop node 2 cleanly and zero the end of its WAL.
    BadSectorWithLag = "bad-sector-with-lag",
    /// Likewise, but the end of its WAL gives EIO.
    EioWithLag = "eio-with-lag",
    /// Likewise, but start a copy of node 2 beside it.
    CloneWithLag = "clone-with-lag",
    /// Likewise, but let a new node join at node 3's address.
    ReuseAddressWithLag = "reuse-address-with-lag",
    /// Flip bits in blocks of node 3, let it lead, and read its records while node 1 is down.
    CorruptBlocksWithKill = "corrupt-blocks-with-kill",
    /// Likewise, but node 1 misses so many writes that it catches up from a snapshot.
    CorruptBlocksWithLag = "corrupt-blocks-with-lag",
    /// Likewise, but node 1 is rebuilt from an empty disk.
    CorruptBlocksWithWipe = "corrupt-blocks-with-wipe",
    /// Flip bits in different blocks of all three nodes, and read their records.
    CorruptBlocksOnAll = "corrupt-blocks-on-all",
    /// Restart the target without free space.
    RestartOnFullDisk = "restart-on-full-disk",
    /// Use up the free space on the target's disk.
    FillDisk = "fill-disk",
    /// Kill the target, by default all shard nodes, and discard its unsynced writes.
    PowerLoss = "power-loss",
    /// Step the target's wall clock, and step it back.
    ClockStep = "clock-step",
    /// SIGSTOP Redis.
    HangRedis = "hang-redis",
    /// SIGSTOP the archive's database.
    HangArchive = "hang-archive",
    /// SIGSTOP the S3 server of continuous backup. The backup must catch up afterwards.
    HangBackup = "hang-backup",
    /// Restart all nodes of a second site from earlier snapshots of their disks.
    RollBackSite = "roll-back-site",
    /// Start a copy of a second site's only node beside it.
    CloneNode = "clone-node",
    /// Step all wall clocks of a second site forward, and back after `for_ms`.
    StepAllClocks = "step-all-clocks",
    /// Delete the log segments of a second site's backup. It has `for_ms` to notice.
    LoseBackupObjects = "lose-backup-objects",
    /// Add a shard node in a new zone.
    Join = "join",
    /// Drain the target and return it to service.
    Drain = "drain",
    /// Move the hot auction's shard off the target, and let `admin rebalance` move it back.
    Rebalance = "rebalance",
    /// Remove the target, by default the newest shard node.
    Decommission = "decommission",
    /// Back up all shards. The backup is restored and compared after the run.
    Backup = "backup",
    /// Restore the continuous backup into a second cluster, which runs as a drill for `for_ms` before and after a restart.
    RestoreBeside = "restore-beside",
    /// Restart all shard nodes with `admin rolling-restart`.
    RollingRestart = "rolling-restart",
    /// Make the target the leader of all its shards. It must commit bids during `for_ms`.
    TransferLeaders = "transfer-leaders",
    /// SIGTERM the target, by default each node with the old build in turn, and restart it with `RUSHROOM_NEXT_BIN`.
    /// Waits `for_ms` after each.
    Roll = "roll",
    /// The reverse of `roll`: restart the target, by default each upgraded node in turn, with `RUSHROOM_BIN`.
    Downgrade = "downgrade",
    /// Raise the cluster version to the plan's `upgrade_to`. All nodes must report it after `for_ms`.
    Upgrade = "upgrade",
}

impl FaultKind {
    /// Whether an operator does this on purpose.
    pub(crate) fn is_operation(self) -> bool {
        self >= FaultKind::Join
    }

    /// Whether it acts on a cluster of its own, beside the plan's.
    pub(crate) fn starts_another_cluster(self) -> bool {
        use FaultKind::{CloneNode, LoseBackupObjects, RestoreBeside, RollBackSite, StepAllClocks};
        matches!(
            self,
            RestoreBeside | RollBackSite | CloneNode | StepAllClocks | LoseBackupObjects
        )
    }

    /// Whether this fault leaves every shard node running and connected, so that one of them can restart meanwhile.
    pub(crate) fn allows_restarts(self) -> bool {
        use FaultKind::{ClockStep, Delay, DrainEdge, HangArchive, HangBackup, HangRedis, KillEdge, PacketLoss};
        matches!(
            self,
            KillEdge | DrainEdge | PacketLoss | Delay | ClockStep | HangRedis | HangArchive | HangBackup
        )
    }
}
