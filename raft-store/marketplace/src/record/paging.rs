//! Paging: a table can leave its records in an immutable tree, like an LSM tree's memtable over one sorted run.
//!
//! The table then holds an overlay: the records written since the last merge, and the names of the tree's records that
//! they replaced or deleted. A tree merged at revision R has exactly the live records with versions up to R, so a
//! version tells where a record is. The digest still covers all records.
//!
//! The table's owner does the I/O. It pages in what a commit refers to, applies the commit and pages the rest out
//! again. For a query it merges the table's reply with the tree's.

use super::{Change, Record, RecordCommit, RecordTable, RecordWrite};
use crate::job::{JOB_KIND, MARKER_KIND};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::String,
    sync::Arc,
    vec::Vec,
};
use auction::{DigestSum, Id};

/// Marks a show whose changes write jobs.
pub const ACTIVE_SHOW_KIND: &str = "active_show";
/// An auction's pending webhooks below cluster version 6.
const WEBHOOK_OUTBOX_KIND: &str = "webhook_outbox";
/// Marks where a log has yet to be compared with the continuous backup.
pub const BACKUP_FENCE_KIND: &str = "backup_fence";

/// Whether records of `kind` stay in memory. Auctions write jobs while bids wait, so that must need no I/O. The other
/// kinds are pending work too, which the leader lists often.
#[must_use]
pub fn is_resident(kind: &str) -> bool {
    matches!(
        kind,
        JOB_KIND | MARKER_KIND | ACTIVE_SHOW_KIND | WEBHOOK_OUTBOX_KIND | BACKUP_FENCE_KIND
    )
}

type Names = Arc<BTreeSet<String>>;

/// The tombstones of one tree: its records that were replaced or deleted later.
#[derive(Clone, Debug, Default)]
pub(super) struct Superseded {
    /// The tree's revision.
    revision: u64,
    by_kind: BTreeMap<String, BTreeMap<Id, Names>>,
    key_bytes: u64,
}

impl Superseded {
    fn at(revision: u64) -> Superseded {
        Superseded {
            revision,
            ..Superseded::default()
        }
    }

    /// Adds a record that is no longer current, if the tree has it.
    pub(super) fn note(&mut self, record: &Record) {
        if record.version <= self.revision && !is_resident(&record.kind) {
            let partitions = self.by_kind.entry(record.kind.clone()).or_default();
            let names = partitions.entry(record.partition.clone()).or_default();
            if Arc::make_mut(names).insert(record.name.clone()) {
                self.key_bytes += record.key_bytes();
            }
        }
    }

    fn names(&self, kind: &str, partition: &Id) -> Option<&Names> {
        self.by_kind.get(kind)?.get(partition)
    }
}

impl Record {
    fn key_bytes(&self) -> u64 {
        (self.kind.len() + self.partition.as_str().len() + self.name.len()) as u64
    }

    /// What the record adds to an overlay's size.
    pub(super) fn pageable_bytes(&self) -> u64 {
        if is_resident(&self.kind) {
            return 0;
        }
        self.key_bytes() + self.value.len() as u64
    }
}

impl RecordTable {
    /// Makes the records in memory an overlay of a tree. The arguments are what `merged_revision`, `superseded_keys`
    /// (as records of version 0) and `digest_sum` returned when the overlay was saved.
    #[must_use]
    pub fn into_overlay(mut self, merged_revision: u64, superseded: &[Record], digest_sum: DigestSum) -> RecordTable {
        self.sum = digest_sum;
        self.superseded = Superseded::at(merged_revision);
        for key in superseded {
            self.superseded.note(key);
        }
        self
    }

    /// The revision of the last merge.
    #[must_use]
    pub fn merged_revision(&self) -> u64 {
        self.superseded.revision
    }

    /// The sum of the digests of all current records, including those in the tree.
    #[must_use]
    pub fn digest_sum(&self) -> DigestSum {
        self.sum
    }

    /// The kinds, partitions and names of the tree's outdated records, in order.
    pub fn superseded_keys(&self) -> impl Iterator<Item = (&str, &Id, &str)> {
        self.superseded.by_kind.iter().flat_map(|(kind, partitions)| {
            partitions.iter().flat_map(move |(partition, names)| {
                names.iter().map(move |name| (kind.as_str(), partition, name.as_str()))
            })
        })
    }

    /// The size of the keys and values that the next merge takes out of memory.
    #[must_use]
    pub fn overlay_bytes(&self) -> u64 {
        self.pageable_bytes + self.superseded.key_bytes
    }

