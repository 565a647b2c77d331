//! Writes, lists, reads and verifies the backups in one object store location.

use super::checked_json::{self, MAX_JSON_BYTES};
use super::manifest::{MAX_MANIFEST_BYTES, backup_name, decode_manifest_of, format_of, sha256};
use super::redundancy::{first_copy, join_copies};
use super::{BackupError, BackupManifest, BackupPart, ClusterManifest, Identities, Recipients, cluster, run_blocking};
use crate::location;
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use object_store::path::Path;
use object_store::{ObjectStore, PutMode};
use placement::MAX_SHARDS;
use raft_store::{BackupFile, IncomingBackup, ScratchDir, ShardReplay, VerifiedBackup};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum size of a part, in bytes.
const MAX_PART_BYTES: usize = 8 << 20;
pub(super) const MANIFEST: &str = "manifest.json";
/// The directory of the cluster manifests.
const CLUSTER: &str = "cluster";

/// One backup directory found by `list`.
#[derive(Clone, Debug)]
pub struct BackupEntry {
    /// The path below the location: shard directory, then backup directory.
    pub name: String,
    /// `None` if the backup is unfinished. `Err` with the reason if the manifest is corrupt.
    pub manifest: Option<Result<BackupManifest, String>>,
}

/// A backup location: an object store and a path prefix.
#[derive(Clone)]
pub struct BackupStore {
    pub store: Arc<dyn ObjectStore>,
    pub(crate) prefix: Path,
    pub recipients: Recipients,
    pub identities: Identities,
    /// Maximum size of a part that is written. Tests lower it.
    pub(super) part_bytes: usize,
}

impl BackupStore {
    /// Opens the location at `url`. See `location::open` for the syntax. Nodes use `BackupLocation` instead.
    pub fn open(url: &str) -> Result<BackupStore, BackupError> {
        let (store, prefix) = location::open_durable(url)?;
        Ok(BackupStore::new(store, prefix))
    }

    /// Validates `url` without creating anything.
    pub fn validate_url(url: &str) -> Result<(), BackupError> {
        Ok(location::validate_url(url)?)
    }

    pub fn new(store: Arc<dyn ObjectStore>, prefix: Path) -> BackupStore {
        BackupStore {
            store,
            prefix,
            recipients: Recipients::default(),
            identities: Identities::default(),
            part_bytes: MAX_PART_BYTES,
        }
    }

    /// Encrypts what is written from now on, unless there are no recipients.
    pub fn encrypt_to(self, recipients: Recipients) -> BackupStore {
        BackupStore { recipients, ..self }
    }

    /// Sets the keys for reading encrypted backups.
    pub fn decrypt_with(self, identities: Identities) -> BackupStore {
        BackupStore { identities, ..self }
    }

    /// The location at the relative path `name`.
    pub(super) fn child(&self, name: &str) -> BackupStore {
        BackupStore {
            prefix: self.path(name),
            ..self.clone()
        }
    }

    pub fn path(&self, name: &str) -> Path {
        name.split('/').fold(self.prefix.clone(), |path, part| path.join(part))
    }

    /// Writes the parts of a backup and then its manifest. Returns the backup's name and the manifest.
    #[erased::boxed]
    pub async fn put(
        &self,
        shard: u32,
        shards: u32,
        summary: &VerifiedBackup,
        body: &BackupFile,
        taken_ms: u64,
    ) -> Result<(String, BackupManifest), BackupError> {
        let manifest = self.put_parts(shard, shards, summary, body, taken_ms).await?;
        Ok((manifest.name(), self.put_manifest(manifest).await?))
    }

