//! The state that the loops of continuous backup share, and the status that they publish.

use super::schedule::{self, Schedule};
use anyhow::{Result, anyhow};
use parking_lot::Mutex;
use placement::ShardId;
use raft_store::Host;
use rushroom_storage::backup::continuous::SnapshotName;
use rushroom_storage::backup::{BackupError, BackupStatus, COPIES};
use rushroom_storage::location::SpaceReserve;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The kinds of work, which fail independently.
#[derive(Clone, Copy)]
pub(super) enum Work {
    Log,
    Snapshots,
    Audit,
    Retention,
    Patrol,
}

pub(super) struct BackupSettings {
    pub(super) url: String,
    pub(super) schedule: Schedule,
    pub(super) is_encrypted: bool,
    /// A directory must keep this much free space, because it may share its disk with the WAL.
    pub(super) min_free_bytes: u64,
    /// The cluster's secret, once the node has loaded it.
    pub(super) secret: watch::Receiver<Option<[u8; 32]>>,
}

/// What a node has learned in the current session.
#[derive(Default)]
pub(super) struct SessionView {
    /// The usable snapshots at the last listing.
    pub(super) snapshots: Vec<SnapshotName>,
    /// The latest time of a snapshot that this node has begun to upload.
    pub(super) latest_taken_ms: u64,
    /// The shards that this node leads, and whose logs continue the stored ones.
    pub(super) shipped_shards: Vec<ShardId>,
    /// The end of the last restore window.
    pub(super) last_until_ms: Option<u64>,
    /// The current failure of each kind of `Work`.
    errors: [Option<String>; 5],
}

pub(super) struct BackupContext {
    pub(super) host: Host,
    pub(super) settings: BackupSettings,
    pub(super) started_ms: u64,
    pub(super) view: Mutex<SessionView>,
    pub(super) status: watch::Sender<BackupStatus>,
    /// See `PatrolOptions`.
    pub(super) retention_lock: Arc<tokio::sync::Mutex<()>>,
}

impl BackupContext {
    pub(super) fn new(host: Host, settings: BackupSettings) -> (BackupContext, watch::Receiver<BackupStatus>) {
        host.enable_log_backup(crc32c::crc32c(settings.url.trim_end_matches('/').as_bytes()));
        let (status, receiver) = watch::channel(BackupStatus {
            enabled: true,
            encrypted: settings.is_encrypted,
            last_progress_ms: host.timestamp_us() / 1_000,
            ..BackupStatus::default()
        });
        let view = Mutex::default();
        (
            BackupContext {
                started_ms: host.timestamp_us() / 1_000,
                host,
                settings,
                view,
                status,
                retention_lock: Arc::default(),
            },
            receiver,
        )
    }

    /// Forgets the last session, and withdraws its restore window from the status.
    pub(super) fn reset(&self) {
        *self.view.lock() = SessionView::default();
        self.report(Work::Log, Ok(()));
    }

    /// Publishes the outcome of one step, and logs when a failure begins or ends.
    pub(super) fn report(&self, work: Work, result: Result<()>) {
        let error = result.err().map(|error| error.to_string());
        let (positions, shards, now_ms) = (self.host.backup_positions(), self.shard_count(), self.now_ms());
        let mut view = self.view.lock();
        match (&view.errors[work as usize], &error) {
            (None, Some(error)) => tracing::warn!(error, "continuous backup is failing, and will be retried"),
            (Some(_), None) => tracing::info!("continuous backup has resumed"),
            _ => {}
        }
        let has_failed = error.is_some();
        view.errors[work as usize] = error;
        let (from_ms, until_ms) = schedule::restorable(&view.snapshots, &positions, shards).unzip();
        view.last_until_ms = until_ms.or(view.last_until_ms);
        self.status.send_modify(|status| {
            status.failures += u64::from(has_failed);
            status.error = view.errors.iter().flatten().next().cloned();
            (status.restorable_from_ms, status.restorable_until_ms) = (from_ms, until_ms);
            status.last_progress_ms = until_ms.unwrap_or(status.last_progress_ms).min(now_ms);
        });
    }

    pub(super) fn is_restorable(&self) -> bool {
        self.status.borrow().restorable_until_ms.is_some()
    }

    pub(super) fn count_uploaded(&self, bytes: u64) {
        self.status.send_modify(|status| status.uploaded_bytes += bytes);
    }

    /// Abandons a request to S3 after `limit`. A file operation cannot be cancelled, so abandoning those of a hung mount
    /// would use up the blocking threads.
    pub(super) async fn within<T>(
        &self,
        limit: Duration,
        action: &str,
        request: impl Future<Output = Result<T, BackupError>>,
    ) -> Result<T> {
        if self.directory().is_some() {
            return Ok(request.await?);
        }
        let late = |_| anyhow!("the backup store did not {action} within {limit:?}");
        Ok(tokio::time::timeout(limit, request).await.map_err(late)??)
    }

    /// Fails unless both copies of `more` bytes fit.
    pub(super) async fn check_free_space(&self, more: u64) -> Result<()> {
        let reserve = self.reserve();
        if reserve.directory.is_some() {
            erased::spawn_blocking(move || reserve.check(more * COPIES)).await??;
        }
        Ok(())
    }

    pub(super) fn reserve(&self) -> SpaceReserve {
        SpaceReserve {
            directory: self.directory().map(Into::into),
            bytes: self.settings.min_free_bytes,
        }
    }

    pub(super) fn leads_meta(&self) -> bool {
        let mut leaders = self.host.leaders().into_iter();
        leaders.any(|(shard, _, leader)| shard == ShardId::META && leader == Some(self.host.node()))
    }

    pub(super) fn shard_count(&self) -> u32 {
        self.host.map().borrow().shards
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.host.timestamp_us() / 1_000
    }

    fn directory(&self) -> Option<&str> {
        self.settings.url.strip_prefix("file://")
    }
}
