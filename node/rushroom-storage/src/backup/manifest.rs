//! The backup manifest: lists a backup's parts with their checksums, and the state that they must decode to.

use super::{BackupError, run_blocking};
use bytes::Bytes;
use raft_store::{BackupFile, ScratchDir, ShardReplay, VerifiedBackup};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use std::io;

/// The format of a backup that is not encrypted.
pub(crate) const FORMAT: &str = "rushroom-backup/1";
/// The same with each part encrypted separately. Sizes and checksums are those of the stored parts.
pub(crate) const ENCRYPTED_FORMAT: &str = "rushroom-backup/2";
/// Like `FORMAT`, but the concatenated parts are a zstd stream.
pub(crate) const COMPRESSED_FORMAT: &str = "rushroom-backup/3";
/// The same with each part encrypted separately.
pub(crate) const COMPRESSED_ENCRYPTED_FORMAT: &str = "rushroom-backup/4";
/// The parts are a zstd stream of a checkpoint's head, and the rest of the state is in shared blocks.
pub(crate) const CHECKPOINT_FORMAT: &str = "rushroom-backup/5";
/// The same with each part and each block encrypted separately.
pub(crate) const ENCRYPTED_CHECKPOINT_FORMAT: &str = "rushroom-backup/6";
/// Maximum size of a manifest, which is enough for 60 TB of parts.
pub(super) const MAX_MANIFEST_BYTES: usize = 1 << 30;

pub(super) fn format_of(is_compressed: bool, is_encrypted: bool) -> &'static str {
    match (is_compressed, is_encrypted) {
        (false, false) => FORMAT,
        (false, true) => ENCRYPTED_FORMAT,
        (true, false) => COMPRESSED_FORMAT,
        (true, true) => COMPRESSED_ENCRYPTED_FORMAT,
    }
}

/// One chunk of a backup, stored as one object.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct BackupPart {
    pub(crate) name: String,
    pub(crate) bytes: u64,
    pub(crate) sha256: String,
}

impl BackupPart {
    /// Returns the bytes if they are this part's.
    pub(super) fn check(&self, bytes: Bytes) -> Result<Bytes, BackupError> {
        let name = &self.name;
        if bytes.len() as u64 != self.bytes {
            let message = format!("{name} has {} of {} bytes", bytes.len(), self.bytes);
            return Err(BackupError::Corrupt(message));
        }
        if sha256(&bytes) != self.sha256 {
            return Err(BackupError::Corrupt(format!("{name} fails its checksum")));
        }
        Ok(bytes)
    }
}

/// Where a checkpoint's blocks are, and whether the next checkpoint can share them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CheckpointInfo {
    pub(crate) upload: u64,
    pub(crate) anchor: u64,
    /// The fingerprint of the key that names the blocks.
    pub(crate) key: String,
    /// The time of the last checkpoint whose expiry sweeps the blocks.
    pub(crate) checked_ms: u64,
    /// Unused, but release 0.6.0 requires it and the checksum of a stored manifest covers it.
    pub(crate) read_cursor: Vec<usize>,
}

/// The content of `manifest.json`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BackupManifest {
    pub format: String,
    pub shard: u32,
    /// The cluster's number of auction shards. A backup can be restored only into a cluster with the same number.
    pub shards: u32,
    pub index: u64,
    pub top: u64,
    pub auctions: u64,
    /// A checkpoint counts only the events in its head.
    pub events: u64,
    /// Digest of the shard's state, in hex.
    pub digest: String,
    /// Wall-clock time of the backup, in Unix milliseconds.
    pub taken_ms: u64,
    pub bytes: u64,
    pub(crate) parts: Vec<BackupPart>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) checkpoint: Option<CheckpointInfo>,
    /// Checksum: the SHA-256 of this manifest with `seal` empty.
    pub seal: String,
}

pub(super) fn backup_name(shard: u32, taken_ms: u64, index: u64) -> String {
    format!("shard-{shard:04}/{taken_ms:018}-{index:020}")
}

/// Decodes a manifest, and checks that it belongs to the directory `name`.
pub(super) fn decode_manifest_of(name: &str, bytes: &[u8]) -> Result<BackupManifest, BackupError> {
    let manifest = BackupManifest::decode(bytes)?;
    match manifest.name() {
        own if own == name => Ok(manifest),
        own => Err(BackupError::Corrupt(format!("its manifest belongs to {own}"))),
    }
}

