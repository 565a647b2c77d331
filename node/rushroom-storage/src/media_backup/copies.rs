//! One collection's copies in a backup location.
//!
//! A copy is the file followed by the big-endian CRC-32C of its key and content. With recipients, it is an age file of that.

use super::Collection;
use super::plan::{Retention, copy_name, tombstone_name};
use super::tree::Tree;
use crate::backup::continuous::CONTINUOUS;
use crate::backup::{BackupError, BackupLocation, BackupStore, ClusterId, Identities, Recipients, is_encrypted};
use anyhow::Result;
use bytes::Bytes;
use erased::spawn_blocking;
use object_store::memory::InMemory;
use rustix::io::Errno;
use std::collections::BTreeSet;
use std::sync::{Arc, Once};

fn checksum(key: &str, content: &[u8]) -> [u8; 4] {
    crc32c::crc32c_append(crc32c::crc32c(key.as_bytes()), content).to_be_bytes()
}

fn is_bad_sector(error: &anyhow::Error) -> bool {
    let mut causes = error.chain().filter_map(|cause| cause.downcast_ref::<std::io::Error>());
    causes.any(|cause| Errno::from_io_error(cause) == Some(Errno::IO))
}

pub struct CopyStore {
    location: Tree,
    pub(super) tree: Tree,
    recipients: Recipients,
    /// Names the recipients in the copies' keys.
    pub keys: String,
    denial_warning: Once,
}

impl CopyStore {
    pub fn open(url: &str, collection: Collection, recipients: Recipients) -> Result<CopyStore> {
        Ok(CopyStore::new(Tree::open(url)?, collection, recipients))
    }

    /// Like `open`, with a node's settings for the location.
    #[erased::boxed]
    pub async fn at(location: BackupLocation, collection: Collection, recipients: Recipients) -> Result<CopyStore> {
        let opened = location.open().await?;
        let tree = Tree {
            store: opened.store,
            root: opened.prefix,
            is_bucket: location.url().starts_with("s3://"),
        };
        Ok(CopyStore::new(tree, collection, recipients))
    }

    /// For a dry run, which must not create a missing directory.
    pub fn preview(url: &str, collection: Collection, recipients: Recipients) -> Result<CopyStore> {
        if url
            .strip_prefix("file://")
            .is_none_or(|dir| std::path::Path::new(dir).exists())
        {
            return CopyStore::open(url, collection, recipients);
        }
        let empty = Tree {
            store: Arc::new(InMemory::new()),
            root: Default::default(),
            is_bucket: true,
        };
        Ok(CopyStore::new(empty, collection, recipients))
    }

    pub fn new(location: Tree, collection: Collection, recipients: Recipients) -> CopyStore {
        CopyStore {
            tree: location.child(collection.directory()),
            keys: match recipients.is_empty() {
                true => "plain".to_owned(),
                false => format!("age-{}", recipients.fingerprint()),
            },
            denial_warning: Once::new(),
            location,
            recipients,
        }
    }

    #[erased::boxed]
    pub async fn is_empty(&self) -> Result<bool> {
        let first = futures_util::TryStreamExt::try_next(&mut self.tree.list()).await?;
        Ok(first.is_none())
    }

    #[erased::boxed]
    pub async fn contains(&self, key: &str, size: u64) -> Result<bool> {
        self.tree.exists(&copy_name(key, size, &self.keys)).await
    }

    #[erased::boxed]
    pub async fn put(&self, key: &str, content: Bytes) -> Result<()> {
        let copy = copy_name(key, content.len() as u64, &self.keys);
        let (key, recipients) = (key.to_owned(), self.recipients.clone());
        let encode = move || recipients.encrypt([&content[..], &checksum(&key, &content)[..]].concat().into());
        self.tree.write(&copy, spawn_blocking(encode).await??).await
    }

