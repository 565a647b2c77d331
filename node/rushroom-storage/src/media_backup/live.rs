//! The store from which a cluster serves item media or recordings, as backup and restore see it.

use super::Collection;
use super::plan::TOMBSTONE;
use super::tree::{Listing, Tree, modified_ms};
use crate::location::has_free_space;
use anyhow::{Result, ensure};
use bytes::Bytes;
use futures_util::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use media_store::IMPORT_MARKER;
use std::path::PathBuf;

/// The directory of deletions that have no tombstone yet. It is no valid auction id.
const JOURNAL: &str = ".deleted";
/// Buckets limit the rate of writes to one key.
const IMPORT_MARKER_INTERVAL_MS: u64 = 60_000;

/// A live store, on this node or behind another's gRPC service.
#[erased::boxed]
pub trait FileStore: Send + Sync {
    async fn list(&self) -> Result<Listing>;
    /// `None` if there is no such file.
    async fn read(&self, key: &str) -> Result<Option<Bytes>>;
    /// Writing `DIRECTORY/deleted` stores no file, but records the directory as deleted.
    async fn write(&self, key: &str, content: Bytes) -> Result<()>;
}

#[derive(Clone, Debug)]
pub struct LiveStore {
    pub(super) tree: Tree,
    /// Whether all nodes use this store.
    pub is_shared: bool,
    /// For a local directory: its path, and the free space to leave on its disk, in bytes.
    pub(super) disk: Option<(PathBuf, u64)>,
}

impl LiveStore {
    pub fn open(url: &str, collection: Collection, is_shared: bool, free_bytes: u64) -> Result<LiveStore> {
        let location = Tree::open(url)?;
        Ok(LiveStore {
            tree: match collection {
                // Unfinished uploads are beside this directory, and are not backed up.
                Collection::Items => location.child("items"),
                Collection::Recordings => location,
            },
            is_shared,
            disk: url.strip_prefix("file://").map(|dir| (dir.into(), free_bytes)),
        })
    }

    /// Refuses the changes of a shared store that `egress` does not allow.
    #[must_use]
    pub fn guarded_by(mut self, egress: &egress::Egress) -> LiveStore {
        self.tree.store = crate::location::guard_if_shared(self.tree.store, self.is_shared, egress);
        self
    }

    /// Call this before adding item media from elsewhere. They may have been deleted, so the store must later apply all
    /// deletions again.
    #[erased::boxed]
    pub async fn mark_import(&self, now_ms: u64) -> Result<()> {
        let marker = self.tree.read(IMPORT_MARKER).await?.unwrap_or_default();
        let marked_ms: u64 = serde_json::from_slice(&marker).unwrap_or_default();
        if now_ms.abs_diff(marked_ms) < IMPORT_MARKER_INTERVAL_MS {
            return Ok(());
        }
        self.tree.write(IMPORT_MARKER, now_ms.to_string().into()).await
    }

    /// Records a deletion where it outlasts a restart and an outage of the backup store.
    pub(super) async fn record_deletion(&self, directory: &str) -> Result<()> {
        self.tree.child(JOURNAL).write(directory, Bytes::new()).await
    }

    pub(super) async fn forget_deletion(&self, directory: &str) -> Result<()> {
        self.tree.child(JOURNAL).delete(directory).await
    }

    /// The recorded deletions, as directory and time.
    pub(super) fn deletions(&self) -> BoxStream<'static, Result<(String, u64)>> {
        let journal = self.tree.child(JOURNAL);
        let entries = journal.store.list(Some(&journal.root)).err_into();
        let deletions = entries.map_ok(move |meta| (journal.key(&meta).unwrap_or_default(), modified_ms(&meta)));
        deletions.boxed()
    }
}

#[erased::boxed]
impl FileStore for LiveStore {
    async fn list(&self) -> Result<Listing> {
        Ok(self.tree.list())
    }

    async fn read(&self, key: &str) -> Result<Option<Bytes>> {
        self.tree.read(key).await
    }

    async fn write(&self, key: &str, content: Bytes) -> Result<()> {
        if let Some((directory, TOMBSTONE)) = key.rsplit_once('/') {
            return self.record_deletion(directory).await;
        }
        if let Some((dir, free)) = &self.disk {
            let has_space = has_free_space(dir, *free, content.len() as u64)?;
            ensure!(has_space, "{} would have less than {free} bytes free", dir.display());
        }
        self.tree.write(key, content).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_media_store_sees_an_import_and_a_backup_does_not() {
        let dir = tempfile::tempdir().unwrap();
        let url = format!("file://{}", dir.path().display());
        let live = LiveStore::open(&url, Collection::Items, false, 0).unwrap();
        let tree = Tree::open(&url).unwrap();
        let store = media_store::MediaStore::new(tree.store, tree.root, None, false);
        for (now_ms, marked_ms) in [(100_000, 100_000), (159_999, 100_000), (160_000, 160_000)] {
            live.mark_import(now_ms).await.unwrap();
            assert_eq!(store.imported_ms().await.unwrap(), marked_ms);
        }
        assert!(live.list().await.unwrap().next().await.is_none());
    }
}
