//! An optimistic transaction on one partition: buffered writes, and a commit that is conditional on the head record.
//!
//! The head covers every record that is only ever written in transactions. Each overwritten record is checked by its
//! own version too, which covers `RecordStore`'s writes.

use super::{Context, Restore, finished_jobs::JobDeletion, overlay::Overlay, restore::sequence_floor};
use crate::{
    ports::Consistency,
    records::{Erasure, Export, Page, RecordKind, RecordStore, Retention, Stored, check_sizes, write},
};
use auction::Id;
use commerce_types::{error::Result, record_kind as kind};
use marketplace::record::{Change, Record, RecordWrite};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use tokio::sync::OnceCell;

/// The record that every transaction of a partition rewrites.
#[derive(Default, Serialize, Deserialize)]
pub struct PartitionHead {
    /// The last number from `Transaction::next_sequence`.
    sequence: u64,
}

impl RecordKind for PartitionHead {
    const KIND: &'static str = "head";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("only a counter");
    const ERASURE: Erasure = Erasure::Keep("only a counter, whose numbers must never repeat");
    const RETENTION: Retention = Retention::Permanent;
}

type RecordKey = (&'static str, String);

/// The reads and writes of one attempt of an operation.
pub struct Transaction<'a> {
    cx: &'a Context,
    partition: &'a Id,
    now_ms: u64,
    store: RecordStore,
    /// The writes of earlier transactions that commit together with this one.
    overlay: Option<&'a Overlay>,
    head: PartitionHead,
    head_version: u64,
    /// The latest restore of the partition's shard, once it has been read.
    restore: OnceCell<Option<Restore>>,
    reads: BTreeMap<RecordKey, Option<Record>>,
    /// Kinds to clear, before `writes`.
    cleared: Vec<&'static str>,
    writes: BTreeMap<RecordKey, RecordWrite>,
    /// Writes to other partitions of the shard, in order.
    foreign_writes: Vec<RecordWrite>,
    is_forced: bool,
    pub(super) accepts_stale_reads: bool,
}

