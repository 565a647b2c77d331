//! The names of copies and tombstones, and what to upload, delete or restore in one directory. Pure.

use super::tree::DirectoryPair;
use crate::backup::ClusterId;
use proto::cluster::v1::MediaFile;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

pub(super) const TOMBSTONE: &str = "deleted";
/// Starts the name of a marker that cancels a tombstone. The name has no dot, so release 0.3.0 ignores it.
const KEPT: &str = "kept-";
/// Takes the place of the size in the name of a mutable file's copy.
const LATEST: &str = "latest";
/// A tombstone has a node's time and a restore point the cluster's. They may differ by this much.
const CLOCK_MARGIN_MS: u64 = 10_000;

/// Only manifests change after they are written.
pub(super) fn is_mutable(name: &str) -> bool {
    name.ends_with(".json")
}

/// The name of a file's copy. Given the file's key, it returns the copy's key.
pub(super) fn copy_name(name: &str, size: u64, keys: &str) -> String {
    match is_mutable(name) {
        true => format!("{name}.{LATEST}.{keys}"),
        false => format!("{name}.{size}.{keys}"),
    }
}

pub(super) fn tombstone_name(deleted_ms: u64, cluster: u64) -> String {
    format!("{TOMBSTONE}.{deleted_ms}.{cluster:016x}")
}

struct FileCopy<'a> {
    object: &'a MediaFile,
    /// The file's size, unless it is mutable.
    size: Option<u64>,
}

struct Tombstone<'a> {
    name: &'a str,
    deleted_ms: u64,
    cluster: u64,
}

impl Tombstone<'_> {
    /// The marker with which `cluster` says that it has the files in spite of this tombstone.
    fn kept_by(&self, cluster: u64) -> String {
        format!("{KEPT}{}-{:x}-{cluster:x}", self.deleted_ms, self.cluster)
    }
}

/// The objects in one directory of a backup. Those with unknown names are left alone.
#[derive(Default)]
struct Stored<'a> {
    /// By file name, newest first.
    copies: BTreeMap<&'a str, Vec<FileCopy<'a>>>,
    tombstones: Vec<Tombstone<'a>>,
    markers: BTreeSet<&'a str>,
}

impl<'a> Stored<'a> {
    fn parse(objects: &'a [MediaFile]) -> Stored<'a> {
        let mut stored = Stored::default();
        for object in objects {
            stored.add(object);
        }
        for copies in stored.copies.values_mut() {
            copies.sort_by_key(|copy| Reverse(copy.object.modified_ms));
        }
        stored
    }

    /// The tombstones, of any cluster, that `cluster` has not cancelled.
    fn uncancelled(&self, cluster: u64) -> impl Iterator<Item = &Tombstone<'a>> {
        let tombstones = self.tombstones.iter();
        tombstones.filter(move |tombstone| !self.markers.contains(tombstone.kept_by(cluster).as_str()))
    }

    fn add(&mut self, object: &'a MediaFile) -> Option<()> {
        if object.name.starts_with(KEPT) && !object.name.contains('.') {
            self.markers.insert(&object.name);
        }
        let (rest, last) = object.name.rsplit_once('.')?;
        let (name, number) = rest.rsplit_once('.')?;
        if name == TOMBSTONE {
            self.tombstones.push(Tombstone {
                name: &object.name,
                deleted_ms: number.parse().ok()?,
                cluster: u64::from_str_radix(last, 16).ok()?,
            });
        } else {
            let size = if number == LATEST {
                None
            } else {
                Some(number.parse().ok()?)
            };
            self.copies.entry(name).or_default().push(FileCopy { object, size });
        }
        Some(())
    }
}

/// What a cluster may delete from the backup.
pub struct Retention {
    pub(super) cluster: u64,
    /// The cluster can no longer be restored to a time before this.
    pub(super) horizon_ms: u64,
    /// The other clusters that have a continuous backup in the location. Their restore windows no longer advance, so
    /// they still need the files that they deleted.
    pub(super) other_clusters: BTreeSet<u64>,
    /// Those clusters may also need any file that was copied before this time, whoever has deleted it since.
    pub(super) shared_until_ms: u64,
}

