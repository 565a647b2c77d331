//! The state of continuous backup as one shard node knows it, for metrics and operators.

/// Refreshed with every upload attempt.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct BackupStatus {
    /// Whether `backup.url` is set.
    pub(crate) enabled: bool,
    pub(crate) encrypted: bool,
    /// 0 until the cluster has one.
    pub(crate) cluster_id: u64,
    /// When this process started to back up.
    pub(crate) enabled_since_ms: u64,
    /// The earliest moment to which the whole cluster can be restored. An outage can leave a gap after it.
    pub(crate) restorable_from_ms: Option<u64>,
    /// The latest such moment. It stops advancing while any shard's backup fails.
    pub(crate) restorable_until_ms: Option<u64>,
    /// This node's current failure.
    pub(crate) error: Option<String>,
    /// The bytes that this process has uploaded.
    pub(crate) uploaded_bytes: u64,
    /// The uploads and listings of this process that failed.
    pub(crate) failures: u64,
}
