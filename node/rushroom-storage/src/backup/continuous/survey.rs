//! Finds a continuous backup's restorable windows quickly, from names and a sample of the segment headers.
//!
//! A header states how far back its shards' logs are stored without a gap, so a few headers describe the whole log. The
//! result is what the nodes reported. `verify` checks it against the objects.

use super::lineage::Lineage;
use super::window::{Coverage, Window, of_shard};
use super::{CLOCK_MARGIN_MS, CONCURRENCY, ClusterId, ContinuousStore, Origin, SegmentName, SnapshotName};
use crate::backup::{BackupError, BackupStore};
use futures_util::{StreamExt as _, stream};
use placement::{RegionLayout, ShardId};
use raft_store::{BackupPosition, codec::ProtoCodec as _, state::FIRST_FEED_EPOCH};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;

/// The newest segments are all read, because they decide the latest restorable moment.
const NEWEST_SEGMENTS: usize = 256;
/// How many of the older segments are read. A window that ends at a gap may appear shorter by the distance between two.
const SAMPLED_SEGMENTS: usize = 1_024;

/// What one history can restore.
#[derive(Clone)]
pub struct ClusterSurvey {
    pub store: ContinuousStore,
    pub origin: Option<Origin>,
    /// The history that has all of this one's writes, and later ones.
    pub continued_by: Option<ClusterId>,
    /// The end of the chain of `continued_by`, or this history itself.
    pub tip: ClusterId,
    /// The start of the chain of origins.
    pub root: ClusterId,
    /// The number of auction shards, or 0 if there is no segment.
    pub shards: u32,
    pub encrypted: bool,
    /// The times to which all shards can be restored, in order.
    pub windows: Vec<Window>,
    /// When the cluster was first seen to have an auction or an account.
    pub has_data_since_ms: Option<u64>,
    /// The region policy at the end of the history.
    pub regions: Option<RegionLayout>,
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

    /// Whether the two began as one cluster, and neither continues the other.
    pub fn is_fork_of(&self, other: &ClusterSurvey) -> bool {
        self.root == other.root && self.tip != other.tip
    }

    /// The index of the shard's last stored entry.
    pub fn last_index(&self, shard: ShardId) -> Option<u64> {
        self.coverage.last_run(shard)?.end_index.checked_sub(1)
    }

    /// A parent that went on after the cluster had left it is being written by another copy.
    fn continues(&self, parent: &ClusterSurvey) -> bool {
        let (store, end_ms) = (&parent.store, parent.windows.last().map_or(0, |window| window.until_ms));
        self.origin.is_some_and(|origin| {
            origin.reason.continues_parent()
                && origin.parent == store.cluster
                && (store.history == store.cluster || origin.parent_session == store.lineage.session)
                && end_ms.saturating_sub(CLOCK_MARGIN_MS) <= origin.parent_end_ms
        })
    }

    pub(super) fn windows_of(&self, shards: &[ShardId]) -> Vec<Window> {
        self.coverage.windows(&self.snapshots, shards)
    }

    pub(super) fn all_shards(&self) -> Vec<ShardId> {
        (1..=self.shards).map(ShardId).collect()
    }
}

impl BackupStore {
    /// All histories in this location, the most recent last. A history always precedes the one that continues it.
    #[erased::boxed]
    pub async fn survey_continuous(&self) -> Result<Vec<ClusterSurvey>, BackupError> {
        let mut surveys = Vec::new();
        for cluster in self.continuous_clusters().await? {
            let directory = self.continuous(cluster);
            // A link is stored before its session's segments, so it must be listed after them.
            let segments = directory.segments(0..=u64::MAX).await?;
            let lineages = Lineage::all(&segments, &directory.links().await?);
            if lineages.is_empty() && !directory.snapshots().await?.is_empty() {
                surveys.push(directory.survey(Vec::new()).await?);
            }
            let is_shared = lineages.len() > 1;
            for lineage in lineages {
                let history = if is_shared {
                    ClusterId(!cluster.0 ^ lineage.session)
                } else {
                    cluster
                };
                let own = segments
                    .iter()
                    .filter(|segment| lineage.has_segment(segment))
                    .cloned()
                    .collect();
                let store = ContinuousStore {
                    history,
                    lineage,
                    ..directory.clone()
                };
                surveys.push(store.survey(own).await?);
            }
        }
        relate(&mut surveys);
        Ok(surveys)
    }
}

