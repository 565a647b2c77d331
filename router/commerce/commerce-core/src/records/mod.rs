//! Typed access to the versioned records in the shards (`marketplace::record`).
//!
//! [`RecordStore`] reads any record, and changes one record at a time. Anything that spans records, or must schedule a
//! job, is an `Operation`. Neither can overwrite a record without having checked its format.

pub use commerce_types::record_kind as kind;
pub use kind::{Erasure, Export, RecordKind, Retention, Stored};

use crate::ports::{Cluster, Consistency};
use auction::Id;
use commerce_types::error::{Error, Result};
use erased::spawn_blocking;
use marketplace::record::{
    Change, Record, RecordCommit, RecordQuery, RecordReply, RecordWrite, Selection, is_resident,
};
use std::{sync::Arc, time::Duration};

/// Attempts of a read-modify-write before it reports contention.
pub const MAX_ATTEMPTS: u64 = 12;
/// Maximum size of a value.
pub const MAX_LARGE_VALUE_BYTES: usize = 1024 * 1024;

/// A range of a partition's records, by name.
#[derive(Clone, Copy, Debug)]
pub struct Page<'a> {
    /// Start after this name, in the direction of the range.
    pub after: Option<&'a str>,
    /// Maximum number of records.
    pub limit: usize,
    /// Start from the last name.
    pub descending: bool,
}

impl Page<'_> {
    /// The first `limit` records.
    #[must_use]
    pub fn first(limit: usize) -> Page<'static> {
        Page {
            after: None,
            limit,
            descending: false,
        }
    }

    /// The last `limit` records, in descending order.
    #[must_use]
    pub fn last(limit: usize) -> Page<'static> {
        Page {
            descending: true,
            ..Page::first(limit)
        }
    }
}

/// Waits before the next attempt after a conflict. The random delay keeps competing writers from colliding again.
pub async fn back_off(cluster: &dyn Cluster, attempt: u64) {
    tokio::time::sleep(Duration::from_millis(cluster.random_up_to(attempt * 10))).await;
}

/// The error of a change that has used up its attempts.
pub fn contention() -> Error {
    Error::Unavailable("too many concurrent changes".into())
}

/// One write of a commit. With `if_version`, the commit applies only if the record has that version.
pub fn write(kind: &str, name: &str, if_version: Option<u64>, change: Change) -> RecordWrite {
    RecordWrite {
        kind: kind.into(),
        name: name.into(),
        if_version,
        change,
    }
}

/// A write that is conditional on the version at which the record was read.
pub fn put_at<T: RecordKind>(name: &str, value: &T, version: u64) -> Result<RecordWrite> {
    if version == kind::NEWER_FORMAT_VERSION {
        return Err(Error::NewerFormat(T::KIND.into()));
    }
    Ok(write(T::KIND, name, Some(version), Change::Put(kind::encode(value)?)))
}

/// Refuses a value that is empty or too large.
pub(crate) fn check_sizes(writes: &[RecordWrite]) -> Result<()> {
    for write in writes {
        if matches!(&write.change, Change::Put(value) if !(1..=MAX_LARGE_VALUE_BYTES).contains(&value.len())) {
            let (kind, kib) = (&write.kind, MAX_LARGE_VALUE_BYTES / 1024);
            return Err(Error::Limit(format!("a {kind} record may have at most {kib} KiB")));
        }
    }
    Ok(())
}

/// A client of the records.
#[derive(Clone)]
pub struct RecordStore {
    cluster: Arc<dyn Cluster>,
    consistency: Consistency,
}

impl RecordStore {
    /// A client whose reads are linearizable.
    #[must_use]
    pub fn new(cluster: Arc<dyn Cluster>) -> RecordStore {
        RecordStore {
            cluster,
            consistency: Consistency::Linearizable,
        }
    }

    /// A client that reads at another consistency level.
    #[must_use]
    pub fn with_consistency(&self, consistency: Consistency) -> RecordStore {
        RecordStore {
            cluster: self.cluster.clone(),
            consistency,
        }
    }

    /// Reads one record.
    pub async fn get<T: RecordKind>(&self, partition: &Id, name: &str) -> Result<Option<Stored<T>>> {
        let record = self.get_raw(T::KIND, partition, name).await?;
        record.as_ref().map(kind::decode).transpose()
    }

    /// Lists a partition's records. A large list takes several reads, so it is not one consistent view.
    pub async fn list<T: RecordKind>(&self, partition: &Id, page: Page<'_>) -> Result<Vec<Stored<T>>> {
        let records = self.list_raw(T::KIND, partition, page).await?;
        records.iter().map(kind::decode).collect()
    }

    /// Counts a partition's records of one kind.
    pub async fn count<T: RecordKind>(&self, partition: &Id) -> Result<u64> {
        let none = Selection::Range {
            after: None,
            limit: 0,
            descending: false,
        };
        Ok(self.query(T::KIND, partition, none).await?.total)
    }

    /// Creates or replaces a record.
    pub async fn put<T: RecordKind + Clone>(&self, partition: &Id, name: &str, value: &T) -> Result<()> {
        self.update(partition, name, |_| Ok(value.clone())).await.map(drop)
    }

