//! Compares the two copies of a backup's objects and replaces a missing or corrupt one, like a RAID patrol read.
//!
//! It needs no secret key. A node runs it in the background, and `backup verify` without the repairs.
//! `continuous::patrol` selects the objects.

use super::manifest::decode_manifest_of;
use super::redundancy::{MAX_OBJECT_BYTES, join_copies, second_copy};
use super::store::MANIFEST;
use super::{BackupError, BackupStore, ClusterManifest, checked_json};
use crate::location::SpaceReserve;
use bytes::Bytes;
use futures_util::future::try_join_all;
use object_store::path::Path;
use object_store::{Error, ObjectStoreExt as _};
use raft_store::metrics::DamageKind;
use serde::Serialize;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// An object costs one unit of a budget, and one more for each of this many bytes.
const BYTES_PER_UNIT: u64 = 64 << 10;
/// The units that are read between two pauses.
const UNITS_PER_BATCH: u64 = 16;
const MAX_EXAMPLES: usize = 100;

/// Which objects a pass reads, and what it does about damage. The default reads all, and changes nothing.
#[derive(Clone, Default)]
pub struct PatrolOptions {
    /// Enables the repairs, which leave this much space free.
    pub repairs: Option<SpaceReserve>,
    pub selection: Selection,
    /// An object that was stored before this time had both copies, so the lack of its second is damage. A later one may
    /// be from release 0.5.0, or from an interrupted upload.
    pub paired_before_ms: u64,
    /// The pause after each batch.
    pub pause: Duration,
    /// Retention holds it too, so that an object that it is deleting is not taken for a damaged one.
    pub retention_lock: Arc<Mutex<()>>,
}

/// Which of the objects are read although their listing shows nothing wrong.
#[derive(Clone, Copy, Default)]
pub enum Selection {
    #[default]
    All,
    None,
    /// As many as the budget allows. Consecutive numbers select all objects in turn, so no cursor is stored.
    Round(u64),
}

/// The part of a set of objects that one pass reads.
#[derive(Clone, Copy)]
pub(super) struct Slice {
    /// `None` for no object.
    round: Option<u64>,
    /// A power of two, so that the slices of a growing set nest.
    count: u64,
}

impl Slice {
    pub(super) fn new(selection: Selection, units: u64, budget: u64) -> Slice {
        let (round, count) = match selection {
            Selection::All => (Some(0), 1),
            Selection::None => (None, 1),
            Selection::Round(round) => (Some(round), units.div_ceil(budget).next_power_of_two()),
        };
        Slice { round, count }
    }

    pub(super) fn contains(self, name: &impl ToString) -> bool {
        let hash = || u64::from(crc32c::crc32c(name.to_string().as_bytes()));
        self.round
            .is_some_and(|round| hash() % self.count == round % self.count)
    }

    /// True once in each turn through the slices, and at least once in `max_rounds`.
    pub(super) fn begins_turn(self, max_rounds: u64) -> bool {
        let period = self.count.min(max_rounds);
        self.round.is_some_and(|round| round.is_multiple_of(period))
    }
}

pub(super) fn units(bytes: u64) -> u64 {
    1 + bytes / BYTES_PER_UNIT
}

/// A number of objects, and what is wrong with the first of them.
#[derive(Default, Debug, Serialize)]
pub struct Findings {
    pub count: u64,
    pub examples: Vec<String>,
}

impl Findings {
    fn add(&mut self, finding: String) {
        self.count += 1;
        if self.examples.len() < MAX_EXAMPLES {
            self.examples.push(finding);
        }
    }
}

/// What a pass has found.
#[derive(Default, Debug, Serialize)]
pub struct PatrolReport {
    /// The objects of which only one copy is intact.
    pub damaged: Findings,
    /// The objects that have no second copy, and may never have had one.
    pub unpaired: Findings,
    /// The objects of which no copy is intact.
    pub lost: Findings,
    /// How many of the `damaged` have two intact copies again.
    #[serde(skip)]
    pub repaired: u64,
    #[serde(skip)]
    pub written_bytes: u64,
}

/// Returns `Corrupt` unless the bytes are those of the object.
type Check = Box<dyn Fn(Bytes) -> Result<(), BackupError> + Send + Sync>;

/// An object to read.
pub(super) struct Target {
    path: Path,
    listed_bytes: u64,
    check: Check,
}

impl Target {
    pub(super) fn new<T>(
        path: Path,
        listed_bytes: u64,
        decode: impl Fn(Bytes) -> Result<T, BackupError> + Send + Sync + 'static,
    ) -> Target {
        Target {
            path,
            listed_bytes,
            check: Box::new(move |bytes| decode(bytes).map(drop)),
        }
    }

