//! The names of copies and tombstones, and what to upload, delete or restore in one directory. Pure.

use super::tree::DirectoryPair;
use proto::cluster::v1::MediaFile;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

const TOMBSTONE: &str = "deleted";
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

/// The objects in one directory of a backup. Those with unknown names are left alone.
#[derive(Default)]
struct Stored<'a> {
    /// By file name, newest first.
    copies: BTreeMap<&'a str, Vec<FileCopy<'a>>>,
    tombstones: Vec<Tombstone<'a>>,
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

    fn add(&mut self, object: &'a MediaFile) -> Option<()> {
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
    /// The retention period has passed for everything before this time.
    pub(super) horizon_ms: u64,
    /// The other clusters that have a continuous backup in the location. Their restore windows no longer advance, so
    /// they still need the files that they deleted.
    pub(super) other_clusters: BTreeSet<u64>,
}

impl Retention {
    fn has_expired(&self, tombstone: &Tombstone<'_>) -> bool {
        tombstone.deleted_ms < self.horizon_ms && !self.other_clusters.contains(&tombstone.cluster)
    }
}

#[derive(Default, Debug)]
pub(super) struct BackupPlan {
    pub(super) upload: Vec<MediaFile>,
    /// Objects to delete in this order. Tombstones come last, so that an interrupted deletion is resumed.
    pub(super) delete: Vec<String>,
}

/// Without `retention`, no copy is deleted.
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
    let written_ms = pair.live.iter().map(|file| file.modified_ms).max();
    let is_expired = |tombstone| retention.is_some_and(|retention| retention.has_expired(tombstone));
    let expires = written_ms.is_none() && !stored.tombstones.is_empty() && stored.tombstones.iter().all(is_expired);
    if expires {
        let copies = stored.copies.values().flatten();
        plan.delete.extend(copies.map(|copy| copy.object.name.clone()));
    }
    // Files that are newer than their tombstone were restored.
    let tombstones = stored.tombstones.iter();
    let obsolete = tombstones.filter(|tombstone| expires || written_ms > Some(tombstone.deleted_ms));
    plan.delete.extend(obsolete.map(|tombstone| tombstone.name.to_owned()));
    plan
}

/// A file to restore from the first of its copies that is readable.
#[derive(Debug)]
pub(super) struct MissingFile {
    pub(super) name: String,
    pub(super) copies: Vec<MediaFile>,
}

/// Returns the files that the live store lacks, and how many it has. Those deleted before `at_ms` are left out.
pub(super) fn plan_restore(pair: &DirectoryPair, at_ms: Option<u64>) -> (Vec<MissingFile>, u64) {
    let stored = Stored::parse(&pair.backup);
    let deleted_ms = stored.tombstones.iter().map(|tombstone| tombstone.deleted_ms).max();
    let deleted_ms = deleted_ms.filter(|ms| Some(ms.saturating_add(CLOCK_MARGIN_MS)) < at_ms);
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
    (missing, present)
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

    /// The plan as `+UPLOAD -DELETE`. The horizon is 100, and cluster 2 has a backup too.
    fn steps(live: Files<'_>, backup: Files<'_>) -> String {
        let retention = Retention {
            horizon_ms: 100,
            other_clusters: [2].into(),
        };
        let plan = plan_backup(&pair(live, backup), "k", Some(&retention));
        let uploads = plan.upload.iter().map(|file| format!("+{}", file.name));
        let steps: Vec<String> = uploads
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
        assert_eq!(steps(&[("a.ts", 10)], &[copy, ("deleted.9.2", 0)]), "-deleted.9.2");
        let manual = plan_backup(&pair(&[], &[copy, ("deleted.9.1", 0)]), "k", None);
        assert!(manual.delete.is_empty());
    }

    #[test]
    fn a_restore_skips_what_is_present_or_was_deleted_by_then() {
        let count = |live: Files<'_>, backup: Files<'_>, at_ms| plan_restore(&pair(live, backup), at_ms).0.len();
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
