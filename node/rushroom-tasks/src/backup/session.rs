//! Decides which history the cluster writes to (`docs/design/storage.md`).
//!
//! Each step first stores an object under a new random name, and then changes the cluster map. A crash in between leaves
//! an object that nothing refers to. Raft decides races within a cluster, so the store needs no conditional write.

use super::context::{BackupContext, Work};
use super::patrol;
use super::schedule::has_clock_gone_back;
use super::shipper::LogShipper;
use super::snapshots::SnapshotKeeper;
use crate::migration::wait_for_served_version;
use anyhow::Result;
use placement::ShardId;
use raft_store::{BackupPosition, BackupSession, Continuity, Host, SessionState};
use rushroom_storage::backup::continuous::{ContinuousStore, LogHead, Origin, OriginReason};
use rushroom_storage::backup::{BackupStore, ClusterId};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::sleep;

/// The longest delay between two attempts to join a session, while jobs wait for it.
const UNVERIFIED_RETRY_DELAY: Duration = Duration::from_millis(100);

pub(super) async fn run_forever(backup: &BackupContext, location: &BackupStore) {
    backup.reset();
    wait_for_served_version(backup.host.map()).await;
    loop {
        let result = match backup.host.join_backup_session().await {
            SessionState::Joined(session) => write(backup, location, session).await,
            SessionState::Ended(session) => resume(backup, location, session).await,
            SessionState::Pending => Ok(()),
        };
        let mut delay = backup.settings.schedule.interval / 4;
        if result.is_ok() && backup.host.is_unverified() {
            delay = delay.min(UNVERIFIED_RETRY_DELAY);
        }
        backup.report(Work::Log, result);
        sleep(delay).await;
    }
}

async fn open(location: &BackupStore, session: BackupSession) -> Result<ContinuousStore> {
    Ok(location
        .continuous(ClusterId(session.cluster))
        .in_session(session.id)
        .await?)
}

/// Backs up until the session ends.
async fn write(backup: &BackupContext, location: &BackupStore, session: BackupSession) -> Result<()> {
    let store = open(location, session).await?;
    let origin = store.origin().await?;
    backup
        .status
        .send_modify(|status| (status.cluster_id, status.origin) = (session.cluster, origin));
    tracing::info!(cluster = %store.cluster, "continuous backup has started");
    let departure = tokio::select! {
        departure = LogShipper::new(backup, &store, session).run() => departure,
        () = SnapshotKeeper::new(backup, store.clone(), session).run() => None,
        () = Box::pin(patrol::run(backup, &store)) => None,
    };
    backup.reset();
    if let Some(origin) = departure {
        let mut origin = check_origin(&backup.host, origin, &backup.host.backup_positions()).await;
        if origin.reason == OriginReason::SecondWriter {
            origin = check_late_uploads(&backup.host, origin, &read_head(backup, &store).await).await;
        }
        begin_history(backup, location, origin).await;
    }
    Ok(())
}

/// Continues the history of a session that has ended, unless the store contradicts the cluster's log or its clock.
async fn resume(backup: &BackupContext, location: &BackupStore, ended: BackupSession) -> Result<()> {
    let (host, store) = (&backup.host, open(location, ended).await?);
    let head = store.head(backup.shard_count()).await?;
    let reason = if head.has_foreign_segments || host.compare_with_backup(&head.positions).await == Continuity::Diverged
    {
        OriginReason::Diverged
    } else if head.late_positions.is_some() {
        OriginReason::SecondWriter
    } else if has_clock_gone_back(head.end_ms, backup.now_ms()) {
        OriginReason::Clock
    } else {
        let id = host.new_backup_id();
        host.hybrid_clock().observe(head.end_ms * 1_000);
        store.link_session(id, &head).await?;
        host.begin_backup_session(ended, BackupSession { id, ..ended }, head.positions)
            .await;
        return Ok(());
    };
    let origin = Origin {
        parent: store.cluster,
        parent_session: ended.id,
        parent_end_ms: head.end_ms,
        reason,
    };
    let origin = check_origin(host, origin, &head.positions).await;
    let origin = check_late_uploads(host, origin, &head).await;
    begin_history(backup, location, origin).await;
    Ok(())
}

/// Retries until the store responds.
async fn read_head(backup: &BackupContext, store: &ContinuousStore) -> LogHead {
    loop {
        match store.head(backup.shard_count()).await {
            Ok(head) => return head,
            Err(error) => backup.report(Work::Log, Err(error.into())),
        }
        sleep(backup.settings.schedule.interval).await;
    }
}

/// A segment that the store completed after its session had ended is a rollback only if the cluster lacks its entries.
async fn check_late_uploads(host: &Host, origin: Origin, head: &LogHead) -> Origin {
    match &head.late_positions {
        Some(positions) => check_origin(host, origin, positions).await,
        None => origin,
    }
}

/// A new history hides a rollback. So before leaving one for another reason, this waits until each local replica has
/// been compared with what is `stored`, and changes the reason if one has diverged.
pub(super) async fn check_origin(
    host: &Host,
    mut origin: Origin,
    stored: &BTreeMap<ShardId, BackupPosition>,
) -> Origin {
    while origin.reason != OriginReason::Diverged && host.backup_session().cluster == origin.parent.0 {
        match host.compare_with_backup(stored).await {
            Continuity::Continues => break,
            Continuity::Diverged => origin.reason = OriginReason::Diverged,
            Continuity::Unknown => {}
        }
    }
    origin
}

/// A time before the rolled-back cluster's first write. The end of the stored log is one, unless the cluster is a clone
/// whose source still runs. The start of this process is one, unless the cluster has restarted since the rollback.
fn rollback_cutoff_ms(backup: &BackupContext, origin: Origin) -> u64 {
    let positions = backup.host.backup_positions().into_values();
    let stored_ms = positions.map(|position| position.resolved_ms).filter(|ms| *ms > 0);
    stored_ms.fold(origin.parent_end_ms.min(backup.started_ms), u64::min)
}

/// Returns once this node or another has moved the cluster to a new history.
async fn begin_history(backup: &BackupContext, location: &BackupStore, origin: Origin) {
    let host = &backup.host;
    let next = BackupSession {
        cluster: host.new_backup_id(),
        id: host.new_backup_id(),
    };
    let (store, mut is_stored) = (location.continuous(ClusterId(next.cluster)), false);
    let cutoff_ms = rollback_cutoff_ms(backup, origin);
    tracing::warn!("continuous backup starts a new history: {origin}. See `admin backup list`");
    loop {
        let current = host.backup_session();
        if current.cluster != origin.parent.0 {
            return;
        }
        if !is_stored {
            let stored = store.put_origin(origin).await;
            is_stored = stored.is_ok();
            backup.report(Work::Log, stored.map_err(Into::into));
        }
        if is_stored && origin.reason == OriginReason::Diverged {
            host.begin_history_after_rollback(current, next, cutoff_ms).await;
        } else if is_stored {
            host.begin_backup_session(current, next, BTreeMap::new()).await;
        }
        sleep(backup.settings.schedule.interval / 4).await;
    }
}