impl Retention {
    fn has_expired(&self, stored: &Stored<'_>) -> bool {
        let is_old = |tombstone: &Tombstone<'_>| {
            tombstone.deleted_ms < self.horizon_ms && !self.other_clusters.contains(&tombstone.cluster)
        };
        let mut copies = stored.copies.values().flatten();
        stored.uncancelled(self.cluster).next().is_some()
            && stored.tombstones.iter().all(is_old)
            && copies.all(|copy| copy.object.modified_ms >= self.shared_until_ms)
    }
}

#[derive(Default, Debug)]
pub(super) struct BackupPlan {
    pub(super) upload: Vec<MediaFile>,
    /// Markers to write.
    pub(super) keep: Vec<String>,
    /// Objects to delete in this order. Tombstones come last, so that an interrupted deletion is resumed.
    pub(super) delete: Vec<String>,
}

/// Without `retention`, the plan has only uploads.
pub(super) fn plan_backup(pair: &DirectoryPair, keys: &str, retention: Option<&Retention>) -> BackupPlan {
    let (stored, mut plan) = (Stored::parse(&pair.backup), BackupPlan::default());
    for file in &pair.live {
        let copies = stored.copies.get(file.name.as_str()).map_or(&[][..], Vec::as_slice);
        let name = copy_name(&file.name, file.size, keys);
        let mut from_current = copies
            .iter()
            .map(|copy| copy.object)
            .skip_while(|copy| copy.name != name);
        match from_current.next() {
            Some(copy) if !is_mutable(&file.name) || copy.modified_ms >= file.modified_ms => {
                // Older copies have other content or other recipients.
                if retention.is_some_and(|retention| copy.modified_ms < retention.horizon_ms) {
                    plan.delete.extend(from_current.map(|older| older.name.clone()));
                }
            }
            _ => plan.upload.push(file.clone()),
        }
    }
    let Some(retention) = retention else { return plan };
    let cluster = retention.cluster;
    if let Some(written_ms) = pair.live.iter().map(|file| file.modified_ms).max() {
        // Files that are newer than this cluster's own tombstone were restored. Older ones are being deleted.
        let tombstones = stored.uncancelled(cluster);
        let obsolete = tombstones.filter(|tombstone| tombstone.cluster != cluster || written_ms > tombstone.deleted_ms);
        plan.keep.extend(obsolete.map(|tombstone| tombstone.kept_by(cluster)));
    } else if retention.has_expired(&stored) {
        let copies = stored.copies.values().flatten().map(|copy| copy.object.name.as_str());
        let tombstones = stored.tombstones.iter().map(|tombstone| tombstone.name);
        let names = copies.chain(stored.markers.iter().copied()).chain(tombstones);
        plan.delete.extend(names.map(String::from));
    }
    plan
}

/// Selects the deletions that a restore obeys. The default obeys none.
#[derive(Clone, Default, Debug)]
pub struct RestorePoint {
    /// The restored history with the restored time, then each history that it continues with the time of its end.
    pub lineage: Vec<(ClusterId, u64)>,
    /// Whether the live store records those deletions as its own, so that a restore of its cluster obeys them too.
    pub hands_on_deletions: bool,
}

impl RestorePoint {
    fn obeys(&self, tombstone: &Tombstone<'_>, stored: &Stored<'_>) -> bool {
        let deleted_ms = tombstone.deleted_ms.saturating_add(CLOCK_MARGIN_MS);
        let has_deleted = |(id, until_ms): &(ClusterId, u64)| id.0 == tombstone.cluster && deleted_ms < *until_ms;
        let has_kept = |(id, _): &(ClusterId, u64)| stored.markers.contains(tombstone.kept_by(id.0).as_str());
        self.lineage.iter().any(has_deleted) && !self.lineage.iter().any(has_kept)
    }
}

#[derive(Debug)]
pub(super) struct RestorePlan {
    pub(super) missing: Vec<MissingFile>,
    /// How many files the live store has already.
    pub(super) present: u64,
    /// The directory stays empty because of a tombstone.
    pub(super) is_deleted: bool,
}

