//! What the stores of one node share: decoded blocks, open files and I/O counters.

use super::clock::ClockCache;
use crate::format::block::{Block, Location};
use disk::AnyFile;
use parking_lot::Mutex;
use std::{
    fmt,
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

/// The size of a `BlockCache`, and the I/O of all its stores since it was created.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct CacheStats {
    /// The memory that cached blocks use.
    pub cached_bytes: u64,
    /// Packs that are kept open.
    pub open_files: u64,
    /// Blocks that were found in the cache.
    pub hits: u64,
    /// Blocks that were read from packs.
    pub blocks_read: u64,
    /// Their compressed size.
    pub bytes_read: u64,
    /// Blocks that were appended to packs.
    pub blocks_written: u64,
    /// Their compressed size.
    pub bytes_written: u64,
    /// Bytes of replaced blocks that were overwritten with zeros.
    pub bytes_zeroed: u64,
}

struct Caches {
    blocks: Mutex<ClockCache<(u64, Location), Arc<Block>>>,
    /// Closing a file can block, so cache-only readers never take this lock.
    files: Mutex<ClockCache<(u64, u32), Arc<AnyFile>>>,
    counters: Mutex<CacheStats>,
    next_store: AtomicU64,
}

/// A handle to the caches that all stores of a node share.
#[derive(Clone)]
pub struct BlockCache(Arc<Caches>);

impl BlockCache {
    /// Either limit may be 0. A read or a transaction that is in progress can hold one more file.
    pub fn new(capacity_bytes: usize, max_open_files: usize) -> BlockCache {
        BlockCache(Arc::new(Caches {
            blocks: Mutex::new(ClockCache::new(capacity_bytes)),
            files: Mutex::new(ClockCache::new(max_open_files)),
            counters: Mutex::default(),
            next_store: AtomicU64::new(0),
        }))
    }

    /// Returns the current figures.
    pub fn stats(&self) -> CacheStats {
        let mut stats = *self.0.counters.lock();
        stats.cached_bytes = self.0.blocks.lock().weight() as u64;
        stats.open_files = self.0.files.lock().weight() as u64;
        stats
    }
}

impl Default for BlockCache {
    fn default() -> BlockCache {
        BlockCache::new(8 << 20, 64)
    }
}

impl fmt::Debug for BlockCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("BlockCache").field(&self.stats()).finish()
    }
}

/// One store's part of a `BlockCache`, which is evicted on drop.
pub(crate) struct StoreCache {
    caches: Arc<Caches>,
    store: u64,
}

impl StoreCache {
    pub(super) fn new(cache: &BlockCache) -> StoreCache {
        StoreCache {
            caches: cache.0.clone(),
            store: cache.0.next_store.fetch_add(1, Ordering::Relaxed),
        }
    }

    pub(crate) fn count(&self, update: impl FnOnce(&mut CacheStats)) {
        update(&mut self.caches.counters.lock());
    }

    pub(crate) fn block(&self, location: Location) -> Option<Arc<Block>> {
        let block = self.caches.blocks.lock().get((self.store, location))?;
        self.count(|stats| stats.hits += 1);
        Some(block)
    }

    pub(crate) fn insert_block(&self, location: Location, block: Arc<Block>) {
        let weight = block.memory_bytes();
        self.caches.blocks.lock().insert((self.store, location), block, weight);
    }

    pub(super) fn file(&self, pack: u32) -> Option<Arc<AnyFile>> {
        self.caches.files.lock().get((self.store, pack))
    }

    pub(super) fn insert_file(&self, pack: u32, file: Arc<AnyFile>) {
        self.caches.files.lock().insert((self.store, pack), file, 1);
    }

    pub(crate) fn evict_blocks(&self, pack: u32, offsets: Range<u64>) {
        let key = |offset| {
            (
                self.store,
                Location {
                    pack,
                    offset,
                    ..Location::default()
                },
            )
        };
        self.caches.blocks.lock().remove(key(offsets.start)..key(offsets.end));
    }

    pub(crate) fn evict_pack(&self, pack: u32) {
        self.evict_blocks(pack, 0..u64::MAX);
        self.close_file(pack);
    }

    pub(crate) fn close_file(&self, pack: u32) {
        self.caches.files.lock().remove((self.store, pack)..=(self.store, pack));
    }

    pub(super) fn evict_all(&self) {
        let first = Location::default();
        self.caches
            .blocks
            .lock()
            .remove((self.store, first)..(self.store + 1, first));
        self.caches.files.lock().remove((self.store, 0)..(self.store + 1, 0));
    }
}

impl Drop for StoreCache {
    fn drop(&mut self) {
        self.evict_all();
    }
}
