//! Declares and records all of this crate's metrics.
//!
//! Names follow `rushroom_<area>_<thing>_<unit>[_total]`. Labels have bounded cardinality, such as a shard number or an
//! outcome code, and never identify an auction or a user.
//!
//! The node installs the recorder and serves `/metrics`.

use crate::error::HealthProblem;
use auction::Reply;
use marketplace::item_media::JobStatus;
use metrics::{Counter, Gauge, Histogram, counter, gauge, histogram};
use placement::{NodeId, ShardId};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

pub use metric_table::{DamageEvent, DamageKind};

/// Histogram buckets for durations on a shard's clock, in seconds.
const SHARD_CLOCK_BUCKETS: &[f64] = &[0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0];

metric_table::declare! {
    pub const TABLE;

    COMMANDS: Counter = "rushroom_shard_commands_total",
        "Command replies by outcome: accepted, a rejection code, or the reason that there was no verdict";
    QUEUE_DEPTH: Gauge = "rushroom_shard_queue_depth_commands", "Commands queued at a shard's leader";
    IN_FLIGHT: Gauge = "rushroom_shard_inflight_commands",
        "Commands that a shard's leader has proposed but not yet applied";
    COMMIT_LATENCY: Histogram = "rushroom_shard_commit_latency_seconds",
        "Time from proposing an entry until it is applied",
        buckets = SHARD_CLOCK_BUCKETS;
    ENTRY_SIZE: Histogram = "rushroom_shard_entry_size_commands", "Commands per log entry";
    TICK_ENTRIES: Counter = "rushroom_shard_tick_entries_total", "Log entries that only advance the shard clock";
    TICK_DELAY: Histogram = "rushroom_shard_tick_delay_seconds",
        "Time from when a tick entry was due until it was proposed",
        buckets = SHARD_CLOCK_BUCKETS;
    STALL_TIME: Counter = "rushroom_shard_clock_stall_seconds_total",
        "Real time during which the shard clock was stalled";
    STALLS: Counter = "rushroom_shard_clock_stalls_total", "Clock stalls recorded in the log";
    STALL_OVER_LIMIT: Gauge = "rushroom_shard_clock_stall_over_limit",
        "1 while the shard clock stalls so much that another replica should lead";
    CLAMPED: Counter = "rushroom_shard_clamped_timestamps_total",
        "Timestamps clamped to their bounds; any value above 0 is a bug";
    LEADER_EPOCHS: Counter = "rushroom_shard_leader_epochs_total",
        "Leader epochs started on this node, by how the previous one ended (after): start, deposed or failed";
    CLOSE_DELAY: Histogram = "rushroom_shard_close_delay_seconds",
        "Time from an auction's deadline until its close is committed",
        buckets = SHARD_CLOCK_BUCKETS;
    MEDIA_JOBS: Gauge = "rushroom_shard_media_jobs_pending",
        "Unfinished image and video jobs in the shards led here, by stage (work): working, waiting or given_up";
    READ_INDEX: Counter = "rushroom_raft_read_index_total",
        "Linearizable reads. Concurrent ones share a ReadIndex round or a log entry to confirm the leader";
    READ_INDEX_ROUNDS: Counter = "rushroom_raft_read_index_rounds_total",
        "Round trips to a quorum that only confirmed the leader for reads (ReadIndex)";
    PROPOSED_ENTRIES: Counter = "rushroom_raft_proposed_entries_total", "Log entries proposed here, including tick entries";
    BATCHED_WRITES: Counter = "rushroom_raft_batched_writes_total",
        "Record commits and account commands proposed here that could share a log entry";
    LEADS: Gauge = "rushroom_shard_leads", "1 for each shard that this node leads, otherwise 0";
    OFFLINE_REPLICAS: Gauge = "rushroom_shard_offline_replicas", "Replicas that are assigned to this node but not open";
    FEED_SUBSCRIBERS: Gauge = "rushroom_feed_subscribers", "Open subscriptions to auction feeds";
    FEED_RESYNCS: Counter = "rushroom_feed_resyncs_total",
        "Feed subscribers that lagged and caught up from the event log";

    MOVES: Gauge = "rushroom_moves_in_progress", "Replica moves in progress, reported by the leader of shard 0";
    MOVES_PENDING: Gauge = "rushroom_moves_pending_shards",
        "Shards not yet at their target placement, reported by the leader of shard 0";
    MOVE_STEPS: Counter = "rushroom_moves_steps_total",
        "Membership changes and leadership transfers requested for moves, by kind and outcome";
    MOVE_STEP_TIME: Histogram = "rushroom_moves_step_seconds", "Duration of a move step, by kind";
    MOVES_PAUSED: Gauge = "rushroom_moves_paused", "1 while an operator has paused all moves";
    MAP_PEERS: Gauge = "rushroom_map_peers", "Other nodes in this node's cluster map, except those that have left";
    MAP_VERSION: Gauge = "rushroom_map_version", "Version of this node's cluster map";
    CLUSTER_VERSION: Gauge = "rushroom_cluster_version", "Active cluster version in this node's cluster map";
    NEWEST_VERSION: Gauge = "rushroom_cluster_version_newest", "Highest cluster version that this build supports";

    QUIESCED: Gauge = "rushroom_raft_quiesced_groups", "Quiesced replicas on this node";
    WAKEUPS: Counter = "rushroom_raft_wakeups_total",
        "Wake-ups of quiesced replicas, by cause (by): proposal, vote, start (of an auction), came (a node returned), orphan (leader lost), asked (by a peer) or wanted (command sent to a remote leader)";
    CAMPAIGNS: Counter = "rushroom_raft_campaigns_total", "Election campaigns started by this node's replicas";
    HEARTBEATS: Counter = "rushroom_raft_heartbeats_total",
        "Rounds of Raft heartbeats sent by the groups led here; tick entries replace them in a busy shard";
    PREFERRED_TRANSFERS: Counter = "rushroom_raft_preferred_leader_transfers_total",
        "Leadership transfers from this node to a shard's preferred leader";
    DEGRADED_TRANSFERS: Counter = "rushroom_raft_degraded_leader_transfers_total",
        "Leadership transfers attempted because this node is degraded, by outcome: done or stayed";
    PEERS_ALIVE: Gauge = "rushroom_raft_peers_alive", "Peers from which this node receives heartbeats";
    PEER_ROUND_TRIP: Gauge = "rushroom_raft_peer_round_trip_seconds",
        "Typical round trip to each other shard node (node)";
    LAG: Gauge = "rushroom_raft_lag_entries", "Maximum replication lag in the groups led here, by follower (node)";
    DEGRADED: Gauge = "rushroom_raft_degraded",
        "1 while this node should not lead, by reason: disk_low, disk_full, disk_stalled, disk_ailing, clock_rate, clock_step, wall_time or damage";
    LOG_MEMORY: Gauge = "rushroom_raft_log_memory_bytes", "Estimated memory of all Raft logs and unmerged changes";
    DIVERGED_REPLICAS: Counter = "rushroom_raft_diverged_replicas_total",
        "Requests which showed that the shard has lost entries that another replica has committed";
    ROLLBACKS: Counter = "rushroom_raft_rollbacks_total",
        "1 if this process started without writes that the node had synced";

    STALL_TRANSFERS: Counter = "rushroom_clock_stall_leader_transfers_total",
        "Leadership transfers from this node because of clock stalls";
    CLOCK_RATE: Gauge = "rushroom_clock_rate_ppm",
        "Drift of a peer's monotonic clock against this node's over 10 s, by peer (node); positive if the peer is faster";
    WALL_OFFSET: Gauge = "rushroom_clock_wall_offset_seconds",
        "This node's wall clock minus the median of all reachable nodes";
    WALL_ERROR: Gauge = "rushroom_clock_wall_error_seconds",
        "Distance from the median within which a majority of the wall clocks fall";
    CLOCK_STEPS: Counter = "rushroom_clock_steps_total", "Detected jumps of this node's monotonic clock";

    SNAPSHOT_SENT: Counter = "rushroom_snapshot_sent_bytes_total", "Snapshot bytes sent to lagging replicas";
    SNAPSHOT_RECEIVED: Counter = "rushroom_snapshot_received_bytes_total", "Snapshot bytes received";
    SNAPSHOT_RESUMED: Counter = "rushroom_snapshot_resumed_total", "Snapshot transfers resumed after an interruption";
    SNAPSHOT_FAILURES: Counter = "rushroom_snapshot_failures_total", "Snapshot transfers that ended without an install";
    SNAPSHOT_BLOCK_READS: Counter = "rushroom_snapshot_block_reads_total",
        "Blocks that lookups, scans and merges read from packs";
    BLOCK_WRITTEN: Counter = "rushroom_block_written_bytes_total", "Bytes of blocks appended to packs";
    BLOCK_CACHE: Gauge = "rushroom_block_cache_bytes", "Memory of the block cache";
    BLOCK_CORRUPT: Counter = "rushroom_block_corrupt_reads_total", "Reads of records and accounts that met a corrupt block";
    PACK_BYTES: Gauge = "rushroom_pack_bytes", "Total size of the packs that hold this node's records and accounts";
    MERGE_FAILURES: Counter = "rushroom_merge_failures_total", "Failed merges; the changed records and accounts stay in memory";
    SCRUB_FAILURES: Counter = "rushroom_scrub_failures_total",
        "Failed rounds of removing erased data from this node's disk; each is retried";
    SHARD_SIZE: Gauge = "rushroom_shard_size_bytes",
        "Uncompressed size of this node's replica of a shard: its snapshot, trees, cold auctions and log. 0 without a replica";
    COLD_AUCTIONS: Gauge = "rushroom_cold_auctions", "Finalized auctions paged out to this node's disk";
    COLD_BYTES: Gauge = "rushroom_cold_bytes", "Total size of the cold auction records";
    COLD_PAGED_OUT: Counter = "rushroom_cold_paged_out_auctions_total", "Page-outs of finalized auctions";
    COLD_READS: Counter = "rushroom_cold_reads_total", "Reads of cold auctions";
    COLD_FAILURES: Counter = "rushroom_cold_failures_total", "Failed page-outs; the auctions stay in memory";
    COLD_CORRUPT: Counter = "rushroom_cold_corrupt_records_total", "Corrupt cold records found; they are never served";
    COLD_REBUILDS: Counter = "rushroom_cold_lookup_rebuilds_total",
        "Rebuilds of the stale or corrupt lookup trees of cold auctions; no data is lost";
    VERIFIED_BYTES: Counter = "rushroom_verifier_read_bytes_total", "Bytes that the background verifier has checked";
    VERIFIER_FAILURES: Counter = "rushroom_verifier_failures_total",
        "Snapshots, trees and cold files that the background verifier found corrupt or could not read";
    VERIFIER_PASSES: Counter = "rushroom_verifier_passes_total", "Completed passes of the background verifier";
    FSYNC_TIME: Histogram = "rushroom_wal_fsync_seconds", "Duration of a WAL fdatasync";
    FSYNC_BYTES: Counter = "rushroom_wal_fsynced_bytes_total", "Bytes made durable in the WAL";
    FSYNC_BATCH: Histogram = "rushroom_wal_fsync_batch_records", "WAL records per fdatasync (group commit size)";
    WAL_STALLED: Gauge = "rushroom_wal_stalled_seconds", "Age of the WAL write in progress, sampled every second";
    WAL_SEGMENTS: Gauge = "rushroom_wal_segments", "WAL segment files";
    DISK_FREE: Gauge = "rushroom_wal_disk_free_bytes", "Free space on the WAL disk";
    DISK_PRESSURE: Gauge = "rushroom_wal_disk_pressure",
        "0: enough free space; 1: below log.low_water_bytes; 2: full and using the reserve";
    PREALLOCATION_FAILURES: Counter = "rushroom_wal_preallocation_failures_total",
        "WAL segments that could not be preallocated because of a full disk or an I/O error";
    TORN_TAILS: Counter = "rushroom_wal_torn_tails_total", "Torn WAL tails truncated at startup";
    CORRUPT_SHARDS: Gauge = "rushroom_wal_corrupt_shards", "Shards with corrupt WAL records, found at startup";
}

