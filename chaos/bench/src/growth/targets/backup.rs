//! A site's encrypted continuous backup, in a directory whose files the benchmark counts.

use crate::growth::site::{SHARDS, Site, wait_for};
use anyhow::Result;
use harness::{backup_store::generate_identity, clock::wall_ms};
use std::{
    fs::{self, Metadata},
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

const WINDOW_END: &str = "rushroom_backup_window_end_timestamp_seconds";

pub(super) struct BackupDir {
    dir: PathBuf,
    pub(super) url: String,
    pub(super) identity: PathBuf,
}

impl BackupDir {
    /// The site backs up to a new directory in `parent` from its next start on.
    pub(super) fn attach(site: &mut Site, parent: &Path, checkpoint_interval: Duration) -> Result<BackupDir> {
        let dir = parent.join("backup");
        fs::create_dir(&dir)?;
        let url = format!("file://{}", dir.display());
        let identity = parent.join("identity.txt");
        site.variables.extend([
            ("RUSHROOM_BACKUP_URL", url.clone()),
            ("RUSHROOM_BACKUP_RECIPIENTS", generate_identity(&identity)?),
            (
                "RUSHROOM_BACKUP_SNAPSHOT_INTERVAL_S",
                checkpoint_interval.as_secs().to_string(),
            ),
        ]);
        Ok(BackupDir { dir, url, identity })
    }

    pub(super) fn kilobytes(&self) -> f64 {
        let bytes: u64 = files_below(&self.dir).iter().map(|(_, file)| file.len()).sum();
        bytes as f64 / 1_000.0
    }

    /// For each shard, the number of checkpoints or full snapshots that were finished after `since`.
    pub(super) fn checkpoints_since(&self, since: SystemTime) -> Vec<usize> {
        let mut manifests = files_below(&self.dir);
        manifests.retain(|(path, file)| path.ends_with("manifest.json") && file.modified().is_ok_and(|at| at > since));
        let count = |shard: u32| {
            let name = format!("/shard-{shard:04}/");
            let paths = manifests.iter().map(|(path, _)| path.to_string_lossy());
            paths.filter(|path| path.contains(&name)).count()
        };
        (1..=SHARDS).map(count).collect()
    }

    pub(super) async fn wait_for_checkpoints(&self, since: SystemTime) -> Result<()> {
        let is_done = async || Ok(!self.checkpoints_since(since).contains(&0));
        wait_for("a checkpoint of each shard", is_done).await
    }
}

/// Waits until the present moment can be restored.
pub(super) async fn wait_until_restorable(site: &Site) -> Result<()> {
    let now_s = wall_ms() as f64 / 1_000.0;
    let is_done = async || {
        let sum_s = site.metrics().await?.sum(WINDOW_END).unwrap_or(0.0);
        Ok(sum_s / site.nodes.len() as f64 >= now_s)
    };
    wait_for("the backup to catch up", is_done).await
}

/// Skips the temporary files that are renamed meanwhile.
fn files_below(dir: &Path) -> Vec<(PathBuf, Metadata)> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        match entry.metadata() {
            Ok(file) if file.is_dir() => files.extend(files_below(&entry.path())),
            Ok(file) => files.push((entry.path(), file)),
            Err(_) => {}
        }
    }
    files
}
