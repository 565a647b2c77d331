//! The state of continuous backup as one shard node knows it, for metrics and operators.

use super::continuous::Origin;

/// Refreshed with every upload attempt.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BackupStatus {
    /// Whether `backup.url` is set.
    pub enabled: bool,
    pub encrypted: bool,
    /// 0 until the cluster has one.
    pub cluster_id: u64,
    /// Why the cluster left its previous history.
    pub origin: Option<Origin>,
    /// The end of the last restore window that this process knew, or else when it started.
    pub last_progress_ms: u64,
    /// The earliest moment to which the whole cluster can be restored. An outage can leave a gap after it.
    pub restorable_from_ms: Option<u64>,
    /// The latest such moment. It stops advancing while any shard's backup fails.
    pub restorable_until_ms: Option<u64>,
    /// This node's current failure.
    pub error: Option<String>,
    /// The bytes that this process has uploaded.
    pub uploaded_bytes: u64,
    /// The uploads and listings of this process that failed.
    pub failures: u64,
}