    /// The number of maps that the next merge takes out of memory. Each kind of each partition has its own.
    #[must_use]
    pub fn overlay_maps(&self) -> u64 {
        let pageable = self.by_kind.iter().filter(|(kind, _)| !is_resident(kind));
        let records: usize = pageable.map(|(_, partitions)| partitions.len()).sum();
        let tombstones: usize = self.superseded.by_kind.values().map(BTreeMap::len).sum();
        (records + tombstones) as u64
    }

    /// Adds a record of the snapshot that is being loaded. Only a resident one is kept in memory.
    pub fn load_stored(&mut self, record: Record) {
        if is_resident(&record.kind) {
            self.insert(record);
        } else {
            self.sum = self.sum.plus(&record.digest());
        }
    }

    /// Finishes loading a snapshot that was taken at `revision`.
    pub fn finish_loading(&mut self, revision: u64) {
        (self.revision, self.superseded) = (revision, Superseded::at(revision));
    }

    /// Declares that the current overlay is being merged into a new tree.
    pub fn begin_merge(&mut self) {
        self.superseded_in_next = Some(Superseded::at(self.revision));
    }

    /// Switches to the tree whose merge began at `revision`, and pages out what it holds. Returns the freed memory,
    /// for the caller to drop outside its lock, or `None` if no such merge began.
    pub fn finish_merge(&mut self, revision: u64) -> Option<RecordTable> {
        let next = self.superseded_in_next.take_if(|next| next.revision == revision)?;
        let mut freed = RecordTable {
            superseded: core::mem::replace(&mut self.superseded, next),
            ..RecordTable::default()
        };
        let paged_out = self.by_kind.iter_mut().filter(|(kind, _)| !is_resident(kind));
        freed.by_kind = paged_out
            .map(|(kind, all)| (kind.clone(), core::mem::take(all)))
            .collect();
        self.pageable_bytes = 0;
        let all = freed
            .by_kind
            .values()
            .flat_map(BTreeMap::values)
            .flat_map(BTreeMap::values);
        for record in all.filter(|record| record.version > revision) {
            self.link(record.clone());
        }
        Some(freed)
    }

    /// The names of one kind and partition whose records in the tree are outdated.
    #[must_use]
    pub fn superseded_names(&self, kind: &str, partition: &Id) -> Arc<BTreeSet<String>> {
        self.superseded.names(kind, partition).cloned().unwrap_or_default()
    }

    /// Whether the tree's record with this key is outdated.
    #[must_use]
    pub fn is_superseded(&self, kind: &str, partition: &Id, name: &str) -> bool {
        let names = self.superseded.names(kind, partition);
        names.is_some_and(|names| names.contains(name))
    }

    /// The writes of `commit` whose records may be paged out.
    pub fn writes_to_page_in<'a>(&'a self, commit: &'a RecordCommit) -> impl Iterator<Item = &'a RecordWrite> {
        commit.writes.iter().filter(move |write| {
            let (kind, partition) = write.target(&commit.partition);
            let is_known = || {
                self.get(kind, &partition, &write.name).is_some() || self.is_superseded(kind, &partition, &write.name)
            };
            !is_resident(kind) && (write.change == Change::Clear || !is_known())
        })
    }

    /// Runs `apply` with the tree's records `stored` in memory, except those that are outdated.
    pub fn with_paged_in<T>(&mut self, stored: Vec<Record>, apply: impl FnOnce(&mut RecordTable) -> T) -> T {
        let is_current = |record: &Record| !self.is_superseded(&record.kind, &record.partition, &record.name);
        let paged_in: Vec<_> = stored.into_iter().filter(is_current).map(Arc::new).collect();
        for record in &paged_in {
            self.link(record.clone());
        }
        let result = apply(self);
        for record in &paged_in {
            if !self.is_superseded(&record.kind, &record.partition, &record.name) {
                self.unlink(&record.kind, &record.partition, Some(&record.name));
            }
        }
        result
    }

    /// A copy of what the table knows about one kind, for reading it without a lock.
    #[must_use]
    pub fn copy_of_kind(&self, kind: &str) -> RecordTable {
        let mut copy = RecordTable::default();
        copy.by_kind
            .extend(self.by_kind.get(kind).map(|all| (String::from(kind), all.clone())));
        let superseded = self.superseded.by_kind.get(kind);
        copy.superseded
            .by_kind
            .extend(superseded.map(|all| (String::from(kind), all.clone())));
        copy
    }

    /// The record with this key, if it is in memory.
    #[must_use]
    pub fn get(&self, kind: &str, partition: &Id, name: &str) -> Option<&Arc<Record>> {
        self.partition(kind, partition)?.get(name)
    }
}