impl<'a> Transaction<'a> {
    pub(super) async fn begin(
        cx: &'a Context,
        partition: &'a Id,
        overlay: Option<&'a Overlay>,
    ) -> Result<Transaction<'a>> {
        let store = cx.records.with_consistency(Consistency::Leader);
        let stored = match overlay.and_then(|overlay| overlay.get(PartitionHead::KIND, "")) {
            Some(uncommitted) => uncommitted.map(kind::decode::<PartitionHead>).transpose()?,
            None => store.get::<PartitionHead>(partition, "").await?,
        };
        let (head, head_version) = stored.map_or_else(Default::default, |stored| (stored.value, stored.version));
        Ok(Transaction {
            cx,
            partition,
            now_ms: cx.now_ms(),
            store,
            overlay,
            head,
            head_version,
            restore: OnceCell::new(),
            reads: BTreeMap::new(),
            cleared: Vec::new(),
            writes: BTreeMap::new(),
            foreign_writes: Vec::new(),
            is_forced: false,
            accepts_stale_reads: false,
        })
    }

    /// The settings and ports. Whatever is read through them is outside the transaction.
    #[must_use]
    pub fn context(&self) -> &'a Context {
        self.cx
    }

    /// The transaction's partition.
    #[must_use]
    pub fn partition(&self) -> &'a Id {
        self.partition
    }

    /// The Unix time at which this attempt began.
    #[must_use]
    pub fn now_ms(&self) -> u64 {
        self.now_ms
    }

    /// The latest restore of the partition's shard.
    pub async fn last_restore(&self) -> Result<Option<Restore>> {
        let read = || self.cx.last_restore(self.partition);
        self.restore.get_or_try_init(read).await.copied()
    }

    /// The next number of a counter that belongs to the partition, from 1. After a restore it skips ahead, so that no
    /// number from the discarded history gets another meaning.
    pub async fn next_sequence(&mut self) -> Result<u64> {
        let floor = sequence_floor(self.last_restore().await?.map_or(0, |restore| restore.epoch));
        self.head.sequence = self.head.sequence.max(floor) + 1;
        Ok(self.head.sequence)
    }

    /// Like `next_sequence`, for a number that other systems remember. It also skips ahead while the site may have been
    /// rolled back.
    pub async fn next_published_sequence(&mut self) -> Result<u64> {
        let floor = sequence_floor(self.cx.ports.cluster.rollback_horizon_ms());
        self.head.sequence = self.head.sequence.max(floor);
        self.next_sequence().await
    }

    /// Reads a record, or this transaction's own write to it.
    pub async fn get<T: RecordKind>(&mut self, name: &str) -> Result<Option<T>> {
        let record = match self.writes.get(&(T::KIND, name.to_owned())).map(|write| &write.change) {
            Some(Change::Put(value)) => Some(Record {
                kind: T::KIND.into(),
                partition: self.partition.clone(),
                name: name.into(),
                version: 0,
                value: value.clone(),
            }),
            Some(Change::Delete | Change::Clear) => None,
            None if self.cleared.contains(&T::KIND) => None,
            None => self.read(T::KIND, name).await?,
        };
        let stored = record.as_ref().map(kind::decode::<T>).transpose()?;
        Ok(stored.map(|stored| stored.value))
    }

    /// Lists records as they were before this transaction's writes. Their versions mean nothing outside it.
    pub async fn list<T: RecordKind>(&mut self, page: Page<'_>) -> Result<Vec<Stored<T>>> {
        let changes = self.overlay.and_then(|overlay| overlay.of_kind(T::KIND));
        let stored_page = changes.map_or(page, |changes| changes.widen(page));
        let mut records = self.store.list_raw(T::KIND, self.partition, stored_page).await?;
        if let Some(changes) = changes {
            records = changes.merge(records, page);
        }
        let decoded = records.iter().map(kind::decode).collect();
        for record in records {
            self.reads.entry((T::KIND, record.name.clone())).or_insert(Some(record));
        }
        decoded
    }

    /// Counts records as they were before this transaction's writes.
    pub async fn count<T: RecordKind>(&mut self) -> Result<u64> {
        let mut unchanged = self.store.count::<T>(self.partition).await?;
        let Some(changes) = self.overlay.and_then(|overlay| overlay.of_kind(T::KIND)) else {
            return Ok(unchanged);
        };
        let written = changes.records.values().flatten().count() as u64;
        if changes.is_cleared {
            return Ok(written);
        }
        for name in changes.records.keys() {
            let replaced = self.store.get_raw(T::KIND, self.partition, name).await?;
            unchanged = unchanged.saturating_sub(u64::from(replaced.is_some()));
        }
        Ok(unchanged + written)
    }

    /// Creates or replaces a record. An unchanged value is not written.
    pub async fn put<T: RecordKind>(&mut self, name: &str, value: &T) -> Result<()> {
        let (current, encoded) = (self.read(T::KIND, name).await?, kind::encode(value)?);
        current.as_ref().map(kind::check_writable::<T>).transpose()?;
        let is_unchanged = current.as_ref().is_some_and(|record| record.value == encoded);
        if is_unchanged && !self.cleared.contains(&T::KIND) {
            self.writes.remove(&(T::KIND, name.to_owned()));
        } else {
            let version = current.map_or(0, |record| record.version);
            self.buffer(T::KIND, name, Some(version), Change::Put(encoded));
        }
        Ok(())
    }

    /// Creates a record whose name has never been used, such as an entry of an append-only list.
    pub fn append<T: RecordKind>(&mut self, name: &str, value: &T) -> Result<()> {
        self.buffer(T::KIND, name, Some(0), Change::Put(kind::encode(value)?));
        Ok(())
    }

    /// Deletes a record if it exists.
    pub async fn delete<T: RecordKind>(&mut self, name: &str) -> Result<()> {
        match self.read(T::KIND, name).await? {
            Some(record) => self.buffer(T::KIND, name, Some(record.version), Change::Delete),
            None => drop(self.writes.remove(&(T::KIND, name.to_owned()))),
        }
        Ok(())
    }

    /// Deletes all of the partition's records of one kind.
    pub fn clear(&mut self, kind: &'static str) {
        self.writes.retain(|(written, _), _| *written != kind);
        self.cleared.push(kind);
    }

    /// Rewrites the head even if nothing else is written, so that every transaction that began earlier must run again.
    pub fn force_commit(&mut self) {
        self.is_forced = true;
    }

    /// Lets a read-only operation return its result even after a conflict, because its caller takes it only as a hint.
    pub fn accept_stale_reads(&mut self) {
        self.accepts_stale_reads = true;
    }

    /// Adds a write that needs no format check.
    pub fn buffer(&mut self, kind: &'static str, name: &str, if_version: Option<u64>, change: Change) {
        self.writes
            .insert((kind, name.into()), write(kind, name, if_version, change));
    }

    /// Adds a write to another partition of the same shard, which no read of this transaction sees. It bypasses that
    /// partition's head, so no transaction there may depend on the record.
    pub fn buffer_in(&mut self, partition: &Id, write: RecordWrite) {
        self.foreign_writes.push(write.in_partition(partition));
        self.force_commit();
    }

    /// Adds the deletions of the shard's finished jobs, if this transaction commits anyway.
    pub(super) fn delete_finished_jobs(&mut self) -> Vec<JobDeletion> {
        if self.writes.is_empty() && !self.is_forced {
            return Vec::new();
        }
        let shard = self.cx.ports.cluster.shard_number(self.partition);
        let mut jobs = self.cx.finished_jobs.take(shard);
        // The shard checks conditions before the whole group, so it would delete a job that an earlier member has
        // scheduled again. This transaction's own writes follow the deletions.
        if let Some(overlay) = self.overlay {
            jobs.retain(|job| overlay.get(&job.write.kind, &job.write.name).is_none());
        }
        for job in &jobs {
            self.buffer_in(&job.partition, job.write.clone());
        }
        jobs
    }

    /// Whether this transaction changes any record.
    pub(super) fn has_writes(&self) -> bool {
        !(self.writes.is_empty() && self.cleared.is_empty() && self.foreign_writes.is_empty())
    }

    /// Whether this transaction creates or replaces a record.
    pub(crate) fn puts(&self, kind: &'static str, name: String) -> bool {
        let write = self.writes.get(&(kind, name));
        write.is_some_and(|write| matches!(write.change, Change::Put(_)))
    }

    async fn read(&mut self, kind: &'static str, name: &str) -> Result<Option<Record>> {
        if let Some(uncommitted) = self.overlay.and_then(|overlay| overlay.get(kind, name)) {
            return Ok(uncommitted.cloned());
        }
        let key = (kind, name.to_owned());
        if let Some(known) = self.reads.get(&key) {
            return Ok(known.clone());
        }
        let record = self.store.get_raw(kind, self.partition, name).await?;
        self.reads.insert(key, record.clone());
        Ok(record)
    }

    /// Ends the transaction. Unless it `has_succeeded`, its writes are discarded.
    pub(super) fn prepare(self, has_succeeded: bool) -> Result<PreparedCommit> {
        let head_version = self.head_version;
        if !has_succeeded || (self.writes.is_empty() && self.cleared.is_empty() && !self.is_forced) {
            let writes = Vec::new();
            return Ok(PreparedCommit { head_version, writes });
        }
        let head = Change::Put(kind::encode(&self.head)?);
        let mut writes = vec![write(PartitionHead::KIND, "", Some(head_version), head)];
        writes.extend(self.cleared.iter().map(|kind| write(kind, "", None, Change::Clear)));
        writes.extend(self.foreign_writes);
        writes.extend(self.writes.into_values());
        // A value that is too large must not fail the other members of a group.
        check_sizes(&writes)?;
        self.cx.ports.cluster.observe_transaction(&writes);
        Ok(PreparedCommit { head_version, writes })
    }
}

/// One or more finished transactions.
#[derive(Clone)]
pub(super) struct PreparedCommit {
    /// The version of the head that was read.
    pub(super) head_version: u64,
    /// Each transaction's writes start with that of the head.
    pub(super) writes: Vec<RecordWrite>,
}

impl PreparedCommit {
    /// Applies the writes. Without any, a quorum confirms that the reads were current. Returns `false` after a conflict.
    pub(super) async fn send(self, cx: &Context, partition: &Id) -> Result<bool> {
        if !self.writes.is_empty() {
            return cx.records.commit(partition, self.writes).await;
        }
        let current = cx.records.get_raw(PartitionHead::KIND, partition, "").await?;
        Ok(current.map_or(0, |record| record.version) == self.head_version)
    }
}
