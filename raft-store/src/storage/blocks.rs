//! The directory of a node's packs, which hold the trees of its replicas (`block_tree`).
//!
//! A pack is named `shard-0007-1f-00000042.pack`, after its shard, its replica and its number.

use crate::config::RaftOptions;
use block_tree::{BlockCache, StoreConfig, store_of_pack};
use disk::{AnyDisk, remove_matching};
use std::{io, path::PathBuf};

/// The most packs that a node keeps open for reading.
const MAX_OPEN_PACKS: usize = 128;

/// A node's pack directory, and the cache that its replicas share.
#[derive(Clone)]
pub(crate) struct BlockDir {
    pub(crate) disk: AnyDisk,
    pub(crate) dir: PathBuf,
    pub(crate) cache: BlockCache,
    pack_bytes: u64,
}

impl BlockDir {
    pub(crate) fn new(disk: AnyDisk, dir: PathBuf, options: &RaftOptions) -> BlockDir {
        BlockDir {
            disk,
            dir,
            cache: BlockCache::new(options.block_cache_bytes, MAX_OPEN_PACKS),
            pack_bytes: options.pack_bytes,
        }
    }

    /// Where one replica stores its trees.
    pub(crate) fn config(&self, shard: u32, replica: u64) -> StoreConfig {
        let name = format!("shard-{shard:04}-{replica:x}");
        let mut config = StoreConfig::new(self.disk.clone(), self.dir.clone(), name, self.cache.clone());
        config.pack_bytes = self.pack_bytes;
        config
    }

    /// Durably deletes the packs whose shard and replica match. Those replicas must be closed. Blocks.
    pub(crate) fn remove_packs(&self, matches: impl Fn(u32, u64) -> bool) -> io::Result<()> {
        let is_obsolete = |name: &str| owner_of(name).is_some_and(|(shard, replica)| matches(shard, replica));
        match remove_matching(&self.disk, &self.dir, is_obsolete) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }
}

fn owner_of(file_name: &str) -> Option<(u32, u64)> {
    let (shard, replica) = store_of_pack(file_name)?.strip_prefix("shard-")?.split_once('-')?;
    Some((shard.parse().ok()?, u64::from_str_radix(replica, 16).ok()?))
}
