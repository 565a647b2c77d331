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
//! Backups contain personal data, and data that is hidden from bidders (maximum bids and reserves). With `encryption`,
//! each part is an age file. `continuous` stores its snapshots in this format too, beside the shards' logs.

mod cluster;
pub(crate) mod continuous;
mod encryption;
mod manifest;
mod status;
mod store;
#[cfg(test)]
mod tests;

pub(crate) use cluster::{ClusterManifest, missing_shards, shard_ranges};
pub(crate) use continuous::ClusterId;
#[cfg(test)]
pub(crate) use encryption::test_keys;
pub(crate) use encryption::{Identities, Recipients, is_encrypted};
pub(crate) use manifest::{BackupManifest, BackupPart};
pub(crate) use status::BackupStatus;
pub(crate) use store::{BackupEntry, BackupStore};

use crate::storage::location::OpenError;

/// The formats of a shard's backup, of a whole cluster's, and of a continuous backup's log.
pub(crate) const FORMATS: [&str; 4] = [
    manifest::FORMAT,
    manifest::ENCRYPTED_FORMAT,
    cluster::FORMAT,
    continuous::SEGMENT_FORMAT,
];

/// A failure to write, read or verify a backup.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BackupError {
    /// The URL is invalid.
    #[error("[backup_url] {0}")]
    Url(String),
    /// The object store returned an error or is unreachable.
    #[error("[backup_store] {0}")]
    Store(#[from] object_store::Error),
    /// The backup does not exist.
    #[error("[backup_missing] {0}")]
    Missing(String),
    /// The backup is corrupt.
    #[error("[backup_damaged] {0}")]
    Corrupt(String),
    /// The backup is encrypted and no key fits, or a key is malformed.
    #[error("[backup_key] {0}")]
    Key(String),
    /// A local file could not be written or read.
    #[error("[backup_disk] {0}")]
    Disk(#[from] std::io::Error),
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
    let finished = tokio::task::spawn_blocking(work).await;
    finished.map_err(|error| BackupError::Corrupt(error.to_string()))?
}
