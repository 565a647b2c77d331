//! Reads the new blocks of a checkpoint from the replica, and stores them in bounded batches.

use super::directory::BlockDirectory;
use super::object::{BlockObject, NamingKey, ObjectName};
use super::reuse::SharedRoots;
use super::{BLOCK_CONCURRENCY, UploadError};
use crate::backup::redundancy::{COPIES, Listed};
use crate::backup::{BackupError, run_blocking};
use crate::location::SpaceReserve;
use futures_util::{StreamExt as _, stream};
use raft_store::SharedBlock;
use std::collections::BTreeMap;

const BATCH_OBJECTS: usize = 256;
const BATCH_BYTES: usize = 4 << 20;

pub(super) struct BlockWriter {
    pub(super) directory: BlockDirectory,
    pub(super) key: NamingKey,
    pub(super) upload: u64,
    pub(super) shared: SharedRoots,
    /// The objects of earlier attempts that the walk has not reached.
    pub(super) earlier: BTreeMap<ObjectName, Listed>,
    pub(super) reserve: SpaceReserve,
}

/// A depth-first walk of the blocks that are not shared.
struct Walk {
    writer: BlockWriter,
    pending: Vec<(ObjectName, SharedBlock)>,
}

struct PreparedObject {
    name: ObjectName,
    object: BlockObject,
    /// What an earlier attempt has stored under this name.
    earlier: Option<Listed>,
}

impl BlockWriter {
    /// Stores everything below `root`. Returns the root's object, which is not stored yet, and the bytes written.
    pub(super) async fn write_below(self, root: SharedBlock) -> Result<(BlockObject, u64), UploadError> {
        let pending = Vec::new();
        let directory = self.directory.clone();
        let walk = Walk { writer: self, pending };
        let (mut walk, root) = walk.step(move |walk| walk.visit(&root)).await?;
        let mut bytes = 0;
        while !walk.pending.is_empty() {
            let (advanced, batch) = walk.step(Walk::next_batch).await?;
            walk = advanced;
            bytes += store_batch(&directory, batch).await?;
        }
        // These hold values that have changed since, and retention would not reach them.
        directory.delete(walk.writer.earlier.into_keys().collect()).await?;
        Ok((root, bytes))
    }
}

impl Walk {
    /// Runs `work` on a blocking thread.
    async fn step<T: Send + 'static>(
        mut self,
        work: impl FnOnce(&mut Walk) -> Result<T, UploadError> + Send + 'static,
    ) -> Result<(Walk, T), UploadError> {
        run_blocking(move || Ok(work(&mut self).map(|output| (self, output)))).await?
    }

    fn next_batch(&mut self) -> Result<Vec<PreparedObject>, UploadError> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while batch.len() < BATCH_OBJECTS
            && bytes < BATCH_BYTES
            && let Some((name, block)) = self.pending.pop()
        {
            let earlier = self.writer.earlier.remove(&name);
            if earlier.is_some_and(|earlier| earlier.is_pair) && name.level == 0 {
                continue;
            }
            let object = self.visit(&block)?;
            bytes += object.body.len();
            batch.push(PreparedObject { name, object, earlier });
        }
        self.writer
            .reserve
            .check(bytes as u64 * COPIES)
            .map_err(BackupError::Disk)?;
        Ok(batch)
    }

    /// Reads and encrypts a block, and queues its new children.
    fn visit(&mut self, block: &SharedBlock) -> Result<BlockObject, UploadError> {
        let writer = &self.writer;
        let mut children = Vec::new();
        for child in block.children().map_err(UploadError::Replica)? {
            let id = writer.key.id_of(&*child);
            if let Some(shared) = writer.shared.get(&id) {
                children.push(*shared);
                continue;
            }
            let name = ObjectName {
                upload: writer.upload,
                level: child.level(),
                id,
            };
            children.push(name);
            self.pending.push((name, child));
        }
        let contents = block.read().map_err(UploadError::Replica)?;
        let body = writer.directory.location.recipients.encrypt(contents)?;
        Ok(BlockObject { children, body })
    }
}

async fn store_batch(directory: &BlockDirectory, batch: Vec<PreparedObject>) -> Result<u64, BackupError> {
    let writes = stream::iter(batch).map(|prepared| store(directory, prepared));
    let mut writes = writes.buffer_unordered(BLOCK_CONCURRENCY);
    let mut bytes = 0;
    while let Some(written) = writes.next().await {
        bytes += written?;
    }
    Ok(bytes)
}

async fn store(directory: &BlockDirectory, prepared: PreparedObject) -> Result<u64, BackupError> {
    let PreparedObject { name, object, earlier } = prepared;
    if let Some(earlier) = earlier {
        match directory.get(name).await {
            // Its children have other names if the base has lost objects since.
            Ok(stored) if earlier.is_pair && stored.children == object.children => return Ok(0),
            Ok(_) | Err(BackupError::Corrupt(_)) => {}
            Err(error) => return Err(error),
        }
        // A bucket's policy may deny overwrites.
        directory.delete(vec![name]).await?;
    }
    directory.put(name, object).await
}
