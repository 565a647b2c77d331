//! A map by id with an incremental checksum, used for accounts, orders, chat moderation and item media.
//!
//! Replicas compare state between two heartbeats, and a shard can have tens of thousands of accounts, so each value is
//! hashed when it changes. The checksum is the sum of those hashes and does not depend on insertion order.

use crate::{Id, Sum};
use alloc::{collections::BTreeMap, sync::Arc, vec::Vec};
use sha2::{Digest, Sha256};

/// SHA-256 over a sequence of (string, number) pairs.
#[derive(Default)]
pub(crate) struct Hash(Sha256);

impl Hash {
    pub(crate) fn part(&mut self, text: &str, word: u64) {
        self.0.update((text.len() as u64).to_le_bytes());
        self.0.update(text.as_bytes());
        self.0.update(word.to_le_bytes());
    }

    pub(crate) fn done(self) -> [u8; 32] {
        self.0.finalize().into()
    }
}

/// A value that can be stored in a `Kept` map.
pub(crate) trait Hashed {
    /// Hashes `id` and every field that replicas must agree on.
    fn hashed(&self, id: &Id) -> [u8; 32];
}

/// Values by id, each with its hash, and the sum of the hashes.
#[derive(Clone, Debug)]
pub(crate) struct Kept<V> {
    all: BTreeMap<Id, (Arc<V>, [u8; 32])>,
    sum: Sum,
}

impl<V> Default for Kept<V> {
    fn default() -> Kept<V> {
        Kept {
            all: BTreeMap::new(),
            sum: Sum::default(),
        }
    }
}

impl<V: Hashed> Kept<V> {
    pub(crate) fn of(all: impl IntoIterator<Item = (Id, V)>) -> Kept<V> {
        let mut kept = Kept::default();
        for (id, value) in all {
            kept.put(id, Arc::new(value));
        }
        kept
    }

    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    pub(crate) fn get(&self, id: &Id) -> Option<&Arc<V>> {
        self.all.get(id).map(|(value, _)| value)
    }

    /// All entries, by id.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Id, &Arc<V>)> {
        self.all.iter().map(|(id, (value, _))| (id, value))
    }

    pub(crate) fn put(&mut self, id: Id, value: Arc<V>) {
        let hash = value.hashed(&id);
        self.sum = self.sum.plus(&hash);
        if let Some((_, before)) = self.all.insert(id, (value, hash)) {
            self.sum = self.sum.minus(&before);
        }
    }

    pub(crate) fn remove(&mut self, id: &Id) {
        if let Some((_, before)) = self.all.remove(id) {
            self.sum = self.sum.minus(&before);
        }
    }

    pub(crate) fn retain(&mut self, wanted: impl Fn(&Id, &V) -> bool) {
        let gone = self.iter().filter(|(id, value)| !wanted(id, value));
        let gone: Vec<Id> = gone.map(|(id, _)| id.clone()).collect();
        gone.iter().for_each(|id| self.remove(id));
    }

    /// The checksum of all entries. Zero for an empty map.
    pub(crate) fn digest(&self) -> [u8; 32] {
        self.sum.0
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    impl Hashed for u8 {
        fn hashed(&self, id: &Id) -> [u8; 32] {
            let mut hash = [*self; 32];
            hash[31] = id.as_str().len() as u8;
            hash
        }
    }

    #[test]
    fn its_digest_is_that_of_what_is_left() {
        let id = |n: usize| Id::parse(&"x".repeat(n)).unwrap();
        let mut kept = Kept::default();
        assert_eq!(kept.digest(), [0; 32]);
        // id, value (0: remove)
        for (n, (at, value)) in [(1, 9), (2, 255), (1, 200), (3, 7), (2, 0), (2, 1), (5, 0), (3, 0)]
            .iter()
            .enumerate()
        {
            match value {
                0 => kept.remove(&id(*at)),
                value => kept.put(id(*at), Arc::new(*value)),
            }
            let anew = Kept::of(kept.iter().map(|(id, value)| (id.clone(), **value)));
            assert_eq!(kept.digest(), anew.digest(), "after step {n}");
        }
        kept.retain(|_, value| *value > 1);
        assert_eq!((kept.len(), kept.digest()), (1, 200_u8.hashed(&id(1))));
        kept.retain(|_, _| false);
        assert_eq!(kept.digest(), [0; 32]);
    }
}
