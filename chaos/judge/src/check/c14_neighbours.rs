//! C14: isolation from noisy neighbours (G7). While one auction is hot, bids on other auctions of its shard stay fast.
//!
//! The latency is always measured. It fails the run only if the metadata sets `neighbour_max_ms`.
//!
//! ```text
//!   a shard's bids in the second before a bid:   a a a a a b a a a c a a a a a …
//!                                                `- hot: at least HOT_MIN_BIDS
//!   the bid is checked if it is on b or c, which have at most 1 / HOT_RATIO as many
//! ```
//!
//! Hotness is measured by offered load, so rejected bids count too. Bids near a fault or clock stall are skipped,
//! because every bid is slow then. So are unknown outcomes, which C12 covers.

use super::{CheckResult, c08_close::disturbed};
use crate::{history::Nanos, index::HistoryIndex};
use std::collections::{HashMap, VecDeque};

/// An auction is hot if it gets this many bids within `WINDOW`.
const HOT_MIN_BIDS: usize = 30;
const WINDOW: Nanos = 1_000_000_000;
/// A hot auction has at least this many times the bids of its neighbour.
const HOT_RATIO: usize = 4;

/// A sliding window of the bids invoked on one shard.
#[derive(Default)]
struct RecentBids<'h> {
    calls: VecDeque<(Nanos, &'h str)>,
    counts: HashMap<&'h str, usize>,
}

impl<'h> RecentBids<'h> {
    fn record(&mut self, t: Nanos, a: &'h str) {
        while let Some((_, expired)) = self.calls.pop_front_if(|bid| bid.0 <= t - WINDOW) {
            if let Some(count) = self.counts.get_mut(expired) {
                *count -= 1;
            }
        }
        self.calls.push_back((t, a));
        *self.counts.entry(a).or_default() += 1;
    }

    /// The hot auction next to `a`, if there is one.
    fn hot_neighbour(&self, a: &str) -> Option<&'h str> {
        let own = self.counts.get(a).copied().unwrap_or_default();
        let is_hot = |count: usize| count >= HOT_MIN_BIDS.max(own * HOT_RATIO);
        let hottest = self.counts.iter().max_by_key(|(name, count)| (**count, **name));
        hottest.filter(|(_, count)| is_hot(**count)).map(|(name, _)| *name)
    }
}

pub(super) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C14", "noisy neighbour isolation");
    let limit = index.meta().neighbour_max_ms;
    let mut bids: Vec<_> = index.ops.iter().filter(|op| op.inv.f == "bid").collect();
    bids.sort_by_key(|op| op.inv.t);
    let mut shards: HashMap<u32, RecentBids<'_>> = HashMap::new();
    let mut worst: f64 = 0.0;
    for op in bids {
        let Some(auction) = index.auctions.get(op.inv.a.as_str()) else {
            continue;
        };
        let recent = shards.entry(auction.shard).or_default();
        recent.record(op.inv.t, &op.inv.a);
        let (Some(hot), Some((ret, _))) = (recent.hot_neighbour(&op.inv.a), op.ret) else {
            continue;
        };
        if ret.st == "unk" || ret.is_unsent() || disturbed(index, op.inv.t - WINDOW, ret.t, auction.shard) {
            continue;
        }
        out.judged += u64::from(limit.is_some());
        let waited = super::ms(ret.t - op.inv.t);
        worst = worst.max(waited);
        if let Some(limit) = limit.filter(|limit| waited > *limit as f64) {
            let (a, lines) = (&op.inv.a, op.lines());
            out.fail(
                format!("{a}: a bid took {waited:.0} ms next to hot auction {hot}; the limit is {limit} ms"),
                lines,
            );
        }
    }
    out.figure("neighbour_ms_max", worst);
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a bid on `b` has a hot neighbour after these bids: (auction, count, milliseconds earlier).
    fn has_hot_neighbour(calls: &[(&'static str, usize, i64)]) -> bool {
        let mut recent = RecentBids::default();
        for (a, count, before) in calls {
            (0..*count).for_each(|_| recent.record(-before * 1_000_000, a));
        }
        recent.record(0, "b");
        recent.hot_neighbour("b").is_some()
    }

    #[test]
    fn a_hot_auction_needs_both_the_threshold_and_the_ratio() {
        for (what, calls, expected) in [
            ("a hot auction", &[("a", 30, 500)][..], true),
            ("below the threshold", &[("a", 29, 500)], false),
            ("no longer hot", &[("a", 30, 1_000), ("a", 1, 10)], false),
            ("below the ratio", &[("a", 40, 500), ("b", 10, 400)], false),
            ("at the ratio", &[("a", 40, 500), ("b", 9, 400)], true),
            ("itself hot", &[("b", 100, 500)], false),
            ("no bids", &[], false),
        ] {
            assert_eq!(has_hot_neighbour(calls), expected, "{what}");
        }
    }
}
