//! Takes backups of the shards that this node leads. `recovery::backup` describes and verifies the format.
//!
//! This module takes a shard's current state. `as_of` takes all shards at one moment. For continuous backup,
//! `shipping` reads the logs, `continuity` compares them with the store, and `session` identifies the writers.

mod as_of;
mod continuity;
mod session;
mod shipping;

pub use as_of::{ArmError, CAPTURE_LEASE};
pub use session::{BackupSession, SessionState};
pub use shipping::{LogBatch, ShardLog};

use super::Host;
use crate::{
    error::ReadError,
    group::Group,
    recovery::backup::{BackupError, VerifiedBackup, verify_backup},
    state::snapshot::StateSnapshot,
    storage::run_blocking,
};
use bytes::Bytes;
use placement::ShardId;
use std::time::Duration;

/// Timeout for confirming leadership.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(5);

impl Host {
    /// Takes a backup of a shard that this node leads. It includes every write acknowledged before the call.
    ///
    /// # Errors
    /// If this node does not lead the shard, or its state fails verification.
    #[erased::boxed]
    pub async fn backup(&self, shard: ShardId) -> Result<(VerifiedBackup, Bytes), BackupError> {
        Ok(self.timestamped_backup(shard).await?.1)
    }

    /// Like `backup`, and also returns a Unix time in milliseconds that no entry in the backup is later than.
    ///
    /// # Errors
    /// See `backup`.
    #[erased::boxed]
    pub async fn timestamped_backup(&self, shard: ShardId) -> Result<(u64, (VerifiedBackup, Bytes)), BackupError> {
        let group = self.group(shard).ok_or(ReadError::NoLocalReplica)?;
        confirm_leadership(&group).await?;
        let captured = StateSnapshot::capture(&group.replica.state.read());
        let taken_ms = self.timestamp_us().div_ceil(1_000);
        Ok((taken_ms, encode_backup(&group, captured).await?))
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

/// Adds the cold auctions to a copy of the group's state, and encodes and verifies it.
pub(super) async fn encode_backup(
    group: &Group,
    captured: StateSnapshot,
) -> Result<(VerifiedBackup, Bytes), BackupError> {
    let cold = group.replica.cold.clone();
    let made = run_blocking(move || {
        let body = Bytes::from(captured.load_cold(&cold)?.encode()?);
        verify_backup(body.clone()).map(|verified| (verified, body))
    });
    made.await.map_err(|error| BackupError::Invalid(error.to_string()))
}
