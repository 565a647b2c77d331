//! One collection's copies in a backup location.
//!
//! A copy is the file followed by the big-endian CRC-32C of its key and content. With recipients, it is an age file of that.

use super::Collection;
use super::plan::{copy_name, tombstone_name};
use super::tree::Tree;
use crate::backup::continuous::CONTINUOUS;
use crate::backup::{BackupError, ClusterId, Identities, Recipients, is_encrypted};
use anyhow::Result;
use bytes::Bytes;
use object_store::memory::InMemory;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::task::spawn_blocking;

fn checksum(key: &str, content: &[u8]) -> [u8; 4] {
    crc32c::crc32c_append(crc32c::crc32c(key.as_bytes()), content).to_be_bytes()
}

pub struct CopyStore {
    location: Tree,
    pub(super) tree: Tree,
    recipients: Recipients,
    /// Names the recipients in the copies' keys.
    pub keys: String,
}

impl CopyStore {
    pub fn open(url: &str, collection: Collection, recipients: Recipients) -> Result<CopyStore> {
        Ok(CopyStore::new(Tree::open(url)?, collection, recipients))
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
        let stored = self.tree.read(copy).await?;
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

    /// The clusters that have a continuous backup in the location.
    pub async fn clusters(&self) -> Result<BTreeSet<u64>> {
        let names = self.location.child(CONTINUOUS).subdirectories().await?;
        let ids = names.iter().filter_map(|name| name.parse::<ClusterId>().ok());
        Ok(ids.map(|id| id.0).collect())
    }
}