impl ContinuousStore {
    async fn survey(&self, segments: Vec<SegmentName>) -> Result<ClusterSurvey, BackupError> {
        let (snapshots, origin) = (self.usable_snapshots().await?, self.origin().await?);
        let mut survey = ClusterSurvey {
            store: self.clone(),
            origin,
            continued_by: None,
            root: self.cluster,
            tip: self.history,
            shards: 0,
            encrypted: false,
            windows: Vec::new(),
            has_data_since_ms: None,
            regions: None,
            log_bytes: segments.iter().map(|segment| segment.bytes).sum(),
            snapshots,
            coverage: Coverage::default(),
        };
        let headers = stream::iter(sample(&segments)).map(|segment| self.read_header(segment));
        let mut headers = headers.buffered(CONCURRENCY);
        while let Some(header) = headers.next().await {
            let Some(header) = header? else { continue };
            (survey.shards, survey.encrypted) = (header.shards, header.encrypted);
            survey.regions = header.regions.and_then(|layout| RegionLayout::from_proto(layout).ok());
            if header.has_data {
                survey.has_data_since_ms.get_or_insert(header.collected_ms);
            }
            for (shard, position) in header.positions.iter().map(BackupPosition::from_proto) {
                survey.store.has_unordered_times |=
                    position.resolved_ms.saturating_sub(CLOCK_MARGIN_MS) > header.collected_ms;
                survey.coverage.add(shard, position);
            }
        }
        survey.windows = survey.windows_of(&survey.all_shards());
        Ok(survey)
    }
}

/// Links each history to its predecessors and successors, and sorts them.
fn relate(surveys: &mut [ClusterSurvey]) {
    for at in 0..surveys.len() {
        let successor = surveys.iter().find(|other| other.continues(&surveys[at]));
        surveys[at].continued_by = successor.map(|successor| successor.store.history);
    }
    let mut order = BTreeMap::new();
    for at in 0..surveys.len() {
        let parent = |id: &ClusterId| Some(surveys.iter().find(|other| other.store.cluster == *id)?.origin?.parent);
        let next = |at: &usize| {
            surveys
                .iter()
                .position(|other| Some(other.store.history) == surveys[*at].continued_by)
        };
        // The limits end a cycle of origins.
        let root = successors(Some(surveys[at].store.cluster), parent)
            .take(surveys.len() + 1)
            .last();
        let chain: Vec<usize> = successors(Some(at), next).take(surveys.len()).collect();
        let tip = surveys[chain[chain.len() - 1]].store.history;
        let end_ms = surveys[chain[chain.len() - 1]]
            .windows
            .last()
            .map(|window| window.until_ms);
        order.insert(surveys[at].store.history, (end_ms, tip, Reverse(chain.len())));
        (surveys[at].root, surveys[at].tip) = (root.unwrap_or(tip), tip);
    }
    surveys.sort_by_key(|survey| order[&survey.store.history]);
}

/// Samples each node separately, because the nodes take turns and one stride through all could always miss one.
fn sample(segments: &[SegmentName]) -> Vec<SegmentName> {
    let (older, newest) = segments.split_at(segments.len().saturating_sub(NEWEST_SEGMENTS));
    let mut sampled = Vec::new();
    let nodes: BTreeSet<u64> = older.iter().map(|segment| segment.node).collect();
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
            session: 0,
            ..SegmentName::default()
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
