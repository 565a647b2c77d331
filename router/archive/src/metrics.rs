//! The archive's metrics.

use crate::ArchiveError;

const SKIPPED: &str = "rushroom_node_archive_skipped_total";

/// Logs and counts a skipped auction or record. `record` identifies it.
pub fn report_skipped(record: &str, error: &ArchiveError) {
    metrics::describe_counter!(
        SKIPPED,
        "Auctions and chat or audit records skipped because the archive rejected them"
    );
    metrics::counter!(SKIPPED).increment(1);
    tracing::warn!(record, %error, "skipping a record that cannot be archived");
}
