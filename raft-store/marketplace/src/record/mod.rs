//! A table of versioned, opaque records with compare-and-swap, like etcd's keys.
//!
//! The edge stores shows, follows, checkouts and the like here, and owns their formats and rules. Replicas only compare
//! versions, so a new kind of record needs no new log format.
//!
//! A record's key is its kind, its partition and its name. The partition selects the shard, and one commit can change
//! several records of a partition atomically. Versions come from one counter per shard, so a record that is deleted and
//! created again never repeats a version.
//!
//! A write may name another partition of the same shard ([`RecordWrite::in_partition`]).
//!
//! A table holds all its records, unless its owner pages them out to a tree (`paging`).

mod paging;
mod scan;

pub use paging::{ACTIVE_SHOW_KIND, BACKUP_FENCE_KIND, is_resident};
pub use scan::{KeyScan, KeySource, ScanKey};

use crate::{
    digest_map::FieldHasher,
    job::{JOB_KIND, JobIndex},
};
use alloc::{collections::BTreeMap, string::String, sync::Arc, vec::Vec};
use auction::{DigestSum, Id};
use core::ops::Bound;
use paging::Superseded;
use sha2::{Digest, Sha256};

/// Maximum size of a value.
pub const MAX_VALUE_BYTES: usize = 64 * 1024;
/// A list ends with the record that takes it past this size.
pub const MAX_LIST_BYTES: usize = 256 * 1024;

/// A stored record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record {
    /// The format of the value, such as `show`.
    pub kind: String,
    /// The id that selects the shard.
    pub partition: Id,
    /// Distinguishes the records of one kind and partition. May be empty.
    pub name: String,
    /// The revision of the commit that wrote the record. Never 0.
    pub version: u64,
    /// The value, which replicas do not interpret.
    pub value: Arc<[u8]>,
}

impl Record {
    /// The kind, partition and name, by which records are ordered.
    #[must_use]
    pub fn key(&self) -> (&str, &str, &str) {
        (&self.kind, self.partition.as_str(), &self.name)
    }

    /// The record's term in the table's digest.
    #[must_use]
    pub fn digest(&self) -> [u8; 32] {
        let mut key = FieldHasher::default();
        for part in [&self.kind, self.partition.as_str(), &self.name] {
            key.part(part, self.version);
        }
        let hasher = Sha256::new().chain_update(key.finish());
        hasher.chain_update(&self.value).finalize().into()
    }
}

/// What a write does.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Change {
    /// Creates or replaces the record.
    Put(Arc<[u8]>),
    /// Deletes the record if it exists.
    Delete,
    /// Deletes all of the partition's records of this kind.
    Clear,
}

/// One write of a commit.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecordWrite {
    /// The record's kind, or `KIND@PARTITION` for a record outside the commit's partition.
    pub kind: String,
    /// The record's name.
    pub name: String,
    /// The version that the record must have. 0 means that it must not exist.
    pub if_version: Option<u64>,
    /// The change.
    pub change: Change,
}

impl RecordWrite {
    /// Directs the write to another partition than its commit's, which the caller must know to be in the same shard.
    /// That partition's watchers are not notified.
    #[must_use]
    pub fn in_partition(mut self, partition: &Id) -> RecordWrite {
        self.kind = alloc::format!("{}@{partition}", self.kind);
        self
    }

    /// The kind and the partition of the record, in a commit to `default`.
    #[must_use]
    pub fn target(&self, default: &Id) -> (&str, Id) {
        let parts = self.kind.split_once('@');
        let named = parts.and_then(|(kind, partition)| Some((kind, Id::parse(partition)?)));
        named.unwrap_or_else(|| (self.kind.as_str(), default.clone()))
    }

    /// The bytes of its key and value.
    #[must_use]
    pub fn size(&self) -> usize {
        let value = match &self.change {
            Change::Put(value) => value.len(),
            Change::Delete | Change::Clear => 0,
        };
        self.kind.len() + self.name.len() + value
    }
}

/// Writes that are applied together, or not at all if a version differs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecordCommit {
    /// The partition of every write that names none.
    pub partition: Id,
    /// The writes, in order. A record may have several. All conditions refer to the state before the first write.
    pub writes: Vec<RecordWrite>,
}

/// A read of one partition's records of one kind.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecordQuery {
    /// The records' kind.
    pub kind: String,
    /// The records' partition.
    pub partition: Id,
    /// Which of them to return.
    pub select: Selection,
}

/// The records that a query returns.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Selection {
    /// The record with this name.
    Name(String),
    /// Records in the order of their names. Without any (`limit` 0), the reply has only the total.
    Range {
        /// Start after this name, in the direction of the range.
        after: Option<String>,
        /// Maximum number of records.
        limit: u32,
        /// Start from the last name.
        descending: bool,
    },
}

