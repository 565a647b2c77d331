//! Continuous backup in an object store: each shard's periodic snapshots and its log, as in Litestream.
//!
//! ```text
//!   URL/continuous/CLUSTER/snapshots/EPOCH/shard-0003/TIME-INDEX/   a shard backup, in the parent module's format
//!   URL/continuous/CLUSTER/log/HOUR/TIME-NODE.seg                   one node's new entries of all shards that it leads
//! ```
//!
//! Objects are never changed, and only the cluster that wrote them deletes them. Segments may overlap, for example after
//! a leader change, which is harmless because committed entries are immutable. Names hold everything that retention
//! needs, and segment headers everything that a listing needs, so neither takes the secret key.
//!
//! `window` derives the restorable moments, `reader` rebuilds a shard at one of them, and `verify` proves them.

mod reader;
mod retention;
mod segment;
mod survey;
#[cfg(test)]
mod tests;
mod verify;
mod window;

pub use reader::LogReader;
pub(crate) use segment::SEGMENT_FORMAT;
pub use survey::ClusterSurvey;
pub use window::{Window, of_shard};

use super::store::MANIFEST;
use super::{BackupError, BackupStore, run_blocking};
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use object_store::ObjectStoreExt as _;
use object_store::path::Path;
use placement::{NodeId, ShardId};
use raft_store::{LogBatch, VerifiedBackup};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

pub(crate) const CONTINUOUS: &str = "continuous";
const SNAPSHOTS: &str = "snapshots";
const LOG: &str = "log";
const HOUR_MS: u64 = 3_600_000;
/// Concurrent requests to the store.
const CONCURRENCY: usize = 16;
/// The entries after a snapshot are in segments later than the snapshot, give or take this much clock error.
const CLOCK_MARGIN_MS: u64 = 5_000;

/// `ClusterMap::cluster_id`, written as 16 hex digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ClusterId(pub u64);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for ClusterId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<ClusterId, &'static str> {
        let id = u64::from_str_radix(text, 16).ok().filter(|_| text.len() == 16);
        id.map(ClusterId)
            .ok_or("expected 16 hex digits, as `backup list` shows")
    }
}

/// A snapshot, as its name describes it. Snapshots sort by shard and then by age.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SnapshotName {
    pub shard: ShardId,
    /// No entry in the snapshot is later than this.
    pub taken_ms: u64,
    pub epoch: u64,
    /// The last entry in the snapshot.
    pub index: u64,
}

impl SnapshotName {
    /// Parses a path below `snapshots`, and also returns its file name.
    fn parse<'a>(parts: &[&'a str]) -> Option<(SnapshotName, &'a str)> {
        let [epoch, shard, own, file] = parts else { return None };
        let (taken_ms, index) = own.split_once('-')?;
        let name = SnapshotName {
            shard: ShardId(shard.strip_prefix("shard-")?.parse().ok()?),
            taken_ms: taken_ms.parse().ok()?,
            epoch: epoch.parse().ok()?,
            index: index.parse().ok()?,
        };
        Some((name, file))
    }

    /// The name within the directory of its epoch.
    fn in_epoch(&self) -> String {
        format!("shard-{:04}/{:018}-{:020}", self.shard.0, self.taken_ms, self.index)
    }
}

impl fmt::Display for SnapshotName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{SNAPSHOTS}/{}/{}", self.epoch, self.in_epoch())
    }
}

/// A log segment in the store. Segments sort by age.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct SegmentName {
    collected_ms: u64,
    node: u64,
    bytes: u64,
}

impl fmt::Display for SegmentName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SegmentName { collected_ms, node, .. } = self;
        write!(f, "{LOG}/{:08}/{collected_ms:018}-{node}.seg", collected_ms / HOUR_MS)
    }
}

/// The continuous backup of one cluster.
#[derive(Clone)]
pub struct ContinuousStore {
    pub cluster: ClusterId,
    location: BackupStore,
}

impl BackupStore {
    pub fn continuous(&self, cluster: ClusterId) -> ContinuousStore {
        ContinuousStore {
            cluster,
            location: self.child(&format!("{CONTINUOUS}/{cluster}")),
        }
    }

