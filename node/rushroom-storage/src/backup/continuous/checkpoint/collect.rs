//! Garbage collection of the blocks that only expired checkpoints reach.
//!
//! Normally it compares the expired tree with the retained ones, and reads only the index objects that differ. A sweep
//! (mark and sweep over a listing) runs about once a week for each shard, and after an abandoned upload.
//!
//! While a retained tree is unreadable, nothing is known to be garbage. The objects are then left to a later sweep.

use super::Marker;
use super::directory::BlockDirectory;
use super::object::ObjectName;
use crate::backup::BackupError;
use crate::backup::continuous::{ContinuousStore, SnapshotFiles, SnapshotName, is_finished};
use futures_util::TryStreamExt as _;
use object_store::path::Path;
use placement::ShardId;
use std::collections::{BTreeMap, BTreeSet};

/// One shard's uploads, by their ids.
#[derive(Default)]
struct Uploads {
    /// The trees that must stay complete, each with its base.
    retained: BTreeMap<u64, Option<u64>>,
    /// Those of the `retained` that have no manifest. An interrupted collection may have deleted their blocks.
    mere_bases: BTreeSet<u64>,
    /// Those that may still be running.
    unfinished: BTreeSet<u64>,
    /// The markers to delete.
    expired: Vec<(Path, Marker)>,
    /// A retained snapshot has neither a marker nor a readable manifest.
    has_unknown: bool,
}

impl Uploads {
    fn is_kept(&self, upload: u64) -> bool {
        self.retained.contains_key(&upload) || self.unfinished.contains(&upload)
    }

    /// The other retained trees add only objects of their own uploads to these.
    fn oldest_roots(&self) -> BTreeSet<ObjectName> {
        let retained = self.retained.iter();
        let oldest = retained.filter(|(_, base)| base.is_none_or(|base| !self.retained.contains_key(&base)));
        oldest.map(|(upload, _)| ObjectName::root(*upload)).collect()
    }
}

/// The objects that a shard's checkpoints and running uploads need.
pub(super) struct RetainedBlocks {
    uploads: Uploads,
    /// The objects of the finished checkpoints. Only their loss is damage.
    pub(super) restorable: BTreeSet<ObjectName>,
    /// The objects of the other retained trees.
    in_mere_bases: BTreeSet<ObjectName>,
    is_incomplete: bool,
}

impl RetainedBlocks {
    /// The object must have been listed before these were, because a marker is stored before its blocks.
    pub(super) fn is_garbage(&self, name: &ObjectName) -> bool {
        let is_reached = self.restorable.contains(name) || self.in_mere_bases.contains(name);
        !self.is_incomplete && !is_reached && !self.uploads.is_kept(name.upload)
    }
}

#[derive(PartialEq, Eq)]
enum Outcome {
    Collected,
    /// The expired upload has no root, or has lost an index object.
    NeedsSweep,
    RetainedTreeIsDamaged,
}

impl ContinuousStore {
    /// Deletes the blocks, and then the markers, of checkpoints whose manifests were gone before the call.
    pub(in crate::backup::continuous) async fn collect_blocks(
        &self,
        expired: &BTreeSet<SnapshotName>,
    ) -> Result<(), BackupError> {
        if expired.is_empty() {
            return Ok(());
        }
        let files = self.snapshot_files().await?;
        let shards: BTreeSet<ShardId> = expired.iter().map(|name| name.shard).collect();
        for shard in shards {
            let uploads = self.uploads(shard, &files, expired).await?;
            let mut outcome = collect_differences(&BlockDirectory::of(self, shard), &uploads).await?;
            if outcome == Outcome::NeedsSweep {
                outcome = self.sweep(shard, expired).await?;
            }
            if outcome == Outcome::RetainedTreeIsDamaged {
                tracing::warn!(
                    shard = shard.0,
                    "expired blocks stay in the backup while a snapshot is damaged; run `admin backup verify`"
                );
            }
            let markers = uploads.expired.into_iter().map(|(path, _)| path).collect();
            self.location.delete_copies(markers).await?;
        }
        Ok(())
    }

    /// Classifies the uploads of all sessions, because two histories in a directory share blocks.
    async fn uploads(
        &self,
        shard: ShardId,
        all: &SnapshotFiles,
        expired: &BTreeSet<SnapshotName>,
    ) -> Result<Uploads, BackupError> {
        let mut uploads = Uploads::default();
        let mut bases_in_use = BTreeSet::new();
        for (name, files) in all {
            if name.shard != shard {
                continue;
            }
            let markers: Vec<(Path, Marker)> = files
                .iter()
                .filter_map(|file| Marker::parse(file).map(|marker| (file.location.clone(), marker)))
                .collect();
            if is_finished(files) && markers.is_empty() {
                self.retain_unmarked(name, &mut uploads).await?;
            }
            for (path, marker) in markers {
                if is_finished(files) {
                    uploads.retained.insert(marker.upload, marker.base);
                } else if expired.contains(name) {
                    uploads.expired.push((path, marker));
                } else {
                    uploads.unfinished.insert(marker.upload);
                    bases_in_use.extend(marker.base);
                }
            }
        }
        let finished: BTreeSet<u64> = uploads.retained.keys().copied().collect();
        for (_, base) in uploads
            .expired
            .extract_if(.., |(_, marker)| bases_in_use.contains(&marker.upload))
        {
            uploads.retained.insert(base.upload, base.base);
        }
        // A pass with a later horizon may have deleted a base's manifest.
        for base in bases_in_use.intersection(&uploads.unfinished) {
            uploads.retained.entry(*base).or_default();
        }
        let retained = uploads.retained.keys().copied();
        uploads.mere_bases = retained.filter(|upload| !finished.contains(upload)).collect();
        Ok(uploads)
    }

