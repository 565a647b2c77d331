//! Deletes what no restore within the retention period needs.
//!
//! Each shard keeps its newest snapshot from before the period, and the log from there on.

use super::{CLOCK_MARGIN_MS, CONCURRENCY, ContinuousStore, SnapshotName, is_manifest};
use crate::backup::BackupError;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use object_store::ObjectStoreExt as _;
use object_store::path::Path;

/// The finished snapshots that are needed to restore any time from `horizon_ms` on. `snapshots` must be sorted.
fn needed(snapshots: &[SnapshotName], horizon_ms: u64) -> impl Iterator<Item = &SnapshotName> {
    snapshots.chunk_by(|a, b| a.shard == b.shard).flat_map(move |own| {
        let older = own.partition_point(|snapshot| snapshot.taken_ms <= horizon_ms);
        &own[older.saturating_sub(1)..]
    })
}

impl ContinuousStore {
    /// Deletes the snapshots and segments that only times before `horizon_ms` need. A crash leaves the rest restorable.
    #[erased::boxed]
    pub async fn expire(&self, horizon_ms: u64) -> Result<(), BackupError> {
        let mut files = self.snapshot_files().await?;
        let finished = files.iter().filter(|(_, files)| files.iter().any(is_manifest));
        let finished: Vec<SnapshotName> = finished.map(|(name, _)| *name).collect();
        let mut oldest_ms = horizon_ms;
        for snapshot in needed(&finished, horizon_ms) {
            oldest_ms = oldest_ms.min(snapshot.taken_ms);
            files.remove(snapshot);
        }
        // A newer one is unfinished, and may still be uploading.
        files.retain(|snapshot, _| snapshot.taken_ms < horizon_ms);
        self.delete_snapshots(files.into_values().flatten()).await?;
        let segments = self.segments(0..=oldest_ms.saturating_sub(CLOCK_MARGIN_MS + 1)).await?;
        self.delete(segments.iter().map(|segment| self.path(segment)).collect())
            .await
    }

    /// Deletes the manifests first, so that no snapshot looks finished without its parts.
    pub(super) async fn delete_snapshots(&self, files: impl Iterator<Item = Path>) -> Result<(), BackupError> {
        let (manifests, parts) = files.partition(is_manifest);
        self.delete(manifests).await?;
        self.delete(parts).await
    }

    async fn delete(&self, paths: Vec<Path>) -> Result<(), BackupError> {
        let delete = |path: Path| async move {
            match self.location.store.delete(&path).await {
                // An earlier leader of shard 0 may be deleting them too.
                Err(object_store::Error::NotFound { .. }) => Ok(()),
                result => result,
            }
        };
        let deletions = stream::iter(paths).map(delete).buffered(CONCURRENCY);
        Ok(deletions.try_collect::<()>().await?)
    }
}
