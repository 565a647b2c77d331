//! Object storage for uploads and their renditions, in a local directory or a bucket.

pub(crate) mod erasure;
pub(crate) mod presign;
mod uploads;

use crate::MediaInfo;
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, future::BoxFuture, stream::BoxStream};
use object_store::{
    Attribute, Attributes, GetOptions, GetRange, ObjectStore, ObjectStoreExt, PutOptions, PutPayload, path::Path,
};
use presign::PutSigner;
use serde::{Deserialize, Serialize};
use std::{
    collections::HashMap,
    io,
    ops::Range,
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};
use tempfile::TempDir;

/// Timeout for small requests. Bulk transfers use the store client's own timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Result of an object store operation.
type Result<T> = object_store::Result<T>;

/// Applies `REQUEST_TIMEOUT`, so that a hung store does not block the caller.
async fn with_timeout<T>(request: impl Future<Output = Result<T>>) -> Result<T> {
    let timed_out = |_| object_store::Error::Generic {
        store: "items",
        source: "request timed out".into(),
    };
    tokio::time::timeout(REQUEST_TIMEOUT, request)
        .await
        .map_err(timed_out)?
}

/// Metadata of an upload, stored as JSON when it is created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UploadMeta {
    /// The auction it belongs to.
    pub auction: String,
    /// The user who created it.
    pub owner: String,
    /// The client's file name.
    pub name: String,
    /// The tus `Upload-Metadata` header, verbatim.
    pub metadata: Option<String>,
    /// Total length in bytes.
    pub bytes: u64,
    /// Creation time in Unix milliseconds.
    pub since_ms: u64,
}

/// Returns whether there is free space for this many more bytes.
type SpaceCheck = Arc<dyn Fn(u64) -> bool + Send + Sync>;

/// Follows the changes to a store's renditions, to back them up. A directory is `AUCTION/ID`.
pub trait Backup: Send + Sync {
    /// A file was stored. Must not block.
    fn stored(&self, directory: &str, name: &str);

    /// Waits for a short time until the files stored in this directory are backed up.
    fn flush<'a>(&'a self, directory: &'a str) -> BoxFuture<'a, ()>;

    /// The directory is about to be deleted.
    fn deleting<'a>(&'a self, directory: &'a str) -> BoxFuture<'a, ()>;
}

/// The store of uploads and renditions. Cheap to clone.
#[derive(Clone)]
pub struct MediaStore {
    objects: Arc<dyn ObjectStore>,
    prefix: Path,
    signer: Option<Arc<dyn PutSigner>>,
    /// Origin of the presigned URLs, once it is known.
    presign_origin: Arc<OnceLock<String>>,
    shared: bool,
    space_check: Option<SpaceCheck>,
    backup: Option<Arc<dyn Backup>>,
    /// Parent of the temporary directories used for processing.
    scratch_root: Arc<std::path::Path>,
    /// Where this node's last append to each unfinished upload ended.
    known_offsets: Arc<Mutex<HashMap<String, u64>>>,
}

impl MediaStore {
    /// Creates a store that keeps everything under `prefix`. With a `signer`, browsers can upload chunks directly
    /// through presigned URLs. `shared` says whether all nodes use the same store.
    #[must_use]
    pub fn new(
        objects: Arc<dyn ObjectStore>,
        prefix: Path,
        signer: Option<Arc<dyn PutSigner>>,
        shared: bool,
    ) -> MediaStore {
        MediaStore {
            objects,
            prefix,
            signer,
            presign_origin: Arc::default(),
            shared,
            space_check: None,
            backup: None,
            scratch_root: std::env::temp_dir().into(),
            known_offsets: Arc::default(),
        }
    }

    /// Adds a free-space check for uploads, for a store on a local disk.
    #[must_use]
    pub fn with_space_check(self, space_check: impl Fn(u64) -> bool + Send + Sync + 'static) -> MediaStore {
        let space_check: Option<SpaceCheck> = Some(Arc::new(space_check));
        MediaStore { space_check, ..self }
    }

    /// Reports all changes of renditions to `backup`.
    #[must_use]
    pub fn with_backup(self, backup: Arc<dyn Backup>) -> MediaStore {
        let backup = Some(backup);
        MediaStore { backup, ..self }
    }

    /// Sets the directory for temporary files, instead of the system's, which may be in memory. Deletes any files that
    /// a crash left there.
    ///
    /// # Errors
    /// Fails if the directory cannot be created.
    pub fn with_scratch_dir(self, dir: &std::path::Path) -> io::Result<MediaStore> {
        std::fs::create_dir_all(dir)?;
        // The directory may be a volume of its own.
        let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
        for entry in entries.filter(|entry| entry.file_name() != "lost+found") {
            let path = entry.path();
            let removed = match entry.file_type() {
                Ok(kind) if kind.is_dir() => std::fs::remove_dir_all(&path),
                _ => std::fs::remove_file(&path),
            };
            if let Err(error) = removed {
                tracing::warn!(
                    target: "goods::store",
                    path = %path.display(), %error, "cannot delete leftover temporary files"
                );
            }
        }
        Ok(MediaStore {
            scratch_root: dir.into(),
            ..self
        })
    }