    /// Read-modify-write, repeated on conflict. `change` may see its own earlier write, so it must be idempotent. An
    /// unchanged value is not written.
    pub async fn update<T: RecordKind>(
        &self,
        partition: &Id,
        name: &str,
        change: impl FnMut(Option<T>) -> Result<T> + Send,
    ) -> Result<T> {
        self.try_update(partition, name, change).await
    }

    /// Like [`RecordStore::update`], for a caller with its own error type.
    pub async fn try_update<T: RecordKind, E: From<Error>>(
        &self,
        partition: &Id,
        name: &str,
        mut change: impl FnMut(Option<T>) -> std::result::Result<T, E> + Send,
    ) -> std::result::Result<T, E> {
        for attempt in 0..MAX_ATTEMPTS {
            let current = self.get_raw(T::KIND, partition, name).await?;
            current.as_ref().map(kind::check_writable::<T>).transpose()?;
            let decoded = current.as_ref().map(kind::decode::<T>).transpose()?;
            let value = change(decoded.map(|stored| stored.value))?;
            let encoded = kind::encode(&value)?;
            if current.as_ref().is_some_and(|record| record.value == encoded) {
                return Ok(value);
            }
            let version = current.map_or(0, |record| record.version);
            let put = write(T::KIND, name, Some(version), Change::Put(encoded));
            if self.commit(partition, vec![put]).await? {
                return Ok(value);
            }
            back_off(&*self.cluster, attempt).await;
        }
        Err(contention().into())
    }

    /// Writes a record unless it has changed since it was read at `version`, where 0 means that it did not exist.
    /// Returns whether it did.
    pub async fn put_if<T: RecordKind>(&self, partition: &Id, name: &str, value: &T, version: u64) -> Result<bool> {
        self.commit(partition, vec![put_at(name, value, version)?]).await
    }

    /// Deletes a record if it exists. A retry can repeat this, and so undo a concurrent write.
    pub async fn delete<T: RecordKind>(&self, partition: &Id, name: &str) -> Result<()> {
        let delete = write(T::KIND, name, None, Change::Delete);
        self.commit(partition, vec![delete]).await.map(drop)
    }

    /// Deletes a record unless it has changed since it was read. Returns whether it did.
    pub async fn delete_unchanged<T: RecordKind>(&self, stored: &Stored<T>) -> Result<bool> {
        let delete = write(T::KIND, &stored.name, Some(stored.version), Change::Delete);
        self.commit(&stored.partition, vec![delete]).await
    }

    /// All records of one kind in the shards that this node leads. Background work that starts from them has one owner
    /// and fails over with the shard. A kind that is not resident is read from disk, so poll it only if it has few
    /// records.
    pub async fn led<T: RecordKind>(&self) -> Vec<Stored<T>> {
        let records = self.led_raw(T::KIND).await;
        records.iter().filter_map(|record| kind::decode(record).ok()).collect()
    }

    async fn led_raw(&self, kind: &'static str) -> Vec<Record> {
        if is_resident(kind) {
            return self.cluster.led_records(kind);
        }
        let cluster = self.cluster.clone();
        // The read is cancelled only when the runtime shuts down, and the node then leads no shard.
        spawn_blocking(move || cluster.led_records(kind))
            .await
            .unwrap_or_default()
    }

    /// Reads a record without decoding it.
    #[erased::boxed]
    pub async fn get_raw(&self, kind: &str, partition: &Id, name: &str) -> Result<Option<Record>> {
        let mut reply = self.query(kind, partition, Selection::Name(name.into())).await?;
        Ok(reply.records.pop())
    }

    /// Reads a page of records without decoding them.
    pub async fn list_raw(&self, kind: &str, partition: &Id, page: Page<'_>) -> Result<Vec<Record>> {
        let mut records: Vec<Record> = Vec::new();
        loop {
            let last = records.last().map(|record| record.name.as_str());
            let range = Selection::Range {
                after: last.or(page.after).map(String::from),
                limit: u32::try_from(page.limit.saturating_sub(records.len())).unwrap_or(u32::MAX),
                descending: page.descending,
            };
            let reply = self.query(kind, partition, range).await?;
            records.extend(reply.records);
            if !reply.truncated {
                return Ok(records);
            }
        }
    }

    /// Applies the writes atomically. Returns `false` if a record does not have the expected version. A put must be
    /// conditional on a version that was read, so that it cannot replace a newer format.
    #[erased::boxed]
    pub async fn commit(&self, partition: &Id, writes: Vec<RecordWrite>) -> Result<bool> {
        check_sizes(&writes)?;
        let partition = partition.clone();
        self.cluster.commit(RecordCommit { partition, writes }).await
    }

    async fn query(&self, kind: &str, partition: &Id, select: Selection) -> Result<RecordReply> {
        let query = RecordQuery {
            kind: kind.into(),
            partition: partition.clone(),
            select,
        };
        self.cluster.query(query, self.consistency).await
    }
}
