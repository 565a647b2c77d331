//! Timeouts, intervals and limits of the Raft groups, and the failure detection times that follow from them.

use std::time::Duration;

/// A node whose replicas are all quiesced sends heartbeats at this multiple of the normal interval.
pub(crate) const QUIESCED_MULTIPLIER: u32 = 10;
/// A quiesced peer is lost after this many of its announced intervals.
pub(crate) const QUIESCED_MISSED_INTERVALS: u64 = 3;
/// Cap on an announced interval, in lease durations.
pub(crate) const MAX_INTERVAL_LEASES: u64 = 10;

/// Elections, heartbeats, deadlines, compaction of each group.
#[derive(Clone, Debug)]
pub struct RaftOptions {
    /// Interval of node heartbeats, and minimum interval of a group's Raft heartbeats.
    pub heartbeat: Duration,
    /// Followers campaign in succession order, half of this apart.
    pub election_min: Duration,
    /// The election timeout. Also the duration of leader leases and node leases.
    pub election_max: Duration,
    /// Idle time after which a shard quiesces. Zero disables quiescence.
    pub quiesce_after: Duration,
    /// How long the preferred node must have been alive before an idle shard's leadership returns to it.
    pub leader_return_after: Duration,
    /// How long before a scheduled start a quiesced shard wakes.
    pub wake_ahead: Duration,
    /// Maximum elections, and maximum heartbeats to returning nodes, that a node starts per tick (half a `heartbeat`).
    /// With 128 shards on three nodes a survivor takes over about 21, all in one tick. The default of 64 spreads out
    /// a failover only if the failed node led hundreds.
    pub max_elections_per_tick: usize,
    /// Enables Pre-Vote, so that a node returning from a partition does not depose a healthy leader.
    pub pre_vote: bool,
    /// Timeout for connecting, votes and heartbeats.
    pub rpc_timeout: Duration,
    /// Timeout for one response to a pipelined append. It includes the follower's fsync, so it must exceed
    /// `rpc_timeout`, or a slow fsync causes the whole window to be resent.
    pub append_timeout: Duration,
    /// A snapshot transfer fails after this long without progress. The next attempt resumes it.
    pub snapshot_timeout: Duration,
    /// Backoff after a failed snapshot transfer.
    pub snapshot_backoff: Duration,
    /// Rate limit for all outgoing snapshots together. 0 disables it.
    pub snapshot_bytes_per_s: u64,
    /// Snapshot chunk size in bytes.
    pub snapshot_chunk_bytes: usize,
    /// Backoff before retrying an unreachable peer.
    pub backoff: Duration,
    /// Log growth since the last snapshot that triggers a new one.
    pub snapshot_bytes: u64,
    /// Snapshot age that triggers a new one, if anything was logged since.
    pub snapshot_age: Duration,
    /// The longest that erased accounts and records stay in this node's files. Zero disables scrubbing.
    pub erase_within: Duration,
    /// Delay before a final auction is paged out to disk. Zero disables paging.
    pub cold_after: Duration,
    /// Log kept behind a snapshot, so that slightly lagging followers need no snapshot transfer.
    pub keep_bytes: u64,
    /// How long an entry that is not backed up yet may delay a purge that frees memory, disk space or erased data.
    pub backup_hold: Duration,
    /// Memory for the logs of all groups together. Above it, the largest logs are compacted early.
    pub log_memory_bytes: u64,
    /// Memory for decoded cold auctions, divided equally among the groups.
    pub cold_cache_bytes: u64,
    /// Maximum entries per append.
    pub append_entries_max: u64,
    /// Maximum bytes per append. An append always carries at least one entry.
    pub append_bytes_max: usize,
    /// Maximum appends in flight to one follower.
    pub append_window: usize,
    /// Capacity in frames of each outgoing stream to a peer.
    pub link_queue: usize,
    /// Idle timeout of a replication connection. It closes after one to two of these periods.
    pub link_idle_timeout: Duration,
    /// Capacity of each group's openraft request queue.
    pub group_queue: u64,
}

impl RaftOptions {
    /// The heartbeat interval of a node whose replicas have all been quiesced for a while.
    pub(crate) fn quiesced_heartbeat_interval(&self) -> Duration {
        self.heartbeat * QUIESCED_MULTIPLIER
    }

    /// Worst-case time to detect a silent node failure in a quiesced cluster: three announced heartbeat intervals, one
    /// more until the next tick, and one lease. The lease covers a node that a peer's detection wakes just before its
    /// own, because waking restarts the timeout.
    #[must_use]
    pub fn quiesced_detection_time(&self) -> Duration {
        let interval = self.quiesced_heartbeat_interval();
        let announced = interval.min(self.election_max * MAX_INTERVAL_LEASES as u32);
        let timeout = self.election_max.max(announced * QUIESCED_MISSED_INTERVALS as u32);
        interval + timeout + self.election_max
    }

    /// Worst-case detection time from the first request for a shard that the failed node led: one lease and one tick.
    #[must_use]
    pub fn on_demand_detection_time(&self) -> Duration {
        self.election_max + self.heartbeat / 2
    }
}

impl Default for RaftOptions {
    fn default() -> RaftOptions {
        RaftOptions {
            heartbeat: Duration::from_millis(50),
            election_min: Duration::from_millis(150),
            election_max: Duration::from_millis(300),
            quiesce_after: Duration::from_secs(2),
            leader_return_after: Duration::from_secs(10),
            wake_ahead: Duration::from_secs(5),
            max_elections_per_tick: 64,
            pre_vote: true,
            rpc_timeout: Duration::from_millis(300),
            append_timeout: Duration::from_secs(1),
            snapshot_timeout: Duration::from_secs(20),
            snapshot_backoff: Duration::from_millis(500),
            snapshot_bytes_per_s: 64 * 1024 * 1024,
            snapshot_chunk_bytes: 256 * 1024,
            backoff: Duration::from_millis(30),
            snapshot_bytes: 16 * 1024 * 1024,
            snapshot_age: Duration::from_secs(3600),
            erase_within: Duration::from_secs(24 * 3600),
            cold_after: Duration::from_secs(60),
            keep_bytes: 4 * 1024 * 1024,
            backup_hold: Duration::from_secs(20),
            log_memory_bytes: 64 * 1024 * 1024,
            cold_cache_bytes: 16 * 1024 * 1024,
            append_entries_max: 256,
            append_bytes_max: 1024 * 1024,
            append_window: 32,
            link_queue: 1024,
            link_idle_timeout: Duration::from_secs(10),
            group_queue: 1024,
        }
    }
}