    pub(crate) fn scratch_root(&self) -> &std::path::Path {
        &self.scratch_root
    }

    /// Creates a temporary directory that is deleted on drop.
    pub(crate) fn scratch_dir(&self) -> io::Result<TempDir> {
        tempfile::tempdir_in(&self.scratch_root)
    }

    /// Whether there is free space for `bytes` more of an upload.
    #[must_use]
    pub fn has_space(&self, bytes: u64) -> bool {
        self.space_check.as_ref().is_none_or(|space_check| space_check(bytes))
    }

    /// Whether all nodes use this same store.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        self.shared
    }

    /// Checks that the store is reachable, by looking up an object that does not exist.
    ///
    /// # Errors
    /// Fails if the store does.
    #[erased::boxed]
    pub async fn ping(&self) -> Result<()> {
        self.size("none", "none", "none").await.map(drop)
    }

    fn path(&self, parts: &[&str]) -> Path {
        parts.iter().fold(self.prefix.clone(), |path, part| path.join(*part))
    }

    async fn delete_prefix(&self, parts: &[&str]) -> Result<()> {
        let found: Vec<_> = self.objects.list(Some(&self.path(parts))).try_collect().await?;
        for meta in found {
            match self.objects.delete(&meta.location).await {
                Ok(()) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Stores one file of an image or video.
    ///
    /// # Errors
    /// Fails if the store does.
    #[erased::boxed]
    pub async fn put(&self, auction: &str, media_id: &str, name: &str, bytes: Bytes) -> Result<()> {
        let attributes: Attributes = [(Attribute::ContentType, content_type(name))].into_iter().collect();
        let options = PutOptions::from(attributes);
        let path = self.path(&["items", auction, media_id, name]);
        // The local file system backend does not support attributes.
        match self
            .objects
            .put_opts(&path, PutPayload::from_bytes(bytes.clone()), options)
            .await
        {
            Err(object_store::Error::NotImplemented { .. } | object_store::Error::NotSupported { .. }) => {
                self.objects.put(&path, PutPayload::from_bytes(bytes)).await?
            }
            put => put?,
        };
        if let Some(backup) = &self.backup {
            backup.stored(&format!("{auction}/{media_id}"), name);
        }
        Ok(())
    }

    pub(crate) async fn flush_backup(&self, auction: &str, media_id: &str) {
        if let Some(backup) = &self.backup {
            backup.flush(&format!("{auction}/{media_id}")).await;
        }
    }

    /// Whether the store has every image that `info` lists, and a video's playlist.
    ///
    /// # Errors
    /// Fails if the store does.
    #[erased::boxed]
    pub async fn has_renditions(&self, auction: &str, media_id: &str, info: &MediaInfo) -> Result<bool> {
        let mut names: Vec<String> = info.sizes.iter().map(|width| format!("w{width}.webp")).collect();
        names.extend(info.duration_ms.map(|_| "index.m3u8".to_owned()));
        for name in names {
            if self.size(auction, media_id, &name).await?.is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The auctions that have files in the store.
    ///
    /// # Errors
    /// Fails if the store does.
    #[erased::boxed]
    pub async fn auctions(&self) -> Result<Vec<String>> {
        let all = self.objects.list_with_delimiter(Some(&self.path(&["items"]))).await?;
        let names = all.common_prefixes.iter().filter_map(Path::filename);
        Ok(names.map(str::to_owned).collect())
    }

    /// Size of a rendition file, or `None` if it does not exist.
    ///
    /// # Errors
    /// Fails if the store does.
    #[erased::boxed]
    pub async fn size(&self, auction: &str, media_id: &str, name: &str) -> Result<Option<u64>> {
        match with_timeout(self.objects.head(&self.path(&["items", auction, media_id, name]))).await {
            Ok(meta) => Ok(Some(meta.size)),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Streams a byte range of a rendition file.
    ///
    /// # Errors
    /// Fails if the store does.
    #[erased::boxed]
    pub async fn read(
        &self,
        auction: &str,
        media_id: &str,
        name: &str,
        part: Range<u64>,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>> {
        let options = GetOptions {
            range: Some(GetRange::Bounded(part)),
            ..GetOptions::default()
        };
        let path = self.path(&["items", auction, media_id, name]);
        let found = with_timeout(self.objects.get_opts(&path, options)).await?;
        Ok(found.into_stream().map_err(io::Error::other).boxed())
    }

    /// Deletes all files of an image or video.
    ///
    /// # Errors
    /// Fails if the store does.
    #[erased::boxed]
    pub async fn delete_media(&self, auction: &str, media_id: &str) -> Result<()> {
        if let Some(backup) = &self.backup {
            backup.deleting(&format!("{auction}/{media_id}")).await;
        }
        self.delete_prefix(&["items", auction, media_id]).await
    }
}

/// The MIME type for a file name.
#[must_use]
pub fn content_type(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("webp") => "image/webp",
        Some("jpg") => "image/jpeg",
        Some("avif") => "image/avif",
        Some("m3u8") => "application/vnd.apple.mpegurl",
        Some("ts") => "video/mp2t",
        Some("json") => "application/json",
        _ => "application/octet-stream",
    }
}
