//! Uploads log segments during one session, and notices when the cluster must leave its history.

use super::context::{BackupContext, Work};
use super::schedule::{IdlePacer, has_clock_gone_back};
use anyhow::Result;
use raft_store::{BackupSession, LogBatch};
use rushroom_storage::backup::COPIES;
use rushroom_storage::backup::continuous::{ContinuousStore, Origin, OriginReason, UploadLedger, of_shard};
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval};

/// The size of the entries in one segment. A backlog is uploaded as several in a row.
const MAX_BATCH_BYTES: usize = 32 << 20;
/// An upload is abandoned after this time plus one second for each MiB of each copy, and its entries go into the
/// next segment.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// One in this many audits covers a whole snapshot interval.
const FULL_AUDIT_EVERY: u64 = 60;

pub(super) struct LogShipper<'a> {
    backup: &'a BackupContext,
    store: &'a ContinuousStore,
    session: BackupSession,
    ledger: UploadLedger,
    pacer: IdlePacer,
    uploaded_at: Instant,
    /// When the last successful audit began.
    audited_ms: u64,
    /// When the last attempt began.
    audit_attempted_ms: u64,
    audit_attempts: u64,
}

impl<'a> LogShipper<'a> {
    pub(super) fn new(backup: &'a BackupContext, store: &'a ContinuousStore, session: BackupSession) -> LogShipper<'a> {
        let now_ms = backup.now_ms();
        LogShipper {
            backup,
            store,
            session,
            ledger: UploadLedger::new(backup.host.node(), now_ms),
            pacer: IdlePacer::default(),
            uploaded_at: Instant::now(),
            audited_ms: now_ms,
            audit_attempted_ms: now_ms,
            audit_attempts: 0,
        }
    }

    /// Runs until the session ends. Returns the origin of a new history, if this node must begin one.
    pub(super) async fn run(mut self) -> Option<Origin> {
        let backup = self.backup;
        let mut ticker = interval(backup.settings.schedule.interval);
        ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticker.tick().await;
            let audited = self.audit_if_due().await;
            let batch = backup.host.collect_log(MAX_BATCH_BYTES).await;
            if !backup.host.is_backup_session_current(self.session) {
                return None;
            }
            let stored_ms = self.latest_stored_ms(&batch);
            let clock = has_clock_gone_back(stored_ms, backup.now_ms()).then_some(OriginReason::Clock);
            let reason = batch.diverged.map(|_| OriginReason::Diverged).or(audited).or(clock);
            if let Some(reason) = reason {
                return Some(Origin {
                    parent: self.store.cluster,
                    parent_session: self.session.id,
                    parent_end_ms: stored_ms.max(batch.collected_ms),
                    reason,
                });
            }
            backup.view.lock().shipped_shards = batch.shards.iter().map(|log| log.shard).collect();
            let result = self.upload_if_due(&batch).await;
            if result.is_ok() && batch.is_truncated {
                ticker.reset_immediately();
            }
            backup.report(Work::Log, result);
        }
    }

    /// The latest time that the store has for this node, or for one of the shards that it leads.
    fn latest_stored_ms(&self, batch: &LogBatch) -> u64 {
        let view = self.backup.view.lock();
        let times = batch.shards.iter().map(|log| {
            let snapshot = of_shard(&view.snapshots, log.shard).last();
            snapshot.map_or(0, |last| last.taken_ms).max(log.position.resolved_ms)
        });
        times.fold(self.ledger.latest_ms().max(view.latest_taken_ms), u64::max)
    }

    /// It is timed by the wall clock, so that a VM that resumes from a snapshot audits as soon as its clock is set.
    async fn audit_if_due(&mut self) -> Option<OriginReason> {
        let (now_ms, schedule) = (self.backup.now_ms(), self.backup.settings.schedule);
        let period_ms = schedule.audit_period().as_millis() as u64;
        if now_ms.abs_diff(self.audit_attempted_ms) < period_ms {
            return None;
        }
        (self.audit_attempted_ms, self.audit_attempts) = (now_ms, self.audit_attempts + 1);
        let overlap_ms = match self.audit_attempts % FULL_AUDIT_EVERY {
            0 => schedule.snapshot_interval_ms,
            _ => period_ms,
        };
        let audit = self
            .store
            .audit(&self.ledger, self.audited_ms.saturating_sub(overlap_ms), now_ms);
        let audited = self.backup.within(REQUEST_TIMEOUT, "list the log", audit).await;
        let reason = audited.as_ref().ok().copied().flatten();
        if audited.is_ok() {
            self.audited_ms = now_ms;
        }
        self.backup.report(Work::Audit, audited.map(drop));
        reason
    }

    async fn upload_if_due(&mut self, batch: &LogBatch) -> Result<()> {
        let (backup, schedule) = (self.backup, self.backup.settings.schedule);
        let is_heartbeat_due = self.uploaded_at.elapsed() + schedule.interval / 2 >= schedule.idle_interval();
        // A window opens only once all shards are resolved beyond the last of their first snapshots.
        let is_wanted = is_heartbeat_due || !backup.is_restorable();
        if !self
            .pacer
            .should_upload(batch, &backup.host.backup_positions(), is_wanted)
        {
            return Ok(());
        }
        let payloads = batch.shards.iter().flat_map(|log| &log.payloads);
        let (size, started_at) = (
            payloads.map(|payload| payload.len() as u64).sum::<u64>(),
            Instant::now(),
        );
        backup.check_free_space(size).await?;
        let upload = self.store.put_segment(
            backup.host.node(),
            backup.shard_count(),
            schedule.idle_interval(),
            batch,
        );
        let limit = REQUEST_TIMEOUT + Duration::from_secs((size * COPIES) >> 20);
        let stored = backup.within(limit, "accept a log segment", upload).await;
        self.ledger.record(batch.collected_ms, stored.is_ok());
        backup.count_uploaded(stored?);
        backup.host.log_stored(batch);
        self.uploaded_at = started_at;
        Ok(())
    }
}
