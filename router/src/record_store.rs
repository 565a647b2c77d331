//! Typed access to the versioned records in the shards (`marketplace::record`).
//!
//! A record's value is JSON. Reads are linearizable. A write whose response is lost is sent again, so a conditional
//! write can fail on its own first attempt, and callers must treat a conflict as "read again". An unconditional
//! write can be applied twice, and so undo a concurrent one. Use `update` where that matters.

use crate::{
    http::problem::{EdgeCode, Problem},
    ports::Records,
    routing::ShardRouter,
};
use auction::Id;
use marketplace::record::{
    Change, MAX_VALUE_BYTES, RECORDS_VERSION, Record, RecordCommit, RecordQuery, RecordReply, RecordRequest,
    RecordWrite, Selection,
};
use serde::{Serialize, de::DeserializeOwned};
use std::{sync::Arc, time::Duration};

/// Attempts of a read-modify-write before it reports contention.
const MAX_UPDATE_ATTEMPTS: u64 = 12;

/// A type that is stored as records. Its JSON is a stored format: fields may be added with defaults, but never renamed.
pub(crate) trait RecordKind: Serialize + DeserializeOwned + Send {
    /// The unique name of the kind.
    const KIND: &'static str;
}

/// A decoded record.
#[derive(Clone, Debug)]
pub(crate) struct Stored<T> {
    pub(crate) partition: Id,
    pub(crate) name: String,
    pub(crate) version: u64,
    pub(crate) value: T,
}

impl<T: RecordKind> Stored<T> {
    fn decode(record: Record) -> Result<Stored<T>, Problem> {
        let value = serde_json::from_slice(&record.value).map_err(|error| {
            // The error's text can quote the value, which may be private.
            let (partition, column) = (&record.partition, error.column());
            tracing::error!(kind = T::KIND, %partition, column, "cannot decode a record");
            Problem::edge(EdgeCode::Unavailable)
        })?;
        Ok(Stored {
            partition: record.partition,
            name: record.name,
            version: record.version,
            value,
        })
    }
}

/// A range of a partition's records, by name.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Page<'a> {
    /// Start after this name, in the direction of the range.
    pub(crate) after: Option<&'a str>,
    pub(crate) limit: usize,
    pub(crate) descending: bool,
}

impl Page<'_> {
    pub(crate) fn first(limit: usize) -> Page<'static> {
        Page {
            after: None,
            limit,
            descending: false,
        }
    }

    pub(crate) fn last(limit: usize) -> Page<'static> {
        Page {
            descending: true,
            ..Page::first(limit)
        }
    }
}

/// One write of a commit.
#[derive(Clone, Debug)]
pub(crate) struct Write(RecordWrite);

impl Write {
    pub(crate) fn put<T: RecordKind>(name: &str, value: &T) -> Write {
        Write::new::<T>(name, Change::Put(encode(value)))
    }

    pub(crate) fn delete<T: RecordKind>(name: &str) -> Write {
        Write::new::<T>(name, Change::Delete)
    }

    /// Makes the commit conditional on the record's version. 0 means that the record must not exist.
    pub(crate) fn if_version(mut self, version: u64) -> Write {
        self.0.if_version = Some(version);
        self
    }

    fn new<T: RecordKind>(name: &str, change: Change) -> Write {
        Write(RecordWrite {
            kind: T::KIND.into(),
            name: name.into(),
            if_version: None,
            change,
        })
    }
}

/// Empty if the value has no JSON form, which `RecordStore::commit` rejects.
fn encode<T: RecordKind>(value: &T) -> Arc<[u8]> {
    serde_json::to_vec(value).unwrap_or_default().into()
}

/// The edge's client of the records. Below `RECORDS_VERSION`, reads find nothing and writes are refused.
pub(crate) struct RecordStore {
    pub(crate) routes: Arc<ShardRouter>,
    pub(crate) port: Arc<dyn Records>,
}

impl RecordStore {
    /// Whether the cluster version allows records.
    pub(crate) fn is_available(&self) -> bool {
        self.routes.map().cluster_version() >= RECORDS_VERSION
    }

    pub(crate) async fn get<T: RecordKind>(&self, partition: &Id, name: &str) -> Result<Option<Stored<T>>, Problem> {
        let mut reply = self.query(T::KIND, partition, Selection::Name(name.into())).await?;
        reply.records.pop().map(Stored::decode).transpose()
    }

    /// Lists a partition's records. A large list takes several reads, so it is not one consistent view.
    pub(crate) async fn list<T: RecordKind>(&self, partition: &Id, page: Page<'_>) -> Result<Vec<Stored<T>>, Problem> {
        let mut records: Vec<Record> = Vec::new();
        loop {
            let last = records.last().map(|record| record.name.as_str());
            let range = Selection::Range {
                after: last.or(page.after).map(String::from),
                limit: u32::try_from(page.limit.saturating_sub(records.len())).unwrap_or(u32::MAX),
                descending: page.descending,
            };
            let reply = self.query(T::KIND, partition, range).await?;
            records.extend(reply.records);
            if !reply.truncated {
                return records.into_iter().map(Stored::decode).collect();
            }
        }
    }