/// Initializes series to zero, so that alerts and dashboards see their first increase.
/// Call it once per process, after installing the recorder.
pub fn initialize() {
    counter!(READ_INDEX).increment(0);
    for kind in ["add learner", "promote", "hand over", "remove", "settle"] {
        counter!(MOVE_STEPS, "kind" => kind, "outcome" => "done").increment(0);
    }
    counter!(WAKEUPS, "by" => "proposal").increment(0);
    for unlabelled in [CAMPAIGNS, HEARTBEATS, PREFERRED_TRANSFERS, FEED_RESYNCS, TORN_TAILS] {
        counter!(unlabelled).increment(0);
    }
    for reason in HealthProblem::ALL {
        degraded(reason, false);
    }
    counter!(STALL_TRANSFERS).increment(0);
    counter!(CLOCK_STEPS).increment(0);
    counter!(DIVERGED_REPLICAS).increment(0);
    counter!(ROLLBACKS).increment(0);
    counter!(SCRUB_FAILURES).increment(0);
    feed_subscribers(0);
    moves_in_progress(0, 0);
}

/// Counts a command's reply by outcome.
pub fn command_reply(reply: &Reply) {
    // Cached, because a lookup hashes the name and takes a lock.
    static ACCEPTED: std::sync::LazyLock<Counter> =
        std::sync::LazyLock::new(|| counter!(COMMANDS, "outcome" => "accepted"));
    let outcome = match reply {
        Reply::Verdict(verdict) => verdict.outcome.map_or_else(|reason| reason.code(), |()| "accepted"),
        Reply::NotLeader { .. } => "not_leader",
        Reply::WrongEpoch { .. } => "wrong_epoch",
        Reply::Busy { .. } => "busy",
        Reply::DiskFull { .. } => "disk_full",
        Reply::NotExecuted => "not_judged",
        Reply::Unknown => "unknown",
    };
    match outcome {
        "accepted" => ACCEPTED.increment(1),
        _ => counter!(COMMANDS, "outcome" => outcome).increment(1),
    }
}

