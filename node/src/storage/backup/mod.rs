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
//! Retention and encryption are left to the object store or the disk. Backups contain data that is hidden from bidders
//! (maximum bids and reserves), so only operators should have access.

mod cluster;
mod manifest;
mod store;
#[cfg(test)]
mod tests;

pub(crate) use cluster::{ClusterManifest, missing_shards, shard_ranges};
pub(crate) use manifest::{BackupManifest, BackupPart};
pub(crate) use store::{BackupEntry, BackupStore};

use crate::storage::location::OpenError;

/// The manifest formats of a shard's backup and of a whole cluster's.
pub(crate) const FORMATS: [&str; 2] = [manifest::FORMAT, cluster::FORMAT];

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
}

impl From<OpenError> for BackupError {
    fn from(error: OpenError) -> BackupError {
        match error {
            OpenError::Url(message) => BackupError::Url(message),
            OpenError::Store(error) => BackupError::Store(error),
        }
    }
}
