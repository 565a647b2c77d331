//! Continuous backup in an object store: each shard's periodic snapshots and its log, as in Litestream.
//!
//! ```text
//!   URL/continuous/CLUSTER/snapshots/EPOCH-SESSION/shard-0003/TIME-INDEX/   a `checkpoint`, or a whole shard backup
//!                          log/HOUR/TIME-NODE-SESSION.seg                   new entries of the shards that a node leads
//!                          sessions/…                                       see `lineage`
//!                          origin.json                                      see `origin`
//! ```
//!
//! Each object has two copies (`redundancy`). Objects are never changed, and only the cluster that wrote them deletes
//! them. Segments may overlap, for example after a leader change, which is harmless because committed entries are
//! immutable. Names hold everything that retention needs, and segment headers everything that a listing needs, so
//! neither takes the secret key.
//!
//! `window` derives the restorable moments, `reader` rebuilds a shard at one of them, and `verify` proves them.

mod audit;
mod chain;
mod checkpoint;
mod head;
mod lineage;
mod names;
mod origin;
mod patrol;
mod reader;
mod retention;
mod segment;
mod survey;
#[cfg(test)]
mod tests;
mod verify;
mod window;

pub use audit::UploadLedger;
pub(crate) use checkpoint::BLOCKS;
pub use checkpoint::{AnchoredSnapshots, Anchors, UploadError, UploadProgress, UploadRequest};
pub use head::LogHead;
pub use names::{ClusterId, SnapshotName};
pub use origin::{Origin, OriginReason};
pub use reader::LogReader;
pub(crate) use segment::SEGMENT_FORMAT;
pub use survey::ClusterSurvey;
pub use window::{Window, of_shard};

use super::redundancy::{COPIES, Listed, SECOND_NODE_BIT, join_copies};
use super::store::MANIFEST;
use super::{BackupError, BackupManifest, BackupStore, run_blocking};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use lineage::Lineage;
use names::{HOUR_MS, LOG, SNAPSHOTS, SegmentName};
use object_store::path::Path;
use object_store::{ObjectStoreExt as _, PutMode};
use placement::{NodeId, ShardId};
use proto::log::v1 as pb;
use raft_store::{BackupFile, LogBatch, VerifiedBackup};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

pub(crate) const CONTINUOUS: &str = "continuous";
/// An empty object in the directory of a snapshot that cannot be read. It has no second copy.
const DAMAGED: &str = "damaged";
/// Concurrent requests to the store.
const CONCURRENCY: usize = 16;
/// The entries after a snapshot are in segments later than the snapshot, give or take this much clock error.
const CLOCK_MARGIN_MS: u64 = 5_000;

struct SnapshotFile {
    location: Path,
    listed: Listed,
}

impl SnapshotFile {
    fn marks_damage(&self) -> bool {
        self.location.filename() == Some(DAMAGED)
    }
}

type SnapshotFiles = BTreeMap<SnapshotName, Vec<SnapshotFile>>;

/// The continuous backup of one history.
#[derive(Clone)]
pub struct ContinuousStore {
    /// Its directory.
    pub cluster: ClusterId,
    /// The id by which operators choose it. It differs from `cluster` only if two histories share the directory.
    pub history: ClusterId,
    lineage: Lineage,
    /// Whether its times go backwards, which a clock step causes below cluster version 7.
    pub has_unordered_times: bool,
    /// The location that holds all histories.
    root: BackupStore,
    location: BackupStore,
    /// The blocks of its checkpoints.
    blocks: BackupStore,
}

impl BackupStore {
    /// A whole directory. Restores and writers narrow it to one history, with `survey_continuous` or `in_session`.
    pub fn continuous(&self, cluster: ClusterId) -> ContinuousStore {
        ContinuousStore {
            cluster,
            history: cluster,
            lineage: Lineage::default(),
            has_unordered_times: false,
            root: self.clone(),
            location: self.child(&format!("{CONTINUOUS}/{cluster}")),
            blocks: self.child(&format!("{BLOCKS}/{cluster}")),
        }
    }