/// Metric handles of one leader epoch, cached because the leader updates them on every tick.
pub struct EpochMetrics {
    queue_depth: Gauge,
    in_flight: Gauge,
    commit_latency: Histogram,
    entry_size: Histogram,
    tick_entries: Counter,
    stall_time: Gauge,
    reported_stall_ms: AtomicU64,
    stall_over_limit: Gauge,
    clamped: Counter,
    close_delay: Histogram,
    tick_delay: Histogram,
    stalls: Counter,
}

impl EpochMetrics {
    /// Counts a new leader epoch in `shard`. `after` is why the previous one ended.
    pub fn start(shard: ShardId, after: &'static str) -> Self {
        let shard = shard.0.to_string();
        // Initialize the series, so that an alert sees the first increase.
        for other in ["deposed", "failed"] {
            counter!(LEADER_EPOCHS, "shard" => shard.clone(), "after" => other).increment(0);
        }
        counter!(LEADER_EPOCHS, "shard" => shard.clone(), "after" => after).increment(1);
        Self {
            queue_depth: gauge!(QUEUE_DEPTH, "shard" => shard.clone()),
            in_flight: gauge!(IN_FLIGHT, "shard" => shard.clone()),
            commit_latency: histogram!(COMMIT_LATENCY),
            entry_size: histogram!(ENTRY_SIZE),
            tick_entries: counter!(TICK_ENTRIES, "shard" => shard.clone()),
            stall_time: gauge!(STALL_TIME, "shard" => shard.clone()),
            reported_stall_ms: AtomicU64::new(0),
            stall_over_limit: gauge!(STALL_OVER_LIMIT, "shard" => shard.clone()),
            stalls: counter!(STALLS, "shard" => shard.clone()),
            tick_delay: histogram!(TICK_DELAY),
            clamped: counter!(CLAMPED, "shard" => shard),
            close_delay: histogram!(CLOSE_DELAY),
        }
    }

