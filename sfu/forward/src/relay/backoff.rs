//! Which parents failed lately: they are asked last for a while, and for longer each time, so that a node that comes and goes
//! doesn't take its children with it.

use alloc::collections::BTreeMap;

/// How long a node is doubted for its first failure, ms; each further one doubles it.
pub const FIRST_MS: u64 = 2_000;
/// The longest doubt, ms.
pub const LONGEST_MS: u64 = 64_000;
/// A node that did well for this long after a doubt has a clean slate, ms.
pub const FORGIVEN_MS: u64 = 60_000;

#[derive(Clone, Copy, Debug)]
struct Doubt {
    until: u64,
    lasted: u64,
}

/// What is held against nodes.
#[derive(Clone, Debug, Default)]
pub struct Doubts {
    held: BTreeMap<u64, Doubt>,
}

impl Doubts {
    /// A node fell silent, refused, or had nothing that is of use.
    pub fn failed(&mut self, node: u64, now: u64) {
        self.held.retain(|_, doubt| now < doubt.until + FORGIVEN_MS);
        let lasts = self.held.get(&node).map_or(FIRST_MS, |doubt| match now < doubt.until {
            // One failure, noticed twice.
            true => doubt.lasted,
            false => (doubt.lasted * 2).min(LONGEST_MS),
        });
        let doubt = Doubt {
            until: now + lasts,
            lasted: lasts,
        };
        self.held.insert(node, doubt);
    }

    /// Until when a node is doubted, if it is.
    pub fn until(&self, node: u64, now: u64) -> Option<u64> {
        self.held
            .get(&node)
            .map(|doubt| doubt.until)
            .filter(|until| now < *until)
    }

    /// Puts those that are doubted last; among them the one that is trusted again first comes first.
    pub fn order(&self, nodes: &mut [u64], now: u64) {
        nodes.sort_by_key(|node| self.until(*node, now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(doubts: &Doubts, now: u64, expect: [u64; 3]) {
        let mut nodes = [1, 2, 3];
        doubts.order(&mut nodes, now);
        assert_eq!(nodes, expect, "at {now}");
    }

    #[test]
    fn who_failed_is_asked_last_for_a_while() {
        let mut doubts = Doubts::default();
        check(&doubts, 0, [1, 2, 3]);
        doubts.failed(1, 0);
        check(&doubts, 0, [2, 3, 1]);
        doubts.failed(2, 500);
        check(&doubts, 1_999, [3, 1, 2]);
        check(&doubts, 2_000, [1, 3, 2]);
        check(&doubts, 2_500, [1, 2, 3]);
    }

    #[test]
    fn doubts_double_until_a_node_did_well_for_a_minute() {
        let mut doubts = Doubts::default();
        let (mut now, mut lasted) = (0, alloc::vec::Vec::new());
        for _ in 0..7 {
            doubts.failed(1, now);
            let until = doubts.until(1, now).unwrap_or(now);
            lasted.push(until - now);
            now = until;
        }
        assert_eq!(lasted, [2_000, 4_000, 8_000, 16_000, 32_000, 64_000, 64_000]);
        doubts.failed(1, now + FORGIVEN_MS);
        assert_eq!(doubts.until(1, now + FORGIVEN_MS), Some(now + FORGIVEN_MS + FIRST_MS));
    }

    #[test]
    fn one_failure_that_is_noticed_twice_counts_once() {
        let mut doubts = Doubts::default();
        doubts.failed(1, 0);
        doubts.failed(1, 10);
        assert_eq!(doubts.until(1, 10), Some(10 + FIRST_MS));
    }
}