    /// The directories of all continuous backups in this location.
    pub(crate) async fn continuous_clusters(&self) -> Result<Vec<ClusterId>, BackupError> {
        self.subdirectories(CONTINUOUS).await
    }

    /// The directories in `name` whose names parse, in order.
    async fn subdirectories<T: FromStr + Ord>(&self, name: &str) -> Result<Vec<T>, BackupError> {
        let listed = self.store.list_with_delimiter(Some(&self.path(name))).await?;
        let names = listed.common_prefixes.iter();
        let mut names: Vec<T> = names.filter_map(|dir| dir.filename()?.parse().ok()).collect();
        names.sort();
        Ok(names)
    }
}

impl ContinuousStore {
    /// Uploads one segment, and returns the number of bytes written.
    #[erased::boxed]
    pub async fn put_segment(
        &self,
        node: NodeId,
        shards: u32,
        idle_interval: Duration,
        batch: &LogBatch,
    ) -> Result<u64, BackupError> {
        let (cluster, recipients, owned) = (self.cluster, self.location.recipients.clone(), batch.clone());
        let encoded = run_blocking(move || segment::encode(cluster, shards, idle_interval, owned, &recipients)).await?;
        let name = SegmentName {
            collected_ms: batch.collected_ms,
            node: node.0 & !SECOND_NODE_BIT,
            session: self.lineage.session,
            ..SegmentName::default()
        };
        self.location
            .put_copies(&self.path(&name), encoded, PutMode::Overwrite)
            .await
    }

    /// Uploads a self-contained snapshot, and returns the number of bytes written.
    #[erased::boxed]
    pub async fn put_snapshot(
        &self,
        shard: ShardId,
        shards: u32,
        taken_ms: u64,
        (summary, body): &(VerifiedBackup, BackupFile),
    ) -> Result<u64, BackupError> {
        let name = self.snapshot_name(shard, taken_ms, summary);
        let stored = self
            .epoch_directory(&name)
            .put(shard.0, shards, summary, body, taken_ms)
            .await;
        if stored.is_err() {
            // The next attempt has another name. If this fails too, retention deletes the parts.
            let files = self.snapshot_files().await.ok().and_then(|mut all| all.remove(&name));
            let _ = self.delete_snapshots(files.into_iter().flatten()).await;
        }
        Ok(stored?.1.bytes * COPIES)
    }

    fn snapshot_name(&self, shard: ShardId, taken_ms: u64, summary: &VerifiedBackup) -> SnapshotName {
        SnapshotName {
            shard,
            taken_ms,
            epoch: summary.epoch,
            index: summary.index,
            session: self.lineage.session,
        }
    }

    async fn manifest(&self, snapshot: &SnapshotName) -> Result<BackupManifest, BackupError> {
        self.epoch_directory(snapshot).manifest(&snapshot.in_epoch()).await
    }

    /// The finished snapshots, in order.
    #[erased::boxed]
    pub async fn snapshots(&self) -> Result<Vec<SnapshotName>, BackupError> {
        Ok(self.select(&self.snapshot_files().await?, is_finished))
    }

    /// Like `snapshots`, without those that the listing alone shows to be unreadable.
    #[erased::boxed]
    pub async fn usable_snapshots(&self) -> Result<Vec<SnapshotName>, BackupError> {
        Ok(self.select(&self.snapshot_files().await?, is_usable))
    }

    fn select(&self, all: &SnapshotFiles, is_wanted: fn(&[SnapshotFile]) -> bool) -> Vec<SnapshotName> {
        let own = all.iter().filter(|(name, _)| self.lineage.has_snapshot(name));
        own.filter(|(_, files)| is_wanted(files))
            .map(|(name, _)| *name)
            .collect()
    }

