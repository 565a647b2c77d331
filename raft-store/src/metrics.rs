//! Declares and records all of this crate's metrics.
//!
//! Names follow `rushroom_<area>_<thing>_<unit>[_total]`. Labels have bounded cardinality, such as a shard number or an
//! outcome code, and never identify an auction or a user.
//!
//! The node installs the recorder and serves `/metrics`.

use crate::error::HealthProblem;
use auction::{Reply, item_media::JobStatus};
use metrics::{
    Counter, Gauge, Histogram, Unit, counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram,
};
use placement::{NodeId, ShardId};
use std::sync::atomic::{AtomicU64, Ordering};

const BIDS: &str = "rushroom_shard_commands_judged_total";
const LANE: &str = "rushroom_shard_lane_depth_commands";
const FLYING: &str = "rushroom_shard_flying_commands";
const TRIP: &str = "rushroom_shard_commit_trip_ms";
const ENTRY: &str = "rushroom_shard_entry_size_commands";
const BEATS: &str = "rushroom_shard_beats_total";
const HELD: &str = "rushroom_shard_held_ms_total";
const STRAINED: &str = "rushroom_shard_strained";
const CLAMPED: &str = "rushroom_shard_clamped_stamps_total";
const OFFICES: &str = "rushroom_shard_offices_total";
const LATE: &str = "rushroom_shard_close_late_ms";
const GOODS: &str = "rushroom_shard_undone_goods";
const FOLLOWERS: &str = "rushroom_feed_followers";
const RESYNCS: &str = "rushroom_feed_resyncs_total";
const MOVES: &str = "rushroom_moves_under_way";
const GOALS: &str = "rushroom_moves_shards_to_go";
const WORK: &str = "rushroom_moves_work_total";
const WORK_TIME: &str = "rushroom_moves_work_seconds";
const RESTING: &str = "rushroom_raft_resting_groups";
const WOKEN: &str = "rushroom_raft_woken_total";
const STOOD: &str = "rushroom_raft_elections_stood_total";
const HEARTBEATS: &str = "rushroom_raft_heartbeats_total";
const HOME: &str = "rushroom_raft_leaders_sent_home_total";
const PEERS: &str = "rushroom_raft_peers_alive";
const LEADS: &str = "rushroom_shard_leads";
const SHUT: &str = "rushroom_shard_shut_replicas";
const LAG: &str = "rushroom_raft_lag_entries";
const MAP_PEERS: &str = "rushroom_map_peers";
const MAP_VERSION: &str = "rushroom_map_version";
const CLUSTER_VERSION: &str = "rushroom_cluster_version";
const NEWEST: &str = "rushroom_cluster_version_newest";
const PAUSED: &str = "rushroom_moves_paused";
const UNFIT: &str = "rushroom_raft_unfit";
const GIVEN: &str = "rushroom_raft_leaders_given_away_total";
const UNPREPARED: &str = "rushroom_wal_files_not_prepared_total";
const SENT: &str = "rushroom_snapshot_sent_bytes_total";
const RECEIVED: &str = "rushroom_snapshot_received_bytes_total";
const RESUMED: &str = "rushroom_snapshot_resumed_total";
const BROKEN: &str = "rushroom_snapshot_broken_total";
const LOG_MEMORY: &str = "rushroom_raft_log_memory_bytes";
const COLD: &str = "rushroom_cold_auctions";
const COLD_BYTES: &str = "rushroom_cold_bytes";
const PAGED_OUT: &str = "rushroom_cold_paged_out_auctions_total";
const COLD_READS: &str = "rushroom_cold_reads_total";
const COLD_FAILED: &str = "rushroom_cold_failures_total";
const COLD_DAMAGED: &str = "rushroom_cold_damaged_records_total";
const FSYNC: &str = "rushroom_wal_fsync_seconds";
const FSYNCED: &str = "rushroom_wal_fsynced_bytes_total";
const BATCH: &str = "rushroom_wal_fsync_batch_records";
const STALLED: &str = "rushroom_wal_stalled_seconds";
const SEGMENTS: &str = "rushroom_wal_segments";
const FREE: &str = "rushroom_wal_disk_free_bytes";
const PRESSURE: &str = "rushroom_wal_disk_pressure";
const CUTS: &str = "rushroom_wal_cut_tails_total";
const RATE: &str = "rushroom_clock_rate_ppm";
const WALL_OFF: &str = "rushroom_clock_wall_off_ms";
const WALL_ERROR: &str = "rushroom_clock_wall_error_ms";
const JUMPS: &str = "rushroom_clock_steps_total";
const GIVEN_UP: &str = "rushroom_clock_strained_given_up_total";
const BEAT_LATE: &str = "rushroom_shard_beat_late_ms";
const HOLDS: &str = "rushroom_shard_holds_total";
const HURT: &str = "rushroom_wal_hurt_shards";

