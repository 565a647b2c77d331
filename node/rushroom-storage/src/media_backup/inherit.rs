//! Adds the files of a decommissioning node to its successor's store. Every operation is durable and idempotent.

use super::{FileStore as _, LiveStore};
use anyhow::Result;
use bytes::Bytes;
use object_store::ObjectStoreExt as _;
use serde_json::Value;
use std::time::{Duration, UNIX_EPOCH};

/// The end of the key of an auction's gallery manifest. Several nodes can each have their own.
const GALLERY_MANIFEST: &str = "/gallery/list.json";

/// Whether a file lists others. Only such files are ever rewritten.
pub fn is_index_file(name: &str) -> bool {
    name.ends_with(".json")
}

impl LiveStore {
    /// Whether the sender must send this file, so that an interrupted handover resumes where it stopped.
    #[erased::boxed]
    pub async fn wants(&self, key: &str, size: u64) -> Result<bool> {
        match self.tree.store.head(&self.tree.path(key)).await {
            Err(object_store::Error::NotFound { .. }) => Ok(true),
            found => Ok(found?.size != size || is_index_file(key)),
        }
    }

    /// Stores a file, and returns whether that changed anything. `owners` are the nodes whose media the sender holds.
    #[erased::boxed]
    pub async fn inherit(&self, key: &str, received: Bytes, owners: &[u64]) -> Result<bool> {
        let own = self.read(key).await?;
        let content = match &own {
            Some(own) if key.ends_with(GALLERY_MANIFEST) => merge_galleries(own, received, owners)?,
            _ => received,
        };
        let is_new = own.as_ref() != Some(&content);
        if is_new {
            self.write(key, content).await?;
        }
        Ok(is_new)
    }

    /// Sets the modification time of a file on the local disk. A recording's retention counts from it.
    #[erased::boxed]
    pub async fn backdate(&self, key: &str, modified_ms: u64) -> Result<()> {
        let Some((dir, _)) = &self.disk else {
            return Ok(());
        };
        let path = dir.join(self.tree.path(key).to_string());
        let modified = UNIX_EPOCH + Duration::from_millis(modified_ms);
        erased::spawn_blocking(move || std::fs::File::open(path)?.set_modified(modified)).await??;
        Ok(())
    }
}

/// A manifest is certain to be current only for the media that its node holds, so each side decides about its own. A
/// corrupt manifest yields to the other.
fn merge_galleries(own: &Bytes, received: Bytes, owners: &[u64]) -> Result<Bytes> {
    let Ok(theirs) = serde_json::from_slice::<Vec<Value>>(&received) else {
        return Ok(own.clone());
    };
    let Ok(ours) = serde_json::from_slice::<Vec<Value>>(own) else {
        return Ok(received);
    };
    let is_inherited = |entry: &Value| entry["node"].as_u64().is_some_and(|node| owners.contains(&node));
    let lists = |entries: &[Value], entry: &Value| entries.iter().any(|other| other["id"] == entry["id"]);
    let kept = ours
        .iter()
        .filter(|entry| !is_inherited(entry) || lists(&theirs, entry));
    let added = theirs
        .iter()
        .filter(|entry| is_inherited(entry) && !lists(&ours, entry));
    let merged: Vec<Value> = kept.chain(added).cloned().collect();
    if merged == ours {
        return Ok(own.clone());
    }
    Ok(serde_json::to_vec(&merged)?.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::media_backup::Collection;
    use futures_util::TryStreamExt as _;

    fn open(dir: &tempfile::TempDir, collection: Collection) -> LiveStore {
        LiveStore::open(&format!("file://{}", dir.path().display()), collection, false, 0).unwrap()
    }

    fn gallery(entries: &[(&str, u64)]) -> Bytes {
        let entries = entries
            .iter()
            .map(|(id, node)| serde_json::json!({"id": id, "node": node}));
        entries.collect::<Value>().to_string().into()
    }

    #[tokio::test]
    async fn each_node_decides_about_its_own_part_of_a_gallery() {
        let dir = tempfile::tempdir().unwrap();
        let store = open(&dir, Collection::Items);
        let key = "jar/gallery/list.json";
        store
            .write(key, gallery(&[("ours", 4), ("deleted-there", 1)]))
            .await
            .unwrap();
        let received = gallery(&[("deleted-here", 4), ("theirs", 1)]);
        assert!(store.inherit(key, received.clone(), &[1]).await.unwrap());
        assert!(!store.inherit(key, received, &[1]).await.unwrap());
        assert_eq!(
            store.read(key).await.unwrap(),
            Some(gallery(&[("ours", 4), ("theirs", 1)]))
        );
    }

    #[tokio::test]
    async fn an_inherited_file_is_sent_once_and_keeps_its_age() {
        let dir = tempfile::tempdir().unwrap();
        let store = open(&dir, Collection::Recordings);
        let key = "jar/1-a/1.m4s";
        assert!(store.wants(key, 3).await.unwrap());
        store.inherit(key, Bytes::from_static(b"abc"), &[1]).await.unwrap();
        store.backdate(key, 5_000).await.unwrap();
        assert!(!store.wants(key, 3).await.unwrap());
        assert!(store.wants(key, 4).await.unwrap());
        let directory = store.list().await.unwrap().try_next().await.unwrap().unwrap();
        assert_eq!(directory.files[0].modified_ms, 5_000);
    }
}