    /// The continuous backups of all the clusters that have used this location, the most recent last.
    #[erased::boxed]
    pub async fn survey_continuous(&self) -> Result<Vec<ClusterSurvey>, BackupError> {
        let mut surveys = Vec::new();
        for cluster in self.subdirectories(CONTINUOUS).await? {
            surveys.push(self.continuous(cluster).survey().await?);
        }
        surveys.sort_by_key(|survey| survey.windows.last().map(|window| window.until_ms));
        Ok(surveys)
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
    /// Uploads one segment, and returns its size.
    #[erased::boxed]
    pub async fn put_segment(&self, node: NodeId, shards: u32, batch: &LogBatch) -> Result<u64, BackupError> {
        let (cluster, recipients, owned) = (self.cluster, self.location.recipients.clone(), batch.clone());
        let encoded = run_blocking(move || segment::encode(cluster, shards, owned, &recipients)).await?;
        let name = SegmentName {
            collected_ms: batch.collected_ms,
            node: node.0,
            bytes: encoded.len() as u64,
        };
        self.location.store.put(&self.path(&name), encoded.into()).await?;
        Ok(name.bytes)
    }

    /// Uploads one snapshot, and returns its size.
    #[erased::boxed]
    pub async fn put_snapshot(
        &self,
        shard: ShardId,
        shards: u32,
        taken_ms: u64,
        (summary, body): &(VerifiedBackup, Bytes),
    ) -> Result<u64, BackupError> {
        let epoch = self.epoch_directory(summary.epoch);
        let stored = epoch.put(shard.0, shards, summary, body, taken_ms).await;
        if stored.is_err() {
            // The next attempt has another name. If this fails too, retention deletes the parts.
            let name = SnapshotName {
                shard,
                taken_ms,
                epoch: summary.epoch,
                index: summary.index,
            };
            let files = self.snapshot_files().await.ok().and_then(|mut all| all.remove(&name));
            let _ = self.delete_snapshots(files.into_iter().flatten()).await;
        }
        Ok(stored?.1.bytes)
    }

    /// The finished snapshots, in order.
    #[erased::boxed]
    pub async fn snapshots(&self) -> Result<Vec<SnapshotName>, BackupError> {
        let files = self.snapshot_files().await?.into_iter();
        let finished = files.filter(|(_, files)| files.iter().any(is_manifest));
        Ok(finished.map(|(name, _)| name).collect())
    }

    /// The objects of each snapshot, including unfinished ones.
    async fn snapshot_files(&self) -> Result<BTreeMap<SnapshotName, Vec<Path>>, BackupError> {
        let root = self.location.path(SNAPSHOTS);
        let mut objects = self.location.store.list(Some(&root));
        let mut found: BTreeMap<SnapshotName, Vec<Path>> = BTreeMap::new();
        while let Some(object) = objects.try_next().await? {
            let parts: Vec<&str> = object.location.as_ref().split('/').skip(root.parts().count()).collect();
            if let Some((name, _)) = SnapshotName::parse(&parts) {
                found.entry(name).or_default().push(object.location.clone());
            }
        }
        Ok(found)
    }

    /// The segments collected in a range of Unix times, in order.
    async fn segments(&self, times_ms: RangeInclusive<u64>) -> Result<Vec<SegmentName>, BackupError> {
        let mut hours: Vec<u64> = self.location.subdirectories(LOG).await?;
        hours.retain(|hour| (times_ms.start() / HOUR_MS..=times_ms.end() / HOUR_MS).contains(hour));
        let listings = hours.into_iter().map(|hour| self.segments_of_hour(hour));
        let mut segments: Vec<SegmentName> = stream::iter(listings).buffered(CONCURRENCY).try_concat().await?;
        segments.retain(|segment| times_ms.contains(&segment.collected_ms));
        segments.sort();
        Ok(segments)
    }

    async fn segments_of_hour(&self, hour: u64) -> Result<Vec<SegmentName>, BackupError> {
        let parse = |object: object_store::ObjectMeta| {
            let (collected_ms, node) = object.location.filename()?.strip_suffix(".seg")?.split_once('-')?;
            Some(SegmentName {
                collected_ms: collected_ms.parse().ok()?,
                node: node.parse().ok()?,
                bytes: object.size,
            })
        };
        let directory = self.location.path(&format!("{LOG}/{hour:08}"));
        let objects = self.location.store.list(Some(&directory));
        let segments = objects.try_filter_map(|object| std::future::ready(Ok(parse(object))));
        Ok(segments.try_collect().await?)
    }

    fn epoch_directory(&self, epoch: u64) -> BackupStore {
        self.location.child(&format!("{SNAPSHOTS}/{epoch}"))
    }

    fn path(&self, segment: &SegmentName) -> Path {
        self.location.path(&segment.to_string())
    }
}

fn is_manifest(path: &Path) -> bool {
    path.filename() == Some(MANIFEST)
}
