//! Assigns each viewer to the worker with the fewest viewers of the same stream, then with the fewest overall.
//!
//! The stream comes first because a frame is work for all its viewers at once. If they shared one worker, they would
//! queue there while the others idle, even with equal totals. Viewers are counted when they are assigned, not when they
//! reach the worker, so that a burst of joins is spread too. Overloaded workers are chosen last.

use std::collections::HashMap;

/// Viewer counts per worker, in total and per auction.
#[derive(Debug)]
pub(crate) struct Spread {
    all: Vec<u64>,
    auctions: HashMap<String, Vec<u64>>,
    strained: Vec<bool>,
}

impl Spread {
    /// Balances over at least one worker.
    pub(crate) fn new(lanes: usize) -> Spread {
        Spread {
            all: vec![0; lanes.max(1)],
            auctions: HashMap::new(),
            strained: vec![false; lanes.max(1)],
        }
    }

    pub(crate) fn strain(&mut self, lane: usize, is_strained: bool) {
        self.strained[lane] = is_strained;
    }

    /// Whether every worker is overloaded.
    pub(crate) fn is_strained(&self) -> bool {
        self.strained.iter().all(|strained| *strained)
    }

    /// Picks the worker for a new viewer of `auction`.
    pub(crate) fn come(&mut self, auction: &str) -> usize {
        let Spread {
            all,
            auctions,
            strained,
        } = self;
        let here = auctions.entry(auction.into()).or_insert_with(|| vec![0; all.len()]);
        let lane = (0..all.len())
            .min_by_key(|lane| (strained[*lane], here[*lane], all[*lane]))
            .unwrap_or(0);
        here[lane] += 1;
        all[lane] += 1;
        lane
    }

    /// Undoes an assignment.
    pub(crate) fn leave(&mut self, auction: &str, lane: usize) {
        let Some(here) = self.auctions.get_mut(auction) else {
            return;
        };
        let Some(count) = here.get_mut(lane).filter(|count| **count > 0) else {
            return;
        };
        *count -= 1;
        self.all[lane] -= 1;
        if here.iter().all(|count| *count == 0) {
            self.auctions.remove(auction);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each lowercase letter is a viewer joining that auction. An uppercase letter is its earliest viewer leaving.
    #[track_caller]
    fn check(lanes: usize, people: &str, expect: &[usize]) {
        let mut spread = Spread::new(lanes);
        let mut there: Vec<(char, usize)> = Vec::new();
        let mut came = Vec::new();
        for person in people.chars() {
            let auction = person.to_ascii_lowercase();
            if person.is_ascii_lowercase() {
                let lane = spread.come(&auction.to_string());
                there.push((auction, lane));
                came.push(lane);
            } else if let Some(at) = there.iter().position(|(a, _)| *a == auction) {
                let (_, lane) = there.remove(at);
                spread.leave(&auction.to_string(), lane);
            }
        }
        assert_eq!(came, expect, "{people} over {lanes}");
        assert_eq!(spread.all.iter().sum::<u64>(), there.len() as u64);
        let kept = spread.auctions.len();
        there.sort_unstable();
        there.dedup_by_key(|(auction, _)| *auction);
        assert_eq!(kept, there.len(), "an auction without viewers is forgotten");
    }

    #[test]
    fn viewers_of_a_stage_are_spread_evenly() {
        check(1, "aaa", &[0, 0, 0]);
        check(0, "a", &[0]);
        check(2, "aaaa", &[0, 1, 0, 1]);
        check(3, "aaaa", &[0, 1, 2, 0]);
        // Two auctions alternate. Balancing totals alone would put each auction on a single worker.
        check(2, "ababab", &[0, 1, 1, 0, 0, 1]);
        // A viewer that leaves frees its slot.
        check(2, "aaaAAa", &[0, 1, 0, 1]);
        check(2, "aA", &[0]);
    }

    #[test]
    fn a_lane_with_too_much_to_send_gets_nobody_new() {
        let mut spread = Spread::new(2);
        spread.strain(0, true);
        assert_eq!([spread.come("a"), spread.come("a")], [1, 1]);
        assert!(!spread.is_strained());
        spread.strain(1, true);
        assert!(spread.is_strained());
        spread.strain(0, false);
        assert_eq!((spread.come("a"), spread.is_strained()), (0, false));
    }

    #[test]
    fn who_never_came_leaves_nothing() {
        let mut spread = Spread::new(2);
        spread.leave("a", 0);
        spread.come("a");
        spread.leave("a", 1);
        spread.leave("a", 9);
        assert_eq!(spread.all, [1, 0]);
    }
}
