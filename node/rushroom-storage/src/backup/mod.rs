//! Shard backups in an object store. A partial write never counts as a backup, and every read is fully verified.
//!
//! ```text
//!   URL/shard-0003/000001763850123456-00000000000000004711/part-00000       at most 8 MiB
//!                                                          part-00001
//!                                                          manifest.json    written last; commits the backup
//!   URL/cluster/000001763850123456.json                                      one for each `backup --all` (`cluster`)
//! ```
//!
//! A backup is one shard's state (`raft_store::recovery::backup`) at one applied index. It is named after the wall-clock time and
//! that index, so names sort by age. The manifest has each part's length and SHA-256, the state digest and its own
//! checksum. A reader checks all of these, and then recomputes the state: hash chains, auction rules and digest.
//!
//! A manifest is created only if absent, so it is never overwritten. A writer that crashes leaves parts without a
//! manifest. `list` shows them, and they are safe to delete.
//!
//! `redundancy` stores each object twice, and `patrol` compares the copies.
//!
//! Backups contain personal data, and data that is hidden from bidders (maximum bids and reserves). With `encryption`,
//! each part is an age file. `continuous` stores its snapshots in this format too, beside the shards' logs.

mod checked_json;
mod cluster;
pub mod continuous;
mod encryption;
mod location;
mod manifest;
mod patrol;
mod redundancy;
mod status;
mod store;
#[cfg(test)]
mod tests;

pub use cluster::ClusterManifest;
pub use cluster::{missing_shards, shard_ranges};
pub use continuous::ClusterId;
pub(crate) use encryption::is_encrypted;
#[cfg(test)]
pub(crate) use encryption::test_keys;
pub use encryption::{Identities, Recipients};
pub use location::BackupLocation;
pub use manifest::BackupManifest;
pub(crate) use manifest::BackupPart;
pub use patrol::{Findings, PatrolOptions, PatrolReport, Selection};
pub use redundancy::{COPIES, first_copy, second_copy};
pub use status::BackupStatus;
pub use store::{BackupEntry, BackupStore};

use crate::location::OpenError;

/// The formats of a shard's backup, of a whole cluster's, and of a continuous backup's log.
pub const FORMATS: [&str; 8] = [
    manifest::FORMAT,
    manifest::ENCRYPTED_FORMAT,
    manifest::COMPRESSED_FORMAT,
    manifest::COMPRESSED_ENCRYPTED_FORMAT,
    manifest::CHECKPOINT_FORMAT,
    manifest::ENCRYPTED_CHECKPOINT_FORMAT,
    cluster::FORMAT,
    continuous::SEGMENT_FORMAT,
];

/// A failure to write, read or verify a backup.
#[derive(Debug, thiserror::Error)]
#[error("[{}] {}", self.code(), self.reason())]
pub enum BackupError {
    /// The URL is invalid.
    Url(String),
    /// The object store returned an error or is unreachable.
    Store(#[from] object_store::Error),
    /// The backup does not exist.
    Missing(String),
    /// The backup is corrupt.
    Corrupt(String),
    /// The backup is encrypted and no key fits, or a key is malformed.
    Key(String),
    /// A local file could not be written or read.
    Disk(#[from] std::io::Error),
}

impl BackupError {
    /// Classifies a failure of `raft_store::ShardReplay`. A full local disk must not make a restore fall back to an
    /// older backup.
    pub fn from_replay(context: impl std::fmt::Display, error: std::io::Error) -> BackupError {
        match error.kind() {
            std::io::ErrorKind::InvalidData => BackupError::Corrupt(format!("{context}: {error}")),
            _ => BackupError::Disk(error),
        }
    }

    /// Names the corrupt object.
    fn in_object(self, name: impl std::fmt::Display) -> BackupError {
        match self {
            BackupError::Corrupt(message) => BackupError::Corrupt(format!("{name}: {message}")),
            other => other,
        }
    }

    /// The stable error code.
    pub fn code(&self) -> &'static str {
        match self {
            BackupError::Url(_) => "backup_url",
            BackupError::Store(_) => "backup_store",
            BackupError::Missing(_) => "backup_missing",
            BackupError::Corrupt(_) => "backup_damaged",
            BackupError::Key(_) => "backup_key",
            BackupError::Disk(_) => "backup_disk",
        }
    }

    /// Whether the store refused the request for lack of a permission.
    pub fn is_denied(&self) -> bool {
        use object_store::Error::{PermissionDenied, Unauthenticated};
        matches!(
            self,
            BackupError::Store(PermissionDenied { .. } | Unauthenticated { .. })
        )
    }

    /// The message without its code.
    pub fn reason(&self) -> String {
        match self {
            BackupError::Url(why) | BackupError::Missing(why) | BackupError::Corrupt(why) | BackupError::Key(why) => {
                why.clone()
            }
            BackupError::Store(error) => error.to_string(),
            BackupError::Disk(error) => error.to_string(),
        }
    }
}

impl From<OpenError> for BackupError {
    fn from(error: OpenError) -> BackupError {
        match error {
            OpenError::Url(message) => BackupError::Url(message),
            OpenError::Store(error) => BackupError::Store(error),
        }
    }
}

/// Runs CPU-bound work, such as encryption or verification, off the async runtime.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, BackupError> + Send + 'static,
) -> Result<T, BackupError> {
    let finished = erased::spawn_blocking(work).await;
    finished.map_err(|error| BackupError::Corrupt(error.to_string()))?
}
