//! A model shard with one value in each leaf, and its backup in memory.

use super::super::directory::BlockDirectory;
use super::super::download::BlockReader;
use super::super::{UploadError, UploadProgress, UploadRequest};
use super::client::Client;
use crate::backup::continuous::{ContinuousStore, SnapshotName};
use crate::backup::{
    BackupError, BackupStore, ClusterId, Identities, PatrolOptions, PatrolReport, Recipients, Selection, first_copy,
};
use crate::location::SpaceReserve;
use bytes::Bytes;
use futures_util::TryStreamExt as _;
use object_store::{ObjectStore as _, ObjectStoreExt as _, memory::InMemory, path::Path};
use placement::ShardId;
use raft_store::{BackupFile, Checkpoint, CheckpointBlock, ROOT_LEVEL, SharedBlock, VerifiedBackup};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

const SHARD: ShardId = ShardId(1);
pub(super) const UNLIMITED: usize = 1_000_000;

struct ModelBlock {
    level: u8,
    contents: Bytes,
    children: Vec<SharedBlock>,
}

impl CheckpointBlock for ModelBlock {
    fn level(&self) -> u8 {
        self.level
    }

    fn identity(&self) -> Vec<u8> {
        let mut parts = vec![vec![self.level], self.contents.to_vec()];
        parts.extend(self.children.iter().map(|child| child.identity()));
        parts.concat()
    }

    fn children(&self) -> io::Result<Vec<SharedBlock>> {
        Ok(self.children.clone())
    }

    fn read(&self) -> io::Result<Bytes> {
        Ok(self.contents.clone())
    }
}

fn block(level: u8, contents: Bytes, children: &[SharedBlock]) -> SharedBlock {
    let children = children.to_vec();
    Arc::new(ModelBlock {
        level,
        contents,
        children,
    })
}

fn leaves(values: &[u8]) -> Vec<Bytes> {
    let leaf = |(key, value): (usize, &u8)| Bytes::from(format!("<{key}={value}>{:1000}", ""));
    values.iter().enumerate().map(leaf).collect()
}

fn tree(values: &[u8]) -> SharedBlock {
    let mut blocks: Vec<SharedBlock> = leaves(values).into_iter().map(|leaf| block(0, leaf, &[])).collect();
    while blocks.len() > 1 {
        let parent = |children: &[SharedBlock]| block(children[0].level() + 1, Bytes::new(), children);
        blocks = blocks.chunks(6).map(parent).collect();
    }
    block(ROOT_LEVEL, Bytes::new(), &blocks)
}

#[derive(Default)]
pub(super) struct Site {
    pub(super) objects: Arc<InMemory>,
    pub(super) recipients: Recipients,
    pub(super) identities: Identities,
    pub(super) secret: [u8; 32],
    pub(super) epoch: u64,
    /// The shard at the time of each attempt.
    states: RefCell<BTreeMap<u64, Vec<u8>>>,
}

impl Site {
    pub(super) fn client(&self, requests: usize) -> Client {
        Client::new(self.objects.clone(), requests)
    }

    pub(super) fn location(&self, client: &Client) -> BackupStore {
        let location = BackupStore::new(Arc::new(client.clone()), Path::default());
        location
            .encrypt_to(self.recipients.clone())
            .decrypt_with(self.identities.clone())
    }

    pub(super) fn through(&self, client: &Client) -> ContinuousStore {
        self.location(client).continuous(ClusterId(7))
    }

    pub(super) fn store(&self) -> ContinuousStore {
        self.through(&self.client(UNLIMITED))
    }

    pub(super) async fn attempt(
        &self,
        store: ContinuousStore,
        taken_ms: u64,
        values: &[u8],
        progress: &mut UploadProgress,
    ) -> Result<u64, UploadError> {
        self.states.borrow_mut().insert(taken_ms, values.to_vec());
        let checkpoint = Checkpoint {
            taken_ms,
            summary: VerifiedBackup {
                index: taken_ms,
                epoch: self.epoch,
                top: 0,
                auctions: 0,
                events: 0,
                digest: [0; 32],
            },
            head: BackupFile::from_bytes(b"head").unwrap(),
            root: tree(values),
        };
        let snapshots = store.anchored_snapshots().await?.intact;
        let anchors = store.prepare_checkpoints().await?.unwrap();
        let request = UploadRequest {
            shard: SHARD,
            shards: 1,
            checkpoint: &checkpoint,
            snapshots: &snapshots,
            anchors: &anchors,
            secret: self.secret,
            reserve: SpaceReserve::default(),
        };
        store.put_checkpoint(&request, progress).await
    }

