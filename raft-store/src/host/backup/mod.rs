//! Takes backups of the shards that this node leads. `recovery::backup` describes and verifies the format.
//!
//! This module takes a shard's current state. `as_of` takes all shards at one moment. For continuous backup,
//! `shipping` reads the logs, `session` identifies the writers, and `continuity` compares a log with the store.
//! `comparison` does so for a whole node, and `rollback` holds its jobs until then.

mod as_of;
mod comparison;
mod continuity;
mod rollback;
mod session;
mod shipping;

pub use as_of::{ArmError, CAPTURE_LEASE};
pub use continuity::Continuity;
pub use session::{BackupSession, SessionState};
pub use shipping::{LogBatch, ShardLog};

use super::Host;
use crate::{
    error::ReadError,
    group::Group,
    recovery::{
        backup::{BackupError, VerifiedBackup, verify_backup},
        backup_file::BackupFile,
        checkpoint::{Checkpoint, DamageReporter},
    },
    state::snapshot::StateSnapshot,
    storage::{run_blocking, scratch::ScratchDir},
};
use placement::ShardId;
use std::{io, sync::Arc, time::Duration};

/// Timeout for confirming leadership.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(5);

impl Host {
    /// Takes a backup of a shard that this node leads. It includes every write acknowledged before the call.
    ///
    /// # Errors
    /// If this node does not lead the shard, or its state fails verification.
    #[erased::boxed]
    pub async fn backup(&self, shard: ShardId) -> Result<(VerifiedBackup, BackupFile), BackupError> {
        Ok(self.timestamped_backup(shard).await?.1)
    }

    /// Like `backup`, and also returns a Unix time in milliseconds that no entry in the backup is later than.
    ///
    /// # Errors
    /// See `backup`.
    #[erased::boxed]
    pub async fn timestamped_backup(&self, shard: ShardId) -> Result<(u64, (VerifiedBackup, BackupFile)), BackupError> {
        let group = self.group(shard).ok_or(ReadError::NoLocalReplica)?;
        confirm_leadership(&group).await?;
        let captured = StateSnapshot::capture(&group.replica.state.read());
        let taken_ms = self.timestamp_us().div_ceil(1_000);
        Ok((taken_ms, self.encode_backup(&group, Arc::new(captured)).await?))
    }

    /// Like `timestamped_backup`, but leaves the paged-out data on disk until the caller reads its blocks.
    ///
    /// # Errors
    /// See `backup`.
    #[erased::boxed]
    pub async fn checkpoint(&self, shard: ShardId) -> Result<Checkpoint, BackupError> {
        let group = self.group(shard).ok_or(ReadError::NoLocalReplica)?;
        // The merge keeps erased values out of the checkpoint's trees.
        group.merged_snapshot().await.map_err(classify)?;
        // Readers find the log after a checkpoint by its time, so the copy must not precede a slow merge.
        confirm_leadership(&group).await?;
        let captured = StateSnapshot::capture(&group.replica.state.read());
        let taken_ms = self.timestamp_us().div_ceil(1_000);
        let scratch = self.scratch_dir();
        let cold = group.replica.cold.clone();
        let replica = group.replica.clone();
        let report_damage: DamageReporter = Arc::new(move |error| replica.report_damage(error));
        let made = run_blocking(move || Checkpoint::new(taken_ms, &captured, cold, &scratch, &report_damage));
        made.await.map_err(classify)
    }

    /// Where this node keeps a backup that it is sending or receiving.
    #[must_use]
    pub fn scratch_dir(&self) -> ScratchDir {
        self.inner.context.scratch_dir()
    }

    /// Writes a copy of the group's state and its cold auctions to a file, and verifies that.
    async fn encode_backup(
        &self,
        group: &Group,
        captured: Arc<StateSnapshot>,
    ) -> Result<(VerifiedBackup, BackupFile), BackupError> {
        let (cold, scratch) = (group.replica.cold.clone(), self.scratch_dir());
        let made = run_blocking(move || {
            let body = |out: &mut dyn io::Write| StateSnapshot::clone(&captured).write_with_cold(&cold, out);
            let backup = BackupFile::write_anywhere(&scratch, body)?;
            drop(captured);
            Ok((verify_backup(&backup)?, backup))
        });
        made.await.map_err(classify)
    }
}

fn classify(error: io::Error) -> BackupError {
    match error.kind() {
        io::ErrorKind::InvalidData => BackupError::Invalid(error.to_string()),
        _ => BackupError::Disk(error.to_string()),
    }
}

/// `ReadIndex`, which also wakes a quiesced shard.
pub(super) async fn confirm_leadership(group: &Group) -> Result<(), ReadError> {
    group.renew_lease().await;
    group.read_index(CONFIRM_TIMEOUT).await.map_err(|hint| match hint {
        Some(hint) => ReadError::NotLeader { hint: Some(hint) },
        None => ReadError::Unavailable,
    })
}
