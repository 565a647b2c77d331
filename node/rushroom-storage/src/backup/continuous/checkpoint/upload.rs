//! Uploads a checkpoint: its marker, its new blocks, its head, the root, and last its manifest.
//!
//! The uploader writes the marker, and then checks that the base still has its manifest. Retention deletes a manifest,
//! and then lists the markers. One of them sees the other, so a base never loses blocks during an upload.

use super::directory::BlockDirectory;
use super::object::{NamingKey, ObjectName};
use super::reuse::{self, SharedRoots};
use super::writer::BlockWriter;
use super::{Anchors, Marker, UploadError, random_id};
use crate::backup::continuous::{ContinuousStore, SnapshotName, of_shard};
use crate::backup::manifest::CheckpointInfo;
use crate::backup::store::MANIFEST;
use crate::backup::{BackupError, COPIES};
use crate::location::SpaceReserve;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use object_store::PutMode;
use object_store::path::Path;
use placement::ShardId;
use raft_store::Checkpoint;
use std::collections::BTreeMap;

/// The time between two checkpoints whose expiry sweeps the blocks.
pub(super) const SWEEP_INTERVAL_MS: u64 = 7 * 86_400_000;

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
}

pub(super) fn newest_of(snapshots: &[SnapshotName], shard: ShardId) -> Option<SnapshotName> {
    of_shard(snapshots, shard)
        .iter()
        .copied()
        .max_by_key(SnapshotName::rank)
}

impl ContinuousStore {
    /// Uploads what the shard's newest snapshot lacks, and returns the number of bytes written. Retention deletes the
    /// objects of an abandoned upload.
    pub fn put_checkpoint<'a>(
        &'a self,
        request: &'a UploadRequest<'a>,
        progress: &'a mut UploadProgress,
    ) -> BoxFuture<'a, Result<u64, UploadError>> {
        Box::pin(self.upload(request, progress))
    }

    async fn upload(&self, request: &UploadRequest<'_>, progress: &mut UploadProgress) -> Result<u64, UploadError> {
        let checkpoint = request.checkpoint;
        let name = self.snapshot_name(request.shard, checkpoint.taken_ms, &checkpoint.summary);
        let key = NamingKey::new(&request.secret, &self.location.recipients, self.cluster, name.shard);
        let attempt = self.begin_upload(&name, &key, request, progress).await?;
        let marker = attempt.marker;
        let directory = BlockDirectory::of(self, name.shard);
        let shared = match marker.base {
            Some(base) => reuse::find(&directory, &key, base, &checkpoint.root).await?,
            None => SharedRoots::new(),
        };
        let earlier = match attempt.is_resumed {
            true => directory.list(Some(marker.upload)).await?,
            false => BTreeMap::new(),
        };
        let writer = BlockWriter {
            directory: directory.clone(),
            key,
            upload: marker.upload,
            shared,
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

        // A failed request may still take effect, and the root is never overwritten.
        progress.0 = None;
        bytes += directory.put(ObjectName::root(marker.upload), root).await?;
        bytes += snapshots.put_manifest(manifest).await?.bytes * COPIES;
        Ok(bytes)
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
        let checked_ms = checked_ms.filter(|checked_ms| checked_ms.abs_diff(name.taken_ms) < SWEEP_INTERVAL_MS);
        let marker = Marker {
            upload,
            base: start.base,
            anchor: start.anchor,
            sweeps: checked_ms.is_none(),
        };
        progress.0 = Some((upload, start));

        let path = self.snapshot_file(name, &marker.to_string());
        self.location
            .put_copies(&path, Bytes::new(), PutMode::Overwrite)
            .await?;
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
            read_cursor: Vec::new(),
        };
        Ok(Attempt {
            marker,
            info,
            is_resumed,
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
        let exists = self.location.exists(&self.snapshot_file(name, file)).await?;
        exists.then_some(()).ok_or(UploadError::Superseded)
    }

    fn snapshot_file(&self, name: &SnapshotName, file: &str) -> Path {
        self.location.path(&format!("{name}/{file}"))
    }
}
