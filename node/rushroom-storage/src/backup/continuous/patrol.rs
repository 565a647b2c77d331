//! One pass of the patrol over a history: its origin and links, each shard's snapshots and blocks, and then its log.
//!
//! Listings show which objects lack a copy. Of the others, a pass reads as many as its budgets allow.

use super::checkpoint::Marker;
use super::retention::needed;
use super::{
    CLOCK_MARGIN_MS, ContinuousStore, DAMAGED, HOUR_MS, Origin, SegmentName, SnapshotFile, SnapshotFiles, SnapshotName,
    is_finished, is_usable, segment,
};
use crate::backup::patrol::{Patrol, PatrolOptions, PatrolReport, Slice, Target, units};
use crate::backup::{BackupError, checked_json};
use object_store::{ObjectStoreExt as _, PutPayload};
use placement::ShardId;
use std::ops::RangeInclusive;

/// What a pass reads of each shard's blocks, and again of its snapshots.
pub(super) const SHARD_BUDGET: u64 = 5_400;
/// At four passes a day, this covers a busy week's log in about a week.
const LOG_BUDGET: u64 = 8 * SHARD_BUDGET;

impl ContinuousStore {
    /// Checks what a restore of all shards, or of `only` one, to any of `times_ms` needs.
    ///
    /// Older objects are left alone, because a lifecycle rule may be deleting them.
    #[erased::boxed]
    pub async fn patrol(
        &self,
        only: Option<ShardId>,
        times_ms: RangeInclusive<u64>,
        options: &PatrolOptions,
    ) -> Result<PatrolReport, BackupError> {
        let mut patrol = Patrol::new(&self.location, options);
        let files = self.snapshot_files().await?;
        let finished = self.select(&files, is_finished);
        let mut snapshots: Vec<SnapshotName> = needed(&finished, *times_ms.start()).copied().collect();
        snapshots.retain(|name| only.is_none_or(|shard| shard == name.shard));
        let oldest_ms = snapshots.iter().map(|name| name.taken_ms).min();
        let from_ms = oldest_ms.unwrap_or(*times_ms.start()).saturating_sub(CLOCK_MARGIN_MS);

        self.patrol_lineage(from_ms, &mut patrol).await?;
        for own in snapshots.chunk_by(|a, b| a.shard == b.shard) {
            self.patrol_snapshots(own, &files, &mut patrol).await?;
            let mut own_files = own.iter().flat_map(|name| &files[name]);
            if own_files.any(|file| Marker::parse(file).is_some()) {
                self.patrol_blocks(own[0].shard, &mut patrol).await?;
            }
        }
        self.patrol_log(from_ms..=*times_ms.end(), &mut patrol).await?;
        Ok(patrol.report)
    }

    async fn patrol_lineage(&self, from_ms: u64, patrol: &mut Patrol<'_>) -> Result<(), BackupError> {
        let mut targets = Vec::new();
        for (session, link) in self.links().await? {
            if link.log_end_ms >= from_ms {
                targets.push(Target::empty(self.link_path(session, link)));
            }
        }
        // A restore needs the origin to choose between this history and its parent. After that, it may expire by age.
        let is_origin_needed = match self.origin().await? {
            Some(origin) => !self.root.continuous(origin.parent).snapshots().await?.is_empty(),
            None => true,
        };
        if is_origin_needed || self.location.has_both_copies(&self.origin_path()).await? {
            targets.push(Target::new(self.origin_path(), 0, checked_json::decode::<Origin>));
        }
        for object in patrol.inspect(&mut targets.into_iter()).await? {
            if matches!(object.error, BackupError::Corrupt(_)) {
                patrol.record_lost(&object);
            }
        }
        Ok(())
    }

    async fn patrol_snapshots(
        &self,
        names: &[SnapshotName],
        all: &SnapshotFiles,
        patrol: &mut Patrol<'_>,
    ) -> Result<(), BackupError> {
        let total = names
            .iter()
            .flat_map(|name| &all[name])
            .map(|file| units(file.listed.bytes));
        let slice = Slice::new(patrol.options.selection, total.sum(), SHARD_BUDGET);
        for name in names {
            let files = &all[name];
            let is_whole = is_usable(files) && files.iter().all(|file| file.listed.is_pair);
            if files.iter().any(SnapshotFile::marks_damage) || (is_whole && !slice.contains(name)) {
                continue;
            }
            let markers = files.iter().filter(|file| Marker::parse(file).is_some());
            let markers: Vec<Target> = markers.map(|file| Target::empty(file.location.clone())).collect();
            patrol.inspect(&mut markers.into_iter()).await?;
            let directory = self.epoch_directory(name);
            let unreadable = patrol.inspect_backup(&directory, &name.in_epoch()).await?;
            // Retention may have deleted it since the listing.
            if unreadable.is_empty() || !directory.has_manifest(&name.in_epoch()).await? {
                continue;
            }
            unreadable.iter().for_each(|object| patrol.record_lost(object));
            if patrol.options.repairs.is_some() {
                let path = self.location.path(&format!("{name}/{DAMAGED}"));
                self.location.store.put(&path, PutPayload::new()).await?;
            }
        }
        Ok(())
    }

    /// The newest segments come first, because the latest state needs them. Only one hour's names are in memory at a
    /// time, and each hour has an equal share of the budget.
    async fn patrol_log(&self, times_ms: RangeInclusive<u64>, patrol: &mut Patrol<'_>) -> Result<(), BackupError> {
        let mut hours = self.hours().await?;
        hours.retain(|hour| (times_ms.start() / HOUR_MS..=times_ms.end() / HOUR_MS).contains(hour));
        for hour in hours.iter().rev() {
            let mut segments = self.segments_of_hour(*hour, *times_ms.start()).await?;
            segments.retain(|name| times_ms.contains(&name.collected_ms) && self.lineage.has_segment(name));
            let hour_units: u64 = segments.iter().map(|name| units(name.bytes)).sum();
            let slice = Slice::new(patrol.options.selection, hour_units * hours.len() as u64, LOG_BUDGET);
            segments.retain(|name| !name.is_pair || slice.contains(name));
            self.patrol_segments(segments, patrol).await?;
        }
        Ok(())
    }

    async fn patrol_segments(&self, segments: Vec<SegmentName>, patrol: &mut Patrol<'_>) -> Result<(), BackupError> {
        let cluster = self.cluster;
        let mut targets = segments.into_iter().rev().map(|name| {
            Target::new(self.path(&name), name.bytes, move |bytes| {
                segment::check(bytes, cluster)
            })
        });
        for object in patrol.inspect(&mut targets).await? {
            // `audit` tells a deleted segment from an expired one.
            if matches!(object.error, BackupError::Corrupt(_)) {
                patrol.record_lost(&object);
            }
        }
        Ok(())
    }
}
