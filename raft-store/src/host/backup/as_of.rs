//! Backups of all shards as of one timestamp of the hybrid clock, which is a causally consistent cut.
//!
//! ```text
//!   arm every node, before T --> each replica copies its state at its first entry after T (`state::captures`)
//!     --> wait until every node's clock has passed T --> download each shard from any replica with a copy --> release
//! ```
//!
//! An idle shard has no entry after T, so its leader takes the copy at download time. It may then miss an entry from
//! before T that is still in flight. The cut stays consistent: every clock has passed T, so that entry's effects are
//! later than T.
//!
//! Shard 0 is left out, because it is never restored.

use super::confirm_leadership;
use crate::{
    error::ReadError,
    host::{Host, HostInner},
    recovery::{
        backup::{BackupError, VerifiedBackup},
        backup_file::BackupFile,
    },
    state::captures::CaptureLookup,
};
use placement::ShardId;
use std::{
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::time::Instant;

/// How long captures are kept after they were last armed or renewed.
pub const CAPTURE_LEASE: Duration = Duration::from_secs(600);
/// Interval of the check for an expired lease.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(10);
/// How far ahead a capture may be armed. It bounds the wait in `Host::renew_captures`.
const MAX_LEAD_US: u64 = 10_000_000;

/// Why a node refused to arm its captures.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ArmError {
    /// A replica may already have applied a later entry.
    #[error("its clock has already passed the time of the backup")]
    TooLate,
    /// The clocks of the two nodes disagree.
    #[error("the time of the backup is more than 10 s ahead of its clock")]
    TooEarly,
}

fn micros(at_ms: u64) -> u64 {
    at_ms.saturating_mul(1_000)
}

impl Host {
    /// Has each local replica keep its state as of the Unix time `at_ms`, for `CAPTURE_LEASE`. A replica that opens
    /// later has no capture.
    ///
    /// # Errors
    /// Unless `at_ms` is slightly ahead of this node's hybrid clock.
    pub fn arm_captures(&self, at_ms: u64) -> Result<(), ArmError> {
        let (at_us, expires_at) = (micros(at_ms), Instant::now() + CAPTURE_LEASE);
        match at_us.checked_sub(self.timestamp_us()) {
            None => return Err(ArmError::TooLate),
            Some(lead_us) if lead_us > MAX_LEAD_US => return Err(ArmError::TooEarly),
            Some(_) => {}
        }
        for local in self.inner.replicas() {
            if local.group.shard != ShardId::META {
                local.group.replica.captures.arm(at_us, expires_at);
            }
        }
        // The clock observes each entry before it is applied, so this detects one that slipped in meanwhile.
        if self.hybrid_clock().latest() > at_us {
            self.release_captures(at_ms);
            return Err(ArmError::TooLate);
        }
        erased::spawn(expire_captures(Arc::downgrade(&self.inner), at_us));
        Ok(())
    }

    /// Extends the lease of the captures of `at_ms`. If there are any, waits until this node's clock has passed it.
    #[erased::boxed]
    pub async fn renew_captures(&self, at_ms: u64) {
        let (at_us, expires_at) = (micros(at_ms), Instant::now() + CAPTURE_LEASE);
        let mut is_armed = false;
        for local in self.inner.replicas() {
            is_armed |= local.group.replica.captures.renew(at_us, expires_at);
        }
        while is_armed && let Some(left_us) = at_us.checked_sub(self.timestamp_us()) {
            tokio::time::sleep(Duration::from_micros(left_us + 1)).await;
        }
    }

    /// Frees the captures of `at_ms`.
    pub fn release_captures(&self, at_ms: u64) {
        for local in self.inner.replicas() {
            local.group.replica.captures.release(micros(at_ms));
        }
    }

    /// A backup of the shard as of `at_ms`, or `None` if the local replica has no such capture.
    ///
    /// # Errors
    /// If the replica has applied no later entry and does not lead the shard, or its state fails verification.
    #[erased::boxed]
    pub async fn backup_as_of(
        &self,
        shard: ShardId,
        at_ms: u64,
    ) -> Result<Option<(VerifiedBackup, BackupFile)>, BackupError> {
        let (group, at_us) = (self.group(shard).ok_or(ReadError::NoLocalReplica)?, micros(at_ms));
        let captures = &group.replica.captures;
        let copy = match captures.get(at_us) {
            CaptureLookup::Missing => None,
            CaptureLookup::Taken(copy) => Some(copy),
            CaptureLookup::Pending if self.timestamp_us() <= at_us => return Err(ReadError::Unavailable.into()),
            CaptureLookup::Pending => {
                confirm_leadership(&group).await?;
                captures.take_now(at_us, &group.replica.state)
            }
        };
        match copy {
            // The capture stays, because the download may have to be repeated.
            Some(copy) => self.encode_backup(&group, copy).await.map(Some),
            None => Ok(None),
        }
    }
}

/// Runs until no local replica has the capture.
async fn expire_captures(host: Weak<HostInner>, at_us: u64) {
    let mut is_leased = true;
    while is_leased {
        tokio::time::sleep(EXPIRY_INTERVAL).await;
        is_leased = false;
        for local in host.upgrade().map(|host| host.replicas()).unwrap_or_default() {
            is_leased |= local.group.replica.captures.expire(at_us, Instant::now());
        }
    }
}