/// Lower-case hex of SHA-256.
pub(super) fn sha256(bytes: &[u8]) -> String {
    hex::encode(digest(&SHA256, bytes))
}

impl BackupManifest {
    pub(crate) fn is_encrypted(&self) -> bool {
        matches!(
            &*self.format,
            ENCRYPTED_FORMAT | COMPRESSED_ENCRYPTED_FORMAT | ENCRYPTED_CHECKPOINT_FORMAT
        )
    }

    /// The backup's directory.
    pub(super) fn name(&self) -> String {
        backup_name(self.shard, self.taken_ms, self.index)
    }

    /// Declares the parts to be a checkpoint's head.
    pub(super) fn with_checkpoint(self, checkpoint: CheckpointInfo) -> BackupManifest {
        let format = match self.is_encrypted() {
            true => ENCRYPTED_CHECKPOINT_FORMAT,
            false => CHECKPOINT_FORMAT,
        };
        BackupManifest {
            format: format.into(),
            checkpoint: Some(checkpoint),
            ..self
        }
    }

    /// Recomputes the state of a self-contained backup, and checks it.
    pub(super) async fn open(&self, body: BackupFile) -> Result<(VerifiedBackup, ShardReplay), BackupError> {
        if self.checkpoint.is_some() {
            return Err(BackupError::Url(format!(
                "{} is part of a continuous backup: pass the cluster's backup.url instead",
                self.name()
            )));
        }
        self.check(run_blocking(move || Ok(ShardReplay::open(&body, &ScratchDir::system()))).await?)
    }

    /// Checks that a recomputed state is the declared one.
    pub(super) fn check(
        &self,
        opened: io::Result<(VerifiedBackup, ShardReplay)>,
    ) -> Result<(VerifiedBackup, ShardReplay), BackupError> {
        let name = self.name();
        let (summary, state) = opened
            .map_err(|error| BackupError::from_replay(format!("{name}: its state failed verification"), error))?;
        let digest = hex::encode(summary.digest);
        let declared = (self.index, self.top, self.auctions, self.events, &self.digest);
        let actual = (summary.index, summary.top, summary.auctions, summary.events, &digest);
        if declared != actual {
            return Err(BackupError::Corrupt(format!(
                "{name}: the manifest declares {declared:?}, but the data has {actual:?}"
            )));
        }
        Ok((summary, state))
    }

    fn checksum(&self) -> Result<String, BackupError> {
        let open = BackupManifest {
            seal: String::new(),
            ..self.clone()
        };
        let bytes = serde_json::to_vec(&open).map_err(|error| BackupError::Corrupt(error.to_string()))?;
        Ok(sha256(&bytes))
    }

    /// Fills in the checksum and serializes the manifest.
    pub(super) fn encode(mut self) -> Result<(BackupManifest, Vec<u8>), BackupError> {
        self.seal = self.checksum()?;
        let bytes = serde_json::to_vec_pretty(&self).map_err(|error| BackupError::Corrupt(error.to_string()))?;
        Ok((self, bytes))
    }

    /// Parses a manifest and checks its format, checksum and total size.
    pub fn decode(bytes: &[u8]) -> Result<BackupManifest, BackupError> {
        let corrupt = |message: String| BackupError::Corrupt(format!("invalid manifest: {message}"));
        let manifest: BackupManifest = serde_json::from_slice(bytes).map_err(|error| corrupt(error.to_string()))?;
        if !matches!(&*manifest.format, FORMAT | COMPRESSED_FORMAT | CHECKPOINT_FORMAT) && !manifest.is_encrypted() {
            return Err(corrupt(format!(
                "its format is {}, but this build reads {FORMAT} to {ENCRYPTED_CHECKPOINT_FORMAT}",
                manifest.format
            )));
        }
        if manifest.checksum()? != manifest.seal {
            return Err(corrupt("checksum mismatch".into()));
        }
        let sum: u64 = manifest.parts.iter().map(|part| part.bytes).sum();
        if sum != manifest.bytes {
            return Err(corrupt("the part sizes do not add up to the total".into()));
        }
        Ok(manifest)
    }
}