    pub(super) async fn upload_to(&self, store: ContinuousStore, taken_ms: u64, values: &[u8]) -> Option<u64> {
        match self
            .attempt(store, taken_ms, values, &mut UploadProgress::default())
            .await
        {
            Err(UploadError::Superseded) => None,
            uploaded => Some(uploaded.unwrap()),
        }
    }

    pub(super) async fn upload(&self, taken_ms: u64, values: &[u8]) -> u64 {
        self.upload_to(self.store(), taken_ms, values).await.unwrap()
    }

    pub(super) async fn expire(&self, horizon_ms: u64) {
        self.store().expire(horizon_ms).await.unwrap();
    }

    pub(super) async fn patrol(&self, store: ContinuousStore) -> Result<PatrolReport, BackupError> {
        let options = PatrolOptions {
            repairs: Some(SpaceReserve::default()),
            selection: Selection::Round(0),
            ..PatrolOptions::default()
        };
        store.patrol(None, 0..=u64::MAX, &options).await
    }

    async fn read_leaves(&self, name: &SnapshotName) -> Result<Vec<Bytes>, BackupError> {
        let store = self.store();
        let (manifest, _) = store.epoch_directory(name).download(&name.in_epoch()).await?;
        let reader = BlockReader {
            directory: BlockDirectory::of(&store, SHARD),
            is_encrypted: manifest.is_encrypted(),
            cache: None,
            skips_unreadable: false,
        };
        let (sender, mut receiver) = tokio::sync::mpsc::channel(UNLIMITED);
        reader.send_tree(manifest.checkpoint.unwrap().upload, sender).await?;
        let blocks = std::iter::from_fn(|| receiver.try_recv().ok());
        Ok(blocks.flatten().filter(|block| !block.is_empty()).collect())
    }

    /// The times of the finished checkpoints.
    pub(super) async fn finished(&self) -> Vec<u64> {
        let names = self.store().snapshots().await.unwrap();
        names.iter().map(|name| name.taken_ms).collect()
    }

    /// The times of those that can be read. Each must have the right contents.
    pub(super) async fn complete(&self) -> Vec<u64> {
        let mut times = Vec::new();
        for name in self.store().snapshots().await.unwrap() {
            match self.read_leaves(&name).await {
                Err(BackupError::Corrupt(_)) => continue,
                read => assert_eq!(read.unwrap(), leaves(&self.states.borrow()[&name.taken_ms])),
            }
            times.push(name.taken_ms);
        }
        times
    }

    /// The objects with `part` in their paths and `text` in the contents of either copy.
    pub(super) async fn find(&self, part: &str, text: &str) -> BTreeSet<Path> {
        self.find_copies(part, text).await.into_iter().map(first_copy).collect()
    }

    pub(super) async fn find_copies(&self, part: &str, text: &str) -> BTreeSet<Path> {
        let mut found = BTreeSet::new();
        let mut objects = self.objects.list(None);
        while let Some(object) = objects.try_next().await.unwrap() {
            let bytes = self.objects.get(&object.location).await.unwrap().bytes().await.unwrap();
            if first_copy(object.location.clone()).as_ref().contains(part)
                && String::from_utf8_lossy(&bytes).contains(text)
            {
                found.insert(object.location);
            }
        }
        found
    }

    /// Deletes both copies.
    pub(super) async fn lose(&self, part: &str, text: &str) {
        let paths = self.find_copies(part, text).await;
        assert!(!paths.is_empty(), "{part} {text}");
        for path in paths {
            self.objects.delete(&path).await.unwrap();
        }
    }

    /// Asserts that the store has this checkpoint, and no other block or file of a snapshot.
    pub(super) async fn assert_holds_only(&self, taken_ms: u64) {
        fn count(block: &SharedBlock) -> usize {
            1 + block.children().unwrap().iter().map(count).sum::<usize>()
        }
        assert_eq!(self.complete().await, [taken_ms]);
        let blocks = count(&tree(&self.states.borrow()[&taken_ms]));
        for (part, text, objects) in [("blocks/", "RUSHBLK1", blocks), ("snapshots/", "", 3)] {
            assert_eq!(self.find(part, text).await.len(), objects);
        }
    }
}