    /// It is a full snapshot, unless its marker was lost.
    async fn retain_unmarked(&self, name: &SnapshotName, uploads: &mut Uploads) -> Result<(), BackupError> {
        match self.manifest(name).await {
            Ok(manifest) => uploads
                .retained
                .extend(manifest.checkpoint.map(|info| (info.upload, None))),
            Err(BackupError::Corrupt(_) | BackupError::Missing(_)) => uploads.has_unknown = true,
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// The mark phase of a sweep.
    pub(super) async fn retained_blocks(
        &self,
        shard: ShardId,
        expired: &BTreeSet<SnapshotName>,
    ) -> Result<RetainedBlocks, BackupError> {
        let uploads = self.uploads(shard, &self.snapshot_files().await?, expired).await?;
        let roots = uploads.retained.keys().copied().map(ObjectName::root);
        let (base_roots, finished_roots) = roots.partition(|root| uploads.mere_bases.contains(&root.upload));
        let directory = BlockDirectory::of(self, shard);
        let finished = directory.walk(finished_roots).await?;
        let bases = directory.walk(base_roots).await?;
        Ok(RetainedBlocks {
            is_incomplete: uploads.has_unknown || finished.is_incomplete || bases.is_incomplete,
            restorable: finished.reached,
            in_mere_bases: bases.reached,
            uploads,
        })
    }

    async fn sweep(&self, shard: ShardId, expired: &BTreeSet<SnapshotName>) -> Result<Outcome, BackupError> {
        let directory = BlockDirectory::of(self, shard);
        let listed = directory.list(None).await?;
        let retained = self.retained_blocks(shard, expired).await?;
        if retained.is_incomplete {
            return Ok(Outcome::RetainedTreeIsDamaged);
        }
        let garbage = listed.into_keys().filter(|name| retained.is_garbage(name));
        directory.delete(garbage.collect()).await?;
        Ok(Outcome::Collected)
    }

    /// Deletes the blocks and anchors of a directory that has no snapshot left.
    pub(in crate::backup::continuous) async fn delete_all_blocks(&self) -> Result<(), BackupError> {
        // Such a key stores no blocks. It may also be unable to list them, which the S3 client reports as a generic error.
        if self.blocks.denies_deletes().await {
            return Ok(());
        }
        let store = &self.blocks.store;
        for directory in store
            .list_with_delimiter(Some(&self.blocks.prefix))
            .await?
            .common_prefixes
        {
            let paths = store.list(Some(&directory)).map_ok(|object| object.location);
            self.blocks.delete_all(paths.try_collect().await?).await?;
        }
        Ok(())
    }
}

async fn collect_differences(directory: &BlockDirectory, uploads: &Uploads) -> Result<Outcome, BackupError> {
    if uploads.has_unknown {
        return Ok(Outcome::RetainedTreeIsDamaged);
    }
    // Expired trees share objects, so all are read before any is deleted.
    let mut garbage = BTreeSet::new();
    for (_, marker) in &uploads.expired {
        if uploads.is_kept(marker.upload) {
            continue;
        }
        let outcome = match marker.sweeps {
            true => Outcome::NeedsSweep,
            false => find_garbage(directory, marker.upload, uploads, &mut garbage).await?,
        };
        if outcome != Outcome::Collected {
            return Ok(outcome);
        }
    }
    // After a crash, a missing index object leads to a sweep, so the order does not matter.
    garbage.retain(|name| !uploads.is_kept(name.upload));
    directory.delete(Vec::from_iter(garbage)).await?;
    Ok(Outcome::Collected)
}

/// Adds the objects of one expired tree that the oldest retained trees lack. A shared subtree can be skipped on both
/// sides, because an object occurs only once in a tree.
async fn find_garbage(
    directory: &BlockDirectory,
    upload: u64,
    uploads: &Uploads,
    garbage: &mut BTreeSet<ObjectName>,
) -> Result<Outcome, BackupError> {
    let mut expired = BTreeSet::from([ObjectName::root(upload)]);
    let mut retained = uploads.oldest_roots();
    while !expired.is_empty() {
        let level = expired.union(&retained).map(|name| name.level).max().unwrap_or(0);
        let only_expired = difference_at(level, &expired, &retained);
        let only_retained = difference_at(level, &retained, &expired);
        expired.retain(|name| name.level < level);
        retained.retain(|name| name.level < level);
        garbage.extend(only_expired.iter().copied());

        let below_expired = directory.expand(only_expired).await?;
        if below_expired.is_incomplete {
            return Ok(Outcome::NeedsSweep);
        }
        let below_retained = directory.expand(only_retained).await?;
        if below_retained.is_incomplete {
            return Ok(Outcome::RetainedTreeIsDamaged);
        }
        expired.extend(below_expired.children);
        retained.extend(below_retained.children);
    }
    Ok(Outcome::Collected)
}

fn difference_at(level: u8, own: &BTreeSet<ObjectName>, other: &BTreeSet<ObjectName>) -> Vec<ObjectName> {
    own.difference(other)
        .filter(|name| name.level == level)
        .copied()
        .collect()
}