    /// Returns the manifest that would commit the parts.
    pub(super) async fn put_parts(
        &self,
        shard: u32,
        shards: u32,
        summary: &VerifiedBackup,
        body: &BackupFile,
        taken_ms: u64,
    ) -> Result<BackupManifest, BackupError> {
        let dir = self.path(&backup_name(shard, taken_ms, summary.index));
        let (mut parts, mut chunks) = (Vec::new(), body.chunks(self.part_bytes));
        while let Some(chunk) = chunks.try_next().await? {
            let recipients = self.recipients.clone();
            let encrypt = move || recipients.encrypt(chunk).map(|stored| (sha256(&stored), stored));
            let (sha256, chunk) = run_blocking(encrypt).await?;
            let part = BackupPart {
                name: format!("part-{:05}", parts.len()),
                bytes: chunk.len() as u64,
                sha256,
            };
            let path = dir.clone().join(part.name.as_str());
            self.put_copies(&path, chunk, PutMode::Overwrite).await?;
            parts.push(part);
        }
        Ok(BackupManifest {
            format: format_of(body.is_compressed(), !self.recipients.is_empty()).into(),
            shard,
            shards,
            index: summary.index,
            top: summary.top,
            auctions: summary.auctions,
            events: summary.events,
            digest: hex::encode(summary.digest),
            taken_ms,
            bytes: parts.iter().map(|part| part.bytes).sum(),
            parts,
            checkpoint: None,
            seal: String::new(),
        })
    }

    pub(super) async fn put_manifest(&self, manifest: BackupManifest) -> Result<BackupManifest, BackupError> {
        let (manifest, bytes) = manifest.encode()?;
        let path = self.path(&manifest.name()).join(MANIFEST);
        self.put_copies(&path, bytes.into(), PutMode::Create).await?;
        Ok(manifest)
    }

