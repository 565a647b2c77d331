//! The records of follows, reports and API tokens, with errors as HTTP problems (see `commerce::records`).
//!
//! Reads are linearizable. A write whose response is lost is sent again, so a conditional write can fail on its own
//! first attempt, and callers must treat a conflict as "read again". An unconditional write can be applied twice, and
//! so undo a concurrent one. Use `update` where that matters.

use crate::http::problem::{EdgeCode, Problem};
use auction::Id;
use commerce::records::kind::{self, NEWER_FORMAT_VERSION};
pub(crate) use commerce::records::{Erasure, Export, Page, RecordKind, Retention, Stored};
use marketplace::record::{Change, RecordWrite};
use std::sync::Arc;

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
    kind::encode(value).unwrap_or_default()
}

/// The edge's client of the records. Below cluster version 5, reads find nothing and writes are refused.
pub(crate) struct RecordStore {
    pub(crate) store: commerce::records::RecordStore,
}

impl RecordStore {
    /// Whether the cluster version allows records.
    pub(crate) fn is_available(&self) -> bool {
        self.store.is_available()
    }

    pub(crate) async fn get<T: RecordKind>(&self, partition: &Id, name: &str) -> Result<Option<Stored<T>>, Problem> {
        Ok(self.store.get(partition, name).await?)
    }

    /// Lists a partition's records. A large list takes several reads, so it is not one consistent view.
    pub(crate) async fn list<T: RecordKind>(&self, partition: &Id, page: Page<'_>) -> Result<Vec<Stored<T>>, Problem> {
        Ok(self.store.list(partition, page).await?)
    }

    pub(crate) async fn count<T: RecordKind>(&self, partition: &Id) -> Result<u64, Problem> {
        Ok(self.store.count::<T>(partition).await?)
    }

    /// Creates or replaces a record.
    pub(crate) async fn put<T: RecordKind>(&self, partition: &Id, name: &str, value: &T) -> Result<(), Problem> {
        let stored = self.get::<T>(partition, name).await?;
        if stored.is_some_and(|stored| stored.version == NEWER_FORMAT_VERSION) {
            return Err(commerce::Error::NewerFormat(T::KIND.into()).into());
        }
        self.write(partition, Write::put(name, value)).await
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
        change: impl FnMut(Option<T>) -> Result<T, Problem> + Send,
    ) -> Result<T, Problem> {
        self.store.try_update(partition, name, change).await
    }

    /// Applies the writes atomically. Returns `false` if a record does not have the expected version.
    pub(crate) async fn commit(&self, partition: &Id, writes: Vec<Write>) -> Result<bool, Problem> {
        match self
            .store
            .commit(partition, writes.into_iter().map(|write| write.0).collect())
            .await
        {
            Err(commerce::Error::Limit(why)) => Err(Problem::edge(EdgeCode::TooLarge).with_detail(why)),
            committed => Ok(committed?),
        }
    }

    /// All records of one kind in the shards that this node leads.
    pub(crate) fn led<T: RecordKind>(&self) -> Vec<Stored<T>> {
        self.store.led()
    }

    async fn write(&self, partition: &Id, write: Write) -> Result<(), Problem> {
        self.commit(partition, vec![write]).await.map(drop)
    }
}
