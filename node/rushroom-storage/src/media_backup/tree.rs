//! Files with keys of the form `AUCTION/ID/NAME`, and their listings in key order, which can be compared as streams.

use crate::location;
use anyhow::{Result, ensure};
use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{Attribute, Attributes, ObjectMeta, ObjectStore, ObjectStoreExt as _, PutOptions};
use proto::cluster::v1::{MediaDirectory, MediaFile};
use std::cmp::Ordering;
use std::sync::Arc;

/// Directories (`AUCTION/ID`) in ascending order of their files' keys.
pub type Listing = BoxStream<'static, Result<MediaDirectory>>;

fn is_valid_part(part: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    (1..=200).contains(&part.len()) && !part.starts_with('.') && part.bytes().all(is_allowed)
}

/// Whether a key can name a file of ours. Anything else in a store is ignored.
pub fn is_valid_key(key: &str) -> bool {
    key.split('/').count() == 3 && key.split('/').all(is_valid_part)
}

/// Orders directories as their keys sort: `a-b/` comes before `a/`.
fn compare(a: &str, b: &str) -> Ordering {
    a.bytes().chain(*b"/").cmp(b.bytes().chain(*b"/"))
}

pub(super) fn modified_ms(meta: &ObjectMeta) -> u64 {
    u64::try_from(meta.last_modified.timestamp_millis()).unwrap_or_default()
}

/// Everything below one path of an object store.
#[derive(Clone, Debug)]
pub struct Tree {
    pub store: Arc<dyn ObjectStore>,
    pub(super) root: Path,
    /// A bucket lists its keys in order and stores content types. A file system does neither.
    pub(super) is_bucket: bool,
}

impl Tree {
    pub fn open(url: &str) -> Result<Tree> {
        let (store, root) = location::open_durable(url)?;
        let is_bucket = url.starts_with("s3://");
        Ok(Tree { store, root, is_bucket })
    }

    pub(super) fn child(&self, name: &str) -> Tree {
        Tree {
            root: self.path(name),
            ..self.clone()
        }
    }

    pub(super) fn path(&self, key: &str) -> Path {
        key.split('/').fold(self.root.clone(), Path::join)
    }

    pub fn key(&self, meta: &ObjectMeta) -> Option<String> {
        let key = meta.location.as_ref().strip_prefix(self.root.as_ref())?;
        Some(key.trim_start_matches('/').to_owned())
    }

    #[erased::boxed]
    pub async fn read(&self, key: &str) -> Result<Option<Bytes>> {
        match self.store.get(&self.path(key)).await {
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            found => Ok(Some(found?.bytes().await?)),
        }
    }

    #[erased::boxed]
    pub async fn exists(&self, key: &str) -> Result<bool> {
        match self.store.head(&self.path(key)).await {
            Err(object_store::Error::NotFound { .. }) => Ok(false),
            found => Ok(found.map(|_| true)?),
        }
    }

    #[erased::boxed]
    pub async fn write(&self, key: &str, bytes: Bytes) -> Result<()> {
        let content_type = self
            .is_bucket
            .then(|| (Attribute::ContentType, media_store::content_type(key)));
        let options = PutOptions::from(content_type.into_iter().collect::<Attributes>());
        self.store.put_opts(&self.path(key), bytes.into(), options).await?;
        Ok(())
    }

    #[erased::boxed]
    pub async fn delete(&self, key: &str) -> Result<()> {
        match self.store.delete(&self.path(key)).await {
            Err(object_store::Error::NotFound { .. }) => Ok(()),
            deleted => Ok(deleted?),
        }
    }

    /// The names of the root's subdirectories, in key order.
    pub(super) async fn subdirectories(&self) -> Result<Vec<String>> {
        let root = Some(&self.root).filter(|root| !root.is_root());
        let listed = self.store.list_with_delimiter(root).await?.common_prefixes;
        let names = listed.iter().filter_map(Path::filename);
        let mut names: Vec<String> = names.filter(|name| is_valid_part(name)).map(String::from).collect();
        names.sort_by(|a, b| compare(a, b));
        Ok(names)
    }

    /// All objects in key order. Of a file system, this holds the auctions' names and one auction's files in memory.
    fn sorted_objects(&self) -> BoxStream<'static, Result<ObjectMeta>> {
        if self.is_bucket {
            let root = Some(&self.root).filter(|root| !root.is_root());
            return self.store.list(root).err_into().boxed();
        }
        let tree = self.clone();
        let auctions = stream::once(async move {
            let names = tree.subdirectories().await?;
            anyhow::Ok(stream::iter(names).map(move |name| anyhow::Ok(tree.child(&name))))
        });
        let objects = auctions.try_flatten().and_then(|auction| async move {
            let mut objects: Vec<ObjectMeta> = auction.store.list(Some(&auction.root)).try_collect().await?;
            objects.sort_by(|a, b| a.location.cmp(&b.location));
            Ok(stream::iter(objects).map(anyhow::Ok))
        });
        objects.try_flatten().boxed()
    }

    pub fn list(&self) -> Listing {
        let state = (self.clone(), self.sorted_objects().fuse(), None::<MediaDirectory>);
        let directories = stream::try_unfold(state, |(tree, mut objects, mut current)| async move {
            while let Some(meta) = objects.try_next().await? {
                let key = tree.key(&meta).filter(|key| is_valid_key(key)).unwrap_or_default();
                let Some((path, name)) = key.rsplit_once('/') else {
                    continue;
                };
                let finished = current.take_if(|directory| directory.path != path);
                let directory = current.get_or_insert_with(|| MediaDirectory {
                    path: path.to_owned(),
                    files: Vec::new(),
                });
                directory.files.push(MediaFile {
                    name: name.to_owned(),
                    size: meta.size,
                    modified_ms: modified_ms(&meta),
                });
                if let Some(finished) = finished {
                    let is_sorted = compare(&finished.path, path).is_lt();
                    ensure!(is_sorted, "{} does not list its keys in order, as S3 does", tree.store);
                    return Ok(Some((finished, (tree, objects, current))));
                }
            }
            Ok(current.map(|last| (last, (tree, objects, None))))
        });
        directories.boxed()
    }
}

/// One directory in a live store and in its backup. Either side may be empty.
#[derive(Default, Debug)]
pub(super) struct DirectoryPair {
    pub(super) path: String,
    pub(super) live: Vec<MediaFile>,
    pub(super) backup: Vec<MediaFile>,
}

/// A full outer merge join of two listings.
pub(super) fn join(live: Listing, backup: Listing) -> BoxStream<'static, Result<DirectoryPair>> {
    let sides = [live, backup].map(|listing| (listing.fuse(), None::<MediaDirectory>));
    let pairs = stream::try_unfold(sides, |mut sides| async move {
        for (listing, next) in &mut sides {
            if next.is_none() {
                *next = listing.try_next().await?;
            }
        }
        let path = match (&sides[0].1, &sides[1].1) {
            (None, None) => return Ok(None),
            (Some(live), Some(backup)) if compare(&backup.path, &live.path).is_lt() => backup.path.clone(),
            (Some(first), _) | (None, Some(first)) => first.path.clone(),
        };
        let [live, backup] = [0, 1].map(|side| {
            let directory = sides[side].1.take_if(|directory| directory.path == path);
            directory.unwrap_or_default().files
        });
        anyhow::Ok(Some((DirectoryPair { path, live, backup }, sides)))
    });
    pairs.boxed()
}
