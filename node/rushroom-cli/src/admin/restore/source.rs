//! Chooses what to restore from a location that may hold manual backups and the continuous backups of several clusters.

use crate::admin::args::RestoreArgs;
use crate::admin::timestamps::format_time;
use crate::print_stderr;
use anyhow::{Result, bail, ensure};
use placement::{ClusterMap, RegionLayout, ShardId};
use rushroom_admin::rejection::RejectionCode;
use rushroom_storage::backup::continuous::{ClusterSurvey, ContinuousStore, Window};
use rushroom_storage::backup::{BackupManifest, BackupStore, ClusterId, shard_ranges};
use rushroom_storage::wall_clock::wall_ms;
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// A difference between two clocks, or between the shards of a log, that is not suspicious.
const MAX_FUTURE_MS: u64 = 60_000;

/// The backups of the shards to restore.
#[derive(Clone)]
#[expect(clippy::large_enum_variant, reason = "a restore has only a few sources")]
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
    target: ClusterId,
    manual: Vec<(String, BackupManifest)>,
    /// The most recent last.
    clusters: Vec<ClusterSurvey>,
}

impl Catalog {
    pub(super) async fn read(store: &BackupStore, shards: &[ShardId], target: &ClusterMap) -> Result<Catalog> {
        let mut manual = Vec::new();
        let only = (shards.len() == 1 && target.shards > 1).then(|| shards[0].0);
        for listed in store.list(only).await? {
            match listed.manifest {
                Some(Ok(manifest)) => manual.push((listed.name, manifest)),
                Some(Err(why)) => print_stderr(&format!("skipping a corrupt backup: {why}")),
                None => {}
            }
        }
        Ok(Catalog {
            shards: shards.to_vec(),
            shard_count: target.shards,
            target: ClusterId(target.cluster_id),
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
                RejectionCode::OtherShard.because(format!(
                    "this is a backup of shard {}, not of shard {}",
                    manifest.shard, shard.0
                ))
            );
            self.check_shard_count(manifest.shards)?;
            return Ok(Source::Manual(BTreeMap::from([(shard, (name.clone(), manifest))])));
        }
        if request.cluster.is_none() && request.force.is_none() && self.target_has_data() {
            print_stderr(
                "note: without --force, this cluster's own continuous backup is left out. To rewind the cluster, or to \
                 preview that with --dry-run, add --force REASON",
            );
        }
        let source = match request.cluster {
            Some(named) => self.find_named(named, request.at)?,
            // Without --force the shards are empty, and so is the target's own backup of them.
            None => self.find(request.at, false, |survey| {
                survey.store.cluster != self.target || request.force.is_some()
            })?,
        };
        if request.at.is_none() {
            self.check_is_latest(&source)?;
        }
        Ok(source)
    }

    fn target_has_data(&self) -> bool {
        let mut own = self
            .clusters
            .iter()
            .filter(|survey| survey.store.cluster == self.target);
        own.any(|survey| survey.has_data_since_ms.is_some())
    }

    /// A time that the named history lacks may be in one that it continues.
    fn find_named(&self, named: ClusterId, at_ms: Option<u64>) -> Result<Source> {
        let is_named = |survey: &ClusterSurvey| survey.store.history == named || survey.store.cluster == named;
        match self.find(at_ms, true, is_named) {
            Err(_) if at_ms.is_some() => self.find(at_ms, true, |survey| is_named(survey) || survey.tip == named),
            found => found,
        }
    }

    fn check_is_latest(&self, source: &Source) -> Result<()> {
        if let Some(successor) = self.survey_of(source).and_then(|survey| survey.continued_by) {
            print_stderr(&format!(
                "warning: the cluster went on in history {successor}, whose writes are not restored"
            ));
        }
        // Manual backups have only their times to order them.
        let is_in_future = matches!(source, Source::Manual(_)) && source.oldest_ms() > wall_ms() + MAX_FUTURE_MS;
        ensure!(
            !is_in_future,
            RejectionCode::BackupAmbiguous.because(format!(
                "the last manual backup is dated {}, in the future, so it may not be the latest. Choose with --at or \
                 --history",
                format_time(source.oldest_ms())
            ))
        );
        Ok(())
    }

