//! Divides the edge's cache memory among its caches.

/// The capacity of each edge cache in entries.
pub struct CacheCapacity {
    pub tokens: usize,
    pub index_updates: usize,
    pub names: usize,
    pub summaries: usize,
}

impl CacheCapacity {
    /// Divides `bytes` among the caches, by the typical size of an entry in each.
    pub fn of(bytes: usize) -> CacheCapacity {
        CacheCapacity {
            tokens: bytes / 2 / 800,
            index_updates: bytes / 4 / 128,
            names: bytes / 8 / 200,
            summaries: bytes / 8 / 4_096,
        }
    }
}