    /// Records the queued and in-flight commands, and the shard's total of clamped timestamps.
    pub fn record_queue(&self, queued: usize, in_flight: usize, clamped: u64) {
        self.queue_depth.set(queued as f64);
        self.in_flight.set(in_flight as f64);
        self.clamped.absolute(clamped);
    }

    /// Records the epoch's total stall time, and whether the stall ratio is over its limit.
    pub fn record_stall(&self, total_ms: u64, over_limit: bool) {
        let reported = self.reported_stall_ms.swap(total_ms, Ordering::Relaxed);
        self.stall_time
            .increment(Duration::from_millis(total_ms.saturating_sub(reported)));
        self.stall_over_limit.set(f64::from(u8::from(over_limit)));
    }

    /// Records a proposed entry. One without commands counts as a tick entry.
    pub fn proposed(&self, commands: usize) {
        if commands == 0 {
            self.tick_entries.increment(1);
        } else {
            self.entry_size.record(commands as f64);
        }
    }

    /// Records how late a tick entry was proposed.
    pub fn tick_delay(&self, ms: u64) {
        self.tick_delay.record(Duration::from_millis(ms));
    }

    /// Counts the clock stalls logged in an entry.
    pub fn stalls_logged(&self, count: usize) {
        self.stalls.increment(count as u64);
    }