    /// An object whose name says everything.
    pub(super) fn empty(path: Path) -> Target {
        Target::new(path, 0, Ok)
    }
}

/// An object of which no copy is intact.
pub(super) struct Unreadable {
    pub(super) path: Path,
    pub(super) error: BackupError,
}

enum Condition {
    Intact,
    OneCopy {
        /// The other copy.
        path: Path,
        problem: String,
        is_damage: bool,
        /// The size of its replacement, if one was written.
        written_bytes: Option<u64>,
    },
    Unreadable(Unreadable),
}

/// One pass.
pub(super) struct Patrol<'a> {
    location: &'a BackupStore,
    pub(super) options: &'a PatrolOptions,
    pub(super) report: PatrolReport,
}

impl<'a> Patrol<'a> {
    pub(super) fn new(location: &'a BackupStore, options: &'a PatrolOptions) -> Patrol<'a> {
        Patrol {
            location,
            options,
            report: PatrolReport::default(),
        }
    }

    /// Reads both copies of each target. The caller decides whether an unreadable one is lost, or has just expired.
    pub(super) async fn inspect(
        &mut self,
        targets: &mut (dyn Iterator<Item = Target> + Send),
    ) -> Result<Vec<Unreadable>, BackupError> {
        let mut unreadable = Vec::new();
        loop {
            let mut batch = Vec::new();
            let mut batch_units = 0;
            while batch_units < UNITS_PER_BATCH
                && let Some(target) = targets.next()
            {
                batch_units += units(target.listed_bytes);
                batch.push(self.inspect_one(target));
            }
            if batch.is_empty() {
                return Ok(unreadable);
            }
            let retention = self.options.retention_lock.lock().await;
            let conditions = try_join_all(batch).await?;
            drop(retention);
            unreadable.extend(conditions.into_iter().filter_map(|condition| self.record(condition)));
            if !self.options.pause.is_zero() {
                tokio::time::sleep(self.options.pause * batch_units as u32 / UNITS_PER_BATCH as u32).await;
            }
        }
    }

    /// Inspects the parts and then the manifest of the shard backup or checkpoint `name` in `parent`.
    pub(super) async fn inspect_backup(
        &mut self,
        parent: &BackupStore,
        name: &str,
    ) -> Result<Vec<Unreadable>, BackupError> {
        let directory = parent.path(name);
        let parts = match parent.manifest(name).await {
            Ok(manifest) => manifest.parts,
            Err(BackupError::Missing(_) | BackupError::Corrupt(_)) => Vec::new(),
            Err(error) => return Err(error),
        };
        let mut targets = Vec::new();
        for part in parts {
            let path = directory.clone().join(part.name.as_str());
            targets.push(Target::new(path, part.bytes, move |bytes| part.check(bytes)));
        }
        let name = name.to_owned();
        let decode = move |bytes: Bytes| decode_manifest_of(&name, &bytes);
        targets.push(Target::new(directory.join(MANIFEST), 0, decode));
        self.inspect(&mut targets.into_iter()).await
    }

    pub(super) fn record_lost(&mut self, object: &Unreadable) {
        DamageKind::Backup.count_found();
        self.report.lost.add(describe(&object.path, &object.error));
    }

    fn record(&mut self, condition: Condition) -> Option<Unreadable> {
        match condition {
            Condition::Intact => {}
            Condition::Unreadable(object) => return Some(object),
            Condition::OneCopy {
                path,
                problem,
                is_damage,
                written_bytes,
            } => {
                self.report.written_bytes += written_bytes.unwrap_or(0);
                if !is_damage {
                    self.report.unpaired.add(path.to_string());
                    return None;
                }
                DamageKind::Backup.count_found();
                if written_bytes.is_some() {
                    self.report.repaired += 1;
                    DamageKind::Backup.count_repaired();
                }
                self.report.damaged.add(problem);
            }
        }
        None
    }

    async fn inspect_one(&self, target: Target) -> Result<Condition, BackupError> {
        let second_path = second_copy(&target.path);
        let first = self.read(&target.path, &target).await;
        let second = self.read(&second_path, &target).await;
        let (intact_path, bytes, path, error) = match (first, second) {
            (Ok(_), Ok(_)) => return Ok(Condition::Intact),
            (Ok(bytes), Err(error)) => (&target.path, bytes, &second_path, error),
            (Err(error), Ok(bytes)) => (&second_path, bytes, &target.path, error),
            (Err(error @ BackupError::Store(_)), _) | (_, Err(error @ BackupError::Store(_))) => return Err(error),
            (Err(BackupError::Missing(_)), Err(error)) | (Err(error), Err(_)) => {
                let path = target.path;
                return Ok(Condition::Unreadable(Unreadable { path, error }));
            }
        };
        let is_damage = match &error {
            // A bad sector fails every read of one copy, and an outage those of the other too.
            BackupError::Store(_) => {
                if self.read(path, &target).await.is_ok() {
                    return Ok(Condition::Intact);
                }
                self.read(intact_path, &target).await?;
                true
            }
            BackupError::Missing(_) if *path == second_path => self.was_paired(intact_path).await?,
            _ => true,
        };
        Ok(Condition::OneCopy {
            problem: describe(path, &error),
            is_damage,
            written_bytes: self.repair(path, bytes).await?,
            path: path.clone(),
        })
    }

    async fn read(&self, copy: &Path, target: &Target) -> Result<Bytes, BackupError> {
        let bytes = self.location.read_copy(copy, MAX_OBJECT_BYTES).await?;
        (target.check)(bytes.clone()).map(|()| bytes)
    }

    async fn was_paired(&self, first: &Path) -> Result<bool, BackupError> {
        if self.options.paired_before_ms == 0 {
            return Ok(false);
        }
        let stored_ms = self.location.store.head(first).await?.last_modified.timestamp_millis();
        Ok(u64::try_from(stored_ms).is_ok_and(|ms| ms < self.options.paired_before_ms))
    }

    /// Returns the size of the copy if it has written it. A key that may neither overwrite nor delete cannot.
    async fn repair(&self, path: &Path, bytes: Bytes) -> Result<Option<u64>, BackupError> {
        let Some(reserve) = self.options.repairs.clone() else {
            return Ok(None);
        };
        let size = bytes.len() as u64;
        super::run_blocking(move || Ok(reserve.check(size)?)).await?;
        let store = &self.location.store;
        match store.put(path, bytes.clone().into()).await {
            Err(Error::AlreadyExists { .. } | Error::PermissionDenied { .. }) => {}
            written => return Ok(written.map(|_| Some(size))?),
        }
        match self.location.delete_all(vec![path.clone()]).await {
            Err(error) if error.is_denied() => return Ok(None),
            deleted => deleted?,
        }
        store.put(path, bytes.into()).await?;
        Ok(Some(size))
    }
}