    /// The last region policy of a history, or the one in the backup of shard 0 that belongs to a manual source.
    pub(super) async fn regions(&self, store: &BackupStore, source: &Source) -> Result<Option<RegionLayout>> {
        if let Some(survey) = self.survey_of(source) {
            return Ok(survey.regions.clone());
        }
        let mut backups = self.manual.iter();
        let meta = backups.rfind(|(_, manifest)| manifest.shard == 0 && manifest.taken_ms <= source.oldest_ms());
        let Some((name, _)) = meta else { return Ok(None) };
        let (.., replay) = store.read(name).await?;
        Ok(replay.state.map.as_ref().and_then(|map| map.region_layout()))
    }

    fn survey_of(&self, source: &Source) -> Option<&ClusterSurvey> {
        let Source::Continuous { store, .. } = source else {
            return None;
        };
        self.clusters
            .iter()
            .find(|survey| survey.store.history == store.history)
    }

    /// The sources with the erasures and bans after `restored`: the end of its own log and of the history that continues
    /// it, and the location's latest state.
    pub(super) fn later_than(&self, restored: &Source) -> Vec<Source> {
        let own = self.survey_of(restored);
        let continues =
            |other: &&ClusterSurvey| own.is_some_and(|own| own.tip == other.tip) && !other.windows.is_empty();
        let mut logs: Vec<&ClusterSurvey> = own.into_iter().chain(self.clusters.iter().rfind(continues)).collect();
        let mut later = Vec::new();
        let latest = self.find(None, false, |_| true);
        match latest.or_else(|_| self.find(None, false, |survey| survey.store.cluster != self.target)) {
            Ok(latest) if latest.oldest_ms() <= restored.oldest_ms() => {}
            Ok(manual @ Source::Manual(_)) => later.push(manual),
            Ok(continuous) => logs.extend(self.survey_of(&continuous)),
            Err(_) => print_stderr("warning: erasures and bans in other clusters' backups will not be applied"),
        }
        logs.dedup_by_key(|survey| survey.store.history);
        later.extend(logs.into_iter().rev().map(|survey| Source::Continuous {
            store: survey.store.clone(),
            at_ms: u64::MAX,
        }));
        later
    }

    fn find(&self, at_ms: Option<u64>, is_named: bool, is_wanted: impl Fn(&ClusterSurvey) -> bool) -> Result<Source> {
        let manual = self.manual_source(at_ms.unwrap_or(u64::MAX));
        let manual_ms = manual.as_ref().ok().filter(|_| !is_named).map(Source::oldest_ms);
        let wanted: Vec<&ClusterSurvey> = self.clusters.iter().filter(|survey| is_wanted(survey)).collect();
        let mut windows: Vec<(&ClusterSurvey, Window)> = Vec::new();
        for survey in wanted.iter().copied() {
            let mut present = self.shards.clone();
            present.retain(|shard| shard.0 <= survey.shards);
            let own = survey.windows_with_data(&present);
            // A history is later than those that it continues, whatever their times.
            if at_ms.is_none() && !own.is_empty() {
                windows.retain(|(earlier, _)| earlier.tip != survey.tip);
            }
            windows.extend(own.into_iter().map(|window| (survey, window)));
        }
        let mut matching = windows.clone();
        matching.retain(|(_, window)| at_ms.is_none_or(|at_ms| window.contains(at_ms)));
        if let Some((survey, window)) = matching.iter().max_by_key(|(_, window)| window.until_ms) {
            let moment_ms = at_ms.unwrap_or(window.until_ms);
            let has_forked = at_ms.is_none() && wanted.iter().any(|other| survey.is_fork_of(other));
            let is_manual_later = manual_ms > Some(moment_ms);
            let is_misdated = manual_ms > Some(moment_ms + MAX_FUTURE_MS)
                && manual.as_ref().is_ok_and(|manual| is_behind(manual, survey));
            if is_manual_later && !has_forked && !is_misdated {
                return manual;
            }
            ensure!(
                !(has_forked
                    || is_misdated
                    || self.is_ambiguous(survey, &matching, manual_ms.filter(|_| at_ms.is_none()))),
                RejectionCode::BackupAmbiguous.because(format!(
                    "this location has several histories (see `backup list`). Choose one with --history, or a manual \
                     backup with --at or --name:{}",
                    describe(&matching)
                ))
            );
            self.check_shard_count(survey.shards)?;
            return Ok(Source::Continuous {
                store: survey.store.clone(),
                at_ms: moment_ms,
            });
        }
        // Next to a continuous backup, a time means that moment, unless it is from before all windows.
        let is_before_all = windows.iter().all(|(_, window)| at_ms < Some(window.from_ms));
        if !is_named && (windows.is_empty() || manual_ms == at_ms || (manual.is_ok() && is_before_all)) {
            return manual;
        }
        match at_ms {
            Some(at_ms) if !windows.is_empty() => bail!(RejectionCode::OutsideWindow.because(format!(
                "{} cannot be restored. These times can:{}",
                format_time(at_ms),
                describe(&windows)
            ))),
            _ => bail!(
                RejectionCode::BackupMissing
                    .because("that history has no restorable data in this location; see `backup list`")
            ),
        }
    }

