//! The object store for recordings. The media plane writes to it, and the edge reads from it.

use crate::objects::{self, OpenError};
use async_trait::async_trait;
use bytes::Bytes;
use futures_util::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{GetOptions, GetRange, ObjectStore, ObjectStoreExt as _, PutPayload};
use sfu::record::manifest::{FORMAT, Manifest};
use sfu::record::{MANIFEST, RecordingStore, StoreError};
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

/// Maximum recordings listed per auction. Any further ones are still stored.
const STREAMS_MAX: usize = 256;
/// Maximum concurrent manifest reads.
const AT_ONCE: usize = 8;
/// Maximum size of a manifest. A day of segments needs about 6 MB.
const MANIFEST_MAX: u64 = 32 << 20;

/// A storage location for recordings.
#[derive(Debug)]
pub(crate) struct Store {
    pub(super) store: Arc<dyn ObjectStore>,
    pub(super) prefix: Path,
    /// For a local directory: its path, and the free space to leave on its disk, in bytes.
    folder: Option<(PathBuf, u64)>,
}

impl Store {
    /// Opens the location at `url`. See `objects::open` for the syntax.
    pub(crate) fn open(url: &str, free: u64) -> Result<Store, OpenError> {
        let (store, prefix) = objects::open(url)?;
        let folder = url.strip_prefix("file://").map(|folder| (folder.into(), free));
        Ok(Store { store, prefix, folder })
    }

    /// Builds an object path. Separators inside a part are escaped, which prevents path traversal.
    pub(super) fn path<'a>(&self, parts: impl IntoIterator<Item = &'a str>) -> Path {
        parts
            .into_iter()
            .fold(self.prefix.clone(), |path, part| path.join(part))
    }

    /// Lists the subdirectories of `within`.
    pub(super) async fn folders(&self, within: &Path) -> object_store::Result<Vec<Path>> {
        let within = (!within.as_ref().is_empty()).then_some(within);
        Ok(self.store.list_with_delimiter(within).await?.common_prefixes)
    }

    /// Reads a recording's manifest. Returns `None` if it is missing, or if it is unreadable, which is logged.
    pub(super) async fn manifest(&self, folder: &Path) -> object_store::Result<Option<Manifest>> {
        let got = match self.store.get(&folder.clone().join(MANIFEST)).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            got => got?,
        };
        let unread = |why: &str| tracing::warn!(%folder, why, "a recording's manifest can't be read");
        if got.meta.size > MANIFEST_MAX {
            unread("it is too large");
            return Ok(None);
        }
        let manifest = serde_json::from_slice::<Manifest>(&got.bytes().await?);
        Ok(match manifest {
            Ok(manifest) if manifest.format == FORMAT => Some(manifest),
            Ok(manifest) => {
                unread(&format!("its form is {}", manifest.format));
                None
            }
            Err(error) => {
                unread(&error.to_string());
                None
            }
        })
    }

    /// An auction's recordings, oldest first.
    pub(crate) async fn of(&self, auction: &str) -> object_store::Result<Vec<Manifest>> {
        let streams = self.folders(&self.path([auction])).await?;
        let reads = streams
            .into_iter()
            .take(STREAMS_MAX)
            .map(async |folder| self.manifest(&folder).await);
        let read: Vec<Option<Manifest>> = futures_util::stream::iter(reads)
            .buffered(AT_ONCE)
            .try_collect()
            .await?;
        let mut all: Vec<Manifest> = read.into_iter().flatten().collect();
        all.sort_by_key(|one| one.segments.first().map(|first| first.start_us));
        Ok(all)
    }

    /// Streams a byte range of a recording's file.
    pub(crate) async fn file(
        &self,
        [auction, stream, name]: [&str; 3],
        part: Range<u64>,
    ) -> object_store::Result<BoxStream<'static, io::Result<Bytes>>> {
        let options = GetOptions {
            range: Some(GetRange::Bounded(part)),
            ..GetOptions::default()
        };
        let got = self
            .store
            .get_opts(&self.path([auction, stream, name]), options)
            .await?;
        Ok(got.into_stream().map_err(io::Error::other).boxed())
    }

    fn has_room(&self, more: usize) -> Result<(), StoreError> {
        let Some((folder, free)) = &self.folder else {
            return Ok(());
        };
        let has_room = objects::has_room(folder, *free, more as u64);
        if !has_room.map_err(|error| StoreError(error.to_string()))? {
            return Err(StoreError(format!(
                "the disk has less than {free} bytes free: media.record_free_bytes"
            )));
        }
        Ok(())
    }
}

#[async_trait]
impl RecordingStore for Store {
    async fn put(&self, path: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.has_room(bytes.len())?;
        let path = self.path(path.split('/'));
        let put = self.store.put(&path, PutPayload::from_bytes(bytes));
        put.await.map(|_| ()).map_err(|error| StoreError(error.to_string()))
    }
}
