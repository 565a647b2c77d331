//! The backup manifest: lists a backup's parts with their checksums, and the state that they must decode to.

use super::BackupError;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

/// The format of a backup that is not encrypted.
pub(crate) const FORMAT: &str = "rushroom-backup/1";
/// The same with each part encrypted separately. Sizes and checksums are those of the stored parts.
pub(crate) const ENCRYPTED_FORMAT: &str = "rushroom-backup/2";
/// Like `FORMAT`, but the concatenated parts are a zstd stream.
pub(crate) const COMPRESSED_FORMAT: &str = "rushroom-backup/3";
/// The same with each part encrypted separately.
pub(crate) const COMPRESSED_ENCRYPTED_FORMAT: &str = "rushroom-backup/4";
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
    pub events: u64,
    /// Digest of the shard's state, in hex.
    pub digest: String,
    /// Wall-clock time of the backup, in Unix milliseconds.
    pub taken_ms: u64,
    pub bytes: u64,
    pub(crate) parts: Vec<BackupPart>,
    /// Checksum: the SHA-256 of this manifest with `seal` empty.
    pub seal: String,
}

/// Lower-case hex of SHA-256.
pub(super) fn sha256(bytes: &[u8]) -> String {
    hex::encode(digest(&SHA256, bytes))
}

impl BackupManifest {
    pub(crate) fn is_encrypted(&self) -> bool {
        matches!(&*self.format, ENCRYPTED_FORMAT | COMPRESSED_ENCRYPTED_FORMAT)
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
        if !matches!(&*manifest.format, FORMAT | COMPRESSED_FORMAT) && !manifest.is_encrypted() {
            return Err(corrupt(format!(
                "its format is {}, but this build reads {FORMAT} to {COMPRESSED_ENCRYPTED_FORMAT}",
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
