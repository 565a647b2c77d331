//! Deletes what no restore within the retention period needs.
//!
//! Each shard keeps its last usable snapshot from before the period, and everything after that in its log.

use super::checkpoint::Marker;
use super::lineage::Lineage;
use super::{CLOCK_MARGIN_MS, ContinuousStore, HOUR_MS, SnapshotFile, SnapshotName, is_manifest, is_usable, of_shard};
use crate::backup::BackupError;
use std::collections::BTreeSet;

/// A longer backlog is left for the next pass, so that it does not delay the snapshots.
const MAX_HOURS_PER_PASS: usize = 6;

/// The snapshots that are needed to restore any time from `horizon_ms` on. `snapshots` must be sorted.
pub(super) fn needed(snapshots: &[SnapshotName], horizon_ms: u64) -> impl Iterator<Item = &SnapshotName> {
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
        let mut checkpoints = BTreeSet::new();
        for (name, own) in &mut files {
            let has_marker = own.iter().any(|file| Marker::parse(file).is_some());
            if has_marker && self.is_obsolete(name, &usable, horizon_ms) {
                checkpoints.insert(*name);
                own.retain(|file| Marker::parse(file).is_none());
            } else if has_marker {
                // A slow upload that will be needed if it finishes.
                own.clear();
            }
        }
        self.delete_snapshots(files.into_values().flatten()).await?;
        self.delete_segments_before(oldest_ms.saturating_sub(CLOCK_MARGIN_MS))
            .await?;
        self.collect_blocks(&checkpoints).await
    }

    /// Whether a snapshot from before the horizon is of no use to this history, finished or not.
    fn is_obsolete(&self, name: &SnapshotName, usable: &[SnapshotName], horizon_ms: u64) -> bool {
        let replaces = |other: &SnapshotName| other.taken_ms <= horizon_ms && other.rank() > name.rank();
        !self.lineage.has_snapshot(name) || of_shard(usable, name.shard).iter().any(replaces)
    }

    /// Deletes the histories that this one continues. Call it once this one covers the whole retention period.
    ///
    /// It stops at a fork, whose other side may be the live site, or the only copy of acknowledged writes. Each
    /// `origin.json` stays, because a restore follows them to find the deletions of media.
    #[erased::boxed]
    pub async fn expire_predecessors(&self) -> Result<(), BackupError> {
        let (mut child, mut visited) = (self.clone(), BTreeSet::from([self.cluster]));
        while let Some(origin) = child.origin().await? {
            if !origin.reason.is_only_branch() || !visited.insert(origin.parent) {
                break;
            }
            let parent = self.root.continuous(origin.parent);
            let segments = parent.segments(0..=u64::MAX).await?;
            let own = Lineage::of(origin.parent_session, &parent.links().await?);
            let end_ms = origin.parent_end_ms.saturating_add(CLOCK_MARGIN_MS);
            if segments
                .iter()
                .any(|segment| segment.collected_ms > end_ms || !own.has_segment(segment))
            {
                break;
            }
            let files: Vec<SnapshotFile> = parent.snapshot_files().await?.into_values().flatten().collect();
            parent.delete_snapshots(files.into_iter()).await?;
            parent.delete_segments_before(end_ms.saturating_add(1)).await?;
            parent.delete_all_blocks().await?;
            child = parent;
        }
        Ok(())
    }

    async fn delete_segments_before(&self, keep_from_ms: u64) -> Result<(), BackupError> {
        let mut hours = self.hours().await?;
        hours.retain(|hour| *hour <= keep_from_ms / HOUR_MS);
        let mut expired_hours = 0;
        for hour in hours {
            let mut segments = self.segments_of_hour(hour, 0).await?;
            segments.retain(|segment| segment.collected_ms < keep_from_ms);
            expired_hours += usize::from(!segments.is_empty());
            self.location
                .delete_copies(segments.iter().map(|segment| self.path(segment)).collect())
                .await?;
            if expired_hours == MAX_HOURS_PER_PASS {
                break;
            }
        }
        Ok(())
    }

    /// Deletes the manifests first, so that no snapshot looks finished without its parts.
    pub(super) async fn delete_snapshots(&self, files: impl Iterator<Item = SnapshotFile>) -> Result<(), BackupError> {
        let (manifests, parts) = files.map(|file| file.location).partition(is_manifest);
        self.location.delete_copies(manifests).await?;
        self.location.delete_copies(parts).await
    }
}
