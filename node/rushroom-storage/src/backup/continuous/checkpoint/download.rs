//! Reads a snapshot of either kind, and streams a checkpoint's blocks into a `ShardReplay`.
//!
//! The replay takes the blocks in pre-order. Each level of the tree is one stage of a pipeline, which replaces the names
//! of its level by their contents and their children's names. Memory thus depends only on the height.

use super::BLOCK_CONCURRENCY;
use super::directory::BlockDirectory;
use super::object::{BlockObject, ObjectName};
use crate::backup::continuous::{ContinuousStore, SnapshotName};
use crate::backup::{BackupError, run_blocking};
use crate::spool::{Spool, SpoolEntry};
use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use raft_store::{ScratchDir, ShardReplay, TableCheck};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use tokio::sync::{Mutex, mpsc};

/// The decrypted objects of one shard in a temporary file, so that `verify` downloads a shared object only once.
#[derive(Clone)]
pub(in crate::backup::continuous) struct DownloadCache(Arc<Mutex<CachedObjects>>);

struct CachedObjects {
    spool: Spool,
    entries: BTreeMap<ObjectName, SpoolEntry>,
}

impl DownloadCache {
    pub(in crate::backup::continuous) fn new() -> io::Result<DownloadCache> {
        let objects = CachedObjects {
            spool: Spool::new()?,
            entries: BTreeMap::new(),
        };
        Ok(DownloadCache(Arc::new(Mutex::new(objects))))
    }

    async fn get(&self, name: ObjectName) -> io::Result<Option<Bytes>> {
        let cached = self.0.lock().await;
        cached
            .entries
            .get(&name)
            .map(|entry| cached.spool.read(*entry))
            .transpose()
    }

    async fn insert(&self, name: ObjectName, object: &BlockObject) -> io::Result<()> {
        let mut cached = self.0.lock().await;
        let entry = cached.spool.append(&object.encode(name))?;
        cached.entries.insert(name, entry);
        Ok(())
    }
}

enum Slot {
    Named(ObjectName),
    Loaded(Bytes),
}

type Slots = BoxStream<'static, Result<Slot, BackupError>>;

pub(super) struct BlockReader {
    pub(super) directory: BlockDirectory,
    pub(super) is_encrypted: bool,
    pub(super) cache: Option<DownloadCache>,
}

impl BlockReader {
    /// Sends the contents of an upload's tree in pre-order, until the receiver is dropped.
    pub(super) async fn send_tree(self, upload: u64, sender: mpsc::Sender<Bytes>) -> Result<(), BackupError> {
        let root = self.load(ObjectName::root(upload)).await?;
        let top_level = root.children.iter().map(|child| child.level).max().unwrap_or(0);
        let reader = Arc::new(self);
        let mut slots = slots_of(root);
        for level in (0..=top_level).rev() {
            slots = load_level(reader.clone(), level, slots);
        }
        while let Some(Slot::Loaded(contents)) = slots.try_next().await? {
            if sender.send(contents).await.is_err() {
                break;
            }
        }
        Ok(())
    }

    async fn load(&self, name: ObjectName) -> Result<BlockObject, BackupError> {
        if let Some(cache) = &self.cache
            && let Some(cached) = cache.get(name).await?
        {
            return self.directory.decode(name, &cached);
        }
        let mut object = self.directory.get(name).await?;
        if self.is_encrypted {
            object.body = self.directory.location.identities.decrypt(&object.body)?;
        }
        if let Some(cache) = &self.cache {
            cache.insert(name, &object).await?;
        }
        Ok(object)
    }
}

fn slots_of(object: BlockObject) -> Slots {
    let mut slots = vec![Ok(Slot::Loaded(object.body))];
    slots.extend(object.children.into_iter().map(|child| Ok(Slot::Named(child))));
    stream::iter(slots).boxed()
}

fn load_level(reader: Arc<BlockReader>, level: u8, slots: Slots) -> Slots {
    let loads = slots.map_ok(move |slot| load_slot(reader.clone(), level, slot));
    loads.try_buffered(BLOCK_CONCURRENCY).try_flatten().boxed()
}

async fn load_slot(reader: Arc<BlockReader>, level: u8, slot: Slot) -> Result<Slots, BackupError> {
    match slot {
        Slot::Named(name) if name.level == level => {
            // A task, because an upper stage is polled so rarely that its requests would time out.
            let loaded = tokio::spawn(async move { reader.load(name).await }).await;
            Ok(slots_of(loaded.map_err(io::Error::other)??))
        }
        other => Ok(stream::iter([Ok(other)]).boxed()),
    }
}

impl ContinuousStore {
    /// Reads and verifies a checkpoint or a full snapshot.
    #[erased::boxed]
    pub(in crate::backup::continuous) async fn read_snapshot(
        &self,
        name: &SnapshotName,
        check: TableCheck,
        cache: Option<DownloadCache>,
    ) -> Result<ShardReplay, BackupError> {
        let (manifest, body) = self.epoch_directory(name).download(&name.in_epoch()).await?;
        let Some(upload) = manifest.checkpoint.as_ref().map(|info| info.upload) else {
            let (_, replay) = manifest.open(body).await?;
            return Ok(replay);
        };
        let reader = BlockReader {
            directory: BlockDirectory::of(self, name.shard),
            is_encrypted: manifest.is_encrypted(),
            cache,
        };
        let (sender, mut receiver) = mpsc::channel(BLOCK_CONCURRENCY);
        let open = run_blocking(move || {
            let mut blocks = std::iter::from_fn(|| receiver.blocking_recv());
            Ok(ShardReplay::from_checkpoint(
                &body,
                &mut blocks,
                check,
                &ScratchDir::system(),
            ))
        });
        let (sent, opened) = tokio::join!(reader.send_tree(upload, sender), open);
        // To the replay, a failed download looks like a truncated checkpoint.
        sent?;
        let (_, replay) = manifest.check(opened?)?;
        Ok(replay)
    }
}
