//! Continuous backup on a shard node: uploads the log and the snapshots of the shards that it leads.
//!
//! ```text
//!   every interval:  Host::collect_log --> one segment --> Host::log_stored --> status
//!   beside that:     list the snapshots --> the leader of shard 0 applies retention --> upload those that are due
//! ```
//!
//! Neither loop is on the path of a command, and neither queues anything. Entries that are not uploaded stay in the Raft
//! log, which compaction purges when it must. The backup then has a gap, and a new snapshot ends it.

mod schedule;

use anyhow::{Result, anyhow, bail, ensure};
use erased::JoinSetExt as _;
use parking_lot::Mutex;
use placement::ShardId;
use raft_store::Host;
use rushroom_config::Config;
use rushroom_storage::backup::continuous::{ContinuousStore, SnapshotName};
use rushroom_storage::backup::{BackupError, BackupStatus, BackupStore, ClusterId, Recipients};
use rushroom_storage::location;
use rushroom_storage::wall_clock::wall_ms;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

/// The size of the entries in one segment. A backlog is uploaded as several in a row.
const MAX_BATCH_BYTES: usize = 32 << 20;
/// An upload to S3 is abandoned after this time plus one second for each MiB, and its entries go into the next segment.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(4);
/// How often the snapshots are listed and retention is applied while nothing is due, at most.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(60);

/// Starts continuous backup if it is configured, and returns its status.
pub fn start(config: &Config, host: &Host, tasks: &mut JoinSet<()>) -> watch::Receiver<BackupStatus> {
    if config.backup_url.is_empty() {
        return watch::channel(BackupStatus::default()).1;
    }
    let (status, receiver) = watch::channel(BackupStatus {
        enabled: true,
        encrypted: !config.backup_recipients.trim().is_empty(),
        enabled_since_ms: wall_ms(),
        ..BackupStatus::default()
    });
    host.enable_log_backup(crc32c::crc32c(config.backup_url.trim_end_matches('/').as_bytes()));
    let backup = ContinuousBackup {
        host: host.clone(),
        url: config.backup_url.clone(),
        recipients: config.backup_recipients.clone(),
        interval: Duration::from_millis(config.backup_interval_ms),
        snapshot_interval_ms: config.backup_snapshot_interval_s.saturating_mul(1_000),
        retention_ms: config.backup_retention_s.saturating_mul(1_000),
        min_free_bytes: config.log_low_water_bytes.saturating_mul(2),
        snapshots: Mutex::default(),
        errors: Mutex::default(),
        status,
    };
    let egress = egress::Egress::following(host.map());
    tasks.spawn_boxed(async move { egress.while_allowed(egress::Effect::Backup, || backup.run()).await });
    receiver
}

/// The two loops, which fail independently.
#[derive(Clone, Copy)]
enum Work {
    Log,
    Snapshots,
}

struct ContinuousBackup {
    host: Host,
    url: String,
    recipients: String,
    interval: Duration,
    snapshot_interval_ms: u64,
    retention_ms: u64,
    /// A directory must keep this much free space, because it may share its disk with the WAL.
    min_free_bytes: u64,
    /// The snapshots in the store at the last listing.
    snapshots: Mutex<Vec<SnapshotName>>,
    /// The current failure of each kind of `Work`.
    errors: Mutex<[Option<String>; 2]>,
    status: watch::Sender<BackupStatus>,
}

impl ContinuousBackup {
    async fn run(&self) {
        let store = loop {
            match self.open().await {
                Ok(Some(store)) => break store,
                Ok(None) => {}
                Err(error) => self.report(Work::Log, Err(error)),
            }
            tokio::time::sleep(self.interval / 4).await;
        };
        self.status.send_modify(|status| status.cluster_id = store.cluster.0);
        tracing::info!(cluster = %store.cluster, "continuous backup has started");
        tokio::join!(self.ship_log_forever(&store), self.maintain_forever(&store));
    }

