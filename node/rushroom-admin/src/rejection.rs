//! The admin API's rejections, and their two forms in gRPC.
//!
//! Replies have a `Rejection` message. Statuses and `RestoreReply.refused` have only text, `[code] reason`, which is
//! the [`Rejection`]'s `Display`. Released nodes and command lines use that form, and only [`decode_text`] parses it.

use placement::ChangeRejection;
use proto::cluster::v1 as pb;
use raft_store::ChangeError;

pub use router::ports::admin_api::Rejection;

/// The codes that the admin API and its command line produce or act on. `placement`, `raft_store` and the backup store
/// have further codes, and a newer node may send unknown ones, so a [`Rejection`] holds its code as a string.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RejectionCode {
    Invalid,
    NotAllowed,
    NotLeader,
    NotCaptured,
    Unavailable,
    OutcomeUnknown,
    NodeTooOld,
    NodeAlive,
    NoMap,
    ClosesSoon,
    UnknownShard,
    UnknownNode,
    NoOpenReplica,
    NoCardProcessor,
    InvalidBackup,
    BackupCorrupt,
    BackupMissing,
    BackupIncomplete,
    BackupAmbiguous,
    OutsideWindow,
    OtherShard,
    OtherCluster,
    SourceRunning,
    WrongMode,
    DrillDiverged,
}

impl RejectionCode {
    const fn as_str(self) -> &'static str {
        match self {
            RejectionCode::Invalid => "invalid",
            RejectionCode::NotAllowed => "not_allowed",
            RejectionCode::NotLeader => "not_leader",
            RejectionCode::NotCaptured => "not_captured",
            RejectionCode::Unavailable => "unavailable",
            RejectionCode::OutcomeUnknown => "unknown",
            RejectionCode::NodeTooOld => "too_old",
            RejectionCode::NodeAlive => "node_alive",
            RejectionCode::ClosesSoon => "closes_soon",
            RejectionCode::NoMap => "no_map",
            RejectionCode::UnknownShard => "unknown_shard",
            RejectionCode::UnknownNode => "unknown_node",
            RejectionCode::NoOpenReplica => "nothing_here",
            RejectionCode::NoCardProcessor => "wrong_phase",
            RejectionCode::InvalidBackup => "image_unsound",
            RejectionCode::BackupCorrupt => "backup_damaged",
            RejectionCode::BackupMissing => "backup_missing",
            RejectionCode::BackupIncomplete => "backup_incomplete",
            RejectionCode::BackupAmbiguous => "backup_ambiguous",
            RejectionCode::OutsideWindow => "outside_window",
            RejectionCode::OtherShard => "other_shard",
            RejectionCode::OtherCluster => "other_cluster",
            RejectionCode::SourceRunning => "source_running",
            RejectionCode::WrongMode => "wrong_mode",
            RejectionCode::DrillDiverged => "drill_diverged",
        }
    }

    /// A rejection that cannot be forced.
    pub fn because(self, reason: impl Into<String>) -> Rejection {
        Rejection::new(self.as_str(), reason)
    }

    pub fn matches(self, rejection: &Rejection) -> bool {
        rejection.code == self.as_str()
    }
}

pub fn from_placement(rejection: &ChangeRejection) -> Rejection {
    Rejection {
        may_be_forced: rejection.may_be_forced(),
        ..Rejection::new(rejection.code(), rejection.to_string())
    }
}

pub(super) fn from_change_error(error: &ChangeError) -> Rejection {
    match error {
        ChangeError::Refused(rejection) => from_placement(rejection),
        ChangeError::Unavailable(_) => RejectionCode::Unavailable.because(error.to_string()),
        ChangeError::Unknown(_) => RejectionCode::OutcomeUnknown.because(error.to_string()),
    }
}

pub(super) fn encode(rejection: Rejection) -> pb::Rejection {
    pb::Rejection {
        code: rejection.code,
        why: rejection.reason,
        may_be_forced: rejection.may_be_forced,
    }
}

pub fn decode(rejection: &pb::Rejection) -> Rejection {
    Rejection {
        may_be_forced: rejection.may_be_forced,
        ..Rejection::new(&rejection.code, rejection.why.as_str())
    }
}

/// Parses `[code] reason`. Returns `None` for any other text, such as a transport error.
pub fn decode_text(text: &str) -> Option<Rejection> {
    let (code, reason) = text.strip_prefix('[')?.split_once("] ")?;
    Some(Rejection::new(code, reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_form_is_the_released_one() {
        let rejection = RejectionCode::InvalidBackup.because("[inner] a reason");
        assert_eq!(rejection.to_string(), "[image_unsound] [inner] a reason");
        assert_eq!(decode_text(&rejection.to_string()), Some(rejection));
        assert_eq!(decode_text("transport error"), None);
    }
}