/// Describes every metric. Call it once per process, after installing the recorder.
pub fn describe() {
    describe_gauge!(
        MOVES,
        Unit::Count,
        "Moves of replicas under way, at the node that leads shard 0"
    );
    describe_gauge!(
        GOALS,
        Unit::Count,
        "Shards that aren't where they should be, at the node that leads shard 0"
    );
    describe_counter!(
        WORK,
        Unit::Count,
        "Changes of a group's members or leader that the mover asked for, by kind and outcome"
    );
    describe_histogram!(WORK_TIME, Unit::Seconds, "How long each of those took, by kind");
    describe_counter!(
        BIDS,
        Unit::Count,
        "Commands answered, by outcome: accepted, a refusal's code, or no verdict"
    );
    describe_gauge!(
        LANE,
        Unit::Count,
        "Commands that wait in a shard's lanes, at its leader"
    );
    describe_gauge!(
        FLYING,
        Unit::Count,
        "Commands proposed and not yet applied, at a shard's leader"
    );
    describe_histogram!(TRIP, Unit::Milliseconds, "From proposing an entry to having it applied");
    describe_histogram!(ENTRY, Unit::Count, "Commands in one entry");
    describe_counter!(BEATS, Unit::Count, "Entries whose only work was to move the clock");
    describe_counter!(HELD, Unit::Milliseconds, "Real time that did not count as bidding time");
    describe_gauge!(
        STRAINED,
        Unit::Count,
        "1 while so much of it doesn't count here that another replica should lead"
    );
    describe_counter!(
        CLAMPED,
        Unit::Count,
        "Stamps outside their bounds; anything but 0 is a bug"
    );
    describe_counter!(
        OFFICES,
        Unit::Count,
        "Offices taken by this node's replicas, by why the last one ended"
    );
    describe_histogram!(
        LATE,
        Unit::Milliseconds,
        "From a close's due stamp on the leader's clock to its commit"
    );
    describe_gauge!(FOLLOWERS, Unit::Count, "Open followers of auctions' feeds");
    describe_counter!(
        RESYNCS,
        Unit::Count,
        "Followers that fell behind and were brought up from the event log"
    );
    describe_pulse();
    describe_cold();
    describe_vitals();
    describe_clock();
    describe_wal();
    show();
}

/// Initializes series to zero, so that alerts and dashboards see their first increase.
fn show() {
    for kind in ["add learner", "promote", "hand over", "remove", "settle"] {
        counter!(WORK, "kind" => kind, "outcome" => "done").increment(0);
    }
    counter!(WOKEN, "by" => "proposal").increment(0);
    for unlabelled in [STOOD, HEARTBEATS, HOME, RESYNCS, CUTS] {
        counter!(unlabelled).increment(0);
    }
    for reason in HealthProblem::ALL {
        degraded(reason, false);
    }
    counter!(GIVEN_UP).increment(0);
    counter!(JUMPS).increment(0);
    feed_subscribers(0);
    moves_in_progress(0, 0);
}

