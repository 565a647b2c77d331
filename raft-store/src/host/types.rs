//! Option and status types of the `Host` API.

use auction::{LeaderEpoch, ShardTime};
use placement::{NodeId, ShardId};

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
    /// Flow-control credit: how many commands the shard commits in `proposer.queue_ms`. Edges queue any excess.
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