/// A request to a shard's leader.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RecordRequest {
    /// A linearizable read.
    Query(RecordQuery),
    /// A read of the leader's replica without a quorum round. A deposed leader can return stale records.
    LeaderQuery(RecordQuery),
    /// A conditional write.
    Commit(RecordCommit),
}

/// The reply to a `RecordRequest`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RecordReply {
    /// A query's records.
    pub records: Vec<Record>,
    /// The number of records of a range's kind and partition. Zero for a lookup by name, which does not count them.
    pub total: u64,
    /// A range ended early at `MAX_LIST_BYTES`.
    pub truncated: bool,
    /// A commit was applied.
    pub committed: bool,
}

impl RecordReply {
    /// The first `limit` of `records`, or fewer if they exceed `MAX_LIST_BYTES`. The caller sets `total`.
    #[must_use]
    pub fn page(records: impl Iterator<Item = Record>, limit: u32) -> RecordReply {
        let (mut reply, mut bytes) = (RecordReply::default(), 0);
        for record in records.take(limit as usize) {
            if bytes > MAX_LIST_BYTES {
                reply.truncated = true;
                break;
            }
            bytes += record.name.len() + record.value.len();
            reply.records.push(record);
        }
        reply
    }

    /// Combines the replies to one query from two disjoint sets of records.
    #[must_use]
    pub fn merge(mut self, other: RecordReply, select: &Selection) -> RecordReply {
        let (limit, descending) = match select {
            Selection::Name(_) => (1, false),
            Selection::Range { limit, descending, .. } => (*limit, *descending),
        };
        self.records.extend(other.records);
        self.records.sort_by(|a, b| a.name.cmp(&b.name));
        if descending {
            self.records.reverse();
        }
        let mut reply = RecordReply::page(self.records.into_iter(), limit);
        reply.truncated |= (self.truncated || other.truncated) && reply.records.len() < limit as usize;
        reply.total = self.total + other.total;
        reply
    }
}

/// The jobs that a runner can start.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DueJobs {
    /// The first due jobs of each queue.
    pub jobs: Vec<Record>,
    /// The Unix time at which the next job becomes due.
    pub next_due_ms: Option<u64>,
}

type ByName = BTreeMap<String, Arc<Record>>;

/// A shard's records.
#[derive(Clone, Debug, Default)]
pub struct RecordTable {
    by_kind: BTreeMap<String, BTreeMap<Id, ByName>>,
    revision: u64,
    sum: DigestSum,
    jobs: JobIndex,
    job_writes: u64,
    /// The size of the records in memory that are not resident.
    pageable_bytes: u64,
    /// The outdated records of the tree that holds the paged-out records.
    superseded: Superseded,
    /// The same for a tree that is being written.
    superseded_in_next: Option<Superseded>,
}

impl RecordTable {
    /// Rebuilds the table from a snapshot.
    #[must_use]
    pub fn from_snapshot(revision: u64, records: Vec<Record>) -> RecordTable {
        let mut table = RecordTable {
            revision,
            ..RecordTable::default()
        };
        records.into_iter().for_each(|record| table.insert(record));
        table
    }

    /// The number of commits applied.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// All records in memory, by kind, partition and name.
    pub fn iter(&self) -> impl Iterator<Item = &Record> {
        self.by_kind.keys().flat_map(|kind| self.of_kind(kind))
    }

