//! The object store for recordings. The media plane writes to it, and the edge reads from it.

use crate::location::{self, OpenError};
use crate::media_backup::Mirror;
use bytes::Bytes;
use futures_util::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use media_store::Backup as _;
use object_store::path::Path;
use object_store::{GetOptions, GetRange, ObjectStore, ObjectStoreExt as _, PutPayload};
use raft_store::metrics::DamageKind;
use sfu::record::journal::{JournalPage, page_name};
use sfu::record::manifest::{FORMAT, Manifest};
use sfu::record::{MANIFEST, RecordingStore, StoreError};
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

/// Maximum recordings listed per auction. Any further ones are still stored.
const STREAMS_MAX: usize = 256;
/// Maximum concurrent manifest reads.
const CONCURRENT_READS: usize = 8;
/// Maximum size of a manifest. A day of segments needs about 6 MB.
const MANIFEST_MAX: u64 = 32 << 20;

/// A storage location for recordings.
#[derive(Debug)]
pub struct RecordingStorage {
    pub store: Arc<dyn ObjectStore>,
    pub(super) prefix: Path,
    /// For a local directory: its path, and the free space to leave on its disk, in bytes.
    local_dir: Option<(PathBuf, u64)>,
    backup: Option<Arc<Mirror>>,
}

impl RecordingStorage {
    /// Opens the location at `url`. See `location::open` for the syntax.
    pub fn open(url: &str, free: u64) -> Result<RecordingStorage, OpenError> {
        let (store, prefix) = location::open(url)?;
        let dir = url.strip_prefix("file://").map(|dir| (dir.into(), free));
        Ok(RecordingStorage {
            store,
            prefix,
            local_dir: dir,
            backup: None,
        })
    }

    /// Refuses the changes of a shared location that `egress` does not allow.
    pub fn guarded_by(self, egress: &egress::Egress, is_shared: bool) -> RecordingStorage {
        let store = location::guard_if_shared(self.store, is_shared, egress);
        RecordingStorage { store, ..self }
    }

    /// Reports all changes to `backup`.
    pub fn with_backup(self, backup: Option<Arc<Mirror>>) -> RecordingStorage {
        RecordingStorage { backup, ..self }
    }

    /// A path relative to the location.
    fn key<'a>(&self, path: &'a Path) -> &'a str {
        let key = path.as_ref().strip_prefix(self.prefix.as_ref());
        key.unwrap_or_default().trim_start_matches('/')
    }

    #[erased::boxed]
    pub async fn write(&self, path: &Path, bytes: Bytes) -> object_store::Result<()> {
        self.store.put(path, PutPayload::from_bytes(bytes)).await?;
        if let Some((backup, (directory, name))) = self.backup.as_ref().zip(self.key(path).rsplit_once('/')) {
            backup.stored(directory, name);
        }
        Ok(())
    }

    /// Call before a recording's files are deleted.
    pub(super) async fn announce_deletion(&self, recording: &Path) {
        if let Some(backup) = &self.backup {
            backup.deleting(self.key(recording)).await;
        }
    }

    /// Builds an object path. Separators inside a part are escaped, which prevents path traversal.
    pub fn path<'a>(&self, parts: impl IntoIterator<Item = &'a str>) -> Path {
        parts
            .into_iter()
            .fold(self.prefix.clone(), |path, part| path.join(part))
    }

    /// Lists the subdirectories of `within`.
    pub(super) async fn subdirectories(&self, within: &Path) -> object_store::Result<Vec<Path>> {
        let within = (!within.as_ref().is_empty()).then_some(within);
        Ok(self.store.list_with_delimiter(within).await?.common_prefixes)
    }

    /// Reads a recording's manifest with its journal. Returns `None` if it is missing, or unreadable, which is logged.
    #[erased::boxed]
    pub async fn manifest(&self, dir: &Path) -> object_store::Result<Option<Manifest>> {
        let got = match self.store.get(&dir.clone().join(MANIFEST)).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            got => got?,
        };
        let log_unreadable =
            |why: &str| tracing::warn!(%dir, why, "cannot read a recording's manifest; skipping the recording");
        if got.meta.size > MANIFEST_MAX {
            log_unreadable("it is too large");
            return Ok(None);
        }
        let manifest = serde_json::from_slice::<Manifest>(&got.bytes().await?);
        Ok(match manifest {
            Ok(manifest) if manifest.format == FORMAT => Some(self.with_journal(dir, manifest).await?),
            Ok(manifest) => {
                log_unreadable(&format!("unsupported format {}", manifest.format));
                None
            }
            Err(error) => {
                DamageKind::Media.count_found();
                log_unreadable(&error.to_string());
                None
            }
        })
    }

    /// Appends the journal of an open recording, up to its first missing or corrupt page.
    async fn with_journal(&self, dir: &Path, mut manifest: Manifest) -> object_store::Result<Manifest> {
        let mut journal_bytes = 0;
        let mut has_more = !manifest.complete;
        while has_more {
            let path = dir.clone().join(page_name(manifest.segments.len()));
            let got = match self.store.get(&path).await {
                Err(object_store::Error::NotFound { .. }) => break,
                got => got?,
            };
            journal_bytes += got.meta.size;
            let page: Option<JournalPage> = match journal_bytes <= MANIFEST_MAX {
                true => serde_json::from_slice(&got.bytes().await?).ok(),
                false => None,
            };
            let Some(page) = page else {
                DamageKind::Media.count_found();
                tracing::warn!(%path, "a recording's journal is corrupt; skipping its later segments");
                break;
            };
            has_more = page.is_full();
            page.append_to(&mut manifest);
        }
        Ok(manifest)
    }

    /// An auction's recordings, oldest first.
    #[erased::boxed]
    pub async fn list(&self, auction: &str) -> object_store::Result<Vec<Manifest>> {
        let streams = self.subdirectories(&self.path([auction])).await?;
        let reads = streams
            .into_iter()
            .take(STREAMS_MAX)
            .map(async |dir| self.manifest(&dir).await);
        let read: Vec<Option<Manifest>> = futures_util::stream::iter(reads)
            .buffered(CONCURRENT_READS)
            .try_collect()
            .await?;
        let mut all: Vec<Manifest> = read.into_iter().flatten().collect();
        all.sort_by_key(|one| one.segments.first().map(|first| first.start_us));
        Ok(all)
    }

    /// Streams a byte range of a recording's file.
    #[erased::boxed]
    pub async fn file(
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

    fn check_free_space(&self, more: usize) -> Result<(), StoreError> {
        let Some((dir, free)) = &self.local_dir else {
            return Ok(());
        };
        let has_room = location::has_free_space(dir, *free, more as u64);
        if !has_room.map_err(|error| StoreError(error.to_string()))? {
            return Err(StoreError(format!(
                "the disk has less than {free} bytes free (media.record_free_bytes)"
            )));
        }
        Ok(())
    }
}

#[erased::boxed]
impl RecordingStore for RecordingStorage {
    async fn put(&self, path: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.check_free_space(bytes.len())?;
        let path = self.path(path.split('/'));
        let written = self.write(&path, bytes).await;
        written.map_err(|error| StoreError(error.to_string()))
    }
}