    pub(crate) async fn count<T: RecordKind>(&self, partition: &Id) -> Result<u64, Problem> {
        let none = Selection::Range {
            after: None,
            limit: 0,
            descending: false,
        };
        Ok(self.query(T::KIND, partition, none).await?.total)
    }

    /// Creates or replaces a record. The future does not borrow `value`, which therefore need not be `Sync`.
    pub(crate) fn put<'a, T: RecordKind>(
        &'a self,
        partition: &'a Id,
        name: &str,
        value: &T,
    ) -> impl Future<Output = Result<(), Problem>> + Send + use<'a, T> {
        self.write(partition, Write::put(name, value))
    }

    pub(crate) async fn delete<T: RecordKind>(&self, partition: &Id, name: &str) -> Result<(), Problem> {
        self.write(partition, Write::delete::<T>(name)).await
    }

    /// Deletes all of a partition's records of one kind.
    pub(crate) async fn clear<T: RecordKind>(&self, partition: &Id) -> Result<(), Problem> {
        if !self.is_available() {
            return Ok(());
        }
        self.write(partition, Write::new::<T>("", Change::Clear)).await
    }

    /// Read-modify-write, repeated on conflict. `change` may see its own earlier write, so it must be idempotent. An
    /// unchanged value is not written.
    pub(crate) async fn update<T: RecordKind>(
        &self,
        partition: &Id,
        name: &str,
        mut change: impl FnMut(Option<T>) -> Result<T, Problem> + Send,
    ) -> Result<T, Problem> {
        for attempt in 0..MAX_UPDATE_ATTEMPTS {
            let current = self.get::<T>(partition, name).await?;
            let version = current.as_ref().map_or(0, |stored| stored.version);
            let before = current.as_ref().map(|stored| encode(&stored.value));
            let value = change(current.map(|stored| stored.value))?;
            let after = encode(&value);
            if before.as_ref() == Some(&after) {
                return Ok(value);
            }
            let write = Write::new::<T>(name, Change::Put(after)).if_version(version);
            if self.commit(partition, vec![write]).await? {
                return Ok(value);
            }
            // Random delays keep competing writers from colliding again.
            let delay = Duration::from_millis(rand::random_range(0..=attempt * 10));
            tokio::time::sleep(delay).await;
        }
        Err(Problem::edge(EdgeCode::Unavailable).with_detail("too many concurrent changes"))
    }

    /// Applies the writes atomically. Returns `false` if a record does not have the expected version.
    pub(crate) async fn commit(&self, partition: &Id, writes: Vec<Write>) -> Result<bool, Problem> {
        if !self.is_available() {
            let detail = format!("this feature needs cluster version {RECORDS_VERSION}; run `admin cluster upgrade`");
            return Err(Problem::edge(EdgeCode::Unavailable).with_detail(detail));
        }
        let writes: Vec<RecordWrite> = writes.into_iter().map(|write| write.0).collect();
        let fits = |write: &RecordWrite| match &write.change {
            Change::Put(value) => (1..=MAX_VALUE_BYTES).contains(&value.len()),
            Change::Delete | Change::Clear => true,
        };
        if !writes.iter().all(fits) {
            return Err(Problem::edge(EdgeCode::TooLarge).with_detail("a record may have at most 64 KiB"));
        }
        let commit = RecordCommit {
            partition: partition.clone(),
            writes,
        };
        Ok(self.send(partition, RecordRequest::Commit(commit)).await?.committed)
    }

    /// All records of one kind in the shards that this node leads. Background work that starts from them has one owner
    /// and fails over with the shard.
    pub(crate) fn led<T: RecordKind>(&self) -> Vec<Stored<T>> {
        let records = self.port.led_records(T::KIND).into_iter();
        records.filter_map(|record| Stored::decode(record).ok()).collect()
    }

    async fn write(&self, partition: &Id, write: Write) -> Result<(), Problem> {
        self.commit(partition, vec![write]).await.map(drop)
    }

    async fn query(&self, kind: &str, partition: &Id, select: Selection) -> Result<RecordReply, Problem> {
        if !self.is_available() {
            return Ok(RecordReply::default());
        }
        let query = RecordQuery {
            kind: kind.into(),
            partition: partition.clone(),
            select,
        };
        self.send(partition, RecordRequest::Query(query)).await
    }

    async fn send(&self, partition: &Id, request: RecordRequest) -> Result<RecordReply, Problem> {
        let shard = self.routes.shard_of(partition);
        let call = |node| self.port.record_request(node, shard, request.clone());
        // Boxed, because handlers chain many of these calls in one future.
        Ok(Box::pin(self.routes.at_leader(shard, call)).await?)
    }
}
