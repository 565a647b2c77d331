//! A size bound for hash maps that are used as caches.

use std::{collections::HashMap, hash::Hash};

/// The capacity of each edge cache in entries.
pub(crate) struct CacheCapacity {
    pub(crate) tokens: usize,
    pub(crate) ties: usize,
    pub(crate) names: usize,
    pub(crate) summaries: usize,
}

impl CacheCapacity {
    /// Divides `bytes` among the caches, by the typical size of an entry in each.
    pub(crate) fn of(bytes: usize) -> CacheCapacity {
        CacheCapacity {
            tokens: bytes / 2 / 800,
            ties: bytes / 4 / 128,
            names: bytes / 8 / 200,
            summaries: bytes / 8 / 4_096,
        }
    }
}

/// Makes room for one entry in a map of `max`, by dropping the entries for which `is_valid` is false.
pub(crate) fn make_room<K: Hash + Eq, V>(map: &mut HashMap<K, V>, max: usize, is_valid: impl Fn(&V) -> bool) {
    if map.len() < max {
        return;
    }
    map.retain(|_, value| is_valid(value));
    // Clearing everything is simpler than maintaining an eviction order.
    if map.len() >= max {
        map.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks which values remain, where those above 1 are still valid.
    #[track_caller]
    fn check(values: &[u32], max: usize, left: &[u32]) {
        let mut map: HashMap<usize, u32> = values.iter().copied().enumerate().collect();
        make_room(&mut map, max, |value| *value > 1);
        let mut found: Vec<u32> = map.into_values().collect();
        found.sort_unstable();
        assert_eq!(found, left, "{values:?}, {max}");
    }

    #[test]
    fn expired_entries_are_dropped_first() {
        check(&[1, 2], 3, &[1, 2]);
        check(&[1, 2, 3], 3, &[2, 3]);
        check(&[2, 3, 4], 3, &[]);
    }
}
