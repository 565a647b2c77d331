//! Assigns each viewer to the worker with the fewest viewers of the same stream, then with the fewest overall.
//!
//! The stream comes first because a frame is work for all its viewers at once. If they shared one worker, they would
//! queue there while the others idle, even with equal totals. Viewers are counted when they are assigned, not when they
//! reach the worker, so that a burst of joins is spread too. Overloaded workers are chosen last.
//!
//! The worker whose socket receives the viewer's datagrams is preferred, unless it is overloaded or an eighth above the
//! least loaded one. This is hashing with bounded loads: a large audience stays almost entirely with its readers.

use std::collections::HashMap;

/// The preferred worker may exceed the least loaded one's viewers of the stream by one in this many.
const SLACK_ONE_IN: u64 = 8;

/// Viewer counts per worker, in total and per auction.
#[derive(Debug)]
pub(crate) struct WorkerBalancer {
    totals: Vec<u64>,
    auctions: HashMap<String, Vec<u64>>,
    overloaded: Vec<bool>,
}

impl WorkerBalancer {
    /// Balances over at least one worker.
    pub(crate) fn new(workers: usize) -> WorkerBalancer {
        WorkerBalancer {
            totals: vec![0; workers.max(1)],
            auctions: HashMap::new(),
            overloaded: vec![false; workers.max(1)],
        }
    }

    pub(crate) fn set_overloaded(&mut self, worker: usize, is_overloaded: bool) {
        self.overloaded[worker] = is_overloaded;
    }

    /// Whether every worker is overloaded.
    pub(crate) fn is_overloaded(&self) -> bool {
        self.overloaded.iter().all(|overloaded| *overloaded)
    }

    /// Picks the worker for a new viewer of `auction`, whose datagrams arrive at the worker `reader`.
    pub(crate) fn assign(&mut self, auction: &str, reader: Option<usize>) -> usize {
        let WorkerBalancer {
            totals,
            auctions,
            overloaded,
        } = self;
        let counts = auctions.entry(auction.into()).or_insert_with(|| vec![0; totals.len()]);
        let least = (0..totals.len())
            .min_by_key(|worker| (overloaded[*worker], counts[*worker], totals[*worker]))
            .unwrap_or(0);
        let limit = counts[least] + counts[least] / SLACK_ONE_IN;
        let preferred = reader.filter(|reader| !overloaded[*reader] && counts[*reader] <= limit);
        let worker = preferred.unwrap_or(least);
        counts[worker] += 1;
        totals[worker] += 1;
        worker
    }

    /// Undoes an assignment.
    pub(crate) fn release(&mut self, auction: &str, worker: usize) {
        let Some(counts) = self.auctions.get_mut(auction) else {
            return;
        };
        let Some(count) = counts.get_mut(worker).filter(|count| **count > 0) else {
            return;
        };
        *count -= 1;
        self.totals[worker] -= 1;
        if counts.iter().all(|count| *count == 0) {
            self.auctions.remove(auction);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    /// Each lowercase letter is a viewer joining that auction. An uppercase letter is its earliest viewer leaving.
    #[track_caller]
    fn check(workers: usize, script: &str, expect: &[usize]) {
        let mut balancer = WorkerBalancer::new(workers);
        let mut present: Vec<(char, usize)> = Vec::new();
        let mut assigned = Vec::new();
        for letter in script.chars() {
            let auction = letter.to_ascii_lowercase();
            if letter.is_ascii_lowercase() {
                let worker = balancer.assign(&auction.to_string(), None);
                present.push((auction, worker));
                assigned.push(worker);
            } else if let Some(at) = present.iter().position(|(a, _)| *a == auction) {
                let (_, worker) = present.remove(at);
                balancer.release(&auction.to_string(), worker);
            }
        }
        assert_eq!(assigned, expect, "{script} over {workers}");
        assert_eq!(balancer.totals.iter().sum::<u64>(), present.len() as u64);
        let kept = balancer.auctions.len();
        present.sort_unstable();
        present.dedup_by_key(|(auction, _)| *auction);
        assert_eq!(kept, present.len(), "an auction without viewers is removed");
    }

    #[test]
    fn viewers_of_a_stream_are_spread_evenly() {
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
    fn large_audience_stays_with_its_readers() {
        let (mut balancer, mut rng) = (WorkerBalancer::new(8), StdRng::seed_from_u64(1));
        let readers = (0..10_000).map(|_| rng.random_range(0..8usize));
        let moved = readers
            .filter(|reader| balancer.assign("a", Some(*reader)) != *reader)
            .count();
        assert!(moved < 500, "{moved} of 10,000 viewers are not with their readers");
    }

    #[test]
    fn uneven_readers_do_not_unbalance_the_workers() {
        let mut balancer = WorkerBalancer::new(2);
        assert_eq!([1, 1].map(|reader| balancer.assign("a", Some(reader))), [1, 0]);
        for _ in 0..1_700 {
            balancer.assign("a", Some(1));
        }
        let totals = &balancer.totals;
        assert!(totals[1] <= totals[0] + totals[0] / SLACK_ONE_IN + 1, "{totals:?}");
    }

    #[test]
    fn overloaded_worker_gets_no_new_viewers() {
        let mut balancer = WorkerBalancer::new(2);
        balancer.set_overloaded(0, true);
        assert_eq!([balancer.assign("a", None), balancer.assign("a", Some(0))], [1, 1]);
        assert!(!balancer.is_overloaded());
        balancer.set_overloaded(1, true);
        assert!(balancer.is_overloaded());
        balancer.set_overloaded(0, false);
        assert_eq!((balancer.assign("a", None), balancer.is_overloaded()), (0, false));
    }

    #[test]
    fn releasing_an_unassigned_viewer_has_no_effect() {
        let mut balancer = WorkerBalancer::new(2);
        balancer.release("a", 0);
        balancer.assign("a", None);
        balancer.release("a", 1);
        balancer.release("a", 9);
        assert_eq!(balancer.totals, [1, 0]);
    }
}
