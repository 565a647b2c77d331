//! Errors and node health problems, which all layers of the crate report.

use placement::NodeId;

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
    #[error("stored data is corrupt: {0}")]
    Corrupt(String),
    /// A replica has stopped because its committed entries differ from its group's. An operator must reset the node.
    #[error("{0}")]
    Diverged(String),
    /// openraft failed to start.
    #[error("raft: {0}")]
    Raft(String),
}

/// Why a read failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ReadError {
    /// This node holds no replica of that shard.
    #[error("this node has no replica of the shard")]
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
    #[error("[lost] the auction's record was lost in an unsafe recovery")]
    Lost,
    /// The local copy of the auction's record is corrupt. Another replica may have an intact one.
    #[error("[cold_damaged] this node's copy of the auction's record is corrupt")]
    Corrupt,
    /// No quorum confirmed the leader in time, the group is stopping, or the disk is not responding.
    #[error("unavailable")]
    Unavailable,
}

/// Why a membership change or a leadership transfer failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum GroupOpError {
    /// The step was planned against an earlier membership.
    #[error("the group's membership changed after this step was planned")]
    MembershipChanged,
    /// A transfer was requested as a membership change.
    #[error("a leadership transfer is not a membership change")]
    NotMembershipChange,
    /// The leader could not renew its lease.
    #[error("the leader cannot reach a quorum")]
    NoQuorum,
    /// The group could not commit after the change.
    #[error("the leader cannot reach a majority of the new voters")]
    WouldLoseQuorum,
    /// The change did not commit in time, but still may.
    #[error("the membership change timed out waiting for a quorum")]
    CommitTimeout,
    /// Only the leader can transfer leadership.
    #[error("this replica is not the leader")]
    NotLeader,
    /// The caller ruled out every other voter.
    #[error("no other voter is eligible to lead")]
    NoEligibleVoter,
    /// Every eligible voter lags.
    #[error("no other voter has caught up with the log")]
    NoCaughtUpVoter,
    /// The transfer began, and may still complete.
    #[error("the target replica did not take over in time")]
    TakeoverTimeout,
    /// The node is shutting down.
    #[error("this node is stopping")]
    Stopping,
    /// The node has no open replica of the shard.
    #[error("this node has no replica of the shard")]
    NoLocalReplica,
    /// The remote leader did not respond in time. The outcome is unknown.
    #[error("the request timed out")]
    RequestTimeout,
    /// openraft refused the operation, or has stopped.
    #[error("{0}")]
    Raft(String),
    /// The request to the remote leader failed.
    #[error("{0}")]
    Transport(String),
    /// The remote leader refused. The `Moves` service carries only the message of its error.
    #[error("{0}")]
    Remote(String),
}

/// Why a node that has lost its data was not readmitted. Retrying is safe.
#[derive(Debug, thiserror::Error)]
pub enum RejoinError {
    /// The peer is unreachable, the meta shard has no quorum, or the cluster refuses.
    #[error("{}", .0.message())]
    Rpc(Box<tonic::Status>),
    /// The peer did not respond in time.
    #[error("the request timed out")]
    Timeout,
}

/// A health problem that disqualifies a node from leading.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum HealthProblem {
    /// The WAL disk is nearly full.
    DiskLow,
    /// The WAL disk is full, and the reserve is in use.
    DiskFull,
    /// A WAL batch is taking too long, or recently did.
    DiskStalled,
    /// Preparing a WAL segment failed with an I/O error. No acknowledged data is affected yet.
    DiskErrors,
    /// The monotonic clock runs at a different rate from the peers'.
    ClockRate,
    /// The monotonic clock jumped.
    ClockStep,
    /// The wall clock is far from the peers'.
    WallTime,
    /// A replica has corrupt data that is not repaired yet.
    Damage,
}

impl HealthProblem {
    /// The disk problems.
    pub const DISK: [HealthProblem; 4] = [
        HealthProblem::DiskLow,
        HealthProblem::DiskFull,
        HealthProblem::DiskStalled,
        HealthProblem::DiskErrors,
    ];

    /// All problems.
    pub const ALL: [HealthProblem; 8] = [
        HealthProblem::DiskLow,
        HealthProblem::DiskFull,
        HealthProblem::DiskStalled,
        HealthProblem::DiskErrors,
        HealthProblem::ClockRate,
        HealthProblem::ClockStep,
        HealthProblem::WallTime,
        HealthProblem::Damage,
    ];

    /// The code used in metrics and APIs.
    #[must_use]
    pub fn code(self) -> &'static str {
        match self {
            HealthProblem::DiskLow => "disk_low",
            HealthProblem::DiskFull => "disk_full",
            HealthProblem::DiskStalled => "disk_stalled",
            HealthProblem::DiskErrors => "disk_ailing",
            HealthProblem::ClockRate => "clock_rate",
            HealthProblem::ClockStep => "clock_step",
            HealthProblem::WallTime => "wall_time",
            HealthProblem::Damage => "damage",
        }
    }

    /// A description for operators.
    #[must_use]
    pub fn description(self) -> &'static str {
        match self {
            HealthProblem::DiskLow => {
                "the WAL disk is nearly full: rejecting new auctions and transferring leaderships away"
            }
            HealthProblem::DiskFull => {
                "the WAL disk is full and its reserve in use: rejecting bids and transferring leaderships away"
            }
            HealthProblem::DiskStalled => "the WAL disk is stalled: transferring leaderships away",
            HealthProblem::DiskErrors => {
                "preparing a WAL segment failed with an I/O error: transferring leaderships away"
            }
            HealthProblem::ClockRate => {
                "the monotonic clock runs at a different rate from the peers': transferring leaderships away"
            }
            HealthProblem::ClockStep => "the monotonic clock jumped: transferring leaderships away",
            HealthProblem::WallTime => "the wall clock is far from the peers': transferring leaderships away",
            HealthProblem::Damage => "a replica has corrupt data: transferring leaderships away",
        }
    }

    /// Whether clients should be routed to another node. Low disk space or a faulty clock does not require that,
    /// because shards led elsewhere use their leader's clock.
    #[must_use]
    pub fn affects_readiness(self) -> bool {
        matches!(
            self,
            HealthProblem::DiskFull | HealthProblem::DiskStalled | HealthProblem::DiskErrors
        )
    }
}
