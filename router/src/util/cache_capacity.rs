//! Divides the edge's cache memory among its caches.

/// The capacity of each edge cache in entries.
pub(crate) struct CacheCapacity {
    pub(crate) tokens: usize,
    pub(crate) index_updates: usize,
    pub(crate) names: usize,
    pub(crate) summaries: usize,
}

impl CacheCapacity {
    /// Divides `bytes` among the caches, by the typical size of an entry in each.
    pub(crate) fn of(bytes: usize) -> CacheCapacity {
        CacheCapacity {
            tokens: bytes / 2 / 800,
            index_updates: bytes / 4 / 128,
            names: bytes / 8 / 200,
            summaries: bytes / 8 / 4_096,
        }
    }
}