fn describe_pulse() {
    describe_gauge!(RESTING, Unit::Count, "Replicas here that rest: no ticks, no heartbeats");
    describe_counter!(
        WOKEN,
        Unit::Count,
        "Replicas that rested and were woken, by what for: proposal, vote, came (a node), start, orphan (leader lost), asked, wanted (a command went to a leader elsewhere)"
    );
    describe_counter!(STOOD, Unit::Count, "Times that a replica here stood for election");
    describe_counter!(
        HEARTBEATS,
        Unit::Count,
        "Rounds of heartbeats said by groups led here; beats of a live shard make them needless"
    );
    describe_counter!(
        HOME,
        Unit::Count,
        "Leaderships handed from here to the node that the map prefers"
    );
    describe_gauge!(PEERS, Unit::Count, "Other nodes whose pulse comes");
    describe_gauge!(
        UNFIT,
        Unit::Count,
        "1 while a reason (label) speaks against this node's leading: disk_low, disk_full, disk_stalled, disk_ailing, clock_rate, clock_step, wall_time"
    );
    describe_counter!(
        GIVEN,
        Unit::Count,
        "Leaderships that this node, being unfit, tried to give away, by outcome"
    );
}

fn describe_clock() {
    describe_gauge!(
        RATE,
        Unit::Count,
        "How much faster a peer's monotonic clock runs than this node's, parts per million over 10 s, by peer"
    );
    describe_gauge!(
        WALL_OFF,
        Unit::Milliseconds,
        "This node's wall clock minus the median of all that speak"
    );
    describe_gauge!(
        WALL_ERROR,
        Unit::Milliseconds,
        "Within this of the median lie more than half of the wall clocks"
    );
    describe_counter!(
        JUMPS,
        Unit::Count,
        "Times that this node's monotonic clock was found to have jumped"
    );
    describe_counter!(
        GIVEN_UP,
        Unit::Count,
        "Leaderships handed away because the shard's clock stood too much here"
    );
    describe_histogram!(
        BEAT_LATE,
        Unit::Milliseconds,
        "From when a beat was due by its pace to when it was proposed"
    );
    describe_counter!(HOLDS, Unit::Count, "Stretches of held time declared in the log");
}

fn describe_cold() {
    describe_gauge!(
        COLD,
        Unit::Count,
        "Settled auctions of this node's replicas that lie on disk instead of in memory"
    );
    describe_gauge!(LOG_MEMORY, Unit::Bytes, "Estimated memory of all Raft logs");
    describe_gauge!(COLD_BYTES, Unit::Bytes, "Size of the records of cold auctions");
    describe_counter!(PAGED_OUT, Unit::Count, "Settled auctions that left memory");
    describe_counter!(COLD_READS, Unit::Count, "Reads of auctions that aren't in memory");
    describe_counter!(
        COLD_FAILED,
        Unit::Count,
        "Times that settled auctions couldn't be written, and stayed in memory"
    );
    describe_counter!(
        COLD_DAMAGED,
        Unit::Count,
        "Records of settled auctions that were found damaged: they are never served"
    );
}

fn describe_vitals() {
    describe_gauge!(
        LEADS,
        Unit::Count,
        "1 where this node leads a shard, 0 for all other shards of the map"
    );
    describe_gauge!(
        GOODS,
        Unit::Count,
        "Pictures and films in the shards led here that aren't done, by how far they are: working, waiting, given_up"
    );
    describe_gauge!(
        SHUT,
        Unit::Count,
        "Replicas that the map gives this node and that aren't open here"
    );
    describe_gauge!(
        LAG,
        Unit::Count,
        "Log entries that a node's replicas lack at most, in the groups led here, by node"
    );
    describe_gauge!(
        MAP_PEERS,
        Unit::Count,
        "Other nodes of the cluster that haven't left it, by this node's map"
    );
    describe_gauge!(
        MAP_VERSION,
        Unit::Count,
        "The version of the cluster map that this node has"
    );
    describe_gauge!(
        CLUSTER_VERSION,
        Unit::Count,
        "The cluster version that all nodes rely on, by this node's map"
    );
    describe_gauge!(NEWEST, Unit::Count, "The newest cluster version that this build knows");
    describe_gauge!(PAUSED, Unit::Count, "1 while an operator has paused all moves");
}

fn describe_snapshots() {
    describe_counter!(
        SENT,
        Unit::Bytes,
        "Bytes of snapshots sent to replicas that were too far behind"
    );
    describe_counter!(RECEIVED, Unit::Bytes, "Bytes of snapshots that came in");
    describe_counter!(
        RESUMED,
        Unit::Count,
        "Transfers that went on where one before them broke off"
    );
    describe_counter!(
        BROKEN,
        Unit::Count,
        "Transfers that didn't end with an installed snapshot"
    );
}