/// A file to restore from the first of its copies that is readable.
#[derive(Debug)]
pub(super) struct MissingFile {
    pub(super) name: String,
    pub(super) copies: Vec<MediaFile>,
}

pub(super) fn plan_restore(pair: &DirectoryPair, point: &RestorePoint) -> RestorePlan {
    let stored = Stored::parse(&pair.backup);
    let obeyed = stored
        .tombstones
        .iter()
        .filter(|tombstone| point.obeys(tombstone, &stored));
    let deleted_ms = obeyed.map(|tombstone| tombstone.deleted_ms).max();
    let live: BTreeMap<&str, &MediaFile> = pair.live.iter().map(|file| (file.name.as_str(), file)).collect();
    let (mut missing, mut present) = (Vec::new(), 0);
    for (name, copies) in &stored.copies {
        let Some(newest) = copies.first().filter(|copy| Some(copy.object.modified_ms) > deleted_ms) else {
            continue;
        };
        let is_current = |file: &&MediaFile| match newest.size {
            Some(size) => size == file.size,
            None => file.modified_ms >= newest.object.modified_ms,
        };
        if live.get(name).is_some_and(is_current) {
            present += 1;
        } else {
            missing.push(MissingFile {
                name: (*name).to_owned(),
                copies: copies.iter().map(|copy| copy.object.clone()).collect(),
            });
        }
    }
    RestorePlan {
        is_deleted: deleted_ms.is_some() && missing.is_empty() && live.is_empty(),
        missing,
        present,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Files as (name, modification time). All have 9 bytes.
    type Files<'a> = &'a [(&'a str, u64)];

    fn pair(live: Files<'_>, backup: Files<'_>) -> DirectoryPair {
        let [live, backup] = [live, backup].map(|files| {
            let file = |(name, modified_ms): &(&str, u64)| MediaFile {
                name: (*name).to_owned(),
                size: 9,
                modified_ms: *modified_ms,
            };
            files.iter().map(file).collect()
        });
        let path = String::new();
        DirectoryPair { path, live, backup }
    }

    /// Cluster 1's plan as `+UPLOAD MARKER -DELETE`. The horizon is 100, and cluster 2 has a backup that ends at 3.
    fn steps(live: Files<'_>, backup: Files<'_>) -> String {
        let retention = Retention {
            cluster: 1,
            horizon_ms: 100,
            shared_until_ms: 3,
            other_clusters: [2].into(),
        };
        let plan = plan_backup(&pair(live, backup), "k", Some(&retention));
        let uploads = plan.upload.iter().map(|file| format!("+{}", file.name));
        let steps: Vec<String> = uploads
            .chain(plan.keep.clone())
            .chain(plan.delete.iter().map(|name| format!("-{name}")))
            .collect();
        steps.join(" ")
    }

    #[test]
    fn only_new_and_changed_files_are_uploaded() {
        assert_eq!(steps(&[("a.ts", 5)], &[]), "+a.ts");
        // As after a restore, which renews the modification time.
        assert_eq!(steps(&[("a.ts", 500)], &[("a.ts.9.k", 6)]), "");
        assert_eq!(steps(&[("a.ts", 5)], &[("a.ts.8.k", 6)]), "+a.ts");
        assert_eq!(steps(&[("a.ts", 5)], &[("a.ts.9.plain", 6)]), "+a.ts");
        assert_eq!(steps(&[("m.json", 5)], &[("m.json.latest.k", 6)]), "");
        assert_eq!(steps(&[("m.json", 7)], &[("m.json.latest.k", 6)]), "+m.json");
    }

    #[test]
    fn a_superseded_copy_stays_for_the_retention_period() {
        let with_current_at = |ms| steps(&[("a.ts", 5)], &[("a.ts.9.plain", 6), ("a.ts.9.k", ms)]);
        assert_eq!(with_current_at(100), "");
        assert_eq!(with_current_at(99), "-a.ts.9.plain");
        assert_eq!(with_current_at(5), "", "a newer copy belongs to another backup");
    }

    #[test]
    fn only_an_expired_tombstone_deletes_copies() {
        let copy = ("a.ts.9.k", 6);
        assert_eq!(steps(&[], &[copy]), "");
        assert_eq!(steps(&[], &[copy, ("deleted.100.1", 0)]), "");
        assert_eq!(steps(&[], &[("deleted.99.1", 0), copy]), "-a.ts.9.k -deleted.99.1");
        assert_eq!(steps(&[], &[copy, ("deleted.9.1", 0), ("deleted.100.1", 0)]), "");
        assert_eq!(steps(&[], &[copy, ("deleted.9.2", 0)]), "", "cluster 2 may be restored");
        assert_eq!(steps(&[("a.ts", 5)], &[copy, ("deleted.9.1", 0)]), "");
        assert_eq!(
            steps(&[], &[("a.ts.9.k", 2), ("deleted.9.1", 0)]),
            "",
            "cluster 2 has it too"
        );
        let manual = plan_backup(&pair(&[], &[copy, ("deleted.9.1", 0)]), "k", None);
        assert!(manual.delete.is_empty());
    }

    #[test]
    fn a_cluster_that_has_the_files_cancels_a_tombstone_for_itself() {
        let (copy, foreign, kept) = (("a.ts.9.k", 6), ("deleted.9.3", 0), ("kept-9-3-1", 0));
        assert_eq!(steps(&[("a.ts", 10)], &[copy, ("deleted.9.1", 0)]), "kept-9-1-1");
        assert_eq!(steps(&[("a.ts", 5)], &[copy, foreign]), "kept-9-3-1");
        assert_eq!(steps(&[("a.ts", 5)], &[copy, foreign, kept]), "");
        assert_eq!(
            steps(&[], &[copy, foreign, kept]),
            "",
            "the file is on another node, or lost"
        );
        let all = "-a.ts.9.k -kept-9-3-1 -deleted.9.3 -deleted.20.1";
        assert_eq!(steps(&[], &[copy, foreign, kept, ("deleted.20.1", 0)]), all);
    }

    fn missing(live: Files<'_>, backup: Files<'_>, lineage: &[(u64, u64)]) -> usize {
        let point = RestorePoint {
            lineage: lineage.iter().map(|(id, ms)| (ClusterId(*id), *ms)).collect(),
            hands_on_deletions: false,
        };
        plan_restore(&pair(live, backup), &point).missing.len()
    }

    #[test]
    fn a_restore_obeys_only_the_tombstones_of_its_own_history() {
        let (copy, deleted, now) = (("a.ts.9.k", 6), ("deleted.50.1", 50), u64::MAX);
        assert_eq!(missing(&[], &[copy, deleted], &[(2, now)]), 1);
        assert_eq!(
            missing(&[], &[copy, deleted], &[(2, now), (1, 40)]),
            1,
            "deleted after the branch"
        );
        assert_eq!(missing(&[], &[copy, deleted], &[(2, now), (1, 20_000)]), 0);
        assert_eq!(missing(&[], &[copy, deleted, ("kept-50-1-1", 0)], &[(1, now)]), 1);
        assert_eq!(missing(&[], &[copy, deleted, ("kept-50-1-2", 0)], &[(1, now)]), 0);
    }

    #[test]
    fn a_restore_skips_what_is_present_or_was_deleted_by_then() {
        let count = |live: Files<'_>, backup: Files<'_>, at_ms: Option<u64>| {
            missing(live, backup, at_ms.map(|ms| (1, ms)).as_slice())
        };
        assert_eq!(count(&[("a.ts", 1)], &[("a.ts.9.k", 6), ("README", 6)], None), 0);
        assert_eq!(count(&[("a.ts", 1)], &[("a.ts.9.k", 6), ("a.ts.8.k", 7)], None), 1);
        assert_eq!(count(&[("m.json", 5)], &[("m.json.latest.k", 6)], None), 1);
        assert_eq!(count(&[("m.json", 6)], &[("m.json.latest.k", 6)], None), 0);
        let deleted = [("a.ts.9.k", 6), ("deleted.50.1", 50)];
        for (at_ms, restored) in [(None, 1), (Some(40), 1), (Some(10_050), 1), (Some(10_051), 0)] {
            assert_eq!(count(&[], &deleted, at_ms), restored, "at {at_ms:?}");
        }
    }
}