    /// Records an entry's commit latency.
    pub fn committed(&self, latency_ms: f64) {
        self.commit_latency.record(latency_ms / 1e3);
    }

    /// Records how long after its deadline a close was committed.
    pub fn close_late(&self, ms: u64) {
        self.close_delay.record(Duration::from_millis(ms));
    }
}

impl Drop for EpochMetrics {
    fn drop(&mut self) {
        self.queue_depth.set(0.0);
        self.in_flight.set(0.0);
        self.stall_over_limit.set(0.0);
    }
}

/// Records a peer's monotonic clock rate relative to the local one.
pub fn peer_clock_rate(node: NodeId, ppm: i64) {
    gauge!(CLOCK_RATE, "node" => node.0.to_string()).set(ppm as f64);
}

/// Records the local wall clock's offset from the median, and the median's error.
pub fn wall_clock_offset(offset_us: i64, error_us: u64) {
    gauge!(WALL_OFFSET).set(offset_us as f64 / 1e6);
    gauge!(WALL_ERROR).set(error_us as f64 / 1e6);
}

/// Counts a jump of the local monotonic clock.
pub fn clock_jumped() {
    counter!(CLOCK_STEPS).increment(1);
}

pub(crate) fn read_index_round() {
    counter!(READ_INDEX_ROUNDS).increment(1);
}

pub(crate) fn proposed_entry() {
    counter!(PROPOSED_ENTRIES).increment(1);
}

pub(crate) fn batched_writes(count: usize) {
    counter!(BATCHED_WRITES).increment(count as u64);
}

/// Counts a quorum read.
pub fn read_index() {
    counter!(READ_INDEX).increment(1);
}

/// Counts a request that revealed a diverged replica on another node.
pub(crate) fn diverged_replica() {
    counter!(DIVERGED_REPLICAS).increment(1);
}

/// Counts a start without writes that had been synced.
pub(crate) fn rollback() {
    counter!(ROLLBACKS).increment(1);
}

/// Counts a leadership transferred because of clock stalls.
pub fn stall_transfer() {
    counter!(STALL_TRANSFERS).increment(1);
}

/// Records the moves in progress, and the shards that are not yet at their target placement.
pub fn moves_in_progress(moves: usize, pending_shards: usize) {
    gauge!(MOVES).set(moves as f64);
    gauge!(MOVES_PENDING).set(pending_shards as f64);
}

/// Records a step that the mover requested from a group's leader.
pub fn move_step(kind: &'static str, done: bool, took: Duration) {
    counter!(MOVE_STEPS, "kind" => kind, "outcome" => if done { "done" } else { "refused" }).increment(1);
    histogram!(MOVE_STEP_TIME, "kind" => kind).record(took.as_secs_f64());
}

/// Records whether this node leads a shard.
pub fn leads(shard: ShardId, leads: bool) {
    gauge!(LEADS, "shard" => shard.0.to_string()).set(f64::from(u8::from(leads)));
}

