//! A map by id with an incremental checksum, used for accounts, orders, chat moderation and item media.
//!
//! Replicas compare state between two heartbeats, and a shard can have tens of thousands of accounts, so each value is
//! hashed when it changes. The checksum is the sum of those hashes and does not depend on insertion order.

use alloc::{collections::BTreeMap, sync::Arc, vec::Vec};
use auction::{DigestSum, Id};
use sha2::{Digest, Sha256};

/// SHA-256 over a sequence of (string, number) pairs.
#[derive(Default)]
pub(crate) struct FieldHasher(Sha256);

impl FieldHasher {
    pub(crate) fn part(&mut self, text: &str, word: u64) {
        self.0.update((text.len() as u64).to_le_bytes());
        self.0.update(text.as_bytes());
        self.0.update(word.to_le_bytes());
    }

    pub(crate) fn finish(self) -> [u8; 32] {
        self.0.finalize().into()
    }
}

/// A value that can be stored in a `DigestMap`.
pub(crate) trait Digestible {
    /// Hashes `id` and every field that replicas must agree on.
    fn entry_digest(&self, id: &Id) -> [u8; 32];
}

/// Values by id, each with its hash, and the sum of the hashes.
#[derive(Clone, Debug)]
pub(crate) struct DigestMap<V> {
    entries: BTreeMap<Id, (Arc<V>, [u8; 32])>,
    sum: DigestSum,
}

impl<V> Default for DigestMap<V> {
    fn default() -> DigestMap<V> {
        DigestMap {
            entries: BTreeMap::new(),
            sum: DigestSum::default(),
        }
    }
}

impl<V: Digestible> DigestMap<V> {
    pub(crate) fn from_entries(all: impl IntoIterator<Item = (Id, V)>) -> DigestMap<V> {
        let mut map = DigestMap::default();
        for (id, value) in all {
            map.insert(id, Arc::new(value));
        }
        map
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn get(&self, id: &Id) -> Option<&Arc<V>> {
        self.entries.get(id).map(|(value, _)| value)
    }

    /// All entries, by id.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Id, &Arc<V>)> {
        self.entries.iter().map(|(id, (value, _))| (id, value))
    }

    pub(crate) fn insert(&mut self, id: Id, value: Arc<V>) {
        let hash = value.entry_digest(&id);
        self.sum = self.sum.plus(&hash);
        if let Some((_, before)) = self.entries.insert(id, (value, hash)) {
            self.sum = self.sum.minus(&before);
        }
    }

    pub(crate) fn remove(&mut self, id: &Id) {
        if let Some((_, before)) = self.entries.remove(id) {
            self.sum = self.sum.minus(&before);
        }
    }

    pub(crate) fn retain(&mut self, keep: impl Fn(&Id, &V) -> bool) {
        let removed = self.iter().filter(|(id, value)| !keep(id, value));
        let removed: Vec<Id> = removed.map(|(id, _)| id.clone()).collect();
        removed.iter().for_each(|id| self.remove(id));
    }

    /// The checksum of all entries. Zero for an empty map.
    pub(crate) fn digest(&self) -> [u8; 32] {
        self.sum.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Digestible for u8 {
        fn entry_digest(&self, id: &Id) -> [u8; 32] {
            let mut hash = [*self; 32];
            hash[31] = id.as_str().len() as u8;
            hash
        }
    }

    #[test]
    fn digest_depends_only_on_current_entries() {
        let id = |n: usize| Id::parse(&"x".repeat(n)).unwrap();
        let mut map = DigestMap::default();
        assert_eq!(map.digest(), [0; 32]);
        // id, value (0: remove)
        for (n, (at, value)) in [(1, 9), (2, 255), (1, 200), (3, 7), (2, 0), (2, 1), (5, 0), (3, 0)]
            .iter()
            .enumerate()
        {
            match value {
                0 => map.remove(&id(*at)),
                value => map.insert(id(*at), Arc::new(*value)),
            }
            let rebuilt = DigestMap::from_entries(map.iter().map(|(id, value)| (id.clone(), **value)));
            assert_eq!(map.digest(), rebuilt.digest(), "after step {n}");
        }
        map.retain(|_, value| *value > 1);
        assert_eq!((map.len(), map.digest()), (1, 200_u8.entry_digest(&id(1))));
        map.retain(|_, _| false);
        assert_eq!(map.digest(), [0; 32]);
    }
}
