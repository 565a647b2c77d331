//! Maps of what this edge has learned and can learn again, bounded.

use std::{collections::HashMap, hash::Hash};

/// Makes room for one more where there are `max`: what `lasts` no longer goes first.
pub(crate) fn make_room<K: Hash + Eq, V>(known: &mut HashMap<K, V>, max: usize, lasts: impl Fn(&V) -> bool) {
    if known.len() < max {
        return;
    }
    known.retain(|_, value| lasts(value));
    // Rather all anew than a second order of things to keep.
    if known.len() >= max {
        known.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// values, `max`, what is left of them where those above 1 last
    #[track_caller]
    fn check(values: &[u32], max: usize, left: &[u32]) {
        let mut known: HashMap<usize, u32> = values.iter().copied().enumerate().collect();
        make_room(&mut known, max, |value| *value > 1);
        let mut found: Vec<u32> = known.into_values().collect();
        found.sort_unstable();
        assert_eq!(found, left, "{values:?}, {max}");
    }

    #[test]
    fn what_is_over_goes_first_and_then_all() {
        check(&[1, 2], 3, &[1, 2]);
        check(&[1, 2, 3], 3, &[2, 3]);
        check(&[2, 3, 4], 3, &[]);
    }
}
