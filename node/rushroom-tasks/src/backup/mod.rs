//! Continuous backup on a shard node: uploads the log and the snapshots of the shards that it leads.
//!
//! ```text
//!   session:    join the cluster's, or compare the store with the log and begin one --> run the loops until it ends
//!   shipper:    audit the store now and then --> Host::collect_log --> one segment --> Host::log_stored
//!   snapshots:  list them --> the leader of shard 0 applies retention --> `uploader` stores those that are due
//!   patrol:     the leader of shard 0 compares the two copies of the stored objects, and replaces a damaged one
//! ```
//!
//! No loop is on the path of a command, and none queues anything. Entries that are not uploaded stay in the Raft
//! log, which compaction purges when it must. The backup then has a gap, and a new snapshot ends it.

mod context;
mod patrol;
mod schedule;
mod session;
mod shipper;
mod snapshots;
#[cfg(test)]
mod tests;
mod uploader;

use crate::migration::wait_for_served_version;
use anyhow::{Result, anyhow};
use context::{BackupContext, BackupSettings, Work};
use erased::JoinSetExt as _;
use raft_store::Host;
use rushroom_config::Config;
use rushroom_storage::backup::{BackupLocation, BackupStatus, BackupStore, Recipients};
use schedule::Schedule;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Starts continuous backup if it is configured, and returns its status.
pub fn start(
    config: &Config,
    location: Option<BackupLocation>,
    host: &Host,
    tasks: &mut JoinSet<()>,
) -> watch::Receiver<BackupStatus> {
    let Some(location) = location else {
        return watch::channel(BackupStatus::default()).1;
    };
    let recipients = config.backup_recipients.clone();
    let settings = BackupSettings {
        url: config.backup_url.clone(),
        schedule: Schedule {
            interval: Duration::from_millis(config.backup_interval_ms),
            snapshot_interval_ms: config.backup_snapshot_interval_s.saturating_mul(1_000),
            retention_ms: config.backup_retention_s.saturating_mul(1_000),
        },
        is_encrypted: !recipients.trim().is_empty(),
        min_free_bytes: config.log_low_water_bytes.saturating_mul(2),
        secret: location.secret(),
    };
    let (backup, status) = BackupContext::new(host.clone(), settings);
    let checked = host.clone();
    tasks.spawn_boxed(async move {
        wait_for_served_version(checked.map()).await;
        crate::run_state::check_for_rollback(checked).await;
    });
    let egress = egress::Egress::following(host.map());
    tasks.spawn_boxed(async move {
        let start = || location.rerun_when_moved(|| run(&backup, &location, &recipients));
        egress.while_allowed(egress::Effect::Backup, start).await;
    });
    status
}

async fn run(backup: &BackupContext, location: &BackupLocation, recipients: &str) {
    loop {
        match open_location(location, recipients).await {
            Ok(store) => return Box::pin(session::run_forever(backup, &store)).await,
            Err(error) => backup.report(Work::Log, Err(error)),
        }
        tokio::time::sleep(backup.settings.schedule.interval / 4).await;
    }
}

async fn open_location(location: &BackupLocation, recipients: &str) -> Result<BackupStore> {
    let recipients = Recipients::parse(recipients).map_err(|error| anyhow!(error))?;
    Ok(location.open().await?.encrypt_to(recipients))
}