    /// The objects of each snapshot of any session, including unfinished ones.
    async fn snapshot_files(&self) -> Result<SnapshotFiles, BackupError> {
        let root = self.location.path(SNAPSHOTS);
        let mut found = SnapshotFiles::new();
        for (location, listed) in join_copies(self.location.store.list(Some(&root)), Some).await? {
            let parts: Vec<&str> = location.as_ref().split('/').skip(root.parts().count()).collect();
            if let Some(name) = SnapshotName::parse(&parts) {
                found.entry(name).or_default().push(SnapshotFile { location, listed });
            }
        }
        Ok(found)
    }

    /// The segments of any session that were collected in a range of Unix times, in order.
    async fn segments(&self, times_ms: RangeInclusive<u64>) -> Result<Vec<SegmentName>, BackupError> {
        let (from_ms, wanted) = (*times_ms.start(), times_ms.start() / HOUR_MS..=times_ms.end() / HOUR_MS);
        let mut hours: Vec<u64> = match wanted.end().saturating_sub(*wanted.start()) {
            0 | 1 => wanted.clone().collect(),
            _ => self.hours().await?,
        };
        hours.retain(|hour| wanted.contains(hour));
        let listings = hours.into_iter().map(|hour| self.segments_of_hour(hour, from_ms));
        let mut segments: Vec<SegmentName> = stream::iter(listings).buffered(CONCURRENCY).try_concat().await?;
        segments.retain(|segment| times_ms.contains(&segment.collected_ms));
        Ok(segments)
    }

    async fn hours(&self) -> Result<Vec<u64>, BackupError> {
        self.location.subdirectories(LOG).await
    }

    /// One hour's segments from a time on, in order.
    async fn segments_of_hour(&self, hour: u64, from_ms: u64) -> Result<Vec<SegmentName>, BackupError> {
        let directory = self.location.path(&format!("{LOG}/{hour:08}"));
        let offset = directory.clone().join(format!("{from_ms:018}"));
        let objects = self.location.store.list_with_offset(Some(&directory), &offset);
        let segments = join_copies(objects, |path| SegmentName::parse(&path)).await?;
        let with_copies = |(name, Listed { bytes, is_pair })| SegmentName { bytes, is_pair, ..name };
        Ok(segments.into_iter().map(with_copies).collect())
    }

    /// `None` if the header is corrupt in both copies, or if retention has just deleted the segment.
    async fn read_header(&self, name: SegmentName) -> Result<Option<pb::SegmentHeader>, BackupError> {
        let path = self.path(&name);
        let decode = |mut bytes| segment::take_header(&mut bytes, self.cluster);
        let prefix = 0..name.bytes.min(segment::MAX_HEADER_BYTES);
        if !prefix.is_empty()
            && let Ok(bytes) = self.location.store.get_range(&path, prefix).await
            && let Ok(header) = decode(bytes)
        {
            return Ok(Some(header));
        }
        match self
            .location
            .read_intact(&path, segment::MAX_SEGMENT_BYTES, decode)
            .await
        {
            Err(BackupError::Missing(_) | BackupError::Corrupt(_)) => Ok(None),
            header => header.map(Some),
        }
    }

    fn epoch_directory(&self, snapshot: &SnapshotName) -> BackupStore {
        self.location.child(&snapshot.epoch_directory())
    }

    fn path(&self, segment: &SegmentName) -> Path {
        self.location.path(&segment.to_string())
    }
}

fn is_manifest(path: &Path) -> bool {
    path.filename() == Some(MANIFEST)
}

fn is_finished(files: &[SnapshotFile]) -> bool {
    files.iter().any(|file| is_manifest(&file.location))
}

/// Whether a snapshot is finished, is not marked as damaged, and has parts without a hole in their numbers.
fn is_usable(files: &[SnapshotFile]) -> bool {
    let number = |file: &SnapshotFile| file.location.filename()?.strip_prefix("part-")?.parse::<usize>().ok();
    let parts = || files.iter().filter(|file| number(file).is_some());
    is_finished(files)
        && !files.iter().any(SnapshotFile::marks_damage)
        && parts()
            .filter_map(number)
            .max()
            .is_some_and(|last| last == parts().count() - 1)
}
