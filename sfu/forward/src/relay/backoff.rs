//! Exponential backoff for parent nodes. A parent that failed recently is tried last, for longer after each failure, so
//! that a flapping node does not keep interrupting its children.

use alloc::collections::BTreeMap;

/// Penalty for the first failure. Each further failure doubles it.
pub const INITIAL_PENALTY_MS: u64 = 2_000;
/// Longest penalty.
pub const MAX_PENALTY_MS: u64 = 64_000;
/// The backoff resets when a node has not failed for this long after its penalty ended.
pub const RESET_AFTER_MS: u64 = 60_000;

#[derive(Clone, Copy, Debug)]
struct Penalty {
    until: u64,
    duration: u64,
}

/// Backoff state of the parents that failed recently.
#[derive(Clone, Debug, Default)]
pub struct ParentBackoff {
    penalties: BTreeMap<u64, Penalty>,
}

impl ParentBackoff {
    /// Records that a node timed out, refused a request or had no usable stream.
    pub fn record_failure(&mut self, node: u64, now: u64) {
        self.penalties.retain(|_, penalty| now < penalty.until + RESET_AFTER_MS);
        let duration = self
            .penalties
            .get(&node)
            .map_or(INITIAL_PENALTY_MS, |penalty| match now < penalty.until {
                // A failure during the penalty is the same failure reported again.
                true => penalty.duration,
                false => (penalty.duration * 2).min(MAX_PENALTY_MS),
            });
        let penalty = Penalty {
            until: now + duration,
            duration,
        };
        self.penalties.insert(node, penalty);
    }

    /// When the node's penalty ends, or `None` if it has none.
    pub fn penalized_until(&self, node: u64, now: u64) -> Option<u64> {
        self.penalties
            .get(&node)
            .map(|penalty| penalty.until)
            .filter(|until| now < *until)
    }

    /// Moves penalised nodes to the end, ordered by when their penalty ends. The sort is stable.
    pub fn order(&self, nodes: &mut [u64], now: u64) {
        nodes.sort_by_key(|node| self.penalized_until(*node, now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(backoff: &ParentBackoff, now: u64, expect: [u64; 3]) {
        let mut nodes = [1, 2, 3];
        backoff.order(&mut nodes, now);
        assert_eq!(nodes, expect, "at {now}");
    }

    #[test]
    fn a_failed_parent_is_tried_last_until_its_penalty_ends() {
        let mut backoff = ParentBackoff::default();
        check(&backoff, 0, [1, 2, 3]);
        backoff.record_failure(1, 0);
        check(&backoff, 0, [2, 3, 1]);
        backoff.record_failure(2, 500);
        check(&backoff, 1_999, [3, 1, 2]);
        check(&backoff, 2_000, [1, 3, 2]);
        check(&backoff, 2_500, [1, 2, 3]);
    }

    #[test]
    fn penalty_doubles_and_resets_after_a_healthy_minute() {
        let mut backoff = ParentBackoff::default();
        let (mut now, mut durations) = (0, alloc::vec::Vec::new());
        for _ in 0..7 {
            backoff.record_failure(1, now);
            let until = backoff.penalized_until(1, now).unwrap_or(now);
            durations.push(until - now);
            now = until;
        }
        assert_eq!(durations, [2_000, 4_000, 8_000, 16_000, 32_000, 64_000, 64_000]);
        backoff.record_failure(1, now + RESET_AFTER_MS);
        assert_eq!(
            backoff.penalized_until(1, now + RESET_AFTER_MS),
            Some(now + RESET_AFTER_MS + INITIAL_PENALTY_MS)
        );
    }

    #[test]
    fn a_failure_reported_twice_counts_once() {
        let mut backoff = ParentBackoff::default();
        backoff.record_failure(1, 0);
        backoff.record_failure(1, 10);
        assert_eq!(backoff.penalized_until(1, 10), Some(10 + INITIAL_PENALTY_MS));
    }
}
