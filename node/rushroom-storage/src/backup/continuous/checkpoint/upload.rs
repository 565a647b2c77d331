//! Uploads a checkpoint: its marker, its new blocks, its head, the root, and last its manifest.
//!
//! The uploader writes the marker, and then checks that the base still has its manifest. Retention deletes a manifest,
//! and then lists the markers. One of them sees the other, so a base never loses blocks during an upload.

use super::directory::BlockDirectory;
use super::object::{NamingKey, ObjectName};
use super::read_back;
use super::reuse::{self, Reuse};
use super::writer::BlockWriter;
use super::{Anchors, Marker, UploadError, random_id};
use crate::backup::BackupError;
use crate::backup::continuous::{ContinuousStore, SnapshotName, of_shard};
use crate::backup::manifest::CheckpointInfo;
use crate::backup::store::MANIFEST;
use crate::location::SpaceReserve;
use futures_util::future::BoxFuture;
use object_store::path::Path;
use object_store::{ObjectStoreExt as _, PutPayload};
use placement::ShardId;
use raft_store::Checkpoint;
use std::collections::BTreeSet;

/// How often an upload checks that all objects of its base exist.
pub(super) const CHECK_INTERVAL_MS: u64 = 7 * 86_400_000;

pub struct UploadRequest<'a> {
    pub shard: ShardId,
    /// The cluster's number of auction shards.
    pub shards: u32,
    pub checkpoint: &'a Checkpoint,
    /// A recent listing of the intact snapshots.
    pub snapshots: &'a [SnapshotName],
    pub anchors: &'a Anchors,
    /// The cluster's secret.
    pub secret: [u8; 32],
    pub reserve: SpaceReserve,
}

#[derive(Debug)]
pub struct Uploaded {
    pub bytes: u64,
    /// The objects of the previous checkpoint that were found missing or corrupt. The new one lacks none of them.
    pub lost_objects: usize,
    /// How many of them were stored again.
    pub repaired_objects: usize,
}

/// Lets the next attempt for a shard keep the blocks that a failed one has stored.
#[derive(Default)]
pub struct UploadProgress(Option<(u64, StartingPoint)>);

/// What must not change between the attempts of one upload.
#[derive(PartialEq, Eq)]
struct StartingPoint {
    newest: Option<SnapshotName>,
    base: Option<u64>,
    epoch: u64,
    anchor: u64,
    key: String,
}

/// An upload whose marker is stored.
struct Attempt {
    marker: Marker,
    info: CheckpointInfo,
    is_resumed: bool,
    /// How many leaves of the base to read back.
    leaves_due: usize,
}

fn newest_of(snapshots: &[SnapshotName], shard: ShardId) -> Option<SnapshotName> {
    of_shard(snapshots, shard)
        .iter()
        .copied()
        .max_by_key(SnapshotName::rank)
}