fn describe_wal() {
    describe_snapshots();
    describe_histogram!(FSYNC, Unit::Seconds, "One fdatasync of the log");
    describe_counter!(FSYNCED, Unit::Bytes, "Bytes made durable");
    describe_histogram!(BATCH, Unit::Count, "Log records made durable by one fdatasync");
    describe_gauge!(
        STALLED,
        Unit::Seconds,
        "For how long the disk has had the batch in hand, looked at once a second"
    );
    describe_gauge!(SEGMENTS, Unit::Count, "Segment files of the log");
    describe_gauge!(FREE, Unit::Bytes, "Free room on the log's disk");
    describe_gauge!(
        PRESSURE,
        Unit::Count,
        "0: room enough; 1: below the low-water mark; 2: the disk is full and the reserve in use"
    );
    describe_counter!(
        UNPREPARED,
        Unit::Count,
        "Files for the log that could not be prepared, for want of room or by an I/O error"
    );
    describe_counter!(CUTS, Unit::Count, "Torn ends of the log that were cut at a start");
    describe_gauge!(
        HURT,
        Unit::Count,
        "Shards whose replica here was hurt by damage in the log, found at the start"
    );
}

/// Counts a command's reply by outcome.
pub fn command_reply(reply: &Reply) {
    let outcome = match reply {
        Reply::Verdict(verdict) => verdict.outcome.map_or_else(|reason| reason.code(), |()| "accepted"),
        Reply::NotLeader { .. } => "not_leader",
        Reply::WrongEpoch { .. } => "wrong_epoch",
        Reply::Busy { .. } => "busy",
        Reply::DiskFull { .. } => "disk_full",
        Reply::NotExecuted => "not_judged",
        Reply::Unknown => "unknown",
    };
    counter!(BIDS, "outcome" => outcome).increment(1);
}

/// Metric handles of one leader epoch, cached because the leader updates them on every tick.
pub struct EpochMetrics {
    lane: Gauge,
    flying: Gauge,
    trip: Histogram,
    entry: Histogram,
    beats: Counter,
    held: Counter,
    held_told: AtomicU64,
    strained: Gauge,
    clamped: Counter,
    late: Histogram,
    beat_late: Histogram,
    holds: Counter,
}

impl EpochMetrics {
    /// Counts a new leader epoch in `shard`. `after` is why the previous one ended.
    pub fn start(shard: ShardId, after: &'static str) -> Self {
        let shard = shard.0.to_string();
        // Initialize the series, so that an alert sees the first increase.
        for other in ["deposed", "failed"] {
            counter!(OFFICES, "shard" => shard.clone(), "after" => other).increment(0);
        }
        counter!(OFFICES, "shard" => shard.clone(), "after" => after).increment(1);
        Self {
            lane: gauge!(LANE, "shard" => shard.clone()),
            flying: gauge!(FLYING, "shard" => shard.clone()),
            trip: histogram!(TRIP),
            entry: histogram!(ENTRY),
            beats: counter!(BEATS, "shard" => shard.clone()),
            held: counter!(HELD, "shard" => shard.clone()),
            held_told: AtomicU64::new(0),
            strained: gauge!(STRAINED, "shard" => shard.clone()),
            holds: counter!(HOLDS, "shard" => shard.clone()),
            beat_late: histogram!(BEAT_LATE),
            clamped: counter!(CLAMPED, "shard" => shard),
            late: histogram!(LATE),
        }
    }

    /// Records the queued and in-flight commands, and the shard's total of clamped timestamps.
    pub fn record_queue(&self, waiting: usize, flying: usize, clamped: u64) {
        self.lane.set(waiting as f64);
        self.flying.set(flying as f64);
        self.clamped.absolute(clamped);
    }

    /// Records the epoch's total stall time, and whether the stall ratio is over its limit.
    pub fn record_stall(&self, held_ms: u64, strained: bool) {
        let told = self.held_told.swap(held_ms, Ordering::Relaxed);
        self.held.increment(held_ms.saturating_sub(told));
        self.strained.set(f64::from(u8::from(strained)));
    }

