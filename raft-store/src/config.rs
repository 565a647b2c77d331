//! Timeouts, intervals and limits of the Raft groups, and the failure detection times that follow from them.
//!
//! The options suit a LAN. At a distance each timeout grows with the *allowance* of the measured round trip
//! (`placement::rtt`), which is 0 on a LAN.

use std::time::Duration;

/// A node whose replicas are all quiesced sends heartbeats at this multiple of the normal interval.
pub(crate) const QUIESCED_MULTIPLIER: u32 = 10;
/// A quiesced peer is lost after this many of its announced intervals.
pub(crate) const QUIESCED_MISSED_INTERVALS: u64 = 3;
/// Cap on an announced interval, in lease durations.
pub(crate) const MAX_INTERVAL_LEASES: u64 = 10;
/// For how many leases a silent node must have been lost before a process at another address may take its place.
pub(crate) const TAKEOVER_LEASES: u32 = 8;
/// What TCP adds to the round trip before it retransmits: Linux's `TCP_RTO_MIN`.
const RETRANSMIT_DELAY_MS: u64 = 200;
/// Number of retransmission timeouts that two losses in a row cost, because the second timeout is twice as long.
pub(crate) const DOUBLE_LOSS_TIMEOUTS: u64 = 3;

/// For how long a distant TCP stream stalls when a segment and its retransmission are both lost. At 1 % loss that
/// happens every few minutes, so it must not look like a failure. Zero on a LAN.
pub(crate) fn loss_allowance(allowance_ms: u64) -> Duration {
    match allowance_ms {
        0 => Duration::ZERO,
        _ => Duration::from_millis(DOUBLE_LOSS_TIMEOUTS * (allowance_ms + RETRANSMIT_DELAY_MS)),
    }
}

/// A duration in whole milliseconds.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Elections, heartbeats, deadlines, compaction of each group.
#[derive(Clone, Debug)]
pub struct RaftOptions {
    /// Interval of node heartbeats, and minimum interval of a group's Raft heartbeats.
    pub heartbeat: Duration,
    /// Followers campaign in succession order, half of this apart.
    pub election_min: Duration,
    /// The election timeout. Also the duration of leader leases and node leases.
    pub election_max: Duration,
    /// Whether the interval between candidates grows with the round trip. If not, `election_min` alone sets it.
    pub adapt_stagger: bool,
    /// Whether leases and the election timeout grow with the round trip. If not, they are exactly `election_max`.
    pub adapt_lease: bool,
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
    /// Timeout for connecting, votes and heartbeats on a LAN.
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
    /// Size of a replica's recent records and accounts above which a snapshot merges them into its trees.
    pub merge_bytes: u64,
    /// Size at which a replica starts a new pack.
    pub pack_bytes: u64,
    /// Memory for the decoded blocks of all replicas' trees.
    pub block_cache_bytes: usize,
    /// The longest that erased accounts and records stay in this node's files. Zero disables scrubbing.
    pub erase_within: Duration,
    /// Delay before a final auction is paged out to disk. Zero disables paging.
    pub cold_after: Duration,
    /// Pause between two checks of all snapshots, trees and cold auctions for corruption. Zero disables them.
    pub cold_scan_interval: Duration,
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
    /// Maximum appends in flight to one follower on a LAN. Distance adds one for each millisecond of the round trip.
    pub append_window: usize,
    /// Capacity in frames of each outgoing stream to a peer.
    pub link_queue: usize,
    /// Idle timeout of a replication connection on a LAN. It closes after one to two of these periods.
    pub link_idle_timeout: Duration,
    /// Capacity of each group's openraft request queue.
    pub group_queue: u64,
}

impl RaftOptions {
    /// The election timeout, and the length of leader leases and node leases, for a round trip with this allowance.
    #[must_use]
    pub fn lease_ms(&self, allowance_ms: u64) -> u64 {
        let allowance_ms = if self.adapt_lease { allowance_ms } else { 0 };
        millis(self.election_max + loss_allowance(allowance_ms))
    }

    /// The interval between candidates. It covers a pre-vote and a vote, so that the next candidate splits no vote.
    #[must_use]
    pub fn stagger_ms(&self, allowance_ms: u64) -> u64 {
        let allowance_ms = if self.adapt_stagger { allowance_ms } else { 0 };
        millis(self.election_min) / 2 + 2 * allowance_ms
    }

    /// The timeout of a Raft heartbeat on a LAN, which must fit in the lease. One as short as the heartbeat interval
    /// would make every response late on a busy machine, and the leader would lose its lease.
    pub(crate) fn heartbeat_timeout(&self) -> Duration {
        self.rpc_timeout.min(self.election_max * 2 / 3)
    }

    /// The heartbeat interval of a node whose replicas have all been quiesced for a while.
    pub(crate) fn quiesced_heartbeat_interval(&self) -> Duration {
        self.heartbeat * QUIESCED_MULTIPLIER
    }

    /// Worst-case time to detect a silent node failure in a quiesced cluster on a LAN: three announced heartbeat
    /// intervals, one more until the next tick, and one lease. The lease covers a node that a peer's detection wakes
    /// just before its own, because waking restarts the timeout.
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
            adapt_stagger: true,
            adapt_lease: true,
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
            merge_bytes: 256 * 1024,
            pack_bytes: 64 * 1024 * 1024,
            block_cache_bytes: 16 * 1024 * 1024,
            erase_within: Duration::from_secs(24 * 3600),
            cold_after: Duration::from_secs(60),
            cold_scan_interval: Duration::from_secs(7 * 24 * 3600),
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