    /// All records of one kind in memory, by partition and name.
    pub fn of_kind<'a>(&'a self, kind: &str) -> impl Iterator<Item = &'a Record> + use<'a> {
        let partitions = self.by_kind.get(kind).into_iter().flat_map(BTreeMap::values);
        partitions.flat_map(BTreeMap::values).map(Arc::as_ref)
    }

    /// Up to `limit` jobs of each queue that are due at `now_ms`.
    #[must_use]
    pub fn due_jobs(&self, now_ms: u64, limit: usize) -> DueJobs {
        let record =
            |(partition, name): (&Id, &str)| Some(Record::clone(self.partition(JOB_KIND, partition)?.get(name)?));
        DueJobs {
            jobs: self.jobs.due(now_ms, limit).filter_map(record).collect(),
            next_due_ms: self.jobs.next_due_ms(now_ms, limit),
        }
    }

    /// A local counter that changes whenever a commit writes or deletes a job or an active show's marker.
    #[must_use]
    pub fn job_writes(&self) -> u64 {
        self.job_writes
    }

    /// A checksum that replicas compare. Zero for a table that was never written.
    #[must_use]
    pub fn digest(&self) -> [u8; 32] {
        let mut revision = [0; 32];
        revision[..8].copy_from_slice(&self.revision.to_le_bytes());
        self.sum.plus(&revision).0
    }

    /// Executes a query on the records in memory.
    #[must_use]
    pub fn query(&self, query: &RecordQuery) -> RecordReply {
        let Some(all) = self.partition(&query.kind, &query.partition) else {
            return RecordReply::default();
        };
        let mut reply = match &query.select {
            Selection::Name(name) => return page(all.get(name).into_iter(), 1),
            Selection::Range {
                after,
                limit,
                descending,
            } => {
                let start = after.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
                if *descending {
                    let range = all.range::<str, _>((Bound::Unbounded, start));
                    page(range.rev().map(|(_, record)| record), *limit)
                } else {
                    let range = all.range::<str, _>((start, Bound::Unbounded));
                    page(range.map(|(_, record)| record), *limit)
                }
            }
        };
        reply.total = all.len() as u64;
        reply
    }

    /// Whether a partition has a record of a kind that stays in memory.
    pub(crate) fn has_any(&self, kind: &str, partition: &Id) -> bool {
        self.partition(kind, partition)
            .is_some_and(|records| !records.is_empty())
    }

    /// Applies a commit. Returns `false`, and changes nothing, if a record does not have the expected version.
    pub fn apply(&mut self, commit: &RecordCommit) -> bool {
        let holds = |write: &RecordWrite| {
            let (kind, partition) = write.target(&commit.partition);
            let found = self.partition(kind, &partition);
            let version = found
                .and_then(|all| all.get(&write.name))
                .map_or(0, |record| record.version);
            write.if_version.is_none_or(|expected| expected == version)
        };
        if !commit.writes.iter().all(holds) {
            return false;
        }
        self.revision += 1;
        for write in &commit.writes {
            let (kind, partition) = write.target(&commit.partition);
            self.job_writes += u64::from(kind == JOB_KIND);
            match &write.change {
                Change::Put(value) => self.insert(Record {
                    kind: kind.into(),
                    partition,
                    name: write.name.clone(),
                    version: self.revision,
                    value: value.clone(),
                }),
                Change::Delete => self.remove(kind, &partition, Some(&write.name)),
                Change::Clear => self.remove(kind, &partition, None),
            }
        }
        true
    }

    fn partition(&self, kind: &str, partition: &Id) -> Option<&ByName> {
        self.by_kind.get(kind)?.get(partition)
    }

    fn insert(&mut self, record: Record) {
        self.sum = self.sum.plus(&record.digest());
        let record = Arc::new(record);
        if let Some(replaced) = self.link(record.clone()) {
            self.forget(&replaced);
        }
        if record.kind == JOB_KIND {
            self.jobs.insert(&record.partition, &record.name, &record.value);
        }
    }

    /// Puts a record in memory, and returns the one that it replaces.
    fn link(&mut self, record: Arc<Record>) -> Option<Arc<Record>> {
        let partitions = self.by_kind.entry(record.kind.clone()).or_default();
        let all = partitions.entry(record.partition.clone()).or_default();
        self.pageable_bytes += record.pageable_bytes();
        let replaced = all.insert(record.name.clone(), record)?;
        self.pageable_bytes -= replaced.pageable_bytes();
        Some(replaced)
    }

    /// Takes a record that was replaced or removed out of the digest, the job index and the trees.
    fn forget(&mut self, record: &Record) {
        self.sum = self.sum.minus(&record.digest());
        self.superseded.note(record);
        if let Some(next) = &mut self.superseded_in_next {
            next.note(record);
        }
        if record.kind == JOB_KIND {
            self.jobs.remove(&record.partition, &record.name, &record.value);
        }
    }

    /// Removes the named record, or without a name all of them.
    fn remove(&mut self, kind: &str, partition: &Id, name: Option<&str>) {
        for record in self.unlink(kind, partition, name) {
            self.forget(&record);
        }
    }

    /// Takes the named record out of memory, or without a name all of them.
    fn unlink(&mut self, kind: &str, partition: &Id, name: Option<&str>) -> Vec<Arc<Record>> {
        let Some(partitions) = self.by_kind.get_mut(kind) else {
            return Vec::new();
        };
        let Some(all) = partitions.get_mut(partition) else {
            return Vec::new();
        };
        let removed: Vec<Arc<Record>> = match name {
            Some(name) => all.remove(name).into_iter().collect(),
            None => core::mem::take(all).into_values().collect(),
        };
        if all.is_empty() {
            partitions.remove(partition);
        }
        self.pageable_bytes -= removed.iter().map(|record| record.pageable_bytes()).sum::<u64>();
        removed
    }
}