impl ContinuousStore {
    /// Uploads what the shard's newest snapshot lacks. Retention deletes the objects of an abandoned upload.
    pub fn put_checkpoint<'a>(
        &'a self,
        request: &'a UploadRequest<'a>,
        progress: &'a mut UploadProgress,
    ) -> BoxFuture<'a, Result<Uploaded, UploadError>> {
        Box::pin(self.upload(request, progress))
    }

    async fn upload(
        &self,
        request: &UploadRequest<'_>,
        progress: &mut UploadProgress,
    ) -> Result<Uploaded, UploadError> {
        let checkpoint = request.checkpoint;
        let name = self.snapshot_name(request.shard, checkpoint.taken_ms, &checkpoint.summary);
        let key = NamingKey::new(&request.secret, &self.location.recipients, self.cluster, name.shard);
        let mut attempt = self.begin_upload(&name, &key, request, progress).await?;
        let marker = attempt.marker;
        let directory = BlockDirectory::of(self, name.shard);
        let mut reuse = Reuse::default();
        let mut unreadable = BTreeSet::new();
        if let Some(base) = marker.base {
            let cursor = attempt.info.read_cursor.clone();
            let slice = read_back::read_slice(&directory, base, cursor, attempt.leaves_due).await?;
            attempt.info.read_cursor = slice.cursor;
            unreadable = slice.unreadable;
            reuse = reuse::find(&directory, &key, base, &checkpoint.root, marker.sweeps, &unreadable).await?;
        }
        for (repaired, _) in &reuse.repairs {
            unreadable.remove(repaired);
        }
        let lost_objects = reuse.lost;
        let repaired_objects = reuse.repairs.len();
        let earlier = match attempt.is_resumed {
            true => directory.list(Some(marker.upload)).await?,
            false => BTreeSet::new(),
        };
        let writer = BlockWriter {
            directory: directory.clone(),
            key,
            upload: marker.upload,
            reuse,
            earlier,
            reserve: request.reserve.clone(),
        };
        let (root, mut bytes) = writer.write_below(checkpoint.root.clone()).await?;
        let snapshots = self.epoch_directory(&name);
        let head = snapshots.put_parts(
            name.shard.0,
            request.shards,
            &checkpoint.summary,
            &checkpoint.head,
            name.taken_ms,
        );
        let manifest = head.await?.with_checkpoint(attempt.info);
        self.require(&name, &marker.to_string()).await?;
        // Before the manifest, because no upload looks at this base afterwards.
        if lost_objects > 0 {
            self.mark_damaged(name.shard, &unreadable).await?;
        }

        // A failed request may still take effect, and the root is never overwritten.
        progress.0 = None;
        bytes += directory.put(ObjectName::root(marker.upload), root).await?;
        bytes += snapshots.put_manifest(manifest).await?.bytes;
        Ok(Uploaded {
            bytes,
            lost_objects,
            repaired_objects,
        })
    }

    async fn begin_upload(
        &self,
        name: &SnapshotName,
        key: &NamingKey,
        request: &UploadRequest<'_>,
        progress: &mut UploadProgress,
    ) -> Result<Attempt, UploadError> {
        let newest = newest_of(request.snapshots, name.shard);
        let base = match newest.filter(|newest| newest.epoch == name.epoch) {
            Some(newest) => self.checkpoint_info(&newest).await?,
            None => None,
        };
        let base = base.filter(|base| base.key == key.fingerprint() && request.anchors.all.contains(&base.anchor));
        let start = StartingPoint {
            newest,
            base: base.as_ref().map(|base| base.upload),
            epoch: name.epoch,
            anchor: base.as_ref().map_or(request.anchors.first, |base| base.anchor),
            key: key.fingerprint(),
        };
        let resumed = progress.0.take().filter(|(_, earlier)| *earlier == start);
        let is_resumed = resumed.is_some();
        let upload = resumed.map_or_else(random_id, |(upload, _)| Ok(upload))?;
        let checked_ms = base.as_ref().map(|base| base.checked_ms);
        let checked_ms = checked_ms.filter(|checked_ms| checked_ms.abs_diff(name.taken_ms) < CHECK_INTERVAL_MS);
        let marker = Marker {
            upload,
            base: start.base,
            anchor: start.anchor,
            sweeps: checked_ms.is_none(),
        };
        progress.0 = Some((upload, start));

        let path = self.snapshot_file(name, &marker.to_string());
        let stored = self.location.store.put(&path, PutPayload::new()).await;
        stored.map_err(BackupError::Store)?;
        if let Some(base) = newest.filter(|_| marker.base.is_some()) {
            self.require(&base, MANIFEST).await?;
        }
        // Retention deletes the blocks of an earlier attempt only once there is a newer snapshot.
        if is_resumed && newest_of(&self.anchored_snapshots().await?.intact, name.shard) != newest {
            return Err(UploadError::Superseded);
        }
        let info = CheckpointInfo {
            upload,
            anchor: marker.anchor,
            key: key.fingerprint(),
            checked_ms: checked_ms.unwrap_or(name.taken_ms),
            read_cursor: base.map(|base| base.read_cursor).unwrap_or_default(),
        };
        Ok(Attempt {
            marker,
            info,
            is_resumed,
            leaves_due: newest.map_or(0, |base| read_back::leaves_due(base.taken_ms, name.taken_ms)),
        })
    }

    /// `None` for a full snapshot, or one whose manifest is corrupt.
    async fn checkpoint_info(&self, name: &SnapshotName) -> Result<Option<CheckpointInfo>, UploadError> {
        match self.manifest(name).await {
            Ok(manifest) => Ok(manifest.checkpoint),
            Err(BackupError::Corrupt(_)) => Ok(None),
            Err(BackupError::Missing(_)) => Err(UploadError::Superseded),
            Err(error) => Err(error.into()),
        }
    }

    /// Fails if retention has deleted this file of a snapshot.
    async fn require(&self, name: &SnapshotName, file: &str) -> Result<(), UploadError> {
        match self.location.store.head(&self.snapshot_file(name, file)).await {
            Ok(_) => Ok(()),
            Err(object_store::Error::NotFound { .. }) => Err(UploadError::Superseded),
            Err(error) => Err(BackupError::Store(error).into()),
        }
    }

    fn snapshot_file(&self, name: &SnapshotName, file: &str) -> Path {
        self.location.path(&format!("{name}/{file}"))
    }
}
