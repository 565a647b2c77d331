//! A hash table keyed by precomputed hashes.
//!
//! B-trees keyed by id cost a third of `apply`, because each comparison follows a pointer. Here a lookup is one hash
//! (`StableHasher`, unseeded so that replicas and builds agree) and one or two reads. Iteration order is arbitrary, so
//! callers must sort (`ShardSnapshot::sort`). Hashes are stored beside the values, so resizing never dereferences them.
//!
//! A secret hash key would have to be replicated, so there is none. Crafted command ids can therefore collide, and slow
//! down the auction that they target, within the limits of `state::idempotency`.

use crate::hash::stable::StableHasher;
use hashbrown::HashTable;

/// Values stored under 64-bit hashes. The caller supplies the equality test.
#[derive(Clone, Debug)]
pub(crate) struct PrehashedTable<T>(HashTable<(u64, T)>);

impl<T> Default for PrehashedTable<T> {
    fn default() -> PrehashedTable<T> {
        PrehashedTable(HashTable::new())
    }
}

impl<T> PrehashedTable<T> {
    pub(crate) fn get(&self, hash: u64, eq: impl Fn(&T) -> bool) -> Option<&T> {
        self.0.find(hash, |(_, value)| eq(value)).map(|(_, value)| value)
    }

    pub(crate) fn get_mut(&mut self, hash: u64, eq: impl Fn(&T) -> bool) -> Option<&mut T> {
        self.0.find_mut(hash, |(_, value)| eq(value)).map(|(_, value)| value)
    }

    /// Inserts a value that must not be present already.
    pub(crate) fn insert(&mut self, hash: u64, value: T) {
        self.0.insert_unique(hash, (hash, value), |(hash, _)| *hash);
    }

    pub(crate) fn remove(&mut self, hash: u64, eq: impl Fn(&T) -> bool) -> Option<T> {
        self.0
            .find_entry(hash, |(_, value)| eq(value))
            .ok()
            .map(|entry| entry.remove().0.1)
    }

    /// All values, in arbitrary order.
    pub(crate) fn values(&self) -> impl Iterator<Item = &T> {
        self.0.iter().map(|(_, value)| value)
    }
}

/// Hashes one string.
pub(crate) fn hash_str(text: &str) -> u64 {
    StableHasher::new(1).bytes(text.as_bytes()).finish()
}

/// Hashes a pair of strings.
pub(crate) fn hash_pair(a: &str, b: &str) -> u64 {
    StableHasher::new(2).bytes(a.as_bytes()).bytes(b.as_bytes()).finish()
}