/// Records the number of unfinished media jobs with `status`.
pub fn pending_media_jobs(status: JobStatus, count: usize) {
    gauge!(MEDIA_JOBS, "work" => status.as_str()).set(count as f64);
}

/// Records the number of assigned replicas that are not open.
pub fn offline_replicas(count: usize) {
    gauge!(OFFLINE_REPLICAS).set(count as f64);
}

/// Records the typical round trip to a peer.
pub fn peer_round_trip(node: NodeId, typical_ms: u32) {
    gauge!(PEER_ROUND_TRIP, "node" => node.0.to_string()).set(f64::from(typical_ms) / 1_000.0);
}

/// Records a node's maximum replication lag over the groups led here.
pub fn replication_lag(node: NodeId, entries: u64) {
    gauge!(LAG, "node" => node.0.to_string()).set(entries as f64);
}

/// Records the active cluster version, and the highest that this build supports.
pub fn versions(cluster: u32, newest: u32) {
    gauge!(CLUSTER_VERSION).set(f64::from(cluster));
    gauge!(NEWEST_VERSION).set(f64::from(newest));
}

/// Records the cluster map's version, its peer count, and whether moves are paused.
pub fn cluster_map(version: u64, peers: usize, paused: bool) {
    gauge!(MAP_VERSION).set(version as f64);
    gauge!(MAP_PEERS).set(peers as f64);
    gauge!(MOVES_PAUSED).set(f64::from(u8::from(paused)));
}

/// Records a feed subscription starting (+1) or ending (-1).
pub fn feed_subscribers(change: i32) {
    gauge!(FEED_SUBSCRIBERS).increment(f64::from(change));
}

/// Counts a feed subscriber that had to catch up from the event log.
pub fn feed_resync() {
    counter!(FEED_RESYNCS).increment(1);
}

/// Records the number of quiesced replicas.
pub fn quiesced_groups(count: u64) {
    gauge!(QUIESCED).set(count as f64);
}

/// Counts the wake-up of a quiesced replica, by cause.
pub fn wakeup(by: &'static str) {
    counter!(WAKEUPS, "by" => by).increment(1);
}

/// Counts a campaign.
pub fn campaign() {
    counter!(CAMPAIGNS).increment(1);
}

/// Counts a round of Raft heartbeats.
pub fn heartbeat() {
    counter!(HEARTBEATS).increment(1);
}

/// Counts a leadership transfer to the preferred leader.
pub fn preferred_leader_transfer() {
    counter!(PREFERRED_TRANSFERS).increment(1);
}

/// Records the number of live peers.
pub fn peers_alive(count: usize) {
    gauge!(PEERS_ALIVE).set(count as f64);
}

/// Records whether a health problem is present.
pub fn degraded(reason: HealthProblem, present: bool) {
    gauge!(DEGRADED, "reason" => reason.code()).set(f64::from(u8::from(present)));
}

/// Counts an unhealthy node's attempt to transfer a leadership.
pub fn degraded_transfer(done: bool) {
    counter!(DEGRADED_TRANSFERS, "outcome" => if done { "done" } else { "stayed" }).increment(1);
}

/// Counts a failure to prepare a WAL segment.
pub fn wal_preallocation_failed() {
    counter!(PREALLOCATION_FAILURES).increment(1);
}

/// Counts the bytes of an outgoing snapshot chunk.
pub fn snapshot_sent(bytes: usize) {
    counter!(SNAPSHOT_SENT).increment(bytes as u64);
}

/// Counts the bytes of an incoming snapshot chunk.
pub fn snapshot_received(bytes: usize) {
    counter!(SNAPSHOT_RECEIVED).increment(bytes as u64);
}

/// Records the use of this node's block cache, and the total size of its replicas' packs.
pub(crate) fn blocks(stats: &block_tree::CacheStats, pack_bytes: u64) {
    counter!(SNAPSHOT_BLOCK_READS).absolute(stats.blocks_read);
    counter!(BLOCK_WRITTEN).absolute(stats.bytes_written);
    gauge!(BLOCK_CACHE).set(stats.cached_bytes as f64);
    gauge!(PACK_BYTES).set(pack_bytes as f64);
    // An alert sees the first increase only of a counter that exists.
    counter!(BLOCK_CORRUPT).increment(0);
    counter!(MERGE_FAILURES).increment(0);
}

