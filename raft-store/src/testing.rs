//! Hooks for deterministic simulation: injected bugs (mutants) and coverage counters.
//!
//! The simulator (`chaos-sim`) runs this crate's real code on simulated time and networks. This module and
//! `storage::SimulatedDisk`, behind the `sim` feature, are all that it needs beyond the public API. An injected bug is
//! process-wide, because each simulation is its own process and a real bug would be in every node's build.
//!
//! The runtime provides simulated time. Fault schedules and checkers are in `chaos`.

use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering},
};

static RUNNING: AtomicBool = AtomicBool::new(false);
static ENABLED_MUTANT: AtomicU8 = AtomicU8::new(0);
static SNAPSHOT_CHUNKS: AtomicU64 = AtomicU64::new(0);
static COLD_ACCESSES: Mutex<BTreeMap<&'static str, u64>> = Mutex::new(BTreeMap::new());
static STORE_EVENTS: Mutex<BTreeMap<StoreEvent, u64>> = Mutex::new(BTreeMap::new());
static CAMPAIGNS: Mutex<Vec<(u64, u32)>> = Mutex::new(Vec::new());
static IO_COUNTS: Mutex<IoCounts> = Mutex::new(IoCounts {
    messages: 0,
    appends: 0,
    fsyncs: 0,
    wal_bytes: 0,
});

/// Marks this process as a simulation, in which blocking work runs inline instead of on threads.
pub fn start_simulation() {
    RUNNING.store(true, Ordering::Relaxed);
}

pub(crate) fn is_simulation() -> bool {
    RUNNING.load(Ordering::Relaxed)
}

/// Bugs that can be injected into this crate. The auction core has its own (`auction::enable_mutant`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Mutant {
    /// The WAL acknowledges a write before it is durable.
    AckBeforeFsync = 1,
    /// An fsync error is treated as success.
    FsyncErrorIgnored,
    /// A vote is sent without being persisted.
    VoteNotPersisted,
    /// A log truncation is not persisted.
    TruncateNotPersisted,
    /// A snapshot omits the idempotency tables.
    SnapshotOmitsIds,
    /// The leader responds to a command at admission, with the verdict that it predicts.
    AckBeforeCommit,
    /// A read skips the leadership check.
    StaleRead,
    /// A new leader epoch's clock starts half a second behind the shard's latest timestamp.
    ClockFallsBack,
    /// A new leader epoch's clock starts half a second ahead of the shard's latest timestamp.
    ClockJumps,
    /// The shard clock keeps advancing without a quorum.
    ClockRunsWithoutQuorum,
    /// An auction's command queue is LIFO.
    QueueIsLifo,
    /// Admission does not deduplicate commands. This is harmless alone, because apply deduplicates too. It removes the
    /// first of the two safeguards in order to test the second.
    AdmissionSkipsDedup,
    /// The last entry of a finished leader epoch is logged again after the next epoch's no-op, as if from a stale
    /// queue. This is also harmless alone, because apply ignores the entry.
    StaleEntryReplayed,
    /// The failure detector never declares a silent node dead.
    DeadNodeUndetected,
    /// A node campaigns for all of a dead node's shards in the same tick.
    CampaignsUnstaggered,
    /// Finalized auctions leave memory before they are durable.
    PagedOutUnsynced,
    /// A replica that receives a snapshot acknowledges the accompanying cold records but discards them.
    ColdRecordsDiscarded,
    /// A lookup of a cold auction finds nothing.
    ColdNotFound,
    /// A cold auction ignores command ids, so retries are not recognized.
    ColdIgnoresIds,
    /// The scheduler always serves the longest command queue.
    LongestQueueFirst,
    /// A command queue accepts everything, regardless of how fast it drains.
    QueueUnbounded,
    /// An initial member that has lost its disk starts again under its old replica ids.
    LostReplicaReused,
    /// No corrupt block, cold record or snapshot is repaired.
    DamageNotRepaired,
    /// A restarted replica votes and acknowledges without asking the other voters what it may have forgotten.
    RestartedReplicaVotes,
    /// A follower does not compare its leader's entries with its own committed ones.
    CommittedEntryOverwritten,
    /// Peers accept every process that claims a node's id.
    CloneAccepted,
    /// A head names blocks that were never synced.
    PackUnsynced,
    /// A scrub round leaves replaced blocks in their packs.
    BlocksNotZeroed,
    /// A merge leaves deleted records in the tree.
    MergeKeepsDeleted,
    /// A leader proposes a write before it has read the old values.
    PrefetchSkipped,
    /// The background verifier skips the trees.
    TreesNotVerified,
}