    /// Reads the file `key` from the object `copy`. A `BackupError` means that only this copy is unusable.
    #[erased::boxed]
    pub async fn get(&self, key: &str, copy: &str, identities: &Identities) -> Result<Bytes> {
        let stored = match self.tree.read(copy).await {
            Err(error) if is_bad_sector(&error) => return Err(BackupError::Corrupt(error.to_string()).into()),
            stored => stored?,
        };
        let stored = stored.ok_or_else(|| BackupError::Missing(format!("{copy} has just expired")))?;
        let (key, identities) = (key.to_owned(), identities.clone());
        let decode = move || {
            let mut content = match is_encrypted(&stored) {
                true => identities.decrypt(&stored)?,
                false => stored,
            };
            let expected = content.split_off(content.len().saturating_sub(4));
            match expected[..] == checksum(&key, &content) {
                true => Ok(content),
                false => Err(BackupError::Corrupt("the checksum is wrong".into())),
            }
        };
        Ok(spawn_blocking(decode).await??)
    }

    pub(super) async fn put_tombstone(&self, directory: &str, deleted_ms: u64, cluster: u64) -> Result<()> {
        let key = format!("{directory}/{}", tombstone_name(deleted_ms, cluster));
        self.tree.write(&key, Bytes::new()).await
    }

    pub(super) async fn delete(&self, key: &str) -> Result<(), BackupError> {
        let deleted = self.backup_store().delete_all(vec![self.tree.path(key)]).await;
        if deleted.as_ref().is_err_and(BackupError::is_denied) {
            let warn = || tracing::warn!("the backup's key may not delete, so deleted media stay in the backup");
            self.denial_warning.call_once(warn);
        }
        deleted
    }

    /// What `cluster` may delete. The snapshots in the store bound it, so that neither a wrong clock nor a stuck backup
    /// costs a restorable state its files.
    pub(super) async fn retention(&self, cluster: u64, now_ms: u64, period_ms: u64) -> Result<Retention> {
        let mut retention = Retention {
            cluster,
            horizon_ms: now_ms.saturating_sub(period_ms),
            other_clusters: BTreeSet::new(),
            shared_until_ms: 0,
        };
        // A predecessor without snapshots has expired, and needs no files.
        let lineage = self.lineage(ClusterId(cluster), now_ms).await?;
        for name in self.location.child(CONTINUOUS).subdirectories().await? {
            let Ok(id) = name.parse::<ClusterId>() else { continue };
            let snapshots = self.backup_store().continuous(id).snapshots().await?;
            let times_ms = snapshots.iter().map(|snapshot| snapshot.taken_ms);
            if id.0 == cluster {
                retention.horizon_ms = times_ms.fold(retention.horizon_ms, u64::min);
            } else if !snapshots.is_empty() || lineage.iter().all(|(own, _)| *own != id) {
                // The log goes on for one snapshot interval, which is at most the retention period.
                let ends_ms = times_ms.map(|ms| ms.saturating_add(period_ms));
                retention.shared_until_ms = ends_ms.fold(retention.shared_until_ms, u64::max);
                retention.other_clusters.insert(id.0);
            }
        }
        Ok(retention)
    }

    /// The histories whose tombstones apply to `history` at `at_ms`, as `RestorePoint::lineage`.
    #[erased::boxed]
    pub async fn lineage(&self, history: ClusterId, at_ms: u64) -> Result<Vec<(ClusterId, u64)>> {
        let (mut lineage, mut child) = (vec![(history, at_ms)], history);
        while let Some(origin) = self.backup_store().continuous(child).origin().await? {
            // Otherwise the parent also has tombstones of another branch, which cannot be told from this one's.
            if !origin.reason.is_only_branch() || lineage.iter().any(|(id, _)| *id == origin.parent) {
                break;
            }
            lineage.push((origin.parent, origin.parent_end_ms));
            child = origin.parent;
        }
        Ok(lineage)
    }

    fn backup_store(&self) -> BackupStore {
        BackupStore::new(self.location.store.clone(), self.location.root.clone())
    }
}
