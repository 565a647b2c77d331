//! Reference-counted values that stay in memory from the prefetch of a log entry until the entry is applied.

use parking_lot::Mutex;
use std::{collections::BTreeMap, sync::Arc};

#[derive(Debug)]
struct Slot<V> {
    holders: usize,
    /// `None` until it is loaded.
    value: Option<V>,
}

type Slots<K, V> = Arc<Mutex<BTreeMap<K, Slot<V>>>>;

/// The pinned keys of one table.
#[derive(Debug)]
pub(crate) struct Pins<K, V>(Slots<K, V>);

impl<K, V> Default for Pins<K, V> {
    fn default() -> Pins<K, V> {
        Pins(Arc::default())
    }
}

/// A copy of a table has no pins, because it does not see the original's later writes.
impl<K, V> Clone for Pins<K, V> {
    fn clone(&self) -> Pins<K, V> {
        Pins::default()
    }
}

impl<K: Ord + Clone, V: Clone> Pins<K, V> {
    pub(crate) fn pin(&self, key: K) -> KeyPin<K, V> {
        let unloaded = Slot {
            holders: 0,
            value: None,
        };
        self.0.lock().entry(key.clone()).or_insert(unloaded).holders += 1;
        let slots = self.0.clone();
        KeyPin { slots, key }
    }

    /// The value of a key that is pinned and loaded.
    pub(crate) fn get(&self, key: &K) -> Option<V> {
        self.0.lock().get(key)?.value.clone()
    }

    /// Sets the value of a key, if it is pinned.
    pub(crate) fn set(&self, key: &K, value: &V) {
        if let Some(slot) = self.0.lock().get_mut(key) {
            slot.value = Some(value.clone());
        }
    }

    pub(crate) fn update_loaded(&self, mut update: impl FnMut(&K, &mut V)) {
        for (key, slot) in self.0.lock().iter_mut() {
            if let Some(value) = &mut slot.value {
                update(key, value);
            }
        }
    }
}

/// Keeps one key pinned until it is dropped.
pub(crate) struct KeyPin<K: Ord, V> {
    slots: Slots<K, V>,
    key: K,
}

impl<K: Ord, V> KeyPin<K, V> {
    pub(crate) fn key(&self) -> &K {
        &self.key
    }

    /// Whether the key has a value that satisfies `is_current`.
    pub(crate) fn is_loaded(&self, is_current: impl FnOnce(&V) -> bool) -> bool {
        let slots = self.slots.lock();
        let value = slots.get(&self.key).and_then(|slot| slot.value.as_ref());
        value.is_some_and(is_current)
    }

    /// Stores the result of a read, unless the key has meanwhile got a value that satisfies `is_current`.
    pub(crate) fn fill(&self, value: V, is_current: impl FnOnce(&V) -> bool) {
        if let Some(slot) = self.slots.lock().get_mut(&self.key)
            && !slot.value.as_ref().is_some_and(is_current)
        {
            slot.value = Some(value);
        }
    }
}

impl<K: Ord, V> Drop for KeyPin<K, V> {
    fn drop(&mut self) {
        let mut slots = self.slots.lock();
        let Some(slot) = slots.get_mut(&self.key) else { return };
        slot.holders -= 1;
        if slot.holders == 0 {
            slots.remove(&self.key);
        }
    }
}
