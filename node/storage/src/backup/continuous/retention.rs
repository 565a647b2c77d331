//! Deletes what no restore within the retention period needs.
//!
//! Each shard keeps its last usable snapshot from before the period, and everything after that in its log.

use super::{CLOCK_MARGIN_MS, ContinuousStore, HOUR_MS, SnapshotName, is_manifest, is_usable};
use crate::backup::BackupError;
use object_store::ObjectMeta;

/// A longer backlog is left for the next pass, so that it does not delay the snapshots.
const MAX_HOURS_PER_PASS: usize = 6;

/// The snapshots that are needed to restore any time from `horizon_ms` on. `snapshots` must be sorted.
fn needed(snapshots: &[SnapshotName], horizon_ms: u64) -> impl Iterator<Item = &SnapshotName> {
    snapshots.chunk_by(|a, b| a.shard == b.shard).flat_map(move |own| {
        let (older, newer) = own.split_at(own.partition_point(|snapshot| snapshot.taken_ms <= horizon_ms));
        older
            .iter()
            .max_by_key(|snapshot| snapshot.log_position())
            .into_iter()
            .chain(newer)
    })
}

impl ContinuousStore {
    /// Deletes the snapshots and segments that only times before `horizon_ms` need. A crash leaves the rest restorable.
    /// It stops at the first failure, so a store that refuses deletes costs a few requests.
    #[erased::boxed]
    pub async fn expire(&self, horizon_ms: u64) -> Result<(), BackupError> {
        let mut files = self.snapshot_files().await?;
        let usable = self.select(&files, is_usable);
        let mut oldest_ms = horizon_ms;
        for snapshot in needed(&usable, horizon_ms) {
            oldest_ms = oldest_ms.min(snapshot.taken_ms);
            files.remove(snapshot);
        }
        // A newer one is unfinished, and may still be uploading.
        files.retain(|snapshot, _| snapshot.taken_ms < horizon_ms);
        self.delete_snapshots(files.into_values().flatten()).await?;
        let keep_from_ms = oldest_ms.saturating_sub(CLOCK_MARGIN_MS);
        let mut hours = self.hours().await?;
        hours.retain(|hour| *hour <= keep_from_ms / HOUR_MS);
        let mut expired_hours = 0;
        for hour in hours {
            let mut segments = self.segments_of_hour(hour, 0).await?;
            segments.retain(|segment| segment.collected_ms < keep_from_ms);
            expired_hours += usize::from(!segments.is_empty());
            self.location
                .delete_all(segments.iter().map(|segment| self.path(segment)).collect())
                .await?;
            if expired_hours == MAX_HOURS_PER_PASS {
                break;
            }
        }
        Ok(())
    }

    /// Deletes the manifests first, so that no snapshot looks finished without its parts.
    pub(super) async fn delete_snapshots(&self, files: impl Iterator<Item = ObjectMeta>) -> Result<(), BackupError> {
        let (manifests, parts) = files.map(|file| file.location).partition(is_manifest);
        self.location.delete_all(manifests).await?;
        self.location.delete_all(parts).await
    }
}
