//! Chooses what to restore from a location that may hold manual backups and the continuous backups of several clusters.

use super::format_time;
use crate::cli::admin::args::RestoreArgs;
use crate::cli::print_stderr;
use crate::storage::backup::continuous::{ClusterSurvey, ContinuousStore};
use crate::storage::backup::{BackupManifest, BackupStore, ClusterId, shard_ranges};
use anyhow::{Result, bail, ensure};
use placement::ShardId;
use std::collections::BTreeMap;

/// The backups of the shards to restore.
#[derive(Clone)]
pub(super) enum Source {
    /// A moment of a continuous backup.
    Continuous { store: ContinuousStore, at_ms: u64 },
    /// Manual backups, with their names.
    Manual(BTreeMap<ShardId, (String, BackupManifest)>),
}

impl Source {
    /// The time of its most outdated shard.
    pub(super) fn oldest_ms(&self) -> u64 {
        match self {
            Source::Continuous { at_ms, .. } => *at_ms,
            Source::Manual(backups) => backups.values().map(|backup| backup.1.taken_ms).min().unwrap_or(0),
        }
    }
}

/// What a location holds of the shards to restore.
pub(super) struct Catalog {
    shards: Vec<ShardId>,
    /// The number of shards in the target cluster.
    shard_count: u32,
    manual: Vec<(String, BackupManifest)>,
    /// The most recent last.
    clusters: Vec<ClusterSurvey>,
}

impl Catalog {
    pub(super) async fn read(store: &BackupStore, shards: &[ShardId], shard_count: u32) -> Result<Catalog> {
        let mut manual = Vec::new();
        let only = Some(shards[0].0).filter(|_| shards.len() == 1);
        for listed in store.list(only).await? {
            match listed.manifest {
                Some(Ok(manifest)) => manual.push((listed.name, manifest)),
                Some(Err(why)) => print_stderr(&format!("skipping a corrupt backup: {why}")),
                None => {}
            }
        }
        Ok(Catalog {
            shards: shards.to_vec(),
            shard_count,
            manual,
            clusters: store.survey_continuous().await?,
        })
    }

    /// The source that the request names, or the latest one.
    pub(super) async fn choose(&self, store: &BackupStore, request: &RestoreArgs) -> Result<Source> {
        if let Some(name) = &request.name {
            let (manifest, shard) = (store.manifest(name).await?, self.shards[0]);
            ensure!(
                manifest.shard == shard.0,
                "[other_shard] this is a backup of shard {}, not of shard {}",
                manifest.shard,
                shard.0
            );
            self.check_shard_count(manifest.shards)?;
            return Ok(Source::Manual(BTreeMap::from([(shard, (name.clone(), manifest))])));
        }
        self.find(request.at, request.cluster)
    }

    /// The location's latest state of the shards.
    pub(super) fn latest(&self) -> Option<Source> {
        self.find(None, None).ok()
    }

    fn find(&self, at_ms: Option<u64>, cluster: Option<ClusterId>) -> Result<Source> {
        let manual = self.manual_source(at_ms.unwrap_or(u64::MAX));
        let manual_ms = manual
            .as_ref()
            .ok()
            .filter(|_| cluster.is_none())
            .map(Source::oldest_ms);
        let is_wanted = |survey: &&ClusterSurvey| cluster.is_none_or(|id| id == survey.store.cluster);
        let candidates = self.clusters.iter().filter(is_wanted);
        let windows = candidates.flat_map(|survey| survey.windows_with_data().map(move |window| (survey, window)));
        let windows: Vec<_> = windows.collect();
        let found = match at_ms {
            Some(at_ms) => windows.iter().rfind(|(_, window)| window.contains(at_ms)),
            None => windows.iter().max_by_key(|(_, window)| window.until_ms),
        };
        if let Some((survey, window)) = found {
            let at_ms = at_ms.unwrap_or(window.until_ms);
            if manual_ms.is_none_or(|manual_ms| manual_ms <= at_ms) {
                self.check_shard_count(survey.shards)?;
                let store = survey.store.clone();
                return Ok(Source::Continuous { store, at_ms });
            }
            return manual;
        }
        // Next to a continuous backup, a time means that moment and not some earlier manual backup.
        if cluster.is_none() && (windows.is_empty() || manual_ms == at_ms) {
            return manual;
        }
        let ranges = windows.iter().map(|(survey, window)| {
            let (from, until) = (format_time(window.from_ms), format_time(window.until_ms));
            format!("\n  cluster {}: from {from} to {until}", survey.store.cluster)
        });
        match at_ms {
            Some(at_ms) if !windows.is_empty() => bail!(
                "[outside_window] {} cannot be restored. These times can:{}",
                format_time(at_ms),
                ranges.collect::<String>()
            ),
            _ => bail!("[backup_missing] that cluster has no restorable data in this location; see `backup list`"),
        }
    }

    /// Each shard's newest manual backup up to a time.
    fn manual_source(&self, until_ms: u64) -> Result<Source> {
        let usable = self.manual.iter().filter(|(_, manifest)| manifest.taken_ms <= until_ms);
        // They are listed oldest first, so the newest stays.
        let mut backups: BTreeMap<ShardId, _> =
            usable.map(|backup| (ShardId(backup.1.shard), backup.clone())).collect();
        backups.retain(|shard, _| self.shards.contains(shard));
        for (_, manifest) in backups.values() {
            self.check_shard_count(manifest.shards)?;
        }
        let missing = self.shards.iter().filter(|shard| !backups.contains_key(shard));
        let missing: Vec<u32> = missing.map(|shard| shard.0).collect();
        match (&self.shards[..], &missing[..]) {
            (_, []) => Ok(Source::Manual(backups)),
            ([shard], _) => bail!("[backup_missing] the location has no backup of shard {}", shard.0),
            _ => bail!(
                "[backup_incomplete] there is no backup of shards {}, so nothing was restored. Restore the others with --shard.",
                shard_ranges(&missing)
            ),
        }
    }

    /// The number of shards decides which one owns an auction.
    fn check_shard_count(&self, theirs: u32) -> Result<()> {
        let ours = self.shard_count;
        ensure!(
            theirs == ours,
            "[other_cluster] the backup is from a cluster with {theirs} shards, but this one has {ours}"
        );
        Ok(())
    }
}
