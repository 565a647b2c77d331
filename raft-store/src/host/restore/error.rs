//! The errors of restore and unsafe recovery, and their codes.

use crate::{host::ChangeError, state::LostAuctions};
use placement::{NodeId, ShardId};

/// Why a restore or unsafe recovery failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RecoveryError {
    /// A quorum of the shard's replicas is still reachable.
    #[error("[quorum_there] {reachable} of {total} replicas of shard {} are reachable, so it has a quorum and needs no recovery", shard.0)]
    QuorumAvailable {
        /// The shard.
        shard: ShardId,
        /// Number of reachable replicas.
        reachable: usize,
        /// Total number of replicas.
        total: usize,
    },
    /// These nodes are still running, and would keep using the old map.
    #[error(
        "[others_answer] nodes {0:?} are still running, and would keep using the old cluster map: stop them, and run `rushroom node reset --map-only` on each before it starts again"
    )]
    OtherNodesRunning(Vec<u64>),
    /// Another survivor has a more recent log.
    #[error("[shorter_log] node {} has the shard's log up to entry {theirs}, and this node only up to {ours}: recover the shard on that node", node.0)]
    ShorterLog {
        /// That survivor's node.
        node: NodeId,
        /// Its last log index.
        theirs: u64,
        /// The local last log index.
        ours: u64,
    },
    /// The map change was refused, or shard 0 did not commit it.
    #[error("{}{what}", change_error_code(what))]
    MapChange {
        /// The underlying error.
        what: ChangeError,
    },
    /// The backup failed verification.
    #[error("[image_unsound] {0}")]
    InvalidBackup(String),
    /// The backup is of another shard or cluster, so requests for its auctions would never be routed here.
    #[error("[other_shard] auction {auction} of the backup belongs to shard {}", belongs.0)]
    OtherShard {
        /// An auction that does not belong to this shard.
        auction: String,
        /// The shard that it belongs to.
        belongs: ShardId,
    },
    /// The backup may hold formats that this cluster's nodes need not understand.
    #[error(
        "[version_too_low] the backup is of cluster version {required}, and this cluster is at {current}: run `rushroom admin cluster upgrade --to {required}` first, or restore into a new cluster"
    )]
    NewerBackup {
        /// This cluster's version.
        current: u32,
        /// The backup's.
        required: u32,
    },
    /// Some of the survivor's cold auctions or blocks are unreadable.
    #[error(
        "[unreadable] {0} cannot be read on this node and would be lost: recovery proceeds only if that loss is accepted explicitly"
    )]
    Unreadable(LostAuctions),
    /// There is no data to recover from.
    #[error("[nothing_here] {0}")]
    NoData(String),
    /// The shard may hold data, so the operator must give a reason.
    #[error("[gives_up] shard {} may contain data: give a reason for replacing it", .0.0)]
    NotEmpty(ShardId),
    /// Another recovery is running on this node, or a step timed out.
    #[error("[unavailable] {0}; repeat the command to resume")]
    Unavailable(String),
    /// An I/O error.
    #[error("[disk] {0}")]
    Disk(String),
}

fn change_error_code(error: &ChangeError) -> String {
    match error {
        ChangeError::Refused(refusal) => format!("[{}] ", refusal.code()),
        ChangeError::Unavailable(_) => "[unavailable] ".into(),
        ChangeError::Unknown(_) => "[unknown] ".into(),
    }
}

pub(super) fn io(error: std::io::Error) -> RecoveryError {
    RecoveryError::Disk(error.to_string())
}

impl RecoveryError {
    /// The machine-readable error code.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            RecoveryError::QuorumAvailable { .. } => "quorum_there",
            RecoveryError::OtherNodesRunning(_) => "others_answer",
            RecoveryError::ShorterLog { .. } => "shorter_log",
            RecoveryError::MapChange {
                what: ChangeError::Refused(refusal),
            } => refusal.code(),
            RecoveryError::MapChange {
                what: ChangeError::Unknown(_),
            } => "unknown",
            RecoveryError::MapChange { .. } | RecoveryError::Unavailable(_) => "unavailable",
            RecoveryError::InvalidBackup(_) => "image_unsound",
            RecoveryError::OtherShard { .. } => "other_shard",
            RecoveryError::NewerBackup { .. } => "version_too_low",
            RecoveryError::Unreadable(_) => "unreadable",
            RecoveryError::NoData(_) => "nothing_here",
            RecoveryError::NotEmpty(_) => "gives_up",
            RecoveryError::Disk(_) => "disk",
        }
    }
}
