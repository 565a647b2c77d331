//! Uploads the snapshots that are due during one session, and applies retention.

use super::context::{BackupContext, Work};
use super::schedule::{self, DENIED_BACKOFF};
use super::uploader::SnapshotUploader;
use anyhow::Result;
use placement::ShardId;
use raft_store::BackupSession;
use raft_store::metrics::DamageKind;
use rushroom_storage::backup::BackupError;
use rushroom_storage::backup::continuous::ContinuousStore;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The longest wait after a failure.
const MAX_BACKOFF: Duration = Duration::from_secs(60);

pub(super) struct SnapshotKeeper<'a> {
    backup: &'a BackupContext,
    store: ContinuousStore,
    session: BackupSession,
    uploader: SnapshotUploader<'a>,
    listed_at: Option<Instant>,
    /// When a listing last showed a new snapshot.
    grown_at: Instant,
    next_retention: Instant,
}

impl<'a> SnapshotKeeper<'a> {
    pub(super) fn new(backup: &'a BackupContext, store: ContinuousStore, session: BackupSession) -> SnapshotKeeper<'a> {
        SnapshotKeeper {
            backup,
            store,
            session,
            uploader: SnapshotUploader::new(backup),
            listed_at: None,
            grown_at: Instant::now(),
            // A clone must find out that it is one before it deletes anything.
            next_retention: Instant::now() + backup.settings.schedule.audit_period() * 2,
        }
    }

    pub(super) async fn run(mut self) {
        let (backup, schedule) = (self.backup, self.backup.settings.schedule);
        let (mut pause, mut has_failed) = (schedule.interval / 2, false);
        loop {
            sleep(pause).await;
            // Retention goes first, because a full store may have no space for a snapshot without it.
            if Instant::now() >= self.next_retention
                && let Ok(_retention) = backup.retention_lock.try_lock()
            {
                let result = self.apply_retention().await;
                if result.is_err() {
                    self.next_retention = Instant::now() + schedule.audit_period();
                }
                backup.report(Work::Retention, result);
            }
            let period = match backup.is_restorable() {
                true => schedule.listing_period(backup.view.lock().snapshots.len()),
                // Another node's snapshot is missing, and the status should show it soon.
                false => (self.grown_at.elapsed() / 4).min(schedule.idle_interval()),
            };
            if !has_failed && self.listed_at.is_some_and(|at| at.elapsed() < period) && self.due().is_empty() {
                continue;
            }
            let result = self.upload_due().await;
            has_failed = result.is_err();
            // Each attempt may encode a whole shard.
            pause = if has_failed {
                MAX_BACKOFF.min(pause * 2)
            } else {
                schedule.interval / 2
            };
            backup.report(Work::Snapshots, result);
        }
    }

    async fn apply_retention(&mut self) -> Result<()> {
        let (backup, schedule) = (self.backup, self.backup.settings.schedule);
        self.next_retention = Instant::now() + schedule.retention_period();
        // A lifecycle rule may have deleted a link, and readers would then not find the earlier sessions' snapshots.
        self.store = self.store.in_session(self.session.id).await?;
        let horizon_ms = {
            let view = backup.view.lock();
            let horizon =
                |until_ms| schedule.horizon_ms(&view.snapshots, self.grown_at.elapsed(), backup.now_ms(), until_ms);
            view.last_until_ms.and_then(horizon)
        };
        let Some(horizon_ms) = horizon_ms.filter(|_| backup.leads_meta()) else {
            return Ok(());
        };
        match self.expire(horizon_ms).await {
            Err(error) if error.is_denied() => {
                tracing::warn!(
                    %error,
                    "the backup store denies deletes, so expired data stays unless the bucket has a lifecycle rule"
                );
                self.next_retention = Instant::now() + DENIED_BACKOFF;
                Ok(())
            }
            result => Ok(result?),
        }
    }

    async fn expire(&self, horizon_ms: u64) -> Result<(), BackupError> {
        self.store.expire(horizon_ms).await?;
        let restorable_from_ms = self.backup.status.borrow().restorable_from_ms;
        if restorable_from_ms.is_some_and(|from_ms| from_ms <= horizon_ms) {
            self.store.expire_predecessors().await?;
        }
        Ok(())
    }

    async fn upload_due(&mut self) -> Result<()> {
        self.list().await?;
        let due = self.due();
        if due.is_empty() {
            return Ok(());
        }
        let result = Box::pin(self.uploader.upload_all(&self.store, &due)).await;
        let listed = self.list().await;
        result.and(listed.map_err(Into::into))
    }

    async fn list(&mut self) -> Result<(), BackupError> {
        let snapshots = self.store.anchored_snapshots().await?;
        let mut view = self.backup.view.lock();
        let is_news = |name| self.listed_at.is_none() || view.snapshots.binary_search(name).is_ok();
        if snapshots.unanchored.iter().any(is_news) {
            tracing::error!(
                snapshots = snapshots.unanchored.len(),
                "the backup store has lost objects in blocks/, so these snapshots are replaced by full uploads. Check \
                 the bucket's lifecycle rules, and run `admin backup verify`"
            );
            DamageKind::Backup.count_found();
            self.backup.status.send_modify(|status| status.failures += 1);
        }
        let listed = snapshots.intact;
        if listed.iter().any(|name| view.snapshots.binary_search(name).is_err()) {
            self.grown_at = Instant::now();
        }
        (view.snapshots, self.listed_at) = (listed, Some(Instant::now()));
        Ok(())
    }

    fn due(&self) -> Vec<ShardId> {
        let (positions, now_ms) = (self.backup.host.backup_positions(), self.backup.now_ms());
        let (view, interval_ms) = (
            self.backup.view.lock(),
            self.backup.settings.schedule.snapshot_interval_ms,
        );
        let is_due = |shard: &ShardId| {
            let position = positions.get(shard);
            position.is_some_and(|position| schedule::is_due(&view.snapshots, *shard, position, now_ms, interval_ms))
        };
        view.shipped_shards.iter().copied().filter(is_due).collect()
    }
}