    /// `None` until the cluster has formed and has an id.
    async fn open(&self) -> Result<Option<ContinuousStore>> {
        let Some(cluster) = self.host.ensure_cluster_id().await else {
            let map = self.host.map().borrow().clone();
            ensure!(
                map.epoch == 0 || map.cluster_version() >= marketplace::outbox::OUTBOX_VERSION,
                "continuous backup needs cluster version 6: run `rushroom admin cluster upgrade --to 6`"
            );
            return Ok(None);
        };
        let recipients = Recipients::parse(&self.recipients).map_err(|error| anyhow!(error))?;
        let url = self.url.clone();
        let store = tokio::task::spawn_blocking(move || BackupStore::open(&url)).await??;
        Ok(Some(store.encrypt_to(recipients).continuous(ClusterId(cluster))))
    }

    async fn ship_log_forever(&self, store: &ContinuousStore) {
        let mut ticker = interval(self.interval);
        ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticker.tick().await;
            let shipped = self.ship_log(store).await;
            if matches!(shipped, Ok(true)) {
                ticker.reset_immediately();
            }
            self.report(Work::Log, shipped.map(drop));
        }
    }

    /// Uploads one segment. Returns whether more entries are waiting.
    async fn ship_log(&self, store: &ContinuousStore) -> Result<bool> {
        let batch = self.host.collect_log(MAX_BATCH_BYTES).await;
        if batch.shards.is_empty() {
            return Ok(false);
        }
        let payloads = batch.shards.iter().flat_map(|log| &log.payloads);
        let size: u64 = payloads.map(|payload| payload.len() as u64).sum();
        self.check_free_space(size).await?;
        let upload = store.put_segment(self.host.node(), self.shard_count(), &batch);
        // A file operation cannot be cancelled, so abandoning those of a hung mount would use up the blocking threads.
        let stored = if self.directory().is_some() {
            upload.await
        } else {
            let limit = UPLOAD_TIMEOUT + Duration::from_secs(size >> 20);
            let late = |_| anyhow!("the backup store did not accept a log segment within {limit:?}");
            timeout(limit, upload).await.map_err(late)?
        };
        self.count_uploaded(stored?);
        self.host.log_stored(&batch);
        Ok(batch.is_truncated)
    }

    async fn maintain_forever(&self, store: &ContinuousStore) {
        let period = MAINTENANCE_INTERVAL.min(Duration::from_millis(self.snapshot_interval_ms / 2));
        let (mut next_pass, mut pause) = (Instant::now(), self.interval / 2);
        loop {
            tokio::time::sleep(pause).await;
            let is_periodic = Instant::now() >= next_pass;
            let has_failed = self.errors.lock()[Work::Snapshots as usize].is_some();
            // While another node's snapshot is missing, listing often lets the status show it soon.
            if !is_periodic && !has_failed && self.restorable().is_some() && self.due_snapshots().is_empty() {
                continue;
            }
            if let Err(error) = self.list_snapshots(store).await {
                self.report(Work::Snapshots, Err(error.into()));
                continue;
            }
            // Retention goes first, because a full store may have no space for a snapshot without it.
            let mut expired = Ok(());
            if is_periodic || has_failed {
                (expired, next_pass) = (self.apply_retention(store).await, Instant::now() + period);
            }
            let result = self.upload_due_snapshots(store).await.and(expired);
            // Each attempt encodes a whole shard.
            pause = match result {
                Ok(()) => self.interval / 2,
                Err(_) => MAINTENANCE_INTERVAL.min(pause * 2),
            };
            self.report(Work::Snapshots, result);
        }
    }

    /// While the backup is stuck, the latest moment that all shards have in common is kept, however old it gets.
    async fn apply_retention(&self, store: &ContinuousStore) -> Result<()> {
        let until_ms = self.status.borrow().restorable_until_ms;
        if let Some(until_ms) = until_ms.filter(|_| self.led_shards().contains(&ShardId::META)) {
            let horizon_ms = self.now_ms().saturating_sub(self.retention_ms);
            store.expire(horizon_ms.min(until_ms)).await?;
        }
        Ok(())
    }

    async fn upload_due_snapshots(&self, store: &ContinuousStore) -> Result<()> {
        let (due, mut result) = (self.due_snapshots(), Ok(()));
        for shard in &due {
            match self.upload_snapshot(store, *shard).await {
                Err(error) if error.is::<BackupError>() => return Err(error),
                // A shard that cannot be read must not keep the others from their snapshots.
                uploaded => result = result.and(uploaded),
            }
        }
        if !due.is_empty() {
            self.list_snapshots(store).await?;
        }
        result
    }

    async fn list_snapshots(&self, store: &ContinuousStore) -> Result<(), BackupError> {
        let listed = store.snapshots().await?;
        *self.snapshots.lock() = listed;
        Ok(())
    }

    async fn upload_snapshot(&self, store: &ContinuousStore, shard: ShardId) -> Result<()> {
        self.check_free_space(0).await?;
        let (taken_ms, backup) = match self.host.timestamped_backup(shard).await {
            Ok(taken) => taken,
            // The next leader takes it.
            Err(raft_store::BackupError::Read(_)) => return Ok(()),
            Err(error) => bail!("cannot take a snapshot of shard {}: {error}", shard.0),
        };
        self.check_free_space(backup.1.len() as u64).await?;
        self.count_uploaded(store.put_snapshot(shard, self.shard_count(), taken_ms, &backup).await?);
        Ok(())
    }

    async fn check_free_space(&self, more: u64) -> Result<()> {
        let Some(directory) = self.directory().map(std::path::PathBuf::from) else {
            return Ok(());
        };
        let min_free = self.min_free_bytes;
        let has_space = tokio::task::spawn_blocking(move || location::has_free_space(&directory, min_free, more));
        // If the directory is missing, the upload creates it or reports the error.
        ensure!(
            has_space.await?.unwrap_or(true),
            "the backup directory would have less than {min_free} bytes free"
        );
        Ok(())
    }

    fn due_snapshots(&self) -> Vec<ShardId> {
        let (positions, mut led) = (self.host.backup_positions(), self.led_shards());
        let (snapshots, now_ms) = (self.snapshots.lock(), self.now_ms());
        led.retain(|shard| {
            let is_due = |position| schedule::is_due(&snapshots, *shard, position, now_ms, self.snapshot_interval_ms);
            positions.get(shard).is_some_and(is_due)
        });
        led
    }

    fn restorable(&self) -> Option<(u64, u64)> {
        let positions = self.host.backup_positions();
        schedule::restorable(&self.snapshots.lock(), &positions, self.shard_count())
    }

    /// Publishes the outcome of one step, and logs when a failure begins or ends.
    fn report(&self, work: Work, result: Result<()>) {
        let error = result.err().map(|error| error.to_string());
        let mut errors = self.errors.lock();
        match (&errors[work as usize], &error) {
            (None, Some(error)) => tracing::warn!(error, "continuous backup is failing, and will be retried"),
            (Some(_), None) => tracing::info!("continuous backup has resumed"),
            _ => {}
        }
        let (failed, restorable) = (error.is_some(), self.restorable());
        errors[work as usize] = error;
        self.status.send_modify(|status| {
            status.failures += u64::from(failed);
            status.error = errors.iter().flatten().next().cloned();
            if let Some((from_ms, until_ms)) = restorable {
                (status.restorable_from_ms, status.restorable_until_ms) = (Some(from_ms), Some(until_ms));
            }
        });
    }

    fn count_uploaded(&self, bytes: u64) {
        self.status.send_modify(|status| status.uploaded_bytes += bytes);
    }

    fn led_shards(&self) -> Vec<ShardId> {
        let leaders = self.host.leaders().into_iter();
        let led = leaders.filter(|(_, _, leader)| *leader == Some(self.host.node()));
        led.map(|(shard, ..)| shard).collect()
    }

    fn shard_count(&self) -> u32 {
        self.host.map().borrow().shards
    }

    fn now_ms(&self) -> u64 {
        self.host.timestamp_us() / 1_000
    }

    fn directory(&self) -> Option<&str> {
        self.url.strip_prefix("file://")
    }
}