    /// Records a proposed entry. One without commands counts as a tick entry.
    pub fn proposed(&self, commands: usize) {
        if commands == 0 {
            self.beats.increment(1);
        } else {
            self.entry.record(commands as f64);
        }
    }

    /// Records how late a tick entry was proposed.
    pub fn tick_delay(&self, ms: u64) {
        self.beat_late.record(ms as f64);
    }

    /// Counts the clock stalls logged in an entry.
    pub fn stalls_logged(&self, count: usize) {
        self.holds.increment(count as u64);
    }

    /// Records an entry's commit latency.
    pub fn committed(&self, trip_ms: f64) {
        self.trip.record(trip_ms);
    }

    /// Records how long after its deadline a close was committed.
    pub fn close_late(&self, ms: u64) {
        self.late.record(ms as f64);
    }
}

impl Drop for EpochMetrics {
    fn drop(&mut self) {
        self.lane.set(0.0);
        self.flying.set(0.0);
        self.strained.set(0.0);
    }
}

/// Records a peer's monotonic clock rate relative to the local one.
pub fn peer_clock_rate(node: NodeId, ppm: i64) {
    gauge!(RATE, "node" => node.0.to_string()).set(ppm as f64);
}

/// Records the local wall clock's offset from the median, and the median's error.
pub fn wall_clock_offset(off_us: i64, error_us: u64) {
    gauge!(WALL_OFF).set(off_us as f64 / 1e3);
    gauge!(WALL_ERROR).set(error_us as f64 / 1e3);
}

/// Counts a jump of the local monotonic clock.
pub fn clock_jumped() {
    counter!(JUMPS).increment(1);
}

/// Counts a leadership transferred because of clock stalls.
pub fn stall_transfer() {
    counter!(GIVEN_UP).increment(1);
}

/// Records the moves in progress, and the shards that are not yet at their target placement.
pub fn moves_in_progress(moves: usize, goals: usize) {
    gauge!(MOVES).set(moves as f64);
    gauge!(GOALS).set(goals as f64);
}

/// Records a step that the mover requested from a group's leader.
pub fn move_step(kind: &'static str, done: bool, took: std::time::Duration) {
    counter!(WORK, "kind" => kind, "outcome" => if done { "done" } else { "refused" }).increment(1);
    histogram!(WORK_TIME, "kind" => kind).record(took.as_secs_f64());
}

/// Records whether this node leads a shard.
pub fn leads(shard: ShardId, leads: bool) {
    gauge!(LEADS, "shard" => shard.0.to_string()).set(f64::from(u8::from(leads)));
}

/// Records the number of unfinished media jobs in `stage`.
pub fn pending_media_jobs(stage: JobStatus, count: usize) {
    gauge!(GOODS, "work" => stage.as_str()).set(count as f64);
}

/// Records the number of assigned replicas that are not open.
pub fn offline_replicas(count: usize) {
    gauge!(SHUT).set(count as f64);
}

/// Records a node's maximum replication lag over the groups led here.
pub fn replication_lag(node: NodeId, entries: u64) {
    gauge!(LAG, "node" => node.0.to_string()).set(entries as f64);
}

/// Records the active cluster version, and the highest that this build supports.
pub fn versions(cluster: u32, newest: u32) {
    gauge!(CLUSTER_VERSION).set(f64::from(cluster));
    gauge!(NEWEST).set(f64::from(newest));
}

/// Records the cluster map's version, its peer count, and whether moves are paused.
pub fn cluster_map(version: u64, peers: usize, paused: bool) {
    gauge!(MAP_VERSION).set(version as f64);
    gauge!(MAP_PEERS).set(peers as f64);
    gauge!(PAUSED).set(f64::from(u8::from(paused)));
}

/// Records a feed subscription starting (+1) or ending (-1).
pub fn feed_subscribers(change: i32) {
    gauge!(FOLLOWERS).increment(f64::from(change));
}

/// Counts a feed subscriber that had to catch up from the event log.
pub fn feed_resync() {
    counter!(RESYNCS).increment(1);
}

/// Records the number of quiesced replicas.
pub fn quiesced_groups(count: u64) {
    gauge!(RESTING).set(count as f64);
}

