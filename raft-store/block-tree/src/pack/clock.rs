//! A weighted cache with CLOCK (second chance) eviction.
//!
//! It is ordered, unlike the caches in libraries: erasure removes ranges of keys, and the simulator needs evictions
//! that do not depend on a hash seed.

use std::{
    collections::BTreeMap,
    ops::{Bound, RangeBounds},
};

struct Slot<V> {
    value: V,
    weight: usize,
    is_referenced: bool,
}

pub(super) struct ClockCache<K, V> {
    slots: BTreeMap<K, Slot<V>>,
    hand: Bound<K>,
    weight: usize,
    capacity: usize,
}

impl<K: Ord + Copy, V: Clone> ClockCache<K, V> {
    pub(super) fn new(capacity: usize) -> ClockCache<K, V> {
        ClockCache {
            slots: BTreeMap::new(),
            hand: Bound::Unbounded,
            weight: 0,
            capacity,
        }
    }

    pub(super) fn weight(&self) -> usize {
        self.weight
    }

    pub(super) fn get(&mut self, key: K) -> Option<V> {
        let slot = self.slots.get_mut(&key)?;
        slot.is_referenced = true;
        Some(slot.value.clone())
    }

    pub(super) fn insert(&mut self, key: K, value: V, weight: usize) {
        self.remove(key..=key);
        if weight > self.capacity {
            return;
        }
        while self.weight + weight > self.capacity {
            self.advance_hand();
        }
        self.weight += weight;
        // The new key may be just ahead of the hand.
        self.slots.insert(
            key,
            Slot {
                value,
                weight,
                is_referenced: true,
            },
        );
    }

    pub(super) fn remove(&mut self, keys: impl RangeBounds<K>) {
        for (_, slot) in self.slots.extract_if(keys, |_, _| true) {
            self.weight -= slot.weight;
        }
    }

    fn advance_hand(&mut self) {
        let Some((&key, slot)) = self.slots.range_mut((self.hand, Bound::Unbounded)).next() else {
            self.hand = Bound::Unbounded;
            return;
        };
        self.hand = Bound::Excluded(key);
        if !std::mem::take(&mut slot.is_referenced) {
            self.remove(key..=key);
        }
    }
}
