//! Reads, writes, lists and deletes the stored blocks of one shard.

use super::BLOCK_CONCURRENCY;
use super::object::{BlockObject, ObjectName};
use crate::backup::continuous::ContinuousStore;
use crate::backup::{BackupError, BackupStore};
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use object_store::ObjectStoreExt as _;
use object_store::path::Path;
use placement::ShardId;
use std::collections::BTreeSet;

/// S3's limit for one request. Only a single large auction makes an object of more than a few megabytes.
const MAX_OBJECT_BYTES: u64 = 5 << 30;
const DELETES_PER_BATCH: usize = 10_000;

/// The children of some stored objects.
#[derive(Default)]
pub(super) struct Expansion {
    pub(super) edges: Vec<(ObjectName, Vec<ObjectName>)>,
    /// The objects that are missing or corrupt.
    pub(super) unreadable: Vec<ObjectName>,
}

impl Expansion {
    pub(super) fn children(&self) -> Vec<ObjectName> {
        self.edges.iter().flat_map(|(_, children)| children).copied().collect()
    }
}

#[derive(Clone)]
pub(super) struct BlockDirectory {
    pub(super) location: BackupStore,
}

impl BlockDirectory {
    pub(super) fn of(store: &ContinuousStore, shard: ShardId) -> BlockDirectory {
        let location = store.blocks.child(&format!("shard-{:04}", shard.0));
        BlockDirectory { location }
    }

    pub(super) fn path(&self, name: ObjectName) -> Path {
        self.location.path(&name.to_string())
    }

    /// Returns the object's size.
    pub(super) async fn put(&self, name: ObjectName, object: BlockObject) -> Result<u64, BackupError> {
        let encoded = object.encode(name);
        let bytes = encoded.len() as u64;
        self.location.store.put(&self.path(name), encoded.into()).await?;
        Ok(bytes)
    }

    /// A missing object is `Corrupt`, because its parent refers to it.
    pub(super) async fn get(&self, name: ObjectName) -> Result<BlockObject, BackupError> {
        match self.location.read_object(&self.path(name), MAX_OBJECT_BYTES).await {
            Err(BackupError::Missing(path)) => Err(BackupError::Corrupt(format!("{path} is missing"))),
            stored => self.decode(name, &stored?),
        }
    }

    pub(super) fn decode(&self, name: ObjectName, stored: &Bytes) -> Result<BlockObject, BackupError> {
        let corrupt = || BackupError::Corrupt(format!("{} fails its checksum", self.path(name)));
        BlockObject::decode(name, stored).ok_or_else(corrupt)
    }

    /// Reads the index objects among `names`.
    pub(super) async fn expand(&self, mut names: Vec<ObjectName>) -> Result<Expansion, BackupError> {
        names.retain(|name| name.level > 0);
        let reads = stream::iter(names).map(|name| async move { (name, self.get(name).await) });
        let mut reads = reads.buffered(BLOCK_CONCURRENCY);
        let mut expansion = Expansion::default();
        while let Some((name, object)) = reads.next().await {
            match object {
                Ok(object) => expansion.edges.push((name, object.children)),
                Err(BackupError::Corrupt(_)) => expansion.unreadable.push(name),
                Err(error) => return Err(error),
            }
        }
        Ok(expansion)
    }

    /// Reads each index object that `roots` reach once.
    pub(super) async fn walk(&self, roots: Vec<ObjectName>) -> Result<Expansion, BackupError> {
        let mut all = Expansion::default();
        let mut visited = BTreeSet::new();
        let mut frontier = roots;
        while !frontier.is_empty() {
            let expansion = self.expand(frontier).await?;
            frontier = expansion.children();
            frontier.retain(|name| name.level > 0 && visited.insert(*name));
            all.edges.extend(expansion.edges);
            all.unreadable.extend(expansion.unreadable);
        }
        Ok(all)
    }

    /// The objects of one upload, or of all.
    pub(super) async fn list(&self, upload: Option<u64>) -> Result<BTreeSet<ObjectName>, BackupError> {
        let prefix = match upload {
            Some(upload) => self.location.path(&format!("{upload:016x}")),
            None => self.location.prefix.clone(),
        };
        let mut objects = self.location.store.list(Some(&prefix));
        let mut names = BTreeSet::new();
        while let Some(object) = objects.try_next().await? {
            names.extend(ObjectName::parse(&object.location));
        }
        Ok(names)
    }

    pub(super) async fn delete(&self, names: Vec<ObjectName>) -> Result<(), BackupError> {
        for batch in names.chunks(DELETES_PER_BATCH) {
            let paths = batch.iter().map(|name| self.path(*name)).collect();
            self.location.delete_all(paths).await?;
        }
        Ok(())
    }
}