fn describe(path: &Path, error: &BackupError) -> String {
    match error {
        BackupError::Missing(_) => format!("{path} is missing"),
        error => format!("{path}: {}", error.reason()),
    }
}

impl BackupStore {
    /// Compares the copies of the manual backup `name`, and changes nothing.
    #[erased::boxed]
    pub async fn compare_copies(&self, name: &str) -> Result<PatrolReport, BackupError> {
        let files = join_copies(self.store.list(Some(&self.path(name))), Some).await?;
        // One command writes all of them, so either all or none have a second copy.
        let has_pairs = files.values().any(|listed| listed.is_pair);
        let options = PatrolOptions {
            paired_before_ms: if has_pairs { u64::MAX } else { 0 },
            ..PatrolOptions::default()
        };
        let mut patrol = Patrol::new(self, &options);
        for object in patrol.inspect_backup(self, name).await? {
            patrol.record_lost(&object);
        }
        Ok(patrol.report)
    }

    /// Like `compare_copies`, for the manifests of the `backup --all` runs.
    #[erased::boxed]
    pub async fn compare_cluster_manifests(&self) -> Result<PatrolReport, BackupError> {
        let paths = self.cluster_manifests().await?.into_iter();
        let mut targets = paths.map(|path| Target::new(path, 0, checked_json::decode::<ClusterManifest>));
        let options = PatrolOptions::default();
        let mut patrol = Patrol::new(self, &options);
        patrol.inspect(&mut targets).await?;
        Ok(patrol.report)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_round_keeps_to_its_budget_and_a_turn_misses_nothing() {
        let names: Vec<String> = (0..10_000).map(|number| format!("0-{number:032x}")).collect();
        let mut unread = names.len();
        for round in 77..77 + 16 {
            let slice = Slice::new(Selection::Round(round), names.len() as u64, 1_000);
            let read = names.iter().filter(|name| slice.contains(name)).count();
            assert!(read <= 1_000, "{read}");
            unread -= read;
        }
        assert_eq!(unread, 0);
    }
}
