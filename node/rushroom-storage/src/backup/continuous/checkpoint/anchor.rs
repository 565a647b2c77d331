//! Decides whether a store can hold shared blocks, and notices when it has lost them in bulk.
//!
//! An anchor is an object that is older than every block of the checkpoints that name it. A rule that expires objects by
//! age, or the deletion of the directory, therefore removes it too. One short listing then shows which checkpoints must
//! be replaced by a full upload. No restore needs an anchor, so it has no second copy.

use super::{BLOCKS, Marker, parse_id, random_id};
use crate::backup::continuous::{CONTINUOUS, ContinuousStore, SnapshotName, is_usable};
use crate::backup::{BackupError, BackupStore, ClusterId};
use futures_util::TryStreamExt as _;
use object_store::{ObjectStoreExt as _, path::Path};
use std::collections::BTreeSet;

const ANCHORS: &str = "anchors";
const ANCHOR_TEXT: &str = "Backups of any age need the objects in blocks/. Never expire them by age.\n";

/// The anchors in the store. Nodes that start together may each create one.
pub struct Anchors {
    pub(super) all: BTreeSet<u64>,
    /// For a checkpoint that has no base.
    pub(super) first: u64,
}

/// The usable snapshots, in order.
#[derive(Default)]
pub struct AnchoredSnapshots {
    pub intact: Vec<SnapshotName>,
    /// Checkpoints whose anchor is gone.
    pub unanchored: Vec<SnapshotName>,
}

impl ContinuousStore {
    /// Creates an anchor if there is none. Returns `None` if the key may not write blocks, or not delete them and their
    /// manifests. Snapshots must then be self-contained, because only their age can remove erased data from the store.
    #[erased::boxed]
    pub async fn prepare_checkpoints(&self) -> Result<Option<Anchors>, BackupError> {
        if self.blocks.denies_deletes().await || self.location.denies_deletes().await {
            return Ok(None);
        }
        match self.ensure_anchor().await {
            Err(error) if error.is_denied() => Ok(None),
            anchors => anchors.map(Some),
        }
    }

    async fn ensure_anchor(&self) -> Result<Anchors, BackupError> {
        let mut all = self.anchors().await?;
        if let Some(first) = all.first().copied() {
            return Ok(Anchors { all, first });
        }
        let first = random_id()?;
        self.blocks
            .store
            .put(&self.anchor_path(first), ANCHOR_TEXT.into())
            .await?;
        all.insert(first);
        Ok(Anchors { all, first })
    }

    pub(super) async fn delete_anchor(&self, anchor: u64) -> Result<(), BackupError> {
        self.blocks.delete_all(vec![self.anchor_path(anchor)]).await
    }

    fn anchor_path(&self, anchor: u64) -> Path {
        self.blocks.path(&format!("{ANCHORS}/{anchor:016x}"))
    }

    async fn anchors(&self) -> Result<BTreeSet<u64>, BackupError> {
        let mut objects = self.blocks.store.list(Some(&self.blocks.path(ANCHORS)));
        let mut anchors = BTreeSet::new();
        while let Some(object) = objects.try_next().await? {
            anchors.extend(object.location.filename().and_then(parse_id));
        }
        Ok(anchors)
    }

    #[erased::boxed]
    pub async fn anchored_snapshots(&self) -> Result<AnchoredSnapshots, BackupError> {
        let files = self.snapshot_files().await?;
        let has_checkpoints = files.values().flatten().any(|file| Marker::parse(file).is_some());
        let anchors = match has_checkpoints {
            true => self.anchors().await?,
            false => BTreeSet::new(),
        };
        let mut snapshots = AnchoredSnapshots::default();
        for name in self.select(&files, is_usable) {
            match files[&name].iter().find_map(Marker::parse) {
                Some(marker) if !anchors.contains(&marker.anchor) => snapshots.unanchored.push(name),
                _ => snapshots.intact.push(name),
            }
        }
        Ok(snapshots)
    }
}

impl BackupStore {
    /// Any other failure to delete is for retention to report.
    pub(super) async fn denies_deletes(&self) -> bool {
        let deleted = self.delete_all(vec![self.path("delete-probe")]).await;
        deleted.is_err_and(|error| error.is_denied())
    }

    /// Describes each cluster of which only one of the two directories seems to have been copied or deleted.
    #[erased::boxed]
    pub async fn block_warnings(&self) -> Result<Vec<String>, BackupError> {
        // A backup of whole shards needs no access to the blocks. One with checkpoints fails below.
        let with_blocks: Vec<ClusterId> = self.subdirectories(BLOCKS).await.unwrap_or_default();
        let clusters = self.continuous_clusters().await?;
        let mut warnings = Vec::new();
        for cluster in with_blocks {
            if !clusters.contains(&cluster) {
                warnings.push(format!(
                    "{BLOCKS}/{cluster} holds personal data, but cannot be restored without {CONTINUOUS}/{cluster}. \
                     Delete it too."
                ));
            }
        }
        for cluster in clusters {
            let count = self.continuous(cluster).anchored_snapshots().await?.unanchored.len();
            if count > 0 {
                warnings.push(format!(
                    "{BLOCKS}/{cluster} has lost objects, so {count} snapshots may be incomplete. `backup verify` \
                     shows which times can be restored."
                ));
            }
        }
        Ok(warnings)
    }
}