    /// Whether the newest backup may not be the site's. A cluster that began empty does not continue an older backup,
    /// and one that ran beside another was a drill.
    fn is_ambiguous(&self, newest: &ClusterSurvey, all: &[(&ClusterSurvey, Window)], manual_ms: Option<u64>) -> bool {
        let began_empty = !newest.has_restored(&self.shards);
        let own = self.clusters.iter().filter(|survey| survey.tip == newest.tip);
        let has_data_since_ms = own.filter_map(|survey| survey.has_data_since_ms).min();
        let competes = |(other, window): &(&ClusterSurvey, Window)| {
            other.store.history != newest.store.history
                && (began_empty || other.root == newest.root || Some(window.until_ms) > has_data_since_ms)
        };
        let has_older_manual = manual_ms.is_some() && manual_ms < has_data_since_ms;
        all.iter().any(competes) || (began_empty && has_older_manual && newest.store.cluster == self.target)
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
            ([shard], _) => {
                bail!(RejectionCode::BackupMissing.because(format!("the location has no backup of shard {}", shard.0)))
            }
            _ => bail!(RejectionCode::BackupIncomplete.because(format!(
                "there is no backup of shards {}, so nothing was restored. Restore the others with --shard.",
                shard_ranges(&missing)
            ))),
        }
    }

    /// The number of shards decides which one owns an auction.
    fn check_shard_count(&self, theirs: u32) -> Result<()> {
        let ours = self.shard_count;
        ensure!(
            theirs == ours,
            RejectionCode::OtherCluster.because(format!(
                "the backup is from a cluster with {theirs} shards, but this one has {ours}"
            ))
        );
        Ok(())
    }
}

/// Whether a manual backup is behind a history's log in some shard, and ahead of it in none.
fn is_behind(manual: &Source, history: &ClusterSurvey) -> bool {
    let Source::Manual(backups) = manual else { return false };
    let mut order = backups
        .iter()
        .map(|(shard, backup)| Some(backup.1.index).cmp(&history.last_index(*shard)));
    order.clone().all(Ordering::is_le) && order.any(Ordering::is_lt)
}

fn describe(windows: &[(&ClusterSurvey, Window)]) -> String {
    let line = |(survey, window): &(&ClusterSurvey, Window)| {
        let (from, until) = (format_time(window.from_ms), format_time(window.until_ms));
        let origin = survey.origin.map(|origin| format!(" ({origin})")).unwrap_or_default();
        format!("\n  history {}: from {from} to {until}{origin}", survey.store.history)
    };
    windows.iter().map(line).collect()
}
