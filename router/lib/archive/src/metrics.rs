//! The archive's metrics.

use crate::ArchiveError;

metric_table::declare! {
    pub const TABLE;

    SKIPPED: Counter = "rushroom_node_archive_skipped_total",
        "Auctions and chat or audit records skipped because the archive rejected them";
}

/// Logs and counts a skipped auction or record. `record` identifies it.
pub fn report_skipped(record: &str, error: &ArchiveError) {
    metrics::counter!(SKIPPED).increment(1);
    tracing::warn!(record, %error, "skipping a record that cannot be archived");
}
