//! The health of continuous backup, for `/metrics`, `/readyz` and the admin overview.
//!
//! The age is computed when it is read, so it keeps growing even if the backup task is stuck and publishes nothing.

use proto::cluster::v1::BackupHealth;
use raft_store::Host;
use rushroom_storage::backup::BackupStatus;
use tokio::sync::watch;

/// The age above which a backup is stale. `RushroomBackupStale` in `node/deploy/monitoring/alerts.yml` has the same
/// threshold.
const STALE_AFTER_MS: u64 = 30_000;
/// With a long `backup.interval_ms`, a backup is stale only after this many intervals.
const STALE_AFTER_INTERVALS: u64 = 3;
/// A window that ends further ahead than this was written under a wrong clock.
const MAX_FUTURE_MS: u64 = 10_000;

/// A shard node's view of continuous backup.
#[derive(Clone)]
pub struct BackupMonitor {
    pub status: watch::Receiver<BackupStatus>,
    /// The source of the cluster's wall time, in which the restore window is expressed.
    pub host: Host,
    pub interval_ms: u64,
}

impl BackupMonitor {
    pub fn health(&self) -> BackupHealth {
        // A drill or a waiting cluster takes no backup, so it has none that could be stale.
        if self.host.map().borrow().run_state.mode != placement::ClusterMode::Live {
            return BackupHealth::default();
        }
        let now_ms = self.host.clock_status().wall.ms;
        health_at(&self.status.borrow(), now_ms, self.interval_ms)
    }

    pub fn update_metrics(&self) {
        let status = self.status.borrow().clone();
        rushroom_metrics::backup_status(&self.health(), status.uploaded_bytes, status.failures);
    }

    /// The warning for `/readyz`. That route is public, so it omits the error, which may name the store.
    pub fn warning(&self) -> Option<String> {
        let health = self.health();
        let problem = match (health.error, health.stale) {
            (Some(_), _) => "is failing on this node",
            // Every start is without a window for a moment.
            (None, true) if health.age_ms >= Some(STALE_AFTER_MS) => "is stale",
            (None, _) => return None,
        };
        Some(format!("continuous backup {problem}; see `admin status`"))
    }
}

fn health_at(status: &BackupStatus, now_ms: u64, interval_ms: u64) -> BackupHealth {
    let since_ms = status.restorable_until_ms.unwrap_or(status.last_progress_ms);
    let is_in_future = since_ms > now_ms + MAX_FUTURE_MS;
    // Such a window says nothing about the latest writes, so it must not silence the alert.
    let age_ms = if is_in_future {
        since_ms - now_ms
    } else {
        now_ms.saturating_sub(since_ms)
    };
    let age_ms = status.enabled.then_some(age_ms);
    let is_usable = status.restorable_until_ms.is_some() && !is_in_future;
    let stale_after_ms = STALE_AFTER_MS.max(interval_ms.saturating_mul(STALE_AFTER_INTERVALS));
    BackupHealth {
        enabled: status.enabled,
        encrypted: status.encrypted,
        cluster_id: status.cluster_id,
        restorable_from_ms: status.restorable_from_ms,
        restorable_until_ms: status.restorable_until_ms,
        // Whole seconds, because the overview is streamed to its watchers whenever it changes.
        age_ms: age_ms.map(|ms| ms - ms % 1_000),
        error: status.error.clone(),
        stale: age_ms.is_some_and(|ms| ms > stale_after_ms || !is_usable),
        origin: status.origin.map(|origin| origin.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_age_grows_while_the_status_does_not_change() {
        // enabled | end of the window | now | interval | age | stale
        for (enabled, restorable_until_ms, now_ms, interval_ms, age_ms, stale) in [
            (false, None, 900_000, 2_000, None, false),
            // No backup has succeeded since the node started.
            (true, None, 105_000, 2_000, Some(5_000), true),
            (true, None, 131_000, 2_000, Some(31_000), true),
            (true, Some(200_000), 202_999, 2_000, Some(2_000), false),
            (true, Some(200_000), 290_000, 2_000, Some(90_000), true),
            (true, Some(200_000), 290_000, 60_000, Some(90_000), false),
            // The window ended before the node restarted.
            (true, Some(10_000), 101_000, 2_000, Some(91_000), true),
            // Another node's clock is ahead.
            (true, Some(200_000), 199_000, 2_000, Some(0), false),
            // The clock has gone back.
            (true, Some(900_000), 200_000, 2_000, Some(700_000), true),
        ] {
            let status = BackupStatus {
                enabled,
                last_progress_ms: 100_000,
                restorable_until_ms,
                ..BackupStatus::default()
            };
            let health = health_at(&status, now_ms, interval_ms);
            assert_eq!((health.age_ms, health.stale), (age_ms, stale), "{status:?} at {now_ms}");
        }
    }
}
