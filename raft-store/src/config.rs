//! Configuration of a `Host`.

use crate::{clock, health::DiskStallOptions, proposer::fair_queue, storage::wal, transport::connector::Connector};
use auction::RejectionLimits;
use placement::{Node, NodeId};
use std::{path::PathBuf, time::Duration};

/// The arguments of `Host::open`.
#[derive(Clone, Debug)]
pub struct Options {
    /// This node's id.
    pub node: NodeId,
    /// The data directory. It is created if missing, and locked against other processes.
    pub dir: PathBuf,
    /// Number of auction shards, fixed at bootstrap.
    pub shards: u32,
    /// The cluster's initial members. The list is the same on each of them, and empty on a node that joins later.
    pub initial_members: Vec<Node>,
    /// The write-ahead log.
    pub wal: wal::WalOptions,
    /// Thresholds for detecting a stalled WAL disk.
    pub disk_stall: DiskStallOptions,
    /// Elections, heartbeats, compaction.
    pub raft: RaftOptions,
    /// The shards' clocks.
    pub clock: clock::Options,
    /// This node's monotonic and wall clocks.
    pub time: clock::NodeTime,
    /// Clock skew detection.
    pub skew: clock::skew::Options,
    /// The shards' command queues.
    pub queue: fair_queue::Options,
    /// Limits of the state machine.
    pub limits: RejectionLimits,
    /// Limits on replica moves.
    pub moves: placement::reconciler::MoveLimits,
    /// The mover's poll intervals.
    pub reconcile_intervals: crate::rebalance::reconciler::PollIntervals,
    /// The shard 0 replica id that this node got by joining. Needed only on the first start; the WAL stores it.
    pub joined_replica: Option<placement::ReplicaId>,
    /// The connector for peer connections.
    pub connector: Connector,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            node: NodeId(1),
            dir: PathBuf::from("data"),
            shards: 128,
            initial_members: Vec::new(),
            wal: wal::WalOptions::default(),
            disk_stall: DiskStallOptions::default(),
            raft: RaftOptions::default(),
            clock: clock::Options::default(),
            time: clock::NodeTime::default(),
            skew: clock::skew::Options::default(),
            queue: fair_queue::Options::default(),
            limits: RejectionLimits::default(),
            moves: placement::reconciler::MoveLimits::default(),
            reconcile_intervals: crate::rebalance::reconciler::PollIntervals::default(),
            joined_replica: None,
            connector: Connector::default(),
        }
    }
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
    /// Timeout for one response to a pipelined append. It includes the follower's fsync, so it must exceed `rpc`, or a
    /// slow fsync causes the whole window to be resent.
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
    /// Delay before a final auction is paged out to disk. Zero disables paging.
    pub cold_after: Duration,
    /// Log kept behind a snapshot, so that slightly lagging followers need no snapshot transfer.
    pub keep_bytes: u64,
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
    /// Worst-case time to detect a silent node failure in a quiesced cluster: three announced heartbeat intervals, one
    /// more until the next tick, and one lease. The lease covers a node that a peer's detection wakes just before its
    /// own, because waking restarts the timeout.
    #[must_use]
    pub fn quiesced_detection_time(&self) -> Duration {
        crate::liveness::quiesced_heartbeat_interval(self)
            + crate::liveness::failure_detector::quiesced_timeout(self)
            + self.election_max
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
            cold_after: Duration::from_secs(60),
            keep_bytes: 4 * 1024 * 1024,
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
