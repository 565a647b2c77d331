//! Proves a continuous backup's windows by restoring through them.
//!
//! Every segment and snapshot is read. Each snapshot is verified as a manual backup is, and the log after it is replayed.
//! The result must have the next snapshot's digest, or pass the same verification where the log ends. A restore
//! reads only one copy of an object, so a `patrol` compares both.

use super::checkpoint::DownloadCache;
use super::reader::{Until, describe_fork};
use super::window::{Window, of_shard};
use super::{ClusterSurvey, LogReader, SnapshotName};
use crate::backup::{BackupError, PatrolOptions, PatrolReport};
use placement::ShardId;
use raft_store::TableCheck;
use serde::Serialize;

/// The result of verifying one cluster's continuous backup.
#[derive(Default, Debug, Serialize)]
pub struct Verification {
    /// The times that were shown to be restorable.
    pub windows: Vec<Window>,
    pub snapshots: usize,
    pub segments: usize,
    /// The log entries that were replayed.
    pub entries: u64,
    pub problems: Vec<String>,
    /// The damage that the restore could read around, or did not meet.
    pub copies: PatrolReport,
}

impl ClusterSurvey {
    /// Verifies all shards, or one.
    #[erased::boxed]
    pub async fn verify(&self, only: Option<ShardId>) -> Result<Verification, BackupError> {
        let mut reader = LogReader::open(self.store.clone()).await?;
        let mut snapshots = match only {
            Some(shard) => of_shard(&reader.snapshots, shard).to_vec(),
            None => reader.snapshots.clone(),
        };
        snapshots.sort_by_key(|snapshot| (snapshot.shard, snapshot.log_position()));
        reader.download_after(&snapshots, |_| false).await?;
        let mut result = Verification {
            segments: reader.downloaded.len(),
            problems: reader.damaged.clone(),
            copies: self.store.patrol(only, 0..=u64::MAX, &PatrolOptions::default()).await?,
            ..Verification::default()
        };
        let mut valid = reader.snapshots.clone();
        let mut cache = DownloadCache::new()?;
        for (at, snapshot) in snapshots.iter().enumerate() {
            if at > 0 && snapshots[at - 1].shard != snapshot.shard {
                cache = DownloadCache::new()?;
            }
            match verify_snapshot(&reader, &cache, snapshot, snapshots.get(at + 1)).await {
                Ok(entries) => (result.snapshots, result.entries) = (result.snapshots + 1, result.entries + entries),
                Err(error @ (BackupError::Corrupt(_) | BackupError::Missing(_))) => {
                    valid.retain(|other| other != snapshot);
                    // Retention may have deleted it since the listing.
                    if self.store.snapshots().await?.contains(snapshot) {
                        result.problems.push(format!("{snapshot}: {error}"));
                    }
                }
                Err(error) => return Err(error),
            }
        }
        let shards = only.map_or_else(|| self.all_shards(), |shard| vec![shard]);
        result.windows = reader.coverage.windows(&valid, &shards);
        let forks: Vec<_> = reader
            .forks
            .iter()
            .filter(|(shard, _)| shards.contains(shard))
            .collect();
        if let Some(sound_until_ms) = forks.iter().map(|(_, fork)| fork.sound_until_ms).min() {
            result
                .problems
                .extend(forks.iter().map(|(shard, _)| describe_fork(**shard)));
            result.windows.retain_mut(|window| {
                window.until_ms = window.until_ms.min(sound_until_ms);
                window.from_ms <= window.until_ms
            });
            valid.retain(|snapshot| forks.iter().all(|(_, fork)| snapshot.taken_ms > fork.last_seen_ms));
            result.windows.extend(reader.coverage.windows(&valid, &shards));
            return Ok(result);
        }
        // The start of a window moves when retention runs, but the end of the last one never goes back.
        let claimed = self.windows_of(&shards);
        let is_proven = |claimed: &Window| result.windows.iter().any(|window| window.contains(claimed.until_ms));
        if result.windows.len() > claimed.len() || !claimed.last().is_none_or(is_proven) {
            let problem = "the nodes reported more than can be restored: an object is missing or corrupt";
            result.problems.push(problem.into());
        }
        Ok(result)
    }
}

/// Verifies a snapshot and the log from it to the `next` one. Returns the number of entries.
async fn verify_snapshot(
    reader: &LogReader,
    cache: &DownloadCache,
    snapshot: &SnapshotName,
    next: Option<&SnapshotName>,
) -> Result<u64, BackupError> {
    let mut replay = reader
        .store
        .read_snapshot(snapshot, TableCheck::Digests, Some(cache.clone()))
        .await?;
    let next = next.filter(|next| (next.shard, next.epoch) == (snapshot.shard, snapshot.epoch));
    let until = Until::Index(next.map_or(u64::MAX, |next| next.index));
    reader.replay(snapshot, &mut replay, until)?;
    let entries = replay.state.applied - snapshot.index;
    if let Some(next) = next.filter(|next| next.index == replay.state.applied)
        // If the manifest is corrupt, that is reported with its own snapshot.
        && let Ok(manifest) = reader.store.manifest(next).await
    {
        if manifest.digest != hex::encode(replay.state.digest()) {
            return Err(BackupError::Corrupt(format!("replaying its log does not give {next}")));
        }
    } else if let Err(error) = replay.verify() {
        return Err(BackupError::Corrupt(format!("after replaying its log: {error}")));
    }
    Ok(entries)
}
