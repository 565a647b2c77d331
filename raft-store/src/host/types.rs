//! Result, status and error types of the `Host` API.

use auction::{LeaderEpoch, ShardTime};
use placement::{NodeId, ShardId};

/// Substring of the reason from `Host::failed` when a replica stopped because its state diverged from its peers'.
pub const DIVERGED: &str = "the state diverged";

/// Why `Host::open` failed.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The options are inconsistent.
    #[error("options: {0}")]
    Options(String),
    /// Another process has locked the data directory.
    #[error("{0} is in use by another process")]
    InUse(String),
    /// An I/O error.
    #[error("{what}: {source}")]
    Io {
        /// The operation that failed.
        what: String,
        /// The underlying error.
        source: std::io::Error,
    },
    /// The data directory belongs to a newer cluster version than this build supports.
    #[error("{0}")]
    NewerVersion(String),
    /// The stored data is corrupt, and the node must not run with it.
    #[error("damaged: {0}")]
    Corrupt(String),
    /// openraft failed to start.
    #[error("raft: {0}")]
    Raft(String),
}

/// Why a read failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ReadError {
    /// This node holds no replica of that shard.
    #[error("no replica of this shard here")]
    NoLocalReplica,
    /// A linearizable read must go to the leader.
    #[error("not the leader")]
    NotLeader {
        /// The probable leader.
        hint: Option<NodeId>,
    },
    /// No such auction.
    #[error("no such auction")]
    NotFound,
    /// The replica did not reach the requested version in time, or the auction is final at an earlier one.
    #[error("this replica is behind")]
    Behind,
    /// The auction is finished, and its record could not be salvaged during an unsafe recovery of its shard.
    #[error("[lost] its record was lost")]
    Lost,
    /// The local copy of the auction's record is corrupt. Another replica may have an intact one.
    #[error("[cold_damaged] its record can't be read here")]
    Corrupt,
    /// No quorum confirmed the leader in time, the group is stopping, or the disk is not responding.
    #[error("unavailable")]
    Unavailable,
}

/// Read consistency level.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReadConsistency {
    /// Linearizable (`ReadIndex`): the leader first checks with a quorum and applies all committed entries.
    Linearizable,
    /// At least this version of the auction. Waits up to a second for it.
    AtLeast(u64),
}

/// A clock reading of a shard that this node leads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClockReading {
    /// The shard.
    pub shard: ShardId,
    /// The leader epoch that took the reading.
    pub epoch: LeaderEpoch,
    /// The current shard time.
    pub now: ShardTime,
    /// The latest applied timestamp.
    pub top: ShardTime,
    /// Whether any timer is pending.
    pub has_timers: bool,
    /// Flow-control credit: how many commands the shard commits in `lanes.lane_ms`. Edges queue any excess.
    pub credit: u32,
}

/// A replica's Raft role.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    /// The leader.
    Leader,
    /// Campaigning for leadership.
    Candidate,
    /// A voting follower.
    Follower,
    /// A non-voting member.
    Learner,
    /// Shut down, or stopped by a disk failure.
    Stopped,
}

impl Role {
    /// The role's name in APIs and logs.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Leader => "leader",
            Role::Candidate => "candidate",
            Role::Follower => "follower",
            Role::Learner => "learner",
            Role::Stopped => "stopped",
        }
    }
}

/// A replica's status, for operators.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupStatus {
    /// The shard.
    pub shard: ShardId,
    /// The local replica's role.
    pub role: Role,
    /// Its Raft term.
    pub term: u64,
    /// The node that leads, if known.
    pub leader: Option<NodeId>,
    /// Index of the newest applied log entry.
    pub applied: u64,
    /// Index of the newest log entry.
    pub last_log: u64,
    /// Last index covered by the snapshot.
    pub snapshot: u64,
    /// Last index purged from the log.
    pub purged: u64,
    /// The shard's latest applied timestamp.
    pub top: ShardTime,
    /// Total clock stall time while this replica led.
    pub stalled_total_ms: u64,
    /// Timestamps that the state machine had to clamp. Any value but 0 means that an ordering invariant was violated.
    pub clamped: u64,
    /// Number of auctions, in memory or on disk.
    pub auctions: u64,
    /// Number of live or paused auctions.
    pub live: u64,
    /// Number of final auctions that were paged out to disk.
    pub cold: u64,
    /// Whether the replica is quiesced: idle, with no heartbeats.
    pub quiesced: bool,
    /// The nodes that hold its replicas.
    pub replicas: Vec<NodeId>,
}
