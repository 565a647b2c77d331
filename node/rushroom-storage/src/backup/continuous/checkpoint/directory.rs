//! Reads, writes, lists and deletes the stored blocks of one shard.

use super::BLOCK_CONCURRENCY;
use super::object::{BlockObject, ObjectName};
use crate::backup::continuous::ContinuousStore;
use crate::backup::patrol::Target;
use crate::backup::redundancy::{Listed, MAX_OBJECT_BYTES, join_copies};
use crate::backup::{BackupError, BackupStore};
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use object_store::PutMode;
use object_store::path::Path;
use placement::ShardId;
use std::collections::{BTreeMap, BTreeSet};

const DELETES_PER_BATCH: usize = 10_000;

/// The children of some stored objects.
#[derive(Default)]
pub(super) struct Expansion {
    pub(super) children: Vec<ObjectName>,
    /// Whether one of the objects is missing or corrupt.
    pub(super) is_incomplete: bool,
}

/// The objects of some trees.
pub(super) struct Trees {
    /// Includes the roots, and the objects that are missing or corrupt.
    pub(super) reached: BTreeSet<ObjectName>,
    /// Whether an index object is missing or corrupt, so that there may be more.
    pub(super) is_incomplete: bool,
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

    /// Returns the number of bytes written.
    pub(super) async fn put(&self, name: ObjectName, object: BlockObject) -> Result<u64, BackupError> {
        let encoded = object.encode(name);
        self.location
            .put_copies(&self.path(name), encoded, PutMode::Overwrite)
            .await
    }

    /// A missing object is `Corrupt`, because its parent refers to it.
    pub(super) async fn get(&self, name: ObjectName) -> Result<BlockObject, BackupError> {
        let path = self.path(name);
        match self
            .location
            .read_intact(&path, MAX_OBJECT_BYTES, |stored| decode(name, &stored))
            .await
        {
            Err(BackupError::Missing(path)) => Err(BackupError::Corrupt(format!("{path} is missing"))),
            object => object.map_err(|error| error.in_object(&path)),
        }
    }

    pub(super) fn target(&self, name: ObjectName, listed_bytes: u64) -> Target {
        Target::new(self.path(name), listed_bytes, move |stored| decode(name, &stored))
    }

    /// Reads the index objects among `names`.
    pub(super) async fn expand(&self, mut names: Vec<ObjectName>) -> Result<Expansion, BackupError> {
        names.retain(|name| name.level > 0);
        let mut reads = stream::iter(names)
            .map(|name| self.get(name))
            .buffered(BLOCK_CONCURRENCY);
        let mut expansion = Expansion::default();
        while let Some(object) = reads.next().await {
            match object {
                Ok(object) => expansion.children.extend(object.children),
                Err(BackupError::Corrupt(_)) => expansion.is_incomplete = true,
                Err(error) => return Err(error),
            }
        }
        Ok(expansion)
    }

    /// Reads each index object that `roots` reach once.
    pub(super) async fn walk(&self, roots: Vec<ObjectName>) -> Result<Trees, BackupError> {
        let mut trees = Trees {
            reached: roots.iter().copied().collect(),
            is_incomplete: false,
        };
        let mut frontier = roots;
        while !frontier.is_empty() {
            let expansion = self.expand(frontier).await?;
            trees.is_incomplete |= expansion.is_incomplete;
            frontier = expansion.children;
            frontier.retain(|name| trees.reached.insert(*name));
        }
        Ok(trees)
    }

    /// The objects of one upload, or of all.
    pub(super) async fn list(&self, upload: Option<u64>) -> Result<BTreeMap<ObjectName, Listed>, BackupError> {
        let prefix = match upload {
            Some(upload) => self.location.path(&format!("{upload:016x}")),
            None => self.location.prefix.clone(),
        };
        join_copies(self.location.store.list(Some(&prefix)), |path| ObjectName::parse(&path)).await
    }

    pub(super) async fn delete(&self, names: Vec<ObjectName>) -> Result<(), BackupError> {
        for batch in names.chunks(DELETES_PER_BATCH) {
            let paths = batch.iter().map(|name| self.path(*name)).collect();
            self.location.delete_copies(paths).await?;
        }
        Ok(())
    }
}

pub(super) fn decode(name: ObjectName, stored: &Bytes) -> Result<BlockObject, BackupError> {
    BlockObject::decode(name, stored).ok_or_else(|| BackupError::Corrupt("the block fails its checksum".into()))
}
