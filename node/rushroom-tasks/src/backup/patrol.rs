//! Runs the patrol of the backup on the leader of shard 0. It also adds the second copies that an older backup lacks.

use super::context::{BackupContext, Work};
use rushroom_storage::backup::continuous::ContinuousStore;
use rushroom_storage::backup::{BackupError, PatrolOptions, PatrolReport, Selection};
use rushroom_storage::wall_clock::wall_ms;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// What the passes have learned since this node began to lead.
#[derive(Default)]
struct Progress {
    /// The last round of reads, and when it began.
    round: Option<(u64, Instant)>,
    /// See `PatrolOptions`.
    paired_before_ms: u64,
    /// The wait after the last pass, if it failed.
    backoff: Duration,
}

pub(super) async fn run(backup: &BackupContext, store: &ContinuousStore) {
    let schedule = backup.settings.schedule;
    // A clone must find out that it is one before it changes anything.
    sleep(schedule.audit_period()).await;
    loop {
        sleep(schedule.audit_period()).await;
        // A pass can take hours. The next leader's retention does not share its lock, and would look like damage.
        tokio::select! {
            biased;
            () = until_not_leading(backup) => {}
            () = run_as_leader(backup, store) => {}
        }
        backup.report(Work::Patrol, Ok(()));
    }
}

async fn until_not_leading(backup: &BackupContext) {
    let mut changes = backup.host.leadership_changes();
    while backup.leads_meta() && changes.changed().await.is_ok() {}
}

async fn run_as_leader(backup: &BackupContext, store: &ContinuousStore) {
    let schedule = backup.settings.schedule;
    let mut progress = Progress::default();
    loop {
        let result = run_pass(backup, store, &mut progress).await;
        progress.backoff = match result {
            Ok(_) => Duration::ZERO,
            Err(_) => (progress.backoff * 2 + schedule.audit_period()).min(schedule.patrol_retry_period()),
        };
        let due_at = match &result {
            Err(_) => Instant::now() + progress.backoff,
            // Only a pass that finds every object paired lets later ones count a missing copy as damage.
            Ok(report) if report.unpaired.count > 0 => Instant::now() + schedule.patrol_retry_period(),
            Ok(_) => progress
                .round
                .map_or_else(Instant::now, |(_, at)| at + schedule.patrol_period()),
        };
        backup.report(Work::Patrol, result.map(|report| log(&report)).map_err(Into::into));
        sleep_until(due_at.max(Instant::now() + schedule.audit_period())).await;
    }
}

async fn run_pass(
    backup: &BackupContext,
    store: &ContinuousStore,
    progress: &mut Progress,
) -> Result<PatrolReport, BackupError> {
    let schedule = backup.settings.schedule;
    let now_ms = backup.now_ms();
    let round = match progress.round {
        None => Some(now_ms / schedule.patrol_period().as_millis() as u64),
        Some((last, at)) => (at.elapsed() >= schedule.patrol_period()).then_some(last + 1),
    };
    progress.round = round.map(|round| (round, Instant::now())).or(progress.round);
    let options = PatrolOptions {
        repairs: Some(backup.reserve()),
        selection: round.map_or(Selection::None, Selection::Round),
        paired_before_ms: progress.paired_before_ms,
        pause: schedule.patrol_pause(),
        retention_lock: backup.retention_lock.clone(),
    };
    // A newer segment may be between its two uploads.
    let settling_ms = schedule.audit_period().as_millis() as u64;
    let settled_wall_ms = wall_ms().saturating_sub(settling_ms);
    let times_ms = now_ms.saturating_sub(schedule.retention_ms)..=now_ms.saturating_sub(settling_ms);
    let report = store.patrol(None, times_ms, &options).await?;
    if report.unpaired.count == 0 {
        progress.paired_before_ms = settled_wall_ms;
    }
    backup.count_uploaded(report.written_bytes);
    Ok(report)
}

fn log(report: &PatrolReport) {
    if report.unpaired.count > 0 {
        let objects = report.unpaired.count;
        tracing::info!(objects, "added second copies to the backup");
    }
    if let Some(example) = report.damaged.examples.first() {
        let (objects, repaired) = (report.damaged.count, report.repaired);
        tracing::warn!(
            objects,
            repaired,
            example,
            "the backup store has damaged one copy of some objects"
        );
    }
    if let Some(example) = report.lost.examples.first() {
        tracing::error!(
            objects = report.lost.count,
            example,
            "the backup store has lost both copies of some objects. Run `admin backup verify`, which shows the times \
             that can be restored"
        );
    }
}