/// Injects a bug into every shard in this process.
pub fn enable_mutant(mutant: Mutant) {
    ENABLED_MUTANT.store(mutant as u8, Ordering::Relaxed);
}

pub(crate) fn is_enabled(mutant: Mutant) -> bool {
    ENABLED_MUTANT.load(Ordering::Relaxed) == mutant as u8
}

/// Counts an access to a cold auction, by kind.
pub(crate) fn count_cold_access(kind: &'static str) {
    *COLD_ACCESSES.lock().entry(kind).or_default() += 1;
}

/// Counts of cold auction accesses on all nodes, by kind.
/// The kinds include `command`, `view`, `events`, `entry` (apply), `sent` and `taken` (transfers) and `damaged`.
#[must_use]
pub fn cold_accesses() -> BTreeMap<&'static str, u64> {
    COLD_ACCESSES.lock().clone()
}

/// Work on the block trees that a simulation must have covered.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum StoreEvent {
    /// An overlay was merged into the trees.
    Merge,
    /// That left a tree with at least three levels.
    DeepMerge,
    /// A lagging replica received a chunk of blocks.
    BlockChunk,
    /// A scrub round finished.
    ScrubRound,
}

impl StoreEvent {
    /// Every event.
    pub const ALL: [StoreEvent; 4] = [
        StoreEvent::Merge,
        StoreEvent::DeepMerge,
        StoreEvent::BlockChunk,
        StoreEvent::ScrubRound,
    ];
}

pub(crate) fn count_store_event(event: StoreEvent) {
    *STORE_EVENTS.lock().entry(event).or_default() += 1;
}

/// Counts a merge that has resulted in `trees`.
pub(crate) fn count_merge(trees: &block_tree::View) {
    count_store_event(StoreEvent::Merge);
    let is_deep = |name: &String| trees.tree(name).height() >= 3;
    if trees.names().iter().any(is_deep) {
        count_store_event(StoreEvent::DeepMerge);
    }
}

/// How often `event` has happened on all nodes.
#[must_use]
pub fn store_events(event: StoreEvent) -> u64 {
    STORE_EVENTS.lock().get(&event).copied().unwrap_or(0)
}

/// Counts a received snapshot chunk.
pub(crate) fn count_snapshot_chunk() {
    SNAPSHOT_CHUNKS.fetch_add(1, Ordering::Relaxed);
}

/// The number of snapshot chunks received by all nodes.
#[must_use]
pub fn snapshot_chunks() -> u64 {
    SNAPSHOT_CHUNKS.load(Ordering::Relaxed)
}

/// The replication I/O of all nodes.
#[derive(Clone, Copy, Debug)]
pub struct IoCounts {
    /// gRPC messages with Raft requests or responses. Node heartbeats are not included.
    pub messages: u64,
    /// Append requests, including commit notifications.
    pub appends: u64,
    /// Syncs of a WAL.
    pub fsyncs: u64,
    /// Bytes written to a WAL.
    pub wal_bytes: u64,
}

pub(crate) fn count_io(count: impl FnOnce(&mut IoCounts)) {
    if is_simulation() {
        count(&mut IO_COUNTS.lock());
    }
}

/// The replication I/O so far.
#[must_use]
pub fn io_counts() -> IoCounts {
    *IO_COUNTS.lock()
}

/// Records that a node campaigned in a shard.
pub(crate) fn record_campaign(node: u64, shard: u32) {
    CAMPAIGNS.lock().push((node, shard));
}

/// Returns the campaigns since the last call, as (node, shard).
#[must_use]
pub fn take_campaigns() -> Vec<(u64, u32)> {
    std::mem::take(&mut *CAMPAIGNS.lock())
}
