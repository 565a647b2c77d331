//! Finds a continuous backup's restorable windows quickly, from names and a sample of the segment headers.
//!
//! A header states how far back its shards' logs are stored without a gap, so a few headers describe the whole log. The
//! result is what the nodes reported. `verify` checks it against the objects.

use super::segment::{self, MAX_HEADER_BYTES};
use super::window::{Coverage, Window, of_shard};
use super::{CONCURRENCY, ContinuousStore, SegmentName, SnapshotName};
use crate::backup::BackupError;
use futures_util::{StreamExt as _, stream};
use object_store::ObjectStoreExt as _;
use placement::ShardId;
use proto::log::v1 as pb;
use raft_store::{BackupPosition, state::FIRST_FEED_EPOCH};

/// The newest segments are all read, because they decide the latest restorable moment.
const NEWEST_SEGMENTS: usize = 256;
/// How many of the older segments are read. A window that ends at a gap may appear shorter by the distance between two.
const SAMPLED_SEGMENTS: usize = 1_024;

/// What one cluster's continuous backup can restore.
#[derive(Clone)]
pub struct ClusterSurvey {
    pub store: ContinuousStore,
    /// The number of auction shards, or 0 if there is no segment.
    pub shards: u32,
    pub encrypted: bool,
    /// The times to which all shards can be restored, in order.
    pub windows: Vec<Window>,
    /// When the cluster was first seen to have an auction or an account.
    pub has_data_since_ms: Option<u64>,
    /// The size of the log.
    pub log_bytes: u64,
    snapshots: Vec<SnapshotName>,
    coverage: Coverage,
}

impl ClusterSurvey {
    /// The times to which `shards` can be restored, and in which the cluster had data. A new cluster is empty until it
    /// is restored, and backs that up too.
    pub fn windows_with_data(&self, shards: &[ShardId]) -> Vec<Window> {
        let mut windows = self.windows_of(shards);
        windows.retain(|window| self.has_data_since_ms.is_some_and(|since| since <= window.until_ms));
        windows
    }

    /// Whether each of `shards` has been restored in this cluster, so that it continues an earlier history.
    pub fn has_restored(&self, shards: &[ShardId]) -> bool {
        let newest = |shard: &ShardId| of_shard(&self.snapshots, *shard).last();
        let mut newest = shards.iter().map(newest);
        newest.all(|snapshot| snapshot.is_some_and(|snapshot| snapshot.epoch > FIRST_FEED_EPOCH))
    }

    pub(super) fn windows_of(&self, shards: &[ShardId]) -> Vec<Window> {
        self.coverage.windows(&self.snapshots, shards)
    }

    pub(super) fn all_shards(&self) -> Vec<ShardId> {
        (1..=self.shards).map(ShardId).collect()
    }
}

impl ContinuousStore {
    pub(crate) async fn survey(&self) -> Result<ClusterSurvey, BackupError> {
        let (snapshots, segments) = (self.snapshots().await?, self.segments(0..=u64::MAX).await?);
        let mut survey = ClusterSurvey {
            store: self.clone(),
            shards: 0,
            encrypted: false,
            windows: Vec::new(),
            has_data_since_ms: None,
            log_bytes: segments.iter().map(|segment| segment.bytes).sum(),
            snapshots,
            coverage: Coverage::default(),
        };
        let headers = stream::iter(sample(&segments)).map(|segment| self.read_header(segment));
        let mut headers = headers.buffered(CONCURRENCY);
        while let Some(header) = headers.next().await {
            let Some(header) = header? else { continue };
            (survey.shards, survey.encrypted) = (header.shards, header.encrypted);
            if header.has_data {
                survey.has_data_since_ms.get_or_insert(header.collected_ms);
            }
            for (shard, position) in header.positions.iter().map(BackupPosition::from_proto) {
                survey.coverage.add(shard, position);
            }
        }
        survey.windows = survey.windows_of(&survey.all_shards());
        Ok(survey)
    }

    /// `None` if the header is corrupt, or if retention has just deleted the segment.
    async fn read_header(&self, name: SegmentName) -> Result<Option<pb::SegmentHeader>, BackupError> {
        if name.bytes == 0 {
            return Ok(None);
        }
        let prefix = 0..name.bytes.min(MAX_HEADER_BYTES);
        match self.location.store.get_range(&self.path(&name), prefix).await {
            Ok(mut bytes) => Ok(segment::take_header(&mut bytes, self.cluster).ok()),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}

/// Samples each node separately, because the nodes take turns and one stride through all could always miss one.
fn sample(segments: &[SegmentName]) -> Vec<SegmentName> {
    let (older, newest) = segments.split_at(segments.len().saturating_sub(NEWEST_SEGMENTS));
    let mut sampled = Vec::new();
    let nodes: std::collections::BTreeSet<u64> = older.iter().map(|segment| segment.node).collect();
    for node in nodes {
        let own: Vec<&SegmentName> = older.iter().filter(|segment| segment.node == node).collect();
        // Counting from the end includes the last segment of a node that has stopped.
        let stride = older.len().div_ceil(SAMPLED_SEGMENTS);
        sampled.extend(own.into_iter().rev().step_by(stride).cloned());
    }
    sampled.sort();
    sampled.extend_from_slice(newest);
    sampled
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_week_of_segments_needs_a_bounded_sample_that_has_the_last_of_each_node() {
        let segment = |n: u64| SegmentName {
            collected_ms: n * 667,
            node: if n < 400_000 { n % 3 } else { n % 2 },
            bytes: 1,
        };
        let segments: Vec<SegmentName> = (0..900_000).map(segment).collect();
        let sampled = sample(&segments);
        assert!(sampled.len() <= NEWEST_SEGMENTS + SAMPLED_SEGMENTS + 3);
        for node in 0..3 {
            let last = segments.iter().rfind(|segment| segment.node == node);
            assert_eq!(sampled.iter().rfind(|segment| segment.node == node), last);
        }
    }
}