/// Counts the wake-up of a quiesced replica, by cause.
pub fn wakeup(by: &'static str) {
    counter!(WOKEN, "by" => by).increment(1);
}

/// Counts a campaign.
pub fn campaign() {
    counter!(STOOD).increment(1);
}

/// Counts a round of Raft heartbeats.
pub fn heartbeat() {
    counter!(HEARTBEATS).increment(1);
}

/// Counts a leadership transfer to the preferred leader.
pub fn preferred_leader_transfer() {
    counter!(HOME).increment(1);
}

/// Records the number of live peers.
pub fn peers_alive(count: usize) {
    gauge!(PEERS).set(count as f64);
}

/// Records whether a health problem is present.
pub fn degraded(reason: HealthProblem, is_so: bool) {
    gauge!(UNFIT, "reason" => reason.code()).set(f64::from(u8::from(is_so)));
}

/// Counts an unhealthy node's attempt to transfer a leadership.
pub fn degraded_transfer(done: bool) {
    counter!(GIVEN, "outcome" => if done { "done" } else { "stayed" }).increment(1);
}

/// Counts a failure to prepare a WAL segment.
pub fn wal_preallocation_failed() {
    counter!(UNPREPARED).increment(1);
}

/// Counts the bytes of an outgoing snapshot chunk.
pub fn snapshot_sent(bytes: usize) {
    counter!(SENT).increment(bytes as u64);
}

/// Counts the bytes of an incoming snapshot chunk.
pub fn snapshot_received(bytes: usize) {
    counter!(RECEIVED).increment(bytes as u64);
}

/// Counts a resumed snapshot transfer.
pub fn snapshot_resumed() {
    counter!(RESUMED).increment(1);
}

/// Counts a failed snapshot transfer.
pub fn snapshot_failed() {
    counter!(BROKEN).increment(1);
}

/// Records the estimated memory of this node's Raft logs.
pub fn log_memory(bytes: u64) {
    gauge!(LOG_MEMORY).set(bytes as f64);
}

/// Records the number and total size of this node's cold auctions.
pub fn cold_size(auctions: u64, bytes: u64) {
    gauge!(COLD).set(auctions as f64);
    gauge!(COLD_BYTES).set(bytes as f64);
    // Initialize the counters, so that dashboards show zero instead of no data.
    for never in [PAGED_OUT, COLD_READS, COLD_FAILED, COLD_DAMAGED] {
        counter!(never).increment(0);
    }
}

/// Counts auctions paged out to the cold store.
pub fn cold_paged_out(auctions: usize) {
    counter!(PAGED_OUT).increment(auctions as u64);
}

/// Counts a read of a cold auction.
pub fn cold_read() {
    counter!(COLD_READS).increment(1);
}

/// Counts a failed page-out, after which the auctions stay in memory.
pub fn cold_failed() {
    counter!(COLD_FAILED).increment(1);
}

/// Counts a corrupt cold record.
pub fn cold_corrupt() {
    counter!(COLD_DAMAGED).increment(1);
}

/// Records the duration and batch size of one WAL fdatasync.
pub fn fsync(seconds: f64, records: usize, bytes: u64) {
    histogram!(FSYNC).record(seconds);
    histogram!(BATCH).record(records as f64);
    counter!(FSYNCED).increment(bytes);
}

/// Records the age of the WAL batch in progress.
pub fn wal_stalled(seconds: f64) {
    gauge!(STALLED).set(seconds);
}

/// Records the number of WAL segments.
pub fn wal_segments(count: usize) {
    gauge!(SEGMENTS).set(count as f64);
}

/// Records the WAL disk's free bytes and its `wal::DiskPressure` level.
pub fn wal_disk(free: u64, pressure: u8) {
    gauge!(FREE).set(free as f64);
    gauge!(PRESSURE).set(f64::from(pressure));
}

/// Counts a torn WAL tail that recovery truncated.
pub fn wal_torn_tail() {
    counter!(CUTS).increment(1);
}

/// Records the number of groups with corrupt WAL records.
pub fn wal_corrupt_shards(count: usize) {
    gauge!(HURT).set(count as f64);
}
