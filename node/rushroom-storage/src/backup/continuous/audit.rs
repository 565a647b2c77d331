//! Compares a listing of the log with what this node has uploaded, to find a second writer or a deleted segment.
//!
//! A segment counts as deleted only if both copies are gone. `patrol` replaces a single one.

use super::{ContinuousStore, HOUR_MS, OriginReason, SegmentName};
use crate::backup::BackupError;
use crate::backup::redundancy::SECOND_NODE_BIT;
use placement::NodeId;
use raft_store::metrics::DamageKind;
use std::collections::{BTreeMap, BTreeSet};

/// About a day of uploads at the default interval.
const MAX_UPLOADS: usize = 50_000;

/// The segments that this process has recently sent in one session.
pub struct UploadLedger {
    node: NodeId,
    /// The ledger is complete after this time.
    since_ms: u64,
    /// Whether each was acknowledged, by its time. One that was not may still have been stored.
    uploads: BTreeMap<u64, bool>,
}

impl UploadLedger {
    pub fn new(node: NodeId, since_ms: u64) -> UploadLedger {
        let uploads = BTreeMap::new();
        UploadLedger {
            node,
            since_ms,
            uploads,
        }
    }

    pub fn record(&mut self, collected_ms: u64, is_acknowledged: bool) {
        self.uploads.insert(collected_ms, is_acknowledged);
        if self.uploads.len() > MAX_UPLOADS
            && let Some((forgotten_ms, _)) = self.uploads.pop_first()
        {
            self.since_ms = forgotten_ms;
        }
    }

    /// The latest time of any segment, or 0.
    pub fn latest_ms(&self) -> u64 {
        self.uploads.last_key_value().map_or(0, |(ms, _)| *ms)
    }
}

impl ContinuousStore {
    /// Checks the log from `from_ms` to the end of the present hour. Returns why the cluster must leave this history.
    #[erased::boxed]
    pub async fn audit(
        &self,
        ledger: &UploadLedger,
        from_ms: u64,
        now_ms: u64,
    ) -> Result<Option<OriginReason>, BackupError> {
        let (node, session) = (ledger.node.0 & !SECOND_NODE_BIT, self.lineage.session);
        let times_ms = from_ms.min(now_ms)..=(now_ms / HOUR_MS + 1) * HOUR_MS - 1;
        let listed = self.segments(times_ms.clone()).await?;
        let own = listed
            .iter()
            .filter(|segment| (segment.node, segment.session) == (node, session));
        let own: BTreeSet<u64> = own.map(|segment| segment.collected_ms).collect();
        // Only a copy of this process's memory can write under its name.
        if own
            .iter()
            .any(|ms| *ms > ledger.since_ms && !ledger.uploads.contains_key(ms))
        {
            return Ok(Some(OriginReason::Diverged));
        }
        if !listed.iter().all(|segment| self.lineage.has_segment(segment)) {
            return Ok(Some(OriginReason::SecondWriter));
        }
        let mut uploads = ledger.uploads.range(times_ms);
        let Some((&collected_ms, _)) = uploads.rfind(|(ms, is_stored)| **is_stored && !own.contains(ms)) else {
            return Ok(None);
        };
        // Retention deletes only segments that every shard's newest snapshot covers.
        let snapshots = self.usable_snapshots().await?;
        let newest = snapshots.chunk_by(|a, b| a.shard == b.shard).filter_map(<[_]>::last);
        if newest.map(|snapshot| snapshot.taken_ms).min() > Some(collected_ms) {
            return Ok(None);
        }
        // A listing may lag behind the writes.
        let missing = SegmentName {
            collected_ms,
            node,
            session,
            ..SegmentName::default()
        };
        if self.location.exists(&self.path(&missing)).await? {
            return Ok(None);
        }
        DamageKind::Backup.count_found();
        Ok(Some(OriginReason::Damaged))
    }
}
