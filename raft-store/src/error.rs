//! Errors that all layers of the crate share.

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
