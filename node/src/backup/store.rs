//! Writes, lists, reads and verifies the backups in one object store location.

use super::manifest::{BYTES_MAX, FORMAT, sha256};
use super::{BackupError, ClusterManifest, Manifest, Part, cluster};
use crate::{config::SHARDS_MAX, objects};
use bytes::Bytes;
use futures_util::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutMode, PutOptions, PutPayload};
use raft_store::Proven;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum size of a part, in bytes.
const PART: usize = 8 << 20;
/// Maximum size of a backup that is read back, in bytes.
const IMAGE_MAX: u64 = 4 << 30;
const MANIFEST: &str = "manifest.json";
/// The directory of the cluster manifests.
const CLUSTER: &str = "cluster";

/// One backup directory found by `list`.
#[derive(Clone, Debug)]
pub(crate) struct Listed {
    /// The path below the location: shard directory, then backup directory.
    pub(crate) name: String,
    /// `None` if the backup is unfinished. `Err` with the reason if the manifest is corrupt.
    pub(crate) manifest: Option<Result<Manifest, String>>,
}

/// A backup location: an object store and a path prefix.
pub(crate) struct Store {
    store: Arc<dyn ObjectStore>,
    prefix: Path,
    /// Maximum size of a part that is written. Tests lower it.
    pub(super) part: usize,
}

impl Store {
    /// Opens the location at `url`. See `objects::open` for the syntax.
    pub(crate) fn open(url: &str) -> Result<Store, BackupError> {
        let (store, prefix) = objects::open(url)?;
        Ok(Store::of(store, prefix))
    }

    /// Validates `url` without creating anything.
    pub(crate) fn could_open(url: &str) -> Result<(), BackupError> {
        Ok(objects::could_open(url)?)
    }

    pub(super) fn of(store: Arc<dyn ObjectStore>, prefix: Path) -> Store {
        Store {
            store,
            prefix,
            part: PART,
        }
    }

    fn folder(&self, name: &str) -> Path {
        name.split('/').fold(self.prefix.clone(), |path, part| path.join(part))
    }

    /// Writes the parts of a backup and then its manifest. Returns the backup's name and the manifest.
    pub(crate) async fn put(
        &self,
        shard: u32,
        shards: u32,
        proven: &Proven,
        body: &Bytes,
        taken_ms: u64,
    ) -> Result<(String, Manifest), BackupError> {
        let name = format!("shard-{shard:04}/{taken_ms:018}-{:020}", proven.index);
        let folder = self.folder(&name);
        let mut parts = Vec::new();
        for (n, from) in (0..body.len()).step_by(self.part).enumerate() {
            let piece = body.slice(from..(from + self.part).min(body.len()));
            let part = Part {
                name: format!("part-{n:05}"),
                bytes: piece.len() as u64,
                sha256: sha256(&piece),
            };
            let path = folder.clone().join(part.name.as_str());
            self.store.put(&path, PutPayload::from_bytes(piece)).await?;
            parts.push(part);
        }
        let manifest = Manifest {
            format: FORMAT.into(),
            shard,
            shards,
            index: proven.index,
            top: proven.top,
            auctions: proven.auctions,
            events: proven.events,
            digest: hex::encode(proven.digest),
            taken_ms,
            bytes: body.len() as u64,
            parts,
            seal: String::new(),
        };
        let (manifest, bytes) = manifest.sealed()?;
        let only_new = PutOptions::from(PutMode::Create);
        let path = folder.join(MANIFEST);
        self.store.put_opts(&path, PutPayload::from(bytes), only_new).await?;
        Ok((name, manifest))
    }

    /// Declares a backup of all shards, before the first of them is stored.
    pub(crate) async fn begin_cluster_backup(&self, shards: u32, taken_ms: u64) -> Result<(), BackupError> {
        let manifest = ClusterManifest {
            format: cluster::FORMAT.into(),
            shards,
            taken_ms,
        };
        let bytes = serde_json::to_vec_pretty(&manifest).map_err(|error| BackupError::Damaged(error.to_string()))?;
        let path = self.folder(&format!("{CLUSTER}/{taken_ms:018}.json"));
        self.store.put_opts(&path, bytes.into(), PutMode::Create.into()).await?;
        Ok(())
    }

    /// The manifest of the newest `backup --all` in this location.
    pub(crate) async fn latest_cluster_backup(&self) -> Result<Option<ClusterManifest>, BackupError> {
        let objects = self.store.list(Some(&self.folder(CLUSTER)));
        let paths: Vec<Path> = objects.map_ok(|object| object.location).try_collect().await?;
        let Some(path) = paths.into_iter().filter(|path| path.extension() == Some("json")).max() else {
            return Ok(None);
        };
        let damaged = |what: String| BackupError::Damaged(format!("{path}: {what}"));
        let bytes = self.bytes(&path, BYTES_MAX as u64).await?;
        let manifest: ClusterManifest = serde_json::from_slice(&bytes).map_err(|error| damaged(error.to_string()))?;
        let named_after_it = path.filename() == Some(format!("{:018}.json", manifest.taken_ms).as_str());
        if manifest.format != cluster::FORMAT || !named_after_it || !(1..=SHARDS_MAX).contains(&manifest.shards) {
            return Err(damaged(format!("not a valid {} manifest", cluster::FORMAT)));
        }
        Ok(Some(manifest))
    }

