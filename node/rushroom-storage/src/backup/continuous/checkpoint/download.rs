//! Reads a snapshot of either kind, and streams a checkpoint's blocks into a `ShardReplay`.
//!
//! The replay takes the blocks in pre-order. Each level of the tree is one stage of a pipeline, which replaces the names
//! of its level by their contents and their children's names. Memory thus depends only on the height.

use super::BLOCK_CONCURRENCY;
use super::directory::{BlockDirectory, decode};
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
    /// `None` for an unreadable block and everything below it.
    Loaded(Option<Bytes>),
}

type Slots = BoxStream<'static, Result<Slot, BackupError>>;

pub(super) struct BlockReader {
    pub(super) directory: BlockDirectory,
    pub(super) is_encrypted: bool,
    pub(super) cache: Option<DownloadCache>,
    /// Whether a block of which no copy is intact is sent as `None`. The root must be readable either way.
    pub(super) skips_unreadable: bool,
}

impl BlockReader {
    /// Sends the contents of an upload's tree in pre-order, until the receiver is dropped.
    pub(super) async fn send_tree(self, upload: u64, sender: mpsc::Sender<Option<Bytes>>) -> Result<(), BackupError> {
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

    /// Passes the contents of an upload's tree to `open`, which may block.
    async fn stream_into<T: Send + 'static>(
        self,
        upload: u64,
        open: impl FnOnce(&mut dyn Iterator<Item = Option<Bytes>>) -> T + Send + 'static,
    ) -> Result<T, BackupError> {
        let (sender, mut receiver) = mpsc::channel(BLOCK_CONCURRENCY);
        let open = run_blocking(move || Ok(open(&mut std::iter::from_fn(|| receiver.blocking_recv()))));
        let (sent, opened) = tokio::join!(self.send_tree(upload, sender), open);
        // To the replay, a failed download looks like a truncated checkpoint.
        sent.and(opened)
    }

    async fn load(&self, name: ObjectName) -> Result<BlockObject, BackupError> {
        if let Some(cache) = &self.cache
            && let Some(cached) = cache.get(name).await?
        {
            return decode(name, &cached);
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
    let mut slots = vec![Ok(Slot::Loaded(Some(object.body)))];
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
            let skips_unreadable = reader.skips_unreadable;
            let loaded = tokio::spawn(async move { reader.load(name).await }).await;
            match loaded.map_err(io::Error::other)? {
                Err(BackupError::Corrupt(_)) if skips_unreadable => Ok(stream::iter([Ok(Slot::Loaded(None))]).boxed()),
                object => Ok(slots_of(object?)),
            }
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
            skips_unreadable: false,
        };
        let opened = reader.stream_into(upload, move |blocks| {
            ShardReplay::from_checkpoint(&body, &mut blocks.flatten(), check, &ScratchDir::system())
        });
        let (_, replay) = manifest.check(opened.await?)?;
        Ok(replay)
    }

    /// Reads a checkpoint without its unreadable blocks. The result lacks the digest that the manifest declares.
    #[erased::boxed]
    pub(in crate::backup::continuous) async fn salvage_snapshot(
        &self,
        name: &SnapshotName,
    ) -> Result<ShardReplay, BackupError> {
        let (manifest, head) = self.epoch_directory(name).download(&name.in_epoch()).await?;
        let Some(upload) = manifest.checkpoint.as_ref().map(|info| info.upload) else {
            return Err(BackupError::Corrupt(format!("{name} has no blocks to leave out")));
        };
        let reader = BlockReader {
            directory: BlockDirectory::of(self, name.shard),
            is_encrypted: manifest.is_encrypted(),
            cache: None,
            skips_unreadable: true,
        };
        let opened = reader.stream_into(upload, move |blocks| {
            ShardReplay::salvage_checkpoint(&head, blocks, &ScratchDir::system())
        });
        opened.await?.map_err(|error| BackupError::from_replay(name, error))
    }
}
