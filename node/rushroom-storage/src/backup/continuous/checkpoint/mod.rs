//! Checkpoints: snapshots that share their unchanged blocks with the previous one (`docs/design/storage.md`).
//!
//! ```text
//!   URL/continuous/CLUSTER/snapshots/…/TIME-INDEX/upload-…          a `Marker`, written first and deleted last
//!                                                 part-00000        the head
//!                                                 manifest.json     written last
//!   URL/blocks/CLUSTER/shard-0003/UPLOAD/LEVEL-ID                   see `object`
//!                      anchors/ID                                   see `anchor`
//! ```
//!
//! A checkpoint reaches only the objects of its own upload, and those that its base reaches. `collect` relies on that.
//! The blocks are outside `continuous/`, which a lifecycle rule may expire by age.

mod anchor;
mod collect;
mod directory;
mod download;
mod marker;
mod object;
mod patrol;
mod reuse;
#[cfg(test)]
mod tests;
mod upload;
mod writer;

pub use anchor::{AnchoredSnapshots, Anchors};
pub(super) use download::DownloadCache;
pub(super) use marker::Marker;
pub use upload::{UploadProgress, UploadRequest};

use crate::backup::BackupError;
use ring::rand::{SecureRandom as _, SystemRandom};
use std::io;

pub(crate) const BLOCKS: &str = "blocks";
/// Concurrent requests for blocks.
const BLOCK_CONCURRENCY: usize = 32;

/// Why a checkpoint was not stored.
#[derive(Debug, thiserror::Error)]
pub enum UploadError {
    /// Other shards are not affected.
    #[error("cannot read the replica: {0}")]
    Replica(io::Error),
    /// Another attempt will start from the newer snapshot.
    #[error("a newer snapshot has replaced it or its base")]
    Superseded,
    #[error(transparent)]
    Store(#[from] BackupError),
}

/// Never 0.
fn random_id() -> Result<u64, BackupError> {
    let mut bytes = [0; 8];
    let filled = SystemRandom::new().fill(&mut bytes);
    filled.map_err(|_| io::Error::other("the system's random source failed"))?;
    Ok(u64::from_le_bytes(bytes).max(1))
}

fn parse_id(hex: &str) -> Option<u64> {
    u64::from_str_radix(hex, 16).ok()
}
