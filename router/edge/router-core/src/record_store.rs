//! The records of follows, reports and API tokens, with errors as HTTP problems (see `commerce_core::records`).
//!
//! Reads are linearizable. A write whose response is lost is sent again, so a conditional write can fail on its own
//! first attempt, and callers must treat a conflict as "read again". An unconditional write can be applied twice, and
//! so undo a concurrent one. Use `update` where that matters.
//!
//! These records are also written at cluster version 5, whose nodes cannot run a `commerce_core::context::Operation`.
//! Write every new kind of record through an operation.

use crate::http::problem::{EdgeCode, Problem};
use auction::Id;
pub use commerce_core::records::{Erasure, Export, Page, RecordKind, Retention, Stored};
use commerce_types::{record_kind as kind, record_kind::NEWER_FORMAT_VERSION};
use marketplace::record::{Change, RecordWrite};
use std::sync::Arc;

/// One write of a commit.
#[derive(Clone, Debug)]
pub struct Write(RecordWrite);

impl Write {
    pub fn put<T: RecordKind>(name: &str, value: &T) -> Write {
        Write::new::<T>(name, Change::Put(encode(value)))
    }

    pub fn delete<T: RecordKind>(name: &str) -> Write {
        Write::new::<T>(name, Change::Delete)
    }

    /// Makes the commit conditional on the record's version. 0 means that the record must not exist.
    pub fn if_version(mut self, version: u64) -> Write {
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
pub struct RecordStore {
    pub store: commerce_core::records::RecordStore,
}

impl RecordStore {
    /// Whether the cluster version allows records.
    pub fn is_available(&self) -> bool {
        self.store.is_available()
    }

    pub async fn get<T: RecordKind>(&self, partition: &Id, name: &str) -> Result<Option<Stored<T>>, Problem> {
        Ok(self.store.get(partition, name).await?)
    }

    /// Lists a partition's records. A large list takes several reads, so it is not one consistent view.
    pub async fn list<T: RecordKind>(&self, partition: &Id, page: Page<'_>) -> Result<Vec<Stored<T>>, Problem> {
        Ok(self.store.list(partition, page).await?)
    }

    pub async fn count<T: RecordKind>(&self, partition: &Id) -> Result<u64, Problem> {
        Ok(self.store.count::<T>(partition).await?)
    }

    /// Creates or replaces a record.
    pub async fn put<T: RecordKind>(&self, partition: &Id, name: &str, value: &T) -> Result<(), Problem> {
        let stored = self.get::<T>(partition, name).await?;
        if stored.is_some_and(|stored| stored.version == NEWER_FORMAT_VERSION) {
            return Err(commerce_types::error::Error::NewerFormat(T::KIND.into()).into());
        }
        self.write(partition, Write::put(name, value)).await
    }

    pub async fn delete<T: RecordKind>(&self, partition: &Id, name: &str) -> Result<(), Problem> {
        self.write(partition, Write::delete::<T>(name)).await
    }

    /// Deletes all of a partition's records of one kind.
    pub async fn clear<T: RecordKind>(&self, partition: &Id) -> Result<(), Problem> {
        if !self.is_available() {
            return Ok(());
        }
        self.write(partition, Write::new::<T>("", Change::Clear)).await
    }

    /// Read-modify-write, repeated on conflict. `change` may see its own earlier write, so it must be idempotent. An
    /// unchanged value is not written.
    pub async fn update<T: RecordKind>(
        &self,
        partition: &Id,
        name: &str,
        change: impl FnMut(Option<T>) -> Result<T, Problem> + Send,
    ) -> Result<T, Problem> {
        self.store.try_update(partition, name, change).await
    }

    /// Applies the writes atomically. Returns `false` if a record does not have the expected version.
    #[erased::boxed]
    pub async fn commit(&self, partition: &Id, writes: Vec<Write>) -> Result<bool, Problem> {
        match self
            .store
            .commit(partition, writes.into_iter().map(|write| write.0).collect())
            .await
        {
            Err(commerce_types::error::Error::Limit(why)) => Err(Problem::edge(EdgeCode::TooLarge).with_detail(why)),
            committed => Ok(committed?),
        }
    }

    /// All records of one kind in the shards that this node leads.
    pub async fn led<T: RecordKind>(&self) -> Vec<Stored<T>> {
        self.store.led().await
    }

    async fn write(&self, partition: &Id, write: Write) -> Result<(), Problem> {
        self.commit(partition, vec![write]).await.map(drop)
    }
}