fn page<'a>(records: impl Iterator<Item = &'a Arc<Record>>, limit: u32) -> RecordReply {
    RecordReply::page(records.map(|record| Record::clone(record)), limit)
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    fn write(name: &str, if_version: Option<u64>, change: Change) -> RecordWrite {
        RecordWrite {
            kind: "note".into(),
            name: name.into(),
            if_version,
            change,
        }
    }

    fn put(name: &str, if_version: Option<u64>) -> RecordWrite {
        write(name, if_version, Change::Put(name.as_bytes().into()))
    }

    fn commit(table: &mut RecordTable, partition: &str, writes: Vec<RecordWrite>) -> bool {
        let partition = Id::parse(partition).unwrap();
        table.apply(&RecordCommit { partition, writes })
    }

    fn range(table: &RecordTable, after: Option<&str>, limit: u32, descending: bool) -> RecordReply {
        table.query(&RecordQuery {
            kind: "note".into(),
            partition: Id::parse("kim").unwrap(),
            select: Selection::Range {
                after: after.map(String::from),
                limit,
                descending,
            },
        })
    }

    fn names(reply: RecordReply) -> Vec<String> {
        reply.records.into_iter().map(|record| record.name).collect()
    }

    #[test]
    fn an_active_show_stays_in_memory() {
        let mut table = RecordTable::default();
        for kind in ["show", ACTIVE_SHOW_KIND] {
            let mut put = write("show", None, Change::Put(vec![1].into()));
            put.kind = kind.into();
            let (partition, writes) = (Id::parse("s").unwrap(), vec![put]);
            assert!(table.apply(&RecordCommit { partition, writes }));
        }
        table.begin_merge();
        table.finish_merge(table.revision).unwrap();
        assert_eq!(
            ["show", ACTIVE_SHOW_KIND].map(|kind| table.of_kind(kind).count()),
            [0, 1]
        );
    }

    #[test]
    fn a_commit_with_one_stale_version_changes_nothing() {
        let mut table = RecordTable::default();
        assert!(commit(&mut table, "kim", vec![put("a", Some(0))]));
        let before = table.digest();
        assert!(!commit(&mut table, "kim", vec![put("b", None), put("a", Some(0))]));
        assert_eq!((table.digest(), table.iter().count()), (before, 1));
        assert!(commit(&mut table, "kim", vec![put("b", None), put("a", Some(1))]));
    }

    #[test]
    fn a_write_to_another_partition_shares_the_commit_and_its_conditions() {
        let mut table = RecordTable::default();
        let kim = Id::parse("kim").unwrap();
        let writes = |own| vec![put(own, None), put("a", Some(0)).in_partition(&kim)];
        assert!(commit(&mut table, "lee", writes("b")));
        assert!(!commit(&mut table, "lee", writes("c")));
        let keys: Vec<_> = table.iter().map(Record::key).collect();
        assert_eq!(keys, [("note", "kim", "a"), ("note", "lee", "b")]);
    }

    #[test]
    fn a_recreated_record_does_not_repeat_its_version() {
        let mut table = RecordTable::default();
        commit(&mut table, "kim", vec![put("a", None)]);
        commit(&mut table, "kim", vec![write("a", Some(1), Change::Delete)]);
        commit(&mut table, "kim", vec![put("a", Some(0))]);
        assert!(!commit(&mut table, "kim", vec![put("a", Some(1))]));
    }

    #[test]
    fn ranges_and_clearing_stay_within_their_partition() {
        let mut table = RecordTable::default();
        commit(&mut table, "kim", vec![put("a", None), put("b", None), put("c", None)]);
        commit(&mut table, "lee", vec![put("d", None)]);
        assert_eq!(names(range(&table, Some("a"), 9, false)), ["b", "c"]);
        assert_eq!(names(range(&table, None, 2, true)), ["c", "b"]);
        assert_eq!(names(range(&table, Some("b"), 9, true)), ["a"]);
        assert_eq!(range(&table, None, 0, false).total, 3);
        commit(&mut table, "kim", vec![write("", None, Change::Clear)]);
        assert_eq!((range(&table, None, 9, false).total, table.iter().count()), (0, 1));
    }

    #[test]
    fn a_large_range_is_truncated_and_says_so() {
        let mut table = RecordTable::default();
        let large = |name| write(name, None, Change::Put(vec![0; MAX_VALUE_BYTES].into()));
        commit(&mut table, "kim", ["a", "b", "c", "d", "e"].map(large).into());
        let first = range(&table, None, 9, false);
        assert_eq!((first.records.len(), first.truncated), (4, true));
        assert!(!range(&table, Some("d"), 9, false).truncated);
    }

    #[test]
    fn a_table_rebuilt_from_its_records_has_the_same_digest() {
        let mut table = RecordTable::default();
        assert_eq!(table.digest(), [0; 32]);
        commit(&mut table, "kim", vec![put("a", None), put("b", None)]);
        commit(
            &mut table,
            "kim",
            vec![put("a", None), write("b", None, Change::Delete)],
        );
        let rebuilt = RecordTable::from_snapshot(table.revision(), table.iter().cloned().collect());
        assert_eq!(rebuilt.digest(), table.digest());
    }
}