    /// Deletes objects in any order, in bulk where the store can. Those that are already gone are no error.
    #[erased::boxed]
    pub async fn delete_all(&self, paths: Vec<Path>) -> Result<(), BackupError> {
        let mut results = self.store.delete_stream(stream::iter(paths).map(Ok).boxed());
        while let Some(result) = results.next().await {
            match result {
                Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Declares a backup of all shards, before the first of them is stored.
    #[erased::boxed]
    pub async fn begin_cluster_backup(&self, shards: u32, taken_ms: u64, consistent: bool) -> Result<(), BackupError> {
        let manifest = ClusterManifest {
            format: cluster::FORMAT.into(),
            shards,
            taken_ms,
            consistent,
        };
        let bytes = checked_json::encode(&manifest)?;
        let path = self.path(&format!("{CLUSTER}/{taken_ms:018}.json"));
        self.put_copies(&path, bytes, PutMode::Create).await?;
        Ok(())
    }

    pub(super) async fn cluster_manifests(&self) -> Result<Vec<Path>, BackupError> {
        let objects = join_copies(self.store.list(Some(&self.path(CLUSTER))), Some).await?;
        Ok(objects.into_keys().collect())
    }

    /// The manifest of the newest `backup --all` in this location, among those up to `until_ms`.
    #[erased::boxed]
    pub async fn latest_cluster_backup(&self, until_ms: u64) -> Result<Option<ClusterManifest>, BackupError> {
        let paths = self.cluster_manifests().await?;
        let is_candidate = |path: &Path| {
            let taken_ms = path.filename().and_then(|name| name.strip_suffix(".json"));
            taken_ms.is_some_and(|taken_ms| taken_ms.parse().unwrap_or(0) <= until_ms)
        };
        let Some(path) = paths.into_iter().filter(is_candidate).max() else {
            return Ok(None);
        };
        let decode = |bytes| {
            let manifest: ClusterManifest = checked_json::decode(bytes)?;
            let named_after_it = path.filename() == Some(format!("{:018}.json", manifest.taken_ms).as_str());
            if manifest.format != cluster::FORMAT || !named_after_it || !(1..=MAX_SHARDS).contains(&manifest.shards) {
                return Err(BackupError::Corrupt(format!(
                    "not a valid {} manifest",
                    cluster::FORMAT
                )));
            }
            Ok(Some(manifest))
        };
        let manifest = self.read_intact(&path, MAX_JSON_BYTES, decode).await;
        manifest.map_err(|error| error.in_object(&path))
    }

    /// Lists the backups, including unfinished ones, oldest first within each shard.
    #[erased::boxed]
    pub async fn list(&self, shard: Option<u32>) -> Result<Vec<BackupEntry>, BackupError> {
        let shards = match shard {
            Some(shard) => vec![self.path(&format!("shard-{shard:04}"))],
            None => self.shard_directories().await?,
        };
        let mut found: BTreeMap<String, bool> = BTreeMap::new();
        let listings: Vec<_> = shards.iter().map(|dir| self.store.list(Some(dir))).collect();
        let mut objects = stream::iter(listings).flatten();
        while let Some(object) = objects.try_next().await? {
            let path = first_copy(object.location);
            let Some(parts) = path.prefix_match(&self.prefix) else {
                continue;
            };
            let parts: Vec<String> = parts.map(|part| part.as_ref().to_owned()).collect();
            let [shard, own, file] = parts.as_slice() else { continue };
            let is_finished = found.entry(format!("{shard}/{own}")).or_default();
            *is_finished |= file == MANIFEST;
        }
        let mut listed = Vec::new();
        for (name, is_finished) in found {
            if !is_finished {
                listed.push(BackupEntry { name, manifest: None });
                continue;
            }
            let manifest = match self.manifest(&name).await {
                Ok(manifest) => Some(Ok(manifest)),
                // Deleted since the listing, for example by a lifecycle rule.
                Err(BackupError::Missing(_)) => None,
                Err(error @ BackupError::Corrupt(_)) => Some(Err(error.to_string())),
                Err(error) => return Err(error),
            };
            listed.push(BackupEntry { name, manifest });
        }
        Ok(listed)
    }

    /// Other directories are never entered, because they may be unreadable, as a volume's `lost+found` is.
    async fn shard_directories(&self) -> Result<Vec<Path>, BackupError> {
        let mut dirs = self
            .store
            .list_with_delimiter(Some(&self.prefix))
            .await?
            .common_prefixes;
        dirs.retain(|dir| dir.filename().is_some_and(|name| name.starts_with("shard-")));
        Ok(dirs)
    }

    /// Reads and validates a manifest, and checks that it belongs to the directory `name`.
    #[erased::boxed]
    pub async fn manifest(&self, name: &str) -> Result<BackupManifest, BackupError> {
        let path = self.path(name).join(MANIFEST);
        let decode = |bytes: Bytes| decode_manifest_of(name, &bytes);
        let manifest = self.read_intact(&path, MAX_MANIFEST_BYTES as u64, decode).await;
        manifest.map_err(|error| error.in_object(name))
    }

    pub(super) async fn has_manifest(&self, name: &str) -> Result<bool, BackupError> {
        self.exists(&self.path(name).join(MANIFEST)).await
    }

    /// Downloads and decrypts a backup to a temporary file, and verifies its checksums.
    pub(super) async fn download(&self, name: &str) -> Result<(BackupManifest, BackupFile), BackupError> {
        let manifest = self.manifest(name).await?;
        let dir = self.path(name);
        let mut body = IncomingBackup::new(ScratchDir::system(), manifest.bytes)?;
        for part in &manifest.parts {
            let path = dir.clone().join(part.name.as_str());
            let bytes = match self.read_intact(&path, part.bytes, |bytes| part.check(bytes)).await {
                Err(BackupError::Missing(path)) => Err(BackupError::Corrupt(format!("{path} is missing"))),
                read => read,
            };
            let bytes = bytes.map_err(|error| error.in_object(name))?;
            if manifest.is_encrypted() {
                body.append(self.identities.decrypt(&bytes)?).await?;
            } else {
                body.append(bytes).await?;
            }
        }
        Ok((manifest, BackupFile::from_file(body.into_file())?))
    }

    /// Reads a whole backup, verifies its checksums, and checks the recomputed state against the manifest.
    #[erased::boxed]
    pub async fn read(&self, name: &str) -> Result<(BackupManifest, VerifiedBackup, ShardReplay), BackupError> {
        let (manifest, body) = self.download(name).await?;
        let (summary, state) = manifest.open(body).await?;
        Ok((manifest, summary, state))
    }
}
