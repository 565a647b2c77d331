//! Reads the end of the stored log in a few requests, however long the log is.

use super::lineage::Link;
use super::{CONCURRENCY, ContinuousStore, HOUR_MS, SegmentName, SnapshotName};
use crate::backup::BackupError;
use crate::wall_clock::wall_ms;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use placement::ShardId;
use proto::log::v1 as pb;
use raft_store::BackupPosition;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

/// How many hours of segments are searched for a shard's position. Without one, its leader uploads its whole log.
const MAX_HOURS: usize = 3;
/// How many of each node's last segments in an hour are read.
const SEGMENTS_PER_NODE: usize = 3;
/// The longest `backup.interval_ms` of release 0.3.0, whose segments do not state an idle interval.
const RELEASED_MAX_INTERVAL: Duration = Duration::from_secs(5);

type Positions = BTreeMap<ShardId, BackupPosition>;

/// The end of one history's stored log.
#[derive(Default, Debug)]
pub struct LogHead {
    pub positions: Positions,
    /// The time of its last segment, or 0.
    pub end_ms: u64,
    /// Whether the directory's last segments include those of another writer.
    pub has_foreign_segments: bool,
    /// The positions in those that may instead be late uploads of this history's earlier sessions, if there are any.
    pub late_positions: Option<Positions>,
}

impl ContinuousStore {
    #[erased::boxed]
    pub async fn head(&self, shards: u32) -> Result<LogHead, BackupError> {
        let mut head = LogHead::default();
        let mut own = Vec::new();
        let mut others = Vec::new();
        for hour in self.hours().await?.into_iter().rev().take(MAX_HOURS) {
            let mut segments = self.segments_of_hour(hour, 0).await?;
            others.extend(segments.extract_if(.., |segment| !self.lineage.has_segment(segment)));
            own.extend_from_slice(&segments);
            head.end_ms = head.end_ms.max(segments.last().map_or(0, |last| last.collected_ms));
            self.advance(&mut head.positions, segments).await?;
            if head.positions.len() >= shards as usize {
                break;
            }
        }
        head.has_foreign_segments = !others.iter().all(|segment| self.lineage.may_be_late(segment, &own));
        if !head.has_foreign_segments && !others.is_empty() {
            others.sort();
            self.advance(head.late_positions.insert(Positions::new()), others)
                .await?;
        }
        Ok(head)
    }

    /// Raises `positions` to those in the last of the sorted `segments`.
    async fn advance(&self, positions: &mut Positions, segments: Vec<SegmentName>) -> Result<(), BackupError> {
        for header in self.last_headers(segments).await? {
            for (shard, position) in header.positions.iter().map(BackupPosition::from_proto) {
                let known = positions.entry(shard).or_default();
                *known = std::cmp::max_by_key(*known, position, |position| position.rank());
            }
        }
        Ok(())
    }

    /// Records that a new session continues this history from `head`.
    #[erased::boxed]
    pub async fn link_session(&self, session: u64, head: &LogHead) -> Result<(), BackupError> {
        // Only the head is compared with the cluster's log, so a snapshot beyond it could be of another history.
        let is_beyond_head = |snapshot: &SnapshotName| {
            let position = head.positions.get(&snapshot.shard);
            position.is_some_and(|position| snapshot.log_position() >= (position.epoch, position.end_index))
        };
        let beyond = self.snapshots().await?.into_iter().filter(is_beyond_head);
        let link = Link {
            parent: self.lineage.session,
            log_end_ms: head.end_ms,
            snapshots_end_ms: beyond
                .map(|snapshot| snapshot.taken_ms.saturating_sub(1))
                .fold(head.end_ms, u64::min),
        };
        self.put_link(session, link).await
    }

    /// A value that changes with each new segment in the directory, and how long its writers pause while idle.
    pub(crate) async fn last_write(&self) -> Result<Option<(u64, Duration)>, BackupError> {
        let hours = self.hours().await?;
        let Some(last) = hours.last().copied() else {
            return Ok(None);
        };
        let mut segments = self.segments_of_hour(last, 0).await?;
        // In a backup of cluster version 6, a clock step can have left segments in the future.
        let present = wall_ms() / HOUR_MS;
        if present < last && hours.contains(&present) {
            segments.extend(self.segments_of_hour(present, 0).await?);
        }
        let mut mark = DefaultHasher::new();
        segments.iter().for_each(|segment| segment.collected_ms.hash(&mut mark));
        let pause = |header: &pb::SegmentHeader| match header.idle_interval_ms {
            0 => RELEASED_MAX_INTERVAL,
            ms => Duration::from_millis(ms),
        };
        let pause = self.last_headers(segments).await?.iter().map(pause).max();
        Ok(Some((mark.finish(), pause.unwrap_or(RELEASED_MAX_INTERVAL))))
    }

    async fn last_headers(&self, mut segments: Vec<SegmentName>) -> Result<Vec<pb::SegmentHeader>, BackupError> {
        let mut counts: BTreeMap<u64, usize> = BTreeMap::new();
        segments.reverse();
        segments.retain(|segment| {
            let count = counts.entry(segment.node).or_default();
            *count += 1;
            *count <= SEGMENTS_PER_NODE
        });
        let headers = stream::iter(segments).map(|segment| self.read_header(segment));
        let headers: Vec<_> = headers.buffered(CONCURRENCY).try_collect().await?;
        Ok(headers.into_iter().flatten().collect())
    }
}
