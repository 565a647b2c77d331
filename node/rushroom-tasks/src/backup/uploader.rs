//! Takes and uploads snapshots: checkpoints where the store allows them, and otherwise whole shards.

use super::context::BackupContext;
use super::schedule::{DENIED_BACKOFF, has_clock_gone_back};
use anyhow::{Context as _, Result, bail, ensure};
use placement::ShardId;
use rushroom_storage::backup::BackupError;
use rushroom_storage::backup::continuous::{
    Anchors, ContinuousStore, UploadError, UploadProgress, UploadRequest, of_shard,
};
use std::collections::BTreeMap;
use tokio::time::Instant;

pub(super) struct SnapshotUploader<'a> {
    backup: &'a BackupContext,
    progress: BTreeMap<ShardId, UploadProgress>,
    /// When the store last denied a request that checkpoints need.
    denied_at: Option<Instant>,
}

impl<'a> SnapshotUploader<'a> {
    pub(super) fn new(backup: &'a BackupContext) -> SnapshotUploader<'a> {
        SnapshotUploader {
            backup,
            progress: BTreeMap::new(),
            denied_at: None,
        }
    }

    pub(super) async fn upload_all(&mut self, store: &ContinuousStore, shards: &[ShardId]) -> Result<()> {
        self.backup.check_free_space(0).await?;
        let anchors = self.prepare_checkpoints(store).await?;
        let mut result = Ok(());
        for shard in shards {
            let uploaded = match &anchors {
                Some(anchors) => self.upload_checkpoint(store, *shard, anchors).await,
                None => self.upload_whole(store, *shard).await,
            };
            match uploaded {
                Err(error) if error.is::<BackupError>() => return Err(error),
                // A shard that cannot be read must not keep the others from their snapshots.
                uploaded => result = result.and(uploaded),
            }
        }
        result
    }

    /// `None` if snapshots must be self-contained.
    async fn prepare_checkpoints(&mut self, store: &ContinuousStore) -> Result<Option<Anchors>, BackupError> {
        if self.denied_at.is_some_and(|at| at.elapsed() < DENIED_BACKOFF) {
            return Ok(None);
        }
        let anchors = store.prepare_checkpoints().await?;
        if anchors.is_none() {
            tracing::warn!(
                "the backup's key may not delete, or may not write in blocks/, so each snapshot uploads a whole shard"
            );
            self.denied_at = Some(Instant::now());
        }
        Ok(anchors)
    }

    async fn upload_whole(&self, store: &ContinuousStore, shard: ShardId) -> Result<()> {
        let backup = self.backup;
        let stored_ms = self.resolved_ms(shard);
        let Some((taken_ms, snapshot)) = if_leader(shard, backup.host.timestamped_backup(shard).await)? else {
            return Ok(());
        };
        self.record_time(shard, stored_ms, taken_ms)?;
        backup.check_free_space(snapshot.1.size()).await?;
        let bytes = store
            .put_snapshot(shard, backup.shard_count(), taken_ms, &snapshot)
            .await?;
        backup.count_uploaded(bytes);
        Ok(())
    }

    async fn upload_checkpoint(&mut self, store: &ContinuousStore, shard: ShardId, anchors: &Anchors) -> Result<()> {
        let backup = self.backup;
        let secret = self.secret().await?;
        let stored_ms = self.resolved_ms(shard);
        let Some(checkpoint) = if_leader(shard, backup.host.checkpoint(shard).await)? else {
            return Ok(());
        };
        self.record_time(shard, stored_ms, checkpoint.taken_ms)?;
        backup.check_free_space(checkpoint.head.size()).await?;
        let snapshots = of_shard(&backup.view.lock().snapshots, shard).to_vec();
        let request = UploadRequest {
            shard,
            shards: backup.shard_count(),
            checkpoint: &checkpoint,
            snapshots: &snapshots,
            anchors,
            secret,
            reserve: backup.reserve(),
        };
        let result = store
            .put_checkpoint(&request, self.progress.entry(shard).or_default())
            .await;
        match result {
            Ok(bytes) => backup.count_uploaded(bytes),
            Err(UploadError::Superseded) => {}
            Err(UploadError::Replica(error)) => bail!("cannot take a snapshot of shard {}: {error}", shard.0),
            Err(UploadError::Store(error)) => return Err(error.into()),
        }
        Ok(())
    }

    async fn secret(&self) -> Result<[u8; 32]> {
        let mut loaded = self.backup.settings.secret.clone();
        let secret = loaded.wait_for(Option::is_some).await.ok().and_then(|secret| *secret);
        secret.context("the node stopped before it loaded the cluster's secret")
    }

    fn resolved_ms(&self, shard: ShardId) -> u64 {
        let positions = self.backup.host.backup_positions();
        positions.get(&shard).map_or(0, |stored| stored.resolved_ms)
    }

    fn record_time(&self, shard: ShardId, stored_ms: u64, taken_ms: u64) -> Result<()> {
        // Under that name it would pass for an earlier state.
        ensure!(
            !has_clock_gone_back(stored_ms, taken_ms),
            "cannot take a snapshot of shard {}: the wall clock has gone back",
            shard.0
        );
        let mut view = self.backup.view.lock();
        view.latest_taken_ms = view.latest_taken_ms.max(taken_ms);
        Ok(())
    }
}

/// `None` if the snapshot is for the next leader to take.
fn if_leader<T>(shard: ShardId, taken: Result<T, raft_store::BackupError>) -> Result<Option<T>> {
    match taken {
        Ok(taken) => Ok(Some(taken)),
        Err(raft_store::BackupError::Read(_)) => Ok(None),
        Err(error) => bail!("cannot take a snapshot of shard {}: {error}", shard.0),
    }
}
