//! Configuration of a `Host`: the node's identity, and the options of every layer.

use crate::{
    clock,
    codec::MAX_CLUSTER_VERSION,
    config::RaftOptions,
    health::DiskStallOptions,
    proposer::fair_queue,
    rebalance::reconciler::{MoveBreakpoint, PollIntervals},
    storage::wal,
    transport::connector::Connector,
};
use auction::RejectionLimits;
use placement::{Node, NodeId};
use std::{path::PathBuf, time::Duration};

/// The arguments of `Host::open`.
#[derive(Clone, Debug)]
pub struct Options {
    /// This node's id.
    pub node: NodeId,
    /// The gRPC address at which peers reach this process. By default it is the one in `initial_members`.
    pub address: Option<String>,
    /// The data directory. It is created if missing, and locked against other processes.
    pub dir: PathBuf,
    /// Number of auction shards, fixed at bootstrap.
    pub shards: u32,
    /// The cluster's initial members. The list is the same on each of them, and empty on a node that joins later.
    pub initial_members: Vec<Node>,
    /// The cluster version at bootstrap, by default the newest. Tests of the migration start lower.
    pub initial_cluster_version: u32,
    /// The cluster's mode at bootstrap.
    pub initial_mode: placement::ClusterMode,
    /// Whether the node's map holds jobs and payments until `Host::rule_out_rollback` has returned.
    /// Compaction then keeps entries for the backup even before `Host::enable_log_backup`.
    pub starts_unverified: bool,
    /// The write-ahead log.
    pub wal: wal::WalOptions,
    /// Thresholds for detecting a stalled WAL disk.
    pub disk_stall: DiskStallOptions,
    /// Elections, heartbeats, compaction.
    pub raft: RaftOptions,
    /// The shards' clocks.
    pub clock: clock::ClockOptions,
    /// This node's monotonic and wall clocks.
    pub time: clock::NodeTime,
    /// Clock skew detection.
    pub skew: clock::skew::SkewOptions,
    /// The shards' command queues.
    pub queue: fair_queue::QueueOptions,
    /// The longest that a command waits for others to share its round of proposals.
    pub max_linger: Duration,
    /// The same on a saturated node. It has no effect unless it exceeds a nonzero `max_linger`.
    pub saturated_linger: Duration,
    /// Limits of the state machine.
    pub limits: RejectionLimits,
    /// Limits on replica moves.
    pub moves: placement::reconciler::MoveLimits,
    /// The reconciler's poll intervals.
    pub reconcile_intervals: PollIntervals,
    /// Lets a test hold the reconciler at a step of a move.
    pub move_breakpoint: MoveBreakpoint,
    /// The shard 0 replica id that this node got by joining. Needed only on the first start; the WAL stores it.
    pub joined_replica: Option<placement::ReplicaId>,
    /// An earlier process obtained `joined_replica`, so it may have run even if the WAL is empty.
    pub has_joined_before: bool,
    /// A fresh shard 0 replica id that replaces the one in the WAL, whose group an unsafe recovery has abandoned.
    pub replacement_meta_replica: Option<placement::ReplicaId>,
    /// The connector for peer connections.
    pub connector: Connector,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            node: NodeId(1),
            address: None,
            dir: PathBuf::from("data"),
            shards: 128,
            initial_members: Vec::new(),
            // A new cluster has no old data, and an initial member with an older build stops itself.
            initial_cluster_version: MAX_CLUSTER_VERSION,
            initial_mode: placement::ClusterMode::Live,
            starts_unverified: false,
            wal: wal::WalOptions::default(),
            disk_stall: DiskStallOptions::default(),
            raft: RaftOptions::default(),
            clock: clock::ClockOptions::default(),
            time: clock::NodeTime::default(),
            skew: clock::skew::SkewOptions::default(),
            queue: fair_queue::QueueOptions::default(),
            max_linger: Duration::from_millis(10),
            saturated_linger: Duration::from_millis(40),
            limits: RejectionLimits::default(),
            moves: placement::reconciler::MoveLimits::default(),
            reconcile_intervals: PollIntervals::default(),
            move_breakpoint: MoveBreakpoint::default(),
            joined_replica: None,
            has_joined_before: false,
            replacement_meta_replica: None,
            connector: Connector::default(),
        }
    }
}