    /// Lists the backups, including unfinished ones, oldest first within each shard.
    pub(crate) async fn list(&self, shard: Option<u32>) -> Result<Vec<Listed>, BackupError> {
        let within = match shard {
            Some(shard) => self.folder(&format!("shard-{shard:04}")),
            None => self.prefix.clone(),
        };
        let mut found: BTreeMap<String, bool> = BTreeMap::new();
        let mut objects = self.store.list(Some(&within));
        while let Some(object) = objects.try_next().await? {
            let Some(parts) = object.location.prefix_match(&self.prefix) else {
                continue;
            };
            let parts: Vec<String> = parts.map(|part| part.as_ref().to_owned()).collect();
            let [shard, own, file] = parts.as_slice() else { continue };
            if shard.starts_with("shard-") {
                let whole = found.entry(format!("{shard}/{own}")).or_default();
                *whole |= file == MANIFEST;
            }
        }
        let mut listed = Vec::new();
        for (name, whole) in found {
            if !whole {
                listed.push(Listed { name, manifest: None });
                continue;
            }
            let manifest = match self.manifest(&name).await {
                Ok(manifest) => Some(Ok(manifest)),
                // Deleted since the listing, for example by a lifecycle rule.
                Err(BackupError::Missing(_)) => None,
                Err(error @ BackupError::Damaged(_)) => Some(Err(error.to_string())),
                Err(error) => return Err(error),
            };
            listed.push(Listed { name, manifest });
        }
        Ok(listed)
    }

    /// Reads and validates a manifest, and checks that it belongs to the directory `name`.
    pub(crate) async fn manifest(&self, name: &str) -> Result<Manifest, BackupError> {
        let bytes = self.bytes(&self.folder(name).join(MANIFEST), BYTES_MAX as u64).await?;
        let in_name = |error| match error {
            BackupError::Damaged(what) => BackupError::Damaged(format!("{name}: {what}")),
            other => other,
        };
        let manifest = Manifest::read(&bytes).map_err(in_name)?;
        let own = format!(
            "shard-{:04}/{:018}-{:020}",
            manifest.shard, manifest.taken_ms, manifest.index
        );
        if own != name {
            return Err(BackupError::Damaged(format!("{name}: its manifest is of {own}")));
        }
        Ok(manifest)
    }

    async fn bytes(&self, path: &Path, max: u64) -> Result<Bytes, BackupError> {
        let got = self.store.get(path).await.map_err(|error| match error {
            object_store::Error::NotFound { .. } => BackupError::Missing(path.to_string()),
            other => BackupError::Store(other),
        })?;
        if got.meta.size > max {
            let size = got.meta.size;
            return Err(BackupError::Damaged(format!(
                "{path}: {size} bytes, and {max} at most were put"
            )));
        }
        Ok(got.bytes().await?)
    }

    /// Reads a whole backup, verifies its checksums, and checks the recomputed state against the manifest.
    pub(crate) async fn read(&self, name: &str) -> Result<(Manifest, Proven, Bytes), BackupError> {
        let manifest = self.manifest(name).await?;
        let damaged = |what: String| BackupError::Damaged(format!("{name}: {what}"));
        if manifest.bytes > IMAGE_MAX {
            return Err(damaged(format!("{} bytes are beyond every image", manifest.bytes)));
        }
        let folder = self.folder(name);
        let mut body = Vec::with_capacity(manifest.bytes as usize);
        for part in &manifest.parts {
            let bytes = match self.bytes(&folder.clone().join(part.name.as_str()), part.bytes).await {
                Err(BackupError::Missing(path)) => return Err(damaged(format!("{path} is gone"))),
                other => other?,
            };
            if bytes.len() as u64 != part.bytes {
                return Err(damaged(format!(
                    "{} has {} of {} bytes",
                    part.name,
                    bytes.len(),
                    part.bytes
                )));
            }
            if sha256(&bytes) != part.sha256 {
                return Err(damaged(format!("{} fails its checksum", part.name)));
            }
            body.extend_from_slice(&bytes);
        }
        let body = Bytes::from(body);
        let state = body.clone();
        let proven = tokio::task::spawn_blocking(move || raft_store::prove(state)).await;
        let proven = proven
            .map_err(|error| damaged(error.to_string()))?
            .map_err(|error| damaged(format!("what it holds is not sound: {error}")))?;
        let says = (
            manifest.index,
            manifest.top,
            manifest.auctions,
            manifest.events,
            manifest.digest.clone(),
        );
        let is = (
            proven.index,
            proven.top,
            proven.auctions,
            proven.events,
            hex::encode(proven.digest),
        );
        if says != is {
            return Err(damaged(format!("it says {says:?}, and holds {is:?}")));
        }
        Ok((manifest, proven, body))
    }
}