/// Counts a read that met a corrupt block.
pub(crate) fn block_corrupt() {
    counter!(BLOCK_CORRUPT).increment(1);
}

/// Counts a failed merge.
pub(crate) fn merge_failed() {
    counter!(MERGE_FAILURES).increment(1);
}

/// Counts a failed round of the scrubber.
pub(crate) fn scrub_failed() {
    counter!(SCRUB_FAILURES).increment(1);
}

/// Records the size of this node's replica of a shard.
pub fn shard_size(shard: ShardId, bytes: u64) {
    gauge!(SHARD_SIZE, "shard" => shard.0.to_string()).set(bytes as f64);
}

/// Counts a resumed snapshot transfer.
pub fn snapshot_resumed() {
    counter!(SNAPSHOT_RESUMED).increment(1);
}

/// Counts a failed snapshot transfer.
pub fn snapshot_failed() {
    counter!(SNAPSHOT_FAILURES).increment(1);
}

/// Records the estimated memory of this node's Raft logs.
pub fn log_memory(bytes: u64) {
    gauge!(LOG_MEMORY).set(bytes as f64);
}

/// Records the number and total size of this node's cold auctions.
pub fn cold_size(auctions: u64, bytes: u64) {
    gauge!(COLD_AUCTIONS).set(auctions as f64);
    gauge!(COLD_BYTES).set(bytes as f64);
    // Initialize the counters, so that dashboards show zero instead of no data.
    for name in [COLD_PAGED_OUT, COLD_READS, COLD_FAILURES, COLD_CORRUPT, COLD_REBUILDS] {
        counter!(name).increment(0);
    }
}

/// Counts auctions paged out to the cold store.
pub fn cold_paged_out(auctions: usize) {
    counter!(COLD_PAGED_OUT).increment(auctions as u64);
}

/// Counts a read of a cold auction.
pub fn cold_read() {
    counter!(COLD_READS).increment(1);
}

/// Counts a failed page-out, after which the auctions stay in memory.
pub fn cold_failed() {
    counter!(COLD_FAILURES).increment(1);
}

/// Counts a corrupt cold record.
pub fn cold_corrupt() {
    counter!(COLD_CORRUPT).increment(1);
}

/// Counts a rebuild of a cold store's lookup trees.
pub fn cold_trees_rebuilt() {
    counter!(COLD_REBUILDS).increment(1);
}

/// Counts one slice of the background verifier.
pub fn verified_slice(bytes: u64, has_failed: bool) {
    counter!(VERIFIED_BYTES).increment(bytes);
    counter!(VERIFIER_FAILURES).increment(u64::from(has_failed));
}

/// Counts completed passes of the background verifier.
pub fn verifier_passes(passes: u64) {
    counter!(VERIFIER_PASSES).increment(passes);
}

/// Records the duration and batch size of one WAL fdatasync.
pub fn fsync(seconds: f64, records: usize, bytes: u64) {
    histogram!(FSYNC_TIME).record(seconds);
    histogram!(FSYNC_BATCH).record(records as f64);
    counter!(FSYNC_BYTES).increment(bytes);
}

/// Records the age of the WAL batch in progress.
pub fn wal_stalled(seconds: f64) {
    gauge!(WAL_STALLED).set(seconds);
}

/// Records the number of WAL segments.
pub fn wal_segments(count: usize) {
    gauge!(WAL_SEGMENTS).set(count as f64);
}

/// Records the WAL disk's free bytes and its `wal::DiskPressure` level.
pub fn wal_disk(free: u64, pressure: u8) {
    gauge!(DISK_FREE).set(free as f64);
    gauge!(DISK_PRESSURE).set(f64::from(pressure));
}

/// Counts a torn WAL tail that recovery truncated.
pub fn wal_torn_tail() {
    counter!(TORN_TAILS).increment(1);
}

/// Records the number of groups with corrupt WAL records.
pub fn wal_corrupt_shards(count: usize) {
    gauge!(CORRUPT_SHARDS).set(count as f64);
}
